//! Logs in to a server with a replica's account, over a connection that the replica's host has opened. The password stays on the manager.

use std::net::Ipv4Addr;

use conclave_core::{
    decide::rules::server::readiness::is_like,
    model::{Mono, RouteLogin, RouteTrial, Unproved},
    ports::Place,
};
use mysql_async::{DriverError, Error, IoError, TlsError};
use secrecy::SecretString;
use tokio::{
    io::{AsyncRead, AsyncWrite, copy_bidirectional},
    net::TcpListener,
    time::timeout,
};

use super::{
    MysqlPort,
    certificate::{self, ChannelFiles},
    dialect::rehearsal::ASK_SESSION,
    fault::Fault,
    rehearsal::{OF_THE_SERVER, may_replicate},
    reply::Named,
    tls::Tls,
    wire::{Target, Wire},
};
use crate::clock::SystemClock;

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

/// The error of rustls in a failed login.
fn tls_error(fault: &Fault) -> Option<&rustls::Error> {
    match fault {
        Fault::Error(Error::Io(IoError::Io(cause))) => cause.get_ref()?.downcast_ref(),
        Fault::Error(Error::Io(IoError::Tls(TlsError::Tls(cause)))) => Some(cause),
        _ => None,
    }
}

/// Logs in over a new connection from the host. Returns whether the account may replicate.
async fn log_in<S: AsyncRead + AsyncWrite + Unpin, F: Future<Output = Result<S, RouteTrial>>>(
    peer: &Place,
    (account, password): (&String, SecretString),
    tls: Tls,
    connect: &impl Fn() -> F,
    deadline: Mono,
) -> Result<Result<bool, Fault>, RouteTrial> {
    // The driver opens its own socket.
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.map_err(unproved)?;
    let tunnel = listener.local_addr().map_err(unproved)?;
    let (label, host) = (peer.server.name.to_string(), &peer.server.host);
    let target = Target::new(label, host, tunnel.port(), account, &password, &tls)
        .with_pin(tls.pin(host, peer.server.port));
    let mut far = connect().await?;
    let relay = async move { copy_bidirectional(&mut listener.accept().await?.0, &mut far).await };
    let asked = async {
        may_replicate(Wire::open_once(target, tunnel.ip(), deadline).await?, deadline).await
    };
    Ok(tokio::join!(asked, timeout(SystemClock.left(deadline), relay)).0)
}

impl MysqlPort {
    /// `connect` is called only once the login is prepared, because the server counts an abandoned handshake against the host.
    ///
    /// # Errors
    /// Every result but a working login.
    pub(crate) async fn try_route<S, F>(
        &self,
        peer: &Place,
        (login, contents): (&RouteLogin, &ChannelFiles),
        connect: impl Fn() -> F,
        deadline: Mono,
    ) -> Result<(), RouteTrial>
    where
        S: AsyncRead + AsyncWrite + Unpin,
        F: Future<Output = Result<S, RouteTrial>>,
    {
        let (has_tls, own_hosts) = self.own_session(peer, deadline).await?;
        let own = self.shared.tls(&peer.cluster);
        // An earlier try may have met a new key. Only a check accepts it, and each refused handshake counts against the host.
        if let Some(pin) = own.pin(&peer.server.host, peer.server.port) {
            pin.settle(deadline).await.map_err(unproved)?;
        }
        let log_in = |account, password, options| {
            let mut tls = own.clone();
            tls.options = options;
            log_in(peer, (account, password), tls, &connect, deadline)
        };
        let (account, uses_tls, accepts_plain_text, needs_tls, files) = match login {
            RouteLogin::Replication { account, uses_tls, accepts_plain_text, needs_tls, files } => {
                (account, *uses_tls, *accepts_plain_text, *needs_tls, files)
            }
            RouteLogin::Managers { from } if is_like(from, &own_hosts) => {
                let password = self.shared.admin_password(peer).map_err(unproved)?;
                let options = own.options.clone().filter(|_| has_tls);
                let ended = log_in(&peer.admin_account, password, options).await?;
                return ended.map(drop).map_err(|fault| failed(&fault));
            }
            RouteLogin::Managers { .. } => return Err(RouteTrial::Unproved(Unproved::Account)),
        };
        // A manager whose own TLS is switched off has not found out whether it can use the server's.
        let is_tls_usable = has_tls || own.options.is_none();
        if needs_tls && !is_tls_usable {
            return Err(RouteTrial::Unproved(Unproved::Tls));
        }
        let password = self.shared.password(&peer.cluster, account).map_err(unproved)?;
        let options = (uses_tls && is_tls_usable).then(|| contents.options(files)).transpose()?;
        let fault = match log_in(account, password.clone(), options).await? {
            Ok(false) => {
                return Err(RouteTrial::Refused("the account lacks REPLICATION SLAVE".into()));
            }
            Ok(true) if uses_tls && !is_tls_usable && !accepts_plain_text => {
                return Err(RouteTrial::Unproved(Unproved::Tls));
            }
            Ok(true) => return Ok(()),
            Err(fault) => fault,
        };
        let has_none =
            matches!(fault, Fault::Error(Error::Driver(DriverError::NoClientSslFlagFromServer)));
        let (found, options) = match tls_error(&fault) {
            Some(error @ rustls::Error::AlertReceived(_)) => {
                (certificate::judge(files, error), Some(contents.unverified(false)))
            }
            Some(error) => {
                (certificate::judge(files, error), has_tls.then(|| contents.unverified(true)))
            }
            None if has_none => (RouteTrial::Refused("the source offers no TLS".into()), None),
            None => return Err(failed(&fault)),
        };
        // The server has counted that handshake towards `max_connect_errors`. A login that works resets the count.
        match log_in(account, password, options).await {
            Ok(Ok(true)) if has_none && accepts_plain_text => Ok(()),
            _ => Err(found),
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
    use super::*;

    #[test]
    fn pretended_plugin_of_an_unknown_account_is_a_refusal() {
        let trial = |error: DriverError| failed(&Fault::Error(error.into()));
        let pretended = DriverError::UnknownAuthPlugin { name: "sha256_password".into() };
        assert!(matches!(trial(pretended), RouteTrial::Refused(_)));
        assert!(matches!(trial(DriverError::ConnectionClosed), RouteTrial::Unproved(_)));
    }
}
