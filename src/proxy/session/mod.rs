//! One client's session. `command` relays its commands, and `moving` chooses the server for each of them.

mod command;
mod moving;
mod state;
pub(crate) mod statements;

use std::{net::SocketAddr, sync::Arc, time::Duration};

use conclave_core::model::{Listed, ServerName};
use tokio::{net::TcpStream, sync::watch, time::timeout};

pub(crate) use self::moving::first_server;
use self::{state::State, statements::Statements};
use crate::{
    backend::{Backend, greeted},
    fault::{Fault, Side},
    login::{self, Credentials},
    protocol::{
        handshake::{LOGIN_PACKET, Login, asks_for_tls},
        ok::OkPacket,
        put_text,
    },
    registry::{Entry, lock},
    route::{Port, Route},
    shared::Shared,
    wire::Wire,
};

/// The time that a client has for its part of a login, as with MySQL's default `connect_timeout`.
const LOGIN: Duration = Duration::from_secs(10);

struct Session<'a> {
    shared: &'a Shared,
    port: Port,
    entry: Entry,
    routes: watch::Receiver<Arc<Route>>,
    client: Wire,
    peer: SocketAddr,
    credentials: Credentials,
    state: State,
    statements: Statements,
    /// `None`: the session gets a connection with its next command.
    backend: Option<Backend>,
    /// The server that has failed this session last. It may come back read-only.
    failed: Option<ServerName>,
    /// The client has logged in.
    is_established: bool,
}

/// Why a session ends.
enum End {
    /// The proxy closes the connection without a word, as a server does with an idle one.
    Quietly,
    Failed(Fault),
}

impl<F: Into<Fault>> From<F> for End {
    fn from(fault: F) -> Self {
        Self::Failed(fault.into())
    }
}

pub(crate) async fn serve(
    shared: &Shared,
    (port, entry): (Port, Entry),
    stream: TcpStream,
    peer: SocketAddr,
) {
    // Rare and large futures are boxed, so that an idle session takes little memory.
    let Some((client, credentials)) = Box::pin(greet(shared, (port, entry.id), stream)).await
    else {
        return;
    };
    let mut session = Session {
        shared,
        port,
        entry,
        routes: shared.routes.subscribe(),
        client,
        peer,
        credentials,
        state: State::default(),
        statements: Statements::default(),
        backend: None,
        failed: None,
        is_established: false,
    };
    let Err(end) = session.run().await;
    let Session { client, backend, entry, .. } = session;
    let last = match end {
        End::Quietly => {
            backend.into_iter().for_each(Backend::quit);
            None
        }
        End::Failed(fault) => {
            tracing::debug!(%peer, "a session has ended: {fault}");
            drop(backend);
            fault.into_packet()
        }
    };
    drop(entry);
    Box::pin(client.close(last.as_deref())).await;
}

/// Gets the client's credentials. It opens no server connection for that: MySQL would count each port check of a load
/// balancer towards the `max_connect_errors` of the proxy's host.
async fn greet(
    shared: &Shared,
    (port, id): (Port, u32),
    stream: TcpStream,
) -> Option<(Wire, Credentials)> {
    let mut client = Wire::new(stream, Side::Client);
    let known = lock(&shared.greetings[port as usize]).clone();
    let ask = |server: Listed| async move {
        greeted(shared, port, &server).await.map(|(_, greeting)| greeting)
    };
    let greeting = match known {
        Some(greeting) => Ok(greeting),
        None => first_server(shared, port, ask).await,
    };
    let greeting = match greeting {
        Ok(greeting) => login::greeting(greeting, id),
        Err(fault) => {
            client.refuse(fault).await;
            return None;
        }
    };
    let log_in = async {
        client.send(&greeting.packet()).await.ok()?;
        let mut packet = client.read_exactly(LOGIN_PACKET).await;
        if packet.as_ref().is_ok_and(|it| asks_for_tls(it)) {
            let acceptor = lock(&shared.to_clients).clone();
            client = client.secured(|stream| acceptor.accept(stream)).await.ok()?;
            packet = client.read(LOGIN_PACKET).await;
        }
        let credentials = match packet.and_then(|it| Ok(Login::parse(&it, greeting.capabilities)?))
        {
            Ok(login) => {
                login::credentials(shared, &mut client, login, (&greeting.nonce, true)).await
            }
            Err(fault) => Err(fault),
        };
        match credentials {
            Ok(credentials) => Some((client, credentials)),
            Err(fault) => {
                client.close(fault.into_packet().as_deref()).await;
                None
            }
        }
    };
    timeout(LOGIN, log_in).await.ok()?
}

impl Session<'_> {
    async fn run(&mut self) -> Result<std::convert::Infallible, End> {
        Box::pin(self.establish()).await?;
        loop {
            self.idle().await?;
            let packet = self.client.read(self.shared.settings.max_packet).await?;
            Box::pin(self.command(packet)).await?;
        }
    }

    /// Lets a server decide the login.
    async fn establish(&mut self) -> Result<(), End> {
        let login = &mut self.credentials.login;
        // `performance_schema.session_connect_attrs` then shows the client's own address.
        put_text(&mut login.attributes, b"conclave_client");
        put_text(&mut login.attributes, self.peer.to_string().as_bytes());
        (self.state, self.is_established) = (State::new(login.database.clone()), false);
        self.acquire(false).await?;
        self.is_established = true;
        let Credentials { login, password, is_cached } = &self.credentials;
        match is_cached {
            true => self.client.queue(&[1, 3]),
            false => self.shared.passwords.remember(&login.user, password),
        }
        let welcome =
            self.backend.as_mut().map(|it| std::mem::take(&mut it.welcome)).unwrap_or_default();
        let welcome = OkPacket::parse(&welcome)?.packet(command::wanted(login, &self.state));
        Ok(self.client.send(&welcome).await?)
    }

    /// `COM_CHANGE_USER` starts a new session on a new server connection.
    async fn change_user(&mut self, packet: &[u8]) -> Result<(), End> {
        let (login, nonce) = (self.credentials.login.changed(packet)?, login::nonce());
        self.disconnect().into_iter().for_each(Backend::quit);
        self.statements.clear();
        let credentials = timeout(
            LOGIN,
            login::credentials(self.shared, &mut self.client, login, (&nonce, false)),
        )
        .await;
        self.credentials = credentials.map_err(|_| End::Quietly)??;
        self.establish().await
    }
}
