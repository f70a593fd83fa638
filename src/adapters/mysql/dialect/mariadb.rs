//! MariaDB 10.11 and 11: GTIDs by domain and server, semi-sync built in, no `super_read_only` and no
//! `offline_mode`. What it cannot do has no statement: it is refused, never done half.

use conclave_core::{
    model::{
        Applier, Boot, Conditions, Family, GtidSet, ReplicaFacts, SemiSync, ServerFacts,
        gtid::server_identity,
    },
    ports::{Adjustment, SqlAction},
};
use mysql_async::Row;

use super::{
    classic, connections,
    terms::{Link, Terms, channel_of, quote},
};
use crate::adapters::mysql::{
    RESCUE_CHANNEL, RESCUE_HOST,
    reply::{Named, Naming, Odd, Plugins, parse},
};

/// Received before executed, as [`super::mysql8::look`] says.
pub(super) fn look() -> String {
    format!("{}; {STATE}", connections::list())
}

const STATE: &str = "SELECT @@version AS version, \
    @@server_id AS server_id, @@global.read_only AS read_only, @@log_bin AS log_bin, \
    @@log_slave_updates AS log_replica_updates, @@sync_binlog AS sync_binlog, \
    @@innodb_flush_log_at_trx_commit AS flush_log, @@sync_relay_log AS sync_relay_log, \
    @@global.gtid_strict_mode AS strict, @@global.gtid_binlog_state AS logged, \
    @@global.gtid_slave_pos AS applied, @@relay_log_basename AS relay_log, \
    (SELECT COALESCE(SUM(COMMAND LIKE 'Slave%') > 0 AND SUM(COMMAND = 'Slave_worker' \
    AND COALESCE(STATE, '') NOT LIKE 'Waiting for work%') = 0, 0) \
    FROM information_schema.processlist) AS workers_idle, \
    (SELECT GROUP_CONCAT(ID ORDER BY ID) FROM information_schema.processlist \
    WHERE COMMAND = 'Slave_SQL') AS appliers, \
    @@rpl_semi_sync_master_enabled AS source_enabled, \
    @@rpl_semi_sync_master_timeout AS timeout, \
    @@rpl_semi_sync_master_wait_point AS wait_point, \
    @@rpl_semi_sync_master_wait_no_slave AS wait_no_replica, \
    @@rpl_semi_sync_slave_enabled AS replica_enabled; \
    SHOW GLOBAL STATUS WHERE Variable_name IN ('Uptime', 'Rpl_semi_sync_master_clients', \
    'Rpl_semi_sync_master_wait_sessions', 'Rpl_semi_sync_slave_status', \
     'Rpl_semi_sync_master_status', 'Com_start_slave', 'Com_stop_slave', 'Com_start_all_slaves', \
     'Com_stop_all_slaves', 'Rpl_status', 'Com_kill', 'Handler_rollback', 'Slave_open_temp_tables')";

/// The options of a connection that filter by GTID domain, and their columns in the status.
const DOMAIN_FILTERS: [(&str, &str); 2] = [
    ("DO_DOMAIN_IDS", "Replicate_Do_Domain_Ids"),
    ("IGNORE_DOMAIN_IDS", "Replicate_Ignore_Domain_Ids"),
];

/// MariaDB has no `gtid_purged`, and error 1236 has several causes. Only its text names expired binlogs.
const EXPIRED: &str = "Could not find GTID state requested by";

/// Semi-sync is built in.
pub(super) const PLUGINS: Plugins = Plugins::both(Naming::Old);

pub(super) fn facts(sets: &[Vec<Row>]) -> Result<ServerFacts, Odd> {
    let [replicas, variables, status] = sets else {
        return Err(Odd(format!("expected 3 result sets from a probe, found {}", sets.len())));
    };
    let row = variables.first().map(Named);
    let row = row.ok_or_else(|| Odd("the server returned no variables".into()))?;
    let status = |name: &str| -> Result<String, Odd> {
        for row in status.iter().map(Named) {
            if row.text("Variable_name")?.eq_ignore_ascii_case(name) {
                return row.text("Value");
            }
        }
        Err(Odd(format!("the server's status lacks {name}")))
    };
    let count = |name: &str| -> Result<u32, Odd> { parse(name, &status(name)?) };
    let (logged, applied): (GtidSet, GtidSet) = (row.value("logged")?, row.value("applied")?);
    let server_id = row.value("server_id")?;
    let read_only = is_on(&row.text("read_only")?);
    let appliers = row.text("appliers").unwrap_or_default();
    let (rescues, links): (Vec<Row>, Vec<Row>) = replicas.iter().cloned().partition(is_for_rescue);
    let replica = replica(&links, row.flag("workers_idle")?)?;
    let has_default_link = replica.as_ref().is_some_and(|link| link.options.channel.is_empty());
    let error = replica.as_ref().and_then(|link| link.receiver_error.as_ref());
    let is_past_expiry =
        error.is_some_and(|(code, text)| ReplicaFacts::is_fatal(*code) && text.contains(EXPIRED));
    let rescues = rescues.first().map(Named);
    let uuid = server_identity(server_id);
    let of_earlier_ids = logged.of_history(&uuid).minus(&logged.of_origins(&[&uuid]));
    let facts = ServerFacts {
        uuid,
        version: row.text("version")?,
        server_id,
        uptime_seconds: parse("Uptime", &status("Uptime")?)?,
        read_only,
        super_read_only: read_only,
        offline: false,
        gtid_mode: row.flag("strict")?,
        log_bin: row.flag("log_bin")?,
        log_replica_updates: row.flag("log_replica_updates")?,
        sync_binlog: row.value("sync_binlog")?,
        flush_log: row.value("flush_log")?,
        sync_relay_log: row.value("sync_relay_log")?,
        stop_timeout_s: None,
        skips_replica_start: false,
        boot: Boot::Unknown,
        inbound: None,
        executed: logged.union(&applied),
        purged: match replica {
            Some(_) => GtidSet::empty(),
            None => unlogged_domains(&row.text("applied")?, &row.text("logged")?)?,
        },
        replica,
        rescue: rescue(rescues.as_ref(), row.flag("strict")? && row.flag("workers_idle")?)?,
        conditions: Conditions {
            applier_ids: appliers.split(',').filter_map(|id| id.parse().ok()).collect(),
            truncates_binlog: status("Rpl_status").is_ok_and(|role| role != "AUTH_MASTER"),
            unlogged: applied.minus(&logged),
            is_past_expiry,
            has_stale_position: !of_earlier_ids.beyond(&applied).is_empty(),
            looks_restored: logged.is_empty()
                && !applied.is_empty()
                && row.flag("log_bin")?
                && row.flag("log_replica_updates")?,
            has_temporary_tables: has_default_link
                && count("Slave_open_temp_tables").is_ok_and(|open| open > 0),
            rescues_on_own_channel: rescues
                .is_some_and(|row| row.text("Connection_name").is_ok_and(|it| it.is_empty())),
            rollbacks: status("Handler_rollback").ok().and_then(|count| count.parse().ok()),
            kills: status("Com_kill").ok().and_then(|count| count.parse().ok()),
            ..Conditions::default()
        },
        rescued_to: None,
        settings: Default::default(),
        log_end: None,
        relay_log: row.text("relay_log")?,
        semi_sync: Some(SemiSync {
            has_source: true,
            has_replica: true,
            source_enabled: row.flag("source_enabled")?,
            replica_enabled: row.flag("replica_enabled")?,
            replica_active: status("Rpl_semi_sync_slave_status")?.eq_ignore_ascii_case("ON"),
            clients: count("Rpl_semi_sync_master_clients")?,
            acks: 1,
            timeout_ms: row.value("timeout")?,
            after_sync: row.text("wait_point")?.eq_ignore_ascii_case("AFTER_SYNC"),
            wait_no_replica: row.flag("wait_no_replica")?,
            has_fallen_back: false,
            has_old_names: false,
            connected: None,
            waiting: count("Rpl_semi_sync_master_wait_sessions")?,
        }),
    };
    match facts.family() {
        Family::MariaDb => Ok(facts),
        Family::Mysql => Err(Odd(format!("version {:?} is not a MariaDB version", facts.version))),
    }
}

/// The positions in `gtid_slave_pos` whose domains are absent from `gtid_binlog_state`. No replica can get them from
/// this server.
fn unlogged_domains(applied: &str, logged: &str) -> Result<GtidSet, Odd> {
    fn domain(gtid: &str) -> Option<&str> {
        gtid.trim().split('-').next()
    }
    let is_unlogged = |gtid: &&str| !logged.split(',').any(|it| domain(it) == domain(gtid));
    parse("gtid_slave_pos", &applied.split(',').filter(is_unlogged).collect::<Vec<_>>().join(","))
}

/// From MariaDB 12 on there are further kinds of read-only, all of which are more than `ON`.
fn is_on(read_only: &str) -> bool {
    !matches!(read_only, "0" | "OFF")
}

/// What it received and has not applied is thrown away by whatever starts a thread once both have
/// stopped (docs/internals/mysql-facts.md): it is not counted then. By file and position (`MASTER_USE_GTID = no`) it
/// is kept, and nobody tells what it is: `Gtid_IO_Pos` is empty, or of an earlier link [ran].
fn replica(rows: &[Row], are_workers_idle: bool) -> Result<Option<ReplicaFacts>, Odd> {
    let Some(row) = classic::first(rows, "Connection_name")? else { return Ok(None) };
    let source: u32 = row.value("Master_Server_Id")?;
    let runs = |column: &str| Ok::<_, Odd>(row.text(column)? != "No");
    let is_kept = runs("Slave_IO_Running")? || runs("Slave_SQL_Running")?;
    let by_gtid = row.text("Using_Gtid")? != "No";
    let retrieved = if by_gtid && is_kept { row.value("Gtid_IO_Pos")? } else { GtidSet::empty() };
    let told = classic::Told {
        // Zero before the first connection.
        source: if source == 0 { String::new() } else { server_identity(source) },
        retrieved,
        is_untold: !by_gtid && !is_through(&row, are_workers_idle)?,
        by_gtid,
        heartbeats: row.value("Slave_received_heartbeats")?,
        heartbeat_ms: classic::millis(&row.text("Slave_heartbeat_period")?)?,
        // An option of the server's, and of no statement before MariaDB 12.
        retry_count: 0,
        get_public_key: false,
        channel: row.text("Connection_name")?,
    };
    let mut replica = classic::replica(&row, told)?;
    for (option, column) in DOMAIN_FILTERS {
        let ids = row.text(column).ok().filter(|ids| !ids.is_empty());
        replica.options.security.extend(ids.map(|ids| (option.to_owned(), ids)));
    }
    Ok(Some(replica))
}

/// The applier of what was rescued; one that has nothing left to execute counts as stopped, unless it may have
/// executed something twice.
fn rescue(row: Option<&Named<'_>>, may_be_through: bool) -> Result<Option<Applier>, Odd> {
    let Some(row) = row else { return Ok(None) };
    Ok(Some(match classic::applier(row)? {
        Applier::On if may_be_through && has_read_all(row)? => Applier::Off,
        applier => applier,
    }))
}

fn is_for_rescue(row: &Row) -> bool {
    let is = |column: &str, value: &str| Named(row).text(column).is_ok_and(|found| found == value);
    is("Connection_name", RESCUE_CHANNEL) || is("Master_Host", RESCUE_HOST)
}

fn has_read_all(row: &Named<'_>) -> Result<bool, Odd> {
    Ok(row.text("Slave_SQL_State")?.starts_with("Slave has read all relay log"))
}

/// Whether the applier has been through the relay log: it stands where the receiver does, or it waits
/// for the rest of a transaction that was cut short [ran].
fn is_through(row: &Named<'_>, are_workers_idle: bool) -> Result<bool, Odd> {
    let waits = has_read_all(row)?;
    Ok(classic::applied_to(row)? == classic::read_to(row)? || waits && are_workers_idle)
}

/// A former primary's own transactions are in its binary log only: it goes on from where it is, and not
/// from where it once was as a replica. The server refuses to set the variable while any connection runs (error 1198),
/// so it is set only if it differs.
const FROM_HERE: &str = "EXECUTE IMMEDIATE IF(@@GLOBAL.gtid_slave_pos = @@GLOBAL.gtid_current_pos, \
    'DO 0', 'SET GLOBAL gtid_slave_pos = @@GLOBAL.gtid_current_pos')";

/// A semi-sync receiver that stops first connects to its source, to end the dump thread there. For a lost host that takes 5 s
/// by default. Zero would mean no limit.
const SHORT_GOODBYE: &str = "SET GLOBAL rpl_semi_sync_slave_kill_conn_timeout = 1";

const BY_GTID: &str = "MASTER_USE_GTID = slave_pos";

pub(super) fn statement(action: &SqlAction, terms: &Terms<'_>) -> Option<String> {
    let on = |on: &bool| if *on { "ON" } else { "OFF" };
    let named = |verb: &str, rest: &str| format!("{verb}{}{rest}", connection(&terms.link.channel));
    if *action == SqlAction::ForgetSource {
        return Some(connections::remove(&terms.link.channel));
    }
    if let Some(verb) = classic::verb(action, named) {
        let stops_receiver = matches!(action, SqlAction::StopReceiver | SqlAction::StopReplica);
        return Some(if stops_receiver { format!("{SHORT_GOODBYE}; {verb}") } else { verb });
    }
    match action {
        SqlAction::ChangeSource { host, port, account, options, at: _ } => {
            let options = options.as_ref();
            let mut clauses =
                classic::change((host, *port, account), BY_GTID, (options, "SSL_CRLPATH"), terms);
            clauses.extend(DOMAIN_FILTERS.iter().filter_map(|(option, _)| {
                let ids = options?.security.get(*option)?;
                let is_list = ids.chars().all(|c| c.is_ascii_digit() || c == ',' || c == ' ');
                is_list.then(|| format!("{option} = ({ids})"))
            }));
            let channel = connection(channel_of(options, terms.link));
            Some(format!("{FROM_HERE}; CHANGE MASTER{channel} TO {}", clauses.join(", ")))
        }
        SqlAction::SetSemiSyncReplica { on: wanted } => {
            Some(format!("SET GLOBAL rpl_semi_sync_slave_enabled = {}", on(wanted)))
        }
        SqlAction::SetSemiSyncSource { on: true, acks: 1 } => Some(format!(
            "SET GLOBAL rpl_semi_sync_master_wait_point = 'AFTER_SYNC', \
             GLOBAL rpl_semi_sync_master_wait_no_slave = ON, \
             GLOBAL rpl_semi_sync_master_timeout = {}, GLOBAL rpl_semi_sync_master_enabled = ON",
            SemiSync::LONGEST_MS
        )),
        SqlAction::SetSemiSyncSource { on: false, acks: _ } => {
            Some("SET GLOBAL rpl_semi_sync_master_enabled = OFF".into())
        }
        SqlAction::ApplyRescued { relay_log } => {
            Some(by_gtid(terms.link) + &apply_rescued(relay_log, RESCUE_CHANNEL))
        }
        SqlAction::Adjust { change: Adjustment::RescueWithTemporaryTables { relay_log } } => {
            Some(apply_rescued(relay_log, ""))
        }
        SqlAction::DropRescued => {
            let named = connection(RESCUE_CHANNEL);
            Some(format!("STOP SLAVE{named}; {}", connections::remove(RESCUE_CHANNEL)))
        }
        // Neither host nor port is named, so the position stays.
        SqlAction::ChangeLink { account, heartbeat_ms, .. } => {
            let login = account.iter().flat_map(|account| super::older::login(account, terms));
            let heartbeat =
                format!("MASTER_HEARTBEAT_PERIOD = {}", super::terms::seconds(*heartbeat_ms));
            let clauses: Vec<String> = login.chain([heartbeat]).collect();
            Some(named("CHANGE MASTER", &format!(" TO {}", clauses.join(", "))))
        }
        // The binary log would hold a password as it is written, so the statement has its hash.
        SqlAction::MakeAccount { account } => {
            let (account, hash) =
                (quote(account), quote(&super::terms::native_hash(terms.password?)));
            Some(format!(
                "CREATE USER IF NOT EXISTS {account}@'%' IDENTIFIED BY PASSWORD {hash}; GRANT REPLICATION SLAVE ON *.* TO {account}@'%'"
            ))
        }
        SqlAction::SetWritable => Some("SET GLOBAL read_only = OFF".into()),
        SqlAction::SetReadOnly => Some("SET GLOBAL read_only = ON".into()),
        _ => None,
    }
}

/// As [`super::mysql8::statement`] has it, but for two things [ran]: by file and position alone its relay
/// log is kept when the applier starts, and the file is found by its name without a directory. GTIDs
/// stay what they are; in strict mode, which stays on, one that it has executed already ends the applier with
/// an error.
fn apply_rescued(relay_log: &str, channel: &str) -> String {
    let base = relay_log.rsplit('/').next().unwrap_or_default();
    let named = connection(channel);
    // The default connection has cached its relay log index. A rotation makes it read the line for the recovered file.
    let rotate = if channel.is_empty() { "FLUSH NO_WRITE_TO_BINLOG RELAY LOGS; " } else { "" };
    format!(
        "SET GLOBAL gtid_strict_mode = ON; {rotate}\
         CHANGE MASTER{named} TO MASTER_HOST = '{RESCUE_HOST}', MASTER_USE_GTID = no, \
         RELAY_LOG_FILE = {}, RELAY_LOG_POS = 4; START SLAVE{named} SQL_THREAD",
        quote(&format!("{base}-{RESCUE_CHANNEL}.000001"))
    )
}

/// A link by file and position knows nothing of what is executed beside it, and would bring that again if the
/// attempt were undone. Both its threads stand still; empty if there is none.
pub(super) fn by_gtid(link: &Link) -> String {
    let change = |heartbeat| {
        format!(
            "{FROM_HERE}; CHANGE MASTER{} TO {BY_GTID}, MASTER_HEARTBEAT_PERIOD = {heartbeat}; ",
            connection(&link.channel)
        )
    };
    link.heartbeat.as_ref().map(change).unwrap_or_default()
}

/// Connections are named where MySQL has channels, in front of what is said of them.
fn connection(name: &str) -> String {
    if name.is_empty() { String::new() } else { format!(" {}", quote(name)) }
}

/// As [`super::mysql8::kill_idle_applier`].
pub(super) fn kill_idle_applier(lock: &str, holder: u32) -> String {
    format!(
        "SET @kill = (SELECT IF(COUNT(*) = 1, CONCAT('KILL SOFT ', MIN(ID)), NULL) \
         FROM information_schema.processlist WHERE COMMAND = 'Slave_SQL' \
         AND STATE LIKE '%has read all relay log%' AND IS_USED_LOCK('{lock}') = {holder}); \
         SET @kill = COALESCE(@kill, 'DO 0'); PREPARE kill_applier FROM @kill; \
         EXECUTE kill_applier"
    )
}

/// What was logged before a file, from its first events: `[0-1-100,0-2-150]`.
pub(super) fn previous(sets: &[Vec<Row>]) -> Result<GtidSet, Odd> {
    for row in sets.first().into_iter().flatten().map(Named) {
        if row.text("Event_type")? == "Gtid_list" {
            let list = row.text("Info")?;
            let list = list.trim_start_matches('[').trim_end_matches(']');
            return parse("Gtid_list", list);
        }
    }
    Err(Odd("a binary log file does not list the GTIDs that precede it".into()))
}

/// The files with their sizes; then where they are. Its error log is a file alone.
pub(super) const LIST_LOGS: &str =
    "SHOW BINARY LOGS; SELECT @@log_bin_basename AS base, 0 AS readable";

/// Sessions and open transactions as MySQL lists them, and nobody who holds tables locked: that is
/// asked before switchovers only. MariaDB's sessions inside a commit are left out, because a kill would not shorten it.
pub(super) fn list_clients(admin: &str) -> String {
    format!(
        "SELECT p.ID AS id, p.USER AS account, p.HOST AS host, p.COMMAND AS command, \
         p.TIME AS seconds FROM information_schema.processlist p WHERE p.ID <> CONNECTION_ID() \
         AND p.USER NOT IN ('system user', 'event_scheduler', 'unauthenticated user', {}) \
         AND COALESCE(p.STATE, '') NOT RLIKE IF(@@version LIKE '%MariaDB%', \
         '^(Waiting for semi-sync ACK|Commit|Writing to binlog)', '^-') \
         AND p.COMMAND NOT LIKE 'Binlog Dump%' AND p.COMMAND NOT IN ('Daemon', 'Killed'); \
         SELECT trx_mysql_thread_id AS id, TIMESTAMPDIFF(SECOND, trx_started, NOW()) AS seconds \
         FROM information_schema.innodb_trx WHERE trx_mysql_thread_id > 0; \
         SELECT 0 AS id FROM DUAL WHERE 1 = 0",
        quote(admin)
    )
}

/// Writes end. `read_only` does not hold for privileged sessions: a read lock on all tables does, until the
/// session ends that took it. It comes first, and waits for commits under way: one that is given up leaves the
/// server open.
pub(super) const CLOSE: &str = "SET SESSION lock_wait_timeout = 1; FLUSH TABLES WITH READ LOCK; \
    SET GLOBAL read_only = ON; SELECT @@GLOBAL.read_only AS closed, \
    @@GLOBAL.gtid_binlog_state AS logged, @@GLOBAL.gtid_slave_pos AS applied";

/// Lets go of that lock.
pub(super) const UNLOCK: &str = "UNLOCK TABLES";

/// As [`super::sessions8::closed`].
pub(super) fn closed(sets: &[Vec<Row>]) -> Result<Option<GtidSet>, Odd> {
    let Some(row) = sets.last().and_then(|rows| rows.first()).map(Named) else { return Ok(None) };
    let (logged, applied): (GtidSet, GtidSet) = (row.value("logged")?, row.value("applied")?);
    Ok(is_on(&row.text("closed")?).then(|| logged.union(&applied)))
}
