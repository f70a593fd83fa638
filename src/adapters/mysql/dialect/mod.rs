//! Which words does this server understand? The only place where SQL for servers is written.

pub(super) mod adjust;
pub(super) mod audit;
mod classic;
mod connections;
pub(super) mod errant;
pub(super) mod filters;
mod logs8;
mod mariadb;
mod mysql8;
mod older;
mod places;
pub(super) mod premises;
mod receiver;
pub(super) mod receiver8;
pub(crate) use terms::quote;
pub(super) mod rehearsal;
mod release;
pub(super) mod release_waits;
mod sessions8;
mod settings;
mod terms;
mod until;

pub(super) use self::{
    mysql8::options as link_options,
    release::{Age, Dialect},
    terms::{Link, Terms, native_hash},
};

pub(super) use logs8::Listed;
pub(super) use sessions8::Client;

pub(super) use self::terms::CLONE_LOCK;
use std::collections::BTreeSet;

use conclave_core::{
    model::{Applier, Family, GtidSet, LogMark, ServerFacts, StepId, Survey},
    ports::SqlAction,
};
use mysql_async::Row;

use super::reply::{Named, Naming, Odd, Plugins, Seldom, Wide};

impl Dialect {
    /// The variable that enables the source's side of semi-sync, and its name under the old plugin.
    pub(super) fn source_switch(self) -> [&'static str; 2] {
        const OLD: &str = "rpl_semi_sync_master_enabled";
        match self {
            Dialect::Mysql8 { .. } => ["rpl_semi_sync_source_enabled", OLD],
            Dialect::Older(_) | Dialect::MariaDb => [OLD, OLD],
        }
    }
    /// Asks for the accounts that can write through `read_only`. `None`: the release boots with `super_read_only`.
    pub(super) fn ask_privileged(self, version: (u16, u16, u16)) -> Option<String> {
        match self {
            Dialect::Mysql8 { .. } => None,
            Dialect::Older(age) => Some(premises::ask_privileged_on_older(age)),
            Dialect::MariaDb => Some(premises::ask_privileged_on_mariadb(version)),
        }
    }
    /// By the version the server greets with. MariaDB greets with 10 and above, and MySQL after 9 with
    /// the year of its release, from 26 on. A look makes sure.
    ///
    /// # Errors
    /// One sentence.
    pub(super) fn of(version: (u16, u16, u16)) -> Result<Self, String> {
        match version {
            (8, 2.., _) | (9 | 26.., _, _) => Ok(Dialect::Mysql8 { has_log_status: true }),
            (8, 0, 26..) | (8, 1, _) => Ok(Dialect::Mysql8 { has_log_status: false }),
            // `RESET SLAVE ALL` came with 5.5.16.
            (5, 5, 16..) => Ok(Dialect::Older(Age::Five5)),
            (5, 6, _) => Ok(Dialect::Older(Age::Five6)),
            (5, 7, _) => Ok(Dialect::Older(Age::Five7)),
            (8, 0, _) => Ok(Dialect::Older(Age::Eight0)),
            (10, 6.., _) | (11..26, _, _) => Ok(Dialect::MariaDb),
            (major, minor, patch) => Err(format!(
                "Conclave needs MySQL 5.5.16 to 9 or 26 and newer, or MariaDB 10.6 or newer, \
                 found a server of version {major}.{minor}.{patch}"
            )),
        }
    }

    /// Sets all session state that statements rely on. `innodb_trx` shows times in the system's zone. The limit on examined
    /// rows keeps the probes out of the slow log. It comes last, because MySQL 8.0.27 and newer can refuse it to an ordinary account.
    pub(super) fn set_up_session(self) -> String {
        let more = match self {
            Dialect::Older(Age::Five5) => "",
            Dialect::Older(Age::Five6) => "; SET SESSION TRANSACTION READ WRITE",
            Dialect::Mysql8 { .. } => ", max_execution_time = 0, transaction_read_only = 0",
            Dialect::Older(Age::Five7 | Age::Eight0) => {
                ", max_execution_time = 0; SET SESSION TRANSACTION READ WRITE"
            }
            Dialect::MariaDb => ", max_statement_time = 0; SET SESSION TRANSACTION READ WRITE",
        };
        format!(
            "SET NAMES utf8mb4, SESSION autocommit = 1, sql_mode = '', time_zone = 'SYSTEM', \
             wait_timeout = 600, lock_wait_timeout = 2, innodb_lock_wait_timeout = 2, sql_safe_updates = 0, \
             sql_big_selects = 1, sql_select_limit = 18446744073709551615{more}; SET SESSION min_examined_row_limit = 1000000"
        )
    }

    /// Statements that wait for the global read lock, and then fail with an error of [`Dialect::is_timed_out`]. Without
    /// that lock they end at once. None changes anything. A busy server can be slow by itself, so a short wait is
    /// confirmed by a longer one.
    ///
    /// MariaDB asks for the lock only once it has opened a table. There `LOCK TABLES` on that table also blocks the first
    /// statement, and `BACKUP STAGE BLOCK_DDL` the second, but only the global read lock blocks both (measured).
    pub(super) fn probe_read_lock(self) -> &'static [&'static str] {
        match self {
            Dialect::Mysql8 { .. } | Dialect::Older(_) => &[
                "SELECT /*+ MAX_EXECUTION_TIME(30) */ 1 FROM conclave.no_such_table FOR UPDATE",
                "SELECT /*+ MAX_EXECUTION_TIME(150) */ 1 FROM conclave.no_such_table FOR UPDATE",
            ],
            Dialect::MariaDb => &[
                "SET STATEMENT max_statement_time = 0.03 FOR SELECT 1 FROM mysql.user WHERE 0 FOR UPDATE",
                "SET STATEMENT max_statement_time = 0.15 FOR \
                 CREATE TABLE conclave.no_such_table LIKE conclave.no_such_template",
            ],
        }
    }

    /// The errors for a lock wait, and for MariaDB's and MySQL's limit on a statement's time.
    pub(super) fn is_timed_out(code: u16) -> bool {
        matches!(code, 1205 | 1969 | 3024)
    }

    /// What its semi-sync plugins are called as a rule.
    pub(super) fn usual_plugins(self) -> Plugins {
        match self {
            Dialect::Mysql8 { .. } => Plugins::both(Naming::Today),
            Dialect::Older(_) | Dialect::MariaDb => Plugins::both(Naming::Old),
        }
    }

    /// The statements of a look.
    pub(super) fn look(self, plugins: Plugins, wide: Wide) -> String {
        match self {
            Dialect::Mysql8 { .. } => mysql8::look(plugins, wide),
            Dialect::Older(age) => age.look(plugins, wide),
            Dialect::MariaDb => mariadb::look(),
        }
    }

    /// The first three statements of a look, where the rest tells the same for a moment.
    pub(super) fn glance(self, plugins: Plugins) -> Option<String> {
        match self {
            Dialect::Mysql8 { .. } => Some(mysql8::glance(plugins)),
            Dialect::Older(_) | Dialect::MariaDb => None,
        }
    }

    /// Which plugins the replies to a look show.
    pub(super) fn plugins(self, sets: &[Vec<Row>]) -> Result<Plugins, Odd> {
        match self {
            Dialect::Mysql8 { .. } => mysql8::plugins(sets),
            Dialect::Older(_) => older::plugins(sets),
            Dialect::MariaDb => Ok(mariadb::PLUGINS),
        }
    }

    /// What the replies to a look say of what changes seldom; `None`: it was not asked.
    pub(super) fn seldom(self, sets: &[Vec<Row>]) -> Result<Option<Seldom>, Odd> {
        match self {
            Dialect::Mysql8 { .. } => mysql8::seldom(sets),
            // Nothing is asked about the next start: a configuration file alone decides it.
            Dialect::Older(_) | Dialect::MariaDb => Ok(Some(Seldom::default())),
        }
    }

    /// What the replies to a look say; `known` is what an earlier one said of what changes seldom.
    pub(super) fn facts(
        self,
        sets: &[Vec<Row>],
        asked: Plugins,
        known: Option<Seldom>,
    ) -> Result<ServerFacts, Odd> {
        match self {
            Dialect::Mysql8 { .. } => mysql8::facts(sets, asked, known),
            Dialect::Older(age) => age.facts(sets, asked),
            Dialect::MariaDb => mariadb::facts(sets),
        }
    }

    /// Asks a server without GTIDs for its places in binary logs; `None`: it needs none.
    pub(super) fn ask_places(self, facts: &ServerFacts) -> Option<String> {
        let has_channels = match self {
            Dialect::Mysql8 { .. } | Dialect::Older(Age::Five7 | Age::Eight0) => true,
            Dialect::Older(Age::Five5 | Age::Five6) => false,
            Dialect::MariaDb => return None,
        };
        facts.has_no_gtids().then(|| places::ask(self.ask_log_status(), has_channels))
    }

    /// Puts the replies to that into what a look said.
    pub(super) fn tell_places(self, facts: &mut ServerFacts, sets: &[Vec<Row>]) -> Result<(), Odd> {
        places::tell(facts, sets)
    }

    /// Asks a replica for [`ServerFacts::settings`].
    pub(super) fn ask_settings(self) -> String {
        settings::ask(self)
    }

    /// Puts the reply to that into what a look said, whose replies were `look`.
    pub(super) fn tell_settings(
        self,
        facts: &mut ServerFacts,
        look: &[Vec<Row>],
        sets: &[Vec<Row>],
    ) -> Result<(), Odd> {
        settings::tell(facts, look.first().map_or(&[], Vec::as_slice), sets)
    }

    /// What its binary log leaves out, by the reply to [`Dialect::ask_log_status`].
    pub(super) fn binlog_filters(self, sets: &[Vec<Row>]) -> Result<String, Odd> {
        settings::binlog_filters(sets.first())
    }

    /// Asks whether a server with GTIDs is through with what was rescued; `None`: it executes nothing of that.
    pub(super) fn ask_through(self, facts: &ServerFacts) -> Option<&'static str> {
        let is_asked = facts.family() == Family::Mysql && !facts.has_no_gtids();
        (is_asked && facts.rescue == Some(Applier::On)).then_some(places::IS_THROUGH)
    }

    /// Puts the reply to that into what a look said.
    pub(super) fn tell_through(
        self,
        facts: &mut ServerFacts,
        sets: &[Vec<Row>],
    ) -> Result<(), Odd> {
        places::tell_through(facts, sets)
    }

    /// Asks whether the last transaction in the relay log of a MySQL 5.6 is incomplete; `None`: it cannot be. That
    /// release lists a transaction as retrieved from its first event on.
    pub(super) fn ask_half(self, facts: &ServerFacts) -> Option<String> {
        let link = facts.replica.as_ref().filter(|_| facts.has_one_channel() && facts.gtid_mode)?;
        let is_asked = facts.is_receiver_off()
            && link.applier == Applier::On
            && link.retrieved.minus(&facts.executed).count() == 1;
        // A worker that was just given the transaction may not show that yet.
        is_asked.then(|| {
            format!(
                "{0}; DO SLEEP(0.05); {0}; SELECT @@global.gtid_executed AS executed",
                places::IS_THROUGH
            )
        })
    }

    /// Puts the reply to that into what a look said; whether the transaction is incomplete.
    pub(super) fn tell_half(self, facts: &mut ServerFacts, sets: &[Vec<Row>]) -> Result<bool, Odd> {
        let rows: Vec<Named<'_>> = sets.iter().flatten().map(Named).collect();
        let [first, second, executed] = &rows[..] else {
            return Err(Odd(format!("expected 3 rows about its appliers, found {}", rows.len())));
        };
        facts.executed = executed.value("executed")?;
        let is_through = first.flag("is_through")? && second.flag("is_through")?;
        let Some(link) = facts.replica.as_mut().filter(|_| is_through) else { return Ok(false) };
        let is_half = !link.retrieved.is_subset(&facts.executed);
        link.retrieved = link.retrieved.common(&facts.executed);
        Ok(is_half)
    }

    /// Asks for the error behind an applier's, if that is a mere consequence of another worker's.
    pub(super) fn ask_cause(self, facts: &ServerFacts) -> Option<&'static str> {
        match self {
            Dialect::Mysql8 { .. } | Dialect::Older(Age::Five7 | Age::Eight0) => {
                mysql8::ask_cause(facts)
            }
            Dialect::Older(Age::Five5 | Age::Five6) | Dialect::MariaDb => None,
        }
    }

    /// Puts the reply to that into what a look said.
    pub(super) fn tell_cause(self, facts: &mut ServerFacts, sets: &[Vec<Row>]) -> Result<(), Odd> {
        mysql8::tell_cause(facts, sets)
    }

    /// Whether a session can hold several locks at once. MySQL 5.6 lets go of one when it takes another
    /// [ran]: nobody can show there who he is, and whoever comes ends the holder's session.
    pub(super) fn has_many_locks(self) -> bool {
        match self {
            Dialect::Mysql8 { .. }
            | Dialect::Older(Age::Five7 | Age::Eight0)
            | Dialect::MariaDb => true,
            Dialect::Older(Age::Five5 | Age::Five6) => false,
        }
    }

    /// Whether clients that are connected have to be cut one by one, as there is no `offline_mode`.
    pub(super) fn cuts_one_by_one(self) -> bool {
        match self {
            Dialect::Mysql8 { .. } | Dialect::Older(Age::Five7 | Age::Eight0) => false,
            Dialect::Older(Age::Five5 | Age::Five6) | Dialect::MariaDb => true,
        }
    }

    /// Asks which hosts an account may come from.
    pub(super) fn ask_hosts(self, account: &str) -> String {
        mysql8::ask_hosts(account)
    }

    /// Locks an account, or unlocks it.
    pub(super) fn lock_account(self, account: &str, hosts: &[String], is_locked: bool) -> String {
        mysql8::lock_account(account, hosts, is_locked)
    }

    /// Asks for an account's connections.
    pub(super) fn ask_connections(self, account: &str) -> String {
        mysql8::ask_connections(account)
    }

    /// Kills an applier that has nothing left to do, if that connection holds the lock now.
    pub(super) fn kill_idle_applier(self, lock: &str, holder: u32) -> String {
        match self {
            Dialect::Mysql8 { .. } | Dialect::Older(_) => mysql8::kill_idle_applier(lock, holder),
            Dialect::MariaDb => mariadb::kill_idle_applier(lock, holder),
        }
    }

    /// Ends writes.
    pub(super) fn close(self) -> &'static str {
        match self {
            Dialect::Mysql8 { .. } | Dialect::Older(Age::Five7 | Age::Eight0) => sessions8::CLOSE,
            Dialect::Older(Age::Five5) => older::OLDEST_CLOSE,
            Dialect::Older(Age::Five6) => older::CLOSE,
            Dialect::MariaDb => mariadb::CLOSE,
        }
    }

    /// Whether the session that has ended writes keeps privileged ones from writing by a lock that it holds.
    pub(super) fn closes_by_lock(self) -> bool {
        match self {
            Dialect::Mysql8 { .. } | Dialect::Older(Age::Five7 | Age::Eight0) => false,
            Dialect::Older(Age::Five5 | Age::Five6) | Dialect::MariaDb => true,
        }
    }

    /// Lets go of the lock of [`Dialect::closes_by_lock`].
    pub(super) fn unlock(self) -> &'static str {
        mariadb::UNLOCK
    }

    /// What was executed when writes had ended, if the replies to that say so.
    pub(super) fn closed(self, sets: &[Vec<Row>]) -> Result<Option<GtidSet>, Odd> {
        match self {
            Dialect::Mysql8 { .. } | Dialect::Older(_) => sessions8::closed(sets),
            Dialect::MariaDb => mariadb::closed(sets),
        }
    }

    /// Asks for the sessions of all accounts but the managers'.
    pub(super) fn list_clients(self, admin: &str) -> String {
        match self {
            Dialect::Mysql8 { .. } | Dialect::Older(Age::Five7 | Age::Eight0) => {
                sessions8::list(admin)
            }
            Dialect::Older(Age::Five5 | Age::Five6) | Dialect::MariaDb => {
                mariadb::list_clients(admin)
            }
        }
    }

    /// Those sessions.
    pub(super) fn clients(self, sets: &[Vec<Row>]) -> Result<Vec<Client>, Odd> {
        sessions8::clients(sets)
    }

    /// Asks who writes or may: who keeps [`Dialect::close`] waiting.
    pub(super) fn ask_writers(self) -> &'static str {
        match self {
            Dialect::Older(Age::Five5 | Age::Five6) => older::ASK_NO_WRITERS,
            Dialect::Mysql8 { .. }
            | Dialect::Older(Age::Five7 | Age::Eight0)
            | Dialect::MariaDb => sessions8::ASK_WRITERS,
        }
    }

    /// Those sessions; none if the server cannot tell.
    pub(super) fn writers(self, sets: &[Vec<Row>]) -> Result<BTreeSet<u64>, Odd> {
        sessions8::ids(sets.first())
    }

    /// Ends a session. On MariaDB a plain `KILL` ends the wait for an acknowledgement, and every commit of that group gets
    /// OK. After `KILL SOFT` they go on waiting.
    pub(super) fn kill(self, id: u64) -> String {
        match self {
            Dialect::Mysql8 { .. } | Dialect::Older(_) => format!("KILL {id}"),
            Dialect::MariaDb => format!("KILL SOFT {id}"),
        }
    }

    /// Ends a session, if that connection holds the lock then.
    pub(super) fn kill_client(self, id: u64, lock: &str, holder: u32) -> String {
        sessions8::kill(&self.kill(id), lock, holder)
    }

    /// Several `KILL` statements for one round trip. On MariaDB they go on after a session that has ended by itself.
    pub(super) fn kill_together(self, statements: &[String]) -> String {
        let all = statements.join("; ");
        match self {
            Dialect::Mysql8 { .. } | Dialect::Older(_) => all,
            Dialect::MariaDb => {
                format!("BEGIN NOT ATOMIC DECLARE CONTINUE HANDLER FOR 1094 BEGIN END; {all}; END")
            }
        }
    }

    /// Asks what matters before a switchover.
    pub(super) fn survey(self, admin: &str) -> String {
        let more = match self {
            Dialect::Mysql8 { .. } | Dialect::Older(Age::Five7 | Age::Eight0) => {
                sessions8::ASK_LOCKING
            }
            // Nothing there tells who holds tables locked.
            Dialect::Older(Age::Five5 | Age::Five6) | Dialect::MariaDb => "DO 0",
        };
        format!("{}; {}; {more}", self.list_clients(admin), self.ask_log_status())
    }

    /// Asks for the server's identity alone. `None`: only a probe tells it.
    pub(super) fn ask_identity(self) -> Option<&'static str> {
        matches!(self, Dialect::Mysql8 { .. }).then_some("SELECT @@server_uuid AS server_uuid")
    }

    /// Asks for the place in its own binary log.
    pub(super) fn ask_log_status(self) -> &'static str {
        match self {
            Dialect::Mysql8 { has_log_status: true } => "SHOW BINARY LOG STATUS",
            Dialect::Mysql8 { has_log_status: false } | Dialect::Older(_) | Dialect::MariaDb => {
                "SHOW MASTER STATUS"
            }
        }
    }

    /// The answer to that.
    pub(super) fn surveyed(self, sets: &[Vec<Row>]) -> Result<Survey, Odd> {
        sessions8::surveyed(sets)
    }

    /// Asks for the places of a server's files, and for its replication.
    pub(super) fn ask_home(self) -> String {
        let replication = match self {
            Dialect::Mysql8 { .. } => "SHOW REPLICA STATUS",
            Dialect::Older(_) => "SHOW SLAVE STATUS",
            Dialect::MariaDb => connections::list(),
        };
        let base = if self == Dialect::Older(Age::Five5) { "NULL" } else { "@@log_bin_basename" };
        format!("SELECT @@datadir AS datadir, {base} AS base; {replication}")
    }

    /// The statement of an action; `None` for those that have several.
    pub(super) fn statement(self, action: &SqlAction, terms: &Terms<'_>) -> Option<String> {
        match self {
            // It has the new words for replicas and the old ones for its log.
            Dialect::Mysql8 { has_log_status: false }
                if matches!(action, SqlAction::Renumber { .. }) =>
            {
                Age::Eight0.statement(action, terms)
            }
            Dialect::Mysql8 { .. } => mysql8::statement(action, terms),
            Dialect::Older(age) => age.statement(action, terms),
            Dialect::MariaDb => mariadb::statement(action, terms),
        }
    }

    /// The same where semi-sync plugins have their old names; `None`: it has nothing to do with these.
    pub(super) fn by_old_names(self, action: &SqlAction) -> Option<String> {
        older::semi_sync(action)
    }

    /// Writes the marker row.
    pub(super) fn write_marker(self, step: StepId) -> String {
        mysql8::write_marker(step)
    }

    /// Asks for the binary log files.
    pub(super) fn list_logs(self) -> &'static str {
        match self {
            Dialect::Mysql8 { .. } => logs8::LIST,
            Dialect::Older(Age::Five5) => older::OLDEST_LIST_LOGS,
            Dialect::Older(_) | Dialect::MariaDb => mariadb::LIST_LOGS,
        }
    }

    /// The files, oldest first, and whether the error log can be asked for.
    pub(super) fn listed_logs(self, sets: &[Vec<Row>]) -> Result<(Vec<Listed>, bool), Odd> {
        logs8::listed(sets)
    }

    /// Asks for the beginning of a binary log file.
    pub(super) fn log_head(self, file: &str) -> String {
        logs8::head(file)
    }

    /// What was logged before a file, from its beginning.
    pub(super) fn previous(self, sets: &[Vec<Row>]) -> Result<GtidSet, Odd> {
        match self {
            Dialect::Mysql8 { .. } | Dialect::Older(_) => logs8::previous(sets),
            Dialect::MariaDb => mariadb::previous(sets),
        }
    }

    /// Asks for the event at a place in a file.
    pub(super) fn event_at(self, file: &str, at: u64) -> String {
        logs8::event_at(file, at)
    }

    /// The kind of that event and its description, if it is the last of a file of that size.
    pub(super) fn last_event(
        self,
        sets: &[Vec<Row>],
        size: u64,
    ) -> Result<Option<[String; 2]>, Odd> {
        logs8::last_event(sets, size)
    }

    /// Asks the error log for the server's life.
    pub(super) fn log_marks(self) -> &'static str {
        logs8::MARKS
    }

    /// The server's life, oldest first.
    pub(super) fn marks(self, sets: &[Vec<Row>]) -> Result<Vec<LogMark>, Odd> {
        logs8::marks(sets)
    }

    /// The time of its last semi-sync timeout.
    pub(super) fn timed_out_at(self, sets: &[Vec<Row>]) -> Option<u64> {
        logs8::timed_out_at(sets)
    }

    /// Loads what [`SqlAction::Clone`] needs.
    pub(super) fn install_clone(self) -> &'static str {
        mysql8::INSTALL_CLONE
    }

    /// Makes the marker's table.
    pub(super) fn make_marker(self) -> [&'static str; 2] {
        mysql8::MAKE_MARKER
    }
}

#[cfg(test)]
mod fuzz_tests;
#[cfg(test)]
pub(super) mod other_tests;
#[cfg(test)]
#[path = "tests.rs"]
mod tests;
