//! mysqld's systemd unit on a fenced host: it is not started, at boot or by hand, as long as a file
//! lies beside its settings.
//!
//! A drop-in rather than a mask: it also holds a unit whose own file is in `/etc`, and one that is named
//! by an alias; `systemctl status` shows it by its name, and it says what to do. The condition is about
//! the file itself, so the server can start as soon as the file is removed. A start that the condition skips counts as a success,
//! because a package's script would otherwise leave dpkg half configured.

use super::{
    script::{Script, script},
    shell::assign,
};
use conclave_core::model::{OrderlyStop, rewind::NO_START};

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

/// Defines the functions that find the first error of a failed start.
pub(super) fn failed_start() -> String {
    format!("{}{}", assign(&[("no_start", NO_START)]), script!("failed_start.sh"))
}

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
    format!("{FIND}{LET_GO}{}let_go || exit 1\n{START}", failed_start())
}

/// Ends the fence, and starts the unit if the fence has stopped it. `unit` is set before.
pub(super) fn release() -> String {
    format!(
        "{FIND}{LET_GO}{}let_go || exit 1\n[ -n \"$was_stopped\" ] || exit 0\n{START}",
        failed_start()
    )
}

#[cfg(test)]
mod tests {
    use std::{fs, process::Command};

    use super::*;

    /// The error that is found in this log since 2027-01-09 12:00:00 UTC. An included option file names the log.
    fn error(log: &str, has_ended: bool) -> String {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().display();
        fs::create_dir(folder.path().join("conf.d")).unwrap();
        let main = format!("[mysqld]\nlog_error = /none\n!includedir {path}/conf.d/\n");
        let included = "[mariadb]\nlog-error = \"its.log\" # why\n[mysqld2]\nlog_error = /other\n";
        for (name, text) in [("my.cnf", &*main), ("conf.d/a.cnf", included), ("its.log", log)] {
            fs::write(folder.path().join(name), text).unwrap();
        }
        let ended = if has_ended { "1" } else { "" };
        let script = format!(
            "data_dir={path}\n{}logged 'mysqld --defaults-file={path}/my.cnf ;' 1799496000 | first_error '{ended}'",
            failed_start()
        );
        let output = Command::new("sh").args(["-c", &script]).env("TZ", "UTC").output().unwrap();
        String::from_utf8(output.stdout).unwrap().trim_end().to_owned()
    }

    #[test]
    fn first_error_of_the_last_start_is_quoted_without_a_secret() {
        let mysql = "2027-01-09T12:00:01.1Z 0 [ERROR] [MY-010584] [Repl] of the run that crashed\n\
            2027-01-09T12:00:02.1Z 0 [System] [MY-010116] [Server] mysqld starting as process 7\n\
            2027-01-09T12:00:03.1Z 0 [ERROR] [MY-000067] [Server] unknown variable 'a=1'.\n\
            2027-01-09T12:00:03.2Z 0 [ERROR] [MY-010119] [Server] Aborting\n";
        assert_eq!(error(mysql, true), "[ERROR] [MY-000067] [Server] unknown variable 'a=1'.");
        assert_eq!(error(&mysql.replace("T12", "T11"), true), "", "it is of an earlier start");
        let runs = format!("{mysql}2027-01-09T12:00:05.1Z 0 [System] ready for connections.\n");
        assert_eq!(error(&runs, false), "");

        let mariadb =
            "2027-01-09 12:00:03 0 [ERROR] mariadbd: unknown variable 'master-password=x y'\n";
        assert_eq!(
            error(mariadb, true),
            "[ERROR] mariadbd: unknown variable 'master-password=...'"
        );
        assert_eq!(error(mariadb, false), "", "a start may go on after an error");
    }
}
