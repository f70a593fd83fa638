//! The port that moves an address from one server to another. Systems that store the primary and the readers are
//! behind [`super::Destinations`].

use std::future::Future;

use super::{Place, PortError, Remote, RemoteCommand};
use crate::model::{Endpoint, Mono, Token};

/// Changes where an [`Endpoint`] leads. Each call returns a line or two for the report.
pub trait Publisher: Send + Sync {
    /// Leads the endpoint to the server. `is_handover`: the previous holder is read-only or fenced.
    ///
    /// # Errors
    /// `Superseded` if a higher token has been seen.
    fn publish(
        &self,
        endpoint: Endpoint<'_>,
        to: &Place,
        token: Token,
        is_handover: bool,
        deadline: Mono,
    ) -> impl Future<Output = Result<String, PortError>> + Send;

    /// Leads the endpoint away from the server.
    ///
    /// # Errors
    /// `Superseded` if a higher token has been seen.
    fn withdraw(
        &self,
        endpoint: Endpoint<'_>,
        from: &Place,
        token: Token,
        deadline: Mono,
    ) -> impl Future<Output = Result<String, PortError>> + Send;
}

/// Publishes floating IP addresses with commands on the servers' hosts.
pub struct VipPublisher<'a, R>(pub &'a R);

impl<R: Remote> Publisher for VipPublisher<'_, R> {
    async fn publish(
        &self,
        Endpoint::Vip(vip): Endpoint<'_>,
        to: &Place,
        token: Token,
        is_handover: bool,
        deadline: Mono,
    ) -> Result<String, PortError> {
        let command = RemoteCommand::TakeVip { vip: vip.clone(), is_handed_over: is_handover };
        self.0.run(to, token, &command, deadline).await
    }

    async fn withdraw(
        &self,
        Endpoint::Vip(vip): Endpoint<'_>,
        from: &Place,
        token: Token,
        deadline: Mono,
    ) -> Result<String, PortError> {
        self.0.run(from, token, &RemoteCommand::DropVip { vip: vip.clone() }, deadline).await
    }
}
