//! Follows the managers' own change of a server's identity.

use super::{ClusterState, Member, Reply, Standing, apply::Applied};
use crate::model::{
    Rejection, ServerName, StepKind,
    identity::{self, Renewal},
    rewind::{Rewind, RewindTask},
};

impl ClusterState {
    /// Takes the UUID with which a server has started. The rest of its record stays, because its data is the same.
    pub(super) fn renew_identity(&mut self, server: &ServerName, uuid: String) -> Applied {
        let is_primary = self.is_primary(server);
        let member = self.member_mut(server)?;
        if is_primary || !member.uuid.as_ref().is_some_and(|it| identity::is_successor(&uuid, it)) {
            let why = format!("{uuid} is not the next identity of the replica {server}");
            return Err(Rejection::NotNow { why });
        }
        (member.uuid, member.renewal) = (Some(uuid), None);
        Ok(Reply::Ok)
    }
}

impl Member {
    /// Notes a repair task that begins.
    pub(super) fn begin_renewal(&mut self, goal: &StepKind) {
        if self.is_renewed_by(goal) {
            self.renewal = Some(Renewal::Begun);
        }
    }

    /// Notes a repair task that has succeeded, before the server's standing changes.
    pub(super) fn follow_renewal(&mut self, goal: &StepKind) {
        if self.is_renewed_by(goal) {
            self.renewal = Some(Renewal::Written);
        }
        let proved = match (goal, &self.standing, &self.way_back.rewind) {
            (StepKind::Rebuild { .. }, standing, _) => {
                // A rebuild hook may have put the old `auto.cnf` back.
                self.renewal = self.renewal.map(|_| Renewal::Begun);
                let Standing::Quarantined { findings: Some(found), .. } = standing else { return };
                &found.proved
            }
            // The server has no errant transaction, so InnoDB has rolled the whole tail back.
            (StepKind::Follow { .. }, _, Some(Rewind::Cut { tail, .. })) => &tail.gtids,
            (_, _, _) => return,
        };
        let uuid = self.uuid.as_deref().unwrap_or_default();
        let earlier = proved.of_history(uuid).minus(&proved.of_origins(&[uuid]));
        self.discarded = self.discarded.union(&earlier);
    }

    /// A task is out of date once mysqld has started with its UUID.
    fn is_renewed_by(&self, goal: &StepKind) -> bool {
        matches!(goal, StepKind::Rewind { task: RewindTask::RenewIdentity { uuid } }
            if self.uuid.as_ref().is_some_and(|it| identity::is_successor(uuid, it)))
    }
}
