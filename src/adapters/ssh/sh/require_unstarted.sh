# shellcheck shell=sh disable=SC2154,SC2015
scan
find_unit || { echo "systemd has no unit $unit"; exit 1; }
note=/etc/systemd/system/$id.d/primary-by-conclave
[ -e "$note" ] && { [ -z "$found" ] || [ "$found" = "$(sed -n 3p "$note")" ]; } || { echo "$started"; exit 0; }
