//! The routing for `conclave proxy`. Its primary comes from the replicated state alone, so a proxy can order the answers of
//! all managers.

use super::{Knowledge, closes_primary};
use crate::{
    decide::{rules::routing::listing, view::FRESH},
    model::{
        AckerPorts, Attempt, Listed, Routing, RoutingVersion, ServerFacts, ServerName, Stage,
        StepKind, Writes,
    },
};

impl Knowledge<'_> {
    /// The servers to which a proxy sends its clients.
    pub fn routing(&self) -> Routing {
        let Self { cluster, seen, .. } = *self;
        let (phase, writes) = self.writes();
        let listed = |name: &ServerName| cluster.definition.server(name).map(Into::into);
        let next =
            cluster.attempt.as_ref().filter(|_| writes == Writes::Held).and_then(|attempt| {
                match attempt.stage {
                    Stage::Freeze | Stage::Recover { .. } => attempt.opening.wanted.as_ref(),
                    Stage::Promote { .. } | Stage::Repoint { .. } => cluster.primary(),
                    Stage::Undo { .. } => None,
                }
            });
        let mut readers = listing::listing(cluster, seen, cluster.attempt.is_some())
            .map(|it| it.readers)
            .unwrap_or_default();
        readers.retain(|it| !cluster.is_primary(&it.name) && !self.is_taken_over);
        let lost = seen.observations.values().filter(|it| it.seen.is_err());
        Routing {
            version: RoutingVersion { epoch: cluster.epoch, phase, configuration: cluster.version },
            primary: cluster.primary().and_then(listed),
            writes,
            next: next.and_then(listed),
            readers,
            lost: lost.map(|it| it.server.clone()).collect(),
            last_loss: cluster
                .closed()
                .chain(&cluster.attempt)
                .filter(|it| it.may_have_lost())
                .map(Attempt::epoch)
                .max(),
            hold_ms: cluster.definition.policy.proxy_hold_ms.0,
            prepares: writes == Writes::Open
                && cluster.attempt.as_ref().is_some_and(is_about_to_hold),
        }
    }

    /// All servers of the cluster, with their addresses.
    pub fn servers(&self) -> Vec<Listed> {
        self.cluster.definition.servers.iter().map(Into::into).collect()
    }

    /// The servers and witnesses that may acknowledge the primary's commits.
    pub fn ackers(&self) -> AckerPorts {
        let Some(term) = self.cluster.primary_term() else { return AckerPorts::default() };
        let is_acker = |it: &Listed| it.name != term.primary && term.ackers.contains(&it.name);
        let witnesses = self.cluster.definition.policy.witnesses.iter();
        let witnesses = witnesses.map(|it| Listed {
            name: it.name.clone(),
            host: it.host.clone(),
            port: it.port,
        });
        AckerPorts {
            needed: term.acks,
            servers: self.servers().into_iter().filter(is_acker).collect(),
            witnesses: witnesses.filter(is_acker).collect(),
        }
    }

    /// The phase rises with each change within one epoch.
    fn writes(&self) -> (u8, Writes) {
        // An operator makes the primary writable if the failover left it read-only. No log entry records that.
        let is_open = self.cluster.primary_term().is_some_and(|primary_term| {
            let is_writable = self
                .seen
                .facts(&primary_term.primary, self.now, FRESH)
                .is_some_and(ServerFacts::is_writable);
            primary_term.is_open
                || primary_term.may_be_open && is_writable && self.cluster.attempt.is_none()
        });
        let Some(attempt) = self.cluster.attempt.as_ref().filter(|_| !self.is_taken_over) else {
            return match (self.is_taken_over, is_open) {
                (true, _) => (6, Writes::Closed),
                (false, true) => (5, Writes::Open),
                (false, false) => (4, Writes::Closed),
            };
        };
        let is_switchover = attempt.opening.cause.switchover().is_some();
        match attempt.stage {
            Stage::Freeze | Stage::Recover { .. } if !is_switchover => (1, Writes::Closed),
            Stage::Freeze if !closes_primary(attempt) && !asks_for_hold(attempt) => {
                (0, Writes::Open)
            }
            Stage::Freeze | Stage::Recover { .. } => (1, Writes::Held),
            _ if closes_primary(attempt) || !is_open => (2, Writes::Held),
            Stage::Promote { .. } | Stage::Repoint { .. } | Stage::Undo { .. } => (3, Writes::Open),
        }
    }
}

/// A switchover that is undone in an earlier step touches no session.
fn is_about_to_hold(attempt: &Attempt) -> bool {
    let mut earlier = attempt.steps.iter().filter(|it| it.goal.precedes_hold());
    attempt.stage == Stage::Freeze && earlier.all(|it| it.met().is_some())
}

fn asks_for_hold(attempt: &Attempt) -> bool {
    attempt.steps.iter().any(|it| matches!(it.goal, StepKind::Hold { .. }) && !it.runs.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{balancer::CutOff, decide::ClusterView, fixture::*};

    fn routing(group: &Group) -> Routing {
        let (cluster, seen) = (group.cluster(), &ClusterView::default());
        Knowledge {
            cluster,
            seen,
            confirmed_at: None,
            cut_off: CutOff::Keep,
            is_taken_over: false,
            now: NOW,
        }
        .routing()
    }

    #[test]
    fn failover_closes_the_old_primary_and_each_stage_has_a_higher_version() {
        let stages = [Group::adopted(), Group::elected(), Group::passed(), Group::repointing()]
            .map(|it| routing(&it));
        let seen = stages.each_ref().map(|it| (it.primary.clone().unwrap().name, it.writes));
        assert_eq!(
            seen,
            [
                (name(1), Writes::Open),
                (name(1), Writes::Closed),
                (name(2), Writes::Held),
                (name(2), Writes::Open)
            ]
        );
        assert!(stages.is_sorted_by(|one, next| one.version < next.version));
        assert!(routing(&Group::undoing()).version > stages[1].version);
    }
}
