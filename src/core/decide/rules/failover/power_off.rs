//! When a fence agent powers off an old primary's host.
//!
//! A host without power loses the other servers on it, and its binlog cannot be read. The agent is therefore the last
//! resort: it runs only after the fences over SSH and over SQL have failed.

use super::order::{TRIES, failures, is_called_out};
use crate::{
    decide::{
        case::Case,
        rules::{
            detection::verdict::{self, wants_ballots},
            server::fault::Fault,
        },
        view::{ClusterView, FRESH},
    },
    model::{
        AgentTrust, Attempt, HookCall, HookEvent, Micros, PowerAudit, Route, ServerName, Stage,
        StepKind, StepRecord,
    },
    state::{ClusterState, Planned},
};

/// A leader without a route to the primary's host leaves the failover to a manager with one for this long.
const HANDOVER_WAIT: Micros = Micros(10_000_000);

/// The step that powers off this server's host, if it has a fence agent that may be used.
pub(crate) fn plan(cluster: &ClusterState, server: &ServerName) -> Option<Planned> {
    let agent = cluster.definition.fence_agent(server).filter(|_| !needs_binlog(cluster))?;
    let call = HookCall {
        name: agent.name.clone(),
        event: HookEvent::Opened,
        deadline_ms: agent.deadline_ms,
        required: true,
        old: server.clone(),
        new: None,
        note: String::new(),
        mha: None,
        old_follows: false,
        mail: None,
        fence_agent: Some(Box::new(agent.clone())),
    };
    Some(Planned { target: server.clone(), goal: StepKind::Hook { call } })
}

/// Whether the policy undoes every failover that cannot read the old primary's own binlog.
fn needs_binlog(cluster: &ClusterState) -> bool {
    let policy = &cluster.definition.policy;
    (policy.max_loss_transactions.is_some() || policy.max_loss_bytes.is_some())
        && cluster.definition.binlog_servers.is_empty()
}

fn audit<'a>(case: Case<'a>, server: &ServerName) -> Option<&'a PowerAudit> {
    let agent = case.cluster.definition.fence_agent(server)?;
    case.seen.audits.get(server)?.power.as_ref().filter(|it| it.agent.has_target_of(agent))
}

/// Whether the server's fence agent would fence it, or why not. `None`: it has no agent.
pub(crate) fn outlook(
    case: Case<'_>,
    server: &ServerName,
    fault: Fault,
) -> Option<Result<(), String>> {
    let name = &case.cluster.definition.fence_agent(server)?.name;
    let audit = audit(case, server);
    let why = if needs_binlog(case.cluster) {
        format!(
            "{name} is not used, because max_loss_transactions or max_loss_bytes needs the binlog on that host"
        )
    } else if let Some(fault) = audit.and_then(PowerAudit::fault) {
        fault
    } else if audit.is_some_and(|it| it.trust == AgentTrust::MaybeSuspended) {
        format!("{name} reports the machine as off, which may also mean suspended")
    } else if !audit.is_some_and(PowerAudit::is_usable) {
        format!("{name} has not reported the host as on since this manager started")
    } else if fault == Fault::Present && !is_down(case) {
        format!("{name} is used only while a majority of the managers sees the server as down")
    } else if fault == Fault::Present && is_reached_by_another(case, server) {
        "another manager still reaches the host over SSH".to_owned()
    } else {
        return Some(Ok(()));
    };
    Some(Err(why))
}

fn is_down(case: Case<'_>) -> bool {
    let count = |tally| verdict::count(tally, case.cluster.epoch, &case.cluster.definition.policy);
    case.seen.tally.as_ref().is_some_and(|tally| count(tally).outcome == verdict::Outcome::Down)
}

fn is_reached_by_another(case: Case<'_>, server: &ServerName) -> bool {
    let ballots = case.seen.tally.iter().flat_map(|tally| &tally.ballots);
    let mut others =
        ballots.filter(|(manager, counted)| **manager != case.view.me && counted.age <= FRESH);
    case.seen.doubt.is_some_and(|doubt| doubt < HANDOVER_WAIT)
        && others.any(|(_, counted)| counted.ballot.routes.contains(&Route::Host(server.clone())))
}

pub(crate) fn steps(attempt: &Attempt) -> impl Iterator<Item = &StepRecord> {
    attempt.steps.iter().filter(|step| step.goal.powers_off())
}

/// The calls of fence agents that run, or that may still prove a fence. None begins after a fence over SSH has succeeded, or in
/// an attempt that replaces a running primary.
pub(crate) fn open<'a>(
    case: Case<'a>,
    attempt: &'a Attempt,
) -> impl Iterator<Item = &'a StepRecord> {
    steps(attempt).filter(move |step| {
        let is_trusted = audit(case, &step.target).is_some_and(|it| it.trust == AgentTrust::SeenOn);
        case.seen.running.contains_key(&step.id)
            || is_trusted && wants_ballots(attempt) && !is_called_out(step)
    })
}

/// Whether the fence over SSH has failed often enough to give way to the agent.
pub(crate) fn is_ssh_spent(seen: &ClusterView, fence: &StepRecord) -> bool {
    failures(fence) >= ssh_tries(seen, &fence.target)
}

/// One try is enough only if this manager has seen the host fail. A try can also fail because the manager has stalled.
fn ssh_tries(seen: &ClusterView, server: &ServerName) -> usize {
    let is_lost = seen.silent_hosts.contains_key(server)
        || seen.logins.get(server).is_some_and(Result::is_err);
    if is_lost { 1 } else { TRIES }
}

/// How a server's answers fit its fence agent's report that the host is off.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Doubt {
    /// The server answered its last probe, which began before that report.
    UntilNextProbe,
    /// The server has answered since that report, so the agent has switched another machine.
    Answers,
}

/// `None`: no probe speaks against the report, or there is no report.
pub(crate) fn doubt(case: Case<'_>, attempt: &Attempt, server: &ServerName) -> Option<Doubt> {
    let step = steps(attempt).find(|step| step.target == *server && step.met().is_some())?;
    let look = case
        .seen
        .observations
        .get(server)
        .filter(|look| look.seen.is_ok() && attempt.stage == Stage::Freeze)?;
    let reported = case.seen.ended.get(&step.id).copied().unwrap_or(case.seen.progress_at);
    Some(if look.at > reported { Doubt::Answers } else { Doubt::UntilNextProbe })
}

/// A sentence for an attempt that is undone. The managers switch no host on: the next attempt would cut its power again
/// while it boots.
pub(crate) fn left_off(attempt: &Attempt) -> Option<String> {
    let step = steps(attempt).find(|step| step.met().is_some())?;
    Some(format!(
        "the fence agent of {} has powered off a host, which stays off until you power it on",
        step.target
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_that_this_manager_has_not_tried_yet_gets_every_try_over_ssh() {
        let server = ServerName::from("db1");
        for (login, tries) in
            [(None, TRIES), (Some(Ok(())), TRIES), (Some(Err("no answer".to_owned())), 1)]
        {
            let logins = login.map(|it| (server.clone(), it)).into_iter().collect();
            assert_eq!(
                ssh_tries(&ClusterView { logins, ..ClusterView::default() }, &server),
                tries
            );
        }
    }
}
