#!/bin/bash
# kind: fault
# A later option file sets the server_id. Status forecasts a copy, and the server returns by a copy.
forecasts() { [ "$(status '.clusters[0].way_back.way')" = "$1" ]; }
old=$(primary)
file=/etc/mysql/mariadb.conf.d/zz-site.cnf
printf '[mysqld]\nserver_id = %s\n' "$(sql "$old" 'SELECT @@server_id')" | ssh "$old" dd "of=$file" status=none
conclave cluster harden app1 --apply >/dev/null
await forecasts copy
deafen "$old"
crash "$old"
returns_by copy
ssh -n "$old" rm "$file"
conclave cluster harden app1 --apply >/dev/null
