//! Lets the notice of a commit travel with the next entries.
//!
//! After each commit, openraft sends every follower a request without entries, and the next entries wait for its answer. In
//! a failover nearly every commit leads to the next proposal at once, so each entry would take two round trips. A later
//! request has the same or a higher commit index, and its answer acknowledges all earlier requests, so it can replace
//! the notice.

use std::time::Duration;

use futures::{Stream, StreamExt, stream};
use openraft::EntryPayload;
use tokio::time::timeout;

use crate::types::{AppendRequest, Entry};

/// How long a notice waits for the next request.
const WAIT: Duration = Duration::from_millis(3);

/// The requests for one follower, without the notices that another request follows at once.
///
/// A notice waits only if the last entries were commands. A leader that removes itself ends the stream at that commit,
/// and the follower would learn of the commit only from the next leader.
pub(crate) fn merge(
    requests: impl Stream<Item = AppendRequest> + Unpin,
) -> impl Stream<Item = AppendRequest> {
    stream::unfold((requests.fuse(), false), |(mut requests, mut may_wait)| async move {
        let mut request = requests.next().await?;
        if may_wait
            && request.entries.is_empty()
            && let Ok(Some(next)) = timeout(WAIT, requests.next()).await
        {
            request = next;
        }
        if !request.entries.is_empty() {
            may_wait = request.entries.iter().all(is_command);
        }
        Some((request, (requests, may_wait)))
    })
}

fn is_command(entry: &Entry) -> bool {
    matches!(entry.payload, EntryPayload::Normal(_))
}

#[cfg(test)]
mod tests {
    use openraft::{Membership, testing::log_id};
    use tokio::time::{Instant, sleep_until};

    use super::*;
    use crate::types::{Command, TypeConfig, Vote};

    #[derive(Clone, Copy)]
    enum Kind {
        Command,
        Membership,
        Notice,
    }

    /// Takes the millisecond at which each request is ready. Returns when each one was ready, and when it was sent.
    async fn sent(script: &[(u64, Kind)]) -> Vec<(u64, u128)> {
        let began = Instant::now();
        let requests = stream::iter(script).then(|&(ms, kind)| async move {
            sleep_until(began + Duration::from_millis(ms)).await;
            let payload = match kind {
                Kind::Command => Some(EntryPayload::Normal(Command::Upgrade { format: 1 })),
                Kind::Membership => Some(EntryPayload::Membership(Membership::default())),
                Kind::Notice => None,
            };
            let log_id = log_id::<TypeConfig>(1, 1, ms);
            AppendRequest {
                vote: Vote::new_committed(1, 1),
                prev_log_id: None,
                entries: payload.map(|payload| Entry { log_id, payload }).into_iter().collect(),
                leader_commit: Some(log_id),
            }
        });
        let times =
            |it: AppendRequest| (it.leader_commit.unwrap().index, began.elapsed().as_millis());
        merge(Box::pin(requests)).map(times).collect().await
    }

    #[tokio::test(start_paused = true)]
    async fn entries_replace_the_notice_before_them_and_are_never_replaced() {
        let script =
            [(0, Kind::Command), (1, Kind::Notice), (2, Kind::Command), (3, Kind::Command)];
        assert_eq!(sent(&script).await, [(0, 0), (2, 2), (3, 3)]);
    }

    #[tokio::test(start_paused = true)]
    async fn notice_is_sent_alone_after_its_wait_or_at_the_end_of_the_stream() {
        let script =
            [(0, Kind::Command), (1, Kind::Notice), (9, Kind::Command), (10, Kind::Notice)];
        assert_eq!(sent(&script).await, [(0, 0), (1, 4), (9, 9), (10, 10)]);
    }

    #[tokio::test(start_paused = true)]
    async fn first_request_and_notice_of_a_membership_change_do_not_wait() {
        let script = [
            (0, Kind::Notice),
            (1, Kind::Command),
            (2, Kind::Membership),
            (3, Kind::Notice),
            (4, Kind::Command),
        ];
        assert_eq!(sent(&script).await, [(0, 0), (1, 1), (2, 2), (3, 3), (4, 4)]);
    }
}
