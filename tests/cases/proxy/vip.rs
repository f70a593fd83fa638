//! Clients that wait for a VIP's lost host.

use std::{net::IpAddr, thread, time::Duration};

use conclave_lab::{Group, Lab, WRITER_VIP};

use super::{await_sleepers, error};
use crate::cases::{
    ipv6,
    stand::{self, SOON},
};

fn clients_are_woken(lab: &Lab, group: &Group<'_>, vip: IpAddr) {
    let (client, db1) = (lab.host("client").unwrap(), lab.host("db1").unwrap());
    let connect = || client.application(vip, SOON).unwrap();
    let mut old = connect();
    // Each manager lists the clients every two seconds.
    old.sql(SOON, "DO SLEEP(5)").unwrap();
    thread::scope(|scope| {
        // The second connection opens too late for any list.
        let waiting = [old, connect()]
            .map(|mut session| scope.spawn(move || error(&mut session, "DO SLEEP(600)")));
        await_sleepers(lab, "db1", 2);
        // A client whose request is acknowledged sends nothing more.
        stand::wait("the requests to be acknowledged", || {
            let sockets = String::from_utf8(
                client.run("ss", &["-Htn", "dport", "=", "3306"], b"").unwrap().stdout,
            )
            .unwrap();
            sockets.lines().all(|line| line.split_whitespace().nth(2) == Some("0"))
        });
        db1.power_off().unwrap();
        for said in waiting.map(|it| it.join().unwrap()) {
            assert!(said.contains("reset"), "{said}");
        }
    });
    // A connection to the new holder survives the repeated packets.
    stand::new_primary(group, "db1");
    connect().sql(Duration::from_secs(30), "DO SLEEP(3)").unwrap();
}

#[test]
fn new_holder_of_the_vip_resets_connections_to_the_lost_host() {
    let lab = stand::lab();
    let group = stand::group(&lab, &[]);
    clients_are_woken(&lab, &group, WRITER_VIP.into());
}

#[test]
fn new_holder_of_an_ipv6_vip_resets_connections_and_status_names_a_host_without_perl() {
    let lab = ipv6::lab("*");
    let group = ipv6::group(&lab, "quorum");
    group.wait_healthy(SOON).unwrap();
    let db3 = lab.host("db3").unwrap();
    assert!(
        db3.run("mount", &["--bind", "/bin/false", "/usr/bin/perl"], b"").unwrap().status.success()
    );
    let problems = stand::wait_problem(&group, "problem.not_ready")["problems"].to_string();
    assert!(problems.contains("lacks perl"), "{problems}");
    db3.run("umount", &["/usr/bin/perl"], b"").unwrap();
    group.wait_healthy(SOON).unwrap();
    clients_are_woken(&lab, &group, ipv6::WRITER.parse().unwrap());
}
