//! Where the logs of two primaries meet, for servers that give their transactions no GTIDs.

use std::collections::BTreeMap;

use super::{ClusterState, Standing};
use crate::model::{
    Attempt, GtidSet, Logs, PositionMapping, ServerName, StepEvidence, StepKind, StepRecord,
};

impl ClusterState {
    /// How many position mappings are kept: a server that was away for longer is to be rebuilt.
    const MAPPINGS: usize = 8;

    /// The candidate was read back without a source, and takes no writes yet: what it had executed of the
    /// old primary's log ends where its own log stands. Nothing is kept of servers with GTIDs.
    pub(super) fn remember_mapping(&mut self, target: &ServerName, evidence: &StepEvidence) {
        let StepEvidence::Server { executed, applied, .. } = evidence else { return };
        // The attempt may have been superseded before this was on record: then it comes later.
        let primary_term =
            self.primary_terms.last().filter(|it| it.primary == *target && !it.is_open);
        let attempt = primary_term.and_then(|primary_term| self.attempt_of(primary_term.epoch));
        let entry = attempt.and_then(|attempt| attempt.stage.point_of_no_return());
        let uuid = self.members.get(target).and_then(|member| member.uuid.as_ref());
        let Some((entry, uuid)) = entry.zip(uuid) else { return };
        let after = executed.of_origins(&[uuid]);
        if !after.is_of_places() || entry.executed.is_empty() {
            return;
        }
        // Read before it forgot its source; a leader that was lost right then has not said it, and a
        // rescue that failed may have brought more than is on record.
        let left = applied.as_ref().and_then(|left| GtidSet::before(&left.source, &left.to));
        let steps = attempt.iter().flat_map(|attempt| &attempt.steps);
        let is_recorded = !steps.into_iter().any(StepRecord::is_failed_rescue);
        let is_exact = left.is_some() || is_recorded;
        let before = entry.executed.union(&left.unwrap_or_default());
        self.mappings.push(PositionMapping { before, after, is_exact });
        let more = self.mappings.len().saturating_sub(Self::MAPPINGS);
        self.mappings.drain(..more);
    }

    /// What is known of them; nothing, as long as there was one primary only.
    pub fn logs(&self) -> Logs {
        if self.mappings.is_empty() {
            return Logs {
                history: self.history_of_mariadb(),
                accepted: self.accepted.clone(),
                head: self.head(),
                ..Logs::default()
            };
        }
        let servers = self.definition.servers.iter();
        let owners = servers.filter_map(|server| {
            let uuid = self.members.get(&server.name)?.uuid.clone()?;
            Some(((server.host.clone(), server.port), uuid))
        });
        let standings = self.members.values().map(|member| &member.standing);
        let errant = standings.filter_map(|standing| match standing {
            Standing::Quarantined { errant, .. } => Some(errant),
            Standing::Member | Standing::Former { .. } => None,
        });
        let sets = self
            .mappings
            .iter()
            .flat_map(|mapping| [&mapping.before, &mapping.after])
            .chain(errant);
        let mut ends = BTreeMap::new();
        for uuid in self.members.values().filter_map(|member| member.uuid.as_ref()) {
            let places = sets.clone().filter_map(|set| Some(set.ends_in(uuid)?.1));
            let furthest = places.reduce(|one, it| if it.is_beyond(&one) { it } else { one });
            ends.extend(furthest.map(|place| (uuid.clone(), place)));
        }
        Logs {
            mappings: self.mappings.clone(),
            owners: owners.collect(),
            ends,
            head: self.head(),
            ..Logs::default()
        }
    }

    fn head(&self) -> Option<String> {
        let primary_term = self.primary_terms.last()?;
        let uuid = self.members.get(&primary_term.primary)?.uuid.as_ref()?;
        let is_joined =
            self.mappings.last().is_some_and(|mapping| mapping.after.place_in(uuid).is_some());
        (primary_term.is_open || is_joined).then(|| uuid.clone())
    }

    fn history_of_mariadb(&self) -> GtidSet {
        let Some(primary_term) = self.primary_terms.last().filter(|it| !it.base.is_exact()) else {
            return GtidSet::empty();
        };
        let taken_over = self.attempt_of(primary_term.epoch).and_then(Attempt::taken_over);
        primary_term.base.union(&taken_over.unwrap_or_default())
    }
}

impl Attempt {
    /// The candidate's transactions when it took over. If a binlog recovery failed half-way, they are more than the
    /// point of no return lists.
    pub fn taken_over(&self) -> Option<GtidSet> {
        let entry = self.stage.point_of_no_return()?;
        let detach = self.steps.iter().find(|step| step.goal == StepKind::Detach);
        Some(match detach.and_then(StepRecord::met) {
            Some(StepEvidence::Server { executed, applied, .. }) => {
                let left = applied.as_ref().filter(|_| executed.is_of_places());
                let left = left.and_then(|left| GtidSet::before(&left.source, &left.to));
                entry.executed.union(executed).union(&left.unwrap_or_default())
            }
            Some(_) | None => entry.executed.clone(),
        })
    }
}

impl StepRecord {
    fn is_failed_rescue(&self) -> bool {
        matches!(self.goal, crate::model::StepKind::Rescue { .. }) && self.has_failed()
    }
}
