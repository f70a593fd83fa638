#!/bin/bash
# kind: fault
# With sync_binlog = 0, a power cut takes the tail from the binlog. An outside replica may have it, so the server_id must change.
# The lab's power cut keeps the page cache, so the script truncates the file itself.
old=$(primary)
id=$(sql "$old" 'SELECT @@server_id')
sql "$old" 'SET GLOBAL sync_binlog = 0'
within 20 'status misses the setting' sh -c 'conclave status app1 | grep -q sync_binlog'
wait_alone "$old" 'INSERT INTO app.notes VALUES ()'
file=$(sql "$old" 'SHOW MASTER STATUS' | cut -f 1)
at=$(sql "$old" "SHOW BINLOG EVENTS IN '$file'" | awk -F '\t' '$3 == "Gtid" { at = $2 } END { print at }')
ssh -n "$old" "file=\$(mysql -NBe 'SELECT @@datadir')$file; systemctl kill --kill-whom=main --signal=STOP mariadb; truncate -s $at \$file"
lab power-off "$old"
await has_failed_over "$old"
lab power-on "$old"
reconnect "$old"
await is_protected
is "$old" 'SELECT @@server_id' "$((id + 7936000))" || fail "$old has its old server_id"
