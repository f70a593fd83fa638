# shellcheck shell=bash disable=SC2154
# The released commits: their programs, and their public Rust API. Sourced by tests/run.sh, which sets $work and $target.

# tests/released_api.rs covers the first release.
api_releases=(20b5d2d 6dd8e95 a6fe361 3d66bb3)
api_crates=(conclave conclave_core conclave_raft conclave_binlog)
# A run names a released program by its commit.
released_variable='CONCLAVE_BEFORE=([0-9a-f]{7})$'

has_commit() { git cat-file -e "$1^{commit}" 2>/dev/null; }

released_program() { echo "$target/released/$1/conclave"; }

# unpack_released COMMIT: into $work/COMMIT. The releases share a target folder, so their libraries are compiled once.
# Cargo tells two releases of one version apart only by the files' times, so each file gets the present time.
unpack_released() {
    has_commit "$1" || {
        echo "this clone lacks the released commit $1; run git fetch --unshallow" >&2
        return 1
    }
    mkdir -p "$work/$1" "$target/released/$1" && git archive "$1" | tar -x --touch -C "$work/$1"
}

# Builds the released programs that $work/runs names.
build_released() {
    local commit
    sed -nE "s/.* $released_variable/\1/p" "$work/runs" | sort -u | while read -r commit; do
        [ ! -x "$(released_program "$commit")" ] || continue
        say "build of the released commit $commit"
        unpack_released "$commit"
        plain_cargo build --quiet --locked --bin conclave --config profile.dev.package.conclave-core.opt-level=0 \
            "${without_unsafe_checks[@]}" --manifest-path "$work/$commit/Cargo.toml" --target-dir "$target/released/build"
        cp "$target/released/build/debug/conclave" "$target/released/$commit/part"
        mv "$target/released/$commit/part" "$(released_program "$commit")"
    done
}

# describe_api SOURCE FOLDER: writes rustdoc's JSON for each public crate. cargo-semver-checks itself would ignore Cargo.lock.
describe_api() {
    local packages=("${api_crates[@]//_/-}")
    RUSTDOC="$PWD/tests/run/rustdoc-json.sh" plain_cargo doc --quiet --locked --no-deps --lib \
        --manifest-path "$1/Cargo.toml" --target-dir "$target/checks" "${packages[@]/#/--package=}" \
        && mv "$target/checks/doc" "$2"
}

# check_public_api COMMIT: the public Rust API may grow only as docs/reference/compatibility.md announces.
check_public_api() {
    local tools=$target/api-tools old=$target/released/$1/api new=$work/new-api crate status
    local announced='constructible_struct_adds_field|enum_struct_variant_field_added|enum_variant_added'
    # These enums have variants with fields, so Rust allows no cast to a number, and the order of their variants is not visible.
    local with_fields='Command|SqlAction|RemoteCommand|Refusal|Problem|StepKind'
    # An optimised build of the tool takes longer than its checks do without one.
    [ -x "$tools/bin/cargo-semver-checks" ] || plain_cargo install --quiet --debug --locked --root "$tools" \
        --config profile.dev.debug-assertions=false cargo-semver-checks@0.47.0 || return 1
    [ -d "$old" ] || { unpack_released "$1" && describe_api "$work/$1" "$old"; } || return 1
    [ -d "$new" ] || describe_api . "$new" || return 1
    for crate in "${api_crates[@]}"; do
        status=0
        "$tools/bin/cargo-semver-checks" semver-checks --release-type minor --baseline-rustdoc "$old/$crate.json" \
            --current-rustdoc "$new/$crate.json" >"$work/api" || status=$?
        cat "$work/api"
        [ "$status" = 0 ] || grep -q '^--- failure' "$work/api" || return 1
        if grep -E '^--- failure|^ +variant [^ ]+ [0-9]+ -> ' "$work/api" \
            | grep -vE "failure ($announced|enum_no_repr_variant_discriminant_changed):| variant ($with_fields)::"; then
            return 1
        fi
    done
}

play_api() {
    local commit
    for commit in "${api_releases[@]}"; do
        record "the public API against $commit" check_public_api "$commit"
    done
}
