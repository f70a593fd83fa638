#!/bin/bash
# A switch failure takes the primary's network and its data volume. The network returns first, so the host has the VIP and no mysqld.
# kind: fault
# The other hosts lose this host. The operator's host still reaches it.
cut_off() {
    local host
    for host in $MANAGERS; do [ "$host" = "$1" ] || lab split "$1" "$host"; done
}
vip=10.77.200.100
lacks_vip() {
    local found
    found=$(ssh -n -o ConnectTimeout=2 "$1" ip -o -4 address show to $vip) && [ -z "$found" ]
}

await is_protected
old=$(primary) dropin=/run/systemd/system/mysql.service.d/volume.conf
clean_up() {
    lab heal
    ssh -n "$old" "rm -f /run/volume-is-away $dropin; systemctl daemon-reload"
}
trap clean_up EXIT

ssh "$old" "mkdir -p ${dropin%/*}; cat >$dropin; touch /run/volume-is-away; systemctl daemon-reload" <<'END'
[Service]
ExecStartPre=/bin/sh -c 'sleep 1; test ! -e /run/volume-is-away'
END
cut_off "$old"
ssh -n "$old" systemctl kill --kill-whom=main --signal=KILL mysql
within 18 "no failover after the loss of the primary's network" has_failed_over "$old"
sleep 2
lab heal

within 15 "$old still has the writer VIP beside $(primary), 15 s after its host has returned" lacks_vip "$old"
