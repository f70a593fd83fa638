#!/bin/bash
# kind: fault
# A commit of the tail is released, and InnoDB has it on disk. The recovery keeps it, and the managers leave the server to the operator.
is_doubted() { grep -q 'InnoDB had' <<<"$(conclave report app1)"; }
old=$(primary)
wait_alone "$old" 'INSERT INTO app.notes VALUES (7)'
sql "$old" "KILL QUERY $(waiters "$old")"
wait
sql "$old" 'FLUSH LOCAL ENGINE LOGS; DO SLEEP(1.2)'
crash "$old"
within 30 'the report does not name the commit' is_doubted
is "$old" 'SELECT id FROM app.notes WHERE id = 7' 7 || fail "$old has lost the row"
grep -q KILL <<<"$(conclave report app1)" || fail 'the report does not name its premise'
await conclave rejoin app1 "$old" --discard-all --yes
# Status would warn of the KILL for ten minutes.
for host in $MANAGERS; do ssh -n "$host" systemctl restart conclave; done
