//! Mode `quorum` on real servers: what it rests on is looked at, changed in the safe order, set on
//! request.

use std::time::Duration;

use conclave_lab::{Group, GroupSpec, Host, Lab, LabSpec, REPL_PASSWORD, WriterSpec};
use serde_json::Value;

use super::stand::{self, SOON};

/// Codes that stand against a failover, one list per fault.
fn forecasts(cluster: &Value) -> Vec<Vec<String>> {
    let faults = cluster["forecasts"].as_array().into_iter().flatten();
    let codes = |fault: &Value| {
        let refusals = fault["refusals"].as_array().into_iter().flatten();
        refusals.filter_map(|refusal| Some(refusal["code"].as_str()?.to_owned())).collect()
    };
    faults.map(codes).collect()
}

fn sentences(cluster: &Value) -> String {
    let problems = cluster["problems"].as_array().into_iter().flatten();
    let all = problems.filter_map(|problem| problem["sentence"].as_str());
    all.collect::<Vec<_>>().join("\n")
}

fn value(host: &Host, sql: &str) -> String {
    host.sql_value(sql).expect("ask it")
}

fn count(host: &Host) -> String {
    value(host, "SELECT @@GLOBAL.rpl_semi_sync_source_wait_for_replica_count")
}

/// A group over a cluster defined with these further lines.
pub fn group<'a>(lab: &'a Lab, top: &str, policy: &[&str]) -> Group<'a> {
    let policy = policy.iter().map(|line| (*line).to_owned()).collect();
    let group = Group::form(lab, GroupSpec { policy, ..stand::spec() }).expect("form the group");
    apply(&group, top);
    group.wait_healthy(SOON).expect("a healthy cluster");
    group
}

fn apply(group: &Group<'_>, top: &str) {
    let file = group.write_cluster(top, &[]).expect("write the definition");
    group.expect("m1", &["cluster", "apply", &file.display().to_string()]).expect("apply it");
}

#[test]
fn primary_that_need_not_wait_is_named_refused_and_hardened() {
    let lab = stand::prepared_lab();
    let group = stand::group(&lab, &[]);
    let db1 = lab.host("db1").unwrap();
    db1.sql("SET GLOBAL rpl_semi_sync_source_wait_no_replica = OFF, GLOBAL sync_binlog = 100")
        .unwrap();
    let is_refused = |cluster: &Value| {
        let faults = forecasts(cluster);
        !faults.is_empty()
            && faults.iter().all(|codes| codes.contains(&"gate.requirement".to_owned()))
    };
    let cluster = group.wait_cluster("waiting for the refusal", SOON, is_refused).unwrap();
    let said = sentences(&cluster);
    for setting in ["rpl_semi_sync_source_wait_no_replica = ON", "sync_binlog = 1 (it is 100)"] {
        assert!(said.contains(setting), "{said}");
    }
    let shown = group.cli("m1", &["cluster", "harden", "app1", "--files"]).unwrap();
    assert_eq!(shown.status.code(), Some(1));
    let shown = String::from_utf8_lossy(&shown.stdout).into_owned();
    for line in ["SET PERSIST sync_binlog = 1", "KillSignal=SIGKILL", "skip_replica_start = ON"] {
        assert!(shown.contains(line), "{shown}");
    }
    let done = group.cli("m2", &["cluster", "harden", "app1", "--apply"]).unwrap();
    let said = String::from_utf8_lossy(&done.stdout).into_owned();
    let failed = String::from_utf8_lossy(&done.stderr).into_owned();
    assert_eq!(done.status.code(), Some(0), "{said}{failed}");
    // The option files already make every server boot read-only.
    let asked =
        "SELECT GROUP_CONCAT(VARIABLE_NAME ORDER BY 1) FROM performance_schema.persisted_variables";
    let persisted = value(&db1, asked);
    assert!(persisted.contains("sync_binlog") && !persisted.contains("read_only"), "{persisted}");
    assert_eq!(value(&db1, "SELECT @@GLOBAL.sync_binlog"), "1");
    assert_eq!(value(&db1, "SELECT @@GLOBAL.read_only"), "0", "the primary stays open");
    group.wait_healthy(SOON).expect("all is well again");
    let asked = group.cli("m1", &["cluster", "harden", "app1", "-o", "json"]).unwrap();
    let found: Value = serde_json::from_slice(&asked.stdout).expect("a document");
    assert_eq!((asked.status.code(), &found["missing"]), (Some(0), &Value::from(0)));
}

/// What `harden` prints, and its exit code.
fn harden(group: &Group<'_>, more: &[&str]) -> (Option<i32>, String) {
    let args = [&["cluster", "harden", "app1"], more].concat();
    let output = group.cli("client", &args).unwrap();
    let said = [output.stdout, output.stderr].concat();
    (output.status.code(), String::from_utf8_lossy(&said).into_owned())
}

/// All replicas log in with the account of db1, and hear a heartbeat every 30 s; db3 could not be
/// primary.
fn neglect(lab: &Lab) {
    let (db1, db3) = (lab.host("db1").unwrap(), lab.host("db3").unwrap());
    // Before the links are changed: a write that meets a replica on its way back may miss its
    // acknowledgement, and nobody looks after that yet.
    db1.sql("DROP USER repl_db2@'%', repl_db3@'%'").unwrap();
    for replica in ["db2", "db3"] {
        let link = format!(
            "STOP REPLICA IO_THREAD; CHANGE REPLICATION SOURCE TO SOURCE_USER = 'repl_db1', \
             SOURCE_PASSWORD = '{REPL_PASSWORD}', SOURCE_HEARTBEAT_PERIOD = 30; \
             START REPLICA IO_THREAD"
        );
        lab.host(replica).unwrap().sql(&link).unwrap();
    }
    db3.sql(
        "SET GLOBAL super_read_only = OFF; UNINSTALL PLUGIN rpl_semi_sync_source; \
         SET GLOBAL super_read_only = ON",
    )
    .unwrap();
    // A full dump lists a plugin that is not loaded.
    db3.sql(
        "SET GLOBAL super_read_only = OFF; SET sql_log_bin = 0; \
         INSERT INTO mysql.plugin VALUES ('rpl_semi_sync_source', 'semisync_source.so'); \
         SET GLOBAL super_read_only = ON",
    )
    .unwrap();
}

#[test]
fn harden_stops_no_receiver_for_an_unusable_configured_account_and_creates_a_missing_one() {
    let lab = stand::prepared_lab();
    let (db1, db2) = (lab.host("db1").unwrap(), lab.host("db2").unwrap());
    db2.sql(&format!(
        "STOP REPLICA IO_THREAD; CHANGE REPLICATION SOURCE TO SOURCE_USER = 'repl_db1', \
         SOURCE_PASSWORD = '{REPL_PASSWORD}'; START REPLICA IO_THREAD"
    ))
    .unwrap();
    db1.sql("ALTER USER repl_db2@'%' IDENTIFIED BY 'another'").unwrap();
    let group = Group::form(&lab, stand::spec()).expect("form the group");
    let file = group.write_cluster("", &[]).unwrap();
    group.expect("m1", &["cluster", "apply", &file.display().to_string()]).unwrap();
    stand::wait("the finding", || harden(&group, &[]).1.contains("configured account"));
    let receiver = "SELECT MAX(ID) FROM information_schema.PROCESSLIST WHERE USER = 'repl_db1' \
                    AND COMMAND LIKE 'Binlog Dump%'";
    let before = value(&db1, receiver);

    let (code, said) = harden(&group, &["--apply"]);
    assert!(code == Some(1) && said.contains("cannot log in as repl_db2"), "{said}");
    assert_eq!(value(&db1, receiver), before);

    db1.sql("DROP USER repl_db2@'%'").unwrap();
    db1.sql("SET GLOBAL log_error_verbosity = 3").unwrap();
    stand::wait("harden to succeed", || harden(&group, &["--apply"]).0 == Some(0));
    let log = std::fs::read_to_string(db1.srv().join("error.log")).unwrap();
    assert!(!log.contains("Access denied for user 'repl_db2'@'10.77.1.21'"), "{log}");
    let user = "SELECT USER FROM performance_schema.replication_connection_configuration";
    assert_eq!(value(&db2, user), "repl_db2");
}

#[test]
fn plugins_heartbeats_and_accounts_are_put_right_while_clients_write() {
    let lab = stand::prepared_lab();
    neglect(&lab);
    let mut group = Group::form(&lab, stand::spec()).expect("form the group");
    // No manager has passwords for accounts that are not there yet.
    let secrets = group.dir().join("secrets.toml");
    let all = std::fs::read_to_string(&secrets).unwrap();
    let new = |name: &str| format!("[mysql.repl_{name}]\npassword = \"{REPL_PASSWORD}\"\n");
    std::fs::write(&secrets, all.replace(&new("db2"), "").replace(&new("db3"), "")).unwrap();
    stand::restart(&mut group);
    let file = group.write_cluster("", &[]).unwrap();
    let text = std::fs::read_to_string(&file).unwrap();
    std::fs::write(&file, text.replace("repl_db2", "repl_db1").replace("repl_db3", "repl_db1"))
        .unwrap();
    group.expect("m1", &["cluster", "apply", &file.display().to_string()]).unwrap();
    let writer = stand::writer(&lab);
    stand::wait("the managers to name the new account", || {
        let (code, said) = harden(&group, &[]);
        code == Some(1) && said.contains("repl_db3")
    });
    // The managers generate the passwords.
    stand::wait("everything to be put right", || harden(&group, &["--apply"]).0 == Some(0));
    for replica in ["db2", "db3"] {
        let host = lab.host(replica).unwrap();
        let link = "SELECT CONCAT(USER, ' ', HEARTBEAT_INTERVAL) \
                    FROM performance_schema.replication_connection_configuration";
        assert_eq!(value(&host, link), format!("repl_{replica} 0.500"));
        let account = format!("SELECT COUNT(*) FROM mysql.user WHERE User = 'repl_{replica}'");
        assert_eq!(value(&lab.host("db1").unwrap(), &account), "1");
    }
    let plugins = "SELECT COUNT(*) FROM information_schema.plugins \
                   WHERE PLUGIN_NAME LIKE 'rpl_semi_sync%' AND PLUGIN_STATUS = 'ACTIVE'";
    assert_eq!(value(&lab.host("db3").unwrap(), plugins), "2");
    let defined = group.expect("m2", &["cluster", "show", "app1"]).unwrap();
    assert!(defined.contains("repl_db2") && defined.contains("repl_db3"), "{defined}");
    let logs =
        group.names().into_iter().map(|name| std::fs::read_to_string(group.log(&name)).unwrap());
    assert!(!logs.collect::<String>().contains(REPL_PASSWORD), "a password was logged");
    group.wait_healthy(SOON).expect("all is well");
    stand::nothing_lost(&lab, writer, "db1");
}

/// Servers that were upgraded from before 8.0.26 keep the plugins that they had.
#[test]
#[ignore = "needs MySQL 8.0 or 8.4: CONCLAVE_LAB_MYSQL=8.0"]
fn semi_sync_plugins_under_their_old_names_are_armed_and_keep_what_was_acknowledged() {
    let lab = stand::prepared_lab();
    let [db1, replicas @ ..] = &lab.servers()[..] else { panic!("no servers") };
    let exchange = "SET SESSION sql_log_bin = 0; \
                    UNINSTALL PLUGIN rpl_semi_sync_source; UNINSTALL PLUGIN rpl_semi_sync_replica; \
                    INSTALL PLUGIN rpl_semi_sync_master SONAME 'semisync_master.so'; \
                    INSTALL PLUGIN rpl_semi_sync_slave SONAME 'semisync_slave.so'";
    for replica in replicas {
        replica.sql("STOP REPLICA; SET GLOBAL super_read_only = OFF").unwrap();
        replica.sql(exchange).unwrap();
    }
    stand::wait("the primary to let its plugin go", || db1.sql(exchange).is_ok());
    for replica in replicas {
        let on = "SET GLOBAL super_read_only = ON, GLOBAL rpl_semi_sync_slave_enabled = ON; START REPLICA";
        replica.sql(on).unwrap();
    }
    let wait = "SET GLOBAL rpl_semi_sync_master_timeout = 4294967295, \
                GLOBAL rpl_semi_sync_master_enabled = ON";
    db1.sql(wait).unwrap();
    let group = stand::group(&lab, &[]);
    let mut writer = stand::writer(&lab);
    let at = stand::now();
    db1.kill_mysqld().unwrap();
    stand::writes_again(&mut writer, at);
    let primary = stand::new_primary(&group, "db1");
    let armed = "SELECT CONCAT(@@rpl_semi_sync_master_enabled, @@rpl_semi_sync_master_wait_point)";
    assert_eq!(value(&lab.host(&primary).unwrap(), armed), "1AFTER_SYNC");
    stand::nothing_lost(&lab, writer, &primary);
}

#[test]
fn number_of_acknowledgements_is_raised_and_lowered_while_clients_write() {
    let lab = stand::lab();
    let group = group(&lab, "acks = 1", &[]);
    let writer = stand::writer(&lab);
    let db1 = lab.host("db1").unwrap();
    let agreed = |wanted: u64| {
        let is_so = |cluster: &Value| cluster["acks"] == wanted;
        group.wait_cluster("waiting for the number to be agreed on", SOON, is_so).unwrap();
    };
    apply(&group, "acks = 2");
    agreed(2);
    assert_eq!(count(&db1), "2");
    apply(&group, "acks = 1");
    agreed(1);
    stand::wait("the number to be set", || count(&db1) == "1");
    group.wait_healthy(SOON).expect("all is well");
    stand::nothing_lost(&lab, writer, "db1");
}

#[test]
fn dead_acker_is_locked_out_and_let_in_when_it_is_back() {
    let lab = stand::lab();
    let policy = ["dead_acker = \"drop\"", "dead_acker_ms = 2000"];
    let group = group(&lab, "acks = 1", &policy);
    let mut writer = stand::writer(&lab);
    let (db1, db3) = (lab.host("db1").unwrap(), lab.host("db3").unwrap());
    db3.kill_mysqld().unwrap();
    stand::wait_problem(&group, "problem.acker_dropped");
    let locked = "SELECT account_locked FROM mysql.user WHERE User = 'repl_db3'";
    assert_eq!(value(&db1, locked), "Y");
    assert_eq!(value(&lab.host("db2").unwrap(), locked), "N", "it is a matter of db1 alone");
    stand::writes_again(&mut writer, stand::now());
    db3.start_mysqld().unwrap();
    group.wait_healthy(SOON).expect("it is an acker again");
    assert_eq!(value(&db1, locked), "N");
    stand::nothing_lost(&lab, writer, "db1");
}

#[test]
fn session_that_waits_for_acknowledgements_that_were_lost_is_woken() {
    let lab = stand::lab();
    let group = stand::group(&lab, &[]);
    // Its one session goes on waiting, and nobody else writes.
    let spec = WriterSpec { op_deadline: Duration::from_secs(300), ..WriterSpec::default() };
    let mut writer = lab.write(&spec).expect("start a client");
    writer.wait_ok_after(0, SOON).expect("the client writes");
    let db1 = lab.host("db1").unwrap();
    let replicas = ["db2", "db3"].map(|name| lab.host(name).unwrap());
    // They hear db1, and are not heard: what they receive is acknowledged in vain.
    replicas.iter().for_each(|replica| lab.cut(&replica.name(), "db1").unwrap());
    let executed = |host: &Host| value(host, "SELECT @@GLOBAL.gtid_executed");
    for replica in &replicas {
        stand::wait("a write that db1 has not committed", || {
            let both = format!("'{}', '{}'", executed(replica), executed(&db1));
            !value(replica, &format!("SELECT GTID_SUBTRACT({both})")).is_empty()
        });
    }
    // With their power goes what their kernels would still have sent.
    replicas.iter().for_each(|replica| replica.power_off().unwrap());
    let at = stand::now();
    lab.heal().unwrap();
    replicas.iter().for_each(|replica| replica.power_on(true).unwrap());
    stand::writes_again(&mut writer, at);
    let log = |name: &String| std::fs::read_to_string(group.log(name)).unwrap();
    let logs: String = group.names().iter().map(log).collect();
    assert!(logs.contains("goal=\"wake\""), "{logs}");
    group.wait_healthy(SOON).expect("all is well");
    stand::nothing_lost(&lab, writer, "db1");
}

#[test]
fn five_servers_with_two_acknowledgements_lose_a_replica_and_the_primary() {
    let my_cnf = vec!["rpl_semi_sync_source_wait_for_replica_count=2".to_owned()];
    let spec = LabSpec { servers: 5, my_cnf, ..LabSpec::default() };
    let lab = stand::lab_of(spec);
    let group = group(&lab, "acks = 2", &[]);
    let mut writer = stand::writer(&lab);
    lab.host("db5").unwrap().kill_mysqld().unwrap();
    stand::writes_again(&mut writer, stand::now());
    let at = stand::now();
    lab.host("db1").unwrap().kill_mysqld().unwrap();
    stand::writes_again(&mut writer, at);
    let primary = stand::new_primary(&group, "db1");
    let new = lab.host(&primary).unwrap();
    assert_eq!(count(&new), "2");
    stand::nothing_lost(&lab, writer, &primary);
}

#[test]
fn primary_cut_off_from_its_replicas_only_is_replaced_where_the_policy_says_so() {
    let lab = stand::lab();
    let group = stand::group(&lab, &["last_acker = \"failover\"", "last_acker_ms = 2000"]);
    let mut writer = stand::writer(&lab);
    let at = stand::now();
    lab.split("db1", "db2").unwrap();
    lab.split("db1", "db3").unwrap();
    stand::writes_again(&mut writer, at);
    let primary = stand::new_primary(&group, "db1");
    stand::nothing_lost(&lab, writer, &primary);
    let report = group.expect("m1", &["report", "app1-1"]).unwrap();
    let words: Vec<&str> = report.split_whitespace().collect();
    let why = "its semi-sync replicas could not reach it";
    assert!(words.join(" ").contains(why), "{report}");
}
