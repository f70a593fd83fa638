//! Gives a session's state to a new connection, and checks that its server has the session's rows.

use std::time::Duration;

use super::{
    snapshot::{Snapshot, Value},
    state::{State, TRACK},
};
use crate::{
    backend::Backend,
    fault::{Fault, Refusal},
    protocol::{command, status::IN_TRANSACTION},
    sql::Unmovable,
};

/// One assignment can change another variable, which a second one corrects.
const ROUNDS: usize = 2;

/// Switches tracking on, and reads the values with which the session begins. `is_login`: the server has just run its
/// `init_connect`. Returns whether that may write.
pub(super) async fn start(
    backend: &mut Backend,
    state: &mut State,
    is_login: bool,
) -> Result<bool, Fault> {
    let mut status = 0;
    let own = if backend.is_mariadb {
        &["max_statement_time"][..]
    } else {
        &["block_encryption_mode", "max_execution_time"]
    };
    own.iter().for_each(|name| state.set(name, Value::Unknown));
    let values = state.known.query("@@global.init_connect", backend.has_old_names);
    let [tracked, found] =
        backend.both([TRACK, values.as_bytes()], |ok| status = ok.status).await?;
    let mut may_write = false;
    let known = async {
        let found = tracked.and(found)?;
        if !is_login || found.value().is_empty() {
            return Ok(state.known.read(&found)?);
        }
        let effects = state.scan(found.value());
        may_write = effects.may_run_program();
        state.note_init_connect(&effects);
        // The values of user variables are read only for a move.
        let mut names = state.known.clone();
        let user = std::mem::take(&mut names.user);
        let mut known = read(backend, &names).await?;
        known.user = user;
        Ok::<_, Fault>(known)
    };
    match known.await {
        // The server has no session tracking, or the password has expired.
        Err(fault @ Fault::Answered(_)) if !fault.is_outage() => {
            state.unmovable = Some(Unmovable::UnknownState)
        }
        known => state.start(known?, status),
    }
    Ok(may_write)
}

async fn read(backend: &mut Backend, names: &Snapshot) -> Result<Snapshot, Fault> {
    Ok(names.read(&backend.query(&names.query("0", backend.has_old_names)).await?)?)
}

/// Succeeds only once the server shows every wanted value.
pub(crate) async fn restore(backend: &mut Backend, wanted: &Snapshot) -> Result<(), Fault> {
    let (mut round, mut status) = (0, 0);
    let sql = wanted.query("0", backend.has_old_names);
    let found = backend.run(command::QUERY, sql.as_bytes(), |ok| status = ok.status).await?;
    let mut present = wanted.read(&found)?;
    // The client has ended the transaction of `init_connect` on the last server, and would not end this one.
    if status & IN_TRANSACTION != 0 {
        backend.query("COMMIT AND NO CHAIN NO RELEASE").await?;
    }
    // The default roles may have changed since the login, and `init_connect` may choose a database.
    if present.roles != wanted.roles || present.database != wanted.database {
        if present.roles != wanted.roles {
            backend.query(&set_role(&wanted.roles, backend.is_mariadb)?).await?;
        }
        if !wanted.database.is_empty() {
            backend.run(command::INIT_DB, &wanted.database, |_| ()).await?;
        }
        present = read(backend, wanted).await?;
    }
    loop {
        let lacking = wanted.beyond(&present, backend.has_old_names);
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
        present = read(backend, wanted).await?;
        round += 1;
    }
}

/// MySQL shows the roles as a quoted list, and MariaDB shows one plain name.
fn set_role(roles: &[u8], is_mariadb: bool) -> Result<String, Refusal> {
    match str::from_utf8(roles).ok().filter(|it| it.is_ascii()) {
        None => Err(Refusal::Differs("roles".into())),
        Some("") => Ok("SET ROLE NONE".into()),
        Some(name) if is_mariadb => Ok(format!("SET ROLE `{}`", name.replace('`', "``"))),
        Some(list) => Ok(format!("SET ROLE {list}")),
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
