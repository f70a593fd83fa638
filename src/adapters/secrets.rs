//! A manager's own passwords and SSH settings. They are never replicated, logged, or put in argv.
//!
//! ```toml
//! [mysql.conclave]                  # account
//! password = "..."
//! [cluster.app1.mysql.conclave]     # the same account, another password in cluster app1
//! password = "..."
//! [cluster.app1.server.db2.mysql.conclave]    # and another one on server db2, for the managers alone
//! password = "..."
//! [smtp.conclave]                   # the user that mail is sent as; [cluster.app1.smtp.conclave], too
//! password = "..."
//! [publisher.consul]                # a token, key or password; [cluster.app1.publisher.consul], too
//! password = "..."
//! ca_file = "/etc/consul/ca.pem"    # optional, as are cert_file and key_file
//! [fence.ipmi]                      # a fence agent's password or key; [cluster.app1.fence.ipmi], too
//! password = "..."
//! [ssh]
//! key_file = "/etc/conclave/id_ed25519"
//! known_hosts = "/etc/conclave/known_hosts"
//! passphrase = "..."                # optional
//! accept_any_host_key = false       # true: whoever sits in between gets our commands
//! ```
//! The first of these that is there wins: environment (`CONCLAVE_CLUSTER_APP1_MYSQL_CONCLAVE_PASSWORD`,
//! `CONCLAVE_MYSQL_CONCLAVE_PASSWORD`, `CONCLAVE_SSH_PASSPHRASE`), systemd credentials (files
//! `cluster.app1.mysql.conclave`, `mysql.conclave`, `ssh.passphrase` in `$CREDENTIALS_DIRECTORY`; with
//! `SMTP` and `smtp` for mail, `PUBLISHER` and `publisher` for a publisher, `FENCE` and `fence` for a fence agent;
//! with `CLUSTER_APP1_SERVER_DB2` and `cluster.app1.server.db2` for one server),
//! the file, the files `*.toml` in the directory beside it (`secrets.d` for `secrets.toml`). In each
//! of them an entry of the server goes before one of the cluster, and that before a general one. The directory is read whenever nothing
//! else has a password, so that one can be put there without a restart.

pub(crate) mod file;
pub(crate) mod stored;

use std::{
    collections::BTreeMap,
    fmt, fs, io,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    sync::{Arc, RwLock},
};

use conclave_core::{
    model::{ClusterName, ServerName},
    ports::Place,
};
use secrecy::{ExposeSecret, SecretString};
use serde::Deserialize;
use thiserror::Error;

use self::file::{Account, File};
use crate::{
    contain::Unpoisoned,
    input::{self, Limit, Note},
};

/// A new password of 28 characters. It fits `SOURCE_PASSWORD`, and passes MySQL's `validate_password`.
pub(crate) fn new_password() -> Result<SecretString, String> {
    use base64::Engine;
    let mut bytes = [0; 18];
    getrandom::fill(&mut bytes).map_err(|error| format!("cannot get random bytes: {error}"))?;
    Ok(format!("aZ7_{}", base64::engine::general_purpose::URL_SAFE_NO_PAD.encode(bytes)).into())
}

/// Why there are no secrets.
#[derive(Debug, Error)]
pub enum SecretsError {
    /// The file or a credential cannot be read.
    #[error("secrets file {}: {}", path.display(), input::reason(cause))]
    Read {
        /// Which.
        path: PathBuf,
        /// Why not.
        cause: io::Error,
    },
    /// Others may read it.
    #[error(
        "other users have access to secrets file {} (mode {mode:04o}); run chmod 600 {}",
        path.display(), path.display()
    )]
    Open {
        /// Which.
        path: PathBuf,
        /// Its permission bits.
        mode: u32,
    },
    /// The file has a mistake. The message does not quote the file.
    #[error("secrets file {}, line {line}: {why}", path.display())]
    Parse {
        /// Which.
        path: PathBuf,
        /// Counted from 1.
        line: usize,
        /// What the parser wanted.
        why: String,
    },
    /// A text that stands in for the file has a mistake.
    #[error("these passwords cannot be stored in a secrets file")]
    Text,
}

/// How to log in to hosts.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SshSecrets {
    /// The private key that is tried first.
    pub key_file: Option<PathBuf>,
    /// More keys, for hosts that refuse that one. One that cannot be read is passed over.
    #[serde(default)]
    pub more_key_files: Vec<PathBuf>,
    /// Passphrase of the keys.
    pub passphrase: Option<SecretString>,
    /// Host keys that are accepted; `None`: those that OpenSSH accepts.
    pub known_hosts: Option<PathBuf>,
    /// Add the key of a host that has none in that file at the first login.
    #[serde(default)]
    pub record_host_keys: bool,
    /// Accept whatever host key is shown, as MHA does. Whoever sits in between then gets our commands.
    #[serde(default)]
    pub accept_any_host_key: bool,
}

/// The TLS files for the connections to one publisher.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PublisherTls {
    /// The authorities that sign its certificate; `None`: those of the system.
    pub ca_file: Option<PathBuf>,
    /// The manager's client certificate.
    pub cert_file: Option<PathBuf>,
    /// The key of that certificate.
    pub key_file: Option<PathBuf>,
}

/// All secrets of this manager. `Debug` shows none of them. Clones follow each other's [`Self::reload`].
#[derive(Clone, Default)]
pub struct Secrets {
    /// `None`: they were not read from files.
    origin: Option<Origin>,
    first_ssh: SshSecrets,
    current: Arc<RwLock<Arc<Content>>>,
    stored: Arc<stored::Stored>,
}

/// Where the secrets come from.
#[derive(Clone)]
struct Origin {
    file: Option<PathBuf>,
    /// Stands in for the file.
    text: Option<SecretString>,
    environment: BTreeMap<String, SecretString>,
    credentials: Option<PathBuf>,
}

/// The result of one reading.
#[derive(Default)]
struct Content {
    file: File,
    credentials: BTreeMap<String, SecretString>,
    ssh: Arc<SshSecrets>,
    notes: Vec<String>,
}

impl Origin {
    fn directory(&self) -> Option<PathBuf> {
        self.file.as_ref().map(|path| path.with_extension("d"))
    }

    fn read(&self) -> Result<Content, SecretsError> {
        let mut notes = Vec::new();
        let file = self.file.as_deref().map(|path| read_file(path, &mut notes));
        let file = file.or_else(|| self.text.as_ref().map(parse_text));
        let file = file.transpose()?.unwrap_or_default();
        read_directory(self.directory().as_deref(), &mut notes)?;
        let credentials = self.credentials.as_deref().map(|it| read_credentials(it, &mut notes));
        let credentials = credentials.transpose()?.unwrap_or_default();
        let passphrase = self.environment.get("CONCLAVE_SSH_PASSPHRASE");
        let passphrase = passphrase.or(credentials.get("ssh.passphrase"));
        let passphrase = passphrase.or(file.ssh.passphrase.as_ref()).cloned();
        let ssh = Arc::new(SshSecrets { passphrase, ..file.ssh.clone() });
        notes.iter().for_each(|note| tracing::warn!("{note}"));
        Ok(Content { file, credentials, ssh, notes })
    }
}

impl File {
    fn password(&self, whose: &Whose<'_>) -> Option<&SecretString> {
        let Whose { of, cluster, server, account } = *whose;
        let own = self.cluster.get(&cluster.0);
        let on_server = || own?.server.get(&server?.0)?.mysql.get(account);
        let found = match of {
            Of::Mysql => {
                on_server().or_else(|| own?.mysql.get(account)).or_else(|| self.mysql.get(account))
            }
            Of::Publisher => {
                let of_cluster = own.and_then(|own| own.publisher.get(account));
                let general = || self.publisher.get(account)?.password.as_ref();
                return of_cluster.map(|it| &it.password).or_else(general);
            }
            Of::Fence => {
                own.and_then(|own| own.fence.get(account)).or_else(|| self.fence.get(account))
            }
            Of::Smtp => {
                own.and_then(|own| own.smtp.get(account)).or_else(|| self.smtp.get(account))
            }
        };
        found.map(|account| &account.password)
    }
}

/// What a password is looked for.
#[derive(Clone, Copy)]
struct Whose<'a> {
    of: Of,
    cluster: &'a ClusterName,
    /// `None`: the same on all servers.
    server: Option<&'a ServerName>,
    account: &'a str,
}

impl Whose<'_> {
    /// The names of its entries, that of the fewest places first.
    fn names(&self) -> Vec<String> {
        let Self { of, cluster, server, account } = self;
        let general = format!("{}.{account}", of.as_str());
        let on_server = server.map(|server| format!("cluster.{cluster}.server.{server}.{general}"));
        on_server.into_iter().chain([format!("cluster.{cluster}.{general}"), general]).collect()
    }
}

/// Whose accounts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Of {
    Mysql,
    Smtp,
    Publisher,
    Fence,
}

impl Of {
    fn as_str(self) -> &'static str {
        match self {
            Self::Mysql => "mysql",
            Self::Smtp => "smtp",
            Self::Publisher => "publisher",
            Self::Fence => "fence",
        }
    }
}

impl fmt::Debug for Secrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secrets(***)")
    }
}

impl Secrets {
    /// Reads the file (if one is named), the environment and the systemd credentials.
    ///
    /// # Errors
    /// The file is missing, malformed, or readable by its group or by all.
    pub fn load(path: Option<&Path>) -> Result<Self, SecretsError> {
        Self::of_process(path, None)
    }

    /// As [`Self::load`], with the text of a file that is on no disk.
    pub(crate) fn load_text(text: &str) -> Result<Self, SecretsError> {
        Self::of_process(None, Some(text.into()))
    }

    fn of_process(path: Option<&Path>, text: Option<SecretString>) -> Result<Self, SecretsError> {
        let environment = std::env::vars_os()
            .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
            .filter(|(name, _)| name.starts_with("CONCLAVE_"));
        let credentials = std::env::var_os("CREDENTIALS_DIRECTORY").map(PathBuf::from);
        Self::assemble((path, text), environment, credentials.as_deref())
    }

    /// One password only, for a command that asks servers by itself.
    pub fn of_account(account: &str, password: SecretString) -> Self {
        let mysql = BTreeMap::from([(account.to_owned(), Account { password })]);
        Self::of_file(File { mysql, ..File::default() })
    }

    /// From the text of a file that need not be there, and nothing else.
    ///
    /// # Errors
    /// It is no such text. What is wrong with it is not told, as it holds secrets.
    pub fn of_text(text: &SecretString) -> Result<Self, String> {
        parse_text(text).map(Self::of_file).map_err(|error| error.to_string())
    }

    fn of_file(file: File) -> Self {
        Self::new(None, Content { ssh: Arc::new(file.ssh.clone()), file, ..Content::default() })
    }

    fn new(origin: Option<Origin>, content: Content) -> Self {
        let first_ssh = SshSecrets::clone(&content.ssh);
        Self {
            origin,
            first_ssh,
            current: Arc::new(RwLock::new(Arc::new(content))),
            stored: Arc::default(),
        }
    }

    fn assemble(
        (path, text): (Option<&Path>, Option<SecretString>),
        environment: impl Iterator<Item = (String, String)>,
        credentials: Option<&Path>,
    ) -> Result<Self, SecretsError> {
        let origin = Origin {
            file: path.map(input::expand_home),
            text,
            environment: environment.map(|(name, value)| (name, value.into())).collect(),
            credentials: credentials.map(Path::to_owned),
        };
        let content = origin.read()?;
        Ok(Self::new(Some(origin), content))
    }

    /// Reads the file, its directory and the systemd credentials again. The next SSH login reads its key again.
    ///
    /// # Errors
    /// As for [`Self::load`]. All previous secrets then stay in use.
    pub fn reload(&self) -> Result<(), SecretsError> {
        if let Some(origin) = &self.origin {
            // A pipe is empty the second time, which would drop every password.
            let is_special = |path: &PathBuf| fs::metadata(path).is_ok_and(|meta| !meta.is_file());
            if let Some(path) = origin.file.clone().filter(is_special) {
                let cause = io::Error::other("only a regular file can be read a second time");
                return Err(SecretsError::Read { path, cause });
            }
            let content = Arc::new(origin.read()?);
            *self.current.write().unpoisoned() = content;
        }
        Ok(())
    }

    fn content(&self) -> Arc<Content> {
        self.current.read().unpoisoned().clone()
    }

    /// Notes on values that a user should check, such as a password that ends in a no-break space.
    pub fn notes(&self) -> Vec<String> {
        self.content().notes.clone()
    }

    fn files_of_directory(&self) -> Result<Vec<File>, SecretsError> {
        let directory = self.origin.as_ref().and_then(Origin::directory);
        read_directory(directory.as_deref(), &mut Vec::new())
    }

    /// Password of a MySQL account in a cluster; `None`: this manager has none.
    pub fn mysql_password(&self, cluster: &ClusterName, account: &str) -> Option<SecretString> {
        self.password(&Whose { of: Of::Mysql, cluster, server: None, account })
    }

    /// Password of the managers' own account on a server; `None`: this manager has none.
    pub fn admin_password(&self, place: &Place) -> Option<SecretString> {
        let (cluster, account) = (&place.cluster, place.admin_account.as_str());
        self.password(&Whose { of: Of::Mysql, cluster, server: Some(&place.server.name), account })
    }

    /// Password of the user that a cluster's mail is sent as; `None`: this manager has none.
    pub fn smtp_password(&self, cluster: &ClusterName, user: &str) -> Option<SecretString> {
        self.password(&Whose { of: Of::Smtp, cluster, server: None, account: user })
    }

    /// The token, key or password of a cluster's publisher; `None`: this manager has none.
    pub fn publisher_password(&self, cluster: &ClusterName, name: &str) -> Option<SecretString> {
        self.password(&Whose { of: Of::Publisher, cluster, server: None, account: name })
    }

    /// The value of a fence agent's secret option; `None`: this manager has none.
    pub(crate) fn fence_password(&self, cluster: &ClusterName, name: &str) -> Option<SecretString> {
        self.password(&Whose { of: Of::Fence, cluster, server: None, account: name })
    }

    /// The TLS files for the publishers of that name.
    pub fn publisher_tls(&self, name: &str) -> PublisherTls {
        let of_file = |file: &File| file.publisher.get(name).and_then(file::Publisher::tls);
        let of_directory = || self.files_of_directory().ok()?.iter().find_map(of_file);
        of_file(&self.content().file).or_else(of_directory).unwrap_or_default()
    }

    /// The file with the token for the Kubernetes publishers of that name.
    pub(crate) fn publisher_token_file(&self, name: &str) -> Option<PathBuf> {
        let of_file =
            |file: &File| file.publisher.get(name)?.token_file.as_deref().map(input::expand_home);
        let of_directory = || self.files_of_directory().ok()?.iter().find_map(of_file);
        of_file(&self.content().file).or_else(of_directory)
    }

    /// The secrets that commands have given to the managers.
    pub(crate) fn stored(&self) -> &stored::Stored {
        &self.stored
    }

    /// The password in this manager's own secrets, if a stored one has replaced it.
    pub(crate) fn replaced_password(
        &self,
        cluster: &ClusterName,
        account: &str,
    ) -> Option<SecretString> {
        let whose = Whose { of: Of::Mysql, cluster, server: None, account };
        let used = self.password(&whose)?;
        self.configured_password(&whose).filter(|it| it.expose_secret() != used.expose_secret())
    }

    /// The stored entry that replaces this manager's password of an account.
    pub(crate) fn next_password(
        &self,
        cluster: &ClusterName,
        account: &str,
        new: &SecretString,
    ) -> (String, stored::Entry) {
        let key = stored::Name::Password(account).key(cluster);
        let mut entry =
            self.stored.next(&key, Some(new.expose_secret().to_owned()), crate::clock::wall_ms());
        entry.replaces.extend(
            self.mysql_password(cluster, account).map(|it| stored::digest(it.expose_secret())),
        );
        (key, entry)
    }

    fn password(&self, whose: &Whose<'_>) -> Option<SecretString> {
        let configured = self.configured_password(whose);
        let entry = self.stored.entry(&stored::Name::Password(whose.account).key(whose.cluster));
        let digest = configured.as_ref().map(|it| stored::digest(it.expose_secret()));
        let entry = entry.filter(|it| {
            whose.of == Of::Mysql && digest.is_none_or(|digest| it.replaces.contains(&digest))
        });
        entry.and_then(|it| it.value).map(Into::into).or(configured)
    }

    fn configured_password(&self, whose: &Whose<'_>) -> Option<SecretString> {
        let (names, content) = (whose.names(), self.content());
        let variable = |name: &String| format!("CONCLAVE_{}_PASSWORD", shout(name));
        let from_environment =
            || names.iter().find_map(|name| self.origin.as_ref()?.environment.get(&variable(name)));
        let from_credentials = || names.iter().find_map(|name| content.credentials.get(name));
        let from_file = || content.file.password(whose);
        let found = from_environment().or_else(from_credentials).or_else(from_file);
        found.cloned().or_else(|| {
            // What is wrong with them is told by `trouble`.
            let files = self.files_of_directory().unwrap_or_default();
            files.iter().find_map(|file| file.password(whose)).cloned()
        })
    }

    /// Why the files of the directory say nothing; `None`: they can be read, or there are none.
    pub fn trouble(&self) -> Option<String> {
        self.files_of_directory().err().map(|error| error.to_string())
    }

    /// The SSH settings as they were first read. [`Self::current_ssh`] follows reloads.
    pub fn ssh(&self) -> &SshSecrets {
        &self.first_ssh
    }

    /// The SSH settings of the last successful reading, with the stored keys. The key of the last rotation comes first.
    pub fn current_ssh(&self) -> Arc<SshSecrets> {
        let mut ssh = self.content().ssh.clone();
        let [rotated, others] = self.stored.ssh_keys();
        if !others.is_empty() {
            Arc::make_mut(&mut ssh).more_key_files.extend(others);
        }
        if !rotated.is_empty() {
            let SshSecrets { key_file, more_key_files, .. } = Arc::make_mut(&mut ssh);
            let mut all =
                rotated.into_iter().chain(key_file.take()).chain(std::mem::take(more_key_files));
            (*key_file, *more_key_files) = (all.next(), all.collect());
        }
        ssh
    }
}

fn parse_text(text: &SecretString) -> Result<File, SecretsError> {
    file::parse(text.expose_secret()).map(|(file, _)| file).map_err(|_| SecretsError::Text)
}

fn read_file(path: &Path, notes: &mut Vec<String>) -> Result<File, SecretsError> {
    let failed = |cause| SecretsError::Read { path: path.to_owned(), cause };
    let text = input::read_text(path, Limit::Config).map_err(failed)?;
    let mode = fs::metadata(path).map_err(failed)?.permissions().mode() & 0o7777;
    if mode & 0o077 != 0 {
        return Err(SecretsError::Open { path: path.to_owned(), mode });
    }
    let wrong =
        |Note { line, text }| SecretsError::Parse { path: path.to_owned(), line, why: text };
    let (file, found) = file::parse(&text).map_err(wrong)?;
    notes.extend(input::show_notes(&path.display().to_string(), &found));
    Ok(file)
}

/// The files of a directory in the order of their names; none if it is not there.
fn read_directory(
    directory: Option<&Path>,
    notes: &mut Vec<String>,
) -> Result<Vec<File>, SecretsError> {
    let Some(directory) = directory else { return Ok(Vec::new()) };
    let failed = |cause| SecretsError::Read { path: directory.to_owned(), cause };
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.map_err(failed)?,
    };
    let paths: Result<Vec<PathBuf>, _> = entries.map(|entry| Ok(entry?.path())).collect();
    let mut paths = paths.map_err(failed)?;
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "toml"));
    paths.sort();
    paths.iter().map(|path| read_file(path, notes)).collect()
}

fn read_credentials(
    directory: &Path,
    notes: &mut Vec<String>,
) -> Result<BTreeMap<String, SecretString>, SecretsError> {
    let failed = |cause| SecretsError::Read { path: directory.to_owned(), cause };
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(directory).map_err(failed)? {
        let entry = entry.map_err(failed)?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let is_ours = ["mysql.", "smtp.", "publisher.", "fence.", "cluster.", "ssh."]
            .iter()
            .any(|head| name.starts_with(head));
        if is_ours {
            let path = entry.path();
            let shown = path.display().to_string();
            let password =
                input::read_password(&path).map_err(|cause| SecretsError::Read { path, cause })?;
            let remarks = input::value::clean("password", &password).notes.into_iter();
            notes.extend(remarks.map(|text| Note { line: 1, text }.in_file(&shown)));
            found.insert(name, password.into());
        }
    }
    Ok(found)
}

/// As environment variables are written.
fn shout(name: &str) -> String {
    let plain = |c: char| if c.is_ascii_alphanumeric() { c.to_ascii_uppercase() } else { '_' };
    name.chars().map(plain).collect()
}

#[cfg(test)]
#[path = "secrets_tests.rs"]
mod tests;
