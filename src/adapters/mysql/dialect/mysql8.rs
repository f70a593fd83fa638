//! MySQL 8.0.26 and newer, 8.4 and 9 among them.

use std::collections::BTreeSet;

use conclave_core::{
    model::{
        Applier, Boot, Durability, Inbound, LinkOptions, LogPoint, LogSync, ReplicaFacts, SemiSync,
        ServerFacts, StepId,
    },
    ports::SqlAction,
};
use mysql_async::Row;
use secrecy::ExposeSecret;

use super::terms::CLONE_LOCK;
use super::{
    receiver,
    terms::{
        Link, OLD_LATER_SOURCE_VARIABLES, OLD_REPLICA_VARIABLES, OLD_SOURCE_VARIABLES, Terms,
        channel_of, lacks_public_key, quote, seconds,
    },
};
use crate::adapters::mysql::{
    RESCUE_CHANNEL,
    reply::{Named, Naming, Odd, Plugins, Seldom, Wide, parse},
};

const VARIABLES: &str = "@@server_uuid AS server_uuid, @@version AS version, \
    @@server_id AS server_id, @@read_only AS read_only, @@super_read_only AS super_read_only, \
    @@offline_mode AS offline_mode, @@gtid_mode AS gtid_mode, @@log_bin AS log_bin, \
    @@log_replica_updates AS log_replica_updates, @@sync_binlog AS sync_binlog, \
    @@innodb_flush_log_at_trx_commit AS flush_log, @@sync_relay_log AS sync_relay_log, \
    @@skip_replica_start AS skip_replica_start, @@rpl_stop_replica_timeout AS stop_timeout, \
    @@relay_log_basename AS relay_log, \
    @@global.gtid_executed AS executed, @@global.gtid_purged AS purged";

const SOURCE_VARIABLES: &str = "@@rpl_semi_sync_source_enabled AS source_enabled, \
    @@rpl_semi_sync_source_wait_for_replica_count AS acks, \
    @@rpl_semi_sync_source_timeout AS timeout, \
    @@rpl_semi_sync_source_wait_point AS wait_point, \
    @@rpl_semi_sync_source_wait_no_replica AS wait_no_replica";

const REPLICA_VARIABLES: &str = "@@rpl_semi_sync_replica_enabled AS replica_enabled";

/// Counters; those of a semi-sync plugin are there only with it, under its name.
const STATUS: &str = "SHOW GLOBAL STATUS WHERE Variable_name IN ('Uptime', \
    'Rpl_semi_sync_source_clients', 'Rpl_semi_sync_source_wait_sessions', \
    'Rpl_semi_sync_replica_status', \
    'Rpl_semi_sync_master_clients', 'Rpl_semi_sync_master_wait_sessions', \
    'Rpl_semi_sync_slave_status', 'Rpl_semi_sync_source_status', 'Rpl_semi_sync_master_status', \
     'Com_replica_start', 'Com_replica_stop')";

/// These tables fill even with the performance schema off.
const ASK_LINK: &str = "SELECT c.CHANNEL_NAME AS channel, c.HOST AS host, \
    c.SSL_ALLOWED AS tls, c.SSL_VERIFY_SERVER_CERTIFICATE AS tls_verify, \
    c.SSL_CA_FILE AS tls_ca, c.SSL_CA_PATH AS SSL_CAPATH, c.SSL_CERTIFICATE AS SSL_CERT, c.SSL_KEY, \
    c.SSL_CIPHER, c.SSL_CRL_FILE AS SSL_CRL, c.SSL_CRL_PATH AS SSL_CRLPATH, c.TLS_VERSION, \
    c.PUBLIC_KEY_PATH, c.TLS_CIPHERSUITES, c.GET_PUBLIC_KEY AS get_public_key, \
    c.CONNECTION_RETRY_INTERVAL AS connect_retry, c.CONNECTION_RETRY_COUNT AS retry_count, \
    c.HEARTBEAT_INTERVAL AS heartbeat, s.COUNT_RECEIVED_HEARTBEATS AS heartbeats, \
     NULLIF(c.COMPRESSION_ALGORITHM, 'uncompressed') AS COMPRESSION_ALGORITHMS, a.PRIVILEGE_CHECKS_USER, \
     NULLIF(a.REQUIRE_ROW_FORMAT, 'NO') AS REQUIRE_ROW_FORMAT, \
     NULLIF(a.REQUIRE_TABLE_PRIMARY_KEY_CHECK, 'STREAM') AS REQUIRE_TABLE_PRIMARY_KEY_CHECK \
    FROM performance_schema.replication_connection_configuration c \
    JOIN performance_schema.replication_connection_status s USING (CHANNEL_NAME) \
     JOIN performance_schema.replication_applier_configuration a USING (CHANNEL_NAME) \
    WHERE c.HOST <> '' AND c.CHANNEL_NAME <> 'conclave_rescue' ORDER BY CHANNEL_NAME";

/// Where the settings of the boot come from, and what is persisted. These tables fill even with the
/// performance schema off [ran].
const ASK_BOOT: &str = "SELECT i.VARIABLE_NAME AS name, i.VARIABLE_SOURCE AS origin, \
    p.VARIABLE_VALUE AS persisted FROM performance_schema.variables_info i \
    LEFT JOIN performance_schema.persisted_variables p USING (VARIABLE_NAME) \
    WHERE i.VARIABLE_NAME IN ('read_only', 'super_read_only', 'skip_replica_start')";

/// Who is logged in from elsewhere and is stopped neither by `read_only` nor by `offline_mode`. An account
/// is taken for what any of its name may do. `user_privileges` shows other accounts only with `SELECT ON mysql.*`.
const ASK_PRIVILEGED: &str = "SELECT DISTINCT p.USER AS account \
    FROM (SELECT CAST(GRANTEE AS BINARY) AS GRANTEE FROM information_schema.user_privileges \
    WHERE PRIVILEGE_TYPE IN ('SUPER', 'CONNECTION_ADMIN') \
    UNION SELECT CAST(CONCAT(QUOTE(User), '@') AS BINARY) FROM mysql.user WHERE Super_priv = 'Y') g \
    JOIN information_schema.processlist p \
    ON LEFT(g.GRANTEE, LENGTH(p.USER) + 3) = CONCAT(QUOTE(p.USER), '@') \
    WHERE p.HOST NOT LIKE 'localhost%' AND p.COMMAND NOT LIKE 'Binlog Dump%'";

/// What steps need: ending writes and opening for them, changing who follows whom, and staying logged in
/// where clients are cut. `SUPER` has them all.
/// **Source:** MySQL manual, "Privileges Provided by MySQL", dynamic privileges.
const NEEDED: [&str; 3] = ["SYSTEM_VARIABLES_ADMIN", "REPLICATION_SLAVE_ADMIN", "CONNECTION_ADMIN"];

/// What this account may do, by itself and by its roles, theirs included [ran].
const ASK_OWN: &str = "SHOW GRANTS";

/// Asks for the connected accounts with their binlog dumps, and for the locked accounts. With [`Wide::Sessions`] the second
/// statement reads no row, and still needs its privilege.
pub(super) fn ask_inbound(wide: Wide) -> String {
    let rows = if wide == Wide::Sessions {
        "WHERE 0"
    } else {
        "GROUP BY User HAVING SUM(account_locked = 'N') = 0"
    };
    format!(
        "SELECT USER AS account, SUM(COMMAND LIKE 'Binlog Dump%') AS dumps FROM information_schema.processlist GROUP BY USER; \
         SELECT User AS account FROM mysql.user {rows}"
    )
}

/// What moves while replication runs: less than half of a look's cost [ran]. Received before executed: what moves
/// on between the two statements is seen in both, never in neither.
pub(super) fn glance(plugins: Plugins) -> String {
    let source: &[&str] = match plugins.source {
        Some(Naming::Today) => &[SOURCE_VARIABLES],
        Some(Naming::Old) => &[OLD_SOURCE_VARIABLES, OLD_LATER_SOURCE_VARIABLES],
        None => &[],
    };
    let replica: &[&str] = match plugins.replica {
        Some(Naming::Today) => &[REPLICA_VARIABLES],
        Some(Naming::Old) => &[OLD_REPLICA_VARIABLES],
        None => &[],
    };
    let variables = [&[VARIABLES], source, replica].concat().join(", ");
    format!("SHOW REPLICA STATUS; SELECT {variables}; {STATUS}")
}

/// All of a look.
pub(super) fn look(plugins: Plugins, wide: Wide) -> String {
    let (glance, inbound) = (glance(plugins), ask_inbound(wide));
    match wide {
        Wide::No => format!("{glance}; {ASK_LINK}"),
        Wide::Sessions | Wide::Inbound => format!("{glance}; {ASK_LINK}; {inbound}"),
        Wide::InboundAndSeldom => {
            format!("{glance}; {ASK_LINK}; {inbound}; {ASK_BOOT}; {ASK_PRIVILEGED}; {ASK_OWN}")
        }
    }
}

/// The replies to [`look`]: four, two more about who is connected, three more about what changes seldom.
struct Replies<'a> {
    replicas: &'a [Row],
    variables: Named<'a>,
    status: &'a [Row],
    /// `None`: the account may not read the performance schema.
    links: Option<&'a [Row]>,
    /// Who is connected, and who is locked.
    inbound: Option<(&'a [Row], &'a [Row])>,
    /// The boot, who is privileged, and what the managers' own account may do.
    seldom: Option<[&'a [Row]; 3]>,
}

impl<'a> Replies<'a> {
    fn of(sets: &'a [Vec<Row>]) -> Result<Self, Odd> {
        match sets {
            [replicas, variables, status, rest @ ..] if variables.len() == 1 => {
                let (links, wide) =
                    (rest.first().map(Vec::as_slice), rest.get(1..).unwrap_or_default());
                let inbound = wide.first().zip(wide.get(1));
                Ok(Self {
                    replicas,
                    variables: Named(&variables[0]),
                    status,
                    links,
                    inbound: inbound.map(|(connected, locked)| (&connected[..], &locked[..])),
                    seldom: match wide {
                        [_, _, boot, privileged, own] => Some([boot, privileged, own]),
                        _ => None,
                    },
                })
            }
            other => {
                Err(Odd(format!("expected 3 to 9 result sets from a probe, found {}", other.len())))
            }
        }
    }

    fn status(&self, name: &str) -> Result<Option<String>, Odd> {
        for row in self.status {
            let row = Named(row);
            if row.is("Variable_name", name)? {
                return row.maybe("Value");
            }
        }
        Ok(None)
    }

    fn count(&self, name: &str) -> Result<u32, Odd> {
        self.status(name)?.map_or(Ok(0), |text| parse(name, &text))
    }
}

pub(super) fn plugins(sets: &[Vec<Row>]) -> Result<Plugins, Odd> {
    let replies = Replies::of(sets)?;
    let naming = |today, old| {
        let (today, old) = (replies.status(today)?, replies.status(old)?);
        Ok(today.map(|_| Naming::Today).or(old.map(|_| Naming::Old)))
    };
    Ok(Plugins {
        source: naming("Rpl_semi_sync_source_clients", "Rpl_semi_sync_master_clients")?,
        replica: naming("Rpl_semi_sync_replica_status", "Rpl_semi_sync_slave_status")?,
    })
}

pub(super) fn facts(
    sets: &[Vec<Row>],
    asked: Plugins,
    known: Option<Seldom>,
) -> Result<ServerFacts, Odd> {
    let replies = Replies::of(sets)?;
    let row = &replies.variables;
    let known = seldom(sets)?.or(known).unwrap_or_default();
    let Seldom { boot, is_boot_persisted, skips_start, privileged, lacking } = known;
    let inbound = replies.inbound.map(|(all, locked)| inbound(all, locked)).transpose()?;
    let uptime = replies.status("Uptime")?.unwrap_or_default();
    Ok(ServerFacts {
        uuid: row.text("server_uuid")?,
        version: row.text("version")?,
        server_id: row.value("server_id")?,
        uptime_seconds: parse("Uptime", &uptime)?,
        read_only: row.flag("read_only")?,
        super_read_only: row.flag("super_read_only")?,
        offline: row.flag("offline_mode")?,
        gtid_mode: row.flag("gtid_mode")?,
        log_bin: row.flag("log_bin")?,
        log_replica_updates: row.flag("log_replica_updates")?,
        sync_binlog: row.value("sync_binlog")?,
        flush_log: row.value("flush_log")?,
        sync_relay_log: row.value("sync_relay_log")?,
        stop_timeout_s: Some(row.value("stop_timeout")?),
        skips_replica_start: skips_start.unwrap_or(row.flag("skip_replica_start")?),
        boot,
        inbound: inbound.map(|inbound| Inbound { privileged, lacking, ..inbound }),
        executed: row.value("executed")?,
        purged: row.value("purged")?,
        replica: replica(&replies)?,
        rescue: rescue(&replies)?,
        conditions: conclave_core::model::Conditions {
            is_boot_persisted,
            is_skip_persisted: skips_start.is_some(),
            ..Default::default()
        },
        rescued_to: None,
        settings: Default::default(),
        log_end: None,
        relay_log: row.text("relay_log")?,
        semi_sync: semi_sync(&replies, asked)?,
    })
}

/// The highest value of `max_connections`.
const MOST_CONNECTIONS: usize = 100_000;

pub(super) fn inbound(connected: &[Row], locked: &[Row]) -> Result<Inbound, Odd> {
    let mut out = Inbound::default();
    for row in connected.iter().map(Named) {
        let account = row.text("account")?;
        let dumps: usize = row.value("dumps")?;
        if out.dumps.len().saturating_add(dumps) > MOST_CONNECTIONS {
            return Err(Odd(format!("the server reports {dumps} replication connections")));
        }
        out.dumps.extend(std::iter::repeat_n(account.clone(), dumps));
        out.connected.insert(account);
    }
    for row in locked.iter().map(Named) {
        out.locked.insert(row.text("account")?);
    }
    Ok(out)
}

/// What the server says about its next start and about privileges; `None`: it was not asked.
///
/// `read_only = OFF` takes `super_read_only` with it, and the other way round, and neither leaves a
/// trace of it in the other's origin [ran]: so both must come from a file for it to tell.
pub(super) fn seldom(sets: &[Vec<Row>]) -> Result<Option<Seldom>, Odd> {
    let replies = Replies::of(sets)?;
    let Some([rows, privileged, own]) = replies.seldom else { return Ok(None) };
    let find = |name: &str| -> Result<(String, Option<String>), Odd> {
        for row in rows.iter().map(Named) {
            if row.text("name")?.eq_ignore_ascii_case(name) {
                return Ok((row.text("origin")?, row.maybe("persisted")?));
            }
        }
        Err(Odd(format!("the server's variables lack {name}")))
    };
    let is_on = |text: &String| ["1", "ON"].iter().any(|on| text.eq_ignore_ascii_case(on));
    let (origin, persisted) = find("super_read_only")?;
    let (plain_origin, plain) = find("read_only")?;
    // A persisted `read_only = OFF` switches `super_read_only` off at the next start.
    let persisted = plain.filter(|text| !is_on(text)).or(persisted);
    let is_dynamic = origin == "DYNAMIC" || plain_origin == "DYNAMIC";
    let is_read_only = replies.variables.flag("super_read_only")?;
    let is_boot_persisted = persisted.is_some();
    let boot = match (persisted, is_dynamic) {
        (Some(text), _) if is_on(&text) => Boot::ReadOnly,
        (Some(_), _) => Boot::Open,
        // Nobody ever set it: it is OFF.
        (None, _) if origin == "COMPILED" => Boot::Open,
        (None, true) => Boot::Unknown,
        (None, false) if is_read_only => Boot::ReadOnly,
        (None, false) => Boot::Open,
    };
    let (_, persisted) = find("skip_replica_start")?;
    let privileged = privileged.iter().map(|row| Named(row).text("account"));
    let privileged = privileged.collect::<Result<_, _>>()?;
    let own: Vec<String> = own.iter().map(|row| Named(row).first()).collect::<Result<_, _>>()?;
    let own: BTreeSet<&str> = own.iter().flat_map(|line| global(line)).collect();
    let has = |wanted: &str| ["ALL PRIVILEGES", "SUPER", wanted].iter().any(|it| own.contains(it));
    let lacking = NEEDED.into_iter().filter(|wanted| !has(wanted)).map(str::to_owned).collect();
    Ok(Some(Seldom {
        boot,
        is_boot_persisted,
        skips_start: persisted.as_ref().map(is_on),
        privileged,
        lacking,
    }))
}

/// The privileges for the whole server in a line of `SHOW GRANTS`.
fn global(line: &str) -> impl Iterator<Item = &str> {
    let list = line.strip_prefix("GRANT ").and_then(|rest| rest.split_once(" ON *.* TO "));
    list.into_iter().flat_map(|(names, _)| names.split(',')).map(str::trim)
}

fn semi_sync(replies: &Replies<'_>, asked: Plugins) -> Result<Option<SemiSync>, Odd> {
    if asked == Plugins::default() {
        return Ok(None);
    }
    let row = &replies.variables;
    let has_old_names = asked.source.or(asked.replica) == Some(Naming::Old);
    let mut seen = SemiSync { has_old_names, ..SemiSync::default() };
    if let Some(naming) = asked.source {
        let [clients, waiting] = match naming {
            Naming::Today => ["Rpl_semi_sync_source_clients", "Rpl_semi_sync_source_wait_sessions"],
            Naming::Old => ["Rpl_semi_sync_master_clients", "Rpl_semi_sync_master_wait_sessions"],
        };
        seen.has_source = true;
        seen.source_enabled = row.flag("source_enabled")?;
        seen.acks = row.value("acks")?;
        seen.timeout_ms = row.value("timeout")?;
        seen.after_sync = row.text("wait_point")?.eq_ignore_ascii_case("AFTER_SYNC");
        seen.wait_no_replica = row.flag("wait_no_replica")?;
        seen.clients = replies.count(clients)?;
        seen.waiting = replies.count(waiting)?;
    }
    if let Some(naming) = asked.replica {
        let active = replies.status(match naming {
            Naming::Today => "Rpl_semi_sync_replica_status",
            Naming::Old => "Rpl_semi_sync_slave_status",
        })?;
        seen.has_replica = true;
        seen.replica_enabled = row.flag("replica_enabled")?;
        seen.replica_active = active.is_some_and(|text| text.eq_ignore_ascii_case("ON"));
    }
    Ok(Some(seen))
}

/// The link of the cluster's channel. The rows of outside channels were taken out of the replies before.
fn replica(replies: &Replies<'_>) -> Result<Option<ReplicaFacts>, Odd> {
    let Some(first) = replies.links.unwrap_or(replies.replicas).iter().map(Named).next() else {
        return Ok(None);
    };
    let channel = first.text(if replies.links.is_some() { "channel" } else { "Channel_Name" })?;
    let link = replies.links.map(|_| first);
    let mut status = None;
    for row in replies.replicas {
        if Named(row).text("Channel_Name")? == channel {
            status = Some(Named(row));
        }
    }
    // Configured between the two statements: the next look shows it.
    let Some(row) = status else { return Ok(None) };
    let lag = row.maybe("Seconds_Behind_Source")?;
    Ok(Some(ReplicaFacts {
        account: row.text("Source_User")?,
        source_host: row.text("Source_Host")?,
        source_port: row.value("Source_Port")?,
        source_uuid: row.text("Source_UUID")?,
        receiver: receiver::read(&row, "Replica_IO_Running", "Replica_IO_State")?,
        receiver_error: error(&row, "Last_IO_Errno", "Last_IO_Error")?,
        applier: applier(&row)?,
        retrieved: row.value("Retrieved_Gtid_Set")?,
        read_to: LogPoint {
            file: row.text("Source_Log_File")?,
            position: row.value("Read_Source_Log_Pos")?,
        },
        applied_to: LogPoint {
            file: row.text("Relay_Source_Log_File")?,
            position: row.value("Exec_Source_Log_Pos")?,
        },
        is_untold: false,
        lag_seconds: lag.map(|text| parse("Seconds_Behind_Source", &text)).transpose()?,
        delay_seconds: row.value("SQL_Delay")?,
        until: super::until::read(&row),
        heartbeats: link.as_ref().map_or(Ok(0), |it| it.value("heartbeats"))?,
        auto_position: row.flag("Auto_Position")?,
        filters: filters(&row)?,
        options: link.map_or(Ok(LinkOptions::default()), |it| options(&it, channel))?,
    }))
}

/// The applier of the channel for rescued transactions.
fn rescue(replies: &Replies<'_>) -> Result<Option<Applier>, Odd> {
    for row in replies.replicas.iter().map(Named) {
        if row.text("Channel_Name")? == RESCUE_CHANNEL {
            return applier(&row).map(Some);
        }
    }
    Ok(None)
}

/// What a replica leaves out, in the words of `SHOW REPLICA STATUS`.
fn filters(row: &Named<'_>) -> Result<String, Odd> {
    const COLUMNS: [&str; 8] = [
        "Replicate_Do_DB",
        "Replicate_Ignore_DB",
        "Replicate_Do_Table",
        "Replicate_Ignore_Table",
        "Replicate_Wild_Do_Table",
        "Replicate_Wild_Ignore_Table",
        "Replicate_Rewrite_DB",
        "Replicate_Ignore_Server_Ids",
    ];
    let mut out = Vec::new();
    for column in COLUMNS {
        let set = row.maybe(column)?.filter(|text| !text.is_empty());
        out.extend(set.map(|text| format!("{column}: {text}")));
    }
    Ok(out.join("; "))
}

fn applier(row: &Named<'_>) -> Result<Applier, Odd> {
    if row.flag("Replica_SQL_Running")? {
        return Ok(Applier::On);
    }
    let error = error(row, "Last_SQL_Errno", "Last_SQL_Error")?;
    Ok(error.map_or(Applier::Off, |(code, text)| Applier::Broken { code, text }))
}

/// A worker stopped because one before it had failed, whose error says why. `SHOW REPLICA STATUS` shows the
/// latest [ran].
const PREVIOUS_FAILED: u32 = 3030;

const ASK_CAUSE: &str = "SELECT CHANNEL_NAME AS channel, LAST_ERROR_NUMBER AS code, \
    LAST_ERROR_MESSAGE AS text FROM performance_schema.replication_applier_status_by_worker \
    WHERE LAST_ERROR_NUMBER NOT IN (0, 3030)";

/// With parallel workers, the coordinator shows a worker's error number with a general text of its own.
fn is_consequence(applier: &Applier) -> bool {
    matches!(applier, Applier::Broken { code, text } if *code == PREVIOUS_FAILED || text.starts_with("Coordinator stopped"))
}

pub(super) fn ask_cause(facts: &ServerFacts) -> Option<&'static str> {
    let usual = facts.replica.as_ref().map(|replica| &replica.applier);
    usual.into_iter().chain(&facts.rescue).any(is_consequence).then_some(ASK_CAUSE)
}

pub(super) fn tell_cause(facts: &mut ServerFacts, sets: &[Vec<Row>]) -> Result<(), Odd> {
    for row in sets.iter().flatten().map(Named) {
        let channel = row.text("channel")?;
        let own = facts.replica.as_mut().filter(|replica| replica.options.channel == channel);
        let applier = match channel == RESCUE_CHANNEL {
            true => facts.rescue.as_mut(),
            false => own.map(|replica| &mut replica.applier),
        };
        if let Some(applier) = applier.filter(|applier| is_consequence(applier)) {
            *applier = Applier::Broken { code: row.value("code")?, text: row.text("text")? };
        }
    }
    Ok(())
}

fn error(row: &Named<'_>, code: &str, text: &str) -> Result<Option<(u32, String)>, Odd> {
    let code = row.value(code)?;
    Ok(if code == 0 { None } else { Some((code, row.text(text)?)) })
}

pub(in crate::adapters::mysql) fn options(
    link: &Named<'_>,
    channel: String,
) -> Result<LinkOptions, Odd> {
    let heartbeat: f64 = link.value("heartbeat")?;
    let security: Result<Vec<_>, _> =
        LinkOptions::SECURITY.iter().map(|it| link.text(it)).collect();
    let checks =
        LinkOptions::CHECKS.map(|name| (name.to_owned(), link.text(name).unwrap_or_default()));
    let mut security = LinkOptions::security_of(security?);
    security.extend(checks.into_iter().filter(|(_, value)| !value.is_empty()));
    Ok(LinkOptions {
        // IGNORED: asked for, but the server was built without TLS.
        tls: !link.text("tls")?.eq_ignore_ascii_case("NO"),
        tls_verify: link.flag("tls_verify")?,
        tls_ca: link.text("tls_ca")?,
        security,
        get_public_key: link.flag("get_public_key")?,
        connect_retry_s: link.value("connect_retry")?,
        retry_count: link.value("retry_count")?,
        heartbeat_ms: (heartbeat * 1000.0).round() as u64,
        channel,
    })
}

/// The server itself compares, when it comes to it: said by one who was overtaken, it does nothing.
/// Nor does it where several channels apply, as nothing tells here which is which.
pub(super) fn kill_idle_applier(lock: &str, holder: u32) -> String {
    format!(
        "SET @kill = (SELECT IF(COUNT(*) = 1, CONCAT('KILL ', MIN(ID)), NULL) \
         FROM information_schema.processlist WHERE USER = 'system user' AND STATE LIKE '%has read all relay log%' \
         AND IS_USED_LOCK('{lock}') = {holder}); \
         SET @kill = COALESCE(@kill, 'DO 0'); PREPARE kill_applier FROM @kill; \
         EXECUTE kill_applier"
    )
}

pub(super) fn statement(action: &SqlAction, terms: &Terms<'_>) -> Option<String> {
    let on = |on: &bool| if *on { "ON" } else { "OFF" };
    let channel = |verb: &str| format!("{verb}{}", for_channel(&terms.link.channel));
    Some(match action {
        SqlAction::StopReceiver => channel("STOP REPLICA IO_THREAD"),
        SqlAction::StartReceiver => channel("START REPLICA IO_THREAD"),
        SqlAction::StartApplier => channel("START REPLICA SQL_THREAD"),
        SqlAction::StopReplica | SqlAction::StopApplier => channel("STOP REPLICA"),
        SqlAction::StartReplica => channel("START REPLICA"),
        SqlAction::ForgetSource => channel("RESET REPLICA ALL"),
        SqlAction::ApplyRescued { relay_log } => apply_rescued(relay_log),
        SqlAction::DropRescued => {
            let channel = for_channel(RESCUE_CHANNEL);
            format!("STOP REPLICA{channel}; RESET REPLICA ALL{channel}")
        }
        SqlAction::ChangeSource { host, port, account, options, at } => {
            change_source((host, *port, account), options.as_ref(), at.as_ref(), terms)
        }
        SqlAction::RepointReceiver { host, port, account } => {
            repoint_receiver((host, *port, account), terms)
        }
        SqlAction::Renumber { to, .. } => format!("RESET BINARY LOGS AND GTIDS TO {to}"),
        SqlAction::SkipTo { to } => {
            let mut clauses = vec![by_place(to)];
            let heartbeat = terms.link.heartbeat.iter();
            clauses.extend(heartbeat.map(|it| format!("SOURCE_HEARTBEAT_PERIOD = {it}")));
            channel(&format!("CHANGE REPLICATION SOURCE TO {}", clauses.join(", ")))
        }
        SqlAction::ReadUntil { to: LogPoint { file, position } } => {
            let until = format!("SOURCE_LOG_FILE = {}, SOURCE_LOG_POS = {position}", quote(file));
            channel(&format!("START REPLICA UNTIL {until}"))
        }
        SqlAction::StartRescued => {
            format!("START REPLICA SQL_THREAD{}", for_channel(RESCUE_CHANNEL))
        }
        SqlAction::StopRescued => format!("STOP REPLICA{}", for_channel(RESCUE_CHANNEL)),
        SqlAction::ChangeLink { account, heartbeat_ms, .. } => {
            change_link(account.as_deref(), *heartbeat_ms, terms)
        }
        SqlAction::SetSemiSyncReplica { on: wanted } => {
            format!("SET GLOBAL rpl_semi_sync_replica_enabled = {}", on(wanted))
        }
        // One statement, carried out from left to right: never fewer acknowledgements than wanted.
        SqlAction::SetSemiSyncSource { on: true, acks } => format!(
            "SET GLOBAL rpl_semi_sync_source_wait_for_replica_count = {acks}, \
             GLOBAL rpl_semi_sync_source_wait_point = 'AFTER_SYNC', \
             GLOBAL rpl_semi_sync_source_wait_no_replica = ON, \
             GLOBAL rpl_semi_sync_source_timeout = {}, \
             GLOBAL rpl_semi_sync_source_enabled = ON",
            SemiSync::LONGEST_MS
        ),
        SqlAction::SetSemiSyncSource { on: false, acks: _ } => {
            "SET GLOBAL rpl_semi_sync_source_enabled = OFF".into()
        }
        SqlAction::SetWritable => "SET GLOBAL read_only = OFF".into(),
        SqlAction::SetReadOnly => "SET GLOBAL super_read_only = ON".into(),
        SqlAction::SetOffline { on: wanted } => {
            format!("SET GLOBAL offline_mode = {}", on(wanted))
        }
        SqlAction::SetLogSync { change } => log_sync(*change),
        SqlAction::AllowRebuild => "SET GLOBAL super_read_only = OFF".into(),
        SqlAction::Clone { into, host, port, account } => {
            let folder = into.as_ref().map(|it| format!(" DATA DIRECTORY = {}", quote(it)));
            clone(host, *port, account, terms) + &folder.unwrap_or_default()
        }
        SqlAction::Persist { setting } => setting.statements().join("; "),
        SqlAction::MakeAccount { account } => {
            let (account, password) = (quote(account), terms.password?.expose_secret());
            format!(
                "CREATE USER IF NOT EXISTS {account}@'%' IDENTIFIED BY {}; \
                 GRANT REPLICATION SLAVE ON *.* TO {account}@'%'",
                quote(password)
            )
        }
        _ => return None,
    })
}

/// The server syncs a binary log file when it closes the file.
fn log_sync(change: LogSync) -> String {
    match change {
        LogSync::DeferBinlog => format!("SET GLOBAL sync_binlog = {}", Durability::MARK),
        LogSync::DeferRedoLog => "SET GLOBAL innodb_flush_log_at_trx_commit = 2".into(),
        LogSync::Flush => "SET GLOBAL innodb_flush_log_at_trx_commit = 1; \
            FLUSH NO_WRITE_TO_BINLOG ENGINE LOGS, BINARY LOGS"
            .into(),
        LogSync::Restore => "SET GLOBAL sync_binlog = 1".into(),
    }
}

/// The hosts that an account may come from.
pub(super) fn ask_hosts(account: &str) -> String {
    format!("SELECT Host AS host FROM mysql.user WHERE User = {}", quote(account))
}

/// Locks or unlocks an account. Not written to the binary log it waits for no acknowledgement,
/// even while all clients do [ran].
pub(super) fn lock_account(account: &str, hosts: &[String], is_locked: bool) -> String {
    let named = |host: &String| format!("{}@{}", quote(account), quote(host));
    let named = hosts.iter().map(named).collect::<Vec<_>>().join(", ");
    let what = if is_locked { "LOCK" } else { "UNLOCK" };
    format!(
        "SET SESSION sql_log_bin = 0; ALTER USER {named} ACCOUNT {what}; \
         SET SESSION sql_log_bin = 1"
    )
}

/// The connections of an account, but not the one that asks.
pub(super) fn ask_connections(account: &str) -> String {
    format!(
        "SELECT ID AS id FROM information_schema.processlist WHERE USER = {} \
         AND ID <> CONNECTION_ID()",
        quote(account)
    )
}

/// The default channel is named too: a statement without a name acts on all channels, or is refused.
pub(super) fn for_channel(channel: &str) -> String {
    format!(" FOR CHANNEL {}", quote(channel))
}

/// The clause that lets a link without TLS log in to a source that has not cached its account.
fn public_key(link: &Link) -> Option<String> {
    link.lacks_public_key.then(|| "GET_SOURCE_PUBLIC_KEY = 1".into())
}

/// The clauses for [`LinkOptions::CHECKS`].
fn checks(options: &LinkOptions) -> impl Iterator<Item = String> {
    options.security.iter().filter_map(|(name, value)| match name.as_str() {
        "COMPRESSION_ALGORITHMS" => Some(format!("SOURCE_{name} = {}", quote(value))),
        "PRIVILEGE_CHECKS_USER" => {
            let (user, host) = value.strip_prefix('\'')?.strip_suffix('\'')?.rsplit_once("'@'")?;
            Some(format!("{name} = {}@{}", quote(user), quote(host)))
        }
        "REQUIRE_ROW_FORMAT" => Some(format!("{name} = 1")),
        "REQUIRE_TABLE_PRIMARY_KEY_CHECK" => {
            ["ON", "OFF", "GENERATE"].contains(&value.as_str()).then(|| format!("{name} = {value}"))
        }
        _ => None,
    })
}

/// Options that are not named keep their values, but for the heartbeat period, which falls back
/// to its default [ran]; so it is named always.
fn change_source(
    (host, port, account): (&str, u16, &str),
    options: Option<&LinkOptions>,
    at: Option<&LogPoint>,
    terms: &Terms<'_>,
) -> String {
    let mut clauses = vec![
        format!("SOURCE_HOST = {}", quote(host)),
        format!("SOURCE_PORT = {port}"),
        format!("SOURCE_USER = {}", quote(account)),
        at.map_or_else(|| "SOURCE_AUTO_POSITION = 1".into(), by_place),
    ];
    if let Some(password) = terms.password {
        clauses.push(format!("SOURCE_PASSWORD = {}", quote(password.expose_secret())));
    }
    match (options, &terms.link.heartbeat) {
        (Some(options), _) => {
            clauses.extend([
                format!("SOURCE_SSL = {}", u8::from(options.tls)),
                format!("SOURCE_SSL_VERIFY_SERVER_CERT = {}", u8::from(options.tls_verify)),
                format!("SOURCE_SSL_CA = {}", quote(&options.tls_ca)),
                format!(
                    "GET_SOURCE_PUBLIC_KEY = {}",
                    u8::from(options.get_public_key || lacks_public_key(options))
                ),
                format!("SOURCE_CONNECT_RETRY = {}", options.connect_retry_s),
                format!("SOURCE_RETRY_COUNT = {}", options.retry_count),
                format!("SOURCE_HEARTBEAT_PERIOD = {}", seconds(options.heartbeat_ms)),
            ]);
            let more = options.security("TLS_CIPHERSUITES");
            clauses.extend(more.map(|(name, value)| format!("SOURCE_{name} = {}", quote(value))));
            clauses.extend(checks(options));
            clauses.extend(options.delay_seconds().map(|it| format!("SOURCE_DELAY = {it}")));
        }
        (None, Some(heartbeat)) => clauses.push(format!("SOURCE_HEARTBEAT_PERIOD = {heartbeat}")),
        (None, None) => {}
    }
    clauses.extend(public_key(terms.link).filter(|_| options.is_none()));
    let channel = for_channel(channel_of(options, terms.link));
    format!("CHANGE REPLICATION SOURCE TO {}{channel}", clauses.join(", "))
}

/// `SOURCE_AUTO_POSITION` may not be named while the applier runs, and stays as it is.
fn repoint_receiver((host, port, account): (&str, u16, &str), terms: &Terms<'_>) -> String {
    let mut clauses = vec![
        format!("SOURCE_HOST = {}", quote(host)),
        format!("SOURCE_PORT = {port}"),
        format!("SOURCE_USER = {}", quote(account)),
    ];
    let password = terms.password.iter();
    clauses.extend(password.map(|it| format!("SOURCE_PASSWORD = {}", quote(it.expose_secret()))));
    let heartbeat = terms.link.heartbeat.iter();
    clauses.extend(heartbeat.map(|it| format!("SOURCE_HEARTBEAT_PERIOD = {it}")));
    clauses.extend(public_key(terms.link));
    let channel = for_channel(&terms.link.channel);
    format!("CHANGE REPLICATION SOURCE TO {}{channel}", clauses.join(", "))
}

/// The clauses for a link without GTIDs.
fn by_place(LogPoint { file, position }: &LogPoint) -> String {
    format!(
        "SOURCE_AUTO_POSITION = 0, SOURCE_LOG_FILE = {}, SOURCE_LOG_POS = {position}",
        quote(file)
    )
}

/// Neither host nor port is named: that would make another source of it.
fn change_link(account: Option<&str>, heartbeat_ms: u64, terms: &Terms<'_>) -> String {
    let mut clauses = vec![format!("SOURCE_HEARTBEAT_PERIOD = {}", seconds(heartbeat_ms))];
    if let Some((account, password)) = account.zip(terms.password) {
        clauses.push(format!("SOURCE_USER = {}", quote(account)));
        clauses.push(format!("SOURCE_PASSWORD = {}", quote(password.expose_secret())));
    }
    clauses.extend(public_key(terms.link));
    let channel = for_channel(&terms.link.channel);
    format!("CHANGE REPLICATION SOURCE TO {}{channel}", clauses.join(", "))
}

/// The host is never asked for anything: only the applier is started. The file is named as the index
/// names it.
/// **Source:** MySQL manual, "CHANGE REPLICATION SOURCE TO", `RELAY_LOG_FILE`; the rest is [ran].
fn apply_rescued(relay_log: &str) -> String {
    let file = format!("{relay_log}-{RESCUE_CHANNEL}.000001");
    let channel = for_channel(RESCUE_CHANNEL);
    format!(
        "CHANGE REPLICATION SOURCE TO SOURCE_HOST = 'conclave-rescue.invalid', RELAY_LOG_FILE = {}, \
         RELAY_LOG_POS = 4{channel}; START REPLICA SQL_THREAD{channel}",
        quote(&file)
    )
}

/// The plugin's settings are there only with it: see [`INSTALL_CLONE`].
fn clone(host: &str, port: u16, account: &str, terms: &Terms<'_>) -> String {
    let password = terms.password.map_or("", |password| password.expose_secret());
    format!(
        "DO GET_LOCK({CLONE_LOCK}, 0); SET GLOBAL clone_valid_donor_list = {}; CLONE INSTANCE FROM {}@{}:{port} IDENTIFIED BY {}",
        quote(&format!("{host}:{port}")),
        quote(account),
        quote(host),
        quote(password)
    )
}

/// Each connection has a row of its own (of a thousand): a marker that waits for acknowledgements
/// holds its row, and the next marker must not wait behind it.
pub(super) fn write_marker(step: StepId) -> String {
    format!(
        "REPLACE INTO conclave.marker (id, epoch, seq, at) \
         VALUES (CONNECTION_ID() % 1000, {}, {}, UTC_TIMESTAMP(6))",
        step.epoch, step.seq
    )
}

/// Loads the clone plugin, for good.
pub(super) const INSTALL_CLONE: &str = "INSTALL PLUGIN clone SONAME 'mysql_clone.so'";

pub(super) const MAKE_MARKER: [&str; 2] = [
    "CREATE DATABASE IF NOT EXISTS conclave",
    "CREATE TABLE IF NOT EXISTS conclave.marker (id INT UNSIGNED PRIMARY KEY, \
     epoch BIGINT UNSIGNED NOT NULL, seq BIGINT UNSIGNED NOT NULL, at DATETIME(6) NOT NULL)",
];
