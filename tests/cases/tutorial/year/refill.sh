#!/bin/bash
# Refills a member that has a new host, as docs/operating/add-server.md says. It runs on the primary's host.
#
#   refill.sh SERVER
set -euo pipefail
grep conclave-app1 ~/.ssh/authorized_keys | ssh "$1" 'cat >>.ssh/authorized_keys'
mysql -NBr -e 'SET print_identified_with_as_hex = ON; SHOW CREATE USER conclave; SHOW GRANTS FOR conclave' |
    sed 's/$/;/' | ssh "$1" 'mysql --init-command="SET sql_log_bin = 0"'
# The command ends with an error while status has a problem.
until grep -q "server accept app1 $1" <<<"$(conclave status app1 -o json)"; do sleep 1; done
conclave server accept app1 "$1"
# A DBA is slower than the managers, which make the server read-only.
until [ "$(ssh -n "$1" 'mysql -NBe "SELECT @@read_only"')" = 1 ]; do sleep 1; done
sleep 2
conclave rejoin app1 "$1" --discard-all --yes
conclave cluster harden app1 --apply
