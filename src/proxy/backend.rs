//! A connection to a server: its login, and the proxy's own commands on it.

use std::{
    collections::BTreeMap,
    io,
    net::SocketAddr,
    sync::{Mutex, atomic::Ordering},
    time::Duration,
};

use conclave_core::model::{Listed, ServerTls};
use mysql_common::scramble::{create_response_for_ed25519, scramble_sha256};
use secrecy::ExposeSecret;
use socket2::{SockRef, TcpKeepalive};
use tokio::{
    net::{TcpStream, lookup_host},
    time::timeout,
};

use crate::{
    fault::{Fault, Refusal, Side},
    login::Credentials,
    passwords::{self, Secret},
    protocol::{
        ERROR, Reader, command,
        handshake::*,
        ok::OkPacket,
        reply::{Packet, Reply},
    },
    registry::lock,
    route::Port,
    server_key::{self, UnknownKey},
    shared::Shared,
    tls::ToServers,
    wire::{Stream, Wire},
};

/// The limit for a look-up of a known name, and for each address.
const CONNECT: Duration = Duration::from_secs(2);

/// A handshake whose client has left ends under this name. A wrong password could lock the client's own account.
const NO_ACCOUNT: &[u8] = b"conclave_client_left";

/// The most messages of one authentication.
pub(crate) const ROUNDS: usize = 8;

/// Ends a transaction, whatever `completion_type` says.
pub(crate) const ROLLBACK: &str = "ROLLBACK AND NO CHAIN NO RELEASE";

/// The largest packet in the reply to a command of the proxy's own.
const OWN_PACKET: usize = 16 << 20;

pub(crate) struct Backend {
    pub(crate) wire: Wire,
    pub(crate) server: Listed,
    pub(crate) id: u32,
    pub(crate) is_mariadb: bool,
    /// The server knows `transaction_isolation` only as `tx_isolation`.
    pub(crate) has_old_names: bool,
    /// The account has `caching_sha2_password`, and a password.
    pub(crate) has_login_cache: bool,
    capabilities: u32,
    /// The server's last packet of the login: a challenge, or its OK.
    pub(crate) welcome: Vec<u8>,
}

/// The reply to a command of the proxy's own.
#[derive(Default)]
pub(crate) struct Found {
    pub(crate) columns: Vec<Vec<u8>>,
    pub(crate) rows: Vec<Vec<u8>>,
    /// The id of a prepared statement.
    pub(crate) id: u32,
}

impl Found {
    /// The first two values of each row. NULL is empty.
    pub(crate) fn pairs(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        self.rows.iter().map(|row| {
            let mut row = Reader(row);
            let mut next = || row.value().ok().flatten().unwrap_or_default();
            (next(), next())
        })
    }

    /// The first value of the first row.
    pub(crate) fn value(&self) -> &[u8] {
        self.pairs().next().unwrap_or_default().0
    }
}

/// Sends small packets at once, and notices a lost peer within a minute.
pub(crate) fn tune(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let keepalive = TcpKeepalive::new()
        .with_time(Duration::from_secs(30))
        .with_interval(Duration::from_secs(5));
    SockRef::from(stream).set_tcp_keepalive(&keepalive.with_retries(6))
}

/// The last addresses of each server's host name.
static ADDRESSES: Mutex<BTreeMap<String, Vec<SocketAddr>>> = Mutex::new(BTreeMap::new());

/// Opens a TCP connection. While the name server fails, it uses the last addresses.
pub(crate) async fn dial(server: &Listed, wait: Duration) -> Result<TcpStream, Fault> {
    let key = format!("{}:{}", server.host, server.port);
    let known = lock(&ADDRESSES).get(&key).cloned();
    let patience = if known.is_some() { CONNECT / 10 } else { wait };
    let addresses: Vec<SocketAddr> =
        match timeout(patience, lookup_host((server.host.as_str(), server.port))).await {
            Ok(Ok(found)) => found.collect(),
            Ok(Err(_)) | Err(_) => known.unwrap_or_default(),
        };
    if !addresses.is_empty() {
        lock(&ADDRESSES).insert(key, addresses.clone());
    }
    let mut failure = io::Error::other("its name cannot be resolved");
    for address in addresses {
        let stream = timeout(CONNECT, TcpStream::connect(address))
            .await
            .unwrap_or_else(|late| Err(late.into()));
        match stream.and_then(|stream| tune(&stream).map(|()| stream)) {
            Ok(stream) => return Ok(stream),
            Err(error) => failure = error,
        }
    }
    Err(Fault::Broken(
        Side::Server,
        io::Error::other(format!("connect to {}: {failure}", server.name)),
    ))
}

/// Connects, and reads the server's greeting.
pub(crate) async fn greeted(
    shared: &Shared,
    port: Port,
    server: &Listed,
) -> Result<(Wire, Greeting), Fault> {
    let parked = lock(&shared.parked).take_if(|(it, ..)| it == server);
    let (wire, greeting) = match parked {
        Some((_, since, wire, greeting)) if since.elapsed() < CONNECT => (wire, greeting),
        Some(_) | None => greeting_of(dial(server, shared.settings.wait).await?).await?,
    };
    *lock(&shared.greetings[port as usize]) = Some(greeting.clone());
    Ok((wire, greeting))
}

/// Ends a handshake with a login that fails. A server blocks a host that leaves too many handshakes unfinished.
pub(crate) async fn knock(stream: TcpStream, server: Listed) {
    let Ok(greeted) = greeting_of(stream).await else { return };
    let login = Login {
        capabilities: PROTOCOL_41,
        max_packet: 1 << 24,
        collation: 33,
        user: NO_ACCOUNT.into(),
        ..Login::default()
    };
    let empty = Secret::Password(Vec::new().into());
    drop(Backend::log_in(greeted, (&server, None), (&login, Some(&empty)), &[]).await);
}

pub(crate) async fn greeting_of(stream: impl Stream + 'static) -> Result<(Wire, Greeting), Fault> {
    let mut wire = Wire::new(stream, Side::Server);
    let packet = wire.read(LOGIN_PACKET).await?;
    if packet.first() == Some(&ERROR) {
        return Err(Fault::Answered(packet));
    }
    Ok((wire, Greeting::parse(&packet)?))
}

impl Backend {
    /// Logs in as the client would have, into `database`. Without a secret, it stops at the server's challenge.
    pub(crate) async fn open(
        shared: &Shared,
        (port, server): (Port, &Listed),
        credentials: &Credentials,
        database: &[u8],
    ) -> Result<Self, Fault> {
        let _turn = shared.servers.handshake(server).await;
        let tls = lock(&shared.to_servers).clone().ok_or(Fault::Replaced)?;
        let open = async |tls| {
            let greeted = greeted(shared, port, server).await?;
            let mut login = credentials.login.clone();
            if credentials.has_left.load(Ordering::Relaxed) {
                login.user = NO_ACCOUNT.into();
            }
            Self::log_in(greeted, (server, tls), (&login, credentials.secret.as_ref()), database)
                .await
        };
        match open(Some(&*tls).filter(|it| it.mode != ServerTls::Disabled)).await {
            // Old servers offer TLS, and have no version or cipher in common with rustls.
            Err(Fault::Refused(Refusal::ServerTls(_))) if tls.is_optional(server) => {
                open(None).await
            }
            Err(fault) if UnknownKey::of(&fault).is_some() => {
                shared.servers.note_unknown_key(server);
                Err(fault)
            }
            other => other,
        }
    }

    pub(crate) async fn log_in(
        (mut wire, greeting): (Wire, Greeting),
        (server, tls): (&Listed, Option<&ToServers>),
        (login, secret): (&Login, Option<&Secret>),
        database: &[u8],
    ) -> Result<Self, Fault> {
        if login.has(DEPRECATE_EOF) && greeting.capabilities & DEPRECATE_EOF == 0 {
            return Err(Refusal::Capabilities.into());
        }
        let (keys, mut shown) = (tls.and_then(|it| it.keys_of(server)), None);
        let tls = match tls {
            Some(tls)
                if greeting.capabilities & SSL == 0
                    && tls.mode != ServerTls::Preferred
                    && keys.is_none() =>
            {
                return Err(
                    Refusal::ServerTls(format!("{} does not offer TLS", server.name)).into()
                );
            }
            tls => tls.filter(|_| greeting.capabilities & SSL != 0),
        };
        let flag = |is_set: bool, flag: u32| if is_set { flag } else { 0 };
        let own = SECURE_CONNECTION | PLUGIN_AUTH | SESSION_TRACK | CONNECT_ATTRS;
        let wanted = login.capabilities & !(SSL | CONNECT_WITH_DB | COMPRESS) | own;
        let wanted =
            wanted | flag(tls.is_some(), SSL) | flag(!database.is_empty(), CONNECT_WITH_DB);
        let plugin = match secret {
            Some(Secret::Password(_)) if greeting.plugin == CACHING_SHA2 => CACHING_SHA2,
            Some(_) => NATIVE,
            None => NO_PLUGIN,
        };
        let exchange = secret.map(|secret| Exchange {
            plugin: plugin.to_vec(),
            nonce: greeting.nonce.clone(),
            secret,
            has_tls: tls.is_some(),
        });
        let (capabilities, database) = (wanted & greeting.capabilities, database.to_vec());
        let login = Login {
            capabilities,
            database,
            plugin: plugin.to_vec(),
            proof: exchange.map(|it| it.proof()).transpose()?.unwrap_or_default(),
            ..login.clone()
        };
        if let Some(tls) = tls {
            wire.send(&login.head()).await?;
            let failed = |why: &dyn std::fmt::Display| {
                Fault::from(Refusal::ServerTls(format!("{}: {why}", server.name)))
            };
            let name = server.host.clone().try_into().map_err(|error| failed(&error))?;
            let (connector, shown) = (tls.connector(server), &mut shown);
            let secure = move |stream: Box<dyn Stream>| async move {
                let stream = connector.connect(name, stream).await?;
                *shown = server_key::of_peer(stream.get_ref().1);
                Ok::<_, io::Error>(stream)
            };
            wire = wire.secured(secure).await.map_err(|error| match error.kind() {
                io::ErrorKind::InvalidData => failed(&error),
                _ => Fault::Broken(Side::Server, error),
            })?;
        }
        if keys.is_some_and(|keys| !shown.as_ref().is_some_and(|key| keys.contains(key))) {
            return Err(Box::pin(server_key::turn_away(wire, &login, (server, shown))).await);
        }
        let is_mariadb = greeting.version.windows(7).any(|it| it == b"MariaDB");
        let has_old_names = is_mariadb
            && [&b"5.5.5-10."[..], b"10.", b"11.0."]
                .iter()
                .any(|it| greeting.version.starts_with(it));
        let mut backend = Self {
            wire,
            server: server.clone(),
            id: greeting.id,
            is_mariadb,
            has_old_names,
            has_login_cache: false,
            capabilities,
            welcome: Vec::new(),
        };
        backend.step(Some(&login.packet())).await?;
        if let Some(secret) = secret {
            backend.prove(secret, plugin, &greeting.nonce).await?;
        }
        Ok(backend)
    }

    /// Sends a message of the login, and reads the next [`Backend::welcome`].
    pub(crate) async fn step(&mut self, message: Option<&[u8]>) -> Result<(), Fault> {
        if let Some(message) = message {
            self.wire.send(message).await?;
        }
        self.welcome = self.wire.read(LOGIN_PACKET).await?;
        self.has_login_cache |= matches!(self.welcome[..], [1, 3 | 4]);
        if self.welcome.first() == Some(&ERROR) {
            Err(Fault::Answered(self.welcome.clone()))
        } else {
            Ok(())
        }
    }

    pub(crate) fn awaits_proof(&self) -> bool {
        !matches!(self.welcome.first(), Some(&(0 | ERROR)))
    }

    /// Answers the server's challenges until it has decided.
    pub(crate) async fn prove(
        &mut self,
        secret: &Secret,
        plugin: &[u8],
        nonce: &[u8],
    ) -> Result<(), Fault> {
        let mut exchange = Exchange {
            plugin: plugin.to_vec(),
            nonce: nonce.to_vec(),
            secret,
            has_tls: self.wire.has_tls,
        };
        for _ in 0..ROUNDS {
            if !self.awaits_proof() {
                return Ok(());
            }
            self.step(exchange.answer(&self.welcome)?.as_deref()).await?;
        }
        Err(Fault::Malformed)
    }

    /// Begins another login on this connection, and stops at the server's challenge.
    pub(crate) async fn change_user(&mut self, login: &Login) -> Result<(), Fault> {
        let mut packet = [
            &[command::CHANGE_USER],
            &login.user[..],
            &[0, 0],
            &login.database,
            &[0],
            &login.collation.to_le_bytes(),
            NO_PLUGIN,
            &[0],
        ]
        .concat();
        crate::protocol::put_text(&mut packet, &login.attributes);
        (self.wire.sequence, self.has_login_cache) = (0, false);
        self.step(Some(&packet)).await
    }

    /// Runs a query that changes no state.
    pub(crate) async fn query(&mut self, sql: &str) -> Result<Found, Fault> {
        self.run(command::QUERY, sql.as_bytes(), |_| ()).await
    }

    pub(crate) fn has_eof(&self) -> bool {
        self.capabilities & DEPRECATE_EOF == 0
    }

    /// Runs a command of the proxy's own. `note` gets each OK packet. The server's error is [`Fault::Answered`].
    pub(crate) async fn run(
        &mut self,
        kind: u8,
        text: &[u8],
        note: impl FnMut(&OkPacket<'_>),
    ) -> Result<Found, Fault> {
        self.wire.command(&[&[kind], text].concat()).await?;
        self.reply(kind, note).await
    }

    /// Runs two short queries in one round trip. The inner errors are the server's own.
    pub(crate) async fn both(
        &mut self,
        queries: [&[u8]; 2],
        mut note: impl FnMut(&OkPacket<'_>),
    ) -> Result<[Result<Found, Fault>; 2], Fault> {
        for sql in queries {
            self.wire.sequence = 0;
            self.wire.queue(&[&[command::QUERY], sql].concat());
        }
        self.wire.flush().await?;
        let answered = |reply| match reply {
            Ok(_) | Err(Fault::Answered(_)) => Ok(reply),
            Err(fault) => Err(fault),
        };
        let first = answered(self.reply(command::QUERY, &mut note).await)?;
        Ok([first, answered(self.reply(command::QUERY, &mut note).await)?])
    }

    async fn reply(
        &mut self,
        kind: u8,
        mut note: impl FnMut(&OkPacket<'_>),
    ) -> Result<Found, Fault> {
        let (mut reply, mut found) =
            (Reply::to(&[kind], self.has_eof()).ok_or(Fault::Malformed)?, Found::default());
        while !reply.is_over() {
            let (packet, is_row) = (self.wire.read(OWN_PACKET).await?, reply.awaits_row());
            match (reply.skips((packet.len(), packet.first().copied())), is_row) {
                (true, true) => found.rows.push(packet),
                (true, false) => found.columns.push(packet),
                (false, _) => match reply.take(&packet)? {
                    Packet::Ok(ok) => note(&ok),
                    Packet::Prepared { id, .. } => found.id = id,
                    Packet::Error => return Err(Fault::Answered(packet)),
                    Packet::Upload => return Err(Fault::Malformed),
                    Packet::Other => {}
                },
            }
        }
        Ok(found)
    }

    /// A server that refuses the question counts as writable.
    pub(crate) async fn is_read_only(&mut self) -> Result<bool, Fault> {
        match self
            .run(command::QUERY, b"SELECT @@read_only NOT IN ('0', 'OFF') LIMIT 1", |_| ())
            .await
        {
            Err(fault @ Fault::Answered(_)) if !fault.is_outage() => Ok(false),
            found => Ok(found?.value() == b"1"),
        }
    }

    /// Ends an idle connection, so that the server counts no aborted client.
    pub(crate) fn quit(mut self) {
        self.wire.sequence = 0;
        tokio::spawn(self.wire.close(Some(&[command::QUIT])));
    }
}

pub(crate) const NATIVE: &[u8] = b"mysql_native_password";
pub(crate) const SHA256: &[u8] = b"sha256_password";
pub(crate) const ED25519: &[u8] = b"client_ed25519";
pub(crate) const CLEAR: &[u8] = b"mysql_clear_password";
/// No account has this plugin, so the server names the right one.
const NO_PLUGIN: &[u8] = b"unknown";

/// The client's side of an authentication.
struct Exchange<'a> {
    plugin: Vec<u8>,
    nonce: Vec<u8>,
    secret: &'a Secret,
    has_tls: bool,
}

impl Exchange<'_> {
    fn unsupported(&self) -> Refusal {
        Refusal::Plugin(String::from_utf8_lossy(&self.plugin).into_owned())
    }

    fn password(&self) -> Result<&passwords::Password, Refusal> {
        self.secret.password().ok_or_else(|| self.unsupported())
    }

    fn proof(&self) -> Result<Vec<u8>, Refusal> {
        if self.plugin == NATIVE {
            return Ok(self.secret.native_proof(self.challenge()));
        }
        let password = self.password()?.expose_secret();
        Ok(match &self.plugin[..] {
            CACHING_SHA2 => {
                scramble_sha256(self.challenge(), password).map(Vec::from).unwrap_or_default()
            }
            ED25519 => create_response_for_ed25519(password, &self.nonce).into(),
            SHA256 if self.has_tls || password.is_empty() => {
                passwords::clear_text(self.password()?)
            }
            SHA256 => vec![1],
            CLEAR if self.has_tls => passwords::clear_text(self.password()?),
            _ => return Err(self.unsupported()),
        })
    }

    /// The nonce without its closing zero byte.
    fn challenge(&self) -> &[u8] {
        &self.nonce[..self.nonce.len().min(20)]
    }

    /// `None`: the server sends another packet first.
    fn answer(&mut self, packet: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        Ok(Some(match packet {
            [0xfe, rest @ ..] => {
                let mut rest = Reader(rest);
                (self.plugin, self.nonce) = (rest.until_zero().to_vec(), rest.0.to_vec());
                self.proof()?
            }
            [1, 3] => return Ok(None),
            [1, 4] if self.has_tls => passwords::clear_text(self.password()?),
            [1, 4] => vec![2],
            [1, key @ ..] => passwords::encrypt(self.password()?, self.challenge(), key)?,
            _ => return Err(Fault::Malformed),
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Known addresses shorten the wait for the name server, so a slow one would never be heard again.
    #[tokio::test]
    async fn name_without_an_address_does_not_count_as_known() {
        let server = Listed { name: "db1".into(), host: "no\0name".into(), port: 1 };
        assert!(dial(&server, CONNECT).await.is_err());
        assert!(!lock(&ADDRESSES).contains_key("no\0name:1"));
    }
}
