//! Logs in to a server with a replica's account, over a connection that the replica's host has opened. The password stays on the manager.

use std::net::Ipv4Addr;

use conclave_core::{
    decide::readiness::is_like,
    model::{Mono, RouteLogin, RouteTrial, Unproved},
    ports::Place,
};
use tokio::{
    io::{AsyncRead, AsyncWrite, copy_bidirectional},
    net::TcpListener,
    time::timeout,
};

use super::{
    MysqlPort,
    dialect::rehearsal::ASK_SESSION,
    fault::Fault,
    rehearsal::{OF_THE_SERVER, may_replicate},
    reply::Named,
    wire::{Target, Wire},
};
use crate::adapters::clock::SystemClock;

fn unproved(why: impl ToString) -> RouteTrial {
    RouteTrial::Unproved(Unproved::Host(why.to_string()))
}

/// The audits have confirmed the account's plugin, so another plugin shows that the host has no account. A broken connection
/// may be a fault of the relay.
fn failed(fault: &Fault) -> RouteTrial {
    let is_refused = fault.may_be_unknown_account()
        || fault.code().map_or(matches!(fault, Fault::Late), |it| !OF_THE_SERVER.contains(&it));
    if is_refused { RouteTrial::Refused(fault.found()) } else { unproved(fault.found()) }
}

impl MysqlPort {
    /// `connect` is awaited only once the login is prepared, because the server counts an abandoned handshake against the host.
    ///
    /// # Errors
    /// Every result but a working login.
    pub(crate) async fn try_route<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        peer: &Place,
        login: &RouteLogin,
        connect: impl Future<Output = Result<S, RouteTrial>>,
        deadline: Mono,
    ) -> Result<(), RouteTrial> {
        let (has_tls, own_hosts) = self.own_session(peer, deadline).await?;
        let (account, password, uses_tls) = match login {
            RouteLogin::Replication { needs_tls: true, .. } if !has_tls => {
                return Err(RouteTrial::Unproved(Unproved::Tls));
            }
            RouteLogin::Replication { account, uses_tls, .. } => {
                (account, self.shared.password(&peer.cluster, account), *uses_tls && has_tls)
            }
            RouteLogin::Managers { from } if is_like(from, &own_hosts) => {
                (&peer.admin_account, self.shared.admin_password(peer), has_tls)
            }
            RouteLogin::Managers { .. } => return Err(RouteTrial::Unproved(Unproved::Account)),
        };
        let password = password.map_err(unproved)?;
        let mut tls = self.shared.tls(&peer.cluster);
        tls.options.take_if(|_| !uses_tls);
        // The driver opens its own socket.
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.map_err(unproved)?;
        let tunnel = listener.local_addr().map_err(unproved)?;
        let target = Target::new(
            peer.server.name.to_string(),
            &peer.server.host,
            tunnel.port(),
            account,
            &password,
            &tls,
        );
        let mut far = connect.await?;
        let relay =
            async move { copy_bidirectional(&mut listener.accept().await?.0, &mut far).await };
        let log_in = async {
            may_replicate(Wire::open_once(target, tunnel.ip(), deadline).await?, deadline).await
        };
        let may_replicate = tokio::join!(log_in, timeout(SystemClock.left(deadline), relay))
            .0
            .map_err(|fault| failed(&fault))?;
        match login {
            RouteLogin::Replication { .. } if !may_replicate => {
                Err(RouteTrial::Refused("the account lacks REPLICATION SLAVE".into()))
            }
            RouteLogin::Replication { uses_tls: true, accepts_plain_text: false, .. }
                if !has_tls =>
            {
                Err(RouteTrial::Unproved(Unproved::Tls))
            }
            _ => Ok(()),
        }
    }

    /// Whether this manager's own connections to the server use TLS, and the host pattern of its account. A failed TLS handshake would
    /// count against the host too.
    async fn own_session(
        &self,
        peer: &Place,
        deadline: Mono,
    ) -> Result<(bool, String), RouteTrial> {
        let asked =
            self.shared.borrow(peer, deadline, async |wire| wire.run(ASK_SESSION, deadline).await);
        let sets = asked.await.map_err(unproved)?.map_err(|fault| unproved(fault.found()))?;
        let text = |column: &str| {
            sets.iter().flatten().find_map(|row| Named(row).text(column).ok()).unwrap_or_default()
        };
        Ok((!text("Value").is_empty(), text("hosts")))
    }
}

#[cfg(test)]
mod tests {
    use mysql_async::DriverError;

    use super::*;

    #[test]
    fn pretended_plugin_of_an_unknown_account_is_a_refusal() {
        let trial = |error: DriverError| failed(&Fault::Error(error.into()));
        let pretended = DriverError::UnknownAuthPlugin { name: "sha256_password".into() };
        assert!(matches!(trial(pretended), RouteTrial::Refused(_)));
        assert!(matches!(trial(DriverError::ConnectionClosed), RouteTrial::Unproved(_)));
    }
}
