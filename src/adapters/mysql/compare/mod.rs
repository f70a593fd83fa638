//! The reads of `conclave verify` on one server. No statement writes, takes a row lock, or is ended by `KILL`.

mod catalog;
mod column;
mod layout;
mod own_schema;
mod position;
mod stream;
mod table;
mod texts;
mod zoned;

use std::{
    collections::HashMap,
    hash::{DefaultHasher, Hash, Hasher},
    time::Duration,
};

use conclave_core::{model::ServerName, ports::Place};
use mysql_async::{Row, Value};

pub(crate) use self::{
    catalog::{Listed, Part, Storage},
    layout::Layout,
    position::Position,
    table::{Digest, Range, Table, Values},
    zoned::without_equal_times,
};
use super::{
    MysqlPort,
    dialect::Dialect,
    fault::Fault,
    privilege::{self, Release},
    wire::Wire,
};
use crate::clock::SystemClock;

/// The time for an answer. The server itself ends each read of rows after 0.8 s.
const ANSWER: Duration = Duration::from_secs(30);

/// `net_write_timeout` ends a statement whose result the manager does not take, because it would keep its metadata lock.
const SESSION: &str = "SET SESSION time_zone = '+00:00', sql_mode = 'ALLOW_INVALID_DATES', sql_auto_is_null = 0, sql_notes = 0, \
    sql_quote_show_create = 1, group_concat_max_len = 16777216, lock_wait_timeout = 1, net_write_timeout = 1, wait_timeout = 28800; \
    SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED, READ ONLY";

/// The values of a row's key columns, or the name of a part of a definition.
pub(crate) type Key = Vec<String>;

/// A hash for each key.
pub(crate) type Sample = HashMap<Key, u64>;

/// Statements whose rows begin with a key of `width` columns.
#[derive(Clone)]
pub(crate) struct Probe {
    sql: String,
    width: usize,
    /// The statement returns a hash for each row, and has no time limit.
    pub is_streamed: bool,
}

/// A failed read.
#[derive(Clone, Debug)]
pub(crate) struct Trouble {
    pub server: ServerName,
    pub kind: TroubleKind,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum TroubleKind {
    /// The statement has reached its time limit.
    Slow,
    /// The table, a column or an index no longer exists.
    Changed,
    /// The server cannot read this object.
    Error(String),
    /// The connection has failed.
    Lost(String),
    /// The managers' account cannot see all of the server's data.
    Denied(String),
}

/// One connection.
pub(crate) struct Reader {
    pub server: ServerName,
    wire: Wire,
    dialect: Dialect,
    /// On MySQL with GTIDs: `@@server_uuid`.
    origin: Option<String>,
    cores: u64,
}

impl MysqlPort {
    pub(crate) async fn reader(&self, place: &Place) -> Result<Reader, Trouble> {
        let server = place.server.name.clone();
        let lost = |why: String| Trouble { server: server.clone(), kind: TroubleKind::Lost(why) };
        let target = self.shared.target(place).map_err(|it| lost(it.to_string()))?;
        let wire =
            Wire::open(&target, SystemClock.after(ANSWER)).await.map_err(|it| lost(it.found()))?;
        let (dialect, release) =
            (Dialect::of(wire.version()).map_err(lost)?, Release::of(wire.version()));
        let mut reader = Reader { server, wire, dialect, origin: None, cores: 1 };
        // MySQL would store the tables' statistics in its dictionary.
        let own = match reader.is_mariadb() {
            true => "SET SESSION query_cache_type = OFF; SELECT NULL",
            false => {
                "SET SESSION information_schema_stats_expiry = 0 \
                /*!80030 , show_gipk_in_create_table_and_information_schema = ON */; \
                SELECT IF(@@gtid_mode = 'ON', @@server_uuid, NULL)"
            }
        };
        let sets = reader.run(&format!("{SESSION}; {own}; SHOW GRANTS")).await?;
        reader.origin = Some(first(sets.first())).filter(|it| !it.is_empty());
        let grants: Vec<String> = sets.iter().skip(1).flatten().map(|it| text(it, 0)).collect();
        if privilege::sees_everything(release, &grants) {
            reader.cores = reader.cores().await?;
            return Ok(reader);
        }
        let account = &place.admin_account;
        Err(reader.trouble(TroubleKind::Denied(format!(
            "does not let the account {account} read every schema; on the primary, run the statement that \
             `conclave grants --verify --user {account}` prints"
        ))))
    }
}

impl Reader {
    fn is_mariadb(&self) -> bool {
        self.dialect == Dialect::MariaDb
    }

    fn trouble(&self, kind: TroubleKind) -> Trouble {
        Trouble { server: self.server.clone(), kind }
    }

    async fn run(&mut self, sql: &str) -> Result<Vec<Vec<Row>>, Trouble> {
        self.run_within(sql, ANSWER).await
    }

    async fn run_within(&mut self, sql: &str, limit: Duration) -> Result<Vec<Vec<Row>>, Trouble> {
        self.wire
            .run_unkilled(sql, SystemClock.after(limit))
            .await
            .map_err(|it| self.trouble(kind_of(&it)))
    }

    pub(crate) async fn read(
        &mut self,
        probe: &Probe,
        times: usize,
    ) -> Result<Vec<Sample>, Trouble> {
        match probe.is_streamed {
            true => Ok(vec![self.stream(&probe.sql).await?]),
            false => Ok(probe.samples(&self.run(&probe.repeated(times)).await?, times)),
        }
    }

    /// MySQL's default resource group has all cores, and MariaDB's thread pool has their number by default.
    async fn cores(&mut self) -> Result<u64, Trouble> {
        const USUAL: u64 = 4;
        let sql = match self.is_mariadb() {
            true => "SELECT CONCAT('1-', @@thread_pool_size)",
            false => {
                "SELECT vcpu_ids FROM information_schema.resource_groups WHERE resource_group_name = 'USR_default'"
            }
        };
        let range = match self.run(sql).await {
            Err(Trouble { kind: TroubleKind::Error(_) | TroubleKind::Changed, .. }) => {
                String::new()
            }
            other => first(other?.first()),
        };
        let ends = range
            .split_once('-')
            .and_then(|it| it.0.parse::<u64>().ok().zip(it.1.parse::<u64>().ok()));
        Ok(ends.map_or(USUAL, |(first, last)| last.saturating_sub(first) + 1))
    }

    /// The running statements of the applications, and the server's cores.
    pub(crate) async fn load(&mut self) -> Result<(u64, u64), Trouble> {
        let sql = "SELECT COUNT(*) FROM information_schema.processlist WHERE command IN ('Query', 'Execute') \
            AND user NOT IN ('system user', SUBSTRING_INDEX(USER(), '@', 1)) AND IFNULL(state, '') NOT IN ('User sleep', 'User lock')";
        Ok((first(self.run(sql).await?.first()).parse().unwrap_or(0), self.cores))
    }

    pub(crate) async fn close(self) {
        self.wire.close(SystemClock.after(Duration::from_secs(1))).await;
    }
}

/// The text of most errors may quote a value, so only these keep it.
fn kind_of(fault: &Fault) -> TroubleKind {
    match fault.code() {
        None | Some(1053 | 1152 | 1158..=1161 | 1927 | 3032 | 3169 | 4031) => {
            TroubleKind::Lost(fault.found())
        }
        Some(1028 | 1205 | 1213 | 1317 | 1969 | 3024) => TroubleKind::Slow,
        Some(1049 | 1054 | 1146 | 1176 | 1412) => TroubleKind::Changed,
        Some(1030 | 1034 | 1142 | 1194 | 1195 | 1286 | 1712 | 1812 | 1814 | 1877 | 1932) => {
            TroubleKind::Error(fault.found())
        }
        Some(code) => TroubleKind::Error(format!("error {code}")),
    }
}

impl Probe {
    fn repeated(&self, times: usize) -> String {
        vec![self.sql.as_str(); times].join("; DO SLEEP(0.001); ")
    }

    /// Several rows may have one key. Their order does not count.
    fn samples(&self, sets: &[Vec<Row>], times: usize) -> Vec<Sample> {
        let sample = |sets: &[Vec<Row>]| {
            let mut sample = Sample::new();
            let creation =
                sets.iter().filter_map(|it| it.first()).find(|it| zoned::is_creation(it));
            let defaults = creation.map(|it| zoned::defaults(&text(it, 1))).unwrap_or_default();
            for row in sets.iter().flatten().filter(|it| !zoned::is_creation(it)) {
                let mut hasher = DefaultHasher::new();
                for (at, column) in row.columns_ref().iter().enumerate().skip(self.width) {
                    match column.name_ref() {
                        b"as_expression" => {
                            texts::without_introducers(&text(row, at)).hash(&mut hasher)
                        }
                        b"as_program" => texts::without_comments(&text(row, at)).hash(&mut hasher),
                        b"as_modes" => texts::portable_modes(&text(row, at)).hash(&mut hasher),
                        b"as_default" => zoned::default_of(row, &defaults).hash(&mut hasher),
                        name if catalog::VOLATILE.iter().any(|it| it.as_bytes() == name) => {}
                        _ => bytes(row, at).hash(&mut hasher),
                    }
                }
                let sum =
                    sample.entry((0..self.width).map(|at| text(row, at)).collect()).or_default();
                *sum = sum.wrapping_add(hasher.finish());
            }
            sample
        };
        sets.chunks((sets.len() / times).max(1)).map(sample).collect()
    }
}

fn bytes(row: &Row, at: usize) -> Option<&[u8]> {
    match row.as_ref(at) {
        Some(Value::Bytes(bytes)) => Some(bytes),
        _ => None,
    }
}

/// NULL is the empty text.
fn text(row: &Row, at: usize) -> String {
    String::from_utf8_lossy(bytes(row, at).unwrap_or_default()).into_owned()
}

fn number(row: &Row, at: usize) -> u64 {
    text(row, at).parse().unwrap_or(0)
}

/// The first value of a result.
fn first(set: Option<&Vec<Row>>) -> String {
    set.and_then(|it| it.first()).map(|it| text(it, 0)).unwrap_or_default()
}
