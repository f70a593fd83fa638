//! The statements that show a server's replication filters, also while it is no replica.

use super::{
    connections,
    release::{Age, Dialect},
};

impl Dialect {
    /// Asks for the status of its replication channels. Each row has a column for each filter.
    pub(in crate::adapters::mysql) fn ask_channels(self) -> &'static str {
        match self {
            Dialect::Mysql8 { .. } => "SHOW REPLICA STATUS",
            Dialect::Older(_) => "SHOW SLAVE STATUS",
            Dialect::MariaDb => connections::list(),
        }
    }

    /// Asks for the filters as rows of `name` and `rule`, and changes nothing. `None`: the release cannot tell.
    pub(in crate::adapters::mysql) fn ask_global_filters(self) -> Option<&'static str> {
        let can_tell = !matches!(self, Dialect::Older(Age::Five5 | Age::Five6 | Age::Five7));
        can_tell.then(|| self.ask_unused_filters(true))
    }

    /// Asks a server without any channel for its filters: as rows of `name` and `rule`, or as a channel's status.
    /// MySQL shows them only there unless it `has_table`, so it gets a channel for that moment, which is never started.
    pub(in crate::adapters::mysql) fn ask_unused_filters(self, has_table: bool) -> &'static str {
        match self {
            Dialect::Mysql8 { .. } | Dialect::Older(Age::Eight0) if has_table => {
                "SELECT FILTER_NAME AS name, FILTER_RULE AS rule FROM performance_schema.replication_applier_global_filters"
            }
            Dialect::Mysql8 { .. } => {
                "CHANGE REPLICATION SOURCE TO SOURCE_HOST = 'conclave-filters.invalid'; SHOW REPLICA STATUS; RESET REPLICA ALL"
            }
            Dialect::Older(_) => {
                "CHANGE MASTER TO MASTER_HOST = 'conclave-filters.invalid'; SHOW SLAVE STATUS; RESET SLAVE ALL"
            }
            Dialect::MariaDb => {
                "SELECT VARIABLE_NAME AS name, VARIABLE_VALUE AS rule FROM information_schema.global_variables \
                 WHERE VARIABLE_NAME LIKE 'REPLICATE%'"
            }
        }
    }
}

/// Asks whether the tables of the Performance Schema are filled.
pub(in crate::adapters::mysql) const ASK_HAS_TABLE: &str =
    "SELECT @@GLOBAL.performance_schema AS has_table";
