//! `masterha_stop`: a manager on this host is ended; with a group, its failovers of the application
//! are paused. `masterha_manager` lets them go on.

// A process ends when it likes.
#![allow(clippy::disallowed_methods)]

use std::time::{Duration, Instant};

use nix::{
    errno::Errno,
    sys::signal::{Signal, kill},
    unistd::Pid,
};

use super::{
    health::{self, State},
    options::Given,
    status::{self, Subject},
};
use crate::{
    api::pb::{PauseRequest, admin_client::AdminClient},
    cli::{
        Done, Failure,
        reach::{caller, ensure},
    },
};

/// By this a pause is known as one that `masterha_manager` ends.
pub(super) const REASON: &str = "masterha_stop";

pub(super) async fn run(given: &Given) -> Done {
    status::each(given, async |subject| stop(subject, given).await).await
}

async fn stop(subject: &Subject, given: &Given) -> Done {
    let app = &subject.app;
    let health = subject.health(u64::MAX).await?;
    if health.state == State::NotRunning {
        // A manager here may still show the group's state to somebody.
        end(subject, given)?;
        println!("MHA Manager is not running on {app}({}).", health.state.word());
        return Ok(0);
    }
    let is_aborted = given.has("abort");
    if health.state == State::FailoverRunning && !is_aborted {
        return Err(Failure::refused(format!(
            "{}\nCurrently Failover is running on {app}. Should not stop. --abort does it all the same.",
            health.text(app)
        )));
    }
    if let Some(managers) = &subject.group {
        let (cluster, reason) = (subject.cluster.clone(), REASON.to_owned());
        let ask = PauseRequest { caller: caller(), cluster, reason };
        ensure(managers, ask, AdminClient::pause).await?;
        if health.state == State::FailoverRunning {
            println!("The running failover is still finished, so that the cluster has a master.");
        }
    }
    match end(subject, given)? {
        Some(false) => {
            println!("Failed to stop {app}.");
            Ok(1)
        }
        Some(true) | None => {
            println!("Stopped {app} successfully.");
            Ok(0)
        }
    }
}

/// Ends the manager on this host and what it has started, if there is anything; whether it is gone.
fn end(subject: &Subject, given: &Given) -> Result<Option<bool>, Failure> {
    let Some(entry) = subject.entry()?.filter(|entry| !is_gone(entry.pid)) else {
        return Ok(None);
    };
    send(entry.pid, Signal::SIGTERM)?;
    let limit = Duration::from_secs(given.number("abort_timeout", 5));
    if is_gone_within(entry.pid, limit) {
        return Ok(Some(true));
    }
    println!("Manager process {} didn't stop in {} seconds.", entry.pid, limit.as_secs());
    if !given.has("abort") {
        return Ok(Some(false));
    }
    send(entry.pid, Signal::SIGKILL)?;
    let is_gone = is_gone_within(entry.pid, limit);
    if is_gone {
        println!("Forced stopped {}.", subject.app);
    }
    Ok(Some(is_gone))
}

/// To the process, and to its children if it leads a group of its own, as MHA's does. Whoever ended
/// meanwhile needs none.
fn send(pid: i32, signal: Signal) -> Result<(), Failure> {
    let (_, others) = health::processes(pid);
    for each in others.into_iter().chain([pid]) {
        match kill(Pid::from_raw(each), signal) {
            Ok(()) | Err(Errno::ESRCH) => {}
            Err(error) => {
                let text = format!("send {signal} to process {each}: {error}");
                return Err(Failure::refused(text));
            }
        }
    }
    Ok(())
}

fn is_gone(pid: i32) -> bool {
    let (is_running, others) = health::processes(pid);
    !is_running && others.is_empty()
}

fn is_gone_within(pid: i32, limit: Duration) -> bool {
    let until = Instant::now() + limit;
    while !is_gone(pid) {
        if Instant::now() >= until {
            return false;
        }
        std::thread::sleep(Duration::from_millis(100));
    }
    true
}
