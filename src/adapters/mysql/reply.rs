//! Rows of a server's replies, and the parts of a probe that the dialects fill in.

use std::{borrow::Cow, collections::BTreeSet, str::FromStr};

use conclave_core::model::Boot;
use mysql_async::{Row, Value};

/// Which semi-sync plugins a server has: their variables cannot be asked for without them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Plugins {
    pub(super) source: Option<Naming>,
    pub(super) replica: Option<Naming>,
}

/// What a semi-sync plugin's settings and counters are called. MySQL 8.0.26 to 8.4 have plugins of both
/// kinds, and nobody changes them in an upgrade.
/// **Source:** MySQL manual, "Installing Semisynchronous Replication".
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Naming {
    /// `rpl_semi_sync_source_*` and `rpl_semi_sync_replica_*`.
    Today,
    /// `rpl_semi_sync_master_*` and `rpl_semi_sync_slave_*`.
    Old,
}

impl Plugins {
    /// Both, called so.
    pub(super) const fn both(naming: Naming) -> Self {
        Self { source: Some(naming), replica: Some(naming) }
    }
}

/// How much a look asks for beyond what every decision needs: who is connected takes privileges
/// that an account may lack, and some things change seldom.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Wide {
    No,
    /// `Inbound` without the locked accounts.
    Sessions,
    Inbound,
    InboundAndSeldom,
}

/// What a server says about its next start, and about who may do more than others: it changes seldom.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Seldom {
    pub(super) boot: Boot,
    pub(super) is_boot_persisted: bool,
    /// `skip_replica_start`, if it is persisted.
    pub(super) skips_start: Option<bool>,
    /// [`conclave_core::model::Inbound::privileged`].
    pub(super) privileged: BTreeSet<String>,
    /// [`conclave_core::model::Inbound::lacking`].
    pub(super) lacking: BTreeSet<String>,
}

/// What a reply lacks or holds against the rules.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Odd(pub(super) String);

/// A row, by column names; values as the text protocol sends them.
pub(super) struct Named<'a>(pub(super) &'a Row);

impl Named<'_> {
    /// A value that may be NULL.
    pub(super) fn maybe(&self, column: &str) -> Result<Option<String>, Odd> {
        Ok(self.borrowed(column)?.map(Cow::into_owned))
    }

    fn borrowed(&self, column: &str) -> Result<Option<Cow<'_, str>>, Odd> {
        let found =
            self.0.columns_ref().iter().position(|found| found.name_ref() == column.as_bytes());
        let value = found.and_then(|index| self.0.as_ref(index));
        match value {
            None => Err(Odd(format!("the server's reply lacks column {column}"))),
            Some(Value::NULL) => Ok(None),
            // The strict conversion is several times faster.
            Some(Value::Bytes(bytes)) => Ok(Some(
                str::from_utf8(bytes)
                    .map_or_else(|_| String::from_utf8_lossy(bytes), Cow::Borrowed),
            )),
            Some(_) => Err(Odd(format!("column {column} was returned in binary form"))),
        }
    }

    /// The first value, where the column's name is not known beforehand.
    pub(super) fn first(&self) -> Result<String, Odd> {
        match self.0.as_ref(0) {
            Some(Value::Bytes(bytes)) => Ok(String::from_utf8_lossy(bytes).into_owned()),
            _ => Err(Odd("the first column of the server's reply is missing or not text".into())),
        }
    }

    /// A value that need not be text; empty if it is NULL or the column is missing.
    pub(super) fn bytes(&self, column: &str) -> Vec<u8> {
        self.0
            .get_opt::<Option<Vec<u8>>, _>(column)
            .and_then(Result::ok)
            .flatten()
            .unwrap_or_default()
    }

    /// A value; NULL is the empty text.
    pub(super) fn text(&self, column: &str) -> Result<String, Odd> {
        Ok(self.maybe(column)?.unwrap_or_default())
    }

    /// Whether a value is this name, in any case.
    pub(super) fn is(&self, column: &str, name: &str) -> Result<bool, Odd> {
        Ok(self.borrowed(column)?.is_some_and(|text| text.eq_ignore_ascii_case(name)))
    }

    /// A value of a type that is read from text.
    pub(super) fn value<T: FromStr>(&self, column: &str) -> Result<T, Odd> {
        parse(column, &self.borrowed(column)?.unwrap_or_default())
    }

    /// `1`, `ON` or `Yes` in any case; everything else is no.
    pub(super) fn flag(&self, column: &str) -> Result<bool, Odd> {
        let text = self.borrowed(column)?.unwrap_or_default();
        // The last two are further kinds of read_only in MariaDB 12.
        Ok(["1", "ON", "YES", "NO_LOCK", "NO_LOCK_NO_ADMIN"]
            .iter()
            .any(|yes| text.eq_ignore_ascii_case(yes)))
    }
}

pub(super) fn parse<T: FromStr>(name: &str, text: &str) -> Result<T, Odd> {
    text.parse().map_err(|_| {
        let wanted = std::any::type_name::<T>().rsplit("::").next().unwrap_or_default();
        Odd(format!("{name} is {text:?}: expected {wanted}"))
    })
}
