//! Gives a server the connections, accounts and tables of a production site.

use std::time::Duration;

use mysql_async::{Conn, OptsBuilder};
use tokio::runtime::{Builder, Runtime};

use crate::{
    Host,
    error::{Context, Error, Result},
};

const PATIENCE: Duration = Duration::from_secs(600);

/// Idle connections of an application's account. A drop closes them.
#[derive(Debug)]
pub struct Crowd {
    _connections: Vec<Conn>,
    _runtime: Runtime,
}

/// Opens `count` connections from `client` to the primary `server`, as the account `crowd`.
///
/// # Errors
/// The server refuses a connection.
pub fn crowd(client: &Host, server: &Host, count: usize) -> Result<Crowd> {
    server.sql(&format!(
        "CREATE USER IF NOT EXISTS crowd; SET GLOBAL max_connections = {}",
        count + 500
    ))?;
    let runtime =
        Builder::new_current_thread().enable_all().build().context(|| "make a runtime".into())?;
    let options = OptsBuilder::default()
        .ip_or_hostname(server.ip().to_string())
        .prefer_socket(false)
        .max_allowed_packet(Some(1 << 20))
        .wait_timeout(Some(28_800))
        .user(Some("crowd"));
    let open = || (0..count).map(|_| runtime.block_on(Conn::new(options.clone()))).collect();
    let opened: mysql_async::Result<Vec<Conn>> =
        client.namespaces()?.within(open).context(|| format!("enter {}", client.name()))?;
    let refused = |error: mysql_async::Error| Error::Sql {
        host: server.name(),
        message: error.to_string(),
        statement: "connect".into(),
    };
    Ok(Crowd { _connections: opened.map_err(refused)?, _runtime: runtime })
}

/// A table `n` with the numbers from 1 to `count` in its column `i`.
fn numbers(count: usize) -> String {
    format!("WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {count})")
}

/// Adds the accounts `tenant1` and so on.
///
/// # Errors
/// A statement has failed.
pub fn add_accounts(primary: &Host, count: usize) -> Result<()> {
    let sql = format!(
        "SET cte_max_recursion_depth = {count}; INSERT INTO mysql.user (Host, User, ssl_cipher, x509_issuer, x509_subject) \
         {} SELECT '%', CONCAT('tenant', i), '', '', '' FROM n; FLUSH PRIVILEGES",
        numbers(count)
    );
    primary.sql_within(PATIENCE, &sql).map(drop)
}

/// Adds empty InnoDB tables, in schemas of 50.
///
/// # Errors
/// A statement has failed.
pub fn add_tables(primary: &Host, count: usize) -> Result<()> {
    for schema in 0..count / 50 {
        let table = |at| {
            format!(
                "CREATE TABLE tenant{schema}.t{at} (id INT PRIMARY KEY, name VARCHAR(80)) TABLESPACE innodb_system;"
            )
        };
        let tables: String = (0..50).map(table).collect();
        primary.sql_within(PATIENCE, &format!("CREATE DATABASE tenant{schema}; {tables}"))?;
    }
    Ok(())
}

/// Creates the table of [`JOB`], with 40,000 rows.
///
/// # Errors
/// A statement has failed.
pub fn prepare_job(primary: &Host) -> Result<()> {
    let sql = format!(
        "SET cte_max_recursion_depth = 40000; CREATE TABLE app.batch (id INT PRIMARY KEY, v CHAR(36)); \
         INSERT INTO app.batch {} SELECT i, '' FROM n",
        numbers(40_000)
    );
    primary.sql_within(PATIENCE, &sql).map(drop)
}

/// A batch job. It changes its rows, and then keeps running in the state "User sleep".
pub const JOB: &str = "UPDATE app.batch SET v = UUID() WHERE id < 40000 OR SLEEP(50)";

/// Whether [`JOB`] has changed its rows, and still runs.
pub fn has_job(primary: &Host) -> bool {
    primary
        .sql("SHOW PROCESSLIST")
        .is_ok_and(|rows| rows.iter().flatten().any(|it| it == "User sleep"))
}

/// The value of a global status variable.
///
/// # Errors
/// The server does not answer.
pub fn counter(server: &Host, name: &str) -> Result<u64> {
    let rows = server.sql(&format!("SHOW GLOBAL STATUS LIKE '{name}'"))?;
    let value = rows.first().and_then(|row| row.get(1)?.parse().ok());
    value.ok_or_else(|| crate::keeper::malformed(name, "a number", &format!("{rows:?}")))
}
