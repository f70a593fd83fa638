//! Writes the directory that `conclave init` leaves behind. After a failure, the directory is removed.

use std::{
    collections::BTreeMap,
    fs::{self, DirBuilder},
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
};

use conclave_core::model::{ClusterDefinition, ServerDefinition};
use secrecy::{ExposeSecret, SecretString};

use super::{
    accounts::{self, Passwords},
    bundle::{self, Bundle, Identity, Manager, MysqlTlsFiles, SshFiles, read},
    guard::{self, GuardBundle},
    hosts::{Host, Ssh},
    login::{Ssl, SslMode},
    proxy::{self, ProxyBundle},
};
use crate::{
    cli::Failure,
    config,
    tls::{self, TlsFiles},
};

/// The results of an import that the definition does not hold.
#[derive(Default)]
pub(super) struct Imported {
    /// The text of each hook's script, by its name.
    pub scripts: BTreeMap<String, String>,
    /// Further tables of `secrets.toml`.
    pub secrets: SecretString,
    pub notes: Vec<String>,
    pub ignored_keys: Vec<String>,
}

/// Everything that was found out or chosen.
pub(super) struct Plan<'a> {
    pub definition: &'a ClusterDefinition,
    pub managers: &'a [Manager],
    /// The servers whose guards need a bundle.
    pub guards: &'a [ServerDefinition],
    pub passwords: &'a Passwords,
    pub ssh: &'a Ssh,
    pub hosts: &'a [Host],
    pub ssl: &'a Ssl,
    pub ssl_mode: SslMode,
    pub http_port: Option<u16>,
    /// The address of the proxies' writer port.
    pub proxy: Option<std::net::SocketAddr>,
    pub imported: &'a Imported,
}

impl Plan<'_> {
    /// Returns the bundles' paths, in the order of the managers.
    pub fn write(&self, dir: &Path) -> Result<Vec<PathBuf>, Failure> {
        DirBuilder::new().mode(0o700).create(dir).map_err(|error| {
            Failure::refused(format!("cannot create the directory {}: {error}", dir.display()))
        })?;
        self.fill(dir).map_err(|why| {
            fs::remove_dir_all(dir).ok();
            Failure::refused(format!("nothing was written: {why}"))
        })
    }

    fn fill(&self, dir: &Path) -> Result<Vec<PathBuf>, String> {
        let write = |name: &str, text: &str| {
            let path = dir.join(name);
            let written = conclave_durable::create(&path, text, 0o600);
            written.map_err(|error| format!("cannot write {}: {error}", path.display()))?;
            Ok::<_, String>(path)
        };
        let cluster = self.definition.name.as_str();
        let certificates = dir.join("tls");
        let name =
            |(at, it): (usize, &Manager)| (format!("m{}", at + 1), vec![it.address.host.clone()]);
        let names: Vec<tls::Name> = self.managers.iter().enumerate().map(name).collect();
        tls::init(&certificates, &names).map_err(|error| error.to_string())?;
        let admin = TlsFiles::of(&certificates, tls::ADMIN);

        let definition = config::cluster::to_toml_without_policy(self.definition);
        write(&format!("{cluster}.toml"), &definition)?;
        let absolute = std::path::absolute(dir).map_err(|error| error.to_string())?;
        let client = if cluster == "client" { "admin.toml" } else { "client.toml" };
        write(client, &bundle::client_toml(self.managers, &absolute, tls::ADMIN))?;
        if let Some(writer) = self.proxy {
            let bundle = ProxyBundle::make(cluster, writer, self.managers, &certificates)?;
            write(
                proxy::NAME,
                &serde_json::to_string_pretty(&bundle).map_err(|error| error.to_string())?,
            )?;
        }

        let key = self.ssh.key(dir, cluster, self.hosts)?;
        let known_hosts: String = self.hosts.iter().map(|host| host.keys.as_str()).collect();
        let ssh = key.as_ref().map(|key| SshFiles { key: key.private.clone(), known_hosts });
        let client = self.ssl.ssl_cert.as_deref().zip(self.ssl.ssl_key.as_deref());
        let ca = self.ssl.ssl_ca.as_deref().filter(|_| self.ssl_mode >= SslMode::VerifyCa);
        let mysql = MysqlTlsFiles {
            ssl_mode: self.ssl_mode,
            ca: ca.map(read).transpose()?,
            client: client.map(|(cert, key)| identity(cert, key)).transpose()?,
        };
        let mut paths = Vec::new();
        for (at, (name, _)) in names.iter().enumerate() {
            let own = TlsFiles::of(&certificates, name);
            let bundle = Bundle {
                conclave_bundle: Bundle::FORMAT,
                id: at + 1,
                managers: self.managers.to_vec(),
                definition: definition.clone(),
                passwords: accounts::to_toml(cluster, self.passwords).expose_secret().to_owned()
                    + self.imported.secrets.expose_secret(),
                ca: read(&own.ca)?,
                manager: identity(&own.cert, &own.key)?,
                admin: identity(&admin.cert, &admin.key)?,
                ssh: ssh.clone(),
                mysql: mysql.clone(),
                http_port: self.http_port,
                hooks: self.imported.scripts.clone(),
            };
            let text = serde_json::to_string_pretty(&bundle).map_err(|error| error.to_string())?;
            paths.push(write(&format!("{name}.bundle"), &text)?);
        }
        let mut own = self.passwords.clone();
        own.retain(|account, _| *account == self.definition.admin_account);
        for server in self.guards {
            let login =
                (accounts::to_toml(cluster, &own).expose_secret().to_owned(), mysql.clone());
            let names = (cluster, server.name.as_str());
            let bundle = GuardBundle::make(names, self.managers, &certificates, login)?;
            let text = serde_json::to_string_pretty(&bundle).map_err(|error| error.to_string())?;
            write(&guard::file_name(&server.name), &text)?;
        }
        // Last, because it is the only change outside this directory.
        key.and_then(|it| it.public)
            .map(|line| self.ssh.authorize(self.hosts, &line))
            .transpose()?;
        Ok(paths)
    }
}

fn identity(cert: &Path, key: &Path) -> Result<Identity, String> {
    Ok(Identity { cert: read(cert)?, key: read(key)? })
}
