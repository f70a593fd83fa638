//! Wrong passwords and unknown host keys are shown as what they are, and never the password.

use std::{fs, time::Duration};

use conclave_lab::{
    ADMIN_PASSWORD, ADMIN_USER, Group, GroupSpec, Host, Lab, LabSpec, REPL_PASSWORD,
};
use serde_json::Value;

use super::stand::{self, SOON};

/// Every sentence of the problems with this code.
fn sentences(cluster: &Value, code: &str) -> Vec<String> {
    let problems = cluster["problems"].as_array().into_iter().flatten();
    let named = problems.filter(|problem| problem["code"] == code);
    named.filter_map(|problem| Some(problem["sentence"].as_str()?.to_owned())).collect()
}

#[test]
fn wrong_password_and_unknown_host_key_are_told_beforehand_without_the_password() {
    let lab = stand::prepared_lab();
    let spec = GroupSpec { mode: "fenced".into(), log_level: "debug".into(), ..stand::spec() };
    let mut group = Group::start_all(&lab, spec).expect("start the group");
    let writer = stand::writer(&lab);
    let secrets = group.dir().join("secrets.toml");
    let right = fs::read_to_string(&secrets).unwrap();
    fs::write(&secrets, right.replace(ADMIN_PASSWORD, "not-the-password")).unwrap();
    stand::restart(&mut group);
    let servers: Vec<String> = lab.servers().iter().map(Host::name).collect();
    let is_denied = |text: &String| {
        text.contains("Access denied") && text.contains(&format!("'{ADMIN_USER}'@"))
    };
    let denied = |cluster: &Value| {
        let told = sentences(cluster, "problem.server_unreachable");
        // Restarted, it may not have applied all of its log yet.
        told.len() == servers.len() && told.iter().all(is_denied) && !cluster["primary"].is_null()
    };
    let shown = group.wait_cluster("waiting for the denied logins", SOON, denied).unwrap();
    // A server that denies a login lives.
    assert_eq!((shown["primary"].as_str(), shown["epoch"].as_u64()), (Some("db1"), Some(0)));
    fs::write(&secrets, &right).unwrap();
    let known = fs::read_to_string(lab.known_hosts()).unwrap();
    let db1 = lab.host("db1").unwrap().ip().to_string();
    let without: Vec<&str> = known.lines().filter(|line| !line.contains(&db1)).collect();
    assert!(without.len() < known.lines().count());
    fs::write(lab.known_hosts(), without.join("\n") + "\n").unwrap();
    stand::restart(&mut group);
    let is_told = |cluster: &Value| {
        let told = sentences(cluster, "problem.host_unreachable");
        matches!(&told[..], [one] if one.contains("has no key for that host"))
            && cluster["forecasts"][0]["refusals"][0]["code"] == "gate.no_fence"
    };
    group.wait_cluster("waiting for the unknown host key", SOON, is_told).unwrap();
    let explained = group.expect("m2", &["explain", "app1"]).unwrap();
    assert!(explained.contains("ssh-keyscan"), "the remedy is missing: {explained}");
    fs::write(lab.known_hosts(), known).unwrap();
    group.wait_healthy(SOON).expect("healthy again");
    let printed = group.expect("m1", &["status"]).unwrap() + &explained + &shown.to_string();
    let logs = group.names().into_iter().map(|name| fs::read_to_string(group.log(&name)).unwrap());
    for text in logs.chain([printed]) {
        for secret in [ADMIN_PASSWORD, REPL_PASSWORD, "not-the-password"] {
            assert!(!text.contains(secret), "a password is shown");
        }
    }
    stand::nothing_lost(&lab, writer, "db1");
}

/// Each manager opens its sessions by itself, and only the leader's are in status.
fn wait_sessions(lab: &Lab, group: &Group<'_>) {
    stand::wait("each manager's session to each host", || {
        lab.servers().iter().all(|server| {
            let open = server.run("ss", &["-Htn", "state", "established", "sport", "22"], b"");
            let open = String::from_utf8_lossy(&open.unwrap().stdout).into_owned();
            let has_session =
                |name: &String| open.contains(&format!(" {}:", lab.host(name).unwrap().ip()));
            group.names().iter().all(has_session)
        })
    });
}

#[test]
fn withdrawn_ssh_key_is_named_until_it_is_back_and_the_open_session_still_fences() {
    let lab = super::modes::without_semi_sync(stand::prepared_lab());
    let group = stand::group_in(&lab, "fenced", &[]);
    // The lab's sshd reads this file as authorized_keys.
    let authorized = lab.ssh_key().with_extension("pub");
    let key = fs::read_to_string(&authorized).unwrap();
    wait_sessions(&lab, &group);
    let check = || group.cli("m1", &["check", "ssh", "app1"]).unwrap().status.code();
    assert_eq!(check(), Some(0));
    let withdraw = || {
        fs::write(&authorized, "").unwrap();
        assert_eq!(check(), Some(2));
    };
    let refused = |cluster: &Value| {
        let told = sentences(cluster, "problem.manager_lacks");
        told.iter().filter(|it| it.matches("the host refused").count() == 3).count()
    };
    withdraw();
    group.wait_cluster("each manager's refused logins", SOON, |it| refused(it) == 3).unwrap();
    fs::write(&authorized, key).unwrap();
    group.wait_healthy(SOON).expect("the managers log in again by themselves");

    withdraw();
    lab.host("db1").unwrap().stop_mysqld().unwrap();
    stand::new_primary(&group, "db1");
    stand::wait("the end of db1", || lab.host("db1").unwrap().mysqld_pid().unwrap().is_none());
}

#[test]
fn changed_host_key_is_named_after_an_hour() {
    let lab = stand::lab_of(LabSpec { can_age: true, ..LabSpec::default() });
    let group = stand::group(&lab, &[]);
    wait_sessions(&lab, &group);

    let [db1, db2] = ["db1", "db2"].map(|it| format!(",{},", lab.host(it).unwrap().ip()));
    let known = fs::read_to_string(lab.known_hosts()).unwrap();
    let changed = known.replace(&db1, ",").replace(&db2, &format!("{db2}{}", &db1[1..]));
    fs::write(lab.known_hosts(), changed).unwrap();
    lab.age(Duration::from_secs(3600)).unwrap();
    let is_named = |cluster: &Value| {
        let told = sentences(cluster, "problem.manager_lacks");
        told.iter().filter(|it| it.contains("has a different key")).count() == group.names().len()
    };
    group.wait_cluster("each manager's findings", SOON, is_named).unwrap();
}
