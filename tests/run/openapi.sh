#!/usr/bin/env bash
# Holds a manager's HTTP API to its OpenAPI document, with schemathesis. `tests/run.sh full` runs it.
#
#   tests/run/openapi.sh CONCLAVE SCHEMATHESIS
#
# Run it in a network namespace of its own (unshare --net).
set -euo pipefail
conclave=$(realpath "$1")
schemathesis=$(realpath "$2")
work=$(mktemp -d)
cd "$work"
ip link set lo up

(umask 077 && printf '[mysql.conclave]\npassword = "unused"\n' >secrets.toml)
cat >manager.toml <<END
id = 1
rack = "r1"
listen = "127.0.0.1:7300"
data_dir = "$work/data"
secrets = "$work/secrets.toml"
insecure = true
[http]
listen = "127.0.0.1:7380"
anonymous = "none"
END
printf 'name = "app1"\nmode = "best_effort"\nadmin_account = "conclave"\n' >app1.toml
for number in 1 2; do
    printf '[[server]]\nname = "db%s"\nhost = "127.0.1.%s"\nrack = "r1"\nreplication_account = "conclave"\n' \
        "$number" "$number" >>app1.toml
done
# 503 is the regular "no" of the two load balancer checks.
cat >schemathesis.toml <<'END'
[parameters]
cluster = "app1"
server = "db2"
[[operations]]
include-path-regex = "/servers/[^/]+/(primary|replica)$"
checks.not_a_server_error.expected-statuses = ["2xx", "4xx", "503"]
END

"$conclave" manager --config manager.toml 2>manager.log &
manager=$!
trap 'kill "$manager"; wait; rm -rf "$work"' EXIT
wait_for() { curl -sf --noproxy '*' --retry 30 --retry-delay 1 --retry-all-errors "http://127.0.0.1:7380/$1"; }
ask() { "$conclave" --insecure --managers 127.0.0.1:7300 "$@"; }
wait_for livez
"$conclave" group init --insecure --members 1=127.0.0.1:7300,r1
wait_for readyz
ask cluster apply app1.toml
token=$(ask token create schemathesis --role operator)
# The stream of events has no end.
NO_PROXY='*' "$schemathesis" run http://127.0.0.1:7380/v1/openapi.json --header "Authorization: Bearer $token" \
    --exclude-path-regex '^/v1/(events|changes)$' --checks all --max-examples 30 --seed 1
