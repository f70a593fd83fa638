#!/usr/bin/env bash
# The compiler of the workspace's crates in tests/run.sh. Clippy is a compiler as well, so one pass lints and builds.
#
# Cargo.toml optimises the core for the simulator, and Cargo applies that to the core's unit tests too.
# They run for seconds, and optimising them takes minutes.
case " $* " in
*" --crate-name conclave_core "*" --test "*) exec clippy-driver "$@" -C opt-level=0 ;;
*) exec clippy-driver "$@" ;;
esac
