#!/bin/bash
# kind: fault
# The truncating recovery fails, so the managers start the server as usual, and copy it.
old=$(primary)
ssh -n "$old" 'echo --innodb-page-size=4k >>/etc/systemd/system/mariadb.service.d/command-by-conclave'
deafen "$old"
crash "$old"
returns_by copy
conclave report app1 | tr -s ' \n' ' ' | grep -q 'recovery has failed' || fail 'the report does not name the failure'
