//! Leases of guarded servers, on the leader (docs/internals/fence-proofs.md).

use std::collections::BTreeSet;

use conclave_core::{
    model::{Charge, ClusterName, Epoch, Guard, Lease, ServerName},
    state::{ClusterState, Command, Word},
};

use super::{Service, error::ApiError};
use crate::api::{
    handle::ManagerHandle,
    pb::{self, LeaseReply, LeaseRequest},
};

/// The most servers in one reply. The next question leaves out the hosts that the guard has ruled out.
const MOST_CHARGES: usize = 500;

impl<D: ManagerHandle> Service<D> {
    /// Answers a guard. The guard is recorded first, and then gets its lease.
    pub(super) async fn lend(&self, ask: LeaseRequest) -> Result<LeaseReply, ApiError> {
        let (cluster, server) =
            (ClusterName::from(ask.cluster.as_str()), ServerName::from(ask.server.as_str()));
        self.known(&cluster)?;
        let guard = read(&ask.guard)?;
        let group = self.handle.group();
        // A healthy primary keeps its lease in every format, but not every format stores this field.
        let is_stored = group.is_supported();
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
        self.lease_reply(&cluster, &server, word)
    }

    /// The servers among which the guard beside a manager finds those of its host.
    pub(super) fn charges(&self, ask: &LeaseRequest) -> Result<LeaseReply, ApiError> {
        let (group, others) = (self.handle.group(), BTreeSet::from_iter(&ask.other_hosts));
        let mut charges: Vec<Charge> = Vec::new();
        for cluster in group.clusters.values() {
            let servers = cluster.definition.servers.iter().filter(|it| !others.contains(&it.host));
            let servers = servers.filter(|it| wants_host_guard(cluster, &it.name, ""));
            charges.extend(servers.filter_map(|it| cluster.charge(&it.name)));
        }
        charges.truncate(MOST_CHARGES);
        let charge = serde_json::to_string(&charges);
        let charge = charge.map_err(|error| ApiError::internal(error.to_string()))?;
        Ok(LeaseReply { charge, ..LeaseReply::default() })
    }

    /// Answers the guard beside a manager. It shares that manager's passwords and certificate, and no proof rests on it.
    /// So it is recorded only while the managers must undo its action.
    pub(super) async fn answer_host(&self, ask: LeaseRequest) -> Result<LeaseReply, ApiError> {
        let (cluster, server) = (ClusterName(ask.cluster), ServerName::from(ask.server.as_str()));
        let guard = read(&ask.guard)?;
        let guard = guard.ok_or_else(|| ApiError::invalid_argument("the request has no guard"))?;
        // The state is read after a majority has confirmed this leader.
        let confirmed = self.handle.grant(&cluster, &server).await;
        let group = self.handle.group();
        let Some(agreed) = group.clusters.get(&cluster) else {
            return self.lease_reply(&cluster, &server, Word::Unwanted);
        };
        confirmed.map_err(ApiError::unavailable)?;
        let is_wanted = group.is_supported() && wants_host_guard(agreed, &server, &guard.run);
        let word = if is_wanted { agreed.lease_for(&server, &guard) } else { Word::Unwanted };
        let recorded = agreed.members.get(&server).and_then(|it| it.guard.as_ref());
        let is_outdated = match guard.has_closed {
            true => recorded != Some(&guard),
            false => recorded.is_some_and(|it| it.run == guard.run),
        };
        if word == Word::Held && is_outdated {
            let guard = Some(guard).filter(|it| it.has_closed);
            let (cluster, server) = (cluster.clone(), server.clone());
            self.propose(Command::Guard { cluster, server, guard, stopped: None }).await?;
        }
        self.lease_reply(&cluster, &server, word)
    }

    /// Reads the state again. A step that has meanwhile begun to make the server writable has taken its guard off the
    /// record, and so has a change of the mode.
    fn lease_reply(
        &self,
        cluster: &ClusterName,
        server: &ServerName,
        word: Word,
    ) -> Result<LeaseReply, ApiError> {
        let (word, epoch) = match word {
            Word::Held => (pb::Word::Held, None),
            Word::ShutOut { epoch } => (pb::Word::ShutOut, Some(epoch.0)),
            Word::Former => (pb::Word::ShutOut, None),
            Word::Unwanted => (pb::Word::Unwanted, None),
        };
        let group = self.handle.group();
        let agreed = group.clusters.get(cluster);
        let charge = serde_json::to_string(&agreed.and_then(|it| it.charge(server)));
        let charge = charge.map_err(|error| ApiError::internal(error.to_string()))?;
        let may_be_open = agreed.is_none_or(|it| it.is_primary(server));
        Ok(LeaseReply { word: word.into(), epoch, charge, may_be_open, passed_on: false })
    }
}

/// A server that has a guard of its own needs no second one.
fn wants_host_guard(cluster: &ClusterState, server: &ServerName, run: &str) -> bool {
    let is_free = |guard: &Guard| guard.run == run || guard.has_closed;
    cluster.definition.mode.counts_acks()
        && !cluster.definition.policy.watch_only
        && cluster.members.get(server).is_some_and(|it| it.guard.as_ref().is_none_or(is_free))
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
