//! The managers beside a person who changes the servers by hand.

use super::{bereft_view, facts_of, ranking, repairs, seen, short};
use crate::{
    decide::{
        Move, View,
        rules::{
            detection::successor,
            failover::request,
            repair::rejoin,
            status::{problem, remedy},
        },
        tick_clusters,
    },
    fixture::*,
    model::{
        Audit, DataReport, Discard, Epoch, GtidSet, Interference, Mono, Problem, Receiver, Refusal,
        ServerFacts, advice::Action,
    },
    state::{Command, GroupState, Reply, Standing},
};

fn group() -> Group {
    let mut group = Group::adopted();
    group.state.format = GroupState::FORMAT;
    group
}

fn set_aside(change: Interference) -> Group {
    let mut group = group();
    let command = Command::SetAside {
        cluster: "app1".into(),
        epoch: Epoch(0),
        server: name(2),
        seen: Some(change),
    };
    assert_eq!(group.apply(command), Reply::Ok);
    group
}

fn problems(view: &View) -> Vec<&'static str> {
    problem::list(view, &"app1".into()).iter().map(Problem::code).collect()
}

fn on(view: &View, server: &str) -> Vec<String> {
    short(&repairs(view)).into_iter().filter(|it| it.contains(server)).collect()
}

fn open(facts: &mut ServerFacts) {
    (facts.read_only, facts.super_read_only) = (false, false);
}

fn proposals(view: &View) -> Vec<Command> {
    let command = |it| if let Move::Propose { command } = it { Some(*command) } else { None };
    tick_clusters(view).into_iter().filter_map(command).collect()
}

#[test]
fn change_by_hand_is_recorded_before_a_repair_or_a_failover() {
    let group = group();
    for mut view in [view(&group, healthy()), bereft_view(&group)] {
        facts_of(&mut view, 2).replica = None;
        seen(&mut view).interferences.insert(name(2), (Interference::ChannelRemoved, NOW));
        assert_eq!(on(&view, "db2"), [""; 0]);
        assert_eq!(short(&tick_clusters(&view)), ["propose set_aside"]);
    }
}

#[test]
fn server_that_loads_a_dump_stays_writable_until_it_logs_rows_of_its_own() {
    let group = set_aside(Interference::HistoryReplaced);
    let mut view = view(&group, healthy());
    facts_of(&mut view, 2).replica = None;
    open(facts_of(&mut view, 2));
    assert_eq!(on(&view, "db2"), [""; 0]);
    assert!(problems(&view).contains(&"problem.set_aside"));
    assert!(!problems(&view).contains(&"problem.two_writable"));
    facts_of(&mut view, 2).executed = run(1, 9).union(&run(2, 1));
    assert_eq!(on(&view, "db2"), ["plan make_read_only db2"]);
}

#[test]
fn writable_replica_without_a_channel_is_a_second_writer_beside_a_writable_primary() {
    let group = set_aside(Interference::ChannelRemoved);
    let mut view = view(&group, healthy());
    facts_of(&mut view, 2).replica = None;
    open(facts_of(&mut view, 2));
    assert!(short(&tick_clusters(&view)).contains(&"plan make_read_only db2".into()));
}

#[test]
fn replaced_history_stays_in_doubt_after_an_undrain_and_ends_with_an_accept() {
    let mut group = set_aside(Interference::HistoryReplaced);
    let is_barred = |group: &Group| {
        ranking(&view(group, healthy()), None)
            .iter()
            .any(|it| it.server == name(2) && !it.against.is_empty())
    };
    group.apply(Command::LeaveOut { cluster: "app1".into(), server: name(2), by: None });
    assert!(group.cluster().members[&name(2)].left_out.is_none() && is_barred(&group));
    group.apply(Command::AcceptIdentity { cluster: "app1".into(), server: name(2), uuid: uuid(2) });
    assert!(!is_barred(&group));
}

#[test]
fn server_returns_by_itself_once_it_replicates_from_the_primary() {
    let group = set_aside(Interference::Redirected);
    let mut view = view(&group, healthy());
    assert!(short(&repairs(&view)).contains(&"propose set_aside".into()));
    *facts_of(&mut view, 2) = replica_facts(2, 3, run(1, 9));
    assert!(
        !short(&repairs(&view)).iter().any(|it| it.contains("set_aside") || it.contains("db2"))
    );
}

#[test]
fn server_that_is_set_aside_acknowledges_for_a_new_primary_only_with_super_read_only() {
    let group = set_aside(Interference::HistoryReplaced);
    let mut view = bereft_view(&group);
    seen(&mut view).last_answers.insert(name(1), primary_facts(1, run(1, 9)));
    facts_of(&mut view, 2).replica = None;
    let refusals = |view: &View| {
        Vec::from_iter(request::refusals(view, &"app1".into(), None).iter().map(Refusal::code))
    };
    assert_eq!(refusals(&view), [""; 0]);
    open(facts_of(&mut view, 2));
    assert_eq!(refusals(&view), ["gate.too_few_ackers"]);
}

#[test]
fn drain_that_expires_during_a_reload_leaves_the_server_aside() {
    let (mut group, cluster) = (group(), || "app1".into());
    group.apply(Command::LeaveOut { cluster: cluster(), server: name(2), by: Some(ann()) });
    group.apply(Command::Expire { cluster: cluster(), server: Some(name(2)), at_wall_ms: 5 });
    let seen = Some(Interference::HistoryReplaced);
    group.apply(Command::SetAside { cluster: cluster(), epoch: Epoch(0), server: name(2), seen });
    assert_eq!(group.cluster().members[&name(2)].set_aside_for(), None);
    group.apply(Command::EndExpired { cluster: cluster(), wall_ms: 6 });
    assert_eq!(group.cluster().members[&name(2)].set_aside_for(), seen);
}

/// db2 is writable, and the other two servers replicate from it.
fn moved(group: &Group) -> View {
    let all = run(1, 9).union(&run(2, 3));
    let looks =
        [replica_facts(1, 2, all.clone()), primary_facts(2, all.clone()), replica_facts(3, 2, all)];
    view(group, (1..).zip(looks).map(|(server, facts)| look(server, facts)))
}

#[test]
fn primary_that_the_servers_agree_on_is_adopted_without_a_promise_of_acknowledgements() {
    let mut group = group();
    let [command] = &proposals(&moved(&group))[..] else { panic!("wanted one command") };
    assert_eq!(group.apply(command.clone()), Reply::Ok);
    let (cluster, old) = (group.cluster(), &group.cluster().members[&name(1)]);
    assert_eq!((cluster.primary(), cluster.epoch), (Some(&name(2)), Epoch(1)));
    assert_eq!(cluster.primary_term().map(|it| it.acks), Some(0));
    assert!(matches!(old.standing, Standing::Former { .. }) && old.way_back.was_replaced_by_hand);
}

#[test]
fn half_done_move_and_a_lacking_successor_are_left_alone_until_an_operator_adopts() {
    let changes: [fn(&mut View); 2] = [
        |view| *facts_of(view, 3) = replica_facts(3, 1, run(1, 9)),
        |view| facts_of(view, 1).executed = run(1, 10),
    ];
    for change in changes {
        let mut view = moved(&group());
        change(&mut view);
        assert_eq!(proposals(&view), []);
        assert_eq!(problems(&view), ["problem.moved_by_hand"]);
        assert!(successor::requested(&view, &"app1".into()).is_ok());
    }
    assert!(successor::requested(&view(&group(), healthy()), &"app1".into()).is_err());
}

#[test]
fn replica_that_boots_writable_beside_a_read_only_primary_is_no_successor() {
    let mut view = view(&group(), healthy());
    (facts_of(&mut view, 1).read_only, facts_of(&mut view, 1).super_read_only) = (true, true);
    open(facts_of(&mut view, 2));
    link(facts_of(&mut view, 2)).receiver = Receiver::Off;
    assert!(short(&tick_clusters(&view)).contains(&"plan make_read_only db2".into()));
}

#[test]
fn replica_with_a_flush_is_not_quarantined_and_healing_resolves_the_flush() {
    let mut group = group();
    group.cluster_mut().definition.policy.heal = true;
    let mut view = view(&group, healthy());
    let facts = facts_of(&mut view, 2);
    facts.executed = run(1, 9).union(&run(2, 1));
    link(facts).receiver = Receiver::Off;
    assert!(short(&repairs(&view)).iter().any(|it| it.starts_with("quarantine db2")));
    let mut audit = Audit::default();
    audit.data = Some((
        NOW,
        DataReport { harmless: Some(run(2, 1)), inert: run(2, 1), ..DataReport::default() },
    ));
    seen(&mut view).audits.insert(name(2), audit);
    assert_eq!(short(&repairs(&view)), ["plan commit_empty db1", "propose tolerate"]);
}

#[test]
fn dump_in_the_primary_is_critical_and_an_acker_skips_it_only_while_commits_need_that() {
    let mut view = view(&group(), healthy());
    let primary = facts_of(&mut view, 1);
    (primary.purged, primary.executed) = (run(77, 5), run(1, 9).union(&run(77, 5)));
    let all = problem::list(&view, &"app1".into());
    assert!(all[0].code() == "problem.unlogged_import" && all[0].is_critical(), "{all:?}");
    let refuse = |view: &mut View, server| {
        let link = link(facts_of(view, server));
        (link.receiver, link.receiver_error) = (Receiver::Off, Some((13114, "purged".into())));
    };
    refuse(&mut view, 2);
    assert_eq!(on(&view, "db2"), [""; 0]);
    refuse(&mut view, 3);
    assert_eq!(on(&view, "db2"), ["plan skip_unlogged db2"]);
    // A replica that has missed the primary's own binlogs skips nothing.
    facts_of(&mut view, 1).purged = run(77, 5).union(&run(1, 9));
    facts_of(&mut view, 2).executed = run(1, 8);
    assert_eq!(on(&view, "db2"), [""; 0]);
}

#[test]
fn reset_of_the_primary_is_critical() {
    let mut view = view(&group(), healthy());
    facts_of(&mut view, 1).executed = GtidSet::empty();
    let link = link(facts_of(&mut view, 2));
    (link.receiver, link.receiver_error) = (Receiver::Off, Some((13114, "more GTIDs".into())));
    assert_eq!(problems(&view)[0], "problem.history_reset");
    let plan = rejoin::plan(&view, &"app1".into(), &name(2), Discard::All);
    assert!(plan.refusals.iter().any(|it| it.contains("was reset")), "{plan:?}");
}

#[test]
fn undrain_comes_before_a_loss_and_a_loss_is_offered_only_while_the_primary_is_down() {
    let mut group = group();
    let refusal = Refusal::TooFewAckers { candidate: name(3), left: 0, acks: 1 };
    let of = |view: &View| remedy::of_refusal(view, &"app1".into(), &refusal);
    assert!(!of(&view(&group, healthy())).has_command());
    assert!(of(&bereft_view(&group)).actions().any(|it| matches!(it, Action::Failover(_))));
    group.apply(Command::LeaveOut { cluster: "app1".into(), server: name(2), by: Some(ann()) });
    let steps = of(&bereft_view(&group)).steps(&"app1".into());
    assert_eq!(Vec::from_iter(steps.iter().map(|it| it.arguments.join(" "))), ["undrain app1 db2"]);
    assert!(
        Refusal::examples().iter().all(|it| !it.remedy().to_string().contains("--accept-loss"))
    );
}

#[test]
fn status_names_no_command_while_the_managers_take_a_former_primary_back() {
    let mut group = group();
    group.cluster_mut().members.get_mut(&name(2)).unwrap().standing =
        Standing::Former { vips_dropped: true };
    let of = |view: &View| {
        remedy::of_problem(view, &"app1".into(), &Problem::Former { server: name(2) })
    };
    let mut view = view(&group, healthy());
    assert!(of(&view).is_wait());
    seen(&mut view).observations.insert(name(2), no_look(2));
    assert_eq!(of(&view).actions().next(), Some(&Action::StartMysqld));
}

#[test]
fn replaced_group_says_only_how_to_stop_it() {
    let mut view = moved(&group());
    (seen(&mut view).rival, seen(&mut view).is_taken_over) = (Some("group b7".into()), true);
    assert_eq!(
        problem::list(&view, &"app1".into()),
        [Problem::Replaced { who: "group b7".into() }]
    );
    assert_eq!(proposals(&view), []);
}

#[test]
fn restored_group_adopts_a_cluster_with_a_replica_down_and_a_new_group_does_not() {
    let mut group = Group::empty();
    group.apply(Command::ApplyDefinition {
        definition: Box::new(definition(3)),
        replaces: None,
        actor: ann(),
    });
    let adopts = |group: &Group| {
        let mut view = view(group, healthy());
        seen(&mut view)
            .observations
            .insert(name(3), crate::model::Observation { at: Mono(NOW.0 - 1), ..no_look(3) });
        short(&repairs(&view)) == ["propose adopt"]
    };
    assert!(!adopts(&group));
    group.apply(Command::TakeOver { cluster: "app1".into(), epoch: Epoch::first_of(1) });
    assert!(adopts(&group));
}

#[test]
fn replica_that_is_restored_from_before_a_resolved_flush_is_linked_again() {
    let repairs_with = |injected: GtidSet| {
        let mut group = group();
        group.cluster_mut().members.get_mut(&name(2)).unwrap().injected = injected;
        let mut view = view(&group, healthy());
        facts_of(&mut view, 1).executed = run(1, 9).union(&run(2, 1));
        link(facts_of(&mut view, 2)).source_host = "elsewhere".into();
        on(&view, "db2")
    };
    assert_eq!(repairs_with(GtidSet::empty()), [""; 0]);
    assert_eq!(repairs_with(run(2, 1)), ["plan follow db2"]);
}

#[test]
fn reading_of_a_transaction_ends_when_the_server_loses_its_gtid() {
    let mut group = group();
    group.cluster_mut().members.get_mut(&name(2)).unwrap().traits.harmless = Some(run(2, 1));
    let mut view = view(&group, healthy());
    let (cluster, seen) = (group.cluster(), seen(&mut view));
    let traits = crate::decide::rules::server::traits::known(cluster, seen, &name(2), NOW);
    assert_eq!(traits.harmless, Some(GtidSet::empty()));
}

#[test]
fn no_repair_undoes_a_move_by_hand_before_each_server_has_been_probed() {
    for unseen in [1, 2] {
        let mut view = moved(&group());
        seen(&mut view).observations.remove(&name(unseen));
        assert_eq!(short(&repairs(&view)), [""; 0], "db{unseen}");
    }
}

#[test]
fn no_repair_undoes_a_move_by_hand_after_one_failed_probe() {
    for silent in [1, 2] {
        let mut view = moved(&group());
        seen(&mut view).observations.get_mut(&name(silent)).unwrap().seen = Err("late".into());
        assert_eq!(short(&repairs(&view)), [""; 0], "db{silent}");
    }
}

#[test]
fn probes_from_before_the_end_of_a_failover_show_no_move_by_hand() {
    let adopts = |stage| {
        let mut view = moved(&group());
        seen(&mut view).stage = Some(stage);
        proposals(&view).iter().any(|it| matches!(it, Command::Readopt { .. }))
    };
    assert!(adopts(((Epoch(0), false), Mono(0))));
    assert!(!adopts(((Epoch(0), true), Mono(0))));
    assert!(!adopts(((Epoch(0), false), Mono(NOW.0 + 1))));
}

#[test]
fn promoted_replica_is_closed_only_after_a_newer_probe_of_the_primary() {
    let repairs_after = |since: Mono| {
        let mut view = view(&group(), healthy());
        open(facts_of(&mut view, 2));
        facts_of(&mut view, 2).replica = None;
        seen(&mut view).interferences.insert(name(2), (Interference::ChannelRemoved, since));
        (
            on(&view, "db2").len(),
            proposals(&view).iter().any(|it| matches!(it, Command::SetAside { .. })),
        )
    };
    assert_eq!(repairs_after(Mono(NOW.0 + 1)), (0, false));
    assert!(repairs_after(Mono(0)).1);
}

#[test]
fn replica_of_an_unreached_server_keeps_its_source_while_the_primary_is_read_only() {
    let mut view = moved(&group());
    facts_of(&mut view, 1).replica = None;
    seen(&mut view).observations.insert(name(2), no_look(2));
    assert_eq!(short(&repairs(&view)), [""; 0]);
    let problems = problems(&view);
    assert!(problems.contains(&"problem.source_unreached"), "{problems:?}");
    assert!(!problems.contains(&"problem.primary_read_only"));
}

#[test]
fn loading_server_stays_writable_until_the_audit_has_read_its_few_new_transactions() {
    let is_closed = |logged, examined| {
        let mut view = view(&set_aside(Interference::HistoryReplaced), healthy());
        open(facts_of(&mut view, 2));
        facts_of(&mut view, 2).replica = None;
        facts_of(&mut view, 2).executed = run(1, 9).union(&run(2, logged));
        let mut audit = Audit::default();
        audit.data = Some((NOW, DataReport { examined, ..DataReport::default() }));
        seen(&mut view).audits.insert(name(2), audit);
        on(&view, "db2") == ["plan make_read_only db2"]
    };
    assert!(!is_closed(1, GtidSet::empty()));
    assert!(is_closed(1, run(2, 1)) && is_closed(11, GtidSet::empty()));
}

#[test]
fn second_reload_after_an_accept_is_recorded_too() {
    let mut group = set_aside(Interference::HistoryReplaced);
    group.apply(Command::AcceptIdentity { cluster: "app1".into(), server: name(2), uuid: uuid(2) });
    assert!(!group.cluster().members[&name(2)].allows_for(Interference::HistoryReplaced));
}

#[test]
fn status_offers_no_copy_of_the_last_acker() {
    let problem =
        Problem::UnloggedImport { server: name(2), primary: name(1), is_last_copy: false };
    let mut view = view(&group(), healthy());
    assert!(remedy::of_problem(&view, &"app1".into(), &problem).has_command());
    facts_of(&mut view, 3).replica = None;
    assert!(!remedy::of_problem(&view, &"app1".into(), &problem).has_command());
}

#[test]
fn group_that_may_not_adopt_a_moved_primary_says_why() {
    let obstacle = |view: &View| match problem::list(view, &"app1".into()).pop() {
        Some(Problem::MovedByHand { obstacle, .. }) => obstacle.unwrap_or_default(),
        other => panic!("{other:?}"),
    };
    let mut ceded = group();
    ceded.cluster_mut().ceded_to = Some("group b7".into());
    let view = moved(&ceded);
    assert_eq!(problems(&view), ["problem.other_manager", "problem.moved_by_hand"]);
    assert!(obstacle(&view).contains("another manager"));

    let mut watching = group();
    watching.cluster_mut().definition.policy.watch_only = true;
    let view = moved(&watching);
    assert!(obstacle(&view).contains("only watch"));
    let moved = problem::list(&view, &"app1".into()).pop().unwrap();
    let remedy = crate::decide::rules::status::remedy::of_problem(&view, &"app1".into(), &moved);
    assert_eq!(remedy.actions().next(), Some(&Action::RemoveCluster));
    assert_eq!(proposals(&view), []);
}
