//! Clusters of other shapes and with other rules, as MHA's users have them.

use conclave_lab::{Host, LabSpec, mysql5::Five};

use super::kind::{By, Kind, Product, ends_with, group, hosts, level, says};
use crate::cases::{
    data::{self, insert, state},
    mariadb, modes, mysql5,
    stand::{self, SOON},
    switchover::switched,
};

/// Nothing has been written yet.
fn follow(kind: Kind, replica: &Host, source: &Host) {
    let [file, position] = stand::log_status(source);
    let from = match kind {
        Kind(_, By::Place) => format!("MASTER_LOG_FILE = '{file}', MASTER_LOG_POS = {position}"),
        Kind(Product::MariaDb, By::Gtid) => "MASTER_USE_GTID = slave_pos".into(),
        Kind(_, By::Gtid) => "MASTER_AUTO_POSITION = 1".into(),
    };
    let (ip, password) = (source.ip(), conclave_lab::REPL_PASSWORD);
    let user = conclave_lab::repl_user(&replica.name());
    let link = format!(
        "MASTER_HOST = '{ip}', MASTER_USER = '{user}', MASTER_PASSWORD = '{password}', {from}"
    );
    kind.change(replica, &(link + if kind.0 == Product::Mysql { ", MASTER_SSL = 1" } else { "" }));
}

/// What a replica's link is like, but for its source.
fn link(kind: Kind, replica: &Host) -> Vec<String> {
    match kind.0 {
        Product::Mysql => modes::link(replica),
        Product::Older(Five::Seven) => mysql5::link_of_seven(replica),
        Product::Older(Five::Six) | Product::MariaDb => mariadb::link(replica),
    }
}

/// There is no other link that the old primary's could be modelled on.
pub fn two_servers_are_handed_over_and_back_under_writes_and_keep_the_options_of_their_link(
    kind: Kind,
) {
    const CIPHER: &str = "ECDHE-RSA-AES128-GCM-SHA256";
    let lab = kind.lab(LabSpec { servers: 2, ..LabSpec::default() });
    let [db1, db2] = hosts(&lab);
    kind.change(&db2, &format!("MASTER_SSL_CIPHER = '{CIPHER}', MASTER_CONNECT_RETRY = 2"));
    let (group, options) = (group(&lab, "fenced", &[]), link(kind, &db2));
    let mut writer = stand::slow_writer(&lab);
    for (old, new) in [(&db1, &db2), (&db2, &db1)] {
        stand::wait_fit(&group, &new.name());
        switched(&group, &["--to", &new.name(), "--leave-old"]);
        stand::writes_again(&mut writer, stand::now());
        assert_eq!(stand::writable(&lab), [new.name()]);
        group.expect("m1", &["undrain", "app1", &old.name()]).unwrap();
        stand::wait_fit(&group, &old.name());
        assert_eq!(link(kind, old), options);
        let status = kind.say(old, "SHOW REPLICA STATUS").concat();
        assert!(status.iter().any(|it| it == CIPHER), "{status:?}");
    }
    stand::nothing_lost(&lab, writer, "db1");
    level(&db2, &db1);
}

pub fn pair_of_primaries_is_failed_over_with_its_tail(kind: Kind) {
    let lab = kind.lab(LabSpec::default());
    let [db1, db2, db3] = hosts(&lab);
    follow(kind, &db1, &db2);
    insert(&db1, 0..50);
    let group = group(&lab, "fenced", &[]);
    stand::wait("db1 to have no source", || kind.say(&db1, "SHOW REPLICA STATUS").is_empty());
    level(&db2, &db1);
    let before = state(&data::tail(&lab));
    db1.kill_mysqld().unwrap();
    ends_with(&group, &before, &[&db2, &db3]);
}

pub fn replica_that_is_down_stops_the_failover_if_policy_says_so_until_it_is_drained(kind: Kind) {
    let lab = kind.lab(LabSpec::default());
    let group = group(&lab, "fenced", &[("policy", "needs_all_replicas = true")]);
    let [db1, db2, db3] = hosts(&lab);
    db3.kill_mysqld().unwrap();
    stand::wait_problem(&group, "problem.server_unreachable");
    insert(&db1, 0..50);
    let before = state(&db1);
    db1.kill_mysqld().unwrap();
    let cluster = stand::wait_problem(&group, "problem.primary_down");
    assert!(cluster["attempt"].is_null(), "{cluster}");
    let explained = group.expect("m1", &["explain", "app1"]).unwrap();
    assert!(explained.contains("gate.replica_needed"), "{explained}");
    assert_eq!(stand::reached_writable(&lab), [""; 0]);
    group.expect("m1", &["drain", "app1", "db3"]).unwrap();
    ends_with(&group, &before, &[&db2]);
    // If db2 cannot give it what it has missed, db1 does.
    [&db3, &db1].into_iter().for_each(|host| host.start_mysqld().unwrap());
    group.expect("m1", &["undrain", "app1", "db3"]).unwrap();
    level(&db3, &db2);
}

/// The candidate has nothing of what db1 has written since it is the primary again.
pub fn primary_that_dies_right_after_two_switchovers_leaves_nothing_behind(kind: Kind) {
    let lab = kind.lab(LabSpec::default());
    let rules = [("db3", "promotion = \"prefer\""), ("policy", "last_failover_minutes = 0")];
    let (group, [db1, db2, db3]) = (group(&lab, "fenced", &rules), hosts(&lab));
    let options = link(kind, &db2);
    for (from, old, new) in [(0, &db1, &db2), (50, &db2, &db1)] {
        insert(old, from..from + 50);
        stand::wait_fit(&group, &new.name());
        switched(&group, &["--to", &new.name()]);
        group.wait_healthy(SOON).unwrap();
    }
    level(&db3, &db1);
    lab.split("db1", "db3").unwrap();
    insert(&db1, 100..150);
    level(&db2, &db1);
    let before = state(&data::tail(&lab));
    db1.kill_mysqld().unwrap();
    ends_with(&group, &before, &[&db3, &db2]);
    assert_eq!(link(kind, &db2), options, "TLS and the like outlive each change of source");
}

/// db2 is preferred, and has most.
#[test]
#[ignore = "needs CONCLAVE_LAB_MYSQL=8.4"]
fn replica_of_a_newer_release_is_not_promoted_above_an_older_one_and_follows_it() {
    let kind = Kind(Product::Mysql, By::Gtid);
    let lab = kind.lab(LabSpec::default());
    let [db1, db2, db3] = hosts(&lab);
    db2.upgrade_mysqld().unwrap();
    kind.say(&db2, "START REPLICA");
    let group = group(&lab, "fenced", &[("db2", "promotion = \"prefer\"")]);
    lab.split("db1", "db3").unwrap();
    insert(&db1, 0..50);
    level(&db2, &db1);
    let before = state(&data::tail(&lab));
    db1.kill_mysqld().unwrap();
    ends_with(&group, &before, &[&db3, &db2]);
    says(&group, "app1", "does not replicate from the newer MySQL 9");
}
