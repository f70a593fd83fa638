# shellcheck shell=sh disable=SC2119,SC2154,SC2015,SC2034,SC3013,SC3067
# The functions that every command of a copy uses. $job is the folder of the unfinished copy, and $state is its stage.
. ./flush.sh
PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:$PATH
umask 077
tab=$(printf '\t') nl='
'
job='' state=''
for file in "$real.extra"/data-*/state "$real"/.conclave/data-*/state; do
  # The user of mysqld could plant a folder in the data directory.
  [ -f "$file" ] || continue
  job=${file%/*} state=$(cat "$file")
  [ -O "$job" ] && [ ! -L "$job" ] || { echo "copy: root does not own $job; if a chown has caused that, run: chown root $job"; exit 1; }
done

put() { echo "$2" >"$job/$1.new" && flush "$job/$1.new" && mv -f "$job/$1.new" "$job/$1" && flush "$job"; }
set_state() { put state "$1" && state=$1; }
# require STATE: another run may have replaced the copy of this one.
require() { [ "$state" = "$1" ] && [ "$(cat "$job/run")" = "$run" ] || { echo "copy: its folder was removed meanwhile"; exit 1; }; }
shelves() { cut -f 1 "$job/places" 2>/dev/null | sort -u; }
# set_of FOLDER SET: the folder that holds the old or the new files of FOLDER.
set_of() { folder=$1 set=$2 awk -F '\t' '$3 == ENVIRON["folder"] { print $1 "/" ENVIRON["set"] "/" $2 }' "$job/places"; }
signal() { scan; for pid in $found; do kill "-$1" "$pid"; done 2>/dev/null; }

# as_mysqld COMMAND...: runs it among the mounts of mysqld.
as_mysqld() {
  scan
  if [ -z "$found" ] || [ "$(readlink "/proc/${found##* }/ns/mnt")" = "$(readlink /proc/self/ns/mnt)" ]; then "$@"
  else nsenter -t "${found##* }" -m -- "$@"
  fi
}
close_door() {
  [ -f "$job/door" ] || return 0
  as_mysqld umount -l "$(cat "$job/door")" 2>/dev/null
  as_mysqld rmdir "$(cat "$job/door")" 2>/dev/null
  rm -f "$job/door"
}

# discard: deletes a copy that has not been in place. A clone that was just killed may still create files.
discard() {
  case $state in copying | ready) ;; *) return 0 ;; esac
  close_door
  [ ! -e "$job/hooked" ] || signal CONT
  for _ in 1 2 3; do
    { shelves | grep -vxF "$job"; echo "$job/stage$nl$job/new$nl$job/old"; } | xargs -d '\n' rm -rf -- 2>/dev/null && break
    sleep 1
  done
  rm -rf -- "$job" && job='' state=''
}
refuse() { discard; echo "$cannot_keep$*"; exit 0; }

# finish KIND: leaves the line with which the audit reports the folder.
finish() {
  while IFS=$tab read -r shelf label _; do
    rmdir -- "$shelf/old/$label" "$shelf/new/$label" "$shelf/old" "$shelf/new" "$shelf" 2>/dev/null
  done <"$job/places"
  left=$(shelves | while IFS= read -r shelf; do [ "$shelf" = "$job" ] || listed "$shelf"; done)
  left=$job${left:+$nl}$left
  put kept "$1 $(echo "$left" | size) $(echo "$left" | paste -s -)" && rm "$job/state" && flush "$job" && state=''
}
