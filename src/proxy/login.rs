//! A client's login. The server decides it, and sees every wrong password.
//!
//! A proof is valid for one challenge only, so a move needs the password or its hash. A session without either is relayed.

use std::sync::atomic::AtomicBool;
use std::time::Duration;

use conclave_core::model::Listed;
use sha2::{Digest, Sha256};
use tokio::time::timeout;

use crate::{
    accept::Peer,
    backend::{Backend, CLEAR, ED25519, Found, NATIVE, ROLLBACK, ROUNDS, SHA256},
    drivers::fetches_keys,
    fault::{Fault, Refusal},
    passwords::{Secret, of_clear_text},
    protocol::{
        Reader, command, error_code,
        handshake::{CACHING_SHA2, Greeting, LOGIN_PACKET, Login, PLUGIN_AUTH, RELAYED, SSL},
        ok::OkPacket,
        status::IN_TRANSACTION,
    },
    route::{Port, Route, Standing},
    shared::Shared,
    sql::Unmovable,
    wire::Wire,
};

/// The time that a client has for a part of its login. It is below the server's default `connect_timeout`.
pub(crate) const PATIENCE: Duration = Duration::from_secs(9);

/// MariaDB shows an account its own hash, and MySQL does not. MySQL locks `mysql.user` until the transaction ends.
const OWN_ACCOUNT: &str = "SHOW CREATE USER CURRENT_USER()";

pub(crate) struct Credentials {
    /// The client has left before the proxy knew its password.
    pub(crate) has_left: AtomicBool,
    pub(crate) login: Login,
    /// `None`: the proxy cannot repeat the login.
    pub(crate) secret: Option<Secret>,
    /// The last challenge that the client has answered.
    nonce: Vec<u8>,
    peer: Peer,
    /// The client waits to be told that its proof for `caching_sha2_password` is enough.
    pub(crate) awaits_fast_ok: bool,
    has_fetched_key: bool,
}

/// The proxy's own greeting, in the likeness of a server's.
pub(crate) fn greeting(server: Greeting, id: u32) -> Greeting {
    let capabilities = server.capabilities & RELAYED | SSL | PLUGIN_AUTH;
    let plugin = if server.plugin == NATIVE { NATIVE } else { CACHING_SHA2 };
    Greeting { id, nonce: nonce(), capabilities, plugin: plugin.to_vec(), ..server }
}

pub(crate) fn nonce() -> Vec<u8> {
    std::iter::repeat_with(|| rand::random_range(b'%'..=b'~')).take(20).collect()
}

impl Credentials {
    /// A proof of a known secret spares the client a second challenge.
    pub(crate) fn new(shared: &Shared, mut login: Login, nonce: Vec<u8>, peer: Peer) -> Self {
        // `performance_schema.session_connect_attrs` then shows the client's own address.
        login.set_attribute(b"conclave_client", peer.to_string().as_bytes());
        let secret = shared.passwords.behind(&login.user, &nonce, &login.proof);
        Self {
            has_left: false.into(),
            has_fetched_key: false,
            awaits_fast_ok: secret.is_some() && login.plugin == CACHING_SHA2,
            login,
            secret,
            nonce,
            peer,
        }
    }

    /// The means to repeat this login outside its session, in `database`.
    pub(crate) fn copy(&self, database: &[u8]) -> Option<Self> {
        let Login { capabilities, max_packet, collation, ref user, .. } = self.login;
        let (user, database) = (user.clone(), database.to_vec());
        Some(Self {
            has_left: false.into(),
            login: Login {
                capabilities,
                max_packet,
                collation,
                user,
                database,
                ..Login::default()
            },
            secret: Some(self.secret.clone()?),
            nonce: Vec::new(),
            peer: self.peer,
            awaits_fast_ok: false,
            has_fetched_key: false,
        })
    }

    /// Repeats the login. After a wrong password, it does not try that server again in the same `round`.
    pub(crate) async fn log_in_again(
        &self,
        shared: &Shared,
        (port, server): (Port, &Listed),
        database: &[u8],
        round: &str,
    ) -> Result<Backend, Fault> {
        let secret = self.secret.as_ref().ok_or(Refusal::Unmovable(Unmovable::Login.words()))?;
        let place = format!("{} {round}", server.name);
        let log_in = || Backend::open(shared, (port, server), self, database);
        shared.passwords.repeat((&self.login.user, secret), &place, log_in).await
    }

    /// Keeps the lessons of a login that this server has accepted.
    pub(crate) fn remember(&self, shared: &Shared, client: &Wire, backend: &Backend) {
        self.secret.iter().for_each(|it| shared.passwords.remember(&self.login.user, it));
        let is_plain = !client.has_tls && self.peer != Peer::Socket;
        if self.has_fetched_key {
            shared.drivers.note_answer(&self.login, true);
        } else if is_plain && backend.has_login_cache && !shared.settings.asks_passwords {
            shared.drivers.note_login(&self.login);
        }
    }

    /// MariaDB's clients trust a self-signed certificate if the login's OK packet signs it with the password's hash.
    /// **Source:** MariaDB manual, "Zero-Configuration SSL".
    pub(crate) fn signature(&self, fingerprint: &[u8]) -> Option<Vec<u8>> {
        let digest = Sha256::digest(
            [&self.secret.as_ref()?.native_hash(), &self.nonce[..], fingerprint].concat(),
        );
        Some([&[1], hex::encode_upper(digest).as_bytes()].concat())
    }
}

/// Whether this `init_connect` has begun a transaction, or has set the characteristics of the next one.
fn has_prepared_transaction(status: u16, init_connect: &[u8]) -> bool {
    let text = String::from_utf8_lossy(init_connect).to_lowercase();
    status & IN_TRANSACTION != 0
        || text.split_whitespace().collect::<Vec<_>>().join(" ").contains("set transaction")
}

/// A login between a client and a server.
pub(crate) struct Dialogue<'a> {
    pub(crate) shared: &'a Shared,
    pub(crate) client: &'a mut Wire,
    pub(crate) backend: &'a mut Backend,
    pub(crate) credentials: &'a mut Credentials,
}

impl Dialogue<'_> {
    /// Gets the client's answers to the server's challenge. It ends at once if the managers replace the server.
    pub(crate) async fn authenticate(&mut self, port: Port) -> Result<(), Fault> {
        let [0xfe, rest @ ..] = &self.backend.welcome[..] else {
            return if self.backend.awaits_proof() { Err(Fault::Malformed) } else { Ok(()) };
        };
        let mut rest = Reader(rest);
        let plugin = rest.until_zero().to_vec();
        self.credentials.nonce = rest.0.iter().take(20).copied().collect();
        let (shared, server) = (self.shared, self.backend.server.clone());
        let is_gone = |route: &Route| route.standing(port, &server) == Standing::Gone;
        let result = shared.unless(is_gone, timeout(PATIENCE, self.converse(&plugin))).await;
        let result = result.ok_or_else(|| Refusal::Lost(Fault::Replaced.to_string()))?;
        match result.unwrap_or(Err(Refusal::Stalled.into())) {
            // The client cannot begin again with another server.
            Err(fault) if fault.is_outage() && self.credentials.secret.is_none() => {
                Err(Refusal::Lost(fault.to_string()).into())
            }
            // The server counts an abandoned handshake against the proxy's host, and a wrong password against the account.
            Err(fault) if !fault.is_outage() && self.backend.awaits_proof() => {
                drop(
                    timeout(
                        PATIENCE,
                        self.backend.prove(
                            &Secret::Password(nonce().into()),
                            &plugin,
                            &self.credentials.nonce,
                        ),
                    )
                    .await,
                );
                Err(fault)
            }
            other => other,
        }
    }

    async fn converse(&mut self, plugin: &[u8]) -> Result<(), Fault> {
        let login = &self.credentials.login;
        let insists = self.shared.settings.asks_passwords;
        let can_send = fetches_keys(login) || self.client.has_tls && login.plugin == CACHING_SHA2;
        let is_willing = self.shared.drivers.is_willing(login, can_send);
        let is_asked = match plugin {
            CACHING_SHA2 | SHA256 | CLEAR => true,
            NATIVE if self.backend.is_mariadb => false,
            NATIVE | ED25519 => insists || is_willing && can_send,
            _ => false,
        };
        if !is_asked {
            return self.relay(plugin).await;
        }
        if plugin != CACHING_SHA2 {
            self.credentials.nonce = nonce();
        }
        let nonce = self.credentials.nonce.clone();
        let proof = self.ask(&[&[0xfe], CACHING_SHA2, &[0], &nonce, &[0]].concat()).await?;
        if plugin == CACHING_SHA2 {
            self.backend.step(Some(&proof)).await?;
            if self.backend.welcome == [1, 3] {
                self.backend.step(None).await?;
            }
        }
        let is_needed = self.backend.awaits_proof();
        self.credentials.secret =
            match self.shared.passwords.behind(&self.credentials.login.user, &nonce, &proof) {
                _ if matches!(proof[..], [] | [0]) => Some(Secret::Password(Vec::new().into())),
                None if is_needed
                    || insists
                    || is_willing
                    || self.client.has_tls
                    || self.credentials.peer == Peer::Socket =>
                {
                    let sent = self.password().await;
                    if sent.is_err() && (!is_needed || plugin != CACHING_SHA2) {
                        self.shared.drivers.note_answer(&self.credentials.login, false);
                    }
                    Some(sent?).filter(|it| is_needed || it.gives(&nonce, &proof))
                }
                known => {
                    self.credentials.awaits_fast_ok = true;
                    known
                }
            };
        match &self.credentials.secret {
            Some(secret) => self.backend.prove(secret, plugin, &nonce).await,
            None => Ok(()),
        }
    }

    async fn ask(&mut self, question: &[u8]) -> Result<Vec<u8>, Fault> {
        self.client.send(question).await?;
        self.client.read(LOGIN_PACKET).await
    }

    /// The full authentication of `caching_sha2_password`.
    async fn password(&mut self) -> Result<Secret, Fault> {
        let mut message = self.ask(&[1, 4]).await?;
        // Over a Unix socket, most clients send the password as it is.
        if self.client.has_tls || self.credentials.peer == Peer::Socket && message.ends_with(&[0]) {
            return Ok(Secret::Password(of_clear_text(message)));
        }
        if message == [2] {
            self.credentials.has_fetched_key = true;
            message =
                self.ask(&[&[1], self.shared.passwords.key().await.1.as_bytes()].concat()).await?;
        }
        Ok(Secret::Password(
            self.shared
                .passwords
                .decrypt(message, &self.credentials.nonce)
                .await
                .map_err(|_| Refusal::OtherKey)?,
        ))
    }

    /// Passes the messages of the account's own plugin on.
    async fn relay(&mut self, plugin: &[u8]) -> Result<(), Fault> {
        // Some plugins send the password as it is.
        if ![NATIVE, ED25519].contains(&plugin) && self.client.has_tls && !self.backend.wire.has_tls
        {
            return Err(Refusal::Plugin(String::from_utf8_lossy(plugin).into_owned()).into());
        }
        for _ in 0..ROUNDS {
            let proof = self.ask(&self.backend.welcome.clone()).await?;
            self.backend.step(Some(&proof)).await?;
            if !self.backend.awaits_proof() {
                if plugin == NATIVE {
                    self.credentials.secret = self.native_secret(&proof).await;
                }
                return Ok(());
            }
        }
        Err(Fault::Malformed)
    }

    async fn native_secret(&mut self, proof: &[u8]) -> Option<Secret> {
        let Credentials { login, nonce, .. } = &*self.credentials;
        let empty = proof.is_empty().then(|| Secret::Password(Vec::new().into()));
        if let Some(known) =
            empty.or_else(|| self.shared.passwords.behind(&login.user, nonce, proof))
        {
            return Some(known);
        }
        let mut status = 0;
        if !self.backend.is_mariadb {
            let sql = b"SELECT @@global.init_connect LIMIT 1";
            let init = self.backend.run(command::QUERY, sql, |ok| status = ok.status).await.ok()?;
            if has_prepared_transaction(status, init.value()) {
                return None;
            }
        }
        let account = self.backend.query(OWN_ACCOUNT).await;
        if !self.backend.is_mariadb {
            self.backend.query(ROLLBACK).await.ok()?;
        }
        account
            .ok()?
            .value()
            .split(|it| *it == b'*')
            .find_map(|rest| Secret::of_native(&hex::decode(rest.get(..40)?).ok()?, nonce, proof))
    }

    /// The server sees only the proxy's TLS, so the proxy applies the server's demands to a client without it.
    pub(crate) async fn check_transport(&mut self, port: Port) -> Result<(), Fault> {
        if self.client.has_tls || !self.backend.wire.has_tls {
            return Ok(());
        }
        let queries = [
            "SELECT CONCAT(@@require_secure_transport, @@autocommit), @@global.init_connect LIMIT 1",
            OWN_ACCOUNT,
        ];
        // The OK packet of a login precedes `init_connect`, so only the first reply shows its effect.
        let mut status = None;
        let note = |ok: &OkPacket<'_>| status = status.or(Some(ok.status));
        let replies = self.backend.both(queries.map(str::as_bytes), note).await?;
        let status = status.filter(|_| !self.backend.is_mariadb);
        let init = replies[0].as_ref().ok().and_then(|it| it.pairs().next()).unwrap_or_default().1;
        let is_spoiled = status.is_some_and(|it| has_prepared_transaction(it, init));
        let [server, account] = replies.map(Self::rule);
        let server = server?;
        if self.credentials.peer != Peer::Socket && server.starts_with('1') {
            return Err(Refusal::InsecureTransport.into());
        }
        let account = account?;
        if [" REQUIRE SSL", " REQUIRE CIPHER"].iter().any(|it| account.contains(it)) {
            return Err(Refusal::InsecureAccount.into());
        }
        if is_spoiled {
            self.replace_connection(port).await?;
        } else if status.is_some() && server.ends_with('0') {
            self.backend.query(ROLLBACK).await?;
        }
        Ok(())
    }

    /// Only the end of the connection releases the proxy's lock inside a transaction of `init_connect`.
    async fn replace_connection(&mut self, port: Port) -> Result<(), Fault> {
        if self.credentials.secret.is_none() {
            return Err(Refusal::InitTransaction.into());
        }
        // The account may have no second connection.
        self.backend.wire.command(&[command::QUIT]).await?;
        self.backend.wire.left().await;
        let (server, database) = (self.backend.server.clone(), &self.credentials.login.database);
        *self.backend =
            Backend::open(self.shared, (port, &server), self.credentials, database).await?;
        Ok(())
    }

    /// An old server knows neither the variable (error 1193) nor the statement (error 1064).
    fn rule(reply: Result<Found, Fault>) -> Result<String, Fault> {
        match reply {
            Err(Fault::Answered(error)) if [1193, 1064].contains(&error_code(&error)) => {
                Ok(String::new())
            }
            Err(Fault::Answered(error)) if error_code(&error) == 1820 => {
                Err(Refusal::InsecureAccount.into())
            }
            found => Ok(String::from_utf8_lossy(found?.value()).into_owned()),
        }
    }
}
