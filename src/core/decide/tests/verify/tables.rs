//! The results for single tables: checks beside a pass, absent replicas, exclusions, and replicas that agree.

use super::*;

fn table(name: &str) -> Object {
    Object { name: name.into(), ..orders() }
}

fn compared(group: &Group, server: u64) -> &Compared {
    &group.cluster().members[&name(server)].compared
}

fn doubted(mut group: Group) -> Group {
    group.cluster_mut().members.get_mut(&name(2)).unwrap().has_new_history = true;
    group
}

fn cancel(group: &mut Group) {
    let id = group.cluster().running_pass().unwrap().id;
    assert_eq!(change(group, PassChange::Stop { id, why: "cancelled".into() }), Reply::Ok);
}

fn check(group: &mut Group, found: &[(u64, Found)]) {
    let scope = Scope { server: None, schema: Some("shop".into()), table: Some("orders".into()) };
    let check = verify::plan(&view(group, healthy()), &"app1".into(), scope, None, ann()).unwrap();
    let (id, epoch, step) = (check.id, group.cluster().epoch, Box::new(progress(found, None)));
    assert_eq!(change(group, PassChange::BeginCheck(Box::new(check))), Reply::Ok);
    assert_eq!(change(group, PassChange::Turn { id, turn: 0, epoch, step }), Reply::Ok);
}

fn next(group: &Group, change: fn(&mut View)) -> Turn {
    let mut view = view(group, healthy());
    change(&mut view);
    verify::next(&view, &"app1".into(), group.cluster().running_pass().unwrap().id).unwrap()
}

#[test]
fn other_definitions_are_a_note_and_the_pass_still_ends_each_doubt() {
    let group = passed(doubted(group()), &[(2, index()), (3, Found::Extra)]);
    let view = view(&group, healthy());
    assert_eq!((doubts(&group), problem::list(&view, &"app1".into())), (vec![], vec![]));
    assert!(has_definition_note(&group) && !is_at_risk(&view));
}

#[test]
fn cancelled_passes_keep_their_results_and_together_count_as_a_whole_pass() {
    let mut group = passed(group(), &[(2, rows())]);
    // The fixture's commands have a time before the pass's beginning.
    let before = Some((group.cluster().pass.as_ref().unwrap().id, Verdict::Differs));
    group.cluster_mut().members.get_mut(&name(2)).unwrap().compared.last = before;
    begin(&mut group, Scope::default());
    let first = group.cluster().running_pass().unwrap().id;
    take(&mut group, progress(&[], Some(table("stock"))));
    cancel(&mut group);
    let ages = &compared(&group, 2).ages;
    assert!(doubts(&group).is_empty() && ages.of(&table("stock")) < ages.of(&orders()));
    assert_eq!(compared(&group, 2).last, before);

    begin(&mut group, Scope::default());
    let runs = vec![Run { server: name(2), from: table("stock"), until: None, has_gap: false }];
    take(&mut group, PassStep::Progress(Progress { runs, ..Progress::default() }));
    assert_eq!(compared(&group, 2).last, Some((first, Verdict::Equal)));
}

#[test]
fn check_beside_a_pass_replaces_that_passs_result_for_its_table() {
    let after = |in_pass: &[(u64, Found)], in_check: &[(u64, Found)]| {
        let mut group = doubted(group());
        begin(&mut group, Scope::default());
        take(&mut group, progress(in_pass, Some(table("stock"))));
        check(&mut group, in_check);
        end(&mut group, &[]);
        doubts(&group)
    };
    assert_eq!(after(&[(2, rows())], &[]), [""; 0]);
    assert_eq!(after(&[], &[(2, rows())]), ["history_replaced", "other_rows"]);
    assert_eq!(
        after(&[(2, rows())], &[(2, Found::Omitted(Omission::TooSlow))]),
        ["history_replaced", "other_rows"]
    );
}

#[test]
fn stopped_replica_returns_to_the_pass_unless_it_was_reloaded() {
    let mut group = group();
    begin(&mut group, Scope::default());
    take(&mut group, PassStep::Leave(name(2), Absence::NotReplicating));
    let without = next(&group, |it| link(facts_of(it, 2)).applier = Applier::Off);
    assert!(matches!(without, Turn::Read(replicas) if replicas.len() == 1));
    assert_eq!(next(&group, |_| {}), Turn::Record(PassStep::Return(name(2))));
    let seen = Some(Interference::HistoryReplaced);
    group.apply(Command::SetAside {
        cluster: "app1".into(),
        epoch: Epoch(0),
        server: name(2),
        seen,
    });
    take(&mut group, PassStep::Return(name(2)));
    assert_eq!(
        group.cluster().running_pass().unwrap().replicas[&name(2)].absence,
        Some(Absence::Replaced)
    );
}

#[test]
fn excluded_table_keeps_its_difference_and_the_pass_ends_no_doubt() {
    let after = |entry: &str| {
        let mut group = doubted(passed(group(), &[(2, rows())]));
        group.cluster_mut().definition.policy.verify_exclude = [entry.into()].into();
        doubts(&passed(group, &[]))
    };
    assert_eq!(after("sh*.ord*"), ["history_replaced", "other_rows"]);
    assert_eq!(after("shop.orders_old"), ["history_replaced"]);
    assert_eq!(after("mysql"), [""; 0]);
}

fn surplus(fingerprint: u64) -> Found {
    Found::OtherRows(Differences { only_replica: 500, fingerprint, ..Differences::default() })
}

#[test]
fn primary_is_in_doubt_if_all_replicas_have_the_same_rows_that_it_lacks() {
    let group = passed(group(), &[(2, surplus(1)), (3, surplus(1))]);
    assert_eq!(differing(&group), [true, false, false]);
    assert!(is_at_risk(&view(&group, healthy())) && needs_an_operator(&group, 2));
    let mut accepted = passed(super::group(), &[(2, surplus(1)), (3, surplus(1))]);
    accept(&mut accepted, 1);
    assert_eq!(differing(&accepted), [false, true, true]);
    let repaired = passed(group, &[]);
    assert!(differing(&repaired) == [false; 3] && compared(&repaired, 2).excused.is_empty());
    assert_eq!(
        differing(&passed(super::group(), &[(2, surplus(1)), (3, surplus(2))])),
        [false, true, true]
    );
}

#[test]
fn replicas_that_agree_and_lack_rows_stay_in_doubt_and_get_no_advice_to_rebuild() {
    let group = passed(group(), &[(2, rows()), (3, rows())]);
    assert_eq!(differing(&group), [false, true, true]);
    let problems = problem::list(&view(&group, healthy()), &"app1".into());
    assert!(
        problems.len() == 2
            && problems.iter().all(|it| !it.remedy().to_string().contains("--discard-all"))
    );
}

#[test]
fn upgrade_frees_a_replica_whose_marks_of_format_21_concern_only_definitions() {
    let mut group = group();
    group.state.format = 21;
    let pass =
        verify::plan(&view(&group, healthy()), &"app1".into(), Scope::default(), Some(2), ann())
            .unwrap();
    assert_eq!(
        change(&mut group, PassChange::Begin(Box::new(Pass { is_by_table: false, ..pass }))),
        Reply::Ok
    );
    let finding = |server, object: &str, found| Finding {
        server: name(server),
        object: table(object),
        found,
    };
    let findings = vec![
        finding(2, "items", Found::Definition(Vec::new())),
        finding(2, "orders", Found::Columns(Vec::new())),
        finding(3, "orders", Found::Rows(Vec::new())),
    ];
    take(&mut group, PassStep::Advance { cursor: None, tally: Tally::default(), findings });
    assert_eq!(differing(&group), [false, true, true]);
    assert_eq!(group.apply(Command::Upgrade { format: GroupState::FORMAT }), Reply::Ok);
    assert!(differing(&group) == [false, false, true] && has_definition_note(&group));
}

#[test]
fn replicas_that_agree_have_the_mark_until_the_tables_end() {
    let found = [(2, surplus(1)), (3, surplus(1))];
    let mut group = group();
    begin(&mut group, Scope::default());
    let PassStep::Progress(Progress { findings, .. }) = progress(&found, None) else { panic!() };
    let servers = [name(2), name(3)].into();
    let cursor =
        Some(Cursor { object: orders(), after: vec!["9".into()], rows: 9, shape: 1, servers });
    take(&mut group, PassStep::Progress(Progress { cursor, findings, ..Progress::default() }));
    assert_eq!(differing(&group), [false, true, true]);
    end(&mut group, &[]);
    assert_eq!(differing(&group), [true, false, false]);
}

#[test]
fn agreement_ends_with_the_promotion_of_one_of_its_replicas() {
    let group = promoted(&[(2, surplus(1)), (3, surplus(1))], |_| {});
    assert_eq!(differing(&group), [true, false, false]);
    assert!(compared(&group, 1).agreed().next().is_none());
    assert!(compared(&group, 3).excused.is_empty() && compared(&group, 2).details.is_empty());
}

#[test]
fn primary_keeps_its_mark_while_a_replica_has_the_table_or_the_column_that_it_lacks() {
    let after = |before: Found, found: &[(u64, Found)]| {
        let mut group = passed(group(), &[(2, before)]);
        let marks =
            std::mem::take(&mut group.cluster_mut().members.get_mut(&name(2)).unwrap().compared);
        group.cluster_mut().members.get_mut(&name(1)).unwrap().compared = marks;
        compared(&passed(group, found), 1).differs()
    };
    let columns = |lacks_columns| Found::OtherParts {
        parts: Differences::default(),
        has_columns: true,
        lacks_columns,
    };
    assert!(after(Found::Missing, &[(2, Found::Extra)]) && !after(Found::Missing, &[]));
    assert!(after(columns(true), &[(2, columns(false))]) && !after(columns(true), &[]));
}

#[test]
fn replica_keeps_its_mark_while_a_column_of_the_table_has_another_name() {
    let parts = Differences { only_primary: 1, only_replica: 1, ..Differences::default() };
    let renamed = [(2, Found::OtherParts { parts, has_columns: true, lacks_columns: true })];
    assert_eq!(differing(&passed(group(), &renamed)), [false; 3]);
    assert_eq!(differing(&passed(passed(group(), &[(2, rows())]), &renamed)), [false, true, false]);
}
