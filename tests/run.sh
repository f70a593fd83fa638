#!/usr/bin/env bash
# Conclave's test command. docs/testing.md describes each tier.
#
#   tests/run.sh                     formatting, lints, all tests without servers, and tests/cases.txt
#   tests/run.sh fast                the same without servers and without the slowest simulations; needs no root
#   tests/run.sh full [--shard I/N]  every case on every release, and the upgrade from each released commit
#   tests/run.sh soak                mutants, fresh seeds and chaos
#   tests/run.sh TEXT                the cases on real servers whose names contain TEXT
#
# Needs Debian 12 with Rust, and installs the rest. All tiers but `fast` need root or sudo.
# shellcheck disable=SC2119
set -euo pipefail
cd "$(dirname "$0")/.."

# shellcheck source=tests/run/install.sh
. tests/run/install.sh
# shellcheck source=tests/run/build.sh
. tests/run/build.sh
# shellcheck source=tests/run/play.sh
. tests/run/play.sh
# shellcheck source=tests/run/full.sh
. tests/run/full.sh

say() { printf '== %s (%d s)\n' "$*" "$SECONDS"; }
refuse() {
    echo "tests/run.sh: $*" >&2
    exit 2
}

tier=${1:-default}
shard=1/1
case "$tier $#" in
"-h "* | "--help "*) exec sed -n '2,10s/^# \?//p' tests/run.sh ;;
"full 3")
    [ "$2" = --shard ] || refuse "unknown option $2; the only option of full is --shard I/N"
    shard=$3
    ;;
-*) refuse "unknown option $1; see tests/run.sh --help" ;;
*" 0" | *" 1") ;;
*) refuse "too many arguments; see tests/run.sh --help" ;;
esac
if ! [[ $shard =~ ^([1-9][0-9]*)/([1-9][0-9]*)$ ]] || ((BASH_REMATCH[1] > BASH_REMATCH[2])); then
    refuse "--shard $shard: write I/N with I from 1 to N, for example 2/8"
fi
command -v cargo >/dev/null || refuse "cargo is not on PATH; install Rust with rustup"

target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
work=$(mktemp -d)
trap 'stop_beside; let_installer_end; rm -rf "$work"' EXIT
# Only `soak` draws seeds.
export PROPTEST_RNG_SEED=1
unset SEED ROUNDS

[ "$tier" = fast ] || start_installer

case $tier in
default)
    build --tests "${without_unsafe_checks[@]}"
    start_beside play_simulations
    install_servers
    play_units
    say "cases on real servers"
    play_cases < <(listed_cases)
    wait_beside
    ;;
fast)
    build --tests "${without_unsafe_checks[@]}"
    # The default tier and `full` play these slow tests: the series of random seeds, and the Raft log's disk use.
    simulation_options=(--skip={seeds_of_random_faults,random_faults_leave_one_history,disk_use_stays_bounded})
    start_beside play_simulations
    play_units
    wait_beside
    ;;
full)
    build --all-targets
    play_full "${shard%/*}" "${shard#*/}"
    ;;
soak)
    build --tests
    install_servers
    play_soak
    ;;
*)
    build --tests "${without_unsafe_checks[@]}"
    install_servers
    play_cases < <(every_case | grep -F -- "$tier")
    ;;
esac
conclude
