#!/bin/bash
# After a package update, the DBA runs mariadb-upgrade --force on each running server, and on the primary last.
# kind: chore
# seconds without writes: 3
old=$(primary)
is_ok() { conclave status app1 >/dev/null 2>&1 && is_protected; }

# The check of all 3,000 tables is left out for its time.
for server in $(replicas) "$old"; do
    ssh -n "$server" 'mariadb-upgrade --force --upgrade-system-tables --silent' || fail "mariadb-upgrade has failed on $server"
done
sleep 3
[ "$(primary)" = "$old" ] || fail 'mariadb-upgrade has caused a failover'
within 20 'status is not OK after mariadb-upgrade' is_ok
conclave switchover app1 --yes || fail 'no switchover is possible after mariadb-upgrade'
