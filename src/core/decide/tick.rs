//! The leader's loop for all clusters: when to ask for votes, when to start an attempt, and what to do next.

use super::rules::repair::routine;
use super::{
    rules::{
        detection::{learn, reconnect, successor, verdict},
        failover::{
            abandon, first_commit, gate, handover, interval, mail, progress, prospect, replace,
            request, restarted_primary, stage, switchover, tail, vip_failure,
        },
        repair::tasks,
        routing::publisher,
        server::{aside, crash},
    },
    view,
};
use crate::{
    decide::{
        case::Case,
        view::{ClusterView, Move, OperatorRequest, View},
    },
    model::{
        Actor, Answer, Ballot, Cause, ClusterName, LastAckerPolicy, Micros, Opening, Refusal,
        RestartPolicy, ServerName, Tally, Term,
    },
    state::{ClusterState, Command},
};

/// Pause between two rounds of votes while the primary is healthy. Status shows these votes.
pub const CALM_ASK: Micros = Micros(2_000_000);

/// One pass of the loop: returns the moves to make now. Only the leader gets any.
pub fn tick(view: &View) -> Vec<Move> {
    let mut moves = tick_group(view);
    moves.extend(tick_clusters(view));
    if view.term.is_some() {
        moves.extend(handover::next(view));
    }
    moves
}

/// The part of [`tick`] that looks at the replicated state alone.
pub fn tick_group(view: &View) -> Vec<Move> {
    let expired = view.group.iter().filter(|(_, cluster)| cluster.has_expired(view.wall_ms));
    let ends = expired.map(|(name, _)| {
        Move::propose(Command::EndExpired { cluster: name.clone(), wall_ms: view.wall_ms })
    });
    let intervals = view.group.iter().filter_map(|(_, cluster)| interval::next(view, cluster));
    let moves = upgrade(view).into_iter().chain(intervals).chain(ends);
    known_to_all(view, moves.filter(|_| view.term.is_some()).collect())
}

/// The part of [`tick`] for the clusters whose observations the view has. No cluster depends on another one.
pub fn tick_clusters(view: &View) -> Vec<Move> {
    view.clusters.keys().flat_map(|name| tick_one(view, name)).collect()
}

/// The part of [`tick_clusters`] for one cluster.
pub fn tick_one(view: &View, name: &ClusterName) -> Vec<Move> {
    let Some((case, term)) = Case::of(view, name).zip(view.term) else { return Vec::new() };
    if !view.group.is_supported() {
        // Status shows the votes. All other work waits for the upgrade.
        return Vec::from_iter(case.cluster.primary().and_then(|primary| ask(case, primary, None)));
    }
    known_to_all(view, tick_cluster(case, term))
}

fn known_to_all(view: &View, mut moves: Vec<Move>) -> Vec<Move> {
    moves.retain(|each| match each {
        Move::Propose { command } => view.group.is_known_to_all(command),
        Move::ProposeInTurn { commands } => {
            commands.iter().all(|command| view.group.is_known_to_all(command))
        }
        Move::Ask { .. }
        | Move::Run { .. }
        | Move::Survey { .. }
        | Move::AskHost { .. }
        | Move::Say { .. }
        | Move::HandOver { .. } => true,
    });
    moves
}

/// Managers are upgraded one at a time. The group uses a new log format once every manager can read it.
fn upgrade(view: &View) -> Option<Move> {
    let format = view.format;
    let command = || Box::new(Command::Upgrade { format });
    (format > view.group.format).then(|| Move::Propose { command: command() })
}

fn tick_cluster(case: Case<'_>, term: Term) -> Vec<Move> {
    let Case { cluster, seen, .. } = case;
    let name = &cluster.definition.name;
    let mut moves = Vec::new();
    if cluster.is_leaving() {
        return routine::next(case, term).into_iter().collect();
    }
    let own_request = routine::request(case)
        .or_else(|| vip_failure::request(case))
        .or_else(|| restarted_primary::request(case));
    let request = seen.request.as_ref().or(own_request.as_ref());
    if let Some(primary) = cluster.primary() {
        moves.extend(ask(case, primary, request));
        moves.extend(tail::question(case));
        if let Some(successor) = successor::find(case) {
            moves.extend(successor.adoption(case).map(Move::propose));
            moves.extend(answer_request(case));
            return moves;
        }
        if let Some(command) = aside::record(case) {
            return vec![Move::propose(command)];
        }
        match open(case, primary, request) {
            Opened::Yes(opening) => return vec![*opening],
            Opened::Refused(refusals) => moves.extend(say_why_not(name, cluster, seen, &refusals)),
            Opened::AwaitsVotes => moves.push(say_awaiting_votes(name)),
            Opened::NoCause => {}
        }
    }
    let replaced = replace::decide(case, seen.request.as_ref()).and_then(Result::ok);
    let abandoned = || abandon::for_former_primary(case).or_else(|| abandon::for_repairs(case));
    if let Some(command) = replaced.or_else(abandoned) {
        return vec![Move::propose(command)];
    }
    moves.extend(switchover::survey_for(case, request));
    moves.extend(answer_request(case));
    moves.extend(publisher::next(case, term));
    // A note must precede the repair task that makes its server an acker.
    moves.extend(tasks::records(case));
    match &cluster.attempt {
        Some(attempt) => moves.extend(progress::next(case, attempt, term)),
        None => {
            moves.extend(tasks::next(case, term));
            moves.extend(mail::next(case, term));
            moves.extend(learn::next(case));
            moves.extend(routine::next(case, term));
        }
    }
    moves.extend(first_commit::next(case));
    moves
}

/// Asks for votes: often while the primary is suspected, and rarely while it is healthy.
fn ask(case: Case<'_>, primary: &ServerName, request: Option<&OperatorRequest>) -> Option<Move> {
    let Case { view, cluster, seen } = case;
    let name = &cluster.definition.name;
    // A dry run of a switchover needs fresh votes too, because old votes do not count.
    let is_requested = (seen.is_asked() || request.is_some()) && cluster.attempt.is_none();
    let may_supersede = cluster.attempt.as_ref().is_none_or(|attempt| {
        attempt.stage.point_of_no_return().is_some() || attempt.opening.cause.switchover().is_some()
    });
    let is_wanted = cluster.attempt.as_ref().is_some_and(verdict::wants_ballots);
    let is_overridden =
        seen.request.as_ref().is_some_and(|request| request::superseding(case, request).is_some());
    let pause =
        match is_wanted || is_overridden || (seen.doubt.is_some() || is_requested) && may_supersede
        {
            true => cluster.definition.policy.doubt_interval_ms.into(),
            false => CALM_ASK,
        };
    let is_due = seen.last_ask.is_none_or(|at| view.now.since(at) >= pause);
    is_due.then(|| Move::Ask { cluster: name.clone(), primary: primary.clone() })
}

/// Whether an attempt starts.
enum Opened {
    Yes(Box<Move>),
    Refused(Vec<Refusal>),
    /// The gate has no refusal, but the votes may be from a network outage that has ended.
    AwaitsVotes,
    NoCause,
}

/// Starts an attempt if there is a cause and the gate has no refusal. A primary counts as dead on two conditions: a
/// majority votes it down, and no replica receives from it.
fn open(case: Case<'_>, primary: &ServerName, request: Option<&OperatorRequest>) -> Opened {
    let Case { view, cluster, seen } = case;
    let name = &cluster.definition.name;
    let tally = seen.tally.as_ref().filter(|tally| tally.primary == *primary);
    let Some(tally) = tally else { return Opened::NoCause };
    if let Some((cause, request)) = overridden(case) {
        return Opened::Yes(Box::new(opening(case, tally, cause, Some(&request))));
    }
    let (cause, request) = match &cluster.attempt {
        Some(open) if open.stage.point_of_no_return().is_none() => {
            match open.opening.cause.switchover() {
                Some(_) => (Cause::PrimaryDown, None),
                None => return Opened::NoCause,
            }
        }
        Some(open) => (Cause::CandidateLost { superseded: open.id.clone() }, None),
        None if request.is_some() => {
            let plan = request.and_then(|request| request.switchover.clone());
            let is_deserted = gate::is_deserted(case, gate::DESERTED);
            let is_asserted = request.is_some_and(|request| request.asserted_dead);
            let asked = match is_asserted {
                false if crash::is_to_be_replaced(case) => Cause::PrimaryRestarted,
                false if is_deserted => Cause::AckersLost,
                _ => Cause::Manual,
            };
            (plan.map_or(asked, |plan| Cause::Switchover { plan }), request)
        }
        None if is_to_be_replaced(case, tally) => (Cause::PrimaryRestarted, None),
        None if is_to_be_left(case) => (Cause::AckersLost, None),
        None if is_stalled(cluster, tally) => (Cause::PrimaryStalled, None),
        None => (Cause::PrimaryDown, None),
    };
    let rests_on_death = matches!(cause, Cause::PrimaryDown | Cause::CandidateLost { .. });
    // Ranking the candidates is most of a decision's cost, and nearly every decision finds the primary alive.
    if rests_on_death {
        let alive = gate::dead(case, None);
        if matches!(alive[..], [Refusal::NotDown { .. } | Refusal::StillHeard { .. }]) {
            return Opened::Refused(alive);
        }
    }
    let refusals = match &cause {
        Cause::CandidateLost { .. } => gate::superseding(case),
        Cause::CandidateReplaced { .. } => return Opened::NoCause,
        Cause::PrimaryRestarted | Cause::PrimaryStalled | Cause::AckersLost
            if request.is_none() =>
        {
            gate::without_keys(case).into_iter().chain(prospect::too_early(case)).collect()
        }
        Cause::PrimaryDown if cluster.attempt.is_some() => gate::taking_over(case),
        Cause::PrimaryRestarted
        | Cause::PrimaryStalled
        | Cause::Manual
        | Cause::PrimaryDown
        | Cause::AckersLost
        | Cause::Switchover { .. } => request::refusals(view, name, request),
    };
    if !refusals.is_empty() {
        return Opened::Refused(refusals);
    }
    if rests_on_death && reconnect::outdates_votes(case, primary) {
        return Opened::AwaitsVotes;
    }
    Opened::Yes(Box::new(opening(case, tally, cause, request)))
}

/// An operator's failover that supersedes the open one now. The replacement of a stuck candidate comes first.
fn overridden(case: Case<'_>) -> Option<(Cause, OperatorRequest)> {
    let (cause, request) = request::superseding(case, case.seen.request.as_ref()?)?;
    let is_replaced = matches!(replace::decide(case, Some(&request)), Some(Ok(_)));
    (!is_replaced && gate::overriding(case, &request).is_empty()).then_some((cause, request))
}

/// The proposal that starts an attempt.
fn opening(case: Case<'_>, tally: &Tally, cause: Cause, request: Option<&OperatorRequest>) -> Move {
    let Case { view, cluster, seen } = case;
    let (wanted, steps) = match request.zip(cause.switchover()) {
        Some((request, plan)) => {
            (switchover::candidate(case, request), switchover::steps(case, request, plan))
        }
        None => (request.and_then(|request| request.wanted.clone()), stage::freeze(cluster)),
    };
    let leaves_read_only = match (&cause, &cluster.attempt) {
        (Cause::Switchover { .. }, _) => false,
        (Cause::CandidateLost { .. }, Some(open)) if request.is_none() => {
            open.opening.leaves_read_only
        }
        (_, _) => stage::leaves_read_only(cluster, request),
    };
    let is_recent = interval::left_ms(view, cluster) > 0;
    let group = || Actor::Group;
    let opening = Opening {
        interval_waived: request.is_some_and(|request| request.interval_waived)
            || cause.switchover().is_some() && is_recent,
        cause,
        leaves_read_only,
        actor: request.map_or_else(group, |request| request.actor.clone()),
        tally: tally.clone(),
        wanted,
        asserted_dead: request.is_some_and(|request| request.asserted_dead),
        accepts_loss: request.is_some_and(|request| request.accepts_loss),
        detected_us: seen.doubt.unwrap_or_default(),
        verdict_us: seen.asked_at.map_or(Micros(0), |at| view.now.since(at)),
        at_ms: view.group.clock_ms,
        wall_ms: view.wall_ms,
    };
    let command = Command::OpenAttempt {
        cluster: cluster.definition.name.clone(),
        expected: cluster.epoch,
        opening: Box::new(opening),
        steps,
    };
    Move::propose(command)
}

/// Lists the reasons against a failover while the primary is suspected, so that each change in them is logged.
fn say_why_not(
    name: &ClusterName,
    cluster: &ClusterState,
    seen: &ClusterView,
    refusals: &[Refusal],
) -> Option<Move> {
    let is_told = seen.doubt.is_some() && seen.request.is_none() && cluster.attempt.is_none();
    is_told.then(|| Move::Say {
        cluster: name.clone(),
        sentence: format!("the primary may be down, but no failover starts: {}", listed(refusals)),
        answers_request: false,
    })
}

fn say_awaiting_votes(name: &ClusterName) -> Move {
    let sentence = "the primary may be down, but a server or host has just become reachable again; \
                    the leader waits for newer votes";
    Move::Say { cluster: name.clone(), sentence: sentence.into(), answers_request: false }
}

fn listed(refusals: &[Refusal]) -> String {
    let each = refusals.iter().map(|it| format!("{}: {}", it.code(), it.sentence()));
    each.collect::<Vec<_>>().join("; ")
}

/// Whether a restarted primary is replaced. A majority must report that it is read-only since a restart, and either the
/// policy says to fail over or the primary may have lost rows. A vote is as old as its probe, so a primary that a
/// step may just have made writable is left alone. Its new transactions can show on a replica before they show in its
/// own probe, and would then seem lost.
fn is_to_be_replaced(case: Case<'_>, tally: &Tally) -> bool {
    let Case { view, cluster, seen } = case;
    // A repair task leaves the record a moment before its run ends.
    let mut running = seen.running.keys().map(|step| cluster.step(*step));
    let is_settled = !running.any(|step| step.is_none_or(|it| it.target == tally.primary))
        && seen.ended.values().all(|ended| view.now.since(*ended) >= view::FRESH);
    let policy = &cluster.definition.policy;
    let is_restarted = |ballot: &Ballot| ballot.answer == Answer::Up && ballot.is_restarted;
    is_settled
        && tally.epoch == cluster.epoch
        && tally.majority_says(policy.ballot_age_ms.into(), is_restarted)
        && (policy.primary_restarted == RestartPolicy::Failover || crash::is_to_be_replaced(case))
}

/// Whether a majority of all voters reports that the primary answers but cannot commit. A manager reports this only if
/// the policy replaces such a primary.
fn is_stalled(cluster: &ClusterState, tally: &Tally) -> bool {
    let limit = Micros::from(cluster.definition.policy.ballot_age_ms);
    tally.epoch == cluster.epoch && tally.majority_says(limit, |ballot| ballot.cannot_commit)
}

/// Whether the policy replaces a primary that is cut off only from its ackers, and no commit has been acknowledged for
/// `last_acker_ms`.
fn is_to_be_left(case: Case<'_>) -> bool {
    let policy = &case.cluster.definition.policy;
    policy.last_acker == LastAckerPolicy::Failover
        && gate::is_deserted(case, policy.last_acker_ms.into())
}

/// Answers a refused request of an operator with every reason against it.
fn answer_request(case: Case<'_>) -> Option<Move> {
    let sentence = format!("refused: {}", listed(&refused_request(case)?));
    Some(Move::Say {
        cluster: case.cluster.definition.name.clone(),
        sentence,
        answers_request: true,
    })
}

/// The refusals behind a [`Move::Say`] that answers an operator's request in this view.
pub fn refusals_of_request(view: &View, cluster: &ClusterName) -> Vec<Refusal> {
    Case::of(view, cluster).and_then(refused_request).unwrap_or_default()
}

/// `None`: there is no request, it is granted, or the evidence for it is still awaited.
fn refused_request(case: Case<'_>) -> Option<Vec<Refusal>> {
    let Case { view, cluster, seen } = case;
    let request = seen.request.as_ref()?;
    let refusals = request::refusals(view, &cluster.definition.name, Some(request));
    let asked_for = seen.asked_at.map_or(Micros(0), |at| view.now.since(at));
    let all_voted = seen.tally.as_ref().is_some_and(Tally::is_complete);
    let is_surveyed = request.switchover.is_none() || switchover::is_surveyed(view, seen);
    let is_probed =
        seen.asked_at.is_none_or(|at| !request::awaits_probes(view, &cluster.definition.name, at));
    // No vote can change these two.
    let is_busy = cluster.attempt.is_some() && request::superseding(case, request).is_none()
        || cluster.primary().is_none();
    let is_final =
        is_busy || (all_voted && is_surveyed && is_probed) || asked_for >= gate::PATIENCE;
    (is_final && !refusals.is_empty()).then_some(refusals)
}
