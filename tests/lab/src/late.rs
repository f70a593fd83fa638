//! Waiting for a condition, and failing a test whose condition does not come about.

use std::thread;
use std::time::{Duration, Instant};

use crate::error::Error;

/// Does nothing.
#[deprecated(note = "no test is tried twice, so the call can be removed")]
pub fn watch() {}

/// Fails the test because something took too long.
///
/// # Panics
/// Always.
#[track_caller]
pub fn late(what: &str, limit: Duration) -> ! {
    let (what, hint) = (what.to_owned(), String::new());
    panic!("{:?}", Error::Deadline { what, limit, hint });
}

/// Waits until `is_so`, looking after each `pause`.
///
/// # Panics
/// See [`late`].
#[track_caller]
pub fn wait(what: &str, limit: Duration, pause: Duration, mut is_so: impl FnMut() -> bool) {
    let until = Instant::now() + limit;
    while !is_so() {
        if Instant::now() > until {
            late(&format!("waiting for {what}"), limit);
        }
        thread::sleep(pause);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[should_panic(expected = "waiting for a replica")]
    fn condition_that_never_holds_fails_the_test_and_is_named() {
        wait("a replica", Duration::from_millis(1), Duration::ZERO, || false);
    }
}
