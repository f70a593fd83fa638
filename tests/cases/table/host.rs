//! The primary's host is lost, and with it its disk: replicas have each other only.

use conclave_lab::{Lab, LabSpec, mysql5::Five};

use super::kind::{By, Kind, Product, ends_with, group, hosts, level, report, says, with};
use crate::cases::{
    data::{self, insert, rows, state},
    stand,
};

/// db2 has fifty rows, and hears no more.
fn db2_falls_behind(lab: &Lab) {
    let [db1, db2] = hosts(lab);
    insert(&db1, 0..50);
    level(&db2, &db1);
    lab.split("db1", "db2").unwrap();
}

/// db3 has most, in many files, is never promoted, and logs nothing of it.
pub fn without_the_disk_the_candidate_gets_what_it_lacks_from_relay_logs(kind: Kind) {
    let lab = kind.lab(with(super::TINY_FILES));
    let [db1, db2, db3] = hosts(&lab);
    if !matches!(kind, Kind(Product::Older(Five::Six), By::Gtid)) {
        kind.restart_with(&db3, "log_slave_updates=OFF");
    }
    let group = group(&lab, "best_effort", &[("db3", "promotion = \"never\"")]);
    db2_falls_behind(&lab);
    data::varied(&db1);
    level(&db3, &db1);
    let before = state(&db1);
    lab.split("db1", "db3").unwrap();
    insert(&db1, 50..60);
    db1.power_off().unwrap();
    ends_with(&group, &before, &[&db2, &db3]);
    says(&group, "app1", "it received its missing transactions from db3");
    says(&group, "app1", "are lost or still on its disk");
    says(&group, "app1", "this affects only transactions beyond ");
}

/// And one large transaction.
pub fn without_the_disk_a_replica_that_lacks_a_million_rows_comes_along(kind: Kind) {
    let lab = kind.lab(with(&["relay_log_purge=OFF"]));
    let (group, [db1, db2, db3]) = (group(&lab, "best_effort", &[]), hosts(&lab));
    db2_falls_behind(&lab);
    db1.sql("FLUSH BINARY LOGS").unwrap();
    data::million(&db1);
    data::large(&db1, 66);
    level(&db3, &db1);
    let before = state(&db1);
    db1.power_off().unwrap();
    ends_with(&group, &before, &[&db3, &db2]);
    assert_eq!(rows(&db2, "many"), 1_000_000);
}

/// With GTIDs the new primary's own log has it all.
pub fn purged_relay_logs_leave_nobody_behind_unless_an_operator_says_so(kind: Kind) {
    let lab = kind.lab(LabSpec::default());
    let (group, [db1, db2, db3]) = (group(&lab, "best_effort", &[]), hosts(&lab));
    db2_falls_behind(&lab);
    for from in [50, 60, 70, 80] {
        db1.sql("FLUSH BINARY LOGS").unwrap();
        insert(&db1, from..from + 10);
        level(&db3, &db1);
    }
    let before = state(&db1);
    db1.power_off().unwrap();
    if kind.hands_on() {
        return ends_with(&group, &before, &[&db3, &db2]);
    }
    stand::wait("the refusal", || report(&group, "app1-1").contains("db2 would be left behind"));
    says(&group, "app1-1", "conclave drain app1 db2");
    assert_eq!(stand::reached_writable(&lab), [""; 0]);
    for replica in [&db2, &db3] {
        assert_eq!(kind.say(replica, "SHOW REPLICA STATUS")[0][1], db1.ip().to_string());
    }
    group.expect("m1", &["drain", "app1", "db2"]).unwrap();
    ends_with(&group, &before, &[&db3]);
    assert_eq!(rows(&db2, "t"), 50);
}
