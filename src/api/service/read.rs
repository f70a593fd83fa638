//! The calls that change nothing.

use std::sync::Mutex;

use conclave_core::model::{ClusterName, Micros};
use tokio::runtime::{Handle, RuntimeFlavor};

use super::{Service, access::warn, document, error::ApiError};
use crate::api::{
    build, check,
    document::{FORMAT, HistoryDocument, StatusDocument},
    handle::{Findings, ManagerHandle, Pacing, Snapshot},
    pb::{CheckRequest, CheckWhat, ClusterRequest, Document, StatusRequest},
    report,
};

/// Runs work that grows with the number of clusters. The manager's other tasks move to another thread meanwhile, and
/// callers take turns, so that together they use one core at most.
fn aside<T>(work: impl FnOnce() -> T) -> T {
    static TURN: Mutex<()> = Mutex::new(());
    if !Handle::try_current().is_ok_and(|it| it.runtime_flavor() == RuntimeFlavor::MultiThread) {
        return work();
    }
    tokio::task::block_in_place(|| {
        let _turn = TURN.lock();
        work()
    })
}

impl<D: ManagerHandle> Service<D> {
    pub(super) fn local_status(
        &self,
        ask: &StatusRequest,
        notice: &str,
    ) -> Result<Document, ApiError> {
        let name = ClusterName::from(ask.cluster.as_str());
        if ask.cluster.is_empty() {
            return aside(|| {
                let snapshot = self.handle.snapshot_of(&name);
                self.status_of(&snapshot, snapshot.view.group.clusters.keys(), notice)
            });
        }
        self.known(&name)?;
        self.status_of(&self.handle.snapshot_of(&name), [&name], notice)
    }

    /// Copies the observations of one cluster at a time, which keeps the memory of a large group low.
    fn status_of<'a>(
        &self,
        group: &Snapshot,
        names: impl IntoIterator<Item = &'a ClusterName>,
        notice: &str,
    ) -> Result<Document, ApiError> {
        let clusters = names.into_iter().filter_map(|name| {
            let view = self.handle.snapshot_of(name).view;
            build::cluster(&view, name, &Findings::for_status(&view, name))
        });
        let mut status = build::status_with(group, clusters.collect(), notice);
        self.add_expiries(&mut status);
        self.add_pacing(&mut status);
        let mut pages = self.handle.pages();
        for manager in &mut status.group.managers {
            manager.page_url = pages.remove(&manager.id);
        }
        document(&status, status.exit_code)
    }

    /// Stretched probes are normal in a large group. Late ones are a warning.
    fn add_pacing(&self, status: &mut StatusDocument) {
        let mut late = Vec::new();
        for (id, Pacing { stretch_percent, delay_us }) in self.handle.pacing() {
            let Some(manager) = status.group.managers.iter_mut().find(|it| it.id == id) else {
                continue;
            };
            let factor = f64::from(100 + stretch_percent) / 100.0;
            manager.probe_stretch = (stretch_percent > 0).then_some(factor);
            manager.probe_delay_us = (delay_us > 0).then_some(delay_us);
            if delay_us > 0 {
                late.push(format!("{} late on manager {id}", Micros(delay_us)));
            }
        }
        if !late.is_empty() {
            let warning = format!(
                "the group is overloaded: routine probes are {}; failovers come first but take \
                 longer; give the managers more CPU, or move clusters to another group",
                late.join(", ")
            );
            warn(status, warning);
        }
    }

    pub(super) fn local_report(&self, what: &str) -> Result<Document, ApiError> {
        let group = self.handle.group();
        let attempt = report::find(&group, what).map_err(ApiError::not_found)?;
        let cluster = group.cluster(attempt.cluster());
        let cluster = cluster.map_err(|error| ApiError::not_found(error.to_string()))?;
        document(&report::document(cluster, attempt), 0)
    }

    /// An empty name stands for all clusters.
    pub(super) fn history(&self, name: &str) -> Result<Document, ApiError> {
        let group = self.handle.group();
        let list = || {
            let mut reports = Vec::new();
            for (_, cluster) in group.iter().filter(|it| name.is_empty() || it.0.as_str() == name) {
                let attempts = cluster.attempt.iter().chain(cluster.closed().rev());
                reports.extend(attempts.map(|it| report::document(cluster, it)));
            }
            document(&HistoryDocument { format: FORMAT, reports }, 0)
        };
        if name.is_empty() {
            return aside(list);
        }
        self.known(&ClusterName::from(name))?;
        list()
    }

    pub(super) fn explain(&self, ask: ClusterRequest, notice: &str) -> Result<Document, ApiError> {
        let name = ClusterName::from(ask.cluster.as_str());
        self.known(&name)?;
        let snapshot = self.handle.snapshot_of(&name);
        let findings = Findings::of(&snapshot.view, &name);
        let explained = build::explain(&snapshot, &name, &findings, notice);
        let explained = explained.ok_or_else(|| ApiError::not_found("the cluster was removed"))?;
        document(&explained, 0)
    }

    pub(super) fn cluster_list(&self) -> Result<Document, ApiError> {
        document(&build::list(&self.handle.group()), 0)
    }

    pub(super) fn cluster_show(&self, ask: ClusterRequest) -> Result<Document, ApiError> {
        let name = ClusterName::from(ask.cluster.as_str());
        self.known(&name)?;
        let group = self.handle.group();
        let cluster =
            group.cluster(&name).map_err(|error| ApiError::not_found(error.to_string()))?;
        document(&build::show(cluster), 0)
    }

    pub(super) async fn check(&self, ask: CheckRequest) -> Result<Document, ApiError> {
        let name = ClusterName::from(ask.cluster.as_str());
        let found = match ask.what() {
            CheckWhat::Hosts => {
                self.known(&name)?;
                let tried = self.handle.try_out(&name).await;
                check::audited_hosts(&self.handle.snapshot_of(&name).view, &name, &tried)
            }
            CheckWhat::Replication => {
                self.known(&name)?;
                let entries = self.handle.entries(&name).await;
                check::replication(
                    &self.handle.snapshot_of(&name).view,
                    &name,
                    ask.lag_s.into(),
                    &entries,
                )
            }
        };
        document(&found, found.health.exit_code())
    }
}
