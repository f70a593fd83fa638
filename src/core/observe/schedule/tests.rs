use super::*;
use crate::{
    fixture::*,
    model::{Micros, Mono, PingType, Policy},
};

const SMALL: Load = Load { is_large: false, stretch_percent: 0, urgent: 0, is_making_room: false };
const LARGE: Load = Load { is_large: true, stretch_percent: 900, ..SMALL };
const CROWDED: Load = Load { urgent: 400, ..LARGE };

fn after_poll(group: &Group, server: usize, is_leader: bool, load: Load) -> Polls {
    let mut polls = Polls::default();
    polls.begin(group.cluster(), NOW);
    polls.saw(group.cluster(), &healthy()[server - 1], is_leader, load);
    polls
}

#[test]
fn pause_between_polls_follows_from_the_trouble_the_role_and_the_load() {
    use Attention::*;
    let (young, old) = (Suspected(Micros(1_000)), Suspected(Micros(2_000_000)));
    let group = Group::adopted();
    for (server, attention, is_leader, load, span, rank, until) in [
        (2, Usual, true, LARGE, 500, Some(Rank::Needed), Until::Alarm),
        (2, Unchanged, true, SMALL, 500, Some(Rank::Needed), Until::Alarm),
        (2, Unchanged, true, LARGE, 2000, Some(Rank::Needed), Until::Alarm),
        (1, Unchanged, true, LARGE, 1000, Some(Rank::Needed), Until::Alarm),
        (1, Unchanged, false, LARGE, 2000, Some(Rank::Needed), Until::Alarm),
        (2, Vouching, false, LARGE, 100, Some(Rank::Needed), Until::Alarm),
        (2, young, false, SMALL, 2, None, Until::Alarm),
        (1, young, false, SMALL, 25, None, Until::Alarm),
        (2, old, false, SMALL, 100, None, Until::Alarm),
        (2, Failover, true, SMALL, 100, None, Until::Alarm),
        (2, old, true, CROWDED, 500, None, Until::End),
    ] {
        let mut polls = after_poll(&group, server, is_leader, load);
        let found = polls.next(group.cluster(), attention, is_leader, load);
        assert_eq!(
            found,
            Pause { span: Millis(span), rank, until },
            "db{server} {attention:?} {load:?}"
        );
        assert_eq!(polls.is_urgent(), rank.is_none());
    }
}

#[test]
fn early_polls_of_a_replica_double_their_pause() {
    let group = Group::adopted();
    let mut polls = after_poll(&group, 2, true, SMALL);
    let next = |_| polls.next(group.cluster(), Attention::Suspected(Micros(0)), true, SMALL).span.0;
    assert_eq!((0..5).map(next).collect::<Vec<_>>(), [2, 4, 8, 16, 25]);
}

#[test]
fn only_an_unchanged_primary_gets_brief_polls_and_only_for_a_while() {
    let group = Group::adopted();
    let is_brief = |server, attention, is_woken, after_ms| {
        let mut polls = after_poll(&group, server, true, SMALL);
        polls.next(group.cluster(), attention, true, SMALL);
        polls.paused(is_woken);
        polls.begin(group.cluster(), NOW.plus(Millis(after_ms)))
    };
    assert!(is_brief(1, Attention::Unchanged, false, 250));
    assert!(!is_brief(2, Attention::Unchanged, false, 250));
    assert!(!is_brief(1, Attention::Usual, false, 250));
    assert!(!is_brief(1, Attention::Unchanged, true, 250));
    assert!(!is_brief(1, Attention::Unchanged, false, 2000));
}

#[test]
fn pause_between_pings_follows_from_the_connection_and_the_load() {
    let making_room = Load { is_making_room: true, ..LARGE };
    for (line, ping, again, load, span) in [
        (Line::Standing, PingType::Select, None, SMALL, 100),
        (Line::Standing, PingType::Select, None, LARGE, 500),
        (Line::Standing, PingType::Select, None, making_room, 1000),
        (Line::Standing, PingType::Select, Some(20), SMALL, 20),
        (Line::Standing, PingType::Select, Some(20), CROWDED, 250),
        (Line::Standing, PingType::Select, Some(20), Load { urgent: 3000, ..LARGE }, 750),
        (Line::New, PingType::Select, None, SMALL, 5000),
        (Line::New, PingType::Select, None, LARGE, 30_000),
        (Line::New, PingType::Connect, None, LARGE, 1000),
    ] {
        let policy = Policy { ping, ..Policy::default() };
        let pause = Pings::new(line).next(&policy, (NOW, false), again.map(Millis), load);
        assert_eq!(pause.map(|it| it.span.0), Some(span), "{line:?} {again:?} {load:?}");
    }
}

#[test]
fn closed_connection_is_opened_again_at_once_but_not_twice_in_a_second() {
    let (mut pings, policy) = (Pings::new(Line::Standing), Policy::default());
    let mut is_at_once =
        |ms| pings.next(&policy, (NOW.plus(Millis(ms)), true), Some(Millis(20)), SMALL).is_none();
    assert_eq!([0, 999, 1000].map(&mut is_at_once), [true, false, true]);
}

#[test]
fn watcher_that_ends_at_once_is_started_less_and_less_often() {
    let after = |pause, lasted_ms| after_exit_watcher(Millis(pause), Millis(lasted_ms).into()).0;
    assert_eq!([after(500, 20), after(32_000, 20), after(60_000, 3_600_000)], [1000, 60_000, 500]);
}

#[test]
fn own_suspicion_rings_an_alarm_directly_after_a_reported_one() {
    let (mut alarms, at) = (Alarms::default(), |ms: u64| Mono(ms * 1000));
    let rings = [
        alarms.reported(at(1000)),
        alarms.reported(at(1100)),
        alarms.suspected(at(1100)),
        alarms.suspected(at(1200)),
        alarms.reported(at(1350)),
    ];
    assert_eq!(rings, [true, false, true, false, true]);
    alarms.polled(Attention::Unchanged, SMALL);
    assert!(!alarms.changed());
    alarms.polled(Attention::Unchanged, LARGE);
    assert_eq!([alarms.changed(), alarms.changed()], [true, false]);
}

#[test]
fn leader_audits_every_second_and_a_blocked_server_is_never_put_off() {
    let group = Group::adopted();
    for (is_leader, is_blocked, load, span, until) in [
        (true, false, SMALL, 1000, Until::Alarm),
        (false, false, SMALL, 3000, Until::Leading),
        (true, false, LARGE, 10_000, Until::Alarm),
        (false, false, LARGE, 30_000, Until::Alarm),
        (false, true, LARGE, 1000, Until::End),
    ] {
        let pause =
            audits::blockages((group.cluster(), &name(2)), is_leader, (is_blocked, false), load);
        assert_eq!((pause.span.0, pause.until), (span, until), "{is_leader} {is_blocked} {load:?}");
    }
}
