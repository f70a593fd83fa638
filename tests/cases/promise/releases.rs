//! The promise on MariaDB and MySQL 5.7, and the lines that `harden` prints for each release.

use conclave_lab::{Group, Lab, LabSpec, mariadb, mysql5};
use serde_json::Value;

use super::{super::fence::redefine, SOON, count, edit_my_cnf, say, stand, wait_risk};

/// Restarts a replica with the lines that `harden` prints for it, in place of its own values.
fn restarts_with_the_printed_lines(lab: &Lab) {
    let group = Group::form(lab, stand::spec()).unwrap();
    redefine(&group, str::to_owned);
    group.wait_cluster("waiting for the primary", SOON, |it| it["primary"] == "db1").unwrap();
    let printed: Value =
        serde_json::from_str(&say(&group, &["cluster", "harden", "app1", "-o", "json"]).1).unwrap();
    let server =
        printed["servers"].as_array().unwrap().iter().find(|it| it["name"] == "db2").unwrap();
    let lines: Vec<&str> =
        server["my_cnf"].as_array().unwrap().iter().filter_map(Value::as_str).collect();
    let db2 = lab.host("db2").unwrap();
    edit_my_cnf(&db2, |text| {
        let is_printed = |line: &&str| {
            line.contains("semi")
                || line.contains("read_only")
                || line.contains("skip_") && line.contains("start")
        };
        text.lines().filter(|line| !is_printed(line)).map(|line| format!("{line}\n")).collect()
    });
    stand::restart_with(&db2, &lines.join("\n"));
    assert_eq!(db2.sql_value("SELECT @@read_only").unwrap(), "1");
    let timeout = db2.sql("SHOW VARIABLES LIKE 'rpl_semi_sync_%_timeout'").unwrap();
    assert!(timeout.iter().any(|row| row[1] == "4294967295"), "{timeout:?}");
}

#[test]
fn mysql_restarts_with_the_lines_of_harden() {
    restarts_with_the_printed_lines(&stand::lab());
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn mariadb_restarts_with_the_lines_of_harden() {
    restarts_with_the_printed_lines(&mariadb::up_semi_sync(LabSpec::default()).unwrap());
}

#[test]
#[ignore = "needs MySQL 5.7: run it by hand"]
fn five_seven_restarts_with_the_lines_of_harden() {
    restarts_with_the_printed_lines(
        &mysql5::up_replicated(mysql5::Five::Seven, LabSpec::default()).unwrap(),
    );
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn mariadb_logs_the_managers_in_with_ed25519_and_parsec_and_names_its_own_premises() {
    let my_cnf = ["auth_ed25519", "auth_parsec"].map(|it| format!("plugin_load_add={it}")).into();
    let lab = mariadb::up_semi_sync(LabSpec { my_cnf, ..LabSpec::default() }).unwrap();
    let mut group = stand::group(&lab, &[]);
    let db1 = lab.host("db1").unwrap();
    for plugin in ["ed25519", "parsec"] {
        db1.sql(&format!(
            "ALTER USER conclave IDENTIFIED VIA {plugin} USING PASSWORD('lab-admin-pw')"
        ))
        .unwrap();
        stand::restart(&mut group);
        group.wait_healthy(SOON).unwrap();
    }

    db1.sql("GRANT ALL ON *.* TO app").unwrap();
    assert!(wait_risk(&group, "unprivileged_applications").contains("privileged accounts: app"));
    redefine(&group, |text| text.replace("[policy]\n", "[policy]\nadministrators = [\"app\"]\n"));
    group.wait_healthy(SOON).unwrap();
    db1.sql("SET GLOBAL gtid_strict_mode = OFF").unwrap();
    wait_risk(&group, "strict_gtids");
    for replica in ["db2", "db3"] {
        lab.host(replica).unwrap().sql("STOP SLAVE IO_THREAD").unwrap();
    }
    let mut victim = db1.session().unwrap();
    let id = victim.id();
    std::thread::scope(|scope| {
        scope.spawn(move || victim.sql(SOON, "INSERT INTO app.t VALUES (1, 'a', NOW())"));
        // The managers must have seen the commit wait before a KILL.
        stand::wait("the risk", || {
            let idle = db1.session().unwrap();
            db1.sql(&format!("KILL QUERY {}", idle.id())).unwrap();
            group.cluster().unwrap()["risks"].to_string().contains("no_killed_commits")
        });
        db1.sql(&format!("KILL QUERY {id}")).unwrap();
    });
}

#[test]
#[ignore = "needs MySQL 5.7: run it by hand"]
fn five_seven_replica_without_gtids_executes_nothing_twice_after_a_failover_and_a_restart() {
    let my_cnf = ["gtid_mode=OFF", "enforce_gtid_consistency=OFF", "relay_log_recovery=OFF"]
        .map(String::from)
        .into();
    let lab = mysql5::up_replicated(mysql5::Five::Seven, LabSpec { my_cnf, ..LabSpec::default() })
        .unwrap();
    let group = stand::group_in(&lab, "fenced", &[]);
    lab.host("db1").unwrap().kill_mysqld().unwrap();
    let primary = stand::new_primary(&group, "db1");
    let replica = lab.host(if primary == "db2" { "db3" } else { "db2" }).unwrap();
    let primary = lab.host(&primary).unwrap();
    primary.sql("CREATE TABLE app.keyless (id INT)").unwrap();
    primary.sql("INSERT INTO app.keyless VALUES (1)").unwrap();
    stand::wait("the row", || count(&replica, "app.keyless") == "1");
    replica.signal_mysqld(conclave_lab::Signal::SIGTERM).unwrap();
    stand::wait("the shutdown", || replica.mysqld_pid().unwrap().is_none());
    replica.start_mysqld().unwrap();
    primary.sql("INSERT INTO app.t VALUES (1, 'later', NOW())").unwrap();
    stand::wait("a later row", || count(&replica, "app.t") == "1");
    assert_eq!(count(&replica, "app.keyless"), "1");
}
