//! The slow audits of a server: its host over SSH, and its tables and errant transactions over SQL.

use std::sync::Arc;

use conclave_core::{
    decide::{ClusterView, errant, view::place},
    model::{
        ClusterName, DataReport, GtidSet, HostFault, HostReport, Micros, Millis, Mono, ServerName,
    },
    ports::{Clock, Place},
    state::ClusterState,
};

use super::{
    live::Live,
    probe::{State, Supervisor},
};
use crate::adapters::{clock::SystemClock, mysql::MysqlPort, ssh::SshPort};

const TICK: Millis = Millis(250);
const STRETCHED_TICK: Millis = Millis(10_000);
const HOST_PATIENCE: Micros = Micros(5_000_000);
const DATA_PATIENCE: Micros = Micros(30_000_000);

/// The leader's pauses between two checks of a host, and between two readings of a server's data.
const HOST: Millis = Millis(15_000);
const DATA: Millis = Millis(5_000);

/// A follower's pause, and the longest stretched one.
const SELDOM: Millis = Millis(600_000);

/// The pause after a check of a host that has failed or found a fault.
const SOON: Millis = Millis(5_000);

/// The pause after a reading of a server's data is at least this many times its duration.
const DATA_SHARE: u64 = 200;

/// Audits one server, and notes the findings.
pub(super) struct Inspector<'a> {
    pub(super) live: &'a Live,
    pub(super) mysql: &'a Arc<MysqlPort>,
    pub(super) remote: &'a Arc<SshPort>,
}

/// The last reading of a server's errant transactions.
#[derive(Default)]
pub(super) struct Read {
    /// The transactions that were read, and the harmless ones among them.
    found: Option<(GtidSet, GtidSet)>,
    /// The newest try has failed. The next one waits for its turn.
    has_failed: bool,
}

impl Supervisor {
    /// A server's files can move only while it is down, so its host is also checked after each restart. A step may have
    /// changed the host too.
    pub(super) async fn inspections(
        &self,
        state: &State,
        cluster: &ClusterName,
        server: &ServerName,
    ) {
        let inspector = Inspector { live: &self.live, mysql: &self.mysql, remote: &self.remote };
        let (mut host_due, mut data_due, mut host_at) =
            (Mono::default(), Mono::default(), Mono::default());
        let (mut uptime, mut was_leader, mut read) = (0, false, Read::default());
        self.live.begin_audits(cluster, server);
        loop {
            let Some(agreed) = state.borrow().clusters.get(cluster).cloned() else { return };
            let is_leader = self.is_leader();
            if let Some(now) =
                self.live.uptime(cluster, server).filter(|_| agreed.attempt.is_none())
            {
                let is_new = std::mem::replace(&mut uptime, now) > now || is_leader && !was_leader;
                was_leader = is_leader;
                let (has_stepped, errant) = self.live.with_probes(cluster, |seen| {
                    (seen.ended.values().any(|at| *at > host_at), errant_of(&agreed, seen, server))
                });
                let began = SystemClock.now();
                if is_leader
                    && (is_new
                        || began >= data_due
                        || !read.has_failed && read.is_outdated_by(&errant))
                {
                    Box::pin(inspector.data(&agreed, server, &mut read)).await;
                    let share = Micros(SystemClock.now().since(began).0 * DATA_SHARE);
                    data_due = began.plus(share.max(self.pace.stretched_far(DATA, SELDOM).into()));
                }
                if is_new || has_stepped || began >= host_due {
                    host_at = SystemClock.now();
                    host_due =
                        host_at.plus(match Box::pin(inspector.host(&agreed, server)).await {
                            true if is_leader => self.pace.stretched_far(HOST, SELDOM),
                            true => SELDOM,
                            false => SOON,
                        });
                }
            }
            drop(agreed);
            self.pace.routine(self.pace.stretched(TICK, STRETCHED_TICK)).await;
        }
    }
}

impl Read {
    /// A set that has only grown is not read again if one of its transactions changes rows.
    fn is_outdated_by(&self, errant: &GtidSet) -> bool {
        let covers = |(read, harmless): &(GtidSet, GtidSet)| {
            errant.is_subset(read) || !read.minus(harmless).common(errant).is_empty()
        };
        !errant.is_empty() && !self.found.as_ref().is_some_and(covers)
    }
}

/// MySQL's errant transactions on a replica. Transactions from the primary's own source are errant only for a moment.
fn errant_of(cluster: &ClusterState, seen: &ClusterView, server: &ServerName) -> GtidSet {
    let primary = cluster.primary().filter(|it| *it != server).and_then(|it| seen.last_answer(it));
    let found = primary.zip(seen.last_facts(server)).map(|(primary, facts)| {
        errant::of(primary, facts).minus(&primary.received_from_outside()).common(&facts.executed)
    });
    found.filter(GtidSet::is_exact).unwrap_or_default()
}

impl Inspector<'_> {
    pub(super) async fn data(&self, cluster: &ClusterState, server: &ServerName, read: &mut Read) {
        let (name, began) = (&cluster.definition.name, SystemClock.now());
        let Some(at) = place(cluster, server) else { return };
        let deadline = began.plus(DATA_PATIENCE);
        let tables = self.mysql.nontransactional_tables(&at, deadline).await;
        let errant = self.live.with_probes(name, |seen| errant_of(cluster, seen, server));
        if read.is_outdated_by(&errant) {
            let harmless = self.mysql.harmless(&at, &errant, deadline).await;
            read.has_failed = harmless.is_err();
            read.found = harmless.ok().map(|it| (errant, it)).or(read.found.take());
        }
        let report = DataReport {
            tables: tables.unwrap_or_default(),
            harmless: read.found.clone().map(|it| it.1),
        };
        self.live.audited(name, server, |audit| audit.data = Some((began, report)));
    }

    /// Returns whether the host has no fault.
    pub(super) async fn host(&self, cluster: &ClusterState, server: &ServerName) -> bool {
        let Some(at) = defined(cluster, server) else { return true };
        let began = SystemClock.now();
        let Some(report) = self.check_host(cluster, &at).await else { return false };
        let is_fine = report.faults.is_empty();
        self.live.audited(&at.cluster, server, |audit| {
            (audit.host, audit.host_at) = (Some(report), began)
        });
        is_fine
    }

    /// mysqld is also missing from its host if it dies during the check. So that finding counts only if the
    /// server answers again, and a second check repeats it while the server still answers afterwards.
    async fn check_host(&self, cluster: &ClusterState, at: &Place) -> Option<HostReport> {
        let scans_tables = self.live.with_probes(&at.cluster, |seen| {
            let data = seen.audits.get(&at.server.name).and_then(|audit| audit.data.as_ref());
            data.is_none_or(|(_, data)| data.tables.is_none())
        });
        let ask =
            async || self.mysql.whereabouts(at, SystemClock.now().plus(HOST_PATIENCE)).await.ok();
        let check = async || {
            self.remote
                .audit_host(at, &ask().await?, (&cluster.vips(), scans_tables), HOST_PATIENCE)
                .await
                .ok()
        };
        let is_doubtful = |fault: &HostFault| {
            matches!(
                fault,
                HostFault::OtherHost | HostFault::DataDirUnknown | HostFault::OtherUnit { .. }
            )
        };
        let first = check().await?;
        if !first.faults.iter().any(is_doubtful) {
            return Some(first);
        }
        let second = check().await?;
        ask().await.map(|_| second)
    }
}

/// A server with SSH, as its definition has it.
fn defined(cluster: &ClusterState, name: &ServerName) -> Option<Place> {
    let server = cluster.definition.server(name).filter(|server| server.ssh.is_some())?.clone();
    Some(Place { server, ..place(cluster, name)? })
}
