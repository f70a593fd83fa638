//! ProxySQL, through its admin interface.
//!
//! The epoch record is the `comment` of the rows in the writer hostgroup. The interface ignores `BEGIN`, and runs one
//! statement at a time in SQLite. So one `UPDATE` checks the record and sets the status of every row. A late
//! `LOAD ... TO RUNTIME` is harmless, because it loads the table as it is then.
//!
//! **Source:** ProxySQL 2.7, `lib/ProxySQL_Admin.cpp` and `lib/MySQL_HostGroups_Manager.cpp`.

mod admin;
mod load;
mod runtime;

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
};

use conclave_core::{
    model::{
        Entries, Hostgroups, Listed, Listing, Mono, PublishError, PublisherFault, Reading, Stamp,
    },
    ports::Clock,
};
use mysql_async::Conn;

use self::{
    admin::Admin,
    runtime::{Runtime, Tables},
};
use super::{Call, Result, lock, shared::Shared};
use crate::clock::SystemClock;

const MEMORY: &str = "mysql_servers";
const RUNTIME: &str = "runtime_mysql_servers";
const DISK: &str = "disk.mysql_servers";

/// The columns that the managers set. A new row copies every other column from an existing row.
const COLUMNS: &str = "hostgroup_id, hostname, port, status, comment";

/// A row's key as one text.
const KEY: &str = "hostgroup_id || ' ' || hostname || ' ' || port";

/// The values of [`COLUMNS`].
type Server = (u32, String, u16, String, String);

/// A row of `PRAGMA table_info`: number, name, type, whether it is `NOT NULL`, default in SQL, and place in the key.
type Column = (u32, String, String, u8, Option<String>, u8);

/// By the proxy's addresses.
pub(super) type Runtimes = Shared<Vec<String>, Runtime>;

/// The state of one cluster's use of one proxy.
#[derive(Default)]
pub(super) struct Proxy {
    /// An idle connection.
    spare: Mutex<Option<Conn>>,
    /// Keeps the shared copy alive between two reads.
    runtime: Mutex<Option<Arc<Runtime>>>,
    /// When the runtime tables were last read or loaded for this cluster.
    last_use: Mutex<Mono>,
}

impl Proxy {
    fn note_use(&self) {
        *lock(&self.last_use) = SystemClock.now();
    }
}

pub(super) async fn log_in(call: &Call<'_>, groups: &Hostgroups) -> Result<()> {
    Admin::open(call, groups).await.map(drop)
}

pub(super) async fn read(call: &Call<'_>, groups: &Hostgroups) -> Result<Reading> {
    let select = |table: &str| {
        format!("SELECT {COLUMNS} FROM {table} WHERE hostgroup_id IN ({})", ids(groups))
    };
    let mut admin = Admin::open(call, groups).await?;
    let mut memory = admin.rows::<Server>(&select(MEMORY)).await;
    if memory.is_err() && admin.is_reused {
        // The proxy may have restarted since the last read.
        admin = Admin::open(call, groups).await?;
        memory = admin.rows(&select(MEMORY)).await;
    }
    let memory = memory?;
    let runtime = runtime_tables(&mut admin, groups).await?;
    let listing = &call.order.listing;
    let disk = if is_saved(listing) { Some(admin.rows(&select(DISK)).await?) } else { None };
    admin.keep();

    let comments = memory.iter().filter(|row| row.0 == groups.writer).map(|row| &row.4);
    let record = comments.filter(|comment| comment.starts_with(Stamp::MARK)).max();
    let mut reading = Reading {
        stamp: record.and_then(|record| Stamp::parse(record)),
        version: record.cloned().unwrap_or_default().into_bytes(),
        ..Reading::default()
    };
    let saved = disk.as_ref().map(|rows| (DISK, rows));
    for (table, rows) in [(MEMORY, &memory), (RUNTIME, &runtime.servers)].into_iter().chain(saved) {
        reading.found.extend(entries(table, groups, rows));
        reading.wanted.extend(entries(table, groups, &wanted(groups, listing)));
    }
    Ok(reading)
}

fn runtime(call: &Call<'_>) -> Result<Arc<Runtime>> {
    call.port.runtimes.get(call.publisher().addresses.clone(), || Ok(Runtime::new()))
}

/// Fails if ProxySQL's monitor uses one of the hostgroups.
async fn runtime_tables(admin: &mut Admin<'_>, groups: &Hostgroups) -> Result<Arc<Tables>> {
    let call = admin.call;
    let proxy = &call.link.proxysql;
    let runtime = runtime(call)?;
    *lock(&proxy.runtime) = Some(runtime.clone());
    let last_use = *lock(&proxy.last_use);
    let tables = runtime.tables(admin, last_use).await?;
    proxy.note_use();
    let is_own = |group: u32| group == groups.writer || Some(group) == groups.reader;
    if let Some((writer, _)) = tables.monitored.iter().find(|it| is_own(it.0) || is_own(it.1)) {
        return Err(PublisherFault::Failed.because(format!(
            "ProxySQL's own monitor also moves servers in these hostgroups; delete the row with \
             writer_hostgroup = {writer} from mysql_replication_hostgroups"
        )));
    }
    Ok(tables)
}

pub(super) async fn write(
    call: &Call<'_>,
    groups: &Hostgroups,
    reading: &Reading,
    stamp: &Stamp,
) -> Result<()> {
    let listing = &call.order.listing;
    let rows = wanted(groups, listing);
    let mut admin = Admin::open(call, groups).await?;
    let columns = admin.rows(&format!("PRAGMA table_info({MEMORY})")).await?;
    admin.run(&add_missing(&rows, &columns)).await?;
    let before = String::from_utf8_lossy(&reading.version);
    if admin.run(&compare_and_set(groups, &rows, &before, stamp)).await? == 0 {
        return Err(PublishError::conflict());
    }
    load::load(&mut admin, groups, &rows, &columns).await?;
    call.link.proxysql.note_use();
    if is_saved(listing) {
        // `SAVE MYSQL SERVERS TO DISK` would also save a person's unfinished changes to other hostgroups.
        let own = format!("hostgroup_id IN ({})", ids(groups));
        admin
            .run(&format!("INSERT OR REPLACE INTO {DISK} SELECT * FROM main.{MEMORY} WHERE {own}"))
            .await?;
        let kept = format!("SELECT {KEY} FROM main.{MEMORY} WHERE {own}");
        admin.run(&format!("DELETE FROM {DISK} WHERE {own} AND {KEY} NOT IN ({kept})")).await?;
    }
    admin.keep();
    Ok(())
}

pub(super) async fn connections_in_use(call: &Call<'_>, groups: &Hostgroups) -> Result<u64> {
    let sql = format!(
        "SELECT ConnUsed FROM stats_mysql_connection_pool WHERE hostgroup = {}",
        groups.writer
    );
    let mut admin = Admin::open(call, groups).await?;
    let used = admin.rows::<u64>(&sql).await?.into_iter().sum();
    admin.keep();
    Ok(used)
}

/// A drain is not saved, because clients wait for it.
fn is_saved(listing: &Listing) -> bool {
    !listing.is_draining
}

fn ids(groups: &Hostgroups) -> String {
    let reader = groups.reader.map(|reader| format!(", {reader}")).unwrap_or_default();
    format!("{}{reader}", groups.writer)
}

/// The rows that get connections.
fn wanted(groups: &Hostgroups, listing: &Listing) -> Vec<Server> {
    let row = |group, server: &Listed, status: &str| {
        (group, server.host.clone(), server.port, status.to_owned(), String::new())
    };
    let status = if listing.is_draining { "OFFLINE_SOFT" } else { "ONLINE" };
    let mut rows = vec![row(groups.writer, &listing.primary, status)];
    if let Some(group) = groups.reader {
        rows.extend(listing.readers.iter().map(|server| row(group, server, "ONLINE")));
    }
    rows
}

/// The servers in use in each hostgroup. ProxySQL shuns a server by itself, and tries it again later. A writer that is
/// `OFFLINE_SOFT` still runs its open transactions.
fn entries(table: &str, groups: &Hostgroups, rows: &[Server]) -> Entries {
    let entry = |group: u32| {
        let in_use = |(_, host, port, status, _): &Server| match &*status.to_uppercase() {
            "OFFLINE_HARD" => None,
            "OFFLINE_SOFT" => {
                (group == groups.writer).then(|| format!("{host}:{port} OFFLINE_SOFT"))
            }
            _ => Some(format!("{host}:{port}")),
        };
        let servers: BTreeSet<String> =
            rows.iter().filter(|row| row.0 == group).filter_map(in_use).collect();
        (format!("hostgroup {group} in {table}"), Vec::from_iter(servers).join(", "))
    };
    [groups.writer].into_iter().chain(groups.reader).map(entry).collect()
}

/// The new rows are `OFFLINE_HARD`, so this statement needs no condition.
fn add_missing(rows: &[Server], columns: &[Column]) -> String {
    let is_copied = |column: &&Column| !COLUMNS.split(", ").any(|own| own == column.1);
    let copied: Vec<&Column> = columns.iter().filter(is_copied).collect();
    let values = |row: &Server| {
        let (group, host, port, ..) = row;
        let rest: String = copied.iter().map(|column| format!(", {}", copy(column, row))).collect();
        format!("({group}, {}, {port}, 'OFFLINE_HARD', ''{rest})", literal(host))
    };
    format!(
        "INSERT OR IGNORE INTO {MEMORY} ({COLUMNS}{}) VALUES {}",
        copied.iter().map(|column| format!(", {}", column.1)).collect::<String>(),
        rows.iter().map(values).collect::<Vec<_>>().join(", ")
    )
}

/// The expression for one column of a new row.
fn copy((_, name, _, _, default, _): &Column, (group, host, port, ..): &Server) -> String {
    let first = |which: &str| {
        format!(
            "(SELECT {name} FROM {MEMORY} WHERE {which} ORDER BY UPPER(status) <> 'ONLINE', \
             hostname, port LIMIT 1)"
        )
    };
    let default = default.as_deref().unwrap_or("NULL");
    if name != "gtid_port" {
        return format!("COALESCE({}, {default})", first(&format!("hostgroup_id = {group}")));
    }
    // This port belongs to the server's own binlog reader. A row with another MySQL port may be another server on the
    // same host, and causal reads would then follow the wrong GTIDs.
    let own = first(&format!("hostname = {} AND port = {port} AND {name} > 0", literal(host)));
    let alike = first(&format!("hostgroup_id = {group} AND port = {port}"));
    format!("COALESCE({own}, {alike}, {default})")
}

/// No row is deleted, so each server keeps its settings. A former reader may finish its queries.
fn compare_and_set(groups: &Hostgroups, rows: &[Server], before: &str, stamp: &Stamp) -> String {
    let case = |(group, host, port, status, _): &Server| {
        format!(
            "WHEN hostgroup_id = {group} AND hostname = {} AND port = {port} THEN '{status}'",
            literal(host)
        )
    };
    let (writer, mark) = (groups.writer, Stamp::MARK);
    format!(
        "UPDATE {MEMORY} SET status = CASE {} WHEN hostgroup_id = {writer} OR UPPER(status) = \
         'OFFLINE_HARD' THEN 'OFFLINE_HARD' ELSE 'OFFLINE_SOFT' END, comment = CASE WHEN hostgroup_id \
         = {writer} THEN {} ELSE comment END WHERE hostgroup_id IN ({}) AND (SELECT \
         COALESCE(MAX(comment), '') FROM {MEMORY} WHERE hostgroup_id = {writer} AND comment GLOB \
         '{mark}*') = {}",
        rows.iter().map(case).collect::<Vec<_>>().join(" "),
        literal(&stamp.to_string()),
        ids(groups),
        literal(before)
    )
}

/// A string in SQLite's syntax, in which a backslash has no meaning.
fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}
