//! Probes and statements that reuse the replies of an earlier probe.

use conclave::adapters::mysql::TlsSettings;
use conclave_core::model::{Boot, Setting};
use mysql_async::prelude::Queryable;

use super::*;

/// A brief probe has the same replication state as a whole one, and does not take the sessions from a later whole one.
pub(super) async fn brief_probes(world: &World) {
    let mut session = world.mysql.lock(&place("db2"), token(1, 1, 1), soon_enough()).await.unwrap();
    for _ in 0..2 {
        session.act(&SqlAction::StartApplier, soon_enough()).await.unwrap();
        let mut brief = session.glimpse(soon_enough()).await.unwrap();
        let whole = session.look(soon_enough()).await.unwrap();
        assert!(brief.inbound.is_none() && whole.inbound.is_some());
        brief.replica.as_mut().unwrap().heartbeats = replica_of(&whole).heartbeats;
        assert_eq!((brief.replica, brief.semi_sync), (whole.replica, whole.semi_sync));
    }
}

/// A step that sends no probe of its own still keeps the channel's options.
pub(super) async fn repoint_without_a_probe(world: &World) {
    let lock = async |seq| world.mysql.lock(&place("db2"), token(1, 1, seq), soon_enough()).await;
    let mut first = lock(2).await.unwrap();
    first.act(&SqlAction::StopReceiver, soon_enough()).await.unwrap();
    let before = first.glimpse(soon_enough()).await.unwrap();
    drop(first);
    let mut second = lock(3).await.unwrap();
    let (host, account) = (ip("db1").to_string(), repl_user("db2"));
    let repoint = SqlAction::RepointReceiver { host, port: MYSQL_PORT, account };
    second.act(&repoint, soon_enough()).await.unwrap();
    second.act(&SqlAction::StartReplica, soon_enough()).await.unwrap();
    world.until("db2", |facts| replica_of(facts).receiver == Receiver::On).await;
    let after = second.look(soon_enough()).await.unwrap();
    assert_eq!(replica_of(&after).options, replica_of(&before).options);
}

/// A brief probe notices that another connection has replaced the channel by one with another name.
pub(super) async fn replaced_channel(world: &World) {
    let (db2, other) = (place("db2"), World::new());
    let mut session = other.mysql.lock(&db2, token(9, 1, 1), soon_enough()).await.unwrap();
    for channel in ["east", "west"] {
        if session.look(soon_enough()).await.unwrap().replica.is_some() {
            session.act(&SqlAction::StopReplica, soon_enough()).await.unwrap();
            session.act(&SqlAction::ForgetSource, soon_enough()).await.unwrap();
        }
        let add = SqlAction::ChangeSource {
            host: ip("db1").to_string(),
            port: MYSQL_PORT,
            account: repl_user("db2"),
            options: Some(LinkOptions { channel: channel.into(), ..LinkOptions::default() }),
            at: None,
        };
        session.act(&add, soon_enough()).await.unwrap();
        let facts = world.mysql.glimpse(&db2, soon_enough()).await.unwrap();
        assert_eq!(replica_of(&facts).options.channel, channel);
    }
}

/// A probe shows a persisted setting at once, also over another connection than the statement's.
pub(super) async fn persisted_setting(world: &World) {
    let db1 = place("db1");
    world.mysql.stand_by(&db1, soon_enough()).await.unwrap();
    assert_eq!(world.look("db1").await.boot, Boot::Unknown);
    let mut session = world.mysql.lock(&db1, token(1, 1, 1), soon_enough()).await.unwrap();
    let persist = SqlAction::Persist { setting: Setting::BootReadOnly };
    session.act(&persist, soon_enough()).await.unwrap();
    assert_eq!(world.look("db1").await.boot, Boot::ReadOnly);
    assert_eq!(session.look(soon_enough()).await.unwrap().boot, Boot::ReadOnly);
}

/// Once a probe has shown an operator's change, a probe over an older connection shows it too.
/// With `is_reloaded`, the older connection is from before a reload of the secrets.
pub(super) async fn changed_setting(world: &World, is_reloaded: bool) {
    let db2 = place("db2");
    let mut session = world.mysql.lock(&db2, token(1, 1, 1), soon_enough()).await.unwrap();
    let before = session.look(soon_enough()).await.unwrap().settings.purges_relay_logs;
    if is_reloaded {
        let settings = TlsSettings { usual: MysqlTls::default(), clusters: Default::default() };
        world.mysql.reload(&settings).unwrap();
    }
    let mut operator = connect_as_operator(&db2).await;
    operator.query_drop(format!("SET GLOBAL relay_log_purge = {}", !before)).await.unwrap();
    // The session holds the only open connection, so this probe opens a new one.
    assert_eq!(world.look("db2").await.settings.purges_relay_logs, !before);
    assert_eq!(session.look(soon_enough()).await.unwrap().settings.purges_relay_logs, !before);
    operator.query_drop(format!("SET GLOBAL relay_log_purge = {before}")).await.unwrap();
}

/// A connection that was denied the start-up settings does not show another connection's reply, which would expire.
/// [`persisted_setting`] has run before.
pub(super) async fn denied_settings() {
    const ACCOUNT: &str = "few_privileges";
    let db1 = Place { admin_account: ACCOUNT.into(), ..place("db1") };
    let mut operator = connect_as_operator(&db1).await;
    let create = format!(
        "SET sql_log_bin = OFF; CREATE USER {ACCOUNT} IDENTIFIED BY '{ADMIN_PASSWORD}'; \
         GRANT PROCESS, REPLICATION CLIENT ON *.* TO {ACCOUNT}; \
         GRANT SELECT ON performance_schema.* TO {ACCOUNT}"
    );
    operator.query_drop(create).await.unwrap();
    let secrets = Arc::new(Secrets::of_account(ACCOUNT, ADMIN_PASSWORD.into()));
    let mysql = MysqlPort::new(secrets, &MysqlPortOptions::default()).unwrap();
    let mut session = mysql.attend(&db1, soon_enough()).await.unwrap();
    assert_eq!(session.look(soon_enough()).await.unwrap().boot, Boot::Unknown);
    operator.query_drop(format!("GRANT SELECT ON *.* TO {ACCOUNT}")).await.unwrap();
    // The session holds the only open connection, so this probe opens a new one.
    assert_eq!(mysql.look(&db1, soon_enough()).await.unwrap().boot, Boot::ReadOnly);
    assert_eq!(session.look(soon_enough()).await.unwrap().boot, Boot::Unknown);
    operator.query_drop(format!("DROP USER {ACCOUNT}")).await.unwrap();
}

async fn connect_as_operator(place: &Place) -> mysql_async::Conn {
    let login = mysql_async::OptsBuilder::default()
        .ip_or_hostname(place.server.host.as_str())
        .user(Some(ADMIN_USER))
        .pass(Some(ADMIN_PASSWORD));
    mysql_async::Conn::new(login).await.unwrap()
}
