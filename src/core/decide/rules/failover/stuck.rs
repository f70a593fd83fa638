//! Finds the step that keeps an open attempt from making a server writable.
//!
//! A first failure may pass, and the step is run again. A step is stuck once it has failed twice in a row, or
//! has run for two seconds without progress; longer with distant servers. Applying transactions is progress, however long it takes.

use super::order::failures;
use crate::{
    decide::{
        rules::server::readiness,
        view::{ClusterView, View},
    },
    model::{
        Applier, Attempt, Blockage, Election, Micros, Mono, Receiver, ServerName, Stage, StepKind,
        StepRecord,
    },
};
use std::net::IpAddr;

/// Failures in a row after which a step is stuck.
const FAILURES: usize = 2;
/// A running step without progress for this long is stuck.
const STANDSTILL: Micros = Micros(2_000_000);

/// A failure tells of the present for this long.
const RECENT: Micros = Micros(300_000);
/// The round trips that a step may need between two signs of progress.
const ROUND_TRIPS: u64 = 10;

/// A step that clients wait for, and that gets nowhere.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stuck<'a> {
    /// The step.
    pub step: &'a StepRecord,
    /// The server's own error where there is one, for people.
    pub why: String,
}

/// The stuck step of an attempt, if it has one.
pub fn find<'a>(view: &View, seen: &ClusterView, attempt: &'a Attempt) -> Option<Stuck<'a>> {
    search(&Search { view, seen, is_for_operator: false }, attempt)
}

/// The same for an operator's request. The allowances for slow probes and for the leader's own pauses do not apply.
/// They change from one probe to the next, and must not refuse a request that status has just advised.
pub fn find_for_operator<'a>(
    view: &View,
    seen: &ClusterView,
    attempt: &'a Attempt,
) -> Option<Stuck<'a>> {
    search(&Search { view, seen, is_for_operator: true }, attempt)
}

fn search<'a>(search: &Search<'_>, attempt: &'a Attempt) -> Option<Stuck<'a>> {
    let Search { view, seen, .. } = search;
    let mut open = attempt.steps.iter().filter(|step| step.met().is_none() && !step.is_skipped());
    let step = match &attempt.stage {
        Stage::Freeze if attempt.opening.cause.switchover().is_none() => {
            let is_idle = view.now.since(seen.progress_at) >= search.patience();
            open.find(|step| {
                let is_refused = is_idle && failures(step) >= FAILURES;
                step.goal == StepKind::StopReceiver && (is_refused || search.stands_still(step))
            })
        }
        Stage::Recover { election } if attempt.replaceable_candidate().is_some() => open
            .find(|step| step.target == election.candidate)
            .filter(|step| search.cannot_recover(step)),
        Stage::Promote { entry } if attempt.replaceable_candidate().is_some() => {
            open.find(|step| {
                is_awaited(attempt, &entry.election, step)
                    && search.cannot_promote(&entry.election, step)
            })
        }
        Stage::Freeze
        | Stage::Recover { .. }
        | Stage::Promote { .. }
        | Stage::Repoint { .. }
        | Stage::Undo { .. } => None,
    }?;
    Some(Stuck { step, why: search.why(attempt, step) })
}

/// Whether a stuck step has had its chance while all of `servers` answered. The cause of an older failure may have
/// ended, so that step is run again first.
pub fn has_had_its_chance<'a>(
    view: &View,
    seen: &ClusterView,
    step: &StepRecord,
    servers: impl Iterator<Item = &'a ServerName>,
) -> bool {
    let contacts = servers.filter_map(|server| seen.contacts.get(server));
    let since = contacts.map(|contact| contact.since).max().unwrap_or(view.now);
    let patience = Search { view, seen, is_for_operator: false }.patience();
    let has_waited = |began: &Mono| view.now.since(*began) >= patience;
    seen.contacts.contains_key(&step.target)
        && has_waited(&since)
        && (seen
            .ended
            .get(&step.id)
            .is_some_and(|ended| *ended > since && view.now.since(*ended) < RECENT)
            || seen.running.get(&step.id).is_some_and(has_waited)
            || matches!(step.goal, StepKind::Rescue { .. })
                && cannot_commit(view, seen, &step.target))
}

/// Whether the candidate's opening waits for this step.
fn is_awaited(attempt: &Attempt, election: &Election, step: &StepRecord) -> bool {
    let acknowledges =
        |step: &StepRecord| step.goal.connects() && election.ackers.contains(&step.target);
    let connected = attempt.steps.iter().filter(|step| acknowledges(step) && step.met().is_some());
    let is_own = matches!(
        step.goal,
        StepKind::Detach | StepKind::MakeReady { .. } | StepKind::OpenForWrites { .. }
    );
    is_own || acknowledges(step) && connected.count() < election.acks as usize
}

/// Whether an audit has just found that no transaction commits on the server.
pub(crate) fn cannot_commit(view: &View, seen: &ClusterView, server: &ServerName) -> bool {
    readiness::blockages(seen, server, view.now).any(Blockage::stops_commits)
}

fn stops_applier(blockage: &Blockage) -> bool {
    blockage.stops_commits() || matches!(blockage, Blockage::Applier { .. })
}

struct Search<'a> {
    view: &'a View,
    seen: &'a ClusterView,
    is_for_operator: bool,
}

impl Search<'_> {
    /// The time for which a step may show no progress.
    fn patience(&self) -> Micros {
        let slowest = self.seen.contacts.values().map(|contact| contact.took.0).max();
        let slowest = slowest.filter(|_| !self.is_for_operator);
        Micros(STANDSTILL.0 + ROUND_TRIPS * slowest.unwrap_or(0))
    }

    /// One transaction may take any time, so standing still is not enough: something must be seen in the way.
    /// A rescue has its own rules for failures.
    fn cannot_recover(&self, step: &StepRecord) -> bool {
        let link = self.seen.answer_if_up(&step.target).and_then(|facts| facts.replica.as_ref());
        let is_carrying = self.seen.amounts.contains_key(&step.id);
        let is_idle = match step.goal {
            StepKind::Apply { .. } => link.is_some_and(|link| link.applier != Applier::On),
            StepKind::CatchUp { .. } => {
                let is_level =
                    |facts: &crate::model::ServerFacts| facts.received() == facts.executed;
                !is_carrying
                    && link.is_none_or(|link| link.receiver != Receiver::On)
                    && self.seen.answer_if_up(&step.target).is_some_and(is_level)
            }
            StepKind::Durability { .. } => false,
            _ => return self.is_blocked_for_long(step),
        };
        failures(step) >= FAILURES
            || (is_idle || self.blockage(step).is_some()) && self.stands_still(step)
    }

    /// A running applier counts as progress in a binlog recovery, because one transaction may take long. Only the
    /// audits show that the applier is in fact waiting.
    fn is_blocked_for_long(&self, step: &StepRecord) -> bool {
        let (now, patience) = (self.view.now, self.patience());
        let audits = self.seen.audits.get(&step.target).into_iter();
        let mut lasting = audits.flat_map(|audit| audit.lasting(STANDSTILL, now));
        let has_waited =
            self.seen.running.get(&step.id).is_some_and(|at| now.since(*at) >= patience);
        lasting.any(|it| it.stops_commits() || stops_applier(it) && has_waited)
            || self.blockage(step).is_some() && self.stands_still(step)
    }

    /// With GTIDs, a candidate that refuses to forget its source is made writable without that.
    fn cannot_promote(&self, election: &Election, step: &StepRecord) -> bool {
        let is_optional = step.goal == StepKind::Detach && !election.target.is_of_places();
        !is_optional && failures(step) >= FAILURES
            || self.stands_still(step) && !self.may_be_resolving(step)
    }

    /// Whether a receiver's first try to connect to a host name has not ended. A dead name server delays it by seconds,
    /// whichever candidate is promoted. The step's own deadline ends the wait.
    fn may_be_resolving(&self, step: &StepRecord) -> bool {
        let link = self.seen.answer_if_up(&step.target).and_then(|facts| facts.replica.as_ref());
        let is_name = |host: &str| host.parse::<IpAddr>().is_err();
        !self.is_for_operator
            && failures(step) == 0
            && matches!(step.goal, StepKind::Follow { .. })
            && link.is_some_and(|it| {
                it.receiver == Receiver::Connecting
                    && it.receiver_error.is_none()
                    && is_name(&it.source_host)
            })
    }

    /// Time that a step has spent in earlier runs counts too.
    fn stands_still(&self, step: &StepRecord) -> bool {
        let Some(began) = self.seen.running.get(&step.id) else { return false };
        let since = if failures(step) > 0 {
            self.seen.progress_at
        } else {
            self.seen.progress_at.max(*began)
        };
        let stalled = self.view.stalled.filter(|_| !self.is_for_operator);
        let since = stalled.map_or(since, |(at, _)| since.max(at));
        self.view.now.since(since) >= self.patience()
    }

    fn blockage(&self, step: &StepRecord) -> Option<&Blockage> {
        let mut blockages = readiness::blockages(self.seen, &step.target, self.view.now);
        blockages.find(|it| stops_applier(it))
    }

    /// The receiver's error about the step's source. Until the step has changed the source, the error is about the
    /// old primary and explains nothing.
    fn refusal(&self, attempt: &Attempt, step: &StepRecord) -> Option<String> {
        let (StepKind::Follow { source, .. } | StepKind::CatchUp { donor: source, .. }) =
            &step.goal
        else {
            return None;
        };
        let (cluster, _) = self.view.cluster(attempt.cluster())?;
        let source = cluster.definition.server(source)?;
        let link = self.seen.answer_if_up(&step.target)?.replica.as_ref()?;
        let (code, text) = link.receiver_error.as_ref().filter(|_| link.follows(source))?;
        Some(format!("its receiver reports error {code} ({text})"))
    }

    /// The error of an acker that the step waits for.
    fn acker_error(&self, step: &StepRecord) -> Option<String> {
        let (StepKind::MakeReady { ackers, acks, .. }
        | StepKind::OpenForWrites { ackers, acks, .. }) = &step.goal
        else {
            return None;
        };
        let of_replica = |name: &ServerName| {
            let (code, text) =
                self.seen.answer_if_up(name)?.replica.as_ref()?.receiver_error.as_ref()?;
            Some(format!("error {code} ({text})"))
        };
        let of_witness = |name: &ServerName| {
            Some(self.seen.witness(name, self.view.now)?.copy.as_ref()?.fault.as_ref()?.why.clone())
        };
        let errors: Vec<(&ServerName, String)> = ackers
            .iter()
            .filter_map(|it| Some((it, of_replica(it).or_else(|| of_witness(it))?)))
            .collect();
        let (name, error) =
            errors.first().filter(|_| ackers.len() - errors.len() < *acks as usize)?;
        Some(format!("it waits for the acker {name}, which reports: {error}"))
    }

    fn why(&self, attempt: &Attempt, step: &StepRecord) -> String {
        let failed = || {
            step.runs.iter().rev().find_map(|run| run.outcome.as_ref()?.why()).map(str::to_owned)
        };
        let blocked = || self.blockage(step).map(Blockage::sentence);
        let why = self
            .refusal(attempt, step)
            .or_else(blocked)
            .or_else(|| self.acker_error(step))
            .or_else(failed);
        why.unwrap_or_else(|| {
            "the server does not finish the statement; SHOW PROCESSLIST shows its state".into()
        })
    }
}
