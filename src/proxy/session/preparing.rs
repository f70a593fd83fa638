//! Takes an idle session off the primary before a switchover holds the working ones. The pause then does not grow with a pool.

use std::time::Duration;

use conclave_core::model::Epoch;

use super::{End, Session};
use crate::{
    backend::Backend,
    route::{Port, Route, Standing},
};

/// A session that has worked more recently would have to log in on the old primary again at once.
pub(super) const RESTING: Duration = Duration::from_millis(100);

impl Session<'_> {
    /// Returns early for a command or a new route.
    pub(super) async fn prepare(&mut self, route: &Route, epoch: Epoch) -> Result<(), End> {
        let shared = self.shared;
        let is_resting = self.port == Port::Writer
            && self.standing(route) == Some(Standing::Serving)
            && self.idle_since.elapsed() >= RESTING
            && !self.is_busy()
            && !self.state.may_hide_lock()
            && self.state.unmovable().is_none();
        if is_resting {
            let _turn = tokio::select! {
                biased;
                read = self.client.fill() => return read.map_err(|_| End::Left),
                _ = self.routes.changed() => return Ok(()),
                turn = shared.preparing.acquire() => turn,
            };
            match self.capture().await {
                Ok(()) if !self.state.is_captured() => _ = self.entry.set(self.activity()),
                Err(fault) if !fault.is_outage() => return Err(End::Lost(fault)),
                Ok(()) | Err(_) => self
                    .detach()
                    .map_err(|it| End::Lost(it.into()))?
                    .into_iter()
                    .for_each(Backend::quit),
            }
        }
        self.prepared = Some(epoch);
        self.entry.set_prepared(epoch);
        Ok(())
    }
}
