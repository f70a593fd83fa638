//! Equal GTIDs with other rows: skipped transactions, and rows outside the binlog.

use conclave_core::model::MissingRows;
use conclave_search::Statement;
use conclave_sim::{run::Run, search, setup::Setup, world::World};

use super::{closed, problems};

fn started(is_mariadb: bool) -> Run {
    let mut run = Run::new(&Setup { is_mariadb, ..Setup::quorum().traced() });
    run.pass(3_000);
    run
}

fn break_db2(run: &mut Run) {
    run.world(|world| world.servers[1].config.has_conflict = true);
    run.until(2_000, "the error", |world| {
        world.servers[1].link.as_ref().is_some_and(|it| it.applier.has_failed())
    });
}

fn has(world: &World, server: &str, reason: MissingRows) -> bool {
    world.state().is_some_and(|it| it.members[&server.into()].missing_rows().any(|it| it == reason))
}

fn fail_over(run: &mut Run) -> bool {
    run.world(|world| world.kill_server(0));
    closed(run, 20_000, 1);
    run.state().closed().last().unwrap().rules_loss_out()
}

#[test]
fn replica_that_skips_between_two_probes_is_compared_and_not_promoted() {
    let mut run = started(false);
    break_db2(&mut run);
    run.world(|world| world.skip_transaction(1));
    run.until(10_000, "the leader's pass", |world| has(world, "db2", MissingRows::OtherRows));
    run.pass(1_000);
    assert_eq!(problems(&run), ["problem.rows_differ"]);
    assert!(fail_over(&mut run));
    assert_eq!(run.primary(), "db3");
    run.check();
}

#[test]
fn next_leader_records_an_error_that_was_skipped_while_no_manager_led() {
    let mut run = started(true);
    let leader = run.leader();
    run.world(|world| world.kill_manager(leader));
    break_db2(&mut run);
    run.pass(1_100);
    run.world(|world| world.skip_transaction(1));
    run.until(20_000, "the doubt", |world| has(world, "db2", MissingRows::Skipped));
    run.check();
}

#[test]
fn leader_ends_the_doubt_after_an_error_that_was_repaired_without_a_skip() {
    let mut run = started(false);
    break_db2(&mut run);
    run.until(3_000, "the doubt", |world| has(world, "db2", MissingRows::Skipped));
    run.world(|world| {
        world.servers[1].config.has_conflict = false;
        world.start_applier(1);
    });
    run.until(30_000, "its end", |world| !has(world, "db2", MissingRows::Skipped));
    let pass = run.state().pass;
    run.pass(30_000);
    assert_eq!(run.state().pass, pass, "the leader has begun another pass");
    assert!(fail_over(&mut run));
    run.check();
}

#[test]
fn candidate_that_gets_the_empty_transaction_from_its_donor_is_in_doubt_too() {
    let mut run = started(false);
    run.world(|world| world.servers[2].config.receive_delay = 400_000);
    run.pass(3_000);
    break_db2(&mut run);
    run.world(|world| world.skip_transaction(1));
    run.pass(1_000);
    run.world(|world| world.servers[2].config.receive_delay = 0);
    assert!(!fail_over(&mut run));
    assert_eq!(run.primary(), "db3");
    run.world(|world| {
        assert!(world.tables.skipped.is_subset(&world.servers[2].without_row));
        assert!(has(world, "db3", MissingRows::Relayed));
    });
}

#[test]
fn no_report_denies_the_loss_of_a_skipped_or_a_compared_row() {
    for (story, promotions) in [
        ("quorum; given skipped_transaction on db2; then kill", 1),
        ("quorum+mariadb; given skipped_transaction on db2; then kill", 1),
        // Both replicas are found to differ, so the operator starts the primary again.
        ("quorum+mariadb; given skipped_transaction on db2 db3; then kill", 0),
        ("quorum; given compared_unlogged_row on db1; then lost_host", 1),
    ] {
        let (outcome, _) = search::play(&story.parse().unwrap(), false).unwrap();
        assert_eq!((outcome.promotions, outcome.violations), (promotions, vec![]), "{story}");
    }
}

/// The previous format records no skip, so its report denies the loss.
#[test]
fn judge_fails_on_a_report_that_denies_the_loss_of_a_skipped_transaction() {
    let story = "quorum+upgrading; given skipped_transaction on db2; then kill";
    let (outcome, _) = search::play(&story.parse().unwrap(), false).unwrap();
    assert!(outcome.violations.iter().any(|it| it.statement == Statement::TrueReport));
}
