//! The certificate of a running manager, which can be replaced without a restart.

use std::{
    io,
    sync::{Arc, RwLock},
    time::Duration,
};

use rustls::{
    RootCertStore, ServerConfig,
    pki_types::{PrivateKeyDer, pem::PemObject},
    server::WebPkiClientVerifier,
};
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, server::TlsStream};
use tonic::transport::ClientTlsConfig;

use super::{Holder, TlsError, TlsFiles, certificates, identity, read, read_key};
use crate::contain::Unpoisoned;

/// The longest time for a client's TLS handshake.
const HANDSHAKE: Duration = Duration::from_secs(10);

/// The listener that a connection came to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Listener {
    /// gRPC: every client shows a certificate.
    Grpc,
    /// HTTP: a client may show a certificate.
    Http,
}

/// A manager's TLS files, as they were last read.
#[derive(Clone)]
pub struct Keyring {
    files: TlsFiles,
    loaded: Arc<RwLock<Arc<Loaded>>>,
}

struct Loaded {
    client: ClientTlsConfig,
    grpc: TlsAcceptor,
    http: TlsAcceptor,
    holder: Holder,
}

impl Keyring {
    /// Reads and checks the files.
    ///
    /// # Errors
    /// As [`TlsFiles::load`].
    pub fn open(files: &TlsFiles) -> Result<Self, TlsError> {
        Ok(Self { files: files.clone(), loaded: Arc::new(RwLock::new(Arc::new(load(files)?))) })
    }

    /// Reads the files again. New connections use them; open connections stay.
    ///
    /// # Errors
    /// As [`TlsFiles::load`]. The previous certificate then stays in use.
    pub fn reload(&self) -> Result<(), TlsError> {
        let loaded = Arc::new(load(&self.files)?);
        *self.loaded.write().unpoisoned() = loaded;
        Ok(())
    }

    /// The settings for calling another manager.
    pub fn client(&self) -> ClientTlsConfig {
        self.loaded().client.clone()
    }

    /// The manager's certificate. Its expiry is that of the authority, if the authority expires first.
    pub fn holder(&self) -> Holder {
        self.loaded().holder.clone()
    }

    /// Carries out the handshake with a client.
    ///
    /// # Errors
    /// The client is refused, or is too slow.
    pub async fn accept(
        &self,
        listener: Listener,
        socket: TcpStream,
    ) -> io::Result<TlsStream<TcpStream>> {
        let loaded = self.loaded();
        let acceptor = if listener == Listener::Grpc { &loaded.grpc } else { &loaded.http };
        tokio::time::timeout(HANDSHAKE, acceptor.accept(socket)).await?
    }

    fn loaded(&self) -> Arc<Loaded> {
        self.loaded.read().unpoisoned().clone()
    }
}

fn load(files: &TlsFiles) -> Result<Loaded, TlsError> {
    let client = files.load()?.client;
    let rejected = |cause: &dyn std::fmt::Display| TlsError::Rejected {
        cert: files.cert.clone(),
        ca: files.ca.clone(),
        cause: cause.to_string(),
    };
    let chain = certificates(&files.cert, &read(&files.cert)?)?;
    let key = PrivateKeyDer::from_pem_slice(&read_key(&files.key)?).map_err(|e| rejected(&e))?;
    let authorities = certificates(&files.ca, &read(&files.ca)?)?;
    let mut holder = Holder::of_file(&files.cert)?;
    // While an authority is replaced, the file holds the old one and the new one.
    let authority_expires_s = authorities.iter().filter_map(|it| identity::expiry(it)).max();
    holder.expires_s = holder.expires_s.min(authority_expires_s.unwrap_or(u64::MAX));
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(authorities);
    let (roots, provider) = (Arc::new(roots), Arc::new(super::provider()));
    let acceptor = |listener| {
        let clients = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone());
        let (clients, protocol) = match listener {
            Listener::Grpc => (clients, "h2"),
            Listener::Http => (clients.allow_unauthenticated(), "http/1.1"),
        };
        let builder = ServerConfig::builder_with_provider(provider.clone())
            .with_safe_default_protocol_versions();
        let builder = builder
            .map_err(|e| rejected(&e))?
            .with_client_cert_verifier(clients.build().map_err(|e| rejected(&e))?);
        let mut config =
            builder.with_single_cert(chain.clone(), key.clone_key()).map_err(|e| rejected(&e))?;
        config.alpn_protocols = vec![protocol.into()];
        Ok::<_, TlsError>(TlsAcceptor::from(Arc::new(config)))
    };
    Ok(Loaded { client, grpc: acceptor(Listener::Grpc)?, http: acceptor(Listener::Http)?, holder })
}
