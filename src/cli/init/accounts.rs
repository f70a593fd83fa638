//! The replication account of each server, and the passwords that the managers need for them.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use conclave_core::model::{ClusterDefinition, Family, Password};
use secrecy::{ExposeSecret, SecretString};

use super::{
    address::Address,
    administrator::Administrator,
    ask,
    hosts::Ssh,
    login::{Login, deadline},
    topology::Topology,
};
use crate::{
    adapters::{
        mysql::{PasswordFault, privilege::Purpose, quote},
        secrets::Secrets,
    },
    cli::{Failure, waits::announce},
    config::writer::{self, nest, table},
};

/// Passwords by account.
pub(super) type Passwords = BTreeMap<String, SecretString>;

/// How often a wrong password is asked for again on a terminal.
const TRIES: usize = 3;

/// Each release knows at least one of them.
const CHANNELS: [&str; 2] = ["SHOW REPLICA STATUS", "SHOW SLAVE STATUS"];

fn has_rows(answer: Result<String, String>) -> bool {
    answer.is_ok_and(|rows| !rows.trim().is_empty())
}

/// A server, as an administrator sees it.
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
        let sql = |statement: &str| ssh.sql(&server.host, statement);
        let rows = sql(&Self::query(user))?;
        let has_source = CHANNELS.into_iter().any(|it| has_rows(sql(it)));
        Self::read(&rows, Some(server.port), has_source)
    }

    async fn by(
        administrator: &Administrator,
        server: &Address,
        user: &str,
    ) -> Result<Self, String> {
        if let Administrator::Ssh(ssh) = administrator {
            return Self::on(ssh, server, user);
        }
        let rows = administrator.sql(server, &Self::query(user)).await?;
        let mut has_source = false;
        for statement in CHANNELS {
            has_source |= has_rows(administrator.sql(server, statement).await);
        }
        Self::read(&rows, None, has_source)
    }

    fn query(user: &str) -> String {
        format!(
            "SELECT @@version, @@port, @@read_only NOT IN ('0', 'OFF'), @@pid_file, (SELECT COUNT(*) FROM mysql.user WHERE User = {}), (SELECT COUNT(*) \
             FROM information_schema.SCHEMATA WHERE SCHEMA_NAME NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema'))",
            quote(user)
        )
    }

    /// `wanted_port` is that of a server that the host's own client program is to reach.
    fn read(rows: &str, wanted_port: Option<u16>, has_source: bool) -> Result<Self, String> {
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
        if wanted_port.is_some_and(|it| it.to_string() != port) {
            return Err(format!("the command mysql reaches another server, on port {port}"));
        }
        Ok(Self {
            version: (major, minor, patch),
            is_read_only: read_only != "0",
            has_source,
            has_account: accounts != "0",
            has_schemas: schemas != "0",
            pid_file: pid_file.into(),
        })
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

/// Gives each entry of the managers' account every privilege.
pub(super) async fn grant_all(
    administrator: &Administrator,
    primary: &Address,
    user: &str,
) -> Result<(), String> {
    let version = Found::by(administrator, primary, user).await?.version;
    let ask = format!("SELECT Host FROM mysql.user WHERE User = {}", quote(user));
    let entries = administrator.sql(primary, &ask).await?;
    let grants = entries.lines().map(|it| crate::adapters::mysql::grant_all(version, (user, it)));
    administrator.sql(primary, &grants.collect::<String>()).await.map(drop)
}

/// Creates the managers' account on the primary, and returns a sentence for each change. A new password is written to `file` first, so
/// that a repeated command finds it.
pub(super) async fn create(
    administrator: &Administrator,
    primary: &Address,
    account: (&str, &str),
    file: &Path,
    only_watches: bool,
) -> Result<Vec<String>, Failure> {
    let (host, name) = (&primary.host, format!("{}@{}", quote(account.0), quote(account.1)));
    let failed = |why: String| {
        Failure::refused(format!(
            "cannot create the managers' account on {host}: {why}\n{} Or create the account yourself, with the output of conclave \
             grants --all.",
            administrator.condition()
        ))
    };
    announce(&format!("Checking the accounts on {host}"));
    if let Administrator::Ssh(ssh) = administrator {
        ssh.check(host)?;
    }
    let found = Found::by(administrator, primary, account.0).await.map_err(failed)?;
    let refused = |why: String| {
        Err(Failure::refused(format!("the managers' account was not created: {why}")))
    };
    if found.has_source || found.is_read_only {
        return refused(format!("{host} is a replica or read-only; name the primary first"));
    }
    let ask = format!(
        "SELECT 1 FROM mysql.user WHERE User = {} AND Host = {}",
        quote(account.0),
        quote(account.1)
    );
    let is_new = administrator.sql(primary, &ask).await.map_err(failed)?.trim().is_empty();
    let mut changes = Vec::new();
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
        changes.push(format!("Wrote a new password for {} to {}.", account.0, file.display()));
    }
    let purposes = if only_watches { Purpose::WATCHING.into() } else { Purpose::granted(true) };
    let password = ask::password_file(file)?;
    let statements =
        crate::adapters::mysql::create_account(found.version, account, &password, &purposes);
    if let Err(why) = administrator.sql(primary, statements.expose_secret()).await {
        // An administrator may be able to create the account, and not to grant its privileges.
        if is_new {
            administrator.sql(primary, &format!("DROP USER {name}")).await.ok();
        }
        return Err(failed(why.replace(password.expose_secret(), "***")));
    }
    changes.push(match is_new {
        true => format!(
            "Created the MySQL account {name} on {host}. Replication copies it to the replicas."
        ),
        false => format!(
            "Granted the managers' privileges to the existing MySQL account {name} on {host}."
        ),
    });
    Ok(changes)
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
