//! The SQL expressions that hash a column's values, and compare them with a key.

use mysql_async::Row;

use super::{number, text};
use crate::adapters::mysql::dialect::quote;

/// A NULL in a key. No printed value equals it.
const NULL: &str = "NULL";

/// A key's column has at most this many bytes, because keys enter the replicated state.
const KEY_BYTES: u64 = 4096;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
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

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Column {
    pub name: String,
    kind: Type,
    data_type: String,
    /// The whole type, such as `decimal(9,2) unsigned`.
    declared: String,
    collation: String,
    is_short: bool,
    pub is_nullable: bool,
    /// The row stores no replicated value of it.
    pub is_computed: bool,
    /// It holds the start or the end of a row's version.
    pub is_period: bool,
    is_row_end: bool,
    /// The expression that gives one value in two servers' different types.
    converted: Option<String>,
}

pub(super) fn identifier(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

impl Column {
    /// The columns of `information_schema.columns` that [`Self::of`] reads.
    pub const ASKED: &str = "column_name, data_type, column_type, character_set_name, is_nullable, extra, generation_expression, \
        REPLACE(collation_name, 'utf8mb3', 'utf8'), character_octet_length";

    pub fn of(row: &Row) -> Self {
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
        let is_period = ["ROW START", "ROW END"].contains(&&*text(row, 6));
        // Each server numbers its transactions by itself.
        let has_transaction_ids = is_period && kind == Type::Number;
        Self {
            name: text(row, 0),
            kind,
            data_type,
            declared: text(row, 2),
            collation: text(row, 7),
            is_short: number(row, 8) <= KEY_BYTES,
            is_nullable: text(row, 4) == "YES",
            is_computed: text(row, 5).contains("VIRTUAL") || has_transaction_ids,
            is_period,
            is_row_end: text(row, 6) == "ROW END",
            converted: None,
        }
    }

    /// The columns of a system-versioned table that names no period. `information_schema` does not list them.
    pub fn hidden_period() -> [Self; 2] {
        ["row_start", "row_end"].map(|name| Self {
            name: name.into(),
            kind: Type::Quoted,
            data_type: "timestamp".into(),
            declared: "timestamp(6)".into(),
            collation: String::new(),
            is_short: true,
            is_nullable: false,
            is_computed: false,
            is_period: true,
            is_row_end: name == "row_end",
            converted: None,
        })
    }

    /// The column as this server and another one can both hash it. `None`: their types have no common form.
    pub fn shared(&self, other: &Self) -> Option<Self> {
        let name = identifier(&self.name);
        let both = |is_it: fn(&Self) -> bool| is_it(self) && is_it(other);
        let is_text = |it: &Self| !it.collation.is_empty() && it.collation != "binary";
        let is_bytes =
            |it: &Self| it.data_type.ends_with("binary") || it.data_type.ends_with("blob");
        let is_integer =
            |it: &Self| it.data_type.ends_with("int") && !it.declared.contains("zerofill");
        let is_alike = self.collation == other.collation
            && (self.declared == other.declared
                || both(is_integer)
                || both(|it| it.kind == Type::Float)
                || both(|it| it.data_type == "bit")
                || both(|it| it.data_type == "varchar")
                || both(|it| it.data_type == "varbinary"));
        let converted = match &*self.data_type {
            _ if is_alike => None,
            _ if both(|it| it.kind == Type::Number) => {
                Some(format!("CAST({name} AS DECIMAL(65, 30))"))
            }
            _ if both(is_text) => Some(format!("SHA2(CONVERT({name} USING utf8mb4), 256)")),
            _ if both(is_bytes) => Some(format!("SHA2({name}, 256)")),
            own if own != other.data_type => return None,
            "datetime" | "timestamp" => Some(format!("CAST({name} AS DATETIME(6))")),
            "time" => Some(format!("CAST({name} AS TIME(6))")),
            _ => return None,
        };
        Some(Self {
            converted,
            is_nullable: self.is_nullable || other.is_nullable,
            is_computed: self.is_computed || other.is_computed,
            ..self.clone()
        })
    }

    pub fn can_be_key(&self) -> bool {
        self.kind != Type::Large
            && !self.is_period
            && self.converted.is_none()
            && (self.is_short || !matches!(self.kind, Type::Text(_)))
    }

    pub fn has_length(&self) -> bool {
        matches!(self.kind, Type::Text(_) | Type::Large)
    }

    /// The value for the row's hash. A text has its length in front, so that no two rows give the same bytes.
    pub fn hashed(&self) -> String {
        let name = identifier(&self.name);
        self.converted.clone().unwrap_or_else(|| match self.kind {
            Type::Text(_) => format!("LENGTH({name}), CAST({name} AS BINARY)"),
            Type::Large => format!("SHA2({name}, 256)"),
            // MariaDB 11.5 has moved the end of a current row from 2038 to 2106.
            _ if self.is_row_end => format!(
                "NULLIF(NULLIF(CONCAT({name}), '2038-01-19 03:14:07.999999'), '2106-02-07 06:28:15.999999')"
            ),
            _ => self.value(),
        })
    }

    /// [`Self::hashed`] of the value that a dump of it would load, if that can be another value.
    pub fn dumped(&self) -> Option<String> {
        let name = identifier(&self.name);
        match &*self.data_type {
            "float" => Some(format!("CAST(CONCAT({name}) AS FLOAT) + 0e0")),
            "json" => {
                Some(format!("SHA2(IFNULL(CAST(CAST({name} AS CHAR) AS JSON), {name}), 256)"))
            }
            _ => None,
        }
    }

    fn value(&self) -> String {
        let name = identifier(&self.name);
        match self.kind {
            Type::Number | Type::Quoted => name,
            Type::Float => format!("{name} + 0e0"),
            Type::Bits | Type::Enum(_) => format!("CAST({name} AS UNSIGNED)"),
            Type::Text(_) | Type::Large => format!("HEX({name})"),
        }
    }

    /// The value in a key.
    pub fn printed(&self) -> String {
        match self.is_nullable {
            true => format!("IFNULL(CONCAT({}), '{NULL}')", self.value()),
            false => self.value(),
        }
    }

    /// Compares the column with a value of a key. An index has NULL before all values.
    pub fn compared(&self, sign: &str, value: &str) -> String {
        let name = identifier(&self.name);
        match (sign, value) {
            ("=", NULL) => format!("{name} IS NULL"),
            (">", NULL) => format!("{name} IS NOT NULL"),
            (_, NULL) => "FALSE".into(),
            ("<", _) if self.is_nullable => {
                format!("({} OR {name} IS NULL)", self.compared_with_value(sign, value))
            }
            _ => self.compared_with_value(sign, value),
        }
    }

    /// The value may come from the replicated state, so only harmless characters are kept.
    fn compared_with_value(&self, sign: &str, value: &str) -> String {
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
    pub fn shown(&self, value: &str) -> String {
        const LONGEST: usize = 64;
        let decoded = || String::from_utf8(hex::decode(value).ok()?).ok();
        let whole = match &self.kind {
            _ if value == NULL => NULL.into(),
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
