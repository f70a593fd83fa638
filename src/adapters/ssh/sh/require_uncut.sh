# shellcheck shell=sh disable=SC2154,SC2015
[ -z "$found" ] && [ "$(stat -c %s -- "$file")" = "$len" ] && [ $(($(od -An -j21 -N1 -tu1 -- "$file") % 2)) = 1 ] &&
  { [ -e "/etc/systemd/system/$id.d/$held_by" ] || [ -e "/run/systemd/system/$id.d/$held_by" ]; } || { echo "$started"; exit 0; }
(cd -- "$saved" && sha256sum -c --quiet SHA256SUMS) || { echo "the saved transactions in $saved are damaged"; exit 1; }
