//! Decides when a manager probes a server next, and how. The manager and the simulator both follow this schedule.
//!
//! The input is the cluster's state, the result of the last probe, and the manager's [`Load`]. The output is a [`Pause`].
//! [`durations`] has every duration.

mod alarms;
pub mod audits;
pub mod durations;
mod load;
mod pings;
mod polls;
mod routes;
mod size;
#[cfg(test)]
mod tests;

pub use self::{
    alarms::Alarms,
    load::Load,
    pings::{Line, Pings, after_exit_watcher, between_reports},
    polls::{Attention, Polls},
    routes::{Route, Routes},
    size::Size,
};
use crate::model::Millis;

/// The time until the next probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pause {
    /// Its length.
    pub span: Millis,
    /// The batch for which the probe then waits in a large group; `None`: it waits for no batch.
    pub rank: Option<Rank>,
    /// The event that ends the pause early.
    pub until: Until,
}

/// Each kind of probe has a batch of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rank {
    /// Pings and polls. Votes, status and the checks of load balancers depend on their age.
    Needed,
    /// Audits and other checks, which can wait for a few seconds.
    Spare,
    /// The probes of a suspected cluster. They wait for a batch only while the manager is congested.
    Suspected,
}

/// The event that ends a pause early.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Until {
    /// No event ends it.
    End,
    /// An alarm ends it. See [`Alarms`].
    Alarm,
    /// It ends when this manager becomes the leader.
    Leading,
}

impl Pause {
    /// The pause before a probe of a cluster in trouble.
    fn urgent(span: Millis, until: Until) -> Self {
        Self { span, rank: None, until }
    }

    fn routine(span: Millis, rank: Rank, until: Until) -> Self {
        Self { span, rank: Some(rank), until }
    }
}
