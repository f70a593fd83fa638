//! WordPress, Django, Rails and HikariCP meet the same fault through the VIP and through the proxy.

use std::{fs, thread};

use conclave_lab::{Group, Lab, WRITER_VIP, drivers, proxy};

use super::await_sleepers;
use crate::cases::stand::{self, SOON};

/// Each program runs one statement before the fault or during it, and `SELECT 42` twice after it.
fn compare(lab: &Lab, group: &Group<'_>, fault: &str, strike: impl FnOnce(&str)) {
    let old = group.wait_healthy(SOON).unwrap()["primary"].as_str().unwrap().to_owned();
    let sleep = format!("SLEEP(IF(@@server_id = {}, 600, 0))", &old[2..]);
    let kinds = [
        ("read", format!("SELECT 42 + {sleep}"), "42"),
        ("write", format!("INSERT INTO t (id) SELECT UUID_SHORT() + {sleep}"), ""),
        ("idle", "SET @a = 1".into(), ""),
    ];
    let (frameworks, client) = (drivers::frameworks().unwrap(), lab.host("client").unwrap());
    let gate = group.dir().join(fault);
    thread::scope(|scope| {
        let mut all = Vec::new();
        for ((name, command), (kind, sql, right)) in
            frameworks.iter().flat_map(|it| kinds.iter().map(move |kind| (it, kind)))
        {
            let runs = [WRITER_VIP, proxy::WRITER].map(|address| {
                let log = group.dir().join(format!("{fault}-{name}-{kind}-{address}"));
                let script = format!(
                    "{{ echo '{sql}'; for _ in $(seq 300); do [ -e {} ] || sleep 1; done; yes 'SELECT 42' | head -n 2; }} | {command} {address} >{}",
                    gate.display(),
                    log.display()
                );
                let client = &client;
                (log, scope.spawn(move || client.run_within(SOON * 3, "sh", &["-c", &script], b"").unwrap()))
            });
            if *kind == "idle" {
                stand::wait("the idle sessions", || {
                    runs.iter().all(|it| fs::read(&it.0).is_ok_and(|it| !it.is_empty()))
                });
            }
            all.push((*name, *kind, *right, runs));
        }
        await_sleepers(lab, &old, 16);
        strike(&old);
        stand::new_primary(group, &old);
        fs::write(&gate, "").unwrap();
        for (name, kind, right, runs) in all {
            let [direct, proxied] = runs.map(|(log, run)| {
                let (said, text) = (run.join().unwrap(), fs::read_to_string(log).unwrap());
                (said, text.lines().map(str::to_owned).collect::<Vec<_>>())
            });
            println!(
                "{fault}, {name}, {kind}: {:?} through the VIP, {:?} through the proxy",
                direct.1, proxied.1
            );
            assert_eq!(proxied.1.len(), 3, "{proxied:?}");
            for (at, right) in [right, "42", "42"].into_iter().enumerate() {
                // WordPress repeats a write after a lost connection, and the proxy's own error prevents that.
                if (name, kind, at) == ("WordPress", "write", 0) {
                    assert_eq!(proxied.1[at], "empty");
                } else {
                    assert!(
                        proxied.1[at] == right || direct.1.get(at) == Some(&proxied.1[at]),
                        "{direct:?}"
                    );
                }
            }
        }
    });
}

#[test]
#[ignore = "installs four frameworks"]
fn no_framework_does_worse_through_the_proxy_than_through_the_vip() {
    let lab = stand::lab();
    let group = stand::group(&lab, &["last_failover_minutes = 0"]);
    let _proxy = group.proxy(&[]).unwrap();
    compare(&lab, &group, "switchover", |_| {
        stand::wait_fit_with(&group, "db2", &["--cut"]);
        group.expect("client", &["switchover", "app1", "--to", "db2", "--yes", "--cut"]).unwrap();
    });
    compare(&lab, &group, "crash", |it| lab.host(it).unwrap().kill_mysqld().unwrap());
    lab.host("db2").unwrap().start_mysqld().unwrap();
    compare(&lab, &group, "power", |it| lab.host(it).unwrap().power_off().unwrap());
}
