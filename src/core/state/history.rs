//! The closed attempts: the bounded history, and the archive of older attempts that a rule still needs.
//!
//! A rule may ask the closed attempts only for the last ones, or for the newest one with a [`Fact`]. It then gets the same answer
//! after any number of attempts.

use std::collections::{BTreeMap, BTreeSet};

use super::{ClusterState, Shared};
use crate::model::{Attempt, Epoch, GtidSet, Obstacle, Outcome, ServerName, Stage};

/// What an attempt shows about the present. The newest attempt with each fact stays on record.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fact<'a> {
    /// It has replaced this primary.
    Replaced(&'a ServerName),
    /// It has promoted a server.
    Promotion,
    /// It has done so after a fault, and so has begun a last-failover interval.
    Failover,
    /// It may have lost writes, so a proxy moves no older session.
    MayHaveLost,
    /// It has promoted this server although the server may lack rows.
    PromotedInDoubt(&'a ServerName),
    /// It has promoted this server with these errant transactions.
    PromotedWithErrant(&'a ServerName, String),
    /// Its votes show these discarded transactions as committed again.
    CommittedAgain(String),
    /// It was undone because only one server had some transactions.
    SoleHolder,
    /// Its undo may have left replication threads stopped.
    UnfinishedUndo,
    /// It was undone, and its mail was sent.
    MailedUndo,
}

impl Fact<'_> {
    /// Whether the fact forbids an action, so that a restore must keep it.
    pub(super) fn is_doubt(&self) -> bool {
        match self {
            Self::Replaced(_)
            | Self::Failover
            | Self::PromotedInDoubt(_)
            | Self::PromotedWithErrant(..) => true,
            Self::Promotion
            | Self::MayHaveLost
            | Self::CommittedAgain(_)
            | Self::SoleHolder
            | Self::UnfinishedUndo
            | Self::MailedUndo => false,
        }
    }
}

impl ClusterState {
    /// How many closed attempts the history holds.
    pub const HISTORY: usize = 20;

    /// The closed attempts on record, the newest last. There may be gaps before the last [`Self::HISTORY`].
    pub fn closed(&self) -> impl DoubleEndedIterator<Item = &Attempt> + Clone {
        self.archive.iter().flatten().chain(&self.history).map(|attempt| &**attempt)
    }

    /// The attempt that this group has closed last.
    pub fn last_closed(&self) -> Option<&Attempt> {
        self.history.back().map(|attempt| &**attempt)
    }

    /// The attempt of that epoch, open or closed and still on record.
    pub fn attempt_of(&self, epoch: Epoch) -> Option<&Attempt> {
        self.attempt.iter().chain(self.closed().rev()).find(|attempt| attempt.epoch() == epoch)
    }

    /// This attempt, and the switchover that it took over when the primary was found dead. An undo reverts the steps of both.
    pub(crate) fn with_taken_over<'a>(
        &'a self,
        attempt: &'a Attempt,
    ) -> impl Iterator<Item = &'a Attempt> {
        let is_taken_over = |it: &&Attempt| {
            matches!(it.outcome, Some(Outcome::Superseded { .. }))
                && it.old_primary == attempt.old_primary
        };
        [attempt].into_iter().chain(self.closed().rev().take_while(is_taken_over))
    }

    /// The last closed attempt that has replaced this server as the primary.
    pub fn replacement_of(&self, server: &ServerName) -> Option<&Attempt> {
        self.closed()
            .rfind(|it| it.old_primary == *server && it.stage.point_of_no_return().is_some())
    }

    /// Whether the managers or a person have ever replaced this server as the primary.
    pub fn was_primary(&self, server: &ServerName) -> bool {
        self.replacement_of(server).is_some()
            || self.members.get(server).is_some_and(|it| it.way_back.was_replaced_by_hand)
    }

    /// Whether the server may have left the cluster in an attempt that a format without an archive has dropped.
    pub fn may_have_left_unrecorded(&self, server: &ServerName) -> bool {
        match self.archive {
            Some(_) => {
                self.members.get(server).is_some_and(|it| it.way_back.may_have_left_unrecorded)
            }
            None => self.history.len() >= Self::HISTORY,
        }
    }

    /// Begins the archive. A full history has lost attempts before, which matters until each server is in service again.
    pub(super) fn begin_archive(&mut self) {
        let has_gaps = self.history.len() >= Self::HISTORY;
        for member in self.members.values_mut() {
            member.way_back.may_have_left_unrecorded = has_gaps && !member.is_in_service();
        }
        self.archive = Some(Vec::new());
    }

    /// Puts a closed attempt on record.
    pub(crate) fn remember(&mut self, attempt: Attempt) {
        self.history.push_back(attempt.into());
        let Some(archive) = &mut self.archive else { return self.trim_without_archive() };
        archive.extend(self.history.drain(..self.history.len().saturating_sub(Self::HISTORY)));
        let needed = self.needed(|_| true, self.history.front().map(|it| it.epoch()));
        self.archive.iter_mut().for_each(|it| it.retain(|it| needed.contains(&it.epoch())));
    }

    /// Formats up to 22 keep only the promotion of the present primary longer.
    fn trim_without_archive(&mut self) {
        while self.history.len() > Self::HISTORY {
            let oldest = self.history.front().map(|attempt| attempt.epoch());
            let stays = oldest == self.primary_terms.last().map(|primary_term| primary_term.epoch)
                && self.election().is_some_and(|election| election.link.is_some());
            self.history.remove(usize::from(stays));
        }
    }

    /// The newest attempt with each wanted fact, and `also`. An attempt is read together with those that it has superseded, and with
    /// those that have superseded it.
    pub(super) fn needed(
        &self,
        is_wanted: impl Fn(&Fact<'_>) -> bool,
        also: Option<Epoch>,
    ) -> BTreeSet<Epoch> {
        let closed = Vec::from_iter(self.closed());
        let discarded = GtidSet::union_of(self.members.values().map(|it| &it.discarded));
        let facts =
            closed.iter().flat_map(|it| self.facts(it, &discarded).map(|fact| (fact, it.epoch())));
        let mut newest = BTreeMap::new();
        newest.extend(facts.filter(|(fact, _)| is_wanted(fact)));
        let newest: BTreeSet<Epoch> = newest.into_values().chain(also).collect();
        let chains =
            closed.split_inclusive(|it| !matches!(it.outcome, Some(Outcome::Superseded { .. })));
        let chains = chains.filter(|chain| chain.iter().any(|it| newest.contains(&it.epoch())));
        chains.flatten().map(|it| it.epoch()).collect()
    }

    fn facts<'a>(
        &self,
        attempt: &'a Attempt,
        discarded: &GtidSet,
    ) -> impl Iterator<Item = Fact<'a>> + use<'a> {
        let mut facts = Vec::new();
        if let Some(entry) = attempt.stage.point_of_no_return() {
            let (election, old) = (&entry.election, &attempt.old_primary);
            let errant = election.errant.get(&election.candidate);
            facts.extend([
                Some(Fact::Promotion),
                self.members.contains_key(old).then_some(Fact::Replaced(old)),
                attempt.opening.cause.switchover().is_none().then_some(Fact::Failover),
                attempt.may_have_lost().then_some(Fact::MayHaveLost),
                election.may_lack_rows.then_some(Fact::PromotedInDoubt(&election.candidate)),
                errant.map(|it| Fact::PromotedWithErrant(&election.candidate, it.to_string())),
            ]);
        }
        if let Some(Outcome::Aborted { unfinished, .. }) = &attempt.outcome {
            let steps = || attempt.steps.iter();
            let is_undone = matches!(attempt.stage, Stage::Undo { .. });
            let has_sole_holder =
                is_undone && steps().any(|it| it.obstacle() == Some(Obstacle::Purged));
            facts.extend([
                has_sole_holder.then_some(Fact::SoleHolder),
                (!unfinished.is_empty()).then_some(Fact::UnfinishedUndo),
                steps()
                    .any(|it| it.goal.is_mail() && it.met().is_some())
                    .then_some(Fact::MailedUndo),
            ]);
        }
        let again = attempt.opening.tally.committed().common(discarded);
        facts.push((!again.is_empty()).then(|| Fact::CommittedAgain(again.to_string())));
        facts.into_iter().flatten()
    }
}

/// The attempts that have left the history and that a rule still needs, the oldest first.
pub type Archive = Vec<Shared<Attempt>>;
