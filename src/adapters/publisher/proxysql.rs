//! ProxySQL, through its admin interface.
//!
//! The epoch record is the `comment` of the rows in the writer hostgroup. The interface ignores `BEGIN`, and runs one
//! statement at a time in SQLite. So one `UPDATE` checks the record and sets the status of every row. A late
//! `LOAD ... TO RUNTIME` is harmless, because it loads the table as it is then.
//!
//! **Source:** ProxySQL 2.7, `lib/ProxySQL_Admin.cpp` and `lib/MySQL_HostGroups_Manager.cpp`.

use std::{collections::BTreeSet, sync::Mutex};

use conclave_core::model::{
    Entries, Hostgroups, Listed, Listing, PublishError, PublisherFault, Reading, Stamp,
};
use mysql_async::{ClientIdentity, Conn, OptsBuilder, SslOpts, prelude::Queryable};
use secrecy::ExposeSecret;

use super::{Call, Result, http, lock};

const MEMORY: &str = "mysql_servers";
const RUNTIME: &str = "runtime_mysql_servers";
const DISK: &str = "disk.mysql_servers";

/// The columns that a new row takes over from another row of its hostgroup, with ProxySQL's defaults.
const INHERITED: [(&str, u32); 6] = [
    ("weight", 1),
    ("compression", 0),
    ("max_connections", 1000),
    ("max_replication_lag", 0),
    ("use_ssl", 0),
    ("max_latency_ms", 0),
];

/// An idle connection.
#[derive(Default)]
pub(super) struct Spare(Mutex<Option<Conn>>);

/// `hostgroup_id`, `hostname`, `port`, `status` and `comment`.
type Server = (u32, String, u16, String, String);

pub(super) async fn read(call: &Call<'_>, groups: &Hostgroups) -> Result<Reading> {
    let ids = ids(groups);
    let monitored = format!(
        "SELECT writer_hostgroup FROM runtime_mysql_replication_hostgroups WHERE writer_hostgroup IN \
         ({ids}) OR reader_hostgroup IN ({ids})"
    );
    let mut admin = Admin::open(call, groups).await?;
    let mut found = admin.rows::<u32>(&monitored).await;
    if found.is_err() && admin.is_reused {
        // The proxy may have restarted since the last read.
        admin = Admin::open(call, groups).await?;
        found = admin.rows(&monitored).await;
    }
    if let Some(writer) = found?.first() {
        return Err(PublisherFault::Failed.because(format!(
            "ProxySQL's own monitor also moves servers in these hostgroups; delete the row with \
             writer_hostgroup = {writer} from mysql_replication_hostgroups"
        )));
    }
    let mut reading = Reading::default();
    for table in tables(&call.order.listing) {
        let sql = format!(
            "SELECT hostgroup_id, hostname, port, status, comment FROM {table} WHERE hostgroup_id IN ({ids})"
        );
        let rows: Vec<Server> = admin.rows(&sql).await?;
        if *table == MEMORY {
            let comments = rows.iter().filter(|row| row.0 == groups.writer).map(|row| &row.4);
            let record = comments.filter(|comment| comment.starts_with(Stamp::MARK)).max();
            reading.stamp = record.and_then(|record| Stamp::parse(record));
            reading.version = record.cloned().unwrap_or_default().into_bytes();
        }
        reading.found.extend(entries(table, groups, &rows));
        reading.wanted.extend(entries(table, groups, &wanted(groups, &call.order.listing)));
    }
    admin.keep();
    Ok(reading)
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
    admin.run(&add_missing(&rows)).await?;
    let before = String::from_utf8_lossy(&reading.version);
    if admin.run(&compare_and_set(groups, &rows, &before, stamp)).await? == 0 {
        return Err(PublishError::conflict());
    }
    admin.run("LOAD MYSQL SERVERS TO RUNTIME").await?;
    if tables(listing).contains(&DISK) {
        admin.run("SAVE MYSQL SERVERS TO DISK").await?;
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
fn tables(listing: &Listing) -> &'static [&'static str] {
    if listing.is_draining { &[MEMORY, RUNTIME] } else { &[MEMORY, RUNTIME, DISK] }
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
fn add_missing(rows: &[Server]) -> String {
    let values = |(group, host, port, ..): &Server| {
        let inherited = INHERITED.map(|(column, usual)| {
            format!(
                "COALESCE((SELECT {column} FROM {MEMORY} WHERE hostgroup_id = {group} ORDER BY \
                 UPPER(status) <> 'ONLINE', hostname, port LIMIT 1), {usual})"
            )
        });
        format!("({group}, {}, {port}, 'OFFLINE_HARD', {})", literal(host), inherited.join(", "))
    };
    format!(
        "INSERT OR IGNORE INTO {MEMORY} (hostgroup_id, hostname, port, status, {}) VALUES {}",
        INHERITED.map(|(column, _)| column).join(", "),
        rows.iter().map(values).collect::<Vec<_>>().join(", ")
    )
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

/// A connection to the admin interface. It is closed unless it is kept.
struct Admin<'a> {
    call: &'a Call<'a>,
    conn: Conn,
    is_reused: bool,
}

impl<'a> Admin<'a> {
    async fn open(call: &'a Call<'a>, groups: &Hostgroups) -> Result<Self> {
        let spare = lock(&call.link.proxysql.0).take();
        if let Some(conn) = spare {
            return Ok(Self { call, conn, is_reused: true });
        }
        let (host, port) = call.host_and_port()?;
        // With the last three settings the driver sends no query of its own. The interface would refuse that query.
        let options = OptsBuilder::default()
            .ip_or_hostname(host)
            .tcp_port(port)
            .user(Some(&groups.user))
            .pass(Some(call.secret()?.expose_secret()))
            .ssl_opts(tls(call)?)
            .prefer_socket(false)
            .max_allowed_packet(Some(1 << 24))
            .wait_timeout(Some(28_800));
        let conn = Conn::new(options).await.map_err(|cause| error(call, &cause))?;
        Ok(Self { call, conn, is_reused: false })
    }

    async fn rows<T: mysql_async::prelude::FromRow>(&mut self, sql: &str) -> Result<Vec<T>> {
        let rows: Vec<mysql_async::Row> =
            self.conn.query(sql).await.map_err(|cause| error(self.call, &cause))?;
        let typed = rows.into_iter().map(|row| T::from_row_opt(row).ok());
        typed.collect::<Option<_>>().ok_or_else(|| http::foreign(self.call))
    }

    /// Returns the number of changed rows.
    async fn run(&mut self, sql: &str) -> Result<u64> {
        self.conn.query_drop(sql).await.map_err(|cause| error(self.call, &cause))?;
        Ok(self.conn.affected_rows())
    }

    fn keep(self) {
        *lock(&self.call.link.proxysql.0) = Some(self.conn);
    }
}

/// TLS is used if the secrets file names an authority.
fn tls(call: &Call<'_>) -> Result<Option<SslOpts>> {
    let files = call.port.secrets.publisher_tls(&call.publisher().name);
    let Some(authority) = &files.ca_file else { return Ok(None) };
    let identity = match http::identity(&files)? {
        Some((cert, key)) => {
            Some(ClientIdentity::new(http::read_pem(cert)?.into(), http::read_pem(key)?.into()))
        }
        None => None,
    };
    let options =
        SslOpts::default().with_disable_built_in_roots(true).with_client_identity(identity);
    Ok(Some(options.with_root_certs(vec![http::read_pem(authority)?.into()])))
}

fn error(call: &Call<'_>, cause: &mysql_async::Error) -> PublishError {
    let address = call.publisher().addresses.first().map_or("", String::as_str);
    let (fault, text) = match cause {
        // ProxySQL gives the errors of SQLite the number 1045 as well. User admin is refused with 1040 from other hosts.
        mysql_async::Error::Server(answer) => {
            let is_login = ["Access denied", "only connect locally"]
                .iter()
                .any(|it| answer.message.contains(it));
            let fault = if is_login { PublisherFault::Denied } else { PublisherFault::Failed };
            (fault, format!("error {} ({})", answer.code, answer.message))
        }
        mysql_async::Error::Io(mysql_async::IoError::Io(cause)) => {
            (PublisherFault::Unreachable, cause.to_string())
        }
        cause => (PublisherFault::Unreachable, cause.to_string()),
    };
    fault.because(format!("{address}: {}", call.quote(&text)))
}
