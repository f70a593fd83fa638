//! The first remedy of status, and its one entry for each server.

use super::{facts_of, seen};
use crate::{
    decide::{
        View,
        case::Case,
        rules::{
            failover::request,
            repair::tasks,
            server::next::{Awaited, Next},
            status::{forecast, headline, problem, remedy},
        },
    },
    fixture::*,
    model::{
        Answer, Applier, Epoch, Hearing, Micros, Mono, Observation, Problem, Receiver, StepId,
        advice::{Action, Goal},
        process::Life,
    },
    state::Standing,
};

/// The headline's remedy, and the code and the remedy of each problem that is no consequence.
fn told(view: &View) -> (String, Vec<(&'static str, String)>) {
    let name = "app1".into();
    let (problems, forecasts) = (problem::list(view, &name), forecast::list(view, &name));
    let refusals = request::refusals(view, &name, None);
    let found =
        headline::Assessment { problems: &problems, forecasts: &forecasts, refusals: &refusals };
    let top = headline::of(view, &name, found);
    let entry = |it: &Problem| (it.code(), remedy::of_problem(view, &name, it).text(&name));
    let entries = problems.iter().zip(top.is_consequence).filter(|it| !it.1).map(|it| entry(it.0));
    (top.headline.map(|it| it.remedy.text(&name)).unwrap_or_default(), entries.collect())
}

#[test]
fn failed_applier_is_one_entry_whose_first_remedy_destroys_nothing() {
    let mut view = view(&Group::adopted(), healthy());
    facts_of(&mut view, 3).replica.as_mut().unwrap().applier =
        Applier::Broken { code: 1153, text: "Got a packet bigger than max_allowed_packet".into() };
    let (_, entries) = told(&view);
    assert_eq!(entries.len(), 1, "{entries:?}");
    assert!(entries[0].1.starts_with("Remove the cause of the applier's error"), "{entries:?}");
}

#[test]
fn replica_that_receives_nothing_is_a_problem_of_the_network() {
    let mut view = view(&Group::adopted(), healthy());
    seen(&mut view).hearing.insert(name(3), Hearing::Silent { age: Micros(5_000_000) });
    let (_, entries) = told(&view);
    assert_eq!(
        entries,
        [("problem.replica_broken", "Repair the network between db3 and its source.".into())]
    );
}

#[test]
fn replicas_show_that_commits_hang_on_a_primary_that_refuses_the_managers() {
    let mut view = view(&Group::adopted(), healthy());
    for server in [2, 3] {
        let facts = facts_of(&mut view, server);
        facts.replica.as_mut().unwrap().receiver = Receiver::Off;
        facts.conditions.were_threads_switched = true;
        seen(&mut view).absent.insert(name(server), Mono(0));
    }
    fail_probe(&mut view, 1, "error 1040 (Too many connections)");
    let (first, entries) = told(&view);
    assert_eq!((entries[0].0, &*first), ("problem.last_acker_lost", "Run `START REPLICA` on db2."));
}

#[test]
fn headline_names_the_refusal_if_one_requirement_is_unmet() {
    let (mut view, cluster) = (view(&Group::adopted(), healthy()), "app1".into());
    let semi_sync = facts_of(&mut view, 1).semi_sync.as_mut().unwrap();
    (semi_sync.clients, semi_sync.connected) = (3, Some([uuid(2), uuid(3), uuid(9)].into()));
    seen(&mut view).unarmed = Some("an unknown replica acknowledges".into());
    let (problems, forecasts) = (problem::list(&view, &cluster), forecast::list(&view, &cluster));
    let found = headline::Assessment { problems: &problems, forecasts: &forecasts, refusals: &[] };
    let cause = headline::of(&view, &cluster, found).headline.unwrap().cause;
    assert!(cause.ends_with("an unknown replica acknowledges"), "{cause}");
}

fn fail_probe(view: &mut View, server: u64, why: &str) {
    let look = Observation { seen: Err(why.into()), ..no_look(server) };
    seen(view).observations.insert(name(server), look);
}

#[test]
fn refused_connection_is_no_fault_of_the_network() {
    let (mut view, hears) = (view(&Group::adopted(), healthy()), Hearing::Hears { age: Micros(1) });
    fail_probe(&mut view, 1, Observation::REFUSED);
    let mut votes = tally(Epoch(0), [Answer::Down; 3]);
    votes.ballots.values_mut().for_each(|it| _ = it.ballot.hearing.insert(name(2), hears.clone()));
    seen(&mut view).tally = Some(votes);
    seen(&mut view).hearing.insert(name(2), hears);
    let said = format!("{:?}", told(&view));
    assert!(said.contains("The managers count db1 as down"), "{said}");
    assert!(!said.contains("network") && !said.contains("so its mysqld runs"), "{said}");
}

#[test]
fn connections_behind_hanging_commits_are_a_symptom_of_silent_ackers() {
    let (mut view, silent) =
        (view(&Group::adopted(), healthy()), Hearing::Silent { age: Micros(9_000_000) });
    fail_probe(&mut view, 1, "error 1040 (Too many connections)");
    // No manager suspects the primary, so the votes are older than a verdict allows.
    let mut votes = tally(Epoch(0), [Answer::Up; 3]);
    votes.ballots.values_mut().for_each(|it| it.age = Micros(3_000_000));
    seen(&mut view).tally = Some(votes);
    seen(&mut view).hearing = [2, 3].map(|it| (name(it), silent.clone())).into();
    let first = problem::list(&view, &"app1".into()).remove(0).sentence();
    assert_eq!(first, "commits on db1 hang: db2 and db3 receive nothing from it");
    let (remedy, entries) = told(&view);
    assert!(remedy.ends_with("run `conclave failover app1`."), "{remedy}");
    assert_eq!(entries.len(), 1, "{entries:?}");
}

#[test]
fn server_that_does_not_start_has_one_entry_with_its_error() {
    let mut view = view(&Group::adopted(), healthy());
    fail_probe(&mut view, 3, Observation::REFUSED);
    seen(&mut view).failed_starts.insert(name(3), (NOW, "[ERROR] unknown variable 'a=1'".into()));
    let remedy = "Remove the cause of that error. Then start mysqld on db3.";
    assert_eq!(told(&view).1, [("problem.start_failed", remedy.into())]);
}

/// The actions for the first problem with this code.
fn actions(view: &View, code: &str) -> Vec<Action> {
    let problems = problem::list(view, &"app1".into());
    let found =
        problems.iter().find(|it| it.code() == code).unwrap_or_else(|| panic!("{problems:?}"));
    remedy::of_problem(view, &"app1".into(), found).actions().cloned().collect()
}

#[test]
fn start_of_mysqld_is_advised_only_if_its_host_does_not_start_it() {
    let mut view = view(&Group::adopted(), healthy());
    seen(&mut view).observations.insert(name(3), no_look(3));
    for (life, action) in [
        (None, Action::Wait(Goal::Check)),
        (Some(Life::Starting), Action::Wait(Goal::Start)),
        (Some(Life::Running), Action::Repair),
        (Some(Life::Ended), Action::StartMysqld),
    ] {
        seen(&mut view).lives = life.map(|it| (name(3), (NOW, it))).into_iter().collect();
        assert_eq!(actions(&view, "problem.server_unreachable"), [action], "{life:?}");
    }
}

#[test]
fn wait_for_a_probe_carries_its_goal() {
    let mut group = Group::adopted();
    group.cluster_mut().members.get_mut(&name(3)).unwrap().standing =
        Standing::Former { vips_dropped: true };
    let mut view = view(&group, healthy());
    seen(&mut view).ended.insert(StepId { epoch: Epoch(0), seq: 1 }, NOW.plus(Micros(1)));
    let next = tasks::of_server(Case::of(&view, &"app1".into()).unwrap(), &name(3));
    assert_eq!(next, Next::Wait(Awaited::Probe, Goal::Replicate));
    assert_eq!(actions(&view, "problem.former"), [Action::Wait(Goal::Rejoin)]);
}

#[test]
fn harden_is_advised_only_in_quorum_mode() {
    use crate::model::Mode;
    let problem = Problem::Requirement { server: name(1), what: "a setting".into() };
    let has_command = |mode| {
        let mut group = Group::adopted();
        group.cluster_mut().definition.mode = mode;
        remedy::of_problem(&view(&group, healthy()), &"app1".into(), &problem).has_command()
    };
    assert_eq!(
        [Mode::Quorum, Mode::Fenced, Mode::BestEffort].map(has_command),
        [true, false, false]
    );
}

#[test]
fn supervisor_of_a_replica_without_ssh_gets_time_for_its_restart() {
    let mut group = Group::adopted();
    group.cluster_mut().definition.servers[2].ssh = None;
    let mut view = view(&group, healthy());
    fail_probe(&mut view, 3, Observation::REFUSED);
    for (seconds, action) in [(9, Action::Wait(Goal::Check)), (10, Action::StartMysqld)] {
        let since = NOW.minus(Micros(seconds * 1_000_000));
        seen(&mut view).lost.insert(crate::model::Route::Server(name(3)), since);
        assert_eq!(actions(&view, "problem.server_unreachable"), [action]);
    }
}

#[test]
fn acker_that_awaits_its_confirmation_is_not_called_missing() {
    let view = view(&Group::adopted(), healthy());
    let is_wait = |restarted| {
        let refusal = crate::model::Refusal::NoCoverage {
            reached: vec![name(2)],
            restarted,
            ackers: 2,
            acks: 1,
        };
        remedy::of_forecast(&view, &"app1".into(), &refusal).is_wait()
    };
    assert_eq!([vec![name(3)], Vec::new()].map(is_wait), [true, false]);
}

#[test]
fn host_that_denies_the_login_is_not_to_be_brought_back() {
    let mut view = view(&Group::adopted(), healthy());
    fail_probe(&mut view, 3, Observation::REFUSED);
    seen(&mut view).logins.insert(name(3), Err("no login".into()));
    assert_eq!(actions(&view, "problem.server_unreachable"), [Action::BringHostBack]);
    seen(&mut view).denied_logins.insert(name(3));
    assert_eq!(actions(&view, "problem.server_unreachable"), [Action::Repair]);
}
