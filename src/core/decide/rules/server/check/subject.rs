//! The input of a check: one server, and as much of its cluster as the caller knows.

use super::validity::{Validity, validity};
use crate::{
    decide::{case::Case, rules::server::traits},
    model::{
        AuditKind, ClusterDefinition, PromotionRule, ReplicaFacts, ServerDefinition, ServerFacts,
        Syntax, Traits,
    },
    state::{ClusterState, Standing},
};

/// The server under a check.
#[derive(Clone, Copy)]
pub struct Subject<'a> {
    pub(super) definition: &'a ClusterDefinition,
    pub(super) server: &'a ServerDefinition,
    pub(super) facts: &'a ServerFacts,
    pub(super) cluster: &'a ClusterState,
    /// `None`: only the server's own answer counts.
    pub(super) case: Option<Case<'a>>,
    /// Expired evidence does not count.
    pub(super) is_strict: bool,
}

impl<'a> Subject<'a> {
    /// A server with all that a manager knows of it.
    pub fn of(case: Case<'a>, server: &'a ServerDefinition, facts: &'a ServerFacts) -> Self {
        Self { case: Some(case), ..Self::by_own_answer(case.cluster, server, facts) }
    }

    /// A server by its answer to one probe, without audits and without the probes of other servers.
    pub fn by_own_answer(
        cluster: &'a ClusterState,
        server: &'a ServerDefinition,
        facts: &'a ServerFacts,
    ) -> Self {
        Self {
            definition: &cluster.definition,
            server,
            facts,
            cluster,
            case: None,
            is_strict: false,
        }
    }

    pub(super) fn syntax(self) -> Syntax {
        Syntax::of(self.facts)
    }

    pub(super) fn traits(self) -> Traits {
        let Some(case) = self.case else { return traits::reported(self.facts) };
        let mut known = traits::of(case, &self.server.name).or(&traits::reported(self.facts));
        if self.is_strict && self.has_expired(AuditKind::Host) {
            let own = traits::persisted(self.facts).or(&traits::reported(self.facts));
            (known.boot, known.skips_replica_start, known.supervision) =
                (own.boot, own.skips_replica_start, None);
        }
        let host = case.seen.audits.get(&self.server.name).and_then(|it| it.host.as_ref());
        let is_scanned =
            host.is_some_and(|it| it.traits.tables.is_some()) && !self.has_expired(AuditKind::Host);
        known
            .tables
            .take_if(|_| self.is_strict && self.has_expired(AuditKind::Data) && !is_scanned);
        known
    }

    pub(super) fn has_expired(self, kind: AuditKind) -> bool {
        self.case
            .is_some_and(|case| matches!(validity(case, self.server, kind), Validity::Expired(_)))
    }

    pub(super) fn is_audited(self) -> bool {
        self.case.is_some_and(|case| case.seen.audits.contains_key(&self.server.name))
    }

    pub(super) fn is_primary(self) -> bool {
        self.cluster.primary() == Some(&self.server.name)
    }

    pub(super) fn is_acker(self) -> bool {
        self.cluster
            .primary_term()
            .is_some_and(|primary_term| primary_term.ackers.contains(&self.server.name))
    }

    pub(super) fn may_be_primary(self) -> bool {
        self.is_primary() || self.server.promotion != PromotionRule::Never
    }

    /// This subject, if it is a member of a cluster with a primary.
    pub(super) fn member(self) -> Option<Self> {
        let standing = self.cluster.members.get(&self.server.name).map(|member| &member.standing);
        (self.cluster.primary().is_some() && standing == Some(&Standing::Member)).then_some(self)
    }

    /// This subject, if it is a member whose settings no attempt is changing.
    pub(super) fn settled(self) -> Option<Self> {
        self.member().filter(|_| self.cluster.attempt.is_none())
    }

    /// The replication channel of a server that is not the primary.
    pub(super) fn link(self) -> Option<&'a ReplicaFacts> {
        self.facts.replica.as_ref().filter(|_| !self.is_primary())
    }
}
