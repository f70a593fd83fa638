//! A DBA who runs the first printed remedy at once.

use conclave_search::{Action, SLOW, Statement, Status};
use conclave_sim::search;

fn broken(story: &str, plant: fn(&mut Status)) -> Vec<Statement> {
    let (outcome, _) = search::play_with(&story.parse().unwrap(), false, plant).unwrap();
    outcome.violations.iter().map(|it| it.statement).collect()
}

fn action(kind: &str, line: &str) -> Action {
    let args = line.split_whitespace().map(Into::into).collect();
    Action { kind: kind.into(), when: "now".into(), args, ..Action::default() }
}

#[test]
fn obeying_is_harmless_beside_slow_work_and_bad_networks() {
    for trigger in SLOW {
        for shape in ["+heal", "", "+heal+witnesses+two"] {
            let story = format!("quorum+units+obeyed{shape}; then {}", trigger.name);
            let (outcome, _) = search::play(&story.parse().unwrap(), false).unwrap();
            assert_eq!(outcome.violations, [], "{story}");
        }
    }
}

#[test]
fn seeds_of_random_faults_end_in_protection_for_an_obedient_dba() {
    let mut remedies = 0;
    for story in (search::FIRST_OBEYED..).take(80).map(search::story) {
        let (outcome, _) = search::play(&story, false).unwrap();
        assert_eq!(outcome.violations, [], "{story}");
        remedies += outcome.remedies.len();
    }
    assert!(remedies >= 30, "only {remedies} remedies were obeyed");
}

#[test]
fn planted_kill_during_a_large_commit_is_noticed() {
    let plant = |it: &mut Status| {
        it.remedy = vec![Action { server: Some("db1".into()), ..action("kill_mysqld", "") }];
    };
    let found = broken("quorum+heal+units+obeyed; then large_commit", plant);
    assert!(found.contains(&Statement::Obeying), "{found:?}");
}

#[test]
fn planted_promise_that_the_managers_do_not_keep_is_noticed() {
    let plant = |it: &mut Status| it.remedy = vec![action("wait", "")];
    assert_eq!(broken("quorum+units+obeyed; then kill", plant), [Statement::Obeying]);
}

#[test]
fn planted_failover_without_its_flags_is_noticed() {
    let plant = |it: &mut Status| {
        it.remedy.iter_mut().for_each(|it| it.args.retain(|it| it != "--ignore-last-failover"));
    };
    let found = broken("quorum+heal+units+obeyed; then second_host_lost", plant);
    assert!(found.contains(&Statement::Obeying), "{found:?}");
}

#[test]
fn planted_loss_in_place_of_a_start_is_noticed() {
    let plant = |it: &mut Status| {
        if it.reasons.iter().any(|it| it.code == "problem.primary_down") {
            it.remedy =
                vec![action("failover", "failover app1 --ignore-last-failover --accept-loss")];
        }
    };
    let found = broken("quorum+heal+units+obeyed; then second_stop", plant);
    assert!(found.contains(&Statement::Obeying), "{found:?}");
}

#[test]
fn status_leads_out_of_a_promotion_whose_candidate_is_lost() {
    assert_eq!(broken("quorum+heal+units+obeyed seed 3000065; then lost_candidate", |_| {}), []);
}
