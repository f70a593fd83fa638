//! Puts the answer of [`conclave_core::decide::rules::status::protection`] into the status document, with a sentence.

use conclave_core::{
    decide::rules::{
        server::check,
        status::protection::{Reason, Signs},
    },
    model::{Guarantee, Note, Refusal},
};

use crate::api::{
    document::{
        CheckFinding, ClusterDocument, ForecastDocument, Health, ProtectionDocument, Situation,
        StatusDocument,
    },
    kind, sentence,
};

/// Withdraws each verdict that only a leader with a majority can give.
pub(crate) fn complete(status: &mut StatusDocument) {
    let lacks_quorum = status.group.leader.is_none() || status.group.health == Health::Critical;
    if !lacks_quorum && status.is_complete {
        return;
    }
    let signs = Signs { lacks_quorum, is_leader_silent: !status.is_complete, ..Signs::default() };
    let health = if lacks_quorum { Health::Critical } else { Health::Warning };
    for cluster in &mut status.clusters {
        cluster.health = cluster.health.max(health);
        cluster.headline.clone_from(&status.group.headline);
        (cluster.way_back, cluster.ballots, cluster.notes) = Default::default();
        cluster.publishers.iter_mut().for_each(|it| it.is_working = None);
        // A majority elsewhere may have changed the primary, so a remedy from this manager's state could harm the cluster.
        for problem in
            cluster.problems.iter_mut().filter(|it| !it.reason.is(kind::Reason::OtherManager))
        {
            (problem.reason.remedy, problem.reason.actions) = Default::default();
        }
        for forecast in &mut cluster.forecasts {
            *forecast = ForecastDocument {
                fault: std::mem::take(&mut forecast.fault),
                code: std::mem::take(&mut forecast.code),
                refusals: vec![sentence::refusal(&Refusal::NoQuorum)],
                is_unknown: !lacks_quorum,
                ..ForecastDocument::default()
            };
        }
        cluster.protection = Some(document(cluster, &signs));
    }
    status.group.health = status.group.health.max(health);
    status.health = status.health.max(health);
    status.exit_code = status.health.exit_code();
}

pub(in crate::api) fn document(cluster: &ClusterDocument, signs: &Signs) -> ProtectionDocument {
    let reason = Reason::of(signs);
    let (level, code) = reason.row();
    ProtectionDocument {
        level: level.code().into(),
        words: level.words().into(),
        reason: code.into(),
        why: why(cluster, reason),
    }
}

fn unknown_check(cluster: &ClusterDocument) -> Option<&CheckFinding> {
    cluster.findings.iter().find(|it| it.state == CheckFinding::NOT_KNOWN)
}

fn why(cluster: &ClusterDocument, reason: Reason) -> String {
    let primary = cluster.primary.as_deref().unwrap_or_default();
    let to = cluster.forecasts.iter().find_map(|it| it.to.as_deref());
    let failover = format!("a failover{}", to.map(|to| format!(" to {to}")).unwrap_or_default());
    let settled = || cluster.forecasts.iter().filter(|it| !it.awaits_probes);
    let loss = settled()
        .find_map(|it| it.possible_loss.as_ref())
        .map(|it| format!("{failover} could lose {it}"));
    let cause = |or: String| cluster.headline.as_ref().map_or(or, |it| it.cause.clone());
    match reason {
        Reason::NoQuorum => cause("the managers cannot decide on a failover".into()),
        Reason::LeaderSilent => "the leading manager did not answer".into(),
        Reason::Attempt => cause(String::from_iter(cluster.attempt.as_ref().map(|attempt| {
            let kind = if attempt.is_switchover() { "switchover" } else { "failover" };
            let to = attempt.candidate.as_ref().map_or_else(String::new, |to| format!(" to {to}"));
            format!("{kind} {}{to} is running", attempt.id)
        }))),
        Reason::NoPrimary => "no primary is known".into(),
        Reason::PrimaryDown if to.is_some() => {
            cause(format!("{primary} is down, and no failover has started yet"))
        }
        Reason::PrimaryDown => cause(format!("{primary} is down, and no failover is possible")),
        Reason::CommitsHang => cause(format!("commits on {primary} hang")),
        Reason::NoFailover => cause(format!("no failover if {primary} fails")),
        Reason::Outage => cause(
            cluster
                .problems
                .iter()
                .filter(|it| it.is_critical)
                .take(1)
                .map(|it| &*it.reason.sentence)
                .collect(),
        ),
        Reason::PrimarySilent => format!("{primary} does not answer the leading manager"),
        Reason::Risk => match cluster
            .guarantees_left
            .iter()
            .flatten()
            .any(|it| it == Guarantee::OnePrimary.code())
        {
            true => format!("{failover} could lose writes, but leaves one primary"),
            false => format!("{failover} could lose writes or leave two primaries"),
        },
        Reason::Unchecked => String::from_iter(unknown_check(cluster).map(|it| {
            let CheckFinding { check, server, .. } = it;
            match check.as_str() {
                check::PROVED_ROUTES => {
                    format!("the managers have not tried whether {server} could replicate from a new primary")
                }
                check::ADDRESS_AGENTS => {
                    format!("the managers have not tried whether the writer VIP could move to {server}")
                }
                _ => format!("the managers could not check {check} on {server}"),
            }
        })),
        Reason::Refused
            if cluster.headline.as_ref().is_some_and(|it| it.situation == Situation::Healing) =>
        {
            cause(String::new())
        }
        Reason::Refused => {
            let fault = settled().find(|it| it.to.is_none()).map_or("", |it| &it.fault);
            format!(
                "no failover if {fault}{}",
                loss.map(|it| format!(", and {it}")).unwrap_or_default()
            )
        }
        Reason::SetAside => cause(format!("{failover} needs a server that is set aside")),
        Reason::Rejoin => format!("{failover} needs a server that has not rejoined yet"),
        Reason::RowsInDoubt => {
            let problems = cluster.problems.iter().map(|it| &it.reason);
            let doubted = problems.filter(|it| it.is(kind::Reason::RowsMayBeLost));
            let names: Vec<&str> = doubted.filter_map(|it| it.server.as_deref()).collect();
            format!("{failover} would work, but a crash may have cost {} rows", names.join(" and "))
        }
        Reason::TooLarge => format!("{failover} may not finish, because the data exceeds a limit"),
        Reason::Publisher => format!("{failover} would not reach every publisher"),
        Reason::Loss => loss.unwrap_or_default(),
        Reason::AwaitsProbes if cluster.awaited_audits.is_empty() => {
            "the managers confirm the replicas with fresh probes, which takes at most 10 s".into()
        }
        Reason::AwaitsProbes => {
            format!(
                "the first readiness check of {} has not ended; it takes at most 5 min",
                cluster.awaited_audits.join(", ")
            )
        }
        Reason::FailsOver => {
            let backlog = cluster.forecasts.first().map(backlog).unwrap_or_default();
            let is_unrouted = cluster.notes.iter().any(|it| it.code == Note::NoClientRoute.code());
            let route =
                if is_unrouted { ", but no known route leads the applications there" } else { "" };
            format!(
                "if {primary} fails, Conclave fails over to {}{backlog}{route}",
                to.unwrap_or_default()
            )
        }
    }
}

/// The clause about the candidate's backlog; empty if the backlog is too small to matter.
pub(crate) fn backlog(forecast: &ForecastDocument) -> String {
    if forecast.is_catch_up_open {
        return " (after a running DDL statement or large transaction, whose remaining time is not known)".into();
    }
    let clause = |ms: u64| format!(" (about {}.{} s of backlog)", ms / 1000, ms % 1000 / 100);
    forecast.catch_up_ms.map(clause).unwrap_or_default()
}
