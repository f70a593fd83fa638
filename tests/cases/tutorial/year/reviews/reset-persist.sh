#!/bin/bash
# Persisted values override my.cnf, so a DBA runs RESET PERSIST on each server, and restarts a replica. That replica boots writable and replicating.
# kind: habit
is_ok() { conclave status app1 >/dev/null 2>&1 && is_protected; }
old=$(primary) host=$(replica)
undo() {
    local code=$?
    ((code == 0)) || conclave cluster harden app1 --apply --yes || true
}
trap undo EXIT

for server in $SERVERS; do sql "$server" 'RESET PERSIST'; done
ssh -n "$host" systemctl restart mysql
is_closed() { [ "$(sql "$host" 'SELECT @@super_read_only')" = 1 ]; }
within 10 "$host stays writable after its restart" is_closed
names_harden() { [[ $(conclave status app1 2>&1) == *'cluster harden app1 --apply'* ]]; }
within 20 "status does not name harden, and every server would boot writable" names_harden
! is_protected || fail "status says protected, and every server would boot writable"

sleep 3
conclave cluster harden app1 --apply --yes || fail "the printed command has failed"
within 20 "status is not OK after the printed command" is_ok
for server in $SERVERS; do
    [ "$(sql "$server" "SELECT COUNT(*) FROM performance_schema.persisted_variables
        WHERE variable_name = 'super_read_only' AND variable_value IN ('ON', '1')")" = 1 ] ||
        fail "status says protected, and $server would boot writable"
done
[ "$(primary)" = "$old" ] || fail "RESET PERSIST has caused a failover"
