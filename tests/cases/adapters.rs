//! Do the adapters do to real servers and hosts what the core asks of them?
//!
//! The adapters run inside a manager's host, so this binary starts itself there: [`inside`] plays
//! the scene named in its environment, while the test outside brings faults.

mod connections;
mod succession;
mod sweep;

use std::{
    net::Ipv4Addr,
    os::unix::fs::OpenOptionsExt,
    path::Path,
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use conclave::{
    adapters::{
        mysql::{MysqlPort, MysqlPortOptions, MysqlTls, PingOutcome, Pinger},
        secrets::Secrets,
        ssh::{SshPort, SshPortOptions},
    },
    clock::SystemClock,
};
use conclave_core::{
    model::{
        Applier, Epoch, LinkOptions, ManagerId, Mono, PingType, PromotionRule, Receiver,
        ReplicaFacts, SemiSync, ServerDefinition, ServerFacts, SshTarget, StepId, Term, Token, Vip,
    },
    ports::{
        Certainty, Mysql, Place, PortError, Remote, RemoteCommand, Session, SqlAction, Trouble,
    },
};
use conclave_lab::{
    ADMIN_PASSWORD, ADMIN_USER, Lab, LabSpec, MYSQL_PORT, REPL_PASSWORD, WRITER_VIP, repl_user,
};

use super::stand;

pub const SCENE: &str = "CONCLAVE_TEST_SCENE";
const SECRETS: &str = "CONCLAVE_TEST_SECRETS";
/// Names the release of MySQL, if it is not the newest.
const RELEASE: &str = "CONCLAVE_LAB_MYSQL";
/// A scene creates this file beside the secrets to ask for its fault. The test removes it after the fault.
const FAULT_REQUEST: &str = "fault-request";
const STEP_LIMIT: Duration = Duration::from_secs(10);
/// Stops the processes of sshd's sessions for a second. sshd goes on answering new logins.
const PAUSE_SESSIONS: &str = r#"children() { grep -ls "^PPid:\s*$1$" /proc/[0-9]*/status | cut -d/ -f3; }
    sessions=$(for pid in $(children "$(cat /run/sshd.pid)"); do echo "$pid"; children "$pid"; done)
    [ -n "$sessions" ]
    kill -STOP $sessions || true
    setsid -f sh -c 'sleep 1; kill -CONT "$@"' sh $sessions </dev/null >/dev/null 2>&1"#;

// ---- Outside: the tests ------------------------------------------------------------------

#[test]
fn every_look_and_act_works_on_a_real_source_and_replicas() {
    let lab = Lab::up_replicated(LabSpec::default()).unwrap();
    write_secrets(&lab);
    play(&lab, "looks");
    play(&lab, "brief_probes");
    play(&lab, "persisted_setting");
    play(&lab, "denied_settings");
    play(&lab, "changed_setting");
    play(&lab, "changed_setting_after_a_reload");
    play(&lab, "repoint_without_a_probe");
    play(&lab, "acts");
    play(&lab, "waits");
    play(&lab, "locks");
    play(&lab, "marks");
    play(&lab, "logins");
    play(&lab, "pings");
    play(&lab, "replaced_channel");
    let db3 = lab.host("db3").unwrap();
    db3.sql("STOP REPLICA; SET GLOBAL read_only = OFF").unwrap();
    db3.sql("UNINSTALL PLUGIN rpl_semi_sync_source").unwrap();
    play(&lab, "one_plugin");
    db3.sql("UNINSTALL PLUGIN rpl_semi_sync_replica").unwrap();
    play(&lab, "no_plugin");
    lab.down().unwrap();
}

#[test]
fn pings_and_looks_tell_a_dead_process_from_a_silent_one() {
    let lab = Lab::up_replicated(LabSpec::default()).unwrap();
    write_secrets(&lab);
    let (db2, db3) = (lab.host("db2").unwrap(), lab.host("db3").unwrap());
    play_with_fault(&lab, "until_refused", || db2.kill_mysqld().unwrap());
    play(&lab, "refused");
    play_with_fault(&lab, "until_silent", || db3.stop_mysqld().unwrap());
    play(&lab, "silent");
    db3.cont_mysqld().unwrap();
    lab.down().unwrap();
}

#[test]
fn commands_on_hosts_are_carried_out_by_the_newest_actor_only() {
    let lab = Lab::up_replicated(LabSpec::default()).unwrap();
    write_secrets(&lab);
    play(&lab, "host_keys");
    play(&lab, "vips");
    assert!(!lab.host("db1").unwrap().has_address(WRITER_VIP).unwrap());
    play(&lab, "fence");
    // Dead is enough for a fence; the host's service manager still has to see it.
    let db1 = lab.host("db1").unwrap();
    let begun = Instant::now();
    while db1.mysqld_pid().unwrap().is_some() {
        assert!(begun.elapsed() < STEP_LIMIT, "mysqld of db1 still runs");
        thread::sleep(Duration::from_millis(10));
    }
    assert!(lab.host("db2").unwrap().mysqld_pid().unwrap().is_some());
    let db3 = lab.host("db3").unwrap();
    play_with_fault(&lab, "standing_session_to_a_dead_host", || db3.power_off().unwrap());
    play_with_fault(&lab, "slow_session_without_a_key", || {
        std::fs::write(lab.ssh_key().with_extension("pub"), "").unwrap();
        let paused = lab.host("db2").unwrap().run("sh", &["-ec", PAUSE_SESSIONS], b"").unwrap();
        assert!(paused.status.success(), "{paused:?}");
    });
    lab.down().unwrap();
}

#[test]
fn failed_or_hung_query_of_an_audit_is_never_an_answer() {
    let lab = Lab::up_replicated(LabSpec::default()).unwrap();
    write_secrets(&lab);
    play(&lab, "sweep");
    lab.down().unwrap();
}

/// Plays a scene, and injects the fault when the scene calls [`fault`].
fn play_with_fault(lab: &Lab, scene: &str, inject: impl FnOnce()) {
    let request = lab.root().join(FAULT_REQUEST);
    thread::scope(|scope| {
        let playing = scope.spawn(|| play(lab, scene));
        stand::wait("the scene to ask for its fault", || request.exists() || playing.is_finished());
        inject();
        std::fs::remove_file(&request).expect("the scene has asked for its fault");
    });
}

/// Plays a scene inside the first manager's host.
fn play(lab: &Lab, scene: &str) {
    let exe = std::env::current_exe().unwrap();
    let (scene_is, secrets_are) =
        (format!("{SCENE}={scene}"), format!("{SECRETS}={}", secrets_file(lab).display()));
    let release_is = format!("{RELEASE}={}", std::env::var(RELEASE).unwrap_or_default());
    let args = [
        scene_is.as_str(),
        &release_is,
        &secrets_are,
        "RUST_BACKTRACE=0",
        exe.to_str().unwrap(),
        "--exact",
        "cases::adapters::inside",
        "--ignored",
        "--nocapture",
    ];
    let output = lab.host("m1").unwrap().run("env", &args, b"").unwrap();
    let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success(), "scene {scene}:\n{said}");
    assert!(said.contains("1 passed"), "scene {scene} was not played:\n{said}");
}

fn secrets_file(lab: &Lab) -> std::path::PathBuf {
    lab.root().join("secrets.toml")
}

fn write_secrets(lab: &Lab) {
    use std::io::Write;
    let mut text = format!("[mysql.{ADMIN_USER}]\npassword = {ADMIN_PASSWORD:?}\n");
    for server in ["db1", "db2", "db3"] {
        let user = repl_user(server);
        text += &format!("[cluster.app1.mysql.{user}]\npassword = {REPL_PASSWORD:?}\n");
    }
    text += &format!("[cluster.wrong.mysql.{ADMIN_USER}]\npassword = \"not this one\"\n");
    text +=
        &format!("[ssh]\nkey_file = {:?}\nknown_hosts = {:?}\n", lab.ssh_key(), lab.known_hosts());
    let mut options = std::fs::OpenOptions::new();
    let file = options.write(true).create(true).truncate(true).mode(0o600).open(secrets_file(lab));
    file.unwrap().write_all(text.as_bytes()).unwrap();
}

// ---- Inside: the scenes ------------------------------------------------------------------

#[test]
#[ignore = "played by the other tests, inside a host"]
fn inside() {
    let scene = std::env::var(SCENE).unwrap();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(async {
        if scene == super::login::NAME {
            return super::login::play().await;
        }
        let world = World::new();
        match scene.as_str() {
            "looks" => looks(&world).await,
            "brief_probes" => succession::brief_probes(&world).await,
            "persisted_setting" => succession::persisted_setting(&world).await,
            "denied_settings" => succession::denied_settings().await,
            "changed_setting" => succession::changed_setting(&world, false).await,
            "changed_setting_after_a_reload" => succession::changed_setting(&world, true).await,
            "repoint_without_a_probe" => succession::repoint_without_a_probe(&world).await,
            "replaced_channel" => succession::replaced_channel(&world).await,
            "sweep" => sweep::each_query(&world).await,
            "acts" => acts(&world).await,
            "waits" => waits(&world).await,
            "locks" => locks(&world).await,
            "marks" => marks(&world).await,
            "logins" => logins(&world).await,
            "pings" => pings(&world).await,
            "connections" => connections::among_probes(&world).await,
            "one_connection" => connections::add_and_remove(&world, 1).await,
            "refused_status" => connections::refused_status(&world).await,
            "one_plugin" => one_plugin(&world).await,
            "no_plugin" => no_plugin(&world).await,
            "until_refused" => until_refused(&world).await,
            "refused" => refused(&world).await,
            "until_silent" => until_silent(&world).await,
            "silent" => silent(&world).await,
            "host_keys" => host_keys(&world).await,
            "vips" => vips(&world).await,
            "fence" => fence(&world).await,
            "standing_session_to_a_dead_host" => standing_session_to_a_dead_host(&world).await,
            "slow_session_without_a_key" => slow_session_without_a_key(&world).await,
            other => panic!("no scene {other:?}"),
        }
    });
}

struct World {
    secrets: Arc<Secrets>,
    mysql: MysqlPort,
    ssh: SshPort,
}

impl World {
    fn new() -> Self {
        let path = std::env::var(SECRETS).unwrap();
        let secrets = Arc::new(Secrets::load(Some(Path::new(&path))).unwrap());
        let mysql = MysqlPort::new(secrets.clone(), &MysqlPortOptions::default()).unwrap();
        let ssh = SshPort::new(secrets.clone(), &SshPortOptions::default());
        Self { secrets, mysql, ssh }
    }

    async fn look(&self, server: &str) -> ServerFacts {
        self.mysql.look(&place(server), soon_enough()).await.unwrap()
    }

    async fn until(&self, server: &str, goal: impl Fn(&ServerFacts) -> bool) -> ServerFacts {
        let begun = Instant::now();
        loop {
            let facts = self.look(server).await;
            if goal(&facts) {
                return facts;
            }
            assert!(begun.elapsed() < STEP_LIMIT, "{server} does not get there: {facts:#?}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    async fn on_host(
        &self,
        server: &str,
        token: Token,
        command: RemoteCommand,
    ) -> Result<String, PortError> {
        self.ssh.run(&place(server), token, &command, soon_enough()).await
    }
}

fn ip(server: &str) -> Ipv4Addr {
    LabSpec::default().place(server).unwrap().ip()
}

fn place(server: &str) -> Place {
    let host = ip(server).to_string();
    Place {
        cluster: "app1".into(),
        admin_account: ADMIN_USER.into(),
        server: ServerDefinition {
            name: server.into(),
            host: host.clone(),
            port: MYSQL_PORT,
            rack: "r".into(),
            promotion: PromotionRule::Allow,
            acker: true,
            replication_account: repl_user(server),
            ssh: Some(SshTarget { host, port: 22, user: "root".into() }),
            data_dir: "/srv/data".into(),
            log_bin: None,
            service: None,
            script_host: None,
            pid_file: None,
            may_lag: false,
            may_be_left_behind: false,
            admin_account: None,
        },
    }
}

fn token(epoch: u64, term: u64, seq: u64) -> Token {
    Token { epoch: Epoch(epoch), term: Term(term), seq }
}

fn soon_enough() -> Mono {
    SystemClock.after(STEP_LIMIT)
}

fn within(millis: u64) -> Mono {
    SystemClock.after(Duration::from_millis(millis))
}

/// Makes a call that gets no answer. It must end at its deadline, neither before nor after. The
/// order of two timers decides, so a slow machine does not change the result.
async fn to_deadline<T>(millis: u64, call: impl AsyncFnOnce(Mono) -> T) -> T {
    let deadline = within(millis);
    let overdue = tokio::time::sleep(Duration::from_millis(millis + 200));
    let ended = tokio::select! {
        biased;
        ended = call(deadline) => ended,
        () = overdue => panic!("the call outlasted its deadline of {millis} ms"),
    };
    assert_eq!(SystemClock.left(deadline), Duration::ZERO, "the call ended before its deadline");
    ended
}

fn replica_of(facts: &ServerFacts) -> &ReplicaFacts {
    facts.replica.as_ref().unwrap()
}

async fn looks(world: &World) {
    let (db1, db2) = (world.look("db1").await, world.look("db2").await);
    let release = std::env::var(RELEASE).ok().filter(|it| !it.is_empty()).unwrap_or("9".into());
    assert!(db1.version.starts_with(&format!("{release}.")), "{}", db1.version);
    assert_eq!((db1.server_id, db2.server_id, db1.uuid.len()), (1, 2, 36));
    assert!(db1.gtid_mode && db1.log_bin && db1.log_replica_updates);
    assert_eq!((db1.sync_binlog, db1.flush_log, db1.sync_relay_log), (1, 1, 1));
    assert!(!db1.read_only && !db1.super_read_only && !db1.offline && db1.is_writable());
    assert!(db2.read_only && db2.super_read_only && !db2.is_writable());
    let source = SemiSync {
        has_source: true,
        has_replica: true,
        source_enabled: true,
        clients: 2,
        acks: 1,
        timeout_ms: 4_294_967_295,
        after_sync: true,
        wait_no_replica: true,
        connected: Some([db2.uuid.clone(), world.look("db3").await.uuid].into()),
        ..SemiSync::default()
    };
    assert_eq!((db1.semi_sync, db1.replica), (Some(source), None));
    let semi_sync = db2.semi_sync.clone().unwrap();
    assert!(semi_sync.replica_enabled && semi_sync.replica_active && !semi_sync.source_enabled);
    let replica = replica_of(&db2);
    let wanted = ReplicaFacts {
        account: "repl_db2".into(),
        source_host: ip("db1").to_string(),
        source_port: MYSQL_PORT,
        source_uuid: db1.uuid,
        receiver: Receiver::On,
        receiver_error: None,
        applier: Applier::On,
        retrieved: replica.retrieved.clone(),
        read_to: replica.read_to.clone(),
        applied_to: replica.applied_to.clone(),
        is_untold: false,
        lag_seconds: Some(0),
        delay_seconds: 0,
        until: None,
        heartbeats: replica.heartbeats,
        auto_position: true,
        filters: String::new(),
        options: LinkOptions {
            tls: replica.options.tls,
            retry_count: 100_000,
            ..LinkOptions::default()
        },
    };
    assert_eq!(*replica, wanted);
    let before = replica.heartbeats;
    world.until("db2", |facts| replica_of(facts).heartbeats >= before + 2).await;
}

async fn acts(world: &World) {
    let db3 = place("db3");
    let mut session = world.mysql.lock(&db3, token(1, 1, 1), soon_enough()).await.unwrap();
    let mut act = async |action: SqlAction| {
        session.act(&action, soon_enough()).await.unwrap();
        session.look(soon_enough()).await.unwrap()
    };
    let facts = act(SqlAction::StopReceiver).await;
    assert_eq!(replica_of(&facts).receiver, Receiver::Off);
    assert_eq!(replica_of(&facts).applier, Applier::On);
    let facts = act(SqlAction::StartReceiver).await;
    assert_ne!(replica_of(&facts).receiver, Receiver::Off);
    let facts = act(SqlAction::StopReplica).await;
    assert_eq!(
        (&replica_of(&facts).receiver, &replica_of(&facts).applier),
        (&Receiver::Off, &Applier::Off)
    );
    assert!(facts.is_receiver_off());
    let facts = act(SqlAction::StartApplier).await;
    assert_eq!(
        (&replica_of(&facts).receiver, &replica_of(&facts).applier),
        (&Receiver::Off, &Applier::On)
    );
    act(SqlAction::StopReplica).await;
    assert_eq!(act(SqlAction::ForgetSource).await.replica, None);

    // A link of its own, with nothing at its default, and then another source for it.
    let options = LinkOptions {
        tls: true,
        tls_verify: true,
        tls_ca: "/no/such/ca.pem".into(),
        security: LinkOptions::security_of(
            [
                "/no/folder",
                "/no/cert",
                "/no/key",
                "ECDHE-RSA-AES128-GCM-SHA256",
                "/no/crl",
                "/no/crls",
                "TLSv1.3",
                "/no/public",
                "TLS_AES_128_GCM_SHA256",
            ]
            .map(str::to_owned),
        ),
        get_public_key: false,
        connect_retry_s: 7,
        retry_count: 77,
        heartbeat_ms: 730,
        channel: "west".into(),
    };
    let change = |to: &str, options: Option<LinkOptions>| SqlAction::ChangeSource {
        host: ip(to).to_string(),
        port: MYSQL_PORT,
        account: repl_user("db3"),
        options,
        at: None,
    };
    let facts = act(change("db2", Some(options.clone()))).await;
    assert_eq!(replica_of(&facts).options, options);
    let facts = act(change("db1", None)).await;
    assert_eq!(replica_of(&facts).options, options);
    assert_eq!(replica_of(&facts).source_host, ip("db1").to_string());
    assert!(replica_of(&facts).auto_position);
    assert_eq!(act(SqlAction::ForgetSource).await.replica, None);

    // A link that works shows that the password got through.
    act(change("db1", Some(LinkOptions::default()))).await;
    act(SqlAction::StartReplica).await;
    world.until("db3", |facts| replica_of(facts).receiver == Receiver::On).await;

    let semi_sync = |facts: ServerFacts| facts.semi_sync.unwrap();
    assert!(!semi_sync(act(SqlAction::SetSemiSyncReplica { on: false }).await).replica_enabled);
    assert!(semi_sync(act(SqlAction::SetSemiSyncReplica { on: true }).await).replica_enabled);
    let seen = semi_sync(act(SqlAction::SetSemiSyncSource { on: true, acks: 2 }).await);
    assert_eq!((seen.source_enabled, seen.acks), (true, 2));
    let seen = semi_sync(act(SqlAction::SetSemiSyncSource { on: true, acks: 1 }).await);
    assert_eq!((seen.source_enabled, seen.acks), (true, 1));
    let seen = semi_sync(act(SqlAction::SetSemiSyncSource { on: false, acks: 5 }).await);
    assert_eq!((seen.source_enabled, seen.acks), (false, 1));
    assert!(act(SqlAction::SetOffline { on: true }).await.offline);
    assert!(!act(SqlAction::SetOffline { on: false }).await.offline);
    let facts = act(SqlAction::SetWritable).await;
    assert_eq!((facts.read_only, facts.super_read_only), (false, false));
    let facts = act(SqlAction::SetReadOnly).await;
    assert_eq!((facts.read_only, facts.super_read_only), (true, true));
    // The receiver tells the source of semi-sync when it connects.
    act(SqlAction::StopReplica).await;
    act(SqlAction::StartReplica).await;
    world.until("db1", |facts| facts.semi_sync.as_ref().unwrap().clients == 2).await;
    act(SqlAction::StartReplica).await;
}

fn marker(seq: u64) -> SqlAction {
    SqlAction::WriteMarker { step: StepId { epoch: Epoch(1), seq } }
}

async fn waits(world: &World) {
    let lock = async |server: &str| {
        world.mysql.lock(&place(server), token(1, 1, 2), soon_enough()).await.unwrap()
    };
    let (mut db1, mut db2, mut db3) = (lock("db1").await, lock("db2").await, lock("db3").await);
    db1.act(&marker(1), soon_enough()).await.unwrap();
    let before = world.look("db1").await.executed;
    db1.act(&marker(2), soon_enough()).await.unwrap();
    let after = world.look("db1").await.executed;
    assert_eq!(after.minus(&before).count(), 1);

    // The marker replicates, so a read-only server does not take one of its own.
    let error = db2.act(&marker(3), soon_enough()).await.unwrap_err();
    assert_eq!((error.trouble, error.certainty), (Trouble::Answered, Certainty::NotDone));

    // Without acknowledgements it waits, nobody knows, and the session with the lock goes on.
    for replica in [&mut db2, &mut db3] {
        replica.act(&SqlAction::StopReceiver, soon_enough()).await.unwrap();
    }
    for seq in [4, 5] {
        let error = to_deadline(300, async |by| db1.act(&marker(seq), by).await).await.unwrap_err();
        assert_eq!((error.trouble, error.certainty), (Trouble::Silent, Certainty::Unknown));
    }
    db1.look(soon_enough()).await.unwrap();
    for replica in [&mut db2, &mut db3] {
        replica.act(&SqlAction::StartReceiver, soon_enough()).await.unwrap();
    }
    world.until("db1", |facts| facts.semi_sync.as_ref().unwrap().waiting == 0).await;
    world.until("db1", |facts| facts.semi_sync.as_ref().unwrap().clients == 2).await;
}

async fn locks(world: &World) {
    let db2 = place("db2");
    let lock = async |token| world.mysql.lock(&db2, token, soon_enough()).await;
    let mut first = lock(token(1, 1, 9)).await.unwrap();
    first.look(soon_enough()).await.unwrap();
    let mut second = lock(token(1, 2, 1)).await.unwrap();
    let error = first.act(&SqlAction::StartReceiver, soon_enough()).await.unwrap_err();
    assert_ne!(error.trouble, Trouble::Answered, "{error}");
    let error = lock(token(1, 1, 10)).await.err().unwrap();
    assert_eq!((error.trouble, error.certainty), (Trouble::Superseded, Certainty::NotDone));
    assert!(error.why.contains("epoch 1 term 2"), "{error}");
    second.look(soon_enough()).await.unwrap();
    // Its own former session is no rival, a greater epoch with a lower term is newer, and tokens
    // too large to be shown still kill and get killed.
    let third = lock(token(1, 2, 2)).await.unwrap();
    let fourth = lock(token(2, 1, 1)).await.unwrap();
    let fifth = lock(token(1 << 40, 1, 1)).await.unwrap();
    let sixth = lock(token(3, 1, 1)).await.unwrap();
    drop((second, third, fourth, fifth, sixth));
    // Dropped means free.
    lock(token(0, 0, 0)).await.expect("the oldest token gets a free lock");
}

async fn marks(world: &World) {
    // The other scenes act in the first generation.
    let place = |name| Place { cluster: "taken".into(), ..place(name) };
    let (db1, db2) = (place("db1"), place("db2"));
    assert_eq!(world.mysql.claimed(&db2, soon_enough()).await, Ok(None));
    let first = token(2_000_000, 7, 0);
    world.mysql.claim(&db1, first, "b7", soon_enough()).await.unwrap();
    let begun = Instant::now();
    while world.mysql.claimed(&db2, soon_enough()).await.unwrap().is_none() {
        assert!(begun.elapsed() < STEP_LIMIT, "the mark is not replicated");
    }
    for at in [&db1, &db2] {
        let error =
            world.mysql.lock(at, token(1_999_999, 9, 9), soon_enough()).await.err().unwrap();
        assert_eq!((error.trouble, error.certainty), (Trouble::Superseded, Certainty::NotDone));
        assert!(error.why.contains("group b7, which has taken over the cluster"), "{error}");
        world.mysql.lock(at, token(2_000_000, 7, 1), soon_enough()).await.unwrap();
    }
    let late = world.mysql.claim(&db1, token(2_000_000, 8, 0), "c8", soon_enough()).await;
    let error = late.unwrap_err();
    assert_eq!(error.trouble, Trouble::Superseded, "{error}");
    assert!(error.why.contains("another group took over the cluster first"), "{error}");
}

async fn logins(world: &World) {
    let look = async |place: &Place| world.mysql.look(place, soon_enough()).await.unwrap_err();
    let wrong = Place { cluster: "wrong".into(), ..place("db1") };
    let error = look(&wrong).await;
    assert_eq!((error.trouble, error.certainty), (Trouble::Denied, Certainty::NotDone));
    assert!(error.why.contains("1045") && !error.why.contains("not this one"), "{error}");
    let nobody = Place { admin_account: "nobody".into(), ..place("db1") };
    let error = look(&nobody).await;
    assert_eq!(error.trouble, Trouble::Local);
    assert!(error.why.contains("[mysql.nobody]"), "{error}");
    let mut elsewhere = place("db1");
    elsewhere.server.port = 1;
    assert_eq!(look(&elsewhere).await.trouble, Trouble::Refused);

    // In plain text it works as well; the server's own certificate satisfies nobody.
    let plain = MysqlPortOptions { tls: MysqlTls::Off };
    let plain = MysqlPort::new(world.secrets.clone(), &plain).unwrap();
    plain.look(&place("db1"), soon_enough()).await.unwrap();
    let ca_file = std::env::temp_dir().join(format!("conclave-test-ca-{}.pem", std::process::id()));
    let authority = rcgen::generate_simple_self_signed(vec!["x".to_owned()]).unwrap();
    std::fs::write(&ca_file, authority.cert.pem()).unwrap();
    let verified = MysqlPortOptions { tls: MysqlTls::Verified { ca_file: ca_file.clone() } };
    let verified = MysqlPort::new(world.secrets.clone(), &verified).unwrap();
    std::fs::remove_file(ca_file).unwrap();
    let error = verified.look(&place("db1"), soon_enough()).await.unwrap_err();
    assert_eq!(error.trouble, Trouble::Denied, "{error}");
}

async fn pings(world: &World) {
    for (server, kind) in [
        ("db1", PingType::Select),
        ("db1", PingType::Connect),
        ("db1", PingType::Insert),
        ("db2", PingType::Select),
    ] {
        let mut pinger = world.mysql.pinger(&place(server), ManagerId(7)).unwrap();
        for _ in 0..3 {
            assert_eq!(pinger.ping_standing(kind, within(2000)).await, PingOutcome::Answered);
            assert_eq!(pinger.ping_fresh(within(2000)).await, PingOutcome::Answered);
        }
    }
    let mut pinger = world.mysql.pinger(&place("db2"), ManagerId(7)).unwrap();
    let found = pinger.ping_standing(PingType::Insert, within(2000)).await;
    assert!(matches!(found, PingOutcome::AliveError { code: 1290, .. }), "{found:?}");
    let wrong = Place { cluster: "wrong".into(), ..place("db1") };
    let found = world.mysql.pinger(&wrong, ManagerId(7)).unwrap().ping_fresh(within(2000)).await;
    assert!(matches!(found, PingOutcome::AliveError { code: 1045, .. }), "{found:?}");
}

async fn one_plugin(world: &World) {
    for _ in 0..2 {
        let semi_sync = world.look("db3").await.semi_sync.unwrap();
        assert!(semi_sync.replica_enabled && !semi_sync.after_sync, "{semi_sync:?}");
    }
}

async fn no_plugin(world: &World) {
    for _ in 0..2 {
        assert_eq!(world.look("db3").await.semi_sync, None);
    }
}

/// Asks the test outside for its fault, and waits until the fault has taken effect.
async fn fault() {
    let request = Path::new(&std::env::var(SECRETS).unwrap()).with_file_name(FAULT_REQUEST);
    std::fs::write(&request, "").unwrap();
    let begun = Instant::now();
    while request.exists() {
        assert!(begun.elapsed() < STEP_LIMIT, "the fault was not injected");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// A pinger whose standing connection has answered.
async fn connected(world: &World, server: &str) -> Pinger {
    let mut pinger = world.mysql.pinger(&place(server), ManagerId(7)).unwrap();
    assert_eq!(pinger.ping_standing(PingType::Select, soon_enough()).await, PingOutcome::Answered);
    pinger
}

async fn until_refused(world: &World) {
    let (idle, mut pinger) = (connected(world, "db2").await, connected(world, "db2").await);
    fault().await;
    let closed = tokio::time::timeout(STEP_LIMIT, idle.closed()).await;
    closed.expect("the end of an idle TLS connection is noticed");
    let found = pinger.ping_standing(PingType::Select, soon_enough()).await;
    assert!(matches!(found, PingOutcome::Refused { .. }), "{found:?}");
}

async fn refused(world: &World) {
    let pinger = world.mysql.pinger(&place("db2"), ManagerId(7)).unwrap();
    let found = pinger.ping_fresh(soon_enough()).await;
    assert!(matches!(found, PingOutcome::Refused { .. }), "{found:?}");
    let error = world.mysql.look(&place("db2"), soon_enough()).await.unwrap_err();
    assert_eq!(error.trouble, Trouble::Refused);
}

async fn until_silent(world: &World) {
    let mut session = world.mysql.lock(&place("db3"), token(1, 1, 1), soon_enough()).await.unwrap();
    let mut pinger = connected(world, "db3").await;
    fault().await;
    let found = pinger.ping_standing(PingType::Select, within(400)).await;
    assert!(matches!(found, PingOutcome::Silent { .. }), "{found:?}");
    // The act may be carried out later; the session is over.
    let close = async |by| session.act(&SqlAction::SetReadOnly, by).await;
    let error = to_deadline(200, close).await.unwrap_err();
    assert_eq!((error.trouble, error.certainty), (Trouble::Silent, Certainty::Unknown));
    let error = session.act(&SqlAction::SetReadOnly, within(200)).await.unwrap_err();
    assert_eq!((error.trouble, error.certainty), (Trouble::Refused, Certainty::NotDone));
}

async fn silent(world: &World) {
    let pinger = world.mysql.pinger(&place("db3"), ManagerId(7)).unwrap();
    let found = to_deadline(400, async |by| pinger.ping_fresh(by).await).await;
    assert!(matches!(found, PingOutcome::Silent { .. }), "{found:?}");
    let error = to_deadline(400, async |by| world.mysql.look(&place("db3"), by).await).await;
    assert_eq!(error.unwrap_err().trouble, Trouble::Silent);
    let lock = async |by| world.mysql.lock(&place("db3"), token(1, 1, 1), by).await;
    let error = to_deadline(400, lock).await;
    assert_eq!(error.err().map(|error| error.trouble), Some(Trouble::Silent));
}

fn vip() -> Vip {
    Vip { address: WRITER_VIP.to_string(), prefix: 32, interface: "eth1".into(), agent: None }
}

async fn host_keys(world: &World) {
    world.ssh.warm(&place("db1"), soon_enough()).await.unwrap();
    // A name of the same host that is in no known_hosts file.
    let mut stranger = place("db1");
    stranger.server.ssh.as_mut().unwrap().host = format!("::ffff:{}", ip("db1"));
    let error = world.ssh.warm(&stranger, soon_enough()).await.unwrap_err();
    assert_eq!((error.trouble, error.certainty), (Trouble::Denied, Certainty::NotDone));
    assert!(error.why.contains("has no key for that host") && error.why.contains("ssh-keyscan"));
    let any = SshPortOptions { accept_any_host_key: true };
    let any = SshPort::new(world.secrets.clone(), &any);
    any.warm(&stranger, soon_enough()).await.unwrap();
    let mut nobody = place("db1");
    nobody.server.ssh.as_mut().unwrap().user = "ghost".into();
    let error = world.ssh.warm(&nobody, soon_enough()).await.unwrap_err();
    assert_eq!(error.trouble, Trouble::Denied, "{error}");
    let mut elsewhere = place("db1");
    elsewhere.server.ssh.as_mut().unwrap().port = 1;
    let error = world.ssh.warm(&elsewhere, soon_enough()).await.unwrap_err();
    assert_eq!(error.trouble, Trouble::Refused, "{error}");
}

/// The old primary still has the address when the new one takes it.
async fn vips(world: &World) {
    let (take, drop) = (
        RemoteCommand::TakeVip { vip: vip(), is_handed_over: false },
        RemoteCommand::DropVip { vip: vip() },
    );
    let said = world.on_host("db2", token(2, 1, 1), take.clone()).await.unwrap();
    assert!(said.starts_with("vip 10.77.200.100 taken on eth1\n"), "{said}");
    assert!(said.contains("duplicate: 02:77:00:00:01:0B answered for it"), "{said}");
    let said = world.on_host("db1", token(2, 1, 1), drop.clone()).await.unwrap();
    assert_eq!(said, "vip 10.77.200.100 dropped from eth1");
    let said = world.on_host("db1", token(2, 1, 2), drop.clone()).await.unwrap();
    assert_eq!(said, "vip 10.77.200.100 is not here");
    let said = world.on_host("db2", token(2, 1, 2), take.clone()).await.unwrap();
    assert_eq!(said, "vip 10.77.200.100 is on eth1 already\nvip 10.77.200.100 announced");

    // What an older actor sends late has no effect.
    let error = world.on_host("db2", token(1, 9, 9), drop.clone()).await.unwrap_err();
    assert_eq!((error.trouble, error.certainty), (Trouble::Superseded, Certainty::NotDone));
    let said = world.on_host("db2", token(2, 1, 2), drop).await.unwrap();
    assert_eq!(said, "vip 10.77.200.100 dropped from eth1");
    let said = world.on_host("db2", token(2, 1, 3), take).await.unwrap();
    assert_eq!(said, "vip 10.77.200.100 taken on eth1");
}

async fn fence(world: &World) {
    let fence = |data_dir: &str, service: Option<&str>| RemoteCommand::Fence {
        data_dir: data_dir.into(),
        service: service.map(str::to_owned),
        vips: vec![vip()],
    };
    let error = world.on_host("db1", token(3, 1, 1), fence("/srv", None)).await.unwrap_err();
    assert_eq!((error.trouble, error.certainty), (Trouble::Answered, Certainty::Unknown));
    assert!(error.why.contains("/srv is not a MySQL data directory"), "{error}");
    assert!(world.look("db1").await.uptime_seconds < 3600);
    let said = world.on_host("db1", token(3, 1, 2), fence("/srv/data", None)).await.unwrap();
    assert!(said.contains(" killed\n") && said.ends_with("fence: gone"), "{said}");
    let said = world.on_host("db1", token(3, 1, 3), fence("/srv/data", None)).await.unwrap();
    assert!(said.contains("no mysqld was running in /srv/data"), "{said}");
    let late = world.on_host("db1", token(2, 9, 9), fence("/srv/data", None)).await.unwrap_err();
    assert_eq!(late.trouble, Trouble::Superseded);
}

async fn slow_session_without_a_key(world: &World) {
    world.ssh.warm(&place("db2"), soon_enough()).await.unwrap();
    fault().await;
    let drop = RemoteCommand::DropVip { vip: vip() };
    // On a loaded machine the first command may begin too late for the host. A step is repeated too.
    if let Err(error) = world.on_host("db2", token(4, 1, 1), drop.clone()).await {
        assert_eq!(error.trouble, Trouble::Answered, "{error}");
    }
    let refused = world.ssh.try_login(&place("db2"), soon_enough()).await.ended.unwrap_err();
    assert_eq!(refused.trouble, Trouble::Denied, "{refused}");
    world.on_host("db2", token(4, 1, 2), drop).await.unwrap();
}

async fn standing_session_to_a_dead_host(world: &World) {
    world.ssh.warm(&place("db3"), soon_enough()).await.unwrap();
    fault().await;
    let drop = RemoteCommand::DropVip { vip: vip() };
    let run = async |by| world.ssh.run(&place("db3"), token(1, 1, 1), &drop, by).await;
    let error = to_deadline(1500, run).await.unwrap_err();
    assert_eq!((error.trouble, error.certainty), (Trouble::Silent, Certainty::NotDone), "{error}");
}
