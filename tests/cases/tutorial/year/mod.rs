//! A year of ordinary events on one cluster of the standard set-up, which is never reset. `tests/run.sh year` plays it.

mod application;
mod bounds;
mod calendar;
mod chores;
mod dba;
mod faults;
mod habits;
mod hosts;
mod judge;
mod load;
mod losses;
mod mishaps;
mod outside;
mod report;
mod script;
mod watch;
mod words;

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    sync::atomic::{AtomicBool, Ordering},
    thread,
    time::Duration,
};

use self::{
    calendar::Entry,
    dba::Dba,
    hosts::{Hosts, Shape},
    judge::Judge,
    load::Load,
    report::Report,
};

/// The longest time for a command, and for the way back to "protected".
const LIMIT: Duration = Duration::from_secs(240);

/// The quiet times before the events of a year, in turn. They are a week on average.
const QUIET_HOURS: [u64; 4] = [2, 7 * 24, 10, 21 * 24 - 12];

struct Ends<'a>(&'a AtomicBool);

impl Drop for Ends<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

fn play_year(shape: Shape) {
    let seed = std::env::var("SEED").map_or(1, |it| it.parse().unwrap());
    let calendar = std::env::var("EVENTS")
        .map_or_else(|_| calendar::draw(seed), |it| it.split(',').map(Entry::named).collect());
    let dba = if Dba::chosen() == Dba::Obedient { ", an obedient DBA" } else { "" };
    play(shape, Load::HEAVY, calendar, &QUIET_HOURS, &format!("seed {seed}{dba}"));
}

fn play(shape: Shape, load: Load, calendar: Vec<Entry>, quiet_hours: &[u64], origin: &str) {
    let hosts = Hosts::adopted(shape, load, !quiet_hours.is_empty());
    let version = hosts.sql(&hosts.primary(), "SELECT @@version");
    let title =
        format!("{} {version}, {}, {origin}", hosts.dialect("MySQL", "MariaDB"), shape.words());
    println!("{title}");
    let (mut judge, mut weeks, is_over) =
        (Judge::new(&hosts, Dba::chosen()), Vec::new(), AtomicBool::new(false));
    let protected = hosts.cluster();
    let record = thread::scope(|scope| {
        let (watch, ends) = (scope.spawn(|| watch::watch(&hosts, &is_over)), Ends(&is_over));
        let mut quiet = quiet_hours.iter().cycle().map(|it| Duration::from_secs(it * 3600));
        for (number, entry) in (1..).zip(calendar) {
            println!("week {number}: {}", entry.name);
            let week = judge.play_week(quiet.next(), entry);
            println!("    {}", week.summary());
            weeks.push(week);
        }
        drop(ends);
        watch.join().unwrap()
    });
    let false_words = words::false_words(&record, &weeks);
    println!("{} samples of status\n{}", record.status.len(), false_words.join("\n"));
    assert_eq!(words::missed_plants(&record, &weeks, &protected), [""; 0]);
    let unprotected = record.unprotected();
    let report = Report { title, weeks, unprotected, acknowledged: judge.end_year() };
    report.write();
    let beyond = report.weeks.iter().filter(|it| !it.keeps_its_bound());
    let beyond: Vec<_> = beyond.map(|it| format!("{}: {}", it.entry.name, it.summary())).collect();
    assert_eq!([beyond, false_words].concat(), [""; 0]);
}

#[test]
fn status_is_true_in_each_sample_of_a_bad_night() {
    let events = [
        "crash of the primary",
        "power cut of a replica",
        "power cut of the primary",
        "partition of the primary",
        "crash of the leader",
        "lost host of a replica",
    ];
    play(Shape::ThreeServers, Load::LIGHT, events.map(Entry::named).into(), &[], "a bad night");
}

#[test]
#[ignore = "takes up to an hour"]
fn three_servers_get_through_a_year() {
    play_year(Shape::ThreeServers);
}

#[test]
#[ignore = "takes up to an hour"]
fn two_servers_with_witnesses_get_through_a_year() {
    play_year(Shape::Witnesses);
}

#[test]
#[ignore = "takes up to an hour"]
fn mariadb_servers_get_through_a_year() {
    play_year(Shape::MariaDb);
}

#[test]
fn mariadb_ends_protected_after_each_crash_recovery() {
    play(
        Shape::MariaDb,
        Load::LIGHT,
        calendar::scripts("mariadb/recoveries"),
        &[],
        "crash recoveries",
    );
}

#[test]
fn mariadb_ends_protected_after_each_operation() {
    play(Shape::MariaDb, Load::LIGHT, calendar::scripts("mariadb/operations"), &[], "operations");
}

#[test]
#[ignore = "takes a quarter of an hour"]
fn events_in_which_reviews_have_found_faults_end_protected() {
    play(Shape::Witnesses, Load::LIGHT, calendar::scripts("reviews"), &[], "the reviews' events");
}

/// Plays each line of the standard input as an event, and keeps the cluster after a failure.
#[test]
#[ignore = "reads its events from the standard input"]
fn events_are_played_one_by_one() {
    let shapes = [("WITNESSES", Shape::Witnesses), ("CONCLAVE_LAB_MARIADB", Shape::MariaDb)];
    let shape = shapes.into_iter().find(|it| std::env::var_os(it.0).is_some());
    let hosts = Hosts::adopted(shape.map_or(Shape::ThreeServers, |it| it.1), Load::HEAVY, false);
    let (mut judge, mut failed) = (Judge::new(&hosts, Dba::chosen()), Vec::new());
    println!("the cluster is protected");
    for name in std::io::stdin().lines().map(Result::unwrap) {
        let week = catch_unwind(AssertUnwindSafe(|| judge.play_week(None, Entry::named(&name))));
        let has_passed = week.as_ref().is_ok_and(|it| it.keeps_its_bound());
        let summary = week.map_or("no end".into(), |it| it.summary());
        println!("{} ({summary}): {name}", if has_passed { "passed" } else { "FAILED" });
        failed.extend((!has_passed).then_some(name));
    }
    judge.end_year();
    assert_eq!(failed, [""; 0]);
}
