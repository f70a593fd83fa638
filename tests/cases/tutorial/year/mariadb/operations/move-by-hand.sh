#!/bin/bash
# kind: habit
# A DBA moves the primary and leaves semi-sync on, so the old primary's applier waits for an acknowledgement. The managers must not kill that server.
pid() { ssh -n "$1" systemctl show --value -p MainPID mariadb; }
follow() {
    sql "$1" "STOP REPLICA; SET GLOBAL gtid_slave_pos = @@gtid_current_pos; CHANGE MASTER TO MASTER_HOST = '$new',
        MASTER_USER = 'repl', MASTER_PASSWORD = 'old-secret', MASTER_USE_GTID = slave_pos; START REPLICA"
}
old=$(primary) new=$(replica) other=$(replicas | sed -n 2p)
before=$(pid "$old")
sql "$old" 'SET GLOBAL read_only = ON'
for host in $(replicas); do await is "$host" "SELECT MASTER_GTID_WAIT('$(sql "$old" 'SELECT @@gtid_binlog_pos')', 0)" 0; done
sql "$new" 'STOP REPLICA; RESET REPLICA ALL; SET GLOBAL read_only = OFF'
sql "$other" 'STOP REPLICA'
follow "$old"
sql "$new" "INSERT INTO app.notes VALUES ($RANDOM$RANDOM)"
within 10 'the applier does not wait' is "$old" "SHOW STATUS LIKE 'Rpl_semi_sync_master_wait_sessions'" $'Rpl_semi_sync_master_wait_sessions\t1'
follow "$other"
within 40 'the cluster is not protected' is_protected
[ "$(pid "$old")" = "$before" ] || fail "the managers have killed $old"
