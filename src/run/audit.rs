//! The audit loops of one manager. For each server they ask for its blockages every second, for its setup
//! every five seconds, and check its host now and then.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use conclave_core::{
    decide::view::place,
    model::{ClusterName, HostFault, HostReport, Micros, Millis, ServerName},
    ports::{Clock, Place},
    state::{ClusterState, GroupState},
};
use tokio::sync::watch;

use super::probe::Supervisor;
use crate::adapters::clock::SystemClock;

const PAUSE: Millis = Millis(1000);
/// The setup is asked for in one of so many audits.
const SETUP_EVERY: u64 = 5;
const PATIENCE: Micros = Micros(3_000_000);
/// Pause after a check of a host that found nothing wrong, and after any other.
const HOST_AGAIN: Micros = Micros(600_000_000);
const HOST_SOON: Micros = Micros(5_000_000);

type State = watch::Receiver<Arc<GroupState>>;

impl Supervisor {
    pub(super) async fn audits(&self, state: &State, cluster: &ClusterName, server: &ServerName) {
        tokio::join!(
            self.audit_server(state, cluster, server),
            self.audit_host(state, cluster, server)
        );
    }

    async fn audit_server(&self, state: &State, cluster: &ClusterName, server: &ServerName) {
        for round in 0.. {
            let group = state.borrow().clone();
            let Some((agreed, at)) =
                group.get(cluster).and_then(|it| Some((it, place(it, server)?)))
            else {
                return;
            };
            let began = SystemClock.now();
            match self.mysql.blockages(&at, began.plus(PATIENCE)).await {
                Ok(found) => self.live.audited(cluster, server, |audit| audit.record(began, found)),
                Err(error) => tracing::debug!(%cluster, %server, %error, "no audit"),
            }
            if round % SETUP_EVERY == 0 {
                let accounts: BTreeSet<&str> = agreed
                    .definition
                    .servers
                    .iter()
                    .map(|it| it.replication_account.as_str())
                    .collect();
                let began = SystemClock.now();
                if let Ok(setup) = self.mysql.setup(&at, &accounts, began.plus(PATIENCE)).await {
                    self.live.audited(cluster, server, |audit| audit.setup = Some((began, setup)));
                }
            }
            drop(group);
            self.pace.rest(PAUSE).await;
        }
    }

    /// A server's files can move only while it is down, so its host is checked again after each restart.
    async fn audit_host(&self, state: &State, cluster: &ClusterName, server: &ServerName) {
        let (mut due, mut uptime) = (SystemClock.now(), 0);
        // This loop begins anew with each definition, which may have corrected the earlier findings.
        self.live.audited(cluster, server, |audit| audit.host = None);
        loop {
            let group = state.borrow().clone();
            let Some(agreed) = group.get(cluster) else { return };
            let Some(at) = defined(agreed, server) else { return };
            let now = self.live.uptime(cluster, server).filter(|_| agreed.attempt.is_none());
            if let Some(now) = now
                && (std::mem::replace(&mut uptime, now) > now || SystemClock.now() >= due)
            {
                let report = self.check_host(agreed, &at).await;
                let is_fine = report.as_ref().is_some_and(|report| report.faults.is_empty());
                due = SystemClock.now().plus(if is_fine { HOST_AGAIN } else { HOST_SOON });
                if report.is_some() {
                    self.live.audited(cluster, server, |audit| audit.host = report);
                }
            }
            drop(group);
            tokio::time::sleep(Duration::from_millis(PAUSE.0 / 4)).await;
        }
    }

    /// mysqld is also missing from its host if it dies during the check. So that finding counts only if the
    /// server answers again, and a second check repeats it while the server still answers afterwards.
    async fn check_host(&self, cluster: &ClusterState, at: &Place) -> Option<HostReport> {
        let ask = async || self.mysql.whereabouts(at, SystemClock.now().plus(PATIENCE)).await.ok();
        let check = async || {
            self.remote.check_host(at, &ask().await?, &cluster.vips(), PATIENCE).await.ok()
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
