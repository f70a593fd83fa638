//! Acting on a server over a locked session, one statement per act.

use std::{pin::pin, time::Duration};

use conclave_core::{
    model::{Applier, Channel, Family, Mono, Setting, StepId},
    ports::{PortError, Session, SqlAction, Trouble},
};
use mysql_async::Row;
use secrecy::{ExposeSecret, SecretString};
use tokio::time::timeout;

use super::{
    MysqlSession,
    action::{describe, row},
    dialect::{Dialect, Link, Terms, adjust, audit},
    fault::Fault,
    privilege::Release,
    reply::Named,
    wire::Wire,
};
use crate::adapters::names;

/// No such database, no such table.
const NO_TABLE: [u16; 2] = [1049, 1146];
/// The clone plugin is not loaded: its settings are not known.
pub(super) const UNKNOWN_VARIABLE: u16 = 1193;
/// The copy is complete, and the server stops, since nothing supervises it [ran].
const NOT_SUPERVISED: u16 = 3707;
pub(super) const MARKER_SETTINGS: &str =
    "SET SESSION lock_wait_timeout = 2, innodb_lock_wait_timeout = 2";

impl MysqlSession {
    pub(super) async fn carry_out(
        &mut self,
        action: &SqlAction,
        deadline: Mono,
    ) -> Result<(), PortError> {
        // Opened again it is before the lock goes, so that nobody who waits behind that is refused.
        if self.is_closing && *action != SqlAction::SetWritable {
            self.unlock(true, deadline).await?;
        }
        match action {
            SqlAction::WriteMarker { step } => return self.write_marker(*step, deadline).await,
            SqlAction::EndWaits => return self.end_waits(deadline).await,
            SqlAction::DropRescued if self.rescues_on_own_channel => {
                let dropped = self.wire.run(adjust::DROP_DEFAULT_CONNECTION, deadline).await;
                return dropped.map(drop).map_err(|fault| self.failed(&fault, &describe(action)));
            }
            SqlAction::Adjust { change } => return self.adjust(change, deadline).await,
            SqlAction::EnableEvents { duties } => {
                let enabled = self.enable_events(duties, deadline).await;
                return enabled.map_err(|fault| self.failed(&fault, &describe(action)));
            }
            SqlAction::ChangeChannel { change } => {
                return self.change_channel(change, deadline).await;
            }
            SqlAction::StopScheduler => {
                let stopped = self.wire.run(audit::STOP_SCHEDULER, deadline).await;
                return stopped.map(drop).map_err(|fault| self.failed(&fault, &describe(action)));
            }
            SqlAction::LockAccount { account } => {
                return self.lock_account(account, deadline).await;
            }
            SqlAction::UnlockAccount { account } => {
                return self.unlock_account(account, deadline).await;
            }
            SqlAction::MakeAccount { account } => {
                return self.make_account(action, account, deadline).await;
            }
            SqlAction::ChangeLink { host, port, account: Some(account), .. } => {
                self.try_account((host, *port), account, deadline).await?;
            }
            SqlAction::Clone { host, port, account, .. } => {
                // The copy brings the donor's accounts: this one has to be among them.
                let password = self.shared.admin_password(&self.place)?;
                self.shared
                    .try_account(&self.place.cluster, (host, *port), account, &password, deadline)
                    .await?;
            }
            SqlAction::Persist { setting: Setting::Plugins } => {
                // A server loads no plugin with the new names beside its twin with the old ones.
                let mut statements = Setting::Plugins.statements();
                if self.has_old_semi_sync(deadline).await? {
                    statements.iter_mut().for_each(|it| {
                        *it = it.replace("_source", "_master").replace("_replica", "_slave")
                    });
                }
                return self
                    .install_plugins("install the semi-sync plugins", statements, deadline)
                    .await;
            }
            _ => {}
        }
        let shared = self.shared.clone();
        let password = match row(action).account {
            Some(_) if matches!(action, SqlAction::Clone { .. }) => {
                Some(shared.admin_password(&self.place)?)
            }
            Some(_) if self.keeps_stored_password(action) => None,
            Some(account) => Some(shared.password(&self.place.cluster, account)?),
            None => None,
        };
        let label = self.wire.target().label.clone();
        let link = match &self.link {
            Some(link) => link.clone(),
            None if row(action).needs_channel => self.ask_link(deadline).await?,
            None => Link::default(),
        };
        let (action, link) = &self.beside_outside_channels(&self.without_name_server(action), link);
        let password = password.as_ref();
        let terms = Terms { link, password };
        let Some(sql) = self.dialect.statement(action, &terms) else {
            let why = format!(
                "{} on {label}: this server version has no statement for that",
                describe(action)
            );
            return Err(PortError::not_done(Trouble::Local, why));
        };
        // A repointed receiver keeps its channel and its heartbeat period.
        if matches!(action, SqlAction::ChangeSource { .. } | SqlAction::ForgetSource) {
            self.link = None;
        }
        let is_cut = *action == SqlAction::SetReadOnly && self.dialect.cuts_one_by_one();
        let mut done = if *action == SqlAction::StopApplier && self.eye.waits_for_rest {
            // Once it was told to stop, the coordinator of MySQL 5.6 ignores KILL for a minute.
            let refusal = Fault::Local(
                "the applier waits for the rest of a transaction, and KILL does not end it".into(),
            );
            self.kill_applier(refusal, deadline).await
        } else if *action == SqlAction::DropRescued && self.applies_only_rescued(deadline).await {
            self.stop_applier(&sql, deadline).await
        } else if *action == SqlAction::StopApplier {
            match self.stop_applier(&sql, deadline).await {
                Err(fault) if fault.code() == Some(LOCKED_FOR_BACKUP) => {
                    self.kill_applier(fault, deadline).await
                }
                other => other,
            }
        } else if is_cut {
            self.close_and_cut(&sql, deadline).await
        } else {
            self.wire.run(&sql, deadline).await
        };
        if done.as_ref().is_err_and(|fault| fault.code() == Some(UNKNOWN_VARIABLE))
            && let Some(sql) = self.dialect.by_old_names(action)
        {
            done = self.wire.run(&sql, deadline).await;
        }
        if matches!(action, SqlAction::Clone { .. }) {
            if done.as_ref().is_err_and(|fault| fault.code() == Some(UNKNOWN_VARIABLE)) {
                // A clone that keeps the old data runs under `super_read_only`, which forbids the installation.
                let install = vec![self.dialect.install_clone().to_owned()];
                self.install_plugins("load the clone plugin", install, deadline).await?;
                done = self.wire.run(&sql, deadline).await;
            }
            if done.as_ref().is_err_and(|fault| fault.code() == Some(NOT_SUPERVISED)) {
                return Ok(());
            }
        }
        match done {
            Ok(_) if self.is_closing => self.unlock(false, deadline).await,
            Ok(_) => Ok(()),
            Err(fault) if fault.is_denial() => {
                let needs = row(action).purpose.needs(Release::of(self.wire.version()));
                let mut error = failed(&fault, &describe(action), &label, password);
                error.why += &format!("; such statements need {needs} (conclave grants)");
                // A new global privilege counts from the next connection on.
                self.wire.take().close(deadline).await;
                Err(error)
            }
            Err(fault) => Err(failed(&fault, &describe(action), &label, password)),
        }
    }

    /// The link's stored password stays if this manager has none, or if its own would not work on the new source.
    fn keeps_stored_password(&self, action: &SqlAction) -> bool {
        let (SqlAction::ChangeSource { host, port, account, .. }
        | SqlAction::RepointReceiver { host, port, account }) = action
        else {
            return false;
        };
        if self.shared.password(&self.place.cluster, account).is_err() {
            return self.link_account.is_some();
        }
        let family = if self.dialect == Dialect::MariaDb { Family::MariaDb } else { Family::Mysql };
        let fault = self.shared.password_fault(&self.place.cluster, (host, *port), account, family);
        fault.is_some() && self.link_account.as_ref() == Some(account)
    }

    pub(super) async fn ask_link(&mut self, deadline: Mono) -> Result<Link, PortError> {
        self.look(deadline).await?;
        Ok(self.link.clone().unwrap_or_default())
    }

    /// While this host's name server fails, the replica's may fail too. The replica then gets its source's address,
    /// unless it compares the source's certificate with the name.
    fn without_name_server(&self, action: &SqlAction) -> SqlAction {
        let mut action = action.clone();
        let (host, verifies) = match &mut action {
            SqlAction::ChangeSource { host, options, .. } => {
                (Some(host), options.as_ref().is_some_and(|it| it.tls_verify))
            }
            SqlAction::RepointReceiver { host, .. } => (Some(host), false),
            _ => (None, false),
        };
        if let Some(host) = host.filter(|_| !verifies && !self.link_verifies_name)
            && let Some(address) = names::stand_in(host)
        {
            *host = address.to_string();
        }
        action
    }

    /// A server without a link gets one, and an outside channel may have the name that was meant for it.
    fn beside_outside_channels(&self, action: &SqlAction, link: Link) -> (SqlAction, Link) {
        let free = |name: &str| Channel::free_name(name, &self.outside).to_owned();
        let mut action = action.clone();
        if let SqlAction::ChangeSource { options: Some(options), .. } = &mut action {
            options.channel = free(&options.channel);
        }
        (action, Link { channel: free(&link.channel), ..link })
    }

    /// Over a connection of its own: on a primary without acknowledgements it waits, and a session
    /// that waits cannot be ended, so the lock must not be on it. The table is made only if it is
    /// missing, as making it is a transaction, too.
    async fn write_marker(&mut self, step: StepId, deadline: Mono) -> Result<(), PortError> {
        let target = self.wire.target().clone();
        let fail = |fault: Fault| failed(&fault, "write the marker row", &target.label, None);
        let mut wire = match Wire::open(&target, deadline).await {
            Ok(wire) => wire,
            Err(fault) => return Err(fault.not_done(&format!("connect to {}", target.label))),
        };
        let sql = format!("{MARKER_SETTINGS}; {}", self.dialect.write_marker(step));
        let mut written = wire.run(&sql, deadline).await;
        if written
            .as_ref()
            .is_err_and(|fault| fault.code().is_some_and(|code| NO_TABLE.contains(&code)))
        {
            for sql in self.dialect.make_marker() {
                wire.run(sql, deadline).await.map_err(fail)?;
            }
            written = wire.run(&sql, deadline).await;
        }
        written.map_err(fail)?;
        wire.close(deadline).await;
        Ok(())
    }
}

/// An applier that stops by itself does so within milliseconds; with half a transaction it waits 60 s
/// for the rest [ran]. Only one that has nothing left to apply is killed, by the server's own look.
const HALF: Duration = Duration::from_millis(100);

impl MysqlSession {
    /// Whether the only applier is that of the recovered transactions. A lost witness can leave it with half of one.
    async fn applies_only_rescued(&mut self, deadline: Mono) -> bool {
        matches!(self.dialect, super::dialect::Dialect::Mysql8 { .. })
            && self.eye.look(&mut self.wire, deadline).await.is_ok_and(|it| {
                it.conditions.outside_channels.is_empty()
                    && it.replica.is_none_or(|link| link.applier != Applier::On)
            })
    }

    /// Killed while its stop waits, it ends in 0.3 s, with an error that the next change of the source
    /// clears [ran]. The waiting session cannot say so itself; it holds the lock until it is through,
    /// and the server kills only as long as it does (safety invariant 6).
    async fn stop_applier(&mut self, sql: &str, deadline: Mono) -> Result<Vec<Vec<Row>>, Fault> {
        let target = self.wire.target().clone();
        let lock = format!("conclave.{}", self.place.cluster);
        let kill = self.dialect.kill_idle_applier(&lock, self.wire.id());
        let mut stop = pin!(self.wire.run(sql, deadline));
        loop {
            if let Ok(done) = timeout(HALF, &mut stop).await {
                return done;
            }
            let killed = async {
                let mut wire = Wire::open(&target, deadline).await?;
                wire.run(&kill, deadline).await?;
                wire.close(deadline).await;
                Ok::<(), Fault>(())
            };
            if let Err(fault) = killed.await {
                // It may have ended meanwhile, or still be at work; if not, the stop's own end tells.
                let what = format!("kill the waiting applier of {}", target.label);
                tracing::info!("{}", fault.not_done(&what));
            }
        }
    }
}

/// `LOCK INSTANCE FOR BACKUP` forbids stopping the applier.
const LOCKED_FOR_BACKUP: u16 = 3857;

impl MysqlSession {
    /// Ends an idle applier that the server would not stop. A backup lock does not forbid `KILL`. Returns `refusal` if
    /// the applier still runs after half a second; after half a transaction, at the deadline, as that is rolled back first.
    async fn kill_applier(
        &mut self,
        refusal: Fault,
        deadline: Mono,
    ) -> Result<Vec<Vec<Row>>, Fault> {
        let lock = format!("conclave.{}", self.place.cluster);
        let kill = self.dialect.kill_idle_applier(&lock, self.wire.id());
        let tries = if self.eye.waits_for_rest { 1000 } else { 50 };
        for _ in 0..tries {
            match self.wire.run(&kill, deadline).await {
                Err(fault) if fault.code() != Some(NO_THREAD) => return Err(fault),
                Ok(_) | Err(_) => tokio::time::sleep(Duration::from_millis(10)).await,
            }
            let facts = self.eye.look(&mut self.wire, deadline).await?;
            if facts.replica.is_none_or(|replica| replica.applier != Applier::On) {
                return Ok(Vec::new());
            }
        }
        Err(refusal)
    }
}

/// The plugin is installed already.
const IS_THERE: u16 = 1125;
/// `mysql.plugin` has a row for a plugin that is not loaded, as after the load of a full dump. Older releases report the duplicate key.
const IS_LISTED: [u16; 2] = [3883, 1062];

/// The thread to be ended has ended by itself.
const NO_THREAD: u16 = 1094;

impl MysqlSession {
    /// First the lock, then the end of its connections: none can follow.
    async fn lock_account(&mut self, account: &str, deadline: Mono) -> Result<(), PortError> {
        self.alter(account, true, deadline).await?;
        self.end_connections(account, deadline).await
    }

    /// The statement waits for acknowledgements, so it has a connection of its own.
    pub(super) async fn lock_everywhere(
        &mut self,
        account: &str,
        deadline: Mono,
    ) -> Result<(), PortError> {
        let what = format!("lock account {account}");
        let hosts = self.column(&self.dialect.ask_hosts(account), "host", &what, deadline).await?;
        if !hosts.is_empty() {
            let mut wire = Wire::open(self.wire.target(), deadline)
                .await
                .map_err(|fault| self.failed(&fault, &what))?;
            let locked =
                wire.run(&super::dialect::adjust::lock_everywhere(account, &hosts), deadline).await;
            locked.map_err(|fault| self.failed(&fault, &what))?;
            wire.close(deadline).await;
        }
        self.end_connections(account, deadline).await
    }

    /// Returns once the account has no connection. `KILL` returns before its connection has ended.
    async fn end_connections(&mut self, account: &str, deadline: Mono) -> Result<(), PortError> {
        let what = format!("end the connections of account {account}");
        let ask = self.dialect.ask_connections(account);
        loop {
            let found = self.column(&ask, "id", &what, deadline).await?;
            if found.is_empty() {
                return Ok(());
            }
            for id in found.iter().filter_map(|it| it.parse::<u64>().ok()) {
                match self.wire.run(&self.dialect.kill(id), deadline).await {
                    Ok(_) => {}
                    Err(fault) if fault.code() == Some(NO_THREAD) => {}
                    Err(fault) => return Err(self.failed(&fault, &what)),
                }
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    async fn unlock_account(&mut self, account: &str, deadline: Mono) -> Result<(), PortError> {
        let what = format!("unlock account {account}");
        let is_super = self.let_go(&what, deadline).await?;
        let altered = self.alter(account, false, deadline).await;
        if is_super {
            self.set_super(true, &what, deadline).await?;
        }
        altered
    }

    /// A replica is let go of for that moment, as nothing can be altered under `super_read_only`;
    /// applications are kept out by `read_only` all the while. Whether it was on.
    pub(super) async fn let_go(&mut self, what: &str, deadline: Mono) -> Result<bool, PortError> {
        if self.dialect.closes_by_lock() {
            return Ok(false);
        }
        let ask = "SELECT @@GLOBAL.super_read_only AS found";
        let is_super = self.column(ask, "found", what, deadline).await?;
        let is_super = is_super.first().is_some_and(|found| found == "1");
        if is_super {
            self.set_super(false, what, deadline).await?;
        }
        Ok(is_super)
    }

    /// Each server for itself: it is not written to the binary log.
    pub(super) async fn install_plugins(
        &mut self,
        what: &str,
        statements: Vec<String>,
        deadline: Mono,
    ) -> Result<(), PortError> {
        let is_super = self.let_go(what, deadline).await?;
        let mut installed = Ok(());
        for sql in statements {
            if let Err(error) = self.install_plugin(what, &sql, deadline).await {
                installed = Err(error);
            }
        }
        if is_super {
            self.set_super(true, what, deadline).await?;
        }
        installed
    }

    async fn install_plugin(
        &mut self,
        what: &str,
        sql: &str,
        deadline: Mono,
    ) -> Result<(), PortError> {
        let mut answer = self.wire.run(sql, deadline).await;
        let is_listed =
            answer.as_ref().is_err_and(|it| it.code().is_some_and(|it| IS_LISTED.contains(&it)));
        if let Some(name) = sql.split(' ').nth(2).filter(|_| is_listed) {
            // UNINSTALL PLUGIN refuses a plugin that is not loaded.
            let delete = format!(
                "SET @logs = @@SESSION.sql_log_bin, SESSION sql_log_bin = 0; DELETE FROM mysql.plugin WHERE name = {}",
                super::dialect::quote(name)
            );
            let deleted = self.wire.run(&delete, deadline).await;
            let restored = self.wire.run("SET SESSION sql_log_bin = @logs", deadline).await;
            if let Err(fault) = deleted.and(restored) {
                let what =
                    format!("{what} (mysql.plugin lists {name}, so a restart of mysqld loads it)");
                return Err(self.failed(&fault, &what));
            }
            answer = self.wire.run(sql, deadline).await;
        }
        match answer {
            Err(fault) if fault.code() != Some(IS_THERE) => Err(self.failed(&fault, what)),
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// Over a connection of its own, as for a marker: it waits for acknowledgements. An account of that
    /// name that is there already keeps its password, and has to be the same.
    async fn make_account(
        &mut self,
        action: &SqlAction,
        account: &str,
        deadline: Mono,
    ) -> Result<(), PortError> {
        let shared = self.shared.clone();
        let password = shared.password(&self.place.cluster, account)?;
        let target = self.wire.target().clone();
        let fail = |fault: Fault| failed(&fault, &describe(action), &target.label, Some(&password));
        let terms = Terms { link: &Link::default(), password: Some(&password) };
        let Some(sql) = self.dialect.statement(action, &terms) else {
            let why = format!(
                "{} on {}: this server version has no statement for that",
                describe(action),
                target.label
            );
            return Err(PortError::not_done(Trouble::Local, why));
        };
        let needs_tls = self
            .column(ASK_TLS_OF_REPLICAS, "found", "read the replicas' accounts", deadline)
            .await?
            == ["1"]
            && self
                .column(
                    "SHOW SESSION STATUS LIKE 'Ssl_cipher'",
                    "Value",
                    "read the cipher",
                    deadline,
                )
                .await?
                != [""];
        let sql = match sql.rsplit_once("; GRANT ").filter(|_| needs_tls) {
            Some((create, grant)) => format!("{create} REQUIRE SSL; GRANT {grant}"),
            None => sql,
        };
        let mut wire = Wire::open(&target, deadline).await.map_err(fail)?;
        wire.run(&sql, deadline).await.map_err(fail)?;
        wire.close(deadline).await;
        let (host, port) = (self.place.server.host.clone(), self.place.server.port);
        self.try_account((&host, port), account, deadline).await
    }

    /// Logs in with an account, as replicas will.
    async fn try_account(
        &self,
        address: (&str, u16),
        account: &str,
        deadline: Mono,
    ) -> Result<(), PortError> {
        let password = self.shared.password(&self.place.cluster, account)?;
        self.shared.try_account(&self.place.cluster, address, account, &password, deadline).await
    }

    async fn set_super(&mut self, on: bool, what: &str, deadline: Mono) -> Result<(), PortError> {
        let sql = format!("SET GLOBAL super_read_only = {}", if on { "ON" } else { "OFF" });
        let done = self.wire.run(&sql, deadline).await;
        done.map(drop).map_err(|fault| self.failed(&fault, what))
    }

    async fn alter(
        &mut self,
        account: &str,
        is_locked: bool,
        deadline: Mono,
    ) -> Result<(), PortError> {
        let what = format!("{} account {account}", if is_locked { "lock" } else { "unlock" });
        let hosts = self.column(&self.dialect.ask_hosts(account), "host", &what, deadline).await?;
        if hosts.is_empty() {
            let label = &self.wire.target().label;
            let why = format!("{what} on {label}: there is no such account");
            return Err(PortError::not_done(Trouble::Answered, why));
        }
        let sql = self.dialect.lock_account(account, &hosts, is_locked);
        let done = self.wire.run(&sql, deadline).await;
        done.map(drop).map_err(|fault| self.failed(&fault, &what))
    }

    /// One column of a reply.
    pub(super) async fn column(
        &mut self,
        sql: &str,
        column: &str,
        what: &str,
        deadline: Mono,
    ) -> Result<Vec<String>, PortError> {
        let sets = self.wire.run(sql, deadline).await;
        let sets = sets.map_err(|fault| self.failed(&fault, what))?;
        let rows = sets.iter().flatten().map(|row| Named(row).text(column));
        let rows: Result<Vec<String>, _> = rows.collect();
        rows.map_err(|odd| self.failed(&Fault::Odd(odd.0), what))
    }

    pub(super) fn failed(&self, fault: &Fault, what: &str) -> PortError {
        failed(fault, what, &self.wire.target().label, None)
    }
}

/// A server quotes the statement it could not parse, hence the password.
pub(super) fn failed(
    fault: &Fault,
    what: &str,
    label: &str,
    password: Option<&SecretString>,
) -> PortError {
    let mut why = format!("{what} on {label}: {}", fault.found());
    if let Some(password) = password.map(|password| password.expose_secret())
        && !password.is_empty()
    {
        why = why.replace(password, "***");
    }
    PortError { trouble: fault.trouble(), certainty: fault.certainty(), why }
}

/// Whether the account of each connected replica requires TLS.
const ASK_TLS_OF_REPLICAS: &str = "SELECT COALESCE(MIN(ssl_type <> ''), 0) AS found FROM mysql.user WHERE CAST(User AS BINARY) IN \
     (SELECT CAST(USER AS BINARY) FROM information_schema.processlist WHERE COMMAND LIKE 'Binlog Dump%')";

#[cfg(test)]
mod tests {
    use conclave_core::ports::Certainty;
    use mysql_async::{Error, ServerError};

    use super::*;

    #[test]
    fn a_quoted_password_is_struck_out() {
        let message = "syntax error near 'hush'".to_owned();
        let error = Error::Server(ServerError { code: 1064, message, state: "42000".into() });
        let found = failed(&Fault::Error(error), "act", "db1", Some(&"hush".to_owned().into()));
        let why = "act on db1: error 1064 (syntax error near '***')".to_owned();
        assert_eq!(
            found,
            PortError { trouble: Trouble::Answered, certainty: Certainty::NotDone, why }
        );
    }
}
