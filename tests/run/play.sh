# shellcheck shell=bash disable=SC2154
# Runs test programs and counts their results. Sourced by tests/run.sh, which sets $work.
# No test is ever tried twice.

# The test programs that start servers or managers. Their tests are "cases".
case_programs='^(tests/main|tests/lab/tests/.*|jepsen/tests/.*)$'
simulation_programs='^tests/(sim|model)/'
# The tests of the Raft crate that compute for a long time and have no timeout in real time.
raft_computing=(tests::sim:: tests::store::disk_use_stays_bounded)
# openraft's own tests of the stores, which mostly sleep.
raft_suite=tests::suite::
# Options for the programs of play_simulations.
simulation_options=()
# A case that runs longer than this hangs.
case_limit=600
beside=

names() { cut -f1 "$work/programs"; }

# within NAME COMMAND...: runs COMMAND in the folder of a test program, with the program for "{}".
within() {
    local program folder word command=()
    IFS=$'\t' read -r _ program folder < <(awk -F'\t' -v name="$1" '$1 == name' "$work/programs") || {
        echo "there is no test program $1"
        return 1
    }
    for word in "${@:2}"; do
        if [ "$word" = "{}" ]; then command+=("$program"); else command+=("$word"); fi
    done
    (cd "$folder" && "${command[@]}" </dev/null)
}

# record TITLE COMMAND...: runs COMMAND, prints one line about it, and prints its output if it fails.
record() {
    local log began=$SECONDS verdict=ok counts
    log=$(mktemp -p "$work")
    "${@:2}" >"$log" 2>&1 || verdict=FAILED
    counts=$(sed -nE 's/^test result: .* ([0-9]+) passed; ([0-9]+) failed;.*/\1 \2/p' "$log" | tail -n 1)
    if [ "$verdict" = FAILED ]; then
        tail -n 400 "$log" | cut -c 1-1000
        { echo "$1" && grep -A 2 'panicked at' "$log" | cut -c 1-600; } >>"$work/failures" || true
        [[ $counts =~ \ [1-9] ]] || counts="0 1"
    fi
    echo "${counts:-1 0}" >>"$work/counts"
    printf '%-6s %4d s  %s\n' "$verdict" $((SECONDS - began)) "$1"
}

play_units() {
    say "unit and golden tests"
    local name skipped running=()
    # They run at once, because many of their tests wait for timeouts.
    for name in $(names | grep -vE "$case_programs|$simulation_programs"); do
        skipped=()
        [ "$name" != src/raft/lib ] || skipped=("$raft_suite" "${raft_computing[@]}")
        record "$name" within "$name" timeout "$case_limit" {} "${skipped[@]/#/--skip=}" &
        running+=($!)
    done
    record "src/raft/lib $raft_suite" within src/raft/lib timeout "$case_limit" {} --test-threads=3 "$raft_suite" &
    running+=($!)
    wait "${running[@]}"
}

# play_simulations [WRAPPER...]
play_simulations() {
    local name
    # The Raft crate's tests come first, because their longest test would leave a core idle at the end.
    record "src/raft/lib ${raft_computing[*]}" \
        within src/raft/lib "$@" timeout 3000 {} "${simulation_options[@]}" "${raft_computing[@]}"
    for name in $(names | grep -E "$simulation_programs"); do
        record "$name" within "$name" "$@" timeout 3000 {} "${simulation_options[@]}"
    done
}

# start_beside FUNCTION: runs it on the processor time that the cases leave. They mostly wait.
start_beside() {
    # The kernel may share time by sessions (sched(7), "autogroup"), so the session is made idle too.
    # shellcheck disable=SC2016
    "$1" setsid --wait sh -c 'echo $$ >"$0"; { echo 19 >/proc/self/autogroup; } 2>/dev/null
        exec chrt --idle 0 "$@"' "$work/beside.pid" >"$work/beside" 2>&1 &
    beside=$!
}

wait_beside() {
    say "model and simulator"
    wait "$beside"
    beside=
    cat "$work/beside"
}

stop_beside() {
    [ -z "$beside" ] || kill "$beside" "$(cat "$work/beside.pid")" 2>/dev/null || true
}

# The lines of tests/cases.txt as "PROGRAM TEST". Debian has no MySQL 5.7, so its cases need micromamba.
listed_cases() {
    local left_out='^$'
    if ! command -v micromamba >/dev/null && [ -z "${CONCLAVE_SKIP_NOTHING:-}" ]; then
        say "skipping the cases on MySQL 5.7: install micromamba to play them" >&2
        left_out=five_seven
    fi
    awk -v left_out="$left_out" '!/^#/ && NF && $2 !~ left_out { print $1, $2 }' tests/cases.txt
}

# every_case [--ignored]: "PROGRAM TEST" for each case, or for each case that has #[ignore].
every_case() {
    local name
    for name in $(names | grep -E "$case_programs"); do
        within "$name" {} --list "$@" | sed -n "s|^\(.*\): test$|$name \1|p"
    done | grep -v ' cases::adapters::inside$'
}

# One case in a process of its own. The lab's files are in memory, in a mount that ends with the case.
one_case() {
    # shellcheck disable=SC2016
    local in_memory='mkdir -p "$0" && mount -t tmpfs -o mode=755 lab "$0" && exec "$@"'
    within "$1" {} --list --exact "$2" | grep ': test$' >/dev/null || {
        echo "$1 has no test $2"
        return 1
    }
    within "$1" as_root env "${@:3}" unshare --mount sh -c "$in_memory" /var/tmp/conclave-lab \
        timeout "$case_limit" {} --exact "$2" --include-ignored
}

# Reads lines of "PROGRAM TEST [VARIABLE=VALUE...]" and plays them one after the other.
play_cases() {
    local words
    while read -r -a words; do
        record "${words[*]:1}" one_case "${words[@]}"
    done
}

conclude() {
    [ -s "$work/counts" ] || refuse "no test was selected"
    if [ -s "$work/failures" ]; then
        say "failures"
        cat "$work/failures"
    fi
    say "end"
    awk '{ passed += $1; failed += $2 } END { print passed " passed, " failed " failed"; exit failed > 0 }' \
        "$work/counts"
}
