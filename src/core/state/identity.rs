//! Follows the changes of the servers' identities, and remembers those that must number no transaction again.

use serde::{Deserialize, Serialize};

use super::{ClusterState, Member, Reply, Standing, apply::Applied};
use crate::model::{
    GtidSet, Rejection, ServerFacts, ServerName, StepKind,
    identity::{self, Renewal},
    rewind::{Miss, Rewind, RewindTask},
};

/// The record of an identity that a member has had.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PastIdentity {
    /// That member.
    pub server: ServerName,
    /// MySQL: the `server_id` in the events of its transactions. `None`: the managers had not recorded it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server_id: Option<u32>,
    /// A reader may have transactions of this identity that the cluster lacks.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_retired: bool,
}

impl ClusterState {
    /// Takes the UUID with which a server has started. The rest of its record stays, because its data is the same.
    pub(super) fn renew_identity(
        &mut self,
        server: &ServerName,
        uuid: String,
        format: u32,
    ) -> Applied {
        let is_primary = self.is_primary(server);
        let member = self.member_mut(server)?;
        let is_next = |known: &String| identity::is_successor_in(format, &uuid, known);
        if is_primary || !member.uuid.as_ref().is_some_and(is_next) {
            let why = format!("{uuid} is not the next identity of the replica {server}");
            return Err(Rejection::NotNow { why });
        }
        (member.uuid, member.renewal, member.numbered) = (Some(uuid), None, GtidSet::empty());
        Ok(Reply::Ok)
    }

    /// Puts a member's identity on record. A format without an archive has no such record.
    pub(super) fn remember_identity(&mut self, server: &ServerName, is_retired: bool) {
        let Some(member) = self.members.get(server).filter(|_| self.archive.is_some()) else {
            return;
        };
        let Some(uuid) = member.uuid.clone() else {
            // The server has not answered since a restore of the group, which has recorded its identity.
            let inherited = self.identities.values_mut().filter(|it| it.server == *server);
            return inherited.for_each(|it| it.is_retired |= is_retired);
        };
        let known = self.identities.remove(&uuid);
        let past = PastIdentity {
            server: server.clone(),
            server_id: member.traits.server_id.or(known.as_ref().and_then(|it| it.server_id)),
            is_retired: is_retired || known.is_some_and(|it| it.is_retired),
        };
        self.identities.retain(|earlier, _| !identity::precedes(earlier, &uuid));
        self.identities.insert(uuid, past);
    }

    /// The same for a member that leaves the cluster, or that an operator replaces by another server.
    pub(super) fn part_with_identity(&mut self, server: &ServerName) {
        let has_errant = |it: &Member| it.renewal.is_some() || !it.own_errant().is_empty();
        let is_retired =
            self.may_have_tail(server) || self.members.get(server).is_some_and(has_errant);
        self.remember_identity(server, is_retired);
    }

    /// Whether the server has lost the primary's role without a switchover, and may have committed transactions that the
    /// managers have never seen.
    pub(crate) fn may_have_tail(&self, server: &ServerName) -> bool {
        self.members.get(server).is_some_and(|member| {
            let way = &member.way_back;
            let is_failed_over = || {
                let attempt = self.replacement_of(server);
                attempt.is_some_and(|it| it.opening.cause.switchover().is_none())
                    && !way.has_rejoined
                    && way.rewind != Some(Rewind::Missed { why: Miss::NothingToCut })
            };
            matches!(member.standing, Standing::Former { .. })
                && !way.awaits_copy
                && (way.was_replaced_by_hand || is_failed_over())
        })
    }

    /// The server that has had this identity, if its record forbids the identity.
    pub(crate) fn retired_by(&self, uuid: &str) -> Option<&ServerName> {
        let found = self
            .identities
            .iter()
            .find(|(known, it)| it.is_retired && *known == uuid || identity::precedes(uuid, known));
        found.map(|(_, it)| &it.server)
    }

    /// Whether the server would give new transactions GTIDs that a reader may already have, if it became the primary.
    pub(crate) fn would_repeat_gtids(&self, server: &ServerName, facts: &ServerFacts) -> bool {
        self.members.get(server).is_some_and(|it| {
            it.uuid.as_ref() == Some(&facts.uuid)
                && (self.retired_by(&facts.uuid).is_some() || !it.vacated(facts).is_empty())
        })
    }

    /// The cluster's transactions that another MySQL server has numbered with this server's `server_id`. A replica skips their
    /// events, so only a copy brings them.
    pub fn skipped_by(&self, facts: &ServerFacts) -> GtidSet {
        let is_named = |server| {
            self.members.get(server).is_some_and(|it| it.uuid.as_ref() == Some(&facts.uuid))
        };
        let namesakes = self.identities.iter().filter(|(uuid, it)| {
            identity::server_id(uuid).is_none()
                && !identity::leads_to(uuid, &facts.uuid)
                && it.server_id.map_or_else(|| is_named(&it.server), |id| id == facts.server_id)
        });
        let base = self.primary_term().map(|it| &it.base).filter(|it| !it.is_of_places());
        let all = GtidSet::union_of(namesakes.filter_map(|(uuid, _)| Some(base?.of_server(uuid))));
        self.members.values().fold(all, |rest, it| rest.minus(&it.injected))
    }
}

impl Member {
    /// The errant transactions of its present identity that the managers have ever recorded.
    fn own_errant(&self) -> GtidSet {
        let quarantined = match &self.standing {
            Standing::Quarantined { errant, .. } if !errant.is_of_places() => Some(errant),
            _ => None,
        };
        let all =
            GtidSet::union_of(quarantined.into_iter().chain([&self.tolerated, &self.numbered]));
        self.uuid.as_deref().map(|it| all.of_origins(&[it])).unwrap_or(all)
    }

    /// Keeps those transactions on record before the server's standing changes.
    pub(super) fn note_numbered(&mut self) {
        self.numbered = self.own_errant();
    }

    /// Those of them that the server has lost, for example in a restore.
    pub(crate) fn vacated(&self, facts: &ServerFacts) -> GtidSet {
        self.own_errant().minus(&facts.executed)
    }

    /// Notes a repair task that begins.
    pub(super) fn begin_renewal(&mut self, goal: &StepKind) {
        if self.is_renewed_by(goal) {
            self.renewal = Some(Renewal::Begun);
        }
    }

    /// Notes a repair task that has succeeded, before the server's standing changes.
    pub(super) fn follow_renewal(&mut self, goal: &StepKind) {
        if self.is_renewed_by(goal) {
            self.renewal = Some(Renewal::Written);
        }
        let proved = match (goal, &self.standing, &self.way_back.rewind) {
            (StepKind::Rebuild { .. }, standing, _) => {
                // A rebuild hook may have put the old `auto.cnf` back.
                self.renewal = self.renewal.map(|_| Renewal::Begun);
                let Standing::Quarantined { findings: Some(found), .. } = standing else { return };
                &found.proved
            }
            // The server has no errant transaction, so InnoDB has rolled the whole tail back.
            (StepKind::Follow { .. }, _, Some(Rewind::Cut { tail, .. })) => &tail.gtids,
            (_, _, _) => return,
        };
        let uuid = self.uuid.as_deref().unwrap_or_default();
        let earlier = proved.of_history(uuid).minus(&proved.of_origins(&[uuid]));
        self.discarded = self.discarded.union(&earlier);
    }

    /// A task is out of date once mysqld has started with its UUID.
    fn is_renewed_by(&self, goal: &StepKind) -> bool {
        matches!(goal, StepKind::Rewind { task: RewindTask::RenewIdentity { uuid } }
            if self.uuid.as_ref().is_some_and(|it| identity::is_successor(uuid, it)))
    }
}
