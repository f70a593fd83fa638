//! Which movement of a slow replica a vote counts as a sign of life.

use super::Manager;
use crate::{
    decide::{rules::detection::suspect::Ping, view::WitnessProbe},
    fixture::{Group, link, name, replica_facts, run, uuid, witness, witnessed},
    model::{
        Epoch, Hearing, Holding, LogPoint, Millis, Nonce, Receiver, ReplicaFacts, WitnessCopy,
        WitnessDuty, WitnessFacts, WitnessSource,
    },
};

fn poll(manager: &mut Manager, server: u64, position: u64, change: fn(&mut ReplicaFacts)) {
    let mut facts = replica_facts(server, 1, run(1, 9));
    link(&mut facts).read_to.position = position;
    change(link(&mut facts));
    manager.pass(1);
    manager.probe(server, facts);
}

fn connected(_: &mut ReplicaFacts) {}

fn lost(link: &mut ReplicaFacts) {
    link.receiver = Receiver::Connecting;
}

fn answer_ping(manager: &mut Manager) {
    let definition = &manager.group.cluster().definition;
    let ping = (Ping::Answered, &definition.policy);
    manager.observer.pinged(&definition.name, &name(1), manager.now, ping, manager.now);
}

/// db2 is far behind db3, which is at 900, and the primary has just answered.
fn lagging() -> Manager {
    let mut manager = Manager::new();
    poll(&mut manager, 2, 100, connected);
    poll(&mut manager, 3, 900, connected);
    answer_ping(&mut manager);
    manager
}

/// Whether the vote says that db2 hears the primary after this poll.
fn hears(manager: &mut Manager, position: u64, change: fn(&mut ReplicaFacts)) -> bool {
    poll(manager, 2, position, change);
    matches!(manager.vote(1, Nonce(1)).hearing[&name(2)], Hearing::Hears { .. })
}

#[test]
fn position_behind_a_disconnected_replica_is_no_sign_of_life() {
    let mut manager = lagging();
    poll(&mut manager, 3, 900, lost);
    assert!(hears(&mut manager, 150, connected), "no ping has failed");
    manager.ping_until_down();
    assert!(!hears(&mut manager, 200, connected));
    assert!(!manager.observer.is_heard(manager.group.cluster(), manager.now));
    assert!(hears(&mut manager, 900, connected));
    assert!(hears(&mut manager, 901, connected));
}

#[test]
fn position_behind_a_connected_replica_counts_until_that_replica_is_silent() {
    let mut manager = lagging();
    manager.ping_until_down();
    assert!(hears(&mut manager, 200, connected));
    manager.pass(1_500);
    poll(&mut manager, 3, 900, connected);
    assert!(!hears(&mut manager, 300, connected));
}

#[test]
fn heartbeat_or_new_connection_of_a_slow_replica_is_a_sign_of_life() {
    let mut manager = lagging();
    poll(&mut manager, 3, 900, lost);
    manager.ping_until_down();
    assert!(hears(&mut manager, 200, |link| link.heartbeats += 1));
    poll(&mut manager, 2, 200, lost);
    assert!(hears(&mut manager, 300, connected));
}

#[test]
fn replica_that_lost_the_primary_before_the_outage_takes_no_veto_away() {
    let mut manager = lagging();
    poll(&mut manager, 3, 900, lost);
    manager.pass(1_600);
    answer_ping(&mut manager);
    manager.ping_until_down();
    poll(&mut manager, 3, 900, lost);
    assert!(hears(&mut manager, 200, connected));
}

#[test]
fn stopped_or_delayed_replica_takes_no_veto_away() {
    let stopped: fn(&mut ReplicaFacts) = |link| link.receiver = Receiver::Off;
    let delayed: fn(&mut ReplicaFacts) = |link| {
        lost(link);
        link.delay_seconds = 3_600;
    };
    for change in [stopped, delayed] {
        let mut manager = lagging();
        poll(&mut manager, 3, 900, change);
        manager.ping_until_down();
        assert!(hears(&mut manager, 200, connected));
    }
}

#[test]
fn poll_from_before_the_other_replicas_last_position_shows_no_lag() {
    let mut manager = lagging();
    manager.ping_until_down();
    poll(&mut manager, 2, 900, connected);
    poll(&mut manager, 3, 950, lost);
    assert!(manager.observer.is_heard(manager.group.cluster(), manager.now));
}

fn probe_witness(manager: &mut Manager, is_connected: bool) {
    let source = WitnessSource {
        witness: witness(1).name,
        primary: name(1),
        host: "10.0.0.1".into(),
        port: 3306,
        identity: uuid(1),
        epoch: Epoch(0),
        account: "repl_w1".into(),
        heartbeat_ms: Millis(500),
        limit_bytes: 1 << 30,
        peers: Vec::new(),
    };
    let copy = WitnessCopy {
        id: "a-1".into(),
        source,
        duty: WitnessDuty::Acknowledge,
        is_complete: true,
        is_connected,
        is_paired: false,
        has_peer: false,
        fault: None,
        holding: Holding::default(),
        position: LogPoint { file: "binlog.000003".into(), position: 900 },
        bytes: 900,
        moved_bytes: 900,
        has_other_password: false,
    };
    let seen = Ok(WitnessFacts { copy: Some(copy), ..WitnessFacts::default() });
    let probe = WitnessProbe { at: manager.now, seen };
    manager.observer.probed_witness(manager.group.cluster(), &witness(1).name, probe, manager.now);
}

#[test]
fn position_behind_a_disconnected_witness_is_no_sign_of_life() {
    let mut manager = Manager { group: Group::with(witnessed()), ..Manager::new() };
    poll(&mut manager, 2, 100, connected);
    answer_ping(&mut manager);
    manager.ping_until_down();
    probe_witness(&mut manager, true);
    assert!(hears(&mut manager, 200, connected));
    probe_witness(&mut manager, false);
    assert!(!hears(&mut manager, 300, connected));
}
