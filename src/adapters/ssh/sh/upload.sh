# shellcheck shell=sh disable=SC2154,SC2046
umask 077
fail() { rm -f -- "$file"; exit 1; }
for other in "$prefix".*.t*.upload; do
  of=${other##*.t}
  # An earlier leader's, which was not brought to its end.
  [ "${of%.upload}" -lt "$term" ] 2>/dev/null && rm -f -- "$other"
done
rm -f -- "$file" || exit 1
free() { set -- $(stat -f -c '%a %S' -- "$1") && echo "$(($1 * $2 / 1048576))"; }
dir=${file%/*}
need=$((bytes / 1048576 + 1)) beside=$(free "$dir") inside=$(free "$data_dir")
[ "$(stat -c %d -- "$dir")" != "$(stat -c %d -- "$data_dir")" ] || beside=$((beside / 2))
if [ "$beside" -lt "$need" ] || [ "$inside" -lt "$need" ]; then
  echo "not enough disk space: the recovered binary log needs $need MB in $dir, and as much in $data_dir" \
    "to apply it; $(free "$dir") MB and $inside MB are free"
  exit 1
fi
at=0
while :; do
  dd of="$file" bs=1M seek="$at" count=16 iflag=fullblock conv=notrunc status=none || fail
  sum=$(dd if="$file" bs=1M skip="$at" count=16 status=none | cksum) || fail
  size=$(stat -c %s -- "$file") || fail
  echo "$sum"
  at=$((at + 16))
  [ "$size" -ge "$((at * 1048576))" ] || exit 0
done
