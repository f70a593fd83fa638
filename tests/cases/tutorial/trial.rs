//! A trial from the first look to its removal, and a second one.

use super::{
    on,
    site::{Product, Site, value},
    stand, try_on,
};

#[test]
fn watched_cluster_is_protected_by_one_command_and_a_removed_trial_begins_again() {
    let site = Site::up(Product::Mysql, 3);
    let [db1, db2] = ["db1", "db2"].map(|it| site.host(it));
    site.replicate("db1", &["db2", "db3"]);
    on(
        db1,
        "for host in db1 db2 db3; do (scp conclave_*.deb $host:/tmp/conclave.deb && ssh $host dpkg -i /tmp/conclave.deb) & done; wait
        echo Own-secret-1 >app1.password
        case $(mysql -Ne 'SELECT @@version') in 8.0.*) server=8.0 ;; *) server=8.4 ;; esac
        { echo \"CREATE USER conclave IDENTIFIED BY 'Own-secret-1';\"; conclave grants --server $server; } | mysql",
    );
    for replica in ["db2", "db3"].map(|it| site.host(it)) {
        stand::wait("the grants", || {
            value(replica, "SHOW GRANTS FOR conclave") == value(db1, "SHOW GRANTS FOR conclave")
        });
    }
    site.manual("conclave init db1 --name app1 --managers db1,db2,db3 --mode quorum --watch-only --password-file app1.password --replication-password-file repl.password");
    on(db1, "for n in 1 2 3; do ssh db$n conclave join - <conclave-app1/m$n.bundle; done");
    assert!(site.first_lines().contains("conclave cluster protect app1"), "{}", site.status());
    site.manual("conclave cluster protect app1 --heal");
    site.await_ok("app1");

    site.manual("conclave uninstall --yes");
    let link = "SELECT USER, HEARTBEAT_INTERVAL FROM performance_schema.replication_connection_configuration";
    assert_eq!(value(db2, link), "repl\t30.000");
    assert_eq!(value(db1, "SELECT User FROM mysql.user WHERE User LIKE \"repl%\""), "repl");
    assert_eq!(
        value(
            db1,
            "SELECT * FROM performance_schema.persisted_variables WHERE VARIABLE_NAME LIKE \"%read_only\""
        ),
        ""
    );

    site.start_writer();
    site.start_group_with("--mode quorum --proxy");
    site.manual("conclave cluster harden app1 --apply");
    site.await_protection();

    // mysqld has the proxy's default port.
    assert!(!try_on(db1, "conclave join conclave-app1/proxy.bundle").status.success());
    assert!(
        !try_on(
            db1,
            "systemctl is-enabled conclave-proxy@app1 || test -e /etc/conclave/proxy/app1.toml"
        )
        .status
        .success()
    );
    site.manual("conclave join conclave-app1/proxy.bundle --writer 127.0.0.1:4306");
    stand::wait("status to list the proxy", || site.status().contains("proxy db1:4306"));
    assert!(site.manual("conclave drill app1 --dry-run").contains("the proxy db1:4306"));
    let refused = try_on(db1, "conclave uninstall --yes");
    assert!(
        String::from_utf8_lossy(&refused.stderr).contains("the proxy db1:4306 needs the managers"),
        "{refused:?}"
    );
    site.check_rows(db1);
}
