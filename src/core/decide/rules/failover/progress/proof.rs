//! Checks that the stopped servers hold every write that the old primary can have acknowledged.

use std::collections::{BTreeMap, BTreeSet};

use super::Driver;
use crate::{
    decide::rules::{
        failover::{coverage, rescue},
        server::{new_acker, vouch, witness},
    },
    model::{
        DiskLog, Family, GtidSet, Micros, PrimaryTerm, ServerName, StepEvidence, StepKind,
        StepRecord,
    },
};

impl Driver<'_> {
    pub(super) fn is_covered(&self) -> bool {
        self.is_covered_with(&self.attempt.logs())
    }

    /// Whether an operator has accepted a loss, and no old primary can have a further commit acknowledged.
    pub(super) fn is_loss_accepted(&self) -> bool {
        let Driver { attempt, .. } = *self;
        let recruits = self.stopped();
        let is_armed = self.is_armed();
        let is_stopped = |primary_term: &PrimaryTerm| {
            is_armed && coverage::is_revoked(primary_term, &recruits)
                || attempt.is_fenced(&primary_term.primary)
                || attempt.stood_down(&primary_term.primary).is_some()
        };
        attempt.opening.accepts_loss
            && !attempt.received().is_empty()
            && (attempt.opening.asserted_dead || attempt.revokes.iter().all(is_stopped))
    }

    pub(super) fn is_covered_with(&self, logs: &BTreeMap<&ServerName, &DiskLog>) -> bool {
        if self.attempt.opening.cause.switchover().is_some() {
            return self.is_closed_and_revoked();
        }
        let received = self.attempt.received();
        if !self.attempt.mode.counts_acks() {
            return !received.is_empty();
        }
        let (recruits, union) = (self.stopped(), GtidSet::union_of(received.values()));
        let witness::Reach { usable, held } = witness::reach(
            &self.attempt.sealed(),
            &witness::diverged(self.cluster, self.seen),
            &rescue::held(&union, logs),
        );
        let witnesses = usable.into_iter().filter(|_| self.is_armed());
        let intact =
            received.into_keys().filter(|name| self.is_intact(name)).chain(witnesses).collect();
        coverage::committed(self.case()).is_subset(&held)
            && self.attempt.revokes.iter().all(|primary_term| {
                rescue::is_covered_by_log(self.attempt, primary_term, logs, &held)
                    || primary_term.closed_with.is_none()
                        && self.attempt.stood_down(&primary_term.primary).is_some()
                    || coverage::is_revoked(primary_term, &recruits)
                        && coverage::is_covered(primary_term, &intact, &held)
            })
    }

    /// Whether the old primary was read back as read-only, the stopped servers have all its transactions, and enough of
    /// its ackers no longer read from it. If an operator makes it writable by hand, its commits get no acknowledgement.
    fn is_closed_and_revoked(&self) -> bool {
        let received = self.attempt.received();
        let (recruits, union) = (self.stopped(), GtidSet::union_of(received.values()));
        let is_revoked = !self.attempt.mode.counts_acks()
            || self
                .attempt
                .revokes
                .iter()
                .all(|primary_term| coverage::is_revoked(primary_term, &recruits));
        is_revoked && self.attempt.closed().is_some_and(|closed| closed.is_subset(&union))
    }

    /// The replicas that were read back as stopped, and the witnesses that were read back as sealed.
    fn stopped(&self) -> BTreeSet<ServerName> {
        self.attempt.received().into_keys().chain(self.attempt.sealed().into_keys()).collect()
    }

    /// Whether the old primary's commits waited as agreed when the managers last saw it.
    fn is_armed(&self) -> bool {
        !self.attempt.opening.tally.is_unarmed() && self.seen.unarmed.is_none()
    }

    /// Whether the server still holds every transaction that it acknowledged. Either this manager knows that its relay
    /// log is intact, or another manager knew that when the attempt began and the server has not restarted since.
    fn is_intact(&self, server: &ServerName) -> bool {
        if !self.is_armed() {
            return false;
        }
        if self.seen.vouched.contains(server) || new_acker::is_intact(self.case(), server) {
            return !self.may_have_restarted(server);
        }
        let facts = self.case().facts(server);
        let since = self.seen.opened_at.map(|opened| self.view.now.since(opened));
        let is_older = facts.zip(since).is_some_and(|(facts, since)| vouch::is_older(facts, since));
        let limit = Micros::from(self.cluster.definition.policy.ballot_age_ms);
        is_older && self.attempt.opening.tally.vouched(limit).any(|name| name == server)
    }

    /// Whether the server may have restarted between the probe that found its relay log intact and the probe that found
    /// its receiver stopped. The first probe would then prove nothing.
    fn may_have_restarted(&self, server: &ServerName) -> bool {
        let stops =
            |step: &&StepRecord| step.goal == StepKind::StopReceiver && step.target == *server;
        let stop = self.attempt.steps.iter().find(stops);
        let Some((stop, Some(StepEvidence::Server { uptime_seconds: Some(uptime), .. }))) =
            stop.map(|stop| (stop, stop.met()))
        else {
            return false;
        };
        let Some(look) = self.seen.observations.get(server) else { return true };
        let stopped = self.seen.ended.get(&stop.id).copied().unwrap_or(self.seen.progress_at);
        // MariaDB can discard its relay log without a restart, so only a later probe shows that it has not.
        if look.seen.as_ref().is_ok_and(|facts| facts.family() == Family::MariaDb) {
            return look.at < stopped;
        }
        let was_up = look.seen.as_ref().map_or(0, |facts| facts.uptime_seconds);
        // A probe that overlaps the step can read the uptime after the step has, and in the next second.
        let is_next_second =
            was_up == uptime + 1 && *uptime > stopped.since(look.at).0.div_ceil(1_000_000);
        look.at < stopped && *uptime < was_up && !is_next_second
    }
}
