#!/bin/bash
# kind: fault
# Each primary crashes with a tail, and returns without a copy, with a new server_id and without init_rpl_role.
for _ in 1 2 3; do
    old=$(primary)
    [ "$(status '.clusters[0].way_back.way')" = rewind ] || fail "forecast: $(status '.clusters[0].way_back.why')"
    id=$(sql "$old" 'SELECT @@server_id') mark=$(data_mark "$old")
    deafen "$old"
    crash "$old"
    returns_by rewind
    [ "$(data_mark "$old")" = "$mark" ] || fail "$old was copied"
    is "$old" 'SELECT @@server_id' "$((id + 7936000))" || fail "$old has its old server_id"
    is "$old" "SHOW STATUS LIKE 'Rpl_status'" $'Rpl_status\tAUTH_MASTER' || fail "$old runs with init_rpl_role"
    ssh -n "$old" 'grep -rqs "INSERT INTO .app" /var/lib/m*.extra/*/extra.rows.txt' || fail "the tail of $old is not saved"
done
