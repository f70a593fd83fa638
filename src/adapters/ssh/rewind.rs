//! The commands of a rewind on a database host (docs/internals/rewind.md).

use conclave_core::{
    model::{identity, rewind::Tail},
    ports::RewindCommand,
};

use super::script::{Script, script};
use super::{
    save,
    shell::assign,
    unit::{FIND, MYSQLD},
};

const IDENTITY: Script = script!("identity.sh");
const WAIT_SCRIPT: &str = include_str!("../../../deploy/wait-by-conclave.sh");

/// The note has the base name of the binlog, the error log and mysqld's process id. A killed wait fails the start, so a fence
/// starts no mysqld. A missing script does not.
const DELAY_START: Script = script!("delay_start.sh");

/// The unit deletes the note before it starts mysqld. A crash recovery that has died may have committed the tail, and may have
/// left the binlog as it was. The process that was the primary may still run after a partition; the fence kills it.
const UNSTARTED: Script = script!("require_unstarted.sh");

const REPEATED_CUT: Script = script!("repeat_cut.sh");

/// The fence's file shows that systemd cannot start mysqld meanwhile. Crash recovery clears the flag in byte 21. The new
/// identity comes first, so no crash leaves a cut binlog with the old one.
const CUT: Script = script!("cut_binlog.sh");

/// `fence` is the script of a fence.
pub(super) fn script(
    fence: &str,
    (uuid, data_dir, service): (&str, &str, &str),
    command: &RewindCommand,
) -> String {
    let data_dir = data_dir.trim_end_matches('/');
    let server = assign(&[
        ("uuid", uuid),
        ("data_dir", data_dir),
        ("unit", service),
        ("cut", Tail::CUT),
        ("started", Tail::STARTED),
    ]);
    let place = |it: &Tail| {
        assign(&[("file", &it.file), ("at", &it.at.to_string()), ("len", &it.len.to_string())])
    };
    let body = match command {
        RewindCommand::DelayStart { log_bin } => {
            let values = assign(&[("log_bin", log_bin), ("script", WAIT_SCRIPT)]);
            format!("{values}{MYSQLD}{FIND}{DELAY_START}")
        }
        RewindCommand::Hold => format!("{MYSQLD}{FIND}{UNSTARTED}{fence}"),
        RewindCommand::Save { name, tail } => place(tail) + &save::of_tail(data_dir, name, tail),
        RewindCommand::Cut { tail, saved } => {
            let next = identity::successor(uuid).unwrap_or_default();
            let values = place(tail) + &assign(&[("saved", &saved.path), ("next", &next)]);
            format!("{values}{IDENTITY}{MYSQLD}{FIND}{REPEATED_CUT}{UNSTARTED}{CUT}")
        }
        RewindCommand::RenewIdentity { next } => {
            format!("{}{IDENTITY}renew_identity\n", assign(&[("next", next)]))
        }
    };
    server + &body
}

pub(super) fn describe(command: &RewindCommand) -> String {
    match command {
        RewindCommand::DelayStart { .. } => "delay the start of mysqld after a crash".into(),
        RewindCommand::Hold => "keep mysqld from starting".into(),
        RewindCommand::Save { tail, .. } => format!("save the end of {}", tail.file),
        RewindCommand::Cut { tail, .. } => format!("cut {}", tail.file),
        RewindCommand::RenewIdentity { next } => format!("write server_uuid {next} to auto.cnf"),
    }
}
