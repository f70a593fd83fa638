//! Carries out the changes that remove an obstacle to replication.

use std::time::Duration;

use conclave_core::{
    model::{Micros, Mono, Receiver},
    ports::{Adjustment, Clock, PortError, Trouble},
};
use tokio::time::timeout;

use super::{
    MysqlSession,
    act::failed,
    dialect::{Dialect, Link, Terms, adjust},
    fault::Fault,
};
use crate::{adapters::names, clock::SystemClock};

/// How long a failover waits for the rotation of a binary log. A slower one goes on in the background.
const ROTATION: Duration = Duration::from_millis(200);

/// How long `gtid_strict_mode` stays off for a receiver that does not connect.
const CONNECTION: Micros = Micros(2_000_000);

impl MysqlSession {
    pub(super) async fn adjust(
        &mut self,
        change: &Adjustment,
        deadline: Mono,
    ) -> Result<(), PortError> {
        let mut password = None;
        let sql = match change {
            Adjustment::RotateLog => {
                self.rotate_log(deadline).await;
                return Ok(());
            }
            Adjustment::LockEverywhere { account } => {
                return self.lock_everywhere(account, deadline).await;
            }
            Adjustment::Overtake { is_strict } => {
                let start = adjust::overtake(&self.ask_link(deadline).await?.channel);
                let started = self.run(&start, deadline).await;
                return self
                    .run(&format!("SET GLOBAL gtid_strict_mode = {is_strict}"), deadline)
                    .await
                    .and(started);
            }
            Adjustment::StartAtFiltered => {
                let channel = self.ask_link(deadline).await?.channel;
                let started = self.start_at_filtered(&channel, deadline).await;
                return started.map_err(|fault| self.failed(&fault, change.describe()));
            }
            Adjustment::RescueWithTemporaryTables { .. } => {
                let terms = Terms { link: &Link::default(), password: None };
                let sql = self.dialect.statement(&change.clone().into(), &terms);
                sql.ok_or_else(|| {
                    PortError::not_done(
                        Trouble::Local,
                        format!("only MariaDB can {}", change.describe()),
                    )
                })?
            }
            Adjustment::Fetch { host, port, ticket } => {
                let (link, host) = (
                    self.ask_link(deadline).await?,
                    names::stand_in(host).map_or(host.clone(), |it| it.to_string()),
                );
                password = Some(ticket.password.clone().into());
                adjust::fetch(self.dialect, (&host, *port, ticket), &link)
            }
            Adjustment::ResumeAtBinlog => {
                let found = self
                    .column(adjust::ASK_POSITIONS, "found", change.describe(), deadline)
                    .await?;
                adjust::resume_at_newest(&found.concat())
            }
            Adjustment::EnableSemiSync => {
                let role =
                    if self.has_old_semi_sync(deadline).await? { "master" } else { "source" };
                format!("SET GLOBAL rpl_semi_sync_{role}_enabled = ON")
            }
            Adjustment::RaiseConnections => adjust::RAISE_CONNECTIONS.to_owned(),
            Adjustment::RestoreConnections => adjust::RESTORE_CONNECTIONS.to_owned(),
            Adjustment::RenewPassword { account } => {
                let link = self.ask_link(deadline).await?;
                let secret = password.insert(self.shared.password(&self.place.cluster, account)?);
                let is_mariadb = self.dialect == Dialect::MariaDb;
                adjust::renew_password(
                    (is_mariadb, matches!(self.dialect, Dialect::Mysql8 { .. })),
                    &link,
                    (account, secret),
                )
            }
            Adjustment::SkipFiltered { to } => {
                adjust::skip_filtered(&self.ask_link(deadline).await?.channel, to)
            }
        };
        let done = self.wire.run(&sql, deadline).await.map(drop);
        done.map_err(|fault| {
            failed(&fault, change.describe(), &self.wire.target().label, password.as_ref())
        })
    }

    /// Whether a loaded semi-sync plugin has "master" or "slave" in its names.
    pub(super) async fn has_old_semi_sync(&mut self, deadline: Mono) -> Result<bool, PortError> {
        let ask = "SHOW GLOBAL VARIABLES WHERE Variable_name IN ('rpl_semi_sync_master_enabled', 'rpl_semi_sync_slave_enabled')";
        Ok(!self.column(ask, "Value", "find the semi-sync plugins", deadline).await?.is_empty())
    }

    /// The receiver reads `gtid_strict_mode` when it connects. The setting is restored even if the start fails.
    async fn start_at_filtered(&mut self, channel: &str, deadline: Mono) -> Result<(), Fault> {
        let started = async {
            self.wire.run(&adjust::start_leniently(channel), deadline).await?;
            let until = SystemClock.now().plus(CONNECTION).min(deadline.minus(CONNECTION));
            while SystemClock.now() < until {
                let link = self.eye.look(&mut self.wire, deadline).await?.replica;
                if link.is_none_or(|link| link.receiver != Receiver::Connecting) {
                    break;
                }
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            Ok(())
        }
        .await;
        self.wire.run(&adjust::end_lenience(channel), deadline).await.and(started)
    }

    /// The statement may wait for a lock or for the disk, so it has a connection of its own.
    async fn rotate_log(&self, deadline: Mono) {
        let (shared, place) = (self.shared.clone(), self.place.clone());
        let rotation = tokio::spawn(async move {
            let rotate = async |wire: &mut super::wire::Wire| -> Result<(), Fault> {
                wire.run(adjust::ROTATE_LOG, deadline).await.map(drop)
            };
            if let Ok(Err(fault)) = shared.borrow(&place, deadline, rotate).await {
                tracing::warn!(
                    "{}",
                    fault.not_done(&format!("rotate the binary log of {}", place.server.name))
                );
            }
        });
        drop(timeout(ROTATION, rotation).await);
    }
}
