#!/bin/bash
# kind: chore
# A DBA restores a drained replica from a backup, and ends the drain too early. The managers wait for gtid_slave_pos.
names_position() { grep -q gtid_slave_pos <<<"$(conclave status app1)"; }
# A primary that has never been a replica has no gtid_slave_pos, so its backup looks like an empty server.
if is "$(primary)" 'SELECT @@gtid_slave_pos' ''; then
    conclave switchover app1 --to "$(replica)" --yes
    await is_protected
fi
host=$(replica) source=$(primary)
conclave drain app1 "$host" --yes
ssh "$host" bash -s "$source" <<'END'
set -euo pipefail
data=$(mysql -NBe 'SELECT @@datadir')
mkdir /root/backup
ulimit -n 8192
ssh -n "$1" 'ulimit -n 8192; mariadb-backup --backup --stream=mbstream -uroot --target-dir=/root 2>/dev/null' | mbstream -x -C /root/backup
mariadb-backup --prepare --target-dir=/root/backup 2>/dev/null
systemctl stop mariadb
find "$data" -mindepth 1 -delete
mv /root/backup/* "$data"
rmdir /root/backup
chown -R mysql: "$data"
systemctl start mariadb
END
await names_position
conclave undrain app1 "$host" --yes || true
sleep 5
names_position || fail "$(conclave status app1)"
is "$host" 'SHOW SLAVE STATUS' '' || fail "the managers have connected $host"
position=$(ssh -n "$host" 'cut -f 3 "$(mysql -NBe "SELECT @@datadir")"/*_binlog_info')
sql "$host" "SET GLOBAL gtid_slave_pos = '$position';
    CHANGE MASTER TO MASTER_HOST = '$source', MASTER_USER = 'repl', MASTER_PASSWORD = 'old-secret', MASTER_USE_GTID = slave_pos; START SLAVE"
await conclave cluster harden app1 --apply
conclave verify app1 --rate 200
await is_protected
# The restored server counts as an acker, so the loss of the primary's host is failed over.
lab power-off "$source"
await has_failed_over "$source"
lab power-on "$source"
