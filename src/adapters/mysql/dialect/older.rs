//! MySQL before 8.0.26, in the words that all of these understand. 5.6 and 5.7 were asked; what is said to
//! 5.5 and to the first ones of 8.0 alone is from the manual.

use conclave_core::{
    model::{Boot, GtidSet, Inbound, LogPoint, Receiver, ReplicaFacts, SemiSync, ServerFacts},
    ports::SqlAction,
};
use mysql_async::Row;
use secrecy::ExposeSecret;

use super::{
    classic, mysql8,
    release::Age,
    terms::{
        Link, OLD_LATER_SOURCE_VARIABLES, OLD_REPLICA_VARIABLES, OLD_SOURCE_VARIABLES, Terms,
        channel_of, lacks_public_key, quote, seconds,
    },
};
use crate::adapters::mysql::{
    RESCUE_CHANNEL,
    reply::{Named, Naming, Odd, Plugins, Wide, parse},
};

/// Files of a binary log that are begun by one statement.
const FLUSHES: u32 = 200;

const VARIABLES: &str = "@@version AS version, @@server_id AS server_id, \
    @@global.read_only AS read_only, @@log_bin AS log_bin, @@log_slave_updates AS log_replica_updates, \
    @@sync_binlog AS sync_binlog, @@innodb_flush_log_at_trx_commit AS flush_log, \
    @@sync_relay_log AS sync_relay_log";

/// What came with 5.6.
const GTID_VARIABLES: &str = "@@server_uuid AS server_uuid, @@gtid_mode AS gtid_mode, \
    @@relay_log_basename AS relay_log, @@global.gtid_executed AS executed, @@global.gtid_purged AS purged";

/// In their place, for 5.5.
const OLDEST_VARIABLES: &str = "'OFF' AS gtid_mode, '' AS relay_log, '' AS executed, '' AS purged";

const FIRST_VARIABLES: &str = "@@slave_parallel_workers AS workers";

const LATER_VARIABLES: &str = "@@global.super_read_only AS super_read_only, @@global.offline_mode AS offline_mode, \
    @@performance_schema AS performance_schema";

/// The heartbeats among them are 5.6's; later servers have a table for them.
const STATUS: &str = "SHOW GLOBAL STATUS WHERE Variable_name IN ('Uptime', \
    'Rpl_semi_sync_master_clients', 'Rpl_semi_sync_master_wait_sessions', \
    'Rpl_semi_sync_slave_status', 'Slave_received_heartbeats', 'Slave_heartbeat_period', \
     'Rpl_semi_sync_master_status', 'Com_slave_start', 'Com_slave_stop')";

const HEARTBEATS: &str = "SELECT c.CHANNEL_NAME AS channel, c.HEARTBEAT_INTERVAL AS heartbeat, \
    s.COUNT_RECEIVED_HEARTBEATS AS heartbeats \
    FROM performance_schema.replication_connection_configuration c \
    JOIN performance_schema.replication_connection_status s USING (CHANNEL_NAME) \
    WHERE c.HOST <> '' AND c.CHANNEL_NAME <> 'conclave_rescue' ORDER BY CHANNEL_NAME";

/// As [`super::mariadb::CLOSE`], for 5.6.
pub(super) const CLOSE: &str = "SET SESSION lock_wait_timeout = 1; FLUSH TABLES WITH READ LOCK; \
    SET GLOBAL read_only = ON; \
    SELECT @@GLOBAL.read_only AS closed, @@GLOBAL.gtid_executed AS executed";

/// The same for 5.5.
pub(super) const OLDEST_CLOSE: &str = "SET SESSION lock_wait_timeout = 1; FLUSH TABLES WITH READ LOCK; \
    SET GLOBAL read_only = ON; SELECT @@GLOBAL.read_only AS closed, '' AS executed";

/// 5.5 does not tell where its binary log is: by default it is beside its data.
pub(super) const OLDEST_LIST_LOGS: &str =
    "SHOW BINARY LOGS; SELECT @@datadir AS base, 0 AS readable";

/// 5.6 cannot tell who writes.
pub(super) const ASK_NO_WRITERS: &str = "SELECT 0 AS id FROM DUAL WHERE 1 = 0";

impl Age {
    /// Received before executed, as [`mysql8::look`] says.
    pub(super) fn look(self, plugins: Plugins, wide: Wide) -> String {
        let is_later = self >= Age::Five7;
        let parts = [
            (true, VARIABLES),
            (self == Age::Five5, OLDEST_VARIABLES),
            (self > Age::Five5, GTID_VARIABLES),
            (self == Age::Five6, FIRST_VARIABLES),
            (is_later, LATER_VARIABLES),
            (plugins.source.is_some(), OLD_SOURCE_VARIABLES),
            (plugins.source.is_some() && is_later, OLD_LATER_SOURCE_VARIABLES),
            (plugins.replica.is_some(), OLD_REPLICA_VARIABLES),
        ];
        let parts: Vec<&str> = parts.iter().filter(|(is_in, _)| *is_in).map(|it| it.1).collect();
        let mut sql = format!("SHOW SLAVE STATUS; SELECT {}; {STATUS}", parts.join(", "));
        if is_later {
            sql = format!("{sql}; {HEARTBEATS}");
            if wide != Wide::No {
                sql = format!("{sql}; {}", mysql8::ask_inbound(wide));
            }
        }
        sql
    }

    pub(super) fn facts(self, sets: &[Vec<Row>], asked: Plugins) -> Result<ServerFacts, Odd> {
        let replies = Replies::of(sets)?;
        let row = &replies.variables;
        let is_later = self >= Age::Five7;
        let version = row.text("version")?;
        // There was a MariaDB 5.5, too.
        if version.contains("MariaDB") {
            return Err(Odd(format!(
                "version {version} is not supported; Conclave needs MariaDB 10.6 or newer"
            )));
        }
        let read_only = row.flag("read_only")?;
        let executed: GtidSet = row.value("executed")?;
        let mut replica = self.replica(&replies)?;
        if self == Age::Five6 && is_through(&replies)? {
            // The rest is half a transaction: 5.6 seems to count one as received from its beginning on.
            let link = replica.iter_mut().filter(|link| link.receiver == Receiver::Off);
            link.for_each(|link| link.retrieved = link.retrieved.common(&executed));
        }
        Ok(ServerFacts {
            uuid: match self {
                Age::Five5 => uuid_of(row.value("server_id")?),
                Age::Five6 | Age::Five7 | Age::Eight0 => row.text("server_uuid")?,
            },
            version,
            server_id: row.value("server_id")?,
            uptime_seconds: parse("Uptime", &replies.status("Uptime")?.unwrap_or_default())?,
            read_only,
            super_read_only: if is_later { row.flag("super_read_only")? } else { read_only },
            offline: is_later && row.flag("offline_mode")?,
            gtid_mode: row.flag("gtid_mode")?,
            log_bin: row.flag("log_bin")?,
            log_replica_updates: row.flag("log_replica_updates")?,
            sync_binlog: row.value("sync_binlog")?,
            flush_log: row.value("flush_log")?,
            sync_relay_log: row.value("sync_relay_log")?,
            stop_timeout_s: None,
            skips_replica_start: false,
            boot: Boot::Unknown,
            inbound: replies.inbound()?,
            executed,
            purged: row.value("purged")?,
            replica,
            conditions: Default::default(),
            rescued_to: None,
            settings: Default::default(),
            log_end: None,
            rescue: if is_later {
                classic::rescue(replies.replicas, "Channel_Name")?
            } else {
                None
            },
            relay_log: row.text("relay_log")?,
            semi_sync: self.semi_sync(&replies, asked)?,
        })
    }

    fn semi_sync(self, replies: &Replies<'_>, asked: Plugins) -> Result<Option<SemiSync>, Odd> {
        if asked == Plugins::default() {
            return Ok(None);
        }
        let (row, mut seen) = (&replies.variables, SemiSync::default());
        if asked.source.is_some() {
            seen.has_source = true;
            seen.source_enabled = row.flag("source_enabled")?;
            seen.timeout_ms = row.value("timeout")?;
            seen.wait_no_replica = row.flag("wait_no_replica")?;
            seen.clients = replies.count("Rpl_semi_sync_master_clients")?;
            seen.waiting = replies.count("Rpl_semi_sync_master_wait_sessions")?;
            // 5.6 waits for one, and after the commit is seen by others.
            let is_later = self >= Age::Five7;
            seen.acks = if is_later { row.value("acks")? } else { 1 };
            seen.after_sync =
                is_later && row.text("wait_point")?.eq_ignore_ascii_case("AFTER_SYNC");
        }
        if asked.replica.is_some() {
            seen.has_replica = true;
            let active = replies.status("Rpl_semi_sync_slave_status")?;
            seen.replica_enabled = row.flag("replica_enabled")?;
            seen.replica_active = active.is_some_and(|text| text.eq_ignore_ascii_case("ON"));
        }
        Ok(Some(seen))
    }

    fn replica(self, replies: &Replies<'_>) -> Result<Option<ReplicaFacts>, Odd> {
        let Some(row) = classic::first(replies.replicas, "Channel_Name")? else { return Ok(None) };
        let (heartbeat_ms, heartbeats) = match self {
            Age::Five5 | Age::Five6 => {
                let period = replies.status("Slave_heartbeat_period")?.unwrap_or_default();
                let heard = replies.status("Slave_received_heartbeats")?.unwrap_or_default();
                (classic::millis(&period)?, parse("Slave_received_heartbeats", &heard)?)
            }
            Age::Five7 | Age::Eight0 => {
                let link = replies.more.first().and_then(|rows| rows.first()).map(Named);
                let Some(link) = link else {
                    // 5.7 tells nothing of a link without it [ran].
                    return match replies.variables.flag("performance_schema")? {
                        // Configured between the two statements: the next look shows it.
                        true => Ok(None),
                        false => Err(Odd(
                            "this replica does not report whether it is receiving from its \
                                 source; start it with performance_schema = ON"
                                .into(),
                        )),
                    };
                };
                (classic::millis(&link.text("heartbeat")?)?, link.value("heartbeats")?)
            }
        };
        let is_oldest = self == Age::Five5;
        let told = classic::Told {
            source: if is_oldest {
                uuid_of(row.value("Master_Server_Id")?)
            } else {
                row.text("Master_UUID")?
            },
            retrieved: if is_oldest { GtidSet::empty() } else { row.value("Retrieved_Gtid_Set")? },
            is_untold: false,
            by_gtid: !is_oldest && row.flag("Auto_Position")?,
            heartbeats,
            heartbeat_ms,
            retry_count: if is_oldest { 0 } else { row.value("Master_Retry_Count")? },
            get_public_key: match self {
                Age::Five5 | Age::Five6 | Age::Five7 => false,
                Age::Eight0 => row.flag("Get_master_public_key")?,
            },
            channel: match self {
                Age::Five5 | Age::Five6 => String::new(),
                Age::Five7 | Age::Eight0 => row.text("Channel_Name")?,
            },
        };
        Ok(Some(classic::replica(&row, told)?))
    }

    /// `file`: quoted.
    fn apply_rescued(self, file: &str, link: &Link) -> String {
        let place = format!("RELAY_LOG_FILE = {file}, RELAY_LOG_POS = 4");
        let channel = mysql8::for_channel(RESCUE_CHANNEL);
        let host = "MASTER_HOST = 'conclave-rescue.invalid'";
        match self {
            // There are no channels: it goes before a relay log that is begun now, and its events say where the
            // source is then [ran]. The source stays the same one, as it is not named.
            Age::Five5 | Age::Five6 => {
                let heartbeat = link.heartbeat.iter();
                let heartbeat = heartbeat.map(|it| format!(", MASTER_HEARTBEAT_PERIOD = {it}"));
                let heartbeat: String = heartbeat.collect();
                format!(
                    "FLUSH RELAY LOGS; CHANGE MASTER TO {}{place}{heartbeat}; START SLAVE SQL_THREAD",
                    self.without_gtids()
                )
            }
            // By default 5.7 keeps the state of replication in files, and has one channel then. Both threads of
            // that one stand still here, which this asks for.
            Age::Five7 => format!(
                "SET GLOBAL master_info_repository = 'TABLE', GLOBAL relay_log_info_repository = 'TABLE'; \
                 CHANGE MASTER TO {host}, {place}{channel}; START SLAVE SQL_THREAD{channel}"
            ),
            Age::Eight0 => format!(
                "CHANGE MASTER TO {host}, {place}{channel}; START SLAVE SQL_THREAD{channel}"
            ),
        }
    }

    /// What has no statement here is refused, never done half.
    pub(super) fn statement(self, action: &SqlAction, terms: &Terms<'_>) -> Option<String> {
        let on = |on: &bool| if *on { "ON" } else { "OFF" };
        let is_later = self >= Age::Five7;
        let for_channel =
            |name: &str| if is_later { mysql8::for_channel(name) } else { String::new() };
        let channel = for_channel(&terms.link.channel);
        let named = |verb: &str, rest: &str| format!("{verb}{rest}{channel}");
        let lacks_key = self == Age::Eight0 && terms.link.lacks_public_key;
        let public_key = lacks_key.then(|| "GET_MASTER_PUBLIC_KEY = 1".to_owned());
        if let Some(verb) = classic::verb(action, named) {
            return Some(verb);
        }
        match action {
            SqlAction::ChangeSource { host, port, account, options, at } => {
                let options = options.as_ref();
                let begin = at
                    .as_ref()
                    .map_or_else(|| "MASTER_AUTO_POSITION = 1".into(), |at| self.by_place(at));
                let newest = match self {
                    Age::Five5 => "SSL_CIPHER",
                    Age::Five6 => "SSL_CRLPATH",
                    Age::Five7 => "TLS_VERSION",
                    Age::Eight0 => "PUBLIC_KEY_PATH",
                };
                let mut clauses =
                    classic::change((host, *port, account), &begin, (options, newest), terms);
                if let Some(options) = options.filter(|_| self > Age::Five5) {
                    clauses.push(format!("MASTER_RETRY_COUNT = {}", options.retry_count));
                    let key = u8::from(options.get_public_key || lacks_public_key(options));
                    let has_keys = self == Age::Eight0;
                    clauses.extend(has_keys.then(|| format!("GET_MASTER_PUBLIC_KEY = {key}")));
                }
                clauses.extend(public_key.filter(|_| options.is_none()));
                let channel = for_channel(channel_of(options, terms.link));
                Some(format!("CHANGE MASTER TO {}{channel}", clauses.join(", ")))
            }
            SqlAction::RepointReceiver { host, port, account } => is_later.then(|| {
                let place =
                    [format!("MASTER_HOST = {}", quote(host)), format!("MASTER_PORT = {port}")];
                let heartbeat = terms.link.heartbeat.iter();
                let heartbeat = heartbeat.map(|it| format!("MASTER_HEARTBEAT_PERIOD = {it}"));
                let login = login(account, terms);
                let clauses: Vec<String> =
                    place.into_iter().chain(login).chain(heartbeat).chain(public_key).collect();
                format!("CHANGE MASTER TO {}{channel}", clauses.join(", "))
            }),
            // Neither host nor port is named: that would make another source of it.
            SqlAction::ChangeLink { account, heartbeat_ms, .. } => is_later.then(|| {
                let login = account.iter().flat_map(|account| login(account, terms));
                let heartbeat = format!("MASTER_HEARTBEAT_PERIOD = {}", seconds(*heartbeat_ms));
                let clauses: Vec<String> = login.chain([heartbeat]).chain(public_key).collect();
                format!("CHANGE MASTER TO {}{channel}", clauses.join(", "))
            }),
            SqlAction::ApplyRescued { relay_log } => {
                // It is looked for among the others, and their folder is put before it [ran].
                let name = relay_log.rsplit('/').next().unwrap_or_default();
                let file = quote(&format!("{name}-{RESCUE_CHANNEL}.000001"));
                Some(self.apply_rescued(&file, terms.link))
            }
            SqlAction::DropRescued => is_later.then(|| {
                let channel = mysql8::for_channel(RESCUE_CHANNEL);
                format!("STOP SLAVE{channel}; RESET SLAVE ALL{channel}")
            }),
            // 5.7 can only begin one file after the other. Some at a time: it is looked at again.
            SqlAction::Renumber { from, to } => Some(match self {
                Age::Eight0 => format!("RESET MASTER TO {to}"),
                Age::Five5 | Age::Five6 | Age::Five7 => {
                    let files = to.saturating_sub(*from).min(FLUSHES) as usize;
                    vec!["FLUSH NO_WRITE_TO_BINLOG BINARY LOGS"; files].join("; ")
                }
            }),
            SqlAction::SkipTo { to } => {
                let mut clauses = vec![self.by_place(to)];
                let heartbeat = terms.link.heartbeat.iter();
                clauses.extend(heartbeat.map(|it| format!("MASTER_HEARTBEAT_PERIOD = {it}")));
                Some(format!("CHANGE MASTER TO {}{channel}", clauses.join(", ")))
            }
            SqlAction::ReadUntil { to: LogPoint { file, position } } => {
                let until = format!(
                    " UNTIL MASTER_LOG_FILE = {}, MASTER_LOG_POS = {position}",
                    quote(file)
                );
                Some(named("START SLAVE", &until))
            }
            SqlAction::StartRescued => is_later
                .then(|| format!("START SLAVE SQL_THREAD{}", mysql8::for_channel(RESCUE_CHANNEL))),
            SqlAction::StopRescued => {
                is_later.then(|| format!("STOP SLAVE{}", mysql8::for_channel(RESCUE_CHANNEL)))
            }
            SqlAction::SetSemiSyncSource { on: true, .. } if !is_later => None,
            SqlAction::SetSemiSyncReplica { .. } | SqlAction::SetSemiSyncSource { .. } => {
                semi_sync(action)
            }
            SqlAction::SetWritable => Some("SET GLOBAL read_only = OFF".into()),
            SqlAction::SetReadOnly => Some(self.read_only().into()),
            SqlAction::AllowRebuild => is_later.then(|| "SET GLOBAL super_read_only = OFF".into()),
            SqlAction::SetOffline { on: wanted } => {
                is_later.then(|| format!("SET GLOBAL offline_mode = {}", on(wanted)))
            }
            _ => None,
        }
    }

    /// What comes before the clauses that name a place.
    fn without_gtids(self) -> &'static str {
        if self == Age::Five5 { "" } else { "MASTER_AUTO_POSITION = 0, " }
    }

    /// The clauses for a link without GTIDs.
    fn by_place(self, LogPoint { file, position }: &LogPoint) -> String {
        let (first, file) = (self.without_gtids(), quote(file));
        format!("{first}MASTER_LOG_FILE = {file}, MASTER_LOG_POS = {position}")
    }

    fn read_only(self) -> &'static str {
        match self {
            Age::Five5 | Age::Five6 => "SET GLOBAL read_only = ON",
            Age::Five7 | Age::Eight0 => "SET GLOBAL super_read_only = ON",
        }
    }
}

/// The clauses for an account with its password.
pub(super) fn login(account: &str, terms: &Terms<'_>) -> Vec<String> {
    let user = format!("MASTER_USER = {}", quote(account));
    let password = terms.password.iter();
    let password = password.map(|it| format!("MASTER_PASSWORD = {}", quote(it.expose_secret())));
    [user].into_iter().chain(password).collect()
}

/// Statements about semi-synchronous replication by the plugins' old names, which servers up to 8.4 may
/// have. `None`: the action is about something else.
pub(super) fn semi_sync(action: &SqlAction) -> Option<String> {
    match action {
        SqlAction::SetSemiSyncReplica { on } => Some(format!(
            "SET GLOBAL rpl_semi_sync_slave_enabled = {}",
            if *on { "ON" } else { "OFF" }
        )),
        SqlAction::SetSemiSyncSource { on: true, acks } => Some(format!(
            "SET GLOBAL rpl_semi_sync_master_wait_for_slave_count = {acks}, \
             GLOBAL rpl_semi_sync_master_wait_point = 'AFTER_SYNC', \
             GLOBAL rpl_semi_sync_master_wait_no_slave = ON, \
             GLOBAL rpl_semi_sync_master_timeout = {}, \
             GLOBAL rpl_semi_sync_master_enabled = ON",
            SemiSync::LONGEST_MS
        )),
        SqlAction::SetSemiSyncSource { on: false, acks: _ } => {
            Some("SET GLOBAL rpl_semi_sync_master_enabled = OFF".into())
        }
        SqlAction::Persist { setting } => {
            let today = setting.statements().join("; ");
            let old = today.replace("rpl_semi_sync_source_", "rpl_semi_sync_master_");
            let old = old.replace("wait_no_replica", "wait_no_slave");
            (old != today).then_some(old)
        }
        _ => None,
    }
}

/// Whether the only applier of a 5.6 has executed all that is whole in its relay log.
fn is_through(replies: &Replies<'_>) -> Result<bool, Odd> {
    let Some(row) = classic::first(replies.replicas, "Channel_Name")? else { return Ok(false) };
    let waits = row.text("Slave_SQL_Running_State")?.starts_with("Slave has read all relay log");
    Ok(waits && replies.variables.text("workers")? == "0")
}

/// The identity of a 5.5, which has a number only, in the form that places in logs want. Empty for 0, which a replica
/// shows before it has connected.
fn uuid_of(server_id: u32) -> String {
    match server_id {
        0 => String::new(),
        id => format!("{id:08x}-0000-0000-0000-000000000055"),
    }
}

pub(super) fn plugins(sets: &[Vec<Row>]) -> Result<Plugins, Odd> {
    let replies = Replies::of(sets)?;
    Ok(Plugins {
        source: replies.status("Rpl_semi_sync_master_clients")?.map(|_| Naming::Old),
        replica: replies.status("Rpl_semi_sync_slave_status")?.map(|_| Naming::Old),
    })
}

/// The replies to [`Age::look`].
struct Replies<'a> {
    replicas: &'a [Row],
    variables: Named<'a>,
    status: &'a [Row],
    /// Heartbeats, who is connected, who is locked; not of 5.6.
    more: &'a [Vec<Row>],
}

impl<'a> Replies<'a> {
    fn of(sets: &'a [Vec<Row>]) -> Result<Self, Odd> {
        match sets {
            [replicas, variables, status, more @ ..] if variables.len() == 1 => {
                Ok(Self { replicas, variables: Named(&variables[0]), status, more })
            }
            other => {
                Err(Odd(format!("expected 3 to 6 result sets from a probe, found {}", other.len())))
            }
        }
    }

    fn status(&self, name: &str) -> Result<Option<String>, Odd> {
        for row in self.status.iter().map(Named) {
            if row.text("Variable_name")?.eq_ignore_ascii_case(name) {
                return row.maybe("Value");
            }
        }
        Ok(None)
    }

    fn count(&self, name: &str) -> Result<u32, Odd> {
        self.status(name)?.map_or(Ok(0), |text| parse(name, &text))
    }

    fn inbound(&self) -> Result<Option<Inbound>, Odd> {
        let both = self.more.get(1).zip(self.more.get(2));
        both.map(|(connected, locked)| mysql8::inbound(connected, locked)).transpose()
    }
}
