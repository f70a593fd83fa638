//! `conclave beacon` on each database host. HAProxy probes the beacons, as a cloud's load balancer would.

use std::fs;

use conclave_lab::{Group, Lab, Process, haproxy};

use super::{SOON, behind, is_open, session, stand, switched};

/// HAProxy's ports, each with the beacons' port that it probes, and the path of a probe by HTTP.
const WRITERS: [(u16, u16, Option<&str>); 2] = [(3306, 7391, Some("/primary")), (3308, 7392, None)];
const READERS: [(u16, u16, Option<&str>); 2] = [(3307, 7391, Some("/reader")), (3309, 7393, None)];

/// Starts a beacon for `server` on `host`, with a proxy's certificate.
fn beacon(lab: &Lab, group: &Group<'_>, host: &str, server: &str, more: &[&str]) -> Process {
    let address = |name: &String| format!("{}:7300", lab.host(name).unwrap().ip());
    let managers = group.names().iter().map(address).collect::<Vec<_>>().join(",");
    let [ca, cert, key] = ["ca.pem", "proxy-app1.pem", "proxy-app1.key"]
        .map(|name| group.dir().join("tls").join(name).display().to_string());
    let reach = ["--managers", &managers, "--ca", &ca, "--cert", &cert, "--key", &key];
    let args = [&["beacon", "app1", server], &reach[..], more].concat();
    let log = group.log(&format!("beacon-{host}"));
    lab.host(host).unwrap().spawn(crate::program(), &args, &[], &log).unwrap()
}

/// Like a cloud's load balancer, it spreads clients over all hosts that pass.
fn balancer(lab: &Lab, group: &Group<'_>) -> Process {
    let mut text =
        "global\n maxconn 100\ndefaults\n mode tcp\n balance roundrobin\n timeout connect 3s\n \
        timeout check 3s\n timeout client 1h\n timeout server 1h\n"
            .to_owned();
    for (port, probed, path) in WRITERS.into_iter().chain(READERS) {
        text += &format!("listen port{port}\n bind :{port}\n");
        text.extend(path.map(|path| format!(" option httpchk GET {path}\n")));
        for name in ["DB1", "DB2", "DB3"] {
            text += &format!(
                " server {name} \"${name}\" check port {probed} inter 200ms rise 1 fall 2 on-marked-down shutdown-sessions\n"
            );
        }
    }
    let file = group.dir().join("haproxy.cfg");
    fs::write(&file, text).unwrap();
    haproxy::start(lab, group, &file).unwrap()
}

/// The body of the answer of the beacon on `host`.
fn answer(lab: &Lab, host: &str, path: &str) -> String {
    let url = format!("http://{}:7391{path}", lab.host(host).unwrap().ip());
    let args = ["-s", "--noproxy", "*", "-m", "10", &url];
    String::from_utf8(lab.host("client").unwrap().run("curl", &args, b"").unwrap().stdout).unwrap()
}

/// Waits until each port leads to exactly its servers.
fn await_routes(lab: &Lab, primary: &str, readers: &[&str]) {
    for (ports, wanted) in [(WRITERS, &[primary][..]), (READERS, readers)] {
        for (port, ..) in ports {
            stand::wait(&format!("port {port} to lead to {wanted:?}"), || {
                let reached: Option<Vec<String>> = (0..3).map(|_| behind(lab, port)).collect();
                let mut reached = reached.unwrap_or_default();
                reached.sort();
                reached.dedup();
                reached == wanted
            });
        }
    }
}

#[test]
fn balancer_that_probes_the_hosts_follows_a_switchover_a_crash_and_a_cut_off_primary() {
    let lab = stand::lab();
    let mut group = stand::group(&lab, &["last_failover_minutes = 0"]);
    let tls = group.dir().join("tls").display().to_string();
    group.expect("client", &["tls", "add", "--dir", &tls, "--proxy", "app1"]).unwrap();

    for (server, more, wanted) in [
        ("db1", &[][..], "does not belong to this host"),
        ("db9", &[], "one of these names: db1, db2, db3"),
        ("db1", &["--no-address-check"], "ok\n"),
    ] {
        let mut misplaced = beacon(&lab, &group, "db2", server, more);
        stand::wait(wanted, || answer(&lab, "db2", "/primary").contains(wanted));
        misplaced.kill().unwrap();
    }

    let tcp = ["--primary-tcp", "0.0.0.0:7392", "--reader-tcp", "0.0.0.0:7393"];
    let all = ["db1", "db2", "db3"];
    let _beacons = all.map(|name| beacon(&lab, &group, name, name, &tcp));
    let _balancer = balancer(&lab, &group);
    await_routes(&lab, "db1", &["db2", "db3"]);
    assert_eq!(answer(&lab, "db1", "/"), "the paths are /primary and /reader\n");
    assert!(group.cluster().unwrap()["proxies"][0].is_null());

    // The log has every change, also one that is too short for a probe.
    let log = group.log("beacon-db1");
    let failures = || fs::read_to_string(&log).unwrap().matches("primary probe fails").count();
    let (before, mut sessions) = (failures(), WRITERS.map(|(port, ..)| session(&lab, port)));
    let leader = group.leader().unwrap().unwrap();
    group.kill(&leader).unwrap();
    stand::wait("a new leader", || {
        group.leader().is_ok_and(|it| it.is_some_and(|it| it != leader))
    });
    super::stay_open(&mut sessions, 3.0);
    assert_eq!(failures(), before);
    group.start(&leader).unwrap();
    group.wait_healthy(SOON).unwrap();

    switched(&group, &["--to", "db2"]);
    await_routes(&lab, "db2", &["db1", "db3"]);
    group.wait_healthy(SOON).unwrap();

    let without = |gone: [&str; 2]| all.into_iter().find(|it| !gone.contains(it)).unwrap();
    lab.host("db2").unwrap().kill_mysqld().unwrap();
    let second = stand::new_primary(&group, "db2");
    await_routes(&lab, &second, &[without(["db2", &second])]);
    lab.host("db2").unwrap().start_mysqld().unwrap();
    group.wait_healthy(SOON).unwrap();

    // The load balancer still reaches the primary, which stays writable.
    let mut sessions = WRITERS.map(|(port, ..)| session(&lab, port));
    for other in group.names().iter().map(String::as_str).chain(all).filter(|it| *it != second) {
        lab.split(&second, other).unwrap();
    }
    stand::wait("the sessions to close", || !sessions.iter_mut().any(is_open));
    assert!(answer(&lab, &second, "/primary").contains("no majority"));
    let third = stand::new_primary(&group, &second);
    let replica = without([&second, &third]);
    await_routes(&lab, &third, &[replica]);
    lab.host(replica).unwrap().sql("STOP REPLICA SQL_THREAD").unwrap();
    await_routes(&lab, &third, &[&third]);
    lab.heal().unwrap();
    stand::wait("the beacon to learn of its successor", || {
        let answer = answer(&lab, &second, "/primary");
        assert_ne!(answer, "ok\n");
        answer == "the server is not the primary\n"
    });
}
