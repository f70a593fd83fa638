//! Logs in to MySQL servers with the strongest `ssl_mode` that each one allows.

use std::{path::PathBuf, sync::Arc, time::Duration};

use clap::ValueEnum;
use conclave_core::{
    model::{ClusterName, Mono, PromotionRule, ServerDefinition, ServerFacts},
    ports::{Mysql, Place, PortError, Trouble},
};
use secrecy::SecretString;
use serde::{Deserialize, Serialize};

use super::address::Address;
use crate::adapters::{
    clock::SystemClock,
    mysql::{MysqlPort, MysqlPortOptions, MysqlTls, Neighbours},
    secrets::Secrets,
};

/// The time that a server has for one answer.
const PATIENCE: Duration = Duration::from_secs(5);

/// The modes of MySQL's `--ssl-mode`, the weakest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize, Deserialize)]
#[value(rename_all = "snake_case")]
#[serde(rename_all = "snake_case")]
pub(super) enum SslMode {
    Disabled,
    Preferred,
    Required,
    VerifyCa,
    VerifyIdentity,
}

impl SslMode {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Disabled => "disabled",
            Self::Preferred => "preferred",
            Self::Required => "required",
            Self::VerifyCa => "verify_ca",
            Self::VerifyIdentity => "verify_identity",
        }
    }
}

/// The user's choices for TLS to the servers.
#[derive(Clone, Debug, Default, clap::Args)]
#[command(next_help_heading = "TLS to MySQL")]
pub(super) struct Ssl {
    /// As MySQL's --ssl-mode [default: the strongest that all servers allow]
    #[arg(long, value_name = "MODE", ignore_case = true)]
    #[arg(requires_ifs = [("verify_ca", "ssl_ca"), ("verify_identity", "ssl_ca")])]
    pub ssl_mode: Option<SslMode>,
    /// The CA of the servers' certificates; without it they are not verified
    #[arg(long, value_name = "FILE")]
    pub ssl_ca: Option<PathBuf>,
    /// The client certificate, if the account requires one
    #[arg(long, value_name = "FILE", requires = "ssl_key")]
    pub ssl_cert: Option<PathBuf>,
    /// The key of the client certificate
    #[arg(long, value_name = "FILE", requires = "ssl_cert")]
    pub ssl_key: Option<PathBuf>,
}

impl Ssl {
    /// The modes to try, the strongest first. With a CA, an unverified server never gets the password.
    pub fn modes(&self) -> Vec<SslMode> {
        match (self.ssl_mode, &self.ssl_ca) {
            (Some(mode), _) => vec![mode],
            (None, Some(_)) => vec![SslMode::VerifyIdentity, SslMode::VerifyCa],
            (None, None) => vec![SslMode::Required, SslMode::Preferred],
        }
    }

    /// A port that connects in this mode. `MysqlTls` has no client certificate and always verifies the
    /// name, so `verify_ca` is as strict as `verify_identity` here.
    pub fn port(&self, mode: SslMode, secrets: Secrets) -> Result<MysqlPort, PortError> {
        let tls = match mode {
            SslMode::Disabled => MysqlTls::Off,
            SslMode::Preferred => MysqlTls::Preferred,
            SslMode::Required => MysqlTls::Required,
            SslMode::VerifyCa | SslMode::VerifyIdentity => {
                MysqlTls::Verified { ca_file: self.ssl_ca.clone().unwrap_or_default() }
            }
        };
        MysqlPort::new(Arc::new(secrets), &MysqlPortOptions { tls })
    }
}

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
}

impl Login {
    pub async fn visit(&self, address: &Address) -> Result<Visit, PortError> {
        let mut refusal = PortError::not_done(Trouble::Local, "no ssl_mode was tried");
        for ssl_mode in self.ssl.modes() {
            let (port, place) = (self.port(ssl_mode)?, self.place(address));
            match port.look(&place, deadline()).await {
                Ok(facts) => {
                    let neighbours = port.neighbours(&place, deadline()).await?;
                    return Ok(Visit { address: address.clone(), ssl_mode, facts, neighbours });
                }
                Err(error) if matches!(error.trouble, Trouble::Silent | Trouble::Local) => {
                    return Err(error);
                }
                Err(error) => refusal = error,
            }
        }
        Err(refusal)
    }

    pub fn port(&self, mode: SslMode) -> Result<MysqlPort, PortError> {
        self.ssl.port(mode, Secrets::of_account(&self.user, self.password.clone()))
    }

    pub fn place(&self, address: &Address) -> Place {
        let server = bare_server("MySQL", address);
        Place { cluster: self.cluster.clone(), admin_account: self.user.clone(), server }
    }
}

/// A server of which only the name and the address are known.
pub(super) fn bare_server(name: &str, address: &Address) -> ServerDefinition {
    ServerDefinition {
        name: name.into(),
        host: address.host.clone(),
        port: address.port,
        rack: String::new(),
        promotion: PromotionRule::Allow,
        acker: true,
        replication_account: String::new(),
        ssh: None,
        data_dir: String::new(),
        log_bin: None,
        service: None,
        script_host: None,
        pid_file: None,
        may_lag: false,
        may_be_left_behind: false,
        admin_account: None,
    }
}

pub(super) fn deadline() -> Mono {
    SystemClock.after(PATIENCE)
}
