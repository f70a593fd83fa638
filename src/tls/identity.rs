//! What a certificate says about its holder: name, rights and expiry.
//!
//! The rights are the subject's organizational unit: `conclave-viewer`, `conclave-operator`, `conclave-admin`,
//! `conclave-proxy:CLUSTER` or `conclave-guard:CLUSTER/SERVER`. A certificate without such a unit has all rights. If it may also serve, it is a
//! manager's.

use std::{fmt, path::Path};

use conclave_core::state::Role;
use sha2::{Digest, Sha256};
use x509_parser::{
    extensions::GeneralName,
    prelude::{FromDer, X509Certificate},
};

use super::{TlsError, certificates, read};

const UNIT: &str = "conclave-";

/// What the holder of a certificate or a token may do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Rights {
    /// Everything, and it may speak Raft and pass calls on in an operator's name.
    Manager,
    /// The calls of a role.
    Role(Role),
    /// It may only ask for the lease of this server.
    Guard { cluster: String, server: String },
    /// Nothing: the certificate names a role that this version does not know.
    Unknown,
    /// It may only follow this cluster as a proxy.
    Proxy { cluster: String },
}

impl Rights {
    /// The organizational unit that grants these rights; `None`: no unit is needed.
    pub(super) fn unit(&self) -> Option<String> {
        match self {
            Self::Manager => None,
            Self::Role(role) => Some(format!("{UNIT}{}", role.as_str())),
            Self::Guard { cluster, server } => Some(format!("{UNIT}guard:{cluster}/{server}")),
            Self::Proxy { cluster } => Some(format!("{UNIT}proxy:{cluster}")),
            Self::Unknown => Some(format!("{UNIT}unknown")),
        }
    }

    fn of_unit(unit: &str) -> Option<Self> {
        let name = unit.strip_prefix(UNIT)?;
        if let Some(cluster) = name.strip_prefix("proxy:") {
            return Some(Self::Proxy { cluster: cluster.into() });
        }
        Some(match name.strip_prefix("guard:").and_then(|rest| rest.split_once('/')) {
            Some((cluster, server)) => {
                Self::Guard { cluster: cluster.into(), server: server.into() }
            }
            None => Role::of(name).map_or(Self::Unknown, Self::Role),
        })
    }
}

impl fmt::Display for Rights {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Manager => f.write_str("a manager's rights"),
            Self::Role(role) => write!(f, "the role {}", role.as_str()),
            Self::Guard { cluster, server } => {
                write!(f, "only the rights of the guard of {server} in {cluster}")
            }
            Self::Proxy { cluster } => write!(f, "only the rights of a proxy of {cluster}"),
            Self::Unknown => f.write_str("a role that this manager does not know"),
        }
    }
}

/// The holder of a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Holder {
    /// The subject's common name.
    pub name: String,
    /// The holder's rights.
    pub rights: Rights,
    /// The addresses and DNS names that the certificate serves.
    pub addresses: Vec<String>,
    /// When it expires, in seconds since 1970.
    pub expires_s: u64,
    /// The fingerprint, in hexadecimal digits.
    pub sha256: String,
}

impl Holder {
    /// Reads a certificate, without verifying it. `None`: it is malformed or has no common name.
    pub fn of(der: &[u8]) -> Option<Self> {
        let (_, certificate) = X509Certificate::from_der(der).ok()?;
        let subject = certificate.subject();
        let name = subject.iter_common_name().next()?.as_str().ok().filter(|it| !it.is_empty())?;
        let mut units = subject.iter_organizational_unit().filter_map(|unit| unit.as_str().ok());
        let may_serve =
            certificate.extended_key_usage().ok()?.is_some_and(|it| it.value.server_auth);
        let unlimited = if may_serve { Rights::Manager } else { Rights::Role(Role::Admin) };
        let names = certificate.subject_alternative_name().ok()?;
        Some(Self {
            name: name.to_owned(),
            rights: units.find_map(Rights::of_unit).unwrap_or(unlimited),
            addresses: names
                .iter()
                .flat_map(|it| &it.value.general_names)
                .filter_map(address)
                .collect(),
            expires_s: expiry(der)?,
            sha256: sha256(der),
        })
    }

    /// A certificate is still valid in the second of its expiry.
    pub(crate) fn is_expired(&self, now_s: u64) -> bool {
        now_s > self.expires_s
    }

    /// The first certificate in a PEM file.
    ///
    /// # Errors
    /// The file cannot be read, or holds no certificate with a common name.
    pub fn of_file(path: &Path) -> Result<Self, TlsError> {
        Self::of(&certificates(path, &read(path)?)?[0]).ok_or_else(|| {
            let cause = "its subject has no common name".to_owned();
            TlsError::NotPem { path: path.to_owned(), what: "usable certificate", cause }
        })
    }
}

/// When a certificate expires, in seconds since 1970.
pub(super) fn expiry(der: &[u8]) -> Option<u64> {
    let (_, certificate) = X509Certificate::from_der(der).ok()?;
    u64::try_from(certificate.validity().not_after.timestamp()).ok()
}

fn address(name: &GeneralName<'_>) -> Option<String> {
    let ip = |bytes: &[u8]| {
        <[u8; 4]>::try_from(bytes)
            .map(std::net::IpAddr::from)
            .or_else(|_| <[u8; 16]>::try_from(bytes).map(std::net::IpAddr::from))
            .ok()
    };
    match name {
        GeneralName::DNSName(name) => Some((*name).to_owned()),
        GeneralName::IPAddress(bytes) => ip(bytes).map(|ip| ip.to_string()),
        _ => None,
    }
}

/// SHA-256 in hexadecimal digits.
pub fn sha256(bytes: &[u8]) -> String {
    hex::encode(Sha256::digest(bytes))
}
