//! Audits a server: asks what would be in the way of a failover's steps. It changes nothing.

use std::collections::{BTreeMap, BTreeSet};

use conclave_core::{
    model::{Account, Blockage, Duties, Files, Lock, LockKind, Mono, Password, Setup},
    ports::{Place, PortError},
};
use mysql_async::Row;
use secrecy::ExposeSecret;
use sha2::{Digest, Sha256};

use super::{
    MysqlPort, Shared,
    dialect::{Dialect, audit, rehearsal},
    fault::{DENIED, DENIED_OR_MISSING, Fault},
    password, past,
    privilege::{self, Release},
    read,
    reply::{Named, Odd},
    wire::{Wire, if_granted, optional},
};
use crate::contain::Unpoisoned;

/// The server has no free connection.
pub(super) const TOO_MANY_CONNECTIONS: u16 = 1040;

/// The error of a server whose event scheduler cannot be used.
const NO_EVENTS: u16 = 1577;

/// A source searches about 200 MB of its binary log per second before it sends a replica the first event.
const LARGE_BINLOG: u64 = 16 << 20;

/// A server's word on where it runs. It holds a connection open, by which its host can be recognised.
pub struct Whereabouts {
    /// Its files, as the server names them.
    pub files: Files,
    /// `@@server_uuid`; empty if the release has none.
    pub uuid: String,
    /// The server's port.
    pub port: u16,
    /// The other port of the open connection, as the server sees it.
    pub peer_port: u16,
    /// The release boots read-only only with `super_read_only`.
    pub(crate) needs_super_read_only: bool,
    /// Empty if the server has none.
    pub(crate) init_file: String,
    _wire: Wire,
}

impl MysqlPort {
    /// A probe without the channel's options and the start-up settings. It reads no table.
    pub(crate) async fn look_without_tables(
        &self,
        place: &Place,
        deadline: Mono,
    ) -> Result<conclave_core::model::ServerFacts, PortError> {
        let asked = self.shared.borrow(place, deadline, async |wire| {
            let mut facts = read::Eye::tableless().look(wire, deadline).await?;
            facts.conditions.is_tableless = true;
            Ok(facts)
        });
        asked.await?.map_err(|fault| fault.not_done(&format!("probe {}", place.server.host)))
    }

    /// What keeps a server from committing or applying at this moment.
    ///
    /// # Errors
    /// The server did not answer.
    pub async fn blockages(
        &self,
        place: &Place,
        deadline: Mono,
    ) -> Result<Vec<Blockage>, PortError> {
        let asked =
            self.shared.borrow(place, deadline, async |wire| blockages(wire, deadline).await);
        match asked.await? {
            Err(fault) if fault.code() == Some(TOO_MANY_CONNECTIONS) => {
                Ok(vec![Blockage::Connections])
            }
            other => other.map_err(|fault| fault.not_done(&format!("audit {}", place.server.name))),
        }
    }

    /// The managers' privileges on a server, its entries of these replication accounts, and its events.
    ///
    /// # Errors
    /// The server did not answer.
    pub async fn setup(
        &self,
        place: &Place,
        accounts: &BTreeSet<&str>,
        deadline: Mono,
    ) -> Result<Setup, PortError> {
        let asked = self.shared.borrow(place, deadline, async |wire| {
            let grants = wire.run("SHOW GRANTS", deadline).await?;
            let lines = grants.iter().flatten().map(|row| Named(row).first());
            let lines: Vec<String> = lines.collect::<Result<_, _>>().map_err(odd)?;
            let lacking = privilege::lacking(Release::of(wire.version()), &lines);
            let users =
                optional(wire, &audit::ask_accounts(accounts.iter().copied()), DENIED, deadline)
                    .await?;
            let events =
                optional(wire, audit::ASK_EVENTS, &[DENIED, &[NO_EVENTS]].concat(), deadline)
                    .await?;
            // Without that privilege the list is empty, and no error says so.
            let duties = events.filter(|_| !lacking.contains("EVENT")).map(|sets| duties(&sets));
            let mut settings = settings(wire, deadline).await?;
            wire.target().cache().size().accounts = settings.users.len() as u64;
            settings.lacking_for_copy =
                privilege::lacking_for_copy(Release::of(wire.version()), &lines);
            if matches!(Dialect::of(wire.version()), Ok(Dialect::Mysql8 { .. }))
                && privilege::sees_roles(&lines)
            {
                let found = optional(wire, audit::ASK_PRIVILEGED_CLIENTS, DENIED, deadline).await?;
                settings.privileged_clients = found.map(|sets| firsts(set(&sets, 0)));
            }
            let locked = locked_on_mariadb(wire, deadline).await?;
            let privileged = privileged(wire, deadline).await?;
            add_binlog(wire, &mut settings, deadline).await?;
            add_prepared(wire, &mut settings, deadline).await?;
            Ok((lacking, (users, locked, privileged), duties.transpose().map_err(odd)?, settings))
        });
        let failed = |fault: Fault| fault.not_done(&format!("audit {}", place.server.name));
        let (lacking, (users, locked, privileged), duties, settings) =
            asked.await?.map_err(failed)?;
        let limited = users.iter().flatten().flatten().filter(|row| has_limit(row));
        let limited = limited.filter_map(|row| Named(row).text("User").ok()).collect();
        let mut accounts = match users {
            Some(sets) => {
                Some(self.shared.accounts(place, &sets).await.map_err(odd).map_err(failed)?)
            }
            None => None,
        };
        for account in accounts.iter_mut().flatten() {
            account.is_locked |= locked.contains(&(account.user.clone(), account.host.clone()));
        }
        let rotated =
            self.rotated(place, accounts.as_deref().unwrap_or_default(), deadline).await?;
        Ok(Setup { lacking, accounts, duties, privileged, rotated, limited, ..settings })
    }

    /// See [`Setup::rotated`].
    async fn rotated(
        &self,
        place: &Place,
        accounts: &[Account],
        deadline: Mono,
    ) -> Result<BTreeSet<String>, PortError> {
        let is_wrong = |user: &String| {
            let mut entries = accounts.iter().filter(|it| it.user == *user).peekable();
            entries.peek().is_some() && entries.all(|it| it.password == Password::Wrong)
        };
        if !accounts.iter().any(|it| is_wrong(&it.user)) {
            return Ok(BTreeSet::new());
        }
        let asked = self.shared.borrow(place, deadline, async |wire| {
            let ask = rehearsal::ask_rotated(Release::of(wire.version()) == Release::MariaDb);
            if_granted(wire, &ask, deadline).await
        });
        let rows = asked
            .await?
            .map_err(|fault| fault.not_done(&format!("audit {}", place.server.name)))?;
        let users = rows.iter().filter_map(|row| Named(row).text("User").ok());
        Ok(users.filter(is_wrong).collect())
    }

    /// Asks a server where it runs.
    ///
    /// # Errors
    /// The server did not answer.
    pub async fn whereabouts(
        &self,
        place: &Place,
        deadline: Mono,
    ) -> Result<Whereabouts, PortError> {
        let target = self.shared.target(place)?;
        let failed =
            |fault: Fault| fault.not_done(&format!("read the file paths of {}", target.label));
        let mut wire = Wire::open(&target, deadline).await.map_err(failed)?;
        let sets = wire.run(audit::ASK_FILES, deadline).await.map_err(failed)?;
        let mut variables = variables(set(&sets, 0)).map_err(odd).map_err(failed)?;
        let mut take = |name: &str| variables.remove(name).filter(|value| !value.is_empty());
        let peer =
            set(&sets, 1).first().and_then(|row| Named(row).text("peer").ok()).unwrap_or_default();
        let data_dir = take("datadir").unwrap_or_default().trim_end_matches('/').to_owned();
        Ok(Whereabouts {
            files: Files {
                data_dir,
                log_bin: take("log_bin_basename"),
                pid_file: take("pid_file"),
            },
            uuid: take("server_uuid").unwrap_or_default(),
            port: take("port").and_then(|port| port.parse().ok()).unwrap_or_default(),
            peer_port: peer
                .rsplit(':')
                .next()
                .and_then(|port| port.parse().ok())
                .unwrap_or_default(),
            needs_super_read_only: matches!(
                Dialect::of(wire.version()),
                Ok(Dialect::Mysql8 { .. })
            ),
            init_file: take("init_file").unwrap_or_default(),
            _wire: wire,
        })
    }
}

impl Shared {
    /// Lends an idle connection, or else a new one.
    pub(super) async fn borrow<T>(
        &self,
        place: &Place,
        deadline: Mono,
        ask: impl AsyncFnOnce(&mut Wire) -> Result<T, Fault>,
    ) -> Result<Result<T, Fault>, PortError> {
        let (mut wire, eye) = match self.take_idle(place) {
            Some(idle) => (idle.wire, idle.eye),
            None => match Wire::open(&self.target(place)?, deadline).await {
                Ok(wire) => (wire, Default::default()),
                Err(fault) => return Ok(Err(fault)),
            },
        };
        let answer = ask(&mut wire).await;
        self.put_idle(place, wire, eye);
        Ok(answer)
    }

    /// Reads rows of `mysql.user`, and notes the accounts for which this manager's password is wrong.
    pub(super) async fn accounts(
        &self,
        place: &Place,
        sets: &[Vec<Row>],
    ) -> Result<Vec<Account>, Odd> {
        let mut out = Vec::new();
        for row in set(sets, 0).iter().map(Named) {
            let is = |column: &str| row.text(column).is_ok_and(|value| value == "Y");
            let user = row.text("User")?;
            let hash =
                ["authentication_string", "Password"].into_iter().map(|column| row.bytes(column));
            let hash = hash.into_iter().find(|hash| !hash.is_empty()).unwrap_or_default();
            // While a password is rotated, the account has a second one.
            let has_two =
                row.text("User_attributes").is_ok_and(|it| it.contains("additional_password"));
            out.push(Account {
                host: row.text("Host")?,
                may_replicate: is("Repl_slave_priv"),
                is_locked: is("account_locked"),
                is_expired: is("password_expired"),
                needs_tls: !row.text("ssl_type")?.is_empty(),
                password: match self.compare(place, &user, hash).await {
                    Password::Wrong if has_two => Password::Unknown,
                    other => other,
                },
                user,
            });
        }
        let server = &place.server;
        let mut wrong = self.wrong_passwords.lock().unpoisoned();
        for user in out.iter().map(|account| &account.user) {
            let key = (place.cluster.clone(), user.clone(), server.host.clone(), server.port);
            match out.iter().filter(|it| it.user == *user).all(|it| it.password == Password::Wrong)
            {
                true => wrong.insert(key),
                false => wrong.remove(&key),
            };
        }
        Ok(out)
    }

    /// A hash takes milliseconds by design, so each is computed once, and beside the runtime's threads.
    async fn compare(&self, place: &Place, user: &str, hash: Vec<u8>) -> Password {
        let Some(secret) = self.secrets.mysql_password(&place.cluster, user) else {
            return Password::Unknown;
        };
        // The secrets may change while the manager runs.
        let digest = Sha256::new_with_prefix(&hash).chain_update(secret.expose_secret()).finalize();
        let key = (place.cluster.clone(), user.to_owned(), digest.to_vec());
        let mut known = self.hashes.lock().await;
        if let Some(found) = known.get(&key) {
            return *found;
        }
        let compare = move || password::compare(secret.expose_secret().as_bytes(), &hash);
        *known
            .entry(key)
            .or_insert(tokio::task::spawn_blocking(compare).await.unwrap_or(Password::Unknown))
    }
}

async fn blockages(wire: &mut Wire, deadline: Mono) -> Result<Vec<Blockage>, Fault> {
    match all_blockages(wire, deadline).await {
        // The server answers, and cannot run a query. A hanging commit must stay a finding then.
        Err(fault) if fault.code().is_some() => {
            let sets = wire.run(audit::ASK_SESSIONS, deadline).await.unwrap_or_default();
            Some(audit::waits(set(&sets, 0)).map_err(odd)?).filter(|it| !it.is_empty()).ok_or(fault)
        }
        found => found,
    }
}

async fn all_blockages(wire: &mut Wire, deadline: Mono) -> Result<Vec<Blockage>, Fault> {
    let sets = wire.run(&audit::ask_activity(), deadline).await?;
    let state = set(&sets, 0)
        .first()
        .map(Named)
        .ok_or_else(|| Fault::Odd("the server returned no connection counts".into()))?;
    let mut out = audit::waits(set(&sets, 0)).map_err(odd)?;
    let connections = audit::connections(set(&sets, 0)).map_err(odd)?;
    wire.target().cache().size().connections = connections;
    if connections >= state.value("most").map_err(odd)? {
        out.push(Blockage::Connections);
    }
    let lists_locks = matches!(Release::of(wire.version()), Release::Mysql84 | Release::Mysql80);
    let listed = match lists_locks && state.flag("is_instrumented").map_err(odd)? {
        true => optional(wire, audit::ASK_LOCKS, DENIED, deadline).await?,
        false => None,
    };
    match listed {
        Some(sets) => out.extend(audit::locks(set(&sets, 0)).map_err(odd)?),
        None if read::is_read_locked(wire, deadline).await? => {
            out.push(Blockage::Locked { lock: Lock { kind: LockKind::GlobalRead, holder: None } });
        }
        None => {}
    }
    if state.flag("read_only").map_err(odd)? {
        let waiting = if_granted(wire, audit::ASK_ROW_LOCKS, deadline).await?;
        out.extend(waiting.first().map(|_| Blockage::Applier { state: "LOCK WAIT".into() }));
    }
    Ok(out)
}

/// The part of a setup that follows from the variables, the channel options and the plugins.
async fn settings(wire: &mut Wire, deadline: Mono) -> Result<Setup, Fault> {
    let mut variables =
        variables(set(&wire.run(&audit::ask_settings(), deadline).await?, 0)).map_err(odd)?;
    if variables.is_empty() {
        return Err(Fault::Odd("SHOW GLOBAL VARIABLES has returned no row".into()));
    }
    let status = if_granted(wire, audit::ASK_STATES, deadline).await?;
    variables.extend(self::variables(&status).map_err(odd)?);
    let days = variables
        .get(Setup::CERTIFICATE_END)
        .and_then(|it| super::certificate::days_left(it, chrono::Utc::now().timestamp()))
        .filter(|it| *it <= Setup::CERTIFICATE_NOTICE);
    variables.extend(days.map(|it| (Setup::CERTIFICATE_DAYS.into(), it.to_string())));
    if matches!(Dialect::of(wire.version()), Ok(Dialect::Mysql8 { .. })) {
        for row in &if_granted(wire, audit::ASK_CHANNEL_OPTIONS, deadline).await? {
            let names = row.columns_ref().iter().map(|it| it.name_str().into_owned());
            let values =
                names.filter_map(|name| Named(row).text(&name).ok().map(|value| (name, value)));
            variables.extend(values.filter(|(_, value)| !matches!(value.as_str(), "" | "0")));
        }
    }
    let zones = firsts(set(&wire.run(audit::ASK_NAMED_ZONES, deadline).await?, 0));
    variables.extend(zones.into_iter().map(|it| (Setup::NAMED_ZONES.into(), it)));
    let is = |name: &str, value: &str| variables.get(name).map(|found| found == value);
    Ok(Setup {
        logs_statements: is("binlog_format", "STATEMENT"),
        is_scheduler_disabled: is("event_scheduler", "DISABLED") == Some(true),
        users: firsts(&if_granted(wire, audit::ASK_USERS, deadline).await?),
        unloaded_plugins: firsts(&if_granted(wire, audit::ASK_UNLOADED_PLUGINS, deadline).await?),
        variables,
        ..Setup::default()
    })
}

/// The values of the first column.
fn firsts(rows: &[Row]) -> BTreeSet<String> {
    rows.iter().filter_map(|row| Named(row).first().ok()).collect()
}

/// Adds the state of the current binary log file, and the binlog filters. They stay empty without the privilege.
async fn add_binlog(wire: &mut Wire, setup: &mut Setup, deadline: Mono) -> Result<(), Fault> {
    let Ok(dialect) = Dialect::of(wire.version()) else { return Ok(()) };
    let sets =
        optional(wire, dialect.ask_log_status(), DENIED, deadline).await?.unwrap_or_default();
    let row = set(&sets, 0).first();
    setup.has_large_binlog =
        row.and_then(|it| Named(it).value("Position").ok()) > Some(LARGE_BINLOG);
    let number: Option<u64> =
        row.and_then(|it| Named(it).text("File").ok()?.rsplit('.').next()?.parse().ok());
    if number > Some(990_000) {
        setup.variables.insert(Setup::HIGH_BINLOG_NUMBER.into(), "ON".into());
    }
    setup.binlog_filters = dialect.binlog_filters(&sets).map_err(odd)?;
    Ok(())
}

/// See [`conclave_core::model::Traits::privileged`].
async fn privileged(wire: &mut Wire, deadline: Mono) -> Result<Option<BTreeSet<String>>, Fault> {
    let ask = Dialect::of(wire.version()).ok().and_then(|it| it.ask_privileged(wire.version()));
    let Some(ask) = ask else { return Ok(None) };
    let accounts =
        |sets: Vec<Vec<Row>>| set(&sets, 0).iter().map(|row| Named(row).text("account")).collect();
    optional(wire, &ask, DENIED_OR_MISSING, deadline).await?.map(accounts).transpose().map_err(odd)
}

/// Adds [`Setup::started_at`] and [`Setup::prepared`] on MariaDB.
async fn add_prepared(wire: &mut Wire, setup: &mut Setup, deadline: Mono) -> Result<(), Fault> {
    if Release::of(wire.version()) != Release::MariaDb {
        return Ok(());
    }
    // A try fails if a new second begins during it.
    for _ in 0..2 {
        if wire.started_at.is_none() {
            wire.started_at = past::started_at(wire, deadline).await?;
        }
    }
    let rows = if_granted(wire, "XA RECOVER", deadline).await?;
    setup.started_at = wire.started_at;
    setup.prepared = rows.iter().filter_map(|row| row.get_opt("data")?.ok()).collect();
    Ok(())
}

/// The user and the host of each locked account. Empty on MySQL, whose `mysql.user` tells.
async fn locked_on_mariadb(
    wire: &mut Wire,
    deadline: Mono,
) -> Result<BTreeSet<(String, String)>, Fault> {
    if Release::of(wire.version()) != Release::MariaDb {
        return Ok(BTreeSet::new());
    }
    let rows = if_granted(wire, audit::ASK_LOCKED_ON_MARIADB, deadline).await?;
    let account = |row: Named<'_>| Ok((row.text("User")?, row.text("Host")?));
    rows.iter().map(Named).map(account).collect::<Result<_, Odd>>().map_err(odd)
}

/// Whether a row of `mysql.user` has a limit that a check's login would use up.
pub(super) fn has_limit(entry: &Row) -> bool {
    let is_unlimited = |column: &str| Named(entry).value::<i64>(column).is_ok_and(|most| most == 0);
    !["max_connections", "max_user_connections", "max_questions"].into_iter().all(is_unlimited)
}

/// The rows of `SHOW VARIABLES`.
fn variables(rows: &[Row]) -> Result<BTreeMap<String, String>, Odd> {
    rows.iter()
        .map(Named)
        .map(|row| Ok((row.text("Variable_name")?, row.maybe("Value")?.unwrap_or_default())))
        .collect()
}

fn duties(sets: &[Vec<Row>]) -> Result<Duties, Odd> {
    let enabled = audit::events(set(sets, 0))?.into_iter().filter(|listed| listed.is_enabled);
    let events: BTreeSet<_> = enabled.map(|listed| listed.event).collect();
    let is_on = set(sets, 1).first().map(|row| Named(row).flag("scheduler")).transpose()?;
    Ok(Duties {
        moved: Vec::new(),
        has_own_semi_sync: false,
        omitted_events: None,
        runs_scheduler: is_on == Some(true),
        events,
        channels: BTreeSet::new(),
    })
}

fn set(sets: &[Vec<Row>], at: usize) -> &[Row] {
    sets.get(at).map_or(&[], Vec::as_slice)
}

fn odd(odd: Odd) -> Fault {
    Fault::Odd(odd.0)
}
