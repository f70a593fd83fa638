//! Each item of each routine meets a lost leader, a killed primary and a cancellation. The routine must end, and leave a
//! cluster that is neither paused nor drained.

use conclave_core::{
    decide::rules::repair::routine::{self, Findings, Rotated},
    model::{
        Actor, GtidMode, Mode, Switchover,
        routine::{Ending, Item, Kind, Routine},
    },
    state::{Command, RoutineChange},
};
use conclave_sim::{run::Run, setup::Setup};

#[derive(Clone, Copy, Debug, PartialEq)]
enum Strike {
    Leader,
    Primary,
    Cancel,
}

fn change(run: &mut Run, change: RoutineChange) -> bool {
    let (cluster, wall_ms) = run.world(|world| {
        (world.cluster.clone(), world.consensus.leader().map(|id| world.managers[&id].view.wall_ms))
    });
    wall_ms
        .is_some_and(|wall_ms| run.operate(Command::Routine { cluster, change, wall_ms }).is_ok())
}

fn begin(setup: &Setup, kind: &Kind, prepare: fn(&mut Run) -> Findings) -> Run {
    let mut run = Run::new(
        &setup.clone().policy(|it| it.heal = setup.definition.mode == Mode::Quorum).traced(),
    );
    run.pass(3_000);
    let (found, leader) = (prepare(&mut run), run.leader());
    let actor = Actor::Operator { name: "ann".into() };
    let plan = run.world(|world| {
        routine::plan(&world.managers[&leader].view, &world.cluster, (kind, actor), &found)
    });
    assert!(change(&mut run, RoutineChange::Begin(Box::new(plan.unwrap()))));
    run
}

/// Begins a routine that has only this item.
pub fn begin_with(run: &mut Run, item: Item) {
    let leader = run.leader();
    let plan = run.world(|world| {
        routine::plan(
            &world.managers[&leader].view,
            &world.cluster,
            (&Kind::Prepare, Actor::Group),
            &Findings::default(),
        )
    });
    change(
        run,
        RoutineChange::Begin(Box::new(Routine { todo: [item.into()].into(), ..plan.unwrap() })),
    );
}

/// Plays the operator's part, until so many items have ended or the routine has. A purge is played up to its point of no return.
fn advance(run: &mut Run, turns: usize) -> Routine {
    loop {
        let has_arrived = |it: &Routine| {
            it.done.len() >= turns
                || matches!(it.item(), None | Some(Item::Leave))
                || it.done.contains(&(Item::Leave, Ending::Done))
        };
        run.until(240_000, "the routine to go on", |world| {
            world.state().and_then(|it| {
                it.routine
                    .as_deref()
                    .map(|it| has_arrived(it) || matches!(it.item(), Some(Item::Operator(_))))
            }) == Some(true)
        });
        let routine = Routine::clone(&run.state().routine.unwrap());
        if has_arrived(&routine) {
            return routine;
        }
        change(
            run,
            RoutineChange::Advance {
                id: routine.id,
                turn: routine.done.len(),
                ending: Ending::Done,
            },
        );
        run.pass(50);
    }
}

fn strike_each_item(setup: &Setup, kind: &Kind, prepare: fn(&mut Run) -> Findings) {
    let whole = advance(&mut begin(setup, kind, prepare), usize::MAX);
    assert!(
        whole.error.is_none() && whole.done.iter().all(|(_, it)| !matches!(it, Ending::Failed(_))),
        "{whole:#?}"
    );
    let items = whole
        .done
        .iter()
        .enumerate()
        .filter(|(_, (it, _))| !matches!(it, Item::WayBack(_) | Item::Prove | Item::Leave));
    for ((turn, (item, _)), strike) in items
        .flat_map(|it| [Strike::Leader, Strike::Primary, Strike::Cancel].map(|strike| (it, strike)))
    {
        println!("{strike:?} at {turn}: {item:?}");
        let mut run = begin(setup, kind, prepare);
        let (id, leader, primary) = (advance(&mut run, turn).id, run.leader(), run.primary_ix());
        match strike {
            Strike::Leader => run.world(|world| {
                world.kill_manager(leader);
                world.start_manager_later(leader, 1_000_000);
            }),
            Strike::Primary => {
                run.world(|world| world.kill_server(primary));
                run.pass(4_000);
                run.world(|world| {
                    world.unmask(primary);
                    world.start_server(primary);
                });
            }
            Strike::Cancel => {
                change(&mut run, RoutineChange::Cancel { id, why: "a test".into() });
            }
        }
        if *kind == Kind::Purge && run.world(|world| world.state().is_none_or(|it| it.is_leaving()))
        {
            continue;
        }
        let ended = advance(&mut run, usize::MAX);
        assert!(strike != Strike::Leader || ended.error.is_none(), "{:?}", ended.error);
        if ended.item().is_none() {
            let state = run.state();
            assert!(
                state.pause.is_none() && state.members.values().all(|it| it.left_out.is_none()),
                "{ended:#?}"
            );
            let since = run.executor.sim().now();
            assert!(
                (0..300).any(|_| {
                    run.pass(200);
                    run.acknowledged_since(since) > 0
                }),
                "no writes: {:?}",
                super::problems(&run)
            );
        }
        run.check();
    }
}

fn nothing(_: &mut Run) -> Findings {
    Findings::default()
}

#[test]
fn rolling_restart_is_struck_at_each_item() {
    let switchover = Switchover {
        deadline_ms: Switchover::DEADLINE,
        leaves_old: true,
        cuts: false,
        long_s: None,
    };
    strike_each_item(&Setup::quorum(), &Kind::Restart { switchover, wait_s: 60 }, nothing);
}

#[test]
fn drill_is_struck_at_each_item() {
    strike_each_item(&Setup::new(Mode::Fenced, 2, 0), &Kind::Drill { crash: false }, nothing);
    strike_each_item(&Setup::quorum(), &Kind::Drill { crash: true }, nothing);
}

#[test]
fn rotation_is_struck_at_each_item() {
    strike_each_item(&Setup::quorum(), &Kind::Passwords { accounts: Vec::new() }, |run| {
        let account = run.state().definition.servers[1].replication_account.clone();
        Findings {
            rotated: vec![Rotated { account, hosts: vec!["%".into()], is_unfinished: false }],
            ..Findings::default()
        }
    });
}

#[test]
fn hardening_with_the_switch_to_gtids_is_struck_at_each_item() {
    strike_each_item(
        &Setup::new(Mode::Fenced, 2, 0).by_place(),
        &Kind::Harden { gtids: true },
        |run| {
            let gtid_modes =
                run.state().members.into_keys().map(|it| (it, (GtidMode::Off, true))).collect();
            Findings { gtid_modes, ..Findings::default() }
        },
    );
}

#[test]
fn removals_are_struck_at_each_item() {
    strike_each_item(
        &Setup::new(Mode::Quorum, 4, 1),
        &Kind::Remove { server: "db4".into(), anyway: false },
        nothing,
    );
    strike_each_item(&Setup::quorum(), &Kind::Purge, nothing);
}
