//! The invariants of the replicated state. Tests and debug builds check them after every command.

use super::{ClusterState, Command, GroupState};
use crate::model::{ClusterName, Epoch, Stage};

/// An invariant that does not hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Broken {
    /// The format, the group's time, an epoch or the step counter went back.
    CounterWentBack,
    /// The members are not the servers of the definition.
    MembersDiffer,
    /// A primary on record is not defined.
    PrimaryUndefined,
    /// Several primaries are on record and no attempt is open to revoke the older ones.
    SecondPrimary,
    /// The open attempt has an outcome or another epoch, or a closed one has no outcome.
    AttemptMisfiled,
    /// The attempt is past the point of no return and its candidate is not the primary.
    CandidateNotPrimary,
    /// A repair task exists beside an open attempt.
    RepairDuringAttempt,
    /// The steps of the open attempt are not numbered in rising order, below the counter.
    StepsMisnumbered,
}

/// The state before a command, as far as the checks compare it.
pub(super) struct Before {
    format: u32,
    clock_ms: u64,
    cluster: Option<ClusterName>,
    counters: Option<(Epoch, u64)>,
    /// A command answers only for the damage that it does.
    broken: Vec<Broken>,
}

impl Before {
    pub(super) fn of(state: &GroupState, command: &Command) -> Self {
        let cluster = command.cluster().and_then(|name| state.get(name));
        Self {
            format: state.format,
            clock_ms: state.clock_ms,
            cluster: command.cluster().cloned(),
            counters: cluster.map(|it| (it.epoch, it.next_seq)),
            broken: cluster.map(broken).unwrap_or_default(),
        }
    }

    /// The invariants that the command has broken.
    pub(super) fn broken_in(&self, state: &GroupState) -> Vec<Broken> {
        let cluster = self.cluster.as_ref().and_then(|name| state.get(name));
        let mut found = cluster.map(broken).unwrap_or_default();
        found.retain(|it| !self.broken.contains(it));
        let went_back = |(now, (epoch, seq)): (&ClusterState, (Epoch, u64))| {
            now.epoch < epoch || now.next_seq < seq
        };
        if state.format < self.format
            || state.clock_ms < self.clock_ms
            || cluster.zip(self.counters).is_some_and(went_back)
        {
            found.push(Broken::CounterWentBack);
        }
        found
    }
}

fn broken(cluster: &ClusterState) -> Vec<Broken> {
    let is_defined = |name| cluster.definition.server(name).is_some();
    let open = cluster.attempt.as_ref();
    let elected = open.map(|it| &it.stage).and_then(Stage::point_of_no_return);
    let numbers = open.iter().flat_map(|it| &it.steps).map(|step| step.id.seq);
    let holds = [
        (
            Broken::MembersDiffer,
            cluster.members.len() == cluster.definition.servers.len()
                && cluster.members.keys().all(is_defined),
        ),
        (Broken::PrimaryUndefined, cluster.primary_terms.iter().all(|it| is_defined(&it.primary))),
        (Broken::SecondPrimary, cluster.primary_terms.len() <= 1 || open.is_some()),
        (
            Broken::AttemptMisfiled,
            open.is_none_or(|it| it.outcome.is_none() && it.epoch() == cluster.epoch)
                && cluster.closed().all(|it| it.outcome.is_some()),
        ),
        (
            Broken::CandidateNotPrimary,
            elected.is_none_or(|it| Some(&it.election.candidate) == cluster.primary()),
        ),
        (Broken::RepairDuringAttempt, open.is_none() || cluster.repairs.is_empty()),
        (
            Broken::StepsMisnumbered,
            numbers.chain([cluster.next_seq]).is_sorted_by(|one, next| one < next),
        ),
    ];
    holds.into_iter().filter(|(_, holds)| !holds).map(|(invariant, _)| invariant).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn second_primary_and_lower_epoch_are_noticed() {
        let mut state: GroupState =
            serde_json::from_str(include_str!("../golden/group_state_v1.json")).unwrap();
        let name = state.clusters.keys().next().unwrap().clone();
        let cluster = state.clusters.get_mut(&name).unwrap();
        cluster.attempt = None;
        cluster.primary_terms.truncate(1);
        let before = Before::of(&state, &Command::Resume { cluster: name.clone() });
        assert_eq!(before.broken_in(&state), []);

        let cluster = state.clusters.get_mut(&name).unwrap();
        let second = cluster.primary_terms[0].clone();
        cluster.primary_terms.push(second);
        cluster.epoch = Epoch(cluster.epoch.0 - 1);
        assert_eq!(before.broken_in(&state), [Broken::SecondPrimary, Broken::CounterWentBack]);
    }
}
