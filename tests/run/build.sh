# shellcheck shell=bash disable=SC2034,SC2154
# Builds the tests and finds their programs. Sourced by tests/run.sh, which sets $work.

# Cargo options that leave out the standard library's checks of unsafe code, which slow unoptimised programs.
# Stable Rust has no option for that alone, so debug assertions and overflow checks are turned on again.
# tests/compiler.rs checks both. Cargo ignores these options if RUSTFLAGS is set.
without_unsafe_checks=(--config 'build.rustflags = ["-Cdebug-assertions=off", "-Coverflow-checks=on",
    "--cfg=debug_assertions", "-Aexplicit_builtin_cfgs_in_flags"]')

# build CARGO_OPTION...: checks formatting, then lints and builds. Writes "NAME PROGRAM PACKAGE_FOLDER" to
# $work/programs for each test program. NAME is the path of its source file without ".rs".
build() {
    say "formatting, lints and build"
    install_basic_tools
    { cargo fmt --version && cargo clippy --version; } >/dev/null 2>&1 || rustup component add rustfmt clippy
    cargo fmt --all --check
    export RUSTC_WORKSPACE_WRAPPER=$PWD/tests/run/compile.sh
    export CLIPPY_ARGS=-D__CLIPPY_HACKERY__warnings__CLIPPY_HACKERY__
    # Incremental compilation makes the first build slower. Every run uses the same
    # setting, because Cargo builds the whole workspace again when the setting changes.
    export CARGO_INCREMENTAL=${CARGO_INCREMENTAL:-0}
    # Line tables make the build slower. Without them, a panic still names its file and line.
    export CARGO_PROFILE_DEV_DEBUG=${CARGO_PROFILE_DEV_DEBUG:-false}
    # The compiler allocates with jemalloc, and huge pages reduce its page faults.
    MALLOC_CONF=thp:always,metadata_thp:always \
        cargo build --quiet --workspace --bins "$@" --message-format json-render-diagnostics >"$work/built"
    local pattern='"manifest_path":"([^"]*)/Cargo.toml".*"src_path":"([^"]*)\.rs"'
    pattern+='.*"profile":\{[^}]*"test":true\}.*"executable":"([^"]*)"'
    grep -v '"kind":\["bench"\]' "$work/built" | sed -nE "s|.*$pattern.*|\2\t\3\t\1|p" \
        | while IFS= read -r line; do printf '%s\n' "${line#"$(pwd -P)/"}"; done \
        | sort >"$work/programs"
    [ -s "$work/programs" ] || refuse "cargo built no test program"
}
