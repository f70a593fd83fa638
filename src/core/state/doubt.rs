//! Keeps the doubt about each member's rows. The reasons of the formats before 23 stay in the fields that those formats store.

use super::{ClusterState, Member, Reply, apply::Applied};
use crate::model::{
    Actor, ApplierError, Election, MissingRows, ServerName, Stage, comparison::Pass,
};

impl Member {
    /// The recorded reasons why the server may lack rows.
    pub fn missing_rows(&self) -> impl Iterator<Item = MissingRows> {
        MissingRows::ALL.into_iter().filter(|reason| self.has_doubt(*reason))
    }

    fn has_doubt(&self, reason: MissingRows) -> bool {
        match reason {
            MissingRows::HalfStatement => self.is_torn,
            MissingRows::Unflushed => self.is_unflushed,
            MissingRows::HalfRebuilt => self.is_half_rebuilt,
            MissingRows::Filtered => self.traits.had_filters,
            MissingRows::InexactApplier => self.traits.was_inexact,
            MissingRows::HistoryReplaced => self.has_new_history,
            MissingRows::Unlogged => self.has_skipped_unlogged,
            MissingRows::Crashed => self.has_crashed_unflushed,
            MissingRows::OtherRows => self.compared.differs_in_rows(),
            _ => self.doubt.reasons.contains(&reason),
        }
    }

    /// Only a pass finds [`MissingRows::OtherRows`].
    fn set_doubt(&mut self, reason: MissingRows, is_there: bool) {
        self.doubt.compared.remove(&reason);
        match reason {
            MissingRows::HalfStatement => self.is_torn = is_there,
            MissingRows::Unflushed => self.is_unflushed = is_there,
            MissingRows::HalfRebuilt => self.is_half_rebuilt = is_there,
            MissingRows::Filtered => self.traits.had_filters = is_there,
            MissingRows::InexactApplier => self.traits.was_inexact = is_there,
            MissingRows::HistoryReplaced => self.has_new_history = is_there,
            MissingRows::Unlogged => self.has_skipped_unlogged = is_there,
            MissingRows::Crashed => {
                self.way_back.has_inherited_doubt &= !self.has_crashed_unflushed;
                self.has_crashed_unflushed = is_there;
            }
            MissingRows::OtherRows if is_there => {}
            MissingRows::OtherRows => self.compared.forget_differences(),
            _ if is_there => _ = self.doubt.reasons.insert(reason),
            _ => _ = self.doubt.reasons.remove(&reason),
        }
    }

    /// Clears these reasons.
    pub(super) fn trust_rows(&mut self, is_cleared: impl Fn(MissingRows) -> bool) {
        for reason in MissingRows::ALL.into_iter().filter(|it| is_cleared(*it)) {
            self.set_doubt(reason, false);
        }
    }
}

impl ClusterState {
    /// Whether the record has this reason, and no pass counts as having compared the rows since its last sign.
    pub(crate) fn allows_for_doubt(&self, server: &ServerName, reason: MissingRows) -> bool {
        let mut parts = self.running_passes().filter_map(|it| it.replicas.get(server));
        let member = self.members.get(server);
        member.is_some_and(|it| it.has_doubt(reason) && !it.doubt.compared.contains(&reason))
            && parts.all(|it| !it.doubts.contains(reason.code()))
    }

    pub(super) fn raise_doubt(
        &mut self,
        server: &ServerName,
        reason: MissingRows,
        error: Option<ApplierError>,
    ) -> Applied {
        let doubt = &mut self.member_mut(server)?.doubt;
        let Some(error) = error else {
            self.add_doubt(server, reason);
            return Ok(Reply::Ok);
        };
        let logged_at = error.logged_at.max(doubt.last_error.logged_at);
        doubt.errors = doubt.errors.wrapping_add(1);
        doubt.last_error = ApplierError { logged_at, ..error };
        self.add_doubt(server, reason);
        // The replicas of a relay get an empty transaction in place of the skipped one.
        let is_behind = |name: &&ServerName| {
            let relays = self.primary().map(|it| self.definition.relays_of(name, it));
            relays.into_iter().flatten().any(|it| it.name == *server)
        };
        for name in Vec::from_iter(self.members.keys().filter(is_behind).cloned()) {
            self.add_doubt(&name, MissingRows::Relayed);
        }
        self.doubt_election(server, reason);
        Ok(Reply::Ok)
    }

    /// A running pass has read some tables before this sign, so it does not end the reason.
    fn add_doubt(&mut self, server: &ServerName, reason: MissingRows) {
        self.members.get_mut(server).into_iter().for_each(|it| it.set_doubt(reason, true));
        for part in self.running_passes_mut().filter_map(|it| it.replicas.get_mut(server)) {
            part.doubts.remove(reason.code());
        }
    }

    /// The line on loss is written at the election, and the candidate's applier may fail in its backlog after that.
    fn doubt_election(&mut self, server: &ServerName, reason: MissingRows) {
        let election: &mut Election = match self.attempt.as_mut().map(|it| &mut it.stage) {
            Some(Stage::Recover { election }) => election,
            Some(Stage::Promote { entry } | Stage::Repoint { entry }) => &mut entry.election,
            Some(Stage::Freeze | Stage::Undo { .. }) | None => return,
        };
        if election.candidate != *server || election.loss.contains(reason.sentence()) {
            return;
        }
        let is_denial =
            [Election::NO_LOSS, Election::UNEXAMINED].map(|it| election.loss.starts_with(it));
        let known = match election.loss.as_str() {
            loss if loss.contains(Election::UNMET) => format!("{loss}; "),
            loss if loss.is_empty() || is_denial.contains(&true) => {
                format!("not ruled out: {server} gets each transaction{}", Election::UNMET)
            }
            loss => format!("{loss}{}", Election::UNMET),
        };
        election.loss = format!("{known}{server}: no doubt about its rows ({})", reason.sentence());
        election.may_lack_rows = true;
    }

    /// Notes the reasons that have outlasted a complete pass. The primary's need a pass with every replica, and the leader tries
    /// only one.
    pub(super) fn note_outlasting(&mut self, pass: &Pass) {
        if self.archive.is_none() || !pass.scope.is_whole() {
            return;
        }
        let is_of_primary = pass.scope.server.is_none()
            && !pass.replicas.contains_key(&pass.primary)
            && (pass.actor == Actor::Group || pass.compared().count() == pass.replicas.len());
        for (name, member) in &mut self.members {
            let part = pass.replicas.get(name).filter(|it| it.absence.is_none());
            let was_compared = |reason: &MissingRows| match part {
                Some(part) => part.doubts.contains(reason.code()),
                None => is_of_primary && *name == pass.primary,
            };
            let reasons = Vec::from_iter(member.missing_rows().filter(was_compared));
            member.doubt.compared.extend(reasons);
        }
    }
}
