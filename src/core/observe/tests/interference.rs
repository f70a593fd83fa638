//! A person's changes of a replica, and the faults that look like them.

use super::*;
use crate::{
    fixture::uuid,
    model::{GtidSet, Interference},
    state::{Command, Reply},
};

/// The finding after a healthy probe of db2 and a changed one.
fn found(manager: &mut Manager, change: impl FnOnce(&mut ServerFacts)) -> Option<Interference> {
    let mut facts = replica_facts(2, 1, run(1, 9));
    manager.probe(2, facts.clone());
    manager.pass(500);
    change(&mut facts);
    manager.probe(2, facts);
    finding(manager)
}

fn finding(manager: &Manager) -> Option<Interference> {
    manager.observer.seen(&manager.cluster()).unwrap().interferences.get(&name(2)).map(|it| it.0)
}

#[test]
fn removed_and_redirected_channels_and_a_reset_are_changes_by_hand() {
    let of = |change: fn(&mut ServerFacts)| found(&mut Manager::new(), change);
    assert_eq!(of(|it| it.replica = None), Some(Interference::ChannelRemoved));
    assert_eq!(of(|it| *it = replica_facts(2, 3, run(1, 9))), Some(Interference::Redirected));
    assert_eq!(of(|it| it.executed = GtidSet::empty()), Some(Interference::HistoryReplaced));
    let reload = |it: &mut ServerFacts| {
        (it.purged, it.conditions.purged_in_first_binlog) = (run(1, 9), true)
    };
    assert_eq!(of(reload), Some(Interference::HistoryReplaced));
}

#[test]
fn purge_and_a_power_loss_and_a_step_are_no_changes_by_hand() {
    assert_eq!(found(&mut Manager::new(), |it| it.purged = run(1, 9)), None);
    assert_eq!(
        found(&mut Manager::new(), |it| (it.executed, it.uptime_seconds) = (run(1, 7), 1)),
        None
    );
    let mut manager = Manager::new();
    manager.group.cluster_mut().members.get_mut(&name(2)).unwrap().is_half_linked = true;
    assert_eq!(found(&mut manager, |it| it.replica = None), None);
}

#[test]
fn mariadb_that_starts_without_its_binlog_state_is_restored_and_a_reset_of_its_binlog_is_not() {
    let restore =
        |it: &mut ServerFacts| (it.conditions.looks_restored, it.uptime_seconds) = (true, 1);
    assert_eq!(found(&mut Manager::new(), restore), Some(Interference::HistoryReplaced));
    assert_eq!(found(&mut Manager::new(), |it| it.conditions.looks_restored = true), None);
    let mut copying = Manager::new();
    copying.group.cluster_mut().members.get_mut(&name(2)).unwrap().way_back.is_copying = true;
    assert_eq!(found(&mut copying, restore), Some(Interference::HistoryReplaced));
}

#[test]
fn mariadb_that_is_restarted_for_log_slave_updates_is_not_restored() {
    let (mut manager, mut facts) = (Manager::new(), replica_facts(2, 1, run(1, 9)));
    manager.probe(2, ServerFacts { log_replica_updates: false, ..facts.clone() });
    manager.pass(500);
    (facts.conditions.looks_restored, facts.uptime_seconds) = (true, 1);
    manager.probe(2, facts);
    assert_eq!(finding(&manager), None);
}

#[test]
fn manager_that_starts_during_a_load_sees_the_replaced_history() {
    let mut manager = Manager::new();
    manager.probe(2, ServerFacts { purged: run(1, 9), ..primary_facts(2, run(1, 9)) });
    assert_eq!(finding(&manager), Some(Interference::HistoryReplaced));
}

#[test]
fn undrain_ends_a_finding_that_the_leader_has_not_recorded() {
    let mut manager = Manager::new();
    let drain = |manager: &mut Manager, by| {
        manager.group.cluster_mut().members.get_mut(&name(2)).unwrap().left_out = by
    };
    drain(&mut manager, Some(crate::fixture::ann()));
    assert!(found(&mut manager, |it| it.executed = GtidSet::empty()).is_some());
    drain(&mut manager, None);
    manager.pass(500);
    manager.probe(2, replica_facts(2, 1, run(1, 9)));
    assert_eq!(finding(&manager), None);
}

#[test]
fn load_that_begins_before_the_first_probe_after_a_restart_is_seen() {
    let load = |it: &mut ServerFacts| {
        (it.purged, it.uptime_seconds) = (run(1, 9), 1);
        (it.read_only, it.super_read_only) = (false, false);
        it.replica.as_mut().unwrap().applier = crate::model::Applier::Off;
    };
    assert_eq!(found(&mut Manager::new(), load), Some(Interference::HistoryReplaced));
}

#[test]
fn load_that_ends_in_the_first_seconds_after_a_restart_is_seen() {
    let load = |it: &mut ServerFacts| {
        (it.purged, it.uptime_seconds, it.conditions.purged_in_first_binlog) = (run(1, 9), 1, true);
    };
    assert_eq!(found(&mut Manager::new(), load), Some(Interference::HistoryReplaced));
}

#[test]
fn recorded_change_is_forgotten_before_the_next_probe_because_an_undrain_may_come_first() {
    let mut manager = Manager::new();
    let change = found(&mut manager, |it| *it = replica_facts(2, 3, run(1, 9))).unwrap();
    let member = manager.group.cluster_mut().members.get_mut(&name(2)).unwrap();
    (member.left_out, member.aside) = (Some(crate::model::Actor::Group), Some(change));
    manager.observer.agreed(&manager.group.state, manager.now);
    assert_eq!(finding(&manager), None);
}

fn reloaded() -> ServerFacts {
    let mut facts = ServerFacts { purged: run(1, 9), ..replica_facts(2, 1, run(1, 9)) };
    facts.conditions.purged_in_first_binlog = true;
    facts
}

/// The leader sets db2 aside for a reload and returns it, and an operator ends the doubt. The observer sees none of these states.
fn record_reload(manager: &mut Manager) {
    let (cluster, epoch) = (manager.cluster(), manager.group.cluster().epoch);
    let set_aside =
        |seen| Command::SetAside { cluster: cluster.clone(), epoch, server: name(2), seen };
    let accept =
        Command::AcceptIdentity { cluster: cluster.clone(), server: name(2), uuid: uuid(2) };
    for command in [set_aside(Some(Interference::HistoryReplaced)), set_aside(None), accept] {
        assert_eq!(manager.group.apply(command), Reply::Ok);
    }
}

fn found_next(manager: &mut Manager, facts: ServerFacts) -> Option<Interference> {
    manager.pass(500);
    manager.probe(2, facts);
    finding(manager)
}

#[test]
fn follower_forgets_a_reload_that_the_leader_has_recorded_between_two_probes() {
    for is_seen_first in [false, true] {
        let mut manager = Manager::new();
        manager.probe(2, replica_facts(2, 1, run(1, 9)));
        if is_seen_first {
            assert!(found_next(&mut manager, reloaded()).is_some());
        }
        record_reload(&mut manager);
        assert_eq!(found_next(&mut manager, reloaded()), None);
    }
}

#[test]
fn record_of_one_reload_covers_no_later_reload_and_no_running_load() {
    let (old, replaced) = (|| replica_facts(2, 1, run(1, 9)), Some(Interference::HistoryReplaced));
    let mut manager = Manager::new();
    record_reload(&mut manager);
    manager.probe(2, old());
    assert_eq!(found_next(&mut manager, reloaded()), replaced);

    let (mut manager, mut loading) = (Manager::new(), reloaded());
    loading.replica.as_mut().unwrap().applier = crate::model::Applier::Off;
    manager.probe(2, old());
    record_reload(&mut manager);
    assert_eq!(found_next(&mut manager, loading), replaced);
}
