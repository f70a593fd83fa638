//! The names of log files on a host, and the errors of reading them.

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use conclave_binlog::LogFile;
use conclave_core::{
    model::Micros,
    ports::{PortError, RescueOrder, Trouble},
};

/// Whether mysqld may run while its files are listed.
#[derive(Clone, Copy)]
pub(super) enum Mysqld {
    Gone,
    Any,
}

/// The log of one index file.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Listed {
    pub(super) index: String,
    pub(super) lines: Vec<u8>,
    pub(super) dir: String,
    pub(super) files: Vec<LogFile>,
}

/// All files that were listed, by their full paths.
pub(super) fn by_path(there: &[Listed]) -> Vec<LogFile> {
    let of = |log: &Listed| {
        let name = |file: &LogFile| format!("{}/{}", log.dir, file.name);
        log.files.iter().map(|file| LogFile { name: name(file), len: file.len }).collect::<Vec<_>>()
    };
    there.iter().flat_map(of).collect()
}

pub(super) fn answered(why: impl std::fmt::Display) -> PortError {
    PortError::not_done(Trouble::Answered, why)
}

pub(super) fn unreadable(label: &str, fault: &impl std::fmt::Display) -> PortError {
    answered(format!("read the binary log on {label}: {fault}"))
}

pub(super) fn seconds(patience: Micros) -> Duration {
    Duration::from_micros(patience.0)
}

/// Of the next upload of this manager's.
static NUMBER: AtomicU64 = AtomicU64::new(1);

/// How the files of one rescue are called, beside the relay logs.
pub(super) struct Names {
    /// What they all begin with.
    pub(super) prefix: String,
    /// What is on its way there.
    pub(super) upload: String,
    /// Whose it is: the leader's of that term.
    pub(super) term: u64,
}

impl Names {
    pub(super) fn of(order: &RescueOrder) -> Result<Self, PortError> {
        let Some((dir, _)) = order.relay_log.rsplit_once('/').filter(|(dir, _)| !dir.is_empty())
        else {
            let (server, found) = (&order.to.server.name, &order.relay_log);
            return Err(answered(format!(
                "{server} does not report the directory of its relay logs: the path is {found:?}"
            )));
        };
        let token = order.token;
        let prefix = format!("{dir}/conclave-rescue.e{}-{}", token.epoch, token.seq);
        // One that was given up may still be on its way to being removed.
        let number = NUMBER.fetch_add(1, Ordering::Relaxed);
        let upload = format!("{prefix}.{number}.t{}.upload", token.term);
        Ok(Self { prefix, upload, term: token.term.0 })
    }
}
