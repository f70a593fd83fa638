//! Proves that a manager's copy of the replicated state is current, on a follower too.
//!
//! Heartbeats are no such proof. They also come from a leader that has lost its majority, and they reach a follower
//! that is still replaying old entries.
//! **Source:** Ongaro, "Consensus: Bridging Theory and Practice", section 6.4.

use std::time::Duration;

use tokio::time::timeout;

use super::Node;
use crate::store::record;

impl Node {
    /// Returns `true` once [`Self::state`] holds every entry that was committed before this call. `false`: no leader
    /// with a majority confirmed that in time.
    pub async fn catch_up(&self, within: Duration) -> bool {
        let Some(leader) = self.leader() else { return false };
        if leader.id == self.id() {
            return self.confirm_leadership(within).await.is_ok();
        }
        let follow = async {
            let peer = self.inner.peers.peer(leader.id, &leader.addr);
            let answer = peer.client().ok()?.read_index(peer.packet(record::json(&()))).await;
            let index: u64 = serde_json::from_slice(&answer.ok()?.into_inner().payload).ok()?;
            let wait = self.inner.raft.wait(None);
            wait.applied_index_at_least(Some(index), "catch up").await.ok()
        };
        matches!(timeout(within, follow).await, Ok(Some(_)))
    }
}
