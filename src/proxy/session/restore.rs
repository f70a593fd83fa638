//! Gives a session's state to a new connection, and checks that its server has the session's rows.

use std::time::Duration;

use super::{
    snapshot::{Snapshot, Value},
    state::{State, TRACK},
};
use crate::{
    backend::Backend,
    fault::{Fault, Refusal},
    protocol::command,
    sql::Unmovable,
};

/// One assignment can change another variable, which a second one corrects.
const ROUNDS: usize = 2;

/// Switches tracking on, and reads the values with which the session begins.
pub(super) async fn start(backend: &mut Backend, state: &mut State) -> Result<(), Fault> {
    let mut status = 0;
    let own = if backend.is_mariadb {
        &["max_statement_time"][..]
    } else {
        &["block_encryption_mode", "max_execution_time"]
    };
    own.iter().for_each(|name| state.set(name, Value::Unknown));
    let values = state.known.query("0", backend.has_old_names);
    let [tracked, found] =
        backend.both([TRACK, values.as_bytes()], |ok| status = ok.status).await?;
    match tracked.and(found) {
        // The server has no session tracking, or the password has expired.
        Err(fault @ Fault::Answered(_)) if !fault.is_outage() => {
            state.unmovable = Some(Unmovable::UnknownState)
        }
        found => state.start(state.known.read(&found?)?, status),
    }
    Ok(())
}

async fn read(backend: &mut Backend, names: &Snapshot) -> Result<Snapshot, Fault> {
    Ok(names.read(&backend.query(&names.query("0", backend.has_old_names)).await?)?)
}

/// Succeeds only once the server shows every wanted value.
pub(super) async fn restore(backend: &mut Backend, wanted: &Snapshot) -> Result<(), Fault> {
    let mut round = 0;
    loop {
        let lacking = wanted.beyond(&read(backend, wanted).await?, backend.has_old_names);
        let Some((first, _)) = lacking.first() else {
            return backend.run(command::QUERY, TRACK, |_| ()).await.map(drop);
        };
        let assignments: Option<Vec<String>> =
            lacking.iter().map(|(name, it)| Some(format!("{name} = {}", it.as_ref()?))).collect();
        let assignments = assignments
            .filter(|_| round < ROUNDS)
            .ok_or_else(|| Refusal::Differs(first.clone()))?;
        backend.query(&format!("SET {}", assignments.join(", "))).await.map_err(
            |fault| match fault {
                Fault::Answered(_) if !fault.is_outage() => {
                    Refusal::Differs(format!("variables: {fault}")).into()
                }
                other => other,
            },
        )?;
        round += 1;
    }
}

/// Waits until the replica has all present transactions of the primary. Those include every row that a reader has seen.
pub(super) async fn catch_up(
    replica: &mut Backend,
    mut primary: Backend,
    limit: Duration,
) -> Result<(), Fault> {
    let (position, wait) = match primary.is_mariadb {
        true => ("@@global.gtid_binlog_pos, 1", "MASTER_GTID_WAIT"),
        false => ("@@global.gtid_executed, @@gtid_mode = 'ON'", "WAIT_FOR_EXECUTED_GTID_SET"),
    };
    let found = primary.query(&format!("SELECT {position} LIMIT 1")).await?;
    primary.quit();
    let Some((position, b"1")) = found.pairs().next() else { return Err(Refusal::Stale.into()) };
    let sql = format!(
        "SELECT {wait}(_utf8mb4 x'{}', {:.3}) LIMIT 1",
        hex::encode_upper(position),
        limit.as_secs_f64().max(0.001)
    );
    if replica.query(&sql).await?.value() == b"0" { Ok(()) } else { Err(Refusal::Stale.into()) }
}
