//! mysqld's systemd unit on a fenced host: it is not started, at boot or by hand, as long as a file
//! lies beside its settings.
//!
//! A drop-in rather than a mask: it also holds a unit whose own file is in `/etc`, and one that is named
//! by an alias; `systemctl status` shows it by its name, and it says what to do. The condition is about
//! the file itself, so the server can start as soon as the file is removed. A start that the condition skips counts as a success,
//! because a package's script would otherwise leave dpkg half configured.

use super::script::{Script, script};
use conclave_core::model::OrderlyStop;

/// Finds this server's mysqld by its working directory, which is its data directory, so that
/// neighbours on the host survive. Where `uuid` is set, the `auto.cnf` there decides. A supervisor that would start it again goes first.
pub(super) const MYSQLD: Script = script!("find_mysqld.sh");

/// Finds and writes the managers' option file: the last file in the last folder that the server's option file includes.
pub(super) const FIND_OPTIONS: Script = script!("find_options.sh");

/// Sets `id`, the unit's own name, and `state`, whether systemd has a unit of that name.
pub(super) const FIND: Script = script!("find_unit.sh");

/// Where `/etc` takes no writes, the file lies in `/run`, and is gone with the next boot: said so.
pub(super) const HOLD: Script = script!("hold_unit.sh");

/// Ends [`HOLD`], and the wait of a crashed primary before its start. Where there is nothing to end nothing is done.
const LET_GO: Script = script!("release_unit.sh");

/// A server that goes through its logs first is long on its way: it is looked for over SQL.
const START: Script = script!("start_unit.sh");

/// Tells an operator's stop or restart from a crash, before the fence changes the unit.
///
/// * In a stop, systemd leaves the state `active` before mysqld ends. In a crash, mysqld ends first.
/// * After a restart, the unit has just left the state `inactive`, and systemd has counted no automatic restart.
///
/// A later run of the fence finds the unit as the first run has left it. So `memory` keeps the first finding of each `epoch`.
const TELL_REQUEST: Script = script!("tell_request.sh");

pub(super) fn tell_request() -> String {
    format!(
        "stop={} restart={}{TELL_REQUEST}",
        OrderlyStop::Stop.token(),
        OrderlyStop::Restart.token()
    )
}

/// The unit is let go and started; `unit` is set before.
pub(super) fn start() -> String {
    format!("{FIND}{LET_GO}let_go || exit 1\n{START}")
}

/// Ends the fence, and starts the unit if the fence has stopped it. `unit` is set before.
pub(super) fn release() -> String {
    format!("{FIND}{LET_GO}let_go || exit 1\n[ -n \"$was_stopped\" ] || exit 0\n{START}")
}
