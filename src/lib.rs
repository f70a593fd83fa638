//! Conclave: failover for MySQL replication, decided by a majority of managers.

pub mod adapters;
pub mod api;
pub mod cli;
pub mod clock;
pub mod config;
pub mod contain;
#[cfg(test)]
mod golden;
mod grace;
pub mod guard;
pub mod input;
pub mod node;
pub mod run;
pub mod tls;
pub mod turnstile;
