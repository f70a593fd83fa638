#!/bin/bash
# A doubt about a replica's rows ends while a follower is paused. That follower then becomes the leader.
# kind: chore
reset='RESET BINARY LOGS AND GTIDS'
[[ $(sql "$(primary)" 'SELECT @@version') != 8.0* ]] || reset='RESET MASTER'
doubts() { status '[.clusters[0].servers[].missing_rows[]?] | join(",")'; }
has_doubt() { [[ $(doubts) == *"$1"* ]]; }
signal() { ssh -n "$next" systemctl kill --kill-whom=main --signal="$1" conclave; }
next_leads() { [ "$(leader 2>/dev/null)" = "$next" ]; }
accept() { conclave server accept app1 "$host"; }

begin() {
    await is_protected
    host=$(replica) first=$(leader)
    read -r third next < <(tr ' ' '\n' <<<"$MANAGERS" | grep -vx "$first" | xargs)
}

reload() {
    sql "$host" "STOP REPLICA; SET @all = @@global.gtid_executed; $reset; SET GLOBAL gtid_purged = @all; START REPLICA"
}

# hand_over VERIFY_OPTION...: the third manager misses the log entries of a pass, so only $next can win the election.
hand_over() {
    [ "$(leader)" = "$first" ] || fail "error of the script: the leader has changed too early"
    ssh -n "$third" systemctl stop conclave
    conclave verify app1 --rate 0 "$@"
    [ -z "$(doubts)" ] || fail "a doubt is left after verify: $(doubts)"
    ssh -n "$first" systemctl stop conclave
    ssh -n "$third" systemctl start --no-block conclave
    within 20 "error of the script: $next is not the leader" next_leads
    ssh -n "$first" systemctl start --no-block conclave
    sleep 5
    [ -z "$(doubts)" ] || fail "the new leader has recorded a doubt that had ended: $(doubts)"
}

# The follower sees the reload after its record.
begin
signal STOP
reload
sleep 4
signal CONT
await has_doubt history_replaced
sleep 2
hand_over --server "$host"

# The follower sees the reload after the end of the doubt.
begin
signal STOP
reload
sleep 3
await has_doubt history_replaced
accept
signal CONT
sleep 4
hand_over --schema app

# The follower's last audit shows a setting that has been put right since. A manager audits the settings when it starts.
begin
sql "$host" 'SET GLOBAL replica_exec_mode = IDEMPOTENT'
ssh -n "$next" systemctl restart conclave
await has_doubt inexact_applier
sleep 2
signal STOP
sql "$host" 'SET GLOBAL replica_exec_mode = STRICT'
# The leader audits the settings every five seconds.
sleep 6.5
accept
signal CONT
sleep 1
hand_over --schema app
