//! Logs in to MySQL servers with the strongest `ssl_mode` that each one allows.

pub(super) use crate::cli::ssl::{Ssl, SslMode};

use std::net::IpAddr;

use conclave_core::{
    model::{ClusterName, Mono, ServerDefinition, ServerFacts},
    ports::{Place, PortError, Trouble},
};
use secrecy::SecretString;

use super::address::Address;
use crate::{
    adapters::{
        mysql::{MysqlPort, Neighbours},
        secrets::Secrets,
    },
    cli::waits::SERVER_ANSWER,
    clock::SystemClock,
};

/// The managers' account.
pub(super) struct Login {
    pub cluster: ClusterName,
    pub user: String,
    pub password: SecretString,
    pub ssl: Ssl,
}

/// One server, as it answered at one address.
#[derive(Clone, Debug)]
pub(super) struct Visit {
    pub address: Address,
    pub ssl_mode: SslMode,
    pub facts: ServerFacts,
    pub neighbours: Neighbours,
    /// The addresses behind `address`.
    pub ips: Vec<IpAddr>,
    /// The addresses behind the server's host name, without loopback.
    pub own_ips: Vec<IpAddr>,
}

impl Visit {
    /// Whether the server's host name leads to other addresses than the one at which it answered.
    pub fn is_under_alias(&self) -> bool {
        !self.own_ips.is_empty() && !self.ips.iter().any(|it| self.own_ips.contains(it))
    }
}

impl Login {
    /// With `is_look`, an account that may read no table is enough.
    pub async fn visit(&self, address: &Address, is_look: bool) -> Result<Visit, PortError> {
        let mut refusal = PortError::not_done(Trouble::Local, "no ssl_mode was tried");
        for ssl_mode in self.ssl.modes() {
            let (port, place) = (self.port(ssl_mode)?, self.place(address));
            let facts = match port.look_patiently(&place, SERVER_ANSWER).await {
                Err(error)
                    if is_look
                        && error.trouble != Trouble::Silent
                        && port.neighbours(&place, deadline()).await.is_ok() =>
                {
                    port.look_without_tables(&place, deadline()).await.map_err(|_| error)
                }
                other => other,
            };
            match facts {
                Ok(facts) => {
                    let neighbours = port.neighbours(&place, deadline()).await?;
                    let (ips, mut own_ips) =
                        tokio::join!(addresses(&address.host), addresses(&neighbours.hostname));
                    own_ips.retain(|it| !it.is_loopback());
                    let address = address.clone();
                    return Ok(Visit { address, ssl_mode, facts, neighbours, ips, own_ips });
                }
                Err(error) if matches!(error.trouble, Trouble::Silent | Trouble::Local) => {
                    return Err(error);
                }
                Err(error) => refusal = error,
            }
        }
        Err(refusal)
    }

    /// The strongest mode in which a server lets this account in.
    pub async fn ssl_mode_at(&self, address: &Address) -> Result<SslMode, PortError> {
        let mut refusal = PortError::not_done(Trouble::Local, "no ssl_mode was tried");
        for mode in self.ssl.modes() {
            match self.port(mode)?.lines(&self.place(address), "DO 0", deadline()).await {
                Ok(_) => return Ok(mode),
                Err(error) if error.trouble == Trouble::Silent => return Err(error),
                Err(error) => refusal = error,
            }
        }
        Err(refusal)
    }

    pub fn port(&self, mode: SslMode) -> Result<MysqlPort, PortError> {
        self.ssl.port(&self.cluster, mode, Secrets::of_account(&self.user, self.password.clone()))
    }

    pub fn place(&self, address: &Address) -> Place {
        let server = bare_server("MySQL", address);
        Place { cluster: self.cluster.clone(), admin_account: self.user.clone(), server }
    }
}

/// Empty if the name server does not know the name, or is slow.
pub(super) async fn addresses(host: &str) -> Vec<IpAddr> {
    let found = tokio::time::timeout(SERVER_ANSWER / 4, crate::adapters::names::resolve(host));
    found.await.ok().and_then(Result::ok).unwrap_or_default()
}

/// A server of which only the name and the address are known.
pub(super) fn bare_server(name: &str, address: &Address) -> ServerDefinition {
    ServerDefinition::at(name.into(), &address.host, address.port)
}

pub(super) fn deadline() -> Mono {
    SystemClock.after(SERVER_ANSWER)
}
