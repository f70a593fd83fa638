//! The operator promotes the best survivor with Conclave, and the old site stays out.

use serde_json::Value;

use super::{follow_status, named, say, server, stand, wait_reason};
use crate::cases::{rebuild::Heirs, stand::SOON};

#[test]
fn operator_accepts_the_possible_loss_after_a_power_cut_of_everything() {
    let lab = stand::lab();
    let mut group = stand::group(&lab, &[]);
    let mut writer = stand::writer(&lab);
    group.names().iter().for_each(|name| group.kill(name).unwrap());
    lab.servers().iter().for_each(|host| host.power_off().unwrap());
    ["db2", "db3"].iter().for_each(|name| server(&lab, name).power_on(true).unwrap());
    group.names().iter().for_each(|name| group.start(name).unwrap());
    stand::wait_problem(&group, "problem.primary_down");
    wait_reason(&group, "gate.no_coverage", "db2 and db3");
    assert_eq!(say(&group, &["failover", "app1", "--old-primary-is-dead", "--yes"]).0, Some(1));

    let said = follow_status(&group, "gate.no_coverage", "--accept-loss");
    assert!(
        said.contains(
            "--accept-loss overrides gate.no_coverage: a failover could lose committed writes"
        ),
        "{said}"
    );
    let report = stand::report(&group);
    assert!(
        report["loss"]
            .to_string()
            .contains("accepted by the operator: any write that db1 acknowledged beyond"),
        "{report}"
    );
    assert!(group.expect("client", &["audit"]).unwrap().contains("possible loss"));
    stand::writes_again(&mut writer, stand::now());
    stand::nothing_lost(&lab, writer, report["new_primary"].as_str().unwrap());
}

#[test]
fn last_server_is_promoted_by_a_new_group_and_the_returning_site_stays_read_only() {
    let lab = stand::lab();
    let mut group = stand::group(&lab, &[]);
    let (db1, db3) = (server(&lab, "db1"), server(&lab, "db3"));
    let file = group.dir().join("export.json").display().to_string();
    group.expect("client", &["group", "export", &file]).unwrap();
    group.names().iter().for_each(|name| group.kill(name).unwrap());
    ["db1", "db2"].iter().for_each(|name| server(&lab, name).power_off().unwrap());

    let heirs = Heirs::start(&lab, &group);
    stand::wait("the new managers", || heirs.say(&group, &["status"]).1.contains("group"));
    let (code, said) = heirs.rebuild_with(&group, &[&file, "--anyway"]);
    assert_eq!(code, Some(0), "{said}");
    let remedy = heirs.say(&group, &["failover", "app1", "--yes"]).1;
    let command = named(&remedy, "failover app1 --old-primary-is-dead --accept-loss");
    let (code, said) = heirs.say(&group, &super::words(&command));
    assert!(code == Some(0) && said.contains("gate.too_few_ackers"), "{said}");
    let writer = stand::writer(&lab);
    let marks = "SELECT COUNT(*) FROM information_schema.TABLES WHERE TABLE_NAME LIKE 'claim-%'";
    stand::wait("the take-over marker", || db3.sql_value(marks).unwrap() == "1");

    // The old site returns with its managers, before the new managers can reach it.
    drop(heirs);
    ["db1", "db2"].iter().for_each(|name| server(&lab, name).power_on(true).unwrap());
    group.names().iter().for_each(|name| group.start(name).unwrap());
    stand::wait_problem(&group, "problem.other_manager");
    assert_eq!(stand::writable(&lab), ["db3"]);
    assert_eq!(
        say(
            &group,
            &["failover", "app1", "--to", "db2", "--old-primary-is-dead", "--accept-loss", "--yes"]
        )
        .0,
        Some(1)
    );

    let heirs = Heirs::start(&lab, &group);
    let is_whole = |cluster: &Value| {
        stand::role(cluster, "db1") == "replica" && stand::problems(cluster).is_empty()
    };
    conclave_lab::wait(
        "the old site to rejoin",
        SOON,
        std::time::Duration::from_millis(200),
        || is_whole(&heirs.cluster(&group)),
    );
    assert_eq!(db1.sql_value("SELECT @@read_only").unwrap(), "1");
    stand::nothing_lost(&lab, writer, "db3");
}
