//! The bundle for the hosts of `conclave proxy`. `init` writes it and `join` installs it.

use std::{net::SocketAddr, path::Path};

use serde::{Deserialize, Serialize};

use super::{
    address::Address,
    bundle::{self, File, Identity, Manager, Readers, read},
};
use crate::tls::{self, Rights, Subject, TlsFiles};

pub(super) const NAME: &str = "proxy.bundle";
pub(super) const WRITER: &str = "127.0.0.1:3306";

/// It has no `Debug`, because it holds a private key.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ProxyBundle {
    /// The cluster's name.
    pub conclave_proxy_bundle: String,
    pub writer: SocketAddr,
    managers: Vec<Manager>,
    ca: String,
    identity: Identity,
    /// The time of the restore that wrote this bundle, in milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    restored_ms: Option<u64>,
}

/// Begins the line with [`ProxyBundle::restored_ms`] in the proxy's file.
const RESTORED: &str = "# group restored at ";

impl ProxyBundle {
    /// Signs a certificate with the authority in `certificates`, unless that folder has one.
    pub fn make(
        cluster: &str,
        writer: SocketAddr,
        managers: &[Manager],
        certificates: &Path,
    ) -> Result<Self, String> {
        let subject = Subject {
            name: format!("proxy-{cluster}"),
            addresses: Vec::new(),
            rights: Some(Rights::Proxy { cluster: cluster.into() }),
        };
        let files = TlsFiles::of(certificates, &subject.name);
        if !files.key.exists() {
            tls::add_for(certificates, &[subject]).map_err(|error| error.to_string())?;
        }
        let identity = Identity { cert: read(&files.cert)?, key: read(&files.key)? };
        Ok(Self {
            conclave_proxy_bundle: cluster.into(),
            writer,
            managers: managers.to_vec(),
            ca: read(&files.ca)?,
            identity,
            restored_ms: None,
        })
    }

    pub fn write(&self, file: &Path) -> Result<(), String> {
        let text = serde_json::to_vec_pretty(self).map_err(|error| error.to_string())?;
        conclave_durable::replace(file, &text, 0o600, None)
            .map_err(|error| format!("cannot write {}: {error}", file.display()))
    }

    pub fn parse(text: &[u8]) -> Option<Self> {
        serde_json::from_slice::<Self>(text)
            .ok()
            .filter(|it| super::name(&it.conclave_proxy_bundle).is_ok())
    }

    /// The files that give an installed proxy of the same authority the managers of a later restore. Its own options stay.
    pub fn moved_files(&self, dir: &Path) -> Vec<File> {
        let installed =
            |end: &str| read(&dir.join(format!("proxy/{}{end}", self.conclave_proxy_bundle)));
        let is_outdated = |text: String| {
            let restored_ms = text.lines().find_map(|it| it.strip_prefix(RESTORED)?.parse().ok());
            restored_ms < self.restored_ms
        };
        let has_moved = installed("/tls/ca.pem").is_ok_and(|it| it == self.ca)
            && installed(".toml").is_ok_and(is_outdated);
        self.files(dir).into_iter().filter(|it| has_moved && !it.name.ends_with(".env")).collect()
    }

    /// The files below the configuration directory. The certificate comes first, because it marks them as this bundle's.
    pub fn files(&self, dir: &Path) -> Vec<File> {
        let home = format!("proxy/{}", self.conclave_proxy_bundle);
        let file = |end: &str, text: &str, readers| File {
            name: format!("{home}{end}"),
            text: text.into(),
            readers,
        };
        let mut config = bundle::client_toml(&self.managers, &dir.join(&home), "proxy");
        config.extend(self.restored_ms.map(|it| format!("{RESTORED}{it}\n")));
        vec![
            file("/tls/proxy.pem", &self.identity.cert, Readers::All),
            file("/tls/proxy.key", &self.identity.key, Readers::Manager),
            file("/tls/ca.pem", &self.ca, Readers::All),
            file(".toml", &config, Readers::All),
            file(".env", &format!("OPTIONS=\"--writer {}\"\n", self.writer), Readers::All),
        ]
    }
}

/// Writes the bundle of a restored group, whose managers have these addresses.
pub(in crate::cli) fn write_bundle(
    cluster: &str,
    managers: &[String],
    certificates: &Path,
    file: &Path,
) -> Result<(), String> {
    let manager =
        |it: &String| Ok(Manager { address: Address::parse(it, 0)?, rack: String::new() });
    let managers = managers.iter().map(manager).collect::<Result<Vec<_>, String>>()?;
    let writer = WRITER.parse().map_err(|error| format!("{WRITER}: {error}"))?;
    let now = std::time::UNIX_EPOCH.elapsed().map_err(|error| error.to_string())?;
    let bundle = ProxyBundle::make(cluster, writer, &managers, certificates)?;
    ProxyBundle { restored_ms: Some(now.as_secs() * 1000), ..bundle }.write(file)
}
