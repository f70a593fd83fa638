//! The names and statements of one release, for every remedy that an operator reads.

use super::{Family, ServerFacts, Setting};

/// How one server names its variables and its replication statements. The default is MySQL 8.4's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Syntax {
    family: Family,
    version: (u32, u32, u32),
    /// The semi-sync variables are called `master` and `slave`.
    has_old_plugins: bool,
}

impl Default for Syntax {
    fn default() -> Self {
        Self { family: Family::Mysql, version: (8, 4, 0), has_old_plugins: false }
    }
}

/// The variables that differ between releases: today's name, the name before MySQL 8.0.26, the first MySQL release
/// that has the variable, and whether MariaDB has it.
const VARIABLES: [(&str, &str, (u32, u32), bool); 15] = [
    ("rpl_semi_sync_source_enabled", "rpl_semi_sync_master_enabled", (5, 5), true),
    ("rpl_semi_sync_source_timeout", "rpl_semi_sync_master_timeout", (5, 5), true),
    ("rpl_semi_sync_source_wait_point", "rpl_semi_sync_master_wait_point", (5, 7), true),
    ("rpl_semi_sync_source_wait_no_replica", "rpl_semi_sync_master_wait_no_slave", (5, 5), true),
    (Syntax::ACKS, "rpl_semi_sync_master_wait_for_slave_count", (5, 7), false),
    ("rpl_semi_sync_replica_enabled", "rpl_semi_sync_slave_enabled", (5, 5), true),
    ("Rpl_semi_sync_source_status", "Rpl_semi_sync_master_status", (5, 5), true),
    ("rpl_stop_replica_timeout", "rpl_stop_slave_timeout", (5, 6), false),
    ("skip_replica_start", "skip_slave_start", (5, 5), true),
    ("log_replica_updates", "log_slave_updates", (5, 5), true),
    ("replica_preserve_commit_order", "slave_preserve_commit_order", (5, 7), false),
    ("super_read_only", "super_read_only", (5, 7), false),
    ("gtid_mode", "gtid_mode", (5, 6), false),
    ("enforce_gtid_consistency", "enforce_gtid_consistency", (5, 6), false),
    ("gtid_strict_mode", "gtid_strict_mode", (u32::MAX, 0), true),
];

impl Syntax {
    /// The variable for the number of acknowledgements.
    pub(crate) const ACKS: &str = "rpl_semi_sync_source_wait_for_replica_count";

    /// The syntax of a probed server.
    pub fn of(facts: &ServerFacts) -> Self {
        let has_old_plugins = facts.semi_sync.as_ref().is_some_and(|it| it.has_old_names);
        let syntax = Self { family: facts.family(), version: facts.numbers(), has_old_plugins };
        Self { has_old_plugins: has_old_plugins || syntax.is_old(), ..syntax }
    }

    fn is_old(self) -> bool {
        self.family == Family::MariaDb || self.version < (8, 0, 26)
    }

    /// Whether the managers can set a variable so that it outlives a restart.
    pub(crate) fn persists(self) -> bool {
        !self.is_old()
    }

    /// This release's name of a variable of MySQL 8.4. `None`: the release lacks the variable.
    pub(crate) fn variable(self, name: &'static str) -> Option<&'static str> {
        let Some(&(_, old, since, is_in_mariadb)) = VARIABLES.iter().find(|it| it.0 == name) else {
            return Some(name);
        };
        let exists = match self.family {
            Family::Mysql => (self.version.0, self.version.1) >= since,
            Family::MariaDb => is_in_mariadb,
        };
        let is_old =
            if name.contains("_semi_sync_") { self.has_old_plugins } else { self.is_old() };
        exists.then_some(if is_old { old } else { name })
    }

    /// The name of a variable in a sentence.
    pub fn name(self, name: &'static str) -> &'static str {
        self.variable(name).unwrap_or(name)
    }

    /// `REPLICA` or `SLAVE`.
    pub(crate) fn replica(self) -> &'static str {
        if self.is_old() { "SLAVE" } else { "REPLICA" }
    }

    /// `SOURCE` or `MASTER`, with which the options of a channel begin.
    pub fn source(self) -> &'static str {
        if self.is_old() { "MASTER" } else { "SOURCE" }
    }

    pub(crate) fn show_replicas(self) -> &'static str {
        if self.is_old() { "SHOW SLAVE HOSTS" } else { "SHOW REPLICAS" }
    }

    /// The statement that changes these options of a channel. The options are named without `SOURCE_`.
    pub(crate) fn change_source(self, options: &[(&str, String)]) -> String {
        let verb = if self.is_old() { "MASTER" } else { "REPLICATION SOURCE" };
        let clause = |(name, value): &(&str, String)| format!("{}_{name} = {value}", self.source());
        format!("CHANGE {verb} TO {}", options.iter().map(clause).collect::<Vec<_>>().join(", "))
    }

    /// `statement`, between the stop and the start of a replication thread.
    pub(crate) fn with_stopped(self, thread: &str, statement: Option<String>) -> Vec<String> {
        let [stop, start] =
            ["STOP", "START"].map(|verb| format!("{verb} {} {thread}", self.replica()));
        [stop].into_iter().chain(statement).chain([start]).collect()
    }

    /// `SET GLOBAL`; `None`: the release lacks the variable.
    pub(crate) fn set_global(self, name: &'static str, value: &str) -> Option<String> {
        Some(format!("SET GLOBAL {} = {value}", self.variable(name)?))
    }

    /// The variables of a setting that this release has, each as `name = value`.
    pub fn assignments(self, setting: Setting) -> Vec<String> {
        let assign = |(name, value): &(&'static str, &str)| {
            Some(format!("{} = {value}", self.variable(name)?))
        };
        setting.variables().iter().filter_map(assign).collect()
    }

    fn plugins(self) -> &'static [(&'static str, &'static str)] {
        match (self.family, self.has_old_plugins) {
            (Family::MariaDb, _) => &[],
            (Family::Mysql, false) => &Setting::PLUGINS,
            (Family::Mysql, true) => &[
                ("rpl_semi_sync_master", "semisync_master.so"),
                ("rpl_semi_sync_slave", "semisync_slave.so"),
            ],
        }
    }

    /// The statements that make a setting last. A line that begins with `--` is an instruction for the operator.
    /// **Source:** MySQL manual, "Persisted System Variables".
    pub(crate) fn statements(self, setting: Setting) -> Vec<String> {
        if setting == Setting::Plugins {
            let install =
                |(name, file): &(&str, &str)| format!("INSTALL PLUGIN {name} SONAME '{file}'");
            return self.plugins().iter().map(install).collect();
        }
        let scope = match (self.persists(), setting.is_of_boot()) {
            (true, true) => "PERSIST_ONLY",
            (true, false) => "PERSIST",
            (false, false) => "GLOBAL",
            (false, true) => {
                return vec![format!(
                    "-- put into my.cnf: {}",
                    self.assignments(setting).join(", ")
                )];
            }
        };
        let set = |(name, value): &(&'static str, &str)| {
            let quote = if setting == Setting::WaitPoint { "'" } else { "" };
            Some(format!("{scope} {} = {quote}{value}{quote}", self.variable(name)?))
        };
        let all: Vec<String> = setting.variables().iter().filter_map(set).collect();
        let note = (!self.persists()).then(|| "-- and put the same setting into my.cnf".to_owned());
        [format!("SET {}", all.join(", "))].into_iter().chain(note).collect()
    }

    /// Whether `conclave cluster harden` keeps this release's settings in an option file.
    pub(crate) fn needs_option_file(self) -> bool {
        self.family == Family::MariaDb
    }

    /// The lines of `my.cnf` for `quorum` mode with `acks` acknowledgements.
    pub fn option_file(self, acks: Option<u32>) -> Vec<String> {
        let line = |name, value: &str| Some(format!("{} = {value}", self.variable(name)?));
        let gtids =
            ["gtid_mode", "enforce_gtid_consistency", "gtid_strict_mode", "log_replica_updates"];
        let mut out: Vec<String> = gtids.into_iter().filter_map(|name| line(name, "ON")).collect();
        out.extend(self.plugins().iter().map(|(_, file)| format!("plugin_load_add = {file}")));
        if self.family == Family::Mysql && self.version >= (8, 0, 17) {
            out.push("plugin_load_add = mysql_clone.so     # for conclave rejoin".into());
        }
        out.extend(line(
            "rpl_semi_sync_source_enabled",
            "OFF   # the managers enable it on the primary",
        ));
        let settings = Setting::ALL
            .into_iter()
            .filter(|it| ![Setting::SourceOff, Setting::SyncRelayLog].contains(it));
        out.extend(settings.flat_map(|setting| self.assignments(setting)));
        out.extend(acks.and_then(|acks| line(Self::ACKS, &acks.to_string())));
        out
    }
}
