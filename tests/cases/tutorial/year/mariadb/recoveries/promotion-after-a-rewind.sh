#!/bin/bash
# kind: fault
# The first primary returns while the host of its successor is lost. It is rewound, has followed no server, and is promoted.
old=$(primary)
deafen "$old"
lab power-off "$old"
await has_failed_over "$old"
new=$(primary)
sql "$new" 'CREATE DATABASE later'
sleep 5
lab power-off "$new"
lab power-on "$old"
failover=(conclave failover app1 --ignore-last-failover --to "$old")
await "${failover[@]}" --dry-run
"${failover[@]}" --yes || fail "$old was not promoted"
sql "$old" 'DROP DATABASE later'
lab power-on "$new"
await is_protected
