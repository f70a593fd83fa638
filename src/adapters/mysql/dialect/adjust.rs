//! The statements that remove an obstacle to replication.

use std::collections::BTreeMap;

use conclave_core::model::{GtidSet, Ticket};
use secrecy::{ExposeSecret, SecretString};

use super::{
    mariadb,
    mysql8::for_channel,
    release::{Age, Dialect},
    terms::{Link, quote},
};
use crate::adapters::mysql::RESCUE_CHANNEL;

/// The session keeps the first value.
pub(in crate::adapters::mysql) const RAISE_CONNECTIONS: &str = "SET @conclave_connections = \
     CAST(COALESCE(@conclave_connections, @@GLOBAL.max_connections) AS UNSIGNED); \
     SET GLOBAL max_connections = CAST(@@GLOBAL.max_connections + 100 AS UNSIGNED)";

pub(in crate::adapters::mysql) const RESTORE_CONNECTIONS: &str = "SET GLOBAL max_connections = \
     CAST(COALESCE(@conclave_connections, @@GLOBAL.max_connections) AS UNSIGNED); \
     SET @conclave_connections = NULL";

/// MariaDB: ends a binlog recovery on the default connection.
pub(in crate::adapters::mysql) const DROP_DEFAULT_CONNECTION: &str = "STOP SLAVE; RESET SLAVE ALL";

pub(in crate::adapters::mysql) const ROTATE_LOG: &str = "FLUSH NO_WRITE_TO_BINLOG BINARY LOGS";

/// MariaDB resets the heartbeat period in each change that does not name it.
pub(in crate::adapters::mysql) fn renew_password(
    (is_mariadb, has_new_words): (bool, bool),
    link: &Link,
    (account, password): (&str, &SecretString),
) -> String {
    let (user, password) = (quote(account), quote(password.expose_secret()));
    let name = quote(&link.channel);
    let heartbeat = link
        .heartbeat
        .as_ref()
        .map(|it| format!(", MASTER_HEARTBEAT_PERIOD = {it}"))
        .unwrap_or_default();
    match (is_mariadb, has_new_words) {
        (true, _) => format!(
            "CHANGE MASTER {name} TO MASTER_USER = {user}, MASTER_PASSWORD = {password}{heartbeat}"
        ),
        (false, true) => {
            format!(
                "CHANGE REPLICATION SOURCE TO SOURCE_USER = {user}, SOURCE_PASSWORD = {password} FOR CHANNEL {name}"
            )
        }
        // MySQL 5.6 has no channels.
        (false, false) if link.channel.is_empty() => {
            format!("CHANGE MASTER TO MASTER_USER = {user}, MASTER_PASSWORD = {password}")
        }
        (false, false) => {
            format!(
                "CHANGE MASTER TO MASTER_USER = {user}, MASTER_PASSWORD = {password} FOR CHANNEL {name}"
            )
        }
    }
}

pub(in crate::adapters::mysql) fn start_leniently(connection: &str) -> String {
    format!("SET GLOBAL gtid_strict_mode = OFF; START SLAVE {} IO_THREAD", quote(connection))
}

pub(in crate::adapters::mysql) fn end_lenience(connection: &str) -> String {
    format!("SET GLOBAL gtid_strict_mode = ON; START SLAVE {} SQL_THREAD", quote(connection))
}

/// MariaDB's position names the newest transaction of each domain.
pub(in crate::adapters::mysql) fn skip_filtered(connection: &str, to: &GtidSet) -> String {
    let mut newest = BTreeMap::new();
    for (domain, server, number) in to.newest() {
        let known = newest.entry(domain).or_insert((number, server));
        *known = (number, server).max(*known);
    }
    let position: Vec<String> = newest
        .iter()
        .map(|(domain, (number, server))| format!("{domain}-{server}-{number}"))
        .collect();
    format!(
        "STOP SLAVE {}; SET GLOBAL gtid_slave_pos = {}",
        quote(connection),
        quote(&position.join(","))
    )
}

pub(in crate::adapters::mysql) const ASK_POSITIONS: &str =
    "SELECT CONCAT(@@gtid_slave_pos, ',', @@gtid_binlog_pos) AS found";

/// Sets `gtid_slave_pos` to the newest of these GTIDs in each domain.
pub(in crate::adapters::mysql) fn resume_at_newest(gtids: &str) -> String {
    let mut newest = std::collections::BTreeMap::new();
    for gtid in gtids.split(',').map(str::trim) {
        let numbers: Vec<u64> = gtid.split('-').filter_map(|it| it.parse().ok()).collect();
        if let [domain, _, sequence] = numbers[..] {
            let known = newest.entry(domain).or_insert((sequence, gtid));
            *known = (*known).max((sequence, gtid));
        }
    }
    let position: Vec<&str> = newest.into_values().map(|(_, gtid)| gtid).collect();
    format!("SET GLOBAL gtid_slave_pos = {}", quote(&position.join(",")))
}

/// The statement goes into the binlog. A replica that lacks the account goes on.
pub(in crate::adapters::mysql) fn lock_everywhere(account: &str, hosts: &[String]) -> String {
    let named: Vec<String> =
        hosts.iter().map(|host| format!("{}@{}", quote(account), quote(host))).collect();
    format!("ALTER USER IF EXISTS {} ACCOUNT LOCK", named.join(", "))
}

/// Replicates from a witness on the channel for recovered transactions. mysqld finds the file with the witness's
/// authority in its working directory, which is its data directory. A witness sends no heartbeats.
pub(in crate::adapters::mysql) fn fetch(
    dialect: Dialect,
    (host, port, ticket): (&str, u16, &Ticket),
    link: &Link,
) -> String {
    let options = |prefix: &str, by_gtid: &str| {
        let values = [
            ("HOST", quote(host)),
            ("PORT", port.to_string()),
            ("USER", quote(&ticket.user)),
            ("PASSWORD", quote(&ticket.password)),
            ("SSL", u8::from(ticket.has_tls).to_string()),
            ("SSL_VERIFY_SERVER_CERT", u8::from(ticket.authority.is_some()).to_string()),
            ("SSL_CA", quote(ticket.authority.as_ref().map_or("", |_| Ticket::AUTHORITY_FILE))),
            ("CONNECT_RETRY", "1".into()),
        ];
        values.map(|(name, value)| format!("{prefix}_{name} = {value}, ")).concat() + by_gtid
    };
    let channel = for_channel(RESCUE_CHANNEL);
    match dialect {
        Dialect::Mysql8 { .. } => {
            format!(
                "CHANGE REPLICATION SOURCE TO {}{channel}; START REPLICA{channel}",
                options("SOURCE", "SOURCE_AUTO_POSITION = 1")
            )
        }
        Dialect::MariaDb => format!(
            "{}CHANGE MASTER '{RESCUE_CHANNEL}' TO {}; START SLAVE '{RESCUE_CHANNEL}'",
            mariadb::by_gtid(link),
            options("MASTER", "MASTER_USE_GTID = slave_pos")
        ),
        // MySQL 5.7 has a second channel only with its replication state in tables.
        Dialect::Older(age) => format!(
            "{}CHANGE MASTER TO {}{channel}; START SLAVE{channel}",
            if age == Age::Five7 {
                "SET GLOBAL master_info_repository = 'TABLE', GLOBAL relay_log_info_repository = 'TABLE'; "
            } else {
                ""
            },
            options("MASTER", "MASTER_AUTO_POSITION = 1")
        ),
    }
}

pub(in crate::adapters::mysql) fn overtake(connection: &str) -> String {
    format!(
        "SET @local = @@gtid_binlog_pos, GLOBAL gtid_strict_mode = OFF; START SLAVE {}; DO MASTER_GTID_WAIT(@local, 0.5)",
        quote(connection)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_names_the_newest_transaction_of_each_domain() {
        let to = "0-1-9,0-2-4,1-3-7".parse().unwrap();
        assert_eq!(
            skip_filtered("", &to),
            "STOP SLAVE ''; SET GLOBAL gtid_slave_pos = '0-1-9,1-3-7'"
        );
    }
}
