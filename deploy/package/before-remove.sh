#!/bin/sh
# Stops the units when the package is removed. The user, /etc/conclave and the folders in /var/lib stay.
# dpkg passes "remove" and rpm passes 0. Other arguments mean an upgrade.
set -e

if [ "$1" = remove ] || [ "$1" = 0 ]; then
    if [ -d /run/systemd/system ]; then
        systemctl stop conclave conclave-witness conclave-guard 'conclave-proxy@*' 'conclave-beacon@*' 'conclave-verify@*' || true
    fi
    systemctl --quiet disable conclave conclave-witness conclave-guard 2>/dev/null || true
fi
