//! The guard's bundle for a server that joins a cluster after `conclave init`.

use std::path::Path;

use conclave_core::{model::ServerDefinition, ports::Place};
use secrecy::ExposeSecret;
use serde::{Deserialize, Serialize};

use super::{
    accounts,
    address::Address,
    bundle::{Identity, Manager, MysqlTlsFiles, read},
    guard::{self, GuardBundle},
};
use crate::{
    adapters::{mysql, secrets::Secrets},
    cli::ssl::SslMode,
    config::ManagerConfig,
};

/// How the managers log in to a server. It has no `Debug`, because it holds a password.
#[derive(Serialize, Deserialize)]
pub(in crate::cli) struct ManagersLogin {
    pub password: String,
    mysql: MysqlTlsFiles,
}

fn managers(addresses: &[String]) -> Vec<Manager> {
    let addresses = addresses.iter().filter_map(|it| Address::parse(it, 0).ok());
    addresses.map(|address| Manager { address, rack: String::new() }).collect()
}

/// Whether one of the managers with these addresses is on the server's host.
pub(in crate::cli) fn has_manager(server: &ServerDefinition, addresses: &[String]) -> bool {
    guard::has_manager(server, &managers(addresses))
}

impl ManagersLogin {
    /// Reads the files of the manager on this host.
    pub fn of(manager: &ManagerConfig, place: &Place) -> Result<Self, String> {
        let secrets = Secrets::load(Some(&manager.secrets)).map_err(|it| it.to_string())?;
        secrets.stored().open(&manager.data_dir)?;
        let password = secrets.admin_password(place);
        let password = password
            .ok_or_else(|| format!("its files have no password of {}", place.admin_account))?;
        let tls = manager.mysql().of_cluster(&secrets, &place.cluster);
        let ssl_mode = match tls.mode {
            mysql::SslMode::Disabled => SslMode::Disabled,
            mysql::SslMode::Preferred => SslMode::Preferred,
            mysql::SslMode::Required => SslMode::Required,
            mysql::SslMode::VerifyCa => SslMode::VerifyCa,
            mysql::SslMode::VerifyIdentity => SslMode::VerifyIdentity,
        };
        let client = match &tls.identity {
            Some((cert, key)) => Some(Identity { cert: read(cert)?, key: read(key)? }),
            None => None,
        };
        let ca = tls.ca.as_deref().map(read).transpose()?;
        let mysql = MysqlTlsFiles { ssl_mode, ca, client };
        Ok(Self { password: password.expose_secret().into(), mysql })
    }

    /// The input of `conclave join` on the server's host. The authority in `certificates` signs the guard's certificate.
    pub fn guard_bundle(
        self,
        place: &Place,
        addresses: &[String],
        certificates: &Path,
    ) -> Result<String, String> {
        let names = (place.cluster.as_str(), place.server.name.as_str());
        let passwords = [(place.admin_account.clone(), self.password.into())].into();
        let password = accounts::to_toml(names.0, &passwords).expose_secret().to_owned();
        let bundle =
            GuardBundle::make(names, &managers(addresses), certificates, (password, self.mysql))?;
        serde_json::to_string(&bundle).map_err(|error| error.to_string())
    }
}
