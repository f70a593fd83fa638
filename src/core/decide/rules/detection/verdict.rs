//! Is the primary dead? Two keys: a majority of all voters says Down to a fresh nonce, and no
//! reached replica hears it (safety invariant 3). Silent voters count against.

use std::collections::BTreeMap;

use crate::{
    decide::case::Case,
    model::{
        Answer, Attempt, Cause, Epoch, Hearing, Micros, Policy, ServerName, Stage, StepKind,
        StepRecord, Tally, majority,
    },
};

/// Whether the primary may be failing, so that repairs must wait. A minority's suspicion stops counting once a majority
/// has voted the primary up since that suspicion began.
pub(crate) fn is_in_doubt(case: Case<'_>) -> bool {
    let Case { cluster, seen, .. } = case;
    let policy = &cluster.definition.policy;
    let tally = seen.tally.as_ref().filter(|tally| cluster.primary() == Some(&tally.primary));
    let is_up = || {
        let verdict = tally.map(|tally| count(tally, cluster.epoch, policy));
        verdict.is_some_and(|verdict| verdict.up >= verdict.needed)
    };
    seen.doubt.is_some_and(|age| age <= policy.ballot_age_ms.into() || !is_up())
}

/// The count, with what it was made from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verdict {
    /// What it comes to.
    pub outcome: Outcome,
    /// Fresh ballots that say Down.
    pub down: usize,
    /// Fresh ballots that say Up.
    pub up: usize,
    /// A majority of all voters.
    pub needed: usize,
    /// All voters.
    pub voters: usize,
    /// Servers that hear the primary, by any fresh ballot.
    pub heard_by: Vec<ServerName>,
    /// Servers that were reached and do not hear it.
    pub unheard_by: Vec<ServerName>,
}

/// What a count comes to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Both keys turned.
    Down,
    /// A majority says Down, but a replica hears it.
    Unreachable,
    /// A majority says Down, but no replica was reached.
    Unconfirmed,
    /// Not enough voters say Down.
    NotDown,
}

/// Counts the ballots of a tally that are young enough and belong to this epoch.
pub fn count(tally: &Tally, epoch: Epoch, policy: &Policy) -> Verdict {
    let limit = Micros::from(policy.ballot_age_ms);
    let is_current = tally.epoch == epoch;
    let says = |answer| tally.count(limit, |ballot| is_current && ballot.answer == answer);
    let (down, up) = (says(Answer::Down), says(Answer::Up));
    let voters = tally.voters.len();
    let needed = majority(voters);
    let mut heard: BTreeMap<&ServerName, bool> = BTreeMap::new();
    for (server, hearing) in
        tally.votes(limit).filter(|_| is_current).flat_map(|ballot| &ballot.hearing)
    {
        match hearing {
            Hearing::Hears { .. } => {
                heard.insert(server, true);
            }
            Hearing::Silent { .. } | Hearing::Disconnected | Hearing::NotListening => {
                heard.entry(server).or_insert(false);
            }
            Hearing::Unknown => {}
        }
    }
    let with = |wanted: bool| {
        let of = heard.iter().filter(move |(_, hears)| **hears == wanted);
        of.map(|(server, _)| (*server).clone()).collect::<Vec<_>>()
    };
    let (heard_by, unheard_by) = (with(true), with(false));
    let outcome = match (voters > 0 && down >= needed, heard_by.is_empty(), unheard_by.is_empty()) {
        (false, _, _) => Outcome::NotDown,
        (true, false, _) => Outcome::Unreachable,
        (true, true, true) => Outcome::Unconfirmed,
        (true, true, false) => Outcome::Down,
    };
    Verdict { outcome, down, up, needed, voters, heard_by, unheard_by }
}

/// Whether votes still matter to an open attempt. The old primary may answer again until it is fenced or revoked.
pub fn wants_ballots(attempt: &Attempt) -> bool {
    let is_fenced =
        |step: &StepRecord| matches!(step.goal, StepKind::Fence { .. }) && step.met().is_some();
    let may_be_undone = matches!(attempt.stage, Stage::Freeze | Stage::Recover { .. });
    is_of_ballots(attempt) && may_be_undone && !attempt.steps.iter().any(is_fenced)
}

/// Whether the votes are the only evidence that the old primary is dead.
pub(crate) fn is_of_ballots(attempt: &Attempt) -> bool {
    match attempt.opening.cause {
        Cause::PrimaryDown | Cause::CandidateLost { .. } => true,
        Cause::Manual => !attempt.opening.asserted_dead,
        Cause::PrimaryRestarted
        | Cause::PrimaryStalled
        | Cause::CandidateReplaced { .. }
        | Cause::AckersLost
        | Cause::Switchover { .. } => false,
    }
}
