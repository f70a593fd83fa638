//! Logs in to a server with a replica's account, over a connection that the replica's host has opened. The password stays on the manager.

use std::net::Ipv4Addr;

use conclave_core::{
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
    fault::Fault,
    rehearsal::{OF_THE_SERVER, may_replicate},
    reply::Named,
    wire::{Target, Wire},
};
use crate::adapters::clock::SystemClock;

fn unproved(why: impl ToString) -> RouteTrial {
    RouteTrial::Unproved(Unproved::Host(why.to_string()))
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
        let password = self.shared.password(&peer.cluster, &login.account).map_err(unproved)?;
        let uses_tls = login.uses_tls && self.has_tls(peer, deadline).await?;
        if login.needs_tls && !uses_tls {
            return Err(RouteTrial::Unproved(Unproved::Tls));
        }
        let mut tls = self.shared.tls(&peer.cluster);
        tls.options.take_if(|_| !uses_tls);
        // The driver opens its own socket.
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.map_err(unproved)?;
        let tunnel = listener.local_addr().map_err(unproved)?;
        let target = Target::new(
            peer.server.name.to_string(),
            &peer.server.host,
            tunnel.port(),
            &login.account,
            &password,
            &tls,
        );
        let mut far = connect.await?;
        let relay =
            async move { copy_bidirectional(&mut listener.accept().await?.0, &mut far).await };
        let log_in = async {
            may_replicate(Wire::open_once(target, tunnel.ip(), deadline).await?, deadline).await
        };
        match tokio::join!(log_in, timeout(SystemClock.left(deadline), relay)).0 {
            Ok(true) if login.uses_tls && !uses_tls && !login.accepts_plain_text => {
                Err(RouteTrial::Unproved(Unproved::Tls))
            }
            Ok(true) => Ok(()),
            Ok(false) => Err(RouteTrial::Refused("the account lacks REPLICATION SLAVE".into())),
            Err(fault) if fault.code().is_some_and(|it| OF_THE_SERVER.contains(&it)) => {
                Err(unproved(fault.found()))
            }
            Err(fault) => Err(RouteTrial::Refused(fault.found())),
        }
    }

    /// Whether this manager's own connections to the server use TLS. A failed TLS handshake would count against the host too.
    async fn has_tls(&self, peer: &Place, deadline: Mono) -> Result<bool, RouteTrial> {
        let asked = self.shared.borrow(peer, deadline, async |wire| {
            wire.run("SHOW SESSION STATUS LIKE 'Ssl_cipher'", deadline).await
        });
        let sets =
            asked.await.map_err(unproved)?.map_err(|fault: Fault| unproved(fault.found()))?;
        Ok(sets.iter().flatten().any(|row| Named(row).text("Value").is_ok_and(|it| !it.is_empty())))
    }
}
