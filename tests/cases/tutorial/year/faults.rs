//! Faults under load. Each one ends by itself, and no command is given to Conclave.

use std::{thread::sleep, time::Duration};

use conclave_lab::Host;

use super::{
    bounds::{FAILOVER, FULL_DISK, NONE},
    calendar::Event,
    hosts::{Hosts, on},
};

/// The length of a fault that needs no failover. It is well above each of the managers' timeouts.
pub const LENGTH: Duration = Duration::from_secs(10);

pub const ALL: &[Event] = &[
    ("crash of the primary", FAILOVER, |hosts| kill(&hosts.primary(), hosts.unit())),
    ("crash of a replica", NONE, |hosts| kill(&hosts.replica(), hosts.unit())),
    ("crash of the leader", NONE, |hosts| kill(&hosts.leader(), "conclave")),
    ("power cut of the primary", FAILOVER, |hosts| {
        replace(hosts, |old| power_cut(hosts, old));
    }),
    ("power cut of a replica", NONE, |hosts| power_cut(hosts, &hosts.replica())),
    ("pause of the primary", FAILOVER, |hosts| {
        replace(hosts, pause);
    }),
    ("pause of a replica", NONE, |hosts| pause(&hosts.replica())),
    ("partition of the primary", FAILOVER, |hosts| {
        replace(hosts, |old| partition(hosts, old));
    }),
    ("partition of a replica", NONE, |hosts| partition(hosts, &hosts.replica())),
    ("full disk of the primary", FULL_DISK, |hosts| full_disk(&hosts.primary())),
    ("full disk of a replica", NONE, |hosts| full_disk(&hosts.replica())),
    ("power cut during healing", FAILOVER, |hosts| {
        during_healing(hosts, |old| power_cut(hosts, old))
    }),
    ("crash of the leader during healing", FAILOVER, |hosts| {
        during_healing(hosts, |_| kill(&hosts.leader(), "conclave"))
    }),
];

pub fn kill(host: &Host, unit: &str) {
    on(host, &format!("systemctl kill --kill-whom=main --signal=KILL {unit}"));
}

pub fn power_cut(hosts: &Hosts, host: &Host) {
    hosts.power_off(host);
    sleep(LENGTH);
    hosts.power_on(host);
}

/// The whole host stands still, as in the migration of a virtual machine.
fn pause(host: &Host) {
    on(
        host,
        &format!(
            "cd /sys/fs/cgroup/system.slice; echo 1 >cgroup.freeze; sleep {}; echo 0 >cgroup.freeze",
            LENGTH.as_secs()
        ),
    );
}

fn partition(hosts: &Hosts, host: &Host) {
    hosts.lab.isolate(&host.name()).unwrap();
    sleep(LENGTH);
    hosts.lab.heal().unwrap();
}

fn full_disk(host: &Host) {
    host.fill_disk().unwrap();
    sleep(LENGTH);
    host.free_disk().unwrap();
}

/// Strikes the primary, and demands a failover. The bound cannot show a missing one, because the fault ends before the bound.
fn replace(hosts: &Hosts, fault: impl Fn(&Host)) -> Host {
    let old = hosts.primary();
    fault(&old);
    hosts.await_failover(&old);
    old
}

fn during_healing(hosts: &Hosts, second: impl Fn(&Host)) {
    second(&replace(hosts, |old| kill(old, hosts.unit())));
}
