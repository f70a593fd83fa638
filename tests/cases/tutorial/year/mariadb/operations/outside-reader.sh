#!/bin/bash
# kind: fault
# An outside replica has the tail. It must still be refused after the rewound server has written as the primary again.
old=$(primary)
deafen "$old"
tail=$(sql "$old" 'SELECT @@gtid_binlog_pos')
crash "$old"
returns_by rewind
conclave switchover app1 --to "$old" --yes
sql "$old" 'INSERT INTO app.notes VALUES ()'
said=$(ssh -n "$old" "timeout 20 mariadb-binlog --read-from-remote-server --skip-gtid-strict-mode --start-position=$tail \
    \"\$(mysql -NBe 'SHOW BINARY LOGS' | awk 'NR == 1 { print \$1 }')\" 2>&1 >/dev/null") && fail "the reader has gone on from $tail"
grep -q "not in the master's binlog" <<<"$said" || fail "$said"
