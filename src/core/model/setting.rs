//! Settings of a server that `quorum` mode rests on (docs/internals/quorum-requirements.md), each with the one value that
//! it has to have.

use serde::{Deserialize, Serialize};

use super::{Boot, SemiSync, ServerFacts};

/// One of them. All can be set over SQL and outlive a restart (`SET PERSIST`, `INSTALL PLUGIN`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Setting {
    /// It can wait for acknowledgements, and give them. First, as other settings are these plugins'.
    Plugins,
    /// A commit is in the binary log on disk before anybody acknowledges it.
    SyncBinlog,
    /// A commit is in the redo log on disk.
    FlushLog,
    /// What was received is in the relay log on disk before it is acknowledged.
    SyncRelayLog,
    /// It boots read-only: the managers open the primary, nobody else does.
    BootReadOnly,
    /// It boots without replicating.
    SkipReplicaStart,
    /// A commit waits before anybody sees it.
    WaitPoint,
    /// A commit waits although no acker is connected.
    WaitNoReplica,
    /// A commit waits however long it takes.
    Timeout,
    /// A replica waits for nobody: its applier would hang.
    SourceOff,
    /// `STOP REPLICA` does not end before what it stops has stopped.
    StopTimeout,
}

impl Setting {
    /// The semi-sync plugins, with their files.
    pub const PLUGINS: [(&str, &str); 2] = [
        ("rpl_semi_sync_source", "semisync_source.so"),
        ("rpl_semi_sync_replica", "semisync_replica.so"),
    ];

    /// All of them.
    pub const ALL: [Setting; 11] = [
        Setting::Plugins,
        Setting::SyncBinlog,
        Setting::FlushLog,
        Setting::SyncRelayLog,
        Setting::BootReadOnly,
        Setting::SkipReplicaStart,
        Setting::WaitPoint,
        Setting::WaitNoReplica,
        Setting::Timeout,
        Setting::SourceOff,
        Setting::StopTimeout,
    ];

    /// The system variables with their values.
    pub fn variables(self) -> &'static [(&'static str, &'static str)] {
        match self {
            Setting::Plugins => &[],
            Setting::SyncBinlog => &[("sync_binlog", "1")],
            Setting::FlushLog => &[("innodb_flush_log_at_trx_commit", "1")],
            Setting::SyncRelayLog => &[("sync_relay_log", "1")],
            Setting::BootReadOnly => &[("read_only", "ON"), ("super_read_only", "ON")],
            Setting::SkipReplicaStart => &[("skip_replica_start", "ON")],
            Setting::WaitPoint => &[("rpl_semi_sync_source_wait_point", "AFTER_SYNC")],
            Setting::WaitNoReplica => &[("rpl_semi_sync_source_wait_no_replica", "ON")],
            Setting::Timeout => &[("rpl_semi_sync_source_timeout", "4294967295")],
            Setting::SourceOff => &[("rpl_semi_sync_source_enabled", "OFF")],
            Setting::StopTimeout => &[("rpl_stop_replica_timeout", "31536000")],
        }
    }

    /// It says how the server comes up; what is in force now is not touched.
    pub fn is_of_boot(self) -> bool {
        match self {
            Setting::BootReadOnly | Setting::SkipReplicaStart => true,
            Setting::Plugins
            | Setting::StopTimeout
            | Setting::SyncBinlog
            | Setting::FlushLog
            | Setting::SyncRelayLog
            | Setting::WaitPoint
            | Setting::WaitNoReplica
            | Setting::Timeout
            | Setting::SourceOff => false,
        }
    }

    /// The statements that make it last on MySQL 8.4.
    pub fn statements(self) -> Vec<String> {
        super::Syntax::default().statements(self)
    }

    /// Whether a server has it, as far as the server tells.
    pub fn is_met(self, facts: &ServerFacts) -> bool {
        let semi_sync = facts.semi_sync.as_ref();
        let source = |is_so: fn(&SemiSync) -> bool| semi_sync.is_some_and(is_so);
        match self {
            Setting::Plugins => source(|s| s.has_source && s.has_replica),
            Setting::SyncBinlog => facts.sync_binlog == 1,
            Setting::FlushLog => facts.flush_log == 1,
            Setting::SyncRelayLog => facts.sync_relay_log == 1,
            Setting::BootReadOnly => facts.boot == Boot::ReadOnly,
            Setting::SkipReplicaStart => facts.skips_replica_start,
            Setting::WaitPoint => source(|s| s.after_sync),
            Setting::WaitNoReplica => source(|s| s.wait_no_replica),
            Setting::Timeout => source(|s| s.timeout_ms >= SemiSync::LONG_MS),
            Setting::SourceOff => !source(|s| s.source_enabled),
            Setting::StopTimeout => facts.stop_timeout_s.is_none_or(|found| found >= 31_536_000),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_are_set_for_good_and_those_of_boot_for_the_next_start_only() {
        let said: Vec<String> = Setting::ALL.into_iter().flat_map(Setting::statements).collect();
        let wanted = [
            "INSTALL PLUGIN rpl_semi_sync_source SONAME 'semisync_source.so'",
            "INSTALL PLUGIN rpl_semi_sync_replica SONAME 'semisync_replica.so'",
            "SET PERSIST sync_binlog = 1",
            "SET PERSIST innodb_flush_log_at_trx_commit = 1",
            "SET PERSIST sync_relay_log = 1",
            "SET PERSIST_ONLY read_only = ON, PERSIST_ONLY super_read_only = ON",
            "SET PERSIST_ONLY skip_replica_start = ON",
            "SET PERSIST rpl_semi_sync_source_wait_point = 'AFTER_SYNC'",
            "SET PERSIST rpl_semi_sync_source_wait_no_replica = ON",
            "SET PERSIST rpl_semi_sync_source_timeout = 4294967295",
            "SET PERSIST rpl_semi_sync_source_enabled = OFF",
            "SET PERSIST rpl_stop_replica_timeout = 31536000",
        ];
        assert_eq!(said, wanted);
    }
}
