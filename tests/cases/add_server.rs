//! `conclave server add`: db4 is outside the cluster, and has only the accounts of a new installation.

use std::time::Duration;

use conclave_lab::{Group, Host, Lab, LabSpec, lost_acked};

use super::stand::{self, SOON};

fn lab(performance_schema: bool) -> Lab {
    let lab = Lab::up_replicated(LabSpec { servers: 4, performance_schema, ..LabSpec::default() })
        .unwrap();
    let outside = "STOP REPLICA; RESET REPLICA ALL; SET GLOBAL rpl_semi_sync_replica_enabled = OFF; SET GLOBAL read_only = OFF";
    lab.host("db4").unwrap().sql(outside).unwrap();
    lab
}

fn group(lab: &Lab) -> Group<'_> {
    let group = Group::form(lab, stand::spec()).unwrap();
    let file = group.write_cluster("", &[]).unwrap();
    let text = std::fs::read_to_string(&file).unwrap();
    let (from, to) = (text.rfind("[[server]]").unwrap(), text.find("[vip.writer]").unwrap());
    std::fs::write(&file, [&text[..from], &text[to..]].concat()).unwrap();
    group.expect("m1", &["cluster", "apply", file.to_str().unwrap()]).unwrap();
    group.wait_healthy(SOON).unwrap();
    group
}

fn command(group: &Group<'_>, server: &Host, more: &str) -> String {
    let secrets = group.dir().join("secrets.toml");
    format!(
        "server add app1 db4 --host {} --rack rack1 --secrets {} {more}",
        server.ip(),
        secrets.display()
    )
}

fn add(group: &Group<'_>, server: &Host, more: &str) -> (Option<i32>, String) {
    let command = command(group, server, more);
    let output = group.cli("m1", &command.split_whitespace().collect::<Vec<_>>()).unwrap();
    (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

fn servers(group: &Group<'_>) -> usize {
    group.cluster().unwrap()["servers"].as_array().unwrap().len()
}

fn is_clone_of(server: &Host, donor: &Host) -> bool {
    let status = std::fs::read_to_string(server.srv().join("data/#clone/#view_status")).unwrap();
    status.contains(&format!("{}:3306", donor.ip()))
}

const ACCOUNT: &str = "--replication-account repl_db4";

#[test]
fn empty_server_becomes_an_acker_and_any_other_is_refused_untouched() {
    let lab = lab(true);
    let (group, db4) = (group(&lab), lab.host("db4").unwrap());
    let refused = |server: &Host, more: &str, reason: &str| {
        let (code, text) = add(&group, server, more);
        assert!(
            code == Some(1) && text.contains(reason) && text.contains("nothing was changed"),
            "{text}"
        );
    };
    let writer = stand::slow_writer(&lab);
    db4.sql("INSERT INTO app.t (id) VALUES (7)").unwrap();
    refused(&db4, ACCOUNT, "a clone would delete its schemas: app");
    assert_eq!(db4.sql("SELECT id, @@read_only FROM app.t").unwrap(), [["7", "0"]]);
    db4.sql("DROP DATABASE app").unwrap();
    let db1 = lab.host("db1").unwrap();
    db1.sql("CREATE TABLE app.m (id INT) ENGINE = MyISAM").unwrap();
    refused(&db4, &format!("{ACCOUNT} --donor db1"), "MyISAM");
    db1.sql("DROP TABLE app.m").unwrap();
    refused(&db4, "", "needs a separate replication account");
    refused(&db4, "--replication-account repl_db9", "has no password for repl_db9");
    refused(&db4, &format!("{ACCOUNT} --donor db7"), "the donor must be");
    refused(&lab.host("db2").unwrap(), ACCOUNT, "is the address of another server");
    // The server misses the first probe.
    db4.stop_mysqld().unwrap();
    let (code, plan) = std::thread::scope(|scope| {
        scope.spawn(|| {
            std::thread::sleep(Duration::from_secs(7));
            db4.cont_mysqld().unwrap();
        });
        add(&group, &db4, &format!("{ACCOUNT} --donor db2 --dry-run"))
    });
    let facts = ["db4 gets a clone, and the donor is db2", "db4 does not acknowledge commits"];
    assert!(code == Some(0) && facts.iter().all(|it| plan.contains(it)), "{plan}");
    assert_eq!((servers(&group), db4.sql_value("SELECT @@read_only").unwrap()), (3, "0".into()));

    db4.restart_after(Some(Duration::ZERO)).unwrap();
    db4.sql("SET GLOBAL clone_max_data_bandwidth = 30").unwrap();
    let (code, text) = add(&group, &db4, &format!("{ACCOUNT} --acker"));
    assert!(
        code == Some(0) && text.contains(" MiB") && text.contains("db4 replicates from db1"),
        "{text}"
    );
    assert!(!is_clone_of(&db4, &db1), "a replica is the donor: {text}");
    let is_acker = |cluster: &serde_json::Value| {
        cluster["servers"]
            .as_array()
            .unwrap()
            .iter()
            .any(|it| it["name"] == "db4" && it["is_acker"] == true)
    };
    group.wait_cluster("waiting for db4 to acknowledge", SOON, is_acker).unwrap();
    group.wait_healthy(SOON).unwrap();
    assert_eq!(db4.sql_value("SELECT User_name FROM mysql.slave_master_info").unwrap(), "repl_db4");
    let history = writer.stop().unwrap();
    stand::wait("db4 to have every acknowledged row", || {
        lost_acked(&history, &db4).unwrap().is_empty()
    });
    assert_eq!((add(&group, &db4, ACCOUNT).0, servers(&group)), (Some(0), 4));
}

#[test]
fn cancelled_copy_leaves_the_cluster_unchanged_and_can_be_run_again() {
    let lab = lab(true);
    let (group, db4) = (group(&lab), lab.host("db4").unwrap());
    let file = db4.srv().join("my.cnf");
    let text = std::fs::read_to_string(&file).unwrap();
    let is_default =
        |line: &&str| !line.contains("read_only") && !line.contains("skip_replica_start");
    std::fs::write(&file, text.lines().filter(is_default).collect::<Vec<_>>().join("\n")).unwrap();
    stand::restart_with(&db4, "");
    db4.sql("DROP DATABASE app").unwrap();
    let command = command(&group, &db4, ACCOUNT);
    let start = || group.start_cli("m1", &command.split_whitespace().collect::<Vec<_>>()).unwrap();
    // After a crash the last state remains, with the session 0.
    let status = "SELECT STATE FROM performance_schema.clone_status WHERE PID > 0";
    let has_state = |state: &str| db4.sql_value(status).is_ok_and(|it| it == state);
    let has_begun = || has_state("In Progress");
    let copied = "SELECT SUM(DATA) > 0 FROM performance_schema.clone_progress";
    let is_copying = || has_begun() && db4.sql_value(copied).is_ok_and(|it| it == "1");
    let log = lab.host("m1").unwrap().dir().join("log").join("cli.log");
    let remedies = || std::fs::read_to_string(&log).unwrap_or_default().matches("kill -9").count();
    let interrupt = |moment: &dyn Fn() -> bool, pause_mysqld: bool| {
        db4.sql("SET GLOBAL clone_max_data_bandwidth = 1").unwrap();
        let (before, mut running) = (remedies(), start());
        stand::wait("the clone to reach the moment of the interruption", moment);
        if pause_mysqld {
            db4.stop_mysqld().unwrap();
        }
        group.expect("client", &["routine", "cancel", "app1"]).unwrap();
        assert_eq!(running.wait(SOON).unwrap().code(), Some(1));
        // A race inside mysqld sometimes hangs `KILL QUERY`; see docs/operating/add-server.md.
        let hangs = db4.sql_within(Duration::from_secs(3), "SHOW PROCESSLIST").is_err();
        assert_eq!(remedies() > before, hangs);
        if hangs {
            db4.kill_mysqld().unwrap();
            db4.start_mysqld().unwrap();
        } else {
            stand::wait("the clone to stop", || has_state("Failed"));
        }
        assert_eq!(servers(&group), 3);
    };
    interrupt(&has_begun, false);
    interrupt(&is_copying, false);
    interrupt(&is_copying, true);

    // No supervisor restarts mysqld, and the command is killed while it waits.
    db4.sql("SET GLOBAL clone_max_data_bandwidth = 0").unwrap();
    let mut second = start();
    stand::wait("mysqld to stop on the complete clone", || db4.mysqld_pid().unwrap().is_none());
    second.kill().unwrap();
    db4.start_mysqld().unwrap();
    assert_eq!(db4.sql("SELECT @@super_read_only, @@skip_replica_start").unwrap(), [["1", "1"]]);
    group.expect("client", &["routine", "show", "app1", "--follow"]).unwrap();
    assert_eq!(stand::role(&group.wait_healthy(SOON).unwrap(), "db4"), "replica");
}

#[test]
fn primary_is_cloned_on_request_into_a_server_without_the_performance_schema() {
    let lab = lab(false);
    let (group, db4) = (group(&lab), lab.host("db4").unwrap());
    lab.host("db1").unwrap().sql("INSERT INTO app.t (id) VALUES (7)").unwrap();
    db4.sql("DROP DATABASE app").unwrap();
    db4.restart_after(Some(Duration::ZERO)).unwrap();
    let (code, text) = add(&group, &db4, &format!("{ACCOUNT} --donor db1 --no-acker"));
    assert!(code == Some(0) && is_clone_of(&db4, &lab.host("db1").unwrap()), "{text}");
    assert_eq!(
        db4.sql("SELECT id, @@rpl_semi_sync_replica_enabled FROM app.t").unwrap(),
        [["7", "0"]]
    );
}
