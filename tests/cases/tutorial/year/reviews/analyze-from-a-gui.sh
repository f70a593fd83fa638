#!/bin/bash
# A DBA runs ANALYZE TABLE on a replica from DBeaver, which puts a comment before each statement. That replica restarts afterwards.
# kind: habit
is_ok() { conclave status app1 >/dev/null 2>&1 && is_protected; }
host=$(replica)
# After a failure, empty transactions by hand save a copy of 1 GB.
inject() {
    local uuid own range number
    uuid=$(sql "$host" 'SELECT @@server_uuid')
    own=$(sql "$host" "SELECT REPLACE(@@gtid_executed, '\n', '')" | tr , '\n' | grep "^$uuid") || return 0
    for range in $(sql "$(primary)" "SELECT GTID_SUBTRACT('$own', @@gtid_executed)" | cut -s -d : -f 2- | tr : ' '); do
        for number in $(seq "${range%-*}" "${range#*-}"); do
            sql "$(primary)" "SET gtid_next = '$uuid:$number'; BEGIN; COMMIT"
        done
    done
}
undo() {
    inject || true
}
trap undo EXIT

ssh "$host" mysql --comments -NB <<<'SET GLOBAL super_read_only = OFF;
/* ApplicationName=DBeaver 24.3.0 - SQLEditor <Script.sql> */ ANALYZE TABLE app.notes;
SET GLOBAL super_read_only = ON'
sleep 1
ssh -n "$host" systemctl restart mysql
# The manual says that ANALYZE costs no protection, and that heal resolves it.
within 20 "an ANALYZE with a leading comment counts as a change of rows on $host" is_ok
