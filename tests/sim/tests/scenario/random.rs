//! Hundreds of storms, in which every invariant must hold and after which all must come right.

use std::sync::Mutex;

use conclave_sim::{
    age::WEEK,
    clock::lock,
    random::{self, Kind, Many, Report},
};

/// Plays the seeds on all cores, and checks that each comes right.
fn played(first: u64, count: u64, kind: Kind) -> Vec<Report> {
    let jobs = std::thread::available_parallelism().map_or(1, |jobs| jobs.get());
    let reports = Mutex::new(Vec::new());
    Many { first, count, kind, jobs, until_broken: false }.play(|it| lock(&reports).push(it));
    let reports = reports.into_inner().unwrap();
    let broken = reports.iter().filter(|it| !it.violations.is_empty());
    assert_eq!(broken.map(|it| (it.seed, &it.violations)).collect::<Vec<_>>(), []);
    reports
}

#[test]
fn five_hundred_seeds_of_random_faults_come_right() {
    let young = played(0, 420, Kind::ByGtid);
    let aged = played(random::FIRST_AGED, 80, Kind::ByGtid);
    let promoted = |reports: &[Report]| reports.iter().map(|it| it.promoted).sum::<u64>();
    assert!(promoted(&young) > 130 && promoted(&aged) > 15, "the storms did not bite");
    assert!(aged.iter().filter(|it| it.quiet_us >= WEEK).count() > 30, "too little time passed");
}

/// 20999: a failover that took over a switchover elected the server that a replica followed already, and did
/// not put that one on record as its acker. 27253, 30321: a new definition left a replica stopped. 32567: a
/// server that was restarted within some milliseconds was said to be open, as it had been before. 33636, 34316:
/// a new primary was restarted, and a script opened it before its commits waited again; 38444: or nobody did. The others were the
/// checkers' own mistakes.
#[test]
fn seeds_beyond_these_that_once_broke_an_invariant_come_right() {
    for seed in [20_999, 23_538, 27_253, 27_497, 30_321, 32_113, 32_567, 33_636, 34_316, 38_444] {
        assert_eq!(random::play(seed, Kind::ByGtid, false).0.violations, [""; 0], "seed {seed}");
    }
}

#[test]
fn seeds_of_random_faults_without_gtids_come_right() {
    played(0, 110, Kind::ByPlace);
    played(random::FIRST_AGED, 10, Kind::ByPlace);
}

/// What went wrong there once: 125, 133: what was rescued for one log was executed as if it were of another.
/// 145, 899, 978: a place was looked for in the new log of a server that was made anew. 655, 698: a replica went on
/// before what it had executed. 777: nobody said that something was lost. 1122, 1278: a promotion was cut short
/// before it was on record where its log goes on.
#[test]
fn seeds_without_gtids_that_once_broke_an_invariant_come_right() {
    for seed in [125, 133, 145, 655, 698, 777, 899, 978, 1122, 1278] {
        let violations = random::play(seed, Kind::ByPlace, false).0.violations;
        assert_eq!(violations, [""; 0], "seed {seed}");
    }
}

/// A replica that was left behind has an errant transaction of its relay, and the relay is rebuilt.
#[test]
fn replica_that_its_rebuilt_relay_refuses_does_not_wait_to_rejoin_for_ever() {
    assert_eq!(random::play(10_355, Kind::Chained, false).0.violations, [""; 0]);
}

#[test]
fn seeds_of_random_faults_with_witnesses_come_right() {
    let promoted = |seed| {
        let report = random::play(seed, Kind::Witnesses, false).0;
        assert_eq!(report.violations, [""; 0], "seed {seed}");
        report.promoted
    };
    assert!((0..40).map(promoted).sum::<u64>() >= 20, "the storms did not bite");
}

#[test]
fn seeds_of_random_faults_with_fence_agents_come_right() {
    let cuts = |seed| {
        let (report, run) = random::play(seed, Kind::FenceAgents, false);
        assert_eq!(report.violations, [""; 0], "seed {seed}");
        run.world(|world| world.switches.cuts.len())
    };
    assert!((0..60).map(cuts).sum::<usize>() >= 3, "the agents were hardly used");
}

fn comes_right(seed: u64) {
    assert_eq!(random::play(seed, Kind::ByGtid, false).0.violations, [""; 0], "seed {seed}");
}

#[test]
fn seeds_of_random_faults_with_the_adaptive_deadline_come_right() {
    (random::FIRST_ADAPTIVE..).take(30).for_each(comes_right);
}

#[test]
fn commits_do_not_wait_for_an_acker_that_a_new_configuration_removes() {
    comes_right(6_540);
}

#[test]
fn undo_starts_the_receivers_that_a_superseded_attempt_left_stopped() {
    [16_785, 25_371, 33_001].into_iter().for_each(comes_right);
}

#[test]
fn new_leader_of_a_switchover_does_not_trust_a_waiting_super_read_only() {
    [25_982, 41_547, 46_074].into_iter().for_each(comes_right);
}

#[test]
fn script_does_not_open_a_new_primary_whose_restart_has_disabled_semi_sync() {
    [41_091, 45_920].into_iter().for_each(comes_right);
}

#[test]
fn primary_is_made_writable_although_the_guard_that_closed_it_has_stopped() {
    comes_right(75_767);
}

#[test]
fn guard_that_is_restarted_again_and_again_does_not_keep_its_primary_writable() {
    comes_right(71_954);
}

#[test]
fn read_only_primary_is_replaced_although_its_guard_has_stopped() {
    comes_right(15_347);
}

#[test]
fn switchover_drains_a_primary_that_a_script_made_writable() {
    comes_right(21_041);
}

#[test]
fn candidate_that_loses_its_relay_log_in_a_restart_is_given_up() {
    comes_right(68_813);
}

#[test]
fn candidate_that_catches_up_while_the_leader_cannot_reach_it_is_not_given_up() {
    comes_right(45_436);
}

#[test]
fn new_leader_removes_the_recovery_channel_of_a_finished_catch_up() {
    comes_right(54_920);
}

#[test]
fn operators_failover_right_after_a_switchover_does_not_replace_the_healthy_new_primary() {
    comes_right(395);
}

#[test]
fn one_seed_replays_exactly() {
    let [one, other] = [7, 7].map(|seed| {
        let (report, run) = random::play(seed, Kind::ByGtid, true);
        (report, run.world(|world| world.trace.clone()), run.executor.polls)
    });
    assert_eq!(one, other);
}
