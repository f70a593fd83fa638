#!/bin/bash
# A shortage of memory kills sshd on the primary's host, and stalls mysqld for 6 s. sshd returns 12 s after mysqld.
# kind: fault

await is_protected
old=$(primary) vip=10.77.200.100
has_ssh() { ssh -n -o ConnectTimeout=2 "$old" true 2>/dev/null; }
lacks_vip() {
    local found
    found=$(ssh -n "$old" ip -o -4 address show to $vip) && [ -z "$found" ]
}
clean_up() {
    await has_ssh
    # The next script needs a single holder of the VIP.
    if has_failed_over "$old" && ! lacks_vip; then ssh -n "$old" ip address del $vip/24 dev eth1 || true; fi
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
sleep 6
kill -CONT $pid
sleep 12
END
sleep 18
await has_ssh
if [ "$(primary)" != "$old" ]; then
    within 15 "$old still has the writer VIP beside $(primary), 15 s after its sshd has returned" lacks_vip
fi
