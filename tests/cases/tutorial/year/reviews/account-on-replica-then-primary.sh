#!/bin/bash
# A DBA creates a monitoring account on a replica, and later on the primary, so the replica's applier stops with error 1396.
# kind: habit
old=$(primary) host=$(replica)
create="CREATE USER exporter05@localhost IDENTIFIED BY 'Lab-only-secret-05'"
has_failed() { [ "$(sql "$host" 'SELECT COUNT(*) FROM performance_schema.replication_applier_status_by_worker WHERE LAST_ERROR_NUMBER = 1396')" != 0 ]; }
undo() {
    local code=$?
    if ((code)); then
        # The repair by hand lets the next event begin with a protected cluster.
        sql "$host" 'SET GLOBAL super_read_only = OFF; SET sql_log_bin = 0; DROP USER IF EXISTS exporter05@localhost;
            SET GLOBAL super_read_only = ON; START REPLICA' || true
        conclave errant app1 --inject-empty --yes >/dev/null 2>&1 || true
    fi
    sql "$(primary)" 'DROP USER IF EXISTS exporter05@localhost' || true
    ((code == 0)) || await is_protected
}
trap undo EXIT

sql "$host" "SET GLOBAL super_read_only = OFF; $create; SET GLOBAL super_read_only = ON"
sleep 2
sql "$old" "$create"
await has_failed
sleep 8

# The script takes the same command as the judge, so that it can repair the replica after a refusal. A copy takes longer than 45 s.
conclave status app1 || true
# shellcheck disable=SC2016
read -ra words <<<"$(status '[.clusters[0].problems[].remedy // empty | split("`")[] | select(startswith("conclave "))][0] // ""')"
((${#words[@]})) || fail "status prints no command"
"${words[@]}" --yes || fail "the printed command has failed: ${words[*]}"
await is_protected
