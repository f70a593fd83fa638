//! Keeps track of when a majority last confirmed this manager's copy of the replicated state.
//!
//! All load balancer checks share one confirmation at a time. A manager that gets no checks asks for none.

use std::time::Duration;

use conclave_core::{
    balancer::CURRENT,
    model::{Micros, Mono},
    ports::Clock,
};
use tokio::sync::{Notify, watch};

use crate::{api::desk::Desk, clock::SystemClock};

/// The longest time for one confirmation, and the pause after it. Together they stay below [`RECENT`].
const ROUND: Duration = Duration::from_millis(500);
const PAUSE: Duration = Duration::from_millis(200);

/// A check waits for a new round if the last one ended longer ago than this.
const RECENT: Micros = Micros(CURRENT.0 * 4 / 5);

#[derive(Clone, Copy, Default)]
struct Rounds {
    /// When the last successful round began.
    confirmed_at: Option<Mono>,
    /// When the last round ended, successful or not.
    ended_at: Option<Mono>,
}

#[derive(Default)]
pub(super) struct Contact {
    wanted: Notify,
    rounds: watch::Sender<Rounds>,
}

impl Contact {
    /// Runs for as long as the server does.
    pub(super) async fn keep(&self, desk: &impl Desk) {
        loop {
            self.wanted.notified().await;
            let began = SystemClock.now();
            let is_confirmed = desk.catch_up(ROUND).await;
            self.rounds.send_modify(|rounds| {
                rounds.confirmed_at = is_confirmed.then_some(began).or(rounds.confirmed_at);
                rounds.ended_at = Some(SystemClock.now());
            });
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Answers at once while checks keep coming. The first check after a pause waits for one round.
    pub(super) async fn confirmed_at(&self) -> Option<Mono> {
        self.wanted.notify_one();
        let oldest = SystemClock.now().minus(RECENT);
        let mut rounds = self.rounds.subscribe();
        let recent = rounds.wait_for(|it| it.ended_at.is_some_and(|at| at >= oldest)).await;
        recent.ok()?.confirmed_at
    }
}
