# shellcheck shell=sh disable=SC2154
. ./flush.sh
find_unit || { echo "systemd has no unit $unit"; exit 1; }
scan
[ -n "$found" ] || { echo "no mysqld runs in $data_dir"; exit 1; }
log=$(readlink "/proc/${found##* }/fd/2")
log=${log% (deleted)}
case $log in /dev/*) log= ;; /*) ;; *) log= ;; esac
umask 022
folder=/etc/systemd/system/$id.d
put() {
  printf %s "$2" | cmp -s - "$folder/$1" && return 0
  mkdir -p "$folder" && printf %s "$2" >"$folder/$1.new" && flush "$folder/$1.new" && mv -f "$folder/$1.new" "$folder/$1" && flush "$folder"
}
rm -f "$folder/primary-by-conclave.since"
# A start timeout would kill a long crash recovery, and each later start would repeat that recovery.
put wait-by-conclave.sh "$script" && put wait-by-conclave.conf "[Service]
TimeoutStartSec=0
ExecStartPre=+/bin/sh -c '/bin/sh \"\$\$0\"; exit 0' /etc/systemd/system/%n.d/wait-by-conclave.sh
" && put command-by-conclave "$(command_of "${found##* }" | tr '\0' '\n')
" && put primary-by-conclave "$log_bin
$log
$found
" || exit 1
is_loaded() { timeout 5 systemctl show -p ExecStartPre -- "$id" | grep -qF wait-by-conclave.sh; }
is_stale() { timeout 5 systemctl show -p NeedDaemonReload -- "$id" | grep -qx NeedDaemonReload=yes; }
{ is_loaded && ! is_stale; } || { timeout 10 systemctl daemon-reload && is_loaded; } || { echo "systemd did not load $folder/wait-by-conclave.conf"; exit 1; }
echo "after a crash, $id waits for the managers for at most 30 s"
