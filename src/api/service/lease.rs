//! Leases of guarded servers, on the leader (docs/internals/fence-proofs.md).

use conclave_core::{
    model::{ClusterName, Epoch, Guard, Lease, ServerName},
    state::{Command, GroupState, Word},
};

use super::{Service, error::ApiError};
use crate::api::{
    handle::ManagerHandle,
    pb::{self, LeaseReply, LeaseRequest},
};

impl<D: ManagerHandle> Service<D> {
    /// Answers a guard. The guard is recorded first, and then gets its lease.
    pub(super) async fn lend(&self, ask: LeaseRequest) -> Result<LeaseReply, ApiError> {
        let (cluster, server) =
            (ClusterName::from(ask.cluster.as_str()), ServerName::from(ask.server.as_str()));
        self.known(&cluster)?;
        let guard = read(&ask.guard)?;
        let group = self.handle.group();
        let is_stored = group.format >= GroupState::CHECKS_PREMISES;
        let guard =
            guard.map(|guard| Guard { keeps_waits: guard.keeps_waits && is_stored, ..guard });
        let agreed = group.cluster(&cluster).map_err(|it| ApiError::not_found(it.to_string()))?;
        let Some(member) = agreed.members.get(&server) else {
            let text = format!("cluster {cluster} has no server {server}");
            return Err(ApiError::not_found(text));
        };
        let is_known = member.guard == guard;
        let word = match &guard {
            Some(guard) => agreed.lease_for(&server, guard),
            None => agreed.lease_of(&server),
        };
        let word = match (word, &guard) {
            (Word::Held, Some(_)) => {
                if !is_known {
                    let (cluster, server) = (cluster.clone(), server.clone());
                    self.propose(Command::Guard { cluster, server, guard, stopped: None }).await?;
                }
                self.handle.grant(&cluster, &server).await.map_err(ApiError::unavailable)?
            }
            // Always commit this. This manager may no longer lead, and its copy of the state may be out of date.
            (Word::Held | Word::Unwanted, None) => {
                let (cluster, server) = (cluster.clone(), server.clone());
                let stopped = Some(ask.stopped).filter(|run| !run.is_empty());
                self.propose(Command::Guard { cluster, server, guard, stopped }).await?;
                word
            }
            (Word::ShutOut { epoch }, _) => {
                let run = |guard: &Option<Guard>| guard.as_ref().map(|guard| guard.run.clone());
                if run(&member.guard) == run(&guard) && ask.closed_in.map(Epoch) == Some(epoch) {
                    let (cluster, server) = (cluster.clone(), server.clone());
                    let lapse = Command::Lapse { cluster, epoch, server, at_us: None };
                    // A rejection is harmless: the expiry is already recorded, or no longer matters.
                    let told = self.propose(lapse).await;
                    told.inspect_err(|status| tracing::debug!("{}", status.message.as_str())).ok();
                }
                word
            }
            (Word::Former, _) | (Word::Unwanted, Some(_)) => word,
        };
        let (word, epoch) = match word {
            Word::Held => (pb::Word::Held, None),
            Word::ShutOut { epoch } => (pb::Word::ShutOut, Some(epoch.0)),
            Word::Former => (pb::Word::ShutOut, None),
            Word::Unwanted => (pb::Word::Unwanted, None),
        };
        let charge = serde_json::to_string(&agreed.charge(&server));
        let charge = charge.map_err(|error| ApiError::internal(error.to_string()))?;
        // Read the state again. A step that has meanwhile begun to make the server writable has taken its guard off the
        // record.
        let may_be_open =
            self.handle.group().clusters.get(&cluster).is_none_or(|it| it.is_primary(&server));
        Ok(LeaseReply { word: word.into(), epoch, charge, may_be_open, passed_on: false })
    }
}

fn read(guard: &str) -> Result<Option<Guard>, ApiError> {
    if guard.is_empty() {
        return Ok(None);
    }
    let guard: Guard = serde_json::from_str(guard).map_err(|error| {
        ApiError::invalid_argument(format!(
            "this manager's version cannot read the guard's request: {error}"
        ))
    })?;
    let Lease(length) = guard.lease;
    match Lease::SECONDS.contains(&(length.0 / 1000)) {
        true => Ok(Some(guard)),
        false => {
            let (least, most) = (Lease::SECONDS.start(), Lease::SECONDS.end());
            Err(ApiError::invalid_argument(format!(
                "a lease must last {least} to {most} s, found {length}"
            )))
        }
    }
}
