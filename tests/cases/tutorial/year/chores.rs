//! Planned work, done as the manual says.

use conclave_lab::now_us;

use super::{
    calendar::Event,
    hosts::{Hosts, on},
};

pub const ALL: &[Event] = &[
    ("logrotate", |hosts| {
        hosts.managers.iter().for_each(|it| drop(on(it, "logrotate --force /etc/logrotate.conf")))
    }),
    ("binlog expiry", binlog_expiry),
    ("dump", |hosts| {
        drop(on(
            &hosts.replica(),
            "mysqldump --single-transaction --databases app archive >/dev/null",
        ))
    }),
    ("schema change", schema_change),
    ("package upgrade", package_upgrade),
    ("reboots", reboots),
    ("password rotation", |hosts| drop(hosts.conclave("cluster rotate-passwords app1"))),
    ("drill", |hosts| drop(hosts.conclave("drill app1 --yes"))),
    ("crash drill", |hosts| drop(hosts.conclave("drill app1 --crash --yes"))),
    ("verify", |hosts| drop(hosts.conclave("verify app1 --rate 200"))),
    ("replaced host", replaced_host),
];

fn binlog_expiry(hosts: &Hosts) {
    hosts.servers.iter().for_each(|it| drop(hosts.sql(it, "FLUSH LOCAL BINARY LOGS; DO SLEEP(1)")));
    hosts.level(&hosts.primary());
    hosts.servers.iter().for_each(|it| drop(hosts.sql(it, "PURGE BINARY LOGS BEFORE NOW()")));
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

/// A replica's host is installed anew under its old name, with its manager and its witness.
fn replaced_host(hosts: &Hosts) {
    let host = hosts.replica();
    let (name, id, backup) =
        (host.name(), hosts.manager_id(&host), format!("conclave-{}.backup", now_us()));
    hosts.conclave(&format!("group backup {backup}"));
    // A cluster's only replica cannot be removed, so it stays a member and is refilled.
    let is_removed = hosts.servers.len() > 2;
    if is_removed {
        hosts.conclave(&format!("server remove app1 {name} --anyway --yes"));
    }
    hosts.power_off(&host);
    host.power_on(false).unwrap();
    assert!(host.run("rm", &["-rf", "/srv/root"], b"").unwrap().status.success());
    hosts.boot(&host);
    hosts.install(&host);
    hosts.conclave(&format!("group restore {backup} --only {id} --yes"));
    let script = match is_removed {
        true => format!(
            "conclave server add app1 {name} --host {name} --rack {name} --create-account --yes"
        ),
        false => format!("set -- {name}\n{}", include_str!("refill.sh")),
    };
    on(&hosts.primary(), &script);
}
