# shellcheck shell=sh disable=SC2154,SC2016
. ./flush.sh
find_unit || { echo "systemd has no unit $unit"; exit 1; }
file=/etc/systemd/system/$id.d/$drop_in
umask 022
stop=${file%/*}/stop-by-conclave.sh
if [ -z "$only_updates" ] || { [ -e "$file" ] && ! printf %s "$script" | cmp -s - "$stop"; }; then
  mkdir -p "${file%/*}" && printf %s "$script" >"$stop.new" && flush "$stop.new" && mv -f "$stop.new" "$stop" || exit 1
  printf '%s\n' "$lines" 'ExecStop=-+/bin/sh /etc/systemd/system/%n.d/stop-by-conclave.sh $MAINPID' >"$file.new" &&
    flush "$file.new" && mv -f "$file.new" "$file" && flush "${file%/*}" && timeout 10 systemctl daemon-reload || exit 1
  echo "$file"
fi
# Beside a manager, the packaged guard needs no file of its own. The unit of an earlier release does.
if [ -e /etc/conclave/manager.toml ] && [ -e /etc/conclave/client.toml ] && [ ! -e /etc/conclave/guard.env ] &&
  systemctl cat conclave-guard 2>/dev/null | grep -q '^EnvironmentFile=-' &&
  [ "$(systemctl is-enabled conclave-guard)" = disabled ]; then
  timeout 10 systemctl enable --now conclave-guard >/dev/null 2>&1 ||
    { systemctl disable --now conclave-guard >/dev/null 2>&1; echo "the unit conclave-guard does not start; read journalctl -u conclave-guard"; exit 1; }
fi
