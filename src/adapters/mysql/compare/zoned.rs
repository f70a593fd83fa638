//! Compares the times in a definition: the literal default of a `TIMESTAMP` column, and the schedule of an event.
//!
//! A replica reads a statement's literal in its own `SYSTEM` time zone, and a copy of the files keeps the time in UTC. So each
//! time is two parts, one in UTC and one in local time. It differs only if both parts differ.

use std::collections::{BTreeSet, HashMap};

use mysql_async::Row;

use super::{Key, column::identifier, text};

/// Whether a row of `information_schema.columns` is a `TIMESTAMP` with a literal default other than zero. MariaDB quotes it.
pub(super) const IS_LITERAL: &str = "IFNULL(data_type = 'timestamp' AND LENGTH(column_default) <= 28 \
    AND REPLACE(column_default, '\\'', '') LIKE '____-__-__ __:__:__%' AND column_default NOT LIKE '%0000-00-00%', 0)";

/// The parts in UTC. The name of each one's twin begins with [`LOCAL`].
const IN_UTC: [&str; 3] = ["default", "start", "end"];
const LOCAL: &str = "local ";

/// The keys without those of the times that are equal in one of their two parts.
pub(crate) fn without_equal_times(keys: &BTreeSet<Key>) -> BTreeSet<Key> {
    let differs = |key: &&Key| {
        let [kind, name] = &key[..] else { return true };
        let twin = match kind.strip_prefix(LOCAL) {
            Some(in_utc) => in_utc.to_owned(),
            None if IN_UTC.contains(&kind.as_str()) => format!("{LOCAL}{kind}"),
            None => return true,
        };
        keys.contains(&vec![twin, name.clone()])
    };
    keys.iter().filter(differs).cloned().collect()
}

pub(super) fn is_local(kind: &str) -> bool {
    kind.starts_with(LOCAL)
}

/// `information_schema` shows an event's times in the event's own time zone.
pub(super) fn of_event(from: &str) -> impl Iterator<Item = String> {
    [("start", "IFNULL(starts, execute_at)"), ("end", "ends")].into_iter().flat_map(
        move |(kind, time)| {
            [
                format!("'{kind}', '', CONVERT_TZ({time}, time_zone, '+00:00') {from}"),
                format!("'{LOCAL}{kind}', '', {time} {from}"),
            ]
        },
    )
}

/// The statements for a table's defaults. MariaDB shows a default in the session's time zone. MySQL shows it in that of the
/// session that has created the table, and only `SHOW CREATE TABLE` converts it. That statement would fail without the table.
pub(super) fn of_table((schema, name): (&str, &str), of_table: &str, is_mariadb: bool) -> String {
    let from = format!("FROM information_schema.columns WHERE {of_table} AND {IS_LITERAL}");
    if is_mariadb {
        return format!(
            "SELECT 'default', column_name, column_default {from}; SELECT '{LOCAL}default', column_name, \
             CONVERT_TZ(REPLACE(column_default, '\\'', ''), '+00:00', 'SYSTEM') {from}"
        );
    }
    let show = super::super::dialect::quote(&format!(
        "SHOW CREATE TABLE {}.{}",
        identifier(schema),
        identifier(name)
    ));
    format!(
        "SET @show = IF(EXISTS (SELECT 1 {from}), {show}, 'SELECT 1 LIMIT 0'); PREPARE show_table FROM @show; EXECUTE show_table; \
         SELECT 'default', column_name, NULL AS as_default {from}; \
         SELECT '{LOCAL}default', column_name, CONCAT(LEFT(CONVERT_TZ(CONCAT(column_default), 'SYSTEM', '+00:00'), 19), '/', \
         column_default) AS as_default {from}"
    )
}

/// The reply to `SHOW CREATE TABLE`.
pub(super) fn is_creation(row: &Row) -> bool {
    // A statement on a table's rows ends with an expression, whose text is the column's name.
    row.columns_ref().last().is_some_and(|it| it.name_ref() == b"Create Table")
}

/// The literal default of each `TIMESTAMP` column in a `CREATE TABLE` statement.
pub(super) fn defaults(creation: &str) -> HashMap<String, String> {
    let default = |line: &str| {
        let (name, rest) = line.strip_prefix("  `")?.split_once("` timestamp")?;
        let value = rest.split_once(" DEFAULT '")?.1.split_once('\'')?.0;
        Some((name.replace("``", "`"), value.to_owned()))
    };
    creation.lines().filter_map(default).collect()
}

/// The value of the column `as_default`: the default in UTC, or its text if that is a time in the `SYSTEM` time zone.
pub(super) fn default_of(row: &Row, defaults: &HashMap<String, String>) -> String {
    let (in_utc, asked) = (defaults.get(&text(row, 1)).cloned().unwrap_or_default(), text(row, 2));
    let local = asked.split_once('/').filter(|it| in_utc.starts_with(it.0));
    local.map(|it| it.1.to_owned()).unwrap_or(in_utc)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_differs_only_if_it_differs_in_utc_and_in_local_time() {
        let keys = |all: &[[&str; 2]]| all.iter().map(|it| it.map(String::from).into()).collect();
        let both = [["default", "a"], ["local default", "a"], ["index", "a"]];
        let all = [&both[..], &[["default", "b"], ["local start", ""], ["end", ""]]].concat();
        let (all, both): (BTreeSet<Key>, BTreeSet<Key>) = (keys(&all), keys(&both));
        assert_eq!(without_equal_times(&all), both);
    }

    #[test]
    fn defaults_are_read_only_from_timestamp_columns() {
        let creation = "CREATE TABLE `t` (\n  `a``b` timestamp(1) NULL DEFAULT '2030-01-01 00:00:00.5' COMMENT 'x',\n  \
            `c` datetime DEFAULT '2031-01-01 00:00:00'\n)";
        assert_eq!(defaults(creation), [("a`b".into(), "2030-01-01 00:00:00.5".into())].into());
    }
}
