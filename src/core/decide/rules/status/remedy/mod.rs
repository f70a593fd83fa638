//! Chooses the mildest action that works in a cluster's present state. It follows from the `Next` on which the leader acts, and has
//! a command only if that needs an operator.

mod command;
mod problem;
mod refusal;
mod server;

pub(crate) use self::{
    command::failover,
    refusal::{end_of_hold, helpful_undrain, of_interval, server_to_start},
    server::{of_host, of_next},
};
pub use self::{
    problem::{of_note, of_problem},
    refusal::{of_forecast, of_refusal},
};
