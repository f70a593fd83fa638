#!/bin/bash
# kind: fault
# The tail has a statement that crash recovery cannot undo. The managers copy the server, and give it a new server_id.
old=$(primary)
id=$(sql "$old" 'SELECT @@server_id')
wait_alone "$old" 'ALTER TABLE app.notes COMMENT "late"'
crash "$old"
returns_by copy
is "$old" 'SELECT @@server_id' "$((id + 7936000))" || fail "$old has its old server_id"
