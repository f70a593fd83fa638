//! The slow audits of a server: its host over SSH, and its setup, tables and errant transactions over SQL.

use std::sync::Arc;

use conclave_core::{
    decide::{ClusterView, rules::server::errant, view::place},
    model::{
        AuditKind, ClusterName, DataReport, GtidSet, HostFault, HostReport, Micros, Mono,
        OptionalCheck, ServerName,
    },
    observe::schedule::{
        Routes, audits,
        durations::{AUDIT_DEADLINE, DATA_AUDIT_DEADLINE, HOST_AUDIT_DEADLINE, START_CHECK},
    },
    ports::{Clock, Place, PortError},
    state::{ClusterState, Standing},
};

use super::{
    live::Live,
    probe::{State, Supervisor},
};
use crate::{
    adapters::{
        mysql::MysqlPort,
        names,
        ssh::{Scope, SshPort},
    },
    clock::SystemClock,
};

/// The oldest start of a fenced unit that counts as a request.
const RECENT_START: Micros = Micros(20_000_000);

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
    /// See [`DataReport::inert`].
    inert: GtidSet,
    /// The newest try has failed. The next one waits for its turn.
    has_failed: bool,
}

impl Supervisor {
    pub(super) fn inspector(&self) -> Inspector<'_> {
        Inspector { live: &self.live, mysql: &self.mysql, remote: &self.remote }
    }

    /// A server's files can move only while it is down, so its host is also checked after each restart. A step may have
    /// changed the host too.
    pub(super) async fn inspections(
        &self,
        state: &State,
        cluster: &ClusterName,
        server: &ServerName,
    ) {
        let inspector = self.inspector();
        let (mut host_due, mut data_due, mut host_at) =
            (Mono::default(), Mono::default(), Mono::default());
        let (mut uptime, mut was_leader, mut read) = (0, false, Read::default());
        let (mut routes, mut start_due) = (Routes::default(), Mono::default());
        let (mut paused_at, mut was_down) = (Mono::default(), false);
        self.live.begin_audits(cluster, server);
        loop {
            let Some(agreed) = state.borrow().clusters.get(cluster).cloned() else { return };
            let is_leader = self.is_leader();
            if let Some(now) =
                self.live.uptime(cluster, server).filter(|_| agreed.attempt.is_none())
            {
                let is_new = std::mem::replace(&mut uptime, now) > now || is_leader && !was_leader;
                was_leader = is_leader;
                if is_new || host_at == Mono::default() {
                    routes = self.known_routes(cluster, server);
                }
                let (has_stepped, errant) = self.live.with_probes(cluster, |seen| {
                    (seen.ended.values().any(|at| *at > host_at), errant_of(&agreed, seen, server))
                });
                let has_forgotten = self.live.with_probes(cluster, |seen| {
                    seen.last_answer(server).is_some_and(|it| read.keep_only(&it.executed))
                });
                if has_forgotten {
                    self.live.audited(cluster, server, |audit| {
                        audit.data.iter_mut().for_each(|(_, report)| read.tell(report));
                    });
                }
                let began = SystemClock.now();
                if is_leader
                    && (is_new
                        || began >= data_due
                        || !read.has_failed && read.is_outdated_by(&errant))
                {
                    let is_urgent = Box::pin(inspector.data(&agreed, server, &mut read)).await;
                    let took = if is_urgent { Micros(0) } else { SystemClock.now().since(began) };
                    let has_failed = self.live.with_probes(cluster, |seen| {
                        seen.audits
                            .get(server)
                            .is_some_and(|it| it.failure(AuditKind::Data).is_some())
                    });
                    // The pause grows with the audit's duration. A timeout must not leave the tables unknown for hours.
                    let took = if has_failed { took.min(Micros(1_000_000)) } else { took };
                    data_due = began.plus(audits::data(took, self.pace.now()));
                }
                if is_new || has_stepped || began >= host_due {
                    host_at = SystemClock.now();
                    let is_fine = Box::pin(inspector.host(&agreed, server)).await;
                    Box::pin(inspector.resolve(&agreed, server)).await;
                    // Another program may answer a step some seconds later, for example by taking a VIP back.
                    host_due = host_at.plus(audits::host(
                        is_fine == Some(true) && !has_stepped,
                        is_leader,
                        self.pace.now(),
                    ));
                }
                Box::pin(self.try_route(&agreed, server, &mut routes)).await;
            }
            if agreed.pause.is_some() {
                paused_at = SystemClock.now();
            }
            let is_down = self.live.uptime(cluster, server).is_none();
            let is_news = std::mem::replace(&mut was_down, is_down) != is_down;
            if is_news || SystemClock.now() >= start_due {
                let age = SystemClock.now().since(paused_at).min(RECENT_START);
                Box::pin(inspector.skipped_start(&agreed, server, (is_leader, age))).await;
                Box::pin(inspector.last_start(&agreed, server, is_leader)).await;
                start_due = SystemClock.now().plus(START_CHECK);
            }
            drop(agreed);
            self.pace.routine(audits::inspection_check(self.pace.now())).await;
            self.yield_check(state, cluster).await;
        }
    }
}

impl Read {
    /// Forgets the transactions that the server no longer has, because it uses their numbers again. Returns whether there are any.
    fn keep_only(&mut self, executed: &GtidSet) -> bool {
        let Some((read, harmless)) = self.found.as_mut().filter(|it| !it.0.is_subset(executed))
        else {
            return false;
        };
        for set in [read, harmless, &mut self.inert] {
            *set = set.common(executed);
        }
        true
    }

    fn tell(&self, report: &mut DataReport) {
        (report.harmless, report.inert) = (self.found.clone().map(|it| it.1), self.inert.clone());
    }

    /// A set that has only grown is not read again if one of its transactions changes rows.
    fn is_outdated_by(&self, errant: &GtidSet) -> bool {
        let covers = |(read, harmless): &(GtidSet, GtidSet)| {
            errant.is_subset(read) || !read.minus(harmless).common(errant).is_empty()
        };
        !errant.is_empty() && !self.found.as_ref().is_some_and(covers)
    }
}

/// The errant transactions on a replica. Transactions from the primary's own source are errant only for a moment.
fn errant_of(cluster: &ClusterState, seen: &ClusterView, server: &ServerName) -> GtidSet {
    let primary = cluster.primary().filter(|it| *it != server).and_then(|it| seen.last_answer(it));
    let found = primary.zip(seen.answer_if_up(server)).map(|(primary, facts)| {
        errant::of(primary, facts).minus(&primary.received_from_outside()).common(&facts.executed)
    });
    found.unwrap_or_default().minus(&cluster.accepted)
}

impl Inspector<'_> {
    pub(super) async fn setup(&self, cluster: &ClusterState, server: &ServerName) {
        let Some(at) = place(cluster, server) else { return };
        let (accounts, began) = (cluster.definition.replication_accounts(), SystemClock.now());
        match self.mysql.setup(&at, &accounts, began.plus(AUDIT_DEADLINE)).await {
            Ok(setup) => {
                self.live.audited(&at.cluster, server, |audit| audit.record_setup(began, setup))
            }
            Err(error) => self.fail(&at, AuditKind::Setup, began, error),
        }
    }

    /// A server that does not answer its probes has a problem of its own, and its last evidence still serves a failover.
    pub(super) fn fail(&self, at: &Place, kind: AuditKind, began: Mono, error: impl ToString) {
        let (cluster, server, why) = (&at.cluster, &at.server.name, error.to_string());
        tracing::debug!(%cluster, %server, ?kind, why, "an audit has failed");
        if self.live.uptime(cluster, server).is_some() {
            self.live.audited(cluster, server, |audit| audit.fail(kind, began, why));
        }
    }

    /// Returns whether a failed audit is to be repeated soon, because its last result has not expired yet.
    pub(super) async fn data(
        &self,
        cluster: &ClusterState,
        server: &ServerName,
        read: &mut Read,
    ) -> bool {
        let (name, began) = (&cluster.definition.name, SystemClock.now());
        let Some(at) = place(cluster, server) else { return false };
        let deadline = began.plus(DATA_AUDIT_DEADLINE);
        let tables = match cluster.definition.policy.skip_checks.contains(&OptionalCheck::Tables) {
            true => Ok((None, None)),
            false => self.mysql.engines(&at, deadline).await.map(|it| (it.0, Some(it.1))),
        };
        let errant = self.live.with_probes(name, |seen| errant_of(cluster, seen, server));
        if read.is_outdated_by(&errant) {
            let harmless = self.mysql.harmless(&at, &errant, deadline).await;
            read.has_failed = harmless.is_err();
            if let Ok((harmless, inert)) = harmless {
                (read.found, read.inert) = (Some((errant.clone(), harmless)), inert);
            }
        }
        let (harmless, inert) = (read.found.clone().map(|it| it.1), read.inert.clone());
        let tables = tables.map_err(|error| self.fail(&at, AuditKind::Data, began, error));
        let mut is_urgent = false;
        self.live.audited(name, server, |audit| match (tables, &mut audit.data) {
            (_, Some((other, _))) if *other > began => {}
            (Ok((tables, blackholes)), data) => {
                *data = Some((
                    began,
                    DataReport { tables, blackholes, harmless, inert, examined: errant },
                ));
                audit.succeed(AuditKind::Data);
            }
            // The host's audit then looks for the tables, and the record stands in until it has.
            (Err(()), data) => {
                let at = data.as_ref().map_or(began, |it| it.0);
                let blackholes = data.take().and_then(|it| it.1.blackholes);
                *data = Some((
                    at,
                    DataReport { tables: None, blackholes, harmless, inert, examined: errant },
                ));
                is_urgent =
                    audit.failure(AuditKind::Data).is_some_and(|(_, has_expired)| !has_expired);
            }
        });
        is_urgent
    }

    /// Notes whether the unit of a former primary that healing has left down was asked to start. A stop after that start leaves no trace,
    /// so the start must be younger than `age`, which does not reach back into a pause.
    async fn skipped_start(
        &self,
        cluster: &ClusterState,
        server: &ServerName,
        (is_leader, age): (bool, Micros),
    ) {
        let name = &cluster.definition.name;
        let is_left_down = cluster.members.get(server).is_some_and(|it| {
            matches!(it.standing, Standing::Former { .. }) && it.rejoin.is_none()
        });
        let (was_skipped, has_login) = self.live.with_probes(name, |seen| {
            (seen.skipped_starts.contains(server), seen.logins.get(server) == Some(&Ok(())))
        });
        let is_due = is_leader
            && is_left_down
            && has_login
            && cluster.definition.policy.heal
            && cluster.attempt.is_none()
            && cluster.pause.is_none()
            && self.live.uptime(name, server).is_none();
        let at = defined(cluster, server).filter(|_| is_due);
        let is_skipped = match at.as_ref().and_then(|it| Some((it, it.server.service.as_ref()?))) {
            Some((at, unit)) => {
                let deadline = SystemClock.now().plus(HOST_AUDIT_DEADLINE);
                self.remote.has_skipped_start(at, (unit, age), deadline).await
            }
            None => false,
        };
        if is_skipped != was_skipped {
            self.live.with(name, |seen| {
                seen.skipped_starts.retain(|it| it != server);
                seen.skipped_starts.extend(is_skipped.then(|| server.clone()));
            });
        }
    }

    /// Notes whether a server that does not answer is starting, and why its last start has failed, whoever has asked for it.
    async fn last_start(&self, cluster: &ClusterState, server: &ServerName, is_leader: bool) {
        let name = &cluster.definition.name;
        let (had_failed, has_login) = self.live.with_probes(name, |seen| {
            (seen.failed_starts.contains_key(server), seen.logins.get(server) == Some(&Ok(())))
        });
        if !has_login {
            self.live.with(name, |seen| _ = seen.lives.remove(server));
        }
        let is_due = is_leader
            && has_login
            && cluster.attempt.is_none()
            && self.live.uptime(name, server).is_none();
        let began = SystemClock.now();
        let error = match defined(cluster, server).filter(|_| is_due) {
            Some(at) => {
                let (life, error) =
                    self.remote.last_start(&at, began.plus(HOST_AUDIT_DEADLINE)).await;
                self.live.with(name, |seen| _ = seen.lives.insert(server.clone(), (began, life)));
                error
            }
            None => None,
        };
        if had_failed || error.is_some() {
            self.live.with(name, |seen| {
                seen.failed_starts.remove(server);
                seen.failed_starts.extend(error.map(|it| (server.clone(), (began, it))));
            });
        }
    }

    /// Notes the addresses behind the names of a server's host and of the witnesses' hosts.
    async fn resolve(&self, cluster: &ClusterState, server: &ServerName) {
        let definition = &cluster.definition;
        let own = definition
            .server(server)
            .map(|it| (server, it.ssh.as_ref().map_or(&it.host, |ssh| &ssh.host)));
        for (name, host) in
            own.into_iter().chain(definition.policy.witnesses.iter().map(|it| (&it.name, &it.host)))
        {
            if let Ok(Ok(addresses)) =
                tokio::time::timeout(AUDIT_DEADLINE.into(), names::of_machine(host)).await
            {
                self.live.with(&definition.name, |seen| {
                    drop(seen.resolved.insert(name.clone(), addresses))
                });
            }
        }
    }

    /// Returns whether the host has no fault; `None`: the audit has failed.
    pub(super) async fn host(&self, cluster: &ClusterState, server: &ServerName) -> Option<bool> {
        // The audit of a host passes its token check, which writes a file.
        let Some(at) = defined(cluster, server).filter(|_| !cluster.definition.policy.watch_only)
        else {
            return Some(true);
        };
        let began = SystemClock.now();
        let found = self.check_host(cluster, &at).await;
        let mut report =
            found.map_err(|error| self.fail(&at, AuditKind::Host, began, error)).ok()?;
        let is_fine = report.faults.is_empty();
        self.live.audited(&at.cluster, server, |audit| {
            if audit.host_at <= began {
                report.set_routes(audit.host.take().unwrap_or_default().routes);
                (audit.host, audit.host_at) = (Some(report), began);
                audit.succeed(AuditKind::Host);
            }
        });
        Some(is_fine)
    }

    /// mysqld is also missing from its host if it dies during the check. So that finding counts only if the
    /// server answers again, and a second check repeats it while the server still answers afterwards.
    async fn check_host(
        &self,
        cluster: &ClusterState,
        at: &Place,
    ) -> Result<HostReport, PortError> {
        let skipped = &cluster.definition.policy.skip_checks;
        let scans_tables = !skipped.contains(&OptionalCheck::Tables)
            && self.live.with_probes(&at.cluster, |seen| {
                let data = seen.audits.get(&at.server.name).and_then(|audit| audit.data.as_ref());
                data.is_none_or(|(_, data)| data.tables.is_none())
            });
        let ask =
            async || self.mysql.whereabouts(at, SystemClock.now().plus(HOST_AUDIT_DEADLINE)).await;
        let check = async || {
            self.remote
                .audit_host(
                    at,
                    &ask().await?,
                    Scope {
                        vips: &cluster.vips(),
                        wakes_clients: cluster.definition.policy.wake_clients,
                        scans_tables,
                        sums_tables: (cluster.definition.policy.heal
                            || cluster.members.values().any(|it| it.standing != Standing::Member))
                            && !skipped.contains(&OptionalCheck::Tables),
                        calls_agents: !skipped.contains(&OptionalCheck::AddressAgents),
                    },
                    HOST_AUDIT_DEADLINE,
                )
                .await
        };
        let is_doubtful = |fault: &HostFault| {
            matches!(
                fault,
                HostFault::OtherHost | HostFault::DataDirUnknown | HostFault::OtherUnit { .. }
            )
        };
        let first = check().await?;
        if !first.faults.iter().any(is_doubtful) {
            return Ok(first);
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
