//! One recent status for all HTTP clients, so that their number does not add to the manager's work.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use axum::body::Bytes;
use conclave_core::state::Role;
use tokio::sync::Mutex;

use super::Site;
use crate::{
    api::{
        document::StatusDocument,
        handle::ManagerHandle,
        pb::StatusRequest,
        service::{ApiError, Asker, Call, asker},
    },
    tls::Rights,
};

/// A status is reused for this long, or for four times as long as it took to make.
const AGE: Duration = Duration::from_millis(250);
const LONGEST_AGE: Duration = Duration::from_secs(2);

/// A status that takes longer than this is made in advance of a regular scrape, and is ready this much earlier.
const SLOW: Duration = Duration::from_millis(10);
const EARLY: Duration = Duration::from_millis(100);

/// The codes of the forecasts, in their order.
pub(super) const FAULTS: [&str; 3] = ["process", "process_and_leader", "host"];

pub(super) struct Recent {
    pub(super) document: StatusDocument,
    pub(super) json: Bytes,
    good_until: Instant,
    took: Duration,
}

#[derive(Default)]
pub(super) struct Cache {
    recent: Mutex<Option<Arc<Recent>>>,
    scrapes: Mutex<Scrapes>,
}

/// The times of the last two scrapes, the older one first.
#[derive(Default)]
struct Scrapes([Option<Instant>; 2]);

impl Scrapes {
    /// Records a scrape, and returns the time until another one is expected. The span of two scrapes fits one
    /// Prometheus, and also a pair of them.
    fn record(&mut self, now: Instant) -> Option<Duration> {
        let [older, newer] = self.0;
        self.0 = [newer, Some(now)];
        let regular = Duration::from_secs(1)..Duration::from_secs(600);
        Some(now - older?).filter(|span| regular.contains(span))
    }
}

impl<D: ManagerHandle> Site<D> {
    pub(super) async fn status(&self, caller: &Asker) -> Result<Arc<Recent>, ApiError> {
        self.service.authorize(caller, &Call::Status(StatusRequest::default()))?;
        self.recent_status().await
    }

    /// [`Site::status`] for a scrape. A slow status is made again just before a later scrape is expected.
    pub(super) async fn scraped_status(
        self: &Arc<Self>,
        caller: &Asker,
    ) -> Result<Arc<Recent>, ApiError> {
        let began = Instant::now();
        let recent = self.status(caller).await?;
        let expected = self.status.scrapes.lock().await.record(began);
        if let Some(span) = expected.filter(|_| recent.took > SLOW) {
            let (site, due) = (self.clone(), began + span.saturating_sub(recent.took + EARLY));
            tokio::spawn(async move {
                tokio::time::sleep_until(due.into()).await;
                // The scrape itself reports an error.
                drop(site.recent_status().await);
            });
        }
        Ok(recent)
    }

    async fn recent_status(&self) -> Result<Arc<Recent>, ApiError> {
        let call = Call::Status(StatusRequest::default());
        let mut cached = self.status.recent.lock().await;
        let began = Instant::now();
        if let Some(recent) = cached.as_ref().filter(|it| began < it.good_until) {
            return Ok(recent.clone());
        }
        let json = self
            .service
            .call(&asker("http", false, Rights::Role(Role::Viewer)), call)
            .await?
            .document()?
            .json;
        let document: StatusDocument = serde_json::from_slice(json.as_bytes())
            .map_err(|error| ApiError::internal(error.to_string()))?;
        let took = began.elapsed();
        let good_until = Instant::now() + (took * 4).clamp(AGE, LONGEST_AGE);
        Ok(cached
            .insert(Arc::new(Recent { document, json: json.into(), good_until, took }))
            .clone())
    }

    /// The next status shows the change that a client has just made.
    pub(super) async fn forget_status(&self) {
        *self.status.recent.lock().await = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scrapes_of_one_or_two_regular_clients_are_expected_and_those_of_a_flood_are_not() {
        let start = Instant::now();
        let expected = |times_ms: [u64; 4]| {
            let mut scrapes = Scrapes::default();
            times_ms.map(|at| {
                let span = scrapes.record(start + Duration::from_millis(at))?;
                Some(at + span.as_millis() as u64)
            })
        };
        assert_eq!(expected([0, 15_000, 30_000, 45_000]), [None, None, Some(60_000), Some(75_000)]);
        assert_eq!(expected([0, 4000, 15_000, 19_000]), [None, None, Some(30_000), Some(34_000)]);
        assert_eq!(expected([0, 10, 20, 30]), [None; 4]);
    }
}
