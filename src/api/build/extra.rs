//! What does a returned server have that the primary lacks, and can it have been acknowledged?

use conclave_core::{
    decide::rules::repair::rejoin::Plan,
    model::{Attempt, Doubt, ServerName},
    state::{ClusterState, Standing},
};

use crate::api::{
    document::{DoubtDocument, ExtraDocument, FORMAT, RejoinDocument, SavedDocument},
    sentence,
};

/// `None`: the server is not quarantined.
pub(in crate::api) fn of_server(
    cluster: &ClusterState,
    server: &ServerName,
) -> Option<ExtraDocument> {
    let Standing::Quarantined { errant, findings, saved } = &cluster.members.get(server)?.standing
    else {
        return None;
    };
    let mut found = findings.clone().unwrap_or_default();
    if errant.is_of_places() {
        let why =
            "without GTIDs, Conclave cannot tell which transactions this binlog range holds, if \
             any"
            .into();
        found.doubts = vec![Doubt { set: errant.clone(), why }];
    }
    let doubts = found.doubts.iter();
    let doubts = doubts
        .map(|doubt| DoubtDocument { gtids: sentence::gtids(&doubt.set), why: doubt.why.clone() });
    Some(ExtraDocument {
        server: server.to_string(),
        gtids: sentence::gtids(errant),
        is_examined: findings.is_some() || errant.is_of_places(),
        proved: sentence::gtids(&found.proved),
        doubts: doubts.collect(),
        saved: saved.as_ref().map(|saved| {
            let (manager, path) = saved.place();
            let (manager, sha256) = (manager.map(|it| it.0), saved.sha256.clone());
            SavedDocument { path: path.into(), manager, sha256 }
        }),
    })
}

/// What having a server back would discard and do.
pub(in crate::api) fn rejoin(
    cluster: &ClusterState,
    server: &ServerName,
    plan: &Plan,
) -> RejoinDocument {
    RejoinDocument {
        format: FORMAT,
        cluster: cluster.definition.name.to_string(),
        server: server.to_string(),
        rebuilds: plan.rebuilds(),
        refusals: plan.refusals.clone(),
        extra: of_server(cluster, server).or_else(|| {
            (!plan.extra.is_empty()).then(|| ExtraDocument {
                server: server.to_string(),
                gtids: sentence::gtids(&plan.extra),
                is_examined: false,
                proved: sentence::gtids(&Default::default()),
                doubts: Vec::new(),
                saved: None,
            })
        }),
        removes: (cluster.members.get(server).filter(|_| plan.rebuilds()))
            .map(|it| super::verify::removed_by_copy(&it.compared))
            .unwrap_or_default()
            .into_iter()
            .chain(match &plan.overwrites {
                Some(why) => Some(format!("all old data of {server}, because {why}")),
                None => plan.may_overwrite.then(|| {
                    format!(
                        "all old data of {server}, if its host turns out to have no place for it"
                    )
                }),
            })
            .collect(),
        steps: plan.steps.iter().map(sentence::planned).collect(),
    }
}

/// Of every quarantined server.
pub(super) fn of_cluster(cluster: &ClusterState) -> Vec<ExtraDocument> {
    cluster.members.keys().filter_map(|server| of_server(cluster, server)).collect()
}

/// Of those whose last time as primary was ended by this attempt.
pub(in crate::api) fn of_attempt(cluster: &ClusterState, attempt: &Attempt) -> Vec<ExtraDocument> {
    let was_revoked = |by: &Attempt, server: &ServerName| {
        by.revokes.iter().any(|primary_term| primary_term.primary == *server)
    };
    let is_last = |server: &&ServerName| {
        let mut later = cluster.closed().filter(|other| other.epoch() > attempt.epoch());
        was_revoked(attempt, server) && !later.any(|other| was_revoked(other, server))
    };
    let servers = cluster.members.keys().filter(is_last);
    servers.filter_map(|server| of_server(cluster, server)).collect()
}
