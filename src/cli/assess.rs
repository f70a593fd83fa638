//! Probes and audits a server once, as a manager does, for the commands that run before any manager.

use std::collections::BTreeSet;

use conclave_core::{
    model::{Audit, AuditKind, DataReport, Mono},
    ports::{Mysql, Place, PortError},
};

use super::waits::SERVER_ANSWER;
use crate::{adapters::mysql::MysqlPort, clock::SystemClock, config::mha::Found};

/// The audits that need only SQL. A failed audit leaves its checks not known.
pub(super) async fn audit(
    port: &MysqlPort,
    place: &Place,
    accounts: &BTreeSet<&str>,
    now: Mono,
) -> Audit {
    let mut audit = Audit::default();
    match port.setup(place, accounts, SystemClock.after(SERVER_ANSWER)).await {
        Ok(setup) => audit.record_setup(now, setup),
        Err(error) => audit.give_up(AuditKind::Setup, error.to_string()),
    }
    match port.nontransactional_tables(place, SystemClock.after(SERVER_ANSWER)).await {
        Ok(tables) => audit.data = Some((now, DataReport { tables, ..DataReport::default() })),
        Err(error) => audit.give_up(AuditKind::Data, error.to_string()),
    }
    audit
}

/// The values that an import takes from a server of MHA's file.
pub(super) async fn find(port: &MysqlPort, place: &Place) -> Result<Found, PortError> {
    let deadline = SystemClock.after(SERVER_ANSWER);
    let facts = port.look(place, deadline).await?;
    let home = port.home(place, deadline).await.unwrap_or_default();
    Ok(Found {
        facts: Some(facts),
        data_dir: Some(home.data_dir).filter(|dir| !dir.is_empty()),
        log_bin: home.log_bin,
        replication_account: home.replication_account,
        audit: Audit::default(),
    })
}
