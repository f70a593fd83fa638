//! What do an application's files of MHA say? `app1.cnf` and `masterha_default.cnf` to checked
//! values, and to what they are here.
//!
//! ```text
//!   own block  ->  [server default] of app1.cnf   ->  [server default] of the  ->  MHA's default
//!                  (and what its load script says)    global file
//!
//!   Application --translate--> ClusterDefinition, secrets, scripts, and what is different
//! ```
//! `cli/compat/mod.rs` has the map of all code for MHA.

mod application;
pub mod edit;
pub use conclave_core::model::escape;
mod fate;
mod ini;
mod outlook;
mod parameter;
#[cfg(test)]
mod tests;
mod topology;
mod translate;

use std::{
    fmt,
    net::IpAddr,
    path::{Path, PathBuf},
};

use conclave_core::model::MailDefinition;
pub use conclave_core::model::PingType;
pub use outlook::{Outlook, outlooks};
pub use parameter::{LogLevel, PARAMETERS, Parameter, Scope, ping_word};
use secrecy::SecretString;
pub use topology::{Topology, topology};
pub use translate::{Choice, Found, Script, Translation, translate};

use super::ConfigError;

/// The global file if none is named.
pub const GLOBAL_CONF: &str = "/etc/masterha_default.cnf";

/// Something that MHA let pass, or that is not as somebody may expect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Remark {
    /// Where: a file and mostly a line; empty: nowhere.
    pub place: String,
    /// One sentence.
    pub text: String,
}

impl fmt::Display for Remark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.place.is_empty() {
            true => f.write_str(&self.text),
            false => write!(f, "{}: {}", self.place, self.text),
        }
    }
}

/// A parameter that somebody wrote, for telling what became of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Written {
    /// File and line.
    pub place: String,
    /// The block; `server default` of either file.
    pub block: String,
    /// The parameter.
    pub parameter: &'static Parameter,
    /// Without quotes; three stars for a secret.
    pub value: String,
}

/// An application: one replication set and its manager's settings.
#[derive(Clone, Debug)]
pub struct Application {
    /// The file's base name without its last extension.
    pub name: String,
    /// The file.
    pub file: PathBuf,
    /// In MHA's order: ties in the choice of a new primary go to the first.
    pub servers: Vec<Server>,
    /// Hosts with a copy of the binary log.
    pub binlog_servers: Vec<Server>,
    /// Managers to ask, as `host:port`; MHA knows no such key. Empty: not written.
    pub managers: Vec<String>,
    /// Ours, too: who is told of a failover by mail; `None`: nobody.
    pub mail: Option<Mail>,
    /// Everything written, in order.
    pub written: Vec<Written>,
    /// What is to be told.
    pub remarks: Vec<Remark>,
}

/// A server with every value that it has of its own or inherits.
#[derive(Clone, Debug)]
pub struct Server {
    /// Its block's name.
    pub block: String,
    /// In messages, and what replicas are told.
    pub hostname: String,
    /// What is connected to.
    pub ip: String,
    /// `ip` was written, not looked up.
    pub has_own_ip: bool,
    /// Of MySQL.
    pub port: u16,
    /// How to log in to its host.
    pub ssh: Ssh,
    /// Shown in drawings.
    pub node_label: Option<String>,
    /// Preferred as the new primary.
    pub candidate_master: bool,
    /// Never the new primary.
    pub no_master: bool,
    /// Its failure does not stop a failover.
    pub ignore_fail: bool,
    /// Left out of the test of SSH.
    pub skip_init_ssh_check: bool,
    /// As the new primary it keeps what it knew of the old one.
    pub skip_reset_slave: bool,
    /// Account of managers.
    pub user: String,
    /// Its password.
    pub password: SecretString,
    /// Account of replicas; `None`: the one they use.
    pub repl_user: Option<String>,
    /// Its password; `None`: replicas keep the one they have.
    pub repl_password: Option<SecretString>,
    /// What is recovered is not written to the binary log.
    pub disable_log_bin: bool,
    /// Binary logs are joined as bytes.
    pub handle_raw_binlog: bool,
    /// Told to `shutdown_script`.
    pub master_pid_file: Option<String>,
    /// Directories that may hold binary logs.
    pub master_binlog_dir: Vec<String>,
    /// For files on database hosts.
    pub remote_workdir: String,
    /// For the manager's files.
    pub manager_workdir: String,
    /// The manager's log; `None`: the screen.
    pub manager_log: Option<String>,
    /// How much is logged.
    pub log_level: LogLevel,
    /// Where `mysql` and `mysqlbinlog` are.
    pub client_bindir: Option<String>,
    /// Their libraries.
    pub client_libdir: Option<String>,
    /// Servers that lag are not chosen.
    pub check_repl_delay: bool,
    /// Filters have to be equal everywhere.
    pub check_repl_filter: bool,
    /// Newest events go before `candidate_master`.
    pub latest_priority: bool,
    /// Replicas of replicas are tolerated.
    pub multi_tier_slave: bool,
    /// GTIDs are used where there are some.
    pub use_gtid_auto_pos: bool,
    /// Seconds.
    pub ping_interval: u32,
    /// What a ping does.
    pub ping_type: PingType,
    /// Command lines for a shell.
    pub scripts: Scripts,
    /// Ours: where it stands.
    pub rack: Option<String>,
    /// Ours: mysqld's data directory.
    pub data_dir: Option<String>,
    /// Ours: directory and first part of the names of its binary logs.
    pub log_bin: Option<String>,
    /// Ours: mysqld's systemd unit.
    pub service: Option<String>,
    /// Ours: whether it acknowledges commits.
    pub acker: bool,
    /// Ours: seconds that a script may take; `None`: the usual ones.
    pub script_timeout: Option<u32>,
    /// The way in which the scripts get the passwords.
    pub script_password: conclave_core::model::HookPassword,
}

/// The mail that follows a failover.
#[derive(Clone, Debug)]
pub struct Mail {
    /// To whom, and over which server.
    pub definition: MailDefinition,
    /// Password of its user there.
    pub password: Option<SecretString>,
}

/// How MHA logs in to a host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ssh {
    /// Name of the host.
    pub host: String,
    /// Its address.
    pub ip: String,
    /// That was written, not looked up.
    pub has_own_ip: bool,
    /// Port.
    pub port: u16,
    /// Login name.
    pub user: String,
    /// Seconds.
    pub connection_timeout: u32,
    /// More options of `ssh`.
    pub options: String,
}

/// The operators' scripts, each as a command line for a shell.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scripts {
    /// Moves the address in a failover.
    pub master_ip_failover: Option<String>,
    /// Moves it in a switchover.
    pub master_ip_online_change: Option<String>,
    /// Powers the old primary off.
    pub shutdown: Option<String>,
    /// Tells people.
    pub report: Option<String>,
    /// Asks other hosts whether they reach the primary.
    pub secondary_check: Option<String>,
}

impl fmt::Display for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}({}:{})", self.hostname, self.ip, self.port)
    }
}

/// What reading depends on beside the files.
pub(super) struct World<'w> {
    /// Address of a host; `None`: unknown.
    pub(super) resolve: &'w dyn Fn(&str) -> Option<IpAddr>,
    /// Runs a command line and returns what it printed, and what went wrong if anything did.
    pub(super) run: &'w dyn Fn(&str) -> (String, Option<String>),
    /// Who runs this process.
    pub(super) user: String,
}

impl Application {
    /// Reads both files (`None`: [`GLOBAL_CONF`]), runs `init_conf_load_script`, looks up names.
    ///
    /// # Errors
    /// All mistakes of a file at once.
    pub fn load(conf: &Path, global: Option<&Path>) -> Result<Self, ConfigError> {
        Self::of_text(conf, super::read(conf)?.as_bytes(), global)
    }

    /// The same as if the file had this text.
    ///
    /// # Errors
    /// As above.
    pub fn of_text(conf: &Path, text: &[u8], global: Option<&Path>) -> Result<Self, ConfigError> {
        let global = global.unwrap_or(Path::new(GLOBAL_CONF));
        let user = nix::unistd::User::from_uid(nix::unistd::geteuid()).ok().flatten();
        let world = World {
            resolve: &application::resolve,
            run: &application::run,
            user: user.map_or_else(|| "root".to_owned(), |user| user.name),
        };
        // Comments may be in any encoding; what is no UTF-8 becomes a mark that values are searched for.
        application::load(conf, &crate::input::decode(text).0, global, &world)
    }

    /// Whether other servers run on its host.
    pub fn has_neighbours(&self, server: &Server) -> bool {
        self.servers.iter().any(|it| it.block != server.block && it.ssh.ip == server.ssh.ip)
    }

    /// The server whose values count for the whole application.
    pub fn wide(&self) -> &Server {
        &self.servers[0]
    }

    /// The server of that name or address, and port.
    pub fn server(&self, host: &str, port: u16) -> Option<&Server> {
        let is_it = |server: &&Server| server.hostname == host || server.ip == host;
        self.servers.iter().filter(is_it).find(|server| server.port == port)
    }
}

impl Choice {
    /// MHA's own behaviour.
    pub(crate) const AS_MHA: Self = Self {
        mode: conclave_core::model::Mode::BestEffort,
        trusts_shutdown: false,
        hides_passwords: false,
    };
}
