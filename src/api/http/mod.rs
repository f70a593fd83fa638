//! The HTTP API, the metrics and the web page. `docs/reference/http.md` describes them.
//!
//! The server has a thread of its own, so that its clients cannot hold up the manager's probes and decisions.

// Limits on clients are measured in real time.
#![allow(clippy::disallowed_methods)]

mod act;
mod auth;
mod basis;
mod changes;
mod checks;
mod error;
mod events;
mod limit;
mod metrics;
mod openapi;
mod page;
mod read;
mod routes;
mod server;
mod status;

use std::sync::Arc;

use conclave_core::{balancer::CutOff, state::Role};

pub use self::server::{Http, listen};
use super::service::Service;

/// What all handlers share.
struct Site<D> {
    service: Service<D>,
    anonymous: Option<Role>,
    cut_off: CutOff,
    limits: limit::Limits,
    /// Limits the reads and dry runs that the leader works on for this manager's clients.
    turns: tokio::sync::Semaphore,
    status: status::Cache,
    attempts: metrics::Attempts,
}

type Shared<D> = axum::extract::State<Arc<Site<D>>>;
