//! The rows. The table in docs/internals/quorum-requirements.md is generated from them.

use super::{
    Check,
    Effect::{
        self, Advises, Excludes, FailsCheck, Notes, RanksLast, RefusesFailover, RefusesSwitchover,
        Warns,
    },
    Need, Subject,
    Test::{self, OfAnyRole, OfCandidate, Several, Variables},
    accounts, boot, data, evidence, identity, link, semi_sync, trials, variables,
};
use crate::{
    decide::rules::server::{
        readiness,
        variables::{
            IGNORED_BINLOG_ERRORS, IGNORED_PERSISTED, INEXACT_APPLIER, LONG_BINLOG_NAMES,
            UNCONTROLLED, UNLOGGED_ROWS, UNSYNCED,
        },
    },
    model::{
        AuditKind::{self, Activity, Data, Host, Logins, Setup},
        Guarantee, Mode,
    },
};

const QUORUM: &[Mode] = &[Mode::Quorum];
const WITH_PROOF: &[Mode] = &[Mode::Quorum, Mode::Fenced];
const ASYNCHRONOUS: &[Mode] = &[Mode::Fenced, Mode::BestEffort];
const ALL: &[Mode] = &[Mode::Quorum, Mode::Fenced, Mode::BestEffort];

const BOTH: &[Guarantee] = Guarantee::ALL;
const WRITES: &[Guarantee] = &[Guarantee::NoLostWrite];
const NONE: &[Guarantee] = &[];

pub(super) const QUORUM_SUPPORT: &str = "quorum_support";

/// The code of the one advice that `conclave cluster harden` follows.
pub(super) const ROW_FORMAT: &str = "row_format";

/// The code of the check on a candidate's errant transactions.
pub const NO_ERRANT_ROWS: &str = "no_errant_rows";

/// The code of the check on the results of `conclave verify`.
pub const EQUAL_ROWS: &str = "equal_rows";
/// The check that a crash with relaxed flushing fails.
pub const FLUSHED_ROWS: &str = "flushed_rows";

/// The code of the check on the applications' accounts.
pub const UNPRIVILEGED_APPLICATIONS: &str = "unprivileged_applications";

/// The codes of the checks whose findings are notes.
pub const ADDRESS_AGENTS: &str = "address_agents";
pub const PROVED_ROUTES: &str = "proved_routes";
pub const USUAL_SETTINGS: &str = "usual_settings";

/// The code of the check on the accounts with which replicas would follow a candidate.
pub const REPLICATION_ACCOUNTS: &str = "replication_accounts";

type Modes = &'static [Mode];
type Stake = &'static [Guarantee];

const fn with(
    code: &'static str,
    modes: Modes,
    effect: Effect,
    stake: Stake,
    test: Test,
    requirement: &'static str,
) -> Check {
    Check { code, modes, effect, stake, requirement, test, audit: None, needs_tables: false }
}

const fn row(
    code: &'static str,
    modes: Modes,
    effect: Effect,
    stake: Stake,
    test: fn(Subject<'_>) -> Option<Need>,
    requirement: &'static str,
) -> Check {
    assert!(!matches!(effect, RanksLast), "the ranking reads only blockers");
    with(code, modes, effect, stake, Test::Plain(test), requirement)
}

impl Check {
    const fn of(self, audit: AuditKind) -> Self {
        Self { audit: Some(audit), ..self }
    }

    const fn reading_tables(self) -> Self {
        Self { needs_tables: true, ..self }
    }
}

/// Every check, in the order in which findings are shown.
#[rustfmt::skip]
pub static TABLE: &[Check] = &[
    row(QUORUM_SUPPORT, QUORUM, RefusesFailover, BOTH, semi_sync::quorum_support,
        "the release and the GTID mode allow `quorum` mode"),
    row("sync_binlog", QUORUM, RefusesSwitchover, WRITES, data::sync_binlog,
        "`sync_binlog = 1`"),
    row("flush_log", QUORUM, RefusesSwitchover, WRITES, data::flush_log,
        "`innodb_flush_log_at_trx_commit = 1`"),
    row("semi_sync_plugins", QUORUM, RefusesSwitchover, NONE, semi_sync::plugins,
        "each candidate has the semi-sync plugins"),
    row("wait_point", QUORUM, RefusesFailover, BOTH, semi_sync::wait_point,
        "`rpl_semi_sync_source_wait_point = AFTER_SYNC`"),
    row("wait_no_replica", QUORUM, RefusesFailover, BOTH, semi_sync::wait_no_replica,
        "`rpl_semi_sync_source_wait_no_replica = ON`"),
    row("wait_timeout", QUORUM, RefusesFailover, BOTH, semi_sync::timeout,
        "`rpl_semi_sync_source_timeout` is a day or more"),
    row("semi_sync_enabled", QUORUM, RefusesFailover, BOTH, semi_sync::enabled,
        "the primary's semi-sync source is enabled"),
    row("semi_sync_active", QUORUM, RefusesFailover, BOTH, semi_sync::active,
        "the primary has not fallen back to asynchronous replication"),
    row("wait_count", QUORUM, RefusesFailover, BOTH, semi_sync::count,
        "`rpl_semi_sync_source_wait_for_replica_count` is at least `acks`"),
    row("known_ackers", QUORUM, RefusesFailover, BOTH, semi_sync::known_ackers,
        "the primary has no semi-sync client other than its ackers"),
    row("sync_relay_log", QUORUM, RefusesSwitchover, NONE, data::sync_relay_log,
        "each acker has `sync_relay_log = 1`, if the policy [asks for it](../concepts/modes.md#write-throughput)"),
    row("acknowledging", QUORUM, RefusesSwitchover, NONE, semi_sync::acknowledging,
        "each acker's semi-sync replica side is active"),
    row("source_off", QUORUM, RefusesSwitchover, NONE, semi_sync::source_off,
        "each replica's semi-sync source is disabled; otherwise the applier hangs"),
    row("configured_account", QUORUM, RefusesSwitchover, NONE, accounts::configured_account,
        "each replica uses the account that the cluster file names"),
    row("read_only_boot", WITH_PROOF, RefusesSwitchover, BOTH, boot::read_only,
        "each server boots read-only").reading_tables(),
    row("skip_replica_start", QUORUM, RefusesSwitchover, BOTH, boot::skip_replica_start,
        "each server boots without replicating").reading_tables(),
    row("whole_binlog", QUORUM, RefusesSwitchover, WRITES, boot::whole_binlog,
        "MariaDB does not have `init_rpl_role = SLAVE`"),
    row("own_account", QUORUM, RefusesSwitchover, NONE, accounts::own_account,
        "each server has a replication account of its own"),
    row("primary_account", ALL, Warns, NONE, accounts::primary_account,
        "the primary's replication account exists for the primary's own host").of(Setup),
    row("way_back", ALL, Warns, NONE, accounts::way_back,
        "the primary's host can log in to each candidate with the primary's replication account").of(Host),
    row("valid_certificate", ALL, Warns, NONE, trials::valid_certificate,
        "the server's TLS certificate is valid for 30 more days").of(Setup),
    row("witness_accounts", QUORUM, Warns, NONE, accounts::witness_accounts,
        "each [witness](../operating/witnesses.md) has its replication account").of(Setup),
    row("managers_privileges", ALL, RefusesSwitchover, NONE, accounts::managers_privileges,
        "the managers' account has the privileges for a failover"),
    row("heartbeat", ALL, Warns, NONE, link::heartbeat,
        "`SOURCE_HEARTBEAT_PERIOD` is at most the policy's `heartbeat_ms`").reading_tables(),
    row("undelayed_acker", ALL, Warns, NONE, link::undelayed_acker,
        "no delayed replica acknowledges commits"),
    row("stop_timeout", QUORUM, Warns, NONE, link::stop_timeout,
        "`rpl_stop_replica_timeout` has its default of a year ([why](edge-cases.md#delays-that-are-safe))"),
    row(UNPRIVILEGED_APPLICATIONS, WITH_PROOF, Warns, BOTH, accounts::unprivileged_applications,
        "no application can write through `read_only`").of(Setup).reading_tables(),
    row("fit_relay", ALL, Warns, NONE, link::fit_relay,
        "a [relay](../operating/chains.md) can pass its transactions on by GTID"),
    row("gtid_link", ALL, Warns, NONE, link::gtid_link,
        "the replicas of a chain can be repointed by GTID"),
    row("at_most_two_acks", QUORUM, Warns, WRITES, semi_sync::at_most_two_acks,
        "`acks` is at most 2"),
    row("strict_gtids", QUORUM, Warns, WRITES, data::strict_gtids,
        "MariaDB has `gtid_strict_mode = ON`"),
    row("unused_gtids", ALL, Warns, NONE, identity::unused_gtids,
        "no server would [use a GTID again](rewind.md#the-new-identity) that a reader may have"),
    row("kept_server_id", ALL, Warns, NONE, identity::kept_server_id,
        "no MariaDB server would start with a `server_id` that the managers have replaced"),
    row("no_killed_commits", QUORUM, Warns, WRITES, semi_sync::no_killed_commits,
        "a MariaDB primary executes no `KILL` while a commit waits that no replica has"),
    row("kill_signal", QUORUM, Warns, WRITES, boot::kill_signal,
        "the unit has this mysqld as its main process, `KillSignal=SIGKILL`, and no `ExecStop` but Conclave's own").of(Host),
    row("transactional_tables", ALL, Warns, WRITES, data::transactional_tables,
        "every table of the applications is transactional").of(Data),
    row("known_settings", WITH_PROOF, Warns, BOTH, evidence::known_settings,
        "the managers can read each server's system variables").of(Setup),
    row("known_variables", &[Mode::BestEffort], Warns, NONE, evidence::known_settings,
        "the same, where no guarantee rests on them").of(Setup),
    row("known_activity", ALL, Warns, NONE, evidence::known_activity,
        "the managers can read each server's locks and sessions").of(Activity),
    row("known_logins", ALL, Warns, NONE, evidence::known_logins,
        "the leader can try a failover's logins and privileges on each server").of(Logins),
    row("known_host", ALL, Warns, NONE, evidence::known_host,
        "the managers can check each host to which they can log in").of(Host),
    row("known_clone", ALL, Warns, NONE, evidence::known_clone,
        "the managers can read each replica's clone status"),
    with("exact_applier", ALL, Warns, WRITES, Variables(&[&INEXACT_APPLIER], |it| !it.is_primary() && variables::gives_rows(it)),
        "no applier of a candidate or an acker skips errors or events, or changes rows").of(Setup),
    row("unfiltered_rows", ALL, Warns, WRITES, data::unfiltered_rows,
        "no candidate lacks rows because of a replication filter that was removed"),
    row(EQUAL_ROWS, ALL, Warns, WRITES, data::equal_rows,
        "the primary and one candidate have no difference that [`conclave verify`](../operating/verify.md) has found"),
    row(FLUSHED_ROWS, ALL, Warns, WRITES, data::flushed_rows,
        "the primary and one candidate have not [crashed with relaxed flushing](../operating/rejoin.md#a-crash-with-relaxed-flushing)"),
    with("binlog_errors", QUORUM, Warns, BOTH, Variables(&[&IGNORED_BINLOG_ERRORS, &LONG_BINLOG_NAMES], |it| it.may_be_primary()),
        "`binlog_error_action = ABORT_SERVER`").of(Setup),
    with("persisted_settings", WITH_PROOF, Warns, BOTH, Variables(&[&IGNORED_PERSISTED], |_| true),
        "`persisted_globals_load = ON`").of(Setup),
    with("logged_rows", QUORUM, Warns, WRITES, Variables(&[&UNLOGGED_ROWS], |it| it.may_be_primary()),
        "no candidate has `binlog_format = STATEMENT`, `sql_log_bin` in `init_connect`, or NDB").of(Setup),
    with("synced_files", QUORUM, Warns, WRITES, Variables(&[&UNSYNCED], variables::gives_rows),
        "no setting turns the syncs of the server's files off").of(Setup),
    with("sole_control", WITH_PROOF, Warns, BOTH, Variables(&[&UNCONTROLLED], |_| true),
        "no server uses Galera, Group Replication, `SOURCE_CONNECTION_AUTO_FAILOVER`, memcached, HandlerSocket or `skip_grant_tables`").of(Setup).reading_tables(),
    row("harmless_init_file", WITH_PROOF, Warns, BOTH, variables::harmless_init_file,
        "no `init_file` switches `read_only` off or starts replication").of(Host),
    row(NO_ERRANT_ROWS, ASYNCHRONOUS, Warns, WRITES, data::no_errant_rows,
        "no candidate has errant transactions that change rows"),
    row("readable_donor", QUORUM, Warns, NONE, data::readable_donor,
        "an acker with errant row changes has an SSH login, so the leader can read its relay logs"),
    row("stored_position", ALL, Warns, NONE, link::stored_position,
        "a MySQL 5.7 replica without GTIDs can store its position"),
    row("whole_transactions", ALL, Warns, NONE, data::whole_transactions,
        "no replica has kept half of a statement"),
    row("resumable_binlog", ASYNCHRONOUS, Warns, NONE, boot::resumable_binlog,
        "MariaDB does not have `init_rpl_role = SLAVE`; with it, a restarted primary lacks transactions that its replicas have"),
    with("unblocked", ALL, RanksLast, NONE, OfCandidate(readiness::blocked),
        "no lock or full disk holds a candidate").of(Activity),
    with("usable_settings", ALL, RanksLast, NONE, OfCandidate(readiness::settings),
        "the applications and the scheduled events could use a candidate as their primary").of(Setup),
    with("vip_login", ALL, RanksLast, NONE, OfCandidate(readiness::vip_login),
        "the leader can log in to a candidate's host to move the writer VIP"),
    with("replicas_follow", ALL, RanksLast, NONE, OfCandidate(readiness::replicas),
        "each replica could log in to a candidate, and get its binlog").of(Setup),
    with("witnesses_follow", ALL, RanksLast, NONE, OfCandidate(readiness::witnesses),
        "each witness could log in to a candidate, and get its binlog").of(Setup),
    with("usable_server", ALL, RanksLast, NONE, OfAnyRole(readiness::of_any_role),
        "the managers' account and the host allow the steps of a failover").of(Setup),
    with(PROVED_ROUTES, ALL, Notes, NONE, Several(trials::proved_routes),
        "each host has logged in to each candidate as its replica would").of(Host),
    with(ADDRESS_AGENTS, ALL, Notes, NONE, Several(trials::address_agents),
        "the writer VIP has no cloud agent, whose rights only a switchover shows"),
    with(USUAL_SETTINGS, ALL, Notes, NONE, Several(variables::usual),
        "no server has a setting whose effect the managers cannot judge").of(Setup),
    row("promotable_binlog", ALL, Excludes, NONE, data::promotable_binlog,
        "other servers can replicate from the server"),
    row("promotable_semi_sync", QUORUM, Excludes, NONE, semi_sync::promotable,
        "the server has the semi-sync source plugin"),
    row("promotable_delay", ALL, Excludes, NONE, link::promotable_delay,
        "the server is no delayed replica"),
    row("promotable_applier", ALL, Excludes, NONE, link::promotable_applier,
        "its applier has not stopped with an error"),
    row("binary_log", ALL, Advises(LOG_BIN), NONE, data::binary_log,
        "each candidate writes a binlog"),
    row("logs_updates", ALL, Advises(UPDATES), NONE, data::logs_updates,
        "each candidate logs the transactions that it replicates"),
    row("reports_writes", ALL, Advises(STRICT), NONE, data::reports_writes,
        "MariaDB has `gtid_strict_mode = ON`"),
    row(ROW_FORMAT, QUORUM, Advises("run conclave cluster harden --apply"), NONE, data::row_format,
        "MariaDB has `binlog_format = ROW`, which a [rewind](../operating/rejoin.md#the-rewind) needs"),
    row("auto_position", ALL, Advises(BY_GTID), NONE, link::auto_position,
        "a replica with GTIDs replicates by them"),
    row("kept_relay_logs", ALL, Advises(PURGE), NONE, link::kept_relay_logs,
        "a replica keeps its relay logs if they are the only source of its transactions"),
    row("commit_order", ALL, Advises(ORDER), NONE, link::commit_order,
        "a replica without GTIDs commits in its source's order"),
    row("candidates_filters", ALL, FailsCheck(FILTERS), NONE, link::candidates_filters,
        "no candidate has filters that other servers lack"),
    row("other_filters", ALL, Advises(FILTERS), NONE, link::other_filters,
        "no other replica has such filters"),
    row("unique_server_id", ALL, FailsCheck("give each server a server_id of its own"), NONE, link::unique_server_id,
        "each server has a `server_id` of its own"),
    with(REPLICATION_ACCOUNTS, ALL, FailsCheck(""), NONE, Several(accounts::replication_accounts),
        "each candidate has the replication accounts of the other servers").of(Setup),
];

const LOG_BIN: &str =
    "set log_bin in its my.cnf and restart it; or set promotion = \"never\" for it";
const UPDATES: &str = "set log_replica_updates = ON in its my.cnf and restart it";
const STRICT: &str = "SET GLOBAL gtid_strict_mode = ON, and in its configuration file";
const BY_GTID: &str = "CHANGE REPLICATION SOURCE TO SOURCE_AUTO_POSITION = 1 (MariaDB: \
    MASTER_USE_GTID = slave_pos); the first failover does it otherwise";
const PURGE: &str = "set relay_log_purge = OFF, and run conclave node purge-relay-logs from cron";
const ORDER: &str = "set replica_preserve_commit_order = ON, or use one applier worker";
const FILTERS: &str =
    "remove the filters and repair its rows; or never promote it, and let it keep its relay logs";
