#!/bin/bash
# Further functions for a script on MariaDB.

is() { [ "$(sql "$1" "$2")" = "$3" ]; }

waiters() { sql "$1" "SELECT id FROM information_schema.processlist WHERE state LIKE 'Waiting for semi-sync ACK%'"; }

has_waiter() { [ -n "$(waiters "$1")" ]; }

# block_dumps PRIMARY: no replica gets a further transaction. The dump threads' packets are dropped, and the managers' pass.
block_dumps() {
    local address
    for address in $(sql "$1" "SELECT host FROM information_schema.processlist WHERE command = 'Binlog Dump'"); do
        ssh -n "$1" ip rule add ipproto 6 sport 3306 dport "${address##*:}" blackhole priority 77
    done
}

# reconnect HOST: the replicas and the application reach the host again.
reconnect() {
    ssh -n "$1" 'while ip rule delete priority 77 2>/dev/null; do :; done'
    lab heal
}

# deafen PRIMARY: the application's next commits become the tail.
deafen() {
    block_dumps "$1"
    within 10 'no commit waits' has_waiter "$1"
}

# wait_alone PRIMARY STATEMENT: the application is cut off, and this statement becomes the whole tail.
wait_alone() {
    lab split client "$1"
    sleep 1
    block_dumps "$1"
    sql "$1" "$2" &>/dev/null &
    within 10 'no commit waits' has_waiter "$1"
}

# crash PRIMARY: kills mysqld, and waits for the failover.
crash() {
    ssh -n "$1" systemctl kill --kill-whom=main --signal=KILL mariadb
    await has_failed_over "$1"
    reconnect "$1"
}

# The file is new after a copy.
data_mark() { ssh -n "$1" 'stat -c %i "$(mysql -NBe "SELECT @@datadir")/ibdata1"'; }

# returns_by WAY: waits for protection, and for that way back in the last report.
returns_by() {
    local way
    await is_protected
    way=$(conclave report app1 -o json | jq -r '.way_back | .way + ": " + .why')
    echo "$way"
    [ "${way%%:*}" = "$1" ] || fail "the way back was not: $1"
}
