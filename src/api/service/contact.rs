//! Keeps track of when a majority last confirmed this manager's copy of the replicated state.
//!
//! All load balancer checks and proxies share one confirmation at a time. A manager without them asks for none.

use std::{sync::Arc, time::Duration};

use conclave_core::{
    balancer::CURRENT,
    model::{Micros, Mono},
    ports::Clock,
};
use tokio::sync::watch;

use super::Service;
use crate::{api::handle::ManagerHandle, clock::SystemClock};

/// The longest time for one confirmation, and the pause after it. Together they stay below [`RECENT`].
const ROUND: Duration = Duration::from_millis(500);
const PAUSE: Duration = Duration::from_millis(200);

/// A caller waits for a new round if the last one ended longer ago than this.
const RECENT: Micros = Micros(CURRENT.0 * 4 / 5);

#[derive(Clone, Copy, Default)]
pub(super) struct Rounds {
    /// When the last successful round began.
    pub(super) confirmed_at: Option<Mono>,
    /// When the last round ended, successful or not.
    ended_at: Option<Mono>,
    is_wanted: bool,
    is_running: bool,
}

pub(super) type Contact = watch::Sender<Rounds>;

impl<D: ManagerHandle> Service<D> {
    /// Asks for a confirmation, and does not wait for it.
    pub(super) fn want_confirmation(&self) {
        let mut was_running = false;
        self.contact.send_if_modified(|rounds| {
            (rounds.is_wanted, was_running) =
                (true, std::mem::replace(&mut rounds.is_running, true));
            false
        });
        if !was_running {
            tokio::spawn(confirm(self.handle.clone(), self.contact.clone()));
        }
    }

    /// Answers at once while callers keep coming. The first one after a pause waits for one round.
    pub(in crate::api) async fn confirmed_at(&self) -> Option<Mono> {
        self.want_confirmation();
        let oldest = SystemClock.now().minus(RECENT);
        let mut rounds = self.contact.subscribe();
        let recent = rounds.wait_for(|it| it.ended_at.is_some_and(|at| at >= oldest)).await;
        recent.ok()?.confirmed_at
    }
}

/// Runs rounds for as long as callers ask for them.
async fn confirm(handle: Arc<impl ManagerHandle>, contact: Contact) {
    let goes_on = |rounds: &mut Rounds| {
        rounds.is_running = std::mem::take(&mut rounds.is_wanted);
        rounds.is_running
    };
    while contact.send_if_modified(goes_on) {
        let began = SystemClock.now();
        let is_confirmed = handle.catch_up(ROUND).await;
        contact.send_modify(|rounds| {
            rounds.confirmed_at = is_confirmed.then_some(began).or(rounds.confirmed_at);
            rounds.ended_at = Some(SystemClock.now());
        });
        tokio::time::sleep(PAUSE).await;
    }
}
