//! The agreed state of one database cluster.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde::{Deserialize, Serialize};

use super::{HeldDuties, LastFailover, history::Archive, lease::Runs, shared::Shared};
use crate::model::{
    Actor, Attempt, Cause, ClusterDefinition, Discard, Election, Epoch, Files, Findings, GtidSet,
    Guard, Outcome, PositionMapping, PrimaryTerm, Rejoin, Saved, ServerName, StepId, StepKind,
    StepRecord, Traits, Vip,
    comparison::{Compared, Pass},
};

/// Where a server stands in its cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "standing", rename_all = "snake_case")]
pub enum Standing {
    /// Primary, or a replica as it should be.
    Member,
    /// Was primary, or was left behind: read-only and no acker until readmitted.
    Former {
        /// Its host was read back as not holding the cluster's addresses.
        vips_dropped: bool,
    },
    /// Has transactions that the primary lacks; waits for a person.
    Quarantined {
        /// Those transactions.
        errant: GtidSet,
        /// Whether they can have been acknowledged; `None`: not examined yet.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        findings: Option<Findings>,
        /// Where they were copied to; `None`: not yet.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        saved: Option<Saved>,
    },
}

/// A server as the group knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// Its identity; `None`: never seen.
    pub uuid: Option<String>,
    /// Where it stands.
    pub standing: Standing,
    /// Acknowledgements that its commits waited for when it was found to take writes beside the
    /// primary and was made read-only: the least of all such times since it was a member; `None`:
    /// there was none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cut: Option<u32>,
    /// An operator has it out of the cluster, to work on it: it neither acknowledges nor takes
    /// readers, nor is it promoted or repaired, until it is wanted back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub left_out: Option<Actor>,
    /// An operator wants it back, and it is on its way.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rejoin: Option<Rejoin>,
    /// How an operator had it back last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rejoined: Option<Rejoin>,
    /// A repair task that stops its replication threads for a moment was begun and has not ended well: if
    /// they are off, no person need have stopped them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_half_linked: bool,
    /// A guard on its host that was granted a lease since the managers last began to open the server:
    /// whatever they opened before, it closes once its lease runs out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub guard: Option<Guard>,
    /// Which guard on its host came after which.
    #[serde(default, skip_serializing_if = "Runs::is_empty")]
    pub guards: Runs,
    /// Where its files are, as found on its host while it ran; `None` until then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub files: Option<Files>,
    /// The key that it must show in a TLS handshake before it gets a password. `None`: it has shown none yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls_key: Option<crate::model::ServerKey>,
    /// Its commits may not be on disk: it has reached [`crate::model::Durability::Relaxed`], and has not been flushed,
    /// rebuilt or accepted by an operator since.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unflushed: bool,
    /// The newest known value of each trait.
    #[serde(default, skip_serializing_if = "Traits::is_unknown")]
    pub traits: Traits,
    /// It has committed a part of a transaction under that transaction's GTID, and has not been rebuilt or accepted by an
    /// operator since.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_torn: bool,
    /// A rebuild by the user's hook has begun and has not succeeded. The server may have GTIDs without their rows.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_half_rebuilt: bool,
    /// Errant transactions with which it may replicate, because the primary's commits needed its acknowledgements.
    #[serde(default, skip_serializing_if = "GtidSet::is_empty")]
    pub tolerated: GtidSet,
    /// The reason for its last drain. It counts only while [`Self::drained_by`] names an operator.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub drain_reason: String,
    /// The end of its drain, in milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drain_ends_ms: Option<u64>,
    /// A command has changed its entry, and no applied file has had that change yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub amendment: Option<super::Amendment>,
    /// When a drill last verified it as the primary, in milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proved_ms: Option<u64>,
    /// The facts for its return after a crash as the primary.
    #[serde(default, skip_serializing_if = "crate::model::rewind::WayBack::is_empty")]
    pub way_back: crate::model::rewind::WayBack,
    /// A person's change, for which the managers leave the server alone. [`Self::left_out`] is set too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub aside: Option<crate::model::Interference>,
    /// See [`crate::model::MissingRows::HistoryReplaced`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_new_history: bool,
    /// The number of recorded reloads and rebuilds. It tells a follower that the leader has dealt with a change of the data.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub replacements: u32,
    /// See [`crate::model::MissingRows::Unlogged`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_skipped_unlogged: bool,
    /// [`Self::missing_rows`] lists the whole doubt.
    #[serde(default, skip_serializing_if = "crate::model::RowsDoubt::is_empty")]
    pub doubt: crate::model::RowsDoubt,
    /// Its errant transactions for which a primary has committed empty ones. These have that primary's `server_id`, so
    /// replication returns them after a restore from an older backup.
    #[serde(default, skip_serializing_if = "GtidSet::is_empty")]
    pub injected: GtidSet,
    /// The results of `conclave verify`.
    #[serde(default, skip_serializing_if = "Compared::is_empty")]
    pub compared: Compared,
    /// The managers have begun to change its `server_uuid`, and its mysqld has not started with the new one yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub renewal: Option<crate::model::identity::Renewal>,
    /// The transactions of its earlier identities that were proved never acknowledged, and were discarded. Another server may
    /// still have them.
    #[serde(default, skip_serializing_if = "GtidSet::is_empty")]
    pub discarded: GtidSet,
    /// The errant transactions that it has numbered under its present identity. A reader may still have them after the server
    /// has lost them.
    #[serde(default, skip_serializing_if = "GtidSet::is_empty")]
    pub numbered: GtidSet,
    /// The epoch of a primary, and the start of a mysqld that ran here before this server became that primary's acker.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub entrant: Option<(Epoch, u64)>,
    /// Its last mysqld that was seen with relaxed flushing, until that process flushes again or its end is examined.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub relaxed: Option<crate::model::crash::Relaxed>,
    /// See [`crate::model::MissingRows::Crashed`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_crashed_unflushed: bool,
    /// A person's hold on its applier.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hold: Option<crate::model::Hold>,
}

fn is_zero(count: &u32) -> bool {
    *count == 0
}

/// Automatic failover is switched off by a person.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pause {
    /// Who.
    pub actor: Actor,
    /// Why.
    pub reason: String,
}

/// One database cluster.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ClusterState {
    /// What its operators want.
    pub definition: ClusterDefinition,
    /// Rises with each applied definition.
    pub version: u64,
    /// The keys that commands have changed, the oldest change first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<crate::model::KeyChange>,
    /// Rises with each attempt.
    pub epoch: Epoch,
    /// Who may acknowledge writes. Empty: no primary adopted yet. More than one only between
    /// the point of no return and the closing of an attempt.
    #[serde(rename = "regimes")]
    pub primary_terms: Vec<PrimaryTerm>,
    /// Every defined server.
    pub members: BTreeMap<ServerName, Member>,
    /// The defined witnesses, and those that are being removed.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub witnesses: BTreeMap<ServerName, super::Witness>,
    /// The identities that members have had. Each also stands for those that have preceded it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub identities: BTreeMap<String, super::PastIdentity>,
    /// Set while automatic failover is off.
    pub pause: Option<Pause>,
    /// The end of that pause, in milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pause_ends_ms: Option<u64>,
    /// The running last-failover interval.
    pub last_failover: Option<LastFailover>,
    /// The open attempt.
    pub attempt: Option<Attempt>,
    /// Steps outside attempts, one per server.
    #[serde(rename = "chores")]
    pub repairs: BTreeMap<ServerName, StepRecord>,
    /// For each server the members whose replication accounts were locked there, or are being
    /// locked: they are let in again when they are back.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub locks: BTreeMap<ServerName, BTreeSet<ServerName>>,
    /// Where the logs of its primaries meet, oldest first; empty: its servers have GTIDs, or it has had
    /// one primary only.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[serde(rename = "joints")]
    pub mappings: Vec<PositionMapping>,
    /// The last [`ClusterState::HISTORY`] closed attempts, the newest last.
    pub history: VecDeque<Shared<Attempt>>,
    /// Older attempts that a rule still needs. `None`: the group's format has no archive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive: Option<Archive>,
    /// What moves with the primary's role; `None` if there is nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub duties: Option<HeldDuties>,
    /// MariaDB's errant transactions that an operator has accepted. Every server counts as having them.
    #[serde(default, skip_serializing_if = "GtidSet::is_empty")]
    pub accepted: GtidSet,
    /// Another group was seen to manage the cluster, over this session. Only a take-over ends that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ceded_to: Option<String>,
    /// The cluster is restored, and this group has not taken it over from the lost one yet.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaits_take_over: bool,
    /// The hooks that an abandoned promotion has not called. They are called once its candidate is writable.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub owed_calls: Vec<crate::model::HookCall>,
    /// The running routine, or the last one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub routine: Option<Shared<crate::model::routine::Routine>>,
    /// The running pass of `conclave verify`, or the last one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pass: Option<Shared<Pass>>,
    /// The last pass over one schema or table that has begun beside another pass.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check: Option<Shared<Pass>>,
    /// What each receiver of alerts knows, by its name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub alerted: BTreeMap<String, crate::model::alert::Alerted>,
    /// Number of the next step.
    pub next_seq: u64,
}

impl ClusterState {
    /// Most steps of one attempt.
    pub const STEPS: usize = 1000;

    /// A cluster that nobody has looked at yet.
    pub fn new(definition: ClusterDefinition) -> Self {
        let members = definition.servers.iter().map(|s| (s.name.clone(), Member::unseen()));
        let mut cluster = Self {
            members: members.collect(),
            witnesses: BTreeMap::new(),
            identities: BTreeMap::new(),
            definition,
            version: 1,
            changes: Vec::new(),
            epoch: Epoch(0),
            primary_terms: Vec::new(),
            pause: None,
            pause_ends_ms: None,
            last_failover: None,
            attempt: None,
            repairs: BTreeMap::new(),
            locks: BTreeMap::new(),
            mappings: Vec::new(),
            history: VecDeque::new(),
            archive: None,
            duties: None,
            accepted: GtidSet::empty(),
            ceded_to: None,
            awaits_take_over: false,
            routine: None,
            pass: None,
            check: None,
            owed_calls: Vec::new(),
            alerted: BTreeMap::new(),
            next_seq: 1,
        };
        cluster.record_witnesses();
        cluster
    }

    /// The primary in force: of the newest primary term.
    pub fn primary(&self) -> Option<&ServerName> {
        self.primary_term().map(|primary_term| &primary_term.primary)
    }

    /// The newest primary term.
    pub fn primary_term(&self) -> Option<&PrimaryTerm> {
        self.primary_terms.last()
    }

    /// Whether a server is primary, or was and is being replaced.
    pub fn is_primary(&self, server: &ServerName) -> bool {
        self.primary_terms.iter().any(|primary_term| primary_term.primary == *server)
    }

    /// The old primary of a switchover past the point of no return whose candidate was lost: closed by its own word,
    /// with all that it had on record, it takes part in what follows as a replica does (safety
    /// invariant 9).
    pub fn stepped_down(&self) -> Option<&ServerName> {
        let is_superseded = |it: &&Attempt| matches!(it.outcome, Some(Outcome::Superseded { .. }));
        let before = self.closed().rev().take_while(is_superseded);
        let mut attempts = self.attempt.iter().chain(before);
        let switched =
            attempts.find(|it| it.closed().is_some() && it.stage.point_of_no_return().is_some())?;
        let plan = switched.opening.cause.switchover()?;
        let old = &switched.old_primary;
        let mut replaced = self.primary_terms.iter().rev().skip(1);
        let is_there = replaced.any(|it| it.primary == *old && it.closed_with.is_some());
        (is_there && !plan.leaves_old).then_some(old)
    }

    /// Whether a server is primary, or was and is being replaced, and is no replica for anybody.
    pub fn is_set_apart(&self, server: &ServerName) -> bool {
        self.is_primary(server) && self.stepped_down() != Some(server) && !self.was_replaced(server)
    }

    /// Whether `server` was a candidate that was replaced because its promotion was stuck, by the open attempt
    /// or by one that this attempt supersedes. It takes part as a replica (safety invariant 9).
    pub fn was_replaced(&self, server: &ServerName) -> bool {
        let is_superseded = |it: &&Attempt| matches!(it.outcome, Some(Outcome::Superseded { .. }));
        let before = self.closed().rev().take_while(is_superseded);
        let has_replaced = |attempt: &Attempt| matches!(&attempt.opening.cause, Cause::CandidateReplaced { server: it, .. } if it == server);
        self.attempt.iter().chain(before).any(has_replaced) && !self.was_elected_again(server)
    }

    /// A candidate that was replaced before the point of no return may be elected after all.
    fn was_elected_again(&self, server: &ServerName) -> bool {
        let primary_term =
            self.primary_terms.iter().rfind(|primary_term| primary_term.primary == *server);
        primary_term.is_some_and(|primary_term| {
            let next =
                self.attempt_of(primary_term.epoch.next()).map(|attempt| &attempt.opening.cause);
            !matches!(next, Some(Cause::CandidateReplaced { .. }))
        })
    }

    /// The primary terms that an attempt opened now has to revoke. One that was to acknowledge for the newest
    /// primary, and that nobody began to put behind it, has acknowledged nothing for it and never will.
    pub fn to_revoke(&self) -> Vec<PrimaryTerm> {
        let mut primary_terms = self.primary_terms.clone();
        let (Some(old), Some(newest)) = (self.stepped_down(), primary_terms.last_mut()) else {
            return primary_terms;
        };
        let mut steps = self.attempt.iter().flat_map(|attempt| &attempt.steps);
        let was_put_behind = steps.any(|step| {
            let is_behind = |goal: &StepKind| matches!(goal, StepKind::Follow { source, .. } if *source == newest.primary);
            step.target == *old && is_behind(&step.goal) && !step.runs.is_empty()
        });
        if !was_put_behind {
            newest.ackers.remove(old);
        }
        primary_terms
    }

    /// See [`Member::is_unflushed`].
    pub fn is_unflushed(&self, server: &ServerName) -> bool {
        self.members.get(server).is_some_and(|member| member.is_unflushed)
    }

    /// Servers that wait for readmission.
    pub fn formers(&self) -> BTreeSet<&ServerName> {
        let is_former = |member: &Member| matches!(member.standing, Standing::Former { .. });
        let formers = self.members.iter().filter(|(_, member)| is_former(member));
        formers.map(|(name, _)| name).collect()
    }

    /// All addresses of the cluster.
    pub fn vips(&self) -> Vec<Vip> {
        self.definition.writer.iter().chain(&self.definition.readers).cloned().collect()
    }

    /// A step of the open attempt, a repair task, or a step that outlives its closed attempt.
    pub fn step(&self, id: StepId) -> Option<&StepRecord> {
        let planned = self.attempt.iter().flat_map(|attempt| &attempt.steps);
        let closed = self.history.iter().rev().flat_map(|attempt| &attempt.steps);
        let late = closed.filter(|step| step.goal.outlives_attempt());
        planned.chain(self.repairs.values()).chain(late).find(|step| step.id == id)
    }

    /// How the newest primary was chosen; `None`: it was adopted, or that is on record no more.
    pub fn election(&self) -> Option<&Election> {
        Some(
            &self
                .attempt_of(self.primary_terms.last()?.epoch)?
                .stage
                .point_of_no_return()?
                .election,
        )
    }
}

impl Member {
    /// Whether an operator has asked for a copy that the server's GTIDs do not call for.
    pub(crate) fn awaits_copy(&self) -> bool {
        self.way_back.awaits_copy
            && self.rejoin.as_ref().is_some_and(|it| it.discard == Discard::All)
    }

    /// The operator who has drained the server.
    pub fn drained_by(&self) -> Option<&Actor> {
        self.left_out.as_ref().filter(|it| **it != Actor::Group)
    }

    /// A server that was never seen.
    pub fn unseen() -> Self {
        Self {
            uuid: None,
            standing: Standing::Member,
            cut: None,
            left_out: None,
            rejoin: None,
            rejoined: None,
            is_half_linked: false,
            guard: None,
            guards: Runs::default(),
            files: None,
            tls_key: None,
            is_unflushed: false,
            way_back: Default::default(),
            traits: Traits::default(),
            is_torn: false,
            is_half_rebuilt: false,
            tolerated: GtidSet::empty(),
            drain_reason: String::new(),
            drain_ends_ms: None,
            amendment: None,
            proved_ms: None,
            aside: None,
            has_new_history: false,
            replacements: 0,
            has_skipped_unlogged: false,
            doubt: Default::default(),
            injected: GtidSet::empty(),
            compared: Compared::default(),
            renewal: None,
            discarded: GtidSet::empty(),
            numbered: GtidSet::empty(),
            entrant: None,
            relaxed: None,
            has_crashed_unflushed: false,
            hold: None,
        }
    }
}
