//! A fault strikes during planned work. The DBA ends that work as the manual says, and gives no other command.

use std::{panic::resume_unwind, thread};

use super::{
    super::try_on,
    bounds::{FAILOVER, RESTART, SWITCHOVER},
    calendar::Event,
    faults::{kill, power_cut},
    hosts::{Hosts, wait},
};

pub const ALL: &[Event] = &[
    ("crash of the primary during a drain", RESTART, during_drain),
    ("crash of the primary during a schema change", FAILOVER, during_schema_change),
    ("power cut of the primary during verify", FAILOVER, during_verify),
    ("crash of the leader during restarts", SWITCHOVER, during_restarts),
];

/// Strikes as soon as the work has begun, and waits for the end of the work.
fn during(work: impl FnOnce() + Send, has_begun: impl Fn() -> bool, strike: impl FnOnce()) {
    thread::scope(|scope| {
        let work = scope.spawn(work);
        wait("the work to begin", || has_begun() || work.is_finished());
        let has_struck = !work.is_finished();
        has_struck.then(strike);
        work.join().unwrap_or_else(|panic| resume_unwind(panic));
        assert!(has_struck, "the work has ended before the fault");
    });
}

/// The drain has ended automatic failover, so the primary must return by itself.
fn during_drain(hosts: &Hosts) {
    let (primary, replica) = (hosts.primary(), hosts.replica().name());
    hosts.conclave(&format!("drain app1 {replica} --yes"));
    kill(&primary, hosts.unit());
    let write = "timeout 2 mysql -e 'INSERT INTO app.notes SELECT NULL FROM DUAL WHERE NOT @@read_only; SELECT ROW_COUNT()'";
    wait("writes", || try_on(&hosts.primary(), write).stdout.ends_with(b"1\n"));
    hosts.conclave(&format!("undrain app1 {replica}"));
}

fn during_schema_change(hosts: &Hosts) {
    let primary = hosts.primary();
    let ask = "SELECT id FROM information_schema.processlist WHERE info LIKE 'ALTER%' AND time > 0";
    during(
        || drop(try_on(&primary, "mysql -e 'ALTER TABLE archive.documents FORCE'")),
        || !hosts.sql(&primary, ask).is_empty(),
        || kill(&primary, hosts.unit()),
    );
}

fn during_verify(hosts: &Hosts) {
    during(
        || hosts.try_conclave("verify app1 --schema archive --rate 50"),
        || !hosts.cluster()["verify"].is_null(),
        || power_cut(hosts, &hosts.primary()),
    );
}

fn during_restarts(hosts: &Hosts) {
    let command = format!("ssh root@$CONCLAVE_HOST systemctl restart {}", hosts.unit());
    during(
        || drop(hosts.conclave(&format!("cluster restart app1 --yes --command '{command}'"))),
        || hosts.cluster()["routine"].is_object(),
        || kill(&hosts.leader(), "conclave"),
    );
}
