#!/bin/sh
# The ExecStop command of mysqld's unit in quorum mode. Usage: stop-by-conclave.sh PID
#
# An orderly shutdown answers OK to commits that wait for an acknowledgement. So only a replica or a replaced primary shuts down in
# order, and only if its semi-sync source is disabled.
# In every other case this script just ends, and systemd sends the unit's KillSignal, SIGKILL.
pid=${1:-}
[ -n "$pid" ] && [ -d "/proc/$pid" ] || exit 0

is_running() { grep -qs '^State:[^Z]*$' "/proc/$pid/status"; }

# MySQL 8.0.27 and newer name their threads. ss_ack exists while the semi-sync source is enabled.
has_thread() { grep -qs "^$1" /proc/"$pid"/task/*/comm; }
# The managers delete their note on a primary that they have replaced. In a rolling restart that server has no receiver.
was_replaced() { has_thread ib_ && [ -e "${0%/*}/wait-by-conclave.conf" ] && [ ! -e "${0%/*}/primary-by-conclave" ]; }
is_replica() { { has_thread rpl_rca_io || was_replaced; } && ! has_thread ss_ack; }

# A promotion cannot come between the check and the signal, because the process is paused.
stop_mysql() {
    is_replica && kill -STOP "$pid" && is_replica && kill -TERM "$pid" && kill -CONT "$pid"
}

# MariaDB's packages let root log in over the Unix socket. The check and the shutdown are one statement.
stop_mariadb() {
    grep -qsa 'MariaDB Corporation' "/proc/$pid/exe" || return 1
    socket=$(readlink /proc/"$pid"/fd/* | tr -d '[]' | awk '
        FILENAME != "/proc/net/unix" { own[$1]; next }
        ("socket:" $7) in own && $4 == "00010000" && $8 ~ /^\// { print $8; exit }' - /proc/net/unix)
    [ -n "$socket" ] || return 1
    said=$(HOME=/root timeout 2 mariadb --user=root --host=localhost --protocol=socket --socket="$socket" \
        --skip-force --batch --unbuffered --skip-column-names --delimiter=// --execute="
        IF @@read_only NOT IN ('0', 'OFF') AND NOT @@rpl_semi_sync_master_enabled
        THEN SELECT CONCAT('proved', '_replica'); SHUTDOWN;
        END IF" 2>&1)
    # The shutdown can end the connection before the answer, so the client's exit status proves nothing.
    # Error 1227: root lacks the privilege. The client may echo the statement, so CONCAT keeps the word out of its text.
    case $said in
    *"ERROR 1227"*) return 1 ;;
    *proved_replica*) return 0 ;;
    *) return 1 ;;
    esac
}

if ! stop_mysql && ! stop_mariadb; then
    echo "mysqld is not proved to be a replica without waiting commits, so systemd kills it"
    exit 0
fi
echo "mysqld is a replica without waiting commits, and shuts down in order"
while is_running && ! has_thread ss_ack; do sleep 0.05; done
