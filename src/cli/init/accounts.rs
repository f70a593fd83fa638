//! The replication account of each server, and the passwords that the managers need for them.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use conclave_core::model::{ClusterDefinition, Family, Password};
use secrecy::{ExposeSecret, SecretString};

use super::{
    address::Address,
    ask,
    hosts::Ssh,
    login::{Login, deadline},
    topology::Topology,
};
use crate::{
    adapters::{
        mysql::{PasswordFault, privilege::Purpose},
        secrets::Secrets,
    },
    cli::Failure,
    config::writer::{self, nest, table},
};

/// Passwords by account.
pub(super) type Passwords = BTreeMap<String, SecretString>;

/// How often a wrong password is asked for again on a terminal.
const TRIES: usize = 3;

/// A server, as its host's own client program sees it.
pub(super) struct Found {
    version: (u16, u16, u16),
    pub is_read_only: bool,
    pub has_source: bool,
    pub has_account: bool,
    /// It has a schema that MySQL has not made itself.
    pub has_schemas: bool,
    pub pid_file: String,
}

impl Found {
    pub fn on(ssh: &Ssh, server: &Address, user: &str) -> Result<Self, String> {
        let ask = format!(
            "SELECT @@version, @@port, @@read_only NOT IN ('0', 'OFF'), @@pid_file, (SELECT COUNT(*) FROM mysql.user WHERE User = {}), (SELECT COUNT(*) \
             FROM information_schema.SCHEMATA WHERE SCHEMA_NAME NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema'))",
            crate::adapters::mysql::quote(user)
        );
        let rows = ssh.sql(&server.host, &ask)?;
        let [version, port, read_only, pid_file, accounts, schemas] =
            rows.lines().next_back().unwrap_or_default().split('\t').collect::<Vec<_>>()[..]
        else {
            return Err("its answer is malformed".into());
        };
        let [major, minor, patch, ..] =
            version.split(['.', '-']).map_while(|it| it.parse().ok()).collect::<Vec<u16>>()[..]
        else {
            return Err(format!("its version {version} is unknown"));
        };
        if port != server.port.to_string() {
            return Err(format!("the command mysql reaches another server, on port {port}"));
        }
        let has_rows = |it| {
            ssh.sql(&server.host, &format!("SHOW {it} STATUS"))
                .is_ok_and(|rows| !rows.trim().is_empty())
        };
        Ok(Self {
            version: (major, minor, patch),
            is_read_only: read_only != "0",
            has_source: ["REPLICA", "SLAVE"].into_iter().any(has_rows),
            has_account: accounts != "0",
            has_schemas: schemas != "0",
            pid_file: pid_file.into(),
        })
    }

    /// Gives each entry of the managers' account every privilege.
    pub fn grant_all(&self, ssh: &Ssh, host: &str, user: &str) -> Result<(), String> {
        let entries = ssh.sql(
            host,
            &format!(
                "SELECT Host FROM mysql.user WHERE User = {}",
                crate::adapters::mysql::quote(user)
            ),
        )?;
        let grants =
            entries.lines().map(|it| crate::adapters::mysql::grant_all(self.version, (user, it)));
        ssh.sql(host, &grants.collect::<String>()).map(drop)
    }

    /// Runs the statements `first`, and creates the managers' account.
    pub fn create(
        &self,
        ssh: &Ssh,
        host: &str,
        (first, last): (&str, &str),
        (account, purposes): ((&str, &str), &[Purpose]),
        password: &SecretString,
    ) -> Result<(), String> {
        let statements =
            crate::adapters::mysql::create_account(self.version, account, password, purposes);
        let ended = ssh.sql(host, &format!("{first}{}{last}", statements.expose_secret()));
        ended.map(drop).map_err(|why| why.replace(password.expose_secret(), "***"))
    }
}

/// Creates the managers' account on the primary, over SSH. A new password is written to `file` first, so that a repeated
/// command finds it.
pub(super) fn create(
    ssh: &Ssh,
    primary: &Address,
    account: (&str, &str),
    file: &Path,
    only_watches: bool,
) -> Result<(), Failure> {
    let host = &primary.host;
    let failed = |why: String| {
        Failure::refused(format!(
            "cannot create the managers' account on {host}: {why}\nThe command mysql must work there for root, without options. Or create \
         the account yourself, with the output of conclave grants --all."
        ))
    };
    ssh.check(host)?;
    let found = Found::on(ssh, primary, account.0).map_err(failed)?;
    let refused = |why: String| {
        Err(Failure::refused(format!("the managers' account was not created: {why}")))
    };
    if found.has_source || found.is_read_only {
        return refused(format!("{host} is a replica or read-only; name the primary first"));
    }
    if !file.exists() {
        if found.has_account {
            return refused(format!(
                "the account {} exists; pass its password with --password-file",
                account.0
            ));
        }
        let password = crate::adapters::secrets::new_password().map_err(Failure::refused)?;
        conclave_durable::create(file, password.expose_secret(), 0o600).map_err(|error| {
            Failure::refused(format!("cannot write {}: {error}", file.display()))
        })?;
    }
    let purposes = if only_watches { Purpose::WATCHING.into() } else { Purpose::granted(true) };
    found
        .create(ssh, host, ("", ""), (account, &purposes), &ask::password_file(file)?)
        .map_err(failed)
}

/// The account of each server, in the order of the topology.
///
/// The primary needs an account only once it is a replica. Unless it is `chosen`, it gets the account
/// that is named for it as the replicas' accounts are for them, or else shares the first replica's.
pub(super) async fn of_servers(
    login: &Login,
    topology: &Topology,
    chosen: Option<String>,
    is_preview: bool,
) -> Result<Vec<String>, Failure> {
    let (primary, replicas) = (&topology.servers[0], &topology.servers[1..]);
    let links = replicas.iter().filter_map(|it| it.seen.facts.replica.as_ref());
    let mut accounts: Vec<String> = links.map(|link| link.account.clone()).collect();
    let guesses =
        [accounts[0].replace(&replicas[0].name, &primary.name), format!("repl_{}", primary.name)];
    let port = login.port(topology.ssl_mode()).map_err(Failure::refused)?;
    let (place, wanted) =
        (login.place(&primary.seen.address), guesses.iter().map(|it| &**it).collect());
    let setup = port.setup(&place, &wanted, deadline()).await.map_err(Failure::refused)?;
    if !setup.lacking.is_empty() && !is_preview {
        let lacking: Vec<&str> = setup.lacking.iter().map(String::as_str).collect();
        return Err(Failure::refused(format!(
            "account {user} lacks privileges that a failover needs: {}. Run the output of conclave grants --user {user} on the primary",
            lacking.join(", "),
            user = login.user
        )));
    }
    let known = setup.accounts.unwrap_or_default();
    let is_free = |name: &String| {
        !accounts.contains(name) && known.iter().any(|it| it.user == *name && it.may_replicate)
    };
    let own = chosen.or_else(|| guesses.into_iter().find(is_free));
    accounts.insert(0, own.unwrap_or_else(|| accounts[0].clone()));
    Ok(accounts)
}

/// All passwords, each compared with its hash on the primary. `common` is tried for each replication account.
pub(super) async fn passwords(
    login: &Login,
    topology: &Topology,
    definition: &ClusterDefinition,
    mut common: Option<SecretString>,
) -> Result<Passwords, Failure> {
    let environment = Secrets::load(None).map_err(Failure::usage)?;
    let mut all = Passwords::from([(login.user.clone(), login.password.clone())]);
    for account in definition.servers.iter().map(|it| &it.replication_account) {
        let mut given = environment.mysql_password(&login.cluster, account).or(common.clone());
        let mut tries = 0;
        while !all.contains_key(account) {
            let is_typed = given.is_none();
            let question =
                format!("Password of the replication account {}", account.escape_debug());
            let ask = || ask::password(&question, "--replication-password-file");
            let password = given.take().map_or_else(ask, Ok)?;
            tries += usize::from(is_typed);
            match fault(login, topology, account, &password).await? {
                None => {
                    common.get_or_insert_with(|| password.clone());
                    all.insert(account.clone(), password);
                }
                Some(why) if !ask::is_possible() || tries == TRIES => {
                    return Err(Failure::refused(why));
                }
                Some(why) if is_typed => eprintln!("  {why}"),
                Some(_) => {}
            }
        }
    }
    Ok(all)
}

/// Why a replica could not log in to the primary with this password.
async fn fault(
    login: &Login,
    topology: &Topology,
    account: &str,
    password: &SecretString,
) -> Result<Option<String>, Failure> {
    let primary = &topology.servers[0].seen;
    if primary.facts.family() == Family::Mysql
        && password.expose_secret().len() > PasswordFault::LONGEST
    {
        return Ok(Some(format!(
            "the password of {account:?} is longer than the {} bytes that SOURCE_PASSWORD takes",
            PasswordFault::LONGEST
        )));
    }
    let both = [(login.user.clone(), login.password.clone()), (account.into(), password.clone())];
    let secrets = Secrets::of_text(&to_toml(login.cluster.as_str(), &both.into()));
    let port =
        login.ssl.port(&login.cluster, topology.ssl_mode(), secrets.map_err(Failure::refused)?);
    let (port, place) = (port.map_err(Failure::refused)?, login.place(&primary.address));
    let setup = port.setup(&place, &BTreeSet::from([account]), deadline()).await;
    let Some(entries) = setup.map_err(Failure::refused)?.accounts else { return Ok(None) };
    if entries.is_empty() {
        return Err(Failure::refused(format!(
            "the primary has no account {account:?}. Create it with REPLICATION SLAVE"
        )));
    }
    let is_wrong = entries.iter().all(|entry| entry.password == Password::Wrong);
    Ok(is_wrong.then(|| format!("the primary has a different password for {account:?}")))
}

/// The passwords as tables of `secrets.toml`.
pub(super) fn to_toml(cluster: &str, passwords: &Passwords) -> SecretString {
    let mut top = toml_edit::Table::new();
    for (account, password) in passwords {
        nest(
            &mut top,
            &["cluster", cluster, "mysql", account],
            table! { password: password.expose_secret() },
        );
    }
    writer::text(top).into()
}
