//! What each stage of an attempt consists of: the steps that are planned when it is entered.

use std::collections::{BTreeMap, BTreeSet};

use super::{candidate::Field, coverage, gate, mail, power_off, rescue};
use crate::{
    decide::{
        rules::{
            routing::vip_placement,
            server::{chain, errant, member, no_log_updates, places, stopped, witness},
        },
        view::{ClusterView, OperatorRequest},
    },
    model::{
        Actor, Attempt, Election, ErrantPolicy, GtidSet, HookCall, HookDefinition, HookEvent,
        LinkOptions, MhaScript, Outcome, PrimaryTerm, PromotedPolicy, Rescue, ServerName, Setting,
        Stage, StepKind, StepRun, Switchover,
    },
    state::{ClusterState, Planned, Standing},
};

fn planned(target: &ServerName, goal: StepKind) -> Planned {
    Planned { target: target.clone(), goal }
}

/// Freeze: stop every receiver, fence every server that is or may be primary. One that an earlier
/// attempt has covered is revoked for good already; unless that was by its log, and then it has to be
/// seen dead again.
pub fn freeze(cluster: &ClusterState) -> Vec<Planned> {
    let replicas = cluster.definition.servers.iter().filter(|s| !cluster.is_set_apart(&s.name));
    let stops = replicas.map(|server| planned(&server.name, StepKind::StopReceiver));
    let is_revoked = |primary_term: &PrimaryTerm| {
        let is_counted =
            primary_term.acks == 0 || coverage::is_revoked(primary_term, &BTreeSet::new());
        primary_term.closed_with.is_some() && is_counted
    };
    let open = cluster.primary_terms.iter().filter(|primary_term| {
        !is_revoked(primary_term) && !cluster.was_replaced(&primary_term.primary)
    });
    let switches =
        open.clone().filter_map(|primary_term| power_off::plan(cluster, &primary_term.primary));
    let reachable = open
        .map(|primary_term| &primary_term.primary)
        .filter(|name| cluster.definition.server(name).is_some_and(|server| server.ssh.is_some()));
    let fences = reachable.map(|name| planned(name, StepKind::Fence { vips: cluster.vips() }));
    // Run only where that does not help: see [`super::fence`].
    let settings = BTreeSet::from([Setting::BootReadOnly]);
    let lasting = StepKind::Harden { settings, by: Actor::Group };
    let needs_fence = !cluster.definition.mode.counts_acks();
    let shuts = cluster
        .primary()
        .filter(|name| needs_fence && !cluster.was_replaced(name))
        .map(|name| [planned(name, StepKind::MakeReadOnly), planned(name, lasting)]);
    let shuts = shuts.into_iter().flatten();
    let primary = cluster.primary();
    let calls = primary.map(|old| hooks(cluster, &Moment::of(HookEvent::Opened, None, old)));
    // A replaced candidate goes on as a replica, so no script may cut its power.
    let is_spared = |call: &Planned| {
        let script = call.goal.hook().and_then(|call| call.mha).map(|mha| mha.script);
        script == Some(MhaScript::Shutdown) && cluster.was_replaced(&call.target)
    };
    let calls = calls.into_iter().flatten().filter(|call| !is_spared(call));
    let reads = rescue::reads(cluster).filter(|read| !cluster.was_replaced(&read.target));
    stops
        .chain(witness::seals(cluster))
        .chain(fences)
        .chain(shuts)
        .chain(switches)
        .chain(reads)
        .chain(calls)
        .collect()
}

/// Freeze of a planned switchover. The candidate comes level, and as many replicas as the primary can
/// spare go behind it, while writes go on; then writes end; then the other receivers are stopped. Servers that
/// do not answer are left to the repair tasks: nobody is to wait for them.
pub fn switch(
    cluster: &ClusterState,
    view: &ClusterView,
    candidate: &ServerName,
    plan: &Switchover,
) -> Vec<Planned> {
    let Some(primary) = cluster.primary() else { return Vec::new() };
    let look = |name: &ServerName| view.observations.get(name)?.seen.as_ref().ok();
    let answers = |name: &&ServerName| look(name).is_some();
    // A replica of a relay needs no change, unless it passes the last writes on to the candidate.
    let above = cluster.definition.policy.layout.relays(candidate, primary);
    let is_moved = |name: &&ServerName| {
        above.contains(name) || chain::kept_relay(cluster, view, (name, candidate)).is_none()
    };
    let replicas: Vec<&ServerName> = replicas(cluster).filter(answers).filter(is_moved).collect();
    // Without GTIDs there is no way back from a server that may not be promoted after all; and behind a
    // MariaDB without `log_slave_updates` nothing comes of what the primary writes meanwhile.
    let ahead = match look(candidate).is_some_and(|it| it.goes_by_place() || it.logs_no_updates()) {
        true => Vec::new(),
        false => spare(cluster, &replicas, candidate),
    };
    // Errant transactions are tolerated from the point of no return on: before it they must not spread.
    let is_errant = |name: &ServerName| {
        cluster.definition.policy.errant == ErrantPolicy::Tolerate
            && look(primary)
                .zip(look(name))
                .is_some_and(|(theirs, facts)| !member::errant(theirs, facts).is_empty())
    };
    let ahead: Vec<_> =
        ahead.into_iter().filter(|name| !is_errant(candidate) && !is_errant(name)).collect();
    // A stopped applier can stay stopped only behind a primary. A delayed MariaDB replica must first apply its relay log.
    let is_halted = |name| {
        look(name).is_some_and(|facts| {
            facts.replica.as_ref().is_some_and(|it| {
                it.applier != crate::model::Applier::On
                    || it.until.is_some()
                    || it.delay_seconds > 0 && !facts.changes_links()
            })
        })
    };
    // An undo gives a replica the configured address of the primary, so a replica with another source keeps it until then.
    let has_own_route = |name| {
        let link = look(name).and_then(|it| it.replica.as_ref());
        !link.zip(cluster.definition.server(primary)).is_some_and(|(link, it)| link.follows(it))
    };
    let stays = |name| {
        above.contains(&name)
            || has_own_route(name)
            || is_halted(name)
            || stopped::by_operator(cluster, view, name)
    };
    let ahead: Vec<_> = ahead.into_iter().filter(|name| !stays(*name)).collect();
    let mut out = vec![planned(candidate, StepKind::Level { source: primary.clone() })];
    let wanted = cluster.definition.ackers_of(candidate);
    let acks = gate::wanted_acks(cluster);
    out.extend(ahead.iter().map(|name| {
        let acker = acks > 0 && wanted.contains(*name);
        planned(name, follow(cluster, view, (name, candidate), acker))
    }));
    let able = replicas.iter().copied().chain((!plan.leaves_old).then_some(primary));
    out.extend(vip_placement::drain_steps(cluster, view, primary));
    // The witnesses that acknowledge are level already.
    let source =
        cluster.definition.server(primary).map(|it| (&*it.host, it.port)).unwrap_or_default();
    let copies = view.witnesses.values().filter_map(|it| it.seen.as_ref().ok()?.copy.as_ref());
    let close = StepKind::CloseForWrites {
        candidate: candidate.clone(),
        ackers: able.filter(|name| wanted.contains(*name)).cloned().collect(),
        acks: acks.saturating_sub(copies.filter(|it| it.acknowledges_to(source)).count() as u32),
    };
    out.push(planned(primary, close));
    let others = cluster.definition.servers.iter().map(|server| &server.name);
    let others = others.filter(|name| *name != primary && !ahead.contains(name)).filter(answers);
    out.extend(others.filter(is_moved).map(|name| planned(name, StepKind::StopReceiver)));
    out.extend(witness::seals(cluster));
    out.extend(hooks(cluster, &Moment::of(HookEvent::Opened, Some(plan), primary)));
    let closing = Moment::of(HookEvent::Closing, Some(plan), primary);
    out.extend(hooks(cluster, &Moment { new: Some(candidate), ..closing }));
    out
}

/// The members beside the primary.
fn replicas(cluster: &ClusterState) -> impl Iterator<Item = &ServerName> {
    let names = cluster.definition.servers.iter().map(|server| &server.name);
    names.filter(|name| {
        !cluster.is_primary(name) && crate::decide::rules::server::member::is_member(cluster, name)
    })
}

/// Replicas that the primary's commits do not need while it is still open: with the candidate, it
/// keeps as many ackers as a commit waits for.
fn spare<'a>(
    cluster: &ClusterState,
    replicas: &[&'a ServerName],
    candidate: &ServerName,
) -> Vec<&'a ServerName> {
    let Some(primary_term) = cluster.primary_term() else { return Vec::new() };
    let kept = u32::from(primary_term.ackers.contains(candidate));
    let mut needed = primary_term.acks.saturating_sub(kept);
    let mut out = Vec::new();
    for name in replicas.iter().filter(|name| **name != candidate) {
        match primary_term.ackers.contains(*name) && needed > 0 {
            true => needed -= 1,
            false => out.push(*name),
        }
    }
    out
}

/// When scripts are called, and what for.
struct Moment<'a> {
    event: HookEvent,
    plan: Option<&'a Switchover>,
    old: &'a ServerName,
    new: Option<&'a ServerName>,
    note: &'a str,
}

impl<'a> Moment<'a> {
    /// Nobody is elected yet.
    fn of(event: HookEvent, plan: Option<&'a Switchover>, old: &'a ServerName) -> Self {
        Self { event, plan, old, new: None, note: "" }
    }
}

/// The scripts that are called at that moment, of the server that then matters most.
fn hooks(cluster: &ClusterState, moment: &Moment<'_>) -> Vec<Planned> {
    let Moment { event, plan, old, new, note } = *moment;
    let hooks = cluster.definition.hooks.iter();
    let called = hooks.filter(|hook| hook.is_called(event, plan.is_some()));
    let call = |hook: &HookDefinition| HookCall {
        name: hook.name.clone(),
        event,
        deadline_ms: hook.deadline_ms,
        required: hook.required,
        old: old.clone(),
        new: new.cloned(),
        note: note.to_owned(),
        mha: hook.mha,
        old_follows: plan.is_some_and(|plan| !plan.leaves_old),
        mail: None,
        fence_agent: None,
    };
    called.map(|hook| planned(new.unwrap_or(old), StepKind::Hook { call: call(hook) })).collect()
}

/// The scripts that are told that an attempt is undone. One that took the old primary out of service
/// is to put it back, and holds nothing up: the primary may be dead after all.
fn undone(cluster: &ClusterState, attempt: &Attempt, note: &str) -> Vec<Planned> {
    let old = &attempt.old_primary;
    let plan = attempt.opening.cause.switchover();
    let moment = Moment { note, ..Moment::of(HookEvent::Undone, plan, old) };
    let was_called = |name: &str| {
        let mut steps = cluster.with_taken_over(attempt).flat_map(|it| &it.steps);
        steps.any(|step| {
            step.may_have_acted() && step.goal.hook().is_some_and(|call| call.name == name)
        })
    };
    let mut out = hooks(cluster, &moment);
    out.retain_mut(|planned| {
        let StepKind::Hook { call } = &mut planned.goal else { return true };
        if !call.mha.is_some_and(|mha| mha.script.moves_address()) {
            return true;
        }
        call.old = attempt.opening.wanted.clone().unwrap_or_else(|| old.clone());
        call.new = Some(old.clone());
        call.required = false;
        was_called(&call.name)
    });
    out
}

/// The choice among the frozen servers; `None`: nobody is eligible, or too few could acknowledge. `needs_logs`: they alone do not
/// hold all that may have been acknowledged.
pub fn elect(
    cluster: &ClusterState,
    attempt: &Attempt,
    field: &Field,
    needs_logs: bool,
) -> Option<Election> {
    let candidate = field.best.clone()?;
    let received = attempt.received();
    let recruits: BTreeSet<ServerName> = received.keys().cloned().collect();
    let mine = received.get(&candidate)?;
    let by_place = field.target.is_of_places();
    let donor = match field.target.is_subset(mine) {
        true => None,
        false if by_place => {
            places::best_donor(cluster, attempt, &candidate, &field.target, &field.purging)
        }
        false => Some(donor(&candidate, &received, field)?),
    };
    let holdings = attempt.sealed();
    // A donor with filters or a held applier can give transactions only from its relay logs, which may be purged.
    let alone = witness::reach(&holdings, &field.diverged, mine);
    let prefers_witnesses =
        donor.as_ref().is_some_and(|it| field.partial.contains(it) || field.held.contains(it))
            && field.target.is_subset(&alone.held)
            && !needs_logs
            && !attempt.opening.accepts_loss
            && attempt.opening.cause.switchover().is_none();
    // Where it yields to the disk, what it has itself need not come from there.
    let (donor, target) =
        if prefers_witnesses { (None, mine.clone()) } else { (donor, field.target.union(mine)) };
    let mut rescues = match by_place {
        true => places::rescue(cluster, attempt, &candidate, &field.target).into_iter().collect(),
        false => rescue::plan(cluster, attempt, &target, needs_logs),
    };
    let usable = witness::reach(
        &holdings,
        &field.diverged,
        &rescue::held(&GtidSet::union_of(received.values()), &attempt.logs()),
    )
    .usable;
    let usable = if prefers_witnesses { alone.usable } else { usable };
    let with = |rescues: &[Rescue], is_sure: fn(&&Rescue) -> bool| {
        GtidSet::union_of(rescues.iter().filter(is_sure).map(|it| &it.gtids).chain([&target]))
    };
    if attempt.opening.cause.switchover().is_none() {
        let is_sure: fn(&&Rescue) -> bool =
            if attempt.opening.accepts_loss { |_| true } else { |it| it.is_needed };
        rescues.extend(witness::rescues(attempt, &usable, &with(&rescues, is_sure)));
    }
    // A witness goes on with its copy only if the candidate is sure to get all of it.
    let sure = with(&rescues, |it| it.is_needed);
    let goes_on = holdings.iter().filter(|(_, it)| it.received.beyond(&sure).is_empty());
    let able =
        able(attempt, &recruits).into_iter().chain(goes_on.map(|(name, _)| name.clone())).collect();
    let mut ackers = gate::ackers_for(cluster, &candidate, &able, field);
    // A repair task raises the number again once more ackers have returned.
    let most = u32::try_from(ackers.len()).ok().filter(|_| attempt.opening.accepts_loss);
    let acks = gate::first_acks(cluster, &ackers, field).min(most.unwrap_or(u32::MAX));
    if ackers.len() < acks as usize {
        return None;
    }
    // On record, as they may acknowledge; not counted on, as nobody knows whether they do.
    if acks > 0 {
        ackers.extend(ahead(cluster, attempt, &candidate).difference(&recruits).cloned());
    }
    Some(Election {
        sealed: holdings.into_keys().collect(),
        donor,
        levels_all: field.levels_all,
        may_lack_rows: false,
        link: field.link.clone(),
        errant: errant::recorded(
            attempt.mode,
            (&field.tolerated, &field.harmless),
            &candidate,
            &ackers,
        ),
        ackers,
        acks,
        ranking: field.ranking.clone(),
        loss: rescue::loss(cluster, attempt, &target),
        tails: BTreeMap::new(),
        rescues,
        target,
        recruits,
        candidate,
    })
}

/// Whom a switchover that was taken over had moved to this candidate already. One that was not stopped
/// since acknowledges its commits from the first on, so it has to be on record.
fn ahead(
    cluster: &ClusterState,
    attempt: &Attempt,
    candidate: &ServerName,
) -> BTreeSet<ServerName> {
    let steps = cluster.with_taken_over(attempt).skip(1).flat_map(|it| &it.steps);
    let moved = steps.filter(move |step| {
        let is_there =
            matches!(&step.goal, StepKind::Follow { source, acker: true, .. } if source == candidate);
        is_there && step.may_have_acted()
    });
    moved.map(|step| step.target.clone()).collect()
}

/// Servers that may acknowledge the candidate's commits: those that were stopped, and the old primary
/// of a switchover.
fn able(attempt: &Attempt, recruits: &BTreeSet<ServerName>) -> BTreeSet<ServerName> {
    let returns = attempt.opening.cause.switchover().is_some_and(|plan| !plan.leaves_old);
    let old = returns.then(|| attempt.old_primary.clone());
    recruits.iter().cloned().chain(old).collect()
}

/// The recruit that holds most of what the candidate lacks; of equal ones the one with the least
/// beyond that, because the candidate gets all that its donor has.
fn donor(
    candidate: &ServerName,
    received: &BTreeMap<ServerName, GtidSet>,
    field: &Field,
) -> Option<ServerName> {
    let others = received.iter().filter(|(name, _)| *name != candidate);
    let missing = |set: &GtidSet| field.target.minus(set).count();
    let beyond = |set: &GtidSet| set.minus(&field.target).count();
    let is_partial = |name: &ServerName| field.partial.contains(name);
    let best = others.min_by_key(|(name, set)| {
        (missing(set), is_partial(name), field.held.contains(*name), beyond(set))
    });
    best.map(|(name, _)| name.clone())
}

/// Recover: the candidate gets what it lacks and applies all of it; nothing if `executed`, what it
/// had applied when its receiver was stopped, is all there is. What dead servers alone have comes
/// last, as it was written last.
pub fn recover(election: &Election, executed: &GtidSet) -> Vec<Planned> {
    let rescue =
        |rescue: &Rescue| planned(&election.candidate, StepKind::Rescue { rescue: rescue.clone() });
    let rescues = election.rescues.iter().map(rescue);
    let target = election.target.clone();
    if target.is_subset(executed) || target.is_of_places() && election.donor.is_none() {
        return rescues.collect();
    }
    let catch_up = election.donor.as_ref().map(|donor| {
        let goal = StepKind::CatchUp { donor: donor.clone(), target: target.clone() };
        planned(&election.candidate, goal)
    });
    let apply = planned(&election.candidate, StepKind::Apply { target: target.clone() });
    catch_up.into_iter().chain([apply]).chain(rescues).collect()
}

/// A failover that is opened now leaves the new primary read-only.
pub fn leaves_read_only(cluster: &ClusterState, request: Option<&OperatorRequest>) -> bool {
    let is_usual = cluster.definition.policy.promoted == PromotedPolicy::Open;
    !is_usual || request.is_some_and(|request| request.leaves_read_only)
}

/// Promote: ackers behind the candidate, then writes, then the address. Who went behind it before
/// writes ended is there already; the old primary of a switchover comes along.
pub fn promote(cluster: &ClusterState, view: &ClusterView, election: &Election) -> Vec<Planned> {
    let candidate = &election.candidate;
    let attempt = cluster.attempt.as_ref();
    let switched = attempt.filter(|attempt| attempt.opening.cause.switchover().is_some());
    // Its source is closed in a switchover, and may be forgotten once it is open; but for where the others
    // are told by that where its log begins. The steps of one server are begun in the order of their numbers.
    let detach = || planned(candidate, StepKind::Detach);
    let is_detached_first = switched.is_none() || election.target.is_of_places();
    let mut out: Vec<Planned> = is_detached_first.then(detach).into_iter().collect();
    out.extend(switched.map(|attempt| planned(&attempt.old_primary, StepKind::CutClients)));
    let ackers = election.ackers.iter().filter(|name| !is_ahead(attempt, name));
    out.extend(ackers.map(
        |acker| match cluster.witnesses.get(acker).and_then(|it| it.admitted()) {
            Some(copy) => witness::admission(cluster, acker, copy),
            None => planned(acker, follow(cluster, view, (acker, candidate), true)),
        },
    ));
    let old = switched.filter(|attempt| {
        let plan = attempt.opening.cause.switchover();
        plan.is_some_and(|plan| !plan.leaves_old) && !election.ackers.contains(&attempt.old_primary)
    });
    out.extend(
        old.map(|attempt| &attempt.old_primary)
            .map(|old| planned(old, follow(cluster, view, (old, candidate), false))),
    );
    let calls = promoting(cluster, candidate);
    let stays_read_only = attempt.is_some_and(|attempt| attempt.opening.leaves_read_only);
    let (acks, ackers) = (election.acks, election.ackers.clone());
    let recruits = election.recruits.clone();
    // Scripts may open it by themselves, and so may operators: its commits have to wait by then.
    if acks > 0 && (!calls.is_empty() || stays_read_only) {
        let (ackers, recruits) = (ackers.clone(), recruits.clone());
        out.push(planned(candidate, StepKind::MakeReady { acks, ackers, recruits }));
    }
    out.extend(calls);
    if !stays_read_only {
        out.push(planned(candidate, StepKind::OpenForWrites { acks, ackers, recruits }));
    }
    out.extend((!is_detached_first).then(detach));
    let old = switched.map(|attempt| &attempt.old_primary).or(cluster.stepped_down());
    out.extend(vip_placement::promotion_steps(cluster, candidate, old));
    out
}

/// The scripts that are called when a server becomes primary.
fn promoting(cluster: &ClusterState, candidate: &ServerName) -> Vec<Planned> {
    let Some(attempt) = &cluster.attempt else { return Vec::new() };
    let plan = attempt.opening.cause.switchover();
    let moment = Moment::of(HookEvent::Promoting, plan, &attempt.old_primary);
    hooks(cluster, &Moment { new: Some(candidate), ..moment })
}

/// The hooks that a promotion has yet to tell of its candidate, in their order.
pub(crate) fn calls_to_come(
    cluster: &ClusterState,
    attempt: &Attempt,
    candidate: &ServerName,
) -> Vec<HookCall> {
    let plan = attempt.opening.cause.switchover();
    let of = |event| {
        hooks(
            cluster,
            &Moment { new: Some(candidate), ..Moment::of(event, plan, &attempt.old_primary) },
        )
    };
    let is_made =
        |goal: &StepKind| attempt.steps.iter().any(|it| it.goal == *goal && it.met().is_some());
    [HookEvent::Promoting, HookEvent::Published, HookEvent::Finished]
        .into_iter()
        .flat_map(of)
        .filter(|it| !is_made(&it.goal))
        .filter_map(|it| it.goal.hook().cloned())
        .collect()
}

/// This replica went behind the candidate before writes ended.
fn is_ahead(attempt: Option<&Attempt>, name: &ServerName) -> bool {
    attempt.is_some_and(|attempt| {
        let mut steps = attempt.steps.iter().filter(|step| step.target == *name);
        steps.any(|step| attempt.moves_ahead(&step.goal) && step.met().is_some())
    })
}

/// Repoint: every other member that was frozen. Who waits for readmission goes on waiting.
pub fn repoint(cluster: &ClusterState, view: &ClusterView, election: &Election) -> Vec<Planned> {
    let is_member = |name: &ServerName| {
        let member = cluster.members.get(name);
        member.is_some_and(|member| member.standing == Standing::Member)
    };
    // MySQL 5.6 applies its relay log before it counts as stopped, too.
    let is_old = view.last_answer(&election.candidate).is_some_and(|facts| facts.has_one_channel());
    let busy = if is_old {
        places::still_applying(cluster, election)
    } else {
        places::late(cluster, election)
    };
    let rest = election.recruits.iter().filter(|name| is_member(name)).chain(&busy);
    let attempt = cluster.attempt.as_ref();
    let plan = attempt.and_then(|attempt| attempt.opening.cause.switchover());
    let rest = rest.filter(|name| {
        let is_placed = **name == election.candidate || election.ackers.contains(*name);
        !is_placed && !is_ahead(attempt, name) && !is_at_rest(cluster, name)
    });
    let is_repointed =
        cluster.definition.policy.repoint || plan.is_some() || !election.target.is_of_places();
    let follows = rest.flat_map(|name| {
        let rescue = match election.levels_all {
            true => no_log_updates::rescue_of_replica(cluster, view, name),
            false => places::rescue_of_replica(cluster, name),
        };
        let rescue = rescue.map(|rescue| planned(name, StepKind::Rescue { rescue }));
        let relay = chain::kept_relay(cluster, view, (name, &election.candidate));
        let follow = follow(cluster, view, (name, relay.unwrap_or(&election.candidate)), false);
        rescue.into_iter().chain(is_repointed.then(|| planned(name, follow)))
    });
    let is_uncalled = |attempt: &&Attempt| {
        let mut calls = attempt.steps.iter().filter_map(|step| step.goal.hook());
        attempt.stage.point_of_no_return().is_some()
            && !calls.any(|it| it.event == HookEvent::Promoting)
    };
    let late = attempt.filter(is_uncalled).map(|_| promoting(cluster, &election.candidate));
    let old = cluster.attempt.as_ref().map(|attempt| &attempt.old_primary).or(cluster.primary());
    let calls = old.into_iter().flat_map(|old| {
        let new = Some(&election.candidate);
        let events = [HookEvent::Published, HookEvent::Finished];
        events.map(|event| hooks(cluster, &Moment { new, ..Moment::of(event, plan, old) }))
    });
    let mail = attempt.and_then(|it| mail::plan(cluster, it, Some(&election.candidate), ""));
    let is_opened = attempt.is_none_or(|attempt| !attempt.opening.leaves_read_only);
    let duties = cluster.duties_due(&election.candidate).filter(|_| is_opened).cloned();
    let duties = duties.map(|duties| planned(&election.candidate, StepKind::TakeDuties { duties }));
    follows
        .chain(late.into_iter().flatten())
        .chain(duties)
        .chain(calls.flatten())
        .chain(mail)
        .collect()
}

/// Whether an operator works on the server, and has stopped or changed its replication.
fn is_at_rest(cluster: &ClusterState, name: &ServerName) -> bool {
    let mut steps = cluster.attempt.iter().flat_map(|attempt| &attempt.steps);
    let was_stopped = steps
        .any(|it| it.target == *name && it.goal == StepKind::StopReceiver && it.may_have_acted());
    let member = cluster.members.get(name).filter(|member| member.left_out.is_some());
    member.is_some_and(|member| member.aside.is_some() || !was_stopped)
}

/// Undo: every receiver that may have been stopped runs again, a fenced primary may be started again,
/// then whoever waits is woken, then scripts are told `why`.
pub fn undo(cluster: &ClusterState, attempt: &Attempt, why: &str) -> Vec<Planned> {
    let old = &attempt.old_primary;
    let primary_term = cluster.primary_terms.last();
    let moved = cluster.with_taken_over(attempt).flat_map(|it| {
        it.steps.iter().filter(|step| it.moves_ahead(&step.goal) && step.may_have_acted())
    });
    let back: BTreeMap<&ServerName, StepKind> = moved
        .filter_map(|step| {
            let StepKind::Follow { options, .. } = &step.goal else { return None };
            let acker =
                primary_term.is_some_and(|primary_term| primary_term.ackers.contains(&step.target));
            let (source, options) = (old.clone(), options.clone());
            Some((&step.target, StepKind::Follow { source, acker, options }))
        })
        .collect();
    let stopped = cluster.with_taken_over(attempt).flat_map(|it| &it.steps).filter(|step| {
        (step.goal == StepKind::StopReceiver || step.goal.donor().is_some())
            && step.may_have_acted()
    });
    let stopped = stopped.map(|step| &step.target).chain(moved_to_lost_candidate(cluster, old));
    let stopped: BTreeSet<&ServerName> = stopped.filter(|name| !back.contains_key(name)).collect();
    let resumes = stopped.into_iter().map(|name| planned(name, StepKind::ResumeReceiver));
    let back = back.iter().map(|(name, goal)| planned(name, goal.clone()));
    let acks = primary_term.map_or(0, |primary_term| primary_term.acks);
    let reopen = is_closed(cluster, attempt).then(|| planned(old, StepKind::Reopen { acks }));
    let waits = |primary_term: &&PrimaryTerm| primary_term.acks > 0;
    let wake = primary_term
        .filter(waits)
        .map(|primary_term| planned(&primary_term.primary, StepKind::Wake));
    let calls =
        undone(cluster, attempt, why).into_iter().chain(mail::plan(cluster, attempt, None, why));
    let unfence = is_held(cluster, attempt).then(|| planned(old, StepKind::Unfence));
    let first = reopen.into_iter().chain(unfence).chain(vip_placement::undo_steps(attempt));
    first
        .chain(resumes)
        .chain(witness::unseals(cluster, cluster.with_taken_over(attempt)))
        .chain(back)
        .chain(wake)
        .chain(calls)
        .collect()
}

/// The replicas of `primary` whose receivers superseded attempts may have left stopped. Either their repointing is
/// unfinished, or a switchover repointed them before a failover took over.
fn moved_to_lost_candidate<'a>(
    cluster: &'a ClusterState,
    primary: &'a ServerName,
) -> impl Iterator<Item = &'a ServerName> {
    let is_superseded = |it: &&Attempt| matches!(it.outcome, Some(Outcome::Superseded { .. }));
    cluster.closed().rev().take_while(is_superseded).flat_map(move |attempt| {
        let moved = attempt.steps.iter().filter(move |step| {
            matches!(&step.goal, StepKind::Follow { source, .. } if source == primary)
                && step.may_have_acted()
                && (step.met().is_none() || attempt.moves_ahead(&step.goal))
        });
        moved.map(|step| &step.target)
    })
}

/// The primary in force was or may have been fenced, and nothing would start it: neither its host's
/// next boot nor a person.
fn is_held(cluster: &ClusterState, attempt: &Attempt) -> bool {
    let old = cluster.definition.server(&attempt.old_primary);
    let is_known_not_to_be = |run: &StepRun| run.obstacle() == Some(crate::model::Obstacle::Host);
    let mut fences = cluster.with_taken_over(attempt).flat_map(|it| &it.steps).filter(|step| {
        matches!(step.goal, StepKind::Fence { .. }) && step.target == attempt.old_primary
    });
    old.is_some_and(|old| old.service.is_some())
        && fences.any(|step| !step.runs.iter().all(is_known_not_to_be))
}

/// How an attempt ends that ends now; `None`: it is not in a stage to end in.
pub fn outcome(cluster: &ClusterState, attempt: &Attempt) -> Option<Outcome> {
    let old = &attempt.old_primary;
    let missed = |is_wanted: &dyn Fn(&StepKind) -> bool| {
        let steps = attempt.steps.iter().filter(|step| is_wanted(&step.goal));
        steps.filter(|step| step.met().is_none()).collect::<Vec<_>>()
    };
    match &attempt.stage {
        Stage::Repoint { entry } => {
            let behind = missed(&|goal| matches!(goal, StepKind::Follow { .. }));
            let behind = behind.iter().map(|step| &step.target);
            let all = cluster.definition.servers.iter().map(|server| &server.name);
            let follows = |name: &ServerName| {
                attempt.steps.iter().any(|step| {
                    let is_follow = matches!(step.goal, StepKind::Follow { .. });
                    is_follow && step.target == *name && step.met().is_some()
                })
            };
            let is_chained = |name: &ServerName| {
                cluster.definition.policy.layout.sources.contains_key(name)
                    && attempt.steps.iter().all(|step| step.target != *name)
                    && attempt
                        .revokes
                        .iter()
                        .all(|primary_term| !primary_term.ackers.contains(name))
            };
            let unreached = all.filter(|name| !is_chained(name)).filter(|name| {
                !entry.election.recruits.contains(*name) && *name != old && !follows(name)
            });
            // The record of a server that is left behind would end its drain.
            let is_in_service = |name: &&ServerName| {
                cluster.members.get(*name).is_none_or(|it| it.left_out.is_none())
            };
            Some(Outcome::Promoted {
                left_behind: behind.chain(unreached).filter(is_in_service).cloned().collect(),
            })
        }
        Stage::Undo { why } => {
            let puts_back = |goal: &StepKind| match goal {
                StepKind::Follow { source, .. } => source == old,
                StepKind::ResumeReceiver
                | StepKind::Reopen { .. }
                | StepKind::Unfence
                | StepKind::Wake => true,
                _ => false,
            };
            let unfinished = missed(&puts_back).into_iter();
            let unfinished = unfinished.map(|it| format!("{} on {}", it.goal.code(), it.target));
            Some(Outcome::Aborted { why: why.clone(), unfinished: unfinished.collect() })
        }
        Stage::Freeze | Stage::Recover { .. } | Stage::Promote { .. } => None,
    }
}

/// The primary may have been closed for writes, by us or by a script.
fn is_closed(cluster: &ClusterState, attempt: &Attempt) -> bool {
    let closes = |goal: &StepKind| {
        let is_told = |call: &HookCall| call.event == HookEvent::Closing;
        matches!(goal, StepKind::CloseForWrites { .. } | StepKind::MakeReadOnly)
            || goal.hook().is_some_and(is_told)
    };
    let mut steps = cluster.with_taken_over(attempt).flat_map(|it| &it.steps);
    steps.any(|step| closes(&step.goal) && step.may_have_acted())
}

/// The goal that `server` replicates from `source`. Options are those of its own link, or, if it has
/// none, of any link seen in the cluster: it gets what its peers have, or else what the primary had.
pub fn follow(
    cluster: &ClusterState,
    view: &ClusterView,
    (server, source): (&ServerName, &ServerName),
    acker: bool,
) -> StepKind {
    let looks = view.observations.get(server).into_iter().chain(view.observations.values());
    let mut links =
        looks.filter_map(|look| Some(&look.seen.as_ref().ok()?.replica.as_ref()?.options));
    let heartbeat_ms = cluster.definition.policy.heartbeat_ms.0;
    let default = || LinkOptions { heartbeat_ms, ..LinkOptions::default() };
    let options =
        links.next().or_else(|| cluster.election()?.link.as_ref()).cloned().unwrap_or_else(default);
    let options =
        options.with_delay(cluster.members.get(server).and_then(|it| it.traits.delay_seconds));
    StepKind::Follow { source: source.clone(), acker, options }
}
