//! The commands of the manual's path, from the first look to the removal.

use super::{
    CHECKOUT, on,
    site::{Product, Site, value},
    try_on,
};
use crate::cases::stand;

/// Runs the page's first block with this text on db1. The database hosts stand in for the hosts of the managers and of the application.
fn play(site: &Site, page: &str, text: &str) -> String {
    let page = std::fs::read_to_string(format!("{CHECKOUT}/docs/operating/{page}.md")).unwrap();
    let block = page
        .split("```sh\n")
        .skip(1)
        .map(|it| it.split_once("```").unwrap().0)
        .find(|it| it.contains(text))
        .expect(text);
    let hosts = [
        ("m1,m2,m3", "db1,db2,db3"),
        ("@m", "@db"),
        ("@web1", "@db1"),
        (" --proxy ", " --proxy=127.0.0.1:4306 "),
        ("--crash", "--crash --yes"),
        ("conclave uninstall", "conclave uninstall --yes"),
    ];
    let block =
        hosts.iter().fold(block.to_owned(), |block, (theirs, ours)| block.replace(theirs, ours));
    let output = on(site.host("db1"), &format!("exec 2>&1\n{block}"));
    println!("# {block}{output}");
    output
}

fn site() -> Site {
    let site = Site::up(Product::Mysql, 3);
    site.replicate("db1", &["db2", "db3"]);
    on(
        site.host("db1"),
        "for host in db1 db2 db3; do (scp conclave_*.deb $host:/tmp/conclave.deb && ssh $host dpkg -i /tmp/conclave.deb) & done; wait",
    );
    site
}

fn await_account(site: &Site, name: &str) {
    stand::wait("the replicas to have the account", || {
        site.hosts
            .0
            .iter()
            .all(|it| value(it, &format!("SHOW GRANTS FOR {name}")).contains("PROCESS"))
    });
}

#[test]
fn path_leads_from_a_look_through_a_drill_behind_the_proxy_and_back_out() {
    let site = site();
    let db1 = site.host("db1");
    on(db1, "mysql -e 'CREATE TABLE shop.old (a INT) ENGINE = MyISAM'");
    play(&site, "look", "CREATE USER");
    await_account(&site, "look");
    let look = play(&site, "look", "--check");
    assert!(
        ["Replication is asynchronous", "shop.old", "db3:3306", "--mode quorum", "Not checked"]
            .iter()
            .all(|it| look.contains(it))
    );
    on(
        db1,
        r"printf '[server default]\nuser=look\npassword=%s\nping_interval=7\n[server1]\nhostname=db1\n[server2]\nhostname=db2\n' $(cat look.password) >app1.cnf",
    );
    assert!(site.manual("conclave init --check --mha app1.cnf").contains("ping_interval"));
    on(db1, "mysql -e 'DROP TABLE shop.old'");

    play(&site, "adopt", "conclave init db1");
    assert!(!play(&site, "adopt", "conclave join").contains("CRITICAL"));
    assert!(play(&site, "adopt", "harden app1 --apply").contains("app1 is protected"));
    assert!(play(&site, "adopt", "conclave verify").contains("app1 EQUAL"));
    play(&site, "routing", "proxy.bundle");
    stand::wait("status to list the proxy", || site.status().contains("proxy db1:4306"));
    let status = site.status();
    let extras = ["  last full verify: ", "  after a crash of db1: "];
    assert!(extras.iter().all(|it| status.contains(it)), "{status}");
    assert!(status.lines().count() <= 9 + extras.len(), "{status}");
    let write = "mysql -ushop -pshop -h 127.0.0.1 -P 4306 -e 'INSERT INTO shop.orders VALUES ()'";
    on(
        db1,
        &format!(
            "systemctl restart conclave-proxy@app1 & for n in $(seq 60); do {write}; done; wait $!"
        ),
    );
    play(&site, "drill", "--yes");
    play(&site, "drill", "--crash");
    on(db1, write);
    site.await_ok("app1");
    on(db1, "systemctl disable --now conclave-proxy@app1");
    stand::wait("the managers to miss the proxy", || {
        try_on(db1, "conclave uninstall --dry-run").status.success()
    });
    play(&site, "removal", "conclave uninstall");
    assert_eq!(
        value(db1, "INSERT INTO shop.orders VALUES (); SELECT COUNT(*) FROM shop.orders"),
        "62"
    );
}

#[test]
fn watching_account_changes_nothing_and_the_next_pages_lead_to_the_standard_set_up() {
    let site = site();
    let db1 = site.host("db1");
    play(&site, "look", "--watch-only");
    play(&site, "adopt", "conclave join");
    let as_watcher = |sql| {
        try_on(db1, &format!("mysql -h db2 -uconclave -p$(cat app1.password) -e '{sql}'"))
            .status
            .success()
    };
    assert!(as_watcher("SHOW REPLICA STATUS"));
    for change in
        ["STOP REPLICA", "SET GLOBAL read_only = OFF", "CREATE DATABASE conclave", "FLUSH LOGS"]
    {
        assert!(!as_watcher(change), "{change}");
    }
    play(&site, "adopt", "conclave init db1");
    assert!(play(&site, "adopt", "harden app1 --apply").contains("app1 is protected"));
    play(&site, "routing", "proxy.bundle");
    stand::wait("status to list the proxy", || site.status().contains("proxy db1:4306"));
    assert!(site.status().contains("the managers rewind it"), "{}", site.status());
}

#[test]
fn proposals_of_init_give_the_standard_set_up() {
    let site = site();
    let db1 = site.host("db1");
    let answers = "db1 '' '' '' '' '' '' '' old-secret ''";
    let screen = on(db1, &format!("set -- conclave {answers}\n{}", crate::cases::init::DIALOGUE));
    println!("{screen}");
    assert!(screen.contains("This cluster has the standard set-up"));
    on(
        db1,
        "cd /srv; test -s conclave-app1/proxy.bundle; for n in 1 2 3; do ssh db$n conclave join - <conclave-app1/m$n.bundle; done",
    );
    assert!(play(&site, "adopt", "harden app1 --apply").contains("app1 is protected"));
}

#[test]
fn managers_that_only_watch_change_no_server() {
    let site = site();
    let (db1, db2) = (site.host("db1"), site.host("db2"));
    on(
        db1,
        "echo pw >own.password; { echo \"CREATE USER conclave IDENTIFIED BY 'pw'; GRANT ALL ON *.* TO conclave;\"; } | mysql",
    );
    await_account(&site, "conclave");
    let log = || value(db1, "SHOW BINARY LOGS");
    let before = log();
    site.manual("conclave init db1 --managers db1,db2,db3 --mode best_effort --watch-only --password-file own.password --replication-password-file repl.password");
    assert!(play(&site, "adopt", "conclave join").contains("only watch"));
    for command in
        ["switchover app1 --yes", "cluster harden app1 --apply --gtids", "drill app1 --yes"]
    {
        assert!(!try_on(db1, &format!("conclave {command}")).status.success(), "{command}");
    }
    on(db2, "mysql -e 'SET GLOBAL read_only = OFF'");
    stand::wait("status to name the second writable server", || {
        site.status().contains("problem.two_writable")
    });
    assert_eq!(log(), before);
    on(db1, "systemctl stop mysql");
    stand::wait("status to name the outage", || site.first_lines().contains("db1 is down"));
    assert_eq!(
        (value(db2, "SELECT @@read_only"), site.primary().name()),
        ("0".into(), "db1".into())
    );
}
