# shellcheck shell=bash disable=SC2034,SC2154
# Builds the programs of the released commits. Sourced by tests/run.sh, which sets $work and $target.

# The upgrades begin with this release, except in `full`.
last_release=4472b27a
# A run names a released program by its commit.
released_variable='CONCLAVE_BEFORE=([0-9a-f]{7,8})$'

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
