//! The rule of each item, and the rule by which a routine gives way to a failover.

use super::{
    checks, drill, hardening, joining,
    turn::{PATIENCE_S, Turn, Verdict},
};
use crate::{
    decide::{
        case::Case,
        rules::server::{ackers, hold, member},
    },
    model::{
        Applier, GtidSet, Micros, Receiver, ServerName, StepKind, Task,
        routine::{Item, Kind},
    },
    state::{Command, Pause},
};

/// A routine gives way once the primary has been suspected for this long.
const SUSPECTED: Micros = Micros(2_000_000);

/// A replica that lacks fewer transactions, and shows no lag, has caught up.
const NEAR: u64 = 1_000;

pub(super) fn verdict(turn: Turn<'_>) -> Verdict<'_> {
    let Turn { case, routine, primary } = turn;
    let (Case { view, cluster, seen }, Some(item)) = (case, routine.item()) else {
        return Verdict::DONE;
    };
    if let Some(why) = reason_to_give_way(turn, item) {
        return Verdict::End(crate::model::routine::Ending::Stopped(why));
    }
    let pause = Pause {
        actor: routine.actor.clone(),
        reason: format!("the routine {}", routine.kind.code()),
    };
    match item {
        Item::Step(server, goal @ StepKind::Task { task: Task::Crash }) => {
            drill::crash(turn, server, goal)
        }
        // These steps work on a primary that no probe can read.
        Item::Step(
            server,
            goal @ (StepKind::StartServer | StepKind::Task { task: Task::GtidMode(_) }),
        ) => turn.step(server, goal),
        Item::Step(server, _) if server == primary && is_primary_lost(turn) => {
            Verdict::failed(format!("{primary} does not answer"))
        }
        Item::Step(server, goal) => turn.step(server, goal),
        Item::Wait(span) if turn.waited_ms() < span.0 => Verdict::Wait(String::new()),
        Item::Pause if cluster.pause.is_none() => Verdict::command(Command::Pause {
            cluster: turn.name(),
            actor: pause.actor,
            reason: pause.reason,
        }),
        Item::Resume if routine.kind == Kind::Purge && case.facts(primary).is_none() => {
            Verdict::Wait(format!(
                "the cluster stays paused, because {primary} may boot writable; start its mysqld, or power its host off and run conclave failover"
            ))
        }
        Item::Resume if cluster.pause == Some(pause) => {
            Verdict::command(Command::Resume { cluster: turn.name() })
        }
        Item::Undrain(server) if is_drained(case, server) => Verdict::Propose(vec![
            // Unlike `conclave undrain`, this accepts no server that may have lost rows.
            Command::Expire { cluster: turn.name(), server: Some(server.clone()), at_wall_ms: 0 },
            Command::EndExpired { cluster: turn.name(), wall_ms: 0 },
        ]),
        Item::WayBack(_)
        | Item::Leave
        | Item::Prove
        | Item::Wait(_)
        | Item::Pause
        | Item::Resume
        | Item::Undrain(_) => Verdict::DONE,
        Item::Settled => turn.until(PATIENCE_S, checks::unsettled(view, &turn.name()).pop()),
        Item::Ackers => turn.until(
            PATIENCE_S / 3,
            ackers::are_too_few(case).then(|| "too few replicas acknowledge".into()),
        ),
        Item::CatchUp => match case.facts(primary).filter(|_| turn.is_current()) {
            Some(facts) => Verdict::planned([Item::Reach(facts.executed.clone())]),
            None => turn.wait(PATIENCE_S, ""),
        },
        Item::Reach(wanted) => reach(turn, wanted),
        Item::Harden(only) => hardening::next(turn, only.as_ref()),
        Item::Arm(acks) => hardening::arm(turn, *acks),
        Item::Relink { server, account, heartbeat_ms, renews_password } => {
            hardening::relink(turn, server, (account.clone(), *heartbeat_ms, *renews_password))
        }
        Item::WitnessPassword(name) => {
            let facts = seen
                .witnesses
                .get(name)
                .filter(|it| turn.is_after_changes(it.at))
                .and_then(|it| it.seen.as_ref().ok());
            let has_it = facts
                .is_some_and(|it| it.copy.as_ref().is_none_or(|copy| !copy.has_other_password));
            turn.until(
                PATIENCE_S,
                (!has_it).then(|| format!("witness {name} has the old password")),
            )
        }
        Item::Drain(server) => drain(turn, server),
        Item::Operator(server) if !is_drained(case, server) => {
            Verdict::failed(format!("{server} is no longer drained"))
        }
        Item::Operator(server) => {
            Verdict::Wait(format!("the operator's command on {server} has not ended"))
        }
        Item::InService { server, wait_s } => turn.until(*wait_s, out_of_service(turn, server)),
        Item::Switch(to, plan) => drill::switch(turn, to.as_ref(), plan),
        Item::Mark => Verdict::planned([Item::Step(primary.clone(), StepKind::Wake)]),
        Item::Verify => drill::verify(turn),
        Item::Replaced(old) => drill::replaced(turn, old),
        Item::EndInterval => drill::end_interval(turn),
        Item::AskForCopy(server) => joining::ask_for_copy(turn, server),
        Item::Rejoin { server, discard, extra } => {
            joining::rejoin(turn, server, (*discard, extra.as_ref()))
        }
        Item::Copy { failures } => joining::copy(turn, *failures),
        Item::Define { is_linked } => joining::define(turn, *is_linked),
        Item::Undefine(server) => joining::undefine(turn, server),
        Item::Spare(lost) => turn.until(
            PATIENCE_S,
            (!ackers::are_enough_without(case, lost))
                .then(|| "too few other replicas and witnesses acknowledge".into()),
        ),
        Item::Substitute(_) => joining::substitute(turn),
        Item::MoveWitness(witness) => joining::move_witness(turn, witness),
        Item::Answers(server) => {
            let facts = case.facts(server).filter(|it| member::is_itself(cluster, server, it));
            let why = match facts {
                Some(facts) => (!facts.read_only).then_some("is writable"),
                None => Some("does not answer"),
            };
            turn.until(PATIENCE_S, why.map(|why| format!("{server} {why}")))
        }
        Item::Acknowledges(witness) => turn.until(
            10 * PATIENCE_S,
            (!ackers::staying_ones(case).any(|it| it == witness))
                .then(|| format!("witness {witness} does not acknowledge")),
        ),
        Item::Retire => Verdict::command(Command::RemoveCluster { cluster: turn.name() }),
    }
}

fn is_primary_lost(Turn { case, primary, .. }: Turn<'_>) -> bool {
    !case.cluster.is_leaving()
        && case.facts(primary).is_none()
        && case.seen.doubt >= Some(SUSPECTED)
}

/// Most plans name the primary, and a pause or a drain may keep a failover from starting. A copy goes on after the failover. A
/// server stays drained until the operator's command has ended.
fn reason_to_give_way(turn: Turn<'_>, item: &Item) -> Option<String> {
    let Turn { case, routine, primary } = turn;
    let goes_on = routine.error.is_some()
        || matches!(routine.kind, Kind::Add { .. } | Kind::Rebuild { .. } | Kind::Replace { .. })
        || matches!(
            item,
            Item::Operator(_)
                | Item::Replaced(_)
                | Item::Step(_, StepKind::Task { task: Task::Crash })
        );
    let other = case
        .cluster
        .last_closed()
        .filter(|_| turn.has_new_epoch() && !matches!(item, Item::Switch(..)));
    match other {
        _ if goes_on => None,
        Some(attempt) => Some(format!(
            "it gave way to {}; run the command again when the cluster is whole",
            attempt.id
        )),
        None => is_primary_lost(turn).then(|| format!("the primary {primary} does not answer")),
    }
}

fn is_drained(case: Case<'_>, server: &ServerName) -> bool {
    case.cluster.members.get(server).is_some_and(|it| it.left_out.is_some())
}

/// Only a rotation of passwords needs a delayed replica.
fn reach<'a>(turn: Turn<'a>, wanted: &GtidSet) -> Verdict<'a> {
    let Turn { case, routine, primary } = turn;
    let delay = |it: &ServerName| {
        case.seen
            .last_answer(it)
            .and_then(|it| it.replica.as_ref())
            .map_or(0, |it| it.delay_seconds)
    };
    let is_awaited = |it: &&ServerName| {
        *it != primary && (delay(it) == 0 || matches!(routine.kind, Kind::Passwords { .. }))
    };
    let is_behind = |it: &&ServerName| {
        case.facts(it).is_none_or(|facts| !wanted.beyond(&facts.executed).is_empty())
    };
    match case
        .cluster
        .members
        .keys()
        .filter(is_awaited)
        .filter(is_behind)
        .min_by_key(|it| delay(it))
    {
        Some(server) => {
            turn.wait(PATIENCE_S + delay(server), format!("{server} has not caught up"))
        }
        None => Verdict::DONE,
    }
}

fn drain<'a>(turn: Turn<'a>, server: &ServerName) -> Verdict<'a> {
    let Case { cluster, seen, .. } = turn.case;
    if !is_drained(turn.case, server) {
        return Verdict::command(Command::LeaveOut {
            cluster: turn.name(),
            server: server.clone(),
            by: Some(turn.routine.actor.clone()),
        });
    }
    let uuid = member::known_uuid(cluster, server);
    let has_readers = cluster
        .definition
        .readers
        .iter()
        .any(|vip| seen.vips.get(&vip.address).is_none_or(|it| it.as_deref().ok() == uuid));
    // A VIP that cannot move does not hold the routine up.
    if has_readers && turn.waited_ms() < 5_000 {
        return Verdict::Wait(String::new());
    }
    let acknowledges = cluster.primary_term().is_some_and(|it| it.ackers.contains(server));
    turn.until(
        PATIENCE_S,
        acknowledges.then(|| format!("{server} still counts as a semi-sync replica")),
    )
}

fn out_of_service(Turn { case, primary, .. }: Turn<'_>, server: &ServerName) -> Option<String> {
    let definition = &case.cluster.definition;
    if let Some(hold) = hold::of(case.cluster, case.seen, server) {
        return Some(format!("{server} does not replicate: {}", hold.sentence()));
    }
    let Some(facts) = case.facts(server) else { return Some(format!("{server} does not answer")) };
    let link = facts
        .replica
        .as_ref()
        .filter(|it| it.receiver == Receiver::On && it.applier == Applier::On);
    let Some(link) = link.filter(|_| {
        member::is_member(case.cluster, server) && !case.cluster.repairs.contains_key(server)
    }) else {
        return (server != primary).then(|| format!("{server} does not replicate"));
    };
    let has = if link.delay_seconds > 0 { facts.received() } else { facts.executed.clone() };
    let lacks = case.facts(primary).map_or(u64::MAX, |it| it.executed.beyond(&has).about());
    let is_near = lacks == 0
        || (lacks < NEAR || has.is_of_places())
            && link.lag_seconds.is_some_and(|it| it <= link.delay_seconds + 1);
    let is_acker = definition.mode.counts_acks()
        && definition.ackers_of(primary).contains(server)
        && facts.semi_sync.as_ref().is_some_and(|it| it.has_replica);
    match is_near {
        false => Some(format!("{server} has not caught up")),
        true => (is_acker && !ackers::acknowledges(case, server))
            .then(|| format!("{server} does not acknowledge")),
    }
}
