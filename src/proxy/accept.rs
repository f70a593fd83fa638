//! Accepts clients, and finds their addresses.

use std::{fmt, io, net::SocketAddr, sync::Arc, time::Duration};

use ppp::{v1, v2};
use tokio::{
    io::AsyncReadExt,
    net::{TcpListener, UnixListener},
    time::{sleep, timeout},
};

use crate::{
    backend::tune,
    fault::{Refusal, Side},
    registry::Client,
    relay,
    route::Port,
    session,
    shared::{Settings, Shared},
    wire::{Stream, Wire},
};

/// The pause after a failed `accept`.
const PAUSE: Duration = Duration::from_millis(20);
/// The time in which a load balancer must send its header.
pub(crate) const HEADER: Duration = Duration::from_secs(5);

pub(crate) enum Listener {
    Tcp(TcpListener),
    Unix(UnixListener),
}

/// A client's address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Peer {
    Tcp(SocketAddr),
    Socket,
}

impl fmt::Display for Peer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(address) => address.fmt(f),
            Self::Socket => f.write_str("localhost"),
        }
    }
}

impl Peer {
    pub(crate) fn is_balancer(self, settings: &Settings) -> bool {
        matches!(self, Self::Tcp(own) if settings.balancers.iter().any(|it| it.contains(&own.ip().to_canonical())))
    }

    /// Takes the client's address from a load balancer's header. Some load balancers send it only with the client's first
    /// bytes, so the client must have its greeting.
    pub(crate) async fn read_header(
        &mut self,
        settings: &Settings,
        stream: &mut impl Stream,
    ) -> Result<(), Refusal> {
        if let (Self::Tcp(own), true) = (*self, self.is_balancer(settings)) {
            let address = timeout(HEADER, announced(stream, own)).await;
            *self = Self::Tcp(address.ok().flatten().ok_or(Refusal::NoHeader)?);
        }
        Ok(())
    }
}

impl Listener {
    async fn next(&self) -> io::Result<(Box<dyn Stream>, Peer)> {
        Ok(match self {
            Self::Tcp(listener) => {
                let (stream, address) = listener.accept().await?;
                drop(tune(&stream));
                (Box::new(stream), Peer::Tcp(address))
            }
            Self::Unix(listener) => (Box::new(listener.accept().await?.0), Peer::Socket),
        })
    }

    pub(crate) async fn serve(self, shared: Arc<Shared>, port: Port) {
        let mut has_failed = false;
        loop {
            let (stream, peer) = match self.next().await {
                Ok(accepted) => accepted,
                Err(error) => {
                    if !std::mem::replace(&mut has_failed, true) {
                        tracing::warn!(%error, "cannot accept a connection");
                    }
                    sleep(PAUSE).await;
                    continue;
                }
            };
            has_failed = false;
            let (shared, limit) = (shared.clone(), shared.settings.max_connections);
            let Some(entry) = shared.registry.enter(port, limit) else {
                shared.counters.refused.inc();
                tokio::spawn(
                    Wire::new(stream, Side::Client)
                        .refuse(Refusal::TooManyConnections(limit).into()),
                );
                continue;
            };
            shared.counters.connections.inc();
            tokio::spawn(async move {
                entry.introduce(Client { peer: Some(peer), ..Client::default() });
                match shared.settings.relays {
                    true => Box::pin(relay::serve(&shared, (port, entry), stream, peer)).await,
                    false => session::serve(&shared, (port, entry), stream, peer).await,
                }
            });
        }
    }
}

/// Reads a header of the PROXY protocol, and no byte after it. A health check names no client, and gets the address `own`.
async fn announced(stream: &mut impl Stream, own: SocketAddr) -> Option<SocketAddr> {
    let mut header = vec![0; 14];
    stream.read_exact(&mut header).await.ok()?;
    if header.starts_with(v2::PROTOCOL_PREFIX) {
        let length = stream.read_u16().await.ok()?;
        header.extend(length.to_be_bytes());
        stream.take(length.into()).read_to_end(&mut header).await.ok()?;
        let header = v2::Header::try_from(&header[..]).ok()?;
        return Some(match header.addresses {
            _ if header.command == v2::Command::Local => own,
            v2::Addresses::IPv4(it) => (it.source_address, it.source_port).into(),
            v2::Addresses::IPv6(it) => (it.source_address, it.source_port).into(),
            v2::Addresses::Unix(_) | v2::Addresses::Unspecified => own,
        });
    }
    while header.starts_with(b"PROXY ") && !header.ends_with(b"\n") && header.len() < 107 {
        header.push(stream.read_u8().await.ok()?);
    }
    Some(match v1::Header::try_from(&header[..]).ok()?.addresses {
        v1::Addresses::Tcp4(it) => (it.source_address, it.source_port).into(),
        v1::Addresses::Tcp6(it) => (it.source_address, it.source_port).into(),
        v1::Addresses::Unknown => own,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn both_versions_of_the_header_name_the_client() {
        let binary =
            [v2::PROTOCOL_PREFIX, &[0x21, 0x11, 0, 12, 192, 0, 2, 7, 192, 0, 2, 1, 0, 9, 0, 1]]
                .concat();
        for (header, wanted) in [
            (&b"PROXY TCP4 192.0.2.7 192.0.2.1 9 1\r\n"[..], "192.0.2.7:9"),
            (&binary, "192.0.2.7:9"),
            (b"PROXY UNKNOWN\r\n", "127.0.0.1:1"),
            (&[&binary[..12], &[0x20], &binary[13..]].concat(), "127.0.0.1:1"),
            (b"GET /health HT", ""),
        ] {
            let mut stream = io::Cursor::new([header, b"more"].concat());
            assert_eq!(
                announced(&mut stream, "127.0.0.1:1".parse().unwrap()).await,
                wanted.parse().ok()
            );
            assert_eq!(stream.position(), header.len() as u64);
        }
    }
}
