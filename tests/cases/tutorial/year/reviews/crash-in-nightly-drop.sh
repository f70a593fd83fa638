#!/bin/bash
# The primary's host fails while the nightly job drops the first of two old tables. The job reconnects, and drops both on the new primary.
# kind: fault
declare -A off=()
power_off() {
    off[$1]=1
    lab power-off "$1"
}
power_on() {
    lab power-on "$1"
    unset "off[$1]"
}
power_on_all() { for host in "${!off[@]}"; do power_on "$host"; done; }

await is_protected
old=$(primary) is_refused=false
drop_schema() { sql "$(primary)" 'DROP DATABASE IF EXISTS logs'; }
clean_up() {
    lab heal
    power_on_all
    if $is_refused; then
        # The next script needs a whole cluster. These are the statements that status prints.
        sql "$old" 'SET GLOBAL super_read_only = OFF; SET sql_log_bin = 0; DROP TABLE IF EXISTS logs.day2; SET GLOBAL super_read_only = ON' || true
        (await is_protected) || true
    fi
    await drop_schema
}
trap clean_up EXIT

sql "$old" 'CREATE DATABASE logs; USE logs; CREATE TABLE day1 (id INT PRIMARY KEY); CREATE TABLE day2 LIKE day1;
    INSERT INTO day1 VALUES (1); INSERT INTO day2 VALUES (2)'
sleep 1

# The operator's host still reaches the primary.
for host in $MANAGERS; do [ "$host" = "$old" ] || lab split "$old" "$host"; done
ssh -n "$old" "systemd-run -q --collect mysql -u root -e 'DROP TABLE logs.day1'"
sleep 0.7
power_off "$old"
lab heal
await has_failed_over "$old"
sleep 2
sql "$(primary)" 'DROP TABLE IF EXISTS logs.day1; DROP TABLE IF EXISTS logs.day2'
power_on "$old"

# No client got OK for the first statement, so healing must need no command. It copies 1 GB.
has_ended() {
    if [[ $(status tostring) == *'would destroy table'* ]]; then is_refused=true; fi
    $is_refused || is_protected
}
within 100 "$old was not healed after a DROP TABLE that was never acknowledged" has_ended
if $is_refused; then
    conclave status app1 >&2 || true
    fail "healing refuses to copy $old because of a table that the cluster has dropped"
fi
