//! All managers are lost while the cluster runs on, and a new group takes over from them.

use std::{fs, path::PathBuf};

use conclave_lab::{Group, Lab, Process, group::is_healthy};
use serde_json::Value;

use super::{
    stand::{self, SOON},
    turnstile,
};

/// Where the new managers listen: on the hosts of the lost ones.
const PORT: u16 = 7400;

/// Managers that know nothing, beside those of the group that may come back.
pub(super) struct Heirs {
    addresses: String,
    members: Vec<String>,
    logs: Vec<PathBuf>,
    _running: Vec<Process>,
}

impl Heirs {
    pub(super) fn start(lab: &Lab, group: &Group<'_>) -> Self {
        let (mut addresses, mut members, mut logs, mut running) = (vec![], vec![], vec![], vec![]);
        let ports = [conclave_lab::group::PORT, PORT].map(|port| format!(":{port}"));
        for name in group.names() {
            let host = lab.host(&name).unwrap();
            let (ip, place) = (host.ip(), host.place());
            addresses.push(format!("{ip}:{PORT}"));
            members.push(format!("{}={ip}:{PORT},rack{}", place.number, place.rack));
            let of = |suffix: &str| group.dir().join(format!("{name}{suffix}"));
            let text = fs::read_to_string(of(".toml")).unwrap();
            let text = text.replace(&ports[0], &ports[1]).replace("/srv/conclave", "/srv/heir");
            fs::write(of("-heir.toml"), text).unwrap();
            let (config, log) = (of("-heir.toml").display().to_string(), of("-heir.log"));
            let program = crate::program();
            let args = ["-n", "-10", program, "manager", "--config", &config];
            running.push(host.spawn("nice", &args, &[], &log).unwrap());
            logs.push(log);
        }
        Self { addresses: addresses.join(","), members, logs, _running: running }
    }

    /// Exit code, and what was printed.
    pub(super) fn say(&self, group: &Group<'_>, args: &[&str]) -> (Option<i32>, String) {
        let output = group.cli_at("client", &self.addresses, args).unwrap();
        let said = String::from_utf8_lossy(&output.stdout).into_owned();
        (output.status.code(), said + &String::from_utf8_lossy(&output.stderr))
    }

    fn rebuild(&self, group: &Group<'_>, file: &str) -> (Option<i32>, String) {
        self.rebuild_with(group, &[file])
    }

    pub(super) fn rebuild_with(&self, group: &Group<'_>, words: &[&str]) -> (Option<i32>, String) {
        let mut args = [&["group", "rebuild"], words, &["--members"]].concat();
        args.extend(self.members.iter().map(String::as_str));
        self.say(group, &args)
    }

    pub(super) fn cluster(&self, group: &Group<'_>) -> Value {
        let (_, text) = self.say(group, &["status", "-o", "json"]);
        let status: Value = serde_json::from_str(&text).unwrap_or_default();
        status["clusters"][0].clone()
    }
}

impl Drop for Heirs {
    fn drop(&mut self) {
        for log in self.logs.iter().filter(|_| std::thread::panicking()) {
            eprintln!("--- {}\n{}", log.display(), fs::read_to_string(log).unwrap_or_default());
        }
    }
}

#[test]
fn new_group_goes_on_with_the_clusters_of_a_lost_one_which_can_do_nothing_when_it_is_back() {
    let lab = stand::lab();
    let mut group = stand::group(&lab, &["last_failover_minutes = 0"]);
    // Servers and hosts have seen an epoch that no new group would begin with. Nothing is under way when
    // db1 is killed, so nothing extra is left on its disk.
    stand::nothing_lost(&lab, stand::writer(&lab), "db1");
    lab.host("db1").unwrap().kill_mysqld().unwrap();
    let second = stand::new_primary(&group, "db1");
    lab.host("db1").unwrap().start_mysqld().unwrap();
    group.wait_healthy(SOON).expect("db1 rejoins");
    let mut writer = stand::writer(&lab);
    let file = group.dir().join("export.json").display().to_string();
    group.expect("m1", &["group", "export", &file]).unwrap();
    let names = group.names();
    for name in &names {
        group.kill(name).unwrap();
    }

    let heirs = Heirs::start(&lab, &group);
    // A server that cannot be asked is named, and nothing is done.
    let other = if second == "db2" { "db3" } else { "db2" };
    lab.host(other).unwrap().kill_mysqld().unwrap();
    let mut said = (None, String::new());
    stand::wait("an answer of the new managers", || {
        said = heirs.rebuild(&group, &file);
        said.1.contains("nothing was done")
    });
    assert!(said.0 == Some(1) && said.1.contains("cluster app1 is NOT taken over"), "{said:?}");
    assert!(said.1.contains(other), "{said:?}");
    assert!(
        !heirs.say(&group, &["cluster", "list"]).1.contains("app1"),
        "the refused group keeps the cluster"
    );
    lab.host(other).unwrap().start_mysqld().unwrap();
    lab.host(other).unwrap().sql("START REPLICA").unwrap();
    stand::wait("the new group to take over", || {
        said = heirs.rebuild(&group, &file);
        said.0 == Some(0)
    });
    assert!(said.1.contains("its epoch is now "), "{said:?}");
    stand::wait("a healthy cluster", || is_healthy(&heirs.cluster(&group)));
    let begun = heirs.cluster(&group)["epoch"].as_u64().unwrap();
    assert!(begun >= 1_000_000 && begun.is_multiple_of(1_000_000), "{begun}");

    // It fails over, through turnstiles that have seen the lost group.
    let at = stand::now();
    lab.host(&second).unwrap().kill_mysqld().unwrap();
    stand::writes_again(&mut writer, at);
    let is_done = |cluster: &Value| {
        cluster["primary"].as_str().is_some_and(|name| name != second)
            && cluster["attempt"].is_null()
    };
    stand::wait("the end of the failover", || is_done(&heirs.cluster(&group)));
    let third = heirs.cluster(&group)["primary"].as_str().unwrap().to_owned();

    // The lost managers are back, all of them, with all they knew: their primary is dead.
    for name in &names {
        group.start(name).unwrap();
    }
    let shown = stand::wait_problem(&group, "problem.other_manager");
    let problems = shown["problems"].to_string();
    assert!(problems.contains("which has taken over the cluster"), "{problems}");
    stand::wait("the old managers to agree that their primary is down", || {
        let cluster = group.cluster().unwrap_or_default();
        let votes = cluster["ballots"].as_array().into_iter().flatten();
        votes.filter(|it| it["answer"] == "down").count() == names.len()
    });
    let refused = stand::say(&group, "m1", &["failover", "app1", "--old-primary-is-dead", "--yes"]);
    assert!(!refused.status.success(), "{refused:?}");
    for host in lab.servers() {
        let output = host.run("sh", &["-c", &turnstile::stale(9)], b"").unwrap();
        assert_eq!(output.status.code(), Some(113), "{}: {output:?}", host.name());
    }
    let at = stand::now();
    stand::writes_again(&mut writer, at);
    assert_eq!(heirs.cluster(&group)["primary"], third);
    assert_eq!(stand::reached_writable(&lab), [&*third]);
    stand::nothing_lost(&lab, writer, &third);
}

#[test]
fn new_group_keeps_the_interval_the_drain_and_the_end_of_the_pause() {
    let lab = stand::lab();
    let mut group = stand::group(&lab, &[]);
    stand::nothing_lost(&lab, stand::writer(&lab), "db1");
    lab.host("db1").unwrap().kill_mysqld().unwrap();
    let second = stand::new_primary(&group, "db1");
    lab.host("db1").unwrap().start_mysqld().unwrap();
    group.wait_healthy(SOON).expect("db1 rejoins");
    group.expect("m1", &["drain", "app1", "db1", "--yes"]).unwrap();
    group.expect("m1", &["pause", "app1", "--for", "2h"]).unwrap();
    let file = group.dir().join("export.json").display().to_string();
    let exported = || serde_json::from_str::<Value>(&fs::read_to_string(&file).unwrap()).unwrap();
    let pause_ends = || exported()["state"]["clusters"]["app1"]["pause_ends_ms"].as_u64();
    stand::wait("an export with the pause's end", || {
        group.expect("m1", &["group", "export", &file]).is_ok() && pause_ends().is_some()
    });
    let end = pause_ends();
    for name in group.names() {
        group.kill(&name).unwrap();
    }

    let heirs = Heirs::start(&lab, &group);
    stand::wait("the new group to take over", || heirs.rebuild(&group, &file).0 == Some(0));
    stand::wait("the primary", || heirs.cluster(&group)["primary"] == *second);
    assert_eq!(heirs.say(&group, &["group", "export", &file]).0, Some(0));
    assert_eq!(pause_ends(), end);
    assert_eq!(stand::role(&heirs.cluster(&group), "db1"), "drained");

    assert_eq!(heirs.say(&group, &["resume", "app1"]).0, Some(0));
    lab.host(&second).unwrap().kill_mysqld().unwrap();
    stand::wait("the refusal of a second failover", || {
        let cluster = heirs.cluster(&group);
        stand::problems(&cluster).contains(&"problem.primary_down".into())
            && cluster.to_string().contains("gate.last_failover_interval")
    });
    assert_eq!(heirs.cluster(&group)["primary"], *second);
}

/// Two hosts of three are set up anew: what the third knows decides nothing, and no file of it was kept.
#[test]
fn new_group_takes_a_cluster_over_by_its_definition_alone() {
    let lab = stand::lab();
    let mut group = stand::group(&lab, &["last_failover_minutes = 0"]);
    let mut writer = stand::writer(&lab);
    let definition = group.write_cluster("", &[]).unwrap().display().to_string();
    for name in ["m1", "m2"] {
        group.wipe(name).unwrap();
    }
    stand::wait("the third manager to say that there is no quorum", || {
        group.cli("client", &["status"]).is_ok_and(|output| output.status.code() == Some(2))
    });
    group.kill("m3").unwrap();

    let heirs = Heirs::start(&lab, &group);
    let mut said = (None, String::new());
    stand::wait("the new group to take over", || {
        said = heirs.rebuild(&group, &definition);
        said.0 == Some(0)
    });
    assert!(said.1.contains("its epoch is now "), "{said:?}");
    stand::wait("a healthy cluster", || is_healthy(&heirs.cluster(&group)));
    let at = stand::now();
    lab.host("db1").unwrap().kill_mysqld().unwrap();
    stand::writes_again(&mut writer, at);
    stand::wait("the end of the failover", || {
        let cluster = heirs.cluster(&group);
        cluster["primary"].as_str().is_some_and(|name| name != "db1")
            && cluster["attempt"].is_null()
    });
    let primary = heirs.cluster(&group)["primary"].as_str().unwrap().to_owned();
    assert_eq!(stand::reached_writable(&lab), [&*primary]);
    stand::nothing_lost(&lab, writer, &primary);
}

#[test]
fn second_group_changes_no_server_after_a_switchover_until_it_takes_the_cluster_over() {
    let lab = stand::lab();
    let mut group = stand::group(&lab, &[]);
    let file = group.write_cluster("", &[]).unwrap().display().to_string();
    let second = Heirs::start(&lab, &group);
    let mut form = vec!["group", "init", "--members"];
    form.extend(second.members.iter().map(String::as_str));
    for command in [&form[..], &["cluster", "apply", &file]] {
        stand::wait("the second group", || second.say(&group, command).0 == Some(0));
    }
    let has_ceded = |cluster: &Value| {
        cluster["problems"].to_string().contains("another Conclave group, last seen")
    };
    stand::wait("the second group to record the first one", || has_ceded(&second.cluster(&group)));

    super::switchover::switched(&group, &["--to", "db2"]);
    group.wait_healthy(stand::SOON).unwrap();
    group.names().iter().for_each(|name| group.kill(name).unwrap());
    stand::wait("the second group to see the new primary", || {
        let cluster = second.cluster(&group);
        has_ceded(&cluster) && stand::problems(&cluster).contains(&"problem.moved_by_hand".into())
    });
    assert_eq!(stand::writable(&lab), ["db2"]);

    let writer = stand::slow_writer(&lab);
    let said = second.say(&group, &["cluster", "take-over", "app1", "--yes"]);
    assert_eq!(said.0, Some(0), "{said:?}");
    stand::wait("a healthy cluster", || is_healthy(&second.cluster(&group)));
    assert_eq!(second.cluster(&group)["primary"], "db2");
    stand::nothing_lost(&lab, writer, "db2");
}

#[test]
fn watching_group_finds_the_new_primary_once_the_cluster_is_applied_again() {
    let lab = stand::lab();
    let group = stand::group(&lab, &[]);
    let file = group.write_cluster("", &["watch_only = true"]).unwrap().display().to_string();
    let second = Heirs::start(&lab, &group);
    let mut form = vec!["group", "init", "--members"];
    form.extend(second.members.iter().map(String::as_str));
    let apply = ["cluster", "apply", &file];
    for command in [&form[..], &apply] {
        stand::wait("the second group", || second.say(&group, command).0 == Some(0));
    }
    stand::wait("the second group to find db1", || second.cluster(&group)["primary"] == "db1");

    super::switchover::switched(&group, &["--to", "db2"]);
    stand::wait("the second group to name the move", || {
        second.cluster(&group)["problems"].to_string().contains("but the managers only watch")
    });
    let problems = second.cluster(&group)["problems"].to_string();
    assert!(problems.contains("conclave cluster remove app1"), "{problems}");
    for command in [&["cluster", "remove", "app1", "--yes"][..], &apply] {
        let said = second.say(&group, command);
        assert_eq!(said.0, Some(0), "{said:?}");
    }
    stand::wait("the second group to find db2", || second.cluster(&group)["primary"] == "db2");
    assert_eq!(stand::writable(&lab), ["db2"]);
}

#[test]
fn new_group_does_not_take_its_predecessors_marker_for_a_successors() {
    let lab = stand::lab();
    let mut group = stand::group(&lab, &[]);
    let export = group.dir().join("export.json").display().to_string();
    group.expect("client", &["cluster", "take-over", "app1", "--yes"]).unwrap();
    group.expect("client", &["group", "export", &export]).unwrap();
    group.names().iter().for_each(|name| group.kill(name).unwrap());
    let heirs = Heirs::start(&lab, &group);
    stand::wait("the new managers", || heirs.say(&group, &["status"]).0 == Some(2));
    stand::wait("the take-over", || heirs.rebuild(&group, &export).0 == Some(0));
    stand::wait("a healthy cluster", || {
        let cluster = heirs.cluster(&group);
        assert!(!cluster.to_string().contains("taken over the cluster"), "{cluster:#}");
        is_healthy(&cluster)
    });
}
