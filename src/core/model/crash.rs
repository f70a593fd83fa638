//! The loss that a crash can cause on a server that does not flush its logs at each commit.

use serde::{Deserialize, Serialize};

use super::{FileEnd, ServerFacts, Trail};

/// How far a commit has brought the redo log when the client gets OK.
/// **Source:** MySQL manual and MariaDB knowledge base, `innodb_flush_log_at_trx_commit`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Redo {
    /// The disk has it.
    Flushed,
    /// The host's page cache has it: the value 2.
    Written,
    /// Only mysqld has it: the value 0.
    Buffered,
}

/// How a mysqld process has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ending {
    Shutdown,
    /// mysqld has crashed, and its host has stayed up.
    Crash,
    /// The host has restarted, or the managers cannot rule that out.
    PowerLoss,
}

/// One mysqld process that a manager has seen with relaxed flushing. The fields have the weakest values that were seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Relaxed {
    /// Its start, in seconds since 1970 by its host's clock.
    pub started_at: u64,
    /// The number of its server's transactions when it was first seen so.
    pub transactions: u64,
    pub redo: Redo,
    /// `sync_binlog` was not 1.
    pub is_binlog_unsynced: bool,
    /// Its uptime when it was seen to flush at each commit again.
    pub strict_since: Option<u64>,
}

impl Relaxed {
    /// `None`: the process flushes at each commit, or its server cannot have a GTID without its rows.
    pub fn of(facts: &ServerFacts) -> Option<Self> {
        let redo = match facts.flush_log {
            0 => Redo::Buffered,
            2 => Redo::Written,
            _ => Redo::Flushed,
        };
        let is_binlog_unsynced = facts.sync_binlog != 1;
        let is_relaxed =
            (redo != Redo::Flushed || is_binlog_unsynced) && facts.log_bin && !facts.has_no_gtids();
        Some(Self {
            started_at: facts.conditions.started_at.filter(|_| is_relaxed)?,
            transactions: facts.executed.about(),
            redo,
            is_binlog_unsynced,
            strict_since: None,
        })
    }

    /// Whether InnoDB may lack commits that the binlog has. mysqld counts their GTIDs as executed.
    pub fn may_lose_rows(self, ending: Ending) -> bool {
        match ending {
            Ending::Shutdown => false,
            Ending::Crash => self.redo == Redo::Buffered,
            Ending::PowerLoss => self.redo != Redo::Flushed,
        }
    }

    /// Whether the binlog may lack commits that a replica has received.
    pub fn may_lose_binlog(self, ending: Ending) -> bool {
        self.is_binlog_unsynced && ending == Ending::PowerLoss
    }

    /// The worst end of this process and of the later ones. `trail` has the binlog files of the running server, and `booted_at`
    /// is the start of its host.
    pub fn ending(self, trail: Option<&Trail>, booted_at: Option<u64>) -> Ending {
        match (trail.is_some_and(|it| self.was_shut_down(it)), booted_at) {
            (true, _) => Ending::Shutdown,
            (false, Some(at)) if at <= self.started_at => Ending::Crash,
            (false, _) => Ending::PowerLoss,
        }
    }

    /// Goes back through the ended processes, up to the one that had logged the server's transactions of that time.
    fn was_shut_down(self, trail: &Trail) -> bool {
        let mut is_proved = false;
        let mut processes = trail.files.split_inclusive(|it| it.end != FileEnd::Rotated).rev();
        let Some(mut later) = processes.next().map(|it| it[0].previous.about()) else {
            return false;
        };
        for files in processes {
            is_proved = files[files.len() - 1].end == FileEnd::Stopped;
            let before = files[0].previous.about();
            if !is_proved || before < later && before <= self.transactions {
                break;
            }
            later = before;
        }
        is_proved
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{GtidSet, LogFile};
    use FileEnd::{Current, Rotated, Stopped, Torn};

    const RELAXED: Relaxed = Relaxed {
        started_at: 100,
        transactions: 20,
        redo: Redo::Written,
        is_binlog_unsynced: false,
        strict_since: None,
    };

    fn ending(files: &[(u64, FileEnd)], booted_at: Option<u64>) -> Ending {
        let file = |&(before, end): &(u64, FileEnd)| LogFile {
            path: String::new(),
            previous: GtidSet::run("3e11fa47-71ca-11e1-9e33-c80aa9429562", 1, before),
            end,
        };
        let trail = Trail { files: files.iter().map(file).collect(), ..Trail::default() };
        RELAXED.ending(Some(&trail), booted_at)
    }

    #[test]
    fn shutdown_counts_only_if_no_process_has_crashed_since_the_relaxed_one_began() {
        let cases: [(&[(u64, FileEnd)], Ending); 6] = [
            (&[(1, Torn), (10, Rotated), (25, Stopped), (30, Current)], Ending::Shutdown),
            (&[(10, Stopped), (30, Rotated), (40, Current)], Ending::Shutdown),
            (&[(10, Torn), (30, Current)], Ending::Crash),
            (&[(10, Torn), (30, Stopped), (40, Current)], Ending::Crash),
            (&[(10, Torn), (20, Stopped), (20, Current)], Ending::Crash),
            (&[(30, Current)], Ending::Crash),
        ];
        for (files, wanted) in cases {
            assert_eq!(ending(files, Some(50)), wanted, "{files:?}");
        }
        assert_eq!(RELAXED.ending(None, Some(50)), Ending::Crash);
    }

    #[test]
    fn value_2_loses_rows_only_if_the_host_may_have_restarted() {
        let loses =
            |booted_at| RELAXED.may_lose_rows(ending(&[(10, Torn), (30, Current)], booted_at));
        assert_eq!([loses(Some(100)), loses(Some(101)), loses(None)], [false, true, true]);
        assert!(Relaxed { redo: Redo::Buffered, ..RELAXED }.may_lose_rows(Ending::Crash));
        assert!(!Relaxed { redo: Redo::Flushed, ..RELAXED }.may_lose_rows(Ending::PowerLoss));
    }
}
