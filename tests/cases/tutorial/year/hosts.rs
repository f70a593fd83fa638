//! Three hosts with Debian's packages and a manager each, and an operator's host. Each host has a disk of its own in memory.

use std::{
    ops::Range,
    sync::{
        Mutex,
        atomic::{AtomicUsize, Ordering},
    },
    thread,
    time::Duration,
};

use conclave_lab::{
    APP_PASSWORD, APP_USER, Host, LEDGER_ROWS, Lab, LabSpec, Process, WRITER_VIP, now_us,
};
use serde_json::Value;

use super::{
    super::{Suite, boot_debian, on_within, package, site::Product, try_on, try_within},
    LIMIT,
    load::Load,
};

const DISK_MB: u32 = 6000;

/// The table `archive.documents` has this many parts of 52 MB.
const PARTS: u32 = 21;

/// Each packet to or from a manager's host is this late, so a round trip between two of them takes 4 ms.
const DELAY_MS: u64 = 1;

#[derive(Clone, Copy, PartialEq)]
pub enum Shape {
    ThreeServers,
    Witnesses,
    MariaDb,
}

impl Shape {
    pub fn words(self) -> &'static str {
        match self {
            Self::ThreeServers | Self::MariaDb => "three servers",
            Self::Witnesses => "two servers with witnesses",
        }
    }
}

pub struct Hosts {
    pub product: Product,
    pub load: Load,
    pub managers: Vec<Host>,
    pub servers: Vec<Host>,
    pub desk: Host,
    /// The folder of the servers' release, unless that is Debian's own.
    pub prefix: Option<String>,
    /// Each replica gets its share of the events.
    turn: AtomicUsize,
    systemds: Mutex<Vec<(String, Process)>>,
    pub lab: Lab,
}

pub fn wait(what: &str, is_so: impl FnMut() -> bool) {
    conclave_lab::wait(what, LIMIT, Duration::from_millis(250), is_so);
}

pub fn on(host: &Host, script: &str) -> String {
    on_within(LIMIT * 2, host, script)
}

fn on_each(hosts: &[Host], work: impl Fn(&Host) + Sync) {
    thread::scope(|scope| hosts.iter().for_each(|host| drop(scope.spawn(|| work(host)))));
}

impl Hosts {
    /// Stock servers that replicate asynchronously, and then get Conclave as the manual says.
    pub fn adopted(shape: Shape, load: Load, can_age: bool) -> Self {
        let spec = LabSpec {
            can_age,
            servers: 4,
            managers: 0,
            start_mysqld: false,
            srv_mb: Some(DISK_MB),
            ..LabSpec::default()
        };
        let lab = Lab::up(spec).unwrap();
        let (all, count) = (lab.servers(), if shape == Shape::Witnesses { 2 } else { 3 });
        let is_packaged = !std::env::var("CONCLAVE_LAB_MYSQL").is_ok_and(|it| it.starts_with('8'));
        let hosts = Self {
            product: if shape == Shape::MariaDb { Product::MariaDb } else { Product::Mysql },
            load,
            managers: all[..3].to_vec(),
            servers: all[..count].to_vec(),
            desk: all[3].clone(),
            prefix: (!is_packaged && shape != Shape::MariaDb)
                .then(|| lab.install().prefix().display().to_string()),
            turn: AtomicUsize::default(),
            systemds: Mutex::default(),
            lab,
        };
        package(hosts.lab.root());
        all.iter().for_each(|host| hosts.boot(host));
        on_each(&all, |host| hosts.install(host));
        on_each(&hosts.servers, |host| hosts.fill(host));
        hosts.replicate();
        let flag = if shape == Shape::Witnesses { "--witnesses" } else { "--mode quorum" };
        on(&hosts.desk, &format!(
            "echo old-secret >repl.password
            conclave init db1 --name app1 --managers db1,db2,db3 {flag} --heal --vip {WRITER_VIP}/24 --new-ssh-key \
                --create-account --replication-password-file repl.password
            for n in 1 2 3; do ssh db$n conclave join - <conclave-app1/m$n.bundle; done
            mkdir -p /etc/conclave; sed 's|\"tls/|\"/root/conclave-app1/tls/|' conclave-app1/client.toml >/etc/conclave/client.toml
            conclave cluster harden app1 --apply"
        ));
        hosts
    }

    /// The text for MySQL, or that for MariaDB.
    pub fn dialect<T>(&self, of_mysql: T, of_mariadb: T) -> T {
        if self.product == Product::Mysql { of_mysql } else { of_mariadb }
    }

    /// The name of the servers' unit.
    pub fn unit(&self) -> &'static str {
        self.dialect("mysql", "mariadb")
    }

    pub fn boot(&self, host: &Host) {
        if host.name() != self.desk.name() {
            self.lab.delay(&host.name(), DELAY_MS).unwrap();
        }
        let systemd =
            boot_debian(&self.lab, host, self.dialect(Suite::Unstable, Suite::of_mariadb()));
        self.systemds.lock().unwrap().push((host.name(), systemd));
        wait("systemd to boot", || try_on(host, "systemctl is-active ssh").status.success());
    }

    pub fn install(&self, host: &Host) {
        let copy = format!("cp {}/conclave_*.deb /srv/conclave.deb", self.lab.root().display());
        assert!(host.run("sh", &["-c", &copy], b"").unwrap().status.success());
        on(host, "dpkg -i /srv/conclave.deb; rm /srv/conclave.deb");
        if self.servers.iter().chain([&self.desk]).any(|it| it.name() == host.name()) {
            on(
                host,
                &format!(
                    "set -- {}\n{}",
                    self.prefix.as_deref().unwrap_or_default(),
                    self.dialect(include_str!("install.sh"), include_str!("install-mariadb.sh"))
                ),
            );
        }
    }

    /// The rows are older than the binlogs.
    fn fill(&self, server: &Host) {
        let part = |part| {
            format!(
                "INSERT INTO documents WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 200) \
             SELECT {part} * 200 + i, REPEAT(LPAD(i, 32, 0), 8192) FROM n;"
            )
        };
        let tenant = |number| {
            let tables = (0..100).map(|it| {
                format!("CREATE TABLE t{it} (id INT PRIMARY KEY, name VARCHAR(20)); INSERT INTO t{it} VALUES (1, 'one');")
            });
            format!(
                "CREATE DATABASE tenant{number}; USE tenant{number}; {}",
                tables.collect::<String>()
            )
        };
        (0..self.load.tenants)
            .for_each(|it| drop(self.sql(server, &format!("SET sql_log_bin = 0; {}", tenant(it)))));
        let redo_log =
            |verb| self.dialect(format!("ALTER INSTANCE {verb} INNODB REDO_LOG"), "DO 0".into());
        self.sql(server, &format!(
            "SET sql_log_bin = 0; CREATE DATABASE archive; USE archive; CREATE TABLE documents (id INT PRIMARY KEY, body MEDIUMBLOB);
            {}; {} {}",
            redo_log("DISABLE"), (0..PARTS).map(part).collect::<String>(), redo_log("ENABLE")
        ));
    }

    fn replicate(&self) {
        self.sql(&self.servers[0], &format!(
            "CREATE USER repl IDENTIFIED BY 'old-secret'; GRANT REPLICATION SLAVE ON *.* TO repl; CREATE DATABASE app;
            CREATE TABLE app.t (id BIGINT UNSIGNED PRIMARY KEY, v VARCHAR(64), at TIMESTAMP(6)); CREATE TABLE app.notes (id SERIAL);
            CREATE USER {APP_USER} IDENTIFIED BY '{APP_PASSWORD}'; GRANT ALL ON app.* TO {APP_USER};
            CREATE DATABASE books; GRANT ALL ON books.* TO {APP_USER};
            CREATE TABLE books.ledger (id INT PRIMARY KEY, total BIGINT, last BIGINT UNSIGNED); USE books;
            INSERT INTO ledger WITH RECURSIVE n (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 999)
            SELECT a.i * 100 + b.i, 0, 0 FROM n a, n b WHERE a.i < {} AND b.i < 100",
            LEDGER_ROWS / 100
        ));
        for replica in &self.servers[1..] {
            self.sql(
                replica,
                &format!("SET GLOBAL read_only = ON; {}", self.follow(&self.servers[0])),
            );
        }
        self.level(&self.servers[0]);
        on(&self.servers[0], &format!("ip address add {WRITER_VIP}/24 dev eth1"));
    }

    pub fn sql(&self, server: &Host, statements: &str) -> String {
        on(server, &format!("mysql -NBr <<'END'\n{statements}\nEND")).trim().to_owned()
    }

    /// Waits until each server has the present transactions of this one.
    pub fn level(&self, source: &Host) {
        let others = self.servers.iter().filter(|it| it.name() != source.name());
        others.for_each(|it| self.await_replica(it, source));
    }

    pub fn await_replica(&self, replica: &Host, source: &Host) {
        let all =
            self.sql(source, self.dialect("SELECT @@gtid_executed", "SELECT @@gtid_binlog_pos"));
        let function = self.dialect("WAIT_FOR_EXECUTED_GTID_SET", "MASTER_GTID_WAIT");
        let waited = self.sql(replica, &format!("SELECT {function}('{all}', 120)"));
        assert_eq!(waited, "0", "{} does not catch up", replica.name());
    }

    /// The statement that empties this server's binlog.
    pub fn reset_gtids(&self, server: &Host) -> &'static str {
        let is_old = self.sql(server, "SELECT @@version").starts_with("8.0");
        if is_old || self.product == Product::MariaDb {
            "RESET MASTER"
        } else {
            "RESET BINARY LOGS AND GTIDS"
        }
    }

    /// Runs a command that may fail, and prints its last line then.
    pub fn try_conclave(&self, arguments: &str) {
        let output = try_within(LIMIT * 2, &self.desk, &format!("conclave {arguments} 2>&1"));
        if !output.status.success() {
            let said = String::from_utf8_lossy(&output.stdout);
            println!("    {}: {}", output.status, said.trim().lines().last().unwrap_or_default());
        }
    }

    pub fn conclave(&self, arguments: &str) -> String {
        on(&self.desk, &format!("conclave {arguments} 2>&1"))
    }

    /// Null while no manager answers.
    pub fn status(&self) -> Value {
        serde_json::from_slice(&try_on(&self.desk, "conclave status app1 -o json").stdout)
            .unwrap_or_default()
    }

    pub fn cluster(&self) -> Value {
        self.status()["clusters"][0].take()
    }

    pub fn primary(&self) -> Host {
        self.lab.host(self.cluster()["primary"].as_str().unwrap()).unwrap()
    }

    pub fn replica(&self) -> Host {
        let primary = self.primary().name();
        let mut replicas = self.servers.iter().filter(|it| it.name() != primary).cycle();
        replicas.nth(self.turn.fetch_add(1, Ordering::Relaxed)).unwrap().clone()
    }

    /// The id of the manager on this host.
    pub fn manager_id(&self, host: &Host) -> u64 {
        on(host, "sed -n 's/^id = //p' /etc/conclave/manager.toml").trim().parse().unwrap()
    }

    pub fn leader(&self) -> Host {
        let id = self.status()["group"]["leader"].take();
        self.managers.iter().find(|it| id == self.manager_id(it)).unwrap().clone()
    }

    pub fn await_failover(&self, old: &Host) {
        wait("the failover", || {
            let cluster = self.cluster();
            cluster["attempt"].is_null()
                && cluster["primary"].as_str().is_some_and(|it| it != old.name())
        });
    }

    pub fn power_off(&self, host: &Host) {
        // The host is gone only once its first process has been collected.
        let mut systemds = self.systemds.lock().unwrap();
        let own: Vec<_> = systemds.extract_if(.., |it| it.0 == host.name()).collect();
        thread::scope(|scope| {
            scope.spawn(|| own.into_iter().for_each(|mut it| drop(it.1.wait(LIMIT))));
            host.power_off().unwrap();
        });
    }

    pub fn power_on(&self, host: &Host) {
        host.power_on(false).unwrap();
        self.boot(host);
    }

    /// Prints the journals of the managers and the witnesses for this span.
    pub fn print_journals(&self, span: &Range<u64>) {
        let [since, until] = [span.start, span.end].map(|it| (now_us() - it) / 1_000_000);
        let script = format!(
            "journalctl -o cat -u 'conclave*' -S -{}s -U -{}s | tail -n 60",
            since + 3,
            until.saturating_sub(2)
        );
        self.managers.iter().for_each(|it| println!("--- {}\n{}", it.name(), on(it, &script)));
    }

    /// The statements with which the DBA has always started a replica.
    pub fn follow(&self, source: &Host) -> String {
        let change = self.dialect(
            "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '@', SOURCE_USER = 'repl', SOURCE_PASSWORD = 'old-secret', \
             SOURCE_SSL = 1, SOURCE_AUTO_POSITION = 1",
            "SET GLOBAL gtid_slave_pos = @@gtid_current_pos; CHANGE MASTER TO MASTER_HOST = '@', MASTER_USER = 'repl', \
             MASTER_PASSWORD = 'old-secret', MASTER_USE_GTID = slave_pos",
        );
        change.replace("'@'", &format!("'{}'", source.name())) + "; START REPLICA"
    }
}

impl Drop for Hosts {
    fn drop(&mut self) {
        if !thread::panicking() {
            return;
        }
        let print = |host: &Host, script| {
            println!(
                "--- {}\n{}",
                host.name(),
                String::from_utf8_lossy(&try_within(LIMIT, host, script).stdout)
            );
        };
        for host in self.managers.iter().filter(|it| it.is_on()) {
            print(
                host,
                "journalctl -n 200 -o cat -u 'conclave*' -u mysql -u mariadb | grep -v 'pids.max\\|agreed command' | tail -n 90; tail -n 20 /var/log/mysql/error.log",
            );
        }
        print(
            &self.desk,
            r"mysql -Ee 'SHOW REPLICA STATUS' | grep -i 'error\|running'; journalctl -n 5 -o cat -u binlog-backup; conclave status app1",
        );
    }
}
