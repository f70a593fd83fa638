//! The port to binlog witnesses.

use std::future::Future;

use super::{Place, PortError, Trouble};
use crate::model::{Mono, Ticket, Token, WitnessCommand, WitnessFacts};

/// The witnesses of all clusters.
pub trait Witnesses: Send + Sync {
    /// Asks a witness about one cluster.
    fn probe(
        &self,
        place: &Place,
        deadline: Mono,
    ) -> impl Future<Output = Result<WitnessFacts, PortError>> + Send;

    /// Gives an order. The witness answers once the order is on its disk. `Superseded`: it has stored a newer token.
    fn command(
        &self,
        place: &Place,
        order: (Token, &WitnessCommand),
        deadline: Mono,
    ) -> impl Future<Output = Result<WitnessFacts, PortError>> + Send;

    /// Asks a sealed witness for a login to its copy.
    fn ticket(
        &self,
        place: &Place,
        deadline: Mono,
    ) -> impl Future<Output = Result<Ticket, PortError>> + Send;
}

/// The port of a program that has no adapter for witnesses.
pub(super) struct Unsupported;

fn unsupported<T>() -> Result<T, PortError> {
    Err(PortError::not_done(Trouble::Local, "this program has no adapter for witnesses"))
}

impl Witnesses for Unsupported {
    async fn probe(&self, _: &Place, _: Mono) -> Result<WitnessFacts, PortError> {
        unsupported()
    }

    async fn command(
        &self,
        _: &Place,
        _: (Token, &WitnessCommand),
        _: Mono,
    ) -> Result<WitnessFacts, PortError> {
        unsupported()
    }

    async fn ticket(&self, _: &Place, _: Mono) -> Result<Ticket, PortError> {
        unsupported()
    }
}
