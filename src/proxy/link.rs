//! Plain MySQL connections for `conclave witness`: to a primary, and from a replica.

use std::{
    io,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use conclave_core::model::{Listed, ServerKeys, ServerTls};
use mysql_common::scramble::{scramble_native, scramble_sha256};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, Issuer, KeyPair};
use rustls::{ServerConfig, pki_types::PrivatePkcs8KeyDer};
use socket2::{SockRef, TcpKeepalive};
use subtle::ConstantTimeEq;
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;

use crate::{
    backend::{Backend, NATIVE, dial, greeting_of},
    fault::{Fault, Refusal, Side},
    passwords::Secret,
    protocol::{Reader, command, error_code, error_text, handshake::*, put_text, status},
    tls::{ToServers, provider},
    wire::Wire,
};

/// Why a connection has failed.
#[derive(Debug, thiserror::Error)]
pub enum LinkError {
    #[error("{0}")]
    Network(String),
    /// The other end's error number and text.
    #[error("{1}")]
    Answered(u16, String),
    #[error("{0}")]
    Other(String),
}

impl LinkError {
    /// The error in a packet that begins with 0xff.
    pub fn of_packet(packet: &[u8]) -> Self {
        Self::Answered(error_code(packet), error_text(packet))
    }
}

impl From<Fault> for LinkError {
    fn from(fault: Fault) -> Self {
        match fault {
            Fault::Broken(_, error) => error.into(),
            Fault::Answered(packet) => Self::of_packet(&packet),
            other => Self::Other(other.to_string()),
        }
    }
}

impl From<io::Error> for LinkError {
    fn from(error: io::Error) -> Self {
        Self::Network(error.to_string())
    }
}

const BASIC: u32 = 1 | PROTOCOL_41 | SECURE_CONNECTION | PLUGIN_AUTH | LONG_AUTH_DATA;
const UTF8: u8 = 33;

/// Notices a lost or restarted host within five seconds, although this end sends nothing.
fn tune(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let second = Duration::from_secs(1);
    let socket = SockRef::from(stream);
    socket.set_tcp_keepalive(&TcpKeepalive::new().with_time(second).with_interval(second))?;
    socket.set_tcp_user_timeout(Some(5 * second))
}

/// A connection to a server.
pub struct Upstream(Backend);

impl Upstream {
    /// `authorities` are in PEM form.
    pub async fn open(
        server: &Listed,
        (user, password): (&str, &str),
        (mode, authorities, keys): (ServerTls, &str, &ServerKeys),
    ) -> Result<Self, LinkError> {
        let (tls, password) = (
            ToServers::of(mode, authorities, keys.clone()),
            Secret::Password(password.as_bytes().to_vec().into()),
        );
        let login = Login {
            capabilities: BASIC,
            max_packet: 1 << 30,
            collation: UTF8.into(),
            user: user.into(),
            ..Login::default()
        };
        let open = async |tls| {
            let stream = dial(server, Duration::from_secs(10)).await?;
            tune(&stream).map_err(|it| Fault::Broken(Side::Server, it))?;
            let greeted = greeting_of(stream).await?;
            Backend::log_in(greeted, (server, tls), (&login, Some(&password)), &[]).await
        };
        Ok(Self(match open(Some(&tls).filter(|_| mode != ServerTls::Disabled)).await {
            Err(Fault::Refused(Refusal::ServerTls(_))) if tls.is_optional(server) => {
                open(None).await
            }
            other => other,
        }?))
    }

    pub fn is_mariadb(&self) -> bool {
        self.0.is_mariadb
    }

    pub fn has_tls(&self) -> bool {
        self.0.wire.has_tls
    }

    /// Runs a statement, and returns the values of its last row.
    pub async fn query(&mut self, sql: &str) -> Result<Vec<String>, LinkError> {
        let row = self
            .0
            .run(command::QUERY, sql.as_bytes(), |_| ())
            .await?
            .rows
            .pop()
            .unwrap_or_default();
        let (mut reader, mut values) = (Reader(&row), Vec::new());
        while !reader.0.is_empty() {
            values.push(
                String::from_utf8_lossy(reader.value().map_err(Fault::from)?.unwrap_or_default())
                    .into_owned(),
            );
        }
        Ok(values)
    }

    /// Sends a command, and reads its OK.
    pub async fn run(&mut self, packet: &[u8]) -> Result<(), LinkError> {
        self.send(packet).await?;
        let answer = self.0.wire.read(LOGIN_PACKET).await?;
        if answer.first() == Some(&0) { Ok(()) } else { Err(LinkError::of_packet(&answer)) }
    }

    /// Sends a packet with the sequence number zero.
    pub async fn send(&mut self, packet: &[u8]) -> Result<(), LinkError> {
        Ok(self.0.wire.command(packet).await?)
    }

    /// The next bytes of the stream, with their frame headers. None is lost if the call is cancelled.
    pub async fn receive(&mut self) -> Result<&[u8], LinkError> {
        if self.0.wire.buffered().is_empty() {
            self.0.wire.fill().await?;
        }
        Ok(self.0.wire.take_buffered())
    }
}

/// Greets clients as a MySQL server. Its certificate comes from an authority that exists only in this process.
pub struct Door {
    authority: CertifiedIssuer<'static, KeyPair>,
    /// The names in the certificate, and the acceptor that presents it.
    certified: Mutex<(Vec<String>, TlsAcceptor)>,
}

/// The secret that a client must prove.
pub struct Key {
    pub password: String,
    /// The client has `caching_sha2_password`. Otherwise it has `mysql_native_password`.
    pub is_sha2: bool,
    pub needs_tls: bool,
}

impl Door {
    pub fn new() -> Result<Self, String> {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, "Conclave witness authority");
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        let authority = KeyPair::generate()
            .and_then(|key| CertifiedIssuer::self_signed(params, key))
            .map_err(|error| format!("create a certificate authority: {error}"))?;
        let certified = Mutex::new((Vec::new(), acceptor(&authority, &[])?));
        Ok(Self { authority, certified })
    }

    /// Adds these names and addresses to the certificate. Returns the authority's certificate in PEM form.
    pub fn certify(&self, mut names: Vec<String>) -> Result<String, String> {
        let mut certified = self.certified.lock().unwrap_or_else(PoisonError::into_inner);
        names.retain(|it| !certified.0.contains(it));
        if !names.is_empty() {
            names.extend_from_slice(&certified.0);
            let acceptor = acceptor(&self.authority, &names)?;
            *certified = (names, acceptor);
        }
        Ok(self.authority.pem())
    }

    /// `find` gives the key of a user, and a value that is returned with the connection.
    pub async fn admit<T>(
        &self,
        stream: TcpStream,
        version: &str,
        find: impl FnOnce(&str) -> Option<(Key, T)>,
    ) -> Result<(Downstream, T), LinkError> {
        stream.set_nodelay(true)?;
        let mut wire = Wire::new(stream, Side::Client);
        let nonce: Vec<u8> = (0..20).map(|_| rand::random_range(33..127)).collect();
        let greeting = Greeting {
            version: version.into(),
            id: 1,
            nonce: nonce.clone(),
            capabilities: BASIC | SSL | CONNECT_ATTRS | crate::protocol::handshake::COMPRESS,
            collation: UTF8,
            status: status::AUTOCOMMIT,
            plugin: NATIVE.to_vec(),
        };
        wire.send(&greeting.packet()).await?;
        let mut packet = wire.read_exactly(LOGIN_PACKET).await?;
        if asks_for_tls(&packet) {
            let acceptor = self.certified.lock().unwrap_or_else(PoisonError::into_inner).1.clone();
            wire = wire.secured(|stream| acceptor.accept(stream)).await?;
            packet = wire.read(LOGIN_PACKET).await?;
        }
        let login = Login::parse(&packet, greeting.capabilities).map_err(Fault::from)?;
        let mut client = Downstream(wire);
        if let Some((key, found)) = find(&String::from_utf8_lossy(&login.user))
            .filter(|(key, _)| client.0.has_tls || !key.needs_tls)
        {
            let plugin = if key.is_sha2 { CACHING_SHA2 } else { NATIVE };
            client.0.send(&[&[0xfe], plugin, &[0], &nonce, &[0]].concat()).await?;
            let wanted = match key.is_sha2 {
                true => scramble_sha256(&nonce, key.password.as_bytes()).map(Vec::from),
                false => scramble_native(&nonce, key.password.as_bytes()).map(Vec::from),
            };
            let proof = client.0.read(LOGIN_PACKET).await?;
            if wanted.is_some_and(|it| it.ct_eq(&proof).into()) {
                if key.is_sha2 {
                    client.0.queue(&[1, 3]);
                }
                client.ok().await?;
                client.0.compression =
                    login.has(crate::protocol::handshake::COMPRESS).then(Box::default);
                return Ok((client, found));
            }
        }
        let why = "Access denied: a Conclave witness admits only the candidate of a failover";
        client.error(1045, why).await?;
        Err(LinkError::Answered(1045, why.into()))
    }
}

fn acceptor(authority: &Issuer<'_, KeyPair>, names: &[String]) -> Result<TlsAcceptor, String> {
    let make = || -> Result<ServerConfig, Box<dyn std::error::Error>> {
        let (mut params, key) = (CertificateParams::new(names)?, KeyPair::generate()?);
        // Old client libraries compare only the common name.
        let name = names.first().map_or("Conclave witness", String::as_str);
        params.distinguished_name.push(DnType::CommonName, name);
        let chain = vec![params.signed_by(&key, authority)?.der().clone()];
        Ok(ServerConfig::builder_with_provider(provider().into())
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_single_cert(chain, PrivatePkcs8KeyDer::from(key.serialize_der()).into())?)
    };
    make().map(|it| Arc::new(it).into()).map_err(|error| format!("create a certificate: {error}"))
}

/// A connection from a client that has logged in.
pub struct Downstream(Wire);

impl Downstream {
    /// The next command.
    pub async fn command(&mut self, limit: usize) -> Result<Vec<u8>, LinkError> {
        Ok(self.0.read(limit).await?)
    }

    pub async fn ok(&mut self) -> Result<(), LinkError> {
        Ok(self.0.send(&[0, 0, 0, 2, 0, 0, 0]).await?)
    }

    pub async fn error(&mut self, code: u16, text: &str) -> Result<(), LinkError> {
        Ok(self
            .0
            .send(&[&[0xff], &code.to_le_bytes()[..], b"#HY000", text.as_bytes()].concat())
            .await?)
    }

    /// A result with so many text columns, and with one row or none.
    pub async fn result(&mut self, columns: u8, row: Option<&[&str]>) -> Result<(), LinkError> {
        const EOF: [u8; 5] = [0xfe, 0, 0, 2, 0];
        let texts = |values: &[&str]| {
            let mut packet = Vec::new();
            values.iter().for_each(|value| put_text(&mut packet, value.as_bytes()));
            packet
        };
        let column = [
            &texts(&["def", "", "", "", "value", ""])[..],
            &[12, UTF8, 0, 0, 1, 0, 0, 0xfd, 0, 0, 0, 0, 0],
        ]
        .concat();
        self.0.queue(&[columns]);
        (0..columns).for_each(|_| self.0.queue(&column));
        self.0.queue(&EOF);
        row.into_iter().for_each(|values| self.0.queue(&texts(values)));
        Ok(self.0.send(&EOF).await?)
    }

    /// Queues a part of a packet of `total` bytes, of which `done` are queued already.
    pub fn queue(&mut self, (done, total): (usize, usize), part: &[u8]) {
        self.0.queue_part((done, total), part);
    }

    pub async fn flush(&mut self) -> Result<(), LinkError> {
        Ok(self.0.flush().await?)
    }
}
