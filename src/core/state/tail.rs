//! Corrects a failover's line on loss when its old primary returns. Only an election of format 23 begins such a record.

use super::{ClusterState, Standing};
use crate::model::{
    Election, Epoch, GtidSet, HookCall, Outcome, ServerName, Stage, StepId, StepKind, StepRecord,
    identity,
    loss::TailFate,
    rewind::{OpenTail, Rewind},
};

impl ClusterState {
    /// Notes the primaries that an attempt has revoked for good.
    pub(super) fn open_tails(&mut self, election: &Election) {
        for server in election.tails.keys().filter(|it| **it != election.candidate) {
            let Some(member) = self.members.get_mut(server) else { continue };
            let open = |uuid| OpenTail { epoch: self.epoch, uuid, has_ended_waiting: false };
            member.way_back.tail = member.uuid.clone().map(open);
        }
    }

    /// Takes the findings about a quarantined server.
    pub(super) fn note_examined(&mut self, server: &ServerName) {
        let Some(Standing::Quarantined { errant, findings, .. }) =
            self.members.get(server).map(|it| &it.standing)
        else {
            return;
        };
        let fate = match findings {
            _ if errant.is_of_places() => {
                TailFate::Lost { gtids: errant.clone(), why: "they have no GTIDs".into() }
            }
            None => return,
            Some(found) => match found.doubts.first() {
                None => TailFate::Unacknowledged { gtids: found.proved.clone() },
                Some(first) => TailFate::Lost {
                    gtids: GtidSet::union_of(found.doubts.iter().map(|it| &it.set)),
                    why: first.why.clone(),
                },
            },
        };
        self.correct(server, fate);
    }

    /// A server with these transactions is in service again. `None`: a copy is about to replace its data.
    pub(super) fn close_tail(&mut self, server: &ServerName, executed: Option<&GtidSet>) {
        if let Some(fate) = executed.and_then(|it| self.fate_without_errant(server, it)) {
            self.correct(server, fate);
        }
        self.members.get_mut(server).into_iter().for_each(|it| it.way_back.tail = None);
    }

    /// `None`: the server may not have the data with which it was the primary. A person has restored it, or a power cut has
    /// shortened its binlog.
    fn fate_without_errant(&self, server: &ServerName, executed: &GtidSet) -> Option<TailFate> {
        let member =
            self.members.get(server).filter(|it| matches!(it.standing, Standing::Former { .. }))?;
        let open = member.way_back.tail.as_ref().filter(|_| !member.way_back.may_lack_binlog)?;
        let kept = &self.attempt_of(open.epoch)?.stage.point_of_no_return()?.executed;
        let (own, kept) = (executed.of_history(&open.uuid), kept.of_history(&open.uuid));
        match &member.way_back.rewind {
            Some(Rewind::Cut { tail, .. }) if own.is_subset(&kept) => {
                Some(TailFate::Unacknowledged { gtids: tail.gtids.clone() })
            }
            _ => (own == kept).then_some(TailFate::Empty),
        }
    }

    /// Changes the attempt that has revoked the server last, and those that it has superseded.
    fn correct(&mut self, server: &ServerName, fate: TailFate) {
        let Some(epoch) = self.epoch_to_correct(server, &fate) else { return };
        let before = self.attempt_of(epoch).map(|it| it.loss_form());
        let closed = self.archive.iter_mut().flatten().chain(&mut self.history);
        let chain = closed.rev().skip_while(|it| it.epoch() != epoch);
        for attempt in chain.take_while(|it| {
            it.epoch() == epoch || matches!(it.outcome, Some(Outcome::Superseded { .. }))
        }) {
            if let Stage::Promote { entry } | Stage::Repoint { entry } = &mut attempt.stage {
                entry.election.tails.entry(server.clone()).and_modify(|it| *it = fate.clone());
            }
        }
        if self.attempt_of(epoch).map(|it| it.loss_form()) != before {
            self.mail_again(epoch);
        }
    }

    fn epoch_to_correct(&mut self, server: &ServerName, fate: &TailFate) -> Option<Epoch> {
        let member = self.members.get(server).filter(|it| !it.way_back.is_inherited)?;
        let open = member.way_back.tail.as_ref()?;
        member.uuid.as_ref().filter(|it| identity::leads_to(&open.uuid, it))?;
        let (epoch, known) = (open.epoch, self.attempt_of(open.epoch)?.tail(server)?);
        let open = self.members.get_mut(server)?.way_back.tail.as_mut()?;
        open.has_ended_waiting |= matches!(known, TailFate::Crashed | TailFate::Killed);
        // A named transaction stays named.
        let is_named = matches!(known, TailFate::Missing | TailFate::Lost { .. });
        (!is_named || matches!(fate, TailFate::Lost { .. })).then_some(epoch)
    }

    /// Plans a second mail for an attempt whose first one has begun.
    fn mail_again(&mut self, epoch: Epoch) {
        let id = StepId { epoch: self.epoch, seq: self.next_seq };
        let Some(attempt) = self.history.iter_mut().find(|it| it.epoch() == epoch) else { return };
        let last =
            attempt.steps.iter().rfind(|it| it.goal.is_mail()).filter(|it| !it.runs.is_empty());
        let Some((target, call)) = last.and_then(|it| Some((it.target.clone(), it.goal.hook()?)))
        else {
            return;
        };
        let call = HookCall { note: HookCall::CORRECTION.into(), ..call.clone() };
        attempt.steps.push(StepRecord {
            id,
            target,
            goal: StepKind::Hook { call },
            runs: Vec::new(),
        });
        self.next_seq += 1;
    }
}

impl HookCall {
    /// The note of a mail that corrects the line on loss.
    pub const CORRECTION: &str = "the line on loss is corrected";
}
