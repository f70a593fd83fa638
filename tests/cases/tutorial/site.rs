//! Hosts with systemd whose servers have replicated asynchronously, by file and position, before Conclave arrives.

use std::{fs, time::Instant};

use conclave_lab::{Host, Lab, LabSpec, Process, mariadb};
use serde_json::Value;

use super::{
    CHECKOUT, Logs, Suite, boot, boot_debian, on, on_within, prepare, prepare_on, stand, try_on,
};

/// Writes through the VIP until `/run/stop` exists, and notes each row that got OK.
const WRITER: &str = r#"touch /run/acknowledged; (n=0; while [ ! -e /run/stop ]; do n=$((n + 1))
    timeout 5 mysql -ushop -pshop -h 10.77.200.100 --connect-timeout=1 -e "INSERT INTO shop.orders (item) VALUES ('w$n')" &&
        echo "w$n" >>/run/acknowledged; sleep 0.1; done; rm /run/stop) </dev/null >/dev/null 2>&1 &"#;

#[derive(Clone, Copy, PartialEq)]
pub enum Product {
    Mysql,
    MariaDb,
}

pub struct Site {
    pub hosts: Logs,
    product: Product,
    /// The host of the operator and of the application.
    handle: &'static str,
    began: Instant,
    _systemds: Vec<Process>,
    _lab: Lab,
}

pub fn value(host: &Host, sql: &str) -> String {
    String::from_utf8_lossy(&try_on(host, &format!("mysql -NBe '{sql}'")).stdout).trim().to_owned()
}

/// Whether one page for operators shows the command and names all its flags.
fn is_in_manual(command: &str) -> bool {
    let words: Vec<&str> = command.split(' ').collect();
    let has_verb = ["cluster", "group", "tls", "server", "host"].contains(&words[1]);
    let verb = words[..2 + usize::from(has_verb)].join(" ");
    let flags = || {
        words
            .iter()
            .filter(|it| it.starts_with("--") && **it != "--yes")
            .filter_map(|it| it.split('=').next())
    };
    let pages = fs::read_dir(format!("{CHECKOUT}/docs/operating")).unwrap();
    pages
        .map(|it| fs::read_to_string(it.unwrap().path()).unwrap())
        .any(|page| page.contains(&verb) && flags().all(|flag| page.contains(flag)))
}

impl Site {
    pub fn up(product: Product, servers: usize) -> Self {
        let spec = LabSpec { servers, managers: 0, start_mysqld: false, ..LabSpec::default() };
        let (lab, prefix) = match product {
            Product::Mysql => Lab::up(spec)
                .map(|lab| (lab.install().prefix(), lab))
                .map(|(prefix, lab)| (lab, prefix)),
            Product::MariaDb => mariadb::up_stopped(spec),
        }
        .unwrap();
        let systemds = lab.servers().iter().map(|host| boot(&lab, host, &prefix)).collect();
        let hosts = Logs(lab.servers());
        prepare(&hosts);
        let settings = match product {
            Product::Mysql => "gtid_mode = OFF\\nenforce_gtid_consistency = OFF",
            Product::MariaDb => "log_bin = binlog\\nlog_slave_updates = ON",
        };
        on(
            &hosts.0[0],
            &format!(
                "echo old-secret >repl.password; for n in $(seq {servers}); do
                printf '[mysqld]\\nserver_id = %s\\nbind_address = 0.0.0.0\\n{settings}\\n' $n |
                    ssh db$n 'cat >/etc/mysql/conf.d/site.cnf && systemctl restart mysql' & done; wait"
            ),
        );
        Self {
            hosts,
            product,
            handle: "db1",
            began: Instant::now(),
            _systemds: systemds,
            _lab: lab,
        }
    }

    /// Three servers from Debian's own package, and an operator on db4.
    pub fn of_packages(product: Product) -> Self {
        let spec = LabSpec { servers: 4, managers: 0, start_mysqld: false, ..LabSpec::default() };
        let lab = Lab::up(spec).unwrap();
        let suite = if product == Product::Mysql { Suite::Unstable } else { Suite::of_mariadb() };
        let systemds = lab.servers().iter().map(|host| boot_debian(&lab, host, suite)).collect();
        let hosts = Logs(lab.servers());
        prepare_on(&hosts, &hosts.0[3]);
        let (server, client, unit, settings) = match product {
            Product::Mysql => {
                ("mysql-server", "mysql-client-core", "mysql", "mysql.conf.d/site.cnf")
            }
            Product::MariaDb => (
                "mariadb-server mariadb-backup",
                "mariadb-client",
                "mariadb",
                "mariadb.conf.d/60-site.cnf",
            ),
        };
        let logs = match product {
            Product::Mysql => "",
            Product::MariaDb => "log_bin = binlog\\nlog_slave_updates = ON\\n",
        };
        let install = "DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 apt-get -qq install";
        // The script of MySQL's package sometimes fails without a message. No manager runs on the host yet.
        let again = "tail /var/log/mysql/error.log; find /var/lib/mysql -mindepth 1 -delete; dpkg --configure --pending";
        let link = "command -v mysql || ln -s mariadb /usr/bin/mysql";
        let script = format!(
            "echo old-secret >repl.password; for n in 1 2 3; do
                ssh db$n \"{{ {install} {server} || {{ {again}; }}; }} && {{ {link}; }} &&
                    printf '[mysqld]\\nserver_id = $n\\nbind_address = 0.0.0.0\\n{logs}' >/etc/mysql/{settings} &&
                    systemctl restart {unit}\" & jobs=\"$jobs $!\"
            done
            {install} {client}; {link}; dpkg -i conclave_*.deb; for job in $jobs; do wait $job; done"
        );
        on_within(stand::SOON * 5, &hosts.0[3], &script);
        Self {
            hosts,
            product,
            handle: "db4",
            began: Instant::now(),
            _systemds: systemds,
            _lab: lab,
        }
    }

    pub fn handle(&self) -> &Host {
        self.host(self.handle)
    }

    pub fn host(&self, name: &str) -> &Host {
        self.hosts.0.iter().find(|it| it.name() == name).unwrap()
    }

    pub fn replicate(&self, source: &str, replicas: &[&str]) {
        on(
            self.host(source),
            "mysql -e \"CREATE USER repl IDENTIFIED BY 'old-secret'; GRANT REPLICATION SLAVE ON *.* TO repl; CREATE DATABASE shop;
            CREATE TABLE shop.orders (id INT AUTO_INCREMENT PRIMARY KEY, item VARCHAR(40));
            CREATE USER shop IDENTIFIED BY 'shop'; GRANT SELECT, INSERT ON shop.* TO shop\"",
        );
        let change = match self.product {
            Product::Mysql => {
                "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '@', SOURCE_USER = 'repl', SOURCE_PASSWORD = 'old-secret', SOURCE_SSL = 1"
            }
            Product::MariaDb => {
                "CHANGE MASTER TO MASTER_HOST = '@', MASTER_USER = 'repl', MASTER_PASSWORD = 'old-secret', MASTER_USE_GTID = no"
            }
        };
        for replica in replicas.iter().map(|it| self.host(it)) {
            on(
                replica,
                &format!(
                    "mysql -e \"SET GLOBAL read_only = ON; {}; START REPLICA\"",
                    change.replace('@', source)
                ),
            );
            stand::wait("the replica to catch up", || {
                value(replica, "SHOW GRANTS FOR shop").contains("INSERT")
            });
        }
    }

    pub fn start_writer(&self) {
        on(self.host("db1"), "ip address add 10.77.200.100/24 dev eth0");
        on(self.handle(), WRITER);
        self.await_writes();
    }

    pub fn await_writes(&self) {
        let count = || on(self.handle(), "wc -l </run/acknowledged");
        let before = count();
        stand::wait("an acknowledged write", || count() != before);
    }

    /// Stops the writer, and finds each acknowledged row on the server.
    pub fn check_rows(&self, server: &Host) {
        let acknowledged = on(
            self.handle(),
            "touch /run/stop; while [ -e /run/stop ]; do sleep 0.05; done; cat /run/acknowledged",
        );
        let rows = value(server, "SELECT item FROM shop.orders");
        let lost: Vec<&str> =
            acknowledged.lines().filter(|it| !rows.lines().any(|row| row == *it)).collect();
        assert!(lost.is_empty(), "lost: {lost:?}");
        println!("{} acknowledged writes, none lost", acknowledged.lines().count());
    }

    /// Runs a command of the manual on the operator's host, and returns all its output.
    pub fn manual(&self, command: &str) -> String {
        assert!(is_in_manual(command), "the manual lacks: {command}");
        let output = on(self.handle(), &format!("{command} 2>&1"));
        println!("[{:.1?}] # {command}\n{output}", self.began.elapsed());
        output
    }

    pub fn start_group(&self) {
        self.start_group_with("--mode quorum");
    }

    pub fn start_group_with(&self, flags: &str) {
        on(
            self.handle(),
            "for host in db1 db2 db3; do (scp conclave_*.deb $host:/tmp/conclave.deb && ssh $host dpkg -i /tmp/conclave.deb) & done; wait",
        );
        self.manual(&format!(
            "conclave init db1 --name app1 --managers db1,db2,db3 {flags} --vip 10.77.200.100/24 --new-ssh-key \
             --create-account --replication-password-file repl.password",
        ));
        let joins =
            "for n in 1 2 3; do ssh root@db$n conclave join - <conclave-app1/m$n.bundle; done";
        let said = on(self.handle(), joins);
        if self.handle != "db1" {
            on(
                self.handle(),
                "mkdir -p /etc/conclave; sed 's|\"tls/|\"/root/conclave-app1/tls/|' conclave-app1/client.toml >/etc/conclave/client.toml",
            );
        }
        println!("{said}");
        assert!(!said.contains("CRITICAL") && !said.contains("--accept-loss"));
    }

    pub fn status(&self) -> String {
        String::from_utf8_lossy(&try_on(self.handle(), "conclave status app1").stdout).into_owned()
    }

    pub fn first_lines(&self) -> String {
        self.status().lines().take(2).collect::<Vec<_>>().join("\n")
    }

    pub fn cluster(&self, name: &str) -> Value {
        let status = try_on(self.handle(), &format!("conclave status {name} -o json")).stdout;
        serde_json::from_slice::<Value>(&status).unwrap_or_default()["clusters"][0].clone()
    }

    pub fn primary(&self) -> &Host {
        self.host(self.cluster("app1")["primary"].as_str().unwrap())
    }

    pub fn await_ok(&self, cluster: &str) {
        let is_ok =
            || try_on(self.handle(), &format!("conclave status {cluster}")).status.success();
        stand::wait(&format!("the status of {cluster} to be OK"), is_ok);
    }

    /// Waits for status OK, and asks the servers whether that is true.
    pub fn await_protection(&self) {
        self.await_ok("app1");
        let (cluster, primary) = (self.cluster("app1"), self.primary());
        let servers = cluster["servers"].as_array().unwrap();
        for host in servers.iter().map(|it| self.host(it["name"].as_str().unwrap())) {
            let is_writable = value(host, "SELECT @@read_only + 0") == "0";
            assert_eq!(is_writable, host.name() == primary.name(), "{}", host.name());
        }
        let clients = value(primary, "SHOW STATUS LIKE \"Rpl_semi_sync_%_clients\"");
        assert!(
            clients.rsplit('\t').next().unwrap().parse::<usize>().unwrap() >= servers.len() - 1,
            "{clients}"
        );
        self.await_writes();
    }

    pub fn await_failover(&self, old: &Host) {
        stand::wait("the failover", || {
            let cluster = self.cluster("app1");
            cluster["attempt"].is_null()
                && cluster["primary"].as_str().is_some_and(|it| it != old.name())
        });
        self.await_writes();
    }

    /// Gives a replica an errant transaction, and waits until the managers have noticed it.
    pub fn spoil(&self, replica: &Host) {
        let insert = "INSERT INTO shop.orders VALUES (-1, 'errant')";
        let sql = match self.product {
            Product::Mysql => format!(
                "SET GLOBAL super_read_only = OFF; {insert}; SET GLOBAL super_read_only = ON"
            ),
            Product::MariaDb => insert.to_owned(),
        };
        on(replica, &format!("mysql -e \"{sql}\""));
        stand::wait("status to name it", || self.status().contains("problem.errant"));
    }

    pub fn await_rebuild(&self, replica: &Host) {
        stand::wait("the rebuild", || {
            value(replica, "SELECT COUNT(*) FROM shop.orders WHERE id = -1") == "0"
        });
        self.await_protection();
        on(replica, "grep -rqa errant /srv/data.extra");
    }

    pub fn add_server(&self, host: &Host) {
        let add = format!(
            "conclave server add app1 {0} --host {0} --rack {0} --create-account --acker",
            host.name()
        );
        if self.product == Product::Mysql {
            on(
                host,
                "printf '[mysqld]\\ngtid_mode = ON\\nenforce_gtid_consistency = ON\\n' >>/etc/mysql/conf.d/site.cnf; systemctl restart mysql",
            );
        }
        self.manual(&format!("{add} --dry-run"));
        assert_eq!(value(host, "SELECT COUNT(*) FROM mysql.user WHERE User = \"conclave\""), "0");
        self.manual(&add);
    }
}
