//! The items by which a server enters the cluster, returns to it, or leaves it.

use super::turn::{PATIENCE_S, Turn, Verdict};
use crate::{
    decide::{
        case::Case,
        rules::{
            failover::order,
            repair::rejoin,
            server::{member, traits},
        },
    },
    model::{
        Actor, ClusterDefinition, Copier, Discard, GtidSet, Obstacle, Rejoin, ServerName, StepKind,
        WitnessDefinition,
        routine::{Ending, Item, Kind},
    },
    state::{Amendment, Command, RoutineChange, Standing},
};

/// A copy is given up after so many failed runs. A clone's restart ends one run, and may end a second.
const FAILURES: usize = 5;

/// The time that mysqld gets to start, in seconds.
const START_S: u64 = 1800;

/// Fills the guest by the step that rebuilds a member. No probe watches the guest, so the runs of that step show its state.
pub(super) fn copy(turn: Turn<'_>, failures: usize) -> Verdict<'_> {
    let Turn { case, routine, .. } = turn;
    let (Some(guest), Kind::Add { donor, .. }) =
        (routine.guest.as_ref().filter(|_| !routine.has_stepped), &routine.kind)
    else {
        return Verdict::DONE;
    };
    let name = &guest.server.name;
    let Some(step) = case.cluster.repairs.get(name) else {
        return match rejoin::donor_among(case, name, |it| {
            donor.as_ref().is_none_or(|donor| donor == it)
        })
        .filter(|_| turn.is_current())
        {
            Some(donor) => turn.plan(name, StepKind::Rebuild { donor, extra: guest.own.clone() }),
            None => turn.wait(
                START_S,
                if turn.is_current() { "no healthy donor is available" } else { "" },
            ),
        };
    };
    let Some(why) = step.outcome().and_then(|it| it.why()) else { return Verdict::Run(step) };
    let start = Item::Step(name.clone(), StepKind::StartServer);
    let can_start =
        member::can_start(&guest.server) || traits::copier(case, name) == Ok(Copier::Backup);
    let was_started = routine.done.last().is_some_and(|(it, _)| *it == start);
    match step.obstacle() {
        Some(Obstacle::Down) if can_start && !was_started => {
            Verdict::planned([start.optional(), Item::Copy { failures }.into()])
        }
        Some(Obstacle::Down) if turn.waited_ms() / 1000 < START_S => Verdict::Run(step),
        Some(_) => Verdict::failed(why),
        None if failures >= FAILURES => Verdict::failed(why),
        None => Verdict::planned([
            Item::Wait(crate::model::Millis(1_000 << failures)),
            Item::Copy { failures: failures + 1 },
        ]),
    }
}

fn apply(turn: Turn<'_>, definition: ClusterDefinition) -> Command {
    Command::ApplyDefinition {
        definition: Box::new(definition),
        replaces: Some(turn.case.cluster.version),
        actor: turn.routine.actor.clone(),
    }
}

/// A server that does not replicate yet is readmitted like a former primary, so it is no candidate before that.
pub(super) fn define(turn: Turn<'_>, is_linked: bool) -> Verdict<'_> {
    let cluster = turn.case.cluster;
    let guest =
        turn.routine.guest.as_ref().filter(|it| !cluster.members.contains_key(&it.server.name));
    let Some(server) = guest.map(|it| &it.server) else { return Verdict::DONE };
    let mut definition = cluster.definition.clone();
    definition.servers.push(server.clone());
    let amendment = Some(Amendment { after: cluster.version, former_account: None });
    let mut commands = vec![
        apply(turn, definition),
        Command::Amend { cluster: turn.name(), server: server.name.clone(), amendment },
    ];
    if !is_linked {
        let rejoin = Rejoin {
            actor: turn.routine.actor.clone(),
            discard: Discard::Nothing,
            extra: GtidSet::empty(),
            is_started: true,
        };
        commands.extend([
            turn.change(RoutineChange::SetAside(server.name.clone())),
            request(turn, &server.name, rejoin),
        ]);
    }
    Verdict::Propose(commands)
}

pub(super) fn undefine<'a>(turn: Turn<'a>, server: &ServerName) -> Verdict<'a> {
    let definition = &turn.case.cluster.definition;
    definition
        .server(server)
        .map_or(Verdict::DONE, |_| Verdict::command(apply(turn, definition.without(server))))
}

/// The state makes the change together with the item's end.
pub(super) fn substitute(turn: Turn<'_>) -> Verdict<'_> {
    let (id, done) = (turn.routine.id, turn.routine.done.len());
    Verdict::command(turn.change(RoutineChange::Advance { id, turn: done, ending: Ending::Done }))
}

pub(super) fn move_witness<'a>(turn: Turn<'a>, witness: &WitnessDefinition) -> Verdict<'a> {
    let mut definition = turn.case.cluster.definition.clone();
    match definition.policy.witnesses.iter_mut().find(|it| it.name == witness.name) {
        Some(old) if old != witness => old.clone_from(witness),
        Some(_) | None => return Verdict::DONE,
    }
    Verdict::command(apply(turn, definition))
}

fn request(turn: Turn<'_>, server: &ServerName, rejoin: Rejoin) -> Command {
    Command::Rejoin {
        cluster: turn.name(),
        epoch: turn.case.cluster.epoch,
        server: server.clone(),
        rejoin,
    }
}

/// Takes a replica out of service for a copy. One command does that, so no change of leader can return it without the copy.
pub(super) fn ask_for_copy<'a>(turn: Turn<'a>, server: &ServerName) -> Verdict<'a> {
    if !rejoin::is_copied_on_request(turn.case, server, Discard::All) {
        return Verdict::DONE;
    }
    let plan = rejoin::plan(turn.case.view, &turn.name(), server, Discard::All);
    if let Some(why) = plan.refusals.first() {
        return turn.wait(PATIENCE_S, why);
    }
    let (actor, is_started) = (turn.routine.actor.clone(), turn.case.facts(server).is_some());
    let rejoin = Rejoin { actor, discard: Discard::All, extra: GtidSet::empty(), is_started };
    Verdict::command(request(turn, server, rejoin))
}

/// Makes the requests of `conclave rejoin`. Repair tasks then save, copy and repoint.
pub(super) fn rejoin<'a>(
    turn: Turn<'a>,
    server: &ServerName,
    (discard, approved): (Discard, Option<&GtidSet>),
) -> Verdict<'a> {
    let Case { view, cluster, .. } = turn.case;
    let Some(member) = cluster.members.get(server) else {
        return Verdict::failed(format!("{server} is no longer in the cluster"));
    };
    // An operator's request replaces the managers' own and one that allows no copy, unless that one has begun a copy.
    let is_copying =
        cluster.repairs.get(server).is_some_and(|it| matches!(it.goal, StepKind::Rebuild { .. }));
    // A copy may fail because it cannot keep the old data.
    let allows_more = |it: &Rejoin| {
        discard == Discard::All
            && it.discard != Discard::All
            && cluster.repairs.get(server).is_none_or(|it| it.has_failed())
    };
    let stands = |it: &Rejoin| {
        (it.actor != Actor::Group && it.discard != Discard::Nothing || is_copying)
            && !allows_more(it)
            || turn.routine.actor == Actor::Group
            || approved.is_none()
    };
    if member.rejoin.as_ref().is_some_and(stands) || !turn.is_current() {
        let step = cluster.repairs.get(server).filter(|it| order::failures(it) > 1);
        let why =
            step.and_then(|it| it.runs.iter().rev().find_map(|run| run.outcome.as_ref()?.why()));
        // An operator's rebuild may take days, and can be cancelled. A drill must end by itself.
        return turn
            .wait(if approved.is_some() { u64::MAX } else { START_S }, why.unwrap_or_default());
    }
    let plan = rejoin::plan(view, &turn.name(), server, discard);
    let actor = turn.routine.actor.clone();
    match (&member.standing, plan.refusals.first()) {
        (Standing::Member, _) if !rejoin::is_unfit_member(turn.case, server) => Verdict::DONE,
        // The group's own request starts a killed mysqld that has no service too.
        (Standing::Former { .. }, _) if approved.is_none() => Verdict::command(request(
            turn,
            server,
            Rejoin {
                actor: Actor::Group,
                discard: Discard::Nothing,
                extra: GtidSet::empty(),
                is_started: false,
            },
        )),
        (_, Some(why)) => {
            turn.wait(if cluster.repairs.contains_key(server) { START_S } else { PATIENCE_S }, why)
        }
        (_, None) if approved.is_some_and(|it| !plan.extra.is_subset(it)) => Verdict::failed(
            format!("{server} has further errant transactions; run the command again"),
        ),
        (Standing::Member | Standing::Quarantined { .. }, None) if plan.extra.is_empty() => {
            Verdict::Propose(vec![
                turn.change(RoutineChange::SetAside(server.clone())),
                request(
                    turn,
                    server,
                    Rejoin { actor, discard, extra: plan.extra, is_started: true },
                ),
            ])
        }
        (Standing::Member, None) => Verdict::command(Command::Quarantine {
            cluster: turn.name(),
            epoch: cluster.epoch,
            server: server.clone(),
            errant: plan.extra,
        }),
        (_, None) => Verdict::command(request(
            turn,
            server,
            Rejoin { actor, discard, extra: plan.extra, is_started: false },
        )),
    }
}
