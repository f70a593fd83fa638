//! The waits that several commands share.

use std::time::Duration;

/// The pause before a command asks again for the state that it awaits.
pub(super) const POLL: Duration = Duration::from_millis(250);

/// The same for MHA's commands, whose exit a script may be waiting for.
pub(super) const QUICK_POLL: Duration = Duration::from_millis(50);

/// The time that a server or its host has for one answer.
pub(super) const SERVER_ANSWER: Duration = Duration::from_secs(5);

/// The time for which a command asks a server again that answers too late.
pub(super) const BUSY_SERVER: Duration = Duration::from_secs(30);
