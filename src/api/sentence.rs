//! The core's values as sentences: one wording for status, report, progress and dry run.

pub(super) mod routine;

use std::collections::BTreeSet;

use conclave_core::model::{
    crash, identity,
    rewind::{Rewind, RewindTask},
};
use conclave_core::{
    decide::{ClusterView, View},
    model::{
        Actor, Amount, Answer, Attempt, Cause, ClusterName, DiskLog, Doubt, Durability, Evidence,
        Findings, GtidSet, Hearing, LogPiece, Mono, Outcome, PrimaryTerm, Progress, Refusal,
        Rescue, Retry, ServerName, Stage, StepEvidence, StepKind, StepOutcome, StepRecord, Tally,
        Unit, Vip, WitnessTask,
    },
    state::Planned,
};

use super::{
    document::{
        BallotDocument, GtidDocument, ProgressDocument, ReasonDocument, RunDocument, StepDocument,
    },
    kind::{Ending, Milestone, ProgressUnit, StepState, Vote},
};

/// Who.
pub fn actor(actor: &Actor) -> String {
    actor.words()
}

/// Why an attempt was opened.
pub fn cause(cause: &Cause) -> String {
    match cause {
        Cause::PrimaryDown => {
            "a majority of the managers reported the primary as down, and no replica was \
             receiving from it"
                .into()
        }
        Cause::PrimaryRestarted => {
            "the primary restarted, and primary_restarted in [policy] requires a failover".into()
        }
        Cause::AckersLost => {
            "the primary was running, but its semi-sync replicas could not reach it".into()
        }
        Cause::PrimaryStalled => {
            "a majority of the managers reported that the primary was running but could not commit"
                .into()
        }
        Cause::CandidateReplaced { superseded, server, why } => {
            format!("the promotion of {server} in {superseded} was stuck in step {why}")
        }
        Cause::CandidateLost { superseded } => {
            format!("the new primary of {superseded} failed")
        }
        Cause::Manual => "a manual failover".into(),
        Cause::Switchover { plan } => {
            let old =
                if plan.leaves_old { "; the old primary stays out of replication" } else { "" };
            format!("a planned switchover with a deadline of {} ms{old}", plan.deadline_ms.0)
        }
    }
}

/// A refusal for documents, with the real names in its remedy.
pub fn refusal_in(cluster: &ClusterName, found: &Refusal) -> ReasonDocument {
    advised(cluster, found, &found.remedy().on(found.server()))
}

/// [`refusal_in`], with the remedy for the cluster's present state.
pub(crate) fn refusal_now(view: &View, cluster: &ClusterName, found: &Refusal) -> ReasonDocument {
    advised(
        cluster,
        found,
        &conclave_core::decide::rules::status::remedy::of_refusal(view, cluster, found),
    )
}

/// A refusal for documents, where the cluster is not known.
pub fn refusal(refusal: &Refusal) -> ReasonDocument {
    advised(&"CLUSTER".into(), refusal, &refusal.remedy())
}

/// A refusal for documents, with this remedy.
pub(crate) fn advised(
    cluster: &ClusterName,
    refusal: &Refusal,
    advice: &conclave_core::model::advice::Advice,
) -> ReasonDocument {
    ReasonDocument {
        code: refusal.code().into(),
        sentence: refusal.sentence(),
        remedy: advice.text(cluster),
        actions: super::document::ActionDocument::list(advice, cluster),
        server: refusal.server().map(ToString::to_string),
        finding: match refusal {
            Refusal::NoPrimary { why: text }
            | Refusal::Requirement { what: text, .. }
            | Refusal::OtherManager { who: text } => Some(text.clone()),
            Refusal::NotReady { blocker, .. } => Some(blocker.sentence()),
            _ => None,
        },
    }
}

/// What a ballot rests on.
pub fn evidence(evidence: &Evidence) -> String {
    match evidence {
        Evidence::Answered { age } => format!("the primary answered {age} ago"),
        Evidence::Refused { times, span } => {
            format!("connection refused or reset {times} times, no answer for {span}")
        }
        Evidence::Silent { span } => format!("no answer for {span}"),
        Evidence::Doubtful { refusals, span } => {
            format!("not sure yet: {refusals} refused connection(s), no answer for {span}")
        }
        Evidence::NotConfirmed => {
            "this manager cannot reach the primary, but its secondary check has not confirmed the \
             outage"
                .into()
        }
        Evidence::Stalled => "this manager stalled, so its result was discarded".into(),
        Evidence::NotProbed => "this manager has not pinged the primary yet".into(),
    }
}

/// Whether a replica hears the primary.
pub fn hearing(hearing: &Hearing) -> String {
    match hearing {
        Hearing::Hears { age } => format!("received from the primary {age} ago"),
        Hearing::Silent { age } => format!("received nothing new from the primary for {age}"),
        Hearing::Disconnected => "is disconnected from the primary".into(),
        Hearing::NotListening => "is not replicating from the primary".into(),
        Hearing::Unknown => "could not be checked".into(),
    }
}

/// A tally, each voter once, the silent ones included.
pub fn ballots(tally: &Tally) -> Vec<BallotDocument> {
    let all = tally.voters.iter().map(|voter| match tally.ballots.get(voter) {
        Some(counted) => BallotDocument {
            manager: voter.0,
            answer: answer(counted.ballot.answer).into(),
            reaches: counted.ballot.reached().map(ToString::to_string).collect(),
            age_us: Some(counted.age.0),
            evidence: evidence(&counted.ballot.evidence),
            refused_connections: if let Evidence::Refused { times, .. } = counted.ballot.evidence {
                Some(times)
            } else {
                None
            },
            hearing: counted
                .ballot
                .hearing
                .iter()
                .map(|(server, heard)| format!("{server} {}", hearing(heard)))
                .collect(),
        },
        None => BallotDocument {
            manager: voter.0,
            answer: "silent".into(),
            reaches: Vec::new(),
            age_us: None,
            evidence: "did not vote, which counts against a failover".into(),
            refused_connections: None,
            hearing: Vec::new(),
        },
    });
    all.collect()
}

fn answer(answer: Answer) -> &'static str {
    match answer {
        Answer::Up => Vote::Up.code(),
        Answer::Down => Vote::Down.code(),
        Answer::Unknown => Vote::Unknown.code(),
    }
}

/// What a step is to achieve.
pub fn goal(target: &ServerName, goal: &StepKind) -> String {
    match goal {
        StepKind::Level { source } => {
            format!("let {target} catch up with {source} while {source} is still writable")
        }
        StepKind::CloseForWrites { candidate, acks: 0, .. } => {
            format!(
                "block writes on {target}; wait until {candidate} has applied the last transaction"
            )
        }
        StepKind::CloseForWrites { candidate, ackers, acks } => format!(
            "block writes on {target}; wait until {candidate} has applied the last transaction \
             and the next ackers have it ({})",
            some(*acks, ackers)
        ),
        StepKind::CutClients => format!("kill the application connections on {target}"),
        StepKind::Reopen { acks: _ } => format!("make {target} writable again"),
        StepKind::StopReceiver => format!("stop the receiver (I/O thread) on {target}"),
        StepKind::Fence { vips } => match vips[..] {
            [] => format!("fence {target} over SSH (kill mysqld)"),
            [..] => {
                format!("fence {target} over SSH (kill mysqld, remove VIP {})", list(vips))
            }
        },
        StepKind::CatchUp { donor, target: set } => {
            format!("copy the missing transactions from {donor} to {target}, up to {}", short(set))
        }
        StepKind::Apply { target: set } => {
            format!("wait until {target} has applied {}", short(set))
        }
        StepKind::ReadLog => {
            format!("search the binary logs of {target} for transactions that no replica received")
        }
        StepKind::Rescue { rescue } if is_from_witness(rescue) => format!(
            "fetch the missing transactions from witness {} to {target}: {} transaction(s), {}",
            rescue.from,
            rescue.gtids.counted(),
            short(&rescue.gtids)
        ),
        StepKind::Witness { task } => match task {
            WitnessTask::Copy { .. } => {
                format!("give witness {target} a new copy of the primary's binary log")
            }
            WitnessTask::Acknowledge { .. } => {
                format!("make witness {target} acknowledge the primary's commits")
            }
            WitnessTask::Seal { .. } => {
                format!("seal witness {target}, so that it acknowledges no further commit")
            }
            WitnessTask::Forget => format!("delete the cluster's files on witness {target}"),
        },
        StepKind::Rescue { rescue } => format!(
            "apply on {target} the transactions found only on the disk of {}: {}, {}",
            rescue.from,
            rescue.amount(),
            short(&rescue.gtids)
        ),
        StepKind::Detach => format!("reset replication on {target}"),
        StepKind::Follow { source, acker, options: _ } => match acker {
            true => format!("make {target} a semi-sync replica of {source}"),
            false => format!("make {target} a replica of {source}"),
        },
        StepKind::OpenForWrites { acks: 0, ackers: _, recruits: _ } => {
            format!("make {target} writable, without semi-sync")
        }
        StepKind::OpenForWrites { acks, ackers, recruits: _ } => {
            format!("make {target} writable; each commit waits for {}", some(*acks, ackers))
        }
        StepKind::MakeReady { acks, ackers, recruits: _ } => format!(
            "prepare {target} for writes; each commit will wait for {}",
            some(*acks, ackers)
        ),
        StepKind::TakeVip { vip } => format!("add VIP {} on {target}", vip.address),
        StepKind::DropVips { vips } => format!("remove VIP {} from {target}", list(vips)),
        StepKind::ResumeReceiver => format!("restart the receiver (I/O thread) on {target}"),
        StepKind::Publish { destination } => {
            format!("publish {target} as the primary in {destination}")
        }
        StepKind::Hold { .. } => format!(
            "hold new commands for {target} in the proxies, and wait for the running transactions"
        ),
        StepKind::Drain { destination } => format!(
            "stop new transactions to {target} in {destination}, and wait for the running ones"
        ),
        StepKind::TakeDuties { duties } => take_duties(target, duties),
        StepKind::ExamineCrash { .. } => {
            format!("find out whether the restart of {target} can have lost unflushed commits")
        }
        StepKind::Rewind { task } => match task {
            RewindTask::DelayStart { .. } => {
                format!("make the service of {target} wait for the managers after a crash")
            }
            RewindTask::NoteSuccession { server, .. } => {
                format!("list the tables of {target}, for the return of {server}")
            }
            RewindTask::Prepare { .. } => format!(
                "rewind {target}: save the commits that no acker received, and cut them from its binary log if they are proved never acknowledged"
            ),
            RewindTask::RenewIdentity { uuid } => {
                format!("give {target} the new {} for its next start", identity::as_variable(uuid))
            }
            RewindTask::Cut { tail, .. } => format!(
                "give {target} a new {}, and cut {} from its binary log: {}",
                if tail.gtids.is_exact() { "server_uuid" } else { "server_id" },
                tail.gtids.amount(),
                short(&tail.gtids)
            ),
        },
        StepKind::Overtake => "replicate past a harmless local statement".into(),
        StepKind::Task { task } => routine::task(target, task),
        StepKind::MakeRoom => {
            format!("raise max_connections on {target} until a semi-sync replica has logged in")
        }
        StepKind::Wake => {
            format!("release the sessions on {target} that wait for a semi-sync acknowledgement")
        }
        StepKind::MakeReadOnly => {
            format!("kill the client connections on {target} and make it read-only")
        }
        StepKind::Rebuild { donor, extra } => {
            format!("rebuild {target} as a clone of {donor}, which discards {}", extra.amount())
        }
        StepKind::Durability { level: Durability::Relaxed } => {
            format!("flush the logs of {target} less often while it applies its backlog")
        }
        StepKind::Durability { level: Durability::Flushed } => {
            format!("flush the redo log and the binary log of {target}")
        }
        StepKind::Durability { level: Durability::Full } => {
            format!("set sync_binlog back to 1 on {target}")
        }
        StepKind::StartServer => format!("start the service of {target}"),
        StepKind::Unfence => format!("allow the service of {target} to start again"),
        StepKind::SaveExtra { extra, .. } => format!(
            "save {} errant transaction(s) from the binary logs of {target} to files",
            extra.counted()
        ),
        StepKind::Examine { extra, .. } => format!(
            "check in the logs of {target} whether clients saw {} errant transaction(s) as \
             committed",
            extra.counted()
        ),
        StepKind::Arm { acks: 0, .. } => {
            format!("stop waiting for semi-sync acknowledgements on {target}")
        }
        StepKind::Arm { acks, ackers, by: _ } => {
            format!(
                "make commits on {target} wait for {acks} semi-sync acknowledgement(s) from {}",
                names(ackers)
            )
        }
        StepKind::LockOut { server, account } => {
            format!(
                "lock replication account {account} on {target}, because {server} has been down \
                 for too long"
            )
        }
        StepKind::LockWitness { witness, account } => {
            format!(
                "lock replication account {account} on all servers, so that the former {witness} cannot acknowledge commits"
            )
        }
        StepKind::LetIn { server, account } => {
            format!("unlock replication account {account} of {server} on {target}")
        }
        StepKind::Harden { settings, by: _ } => {
            let names = settings.iter().flat_map(|setting| setting.variables());
            let names: Vec<&str> = names.map(|(name, _)| *name).collect();
            match names[..] {
                [] => format!("install the semi-sync plugins on {target}"),
                [..] => format!("persist {} on {target}", names.join(", ")),
            }
        }
        StepKind::Relink { account: Some(account), .. } => {
            format!("switch {target} to its own replication account {account}")
        }
        StepKind::Relink { account: None, heartbeat_ms, .. } => {
            format!("set the replication heartbeat period of {target} to {heartbeat_ms}")
        }
        StepKind::MakeAccount { account, .. } => {
            format!(
                "create replication account {account} on {target}; it replicates to all servers"
            )
        }
        StepKind::Hook { call } if call.fence_agent.is_some() => {
            format!("power off the host of {target} with {}", call.name)
        }
        StepKind::Hook { call } => match &call.mail {
            Some(mail) => format!("mail the report to {}", mail.to.join(", ")),
            None => {
                let need = if call.required { ", required" } else { "" };
                format!("run hook {} on event {}{need}", call.name, call.event.as_str())
            }
        },
    }
}

/// A recovery from a disk names the pieces of its files. A witness sends transactions by their GTIDs.
pub(super) fn is_from_witness(rescue: &Rescue) -> bool {
    rescue.pieces.is_empty()
}

/// A step that was not recorded yet.
pub fn planned(planned: &Planned) -> String {
    goal(&planned.target, &planned.goal)
}

fn list(vips: &[Vip]) -> String {
    vips.iter().map(|vip| vip.address.as_str()).collect::<Vec<_>>().join(", ")
}

/// `a, b and c`; `no server` if empty.
pub fn names<'a>(servers: impl IntoIterator<Item = &'a ServerName>) -> String {
    let all: Vec<&str> = servers.into_iter().map(ServerName::as_str).collect();
    match &all[..] {
        [] => "no server".into(),
        [one] => (*one).to_owned(),
        [front @ .., last] => format!("{} and {last}", front.join(", ")),
    }
}

/// So many of these servers.
fn some(number: u32, servers: &BTreeSet<ServerName>) -> String {
    match servers.len() > number as usize {
        true => format!("{number} of {}", names(servers)),
        false => names(servers),
    }
}

/// A recorded step.
pub fn step(record: &StepRecord) -> StepDocument {
    let runs: Vec<RunDocument> = record
        .runs
        .iter()
        .map(|run| RunDocument {
            term: run.term.0,
            begun: run.begun,
            state: state(run.outcome.as_ref()).into(),
            took_us: run.outcome.as_ref().map(|_| run.took_us.0),
            ended_at_us: run.ended_at_us.map(|at| at.0),
            obstacle: run.obstacle(),
            evidence: run.outcome.as_ref().map_or_else(String::new, outcome_text),
            error: match &run.outcome {
                Some(StepOutcome::Failed { why, .. }) => Some(why.clone()),
                _ => None,
            },
        })
        .collect();
    StepDocument {
        id: record.id.to_string(),
        target: record.target.to_string(),
        goal: record.goal.code().into(),
        required_on: record
            .goal
            .hook()
            .filter(|call| call.required && call.fence_agent.is_none())
            .map(|call| call.event),
        sentence: goal(&record.target, &record.goal),
        state: runs
            .last()
            .map_or_else(|| StepState::Planned.code().into(), |run| run.state.clone()),
        runs,
        progress: None,
    }
}

/// A step that may be under way, with how far it is.
pub fn live_step(record: &StepRecord, seen: &ClusterView, now: Mono) -> StepDocument {
    let progress = seen.amounts.get(&record.id).map(|it| progress(it, now));
    StepDocument { progress, ..step(record) }
}

fn progress(progress: &Progress, now: Mono) -> ProgressDocument {
    let Amount { unit, done, of } = progress.amount;
    ProgressDocument {
        unit: match unit {
            Unit::BytesRead => ProgressUnit::BytesRead,
            Unit::BytesBrought => ProgressUnit::BytesCopied,
            Unit::Transactions => ProgressUnit::Transactions,
            Unit::BytesExecuted => ProgressUnit::BytesExecuted,
        }
        .code()
        .into(),
        done,
        of,
        left_s: progress.left(now).map(|left| left.0.div_ceil(1_000_000)),
    }
}

fn state(outcome: Option<&StepOutcome>) -> &'static str {
    match outcome {
        None => StepState::Running.code(),
        Some(StepOutcome::Done { .. }) => StepState::Done.code(),
        Some(StepOutcome::FoundDone { .. }) => StepState::FoundDone.code(),
        Some(StepOutcome::Failed { .. }) => StepState::Failed.code(),
        Some(StepOutcome::Unknown { .. }) => StepState::Unknown.code(),
    }
}

/// What a step's end shows.
pub fn outcome_text(outcome: &StepOutcome) -> String {
    match outcome {
        StepOutcome::Done { evidence } => step_evidence(evidence),
        StepOutcome::FoundDone { evidence } => {
            format!("no change needed: {}", step_evidence(evidence))
        }
        StepOutcome::Failed { why, .. } => format!("failed: {why}"),
        StepOutcome::Unknown { why } => format!("result unknown: {why}"),
    }
}

fn step_evidence(evidence: &StepEvidence) -> String {
    match evidence {
        StepEvidence::Server { executed, received, read_only, closing, .. } => {
            let cut = match closing.as_ref().map(|closing| &closing.cut[..]) {
                None | Some([]) => String::new(),
                Some(cut) => format!("; killed: {}", cut.join("; ")),
            };
            let access = if *read_only { "read-only" } else { "writable" };
            let more = received.minus(executed);
            let executed = short(executed);
            match more.is_empty() {
                true => format!("{access}, executed {executed}{cut}"),
                false => {
                    let more = more.counted();
                    format!("{access}, executed {executed}, {more} more in the relay log{cut}")
                }
            }
        }
        StepEvidence::Hook { status: status @ 1.., text } => {
            let said = step_evidence(&StepEvidence::Host { text: text.clone() });
            format!("exit status {status}, continuing without this hook; {said}")
        }
        StepEvidence::Host { text } | StepEvidence::Hook { text, .. } => {
            let lines: Vec<&str> = text.lines().map(str::trim).filter(|l| !l.is_empty()).collect();
            match lines.is_empty() {
                true => "no output".into(),
                false => lines.join("; "),
            }
        }
        StepEvidence::Log { log } => disk_log(log),
        StepEvidence::Sealed { holding } => {
            format!("sealed, received {}", short(&holding.received))
        }
        StepEvidence::Examined { findings } => extra(findings),
        StepEvidence::Rewind { rewind } => rewound(rewind),
        StepEvidence::Succession { .. } => "recorded".into(),
        StepEvidence::Ended { ending } => match ending {
            crash::Ending::Shutdown => "mysqld was shut down in order",
            crash::Ending::Crash => "mysqld has crashed, and its host has stayed up",
            crash::Ending::PowerLoss => "mysqld has crashed, and its host may have lost power",
        }
        .into(),
    }
}

/// The state of a rewind, as a clause about the server.
pub(super) fn rewound(rewind: &Rewind) -> String {
    match rewind {
        Rewind::Prepared { tail, saved } => format!(
            "{} proved never acknowledged, and saved in {}: {}",
            tail.gtids.amount(),
            saved.path,
            tail.gtids
        ),
        Rewind::Cut { tail, saved } => format!(
            "rewound: {} proved never acknowledged, saved in {}, and cut from its binary log: {}",
            tail.gtids.amount(),
            saved.path,
            tail.gtids
        ),
        Rewind::Kept { saved, .. } => format!(
            "not rewound: InnoDB had committed some of the transactions that were cut; all of them are saved in {}",
            saved.path
        ),
        Rewind::Missed { why } => format!("not rewound: {}", why.sentence()),
    }
}

fn disk_log(log: &DiskLog) -> String {
    let bytes: u64 = log.pieces.iter().map(LogPiece::bytes).sum();
    let mut parts = vec![match log.only_here.count() {
        0 => "no further transactions".to_owned(),
        _ if log.only_here.is_of_places() => format!("{bytes} bytes: {}", short(&log.only_here)),
        count => format!("{count} transaction(s), {bytes} bytes: {}", short(&log.only_here)),
    }];
    if log.torn > 0 {
        parts.push(format!("an incomplete last transaction was skipped ({} bytes)", log.torn));
    }
    if !log.purged.is_empty() {
        parts.push(format!("{} has been purged", short(&log.purged)));
    }
    parts.join("; ")
}

/// The verdict on transactions that the primary lacks.
pub fn extra(findings: &Findings) -> String {
    let mut parts = Vec::new();
    if !findings.proved.is_empty() {
        let (count, set) = (findings.proved.counted(), &findings.proved);
        parts.push(format!("{count} proved never acknowledged to a client: {set}"));
    }
    for Doubt { set, why } in &findings.doubts {
        parts.push(format!(
            "{} that may have been acknowledged to a client ({why}): {set}",
            set.counted()
        ));
    }
    parts.join("; ")
}

/// How an attempt stands or ended: a stable word and a sentence.
pub fn outcome(attempt: &Attempt) -> (&'static str, String) {
    match &attempt.outcome {
        None => (Ending::Open.code(), format!("still running, in stage {}", attempt.stage.code())),
        Some(Outcome::Promoted { left_behind }) => {
            let new = attempt.stage.point_of_no_return().map(|entry| &entry.election.candidate);
            let mut text = format!("{} is the primary", names(new));
            if attempt.opening.leaves_read_only {
                let cluster = attempt.cluster();
                text += &format!(
                    ", and is read-only as requested: `conclave resume {cluster}` makes it \
                     writable"
                );
            }
            if let Some(step) = attempt.failed_route() {
                text += &format!(
                    ", but the applications do not reach it: {} has failed; `conclave status {}` shows the next step",
                    step.goal.code(),
                    attempt.cluster()
                );
            }
            if !left_behind.is_empty() {
                text += &format!("; not repointed yet: {}", names(left_behind));
            }
            (Ending::Promoted.code(), text)
        }
        Some(Outcome::Aborted { why, .. }) if attempt.stage.point_of_no_return().is_some() => {
            let new = attempt.stage.point_of_no_return().map(|entry| &entry.election.candidate);
            (
                Ending::Aborted.code(),
                format!(
                    "ended after the point of no return, with {} as the primary on record: {why}",
                    names(new)
                ),
            )
        }
        Some(Outcome::Aborted { why, unfinished }) => match unfinished.is_empty() {
            true => (Ending::Aborted.code(), format!("undone: {}", Retry::describe(why))),
            false => (
                Ending::Aborted.code(),
                format!(
                    "undone: {}; these steps of the undo failed, so check their servers: {}",
                    Retry::describe(why),
                    unfinished.join("; ")
                ),
            ),
        },
        Some(Outcome::Superseded { by }) => {
            let lost = match attempt.stage.point_of_no_return() {
                Some(_) => "the new primary failed or was stuck",
                None if attempt.opening.cause.switchover().is_none() => "the candidate was stuck",
                None => "the old primary died during the switchover",
            };
            (
                Ending::Superseded.code(),
                format!("{lost}; failover {}-{by} took over", attempt.id.cluster),
            )
        }
    }
}

/// A primary whose writes an attempt has to stop.
pub fn primary_term(primary_term: &PrimaryTerm) -> String {
    match primary_term.acks {
        0 => format!("{}, asynchronous", primary_term.primary),
        acks => {
            format!(
                "{}, semi-sync: each commit waited for {}",
                primary_term.primary,
                some(acks, &primary_term.ackers)
            )
        }
    }
}

/// A stage as a sentence.
pub fn stage(code: &str) -> &str {
    match Milestone::of(code) {
        Some(Milestone::Opened) => "attempt started",
        Some(Milestone::Freeze) => "freeze: stop writes on the old primary",
        Some(Milestone::Recover) => "recover: bring the candidate up to date",
        Some(Milestone::Promote) => {
            "promote: point of no return, the candidate becomes the primary"
        }
        Some(Milestone::Repoint) => {
            "repoint: the new primary is in place, the remaining replicas follow"
        }
        Some(Milestone::Undo) => "undo: revert all changes",
        Some(Milestone::AwaitsAckers) => "commits wait for semi-sync replicas that are behind",
        Some(Milestone::Acknowledged) => {
            "the semi-sync replicas have caught up, and acknowledge commits"
        }
        Some(Milestone::Abandoned) => "abandoned",
        Some(Milestone::Finished) => "finished",
        Some(Milestone::Undone) => "undone",
        None => code,
    }
}

/// The candidate, once a stage knows it.
pub fn candidate(stage: &Stage) -> Option<&ServerName> {
    match stage {
        Stage::Recover { election } => Some(&election.candidate),
        Stage::Promote { entry } | Stage::Repoint { entry } => Some(&entry.election.candidate),
        Stage::Freeze | Stage::Undo { .. } => None,
    }
}

/// A set for documents.
pub fn gtids(set: &GtidSet) -> GtidDocument {
    GtidDocument { count: set.count(), at_most: !set.is_exact(), set: set.to_string() }
}

/// A set for a line: each uuid by its first eight digits, MariaDB's as they are, places behind them.
pub fn short(set: &GtidSet) -> String {
    if set.is_empty() {
        return "no transaction".into();
    }
    let text = set.to_string();
    let parts = text.split(',').map(|part| match part.split_once([':', '@']) {
        Some((uuid, rest)) if part.as_bytes().get(36) == Some(&b'@') => {
            format!("{rest} of {}..", uuid.get(..8).unwrap_or(uuid))
        }
        Some((uuid, rest)) if uuid.len() == 36 => {
            format!("{}..:{rest}", uuid.get(..8).unwrap_or(uuid))
        }
        Some(_) | None => part.to_owned(),
    });
    parts.collect::<Vec<_>>().join(" ")
}

fn take_duties(target: &ServerName, duties: &conclave_core::model::Duties) -> String {
    let events: Vec<String> =
        duties.events.iter().map(|it| format!("{}.{}", it.schema, it.name)).collect();
    let enabled = (!events.is_empty())
        .then(|| format!("enable the scheduled events {} on {target}", events.join(", ")));
    let left = duties
        .channels
        .iter()
        .map(|channel| format!("{channel} is not moved: set it up on {target}"));
    let moved = duties.moved.iter().map(|it| format!("move {} to {target}", it.label()));
    let semi_sync = duties
        .has_own_semi_sync
        .then(|| format!("enable semi-sync on {target} if enough semi-sync replicas connect"));
    enabled.into_iter().chain(moved).chain(semi_sync).chain(left).collect::<Vec<_>>().join("; ")
}
