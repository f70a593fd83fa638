//! The rules behind [`super::tick`], one module for each question. No two modules import each other.
//!
//! A folder uses only the earlier ones: `server`, `detection`, `routing`, `failover`, `repair`, `status`.
//! `tests/layers.rs` lists the exceptions.

pub mod detection;
pub mod failover;
pub mod repair;
pub mod routing;
pub mod server;
pub mod status;
