//! The order to run a step: when it may be given, and what it tells whoever runs it.

use std::collections::BTreeSet;

use super::postponement;
pub(crate) use crate::decide::rules::server::tries::failures;
use crate::{
    decide::{
        case::Case,
        rules::{
            routing::listing,
            server::{
                chain, copy, errant, filter, hold, no_log_updates, readiness, stopped, traits,
            },
        },
        view::{ClusterView, LastWrites, Move, StepOptions, StepOrder, place},
    },
    model::{
        Assumption, Attempt, Audit, Blockage, GtidSet, HookCall, HookEvent, HostFault, Known,
        LockKind, Micros, Mono, ServerFacts, ServerName, Stage, StepEvidence, StepKind, StepRecord,
        Term, Token,
    },
    state::{ClusterState, Member, Standing},
};

/// Failed runs in a row after which a step before the point of no return counts as impossible.
pub(crate) const TRIES: usize = 3;

/// Pause before a step is run again whose beginning or end the log did not take: with no majority
/// it refuses at once, and would be asked as fast as the leader can.
const UNAGREED: Micros = Micros(100_000);

/// An order to run a step now, unless it is met, running, or failed less than `pause` ago; each
/// further failure in a row doubles the pause, up to sixteen times. One that ended without a word
/// about it in the record rests for a moment, too.
pub fn due(case: Case<'_>, step: &StepRecord, term: Term, pause: Micros) -> Option<Move> {
    let Case { seen, .. } = case;
    let ended = seen.ended.get(&step.id);
    let pause = Micros(pause.0 << failures(step).saturating_sub(1).min(4));
    let pause = if step.has_failed() { pause } else { UNAGREED };
    let rests = |ended: &Mono| case.view.now.since(*ended) < pause;
    if step.met().is_some() || seen.running.contains_key(&step.id) || ended.is_some_and(rests) {
        return None;
    }
    step_order(case, step, term)
}

/// The server's configured systemd unit, unless an audit found that another unit runs its mysqld.
pub(crate) fn service<'a>(
    cluster: &'a ClusterState,
    seen: &ClusterView,
    server: &ServerName,
) -> Option<&'a String> {
    let unit = cluster.definition.server(server)?.service.as_ref()?;
    let is_wrong = |audit: &Audit| audit.has(&HostFault::OtherUnit { unit: unit.clone() });
    (!seen.audits.get(server).is_some_and(is_wrong)).then_some(unit)
}

pub(crate) fn step_order(case: Case<'_>, step: &StepRecord, term: Term) -> Option<Move> {
    let Case { cluster, seen, .. } = case;
    let mut target = place(cluster, &step.target)?;
    // A fence stops the unit, so it must not be given the unit of another program.
    if matches!(step.goal, StepKind::Fence { .. } | StepKind::Rebuild { .. }) {
        target.server.service = service(cluster, seen, &step.target).cloned();
    }
    let step_options = step_options(case, step);
    if matches!(step.goal, StepKind::Witness { .. }) && step_options.command.is_none() {
        return None;
    }
    let servers = cluster.definition.servers.iter().map(|server| &server.name);
    // Nothing else is ever done with these.
    let is_rescue = matches!(step.goal, StepKind::Rescue { .. });
    let others = servers
        .chain(cluster.definition.log_keepers().filter(|_| is_rescue))
        .filter(|name| **name != step.target)
        .filter_map(|name| Some((name.clone(), place(cluster, name)?)));
    let revoked = cluster.attempt.iter().flat_map(|attempt| &attempt.revokes);
    let is_repair = cluster.repairs.get(&step.target).is_some_and(|repair| repair.id == step.id);
    // A hook may give a new server another UUID.
    let guest =
        cluster.guest(&step.target).filter(|_| cluster.definition.policy.rebuild_hook.is_none());
    let order = StepOrder {
        token: Token { epoch: cluster.epoch, term, seq: step.id.seq },
        record: step.clone(),
        place: target,
        uuid: cluster
            .members
            .get(&step.target)
            .and_then(|member| member.uuid.clone())
            .or_else(|| Some(guest?.uuid.clone())),
        others: others.collect(),
        primary: cluster.primary().cloned(),
        revoked: revoked.map(|primary_term| primary_term.primary.clone()).collect(),
        last_writes: last_writes(cluster, step),
        logs: cluster.logs(),
        is_new: cluster
            .members
            .get(&step.target)
            .is_some_and(|member| matches!(member.standing, Standing::Quarantined { .. })),
        readable: match step.goal {
            StepKind::Follow { .. } => readable(cluster, seen),
            _ => BTreeSet::new(),
        },
        known: match step.goal {
            StepKind::ReadLog => known(cluster, seen, step),
            _ => Known::default(),
        },
        deadline: step
            .goal
            .own_deadline()
            .unwrap_or(cluster.definition.policy.step_deadline_ms)
            .into(),
        opened_at: seen.opened_at,
        donor_filters: match &step.goal {
            StepKind::CatchUp { donor, .. } => {
                filter::unlogged(cluster, seen, donor).map(str::to_owned)
            }
            _ => None,
        },
        is_repair,
        was_replaced: cluster.was_replaced(&step.target),
        step_options,
        publish: listing::for_step(cluster, seen, step, term),
        is_on_other_host: seen
            .audits
            .get(&step.target)
            .is_some_and(|audit| audit.has(&HostFault::OtherHost)),
        is_handover: !is_repair && cluster.attempt.as_ref().is_some_and(|it| it.closed().is_some()),
        is_scripted: cluster.attempt.as_ref().is_some_and(|it| is_scripted(it, &step.target)),
    };
    Some(Move::Run { order: Box::new(order) })
}

fn step_options(case: Case<'_>, step: &StepRecord) -> StepOptions {
    let Case { cluster, seen, .. } = case;
    let tables = |server| traits::of(case, server).tables;
    let policy = &cluster.definition.policy;
    let steps = || cluster.attempt.iter().flat_map(|attempt| &attempt.steps);
    // With several primary terms the primary in force is a lost candidate, which this server never followed.
    let own = steps().filter(|it| it.target == step.target && cluster.primary_terms.len() == 1);
    let by_place = seen.last_answer(&step.target).is_some_and(ServerFacts::goes_by_place);
    let is_switchover =
        cluster.attempt.as_ref().is_some_and(|it| it.opening.cause.switchover().is_some());
    let is_moved = |it: &Attempt| matches!(it.stage, Stage::Freeze) && it.moves_ahead(&step.goal);
    let moved_acker = seen.last_answer(&step.target).filter(|_| {
        cluster.attempt.as_ref().is_some_and(is_moved) && seen.vouched.contains(&step.target)
    });
    StepOptions {
        errant: errant::allowed(cluster, &step.target),
        copier: traits::copier(case, &step.target).unwrap_or_default(),
        old_data: copy::old_data(case, &step.target),
        donor_bytes: match &step.goal {
            StepKind::Rebuild { donor, .. } => copy::bytes(case, donor),
            _ => None,
        },
        may_be_swapped: copy::may_be_swapped(case, &step.target),
        has_run_hook: crate::decide::rules::server::fitness::recorded(cluster, &step.target)
            .is_half_copied(),
        succession: matches!(step.goal, StepKind::Examine { .. } | StepKind::MakeReadOnly)
            .then(|| {
                crate::decide::rules::repair::classify::succession(cluster, &step.target)
                    .ok()
                    .map(Box::new)
            })
            .flatten(),
        waits_since: cluster.members.get(&step.target).and_then(|it| it.traits.waits_since),
        next_identity: crate::decide::rules::server::identity::next(case, &step.target),
        skipped: seen
            .last_answer(&step.target)
            .map(|it| cluster.skipped_by(it))
            .unwrap_or_default(),
        keeps_source: policy.keep_source || !policy.repoint && by_place && !is_switchover,
        starts_applier: policy.start_appliers || stopped::is_applier_ours(cluster, &step.target),
        overrides_stop: policy.start_appliers,
        was_found_held: stopped::was_found_held(cluster, &step.target),
        is_held: match cluster.attempt {
            Some(_) => hold::binds_attempts(cluster, seen, &step.target),
            None => hold::of(cluster, seen, &step.target).is_some(),
        },
        keeps_receiver: stopped::is_not_ours(cluster, &step.target),
        is_uncounted: !cluster.definition.mode.counts_acks(),
        is_read_locked: is_read_locked(seen, &step.target),
        donor: own.filter(|it| it.may_have_acted()).find_map(|it| it.goal.donor()).cloned(),
        host_seq: host_seq(cluster, step),
        relays: chain::member_relays(cluster, &step.target).map(|it| it.name.clone()).collect(),
        is_unflushed: cluster.is_unflushed(&step.target),
        are_vips_released: cluster.attempt.as_ref().is_some_and(|it| {
            it.is_fenced(&it.old_primary) || postponement::is_fence_to_come(cluster, seen, it)
        }),
        duties: cluster.duties.as_ref().map(|held| held.duties.clone()).unwrap_or_default(),
        rotates_log: seen
            .audits
            .get(&step.target)
            .and_then(|it| it.setup.as_ref())
            .is_some_and(|(_, it)| it.has_large_binlog)
            && !by_place
            && (!is_switchover || matches!(step.goal, StepKind::Level { .. })),
        is_drained: cluster
            .members
            .get(&step.target)
            .is_some_and(|it| it.left_out.is_some() && it.standing == Standing::Member),
        renews_password: readiness::has_stale_password(case, &step.target),
        witnesses: cluster
            .witnesses
            .iter()
            .map(|(name, it)| (name.clone(), it.definition.clone()))
            .collect(),
        command: super::witness_order::command(case, step).map(Box::new),
        holder: super::witness_order::holder(case, step),
        applier_ids: moved_acker.map(|it| it.conditions.applier_ids.clone()).unwrap_or_default(),
        has_nontransactional_tables: tables(&step.target).is_some_and(|it| !it.is_empty()),
        is_donor_errant: step.goal.donor().is_some_and(|donor| would_replay_rows(case, donor)),
        needs_copy: cluster
            .members
            .get(&step.target)
            .is_some_and(|it| it.awaits_copy() || it.missing_rows().any(|it| it.needs_copy()))
            || crate::decide::rules::server::fitness::has_forgotten_gtids(
                cluster,
                seen,
                &step.target,
            ),
        is_donor_transactional: matches!(&step.goal, StepKind::Rebuild { donor, .. }
            if tables(donor).map_or(policy.assume.contains(&Assumption::TransactionalTables), |it| it.is_empty())),
    }
}

/// In `quorum` mode: whether the donor has received transactions beyond the election's target that may change rows. A
/// replica of the donor would get them too.
fn would_replay_rows(case: Case<'_>, donor: &ServerName) -> bool {
    case.cluster.attempt.as_ref().is_some_and(|attempt| {
        let Stage::Recover { election } = &attempt.stage else { return false };
        let own = attempt.received().remove(donor).unwrap_or_default().beyond(&election.target);
        attempt.mode.keeps_every_write() && errant::may_change_rows(case, donor, &own)
    })
}

/// Whether an audit found the global read lock on the server around the time of its last probe.
fn is_read_locked(seen: &ClusterView, server: &ServerName) -> bool {
    let is_it = |it: &Blockage| matches!(it, Blockage::Locked { lock } if lock.kind == LockKind::GlobalRead);
    let found = seen.audits.get(server).zip(seen.observations.get(server));
    found.is_some_and(|(audit, probe)| audit.lasting(Micros(0), probe.at).any(is_it))
}

/// Servers on one host get their relay logs side by side, and the host's turnstile refuses a lower number after a
/// higher one. So these steps all show it the highest of their numbers.
fn host_seq(cluster: &ClusterState, step: &StepRecord) -> Option<u64> {
    let host =
        |name| cluster.definition.server(name)?.ssh.as_ref().map(|ssh| (&ssh.host, ssh.port));
    let own = host(&step.target)?;
    let steps = cluster.attempt.iter().flat_map(|attempt| &attempt.steps);
    let here = steps.filter(|it| {
        matches!(it.goal, StepKind::Rescue { .. } | StepKind::CatchUp { .. })
            && host(&it.target) == Some(own)
    });
    let is_shared = here.clone().any(|it| it.target != step.target);
    here.map(|it| it.id.seq).max().filter(|_| is_shared)
}

/// Without GTIDs a place means nothing in the log of a server that was made anew: one whose log ends before it
/// did once, or that is kept out and follows somebody.
pub(crate) fn readable(cluster: &ClusterState, seen: &ClusterView) -> BTreeSet<String> {
    let ends = cluster.logs().ends;
    let is_as_it_was = |name: &ServerName, member: &Member, uuid: &String| {
        let facts = seen.observations.get(name).and_then(|look| look.seen.as_ref().ok());
        facts.is_some_and(|facts| {
            let went = ends.get(uuid);
            let is_whole =
                facts.log_end.as_ref().is_some_and(|end| !went.is_some_and(|it| it.is_beyond(end)));
            let is_in = member.standing == Standing::Member || facts.replica.is_none();
            facts.uuid == *uuid && is_whole && is_in
        })
    };
    let members = cluster.members.iter().filter(|_| !ends.is_empty());
    let known = members.filter_map(|(name, member)| Some((name, member, member.uuid.as_ref()?)));
    let intact = known.filter(|(name, member, uuid)| is_as_it_was(name, member, uuid));
    intact.map(|(_, _, uuid)| uuid.clone()).collect()
}

fn is_scripted(attempt: &Attempt, server: &ServerName) -> bool {
    let promotes = |call: &HookCall| call.event == HookEvent::Promoting;
    let mut calls = attempt.steps.iter().filter(|step| step.target == *server);
    calls.any(|step| step.goal.hook().is_some_and(promotes) && !step.runs.is_empty())
}

/// A receiver that is stopped while the primary of a switchover is being closed takes in the last
/// writes first; the candidate executes them.
fn last_writes(cluster: &ClusterState, step: &StepRecord) -> Option<LastWrites> {
    let attempt = cluster.attempt.as_ref()?;
    let is_due = attempt.opening.cause.switchover().is_some() && attempt.closed().is_none();
    let executed = attempt.opening.wanted.as_ref() == Some(&step.target);
    let mut steps = attempt.steps.iter();
    let closing = steps.find(|step| matches!(step.goal, StepKind::CloseForWrites { .. }))?.id;
    (is_due && step.goal == StepKind::StopReceiver).then_some(LastWrites { closing, executed })
}

/// What the servers that were stopped in the open attempt have of a dead one's log. Where the promise
/// rests on that log all of it is looked at that may hold something new.
fn known(cluster: &ClusterState, seen: &ClusterView, read: &StepRecord) -> Known {
    let Some(attempt) = &cluster.attempt else { return Known::default() };
    let counts = |name: &ServerName| !filter::yields_to_the_disk(cluster, seen, name);
    let mut received = attempt.received();
    received.retain(|name, _| counts(name));
    let gtids = received.values().fold(GtidSet::empty(), |sum, set| sum.union(set));
    let is_author = !cluster.definition.keeps_log(&read.target);
    let author = if is_author { &read.target } else { &attempt.old_primary };
    let identity = cluster.members.get(author).and_then(|member| member.uuid.as_ref());
    let copy_of = identity.filter(|_| !is_author).cloned();
    let do_all_yield = received.is_empty() && !attempt.frozen().is_empty();
    if (do_all_yield || no_log_updates::may_be_promoted(cluster, seen))
        && let Some((gtids, up_to)) = no_log_updates::least(cluster, seen, identity)
    {
        return Known { gtids, up_to, by_place: None, copy_of };
    }
    let mut frozen = attempt.frozen();
    frozen.retain(|name, _| counts(name));
    let places = frozen.values().filter_map(|evidence| match evidence {
        StepEvidence::Server { applied: Some(applied), .. } => {
            (Some(&applied.source) == identity).then_some(&applied.to)
        }
        StepEvidence::Server { applied: None, .. }
        | StepEvidence::Host { .. }
        | StepEvidence::Log { .. }
        | StepEvidence::Examined { .. }
        | StepEvidence::Hook { .. }
        | StepEvidence::Sealed { .. }
        | StepEvidence::Rewind { .. }
        | StepEvidence::Ended { .. }
        | StepEvidence::Succession { .. } => None,
    });
    // Without GTIDs whoever has least is brought all of it from there on.
    let mut looks = seen.observations.values().filter_map(|look| look.seen.as_ref().ok());
    let is_by_place = (gtids.is_of_places() || looks.any(ServerFacts::has_no_gtids))
        && received.values().all(|set| set.is_empty() || set.is_of_places());
    let by_place = identity.filter(|_| is_by_place).cloned();
    // One whose receiver takes long to stop is not waited for, and is to be brought the rest, too. What was
    // seen of it before is no further than where it will stand.
    let late = attempt
        .steps
        .iter()
        .filter(|step| is_by_place && step.goal == StepKind::StopReceiver && step.met().is_none());
    let late = late.filter_map(|step| {
        let link = seen.observations.get(&step.target)?.seen.as_ref().ok()?.replica.as_ref()?;
        (Some(&link.source_uuid) == identity && !link.applied_to.file.is_empty())
            .then_some(&link.applied_to)
    });
    let newest = places
        .chain(late)
        .reduce(|one, other| if other.is_beyond(one) == by_place.is_none() { other } else { one });
    let is_proof = is_author && attempt.mode.keeps_every_write();
    let up_to = newest.filter(|_| !is_proof).cloned();
    Known { gtids, up_to, by_place, copy_of }
}

/// A script's call ended well, or as often as it is tried.
pub(crate) fn is_called_out(step: &StepRecord) -> bool {
    let tries = match step.goal.hook().is_some_and(|call| call.required) {
        true => TRIES,
        false => 1,
    };
    step.met().is_some() || failures(step) >= tries
}
