//! The statements that check the premises of a failover: engines, privileged accounts, and partial transactions.

use super::release::Age;

const SYSTEM_SCHEMAS: &str = "('mysql', 'sys', 'performance_schema', 'information_schema')";

/// The account's grants, one table of each other engine than InnoDB, and the engines that can roll back. It lists every
/// `BLACKHOLE` table.
pub(in crate::adapters::mysql) fn ask_engines() -> String {
    format!(
        "SHOW GRANTS; SELECT ENGINE AS engine, MIN(CONCAT(TABLE_SCHEMA, '.', TABLE_NAME)) AS name \
         FROM information_schema.tables WHERE TABLE_SCHEMA NOT IN {SYSTEM_SCHEMAS} AND TABLE_TYPE <> 'TEMPORARY' \
         AND ENGINE NOT IN ('InnoDB', 'FEDERATED') \
         GROUP BY ENGINE, IF(ENGINE = 'BLACKHOLE', CONCAT(TABLE_SCHEMA, '.', TABLE_NAME), ''); \
         SELECT ENGINE FROM information_schema.engines WHERE TRANSACTIONS = 'YES'"
    )
}

pub(in crate::adapters::mysql) const ASK_OWNED: &str = "SELECT @@GLOBAL.gtid_owned AS owned";

/// MySQL 5.7.
pub(in crate::adapters::mysql) const ASK_REPOSITORY: &str = "SELECT @@master_info_repository = 'TABLE' OR @@relay_log_info_repository = 'TABLE' AS is_table";

/// The administrators that distributions create count only if they may log in from any host, or are logged in from one.
const IS_FOREIGN: &str = "(User NOT IN ('root', 'mysql', 'debian-sys-maint', 'mysql.session', 'mysql.sys', \
    'mariadb.sys') OR LOCATE('%', Host) > 0 OR User IN (SELECT CAST(USER AS BINARY) FROM \
    information_schema.processlist WHERE HOST NOT LIKE 'localhost%' AND HOST NOT LIKE '127.%'))";

/// Asks MySQL 5 for the accounts that can write through `read_only`.
pub(super) fn ask_privileged_on_older(age: Age) -> String {
    privileged(match age {
        Age::Five5 | Age::Five6 => "mysql.user WHERE Super_priv = 'Y'",
        _ => "mysql.user WHERE Super_priv = 'Y' AND account_locked = 'N'",
    })
}

/// Asks MariaDB for the accounts that can write through `read_only`.
/// **Source:** MariaDB, `sql/privilege.h`: `SUPER` is bit 15, and `READ_ONLY ADMIN` is bit 33.
pub(super) fn ask_privileged_on_mariadb(version: (u16, u16, u16)) -> String {
    privileged(&format!(
        "mysql.global_priv WHERE CAST(JSON_VALUE(Priv, '$.access') AS UNSIGNED) & {} > 0 \
         AND COALESCE(JSON_VALUE(Priv, '$.account_locked'), '0') NOT IN ('true', '1')",
        1_u64 << 33 | if version < (10, 11, 0) { 1 << 15 } else { 0 }
    ))
}

fn privileged(accounts: &str) -> String {
    format!("SELECT DISTINCT User AS account FROM {accounts} AND {IS_FOREIGN}")
}
