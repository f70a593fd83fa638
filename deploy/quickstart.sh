#!/usr/bin/env bash
# Runs three managers and three MySQL servers on this machine. It switches the primary over, and then kills it.
#
#   deploy/quickstart.sh              leaves the lab running
#   deploy/quickstart.sh --once       removes the lab at the end; exit status 0 if the failover worked
#   deploy/quickstart.sh --built DIR  takes conclave and conclave-lab from DIR, and builds nothing
#
# Needs Debian 12, Rust, and root or sudo. The servers, the managers and the client run in network
# namespaces of their own. On this machine, only a relay to the managers' web page listens, on loopback.
set -euo pipefail

usage() { sed -n '2,9s/^# \{0,1\}//p' "$0"; }

once=no
bin=
while [ $# -gt 0 ]; do
    case $1 in
        --once) once=yes ;;
        --built) bin=$(realpath -e "${2:?--built needs a directory}"); shift ;;
        -h|--help) usage; exit 0 ;;
        *) echo "quickstart: unknown argument '$1'" >&2; usage >&2; exit 2 ;;
    esac
    shift
done

repo=$(cd "$(dirname "$0")/.." && pwd)
name=quickstart
[ $once = no ] || name=quickstart-$$
root=/var/tmp/conclave-lab/$name
dir=$root/conclave
port=7300
http_port=7380
writer=''
writes_ms=5

bold='' plain=''
if [ -t 1 ]; then bold=$'\e[1m' plain=$'\e[0m'; fi
export PATH="$PATH:/usr/sbin:/sbin:$HOME/.cargo/bin"

heading() { printf '\n%s%s%s\n' "$bold" "$*" "$plain"; }
say() { printf '%s\n' "$*"; }
die() {
    printf '\nquickstart: %s\n' "$1" >&2
    shift
    for line in "$@"; do printf '  %s\n' "$line" >&2; done
    exit 1
}

# ---------------------------------------------------------------------------------- building

# Copies cargo's output to the log, and prints a line for every tenth of the crates.
show_progress() {
    local total=$1 log=$2 line count=0 crate
    while IFS= read -r line; do
        printf '%s\n' "$line" >>"$log"
        [[ $line == *Compiling\ * ]] || continue
        read -r _ crate _ <<<"$line"
        count=$((count + 1))
        if [ -t 1 ]; then
            printf '\r\e[K  %d s: crate %d of at most %d, %s' $SECONDS $count "$total" "$crate"
        elif ((count % (total / 10 + 1) == 0)) || [[ $crate == conclave* ]]; then
            say "  $SECONDS s: crate $count of at most $total, $crate"
        fi
    done
    [ ! -t 1 ] || printf '\r\e[K'
}

refuse_second() {
    local lock=$root/lock
    if [ -e "$lock" ] && ! flock --nonblock "$lock" true; then
        die "the lab '$name' is running already" \
            "go on with it:    . $dir/env.sh" \
            "or end it:        . $dir/env.sh; conclave-lab down --name $name" \
            "and start again."
    fi
}

build() {
    heading "1  Build"
    command -v cargo >/dev/null ||
        die "no cargo on this machine: install Rust (https://rustup.rs), then start this again"
    local target=${CARGO_TARGET_DIR:-$repo/target}
    "$repo/deploy/install-tools.sh" --build
    local log=$target/quickstart-build.log packages=(--locked --package conclave --package conclave-lab) total
    say "an unoptimised build, which takes some minutes the first time; its log is $log"
    cd "$repo"
    mkdir -p "$target"
    total=$(cargo tree "${packages[@]}" --edges normal,build --prefix none 2>"$log" |
        cut -d' ' -f1,2 | sort -u | wc -l) || die "cargo cannot fetch the crates:" "$(tail -n 25 "$log")"
    cargo build --profile quickstart --color never "${packages[@]}" 2>&1 | show_progress "$total" "$log" ||
        die "the build failed; the end of $log is:" "$(tail -n 25 "$log")"
    say "built in $SECONDS s"
    bin=$(cd "$target/quickstart" && pwd)
}

# ---------------------------------------------------------------------------------- the lab

lab() { "$bin/conclave-lab" "$@"; }
# Runs a program on a host of the lab.
on() { local host=$1; shift; lab --name "$name" exec "$host" "$@"; }
# Shows a command as it would be typed on that host, folded where it is long.
show_command() {
    local line="$1\$" word width
    shift
    while [ $# -gt 0 ]; do
        word=$1 width=${#1}
        # An option and its value stay together.
        case $word in --*) width=$((width + 1 + $(wc -c <<<"${2:-}"))) ;; esac
        shift
        if [ $((${#line} + width)) -gt 90 ]; then
            say "$bold$line \\$plain"
            line="   "
        fi
        line+=" $word"
    done
    say "$bold$line$plain"
}
# Shows a command, and runs it on that host.
typed() {
    local host=$1
    shift
    show_command "$host" "$@"
    on "$host" env -C "$dir" "CONCLAVE_CLIENT_CONFIG=$dir/conclave-app1/client.toml" "$bin/$1" "${@:2}"
}
conclave() { on client env "CONCLAVE_CLIENT_CONFIG=$dir/conclave-app1/client.toml" "$bin/conclave" "$@"; }

clean_up() {
    local status=$?
    trap - EXIT
    trap '' INT TERM
    if [ $status -ne 0 ] || [ $once = yes ]; then
        # After Ctrl-C the managers' logs are of no interest.
        if [ $status -ne 0 ] && [ $status -lt 128 ]; then
            for log in "$dir"/m?.log; do
                [ ! -s "$log" ] || { echo "--- the last lines of $log"; tail -n 5 "$log"; }
            done >&2
        fi
        [ -z "$writer" ] || kill "$writer" 2>/dev/null || true
        # Another process may have started a lab of this name.
        [ -z "${is_ours:-}" ] || lab down --name "$name" >/dev/null 2>&1 || true
    fi
    exit $status
}

bring_up() {
    heading "2  Three racks, each with a MySQL 9.7 and a manager's host; and a client"
    say "$bold\$ conclave-lab up --keep --name $name$plain"
    is_ours=yes
    lab up --keep --name "$name" | grep -v '^it stays'
}

write_env() {
    cat >"$dir/env.sh" <<END
# For a shell on this machine: conclave asks the managers of the lab, conclave-lab is the lab.
conclave-lab() {
    \$([ "\$(id -u)" -eq 0 ] || echo sudo) env CONCLAVE_LAB=$name '$bin/conclave-lab' "\$@"
}
conclave() {
    conclave-lab exec client env CONCLAVE_CLIENT_CONFIG=$dir/conclave-app1/client.toml '$bin/conclave' "\$@"
}
start_manager() {
    conclave-lab exec "\$1" setsid -f sh -c "exec '$bin/conclave' manager --config $dir/\$1/manager.toml \\
        </dev/null >>$dir/\$1.log 2>&1"
}
END
}

# Waits until a command succeeds; the first argument says for what.
wait_for() {
    local what=$1 seconds=$2 until=$((SECONDS + $2))
    shift 2
    until "$@" >/dev/null 2>&1; do
        [ $SECONDS -lt $until ] || die "gave up waiting for $what after $seconds s"
        sleep 0.1
    done
}

run_init() {
    heading "3  conclave init finds the servers, and writes one bundle per manager"
    mkdir -p "$dir"
    write_env
    (umask 077 && echo lab-admin-pw >"$dir/conclave.password" && echo lab-repl-pw >"$dir/repl.password")
    local racks=()
    for n in 1 2 3; do racks+=(--rack "db$n=r$n" --rack "10.77.$n.21=r$n"); done
    typed client conclave init 10.77.1.11 --name app1 --mode quorum \
        --managers 10.77.1.21,10.77.2.21,10.77.3.21 --vip 10.77.200.100/24 --reader-vip 10.77.200.101/24 \
        --password-file conclave.password --replication-password-file repl.password --user conclave \
        --ssh-user root --ssh-key ../ssh/client_key --known-hosts ../ssh/known_hosts "${racks[@]}"
}

start_managers() {
    heading "4  conclave join installs the managers, and they watch the cluster"
    say "The lab's hosts have no systemd, so this script starts the managers and repeats the join."
    local join=(conclave join --data-dir /srv/conclave)
    for n in 1 2 3; do
        typed "m$n" "${join[@]}" --no-start --dir "m$n" "conclave-app1/m$n.bundle"
        # Only for a lab: the page needs no certificate and no token.
        sed -i '/^\[http\]$/a insecure = true\nanonymous = "operator"' "$dir/m$n/manager.toml"
        show_command "m$n" conclave manager --config "m$n/manager.toml"
        on "m$n" setsid -f sh -c "exec '$bin/conclave' manager --config $dir/m$n/manager.toml \
            </dev/null >>$dir/m$n.log 2>&1"
    done
    for n in 1 2 3; do
        wait_for "the start of manager m$n" 20 on client bash -c ": </dev/tcp/10.77.$n.21/$port"
    done
    typed m1 "${join[@]}" --dir m1 conclave-app1/m1.bundle
    wait_for "a healthy cluster" 60 conclave status app1
}

# The relay ends with the lab.
relay_page() {
    setsid -f "$bin/conclave-lab" --name "$name" forward $http_port </dev/null >"$dir/page" 2>"$dir/page.log"
    wait_for "the relay to the web page" 10 test -s "$dir/page"
    page=http://$(cat "$dir/page")/
    say ""
    say "The managers' web page: $bold$page$plain"
}

# ---------------------------------------------------------------------------------- the switchover and the failover

# Starts a client with these options, and shows its output.
start_client() {
    log=$dir/client.log before=$(primary)
    : >"$log"
    "$bin/conclave-lab" --name "$name" write --seconds 90 --every-ms $writes_ms --show-ms 300 "$@" >"$log" &
    writer=$!
    tail -n +1 -f --pid=$writer "$log" | sed -u 's/^ */client |  /' &
    shown=$!
    wait_for "an acknowledged write" 20 grep -q "acknowledged by $before" "$log"
    sleep 1
}

# Ends the client once another server has acknowledged a write.
end_client() {
    wait_for "a write acknowledged by another server" 30 \
        grep -q "acknowledged by db[^${before#db}]" "$log"
    sleep 0.8
    kill -TERM $writer
    local is_complete=yes
    wait $writer || is_complete=no
    writer=''
    wait $shown || true
    [ $is_complete = yes ] || die "the client did not find all of its acknowledged writes again"
    after=$(primary)
    [ "$before" != "$after" ] || die "$before is the primary again; wanted another one"
}

switch_over() {
    heading "5  A client writes every $writes_ms ms through conclave proxy, and the primary is switched over"
    show_command client conclave proxy app1 --writer 127.0.0.2:3306
    on client setsid -f sh -c "exec '$bin/conclave' proxy app1 --writer 127.0.0.2:3306 \
        --client-config $dir/conclave-app1/client.toml </dev/null >>$dir/proxy.log 2>&1"
    wait_for "the proxy" 20 grep -q "the route has changed" "$dir/proxy.log"
    start_client --proxy
    wait_for "a possible switchover" 30 conclave switchover app1 --dry-run
    show_command client conclave switchover app1 --yes
    conclave switchover app1 --yes >"$dir/switchover.txt" || die "the switchover has failed:" "$(cat "$dir/switchover.txt")"
    end_client
    ! grep -q "a write to" "$log" || die "the client has seen an error"
    say "The client kept its connection, and saw no error."
    wait_for "a healthy cluster" 60 conclave status app1
}

kill_primary() {
    heading "6  The client writes through the VIP, and the primary dies"
    start_client
    say "$bold\$ conclave-lab kill $before$plain     (SIGKILL to its mysqld)"
    lab --name "$name" kill "$before"
    end_client
}

# Status ends with 1 or 2 where something is odd, which is no reason to stop here.
primary() {
    { conclave status app1 -o json || true; } |
        sed -n 's/.*"primary": "\(db[0-9]*\)".*/\1/p' | head -n 1
}

tell() {
    heading "7  The report of the failover"
    wait_for "the end of the failover" 30 is_reported
    show_command client conclave report app1
    conclave report app1 >"$dir/report.txt"
    head -n 30 "$dir/report.txt"
    say "(shortened; the whole report also has the choice of $after, and each step with its evidence)"
}

is_reported() { conclave report app1-2 -o json | grep -q '"outcome": "promoted"'; }

try_next() {
    heading "8  The lab goes on running"
    cat <<END
In a browser on this machine: $page

In a shell on this machine:
. $dir/env.sh

conclave status                     $before is missing, $after is the primary; what would happen now
conclave report                     all of the report: the choice, each step with its evidence
conclave failover app1 --dry-run    what stands against a second failover, and the remedies
conclave-lab start $before              it comes back read-only: as a replica, or quarantined
conclave explain app1               the ranking of the candidates
conclave-lab poweroff m1            one manager is lost; then: conclave-lab poweron m1; start_manager m1
conclave-lab write                  the client again; in another shell: conclave-lab kill $after
conclave-lab --help                 all faults: kill, poweroff, cut, split, isolate, loss, delay ...

conclave-lab down                   ends it, and leaves nothing behind
END
}

if [ -z "$bin" ]; then
    refuse_second
    echo "${bold}Conclave: three managers fail a real MySQL over, in a lab of network namespaces$plain"
    build
fi
if [ "$(id -u)" -ne 0 ]; then
    again=(--built "$bin")
    [ $once = no ] || again+=(--once)
    command -v sudo >/dev/null || die "this needs root: run it as root, or install sudo"
    exec sudo "$0" "${again[@]}"
fi
refuse_second
trap clean_up EXIT
trap 'exit 130' INT
trap 'exit 143' TERM
bring_up
run_init
start_managers
relay_page
switch_over
kill_primary
tell
if [ $once = yes ]; then
    heading "8  $before was the primary, $after is; every acknowledged write is there. Cleaned up."
else
    try_next
fi
