//! MariaDB 11.8 can crash if a named replication connection is removed during `SHOW ALL SLAVES STATUS`.

use conclave_lab::mariadb;
use mysql_async::prelude::Queryable;

use super::*;

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn mariadb_survives_the_removal_of_named_connections_while_managers_probe_it() {
    let lab = mariadb::up(LabSpec::default()).unwrap();
    write_secrets(&lab);
    let db2 = lab.host("db2").unwrap();
    let process = db2.mysqld_pid().unwrap();
    play(&lab, "connections");
    assert_eq!(db2.mysqld_pid().unwrap(), process);

    let mut idle = db2.session().unwrap();
    idle.sql(STEP_LIMIT, "DO GET_LOCK('conclave_slave_status', 10)").unwrap();
    play(&lab, "one_connection");
    drop(idle);

    // A probe that is refused must not keep the lock, or every later probe would wait for it.
    db2.sql(&format!("REVOKE SLAVE MONITOR, SUPER, BINLOG MONITOR ON *.* FROM {ADMIN_USER}"))
        .unwrap();
    play(&lab, "refused_status");
    lab.down().unwrap();
}

/// One session adds and removes a named connection, while other sessions probe the server without a pause.
pub(super) async fn among_probes(world: &World) {
    let probe = async || {
        let world = World::new();
        loop {
            world.look("db2").await;
        }
    };
    tokio::select! {
        () = add_and_remove(world, 150) => {}
        _ = futures::future::join_all((0..6).map(|_| probe())) => {}
    }
}

pub(super) async fn add_and_remove(world: &World, rounds: u32) {
    let mut session = world.mysql.lock(&place("db2"), token(1, 1, 1), soon_enough()).await.unwrap();
    let add = SqlAction::ChangeSource {
        host: ip("db1").to_string(),
        port: MYSQL_PORT,
        account: repl_user("db2"),
        options: Some(LinkOptions { channel: "west".into(), ..LinkOptions::default() }),
        at: None,
    };
    for _ in 0..rounds {
        session.act(&add, soon_enough()).await.unwrap();
        let facts = session.look(soon_enough()).await.unwrap();
        assert_eq!(replica_of(&facts).options.channel, "west");
        session.act(&SqlAction::ForgetSource, soon_enough()).await.unwrap();
        assert_eq!(session.look(soon_enough()).await.unwrap().replica, None);
    }
}

pub(super) async fn refused_status(world: &World) {
    let db2 = place("db2");
    let mut session = world.mysql.lock(&db2, token(2, 1, 1), soon_enough()).await.unwrap();
    let refusal = session.look(soon_enough()).await.unwrap_err();
    assert!(refusal.to_string().contains("SLAVE MONITOR"), "{refusal}");
    let login = mysql_async::OptsBuilder::default()
        .ip_or_hostname(db2.server.host)
        .user(Some(ADMIN_USER))
        .pass(Some(ADMIN_PASSWORD));
    let mut other = mysql_async::Conn::new(login).await.unwrap();
    // The session still holds the cluster's lock, so its connection is open.
    let free = "SELECT IS_FREE_LOCK('conclave.app1'), IS_FREE_LOCK('conclave_slave_status')";
    assert_eq!(other.query_first(free).await.unwrap(), Some((false, true)));
    drop(session);
}
