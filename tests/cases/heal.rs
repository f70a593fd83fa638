//! The policy `heal`, with mysqld under a real systemd. Each case ends with a protected cluster and equal rows.

mod flushing;
mod hosts;
mod identity;
mod old_data;
mod second_fault;
mod tails;
mod without_ssh;

use std::time::Duration;

use conclave_lab::{Group, GroupSpec, Host, Lab, Process, Witnessing, healing};
use serde_json::Value;

use super::stand::{self, SOON};

/// Runs a case on a cluster that heals. Row 1 is acknowledged.
fn with_cluster(policy: &[&str], case: impl FnOnce(&Lab, &mut Group<'_>, &mut Vec<Process>)) {
    with_shape(stand::spec(), policy, case);
}

/// Two servers with three witnesses.
fn witnessed() -> GroupSpec {
    GroupSpec { witnessing: Witnessing::Mysql, ..stand::spec() }
}

fn with_shape(
    spec: GroupSpec,
    policy: &[&str],
    case: impl FnOnce(&Lab, &mut Group<'_>, &mut Vec<Process>),
) {
    let (lab, mut systemds) = healing::lab(&spec).unwrap();
    let mut group = healing::group(&lab, spec, policy).unwrap();
    lab.host("db1").unwrap().sql(&insert(1)).unwrap();
    case(&lab, &mut group, &mut systemds);
    healing::wait_healed(&lab, &group).unwrap();
    assert!(has_row(&lab.host("db1").unwrap(), 1));
}

fn insert(id: u32) -> String {
    format!("INSERT INTO app.t (id) VALUES ({id})")
}

fn has_row(server: &Host, id: u32) -> bool {
    server.sql_value(&format!("SELECT COUNT(*) FROM app.t WHERE id = {id}")).unwrap() == "1"
}

fn shell(server: &Host, script: &str) -> String {
    let output = server.run("sh", &["-c", script], b"").unwrap();
    assert!(output.status.success(), "{script}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Puts a script before the host's own program of that name.
fn install(server: &Host, name: &str, body: &str) {
    let script = format!("cat >/usr/local/sbin/{name}; chmod 755 /usr/local/sbin/{name}");
    server.run("sh", &["-ec", &script], format!("#!/bin/sh\n{body}\n").as_bytes()).unwrap();
}

/// Cuts the primary off from its replicas, lets a statement wait for an acknowledgement, and then strikes.
fn with_waiting(lab: &Lab, primary: &Host, statement: &str, blow: impl FnOnce()) {
    stand::wait("the delay of its start", || {
        primary.srv().join("units/mysql.service.d/primary-by-conclave").exists()
    });
    for other in lab.servers().iter().filter(|it| it.name() != primary.name()) {
        lab.cut(&primary.name(), &other.name()).unwrap();
    }
    // Witnesses share their hosts with the managers, so only their connections are cut. They connect again from other ports.
    let dumps = "SELECT GROUP_CONCAT(SUBSTRING_INDEX(host, ':', -1)) FROM information_schema.processlist WHERE user LIKE 'repl_w%'";
    let ports = primary.sql_value(dumps).unwrap();
    if ports != "NULL" {
        shell(
            primary,
            &format!(
                "nft 'add table inet tail; add chain inet tail out {{ type filter hook output priority 0; }}; \
             add rule inet tail out tcp sport 3306 tcp dport {{ {ports} }} drop'"
            ),
        );
    }
    let client = lab.install().prefix().join("bin/mysql");
    let login = "--no-defaults --socket=/run/mysqld/mysqld.sock";
    shell(
        primary,
        &format!(
            "setsid -f {} {login} --execute '{statement}' </dev/null >/dev/null 2>&1",
            client.display()
        ),
    );
    let waiting = "SHOW GLOBAL STATUS LIKE 'Rpl_semi_sync_source_wait_sessions'";
    stand::wait("the commit to wait", || primary.sql(waiting).unwrap()[0][1] != "0");
    blow();
}

fn kill(server: &Host) {
    server.systemctl(&["kill", "--signal=KILL", "mysql"]).unwrap();
}

fn replaced(lab: &Lab, group: &Group<'_>, old: &str) -> Host {
    let is_over = |it: &Value| it["primary"] != old && it["attempt"].is_null();
    let cluster = group.wait_cluster("the failover", SOON, is_over).unwrap();
    lab.heal().unwrap();
    lab.host(cluster["primary"].as_str().unwrap()).unwrap()
}

/// Cuts the power of db1. Its systemd is a child of this test, and the host is gone only without it.
fn power_off(lab: &Lab, systemds: &mut [Process]) {
    power_off_nth(lab, systemds, 1);
}

fn power_off_nth(lab: &Lab, systemds: &mut [Process], number: usize) {
    let name = format!("db{number}");
    lab.isolate(&name).unwrap();
    systemds[number - 1].kill().unwrap();
    lab.host(&name).unwrap().power_off().unwrap();
}

fn uuid(server: &Host) -> String {
    server.sql_value("SELECT @@server_uuid").unwrap()
}

/// A server's record in the replicated state.
fn recorded(group: &Group<'_>, server: &str) -> Value {
    let file = group.dir().join("recorded.json");
    group.expect("client", &["group", "export", file.to_str().unwrap()]).unwrap();
    let export: Value = serde_json::from_slice(&std::fs::read(file).unwrap()).unwrap();
    export["state"]["clusters"]["app1"]["members"][server].clone()
}

fn was_cloned(server: &Host) -> bool {
    server
        .sql_value("SELECT COUNT(*) FROM performance_schema.clone_status")
        .is_ok_and(|it| it != "0")
}

fn boot(server: &Host, mysqld: &str) -> Process {
    server.power_on(false).unwrap();
    server.boot_systemd(mysqld).unwrap()
}

/// Waits for the end of healing, and returns the report's words about it.
fn healed_by(lab: &Lab, group: &Group<'_>, way: &str) -> String {
    healing::wait_healed(lab, group).unwrap();
    let report = stand::report(group);
    assert_eq!(report["way_back"]["way"], way, "{}", report["way_back"]);
    report["way_back"]["why"].as_str().unwrap().to_owned()
}

#[test]
fn killed_primary_is_rewound_and_acknowledges_again_without_an_operator() {
    let played = healing::play(stand::spec(), 1).unwrap();
    assert!(
        played.rounds[0].was_rewound && !played.rounds[0].was_rebuilt && played.lost == 0,
        "{played:?}"
    );
}

#[test]
fn cluster_that_heals_survives_five_kills_in_a_row() {
    let played = healing::play(stand::spec(), 5).unwrap();
    assert!(played.acknowledged > 0 && played.lost == 0, "{played:?}");
}

#[test]
fn primary_is_rewound_after_a_reboot_without_its_error_log_and_after_a_partition_and_a_pause() {
    with_cluster(&[], |lab, group, systemds| {
        assert_eq!(group.cluster().unwrap()["way_back"]["way"], "rewind");
        let db1 = lab.host("db1").unwrap();
        let (mysqld, log) =
            (db1.mysqld_program().unwrap(), db1.sql_value("SELECT @@log_error").unwrap());
        with_waiting(lab, &db1, &insert(2), || {
            shell(&db1, &format!("rm {log}*"));
            power_off(lab, systemds);
        });
        let primary = replaced(lab, group, "db1");
        systemds.push(boot(&db1, &mysqld));
        healed_by(lab, group, "rewind");
        shell(&db1, "grep -rqa app /srv/data.extra");

        with_waiting(lab, &primary, &insert(3), || lab.isolate(&primary.name()).unwrap());
        let next = replaced(lab, group, &primary.name());
        healed_by(lab, group, "rewind");

        with_waiting(lab, &next, &insert(4), || {
            drop(next.systemctl(&["kill", "--signal=STOP", "mysql"]).unwrap())
        });
        let last = replaced(lab, group, &next.name());
        healed_by(lab, group, "rewind");

        // The host answers again before its mysqld does, and no fence has reached it.
        with_waiting(lab, &last, &insert(5), || {
            lab.isolate(&last.name()).unwrap();
            drop(last.systemctl(&["kill", "--signal=STOP", "mysql"]).unwrap())
        });
        replaced(lab, group, &last.name());
        healed_by(lab, group, "rewind");
        assert_eq!([2, 3, 4, 5].map(|id| has_row(&db1, id)), [false; 4]);
    });
}

#[test]
fn primary_that_its_guard_has_closed_is_rewound_although_ssh_returns_after_mysqld() {
    with_cluster(&[], |lab, group, _| {
        let db1 = lab.host("db1").unwrap();
        let _guard = group.guard("db1", &["--lease", "10", "--state-dir", "/srv/guard"]).unwrap();
        let log = group.guard_log("db1");
        stand::wait("a lease", || {
            std::fs::read_to_string(&log).unwrap_or_default().contains("the lease is granted")
        });
        with_waiting(lab, &db1, &insert(2), || lab.isolate("db1").unwrap());
        stand::wait("the guard", || {
            db1.sql_value("SELECT @@offline_mode").is_ok_and(|it| it == "1")
        });
        shell(
            &db1,
            "nft 'add table inet late; add chain inet late in { type filter hook input priority 0; }; \
             add rule inet late in tcp dport 22 drop'",
        );
        replaced(lab, group, "db1");
        let is_fencing = |it: &Value| it["chores"].to_string().contains("\"fence\"");
        group.wait_cluster("a try of the fence", SOON, is_fencing).unwrap();
        shell(&db1, "nft delete table inet late");
        healed_by(lab, group, "rewind");
        assert!(!has_row(&db1, 2));
    });
}

#[test]
fn crashed_primary_starts_without_its_managers_and_at_once_if_they_keep_it() {
    with_cluster(&[], |lab, group, _| {
        let db1 = lab.host("db1").unwrap();
        group.expect("m1", &["pause", "app1", "--reason", "test"]).unwrap();
        with_waiting(lab, &db1, &insert(2), || kill(&db1));
        lab.heal().unwrap();
        // Only the managers delete this file, and the wait would not end before its limit without that.
        let note = db1.srv().join("units/mysql.service.d/primary-by-conclave");
        stand::wait("the end of the wait", || !note.exists());
        stand::wait("mysqld to start", || db1.sql("DO 1").is_ok());
        assert!(has_row(&db1, 2), "a server that stays the primary is not cut");
        group.expect("m1", &["resume", "app1"]).unwrap();

        let primary =
            lab.host(healing::wait_protected(group).unwrap()["primary"].as_str().unwrap()).unwrap();
        with_waiting(lab, &primary, &insert(3), || {
            group.names().iter().for_each(|it| group.kill(it).unwrap());
            kill(&primary);
        });
        lab.heal().unwrap();
        stand::wait("mysqld to start", || primary.sql("DO 1").is_ok());
        group.names().iter().for_each(|it| group.start(it).unwrap());
    });
}

#[test]
fn waiting_create_database_costs_a_copy_although_the_log_was_rotated_and_the_cluster_has_dropped_a_table_since()
 {
    with_cluster(&[], |lab, group, systemds| {
        let db1 = lab.host("db1").unwrap();
        let mysqld = db1.mysqld_program().unwrap();
        let before = uuid(&db1);
        with_waiting(lab, &db1, "CREATE DATABASE unseen", || power_off(lab, systemds));
        let primary = replaced(lab, group, "db1");
        stand::wait_recorded(group, "succession");
        primary.sql("DROP TABLE app.past_of_db2").unwrap();
        systemds.push(boot(&db1, &mysqld));
        assert!(healed_by(lab, group, "copy").contains("CREATE DATABASE"));
        assert_ne!(uuid(&db1), before, "the copy has discarded a GTID of db1");
    });
}

#[test]
fn primary_that_returns_after_the_binlogs_have_expired_and_after_a_switchover_is_rebuilt() {
    with_cluster(&[], |lab, group, systemds| {
        let db1 = lab.host("db1").unwrap();
        let mysqld = db1.mysqld_program().unwrap();
        with_waiting(lab, &db1, &insert(2), || power_off(lab, systemds));
        replaced(lab, group, "db1").sql(&insert(3)).unwrap();
        stand::wait_recorded(group, "succession");
        stand::wait("a switchover", || {
            stand::say(group, "client", &["switchover", "app1", "--yes"]).status.success()
        });
        for server in &lab.servers()[1..] {
            stand::wait("the row", || has_row(server, 3));
            healing::purge_binlogs(server).unwrap();
        }
        systemds.push(boot(&db1, &mysqld));
        healing::wait_healed(lab, group).unwrap();
        assert!(has_row(&db1, 3) && !has_row(&db1, 2));
    });
}

#[test]
fn commit_that_was_released_before_the_crash_keeps_its_row_and_needs_an_operator() {
    with_cluster(&[], |lab, group, _| {
        let db1 = lab.host("db1").unwrap();
        with_waiting(lab, &db1, &insert(2), || {
            group.names().iter().for_each(|it| lab.cut("db1", it).unwrap());
            db1.sql("SET GLOBAL rpl_semi_sync_source_enabled = OFF").unwrap();
            stand::wait("the commit", || has_row(&db1, 2));
            db1.sql("FLUSH LOCAL ENGINE LOGS").unwrap();
            kill(&db1);
        });
        replaced(lab, group, "db1");
        stand::wait("the remedy", || {
            String::from_utf8_lossy(&stand::say(group, "client", &["status"]).stdout)
                .contains("InnoDB had committed")
        });
        assert!(has_row(&db1, 2));
        group.expect("m1", &["rejoin", "app1", "db1", "--discard-all", "--yes"]).unwrap();
    });
}

#[test]
fn crash_recovery_that_has_died_prevents_the_cut() {
    with_cluster(&[], |lab, group, _| {
        let db1 = lab.host("db1").unwrap();
        let binlog =
            format!("/srv/data/{}", db1.sql("SHOW BINARY LOGS").unwrap().pop().unwrap()[0]);
        with_waiting(lab, &db1, &insert(2), || {
            group.names().iter().for_each(|it| lab.cut("db1", it).unwrap());
            kill(&db1);
        });
        // The wait ends by itself. Crash recovery commits the row, and the file looks as if it had died before its end.
        stand::wait("mysqld to start", || db1.sql("DO 1").is_ok());
        db1.systemctl(&["stop", "mysql"]).unwrap();
        shell(
            &db1,
            &format!(
                "printf '\\001' | dd of={binlog} bs=1 seek=21 conv=notrunc; rm \"/srv/data/$(tail -n 1 /srv/data/binlog.index)\"; sed -i '$d' /srv/data/binlog.index"
            ),
        );
        replaced(lab, group, "db1");
        assert!(healed_by(lab, group, "copy").contains("started first"));
    });
}

#[test]
fn plain_rejoin_rewinds_a_primary_and_a_dry_run_shows_that() {
    with_cluster(&["heal = false"], |lab, group, _| {
        let db1 = lab.host("db1").unwrap();
        assert_eq!(group.cluster().unwrap()["way_back"]["way"], "person");
        with_waiting(lab, &db1, &insert(2), || kill(&db1));
        replaced(lab, group, "db1");
        assert!(group.cluster().unwrap()["problems"].to_string().contains("rejoin app1 db1`"));
        let rejoin = ["rejoin", "app1", "db1"];
        assert!(
            group
                .expect("m1", &[&rejoin[..], &["--dry-run"]].concat())
                .unwrap()
                .contains("rewind db1")
        );
        assert!(db1.sql("DO 1").is_err());
        group.expect("m1", &rejoin).unwrap();
        healed_by(lab, group, "rewind");
    });
}

#[test]
fn replica_behind_purged_binlogs_heals_and_one_with_drifted_rows_gets_a_command() {
    with_cluster(&[], |lab, group, _| {
        let (db1, db3) = (lab.host("db1").unwrap(), lab.host("db3").unwrap());
        stand::wait("the row", || has_row(&db3, 1));
        db3.sql("SET GLOBAL super_read_only = OFF; SET sql_log_bin = 0; DELETE FROM app.t; SET GLOBAL super_read_only = ON").unwrap();
        db1.sql("UPDATE app.t SET v = 'changed'").unwrap();
        let cluster = stand::wait_problem(group, "problem.cannot_follow");
        assert!(cluster["problems"].to_string().contains("conclave rejoin app1 db3 --discard-all"));
        assert!(!has_row(&db3, 1), "healing replaces no rows that differ");
        group.expect("m1", &["rejoin", "app1", "db3", "--discard-all", "--yes"]).unwrap();
        healing::wait_healed(lab, group).unwrap();

        db3.systemctl(&["stop", "mysql"]).unwrap();
        db1.sql_within(Duration::from_secs(30), &insert(2)).unwrap();
        healing::purge_binlogs(&db1).unwrap();
        db3.systemctl(&["start", "mysql"]).unwrap();
        stand::wait("the copy", || {
            db3.sql_value("SELECT COUNT(*) FROM app.t WHERE id = 2").is_ok_and(|it| it == "1")
        });
    });
}

#[test]
fn discard_all_copies_a_replica_in_which_the_managers_see_no_fault_and_never_the_primary() {
    with_cluster(&[], |lab, group, _| {
        let db3 = lab.host("db3").unwrap();
        stand::wait("the row", || has_row(&db3, 1));
        db3.sql("SET GLOBAL super_read_only = OFF; SET sql_log_bin = 0; DELETE FROM app.t; SET GLOBAL super_read_only = ON").unwrap();
        let rejoin = |server| {
            stand::say(group, "client", &["rejoin", "app1", server, "--discard-all", "--yes"])
        };
        assert!(!rejoin("db1").status.success());
        let said = rejoin("db3");
        assert!(said.status.success() && has_row(&db3, 1), "{said:?}");

        healing::wait_healed(lab, group).unwrap();
        let db2 = lab.host("db2").unwrap();
        db2.systemctl(&["stop", "mysql"]).unwrap();
        stand::wait_problem(group, "problem.server_unreachable");
        let said = rejoin("db2");
        assert!(said.status.success() && was_cloned(&db2), "{said:?}");
    });
}

#[test]
fn long_copy_shows_its_remaining_time_and_a_cancellation_stops_it() {
    with_cluster(&[], |lab, group, _| {
        let (db1, db3) = (lab.host("db1").unwrap(), lab.host("db3").unwrap());
        stand::wait("the row", || has_row(&db3, 1));
        // On a fast machine, MySQL 8.0 copies a small database before `clone_max_data_bandwidth` slows it down.
        let donor = lab.host("db2").unwrap();
        shell(&donor, "tc qdisc add dev eth0 root tbf rate 20mbit burst 256k latency 50ms");
        db3.sql("SET GLOBAL super_read_only = OFF; SET sql_log_bin = 0; DELETE FROM app.t; SET GLOBAL super_read_only = ON").unwrap();
        db1.sql("UPDATE app.t SET v = 'changed'").unwrap();
        stand::wait_problem(group, "problem.cannot_follow");
        let rejoin = ["rejoin", "app1", "db3", "--discard-all", "--yes"];
        let _command = group.start_cli("m1", &rejoin).unwrap();
        group
            .wait_cluster("the remaining time", SOON, |it| {
                it["chores"][0]["progress"]["left_s"].is_u64()
            })
            .unwrap();
        stand::say(group, "client", &["routine", "cancel", "app1", "--yes"]);
        let clones =
            "SELECT COUNT(*) FROM information_schema.processlist WHERE info LIKE 'CLONE INSTANCE%'";
        stand::wait("the end of the clone", || db3.sql_value(clones).unwrap() == "0");
        let state = || db3.sql_value("SELECT state FROM performance_schema.clone_status").unwrap();
        stand::wait("the clone to fail", || state() == "Failed");
        shell(&donor, "tc qdisc del dev eth0 root");
        group
            .wait_cluster("the end of the routine", SOON, |it| it["routine"]["is_over"] == true)
            .unwrap();
        assert_eq!(shell(&db3, "ls /srv/data.extra"), "");
        assert_eq!(db3.sql_value("SELECT COUNT(*) FROM app.t").unwrap(), "0");
        group.expect("m1", &rejoin).unwrap();
    });
}

#[test]
fn forecast_says_that_it_cannot_count_a_running_ddl_statement() {
    let lab = stand::lab();
    let group = stand::group(&lab, &[]);
    let held: Vec<_> = lab.servers()[1..]
        .iter()
        .map(|it| {
            let mut session = it.session().unwrap();
            session.sql(SOON, "BEGIN; SELECT * FROM app.t").unwrap();
            session
        })
        .collect();
    lab.host("db1").unwrap().sql("ALTER TABLE app.t ADD COLUMN more INT").unwrap();
    group
        .wait_cluster("the forecast", SOON, |it| it["forecasts"][0]["is_catch_up_open"] == true)
        .unwrap();
    drop(held);
    group
        .wait_cluster("the forecast", SOON, |it| it["forecasts"][0]["is_catch_up_open"].is_null())
        .unwrap();
}
