//! The documents of a cluster's proxies.

use conclave_core::{decide::View, model::ClusterName};

use crate::api::document::ProxyDocument;

pub(in crate::api) fn documents(view: &View, cluster: &ClusterName) -> Vec<ProxyDocument> {
    let listed =
        view.clusters.get(cluster).into_iter().flat_map(|seen| seen.proxies.listed(view.now));
    let documents = listed.map(|(report, silence)| ProxyDocument {
        name: report.name.clone(),
        version: report.version.clone(),
        primary: report.primary.as_ref().map(ToString::to_string),
        writers: report.writers,
        readers: report.readers,
        transactions: report.transactions,
        unmovable: report.unmovable.clone(),
        unmovable_sessions: report.unmovable_sessions.clone(),
        uncertain: Some(report.uncertain).filter(|it| *it > 0),
        cached_logins: report.cached_logins.clone(),
        silent_s: silence.map(|it| it.0 / 1_000_000),
    });
    documents.collect()
}
