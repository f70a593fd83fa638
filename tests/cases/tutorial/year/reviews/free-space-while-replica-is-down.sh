#!/bin/bash
# While a replica is down, a DBA frees space on the primary: an old table is dropped, and the binlogs are purged.
# kind: habit
old=$(primary) host=$(replica)
has_table() { [ "$(sql "$host" "SELECT COUNT(*) FROM information_schema.tables WHERE table_schema = 'old04'" 2>/dev/null)" = 1 ]; }
undo() {
    local code=$?
    sql "$(primary)" 'DROP DATABASE IF EXISTS old04' || true
    ((code)) || return 0
    # The repair by hand lets the next event begin with a protected cluster.
    ssh "$host" systemctl start mysql || true
    sql "$host" 'SET GLOBAL super_read_only = OFF; SET sql_log_bin = 0; DROP DATABASE IF EXISTS old04; SET GLOBAL super_read_only = ON' || true
    timeout 120 conclave rejoin app1 "$host" --discard-all --yes >/dev/null 2>&1 || true
    await is_protected
}
trap undo EXIT

sql "$old" 'CREATE DATABASE old04; CREATE TABLE old04.log_2025 (id INT PRIMARY KEY); INSERT INTO old04.log_2025 VALUES (1)'
await has_table
ssh "$host" systemctl stop mysql
sql "$old" 'DROP DATABASE old04; DO SLEEP(1); FLUSH LOCAL BINARY LOGS; DO SLEEP(3); PURGE BINARY LOGS BEFORE NOW()'
ssh "$host" systemctl start mysql
await sql "$host" 'DO 1'

# The managers cannot tell this table from one that only the replica ever had. So status prints the statements that drop it.
printed() { status '.clusters[0].problems[].sentence' | grep -o 'SET GLOBAL super_read_only = OFF.*'; }
await printed
sql "$host" "$(printed)"
await is_protected
