//! A bundle: one file with everything that one manager needs. `init` writes it and `join` installs it.

use std::{collections::BTreeMap, io::Read, path::Path};

use serde::{Deserialize, Serialize};

pub(super) use super::address::Manager;
use super::{address::Address, login::SslMode, witnesses};

use crate::config::writer::{self, nest, table, value};
use crate::input::{self, Limit};

/// The longest bundle.
pub(super) const MOST_BYTES: u64 = 4 << 20;

/// It has no `Debug`, because it holds passwords and private keys.
#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Bundle {
    pub conclave_bundle: u32,
    /// This manager's position in `managers`, from 1.
    pub id: usize,
    pub managers: Vec<Manager>,
    /// The text of the cluster's definition.
    pub definition: String,
    /// The `[cluster]` tables of `secrets.toml`.
    pub passwords: String,
    pub ca: String,
    pub manager: Identity,
    /// For the command line on the manager's host.
    pub admin: Identity,
    pub ssh: Option<SshFiles>,
    pub mysql: MysqlTlsFiles,
    /// `None` if the manager serves no HTTP.
    pub http_port: Option<u16>,
    /// The scripts for `hooks_dir`, by their names.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub hooks: BTreeMap<String, String>,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Identity {
    pub cert: String,
    pub key: String,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct SshFiles {
    pub key: String,
    pub known_hosts: String,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct MysqlTlsFiles {
    pub ssl_mode: SslMode,
    pub ca: Option<String>,
    pub client: Option<Identity>,
}

/// Which accounts may read a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Readers {
    All,
    /// The account that runs the manager.
    Manager,
    /// The account that runs `conclave join`, usually root.
    Installer,
    /// The account that runs the manager, which also executes the file.
    Hook,
}

/// A file below the configuration directory.
pub(super) struct File {
    pub name: String,
    pub text: String,
    pub readers: Readers,
}

impl Bundle {
    pub const FORMAT: u32 = 1;

    /// The error never quotes the input.
    pub fn read(input: impl Read) -> Result<Self, String> {
        let mut text = Vec::new();
        input.take(MOST_BYTES).read_to_end(&mut text).map_err(|error| error.to_string())?;
        let is_sound = |it: &Self| {
            it.conclave_bundle == Self::FORMAT
                && (1..=it.managers.len()).contains(&it.id)
                && !it.hooks.keys().any(|name| name.contains('/') || name.starts_with('.'))
        };
        serde_json::from_slice(&text).ok().filter(is_sound).ok_or_else(|| {
            "it is not a complete bundle of this version of conclave init; copy it again".to_owned()
        })
    }

    pub fn own(&self) -> &Manager {
        &self.managers[self.id - 1]
    }

    /// The manager's certificate below the configuration directory. No two bundles have the same.
    pub fn cert_name(&self) -> String {
        format!("tls/m{}.pem", self.id)
    }

    /// The files of the manager and of the witness beside it. The certificate is the first, as it marks the directory as this
    /// bundle's.
    pub fn files(
        &self,
        cluster: &str,
        dir: &Path,
        data_dir: &Path,
        witness_dir: &Path,
    ) -> Vec<File> {
        let mut files = Vec::new();
        // Returns the file's path.
        let mut add = |name: &str, text: &str, readers| {
            files.push(File { name: name.to_owned(), text: text.to_owned(), readers });
            dir.join(name).display().to_string()
        };
        let cert = add(&self.cert_name(), &self.manager.cert, Readers::All);
        let key = add(&format!("tls/m{}.key", self.id), &self.manager.key, Readers::Manager);
        let ca = add("tls/ca.pem", &self.ca, Readers::All);
        add("tls/admin.pem", &self.admin.cert, Readers::All);
        add("tls/admin.key", &self.admin.key, Readers::Installer);
        add("client.toml", &client_toml(&self.managers, dir, "admin"), Readers::All);
        add(&definition_name(cluster), &self.definition, Readers::All);

        for (name, text) in &self.hooks {
            add(&format!("hooks/{name}"), text, Readers::Hook);
        }

        let mut secrets = self.passwords.clone();
        if let Some(ssh) = &self.ssh {
            let key = add("ssh/key", &ssh.key, Readers::Manager);
            let known_hosts = add("ssh/known_hosts", &ssh.known_hosts, Readers::All);
            let ssh = table! { key_file: key, known_hosts: known_hosts };
            secrets = format!("{secrets}\n{}", writer::text([("ssh", ssh)].into_iter().collect()));
        }
        let secrets = add("secrets.toml", &secrets, Readers::Manager);

        let Manager { address, rack } = self.own();
        let host = match address.host.contains(':') {
            true if address.is_local() => "::1",
            true => "::",
            false if address.host.starts_with("127.") => &address.host,
            false => "0.0.0.0",
        };
        let listen = |port| Address { host: host.to_owned(), port }.to_string();
        let mut manager = table! {
            id: self.id,
            rack: rack,
            listen: listen(address.port),
            advertise: address.to_string(),
            data_dir: data_dir.to_string_lossy(),
            secrets: secrets,
            hooks_dir: dir.join("hooks").to_string_lossy(),
        };
        let mut witness = table! {
            listen: listen(witnesses::address(&self.managers, self.id - 1).port),
            data_dir: witness_dir.to_string_lossy(),
        };
        for file in [&mut manager, &mut witness] {
            file["tls"] = table! { ca: ca, cert: cert, key: key }.into();
        }
        manager.extend(self.http_port.map(|port| ("http", table! { listen: listen(port) })));
        let MysqlTlsFiles { ssl_mode, ca, client } = &self.mysql;
        let mut mysql = table! { ssl_mode: ssl_mode.as_str() };
        let client = client.as_ref().filter(|_| *ssl_mode != SslMode::Disabled);
        for (key, name, text, readers) in [
            ("ssl_ca", "ca.pem", ca.as_ref(), Readers::All),
            ("ssl_cert", "client.pem", client.map(|it| &it.cert), Readers::All),
            ("ssl_key", "client.key", client.map(|it| &it.key), Readers::Manager),
        ] {
            if let Some(text) = text {
                mysql[key] = value(&add(&format!("mysql/{cluster}/{name}"), text, readers));
            }
        }
        nest(&mut manager, &["mysql", "clusters", cluster], mysql);
        add("manager.toml", &writer::text(manager), Readers::All);
        add(witnesses::CONFIG, &writer::text(witness), Readers::All);
        files
    }
}

/// The definition's file below the configuration directory.
pub(super) fn definition_name(cluster: &str) -> String {
    format!("clusters/{cluster}.toml")
}

/// `client.toml` for this holder's certificate in `dir/tls`.
pub(super) fn client_toml(managers: &[Manager], dir: &Path, holder: &str) -> String {
    let addresses = Vec::from_iter(managers.iter().map(|it| it.address.to_string()));
    let file = |name: &str| dir.join("tls").join(name).display().to_string();
    let (cert, key) = (file(&format!("{holder}.pem")), file(&format!("{holder}.key")));
    let mut top = table! { managers: addresses };
    top["tls"] = table! { ca: file("ca.pem"), cert: cert, key: key }.into();
    writer::text(top)
}

pub(super) fn read(path: &Path) -> Result<String, String> {
    input::read_text(path, Limit::Config)
        .map_err(|error| format!("cannot read {}: {}", path.display(), input::reason(&error)))
}
