//! `conclave init --orchestrator FILE`: takes missing flags from orchestrator's file, and runs its queries on the servers.

use std::{collections::BTreeMap, path::Path};

use conclave_core::model::ClusterDefinition;
use secrecy::{ExposeSecret, SecretString};

use super::{
    Args,
    address::Address,
    draft,
    login::{Login, deadline},
    output::Imported,
    topology::Topology,
};
use crate::{
    cli::Failure,
    config::orchestrator::{self, Answers, Question, Settings},
    config::writer::{self, nest, table},
    input::visible,
    node,
};

const ACCOUNT_KEYS: [&str; 3] =
    ["MySQLTopologyUser", "MySQLTopologyPassword", "MySQLTopologyCredentialsConfigFile"];

/// An import, from the file to the answers of the servers.
pub(super) struct Import {
    settings: Settings,
    /// Orchestrator's account and its password.
    account: Option<(String, SecretString)>,
    answers: Vec<Answers>,
}

impl Import {
    /// Reads the file, and fills in the flags that the operator has not given.
    pub fn begin(file: &Path, args: &mut Args) -> Result<Self, Failure> {
        let mut settings = Settings::load(file)?;
        let accounts = &mut args.accounts;
        let has_own =
            accounts.user.is_some() || accounts.password_file.is_some() || accounts.create_account;
        let account = match account(&settings) {
            Ok(account) => account,
            Err(_) if has_own => None,
            Err(why) => {
                return Err(Failure::usage(format!(
                    "{why}. Correct that, or name the managers' account with --user and --password-file"
                )));
            }
        };
        if account.is_none() {
            settings.ignore(&ACCOUNT_KEYS);
        } else if !has_own {
            accounts.imported = account.clone();
        }
        take_ssl(&mut settings, args);
        take_managers(&mut settings, args);
        Ok(Self { settings, account, answers: Vec::new() })
    }

    /// Runs the queries once on each server. Orchestrator's own account goes first, because it may read their tables.
    pub async fn ask(&mut self, login: &Login, topology: &Topology) -> Result<(), Failure> {
        let theirs = self.account.clone().map(|(user, password)| Login {
            cluster: login.cluster.clone(),
            user,
            password,
            ssl: login.ssl.clone(),
        });
        for (at, server) in topology.servers.iter().enumerate() {
            let address = &server.seen.address;
            let mut values = BTreeMap::new();
            for (question, (key, query)) in &self.settings.queries {
                if at > 0 && matches!(question, Question::ClusterAlias | Question::ClusterDomain) {
                    continue;
                }
                let run = async |login: &Login| {
                    let port = login.port(topology.ssl_mode())?;
                    port.first_value(&login.place(address), query, deadline()).await
                };
                let value = match run(theirs.as_ref().unwrap_or(login)).await {
                    Err(first) => run(login).await.map_err(|_| first),
                    found => found,
                };
                // A server that must not be promoted would be eligible if a failure counted as no answer.
                let value = value.map_err(|error| {
                    Failure::refused(format!(
                        "{key} failed: {error}\nCorrect the query or the account's privileges, or remove {key} from a copy \
                         of the file."
                    ))
                })?;
                values.insert(*question, value);
            }
            self.answers.push(Answers { host: address.host.clone(), port: address.port, values });
        }
        Ok(())
    }

    /// The cluster's alias, as far as a name can hold it.
    pub fn name(&self) -> Option<String> {
        let alias = orchestrator::alias(&self.settings, self.answers.first()?)?;
        let plain = |c: char| if c.is_ascii_alphanumeric() || c == '_' { c } else { '-' };
        let name: String = alias.chars().map(plain).take(48).collect();
        super::name(name.trim_matches('-')).ok()
    }

    /// Completes the definition.
    pub fn finish(self, definition: &mut ClusterDefinition) -> Imported {
        let before = definition.clone();
        let made = orchestrator::translate(&self.settings, &self.answers, definition);
        let Settings { ignored, mut notes, consul_token, .. } = self.settings;
        notes.extend(made.notes);
        notes.extend(
            crate::config::difference::between(&before, definition)
                .iter()
                .map(|it| format!("From orchestrator: {it}")),
        );
        notes.push(
            "Disable orchestrator's recoveries before the managers watch this cluster. Never let both fail over."
                .into(),
        );
        let mut secrets = toml_edit::Table::new();
        if let Some(token) = consul_token {
            let path = ["cluster", definition.name.as_str(), "publisher", orchestrator::PUBLISHER];
            nest(&mut secrets, &path, table! { password: token.expose_secret() });
        }
        let ignored_keys = ignored.iter().map(|key| visible(key)).collect();
        Imported {
            scripts: made.scripts,
            secrets: writer::text(secrets).into(),
            notes,
            ignored_keys,
        }
    }
}

/// As in orchestrator, the credentials file replaces both keys, and `${NAME}` stands for an environment variable.
fn account(settings: &Settings) -> Result<Option<(String, SecretString)>, String> {
    let (user, password) = match &settings.credentials_file {
        None => (settings.user.clone(), settings.password.clone()),
        Some(file) => {
            let read = node::login::Login::default().or_from(file);
            let read = read.map_err(|error| format!("{}: {error}", ACCOUNT_KEYS[2]))?;
            let lacking = || format!("{} has no user in its section [client]", file.display());
            (read.user.ok_or_else(lacking)?, read.password.unwrap_or_default())
        }
    };
    let variable = password.expose_secret().strip_prefix("${").and_then(|it| it.strip_suffix('}'));
    let password = match variable {
        None => password.clone(),
        Some(name) => std::env::var(name).map(Into::into).map_err(|_| {
            format!(
                "orchestrator's password comes from the variable {}, which is not set",
                visible(name)
            )
        })?,
    };
    Ok((!user.is_empty()).then_some((user, password)))
}

fn take_ssl(settings: &mut Settings, args: &mut Args) {
    let ssl = &mut args.ssl;
    match ssl.ssl_ca {
        Some(_) => settings.ignore(&["MySQLTopologySSLCAFile"]),
        None => ssl.ssl_ca = settings.ssl_ca.take(),
    }
    match ssl.ssl_cert {
        Some(_) => settings.ignore(&["MySQLTopologySSLCertFile", "MySQLTopologySSLPrivateKeyFile"]),
        None => (ssl.ssl_cert, ssl.ssl_key) = settings.ssl_identity.take().unzip(),
    }
}

/// The managers run on the hosts of orchestrator's nodes, on Conclave's own port.
fn take_managers(settings: &mut Settings, args: &mut Args) {
    if args.managers.is_empty() && !settings.raft_nodes.is_empty() {
        let hosts = settings.raft_nodes.iter().map(|node| Ok(Address::parse(node, 1)?.host));
        let hosts = hosts.collect::<Result<Vec<String>, String>>();
        match hosts.and_then(|all| draft::manager_addresses(&all.join(",")).map(|_| all)) {
            Ok(hosts) => return args.managers = hosts,
            Err(why) => settings.notes.push(format!("RaftNodes is ignored: {why}.")),
        }
    }
    settings.ignore(&["RaftNodes"]);
}
