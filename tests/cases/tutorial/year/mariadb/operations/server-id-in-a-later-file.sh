#!/bin/bash
# kind: fault
# A later option file sets the server_id. The managers refuse the copy until the DBA has set the next server_id there.
forecasts() { [ "$(status '.clusters[0].way_back.way')" = "$1" ]; }
set_id() { printf '[mysqld]\nserver_id = %s\n' "$1" | ssh "$old" dd "of=$2" status=none; }
names_next_id() { [[ $(conclave status app1 2>&1 | tr -s '\n ' ' ') == *"set server_id = $next "* ]]; }
old=$(primary)
file=/etc/mysql/mariadb.conf.d/zz-site.cnf
id=$(sql "$old" 'SELECT @@server_id') mark=$(data_mark "$old")
next=$((id + 7936000))
set_id "$id" "$file"
conclave cluster harden app1 --apply >/dev/null
await forecasts person
deafen "$old"
crash "$old"
await names_next_id
[ "$(data_mark "$old")" = "$mark" ] || fail "$old was copied, and has kept its server_id"
set_id "$next" "$file"
ssh -n "$old" systemctl restart mariadb
returns_by copy
ssh -n "$old" "rm $file; sed -i '/^server_id /d' ${file%/*}/zz-conclave.cnf; echo 'server_id = $next' >>${file%/*}/zz-conclave.cnf"
conclave cluster harden app1 --apply >/dev/null
