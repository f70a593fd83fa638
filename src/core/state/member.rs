//! The commands that change a cluster's definition, its members, and their repair tasks.

use std::collections::BTreeSet;

use super::{ClusterState, GroupState, Member, Planned, Reply, Standing, apply::Applied, formats};
use crate::model::routine::{Item, Routine};
use crate::model::{
    Actor, ClusterDefinition, Discard, Epoch, Findings, GtidSet, PrimaryTerm, Rejection, Rejoin,
    ServerName, Stage, StepId, StepKind, StepRecord, Traits,
};

impl ClusterState {
    /// Applies a new configuration to a running cluster. It may change the servers' roles. It never changes the primary
    /// by itself, and never removes a server that a safe failover depends on.
    pub(super) fn redefine(&mut self, new: ClusterDefinition, replaces: Option<u64>) -> Applied {
        if new == self.definition {
            // A repeated request, for example from a client that lost the answer.
            return Ok(Reply::Version { version: self.version });
        }
        if let Some(expected) = replaces.filter(|version| *version != self.version) {
            let why = format!(
                "the request replaces configuration version {expected}, but the current version \
                 is {}",
                self.version
            );
            return Err(Rejection::NotNow { why });
        }
        self.no_attempt("changing the cluster configuration")?;
        self.check_witnesses(&new)?;
        // A routine's plan rests on the configuration at its start.
        if !matches!(
            self.running_routine().and_then(Routine::item),
            Some(
                Item::Define { .. }
                    | Item::Undefine(_)
                    | Item::Rejoin { .. }
                    | Item::Substitute(_)
                    | Item::MoveWitness(_)
            )
        ) {
            self.no_routine()?;
        }
        for primary_term in &self.primary_terms {
            let held = primary_term.ackers.iter().chain([&primary_term.primary]);
            let held = held.filter(|name| !self.witnesses.contains_key(*name));
            if let Some(gone) = held.into_iter().find(|name| new.server(name).is_none()) {
                let role = if *gone == primary_term.primary { "primary" } else { "an acker" };
                let why =
                    format!("server {gone} is {role} and cannot be removed from the configuration");
                return Err(Rejection::NotNow { why });
            }
        }
        let weakens = |primary_term: &PrimaryTerm| new.mode.counts_acks() && primary_term.acks == 0;
        if let Some(primary_term) =
            self.primary_terms.iter_mut().next_back().filter(|primary_term| weakens(primary_term))
        {
            // From asynchronous to quorum: every configured acker may acknowledge from now on. The number that commits
            // wait for is recorded only after it is set on the primary (docs/internals/quorum-requirements.md).
            primary_term.ackers.extend(new.ackers_of(&primary_term.primary));
        }
        let gone = self.members.keys().filter(|name| new.server(name).is_none());
        Vec::from_iter(gone.cloned()).iter().for_each(|name| self.part_with_identity(name));
        self.members.retain(|name, _| new.server(name).is_some());
        self.locks.retain(|name, _| new.server(name).is_some());
        for locked in self.locks.values_mut() {
            locked.retain(|name| new.server(name).is_some() || self.witnesses.contains_key(name));
        }
        for server in &new.servers {
            let member = self.members.entry(server.name.clone()).or_insert_with(Member::unseen);
            // A corrected server entry applies until the server's file paths are learnt again.
            let is_same_place = self.definition.server(&server.name).is_some_and(|old| {
                (&old.host, old.port, &old.ssh) == (&server.host, server.port, &server.ssh)
                    && (&old.data_dir, &old.log_bin) == (&server.data_dir, &server.log_bin)
            });
            if !is_same_place {
                let Traits { had_filters, was_inexact, .. } = member.traits;
                (member.files, member.traits) =
                    (None, Traits { had_filters, was_inexact, ..Traits::default() });
            }
        }
        self.repairs.clear();
        // A server may have moved to another host. Its guard registers again.
        self.members.values_mut().for_each(|member| member.guard = None);
        self.definition = new;
        self.forget_removed_receivers();
        self.record_witnesses();
        self.version += 1;
        Ok(Reply::Version { version: self.version })
    }

    pub(crate) fn adopt(
        &mut self,
        primary: ServerName,
        base: GtidSet,
        uuids: std::collections::BTreeMap<ServerName, String>,
    ) -> Applied {
        if let Some(known) = self.primary() {
            let why = format!("{known} is already the primary");
            return Err(Rejection::NotNow { why });
        }
        if let Some(why) = self.missing_take_over() {
            return Err(Rejection::NotNow { why });
        }
        if self.definition.server(&primary).is_none() {
            let why = format!("server {primary} is not defined");
            return Err(Rejection::NotNow { why });
        }
        self.identify(uuids)?;
        self.return_to_service(&primary);
        let quorum = self.definition.ack_quorum(&primary);
        let (ackers, acks) = (quorum.ackers.into_owned(), quorum.acks);
        let mut primary_term = PrimaryTerm {
            primary,
            paired: BTreeSet::new(),
            epoch: self.epoch,
            ackers,
            acks,
            base,
            may_be_open: true,
            is_open: true,
            recruited: BTreeSet::new(),
            closed_with: None,
        };
        self.adopt_witnesses(&mut primary_term);
        self.primary_terms = vec![primary_term];
        Ok(Reply::Ok)
    }

    pub(crate) fn identify(
        &mut self,
        uuids: std::collections::BTreeMap<ServerName, String>,
    ) -> Applied {
        for (name, uuid) in &uuids {
            let taken = |(other, member): (&ServerName, &Member)| {
                other != name && member.uuid.as_ref() == Some(uuid)
            };
            let known = self.members.iter().find(|pair| taken(*pair)).map(|(other, _)| other);
            let told = uuids.iter().find(|(other, of)| *other < name && *of == uuid);
            if let Some(other) = known.or(told.map(|(other, _)| other)) {
                let why = format!("servers {other} and {name} are the same server: {uuid}");
                return Err(Rejection::NotNow { why });
            }
        }
        for (name, uuid) in uuids {
            if let Some(member) = self.members.get_mut(&name) {
                member.uuid.get_or_insert(uuid);
            }
        }
        Ok(Reply::Ok)
    }

    pub(super) fn plan_repair(&mut self, epoch: Epoch, planned: Planned) -> Applied {
        self.same_epoch(epoch)?;
        self.no_attempt("a chore")?;
        self.is_own()?;
        if !self.members.contains_key(&planned.target)
            && !self.witnesses.contains_key(&planned.target)
            && self.guest(&planned.target).is_none()
        {
            let why = format!("server {} is not defined", planned.target);
            return Err(Rejection::NotNow { why });
        }
        let id = StepId { epoch, seq: self.next_seq };
        self.next_seq += 1;
        let Planned { target, goal } = planned;
        // A task that gets a new number because its host refused the old one keeps its runs, and so its pause between
        // retries.
        let former = self.repairs.get(&target);
        let uses_host = goal.is_remote() || matches!(goal, StepKind::Rebuild { .. });
        let former = former.filter(|former| former.goal == goal && uses_host);
        let runs = former.map_or_else(Vec::new, |former| former.runs.clone());
        let repair = StepRecord { id, target: target.clone(), goal, runs };
        self.repairs.insert(target, repair);
        Ok(Reply::Ok)
    }

    /// Drops a repair task. If a leader is still running the task, its end is rejected.
    pub(super) fn drop_repair(&mut self, step: StepId) -> Applied {
        self.same_epoch(step.epoch)?;
        let before = self.repairs.len();
        self.repairs.retain(|_, repair| repair.id != step);
        match self.repairs.len() < before {
            true => Ok(Reply::Ok),
            false => Err(Rejection::WrongStep { step: step.to_string(), why: "no chore".into() }),
        }
    }

    pub(super) fn quarantine(
        &mut self,
        epoch: Epoch,
        server: &ServerName,
        errant: GtidSet,
        format: u32,
    ) -> Applied {
        self.same_epoch(epoch)?;
        self.no_attempt("a quarantine")?;
        match self.members.get_mut(server) {
            Some(member) => {
                member.way_back.was_replica = match member.standing {
                    Standing::Member => formats::quarantine_marks_replica(format),
                    Standing::Quarantined { .. } => member.way_back.was_replica,
                    Standing::Former { .. } => false,
                };
                if format >= GroupState::OUTLASTS_QUIET {
                    member.note_numbered();
                }
                member.standing = member.quarantined(errant);
                member.rejoin = None;
            }

            None => {
                let why = format!("server {server} is not defined");
                return Err(Rejection::NotNow { why });
            }
        }
        self.repairs.remove(server);
        self.note_examined(server);
        Ok(Reply::Ok)
    }

    /// Records a request to rejoin. The transactions to discard must be exactly those that the operator saw, and they
    /// must have been examined and saved.
    pub(super) fn rejoin(
        &mut self,
        epoch: Epoch,
        server: &ServerName,
        rejoin: Rejoin,
        format: u32,
    ) -> Applied {
        let is_primary = self.is_primary(server);
        self.same_epoch(epoch)?;
        self.no_attempt("a rejoin")?;
        let refused = |why: String| Err(Rejection::NotNow { why });
        let Some(member) = self.members.get_mut(server) else {
            return refused(format!("server {server} is not defined"));
        };
        match &member.standing {
            // The managers set a replica aside that only a copy can fill.
            Standing::Member
                if formats::managers_rebuild_member(format)
                    && !is_primary
                    && rejoin.actor == Actor::Group
                    && rejoin.discard == Discard::Proved
                    && rejoin.extra.is_empty()
                    && rejoin.is_started =>
            {
                member.standing = Standing::Former { vips_dropped: false };
            }
            Standing::Member
                if formats::operator_rebuilds_member(format)
                    && !is_primary
                    && rejoin.discard == Discard::All
                    && rejoin.extra.is_empty() =>
            {
                member.standing = Standing::Former { vips_dropped: false };
                member.way_back.awaits_copy = true;
            }
            Standing::Member => return refused(format!("server {server} is already a member")),
            Standing::Former { .. } if !rejoin.extra.is_empty() => {
                return refused(format!("{server} has no known errant transactions to discard"));
            }
            Standing::Former { .. } => {}
            Standing::Quarantined { errant, findings, saved } => {
                let proved = findings.as_ref().is_some_and(Findings::is_all_proved);
                let may = match rejoin.discard {
                    Discard::Nothing => false,
                    Discard::Proved => proved,
                    Discard::All => true,
                };
                if !may || *errant != rejoin.extra || saved.is_none() {
                    let why = format!(
                        "the errant transactions on {server} differ from those you approved, or \
                         have not been saved yet; run conclave rejoin again"
                    );
                    return refused(why);
                }
            }
        }
        if formats::rejoin_ends_drain(format) && rejoin.actor != Actor::Group {
            (member.left_out, member.drain_ends_ms, member.aside) = (None, None, None);
        }
        member.rejoin = Some(rejoin);
        Ok(Reply::Ok)
    }

    /// Whether the server may be drained during the open failover. A failover that is refused because of a replica is
    /// retried continuously, so an operator would find no moment between two attempts. Outside `quorum` mode no
    /// guarantee rests on a replica other than the candidate.
    fn fails_over_without(&self, server: &ServerName) -> bool {
        self.attempt.as_ref().is_some_and(|attempt| {
            let is_aside = match &attempt.stage {
                Stage::Freeze | Stage::Undo { .. } => true,
                Stage::Recover { election } => election.candidate != *server,
                Stage::Promote { .. } | Stage::Repoint { .. } => false,
            };
            is_aside && !attempt.mode.counts_acks() && attempt.opening.cause.switchover().is_none()
        })
    }

    pub(super) fn leave_out(
        &mut self,
        server: &ServerName,
        by: Option<Actor>,
        format: u32,
    ) -> Applied {
        if !(formats::drains_during_failover(format)
            && by.is_some()
            && self.fails_over_without(server))
        {
            self.no_attempt("draining or undraining a server")?;
        }
        let refused = |why: String| Err(Rejection::NotNow { why });
        if by.is_some() && self.primary() == Some(server) {
            return refused(format!(
                "{server} is the primary; replace it first with: conclave switchover --leave-old"
            ));
        }
        let is_in = |name: &&ServerName| {
            let is_member = self.members.get(*name).is_some_and(|it| it.left_out.is_none());
            *name != server && (is_member || self.definition.witness(name).is_some())
        };
        if let Some(primary_term) = self.primary_term().filter(|_| by.is_some())
            && primary_term.ackers.contains(server)
            && primary_term.ackers.iter().filter(is_in).count() < primary_term.acks as usize
        {
            let acks = primary_term.acks;
            return refused(format!(
                "{server} is needed: commits wait for {acks} acknowledgement(s), and too few \
                 semi-sync replicas would be left"
            ));
        }
        match self.members.get_mut(server) {
            Some(member) => {
                member.trust_rows(|it| by.is_none() && it.ends_with_drain());
                member.aside.take_if(|_| by.is_none());
                if by.is_some() {
                    member.drain_reason.clear();
                }
                (member.left_out, member.drain_ends_ms) = (by, None);
            }
            None => return refused(format!("server {server} is not defined")),
        }
        self.repairs.remove(server);
        Ok(Reply::Ok)
    }
}
