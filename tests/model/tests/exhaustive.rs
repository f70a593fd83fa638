//! The models, explored to the end.

use conclave_model::{
    failover::Failover,
    order::{Order, Phase},
    witness::{Flaw, NO_LOSS, Witnesses},
};

const RIGHT: Order = Order([Phase::Lock, Phase::Commit, Phase::Act]);
const WRONG: Order = Order([Phase::Commit, Phase::Lock, Phase::Act]);

/// What no order of events may break.
const STALE: &str = "nothing stale takes effect";
use stateright::{Checker, HasDiscoveries, Model};

#[test]
fn commit_lock_act_lets_a_stale_leader_act_and_lock_commit_act_does_not() {
    let wrong = WRONG.checker().spawn_bfs().join();
    let how = wrong.discovery(STALE);
    let how = how.expect("commit-lock-act has a counterexample");
    assert!(how.last_state().is_stale, "{how}");

    let right = RIGHT.checker().spawn_bfs().join();
    right.assert_properties();
    assert!(right.is_done() && right.unique_state_count() > 20);
}

#[test]
fn no_order_of_two_leaders_three_servers_and_a_crash_breaks_the_failover() {
    let checked = Failover(RIGHT).checker().threads(2).spawn_bfs().join();
    println!("{} states", checked.unique_state_count());
    checked.assert_properties();
    assert!(checked.is_done() && checked.unique_state_count() > 10_000);
}

#[test]
fn failover_that_commits_before_it_locks_is_broken_by_a_leader_that_was_overtaken() {
    let checker = Failover(WRONG).checker().threads(2);
    let checked = checker.finish_when(HasDiscoveries::AnyOf([STALE].into())).spawn_bfs().join();
    println!("{} states", checked.unique_state_count());
    let how = checked.discovery(STALE).expect("commit-lock-act has a counterexample");
    assert!(how.last_state().is_stale, "{how}");
}

#[test]
fn no_order_of_seals_wipes_and_late_commands_loses_a_witnessed_transaction() {
    for is_paired in [false, true] {
        let checked = Witnesses { is_paired, flaw: None }.checker().spawn_bfs().join();
        println!("paired {is_paired}: {} states", checked.unique_state_count());
        checked.assert_properties();
        assert!(checked.is_done() && checked.unique_state_count() > 10_000);
    }
}

#[test]
fn each_flawed_witness_loses_an_acknowledged_transaction() {
    let flaws = [
        Flaw::AcknowledgesBeforeSync,
        Flaw::VolatileSeal,
        Flaw::WipedWitnessCounts,
        Flaw::IgnoresTokens,
    ];
    let both = flaws.into_iter().flat_map(|flaw| [(flaw, false), (flaw, true)]);
    for (flaw, is_paired) in both.chain([(Flaw::AcknowledgesAlone, true)]) {
        let checker = Witnesses { is_paired, flaw: Some(flaw) }.checker();
        let checked =
            checker.finish_when(HasDiscoveries::AnyOf([NO_LOSS].into())).spawn_bfs().join();
        assert!(checked.discovery(NO_LOSS).is_some(), "{flaw:?}, paired {is_paired}");
    }
}
