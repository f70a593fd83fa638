#!/bin/bash
# The outside replica gets the servers' option template, and so acknowledges commits. The primary crashes before the DBA corrects that.
# kind: fault
# seconds without writes: 40
rows() { sql "$1" 'SELECT IF(@@read_only, 0, COUNT(*)) FROM app.t' 2>/dev/null; }
takes_writes() {
    local host before after
    host=$(primary) && before=$(rows "$host") && sleep 0.5 && after=$(rows "$host") && ((before > 0 && after > before))
}
crash() { ssh -n "$1" systemctl kill --kill-whom=main --signal=KILL mysql; }
old=$(primary)
undo() {
    mysql -e 'STOP REPLICA IO_THREAD; SET GLOBAL rpl_semi_sync_replica_enabled = OFF; UNINSTALL PLUGIN rpl_semi_sync_replica' || true
    mysql -e 'START REPLICA IO_THREAD'
}
trap undo EXIT
has_stranger() {
    (($(sql "$old" "SELECT variable_value FROM performance_schema.global_status WHERE variable_name = 'Rpl_semi_sync_source_clients'") > 2))
}
has_noticed() { ! is_protected; }

mysql -e "INSTALL PLUGIN rpl_semi_sync_replica SONAME 'semisync_replica.so'; SET GLOBAL rpl_semi_sync_replica_enabled = ON;
    STOP REPLICA IO_THREAD; START REPLICA IO_THREAD"
within 10 "error of the script: the outside replica does not acknowledge" has_stranger
within 8 "status says protected, and a server outside the cluster acknowledges commits" has_noticed
names_cause() { [[ $(conclave status app1 || true) == *'semi-sync clients'* ]]; }
within 8 "status does not name the unknown acker" names_cause

crash "$old"
sleep 2
within 38 "the restarted primary takes no writes" takes_writes
[ "$(primary)" = "$old" ] || fail "the managers have failed over, although only the outside replica may hold an acknowledged write"
