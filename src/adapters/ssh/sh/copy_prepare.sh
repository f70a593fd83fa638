# shellcheck shell=sh disable=SC2154,SC2015,SC2034,SC3013
# Makes the folders of a copy, and prints the one that the $tool fills. It changes none of the server's files.
mounts=$(awk '{ gsub(/\\040/, " ", $5); if ($5 != "/") print $5 }' /proc/self/mountinfo)
# disk_of FOLDER: equal for two folders between which a file can be renamed.
disk_of() {
  stat -c %d -- "$1"
  echo "$mounts" | path=$1/ awk 'index(ENVIRON["path"], $0 "/") == 1 && length($0) > length(best) { best = $0 } END { print best }'
}

confirm
discard || exit 1
[ -z "$state" ] || { echo "copy: an earlier copy was half in place, and mysqld restarts"; exit 1; }
for file in "$real.extra"/data-*/kept "$real"/.conclave/data-*/kept; do
  [ ! -f "${file%/*}/failed" ] || { cat "${file%/*}/failed"; exit 1; }
  [ -f "${file%/*}/hooked" ] || continue
  # The earlier run of the hook has found the data that counts.
  [ -z "$repeats" ] || { echo "$is_kept"; exit 0; }
  rm -f "${file%/*}/hooked"
done
scan
view=/proc/${found##* }/root
[ -n "$found" ] && [ "/proc/${found##* }/cwd" -ef "$real" ] ||
  refuse "its mysqld does not run in ${data_dir:-a known folder} on the host of its ssh login"

root=$real.extra above=${real%/*}/
[ ! -d "$root" ] || above=$(readlink -f -- "$root")
# At its start, InnoDB looks for tablespaces below these folders. It skips only hidden ones.
scanned=$(echo "$variables" | sed -nE 's/^innodb_(data_home_dir|undo_directory|directories)=//p' | tr ';' '\n' |
  while IFS= read -r path; do case $root/ in "$(folder_of "$path")"/*) echo "$path" ;; esac; done)
if [ "$tool" = hook ]; then
  # A hook may empty each folder of the server.
  [ -z "$scanned" ] || refuse "InnoDB would find the old tablespaces in $root"
elif [ -n "$scanned" ] || [ "$(disk_of "$real")" != "$(disk_of "$above")" ] || [ ! -w "$view$above" ]; then
  root=$real/.conclave
fi
job=$root/data-$(date -u +%Y%m%d-%H%M%S)
while [ -e "$job" ]; do job=$job+; done
mkdir -p -- "$root" && mkdir -- "$job" || { job=''; refuse "the managers cannot make a folder in $root"; }
state=copying
{ set_state copying && put run "$run" && put variables "$variables"; } || refuse "the managers cannot write to $job"
read_layout
[ "$(value datadir)" -ef "$real" ] && [ -f "$first" ] || refuse "its host has other paths than its mysqld, as with a container"
# A clone writes such a tablespace to the donor's path.
outside=$({ value innodb_directories | tr ';' '\n'; echo "$home"; } | while IFS= read -r path; do
  path=$(folder_of "$path")
  case $path/ in "$real"/*) ;; *) find "$path" \( -path "$real" -o -path "$real.extra" -o -path "$undo/*.ibu" -o -name '.*' \) -prune -o -name '*.ib[du]' -print ;; esac
done 2>/dev/null | head -n 1)
[ -z "$outside" ] || [ "$tool" = backup ] || refuse "the tablespace $outside is outside its data directory"

folders=$({
  echo "$real$nl$home$nl$undo$nl$redo$nl$aria$nl$doublewrite$nl$redo_files"
  echo "$system$nl$binlog$nl$relay_log$nl$indexes" | sed -n 's|/[^/]*$||p'
} | while IFS= read -r path; do listed "$path"; done)
named=$(echo "$folders"; for variable in tmpdir innodb_tmpdir slave_load_tmpdir secure_file_priv innodb_temp_tablespaces_dir; do
  value "$variable" | tr : '\n' | while IFS= read -r path; do folder_of "$path"; done
done)
# A folder stays if it cannot be renamed, if a variable names it, or if it holds only files of the site.
is_fixed() {
  [ ! -L "$1" ] || return 0
  case $nl$mounts$nl$named$nl in *"$nl$1$nl"* | *"$nl$1/"*) return 0 ;; esac
  case ${1##*/} in lost+found) return 0 ;; \#*) return 1 ;; esac
  for entry in "$1"/*.ibd "$1"/db.opt "$1"/*.frm "$1"/*.sdi; do [ ! -e "$entry" ] || return 1; done
  [ -n "$(ls -A -- "$1")" ]
}
fixed=$(for path in "$real"/*/; do path=${path%/}; ! is_fixed "$path" || echo "${path##*/}"; done)
put fixed "$fixed" || refuse "the managers cannot write to $job"

# Each folder gets a shelf on its own disk, so that the swap only renames.
place() {
  shelf=$({ echo "$job"; shelves; } | while IFS= read -r known; do
    if [ "$tool" = hook ] || [ "$(disk_of "$(readlink -f -- "$known")")" = "$(disk_of "$1")" ]; then echo "$known"; break; fi
  done)
  shelf=${shelf:-$1/.conclave/${job##*/}} label=$(echo "$1" | tr / _)
  [ "$1" != "$real" ] || label=data
  echo "$shelf$tab$label$tab$1" >>"$job/places" && mkdir -p -- "$shelf/old/$label" "$shelf/new/$label"
}
{ echo "$folders"; echo "$fixed" | grep -vx 'lost+found' | while IFS= read -r entry; do folder_of "$entry"; done; } | awk '!seen[$0]++' |
  while IFS= read -r path; do place "$path" || exit; done && flush "$job/places" || refuse "the managers cannot make a folder beside its files"

# The disk may hold a manager's or a witness's data, so the same amount, up to 1 GB, must stay free.
# The donor's size counts only its .ibd files, so the server's own other files are the estimate for the rest.
if [ "$tool" = hook ]; then bytes=$(data_files | size)
elif [ -z "$bytes" ]; then bytes=$(table_files | size)
else bytes=$((bytes + $(table_files | size --exclude='*.ibd')))
fi
need=$(((bytes + (bytes < 1000000000 ? bytes : 1000000000)) / 1024)) free=$(df -Pk -- "$job" | awk 'NR == 2 { print $4 }')
[ "${free:-0}" -ge "$need" ] || refuse "$root needs $((need / 1000 + 1)) MB of free space, and has $((${free:-0} / 1000)) MB"

door=$job/stage
mkdir -- "$door" && chown --reference="$first" -- "$door" || exit 1
chcon --reference="$real" -- "$door" 2>/dev/null
if [ "$tool" != clone ]; then
  :
elif [ "$root" = "$real.extra" ] && ! grep -qsF '(enforce)' "${view%/*}/attr/current" "${view%/*}/attr/apparmor/current"; then
  chmod go+x -- "$root" "$job" || exit 1
else
  # The clone plugin refuses a path in the data directory, and AppArmor refuses one beside it. Its profiles allow /var/tmp.
  door=$(as_mysqld mktemp -d /var/tmp/conclave-copy.XXXXXX) && put door "$door" && as_mysqld mount -n --bind "$job/stage" "$door" ||
    refuse "the managers cannot mount $job/stage below /var/tmp, where the clone plugin may write"
fi
echo "$into$door/copy"
