//! Events that end without a person. The invariant `needless` samples status every 20 ms.

use conclave_core::model::Policy;
use conclave_search::{Action, Statement, Status};
use conclave_sim::{network::Node, run::Run, search, setup::Setup, world::World};

use super::isolate;

/// The standard set-up, in which the cluster heals and then ends the last-failover interval.
fn standard(setup: Setup, seed: u64, plant: fn(&mut Status)) -> Run {
    let healing = Policy { heal: true, end_interval_when_healed: true, ..Policy::of_empty_file() };
    let setup = setup.with_units().aged().seed(seed).policy(|it| {
        *it = Policy { witnesses: it.witnesses.clone(), ..healing };
    });
    let mut run =
        Run::new(&Setup { writers: 1, write_every_us: 100_000, relay_log_recovery: true, ..setup });
    run.world(|world| (world.knows_hosts, world.keeps_applied) = (true, true));
    run.until(30_000, "protection", is_well);
    run.pass(3_000 + seed * 371 % 2_000);
    run.world(|world| world.unattended = Some(plant));
    run.pass(100);
    run
}

fn is_well(world: &World) -> bool {
    world.unsettled().is_none()
        && world.servers.iter().all(|it| it.is_serving())
        && world.status().is_some_and(|it| it.is_protected && it.is_at_rest)
}

/// db1 has commits that no acker has received.
fn with_tail(run: &mut Run, end: fn(&mut World, usize)) {
    run.world(|world| {
        let others = (1..world.servers.len()).map(Node::Host).chain(world.witness_nodes());
        Vec::from_iter(others).into_iter().for_each(|it| world.network.part(Node::Host(0), it));
    });
    run.pass(300);
    run.world(|world| {
        end(world, 0);
        world.network.heal();
    });
}

fn after(run: &mut Run, millis: u64, act: impl FnOnce(&mut World)) {
    run.pass(millis);
    run.world(act);
}

/// An event, which begins with db1 as the primary.
type Event = (&'static str, fn(&mut Run));

const EVENTS: [Event; 12] = [
    ("crash", |run| run.world(|it| it.kill_server(0))),
    ("crash with a tail", |run| with_tail(run, World::kill_server)),
    ("crash with a slow start", |run| {
        run.world(|it| it.servers[0].config.next_start_ms = 15_000);
        with_tail(run, World::kill_server);
    }),
    ("power cut with the leader", |run| {
        let leader = run.leader();
        with_tail(run, World::power_off);
        run.world(|it| it.kill_manager(leader));
        after(run, 10_000, |it| it.power_on(0));
        run.world(|it| it.start_manager(leader));
    }),
    ("leader dies in the healing", |run| {
        with_tail(run, World::kill_server);
        run.until(10_000, "a promotion", |it| it.primary() != 0);
        let leader = run.leader();
        after(run, 300, |it| it.kill_manager(leader));
        after(run, 5_000, |it| it.start_manager(leader));
    }),
    ("hang", |run| {
        run.world(|it| it.hang_server(0));
        after(run, 6_000, |it| it.resume_server(0));
    }),
    ("hiccup", |run| {
        run.world(|it| it.hang_server(0));
        after(run, 1_500, |it| it.resume_server(0));
    }),
    ("isolation", |run| {
        isolate(run, 0);
        after(run, 8_000, |it| it.network.heal());
    }),
    ("crash of a replica", |run| {
        run.world(|it| it.servers[1].config.next_start_ms = 6_000);
        run.world(|it| it.kill_server(1));
    }),
    ("reboot of a replica", |run| {
        run.world(|it| it.servers[1].config.next_start_ms = 4_000);
        run.world(|it| it.power_off(1));
        after(run, 6_000, |it| it.power_on(1));
    }),
    ("hang of a replica", |run| {
        run.world(|it| it.hang_server(1));
        after(run, 6_000, |it| it.resume_server(1));
    }),
    ("power cut of all servers", |run| {
        run.world(|it| (0..it.servers.len()).for_each(|ix| it.power_off(ix)));
        after(run, 5_000, |it| (0..it.servers.len()).for_each(|ix| it.power_on(ix)));
    }),
];

/// The broken invariants, once the cluster is protected again.
fn violations(mut run: Run, strike: fn(&mut Run)) -> Vec<String> {
    strike(&mut run);
    run.pass(2_000);
    let is_over = run.comes(90_000, is_well);
    run.pass(100);
    let mut found = run.world(|world| world.checker.violations.clone());
    found.extend(
        (!is_over)
            .then(|| format!("no end: {:?}", run.world(|it| it.status().map(|it| it.remedy)))),
    );
    found
}

fn play_all(setup: fn() -> Setup) {
    let mut found = Vec::new();
    for ((name, strike), seed) in EVENTS.into_iter().flat_map(|it| [(it, 1), (it, 2)]) {
        let broken = violations(standard(setup(), seed, |_| {}), strike);
        found.extend(broken.into_iter().map(|how| format!("{name}, seed {seed}: {how}")));
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn status_prints_no_command_during_an_event_that_ends_without_a_person() {
    play_all(Setup::quorum);
}

#[test]
fn status_prints_no_command_during_such_an_event_with_witnesses() {
    play_all(|| Setup::new(conclave_core::model::Mode::Quorum, 2, 1).witnessed());
}

#[test]
fn planted_command_during_the_healing_is_noticed() {
    let plant = |it: &mut Status| {
        if it.reasons.iter().any(|it| it.code == "problem.former") {
            it.commands
                .push(("planted".into(), Action { kind: "rejoin".into(), ..Action::default() }));
        }
    };
    let found = violations(standard(Setup::quorum(), 1, plant), EVENTS[1].1);
    assert!(
        matches!(&found[..], [one] if one.starts_with("needless") && one.contains("planted")),
        "{found:?}"
    );

    let story = "quorum+heal+units; then power_cut_in_healing".parse().unwrap();
    let broken = |plant: fn(&mut Status)| {
        let (outcome, _) = search::play_with(&story, false, plant).unwrap();
        assert!(outcome.unattended > 0, "{outcome:?}");
        Vec::from_iter(outcome.violations.iter().map(|it| it.statement))
    };
    assert_eq!((broken(|_| {}), broken(plant)), (vec![], vec![Statement::NoCommand]));
}

#[test]
fn first_remedy_is_a_rejoin_if_commits_wait_for_a_quarantined_acker() {
    let mut run = Run::new(&Setup::quorum().aged());
    run.world(|it| it.knows_hosts = true);
    run.pass(3_000);
    with_tail(&mut run, World::kill_server);
    super::closed(&mut run, 10_000, 1);
    run.world(|it| it.unmask(0));
    let first = |world: &World| world.status().and_then(|it| it.remedy.into_iter().next());
    run.until(20_000, "the quarantine", |it| first(it).is_some_and(|it| it.kind == "rejoin"));
    let other = 3 - run.primary_ix();
    run.world(|it| it.power_off(other));
    run.until(20_000, "hanging commits", |world| {
        world
            .status()
            .is_some_and(|it| it.reasons.iter().any(|it| it.code == "problem.last_acker_lost"))
    });
    let status = run.world(|it| it.status()).unwrap();
    assert_eq!(
        (&*status.remedy[0].kind, status.remedy[0].server.as_deref()),
        ("rejoin", Some("db1")),
        "{status:?}"
    );
}
