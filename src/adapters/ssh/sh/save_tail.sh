# shellcheck shell=sh disable=SC2154
# Saves the bytes of the binlog $file from $at to $len, behind the file's format description. The cut reads the copy back.
if is_whole; then
  tell
  exit
fi
copy=${file##*/}
head_bytes=$((4 + $(od -An -j13 -N2 -tu1 -- "$file" | awk '{ print $1 + 256 * $2 }')))
bytes=$((head_bytes + len - at))
begin
has_room "$bytes" || exit 0
sum=$({ head -c "$head_bytes" -- "$file" && tail -c "+$((at + 1))" -- "$file"; } | tee -- "$partial/$copy" | sha256sum)
[ "$(stat -c %s -- "$partial/$copy")" = "$bytes" ] || fail "cannot copy the end of $file"
echo "${sum%% *}  $copy" >"$partial/SHA256SUMS" || fail "cannot write SHA256SUMS"
finish
# The start of mysqld does not wait for the decoding, which holds none of the turnstile's locks (8 and 9).
if [ "$bytes" -le "$small" ] && find_tool; then
  (
    trap '' HUP
    # MariaDB's tool has no filter for a set of GTIDs. The copy has only the tail.
    case $extra in ????????-????-*) ;; *) extra= ;; esac
    mkdir -- "$dir/.decoding" && decode "$dir/.decoding" "$dir/$copy" && mv -- "$dir"/.decoding/* "$dir"
    rm -rf -- "$dir/.decoding"
  ) </dev/null >/dev/null 2>&1 8>&- 9>&- &
fi
tell
