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
        desk::Desk,
        document::StatusDocument,
        pb::StatusRequest,
        service::{ApiError, Asker, Call, asker},
    },
    tls::Rights,
};

/// A status is reused for this long, or for four times as long as it took to make.
const AGE: Duration = Duration::from_millis(250);
const LONGEST_AGE: Duration = Duration::from_secs(2);

/// The codes of the forecasts, in their order.
pub(super) const FAULTS: [&str; 3] = ["process", "process_and_leader", "host"];

pub(super) struct Recent {
    pub(super) document: StatusDocument,
    pub(super) json: Bytes,
    good_until: Instant,
}

#[derive(Default)]
pub(super) struct Cache(Mutex<Option<Arc<Recent>>>);

impl<D: Desk> Site<D> {
    pub(super) async fn status(&self, caller: &Asker) -> Result<Arc<Recent>, ApiError> {
        let call = Call::Status(StatusRequest::default());
        self.service.authorize(caller, &call)?;
        let mut cached = self.status.0.lock().await;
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
        let mut document: StatusDocument =
            serde_json::from_str(&json).map_err(|error| ApiError::internal(error.to_string()))?;
        // A leader of version 0.1 sends the same forecasts without their codes.
        for cluster in &mut document.clusters {
            for (forecast, code) in
                cluster.forecasts.iter_mut().zip(FAULTS).filter(|(it, _)| it.code.is_empty())
            {
                forecast.code = code.into();
            }
        }
        let good_until = Instant::now() + (began.elapsed() * 4).clamp(AGE, LONGEST_AGE);
        Ok(cached.insert(Arc::new(Recent { document, json: json.into(), good_until })).clone())
    }

    /// The next status shows the change that a client has just made.
    pub(super) async fn forget_status(&self) {
        *self.status.0.lock().await = None;
    }
}
