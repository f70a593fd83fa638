//! MHA's commands under their own names: what they print and end with, without a server, and with servers
//! and one process. `application.rs` has those with a group.

use std::{
    fs::{self, File},
    net::TcpListener,
    os::unix::{fs::PermissionsExt, process::CommandExt},
    path::{Path, PathBuf},
    process::{Command, Output, Stdio},
};

use conclave_lab::{ADMIN_PASSWORD, ADMIN_USER, Host, Lab, LabSpec, REPL_PASSWORD, Signal};

use super::{
    local::free_port,
    stand::{self, SOON},
};

/// Commands, what they said and what they ended with, for a golden file.
#[derive(Default)]
pub(super) struct Notes(String);

impl Notes {
    /// `dir` is this run's own, and written as `DIR`.
    pub(super) fn add(&mut self, line: &str, dir: &str, said: &str, code: Option<i32>) {
        let said: String = said.lines().map(|line| plain(line) + "\n").collect();
        let (line, said) = (line.replace(dir, "DIR"), said.replace(dir, "DIR"));
        self.0 += &format!("$ {line}\n{said}[{}]\n\n", code.unwrap_or(-1));
    }

    /// Compares all of it with the golden file; `REWRITE=1` writes that.
    pub(super) fn check(&self, name: &str) {
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden/compat").join(name);
        if std::env::var_os("REWRITE").is_some() {
            fs::write(&file, &self.0).expect("write the golden file");
            return;
        }
        let wanted = fs::read_to_string(&file).unwrap_or_default();
        assert!(wanted == self.0, "{name} differs; REWRITE=1 rewrites it. Found:\n{}", self.0);
    }
}

/// Runs a command as if it were typed, and notes what came of it.
struct Desk {
    dir: tempfile::TempDir,
    notes: Notes,
}

impl Desk {
    fn new() -> Self {
        Self { dir: tempfile::tempdir().expect("a directory"), notes: Notes::default() }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.path(name), text.replace("DIR", &self.dir.path().display().to_string()))
            .expect("write a file");
    }

    /// Its exit code. `DIR` in a line means the directory.
    fn run(&mut self, line: &str) -> Option<i32> {
        let dir = self.dir.path().display().to_string();
        let mut words = line.split(' ').map(|word| word.replace("DIR", &dir));
        let mut command = Command::new(crate::program());
        command.arg0(words.next().expect("a name")).args(words).stdin(Stdio::null());
        for (name, _) in std::env::vars().filter(|(name, _)| name.starts_with("CONCLAVE_")) {
            command.env_remove(name);
        }
        let path = format!("{dir}:{}", std::env::var("PATH").unwrap_or_default());
        let output = command.env("PATH", path).output().expect("run it");
        let code = output.status.code();
        self.notes.add(line, &dir, &said_by(&output), code);
        code
    }

    /// The same, and it ended and spoke so.
    fn expect(&mut self, line: &str, code: i32, words: &[&str]) {
        let before = self.notes.0.len();
        let found = self.run(line);
        let said = &self.notes.0[before..];
        assert_eq!(found, Some(code), "{said}");
        for word in words {
            assert!(said.contains(word), "{word} is not in {said}");
        }
    }

    /// Makes a program that commands of this desk find before others.
    fn program(&self, name: &str, text: &str) {
        self.write(name, text);
        fs::set_permissions(self.path(name), fs::Permissions::from_mode(0o755)).unwrap();
    }
}

/// Both outputs.
pub(super) fn said_by(output: &Output) -> String {
    [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text)).concat()
}

/// A line without its time, without the line of code that an error came from, and without a host's key.
fn plain(line: &str) -> String {
    if let Some((head, rest)) = line.split_once("SHA256:") {
        let rest = rest.trim_start_matches(|c: char| c.is_ascii_alphanumeric() || "+/".contains(c));
        return plain(&format!("{head}KEY{rest}"));
    }
    let is_log = line.get(24..27) == Some(" - ");
    let text = if is_log { format!("TIME{}", &line[24..]) } else { line.to_owned() };
    match text.split_once(", ln") {
        Some((head, rest)) if is_log => {
            format!("{head}, lnN{}", rest.trim_start_matches(|c: char| c.is_ascii_digit()))
        }
        Some(_) | None => text,
    }
}

const CONF: &str = "# kept\n[server default]\nuser=mha\npassword=p$w'd\nmanager_workdir=DIR\n\n\
                    [server1]\nhostname=127.0.0.1\nport=PORT1\n\n[server2]\nhostname=127.0.0.1\nport=PORT2\n";

#[test]
fn every_command_says_and_ends_as_agreed_where_no_server_answers() {
    let mut desk = Desk::new();
    // Ports of this range are given to nobody: nothing listens there.
    desk.write("app1.cnf", &CONF.replace("PORT1", "1").replace("PORT2", "2"));
    let names = ["manager", "master_monitor", "check_ssh", "check_repl", "check_status", "stop"];
    for name in names {
        assert_eq!(desk.run(&format!("masterha_{name}")), Some(1));
    }
    for line in [
        "masterha_manager --version",
        "apply_diff_relay_logs --version",
        "masterha_manager --conf=DIR/none.cnf",
        "masterha_check_repl --conf=DIR/app1.cnf --skip_ssh_check",
        "masterha_check_status --conf=DIR/app1.cnf",
        "masterha_check_status --ap=app1 --status_dir=DIR",
        "masterha_check_status --all --basedir=DIR --baselog=DIR",
        "masterha_stop --all",
        "masterha_stop --conf=DIR/app1.cnf",
        "masterha_master_switch --conf=DIR/app1.cnf --master_state=dead",
        "masterha_master_switch --conf=DIR/app1.cnf --master_state=alive --what",
        "masterha_conf_host --command=add --conf=DIR/app1.cnf --hostname=127.0.0.1 --params=port=3;no_master=1",
        "masterha_conf_host --command=add --conf=DIR/app1.cnf --hostname=127.0.0.1",
        "masterha_conf_host --command=add --conf=DIR/app1.cnf --hostname=h --block=x --params=what=1",
        "masterha_conf_host --command=delete --conf=DIR/app1.cnf --hostname=127.0.0.1",
        "masterha_conf_host --command=remove --conf=DIR/app1.cnf --block=server9",
        "masterha_secondary_check --user=root",
        "save_binary_logs --command=test --binlog_prefix=none --binlog_dir=DIR",
        "purge_relay_logs --nonsense",
    ] {
        desk.run(line);
    }
    desk.notes.check("no_server.txt");
    desk.expect("masterha_stop --help", 0, &["Usage:"]);
    let conf = fs::read_to_string(desk.path("app1.cnf")).expect("it is there");
    assert!(conf.starts_with("# kept\n"), "{conf}");
}

#[test]
fn links_lead_to_this_program_and_replace_nothing() {
    let mut desk = Desk::new();
    fs::create_dir(desk.path("bin")).unwrap();
    desk.write("bin/masterha_stop", "MHA's own");
    assert_eq!(desk.run("conclave install-mha-names DIR/bin"), Some(1));
    assert!(!desk.path("bin/masterha_manager").exists());
    fs::remove_file(desk.path("bin/masterha_stop")).unwrap();
    for _ in 0..2 {
        assert_eq!(desk.run("conclave install-mha-names DIR/bin"), Some(0));
    }
    assert_eq!(fs::read_dir(desk.path("bin")).unwrap().count(), 13);
    let output = Command::new(desk.path("bin/masterha_stop")).arg("--version").output().unwrap();
    assert_eq!(String::from_utf8_lossy(&output.stdout), "masterha_stop version 0.58.\n");
}

#[test]
fn a_manager_on_this_host_is_shown_and_stopped_unless_it_fails_over() {
    let mut desk = Desk::new();
    desk.write("app1.cnf", &CONF.replace("PORT1", "1").replace("PORT2", "2"));
    let mut sleeper = Command::new("sleep").arg("600").spawn().unwrap();
    let file = desk.path("app1.master_status.health");
    let state =
        |word: &str| fs::write(&file, format!("{}\t{word}\tmaster:host1", sleeper.id())).unwrap();
    state("0:PING_OK");
    assert_eq!(desk.run("masterha_check_status --conf=DIR/app1.cnf"), Some(0));
    state("50:FAILOVER_RUNNING");
    assert_eq!(desk.run("masterha_check_status --conf=DIR/app1.cnf"), Some(50));
    assert_eq!(desk.run("masterha_stop --conf=DIR/app1.cnf"), Some(1));
    assert!(sleeper.try_wait().unwrap().is_none());
    // Whoever started it has to take note of its end.
    let stopped = std::thread::scope(|scope| {
        let wait = scope.spawn(|| sleeper.wait());
        let code = desk.run("masterha_stop --conf=DIR/app1.cnf --abort");
        wait.join().expect("no panic").expect("its end");
        code
    });
    assert_eq!(stopped, Some(0));
    assert!(desk.notes.0.contains("Stopped app1 successfully."), "{}", desk.notes.0);
}

#[test]
fn each_state_of_a_manager_has_its_exit_code_and_what_does_not_end_is_killed_on_demand() {
    let mut desk = Desk::new();
    let start = |script: &str| {
        let mut command = Command::new("sh");
        command.args(["-c", script]).stdin(Stdio::null()).process_group(0).spawn().unwrap()
    };
    let mut stubborn = start("trap '' TERM; exec sleep 600");
    let file = desk.path("app1.master_status.health");
    let note = |pid: u32, word: &str| fs::write(&file, format!("{pid}\t{word}\tmaster:host1"));
    let check = "masterha_check_status --app=app1 --status_dir=DIR --log_output=/log/app1.log";
    for word in [
        "0:PING_OK",
        "10:INITIALIZING_MONITOR",
        "20:PING_FAILING",
        "21:PING_FAILED",
        "30:RETRYING_MONITOR",
        "31:CONFIG_ERROR",
        "50:FAILOVER_RUNNING",
        "51:FAILOVER_ERROR",
    ] {
        note(stubborn.id(), word).unwrap();
        desk.expect(check, word.split(':').next().unwrap().parse().unwrap(), &[word]);
    }
    note(stubborn.id(), "0:PING_OK").unwrap();
    stand::wait("its last ping to be old", || {
        desk.run(&format!("{check} --ping_limit=1")) == Some(32)
    });
    desk.expect(check, 0, &["0:PING_OK"]);
    // After a reboot another process may have the number that stands there.
    let old = std::time::SystemTime::now() - std::time::Duration::from_secs(100);
    File::options().write(true).open(&file).unwrap().set_modified(old).unwrap();
    desk.expect(check, 2, &["2:NOT_RUNNING"]);
    desk.expect("masterha_stop --app=app1 --status_dir=DIR --abort", 0, &["is not running"]);
    assert!(stubborn.try_wait().unwrap().is_none());
    note(stubborn.id(), "no state").unwrap();
    desk.expect(check, 1, &["expected PID, state and master"]);

    note(stubborn.id(), "0:PING_OK").unwrap();
    let stop = "masterha_stop --app=app1 --status_dir=DIR --abort_timeout=1";
    desk.expect(stop, 1, &["didn't stop in 1 seconds", "Failed to stop app1."]);
    desk.expect(&format!("{stop} --abort"), 0, &["Forced stopped app1."]);
    stubborn.wait().unwrap();
    desk.expect(check, 2, &["2:NOT_RUNNING"]);
    desk.expect(stop, 0, &["MHA Manager is not running on app1(2:NOT_RUNNING)."]);

    let mut parent = start("sleep 600 & exit");
    parent.wait().unwrap();
    note(parent.id(), "0:PING_OK").unwrap();
    desk.expect(check, 3, &["3:PARTIALLY_RUNNING", "child processes: "]);
    desk.expect(stop, 0, &["Stopped app1 successfully."]);
    desk.expect(check, 2, &["2:NOT_RUNNING"]);
}

#[test]
fn secondary_check_waits_for_the_masters_greeting_on_the_other_host() {
    let mut desk = Desk::new();
    // The other host is this one: what ssh would run there is run here.
    desk.program("ssh", "#!/bin/sh\necho \"$*\" >>DIR/ssh.log\nexec sh -s\n");
    let ask = |port: u16| {
        format!(
            "masterha_secondary_check --secondary_host=other --master_host=h --master_ip=127.0.0.1 \
             --master_port={port} --timeout=2"
        )
    };
    let greeting = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = greeting.local_addr().unwrap().port();
    let greeter = std::thread::spawn(move || {
        for _ in 0..3 {
            let (mut socket, _) = greeting.accept().unwrap();
            std::io::Write::write_all(&mut socket, b"\x4a\0\0\0\x0a9.7.4\0").unwrap();
        }
    });
    assert_eq!(desk.run(&ask(port)), Some(3));
    // With ping_type INSERT a master that takes no writes is as good as gone.
    let insert = format!(
        "{} --user=ann --port=2022 --options=-4 --ping_type=INSERT --master_user=mha \
         --master_password=p\\$w",
        ask(port)
    );
    for (ends, code) in [(1, 0), (0, 3)] {
        let client = format!("#!/bin/sh\necho \"$MYSQL_PWD $*\" >>DIR/mysql.log\nexit {ends}\n");
        desk.program("mysql", &client);
        assert_eq!(desk.run(&insert), Some(code), "{}", desk.notes.0);
    }
    greeter.join().unwrap();
    let log = |name: &str| fs::read_to_string(desk.path(name)).unwrap();
    assert!(log("mysql.log").starts_with("p$w --"), "{}", log("mysql.log"));
    assert!(log("ssh.log").contains("-o StrictHostKeyChecking=accept-new -o PasswordAuth"));
    assert!(log("ssh.log").contains("-4 -p 2022 ann@other"), "{}", log("ssh.log"));
    assert_eq!(desk.run(&ask(free_port())), Some(0));
    // A frozen server: its kernel accepts, and it says nothing.
    let frozen = TcpListener::bind("127.0.0.1:0").unwrap();
    assert_eq!(desk.run(&ask(frozen.local_addr().unwrap().port())), Some(0));
    desk.program("ssh", "#!/bin/sh\nexit 255\n");
    assert_eq!(desk.run(&ask(port)), Some(2));
}

/// Three servers of MySQL whose commits wait for nobody, as MHA's users have them.
pub(super) fn lab() -> Lab {
    let lab = Lab::up_replicated(LabSpec { managers: 1, ..LabSpec::default() }).expect("a lab");
    let [source, replicas @ ..] = &lab.servers()[..] else { panic!("no servers") };
    source.sql("SET GLOBAL rpl_semi_sync_source_enabled = OFF").expect("nobody waits");
    for replica in replicas {
        let sql = "SET GLOBAL rpl_semi_sync_replica_enabled = OFF; STOP REPLICA IO_THREAD; \
                   CHANGE REPLICATION SOURCE TO SOURCE_HEARTBEAT_PERIOD = 0.5; \
                   START REPLICA IO_THREAD";
        replica.sql(sql).expect("nobody acknowledges");
    }
    // Who checks them while they connect is told that they do not replicate.
    let state = "SELECT SERVICE_STATE FROM performance_schema.replication_connection_status";
    for replica in replicas {
        stand::wait("the replicas to be connected", || {
            replica.sql_value(state).is_ok_and(|state| state == "ON")
        });
    }
    lab
}

/// MHA's file for the lab's servers; what it names is on the manager's host.
pub(super) fn conf(lab: &Lab, more: &str) -> PathBuf {
    let dir = lab.root().join("mha");
    fs::create_dir_all(&dir).unwrap();
    let shown = dir.display();
    let mut text = format!(
        "[server default]\nuser={ADMIN_USER}\npassword={ADMIN_PASSWORD}\n\
         repl_password={REPL_PASSWORD}\nssh_user=root\nssh_options=-i {}\nping_interval=1\n\
         manager_workdir={shown}\nmanager_log={shown}/manager.log\n{more}\n",
        lab.ssh_key().display()
    );
    for (at, server) in lab.servers().iter().enumerate() {
        text += &format!("[server{}]\nhostname={}\n", at + 1, server.ip());
    }
    let file = dir.join("app1.cnf");
    fs::write(&file, text).unwrap();
    file
}

/// Gives two servers accounts of their own for MHA, and says so in its file: another name than the others
/// have, and another password for the same name.
pub(super) fn own_accounts(lab: &Lab, conf: &Path) {
    let mut text = fs::read_to_string(conf).unwrap();
    for (at, password) in [(2, "p$w d"), (3, "another")] {
        let sql = format!(
            "SET GLOBAL super_read_only = OFF; SET sql_log_bin = 0; CREATE USER ann@'%' IDENTIFIED BY \
             '{password}'; GRANT ALL ON *.* TO ann@'%' WITH GRANT OPTION; SET GLOBAL super_read_only = ON"
        );
        lab.host(&format!("db{at}")).unwrap().sql(&sql).unwrap();
        let head = format!("[server{at}]\n");
        assert!(text.contains(&head), "{text}");
        text = text.replace(&head, &format!("{head}user=ann\npassword={password}\n"));
    }
    fs::write(conf, text).unwrap();
}

/// Runs a command of MHA's on the manager's host; its exit code and what it said.
pub(super) fn run(host: &Host, name: &str, args: &[&str]) -> (Option<i32>, String) {
    let all: Vec<&str> = [name].into_iter().chain(args.iter().copied()).collect();
    let output = host.run_within(SOON, crate::program(), &all, b"").unwrap();
    let said = said_by(&output);
    (output.status.code(), said)
}

#[test]
fn host_key_is_recorded_at_the_first_login_and_a_changed_one_needs_the_printed_command() {
    let lab = lab();
    let (manager, file) = (lab.host("m1").unwrap(), conf(&lab, ""));
    let conf = format!("--conf={}", file.display());
    let shell = |script: &str| {
        let output = manager.run("sh", &["-ec", script], &[]).unwrap();
        assert!(output.status.success(), "{output:?}");
    };
    let check = |code| {
        let (found, said) = run(&manager, "masterha_check_ssh", &[&conf]);
        assert_eq!(found, Some(code), "{said}");
        said
    };
    check(0);
    let db2 = lab.host("db2").unwrap().ip();
    shell(&format!(
        "ssh-keygen -f ~/.ssh/known_hosts -F {db2} && ssh-keygen -f ~/.ssh/known_hosts -R {db2} && \
         echo {db2} $(cat {}.pub) >>~/.ssh/known_hosts",
        lab.ssh_key().display()
    ));
    let said = check(1).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(said.contains("a different key is recorded for that host"), "{said}");

    let text = fs::read_to_string(&file).unwrap();
    let unchecked = text.replace("ssh_options=", "ssh_options=-o StrictHostKeyChecking=no ");
    fs::write(&file, unchecked).unwrap();
    check(0);
    fs::write(&file, text).unwrap();
    check(1);

    let (_, rest) = said.split_once("then run: ").unwrap();
    let (start, end) = rest.split_once(" >> ").unwrap();
    shell(&format!("{start} >> {}", end.split(' ').next().unwrap()));
    check(0);
}

#[test]
fn one_process_replaces_a_killed_master_once_and_then_refuses_for_eight_hours() {
    let lab = lab();
    let manager = lab.host("m1").unwrap();
    let conf = conf(&lab, "");
    own_accounts(&lab, &conf);
    let dir = conf.parent().unwrap().to_owned();
    let conf = format!("--conf={}", conf.display());
    let (code, said) = run(&manager, "masterha_check_repl", &[&conf]);
    assert_eq!(code, Some(0), "{said}");
    assert!(said.contains("MySQL Replication Health is OK."), "{said}");
    let args = ["masterha_manager", &conf, "--remove_dead_master_conf"];
    let log = dir.join("screen.log");
    let mut process = manager.spawn(crate::program(), &args, &[], &log).unwrap();
    let said = || {
        let read = |name| fs::read_to_string(dir.join(name)).unwrap_or_default();
        read("manager.log") + &read("screen.log")
    };
    stand::wait("the master to be watched", || said().contains("Ping(SELECT) succeeded"));
    let (code, status) = run(&manager, "masterha_check_status", &[&conf]);
    assert_eq!(code, Some(0), "{status}");
    assert!(status.contains("is running(0:PING_OK), master:10.77.1.11"), "{status}");
    lab.host("db1").unwrap().kill_mysqld().unwrap();
    let ended = process.wait(SOON).unwrap();
    assert_eq!(ended.code(), Some(0), "{}", said());
    for line in [
        "Master is down!",
        "* Phase 1: Configuration Check Phase..",
        "* Phase 5: New master cleanup phase..",
        "completed successfully.",
        "----- Failover Report -----",
        "Deleted server1 entry from",
    ] {
        assert!(said().contains(line), "{line} is not in {}", said());
    }
    let writable = stand::reached_writable(&lab);
    assert_eq!(writable.len(), 1, "{writable:?}");
    assert!(dir.join("app1.failover.complete").exists());
    assert!(!dir.join("app1.master_status.health").exists());
    // Its successor watches the new master, and says what stands against another failover.
    let mut next = manager.spawn(crate::program(), &args, &[], &log).unwrap();
    stand::wait("its successor to refuse", || said().contains("too early to do failover again"));
    stand::wait("the new master to be watched", || {
        fs::read_to_string(dir.join("app1.master_status.health"))
            .is_ok_and(|text| text.contains("PING_OK"))
    });
    lab.host(&writable[0]).unwrap().kill_mysqld().unwrap();
    assert_eq!(next.wait(SOON).unwrap().code(), Some(1), "{}", said());
    assert_eq!(stand::reached_writable(&lab), Vec::<String>::new());
}

#[test]
fn an_interrupted_switch_is_finished_and_a_lost_host_is_replaced_though_the_address_stays() {
    let lab = lab();
    let dir = lab.root().join("mha");
    let shown = dir.display();
    let conf = conf(
        &lab,
        &format!(
            "master_ip_online_change_script=sh {shown}/slow.sh\n\
             master_ip_failover_script=sh {shown}/broken.sh"
        ),
    );
    let slow = format!("case \"$*\" in *command=start*) touch {shown}/begun; sleep 2;; esac\n");
    fs::write(dir.join("slow.sh"), slow).unwrap();
    let broken = "case \"$*\" in *command=start*) echo no such interface; exit 1;; esac\n";
    fs::write(dir.join("broken.sh"), broken).unwrap();
    let (manager, db2) = (lab.host("m1").unwrap(), lab.host("db2").unwrap());
    let (conf, db2_ip) = (format!("--conf={}", conf.display()), db2.ip());
    let to = format!("--new_master_host={db2_ip}");
    let switch = ["masterha_master_switch", &conf, "--interactive=0"];
    let alive = ["--master_state=alive", "--orig_master_is_new_slave", &to];
    let (log, program) = (dir.join("screen.log"), crate::program());
    let args = [&switch[..], &alive].concat();
    let mut process = manager.spawn(program, &args, &[], &log).unwrap();
    stand::wait("the script to begin", || dir.join("begun").exists());
    process.signal(Signal::SIGINT).unwrap();
    let ended = process.wait(SOON).unwrap();
    let said = fs::read_to_string(&log).unwrap();
    assert_eq!(ended.code(), Some(0), "{said}");
    assert!(said.contains("is finished first"), "{said}");
    assert_eq!(stand::reached_writable(&lab), ["db2"]);

    db2.power_off().unwrap();
    let dead = format!("--dead_master_host={db2_ip}");
    let (code, said) = run(&manager, switch[0], &[&conf, switch[2], "--master_state=dead", &dead]);
    let told = said + &fs::read_to_string(dir.join("manager.log")).unwrap();
    assert_eq!(code, Some(10), "{told}");
    let lines =
        ["SSH is NOT reachable.", "Failed to activate master IP address", "no such interface"];
    for line in lines {
        assert!(told.contains(line), "{line} is not in {told}");
    }
    assert_eq!(stand::reached_writable(&lab).len(), 1);
}

#[test]
fn dead_slave_with_ignore_fail_does_not_hold_up_the_replacement_of_a_dead_master() {
    let lab = lab();
    let conf = conf(&lab, "");
    let text = fs::read_to_string(&conf).unwrap() + "ignore_fail=1\n";
    fs::write(&conf, text).unwrap();
    ["db3", "db1"].iter().for_each(|name| lab.host(name).unwrap().kill_mysqld().unwrap());
    let dead = format!("--dead_master_host={}", lab.host("db1").unwrap().ip());
    let conf = format!("--conf={}", conf.display());
    let switch = [&*conf, "--master_state=dead", "--interactive=0", &dead];
    let (code, said) = run(&lab.host("m1").unwrap(), "masterha_master_switch", &switch);
    assert!(matches!(code, Some(0 | 10)), "{code:?}: {said}");
    assert_eq!(stand::reached_writable(&lab), ["db2"], "{said}");
}
