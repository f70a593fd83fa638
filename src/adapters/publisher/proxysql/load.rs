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

use super::{Admin, COLUMNS, Column, KEY, MEMORY, RUNTIME, Server, entries, literal, runtime};
use crate::adapters::publisher::{Call, Result, http, lock};

/// The values of [`COLUMNS`], and those of all other columns.
type FullRow = (Server, Vec<String>);

/// Hostgroup, host and port.
type Key = (u32, String, u16);

type Table = BTreeMap<Key, FullRow>;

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

    let (mut during, mut after) = (Vec::new(), Vec::new());
    let keys: BTreeSet<_> = memory.keys().chain(live.keys()).collect();
    for key in keys.into_iter().filter(|key| !published.contains(&key.0)) {
        let own = memory.get(key);
        let kept = live.get(key).filter(|row| is_in_use(row)).map(|row| loadable(row, own));
        if kept.as_ref() != own.filter(|row| is_in_use(row)) {
            during.push((key.clone(), kept));
            after.push((key.clone(), own.cloned()));
        }
    }
    *undo = statements(&names, &after);
    run_all(admin, &mut statements(&names, &during)).await?;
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

/// ProxySQL shuns a server for a while, but a load of that status would shun it for good. `mysql_servers` refuses
/// ProxySQL 3's status `SHUNNED_AWS_BGD`.
fn loadable(live: &FullRow, own: Option<&FullRow>) -> FullRow {
    let mut row = live.clone();
    if row.0.3.starts_with("SHUNNED") && own.is_none_or(|own| own.0.3 != row.0.3) {
        row.0.3 = "ONLINE".into();
    }
    row
}

/// The statements after which the table has these rows, and no row for a key without one. There are at most two,
/// because a failover waits for them.
fn statements(names: &str, rows: &[(Key, Option<FullRow>)]) -> Vec<String> {
    let value = |it: &String| if it.parse::<u64>().is_ok() { it.clone() } else { literal(it) };
    let (mut present, mut absent) = (Vec::new(), Vec::new());
    for ((group, host, port), row) in rows {
        let Some(((.., status, comment), rest)) = row else {
            absent.push(literal(&format!("{group} {host} {port}")));
            continue;
        };
        let [host, status, comment] = [host, status, comment].map(|it| literal(it));
        let rest: String = rest.iter().map(|it| format!(", {}", value(it))).collect();
        present.push(format!("({group}, {host}, {port}, {status}, {comment}{rest})"));
    }
    let mut all = Vec::new();
    if !present.is_empty() {
        all.push(format!(
            "INSERT OR REPLACE INTO {MEMORY} ({names}) VALUES {}",
            present.join(", ")
        ));
    }
    if !absent.is_empty() {
        all.push(format!("DELETE FROM {MEMORY} WHERE {KEY} IN ({})", absent.join(", ")));
    }
    all
}

/// Each statement leaves the list once it has run.
async fn run_all(admin: &mut Admin<'_>, statements: &mut Vec<String>) -> Result<()> {
    while let Some(statement) = statements.last() {
        admin.run(statement).await?;
        statements.pop();
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(group: u32, status: &str) -> FullRow {
        ((group, "a".into(), 3306, status.into(), String::new()), vec!["7".into()])
    }

    #[test]
    fn any_number_of_rows_takes_two_statements() {
        let change = |group: u32| -> (Key, Option<FullRow>) {
            ((group, "a".into(), 3306), (group < 200).then(|| row(group, "ONLINE")))
        };
        let all = statements("names", &Vec::from_iter((0..400).map(change)));
        assert_eq!(all.len(), 2);
        assert!(all[0].ends_with(", (199, 'a', 3306, 'ONLINE', '', 7)"), "{}", all[0]);
        assert!(all[1].ends_with(", '399 a 3306')"), "{}", all[1]);
        assert!(statements("names", &[]).is_empty());
    }

    #[test]
    fn only_a_configured_shunning_is_loaded() {
        let (online, shunned) = (row(1, "ONLINE"), row(1, "SHUNNED"));
        assert_eq!(loadable(&shunned, Some(&online)), online);
        assert_eq!(loadable(&shunned, Some(&shunned)), shunned);
        assert_eq!(loadable(&row(1, "SHUNNED_AWS_BGD"), None), online);
    }
}
