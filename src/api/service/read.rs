//! The calls that change nothing.

use std::collections::BTreeMap;

use conclave_core::model::ClusterName;

use super::{Service, document, error::ApiError};
use crate::api::{
    build, check,
    desk::{Desk, Findings},
    pb::{CheckRequest, CheckWhat, ClusterRequest, Document, StatusRequest},
    report,
};

impl<D: Desk> Service<D> {
    pub(super) fn local_status(
        &self,
        ask: &StatusRequest,
        notice: &str,
    ) -> Result<Document, ApiError> {
        let snapshot = self.desk.snapshot();
        let wanted = (!ask.cluster.is_empty()).then(|| ClusterName::from(ask.cluster.as_str()));
        if let Some(name) = &wanted {
            self.known(name)?;
        }
        let names = snapshot.view.group.clusters.keys();
        let names = names.filter(|name| wanted.as_ref().is_none_or(|wanted| wanted == *name));
        let findings: BTreeMap<ClusterName, Findings> =
            names.map(|name| (name.clone(), Findings::of(&snapshot.view, name))).collect();
        let mut status = build::status(&snapshot, &findings, notice);
        self.add_expiries(&mut status);
        document(&status, status.exit_code)
    }

    pub(super) fn local_report(&self, what: &str) -> Result<Document, ApiError> {
        let group = self.desk.group();
        let attempt = report::find(&group, what).map_err(ApiError::not_found)?;
        let cluster = group.cluster(attempt.cluster());
        let cluster = cluster.map_err(|error| ApiError::not_found(error.to_string()))?;
        document(&report::document(cluster, attempt), 0)
    }

    pub(super) fn explain(&self, ask: ClusterRequest, notice: &str) -> Result<Document, ApiError> {
        let name = ClusterName::from(ask.cluster.as_str());
        self.known(&name)?;
        let snapshot = self.desk.snapshot();
        let findings = Findings::of(&snapshot.view, &name);
        let explained = build::explain(&snapshot, &name, &findings, notice);
        let explained = explained.ok_or_else(|| ApiError::not_found("the cluster was removed"))?;
        document(&explained, 0)
    }

    pub(super) fn cluster_list(&self) -> Result<Document, ApiError> {
        document(&build::list(&self.desk.group()), 0)
    }

    pub(super) fn cluster_show(&self, ask: ClusterRequest) -> Result<Document, ApiError> {
        let name = ClusterName::from(ask.cluster.as_str());
        self.known(&name)?;
        let group = self.desk.group();
        let cluster =
            group.cluster(&name).map_err(|error| ApiError::not_found(error.to_string()))?;
        document(&build::show(cluster), 0)
    }

    pub(super) async fn check(&self, ask: CheckRequest) -> Result<Document, ApiError> {
        let name = ClusterName::from(ask.cluster.as_str());
        let found = match ask.what() {
            CheckWhat::Hosts => {
                self.known(&name)?;
                let tried = self.desk.try_out(&name).await;
                check::audited_hosts(&self.desk.snapshot().view, &name, &tried)
            }
            CheckWhat::Replication => {
                self.known(&name)?;
                let entries = self.desk.entries(&name).await;
                check::replication(&self.desk.snapshot().view, &name, ask.lag_s.into(), &entries)
            }
        };
        document(&found, found.health.exit_code())
    }
}
