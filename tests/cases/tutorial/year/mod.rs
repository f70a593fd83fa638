//! A year of ordinary events on one cluster of the standard set-up, which is never reset. `tests/run.sh year` plays it.

mod calendar;
mod chores;
mod faults;
mod habits;
mod hosts;
mod judge;
mod report;
mod script;

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    sync::atomic::{AtomicBool, Ordering},
    thread,
    time::{Duration, Instant},
};

use conclave_lab::now_us;

use self::{
    calendar::Entry,
    hosts::{Hosts, Shape},
    judge::Judge,
    report::{Report, Week},
};

/// The longest time for a command, and for the way back to "protected".
const LIMIT: Duration = Duration::from_secs(240);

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
    play(shape, calendar, &format!("seed {seed}"));
}

fn play(shape: Shape, calendar: Vec<Entry>, origin: &str) {
    let hosts = Hosts::adopted(shape);
    let version = hosts.sql(&hosts.primary(), "SELECT @@version");
    let title =
        format!("{} {version}, {}, {origin}", hosts.dialect("MySQL", "MariaDB"), shape.words());
    println!("{title}");
    let (mut judge, mut weeks, is_over) = (Judge::new(&hosts), Vec::new(), AtomicBool::new(false));
    let unprotected = thread::scope(|scope| {
        let (watch, ends) = (scope.spawn(|| judge::watch(&hosts, &is_over)), Ends(&is_over));
        for (number, entry) in (1..).zip(calendar) {
            println!("week {number}: {}", entry.name);
            let began = now_us();
            entry.play(&hosts);
            judge.end_week(entry.kind);
            weeks.push(Week { kind: entry.kind, name: entry.name, span: began..now_us() });
        }
        drop(ends);
        watch.join().unwrap()
    });
    let history = judge.end_year();
    Report::new(title, weeks, &history, unprotected).write();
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
fn crashes_and_restores_of_mariadb_end_protected() {
    play(Shape::MariaDb, calendar::scripts("mariadb"), "MariaDB's own events");
}

#[test]
#[ignore = "takes a quarter of an hour"]
fn events_in_which_reviews_have_found_faults_end_protected() {
    play(Shape::Witnesses, calendar::scripts("reviews"), "the reviews' events");
}

/// Plays each line of the standard input as an event, and keeps the cluster after a failure.
#[test]
#[ignore = "reads its events from the standard input"]
fn events_are_played_one_by_one() {
    let shapes = [("WITNESSES", Shape::Witnesses), ("CONCLAVE_LAB_MARIADB", Shape::MariaDb)];
    let shape = shapes.into_iter().find(|it| std::env::var_os(it.0).is_some());
    let hosts = Hosts::adopted(shape.map_or(Shape::ThreeServers, |it| it.1));
    let (mut judge, mut failed) = (Judge::new(&hosts), Vec::new());
    println!("the cluster is protected");
    for name in std::io::stdin().lines().map(Result::unwrap) {
        let began = Instant::now();
        let outcome = catch_unwind(AssertUnwindSafe(|| {
            let entry = Entry::named(&name);
            entry.play(&hosts);
            judge.end_week(entry.kind);
        }));
        let verdict = if outcome.is_ok() { "passed" } else { "FAILED" };
        println!("{verdict} in {} s: {name}", began.elapsed().as_secs());
        failed.extend(outcome.is_err().then_some(name));
    }
    judge.end_year();
    assert_eq!(failed, [""; 0]);
}
