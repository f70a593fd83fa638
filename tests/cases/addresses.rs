//! The reader VIP stays on a healthy replica, and the writer VIP moves without needless waits.

use conclave_lab::{Group, Lab, READER_VIP, WRITER_VIP};
use serde_json::Value;

use super::stand::{self, SOON};

/// The server that status names for the readers' address.
pub(super) fn reader_home(cluster: &Value) -> Option<String> {
    let vips = cluster["vips"].as_array().into_iter().flatten();
    let mut readers = vips.filter(|vip| vip["role"] == "reader");
    readers.next().and_then(|vip| vip["at"].as_str()).map(str::to_owned)
}

/// Waits until the readers' address stands somewhere; returns where.
pub(super) fn placed(group: &Group<'_>) -> String {
    let is_placed = |cluster: &Value| reader_home(cluster).is_some();
    let cluster = group.wait_cluster("waiting for the readers' address", SOON, is_placed);
    reader_home(&cluster.unwrap()).unwrap()
}

/// The hosts that carry it.
fn carriers(lab: &Lab) -> Vec<String> {
    let servers = lab.servers().into_iter();
    let carrying = servers.filter(|server| server.has_address(READER_VIP).expect("look"));
    carrying.map(|server| server.name()).collect()
}

#[test]
fn readers_address_stands_on_a_replica_and_leaves_one_that_died() {
    let lab = stand::prepared_lab();
    let group = stand::group(&lab, &[]);
    let first = placed(&group);
    assert_ne!(first, "db1", "readers are sent to the primary");
    assert_eq!(carriers(&lab), [&*first]);
    lab.host(&first).unwrap().kill_mysqld().unwrap();
    let second = if first == "db2" { "db3" } else { "db2" };
    group
        .wait_cluster("waiting for the address to move", SOON, |cluster| {
            reader_home(cluster).as_deref() == Some(second)
        })
        .unwrap();
    assert!(carriers(&lab).contains(&second.to_owned()));
    // Its host runs on, and two of them would answer.
    stand::wait("the first one to let go", || carriers(&lab) == [second]);
    // Back, it is one more home, and no reason to move.
    lab.host(&first).unwrap().start_mysqld().unwrap();
    group.wait_healthy(SOON).expect("healthy again");
    let settled = group
        .wait_cluster("waiting for a look at the address", SOON, |c| reader_home(c).is_some())
        .unwrap();
    assert_eq!(reader_home(&settled).as_deref(), Some(second));
    assert_eq!(carriers(&lab), [second]);
    let log = std::fs::read_to_string(group.log("m1")).unwrap();
    assert!(log.matches("goal=\"follow\"").count() <= 2, "a chore was done over and over");
}

#[test]
fn readers_address_leaves_a_replica_that_was_made_primary() {
    let lab = stand::prepared_lab();
    let group = stand::group(&lab, &[]);
    let first = placed(&group);
    group.wait_healthy(SOON).unwrap();
    super::switchover::switched(&group, &["--to", &first]);
    let moved = group
        .wait_cluster("waiting for the address to move", SOON, |cluster| {
            reader_home(cluster).is_some_and(|home| home != first)
        })
        .unwrap();
    assert_eq!(carriers(&lab), [reader_home(&moved).unwrap()]);
}

#[test]
fn new_primary_announces_the_vip_and_asks_for_no_other_holder_after_a_fence() {
    // The mount exists only in the host's own mount namespace.
    const RECORD_ARPING: &str = "real=$(command -v arping); mount -t tmpfs tmpfs /usr/local/sbin; cd /usr/local/sbin
        printf '#!/bin/sh\\necho \"$*\" >>/srv/arping\\nexec %s \"$@\"\\n' \"$real\" >arping; chmod 755 arping";
    let lab = stand::prepared_lab();
    for server in lab.servers() {
        assert!(server.run("sh", &["-ec", RECORD_ARPING], b"").unwrap().status.success());
    }
    // The failover waits for the fence in this mode.
    let group = stand::group_in(&lab, "fenced", &[]);
    lab.host("db1").unwrap().kill_mysqld().unwrap();
    let primary = lab.host(&stand::new_primary(&group, "db1")).unwrap();
    let was_sent = |flag: &str| {
        let calls = std::fs::read_to_string(primary.srv().join("arping")).unwrap_or_default();
        calls.lines().any(|it| it.contains(flag) && it.ends_with(&WRITER_VIP.to_string()))
    };
    stand::wait("both announcements", || was_sent("-U") && was_sent("-A"));
    assert!(!was_sent("-D"));
}
