//! Finds the manager that answers a call, and passes the call on.

use std::time::Duration;

use futures::future::BoxFuture;
use tokio::time::Instant;

use super::{
    Service,
    call::{Answer, Asker, Call, Route},
    error::ApiError,
    follow::Follow,
};
use crate::api::{
    handle::ManagerHandle,
    pb::{FailoverRequest, LeaseReply, SwitchoverRequest},
};

/// How long a call waits for a leader with a majority behind it.
pub(super) const PATIENCE: Duration = Duration::from_secs(2);

/// Pause between two checks for a leader.
pub(super) const PAUSE: Duration = Duration::from_millis(25);

/// The transport to the other managers.
pub trait Peers: Send + Sync + 'static {
    /// Makes a call to the manager at `host:port`.
    fn pass<'a>(&'a self, address: &'a str, call: Call)
    -> BoxFuture<'a, Result<Answer, PeerError>>;
}

/// Why another manager gave no answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeerError {
    /// The call was not sent.
    Unreachable(String),
    /// The connection broke after the call was sent.
    Lost,
    /// The manager answered with an error.
    Answered(ApiError),
}

pub(super) enum Routed {
    Answered(Answer),
    /// This manager answers. `notice` says why the leader does not, if that matters to the reader.
    Here {
        notice: String,
    },
}

/// Why the leader gave no answer.
enum NoAnswer {
    NoLeader(ApiError),
    Lost,
    Refused(ApiError),
}

impl<D: ManagerHandle> Service<D> {
    pub(super) async fn route(&self, asker: &Asker, call: &Call) -> Result<Routed, ApiError> {
        let route = call.route();
        let here = || Ok(Routed::Here { notice: String::new() });
        if route == Route::Here {
            return here();
        }
        let partial = |why: &str| {
            Ok(Routed::Here {
                notice: format!(
                    "{why}; this is only the local view of manager {}",
                    self.handle.me()
                ),
            })
        };
        let first = self.handle.leader();
        let mut answer = self.ask_leader(asker, call).await;
        // A question changes nothing, so it can wait for the successor of a leader that was lost meanwhile.
        let is_lost = match &answer {
            Err(NoAnswer::Lost) => true,
            Err(NoAnswer::NoLeader(_)) => first.is_some() && first != self.handle.leader(),
            Ok(_) | Err(NoAnswer::Refused(_)) => false,
        };
        if is_lost && route == Route::LeaderOrOwnProbes {
            answer = self.ask_leader(asker, call).await;
        }
        match (answer, route) {
            (Ok(Some(answer)), _) => Ok(Routed::Answered(answer)),
            (Ok(None), _) | (Err(_), Route::LeaderOrOwnState) => here(),
            (Err(NoAnswer::Lost), Route::LeaderOrOwnProbes) => {
                partial("the leader does not answer")
            }
            (Err(NoAnswer::NoLeader(error)), Route::LeaderOrOwnProbes) => partial(&error.message),
            (Err(NoAnswer::Lost), _) => Err(ApiError::unknown(
                "the leader was lost before it answered, so the request may or may not have been \
                 carried out; check conclave status before you run the command again",
            )),
            (Err(NoAnswer::NoLeader(error) | NoAnswer::Refused(error)), _) => Err(error),
        }
    }

    /// Waits a little for an election. `None`: this manager leads.
    async fn ask_leader(&self, asker: &Asker, call: &Call) -> Result<Option<Answer>, NoAnswer> {
        let deadline = Instant::now() + PATIENCE;
        let mut unreachable = None;
        loop {
            match self.handle.leader() {
                Some(leader) if leader.id == self.handle.me() && self.hears_quorum() => {
                    return Ok(None);
                }
                Some(leader) if leader.id == self.handle.me() => {}
                Some(_) if asker.is_forwarded => {
                    let moved = "leadership moved to another manager during the request; run the \
                         command again";
                    return Err(NoAnswer::NoLeader(ApiError::aborted(moved)));
                }
                Some(leader) if !leader.addr.is_empty() => {
                    match self.pass(&leader.addr, call).await {
                        Ok(answer) => return Ok(Some(answer)),
                        Err(PeerError::Unreachable(why)) => unreachable = Some((leader.id, why)),
                        Err(PeerError::Lost) => return Err(NoAnswer::Lost),
                        Err(PeerError::Answered(error)) => return Err(NoAnswer::Refused(error)),
                    }
                }
                Some(_) | None => {}
            }
            // A manager that is in no group finds no leader by waiting.
            if Instant::now() >= deadline || self.handle.raft().group.is_none() {
                return Err(NoAnswer::NoLeader(ApiError::unavailable(self.no_leader(unreachable))));
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn pass(&self, leader: &str, call: &Call) -> Result<Answer, PeerError> {
        Ok(match (self.peers.pass(leader, call.clone()).await?, call) {
            (Answer::Lease(lease), _) => Answer::Lease(LeaseReply { passed_on: true, ..lease }),
            (
                Answer::Progress(updates),
                Call::Failover(FailoverRequest { cluster, .. })
                | Call::Switchover(SwitchoverRequest { cluster, .. }),
            ) => Follow::relay(self.handle.clone(), cluster.as_str().into(), updates),
            (answer, _) => answer,
        })
    }

    /// Waits until this manager's copy of the replicated state has every change that was committed before this call.
    ///
    /// # Errors
    /// No leader with a majority has answered.
    pub async fn catch_up(&self) -> Result<(), ApiError> {
        let deadline = Instant::now() + PATIENCE;
        while !self.handle.catch_up(PATIENCE / 2).await {
            if Instant::now() >= deadline {
                return Err(ApiError::unavailable(self.no_leader(None)));
            }
            tokio::time::sleep(PAUSE).await;
        }
        Ok(())
    }

    /// Whether this manager has had recent contact with a leader, or leads and reaches a majority.
    pub fn has_leader(&self) -> bool {
        self.handle.leader().is_some_and(|it| it.id != self.handle.me() || self.hears_quorum())
    }

    /// Whether a majority has answered this leader recently. Otherwise it may no longer be the leader.
    fn hears_quorum(&self) -> bool {
        let status = self.handle.raft();
        status.voters.len() < 2 || status.quorum_ack.is_some_and(|age| age < PATIENCE)
    }

    fn no_leader(&self, unreachable: Option<(u64, String)>) -> String {
        let status = self.handle.raft();
        if status.group.is_none() {
            return format!(
                "manager {} is not in a group yet; create one with: conclave group init",
                self.handle.me()
            );
        }
        if let Some((id, error)) = unreachable {
            return format!(
                "manager {id} is the leader, and this manager cannot reach it: {error}"
            );
        }
        format!(
            "no quorum: manager {} found no leader that reaches a majority within {} s; {} of {} \
             managers have to be up and reach each other",
            self.handle.me(),
            PATIENCE.as_secs(),
            conclave_core::model::majority(status.voters.len()),
            status.voters.len()
        )
    }
}
