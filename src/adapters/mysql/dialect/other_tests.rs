//! MariaDB and older MySQL: what is said to them, and what is made of what they said. The replies were
//! recorded from servers as [`Dialect::look`] asks them; of MySQL 5.7 and 8.0 there are none.

use std::sync::Arc;

use conclave_core::model::{
    Applier, Boot, GtidSet, LinkOptions, LogPoint, Receiver, ReplicaFacts, SemiSync, ServerFacts,
    gtid::server_identity,
};
use mysql_async::Value;
use mysql_common::{constants::ColumnType, packets::Column, row::new_row};
use secrecy::SecretString;

use super::*;

const OLDER: [Dialect; 3] =
    [Dialect::Older(Age::Five6), Dialect::Older(Age::Five7), Dialect::Older(Age::Eight0)];

fn of(dialect: Dialect, action: &SqlAction, link: &Link) -> Option<String> {
    let password = SecretString::from("p".to_owned());
    dialect.statement(action, &Terms { link, password: Some(&password) })
}

fn link() -> Link {
    Link { channel: String::new(), heartbeat: Some("0.500".into()), lacks_public_key: false }
}

fn change(options: Option<LinkOptions>) -> SqlAction {
    SqlAction::ChangeSource {
        host: "h".into(),
        port: 3306,
        account: "repl".into(),
        options,
        at: None,
    }
}

/// Replies as the command line client prints them with `-E`, a line of dashes between two.
fn replies(text: &str) -> Vec<Vec<Row>> {
    text.split("----\n").map(rows).collect()
}

pub(in crate::adapters::mysql) fn rows(text: &str) -> Vec<Row> {
    let is_head = |line: &&str| line.starts_with("***");
    let mut out: Vec<Vec<(String, Value)>> = Vec::new();
    for line in text.lines() {
        if is_head(&line) {
            out.push(Vec::new());
            continue;
        }
        let Some((name, value)) = line.split_once(':') else { continue };
        let value = match value.trim() {
            "NULL" => Value::NULL,
            text => Value::Bytes(text.as_bytes().to_vec()),
        };
        out.last_mut().expect("a row has begun").push((name.trim().to_owned(), value));
    }
    let row = |fields: Vec<(String, Value)>| {
        let column =
            |name: &str| Column::new(ColumnType::MYSQL_TYPE_VAR_STRING).with_name(name.as_bytes());
        let columns: Vec<Column> = fields.iter().map(|(name, _)| column(name)).collect();
        new_row(fields.into_iter().map(|(_, value)| value).collect(), Arc::from(columns))
    };
    out.into_iter().map(row).collect()
}

fn set(text: &str) -> GtidSet {
    text.parse().unwrap()
}

const MARIADB: &str = include_str!("replies/mariadb-11.8.9.txt");
/// It follows by file and position after it did by GTID; its applier waits for a locked table, and its
/// receiver was stopped.
const BY_POSITION: &str = include_str!("replies/mariadb-11.8.9-by-position.txt");
const MYSQL56: &str = include_str!("replies/mysql-5.6.24.txt");
const BOTH: Plugins = Plugins::both(Naming::Old);

#[test]
fn replica_of_mariadb_is_read() {
    let facts = Dialect::MariaDb.facts(&replies(MARIADB), BOTH, None).unwrap();
    let expected = ServerFacts {
        uuid: server_identity(2),
        version: "11.8.9-MariaDB-4 from Debian-log".into(),
        server_id: 2,
        uptime_seconds: 116,
        read_only: true,
        super_read_only: true,
        offline: false,
        gtid_mode: true,
        log_bin: true,
        log_replica_updates: true,
        sync_binlog: 0,
        flush_log: 1,
        sync_relay_log: 10_000,
        stop_timeout_s: None,
        skips_replica_start: false,
        boot: Boot::Unknown,
        inbound: None,
        executed: set("0-1-20"),
        purged: GtidSet::empty(),
        rescue: None,
        conditions: Default::default(),
        rescued_to: None,
        settings: Default::default(),
        log_end: None,
        relay_log: "/data/relay".into(),
        replica: Some(ReplicaFacts {
            account: "repl".into(),
            source_host: "127.0.0.1".into(),
            source_port: 23301,
            source_uuid: server_identity(1),
            receiver: Receiver::On,
            receiver_error: None,
            applier: Applier::On,
            retrieved: set("0-1-20"),
            read_to: LogPoint { file: "binlog.000002".into(), position: 301_624 },
            applied_to: LogPoint { file: "binlog.000002".into(), position: 301_624 },
            is_untold: false,
            lag_seconds: Some(0),
            delay_seconds: 0,
            until: None,
            heartbeats: 4,
            auto_position: true,
            filters: String::new(),
            options: LinkOptions {
                tls: false,
                tls_verify: false,
                tls_ca: "/etc/ca.pem".into(),
                get_public_key: false,
                connect_retry_s: 60,
                retry_count: 0,
                heartbeat_ms: 500,
                channel: String::new(),
                ..LinkOptions::default()
            },
        }),
        semi_sync: Some(SemiSync {
            has_source: true,
            has_replica: true,
            acks: 1,
            timeout_ms: 10_000,
            wait_no_replica: true,
            ..SemiSync::default()
        }),
    };
    assert_eq!(facts, expected);
}

#[test]
fn relay_log_of_mariadb_that_the_next_start_throws_away_is_not_counted() {
    let with = |io: &str, sql: &str| {
        let text = MARIADB
            .replace("Slave_IO_Running: Yes", &format!("Slave_IO_Running: {io}"))
            .replace("Slave_SQL_Running: Yes", &format!("Slave_SQL_Running: {sql}"));
        let facts = Dialect::MariaDb.facts(&replies(&text), BOTH, None).unwrap();
        facts.replica.unwrap().retrieved
    };
    assert_eq!(with("No", "Yes"), set("0-1-20"));
    assert_eq!(with("Connecting", "No"), set("0-1-20"));
    assert_eq!(with("No", "No"), GtidSet::empty());
}

#[test]
fn replica_of_mariadb_by_position_does_not_tell_what_it_received_until_it_has_applied_it() {
    let with = |changes: &[(&str, &str)]| {
        let text = changes.iter().fold(BY_POSITION.to_owned(), |text, (from, to)| {
            assert!(text.contains(from), "{from}");
            text.replace(from, to)
        });
        let replica = Dialect::MariaDb.facts(&replies(&text), BOTH, None).unwrap().replica.unwrap();
        // What it shows is of its time as a replica by GTID.
        assert_eq!((replica.auto_position, replica.retrieved), (false, GtidSet::empty()));
        replica.is_untold
    };
    assert!(with(&[]));
    let is_level = ("Exec_Master_Log_Pos: 301624", "Exec_Master_Log_Pos: 301802");
    assert!(!with(&[is_level]));
    // Half a transaction is left, and the rest will not come [ran].
    let waits = "Slave_SQL_State: Slave has read all relay log; waiting for more updates";
    let waits = ("Slave_SQL_State: Waiting for table metadata lock", waits);
    assert!(!with(&[waits]));
    assert!(with(&[waits, ("workers_idle: 1", "workers_idle: 0")]), "others are at work");
}

#[test]
fn link_and_applier_of_a_rescue_are_told_apart() {
    let (replica, rest) = MARIADB.split_once("----").unwrap();
    let broken = replica
        .replace("Connection_name:", "Connection_name: conclave_rescue")
        .replace("Slave_SQL_Running: Yes", "Slave_SQL_Running: No")
        .replace("Last_SQL_Errno: 0", "Last_SQL_Errno: 1950");
    let facts = |text: &str| Dialect::MariaDb.facts(&replies(text), BOTH, None).unwrap();
    let both = facts(&format!("{replica}{broken}----{rest}"));
    assert_eq!(both.replica, facts(MARIADB).replica);
    assert_eq!(both.rescue, Some(Applier::Broken { code: 1950, text: String::new() }));
    let alone = facts(&format!("{broken}----{rest}"));
    assert_eq!((alone.replica, alone.rescue.is_some()), (None, true));
}

#[test]
fn rescued_transactions_are_executed_from_a_relay_log_of_their_own() {
    let apply = SqlAction::ApplyRescued { relay_log: "/data/relay".into() };
    let said = |dialect, action: &SqlAction| of(dialect, action, &link());
    let expected = "EXECUTE IMMEDIATE IF(@@GLOBAL.gtid_slave_pos = @@GLOBAL.gtid_current_pos, \
        'DO 0', 'SET GLOBAL gtid_slave_pos = @@GLOBAL.gtid_current_pos'); \
                    CHANGE MASTER TO MASTER_USE_GTID = slave_pos, MASTER_HEARTBEAT_PERIOD = 0.500; \
                    SET GLOBAL gtid_strict_mode = ON; CHANGE MASTER 'conclave_rescue' TO MASTER_HOST = 'conclave-rescue.invalid', \
                    MASTER_USE_GTID = no, RELAY_LOG_FILE = 'relay-conclave_rescue.000001', \
                    RELAY_LOG_POS = 4; START SLAVE 'conclave_rescue' SQL_THREAD";
    assert_eq!(said(Dialect::MariaDb, &apply).as_deref(), Some(expected));
    let remove = super::connections::remove("conclave_rescue");
    assert!(remove.contains("END WHILE; RESET SLAVE 'conclave_rescue' ALL; WHILE RELEASE_LOCK"));
    let expected = &*format!("STOP SLAVE 'conclave_rescue'; {remove}");
    assert_eq!(said(Dialect::MariaDb, &SqlAction::DropRescued).as_deref(), Some(expected));
    let expected = "CHANGE MASTER TO MASTER_HOST = 'conclave-rescue.invalid', \
                    RELAY_LOG_FILE = 'relay-conclave_rescue.000001', RELAY_LOG_POS = 4 \
                    FOR CHANNEL 'conclave_rescue'; START SLAVE SQL_THREAD FOR CHANNEL \
                    'conclave_rescue'";
    let later = "SET GLOBAL master_info_repository = 'TABLE', GLOBAL relay_log_info_repository = \
                 'TABLE'; "
        .to_owned()
        + expected;
    let own = "FLUSH RELAY LOGS; CHANGE MASTER TO MASTER_AUTO_POSITION = 0, RELAY_LOG_FILE = \
               'relay-conclave_rescue.000001', RELAY_LOG_POS = 4, MASTER_HEARTBEAT_PERIOD = 0.500; \
               START SLAVE SQL_THREAD";
    let older = OLDER.map(|older| said(older, &apply));
    assert_eq!(older.each_ref().map(Option::as_deref), [Some(own), Some(&*later), Some(expected)]);
}

#[test]
fn server_that_greets_as_mariadb_and_is_none_is_refused() {
    let text = MARIADB.replace("11.8.9-MariaDB-4 from Debian-log", "11.8.9");
    let odd = Dialect::MariaDb.facts(&replies(&text), BOTH, None).unwrap_err();
    assert_eq!(odd, Odd("version \"11.8.9\" is not a MariaDB version".into()));
}

#[test]
fn replica_of_mysql_5_6_is_read() {
    let dialect = Dialect::Older(Age::Five6);
    let none = Plugins::default();
    assert_eq!(dialect.plugins(&replies(MYSQL56)), Ok(none));
    let facts = dialect.facts(&replies(MYSQL56), none, None).unwrap();
    let source = "9ef4ac5a-ec8b-11f1-93fe-02fc00000001";
    let all = set(&format!("{source}:1-3"));
    assert_eq!((&*facts.uuid, &facts.executed), ("a0715460-ec8b-11f1-93fe-02fc00000001", &all));
    assert!(facts.super_read_only && facts.gtid_mode && !facts.has_super_read_only());
    let replica = facts.replica.unwrap();
    assert_eq!((replica.source_uuid, replica.heartbeats), (source.into(), 13));
    // Started anew it has received nothing yet.
    assert_eq!((replica.retrieved, replica.applier), (GtidSet::empty(), Applier::On));
    let expected = LinkOptions {
        tls: false,
        tls_verify: false,
        tls_ca: "/etc/ca.pem".into(),
        get_public_key: false,
        connect_retry_s: 1,
        retry_count: 86_400,
        heartbeat_ms: 500,
        channel: String::new(),
        ..LinkOptions::default()
    };
    assert_eq!(replica.options, expected);
}

#[test]
fn receiver_is_not_connected_until_its_source_has_accepted_it() {
    let receiver = |state: &str| {
        let reply = replies(&MYSQL56.replace("Waiting for master to send event", state));
        let facts = Dialect::Older(Age::Five6).facts(&reply, Plugins::default(), None);
        facts.unwrap().replica.unwrap().receiver
    };
    for state in
        ["Checking master version", "Registering slave on master", "Requesting binlog dump"]
    {
        assert_eq!(receiver(state), Receiver::Connecting, "{state}");
    }
    for state in ["Waiting for master to send event", "Queueing master event to the relay log"] {
        assert_eq!(receiver(state), Receiver::On, "{state}");
    }
}

#[test]
fn half_a_transaction_in_the_relay_log_of_mysql_5_6_is_not_received() {
    let source = "9ef4ac5a-ec8b-11f1-93fe-02fc00000001";
    let received = |running: &str, state: &str| {
        let text = MYSQL56
            .replace("Slave_IO_Running: Yes", &format!("Slave_IO_Running: {running}"))
            .replace("Slave has read all relay log", state)
            .replace("Retrieved_Gtid_Set:", &format!("Retrieved_Gtid_Set: {source}:2-4"));
        let facts = Dialect::Older(Age::Five6).facts(&replies(&text), Plugins::default(), None);
        facts.unwrap().replica.unwrap().retrieved
    };
    let (whole, all) = (set(&format!("{source}:2-3")), set(&format!("{source}:2-4")));
    assert_eq!(received("No", "Slave has read all relay log"), whole);
    assert_eq!(received("No", "Reading event from the relay log"), all);
    assert_eq!(received("Yes", "Slave has read all relay log"), all, "the rest may come");
}

#[test]
fn applier_of_mysql_5_6_is_busy_during_the_first_recovered_transaction() {
    let is_applied = |is_through: u8| {
        let text = MYSQL56
            .replace("Slave_IO_Running: Yes", "Slave_IO_Running: No")
            .replace("gtid_mode: ON", "gtid_mode: OFF");
        let dialect = Dialect::Older(Age::Five6);
        let mut facts = dialect.facts(&replies(&text), Plugins::default(), None).unwrap();
        let places =
            format!("----\n----\n***\nis_through: {is_through}\n----\n***\ngtid_mode: OFF\n");
        dialect.tell_places(&mut facts, &replies(&places)).unwrap();
        let link = facts.replica.unwrap();
        assert_eq!(link.applied_to, link.read_to);
        link.is_applied(&facts.executed)
    };
    assert_eq!([0, 1].map(is_applied), [false, true]);
}

/// Options that are not named are kept by all of them [ran on MariaDB and 5.6], but for the period.
#[test]
fn a_change_of_source_keeps_the_options_of_the_link() {
    let here = "MASTER_HOST = 'h', MASTER_PORT = 3306, MASTER_USER = 'repl'";
    let rest = "MASTER_PASSWORD = 'p', MASTER_HEARTBEAT_PERIOD = 0.500";
    for dialect in OLDER {
        let channel = if dialect == OLDER[0] { "" } else { " FOR CHANNEL ''" };
        let expected =
            format!("CHANGE MASTER TO {here}, MASTER_AUTO_POSITION = 1, {rest}{channel}");
        assert_eq!(of(dialect, &change(None), &link()), Some(expected));
    }
    let expected = format!(
        "EXECUTE IMMEDIATE IF(@@GLOBAL.gtid_slave_pos = @@GLOBAL.gtid_current_pos, \
        'DO 0', 'SET GLOBAL gtid_slave_pos = @@GLOBAL.gtid_current_pos'); \
         CHANGE MASTER TO {here}, MASTER_USE_GTID = slave_pos, {rest}"
    );
    assert_eq!(of(Dialect::MariaDb, &change(None), &link()), Some(expected));
}

#[test]
fn a_new_link_gets_the_options_that_its_server_knows() {
    let options = LinkOptions {
        tls_verify: true,
        tls_ca: "/ca".into(),
        security: LinkOptions::security_of(
            ["", "/cert", "/key", "", "/crl", "", "TLSv1.2"].map(str::to_owned),
        ),
        ..LinkOptions::default()
    };
    let said = |dialect| of(dialect, &change(Some(options.clone())), &Link::default()).unwrap();
    let common = "MASTER_SSL = 1, MASTER_SSL_VERIFY_SERVER_CERT = 1, MASTER_SSL_CA = '/ca', \
                  MASTER_CONNECT_RETRY = 1, MASTER_HEARTBEAT_PERIOD = 0.500";
    for dialect in [Dialect::MariaDb, OLDER[0], OLDER[1], OLDER[2]] {
        assert!(said(dialect).contains(common), "{}", said(dialect));
        let own = "MASTER_SSL_CERT = '/cert', MASTER_SSL_KEY = '/key', MASTER_SSL_CRL = '/crl'";
        assert!(said(dialect).contains(own), "{}", said(dialect));
    }
    let of_one = |dialect, word: &str| said(dialect).contains(word);
    assert!(OLDER.iter().all(|older| of_one(*older, "MASTER_RETRY_COUNT = 86400")));
    assert!(!of_one(Dialect::MariaDb, "RETRY_COUNT"));
    let keys = [Dialect::MariaDb, OLDER[0], OLDER[1], OLDER[2]]
        .map(|dialect| of_one(dialect, "GET_MASTER_PUBLIC_KEY = 1"));
    assert_eq!(keys, [false, false, false, true]);
    let versions = [Dialect::MariaDb, OLDER[0], OLDER[1], OLDER[2]]
        .map(|dialect| of_one(dialect, "MASTER_TLS_VERSION = 'TLSv1.2'"));
    assert_eq!(versions, [false, false, true, true]);
}

#[test]
fn verbs_name_a_channel_where_their_server_wants_it() {
    let west = Link { channel: "west".into(), heartbeat: None, lacks_public_key: false };
    let said = |dialect, action: &SqlAction| of(dialect, action, &west).unwrap();
    let stop = said(Dialect::MariaDb, &SqlAction::StopReceiver);
    assert_eq!(
        stop,
        "SET GLOBAL rpl_semi_sync_slave_kill_conn_timeout = 1; STOP SLAVE 'west' IO_THREAD"
    );
    let forget = said(Dialect::MariaDb, &SqlAction::ForgetSource);
    assert!(forget.contains("END WHILE; RESET SLAVE 'west' ALL; WHILE RELEASE_LOCK"), "{forget}");
    assert!(said(Dialect::MariaDb, &change(None)).contains("CHANGE MASTER 'west' TO MASTER_HOST"));
    let stop = said(OLDER[1], &SqlAction::StopReceiver);
    assert_eq!(stop, "STOP SLAVE IO_THREAD FOR CHANNEL 'west'");
    let start = of(OLDER[0], &SqlAction::StartReplica, &Link::default());
    assert_eq!(start, Some("START SLAVE".into()));
}

#[test]
fn link_of_a_replica_that_applies_is_changed_without_a_word_about_its_place() {
    let repoint =
        SqlAction::RepointReceiver { host: "h".into(), port: 3306, account: "repl".into() };
    let expected = "CHANGE MASTER TO MASTER_HOST = 'h', MASTER_PORT = 3306, MASTER_USER = 'repl', \
                    MASTER_PASSWORD = 'p', MASTER_HEARTBEAT_PERIOD = 0.500 FOR CHANNEL ''";
    let said = OLDER.map(|older| of(older, &repoint, &link()));
    assert_eq!(said.each_ref().map(Option::as_deref), [None, Some(expected), Some(expected)]);
}

#[test]
fn settings_of_semi_sync_plugins_have_an_old_name_and_others_are_not_said_twice() {
    use conclave_core::model::Setting;
    let today = Dialect::Mysql8 { has_log_status: true };
    let old = |setting| today.by_old_names(&SqlAction::Persist { setting });
    let expected = "SET PERSIST rpl_semi_sync_master_wait_no_slave = ON";
    assert_eq!(old(Setting::WaitNoReplica).as_deref(), Some(expected));
    assert_eq!(old(Setting::SyncBinlog), None);
}

#[test]
fn what_a_server_cannot_do_has_no_statement() {
    let clone = SqlAction::Clone { into: None, host: "h".into(), port: 3306, account: "a".into() };
    let offline = SqlAction::SetOffline { on: true };
    let wait = SqlAction::SetSemiSyncSource { on: true, acks: 1 };
    let persist = SqlAction::Persist { setting: conclave_core::model::Setting::SyncBinlog };
    let can = |dialect| {
        [&clone, &offline, &wait, &persist].map(|action| of(dialect, action, &link()).is_some())
    };
    assert_eq!(can(Dialect::MariaDb), [false, false, true, false]);
    assert_eq!(can(OLDER[0]), [false; 4]);
    assert_eq!(can(OLDER[1]), [false, true, true, false]);
    assert_eq!(can(Dialect::Mysql8 { has_log_status: true }), [true; 4]);
    let read_only = [Dialect::MariaDb, OLDER[0], OLDER[1]]
        .map(|dialect| of(dialect, &SqlAction::SetReadOnly, &link()).unwrap());
    let expected = ["read_only", "read_only", "super_read_only"];
    assert_eq!(read_only, expected.map(|name| format!("SET GLOBAL {name} = ON")));
}

#[test]
fn looks_ask_older_servers_for_what_they_have() {
    let look = |age: Age, plugins| Dialect::Older(age).look(plugins, Wide::InboundAndSeldom);
    for (age, is_later) in [(Age::Five6, false), (Age::Five7, true), (Age::Eight0, true)] {
        let (all, bare) = (look(age, BOTH), look(age, Plugins::default()));
        for word in ["super_read_only", "offline_mode", "performance_schema.replication_connection"]
        {
            assert_eq!(bare.contains(word), is_later, "{word} of {age:?}");
        }
        assert_eq!(all.contains("rpl_semi_sync_master_wait_point"), is_later, "{age:?}");
        assert!(!bare.contains("rpl_semi_sync_master_enabled") && !all.contains("source_wait"));
    }
}

#[test]
fn beginning_of_a_binary_log_of_mariadb_says_what_was_logged_before() {
    let recorded = "*** 1. row ***\nEvent_type: Format_desc\n  Info: Server ver: 10.11.19\n\
                    *** 2. row ***\nEvent_type: Gtid_list\n  Info: [0-1-4,0-2-5]\n";
    assert_eq!(Dialect::MariaDb.previous(&[rows(recorded)]), Ok(set("0-1-4,0-2-5")));
    assert!(Dialect::MariaDb.previous(&[rows("")]).is_err());
}

#[test]
fn binary_log_goes_on_in_a_file_of_a_higher_number() {
    let say = |dialect| of(dialect, &SqlAction::Renumber { from: 2, to: 4 }, &link()).unwrap();
    let newer = |has_log_status| say(Dialect::Mysql8 { has_log_status });
    assert_eq!(newer(true), "RESET BINARY LOGS AND GTIDS TO 4");
    assert_eq!(newer(false), "RESET MASTER TO 4");
    let flush = "FLUSH NO_WRITE_TO_BINLOG BINARY LOGS";
    let wanted =
        [format!("{flush}; {flush}"), format!("{flush}; {flush}"), "RESET MASTER TO 4".into()];
    assert_eq!(OLDER.map(say), wanted);
}

/// No 5.5 was asked: these are the replies of 5.6 without what its manual calls new.
#[test]
fn mysql_5_5_is_neither_asked_nor_told_anything_that_came_with_5_6() {
    let (dialect, none) = (Dialect::Older(Age::Five5), Plugins::default());
    let new = [
        "UUID",
        "server_uuid",
        "Gtid_Set",
        "Auto_Position",
        "Retry_Count",
        "SQL_Delay",
        "Running_State",
        "workers",
    ];
    let old = MYSQL56.lines().filter(|line| new.iter().all(|it| !line.contains(it)));
    let text: String = old.flat_map(|line| [line, "\n"]).collect();
    let facts =
        ServerFacts { gtid_mode: false, ..dialect.facts(&replies(&text), none, None).unwrap() };
    let replica = facts.replica.as_ref().unwrap();
    let stands = GtidSet::before(&replica.source_uuid, &replica.applied_to).unwrap();
    assert_eq!(set(&stands.to_string()), stands, "its source has an identity that can be recorded");
    assert_ne!(replica.source_uuid, facts.uuid);

    let to = replica.applied_to.clone();
    let (host, account, options) = ("h".into(), "repl".into(), Some(LinkOptions::default()));
    let actions = [
        SqlAction::ChangeSource { host, port: 3306, account, options, at: Some(to.clone()) },
        SqlAction::SkipTo { to },
        SqlAction::ApplyRescued { relay_log: "/data/relay".into() },
    ];
    let asked = [
        dialect.look(BOTH, Wide::InboundAndSeldom),
        dialect.ask_places(&facts).unwrap(),
        dialect.ask_settings(),
        dialect.ask_home(),
        dialect.close().into(),
        dialect.list_logs().into(),
    ];
    for sql in actions.iter().map(|it| of(dialect, it, &link()).unwrap()).chain(asked) {
        let new = [
            "@@gtid",
            ".gtid",
            "uuid",
            "basename",
            "AUTO_POSITION",
            "RETRY_COUNT",
            "parallel",
            "mysql.slave",
        ];
        assert!(new.iter().all(|it| !sql.contains(it)), "{sql}");
    }
}
