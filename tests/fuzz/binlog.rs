//! Binary log files of any content: no panic, and no more memory than said. The layer is compiled alone, without
//! the rest of the product.
//!
//! ```text
//!   cargo install cargo-fuzz
//!   mkdir -p /tmp/corpus
//!   cargo +nightly fuzz run --fuzz-dir tests/fuzz binlog /tmp/corpus tests/golden/binlog -- \
//!       -max_total_time=600 -rss_limit_mb=512 -max_len=32768
//! ```

#![no_main]
// Some helpers of the module `exercise` serve only the unit tests.
#![allow(dead_code)]

use conclave_binlog::*;

#[path = "../../src/binlog/tests/exercise.rs"]
mod exercise;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| exercise::all_of(bytes));
