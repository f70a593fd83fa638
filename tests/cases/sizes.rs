//! Clusters with many connections, accounts, replicas, GTIDs and events.

use std::{fs, thread, time::Duration};

use conclave_lab::{Group, Lab, LabSpec, sizes};

use super::stand::{self, SOON};

fn instrumented() -> Lab {
    let my_cnf =
        ["performance_schema_max_thread_instances=1200", "performance_schema_digests_size=500"];
    let my_cnf = my_cnf.map(Into::into).into();
    Lab::up_replicated(LabSpec { performance_schema: true, my_cnf, ..LabSpec::default() }).unwrap()
}

fn status(group: &Group<'_>) -> String {
    String::from_utf8(stand::say(group, "m1", &["status", "app1"]).stdout).unwrap()
}

/// Returns the number of `KILL` statements of a switchover beside a batch job and 400 idle connections.
fn kills_of_a_switchover(lab: &Lab) -> u64 {
    let group = stand::group(lab, &[]);
    let db1 = lab.host("db1").unwrap();
    sizes::prepare_job(&db1).unwrap();
    let _crowd = sizes::crowd(&lab.host("client").unwrap(), &db1, 400).unwrap();
    let writer = stand::writer(lab);
    stand::wait_fit(&group, "db2");
    thread::scope(|scope| {
        let job = scope.spawn(|| db1.sql_within(SOON, sizes::JOB));
        stand::wait("the job", || sizes::has_job(&db1));
        // On a busy machine the rollback can outlast the first try.
        stand::wait("the switchover", || {
            stand::say(&group, "m1", &["switchover", "app1", "--to", "db2", "--cut", "--yes"])
                .status
                .success()
        });
        assert!(job.join().unwrap().is_err());
    });
    stand::nothing_lost(lab, writer, "db2");
    assert_eq!(lab.host("db2").unwrap().sql_value("SELECT MAX(v) FROM app.batch").unwrap(), "");
    sizes::counter(&db1, "Com_kill").unwrap()
}

#[test]
fn switchover_kills_the_batch_job_and_no_idle_connection_one_by_one() {
    let kills = kills_of_a_switchover(&instrumented());
    assert!((1..100).contains(&kills), "{kills}");
}

#[test]
fn switchover_ends_a_batch_job_without_the_performance_schema() {
    assert!(kills_of_a_switchover(&stand::prepared_lab()) > 0);
}

/// Asks for a switchover beside a batch job. Writes cannot end until `hold` after the kill of that job, as with a long rollback.
/// A table lock of the managers' own account, which they never kill, gives that wait a known length.
fn switchover_beside_a_long_rollback(
    lab: &Lab,
    deadline: &str,
    hold: Duration,
) -> (bool, Duration) {
    let (group, db1) = (stand::group(lab, &[]), lab.host("db1").unwrap());
    sizes::prepare_job(&db1).unwrap();
    db1.sql("CREATE TABLE app.held (id INT PRIMARY KEY)").unwrap();
    let mut writer = stand::writer(lab);
    stand::wait_fit(&group, "db2");
    let mut holder = lab.host("client").unwrap().session_to(&db1).unwrap();
    holder.sql(SOON, "LOCK TABLES app.held WRITE").unwrap();
    let has_worked = thread::scope(|scope| {
        let job = scope.spawn(|| db1.sql_within(SOON, sizes::JOB));
        stand::wait("the job", || sizes::has_job(&db1));
        let words = ["switchover", "app1", "--to", "db2", "--cut", "--yes", "--deadline", deadline];
        scope.spawn(move || {
            assert!(job.join().unwrap().is_err());
            thread::sleep(hold);
            drop(holder);
        });
        stand::say(&group, "m1", &words).status.success()
    });
    stand::writes_again(&mut writer, stand::now());
    (has_worked, writer.stop().unwrap().longest_gap())
}

#[test]
fn switchover_waits_for_a_rollback_of_over_a_second() {
    assert!(switchover_beside_a_long_rollback(&instrumented(), "30s", Duration::from_secs(2)).0);
}

#[test]
fn switchover_waits_for_a_rollback_only_until_its_deadline() {
    let (has_worked, pause) =
        switchover_beside_a_long_rollback(&instrumented(), "3s", Duration::from_secs(9));
    assert!(!has_worked && pause < Duration::from_secs(7), "{has_worked} {pause:?}");
}

#[test]
fn cluster_with_three_ackers_fails_over_without_another_replica() {
    let lab = Lab::up_replicated(LabSpec { servers: 5, ..LabSpec::default() }).unwrap();
    let group = stand::group(&lab, &[]);
    assert!(status(&group).contains("note.too_many_ackers"));
    let file = group.write_cluster("", &[]).unwrap();
    let text = ["db4", "db5"].iter().fold(fs::read_to_string(&file).unwrap(), |text, name| {
        text.replace(
            &format!("name = \"{name}\"\n"),
            &format!("name = \"{name}\"\nacker = false\n"),
        )
    });
    fs::write(&file, text).unwrap();
    group.expect("m1", &["cluster", "apply", file.to_str().unwrap(), "--yes"]).unwrap();
    let db1 = lab.host("db1").unwrap();
    stand::wait("two ackers", || {
        sizes::counter(&db1, "Rpl_semi_sync_source_clients").unwrap() == 2
    });
    group.wait_healthy(SOON).unwrap();
    assert!(!status(&group).contains("note.too_many_ackers"));

    let mut writer = stand::writer(&lab);
    lab.host("db5").unwrap().power_off().unwrap();
    stand::wait("db5 to be missed", || {
        let said = status(&group);
        said.contains("unreachable") && said.contains("app1 is protected")
    });
    db1.power_off().unwrap();
    let primary = stand::new_primary(&group, "db1");
    stand::writes_again(&mut writer, stand::now());
    stand::nothing_lost(&lab, writer, &primary);
}

/// Adds the GTIDs of earlier servers, with 59 bytes each.
fn add_old_gtids(lab: &Lab, numbers: std::ops::Range<u32>) {
    let old: Vec<String> = numbers
        .map(|n| format!("{n:08}-1111-2222-3333-444444444444:1-48211:48213-9054444"))
        .collect();
    for server in lab.servers() {
        server.sql(&format!("SET GLOBAL gtid_purged = '+{}'", old.join(","))).unwrap();
    }
}

#[test]
fn five_managers_fail_over_with_the_largest_gtid_set_and_status_names_a_larger_one() {
    let lab = Lab::up_replicated(LabSpec { managers: 5, ..LabSpec::default() }).unwrap();
    add_old_gtids(&lab, 1..540);
    let mut group = stand::group(&lab, &[]);
    let db1 = lab.host("db1").unwrap();
    let bytes: usize = db1.sql_value("SELECT LENGTH(@@gtid_executed)").unwrap().parse().unwrap();
    assert!(bytes > 31_500, "{bytes}");
    let mut writer = stand::writer(&lab);
    db1.kill_mysqld().unwrap();
    let primary = stand::new_primary(&group, "db1");
    stand::writes_again(&mut writer, stand::now());
    stand::nothing_lost(&lab, writer, &primary);
    group.expect("m1", &["cluster", "end-interval", "app1"]).unwrap();

    for name in group.names() {
        group.kill(&name).unwrap();
    }
    db1.start_mysqld().unwrap();
    add_old_gtids(&lab, 540..600);
    for name in group.names() {
        group.start(&name).unwrap();
    }
    let cluster = stand::wait_problem(&group, "problem.too_large");
    assert_ne!(cluster["protection"]["level"], "full");
    assert!(cluster.to_string().contains("only up to 32 kB"), "{cluster}");
}

#[test]
fn events_past_the_limit_are_a_problem_and_jam_no_failover() {
    let lab = stand::prepared_lab();
    let group = stand::group(&lab, &[]);
    let db1 = lab.host("db1").unwrap();
    let schema = "s".repeat(64);
    let event = |n| {
        format!(
            "CREATE EVENT {schema}.e{n:063} ON SCHEDULE EVERY 1 YEAR STARTS NOW() + INTERVAL 1 YEAR DO DO 0;"
        )
    };
    let events: String = (0..1900).map(event).collect();
    db1.sql_within(SOON * 3, &format!("CREATE DATABASE {schema}; {events}")).unwrap();
    stand::wait("the problem", || status(&group).contains("1900"));
    let cluster = stand::wait_problem(&group, "problem.too_large");
    assert_eq!(cluster["protection"]["level"], "at_risk");
    assert!(!status(&group).contains("cannot record"));
    stand::wait_recorded(&group, &format!("e{:063}", 800));
    db1.kill_mysqld().unwrap();
    let primary = lab.host(&stand::new_primary(&group, "db1")).unwrap();
    let enabled = "SELECT COUNT(*) FROM information_schema.events WHERE STATUS = 'ENABLED'";
    stand::wait("the recorded events", || primary.sql_value(enabled).unwrap() == "842");
    stand::wait("the count of the others", || status(&group).contains("1058 scheduled events"));
}

#[test]
fn polls_read_no_list_of_accounts_and_a_failover_opens_no_table() {
    let lab = instrumented();
    let (db1, db2) = (lab.host("db1").unwrap(), lab.host("db2").unwrap());
    sizes::add_accounts(&db1, 10_000).unwrap();
    let group = stand::group(&lab, &["heal = true"]);
    let runs = |server: &conclave_lab::Host, condition: &str| -> u64 {
        let sql = format!(
            "SELECT COALESCE(SUM(COUNT_STAR), 0) FROM performance_schema.events_statements_summary_by_digest WHERE {condition}"
        );
        server.sql_value(&sql).unwrap().parse().unwrap()
    };
    db2.sql("TRUNCATE performance_schema.events_statements_summary_by_digest").unwrap();
    stand::wait("60 polls", || runs(&db2, "DIGEST_TEXT = 'SHOW REPLICA STATUS'") >= 60);
    let scans = runs(&db2, "SUM_ROWS_EXAMINED >= 10000 * COUNT_STAR");
    assert!(scans < 30, "{scans}");
    let identity = "DIGEST_TEXT = 'SELECT @@`server_uuid` AS `server_uuid`'";
    stand::wait("a check of the VIP with one statement", || runs(&db1, identity) > 0);

    db1.kill_mysqld().unwrap();
    let primary = lab.host(&stand::new_primary(&group, "db1")).unwrap();
    stand::wait_recorded(&group, "succession");
    assert_eq!(runs(&primary, "LOWER(DIGEST_TEXT) LIKE '%innodb_tables`%'"), 0);
}

#[test]
fn audits_close_their_connections_in_order() {
    let lab = stand::prepared_lab();
    let (group, db2) = (stand::group(&lab, &[]), lab.host("db2").unwrap());
    let before = sizes::counter(&db2, "Aborted_clients").unwrap();
    // Each preview audits the hosts over a new connection to mysqld.
    for _ in 0..20 {
        stand::say(&group, "m1", &["cluster", "harden", "app1"]);
    }
    // A probe that misses its deadline on a busy machine is aborted.
    let aborted = sizes::counter(&db2, "Aborted_clients").unwrap() - before;
    assert!(aborted < 10, "{aborted}");
}
