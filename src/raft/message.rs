//! The messages whose form openraft has changed. Managers of every release exchange them in these forms.

use openraft::raft::{AppendError, AppendResult};
use serde::{Deserialize, Serialize};

use super::types::{AppendRequest, AppendResponse, LogId, TypeConfig, Vote, VoteRequest};

impl AppendResponse {
    /// `last` is the last entry of the request.
    pub(crate) fn of(result: AppendResult<TypeConfig>, last: Option<LogId>) -> Self {
        match result {
            Ok(stored) if stored == last => Self::Success,
            Ok(stored) => Self::PartialSuccess(stored),
            Err(AppendError::Conflict { log_id: _, hint: _ }) => Self::Conflict,
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(vote),
        }
    }

    /// `None`: the request cannot have this answer.
    pub(crate) fn for_request(self, request: &AppendRequest) -> Option<AppendResult<TypeConfig>> {
        Some(match self {
            Self::Success => Ok(request.last_log_id()),
            Self::PartialSuccess(stored) => Ok((request.prev_log_id..=request.last_log_id())
                .contains(&stored)
                .then_some(stored)?),
            Self::Conflict => {
                Err(AppendError::Conflict { log_id: request.prev_log_id?, hint: None })
            }
            Self::HigherVote(vote) => Err(AppendError::HigherVote(vote)),
        })
    }
}

/// A request for a vote. A manager of 0.2.2 or older reads only the flag. Its own request counts as an ordinary election,
/// so a transfer of the leadership to it may fail and cost one election timeout.
#[derive(Serialize, Deserialize)]
pub(crate) struct Candidacy {
    vote: Vote,
    last_log_id: Option<LogId>,
    leadership_transfer: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    leadership_transfer_from: Option<Vote>,
}

impl From<VoteRequest> for Candidacy {
    fn from(VoteRequest { vote, last_log_id, leadership_transfer_from }: VoteRequest) -> Self {
        let leadership_transfer = leadership_transfer_from.is_some();
        Self { vote, last_log_id, leadership_transfer, leadership_transfer_from }
    }
}

#[cfg(test)]
mod tests {
    use openraft::testing::log_id;

    use super::*;

    #[test]
    fn answer_that_does_not_fit_its_request_is_refused() {
        let at = |index| Some(log_id::<TypeConfig>(1, 1, index));
        let heartbeat = |prev_log_id| AppendRequest {
            vote: Vote::new_committed(1, 1),
            prev_log_id,
            entries: Vec::new(),
            leader_commit: None,
        };
        assert_eq!(
            AppendResponse::of(Ok(at(4)), at(4)).for_request(&heartbeat(at(4))),
            Some(Ok(at(4)))
        );
        assert_eq!(AppendResponse::PartialSuccess(at(5)).for_request(&heartbeat(at(4))), None);
        assert_eq!(AppendResponse::Conflict.for_request(&heartbeat(None)), None);
    }

    #[test]
    fn vote_for_a_transfer_has_the_old_flag_and_the_new_field() {
        let leadership_transfer_from = Some(Vote::new_committed(7, 2));
        let request =
            VoteRequest { leadership_transfer_from, ..VoteRequest::new(Vote::new(8, 3), None) };
        let sent = serde_json::to_value(Candidacy::from(request.clone())).unwrap();
        assert_eq!(sent["leadership_transfer"], true);
        assert_eq!(serde_json::from_value::<VoteRequest>(sent).unwrap(), request);
    }
}
