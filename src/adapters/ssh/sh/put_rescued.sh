# shellcheck shell=sh disable=SC2154,SC2015,SC3013
. ./flush.sh
fail() { echo "rescue: $*"; rm -f -- "$upload"; exit 1; }
is_whole() {
  found=$(stat -c %s -- "$1") || fail "$1 does not exist"
  [ "$found" = "$bytes" ] || fail "$1 is incomplete: expected $bytes bytes, found $found"
}
if [ -f "$upload" ]; then
  is_whole "$upload"
  chown --reference="$dir" -- "$upload" && chmod 640 -- "$upload" || fail "cannot set the owner of $upload"
  mv -f -- "$upload" "$kept" || fail "cannot rename $upload to $kept"
fi
is_whole "$kept"
# What an earlier run of this step kept holds nothing that is not executed or in this one.
for other in "${kept%.*}".*; do
  case $other in "$kept"|*.upload) ;; *) rm -f -- "$other" ;; esac
done
open_files() {
  for process in /proc/[0-9]*; do
    read -r name 2>/dev/null <"$process/comm" || continue
    case $name in mysqld|mariadbd) ;; *) continue ;; esac
    [ "$process/cwd" -ef "$dir" ] || continue
    find "$process/fd" -lname '/*' ! -lname '*.ibd' ! -lname '*.M[AY][DI]' -printf '%l\n' 2>/dev/null
  done
}
# Without relay_log, MariaDB does not show its relay_log_index. Its relay logs are then in its working directory.
while IFS= read -r file; do
  [ -f "$file" ] || continue
  first=$(head -c 4096 -- "$file" 2>/dev/null | tr -c '[:print:]' '\n' | head -n 1)
  case $first in
    */"${channel##*/}".[0-9]*) continue ;;
    */"${relay_log##*/}".[0-9]*) ;;
    */"${relay_log##*/}"-*.[0-9]*) [ -z "$is_one" ] || continue ;;
    *) continue ;;
  esac
  # Both file names of a named connection end with its name.
  connection=${first##*/"${relay_log##*/}"} stem=${file%.*}
  index=$file own_index=${stem%"${connection%.*}"}${channel#"$relay_log"}.${file##*.}
  break
done <<END
$([ -z "$is_needed" ] || open_files)
END
rm -f -- "$channel".[0-9]* "$own_index"
ln -- "$kept" "$channel.000001" || cp -p -- "$kept" "$channel.000001" || fail "cannot create $channel.000001; the disk may be full"
line=$channel.000001 other=
if read -r other <"$index"; then line=${other%/*}/${channel##*/}.000001
fi 2>/dev/null
[ -z "$is_needed" ] || [ -n "$other" ] || fail "$index names no relay log; if relay_log_index is set, set relay_log too"
if [ -n "$is_one" ]; then
  # The server goes on from there to what it will add itself.
  case "
$(cat "$index")
" in *"
$line
"*) ;; *) printf '%s\n' "$line" >>"$index" || fail "cannot write $index; the disk may be full" ;; esac
  flush "$channel.000001" "$index" "$dir" || fail "cannot flush the relay log to disk"
  echo "rescue: the recovered transactions are in relay log $channel.000001"
  exit 0
fi
printf '%s\n' "$line" >"$own_index" || fail "cannot write $own_index; the disk may be full"
set -- "$own_index"
if [ "$repeated" -gt 0 ]; then
  set -- "$@" "$channel.000002"
  dd if="$kept" of="$2" bs="$repeated" count=1 iflag=fullblock status=none &&
    printf '%s\n' "${line%1}2" >>"$own_index" || fail "cannot add a second relay log; the disk may be full"
fi
chown --reference="$dir" -- "$@" && chmod 640 -- "$@" || fail "cannot set the owner of the relay log files"
echo "rescue: the recovered transactions are in relay log $channel.000001"
