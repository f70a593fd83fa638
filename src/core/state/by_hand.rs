//! The commands that put a person's changes of the servers on record.

use std::collections::BTreeSet;

use super::{ClusterState, Member, Reply, Standing, apply::Applied};
use crate::model::{
    Actor, Epoch, GtidSet, Interference, PrimaryTerm, Rejection, ServerFacts, ServerName,
};

impl ClusterState {
    /// Whether the server's channel names the primary, or one of the server's declared relays.
    pub(crate) fn has_own_source(&self, server: &ServerName, facts: &ServerFacts) -> bool {
        let primary = self.primary().and_then(|it| self.definition.server(it));
        primary.zip(facts.replica.as_ref()).is_some_and(|(primary, link)| {
            let relays = self.definition.relays_of(server, &primary.name);
            relays.into_iter().chain([primary]).any(|source| link.follows(source))
        })
    }

    /// Takes a replica out of service as a drain does, or returns it. Unlike a drain, this may take the last acker.
    pub(super) fn set_aside(
        &mut self,
        epoch: Epoch,
        server: &ServerName,
        seen: Option<Interference>,
    ) -> Applied {
        self.same_epoch(epoch)?;
        self.no_attempt("setting a server aside")?;
        if self.is_primary(server) {
            return Err(Rejection::NotNow { why: format!("{server} is the primary") });
        }
        let member = self.member_mut(server)?;
        if seen.is_none() {
            member.recall();
            return Ok(Reply::Ok);
        }
        member.left_out.get_or_insert(Actor::Group);
        member.aside = member.aside.max(seen);
        member.has_new_history |= seen == Some(Interference::HistoryReplaced);
        member.rejoin = None;
        if seen == Some(Interference::HistoryReplaced) {
            self.note_replacement(server);
            if self.may_have_tail(server) {
                self.remember_identity(server, true);
            }
            self.close_tail(server, None);
        }
        self.repairs.remove(server);
        Ok(Reply::Ok)
    }

    /// Takes the primary that a person has promoted. Its commits count as unacknowledged until a repair task has set
    /// semi-sync up.
    pub(super) fn readopt(&mut self, epoch: Epoch, primary: ServerName, base: GtidSet) -> Applied {
        self.same_epoch(epoch)?;
        self.no_attempt("adopting another primary")?;
        self.is_own()?;
        let Some(old) = self.primary().filter(|it| **it != primary).cloned() else {
            let why = format!("{primary} is the primary already, or the cluster has none");
            return Err(Rejection::NotNow { why });
        };
        let epoch = self.next_epoch()?;
        let new = self.member_mut(&primary)?;
        (new.standing, new.cut, new.rejoin) = (Standing::Member, None, None);
        (new.left_out, new.drain_ends_ms, new.aside) = (None, None, None);
        (new.way_back, new.is_half_linked) = Default::default();
        if let Some(old) = self.members.get_mut(&old) {
            old.standing = Standing::Former { vips_dropped: false };
            old.way_back.was_replaced_by_hand = true;
        }
        // The move has changed the channels. A server that does not follow the new primary is repaired.
        let is_of_move = |it: &&mut Member| it.aside < Some(Interference::HistoryReplaced);
        self.members.values_mut().filter(is_of_move).for_each(Member::recall);
        let mut primary_term = PrimaryTerm {
            ackers: self.definition.ack_quorum(&primary).ackers.into_owned(),
            primary,
            paired: BTreeSet::new(),
            epoch,
            acks: 0,
            base,
            may_be_open: true,
            is_open: true,
            recruited: BTreeSet::new(),
            closed_with: None,
        };
        self.adopt_witnesses(&mut primary_term);
        self.compare_with_new_primary(&primary_term.primary);
        (self.epoch, self.primary_terms) = (epoch, vec![primary_term]);
        self.repairs.clear();
        self.owed_calls.clear();
        Ok(Reply::Ok)
    }
}

impl Member {
    /// The change for which the managers have set the server aside. `None` for a server that an operator has drained.
    pub fn set_aside_for(&self) -> Option<Interference> {
        self.aside.filter(|_| self.left_out == Some(Actor::Group))
    }

    /// Whether the record already allows for this change.
    pub(crate) fn allows_for(&self, change: Interference) -> bool {
        match change {
            Interference::HistoryReplaced => self.aside == Some(change) && self.has_new_history,
            Interference::ChannelRemoved | Interference::Redirected => self.left_out.is_some(),
        }
    }

    /// Returns a server that the managers have set aside. A doubt about its rows stays.
    pub(super) fn recall(&mut self) {
        if self.set_aside_for().is_some() {
            (self.left_out, self.aside, self.drain_ends_ms) = (None, None, None);
        }
    }
}
