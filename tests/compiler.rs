//! The compiler options of `tests/run.sh` keep debug assertions and overflow checks. These tests fail in a release
//! build, which has neither.

use std::hint::black_box;

#[test]
#[should_panic(expected = "debug assertions are on")]
fn failed_debug_assertion_panics() {
    debug_assert!(black_box(false), "debug assertions are on");
}

#[test]
#[should_panic(expected = "overflow")]
fn integer_overflow_panics() {
    black_box(black_box(u8::MAX) + 1);
}
