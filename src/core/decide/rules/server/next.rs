//! The answer to "what happens next to this server?". The leader acts on it, and status prints it. Nothing here is stored.

use crate::{
    model::{Discard, GtidSet, Rejoin, StepKind, advice::Goal},
    state::Command,
};

#[derive(Clone, Debug, PartialEq)]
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
    /// The leader proposes this command.
    Propose(Goal, Box<Command>),
    /// The managers go on with the goal after this event, without an operator.
    Wait(Awaited, Goal),
    /// Nothing happens until an operator acts.
    NeedsOperator(Cause),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Awaited {
    /// A probe or an audit that is newer than the last change.
    Probe,
    /// The server's host does not answer.
    Host,
    /// The managers or its host have started its mysqld.
    Start,
    /// A step on the server is running.
    Step,
    /// MariaDB's rewind needs another server that answers.
    OtherServer,
    /// The primary does not answer, or takes no writes.
    Primary,
    /// A failover or a switchover is running.
    Attempt,
    /// A routine is running, and the server is drained.
    Routine,
    /// A majority has not voted the primary down.
    Votes,
    /// The primary refuses connections, and the votes or the replicas do not show its end yet.
    Verdict,
    /// Another server does not replicate yet.
    Healing,
    /// The pause between two passes of `conclave verify`.
    Pause,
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
    /// Its mysqld runs, and does not answer.
    Mute,
    /// Its host does not answer either.
    HostLost,
    /// An operator has stopped its unit while it was the primary.
    Stopped,
    /// The managers take it back only after `conclave rejoin`.
    NoRequest,
    /// The managers would copy it, and a check refuses that.
    CopyRefused,
    /// An operator has stopped its replication threads.
    ThreadsStopped,
    /// A person holds its applier.
    Held,
    /// Its applier has failed on a transaction.
    ApplierError,
    /// Its applier cannot read the relay log, and the primary still has those transactions.
    RelayLog,
    /// Its receiver does not reach the running source.
    CutOff,
    /// The primary does not answer the managers, and a replica receives from it.
    Unheard,
    /// A rotation of the primary's binlog blocks the waiting commits.
    Rotation,
    /// Only SIGKILL ends its waiting commits without an OK, and it has no `ssh` login.
    Unfenced,
    /// The new primary is down, and the open failover cannot choose another one.
    DeadEnd,
    /// The managers begin no comparison of its rows.
    Uncompared,
    /// The managers do not end the last-failover interval early.
    Interval,
    /// No command of Conclave repairs it. Its problem has the remedy.
    ByHand,
}

impl Next {
    /// Whether the leader does something.
    pub(crate) fn is_action(&self) -> bool {
        !matches!(self, Self::InService | Self::Wait(..) | Self::NeedsOperator(_))
    }

    /// The purpose of the managers' work. `None`: they do nothing.
    pub(crate) fn goal(&self) -> Option<Goal> {
        use StepKind::*;
        Some(match self {
            Self::InService | Self::NeedsOperator(_) => return None,
            Self::Wait(_, goal) | Self::Propose(goal, _) => *goal,
            Self::Ask(it) if it.discard == Discard::Nothing => Goal::Start,
            Self::Ask(_) => Goal::Copy,
            Self::Quarantine(_) | Self::Tolerate(_) => Goal::Examine,
            Self::Run(step) | Self::Retry(step) => match step {
                StartServer => Goal::Start,
                Rebuild { .. } => Goal::Copy,
                Examine { .. } | SaveExtra { .. } => Goal::Examine,
                Follow { .. } | Overtake => Goal::Replicate,
                OpenForWrites { .. } | Reopen { .. } => Goal::Open,
                MakeReadOnly | Fence { .. } => Goal::Close,
                Wake | MakeRoom => Goal::Release,
                TakeVip { .. } | DropVips { .. } => Goal::MoveVip,
                _ => Goal::Repair,
            },
        })
    }

    /// This answer, if it rests on a probe that is older than the last step. A cause that is on record stays.
    pub(crate) fn after_probe(self) -> Self {
        match self {
            Self::Wait(..)
            | Self::NeedsOperator(Cause::Paused | Cause::Drained | Cause::NoRequest) => self,
            _ => Self::Wait(Awaited::Probe, self.goal().unwrap_or(Goal::Check)),
        }
    }

    /// The command that the leader proposes.
    pub(crate) fn proposal(self) -> Option<Command> {
        let Self::Propose(_, command) = self else { return None };
        Some(*command)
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
