//! Loads one cluster's rows into the runtime, and keeps every other hostgroup as it is.
//!
//! `LOAD MYSQL SERVERS TO RUNTIME` takes all hostgroups from `mysql_servers`, and drops the connections of each runtime
//! row that the table lacks. ProxySQL's monitors move servers only in the runtime, and a person may have prepared changes in
//! the table. So the table gets the runtime's rows of the other hostgroups for the time of the load.
//!
//! **Source:** ProxySQL 2.7, `commit` and `read_only_action_v2` in `lib/MySQL_HostGroups_Manager.cpp`.

use std::collections::{BTreeMap, BTreeSet};

use conclave_core::model::{Hostgroups, PublisherKind, Stamp};
use mysql_async::{Row, from_value_opt};

use super::{Admin, COLUMNS, Column, MEMORY, RUNTIME, Server, entries, literal, runtime};
use crate::adapters::publisher::{Call, Result, http, lock};

/// The values of [`COLUMNS`], and those of all other columns.
type FullRow = (Server, Vec<String>);

/// By hostgroup, host and port.
type Table = BTreeMap<(u32, String, u16), FullRow>;

/// Loads nothing if the runtime has the `wanted` rows already.
pub(super) async fn load(
    admin: &mut Admin<'_>,
    groups: &Hostgroups,
    wanted: &[Server],
    columns: &[Column],
) -> Result<()> {
    let others = columns.iter().map(|column| column.1.as_str());
    let others = others.filter(|name| !COLUMNS.split(", ").any(|own| own == *name));
    let names = [COLUMNS].into_iter().chain(others).collect::<Vec<_>>().join(", ");
    let shared = runtime(admin.call)?;
    let mut undo = shared.undo.lock().await;
    // An earlier load may have reached its deadline.
    run_all(admin, &mut undo).await?;
    let live = table(admin, &names, RUNTIME).await?;
    let servers: Vec<Server> = live.values().map(|row| row.0.clone()).collect();
    if entries(RUNTIME, groups, &servers) == entries(RUNTIME, groups, wanted) {
        return Ok(());
    }
    let memory = table(admin, &names, MEMORY).await?;
    // The managers of another group may be changing a hostgroup that has an epoch record.
    let marked = memory.values().filter(|row| row.0.4.starts_with(Stamp::MARK)).map(|row| row.0.0);
    let mut published = published(admin.call);
    published.extend(marked.filter(|group| !shared.is_monitored(*group)));
    published.extend([groups.writer].into_iter().chain(groups.reader));

    let mut changes = Vec::new();
    let keys: BTreeSet<_> = memory.keys().chain(live.keys()).collect();
    for key in keys.into_iter().filter(|key| !published.contains(&key.0)) {
        let own = memory.get(key);
        let kept = live.get(key).filter(|row| is_in_use(row)).map(|row| loadable(row, own));
        if kept.as_ref() != own.filter(|row| is_in_use(row)) {
            changes.push(statement(&names, key, kept.as_ref()));
            undo.push(statement(&names, key, own));
        }
    }
    run_all(admin, &mut changes).await?;
    admin.run("LOAD MYSQL SERVERS TO RUNTIME").await?;
    run_all(admin, &mut undo).await
}

/// The hostgroups of this proxy that this manager writes, for any cluster.
fn published(call: &Call<'_>) -> BTreeSet<u32> {
    let mut all = BTreeSet::new();
    for link in lock(&call.port.links).values() {
        if let PublisherKind::Proxysql(groups) = &link.publisher.kind
            && link.publisher.addresses == call.publisher().addresses
        {
            all.extend([groups.writer].into_iter().chain(groups.reader));
        }
    }
    all
}

async fn table(admin: &mut Admin<'_>, names: &str, table: &str) -> Result<Table> {
    let rows: Vec<Row> = admin.rows(&format!("SELECT {names} FROM {table}")).await?;
    let entry = |row: Row| {
        let values = row.unwrap().into_iter().map(|it| from_value_opt::<String>(it).ok());
        let values: Vec<String> = values.collect::<Option<_>>()?;
        let [group, host, port, status, comment, rest @ ..] = &values[..] else { return None };
        let (group, port) = (group.parse().ok()?, port.parse().ok()?);
        let server: Server = (group, host.clone(), port, status.to_uppercase(), comment.clone());
        Some(((group, host.clone(), port), (server, rest.to_vec())))
    };
    rows.into_iter().map(entry).collect::<Option<_>>().ok_or_else(|| http::foreign(admin.call))
}

fn is_in_use(row: &FullRow) -> bool {
    row.0.3 != "OFFLINE_HARD"
}

/// ProxySQL shuns a server for a while, but a load of that status would shun it for good.
fn loadable(live: &FullRow, own: Option<&FullRow>) -> FullRow {
    let mut row = live.clone();
    if row.0.3 == "SHUNNED" && own.is_none_or(|own| own.0.3 != "SHUNNED") {
        row.0.3 = "ONLINE".into();
    }
    row
}

/// The statement after which the table has this row, or no row with this key.
fn statement(
    names: &str,
    (group, host, port): &(u32, String, u16),
    row: Option<&FullRow>,
) -> String {
    let host = literal(host);
    let Some(((.., status, comment), rest)) = row else {
        return format!(
            "DELETE FROM {MEMORY} WHERE hostgroup_id = {group} AND hostname = {host} AND port = {port}"
        );
    };
    let value = |it: &String| if it.parse::<u64>().is_ok() { it.clone() } else { literal(it) };
    let rest: String = rest.iter().map(|it| format!(", {}", value(it))).collect();
    format!(
        "INSERT OR REPLACE INTO {MEMORY} ({names}) VALUES ({group}, {host}, {port}, {}, {}{rest})",
        literal(status),
        literal(comment)
    )
}

/// Each statement leaves the list once it has run.
async fn run_all(admin: &mut Admin<'_>, statements: &mut Vec<String>) -> Result<()> {
    while let Some(statement) = statements.last() {
        admin.run(statement).await?;
        statements.pop();
    }
    Ok(())
}
