//! The answer to "what happens next to this server?". The leader acts on it, and status prints it. Nothing here is stored.

use crate::model::{GtidSet, Rejoin, StepKind};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    /// The server needs nothing.
    InService,
    /// The leader runs this repair task.
    Run(StepKind),
    /// The same for a task that has failed repeatedly.
    Retry(StepKind),
    Quarantine(GtidSet),
    /// The server's errant transactions go on record, so that it may replicate with them.
    Tolerate(GtidSet),
    /// The leader makes the request of `conclave rejoin`.
    Ask(Rejoin),
    /// This ends without an operator.
    Wait(Awaited),
    /// Nothing happens until an operator acts.
    NeedsOperator(Cause),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Awaited {
    /// A probe or an audit that is newer than the last change.
    Probe,
    /// The server's host does not answer.
    Host,
    /// The managers have started its mysqld.
    Start,
    /// A step on the server is running.
    Step,
    /// MariaDB's rewind needs another server that answers.
    OtherServer,
    /// The primary does not answer, or takes no writes.
    Primary,
    /// A failover or a switchover is running.
    Attempt,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// Another manager has the cluster, or this group only watches it.
    NotOwn,
    Paused,
    /// The server is drained or set aside.
    Drained,
    /// Its mysqld does not answer, and the managers do not start it.
    Down,
    /// An operator has stopped its unit while it was the primary.
    Stopped,
    /// The managers take it back only after `conclave rejoin`.
    NoRequest,
    /// The managers would copy it, and a check refuses that.
    CopyRefused,
    /// An operator has stopped its replication threads.
    ThreadsStopped,
    /// A replication thread has stopped with an error.
    ThreadError,
    /// No command of Conclave repairs it. Its problem has the remedy.
    ByHand,
}

impl Next {
    /// Whether the leader does something.
    pub(crate) fn is_action(&self) -> bool {
        !matches!(self, Self::InService | Self::Wait(_) | Self::NeedsOperator(_))
    }

    /// The first action of the two. Without one, the reason of `self` stays.
    pub(crate) fn or(self, other: impl FnOnce() -> Self) -> Self {
        if self.is_action() {
            return self;
        }
        Some(other()).filter(Self::is_action).unwrap_or(self)
    }

    /// [`Next::or`] for a task.
    pub(crate) fn or_run(self, goal: impl FnOnce() -> Option<StepKind>) -> Self {
        self.or(|| goal().map_or(Self::InService, Self::Run))
    }
}
