//! No reader skips a write because a `server_uuid` or a `server_id` is used again.

use super::{facts_of, ranking, repairs, seen, short};
use crate::{
    decide::{
        View,
        case::Case,
        rules::{
            self,
            repair::{newcomer::Newcomer, rejoin, routine},
            server::identity,
            status::problem,
        },
    },
    fixture::*,
    model::{
        Audit, Discard, Epoch, Findings, GtidSet, HostReport, Interference, Outcome, Problem,
        Saved, ServerFacts, StepKind, gtid::server_identity, identity::successor,
        rewind::RewindTask, routine::Kind,
    },
    state::{Command, GroupState, Inheritance, Member, Planned, Reply, Standing},
};

const OLD_FORMAT: u32 = GroupState::OUTLASTS_QUIET - 1;

fn set(text: &str) -> GtidSet {
    text.parse().unwrap()
}

fn member(group: &mut Group, server: u64) -> &mut Member {
    group.cluster_mut().members.get_mut(&name(server)).unwrap()
}

/// db2 has replaced db1, which has not returned yet.
fn failed_over(format: u32) -> Group {
    let mut group = Group::repointing();
    let (cluster, outcome) = ("app1".into(), Outcome::Promoted { left_behind: [].into() });
    group.apply(Command::CloseAttempt { cluster, epoch: Epoch(1), outcome, at_us: None });
    group.apply(Command::Upgrade { format });
    member(&mut group, 1).standing = Standing::Former { vips_dropped: true };
    member(&mut group, 1).traits.server_id = Some(1);
    group
}

fn all() -> GtidSet {
    run(1, 9).union(&run(2, 4))
}

/// A read-only server without a source.
fn detached(server: u64, executed: GtidSet) -> ServerFacts {
    let facts = replica_facts(server, 2, executed);
    ServerFacts { replica: None, semi_sync: Some(Default::default()), ..facts }
}

fn with_db1(group: &Group, db1: ServerFacts) -> View {
    let others = [look(2, primary_facts(2, all())), look(3, replica_facts(3, 2, all()))];
    let mut view = view(group, others.into_iter().chain([look(1, db1)]));
    // Status names some problems only by a probe that is newer than the last step.
    seen(&mut view).progress_at = crate::model::Mono(0);
    seen(&mut view).vips.insert(vip().address, Ok(uuid(2)));
    view
}

fn moves_on(view: &View, server: &str) -> Vec<String> {
    short(&repairs(view)).into_iter().filter(|it| it.ends_with(server)).collect()
}

fn plan(view: &View, server: u64) -> rejoin::Plan {
    rejoin::plan(view, &"app1".into(), &name(server), Discard::All)
}

fn codes(plan: &rejoin::Plan) -> Vec<&'static str> {
    plan.steps.iter().map(|it| it.goal.code()).collect()
}

fn problems(view: &View) -> String {
    problem::list(view, &"app1".into()).iter().map(Problem::sentence).collect()
}

fn is_candidate(view: &View, server: u64) -> bool {
    ranking(view, None).iter().any(|it| it.server == name(server) && it.against.is_empty())
}

fn accept(group: &mut Group, server: u64, uuid: String) {
    let command = Command::AcceptIdentity { cluster: "app1".into(), server: name(server), uuid };
    assert_eq!(group.apply(command), Reply::Ok);
    member(group, server).standing = Standing::Former { vips_dropped: true };
}

fn remove(group: &mut Group, server: u64) {
    group.cluster_mut().primary_terms[0].ackers.remove(&name(server));
    let definition = Box::new(group.cluster().definition.without(&name(server)));
    let reply = group.apply(Command::ApplyDefinition { definition, replaces: None, actor: ann() });
    assert!(matches!(reply, Reply::Version { .. }), "{reply}");
}

fn finish(group: &mut Group, server: u64, goal: StepKind) {
    let (cluster, epoch) = ("app1".into(), group.cluster().epoch);
    let planned = Planned { target: name(server), goal };
    group.apply(Command::PlanRepair { cluster, epoch, planned });
    let step = group.cluster().repairs[&name(server)].id;
    assert_eq!((group.begin(step), group.end(step, met(&all()))), (Reply::Ok, Reply::Ok));
}

fn follow(group: &mut Group, server: u64) {
    let seen = Default::default();
    let goal = crate::decide::rules::failover::stage::follow(
        group.cluster(),
        &seen,
        (&name(server), &name(2)),
        true,
    );
    finish(group, server, goal);
}

fn quarantine(group: &mut Group, server: u64, errant: GtidSet) {
    let saved = Some(Saved { path: "/srv".into(), sha256: "ab".repeat(32) });
    member(group, server).standing =
        Standing::Quarantined { errant, findings: Some(Findings::default()), saved };
}

fn tail() -> GtidSet {
    GtidSet::run(&uuid(1), 10, 12)
}

/// db1 from a backup that lacks its last transactions, without `auto.cnf`.
fn restored() -> ServerFacts {
    ServerFacts { uuid: uuid(7), ..detached(1, run(1, 5)) }
}

#[test]
fn server_from_a_backup_that_lacks_transactions_of_its_server_id_is_copied_and_never_linked() {
    for recorded_id in [Some(1), None] {
        let mut group = failed_over(GroupState::FORMAT);
        member(&mut group, 1).traits.server_id = recorded_id;
        member(&mut group, 1).uuid = successor(&uuid(1), GroupState::FORMAT);
        accept(&mut group, 1, uuid(7));
        let view = with_db1(&group, restored());
        assert_eq!(moves_on(&view, "db1"), [""; 0]);
        assert!(problems(&view).contains("skips events with its own server_id"));
        assert_eq!(codes(&plan(&view, 1)), ["rebuild", "follow"]);

        group.cluster_mut().definition.policy.heal = true;
        let request = repairs(&with_db1(&group, restored())).into_iter().find_map(|it| match it {
            crate::decide::Move::Propose { command } if command.code() == "rejoin" => Some(command),
            _ => None,
        });
        assert_eq!(group.apply(*request.unwrap()), Reply::Ok);
        assert_eq!(moves_on(&with_db1(&group, restored()), "db1"), ["plan rebuild db1"]);
    }
}

#[test]
fn restored_server_is_linked_with_a_recent_backup_or_with_another_server_id() {
    let mut group = failed_over(GroupState::FORMAT);
    accept(&mut group, 1, uuid(7));
    let recent = ServerFacts { executed: run(1, 9), ..restored() };
    for facts in [recent, ServerFacts { server_id: 7, ..restored() }] {
        assert_eq!(moves_on(&with_db1(&group, facts), "db1"), ["plan follow db1"]);
    }
}

#[test]
fn replica_with_a_gap_is_a_problem_and_no_candidate_and_one_that_lags_is_neither() {
    let group = failed_over(OLD_FORMAT);
    let with_db3 = |executed: GtidSet, retrieved: GtidSet| {
        let mut view = with_db1(&group, detached(1, run(1, 9)));
        facts_of(&mut view, 3).executed = executed;
        link(facts_of(&mut view, 3)).retrieved = retrieved;
        (problems(&view).contains("db3 cannot follow"), is_candidate(&view, 3))
    };
    let passed = run(1, 5).union(&run(2, 4));
    assert_eq!(with_db3(passed.clone(), run(2, 4)), (true, false));
    assert_eq!(with_db3(passed, all()), (false, true), "a parallel applier is ahead");
    assert_eq!(with_db3(run(1, 5), GtidSet::empty()), (false, true));
}

fn refusals_to_add(group: &Group, facts: ServerFacts, schemas: &[&str]) -> String {
    let mut view = with_db1(group, detached(1, all()));
    seen(&mut view).observations.retain(|it, _| group.cluster().members.contains_key(it));
    let server = Box::new(definition(4).servers.remove(3));
    let schemas = Some(schemas.iter().map(ToString::to_string).collect());
    let newcomer = Some(Newcomer { facts, schemas, last_clone: Default::default() });
    let found = routine::Findings { newcomer, ..Default::default() };
    let kind = Kind::Add { server, donor: None, makes_account: false };
    let planned = routine::plan(&view, &"app1".into(), (&kind, ann()), &found);
    planned.err().unwrap_or_default().concat()
}

#[test]
fn server_is_not_added_with_the_identity_of_one_that_may_have_left_transactions_behind() {
    let again = || detached(1, run(1, 9));
    let leave = |before: fn(&mut Group)| {
        let mut group = failed_over(GroupState::FORMAT);
        before(&mut group);
        remove(&mut group, 1);
        refusals_to_add(&group, again(), &["app"])
    };
    let histories: [fn(&mut Group); 3] = [
        |_| {},
        |group| quarantine(group, 1, tail()),
        |group| {
            member(group, 1).uuid = successor(&uuid(1), GroupState::FORMAT);
            follow(group, 1);
        },
    ];
    for history in histories {
        assert!(leave(history).contains("history of db1, so its GTIDs could repeat"));
    }
    assert_eq!(leave(|group| follow(group, 1)), "", "it has left as a clean replica");
}

#[test]
fn server_is_not_added_if_it_would_skip_transactions_or_an_unrecorded_primary_had_its_identity() {
    let mut group = failed_over(GroupState::FORMAT);
    remove(&mut group, 1);
    assert!(refusals_to_add(&group, restored(), &["app"]).contains("a replica skips those"));
    assert_eq!(refusals_to_add(&group, ServerFacts { server_id: 7, ..restored() }, &["app"]), "");

    let mut group = failed_over(OLD_FORMAT);
    remove(&mut group, 1);
    assert!(group.cluster().identities.is_empty());
    let empty = detached(1, GtidSet::empty());
    assert!(refusals_to_add(&group, empty, &[]).contains("history of an earlier primary"));
}

#[test]
fn restore_of_the_group_keeps_the_replaced_identities() {
    let mut group = failed_over(GroupState::FORMAT);
    let renewed = successor(&uuid(1), GroupState::FORMAT).unwrap();
    member(&mut group, 1).uuid = Some(renewed.clone());
    let mut next = Group::empty();
    next.apply(Command::Upgrade { format: GroupState::FORMAT });
    next.apply(Command::Restore {
        definition: Box::new(group.cluster().definition.clone()),
        inheritance: Box::new(Inheritance::of(group.cluster(), 0, 0)),
    });
    assert!(identity::refusal(next.cluster(), &name(1), &uuid(1)).is_some());
    assert_eq!(identity::refusal(next.cluster(), &name(1), &renewed), None);
}

/// A person has replaced the data of the quarantined db1, and has kept its `auto.cnf`.
fn rebuilt_by_hand(has_ssh: bool) -> (Group, View) {
    let mut group = failed_over(GroupState::FORMAT);
    group.cluster_mut().definition.servers[0].ssh.take_if(|_| !has_ssh);
    quarantine(&mut group, 1, tail());
    follow(&mut group, 1);
    let view = with_db1(&group, replica_facts(1, 2, all()));
    assert!(!is_candidate(&view, 1) && problems(&view).contains("a new identity"));
    (group, view)
}

#[test]
fn server_that_a_person_has_rebuilt_gets_a_new_identity_before_it_can_be_promoted() {
    let (mut group, view) = rebuilt_by_hand(true);
    assert_eq!(moves_on(&view, "db1"), ["plan renew_identity db1"]);
    assert_eq!(moves_on(&view, "db2"), [""; 0], "its saved transactions can still be executed");
    let mut resolved = view.clone();
    facts_of(&mut resolved, 2).executed = all().union(&tail());
    assert_eq!(moves_on(&resolved, "db1"), [""; 0], "replication returns the GTIDs");
    let uuid = successor(&uuid(1), GroupState::FORMAT).unwrap();
    let command =
        Command::RenewIdentity { cluster: "app1".into(), server: name(1), uuid: uuid.clone() };
    assert_eq!(group.apply(command), Reply::Ok);
    assert!(is_candidate(&with_db1(&group, ServerFacts { uuid, ..replica_facts(1, 2, all()) }), 1));
}

#[test]
fn without_ssh_the_primary_spends_the_lost_gtids_once_no_server_can_have_their_rows() {
    let (_, mut view) = rebuilt_by_hand(false);
    assert_eq!(moves_on(&view, "db2"), ["plan commit_empty db2"]);
    let mut silent = view.clone();
    seen(&mut silent).observations.insert(name(3), no_look(3));
    assert_eq!(moves_on(&silent, "db2"), [""; 0]);
    (1..=3).for_each(|it| facts_of(&mut view, it).executed = all().union(&tail()));
    assert!(is_candidate(&view, 1) && moves_on(&view, "db2").is_empty());
}

#[test]
fn former_primary_that_is_restored_before_its_examination_does_not_keep_its_identity() {
    let mut group = failed_over(GroupState::FORMAT);
    let older = |group: &Group| plan(&with_db1(group, detached(1, run(1, 5))), 1);
    assert_eq!(codes(&older(&group)), ["renew_identity", "rebuild", "follow"]);
    group.cluster_mut().definition.servers[0].ssh = None;
    assert!(older(&group).refusals.concat().contains("remove auto.cnf on db1"));

    let mut group = failed_over(GroupState::FORMAT);
    for seen in [Some(Interference::HistoryReplaced), None] {
        let (cluster, epoch) = ("app1".into(), Epoch(1));
        group.apply(Command::SetAside { cluster, epoch, server: name(1), seen });
    }
    follow(&mut group, 1);
    let view = with_db1(&group, replica_facts(1, 2, all()));
    assert_eq!(moves_on(&view, "db1"), ["plan renew_identity db1"]);
}

/// The same cluster on MariaDB. db1 has this `server_id`, and these transactions.
fn on_mariadb(group: &mut Group, id: u32, executed: &str) -> View {
    let ids = [id, 2, 3];
    (1..).zip(ids).for_each(|(at, id)| member(group, at).uuid = Some(server_identity(id)));
    group.cluster_mut().primary_terms[0].base = set("0-1-9");
    let is_member = member(group, 1).standing == Standing::Member;
    let db1 = if is_member { replica_facts(1, 2, all()) } else { detached(1, all()) };
    let mut view = with_db1(group, db1);
    for (at, id) in (1..).zip(ids) {
        let facts = facts_of(&mut view, at);
        let executed = set(if at == 1 { executed } else { "0-1-9,0-2-14" });
        let uuid = server_identity(id);
        *facts = of_mariadb(ServerFacts { uuid, server_id: id, executed, ..facts.clone() });
        facts.replica.iter_mut().for_each(|it| it.source_uuid = server_identity(2));
    }
    view
}

/// Crash recovery has finished an `ALTER TABLE`, and has logged it with the old `server_id`.
#[test]
fn copy_of_a_mariadb_server_gets_the_next_server_id_of_the_groups_format_or_is_refused() {
    for (format, next) in [(OLD_FORMAT, 7_919_001), (GroupState::FORMAT, 7_936_001)] {
        let mut group = failed_over(format);
        quarantine(&mut group, 1, set("0-1:10"));
        member(&mut group, 1).traits.takes_server_id = Some(true);
        let found = plan(&on_mariadb(&mut group, 1, "0-1-10"), 1);
        let task = RewindTask::RenewIdentity { uuid: server_identity(next) };
        assert_eq!((found.refusals, &found.steps[0].goal), (vec![], &StepKind::Rewind { task }));

        member(&mut group, 1).traits.takes_server_id = Some(false);
        let refusals = plan(&on_mariadb(&mut group, 1, "0-1-10"), 1).refusals.concat();
        assert!(refusals.contains(&format!("set server_id = {next}")), "{refusals}");
        let uuid = server_identity(next);
        let command = Command::RenewIdentity { cluster: "app1".into(), server: name(1), uuid };
        assert_eq!(group.apply(command), Reply::Ok);
        assert_eq!(plan(&on_mariadb(&mut group, next, "0-1-10"), 1).refusals, [""; 0]);
    }
}

#[test]
fn group_with_an_older_manager_takes_no_server_id_of_the_new_step_for_its_own_change() {
    let mut group = failed_over(OLD_FORMAT);
    member(&mut group, 1).uuid = Some(server_identity(1));
    let uuid = server_identity(7_936_001);
    let command = Command::RenewIdentity { cluster: "app1".into(), server: name(1), uuid };
    assert!(matches!(group.apply(command), Reply::Rejected { .. }));
}

#[test]
fn mariadb_server_that_has_lost_the_end_of_its_history_fetches_it_only_with_a_new_server_id() {
    let mut group = failed_over(GroupState::FORMAT);
    assert_eq!(moves_on(&on_mariadb(&mut group, 1, "0-1-9"), "db1"), ["plan follow db1"]);
    assert_eq!(moves_on(&on_mariadb(&mut group, 1, "0-1-5"), "db1"), ["plan renew_identity db1"]);
    member(&mut group, 1).traits.takes_server_id = Some(false);
    let view = on_mariadb(&mut group, 1, "0-1-5");
    assert!(moves_on(&view, "db1").is_empty() && problems(&view).contains("server_id = 7936001"));
}

#[test]
fn lost_server_id_line_is_named_and_written_again() {
    let mut group = failed_over(GroupState::FORMAT);
    follow(&mut group, 1);
    let mut with_boot_id = |id| {
        let mut view = on_mariadb(&mut group, 7_936_001, "0-1-9,0-2-14");
        let mut audit = Audit::default();
        (audit.host, audit.host_at) =
            (Some(HostReport { boot_server_id: Some(id), ..Default::default() }), NOW);
        seen(&mut view).audits.insert(name(1), audit);
        let repair =
            rules::server::identity::on_replica(Case::of(&view, &"app1".into()).unwrap(), &name(1));
        (problems(&view).contains("server_id = 7936001 at boot"), repair)
    };
    let task = RewindTask::RenewIdentity { uuid: server_identity(7_936_001) };
    assert_eq!(with_boot_id(1), (true, Some(StepKind::Rewind { task })));
    assert_eq!(with_boot_id(7_936_001), (false, None));
    assert_eq!(with_boot_id(44), (false, None), "a person is about to change it");
}
