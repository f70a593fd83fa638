//! Fuzzes the packet parsers and the SQL scanner of `conclave proxy`. //!
//! ```text
//!   cargo +nightly fuzz run --fuzz-dir tests/fuzz proxy -- -max_total_time=600 -max_len=1024
//! ```

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| conclave_proxy::exercise(bytes));
