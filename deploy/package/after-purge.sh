#!/bin/sh
# After a purge of the Debian package, removes the folders and the user, if "conclave uninstall" has emptied the folders.
# A manager's files, a witness's copies and a database host's fencing tokens are never deleted here.
set -e

if [ "$1" = purge ]; then
    rmdir /etc/conclave/hooks /etc/conclave /var/lib/conclave /var/lib/conclave-witness 2>/dev/null || true
    if [ ! -e /etc/conclave ] && [ ! -e /var/lib/conclave ] && [ ! -e /var/lib/conclave-witness ] &&
        getent passwd conclave >/dev/null; then
        userdel conclave || true
    fi
fi
