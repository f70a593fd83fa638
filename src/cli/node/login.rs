//! How a tool logs in: MHA's options.

use std::path::PathBuf;

use super::Failure;
use crate::{config::mha::escape, node::login::Login};

/// How to log in to this host's server
#[derive(Clone, Debug, clap::Args)]
pub struct LoginArgs {
    /// Account; root by default
    #[arg(long, alias = "slave_user", value_name = "NAME")]
    user: Option<String>,
    /// The account's password; the process list shows it, so prefer --defaults-file
    #[arg(long, env = "CONCLAVE_MYSQL_PASSWORD", hide_env_values = true)]
    password: Option<String>,
    /// The same as MHA's manager writes it, with a backslash before what a shell would read
    #[arg(long = "slave_pass", hide = true, conflicts_with = "password")]
    escaped: Option<String>,
    /// Address; 127.0.0.1 by default
    #[arg(long, aliases = ["slave_host", "slave_ip"], overrides_with = "host", value_name = "HOST")]
    host: Option<String>,
    /// Port; 3306 by default
    #[arg(long, alias = "slave_port")]
    port: Option<u16>,
    /// Socket, instead of an address
    #[arg(long, value_name = "FILE")]
    socket: Option<String>,
    /// Option file whose [client] section supplies the other connection options
    #[arg(long, alias = "defaults_file", value_name = "FILE")]
    defaults_file: Option<PathBuf>,
}

impl LoginArgs {
    pub(super) fn login(self) -> Result<Login, Failure> {
        let escaped = self.escaped.map(|password| escape::from_script(&password));
        let login = Login {
            socket: self.socket,
            host: self.host,
            port: self.port,
            user: self.user,
            password: escaped.or(self.password).map(Into::into),
        };
        match &self.defaults_file {
            Some(file) => login.or_from(file).map_err(Failure::refused),
            None => Ok(login),
        }
    }
}
