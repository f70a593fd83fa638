#!/bin/bash
# The candidate's host loses power in a switchover, at the moment when it takes the VIP.
# kind: fault
# Whether the application commits on the primary.
has_writes() {
    local counts
    counts=$(timeout 4 ssh "$(primary)" mysql -NBr 2>/dev/null <<<'SELECT COUNT(*) FROM app.t WHERE NOT @@read_only;
        DO SLEEP(0.6);
        SELECT COUNT(*) FROM app.t WHERE NOT @@read_only') || return 1
    (($(head -n 1 <<<"$counts") > 0 && $(tail -n 1 <<<"$counts") > $(head -n 1 <<<"$counts")))
}
declare -A off=()
power_off() {
    off[$1]=1
    lab power-off "$1"
}
power_on() {
    lab power-on "$1"
    unset "off[$1]"
}
power_on_all() { for host in "${!off[@]}"; do power_on "$host"; done; }

await is_protected
new=$(replica) vip=10.77.200.100 client=''
clean_up() {
    [ -n "${off[$new]:-}" ] || ssh -n "$new" systemctl kill --kill-whom=main --signal=CONT mysql conclave || true
    power_on_all
    [ -z "$client" ] || wait "$client" || true
}
trap clean_up EXIT

(sleep 1.5; exec timeout 30 conclave switchover app1 --to "$new" --yes) &
client=$!
# The lab's power cut takes a moment, so the host's servers stand still first.
ssh "$new" bash -es -- $vip <<'END' || fail "script: $new has not taken the VIP"
pids=$(systemctl show --value -p MainPID mysql conclave conclave-witness | grep -x '[1-9][0-9]*')
grep -qF "inet $1/" < <(timeout 15 ip -o monitor address </dev/null 2>/dev/null)
kill -STOP $pids
END
power_off "$new"
within 25 "no server takes writes after the loss of the candidate's host" has_writes
! is_protected || fail "status says protected while $new has no power"
