#!/bin/bash
# Installs MariaDB on a host of the year, from Debian's packages. docs/testing.md gives the reason for each setting.
set -euo pipefail
DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 apt-get -qq install mariadb-server mariadb-backup
printf '%s\n' '[mysqld]' "server_id = ${HOSTNAME#db}" 'bind_address = 0.0.0.0' log_bin 'log_slave_updates = ON' \
    'max_connections = 2000' 'max_connect_errors = 100000' >/etc/mysql/mariadb.conf.d/60-site.cnf
[ -e /usr/bin/mysql ] || ln -s mariadb /usr/bin/mysql
[ -e /usr/bin/mysqldump ] || ln -s mariadb-dump /usr/bin/mysqldump
systemctl restart mariadb
