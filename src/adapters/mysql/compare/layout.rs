//! Reads a table's columns and indexes, and chooses those by which two servers can compare it.

use std::{
    cmp::Reverse,
    collections::BTreeMap,
    hash::{DefaultHasher, Hash, Hasher},
};

use conclave_core::model::comparison::Object;

use super::{
    Reader, Table, Trouble,
    column::{Column, identifier},
    number, text, zoned,
};
use crate::adapters::mysql::dialect::quote;

/// The engines that keep their rows elsewhere, or keep none.
const HOLLOW: [&str; 6] = ["BLACKHOLE", "FEDERATED", "MRG_MYISAM", "CONNECT", "SPIDER", "SPHINX"];

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct IndexPart {
    /// Empty for an expression.
    column: String,
    is_descending: bool,
    /// The length of a prefix; zero: the whole column.
    prefix: u64,
    is_unique: bool,
}

/// One column of the index that a pass walks.
#[derive(Clone, Debug, Hash)]
pub(super) struct KeyPart {
    pub column: Column,
    pub is_descending: bool,
    pub is_prefix: bool,
}

/// A table as one server defines it.
#[derive(Clone)]
pub(crate) struct Layout {
    name: String,
    columns: Vec<Column>,
    /// The visible B-tree indexes.
    indexes: BTreeMap<String, Vec<IndexPart>>,
    /// The server's estimates of the distinct values in each index's first parts.
    cardinalities: BTreeMap<String, Vec<u64>>,
    select: &'static str,
    is_innodb: bool,
    has_own_rows: bool,
    /// It is system-versioned, so one key has a row for each version.
    has_history: bool,
    /// A `TIMESTAMP` column has a literal default.
    pub(super) has_zoned_default: bool,
    can_cast_floats: bool,
    rows: u64,
    row_bytes: u64,
    /// Changes with the columns, with the indexes, and when another table takes the name of one without partitions.
    pub shape: u64,
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

impl Reader {
    /// `None`: the server has no such table.
    pub(crate) async fn layout(&mut self, object: &Object) -> Result<Option<Layout>, Trouble> {
        let of_table = format!(
            "table_schema = {} AND table_name = {}",
            quote(&object.schema),
            quote(&object.name)
        );
        let (is_used, select) = match self.is_mariadb() {
            true => ("ignored = 'NO'", "SET STATEMENT max_statement_time = 0.8 FOR SELECT"),
            false => ("is_visible = 'YES'", "SELECT /*+ MAX_EXECUTION_TIME(800) */"),
        };
        // A new partition changes `create_time`.
        let sql = format!(
            "SELECT engine, table_type, table_rows, avg_row_length, IF(create_options LIKE '%partitioned%', NULL, create_time) \
                FROM information_schema.tables WHERE {of_table} AND table_type <> 'VIEW'; \
             SELECT {}, {} FROM information_schema.columns WHERE {of_table} ORDER BY ordinal_position; \
             SELECT index_name, column_name, collation, sub_part, non_unique, cardinality FROM information_schema.statistics \
                WHERE {of_table} AND index_type = 'BTREE' AND {is_used} ORDER BY seq_in_index",
            Column::ASKED,
            zoned::IS_LITERAL,
        );
        let sets = self.run(&sql).await?;
        let [tables, columns, statistics] = &sets[..] else { return Ok(None) };
        let Some(table) = tables.first() else { return Ok(None) };
        let has_zoned_default = columns.iter().any(|it| number(it, it.len() - 1) == 1);
        let mut columns: Vec<Column> = columns.iter().map(Column::of).collect();
        let has_history = text(table, 1) == "SYSTEM VERSIONED";
        if has_history && !columns.iter().any(|it| it.is_period) {
            columns.extend(Column::hidden_period());
        }
        let (mut indexes, mut cardinalities) =
            (BTreeMap::<_, Vec<_>>::new(), BTreeMap::<_, Vec<_>>::new());
        for row in statistics {
            indexes.entry(text(row, 0)).or_default().push(IndexPart {
                column: text(row, 1),
                is_descending: text(row, 2) == "D",
                prefix: number(row, 3),
                is_unique: number(row, 4) == 0,
            });
            cardinalities.entry(text(row, 0)).or_default().push(number(row, 5));
        }
        let engine = text(table, 0).to_uppercase();
        Ok(Some(Layout {
            name: format!("{}.{}", identifier(&object.schema), identifier(&object.name)),
            shape: hash((&columns, &indexes, text(table, 4))),
            columns,
            indexes,
            cardinalities,
            select,
            has_own_rows: !HOLLOW.contains(&&*engine) && text(table, 1) != "SEQUENCE",
            has_history,
            has_zoned_default,
            is_innodb: engine == "INNODB",
            can_cast_floats: self.wire.version() >= (8, 0, 17),
            rows: number(table, 2),
            row_bytes: number(table, 3),
        }))
    }
}

impl Layout {
    /// Leaves out the columns and the indexes that another server lacks.
    pub(crate) fn shared(&self, other: &Self) -> Self {
        let shared =
            |own: &Column| own.shared(other.columns.iter().find(|it| it.name == own.name)?);
        let mut all =
            Self { columns: self.columns.iter().filter_map(shared).collect(), ..self.clone() };
        all.indexes.retain(|name, parts| other.indexes.get(name) == Some(parts));
        all.is_innodb &= other.is_innodb;
        all.has_history &= other.has_history;
        all
    }

    /// The columns whose stored values [`Self::shared`] leaves out.
    pub(crate) fn unshared(&self, other: &Self) -> Vec<String> {
        let shared = self.shared(other).columns;
        let is_left_out = |own: &&Column| {
            !own.is_computed && !shared.iter().any(|it| it.name == own.name && !it.is_computed)
        };
        self.columns.iter().filter(is_left_out).map(|it| it.name.clone()).collect()
    }

    /// The leading parts of an index that can bound a chunk, and whether they tell all rows apart.
    fn key_of(&self, parts: &[IndexPart]) -> (Vec<KeyPart>, bool) {
        let usable = |part: &IndexPart| {
            let column =
                self.columns.iter().find(|it| it.name == part.column && it.can_be_key())?;
            Some(KeyPart {
                column: column.clone(),
                is_descending: part.is_descending,
                is_prefix: part.prefix > 0,
            })
        };
        let key: Vec<KeyPart> = parts.iter().map_while(usable).collect();
        let is_unique = key.len() == parts.len()
            && parts.iter().all(|it| it.is_unique)
            && key.iter().all(|it| !it.column.is_nullable);
        (key, is_unique)
    }

    /// Takes the primary key, or else a unique index with few columns, or else the index with the most distinct values.
    pub(crate) fn table(&self) -> Table {
        let keys = self.indexes.iter().map(|(name, parts)| (name, self.key_of(parts)));
        let best =
            keys.filter(|(_, (key, _))| !key.is_empty()).min_by_key(|(name, (key, is_unique))| {
                let distinct = self.cardinalities.get(*name).and_then(|it| it.get(key.len() - 1));
                let magnitude = distinct.filter(|_| !is_unique).and_then(|it| it.checked_ilog10());
                (
                    !is_unique,
                    *name != "PRIMARY",
                    Reverse(magnitude),
                    key.iter().any(|it| it.is_prefix),
                    key.len(),
                )
            });
        let (index, key) = best.unzip();
        let (key, is_unique) = key.unwrap_or_default();
        let columns: Vec<Column> =
            self.columns.iter().filter(|it| !it.is_computed).cloned().collect();
        let hint = index.map(|it| format!(" FORCE INDEX ({})", identifier(it))).unwrap_or_default();
        let versions = if self.has_history { " FOR SYSTEM_TIME ALL" } else { "" };
        Table {
            from: format!("FROM {}{versions}{hint}", self.name),
            shape: hash((self.shape, &columns, index, versions)),
            can_be_rounded: self.can_cast_floats && columns.iter().any(|it| it.dumped().is_some()),
            is_rounded: false,
            columns,
            key,
            is_unique: is_unique && !self.has_history,
            select: self.select,
            has_own_rows: self.has_own_rows,
            is_innodb: self.is_innodb,
            rows: self.rows,
            row_bytes: self.row_bytes,
        }
    }
}
