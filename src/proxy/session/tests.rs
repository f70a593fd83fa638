//! Drives whole sessions against scripted servers on loopback.

use std::sync::{Arc, Mutex};

use conclave_core::model::{Routing, Writes};
use mysql_common::scramble::scramble_native;
use tokio::{net::TcpListener, sync::mpsc};

use super::*;
use crate::{
    backend::NATIVE,
    protocol::{error_code, handshake::*, put_text},
    route::{Route, tests::answer},
    shared::Settings,
    tls::{self, ToServers},
};

const NONCE: [u8; 20] = [b'n'; 20];
const OK: &[u8] = b"\0\0\0\x02\0\0\0";
const FLAGS: u32 = PROTOCOL_41 | SECURE_CONNECTION | PLUGIN_AUTH | DEPRECATE_EOF;

type Log = Arc<Mutex<Vec<String>>>;

/// A server with one password. Each of its variables has `value`, and `SET` changes nothing.
async fn play(mut wire: Wire, value: &str, log: Log) -> Result<(), Fault> {
    wire.send(
        &Greeting {
            version: "8.4.0".into(),
            id: 1,
            nonce: NONCE.into(),
            capabilities: FLAGS,
            collation: 8,
            status: 2,
            plugin: NATIVE.into(),
        }
        .packet(),
    )
    .await?;
    lock(&log).push("connect".into());
    wire.read(999).await?;
    wire.send(&[&[0xfe], NATIVE, &[0], &NONCE, &[0]].concat()).await?;
    if wire.read(99).await? != scramble_native(&NONCE, b"right").unwrap() {
        lock(&log).push("wrong password".into());
        return wire.send(b"\xff\x15\x04#28000denied").await;
    }
    wire.send(OK).await?;
    loop {
        let sql = String::from_utf8(wire.read(1 << 20).await?.split_off(1)).unwrap();
        let row = match sql.matches("@@session.").count() {
            _ if sql.starts_with("SHOW CREATE USER") => vec![format!(
                "*{}",
                hex::encode_upper(
                    crate::passwords::Secret::Password(b"right".to_vec().into()).native_hash()
                )
            )],
            _ if sql.ends_with("-- crash") => return Ok(()),
            _ if sql.ends_with("-- prepare") => {
                wire.send(&[0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0]).await?;
                continue;
            }
            count if sql.starts_with("SELECT CAST") => {
                [if sql.contains("init_connect") { "" } else { "0" }]
                    .into_iter()
                    .chain(["", "app", "0"])
                    .chain([value].repeat(count))
                    .map(Into::into)
                    .collect()
            }
            _ => {
                lock(&log).extend(sql.starts_with("DO").then(|| sql.trim().to_owned()));
                wire.send(if sql == "BEGIN" { b"\0\0\0\x03\0\0\0" } else { OK }).await?;
                continue;
            }
        };
        wire.queue(&[row.len() as u8]);
        let mut packet = Vec::new();
        for text in row {
            wire.queue(b"column");
            put_text(&mut packet, text.as_bytes());
        }
        wire.queue(&packet);
        wire.send(b"\xfe\0\0\x02\0\0\0").await?;
    }
}

struct Rig(Arc<Shared>);

impl Rig {
    fn new() -> Self {
        let settings = Settings {
            cluster: "app1".into(),
            name: "proxy".into(),
            writer: ([127, 0, 0, 1], 0).into(),
            reader: None,
            http: None,
            certificate: None,
            requires_tls: false,
            relays: false,
            max_connections: 9,
            max_packet: 1 << 20,
            wait: Duration::from_secs(3),
            max_memory: 1 << 20,
            socket: None,
            balancers: Vec::new(),
            allows_stale_moves: false,
            asks_passwords: false,
            state_dir: None,
        };
        let shared =
            Shared::new(settings, tls::to_clients(None).unwrap(), mpsc::unbounded_channel().0);
        let answer = answer(0, "db1", Writes::Open, None);
        *lock(&shared.to_servers) =
            Some(ToServers::of(answer.ssl_mode, "", Default::default()).into());
        shared
            .routes
            .send_replace(Route { routing: Some(answer.routing), ..Route::default() }.into());
        shared.set_valid_until(Instant::now() + Duration::from_secs(999));
        Self(shared.into())
    }

    fn route(&self, change: impl FnOnce(&mut Routing)) {
        self.0.routes.send_modify(|it| change(Arc::make_mut(it).routing.as_mut().unwrap()));
    }

    /// Routes to a new server, and returns its log.
    async fn promote(&self, value: &'static str) -> Log {
        let (listener, log) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), Log::default());
        let (port, written) = (listener.local_addr().unwrap().port(), log.clone());
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(play(Wire::new(stream, Side::Client), value, written.clone()));
            }
        });
        self.route(|it| {
            (it.primary, it.writes) =
                (Some(Listed { name: "db".into(), host: "127.0.0.1".into(), port }), Writes::Open)
        });
        log
    }

    /// A client that has got the server's challenge, and its session's task.
    async fn challenged(&self) -> (Wire, tokio::task::JoinHandle<()>) {
        let ((near, far), shared) = (tokio::io::duplex(CHUNK), self.0.clone());
        let task = tokio::spawn(async move {
            serve(
                &shared,
                (Port::Writer, shared.registry.enter(Port::Writer, 9).unwrap()),
                Box::new(far),
                Peer::Socket,
            )
            .await
        });
        let mut client = Wire::new(near, Side::Server);
        client.read(999).await.unwrap();
        client
            .send(&Login { capabilities: FLAGS, user: "app".into(), ..Login::default() }.packet())
            .await
            .unwrap();
        assert_eq!(client.read(999).await.unwrap()[0], 0xfe);
        (client, task)
    }

    async fn client(&self) -> Wire {
        let (mut client, _) = self.challenged().await;
        client.send(&scramble_native(&NONCE, b"right").unwrap()).await.unwrap();
        assert_eq!(client.read(999).await.unwrap(), OK);
        client
    }
}

/// A driver's own error for a connection that ends without a packet.
const CLOSED: u16 = 2013;

/// The number of the statement's error, or zero.
async fn run(client: &mut Wire, sql: &str) -> u16 {
    client.command(&[&[3], sql.as_bytes()].concat()).await.unwrap();
    client.read(999).await.map_or(CLOSED, |it| error_code(&it))
}

#[tokio::test]
async fn session_moves_only_to_a_server_with_its_values_and_its_rows() {
    for (value, last_loss, error) in
        [("1", None, 0), ("2", None, CLOSED), ("1", Some(Epoch(1)), CLOSED)]
    {
        let rig = Rig::new();
        rig.promote("1").await;
        let mut client = rig.client().await;
        assert_eq!(run(&mut client, "DO 1").await, 0);
        let log = rig.promote(value).await;
        rig.route(|it| it.last_loss = last_loss);
        assert_eq!(run(&mut client, "DO 2").await, error);
        assert_eq!(lock(&log).contains(&"DO 2".into()), error == 0);
    }
}

#[tokio::test]
async fn server_sees_one_whole_login_of_a_client_that_hangs_up() {
    let rig = Rig::new();
    let log = rig.promote("1").await;
    let (client, task) = rig.challenged().await;
    drop(client);
    task.await.unwrap();
    assert_eq!(*lock(&log), ["connect", "wrong password"]);
}

#[tokio::test]
async fn hold_lets_a_command_pass_only_while_a_transaction_is_open() {
    let rig = Rig::new();
    rig.promote("1").await;
    let (mut first, mut second) = (rig.client().await, rig.client().await);
    run(&mut first, "BEGIN").await;
    rig.route(|it| (it.writes, it.hold_ms) = (Writes::Held, 999_000));
    assert_eq!(run(&mut second, "DO 1").await, 0);
    assert_eq!(run(&mut first, "COMMIT").await, 0);
    assert_eq!(run(&mut second, "DO 2").await, CLOSED);
}

#[tokio::test]
async fn large_command_needs_memory_and_a_small_one_does_not() {
    let rig = Rig::new();
    rig.promote("1").await;
    let (mut client, large) = (rig.client().await, format!("DO 1{}", " ".repeat(CHUNK)));
    assert_eq!([run(&mut client, &large).await, run(&mut client, "DO 1").await], [0, 0]);
    let mut all = rig.0.memory.share();
    assert!(all.take(1 << 20, 0));
    assert_eq!([run(&mut client, "DO 1").await, run(&mut client, &large).await], [0, 1041]);
}

#[tokio::test]
async fn texts_of_prepared_statements_take_half_of_the_memory_at_most() {
    let rig = Rig::new();
    rig.promote("1").await;
    let (mut client, prepare) =
        (rig.client().await, format!("\x16DO 1{}-- prepare", " ".repeat(20_000)));
    for _ in 0..60 {
        client.command(prepare.as_bytes()).await.unwrap();
        assert_eq!(client.read(999).await.unwrap()[0], 0);
    }
    assert!(!rig.0.memory.share().take(600_000, 0));
    assert!(rig.0.memory.share().take(500_000, 0));
}

#[tokio::test]
async fn readers_avoid_a_failed_replica_while_another_one_is_left() {
    let (rig, both) = (Rig::new(), ["db2", "db3"].map(crate::route::tests::server));
    rig.route(|it| it.readers = both.to_vec());
    let next = || rig.0.target(&rig.0.routes.borrow(), Port::Reader).unwrap().name.to_string();
    assert!(rig.0.servers.avoid(&both[0], &both));
    assert_eq!([next(), next()], ["db3", "db3"]);
    assert!(!rig.0.servers.avoid(&both[1], &both));
    assert_eq!([next(), next()], ["db2", "db3"]);
}

#[tokio::test]
async fn kill_with_the_id_of_a_connection_on_another_server_is_refused() {
    let rig = Rig::new();
    rig.promote("1").await;
    let reader = rig.0.registry.enter(Port::Reader, 9).unwrap();
    reader.connect(Some((crate::route::tests::server("db2"), 7)));
    reader.tell_id();
    let mut client = rig.client().await;
    assert_eq!(
        [run(&mut client, "KILL QUERY 7").await, run(&mut client, "KILL QUERY 8").await],
        [1094, 0]
    );
}

#[tokio::test]
async fn held_command_of_a_client_that_has_quit_is_not_sent() {
    let rig = Rig::new();
    let log = rig.promote("1").await;
    let mut client = rig.client().await;
    rig.route(|it| it.writes = Writes::Closed);
    client.command(b"\x03DO 1").await.unwrap();
    client.command(b"\x01").await.unwrap();
    drop(client);
    // The session runs on this thread, and has nothing to wait for.
    for _ in 0..100 {
        tokio::task::yield_now().await;
    }
    assert!(rig.0.registry.is_empty());
    assert!(!lock(&log).contains(&"DO 1".into()));
}

#[tokio::test]
async fn lost_server_ends_the_connection_without_a_packet_unless_a_write_is_in_doubt() {
    let rig = Rig::new();
    rig.promote("1").await;
    for (first, sql, error) in [
        ("DO 1", "SELECT 1", CLOSED),
        ("DO 1", "DELETE FROM t", 1158),
        ("DO 1", "SELECT * FROM maybe_a_view", 1158),
        ("BEGIN", "SELECT 1", CLOSED),
        ("BEGIN", "COMMIT", 1158),
    ] {
        let mut client = rig.client().await;
        run(&mut client, first).await;
        assert_eq!(run(&mut client, &format!("{sql} -- crash")).await, error, "{first}; {sql}");
    }
}

#[tokio::test]
async fn session_does_not_outlive_a_lock_that_its_client_still_counts_on() {
    for (sql, error) in [
        ("DO 1", 0),
        ("DO GET_LOCK('a', 0)", CLOSED),
        ("DO GET_LOCK('a', 0), RELEASE_LOCK('b')", CLOSED),
        ("CALL p()", CLOSED),
        ("SELECT claim()", CLOSED),
        ("UPDATE t SET a = 1", CLOSED),
    ] {
        let rig = Rig::new();
        rig.promote("1").await;
        let (mut holder, mut worker) = (rig.client().await, rig.client().await);
        run(&mut holder, sql).await;
        rig.promote("1").await;
        assert_eq!(run(&mut worker, "DO 2").await, error);
    }
}

#[tokio::test]
async fn idle_session_leaves_the_primary_before_the_hold_and_returns_for_a_command() {
    let rig = Rig::new();
    let log = rig.promote("1").await;
    let mut client = rig.client().await;
    tokio::time::sleep(2 * preparing::RESTING).await;
    let left = rig.0.registry.settled.notified();
    rig.route(|it| it.prepares = true);
    assert!(!rig.0.registry.is_prepared(Epoch(0)));
    timeout(READ, left).await.unwrap();
    assert!(rig.0.registry.is_prepared(Epoch(0)) && rig.0.registry.is_settled());
    assert_eq!(run(&mut client, "DO 1").await, 0);
    assert_eq!(*lock(&log), ["connect", "connect", "DO 1"]);
}

#[tokio::test]
async fn first_login_ends_when_the_managers_replace_its_server() {
    let rig = Rig::new();
    rig.promote("1").await;
    let (mut client, _) = rig.challenged().await;
    rig.promote("1").await;
    assert_eq!(error_code(&client.read(999).await.unwrap()), 1158);
}
