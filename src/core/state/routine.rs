//! The commands of routine jobs: pauses and drains that expire, changes that the cluster file lacks, and the switch to GTIDs.

use serde::{Deserialize, Serialize};

use super::{ClusterState, Reply, apply::Applied};
use crate::model::{Epoch, GtidSet, Rejection, ServerName};

/// A change of a server's entry that a command has made. The operator's cluster file may still lack it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Amendment {
    /// The last version of the configuration without the change.
    pub after: u64,
    /// The server's replication account before `conclave cluster harden`; `None`: `conclave server add` has added the server.
    pub former_account: Option<String>,
}

impl ClusterState {
    /// Whether a pause or a drain has reached its end. An attempt keeps its drained servers until it is over.
    pub fn has_expired(&self, wall_ms: u64) -> bool {
        let drains = self.members.values().map(|it| it.drain_ends_ms);
        self.attempt.is_none()
            && drains.chain([self.pause_ends_ms]).flatten().any(|it| it <= wall_ms)
    }

    pub(super) fn expire(&mut self, server: Option<&ServerName>, at_wall_ms: u64) -> Applied {
        let end = match server {
            None => self.pause.is_some().then_some(&mut self.pause_ends_ms),
            Some(server) => {
                let member = self.member_mut(server)?;
                member.left_out.is_some().then_some(&mut member.drain_ends_ms)
            }
        };
        let why = "there is no such pause or drain".to_owned();
        *end.ok_or(Rejection::NotNow { why })? = Some(at_wall_ms);
        Ok(Reply::Ok)
    }

    /// Unlike `conclave undrain`, the end of a drain does not accept a server that may have lost rows.
    pub(super) fn end_expired(&mut self, wall_ms: u64) -> Applied {
        self.no_attempt("ending a pause or a drain")?;
        if self.pause_ends_ms.take_if(|it| *it <= wall_ms).is_some() {
            self.pause = None;
        }
        for (name, member) in &mut self.members {
            if member
                .drain_ends_ms
                .take_if(|it| *it <= wall_ms)
                .and(member.left_out.clone())
                .is_some()
            {
                // A dump may still be loading.
                member.left_out = member.aside.map(|_| crate::model::Actor::Group);
                self.repairs.remove(name);
            }
        }
        Ok(Reply::Ok)
    }

    /// Positions in binary logs cannot be compared with GTIDs, so the record of the primary starts again.
    pub(super) fn adopt_gtids(&mut self, epoch: Epoch, executed: GtidSet) -> Applied {
        self.same_epoch(epoch)?;
        self.no_attempt("the switch to GTIDs")?;
        self.primary_terms.iter_mut().for_each(|primary_term| primary_term.base = executed.clone());
        self.mappings.clear();
        Ok(Reply::Ok)
    }
}
