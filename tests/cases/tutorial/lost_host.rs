//! `conclave host replace` for each host of two servers with witnesses, and for a replica of MariaDB.

use conclave_lab::Host;

use super::{
    on, on_within,
    site::{Product, Site, value},
    stand, try_on,
};

const REPLACE: &str = "conclave host replace db2 --with db4";

const CUT: &str = "table inet cut {
    chain arriving {
        type filter hook input priority 0
        iifname != \"lo\" drop
    }
    chain leaving {
        type filter hook output priority 0
        oifname != \"lo\" drop
    }
}
";

fn filter(host: &Host, rules: &str) {
    let output = host.run("nft", &["-f", "-"], rules.as_bytes()).unwrap();
    assert!(output.status.success(), "{output:?}");
}

fn refusal(host: &Host, command: &str) -> String {
    let output = try_on(host, &format!("{command} --yes 2>&1"));
    let said = String::from_utf8_lossy(&output.stdout).into_owned();
    assert_eq!(output.status.code(), Some(1), "{said}");
    said
}

fn site(has_proxy: bool) -> Site {
    let site = Site::up(Product::Mysql, 5);
    on(site.host("db3"), "systemctl stop mysql");
    on(
        site.handle(),
        "for n in 1 2 4 5; do
            printf 'gtid_mode = ON\\nenforce_gtid_consistency = ON\\n' |
                ssh db$n 'cat >>/etc/mysql/conf.d/site.cnf; systemctl restart mysql' & done
        for n in 4 5; do (scp conclave_*.deb db$n:/tmp/conclave.deb && ssh db$n dpkg -i /tmp/conclave.deb) & done; wait",
    );
    site.replicate("db1", &["db2"]);
    on(
        site.host("db2"),
        "mysql -e 'STOP REPLICA; CHANGE REPLICATION SOURCE TO SOURCE_AUTO_POSITION = 1; START REPLICA'",
    );
    site.start_writer();
    site.start_group_with(if has_proxy {
        "--witnesses --proxy=127.0.0.1:4306"
    } else {
        "--witnesses"
    });
    site.manual("conclave cluster harden app1 --apply");
    if has_proxy {
        on(site.handle(), "ssh db3 conclave join - <conclave-app1/proxy.bundle");
    }
    site.await_protection();
    site
}

#[test]
fn lost_host_is_replaced_under_a_new_name_and_its_successor_takes_over() {
    let site = site(true);
    let [db1, db2, db3, db4, db5] = ["db1", "db2", "db3", "db4", "db5"].map(|it| site.host(it));
    assert!(refusal(db1, REPLACE).contains("is not lost"));

    // The host keeps running, so that it can return.
    filter(db2, CUT);
    let dry_run = format!("{REPLACE} --dry-run");
    stand::wait("the managers to miss db2", || try_on(db1, &dry_run).status.success());
    let plan = site.manual(&dry_run);
    for line in ["replace manager 2 by manager 4", "start the witness on db4", "the donor is db1"] {
        assert!(plan.contains(line), "{line}: {plan}");
    }
    on(
        db4,
        "test ! -e /etc/conclave/manager.toml; mysql -e 'SET sql_log_bin = 0; CREATE DATABASE own'",
    );
    assert!(refusal(db1, REPLACE).contains("is not empty"));
    on(db4, "mysql -e 'SET sql_log_bin = 0; DROP DATABASE own'");

    on(db1, &format!("{REPLACE} --yes </dev/null >first.log 2>&1 & echo $! >first.pid"));
    stand::wait("the routine to begin", || {
        assert!(
            try_on(db1, "kill -0 $(cat first.pid)").status.success(),
            "{}",
            on(db1, "cat first.log")
        );
        site.cluster("app1")["routine"]["kind"] == "host_replace"
    });
    on(
        db1,
        "kill -9 $(cat first.pid); for host in db1 db3; do ssh $host systemctl restart conclave; done",
    );
    stand::wait("a leader", || try_on(db1, &dry_run).status.success());
    println!("{}", on_within(stand::SOON * 2, db1, &format!("timeout 110 {REPLACE} --yes 2>&1")));
    site.await_protection();
    on(db4, "systemctl is-active conclave conclave-witness conclave-guard");
    assert!(on(db1, &format!("{REPLACE} --yes")).contains("db2 is replaced"));
    let said = on(db1, "conclave cluster apply conclave-app1/app1.toml --dry-run");
    assert!(said.contains(" 0 difference(s)"), "{said}");

    filter(db2, "delete table inet cut\n");
    on(db2, "systemctl restart conclave conclave-witness; mysql -e 'STOP REPLICA; START REPLICA'");
    let error = "SELECT last_error_message FROM performance_schema.replication_connection_status";
    stand::wait("the primary to refuse db2", || value(db2, error).contains("locked"));
    let dumps =
        "SELECT user FROM information_schema.processlist WHERE command LIKE \"Binlog Dump%\"";
    let dumps = value(db1, dumps);
    assert!(dumps.lines().count() == 4 && !dumps.lines().any(|it| it == "repl_w2"), "{dumps}");
    site.await_protection();

    on(db1, "systemctl kill --signal=KILL mysql");
    site.await_failover(db1);
    assert_eq!(site.primary().name(), "db4");
    site.check_rows(db4);

    // A manager is down, and the new server's host has none.
    on(db3, "systemctl stop conclave");
    let add = "conclave server add app1 db5 --host db5 --rack db5 --create-account 2>&1";
    let said = on_within(stand::SOON * 2, db1, add);
    assert!(said.contains("the guard of db5 runs"), "{said}");
    on(db5, "systemctl is-active conclave-guard");
    on(db3, "systemctl start conclave");
    stand::wait("db3 to get the new password", || {
        try_on(db3, "grep -rq mysql/repl_db5 /var/lib/conclave/data/secrets").status.success()
    });

    // Only the new manager is left, and no configuration of these hosts names it.
    on(db1, "for host in db1 db2 db3; do ssh $host systemctl stop conclave; done");
    on(db3, "! grep -r db4 /etc/conclave/client.toml /etc/conclave/proxy/app1.toml || exit 1");
    on(db3, "systemctl restart conclave-proxy@app1");
    let lines = format!("ss -Htnp dst {}:7300", db4.ip());
    let pid = on(db3, "systemctl show --value -p MainPID conclave-proxy@app1");
    stand::wait("the proxy to ask db4", || {
        on(db3, &lines).contains(&format!("pid={},", pid.trim()))
    });
    // No command has run on db3, so its guard has stored the list.
    on(db3, "conclave group export /tmp/export; grep -q '\"manager\": *4' /tmp/export");
}

/// Waits until the plan has this line, and then runs the command.
fn replace(site: &Site, command: &str, line: &str) {
    stand::wait(line, || {
        let plan = try_on(site.handle(), &format!("{command} --dry-run"));
        if !plan.status.success() {
            println!("{}", String::from_utf8_lossy(&plan.stderr));
        }
        plan.status.success() && String::from_utf8_lossy(&plan.stdout).contains(line)
    });
    let script = format!("timeout 110 {command} --yes 2>&1");
    println!("{}", on_within(stand::SOON * 2, site.handle(), &script));
}

#[test]
fn witness_host_is_replaced_under_its_name_and_then_the_lost_primary_under_a_new_one() {
    let site = site(false);
    let [db1, db2, db3, db4] = ["db1", "db2", "db3", "db4"].map(|it| site.host(it));
    on(
        db3,
        "systemctl stop conclave conclave-witness conclave-guard
        rm -rf /etc/conclave/* /var/lib/conclave/* /var/lib/conclave-witness/*",
    );
    replace(&site, "conclave host replace db3", "replace manager 3 by manager 4");
    site.await_protection();
    let dumps =
        "SELECT user FROM information_schema.processlist WHERE command LIKE \"Binlog Dump%\"";
    let dumps = value(db1, dumps);
    assert!(dumps.lines().any(|it| it.starts_with("repl_w3_")), "{dumps}");
    let again = try_on(db1, "conclave group add 3=db5:7300,db5");
    assert!(format!("{again:?}").contains("manager 3 was removed"), "{again:?}");

    // The failover needs the new witness and the new manager.
    site.manual("conclave switchover app1 --to db2 --yes");
    site.await_protection();
    filter(db2, CUT);
    on(db2, "ip address flush to 10.77.200.100");
    site.await_failover(db2);
    replace(&site, REPLACE, "replace manager 2 by manager 5");
    site.manual("conclave cluster end-interval app1");
    site.await_protection();
    site.manual("conclave switchover app1 --to db4 --yes");
    site.check_rows(db4);
}

#[test]
fn mariadb_replica_is_replaced_by_a_copy_and_its_successor_takes_over() {
    let site = Site::up(Product::MariaDb, 4);
    let [db1, db2, db4] = ["db1", "db2", "db4"].map(|it| site.host(it));
    site.replicate("db1", &["db2", "db3"]);
    site.start_writer();
    site.start_group();
    site.manual("conclave cluster harden app1 --apply");
    on(db1, "scp conclave_*.deb db4:/tmp/conclave.deb; ssh db4 dpkg -i /tmp/conclave.deb");
    site.await_protection();

    filter(db2, CUT);
    replace(&site, REPLACE, "db4 gets a copy by mariadb-backup");
    site.await_protection();
    site.manual("conclave switchover app1 --to db4 --yes");
    site.await_protection();
    site.check_rows(db4);
}
