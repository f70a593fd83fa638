# shellcheck shell=bash disable=SC2034,SC2154
# The tiers `full`, `soak` and `year`. Sourced by tests/run.sh, which sets $work, $results and $target.

play_openapi() {
    python3 -m venv "$target/schemathesis"
    "$target/schemathesis/bin/pip" install --quiet 'schemathesis==4.*'
    as_root unshare --net tests/run/openapi.sh "$CONCLAVE_PROGRAM" "$target/schemathesis/bin/schemathesis"
}

# The mark "no-advisories" lies beside the results, so a run that goes on after an interruption still has it.
check_dependencies() {
    local tools=$target/cargo-deny
    rm -f "$results/no-advisories"
    [ -x "$tools/bin/cargo-deny" ] || micromamba create --quiet --yes --prefix "$tools" --channel conda-forge cargo-deny || return 1
    PATH=$tools/bin:$PATH deploy/check-dependencies.sh && return
    [ $? = 3 ] && touch "$results/no-advisories"
}

# A checksum of the work tree, and of the program that the user has named.
sources() {
    {
        git rev-parse 'HEAD^{tree}'
        git diff HEAD
        git ls-files -z --others --exclude-standard | xargs -0r cat
        cat "${CONCLAVE_PROGRAM:-/dev/null}"
    } | md5sum
}

# Plays copies of the programs, so a build during the run changes no result.
copy_programs() {
    local name program folder copies=$results/programs
    rm -rf "$copies"
    mkdir -p "$copies"
    cp "$CONCLAVE_PROGRAM" "$copies/conclave"
    cp "$target/debug/conclave-lab" "$copies"
    export CONCLAVE_PROGRAM=$copies/conclave
    while IFS=$'\t' read -r name program folder; do
        cp "$program" "$copies"
        printf '%s\t%s\t%s\n' "$name" "$copies/${program##*/}" "$folder"
    done <"$work/programs" >"$work/copies"
    mv "$work/copies" "$work/programs"
}

check_documentation() {
    RUSTDOCFLAGS=-Dwarnings plain_cargo doc --quiet --workspace --no-deps --lib --target-dir "$target/checks"
}

# play_full I N: every Nth run, beginning with run I. The first shard has the tests without servers.
play_full() {
    every_case | plan | awk -v shard="$1" -v shards="$2" '(NR - shard) % shards == 0' >"$work/runs"
    [ -n "${CONCLAVE_PROGRAM:-}" ] || build_release
    copy_programs
    install_servers
    if [ "$1" = 1 ]; then
        check_scripts
        start_beside play_simulations
        play_units
    fi
    play_runs
    [ "$1" = 1 ] || return 0
    wait_beside
    record "the fuzzer compiles" plain_cargo check --quiet --manifest-path tests/fuzz/Cargo.toml --target-dir "$target/checks"
    record "the HTTP API against its OpenAPI document" play_openapi
    record "the documentation builds without warnings" check_documentation
    record "the dependencies' licences, bans and advisories" check_dependencies
    [ ! -e "$results/no-advisories" ] || say "the advisories were NOT checked, because RustSec's list could not be fetched"
}

# Each title names the seed, so that a failure can be repeated and made a named case.
play_soak() {
    local seed=${SOAK_SEED:-$((SRANDOM % 1000000000))} simulator
    say "soak; SOAK_SEED=$seed repeats it"
    PROPTEST_RNG_SEED=$seed PROPTEST_CASES=5000 play_units
    record "100 fixed seeds of the simulated Raft group" within src/raft/lib {} --ignored
    CONCLAVE_GLUE_SEEDS=$seed..$((seed + 100)) \
        record "simulated Raft group from seed $seed" within src/raft/lib {} --ignored
    simulator=(plain_cargo run --quiet --release -p conclave-sim --)
    record "simulator from seed $seed" "${simulator[@]}" --seeds 5000 --from "$seed"
    record "simulator without GTIDs from seed $seed" "${simulator[@]}" --seeds 1000 --from "$seed" --by-place
    record "simulator with MariaDB from seed $seed" "${simulator[@]}" --seeds 1000 --from "$seed" --mariadb
    record "search from seed $seed" "${simulator[@]}" --seeds 2000 --from "$seed" --search
    record mutants "${simulator[@]}" --mutants
    every_case | plan | sed "s/$/ SEED=$seed/" >"$work/runs"
    case_limit=3600 play_runs
    record "chaos from seed $seed" as_root "$target/debug/conclave-jepsen" soak --length 1800 \
        --seed "$seed" --conclave "$target/debug/conclave"
}

# play_year SHAPE SEED DBA: prints each week as it begins.
play_year() {
    [ -n "${CONCLAVE_PROGRAM:-}" ] || build_release
    install_servers
    mkdir -p "$target/year"
    case_limit=7200 one_case tests/main "cases::tutorial::year::$1_get_through_a_year" RUST_TEST_NOCAPTURE=1 \
        "CONCLAVE_PROGRAM=$CONCLAVE_PROGRAM" "SEED=$2" "DBA=$3" "REPORT=$target/year/$1-$2.svg"
}
