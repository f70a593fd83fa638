//! The values of a session, the query that reads them, and the statement that gives them to another connection.

use std::collections::BTreeMap;

use crate::{
    backend::Found,
    protocol::{Malformed, Reader},
};

/// These variables decide results, so a session keeps their values even if the next server has other defaults.
const ALWAYS: [&str; 21] = [
    "auto_increment_increment",
    "autocommit",
    "character_set_client",
    "character_set_results",
    "collation_connection",
    "default_week_format",
    "div_precision_increment",
    "foreign_key_checks",
    "group_concat_max_len",
    "innodb_lock_wait_timeout",
    "lc_time_names",
    "max_sort_length",
    "sql_auto_is_null",
    "sql_log_bin",
    "sql_mode",
    "sql_safe_updates",
    "sql_select_limit",
    "time_zone",
    "transaction_isolation",
    "unique_checks",
    "wait_timeout",
];

/// The present and the old names of two variables.
const RENAMED: [(&str, &str); 2] =
    [("transaction_isolation", "tx_isolation"), ("transaction_read_only", "tx_read_only")];

/// The most bytes in the user variables of a movable session.
const MOST_BYTES: usize = 1 << 20;

/// The flag of an unsigned column.
const UNSIGNED: u8 = 0x20;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Value {
    Unknown,
    Null,
    Text(Vec<u8>),
}

impl Value {
    /// A report has `ON` where a query has `1`, and an empty text for NULL.
    pub(super) fn is(&self, other: &Self) -> bool {
        self.comparable().is_some() && self.comparable() == other.comparable()
    }

    fn comparable(&self) -> Option<&[u8]> {
        match self {
            Self::Unknown => None,
            Self::Null => Some(b""),
            Self::Text(text) => Some(match &text[..] {
                b"ON" => b"1",
                b"OFF" => b"0",
                b"utf8" => b"utf8mb3",
                b"utf8_general_ci" => b"utf8mb3_general_ci",
                other => other,
            }),
        }
    }

    fn literal(&self, name: &str) -> String {
        let Self::Text(text) = self else { return "NULL".into() };
        match str::from_utf8(text) {
            Ok("") if name == "character_set_results" => "NULL".into(),
            Ok(it)
                if it.starts_with(|c: char| c.is_ascii_digit() || c == '-')
                    && it.parse::<f64>().is_ok() =>
            {
                it.into()
            }
            Ok(_) | Err(_) => format!("_utf8mb4 x'{}'", hex::encode_upper(text)),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Snapshot {
    pub(super) database: Vec<u8>,
    account: Vec<u8>,
    /// The result of `CURRENT_ROLE()`; empty: no role is active.
    pub(super) roles: Vec<u8>,
    pub(super) insert_id: u64,
    /// In this order a character set comes before its collation, and `max_join_size` before `sql_big_selects`.
    pub(super) system: BTreeMap<String, Value>,
    /// The names as they are written, and the literals of their values.
    pub(super) user: BTreeMap<String, String>,
}

impl Default for Snapshot {
    fn default() -> Self {
        Self {
            database: Vec::new(),
            account: Vec::new(),
            roles: Vec::new(),
            insert_id: 0,
            system: ALWAYS.map(|it| (it.to_owned(), Value::Unknown)).into(),
            user: BTreeMap::new(),
        }
    }
}

/// The name under which a snapshot has this variable.
pub(super) fn canonical(name: &str) -> &str {
    RENAMED.iter().find(|it| it.1 == name).map_or(name, |it| it.0)
}

pub(super) fn spelled(name: &str, has_old_names: bool) -> &str {
    RENAMED.iter().find(|it| it.0 == name && has_old_names).map_or(name, |it| it.1)
}

impl Snapshot {
    /// A system variable's value; empty: it is not known.
    pub(super) fn get(&self, name: &str) -> &[u8] {
        self.system.get(name).and_then(Value::comparable).unwrap_or_default()
    }

    /// The part that another server may refuse: the database, the roles, and names such as a time zone or an `sql_mode`.
    pub(super) fn names(&self) -> Self {
        let is_name = |it: &Value| {
            it.comparable().is_some_and(|text| !text.first().is_some_and(u8::is_ascii_digit))
        };
        let system = self.system.iter().filter(|(_, it)| is_name(it));
        Self {
            database: self.database.clone(),
            account: self.account.clone(),
            roles: self.roles.clone(),
            insert_id: 0,
            system: system.map(|(name, it)| (name.clone(), it.clone())).collect(),
            user: BTreeMap::new(),
        }
    }

    pub(super) fn is_complete(&self) -> bool {
        self.system.values().all(|it| *it != Value::Unknown)
    }

    /// The query whether the user variables are too large to copy; `None`: the session has none.
    pub(super) fn size_query(&self) -> Option<String> {
        let sizes: Vec<String> =
            self.user.keys().map(|name| format!("COALESCE(LENGTH({name}), 0)")).collect();
        (!sizes.is_empty()).then(|| format!("SELECT {} > {MOST_BYTES} LIMIT 1", sizes.join(" + ")))
    }

    /// The query for all values, after the expression `first`. The session's character set does not change a binary result.
    pub(super) fn query(&self, first: &str, has_old_names: bool) -> String {
        let account = "CONCAT_WS(x'00', CURRENT_USER() /*!80000 , NULLIF(CURRENT_ROLE(), 'NONE') */ /*M! , CURRENT_ROLE() */)";
        let system =
            self.system.keys().map(|it| format!("@@session.{}", spelled(it, has_old_names)));
        let texts = [first, "DATABASE()", account, "LAST_INSERT_ID()"]
            .map(str::to_owned)
            .into_iter()
            .chain(system)
            .map(|it| format!("CAST({it} AS BINARY) v"));
        let user =
            self.user.keys().map(|it| format!("{it}, HEX({it}), CHARSET({it}), COLLATION({it})"));
        format!("SELECT {} LIMIT 1", texts.chain(user).collect::<Vec<_>>().join(", "))
    }

    /// The values in the result of [`Snapshot::query`].
    pub(super) fn read(&self, found: &Found) -> Result<Self, Malformed> {
        let (mut row, mut out) = (Reader(found.rows.first().ok_or(Malformed)?), self.clone());
        row.value()?;
        out.database = row.value()?.unwrap_or_default().into();
        let mut account = Reader(row.value()?.unwrap_or_default());
        out.account = account.until_zero().into();
        out.roles = account.0.into();
        out.insert_id = plain(row.value()?)?.parse().map_err(|_| Malformed)?;
        for value in out.system.values_mut() {
            *value = row.value()?.map_or(Value::Null, |it| Value::Text(it.into()));
        }
        for (literal, column) in
            out.user.values_mut().zip(found.columns.iter().skip(4 + self.system.len()).step_by(4))
        {
            let (value, bytes, charset, collation) =
                (row.value()?, row.value()?, row.value()?, row.value()?);
            let [kind, flags, ..] = *column.last_chunk::<6>().ok_or(Malformed)?;
            *literal = match kind {
                _ if value.is_none() => "NULL".into(),
                0x04 | 0x05 if !plain(value)?.contains('e') => format!("{}e0", plain(value)?),
                0x00 | 0xf6 if !plain(value)?.contains('.') => {
                    format!("CAST({} AS DECIMAL(65))", plain(value)?)
                }
                0x01..=0x03 | 0x08 | 0x09 if flags & UNSIGNED != 0 => {
                    format!("CAST({} AS UNSIGNED)", plain(value)?)
                }
                0x00..=0x05 | 0x08 | 0x09 | 0xf6 => plain(value)?.to_owned(),
                _ => format!(
                    "_{} x'{}' COLLATE `{}`",
                    plain(charset)?,
                    plain(bytes)?,
                    plain(collation)?
                ),
            };
        }
        Ok(out)
    }

    /// The values that `other` lacks: each one's name, and its literal if `SET` can assign it.
    pub(super) fn beyond(
        &self,
        other: &Self,
        has_old_names: bool,
    ) -> Vec<(String, Option<String>)> {
        let fixed = [
            (self.database != other.database, "default database"),
            (self.account != other.account || self.roles != other.roles, "account and roles"),
        ];
        let mut out: Vec<(String, Option<String>)> =
            fixed.into_iter().filter(|it| it.0).map(|it| (it.1.into(), None)).collect();
        out.extend(
            (self.insert_id != other.insert_id)
                .then(|| ("last_insert_id".into(), Some(self.insert_id.to_string()))),
        );
        let user = self.user.iter().filter(|(name, it)| other.user.get(*name) != Some(it));
        out.extend(user.map(|(name, it)| (name.clone(), Some(it.clone()))));
        let system = self
            .system
            .iter()
            .filter(|(name, it)| !other.system.get(*name).is_some_and(|other| it.is(other)));
        out.extend(system.map(|(name, it)| {
            (format!("@@session.{}", spelled(name, has_old_names)), Some(it.literal(name)))
        }));
        out
    }
}

/// A value that is safe inside SQL without quotes.
fn plain(value: Option<&[u8]>) -> Result<&str, Malformed> {
    let value = value
        .filter(|it| it.iter().all(|byte| byte.is_ascii_alphanumeric() || b"_.+-".contains(byte)));
    str::from_utf8(value.ok_or(Malformed)?).map_err(|_| Malformed)
}
