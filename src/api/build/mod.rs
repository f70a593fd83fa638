//! Documents from what a manager knows. Pure: the same view gives the same document.

mod cluster;
pub(super) mod extra;
pub(crate) mod finding;
mod group;
mod harden;
mod headline;
pub(super) mod position;
pub(super) mod protection;
pub(super) mod proxy;
mod publisher;
pub(super) mod routine;
mod server;
pub(super) mod verify;
pub(super) mod way_back;
mod witness;

use std::collections::BTreeMap;

use conclave_core::{
    decide::{
        View,
        rules::status::forecast::{DryRun, Forecast},
    },
    model::{ClusterName, Ranked, Refusal},
    state::{ClusterState, GroupState},
};

pub use self::harden::harden;
use super::{
    document::{
        ClusterDocument, ClusterLine, ClusterListDocument, ClusterShowDocument, ExplainDocument,
        FORMAT, ForecastDocument, Health, PlanDocument, PlannedStage, RankDocument, ReasonDocument,
        StatusDocument,
    },
    handle::{Findings, Snapshot},
    sentence,
};

/// The group and its clusters. `notice` says why the view is not whole; empty: it is the leader's.
pub fn status(
    snapshot: &Snapshot,
    findings: &BTreeMap<ClusterName, Findings>,
    notice: &str,
) -> StatusDocument {
    let clusters = findings.iter().filter_map(|(name, it)| cluster(&snapshot.view, name, it));
    status_with(snapshot, clusters.collect(), notice)
}

/// [`status`] of clusters whose documents are built already.
pub(super) fn status_with(
    snapshot: &Snapshot,
    clusters: Vec<ClusterDocument>,
    notice: &str,
) -> StatusDocument {
    let group = group::document(&snapshot.raft, snapshot.view.now.since(snapshot.view.leads_since));
    let worst = clusters.iter().map(|cluster| cluster.health).chain([group.health]).max();
    let health = worst.unwrap_or(Health::Ok);
    let mut status = StatusDocument {
        format: FORMAT,
        health,
        exit_code: health.exit_code(),
        seen_by: snapshot.view.me.0,
        is_complete: notice.is_empty(),
        notice: notice.to_owned(),
        wall_ms: snapshot.view.wall_ms,
        group,
        clusters,
    };
    protection::complete(&mut status);
    status
}

/// Why a cluster would or would not be failed over; `None`: there is no such cluster.
pub fn explain(
    snapshot: &Snapshot,
    name: &ClusterName,
    findings: &Findings,
    notice: &str,
) -> Option<ExplainDocument> {
    let found = cluster::document(&snapshot.view, name, findings)?;
    let mut status = status_with(snapshot, vec![found], notice);
    let found = status.clusters.pop()?;
    let refusals = match status.is_complete && status.group.health != Health::Critical {
        true => refusals(&snapshot.view, name, &findings.refusals),
        false => vec![sentence::refusal(&Refusal::NoQuorum)],
    };
    Some(ExplainDocument {
        format: FORMAT,
        notice: notice.to_owned(),
        cluster: found.name,
        mode: found.mode,
        primary: found.primary,
        ranking: ranking(&findings.ranking),
        refusals,
        problems: found
            .problems
            .into_iter()
            .map(|it| super::document::ProblemDocument { is_consequence: false, ..it })
            .collect(),
        interval_left_s: found.interval_left_s,
        extra: extra::of_cluster(&snapshot.view.group.clusters[name]),
        ballots: found.ballots,
        forecasts: found.forecasts,
    })
}

/// What a failover would do.
pub fn plan(cluster: &ClusterName, run: &DryRun) -> PlanDocument {
    let mut stages: Vec<PlannedStage> = Vec::new();
    for (stage, planned) in &run.steps {
        let sentence = sentence::planned(planned);
        match stages.last_mut() {
            Some(last) if last.stage == *stage => last.steps.push(sentence),
            Some(_) | None => {
                stages.push(PlannedStage { stage: stage.clone(), steps: vec![sentence] });
            }
        }
    }
    let best = run.ranking.iter().find(|ranked| ranked.against.is_empty());
    PlanDocument {
        format: FORMAT,
        cluster: cluster.to_string(),
        candidate: best.map(|ranked| ranked.server.to_string()),
        refusals: run.refusals.iter().map(|it| sentence::refusal_in(cluster, it)).collect(),
        ranking: ranking(&run.ranking),
        stages,
        proxies: Vec::new(),
    }
}

/// [`plan`], with the remedies for the cluster's present state.
pub(super) fn plan_now(view: &View, cluster: &ClusterName, run: &DryRun) -> PlanDocument {
    PlanDocument { refusals: refusals(view, cluster, &run.refusals), ..plan(cluster, run) }
}

/// One cluster; `None`: there is no such one.
pub fn cluster(view: &View, name: &ClusterName, findings: &Findings) -> Option<ClusterDocument> {
    cluster::document(view, name, findings)
}

/// The clusters in one line each.
pub fn list(group: &GroupState) -> ClusterListDocument {
    let clusters = group.clusters.values().map(|cluster| ClusterLine {
        name: cluster.definition.name.to_string(),
        mode: cluster.definition.mode.as_str().into(),
        epoch: cluster.epoch.0,
        version: cluster.version,
        primary: cluster.primary().map(ToString::to_string),
        servers: cluster.definition.servers.len(),
        is_paused: cluster.pause.is_some(),
    });
    ClusterListDocument { format: FORMAT, clusters: clusters.collect() }
}

/// A definition in force.
pub fn show(cluster: &ClusterState) -> ClusterShowDocument {
    ClusterShowDocument {
        format: FORMAT,
        version: cluster.version,
        definition: cluster.definition.clone(),
    }
}

/// A ranking; the eligible ones get places from 1.
pub(super) fn ranking(ranked: &[Ranked]) -> Vec<RankDocument> {
    let mut place = 0;
    let with_place = ranked.iter().map(|ranked| RankDocument {
        server: ranked.server.to_string(),
        place: ranked.against.is_empty().then(|| {
            place += 1;
            place
        }),
        against: ranked.against.clone(),
        keys: ranked.keys.clone(),
    });
    with_place.collect()
}

fn refusals(view: &View, cluster: &ClusterName, found: &[Refusal]) -> Vec<ReasonDocument> {
    found.iter().map(|refusal| sentence::refusal_now(view, cluster, refusal)).collect()
}

fn forecast(
    view: &View,
    cluster: &ClusterName,
    forecast: &Forecast,
    failing: &[String],
) -> ForecastDocument {
    ForecastDocument {
        fault: forecast.fault.clone(),
        code: forecast.code.clone(),
        to: forecast.to.as_ref().map(ToString::to_string),
        catch_up_ms: Some(forecast.catch_up_ms.0 / 100 * 100).filter(|ms| *ms > 0),
        refusals: Vec::from_iter(forecast.refusals.iter().map(|it| {
            let advice =
                conclave_core::decide::rules::status::remedy::of_forecast(view, cluster, it);
            sentence::advised(cluster, it, &advice)
        })),
        failing_publishers: failing.to_vec(),
        possible_loss: forecast.possible_loss.map(|it| it.words().into()),
        awaits_probes: forecast.awaits_probes,
        is_catch_up_open: forecast.is_catch_up_open,
        is_unknown: false,
    }
}
