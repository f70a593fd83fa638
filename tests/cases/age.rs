//! Old processes: a cluster after a quiet year, and managers after hundreds of attempts.

use std::{
    fs,
    time::{Duration, Instant},
};

use conclave_lab::{Group, Lab, LabSpec, WriterSpec, healing, proxy, sweep};

use super::{
    hooks,
    stand::{self, SOON},
    switchover::{equal, switch, switched, text},
};

const DAY: Duration = Duration::from_secs(86_400);

#[test]
fn cluster_fails_over_after_a_quiet_year_and_is_protected_again() {
    let lab = stand::lab_of(LabSpec { can_age: true, ..LabSpec::default() });
    let group = stand::group(&lab, &["last_failover_minutes = 0"]);
    let (db1, m1) = (lab.host("db1").unwrap(), lab.host("m1").unwrap());
    let on_m1 = |script: &str| text(&m1.run("sh", &["-ec", script], b"").unwrap());
    let mut writer = stand::slow_writer(&lab);
    let binlog = || stand::log_status(&db1)[0].rsplit('.').next().unwrap().parse::<u32>().unwrap();
    let first_binlog = binlog();

    // The pause ends by the managers' wall clock.
    group.expect("client", &["pause", "app1", "--for", "24h"]).unwrap();
    on_m1("touch /var/tmp/old");
    lab.age(345 * DAY).unwrap();
    assert_eq!(on_m1("ls /var/tmp; touch /var/tmp/recent"), "conclave-lab\n");
    lab.age(20 * DAY).unwrap();
    assert_eq!(on_m1("ls /var/tmp"), "conclave-lab\nrecent\n");
    assert_eq!(binlog(), first_binlog + 4);
    assert!(db1.srv().join("error.log.1.gz").exists());
    let uptime: u64 = db1.sql("SHOW GLOBAL STATUS LIKE 'Uptime'").unwrap()[0][1].parse().unwrap();
    assert_eq!(uptime / DAY.as_secs(), 365);

    let rested = healing::wait_protected(&group).unwrap();
    assert!(rested["epoch"] == 0 && rested["pause"].is_null(), "{rested:#}");
    for name in group.names() {
        let log = fs::read_to_string(group.log(&name)).unwrap();
        assert!(log.contains("gap=28800 min"), "the monotonic clock of {name} has not jumped");
    }
    stand::writes_again(&mut writer, stand::now());
    stand::nothing_lost(&lab, writer, "db1");
    let primary = fail_over(&lab, &group, "db1");
    let writer = stand::slow_writer(&lab);
    stand::nothing_lost(&lab, writer, &primary);
    healing::wait_healed(&lab, &group).unwrap();
}

/// Kills a primary that has no client, so that it returns without errant transactions. Returns the new primary.
fn fail_over(lab: &Lab, group: &Group<'_>, old: &str) -> String {
    equal(lab, old);
    healing::wait_protected(group).unwrap();
    let host = lab.host(old).unwrap();
    host.kill_mysqld().unwrap();
    let primary = stand::new_primary(group, old);
    host.start_mysqld().unwrap();
    healing::wait_protected(group).unwrap();
    equal(lab, &primary);
    primary
}

/// The most that a process may gain from the second third of the attempts to their end.
const GROWTH_KB: u64 = 2000;

fn memory_kb(pid: u32) -> u64 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let line = status.lines().find_map(|it| it.strip_prefix("RssAnon:")).expect("the process runs");
    line.trim_end_matches("kB").trim().parse().unwrap()
}

/// Of 25 attempts, one is a failover and two are undone. `ROUNDS` sets the number of attempts.
#[test]
#[ignore = "takes a quarter of an hour"]
fn memory_of_managers_and_proxy_is_level_through_three_hundred_attempts() {
    let lab = stand::lab();
    let mut group = stand::group(&lab, &["last_failover_minutes = 0"]);
    let veto = group.dir().join("veto");
    hooks::script(&group, "veto", &format!("[ ! -e {} ]", veto.display()));
    hooks::hook(&group, "[[hook]]\nname = \"veto\"\non = [\"closing\"]\nrequired = true\n");
    let proxy = group.proxy(&[]).unwrap();
    let managers = group.names().into_iter().map(|it| (group.manager(&it).unwrap().pid(), it));
    let mut processes: Vec<_> = managers.map(|(pid, name)| (name, pid, Vec::new())).collect();
    processes.push(("proxy".into(), proxy.pid(), Vec::new()));

    let interval = Duration::from_millis(20);
    let spec = WriterSpec {
        address: proxy::WRITER,
        interval,
        op_deadline: SOON,
        connect_deadline: SOON,
        ..WriterSpec::default()
    };
    let mut writer = lab.write(&spec).unwrap();
    let (rounds, began) = (sweep::count(300), Instant::now());
    for round in 1..=rounds {
        let before = group.wait_healthy(SOON).unwrap();
        match round % 25 {
            5 => {
                let primary = before["primary"].as_str().unwrap();
                stand::nothing_lost(&lab, writer, primary);
                fail_over(&lab, &group, primary);
                writer = lab.write(&spec).unwrap();
            }
            3 | 15 => {
                fs::write(&veto, "").unwrap();
                stand::wait("an undone switchover", || {
                    assert!(!switch(&group, &[]).status.success());
                    group.cluster().unwrap()["epoch"] != before["epoch"]
                });
                fs::remove_file(&veto).unwrap();
            }
            _ => drop(switched(&group, &[])),
        }
        stand::writes_again(&mut writer, stand::now());
        processes.iter_mut().for_each(|(_, pid, sizes)| sizes.push(memory_kb(*pid)));
        if round % 10 == 0 {
            let sizes: Vec<_> = processes.iter().map(|it| (&it.0, it.2[round - 1])).collect();
            println!("{round} attempts in {:.0?}; kB: {sizes:?}", began.elapsed());
        }
    }
    let cluster = group.wait_healthy(SOON).unwrap();
    assert!(cluster["epoch"].as_u64().unwrap() >= rounds as u64);
    stand::nothing_lost(&lab, writer, cluster["primary"].as_str().unwrap());

    // Snapshots and the allocator make the size swing, so the medians of 50 attempts are compared.
    let median = |sizes: &[u64]| {
        let mut sorted = sizes.to_vec();
        sorted.sort_unstable();
        sorted[sorted.len() / 2]
    };
    let sixth = rounds.div_ceil(6);
    let mut grown = Vec::new();
    for (name, _, sizes) in &processes {
        let (early, late) =
            (median(&sizes[rounds / 3..][..sixth]), median(&sizes[rounds - sixth..]));
        println!("{name}: {early} kB after the first third, {late} kB at the end");
        grown.extend((late > early + GROWTH_KB).then_some(name.as_str()));
    }
    assert_eq!(grown, [""; 0]);
}
