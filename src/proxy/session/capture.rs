//! Reads a session's effective state from the server that it is about to leave.

use std::collections::BTreeMap;

use conclave_core::model::UserVariables;
use tokio::sync::oneshot;

use super::{
    Session,
    snapshot::{Value, canonical},
};
use crate::{
    backend::{Backend, Found, ROLLBACK},
    fault::{Fault, Refusal},
    inquiry::Inquiry,
    protocol::{command, status::AUTOCOMMIT},
    route::Port,
    sql::{Effects, Unmovable, is_plain},
};

/// The server counts the statements of stored programs too. MySQL has one counter for all kinds of tables.
const COUNTERS: [(&str, Unmovable); 3] = [
    ("Com_create_table", Unmovable::TemporaryTable),
    ("Com_create_temporary_table", Unmovable::TemporaryTable),
    ("Com_prepare_sql", Unmovable::SqlPrepare),
];

impl Session<'_> {
    /// Reads the state of a session that is between two transactions, and can move.
    pub(super) async fn capture(&mut self) -> Result<(), Fault> {
        self.capture_movable().await?;
        // The client's other sessions must not outlive a lock that a stored program has taken in this one.
        if self.port == Port::Writer
            && self.state.unmovable().is_some()
            && !self.state.holds_lock()
            && std::mem::take(&mut self.state.has_called)
        {
            self.state.forget_results();
            match self.ask("SELECT RELEASE_ALL_LOCKS() LIMIT 1").await {
                Err(fault @ Fault::Answered(_)) if !fault.is_outage() => {}
                found => self.check_released(&found?)?,
            }
        }
        Ok(())
    }

    /// The client must not go on in the belief that it holds a lock that the proxy has released.
    fn check_released(&self, count: &Found) -> Result<(), Refusal> {
        if count.value() == b"0" {
            return Ok(());
        }
        self.entry.end_client();
        self.shared.counters.lost.inc();
        Err(Refusal::Unmovable(Unmovable::Lock.words()))
    }

    async fn capture_movable(&mut self) -> Result<(), Fault> {
        let unknown = Effects { works: true, ..Effects::default() };
        if self.state.is_uncertain() {
            self.run_own(command::PING, &[], &unknown).await?;
        }
        if self.state.is_captured() || self.state.unmovable().is_some() || self.is_busy() {
            return Ok(());
        }
        // After an EOF packet, only an OK packet brings the last changes.
        if self.backend.as_ref().is_some_and(Backend::has_eof) {
            self.run_own(command::PING, &[], &unknown).await?;
        }
        self.state.forget_results();
        match self.read_state().await {
            Err(fault @ Fault::Answered(_)) if !fault.is_outage() => {
                self.state.unmovable = Some(Unmovable::UnknownState)
            }
            found => self.state.unmovable = self.state.unmovable.or(found?),
        }
        // The server's lists are tables, and the session stays on this connection if the switchover is undone.
        if self.state.status() & AUTOCOMMIT == 0 {
            self.ask(ROLLBACK).await?;
        }
        self.note_lock();
        Ok(())
    }

    async fn ask(&mut self, sql: &str) -> Result<Found, Fault> {
        self.run_own(command::QUERY, sql.as_bytes(), &Effects::default()).await
    }

    /// Returns the state that keeps the session on its server.
    async fn read_state(&mut self) -> Result<Option<Unmovable>, Fault> {
        let is_in_doubt = self.state.is_in_doubt();
        // Each of the server's lists takes milliseconds. MariaDB does not report every temporary table.
        let has_changed = self.state.has_unexplained;
        if (has_changed || is_in_doubt && self.backend.as_ref().is_some_and(|it| it.is_mariadb))
            && let Some(why) = self.counted_statements().await?
        {
            return Ok(Some(why));
        }
        let lacks_names = !self.list_user_variables().await? && is_in_doubt;
        if lacks_names
            || (has_changed || !self.state.known.is_complete())
                && !self.list_system_variables().await?
        {
            return Ok(Some(Unmovable::UnknownState));
        }
        if let Some(sql) = self.state.known.size_query()
            && self.ask(&sql).await?.value() != b"0"
        {
            return Ok(Some(Unmovable::Variable));
        }
        if self.state.unmovable().is_some() {
            return Ok(None);
        }
        // Only this function shows an ordinary account the locks that its stored programs have taken.
        let sql = self
            .state
            .known
            .query("RELEASE_ALL_LOCKS()", self.backend.as_ref().is_some_and(|it| it.has_old_names));
        let found = self.ask(&sql).await?;
        self.check_released(&found)?;
        self.state.has_called = false;
        Ok(self
            .state
            .known
            .read(&found)
            .map(|known| self.state.capture(known))
            .err()
            .map(|_| Unmovable::Variable))
    }

    async fn counted_statements(&mut self) -> Result<Option<Unmovable>, Fault> {
        let names = COUNTERS.map(|(name, _)| name).join("', '");
        let found =
            self.ask(&format!("SHOW SESSION STATUS WHERE Variable_name IN ('{names}')")).await?;
        let count = |name: &str| found.pairs().find(|it| it.0 == name.as_bytes()).map(|it| it.1);
        let counted =
            COUNTERS.into_iter().find(|(name, _)| count(name).is_some_and(|it| it != b"0"));
        Ok(counted
            .map(|(_, why)| why)
            .or(count("Com_prepare_sql").is_none().then_some(Unmovable::UnknownState)))
    }

    /// Adds the names that the client's statements do not show. `false`: they cannot be listed.
    async fn list_user_variables(&mut self) -> Result<bool, Fault> {
        let backend = self.backend.as_ref().ok_or(Fault::Replaced)?;
        let names: Vec<String> = if backend.is_mariadb {
            match self.ask("SELECT CAST(VARIABLE_NAME AS BINARY) FROM information_schema.USER_VARIABLES LIMIT 1000").await {
    Err(fault @ Fault::Answered(_)) if !fault.is_outage() => return Ok(false),
    found => found?.pairs().map(|it| String::from_utf8_lossy(it.0).into_owned()).collect(),
   }
        } else {
            let (reply, names) = oneshot::channel();
            drop(self.shared.inquiries.send(Inquiry {
                server: backend.server.name.clone(),
                since: self.idle_since,
                reply,
            }));
            match names.await.as_deref() {
                Ok(UserVariables::OfConnections(all)) if all.contains_key(&backend.id) => {
                    all[&backend.id].clone()
                }
                Ok(UserVariables::OfPrograms(names)) => names.clone(),
                Ok(_) | Err(_) => return Ok(false),
            }
        };
        for name in names {
            let name = if is_plain(name.as_bytes()) {
                name
            } else {
                format!("`{}`", name.replace('`', "``"))
            };
            self.state.add_user_variable(format!("@{name}").as_bytes());
        }
        Ok(true)
    }

    /// Adds each variable that differs from its global value, and drops the names that the server lacks.
    /// `false`: a setting of the session has cut the list off.
    async fn list_system_variables(&mut self) -> Result<bool, Fault> {
        let mut lists: [BTreeMap<String, Vec<u8>>; 3] = Default::default();
        // A global value such as `gtid_executed` changes meanwhile.
        for (list, scope) in lists.iter_mut().zip(["GLOBAL", "SESSION", "GLOBAL"]) {
            let found = self.ask(&format!("SHOW {scope} VARIABLES")).await?;
            list.extend(found.pairs().map(|(name, value)| {
                (canonical(&String::from_utf8_lossy(name)).to_owned(), value.to_vec())
            }));
        }
        let [before, own, after] = lists;
        if !own.contains_key("wait_timeout") {
            return Ok(false);
        }
        self.state.known.system.retain(|name, _| own.contains_key(name));
        // A session cannot assign these.
        let is_fixed = |name: &str| {
            ["gtid_owned", "max_allowed_packet", "max_user_connections", "net_buffer_length"]
                .contains(&name)
        };
        for (name, value) in &own {
            if before.get(name).is_some_and(|it| it != value)
                && before.get(name) == after.get(name)
                && !is_fixed(name)
            {
                self.state.set(name, Value::Unknown);
            }
        }
        Ok(true)
    }
}
