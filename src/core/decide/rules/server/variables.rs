//! The system variables, channel options and plugins whose defaults are safe, with their harmful values. The audit of a server's setup
//! reads them. `tests/cases/promise/settings/` has the verdict on every other setting.

use std::{collections::BTreeMap, net::IpAddr};

use self::Harmful::{Containing, OtherThan, Value};
use crate::{
    decide::{case::Case, view::ClusterView},
    model::{Blocker, Family, ServerName, Setup},
};

/// The harmful values of a variable. Case does not matter, and an empty value is harmless.
#[derive(Debug)]
enum Harmful {
    OtherThan(&'static str),
    Value(&'static str),
    /// The value may hold a secret, so a message quotes only this word. An empty word stands for any value.
    Containing(&'static str),
}

/// A variable by its names, the newest one first. A release that lacks it has no finding.
#[derive(Debug)]
pub(crate) struct Variable(&'static [&'static str], Harmful);

/// Variables that do the same harm.
#[derive(Debug)]
pub(crate) struct Harm {
    variables: &'static [Variable],
    /// One clause about the server.
    pub(crate) effect: &'static str,
}

pub(crate) static INEXACT_APPLIER: Harm = Harm {
    variables: &[
        Variable(&["replica_skip_errors", "slave_skip_errors"], OtherThan("OFF")),
        Variable(&["replica_exec_mode", "slave_exec_mode"], OtherThan("STRICT")),
        Variable(&["sql_replica_skip_counter", "sql_slave_skip_counter"], OtherThan("0")),
        Variable(&["replicate_events_marked_for_skip"], OtherThan("REPLICATE")),
        Variable(&["replica_type_conversions", "slave_type_conversions"], Containing("ALL_LOSSY")),
        Variable(&["slave_run_triggers_for_rbr"], OtherThan("NO")),
        Variable(&["secure_timestamp"], Value("YES")),
        Variable(&["server_id_bits"], OtherThan("32")),
        Variable(&["default_storage_engine"], Value("BLACKHOLE")),
        Variable(&["enforce_storage_engine"], Value("BLACKHOLE")),
        Variable(&["ASSIGN_GTIDS_TO_ANONYMOUS_TRANSACTIONS"], OtherThan("OFF")),
    ],
    effect: "its applier can count a transaction as executed without the primary's rows",
};

pub(crate) static IGNORED_BINLOG_ERRORS: Harm = Harm {
    variables: &[Variable(&["binlog_error_action"], OtherThan("ABORT_SERVER"))],
    effect: "after a write error in its binlog, commits would get OK without an acknowledgement",
};

/// Semi-sync compares file names as text, so it takes the millionth file for an acknowledged one.
/// **Source:** MySQL bug 115861; verified on 8.4.
pub(crate) static LONG_BINLOG_NAMES: Harm = Harm {
    variables: &[Variable(&[Setup::HIGH_BINLOG_NUMBER], Containing(""))],
    effect: "from file 1000000 on, commits can get OK without an acknowledgement",
};

pub(crate) static IGNORED_PERSISTED: Harm = Harm {
    variables: &[Variable(&["persisted_globals_load"], OtherThan("ON"))],
    effect: "after a restart, it would ignore the settings that the managers persist",
};

pub(crate) static UNLOGGED_ROWS: Harm = Harm {
    variables: &[
        Variable(&["binlog_format"], Value("STATEMENT")),
        Variable(&["init_connect"], Containing("sql_log_bin")),
        Variable(&["ndb_connectstring"], Containing("")),
    ],
    effect: "its binlog may not give a replica the rows that a client has written",
};

pub(crate) static UNSYNCED: Harm = Harm {
    variables: &[
        Variable(&["debug_no_sync"], OtherThan("OFF")),
        Variable(&[Setup::REDO_LOG], OtherThan("ON")),
        Variable(&["innodb_flush_method"], Value("nosync")),
        Variable(&["innodb_support_xa"], OtherThan("ON")),
    ],
    effect: "a power cut can take rows whose GTIDs it still reports",
};

pub(crate) static UNCONTROLLED: Harm = Harm {
    variables: &[
        Variable(&["wsrep_on"], OtherThan("OFF")),
        Variable(&["group_replication_group_name"], Containing("")),
        Variable(&["skip_grant_tables"], OtherThan("OFF")),
        Variable(&["handlersocket_port_wr"], Containing("")),
        Variable(&["daemon_memcached_engine_lib_name"], Containing("")),
        Variable(&["SOURCE_CONNECTION_AUTO_FAILOVER"], OtherThan("0")),
    ],
    effect: "it can take writes or choose a source beyond the managers' control",
};

static PREMISES: [&Harm; 7] = [
    &LONG_BINLOG_NAMES,
    &INEXACT_APPLIER,
    &IGNORED_BINLOG_ERRORS,
    &IGNORED_PERSISTED,
    &UNLOGGED_ROWS,
    &UNSYNCED,
    &UNCONTROLLED,
];

/// The applications or the managers could not use such a primary.
static UNUSABLE: [Harm; 2] = [
    Harm {
        variables: &[
            Variable(&["transaction_read_only", "tx_read_only"], OtherThan("OFF")),
            Variable(&["innodb_read_only"], OtherThan("OFF")),
            Variable(&["innodb_force_recovery"], OtherThan("0")),
        ],
        effect: "it would refuse the applications' writes",
    },
    Harm {
        variables: &[Variable(&["max_prepared_stmt_count"], Value("0"))],
        effect: "it would refuse the managers' prepared statements",
    },
];

const ENCRYPTION: Variable = Variable(&["binlog_encryption", "encrypt_binlog"], Value("ON"));

pub(crate) const ENCRYPTED_BINLOG: Harm =
    Harm { variables: &[ENCRYPTION], effect: "a witness would store its rows unencrypted" };

pub(crate) const UNREADABLE_BINLOG: Harm = Harm {
    variables: &[ENCRYPTION, Variable(&["binlog_storage_engine"], Containing(""))],
    effect: "the managers cannot read its binlog files, for a binlog recovery or for a rewind",
};

/// These values do harm only together with something that the managers cannot see.
static DOUBTFUL: [Harm; 14] = [
    UNREADABLE_BINLOG,
    Harm {
        variables: &[
            Variable(&["innodb_flush_method"], Value("O_DIRECT_NO_FSYNC")),
            Variable(&["innodb_doublewrite"], Value("OFF")),
        ],
        effect: "its data survives a power cut only on storage with a protected cache and atomic writes",
    },
    Harm {
        variables: &[Variable(&["init_replica", "init_slave"], Containing(""))],
        effect: "that statement also runs when a failover starts the applier",
    },
    Harm {
        variables: &[Variable(&["relay_log_space_limit"], OtherThan("0"))],
        effect: "a full relay log pauses the receiver and its acknowledgements",
    },
    Harm {
        variables: &[Variable(&["thread_handling"], OtherThan("one-thread-per-connection"))],
        effect: "a pool whose threads all wait in commits admits no replica and no manager",
    },
    Harm {
        variables: &[Variable(&["max_user_connections"], OtherThan("0"))],
        effect: "the limit also counts for the managers' account and the replication accounts",
    },
    Harm {
        variables: &[Variable(
            &["replica_compressed_protocol", "slave_compressed_protocol"],
            OtherThan("OFF"),
        )],
        effect: "some releases delay acknowledgements on a compressed connection",
    },
    Harm {
        variables: &[Variable(&["binlog_checksum"], Value("NONE"))],
        effect: "a damaged event in a binlog or in a witness's copy may go unnoticed",
    },
    Harm {
        variables: &[
            Variable(&["log_error_services"], Containing("dragnet")),
            Variable(&["log_error_verbosity"], Value("1")),
            Variable(&["log_error_suppression_list"], Containing("13172")),
            Variable(&["log_error_suppression_list"], Containing("11153")),
            Variable(&["log_error_suppression_list"], Containing("ER_")),
        ],
        effect: "the proof that a transaction was never acknowledged needs each shutdown and each semi-sync timeout in the error log",
    },
    Harm {
        variables: &[
            Variable(&["performance_schema_max_metadata_locks"], Value("0")),
            Variable(&["performance_schema_max_thread_instances"], Value("0")),
            Variable(&["performance_schema_max_thread_classes"], Value("0")),
        ],
        effect: "the managers may not see a backup's lock",
    },
    Harm {
        variables: &[
            Variable(&["mandatory_roles"], Containing("")),
            Variable(&["check_proxy_users"], OtherThan("OFF")),
        ],
        effect: "the managers do not see the privileges that accounts get in this way",
    },
    Harm {
        variables: &[
            Variable(&["SOURCE_BIND"], Containing("")),
            Variable(&["NETWORK_NAMESPACE"], Containing("")),
            Variable(&["replica_allow_higher_version_source"], Value("OFF")),
        ],
        effect: "the check of the routes does not show whether the receiver can then use another source",
    },
    Harm {
        variables: &[Variable(&["binlog_alter_two_phase"], OtherThan("OFF"))],
        effect: "a failover between the two phases leaves an ALTER unfinished",
    },
    Harm {
        variables: &[
            Variable(&["gtid_ignore_duplicates"], OtherThan("OFF")),
            Variable(&["replica_type_conversions", "slave_type_conversions"], Containing("SIGNED")),
        ],
        effect: "the applier reports no error for some differences from the primary",
    },
];

const TABLE_NAMES: &str = "lower_case_table_names";
const BIND_ADDRESS: &str = "bind_address";
const TIME_ZONE: &str = "system_time_zone";
const INIT_FILE: &str = "init_file";
const UNDO_TRUNCATION: &str = "innodb_undo_log_truncate";

/// The applications would notice another value after a failover.
const SAME_AS_PRIMARY: [&str; 9] = [
    TIME_ZONE,
    "autocommit",
    "init_connect",
    "time_zone",
    "sql_mode",
    "character_set_server",
    "transaction_isolation",
    "tx_isolation",
    Setup::NAMED_ZONES,
];

/// The applications may need the primary's value.
const LIMITS: [&str; 2] = [PACKET, "max_connections"];
pub(crate) const PACKET: &str = "max_allowed_packet";

/// The clone plugin refuses a donor with another value.
pub(crate) const EQUAL_FOR_CLONE: [&str; 6] = [
    "version_compile_machine",
    "version_compile_os",
    "character_set_server",
    "character_set_filesystem",
    "collation_server",
    "innodb_page_size",
];

/// A server has this variable while the clone plugin is loaded.
pub(crate) const CLONE_PLUGIN: &str = "clone_buffer_size";

/// The folders outside the data directory in which MySQL may have tablespaces.
pub(crate) const TABLESPACE_FOLDERS: &str = "innodb_directories";

/// The names of the variables that the audit must read.
pub fn variable_names() -> impl Iterator<Item = &'static str> {
    let variables =
        PREMISES.into_iter().chain(&UNUSABLE).chain(&DOUBTFUL).flat_map(|it| it.variables);
    variables
        .flat_map(|it| it.0)
        .copied()
        .chain([
            TABLE_NAMES,
            BIND_ADDRESS,
            INIT_FILE,
            UNDO_TRUNCATION,
            "performance_schema",
            COMPRESSION,
        ])
        .chain(SAME_AS_PRIMARY)
        .chain(LIMITS)
        .chain(EQUAL_FOR_CLONE)
        .chain([CLONE_PLUGIN, TABLESPACE_FOLDERS])
}

/// It hides the XID event of each transaction, so a rewind cannot cut one.
pub(crate) const COMPRESSION: &str = "binlog_transaction_compression";

/// Whether a MariaDB server has its stock `binlog_format`. A rewind cannot cut a transaction that is logged as a statement.
pub(crate) fn mixes_formats(case: Case<'_>, server: &ServerName) -> bool {
    let format = setup(case.seen, server).and_then(|it| it.variables.get("binlog_format"));
    case.seen.last_answer(server).is_some_and(|it| it.family() == Family::MariaDb)
        && format.is_some_and(|it| it == "MIXED")
}

/// A harmful value on one server.
pub(crate) struct Found {
    pub(crate) name: &'static str,
    /// The requirement, with the value.
    pub(crate) wanted: String,
    /// The value, as a clause.
    fact: String,
    /// The harmful part of the value, which holds no secret.
    value: String,
}

impl Harm {
    /// The first harmful value in the last audit of a server. The record counts too unless an audit can correct it.
    pub(crate) fn on(&self, case: Case<'_>, server: &ServerName) -> Option<Found> {
        let audited = setup(case.seen, server).map(|it| &it.variables).filter(|it| !it.is_empty());
        let recorded = case.cluster.members.get(server).and_then(|it| it.traits.harmful.as_ref());
        let recorded =
            recorded.filter(|_| audited.is_none() || case.seen.answer_if_up(server).is_none());
        audited.into_iter().chain(recorded).find_map(|it| self.among(it))
    }

    fn among(&self, values: &BTreeMap<String, String>) -> Option<Found> {
        // Without the performance schema the managers find locks in another way.
        let has_schema = values.get("performance_schema").is_some_and(|it| it == "ON");
        self.variables.iter().find_map(|Variable(names, harmful)| {
            let (name, value) = names
                .iter()
                .find_map(|name| Some((*name, values.get(*name).filter(|it| !it.is_empty())?)))?;
            let is = || format!("{name} is {value}");
            let (wanted, fact) = match *harmful {
                _ if name.starts_with("performance_schema") && !has_schema => return None,
                OtherThan(safe) if !value.eq_ignore_ascii_case(safe) => {
                    (format!("{name} = {safe} (it is {value})"), is())
                }
                Value(bad) if value.eq_ignore_ascii_case(bad) => {
                    (format!("another {name} than {value}"), is())
                }
                Containing("") => (format!("no {name}"), format!("{name} is set")),
                Containing(word) if value.to_lowercase().contains(&word.to_lowercase()) => {
                    (format!("{name} without {word}"), format!("{name} has {word}"))
                }
                _ => return None,
            };
            let value = match *harmful {
                Containing("") => "set",
                Containing(word) => word,
                OtherThan(_) | Value(_) => value,
            };
            Some(Found { name, wanted, fact, value: value.into() })
        })
    }

    fn sentence(&self, case: Case<'_>, server: &ServerName) -> Option<String> {
        Some(format!("{}, so {}", self.on(case, server)?.fact, self.effect))
    }
}

/// One harmful value for each broken premise. `None`: the audit has not read the variables.
pub(crate) fn harmful(setup: &Setup) -> Option<BTreeMap<String, String>> {
    let found = PREMISES.iter().filter_map(|it| it.among(&setup.variables));
    (!setup.variables.is_empty()).then(|| found.map(|it| (it.name.to_owned(), it.value)).collect())
}

pub(crate) fn setup<'a>(seen: &'a ClusterView, server: &ServerName) -> Option<&'a Setup> {
    seen.audits.get(server)?.setup.as_ref().map(|(_, it)| it)
}

fn differs_from_primary(case: Case<'_>, server: &ServerName, name: &str) -> bool {
    let value = |server| setup(case.seen, server)?.variables.get(name);
    value(server)
        .zip(case.cluster.primary().and_then(value))
        .is_some_and(|(own, theirs)| own != theirs)
}

/// The settings with which a server would make a poor primary.
pub(crate) fn blockers(case: Case<'_>, server: &ServerName) -> Vec<Blocker> {
    let Case { cluster, seen, .. } = case;
    let Some(own) = setup(seen, server).filter(|it| !it.variables.is_empty()) else {
        return Vec::new();
    };
    let unbound = cluster.definition.writer.as_ref().filter(|it| !it.is_ipv6()).and_then(|vip| {
        let (bound, address) = (own.variables.get(BIND_ADDRESS)?, vip.address.parse().ok()?);
        // A name or a wildcard is no address.
        let is_other = |it: &str| {
            it.trim()
                .parse::<IpAddr>()
                .is_ok_and(|it| !it.is_unspecified() && it != IpAddr::V4(address))
        };
        bound.split(',').all(is_other).then(|| {
            format!("{BIND_ADDRESS} is {bound}, so it would refuse connections to VIP {address}")
        })
    });
    let fatal = UNUSABLE
        .iter()
        .filter_map(|it| it.sentence(case, server))
        .chain(unbound)
        .chain(super::xa::unfinished(case, server));
    let names = differs_from_primary(case, server, TABLE_NAMES).then(|| {
        format!("{TABLE_NAMES} differs from the primary's, so table names with capitals would fail")
    });
    let of_primary =
        cluster.primary().and_then(|it| setup(seen, it)).map(|it| &it.unloaded_plugins);
    let plugins = of_primary.into_iter().flat_map(|theirs| own.unloaded_plugins.difference(theirs));
    let plugins = plugins.map(|it| {
        format!("the plugin {it} is not loaded, so the accounts that use it could not log in")
    });
    let others = plugins.chain(names).map(|what| Blocker::Setting { what, is_fatal: false });
    fatal.map(|what| Blocker::Setting { what, is_fatal: true }).chain(others).collect()
}

/// The settings of a server whose effect the managers cannot judge, each as a clause.
pub(crate) fn doubts(case: Case<'_>, server: &ServerName) -> Vec<String> {
    let mut out: Vec<String> = DOUBTFUL.iter().filter_map(|it| it.sentence(case, server)).collect();
    // Older releases keep the name of the season in which they have started.
    let is_comparable = |name: &&str| {
        *name != TIME_ZONE || case.seen.last_answer(server).is_some_and(|it| it.has_persist())
    };
    let different = SAME_AS_PRIMARY
        .into_iter()
        .filter(is_comparable)
        .filter(|it| differs_from_primary(case, server, it));
    out.extend(different.map(|it| {
        format!(
            "{it} differs from the primary's, so sessions would behave differently after a failover"
        )
    }));
    out.extend(
        [
            missing_user(case, server),
            unfinished_truncation(case, server),
            writing_login(case, server),
        ]
        .into_iter()
        .flatten(),
    );
    let limit = |server: &ServerName, name: &str| {
        setup(case.seen, server)?.variables.get(name)?.parse::<u64>().ok()
    };
    let is_lower = |name: &&str| {
        limit(server, name)
            .is_some_and(|own| Some(own) < case.cluster.primary().and_then(|it| limit(it, name)))
    };
    out.extend(LIMITS.into_iter().filter(is_lower).map(|it| {
        format!("{it} is below the primary's, which the applications may need after a failover")
    }));
    let has_script = setup(case.seen, server)
        .and_then(|it| it.variables.get(INIT_FILE))
        .is_some_and(|it| !it.is_empty());
    let is_read = case
        .seen
        .audits
        .get(server)
        .and_then(|it| it.host.as_ref()?.init_file_takes_role)
        .is_some();
    out.extend((has_script && !is_read).then(|| format!("the managers have not read the {INIT_FILE}, which could make a restarted server writable")));
    out
}

/// A dump of single schemas brings no accounts. The checks of logins cover the replication accounts.
fn missing_user(case: Case<'_>, server: &ServerName) -> Option<String> {
    let own = Some(&setup(case.seen, server)?.users).filter(|it| !it.is_empty())?;
    let checked = case.cluster.definition.replication_accounts();
    let user = setup(case.seen, case.cluster.primary()?)?
        .users
        .difference(own)
        .find(|it| !checked.contains(it.as_str()))?;
    Some(format!(
        "the last check has not found the primary's user {user}, which could not log in after a failover"
    ))
}

/// **Source:** MySQL bug 104573; Percona Server's PS-9322.
fn unfinished_truncation(case: Case<'_>, server: &ServerName) -> Option<String> {
    let is_affected = ((8, 0)..(8, 4)).contains(&case.seen.last_answer(server)?.release());
    (is_affected && setup(case.seen, server)?.variables.get(UNDO_TRUNCATION)? == "ON").then(|| format!("{UNDO_TRUNCATION} is ON, and MySQL before 8.4 can leave a truncation unfinished under super_read_only"))
}

/// A replica's login runs `init_connect` too, unless its account has `CONNECTION_ADMIN`.
pub(crate) fn writing_login(case: Case<'_>, server: &ServerName) -> Option<String> {
    let text = setup(case.seen, server)?.variables.get("init_connect")?.to_lowercase();
    let writes = text
        .split(|it: char| !it.is_alphanumeric() && it != '_')
        .any(|it| ["insert", "replace", "update", "delete"].contains(&it));
    (writes && case.cluster.definition.mode.counts_acks()).then(|| {
        "init_connect writes rows, so the login of an acker would wait for an acknowledgement"
            .into()
    })
}
