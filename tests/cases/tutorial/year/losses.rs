//! A host is lost for good. The cluster must take writes without it, until a person replaces the host.

use conclave_lab::{Host, now_us};

use super::{
    bounds::{FAILOVER, NONE},
    calendar::Event,
    faults::LENGTH,
    hosts::{Hosts, on, wait},
};

pub const ALL: &[Event] = &[
    ("lost host of the primary", FAILOVER, |hosts| lose(hosts, &hosts.primary())),
    ("lost host of a replica", NONE, |hosts| lose(hosts, &hosts.replica())),
];

fn lose(hosts: &Hosts, host: &Host) {
    replace(hosts, host, || {
        hosts.power_off(host);
        hosts.await_failover(host);
        std::thread::sleep(LENGTH);
        wait("status to miss the host", || {
            hosts.status()["exit_code"].as_u64().is_some_and(|it| it > 0)
        });
    });
}

/// After the loss, the host is installed anew under its old name. One command gives it its server, its manager and its witness.
pub fn replace(hosts: &Hosts, host: &Host, loss: impl FnOnce()) {
    loss();
    hosts.power_off(host);
    host.power_on(false).unwrap();
    assert!(host.run("rm", &["-rf", "/srv/root"], b"").unwrap().status.success());
    hosts.boot(host);
    hosts.install(host);
    // The lost server may have left transactions behind, so its `server_id` is retired.
    if hosts.dialect(false, true) {
        let id = now_us() / 1_000_000 % 1_000_000 + 100;
        let edit = format!(
            "sed -i 's/^server_id = .*/server_id = {id}/' /etc/mysql/mariadb.conf.d/60-site.cnf"
        );
        on(host, &format!("{edit}; systemctl restart mariadb"));
    }
    hosts.conclave(&format!("host replace {} --yes", host.name()));
}
