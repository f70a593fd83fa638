//! Servers that give their transactions no GTIDs: adopted, failed over, brought level, taken back.

use super::{bereft_view, seen, short};
use crate::{
    decide::{
        Move, View,
        case::Case,
        rules::{
            failover::{gate, order, progress, switchover},
            repair::tasks,
            server::fault::Fault,
            status::problem,
        },
    },
    fixture::*,
    model::{
        Applied, Applier, ClusterDefinition, DiskLog, Election, GtidSet, LogPiece, LogPoint,
        Micros, Millis, Mode, Observation, Obstacle, PositionMapping, PromotionRule, Receiver,
        Refusal, Rescue, ServerFacts, StepEvidence, StepId, StepKind, StepOutcome, Switchover,
        Term,
    },
    state::{Command, GroupState, Planned, Reply, Standing},
};

fn point(position: u64) -> LogPoint {
    LogPoint { file: "binlog.000003".into(), position }
}

/// All of that server's log before that place.
fn log(server: u64, position: u64) -> GtidSet {
    GtidSet::before(&uuid(server), &point(position)).expect("it is a place")
}

fn without_gtids(facts: ServerFacts) -> ServerFacts {
    let mut facts = ServerFacts { gtid_mode: false, ..facts };
    if let Some(link) = &mut facts.replica {
        (link.auto_position, link.retrieved) = (false, GtidSet::empty());
    }
    facts
}

fn primary(server: u64, position: u64) -> Observation {
    let facts = without_gtids(primary_facts(server, log(server, position)));
    look(server, ServerFacts { log_end: Some(point(position)), ..facts })
}

fn replica(server: u64, source: u64, position: u64) -> Observation {
    let mut facts = without_gtids(replica_facts(server, source, log(source, position)));
    let link = link(&mut facts);
    (link.source_uuid, link.applied_to) = (uuid(source), point(position));
    look(server, facts)
}

fn group(mode: Mode) -> Group {
    let mut group = Group::with(ClusterDefinition { mode, ..definition(3) });
    group.cluster_mut().primary_terms[0].base = log(1, 200);
    group
}

fn next(group: &Group) -> Vec<Move> {
    let view = bereft_view(group);
    let (cluster, seen) = super::parts(&view);
    progress::next(Case { view: &view, cluster, seen }, group.attempt(), Term(TERM))
}

/// A server read back at that place of its source's log.
fn at(executed: GtidSet, applied: Option<(u64, u64)>) -> StepOutcome {
    let StepOutcome::Done { evidence: StepEvidence::Server { read_only, .. } } = met(&executed)
    else {
        panic!("it is a server's")
    };
    let evidence = StepEvidence::Server {
        received: executed.clone(),
        executed,
        read_only,
        uptime_seconds: None,
        waited_for: None,
        closing: None,
        applied: applied.map(|(source, to)| Applied { source: uuid(source), to: point(to) }),
    };
    StepOutcome::Done { evidence }
}

fn end(group: &mut Group, step: StepId, outcome: StepOutcome) {
    assert_eq!(group.begin(step), Reply::Ok);
    assert_eq!(group.end(step, outcome), Reply::Ok);
}

/// db1 is fenced; db2 stands at 500 of its log, db3 at 300.
fn frozen() -> Group {
    let mut group = group(Mode::Fenced);
    group.open();
    group.meet("fence", &GtidSet::empty());
    for (step, place) in group.steps("stop_receiver").into_iter().zip([500, 300]) {
        end(&mut group, step, at(log(1, place), Some((1, place))));
    }
    group
}

fn piece(from: u64, to: u64) -> Vec<LogPiece> {
    vec![LogPiece { path: "/data/binlog.000003".into(), from, to, gtids: GtidSet::empty() }]
}

fn rescue(from: u64, to: u64) -> Rescue {
    let gtids = log(1, to).minus(&log(1, from));
    Rescue { from: name(1), gtids, pieces: piece(from, to), is_needed: false }
}

/// The log of db1 goes on to 900.
fn read(group: &mut Group) {
    let step = group.steps("read_log")[0];
    let log = DiskLog {
        only_here: log(1, 900).minus(&log(1, 500)),
        pieces: piece(300, 900),
        read_from: Some(point(300)),
        transactions: Some(6),
        ..DiskLog::default()
    };
    end(group, step, StepOutcome::Done { evidence: StepEvidence::Log { log } });
}

fn proposed(moves: &[Move]) -> Command {
    match moves {
        [Move::Propose { command }] => (**command).clone(),
        other => panic!("wanted one proposal, found {:?}", short(other)),
    }
}

fn election(group: &Group) -> Election {
    let Command::Elect { election, .. } = proposed(&next(group)) else {
        panic!("wanted an election")
    };
    *election
}

#[test]
fn cluster_without_gtids_is_adopted_unless_the_mode_or_some_servers_need_them() {
    let found = |mode: Mode, looks: Vec<Observation>| {
        let mut group = Group::empty();
        let definition = Box::new(ClusterDefinition { mode, ..definition(3) });
        group.apply(Command::ApplyDefinition { definition, replaces: None, actor: ann() });
        let view = view(&group, looks);
        let (cluster, seen) = super::parts(&view);
        tasks::discover(Case { view: &view, cluster, seen })
    };
    let all = || vec![primary(1, 500), replica(2, 1, 500), replica(3, 1, 300)];
    assert_eq!(found(Mode::Fenced, all()), Ok(name(1)));
    assert_eq!(found(Mode::BestEffort, all()), Ok(name(1)));
    assert_eq!(found(Mode::Quorum, all()), Ok(name(1)));
    let mut mixed = all();
    mixed[2] = look(3, replica_facts(3, 1, run(1, 9)));
    let why =
        "db1 runs without gtid_mode = ON, so the managers cannot tell which transactions it has";
    assert_eq!(found(Mode::Fenced, mixed), Err(why.into()));
}

#[test]
fn it_has_no_problem_and_is_handed_over_unless_the_mode_or_some_servers_need_gtids() {
    let looks = || vec![primary(1, 500), replica(2, 1, 500), replica(3, 1, 300)];
    let view = view(&group(Mode::Fenced), looks());
    assert_eq!(problem::list(&view, &"app1".into()), []);
    let (cluster, seen) = super::parts(&view);
    let unsupported = |what: &str| Refusal::Unsupported { server: name(1), what: what.into() };
    let request = crate::decide::OperatorRequest {
        actor: ann(),
        wanted: None,
        asserted_dead: false,
        interval_waived: false,
        leaves_read_only: false,
        switchover: None,
        accepts_loss: false,
    };
    let (deadline_ms, long_s) = (Switchover::DEADLINE, None);
    let plan = Switchover { deadline_ms, leaves_old: false, cuts: false, long_s };
    let refused = switchover::refusals(Case { view: &view, cluster, seen }, &request, &plan);
    let is_unsupported = |refusal: &Refusal| refusal.code() == "gate.unsupported";
    assert!(!refused.iter().any(is_unsupported), "{refused:?}");
    let mut mixed = looks();
    mixed[2] = look(3, replica_facts(3, 1, run(1, 9)));
    let view = crate::fixture::view(&group(Mode::Fenced), mixed);
    let (cluster, seen) = super::parts(&view);
    let refused = switchover::refusals(Case { view: &view, cluster, seen }, &request, &plan);
    assert!(
        refused.contains(&unsupported(crate::decide::rules::server::places::MIXED)),
        "{refused:?}"
    );
    let view = crate::fixture::view(&group(Mode::Quorum), looks());
    let (cluster, seen) = super::parts(&view);
    let refused = gate::feasible(Case { view: &view, cluster, seen }, Fault::Process, None);
    assert!(
        refused.contains(&unsupported(crate::decide::rules::server::places::NO_QUORUM)),
        "{refused:?}"
    );
}

#[test]
fn each_replica_is_brought_what_it_lacks_the_new_primary_first() {
    let mut group = frozen();
    let Move::Run { order } = &next(&group)[0] else { panic!("wanted the log to be read") };
    let known = (&order.known.by_place, &order.known.up_to, &order.known.gtids);
    assert_eq!(known, (&Some(uuid(1)), &Some(point(300)), &log(1, 500)));
    read(&mut group);
    let chosen = election(&group);
    assert_eq!((&chosen.candidate, &chosen.donor), (&name(2), &None));
    assert_eq!(chosen.rescues, [rescue(500, 900)]);
    assert!(matches!(group.apply(proposed(&next(&group))), Reply::Opened { .. }));
    let step = group.steps("rescue")[0];
    end(&mut group, step, at(log(1, 900), Some((1, 900))));
    assert!(matches!(group.apply(proposed(&next(&group))), Reply::Opened { .. }));
    // Its own log stands at 70 when it has forgotten its source.
    let step = group.steps("detach")[0];
    end(&mut group, step, at(log(2, 70), Some((1, 900))));
    group.meet("open_for_writes", &log(2, 80));
    group.meet("take_vip", &GtidSet::empty());
    assert!(matches!(group.apply(proposed(&next(&group))), Reply::Opened { .. }));
    let goals = group.attempt().steps.iter().filter(|step| step.target == name(3));
    let goals: Vec<_> = goals.map(|step| step.goal.clone()).collect();
    let [StepKind::StopReceiver, StepKind::Rescue { rescue: brought }, StepKind::Follow { .. }] =
        &goals[..]
    else {
        panic!("wanted a rescue, then a new source: {goals:?}")
    };
    assert_eq!(*brought, rescue(300, 900));
    assert_eq!(short(&next(&group)), ["run rescue db3"], "it follows only then");
    let step = group.steps("rescue")[1];
    end(&mut group, step, at(log(1, 900), Some((1, 900))));
    assert_eq!(short(&next(&group)), ["run follow db3"]);
    let joined = log(1, 900).joined(&group.cluster().mappings);
    assert_eq!(joined.place_in(&uuid(2)), Some(point(70)));
}

#[test]
fn log_is_read_from_where_a_replica_stands_that_is_late_to_stop() {
    let mut group = group(Mode::Fenced);
    group.open();
    group.meet("fence", &GtidSet::empty());
    let stops = group.steps("stop_receiver");
    end(&mut group, stops[0], at(log(1, 500), Some((1, 500))));
    assert_eq!(group.begin(stops[1]), Reply::Ok);
    let view = view(&group, vec![replica(2, 1, 500), replica(3, 1, 300)]);
    let (cluster, seen) = super::parts(&view);
    let read = group.attempt().step(group.steps("read_log")[0]).expect("it is planned");
    let order = order::due(Case { view: &view, cluster, seen }, read, Term(TERM), Micros(0));
    let Some(Move::Run { order }) = order else { panic!("wanted it to be read") };
    assert_eq!(order.known.up_to, Some(point(300)));
}

/// As [`frozen`], and the log of db1 could not be read.
fn unread(change: impl FnOnce(&mut ClusterDefinition)) -> Group {
    let mut group = frozen();
    group.state.format = GroupState::FORMAT;
    change(&mut group.cluster_mut().definition);
    let step = group.steps("read_log")[0];
    (0..3).for_each(|_| end(&mut group, step, failed()));
    group
}

#[test]
fn without_the_dead_primarys_log_the_candidate_gets_the_relay_logs_of_who_has_most() {
    let mut group = unread(|it| it.servers[1].promotion = PromotionRule::Never);
    let chosen = election(&group);
    assert_eq!((chosen.candidate, chosen.donor), (name(3), Some(name(2))));
    group.apply(proposed(&next(&group)));
    for goal in ["catch_up", "apply"] {
        assert_eq!(short(&next(&group)), [format!("run {goal} db3")]);
        group.meet(goal, &log(1, 500));
    }
    assert_eq!(short(&next(&group)), ["propose pass_point_of_no_return"]);
    assert!(matches!(group.apply(proposed(&next(&group))), Reply::Opened { .. }));
}

#[test]
fn preferred_replica_gives_way_if_it_cannot_get_those_relay_logs() {
    let mut group = unread(|it| it.servers[2].promotion = PromotionRule::Prefer);
    let ssh = group.cluster_mut().definition.servers[1].ssh.take();
    assert_eq!(election(&group).candidate, name(2));
    group.cluster_mut().definition.servers[1].ssh = ssh;
    group.apply(proposed(&next(&group)));
    let step = group.steps("catch_up")[0];
    (0..3).for_each(|_| end(&mut group, step, failed_at(Obstacle::Host)));
    let Command::Undo { why, .. } = proposed(&next(&group)) else { panic!("it goes on") };
    assert!(crate::model::Retry::of(&why).is_some(), "{why}");
    assert_eq!(crate::decide::rules::failover::rescue::failures_on(group.cluster(), &name(3)), 1);
}

#[test]
fn purged_relay_logs_undo_the_failover_unless_the_replica_may_stay_behind_or_is_drained() {
    let purged = |may_stay: bool| {
        let mut group = unread(|it| it.servers[2].may_be_left_behind = may_stay);
        group.apply(proposed(&next(&group)));
        let step = group.steps("catch_up")[0];
        end(&mut group, step, failed_at(Obstacle::Purged));
        group
    };
    assert_eq!(short(&next(&purged(true))), ["propose pass_point_of_no_return"]);
    let mut group = purged(false);
    assert_eq!(short(&next(&group)), ["propose undo"]);
    let drain = |server| Command::LeaveOut { cluster: "app1".into(), server, by: Some(ann()) };
    assert!(matches!(group.apply(drain(name(2))), Reply::Rejected { .. }), "it is elected");
    assert_eq!(group.apply(drain(name(3))), Reply::Ok);
    assert_eq!(short(&next(&group)), ["propose pass_point_of_no_return"]);
}

#[test]
fn replica_that_is_drained_while_its_election_is_on_the_way_is_not_elected() {
    let mut group = unread(|_| {});
    let elect = proposed(&next(&group));
    let drain = Command::LeaveOut { cluster: "app1".into(), server: name(2), by: Some(ann()) };
    assert_eq!(group.apply(drain), Reply::Ok);
    assert!(matches!(group.apply(elect), Reply::Rejected { .. }));
}

#[test]
fn replica_that_gets_on_with_relay_logs_is_waited_for_unless_it_may_stay_behind() {
    for (may_stay, expected) in [(false, &[][..]), (true, &["propose pass_point_of_no_return"])] {
        let mut group = unread(|it| it.servers[2].may_be_left_behind = may_stay);
        group.apply(proposed(&next(&group)));
        let step = group.steps("catch_up")[0];
        group.begin(step);
        let mut view = bereft_view(&group);
        seen(&mut view).running.insert(step, NOW.minus(Millis(20_000)));
        let (cluster, seen) = super::parts(&view);
        let moves =
            progress::next(Case { view: &view, cluster, seen }, group.attempt(), Term(TERM));
        assert_eq!(short(&moves), expected);
    }
}

#[test]
fn limits_of_the_loss_count_transactions_and_bytes_without_gtids_too() {
    let limits = [
        (Some(6), None, false),
        (Some(5), None, true),
        (None, Some(400), false),
        (None, Some(399), true),
    ];
    for (transactions, bytes, is_needed) in limits {
        let mut group = frozen();
        let policy = &mut group.cluster_mut().definition.policy;
        (policy.max_loss_transactions, policy.max_loss_bytes) = (transactions, bytes);
        read(&mut group);
        assert_eq!(election(&group).rescues, [Rescue { is_needed, ..rescue(500, 900) }]);
    }
}

#[test]
fn without_it_the_others_are_brought_level_from_relay_logs_before_the_new_primary_is_opened() {
    for (outcome, runs) in [(at(log(1, 500), Some((1, 500))), 1), (failed(), 3)] {
        let mut group = frozen();
        let step = group.steps("read_log")[0];
        (0..3).for_each(|_| end(&mut group, step, failed()));
        let elect = proposed(&next(&group));
        let Command::Elect { steps, .. } = &elect else { panic!("no election: {elect}") };
        let wanted = StepKind::CatchUp { donor: name(2), target: log(1, 500) };
        assert_eq!(*steps, [Planned { target: name(3), goal: wanted }]);
        group.apply(elect);
        assert_eq!(short(&next(&group)), ["run catch_up db3"]);
        let step = group.steps("catch_up")[0];
        (0..runs).for_each(|_| end(&mut group, step, outcome.clone()));
        assert!(matches!(proposed(&next(&group)), Command::PassPointOfNoReturn { .. }));
    }
}

/// db2 has replaced db1, whose log it had executed to 900, while its own stood at 70.
fn replaced() -> Group {
    let mut group = group(Mode::Fenced);
    let cluster = group.cluster_mut();
    cluster.primary_terms[0].primary = name(2);
    cluster.primary_terms[0].base = log(1, 900);
    cluster.mappings =
        vec![PositionMapping { before: log(1, 900), after: log(2, 70), is_exact: true }];
    cluster.members.get_mut(&name(1)).expect("db1 is defined").standing =
        Standing::Former { vips_dropped: true };
    group
}

fn seeing(group: &Group, looks: [Observation; 2]) -> View {
    let mut view = view(group, looks.into_iter().chain([primary(2, 400)]));
    seen(&mut view).join(&group.cluster().logs());
    seen(&mut view).vips.insert(vip().address, Ok(uuid(2)));
    view
}

#[test]
fn former_primary_is_kept_out_with_what_its_log_has_beyond_and_taken_in_behind_the_new_one() {
    let group = replaced();
    let moves = |former: ServerFacts| {
        let view = seeing(&group, [look(1, former), replica(3, 2, 400)]);
        let (cluster, seen) = super::parts(&view);
        short(&tasks::next(Case { view: &view, cluster, seen }, Term(TERM)))
    };
    let alone = |position| {
        let facts = without_gtids(primary_facts(1, log(1, position)));
        ServerFacts { read_only: true, super_read_only: true, ..facts }
    };
    let beyond = format!("quarantine db1 {}@binlog.000003:900..binlog.000003:950", uuid(1));
    assert_eq!(moves(alone(950)), [beyond]);
    assert_eq!(moves(alone(900)), ["plan follow db1"], "it has nothing more");
    assert_eq!(moves(alone(850)), [""; 0], "it has lost something");
    // Made anew by a person, who has put it behind db2.
    let mut anew = replica(1, 2, 300).seen.expect("it answers");
    assert_eq!(moves(anew.clone()), ["plan follow db1"]);
    (link(&mut anew).receiver, link(&mut anew).applier) = (Receiver::Off, Applier::Off);
    assert_eq!(moves(anew), ["plan follow db1"]);
}

#[test]
fn replica_that_was_left_behind_with_less_is_to_be_made_anew_and_status_says_so() {
    let mut group = replaced();
    let former = Standing::Former { vips_dropped: true };
    group.cluster_mut().members.get_mut(&name(3)).expect("db3 is defined").standing = former;
    let view = seeing(&group, [no_look(1), replica(3, 1, 800)]);
    let (cluster, seen) = super::parts(&view);
    assert_eq!(short(&tasks::next(Case { view: &view, cluster, seen }, Term(TERM))), [""; 0]);
    let problems = problem::list(&view, &"app1".into());
    let says = |problem: &crate::model::Problem| {
        problem.code() == "problem.replica_broken"
            && problem.sentence().contains("rebuild it from a backup")
    };
    assert!(problems.iter().any(says), "{problems:?}");
    let view = seeing(&group, [primary(1, 950), replica(3, 1, 800)]);
    let (cluster, seen) = super::parts(&view);
    let moves = short(&tasks::next(Case { view: &view, cluster, seen }, Term(TERM)));
    assert!(
        moves.contains(&"plan follow db3".into()),
        "db1 runs again and has the rest: {moves:?}"
    );
    assert!(!problem::list(&view, &"app1".into()).iter().any(says));
}

#[test]
fn replica_that_follows_the_former_primary_on_is_left_there_and_has_nothing_of_its_own() {
    let mut group = replaced();
    let moves = |group: &Group, source: Observation| {
        let view = seeing(group, [source, replica(3, 1, 950)]);
        let (cluster, seen) = super::parts(&view);
        let problems = problem::list(&view, &"app1".into());
        let codes: Vec<_> = problems.iter().map(crate::model::Problem::code).collect();
        let moves = short(&tasks::next(Case { view: &view, cluster, seen }, Term(TERM)));
        (moves.iter().any(|it| it.contains("quarantine db3")), codes.contains(&"problem.errant"))
    };
    assert_eq!(moves(&group, primary(1, 950)), (true, true), "db1 may have written by itself");
    group.cluster_mut().members.get_mut(&name(1)).expect("db1 is defined").standing =
        Standing::Member;
    assert_eq!(moves(&group, replica(1, 2, 400)), (false, false));
}

#[test]
fn replica_that_keeps_its_relay_logs_is_the_donor() {
    let mut group = Group::with(ClusterDefinition { mode: Mode::Fenced, ..definition(4) });
    group.cluster_mut().primary_terms[0].base = log(1, 200);
    group.cluster_mut().definition.servers[1].promotion = PromotionRule::Prefer;
    group.open();
    group.meet("fence", &GtidSet::empty());
    for (step, place) in group.steps("stop_receiver").into_iter().zip([300, 500, 500]) {
        end(&mut group, step, at(log(1, place), Some((1, place))));
    }
    let step = group.steps("read_log")[0];
    (0..3).for_each(|_| end(&mut group, step, failed()));
    for (purging, donor) in [(3, 4), (4, 3)] {
        let mut view = bereft_view(&group);
        for (server, place) in [(2, 300), (3, 500), (4, 500)] {
            let mut look = replica(server, 1, place);
            look.seen.as_mut().unwrap().settings.purges_relay_logs = server == purging;
            seen(&mut view).observations.insert(name(server), look);
        }
        let (cluster, seen) = super::parts(&view);
        let moves =
            progress::next(Case { view: &view, cluster, seen }, group.attempt(), Term(TERM));
        let Command::Elect { election, .. } = proposed(&moves) else { panic!("{moves:?}") };
        assert_eq!((election.candidate, election.donor), (name(2), Some(name(donor))));
    }
}

#[test]
fn primary_of_a_pair_is_compared_by_its_own_log() {
    let mut facts = replica(1, 2, 700).seen.unwrap();
    facts.log_end = Some(point(400));
    facts.join(&group(Mode::Fenced).cluster().logs());
    assert_eq!(facts.executed, log(1, 400));
}
