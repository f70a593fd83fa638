//! The commands of a rewind on a database host (docs/internals/rewind.md).

use conclave_core::{
    model::{identity, rewind::Tail},
    ports::RewindCommand,
};

use super::script::{Script, script};
use super::{
    restart::NOTE,
    restricted_start, save,
    shell::assign,
    unit::{self, FIND, FIND_OPTIONS, MYSQLD},
};

const SERVER_UUID: Script = script!("identity.sh");
const SERVER_ID: Script = script!("server_id.sh");
const WAIT_SCRIPT: &str = include_str!("../../../deploy/wait-by-conclave.sh");

/// The note has the base name of the binlog, the error log and mysqld's process id. A killed wait fails the start, so a fence
/// starts no mysqld. A missing script does not.
const DELAY_START: Script = script!("delay_start.sh");

/// The unit deletes the note before it starts mysqld. A crash recovery that has died may have committed the tail, and may have
/// left the binlog as it was. The process that was the primary may still run after a partition; the fence kills it.
const UNSTARTED: Script = script!("require_unstarted.sh");

const REPEATED_CUT: Script = script!("repeat_cut.sh");

/// The fence's file shows that systemd cannot start mysqld meanwhile. Crash recovery clears the flag in byte 21.
const UNCUT: Script = script!("require_uncut.sh");

/// The new identity comes first, so no crash leaves a cut binlog with the old one.
const CUT: Script = script!("cut_binlog.sh");

const AWAIT_RECOVERY: Script = script!("await_recovery.sh");

/// One mariadbd without a port and a socket recovers, and shuts down. `init_rpl_role` is only in the command line of
/// that process. The process outlives the command, and holds none of the turnstile's locks (8 and 9).
const START_RECOVERY: Script = script!("start_recovery.sh");

/// Defines the function `renew_identity`, which writes the identity `next`.
fn renewal(next: &str) -> String {
    match identity::server_id(next) {
        Some(id) => format!("next={id}{NOTE}{FIND_OPTIONS}{SERVER_ID}"),
        None => format!("{}{SERVER_UUID}", assign(&[("next", next)])),
    }
}

/// `fence` is the script of a fence.
pub(super) fn script(
    fence: &str,
    (uuid, data_dir, service): (&str, &str, &str),
    command: &RewindCommand,
) -> String {
    let data_dir = data_dir.trim_end_matches('/');
    let is_mariadb = identity::server_id(uuid).is_some();
    let server = assign(&[
        ("uuid", if is_mariadb { "" } else { uuid }),
        ("data_dir", data_dir),
        ("unit", service),
        ("cut", Tail::CUT),
        ("started", Tail::STARTED),
        ("recovering", Tail::RECOVERING),
        ("unrecovered", Tail::UNRECOVERED),
    ]);
    let place = |it: &Tail| {
        assign(&[("file", &it.file), ("at", &it.at.to_string()), ("len", &it.len.to_string())])
    };
    let body = match command {
        RewindCommand::DelayStart { log_bin } => {
            let values = assign(&[("log_bin", log_bin), ("script", WAIT_SCRIPT)]);
            let delay = format!("{values}{MYSQLD}{FIND}{NOTE}{DELAY_START}");
            match is_mariadb {
                true => format!("{delay}{}restrict_unit || true\n", restricted_start::functions()),
                false => delay,
            }
        }
        RewindCommand::Hold => format!("{MYSQLD}{FIND}{UNSTARTED}{fence}"),
        RewindCommand::Save { name, tail } => place(tail) + &save::of_tail(data_dir, name, tail),
        RewindCommand::Cut { tail, saved, next } => {
            let renewal = renewal(next);
            let values = place(tail) + &assign(&[("saved", &saved.path)]);
            let (repeated, cut) =
                if is_mariadb { (AWAIT_RECOVERY, START_RECOVERY) } else { (REPEATED_CUT, CUT) };
            let errors = unit::failed_start();
            format!("{values}{renewal}{MYSQLD}{FIND}{errors}{repeated}{UNSTARTED}{UNCUT}{cut}")
        }
        RewindCommand::RenewIdentity { next } => {
            format!("{}{MYSQLD}{FIND}renew_identity\n", renewal(next))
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
        RewindCommand::RenewIdentity { next } => format!("write {}", identity::as_variable(next)),
    }
}
