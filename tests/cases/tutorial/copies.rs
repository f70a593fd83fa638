//! `heal` and `conclave server add` with `mariadb-backup`, and with a hook of the user's.

use super::{
    on,
    site::{Product, Site, value},
    stand, try_on,
};

/// Replaces a MySQL server's data by a dump of the donor. It sleeps until the managers have seen its logged `DROP`.
const HOOK: &str = r#"#!/bin/bash
set -eo pipefail
on() { ssh -i /etc/conclave/ssh/key -o UserKnownHostsFile=/var/lib/conclave/hook_hosts -o StrictHostKeyChecking=accept-new "root@$1" "$2"; }
on "$CONCLAVE_SERVER_HOST" 'systemctl restart mysql'
on "$CONCLAVE_SERVER_HOST" "mysql -e 'SET GLOBAL super_read_only = OFF; DROP DATABASE IF EXISTS shop; DO SLEEP(2); RESET BINARY LOGS AND GTIDS'"
on "$CONCLAVE_DONOR_HOST" 'mysqldump --all-databases --single-transaction --flush-privileges' | on "$CONCLAVE_SERVER_HOST" mysql
on "$CONCLAVE_SERVER_HOST" "mysql -e 'SET GLOBAL super_read_only = ON'"
# The first run fails with the right GTIDs and too few rows.
if [ ! -e /var/lib/conclave/rebuilt ]; then
    touch /var/lib/conclave/rebuilt
    on "$CONCLAVE_SERVER_HOST" "mysql -e 'SET GLOBAL super_read_only = OFF; SET sql_log_bin = 0; DELETE FROM shop.orders; SET GLOBAL super_read_only = ON'"
    exit 1
fi
echo "$CONCLAVE_SERVER" >>/var/lib/conclave/rebuilt
"#;

/// Heals a replica with an errant row, adds db4, and fails over to db4.
fn heal_and_add(product: Product, policy: &str, install: impl Fn(&Site)) -> Site {
    let site = Site::up(product, 4);
    let (db1, db3, db4) = (site.host("db1"), site.host("db3"), site.host("db4"));
    site.replicate("db1", &["db2", "db3"]);
    site.start_writer();
    site.start_group();
    site.manual("conclave cluster harden app1 --apply");
    install(&site);
    site.spoil(db3);
    on(
        db1,
        &format!(
            "cp /etc/conclave/clusters/app1.toml .; printf 'heal = true\\n{policy}\\n' >>app1.toml"
        ),
    );
    assert!(site.manual("conclave cluster apply app1.toml").contains("heal"));
    site.manual("conclave rejoin app1 db3 --discard-all --yes");
    site.await_rebuild(db3);

    // The commit waits for an acknowledgement, so the old primary keeps it alone.
    site.manual("conclave pause app1");
    for name in ["db2", "db3"] {
        on(site.host(name), "nft add table inet cut; nft 'add chain inet cut in { type filter hook input priority 0; }'
            nft add rule inet cut in ip saddr $(getent ahostsv4 db1 | awk 'NR == 1 { print $1 }') tcp sport 3306 meta length gt 120 drop");
    }
    on(
        db1,
        "mysql -e \"INSERT INTO shop.orders VALUES (-1, 'errant')\" </dev/null >/dev/null 2>&1 &",
    );
    stand::wait("the row to reach the binary log", || {
        try_on(db1, "grep -qa errant /srv/data/binlog.0*").status.success()
    });
    on(db1, "systemctl kill --signal=KILL mysql");
    site.manual("conclave resume app1");
    for name in ["db2", "db3"] {
        on(site.host(name), "nft delete table inet cut");
    }
    site.await_failover(db1);
    site.manual("conclave cluster end-interval app1");
    site.await_protection();

    site.add_server(db4);
    site.manual("conclave cluster harden app1 --apply");
    site.await_protection();
    assert!(site.manual("conclave cluster apply app1.toml").contains("db4 stays in the cluster"));
    site.manual("conclave switchover app1 --to db4 --yes");
    site.await_protection();
    site.check_rows(db4);
    let sum = |name| value(site.host(name), "CHECKSUM TABLE shop.orders");
    stand::wait("all servers to have the same rows", || {
        ["db1", "db2", "db3"].iter().all(|it| sum(it) == sum("db4"))
    });
    site
}

#[test]
fn mariadb_backup_rebuilds_and_adds_servers() {
    heal_and_add(Product::MariaDb, "", |_| ());
}

#[test]
fn rebuild_hook_rebuilds_and_adds_servers() {
    let managers = ["db1", "db2", "db3"];
    let site = heal_and_add(Product::Mysql, "rebuild_hook = \"restore\"", |site| {
        for name in managers {
            on(
                site.host(name),
                &format!(
                    "install -m 755 /dev/stdin /etc/conclave/hooks/restore <<'END'\n{HOOK}END"
                ),
            );
        }
    });
    let rebuilt =
        managers.map(|it| on(site.host(it), "cat /var/lib/conclave/rebuilt || true")).concat();
    assert!(rebuilt.contains("db3") && rebuilt.contains("db4"), "{rebuilt}");
}

#[test]
fn mariadb_replicas_return_after_expired_binlogs_and_after_a_restore_by_hand() {
    let site = Site::up(Product::MariaDb, 3);
    let (db1, db2, db3) = (site.host("db1"), site.host("db2"), site.host("db3"));
    site.replicate("db1", &["db2", "db3"]);
    site.start_writer();
    site.start_group_with("--mode quorum --heal");
    site.manual("conclave cluster harden app1 --apply");
    site.await_protection();
    site.manual("conclave switchover app1 --to db2 --yes");
    site.await_protection();

    on(db1, "systemctl stop mysql");
    site.await_writes();
    on(db2, "mysql -e 'FLUSH BINARY LOGS'");
    stand::wait("the binlogs to be purged", || {
        on(db2, "mysql -Ne 'PURGE BINARY LOGS BEFORE NOW(); SHOW BINARY LOGS'").lines().count() == 1
    });
    on(db1, "systemctl start mysql");
    site.await_protection();

    on(db3, "set -e; mkdir /srv/b; ssh db2 'mariadb-backup --backup --stream=mbstream -uroot --target-dir=/srv' | mbstream -x -C /srv/b
        mariadb-backup --prepare --target-dir=/srv/b; systemctl stop mysql; owner=$(stat -c %U: /srv/data)
        find /srv/data/ -mindepth 1 -delete; cp -r /srv/b/* /srv/data; chown -R $owner /srv/data; systemctl start mysql");
    stand::wait("status to name the restore", || {
        site.status().contains("history was reset or replaced")
    });
    assert_eq!(on(db3, "mysql -e 'SHOW SLAVE STATUS'").trim(), "");
    on(db3, "mysql -e \"SET GLOBAL gtid_slave_pos = '$(cut -f 3 /srv/b/*_binlog_info)';
        CHANGE MASTER TO MASTER_HOST = 'db2', MASTER_USER = 'repl', MASTER_PASSWORD = 'old-secret', MASTER_USE_GTID = slave_pos; START SLAVE\"");
    site.manual("conclave undrain app1 db3");
    stand::wait("a clean pass", || try_on(db1, "conclave verify app1").status.success());
    site.manual("conclave cluster harden app1 --apply");
    site.await_protection();
    site.check_rows(db3);
}
