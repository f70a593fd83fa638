#!/usr/bin/env bash
# Checks everything, cheapest first: formatting, lints, then all tests, those on real servers last.
# Needs a Debian 12 machine with Rust; installs what else is missing. Run as root: the lab makes
# network namespaces. Usage: tests/run.sh [filter for the tests]
# What takes longest is played in part, another part each time: sweeps over all steps play some of their
# rounds, cases beside the main job one half, the table of rescues a fifth.
# ROUNDS=8 HALF=both tests/run.sh plays all of it.
set -euo pipefail
cd "$(dirname "$0")/.."

say() { printf '== %s\n' "$*"; }

say "tools"
deploy/install-tools.sh --build
command -v cargo >/dev/null || { echo "no cargo: install Rust with rustup" >&2; exit 1; }

say "format, lints and build"
[ "$(rustup component list --installed 2>/dev/null | grep -cE '^(rustfmt|clippy)')" = 2 ] \
    || rustup component add rustfmt clippy >/dev/null 2>&1 || true
cargo fmt --all --check
# The linter is a compiler as well: it builds what the tests run, and nothing is compiled twice.
export RUSTC_WORKSPACE_WRAPPER=clippy-driver
export CLIPPY_ARGS=-D__CLIPPY_HACKERY__warnings__CLIPPY_HACKERY__
# What is built for the first time is built sooner without preparing for the next time.
[ -d "${CARGO_TARGET_DIR:-target}/debug" ] || export CARGO_INCREMENTAL=0
cargo build --quiet --workspace --all-targets

# Gigabytes that still have to be written would hold up the servers' disks.
sync

say "the lab's servers"
"${CARGO_TARGET_DIR:-target}/debug/conclave-lab" install

# What a server does by itself changes only with the server: proved once on this very one, it is not
# proved again with every change of ours.
lab_cache=${CONCLAVE_LAB_CACHE:-/var/cache/conclave-lab}
server=$("$lab_cache/mysql97/bin/mysqld" --version | sed -E 's/.* Ver ([^ ]+) .*/\1/')
tests="all()"
if [ $# = 0 ] && grep -qxF "$server" tests/lab/tests/facts/proved.txt; then
    tests="not binary(facts)"
    say "facts about MySQL $server were proved before: cargo nextest run -E 'binary(facts)' repeats them"
fi

say "tests"
output=$(mktemp)
simulated=$(mktemp)
beside=
clean_up() {
    [ -z "$beside" ] || kill "$beside" 2>/dev/null || true
    rm -f "$output" "$simulated"
}
trap clean_up EXIT
run_tests() {
    if command -v cargo-nextest >/dev/null; then
        cargo nextest run --workspace --no-fail-fast -E "$tests" "$@"
    else
        # One lab at a time: a two-core machine cannot give three servers and three managers more.
        cargo test --quiet --workspace --no-fail-fast -- --test-threads=1 "$@"
    fi
}
if [ $# = 0 ] && command -v cargo-nextest >/dev/null && command -v chrt >/dev/null; then
    # The simulator wants nothing but processor time. It gets what the cases on real servers leave, which
    # wait most of the time, and its findings are told last.
    simulator="package(conclave-sim) + package(conclave-model)"
    # Where the kernel shares time by sessions (sched(7), "autogroup"), being idle counts only within one.
    setsid sh -c '{ echo 19 >/proc/self/autogroup; } 2>/dev/null; exec "$@"' sh \
        chrt --idle 0 cargo nextest run --workspace --no-fail-fast -E "$simulator" >"$simulated" 2>&1 &
    beside=$!
    tests="($tests) - ($simulator)"
fi
# The releases before the newest, and MariaDB: what is said to each, and what it makes of rescued transactions.
# One of them each time; RELEASE=8.0 tests/run.sh chooses. 5.6 is played only if it is chosen: no distribution
# builds it any more.
releases=(5.7 8.0 8.4 mariadb mariadb-10.11)
run_on_older_release() {
    local kind=mysql more
    case $1 in
    8.0) more="test(killed_primary_without_gtids) + test(semi_sync_plugins_under_their_old_names)" ;;
    8.4) more="test(plugins_heartbeats_and_accounts) + test(replica_of_a_newer_release)" ;;
    5.6) kind=five_six more="test(five_six_that_was_killed)" ;;
    5.7) kind=five_seven more="test(killed_server_of_five_seven)" ;;
    mariadb | mariadb-10.11) kind=mariadb more="test(fenced_mariadb_that_was_killed)" ;;
    *)
        echo "wanted RELEASE to be one of 5.6 ${releases[*]}, found $1"
        return 1
        ;;
    esac
    case $1 in
    8.*) export CONCLAVE_LAB_MYSQL=$1 ;;
    mariadb-*) export CONCLAVE_LAB_MARIADB=${1#*-} ;;
    esac
    "${CARGO_TARGET_DIR:-target}/debug/conclave-lab" install \
        && cargo nextest run --workspace --no-fail-fast --run-ignored all \
            -E "test(/table::${kind}_by_.*default_settings/) + $more"
}
# The main job, on real servers: these cases are played each time.
main_job="(failover|quorum|fence|modes|rescue|switchover|application)::|table::.*::rows_that_only"
has_failed=no
if [ $# = 0 ] && command -v cargo-nextest >/dev/null && [ "${HALF:=$((RANDOM % 2 + 1))}" != both ]; then
    beside_it="(binary(main) - test(/^cases::($main_job)/))"
    all=$tests
    tests="($all) - $beside_it"
    run_tests 2>&1 | tee "$output" || has_failed=yes
    say "half $HALF of the other cases on real servers; HALF=$((3 - HALF)) plays those left out"
    tests="(($all) & $beside_it) - test(cases::table::)"
    run_tests --partition "hash:$HALF/2" 2>&1 | tee -a "$output" || has_failed=yes
    say "part ${PART:=$((RANDOM % 5 + 1))} of the table of rescues; PART=1 to 5 chooses"
    tests="$beside_it & test(cases::table::)"
    run_tests --partition "count:$PART/5" 2>&1 | tee -a "$output" || has_failed=yes
else
    run_tests "$@" 2>&1 | tee "$output" || has_failed=yes
fi
if [ $# = 0 ]; then
    if command -v micromamba >/dev/null && command -v cargo-nextest >/dev/null; then
        release=${RELEASE:-$(shuf -n 1 -e "${releases[@]}")}
        say "release $release"
        run_on_older_release "$release" 2>&1 | tee -a "$output" || has_failed=yes
    else
        say "not played on MySQL 8.0, 8.4, 5.7 and MariaDB: that takes micromamba and cargo-nextest"
    fi
fi
if [ -n "$beside" ]; then
    wait "$beside" || has_failed=yes
    beside=
    tee -a "$output" <"$simulated"
fi
if [ "$has_failed" = yes ]; then
    # Among thousands of lines, and the first thing to know.
    say "why tests failed"
    grep -A 2 'panicked at' "$output" | cut -c 1-600 || true
    exit 1
fi
say "all checks passed"
