//! Where does a replica keep its relay logs, and what does it do with what is in them?

use conclave_core::model::{ReplicaSettings, ServerFacts};
use mysql_async::Row;

use super::release::{Age, Dialect};
use crate::adapters::mysql::reply::{Named, Odd};

pub(super) fn ask(dialect: Dialect) -> String {
    let workers = match dialect {
        Dialect::Mysql8 { .. } => {
            ", @@replica_parallel_workers AS workers, @@replica_preserve_commit_order AS in_order"
        }
        Dialect::Older(Age::Five7 | Age::Eight0) => {
            ", @@slave_parallel_workers AS workers, @@slave_preserve_commit_order AS in_order"
        }
        Dialect::Older(Age::Five6) => ", @@slave_parallel_workers AS workers, 0 AS in_order",
        Dialect::Older(Age::Five5) | Dialect::MariaDb => ", 0 AS workers, 1 AS in_order",
    };
    format!(
        "SELECT @@datadir AS datadir, @@relay_log AS relay_log, @@relay_log_index AS relay_index, \
         @@relay_log_purge AS purges{workers}"
    )
}

/// Puts the reply into what a look said; `links`: the status of its links. Where nobody has named the relay logs, older
/// servers and MariaDB tell their name only there [ran].
pub(super) fn tell(facts: &mut ServerFacts, links: &[Row], sets: &[Vec<Row>]) -> Result<(), Odd> {
    let row = sets.first().and_then(|rows| rows.first()).map(Named);
    let row = row.ok_or_else(|| Odd("the server returned no relay log settings".into()))?;
    let data_dir = row.text("datadir")?;
    let full = |path: &str| match path.starts_with('/') {
        true => path.to_owned(),
        false => format!("{}/{path}", data_dir.trim_end_matches('/')),
    };
    if facts.relay_log.is_empty()
        && let Some(link) = links.first().map(Named)
    {
        let (named, file) = (row.text("relay_log")?, link.text("Relay_Log_File")?);
        let dir = named.rfind('/').map_or("", |at| &named[..=at]);
        let base = file.rsplit_once('.').map_or(&*file, |(base, _)| base);
        // That of a named connection ends with its name.
        let name = link.text("Connection_name").unwrap_or_default().to_lowercase();
        let base = base.strip_suffix(&format!("-{name}")).unwrap_or(base);
        facts.relay_log = full(&format!("{dir}{base}"));
    }
    let index = row.maybe("relay_index")?.filter(|index| !index.is_empty());
    facts.settings = ReplicaSettings {
        relay_index: index.map_or_else(|| format!("{}.index", facts.relay_log), |it| full(&it)),
        purges_relay_logs: row.flag("purges")?,
        commits_out_of_order: row.value::<u32>("workers")? > 1 && !row.flag("in_order")?,
        binlog_filters: String::new(),
    };
    Ok(())
}

/// What the status of a binary log says that it leaves out.
pub(super) fn binlog_filters(status: Option<&Vec<Row>>) -> Result<String, Odd> {
    let mut filters = Vec::new();
    for row in status.into_iter().flatten().map(Named) {
        for column in ["Binlog_Do_DB", "Binlog_Ignore_DB"] {
            let named = row.text(column)?;
            // In whatever order they were named.
            let mut names: Vec<&str> = named.split_terminator(',').collect();
            names.sort_unstable();
            if !names.is_empty() {
                filters.push(format!("{} = {}", column.to_lowercase(), names.join(",")));
            }
        }
    }
    Ok(filters.join("; "))
}
