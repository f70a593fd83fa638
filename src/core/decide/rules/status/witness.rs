//! The state of each witness, for status, and the transactions that witnesses may delete.

use crate::{
    decide::{
        ClusterView, View,
        case::Case,
        rules::{
            failover::witness_order,
            repair::tasks::witness::twin,
            server::{
                ackers, readiness,
                witness::{admitted, copy, plaintext},
            },
        },
    },
    model::{
        ClusterName, GtidSet, Problem, ServerName, WitnessDefinition, WitnessDuty, WitnessFacts,
        WitnessFaultKind,
    },
    state::{ClusterState, Standing},
};

/// A witness's part in its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Acknowledging,
    /// It is being admitted.
    Copying,
    /// A failover or a switchover has sealed it.
    Sealed,
    /// It answers, and does not count.
    Stopped,
    Unreachable,
    /// The configuration no longer has it.
    Leaving,
}

/// One witness, as this manager sees it.
#[derive(Clone, Debug)]
pub struct Report<'a> {
    pub definition: &'a WitnessDefinition,
    pub role: Role,
    pub facts: Option<&'a WitnessFacts>,
    /// The primary's transactions that it lacks.
    pub lag: Option<u64>,
}

/// Every witness on record.
pub fn list<'a>(view: &'a View, name: &ClusterName) -> Vec<Report<'a>> {
    let Some(case) = Case::of(view, name) else { return Vec::new() };
    let primary = case.cluster.primary().and_then(|it| case.seen.observations.get(it));
    let report = |(name, record): (&ServerName, &'a crate::state::Witness)| {
        // Only a probe of the primary that is older than the witness's shows transactions that the witness lacks,
        // unless the witness is disconnected or stays behind the other receivers.
        let is_slow = case.seen.receive_rates.get(name).is_some_and(|it| it.time_left().0 > 0);
        let probe = case.seen.witnesses.get(name);
        let is_newer = probe.zip(primary).is_some_and(|(own, primary)| own.at >= primary.at);
        let both = primary.and_then(|it| it.seen.as_ref().ok()).zip(copy(case, name));
        let lag = both.map(|(primary, copy)| match !copy.is_connected || is_slow || is_newer {
            true => primary.executed.beyond(&copy.holding.received).about(),
            false => 0,
        });
        Report {
            definition: &record.definition,
            role: role(case, name),
            facts: case.seen.witness(name, view.now),
            lag,
        }
    };
    case.cluster.witnesses.iter().map(report).collect()
}

fn role(case: Case<'_>, name: &ServerName) -> Role {
    match (copy(case, name).map(|it| (it.duty, it.fault.is_some())), admitted(case, name)) {
        _ if case.cluster.definition.witness(name).is_none() => Role::Leaving,
        _ if case.seen.witness(name, case.view.now).is_none() => Role::Unreachable,
        (_, Some(_)) if ackers::acknowledges(case, name) => Role::Acknowledging,
        (Some((WitnessDuty::Copy, false)), _) => Role::Copying,
        (Some((WitnessDuty::Sealed, _)), _) if case.cluster.attempt.is_some() => Role::Sealed,
        (_, _) => Role::Stopped,
    }
}

/// The witnesses that do not count, or are short of space. An attempt changes them all, so none is reported during one.
pub(crate) fn problems(case: Case<'_>) -> Vec<Problem> {
    let Case { cluster, seen, .. } = case;
    let has_primary = cluster.primary().and_then(|it| case.facts(it)).is_some();
    let problem = |witness: &WitnessDefinition| {
        let (name, account) = (&witness.name, &witness.replication_account);
        let probe = seen.witnesses.get(name).filter(|it| it.at >= seen.progress_at)?;
        let found = copy(case, name);
        let damage = probe.seen.as_ref().ok().and_then(|it| it.damage.as_ref());
        let (why, fault) = match (role(case, name), found.and_then(|it| it.fault.as_ref())) {
            (Role::Unreachable, _) => {
                (probe.seen.clone().err().unwrap_or_else(|| "it does not answer".into()), None)
            }
            (_, _) if twin(case, name).is_some() => (
                format!("it is the same process as {}", twin(case, name)?),
                Some(WitnessFaultKind::Source),
            ),
            (_, _) if damage.is_some() => {
                (format!("its copy is damaged: {}", damage?), Some(WitnessFaultKind::Damage))
            }
            (Role::Acknowledging, _) if seen.surplus.contains_key(name) => (
                format!("its copy has transactions that the primary lacks: {}", seen.surplus[name]),
                Some(WitnessFaultKind::Source),
            ),
            (Role::Acknowledging | Role::Sealed | Role::Leaving, _) => return None,
            (_, Some(fault)) if has_primary || fault.kind == WitnessFaultKind::Disk => {
                (fault.why.clone(), Some(fault.kind))
            }
            (_, _) if !has_primary => return None,
            (_, _) if readiness::lacks_witness_account(case, name) => {
                (format!("its account {account} does not exist"), Some(WitnessFaultKind::Login))
            }
            (_, _) if plaintext::obstacle(case).is_some() => {
                (plaintext::obstacle(case)?, Some(WitnessFaultKind::Source))
            }
            (_, _)
                if found.is_some_and(|it| {
                    it.is_connected && it.is_paired && it.duty == WitnessDuty::Acknowledge
                }) && admitted(case, name).is_some() =>
            {
                ("it reaches no other witness".into(), Some(WitnessFaultKind::Network))
            }
            (_, _) => {
                let failed = cluster.repairs.get(name).and_then(|it| it.outcome()?.why());
                let why = failed.unwrap_or(if cluster.pause.is_some() {
                    "the cluster is paused, so it is not admitted"
                } else if ackers::would_acknowledge_alone(case, name) {
                    "it is on the primary's host, so it is admitted only once another acker works"
                } else {
                    "it is not admitted yet"
                });
                (why.into(), Some(WitnessFaultKind::Source))
            }
        };
        Some(Problem::WitnessDown { witness: name.clone(), why, fault })
    };
    cluster
        .definition
        .policy
        .witnesses
        .iter()
        .filter(|_| cluster.attempt.is_none())
        .filter_map(|it| problem(it).or_else(|| low_space(case, &it.name)))
        .chain(plaintext::problem(case))
        .collect()
}

/// Status warns below this much free space, or below the limit of a copy if that is less.
const LOW_SPACE_MIB: u64 = 2048;

fn low_space(case: Case<'_>, witness: &ServerName) -> Option<Problem> {
    let free_mib = case.seen.witness(witness, case.view.now)?.free_bytes >> 20;
    (free_mib < LOW_SPACE_MIB.min(case.cluster.definition.policy.witness_limit_mb))
        .then(|| Problem::WitnessSpace { witness: witness.clone(), free_mib })
}

/// The transactions that every replica has executed, by its last answer. `None`: a replica's are not known, or no replica
/// is left, so the witnesses keep everything.
pub fn executed_by_all(cluster: &ClusterState, seen: &ClusterView) -> Option<GtidSet> {
    let is_member = |name: &&ServerName| {
        cluster.members.get(*name).is_some_and(|it| it.standing == Standing::Member)
    };
    let replicas = witness_order::promotable(cluster, seen).map(|it| &it.name).filter(is_member);
    let sets: Option<Vec<&GtidSet>> =
        replicas.map(|name| seen.last_answer(name).map(|it| &it.executed)).collect();
    sets.filter(|_| cluster.attempt.is_none())?
        .into_iter()
        .cloned()
        .reduce(|all, it| all.common(&it))
}

/// The replicas that answer, and that a failover may promote.
pub fn candidates(cluster: &ClusterState, seen: &ClusterView) -> Vec<crate::model::Listed> {
    witness_order::promotable(cluster, seen)
        .filter(|it| seen.answer_if_up(&it.name).is_some())
        .map(Into::into)
        .collect()
}
