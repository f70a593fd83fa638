//! Turns away a server that does not show its recorded TLS key, and finds out which key a server shows.

use std::{future::pending, io, time::Duration};

use conclave_core::model::{Listed, ServerKey, ServerName, ServerTls};
use rustls::{ClientConnection, server::ParsedCertificate};
use sha2::{Digest, Sha256};
use tokio::{
    io::{AsyncRead, AsyncWrite, copy_bidirectional, duplex},
    time::timeout,
};

use crate::{
    backend::{Backend, NATIVE, ROUNDS, greeting_of},
    fault::{Fault, Refusal, Side},
    protocol::{ERROR, command, handshake::*},
    tls::ToServers,
    wire::Wire,
};

/// The name of a login that only ends a handshake. The server's error log may show it.
const NO_ACCOUNT: &[u8] = b"conclave_key_check";

/// The limit for that login.
const LEAVING: Duration = Duration::from_secs(1);

/// A server has shown another key than its recorded one, or none.
#[derive(Debug, thiserror::Error)]
#[error("{server} does not show its recorded TLS key, so it gets no password; see conclave status")]
pub(crate) struct UnknownKey {
    server: ServerName,
    shown: Option<ServerKey>,
}

impl UnknownKey {
    pub(crate) fn of(fault: &Fault) -> Option<&Self> {
        let Fault::Broken(_, error) = fault else { return None };
        error.get_ref()?.downcast_ref()
    }
}

/// The key with this `SubjectPublicKeyInfo`.
pub fn key_of(public_key: &[u8]) -> ServerKey {
    ServerKey::of(Sha256::digest(public_key).into())
}

pub(crate) fn of_peer(connection: &ClientConnection) -> Option<ServerKey> {
    let certificate = ParsedCertificate::try_from(connection.peer_certificates()?.first()?).ok()?;
    Some(key_of(certificate.subject_public_key_info().as_ref()))
}

/// Ends the handshake with a login that has no account and no password. A server counts an abandoned handshake towards
/// `max_connect_errors`, and does not count a denied login. The fault is an outage, because the managers may accept the key.
pub(crate) async fn turn_away(
    mut wire: Wire,
    login: &Login,
    (server, shown): (&Listed, Option<ServerKey>),
) -> Fault {
    let nobody = Login {
        capabilities: login.capabilities & !CONNECT_WITH_DB,
        max_packet: login.max_packet,
        collation: login.collation,
        user: NO_ACCOUNT.into(),
        plugin: NATIVE.to_vec(),
        ..Login::default()
    };
    let leave = async {
        wire.send(&nobody.packet()).await?;
        for _ in 0..ROUNDS {
            let reply = wire.read(LOGIN_PACKET).await?;
            match reply.first() {
                Some(&ERROR) => break,
                Some(0) => return wire.command(&[command::QUIT]).await,
                _ => wire.send(&[]).await?,
            }
        }
        Ok::<(), Fault>(())
    };
    drop(timeout(LEAVING, leave).await);
    Fault::Broken(Side::Server, io::Error::other(UnknownKey { server: server.name.clone(), shown }))
}

/// The key that the server at the other end of `stream` proves. `None`: it offers no usable TLS. No secret is sent.
pub async fn shown_key(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
) -> Result<Option<ServerKey>, String> {
    let server = Listed { name: "mysqld".into(), host: "localhost".into(), port: 0 };
    let none = [(server.name.clone(), Default::default())].into();
    let tls = ToServers::of(ServerTls::Required, "", none);
    let capabilities = 1 | PROTOCOL_41;
    let login = Login { capabilities, max_packet: 1 << 24, collation: 33, ..Login::default() };
    // A wire needs a stream that threads can share.
    let (near, mut far) = duplex(1 << 14);
    let relay = async move {
        drop(copy_bidirectional(&mut far, &mut stream).await);
        drop(far);
        pending().await
    };
    let ask = async {
        Backend::log_in(greeting_of(near).await?, (&server, Some(&tls)), (&login, None), &[]).await
    };
    let ended: Result<Backend, Fault> = tokio::select! {
        ended = ask => ended,
        never = relay => never,
    };
    match ended {
        Ok(_) | Err(Fault::Refused(Refusal::ServerTls(_))) => Ok(None),
        Err(fault) => UnknownKey::of(&fault).map(|it| it.shown.clone()).ok_or(fault.to_string()),
    }
}
