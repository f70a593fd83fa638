#!/bin/bash
# An audit of accounts drops the primary's own replication account, because no session uses it. The DBA runs the command that status prints.
# kind: habit
is_ok() { conclave status app1 >/dev/null 2>&1 && is_protected; }
account_of() { conclave cluster show app1 | awk -F\" -v it="$1" '/^name = / { name = $2 } /^replication_account = / && name == it { print $2 }'; }
old=$(primary)
account=$(account_of "$old")
[ "$(sql "$old" "SELECT COUNT(*) FROM information_schema.processlist WHERE user = '$account' AND command LIKE 'Binlog%'")" = 0 ] ||
    fail "error of the script: $account is in use"
entry=$(sql "$old" "SELECT CONCAT(QUOTE(user), '@', QUOTE(host)) FROM mysql.user WHERE user = '$account' LIMIT 1")
saved=$(sql "$old" "SET print_identified_with_as_hex = ON; SHOW CREATE USER $entry; SHOW GRANTS FOR $entry" | sed 's/$/;/')
undo() { sql "$(primary)" "${saved/CREATE USER/CREATE USER IF NOT EXISTS}" || true; }
trap undo EXIT

sql "$old" "DROP USER $entry"
has_noticed() { ! conclave status app1 >/dev/null; }
within 20 "status says OK, and $old could not rejoin after a failover" has_noticed
sleep 6
conclave status app1 || true
# shellcheck disable=SC2016
read -ra words <<<"$(status '[.clusters[0].problems[].remedy // empty | split("`")[] | select(startswith("conclave "))][0] // ""')"
((${#words[@]})) || fail "status prints no command, and only the managers have the password of $account"
"${words[@]}" || true
within 10 "${words[*]} does not restore $account, and only the managers have its password" is_ok
