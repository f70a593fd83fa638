//! Keeps a replica's outside channels running when the cluster's receiver is stopped.
//!
//! MySQL's semi-sync replica plugin has one status for all channels. When any receiver stops, the others no longer
//! strip the semi-sync header, and stop at their next event with error 13122 [ran]. A new connection cures that.
//! So these receivers are reconnected once the plugin has its final setting. Their configuration is not changed.

use conclave_core::{
    model::Mono,
    ports::{PortError, SqlAction},
};

use super::{
    MysqlSession, Shared,
    dialect::{Dialect, Link, Terms},
    fault::Fault,
    reply::Named,
};
use crate::contain::Unpoisoned;

const ASK_RECEIVERS: &str = "SHOW GLOBAL STATUS WHERE Value = 'ON' \
    AND Variable_name IN ('Rpl_semi_sync_replica_status', 'Rpl_semi_sync_slave_status'); \
    SELECT CHANNEL_NAME AS name FROM performance_schema.replication_connection_status \
    WHERE SERVICE_STATE = 'ON'";

impl MysqlSession {
    /// Carries out an action, and reconnects the outside receivers that it or an earlier one has disturbed. A
    /// failure on an outside channel is logged, and does not hold up the step.
    pub(super) async fn carry_out_beside_others(
        &mut self,
        action: &SqlAction,
        deadline: Mono,
    ) -> Result<(), PortError> {
        if matches!(action, SqlAction::StopReceiver | SqlAction::StopReplica) {
            if self.link.is_none() {
                self.ask_link(deadline).await?;
            }
            if let Err(fault) = self.note_receivers(deadline).await {
                tracing::warn!("{}", self.failed(&fault, "list the outside channels"));
            }
        }
        if matches!(action, SqlAction::StartReceiver | SqlAction::StartReplica) {
            self.reconnect_receivers(deadline).await;
        }
        self.carry_out(action, deadline).await?;
        if *action == (SqlAction::SetSemiSyncReplica { on: false }) {
            self.reconnect_receivers(deadline).await;
        }
        Ok(())
    }

    async fn note_receivers(&mut self, deadline: Mono) -> Result<(), Fault> {
        if self.outside.is_empty() || self.dialect == Dialect::MariaDb {
            return Ok(());
        }
        let sets = self.wire.run(ASK_RECEIVERS, deadline).await?;
        let is_semi_sync = sets.first().is_some_and(|rows| !rows.is_empty());
        let running =
            sets.get(1).into_iter().flatten().filter_map(|row| Named(row).text("name").ok());
        let disturbed =
            running.filter(|name| is_semi_sync && self.outside.iter().any(|it| it.name == *name));
        let mut all = self.shared.disturbed.lock().unpoisoned();
        all.entry(Shared::key(&self.place)).or_default().extend(disturbed);
        Ok(())
    }

    async fn reconnect_receivers(&mut self, deadline: Mono) {
        let key = Shared::key(&self.place);
        let channels = self.shared.disturbed.lock().unpoisoned().remove(&key);
        // All are stopped first, as each stop disturbs the running ones.
        for action in [SqlAction::StopReceiver, SqlAction::StartReceiver] {
            for channel in channels.iter().flatten() {
                let link = Link { channel: channel.clone(), ..Link::default() };
                let sql = self.dialect.statement(&action, &Terms { link: &link, password: None });
                let Some(sql) = sql else { continue };
                if let Err(fault) = self.wire.run(&sql, deadline).await {
                    tracing::warn!(
                        "{}",
                        self.failed(&fault, &format!("reconnect channel '{channel}'"))
                    );
                }
            }
        }
    }
}
