//! Managers are replaced by a newer version one after the other, while they look after servers.

use std::{env, fs};

use conclave_core::state::GroupState;

use conclave_lab::{Group, GroupSpec, Lab, LabSpec, Witnessing, witness::NAMES};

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

/// The format of the group's replicated state.
fn format(group: &Group<'_>) -> u64 {
    let file = group.dir().join("export.json");
    group.expect("client", &["group", "export", file.to_str().unwrap()]).unwrap();
    let export: serde_json::Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
    fs::remove_file(file).unwrap();
    export["state"]["format"].as_u64().unwrap()
}

/// `CONCLAVE_BEFORE` is the program of the version before.
#[test]
#[ignore = "needs an earlier version: CONCLAVE_BEFORE=/path/to/conclave"]
fn managers_of_two_versions_fail_over_and_hand_over_and_go_on_as_the_newer_one() {
    let before = env::var("CONCLAVE_BEFORE").expect("CONCLAVE_BEFORE names the program");
    let now = stand::spec().program.display().to_string();
    let lab = stand::prepared_lab();
    let policy = vec!["last_failover_minutes = 0".to_owned()];
    let spec = GroupSpec { policy, ..GroupSpec::new(&before) };
    let mut group = Group::start_all(&lab, spec).unwrap();
    let mut released = 0;
    for name in ["m1", "m2", "m3"] {
        released = format(&group);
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
    // An older command line refuses to export a newer format.
    group.use_program(&now);
    let newest = u64::from(GroupState::FORMAT);
    stand::wait("the newest format", || format(&group) == newest);
    stand::wait("no warning", || !warns(&group, "older version"));
    // A downgraded manager runs only if it knows the group's format.
    if released == newest {
        replaced(&mut group, "m3", &before);
    } else {
        group.kill("m3").unwrap();
        group.start_by("m3", &before).unwrap();
        stand::wait("its end", || !group.manager("m3").unwrap().is_running());
        // If m3 was the leader, its successor has never heard it.
        let warnings =
            ["manager 3 last answered the leader", "manager 3 has not answered this leader"];
        stand::wait("a warning", || warnings.iter().any(|it| warns(&group, it)));
    }
    replaced(&mut group, "m3", &now);
    group.wait_healthy(SOON).unwrap();
}

#[test]
#[ignore = "needs a release before 0.2.3: CONCLAVE_BEFORE=/path/to/conclave"]
fn older_release_is_named_until_all_managers_are_upgraded_and_the_group_then_fails_over() {
    let before = env::var("CONCLAVE_BEFORE").expect("CONCLAVE_BEFORE names the program");
    let lab = stand::prepared_lab();
    let mut group = Group::start_all(&lab, GroupSpec::new(&before)).unwrap();
    group.use_program(crate::program());
    for name in ["m1", "m2"] {
        replaced(&mut group, name, crate::program());
    }
    group.kill("m3").unwrap();
    stand::wait("the warning", || warns(&group, "upgrade and start manager 3 now"));
    let refused = stand::say(&group, "client", &["pause", "app1"]);
    assert!(
        !refused.status.success()
            && String::from_utf8_lossy(&refused.stderr).contains("before 0.2.3"),
        "{refused:?}"
    );

    group.start_by("m3", crate::program()).unwrap();
    stand::wait("the newest format", || format(&group) == u64::from(GroupState::FORMAT));
    let old = group.wait_healthy(SOON).unwrap()["primary"].as_str().unwrap().to_owned();
    let mut writer = stand::writer(&lab);
    lab.host(&old).unwrap().kill_mysqld().unwrap();
    let primary = stand::new_primary(&group, &old);
    stand::writes_again(&mut writer, stand::now());
    stand::nothing_lost(&lab, writer, &primary);
}

#[test]
#[ignore = "needs an earlier version with witnesses: CONCLAVE_BEFORE=/path/to/conclave"]
fn witnesses_keep_their_copies_through_an_upgrade_and_a_downgrade() {
    let before = env::var("CONCLAVE_BEFORE").expect("CONCLAVE_BEFORE names the program");
    let lab = Lab::up_replicated(LabSpec { servers: 2, ..LabSpec::default() }).unwrap();
    let spec = GroupSpec { witnessing: Witnessing::Mysql, ..GroupSpec::new(&before) };
    let mut group = Group::start_all(&lab, spec).unwrap();
    let mut writer = stand::slow_writer(&lab);
    let record = |group: &Group<'_>, name: &str| -> serde_json::Value {
        group.wait_witness(name, "acknowledging", SOON).unwrap();
        serde_json::from_str(
            &group.on_witness_host(name, "cat /srv/witness/app1/copy.json").unwrap(),
        )
        .unwrap()
    };
    let restart = |group: &mut Group<'_>, name: &str, program: &str| {
        let old = record(group, name);
        group.witness(name).unwrap().kill().unwrap();
        group.wait_witness(name, "unreachable", SOON).unwrap();
        group.start_witness_by(name, program).unwrap();
        assert_eq!(record(group, name)["id"], old["id"], "{name} has lost its copy");
    };
    for (witness, manager) in NAMES.into_iter().zip(group.names()) {
        restart(&mut group, witness, crate::program());
        replaced(&mut group, &manager, crate::program());
    }
    // A new primary makes each witness write its record in the new form.
    group.wait_healthy(SOON).unwrap();
    stand::wait_fit(&group, "db2");
    let output = stand::say(&group, "client", &["switchover", "app1", "--yes", "--to", "db2"]);
    assert!(output.status.success(), "{output:?}");
    assert!(record(&group, "w3")["checksum"].is_string());
    restart(&mut group, "w3", &before);

    group.wait_healthy(SOON).unwrap();
    // Only the witnesses have the next writes.
    lab.cut("db2", "db1").unwrap();
    stand::writes_again(&mut writer, stand::now());
    lab.host("db2").unwrap().power_off().unwrap();
    stand::new_primary(&group, "db2");
    stand::writes_again(&mut writer, stand::now());
    stand::nothing_lost(&lab, writer, "db1");
}
