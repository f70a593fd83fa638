//! The commands that status and the refusals print are accepted, and end their problem.

use conclave_lab::Group;
use serde_json::Value;

use super::{follow, follow_status, say, server, stand, wait_member, wait_reason};
use crate::cases::{fence::redefine, stand::SOON};

fn primary(group: &Group<'_>) -> String {
    group.wait_healthy(SOON).unwrap()["primary"].as_str().unwrap().to_owned()
}

#[test]
fn remedies_of_a_refused_failover_replace_the_primary() {
    let lab = stand::lab();
    let group = stand::group(&lab, &[]);
    follow(
        &group,
        &super::named(&say(&group, &["failover", "app1", "--yes"]).1, "switchover app1"),
    );
    let second = primary(&group);
    assert_ne!(second, "db1");

    redefine(&group, |text| {
        text.replace("[policy]\n", "[policy]\nautomatic = false\nrejoin = false\n")
    });
    group
        .wait_cluster("waiting for the ackers", SOON, |it| {
            it["forecasts"][1]["refusals"].as_array().unwrap().len() == 1
        })
        .unwrap();
    server(&lab, &second).kill_mysqld().unwrap();
    stand::wait_problem(&group, "problem.primary_down");
    let refused = say(&group, &["switchover", "app1", "--yes"]).1;
    assert!(
        refused.contains("gate.primary_not_well") && refused.contains("`conclave failover app1`"),
        "{refused}"
    );
    follow_status(&group, "gate.not_automatic", "failover");
    let third = stand::new_primary(&group, &second);

    server(&lab, &second).start_mysqld().unwrap();
    group
        .wait_cluster("waiting for its answer", SOON, |it| {
            !stand::problems(it).contains(&"problem.server_unreachable".into())
        })
        .unwrap();
    follow_status(&group, "problem.former", "rejoin");
    wait_member(&group, &second);
    let is_covered =
        |cluster: &Value| !cluster["forecasts"].to_string().contains("gate.no_coverage");
    group.wait_cluster("waiting for the ackers", SOON, is_covered).unwrap();
    server(&lab, &third).kill_mysqld().unwrap();
    stand::wait_problem(&group, "problem.primary_down");
    follow_status(&group, "gate.last_failover_interval", "--ignore-last-failover");
    let fourth = stand::new_primary(&group, &third);

    server(&lab, &fourth).kill_mysqld().unwrap();
    stand::wait_problem(&group, "problem.primary_down");
    let starts = |it: &serde_json::Value| it["headline"]["actions"][0]["kind"] == "start_mysqld";
    group.wait_cluster("waiting for the host's word", SOON, starts).unwrap();
    let said = say(&group, &["status", "app1"]).1;
    assert!(
        said.contains(&format!("Start mysqld on {fourth}")) && !said.contains("--accept-loss"),
        "{said}"
    );
    group
        .expect("m1", &["failover", "app1", "--accept-loss", "--ignore-last-failover", "--yes"])
        .unwrap();
    let last = stand::new_primary(&group, &fourth);
    wait_reason(&group, "problem.acks_lowered", "wait for 0");
    stand::nothing_lost(&lab, stand::writer(&lab), &last);
}

#[test]
fn remedy_of_lost_ackers_replaces_a_primary_that_they_cannot_reach() {
    let lab = stand::lab();
    let group = stand::group(&lab, &[]);
    let mut writer = stand::slow_writer(&lab);
    lab.split("db1", "db2").unwrap();
    lab.split("db1", "db3").unwrap();
    let command = super::wait_command(&group, "problem.last_acker_lost", "failover");
    assert!(
        say(&group, &["status", "app1"]).1.contains("app1 is NOT protected: commits on db1 hang")
    );
    stand::wait("the ackers to have stayed away for five seconds", || {
        say(&group, &super::words(&command)).0 == Some(0)
    });
    stand::writes_again(&mut writer, stand::now());
    stand::nothing_lost(&lab, writer, &stand::new_primary(&group, "db1"));
}
