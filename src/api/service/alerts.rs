//! The questions that a manager's alerts ask of the group.

use std::time::Duration;

use conclave_core::state::Role;
use futures::future::join_all;
use tokio::time::timeout;

use super::{Answer, Call, Service, asker};
use crate::{
    api::{
        document::{ClusterListDocument, StatusDocument},
        handle::ManagerHandle,
        pb::{ClusterListRequest, StatusRequest},
    },
    tls::Rights,
};

/// A manager without a leader waits for an election before it answers.
const ANSWER: Duration = Duration::from_secs(4);

impl<D: ManagerHandle> Service<D> {
    /// The leader's status of all clusters.
    pub(crate) async fn complete_status(&self) -> Option<StatusDocument> {
        let me = asker("alerts", false, Rights::Role(Role::Viewer));
        let answer = self.call(&me, Call::Status(StatusRequest::default())).await;
        let json = answer.and_then(Answer::document).ok()?.json;
        serde_json::from_slice::<StatusDocument>(json.as_bytes()).ok().filter(|it| it.is_complete)
    }

    /// Whether this manager reports that it reaches no majority. A leader does, because its followers cannot tell.
    /// Another voter does unless it reaches one with a lower id, which then reports or has a leader.
    pub(crate) async fn speaks_for_minority(&self) -> bool {
        let (raft, me) = (self.handle.raft(), self.handle.me());
        if self.handle.leader().is_some_and(|it| it.id == me) {
            return true;
        }
        let caller = &Some(asker("manager", false, Rights::Manager).passed_on());
        let asked = raft.voters.iter().filter(|(id, _)| **id < me).map(|(_, it)| async move {
            let call = Call::ClusterList(ClusterListRequest { caller: caller.clone() });
            let answer = timeout(ANSWER, self.peers.pass(&it.addr, call)).await.ok()?.ok()?;
            serde_json::from_str::<ClusterListDocument>(&answer.document().ok()?.json).ok()
        });
        // A manager that has lost its data knows no cluster, and reports nothing.
        let answers = join_all(asked).await;
        raft.voters.contains_key(&me) && answers.iter().flatten().all(|it| it.clusters.is_empty())
    }
}
