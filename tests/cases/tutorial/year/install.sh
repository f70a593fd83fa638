#!/bin/bash
# Installs MySQL on a host of the year, from Debian's package. With PREFIX, the unit runs the release in that folder.
#
#   install.sh [PREFIX]
set -euo pipefail
export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1
# The package's script sometimes fails without a message while it creates the data directory. No manager runs on the host yet.
if ! apt-get -qq install mysql-server; then
    tail /var/log/mysql/error.log >&2
    find /var/lib/mysql -mindepth 1 -delete
    dpkg --configure --pending
fi
systemctl stop mysql
site=/etc/mysql/mysql.conf.d/site.cnf
printf '%s\n' '[mysqld]' "server_id = ${HOSTNAME#db}" 'bind_address = 0.0.0.0' 'gtid_mode = ON' 'enforce_gtid_consistency = ON' \
    'max_connections = 2000' 'max_connect_errors = 100000' >$site
if [ $# = 1 ]; then
    printf '%s\n' "basedir = $1" 'datadir = /var/lib/mysql' 'socket = /run/mysqld/mysqld.sock' \
        '[client]' 'socket = /run/mysqld/mysqld.sock' >>$site
    ln -sf "$1/bin/mysqld" /usr/sbin/mysqld
    ln -sf "$1"/bin/mysql{dump,binlog} /usr/bin/
    find /var/lib/mysql -mindepth 1 -delete
    mysqld --initialize-insecure
    printf '[client]\nuser = root\n' >/etc/mysql/debian.cnf
fi
systemctl start mysql
