# shellcheck shell=sh disable=SC2154,SC2016
. ./flush.sh
find_unit || { echo "systemd has no unit $unit"; exit 1; }
file=/etc/systemd/system/$id.d/$drop_in
umask 022
stop=${file%/*}/stop-by-conclave.sh
[ -z "$only_updates" ] || { [ -e "$file" ] && ! printf %s "$script" | cmp -s - "$stop"; } || exit 0
mkdir -p "${file%/*}" && printf %s "$script" >"$stop.new" && flush "$stop.new" && mv -f "$stop.new" "$stop" || exit 1
printf '%s\n' "$lines" 'ExecStop=-+/bin/sh /etc/systemd/system/%n.d/stop-by-conclave.sh $MAINPID' >"$file.new" &&
  flush "$file.new" && mv -f "$file.new" "$file" && flush "${file%/*}" && timeout 10 systemctl daemon-reload || exit 1
echo "$file"
