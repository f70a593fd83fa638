//! The statements that walk a table's index in chunks, and hash its rows.

use std::collections::HashMap;

use super::{
    Key, Probe, Reader, Trouble,
    column::{Column, identifier},
    first,
    layout::KeyPart,
    number, text,
};

/// The keys after the first one, up to and with the second one. An empty key leaves that end open.
pub(crate) type Range<'a> = (&'a Key, &'a Key);

/// The columns and the index by which the servers compare a table.
#[derive(Clone)]
pub(crate) struct Table {
    pub(super) from: String,
    pub(super) columns: Vec<Column>,
    /// Empty: the table has no usable index.
    pub(super) key: Vec<KeyPart>,
    /// Makes a statement end after 0.8 s, so that its metadata lock holds no DDL statement up for a second.
    pub(super) select: &'static str,
    /// Each key has one row. Otherwise the rows of one key are compared as a sum.
    pub is_unique: bool,
    pub has_own_rows: bool,
    pub is_innodb: bool,
    /// A dump can change the values of some columns.
    pub can_be_rounded: bool,
    /// Those columns are hashed as a dump would load them.
    pub is_rounded: bool,
    /// The server's estimates.
    pub rows: u64,
    pub row_bytes: u64,
    /// A comparison can go on from a recorded key only with the same shape.
    pub shape: u64,
}

/// The summary of a chunk.
pub(crate) struct Digest {
    pub rows: u64,
    pub bytes: u64,
    /// `None`: the server has warned, for example because it has cut the text.
    pub hash: Option<String>,
}

/// The rows of one key on one server.
#[derive(Default)]
pub(crate) struct Values {
    pub rows: u64,
    /// For each column, a hash of its values, and one of the values that a dump would load.
    hashes: Vec<(String, String)>,
}

/// A number of 64 bits that stands for a text. Unlike XOR, a sum of such numbers keeps two equal rows.
fn term(text: &str) -> String {
    format!("CAST(CONV(LEFT(SHA2({text}, 256), 16), 16, 10) AS UNSIGNED)")
}

impl Reader {
    /// The key of the row that comes `rows` after this one. Empty: the table ends before it.
    pub(crate) async fn bound(
        &mut self,
        table: &Table,
        after: &Key,
        rows: u64,
    ) -> Result<Key, Trouble> {
        let Table { select, from, .. } = table;
        let (keys, range) = (table.keys().join(", "), table.range((after, &Key::new())));
        // An index on a prefix cannot order the rows. Any later key is a valid bound, and the index's own order gives a near one.
        let order =
            if table.has_prefix() { String::new() } else { format!("ORDER BY {}", table.order()) };
        let sets = self
            .run(&format!("{select} {keys} {from} WHERE {range} {order} LIMIT {}, 1", rows - 1))
            .await?;
        Ok(sets.iter().flatten().flat_map(|row| (0..row.len()).map(|at| text(row, at))).collect())
    }

    /// One hash over a chunk's rows costs far less than a hash of each row, but it needs the same order on both servers.
    pub(crate) async fn digest(
        &mut self,
        table: &Table,
        range: Range<'_>,
        is_weighed: bool,
    ) -> Result<Digest, Trouble> {
        let Table { select, from, .. } = table;
        let sized = table.columns.iter().filter(|it| is_weighed && it.has_length());
        let length: String =
            sized.map(|it| format!(" + IFNULL(LENGTH({}), 0)", identifier(&it.name))).collect();
        let bytes = if length.is_empty() { "0".into() } else { format!("SUM(0{length})") };
        let hash = match table.is_unique {
            true => format!("SHA2(GROUP_CONCAT({}), 256)", table.row()),
            false => format!("SUM({})", term(&table.row())),
        };
        let sql = format!(
            "{select} COUNT(*), {bytes}, {hash} {from} WHERE {}; SELECT @@warning_count",
            table.range(range)
        );
        let sets = self.run(&sql).await?;
        let row = sets.first().and_then(|it| it.first());
        let rows = row.map_or(0, |it| number(it, 0));
        Ok(Digest {
            rows,
            bytes: row.map_or(0, |it| number(it, 1)) + rows * table.fixed_bytes(),
            hash: row.filter(|_| first(sets.get(1)) == "0").map(|it| text(it, 2)),
        })
    }

    /// Hashes each column of these keys by itself.
    pub(crate) async fn values(
        &mut self,
        table: &Table,
        keys: &[Key],
    ) -> Result<HashMap<Key, Values>, Trouble> {
        let sum = |column: &Column, value: String| {
            format!(
                "SUM({})",
                term(&format!("CONCAT_WS(',', ISNULL({}), {value})", identifier(&column.name)))
            )
        };
        let hashes = table.columns.iter().flat_map(|it| {
            let dumped = it.dumped().filter(|_| table.can_be_rounded);
            [sum(it, table.hashed(it)), dumped.map_or("NULL".into(), |value| sum(it, value))]
        });
        let results: Vec<String> = ["COUNT(*)".into()].into_iter().chain(hashes).collect();
        let sets = self.run(&table.grouped(&results.join(", "), &table.any_of(keys))).await?;
        let width = table.key.len();
        let values = |row| Values {
            rows: number(row, width),
            hashes: (width + 1..width + results.len())
                .step_by(2)
                .map(|at| (text(row, at), text(row, at + 1)))
                .collect(),
        };
        Ok(sets
            .iter()
            .flatten()
            .map(|row| ((0..width).map(|at| text(row, at)).collect(), values(row)))
            .collect())
    }
}

impl Table {
    pub(crate) fn has_key(&self) -> bool {
        !self.key.is_empty()
    }

    pub(crate) fn has_prefix(&self) -> bool {
        self.key.iter().any(|it| it.is_prefix)
    }

    /// The columns in which two servers' rows of one key differ: first in their values, then only by a dump's rounding.
    pub(crate) fn differing_columns(
        &self,
        ours: &Values,
        theirs: &Values,
    ) -> (Vec<String>, Vec<String>) {
        let pairs = self.columns.iter().zip(ours.hashes.iter().zip(&theirs.hashes));
        let (mut changed, mut rounded) = (Vec::new(), Vec::new());
        for (column, (ours, theirs)) in pairs.filter(|(_, (ours, theirs))| ours.0 != theirs.0) {
            // Of several rows with one key, only some may be rounded.
            let is_rounded = !ours.1.is_empty()
                && ours.1 == theirs.1
                && (!self.is_unique || ours.0 == ours.1 || theirs.0 == theirs.1);
            if is_rounded { &mut rounded } else { &mut changed }.push(column.name.clone());
        }
        (changed, rounded)
    }

    /// The work for a row apart from its texts, as a number of bytes.
    fn fixed_bytes(&self) -> u64 {
        32 + 8 * self.columns.len() as u64
    }

    fn hashed(&self, column: &Column) -> String {
        column.dumped().filter(|_| self.is_rounded).unwrap_or_else(|| column.hashed())
    }

    /// `CONCAT_WS` skips NULLs, so their places come first. Its result is NULL above `max_allowed_packet`, and must then equal nothing.
    fn row(&self) -> String {
        let nulls = self
            .columns
            .iter()
            .filter(|it| it.is_nullable)
            .map(|it| format!("ISNULL({})", identifier(&it.name)));
        let values: Vec<String> =
            nulls.chain(self.columns.iter().map(|it| self.hashed(it))).collect();
        format!(
            "IFNULL(CONCAT_WS(',', {}), RAND())",
            if values.is_empty() { "0".into() } else { values.join(", ") }
        )
    }

    fn keys(&self) -> Vec<String> {
        self.key.iter().map(|it| it.column.printed()).collect()
    }

    fn order(&self) -> String {
        let one = |it: &KeyPart| {
            identifier(&it.column.name) + if it.is_descending { " DESC" } else { "" }
        };
        self.key.iter().map(one).collect::<Vec<_>>().join(", ")
    }

    fn equal(&self, key: &[String]) -> Vec<String> {
        self.key.iter().zip(key).map(|(it, value)| it.column.compared("=", value)).collect()
    }

    /// The conditions of which a row meets one if it comes after the key, or else before it.
    fn beyond(&self, key: &Key, is_after: bool) -> Vec<String> {
        let each = self.key.iter().zip(key).enumerate().map(
            |(at, (KeyPart { column, is_descending, .. }, value))| {
                let last =
                    column.compared(if is_after != *is_descending { ">" } else { "<" }, value);
                [self.equal(&key[..at]), vec![last]].concat().join(" AND ")
            },
        );
        each.collect()
    }

    fn range(&self, (after, until): Range<'_>) -> String {
        let upper = [self.beyond(until, false), vec![self.equal(until).join(" AND ")]].concat();
        let ends = [(after, self.beyond(after, true)), (until, upper)]
            .into_iter()
            .filter(|it| !it.0.is_empty());
        ends.map(|it| format!("({})", it.1.join(" OR ")))
            .chain(["TRUE".into()])
            .collect::<Vec<_>>()
            .join(" AND ")
    }

    fn any_of(&self, keys: &[Key]) -> String {
        match self.has_key() {
            true => {
                keys.iter().map(|it| self.equal(it).join(" AND ")).collect::<Vec<_>>().join(" OR ")
            }
            false => "TRUE".into(),
        }
    }

    /// A statement with one row for each key. A table without a key gives one row.
    fn grouped(&self, results: &str, condition: &str) -> String {
        let Self { select, from, .. } = self;
        let keys: String = self.keys().iter().map(|it| format!("{it}, ")).collect();
        let places: Vec<String> = (1..=self.key.len()).map(|it| it.to_string()).collect();
        let groups =
            if self.has_key() { format!(" GROUP BY {}", places.join(", ")) } else { String::new() };
        format!("{select} {keys}{results} {from} WHERE {condition}{groups}")
    }

    fn rows_where(&self, condition: &str, rest: &str) -> Probe {
        let Self { select, from, .. } = self;
        let sql = match self.is_unique {
            true => format!(
                "{select} {}, LEFT(SHA2({}, 256), 16) {from} WHERE {condition}",
                self.keys().join(", "),
                self.row()
            ),
            false => self.grouped(&format!("COUNT(*), SUM({})", term(&self.row())), condition),
        };
        Probe { sql: sql + rest, width: self.key.len(), is_streamed: false }
    }

    /// The hashes of at most `most` keys of a chunk.
    pub(crate) fn rows_in(&self, range: Range<'_>, most: u64) -> Probe {
        self.rows_where(&self.range(range), &format!(" LIMIT {most}"))
    }

    /// A table without a key has the one empty key.
    pub(crate) fn rows_of(&self, keys: &[Key]) -> Probe {
        self.rows_where(&self.any_of(keys), "")
    }

    /// The hash of each row of a range, without a time limit. Its keys are groups of rows.
    pub(crate) fn streamed(&self, range: Range<'_>) -> Probe {
        let sql = format!("SELECT {} {} WHERE {}", term(&self.row()), self.from, self.range(range));
        Probe { sql, width: 0, is_streamed: true }
    }

    /// A key for a report.
    pub(crate) fn shown(&self, key: &Key) -> String {
        self.key
            .iter()
            .zip(key)
            .map(|(it, value)| it.column.shown(value))
            .collect::<Vec<_>>()
            .join(", ")
    }
}
