//! Searches for outages in which something has long been slightly wrong, an operator is in the middle of a job, and then a
//! server fails.
//!
//! A [`Story`] combines entries of three tables: [`CONDITIONS`], [`JOBS`] and [`TRIGGERS`]. [`play`] performs it on a
//! [`Site`], which is the simulator or a lab of real servers, and judges it with a user's knowledge.

mod act;
mod conditions;
mod jobs;
mod judge;
mod operations;
mod past;
mod play;
mod remedy;
mod shrink;
mod silence;
mod site;
mod story;
#[cfg(test)]
mod tests;
mod triggers;

pub use self::{
    act::{Act, Client, Fate, Peer, Reach},
    conditions::{CONDITIONS, Condition, UNLOGGED_ROWS},
    jobs::{JOBS, Job},
    judge::{Statement, Violation},
    operations::Operation,
    past::{Event, PASTS, Past},
    play::{Outcome, play},
    shrink::shrink,
    silence::Silence,
    site::{Action, Forecast, Reason, Report, Site, Status, Write},
    story::{Cluster, Mode, Story},
    triggers::{LASTING, QUIET, RELEASING, SLOW, TRIGGERS, Trigger},
};
