//! `conclave grants`.

use clap::ValueEnum;

use super::Done;
use crate::adapters::mysql::privilege::{self, Purpose, Release};

/// Print the GRANT statements that the managers' MySQL account needs
///
/// Run them on the primary after CREATE USER. If the account lacks a privilege for failover,
/// conclave status reports it. This command does not connect to a manager or a server.
#[derive(Debug, clap::Args)]
#[command(
    verbatim_doc_comment,
    after_help = "\
Examples:
  conclave grants | mysql
  conclave grants --user failover --host '192.0.2.%' --server 8.0 --all"
)]
pub struct Args {
    /// The account's user name
    #[arg(long, default_value = "conclave")]
    user: String,
    /// The account's host pattern
    #[arg(long, default_value = "%")]
    host: String,
    /// The version of the servers
    #[arg(long, value_enum, default_value = "8.4")]
    server: Server,
    /// Add the privileges for harden --apply, password rotation, rebuilds, removal, verify, and dead_acker = "drop"
    #[arg(long)]
    all: bool,
    /// Print only the privileges for conclave verify
    #[arg(long, conflicts_with = "all")]
    verify: bool,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Server {
    /// MySQL 8.4 and newer
    #[value(name = "8.4", aliases = ["9", "9.7"])]
    Mysql84,
    /// MySQL 8.0
    #[value(name = "8.0")]
    Mysql80,
    /// MySQL 5.7 and older
    #[value(name = "5.7", aliases = ["5.6", "5.5"])]
    Mysql57,
    /// MariaDB 10.6 and newer
    Mariadb,
}

pub(super) fn run(args: &Args) -> Done {
    let release = match args.server {
        Server::Mysql84 => Release::Mysql84,
        Server::Mysql80 => Release::Mysql80,
        Server::Mysql57 => Release::Mysql57,
        Server::Mariadb => Release::MariaDb,
    };
    let purposes = if args.verify { vec![Purpose::Verify] } else { Purpose::granted(args.all) };
    print!("{}", privilege::statements(release, &purposes, &args.user, &args.host));
    Ok(0)
}
