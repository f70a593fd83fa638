# shellcheck shell=sh disable=SC2154,SC1007,SC2034
let_go() {
  find_unit || { echo "systemd has no unit $unit"; return 1; }
  is_held= was_stopped=
  rm -f "/etc/systemd/system/$id.d/primary-by-conclave" "/etc/systemd/system/$id.d/primary-by-conclave.since"
  for file in /etc/systemd/system/"$id".d/"$held_by" /run/systemd/system/"$id".d/"$held_by"; do
    [ -e "$file" ] || continue
    is_held=1
    ! grep -qsxF "$stopped_note" "$file" || was_stopped=1
    refused=$(rm -f "$file" 2>&1) || { echo "$id stays fenced: cannot remove $file: $refused"; return 1; }
    rmdir "${file%/*}" 2>/dev/null
  done
  [ -z "$is_held" ] || timeout 5 systemctl daemon-reload >/dev/null 2>&1
  echo "$id may be started"
}
