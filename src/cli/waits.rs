//! The waits that several commands share.

use std::{
    io::{IsTerminal, Write, stderr},
    time::Duration,
};

/// The pause before a command asks again for the state that it awaits.
pub(super) const POLL: Duration = Duration::from_millis(250);

/// The same for MHA's commands, whose exit a script may be waiting for.
pub(super) const QUICK_POLL: Duration = Duration::from_millis(50);

/// The time that a server or its host has for one answer.
pub(super) const SERVER_ANSWER: Duration = Duration::from_secs(5);

/// The time for which a command asks a server again that answers too late.
pub(super) const BUSY_SERVER: Duration = Duration::from_secs(30);

/// A command that has not answered after this time says what it waits for.
const NOTICED: Duration = Duration::from_millis(300);

/// Tells a person what the command is doing. A script gets no such line.
pub(super) fn announce(doing: &str) {
    if stderr().is_terminal() {
        writeln!(stderr(), "{doing} ...").ok();
    }
}

/// Does the work, and announces it if it takes long.
pub(super) async fn announced<T>(doing: &str, work: impl Future<Output = T>) -> T {
    let mut work = Box::pin(work);
    if let Ok(done) = tokio::time::timeout(NOTICED, &mut work).await {
        return done;
    }
    announce(doing);
    work.await
}
