//! The record of the alerts that each receiver has got.

use super::{ClusterState, Reply, apply::Applied};
use crate::model::{Rejection, alert::Alerted};

impl ClusterState {
    pub(super) fn note_alert(
        &mut self,
        receiver: String,
        before: Option<Alerted>,
        alerted: Alerted,
    ) -> Applied {
        let is_defined = self.definition.recipients().any(|it| it.name() == receiver);
        if !is_defined || self.alerted.get(&receiver) != before.as_ref() {
            let why = format!("the record of the alerts to {receiver} has changed");
            return Err(Rejection::NotNow { why });
        }
        self.alerted.insert(receiver, alerted);
        Ok(Reply::Ok)
    }

    /// A receiver that returns to the configuration later is a new one.
    pub(super) fn forget_removed_receivers(&mut self) {
        let names: Vec<String> = self.definition.recipients().map(|it| it.name()).collect();
        self.alerted.retain(|name, _| names.contains(name));
    }
}
