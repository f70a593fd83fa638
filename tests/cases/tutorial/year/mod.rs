//! A year of ordinary events on one cluster of the standard set-up, which is never reset. `tests/run.sh year` plays it.

mod calendar;
mod chores;
mod faults;
mod habits;
mod hosts;
mod judge;
mod report;

use std::{
    sync::atomic::{AtomicBool, Ordering},
    thread,
    time::Duration,
};

use conclave_lab::now_us;

use self::{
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

fn play(shape: Shape) {
    let seed = std::env::var("SEED").map_or(1, |it| it.parse().unwrap());
    let calendar =
        std::env::var("EVENTS").map_or_else(|_| calendar::draw(seed), |it| calendar::named(&it));
    let hosts = Hosts::adopted(shape);
    let version = hosts.sql(&hosts.primary(), "SELECT @@version");
    let title = format!("MySQL {version}, {}, seed {seed}", shape.words());
    println!("{title}");
    let (mut judge, mut weeks, is_over) = (Judge::new(&hosts), Vec::new(), AtomicBool::new(false));
    let unprotected = thread::scope(|scope| {
        let (watch, ends) = (scope.spawn(|| judge::watch(&hosts, &is_over)), Ends(&is_over));
        for (number, (kind, (name, event))) in (1..).zip(calendar) {
            println!("week {number}: {name}");
            let began = now_us();
            event(&hosts);
            judge.end_week(kind);
            weeks.push(Week { kind, name, span: began..now_us() });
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
    play(Shape::ThreeServers);
}

#[test]
#[ignore = "takes up to an hour"]
fn two_servers_with_witnesses_get_through_a_year() {
    play(Shape::Witnesses);
}
