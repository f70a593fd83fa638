# shellcheck shell=sh disable=SC2154,SC2015
. ./flush.sh
[ -z "$found" ] && [ "$size" = "$len" ] && [ $(($(od -An -j21 -N1 -tu1 -- "$file") % 2)) = 1 ] &&
  { [ -e "/etc/systemd/system/$id.d/$held_by" ] || [ -e "/run/systemd/system/$id.d/$held_by" ]; } || { echo "$started"; exit 0; }
is_its_data "$data_dir" || { echo "$data_dir/auto.cnf does not name server $uuid"; exit 1; }
(cd -- "$saved" && sha256sum -c --quiet SHA256SUMS) || { echo "the saved transactions in $saved are damaged"; exit 1; }
renew_identity || exit 1
truncate -s "$at" -- "$file" && flush "$file" || exit 1
echo "$cut"
