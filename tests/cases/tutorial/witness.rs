//! docs/operating/two-servers.md with the Debian package. The third host runs no server of the cluster.

use super::{
    on,
    site::{Product, Site},
    stand,
};

/// A protected cluster of db1, db2 and three witnesses, under writes.
pub(super) fn adopted(product: Product) -> Site {
    let site = Site::up(product, 3);
    let (db1, db2) = (site.host("db1"), site.host("db2"));
    on(site.host("db3"), "systemctl stop mysql");
    for host in [db1, db2].into_iter().filter(|_| product == Product::Mysql) {
        on(
            host,
            "printf 'gtid_mode = ON\\nenforce_gtid_consistency = ON\\n' >>/etc/mysql/conf.d/site.cnf; systemctl restart mysql",
        );
    }
    site.replicate("db1", &["db2"]);
    if product == Product::Mysql {
        on(
            db2,
            "mysql -e 'STOP REPLICA; CHANGE REPLICATION SOURCE TO SOURCE_AUTO_POSITION = 1; START REPLICA'",
        );
    }
    site.start_writer();
    site.start_group_with("--witnesses");
    site.manual("conclave cluster harden app1 --apply");
    site.await_protection();
    site
}

fn two_servers_are_adopted_and_lose_a_host(product: Product) {
    let site = adopted(product);
    let (db1, db2) = (site.host("db1"), site.host("db2"));
    println!("{}", site.status());
    on(db1, "for m in db1 db2 db3; do ssh root@$m systemctl restart conclave-witness; done");
    site.await_protection();
    site.manual("conclave cluster rotate-passwords app1");
    on(db1, "systemctl restart conclave-witness");
    site.await_protection();
    let files =
        on(db2, "find /var/lib/conclave-witness/ -printf '%U %m\\n' | sort -u | cut -d' ' -f2");
    assert_eq!(files, "600\n700\n");

    site.manual("conclave switchover app1 --to db2 --yes");
    site.await_protection();
    on(db2, "systemctl kill --signal=STOP conclave conclave-witness mysql ssh");
    stand::wait("the failover", || site.cluster("app1")["primary"] == "db1");
    on(db2, "ip address flush to 10.77.200.100");
    site.await_writes();
    site.check_rows(db1);
}

#[test]
fn two_servers_get_witnesses_from_init_and_join() {
    two_servers_are_adopted_and_lose_a_host(Product::Mysql);
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn two_servers_of_mariadb_get_witnesses_from_init_and_join() {
    two_servers_are_adopted_and_lose_a_host(Product::MariaDb);
}
