//! Asks a server about its contents and about a clone into it, for `conclave server add`.
//! **Source:** MySQL manual, "Monitoring Cloning Operations" and "Stopping a Cloning Operation".

use std::time::Duration;

use conclave_core::{
    decide::rules::repair::newcomer::{LastClone, Newcomer},
    model::{Mono, ServerFacts},
    ports::{Mysql, Place, PortError, Trouble},
};
use mysql_async::Row;

use super::dialect::CLONE_LOCK;
use super::{
    MysqlPort,
    fault::Fault,
    reply::{Named, Odd},
    wire::Wire,
};
use crate::clock::SystemClock;

/// The tables of the clone plugin exist only while it is loaded.
const NO_SUCH_TABLE: u16 = 1146;
/// The clone is complete, and no supervisor restarts mysqld.
const NOT_SUPERVISED: u32 = 3707;

const SYSTEM_SCHEMAS: [&str; 4] = ["information_schema", "mysql", "performance_schema", "sys"];
/// MariaDB lists every folder of its data directory as a schema, also the one in which the managers prepare a copy.
const COPY_FOLDER: &str = "#mysql50#.conclave";
/// With one of these on `*.*`, an account sees every schema.
const SEES_ALL: [&str; 4] = ["ALL PRIVILEGES", "SHOW DATABASES", "SELECT", "EVENT"];

/// How far a clone has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CloneProgress {
    /// The bytes that have arrived.
    pub done: u64,
    /// The donor's estimate of all bytes. It grows while the donor takes writes.
    pub total: u64,
}

impl MysqlPort {
    /// A probe for a command. A busy server gets a second try, with twice the time.
    ///
    /// # Errors
    /// As [`MysqlPort::newcomer`].
    pub async fn look_patiently(
        &self,
        place: &Place,
        limit: Duration,
    ) -> Result<ServerFacts, PortError> {
        match self.look(place, SystemClock.after(limit)).await {
            Err(error) if error.trouble == Trouble::Silent => {
                self.look(place, SystemClock.after(limit * 2)).await
            }
            answer => answer,
        }
    }

    /// Everything that decides whether a clone may overwrite the server.
    ///
    /// # Errors
    /// The server did not answer, or the account lacks a privilege.
    pub async fn newcomer(&self, place: &Place, deadline: Mono) -> Result<Newcomer, PortError> {
        let facts = self.look(place, deadline).await?;
        let texts = |row: Named<'_>| row.first();
        let grants = self.rows(place, "SHOW GRANTS", texts, deadline).await?;
        let mut schemas = self.rows(place, "SHOW DATABASES", texts, deadline).await?;
        schemas.retain(|name| !SYSTEM_SCHEMAS.contains(&name.as_str()) && name != COPY_FOLDER);
        let schemas = Some(schemas).filter(|_| sees_all_schemas(&grants));
        let last_clone = match facts.has_clone() {
            true if !self.clone_sessions(place, deadline).await?.is_empty() => LastClone::Running,
            true => self.last_clone(place, deadline).await?,
            false => LastClone::None,
        };
        Ok(Newcomer { facts, schemas, last_clone })
    }

    /// The state of the last clone into the server. Without the performance schema it is always [`LastClone::None`].
    ///
    /// # Errors
    /// As [`MysqlPort::newcomer`].
    pub async fn last_clone(&self, place: &Place, deadline: Mono) -> Result<LastClone, PortError> {
        let sql = "SELECT STATE, PID, SOURCE, ERROR_NO, ERROR_MESSAGE FROM performance_schema.clone_status";
        let read = |row: Named<'_>| {
            Ok(match row.text("STATE")?.as_str() {
                "Completed" => LastClone::Completed { source: row.text("SOURCE")? },
                "Failed" if row.value::<u32>("ERROR_NO")? != NOT_SUPERVISED => {
                    LastClone::Failed(row.text("ERROR_MESSAGE")?)
                }
                // A crash leaves this state behind, without a session.
                "In Progress" if row.value::<u64>("PID")? == 0 => {
                    LastClone::Failed("mysqld ended during the clone".into())
                }
                "Not Started" => LastClone::None,
                _ => LastClone::Running,
            })
        };
        Ok(self.rows(place, sql, read, deadline).await?.pop().unwrap_or_default())
    }

    /// The progress of the running clone. Without the performance schema it is always zero.
    ///
    /// # Errors
    /// As [`MysqlPort::newcomer`].
    pub async fn clone_progress(
        &self,
        place: &Place,
        deadline: Mono,
    ) -> Result<CloneProgress, PortError> {
        let sql = "SELECT IFNULL(SUM(DATA), 0) AS done, IFNULL(SUM(ESTIMATE), 0) AS total \
                   FROM performance_schema.clone_progress";
        let read = |row: Named<'_>| {
            Ok(CloneProgress { done: row.value("done")?, total: row.value("total")? })
        };
        Ok(self.rows(place, sql, read, deadline).await?.pop().unwrap_or_default())
    }

    /// Stops the running clone.
    ///
    /// # Errors
    /// As [`MysqlPort::newcomer`].
    pub async fn stop_clone(&self, place: &Place, deadline: Mono) -> Result<(), PortError> {
        for id in self.clone_sessions(place, deadline).await? {
            self.rows(place, &format!("KILL QUERY {id}"), |_| Ok(()), deadline).await?;
        }
        Ok(())
    }

    async fn clone_sessions(&self, place: &Place, deadline: Mono) -> Result<Vec<u64>, PortError> {
        let sql = format!(
            "SELECT ID FROM information_schema.processlist \
             WHERE INFO LIKE 'CLONE INSTANCE%' OR ID = IS_USED_LOCK({CLONE_LOCK})"
        );
        self.rows(place, &sql, |row| row.value("ID"), deadline).await
    }

    /// A table that does not exist has no rows.
    pub(super) async fn rows<T>(
        &self,
        place: &Place,
        sql: &str,
        read: impl Fn(Named<'_>) -> Result<T, Odd>,
        deadline: Mono,
    ) -> Result<Vec<T>, PortError> {
        let target = self.shared.target(place)?;
        let fail = |fault: Fault| fault.not_done(&format!("query {}", target.label));
        let mut wire = Wire::open(&target, deadline).await.map_err(fail)?;
        let answer = wire.run(sql, deadline).await;
        wire.close(deadline).await;
        let sets: Vec<Vec<Row>> = match answer {
            Err(fault) if fault.code() == Some(NO_SUCH_TABLE) => Vec::new(),
            other => other.map_err(fail)?,
        };
        let rows = sets.iter().flatten().map(|row| read(Named(row)));
        rows.collect::<Result<_, _>>().map_err(|odd| fail(Fault::Odd(odd.0)))
    }
}

/// `SHOW DATABASES` silently leaves out the schemas on which the account has no privilege.
fn sees_all_schemas(grants: &[String]) -> bool {
    has_global(grants, &SEES_ALL)
}

/// Whether these lines of `SHOW GRANTS` give one of the `wanted` privileges on every schema.
pub(super) fn has_global(grants: &[String], wanted: &[&str]) -> bool {
    let global =
        grants.iter().filter_map(|it| it.strip_prefix("GRANT ")?.split_once(" ON *.* TO "));
    let mut privileges = global.flat_map(|(list, _)| list.split(',')).map(str::trim);
    privileges.any(|it| wanted.contains(&it)) && !grants.iter().any(|it| it.starts_with("REVOKE "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_global_privilege_without_a_partial_revoke_shows_all_schemas() {
        let sees = |grants: &[&str]| {
            sees_all_schemas(&grants.iter().map(|it| (*it).into()).collect::<Vec<_>>())
        };
        let global = "GRANT RELOAD, PROCESS, EVENT ON *.* TO `c`@`%`";
        assert!(sees(&[global]));
        assert!(!sees(&[global, "REVOKE EVENT ON `shop`.* FROM `c`@`%`"]));
        assert!(!sees(&[
            "GRANT PROCESS ON *.* TO `c`@`%`",
            "GRANT SELECT ON `mysql`.* TO `c`@`%`"
        ]));
    }
}
