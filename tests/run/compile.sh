#!/usr/bin/env bash
# The compiler of the workspace's crates in tests/run.sh. Clippy is a compiler as well, so one pass lints and builds.
options=()
case " $* " in
# Cargo.toml optimises the core, the simulator and the model, and Cargo applies that to their unit tests too.
# Optimising those tests takes longer than running them.
*" src/core/lib.rs "*" --test "* | *" tests/sim/src/lib.rs "*" --test "* | *" tests/model/src/lib.rs "*" --test "*)
    options=(-C opt-level=0)
    ;;
# An incremental build compiles only the units that a change touches, so it needs many small ones.
*" -C incremental="*) ;;
# One code generation unit takes less processor time than several. Other crates keep the second core busy.
*" -C opt-level=2 "*) [ "$(nproc)" -gt 2 ] || options=(-C codegen-units=1) ;;
esac
# Less inlining shortens the core's compilation, and makes the simulator slightly slower.
case " $* " in
*" src/core/lib.rs "*) options+=(-C llvm-args=-inline-threshold=50 -C no-vectorize-loops -C no-vectorize-slp) ;;
esac
exec clippy-driver "$@" "${options[@]}"
