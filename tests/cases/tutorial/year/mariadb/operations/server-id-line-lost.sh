#!/bin/bash
# kind: fault
# A rewound server loses only the server_id line of zz-conclave.cnf. The managers write it again.
file=/etc/mysql/mariadb.conf.d/zz-conclave.cnf
old=$(primary)
deafen "$old"
crash "$old"
returns_by rewind
id=$(sql "$old" 'SELECT @@server_id')
ssh -n "$old" "sed -i '/^server_id /d' $file"
await ssh -n "$old" "grep -qx 'server_id = $id' $file"
ssh -n "$old" systemctl restart mariadb
await is_protected
is "$old" 'SELECT @@server_id' "$id" || fail "$old has a retired server_id"
