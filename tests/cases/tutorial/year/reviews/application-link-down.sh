#!/bin/bash
# The switch port of the primary's application network fails, and the leader runs on that host.
# kind: fault

await is_protected
vip=10.77.200.100 stopped='' old=''
clean_up() {
    [ -z "$stopped" ] || ssh -n "$stopped" systemctl start conclave
    [ -z "$old" ] || ssh -n "$old" 'ip link set eth1 arp on; ip neigh flush dev eth1 nud all'
}
trap clean_up EXIT

# Preparation: the leader shares the primary's host, as it does for a third of the year.
host=$(leader)
if [[ " $SERVERS " != *" $host "* ]]; then
    stopped=$host
    ssh -n "$stopped" systemctl stop conclave
    has_other_leader() { host=$(leader) && [[ -n $host && $host != "$stopped" ]]; }
    await has_other_leader
    ssh -n "$stopped" systemctl start conclave
    stopped=''
    await is_protected
fi
[ "$host" = "$(primary)" ] || conclave switchover app1 --to "$host" --yes
await is_protected

answers() { timeout 1 bash -c "</dev/tcp/$vip/3306" 2>/dev/null; }
answers || fail "script: the operator's host does not reach the VIP before the fault"
old=$(primary)
echo "primary: $old, leader: $(leader)"
# Without ARP no packet from eth1 arrives, and the interface stays up, as with a failed switch port.
ssh -n "$old" 'ip link set eth1 arp off; ip neigh flush dev eth1 nud all'
is_critical() { [ "$(status .exit_code)" = 2 ]; }
within 20 "status is not CRITICAL, although no other host reaches the writer VIP" is_critical
