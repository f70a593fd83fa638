# shellcheck shell=bash disable=SC2034,SC2154
# Builds the tests and finds their programs. Sourced by tests/run.sh, which sets $work.

# Cargo options that leave out the standard library's checks of unsafe code, which slow unoptimised programs.
# Stable Rust has no option for that alone, so debug assertions and overflow checks are turned on again.
# tests/compiler.rs checks both. Cargo ignores these options if RUSTFLAGS is set.
without_unsafe_checks=(--config 'build.rustflags = ["-Cdebug-assertions=off", "-Coverflow-checks=on",
    "--cfg=debug_assertions", "-Aexplicit_builtin_cfgs_in_flags"]')

# Line tables make the build slower. Without them, a panic still names its file and line.
export CARGO_PROFILE_DEV_DEBUG=${CARGO_PROFILE_DEV_DEBUG:-false}

# The compiler allocates with jemalloc, and huge pages reduce its page faults.
cargo() { MALLOC_CONF=thp:always,metadata_thp:always command cargo "$@"; }

# For code that is compiled once. Incremental compilation makes the first build slower.
plain_cargo() { CARGO_INCREMENTAL=0 cargo "$@"; }

check_formatting() {
    say "formatting"
    cargo fmt --all --check
}

build_release() {
    say "release build"
    plain_cargo build --quiet --release --locked --bin conclave
    CONCLAVE_PROGRAM=$target/release/conclave
}

# targets_for TEXT: Cargo's options for the test programs that may have a case with TEXT in its name.
targets_for() {
    local program word=${1%::}
    printf '%s\n' --bin=conclave --bin=conclave-lab --test=main
    [[ $1 != *cases::* ]] || return 0
    for program in tests/lab/tests/{lab,facts} jepsen/tests/short; do
        if [[ $program == *"${1%% *}"* ]] || grep -rhE '^(fn|mod) ' "$program"* | grep -F -- "${word##*::}" >/dev/null; then
            echo "--test=${program##*/}"
        fi
    done
}

# build CARGO_OPTION...: lints and builds. Writes "NAME PROGRAM PACKAGE_FOLDER" to $work/programs for each test program.
# NAME is the path of its source file without ".rs". Cargo compiles incrementally unless the variable CI is set.
build() {
    say "lints and build"
    [ -z "${CI:-}" ] || export CARGO_INCREMENTAL=${CARGO_INCREMENTAL:-0}
    RUSTC_WORKSPACE_WRAPPER=$PWD/tests/run/compile.sh CLIPPY_ARGS=-D__CLIPPY_HACKERY__warnings__CLIPPY_HACKERY__ \
        cargo build --quiet --workspace "$@" --message-format json-render-diagnostics >"$work/built"
    local pattern='"manifest_path":"([^"]*)/Cargo.toml".*"src_path":"([^"]*)\.rs"'
    pattern+='.*"profile":\{[^}]*"test":true\}.*"executable":"([^"]*)"'
    grep -v '"kind":\["bench"\]' "$work/built" | sed -nE "s|.*$pattern.*|\2\t\3\t\1|p" \
        | while IFS= read -r line; do printf '%s\n' "${line#"$(pwd -P)/"}"; done \
        | sort >"$work/programs"
    [ -s "$work/programs" ] || refuse "cargo built no test program"
}
