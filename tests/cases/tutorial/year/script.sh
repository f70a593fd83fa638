#!/bin/bash
# The functions of an event that is a script. The script runs as root on the operator's host, and reaches the other hosts by SSH.
# $SERVERS names the hosts with mysqld, and $MANAGERS the hosts with a manager.
set -euo pipefail

fail() {
    echo "$*" >&2
    exit 1
}

# sql HOST STATEMENTS: as MySQL's root. Prints the rows without headings.
sql() { ssh "$1" mysql -NBr <<<"$2"; }

# status FILTER: a jq filter over the output of `conclave status -o json`.
status() { { conclave status app1 -o json || true; } | jq -r "$1"; }

primary() { status '.clusters[0].primary'; }

replicas() { tr ' ' '\n' <<<"$SERVERS" | grep -vx "$(primary)"; }

replica() { replicas | sed -n 1p; }

# The host of the leading manager.
leader() {
    local host id
    id=$(status .group.leader)
    for host in $MANAGERS; do
        if ssh -n -o ConnectTimeout=2 "$host" "grep -qx 'id = $id' /etc/conclave/manager.toml" 2>/dev/null; then echo "$host"; fi
    done
}

is_protected() { [ "$(status '.clusters[0].protection.level')" = full ]; }

# has_failed_over OLD_PRIMARY
has_failed_over() { [ "$(status ".clusters[0] | .attempt == null and .primary != \"$1\"")" = true ]; }

# within SECONDS REASON COMMAND...: repeats the command until it succeeds.
within() {
    local end=$((SECONDS + $1))
    until "${@:3}"; do
        ((SECONDS < end)) || {
            conclave status app1 || true
            fail "$2"
        }
        sleep 0.5
    done
}

await() { within 120 "waited in vain for: $*" "$@"; }

# lab ACTION [ARGUMENT...]: script.rs lists the actions.
lab() {
    local request=/srv/lab-$BASHPID
    echo "$*" >"$request.new"
    mv "$request.new" "$request.request"
    await test ! -e "$request.request"
}
