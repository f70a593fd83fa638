//! How is one cluster?

use conclave_core::{
    decide::{
        ClusterView, View,
        case::Case,
        rules::{
            server::check,
            status::{
                headline::{self as top, Assessment},
                note,
                protection::Signs,
                remedy,
            },
        },
        view::CURRENT_VOTE,
    },
    model::{Attempt, ClusterName, Mono, Note, Problem, Route, Tally},
    state::ClusterState,
};

use super::{forecast, headline, publisher, server};
use crate::api::{
    document::{
        ActionDocument, AttemptDocument, ClusterDocument, Health, LastAttemptDocument,
        ProblemDocument, ReasonDocument, RiskDocument, VipDocument,
    },
    handle::Findings,
    sentence,
};

/// `None`: there is no such cluster.
pub(super) fn document(
    view: &View,
    name: &ClusterName,
    findings: &Findings,
) -> Option<ClusterDocument> {
    let cluster = view.group.clusters.get(name)?;
    let nothing_seen = ClusterView::default();
    let seen = view.clusters.get(name).unwrap_or(&nothing_seen);
    let left_ms = conclave_core::decide::rules::failover::interval::left_ms(view, cluster);
    let primary = cluster.primary();
    let primary_term_acks = cluster.primary_term().map_or(0, |primary_term| primary_term.acks);
    let step = |record| sentence::live_step(record, seen, view.now);
    let publishers = publisher::documents(cluster, seen);
    let failing = publisher::failing(&publishers);
    let case = Case::of(view, name);
    let checked = crate::contain::call(|| case.map(check::findings).unwrap_or_default());
    let risks: Vec<_> =
        checked.iter().flatten().filter(|it| !it.check.stake.is_empty()).cloned().collect();
    let left = check::guarantees(cluster.definition.mode, &risks);
    let risk = |it: &check::Finding| RiskDocument {
        check: it.check.code.into(),
        server: it.server.to_string(),
        is_certain: it.need.is_certain,
    };
    let assessment = Assessment {
        problems: &findings.problems,
        forecasts: &findings.forecasts,
        refusals: &findings.refusals,
    };
    let account = crate::contain::call(|| top::of(view, name, assessment)).unwrap_or_default();
    let problem = |(at, found)| ProblemDocument {
        is_consequence: account.is_consequence.get(at) == Some(&true),
        ..problem(view, cluster, found)
    };
    let mut signs = Signs::of(view, name, assessment, checked.as_deref().unwrap_or_default());
    signs.has_unknown_check |= checked.is_err();
    let health = health(cluster, findings, &signs);
    let failover = last_failover(cluster);
    let mut document = ClusterDocument {
        guarantees_left: (!risks.is_empty())
            .then(|| left.iter().map(|it| it.code().into()).collect()),
        risks: risks.iter().map(risk).collect(),
        findings: match &checked {
            Ok(all) => all.iter().map(|it| super::finding::document(name.as_str(), it)).collect(),
            Err(panic) => vec![super::finding::internal_error(primary, panic.to_string())],
        },
        notes: crate::contain::call(|| note::list(view, name))
            .unwrap_or_default()
            .iter()
            .map(|it| noted(view, name, it))
            .collect(),
        name: name.to_string(),
        health,
        mode: cluster.definition.mode.as_str().into(),
        epoch: cluster.epoch.0,
        version: cluster.version,
        primary: primary.map(ToString::to_string),
        acks: primary_term_acks,
        automatic: cluster.definition.policy.automatic,
        paused: cluster.pause.as_ref().map(conclave_core::state::Pause::by),
        pause_reason: cluster.pause.as_ref().map(|pause| pause.reason.clone()),
        servers: server::tree(view, cluster, seen),
        witnesses: super::witness::documents(view, name),
        vips: vips(cluster, seen),
        publishers,
        proxies: super::proxy::documents(view, name),
        ballots: match &seen.tally {
            Some(tally) if is_current(tally, cluster) => {
                let mut tally = tally.clone();
                tally.ballots.retain(|_, it| it.age <= CURRENT_VOTE);
                sentence::ballots(&tally)
            }
            Some(_) | None => Vec::new(),
        },
        problems: findings.problems.iter().enumerate().map(problem).collect(),
        headline: account.headline.clone().map(|it| headline::document(name, it)),
        protection: None,
        failed_over_wall_ms: failover.map(|it| it.opening.wall_ms),
        is_loss_ruled_out: failover.map(Attempt::rules_loss_out),
        loss_form: failover.map(|it| it.loss_form().code().into()),
        ends_interval_when_healed: cluster.definition.policy.end_interval_when_healed,
        primary_down_s: primary
            .filter(|_| {
                findings.problems.iter().any(|it| matches!(it, Problem::PrimaryDown { .. }))
            })
            .and_then(|it| seen.lost.get(&Route::Server(it.clone())))
            .map(|since| view.now.since(*since).0 / 1_000_000),
        heals: cluster.definition.policy.heal,
        way_back: super::way_back::forecast(view, name),
        awaited_audits: cluster
            .definition
            .servers
            .iter()
            .filter(|it| case.is_some_and(|case| check::awaits_audit(case, it)))
            .map(|it| it.name.to_string())
            .collect(),
        attempt: cluster.attempt.as_ref().map(|open| attempt(open, seen, view.now)),
        last_attempt: cluster.last_closed().map(last_attempt),
        interval_left_s: left_ms.div_ceil(1000),
        routine: cluster.routine.as_ref().map(|it| super::routine::summary(view, name, it)),
        verify: cluster.running_pass().map(super::verify::progress),
        repairs: cluster.repairs.values().map(step).collect(),
        forecasts: findings
            .forecasts
            .iter()
            .map(|found| forecast(view, name, found, &failing))
            .collect(),
    };
    document.protection = Some(super::protection::document(&document, &signs));
    Some(document)
}

/// The failover that has made the present primary.
fn last_failover(cluster: &ClusterState) -> Option<&Attempt> {
    let promotion = cluster.attempt_of(cluster.primary_term()?.epoch)?;
    let is_failover = promotion.opening.cause.switchover().is_none() && promotion.outcome.is_some();
    is_failover.then_some(promotion)
}

fn is_current(tally: &Tally, cluster: &ClusterState) -> bool {
    cluster.primary() == Some(&tally.primary) && tally.epoch == cluster.epoch
}

fn health(cluster: &ClusterState, findings: &Findings, signs: &Signs) -> Health {
    if findings.problems.iter().any(Problem::is_critical) {
        return Health::Critical;
    }
    let forecasts = &findings.forecasts;
    let is_unprotected = !forecasts.is_empty() && forecasts.iter().all(|f| !f.refusals.is_empty());
    let is_odd = !findings.problems.is_empty()
        || cluster.pause.is_some()
        || cluster.attempt.is_some()
        || signs.is_primary_silent
        || is_unprotected;
    if is_odd { Health::Warning } else { Health::Ok }
}

fn problem(view: &View, cluster: &ClusterState, problem: &Problem) -> ProblemDocument {
    let name = &cluster.definition.name;
    let advice = remedy::of_problem(view, name, problem);
    ProblemDocument {
        is_critical: problem.is_critical(),
        is_consequence: false,
        reason: ReasonDocument {
            code: problem.code().into(),
            sentence: problem.sentence(),
            remedy: advice.text(name),
            actions: ActionDocument::list(&advice, name),
            server: problem.server().map(ToString::to_string),
            finding: match problem {
                Problem::NoPrimary { why: text }
                | Problem::Requirement { what: text, .. }
                | Problem::OtherManager { who: text, .. } => Some(text.clone()),
                Problem::NotReady { blocker, .. } => Some(blocker.sentence()),
                _ => None,
            },
        },
    }
}

fn noted(view: &View, cluster: &ClusterName, note: &Note) -> ReasonDocument {
    let advice = remedy::of_note(view, cluster, note);
    ReasonDocument {
        code: note.code().into(),
        sentence: note.sentence(),
        remedy: advice.text(cluster),
        actions: ActionDocument::list(&advice, cluster),
        server: note.server().map(ToString::to_string),
        finding: None,
    }
}

fn attempt(attempt: &Attempt, seen: &ClusterView, now: Mono) -> AttemptDocument {
    let step = |record| sentence::live_step(record, seen, now);
    AttemptDocument {
        id: attempt.id.to_string(),
        stage: attempt.stage.code().into(),
        cause: sentence::cause(&attempt.opening.cause),
        by: sentence::actor(&attempt.opening.actor),
        candidate: sentence::candidate(&attempt.stage).map(ToString::to_string),
        steps: attempt.steps.iter().map(step).collect(),
    }
}

fn last_attempt(attempt: &Attempt) -> LastAttemptDocument {
    let (_, outcome) = sentence::outcome(attempt);
    LastAttemptDocument {
        id: attempt.id.to_string(),
        outcome,
        opened_wall_ms: attempt.opening.wall_ms,
        is_failover: attempt.opening.cause.switchover().is_none(),
    }
}

fn vips(cluster: &ClusterState, seen: &ClusterView) -> Vec<VipDocument> {
    let definition = &cluster.definition;
    let writers = definition.writer.iter().map(|vip| (vip, "writer"));
    let readers = definition.readers.iter().map(|vip| (vip, "reader"));
    let all = writers.chain(readers).map(|(vip, role)| {
        let (at, why) = match seen.vips.get(&vip.address) {
            Some(Ok(uuid)) => {
                let known =
                    |member: &conclave_core::state::Member| member.uuid.as_ref() == Some(uuid);
                let owner = cluster.members.iter().find(|(_, member)| known(member));
                match owner {
                    Some((name, _)) => (Some(name.to_string()), String::new()),
                    None => {
                        (None, format!("on a server outside this cluster (server_uuid {uuid})"))
                    }
                }
            }
            Some(Err(why)) => (None, why.clone()),
            None => (None, "not looked at yet".into()),
        };
        VipDocument { address: vip.address.clone(), role: role.into(), at, why }
    });
    all.collect()
}
