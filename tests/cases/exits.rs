//! MHA's commands with servers: each exit code, each question and what each option does.

use std::{fs, path::PathBuf};

use conclave_lab::{Host, Lab, Process};

use super::{
    names::{self, Notes, said_by},
    stand::{self, SOON},
};

/// One process on the manager's host, as with MHA, and somebody who types.
struct Desk {
    lab: Lab,
    manager: Host,
    dir: PathBuf,
}

impl Desk {
    fn new() -> Self {
        let lab = names::lab();
        let manager = lab.host("m1").unwrap();
        let dir = names::conf(&lab, "").parent().unwrap().to_owned();
        Self { lab, manager, dir }
    }

    /// A command line; `db2` in it is that server's address.
    fn words(&self, line: &str) -> Vec<String> {
        let mut line = line.replace("CONF", &format!("--conf={}/app1.cnf", self.dir.display()));
        for server in self.lab.servers() {
            line = line.replace(&server.name(), &server.ip().to_string());
        }
        line.split(' ').map(str::to_owned).collect()
    }

    /// Types a command and these answers, each on a line.
    fn run(&self, line: &str, answers: &[&str]) -> (Option<i32>, String) {
        let answers = self.words(&answers.join("\n")).join(" ") + "\n";
        let program = crate::program();
        let words = self.words(line);
        let output = self.manager.run_within(SOON, program, &words, answers.as_bytes()).unwrap();
        (output.status.code(), said_by(&output))
    }

    fn expect(&self, line: &str, answers: &[&str], code: i32, words: &[&str]) {
        let (found, said) = self.run(line, answers);
        assert_eq!(found, Some(code), "{line}: {said}");
        for word in words {
            assert!(said.contains(word), "{line}: {word} is not in {said}");
        }
    }

    /// Starts a command that stays, and waits until its log has these words.
    fn start(&self, line: &str, log: &str, until: &str) -> Process {
        let (program, log) = (crate::program(), self.dir.join(log));
        let process = self.manager.spawn(program, &self.words(line), &[], &log).unwrap();
        let said = || fs::read_to_string(&log).unwrap_or_default();
        stand::wait(until, || said().contains(until));
        process
    }

    fn server(&self, name: &str) -> Host {
        self.lab.host(name).unwrap()
    }
}

const SWITCH: &str = "masterha_master_switch CONF --master_state=alive --orig_master_is_new_slave";
const DEAD: &str = "masterha_master_switch CONF --master_state=dead";

#[test]
fn operator_is_asked_before_each_switch_and_told_why_there_is_none() {
    let desk = Desk::new();
    let checks = [
        "masterha_check_ssh CONF",
        "masterha_check_repl CONF --seconds_behind_master=5",
        "masterha_master_monitor CONF --check_only --check_repl_health --log_output=/dev/stdout",
        "masterha_master_switch CONF --master_state=alive --check_only --interactive=0",
    ];
    let mut notes = Notes::default();
    for line in checks {
        let (code, said) = desk.run(line, &[]);
        assert_eq!(code, Some(0), "{line}: {said}");
        notes.add(line, &desk.lab.root().display().to_string(), &said, code);
    }
    notes.check("servers.txt");

    let start = "masterha_master_monitor CONF --check_only --log_output=/dev/stdout";
    let (health, unwell) =
        (format!("{start} --check_repl_health"), "Replication Health is NOT OK!");
    desk.server("db3").sql("STOP REPLICA SQL_THREAD").unwrap();
    desk.expect("masterha_check_repl CONF", &[], 1, &[unwell]);
    desk.expect(&health, &[], 1, &[unwell, "its applier is stopped"]);
    // A failover starts it.
    desk.expect(start, &[], 0, &["its applier is stopped"]);
    let filter = |of: &str| {
        let sql = format!(
            "STOP REPLICA SQL_THREAD; CHANGE REPLICATION FILTER REPLICATE_IGNORE_DB = ({of}); \
             START REPLICA SQL_THREAD"
        );
        desk.server("db3").sql(&sql).unwrap();
    };
    filter("toys");
    let manager = "masterha_manager CONF --log_output=/dev/stdout";
    desk.expect(manager, &[], 1, &[unwell, "has filters"]);
    let file = desk.dir.join("app1.cnf");
    let conf = fs::read_to_string(&file).unwrap();
    fs::write(&file, conf.replacen("[server1]", "check_repl_filter=0\n[server1]", 1)).unwrap();
    desk.expect(start, &[], 0, &[]);
    fs::write(&file, conf).unwrap();
    filter("");

    let begins = "Starting master switch from";
    desk.expect(SWITCH, &["no", "no"], 1, &[begins, "Continue?", "Nothing was done."]);
    let other = ["Enter new master host name: ", "is not found in"];
    desk.expect(SWITCH, &["no", "yes", "nowhere"], 1, &other);
    let asked = ["Master switch to db3(db3:3306). OK?", "Nothing was done."];
    let asked = asked.map(|text| desk.words(text).join(" "));
    desk.expect(SWITCH, &["no", "yes", "db3", "no"], 1, &[&asked[0], &asked[1]]);
    assert_eq!(stand::reached_writable(&desk.lab), ["db1"]);
    let limits = "--running_updates_limit=5 --seconds_behind_master=9 --skip_lock_all_tables \
                  --flush_tables=0";
    let done = ["New master decided manually is", "completed successfully."];
    desk.expect(&format!("{SWITCH} {limits}"), &["no", "yes", "db3", "yes"], 0, &done);
    assert_eq!(stand::reached_writable(&desk.lab), ["db3"]);

    let unasked = format!("{DEAD} --interactive=0 --log_output=/dev/stdout --dead_master_host");
    desk.expect(&format!("{unasked}=db2"), &[], 1, &["does not match with specified dead master"]);
    desk.expect(&format!("{unasked}=db3"), &[], 1, &["is not dead"]);

    let monitor = "masterha_master_monitor CONF --log_output=/dev/stdout";
    let watched = "Ping(SELECT) succeeded";
    let alone = format!("{monitor} --interactive=0 --monitor_only");
    let mut process = desk.start(&alone, "monitor.log", watched);
    desk.server("db3").kill_mysqld().unwrap();
    assert_eq!(process.wait(SOON).unwrap().code(), Some(20));
    let asked = "Master is not currently alive. Proceed? (yes/NO): ";
    desk.expect(monitor, &["no"], 1, &[asked]);
    desk.expect(monitor, &["yes"], 20, &[asked, "is dead!", "IP Address: "]);

    let dead = format!(
        "{DEAD} --dead_master_host=db3 --dead_master_ip=db3 --dead_master_port=3306 \
         --ssh_reachable=2 --skip_save_master_binlog --skip_change_master \
         --wait_until_gtid_in_sync=1 --ignore_binlog_server_error --remove_dead_master_conf"
    );
    desk.expect(&dead, &["no"], 1, &["is dead. Proceed? (yes/NO): ", "Nothing was done."]);
    let answers = ["yes", "no", "yes", "db2", "yes"];
    desk.expect(&dead, &answers, 0, &["completed successfully.", "Deleted server3 entry from"]);
    assert_eq!(stand::reached_writable(&desk.lab), ["db2"]);

    desk.server("db2").kill_mysqld().unwrap();
    let again = format!("{unasked}=db2");
    let waits = format!("{again} --wait_on_failover_error=1");
    desk.expect(&waits, &[], 1, &["too early to do failover again", "Waiting for 1 seconds"]);
    desk.expect(&format!("{again} --last_failover_minute=0"), &[], 0, &["completed successfully."]);
    assert_eq!(stand::reached_writable(&desk.lab), ["db1"]);
}

#[test]
fn manager_that_may_start_without_a_server_ends_with_ten() {
    let desk = Desk::new();
    let conf = desk.dir.join("app1.cnf");
    let text = fs::read_to_string(&conf).unwrap() + "ignore_fail=1\n";
    // A name that leads nowhere is only shown: ip is connected to.
    let db1 = desk.lab.host("db1").unwrap().ip();
    let text =
        text.replace(&format!("hostname={db1}\n"), &format!("hostname=alpha.invalid\nip={db1}\n"));
    let text = text.replace("ping_interval=1\n", "ping_interval=1\nping_type=insert\n");
    // The account's lines stand in the file for all applications.
    let (head, rest) = text.split_once("password=").unwrap();
    let (password, rest) = rest.split_once('\n').unwrap();
    fs::write(&conf, format!("{head}{rest}")).unwrap();
    let global = desk.dir.join("all.cnf");
    fs::write(&global, format!("[server default]\npassword={password}\n")).unwrap();
    let manager = format!("masterha_manager CONF --global_conf={}", global.display());
    desk.server("db3").kill_mysqld().unwrap();

    let refused = "is dead, but must be alive!";
    let waits = format!("{manager} --wait_on_monitor_error=600 --log_output=/dev/stdout");
    let mut process = desk.start(&waits, "error.log", refused);
    stand::wait("the error to be shown", || {
        desk.run("masterha_check_status CONF", &[]).0 == Some(31)
    });
    desk.expect("masterha_stop CONF", &[], 0, &["Stopped app1 successfully."]);
    assert_eq!(process.wait(SOON).unwrap().code(), Some(1));

    let starts =
        format!("{manager} --ignore_fail_on_start --ignore_last_failover --log_output=/dev/stdout");
    let mut process = desk.start(&starts, "manager.log", "Ping(INSERT) succeeded");
    desk.server("db1").kill_mysqld().unwrap();
    assert_eq!(process.wait(SOON).unwrap().code(), Some(10));
    let said = fs::read_to_string(desk.dir.join("manager.log")).unwrap();
    let shown = format!("Master alpha.invalid({db1}:3306) is not reachable!");
    for words in [&shown, "time(s)..", "SSH is reachable."] {
        assert!(said.contains(words), "{words} is not in {said}");
    }
    assert_eq!(stand::reached_writable(&desk.lab), ["db2"]);
}

#[test]
fn each_mistake_is_named_and_changes_nothing() {
    let desk = Desk::new();
    let file = desk.dir.join("app1.cnf");
    let conf = fs::read_to_string(&file).unwrap();
    let unasked = format!("{SWITCH} --interactive=0");
    let check = "masterha_check_repl CONF";
    let manager = "masterha_manager CONF --log_output=/dev/stdout";

    fs::write(&file, format!("{conf}no_master=1\n")).unwrap();
    let to = format!("{unasked} --new_master_host");
    desk.expect(&format!("{to}=db1"), &[], 1, &["Nothing was done."]);
    desk.expect(&format!("{to}=db3"), &[], 1, &["Nothing was done."]);
    for script in ["/nowhere/vip.sh", "/etc/hostname"] {
        let line = format!("master_ip_failover_script={script}\n\n[server1]");
        fs::write(&file, conf.replacen("[server1]", &line, 1)).unwrap();
        let words = ["Failed to get master_ip_failover_script status!"];
        desk.expect(manager, &[], 1, &words);
        desk.expect(check, &[], 1, &["NOT OK!"]);
    }
    fs::write(&file, &conf).unwrap();

    let [db1, db3] = ["db1", "db3"].map(|name| desk.server(name));
    let shell = |line| assert!(db1.run("sh", &["-c", line], &[]).unwrap().status.success());
    shell("mv /srv/data/binlog.index /srv/away");
    let (_, said) = desk.run(check, &[]);
    assert!(said.contains("no index file"), "a log that could not be rescued is told of: {said}");
    shell("mv /srv/away /srv/data/binlog.index");
    let refused = |words: &[&str]| {
        for line in [manager, &unasked] {
            desk.expect(
                line,
                &[],
                1,
                &[&["MySQL master is not correctly configured"], words].concat(),
            );
        }
        desk.expect(check, &[], 1, &["NOT OK!"]);
    };
    db3.sql("STOP REPLICA; CHANGE REPLICATION SOURCE TO SOURCE_HOST='10.77.9.9'; START REPLICA")
        .unwrap();
    refused(&["10.77.9.9"]);
    db3.sql("STOP REPLICA; RESET REPLICA ALL; SET GLOBAL read_only = OFF").unwrap();
    refused(&["10.77.3.11(10.77.3.11:3306) is neither the master nor a slave"]);
    desk.lab.replicate("db1").unwrap();
    db1.sql("SET GLOBAL super_read_only = ON").unwrap();
    refused(&["no server is writable"]);
    db1.sql("SET GLOBAL read_only = OFF").unwrap();
    desk.expect(&format!("{unasked} --check_only"), &[], 0, &["would work"]);
    assert_eq!(stand::reached_writable(&desk.lab), ["db1"]);
}

#[test]
fn switch_whose_process_was_killed_is_finished_by_the_next_one() {
    let desk = Desk::new();
    let (conf, begun) = (desk.dir.join("app1.cnf"), desk.dir.join("begun"));
    let script = desk.dir.join("slow.sh");
    let slow =
        format!("case \"$*\" in *command=start*) touch {}; sleep 2;; esac\n", begun.display());
    fs::write(&script, slow).unwrap();
    let text = fs::read_to_string(&conf).unwrap();
    let hook = format!("master_ip_online_change_script=sh {}\n\n[server1]", script.display());
    fs::write(&conf, text.replacen("[server1]", &hook, 1)).unwrap();

    let switch = format!("{SWITCH} --interactive=0 --new_master_host=db2");
    let mut process = desk.start(&switch, "killed.log", "Starting online master switch..");
    stand::wait("the script to begin", || begun.exists());
    process.kill().unwrap();
    let next = "masterha_manager CONF --log_output=/dev/stdout";
    let mut next = desk.start(next, "next.log", "this one goes on with it");
    stand::wait("the switch to end", || stand::reached_writable(&desk.lab) == ["db2"]);
    stand::wait("the new master to be watched", || {
        desk.run("masterha_check_status CONF", &[]).0 == Some(0)
    });
    desk.expect("masterha_check_status CONF --workdir=/run", &[], 2, &["NOT_RUNNING"]);
    desk.expect("masterha_stop CONF", &[], 0, &["Stopped app1 successfully."]);
    assert_eq!(next.wait(SOON).unwrap().code(), Some(1));
}

#[test]
fn every_option_of_mhas_commands_is_played_by_a_case() {
    let root = env!("CARGO_MANIFEST_DIR");
    let cases = fs::read_dir(format!("{root}/tests/cases")).unwrap();
    let cases = cases.filter_map(|entry| fs::read_to_string(entry.unwrap().path()).ok());
    let cases = cases.collect::<String>();
    let help = fs::read_to_string(format!("{root}/tests/golden/compat/help.txt")).unwrap();
    let options = help.lines().filter_map(|line| line.strip_prefix("  --"));
    let options = options.filter_map(|line| line.split(['=', ' ']).next());
    let idle: Vec<&str> = options.filter(|name| !cases.contains(&format!("--{name}"))).collect();
    assert_eq!(idle, [""; 0]);
}
