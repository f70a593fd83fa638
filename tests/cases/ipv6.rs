//! VIPs with IPv6 addresses. The servers' own addresses stay IPv4.

use std::{net::Ipv6Addr, time::Duration};

use conclave_lab::{Group, GroupSpec, Host, Lab, LabSpec, READER_VIP, WRITER_VIP};

use super::{
    stand::{self, SOON},
    switchover::switched,
};

pub(super) const WRITER: &str = "fd77::100";
const READER: &str = "fd77::101";

fn shell(host: &Host, script: &str) -> String {
    let output = host.run("sh", &["-ec", script], b"").unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

pub(super) fn enable_ipv6(host: &Host) {
    let number = host.place().segment_ip().octets()[3];
    shell(
        host,
        &format!(
            "echo 0 >/proc/sys/net/ipv6/conf/eth1/disable_ipv6; ip addr add fd77::{number}/64 dev eth1 nodad"
        ),
    );
}

pub(super) fn lab(bind_address: &str) -> Lab {
    let my_cnf = vec![format!("bind_address={bind_address}")];
    let lab = Lab::up_replicated(LabSpec { my_cnf, ..LabSpec::default() }).unwrap();
    lab.hosts().iter().for_each(enable_ipv6);
    lab
}

pub(super) fn group<'a>(lab: &'a Lab, mode: &str) -> Group<'a> {
    let group = Group::form(lab, GroupSpec { mode: mode.into(), ..stand::spec() }).unwrap();
    let file = group.write_cluster("", &["last_failover_minutes = 0"]).unwrap();
    let text = std::fs::read_to_string(&file).unwrap();
    let text = text.replace(&format!("{WRITER_VIP}/24"), &format!("{WRITER}/64"));
    std::fs::write(&file, text.replace(&format!("{READER_VIP}/24"), &format!("{READER}/64")))
        .unwrap();
    group.expect("m1", &["cluster", "apply", file.to_str().unwrap()]).unwrap();
    group
}

fn holders(lab: &Lab, address: &str) -> Vec<String> {
    let holds = |host: &Host| {
        host.is_on() && !shell(host, &format!("ip -o addr show to {address}")).is_empty()
    };
    lab.servers().into_iter().filter(holds).map(|host| host.name()).collect()
}

/// Waits until the client has learnt the server's hardware address, and then writes through the VIP. The client sends
/// nothing before that, so only an unsolicited neighbour advertisement can tell it.
fn writes_on(lab: &Lab, server: &str) {
    let (client, host) = (lab.host("client").unwrap(), lab.host(server).unwrap());
    let mac =
        shell(&host, "ip -br link show dev eth1").split_whitespace().nth(2).unwrap().to_owned();
    stand::wait("the client to learn the new holder", || {
        shell(&client, &format!("ip neigh show {WRITER}")).contains(&mac)
    });
    let state = shell(&host, &format!("ip -o addr show to {WRITER}"));
    assert!(
        state.contains("nodad") && !state.contains("tentative") && !state.contains("dadfailed"),
        "{state}"
    );
    let route = shell(&host, "ip route get fd77::50");
    assert!(!route.contains(WRITER), "the VIP is the source of outgoing connections: {route}");
    assert_eq!(write(lab).as_deref(), Some(server));
}

fn write(lab: &Lab) -> Option<String> {
    let (client, limit) = (lab.host("client").unwrap(), Duration::from_secs(20));
    let mut session = client.application(WRITER.parse::<Ipv6Addr>().unwrap(), limit).ok()?;
    let rows = session.sql(
        limit,
        &format!("INSERT INTO app.t (id) VALUES ({}); SELECT @@server_id", stand::now()),
    );
    Some(format!("db{}", rows.ok()?[0][0]))
}

fn await_placed(group: &Group<'_>) {
    let is_placed = |cluster: &serde_json::Value| {
        let vips = cluster["vips"].as_array().unwrap();
        vips.iter().all(|vip| vip["at"].is_string()) && vips[0]["at"] == cluster["primary"]
    };
    group.wait_cluster("waiting for the probes to find both VIPs", SOON, is_placed).unwrap();
    group.wait_healthy(SOON).unwrap();
}

#[test]
fn ipv6_vip_follows_a_switchover_a_fence_and_a_primary_that_keeps_the_address() {
    let lab = lab("*");
    let group = group(&lab, "quorum");
    await_placed(&group);
    assert_eq!(write(&lab).as_deref(), Some("db1"));
    assert!(matches!(&holders(&lab, READER)[..], [replica] if replica != "db1"));

    switched(&group, &["--to", "db2"]);
    writes_on(&lab, "db2");
    assert_eq!(holders(&lab, WRITER), ["db2"]);
    group.wait_healthy(SOON).unwrap();

    lab.host("db2").unwrap().kill_mysqld().unwrap();
    let second = stand::new_primary(&group, "db2");
    writes_on(&lab, &second);
    assert_eq!(holders(&lab, WRITER), [&*second]);
    lab.host("db2").unwrap().start_mysqld().unwrap();
    group.wait_healthy(SOON).unwrap();

    // The managers cannot fence this primary. It would answer the new primary's duplicate address detection.
    let old = lab.host(&second).unwrap();
    shell(&old, "kill \"$(cat /run/sshd.pid)\"; ss -K state established sport = :22");
    old.kill_mysqld().unwrap();
    let third = stand::new_primary(&group, &second);
    assert_eq!(holders(&lab, WRITER).len(), 2);
    writes_on(&lab, &third);
}

#[test]
fn host_that_could_not_serve_an_ipv6_vip_is_named_before_a_failover() {
    let lab = lab("0.0.0.0");
    shell(&lab.host("db2").unwrap(), "echo 1 >/proc/sys/net/ipv6/conf/eth1/disable_ipv6");
    // The mount exists only in the host's own mount namespace.
    shell(&lab.host("db3").unwrap(), "mount --bind /bin/true \"$(command -v ndptool)\"");
    let group = group(&lab, "quorum");
    let is_named = |cluster: &serde_json::Value| {
        let text = cluster["problems"].to_string();
        [
            "IPv6 is disabled on its interface eth1",
            "lacks the program ndptool",
            "does not listen on all IPv6",
        ]
        .iter()
        .all(|it| text.contains(it))
    };
    group.wait_cluster("waiting for the host checks", SOON, is_named).unwrap();
}

#[test]
fn guard_drops_an_ipv6_vip_without_a_lease_and_takes_it_back_with_one() {
    let lab = lab("*");
    let mut group = group(&lab, "fenced");
    await_placed(&group);
    let watchdog = lab.host("db1").unwrap().watchdog().unwrap();
    let device = watchdog.path().display().to_string();
    let _guard = group
        .guard("db1", &["--lease", "10", "--watchdog", &device, "--state-dir", "/srv/guard"])
        .unwrap();
    stand::wait("the guard to hold a lease", || watchdog.is_armed());
    group.names().iter().for_each(|name| group.kill(name).unwrap());
    stand::wait("the guard to drop the VIP", || holders(&lab, WRITER).is_empty());
    group.names().iter().for_each(|name| group.start(name).unwrap());
    stand::wait("a write through the VIP", || write(&lab).as_deref() == Some("db1"));
}
