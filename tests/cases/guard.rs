//! The lease guard on real servers: mode `fenced` with a primary whose host nobody logs in to. The watchdog
//! is a stand-in (`tests/lab/src/watchdog.rs`) that is used as the kernel's is, and cuts the host's power.

use conclave_lab::{Group, Host, Lab, Process, Signal, Watchdog, WriterSpec, sweep};

use super::{
    fence::redefine,
    modes::{lab, report, write_and_settle},
    stand::{self, SOON},
};

/// A group that looks after the lab and has no way to db1's host but its guard.
fn guarded(lab: &Lab) -> (Group<'_>, Watchdog, Process) {
    let group = stand::group_in(lab, "fenced", &["last_failover_minutes = 0"]);
    let no_login = "name = \"db1\"\nssh = { user = \"root\", port = 1 }\n";
    redefine(&group, |text| text.replace("name = \"db1\"\n", no_login));
    let watchdog = lab.host("db1").unwrap().watchdog().expect("a watchdog");
    let guard = guard(&group, &watchdog);
    wait_guarded(&group, &watchdog);
    (group, watchdog, guard)
}

fn guard(group: &Group<'_>, watchdog: &Watchdog) -> Process {
    let device = watchdog.path().display().to_string();
    // The shortest one would leave a loaded machine a second for each thing that is to be done.
    let args = ["--lease", "10", "--watchdog", &device, "--state-dir", "/srv/guard"];
    group.guard("db1", &args).expect("start the guard")
}

/// Until a lost host of the primary would be answered by a failover.
fn wait_guarded(group: &Group<'_>, watchdog: &Watchdog) {
    let is_so = |cluster: &serde_json::Value| {
        cluster["forecasts"][2]["refusals"].as_array().is_some_and(Vec::is_empty)
    };
    group.wait_cluster("waiting for the guard to count", SOON, is_so).expect("it counts");
    assert!(watchdog.is_armed());
}

/// What it says when asked; its guard cuts whoever asks in that moment.
fn says(host: &Host, super_read_only: &str) -> bool {
    host.sql_value("SELECT @@global.super_read_only").is_ok_and(|found| found == super_read_only)
}

#[test]
fn isolated_primary_is_closed_by_its_guard_and_replaced_once_its_lease_is_over() {
    let lab = lab();
    let (mut group, watchdog, _guard) = guarded(&lab);
    let db1 = lab.host("db1").unwrap();
    let mut writer = stand::writer(&lab);

    // Nobody grants a lease: it is closed, and opened again once somebody does.
    for name in group.names() {
        group.kill(&name).unwrap();
    }
    stand::wait("the guard to close db1", || says(&db1, "1"));
    let at = stand::now();
    for name in group.names() {
        group.start(&name).unwrap();
    }
    stand::writes_again(&mut writer, at);
    stand::nothing_lost(&lab, writer, "db1");
    wait_guarded(&group, &watchdog);

    write_and_settle(&lab, "db1");
    for other in ["m1", "m2", "m3", "db2", "db3"] {
        lab.split(other, "db1").unwrap();
    }
    let is_open = |name: &str| says(&lab.host(name).unwrap(), "0");
    stand::wait("another server to be opened", || {
        let others = ["db2", "db3"].iter().any(|name| is_open(name));
        assert!(!(others && is_open("db1")), "two servers take writes");
        others
    });
    let primary = stand::new_primary(&group, "db1");
    let told = report(&group, "app1-1");
    assert!(told.contains("lease of db1 over"), "{told}");
    assert_eq!(watchdog.resets(), 0, "it was closed in time");

    lab.heal().unwrap();
    let healthy = |cluster: &serde_json::Value| stand::role(cluster, "db1") == "replica";
    group.wait_cluster("waiting for db1 to rejoin", SOON, healthy).expect("it rejoins");
    assert_eq!(stand::writable(&lab), [&*primary]);
}

/// A virtual machine that is moved or saved: nothing on it runs, its watchdog neither.
#[test]
fn primary_whose_host_stands_still_is_replaced_and_killed_as_soon_as_it_goes_on() {
    let lab = lab();
    let (group, watchdog, mut guard) = guarded(&lab);
    let db1 = lab.host("db1").unwrap();
    write_and_settle(&lab, "db1");
    watchdog.pause(true);
    guard.signal(Signal::SIGSTOP).unwrap();
    db1.stop_mysqld().unwrap();
    let at = stand::now();
    let mut writer = lab.write(&WriterSpec::default()).unwrap();
    stand::writes_again(&mut writer, at);
    let primary = stand::new_primary(&group, "db1");
    let told = report(&group, "app1-1");
    assert!(told.contains("lease of db1 over"), "{told}");

    guard.signal(Signal::SIGCONT).unwrap();
    db1.cont_mysqld().unwrap();
    watchdog.pause(false);
    // Its lease is long over, so nobody asks it any more.
    stand::wait("the guard to kill mysqld", || db1.mysqld_pid().unwrap().is_none());
    db1.start_mysqld().unwrap();
    let is_replica = |cluster: &serde_json::Value| stand::role(cluster, "db1") == "replica";
    group.wait_cluster("waiting for db1 to rejoin", SOON, is_replica).expect("it rejoins");
    assert_eq!((stand::writable(&lab), watchdog.resets()), (vec![primary.clone()], 0));
    stand::nothing_lost(&lab, writer, &primary);
}

#[test]
fn guard_that_is_stopped_lets_its_server_go() {
    let lab = lab();
    let (group, watchdog, mut guard) = guarded(&lab);
    guard.signal(Signal::SIGTERM).unwrap();
    assert!(guard.wait(SOON).unwrap().success());
    assert!(!watchdog.is_armed() && says(&lab.host("db1").unwrap(), "0"));
    let refuses = |cluster: &serde_json::Value| {
        cluster["forecasts"][2].to_string().contains("no guard on its host holds a lease")
    };
    group.wait_cluster("waiting for it to count no more", SOON, refuses).expect("it is told");

    let astray = group.cli("db2", &["guard", "app1", "db1", "--state-dir", "/srv/guard"]).unwrap();
    let said = String::from_utf8_lossy(&astray.stderr).into_owned();
    assert!(said.contains("which is not an address of this host"), "{said}");
}

/// Opening and closing the watchdog device both restart its timer. A guard that dies again and again must not keep
/// its host alive in that way.
#[test]
fn host_whose_guard_dies_after_each_start_is_reset_before_another_server_is_writable() {
    let lab = lab();
    let (group, watchdog, mut process) = guarded(&lab);
    for other in ["m1", "m2", "m3", "db2", "db3"] {
        lab.split(other, "db1").unwrap();
    }
    let is_writable = |name: &str| says(&lab.host(name).unwrap(), "0");
    let device = watchdog.path().display().to_string();
    let args = ["--lease", "10", "--watchdog", &device, "--state-dir", "/srv/guard"];
    stand::wait("db1 to take no writes", || {
        process.kill().unwrap();
        // The start fails once the host has been reset.
        if let Ok(next) = group.guard("db1", &args) {
            process = next;
        }
        // Shorter than the guard's wait for the managers' answer.
        std::thread::sleep(std::time::Duration::from_millis(300));
        let is_replaced = ["db2", "db3"].into_iter().any(is_writable);
        let takes_writes = is_writable("db1");
        assert!(!(is_replaced && takes_writes), "two servers take writes");
        !takes_writes
    });
    process.kill().unwrap();
    stand::wait("the watchdog to reset the host", || watchdog.resets() == 1);
    let primary = stand::new_primary(&group, "db1");
    assert_eq!(stand::reached_writable(&lab), [&*primary]);
}

/// The kernel kills one, too, when it is out of memory.
#[test]
fn host_whose_guard_is_killed_or_hangs_is_reset_and_its_server_replaced() {
    for end in sweep::some_of(1, [Signal::SIGKILL, Signal::SIGSTOP]) {
        let lab = lab();
        let (group, watchdog, mut guard) = guarded(&lab);
        write_and_settle(&lab, "db1");
        let at = stand::now();
        guard.signal(end).unwrap();
        let mut writer = lab.write(&WriterSpec::default()).unwrap();
        stand::wait("the watchdog to reset the host", || watchdog.resets() == 1);
        stand::writes_again(&mut writer, at);
        let primary = stand::new_primary(&group, "db1");
        assert_eq!(stand::reached_writable(&lab), [&*primary]);
    }
}
