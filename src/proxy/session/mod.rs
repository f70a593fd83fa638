//! One client's session. `command` relays its commands, and `moving` chooses the server for each of them.

mod capture;
mod command;
mod moving;
mod preparing;
pub(crate) mod restore;
mod routes;
pub(crate) mod snapshot;
mod state;
pub(crate) mod statements;
#[cfg(test)]
mod tests;

use std::{sync::Arc, time::Duration};

use conclave_core::model::{Epoch, Listed, ServerName};
use tokio::time::{Instant, timeout};

pub(crate) use self::moving::first_server;
use self::{routes::Routes, state::State, statements::Statements};
use crate::{
    accept::Peer,
    backend::{Backend, greeted},
    fault::{Fault, Refusal, Side},
    login::{self, Credentials},
    memory::{Metered, Share},
    protocol::{
        FULL_FRAME,
        handshake::{COMPRESS, LOGIN_PACKET, Login, asks_for_tls},
        ok::OkPacket,
    },
    registry::{Client, Entry, lock},
    route::Port,
    shared::Shared,
    sql::Effects,
    trial::Account,
    wire::{CHUNK, Stream, Wire},
};

/// The time for the rest of a command, as with the default `net_read_timeout` of MySQL.
const READ: Duration = Duration::from_secs(30);

struct Session<'a> {
    shared: &'a Shared,
    port: Port,
    entry: Entry,
    routes: Routes,
    client: Wire,
    peer: Peer,
    credentials: Credentials,
    state: State,
    statements: Statements,
    /// `None`: the session gets a connection with its next command.
    backend: Option<Backend>,
    /// The server that has failed this session last. It may come back read-only.
    failed: Option<ServerName>,
    /// The client has logged in.
    is_established: bool,
    began: Instant,
    /// The end of the last command.
    idle_since: Instant,
    /// The last switchover for which the session has prepared.
    prepared: Option<Epoch>,
    /// The last failover with a possible loss before the present server connection.
    last_loss: Option<Epoch>,
    /// The last hold that has found a transaction in this session, and the last one that the session has passed.
    transaction_in: Option<Epoch>,
    passed: Option<Epoch>,
    /// The share of `--max-memory` that the present command takes.
    memory: Option<Share>,
    /// The server's `init_connect` may write, and then fails on a replica.
    writes_at_login: bool,
}

/// Why a session ends.
enum End {
    /// The proxy closes the connection without a word, as a server does with an idle one.
    Quietly,
    /// The client has ended the session.
    Left,
    /// The proxy closes the connection as a lost server does, because drivers and frameworks recover from that. The client's
    /// command has committed nothing.
    Lost(Fault),
    /// The client gets an error packet.
    Failed(Fault),
}

impl End {
    fn without_packet(self) -> Self {
        if let Self::Failed(fault) = self { Self::Lost(fault) } else { self }
    }
}

impl<F: Into<Fault>> From<F> for End {
    fn from(fault: F) -> Self {
        Self::Failed(fault.into())
    }
}

pub(crate) async fn serve(
    shared: &Shared,
    (port, entry): (Port, Entry),
    stream: Box<dyn Stream>,
    mut peer: Peer,
) {
    let (stream, login_memory) = Metered::new(stream, &shared.memory);
    // Rare and large futures are boxed, so that an idle session takes little memory.
    let Some((client, credentials)) =
        Box::pin(greet(shared, (port, entry.id), Box::new(stream), &mut peer)).await
    else {
        return;
    };
    let mut session = Session {
        shared,
        port,
        entry,
        routes: Routes::new(shared.routes.subscribe()),
        client,
        peer,
        credentials,
        state: State::default(),
        statements: Statements::default(),
        backend: None,
        failed: None,
        is_established: false,
        began: Instant::now(),
        idle_since: Instant::now(),
        prepared: None,
        last_loss: None,
        transaction_in: None,
        passed: None,
        memory: None,
        writes_at_login: false,
    };
    let established = Box::pin(session.establish(None)).await;
    drop(login_memory);
    let Err(end) = match established {
        Ok(()) => session.run().await,
        Err(end) => Err(end),
    };
    let Session { client, backend, mut entry, state, .. } = session;
    if matches!(end, End::Left | End::Failed(Fault::Broken(Side::Client, _))) {
        entry.set_lock(None);
    } else if state.may_hide_state() {
        entry.lose_unknown_state();
    }
    let last = match end {
        End::Lost(fault) => {
            tracing::info!(%peer, "a session was closed: {fault}");
            drop(backend);
            None
        }
        End::Quietly | End::Left => {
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
    stream: Box<dyn Stream>,
    peer: &mut Peer,
) -> Option<(Wire, Credentials)> {
    let mut client = Wire::new(stream, Side::Client);
    let known = || {
        [port, Port::Writer, Port::Reader]
            .iter()
            .find_map(|it| lock(&shared.greetings[*it as usize]).clone())
    };
    // Only the first client of a new proxy needs a server for that.
    let ask = |server: Listed| async move {
        let _alone = shared.first_greeting.lock().await;
        if let Some(greeting) = known() {
            return Ok(greeting);
        }
        let (wire, greeting) = greeted(shared, port, &server).await?;
        *lock(&shared.parked) = Some((server, Instant::now(), wire, greeting.clone()));
        Ok(greeting)
    };
    let greeting = match known() {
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
        if let Err(refusal) = peer.read_header(&shared.settings, client.stream()).await {
            // The client's login was the packet before this one.
            client.sequence += 1;
            client.close(Some(&refusal.packet())).await;
            return None;
        }
        let mut packet = client.read_exactly(LOGIN_PACKET).await;
        if packet.as_ref().is_ok_and(|it| asks_for_tls(it)) {
            let acceptor = lock(&shared.to_clients).clone();
            client = client.secured(|stream| acceptor.accept(stream)).await.ok()?;
            packet = client.read(LOGIN_PACKET).await;
        }
        let credentials = match packet.and_then(|it| Ok(Login::parse(&it, greeting.capabilities)?))
        {
            Ok(_) if shared.settings.requires_tls && !client.has_tls && *peer != Peer::Socket => {
                Err(Refusal::NeedsTls.into())
            }
            Ok(login) => Ok(Credentials::new(shared, login, greeting.nonce, *peer)),
            Err(Fault::Refused(Refusal::TooLarge(_))) => Err(Fault::Malformed),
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
    timeout(login::PATIENCE, log_in).await.ok()?
}

impl Session<'_> {
    async fn run(&mut self) -> Result<std::convert::Infallible, End> {
        self.client.compression = self.credentials.login.has(COMPRESS).then(Box::default);
        loop {
            self.idle().await?;
            let packet = match self.client.take_small() {
                Some(packet) => packet.to_vec(),
                None => Box::pin(self.read_command()).await?,
            };
            self.entry.set_busy(true);
            self.command(packet).await?;
            self.entry.set_busy(self.is_at_work());
            self.memory = None;
        }
    }

    async fn read_command(&mut self) -> Result<Vec<u8>, Fault> {
        let (Shared { settings, memory, .. }, stalled) = (self.shared, |_| Refusal::Stalled);
        let length = loop {
            match self.client.peek() {
                Some((FULL_FRAME, _)) => break settings.max_packet,
                Some((length, _)) => break length.min(settings.max_packet),
                None => timeout(READ, self.client.fill()).await.map_err(stalled)??,
            }
        };
        self.memory = (length > CHUNK).then(|| memory.share());
        let room = self.memory.as_mut().map(|it| (it, settings.wait));
        let waiting = if room.is_some() { settings.wait } else { Duration::ZERO };
        let patience = READ * length.div_ceil(64 << 20).max(1) as u32 + waiting;
        let read = self.client.read_within(settings.max_packet, room);
        let mut packet = timeout(patience, read).await.map_err(stalled)??;
        packet.shrink_to_fit();
        self.memory.iter_mut().for_each(|it| it.shrink_to(packet.len()));
        Ok(packet)
    }

    /// Lets a dry run try this session's login and its settings.
    fn note_login(&self) {
        let credentials = self
            .credentials
            .copy(&self.state.known.database)
            .filter(|_| !self.state.calls_at_login);
        let (since, writes_at_login) = (self.began, self.writes_at_login);
        let names = self.state.known.names();
        self.entry.set_account(
            credentials.map(|credentials| {
                Arc::new(Account { credentials, names, since, writes_at_login })
            }),
        );
    }

    /// Lets a server decide the login. `begun` is a connection on which that login has begun.
    async fn establish(&mut self, begun: Option<Backend>) -> Result<(), End> {
        (self.state, self.is_established) =
            (State::new(self.credentials.login.database.clone()), false);
        self.note_lock();
        self.acquire(&Effects::default(), begun).await?;
        (self.is_established, self.began) = (true, Instant::now());
        let login = &self.credentials.login;
        let (user, process) = (login.user.clone(), login.attribute(b"_pid").to_vec());
        self.entry.introduce(Client { peer: Some(self.peer), user, process });
        self.note_login();
        self.note_lock();
        let Credentials { login, awaits_fast_ok, .. } = &self.credentials;
        if *awaits_fast_ok {
            self.client.queue(&[1, 3]);
        }
        let backend = self.backend.as_ref().ok_or(Fault::Replaced)?;
        self.credentials.remember(self.shared, &self.client, backend);
        let is_signed =
            backend.is_mariadb && self.client.has_tls && self.shared.settings.certificate.is_none();
        let signature = self
            .credentials
            .signature(&self.shared.fingerprint)
            .filter(|_| is_signed)
            .unwrap_or_default();
        let mut welcome = OkPacket::parse(&backend.welcome)?;
        welcome.info = &signature;
        Ok(self.client.send(&welcome.packet(command::wanted(login, &self.state))).await?)
    }

    /// `COM_CHANGE_USER` starts a new session, on the same server connection if that still serves.
    async fn change_user(&mut self, packet: &[u8]) -> Result<(), End> {
        self.credentials = Credentials::new(
            self.shared,
            self.credentials.login.changed(packet)?,
            login::nonce(),
            self.peer,
        );
        self.statements.clear();
        let begun = match (self.is_served(), self.disconnect()) {
            (true, Some(mut backend)) => {
                let (server, end) =
                    (backend.server.clone(), Instant::now() + self.shared.settings.wait);
                match moving::attempt(
                    self.shared,
                    (self.port, &server),
                    end,
                    backend.change_user(&self.credentials.login),
                )
                .await
                {
                    Err(fault) if fault.is_outage() => None,
                    other => other.map(|()| Some(backend))?,
                }
            }
            (_, backend) => {
                backend.into_iter().for_each(Backend::quit);
                None
            }
        };
        self.establish(begun).await
    }
}
