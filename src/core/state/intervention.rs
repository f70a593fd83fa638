//! The commands that end a dead end: an abandoned promotion, an ended interval, and accepted identities and transactions.

use std::collections::BTreeSet;

use super::{
    ClusterState, GroupState, Member, Reply, Standing,
    apply::{Applied, wrong_stage},
    formats,
};
use crate::model::{
    Epoch, FirstCommit, GtidSet, Mark, Micros, MissingRows, Outcome, Rejection, ServerName, Stage,
    Term,
};

impl ClusterState {
    /// Ends an attempt in stage promote. Its candidate stays the primary on record, because it may have taken writes.
    pub(super) fn abandon(
        &mut self,
        epoch: Epoch,
        (why, calls): (String, Vec<crate::model::HookCall>),
        (at_us, term): (Option<Micros>, Term),
        format: u32,
    ) -> Applied {
        // The record of a server that is left behind would end its drain.
        let in_service = self
            .members
            .iter()
            .filter(|(_, it)| it.left_out.is_none() || !formats::abandon_keeps_drains(format));
        let servers: BTreeSet<ServerName> = in_service.map(|(name, _)| name.clone()).collect();
        let attempt = self.open_attempt(epoch)?;
        let Stage::Promote { entry } = &attempt.stage else {
            return Err(wrong_stage(attempt, "only a promotion ends without an undo"));
        };
        // These servers may still replicate from a revoked primary.
        let left_behind = &servers - &entry.election.recruits;
        attempt.marks.push(Mark { what: "abandoned".into(), at_us, term });
        attempt.outcome = Some(Outcome::Aborted { why, unfinished: Vec::new() });
        let is_open = self.primary_term().is_some_and(|primary_term| primary_term.is_open);
        self.last_failover.take_if(|last| last.epoch == epoch && !is_open);
        self.establish(&left_behind);
        self.owed_calls = calls;
        if let Some(closed) = self.attempt.take() {
            self.remember(closed);
        }
        Ok(Reply::Ok)
    }

    /// Takes another server under a replica's name. The server rejoins like a former primary, so it is checked for errant
    /// transactions first. Its name stays among the ackers, because the earlier server may have acknowledged commits.
    /// With an unchanged identity, the operator vouches for the rows of the server.
    pub(super) fn accept_identity(
        &mut self,
        server: &ServerName,
        uuid: String,
        format: u32,
    ) -> Applied {
        let is_cleared =
            |it: MissingRows| formats::accept_clears_all_marks(format) || !it.ends_with_drain();
        self.no_attempt("accepting a new identity")?;
        if let Some(member) = self.members.get_mut(server)
            && member.uuid.as_ref() == Some(&uuid)
            && (member.missing_rows().any(is_cleared) || member.compared.differs())
        {
            let tables = &member.compared.tables() | &member.compared.excused;
            member.trust_rows(is_cleared);
            self.excuse(server, tables);
            return Ok(Reply::Ok);
        }
        let refused = |why: String| Err(Rejection::NotNow { why });
        if self.is_primary(server) {
            let cluster = &self.definition.name;
            return refused(format!(
                "{server} is the primary, and its replacement may lack committed writes; stop its mysqld, run \
                 `conclave failover {cluster}`, start mysqld again, and then repeat this command"
            ));
        }
        let mut members = self.members.iter();
        let namesake =
            members.find(|(name, it)| *name != server && it.uuid.as_ref() == Some(&uuid));
        if let Some((other, _)) = namesake {
            return refused(format!(
                "{server} has the same identity as {other} ({uuid}); remove auto.cnf on {server}, or give it \
                 a server_id of its own on MariaDB, and restart its mysqld"
            ));
        }
        if self.member_mut(server)?.uuid.as_ref() != Some(&uuid) {
            self.part_with_identity(server);
            let member = self.member_mut(server)?;
            *member = Member {
                uuid: Some(uuid),
                tls_key: member.tls_key.take(),
                standing: Standing::Former { vips_dropped: false },
                left_out: member.left_out.take(),
                drain_reason: std::mem::take(&mut member.drain_reason),
                drain_ends_ms: member.drain_ends_ms,
                aside: member.aside,
                is_half_rebuilt: member.is_half_rebuilt,
                amendment: member.amendment.take(),
                guards: std::mem::take(&mut member.guards),
                discarded: std::mem::take(&mut member.discarded),
                injected: match format >= GroupState::OUTLASTS_QUIET {
                    true => std::mem::take(&mut member.injected),
                    false => GtidSet::empty(),
                },
                traits: crate::model::Traits {
                    delay_seconds: member.traits.delay_seconds,
                    ..Default::default()
                },
                ..Member::unseen()
            };
            member.recall();
            self.repairs.remove(server);
        }
        Ok(Reply::Ok)
    }

    pub(super) fn accept_errant(&mut self, epoch: Epoch, errant: &GtidSet) -> Applied {
        self.same_epoch(epoch)?;
        self.no_attempt("accepting errant transactions")?;
        self.accepted = self.accepted.union(errant);
        Ok(Reply::Ok)
    }

    pub(super) fn tolerate(
        &mut self,
        epoch: Epoch,
        server: &ServerName,
        errant: &GtidSet,
    ) -> Applied {
        self.same_epoch(epoch)?;
        self.no_attempt("tolerating errant transactions")?;
        let member = self.member_mut(server)?;
        if member.rejoin.is_some() || matches!(member.standing, Standing::Former { .. }) {
            return Err(Rejection::NotNow { why: format!("{server} has to rejoin first") });
        }
        member.tolerated = member.tolerated.union(errant);
        member.standing = Standing::Member;
        self.repairs.remove(server);
        Ok(Reply::Ok)
    }

    /// Adds a mark to the time line of an attempt, which may have ended.
    pub(super) fn note_first_commit(
        &mut self,
        epoch: Epoch,
        (state, at_us): (FirstCommit, Micros),
        term: Term,
    ) -> Applied {
        let closed = self.history.iter_mut().filter(|attempt| attempt.epoch() == epoch);
        let mut attempts = self.attempt.iter_mut().chain(closed.map(|attempt| &mut **attempt));
        let attempt = attempts.find(|it| it.epoch() == epoch && it.first_commit(state).is_none());
        let Some(attempt) = attempt else {
            return Err(Rejection::NotNow { why: format!("epoch {epoch} needs no such mark") });
        };
        attempt.marks.push(Mark { what: state.code().into(), at_us: Some(at_us), term });
        Ok(Reply::Ok)
    }
}
