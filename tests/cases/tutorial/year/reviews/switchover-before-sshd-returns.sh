#!/bin/bash
# A shortage of memory stalls the primary and kills its sshd. After the failover the weekly switchover runs, and only then sshd returns.
# kind: fault
vip=10.77.200.100
lacks_vip() {
    local found
    found=$(ssh -n -o ConnectTimeout=2 "$1" ip -o -4 address show to $vip) && [ -z "$found" ]
}

await is_protected
old=$(primary)
has_ssh() { ssh -n -o ConnectTimeout=2 "$old" true 2>/dev/null; }
clean_up() {
    await has_ssh
    # The next script needs a single holder of the VIP.
    if has_failed_over "$old" && ! lacks_vip "$old"; then ssh -n "$old" ip address del $vip/24 dev eth1 || true; fi
}
trap clean_up EXIT

# The unit ends the fault by itself, because no login is possible meanwhile.
ssh "$old" 'cat >/run/stall.sh; systemd-run -q --collect -u stall bash /run/stall.sh' <<'END'
pid=$(systemctl show --value -p MainPID mysql)
trap 'kill -CONT $pid; systemctl start ssh; rm /run/stall.sh' EXIT
sleep 0.5
systemctl stop ssh
echo 1 >/sys/fs/cgroup/system.slice/ssh.service/cgroup.kill
kill -STOP $pid
sleep 5
kill -CONT $pid
sleep 14
END
end=$((SECONDS + 19))
within 12 "script: the stall has caused no failover" has_failed_over "$old"
# Two servers have no other candidate.
next=$(replicas | grep -vx "$old" || true)
while [ -n "$next" ] && ((SECONDS < end - 2)); do
    if timeout 15 conclave switchover app1 --to "$next" --yes; then break; fi
    sleep 1
done
echo "old primary: $old, primary now: $(primary), wanted: ${next:-none}"
await has_ssh
within 18 "$old still has the writer VIP beside $(primary), 18 s after its sshd has returned" lacks_vip "$old"
