//! The primary's mysqld is dead, and its disk is read.

use conclave_lab::{Group, Host, LabSpec, mysql5::Five};
use serde_json::Value;

use super::kind::{By, Kind, Product, ends_with, group, hosts, level, report, says, with};
use crate::cases::{
    data::{self, insert, rows, state, tail},
    stand::{self, SOON},
};

/// Files of a rescue that lie on a server's disk.
fn leftovers(host: &Host) -> Vec<String> {
    let listed = host.run("ls", &["/srv/data"], &[]).unwrap();
    assert!(listed.status.success(), "{listed:?}");
    let names = String::from_utf8(listed.stdout).unwrap();
    names.lines().filter(|name| name.contains("rescue")).map(str::to_owned).collect()
}

pub fn replicas_that_are_level_follow_the_first_of_them(kind: Kind) {
    let lab = kind.lab(LabSpec::default());
    let (group, [db1, db2, db3]) = (group(&lab, "fenced", &[]), hosts(&lab));
    if kind.0 == Product::MariaDb {
        let acknowledge =
            "STOP REPLICA; SET GLOBAL rpl_semi_sync_slave_enabled = ON; START REPLICA";
        [&db2, &db3].into_iter().for_each(|replica| drop(kind.say(replica, acknowledge)));
        db1.sql("SET GLOBAL rpl_semi_sync_master_enabled = ON").unwrap();
    }
    insert(&db1, 0..50);
    level(&db2, &db1);
    level(&db3, &db1);
    let before = state(&db1);
    db1.kill_mysqld().unwrap();
    ends_with(&group, &before, &[&db2, &db3]);
}

pub fn rows_that_only_the_dead_primary_had_are_on_all_servers(kind: Kind) {
    let lab = kind.lab(LabSpec::default());
    let group = group(&lab, "fenced", &[("policy", "last_failover_minutes = 0")]);
    let [db1, db2, db3] = hosts(&lab);
    let is_audited = |cluster: &Value| !cluster.to_string().contains("has not shown it over SSH");
    group.wait_cluster("waiting for the audits of the hosts", SOON, is_audited).unwrap();
    let before = state(&tail(&lab));
    db1.kill_mysqld().unwrap();
    ends_with(&group, &before, &[&db2, &db3]);
    assert_eq!(rows(&db3, "w"), 601);
    says(&group, "app1", "binary log was read to its end");
    if kind.has_gtids() {
        says(&group, "app1", "from the disk of db1: 603 transaction(s)");
        assert_eq!(leftovers(&db2), [""; 0]);
        lab.heal().unwrap();
        db1.start_mysqld().unwrap();
        group.wait_healthy(SOON).expect("db1 is a replica: it has nothing extra");
        level(&db1, &db2);
    }
}

/// db3 is preferred and lacks more than db2, over rotations of all logs; both lack the tail.
fn candidate_is_behind(kind: Kind, spec: LabSpec, setting_of_db2: Option<&str>) {
    let lab = kind.lab(spec);
    let [db1, db2, db3] = hosts(&lab);
    setting_of_db2.into_iter().for_each(|line| kind.restart_with(&db2, line));
    let group = group(&lab, "fenced", &[("db3", "promotion = \"prefer\"")]);
    insert(&db1, 0..50);
    level(&db3, &db1);
    lab.split("db1", "db3").unwrap();
    insert(&db1, 50..100);
    db1.sql("FLUSH BINARY LOGS").unwrap();
    db2.sql("FLUSH LOCAL LOGS").unwrap();
    insert(&db1, 100..150);
    level(&db2, &db1);
    let before = state(&tail(&lab));
    db1.kill_mysqld().unwrap();
    ends_with(&group, &before, &[&db3, &db2]);
    says(&group, "app1-1", "promoted: db3");
    assert_eq!((rows(&db2, "t"), rows(&db2, "w")), (160, 601));
}

/// Relay logs are named after the host then, and the state of replication is in files before MySQL 8.
pub fn candidate_that_is_behind_gets_it_all_with_the_servers_default_settings(kind: Kind) {
    let unset =
        ["relay_log", "relay_log_recovery", "master_info_repository", "relay_log_info_repository"];
    let mut spec = LabSpec { unset: unset.map(Into::into).into(), ..LabSpec::default() };
    let needs_to_log = kind.hands_on() && kind.0 != Product::MariaDb;
    spec.my_cnf.extend((!needs_to_log).then(|| "log_slave_updates=OFF".into()));
    candidate_is_behind(kind, spec, None);
}

pub fn candidate_that_is_behind_gets_it_all_with_workers_mixed_format_and_other_names(kind: Kind) {
    let own: &[&str] = match kind.0 {
        Product::Mysql => &["replica_parallel_workers=8"],
        Product::Older(Five::Seven) => &[
            "slave_parallel_workers=4",
            "slave_parallel_type=LOGICAL_CLOCK",
            "slave_preserve_commit_order=ON",
        ],
        Product::Older(Five::Six) => &["slave_parallel_workers=4"],
        Product::MariaDb => {
            &["slave_parallel_threads=4", "log_bin_compress=ON", "log_bin_compress_min_len=10"]
        }
    };
    let all = ["binlog_format=MIXED", "relay_log_index=received.index"];
    let mut spec = with(&[own, &all].concat());
    // Without `relay_log`, MariaDB does not show its `relay_log_index`.
    match kind.0 {
        Product::MariaDb => spec.unset.push("relay_log".into()),
        Product::Mysql | Product::Older(_) => spec.my_cnf.push("relay_log=relay".into()),
    }
    candidate_is_behind(kind, spec, None);
}

pub fn what_only_a_replica_has_that_does_not_log_it_comes_from_the_disk(kind: Kind) {
    let line = match kind {
        // It does not start without logging.
        Kind(Product::Older(Five::Six), By::Gtid) => "binlog_ignore_db=app",
        Kind(_, _) => "log_slave_updates=OFF",
    };
    candidate_is_behind(kind, with(&["binlog_format=ROW"]), Some(line));
}

/// Both have begun while neither can end.
pub fn replicas_that_are_behind_by_different_amounts_are_brought_level_side_by_side(kind: Kind) {
    let lab = kind.lab(LabSpec { servers: 4, ..LabSpec::default() });
    let (group, [db1, db2, db3, db4]) = (group(&lab, "fenced", &[]), hosts(&lab));
    for (from, replica) in [(0, &db4), (50, &db3), (100, &db2)] {
        insert(&db1, from..from + 50);
        level(replica, &db1);
        lab.split("db1", &replica.name()).unwrap();
    }
    insert(&db1, 150..200);
    let before = state(&db1);
    let held = [&db3, &db4].map(|replica| stand::hold(replica, "app.t"));
    db1.kill_mysqld().unwrap();
    [&db3, &db4].into_iter().for_each(stand::wait_held);
    assert_eq!([&db2, &db3, &db4].map(|host| rows(host, "t")), [200, 100, 50]);
    drop(held);
    ends_with(&group, &before, &[&db2, &db3, &db4]);
}

/// The log of db1 ends so many bytes earlier, as after a write that was cut short.
fn tear(db1: &Host, bytes: u64) {
    let index = std::fs::read_to_string(db1.srv().join("data/binlog.index")).unwrap();
    let newest = index.lines().last().unwrap().trim_start_matches("./").to_owned();
    let file = std::fs::File::options().write(true).open(db1.srv().join("data").join(newest));
    let file = file.unwrap();
    file.set_len(file.metadata().unwrap().len() - bytes).unwrap();
}

pub fn torn_end_of_the_log_is_left_out_and_told(kind: Kind) {
    let lab = kind.lab(super::kind::patient(with(&["sync_binlog=0"])));
    let (group, [db1, db2, db3]) = (group(&lab, "fenced", &[]), hosts(&lab));
    let before = state(&tail(&lab));
    insert(&db1, 0..1);
    // It is dead before anybody can have read its log.
    group.expect("m1", &["pause", "app1"]).unwrap();
    db1.kill_mysqld().unwrap();
    tear(&db1, 10);
    group.expect("m1", &["resume", "app1"]).unwrap();
    ends_with(&group, &before, &[&db2, &db3]);
    says(&group, "app1", "an incomplete last transaction was skipped");
}

pub fn rescue_that_runs_into_a_row_of_one_replica_is_executed_by_another_one(kind: Kind) {
    let lab = kind.lab(LabSpec::default());
    let (group, [db1, db2, db3]) = (group(&lab, "fenced", &[]), hosts(&lab));
    let before = state(&tail(&lab));
    kind.write_aside(&db2, "w", 1100);
    db1.kill_mysqld().unwrap();
    ends_with(&group, &before, &[&db3]);
    says(
        &group,
        "app1-1",
        "db2 could not apply the missing transactions, so another replica is tried",
    );
}

pub fn rescue_that_runs_into_a_row_of_all_replicas_keeps_the_file_and_names_the_loss(kind: Kind) {
    let lab = kind.lab(LabSpec::default());
    let (group, [db1, db2, db3]) = (group(&lab, "fenced", &[]), hosts(&lab));
    tail(&lab);
    kind.write_aside(&db2, "w", 1100);
    kind.write_aside(&db3, "w", 1100);
    db1.kill_mysqld().unwrap();
    let is_third = |cluster: &Value| cluster["epoch"].as_u64() >= Some(3);
    let is_over = |cluster: &Value| is_third(cluster) || cluster["primary"] != "db1";
    group.wait_cluster("waiting for both replicas to have tried", SOON * 2, is_over).unwrap();
    let new = lab.host(&stand::new_primary(&group, "db1")).unwrap();
    // What came before that row is there, once, however often it was tried.
    assert_eq!(rows(&new, "w"), 401);
    says(&group, "app1", "are still on its disk and not on the new primary");
    if kind.has_gtids() {
        says(&group, "app1", " 201 transaction(s) of db1 are still on its disk");
    }
    assert_eq!(state(&db2), state(&db3));
    says(&group, "app1", "error 1062");
    let tool = if kind.0 == Product::MariaDb { "mariadb-binlog" } else { "mysqlbinlog" };
    let said = report(&group, "app1");
    let is_named = |file: &String| said.contains(&format!("{tool} -vv /srv/data/{file}"));
    assert!(leftovers(&new).iter().any(is_named), "{:?}: {said}", leftovers(&new));
    assert_eq!(stand::reached_writable(&lab), [new.name()]);
}

/// Fifty megabytes are left, and the host is slow to find that out: it is sent more meanwhile than it takes.
const FILL: &str = r#"
fallocate -l $((($(stat -f -c %a /srv) - 12800) * $(stat -f -c %S /srv))) /srv/filler
cp /usr/bin/stat /srv/stat
printf '#!/bin/sh\n[ "$1" != -f ] || sleep 0.2\nexec /srv/stat "$@"\n' >/srv/slow
chmod +x /srv/slow
mount --bind /srv/slow /usr/bin/stat
"#;

/// It would have been opened with a full disk. The dead primary's host has this program, unlike in other cases.
pub fn candidate_without_room_for_the_tail_is_passed_over_and_left_as_it_was(kind: Kind) {
    let lab = kind.lab(LabSpec { srv_mb: Some(1000), ..LabSpec::default() });
    let (group, [db1, db2, db3]) = (group(&lab, "fenced", &[]), hosts(&lab));
    db1.install_conclave(crate::program()).unwrap();
    data::large(&tail(&lab), 60);
    let before = state(&db1);
    let filled = db2.run("sh", &["-ec", FILL], &[]).unwrap();
    assert!(filled.status.success(), "{filled:?}");
    db1.kill_mysqld().unwrap();
    ends_with(&group, &before, &[&db3]);
    says(&group, "app1-1", "not enough disk space");
    assert!(!report(&group, "app1-1").contains("accepted no data"), "each refusal was heard");
    let logs: String =
        group.names().iter().map(|it| std::fs::read_to_string(group.log(it)).unwrap()).collect();
    assert!(logs.contains("the binary log of db1 was scanned on its host"));
    assert_eq!(leftovers(&db2), [""; 0]);
}

/// db2 has received much, in many files, and somebody has stopped its applier; that of db3 has stopped at a row of its
/// own; and both lack the tail.
pub fn replica_whose_applier_was_stopped_is_promoted_and_one_whose_applier_failed_is_not(
    kind: Kind,
) {
    let lab = kind.lab(with(super::TINY_FILES));
    let policy = [("policy", "rejoin = false"), ("policy", "start_appliers = true")];
    let group = group(&lab, "fenced", &policy);
    let [db1, db2, db3] = hosts(&lab);
    kind.say(&db2, "STOP REPLICA SQL_THREAD");
    kind.write_aside(&db3, "t", 150);
    insert(&db1, 0..300);
    for host in [&db2, &db3] {
        let read = || kind.say(host, "SHOW REPLICA STATUS")[0][5..=6].to_vec();
        stand::wait("the replicas to have received it", || read() == stand::log_status(&db1));
    }
    let before = state(&tail(&lab));
    db1.kill_mysqld().unwrap();
    ends_with(&group, &before, &[&db2]);
    says(&group, "app1", "1062");
    assert_eq!(rows(&db3, "t"), 151);
}

/// Waits until a leader has begun to bring what is missing, and names it.
fn bringing(group: &Group<'_>, after: Option<&str>) -> String {
    let brings = |cluster: &Value| {
        let steps = cluster["attempt"]["steps"].as_array().into_iter().flatten();
        steps.clone().any(|step| step["progress"]["unit"] == "bytes_brought")
    };
    let leader = || group.leader().unwrap_or_default().filter(|name| after != Some(name));
    let brings = |cluster: &Value| brings(cluster) && leader().is_some();
    group.wait_cluster("waiting for something to be brought", SOON, brings).unwrap();
    leader().expect("it leads still")
}

/// The leader is killed while it brings the tail, and all sessions to the dead primary's host end while the next
/// one does.
pub fn large_tail_whose_rescue_loses_its_leader_and_then_ssh_is_on_all_servers(kind: Kind) {
    let lab = kind.lab(LabSpec { relay_log_recovery: false, ..LabSpec::default() });
    let (mut group, [db1, db2, db3]) = (group(&lab, "fenced", &[]), hosts(&lab));
    let before = state(&data::heavy(&lab));
    db1.kill_mysqld().unwrap();
    let leader = bringing(&group, None);
    group.kill(&leader).unwrap();
    let shell = |script| assert!(db1.run("sh", &["-ec", script], &[]).unwrap().status.success());
    // So slowly that most of it is yet to come. The sshd that listens is left alone.
    shell("tc qdisc add dev eth0 root tbf rate 40mbit burst 256k latency 1s");
    bringing(&group, Some(&leader));
    shell("pkill -P \"$(cat /run/sshd.pid)\"; tc qdisc del dev eth0 root");
    ends_with(&group, &before, &[&db2, &db3]);
    assert_eq!(rows(&db3, "many"), 1_000_000);
}

/// It takes longer on db2 than a step or an attempt may stand still.
pub fn transaction_that_takes_long_is_waited_for(kind: Kind) {
    let lab = kind.lab(LabSpec::default());
    let short = ("policy", "step_deadline_ms = 6000\nprogress_budget_ms = 12000");
    let (group, [db1, db2, db3]) = (group(&lab, "fenced", &[short]), hosts(&lab));
    let id = db2.sql_value("SELECT @@server_id").unwrap();
    let slow = format!(
        "SET binlog_format = STATEMENT; \
         INSERT INTO app.t (id, v) VALUES (1, SLEEP(IF(@@GLOBAL.server_id = {id}, 15, 0)))"
    );
    tail(&lab).sql(&slow).unwrap();
    insert(&db1, 2..5);
    let before = state(&db1);
    db1.kill_mysqld().unwrap();
    ends_with(&group, &before, &[&db2, &db3]);
    says(&group, "app1-1", "promoted: db2");
    assert!(!report(&group, "app1-1").contains("step made no progress"), "no run has given up");
}
