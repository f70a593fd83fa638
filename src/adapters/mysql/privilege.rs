//! The privileges that the managers' account needs, statement by statement.
//! **Source:** MySQL manual, "Privileges Provided by MySQL"; MariaDB manual, "GRANT".

use std::collections::BTreeSet;

use super::dialect::quote;

/// The releases that have the same names for privileges.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Release {
    /// MySQL 8.2 and newer.
    Mysql84,
    /// MySQL 8.0.16 to 8.1.
    Mysql80,
    /// Older MySQL.
    Mysql57,
    /// MariaDB.
    MariaDb,
}

/// A group of statements that need the same privileges.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// Looks and audits.
    Watch,
    /// `SET GLOBAL`.
    Set,
    /// `START`, `STOP`, `CHANGE` and `RESET REPLICA`.
    Replicate,
    /// `KILL`, and staying logged in under `offline_mode`.
    Kill,
    /// `SET PERSIST`.
    Persist,
    /// `ALTER EVENT`.
    Events,
    /// The tables of the database `conclave`.
    Marker,
    /// `CREATE USER`, `ALTER USER` and `INSTALL PLUGIN`.
    Accounts,
    /// `CLONE INSTANCE`.
    Clone,
    /// The positions of a server without GTIDs.
    Positions,
    /// The reads of `conclave verify`.
    Verify,
    /// `ALTER EVENT`, if the event's definer has been dropped.
    OrphanEvents,
}

/// A privilege, and the object that it is granted on.
type Grant = (&'static str, &'static str);

const ALL: &str = "*.*";

impl Release {
    /// By the version that a server greets with.
    pub(crate) fn of(version: (u16, u16, u16)) -> Self {
        match version {
            (10..26, _, _) => Release::MariaDb,
            _ if version >= (8, 2, 0) => Release::Mysql84,
            _ if version >= (8, 0, 16) => Release::Mysql80,
            _ => Release::Mysql57,
        }
    }
}

impl Purpose {
    /// What a failover or a switchover may need.
    pub const REQUIRED: [Purpose; 7] = [
        Purpose::Watch,
        Purpose::Set,
        Purpose::Replicate,
        Purpose::Kill,
        Purpose::Persist,
        Purpose::Events,
        Purpose::Marker,
    ];
    /// What only some commands and policies need.
    pub const OPTIONAL: [Purpose; 2] = [Purpose::Accounts, Purpose::Clone];

    /// The purposes of managers that only watch. Their privileges change nothing.
    pub(crate) const WATCHING: [Purpose; 2] = [Purpose::Watch, Purpose::Positions];

    /// The purposes of `conclave grants`, with or without `--all`.
    pub(crate) fn granted(has_optional: bool) -> Vec<Purpose> {
        let optional = Self::OPTIONAL.into_iter().chain([Self::Verify]).filter(|_| has_optional);
        Self::REQUIRED
            .into_iter()
            .chain([Self::Positions, Self::OrphanEvents])
            .chain(optional)
            .collect()
    }

    fn reason(self) -> &'static str {
        match self {
            Purpose::Watch => "read replication status, binary logs, sessions, locks and accounts",
            Purpose::Set => "switch read_only and semi-sync",
            Purpose::Replicate => "stop, start, repoint and reset replication",
            Purpose::Kill => {
                "end sessions and a waiting applier, and stay logged in under offline_mode"
            }
            Purpose::Persist => "make a fenced primary start read-only",
            Purpose::Events => "list scheduled events, and enable them on the new primary",
            Purpose::Marker => "write the managers' marker rows",
            Purpose::Accounts => {
                "harden, rotate passwords, remove Conclave, and policy dead_acker = \"drop\""
            }
            Purpose::Clone => "rebuild a server in conclave rejoin",
            Purpose::Positions => "read the positions of a server without GTIDs",
            Purpose::OrphanEvents => "enable a scheduled event whose definer has been dropped",
            Purpose::Verify => "compare rows and definitions in conclave verify",
        }
    }

    fn grants(self, release: Release) -> Vec<Grant> {
        use Release::{MariaDb, Mysql57, Mysql80, Mysql84};
        let global: &[&str] = match (self, release) {
            (Purpose::Watch, MariaDb) => &["PROCESS", "BINLOG MONITOR", "SLAVE MONITOR"],
            (Purpose::Watch, _) => &["PROCESS", "REPLICATION CLIENT", "REPLICATION SLAVE"],
            (Purpose::Set, Mysql84 | Mysql80) => &["SYSTEM_VARIABLES_ADMIN"],
            (Purpose::Set, MariaDb) => &["READ_ONLY ADMIN", "REPLICATION MASTER ADMIN"],
            (Purpose::Set | Purpose::Kill, Mysql57) => &["SUPER"],
            (Purpose::Replicate, Mysql84 | Mysql80) => &["REPLICATION_SLAVE_ADMIN", "RELOAD"],
            (Purpose::Replicate, Mysql57) => &["SUPER", "RELOAD"],
            (Purpose::Replicate, MariaDb) => &["REPLICATION SLAVE ADMIN", "RELOAD"],
            (Purpose::Kill, Mysql84 | Mysql80) => &["CONNECTION_ADMIN", "SYSTEM_USER"],
            (Purpose::Kill, MariaDb) => &["CONNECTION ADMIN"],
            (Purpose::Persist, Mysql84 | Mysql80) => &["PERSIST_RO_VARIABLES_ADMIN"],
            (Purpose::Events, Mysql84) => &["EVENT", "SET_ANY_DEFINER"],
            (Purpose::Events, Mysql80) => &["EVENT", "SET_USER_ID"],
            (Purpose::Events, Mysql57) => &["EVENT", "SUPER"],
            (Purpose::Events, MariaDb) => &["EVENT", "SET USER"],
            (Purpose::Accounts, Mysql84 | Mysql80) => &["CREATE USER", "GRANT OPTION"],
            (Purpose::Clone, Mysql84 | Mysql80) => &["BACKUP_ADMIN", "CLONE_ADMIN"],
            (Purpose::Accounts, MariaDb) => {
                &["CREATE USER", "GRANT OPTION", "REPLICATION SLAVE", "BINLOG ADMIN", "SUPER"]
            }
            (Purpose::Clone, MariaDb) => &["LOCK TABLES", "REFERENCES"],
            (Purpose::Verify, _) => &["SELECT", "SHOW VIEW", "TRIGGER", "EVENT"],
            (Purpose::OrphanEvents, Mysql84) => &["ALLOW_NONEXISTENT_DEFINER"],
            (Purpose::Marker | Purpose::Positions | Purpose::OrphanEvents, _)
            | (Purpose::Persist, MariaDb)
            | (Purpose::Persist | Purpose::Accounts | Purpose::Clone, Mysql57) => &[],
        };
        let local: &[Grant] = match (self, release) {
            (Purpose::Watch, MariaDb) => &[
                ("SELECT", "mysql.user"),
                ("SELECT", "mysql.global_priv"),
                ("SELECT", "performance_schema.*"),
            ],
            (Purpose::Watch, _) => &[("SELECT", "mysql.user"), ("SELECT", "performance_schema.*")],
            (Purpose::Marker, _) => &[
                ("SELECT", "conclave.*"),
                ("INSERT", "conclave.*"),
                ("DELETE", "conclave.*"),
                ("CREATE", "conclave.*"),
            ],
            (Purpose::Accounts, Mysql84 | Mysql80) => &[
                ("INSERT", "mysql.plugin"),
                ("DELETE", "mysql.plugin"),
                ("DROP", "conclave.*"),
                ROLE_TABLES[0],
                ROLE_TABLES[1],
            ],
            (Purpose::Accounts, MariaDb) => &[("DROP", "conclave.*")],
            (Purpose::Positions, Mysql84 | Mysql80 | Mysql57) => {
                &[("SELECT", "mysql.slave_relay_log_info")]
            }
            _ => &[],
        };
        global.iter().map(|name| (*name, ALL)).chain(local.iter().copied()).collect()
    }

    /// Its privileges, for an error message.
    pub(super) fn needs(self, release: Release) -> String {
        self.grants(release).into_iter().map(name).collect::<Vec<_>>().join(", ")
    }
}

/// The `GRANT` statements for `'user'@'host'`, each group under a comment with its reason.
pub fn statements(release: Release, purposes: &[Purpose], user: &str, host: &str) -> String {
    let mut out = String::new();
    for purpose in purposes {
        let grants = purpose.grants(release);
        if !grants.is_empty() {
            out += &format!("-- {}\n", purpose.reason());
        }
        for group in grants.chunk_by(|one, other| one.1 == other.1) {
            let names: Vec<&str> = group.iter().map(|(name, _)| *name).collect();
            let (names, object) = (names.join(", "), group[0].1);
            out += &format!("GRANT {names} ON {object} TO {}@{};\n", quote(user), quote(host));
        }
    }
    out
}

/// The required privileges that the lines of `SHOW GRANTS` do not give.
pub(super) fn lacking(release: Release, lines: &[String]) -> BTreeSet<String> {
    lacking_of(Purpose::REQUIRED.into_iter().flat_map(|purpose| purpose.grants(release)), lines)
}

/// The same for a copy.
pub(super) fn lacking_for_copy(release: Release, lines: &[String]) -> BTreeSet<String> {
    lacking_of(Purpose::Clone.grants(release).into_iter(), lines)
}

/// Whether the lines of `SHOW GRANTS` let the account read every table and every definition. A partial revoke hides a schema.
pub(super) fn sees_everything(release: Release, lines: &[String]) -> bool {
    lacking_of(Purpose::Verify.grants(release).into_iter(), lines).is_empty()
        && !lines.iter().any(|it| it.starts_with("REVOKE "))
}

/// MySQL 8's tables of dynamic privileges and of roles.
const ROLE_TABLES: [Grant; 2] = [("SELECT", "mysql.global_grants"), ("SELECT", "mysql.role_edges")];

/// Whether the lines of `SHOW GRANTS` let the account see the roles and the dynamic privileges of other accounts.
pub(super) fn sees_roles(lines: &[String]) -> bool {
    lacking_of(ROLE_TABLES.into_iter(), lines).is_empty()
}

fn lacking_of(wanted: impl Iterator<Item = Grant>, lines: &[String]) -> BTreeSet<String> {
    let held: Vec<(String, String)> = lines.iter().flat_map(|line| read(line)).collect();
    let is_held = |(wanted, object): &Grant| {
        let database = object.split_once('.').map(|(database, _)| format!("{database}.*"));
        held.iter().any(|(name, on)| {
            let reaches = on == ALL || on == object || Some(on) == database.as_ref();
            reaches
                && (name == wanted
                    || name == "ALL PRIVILEGES"
                    || name == "SUPER" && is_part_of_super(wanted))
        })
    };
    wanted.filter(|grant| !is_held(grant)).map(name).collect()
}

/// Whether this line of `SHOW GRANTS` lets a replica read the binlog.
pub(super) fn allows_replication(line: &str) -> bool {
    let names = ["REPLICATION SLAVE", "REPLICATION REPLICA", "ALL PRIVILEGES"];
    read(line).iter().any(|(name, on)| on == ALL && names.contains(&name.as_str()))
}

fn is_part_of_super(privilege: &str) -> bool {
    let is_of_mariadb =
        [" ADMIN", " MONITOR", "SET USER"].iter().any(|end| privilege.ends_with(end));
    let mysql = [
        "SYSTEM_VARIABLES_ADMIN",
        "REPLICATION_SLAVE_ADMIN",
        "CONNECTION_ADMIN",
        "SET_ANY_DEFINER",
        "SET_USER_ID",
        "REPLICATION CLIENT",
    ];
    is_of_mariadb || mysql.contains(&privilege)
}

fn name((privilege, object): Grant) -> String {
    if object == ALL { privilege.to_owned() } else { format!("{privilege} ON {object}") }
}

/// The privileges in one line of `SHOW GRANTS`, each with its object.
fn read(line: &str) -> Vec<(String, String)> {
    let parts = line.strip_prefix("GRANT ").and_then(|rest| rest.split_once(" ON "));
    let Some((names, (object, _))) =
        parts.and_then(|(names, rest)| Some((names, rest.split_once(" TO ")?)))
    else {
        return Vec::new();
    };
    let object = object.replace(['`', '\\'], "");
    names.split(',').map(|name| (name.trim().to_owned(), object.clone())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn printed_statements_lack_nothing_and_each_line_is_missed() {
        for release in [Release::Mysql84, Release::Mysql80, Release::MariaDb] {
            let text = statements(release, &Purpose::REQUIRED, "conclave", "%");
            let lines: Vec<String> =
                text.lines().filter(|it| !it.starts_with("--")).map(Into::into).collect();
            assert_eq!(lacking(release, &lines), BTreeSet::new());
            for at in 0..lines.len() {
                let others = [&lines[..at], &lines[at + 1..]].concat();
                assert_ne!(lacking(release, &others), BTreeSet::new(), "{}", lines[at]);
            }
        }
    }

    #[test]
    fn super_does_not_stand_for_reload() {
        let lines = [
            "GRANT SELECT, PROCESS, SUPER, REPLICATION SLAVE, EVENT ON *.* TO `a`@`%`".to_owned(),
            "GRANT ALL PRIVILEGES ON `conclave`.* TO `a`@`%`".to_owned(),
        ];
        assert_eq!(lacking(Release::Mysql57, &lines), BTreeSet::from(["RELOAD".to_owned()]));
    }
}
