//! The messages whose form openraft has changed. Managers of every release exchange them in these forms.

use openraft::raft::{AppendError, AppendResult};

use super::types::{AppendRequest, AppendResponse, LogId, TypeConfig};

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

#[cfg(test)]
mod tests {
    use openraft::testing::log_id;

    use super::*;
    use crate::types::Vote;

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
}
