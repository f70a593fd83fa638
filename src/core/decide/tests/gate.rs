//! Reasons not to open an attempt: each alone, and several at once.

use super::{bereft_view, parts, seen};
use crate::{
    decide::{
        OperatorRequest, View,
        case::Case,
        rules::{
            failover::{gate, request::refusals},
            server::fault::Fault,
            status::forecast,
        },
    },
    fixture::*,
    model::{
        Answer, Applier, ClusterDefinition, Epoch, Hearing, ManagerId, Micros, Millis, Mode,
        PromotionRule, Refusal,
    },
    state::{Command, Standing},
};

fn all(view: &View) -> Vec<Refusal> {
    refusals(view, &"app1".into(), None)
}

fn request() -> OperatorRequest {
    OperatorRequest {
        actor: ann(),
        wanted: None,
        asserted_dead: false,
        interval_waived: false,
        leaves_read_only: false,
        switchover: None,
        accepts_loss: false,
    }
}

fn requested(view: &View, request: &OperatorRequest) -> Vec<Refusal> {
    refusals(view, &"app1".into(), Some(request))
}

/// A group in another mode.
fn group_in(mode: Mode) -> Group {
    Group::with(ClusterDefinition { mode, ..definition(3) })
}

/// What no coverage comes to when only these ackers were reached.
fn no_coverage(reached: &[u64]) -> Refusal {
    Refusal::NoCoverage {
        reached: reached.iter().map(|server| name(*server)).collect(),
        restarted: Vec::new(),
        ackers: 2,
        acks: 1,
    }
}

#[test]
fn dead_primary_with_all_replicas_reached_is_refused_by_nothing() {
    assert_eq!(all(&bereft_view(&Group::adopted())), []);
}

#[test]
fn another_manager_on_the_primary_stands_in_the_way_until_somebody_vouches() {
    let mut view = bereft_view(&Group::adopted());
    let who = "mha@10.0.0.9:4711, connection 17".to_owned();
    seen(&mut view).rival = Some(who.clone());
    assert_eq!(all(&view), [Refusal::OtherManager { who: who.clone() }]);
    assert_eq!(requested(&view, &request()), [Refusal::OtherManager { who }]);
    assert_eq!(requested(&view, &OperatorRequest { asserted_dead: true, ..request() }), []);
}

#[test]
fn acknowledgements_of_an_old_mariadb_are_not_counted_on() {
    let mut view = bereft_view(&Group::adopted());
    for server in [2, 3] {
        let facts = of_old_mariadb(replica_facts(server, 1, run(1, 9)));
        seen(&mut view).observations.insert(name(server), look(server, facts));
    }
    let codes: Vec<_> = all(&view).iter().map(Refusal::code).collect();
    assert_eq!(codes, ["gate.unsupported", "gate.no_candidate"]);
    let sentence = all(&view)[0].sentence();
    assert!(sentence.contains("MariaDB cannot run in mode quorum"), "{sentence}");
}

#[test]
fn unknown_cluster_has_no_primary() {
    let view = bereft_view(&Group::adopted());
    let why = "there is no cluster app9".into();
    assert_eq!(refusals(&view, &"app9".into(), None), [Refusal::NoPrimary { why }]);
}

#[test]
fn cluster_without_a_primary_is_refused_by_that_alone() {
    let mut group = Group::adopted();
    group.cluster_mut().primary_terms.clear();
    let why = "the managers have not identified a primary yet".to_owned();
    assert_eq!(all(&bereft_view(&group)), [Refusal::NoPrimary { why }]);
}

#[test]
fn paused_cluster() {
    let mut group = Group::adopted();
    let (cluster, actor) = ("app1".into(), ann());
    group.apply(Command::Pause { cluster, actor, reason: "disks".into() });
    let view = bereft_view(&group);
    assert_eq!(all(&view), [Refusal::Paused { by: "ann (disks)".into() }]);
    assert_eq!(requested(&view, &request()), []);
}

#[test]
fn policy_that_is_not_automatic() {
    let mut group = Group::adopted();
    group.cluster_mut().definition.policy.automatic = false;
    let view = bereft_view(&group);
    assert_eq!(all(&view), [Refusal::NotAutomatic]);
    assert_eq!(requested(&view, &request()), []);
}

#[test]
fn open_attempt() {
    let mut group = Group::adopted();
    group.open();
    assert_eq!(all(&bereft_view(&group)), [Refusal::AttemptOpen { epoch: Epoch(1) }]);
}

#[test]
fn last_failover_interval_unless_waived() {
    let mut group = Group::adopted();
    group.cluster_mut().definition.policy.last_failover_minutes = 10;
    group.cluster_mut().last_failover = Some(crate::state::LastFailover::begun(Epoch(0), 0));
    group.state.clock_ms = 9 * 60_000 + 1;
    let view = bereft_view(&group);
    let refusal = Refusal::LastFailoverInterval { left_s: 60, minutes: 10 };
    assert_eq!(all(&view), std::slice::from_ref(&refusal));
    assert_eq!(requested(&view, &request()), [refusal]);
    assert_eq!(requested(&view, &OperatorRequest { interval_waived: true, ..request() }), []);
}

#[test]
fn pause_after_an_undone_attempt() {
    let mut view = bereft_view(&Group::adopted());
    seen(&mut view).aborted_at = Some(NOW.minus(Millis(1000)));
    assert_eq!(all(&view), [Refusal::RetryPause { left_ms: 2000 }]);
    assert_eq!(requested(&view, &request()), []);
    seen(&mut view).aborted_at = Some(NOW.minus(Millis(3000)));
    assert_eq!(all(&view), []);
}

#[test]
fn stalled_leader() {
    let mut view = bereft_view(&Group::adopted());
    view.stalled = Some((NOW.minus(Millis(900)), Micros(400_000)));
    assert_eq!(all(&view), [Refusal::LeaderStalled { span: Micros(400_000) }]);
    view.stalled = Some((NOW.minus(Millis(1000)), Micros(400_000)));
    assert_eq!(all(&view), []);
}

#[test]
fn no_majority_and_no_ballots() {
    let mut view = bereft_view(&Group::adopted());
    seen(&mut view).tally = Some(tally(Epoch(0), [Answer::Down, Answer::Unknown, Answer::Up]));
    assert_eq!(all(&view), [Refusal::NotDown { down: 1, needed: 2, voters: 3 }]);
    seen(&mut view).tally = None;
    assert_eq!(all(&view), [Refusal::NotDown { down: 0, needed: 2, voters: 3 }]);
}

#[test]
fn primary_that_a_replica_hears() {
    let mut view = bereft_view(&Group::adopted());
    if let Some(tally) = &mut seen(&mut view).tally {
        for counted in tally.ballots.values_mut() {
            counted.ballot.hearing.insert(name(3), Hearing::Hears { age: Micros(1) });
        }
    }
    let refusal = Refusal::StillHeard { by: vec![name(3)] };
    assert_eq!(all(&view), std::slice::from_ref(&refusal));
    // Whoever vouches for its death is wrong.
    assert_eq!(requested(&view, &OperatorRequest { asserted_dead: true, ..request() }), [refusal]);
}

#[test]
fn no_replica_reached_for_the_second_key() {
    let mut view = bereft_view(&Group::adopted());
    if let Some(tally) = &mut seen(&mut view).tally {
        tally.ballots.values_mut().for_each(|counted| counted.ballot.hearing.clear());
    }
    assert_eq!(all(&view), [Refusal::NoReplicaReached]);
    assert_eq!(requested(&view, &OperatorRequest { asserted_dead: true, ..request() }), []);
}

#[test]
fn live_primary_is_not_replaced_by_a_request() {
    let mut view = view(&Group::adopted(), healthy());
    seen(&mut view).tally = Some(tally(Epoch(0), [Answer::Up, Answer::Down, Answer::Up]));
    assert_eq!(requested(&view, &request()), [Refusal::PrimaryAlive { server: name(1) }]);
    let vouched = OperatorRequest { asserted_dead: true, ..request() };
    assert_eq!(requested(&view, &vouched), [Refusal::PrimaryAlive { server: name(1) }]);
    // One manager that has an answer is enough to refute whoever vouches for the death.
    let answers = [Answer::Down, Answer::Down, Answer::Up];
    seen(&mut view).tally = Some(tally(Epoch(0), answers));
    assert_eq!(requested(&view, &vouched), [Refusal::PrimaryAlive { server: name(1) }]);
    assert_eq!(requested(&view, &request()), []);
}

#[test]
fn word_of_an_operator_stands_in_for_ballots_only_once_all_managers_were_waited_for() {
    let mut view = bereft_view(&Group::adopted());
    let mut partial = tally(Epoch(0), [Answer::Down, Answer::Unknown, Answer::Up]);
    partial.ballots.remove(&crate::model::ManagerId(3));
    seen(&mut view).tally = Some(partial.clone());
    let vouched = OperatorRequest { asserted_dead: true, ..request() };
    let refusal = Refusal::NotDown { down: 1, needed: 2, voters: 3 };
    assert_eq!(requested(&view, &vouched), [refusal]);
    seen(&mut view).asked_at = Some(NOW.minus(Millis(1500)));
    assert_eq!(requested(&view, &vouched), []);
    seen(&mut view).asked_at = None;
    partial.ballots = tally(Epoch(0), [Answer::Down, Answer::Unknown, Answer::Unknown]).ballots;
    seen(&mut view).tally = Some(partial);
    assert_eq!(requested(&view, &vouched), []);
}

#[test]
fn old_up_ballots_do_not_keep_a_primary_alive() {
    let mut view = bereft_view(&Group::adopted());
    let mut old = tally(Epoch(0), [Answer::Up, Answer::Up, Answer::Up]);
    old.ballots.values_mut().for_each(|counted| counted.age = Micros(5_000_000));
    seen(&mut view).tally = Some(old);
    let refusal = Refusal::NotDown { down: 0, needed: 2, voters: 3 };
    assert_eq!(requested(&view, &request()), [refusal]);
    assert_eq!(requested(&view, &OperatorRequest { asserted_dead: true, ..request() }), []);
}

#[test]
fn young_acker_counts_only_if_this_leader_vouches_for_it() {
    let mut view = bereft_view(&Group::adopted());
    let told_of = |view: &mut View, uptime: u64| {
        let look = seen(view).observations.get_mut(&name(3)).expect("a look");
        look.seen.as_mut().expect("facts").uptime_seconds = uptime;
        all(view)
    };
    assert_eq!(told_of(&mut view, 3), []);
    seen(&mut view).vouched = names(&[2]);
    let refusal = Refusal::NoCoverage {
        reached: vec![name(2)],
        restarted: vec![name(3)],
        ackers: 2,
        acks: 1,
    };
    assert_eq!(told_of(&mut view, 5), [refusal]);
    assert_eq!(told_of(&mut view, 6), []);
}

#[test]
fn missing_acker_leaves_no_coverage_and_too_few_ackers() {
    let mut view = bereft_view(&Group::adopted());
    seen(&mut view).observations.insert(name(3), no_look(3));
    let few = Refusal::TooFewAckers { candidate: name(2), left: 0, acks: 1 };
    assert_eq!(all(&view), [no_coverage(&[2]), few]);
}

#[test]
fn way_to_the_dead_primarys_host_stands_in_for_coverage_but_not_for_ackers() {
    let mut view = bereft_view(&Group::with(definition(4)));
    seen(&mut view).observations.insert(name(4), no_look(4));
    assert!(matches!(&all(&view)[..], [Refusal::NoCoverage { .. }]));
    seen(&mut view).logins.insert(name(1), Err("refused".into()));
    assert!(matches!(&all(&view)[..], [Refusal::NoCoverage { .. }]));
    seen(&mut view).logins.insert(name(1), Ok(()));
    assert_eq!(all(&view), []);
    let (cluster, parts) = parts(&view);
    for fault in [Fault::Host, Fault::ProcessAndLeader] {
        let refusals = gate::feasible(Case { view: &view, cluster, seen: parts }, fault, None);
        assert!(matches!(&refusals[..], [Refusal::NoCoverage { .. }]), "{refusals:?}");
    }
    seen(&mut view).observations.insert(name(3), no_look(3));
    assert!(matches!(&all(&view)[..], [Refusal::TooFewAckers { left: 0, .. }]));
}

#[test]
fn acker_vouched_for_by_an_old_ballot_only_is_no_evidence() {
    let mut view = bereft_view(&Group::adopted());
    seen(&mut view).vouched = names(&[2]);
    let told_of = |view: &mut View, age: u64| {
        for (id, counted) in &mut seen(view).tally.as_mut().expect("a tally").ballots {
            counted.ballot.vouched = names(if id.0 == 3 { &[2, 3] } else { &[2] });
            counted.age = Micros(if id.0 == 3 { age } else { 1_000 });
        }
        all(view)
    };
    assert_eq!(told_of(&mut view, 1_000_000), []);
    let refusal = Refusal::NoCoverage {
        reached: vec![name(2)],
        restarted: vec![name(3)],
        ackers: 2,
        acks: 1,
    };
    assert_eq!(told_of(&mut view, 1_000_001), [refusal]);
}

#[test]
fn primary_that_was_seen_not_to_wait_for_acknowledgements() {
    let mut view = bereft_view(&Group::adopted());
    let requirement =
        |what: &str| vec![Refusal::Requirement { server: name(1), what: what.into() }];
    seen(&mut view).unarmed = Some("a test".into());
    assert_eq!(all(&view), requirement("a test"));
    seen(&mut view).unarmed = None;
    // By the word of another manager, although this one and a third vouch for the ackers.
    if let Some(tally) = &mut seen(&mut view).tally {
        tally.ballots.values_mut().take(1).for_each(|counted| counted.ballot.is_unarmed = true);
    }
    assert_eq!(
        all(&view),
        requirement(
            "when a manager last saw it, its commits did not wait for the configured semi-sync \
             acknowledgements"
        )
    );
    let fenced = group_in(Mode::Fenced);
    let mut view = bereft_view(&fenced);
    seen(&mut view).unarmed = Some("a test".into());
    assert_eq!(all(&view), []);
}

#[test]
fn nobody_reached() {
    let mut view = bereft_view(&Group::adopted());
    for server in [2, 3] {
        seen(&mut view).observations.insert(name(server), no_look(server));
    }
    let against = vec!["db2: not reached".into(), "db3: not reached".into()];
    assert_eq!(all(&view), [no_coverage(&[]), Refusal::NoCandidate { against }]);
}

#[test]
fn what_was_there_before_the_primary_must_be_reached_too() {
    let mut group = Group::adopted();
    group.cluster_mut().primary_terms[0].base = run(1, 10);
    assert_eq!(all(&bereft_view(&group)), [no_coverage(&[2, 3])]);
}

const UNREACHED: &str = "its mysqld does not answer this manager";

/// Each rung of the ladder with the reason why it would not hold.
fn no_rung(ssh: &str, sql: &str) -> String {
    let power = "no fence agent or trusted shutdown script is configured";
    let lease = "no guard on its host holds a lease";
    format!("by a power switch: {power}; over SSH: {ssh}; over SQL: {sql}; by its lease: {lease}")
}

#[test]
fn no_fence_without_a_login_in_fenced_mode() {
    let mut group = group_in(Mode::Fenced);
    let view = bereft_view(&group);
    assert_eq!(all(&view), []);
    group.cluster_mut().definition.servers[0].ssh = None;
    let view = bereft_view(&group);
    let why = no_rung("the server has no ssh login in the cluster configuration", UNREACHED);
    assert_eq!(all(&view), [Refusal::NoFence { server: name(1), why }]);
    assert_eq!(requested(&view, &OperatorRequest { asserted_dead: true, ..request() }), []);
}

#[test]
fn no_fence_by_a_login_that_fails_in_fenced_mode() {
    let mut view = bereft_view(&group_in(Mode::Fenced));
    let why = "known_hosts knows no key of that host".to_owned();
    seen(&mut view).logins.insert(name(1), Err(why.clone()));
    let why = no_rung(&why, UNREACHED);
    assert_eq!(all(&view), [Refusal::NoFence { server: name(1), why }]);
    seen(&mut view).logins.insert(name(1), Ok(()));
    assert_eq!(all(&view), []);
}

#[test]
fn loss_of_the_leader_takes_along_what_it_alone_vouches_for() {
    let outlook = |down: usize, vouched: &[u64], uptime: u64| {
        let mut view = bereft_view(&Group::adopted());
        let look = seen(&mut view).observations.get_mut(&name(3)).expect("a look");
        look.seen.as_mut().expect("facts").uptime_seconds = uptime;
        let mut tally = tally(Epoch(0), [Answer::Up; 3]);
        for counted in tally.ballots.values_mut() {
            counted.age = Micros(3_000_000);
            counted.ballot.vouched = names(vouched);
        }
        let lost = (2..).take(down).map(ManagerId);
        lost.for_each(|manager| drop(tally.ballots.remove(&manager)));
        view.clusters.get_mut(&"app1".into()).unwrap().tally = Some(tally);
        forecast::list(&view, &"app1".into()).remove(1)
    };
    assert_eq!(outlook(0, &[2, 3], 60).to, Some(name(2)));
    let refusals = outlook(0, &[2], 60).refusals;
    assert!(matches!(&refusals[..], [Refusal::NoCoverage { .. }]), "{refusals:?}");
    let few = Refusal::NoMajority { left: 1, needed: 2, voters: 3 };
    assert_eq!(outlook(1, &[2, 3], 60).refusals, [few]);
    // Whoever leads next vouches for the young acker itself, or may not.
    assert_eq!(outlook(0, &[2, 3], 3).to, Some(name(2)));
    assert_eq!(outlook(1, &[2, 3], 3).to, None);
}

#[test]
fn lost_host_is_no_fence_in_fenced_mode_and_no_matter_in_the_others() {
    let silent = "the managers cannot log in to a host that is down";
    let why = no_rung(silent, "a dead mysqld does not answer");
    let no_fence = Refusal::NoFence { server: name(1), why };
    let modes =
        [(Mode::Quorum, vec![]), (Mode::Fenced, vec![no_fence]), (Mode::BestEffort, vec![])];
    for (mode, expected) in modes {
        let view = bereft_view(&group_in(mode));
        let (cluster, seen) = parts(&view);
        assert_eq!(
            gate::feasible(Case { view: &view, cluster, seen }, Fault::Host, None),
            expected,
            "{mode:?}"
        );
    }
}

#[test]
fn nobody_eligible() {
    let mut group = Group::adopted();
    let members = &mut group.cluster_mut().members;
    let standing = Standing::Quarantined { errant: run(2, 1), findings: None, saved: None };
    members.get_mut(&name(2)).expect("db2 is a member").standing = standing;
    group.cluster_mut().definition.servers[2].promotion = PromotionRule::Never;
    // The probe of db2 lacks that GTID.
    let lost = "it would use GTIDs again that a reader may already have";
    let against = vec![
        format!("db2: quarantined for errant transactions {}:1, {lost}", uuid(2)),
        "db3: it has promotion = \"never\"".into(),
    ];
    assert_eq!(all(&bereft_view(&group)), [Refusal::NoCandidate { against }]);
}

#[test]
fn wanted_server_that_is_unfit_or_unknown() {
    let mut group = Group::adopted();
    group.cluster_mut().definition.servers[1].promotion = PromotionRule::Never;
    let view = bereft_view(&group);
    let refused = |server: u64, why: &str| {
        vec![Refusal::CandidateRefused { server: name(server), why: why.into() }]
    };
    let want = |server| OperatorRequest { wanted: Some(name(server)), ..request() };
    assert_eq!(requested(&view, &want(3)), []);
    assert_eq!(requested(&view, &want(2)), refused(2, "it has promotion = \"never\""));
    assert_eq!(requested(&view, &want(1)), refused(1, "it is not a replica of this cluster"));
    assert_eq!(requested(&view, &want(9)), refused(9, "it is not a replica of this cluster"));
}

#[test]
fn everything_at_once_is_listed_at_once() {
    let mut group = Group::adopted();
    let (cluster, actor) = ("app1".into(), ann());
    group.apply(Command::Pause { cluster, actor, reason: String::new() });
    group.cluster_mut().definition.policy.automatic = false;
    let mut view = bereft_view(&group);
    view.stalled = Some((NOW, Micros(400_000)));
    seen(&mut view).tally = Some(tally(Epoch(0), [Answer::Up, Answer::Down, Answer::Up]));
    seen(&mut view).aborted_at = Some(NOW);
    seen(&mut view).observations.insert(name(2), no_look(2));
    assert_eq!(
        all(&view),
        [
            Refusal::LeaderStalled { span: Micros(400_000) },
            Refusal::NotDown { down: 1, needed: 2, voters: 3 },
            Refusal::Paused { by: "ann".into() },
            Refusal::NotAutomatic,
            Refusal::RetryPause { left_ms: 3000 },
            no_coverage(&[3]),
            Refusal::TooFewAckers { candidate: name(3), left: 0, acks: 1 },
        ]
    );
}

#[test]
fn lost_candidate_is_superseded_whatever_pauses_and_intervals_say() {
    let mut group = Group::passed();
    group.cluster_mut().definition.policy.automatic = false;
    let mut view = bereft_view(&group);
    let mut ballots = tally(Epoch(1), [Answer::Down, Answer::Down, Answer::Up]);
    ballots.primary = name(2);
    seen(&mut view).tally = Some(ballots);
    seen(&mut view).observations.insert(name(2), no_look(2));
    let (cluster, seen) = parts(&view);
    // Nobody is left to acknowledge; the former primary is no acker.
    let few = Refusal::TooFewAckers { candidate: name(3), left: 0, acks: 1 };
    assert_eq!(gate::superseding(Case { view: &view, cluster, seen }), [few]);
}

#[test]
fn candidate_that_nobody_began_to_open_is_superseded_without_anybody_vouching_for_its_ackers() {
    let mut group = Group::passed();
    let refusals = |group: &Group| {
        let mut view = bereft_view(group);
        let mut ballots = tally(Epoch(1), [Answer::Down, Answer::Down, Answer::Up]);
        ballots.primary = name(2);
        ballots.ballots.values_mut().for_each(|counted| counted.ballot.vouched.clear());
        seen(&mut view).tally = Some(ballots);
        seen(&mut view).vouched.clear();
        seen(&mut view).observations.insert(name(2), no_look(2));
        let (cluster, seen) = parts(&view);
        gate::superseding(Case { view: &view, cluster, seen })
            .iter()
            .map(Refusal::code)
            .collect::<Vec<_>>()
    };
    // It had acknowledged nothing, and what it had executed is on db3 as well.
    assert_eq!(refusals(&group), ["gate.too_few_ackers"]);
    let open = group.steps("open_for_writes")[0];
    group.begin(open);
    assert_eq!(refusals(&group), ["gate.no_coverage", "gate.too_few_ackers"]);
}

#[test]
fn replica_that_is_down_or_broken_is_in_the_way_only_if_all_are_needed_and_it_is_not_excused() {
    let mut facts = replica_facts(3, 1, run(1, 9));
    link(&mut facts).applier = Applier::Broken { code: 1062, text: "duplicate".into() };
    for state in [Ok(facts), Err("connection refused".to_owned())] {
        let codes = |needs_all: bool, may_be_left: bool| {
            let mut group = group_in(Mode::BestEffort);
            let definition = &mut group.cluster_mut().definition;
            definition.policy.needs_all_replicas = needs_all;
            definition.servers[2].may_be_left_behind = may_be_left;
            let mut view = bereft_view(&group);
            seen(&mut view).observations.get_mut(&name(3)).expect("a look").seen = state.clone();
            all(&view).iter().map(Refusal::code).collect::<Vec<_>>()
        };
        assert_eq!(codes(true, false), ["gate.replica_needed"]);
        assert_eq!([codes(false, false), codes(true, true)], [[""; 0]; 2]);
    }
}

#[test]
fn young_primary_has_returned_only_if_it_answered_after_the_suspicion_began() {
    let suspected_for = |ms: u64| {
        let mut young = primary_facts(1, run(1, 9));
        young.uptime_seconds = 3;
        let mut view = bereft_view(&Group::adopted());
        seen(&mut view).observations.insert(name(1), look(1, young));
        seen(&mut view).doubt = Some(Millis(ms).into());
        all(&view)
    };
    assert_eq!(suspected_for(101), [Refusal::PrimaryAlive { server: name(1) }]);
    assert_eq!(suspected_for(99), []);
}
