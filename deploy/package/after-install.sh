#!/bin/sh
# Makes the user and the directories. All three kinds of package run it after an install or an upgrade.
# It restarts no manager and no witness, because they are upgraded one at a time.
set -e
PATH=$PATH:/usr/sbin:/sbin

getent group conclave >/dev/null || groupadd --system conclave
getent passwd conclave >/dev/null || useradd --system --gid conclave --home-dir /var/lib/conclave \
    --no-create-home --shell /bin/false --comment "Conclave manager" conclave
for dir in /etc/conclave /etc/conclave/hooks; do
    [ -d $dir ] || install -d -m 755 $dir
done
# systemd makes a unit's StateDirectory only since version 235.
for dir in /var/lib/conclave /var/lib/conclave-witness /var/lib/conclave-proxy /var/lib/conclave-beacon; do
    [ -d $dir ] || install -d -m 700 -o conclave -g conclave $dir
done

if [ -d /run/systemd/system ]; then
    systemctl daemon-reload || true
    for unit in conclave conclave-witness conclave-guard; do
        if systemctl --quiet is-active $unit; then
            echo "$unit still runs the old version. Run \"systemctl restart $unit\" on one host at a time."
        fi
    done
fi
