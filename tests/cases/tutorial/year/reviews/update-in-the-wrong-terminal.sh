#!/bin/bash
# A DBA corrects a row on a replica by mistake, repeats that on the primary, and resolves it as status says. The replica has restarted meanwhile.
# kind: habit
is_ok() { conclave status app1 >/dev/null 2>&1 && is_protected; }
old=$(primary) host=$(replica)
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
    sql "$host" 'SET GLOBAL super_read_only = ON' 2>/dev/null || true
    inject || true
    sql "$(primary)" 'DROP DATABASE IF EXISTS shop12' || true
}
trap undo EXIT
has_row() { [ "$(sql "$host" 'SELECT COUNT(*) FROM shop12.prices' 2>/dev/null)" = 1 ]; }
fix='UPDATE shop12.prices SET cents = 999 WHERE id = 1'

sql "$old" 'CREATE DATABASE shop12; CREATE TABLE shop12.prices (id INT PRIMARY KEY, cents INT); INSERT INTO shop12.prices VALUES (1, 99)'
within 10 "$host does not catch up" has_row
sql "$host" "SET GLOBAL super_read_only = OFF; $fix; SET GLOBAL super_read_only = ON"
sql "$old" "$fix"
ssh -n "$host" systemctl restart mysql
sleep 5
conclave status app1 || true
[ "$(status '[.clusters[0].problems[].remedy // empty | select(contains("--inject-empty"))] | length')" != 0 ] ||
    fail "status does not name --inject-empty for the errant UPDATE"
conclave errant app1 --inject-empty --yes || fail "status names --inject-empty, and that command refuses"
within 15 "--inject-empty does not restore the protection" is_ok
conclave verify app1 --schema shop12 || fail "the rows differ"
