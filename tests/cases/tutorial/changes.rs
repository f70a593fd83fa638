//! Changes of a running cluster: none undoes another, and the managers go on working after each.

use super::{
    on,
    site::{Product, Site, value},
    stand, try_on,
};

/// The key exchanges and the key types of the policy FIPS:OSPP.
const FIPS: &str = "printf '%s\\n' 'KexAlgorithms ecdh-sha2-nistp384,diffie-hellman-group16-sha512' \
    'PubkeyAcceptedAlgorithms ecdsa-sha2-nistp384,ecdsa-sha2-nistp521' | cat - /etc/ssh/sshd_config >/tmp/strict
    cp /tmp/strict /etc/ssh/sshd_config; systemctl restart ssh";

#[test]
fn first_file_undoes_nothing_a_lost_address_is_repaired_and_the_ssh_key_is_replaced() {
    let site = Site::up(Product::Mysql, 3);
    site.replicate("db1", &["db2", "db3"]);
    site.start_writer();
    site.start_group();
    site.manual("conclave cluster harden app1 --apply");
    site.await_protection();
    first_file(&site);
    lost_address(&site);
    ssh_key(&site);
}

fn first_file(site: &Site) {
    let db1 = site.host("db1");
    on(db1, "conclave set app1 silence_ms=4000");
    let said = on(db1, "conclave cluster apply conclave-app1/app1.toml --dry-run");
    assert!(said.contains(" 0 difference(s)"), "{said}");
    let shown = on(
        db1,
        "sed 's/^rack = \"db3\"/rack = \"east\"/' conclave-app1/app1.toml >edited.toml
        conclave cluster apply edited.toml >/dev/null; conclave cluster show app1",
    );
    for line in ["silence_ms = 4000", "\"repl_db2\"", "rack = \"east\""] {
        assert!(shown.contains(line), "{line}: {shown}");
    }
    site.await_protection();
}

fn lost_address(site: &Site) {
    let (db1, db2) = (site.host("db1"), site.host("db2"));
    let source =
        || value(db2, "SELECT host FROM performance_schema.replication_connection_configuration");
    on(db1, "ip address add 10.77.200.77/32 dev eth1");
    on(
        db2,
        "mysql -e \"STOP REPLICA IO_THREAD; CHANGE REPLICATION SOURCE TO SOURCE_HOST = '10.77.200.77',
            SOURCE_HEARTBEAT_PERIOD = 0.5; START REPLICA IO_THREAD\"",
    );
    site.await_protection();
    assert_eq!(source(), "10.77.200.77", "an address that works stays");
    on(db1, "ip address del 10.77.200.77/32 dev eth1");
    on(db2, "mysql -e 'STOP REPLICA IO_THREAD; START REPLICA IO_THREAD'");
    stand::wait("the channel to get the defined host", || source() == "db1");
    site.await_protection();
}

fn ssh_key(site: &Site) {
    let (db1, db3) = (site.host("db1"), site.host("db3"));
    let lines =
        || ["db1", "db2", "db3"].map(|it| on(site.host(it), "grep conclave- .ssh/authorized_keys"));
    let logs_in = |key: &str| {
        let ssh = format!("ssh -o IdentitiesOnly=yes -o BatchMode=yes -i {key} db2 true");
        try_on(db1, &ssh).status.success()
    };
    let is_refused = |words: &str| {
        let (before, said) = (lines(), try_on(db1, "conclave group rotate-ssh-key"));
        assert!(said.status.code() == Some(1) && format!("{said:?}").contains(words), "{said:?}");
        assert_eq!(lines(), before);
    };
    on(db3, "systemctl stop conclave");
    is_refused("manager 3");
    on(db3, "systemctl start conclave");
    stand::wait("the manager to return", || {
        try_on(db1, "conclave group rotate-ssh-key --dry-run").status.success()
    });

    // The operator can log in to db3, but its sshd ignores the file that gets the new key.
    let reload = "systemctl restart ssh";
    on(
        db3,
        &format!(
            "cp .ssh/authorized_keys .ssh/other; echo 'AuthorizedKeysFile .ssh/other' >>/etc/ssh/sshd_config; {reload}"
        ),
    );
    is_refused("host of db3");
    on(db3, &format!("sed -i /^AuthorizedKeysFile/d /etc/ssh/sshd_config; {reload}"));

    assert!(logs_in("conclave-app1/id_ed25519"));
    site.manual("conclave group rotate-ssh-key");
    let first = lines();
    assert!(!logs_in("conclave-app1/id_ed25519") && logs_in("/etc/conclave/ssh/key"));

    let audit = on(db1, "conclave audit -o json");
    assert!(audit.contains("store an SSH key") && !audit.contains("PRIVATE KEY"), "{audit}");

    // db3 then refuses the managers' key.
    let operators =
        on(db1, "ssh-keygen -q -t ecdsa -b 384 -N '' -f .ssh/id_ecdsa; cat .ssh/id_ecdsa.pub");
    on(db3, &format!("echo '{}' >>.ssh/authorized_keys; {FIPS}", operators.trim()));
    site.manual("conclave group rotate-ssh-key");
    for (now, before) in lines().iter().zip(first) {
        assert!(before.contains(" ssh-ed25519 ") && now.contains(" ecdsa-sha2-nistp384 "), "{now}");
        assert_eq!(now.lines().count(), 1, "{now}");
    }

    // A restart ends the sessions that a former key has opened.
    for name in ["db1", "db2", "db3"] {
        on(site.host(name), "systemctl restart conclave");
    }
    site.await_protection();
    site.manual("conclave check ssh app1");
    on(db1, "systemctl kill --signal=KILL mysql");
    site.await_failover(db1);
    site.check_rows(site.primary());
}
