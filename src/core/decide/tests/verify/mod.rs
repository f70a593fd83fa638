//! The record of `conclave verify`, and its effect on failovers and on status.

mod doubt;
mod tables;

use super::{bereft_view, facts_of, ranking, seen};
use crate::{
    decide::{
        View,
        case::Case,
        rules::{
            repair::{
                rejoin,
                verify::{self, Turn},
            },
            server::{check, fitness},
            status::{note, problem},
        },
    },
    fixture::*,
    model::{
        Applier, Discard, Epoch, Interference, Micros, Note, Outcome, Problem, Stage, comparison::*,
    },
    state::{Command, GroupState, Reply},
};

fn orders() -> Object {
    Object { schema: "shop".into(), name: "orders".into(), kind: ObjectKind::Table }
}

fn group() -> Group {
    let mut group = Group::adopted();
    group.state.format = GroupState::FORMAT;
    group
}

fn change(group: &mut Group, change: PassChange) -> Reply {
    group.apply(Command::Verify { cluster: "app1".into(), change, wall_ms: 7 })
}

fn begin(group: &mut Group, scope: Scope) {
    let pass =
        verify::plan(&view(group, healthy()), &"app1".into(), scope, Some(5), ann()).unwrap();
    assert_eq!(change(group, PassChange::Begin(Box::new(pass))), Reply::Ok);
}

fn turn_of(group: &Group, step: PassStep) -> PassChange {
    let (pass, epoch) = (group.cluster().running_pass().unwrap(), group.cluster().epoch);
    PassChange::Turn { id: pass.id, turn: pass.turn, epoch, step: Box::new(step) }
}

fn progress(found: &[(u64, Found)], until: Option<Object>) -> PassStep {
    let finding = |(server, found): &(u64, Found)| Finding {
        server: name(*server),
        object: orders(),
        found: found.clone(),
    };
    let run =
        |it| Run { server: name(it), from: Object::FIRST, until: until.clone(), has_gap: false };
    let (findings, runs) = (found.iter().map(finding).collect(), (1..=3).map(run).collect());
    PassStep::Progress(Progress { findings, runs, is_last: until.is_none(), ..Progress::default() })
}

fn take(group: &mut Group, step: PassStep) {
    let turn = turn_of(group, step);
    assert_eq!(change(group, turn), Reply::Ok);
}

fn end(group: &mut Group, found: &[(u64, Found)]) {
    take(group, progress(found, None));
}

fn passed(mut group: Group, found: &[(u64, Found)]) -> Group {
    begin(&mut group, Scope::default());
    end(&mut group, found);
    group
}

fn rows() -> Found {
    Found::OtherRows(Differences { only_primary: 1, fingerprint: 7, ..Differences::default() })
}

fn index() -> Found {
    Found::OtherParts { parts: Differences::default(), has_columns: false, lacks_columns: false }
}

fn has_definition_note(group: &Group) -> bool {
    let notes = note::list(&view(group, healthy()), &"app1".into());
    notes.iter().any(|it| matches!(it, Note::DefinitionsDiffer { .. }))
}

fn doubts(group: &Group) -> Vec<&'static str> {
    group.cluster().members[&name(2)].missing_rows().map(|it| it.code()).collect()
}

fn is_at_risk(view: &View) -> bool {
    check::findings(Case::of(view, &"app1".into()).unwrap())
        .iter()
        .any(|it| it.check.code == "equal_rows")
}

#[test]
fn differing_replica_is_promoted_last_gets_no_readers_and_can_be_rebuilt() {
    let group = passed(group(), &[(2, rows())]);
    let (mut calm, app1) = (view(&group, healthy()), "app1".into());
    assert_eq!(ranking(&bereft_view(&group), None)[0].server, name(3));
    assert!(!fitness::recorded(group.cluster(), &name(2)).allows(fitness::Purpose::Reader));
    assert_eq!(
        problem::list(&calm, &app1).iter().map(Problem::code).collect::<Vec<_>>(),
        ["problem.rows_differ"]
    );
    assert!(!is_at_risk(&calm));
    let refusals = rejoin::plan(&calm, &app1, &name(2), Discard::All).refusals;
    assert!(refusals.iter().all(|it| !it.contains("already part")), "{refusals:?}");
    seen(&mut calm).observations.insert(name(3), no_look(3));
    assert!(is_at_risk(&calm));
}

#[test]
fn only_an_operator_promotes_a_replica_whose_rows_differ() {
    let group = passed(group(), &[(2, rows()), (3, Found::Missing)]);
    assert!(is_at_risk(&view(&group, healthy())));
    let why = "conclave verify has found that its rows differ (--to overrides this)";
    let unasked = ranking(&bereft_view(&group), None);
    assert_eq!(Vec::from_iter(unasked.iter().map(|it| it.against.concat())), [why; 2]);
    let asked = ranking(&bereft_view(&group), Some(3)).remove(0);
    assert_eq!((asked.server, asked.against.len()), (name(3), 0));
}

#[test]
fn clean_pass_clears_each_doubt_and_a_pass_with_a_gap_clears_none() {
    let doubted = || {
        let mut group = passed(group(), &[(2, rows())]);
        let member = group.cluster_mut().members.get_mut(&name(2)).unwrap();
        (member.is_torn, member.has_new_history, member.traits.had_filters) = (true, true, true);
        group
    };
    assert_eq!(doubts(&passed(doubted(), &[])), [""; 0]);
    assert_eq!(
        doubts(&passed(doubted(), &[(2, Found::Omitted(Omission::Filtered))])),
        ["filtered"]
    );
    assert_eq!(
        doubts(&passed(doubted(), &[(2, Found::Omitted(Omission::NoKey))])),
        doubts(&doubted())
    );
}

#[test]
fn pass_over_one_table_clears_only_the_difference_in_that_table() {
    let after = |table: &str| {
        let mut group = passed(group(), &[(2, rows())]);
        group.cluster_mut().members.get_mut(&name(2)).unwrap().is_torn = true;
        begin(
            &mut group,
            Scope { server: None, schema: Some("shop".into()), table: Some(table.into()) },
        );
        end(&mut group, &[]);
        doubts(&group)
    };
    assert_eq!(after("orders"), ["half_statement"]);
    assert_eq!(after("items"), ["half_statement", "other_rows"]);
}

#[test]
fn reload_during_a_pass_stays_in_doubt() {
    let mut group = group();
    group.cluster_mut().members.get_mut(&name(2)).unwrap().has_new_history = true;
    begin(&mut group, Scope::default());
    let seen = Some(Interference::HistoryReplaced);
    group.apply(Command::SetAside {
        cluster: "app1".into(),
        epoch: Epoch(0),
        server: name(2),
        seen,
    });
    end(&mut group, &[]);
    assert_eq!(doubts(&group), ["history_replaced"]);
}

#[test]
fn change_of_a_deposed_leader_is_rejected() {
    let mut group = group();
    begin(&mut group, Scope::default());
    let turn = turn_of(&group, PassStep::Wait(None));
    assert_eq!(change(&mut group, turn.clone()), Reply::Ok);
    assert_ne!(change(&mut group, turn), Reply::Ok);
}

#[test]
fn note_asks_for_a_first_pass() {
    let has_note = |group: &Group| {
        note::list(&view(group, healthy()), &"app1".into())
            .iter()
            .any(|it| matches!(it, Note::NeverVerified { .. }))
    };
    assert!(has_note(&group()) && !has_note(&passed(group(), &[])));
}

#[test]
fn pass_waits_for_a_lagging_replica_and_not_for_a_delayed_one() {
    let mut group = group();
    begin(&mut group, Scope::default());
    let next = |change: fn(&mut View)| {
        let mut view = view(&group, healthy());
        change(&mut view);
        match verify::next(&view, &"app1".into(), group.cluster().running_pass().unwrap().id)
            .unwrap()
        {
            Turn::Wait(wait) => Some(wait),
            Turn::Read(_) => None,
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(next(|_| {}), None);
    assert_eq!(next(|it| link(facts_of(it, 2)).lag_seconds = Some(60)), Some(Wait::Lag(name(2))));
    let delay = |it: &mut View| {
        let link = link(facts_of(it, 2));
        (link.lag_seconds, link.delay_seconds) = (Some(60), 60);
    };
    assert_eq!(next(delay), None);
    let stopped = Some(Wait::Server(name(2), Absence::NotReplicating));
    assert_eq!(next(|it| link(facts_of(it, 2)).applier = Applier::Off), stopped);
    assert_eq!(next(|it| seen(it).doubt = Some(Micros(1))), Some(Wait::Primary));
    assert_eq!(next(|it| seen(it).stuck = Some(it.now)), None);
}

#[test]
fn replica_with_another_index_is_promoted_before_one_that_lacks_rows() {
    let group = passed(group(), &[(2, rows()), (3, index())]);
    assert_eq!(ranking(&bereft_view(&group), None)[0].server, name(3));
    assert!(!fitness::recorded(group.cluster(), &name(3)).has_other_rows());
}

#[test]
fn repaired_rows_leave_only_the_difference_of_the_definition() {
    let group = passed(passed(group(), &[(2, index()), (2, rows())]), &[(2, index())]);
    assert!(doubts(&group).is_empty() && has_definition_note(&group));
}

#[test]
fn primary_with_a_difference_clears_no_replica_and_no_remedy_discards_the_other_rows() {
    let mut group = passed(group(), &[(2, rows())]);
    let mark = group.cluster().members[&name(2)].compared.clone();
    group.cluster_mut().members.get_mut(&name(1)).unwrap().compared = mark;
    let group = passed(group, &[(3, rows())]);
    assert_eq!(doubts(&group), ["other_rows"]);
    let problems = problem::list(&view(&group, healthy()), &"app1".into());
    assert!(
        problems.len() == 3
            && problems.iter().all(|it| !it.remedy().to_string().contains("--discard-all"))
    );
    assert_eq!(doubts(&passed(group, &[])), [""; 0]);
}

#[test]
fn differing_replica_is_copied_only_on_an_operators_word() {
    let mut group = passed(group(), &[(2, rows())]);
    group.cluster_mut().members.get_mut(&name(2)).unwrap().standing =
        crate::state::Standing::Former { vips_dropped: true };
    let mut view = view(&group, healthy());
    seen(&mut view).observations.insert(name(2), no_look(2));
    let is_refused = |discard| {
        rejoin::plan(&view, &"app1".into(), &name(2), discard)
            .refusals
            .concat()
            .contains("only copy")
    };
    assert!(is_refused(Discard::Proved) && !is_refused(Discard::All));
}

#[test]
fn replica_with_a_harmless_errant_transaction_is_promoted_before_one_that_lacks_rows() {
    let mut group = passed(group(), &[(2, rows())]);
    let errant = |mut view: View| {
        let facts = facts_of(&mut view, 3);
        facts.executed = facts.executed.union(&run(3, 1));
        view
    };
    assert!(is_at_risk(&errant(view(&group, healthy()))));
    group.cluster_mut().members.get_mut(&name(3)).unwrap().traits.harmless = Some(run(3, 1));
    assert_eq!(ranking(&errant(bereft_view(&group)), None)[0].server, name(3));
}

#[test]
fn difference_stays_if_another_release_keeps_its_object_out_of_the_pass() {
    let group = passed(group(), &[(2, index())]);
    let group = passed(group, &[(2, Found::Omitted(Omission::OtherRelease))]);
    assert!(has_definition_note(&group) && !has_definition_note(&passed(group, &[])));
}

fn accept(group: &mut Group, server: u64) {
    let cluster = "app1".into();
    let command = Command::AcceptIdentity { cluster, server: name(server), uuid: uuid(server) };
    assert_eq!(group.apply(command), Reply::Ok);
}

/// db2 replaces db1 after this pass.
fn promoted(found: &[(u64, Found)], before: fn(&mut Group)) -> Group {
    let (mut earlier, mut group) = (passed(group(), found), Group::repointing());
    before(&mut earlier);
    group.state.format = GroupState::FORMAT;
    for (name, member) in &mut group.cluster_mut().members {
        member.compared = earlier.cluster().members[name].compared.clone();
    }
    let outcome = Outcome::Promoted { left_behind: Default::default() };
    let (cluster, epoch) = ("app1".into(), Epoch(1));
    group.apply(Command::CloseAttempt { cluster, epoch, outcome, at_us: None });
    assert!(group.cluster().attempt.is_none());
    group
}

fn differing(group: &Group) -> [bool; 3] {
    [1, 2, 3].map(|it| group.cluster().members[&name(it)].compared.differs_in_rows())
}

#[test]
fn servers_with_the_old_primarys_rows_differ_once_the_accepted_replica_is_the_primary() {
    assert_eq!(differing(&promoted(&[(2, rows())], |it| accept(it, 2))), [true, false, true]);
    let mut group = promoted(&[(2, rows())], |_| {});
    assert_eq!(differing(&group), [false, true, false]);
    accept(&mut group, 2);
    assert_eq!(differing(&group), [true, false, true]);
}

#[test]
fn accepted_index_puts_no_server_in_doubt_after_its_promotion() {
    let group = promoted(&[(2, index())], |it| accept(it, 2));
    assert_eq!(differing(&group), [false; 3]);
}

fn needs_an_operator(group: &Group, server: u64) -> bool {
    let view = view(group, [no_look(server)]);
    let plan = rejoin::plan(&view, &"app1".into(), &name(server), Discard::Proved);
    plan.refusals.concat().contains("only copy")
}

#[test]
fn old_primary_is_copied_only_on_an_operators_word_if_the_new_one_lacks_a_column() {
    assert!(!needs_an_operator(&promoted(&[], |_| {}), 1));
    assert!(!needs_an_operator(&promoted(&[(2, index())], |_| {}), 1));
    let narrower =
        Found::OtherParts { parts: Differences::default(), has_columns: true, lacks_columns: true };
    assert!(needs_an_operator(&promoted(&[(2, narrower)], |_| {}), 1));
}

#[test]
fn clean_pass_ends_the_doubt_about_an_earlier_promotion_and_about_the_primary() {
    let mut group = promoted(&[], |_| {});
    let cluster = group.cluster_mut();
    cluster.members.get_mut(&name(2)).unwrap().has_skipped_unlogged = true;
    let attempt = cluster.history.iter_mut().next().unwrap();
    let Stage::Repoint { entry } = &mut attempt.stage else { panic!("{:?}", attempt.stage) };
    entry.election.may_lack_rows = true;
    assert!(needs_an_operator(&group, 1));
    let standing = |group: &mut Group, new| {
        std::mem::replace(&mut group.cluster_mut().members.get_mut(&name(1)).unwrap().standing, new)
    };
    let former = standing(&mut group, crate::state::Standing::Member);
    let looks = [
        (1, replica_facts(1, 2, run(1, 9))),
        (2, primary_facts(2, run(1, 9))),
        (3, replica_facts(3, 2, run(1, 9))),
    ];
    let view = view(&group, looks.map(|(server, facts)| look(server, facts)));
    let pass = verify::plan(&view, &"app1".into(), Scope::default(), Some(5), ann()).unwrap();
    change(&mut group, PassChange::Begin(Box::new(pass)));
    end(&mut group, &[]);
    standing(&mut group, former);
    assert!(!needs_an_operator(&group, 1) && doubts(&group).is_empty());
}

#[test]
fn pass_that_began_before_a_promotion_ends_no_doubt_about_that_promotion() {
    let (mut earlier, mut group) = (group(), promoted(&[], |_| {}));
    begin(&mut earlier, Scope::default());
    let cluster = group.cluster_mut();
    cluster.pass = earlier.cluster().pass.clone();
    cluster.members.get_mut(&name(1)).unwrap().standing = crate::state::Standing::Member;
    cluster.members.get_mut(&name(2)).unwrap().has_skipped_unlogged = true;
    cluster.members.values_mut().for_each(|it| it.compared = Compared::default());
    let rebase = turn_of(&group, PassStep::Rebase);
    assert_eq!(change(&mut group, rebase), Reply::Ok);
    end(&mut group, &[]);
    assert_eq!(doubts(&group).len(), 1);
    assert!(group.cluster().members.values().all(|it| it.compared.equal_in.is_none()));
}
