//! What happened in one attempt? From the record alone, so that any manager can tell, with the
//! leaders of that time gone.

use conclave_core::{
    model::{
        Answer, Attempt, Closing, ClusterName, Election, Epoch, FirstCommit, HookEvent, Mark,
        Outcome, Rescue, Retry, ServerName, StepEvidence, StepKind, StepOutcome, StepRecord,
        StepRun, WitnessTask,
    },
    state::{ClusterState, GroupState},
};

use super::{
    build,
    document::{
        ElectionDocument, FORMAT, MailDocument, Moment, ReportDocument, WriteBlockDocument,
    },
    kind::Milestone,
    mha, sentence,
};

/// The attempt that an operator means: an id such as `app1-7`, a cluster (its newest attempt), or
/// nothing (the newest of all).
///
/// # Errors
/// One sentence.
pub fn find<'g>(group: &'g GroupState, what: &str) -> Result<&'g Attempt, String> {
    let newest = |cluster: &'g ClusterState| cluster.attempt.as_ref().or(cluster.last_closed());
    if what.is_empty() {
        let all = group.iter().map(|(_, cluster)| cluster).filter_map(newest);
        let last = all.max_by_key(|attempt| attempt.opening.wall_ms);
        return last.ok_or_else(|| "no failover or switchover is on record".into());
    }
    if let Some(cluster) = group.clusters.get(&ClusterName::from(what)) {
        return newest(cluster)
            .ok_or_else(|| format!("no failover or switchover of {what} is on record"));
    }
    let id = what.rsplit_once('-').and_then(|(name, epoch)| Some((name, epoch.parse().ok()?)));
    let Some((name, epoch)) = id else {
        return Err(format!(
            "there is no cluster {what}; give a cluster name, or a report ID such as app1-7"
        ));
    };
    let cluster = group.clusters.get(&ClusterName::from(name));
    let cluster = cluster.ok_or_else(|| format!("there is no cluster {name}"))?;
    cluster.attempt_of(Epoch(epoch)).ok_or_else(|| {
        let kept = cluster.closed().chain(&cluster.attempt);
        let kept: Vec<String> = kept.map(|attempt| attempt.id.to_string()).collect();
        match kept.is_empty() {
            true => format!("no failover or switchover of {name} is on record"),
            false => format!("there is no report {what}; on record: {}", kept.join(", ")),
        }
    })
}

/// The report of an attempt, open or closed.
pub fn document(cluster: &ClusterState, attempt: &Attempt) -> ReportDocument {
    let opening = &attempt.opening;
    let (outcome, outcome_sentence) = sentence::outcome(attempt);
    let at = |milestone: Milestone| {
        let mark = attempt.marks.iter().find(|mark| mark.what == milestone.code());
        mark.and_then(|mark| mark.at_us).map(|at| at.0)
    };
    let tally = &opening.tally;
    let down = tally.ballots.values().filter(|b| b.ballot.answer == Answer::Down).count();
    let new_primary =
        attempt.stage.point_of_no_return().map(|entry| entry.election.candidate.to_string());
    let is_over = attempt.outcome.is_some();
    let is_stage = |mark: &&Mark| {
        !matches!(
            Milestone::of(&mark.what),
            Some(Milestone::AwaitsAckers | Milestone::Acknowledged)
        )
    };
    // The fence over SQL and the fence agent are always planned, and seldom needed.
    let is_told = |step: &&StepRecord| !step.goal.is_fallback() || !step.runs.is_empty();
    ReportDocument {
        format: FORMAT,
        id: attempt.id.to_string(),
        cluster: attempt.id.cluster.to_string(),
        epoch: attempt.id.epoch.0,
        mode: attempt.mode.as_str().into(),
        old_primary: attempt.old_primary.to_string(),
        new_primary,
        outcome: outcome.into(),
        outcome_sentence,
        is_retried: matches!(&attempt.outcome, Some(Outcome::Aborted { why, .. }) if Retry::of(why).is_some()),
        mail: attempt.opening.cause.switchover().is_none().then(|| mail(cluster, attempt)),
        left_behind: match &attempt.outcome {
            Some(Outcome::Promoted { left_behind }) => {
                left_behind.iter().map(ToString::to_string).collect()
            }
            Some(Outcome::Aborted { .. } | Outcome::Superseded { .. }) | None => Vec::new(),
        },
        cause: sentence::cause(&opening.cause),
        by: sentence::actor(&opening.actor),
        assertions: assertions(attempt),
        opened_wall_ms: opening.wall_ms,
        detected_us: opening.detected_us.0,
        verdict_us: opening.verdict_us.0,
        writable_at_us: opened_for_writes(attempt),
        published_at_us: published_before_fence(attempt).or_else(|| at(Milestone::Repoint)),
        awaits_ackers: attempt.awaits_first_commit(),
        acknowledged_at_us: attempt.first_commit(FirstCommit::Acknowledged).map(|at| at.0),
        ended_at_us: attempt
            .marks
            .iter()
            .rfind(is_stage)
            .filter(|_| is_over)
            .and_then(|m| Some(m.at_us?.0)),
        down: [down, conclave_core::model::majority(tally.voters.len()), tally.voters.len()],
        ballots: sentence::ballots(tally),
        revokes: attempt.revokes.iter().map(sentence::primary_term).collect(),
        election: attempt.election().map(election_document),
        rescued: rescued(attempt),
        loss: attempt.loss(),
        is_loss_ruled_out: Some(attempt.rules_loss_out()),
        loss_form: Some(attempt.loss_form().code().into()),
        write_block: write_block(attempt),
        extra: build::extra::of_attempt(cluster, attempt),
        way_back: build::way_back::taken(cluster, attempt),
        steps: attempt.steps.iter().filter(is_told).map(sentence::step).collect(),
        timeline: timeline(attempt),
    }
}

/// When the candidate was read back as open for writes, if the leader that saw it saw the opening.
fn opened_for_writes(attempt: &Attempt) -> Option<u64> {
    let candidate = &attempt.stage.point_of_no_return()?.election.candidate;
    let is_opening = |step: &&StepRecord| {
        step.target == *candidate && matches!(step.goal, StepKind::OpenForWrites { .. })
    };
    let runs = attempt.steps.iter().filter(is_opening).flat_map(|step| &step.runs);
    let is_met = |run: &&StepRun| run.outcome.as_ref().is_some_and(|o| o.evidence().is_some());
    runs.filter(is_met).find_map(|run| Some(run.ended_at_us?.0))
}

/// When the writable new primary took the VIP, if the fence had not ended by then. The repoint stage begins later,
/// because it waits for a postponed fence.
fn published_before_fence(attempt: &Attempt) -> Option<u64> {
    let ended = |step: &StepRecord| Some(step.runs.last()?.ended_at_us?.0);
    let steps = || attempt.steps.iter();
    let take = steps().find(|it| matches!(it.goal, StepKind::TakeVip { .. }) && it.met().is_some());
    let taken = ended(take?)?.max(opened_for_writes(attempt)?);
    let mut fences = steps().filter(|step| matches!(step.goal, StepKind::Fence { .. }));
    fences.any(|fence| ended(fence).is_none_or(|at| at > taken)).then_some(taken)
}

/// How long nobody could write, and who was cut, if writes were or may have been ended as planned.
fn write_block(attempt: &Attempt) -> Option<WriteBlockDocument> {
    let met = |is_wanted: &dyn Fn(&StepKind) -> bool| {
        let steps = attempt.steps.iter().filter(|step| is_wanted(&step.goal));
        let runs = steps.flat_map(|step| &step.runs);
        let met =
            runs.filter_map(|run| Some((run.ended_at_us.map(|at| at.0), run.outcome.as_ref()?)));
        met.filter(|(_, outcome)| outcome.evidence().is_some()).collect::<Vec<_>>()
    };
    let closes = |goal: &StepKind| matches!(goal, StepKind::CloseForWrites { .. });
    let opens = met(&|goal| {
        matches!(
            goal,
            StepKind::OpenForWrites { .. } | StepKind::TakeVip { .. } | StepKind::Reopen { .. }
        )
    });
    let closings = met(&closes).into_iter();
    let closing = closings.filter_map(|(at, outcome)| Some((at, closing_of(outcome)?))).next();
    let may_be_closed =
        attempt.steps.iter().any(|step| closes(&step.goal) && step.may_have_acted());
    // Undone, it was found as it should be.
    let was_open = met(&|goal| matches!(goal, StepKind::Reopen { .. }))
        .iter()
        .any(|(_, outcome)| matches!(outcome, StepOutcome::FoundDone { .. }));
    if closing.is_none() && (!may_be_closed || was_open) {
        return None;
    }
    let began = match closing {
        Some((at, closing)) => at.map(|at| at.saturating_sub(closing.took_us.0)),
        // All that was planned before it had ended by then.
        None => {
            let before = attempt.steps.iter().take_while(|step| !closes(&step.goal));
            let ends = before.flat_map(|step| &step.runs).filter_map(|run| run.ended_at_us);
            Some(ends.max().map_or(0, |at| at.0))
        }
    };
    let opened: Option<Vec<u64>> = opens.iter().map(|(at, _)| *at).collect();
    let opened = opened.and_then(|all| all.into_iter().max());
    let cuts = met(&|goal| *goal == StepKind::CutClients).into_iter();
    let cuts = cuts.filter_map(|(_, outcome)| closing_of(outcome));
    let cut = closing.map(|(_, closing)| closing).into_iter().chain(cuts);
    Some(WriteBlockDocument {
        us: opened.zip(began).map(|(opened, began)| opened.saturating_sub(began)),
        is_over: !opens.is_empty(),
        is_bound: closing.is_none(),
        cut: cut.flat_map(|closing| closing.cut.clone()).collect(),
    })
}

/// How writes were stopped, or clients cut, if that is what was read back.
fn closing_of(outcome: &StepOutcome) -> Option<&Closing> {
    match outcome.evidence()? {
        StepEvidence::Server { closing, .. } => closing.as_ref(),
        StepEvidence::Host { .. }
        | StepEvidence::Log { .. }
        | StepEvidence::Examined { .. }
        | StepEvidence::Hook { .. }
        | StepEvidence::Sealed { .. }
        | StepEvidence::Rewind { .. }
        | StepEvidence::Ended { .. }
        | StepEvidence::Succession { .. } => None,
    }
}

/// The same for those who know MHA.
fn mail(cluster: &ClusterState, attempt: &Attempt) -> MailDocument {
    let called = |name: &ServerName| match cluster.definition.server(name) {
        Some(server) => format!("{}({}:{})", server.host, server.host, server.port),
        None => name.to_string(),
    };
    let notice = mha::notice(attempt, &called, &format!("conclave report {}", attempt.id));
    MailDocument { subject: notice.subject, body: notice.body }
}

fn assertions(attempt: &Attempt) -> Vec<String> {
    let opening = &attempt.opening;
    let by = sentence::actor(&opening.actor);
    let mut out = Vec::new();
    if opening.asserted_dead {
        out.push(format!("{by} asserted that {} is down", attempt.old_primary));
    }
    if opening.accepts_loss {
        out.push(format!("{by} accepted the possible loss of acknowledged writes"));
    }
    if opening.interval_waived {
        out.push(match opening.cause.switchover() {
            None => format!("{by} overrode the last-failover interval"),
            Some(_) => "the switchover started within the last-failover interval".into(),
        });
    }
    if let Some(wanted) = opening.wanted.as_ref().filter(|_| opening.cause.switchover().is_none()) {
        out.push(format!("{by} chose {wanted} as the new primary"));
    }
    out
}

/// The choice, in stages that hold one.
fn election_document(election: &Election) -> ElectionDocument {
    ElectionDocument {
        candidate: election.candidate.to_string(),
        donor: election.donor.as_ref().map(ToString::to_string),
        target: election.target.to_string(),
        recruits: election.recruits.iter().map(ToString::to_string).collect(),
        ackers: election.ackers.iter().map(ToString::to_string).collect(),
        acks: election.acks,
        ranking: build::ranking(&election.ranking),
    }
}

/// The transactions that came from witnesses and from dead servers' disks.
fn rescued(attempt: &Attempt) -> Vec<String> {
    let rescues = attempt.election().into_iter().flat_map(|election| &election.rescues);
    let is_met =
        |rescue: &&Rescue| attempt.rescue_of(rescue).is_some_and(|step| step.met().is_some());
    let sentence = |rescue: &Rescue| {
        if sentence::is_from_witness(rescue) {
            let Rescue { from, gtids, .. } = rescue;
            return format!(
                "from witness {from}: {} transaction(s), {gtids}; clients may have seen these as committed",
                gtids.counted()
            );
        }
        let told = acknowledged(attempt, rescue);
        format!("from the disk of {}: {}, {}{told}", rescue.from, rescue.amount(), rescue.gtids)
    };
    rescues.filter(is_met).map(sentence).collect()
}

/// Whether clients can have been told OK for what no stopped server had received, for the end of a sentence. Only
/// where commits waited for acknowledgements there is a question.
fn acknowledged(attempt: &Attempt, rescue: &Rescue) -> String {
    let mut primary_terms = attempt.revokes.iter().filter(|primary_term| primary_term.acks > 0);
    let Some(primary_term) = primary_terms.find(|primary_term| primary_term.primary == rescue.from)
    else {
        return String::new();
    };
    let (frozen, sealed) = (attempt.frozen(), attempt.sealed());
    // A sealed witness that holds some of these transactions may have acknowledged them.
    let lacks_them = |name: &ServerName| {
        frozen.contains_key(name)
            || sealed.get(name).is_some_and(|it| it.received.common(&rescue.gtids).is_empty())
    };
    let away = primary_term.ackers.iter().filter(|name| !lacks_them(name));
    let away: Vec<String> =
        away.filter(|name| **name != rescue.from).map(ToString::to_string).collect();
    told_ok(rescue, &away, primary_term.acks)
}

/// `away`: the ackers that were not stopped. If these are too few and the rescue is needed all the same, one that was
/// stopped may have lost what it acknowledged, or commits did not wait.
fn told_ok(rescue: &Rescue, away: &[String], acks: u32) -> String {
    match (away.len() < acks as usize, rescue.is_needed) {
        // An orderly stop answers whoever waits.
        (true, false) => {
            format!(
                "; no client saw these as committed, unless {} was shut down cleanly",
                rescue.from
            )
        }
        (true, true) => {
            "; clients may have seen these as committed, because the semi-sync replicas are not \
             known to be intact"
                .into()
        }
        (false, _) => format!("; {} may have acknowledged these", away.join(", ")),
    }
}

/// Marks and ends of steps in order of time. What a later leader did has no time, since it did
/// not see the opening; it comes last, in the order of the stages.
fn timeline(attempt: &Attempt) -> Vec<Moment> {
    let opening = &attempt.opening;
    let mut rows: Vec<(Key, Moment)> = Vec::new();
    let first_term = attempt.marks.first().map_or(0, |mark| mark.term.0);
    let mut before = |us: u64, what: &str| {
        let at = -(i64::try_from(us).unwrap_or(i64::MAX));
        if us > 0 {
            let moment =
                Moment { at_us: Some(at), term: first_term, what: what.into(), stage: None };
            rows.push(((Some(at), 0, 0), moment));
        }
    };
    before(opening.detected_us.0, "first unanswered ping");
    before(opening.verdict_us.0, "the leader asked the managers to vote");
    for mark in &attempt.marks {
        let at = mark.at_us.and_then(|at| i64::try_from(at.0).ok());
        let what = sentence::stage(&mark.what).to_owned();
        rows.push((
            (at, rank_of_mark(&mark.what), 0),
            Moment { at_us: at, term: mark.term.0, what, stage: Some(mark.what.clone()) },
        ));
    }
    for step in &attempt.steps {
        for run in &step.runs {
            let at = run.ended_at_us.and_then(|at| i64::try_from(at.0).ok());
            let what = format!("{}: {}", sentence::goal(&step.target, &step.goal), ending(run));
            let key = (at, rank_of_step(&step.goal), run.begun);
            rows.push((key, Moment { at_us: at, term: run.term.0, what, stage: None }));
        }
    }
    // A mark at the same microsecond as the step that led to it comes after it.
    rows.sort_by_key(|((at, rank, begun), moment)| {
        let is_known_first = at.is_none();
        match at {
            Some(at) => (is_known_first, 0, *at, u64::from(*begun == 0), *begun),
            None => (is_known_first, *rank, 0, moment.term, *begun),
        }
    });
    rows.into_iter().map(|(_, moment)| moment).collect()
}

/// Time, rank of the stage, log index of the beginning.
type Key = (Option<i64>, u8, u64);

fn ending(run: &StepRun) -> String {
    match &run.outcome {
        None => "started, but its end was not recorded".into(),
        Some(outcome) => {
            let text = sentence::outcome_text(outcome);
            match outcome {
                StepOutcome::Done { .. } => format!("done in {}", run.took_us),
                StepOutcome::FoundDone { .. } => "no change needed".into(),
                StepOutcome::Failed { .. } | StepOutcome::Unknown { .. } => text,
            }
        }
    }
}

fn rank_of_mark(what: &str) -> u8 {
    match Milestone::of(what) {
        Some(Milestone::Opened) => 0,
        Some(Milestone::Recover) => 2,
        Some(Milestone::Promote) => 4,
        Some(Milestone::Repoint) => 6,
        Some(Milestone::Undo) => 8,
        _ => 10,
    }
}

/// Where a step stands among the marks, by the stage that usually plans it.
fn rank_of_step(goal: &StepKind) -> u8 {
    match goal {
        StepKind::Level { .. }
        | StepKind::Drain { .. }
        | StepKind::Hold { .. }
        | StepKind::CloseForWrites { .. }
        | StepKind::StopReceiver
        | StepKind::Fence { .. }
        | StepKind::Witness { task: WitnessTask::Seal { .. } }
        | StepKind::ReadLog => 1,
        StepKind::CatchUp { .. }
        | StepKind::Apply { .. }
        | StepKind::Rescue { .. }
        | StepKind::Durability { .. } => 3,
        StepKind::Detach
        | StepKind::MakeReady { .. }
        | StepKind::OpenForWrites { .. }
        | StepKind::Publish { .. }
        | StepKind::Witness { task: WitnessTask::Acknowledge { .. } }
        | StepKind::TakeVip { .. } => 5,
        StepKind::Follow { .. }
        | StepKind::CutClients
        | StepKind::DropVips { .. }
        | StepKind::MakeReadOnly
        | StepKind::Examine { .. }
        | StepKind::ExamineCrash { .. }
        | StepKind::SaveExtra { .. }
        | StepKind::Rewind { .. }
        | StepKind::Rebuild { .. }
        | StepKind::TakeDuties { .. }
        | StepKind::StartServer => 7,
        StepKind::ResumeReceiver | StepKind::Wake | StepKind::Reopen { .. } | StepKind::Unfence => {
            9
        }
        StepKind::Hook { call } => match call.event {
            HookEvent::Opened | HookEvent::Closing => 1,
            HookEvent::Promoting => 5,
            HookEvent::Published | HookEvent::Finished => 7,
            HookEvent::Undone | HookEvent::Alert => 9,
        },
        _ => 10,
    }
}

#[cfg(test)]
mod tests {
    use conclave_core::model::{Actor, Cause, Micros};

    use super::*;
    use crate::api::scene::{Story, app1};

    #[test]
    fn postponed_fence_does_not_count_as_time_without_writes() {
        let mut story = Story::adopted();
        story.opened(Actor::Group, Cause::PrimaryDown);
        story.frozen();
        story.elected();
        story.promoted();
        let cluster = &story.group.clusters[&app1()];
        let mut attempt = cluster.closed().next_back().unwrap().clone();
        assert_eq!(document(cluster, &attempt).published_at_us, Some(186_000));
        let fence = attempt.steps.iter_mut().find(|step| step.goal.code() == "fence").unwrap();
        fence.runs[0].ended_at_us = Some(Micros(185_900));
        assert_eq!(document(cluster, &attempt).published_at_us, Some(185_000));
    }

    #[test]
    fn rescued_transactions_are_called_unacknowledged_only_if_the_ackers_prove_it() {
        let told = |away: &[String], is_needed| {
            let (from, gtids, pieces) = ("db1".into(), Default::default(), Vec::new());
            told_ok(&Rescue { from, gtids, pieces, is_needed }, away, 1)
        };
        assert!(told(&[], false).starts_with("; no client saw these as committed"));
        assert!(told(&[], true).starts_with("; clients may have seen these as committed"));
        assert_eq!(told(&["db4".into()], true), "; db4 may have acknowledged these");
    }
}
