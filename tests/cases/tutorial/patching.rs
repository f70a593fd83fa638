//! docs/operating/patching.md, with Debian's own server packages, units and logrotate files.

use std::fs;

use conclave_lab::Host;

use super::{
    CHECKOUT, on, on_within,
    site::{Product, Site, value},
    stand::{self, SOON},
    try_on,
};

const SERVERS: [&str; 3] = ["db1", "db2", "db3"];

fn protected(product: Product, flags: &str) -> Site {
    let site = Site::of_packages(product);
    protect(&site, flags);
    site
}

fn protect(site: &Site, flags: &str) {
    site.replicate("db1", &["db2", "db3"]);
    site.start_writer();
    site.start_group_with(&format!("--mode quorum {flags}"));
    site.manual("conclave cluster harden app1 --apply");
    site.await_protection();
}

/// Runs the first commands of a section, and returns their output.
fn follow(site: &Site, section: &str, (theirs, ours): (&str, &str)) -> String {
    let page = fs::read_to_string(format!("{CHECKOUT}/docs/operating/patching.md")).unwrap();
    let block = page.split(section).nth(1).unwrap().split("```sh\n").nth(1).unwrap();
    let block = block.split("```").next().unwrap().replace(theirs, ours);
    let block = block.replace("restart app1", "restart app1 --yes");
    let said = on_within(SOON * 8, site.handle(), &format!("exec 2>&1\n{block}"));
    println!("{said}");
    site.await_protection();
    said
}

fn replica(site: &Site) -> &Host {
    SERVERS
        .map(|it| site.host(it))
        .into_iter()
        .find(|it| it.name() != site.primary().name())
        .unwrap()
}

fn upgrades_under_load(product: Product, package: &str, unit: &str) {
    let site = protected(product, "--heal");
    let servers = SERVERS.map(|it| site.host(it));
    let reinstall = format!("install -y --reinstall {package}");
    let said = follow(&site, "## Upgrade the package", ("install -y mysql-server", &reinstall));
    assert_eq!(said.matches(&format!("Setting up {package} ")).count(), 3);
    assert!(!site.status().contains("errant"));
    for host in servers {
        let logs = on(host, &format!("journalctl -u {unit}; cat /var/log/mysql/*.log || true"));
        assert!(logs.contains("shuts down in order"), "{logs}");
        assert!(!logs.contains("systemd kills it") && !logs.contains("crash recovery"), "{logs}");
        on(host, "logrotate --force /etc/logrotate.conf");
    }
    site.await_protection();

    println!("the same upgrade without Conclave's command");
    let upgrade =
        format!("DEBIAN_FRONTEND=noninteractive apt-get {reinstall}; test -z \"$(dpkg --audit)\"");
    if product == Product::Mysql {
        on(replica(&site), "mysql -e 'SET PERSIST event_scheduler = ON'");
    }
    on_within(SOON * 2, replica(&site), &upgrade);
    site.await_protection();
    let old = site.primary();
    println!("{}", on_within(SOON * 3, old, &upgrade));
    site.await_failover(old);
    let rejoin = format!("conclave rejoin app1 {}", old.name());
    stand::wait("a remedy, or protection", || {
        let status = site.status();
        status.contains(&rejoin) || !status.contains("problem.")
    });
    if site.status().contains(&rejoin) {
        println!("{}", site.status());
        site.manual(&rejoin);
    }
    site.await_protection();
    site.check_rows(site.primary());

    // A deleted library makes needrestart choose a service.
    let host = replica(&site);
    let update = "library=$(readlink -f /usr/lib/*/liblz4.so.1 /usr/lib/*/libcrypto.so.3 | tail -n 1); cp -p $library $library.new; mv $library.new $library
        needrestart -r a -l >/dev/null 2>&1";
    let process = || on(host, &format!("systemctl show -p MainPID {unit}"));
    let before = process();
    on(host, update);
    assert_eq!(process(), before);
    site.manual("conclave cluster remove app1 --purge --yes");
    on(
        host,
        "test -z \"$(ls -d /etc/needrestart/conf.d/conclave* /etc/apt/apt.conf.d/*conclave* /usr/local/*/{conclave,mysqld})\"",
    );
    on(host, update);
    assert_ne!(process(), before);
    on_within(SOON * 2, host, &upgrade);
}

#[test]
fn mysql_package_is_upgraded_under_load_with_and_without_the_rolling_restart() {
    upgrades_under_load(Product::Mysql, "mysql-server", "mysql");
}

#[test]
fn mariadb_package_is_upgraded_under_load_with_and_without_the_rolling_restart() {
    upgrades_under_load(Product::MariaDb, "mariadb-server", "mariadb");
}

#[test]
fn each_host_is_rebooted_in_turn_with_its_manager_and_its_witness() {
    let site = protected(Product::Mysql, "--witnesses --heal");
    let servers = SERVERS.map(|it| site.host(it));
    for host in servers {
        on(host, "touch /run/first-boot");
    }
    follow(&site, "## Reboot each host", ("sleep 5", "sleep 1"));
    for host in servers {
        on(host, "test ! -e /run/first-boot; systemctl is-active conclave conclave-witness");
    }
    site.check_rows(site.primary());
}

#[test]
fn managers_and_witnesses_and_proxies_start_again_after_all_their_disks_were_full() {
    const UNITS: &str = "conclave conclave-witness conclave-proxy@app1";
    let site = Site::of_packages(Product::Mysql);
    let servers = SERVERS.map(|it| site.host(it));
    let disk = "mkdir /disk; mount -t tmpfs -o size=4g disk /disk
        for name in conclave conclave-witness conclave-proxy; do
            mkdir /disk/$name /var/lib/$name; mount --bind /disk/$name /var/lib/$name
        done";
    for host in servers {
        on(host, disk);
    }
    protect(&site, "--witnesses --proxy=127.0.0.1:4306");
    for host in servers {
        on(
            site.handle(),
            &format!("ssh {} conclave join - <conclave-app1/proxy.bundle", host.name()),
        );
    }
    for host in servers {
        on(host, "mount -o remount,size=256m /disk; ! cat /dev/zero >/disk/filler");
    }
    for host in servers.into_iter().cycle().take(6) {
        try_on(host, &format!("timeout 5 systemctl restart {UNITS}"));
    }
    // A follower can start without a write, so the group gets entries for its log.
    let entries = "for n in $(seq 10); do
        timeout 2 conclave pause app1 --reason $(printf %0200d $n) && timeout 2 conclave resume app1; done";
    let has_met_it = |host| on(host, "journalctl -u conclave").contains("no space is left");
    let await_full_disks = |count: usize| {
        stand::wait(&format!("{count} managers to meet the full disk"), || {
            let spared: Vec<_> = servers.into_iter().filter(|it| !has_met_it(*it)).collect();
            let is_done = servers.len() - spared.len() >= count;
            if !is_done {
                try_on(spared[0], entries);
            }
            is_done
        });
    };
    let free = |host| on(host, "rm /disk/filler; mount -o remount,size=4g /disk");
    await_full_disks(2);
    site.await_writes();
    // The third manager receives an entry only from a majority, so the other two get their disk space back first.
    let mut in_order = servers;
    in_order.sort_by_cached_key(|it| !has_met_it(*it));
    free(in_order[0]);
    free(in_order[1]);
    await_full_disks(3);
    site.await_writes();
    free(in_order[2]);
    stand::wait("the end of the pause", || {
        try_on(site.handle(), "conclave resume app1").status.success()
    });
    site.await_protection();
    let old = site.primary();
    on(old, "systemctl kill --signal=KILL mysql");
    site.await_failover(old);
    for host in servers {
        let read = "timeout 5 mysql -ushop -pshop -h 127.0.0.1 -P 4306 -NBe 'SELECT @@read_only'";
        stand::wait("the proxy to reach the new primary", || try_on(host, read).stdout == b"0\n");
    }
    assert_eq!(value(site.primary(), "SELECT @@read_only"), "0");
    site.check_rows(site.primary());
}

/// The tools and the automatic updates of Ubuntu 25.10, and the maintenance account of Ubuntu 24.04.
const LIKE_UBUNTU: &str = r#"DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 apt-get -qq install rust-coreutils sudo-rs unattended-upgrades
    for tool in /usr/lib/cargo/bin/coreutils/*; do [ ! -e "/usr/bin/${tool##*/}" ] || ln -s "$tool" /usr/local/bin; done
    ln -s /usr/lib/cargo/bin/coreutils/chroot /usr/local/sbin
    ln -sf "$(command -v sudo-rs)" /usr/bin/sudo
    /usr/local/bin/dd --version | grep uutils
    mysql -e "SET sql_log_bin = 0; ALTER USER 'debian-sys-maint'@localhost IDENTIFIED WITH caching_sha2_password BY '$(hostname)'"
    printf '[client]\nuser = debian-sys-maint\npassword = %s\n' "$(hostname)" >/etc/mysql/debian.cnf
    useradd -m -p '*' dba; install -D -o dba -m 600 /root/.ssh/authorized_keys /home/dba/.ssh/authorized_keys
    echo 'dba ALL=(root) NOPASSWD: ALL' >>/etc/sudoers"#;

#[test]
fn hosts_with_rust_coreutils_and_sudo_rs_heal_and_harden_stops_their_automatic_updates() {
    let site = Site::of_packages(Product::Mysql);
    for host in SERVERS.map(|it| site.host(it)) {
        on_within(SOON * 2, host, LIKE_UBUNTU);
    }
    site.replicate("db1", &["db2", "db3"]);
    site.start_writer();
    site.start_group_with("--mode quorum --heal --ssh-user dba");
    stand::wait("the note", || site.status().contains("note.automatic_updates"));
    on(
        site.handle(),
        "{ conclave cluster harden app1 || true; } | grep 'out of unattended-upgrades'",
    );
    site.manual("conclave cluster harden app1 --apply");
    let is_protected = || site.status().contains("app1 is protected");
    stand::wait("protection", || {
        is_protected() && !site.status().contains("note.automatic_updates")
    });
    let old = site.primary();
    let plan = on(old, "unattended-upgrade --dry-run --debug 2>&1 || true");
    assert!(plan.lines().any(|it| it.contains("blacklist") && it.contains("mysql-")), "{plan}");

    stand::wait("the wait of the unit", || {
        try_on(old, "test -e /etc/systemd/system/mysql.service.d/primary-by-conclave")
            .status
            .success()
    });
    on(
        old,
        r#"ip route add blackhole "$(getent hosts db2 | cut -d' ' -f1)"; ip route add blackhole "$(getent hosts db3 | cut -d' ' -f1)"
        mysql -e "INSERT INTO shop.orders (item) VALUES ('waits')" >/dev/null 2>&1 &
        until mysql -e 'SHOW PROCESSLIST' | grep -q 'semi-sync ACK'; do sleep 0.02; done
        systemctl kill --signal=KILL mysql; ss -K sport = 3306 >/dev/null; ip route flush type blackhole"#,
    );
    site.await_failover(old);
    site.manual("conclave cluster end-interval app1");
    stand::wait("protection", is_protected);
    println!("{}", site.manual("conclave report app1"));

    let copied = replica(&site);
    site.manual(&format!("conclave rejoin app1 {} --discard-all --yes", copied.name()));
    stand::wait("the copy", || {
        value(copied, "SELECT state FROM performance_schema.clone_status") == "Completed"
    });
    stand::wait("protection", is_protected);
    stand::wait("the note", || site.status().contains("note.maintenance_account"));
    site.check_rows(site.primary());
}
