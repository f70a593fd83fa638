#!/usr/bin/env bash
# The compiler of the workspace's crates in tests/run.sh. Clippy is a compiler as well, so one pass lints and builds.
options=()
case " $* " in
# Cargo.toml optimises the core for the simulator, and Cargo applies that to the core's unit tests too.
# They run for seconds, and optimising them takes minutes.
*" --crate-name conclave_core "*" --test "*) options=(-C opt-level=0) ;;
# One code generation unit takes less processor time than several. Other crates keep the second core busy.
*" -C opt-level=2 "*) [ "$(nproc)" -gt 2 ] || options=(-C codegen-units=1) ;;
esac
exec clippy-driver "$@" "${options[@]}"
