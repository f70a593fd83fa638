//! The whole loop: what is asked, opened, answered, advanced.

use super::{bereft_view, seen, short};
use crate::{
    decide::{Move, OperatorRequest, View, tick},
    fixture::*,
    model::{
        Answer, Cause, Epoch, Hearing, LastAckerPolicy, Micros, Millis, Receiver, RestartPolicy,
        StepId,
    },
    state::{Command, GroupState, Reply},
};

fn moves(view: &View) -> Vec<String> {
    short(&tick(view))
}

pub(super) fn request() -> OperatorRequest {
    OperatorRequest {
        actor: ann(),
        wanted: Some(name(3)),
        asserted_dead: true,
        interval_waived: true,
        leaves_read_only: false,
        switchover: None,
        accepts_loss: false,
    }
}

#[test]
fn healthy_cluster_is_asked_about_now_and_then_and_otherwise_left_alone() {
    let mut view = view(&Group::adopted(), healthy());
    assert_eq!(moves(&view), [""; 0]);
    seen(&mut view).last_ask = Some(NOW.minus(Millis(2000)));
    assert_eq!(moves(&view), ["ask db1"]);
}

#[test]
fn leader_of_a_group_in_an_older_format_proposes_only_the_upgrade() {
    for format in [1, 8, 13, 19, 20, 21] {
        let mut group = Group::adopted();
        group.state.format = format;
        assert_eq!(moves(&super::bereft_view(&group)), [""; 0], "format {format}");
        let mut upgraded = super::bereft_view(&group);
        upgraded.format = GroupState::FORMAT;
        assert_eq!(moves(&upgraded), ["propose upgrade"]);
        assert_eq!(group.apply(Command::Upgrade { format: GroupState::FORMAT }), Reply::Ok);
        assert!(matches!(group.apply(Command::Upgrade { format }), Reply::Rejected { .. }));
        assert_eq!(moves(&super::bereft_view(&group)), ["propose open_attempt"]);
    }
}

#[test]
fn who_does_not_lead_does_nothing() {
    let mut view = bereft_view(&Group::adopted());
    view.term = None;
    assert_eq!(tick(&view), []);
}

#[test]
fn doubt_is_asked_about_often() {
    let mut view = view(&Group::adopted(), healthy());
    seen(&mut view).doubt = Some(Micros(1));
    seen(&mut view).last_ask = Some(NOW.minus(Millis(19)));
    assert_eq!(moves(&view), [""; 0]);
    seen(&mut view).last_ask = Some(NOW.minus(Millis(20)));
    assert_eq!(moves(&view), ["ask db1"]);
}

#[test]
fn primary_that_has_just_come_back_is_not_replaced_because_the_others_have_yet_to_notice() {
    let moves_with = |uptime: u64| {
        let mut view = bereft_view(&Group::adopted());
        let mut back = primary_facts(1, run(1, 9));
        (back.read_only, back.uptime_seconds) = (true, uptime);
        seen(&mut view).observations.insert(name(1), look(1, back));
        // The other managers have suspected it since it died.
        seen(&mut view).doubt = Some(Millis(12_000).into());
        moves(&view)
    };
    let told = moves_with(9);
    assert!(told[0].contains("no failover starts: gate.primary_alive"), "{told:?}");
    assert!(!told.contains(&"propose open_attempt".to_owned()));
    assert_eq!(moves_with(10), ["propose open_attempt"], "nobody but this manager reaches it");
}

#[test]
fn dead_primary_opens_an_attempt_with_its_tally_as_evidence() {
    let view = bereft_view(&Group::adopted());
    let [Move::Propose { command }] = &tick(&view)[..] else { panic!("one proposal") };
    let tally = tally(Epoch(0), [Answer::Down, Answer::Down, Answer::Unknown]);
    let expected = Command::OpenAttempt {
        cluster: "app1".into(),
        expected: Epoch(0),
        opening: Box::new(crate::model::Opening { tally, ..opening(Epoch(0)) }),
        steps: crate::decide::rules::failover::stage::freeze(Group::adopted().cluster()),
    };
    assert_eq!(**command, expected);
}

#[test]
fn request_opens_an_attempt_in_its_operators_name() {
    let mut group = Group::adopted();
    group.cluster_mut().definition.policy.automatic = false;
    let mut view = bereft_view(&group);
    seen(&mut view).request = Some(request());
    let moves = tick(&view);
    let [Move::Propose { command }] = &moves[..] else { panic!("one proposal, {moves:?}") };
    let Command::OpenAttempt { opening, .. } = &**command else { panic!("an opening") };
    let found = (&opening.cause, &opening.actor, &opening.wanted);
    assert_eq!(found, (&Cause::Manual, &ann(), &Some(name(3))));
    assert!(opening.asserted_dead && opening.interval_waived);
}

#[test]
fn refused_request_is_answered_with_every_reason_once_all_have_voted_or_time_is_up() {
    let mut view = view(&Group::adopted(), healthy());
    seen(&mut view).request = Some(request());
    seen(&mut view).asked_at = Some(NOW.minus(Millis(100)));
    let mut some = tally(Epoch(0), [Answer::Up, Answer::Up, Answer::Up]);
    some.ballots.pop_last();
    seen(&mut view).tally = Some(some);
    assert_eq!(moves(&view), [""; 0]);
    let refused = "say refused: gate.primary_alive: primary db1 is running, and a \
                   failover replaces only a failed primary";
    seen(&mut view).asked_at = Some(NOW.minus(Millis(1500)));
    assert_eq!(moves(&view), [refused]);
    seen(&mut view).asked_at = Some(NOW);
    seen(&mut view).tally = Some(tally(Epoch(0), [Answer::Up, Answer::Up, Answer::Up]));
    assert_eq!(moves(&view), [""; 0], "the probes are older than the request");
    seen(&mut view).observations.values_mut().for_each(|look| look.at = NOW);
    assert_eq!(moves(&view), [refused]);
    seen(&mut view).request = Some(OperatorRequest { asserted_dead: false, ..request() });
    seen(&mut view).tally = Some(tally(Epoch(0), [Answer::Unknown; 3]));
    assert_eq!(moves(&view), [""; 0], "the managers have not pinged this primary yet");
}

#[test]
fn request_during_an_attempt_is_refused_at_once() {
    let mut group = Group::adopted();
    group.open();
    let mut view = bereft_view(&group);
    seen(&mut view).request = Some(OperatorRequest { asserted_dead: false, ..request() });
    seen(&mut view).progress_at = NOW;
    let said = moves(&view).into_iter().find(|each| each.starts_with("say"));
    let refused =
        "say refused: gate.attempt_open: another failover or switchover is still running (epoch 1)";
    assert_eq!(said.as_deref(), Some(refused));
}

#[test]
fn restarted_primary_is_replaced_if_the_policy_and_a_majority_say_so() {
    let mut group = Group::adopted();
    group.cluster_mut().definition.policy.primary_restarted = RestartPolicy::Failover;
    let mut view = view(&group, healthy());
    let told = |restarted: [bool; 3]| {
        let mut ballots = tally(Epoch(0), [Answer::Up, Answer::Up, Answer::Up]);
        for (counted, is_restarted) in ballots.ballots.values_mut().zip(restarted) {
            counted.ballot.is_restarted = is_restarted;
        }
        ballots
    };
    seen(&mut view).tally = Some(told([true, false, false]));
    assert_eq!(moves(&view), [""; 0]);
    seen(&mut view).tally = Some(told([true, false, true]));
    assert_eq!(moves(&view), ["propose open_attempt"]);
    // The repair task that has made the primary writable has left the record, and its run has not ended yet.
    let now = view.now;
    seen(&mut view).running.insert(StepId { epoch: Epoch(0), seq: 1 }, now);
    assert_eq!(moves(&view), [""; 0]);
    let reopen = Group::adopted();
    let mut view = super::view(&reopen, healthy());
    seen(&mut view).tally = Some(told([true, true, true]));
    assert_eq!(moves(&view), [""; 0]);
}

/// A failover past its point of no return, whose candidate is voted down.
pub(super) fn lost_candidate() -> (Group, View) {
    let mut group = Group::with(definition(4));
    let other = std::mem::replace(&mut group, Group::passed());
    group.cluster_mut().definition = other.cluster().definition.clone();
    group.cluster_mut().members = other.cluster().members.clone();
    let mut view = bereft_view(&group);
    let mut ballots = tally(Epoch(1), [Answer::Down, Answer::Down, Answer::Down]);
    ballots.primary = name(2);
    let seen = seen(&mut view);
    seen.tally = Some(ballots);
    seen.observations.insert(name(2), no_look(2));
    seen.observations.insert(name(4), look(4, replica_facts(4, 1, run(1, 9))));
    (group, view)
}

#[test]
fn lost_candidate_is_superseded_by_the_next_epoch() {
    let (group, view) = lost_candidate();
    let moves = tick(&view);
    let [Move::Propose { command }] = &moves[..] else { panic!("one proposal, {moves:?}") };
    let Command::OpenAttempt { opening, expected, .. } = &**command else { panic!("an opening") };
    let superseded = group.attempt().id.clone();
    assert_eq!((&opening.cause, *expected), (&Cause::CandidateLost { superseded }, Epoch(1)));
}

#[test]
fn clusters_are_looked_after_side_by_side() {
    let mut view = bereft_view(&Group::adopted());
    let mut group = (*view.group).clone();
    let mut other = group.clusters[&"app1".into()].clone();
    other.definition.name = "app2".into();
    group.clusters.insert("app2".into(), other);
    view.group = group.into();
    let copy = view.clusters[&"app1".into()].clone();
    view.clusters.insert("app2".into(), copy);
    assert_eq!(moves(&view), ["propose open_attempt", "propose open_attempt"]);
}

/// db1 is well, and both replicas have asked it in vain for so long.
fn deserted(group: &Group, millis: u64) -> View {
    let mut looks = healthy();
    for look in &mut looks[1..] {
        let link = link(look.seen.as_mut().expect("it was reached"));
        (link.receiver, link.receiver_error) =
            (Receiver::Connecting, Some((2003, "cannot connect".into())));
    }
    let mut view = view(group, looks);
    let seen = seen(&mut view);
    seen.tally = Some(tally(Epoch(0), [Answer::Up, Answer::Up, Answer::Unknown]));
    for server in [2, 3] {
        seen.absent.insert(name(server), NOW.minus(Millis(millis)));
        seen.hearing.insert(name(server), Hearing::Disconnected);
    }
    view
}

fn opened(view: &View) -> Option<Cause> {
    let cause = |each: &Move| {
        let Move::Propose { command } = each else { return None };
        let Command::OpenAttempt { opening, .. } = &**command else { return None };
        Some(opening.cause.clone())
    };
    tick(view).iter().find_map(cause)
}

#[test]
fn primary_that_its_ackers_ask_in_vain_is_replaced_by_policy_or_on_an_operators_word() {
    let mut group = Group::adopted();
    assert_eq!(opened(&deserted(&group, 60_000)), None);
    group.cluster_mut().definition.policy.last_acker = LastAckerPolicy::Failover;
    assert_eq!(opened(&deserted(&group, 59_999)), None);
    assert_eq!(opened(&deserted(&group, 60_000)), Some(Cause::AckersLost));
    let request = OperatorRequest { wanted: None, asserted_dead: false, ..request() };
    let mut view = deserted(&group, 4_999);
    seen(&mut view).request = Some(request.clone());
    assert_eq!(opened(&view), None);
    let mut view = deserted(&group, 5_000);
    seen(&mut view).request = Some(request);
    assert_eq!(opened(&view), Some(Cause::AckersLost));
}

#[test]
fn primary_keeps_its_place_if_an_acker_hears_it_or_was_turned_away_or_stopped() {
    let mut group = Group::adopted();
    group.cluster_mut().definition.policy.last_acker = LastAckerPolicy::Failover;
    let of_one = |hearing: Hearing| {
        let mut view = deserted(&group, 60_000);
        seen(&mut view).hearing.insert(name(3), hearing);
        opened(&view)
    };
    assert_eq!(of_one(Hearing::Silent { age: Micros(60_000_000) }), Some(Cause::AckersLost));
    assert_eq!(of_one(Hearing::Silent { age: Micros(59_000_000) }), None);
    assert_eq!(of_one(Hearing::Hears { age: Micros(1) }), None);
    assert_eq!(of_one(Hearing::NotListening), None);
    let mut view = deserted(&group, 60_000);
    let look = seen(&mut view).observations.get_mut(&name(3)).expect("a look");
    link(look.seen.as_mut().expect("it was reached")).receiver_error =
        Some((1045, "access denied".into()));
    assert_eq!(opened(&view), None);
}
