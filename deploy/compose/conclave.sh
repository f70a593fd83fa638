#!/bin/bash
# The jobs of Conclave's containers in compose.yaml. Each job may be interrupted and repeated.
set -euo pipefail
bundle=/var/lib/conclave/bundle

# Makes the managers' account and the certificates, and gives each container its own bundle.
init() {
    local name
    cd /authority
    if [ ! -d app1 ]; then
        rm -rf new
        conclave init db1 db2 db3 --name app1 --managers m1,m2,m3 --mode quorum --no-ssh --proxy=0.0.0.0:3306 \
            --create-account --admin-password-file /passwords/root --password-file /passwords/conclave \
            --replication-password-file /passwords/repl --dir new
        mv new app1
    fi
    for name in m1 m2 m3 proxy; do
        chown conclave: "/bundles/$name"
        install -o conclave -m 600 "app1/$name.bundle" "/bundles/$name/bundle"
    done
}

manager() {
    conclave join --no-start "$bundle"
    # The page's port is open only on this machine's loopback address. A change needs a token.
    grep -q '^anonymous' /etc/conclave/manager.toml ||
        sed -i '/^\[http\]$/a insecure = true\nanonymous = "viewer"' /etc/conclave/manager.toml
    exec conclave manager --config /etc/conclave/manager.toml
}

proxy() {
    conclave join --no-start "$bundle" >/dev/null
    exec conclave proxy app1 --client-config /etc/conclave/proxy/app1.toml --writer 0.0.0.0:3306
}

# within SECONDS COMMAND...: repeats the command quietly until it succeeds. The last try shows its output.
within() {
    local end=$((SECONDS + $1))
    until "${@:2}" &>/dev/null; do
        ((SECONDS < end)) || { "${@:2}"; return; }
        sleep 0.5
    done
}

form_group() { [ -e /etc/conclave/witness.toml ] && conclave join "$bundle" && conclave cluster show app1; }

is_protected() { [[ $(conclave status) == "app1 is protected"* ]]; }

protect() {
    [ ! -e /var/lib/conclave/protected ] || exit 0
    within 120 form_group
    # The managers cannot read my.cnf and compose.yaml, which make these premises true.
    conclave set app1 'assume=["read_only_boot", "skip_replica_start", "kill_signal", "proved_routes", "client_route"]' \
        'administrators=["root"]'
    within 120 conclave cluster harden app1 --apply --yes
    within 120 is_protected
    conclave status
    touch /var/lib/conclave/protected
}

"$@"
