//! When a dead primary's log is read, what is brought to the candidate, and what is not lost
//! silently.

use super::{bereft_view, seen, short};
use crate::{
    decide::{Move, StepOrder, View, case::Case, rules::failover::progress},
    fixture::*,
    model::{
        Applied, ClusterDefinition, DiskLog, Election, GtidSet, Holding, LogPiece, LogPoint,
        Millis, Mode, Obstacle, Outcome, Policy, PromotionRule, Rescue, ServerFacts, StepEvidence,
        StepKind, StepOutcome, Term, gtid::server_identity,
    },
    state::{Command, Reply},
};

fn next(view: &View) -> Vec<crate::decide::Move> {
    let (cluster, seen) = super::parts(view);
    let attempt = cluster.attempt.as_ref().expect("an attempt is open");
    progress::next(Case { view, cluster, seen }, attempt, Term(TERM))
}

fn moves(group: &Group) -> Vec<String> {
    short(&next(&bereft_view(group)))
}

fn defined(mode: Mode, servers: u64, policy: Policy) -> ClusterDefinition {
    ClusterDefinition { mode, policy, ..definition(servers) }
}

/// An attempt whose fence and stops are met; everybody received 1 to 9 of db1's.
fn frozen(definition: ClusterDefinition) -> Group {
    let mut group = Group::with(definition);
    group.open();
    group.meet("fence", &GtidSet::empty());
    group.meet("stop_receiver", &run(1, 9));
    group
}

fn log(from: u64, to: u64) -> DiskLog {
    let path = "/data/binlog.000003".into();
    let pieces = vec![LogPiece { path, from: 400, to: 1000, gtids: GtidSet::empty() }];
    DiskLog { only_here: run_of(from, to), pieces, ..DiskLog::default() }
}

fn run_of(from: u64, to: u64) -> GtidSet {
    GtidSet::run(&uuid(1), from, to)
}

fn read(group: &mut Group, outcome: StepOutcome) {
    let step = group.steps("read_log")[0];
    assert_eq!(group.begin(step), Reply::Ok);
    assert_eq!(group.end(step, outcome), Reply::Ok);
}

fn found(log: DiskLog) -> StepOutcome {
    StepOutcome::Done { evidence: StepEvidence::Log { log } }
}

fn elected(group: &Group) -> Election {
    match &next(&bereft_view(group))[..] {
        [crate::decide::Move::Propose { command }] => match &**command {
            Command::Elect { election, .. } => (**election).clone(),
            other => panic!("wanted an election, found {other:?}"),
        },
        other => panic!("wanted one proposal, found {:?}", short(other)),
    }
}

fn elect(group: &mut Group) -> Election {
    let election = elected(group);
    let command = Command::Elect {
        cluster: "app1".into(),
        epoch: group.cluster().epoch,
        steps: crate::decide::rules::failover::stage::recover(&election, &run(1, 9)),
        election: Box::new(election.clone()),
        at_us: None,
    };
    assert!(matches!(group.apply(command), Reply::Opened { .. }));
    election
}

fn rescue(is_needed: bool) -> Rescue {
    Rescue { from: name(1), gtids: run_of(10, 12), pieces: log(10, 12).pieces, is_needed }
}

#[test]
fn without_semi_sync_the_dead_primarys_log_is_read_before_anybody_is_elected() {
    for mode in [Mode::Fenced, Mode::BestEffort] {
        let mut group = frozen(defined(mode, 3, Policy::default()));
        assert_eq!(moves(&group), ["run read_log db1"]);
        read(&mut group, found(log(10, 12)));
        let election = elect(&mut group);
        assert_eq!((election.rescues, election.loss), (vec![rescue(false)], String::new()));
        assert_eq!(moves(&group), ["run rescue db2"]);
        group.meet("rescue", &run(1, 12));
        assert_eq!(moves(&group), ["propose pass_point_of_no_return"]);
    }
}

#[test]
fn log_that_holds_nothing_new_leaves_nothing_to_rescue() {
    let mut group = frozen(defined(Mode::Fenced, 3, Policy::default()));
    read(&mut group, found(DiskLog::default()));
    let election = elect(&mut group);
    assert_eq!((election.rescues, election.loss), (Vec::new(), String::new()));
    assert_eq!(moves(&group), ["propose pass_point_of_no_return"]);
}

#[test]
fn log_that_cannot_be_read_is_given_up_after_three_tries_and_the_loss_is_told() {
    let mut group = frozen(defined(Mode::Fenced, 3, Policy::default()));
    for _ in 0..3 {
        assert_eq!(moves(&group), ["run read_log db1"]);
        read(&mut group, failed());
    }
    let election = elected(&group);
    let expected = "any transactions that db1 committed and no stopped replica received are lost \
         or still on its disk: a test";
    let expected = format!("{expected}; this affects only transactions beyond {}", run(1, 9));
    assert_eq!((election.rescues, election.loss), (Vec::new(), expected));
}

/// With each of the replicas as that changes it.
fn seeing(group: &Group, change: impl Fn(u64, &mut ServerFacts)) -> View {
    let mut view = bereft_view(group);
    for server in [2, 3] {
        let look = seen(&mut view).observations.get_mut(&name(server)).expect("it is seen");
        change(server, look.seen.as_mut().expect("it answers"));
    }
    view
}

#[test]
fn log_is_read_on_servers_of_every_release() {
    let group = frozen(defined(Mode::Fenced, 3, Policy::default()));
    let with = |version: &str| next(&seeing(&group, |_, facts| facts.version = version.into()));
    for version in ["5.6.24-log", "5.7.44-log", "8.0.46", "11.8.9-MariaDB-log"] {
        assert_eq!(short(&with(version)), ["run read_log db1"], "{version}");
    }
}

#[test]
fn log_is_read_from_the_place_that_a_replica_has_executed_it_to() {
    let read_from = |mode, places: [Option<(u64, &str, u64)>; 2]| {
        let mut group = Group::with(defined(mode, 4, Policy::default()));
        group.open();
        group.meet("fence", &GtidSet::empty());
        for (stop, place) in group.steps("stop_receiver").into_iter().zip(places) {
            let applied = place.map(|(source, file, position)| Applied {
                source: uuid(source),
                to: LogPoint { file: file.into(), position },
            });
            let StepOutcome::Done { evidence } = met(&run(1, 9)) else { panic!("it is done") };
            let StepEvidence::Server { executed, received, read_only, .. } = evidence else {
                panic!("it is a server's")
            };
            let (uptime_seconds, waited_for, closing) = (None, None, None);
            let evidence = StepEvidence::Server {
                executed,
                received,
                read_only,
                uptime_seconds,
                waited_for,
                closing,
                applied,
            };
            group.begin(stop);
            group.end(stop, StepOutcome::Done { evidence });
        }
        let last = group.steps("stop_receiver")[2];
        group.begin(last);
        group.end(last, failed());
        let is_read = |order: &StepOrder| order.record.goal == StepKind::ReadLog;
        let known = next(&bereft_view(&group)).into_iter().find_map(|next| match next {
            Move::Run { order } if is_read(&order) => Some(order.known),
            _ => None,
        });
        let known = known.expect("the log is read");
        assert_eq!(known.gtids, run(1, 9));
        known.up_to.map(|place| (place.file, place.position))
    };
    let place = |file: &str, position| Some((file.to_owned(), position));
    let (older, newer) = (Some((1, "binlog.999999", 900)), Some((1, "binlog.1000000", 4)));
    assert_eq!(read_from(Mode::Fenced, [older, newer]), place("binlog.1000000", 4));
    assert_eq!(read_from(Mode::BestEffort, [newer, None]), place("binlog.1000000", 4));
    assert_eq!(
        read_from(Mode::Fenced, [older, Some((3, "binlog.1000000", 4))]),
        place("binlog.999999", 900)
    );
    assert_eq!(read_from(Mode::Fenced, [None, None]), None);
    // The promise rests on the log alone.
    assert_eq!(read_from(Mode::Quorum, [older, newer]), None);
}

#[test]
fn replica_by_position_that_read_more_than_the_others_is_waited_for_until_it_has_applied_it() {
    let mut group = Group::with(defined(Mode::Fenced, 3, Policy::default()));
    group.open();
    group.meet("fence", &GtidSet::empty());
    let [first, second] = group.steps("stop_receiver")[..] else { panic!("two replicas") };
    group.begin(first);
    group.end(first, met(&run(1, 9)));
    group.begin(second);
    read(&mut group, found(DiskLog::default()));
    // It runs for long, and db3 has read so much.
    let with = |group: &Group, position: u64, by_gtid: bool| {
        let mut view = seeing(group, |server, facts| {
            *facts = of_mariadb(facts.clone());
            link(facts).auto_position = by_gtid;
            if server == 3 {
                link(facts).read_to.position = position;
            }
        });
        seen(&mut view).running.insert(second, NOW.minus(Millis(10_000)));
        short(&next(&view))
    };
    assert_eq!(with(&group, 158, false), [""; 0], "also when it has applied it a moment ago");
    assert_eq!(with(&group, 157, false), ["propose elect"], "db2 has as much");
    assert_eq!(with(&group, 158, true), ["propose elect"], "it would have told what it received");
    group.end(second, failed());
    assert_eq!(with(&group, 158, false), ["propose elect"], "it did not get on");
}

#[test]
fn policy_that_limits_the_loss_refuses_to_go_on_when_nobody_knows_it() {
    let policy = Policy { max_loss_transactions: Some(5), ..Policy::default() };
    let mut group = frozen(defined(Mode::Fenced, 3, policy));
    (0..3).for_each(|_| read(&mut group, failed()));
    assert_eq!(moves(&group), ["propose undo"]);
    let purged = DiskLog { purged: run_of(10, 11), ..log(12, 12) };
    let policy = Policy { max_loss_bytes: Some(5000), ..Policy::default() };
    let mut group = frozen(defined(Mode::BestEffort, 3, policy));
    read(&mut group, found(purged));
    assert_eq!(moves(&group), ["propose undo"]);
}

#[test]
fn rescue_that_fails_is_gone_on_without_unless_more_would_be_lost_than_may_be() {
    let limits = [(None, None, false), (Some(3), None, false), (Some(2), None, true)];
    let limits = limits.into_iter().chain([(None, Some(600), false), (None, Some(599), true)]);
    for (transactions, bytes, is_needed) in limits {
        let policy = Policy {
            max_loss_transactions: transactions,
            max_loss_bytes: bytes,
            ..Policy::default()
        };
        let mut definition = defined(Mode::Fenced, 3, policy);
        definition.servers[2].promotion = PromotionRule::Never;
        let mut group = frozen(definition);
        read(&mut group, found(log(10, 12)));
        assert_eq!(elect(&mut group).rescues, [rescue(is_needed)]);
        let step = group.steps("rescue")[0];
        for _ in 0..3 {
            assert_eq!(moves(&group), ["run rescue db2"]);
            group.begin(step);
            group.end(step, failed());
        }
        let expected = if is_needed { "propose undo" } else { "propose pass_point_of_no_return" };
        assert_eq!(moves(&group), [expected], "{transactions:?} {bytes:?}");
    }
}

/// Its mysqld is started again a moment later, and would be opened without the last transactions.
#[test]
fn candidate_that_goes_down_in_a_rescue_is_not_promoted_without_it_unless_it_always_does() {
    let mut definition = defined(Mode::Fenced, 3, Policy::default());
    definition.servers[2].promotion = PromotionRule::Never;
    let mut group = frozen(definition);
    for expected in ["propose undo", "propose undo", "propose pass_point_of_no_return"] {
        read(&mut group, found(log(10, 12)));
        assert_eq!(elect(&mut group).candidate, name(2));
        let step = group.steps("rescue")[0];
        for _ in 0..3 {
            group.begin(step);
            group.end(step, failed_at(Obstacle::Down));
        }
        assert_eq!(moves(&group), [expected]);
        // Nobody would begin anew.
        group.cluster_mut().definition.policy.automatic = false;
        assert_eq!(moves(&group), ["propose pass_point_of_no_return"]);
        group.cluster_mut().definition.policy.automatic = true;
        if expected == "propose undo" {
            undone(&mut group);
            group.open();
            group.meet("fence", &GtidSet::empty());
            group.meet("stop_receiver", &run(1, 9));
        }
    }
}

fn undone(group: &mut Group) {
    let (epoch, why) = (group.cluster().epoch, "a test".to_owned());
    let cluster = || "app1".into();
    let outcome = Outcome::Aborted { why: why.clone(), unfinished: Vec::new() };
    let steps = crate::decide::rules::failover::stage::undo(group.cluster(), group.attempt(), &why);
    let undo = Command::Undo { cluster: cluster(), epoch, why, steps, at_us: None };
    let replies = [undo, Command::CloseAttempt { cluster: cluster(), epoch, outcome, at_us: None }]
        .map(|command| group.apply(command));
    assert!(group.cluster().attempt.is_none(), "{replies:?}");
}

/// A conflicting row, or a full disk, may be one server's own.
#[test]
fn rescue_that_fails_on_one_replica_is_tried_on_another_one_and_given_up_after_that() {
    let mut group = frozen(defined(Mode::Fenced, 3, Policy::default()));
    let moves = |group: &Group, login: Result<(), String>| {
        let mut view = bereft_view(group);
        seen(&mut view).logins.insert(name(1), login);
        short(&next(&view))
    };
    let goes_on = "propose pass_point_of_no_return";
    for (candidate, expected) in [(2, "propose undo"), (3, goes_on)] {
        read(&mut group, found(log(10, 12)));
        assert_eq!(elect(&mut group).candidate, name(candidate));
        let step = group.steps("rescue")[0];
        let fail = |group: &mut Group, obstacle| {
            group.begin(step);
            group.end(step, failed_at(obstacle));
        };
        (0..5).for_each(|_| fail(&mut group, Obstacle::Origin));
        let again = format!("run rescue db{candidate}");
        assert_eq!(moves(&group, Ok(())), [again], "an sshd that is restarted is back in a moment");
        fail(&mut group, Obstacle::Origin);
        assert_eq!(moves(&group, Ok(())), [goes_on], "another one would have no other way there");
        fail(&mut group, Obstacle::Applier);
        assert_eq!(
            moves(&group, Err("no route".into())),
            [goes_on],
            "nor could it be fenced again"
        );
        assert_eq!(moves(&group, Ok(())), [expected]);
        if candidate == 2 {
            undone(&mut group);
            group.open();
            group.meet("fence", &GtidSet::empty());
            group.meet("stop_receiver", &run(1, 9));
        }
    }
}

#[test]
fn copy_of_the_log_is_read_where_the_log_itself_is_not() {
    let copied = || {
        let mut definition = defined(Mode::Fenced, 3, Policy::default());
        definition.binlog_servers = vec![binlog_server()];
        frozen(definition)
    };
    let mut group = copied();
    read(&mut group, found(log(10, 12)));
    assert_eq!(moves(&group), ["propose elect"], "it holds nothing more");

    let mut group = copied();
    (0..3).for_each(|_| read(&mut group, failed()));
    assert_eq!(moves(&group), ["run read_log binlog1"]);
    let [_, step] = group.steps("read_log")[..] else { panic!("two logs") };
    group.begin(step);
    let mut slow = bereft_view(&group);
    let began = NOW.minus(Millis(5000));
    seen(&mut slow).running.insert(step, began);
    seen(&mut slow).progress_at = began;
    assert_eq!(short(&next(&slow)), ["propose elect"], "it is not waited for that long");
    group.end(step, found(log(10, 12)));
    let election = elect(&mut group);
    assert_eq!(election.rescues, [Rescue { from: "binlog1".into(), ..rescue(false) }]);
    let executes = group.steps("rescue")[0];
    for _ in 0..3 {
        group.begin(executes);
        group.end(executes, failed_at(Obstacle::Applier));
    }
    let goes_on = ["propose pass_point_of_no_return"];
    assert_eq!(moves(&group), goes_on, "nobody knows whether db1 could be fenced again");
    let expected = "any transactions that db1 committed and no stopped replica or binlog1 received \
         are lost or still on its disk: a test";
    assert_eq!(
        election.loss,
        format!("{expected}; this affects only transactions beyond {}", run(1, 12))
    );
}

#[test]
fn point_of_no_return_is_refused_without_the_rescue_unless_that_failed_and_is_not_needed() {
    for (is_needed, fails, is_passed) in
        [(false, false, false), (false, true, true), (true, true, false)]
    {
        let limit = is_needed.then_some(0);
        let policy = Policy { max_loss_transactions: limit, ..Policy::default() };
        let mut group = frozen(defined(Mode::Fenced, 3, policy));
        read(&mut group, found(log(10, 12)));
        elect(&mut group);
        if fails {
            let step = group.steps("rescue")[0];
            group.begin(step);
            group.end(step, failed());
        }
        let reply = group.apply(Command::PassPointOfNoReturn {
            cluster: "app1".into(),
            epoch: group.cluster().epoch,
            executed: run(1, 9),
            steps: Vec::new(),
            at_us: None,
        });
        assert_eq!(matches!(reply, Reply::Opened { .. }), is_passed, "{is_needed} {fails}");
    }
}

#[test]
fn in_quorum_mode_the_disk_is_not_asked_if_the_stopped_servers_have_it_all() {
    let group = frozen(defined(Mode::Quorum, 4, Policy::default()));
    assert_eq!(elected(&group).rescues, []);
}

/// Four servers, one acknowledgement; db4 is not reached.
fn one_acker_missing() -> Group {
    let mut group = Group::with(defined(Mode::Quorum, 4, Policy::default()));
    group.open();
    let stops = group.steps("stop_receiver");
    for stop in &stops[..2] {
        group.begin(*stop);
        group.end(*stop, met(&run(1, 9)));
    }
    group.begin(stops[2]);
    group.end(stops[2], failed());
    group
}

#[test]
fn killed_primarys_whole_log_stands_in_for_an_acker_that_is_missing_and_is_needed_then() {
    let mut group = one_acker_missing();
    assert_eq!(moves(&group), ["run fence db1", "run stop_receiver db4"]);
    group.meet("fence", &GtidSet::empty());
    assert_eq!(moves(&group), ["run stop_receiver db4", "run read_log db1"]);
    read(&mut group, found(log(10, 12)));
    let election = elect(&mut group);
    assert_eq!(election.rescues, [rescue(true)]);
    assert_eq!((election.ackers, election.acks), (names(&[3]), 1));
    let step = group.steps("rescue")[0];
    for _ in 0..3 {
        group.begin(step);
        group.end(step, failed());
    }
    assert_eq!(moves(&group), ["propose undo"]);
}

fn set(text: &str) -> GtidSet {
    text.parse().expect("it is a GTID set")
}

/// db1 is a MariaDB primary that took over at 0-3-4. No replica has received any of its transactions.
fn after_first_commits(log: DiskLog) -> Group {
    let mut group = Group::adopted();
    let cluster = group.cluster_mut();
    cluster.primary_terms[0].base = set("0-3-4");
    for (member, number) in cluster.members.values_mut().zip(1..) {
        member.uuid = Some(server_identity(number));
    }
    group.open();
    group.meet("fence", &GtidSet::empty());
    group.meet("stop_receiver", &set("0-3-4"));
    read(&mut group, found(log));
    group
}

/// The proposal of a leader that saw 0-1-5 committed.
fn proposed_on_mariadb(group: &Group) -> Option<Command> {
    let mut view = seeing(group, |server, facts| {
        *facts = of_mariadb(replica_facts(server, 1, set("0-3-4")));
        facts.uuid = server_identity(facts.server_id);
        link(facts).source_uuid = server_identity(1);
    });
    seen(&mut view).committed = set("0-1-5");
    next(&view).into_iter().find_map(|it| match it {
        Move::Propose { command } => Some(*command),
        _ => None,
    })
}

#[test]
fn first_transaction_of_a_mariadb_primary_is_recovered_from_its_log() {
    let mut group = after_first_commits(DiskLog { only_here: set("0-1:5"), ..log(5, 5) });
    let elect = proposed_on_mariadb(&group).expect("a candidate is chosen");
    let Command::Elect { election, .. } = &elect else { panic!("found {elect:?}") };
    let rescues = Vec::from_iter(election.rescues.iter().map(|it| (&it.gtids, it.is_needed)));
    assert_eq!(rescues, [(&set("0-1:5"), true)]);
    assert!(election.loss.contains("the binary log of db1 have"), "{}", election.loss);
    assert!(matches!(group.apply(elect), Reply::Opened { .. }));
    group.meet("rescue", &set("0-1-5,0-3-4"));
    let pass = proposed_on_mariadb(&group).expect("the promotion is decided");
    assert!(matches!(group.apply(pass), Reply::Opened { .. }));
    assert!(group.attempt().stage.point_of_no_return().is_some());
}

#[test]
fn later_transaction_in_a_mariadb_log_does_not_stand_for_a_missing_one() {
    for purged in [set("0-1-5"), GtidSet::empty()] {
        let group = after_first_commits(DiskLog { only_here: set("0-1:6"), purged, ..log(6, 6) });
        assert!(!matches!(proposed_on_mariadb(&group), Some(Command::Elect { .. })));
    }
}

#[test]
fn first_transaction_of_a_mariadb_primary_is_held_by_a_witness() {
    let held = |own: &str| {
        let holding = Holding { received: set("0-1-6,0-3-4"), purged: set("0-3-4") };
        let holdings = std::collections::BTreeMap::from([("w1".into(), holding)]);
        crate::decide::rules::server::witness::reach(&holdings, &Default::default(), &set(own)).held
    };
    assert!(set("0-1-6").is_subset(&held("0-3-4")));
    assert!(!set("0-1-6").is_subset(&held("0-2-5,0-3-4")), "an errant transaction hides 0-1-5");
}

#[test]
fn replica_that_was_moved_before_the_primary_died_is_not_counted_on_before_it_is_stopped() {
    let elects = |db3: StepOutcome| {
        let mut group = super::switchover::moved();
        group.open();
        assert_eq!(group.cluster().history.len(), 1, "the switchover was taken over");
        let stops = group.steps("stop_receiver");
        for (stop, outcome) in stops.into_iter().zip([met(&run(1, 9)), db3]) {
            group.begin(stop);
            group.end(stop, outcome);
        }
        group.meet("fence", &GtidSet::empty());
        read(&mut group, found(log(10, 12)));
        moves(&group).contains(&"propose elect".to_owned())
    };
    assert!(elects(met(&run(1, 9))));
    assert!(!elects(failed()), "nobody would acknowledge");
}

#[test]
fn log_that_was_purged_or_not_read_to_its_end_covers_nothing() {
    let mut group = one_acker_missing();
    group.meet("fence", &GtidSet::empty());
    read(&mut group, found(DiskLog { purged: run_of(10, 10), ..log(11, 12) }));
    assert_eq!(moves(&group), ["run stop_receiver db4"]);
    let mut group = one_acker_missing();
    group.meet("fence", &GtidSet::empty());
    (0..3).for_each(|_| read(&mut group, failed()));
    assert_eq!(moves(&group), ["run stop_receiver db4"]);
}

#[test]
fn operators_word_gives_the_fence_a_moment_since_what_is_not_seen_dead_is_not_read() {
    let mut group = Group::with(defined(Mode::Fenced, 3, Policy::default()));
    let steps = crate::decide::rules::failover::stage::freeze(group.cluster());
    let expected = group.cluster().epoch;
    let opening = crate::model::Opening { asserted_dead: true, ..opening(expected) };
    let opening = Box::new(opening);
    group.apply(Command::OpenAttempt { cluster: "app1".into(), expected, opening, steps });
    group.meet("stop_receiver", &run(1, 9));
    let after = |group: &Group, millis| {
        let mut view = bereft_view(group);
        seen(&mut view).opened_at = Some(NOW.minus(Millis(millis)));
        short(&next(&view))
    };
    assert_eq!(after(&group, 2_000), ["run fence db1"]);
    assert_eq!(after(&group, 3_000), ["propose elect"]);
    let fence = group.steps("fence")[0];
    group.begin(fence);
    group.end(fence, failed());
    assert_eq!(after(&group, 500), ["propose elect"]);
}

/// Its host has gone silent: another attempt could not fence it.
#[test]
fn rescue_that_stands_still_is_heard_out_and_the_attempt_goes_on_without_it() {
    let mut group = frozen(defined(Mode::Fenced, 3, Policy::default()));
    read(&mut group, found(log(10, 12)));
    elect(&mut group);
    let step = group.steps("rescue")[0];
    let stuck = |group: &Group, is_running: bool| {
        let (mut view, long_ago) = (bereft_view(group), NOW.minus(Millis(31_000)));
        seen(&mut view).progress_at = long_ago;
        seen(&mut view).running.extend(is_running.then_some((step, long_ago)));
        short(&next(&view))
    };
    group.begin(step);
    assert_eq!(stuck(&group, true), [""; 0]);
    group.end(step, failed_at(Obstacle::Origin));
    assert_eq!(stuck(&group, false), ["propose pass_point_of_no_return"]);
}

#[test]
fn what_only_a_replica_without_a_log_has_comes_from_the_disk_and_is_not_given_up() {
    let mut group = Group::with(defined(Mode::Fenced, 3, Policy::default()));
    group.open();
    group.meet("fence", &GtidSet::empty());
    for (stop, last) in group.steps("stop_receiver").into_iter().zip([9, 11]) {
        group.begin(stop);
        group.end(stop, met(&run(1, last)));
    }
    let next = |group: &Group| next(&seeing(group, |server, facts| facts.log_bin = server != 3));
    let [Move::Run { order }] = &next(&group)[..] else { panic!("wanted the log to be read") };
    assert_eq!(order.known.gtids, run(1, 9));
    read(&mut group, found(log(10, 12)));
    let [Move::Propose { command }] = &next(&group)[..] else { panic!("wanted a proposal") };
    let Command::Elect { election, .. } = &**command else { panic!("no election: {command}") };
    assert_eq!((&election.donor, &election.rescues), (&None, &vec![rescue(true)]));
}

#[test]
fn transactions_on_the_disk_are_required_if_a_replica_was_not_waited_for() {
    let mut group = Group::with(defined(Mode::Fenced, 3, Policy::default()));
    group.open();
    group.meet("fence", &GtidSet::empty());
    let [first, slow] = group.steps("stop_receiver")[..] else { panic!("two replicas") };
    group.begin(first);
    group.end(first, met(&run(1, 9)));
    group.begin(slow);
    read(&mut group, found(log(10, 12)));
    let mut view = bereft_view(&group);
    seen(&mut view).running.insert(slow, NOW.minus(Millis(3500)));
    let [Move::Propose { command }] = &next(&view)[..] else { panic!("wanted a proposal") };
    let Command::Elect { election, .. } = &**command else { panic!("no election: {command}") };
    assert_eq!(election.rescues, [rescue(true)]);
}

#[test]
fn slow_replica_gets_more_time_if_only_newer_releases_have_stopped() {
    let mut group = Group::with(defined(Mode::Fenced, 3, Policy::default()));
    group.open();
    group.meet("fence", &GtidSet::empty());
    let [first, slow] = group.steps("stop_receiver")[..] else { panic!("two replicas") };
    group.begin(first);
    group.end(first, met(&run(1, 9)));
    group.begin(slow);
    let after = |version: &str, ms: u64| {
        let mut view = bereft_view(&group);
        seen(&mut view).running.insert(slow, NOW.minus(Millis(ms)));
        for (server, version) in [(2, "9.7.0"), (3, version)] {
            let probe = seen(&mut view).observations.get_mut(&name(server)).unwrap();
            probe.seen.as_mut().unwrap().version = version.into();
        }
        short(&next(&view))
    };
    assert_eq!(after("9.7.0", 2500), ["run read_log db1"]);
    assert_eq!(after("8.4.2", 2500), [""; 0]);
    assert_eq!(after("8.4.2", 5500), ["run read_log db1"]);
}

#[test]
fn without_semi_sync_a_replica_that_is_slow_to_stop_and_to_be_seen_is_waited_for() {
    let mut group = Group::with(defined(Mode::Fenced, 3, Policy::default()));
    group.open();
    group.meet("fence", &GtidSet::empty());
    let [first, slow] = group.steps("stop_receiver")[..] else { panic!("two replicas") };
    group.begin(first);
    group.end(first, met(&run(1, 9)));
    group.begin(slow);
    let after = |group: &Group, ms: u64| {
        let mut view = bereft_view(group);
        seen(&mut view).running.insert(slow, NOW.minus(Millis(ms)));
        seen(&mut view).observations.insert(name(3), no_look(3));
        short(&next(&view))
    };
    assert_eq!(after(&group, 1500), [""; 0]);
    assert_eq!(after(&group, 3500), ["run read_log db1"], "the binlog has all that it can have");
    read(&mut group, failed());
    assert_eq!(after(&group, 3500), [""; 0], "only the replica may have the last writes");
    group.end(slow, met(&run(1, 9)));
    read(&mut group, found(DiskLog::default()));
    for (ended_ms, expected) in [(100, &[][..]), (5000, &["propose elect"])] {
        let mut view = bereft_view(&group);
        seen(&mut view).ended.insert(slow, NOW.minus(Millis(ended_ms)));
        seen(&mut view).observations.get_mut(&name(3)).unwrap().at = NOW.minus(Millis(8000));
        assert_eq!(short(&next(&view)), expected);
    }
}

#[test]
fn undone_attempt_gets_old_by_the_real_clock_and_from_its_end() {
    use crate::model::{Epoch, Micros, Outcome, retry::Retry};
    const MINUTE: u64 = 60_000;
    let is_recent = |took_minutes: u64, pause_minutes: u64| {
        let mut group = Group::undoing();
        let why = Retry::OtherDonor.stored(&name(2));
        let outcome = Outcome::Aborted { why, unfinished: Vec::new() };
        let at_us = Some(Micros(took_minutes * MINUTE * 1000));
        group.apply(Command::CloseAttempt {
            cluster: "app1".into(),
            epoch: Epoch(1),
            outcome,
            at_us,
        });
        let now_ms = opening(Epoch(0)).wall_ms + (took_minutes + pause_minutes) * MINUTE;
        let is_repeated =
            crate::decide::rules::failover::rescue::is_to_be_repeated(group.cluster(), now_ms);
        group.open();
        group.cluster_mut().attempt.as_mut().unwrap().opening.wall_ms = now_ms;
        (is_repeated, crate::decide::rules::failover::rescue::recent(group.cluster()).count())
    };
    assert_eq!([is_recent(0, 1), is_recent(90, 1)], [(true, 2); 2]);
    assert_eq!([is_recent(0, 11), is_recent(0, 90 * 24 * 60)], [(false, 1); 2]);
}
