//! Clusters of other shapes and with other rules, as MHA's users have them.

use conclave_lab::{Host, LabSpec, mysql5::Five};

use super::kind::{By, Kind, Product, ends_with, group, hosts, level};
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
    let change = match kind.0 {
        Product::Mysql => format!(
            "CHANGE REPLICATION SOURCE TO {}, SOURCE_SSL = 1",
            link.replace("MASTER", "SOURCE")
        ),
        Product::Older(_) | Product::MariaDb => format!("CHANGE MASTER TO {link}"),
    };
    kind.say(replica, &format!("{change}; START REPLICA"));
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
    let link = match kind.0 {
        Product::Mysql => modes::link,
        Product::Older(Five::Seven) => mysql5::link_of_seven,
        Product::Older(Five::Six) | Product::MariaDb => mariadb::link,
    };
    let options = link(&db2);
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
    assert_eq!(link(&db2), options, "TLS and the like outlive each change of source");
}
