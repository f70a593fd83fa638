#!/usr/bin/env bash
# Conclave's test command. docs/testing.md describes each tier.
#
#   tests/run.sh          formatting, lints, the tests without servers, and ten cases on real servers
#   tests/run.sh fast     the same without servers
#   tests/run.sh rest     the other cases of tests/cases.txt, and the slowest simulations
#   tests/run.sh full     every case with the release program, spread over the servers' releases
#   tests/run.sh soak     long cases, mutants, fresh seeds and chaos
#   tests/run.sh year     52 ordinary events on one cluster, with the release program; options: --seed N, --witnesses,
#                         --mariadb 10.11, --mariadb 11.8, --obedient
#   tests/run.sh TEXT     the cases on real servers whose names contain TEXT
#
# An interrupted `full` goes on where it stopped, unless the sources have changed. Its options:
#
#   --keep-passed         keep the passed results of the last run, even of other sources, and play the rest
#   --lanes N             play N cases at a time; the default is 2
#   --shard I/N           play every Nth case, beginning with case I
#
# Needs Debian 12 with Rust, and installs the rest. All tiers but `fast` need root or sudo.
# shellcheck disable=SC2119
set -euo pipefail
cd "$(dirname "$0")/.."

# shellcheck source=tests/run/install.sh
. tests/run/install.sh
# shellcheck source=tests/run/build.sh
. tests/run/build.sh
# shellcheck source=tests/run/results.sh
. tests/run/results.sh
# shellcheck source=tests/run/play.sh
. tests/run/play.sh
# shellcheck source=tests/run/released.sh
. tests/run/released.sh
# shellcheck source=tests/run/cases.sh
. tests/run/cases.sh
# shellcheck source=tests/run/full.sh
. tests/run/full.sh

say() { printf '== %s (%d s)\n' "$*" "$SECONDS"; }
refuse() {
    echo "tests/run.sh: $*" >&2
    exit 2
}

tier=${1:-default}
shard=1/1 lanes=1 seed=$((SRANDOM % 1000000)) shape=three_servers dba=patient keeps_passed=
case $tier in
-h | --help) exec sed -n '2,19s/^# \?//p' tests/run.sh ;;
-*) refuse "unknown option $1; see tests/run.sh --help" ;;
full) lanes=2 ;;
year) ;;
*) [ $# -le 1 ] || refuse "too many arguments; see tests/run.sh --help" ;;
esac
while shift && [ $# -gt 0 ]; do
    case $tier$1 in
    full--keep-passed) keeps_passed=yes ;;
    full--lanes) lanes=${2:-} && shift ;;
    full--shard) shard=${2:-} && shift ;;
    year--seed) seed=${2:-} && shift ;;
    year--witnesses) shape=two_servers_with_witnesses ;;
    year--obedient) dba=obedient ;;
    year--mariadb)
        [[ ${2:-} == 10.11 || ${2:-} == 11.8 ]] || refuse "--mariadb ${2:-}: write 10.11 or 11.8"
        shape=mariadb_servers && export CONCLAVE_LAB_MARIADB=$2 && shift
        ;;
    *) refuse "unknown option $1; see tests/run.sh --help" ;;
    esac
done
[[ $seed =~ ^[0-9]{1,18}$ ]] || refuse "--seed $seed: write a number of up to 18 digits"
[[ $lanes =~ ^[1-9][0-9]?$ ]] || refuse "--lanes $lanes: write a number from 1 to 99"
if ! [[ $shard =~ ^([1-9][0-9]*)/([1-9][0-9]*)$ ]] || ((BASH_REMATCH[1] > BASH_REMATCH[2])); then
    refuse "--shard $shard: write I/N with I from 1 to N, for example 2/8"
fi
type -P cargo >/dev/null || refuse "cargo is not on PATH; install Rust with rustup"
if [ -n "${CONCLAVE_PROGRAM:-}" ]; then
    [ -x "$CONCLAVE_PROGRAM" ] || refuse "CONCLAVE_PROGRAM: $CONCLAVE_PROGRAM is no program"
    CONCLAVE_PROGRAM=$(realpath "$CONCLAVE_PROGRAM")
fi

target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
work=$(mktemp -d)
trap 'stop_tests; let_installer_end; rm -rf "$work"' EXIT
trap 'exit 130' INT
trap 'exit 143' TERM
# Only `soak` and `year` draw seeds.
export PROPTEST_RNG_SEED=1
unset SEED ROUNDS

results=$work
: >"$results/list"
install_basic_tools
{ cargo fmt --version && cargo clippy --version; } >/dev/null 2>&1 || rustup component add rustfmt clippy
[ "$tier" = fast ] || start_installer

# `rest` and `full` play these slow tests: the series of random seeds, and the Raft log's disk use.
slow_simulations=(seeds_of_random_faults random_faults_leave_one_history disk_use_stays_bounded)

case $tier in
default)
    check_formatting
    build --bins --tests "${without_unsafe_checks[@]}"
    # A renamed case must not leave a dead line in tests/plan.txt.
    every_case | plan full >/dev/null
    listed_cases first | plan >"$work/runs"
    simulation_options=("${slow_simulations[@]/#/--skip=}")
    start_beside play_simulations
    install_servers
    check_scripts
    play_units
    play_runs
    wait_beside
    ;;
rest)
    build --bins --tests "${without_unsafe_checks[@]}"
    listed_cases rest | plan >"$work/runs"
    start_beside play_slow_simulations
    install_servers
    play_runs
    wait_beside
    ;;
fast)
    check_formatting
    build --bins --tests "${without_unsafe_checks[@]}"
    simulation_options=("${slow_simulations[@]/#/--skip=}")
    start_beside play_simulations
    play_units
    wait_beside
    ;;
full)
    command -v micromamba >/dev/null \
        || refuse "MySQL 5.7, 8.0 and 8.4 come from conda-forge: install micromamba and put it on PATH"
    command -v c++ >/dev/null || refuse "the fuzzer's library is written in C++: apt-get install g++"
    unset CONCLAVE_LAB_MYSQL CONCLAVE_LAB_MARIADB
    results=$target/full/${shard/\//-of-}
    open_results "$(sources)" "$keeps_passed"
    check_formatting
    build --all-targets "${without_unsafe_checks[@]}"
    play_full "${shard%/*}" "${shard#*/}"
    ;;
year)
    build --bin=conclave --bin=conclave-lab --test=main "${without_unsafe_checks[@]}"
    play_year "$shape" "$seed" "$dba"
    exit
    ;;
soak)
    build --bins --tests
    install_servers
    play_soak
    ;;
*)
    mapfile -t targets < <(targets_for "$tier")
    build "${targets[@]}" "${without_unsafe_checks[@]}"
    every_case | grep -F -- "$tier" | plan >"$work/runs" || refuse "no case has $tier in its name"
    install_servers
    play_runs
    ;;
esac
conclude
