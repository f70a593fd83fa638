#!/bin/bash
# A DBA relaxes flushing on the primary for a bulk load and a bulk delete, forgets to restore it, and runs the command that status prints.
# kind: habit
old=$(primary)
undo() {
    sql "$old" 'SET GLOBAL sync_binlog = 1, GLOBAL innodb_flush_log_at_trx_commit = 1' || true
    sql "$(primary)" 'DROP DATABASE IF EXISTS load03' || true
}
trap undo EXIT

sql "$old" "SET GLOBAL sync_binlog = 0, GLOBAL innodb_flush_log_at_trx_commit = 2;
    CREATE DATABASE load03; USE load03; CREATE TABLE items (id INT PRIMARY KEY, body VARCHAR(500));
    SET cte_max_recursion_depth = 40000;
    INSERT INTO items WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 30000) SELECT i, LPAD(i, 500, 'x') FROM n;
    DELETE FROM items WHERE id > 5000"
sleep 8
[ "$(primary)" = "$old" ] || fail "a bulk load has caused a failover"
! is_protected || fail "status says protected with sync_binlog = 0 on the primary"

# The script takes the same command as the judge, so that it can restore the settings afterwards.
conclave status app1 || true
# shellcheck disable=SC2016
read -ra words <<<"$(status '[.clusters[0].problems[].remedy // empty | split("`")[] | select(startswith("conclave "))][0] // ""')"
((${#words[@]})) || fail "status prints no command"
"${words[@]}" --yes || true
for _ in $(seq 12); do
    ! is_protected || exit 0
    sleep 1
done
fail "the printed command does not restore protection: ${words[*]}"
