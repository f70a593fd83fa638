//! Opening connections to one server without getting this host blocked by it.
//!
//! A server counts each handshake that a client abandons, and after `max_connect_errors` in a row it
//! refuses the client's host until a person flushes its host cache. A hung server queues connections, and
//! counts them all when it wakes up. So a handshake that misses its deadline goes on in the background,
//! and no further one begins while the server's kernel accepts connections that mysqld does not greet.
//! **Source:** MySQL manual, "DNS Lookups and the Host Cache".

use std::{
    future::Future,
    net::SocketAddr,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use conclave_core::model::Mono;
use mysql_async::Conn;
use socket2::{SockRef, TcpKeepalive};
use tokio::{net::TcpStream, sync::watch, task::JoinHandle};

use super::fault::Fault;
use crate::{
    clock::SystemClock,
    contain::{self, Unpoisoned},
    grace::timeout,
};

/// After this time a late handshake is a sign that the server hangs.
const SLOW: Duration = Duration::from_millis(500);
/// A late handshake with a server that does not hang is given up after this time.
const LINGER: Duration = Duration::from_secs(10);
/// A connection that was opened too late waits this long for the next caller.
const SPARE: Duration = Duration::from_secs(2);
const SECOND: Duration = Duration::from_secs(1);

type Handshake = JoinHandle<Result<Conn, Fault>>;

/// The handshakes with one server.
#[derive(Default)]
pub(super) struct Dialer {
    /// The server accepts connections and does not greet them.
    is_mute: watch::Sender<bool>,
    /// Held by the one task that waits for a greeting.
    listener: tokio::sync::Mutex<()>,
    spares: Mutex<Vec<Conn>>,
}

impl Dialer {
    /// A connection whose handshake has ended after its caller's deadline.
    pub(super) fn take_spare(&self) -> Option<Conn> {
        self.spares().pop()
    }

    /// Carries out `handshake` with the server at `address`.
    pub(super) async fn dial(
        self: &Arc<Self>,
        address: SocketAddr,
        handshake: impl Future<Output = mysql_async::Result<Conn>> + Send + 'static,
        deadline: Mono,
    ) -> Result<Conn, Fault> {
        let mut is_mute = self.is_mute.subscribe();
        let speaks = async { drop(is_mute.wait_for(|is_mute| !is_mute).await) };
        timeout(SystemClock.left(deadline), speaks).await.map_err(|_| Fault::Late)?;
        let mut pending = Pending { dialer: self.clone(), address, handshake: None };
        let handshake = async { contain::future(Box::pin(handshake)).await?.map_err(Fault::Error) };
        let handshake = pending.handshake.insert(tokio::spawn(handshake));
        let ended =
            timeout(SystemClock.left(deadline), handshake).await.map_err(|_| Fault::Late)?;
        pending.handshake = None;
        ended.map_err(|cause| Fault::Local(cause.to_string()))?
    }

    async fn linger(self: Arc<Self>, address: SocketAddr, mut handshake: Handshake) {
        let mut ended = timeout(SLOW, &mut handshake).await;
        if ended.is_err() {
            self.wait_for_greeting(address).await;
            ended = timeout(LINGER, &mut handshake).await;
        }
        let Ok(Ok(Ok(conn))) = ended else { return handshake.abort() };
        let id = conn.id();
        self.spares().push(conn);
        tokio::time::sleep(SPARE).await;
        self.spares().retain(|spare| spare.id() != id);
    }

    /// Returns when the server greets, or is gone. It costs one abandoned handshake.
    async fn wait_for_greeting(&self, address: SocketAddr) {
        let Ok(_only) = self.listener.try_lock() else {
            return drop(self.listener.lock().await);
        };
        let Ok(Ok(socket)) = timeout(SECOND, TcpStream::connect(address)).await else { return };
        // A host that has lost its power sends no reset.
        let keepalive = TcpKeepalive::new().with_time(SECOND).with_interval(SECOND).with_retries(2);
        if SockRef::from(&socket).set_tcp_keepalive(&keepalive).is_ok() {
            self.is_mute.send_replace(true);
            drop(socket.peek(&mut [0]).await);
            self.is_mute.send_replace(false);
        }
    }

    fn spares(&self) -> MutexGuard<'_, Vec<Conn>> {
        self.spares.lock().unpoisoned()
    }
}

/// A handshake under way. It goes on in the background if its caller stops waiting.
struct Pending {
    dialer: Arc<Dialer>,
    address: SocketAddr,
    handshake: Option<Handshake>,
}

impl Drop for Pending {
    fn drop(&mut self) {
        let runtime = tokio::runtime::Handle::try_current().ok();
        if let Some((handshake, runtime)) = self.handshake.take().zip(runtime) {
            runtime.spawn(self.dialer.clone().linger(self.address, handshake));
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::{io::AsyncWriteExt, net::TcpListener};

    use super::*;

    #[tokio::test]
    async fn no_handshake_begins_while_the_server_accepts_connections_and_does_not_greet() {
        let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (address, dialer) = (server.local_addr().unwrap(), Arc::new(Dialer::default()));
        let soon = || SystemClock.after(Duration::from_millis(10));
        let first = dialer.dial(address, std::future::pending(), soon()).await;
        assert!(matches!(first, Err(Fault::Late)));
        let mut is_mute = dialer.is_mute.subscribe();
        is_mute.wait_for(|is_mute| *is_mute).await.unwrap();
        let second = dialer.dial(address, async { panic!("a handshake began") }, soon()).await;
        assert!(matches!(second, Err(Fault::Late)), "{second:?}");

        let (mut waiting, _) = server.accept().await.unwrap();
        waiting.write_all(b"greeting").await.unwrap();
        let refused = async { Err(mysql_async::DriverError::ConnectionClosed.into()) };
        let third = dialer.dial(address, refused, SystemClock.after(LINGER)).await;
        assert!(matches!(third, Err(Fault::Error(_))), "{third:?}");
    }
}
