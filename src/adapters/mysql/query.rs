//! Asks a server about its long-running statements.

use conclave_core::{
    model::Mono,
    ports::{Place, PortError},
};

use super::{MysqlPort, dialect::audit, fault::Fault, reply::Named, wire::Wire};

impl MysqlPort {
    /// Everybody's statements that have run for so many seconds, replication left out; one sentence each.
    ///
    /// # Errors
    /// The server was not reached, or does not tell.
    pub async fn long_queries(
        &self,
        place: &Place,
        seconds: u64,
        deadline: Mono,
    ) -> Result<Vec<String>, PortError> {
        self.long_statements(place, (seconds, ""), deadline).await
    }

    /// As [`MysqlPort::long_queries`], without `SELECT` and `SHOW` statements.
    ///
    /// # Errors
    /// The server was not reached, or does not tell.
    pub async fn long_updates(
        &self,
        place: &Place,
        seconds: u64,
        deadline: Mono,
    ) -> Result<Vec<String>, PortError> {
        let writes = " AND LOWER(COALESCE(INFO, '')) NOT REGEXP '^[[:space:](]*(select|show)'";
        self.long_statements(place, (seconds, writes), deadline).await
    }

    pub(super) async fn count_busy_appliers(
        &self,
        place: &Place,
        deadline: Mono,
    ) -> Result<u64, PortError> {
        let target = self.shared.target(place)?;
        let fail = |fault: Fault| fault.not_done(&format!("ask {} for its appliers", target.label));
        let mut wire = Wire::open(&target, deadline).await.map_err(fail)?;
        let sets = wire.run(audit::COUNT_BUSY_APPLIERS, deadline).await.map_err(fail)?;
        wire.close(deadline).await;
        let busy = sets.iter().flatten().next().map_or(Ok(0), |row| Named(row).value("busy"));
        busy.map_err(|odd| fail(Fault::Odd(odd.0)))
    }

    /// `more` is added to the condition.
    async fn long_statements(
        &self,
        place: &Place,
        (seconds, more): (u64, &str),
        deadline: Mono,
    ) -> Result<Vec<String>, PortError> {
        let target = self.shared.target(place)?;
        let fail =
            |fault: Fault| fault.not_done(&format!("list the running queries on {}", target.label));
        let ask = format!(
            "SELECT ID AS id, USER AS account, HOST AS host, TIME AS seconds \
             FROM information_schema.processlist WHERE TIME >= {seconds} AND ID <> CONNECTION_ID() \
             AND USER NOT IN ('system user', 'event_scheduler', 'unauthenticated user') \
             AND COMMAND NOT IN ('Sleep', 'Connect', 'Daemon', 'Killed') \
             AND COMMAND NOT LIKE 'Binlog Dump%'{more}"
        );
        let mut wire = Wire::open(&target, deadline).await.map_err(fail)?;
        let sets = wire.run(&ask, deadline).await.map_err(fail)?;
        wire.close(deadline).await;
        let sentence = |row: Named<'_>| {
            let (id, account) = (row.text("id")?, row.text("account")?);
            let (host, seconds) = (row.text("host")?, row.text("seconds")?);
            Ok(format!("connection {id} of {account}@{host}, for {seconds} s"))
        };
        let all: Result<_, super::reply::Odd> =
            sets.iter().flatten().map(Named).map(sentence).collect();
        all.map_err(|odd| fail(Fault::Odd(odd.0)))
    }
}
