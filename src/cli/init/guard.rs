//! The bundle for the guard on a database host without a manager. `init` writes it and `join` installs it.

use std::{
    net::{IpAddr, ToSocketAddrs},
    path::Path,
};

use conclave_core::model::{ClusterDefinition, ServerDefinition, ServerName};
use serde::{Deserialize, Serialize};

use super::bundle::{self, File, Identity, Manager, MysqlTlsFiles, Readers, read};
use crate::{
    cli::guard::ENV,
    tls::{self, Rights, Subject, TlsFiles},
};

/// It has no `Debug`, because it holds a password and a private key.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct GuardBundle {
    /// The cluster's name.
    conclave_guard_bundle: String,
    server: String,
    managers: Vec<Manager>,
    ca: String,
    identity: Identity,
    /// `secrets.toml`, with only the managers' account.
    password: String,
    mysql: MysqlTlsFiles,
}

/// The bundle's file in the directory of `conclave init`.
pub(super) fn file_name(server: &ServerName) -> String {
    format!("guard-{server}.bundle")
}

/// The servers that need a bundle. The guard beside a manager uses that manager's files.
pub(super) fn needed(
    definition: &ClusterDefinition,
    managers: &[Manager],
) -> Vec<ServerDefinition> {
    if !definition.mode.counts_acks() || definition.policy.watch_only {
        return Vec::new();
    }
    definition.servers.iter().filter(|it| !has_manager(it, managers)).cloned().collect()
}

pub(super) fn has_manager(server: &ServerDefinition, managers: &[Manager]) -> bool {
    let addresses = |host: &str| -> Vec<IpAddr> {
        (host, 0).to_socket_addrs().into_iter().flatten().map(|it| it.ip()).collect()
    };
    let (names, own) = ([server.host.as_str(), server.name.as_str()], addresses(&server.host));
    let mut hosts = managers.iter().map(|it| it.address.host.as_str());
    hosts.any(|host| names.contains(&host) || addresses(host).iter().any(|it| own.contains(it)))
}

impl GuardBundle {
    /// Signs the guard's certificate with the authority in `certificates`.
    pub fn make(
        (cluster, server): (&str, &str),
        managers: &[Manager],
        certificates: &Path,
        (password, mysql): (String, MysqlTlsFiles),
    ) -> Result<Self, String> {
        let subject = Subject {
            name: format!("guard-{cluster}-{server}"),
            addresses: Vec::new(),
            rights: Some(Rights::Guard { cluster: cluster.into(), server: server.into() }),
        };
        let files = TlsFiles::of(certificates, &subject.name);
        tls::add_for(certificates, &[subject]).map_err(|error| error.to_string())?;
        Ok(Self {
            conclave_guard_bundle: cluster.into(),
            server: server.into(),
            managers: managers.to_vec(),
            ca: read(&files.ca)?,
            identity: Identity { cert: read(&files.cert)?, key: read(&files.key)? },
            password,
            mysql,
        })
    }

    pub fn parse(text: &[u8]) -> Option<Self> {
        serde_json::from_slice(text).ok()
    }

    /// The files below the configuration directory. The certificate comes first, because it marks them as this bundle's.
    pub fn files(&self, dir: &Path) -> Vec<File> {
        let file = |name: &str, text: &str, readers| File {
            name: name.into(),
            text: text.into(),
            readers,
        };
        let mut files = vec![
            file("tls/guard.pem", &self.identity.cert, Readers::All),
            file("tls/guard.key", &self.identity.key, Readers::Installer),
            file("tls/ca.pem", &self.ca, Readers::All),
            file("client.toml", &bundle::client_toml(&self.managers, dir, "guard"), Readers::All),
            file("secrets.toml", &self.password, Readers::Installer),
        ];
        let MysqlTlsFiles { ssl_mode, ca, client } = &self.mysql;
        let mut options = format!("--ssl-mode {}", ssl_mode.as_str());
        for (flag, name, text) in [
            ("--ssl-ca", "mysql/ca.pem", ca.as_ref()),
            ("--ssl-cert", "mysql/client.pem", client.as_ref().map(|it| &it.cert)),
            ("--ssl-key", "mysql/client.key", client.as_ref().map(|it| &it.key)),
        ] {
            if let Some(text) = text {
                files.push(file(name, text, Readers::Installer));
                options += &format!(" {flag} {}", dir.join(name).display());
            }
        }
        let (cluster, server) = (&self.conclave_guard_bundle, &self.server);
        let env = format!("CLUSTER={cluster}\nSERVER={server}\nOPTIONS=\"{options}\"\n");
        files.push(file(ENV, &env, Readers::All));
        files
    }
}
