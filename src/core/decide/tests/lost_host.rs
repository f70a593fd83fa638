//! The replacement of a lost host.

use super::{facts_of, seen};
use crate::{
    decide::{
        View,
        rules::{
            repair::{newcomer::Newcomer, routine},
            status::{problem, remedy},
        },
    },
    fixture::*,
    model::{
        Assumption, GtidSet, Millis, Mono, Route, ServerFacts, StepKind,
        replacement::Replacement,
        routine::{Ending, Item, Kind, Routine},
    },
    state::{Command, GroupState, Reply, RoutineChange, Standing},
};

fn group() -> Group {
    let mut definition = definition(3);
    definition.policy.assume.extend([Assumption::TransactionalTables]);
    let mut group = Group::with(definition);
    assert_eq!(group.apply(Command::Upgrade { format: GroupState::FORMAT }), Reply::Ok);
    group
}

fn without_db3(group: &Group) -> View {
    view(group, healthy().into_iter().take(2).chain([no_look(3)]))
}

fn empty() -> Newcomer {
    let facts =
        ServerFacts { inbound: None, semi_sync: None, ..primary_facts(4, GtidSet::empty()) };
    Newcomer { facts, schemas: Some(Vec::new()), last_clone: Default::default() }
}

/// db4 on 10.0.0.4 replaces the server with this number.
fn plan(view: &View, lost: u64, new: Newcomer, anyway: bool) -> Result<Routine, String> {
    let request = Replacement {
        lost: name(lost).to_string(),
        addresses: [format!("10.0.0.{lost}")].into(),
        host: Some("10.0.0.4".into()),
        name: Some(name(4)),
        rack: None,
    };
    let kind = Kind::Replace { request: Box::new(request), anyway };
    let successors = [(name(lost), (new, None))].into();
    let found = routine::Findings { successors, is_preview: true, ..Default::default() };
    routine::plan(view, &"app1".into(), (&kind, ann()), &found).map_err(|it| it.concat())
}

fn change(group: &mut Group, change: RoutineChange) {
    let command = Command::Routine { cluster: "app1".into(), change, wall_ms: 0 };
    assert_eq!(group.apply(command), Reply::Ok);
}

/// Begins the routine, and ends its items up to the change of the configuration. Returns those items.
fn substitute(group: &mut Group, routine: Routine) -> Vec<Item> {
    let (id, mut done) = (routine.id, Vec::new());
    change(group, RoutineChange::Begin(Box::new(routine)));
    while !matches!(done.last(), Some(Item::Substitute(_))) {
        let turn = done.len();
        done.push(group.cluster().running_routine().unwrap().item().unwrap().clone());
        change(group, RoutineChange::Advance { id, turn, ending: Ending::Done });
    }
    done
}

fn is_lock(item: &Item) -> bool {
    matches!(item, Item::Step(_, StepKind::LockWitness { account, .. }) if account == "repl3")
}

#[test]
fn lost_account_is_locked_before_its_successor_takes_the_place_without_a_vote_in_failovers() {
    let mut group = group();
    let routine = plan(&without_db3(&group), 3, empty(), false).unwrap();
    assert!(
        routine.notes.contains(&"db4 gets a clone, and the donor is db2".into()),
        "{routine:?}"
    );
    let done = substitute(&mut group, routine);
    assert!(is_lock(&done[done.len() - 2]), "{done:?}");
    let cluster = group.cluster();
    let (server, member) = (&cluster.definition.servers[2], &cluster.members[&name(4)]);
    assert_eq!((&*server.host, &*server.replication_account), ("10.0.0.4", "repl_db4_2"));
    assert_eq!(server.ssh.as_ref().unwrap().host, "10.0.0.4");
    assert!(matches!(member.standing, Standing::Former { .. }) && member.way_back.awaits_copy);
    assert_eq!(cluster.primary_term().unwrap().ackers, names(&[2]));
    assert!(!cluster.members.contains_key(&name(3)));
}

#[test]
fn last_acker_keeps_its_name_and_changes_its_account_once_commits_go_on() {
    let mut group = group();
    let mut view = without_db3(&group);
    facts_of(&mut view, 2).semi_sync = Some(Default::default());
    let routine = plan(&view, 3, empty(), false).unwrap();
    assert!(!substitute(&mut group, routine).iter().any(is_lock));
    let cluster = group.cluster();
    assert_eq!(cluster.definition.server(&name(3)).unwrap().host, "10.0.0.4");
    assert_eq!(cluster.members[&name(3)].uuid, Some(uuid(4)));
    assert_eq!(cluster.primary_term().unwrap().ackers, names(&[2, 3]));
    assert!(is_lock(&cluster.running_routine().unwrap().todo.back().unwrap().item));
}

#[test]
fn living_host_and_primary_and_server_with_other_data_are_refused_even_with_anyway() {
    let group = group();
    let refusal = |view: &View, lost, new| plan(view, lost, new, true).unwrap_err();
    assert!(refusal(&view(&group, healthy()), 3, empty()).contains("is not lost"));
    let mut view = without_db3(&group);
    assert!(refusal(&view, 1, empty()).contains("db1 is the primary"));
    let used = Newcomer { schemas: Some(vec!["shop".into()]), ..empty() };
    assert!(refusal(&view, 3, used).contains("a clone would delete its schemas: shop"));
    seen(&mut view).logins.insert(name(3), Ok(()));
    assert!(refusal(&view, 3, empty()).contains("is not lost"), "only its mysqld is down");
}

#[test]
fn host_that_may_hold_the_only_copy_of_a_write_needs_anyway() {
    let mut group = group();
    group.cluster_mut().members.get_mut(&name(3)).unwrap().standing =
        Standing::Quarantined { errant: run(3, 1), findings: None, saved: None };
    let view = without_db3(&group);
    assert!(plan(&view, 3, empty(), false).unwrap_err().contains("the only copy"));
    assert!(plan(&view, 3, empty(), true).is_ok());
}

#[test]
fn cancelled_replacement_goes_on_with_the_same_request() {
    let mut group = group();
    let first = plan(&without_db3(&group), 3, empty(), false).unwrap();
    let (id, kind) = (first.id, first.kind.clone());
    substitute(&mut group, first);
    change(&mut group, RoutineChange::Cancel { id, why: "cancelled".into() });
    let view = view(&group, healthy().into_iter().take(2).chain([look(4, empty().facts)]));
    let again = |new: Newcomer| {
        let successors = [(name(4), (new, None))].into();
        let found = routine::Findings { successors, ..Default::default() };
        routine::plan(&view, &"app1".into(), (&kind, ann()), &found)
    };
    let items = Vec::from_iter(again(empty()).unwrap().todo.into_iter().map(|it| it.item));
    assert!(items.iter().any(|it| matches!(it, Item::Rejoin { server, .. } if *server == name(4))));
    assert!(!items.iter().any(|it| matches!(it, Item::Step(_, StepKind::LockWitness { .. }))));
    assert!(again(Newcomer { schemas: Some(vec!["shop".into()]), ..empty() }).is_err());
}

#[test]
fn status_prints_the_command_only_after_more_than_a_reboot() {
    let advice = |minutes: u64| {
        let mut view = without_db3(&group());
        view.now = view.now.plus(Millis(minutes * 60_000));
        let now = view.now;
        let seen = seen(&mut view);
        seen.observations.values_mut().for_each(|it| it.at = now);
        seen.progress_at = Mono(0);
        seen.lost.insert(Route::Server(name(3)), NOW);
        seen.logins.insert(name(3), Err("no answer".into()));
        let cluster = "app1".into();
        let problems = problem::list(&view, &cluster);
        let all = problems.iter().map(|it| remedy::of_problem(&view, &cluster, it).text(&cluster));
        all.collect::<String>()
    };
    assert!(!advice(9).contains("host replace"), "{}", advice(9));
    assert!(advice(10).contains("`conclave host replace 10.0.0.3`"), "{}", advice(10));
}

#[test]
fn refusal_may_pass_only_while_a_silent_server_has_answered_a_moment_ago() {
    let may_pass = |ago_ms| {
        let mut view = without_db3(&group());
        seen(&mut view).answered_at.insert(name(3), NOW.minus(Millis(ago_ms)));
        routine::awaits_answer(&view, &"app1".into())
    };
    assert_eq!([3_000, 11_000].map(may_pass), [true, false]);
}

#[test]
fn status_asks_for_no_command_while_the_routine_is_about_to_fill_the_successor() {
    let mut group = group();
    let routine = plan(&without_db3(&group), 3, empty(), false).unwrap();
    substitute(&mut group, routine);
    let db4 = ServerFacts { read_only: true, super_read_only: true, ..empty().facts };
    let mut view = view(&group, healthy().into_iter().take(2).chain([look(4, db4)]));
    seen(&mut view).progress_at = Mono(0);
    let mut problems = problem::list(&view, &"app1".into());
    problems.retain(|it| it.server() == Some(&name(4)));
    assert!(!problems.is_empty());
    for problem in problems {
        assert!(!remedy::of_problem(&view, &"app1".into(), &problem).has_command(), "{problem:?}");
    }
}

#[test]
fn empty_server_with_the_identity_of_an_earlier_successor_is_refused() {
    let mut group = group();
    let first = plan(&without_db3(&group), 3, empty(), false).unwrap();
    let mut kind = first.kind.clone();
    substitute(&mut group, first);
    group.cluster_mut().routine.as_deref_mut().unwrap().todo.clear();
    let Kind::Replace { request, .. } = &mut kind else { unreachable!() };
    request.addresses = ["10.0.0.4".to_owned()].into();
    let view = view(&group, healthy().into_iter().take(2).chain([look(4, empty().facts)]));
    let successors = [(name(4), (empty(), None))].into();
    let found = routine::Findings { successors, ..Default::default() };
    let refusals = routine::plan(&view, &"app1".into(), (&kind, ann()), &found).unwrap_err();
    assert!(refusals.concat().contains("of the lost db4"), "{refusals:?}");
}

#[test]
fn new_server_that_refuses_the_managers_is_no_silent_host() {
    use crate::model::{
        Problem,
        advice::{Action, Goal},
    };
    let actions = |group: &Group, server: u64| {
        let (mut refused, why) = (no_look(server), "error 1130 (Host is not allowed to connect)");
        refused.seen = Err(why.into());
        let mut view = view(group, healthy().into_iter().take(2).chain([refused]));
        seen(&mut view).logins.insert(name(server), Err("another host key".into()));
        let problem = Problem::ServerUnreachable { server: name(server), why: why.into() };
        let advice = remedy::of_problem(&view, &"app1".into(), &problem);
        Vec::from_iter(advice.actions().cloned())
    };
    let (mut begun, mut placed) = (group(), group());
    assert_eq!(actions(&begun, 3), [Action::Repair]);
    let routine = plan(&without_db3(&begun), 3, empty(), false).unwrap();
    change(&mut begun, RoutineChange::Begin(Box::new(routine.clone())));
    assert_eq!(actions(&begun, 3), [Action::Wait(Goal::Repair)]);
    substitute(&mut placed, routine);
    assert_eq!(actions(&placed, 4), [Action::Wait(Goal::Repair)]);
}

#[test]
fn successor_is_no_acker_for_a_failover_before_it_has_its_copy() {
    use crate::decide::{case::Case, rules::failover::former};
    let mut group = group();
    let routine = plan(&without_db3(&group), 3, empty(), false).unwrap();
    substitute(&mut group, routine);
    let may_serve = |executed: GtidSet| {
        let db4 = ServerFacts { read_only: true, super_read_only: true, executed, ..empty().facts };
        let mut view = view(&group, healthy().into_iter().take(2).chain([look(4, db4)]));
        seen(&mut view).observe(no_look(1), NOW);
        former::may_serve(Case::of(&view, &"app1".into()).unwrap(), &name(4))
    };
    assert_eq!([GtidSet::empty(), run(1, 9)].map(may_serve), [false, true]);
}

#[test]
fn cluster_is_not_protected_by_a_successor_that_has_its_copy_and_does_not_follow_yet() {
    use crate::decide::rules::status::{headline::Assessment, protection::Signs};
    let mut group = group();
    let routine = plan(&without_db3(&group), 3, empty(), false).unwrap();
    substitute(&mut group, routine);
    let needs_rejoin = |group: &Group| {
        let db4 = look(4, replica_facts(4, 1, run(1, 9)));
        let view = view(group, healthy().into_iter().take(2).chain([db4]));
        let found = Assessment { problems: &[], forecasts: &[], refusals: &[] };
        Signs::of(&view, &"app1".into(), found, &[]).needs_rejoin
    };
    assert!(needs_rejoin(&group));
    group.cluster_mut().members.get_mut(&name(4)).unwrap().standing = Standing::Member;
    assert!(!needs_rejoin(&group));
}
