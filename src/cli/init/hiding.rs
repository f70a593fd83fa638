//! Finds the accounts that hide the managers' account. A server takes the most specific host that matches a client, so an anonymous
//! account for that host comes before `'conclave'@'%'`.
//! **Source:** MySQL manual, "Access Control, Stage 1: Connection Verification".

use std::{collections::BTreeSet, net::Ipv4Addr};

use conclave_core::decide::rules::server::readiness::is_like;
use serde::Serialize;

use super::{
    address::{Address, Cidr},
    administrator::Administrator,
    login::{Login, addresses, deadline},
};
use crate::adapters::mysql::quote;

/// The accounts of one server that hide the managers' account.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub(super) struct Hiding {
    server: String,
    accounts: Vec<String>,
    /// They drop those accounts on that server alone.
    statements: String,
}

/// One row of `mysql.user` that is anonymous, or has the name of the managers' account.
#[derive(Clone, Debug)]
struct Row {
    user: String,
    host: String,
    /// The managers could work with it.
    is_usable: bool,
}

/// The names and addresses of one host.
type Client = Vec<String>;

/// Who asks, and for whom.
pub(super) struct Survey<'a> {
    pub login: &'a Login,
    /// With the host pattern of the account that this administrator has created.
    pub administrator: Option<(&'a Administrator, &'a str)>,
    /// The hosts of the managers.
    pub clients: Vec<String>,
}

impl Survey<'_> {
    /// A server whose accounts cannot be read is left out.
    pub async fn of(&self, servers: &[Address]) -> Vec<Hiding> {
        let mut all = Vec::new();
        for server in servers {
            let Some((rows, hostname, is_closed)) = self.read(server).await else { continue };
            // The server's own host may run a manager or a guard.
            let mut clients = vec![vec!["localhost".into(), "127.0.0.1".into(), "::1".into()]];
            clients.push([client(&server.host).await, vec![hostname.clone()]].concat());
            for host in &self.clients {
                clients.push(client(host).await);
            }
            let hiding = hiding(&rows, &clients);
            all.extend((!hiding.is_empty()).then(|| Hiding::new(&hostname, &hiding, is_closed)));
        }
        all.sort_by(|one, other| one.server.cmp(&other.server));
        all.dedup();
        all
    }

    /// The hosts that receive the binlog of a server that refuses the managers' account.
    pub async fn replicas_of(&self, primary: &Address) -> Vec<Address> {
        let Some((administrator, _)) = self.administrator else { return Vec::new() };
        let ask =
            "SELECT HOST FROM information_schema.processlist WHERE COMMAND LIKE 'Binlog Dump%'";
        let rows = administrator.sql(primary, ask).await.unwrap_or_default();
        let hosts = rows.lines().map(|it| it.rsplit_once(':').map_or(it, |it| it.0));
        hosts.filter_map(|it| Address::new(it, primary.port)).collect()
    }

    /// The rows, `@@hostname`, and whether `super_read_only` is on.
    async fn read(&self, server: &Address) -> Option<(Vec<Row>, String, bool)> {
        let Login { user, .. } = self.login;
        if let Ok(seen) = self.login.visit(server, true).await {
            let (port, place) = (self.login.port(seen.ssl_mode).ok()?, self.login.place(server));
            let names = BTreeSet::from(["", user.as_str()]);
            let entries = port.entries(&place, &names, deadline()).await.ok()?;
            let is_privileged = entries.iter().any(|it| it.account == *user && it.may_replicate);
            let rows = entries.into_iter().map(|it| Row {
                is_usable: it.account == *user
                    && !it.has_other_password
                    && (it.may_replicate || !is_privileged),
                user: it.account,
                host: it.host,
            });
            let is_closed = seen.facts.has_super_read_only() && seen.facts.super_read_only;
            return Some((rows.collect(), seen.neighbours.hostname, is_closed));
        }
        let (administrator, own_host) = self.administrator?;
        let ask = format!(
            "SELECT @@hostname, User, Host FROM mysql.user WHERE User IN ('', {}); \
             SHOW GLOBAL VARIABLES LIKE 'super_read_only'",
            quote(user)
        );
        let printed = administrator.sql(server, &ask).await.ok()?;
        let (mut rows, mut hostname, mut is_closed) = (Vec::new(), String::new(), false);
        for line in printed.lines() {
            match line.split('\t').collect::<Vec<_>>()[..] {
                [name, found, host] => {
                    let is_usable = found == user && host == own_host;
                    rows.push(Row { user: found.into(), host: host.into(), is_usable });
                    hostname = name.into();
                }
                [_, value] => is_closed = value == "ON",
                _ => {}
            }
        }
        Some((rows, hostname, is_closed))
    }
}

async fn client(host: &str) -> Client {
    let ips = addresses(host).await;
    ips.iter().map(ToString::to_string).chain([host.to_owned()]).collect()
}

/// The client's host in an error such as "Access denied for user 'conclave'@'db1'".
pub(super) fn denied_host(error: &str) -> Option<String> {
    Some(error.split_once("'@'")?.1.split_once('\'')?.0.into())
}

/// The rows that come before the first usable one for a client.
fn hiding<'a>(rows: &'a [Row], clients: &[Client]) -> Vec<&'a Row> {
    let hides = |row: &Row, client: &Client| {
        let usable = rows.iter().filter(|it| it.is_usable && it.matches(client));
        row.matches(client) && usable.map(Row::rank).max().is_some_and(|own| row.rank() >= own)
    };
    rows.iter().filter(|row| !row.is_usable && clients.iter().any(|it| hides(row, it))).collect()
}

impl Row {
    fn matches(&self, client: &Client) -> bool {
        let network = self.host.split_once('/').and_then(|(ip, mask)| {
            let bits = mask.parse::<Ipv4Addr>().map(|it| it.to_bits().leading_ones().to_string());
            format!("{ip}/{}", bits.as_deref().unwrap_or(mask)).parse::<Cidr>().ok()
        });
        client.iter().any(|name| match network {
            Some(network) => name.parse().is_ok_and(|ip| network.contains(ip)),
            None => self.host.is_empty() || is_like(name, &self.host),
        })
    }

    /// The server takes the matching row with the highest rank.
    fn rank(&self) -> (usize, bool) {
        let literal = self.host.find(['%', '_']).map_or(usize::MAX, |at| at + 1);
        (if self.host.is_empty() { 0 } else { literal }, !self.user.is_empty())
    }
}

impl Hiding {
    fn new(server: &str, rows: &[&Row], is_closed: bool) -> Self {
        let account = |it: &&Row| format!("{}@{}", quote(&it.user), quote(&it.host));
        let mut accounts: Vec<String> = rows.iter().map(account).collect();
        accounts.sort();
        let drop = format!("SET sql_log_bin = 0; DROP USER {};", accounts.join(", "));
        let statements = match is_closed {
            true => {
                format!("SET GLOBAL super_read_only = OFF; {drop} SET GLOBAL super_read_only = ON;")
            }
            false => drop,
        };
        Self { server: server.into(), accounts, statements }
    }
}

/// Empty if no account hides `user`. The statements are not wrapped.
pub(super) fn text(user: &str, all: &[Hiding]) -> String {
    if all.is_empty() {
        return String::new();
    }
    let line = |it: &Hiding| {
        format!("  on {}: {}", it.server, it.statements).replace(char::is_control, " ") + "\n"
    };
    format!(
        "An anonymous or more specific account hides {user} from the host that it names.\n\
         A manager or a guard on that host cannot log in to that server. Drop these accounts:\n{}",
        all.iter().map(line).collect::<String>()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each row is `USER@HOST`. A `!` in front marks another password.
    fn found(rows: &str) -> Vec<String> {
        let row = |text: &str| {
            let (user, host) = text.trim_start_matches('!').split_once('@').unwrap();
            Row { user: user.into(), host: host.into(), is_usable: text.starts_with('c') }
        };
        let rows: Vec<Row> = rows.split(' ').map(row).collect();
        let clients = [vec!["localhost".into()], vec!["db2".into(), "10.0.0.2".into()]];
        hiding(&rows, &clients).iter().map(|it| format!("{}@{}", it.user, it.host)).collect()
    }

    #[test]
    fn account_hides_only_if_it_matches_a_client_and_comes_first() {
        assert_eq!(found("c@% @localhost @DB2 @db9 @% @"), ["@localhost", "@DB2"]);
        assert_eq!(found("c@% !c@10.0.% !c@10.1.% c@localhost @localhost"), ["c@10.0.%"]);
        assert_eq!(found("c@% @10.0.0.0/255.255.255.0 @10.0.1.0/24"), ["@10.0.0.0/255.255.255.0"]);
        assert_eq!(found("c@10.0.0.% @10.% @localhost"), [""; 0]);
    }

    #[test]
    fn statements_change_one_server_and_leave_it_read_only() {
        let row = Row { user: String::new(), host: "db2".into(), is_usable: false };
        let said = text("conclave", &[Hiding::new("db2", &[&row], true)]);
        assert!(said.ends_with(
            "  on db2: SET GLOBAL super_read_only = OFF; SET sql_log_bin = 0; DROP USER ''@'db2'; SET GLOBAL super_read_only = ON;\n"
        ));
        assert_eq!(denied_host("Access denied for user 'c'@'db1' (using").unwrap(), "db1");
    }
}
