use super::*;
use crate::{
    fixture::{
        self, Group, NOW, bereft, healthy, link, look, name, primary_facts, replica_facts, run,
    },
    model::{Cause, Epoch, Observation, Switchover},
    state::{Command, Planned},
};

const STOP: CutOff = CutOff::StopAfter(Micros(3_000_000));

fn seen(looks: Vec<Observation>) -> ClusterView {
    let observations = looks.into_iter().map(|look| (look.server.clone(), look)).collect();
    ClusterView { observations, ..ClusterView::default() }
}

fn knowledge<'a>(group: &'a Group, seen: &'a ClusterView) -> Knowledge<'a> {
    let cluster = group.cluster();
    Knowledge {
        cluster,
        seen,
        confirmed_at: Some(NOW),
        cut_off: STOP,
        is_taken_over: false,
        now: NOW,
    }
}

fn primaries(known: Knowledge<'_>) -> Vec<u64> {
    (1..=3).filter(|server| known.primary(&name(*server)).is_ok()).collect()
}

#[test]
fn failover_names_no_primary_from_its_start_until_the_candidate_is_writable() {
    // The probes are from before the failover: db1 is writable and db2 is read-only.
    let seen = seen(healthy());
    let log = Group::repointing().log;
    let mut group = Group::empty();
    let mut named = Vec::new();
    for command in log {
        group.apply(command);
        named.push(primaries(knowledge(&group, &seen)));
        let is_open =
            group.cluster().primary_term().is_some_and(|it| it.primary == name(2) && it.is_open);
        assert_eq!(named.last() == Some(&vec![2]), is_open);
        assert!(group.cluster().attempt.is_none() || named.last() != Some(&vec![1]));
    }
    named.dedup();
    assert_eq!(named, [vec![], vec![1], vec![], vec![2]]);
}

#[test]
fn switchover_names_the_old_primary_until_writes_are_blocked_and_again_after_its_undo() {
    let (mut group, seen) = (Group::adopted(), seen(healthy()));
    let mut opening = Box::new(fixture::opening(Epoch(0)));
    opening.cause = Cause::Switchover {
        plan: Switchover {
            deadline_ms: Switchover::DEADLINE,
            leaves_old: false,
            cuts: false,
            long_s: None,
        },
    };
    let close =
        StepKind::CloseForWrites { candidate: name(2), ackers: fixture::names(&[3]), acks: 1 };
    let steps = vec![Planned { target: name(1), goal: close }];
    group.apply(Command::OpenAttempt {
        cluster: "app1".into(),
        expected: Epoch(0),
        opening,
        steps,
    });
    assert_eq!(primaries(knowledge(&group, &seen)), [1]);
    group.begin(group.steps("close_for_writes")[0]);
    assert_eq!(knowledge(&group, &seen).primary(&name(1)), Err(Failure::BeingReplaced));
    group.apply(fixture::undo(vec![Planned {
        target: name(1),
        goal: StepKind::Reopen { acks: 1 },
    }]));
    assert_eq!(knowledge(&group, &seen).primary(&name(1)), Err(Failure::BeingReplaced));
    group.meet("reopen", &run(1, 9));
    assert_eq!(primaries(knowledge(&group, &seen)), [1]);
}

#[test]
fn manager_without_a_majority_needs_its_own_probe_and_then_stops_unless_told_to_keep() {
    let (group, reached, unreached) = (Group::adopted(), seen(healthy()), seen(bereft()));
    let names_it = |seen, age_ms: Option<u64>, cut_off| {
        let confirmed_at = age_ms.map(|ms| NOW.minus(Micros(ms * 1000)));
        Knowledge { confirmed_at, cut_off, ..knowledge(&group, seen) }.primary(&name(1)).is_ok()
    };
    let ages = [Some(1000), Some(1001), Some(3000), Some(3001), None];
    assert_eq!(ages.map(|age| names_it(&reached, age, STOP)), [true, true, true, false, false]);
    assert_eq!(ages.map(|age| names_it(&reached, age, CutOff::Keep)), [true; 5]);
    for cut_off in [STOP, CutOff::Keep] {
        assert_eq!(
            ages.map(|age| names_it(&unreached, age, cut_off)),
            [true, false, false, false, false]
        );
    }
    let alone = Knowledge { confirmed_at: None, ..knowledge(&group, &reached) };
    assert_eq!(alone.replica(&name(2), None), Err(Failure::NoMajority));
}

#[test]
fn check_waits_only_for_a_majority_that_was_lost_a_moment_ago() {
    let (group, seen) = (Group::adopted(), seen(bereft()));
    for cut_off in [STOP, CutOff::Keep] {
        let waits = |age_ms: Option<u64>, server| {
            let confirmed_at = age_ms.map(|ms| NOW.minus(Micros(ms * 1000)));
            let known = Knowledge { confirmed_at, cut_off, ..knowledge(&group, &seen) };
            known.is_premature(known.primary(&name(server)).unwrap_err())
        };
        let ages = [Some(1001), Some(3000), Some(3001), None];
        assert_eq!(ages.map(|age| waits(age, 1)), [true, true, false, false]);
        assert_eq!(ages.map(|age| waits(age, 2)), [false; 4]);
    }
}

#[test]
fn group_that_was_taken_over_names_no_server() {
    let (group, seen) = (Group::adopted(), seen(healthy()));
    let known =
        Knowledge { is_taken_over: true, cut_off: CutOff::Keep, ..knowledge(&group, &seen) };
    assert_eq!(known.primary(&name(1)), Err(Failure::TakenOver));
    assert_eq!(known.replica(&name(2), None), Err(Failure::TakenOver));
}

#[test]
fn probe_vetoes_a_read_only_primary_unless_it_began_before_the_last_attempt_ended() {
    let group = Group::adopted();
    let facts = ServerFacts { read_only: true, ..primary_facts(1, run(1, 9)) };
    let mut probed = seen(vec![look(1, facts)]);
    assert_eq!(knowledge(&group, &probed).primary(&name(1)), Err(Failure::ReadOnly));
    probed.progress_at = NOW;
    assert_eq!(knowledge(&group, &probed).primary(&name(1)), Ok(()));
    let swapped = seen(vec![look(1, primary_facts(7, run(1, 9)))]);
    assert_eq!(knowledge(&group, &swapped).primary(&name(1)), Err(Failure::OtherServer));
}

#[test]
fn primary_that_was_left_read_only_is_named_once_an_operator_makes_it_writable() {
    let mut group = Group::passed();
    let opened = seen(vec![look(2, primary_facts(2, run(1, 9)))]);
    assert_eq!(primaries(knowledge(&group, &opened)), [0; 0]);
    group.cluster_mut().primary_terms.last_mut().unwrap().may_be_open = true;
    assert_eq!(primaries(knowledge(&group, &seen(healthy()))), [0; 0]);
    assert_eq!(primaries(knowledge(&group, &opened)), [2]);
}

#[test]
fn replica_passes_while_it_replicates_from_a_member_within_the_lag() {
    let mut group = Group::adopted();
    let check = |group: &Group, max_lag, change: fn(&mut ServerFacts)| {
        let mut facts = replica_facts(2, 1, run(1, 9));
        change(&mut facts);
        knowledge(group, &seen(vec![look(2, facts)])).replica(&name(2), max_lag).err()
    };
    let lags: fn(&mut ServerFacts) = |facts| link(facts).lag_seconds = Some(5);
    assert_eq!(
        [None, Some(5), Some(4)].map(|most| check(&group, most, lags)),
        [None, None, Some(Failure::Lagging)]
    );
    assert_eq!(check(&group, Some(9), |it| link(it).lag_seconds = None), Some(Failure::Lagging));
    assert_eq!(
        check(&group, None, |it| link(it).receiver = Receiver::Connecting),
        Some(Failure::NotReplicating)
    );
    assert_eq!(
        check(&group, None, |it| link(it).applier = Applier::Off),
        Some(Failure::NotReplicating)
    );
    assert_eq!(check(&group, None, |it| link(it).source_port = 1), Some(Failure::NotReplicating));
    assert_eq!(check(&group, None, |it| it.read_only = false), Some(Failure::NotReplica));
    assert_eq!(check(&group, None, |it| it.uuid = fixture::uuid(7)), Some(Failure::OtherServer));
    let all = seen(healthy());
    assert_eq!(knowledge(&group, &all).replica(&name(1), None), Err(Failure::NotReplica));
    let later = NOW.plus(Micros(FRESH.0 + 1));
    let old = Knowledge { now: later, confirmed_at: Some(later), ..knowledge(&group, &all) };
    assert_eq!(old.replica(&name(2), None), Err(Failure::Unreachable));
    group.cluster_mut().members.get_mut(&name(2)).unwrap().left_out = Some(fixture::ann());
    assert_eq!(check(&group, None, |_| {}), Some(Failure::NotReplica));
}
