//! The files that a group stores. This case also writes a release's golden files; see tests/golden/released/README.md.

use std::{collections::BTreeSet, path::Path, process::Command};

use super::{CHECKOUT, on, site::Product, stand, witness};

/// A cluster with the keys of format 19. Nothing listens at its addresses.
const AGENTS: &str = r#"
name = "app2"
mode = "fenced"
admin_account = "conclave"
[defaults]
ssh = { user = "root", port = 1 }
[[server]]
name = "a"
host = "127.0.1.1"
port = 1
rack = "r1"
replication_account = "repl"
fence = { agent = "fence_dummy", options = { plug = "a" } }
[[server]]
name = "b"
host = "127.0.1.2"
port = 1
rack = "r2"
replication_account = "repl"
[vip.writer]
address = "10.77.200.102/24"
interface = "eth0"
agent = "IPaddr2"
[[publisher]]
kind = "kubernetes"
addresses = ["https://127.0.0.1:1"]
namespace = "mysql"
"#;

/// The files in the archives of a folder. Digests and numbers in their names are left out.
fn kinds(folder: &Path) -> BTreeSet<String> {
    let list = "for it in manager witness; do tar -tf $it.tar.gz; done | grep -v ^manager/log/ | sed -E 's/[0-9a-f]{6,}$//'";
    let output = Command::new("sh").args(["-c", list]).current_dir(folder).output().unwrap();
    String::from_utf8(output.stdout).unwrap().lines().map(String::from).collect()
}

#[test]
fn every_kind_of_stored_file_has_a_golden_file() {
    let site = witness::adopted(Product::Mysql);
    let (db1, db2) = (site.host("db1"), site.host("db2"));
    site.manual("conclave cluster rotate-passwords app1");
    site.await_protection();
    site.manual("conclave switchover app1 --to db2 --yes");
    site.await_protection();
    on(db1, &format!("echo '{AGENTS}' >app2.toml; conclave cluster apply app2.toml"));
    on(db1, "conclave token create page --role operator");
    // A manager takes a snapshot after 1,000 entries. The failover is then only in the log.
    for _ in 0..50 {
        on(
            db1,
            "for n in $(seq 10); do [ ! -e /var/lib/conclave/data/snapshot ] || break
            conclave pause app2 --reason golden; conclave resume app2; done",
        );
    }
    on(db2, "systemctl kill --signal=KILL mysql");
    site.await_failover(db2);
    site.check_rows(db1);
    stand::wait("the witnesses to have every transaction", || {
        let cluster = site.cluster("app1");
        cluster["witnesses"].as_array().unwrap().iter().all(|it| it["lag_transactions"] == 0)
    });
    on(
        db1,
        "mkdir /srv/golden; conclave group backup /srv/golden/group.backup; cd /srv/golden
        mysql -NBre 'SELECT @@gtid_executed' >gtid_executed
        for m in db2 db3; do ssh $m systemctl stop conclave; done
        conclave group export export.json
        systemctl stop conclave conclave-witness
        tar -czf manager.tar.gz -C /var/lib/conclave/data --transform=s,^.,manager, .
        tar -czf witness.tar.gz -C /var/lib/conclave-witness/ --transform=s,^.,witness, .
        chmod 644 *",
    );
    let written = db1.srv().join("golden");
    if let Ok(folder) = std::env::var("GOLDEN") {
        assert!(
            Command::new("cp").arg("-rT").arg(&written).arg(folder).status().unwrap().success()
        );
    }
    let found = kinds(&written);
    assert!(found.contains("manager/snapshot"), "{found:?}");
    assert_eq!(found, kinds(&Path::new(CHECKOUT).join("tests/golden/released/4472b27a")));
}
