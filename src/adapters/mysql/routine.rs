//! The statements of the routines. No failover runs them.

use conclave_core::{
    model::{Family, GtidMode, LogPoint, Mono, ServerFacts, Setting, Syntax},
    ports::{Place, PortError, SqlAction, Trouble},
};
use secrecy::{ExposeSecret, SecretString};

use super::{
    MysqlPort, MysqlSession,
    act::failed,
    dialect::{Dialect, Link, Terms, native_hash, quote},
    privilege::{self, Purpose, Release},
    reply::Named,
    wire::Wire,
};
use crate::clock::SystemClock;

/// The passwords that an account is to accept.
#[derive(Clone, Copy)]
pub(crate) enum Passwords<'a> {
    /// This one, and for now the account's second password too.
    Keep(&'a SecretString),
    /// Both. The account accepts only `old` so far.
    Add { old: &'a SecretString, new: &'a SecretString },
    /// This one alone. It is the account's first password already.
    Only(&'a SecretString),
}

/// The statements that give the managers' account every privilege on a server of this version.
pub(crate) fn grant_all(version: (u16, u16, u16), (user, host): (&str, &str)) -> String {
    privilege::statements(Release::of(version), &Purpose::granted(true), user, host)
}

/// The statements that create the managers' account on a server of this version.
pub(crate) fn create_account(
    version: (u16, u16, u16),
    (user, host): (&str, &str),
    password: &SecretString,
    purposes: &[Purpose],
) -> SecretString {
    let release = Release::of(version);
    let secret = match release {
        Release::MariaDb => format!("PASSWORD {}", quote(&native_hash(password))),
        _ => quote(password.expose_secret()),
    };
    let grants = privilege::statements(release, purposes, user, host);
    format!(
        "SET sql_mode = '';\nCREATE USER IF NOT EXISTS {}@{} IDENTIFIED BY {secret};\n{grants}",
        quote(user),
        quote(host)
    )
    .into()
}

impl MysqlSession {
    /// Runs a statement under the cluster's lock.
    pub(crate) async fn run(&mut self, sql: &str, deadline: Mono) -> Result<(), PortError> {
        self.known = None;
        let done = self.wire.run(sql, deadline).await;
        self.wire.target().cache().seldom.discard(conclave_core::ports::Clock::now(&SystemClock));
        done.map(drop).map_err(|fault| self.failed(&fault, sql))
    }

    /// A donor needs the plugin too.
    pub(crate) async fn install_clone(&mut self, deadline: Mono) -> Result<(), PortError> {
        let sql = vec![self.dialect.install_clone().to_owned()];
        self.install_plugins("install the clone plugin", sql, deadline).await
    }

    /// Adds to `gtid_purged`, and starts the receiver.
    pub(crate) async fn skip(
        &mut self,
        gtids: &conclave_core::model::GtidSet,
        channel: &str,
        deadline: Mono,
    ) -> Result<(), PortError> {
        if !gtids.is_empty() {
            let set = format!("SET GLOBAL gtid_purged = {}", quote(&format!("+{gtids}")));
            self.run(&set, deadline).await?;
        }
        self.run(&format!("START REPLICA IO_THREAD FOR CHANNEL {}", quote(channel)), deadline).await
    }

    /// Both threads stop for a moment, and the receiver fetches the rest of its relay log again.
    pub(crate) async fn use_auto_position(
        &mut self,
        channel: &str,
        deadline: Mono,
    ) -> Result<(), PortError> {
        let channel = format!("FOR CHANNEL {}", quote(channel));
        let change = format!(
            "STOP REPLICA {channel}; CHANGE REPLICATION SOURCE TO SOURCE_AUTO_POSITION = 1 {channel}"
        );
        let changed = self.run(&change, deadline).await;
        self.run(&format!("START REPLICA {channel}"), deadline).await.and(changed)
    }

    /// Commits no longer wait without a limit. With `keeps`, semi-sync stays on with MySQL's default timeout.
    pub(crate) async fn end_semi_sync(
        &mut self,
        facts: &ServerFacts,
        keeps: bool,
        deadline: Mono,
    ) -> Result<(), PortError> {
        let (syntax, Some(semi_sync)) = (Syntax::of(facts), &facts.semi_sync) else {
            return Ok(());
        };
        let all = [
            (semi_sync.has_source, "rpl_semi_sync_source_timeout", "10000"),
            (semi_sync.has_source && !keeps, "rpl_semi_sync_source_enabled", "OFF"),
            (semi_sync.has_replica && !keeps, "rpl_semi_sync_replica_enabled", "OFF"),
        ];
        for (_, name, value) in all.into_iter().filter(|it| it.0) {
            self.run(&format!("SET GLOBAL {} = {value}", syntax.name(name)), deadline).await?;
        }
        // The receiver keeps acknowledging, and keeps both plugins in use, until it reconnects.
        if let Some(link) = facts.replica.as_ref().filter(|_| {
            facts.replica_is_running() && semi_sync.replica_active && !keeps && facts.has_persist()
        }) {
            self.run(&format!("STOP REPLICA IO_THREAD FOR CHANNEL {0}; START REPLICA IO_THREAD FOR CHANNEL {0}", quote(&link.options.channel)), deadline).await?;
        }
        Ok(())
    }

    /// Creates a replication account on a replica, outside its binlog.
    pub(crate) async fn make_local_account(
        &mut self,
        account: &str,
        deadline: Mono,
    ) -> Result<(), PortError> {
        let (password, what) = (
            self.shared.password(&self.place.cluster, account)?,
            format!("create the account {account}"),
        );
        let terms = Terms { link: &Link::default(), password: Some(&password) };
        let sql =
            self.dialect.statement(&SqlAction::MakeAccount { account: account.into() }, &terms);
        let sql =
            sql.ok_or_else(|| PortError::not_done(Trouble::Local, format!("{what} by hand")))?;
        let was_super = self.dialect != Dialect::MariaDb && self.let_go(&what, deadline).await?;
        let made = self.wire.run(&format!("SET SESSION sql_log_bin = 0; {sql}"), deadline).await;
        if was_super {
            self.run("SET GLOBAL super_read_only = ON", deadline).await?;
        }
        self.run("SET SESSION sql_log_bin = 1", deadline).await?;
        made.map(drop)
            .map_err(|fault| failed(&fault, &what, &self.wire.target().label, Some(&password)))
    }

    /// Forgets the persisted values that only work under the managers. A primary then boots writable, and a replica starts
    /// its replication. `boots_read_only`: the server's own option files may switch `read_only` on.
    pub(crate) async fn reset_persisted(
        &mut self,
        facts: &ServerFacts,
        (keeps_semi_sync, boots_read_only): (bool, bool),
        deadline: Mono,
    ) -> Result<(), PortError> {
        use Setting::{
            SkipReplicaStart, SourceOff, StopTimeout, SyncRelayLog, Timeout, WaitNoReplica,
            WaitPoint,
        };
        let settings = [
            SkipReplicaStart,
            SourceOff,
            StopTimeout,
            SyncRelayLog,
            Timeout,
            WaitNoReplica,
            WaitPoint,
        ];
        let names = settings
            .into_iter()
            .flat_map(Setting::variables)
            .filter(|(name, _)| !keeps_semi_sync || !name.starts_with("rpl_semi_sync"))
            .map(|(name, _)| Syntax::of(facts).name(name));
        let mut all: Vec<String> = names
            .chain(["skip_slave_start"])
            .map(|it| format!("RESET PERSIST IF EXISTS {it}"))
            .collect();
        let read_only = match (facts.is_writable(), boots_read_only) {
            (true, true) => "SET PERSIST_ONLY read_only = OFF, PERSIST_ONLY super_read_only = OFF",
            (true, false) => {
                "RESET PERSIST IF EXISTS read_only; RESET PERSIST IF EXISTS super_read_only"
            }
            // A persisted `super_read_only` would make an upgrade of Debian's package hang.
            (false, _) => {
                "SET PERSIST_ONLY read_only = ON; RESET PERSIST IF EXISTS super_read_only"
            }
        };
        all.push(read_only.into());
        self.run(&all.join("; "), deadline).await
    }

    /// Uninstalls these plugins, which no option file names.
    pub(crate) async fn uninstall(
        &mut self,
        plugins: &[String],
        deadline: Mono,
    ) -> Result<(), PortError> {
        let all = plugins.iter().map(|it| format!("UNINSTALL PLUGIN {it}")).collect();
        self.install_plugins("uninstall the plugins", all, deadline).await
    }
}

impl MysqlPort {
    /// The first column of each row.
    async fn texts(
        &self,
        place: &Place,
        sql: &str,
        deadline: Mono,
    ) -> Result<Vec<String>, PortError> {
        self.rows(place, sql, |row| row.first(), deadline).await
    }

    async fn is_true(&self, place: &Place, sql: &str, deadline: Mono) -> Result<bool, PortError> {
        Ok(self.texts(place, sql, deadline).await? == ["1"])
    }

    /// `gtid_mode`, and whether `enforce_gtid_consistency` is `ON`.
    pub(crate) async fn gtid_mode(
        &self,
        place: &Place,
        deadline: Mono,
    ) -> Result<(GtidMode, bool), PortError> {
        use GtidMode::{Off, OffPermissive, On, OnPermissive};
        let found = self
            .texts(place, "SELECT @@gtid_mode; SELECT @@enforce_gtid_consistency", deadline)
            .await?;
        let is = |at: usize, word: &str| found.get(at).is_some_and(|it| it == word);
        Ok((
            [OffPermissive, OnPermissive, On]
                .into_iter()
                .find(|it| is(0, it.as_str()))
                .unwrap_or(Off),
            is(1, "ON"),
        ))
    }

    /// The errors that statements would get under `enforce_gtid_consistency = ON`, among those that have run under `WARN`.
    pub(crate) async fn unsafe_for_gtids(
        &self,
        place: &Place,
        deadline: Mono,
    ) -> Result<Vec<String>, PortError> {
        let sql = "SELECT CONCAT(SUM_ERROR_RAISED, ' x ', ERROR_NAME) FROM performance_schema.events_errors_summary_global_by_error \
            WHERE ERROR_NAME LIKE '%GTID_UNSAFE%' AND SUM_ERROR_RAISED > 0 \
            UNION SELECT 'unknown, because performance_schema is OFF' FROM DUAL WHERE NOT @@performance_schema \
            UNION SELECT 'unknown, because performance_schema_error_size is 0 or the instrument error is disabled' FROM DUAL \
            WHERE @@performance_schema AND (@@performance_schema_error_size = 0 OR NOT EXISTS \
            (SELECT 1 FROM performance_schema.setup_instruments WHERE NAME = 'error' AND ENABLED = 'YES'))";
        self.texts(place, sql, deadline).await
    }

    pub(crate) async fn has_anonymous_transactions(
        &self,
        place: &Place,
        deadline: Mono,
    ) -> Result<bool, PortError> {
        let sql = "SELECT VARIABLE_VALUE = 0 FROM performance_schema.global_status WHERE VARIABLE_NAME = 'Ongoing_anonymous_transaction_count'";
        Ok(!self.is_true(place, sql, deadline).await?)
    }

    /// The end of the server's binary log.
    pub(crate) async fn binlog_end(
        &self,
        place: &Place,
        deadline: Mono,
    ) -> Result<LogPoint, PortError> {
        let read = |row: Named<'_>| {
            Ok(LogPoint { file: row.text("Log_name")?, position: row.value("File_size")? })
        };
        let last = self.rows(place, "SHOW BINARY LOGS", read, deadline).await?.pop();
        last.ok_or_else(|| {
            PortError::not_done(
                Trouble::Answered,
                format!("{} has no binary log", place.server.name),
            )
        })
    }

    /// A replica's source, and its applied position in that source's binary log. Unlike a probe, this works in every `gtid_mode`.
    pub(crate) async fn applied(
        &self,
        place: &Place,
        deadline: Mono,
    ) -> Result<Option<(String, u16, LogPoint)>, PortError> {
        let read = |row: Named<'_>| {
            let text = |name: &str| {
                row.text(name).or_else(|_| row.text(&name.replace("Source", "Master")))
            };
            let position =
                super::reply::parse("Exec_Source_Log_Pos", &text("Exec_Source_Log_Pos")?)?;
            let port = super::reply::parse("Source_Port", &text("Source_Port")?)?;
            Ok((
                text("Source_Host")?,
                port,
                LogPoint { file: text("Relay_Source_Log_File")?, position },
            ))
        };
        Ok(self.rows(place, "SHOW REPLICA STATUS", read, deadline).await?.into_iter().next())
    }

    /// Whether a stopped MariaDB replica's `gtid_slave_pos` names the transactions up to its position in the source's binary log.
    pub(crate) async fn has_true_gtid_position(
        &self,
        replica: &Place,
        source: &Place,
        deadline: Mono,
    ) -> Result<bool, PortError> {
        let Some((_, _, at)) = self.applied(replica, deadline).await? else { return Ok(false) };
        let ask = format!(
            "SELECT IFNULL(BINLOG_GTID_POS({}, {}), 'unknown')",
            quote(&at.file),
            at.position
        );
        let wanted = self.texts(source, &ask, deadline).await?.concat();
        let found = self.texts(replica, "SELECT @@gtid_slave_pos", deadline).await?.concat();
        Ok(wanted.split(',').collect::<std::collections::BTreeSet<_>>()
            == found.split(',').collect())
    }

    /// The semi-sync and clone plugins that the server has loaded.
    pub(crate) async fn plugins(
        &self,
        place: &Place,
        deadline: Mono,
    ) -> Result<Vec<String>, PortError> {
        let sql = "SELECT PLUGIN_NAME FROM information_schema.plugins WHERE PLUGIN_LIBRARY IS NOT NULL \
            AND PLUGIN_STATUS <> 'DELETED' AND (PLUGIN_NAME = 'clone' OR PLUGIN_NAME LIKE 'rpl_semi_sync%')";
        self.texts(place, sql, deadline).await
    }

    /// The hosts of the accounts of this name that have two passwords.
    pub(crate) async fn hosts_with_two_passwords(
        &self,
        place: &Place,
        (user, family): (&str, Family),
        deadline: Mono,
    ) -> Result<Vec<String>, PortError> {
        let rows = match family {
            Family::Mysql => {
                "mysql.user WHERE JSON_CONTAINS_PATH(User_attributes, 'one', '$.additional_password')"
            }
            Family::MariaDb => "mysql.global_priv WHERE JSON_LENGTH(Priv, '$.auth_or') > 1",
        };
        self.texts(place, &format!("SELECT Host FROM {rows} AND User = {}", quote(user)), deadline)
            .await
    }

    /// `'user'@'host'` for each account of this name.
    pub(crate) async fn accounts(
        &self,
        place: &Place,
        user: &str,
        deadline: Mono,
    ) -> Result<Vec<String>, PortError> {
        let hosts = self
            .texts(
                place,
                &format!("SELECT Host FROM mysql.user WHERE User = {}", quote(user)),
                deadline,
            )
            .await?;
        Ok(hosts.iter().map(|host| format!("{}@{}", quote(user), quote(host))).collect())
    }

    /// Changes the passwords of these accounts on the primary. A replica may lack one of those accounts.
    /// **Source:** MySQL manual, "Dual Password Support"; MariaDB manual, "ALTER USER".
    pub(crate) async fn set_passwords(
        &self,
        primary: &Place,
        (user, hosts, family): (&str, &[String], Family),
        wanted: Passwords<'_>,
        deadline: Mono,
    ) -> Result<(), PortError> {
        let native =
            |it: &SecretString| format!("mysql_native_password USING {}", quote(&native_hash(it)));
        let (clause, secret) = match (family, wanted) {
            (Family::Mysql, Passwords::Keep(it)) => {
                (format!("IDENTIFIED BY {}", quote(it.expose_secret())), it)
            }
            (Family::Mysql, Passwords::Add { new, .. }) => (
                format!("IDENTIFIED BY {} RETAIN CURRENT PASSWORD", quote(new.expose_secret())),
                new,
            ),
            (Family::Mysql, Passwords::Only(it)) => ("DISCARD OLD PASSWORD".to_owned(), it),
            (Family::MariaDb, Passwords::Keep(_)) => return Ok(()),
            (Family::MariaDb, Passwords::Add { old, new }) => {
                (format!("IDENTIFIED VIA {} OR {}", native(old), native(new)), new)
            }
            (Family::MariaDb, Passwords::Only(it)) => {
                (format!("IDENTIFIED VIA {}", native(it)), it)
            }
        };
        let all: Vec<String> =
            hosts.iter().map(|host| format!("{}@{} {clause}", quote(user), quote(host))).collect();
        let what = format!("change the password of {user}");
        self.write(
            primary,
            (&what, &format!("ALTER USER IF EXISTS {}", all.join(", "))),
            Some(secret),
            deadline,
        )
        .await
    }

    /// Logs in with a password that the manager does not use yet.
    pub(crate) async fn try_password(
        &self,
        place: &Place,
        (user, password): (&str, &SecretString),
        deadline: Mono,
    ) -> Result<(), PortError> {
        self.shared
            .try_account(
                &place.cluster,
                (&place.server.host, place.server.port),
                user,
                password,
                deadline,
            )
            .await
    }

    pub(crate) async fn drop_schema(
        &self,
        primary: &Place,
        deadline: Mono,
    ) -> Result<(), PortError> {
        self.write(
            primary,
            ("drop the schema conclave", "DROP DATABASE IF EXISTS conclave"),
            None,
            deadline,
        )
        .await
    }

    pub(crate) async fn drop_account(
        &self,
        primary: &Place,
        account: &str,
        deadline: Mono,
    ) -> Result<(), PortError> {
        let all = self.accounts(primary, account, deadline).await?;
        if all.is_empty() {
            return Ok(());
        }
        let (what, sql) = (
            format!("drop the account {account}"),
            format!("DROP USER IF EXISTS {}", all.join(", ")),
        );
        self.write(primary, (&what, &sql), None, deadline).await
    }

    /// Runs a statement that replicates. MariaDB's `read_only` does not stop the managers' account, so it is checked first.
    async fn write(
        &self,
        primary: &Place,
        (what, sql): (&str, &str),
        secret: Option<&SecretString>,
        deadline: Mono,
    ) -> Result<(), PortError> {
        let target = self.shared.target(primary)?;
        let fail = |fault| failed(&fault, what, &target.label, secret);
        let mut wire = Wire::open(&target, deadline).await.map_err(fail)?;
        let guard = match Dialect::of(wire.version()) {
            Ok(Dialect::MariaDb) => {
                "IF @@read_only NOT IN ('0', 'OFF') THEN SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'the server is read-only'; END IF; "
            }
            _ => "",
        };
        let done = wire.run(&format!("{guard}{sql}"), deadline).await;
        wire.close(deadline).await;
        done.map(drop).map_err(fail)
    }
}
