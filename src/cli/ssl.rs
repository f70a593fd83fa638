//! The options for TLS to MySQL servers, named as in the `mysql` client.

use std::{path::PathBuf, sync::Arc};

use clap::ValueEnum;
use conclave_core::{model::ClusterName, ports::PortError};
use serde::{Deserialize, Serialize};

use crate::adapters::{
    mysql::{self, ClusterTls, MysqlPort, MysqlTls, TlsSettings},
    secrets::Secrets,
};

/// The modes of MySQL's `--ssl-mode`, the weakest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize, Deserialize)]
#[value(rename_all = "snake_case")]
#[serde(rename_all = "snake_case")]
pub enum SslMode {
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
pub struct Ssl {
    /// As MySQL's --ssl-mode. By default, init finds the strongest mode that all servers allow. Other commands
    /// use verify_ca with --ssl-ca, and preferred without it
    #[arg(long, value_name = "MODE", ignore_case = true)]
    #[arg(requires_ifs = [("verify_ca", "ssl_ca"), ("verify_identity", "ssl_ca")])]
    pub ssl_mode: Option<SslMode>,
    /// The CA of the servers' certificates; without it each server must keep the key of its first contact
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

    /// A port that connects to the servers of the cluster in this mode.
    pub fn port(
        &self,
        cluster: &ClusterName,
        mode: SslMode,
        secrets: Secrets,
    ) -> Result<MysqlPort, PortError> {
        let mode = match mode {
            SslMode::Disabled => mysql::SslMode::Disabled,
            SslMode::Preferred => mysql::SslMode::Preferred,
            SslMode::Required => mysql::SslMode::Required,
            SslMode::VerifyCa => mysql::SslMode::VerifyCa,
            SslMode::VerifyIdentity => mysql::SslMode::VerifyIdentity,
        };
        let tls = ClusterTls {
            mode,
            ca: self.ssl_ca.clone(),
            identity: self.ssl_cert.clone().zip(self.ssl_key.clone()),
        };
        let settings =
            TlsSettings { usual: MysqlTls::default(), clusters: [(cluster.clone(), tls)].into() };
        MysqlPort::with_tls(Arc::new(secrets), &settings)
    }

    /// The mode that the `mysql` client would use with these options.
    pub fn mode(&self) -> SslMode {
        self.ssl_mode.unwrap_or(if self.ssl_ca.is_some() {
            SslMode::VerifyCa
        } else {
            SslMode::Preferred
        })
    }
}
