#!/bin/bash
# A DBA frees space on a running replica with RESET BINARY LOGS AND GTIDS (RESET MASTER).
# kind: habit
host=$(replica) reset='RESET BINARY LOGS AND GTIDS'
[[ $(sql "$host" 'SELECT @@version') != 8.0* ]] || reset='RESET MASTER'
sql "$host" "$reset"
names_copy() { [[ $(conclave status app1 2>&1) == *"rejoin app1 $host --discard-all"* ]]; }
within 10 "$host lacks its old GTIDs, and status names no copy" names_copy
