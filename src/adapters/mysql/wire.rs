//! One connection to one server, with a deadline over everything and no second life.

use std::{
    net::{IpAddr, SocketAddr},
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use conclave_core::{
    model::{Micros, Mono},
    ports::Clock,
};
use mysql_async::{Conn, DriverError, Error, OptsBuilder, Row, SslOpts, prelude::Queryable};
use secrecy::{ExposeSecret, SecretString};

use super::{
    cache::Cache,
    channels::Sources,
    dial::Dialer,
    dialect::Dialect,
    fault::{self, Fault},
    hangup::{self, Hangup, WATCHED_KEEPALIVE},
    keys::Pin,
    tls::Tls,
    trial::{Transport, Trial},
};
use crate::{adapters::names, clock::SystemClock, contain, grace::timeout, tls::server_key};

/// Bound of the effort to end a statement whose answer nobody waits for any more.
const KILL_LIMIT: Duration = Duration::from_secs(2);
const KEEPALIVE: Duration = Duration::from_secs(5);
/// The longest round trip that deadlines allow for.
const FARTHEST: Micros = Micros(300_000);
const MAX_PACKET: usize = 64 << 20;
/// Only the pool would look at it.
const IDLE_SECONDS: usize = 28_800;

/// Where to connect and as whom; made once per server, as it caches what TLS needs.
pub(super) struct Target {
    /// `db1 (10.0.0.1:3306)`, for sentences.
    pub(super) label: String,
    pub(super) host: String,
    port: u16,
    account: String,
    plain: OptsBuilder,
    /// Holds the prepared TLS settings, which all its copies share.
    secured: Option<OptsBuilder>,
    /// Set if the server must show a known key, with the TLS settings for a first contact.
    pin: Option<(Pin, SslOpts)>,
    /// Set if a server without usable TLS may be reached in plain text.
    trial: Option<Arc<Trial>>,
    dialer: Arc<Dialer>,
    /// The shortest recent round trip, in microseconds; zero before the first connection.
    round_trip: AtomicU64,
    cache: Cache,
    /// The servers of its cluster.
    pub(super) sources: Sources,
    /// The same server, with the password and the TLS files that were read later.
    pub(super) successor: OnceLock<Arc<Target>>,
}

/// The connection. After a time-out or a broken socket it stays broken.
pub(super) struct Wire {
    target: Arc<Target>,
    conn: Option<Conn>,
    id: u32,
    version: (u16, u16, u16),
    /// The start time of mysqld, once a probe has asked for it. It cannot change during a connection.
    pub(super) started_at: Option<u64>,
}

/// A line of `SHOW FULL PROCESSLIST` of a session that runs something.
struct Running {
    id: u64,
    user: String,
    statement: String,
}

impl Running {
    fn of(row: &Row) -> Option<Self> {
        let id = row.get_opt("Id")?.ok()?;
        let user = row.get_opt("User")?.ok()?;
        let statement = row.get_opt::<Option<String>, _>("Info")?.ok()??;
        // A `KILL` does not shorten a commit.
        let state = row.get_opt::<Option<String>, _>("State").and_then(Result::ok).flatten();
        if state.is_some_and(|state| state.contains("semi-sync") || state == "Commit") {
            return None;
        }
        Some(Self { id, user, statement })
    }

    /// Whether it is this connection, running one of the statements of `sql`.
    fn is(&self, id: u32, account: &str, sql: &str) -> bool {
        let statement = self.statement.trim();
        self.id == u64::from(id)
            && self.user == account
            && !statement.is_empty()
            && sql.contains(statement)
    }
}

impl Target {
    pub(super) fn new(
        label: String,
        host: &str,
        port: u16,
        account: &str,
        password: &SecretString,
        tls: &Tls,
    ) -> Self {
        let plain = OptsBuilder::default()
            .ip_or_hostname(host)
            .tcp_port(port)
            .user(Some(account))
            .pass(Some(password.expose_secret()))
            .prefer_socket(false)
            .tcp_nodelay(true)
            .stmt_cache_size(0)
            // Both given, or the driver asks the server at every start.
            .max_allowed_packet(Some(MAX_PACKET))
            .wait_timeout(Some(IDLE_SECONDS))
            .connect_attribute("program_name", "conclave");
        let secured = tls.options.clone().map(|options| plain.clone().ssl_opts(options));
        let pin = tls.pin(host, port).zip(tls.options.clone());
        let (host, account) = (host.to_owned(), account.to_owned());
        Self {
            label,
            host,
            port,
            account,
            plain,
            secured,
            pin,
            trial: tls.is_optional.then(Arc::default),
            dialer: Arc::default(),
            round_trip: AtomicU64::new(0),
            cache: Cache::default(),
            sources: Sources::default(),
            successor: OnceLock::new(),
        }
    }

    /// Shares the knowledge about TLS with another account's target on the same server.
    pub(super) fn with_trial_of(self, other: &Self) -> Self {
        Self { trial: other.trial.clone(), ..self }
    }

    /// For a tunnel to a server that has another address.
    pub(super) fn with_pin(self, pin: Option<Pin>) -> Self {
        Self { pin: pin.zip(self.pin.map(|(_, options)| options)), ..self }
    }

    /// For a server of a cluster.
    pub(super) fn among(self, sources: Sources) -> Self {
        Self { sources, ..self }
    }

    /// The server's cached replies. Connections from before a reload share them with later connections.
    pub(super) fn cache(&self) -> &Cache {
        self.successor.get().map_or(&self.cache, |successor| successor.cache())
    }

    pub(super) fn address(&self) -> (&str, u16) {
        (&self.host, self.port)
    }

    /// The time that `count` round trips to this server take.
    pub(super) fn round_trips(&self, count: u64) -> Micros {
        Micros(self.round_trip.load(Ordering::Relaxed) * count)
    }

    /// One slow reply says little about the distance, so the estimate rises by a quarter at most.
    fn note_round_trip(&self, took: Micros) {
        let known = self.round_trip.load(Ordering::Relaxed);
        let most = if known == 0 { FARTHEST.0 } else { FARTHEST.0.min(known + known / 4 + 10_000) };
        self.round_trip.store(took.0.clamp(1, most), Ordering::Relaxed);
    }

    /// TCP, greeting, TLS and authentication.
    async fn handshake(
        self: Arc<Self>,
        ip: IpAddr,
        keepalive: Duration,
    ) -> mysql_async::Result<Conn> {
        let (secured, trial) = (self.secured.as_ref(), self.trial.as_deref());
        let Some((pin, options)) = &self.pin else {
            return self.log_in((secured, trial), ip, keepalive).await;
        };
        let keys = pin.keys();
        // The sessions of a first contact must not be resumed, because a resumed handshake shows no key.
        let first = keys.is_empty().then(|| self.plain.clone().ssl_opts(options.clone()));
        if first.is_none() && !server_key::is_checking() {
            return Err(Error::Other("this process cannot check a server's TLS key".into()));
        }
        let way = first.as_ref().map_or((secured, None), |first| (Some(first), trial));
        let (ended, shown) =
            server_key::expecting(keys.clone(), self.log_in(way, ip, keepalive)).await;
        let has_no_tls = |error: &Error| {
            matches!(error, Error::Driver(DriverError::NoClientSslFlagFromServer))
                || trial.is_some() && fault::is_of_tls(error)
        };
        match ended {
            Ok(conn) => {
                pin.note_login(conn.opts().ssl_opts().is_some(), shown);
                Ok(conn)
            }
            Err(error)
                if first.is_none()
                    && shown
                        .as_ref()
                        .map_or_else(|| has_no_tls(&error), |key| !keys.contains(key)) =>
            {
                Err(pin.doubt(shown).into())
            }
            Err(error) => Err(error),
        }
    }

    async fn log_in(
        &self,
        (secured, trial): (Option<&OptsBuilder>, Option<&Trial>),
        ip: IpAddr,
        keepalive: Duration,
    ) -> mysql_async::Result<Conn> {
        let log_in = |transport| {
            let builder = match (transport, secured) {
                (Transport::Tls, Some(secured)) => secured,
                (Transport::Tls, None) | (Transport::Plain, _) => &self.plain,
            };
            Conn::new(builder.clone().resolved_ips(Some(vec![ip])).tcp_keepalive(Some(keepalive)))
        };
        match trial {
            Some(trial) => trial.connect(&self.label, log_in).await,
            None => log_in(Transport::Tls).await,
        }
    }

    /// One handshake. It does not begin while the server's key is in doubt.
    async fn dial(
        self: &Arc<Self>,
        address: SocketAddr,
        keepalive: Duration,
        deadline: Mono,
    ) -> Result<Conn, Fault> {
        if let Some((pin, _)) = &self.pin {
            pin.settle(deadline).await.map_err(|unknown| Fault::Error(unknown.into()))?;
        }
        let handshake = Box::pin(self.clone().handshake(address.ip(), keepalive));
        self.dialer.dial(address, handshake, deadline).await
    }
}

impl Wire {
    /// Connects and sets the session up, under one deadline.
    pub(super) async fn open(target: &Arc<Target>, deadline: Mono) -> Result<Self, Fault> {
        Ok(Self::open_with(target, KEEPALIVE, deadline).await?.0)
    }

    /// [`Wire::open`] through a tunnel on this machine that accepts one connection.
    pub(super) async fn open_once(
        target: Target,
        tunnel: IpAddr,
        deadline: Mono,
    ) -> Result<Self, Fault> {
        let target = Arc::new(Target { trial: None, ..target });
        let handshake = contain::future(Box::pin(target.clone().handshake(tunnel, KEEPALIVE)));
        let conn =
            timeout(SystemClock.left(deadline), handshake).await.map_err(|_| Fault::Late)??;
        Self::set_up(&target, conn.map_err(Fault::Error)?, deadline).await
    }

    /// [`Wire::open`], with a watch for the end of the connection if its socket is found.
    pub(super) async fn open_watched(
        target: &Arc<Target>,
        deadline: Mono,
    ) -> Result<(Self, Option<Hangup>), Fault> {
        let near = hangup::next_descriptor();
        let (wire, peer) = Self::open_with(target, WATCHED_KEEPALIVE, deadline).await?;
        Ok((wire, peer.and_then(|peer| Hangup::find(peer, near))))
    }

    /// Also returns the server's address, unless the connection is one whose handshake an earlier caller began.
    async fn open_with(
        mut target: &Arc<Target>,
        keepalive: Duration,
        deadline: Mono,
    ) -> Result<(Self, Option<SocketAddr>), Fault> {
        while let Some(newer) = target.successor.get() {
            target = newer;
        }
        if let Some(spare) = target.dialer.take_spare()
            && let Ok(wire) = Self::set_up(target, spare, deadline).await
        {
            return Ok((wire, None));
        }
        let ip = resolve(&target.host, deadline).await?;
        let address = SocketAddr::new(ip, target.port);
        let mut conn = target.dial(address, keepalive, deadline).await;
        // The server's host may confirm a new key in time.
        if conn.as_ref().is_err_and(Fault::is_unknown_key) {
            conn = target.dial(address, keepalive, deadline).await;
        }
        Ok((Self::set_up(target, conn?, deadline).await?, Some(address)))
    }

    /// No statement of ours depends on the server's global defaults.
    async fn set_up(target: &Arc<Target>, conn: Conn, deadline: Mono) -> Result<Self, Fault> {
        const LACKS_PRIVILEGE: u16 = 1227;
        let (id, version) = (conn.id(), conn.server_version());
        let mut wire =
            Self { target: target.clone(), conn: Some(conn), id, version, started_at: None };
        // The first look reports a release that has no dialect.
        if let Ok(dialect) = Dialect::of(version) {
            let began = SystemClock.now();
            match wire.run_unkilled(&dialect.set_up_session(), deadline).await {
                Err(fault) if fault.code() == Some(LACKS_PRIVILEGE) => {}
                other => drop(other?),
            }
            target.note_round_trip(SystemClock.now().since(began));
        }
        Ok(wire)
    }

    pub(super) fn version(&self) -> (u16, u16, u16) {
        self.version
    }

    /// The connection's number at the server.
    pub(super) fn id(&self) -> u32 {
        self.id
    }

    pub(super) fn target(&self) -> &Arc<Target> {
        &self.target
    }

    /// The connection, which is left behind as broken.
    pub(super) fn take(&mut self) -> Self {
        let (target, id, version) = (self.target.clone(), self.id, self.version);
        Self { target, conn: self.conn.take(), id, version, started_at: None }
    }

    pub(super) fn is_broken(&self) -> bool {
        self.conn.is_none()
    }

    /// Whether the server's name no longer has the address of this connection.
    pub(super) fn is_astray(&self) -> bool {
        let addresses = self.conn.iter().flat_map(|conn| conn.opts().resolved_ips()).flatten();
        addresses.copied().any(|address| names::has_left(&self.target.host, address))
    }

    /// Sends statements and reads one list of rows per statement that returns rows. After an
    /// error of the server the connection goes on; after anything else it is gone, and after a
    /// time-out the server is asked in the background to end the statement.
    pub(super) async fn run(&mut self, sql: &str, deadline: Mono) -> Result<Vec<Vec<Row>>, Fault> {
        let answer = self.run_unkilled(sql, deadline).await;
        if let Err(Fault::Late) = answer {
            self.kill_later(sql);
        }
        answer
    }

    /// [`Wire::run`] without asking the server to end a statement that came too late.
    pub(super) async fn run_unkilled(
        &mut self,
        sql: &str,
        deadline: Mono,
    ) -> Result<Vec<Vec<Row>>, Fault> {
        self.exchange(async |conn| read_all(conn, sql).await, deadline).await
    }

    /// [`Wire::run_unkilled`] for one statement whose rows need not fit into memory.
    pub(super) async fn for_each(
        &mut self,
        sql: &str,
        take: impl FnMut(Row) + Send,
        deadline: Mono,
    ) -> Result<(), Fault> {
        self.exchange(
            async |conn| conn.query_iter(sql).await?.for_each_and_drop(take).await,
            deadline,
        )
        .await
    }

    /// Sends the protocol's ping, which is no statement and reaches no query log.
    pub(super) async fn ping(&mut self, deadline: Mono) -> Result<(), Fault> {
        self.exchange(async |conn| conn.ping().await, deadline).await
    }

    async fn exchange<T>(
        &mut self,
        ask: impl AsyncFnOnce(&mut Conn) -> mysql_async::Result<T>,
        deadline: Mono,
    ) -> Result<T, Fault> {
        let mut busy = Busy(self.conn.take());
        let Some(conn) = &mut busy.0 else { return Err(Fault::Gone) };
        let reply = contain::future(Box::pin(ask(conn)));
        let reply = timeout(SystemClock.left(deadline), reply).await.map_err(|_| Fault::Late)??;
        if matches!(reply, Ok(_) | Err(Error::Server(_))) {
            self.conn = busy.0.take();
        }
        reply.map_err(Fault::Error)
    }

    /// Best effort, bounded, over a new connection: ends this connection on the server if it still
    /// runs what came too late. Its number alone says nothing: behind a floating address there may
    /// be another server by now, and a restarted one counts anew; there the number may belong to a
    /// replication thread.
    fn kill_later(&self, sql: &str) {
        let (target, id, sql) = (self.target.clone(), self.id, sql.to_owned());
        tokio::spawn(async move {
            let deadline = SystemClock.after(KILL_LIMIT);
            let Ok(mut wire) = Wire::open(&target, deadline).await else { return };
            let sets = wire.run_unkilled("SHOW FULL PROCESSLIST", deadline).await;
            let rows = sets.into_iter().flatten().flatten();
            let mut sessions = rows.filter_map(|row| Running::of(&row));
            if sessions.any(|session| session.is(id, &target.account, &sql))
                && let Ok(dialect) = Dialect::of(wire.version())
            {
                drop(wire.run_unkilled(&dialect.kill(id.into()), deadline).await);
            }
            wire.close(deadline).await;
        });
    }

    /// Closes the connection in order, and waits for that.
    pub(super) async fn close(mut self, deadline: Mono) {
        if let Some(conn) = self.conn.take() {
            quit(conn, SystemClock.left(deadline)).await;
        }
    }
}

/// The driver closes a dropped connection without `COM_QUIT`. The server would count an aborted client, and MariaDB would log it.
impl Drop for Wire {
    fn drop(&mut self) {
        if let Some((conn, runtime)) =
            self.conn.take().zip(tokio::runtime::Handle::try_current().ok())
        {
            runtime.spawn(quit(conn, KILL_LIMIT));
        }
    }
}

async fn quit(conn: Conn, limit: Duration) {
    drop(timeout(limit, contain::future(Box::pin(conn.disconnect()))).await);
}

/// A connection with a statement in progress. A drop closes it at once. Dropped inside a runtime, the driver would
/// read the rest of the result in a task of its own. A hung server never sends that rest, and a panic in that task
/// would not be contained. On a thread without a runtime the driver only closes the socket.
struct Busy(Option<Conn>);

impl Drop for Busy {
    fn drop(&mut self) {
        if let Some(conn) = self.0.take() {
            let close = move || contain::call(|| drop(conn));
            drop(std::thread::Builder::new().name("mysql-close".into()).spawn(close));
        }
    }
}

/// The first address of a name; an address is itself.
async fn resolve(host: &str, deadline: Mono) -> Result<IpAddr, Fault> {
    let why = match timeout(SystemClock.left(deadline), names::resolve(host)).await {
        Ok(Ok(found)) => return Ok(found[0]),
        // A deleted pod has no name. That counts as a host without a route, or it would never be replaced.
        Ok(Err(why)) if names::is_denied(host) => {
            return Err(Fault::Absent(format!("resolve {host}: {why}")));
        }
        Ok(Err(why)) => why,
        Err(_) => "the name server did not answer in time".to_owned(),
    };
    Err(Fault::Local(format!("resolve {host}: {why}")))
}

async fn read_all(conn: &mut Conn, sql: &str) -> mysql_async::Result<Vec<Vec<Row>>> {
    let mut reply = conn.query_iter(sql).await?;
    let mut sets = Vec::new();
    while !reply.is_empty() {
        let has_columns = !reply.columns_ref().is_empty();
        let rows = reply.collect().await?;
        if has_columns {
            sets.push(rows);
        }
    }
    // An error of the second or a later statement is kept back by the driver until somebody asks
    // for more; the reply looks empty until then.
    reply.drop_result().await?;
    Ok(sets)
}

/// The replies, or `None` for an `expected` error. Every other error says nothing about the answer, and stays an error.
pub(super) async fn optional(
    wire: &mut Wire,
    sql: &str,
    expected: &[u16],
    deadline: Mono,
) -> Result<Option<Vec<Vec<Row>>>, Fault> {
    match wire.run(sql, deadline).await {
        Err(fault) if fault.code().is_some_and(|code| expected.contains(&code)) => Ok(None),
        other => other.map(Some),
    }
}

/// The rows of the first reply; none for an error of [`super::fault::DENIED_OR_MISSING`].
pub(super) async fn if_granted(
    wire: &mut Wire,
    sql: &str,
    deadline: Mono,
) -> Result<Vec<Row>, Fault> {
    let sets = optional(wire, sql, super::fault::DENIED_OR_MISSING, deadline).await?;
    Ok(sets.into_iter().flatten().next().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::{TcpListener, TcpStream},
    };

    use super::*;
    use crate::adapters::mysql::{MysqlTls, TlsSettings, tls::TlsTable};

    /// A greeting of MySQL 9.7 that offers TLS.
    fn greeting() -> Vec<u8> {
        let mut body = b"\x0a9.7.4\0\x01\0\0\0saltsalt\0".to_vec();
        body.extend_from_slice(b"\xff\xff\xff\x02\0\xff\xdf\x15");
        body.extend_from_slice(&[0; 10]);
        body.extend_from_slice(b"saltsaltsalt\0caching_sha2_password\0");
        [&[body.len() as u8, 0, 0, 0], body.as_slice()].concat()
    }

    /// Greets a client, and waits until it has begun with TLS.
    async fn greet(listener: &TcpListener) -> TcpStream {
        let (mut socket, _) = listener.accept().await.unwrap();
        socket.write_all(&greeting()).await.unwrap();
        socket.read_exact(&mut [0; 64]).await.unwrap();
        socket
    }

    thread_local! {
        /// Other tests panic on purpose, on their own threads. All tasks of one test run on one thread.
        static PANICS: Cell<usize> = const { Cell::new(0) };
    }

    /// A panic in a task of the driver would end the process.
    #[tokio::test]
    async fn a_tls_handshake_that_is_cut_short_panics_nowhere() {
        crate::tls::use_ring();
        let usual = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            PANICS.set(PANICS.get() + 1);
            usual(panic);
        }));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let required = TlsSettings { usual: MysqlTls::Required, clusters: Default::default() };
        let tls =
            TlsTable::load(&required, &crate::adapters::secrets::Secrets::load(None).unwrap())
                .unwrap()
                .of(&"app1".into());
        let password = "x".to_owned().into();
        let target = Arc::new(Target::new("db".into(), "127.0.0.1", port, "a", &password, &tls));
        let handshake = || tokio::spawn(target.clone().handshake([127, 0, 0, 1].into(), KEEPALIVE));
        let until_closed = async |mut socket: TcpStream| {
            tokio::io::copy(&mut socket, &mut tokio::io::sink()).await.ok();
            let runtime = tokio::runtime::Handle::current();
            while runtime.metrics().num_alive_tasks() > 0 {
                tokio::task::yield_now().await;
            }
        };

        let hanging = handshake();
        let socket = greet(&listener).await;
        hanging.abort();
        until_closed(socket).await;

        let garbled = handshake();
        let mut socket = greet(&listener).await;
        socket.write_all(&[b'x'; 64]).await.unwrap();
        assert!(garbled.await.unwrap().is_err_and(|error| fault::is_of_tls(&error)));
        until_closed(socket).await;
        assert_eq!(PANICS.get(), 0);
    }

    const SQL: &str = "SET SESSION lock_wait_timeout = 3; SELECT @@server_uuid; DO SLEEP(9)";

    fn running(id: u64, user: &str, statement: &str) -> bool {
        let session = Running { id, user: user.into(), statement: statement.into() };
        session.is(23, "conclave", SQL)
    }

    #[test]
    fn own_connection_with_one_of_its_statements_is_known_again() {
        assert!(running(23, "conclave", "DO SLEEP(9)"));
    }

    #[test]
    fn another_session_with_the_same_number_is_left_alone() {
        assert!(!running(23, "system user", "waiting for handler commit"));
        assert!(!running(23, "system user", "DO SLEEP(9)"));
        assert!(!running(23, "conclave", "SELECT 1"));
        assert!(!running(23, "conclave", " "));
        assert!(!running(24, "conclave", "DO SLEEP(9)"));
    }
}
