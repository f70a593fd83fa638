# shellcheck shell=sh disable=SC2154,SC2034
. ./flush.sh
find_running_options
lines=$(grep -sE "^($kept) " "$options")
if [ -n "$lines" ]; then
  file=${options%/*}/zz-replication.cnf
  (umask 022; printf '[mysqld]\n%s\n' "$lines" >>"$file") && flush "$file" || exit 1
fi
# This file sorts before the managers' own, so a later adoption can change the server_id again.
if lines=$(grep -s '^server_id ' "$options"); then
  file=${options%/*}/zz-10-server-id.cnf
  (umask 022; printf '[mysqld]\n%s\n' "$lines" >"$file") && flush "$file" || exit 1
fi
[ -z "$options" ] || rm -f "$options"
[ -n "$unit" ] || unit=$(sed -n 's|.*/\([^/]*\.service\).*|\1|p' "/proc/$pid/cgroup" | tail -n 1)
if [ -n "$unit" ] && [ -d /run/systemd/system ] && find_unit; then
  for folder in /etc/systemd/system/"$id".d /run/systemd/system/"$id".d; do
    rm -f "$folder/$drop_in" "$folder/$held_by" "$folder/stop-by-conclave.sh" "$folder"/wait-by-conclave.* "$folder"/primary-by-conclave* \
      "$folder/command-by-conclave" "$folder"/start-by-conclave.*
    rmdir "$folder" 2>/dev/null
  done
  remove_for_packages
  timeout 10 systemctl daemon-reload
fi
found=/proc/$pid scans_tables=
