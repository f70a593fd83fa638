#!/bin/bash
# The jobs of the MySQL containers in compose.yaml. Each job may be interrupted and repeated.
set -euo pipefail
shopt -s inherit_errexit
servers=(db1 db2 db3)

# as ACCOUNT HOST OPTION...: runs the client. The password stays out of the process list.
as() {
    mysql --defaults-extra-file=<(printf '[client]\npassword = %s\n' "$(<"/passwords/$1")") --user="$1" --host="$2" "${@:3}"
}

passwords() {
    local account
    umask 077
    for account in root conclave repl app; do
        [ -s "/passwords/$account" ] || head -c 15 /dev/urandom | base32 >"/passwords/$account"
    done
}

# Each server gets the same accounts outside its binlog, so all servers begin without a GTID.
accounts() {
    local name
    echo "SET sql_log_bin = 0;
        ALTER USER root@localhost IDENTIFIED BY '$(</passwords/root)';
        RENAME USER root@localhost TO root@'%';
        CREATE DATABASE app;
        CREATE USER app IDENTIFIED BY '$(</passwords/app)';
        GRANT ALL ON app.* TO app;"
    for name in "${servers[@]}"; do
        echo "CREATE USER repl_$name IDENTIFIED BY '$(</passwords/repl)';
            GRANT REPLICATION SLAVE ON *.* TO repl_$name;"
    done
}

# server NUMBER
server() {
    cd /var/lib/mysql
    if [ ! -d data ]; then
        rm -rf new
        (umask 077 && accounts >/tmp/accounts.sql)
        mysqld --no-defaults --initialize-insecure --datadir="$PWD/new" --secure-file-priv=NULL --init-file=/tmp/accounts.sql
        rm /tmp/accounts.sql
        mv new data
    fi
    touch error.log
    tail -n 0 -F error.log &
    # mysqld is process 1 in each start, so it would take the last start's lock for its own.
    rm -f /run/mysqld/* /tmp/mysql.sock.lock
    exec mysqld --server-id="$1" --report-host="db$1"
}

# Later starts wait too, so the managers do not take a server that is still starting for dead.
replicate() {
    local name
    for name in "${servers[@]}"; do
        until mysqladmin --host="$name" --user=starting --connect-timeout=2 ping &>/dev/null; do
            [ ! -e /passwords/.replicating ] || ((SECONDS < 60)) || exit 0
            ((SECONDS < 600)) || { echo "$name does not answer; read: docker compose logs $name" >&2 && exit 1; }
            sleep 0.5
        done
    done
    [ ! -e /passwords/.replicating ] || exit 0
    for name in db2 db3; do
        as root "$name" <<<"STOP REPLICA;
            CHANGE REPLICATION SOURCE TO SOURCE_HOST = 'db1', SOURCE_USER = 'repl_$name', SOURCE_PASSWORD = '$(</passwords/repl)',
                SOURCE_AUTO_POSITION = 1, SOURCE_SSL = 1, SOURCE_HEARTBEAT_PERIOD = 0.5, SOURCE_CONNECT_RETRY = 1;
            START REPLICA"
    done
    as root db1 <<<"SET GLOBAL read_only = OFF"
    touch /passwords/.replicating
}

client() { as app proxy --database=app "$@"; }

"$@"
