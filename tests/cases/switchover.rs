//! A planned switchover of real servers under writes, and whatever stands in its way.

use std::{
    collections::BTreeSet,
    fs,
    sync::atomic::{AtomicBool, Ordering},
    time::{Duration, Instant},
};

use conclave_lab::{ADMIN_USER, Group, Host, Lab, LabSpec, Signal, Writer, WriterSpec, sweep};
use serde_json::Value;

use super::stand::{self, SOON};

/// Checksum of the application's tables.
const CHECKSUM: &str = "SELECT COUNT(*), COALESCE(SUM(CRC32(CONCAT(id, v, at))), 0) FROM app.t";

pub(super) fn switch(group: &Group<'_>, more: &[&str]) -> std::process::Output {
    // A loaded machine is not a failure.
    let patient = if more.contains(&"--deadline") { vec![] } else { vec!["--deadline", "30s"] };
    let args = ["switchover", "app1", "--yes"];
    let args: Vec<&str> = args.iter().chain(&patient).chain(more).copied().collect();
    stand::say(group, "client", &args)
}

pub(super) fn text(output: &std::process::Output) -> String {
    let out = String::from_utf8_lossy(&output.stdout);
    format!("{out}{}", String::from_utf8_lossy(&output.stderr))
}

pub(super) fn switched(group: &Group<'_>, more: &[&str]) -> String {
    let mut output = switch(group, more);
    // On a loaded machine replicas may have to catch up first, or any server to answer the leader again.
    let until = Instant::now() + SOON;
    let is_passing = |said: &str| {
        let reasons = [
            "gate.lagging",
            "gate.primary_not_well",
            "gate.no_coverage",
            "not reached",
            "no answer in time",
        ];
        said.contains("nothing was done") && reasons.iter().any(|reason| said.contains(reason))
    };
    while is_passing(&text(&output)) && Instant::now() < until {
        output = switch(group, more);
    }
    assert!(output.status.success(), "{}", text(&output));
    text(&output)
}

/// Refused with this code; nothing was opened.
pub(super) fn refused(group: &Group<'_>, more: &[&str], code: &str) -> String {
    let before = group.cluster().unwrap()["epoch"].clone();
    let output = switch(group, more);
    assert_eq!(output.status.code(), Some(1), "{}", text(&output));
    assert!(text(&output).contains(code), "{code}: {}", text(&output));
    assert_eq!(group.cluster().unwrap()["epoch"], before);
    text(&output)
}

pub(super) fn report(group: &Group<'_>, epoch: u64) -> Value {
    let report = group.expect("m1", &["report", &format!("app1-{epoch}"), "-o", "json"]).unwrap();
    serde_json::from_str(&report).unwrap()
}

/// All servers have executed what the primary has, and hold the same rows.
pub(super) fn equal(lab: &Lab, primary: &str) {
    let source = lab.host(primary).unwrap();
    let version = source.sql_value("SELECT @@version").unwrap();
    let (has, waits) = match (version.contains("MariaDB"), version.starts_with("5.6")) {
        (true, _) => ("gtid_binlog_pos", "MASTER_GTID_WAIT"),
        (_, true) => ("gtid_executed", "0 * WAIT_UNTIL_SQL_THREAD_AFTER_GTIDS"),
        (false, false) => ("gtid_executed", "WAIT_FOR_EXECUTED_GTID_SET"),
    };
    let executed = source.sql_value(&format!("SELECT @@global.{has}")).unwrap();
    let sum = |name: &str| lab.host(name).unwrap().sql_within(SOON, CHECKSUM).unwrap();
    let wanted = sum(primary);
    for server in lab.servers().into_iter().filter(|server| server.name() != primary) {
        let wait = format!("SELECT {waits}('{executed}', 60)");
        assert_eq!(server.sql_within(SOON * 2, &wait).unwrap(), [["0"]], "{}", server.name());
        assert_eq!(sum(&server.name()), wanted, "{}", server.name());
    }
}

/// A client with several connections, each with transactions of reads and writes.
fn mixed(lab: &Lab, connections: u32) -> Writer {
    let spec = WriterSpec {
        connections,
        is_mixed: true,
        interval: Duration::from_millis(20),
        ..WriterSpec::default()
    };
    let mut writer = lab.write(&spec).unwrap();
    writer.wait_ok_after(0, SOON).unwrap();
    writer
}

#[test]
fn switchover_back_and_forth_under_writes_loses_nothing_and_leaves_equal_servers() {
    let lab = stand::lab();
    let group = stand::group(&lab, &[]);
    let mut writer = mixed(&lab, 6);
    let rounds = sweep::count(4) as u64;
    let mut primary = "db1".to_owned();
    for round in 1..=rounds {
        group.wait_healthy(SOON).unwrap();
        // The writer closes a connection after an error, so only an idle one is sure to be killed.
        let address = lab.host(&primary).unwrap().ip();
        let mut idle = lab.host("client").unwrap().application(address, SOON).unwrap();
        let told = switched(&group, &[]);
        for part in ["block writes on", "is the primary", "conclave report app1-"] {
            assert!(told.contains(part), "{part}: {told}");
        }
        stand::writes_again(&mut writer, stand::now());
        let report = report(&group, round);
        assert_eq!(report["outcome"], "promoted", "{report}");
        assert_eq!(report["old_primary"], primary.as_str());
        assert_eq!(report["by"], "operator admin");
        let block = &report["write_block"];
        assert!(block["us"].as_u64().is_some_and(|us| us > 0), "{report}");
        assert_eq!((&block["is_over"], &block["is_bound"]), (&true.into(), &false.into()));
        let cut = block["cut"].to_string();
        assert!(cut.contains("session") && cut.contains("of app"), "{report}");
        assert!(idle.sql(SOON, "SELECT 1").is_err(), "the old primary kept an idle connection");
        primary = report["new_primary"].as_str().unwrap().to_owned();
        assert_eq!(stand::writable(&lab), [&*primary]);
    }
    let healthy = group.wait_healthy(SOON).unwrap();
    assert_eq!(healthy["epoch"], rounds);
    stand::nothing_lost(&lab, writer, &primary);
    equal(&lab, &primary);
}

#[test]
fn switchover_that_is_asked_for_wrongly_is_refused_and_changes_nothing() {
    let lab = stand::lab();
    let group = stand::group(&lab, &["last_failover_minutes = 480"]);
    let writer = mixed(&lab, 2);
    let itself = refused(&group, &["--to", "db1"], "gate.candidate_refused");
    assert!(itself.contains("it is already the primary"), "{itself}");
    let unknown = switch(&group, &["--to", "db9"]);
    assert!(text(&unknown).contains("no server db9"), "{}", text(&unknown));
    let quick = group.cli("client", &["switchover", "app1", "--deadline", "10ms"]).unwrap();
    assert_eq!(quick.status.code(), Some(2), "{}", text(&quick));
    let unasked = group.cli("client", &["switchover", "app1"]).unwrap();
    assert!(text(&unasked).contains("confirm with --yes"), "{}", text(&unasked));
    // One whose applier is stopped; then one that filters. Paused, it is left as it is.
    group.expect("client", &["pause", "app1"]).unwrap();
    lab.host("db2").unwrap().sql("STOP REPLICA SQL_THREAD").unwrap();
    let shows = |wanted: &'static str| {
        let ask = ["switchover", "app1", "--to", "db2", "--dry-run"];
        stand::wait(wanted, || text(&group.cli("client", &ask).unwrap()).contains(wanted));
    };
    shows("its replication is not running");
    refused(&group, &["--to", "db2"], "gate.candidate_refused");
    let filter = "CHANGE REPLICATION FILTER REPLICATE_IGNORE_DB = (junk)";
    lab.host("db2").unwrap().sql(&format!("{filter}; START REPLICA SQL_THREAD")).unwrap();
    shows("gate.filters");
    refused(&group, &["--to", "db2"], "gate.filters");
    let none = "STOP REPLICA SQL_THREAD; CHANGE REPLICATION FILTER REPLICATE_IGNORE_DB = (); \
                START REPLICA SQL_THREAD";
    lab.host("db2").unwrap().sql(none).unwrap();
    let is_at_risk = || group.cluster().unwrap()["risks"].to_string().contains("unfiltered_rows");
    stand::wait("status to name the removed filter", is_at_risk);
    group.expect("client", &["server", "accept", "app1", "db2"]).unwrap();
    stand::wait("that risk to end", || !is_at_risk());
    // One that would not keep what it commits, or whose primary's other acker is not there.
    lab.host("db2").unwrap().sql("SET GLOBAL sync_binlog = 0").unwrap();
    shows("gate.requirement");
    let unsafe_one = refused(&group, &["--to", "db2"], "gate.requirement");
    assert!(unsafe_one.contains("sync_binlog"), "{unsafe_one}");
    lab.host("db2").unwrap().sql("SET GLOBAL sync_binlog = 1").unwrap();
    lab.host("db3").unwrap().kill_mysqld().unwrap();
    shows("gate.no_coverage");
    refused(&group, &["--to", "db2"], "gate.no_coverage");
    lab.host("db3").unwrap().start_mysqld().unwrap();
    group.expect("client", &["resume", "app1"]).unwrap();
    stand::wait_fit(&group, "db2");
    // One whose rule is never; then one with a transaction of its own, which stays.
    let file = group.write_cluster("", &[]).unwrap();
    let definition = fs::read_to_string(&file).unwrap();
    let never = "name = \"db3\"\npromotion = \"never\"\n";
    fs::write(&file, definition.replace("name = \"db3\"\n", never)).unwrap();
    group.expect("m1", &["cluster", "apply", &file.display().to_string()]).unwrap();
    let never = refused(&group, &["--to", "db3"], "gate.candidate_refused");
    assert!(never.contains("it has promotion = \"never\""), "{never}");
    group.expect("client", &["pause", "app1"]).unwrap();
    let errant = "SET GLOBAL super_read_only = OFF; INSERT INTO app.w VALUES (77, 'errant', NOW(6)); \
                  SET GLOBAL super_read_only = ON";
    lab.host("db2").unwrap().sql(errant).unwrap();
    shows("gate.candidate_refused");
    let own = lab.host("db2").unwrap().sql_value("SELECT @@server_uuid").unwrap();
    let errant = refused(&group, &["--to", "db2"], "gate.candidate_refused");
    assert!(errant.contains(&own[..8]), "{errant}");
    assert_eq!(stand::writable(&lab), ["db1"]);
    assert_eq!(group.cluster().unwrap()["epoch"], 0);
    stand::nothing_lost(&lab, writer, "db1");
}

/// Causes a fault on the candidate and repairs it, twice. A dry run must pass directly after the first repair, and a
/// switchover directly after the second.
fn switch_after_repair(group: &Group<'_>, candidate: &Host, [fault, repair, code]: [&str; 3]) {
    let mut session = candidate.session().unwrap();
    let name = candidate.name();
    let dry_run = ["--to", &name, "--dry-run"];
    for request in [&dry_run[..], &dry_run[..2]] {
        session.sql(SOON, fault).unwrap();
        stand::wait(code, || text(&switch(group, &dry_run)).contains(code));
        session.sql(SOON, repair).unwrap();
        let output = switch(group, request);
        assert!(output.status.success(), "after {repair}: {}", text(&output));
    }
}

#[test]
fn candidate_that_lags_or_is_blocked_is_refused_only_while_the_cause_lasts() {
    let lab = stand::prepared_lab();
    let group = stand::group(&lab, &[]);
    let [db1, db2, db3] = ["db1", "db2", "db3"].map(|name| lab.host(name).unwrap());
    let [lock, unlock] = ["LOCK", "UNLOCK"].map(|verb| {
        super::field::unlogged(&format!("ALTER USER repl_db1, repl_db3 ACCOUNT {verb}"))
    });
    // A pause keeps the managers from starting the applier.
    group.expect("client", &["pause", "app1"]).unwrap();
    let read_lock = ["FLUSH TABLES WITH READ LOCK", "UNLOCK TABLES", "gate.not_ready"];
    let stop = ["STOP REPLICA SQL_THREAD", "START REPLICA SQL_THREAD", "gate.candidate_refused"];
    switch_after_repair(&group, &db2, [&lock, &unlock, "gate.not_ready"]);
    switch_after_repair(&group, &db3, read_lock);
    switch_after_repair(&group, &db1, stop);
    group.expect("client", &["resume", "app1"]).unwrap();

    let mut writer = stand::slow_writer(&lab);
    let mut held = lab.host("db2").unwrap().session().unwrap();
    held.sql(SOON, "LOCK TABLES app.t READ").unwrap();
    let ask = ["switchover", "app1", "--to", "db2", "--dry-run"];
    stand::wait("db2 to lag", || {
        text(&group.cli("client", &ask).unwrap()).contains("gate.lagging")
    });
    refused(&group, &["--to", "db2"], "gate.lagging");
    held.sql(SOON, "UNLOCK TABLES").unwrap();
    stand::wait_fit(&group, "db2");
    switched(&group, &["--to", "db2"]);
    stand::writes_again(&mut writer, stand::now());
    stand::nothing_lost(&lab, writer, "db2");
}

#[test]
fn locked_tables_are_no_secret_without_the_performance_schema() {
    let lab = stand::prepared_lab();
    let group = stand::group(&lab, &[]);
    let writer = stand::writer(&lab);
    let mut locks = lab.host("db1").unwrap().session().unwrap();
    locks.sql(SOON, "LOCK TABLES app.w WRITE").unwrap();
    let mut listed = String::new();
    // A server that is slow to list its sessions is refused by the same code.
    stand::wait("its sessions to be listed", || {
        listed = refused(&group, &[], "gate.not_surveyed");
        !listed.contains("no answer in time")
    });
    assert!(listed.contains("LOCK TABLES") && listed.contains("--cut"), "{listed}");
    locks.sql(SOON, "UNLOCK TABLES").unwrap();
    switched(&group, &[]);
    let primary = stand::new_primary(&group, "db1");
    stand::nothing_lost(&lab, writer, &primary);
}

#[test]
fn sessions_in_the_way_are_listed_and_with_leave_cut() {
    let spec = LabSpec { performance_schema: true, ..LabSpec::default() };
    let lab = stand::lab_of(spec);
    let group = stand::group(&lab, &[]);
    let mut writer = stand::writer(&lab);
    let host = lab.host("db1").unwrap();
    let mut locks = host.session().unwrap();
    locks.sql(SOON, "LOCK TABLES app.w READ").unwrap();
    let mut long = host.session().unwrap();
    long.sql(SOON, "BEGIN; INSERT INTO app.t VALUES (1, 'long', NOW(6))").unwrap();
    let mut slow = host.session().unwrap();
    let slow = std::thread::spawn(move || slow.sql(SOON * 3, "SELECT SLEEP(600)").is_err());
    let dry_run = || text(&group.cli("client", &["switchover", "app1", "--dry-run"]).unwrap());
    let all = ["LOCK TABLES", "transaction open", "running one statement"];
    stand::wait("all of them to be listed", || {
        let seen = dry_run().split_whitespace().collect::<Vec<_>>().join(" ");
        all.iter().all(|each| seen.contains(each))
    });
    let listed = refused(&group, &[], "gate.sessions_in_the_way");
    assert!(listed.contains("--cut"), "{listed}");
    let at = stand::now();
    switched(&group, &["--cut"]);
    stand::writes_again(&mut writer, at);
    let primary = stand::new_primary(&group, "db1");
    let cut = report(&group, 1)["write_block"]["cut"].to_string();
    assert!(all.iter().all(|each| cut.contains(each)), "{cut}");
    assert!(long.sql(SOON, "COMMIT").is_err(), "it was cut");
    assert!(slow.join().unwrap(), "it was cut");
    let history = stand::nothing_lost(&lab, writer, &primary);
    assert!(history.acked().count() > 0);
    let rows = lab.host(&primary).unwrap().sql("SELECT id FROM app.t WHERE id = 1").unwrap();
    assert!(rows.is_empty(), "what was not committed is not there");
    // A young transaction is not asked for.
    group.wait_healthy(SOON).unwrap();
    let mut young = lab.host(&primary).unwrap().session().unwrap();
    let mut told = String::new();
    stand::wait("it to be asked for before the transaction is old", || {
        let insert = "ROLLBACK; BEGIN; INSERT INTO app.t VALUES (2, 'young', NOW(6))";
        young.sql(SOON, insert).unwrap();
        told = text(&switch(&group, &["--to", "db1"]));
        !told.contains("gate.sessions_in_the_way")
    });
    assert!(told.contains("db1 is the primary"), "{told}");
    assert!(young.sql(SOON, "COMMIT").is_err(), "it was cut");
    let cut = report(&group, 2)["write_block"]["cut"].to_string();
    assert!(cut.contains("transaction open"), "{cut}");
    let rows = lab.host("db1").unwrap().sql("SELECT id FROM app.t WHERE id = 2").unwrap();
    assert!(rows.is_empty(), "what was not committed is not there");
    group.wait_healthy(SOON).unwrap();
}

/// Inserts over sessions that nothing but `super_read_only` keeps from writing, until told to stop;
/// returns what was acknowledged.
fn privileged(lab: &Lab, is_over: &AtomicBool) -> Vec<u64> {
    let host = lab.host("db1").unwrap();
    let mut acked = Vec::new();
    let mut id = 1_000_000u64;
    while !is_over.load(Ordering::Relaxed) {
        let Ok(mut session) = host.session() else { continue };
        while !is_over.load(Ordering::Relaxed) {
            id += 1;
            let insert = format!("INSERT INTO app.w VALUES ({id}, 'root', NOW(6))");
            match session.sql(SOON, &insert) {
                Ok(_) => acked.push(id),
                Err(_) => break,
            }
            // Replicas keep up with it, also on a loaded machine.
            std::thread::sleep(Duration::from_millis(20));
        }
    }
    acked
}

/// Tells a thread to end, also when its test fails.
struct End<'a>(&'a AtomicBool);

impl Drop for End<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

#[test]
fn privileged_writer_and_clients_that_reconnect_at_once_lose_nothing() {
    let lab = stand::lab();
    let group = stand::group(&lab, &[]);
    let spec = WriterSpec {
        connections: 3,
        interval: Duration::from_millis(20),
        retry_pause: Duration::from_millis(2),
        ..WriterSpec::default()
    };
    let mut writer = lab.write(&spec).unwrap();
    writer.wait_ok_after(0, SOON).unwrap();
    let is_over = AtomicBool::new(false);
    let acked = std::thread::scope(|scope| {
        let privileged = scope.spawn(|| privileged(&lab, &is_over));
        let end = End(&is_over);
        let at = stand::now();
        switched(&group, &["--to", "db2"]);
        stand::writes_again(&mut writer, at);
        group.wait_healthy(SOON).unwrap();
        drop(end);
        privileged.join().unwrap()
    });
    assert!(!acked.is_empty());
    stand::nothing_lost(&lab, writer, "db2");
    let rows = lab.host("db2").unwrap().sql("SELECT id FROM app.w").unwrap();
    let found: BTreeSet<u64> = rows.iter().filter_map(|row| row[0].parse().ok()).collect();
    let lost: Vec<&u64> = acked.iter().filter(|id| !found.contains(id)).collect();
    assert!(lost.is_empty(), "{} rows of a privileged session are lost", lost.len());
    assert_eq!(stand::writable(&lab), ["db2"]);
    equal(&lab, "db2");
}

/// Begins a switchover, and does something once the leader has begun that step of it.
pub(super) fn struck(
    group: &mut Group<'_>,
    goal: &str,
    strike: impl FnOnce(&str, u32),
) -> std::process::Output {
    struck_with(group, &[], goal, strike)
}

/// The same, asked for with these arguments, too.
pub(super) fn struck_with(
    group: &mut Group<'_>,
    more: &[&str],
    goal: &str,
    strike: impl FnOnce(&str, u32),
) -> std::process::Output {
    let plan = [&["switchover", "app1", "--dry-run"], more].concat();
    // A replica may lag yet.
    stand::wait("a fit candidate", || group.cli("client", &plan).unwrap().status.success());
    let leader = group.leader().unwrap().expect("a leader");
    let pid = group.manager(&leader).unwrap().pid();
    let log = group.log(&leader);
    let before = fs::read_to_string(&log).unwrap().len();
    // The readers' address may be on its way as well, by steps of the epoch before.
    let epoch = group.cluster().unwrap()["epoch"].as_u64().expect("an epoch") + 1;
    let (of, shows) = (format!("step={epoch}."), format!("goal=\"{goal}\""));
    let group = &*group;
    std::thread::scope(|scope| {
        let asked = scope.spawn(|| switch(group, more));
        stand::wait_quickly(goal, || {
            let log = &fs::read_to_string(&log).unwrap()[before..];
            log.lines().any(|line| line.contains(&of) && line.contains(&shows))
        });
        strike(&leader, pid);
        asked.join().unwrap()
    })
}

pub(super) fn signal(pid: u32, signal: &str) {
    let sent = std::process::Command::new("kill").args([signal, &pid.to_string()]).status();
    assert!(sent.unwrap().success());
}

#[test]
fn leader_killed_in_any_step_of_a_switchover_leaves_one_primary_that_takes_writes() {
    let lab = stand::lab();
    let mut group = stand::group(&lab, &[]);
    leaders_are_killed(&lab, &mut group);
}

pub(super) fn leaders_are_killed(lab: &Lab, group: &mut Group<'_>) {
    let mut writer = stand::writer(lab);
    let steps = sweep::some_of(
        3,
        [
            "level",
            "follow",
            "close_for_writes",
            "stop_receiver",
            "open_for_writes",
            "cut_clients",
            "detach",
            "take_vip",
        ],
    );
    for (round, goal) in steps.into_iter().enumerate() {
        group.wait_healthy(SOON).unwrap();
        let mut lost = String::new();
        struck(group, goal, |leader, pid| {
            lost = leader.to_owned();
            signal(pid, "-KILL");
        });
        stand::writes_again(&mut writer, stand::now());
        // Back at once it could lead again, and would not know how long the attempt has taken.
        stand::wait("another leader", || group.leader().unwrap().is_some_and(|it| it != lost));
        group.kill(&lost).unwrap();
        group.start(&lost).unwrap();
        // The same goes for the next round: it has to see that begin.
        stand::wait("it to catch up", || {
            let status = group.status().unwrap();
            let leads = stand::member(&status, &lost)["role"] == "leader";
            leads || stand::is_caught_up(&status, &lost)
        });
        let healthy = group.wait_healthy(SOON).unwrap();
        assert_eq!(healthy["epoch"], round as u64 + 1, "{goal}: under the same id");
        let report = report(group, round as u64 + 1);
        if report["outcome"] == "promoted" {
            let block = &report["write_block"];
            let is_told = block["is_over"] == true && block["us"].is_u64();
            assert!(is_told, "{goal}, then {lost} was killed: {block} {report}");
        }
        let primary = healthy["primary"].as_str().unwrap();
        assert_eq!(stand::writable(lab), [primary], "{goal}");
    }
    let primary = group.cluster().unwrap()["primary"].as_str().unwrap().to_owned();
    stand::nothing_lost(lab, writer, &primary);
    equal(lab, &primary);
}

#[test]
fn primary_that_dies_in_the_middle_of_a_switchover_is_failed_over_at_once() {
    let lab = stand::lab();
    let mut group = stand::group(&lab, &["last_failover_minutes = 480"]);
    let mut writer = stand::writer(&lab);
    let at = stand::now();
    let told = struck(&mut group, "follow", |_, _| {
        lab.host("db1").unwrap().kill_mysqld().unwrap();
    });
    stand::writes_again(&mut writer, at);
    let primary = stand::new_primary(&group, "db1");
    assert!(text(&told).contains("died during the switchover"), "{}", text(&told));
    // Without a gap: it was never undone, and what followed it was the failover.
    let (first, second) = (report(&group, 1), report(&group, 2));
    assert_eq!(first["outcome"], "superseded");
    let went_on = "the old primary died during the switchover; failover app1-2 took over";
    assert_eq!(first["outcome_sentence"], went_on);
    assert!(!first["timeline"].to_string().contains("undo"), "{first}");
    assert_eq!((&second["outcome"], &second["by"]), (&"promoted".into(), &"the group".into()));
    assert_eq!(group.cluster().unwrap()["epoch"], 2);
    stand::nothing_lost(&lab, writer, &primary);
}

#[test]
fn candidate_that_dies_or_is_cut_off_before_the_decision_leaves_the_old_primary_open() {
    let lab = stand::lab();
    let mut group = stand::group(&lab, &[]);
    for (round, is_dead) in [true, false].into_iter().enumerate() {
        let mut writer = stand::slow_writer(&lab);
        group.wait_healthy(SOON).unwrap();
        stand::wait_fit(&group, "db2");
        // Cut off right at the beginning, it is never level: its receiver takes itself for connected for seconds.
        let step = if is_dead { "follow" } else { "level" };
        let told = struck_with(&mut group, &["--to", "db2"], step, |_, _| match is_dead {
            true => lab.host("db2").unwrap().kill_mysqld().unwrap(),
            false => lab.split("db1", "db2").unwrap(),
        });
        assert_eq!(told.status.code(), Some(1), "{}", text(&told));
        assert!(text(&told).contains("undone"), "{}", text(&told));
        let epoch = group.cluster().unwrap()["epoch"].as_u64().unwrap();
        assert_eq!(epoch, round as u64 + 1);
        assert_eq!(report(&group, epoch)["outcome"], "aborted");
        lab.heal().unwrap();
        if is_dead {
            lab.host("db2").unwrap().start_mysqld().unwrap();
        }
        stand::writes_again(&mut writer, stand::now());
        let healthy = group.wait_healthy(SOON).unwrap();
        assert_eq!(healthy["primary"], "db1");
        assert_eq!(stand::writable(&lab), ["db1"]);
        stand::nothing_lost(&lab, writer, "db1");
    }
}

/// Puts every server back, and whoever has something extra on an operator's word.
fn settle(lab: &Lab, group: &Group<'_>) -> Value {
    for server in lab.servers() {
        match server.mysqld_pid().unwrap() {
            Some(_) => server.cont_mysqld().unwrap(),
            None => server.start_mysqld().unwrap(),
        }
    }
    // One that was struck a moment ago, or is being fenced, has a process still.
    let revive = || {
        let dead =
            lab.servers().into_iter().filter(|server| server.mysqld_pid().unwrap().is_none());
        dead.for_each(|server| server.start_mysqld().unwrap());
    };
    let is_quarantined = |cluster: &Value, name: &str| stand::role(cluster, name) == "quarantined";
    let names = lab.servers().iter().map(Host::name).collect::<Vec<_>>();
    let settled = group.wait_cluster("waiting for the servers to be back", SOON * 2, |cluster| {
        revive();
        let is_back = |name: &String| {
            let role = stand::role(cluster, name);
            ["primary", "replica", "quarantined"].contains(&&*role)
        };
        cluster["attempt"].is_null() && names.iter().all(is_back)
    });
    let settled = settled.unwrap();
    for name in names.iter().filter(|name| is_quarantined(&settled, name)) {
        stand::examined(group, name);
        let host = lab.host(name).unwrap();
        // The copy ends with a stop of mysqld, and a service manager starts it again.
        host.restart_after(Some(Duration::from_millis(500))).unwrap();
        group.expect("client", &["rejoin", "app1", name, "--discard-all", "--yes"]).unwrap();
        host.restart_after(None).unwrap();
    }
    group.wait_healthy(SOON * 2).unwrap()
}

#[test]
fn server_that_dies_or_hangs_in_any_step_of_a_switchover_leaves_one_primary_that_takes_writes() {
    let lab = stand::lab();
    let mut group = stand::group(&lab, &["last_failover_minutes = 0"]);
    let mut writer = stand::writer(&lab);
    // Step, whether it befalls the candidate or the old primary, whether it dies or hangs.
    let (candidate, old, dies, hangs) = (true, false, true, false);
    let rounds = [
        ("close_for_writes", candidate, hangs),
        ("close_for_writes", old, hangs),
        ("stop_receiver", old, dies),
        ("open_for_writes", candidate, dies),
        ("open_for_writes", candidate, hangs),
        ("cut_clients", old, dies),
        ("take_vip", old, hangs),
    ];
    for (goal, is_candidate, is_death) in sweep::some_of(2, rounds) {
        let what = format!("{goal}, candidate {is_candidate}, dies {is_death}");
        let from = settle(&lab, &group)["primary"].as_str().unwrap().to_owned();
        let to = if from == "db2" { "db3" } else { "db2" };
        let victim = lab.host(if is_candidate { to } else { &from }).unwrap();
        stand::wait_fit(&group, to);
        // Long enough for a server that was copied a moment ago to reach the step.
        struck_with(&mut group, &["--to", to, "--deadline", "10s"], goal, |_, _| {
            let signal = if is_death { Signal::SIGKILL } else { Signal::SIGSTOP };
            victim.signal_mysqld(signal).unwrap();
        });
        // Without the one that is lost.
        stand::writes_again(&mut writer, stand::now());
        let settled = settle(&lab, &group);
        let primary = settled["primary"].as_str().unwrap().to_owned();
        assert_eq!(stand::writable(&lab), [&*primary], "{what}");
        let last = report(&group, settled["epoch"].as_u64().unwrap());
        assert!(last["outcome"] != "aborted" || primary == from, "{what}: {last}");
        stand::writes_again(&mut writer, stand::now());
        eprintln!("{what}: {from} -> {primary}");
    }
    let primary = settle(&lab, &group)["primary"].as_str().unwrap().to_owned();
    stand::nothing_lost(&lab, writer, &primary);
    equal(&lab, &primary);
}

/// Gives privileges to the managers' account on one server alone, or takes them away, as of their next
/// connection.
fn privileges(host: &Host, is_given: bool) {
    let change = match is_given {
        true => format!("GRANT {PRIVILEGES} ON *.* TO {ADMIN_USER}@'%'"),
        false => format!("REVOKE {PRIVILEGES} ON *.* FROM {ADMIN_USER}@'%'"),
    };
    let super_read_only = host.sql_value("SELECT @@global.super_read_only").unwrap();
    let sql = format!(
        "SET GLOBAL super_read_only = OFF; SET sql_log_bin = OFF; {change}; \
         SET GLOBAL super_read_only = {super_read_only}"
    );
    host.sql(&sql).unwrap();
}

const PRIVILEGES: &str = "SUPER, SYSTEM_VARIABLES_ADMIN, REPLICATION_SLAVE_ADMIN, CONNECTION_ADMIN";

#[test]
fn server_that_would_refuse_the_managers_is_named_and_no_switchover_begins() {
    let lab = stand::prepared_lab();
    let group = stand::group(&lab, &[]);
    let mut writer = stand::writer(&lab);
    // The old primary would refuse to be closed, the candidate to be opened, the third one to follow.
    for name in ["db1", "db2", "db3"] {
        group.wait_healthy(SOON).unwrap();
        let host = lab.host(name).unwrap();
        privileges(&host, false);
        stand::wait_problem(&group, "problem.requirement");
        let told = refused(&group, &["--to", "db2"], "gate.requirement");
        assert!(told.contains("SYSTEM_VARIABLES_ADMIN"), "{name}: {told}");
        privileges(&host, true);
    }
    group.wait_healthy(SOON).unwrap();
    let at = stand::now();
    switched(&group, &["--to", "db2"]);
    stand::writes_again(&mut writer, at);
    stand::nothing_lost(&lab, writer, "db2");
}

#[test]
fn server_that_hangs_makes_the_deadline_undo_the_switchover() {
    let lab = stand::lab();
    let mut group = stand::group(&lab, &[]);
    candidate_hangs(&lab, &mut group, "level");
}

/// In that step of a switchover, which is undone.
pub(super) fn candidate_hangs(lab: &Lab, group: &mut Group<'_>, goal: &str) {
    let mut writer = stand::writer(lab);
    let told = struck_with(group, &["--to", "db2"], goal, |_, _| {
        lab.host("db2").unwrap().signal_mysqld(Signal::SIGSTOP).unwrap();
    });
    assert_eq!(told.status.code(), Some(1), "{}", text(&told));
    assert!(text(&told).contains("undone"), "{}", text(&told));
    lab.host("db2").unwrap().signal_mysqld(Signal::SIGCONT).unwrap();
    stand::writes_again(&mut writer, stand::now());
    assert_eq!(group.wait_healthy(SOON).unwrap()["primary"], "db1");
    assert_eq!(stand::writable(lab), ["db1"]);
    stand::nothing_lost(lab, writer, "db1");
}

#[test]
fn two_operators_at_once_get_one_switchover_and_one_answer() {
    let lab = stand::lab();
    let group = stand::group(&lab, &[]);
    let mut writer = stand::writer(&lab);
    let both = std::thread::scope(|scope| {
        let ask = |server: &'static str| {
            let group = &group;
            scope.spawn(move || {
                let args = ["switchover", "app1", "--yes", "--to", server];
                group.cli("client", &args).unwrap()
            })
        };
        [ask("db2"), ask("db3")].map(|asked| asked.join().unwrap())
    });
    stand::writes_again(&mut writer, stand::now());
    let healthy = group.wait_healthy(SOON).unwrap();
    let done = both.iter().filter(|output| output.status.success()).count();
    assert!(done >= 1, "{}\n{}", text(&both[0]), text(&both[1]));
    let mut refused = both.iter().filter(|output| !output.status.success());
    let is_told = |output: &std::process::Output| {
        let said = String::from_utf8_lossy(&output.stderr);
        text(output).contains("gate.") || said.contains("another operator's request")
    };
    assert!(refused.all(is_told), "{both:?}");
    assert_eq!(healthy["epoch"], done as u64, "{}\n{}", text(&both[0]), text(&both[1]));
    let primary = healthy["primary"].as_str().unwrap();
    stand::nothing_lost(&lab, writer, primary);
}

#[test]
fn five_servers_with_two_acknowledgements_switch_over_under_writes() {
    let my_cnf = vec!["rpl_semi_sync_source_wait_for_replica_count=2".to_owned()];
    let spec = LabSpec { servers: 5, my_cnf, ..LabSpec::default() };
    let lab = stand::lab_of(spec);
    let group = super::quorum::group(&lab, "acks = 2", &[]);
    let mut writer = mixed(&lab, 4);
    for to in ["db3", "db1"] {
        group.wait_healthy(SOON).unwrap();
        switched(&group, &["--to", to]);
        stand::writes_again(&mut writer, stand::now());
        assert_eq!(stand::writable(&lab), [to]);
    }
    group.wait_healthy(SOON).unwrap();
    stand::nothing_lost(&lab, writer, "db1");
    equal(&lab, "db1");
}

#[test]
fn every_server_is_handed_over_in_turn_and_comes_back() {
    let lab = stand::lab();
    let group = stand::group(&lab, &[]);
    let mut writer = stand::writer(&lab);
    // Each mysqld is restarted while it is handed over.
    let dir = group.dir();
    let say = format!("until [ -e {}/$name ]; do sleep 0.1; done; echo", dir.display());
    let script = format!("for name in db2 db3 db1; do {say}; done");
    let output = std::thread::scope(|scope| {
        let args = ["switchover", "app1", "--rolling"];
        let (group, script) = (&group, &script);
        let asked = scope.spawn(move || group.cli_hearing("client", &args, script).unwrap());
        for name in ["db2", "db3", "db1"] {
            let is_drained = |cluster: &Value| stand::role(cluster, name) == "drained";
            group.wait_cluster("waiting for a server to be drained", SOON, is_drained).unwrap();
            lab.host(name).unwrap().kill_mysqld().unwrap();
            lab.host(name).unwrap().start_mysqld().unwrap();
            fs::write(dir.join(name), "").unwrap();
        }
        asked.join().unwrap()
    });
    let told = text(&output);
    assert!(output.status.success(), "{told}");
    for part in ["db2: back", "db3: back", "db1: back", "maintenance is complete on all servers"] {
        assert!(told.contains(part), "{part}: {told}");
    }
    stand::writes_again(&mut writer, stand::now());
    let healthy = group.wait_healthy(SOON).unwrap();
    assert_eq!(healthy["epoch"], 1);
    let primary = healthy["primary"].as_str().unwrap().to_owned();
    assert_ne!(primary, "db1");
    // Who stops in the middle is told how to go on.
    let output = group.cli_saying("client", &["switchover", "app1", "--rolling"], b"q\n").unwrap();
    assert_eq!(output.status.code(), Some(1));
    let told = text(&output);
    assert!(told.contains("stays drained; `conclave undrain app1 db"), "{told}");
    let drained = ["db1", "db2", "db3"]
        .into_iter()
        .find(|name| stand::role(&group.cluster().unwrap(), name) == "drained");
    let drained = drained.expect("one is drained");
    group.expect("client", &["undrain", "app1", drained]).unwrap();
    group.wait_healthy(SOON).unwrap();
    stand::nothing_lost(&lab, writer, &primary);
}
