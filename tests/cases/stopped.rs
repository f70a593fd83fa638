//! A leader that is stopped with SIGSTOP inside a step, and goes on when all is over, changes nothing:
//! every kind of step there is, on real servers.
//!
//! What a manager did is read from what servers and hosts write down themselves: the statements of all
//! sessions, and the commands that a turnstile let through. So nothing has to stand still meanwhile.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    io::{Read, Seek, SeekFrom},
    net::Ipv4Addr,
    thread::sleep,
    time::{Duration, Instant},
};

use conclave_lab::{
    Group, GroupSpec, History, Host, Lab, LabSpec, Process, REPL_PASSWORD, Session, Signal,
    lost_acked, sweep,
};
use serde_json::Value;

use super::stand::{self, SOON};

/// So late is each packet of a manager, either way: agreeing on a step's beginning and on its end takes
/// 20 ms each, and so the leader is stopped between the two.
const DELAY_MS: u64 = 5;

/// How long after the beginning of a step its leader is stopped, in turns: while it locks the server
/// and the beginning is being agreed on, or when it acts.
const MOMENTS: [Duration; 3] =
    [Duration::ZERO, Duration::from_millis(15), Duration::from_millis(30)];

/// A step that was over before its leader stood still is played again, so often.
const TRIES: usize = 5;

/// How long a leader that goes on is watched once it follows another one.
const WATCHED: Duration = Duration::from_millis(500);

/// Applies what can be set of what is missing.
const HARDEN: [&str; 4] = ["cluster", "harden", "app1", "--apply"];

/// The managers quarantine a replica whose channel a person has removed only after this command.
const UNDRAIN: [&str; 3] = ["undrain", "app1", "db3"];

/// What changes a server, by words that no look of a manager has in it.
const CHANGES: [&str; 13] = [
    "SET GLOBAL ",
    "SET PERSIST ",
    "START REPLICA",
    "STOP REPLICA",
    "CHANGE REPLICATION",
    "RESET REPLICA",
    "ALTER USER",
    "CREATE USER",
    "INSERT INTO",
    "REPLACE INTO",
    "CREATE TABLE",
    "CLONE INSTANCE",
    "KILL ",
];

/// These statements test a privilege. The server rejects their value or their channel, so they change nothing.
const REHEARSALS: [&str; 2] = [
    "SET GLOBAL read_only = 'rehearsal'",
    "CHANGE REPLICATION FILTER REPLICATE_DO_DB = () FOR CHANNEL 'conclave_rehearsal'",
];

/// What makes a step necessary, until its leader is stopped.
#[derive(Default)]
struct Cause {
    /// Somebody who asked for it. He asks again if he was refused, as on a machine that stalled.
    asked: Option<Process>,
    /// Sessions that stand in the way of something.
    _held: Vec<Session>,
    /// A command that is not given again when it ends.
    _command: Option<Process>,
}

type MakeCause<'a> = fn(&Rounds<'a>) -> Cause;

/// A step as its leader's log has it.
#[derive(Clone, Debug)]
struct Begun {
    manager: String,
    /// How the line of its end begins.
    end: String,
}

struct Rounds<'a> {
    lab: &'a Lab,
    group: Group<'a>,
    stops: usize,
    /// A leader stands still for so long at least.
    least: Duration,
    /// Somebody goes on applying what `harden` shows until all is well.
    is_hardened: bool,
}

fn lab() -> Lab {
    let my_cnf = ["general_log=ON", "general_log_file=/srv/general.log"].map(str::to_owned);
    let spec = LabSpec { my_cnf: my_cnf.into(), performance_schema: true, ..LabSpec::default() };
    Lab::up_replicated(spec).expect("bring the lab up")
}

impl<'a> Rounds<'a> {
    fn new(lab: &'a Lab, mode: &str, policy: &[&str]) -> Self {
        let mut policy: Vec<String> = policy.iter().map(|line| (*line).to_owned()).collect();
        policy.push("last_failover_minutes = 0".into());
        let spec = GroupSpec { mode: mode.into(), policy, ..stand::spec() };
        let group = Group::start_all(lab, spec).expect("start the group");
        for manager in group.names() {
            lab.delay(&manager, DELAY_MS).expect("delay a manager");
        }
        Self { lab, group, stops: 0, least: Duration::ZERO, is_hardened: false }
    }

    fn host(&self, name: &str) -> Host {
        self.lab.host(name).expect("a host")
    }

    fn cluster(&self, managers: &[String]) -> Value {
        let status = self.group.status_of(managers).unwrap_or_default();
        status["clusters"][0].clone()
    }

    fn primary(&self) -> String {
        let cluster = self.cluster(&self.group.names());
        cluster["primary"].as_str().expect("a primary").to_owned()
    }

    /// The other servers, in the order of their names.
    fn replicas(&self) -> [String; 2] {
        let primary = self.primary();
        let names = self.lab.servers().into_iter().map(|host| host.name());
        let names: Vec<String> = names.filter(|name| *name != primary).collect();
        names.try_into().expect("two replicas")
    }

    /// Applies the cluster's definition with a change.
    fn apply(&self, top: &str, change: impl Fn(String) -> String) {
        let file = self.group.write_cluster(top, &[]).expect("write the definition");
        let text = fs::read_to_string(&file).expect("read it");
        fs::write(&file, change(text)).expect("write it again");
        self.group.expect("m1", &["cluster", "apply", &file.display().to_string()]).expect("apply");
    }

    /// Somebody asks the managers for something and waits for its end.
    fn ask(&self, args: &[&str]) -> Cause {
        let leader = self.group.leader().expect("a status");
        let mut names = self.group.names().into_iter();
        let other = names.find(|name| Some(name) != leader.as_ref()).expect("a follower");
        Cause { asked: Some(self.group.start_cli(&other, args).expect("ask")), ..Cause::default() }
    }

    /// Waits until all is well, or a quarantined server is all that is wrong; by what these say.
    fn settle(&self, managers: &[String]) -> Value {
        let mut cluster = Value::Null;
        let mut await_cluster = |what: &str, is_so: &dyn Fn(&Value) -> bool| {
            stand::wait(what, || {
                cluster = self.cluster(managers);
                is_so(&cluster)
            });
        };
        for server in self.lab.servers() {
            if server.mysqld_pid().expect("ask its host").is_some() {
                server.cont_mysqld().expect("let it go on");
            }
        }
        await_cluster("the end of the attempt", &|cluster| cluster["attempt"].is_null());
        self.lab.heal().expect("heal the network");
        await_cluster("all to be well", &|cluster| {
            // One that is being rebuilt or fenced may stop meanwhile.
            for server in self.lab.servers() {
                if server.mysqld_pid().expect("ask its host").is_none()
                    && let Err(ended) = server.start_mysqld()
                {
                    println!("it is started again: {ended}");
                }
            }
            if stand::problems(cluster).contains(&"problem.set_aside".into()) {
                self.group.cli(&managers[0], &UNDRAIN).expect("ask a manager");
            }
            if self.is_hardened && !conclave_lab::group::is_healthy(cluster) {
                self.group.cli(&managers[0], &HARDEN).expect("ask a manager");
            }
            conclave_lab::group::is_healthy(cluster) || is_quarantine_all(cluster)
        });
        cluster
    }

    /// Stops the leader inside a step with this goal, which the cause makes necessary, until the others
    /// have brought all to its end. Whatever it still had in hand must not change anything then.
    fn stop_in(&mut self, goal: &str, cause: impl Fn(&Self) -> Cause) {
        let is_played = |rounds: &mut Self| rounds.is_played(goal, &cause);
        let tries = (0..TRIES).position(|_| is_played(self));
        let Some(again) = tries else { conclave_lab::late(&format!("stopping in {goal}"), SOON) };
        println!("{goal}: stopped and gone on, after {again} vain tries");
    }

    /// [`Rounds::stop_in`] some of these steps.
    fn stop_in_some(&mut self, few: usize, steps: &[(&str, MakeCause<'a>)]) {
        for (goal, cause) in sweep::some_of(few, steps) {
            self.stop_in(goal, cause);
        }
    }

    fn is_played(&mut self, goal: &str, cause: &impl Fn(&Self) -> Cause) -> bool {
        let all = self.group.names();
        self.settle(&all);
        // Nothing is under way when a primary is killed, so nothing extra is left on its disk.
        let written = stand::writer(self.lab).stop().expect("stop the client");
        let ends = self.log_ends();
        let mut kept = cause(self);
        let mut begun = None;
        stand::wait_quickly(goal, || {
            begun = self.begun(&ends, goal);
            let is_refused = kept.asked.as_mut().is_some_and(|asked| !asked.is_running());
            if begun.is_none() && is_refused {
                drop(std::mem::take(&mut kept));
                kept = cause(self);
            }
            begun.is_some()
        });
        let Begun { manager, end } = begun.expect("it has begun");
        sleep(MOMENTS[self.stops % MOMENTS.len()]);
        self.stop(&manager);
        drop(kept);
        if self.log_since(&manager, ends[&manager]).contains(&end) {
            self.group.manager(&manager).unwrap().signal(Signal::SIGCONT).unwrap();
            return false;
        }
        self.stops += 1;
        let stopped = Instant::now();
        let others: Vec<String> = all.into_iter().filter(|name| *name != manager).collect();
        stand::wait("another leader", || {
            let leader =
                self.group.status_of(&others).unwrap_or_default()["group"]["leader"].as_u64();
            leader.is_some_and(|id| format!("m{id}") != manager)
        });
        self.settle(&others);
        sleep(self.least.saturating_sub(stopped.elapsed()));
        let (terms, before) = (self.terms(&manager), self.changes(&manager));
        self.group.manager(&manager).unwrap().signal(Signal::SIGCONT).unwrap();
        stand::wait("the stopped leader to follow", || {
            let status = self.group.status_of(&others).unwrap_or_default();
            stand::is_caught_up(&status, &manager)
        });
        sleep(WATCHED);
        if self.terms(&manager) != terms {
            return false; // it leads again, and rightly acts
        }
        assert_eq!(self.changes(&manager), before, "{goal}: {manager} changed something");
        self.nothing_lost(&written);
        true
    }

    fn nothing_lost(&self, written: &History) {
        let primary = self.primary();
        let lost = lost_acked(written, &self.host(&primary)).expect("read the rows");
        assert!(lost.is_empty(), "{lost:?} are not on {primary}");
        assert_eq!(stand::writable(self.lab), [&*primary]);
    }

    /// Stops a manager's process and waits until it stands still.
    fn stop(&mut self, manager: &str) {
        let process = self.group.manager(manager).unwrap();
        process.signal(Signal::SIGSTOP).unwrap();
        let stat = format!("/proc/{}/stat", process.pid());
        stand::wait_quickly("it to stand still", || {
            fs::read_to_string(&stat).unwrap().rsplit(") ").next().unwrap().starts_with('T')
        });
    }

    fn log_ends(&self) -> BTreeMap<String, u64> {
        let size = |name: &String| fs::metadata(self.group.log(name)).unwrap().len();
        self.group.names().into_iter().map(|name| (name.clone(), size(&name))).collect()
    }

    fn log_since(&self, manager: &str, from: u64) -> String {
        let mut file = fs::File::open(self.group.log(manager)).unwrap();
        file.seek(SeekFrom::Start(from)).unwrap();
        let mut text = Vec::new();
        file.read_to_end(&mut text).unwrap();
        String::from_utf8_lossy(&text).into_owned()
    }

    /// The first step with this goal that some manager began after these places of the logs.
    fn begun(&self, ends: &BTreeMap<String, u64>, goal: &str) -> Option<Begun> {
        ends.iter().find_map(|(manager, from)| {
            let log = self.log_since(manager, *from);
            let shows = format!("goal=\"{goal}\"");
            let line = log.lines().find(|it| it.contains("step begins") && it.contains(&shows))?;
            let step = line.split(" step=").nth(1)?.split(' ').next()?;
            Some(Begun { manager: manager.clone(), end: format!(" step {step} {goal} on ") })
        })
    }

    fn await_step(&self, ends: &BTreeMap<String, u64>, goal: &str) {
        stand::wait_quickly(goal, || self.begun(ends, goal).is_some());
    }

    /// The terms in which a manager led.
    fn terms(&self, manager: &str) -> BTreeSet<u64> {
        let log = self.log_since(manager, 0);
        let led = log
            .lines()
            .filter_map(|line| line.split("this manager is now the leader term=").nth(1));
        led.filter_map(|term| term.split_whitespace().next()?.parse().ok()).collect()
    }

    /// All that a manager ever changed on servers and their hosts.
    fn changes(&self, manager: &str) -> Vec<String> {
        let (from, terms) = (self.host(manager).ip(), self.terms(manager));
        let servers = self.lab.servers();
        let of = |host: &Host| [statements(host, from), commands(host, &terms)].concat();
        servers.iter().flat_map(of).collect()
    }

    /// The others were seen to change servers and hosts: what a stale leader had done would have been
    /// seen, too.
    fn end(self) {
        let names = self.group.names();
        // A short case may end before the reader VIP is placed, which is its only command on a host.
        for kind in [STATEMENT, COMMAND] {
            stand::wait(&format!("a {kind} to be seen"), || {
                names.iter().flat_map(|name| self.changes(name)).any(|it| it.contains(kind))
            });
        }
    }
}

const STATEMENT: &str = "statement";
const COMMAND: &str = "command";

/// A server that is quarantined and has been dealt with, beside a primary and a replica that are well.
fn is_quarantine_all(cluster: &Value) -> bool {
    let servers = cluster["servers"].as_array().map(Vec::as_slice).unwrap_or_default();
    let is_dealt_with = |server: &Value| match server["role"].as_str() {
        Some("quarantined") => {
            server["extra"]["saved"].is_object()
                && server["extra"]["gtids"]["set"] == server["errant"]["set"]
                && server["read_only"] == true
        }
        Some("primary") => server["is_writable"] == true,
        Some("replica") => server["missing"]["count"] == 0,
        Some(_) | None => false,
    };
    let has_repairs = cluster["chores"].as_array().is_none_or(|repairs| !repairs.is_empty());
    cluster["attempt"].is_null() && !has_repairs && servers.iter().all(is_dealt_with)
}

/// What sessions from an address changed, by the server's own log of all statements.
fn statements(host: &Host, from: Ipv4Addr) -> Vec<String> {
    let log = fs::read(host.srv().join("general.log")).expect("read the general log");
    let (login, mut own, mut found) = (format!("@{from} on "), BTreeSet::new(), Vec::new());
    for line in String::from_utf8_lossy(&log).lines() {
        let mut parts = line.splitn(3, '\t').skip(1);
        let (Some(who), Some(what)) = (parts.next(), parts.next()) else { continue };
        let Some((session, command)) = who.trim().split_once(' ') else { continue };
        if command == "Connect" {
            match what.contains(&login) {
                true => own.insert(session.to_owned()),
                false => own.remove(session),
            };
        } else if own.contains(session)
            // It may end its own sessions: what came too late on one must not go on.
            && !what.strip_prefix("KILL ").is_some_and(|id| own.contains(id))
            // The server works out whether there is something to end, and for whom; the end has a line of
            // its own.
            && !what.starts_with("SET @kill = ")
            && !REHEARSALS.contains(&what)
            && CHANGES.iter().any(|change| what.contains(change))
        {
            found.push(format!("{STATEMENT} on {}: {what}", host.name()));
        }
    }
    found
}

/// The commands of these terms that the host's turnstile let through.
fn commands(host: &Host, terms: &BTreeSet<u64>) -> Vec<String> {
    let log = host.run("cat", &["/var/lib/conclave/turnstile.app1.log"], b"").expect("read it");
    let log = String::from_utf8_lossy(&log.stdout).into_owned();
    let term = |line: &str| line.split(' ').nth(1)?.split(':').nth(1)?.parse::<u64>().ok();
    let is_refused = |line: &str| line.ends_with(": refused") || line.ends_with(": late");
    let passed = log.lines().filter(|line| !is_refused(line));
    let own = passed.filter(|line| term(line).is_some_and(|term| terms.contains(&term)));
    own.map(|line| format!("{COMMAND} on {}: {line}", host.name())).collect()
}

/// The primary's mysqld dies.
fn death(rounds: &Rounds<'_>) -> Cause {
    rounds.host(&rounds.primary()).kill_mysqld().unwrap();
    Cause::default()
}

#[test]
fn leader_stopped_in_any_step_of_a_failover_changes_nothing_when_it_goes_on() {
    let lab = lab();
    let mut rounds = Rounds::new(&lab, "quorum", &[]);
    rounds.stop_in_some(1, &[("stop_receiver", death), ("fence", death), ("detach", death)]);
    rounds.end();
}

#[test]
fn leader_stopped_in_any_step_of_a_promotion_changes_nothing_when_it_goes_on() {
    let lab = lab();
    let mut rounds = Rounds::new(&lab, "quorum", &[]);
    rounds.stop_in_some(1, &[("follow", death), ("open_for_writes", death), ("take_vip", death)]);
    rounds.end();
}

#[test]
#[ignore = "takes four minutes"]
fn leader_stopped_for_a_minute_changes_nothing_when_it_goes_on() {
    let lab = lab();
    let mut rounds = Rounds::new(&lab, "quorum", &[]);
    rounds.least = Duration::from_secs(60);
    for goal in ["stop_receiver", "open_for_writes", "take_vip"] {
        rounds.stop_in(goal, death);
    }
    rounds.end();
}

#[test]
fn leader_stopped_in_any_step_of_a_switchover_changes_nothing_when_it_goes_on() {
    let lab = lab();
    let mut rounds = Rounds::new(&lab, "quorum", &[]);
    super::hooks::script(&rounds.group, "note", "sleep 0.2");
    rounds.apply("", |text| text + "[[hook]]\nname = \"note\"\non = [\"opened\"]\n");
    let goals = ["level", "close_for_writes", "cut_clients", "drop_vips", "hook"];
    for goal in sweep::some_of(2, goals) {
        rounds.stop_in(goal, |rounds| {
            rounds.ask(&["switchover", "app1", "--yes", "--deadline", "30s"])
        });
    }
    rounds.end();
}

/// A switchover that has closed the primary, and whose candidate does not get the last write applied.
fn undone_switchover(rounds: &Rounds<'_>) -> Cause {
    let (primary, [candidate, _]) = (rounds.host(&rounds.primary()), rounds.replicas());
    let mut held = rounds.host(&candidate).session().unwrap();
    held.sql(SOON, "LOCK TABLES app.w READ").unwrap();
    let ends = rounds.log_ends();
    let (mut last, id) = (primary.session().unwrap(), stand::now());
    let asked = rounds.ask(&["switchover", "app1", "--yes", "--to", &candidate]).asked;
    rounds.await_step(&ends, "close_for_writes");
    // So little is lacking that writes are ended all the same. If they have ended, the switchover works,
    // and another one is asked for.
    let _ = last.sql(SOON, &format!("INSERT INTO app.w (id, v) VALUES ({id}, 'last')"));
    Cause { asked, _held: vec![held], ..Cause::default() }
}

#[test]
fn leader_stopped_in_any_step_of_an_undo_changes_nothing_when_it_goes_on() {
    let lab = lab();
    let mut rounds = Rounds::new(&lab, "quorum", &[]);
    for goal in sweep::some_of(1, ["reopen", "resume_receiver", "wake"]) {
        rounds.stop_in(goal, undone_switchover);
    }
    rounds.end();
}

/// The primary dies, and the server that is to replace it lacks what the other one has.
fn candidate_behind(rounds: &Rounds<'_>) -> Cause {
    let (primary, [candidate, donor]) = (rounds.primary(), rounds.replicas());
    rounds.apply("", |text| {
        let name = format!("name = \"{candidate}\"\n");
        text.replace(&name, &format!("{name}promotion = \"prefer\"\n"))
    });
    rounds.lab.split(&primary, &candidate).unwrap();
    let primary = rounds.host(&primary);
    let id = stand::now();
    primary.sql(&format!("INSERT INTO app.w (id, v) VALUES ({id}, 'not there')")).unwrap();
    let executed = primary.sql_value("SELECT @@global.gtid_executed").unwrap();
    let wait = format!("SELECT WAIT_FOR_EXECUTED_GTID_SET('{executed}', 60)");
    assert_eq!(rounds.host(&donor).sql_within(SOON * 2, &wait).unwrap(), [["0"]]);
    // A receiver whose connect gets no answer stops too slowly, and the failover goes on without its replica. So the network
    // heals after the crash. The old connection must be closed by then, or the primary's kernel would deliver the row.
    let state = "SELECT SERVICE_STATE FROM performance_schema.replication_connection_status";
    stand::wait("the receiver to reconnect", || {
        rounds.host(&candidate).sql_value(state).unwrap() == "CONNECTING"
    });
    let cause = death(rounds);
    rounds.lab.heal().unwrap();
    cause
}

/// The primary dies with rows that nobody else has.
fn tail(rounds: &Rounds<'_>) -> Cause {
    let primary = rounds.primary();
    rounds.replicas().iter().for_each(|replica| rounds.lab.split(&primary, replica).unwrap());
    let id = stand::now();
    let insert = format!("INSERT INTO app.w (id, v) VALUES ({id}, 'only here')");
    rounds.host(&primary).sql(&insert).unwrap();
    death(rounds)
}

#[test]
fn leader_stopped_while_the_candidate_recovers_changes_nothing_when_it_goes_on() {
    let lab = lab();
    lab.host("db1").unwrap().sql("SET GLOBAL rpl_semi_sync_source_enabled = OFF").unwrap();
    let mut rounds = Rounds::new(&lab, "fenced", &[]);
    rounds.stop_in_some(1, &[("read_log", tail), ("rescue", tail)]);
    rounds.stop_in_some(1, &[("catch_up", candidate_behind), ("apply", candidate_behind)]);
    rounds.end();
}

/// Somebody writes to db3, which neither replicates nor is read-only then.
fn written_by_hand(rounds: &Rounds<'_>) -> Cause {
    let id = stand::now();
    // The managers would leave a replica alone whose threads were only stopped.
    // The reset comes last. A read-only server without a source gets the step `follow`, which also
    // makes the server read-only, so `make_read_only` would never begin.
    let write = format!(
        "STOP REPLICA; SET GLOBAL read_only = OFF; \
         INSERT INTO app.w (id, v) VALUES ({id}, 'by hand'); RESET REPLICA ALL"
    );
    rounds.host("db3").sql(&write).unwrap();
    Cause::default()
}

/// [`written_by_hand`], after which the operator returns db3 to the managers.
fn written_and_returned(rounds: &Rounds<'_>) -> Cause {
    let is_member = stand::role(&rounds.cluster(&rounds.group.names()), "db3") != "quarantined";
    written_by_hand(rounds);
    if !is_member {
        return Cause::default();
    }
    stand::wait_problem(&rounds.group, "problem.set_aside");
    // The managers may examine the server before the command has ended.
    Cause { _command: rounds.ask(&UNDRAIN).asked, ..Cause::default() }
}

/// db3, which is quarantined, is made new.
fn rejoin(rounds: &Rounds<'_>) -> Cause {
    rounds.ask(&["rejoin", "app1", "db3", "--discard-all", "--yes"])
}

/// In the host's own mount namespace, for want of a service manager: whoever plays a round starts what
/// does not run.
fn stand_in_for_systemctl(host: &Host) {
    let stand_in = "mount -t tmpfs tmpfs /usr/local/sbin && cd /usr/local/sbin && \
                    printf '#!/bin/sh\\necho active\\necho Id=mysql.service\\n' >systemctl && chmod 755 systemctl";
    let output = host.run("sh", &["-c", stand_in], b"").unwrap();
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn leader_stopped_while_a_server_is_readmitted_changes_nothing_when_it_goes_on() {
    let lab = lab();
    let mut rounds = Rounds::new(&lab, "quorum", &[]);
    rounds.apply("", |text| {
        text.replace("name = \"db3\"\n", "name = \"db3\"\nservice = \"mysql\"\n")
    });
    stand_in_for_systemctl(&lab.host("db3").unwrap());
    for goal in sweep::some_of(1, ["make_read_only", "examine", "save_extra"]) {
        let is_first_step = goal == "make_read_only";
        rounds.stop_in(goal, if is_first_step { written_by_hand } else { written_and_returned });
    }
    rounds.stop_in("start_server", |rounds| {
        if stand::role(&rounds.cluster(&rounds.group.names()), "db3") != "quarantined" {
            let _returned = written_and_returned(rounds);
            rounds.settle(&rounds.group.names());
        }
        rejoin(rounds)
    });
    lab.host("db3").unwrap().restart_after(Some(Duration::from_millis(500))).unwrap();
    rounds.stop_in("rebuild", |rounds| {
        let _returned = written_and_returned(rounds);
        stand::examined(&rounds.group, "db3");
        rounds.settle(&rounds.group.names());
        rejoin(rounds)
    });
    rounds.end();
}

fn dead_acker(rounds: &Rounds<'_>) -> Cause {
    rounds.host("db3").kill_mysqld().unwrap();
    Cause::default()
}

fn returning_acker(rounds: &Rounds<'_>) -> Cause {
    dead_acker(rounds);
    stand::wait_problem(&rounds.group, "problem.acker_dropped");
    rounds.host("db3").start_mysqld().unwrap();
    Cause::default()
}

fn careless_settings(rounds: &Rounds<'_>) -> Cause {
    let careless = "SET GLOBAL sync_binlog = 100; RESET PERSIST";
    rounds.host(&rounds.primary()).sql(careless).unwrap();
    stand::wait_problem(&rounds.group, "problem.requirement");
    rounds.ask(&HARDEN)
}

#[test]
fn leader_stopped_while_it_minds_the_ackers_changes_nothing_when_it_goes_on() {
    let lab = lab();
    let policy = ["dead_acker = \"drop\"", "dead_acker_ms = 2000"];
    let mut rounds = Rounds::new(&lab, "quorum", &policy);
    rounds.stop_in("arm", |rounds| {
        let acks = rounds.cluster(&rounds.group.names())["acks"].as_u64().unwrap();
        rounds.apply(&format!("acks = {}", 3 - acks), |text| text);
        Cause::default()
    });
    rounds.apply("acks = 1", |text| text);
    rounds.stop_in_some(
        1,
        &[("lock_out", dead_acker), ("let_in", returning_acker), ("harden", careless_settings)],
    );
    rounds.end();
}

/// db2 logs in with the account of db1, and has none of its own.
fn shared_account(rounds: &Rounds<'_>) -> Cause {
    let link = format!(
        "STOP REPLICA IO_THREAD; CHANGE REPLICATION SOURCE TO SOURCE_USER = 'repl_db1', \
         SOURCE_PASSWORD = '{REPL_PASSWORD}'; START REPLICA IO_THREAD"
    );
    rounds.host("db2").sql(&link).unwrap();
    rounds.host("db1").sql("DROP USER IF EXISTS repl_db2@'%'").unwrap();
    rounds.apply("", |text| text.replace("repl_db2", "repl_db1"));
    stand::wait_problem(&rounds.group, "problem.requirement");
    rounds.ask(&HARDEN)
}

#[test]
fn leader_stopped_while_it_gives_a_server_its_own_account_changes_nothing_when_it_goes_on() {
    let lab = lab();
    let mut rounds = Rounds::new(&lab, "quorum", &[]);
    rounds.is_hardened = true;
    for goal in ["task", "relink"] {
        rounds.stop_in(goal, shared_account);
    }
    rounds.end();
}

/// The primary dies and is fenced, and nobody can replace it: no replica gets the last write applied.
fn fenced_in_vain(rounds: &Rounds<'_>) -> Cause {
    let hold = |replica: &String| {
        let mut held = rounds.host(replica).session().unwrap();
        held.sql(SOON, "LOCK TABLES app.w READ").unwrap();
        held
    };
    let held = rounds.replicas().iter().map(hold).collect();
    let insert = format!("INSERT INTO app.w (id, v) VALUES ({}, 'last')", stand::now());
    rounds.host(&rounds.primary()).sql(&insert).unwrap();
    Cause { _held: held, ..death(rounds) }
}

#[test]
fn leader_stopped_while_it_lets_a_fenced_primary_be_started_changes_nothing_when_it_goes_on() {
    let lab = lab();
    let mut rounds = Rounds::new(&lab, "quorum", &["progress_budget_ms = 2000"]);
    rounds.apply("", |text| text.replace("[defaults]\n", "[defaults]\nservice = \"mysql\"\n"));
    lab.servers().iter().for_each(stand_in_for_systemctl);
    rounds.stop_in("unfence", fenced_in_vain);
    rounds.end();
}
