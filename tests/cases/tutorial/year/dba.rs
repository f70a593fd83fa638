//! The DBA reads status, and runs the commands that it prints.

use std::time::{Duration, Instant};

use serde_json::Value;

use super::{LIMIT, calendar::Kind, hosts::Hosts};

/// Status must stay the same for this long before the DBA believes it. That covers a probe and an audit.
const STEADY: Duration = Duration::from_secs(3);

/// The time that a patient DBA takes to read a remedy.
const READING: Duration = Duration::from_secs(8);

#[derive(Clone, Copy, PartialEq)]
pub enum Dba {
    /// Runs one command after an own mistake, and none after other events.
    Patient,
    /// Runs each command as soon as status prints it, also in the middle of a fault.
    Obedient,
}

pub fn is_protected(cluster: &Value) -> bool {
    cluster["protection"]["level"] == "full"
}

/// The command at the top of status, or else the first one in its remedies. A first pass of `verify` is a chore of its own.
fn printed_command(cluster: &Value) -> Option<String> {
    let all = ["problems", "notes"].into_iter().filter_map(|it| cluster[it].as_array()).flatten();
    let reasons = all.filter(|it| it["code"] != "note.never_verified");
    let top = Some(&cluster["headline"]).filter(|it| it["command"].is_string());
    let mut actions =
        top.into_iter().chain(reasons).filter_map(|it| it["actions"].as_array()).flatten();
    actions.find_map(|it| {
        Some(serde_json::from_value::<Vec<String>>(it["args"].clone()).ok()?.join(" "))
    })
}

impl Dba {
    pub fn chosen() -> Self {
        if std::env::var("DBA").is_ok_and(|it| it == "obedient") {
            Self::Obedient
        } else {
            Self::Patient
        }
    }

    /// A command that follows status at once can meet a changed cluster, so the managers may refuse it.
    fn run(self, hosts: &Hosts, command: &str) {
        // The default rate would take minutes.
        let rate = if command.starts_with("verify") { " --rate 200" } else { "" };
        // `errant` takes that flag only for a change.
        let asks = command != "errant app1"
            && hosts.conclave(&format!("{command} --help")).contains("--yes");
        let line = format!("{command}{rate}{}", if asks { " --yes" } else { "" });
        println!("    conclave {command}");
        match self {
            Self::Patient => drop(hosts.conclave(&line)),
            Self::Obedient => hosts.try_conclave(&line),
        }
    }

    /// Watches status during an event. A DBA who is busy with own work reads no status.
    pub fn attend(self, hosts: &Hosts, kind: Kind, is_over: impl Fn() -> bool) {
        let mut last = None;
        while (self, kind) == (Self::Obedient, Kind::Fault) && !is_over() {
            let command = printed_command(&hosts.cluster());
            command.iter().filter(|_| command != last).for_each(|it| self.run(hosts, it));
            last = command;
            std::thread::sleep(Duration::from_millis(250));
        }
    }

    pub fn await_protection(self, hosts: &Hosts, kind: Kind) {
        let (mut commands, reading) = match self {
            Self::Patient => (usize::from(kind == Kind::Habit), READING),
            Self::Obedient => (usize::MAX, Duration::ZERO),
        };
        let (mut seen, mut has_obeyed) = ((None, Instant::now()), false);
        // A pass over 3,000 tables takes five minutes. Only that time does not count.
        let mut deadline = Instant::now() + LIMIT;
        conclave_lab::wait("the passes of verify", LIMIT * 4, Duration::from_millis(250), || {
            assert!(Instant::now() < deadline, "the cluster has not become protected in {LIMIT:?}");
            let status = hosts.status();
            let cluster = &status["clusters"][0];
            let is_well =
                is_protected(cluster) && status["exit_code"] == 0 && cluster["chores"][0].is_null();
            let now = Some((is_well, printed_command(cluster)));
            if seen.0 != now {
                (seen, has_obeyed) = ((now, Instant::now()), false);
            }
            match &seen.0 {
                Some((_, Some(command)))
                    if commands > 0 && !has_obeyed && seen.1.elapsed() >= reading =>
                {
                    let began = Instant::now();
                    self.run(hosts, command);
                    if command.starts_with("verify") {
                        deadline += began.elapsed();
                    }
                    (commands, has_obeyed) = (commands - 1, true);
                    false
                }
                state => *state == Some((true, None)) && seen.1.elapsed() >= STEADY,
            }
        });
    }
}
