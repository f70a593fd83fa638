//! Planned work, done as the manual says.

use std::collections::BTreeSet;

use conclave_lab::now_us;

use super::{
    bounds::{FAILOVER, NONE, SWITCHOVER},
    calendar::Event,
    hosts::{Hosts, on},
    losses,
};

pub const ALL: &[Event] = &[
    ("logrotate", NONE, |hosts| {
        hosts.managers.iter().for_each(|it| drop(on(it, "logrotate --force /etc/logrotate.conf")))
    }),
    ("binlog expiry", NONE, binlog_expiry),
    ("dump", NONE, |hosts| {
        drop(on(
            &hosts.replica(),
            "mysqldump --single-transaction --databases app books archive >/dev/null",
        ))
    }),
    ("schema change", NONE, schema_change),
    ("package upgrade", SWITCHOVER, package_upgrade),
    ("reboots", SWITCHOVER, reboots),
    ("password rotation", NONE, password_rotation),
    ("drill", SWITCHOVER, |hosts| drop(hosts.conclave("drill app1 --yes"))),
    ("crash drill", FAILOVER, |hosts| drop(hosts.conclave("drill app1 --crash --yes"))),
    ("verify", NONE, verify),
    ("replaced host", NONE, |hosts| losses::replace(hosts, &hosts.replica(), || ())),
];

/// A pass over all tenants would take five minutes. Status asks for such a pass after a reload.
fn verify(hosts: &Hosts) {
    for schema in ["app", "books", "archive", "tenant0"] {
        hosts.conclave(&format!("verify app1 --schema {schema} --rate 200"));
    }
}

fn binlog_expiry(hosts: &Hosts) {
    hosts.servers.iter().for_each(|it| drop(hosts.sql(it, "FLUSH LOCAL BINARY LOGS; DO SLEEP(1)")));
    hosts.level(&hosts.primary());
    hosts.await_replica(&hosts.desk, &hosts.primary());
    hosts.servers.iter().for_each(|it| drop(hosts.sql(it, "PURGE BINARY LOGS BEFORE NOW()")));
}

/// With an outside replica, the DBA must name the accounts.
fn password_rotation(hosts: &Hosts) {
    let configuration = hosts.conclave("cluster show app1");
    let accounts = configuration.lines().filter_map(|it| it.split_once("_account = "));
    let flags: BTreeSet<_> = accounts.map(|it| format!(" --account {}", it.1)).collect();
    assert!(flags.len() > 1, "{configuration}");
    hosts.conclave(&format!("cluster rotate-passwords app1{}", String::from_iter(flags)));
}

fn schema_change(hosts: &Hosts) {
    let name = format!("added_{}", now_us());
    hosts.sql(&hosts.primary(), &format!("ALTER TABLE app.t ADD INDEX {name} (at), FORCE; ALTER TABLE archive.documents ADD {name} INT"));
}

/// A release that Debian lacks is only restarted.
fn package_upgrade(hosts: &Hosts) {
    let command = match hosts.prefix {
        None => format!(
            "DEBIAN_FRONTEND=noninteractive apt-get install -y --reinstall {}-server",
            hosts.unit()
        ),
        Some(_) => "systemctl restart mysql".into(),
    };
    hosts.conclave(&format!(
        "cluster restart app1 --yes --command 'ssh root@$CONCLAVE_HOST {command}'"
    ));
}

fn reboots(hosts: &Hosts) {
    hosts.conclave(
        r#"cluster restart app1 --yes --command '
        ssh root@$CONCLAVE_HOST "touch /run/before-reboot; systemctl reboot"
        for try in $(seq 180); do
            sleep 1
            ssh -o ConnectTimeout=5 root@$CONCLAVE_HOST "test ! -e /run/before-reboot && systemctl is-active multi-user.target" && exit 0
        done
        exit 1'"#,
    );
}
