//! Managers are replaced by a newer version one after the other, while they look after servers.

use std::{env, fs};

use conclave_lab::{Group, GroupSpec};

use super::stand::{self, SOON};

/// Kills a manager and starts it by that program; returns once it has all of the log.
fn replaced(group: &mut Group<'_>, name: &str, program: &str) {
    group.kill(name).unwrap();
    group.start_by(name, program).unwrap();
    stand::wait("it to catch up", || {
        let status = group.status().unwrap_or_default();
        stand::member(&status, name)["role"] == "leader" || stand::is_caught_up(&status, name)
    });
}

/// What status warns of in the group itself.
fn warns(group: &Group<'_>, text: &str) -> bool {
    let status = group.status().unwrap_or_default();
    status["group"]["warnings"].to_string().contains(text)
}

/// `CONCLAVE_BEFORE` is the program of the version before.
#[test]
#[ignore = "needs an earlier version: CONCLAVE_BEFORE=/path/to/conclave"]
fn managers_of_two_versions_fail_over_and_hand_over_and_go_on_as_the_newer_one() {
    let before = env::var("CONCLAVE_BEFORE").expect("CONCLAVE_BEFORE names the program");
    let now = stand::spec().program.display().to_string();
    let lab = stand::lab();
    let policy = vec!["last_failover_minutes = 0".to_owned()];
    let spec = GroupSpec { policy, ..GroupSpec::new(&before) };
    let mut group = Group::start_all(&lab, spec).unwrap();
    for name in ["m1", "m2", "m3"] {
        replaced(&mut group, name, &now);
        let old = group.wait_healthy(SOON).unwrap()["primary"].as_str().unwrap().to_owned();
        // Whoever leads, of either version. Nobody writes when it dies: it comes back with nothing extra.
        stand::nothing_lost(&lab, stand::writer(&lab), &old);
        lab.host(&old).unwrap().kill_mysqld().unwrap();
        let primary = stand::new_primary(&group, &old);
        let mut writer = stand::writer(&lab);
        lab.host(&old).unwrap().start_mysqld().unwrap();
        group.wait_healthy(SOON).unwrap();
        stand::wait_fit(&group, &old);
        let ask = ["switchover", "app1", "--yes", "--to", &old];
        let output = stand::say(&group, "client", &ask);
        assert!(output.status.success(), "{output:?}");
        stand::writes_again(&mut writer, stand::now());
        stand::nothing_lost(&lab, writer, &stand::new_primary(&group, &primary));
    }
    let agreed =
        |name: &String| fs::read_to_string(group.log(name)).unwrap().contains("\"upgrade\"");
    stand::wait("the new format", || group.names().iter().any(agreed));
    stand::wait("no warning", || !warns(&group, "older version"));
    // One that is put back to the version before does not go on with what it cannot read.
    group.kill("m3").unwrap();
    group.start_by("m3", &before).unwrap();
    stand::wait("its end", || !group.manager("m3").unwrap().is_running());
    stand::wait("a warning", || warns(&group, "manager 3 last answered the leader"));
    replaced(&mut group, "m3", &now);
    group.wait_healthy(SOON).unwrap();
}
