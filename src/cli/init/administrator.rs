//! An administrator's access to a server: over SSH with the host's own client program, or with that administrator's password.

use secrecy::ExposeSecret;

use super::{
    address::Address,
    ask,
    hosts::Ssh,
    login::{Login, Ssl, deadline},
};
use crate::{
    adapters::{mysql::MysqlPort, secrets::Secrets},
    cli::Failure,
};

/// The user's choices for an administrator's password.
#[derive(Clone, Debug, Default, clap::Args)]
#[command(next_help_heading = "MySQL accounts")]
pub(super) struct Credentials {
    /// Create the account as this administrator, without SSH [default with --no-ssh: root]
    #[arg(long, value_name = "USER", requires = "create_account")]
    admin_user: Option<String>,
    /// A file with that administrator's password, which is not stored
    #[arg(long, value_name = "FILE", requires = "create_account")]
    admin_password_file: Option<std::path::PathBuf>,
}

pub(super) enum Administrator {
    Ssh(Ssh),
    Password(Login),
}

impl Credentials {
    pub fn are_given(&self) -> bool {
        self.admin_user.is_some() || self.admin_password_file.is_some()
    }

    /// Takes the password from the file, the environment or the terminal.
    pub fn read(&self, cluster: &str, ssl: &Ssl) -> Result<Administrator, Failure> {
        let (cluster, user) = (cluster.into(), self.admin_user.as_deref().unwrap_or("root"));
        let in_environment =
            Secrets::load(None).map_err(Failure::usage)?.mysql_password(&cluster, user);
        let password = match (&self.admin_password_file, in_environment) {
            (Some(file), _) => ask::password_file(file)?,
            (None, Some(password)) => password,
            (None, None) => ask::password(
                &format!("Password of the administrator {user}"),
                "--admin-password-file",
            )?,
        };
        Ok(Administrator::Password(Login {
            cluster,
            user: user.into(),
            password,
            ssl: ssl.clone(),
        }))
    }
}

impl Administrator {
    /// Runs statements in one session. Returns one line for each row, with tabs between its values.
    pub async fn sql(&self, server: &Address, statements: &str) -> Result<String, String> {
        let login = match self {
            Self::Ssh(ssh) => return ssh.sql(&server.host, statements),
            Self::Password(login) => login,
        };
        let rows = async {
            let port: MysqlPort = login.port(login.ssl_mode_at(server).await?)?;
            port.lines(&login.place(server), statements, deadline()).await
        };
        rows.await.map_err(|it| it.to_string().replace(login.password.expose_secret(), "***"))
    }

    /// The condition under which [`Self::sql`] works.
    pub fn condition(&self) -> String {
        match self {
            Self::Ssh(_) => "The command mysql must work there for root, without options.".into(),
            Self::Password(Login { user, .. }) => format!(
                "The account {user} must be able to log in from this host, and needs ALL PRIVILEGES WITH GRANT OPTION."
            ),
        }
    }
}
