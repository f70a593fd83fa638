//! The locks by which MHA's managers know of each other: one on the primary for as long as they watch it,
//! and one on every other server while they fail over.
//!
//! One manager of a group holds each for all, with a second lock that is named after the group: whoever
//! holds the first without the second is a `masterha_manager` of MHA's own, or of another group. MHA's
//! sees it held and does not begin. On MySQL 5.6, where a session has one lock, the second one stands on a
//! connection of its own.
//! **Source:** MHA's `masterha_manager` 0.58: `GET_LOCK` on the connection that pings, and on one to each
//! slave when a failover or a switch begins.

use std::sync::Arc;

use conclave_core::{
    model::Mono,
    ports::{Place, PortError},
};
use mysql_async::Row;

use super::{
    MysqlPort,
    dialect::{Dialect, quote},
    fault::Fault,
    reply::Named,
    wire::{Target, Wire},
};

/// One of MHA's locks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum MhaLock {
    /// On the primary: somebody watches it.
    Monitor,
    /// On every other server: somebody fails over, or puts another one in the primary's place.
    Failover,
}

impl MhaLock {
    /// MHA's name for it.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Monitor => "MHA_Master_High_Availability_Monitor",
            Self::Failover => "MHA_Master_High_Availability_Failover",
        }
    }

    fn mark(self) -> &'static str {
        match self {
            Self::Monitor => "monitor",
            Self::Failover => "failover",
        }
    }
}

/// One manager's look-out on one server.
pub struct Sentry {
    target: Arc<Target>,
    lock: MhaLock,
    /// What shows that the lock is held by the same group.
    mark: String,
    /// Holds the lock as long as it stands, if this manager has it.
    wire: Option<Wire>,
    /// Holds the mark beside it, where a session has one lock only.
    marker: Option<Wire>,
    /// It may have the lock.
    has_taken: bool,
    /// The last foreign holder was a manager of another Conclave group.
    has_found_group: bool,
}

impl Sentry {
    pub(super) fn new(target: Arc<Target>, lock: MhaLock, group: &str) -> Self {
        let short: String = group.chars().take(16).collect();
        let mark = format!("conclave.{}.{short}", lock.mark());
        Self {
            target,
            lock,
            mark,
            wire: None,
            marker: None,
            has_taken: false,
            has_found_group: false,
        }
    }

    /// Whether the holder that was named last is a manager of another Conclave group. On MySQL 5.6 that is not known.
    pub(crate) fn has_found_group(&self) -> bool {
        self.has_found_group
    }

    /// Says who else has the lock; `None`: nobody but this group. If it is free it is taken, and kept,
    /// if that is wanted; else it is let go of.
    ///
    /// # Errors
    /// Nobody can tell now.
    pub async fn look_out(
        &mut self,
        takes: bool,
        deadline: Mono,
    ) -> Result<Option<String>, PortError> {
        if self.has_taken && !takes {
            // With its connection.
            (self.wire, self.marker) = (None, None);
        }
        self.has_taken = takes;
        let found = self.ask(takes, deadline).await;
        if self.wire.as_ref().is_some_and(Wire::is_broken) {
            (self.wire, self.marker) = (None, None);
        }
        let what = || format!("ask {} which session holds {}", self.target.label, self.lock.name());
        found.map_err(|fault| fault.not_done(&what()))
    }

    /// [`Sentry::look_out`] without taking the lock, over one of the port's idle connections. It saves a connection
    /// to each server.
    ///
    /// # Errors
    /// The server did not answer.
    pub async fn look_out_over(
        &mut self,
        (port, place): (&MysqlPort, &Place),
        deadline: Mono,
    ) -> Result<Option<String>, PortError> {
        let (wire, eye) = port.shared.take_idle(place).map(|idle| (idle.wire, idle.eye)).unzip();
        (self.wire, self.marker, self.has_taken) = (wire, None, false);
        let found = self.look_out(false, deadline).await;
        if let Some(wire) = self.wire.take() {
            port.shared.put_idle(place, wire, eye.unwrap_or_default());
        }
        found
    }

    async fn ask(&mut self, takes: bool, deadline: Mono) -> Result<Option<String>, Fault> {
        let wire = match &mut self.wire {
            Some(wire) => wire,
            none => none.insert(Wire::open(&self.target, deadline).await?),
        };
        let dialect = Dialect::of(wire.version()).map_err(Fault::Local)?;
        let has_many = dialect.has_many_locks();
        let question = question(self.lock.name(), &self.mark, takes, has_many);
        let sets = wire.run(&question, deadline).await?;
        let holder = said(&sets, "holder")?;
        if holder.is_empty() {
            if takes && !has_many {
                let is_mine = is_mine(self.lock.name());
                let sets = wire.run(&is_mine, deadline).await?;
                self.mark_apart(said(&sets, "mine")? == "1", deadline).await?;
            }
            return Ok(None);
        }
        let ask = format!(
            "SELECT IFNULL(IS_USED_LOCK({}), '') AS holder",
            of_any_group(self.lock.name())
        );
        self.has_found_group = said(&wire.run(&ask, deadline).await?, "holder")? == holder;
        let sessions = wire.run("SHOW FULL PROCESSLIST", deadline).await?;
        Ok(name(self.lock, &holder, sessions.iter().flatten()))
    }

    /// Holds the mark as long as this manager has the lock. Until it does, the others of its group take it
    /// for a stranger, and wait.
    async fn mark_apart(&mut self, has_lock: bool, deadline: Mono) -> Result<(), Fault> {
        if !has_lock {
            self.marker = None;
            return Ok(());
        }
        let marker = match &mut self.marker {
            Some(marker) if !marker.is_broken() => marker,
            other => other.insert(Wire::open(&self.target, deadline).await?),
        };
        let mark = quote(&self.mark);
        let hold =
            format!("SELECT IF(IS_USED_LOCK({mark}) = CONNECTION_ID(), 1, GET_LOCK({mark}, 1))");
        marker.run(&hold, deadline).await.map(drop)
    }
}

/// The one value of a reply; empty: there is none.
fn said(sets: &[Vec<Row>], column: &str) -> Result<String, Fault> {
    let row = sets.first().and_then(|rows| rows.first()).map(Named);
    let value = row.map(|row| row.text(column)).transpose();
    Ok(value.map_err(|odd| Fault::Odd(odd.0))?.unwrap_or_default())
}

/// The quoted name of a lock that every Conclave group takes with one of MHA's.
fn of_any_group(lock: &str) -> String {
    quote(&format!("conclave.{lock}"))
}

fn is_mine(lock: &str) -> String {
    format!("SELECT IFNULL(IS_USED_LOCK({}) = CONNECTION_ID(), 0) AS mine", quote(lock))
}

/// Asks for the number of the connection that has the lock without the mark; empty: there is none.
/// `has_many`: a session can hold both.
fn question(lock: &str, mark: &str, takes: bool, has_many: bool) -> String {
    let (lock, mark, any) = (quote(lock), quote(mark), of_any_group(lock));
    let take = match (takes, has_many) {
        (true, true) => format!(
            "WHEN GET_LOCK({lock}, 0) = 1 THEN LEFT(GET_LOCK({mark}, 1) + GET_LOCK({any}, 1), 0) "
        ),
        (true, false) => format!("WHEN GET_LOCK({lock}, 0) = 1 THEN '' "),
        (false, _) => String::new(),
    };
    let is_ours = match has_many {
        true => format!("IS_USED_LOCK({lock}) = IS_USED_LOCK({mark})"),
        false => format!("IS_USED_LOCK({mark}) IS NOT NULL"),
    };
    format!(
        "SELECT CASE WHEN IS_USED_LOCK({lock}) = CONNECTION_ID() THEN '' {take}WHEN {is_ours} THEN '' \
         ELSE IFNULL(IS_USED_LOCK({lock}), '') END AS holder"
    )
}

/// Who has that connection, as far as the list of sessions tells. Who purges relay logs holds the lock for
/// failovers, too, for a few seconds and from the server's own host: that is no rival.
fn name<'r>(
    lock: MhaLock,
    holder: &str,
    sessions: impl Iterator<Item = &'r Row>,
) -> Option<String> {
    let mut mine = sessions.map(Named).filter(|row| row.text("Id").is_ok_and(|id| id == holder));
    let who = mine.next().and_then(|row| Some((row.text("User").ok()?, row.text("Host").ok()?)));
    if lock == MhaLock::Failover && who.as_ref().is_some_and(|(_, host)| is_local(host)) {
        return None;
    }
    let who = who.map(|(user, host)| format!("{user}@{host}, "));
    Some(format!("{}connection {holder}", who.unwrap_or_default()))
}

/// As the list of sessions has it: `localhost`, or an address with a port.
fn is_local(host: &str) -> bool {
    host == "localhost" || host.starts_with("localhost:") || host.starts_with("127.")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lock_is_taken_only_where_that_is_wanted() {
        for has_many in [true, false] {
            let ask = |takes| question(MhaLock::Failover.name(), "m", takes, has_many);
            assert!(ask(true).contains("GET_LOCK('MHA_Master_High_Availability_Failover', 0)"));
            assert_eq!(
                ask(true).contains("GET_LOCK('m'"),
                has_many,
                "it would let go of the first"
            );
            assert!(!ask(false).contains("GET_LOCK("));
        }
    }

    #[test]
    fn who_purges_relay_logs_is_told_from_who_fails_over_by_where_he_is() {
        for host in ["localhost", "localhost:41022", "127.0.0.1:41022"] {
            assert!(is_local(host), "{host}");
        }
        assert!(!is_local("10.0.0.5:41022"));
    }
}
