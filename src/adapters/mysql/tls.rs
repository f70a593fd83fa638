//! TLS to MySQL servers, with the modes of the `mysql` client's `--ssl-mode`.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use conclave_core::{
    model::{ClusterName, ServerTls},
    ports::{PortError, Trouble},
};
use mysql_async::{ClientIdentity, SslOpts};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};

use super::{MysqlTls, keys::Pin};
use crate::{
    adapters::secrets::{Secrets, stored::Name},
    input::{self, Limit},
};

/// mysql_async skips the host name check only if the text of the error contains this word. rustls words that error
/// differently now, and quotes the expected name in it. The chain is verified before the name.
pub(crate) const ANY_NAME: &str = "NotValidForName";

/// **Source:** MySQL manual, "Command Options for Connecting to the Server", `--ssl-mode`.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    serde::Serialize,
    serde::Deserialize,
)]
#[serde(rename_all = "snake_case")]
pub enum SslMode {
    /// No TLS.
    Disabled,
    /// TLS if the server offers it, or has ever had it. The server must show its recorded key.
    #[default]
    Preferred,
    /// TLS or no connection. The server must show its recorded key.
    Required,
    /// The certificate must be signed by the given authority.
    VerifyCa,
    /// It must also name the host that the manager connects to.
    VerifyIdentity,
}

/// The TLS settings for the servers of one cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterTls {
    /// How strict they are.
    pub mode: SslMode,
    /// The authorities, for the modes that verify.
    pub ca: Option<PathBuf>,
    /// The manager's client certificate and its key.
    pub identity: Option<(PathBuf, PathBuf)>,
}

impl From<&MysqlTls> for ClusterTls {
    fn from(tls: &MysqlTls) -> Self {
        let (mode, ca) = match tls {
            MysqlTls::Off => (SslMode::Disabled, None),
            MysqlTls::Preferred => (SslMode::Preferred, None),
            MysqlTls::Required => (SslMode::Required, None),
            MysqlTls::Verified { ca_file } => (SslMode::VerifyIdentity, Some(ca_file.clone())),
        };
        Self { mode, ca, identity: None }
    }
}

/// The TLS settings for all servers of a manager.
#[derive(Clone, Debug)]
pub struct TlsSettings {
    /// For the clusters that have no settings of their own.
    pub usual: MysqlTls,
    /// By cluster.
    pub clusters: BTreeMap<ClusterName, ClusterTls>,
}

/// [`ClusterTls`] with its files read.
#[derive(Clone)]
pub(super) struct Tls {
    /// `None`: no TLS.
    pub(super) options: Option<SslOpts>,
    /// A server without usable TLS is talked to in plain text.
    pub(super) is_optional: bool,
    mode: SslMode,
    /// The cluster whose recorded keys apply.
    cluster: Option<ClusterName>,
    /// The authorities' certificates.
    authorities: std::sync::Arc<str>,
}

impl TlsSettings {
    /// The manager's own file wins over the stored settings.
    fn own(&self, secrets: &Secrets, cluster: &ClusterName) -> Option<ClusterTls> {
        self.clusters.get(cluster).cloned().or_else(|| {
            let stored = secrets.stored();
            let mode = serde_json::from_str(&stored.value(&Name::SslMode.key(cluster))?).ok()?;
            let file = |name: Name<'_>| stored.file(&name.key(cluster));
            let identity = file(Name::SslCert).zip(file(Name::SslKey));
            Some(ClusterTls { mode, ca: file(Name::SslCa), identity })
        })
    }

    /// The settings that a manager uses for this cluster.
    pub(crate) fn of_cluster(&self, secrets: &Secrets, cluster: &ClusterName) -> ClusterTls {
        self.own(secrets, cluster).unwrap_or_else(|| (&self.usual).into())
    }
}

/// The settings of all clusters.
pub(super) struct TlsTable {
    usual: Tls,
    clusters: BTreeMap<ClusterName, Tls>,
}

impl TlsTable {
    pub(super) fn load(settings: &TlsSettings, secrets: &Secrets) -> Result<Self, PortError> {
        let names =
            secrets.stored().clusters().into_iter().chain(settings.clusters.keys().cloned());
        let clusters = names.filter_map(|name| Some((settings.own(secrets, &name)?, name)));
        let clusters = clusters.map(|(tls, name)| Ok((name, Tls::load(&tls)?)));
        Ok(Self {
            usual: Tls::load(&(&settings.usual).into())?,
            clusters: clusters.collect::<Result<_, PortError>>()?,
        })
    }

    pub(super) fn of(&self, cluster: &ClusterName) -> Tls {
        Tls {
            cluster: Some(cluster.clone()),
            ..self.clusters.get(cluster).unwrap_or(&self.usual).clone()
        }
    }
}

impl Tls {
    pub(super) fn load(tls: &ClusterTls) -> Result<Self, PortError> {
        let identity = |(cert, key): &(PathBuf, PathBuf)| {
            let (cert, key) = (
                pem::<CertificateDer>(cert, "certificate")?,
                pem::<PrivateKeyDer>(key, "private key")?,
            );
            Ok::<_, PortError>(ClientIdentity::new(cert.into(), key.into()))
        };
        let options = SslOpts::default()
            .with_client_identity(tls.identity.as_ref().map(identity).transpose()?);
        let authorities =
            tls.ca.iter().map(|ca| pem::<CertificateDer>(ca, "certificate").map(Into::into));
        let verifying = options
            .clone()
            .with_disable_built_in_roots(true)
            .with_root_certs(authorities.collect::<Result<_, _>>()?);
        let options = match tls.mode {
            SslMode::Disabled => None,
            SslMode::Preferred | SslMode::Required => {
                Some(options.with_danger_accept_invalid_certs(true))
            }
            SslMode::VerifyCa => Some(
                verifying
                    .with_danger_skip_domain_validation(true)
                    .with_danger_tls_hostname_override(Some(ANY_NAME)),
            ),
            SslMode::VerifyIdentity => Some(verifying),
        };
        let authorities = tls
            .ca
            .as_ref()
            .map(|ca| pem::<CertificateDer>(ca, "certificate"))
            .transpose()?
            .unwrap_or_default();
        let authorities = certificates_in(&String::from_utf8_lossy(&authorities)).into();
        Ok(Self {
            options,
            is_optional: tls.mode == SslMode::Preferred,
            mode: tls.mode,
            cluster: None,
            authorities,
        })
    }

    /// The check of the key at an address. `None`: the connection has no TLS, or an authority verifies the server.
    pub(super) fn pin(&self, host: &str, port: u16) -> Option<Pin> {
        let is_checked =
            self.options.is_some() && matches!(self.mode, SslMode::Preferred | SslMode::Required);
        self.cluster.as_ref().filter(|_| is_checked).map(|cluster| Pin::new(cluster, host, port))
    }
}

/// The certificates of a PEM file, which may also hold a private key.
fn certificates_in(pem: &str) -> String {
    const END: &str = "-----END CERTIFICATE-----";
    let blocks = pem.split_inclusive(END).filter(|it| it.ends_with(END));
    blocks
        .filter_map(|it| Some(format!("{}\n", &it[it.rfind("-----BEGIN CERTIFICATE-----")?..])))
        .collect()
}

impl super::MysqlPort {
    /// The mode and the authorities with which a proxy verifies the cluster's servers.
    pub(crate) fn tls_terms(&self, cluster: &ClusterName) -> (ServerTls, String) {
        let tls = self.shared.tls(cluster);
        let mode = match tls.mode {
            SslMode::Disabled => ServerTls::Disabled,
            SslMode::Preferred => ServerTls::Preferred,
            SslMode::Required => ServerTls::Required,
            SslMode::VerifyCa => ServerTls::VerifyCa,
            SslMode::VerifyIdentity => ServerTls::VerifyIdentity,
        };
        (mode, tls.authorities.to_string())
    }
}

/// The bytes of a file that holds a `T` in PEM form.
fn pem<T: PemObject>(path: &Path, what: &str) -> Result<Vec<u8>, PortError> {
    let failed = |cause: String| {
        PortError::not_done(Trouble::Local, format!("TLS to MySQL: {}: {cause}", path.display()))
    };
    let bytes = input::read_plain(path, Limit::Config)
        .map_err(|cause| failed(cause.to_string()))?
        .into_bytes();
    T::from_pem_slice(&bytes)
        .map_err(|_| failed(format!("the file holds no {what} in PEM form")))?;
    Ok(bytes)
}
