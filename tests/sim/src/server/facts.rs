//! What a probe of a model server sees.

use conclave_core::model::{
    Applier, Boot, Conditions, Inbound, LogPoint, ReplicaFacts, SemiSync, ServerFacts,
};

use super::{Link, Server, account};
use crate::{clock::Micros, disk::Channel, gtids::Gtids, sql::RETRY};

impl Server {
    /// What a look sees.
    pub fn facts(&self, now: Micros) -> ServerFacts {
        let mut facts = self.plain_facts(now);
        if self.goes_by_place {
            self.tell_places(&mut facts);
        }
        if self.config.is_mariadb {
            self.tell_as_mariadb(&mut facts);
        }
        facts
    }

    fn plain_facts(&self, now: Micros) -> ServerFacts {
        let config = &self.config;
        let mut purged = Gtids::default();
        purged.extend(self.binlog.iter().take(config.purged).copied());
        let stranger = self.semi.has_stranger.then(|| "repl_unknown".to_owned());
        let dumps = self.dumps.keys().map(|ix| account(*ix)).chain(stranger);
        let privileged =
            self.privileged_accounts().filter(|_| !self.privileged.is_disjoint(&self.clients));
        ServerFacts {
            uuid: self.uuid.clone(),
            version: "9.7.4".into(),
            server_id: conclave_core::model::identity::server_id(&self.uuid)
                .unwrap_or(self.ix as u32 + 1),
            uptime_seconds: (now.saturating_sub(self.started) + self.age) / 1_000_000,
            read_only: self.read_only,
            super_read_only: self.super_read_only
                || self.closing.is_some_and(|at| now.saturating_sub(at) <= RETRY),
            offline: self.offline,
            gtid_mode: true,
            log_bin: true,
            log_replica_updates: !config.logs_no_updates,
            sync_binlog: self.sync_binlog,
            flush_log: self.flush_log,
            sync_relay_log: 1,
            stop_timeout_s: Some(31_536_000),
            skips_replica_start: !config.replicates_at_boot || config.has_new_options,
            boot: match (config.has_new_options, self.boots_read_only) {
                (true, _) => Boot::Unknown,
                (false, true) => Boot::ReadOnly,
                (false, false) => Boot::Open,
            },
            inbound: Some(Inbound {
                dumps: dumps.clone().collect(),
                connected: dumps.collect(),
                locked: self.locked.iter().map(|ix| account(*ix)).collect(),
                privileged: privileged.collect(),
                ..Inbound::default()
            }),
            executed: self.executed(),
            purged: purged.set(&self.uuids),
            replica: self.link.as_ref().map(|link| self.link_facts(link)),
            rescue: self.rescue.as_ref().map(Channel::told),
            conditions: Conditions {
                were_threads_switched: config.were_threads_switched,
                is_read_locked: config.is_read_locked && !self.read_only,
                started_at: Some(self.started),
                applier_failed_at: self
                    .applier_failed_at
                    .filter(|_| !config.is_mariadb && self.link.is_some()),
                ..Conditions::default()
            },
            rescued_to: None,
            settings: conclave_core::model::ReplicaSettings {
                purges_relay_logs: self.config.is_mariadb,
                ..Default::default()
            },
            log_end: None,
            relay_log: "/data/relay".into(),
            semi_sync: Some(SemiSync {
                has_source: true,
                has_replica: true,
                source_enabled: self.semi.source,
                replica_enabled: self.semi.replica,
                replica_active: self.is_acker(),
                clients: self.semi_clients(),
                acks: self.semi.acks,
                timeout_ms: if config.has_short_timeout { 1000 } else { 86_400_000_000 },
                after_sync: true,
                wait_no_replica: !config.waits_only_with_replicas,
                has_fallen_back: self.semi.source && self.semi.has_fallen_back,
                waiting: self.waits.len() as u32,
                connected: None,
                has_old_names: false,
            }),
        }
    }

    /// The applications' accounts that `read_only` does not stop.
    pub(crate) fn privileged_accounts(&self) -> impl Iterator<Item = String> {
        self.config.has_privileged_account.then(|| "etl".to_owned()).into_iter()
    }

    /// The time that its applier needs for one transaction.
    pub(crate) fn apply_time(&self) -> Micros {
        self.apply_us + self.config.apply_delay
    }

    /// [It lags by what it still has to do; a server tells how old that is.]
    fn link_facts(&self, link: &Link) -> ReplicaFacts {
        // Behind a lock, each waiting transaction stands for a client's pause between two writes.
        let each = if self.config.is_read_locked { 100_000 } else { self.apply_time() };
        let lag_seconds = link.queue.len() as u64 * each / 1_000_000;
        let filter = self.config.has_filter.then_some("Replicate_Ignore_Table: app.w");
        ReplicaFacts {
            account: account(self.ix),
            source_host: link.source.0.clone(),
            source_port: link.source.1,
            source_uuid: link.source_uuid.clone(),
            receiver: link.receiver.clone(),
            receiver_error: link.error.clone(),
            applier: link.applier.clone(),
            retrieved: link.retrieved.set(&self.uuids),
            read_to: LogPoint {
                file: "binlog.000001".into(),
                position: link.read as u64 * 10_000 + self.config.partial_bytes,
            },
            applied_to: LogPoint::default(),
            is_untold: false,
            lag_seconds: (link.applier == Applier::On).then_some(lag_seconds),
            delay_seconds: if self.config.is_delayed { 3600 } else { 0 },
            until: None,
            heartbeats: link.heartbeats,
            auto_position: true,
            filters: filter.unwrap_or_default().into(),
            options: link.options.clone(),
        }
    }
}
