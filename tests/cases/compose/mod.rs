//! `deploy/compose` in real containers, with the commands of the README.

mod engine;

use std::{
    collections::BTreeSet,
    fs::{self, File},
};

use engine::{Engine, succeeds};
use serde_json::Value;

use super::stand;

const SERVERS: [&str; 3] = ["db1", "db2", "db3"];

fn run(engine: &Engine, words: &str) -> String {
    succeeds(&mut engine.compose(words))
}

fn await_protection(engine: &Engine) -> String {
    stand::wait("protection", || {
        let status = engine.compose("exec -T m1 conclave status").output().unwrap();
        status.status.success()
            && String::from_utf8_lossy(&status.stdout).contains("app1 is protected")
    });
    let writable = SERVERS.into_iter().filter(|it| ask(engine, it, "SELECT @@read_only") == "0\n");
    let [primary] = writable.collect::<Vec<_>>()[..] else { panic!("not one writable server") };
    primary.into()
}

/// Asks one server directly.
fn ask(engine: &Engine, server: &str, sql: &str) -> String {
    succeeds(engine.compose(&format!("exec -T {server} trial as root 127.0.0.1 -N -e")).arg(sql))
}

fn through_proxy(engine: &Engine, sql: &str) {
    succeeds(engine.compose("run --rm -T sql -e").arg(sql));
}

fn ids(text: &str) -> BTreeSet<u32> {
    text.lines().map(|it| it.parse().unwrap()).collect()
}

fn assert_rows(engine: &Engine, primary: &str, acknowledged: &BTreeSet<u32>) {
    let rows = |server| ids(&ask(engine, server, "SELECT id FROM app.t"));
    let kept = rows(primary);
    assert_eq!(acknowledged.difference(&kept).count(), 0, "{primary} lacks acknowledged rows");
    for server in SERVERS {
        stand::wait("equal rows", || rows(server) == kept);
    }
}

fn addresses(engine: &Engine) -> BTreeSet<String> {
    SERVERS.map(|it| run(engine, &format!("exec -T {it} hostname -i"))).into()
}

fn assert_private(engine: &Engine) {
    let listeners = succeeds(&mut engine.on_host("ss --listening --tcp --numeric --no-header"));
    let listeners = listeners.lines().map(|it| it.split_whitespace().nth(3).unwrap());
    // The name servers listen on the containers' networks.
    let ports: BTreeSet<&str> = listeners.filter(|it| !it.ends_with(":53")).collect();
    let expected = ["127.0.0.1:13306", "127.0.0.1:7380", "127.0.0.1:7381", "127.0.0.1:7382"];
    assert_eq!(ports, expected.into());

    let logs = run(engine, "logs") + &succeeds(&mut engine.on_host("ps -ewwo args"));
    let passwords = run(engine, "exec -T db2 grep -rh . /passwords");
    assert_eq!(passwords.lines().collect::<BTreeSet<_>>().len(), 4);
    assert!(!passwords.lines().any(|it| logs.contains(it)), "a password is visible");
}

#[test]
fn trial_survives_a_killed_primary_and_new_addresses() {
    let engine = Engine::with_images();
    run(&engine, "up -d");
    assert_eq!(await_protection(&engine), "db1");
    let page = |path| succeeds(&mut engine.on_host(&format!("curl -fsS 127.0.0.1:7380{path}")));
    assert!(page("/").contains("Conclave"));
    let status: Value = serde_json::from_str(&page("/v1/status")).unwrap();
    assert_eq!(status["clusters"][0]["primary"], "db1");

    println!("the primary is killed under writes");
    through_proxy(&engine, "CREATE TABLE t (id INT PRIMARY KEY)");
    let (script, answers) = (engine.file("writes.sql"), engine.file("acknowledged"));
    let writes = (3..200_000).map(|id| format!("INSERT INTO t VALUES ({id}); SELECT {id};\n"));
    fs::write(&script, writes.collect::<String>()).unwrap();
    let mut writer = engine.compose("run --rm -T sql -N --unbuffered");
    writer.stdin(File::open(script).unwrap()).stdout(File::create(&answers).unwrap());
    let mut writer = writer.spawn().unwrap();
    stand::wait("writes", || fs::metadata(&answers).unwrap().len() > 500);
    run(&engine, "kill db1");
    stand::wait("the writer's error", || writer.try_wait().unwrap().is_some());
    through_proxy(&engine, "INSERT INTO t VALUES (1)");
    let mut acknowledged = ids(&fs::read_to_string(answers).unwrap());
    acknowledged.insert(1);

    println!("the server comes back");
    run(&engine, "start db1");
    stand::wait("db1", || {
        engine
            .compose("exec -T m1 conclave rejoin app1 db1 --discard-all --dry-run")
            .output()
            .unwrap()
            .status
            .success()
    });
    println!("{}", run(&engine, "exec -T m1 conclave rejoin app1 db1 --discard-all --yes"));
    run(&engine, "exec -T m1 conclave cluster end-interval app1");
    let primary = await_protection(&engine);
    assert_ne!(primary, "db1");
    assert_rows(&engine, &primary, &acknowledged);
    assert_private(&engine);

    println!("down, and up in another network");
    let before = addresses(&engine);
    run(&engine, "down");
    let moved = engine.file("moved.yaml");
    let network = "networks: { default: { ipam: { config: [{ subnet: 10.77.8.0/24 }] } } }";
    fs::write(&moved, network).unwrap();
    let with_network = format!("-f compose.yaml -f {}", moved.display());
    run(&engine, &format!("{with_network} up -d"));
    assert!(before.is_disjoint(&addresses(&engine)));
    let primary = await_protection(&engine);
    let write = format!("{with_network} run --rm -T sql -e");
    succeeds(engine.compose(&write).arg("INSERT INTO t VALUES (2)"));
    acknowledged.insert(2);
    assert_rows(&engine, &primary, &acknowledged);
    run(&engine, &format!("{with_network} down --volumes"));
}
