//! The tasks of the switch to GTIDs, and those that add GTIDs to a server.

use conclave_core::{
    decide::rules::server::errant,
    model::{Family, GtidMode, GtidSet},
    ports::Place,
};

use super::{Ended, PATIENCE, Worker, failure, pause_before};
use crate::clock::SystemClock;

impl Worker<'_> {
    pub(super) async fn commit_empty(&mut self, gtids: &GtidSet) -> Ended {
        let missing = gtids.minus(&self.facts().await?.executed);
        self.mysql.commit_empty(self.place, &errant::each(&missing), self.deadline).await
    }

    pub(super) async fn skip_unlogged(&mut self, gtids: &GtidSet) -> Ended {
        let (facts, deadline) = (self.facts().await?, self.deadline);
        let link = facts.replica.as_ref().ok_or_else(|| failure("it has no source"))?;
        let missing = gtids.minus(&facts.executed);
        self.session()?.skip(&missing, &link.options.channel, deadline).await
    }

    pub(super) async fn check_unsafe(&mut self) -> Ended {
        let found = self.mysql.unsafe_for_gtids(self.place, self.deadline).await?;
        if found.is_empty() {
            return Ok(());
        }
        Err(failure(format!(
            "GTIDs stay off, because applications run statements that GTIDs forbid: {}. The error log of {} shows them. \
             Correct them, run TRUNCATE performance_schema.events_errors_summary_global_by_error there, and repeat this command",
            found.join(", "),
            self.place.server.name
        )))
    }

    pub(super) async fn set_gtid_mode(&mut self, wanted: GtidMode) -> Ended {
        let (mode, _) = self.mysql.gtid_mode(self.place, self.deadline).await?;
        if (mode, wanted) == (GtidMode::On, GtidMode::OffPermissive) {
            self.sql("SET PERSIST gtid_mode = ON_PERMISSIVE").await?;
        }
        self.sql(&format!("SET PERSIST gtid_mode = {}", wanted.as_str())).await
    }

    pub(super) async fn await_anonymous(&mut self) -> Ended {
        let (primary, end) =
            (self.place_of(self.cluster.primary())?, SystemClock.after(PATIENCE / 3));
        while self.mysql.has_anonymous_transactions(&primary, self.deadline).await? {
            if !pause_before(end).await {
                return Err(failure("a transaction without a GTID is still open on the primary"));
            }
        }
        self.catch_up().await.map(drop)
    }

    /// Waits until the replica has executed its source's present binlog, and returns that source.
    async fn catch_up(&mut self) -> Ended<Place> {
        let Self { mysql, place, deadline, .. } = *self;
        let link = mysql.applied(place, deadline).await?;
        let source =
            link.and_then(|(host, port, _)| self.cluster.definition.server_at(&host, port));
        let source = self.place_of(source.map(|it| &it.name))?;
        let (wanted, end) =
            (mysql.binlog_end(&source, deadline).await?, SystemClock.after(PATIENCE / 3));
        while mysql.applied(place, deadline).await?.is_none_or(|(_, _, it)| wanted.is_beyond(&it)) {
            if !pause_before(end).await {
                return Err(failure(format!("{} has not caught up", place.server.name)));
            }
        }
        Ok(source)
    }

    /// A MariaDB replica that was seeded from a dump may have a `gtid_slave_pos` from which it would repeat or skip transactions.
    pub(super) async fn use_gtid(&mut self) -> Ended {
        let (facts, deadline) = (self.facts().await?, self.deadline);
        let Some(link) = facts.replica.as_ref().filter(|it| !it.auto_position) else {
            return Ok(());
        };
        // The change discards the relay log, so the source must be able to send it again.
        let source = self.catch_up().await?;
        if facts.family() == Family::Mysql {
            return self.session()?.use_auto_position(&link.options.channel, deadline).await;
        }
        if !link.options.channel.is_empty() || !self.cluster.is_primary(&source.server.name) {
            return Err(failure(
                "it does not replicate from the primary over its default connection; change it by hand",
            ));
        }
        let changed = async {
            self.sql("STOP SLAVE").await?;
            if !self.mysql.has_true_gtid_position(self.place, &source, deadline).await? {
                return Err(failure("its gtid_slave_pos differs from BINLOG_GTID_POS() of its position on the primary; set that value by hand"));
            }
            self.sql("CHANGE MASTER TO MASTER_USE_GTID = slave_pos").await
        }.await;
        self.sql("START SLAVE").await.and(changed)
    }
}
