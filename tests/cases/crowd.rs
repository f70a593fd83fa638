//! Five servers on one host, with passwords that break what is not careful: MHA's commands and one process.

use std::{
    fs,
    path::{Path, PathBuf},
};

use conclave_lab::{Host, Lab, LabSpec, Manner, Process, Smtp, mariadb, mysql5};

use super::stand::{self, SOON};

/// Quotes, dollars, backticks, blanks, a backslash and what is not ASCII.
const PASSWORD: &str = r#"p$w `id` "ü" it's \1;"#;
/// The same behind `mha`, as `AUTH PLAIN` has it.
const LOGIN: &str = "AG1oYQBwJHcgYGlkYCAiw7wiIGl0J3MgXDE7";
/// Servers take no longer one for replication than 32 characters.
const REPL_PASSWORD: &str = r#"r$(id)' "ß"&|<\"#;
const PORTS: std::ops::RangeInclusive<u16> = 3306..=3310;

/// A text as a literal of SQL.
fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\\', "\\\\").replace('\'', "\\'"))
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Mysql,
    /// The same without GTIDs, by file and position.
    ByPlace,
    MariaDb,
    /// MySQL 5.6 with GTIDs.
    FiveSix,
}

struct Crowd {
    kind: Kind,
    /// The command line client of these servers.
    client: PathBuf,
    lab: Lab,
    host: Host,
    /// Where the operator sits: MHA's file and scripts are here.
    desk: PathBuf,
    _servers: Vec<Process>,
}

impl Crowd {
    fn up(kind: Kind) -> Self {
        let (lab, [mysqld, client]) = match kind {
            Kind::Mysql | Kind::ByPlace => {
                let lines = ["gtid_mode=OFF", "enforce_gtid_consistency=OFF"].map(Into::into);
                let my_cnf = lines.into_iter().filter(|_| kind == Kind::ByPlace).collect();
                let spec =
                    LabSpec { servers: 1, managers: 1, start_mysqld: false, ..LabSpec::default() };
                let spec = LabSpec { my_cnf, ..spec };
                let lab = Lab::up(spec).expect("a lab");
                let programs = ["mysqld", "mysql"].map(|name| lab.install().program(name));
                (lab, programs)
            }
            Kind::MariaDb => mariadb::up_idle().expect("a lab"),
            Kind::FiveSix => mysql5::up_idle().expect("a lab"),
        };
        let host = lab.host("db1").unwrap();
        let desk = lab.root().join("desk");
        fs::create_dir_all(desk.join("tmp")).unwrap();
        let start = |port: u16| {
            let data = format!("/srv/{port}");
            let copied = host.run("cp", &["-r", "/srv/data", &data], b"").unwrap();
            assert!(copied.status.success(), "{copied:?}");
            let args = [
                "--defaults-file=/srv/my.cnf".to_owned(),
                format!("--datadir={data}"),
                format!("--port={port}"),
                format!("--server-id={port}"),
                format!("--socket={data}.sock"),
                format!("--pid-file={data}.pid"),
                format!("--log-error={data}.log"),
            ];
            let log = lab.root().join(format!("mysqld-{port}.out"));
            host.spawn(&mysqld, &args, &[], &log).unwrap()
        };
        let _servers = PORTS.map(start).collect();
        let crowd = Self { kind, client, host, desk, _servers, lab };
        PORTS.for_each(|port| crowd.furnish(port));
        crowd
    }

    /// Gives a server its accounts, and all but the first one their source.
    fn furnish(&self, port: u16) {
        stand::wait("a server to start", || self.ask(port, "SELECT 1").is_ok());
        let (admin, repl) = (quoted(PASSWORD), quoted(REPL_PASSWORD));
        let opens = match self.kind {
            Kind::Mysql | Kind::ByPlace => "SET GLOBAL super_read_only = OFF",
            Kind::MariaDb | Kind::FiveSix => "SET GLOBAL read_only = OFF",
        };
        let accounts = format!(
            "{opens}; SET sql_log_bin = 0; \
             CREATE USER mha IDENTIFIED BY {admin}; GRANT ALL ON *.* TO mha WITH GRANT OPTION; \
             CREATE USER repl IDENTIFIED BY {repl}; GRANT REPLICATION SLAVE ON *.* TO repl;"
        );
        let rest = match (port == *PORTS.start(), self.kind) {
            (true, _) => "SET GLOBAL read_only = OFF".to_owned(),
            (false, Kind::MariaDb | Kind::FiveSix) => format!(
                "SET GLOBAL read_only = ON; CHANGE MASTER TO MASTER_HOST = '{}', MASTER_PORT = {}, \
                 MASTER_USER = 'repl', MASTER_PASSWORD = {repl}, {}, MASTER_HEARTBEAT_PERIOD = 0.5, \
                 MASTER_CONNECT_RETRY = 1; START SLAVE",
                self.host.ip(),
                PORTS.start(),
                self.begins()
            ),
            (false, Kind::Mysql | Kind::ByPlace) => format!(
                "SET GLOBAL super_read_only = ON; CHANGE REPLICATION SOURCE TO SOURCE_HOST = '{}', \
                 SOURCE_PORT = {}, SOURCE_USER = 'repl', SOURCE_PASSWORD = {repl}, {}, GET_SOURCE_PUBLIC_KEY = 1, SOURCE_HEARTBEAT_PERIOD = 0.5, \
                 SOURCE_CONNECT_RETRY = 1; START REPLICA",
                self.host.ip(),
                PORTS.start(),
                self.begins()
            ),
        };
        self.ask(port, &format!("{accounts} {rest}")).unwrap();
    }

    /// From where a server follows the first one.
    fn begins(&self) -> String {
        match self.kind {
            Kind::Mysql => return "SOURCE_AUTO_POSITION = 1".into(),
            Kind::FiveSix => return "MASTER_AUTO_POSITION = 1".into(),
            Kind::MariaDb => {
                return "MASTER_USE_GTID = slave_pos, MASTER_SSL_VERIFY_SERVER_CERT = 0".into();
            }
            Kind::ByPlace => {}
        }
        let ask = |sql| self.ask(*PORTS.start(), sql);
        let status = ask("SHOW BINARY LOG STATUS").or_else(|_| ask("SHOW MASTER STATUS")).unwrap();
        let mut columns = status.split('\t');
        let (file, at) = (columns.next().unwrap(), columns.next().unwrap());
        format!("SOURCE_LOG_FILE = '{file}', SOURCE_LOG_POS = {at}")
    }

    /// Runs statements as root; what they print, or the complaint.
    fn ask(&self, port: u16, sql: &str) -> Result<String, String> {
        let socket = format!("--socket=/srv/{port}.sock");
        let mut args =
            vec!["--no-defaults", "-N", "-uroot", "--default-character-set=utf8mb4", &socket];
        // This client asks for TLS where there is none.
        args.extend((self.kind == Kind::FiveSix).then_some("--skip-ssl"));
        let said =
            self.host.run(&self.client.display().to_string(), &args, sql.as_bytes()).unwrap();
        match said.status.success() {
            true => Ok(String::from_utf8_lossy(&said.stdout).trim().to_owned()),
            false => Err(String::from_utf8_lossy(&said.stderr).into_owned()),
        }
    }

    /// Writes an application's file; all of them share one directory.
    fn write_conf(&self, name: &str, more: &str) {
        let contract = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/mha/contract.pl");
        fs::copy(contract, self.desk.join("contract.pl")).unwrap();
        let script = |name: &str| format!("{name}_script=perl ./contract.pl {name} told 0 --\n");
        let mut text = format!(
            "[server default]\nuser=mha\npassword='{PASSWORD}'\nrepl_user=repl\n\
             repl_password='{REPL_PASSWORD}'\nssh_user=root\nssh_options=-i {}\nping_interval=1\n\
             manager_workdir={}\n{}{more}\n",
            self.lab.ssh_key().display(),
            self.desk.join("tmp").display(),
            ["master_ip_failover", "master_ip_online_change"].map(script).concat()
        );
        for port in PORTS {
            text += &format!("[server{port}]\nhostname={}\nport={port}\n", self.host.ip());
        }
        fs::write(self.desk.join(name), text).unwrap();
    }

    /// A command of MHA's, typed at the desk.
    fn line(&self, command: &str) -> String {
        let (desk, program) = (self.desk.display(), crate::program());
        let ca = self.desk.join("tls/ca.pem");
        format!("cd {desk} && SSL_CERT_FILE={} exec {program} {command}", ca.display())
    }

    fn run(&self, command: &str) -> (Option<i32>, String) {
        let manager = self.lab.host("m1").unwrap();
        let said = manager.run_within(SOON, "sh", &["-c", &self.line(command)], b"").unwrap();
        let text = [said.stdout, said.stderr].concat();
        (said.status.code(), String::from_utf8_lossy(&text).into_owned())
    }

    fn expect(&self, command: &str, code: i32, words: &str) {
        let (found, said) = self.run(command);
        assert!(found == Some(code) && said.contains(words), "{command}: {found:?}: {said}");
        for secret in [PASSWORD, REPL_PASSWORD] {
            assert!(!said.contains(secret), "{said}");
        }
    }

    /// Ports of the servers that take writes.
    fn writable(&self) -> Vec<u16> {
        let is_open = |port: &u16| self.ask(*port, "SELECT @@read_only") == Ok("0".to_owned());
        PORTS.filter(is_open).collect()
    }
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_default()
}

#[test]
fn five_servers_on_one_host_are_checked_switched_and_failed_over_and_that_is_mailed() {
    all_of_it(&Crowd::up(Kind::Mysql));
}

#[test]
fn five_servers_without_gtids_on_one_host_are_checked_switched_and_failed_over() {
    all_of_it(&Crowd::up(Kind::ByPlace));
}

#[test]
fn replicas_on_one_host_that_are_behind_without_gtids_all_get_the_missing_rows() {
    let crowd = Crowd::up(Kind::ByPlace);
    crowd.write_conf("app1.cnf", "");
    let wait_rows = |port: u16, rows: &str| {
        let has = || crowd.ask(port, "SELECT COUNT(*) FROM app.t").is_ok_and(|it| it == rows);
        stand::wait(&format!("{rows} rows on port {port}"), has);
    };
    for (rows, behind) in [(1, 3307), (2, 3308), (3, 3309)] {
        crowd.ask(behind, "STOP REPLICA IO_THREAD").unwrap();
        crowd.ask(3306, &format!("INSERT INTO app.t (id) VALUES ({rows})")).unwrap();
        (behind + 1..=3310).for_each(|port| wait_rows(port, &rows.to_string()));
    }
    let killed = crowd.host.run("sh", &["-c", "kill -9 $(cat /srv/3306.pid)"], b"").unwrap();
    assert!(killed.status.success(), "{killed:?}");
    let switch = format!(
        "masterha_master_switch --conf=app1.cnf --master_state=dead --interactive=0 \
         --dead_master_host={} --dead_master_port=3306",
        crowd.host.ip()
    );
    crowd.expect(&switch, 0, "completed successfully.");
    (3307..=3310).for_each(|port| wait_rows(port, "3"));
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn five_servers_of_mariadb_on_one_host_are_checked_switched_and_failed_over() {
    all_of_it(&Crowd::up(Kind::MariaDb));
}

#[test]
#[ignore = "needs MySQL 5.6 and MariaDB's client: run it by hand"]
fn five_servers_of_five_six_on_one_host_are_checked_switched_and_failed_over() {
    all_of_it(&Crowd::up(Kind::FiveSix));
}

fn all_of_it(crowd: &Crowd) {
    let tls = crowd.desk.join("tls");
    conclave::tls::init(&tls, &[("mx".into(), vec!["127.0.0.1".into()])]).unwrap();
    let port = crowd.lab.host("m1").unwrap().listen(2525).unwrap();
    let mails = Smtp::serve(port, (&tls.join("mx.pem"), &tls.join("mx.key")), Manner::Takes);
    let mail = format!(
        "mail_to=dba@example.com\nmail_from=mha@example.com\nmail_server=127.0.0.1:2525\n\
         mail_user=mha\nmail_password='{PASSWORD}'\n"
    );
    crowd.write_conf("app1.cnf", &mail);
    crowd.write_conf("app2.cnf", "");
    crowd.expect("masterha_check_ssh --conf=app1.cnf", 0, "All SSH connection tests passed");
    crowd.expect("masterha_check_repl --conf=app1.cnf", 0, "MySQL Replication Health is OK.");
    crowd.ask(3306, "REVOKE REPLICATION SLAVE ON *.* FROM repl").unwrap();
    let grant = "GRANT REPLICATION SLAVE ON *.* TO 'repl'@'%'";
    crowd.expect("masterha_check_repl --conf=app1.cnf", 1, grant);
    crowd.ask(3306, grant).unwrap();

    let ip = crowd.host.ip();
    let switch = "masterha_master_switch --conf=app1.cnf --master_state=alive --interactive=0";
    let to = format!("{switch} --orig_master_is_new_slave --new_master_host={ip}");
    crowd.expect(&format!("{to} --new_master_port=3399"), 1, "is not found in");
    crowd.expect(&format!("{to} --new_master_port=3308"), 0, "completed successfully.");
    assert_eq!(crowd.writable(), [3308]);

    let manager = crowd.lab.host("m1").unwrap();
    let log = crowd.desk.join("screen.log");
    let is_left = crowd.kind == Kind::ByPlace;
    let flag = if is_left { "--skip_disable_read_only" } else { "" };
    let line = crowd.line(&format!("masterha_manager --conf=app1.cnf {flag}"));
    let mut process = manager.spawn("sh", &["-c", &line], &[], &log).unwrap();
    stand::wait("the master to be watched", || read(&log).contains("Ping(SELECT) succeeded"));
    crowd.expect("masterha_check_status --conf=app1.cnf", 0, "is running(0:PING_OK)");
    // Its neighbour in the same directory is another application, and sees who was first.
    crowd.expect("masterha_check_status --conf=app2.cnf", 2, "app2 is stopped(2:NOT_RUNNING).");
    crowd.expect("masterha_manager --conf=app2.cnf", 1, "advisory lock is already held");
    let killed = crowd.host.run("sh", &["-c", "kill -9 $(cat /srv/3308.pid)"], b"").unwrap();
    assert!(killed.status.success(), "{killed:?}");
    let ended = process.wait(SOON).unwrap();
    assert_eq!(ended.code(), Some(0), "{}", read(&log));
    if is_left {
        assert_eq!(crowd.writable(), [0; 0], "{}", read(&log));
        let is_new = |port: &u16| crowd.ask(*port, "SHOW REPLICA STATUS") == Ok(String::new());
        let new = PORTS.filter(is_new).map(|port| crowd.ask(port, "SET GLOBAL read_only = OFF"));
        assert_eq!(new.collect::<Vec<_>>(), [Ok(String::new())], "{}", read(&log));
    }
    let [new] = crowd.writable()[..] else { panic!("{:?}: {}", crowd.writable(), read(&log)) };

    let told = read(&crowd.desk.join("told"));
    let start = told.lines().find(|line| line.starts_with("master_ip_failover\tcommand=start"));
    let start = start.expect("the script was called");
    for part in [format!("new_master_port={new}"), format!("new_master_password={PASSWORD}")] {
        assert!(start.contains(&part), "{part} is not in {start}");
    }
    let taken = mails.taken();
    let [mail] = &taken[..] else { panic!("{taken:?}: {}", read(&log)) };
    assert_eq!(
        (mail.is_secure, &*mail.login, &mail.to[..]),
        (true, LOGIN, &["dba@example.com".into()][..])
    );
    for part in [
        "MySQL Master failover",
        "is down!",
        "completed successfully",
        "Health votes of the managers",
    ] {
        assert!(mail.text.contains(part), "{part} is not in {}", mail.text);
    }
    assert!(
        !mail.text.contains("mail the report"),
        "it is no news that it was sent: {}",
        mail.text
    );
    assert!(read(&log).contains("Sent by mail"), "{}", read(&log));
    assert!(!read(&log).contains(PASSWORD), "what scripts say goes through here, too");
}
