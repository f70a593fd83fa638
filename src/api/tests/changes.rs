//! The table of servers, the lines of `conclave events`, and the words of an alert.

use conclave_core::{
    decide::rules::status::alert::News,
    model::{PromotionRule, ServerFacts},
    state::GroupState,
};

use super::*;
use crate::api::{alert, changes::Changes};

/// db1 is down. Each replica was the primary once.
fn outage(change_db3: impl FnOnce(&mut ServerFacts)) -> ClusterView {
    let all =
        GtidSet::union_of([to(5012), GtidSet::run(UUIDS[1], 1, 7), GtidSet::run(UUIDS[2], 1, 1)]);
    let mut db3 = replica(UUIDS[2], "198.51.100.11", all.clone());
    change_db3(&mut db3);
    let mut seen = healthy();
    let probes = vec![
        ("db1", Err("connection refused".into())),
        ("db2", Ok(replica(UUIDS[1], "198.51.100.11", all))),
        ("db3", Ok(db3)),
    ];
    seen.observations = looks(probes).observations;
    seen.tally = Some(tally(Answer::Down));
    seen
}

fn row(status: &StatusDocument, server: &str) -> String {
    let text = print::status(status, Paint::Plain);
    let is_row = |line: &&str| line.contains(&format!("─ {server} "));
    text.lines().find(is_row).unwrap_or_else(|| panic!("{text}")).to_owned()
}

#[test]
fn replicas_of_a_dead_primary_show_its_part_and_their_distance() {
    let positions = |seen| {
        let status = status(&Story::adopted().seen(seen));
        [1, 2].map(|at| {
            let server = &status.clusters[0].servers[at];
            let position = server.position.clone().unwrap();
            assert!(row(&status, &server.name).ends_with(&position));
            position
        })
    };
    let part = format!("{}..:1-5012", &UUIDS[0][..8]);
    assert_eq!(positions(outage(|_| {})), [&*part, &*part]);
    let lacks_an_old_one = outage(|it| {
        it.executed = it.executed.minus(&GtidSet::run(UUIDS[1], 7, 7));
        it.replica.as_mut().unwrap().retrieved = GtidSet::empty();
    });
    assert_eq!(positions(lacks_an_old_one), [part.clone(), format!("{part}, 1 behind")]);
    let has_a_backlog = outage(|it| {
        it.replica.as_mut().unwrap().retrieved = to(5012);
        it.executed = it.executed.minus(&GtidSet::run(UUIDS[0], 5001, 5012));
    });
    assert_eq!(positions(has_a_backlog)[1], format!("{part}, 12 not applied"));
}

#[test]
fn release_zone_and_promotion_have_a_column_only_where_they_matter() {
    let plain = print::status(&status(&Story::adopted().seen(healthy())), Paint::Plain);
    assert!(!plain.contains("VERSION") && !plain.contains("ZONE"), "{plain}");
    let story = Story::adopted_with(|it| {
        it.servers[2].promotion = PromotionRule::Never;
        it.policy.layout.zones.insert("db3".into(), "west".into());
    });
    let status = status(&story.seen(outage(|it| it.version = "8.0.36-28-log".into())));
    let db3 = row(&status, "db3");
    assert!([" 8.0.36 ", " never ", " west "].iter().all(|it| db3.contains(it)), "{db3}");
}

#[test]
fn reason_of_a_drain_is_shown_and_ends_with_that_drain() {
    let mut story = Story::adopted();
    story.group.format = GroupState::ALERTS;
    let reason = "swap \"sda\"".to_owned();
    story.tell(Command::Drain { cluster: app1(), server: "db3".into(), by: alice(), reason });
    let text = |story: &Story| print::glance(&status(&story.seen(healthy())), Paint::Plain);
    assert!(text(&story).contains("drained by operator alice (swap \"sda\")"), "{}", text(&story));
    for by in [None, Some(alice())] {
        story.tell(Command::LeaveOut { cluster: app1(), server: "db3".into(), by });
        assert!(!text(&story).contains("sda"), "{}", text(&story));
    }
}

fn codes(changes: &mut Changes, status: &StatusDocument) -> Vec<String> {
    let lines = changes.see(status, None).into_iter();
    lines.map(|it| format!("{} {}", it.code, it.server.unwrap_or_default()).trim().into()).collect()
}

#[test]
fn each_change_is_one_line_and_writes_are_none() {
    let (mut story, mut changes) = (Story::adopted(), Changes::default());
    let calm = status(&story.seen(healthy()));
    assert_eq!(codes(&mut changes, &calm), ["manager.leads", "protection.present"]);
    let mut later = healthy();
    later.observations.extend(looks(vec![("db1", Ok(primary(UUIDS[0], to(5013))))]).observations);
    assert_eq!(codes(&mut changes, &status(&story.seen(later))), [""; 0]);

    story.tell(Command::Pause { cluster: app1(), actor: alice(), reason: String::new() });
    let paused = status(&story.seen(healthy()));
    assert_eq!(codes(&mut changes, &paused), ["cluster.paused", "protection.lost"]);
    let mut down = status(&story.seen(outage(|_| {})));
    down.clusters[0].primary_down_s = Some(0);
    let lines = codes(&mut changes, &down);
    assert!(lines.contains(&"server.unreachable db1".into()), "{lines:?}");
    down.clusters[0].primary_down_s = Some(5);
    assert_eq!(codes(&mut changes, &down), ["failover.refused db1"]);
    assert_eq!(codes(&mut changes, &down), [""; 0]);
}

#[test]
fn stream_says_when_it_cannot_know_and_then_tells_what_it_has_missed() {
    let mut changes = Changes::default();
    let mut before = status(&Story::adopted().seen(healthy()));
    codes(&mut changes, &before);
    before.is_complete = false;
    assert_eq!(codes(&mut changes, &before), ["status.unknown"]);
    assert_eq!(changes.miss(0, "no manager answers"), []);
    let mut after = status(&succeeded().seen(outage(|_| {})));
    let lines = codes(&mut changes, &after);
    assert_eq!(lines[0], "status.known");
    for line in ["primary.changed db2", "failover.ended"] {
        assert!(lines.contains(&line.into()), "{lines:?}");
    }
    after.clusters.clear();
    assert_eq!(codes(&mut changes, &after), ["cluster.removed"]);
}

#[test]
fn manager_without_a_majority_names_the_primary_only_if_no_other_server_can_be_one() {
    use conclave_core::decide::rules::routing::listing::is_primary_evident;
    let story = Story::adopted();
    let is_evident_with = |db2| {
        let mut seen = healthy();
        seen.observations.extend(looks(vec![("db2", db2)]).observations);
        is_primary_evident(&story.group.clusters[&app1()], &seen)
    };
    assert!(is_evident_with(Ok(replica(UUIDS[1], "198.51.100.11", to(5012)))));
    assert!(!is_evident_with(Ok(primary(UUIDS[1], to(5012)))));
    assert!(!is_evident_with(Err("timed out".into())));
}

#[test]
fn alert_names_the_cluster_the_servers_and_the_reason() {
    let words = |news, story: &Story| {
        let status = status(&story.seen(outage(|_| {})));
        alert::of_status(news, (&story.group.clusters[&app1()], &status.clusters[0]), 1, 0).text
    };
    let mut story = Story::adopted();
    story.tell(Command::Pause { cluster: app1(), actor: alice(), reason: "a \"b\"\nc\0".into() });
    let text = words(News::Refused, &story);
    assert!(text.starts_with("app1: db1 is down, and the failover is refused\n"), "{text}");
    assert!(text.contains("a \"b\"\nc\\u0000") && text.contains("\ndb3 (replica): "), "{text}");
    let text = words(News::FailedOver(Epoch(1)), &succeeded());
    assert!(text.starts_with("app1 has failed over from db1 to db2\n"), "{text}");
}
