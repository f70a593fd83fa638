//! The statements that walk a table's unique key in chunks, and hash its rows.

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash, Hasher},
};

use conclave_core::model::comparison::Object;
use mysql_async::Row;

use super::{Key, Probe, Reader, Trouble, first, number, text};
use crate::adapters::mysql::dialect::quote;

/// The engines that keep their rows elsewhere, or keep none.
const HOLLOW: [&str; 6] = ["BLACKHOLE", "FEDERATED", "MRG_MYISAM", "CONNECT", "SPIDER", "SPHINX"];

/// The keys after the first one, up to and with the second one. An empty key leaves that end open.
pub(crate) type Range<'a> = (&'a Key, &'a Key);

#[derive(Clone, Debug, Hash)]
enum Type {
    Number,
    /// As text, a `FLOAT` hides digits.
    Float,
    /// `BIT` and `SET`, which an index orders by their numbers.
    Bits,
    /// With the most members. An index serves only an equality on it.
    Enum(usize),
    /// With its character set.
    Text(String),
    /// A value that may exceed `max_allowed_packet`.
    Large,
    /// Dates, times and addresses, whose text is a literal.
    Quoted,
}

#[derive(Clone, Debug, Hash)]
struct Column {
    name: String,
    kind: Type,
    is_nullable: bool,
    /// The row stores no replicated value of it.
    is_computed: bool,
}

/// A table as the primary defines it.
pub(crate) struct Table {
    from: String,
    columns: Vec<Column>,
    /// The columns of a unique index without NULLs, each with whether it is descending. Empty: the table has none.
    key: Vec<(Column, bool)>,
    /// Makes a statement end after 0.8 s, so that its metadata lock holds no DDL statement up for a second.
    select: &'static str,
    pub index: Option<String>,
    pub has_own_rows: bool,
    /// The server's estimates.
    pub rows: u64,
    pub row_bytes: u64,
    /// Changes with the columns, with the key, and when another table takes this one's name.
    pub shape: u64,
}

/// The summary of a chunk.
pub(crate) struct Digest {
    pub rows: u64,
    pub bytes: u64,
    /// `None`: the server has warned, for example because it has cut the text.
    pub hash: Option<String>,
}

fn identifier(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

impl Column {
    fn of(row: &Row) -> Self {
        let (data_type, charset) = (text(row, 1).to_lowercase(), text(row, 3));
        let kind = match data_type.as_str() {
            "tinyint" | "smallint" | "mediumint" | "int" | "bigint" | "decimal" | "year" => {
                Type::Number
            }
            "float" | "double" => Type::Float,
            "bit" | "set" => Type::Bits,
            "enum" => Type::Enum(text(row, 2).matches(',').count() + 1),
            "char" | "varchar" => Type::Text(charset),
            "binary" | "varbinary" => Type::Text("binary".into()),
            "date" | "datetime" | "timestamp" | "time" | "uuid" | "inet4" | "inet6" => Type::Quoted,
            _ => Type::Large,
        };
        let is_computed =
            text(row, 5).contains("VIRTUAL") || ["ROW START", "ROW END"].contains(&&*text(row, 6));
        Self { name: text(row, 0), kind, is_nullable: text(row, 4) == "YES", is_computed }
    }

    /// The value for the row's hash. A text has its length in front, so that no two rows give the same bytes.
    fn hashed(&self) -> String {
        let name = identifier(&self.name);
        match self.kind {
            Type::Text(_) => format!("LENGTH({name}), CAST({name} AS BINARY)"),
            Type::Large => format!("SHA2({name}, 256)"),
            _ => self.printed(),
        }
    }

    /// The value in a [`Key`].
    fn printed(&self) -> String {
        let name = identifier(&self.name);
        match self.kind {
            Type::Number | Type::Quoted => name,
            Type::Float => format!("{name} + 0e0"),
            Type::Bits | Type::Enum(_) => format!("CAST({name} AS UNSIGNED)"),
            Type::Text(_) | Type::Large => format!("HEX({name})"),
        }
    }

    /// Compares the column with a value of a [`Key`]. Such a value may come from the replicated state, so only harmless characters
    /// are kept.
    fn compared(&self, sign: &str, value: &str) -> String {
        let kept =
            |is_kept: fn(char) -> bool| value.chars().filter(|it| is_kept(*it)).collect::<String>();
        let (name, number) =
            (identifier(&self.name), kept(|it| it.is_ascii_digit() || "+-.e".contains(it)));
        let literal = match &self.kind {
            Type::Enum(members) if sign != "=" => {
                let own = number.parse().unwrap_or(0);
                let listed: Vec<String> = if sign == ">" { own + 1..members + 1 } else { 0..own }
                    .map(|it| it.to_string())
                    .collect();
                return if listed.is_empty() {
                    "FALSE".into()
                } else {
                    format!("{name} IN ({})", listed.join(", "))
                };
            }
            Type::Float if !number.contains('e') => number + "e0",
            Type::Number | Type::Float | Type::Bits | Type::Enum(_) => number,
            Type::Text(charset) => format!("_{charset} X'{}'", kept(|it| it.is_ascii_hexdigit())),
            Type::Large | Type::Quoted => quote(value),
        };
        format!("{name} {sign} {literal}")
    }

    /// `name = value` for a report.
    fn shown(&self, value: &str) -> String {
        const LONGEST: usize = 64;
        let decoded = || {
            let byte = |at: usize| u8::from_str_radix(value.get(at..at + 2)?, 16).ok();
            String::from_utf8((0..value.len()).step_by(2).map(byte).collect::<Option<_>>()?).ok()
        };
        let whole = match &self.kind {
            Type::Text(charset) => {
                let is_readable = |it: &String| {
                    (it.is_ascii() || charset.starts_with("utf8")) && !it.contains(char::is_control)
                };
                decoded().filter(is_readable).map_or_else(|| format!("0x{value}"), |it| quote(&it))
            }
            Type::Quoted => quote(value),
            _ => value.into(),
        };
        let cut = if whole.chars().count() > LONGEST { ".." } else { "" };
        format!("{} = {}{cut}", self.name, whole.chars().take(LONGEST).collect::<String>())
    }
}

/// The primary key, or else the unique index with the fewest columns, if it orders all rows.
fn key_of(columns: &[Column], statistics: &[Row]) -> Option<(String, Vec<(Column, bool)>)> {
    let mut indexes: BTreeMap<String, Vec<Option<(Column, bool)>>> = BTreeMap::new();
    for row in statistics {
        let column = columns.iter().find(|it| {
            it.name == text(row, 1) && !it.is_nullable && !matches!(it.kind, Type::Large)
        });
        indexes.entry(text(row, 0)).or_default().push(
            column.filter(|_| number(row, 3) == 1).map(|it| (it.clone(), text(row, 2) == "D")),
        );
    }
    let usable = indexes
        .into_iter()
        .filter_map(|(name, key)| Some((name, key.into_iter().collect::<Option<Vec<_>>>()?)));
    usable.min_by_key(|(name, key)| (name != "PRIMARY", key.len()))
}

impl Reader {
    /// `None`: the server has no such table.
    pub(crate) async fn table(&mut self, object: &Object) -> Result<Option<Table>, Trouble> {
        let of_table = format!(
            "table_schema = {} AND table_name = {}",
            quote(&object.schema),
            quote(&object.name)
        );
        let (is_used, select) = match self.is_mariadb() {
            true => ("ignored = 'NO'", "SET STATEMENT max_statement_time = 0.8 FOR SELECT"),
            false => ("is_visible = 'YES'", "SELECT /*+ MAX_EXECUTION_TIME(800) */"),
        };
        let sql = format!(
            "SELECT engine, table_type, table_rows, avg_row_length, create_time FROM information_schema.tables \
                WHERE {of_table} AND table_type <> 'VIEW'; \
             SELECT column_name, data_type, column_type, character_set_name, is_nullable, extra, generation_expression \
                FROM information_schema.columns WHERE {of_table} ORDER BY ordinal_position; \
             SELECT index_name, column_name, collation, sub_part IS NULL AND index_type = 'BTREE' AND {is_used} \
                FROM information_schema.statistics WHERE {of_table} AND non_unique = 0 ORDER BY seq_in_index"
        );
        let sets = self.run(&sql).await?;
        let [tables, columns, statistics] = &sets[..] else { return Ok(None) };
        let Some(table) = tables.first() else { return Ok(None) };
        let mut columns: Vec<Column> = columns.iter().map(Column::of).collect();
        let (index, key) = key_of(&columns, statistics).unzip();
        columns.retain(|it| !it.is_computed);
        let mut shape = DefaultHasher::new();
        (&columns, &index, &key, text(table, 4)).hash(&mut shape);
        let hint = index
            .as_ref()
            .map(|it| format!(" FORCE INDEX ({})", identifier(it)))
            .unwrap_or_default();
        Ok(Some(Table {
            from: format!("FROM {}.{}{hint}", identifier(&object.schema), identifier(&object.name)),
            columns,
            key: key.unwrap_or_default(),
            select,
            index,
            has_own_rows: !HOLLOW.contains(&&*text(table, 0).to_uppercase())
                && text(table, 1) != "SEQUENCE",
            rows: number(table, 2),
            row_bytes: number(table, 3),
            shape: shape.finish(),
        }))
    }

    /// The key of the row that comes `rows` after this one. Empty: the table ends before it.
    pub(crate) async fn bound(
        &mut self,
        table: &Table,
        after: &Key,
        rows: u64,
    ) -> Result<Key, Trouble> {
        let Table { select, from, .. } = table;
        let (keys, range, order) = (table.keys(), table.range((after, &Key::new())), table.order());
        let sets = self
            .run(&format!(
                "{select} {keys} {from} WHERE {range} ORDER BY {order} LIMIT {}, 1",
                rows - 1
            ))
            .await?;
        Ok(sets.iter().flatten().flat_map(|row| (0..row.len()).map(|at| text(row, at))).collect())
    }

    /// One hash over a chunk's rows costs far less than a hash of each row. If two servers read equal rows in another order,
    /// only the slower comparison follows.
    pub(crate) async fn digest(
        &mut self,
        table: &Table,
        range: Range<'_>,
        is_weighed: bool,
    ) -> Result<Digest, Trouble> {
        let Table { select, from, .. } = table;
        let sized = table
            .columns
            .iter()
            .filter(|it| is_weighed && matches!(it.kind, Type::Text(_) | Type::Large));
        let length: String =
            sized.map(|it| format!(" + IFNULL(LENGTH({}), 0)", identifier(&it.name))).collect();
        let bytes = if length.is_empty() { "0".into() } else { format!("SUM(0{length})") };
        let sql = format!(
            "{select} COUNT(*), {bytes}, SHA2(GROUP_CONCAT({}), 256) {from} WHERE {}; SELECT @@warning_count",
            table.row(),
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
}

impl Table {
    /// The work for a row apart from its texts, as a number of bytes.
    fn fixed_bytes(&self) -> u64 {
        32 + 8 * self.columns.len() as u64
    }

    /// `CONCAT_WS` skips NULLs, so their places come first. Its result is NULL above `max_allowed_packet`, and must then equal nothing.
    fn row(&self) -> String {
        let nulls = self
            .columns
            .iter()
            .filter(|it| it.is_nullable)
            .map(|it| format!("ISNULL({})", identifier(&it.name)));
        let values: Vec<String> = nulls.chain(self.columns.iter().map(Column::hashed)).collect();
        format!(
            "IFNULL(CONCAT_WS(',', {}), RAND())",
            if values.is_empty() { "0".into() } else { values.join(", ") }
        )
    }

    fn keys(&self) -> String {
        self.key.iter().map(|it| it.0.printed()).collect::<Vec<_>>().join(", ")
    }

    fn order(&self) -> String {
        let one = |(column, is_descending): &(Column, bool)| {
            identifier(&column.name) + if *is_descending { " DESC" } else { "" }
        };
        self.key.iter().map(one).collect::<Vec<_>>().join(", ")
    }

    fn equal(&self, key: &[String]) -> Vec<String> {
        self.key.iter().zip(key).map(|((column, _), value)| column.compared("=", value)).collect()
    }

    /// The conditions of which a row meets one if it comes after the key, or else before it.
    fn beyond(&self, key: &Key, is_after: bool) -> Vec<String> {
        let each =
            self.key.iter().zip(key).enumerate().map(|(at, ((column, is_descending), value))| {
                let last =
                    column.compared(if is_after != *is_descending { ">" } else { "<" }, value);
                [self.equal(&key[..at]), vec![last]].concat().join(" AND ")
            });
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

    fn rows_where(&self, condition: &str) -> Probe {
        let Self { select, from, .. } = self;
        let sql = format!(
            "{select} {}, LEFT(SHA2({}, 256), 16) {from} WHERE {condition}",
            self.keys(),
            self.row()
        );
        Probe { sql, width: self.key.len() }
    }

    /// The hashes of the first `most` rows of a chunk.
    pub(crate) fn rows_in(&self, range: Range<'_>, most: u64) -> Probe {
        self.rows_where(&format!("{} ORDER BY {} LIMIT {most}", self.range(range), self.order()))
    }

    pub(crate) fn rows_of(&self, keys: &[Key]) -> Probe {
        self.rows_where(
            &keys.iter().map(|it| self.equal(it).join(" AND ")).collect::<Vec<_>>().join(" OR "),
        )
    }

    /// One hash for a table without a key. Unlike XOR, a sum keeps two equal rows.
    pub(crate) fn whole(&self) -> Probe {
        let Self { select, from, .. } = self;
        let hash = format!("CAST(CONV(LEFT(SHA2({}, 256), 16), 16, 10) AS UNSIGNED)", self.row());
        Probe { sql: format!("{select} COUNT(*), SUM({hash}) {from}"), width: 0 }
    }

    /// A key for a report.
    pub(crate) fn shown(&self, key: &Key) -> String {
        self.key
            .iter()
            .zip(key)
            .map(|((column, _), value)| column.shown(value))
            .collect::<Vec<_>>()
            .join(", ")
    }
}
