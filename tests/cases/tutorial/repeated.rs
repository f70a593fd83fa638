//! The tutorial's failover, many times in a row, while systemd restarts the killed mysqld.

use std::{
    sync::atomic::{AtomicBool, Ordering},
    thread,
};

use super::{Logs, cluster, follow_page, lab, on, site::value, stand, try_on};

const FENCE: &str = "/etc/systemd/system/mysql.service.d/fenced-by-conclave.conf";

/// Writes through the VIP until `/run/stop` exists, and notes each row that got OK.
const WRITER: &str = r#"rm -f /run/stop; (n=$(date +%s%N); while [ ! -e /run/stop ]; do n=$((n + 1))
    timeout 2 mysql -ushop -pshop -h 10.77.200.100 --connect-timeout=1 -e "INSERT INTO shop.orders (item) VALUES ('w$n')" &&
        echo "w$n" >>/run/acknowledged; sleep 0.02; done; rm /run/stop) </dev/null >/dev/null 2>&1 &"#;

fn one_failover(hosts: &Logs) {
    let db1 = &hosts.0[0];
    let primary = || hosts.0.iter().find(|it| cluster(db1)["primary"] == it.name()).unwrap();
    let acknowledged = || on(db1, "cat /run/acknowledged");
    let await_writes = || {
        let before = acknowledged().len();
        stand::wait("an acknowledged write", || {
            let writable = hosts.0.iter().filter(|it| value(it, "SELECT @@read_only") == "0");
            assert!(writable.count() <= 1, "two servers are writable");
            acknowledged().len() > before
        });
    };
    stand::wait("status to be OK", || try_on(db1, "conclave status").status.success());
    let old = primary();
    on(db1, WRITER);
    await_writes();
    on(old, "systemctl kill --signal=KILL mysql");
    stand::wait("the failover", || {
        let cluster = cluster(db1);
        cluster["attempt"].is_null()
            && cluster["primary"].as_str().is_some_and(|it| it != old.name())
    });
    await_writes();
    on(db1, "touch /run/stop; while [ -e /run/stop ]; do sleep 0.05; done");
    assert_ne!(
        try_on(old, "systemctl is-active mysql").stdout,
        b"active\n",
        "the fence has not stopped the unit"
    );
    let rows = value(primary(), "SELECT item FROM shop.orders");
    let all = acknowledged();
    let lost: Vec<&str> = all.lines().filter(|it| !rows.contains(it)).collect();
    assert!(lost.is_empty(), "lost: {lost:?}");

    // `heal` starts the old primary, and clones it if it has a commit that no replica received.
    stand::wait("the old primary to rejoin", || try_on(db1, "conclave status").status.success());
    assert!(
        !try_on(old, &format!("test -e {FENCE}")).status.success(),
        "the fence is left on {}",
        old.name()
    );
}

fn failovers(rounds: usize) {
    let (lab, _systemds) = lab();
    let hosts = Logs(lab.servers());
    follow_page(&hosts);
    let db1 = &hosts.0[0];
    let primary = hosts.0.iter().find(|it| cluster(db1)["primary"] == it.name()).unwrap();
    on(
        primary,
        "mysql -e \"CREATE USER IF NOT EXISTS shop IDENTIFIED BY 'shop'; ALTER USER shop IDENTIFIED BY 'shop'; GRANT ALL ON shop.* TO shop\"",
    );
    on(db1, "touch /run/acknowledged; conclave set app1 last_failover_minutes=0");
    for round in 0..rounds {
        let is_over = AtomicBool::new(round % 2 == 0);
        thread::scope(|scope| {
            let hog = || {
                while !is_over.load(Ordering::Relaxed) {
                    std::hint::spin_loop();
                }
            };
            let _hogs = [scope.spawn(hog), scope.spawn(hog)];
            let result = scope.spawn(|| one_failover(&hosts)).join();
            is_over.store(true, Ordering::Relaxed);
            assert!(result.is_ok(), "round {round} has failed");
        });
    }
}

#[test]
#[ignore = "takes minutes: run it by hand"]
fn twenty_failovers_under_systemd_leave_one_writer_every_write_and_no_fence() {
    failovers(20);
}
