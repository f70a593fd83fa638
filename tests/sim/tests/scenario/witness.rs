//! Clusters with binlog witnesses.

use conclave_core::{
    model::{
        Actor, ClusterDefinition, DeadAckerPolicy, LastAckerPolicy, Millis, Mode, Outcome,
        Switchover, WitnessDuty,
    },
    state::{Command, Reply},
};
use conclave_sim::{
    ambush::{Ambush, Blow, Moment},
    client::{self, Door},
    network::Node,
    run::Run,
    setup::Setup,
    witness,
    world::World,
};

use super::{closed, isolate, outcomes, problems, refusals};

fn servers(count: usize) -> Setup {
    Setup::new(Mode::Quorum, count, 1).aged().traced()
}

pub(super) fn two_servers() -> Setup {
    servers(2).witnessed()
}

fn both_families(count: usize) -> [Setup; 2] {
    [servers(count).witnessed(), servers(count).mariadb().witnessed()]
}

pub(super) fn started(setup: &Setup) -> Run {
    let mut run = Run::new(setup);
    run.world(|world| world.knows_hosts = true);
    run.pass(3_000);
    run
}

/// Only the primary and the witnesses have the last acknowledged transactions.
pub(super) fn with_a_replica_behind(setup: &Setup) -> Run {
    let mut run = started(setup);
    let since = run.ctx.sim.now();
    run.world(|world| world.network.part(Node::Host(0), Node::Host(1)));
    run.pass(1_000);
    assert!(run.acknowledged_since(since) > 50, "commits wait for the replica");
    run
}

fn redefine(run: &mut Run, change: impl FnOnce(&mut ClusterDefinition)) {
    let mut definition = Box::new(run.state().definition);
    change(&mut definition);
    let reply =
        run.operate(Command::ApplyDefinition { definition, replaces: None, actor: Actor::Group });
    assert!(matches!(reply, Ok(Reply::Version { .. })), "{reply:?}");
}

pub(super) fn replace_w3(run: &mut Run) {
    redefine(run, |it| it.policy.witnesses[2] = witness::definition(3));
}

fn ackers(run: &Run) -> (Vec<String>, u32) {
    let state = run.state();
    let primary_term = state.primary_term().expect("a primary");
    (primary_term.ackers.iter().map(ToString::to_string).collect(), primary_term.acks)
}

fn names(all: &str) -> Vec<String> {
    all.split_whitespace().map(str::to_owned).collect()
}

/// The failover of that epoch promotes db2, which takes writes and has every acknowledged one.
fn fails_over(run: &mut Run, epoch: u64) {
    closed(run, 20_000, epoch);
    let since = run.ctx.sim.now();
    run.settle(20_000);
    run.pass(1_000);
    assert_eq!(run.primary(), "db2");
    assert!(run.acknowledged_since(since) > 20, "db2 takes no writes");
    run.check();
}

/// The longest time without an acknowledged write since then, in milliseconds.
fn longest_pause(run: &Run, since: u64) -> u64 {
    let mut times = vec![since, run.ctx.sim.now()];
    run.world(|world| {
        times.extend(world.ledger.writes.iter().filter_map(|write| match write.told {
            client::Outcome::Acknowledged(at) if at > since => Some(at),
            _ => None,
        }));
    });
    times.sort_unstable();
    times.windows(2).map(|pair| (pair[1] - pair[0]) / 1000).max().unwrap_or(0)
}

fn lose_rack(world: &mut World) {
    world.power_off(0);
    world.lose_witness(0);
    world.kill_manager(world.consensus.leader().expect("a leader"));
}

#[test]
fn witness_on_the_primarys_host_never_acknowledges_alone() {
    let mut setup = two_servers();
    let host = setup.definition.servers[0].host.clone();
    let policy = &mut setup.definition.policy;
    policy.witnesses[0].host = host;
    (policy.last_acker, policy.last_acker_ms) = (LastAckerPolicy::Lower, Millis(1_000));
    let mut run = started(&setup);
    run.world(|world| {
        world.power_off(1);
        (0..2).for_each(|it| world.lose_witness(it));
    });
    run.until(20_000, "commits wait for w3 alone", |world| world.servers[0].semi.acks == 1);
    run.pass(1_000);
    redefine(&mut run, |it| it.policy.last_acker = LastAckerPolicy::Wait);

    let since = run.ctx.sim.now();
    run.world(|world| {
        world.wipe_witness(0);
        world.start_witness(0);
    });
    run.until(20_000, "w1 acknowledges", |world| world.witnesses[0].is_acker_of(0));
    assert_eq!(run.world(|world| world.servers[0].semi.acks), 2);
    run.pass(3_000);
    assert_eq!(ackers(&run).1, 2);
    assert!(longest_pause(&run, since) < 1_500, "{} ms", longest_pause(&run, since));
    run.check();
}

#[test]
fn two_servers_with_witnesses_fail_over_within_half_a_second_when_mysqld_dies() {
    for setup in both_families(2) {
        let mut run = started(&setup);
        assert_eq!(problems(&run), [""; 0]);
        let since = run.ctx.sim.now();
        run.world(|world| world.kill_server(0));
        fails_over(&mut run, 1);
        assert!(longest_pause(&run, since) < 500, "{} ms", longest_pause(&run, since));
        assert_eq!(ackers(&run), (names("w1 w2 w3"), setup.definition.acks));
    }
}

#[test]
fn two_servers_with_witnesses_lose_the_primarys_host_with_the_leader_and_a_witness() {
    for setup in both_families(2) {
        let mut run = with_a_replica_behind(&setup);
        run.world(lose_rack);
        fails_over(&mut run, 1);
        let rescues =
            run.state().closed().last().and_then(|it| it.election().cloned()).unwrap().rescues;
        assert!(rescues.iter().any(|it| it.from.as_str().starts_with('w')), "{rescues:?}");
    }
}

#[test]
fn three_servers_with_witnesses_fail_over_while_a_replica_is_down_or_drained() {
    for (setup, is_drained) in both_families(3).iter().flat_map(|it| [(it, false), (it, true)]) {
        let mut run = started(setup);
        if is_drained {
            let (cluster, server) = ("app1".into(), "db3".into());
            let drain = Command::LeaveOut { cluster, server, by: Some(Actor::Group) };
            assert_eq!(run.operate(drain), Ok(Reply::Ok));
            run.pass(2_000);
        }
        run.world(|world| world.power_off(2));
        run.pass(3_000);
        run.world(|world| world.power_off(0));
        fails_over(&mut run, 1);
    }
}

#[test]
fn candidate_fetches_from_a_second_witness_if_the_first_one_dies() {
    for n in 0..3 {
        let mut run = with_a_replica_behind(&two_servers());
        run.world(|world| {
            let (step, moment) = (Some("rescue"), Moment::BeforeLock);
            world.ambush = Some(Ambush { step, moment, skip: 0, blow: Blow::HangTarget(100_000) });
            world.power_off(0);
        });
        run.until(10_000, "the recovery", |world| world.ambush.is_none());
        run.world(|world| world.lose_witness(n));
        fails_over(&mut run, 1);
    }
}

#[test]
fn paused_witness_acknowledges_nothing_of_use_to_the_isolated_primary() {
    for setup in both_families(2) {
        let mut run = started(&setup);
        run.ctx.run_client(Door::Server(0), 50_000);
        run.world(|world| world.pause_witness(0));
        isolate(&run, 0);
        closed(&mut run, 20_000, 1);
        assert_eq!(ackers(&run).0, names("w2 w3"), "w1 was never told to follow the new primary");
        run.world(|world| {
            world.network.mend(Node::Host(0), Node::Witness(0));
            world.network.mend(Node::Witness(0), Node::Host(0));
            (1..=3).for_each(|id| world.network.part(Node::Manager(id), Node::Witness(0)));
            world.start_witness(0);
        });
        run.until(10_000, "w1 to follow db1 again", |world| world.witnesses[0].is_acker_of(0));
        run.pass(5_000);
        run.world(|world| world.network.heal());
        fails_over(&mut run, 1);
    }
}

#[test]
fn primary_is_not_replaced_while_two_witnesses_are_out_of_reach() {
    for setup in both_families(2) {
        let mut run = started(&setup);
        run.world(|world| {
            for id in 1..=3 {
                (0..2).for_each(|n| world.network.part(Node::Manager(id), Node::Witness(n)));
            }
            world.network.part(Node::Host(0), Node::Host(1));
            world.network.part(Node::Host(0), Node::Witness(2));
        });
        run.pass(3_000);
        super::cut_managers_from(&run, 0);
        run.pass(10_000);
        assert_eq!((run.state().epoch.0, refusals(&run).first()), (0, Some(&"gate.no_coverage")));
        run.world(|world| world.network.heal());
        run.settle(20_000);
    }
}

#[test]
fn seal_survives_a_power_cut_and_every_earlier_command() {
    let mut run = with_a_replica_behind(&two_servers());
    run.world(|world| world.servers[1].apply_us = 100_000);
    isolate(&run, 0);
    run.until(20_000, "the election", |world| {
        world.state().and_then(|it| it.attempt).is_some_and(|it| it.election().is_some())
    });
    run.world(|world| {
        for n in 0..3 {
            world.power_off_witness(n);
            world.start_witness(n);
            for (token, command) in world.witnesses[n].sent.clone() {
                drop(world.command_witness(n, token, &command));
            }
            assert_eq!(
                world.witnesses[n].copy.as_ref().map(|it| it.duty),
                Some(WitnessDuty::Sealed)
            );
        }
        world.servers[1].apply_us = 300;
    });
    closed(&mut run, 20_000, 1);
    run.world(|world| world.network.heal());
    fails_over(&mut run, 1);
}

#[test]
fn switchover_takes_the_witnesses_along_with_their_copies() {
    for setup in both_families(2).into_iter().chain(both_families(3)) {
        let mut run = started(&setup);
        let (before, since) = (run.state().witnesses, run.ctx.sim.now());
        let deadline_ms = Switchover::DEADLINE;
        run.submit("ann", |request| {
            request.wanted = Some("db2".into());
            request.switchover =
                Some(Switchover { deadline_ms, leaves_old: false, cuts: false, long_s: None });
        });
        fails_over(&mut run, 1);
        for (name, mut witness) in before {
            witness.sources = Some(["db2".into()].into());
            assert_eq!(run.state().witnesses[&name], witness);
        }
        assert!(longest_pause(&run, since) < 500, "{} ms", longest_pause(&run, since));
    }
}

#[test]
fn old_primary_takes_writes_again_if_the_only_candidate_is_lost_in_a_switchover() {
    for step in ["cut_clients", "open_for_writes", "take_vip"] {
        let mut run = started(&two_servers());
        run.pass(15_000);
        run.world(|world| {
            let (moment, blow) = (Moment::BeforeCommit, Blow::Stall(0));
            world.ambush = Some(Ambush { step: Some(step), moment, skip: 0, blow });
        });
        run.submit("ann", |request| {
            let deadline_ms = Switchover::DEADLINE;
            request.switchover =
                Some(Switchover { deadline_ms, leaves_old: false, cuts: false, long_s: None });
        });
        run.until(8_000, step, |world| world.ambush.is_none());
        assert_eq!(run.primary(), "db2", "{step}");
        run.world(|world| world.power_off(1));
        run.pass(30_000);
        let since = run.ctx.sim.now();
        run.pass(1_000);
        assert_eq!(run.primary(), "db1", "{step}: {:?}", refusals(&run));
        assert!(run.acknowledged_since(since) > 20, "{step}: db1 takes no writes");
        run.check();
    }
}

#[test]
fn undone_failover_lets_the_sealed_witnesses_acknowledge_again() {
    let mut run = started(&two_servers());
    run.world(|world| {
        world.hosts[0].has_ssh = false;
        (1..3).for_each(|n| world.network.slow(Node::Witness(n), 150_000));
    });
    isolate(&run, 0);
    run.until(10_000, "the freeze", |world| world.epoch() == 1);
    run.world(|world| (1..3).for_each(|n| world.kill_witness(n)));
    run.pass(300);
    run.world(|world| {
        assert_eq!(world.witnesses[0].copy.as_ref().map(|it| it.duty), Some(WitnessDuty::Sealed));
        world.network.heal();
    });
    closed(&mut run, 30_000, 1);
    assert!(matches!(outcomes(&run)[..], [Some(Outcome::Aborted { .. })]), "{:?}", outcomes(&run));
    let since = run.ctx.sim.now();
    run.settle(20_000);
    run.pass(3_000);
    assert_eq!((run.primary(), run.acknowledged_since(since) > 20), ("db1".into(), true));
}

#[test]
fn witnesses_are_turned_on_replaced_and_turned_off_without_a_pause_in_writes() {
    for plain in [servers(3), servers(3).mariadb()] {
        let mut run = started(&Setup { witnesses: 4, ..plain.clone() });
        let (on, since) = (plain.clone().witnessed().definition, run.ctx.sim.now());
        let (acks, replicas) = (on.acks, if plain.is_mariadb { "" } else { "db2 db3" });
        redefine(&mut run, |it| *it = on);
        run.settle(20_000);
        assert_eq!(ackers(&run), (names(&format!("{replicas} w1 w2 w3")), acks));
        replace_w3(&mut run);
        run.settle(20_000);
        assert_eq!(ackers(&run), (names(&format!("{replicas} w1 w2 w4")), acks));
        redefine(&mut run, |it| *it = plain.definition);
        run.settle(20_000);
        assert_eq!(ackers(&run), (names("db2 db3"), 1));
        assert!(run.world(|world| world.witnesses.iter().all(|it| it.copy.is_none())));
        assert!(longest_pause(&run, since) < 200, "{} ms", longest_pause(&run, since));
    }
}

#[test]
fn two_servers_change_from_fenced_to_witnesses_and_back_without_a_pause_in_writes() {
    for with in both_families(2) {
        let mut fenced = with.definition.clone();
        (fenced.mode, fenced.acks, fenced.policy.witnesses) = (Mode::Fenced, 0, Vec::new());
        let mut run = started(&Setup { definition: fenced.clone(), ..with.clone() });
        let since = run.ctx.sim.now();
        redefine(&mut run, |it| *it = with.definition.clone());
        run.settle(20_000);
        assert_eq!(ackers(&run).1, with.definition.acks);
        redefine(&mut run, |it| *it = fenced);
        run.settle(20_000);
        run.pass(1_000);
        assert!(
            run.state().witnesses.is_empty() && !run.world(|world| world.servers[0].semi.source)
        );
        assert!(longest_pause(&run, since) < 200, "{} ms", longest_pause(&run, since));
        run.world(|world| world.kill_server(0));
        fails_over(&mut run, 1);
    }
}

#[test]
fn lost_witness_is_locked_out_on_every_server_when_an_operator_replaces_it() {
    for setup in both_families(2) {
        let mut run = started(&setup);
        run.world(|world| world.power_off_witness(2));
        replace_w3(&mut run);
        run.settle(30_000);
        assert!(ackers(&run).0.ends_with(&names("w1 w2 w4")));
        run.world(|world| world.start_witness(2));
        run.pass(3_000);
        assert_eq!(run.world(|world| world.witnesses[2].wire), None);
        assert!(run.world(|world| world.servers.iter().all(|it| it.locked.len() == 1)));
        run.world(lose_rack);
        fails_over(&mut run, 1);
    }
}

#[test]
fn dropped_witness_is_let_in_once_and_admitted_when_it_is_back() {
    for end in [World::start_witness, World::wipe_witness] {
        let mut run = started(&two_servers().policy(|policy| {
            (policy.dead_acker, policy.dead_acker_ms) = (DeadAckerPolicy::Drop, Millis(2_000));
        }));
        run.world(|world| world.power_off_witness(2));
        run.pass(10_000);
        assert_eq!(ackers(&run).0, names("db2 w1 w2"));
        run.world(|world| end(world, 2));
        run.settle(10_000);
        let count =
            |code| run.world(|world| world.goals.values().filter(|it| it.code() == code).count());
        assert_eq!((count("lock_out"), count("let_in")), (1, 1));
    }
}

#[test]
fn promotion_whose_witnesses_are_wiped_ends_without_a_loss() {
    let mut run = with_a_replica_behind(&two_servers());
    run.world(|world| {
        let (step, moment) = (Some("admit_witness"), Moment::BeforeCommit);
        world.ambush = Some(Ambush { step, moment, skip: 0, blow: Blow::Kill });
        world.power_off(0);
    });
    run.until(10_000, "the promotion", |world| world.ambush.is_none());
    run.world(|world| (0..3).for_each(|n| world.wipe_witness(n)));
    run.pass(20_000);
    fails_over(&mut run, 1);
}

#[test]
fn wiped_witness_does_not_count_until_it_is_admitted_again() {
    let mut run = started(&two_servers());
    run.world(|world| {
        world.network.part(Node::Host(0), Node::Host(1));
        world.network.part(Node::Host(0), Node::Witness(2));
    });
    run.pass(1_000);
    // w1 and w2 have acknowledged the last commits, and only w1 still has them.
    run.world(|world| {
        world.wipe_witness(1);
        world.power_off_witness(0);
        world.power_off(0);
        world.network.heal();
    });
    run.pass(15_000);
    assert_eq!((run.state().epoch.0, refusals(&run).first()), (0, Some(&"gate.no_coverage")));
    run.world(|world| world.start_witness(0));
    fails_over(&mut run, 1);
    assert!(run.state().witnesses.values().all(|it| it.is_admitted));
}

#[test]
fn commits_wait_while_all_witnesses_are_lost_and_go_on_when_they_are_back() {
    let ends: [fn(&mut World, usize); 2] = [World::start_witness, World::wipe_witness];
    for (setup, end) in both_families(2).iter().flat_map(|it| ends.map(|end| (it, end))) {
        let mut run = started(setup);
        run.world(|world| (0..3).for_each(|n| world.power_off_witness(n)));
        let since = run.ctx.sim.now();
        run.pass(8_000);
        assert_eq!(run.acknowledged_since(since), 0);
        assert!(problems(&run).contains(&"problem.last_acker_lost"), "{:?}", problems(&run));
        run.world(|world| (0..3).for_each(|n| end(world, n)));
        run.settle(10_000);
        run.pass(3_000);
        assert!(run.acknowledged_since(since) > 20);
        run.world(lose_rack);
        fails_over(&mut run, 1);
    }
}

#[test]
fn full_disk_stops_the_acknowledgements_of_that_witness_and_nothing_else() {
    let mut run = started(&two_servers());
    let since = run.ctx.sim.now();
    run.world(|world| world.witnesses[0].is_full = true);
    run.pass(5_000);
    assert_eq!(problems(&run), ["problem.witness_down"]);
    run.world(|world| world.witnesses[0].is_full = false);
    run.settle(5_000);
    assert!(longest_pause(&run, since) < 200);
}

#[test]
fn witnesses_keep_the_backlog_of_a_stopped_replica_up_to_their_limit() {
    for (limit_mb, is_enough) in [(1_000, true), (4, false)] {
        let mut run = started(&two_servers().policy(|policy| policy.witness_limit_mb = limit_mb));
        run.pass(12_000);
        run.world(|world| world.network.part(Node::Host(0), Node::Host(1)));
        run.pass(20_000);
        assert!(
            run.world(|world| world.witnesses[0].copy.as_ref().unwrap().purged.count()) > 1_000
        );
        run.world(|world| world.power_off(0));
        if is_enough {
            fails_over(&mut run, 1);
        } else {
            run.pass(10_000);
            assert_eq!((run.state().epoch.0, refusals(&run)), (0, vec!["gate.witness_gap"]));
        }
    }
}

#[test]
fn twenty_kills_in_a_row_of_two_servers_with_witnesses_need_no_operator() {
    let mut run = started(&two_servers().policy(|policy| policy.heal = true));
    for epoch in 1..=20 {
        let old = run.primary_ix();
        run.world(|world| {
            world.network.part(Node::Host(old), Node::Host(1 - old));
            // In two of three rounds a commit waits, which one witness holds or none.
            let cut_off = [0, 2, 3][epoch as usize % 3];
            (0..cut_off).for_each(|n| world.network.part(Node::Host(old), Node::Witness(n)));
        });
        run.pass(200);
        run.world(|world| {
            world.kill_server(old);
            world.network.heal();
        });
        closed(&mut run, 10_000, epoch);
        run.until(60_000, "the old primary to acknowledge", |world| world.servers[old].is_acker());
        run.settle(10_000);
        run.pass(3_000);
    }
    assert_eq!((problems(&run), refusals(&run)), (vec![], vec!["gate.not_down"]));
}
