//! Starts a mysqld again that a fence has killed, where no service manager would.

use super::script::{Script, script};

/// Notes how a mysqld, or its `mysqld_safe`, was started. A process of a systemd service or of a container is left to its own
/// manager. The note is in `/run`, so it ends with the host's next boot. It holds only those variables of the environment that
/// mysqld needs, because the others may be secrets.
pub(super) const NOTE: Script = script!("note_command.sh");

/// The command runs as the killed process's own user, because that process could have changed its command line. It runs
/// without the turnstile's locks (8 and 9).
pub(super) const START_KILLED: Script = script!("start_killed.sh");
