//! The `ORC_*` variables of a hook, from the record of its failover or switchover.
//!
//! Source: `applyEnvironmentVariables` in orchestrator's `go/logic/topology_recovery.go`.

use std::collections::BTreeSet;

use conclave_core::{
    model::{Attempt, HookEvent, LogPoint, ServerName, StepEvidence, StepKind, StepRecord},
    ports::HookOrder,
    state::{ClusterState, GroupState},
};

use crate::adapters::mail::host_name;

/// A failover that follows an undone one within this time concerns the same failure. It is orchestrator's default for
/// `FailureDetectionPeriodBlockMinutes`.
const SAME_FAILURE_MS: u64 = 3_600_000;

/// Orchestrator's variables, and the two facts from which an imported script tells which of its lists are due.
pub(crate) fn variables(group: &GroupState, order: &HookOrder) -> Vec<(String, String)> {
    let cluster = group.clusters.get(&order.cluster);
    let attempt = cluster.and_then(|cluster| cluster.attempt_of(order.token.epoch));
    let Some((cluster, attempt)) = cluster.zip(attempt) else { return Vec::new() };
    let place = |name: &ServerName| {
        let server = cluster.definition.server(name)?;
        Some((server.script_host.as_ref().unwrap_or(&server.host).clone(), server.port))
    };
    let list = |names: &[&ServerName]| {
        let places = names.iter().filter_map(|name| place(name));
        places.map(|(host, port)| format!("{host}:{port}")).collect::<Vec<_>>().join(",")
    };
    let (old, new) = (&order.call.old, order.call.new.as_ref());
    let (host, port) = place(old).unwrap_or_default();
    let replicas = replicas(cluster, attempt);
    let is_promoted = attempt.stage.point_of_no_return().is_some();
    let mut lost = replicas.clone();
    lost.retain(|name| is_promoted && Some(*name) != new && is_lost(attempt, name));
    let (command, description) = match attempt.opening.cause.switchover() {
        Some(_) => ("graceful-master-takeover", ""),
        None => ("", "The managers have declared the primary dead"),
    };
    let mut all = vec![
        // Orchestrator reports this type in a switchover too.
        ("ORC_FAILURE_TYPE", "DeadMaster".to_owned()),
        ("ORC_INSTANCE_TYPE", "master".into()),
        ("ORC_IS_MASTER", "true".into()),
        ("ORC_IS_CO_MASTER", "false".into()),
        ("ORC_FAILURE_DESCRIPTION", description.into()),
        ("ORC_COMMAND", command.into()),
        ("ORC_FAILED_HOST", host),
        ("ORC_FAILED_PORT", port.to_string()),
        ("ORC_FAILURE_CLUSTER", list(&[old])),
        ("ORC_FAILURE_CLUSTER_ALIAS", order.cluster.to_string()),
        ("ORC_FAILURE_CLUSTER_DOMAIN", String::new()),
        ("ORC_COUNT_REPLICAS", replicas.len().to_string()),
        ("ORC_IS_DOWNTIMED", cluster.pause.is_some().to_string()),
        ("ORC_AUTO_MASTER_RECOVERY", cluster.definition.policy.automatic.to_string()),
        ("ORC_AUTO_INTERMEDIATE_MASTER_RECOVERY", "false".into()),
        ("ORC_ORCHESTRATOR_HOST", host_name().unwrap_or_default()),
        ("ORC_IS_SUCCESSFUL", new.is_some().to_string()),
        ("ORC_LOST_REPLICAS", list(&lost)),
        ("ORC_REPLICA_HOSTS", list(&replicas)),
        ("ORC_RECOVERY_UID", format!("{}-{}", order.cluster, order.token.epoch)),
        ("CONCLAVE_IS_RETRY", is_retry(cluster, attempt, order).to_string()),
        ("CONCLAVE_HOOKS_PASSED", have_hooks_passed(attempt).to_string()),
    ];
    if let Some((host, port)) = new.and_then(place) {
        all.push(("ORC_SUCCESSOR_HOST", host));
        all.push(("ORC_SUCCESSOR_PORT", port.to_string()));
        all.push(("ORC_SUCCESSOR_ALIAS", String::new()));
        let start = start_of_writes(attempt).map(|at| format!("{}:{}", at.file, at.position));
        all.extend(start.map(|at| ("ORC_SUCCESSOR_BINLOG_COORDINATES", at)));
    }
    all.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

/// The direct replicas of the old primary.
fn replicas<'a>(cluster: &ClusterState, attempt: &'a Attempt) -> Vec<&'a ServerName> {
    let is_moved =
        |step: &&StepRecord| matches!(step.goal, StepKind::StopReceiver | StepKind::Follow { .. });
    let moved = attempt.steps.iter().filter(is_moved).map(|step| &step.target);
    let (old, layout) = (&attempt.old_primary, &cluster.definition.policy.layout);
    let direct = moved.filter(|name| *name != old && layout.relays(name, old).is_empty());
    direct.collect::<BTreeSet<_>>().into_iter().collect()
}

/// Whether the last try to stop or to repoint this replica has failed.
fn is_lost(attempt: &Attempt, replica: &ServerName) -> bool {
    let mut tried = attempt.steps.iter().filter(|step| {
        step.target == *replica
            && matches!(step.goal, StepKind::StopReceiver | StepKind::Follow { .. })
            && (step.met().is_some() || step.has_failed())
    });
    tried.next_back().is_none_or(|step| step.met().is_none())
}

/// The end of the new primary's binlog before its first write. The record has it only for servers without GTIDs.
fn start_of_writes(attempt: &Attempt) -> Option<LogPoint> {
    let detach = attempt.steps.iter().find(|step| step.goal == StepKind::Detach)?;
    let StepEvidence::Server { executed, .. } = detach.met()? else { return None };
    executed.ends().map(|(_, end)| end)
}

/// Whether this call has failed before, or a recent failover of the same primary was undone.
fn is_retry(cluster: &ClusterState, attempt: &Attempt, order: &HookOrder) -> bool {
    let runs = attempt.step(order.step).into_iter().flat_map(|step| &step.runs);
    let mut outcomes = runs.filter_map(|run| run.outcome.as_ref());
    let is_same_failure = |earlier: &Attempt| {
        earlier.was_undone_within(SAME_FAILURE_MS, attempt.opening.wall_ms)
            && [earlier, attempt].iter().all(|it| it.opening.cause.switchover().is_none())
            && earlier.old_primary == attempt.old_primary
    };
    outcomes.any(|outcome| outcome.evidence().is_none())
        || cluster.last_closed().is_some_and(is_same_failure)
}

/// Whether every hook that can undo the attempt has succeeded.
fn have_hooks_passed(attempt: &Attempt) -> bool {
    let can_undo = |step: &&StepRecord| {
        let call = step.goal.hook().filter(|call| call.required);
        call.is_some_and(|call| matches!(call.event, HookEvent::Opened | HookEvent::Closing))
    };
    attempt.steps.iter().filter(can_undo).all(|step| step.met().is_some())
}
