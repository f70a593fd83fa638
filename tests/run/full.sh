# shellcheck shell=bash disable=SC2034,SC2154
# The tiers `full` and `soak`. Sourced by tests/run.sh, which sets $work and $target.

released=(ac65961 20b5d2d)

# Cases that bring their own servers, and cases that need one release of MySQL.
own_servers='mariadb|five_six|five_seven'
one_release='semi_sync_plugins_under_their_old_names|replica_of_a_newer_release|cases::upgrade::'

# Every case on every release, in a fixed order.
full_cases() {
    local all usual release
    # ROUNDS=8 makes each sweep play all of its rounds. The facts give that variable another meaning.
    all=$(every_case | sed '/^tests\/main /s/$/ ROUNDS=8/')
    usual=$(grep -vE "$own_servers|$one_release" <<<"$all")
    echo "$usual"
    for release in 8.4 8.0; do
        { echo "$usual" && every_case | grep semi_sync_plugins_under_their_old_names; } \
            | sed "s/$/ CONCLAVE_LAB_MYSQL=$release/"
    done
    every_case | grep replica_of_a_newer_release | sed 's/$/ CONCLAVE_LAB_MYSQL=8.4/'
    grep -E "$own_servers" <<<"$all"
    grep mariadb <<<"$all" | sed 's/$/ CONCLAVE_LAB_MARIADB=10.11/'
    for release in "${released[@]}"; do
        every_case | grep cases::upgrade:: | sed "s|$| CONCLAVE_BEFORE=$target/released/$release/debug/conclave|"
    done
}

# build_released COMMIT
build_released() {
    local folder=$target/released/$1
    mkdir -p "$folder/source"
    git archive "$1" | tar -x -C "$folder/source"
    env -u RUSTC_WORKSPACE_WRAPPER cargo build --quiet --locked --bin conclave \
        --manifest-path "$folder/source/Cargo.toml" --target-dir "$folder"
}

play_openapi() {
    python3 -m venv "$target/schemathesis"
    "$target/schemathesis/bin/pip" install --quiet 'schemathesis==4.*'
    as_root unshare --net tests/run/openapi.sh "$target/debug/conclave" "$target/schemathesis/bin/schemathesis"
}

# describe_api SOURCE NAME: writes rustdoc's JSON for each public crate. cargo-semver-checks itself would ignore Cargo.lock.
# Each source needs a target folder of its own, because cargo would take one version's crates for the other's.
describe_api() {
    env -u RUSTC_WORKSPACE_WRAPPER RUSTDOC="$PWD/tests/run/rustdoc-json.sh" cargo doc --quiet --locked --no-deps --lib \
        --manifest-path "$1/Cargo.toml" --target-dir "$target/$2" -p conclave -p conclave-core -p conclave-raft -p conclave-binlog
}

# The public Rust API may grow only as docs/reference/compatibility.md announces.
check_public_api() {
    local tools=$target/api-tools old=$target/released/${released[-1]}/source crate status
    local announced='constructible_struct_adds_field|enum_struct_variant_field_added|enum_variant_added'
    # These enums have variants with fields, so Rust allows no cast to a number, and the order of their variants is not visible.
    local with_fields='Command|SqlAction|RemoteCommand|Refusal|Problem|StepKind'
    [ -x "$tools/bin/cargo-semver-checks" ] || env -u RUSTC_WORKSPACE_WRAPPER \
        cargo install --quiet --locked --root "$tools" cargo-semver-checks@0.47.0 || return 1
    mkdir -p "$old" && git archive "${released[-1]}" | tar -x -C "$old" || return 1
    describe_api "$old" api-old && describe_api . api-new || return 1
    for crate in conclave conclave_core conclave_raft conclave_binlog; do
        status=0
        "$tools/bin/cargo-semver-checks" semver-checks --release-type minor --baseline-rustdoc "$target/api-old/doc/$crate.json" \
            --current-rustdoc "$target/api-new/doc/$crate.json" >"$work/api" || status=$?
        cat "$work/api"
        [ "$status" = 0 ] || grep -q '^--- failure' "$work/api" || return 1
        if grep -E '^--- failure|^ +variant [^ ]+ [0-9]+ -> ' "$work/api" \
            | grep -vE "failure ($announced|enum_no_repr_variant_discriminant_changed):| variant ($with_fields)::"; then
            return 1
        fi
    done
}

check_dependencies() {
    local tools=$target/cargo-deny
    [ -x "$tools/bin/cargo-deny" ] || micromamba create --quiet --yes --prefix "$tools" --channel conda-forge cargo-deny || return 1
    "$tools/bin/cargo-deny" check licenses bans sources
}

# play_full I N: every Nth case, beginning with case I. The first shard has the tests without servers.
play_full() {
    command -v micromamba >/dev/null \
        || refuse "MySQL 5.7, 8.0 and 8.4 come from conda-forge: install micromamba and put it on PATH"
    command -v npm >/dev/null || refuse "MySQL 5.6 comes from an npm package: apt-get install npm"
    command -v c++ >/dev/null || refuse "the fuzzer's library is written in C++: apt-get install g++"
    install_servers
    if [ "$1" = 1 ]; then
        play_units
        record "100 seeds of the simulated Raft group" within src/raft/lib {} --ignored
        play_simulations
        record "the fuzzer compiles" cargo check --quiet --manifest-path tests/fuzz/Cargo.toml --target-dir "$target/fuzz"
        record "the HTTP API against its OpenAPI document" play_openapi
        record "the documentation builds without warnings" \
            env -u RUSTC_WORKSPACE_WRAPPER RUSTDOCFLAGS=-Dwarnings cargo doc --quiet --workspace --no-deps --lib
        record "the dependencies' licences and bans" check_dependencies
        record "the public API against ${released[-1]}" check_public_api
    fi
    full_cases | awk -v shard="$1" -v shards="$2" '(NR - shard) % shards == 0' >"$work/shard"
    local commit
    for commit in "${released[@]}"; do
        if grep -q "CONCLAVE_BEFORE=.*/$commit/" "$work/shard"; then
            record "build of the released commit $commit" build_released "$commit"
        fi
    done
    say "shard $1 of $2: $(wc -l <"$work/shard") cases on real servers"
    case_limit=3600
    play_cases <"$work/shard"
}

# Each title names the seed, so that a failure can be repeated and made a named case.
play_soak() {
    local seed=${SOAK_SEED:-$((SRANDOM % 1000000000))} simulator
    say "soak; SOAK_SEED=$seed repeats it"
    PROPTEST_RNG_SEED=$seed PROPTEST_CASES=5000 play_units
    CONCLAVE_GLUE_SEEDS=$seed..$((seed + 100)) \
        record "simulated Raft group from seed $seed" within src/raft/lib {} --ignored
    simulator=(env -u RUSTC_WORKSPACE_WRAPPER cargo run --quiet --release -p conclave-sim --)
    record "simulator from seed $seed" "${simulator[@]}" --seeds 5000 --from "$seed"
    record "simulator without GTIDs from seed $seed" "${simulator[@]}" --seeds 1000 --from "$seed" --by-place
    record "simulator with MariaDB from seed $seed" "${simulator[@]}" --seeds 1000 --from "$seed" --mariadb
    record "search from seed $seed" "${simulator[@]}" --seeds 2000 --from "$seed" --search
    record mutants "${simulator[@]}" --mutants
    play_cases < <(every_case | grep -E ' (cases::(stopped|switchover|guard)::|coverage::stopped_ackers)' | sed "s/$/ SEED=$seed/")
    record "chaos from seed $seed" as_root "$target/debug/conclave-jepsen" soak --length 1800 \
        --seed "$seed" --conclave "$target/debug/conclave"
}
