//! What proves that an old primary takes no writes any more? (docs/internals/fence-proofs.md)
//!
//! ```text
//!   power   a fence agent ([`super::power_off`]) or a trusted script reports that its host has no power
//!   ssh     its mysqld was killed, seen gone, and is kept from being started
//!   sql     it was closed, now and for its next start, and read back; tried where ssh has failed
//!   lease   the guard on its host has closed it by now, or the watchdog has reset that
//!   word    an operator vouches for it
//! ```
//! One rung is enough. Without any, mode `fenced` promotes nobody and says why each did not hold;
//! `best_effort` goes on after three tries; in `quorum` mode stopped receivers are the proof.

use super::{
    order::{TRIES, failures, is_called_out, service},
    postponement,
    power_off::{self, Doubt},
};
use crate::{
    decide::{
        case::Case,
        rules::server::{fault::Fault, lease, traits},
        view::{ClusterView, FRESH, View},
    },
    model::{
        Attempt, Backing, Boot, Cause, HookCall, HostFault, Micros, Mode, Refusal, ServerName,
        Stage, StepEvidence, StepKind, StepOutcome, StepRecord,
    },
    state::ClusterState,
};

/// How long the stopped servers may go on receiving what a closed primary had committed.
const LAST_WRITES: Micros = Micros(2_000_000);

const NO_SWITCH: &str = "no fence agent or trusted shutdown script is configured";
const NO_LOGIN: &str = "the server has no ssh login in the cluster configuration";
const NO_HOLD: &str = "the server would accept writes after a restart; set its service in the \
     cluster configuration, or set super_read_only = ON in its my.cnf";

/// Whether the fence lets an attempt go on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fence {
    /// It is proved, or not waited for any longer.
    pub is_enough: bool,
    /// Nothing will prove it, and nobody may be promoted without.
    pub is_hopeless: bool,
    /// Time will prove it, if nothing else does before.
    pub is_awaited: bool,
}

/// The ladder of an open attempt, as far as it was climbed.
pub fn judge(case: Case<'_>, attempt: &Attempt) -> Fence {
    let Case { view, cluster, seen } = case;
    if attempt.opening.cause.switchover().is_some() {
        return Fence { is_enough: true, is_hopeless: false, is_awaited: false };
    }
    let policy = &cluster.definition.policy;
    let old = &attempt.old_primary;
    let is_asserted = attempt.opening.asserted_dead;
    let is_otherwise = |server: &ServerName| is_fenced_without_ssh(case, attempt, server);
    let is_met =
        |step: &StepRecord| is_kill_lasting(case, attempt, step) || is_otherwise(&step.target);
    let fences: Vec<&StepRecord> = attempt.fences().collect();
    let all_met = fences.iter().all(|step| is_met(step));
    let is_proved = is_asserted || all_met && (is_otherwise(old) || !fences.is_empty());
    let is_script = |step: &StepRecord| {
        step.goal.hook().is_some_and(HookCall::is_power_switch) && !step.goal.powers_off()
    };
    let is_switching = power_off::steps(attempt).any(|step| {
        seen.running.contains_key(&step.id)
            || power_off::doubt(case, attempt, &step.target) == Some(Doubt::UntilNextProbe)
    });
    let tried_out =
        fences.iter().all(|step| is_met(step) || step.met().is_some() || failures(step) >= TRIES)
            && attempt.steps.iter().filter(|step| is_script(step)).all(is_called_out)
            && power_off::open(case, attempt).next().is_none()
            && !is_switching;
    let waited = view.now.since(seen.opened_at.unwrap_or(seen.progress_at));
    let is_late = |step: &StepRecord| {
        let silent = seen.silent_hosts.get(&step.target).map(|since| view.now.since(*since));
        let waited = match postponement::may_be_late(cluster, attempt) {
            true => seen.running.get(&step.id).map_or(Micros(0), |began| view.now.since(*began)),
            false => waited,
        };
        waited.max(silent.unwrap_or_default()) >= Micros::from(policy.fence_patience_ms)
    };
    // Mode `best_effort` goes on without a proof only where the server is taken for dead.
    let is_alive = attempt.opening.cause == Cause::PrimaryStalled || cluster.was_replaced(old);
    let mode =
        if is_alive && !attempt.mode.keeps_one_primary() { Mode::Fenced } else { attempt.mode };
    match mode {
        Mode::Quorum => Fence {
            is_enough: all_met
                || is_asserted
                || fences.iter().all(|step| step.met().is_some() || step.has_failed())
                || fences.iter().all(|step| is_met(step) || is_late(step)),
            is_hopeless: false,
            is_awaited: false,
        },
        Mode::Fenced => {
            let may_be_shut = shuts(view, seen, attempt).next().is_some();
            let may_stand_down = standing_down(attempt).any(|step| failures(step) < TRIES);
            let is_awaited = !is_proved && (is_switching || lease::left(case, old).is_some());
            let is_hopeless =
                !is_proved && tried_out && !may_be_shut && !may_stand_down && !is_awaited;
            Fence { is_enough: is_proved, is_hopeless, is_awaited }
        }
        // A try may take as long as a step may: by then the attempt would be undone.
        Mode::BestEffort => Fence {
            is_enough: is_proved
                || tried_out
                || waited.0 >= Micros::from(policy.progress_budget_ms).0 / 2 && !is_switching,
            is_hopeless: false,
            is_awaited: is_switching,
        },
    }
}

fn is_fenced_without_ssh(case: Case<'_>, attempt: &Attempt, server: &ServerName) -> bool {
    attempt.is_powered_off(server) && power_off::doubt(case, attempt, server).is_none()
        || attempt.shut(server).is_some()
        || attempt.stood_down(server).is_some()
        || attempt.lapsed.contains(server)
}

/// Whether the fence over SSH has succeeded, and is a proof. An attempt that relies on a fence agent can begin although a killed
/// mysqld would come back writable.
fn is_kill_lasting(case: Case<'_>, attempt: &Attempt, fence: &StepRecord) -> bool {
    let has_agent = attempt.stage == Stage::Freeze
        && power_off::steps(attempt).any(|step| step.target == fence.target);
    fence.met().is_some()
        && !(has_agent && attempt.mode.keeps_one_primary() && !stays_down(case, &fence.target))
}

fn stays_down(case: Case<'_>, server: &ServerName) -> bool {
    service(case.cluster, case.seen, server).is_some() || !comes_back_writable(case, server)
}

/// The calls of fence agents that are due, because no gentler fence has worked or is still to be tried.
pub(crate) fn power_offs<'a>(
    case: Case<'a>,
    attempt: &'a Attempt,
) -> impl Iterator<Item = &'a StepRecord> {
    let is_spent = move |fence: &StepRecord| power_off::is_ssh_spent(case.seen, fence);
    power_off::open(case, attempt).filter(move |step| {
        attempt.fences().filter(|fence| fence.target == step.target).all(is_spent)
            && shuts(case.view, case.seen, attempt).next().is_none()
            && !is_fenced_without_ssh(case, attempt, &step.target)
    })
}

/// A server that is revoked, and whose lease has surely run out since: that is to go on record.
pub fn lapsed<'a>(case: Case<'_>, attempt: &'a Attempt) -> Option<&'a ServerName> {
    let revoked = attempt.revokes.iter().map(|primary_term| &primary_term.primary);
    let mut open = revoked.filter(|server| !attempt.lapsed.contains(*server));
    open.find(|server| lease::is_over(case, server))
}

/// The step that reads a replaced candidate back as read-only, until it is met. It takes the place of a fence.
pub fn standing_down(attempt: &Attempt) -> impl Iterator<Item = &StepRecord> {
    let is_it = |step: &&StepRecord| {
        step.goal == StepKind::StopReceiver && step.target == attempt.old_primary
    };
    attempt.steps.iter().filter(is_it).filter(|step| step.met().is_none())
}

/// The steps that close an old primary over SQL, where ssh has failed or is not to be had and this
/// manager reaches its mysqld; or that are under way.
pub fn shuts<'a>(
    view: &'a View,
    seen: &'a ClusterView,
    attempt: &'a Attempt,
) -> impl Iterator<Item = &'a StepRecord> {
    let is_due = |server: &ServerName| {
        let mut fences = attempt.fences().filter(|step| step.target == *server);
        fences.all(StepRecord::has_failed) && can_be_shut(view, seen, server).is_ok()
    };
    let is_open = move |step: &&StepRecord| {
        let is_running = seen.running.contains_key(&step.id);
        is_running || failures(step) < TRIES && is_due(&step.target)
    };
    // How it starts again matters once it is closed.
    let mut steps = attempt.steps.iter().filter(|step| step.goal.shuts() && step.met().is_none());
    steps.next().filter(is_open).into_iter()
}

/// A server that answers can be closed, and keeps that over a restart.
fn can_be_shut(view: &View, seen: &ClusterView, server: &ServerName) -> Result<(), String> {
    match seen.facts(server, view.now, FRESH) {
        None => Err("its mysqld does not answer this manager".into()),
        Some(facts) if !facts.has_persist() => {
            Err(format!("{} cannot be configured over SQL to start read-only", facts.product()))
        }
        Some(_) => Ok(()),
    }
}

/// A primary that was closed while it ran may have replicas that still hear it: one of them gets its
/// last writes, if that is a matter of a moment.
pub fn is_drained(view: &View, seen: &ClusterView, attempt: &Attempt) -> bool {
    let Some(all) = attempt.shut(&attempt.old_primary) else { return true };
    let closing = attempt.steps.iter().find(|step| step.goal == StepKind::MakeReadOnly);
    let ended = closing.and_then(|step| seen.ended.get(&step.id));
    let others = seen.observations.keys().filter(|name| **name != attempt.old_primary);
    let mut others = others.filter_map(|name| seen.facts(name, view.now, FRESH));
    ended.is_none_or(|ended| view.now.since(*ended) >= LAST_WRITES)
        || others.any(|facts| all.is_subset(&facts.received()))
}

/// Why no rung held in this attempt, and what is left to do.
pub fn why_not(case: Case<'_>, attempt: &Attempt) -> String {
    let Case { seen, .. } = case;
    let (old, name) = (&attempt.old_primary, attempt.cluster());
    let of_old = |step: &&StepRecord| step.target == *old;
    let outcome = |step: &StepRecord| {
        let ended = step.runs.iter().rev().find_map(|run| run.outcome.as_ref());
        ended.map(|ended| match ended {
            StepOutcome::Done { evidence: StepEvidence::Hook { status, .. } } => {
                format!("the script exited with status {status}")
            }
            other => other.why().unwrap_or("the fence did not stay in effect").to_owned(),
        })
    };
    let mut calls = attempt.steps.iter().filter(|step| {
        step.goal.hook().is_some_and(|call| call.is_power_switch() && call.old == *old)
    });
    let power = match power_off::doubt(case, attempt, old) {
        Some(_) => Some(
            "the fence agent reported the host as off, but its mysqld still answers".to_owned(),
        ),
        None => calls.find_map(outcome).or_else(|| why_no_power(case, old, Fault::Present)),
    };
    let ssh = attempt.fences().find(of_old).map_or(Some(NO_LOGIN.to_owned()), outcome);
    let mut shuts = attempt.steps.iter().filter(|step| step.goal.shuts()).filter(of_old);
    let sql = shuts.find_map(|step| outcome(step).filter(|_| step.met().is_none()));
    let sql = sql.or_else(|| can_be_shut(case.view, seen, old).err());
    let untried = || "not tried".to_owned();
    format!(
        "no fence of {old} could be confirmed: {}; if you know that the server is dead, run: \
         conclave failover {name} --old-primary-is-dead",
        rungs(
            [power, ssh, sql].map(|why| why.unwrap_or_else(untried)),
            no_lease(case.cluster, old)
        )
    )
}

/// `None`: the server's fence agent would fence it.
fn why_no_power(case: Case<'_>, server: &ServerName, fault: Fault) -> Option<String> {
    power_off::outlook(case, server, fault).map_or(Some(NO_SWITCH.to_owned()), Result::err)
}

fn rungs([power, ssh, sql]: [String; 3], lease: &str) -> String {
    format!("by a power switch: {power}; over SSH: {ssh}; over SQL: {sql}; by its lease: {lease}")
}

/// Why a lease of that server proves nothing.
fn no_lease<'a>(cluster: &'a ClusterState, server: &ServerName) -> &'a str {
    match cluster.members.get(server).and_then(|member| member.guard.as_ref()) {
        None => "no guard on its host holds a lease",
        Some(guard) => match &guard.backing {
            Backing::Nothing { why } => why,
            Backing::Watchdog { .. } => "the lease has not expired",
        },
    }
}

/// Whether a killed mysqld would take writes again. A server whose option files alone show that is refused only if
/// systemd restarts it.
fn comes_back_writable(case: Case<'_>, server: &ServerName) -> bool {
    let traits = traits::of(case, server);
    let is_told = case.seen.start_open.contains(server) && traits.boot != Boot::ReadOnly;
    is_told || traits.boot == Boot::Open && traits.is_restarted_by_systemd()
}

/// Why no rung would hold: mode `fenced` opens no attempt then.
pub fn refusal(case: Case<'_>, fault: Fault) -> Option<Refusal> {
    let Case { cluster, seen, .. } = case;
    if cluster.definition.has_power_switch() {
        return None;
    }
    let primary = cluster.primary()?;
    if lease::left(case, primary).is_some() || cluster.was_replaced(primary) {
        return None;
    }
    let has_ssh = cluster.definition.server(primary).is_some_and(|server| server.ssh.is_some());
    let is_on_other_host =
        seen.audits.get(primary).is_some_and(|audit| audit.has(&HostFault::OtherHost));
    let ssh = match (fault, has_ssh, seen.logins.get(primary)) {
        (_, false, _) => NO_LOGIN.to_owned(),
        (_, true, _) if is_on_other_host => HostFault::OtherHost.sentence(),
        (Fault::Host, true, _) => "the managers cannot log in to a host that is down".into(),
        (Fault::Present | Fault::Process | Fault::ProcessAndLeader, true, Some(Err(why))) => {
            why.clone()
        }
        (Fault::Present | Fault::Process | Fault::ProcessAndLeader, true, Some(Ok(())) | None) => {
            if stays_down(case, primary) {
                return None;
            }
            let sql = "SQL is tried only if SSH fails".to_owned();
            let power = why_no_power(case, primary, fault)
                .unwrap_or_else(|| "the fence agent is tried only if SSH fails".to_owned());
            let rungs = [power, NO_HOLD.to_owned(), sql];
            let why = self::rungs(rungs, no_lease(cluster, primary));
            return Some(Refusal::NoFence { server: primary.clone(), why });
        }
    };
    let sql = match fault {
        Fault::Present => can_be_shut(case.view, seen, primary).err()?,
        Fault::Process | Fault::ProcessAndLeader | Fault::Host => {
            "a dead mysqld does not answer".to_owned()
        }
    };
    let why = rungs([why_no_power(case, primary, fault)?, ssh, sql], no_lease(cluster, primary));
    Some(Refusal::NoFence { server: primary.clone(), why })
}
