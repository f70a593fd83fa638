//! Decisions that follow MHA: a primary that is dead from the start, lag, pairs, and no repairs.

use std::collections::BTreeMap;

use super::{bereft_view, parts, seen, short};
use crate::{
    decide::{
        Move, OperatorRequest, View,
        case::Case,
        rules::failover::{candidate, order, progress, request, stage},
        tick,
    },
    fixture::*,
    model::{
        Answer, Applier, ClusterDefinition, GtidSet, Micros, Mode, Obstacle, Policy, PromotionRule,
        ServerFacts, StepKind, Survey, Switchover, Term,
    },
    state::{Command, GroupState, Planned},
};

fn group(change: impl FnOnce(&mut Policy)) -> Group {
    let mut definition =
        ClusterDefinition { mode: Mode::BestEffort, writer: None, ..definition(3) };
    change(&mut definition.policy);
    let mut group = Group::with(definition);
    group.state.format = GroupState::FORMAT;
    group
}

fn facts(view: &mut View, server: u64) -> &mut ServerFacts {
    seen(view).observations.get_mut(&name(server)).unwrap().seen.as_mut().unwrap()
}

fn next(group: &Group) -> Vec<Move> {
    let view = bereft_view(group);
    let (cluster, seen) = parts(&view);
    progress::next(Case { view: &view, cluster, seen }, group.attempt(), Term(TERM))
}

fn undo_reason(group: &Group) -> Option<String> {
    let Some(Move::Propose { command }) = next(group).pop() else { return None };
    let Command::Undo { why, .. } = *command else { return None };
    Some(why)
}

/// db2 is elected, and has to get a transaction from db3.
fn catching_up(mut group: Group) -> Group {
    group.open();
    group.meet("stop_receiver", &run(1, 8));
    let election = crate::model::Election { donor: Some(name(3)), ..election() };
    let steps = stage::recover(&election, &run(1, 8));
    let (cluster, epoch) = ("app1".into(), group.cluster().epoch);
    group.apply(Command::Elect {
        cluster,
        epoch,
        election: Box::new(election),
        steps,
        at_us: None,
    });
    group
}

fn fail(group: &mut Group, code: &str, obstacle: Obstacle) {
    for step in group.steps(code) {
        for _ in 0..3 {
            group.begin(step);
            group.end(step, failed_at(obstacle));
        }
    }
}

#[test]
fn primary_that_is_dead_from_the_start_gets_its_identity_from_the_replicas() {
    let mut group = group(|_| {});
    group.cluster_mut().primary_terms.clear();
    let adopted = |view: &View| {
        let Some(Move::Propose { command }) = tick(view).pop() else {
            panic!("nothing is adopted")
        };
        let Command::Adopt { uuids, .. } = *command else { panic!("{command}") };
        uuids.get(&name(1)).cloned()
    };
    let mut view = view(&group, bereft());
    assert_eq!(adopted(&view), Some(uuid(1)));
    link(facts(&mut view, 2)).source_uuid.clear();
    assert_eq!(adopted(&view), Some(uuid(1)));
    link(facts(&mut view, 2)).source_uuid = uuid(7);
    assert_eq!(adopted(&view), None, "they disagree");
}

#[test]
fn without_repairs_a_writable_replica_is_left_as_it_is() {
    for (repair, expected) in [(true, &["plan make_read_only db2"][..]), (false, &[])] {
        let mut view = view(&group(|policy| policy.repair = repair), healthy());
        facts(&mut view, 2).read_only = false;
        assert_eq!(short(&tick(&view)), expected);
    }
}

#[test]
fn mode_quorum_refuses_the_settings_that_would_break_its_promise() {
    let policy = Policy { repair: false, keep_source: true, repoint: false, ..Policy::default() };
    let quorum = ClusterDefinition { policy, ..definition(3) };
    assert_eq!(quorum.mistakes().len(), 3);
    let loose = ClusterDefinition { mode: Mode::BestEffort, ..quorum };
    assert_eq!(loose.mistakes(), [""; 0]);
}

#[test]
fn preferred_replica_that_is_a_file_or_many_bytes_behind_goes_last() {
    let best = |bytes: u64, may_lag: bool, (file, position): (&str, u64)| {
        let mut group = group(|policy| policy.candidate_lag_bytes = bytes);
        let server = &mut group.cluster_mut().definition.servers[1];
        (server.promotion, server.may_lag) = (PromotionRule::Prefer, may_lag);
        let mut view = view(&group, bereft());
        facts(&mut view, 2).executed = run(1, 8);
        let read_to = &mut link(facts(&mut view, 3)).read_to;
        (read_to.file, read_to.position) = (file.into(), position);
        let received = BTreeMap::from([(name(2), run(1, 8)), (name(3), run(1, 9))]);
        let (cluster, seen) = parts(&view);
        candidate::rank(Case { view: &view, cluster, seen }, &received, None).best.unwrap()
    };
    assert_eq!(best(1000, false, ("binlog.000003", 1157)), name(2));
    assert_eq!(best(1000, false, ("binlog.000003", 1158)), name(3));
    assert_eq!(best(1000, false, ("binlog.000004", 200)), name(3));
    assert_eq!(best(1000, true, ("binlog.000004", 200)), name(2));
    assert_eq!(best(0, false, ("binlog.000004", 200)), name(2));
}

#[test]
fn switchover_accepts_a_pair_and_equal_filters() {
    let refused = |change: &dyn Fn(&mut View)| {
        let group = group(|_| {});
        let mut view = view(&group, healthy());
        seen(&mut view).tally = Some(tally(group.cluster().epoch, [Answer::Up; 3]));
        seen(&mut view).survey = Some((NOW, Ok(Survey::default())));
        change(&mut view);
        let plan = Switchover {
            deadline_ms: Switchover::DEADLINE,
            leaves_old: false,
            cuts: false,
            long_s: None,
        };
        let request = OperatorRequest {
            actor: ann(),
            wanted: None,
            asserted_dead: false,
            interval_waived: false,
            leaves_read_only: false,
            switchover: Some(plan),
            accepts_loss: false,
        };
        request::refusals(&view, &"app1".into(), Some(&request))
            .iter()
            .map(|it| it.code())
            .collect::<Vec<_>>()
    };
    let behind = |view: &mut View, source| {
        facts(view, 1).replica = replica_facts(1, source, run(1, 9)).replica
    };
    assert_eq!(refused(&|view| behind(view, 2)), [""; 0]);
    assert_eq!(refused(&|view| behind(view, 9)), ["gate.primary_not_well"]);
    let filter =
        |view: &mut View, server| link(facts(view, server)).filters = "Replicate_Do_DB: a".into();
    assert_eq!(
        refused(&|view| [2, 3].into_iter().for_each(|server| filter(view, server))),
        [""; 0]
    );
    assert_eq!(refused(&|view| filter(view, 3)), ["gate.filters"]);
}

#[test]
fn conflict_on_the_candidate_is_named_and_ends_the_attempt_by_policy() {
    let mut group = catching_up(group(|policy| policy.stop_on_conflict = true));
    fail(&mut group, "catch_up", Obstacle::Applier);
    assert!(
        undo_reason(&group)
            .unwrap()
            .starts_with("db2 cannot apply the transactions that it lacks: a test")
    );
}

#[test]
fn undo_points_the_candidate_back_from_its_donor() {
    let mut group = catching_up(group(|_| {}));
    fail(&mut group, "catch_up", Obstacle::Origin);
    group.apply(undo(stage::undo(group.cluster(), group.attempt(), "")));
    let Move::Run { order } = next(&group).remove(0) else { panic!("no step runs") };
    assert_eq!(
        (&order.record.goal, &order.step_options.donor),
        (&StepKind::ResumeReceiver, &Some(name(3)))
    );
    let mut facts = replica_facts(2, 3, run(1, 8));
    link(&mut facts).receiver = crate::model::Receiver::Off;
    let act = |facts: &ServerFacts| {
        crate::step::goal::next(&order, facts, &BTreeMap::new(), &Default::default())
    };
    let (host, account) = ("10.0.0.1".into(), "repl2".into());
    assert_eq!(
        act(&facts),
        crate::step::goal::Next::Act(crate::ports::SqlAction::RepointReceiver {
            host,
            port: 3306,
            account
        })
    );
    link(&mut facts).applier = Applier::Broken { code: 1062, text: "duplicate".into() };
    assert_eq!(act(&facts), crate::step::goal::Next::Met, "its relay log is kept");
}

#[test]
fn failover_without_any_readable_binary_log_is_undone_by_policy() {
    for is_needed in [true, false] {
        let mut group = group(|policy| policy.needs_binlog_server = is_needed);
        group.cluster_mut().definition.binlog_servers = vec![binlog_server()];
        group.open();
        group.meet("fence", &GtidSet::empty());
        group.meet("stop_receiver", &run(1, 9));
        fail(&mut group, "read_log", Obstacle::Origin);
        assert_eq!(
            undo_reason(&group).is_some_and(|why| why.contains("binlog1: a test")),
            is_needed
        );
    }
}

#[test]
fn steps_for_servers_on_one_host_show_its_turnstile_one_number() {
    let numbers = |is_shared: bool| {
        let mut group = group(|_| {});
        let servers = &mut group.cluster_mut().definition.servers;
        if is_shared {
            servers[2].ssh = servers[1].ssh.clone();
        }
        group.open();
        group.meet("stop_receiver", &run(1, 9));
        let catch_up = |server| Planned {
            target: name(server),
            goal: StepKind::CatchUp { donor: name(1), target: run(1, 9) },
        };
        let (cluster, epoch, steps) =
            ("app1".into(), group.cluster().epoch, vec![catch_up(2), catch_up(3)]);
        group.apply(Command::Elect {
            cluster,
            epoch,
            election: Box::new(election()),
            steps,
            at_us: None,
        });
        let view = bereft_view(&group);
        let (cluster, seen) = parts(&view);
        let shown = group.steps("catch_up").into_iter().map(|step| {
            let step = group.attempt().step(step).unwrap();
            let Some(Move::Run { order }) =
                order::due(Case { view: &view, cluster, seen }, step, Term(TERM), Micros(0))
            else {
                panic!("no order")
            };
            order.step_options.host_seq
        });
        (shown.collect::<Vec<_>>(), group.steps("catch_up")[1].seq)
    };
    let (shown, highest) = numbers(true);
    assert_eq!(shown, [Some(highest); 2]);
    assert_eq!(numbers(false).0, [None; 2]);
}
