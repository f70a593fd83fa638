//! A crash with relaxed flushing.

use std::path::Path;

use conclave_lab::lossy::Disk;

use super::*;

const DOUBT: &str = "problem.rows_may_be_lost";

fn relax(group: &Group<'_>, server: &Host, value: u32) {
    server.sql(&format!("SET GLOBAL innodb_flush_log_at_trx_commit = {value}")).unwrap();
    stand::wait("the record of the flushing", || {
        recorded(group, &server.name())["relaxed"].is_object()
    });
}

fn rows(server: &Host) -> u32 {
    server.sql_value("SELECT COUNT(*) FROM app.t").unwrap().parse().unwrap()
}

/// Cuts the power of a primary whose disk drops unsynced writes.
fn power_cut_loses_rows(value: u32) {
    let lab = Lab::up(conclave_lab::LabSpec::default()).unwrap();
    let db1 = lab.host("db1").unwrap();
    db1.kill_mysqld().unwrap();
    // The files of this disk are dated 1970, so mysqld would purge every binlog file at its start.
    shell(
        &db1,
        "printf '[mysqld]\\nbinlog_expire_logs_seconds = 0\\n' >> /srv/my.cnf; mv /srv/data /srv/before; mkdir /srv/data",
    );
    let disk = Disk::of_host(&db1, Path::new("/srv/data")).unwrap();
    shell(&db1, "cp -r /srv/before/. /srv/data && rm -r /srv/before");
    db1.start_mysqld().unwrap();
    lab.replicate("db1").unwrap();
    let group = stand::group(&lab, &["heal = true", "end_interval_when_healed = true"]);
    relax(&group, &db1, value);
    db1.sql("SET GLOBAL innodb_flush_log_at_timeout = 2700").unwrap();
    shell(&db1, "find /srv/data -exec sync {} +");
    db1.sql(&(1..=300).map(insert).collect::<Vec<_>>().join("; ")).unwrap();
    db1.power_off().unwrap();

    let primary = replaced(&lab, &group, "db1");
    group.expect("m1", &["pause", "app1", "--reason", "test"]).unwrap();
    db1.power_on(false).unwrap();
    let _disk = disk.boot(&db1, 1).unwrap();
    shell(
        &db1,
        "cp -r /srv/data /srv/left && umount /srv/data && rmdir /srv/data && mv /srv/left /srv/data",
    );
    db1.start_mysqld().unwrap();
    stand::wait_problem(&group, DOUBT);
    let executed = |it: &Host| it.sql_value("SELECT @@gtid_executed").unwrap();
    assert_eq!((executed(&db1), rows(&primary)), (executed(&primary), 300));
    assert!(rows(&db1) < 300, "the disk has lost no row");

    group.expect("m1", &["resume", "app1"]).unwrap();
    stand::wait("the end of the clone", || db1.sql("DO 1").is_err());
    db1.kill_mysqld().ok();
    db1.start_mysqld().unwrap();
    healing::wait_healed(&lab, &group).unwrap();
}

#[test]
fn primary_that_has_lost_rows_in_a_power_cut_with_the_value_0_is_doubted_and_copied() {
    power_cut_loses_rows(0);
}

#[test]
fn primary_that_has_lost_rows_in_a_power_cut_with_the_value_2_is_doubted_and_copied() {
    power_cut_loses_rows(2);
}

/// A way to end the mysqld of a host.
type End = fn(&Host);

/// The unit starts mysqld again.
fn shut_down_and_start(server: &Host) {
    let process = || server.systemctl(&["show", "--property=MainPID", "--value", "mysql"]).unwrap();
    let before = process();
    // The server may close the connection before the client does.
    drop(server.sql("SHUTDOWN"));
    stand::wait("the next mysqld", || ![&*before, "0"].contains(&&*process()));
}

#[test]
fn replica_is_doubted_only_after_an_end_that_can_lose_rows() {
    with_cluster(&[], |lab, group, _| {
        let db3 = lab.host("db3").unwrap();
        let ends: [(u32, End, bool); 3] =
            [(2, kill, false), (0, shut_down_and_start, false), (0, kill, true)];
        for (id, (value, end, is_copied)) in (2..).zip(ends) {
            relax(group, &db3, value);
            lab.host("db1").unwrap().sql(&insert(id)).unwrap();
            stand::wait("the row", || has_row(&db3, id));
            end(&db3);
            stand::wait("the examination", || recorded(group, "db3")["relaxed"].is_null());
            healing::wait_healed(lab, group).unwrap();
            assert_eq!(was_cloned(&db3), is_copied, "value {value}, round {id}");
        }
    });
}

#[test]
fn last_server_is_promoted_although_it_is_in_doubt_and_a_clean_verify_ends_the_risk() {
    with_shape(witnessed(), &[], |lab, group, _| {
        let (db1, db2) = (lab.host("db1").unwrap(), lab.host("db2").unwrap());
        stand::wait("the row", || has_row(&db2, 1));
        // No clone copies this table's rows, so only a comparison can end the doubt.
        db1.sql("CREATE TABLE app.scratch (id INT PRIMARY KEY) ENGINE = MyISAM").unwrap();
        stand::wait_recorded(group, "MyISAM");
        group.expect("m1", &["pause", "app1", "--reason", "test"]).unwrap();
        relax(group, &db2, 0);
        db2.sql("FLUSH LOCAL ENGINE LOGS").unwrap();
        kill(&db2);
        let cluster = stand::wait_problem(group, DOUBT);
        assert!(cluster["risks"].to_string().contains("flushed_rows"), "{cluster}");
        db2.sql("START REPLICA").unwrap();
        let said = stand::say(group, "client", &["switchover", "app1", "--to", "db2", "--dry-run"]);
        assert!(String::from_utf8_lossy(&said.stdout).contains("relaxed"), "{said:?}");

        db1.systemctl(&["stop", "mysql"]).unwrap();
        stand::wait("the failover", || {
            stand::say(group, "client", &["failover", "app1", "--yes"]).status.success()
        });
        assert!(stand::report(group)["loss"].to_string().contains("relaxed flushing"));
        assert_eq!(stand::wait_problem(group, DOUBT)["primary"], "db2");
        group.expect("m1", &["resume", "app1"]).unwrap();
        group.expect("m1", &["rejoin", "app1", "db1"]).unwrap();
        stand::wait("the end of the doubt", || {
            recorded(group, "db2")["has_crashed_unflushed"].is_null()
        });
        assert!(!was_cloned(&db1) && !was_cloned(&db2));
        db2.sql("DROP TABLE app.scratch").unwrap();
        stand::restart(group);
    });
}

#[test]
fn restarted_primary_that_may_lack_rows_is_replaced_and_not_made_writable() {
    with_cluster(&[], |lab, group, _| {
        let db1 = lab.host("db1").unwrap();
        relax(group, &db1, 0);
        group.expect("m1", &["pause", "app1", "--reason", "test"]).unwrap();
        kill(&db1);
        let problems = stand::wait_problem(group, DOUBT)["problems"].to_string();
        assert!(problems.contains("conclave resume app1"), "{problems}");
        stand::wait("the failover", || {
            stand::say(group, "client", &["failover", "app1", "--ignore-last-failover", "--yes"])
                .status
                .success()
        });
        group.expect("m1", &["resume", "app1"]).unwrap();
        healing::wait_healed(lab, group).unwrap();
        assert!(was_cloned(&db1));
    });
}
