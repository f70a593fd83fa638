//! Asks for votes while a slow disk still saves the candidate's own vote.
//!
//! openraft asks only afterwards. Until then the voters grant other managers' pre-votes too, so nearly every election
//! among five managers would have two candidates, and many would split the votes.
//!
//! The answers are discarded. openraft asks again once the candidate's vote is durable, each voter compares the logs
//! again, and only those answers count. A candidate that crashes in between has merely used up a term.

use std::{sync::Arc, time::Duration};

use futures::future::join_all;
use tokio::time::{sleep, timeout};

use crate::{
    network::Peers,
    status::metrics,
    store::{Ledger, record},
    types::{Raft, VoteRequest},
};

/// A vote that is saved within this time needs no early request.
const QUICK: Duration = Duration::from_millis(5);

/// Never returns. `within` limits each call.
pub(super) async fn run(raft: Raft, log: Arc<dyn Ledger>, peers: Peers, within: Duration) {
    loop {
        log.meter().vote_begins().await;
        sleep(QUICK).await;
        if !log.meter().is_voting() {
            continue;
        }
        let (points, seen) = (log.points(), metrics(&raft));
        let own = points.vote.filter(|vote| !vote.committed && vote.leader_id.voted_for == seen.id);
        let Some(vote) = own else { continue };
        let request = record::json(&VoteRequest::new(vote, points.last));
        let members = seen.membership_config.membership();
        let (peers, request) = (&peers, &request);
        let ask = |id| async move {
            let peer = peers.peer(id, &members.get_node(&id)?.addr);
            let mut client = peer.client().ok()?;
            timeout(within, client.vote(peer.packet(request.clone()))).await.ok()
        };
        join_all(members.voter_ids().filter(|id| *id != seen.id).map(ask)).await;
    }
}
