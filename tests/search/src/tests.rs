use std::collections::BTreeSet;

use crate::{
    remedy::{self, Resolve, Task},
    *,
};

const STORY: &str = "quorum+heal seed 7; after full_history; after quiet_year; given filter on db2 db3; given no_ssh on db1; \
    during rolling_restart on db3 after 4; then pause; then kill";

#[test]
fn story_is_read_back_from_its_line() {
    assert_eq!(STORY.parse::<Story>().unwrap().to_string(), STORY);
    for (text, words) in [
        ("", "begins with a mode"),
        ("quorum+oracle", "use mariadb, heal"),
        ("quorum; given rain on db1", "use one of follower_without_route"),
        ("quorum; given filter on db4", "use one of db1, db2, db3"),
        ("quorum; during backup on db2 after 3", "only 2 stages"),
        ("quorum+mariadb+8.4", "use one of 10.11, 11.8"),
        ("fenced+witnesses", "need the mode quorum"),
        ("quorum; given full_witness on db1", "needs the option +witnesses"),
        ("quorum; kill", "write \"given CONDITION"),
    ] {
        let error = text.parse::<Story>().unwrap_err();
        assert!(error.contains(words), "{text}: {error}");
    }
}

#[test]
fn story_shrinks_to_the_parts_that_its_failure_needs() {
    let fails = |story: &Story| {
        let line = story.to_string();
        line.contains("filter on") && line.contains("db3") && line.contains("then kill")
    };
    let smallest = shrink(&STORY.parse().unwrap(), fails);
    assert_eq!(smallest.to_string(), "quorum seed 7; given filter on db3; then kill");
    assert_eq!(
        smallest.sentences()[1..],
        ["For weeks, db3 filters a table out.", "Then the primary's mysqld is killed."]
    );
}

#[test]
fn write_to_an_earlier_primary_after_its_successors_first_answer_is_found() {
    let write =
        |server: &str, sent| Write { row: sent, server: server.into(), sent, answered: sent + 5 };
    let found = |writes: &[Write], succession: &[&str]| {
        judge::stray_writes(writes, succession).first().map(|it| it.row)
    };
    let writes = [write("db1", 0), write("db2", 10), write("db1", 12), write("db1", 20)];
    assert_eq!(found(&writes[..3], &["db1", "db2"]), None);
    assert_eq!(found(&writes, &["db1", "db2"]), Some(20));
    assert_eq!(found(&writes, &["db1", "db2", "db1"]), None);
    assert_eq!(found(&writes, &["db1"]), Some(10));
}

#[test]
fn operator_follows_a_remedy_only_as_far_as_its_conditions_hold() {
    let failover = |when: &str, line: &str| Action {
        kind: "failover".into(),
        when: when.into(),
        args: line.split(' ').map(Into::into).collect(),
        ..Action::default()
    };
    let remedy = vec![
        failover("chosen", "failover app1 --ignore-last-failover"),
        failover("lost", "failover app1 --accept-loss"),
    ];
    let reason = Reason {
        code: "gate.too_few_ackers".into(),
        server: None,
        sentence: String::new(),
        remedy,
    };
    let read = |is_down, resolve| remedy::read(&reason, is_down, resolve);
    let command = |line: &str| Task::Command(line.split(' ').map(Into::into).collect());
    assert_eq!(read(false, Resolve::Commands), BTreeSet::new());
    assert_eq!(read(false, Resolve::LastResort), [Task::Start, Task::Repair(None)].into());
    assert_eq!(
        read(true, Resolve::Commands),
        [command("failover app1 --ignore-last-failover")].into()
    );
    assert_eq!(
        remedy::in_order(read(true, Resolve::LastResort)).last(),
        Some(&command("failover app1 --accept-loss --ignore-last-failover"))
    );
}

#[test]
fn stories_on_real_servers_draw_each_release_with_each_shape_and_route() {
    let (mut state, mut drawn) = (1_u64, BTreeSet::new());
    for seed in 0..2000 {
        let story = Story::random(seed, Reach::Servers, |limit| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (state >> 33) % limit
        });
        assert_eq!(story.to_string().parse::<Story>().unwrap().to_string(), story.to_string());
        let Cluster { mode, release, servers, has_witnesses, has_proxy, .. } = story.cluster;
        drawn.extend((mode == Mode::Quorum && servers < 4).then_some((
            release,
            servers,
            has_witnesses,
            has_proxy,
        )));
    }
    assert_eq!(drawn.len(), 5 * 3 * 2);
}

#[test]
fn command_is_needless_if_status_withdraws_it_before_a_person_has_acted() {
    let status = |is_at_rest, kinds: &[&str]| {
        let command =
            |kind: &&str| (String::new(), Action { kind: (*kind).into(), ..Action::default() });
        Status { is_at_rest, commands: kinds.iter().map(command).collect(), ..Status::default() }
    };
    let is_silent = |is_attended: bool, samples: &[Status]| {
        let mut silence = Silence::default();
        silence.see(&status(true, &["verify"]), 0).unwrap();
        if is_attended {
            silence.attend(0);
        }
        samples.iter().all(|it| silence.see(it, 10_000_000).is_ok())
    };
    let rest = || status(true, &[]);
    assert!(is_silent(false, &[status(false, &["verify"]), rest()]));
    assert!(!is_silent(false, &[status(false, &["rejoin"]), status(false, &[]), rest()]));
    assert!(is_silent(true, &[status(false, &["rejoin"]), rest()]));
    assert!(!is_silent(true, &[rest(), status(false, &["rejoin"]), rest()]));
    assert!(!is_silent(false, &[status(false, &["failover"]), rest()]));
    let interval = [status(false, &[]), status(true, &["end_interval"]), rest()];
    assert!(is_silent(false, &interval[..2]) && !is_silent(false, &interval));
}
