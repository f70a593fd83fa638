//! What most cases begin with: a lab, a group that looks after it, and a client that writes.

use std::{
    process::Output,
    time::{Duration, Instant},
};

use conclave_lab::{
    Group, GroupSpec, History, Host, Lab, LabSpec, Session, Writer, WriterSpec, healing,
    lost_acked, now_us,
};
use serde_json::Value;

/// Generous: a loaded machine is not a failure.
pub const SOON: Duration = Duration::from_secs(60);

/// A lab with three managers, and three stock servers that the program has hardened. They replicate from db1.
/// Hosts with MySQL 8 or later have a past: a transaction of an earlier primary, rotated error logs and purged binlogs.
pub fn lab() -> Lab {
    const EARLIER: &str = "0e0e0e0e-0e0e-0e0e-0e0e-0e0e0e0e0e0e:1";
    let lab = lab_of(LabSpec::default());
    let db1 = lab.host("db1").unwrap();
    if db1.sql_value("SELECT @@version").unwrap().starts_with(['8', '9']) {
        db1.sql(&format!("SET gtid_next = '{EARLIER}'; BEGIN; COMMIT")).unwrap();
        for server in lab.servers() {
            server.sql(&format!("DO WAIT_FOR_EXECUTED_GTID_SET('{EARLIER}')")).unwrap();
        }
        for server in lab.servers() {
            healing::rotate_error_log(&server).unwrap();
            healing::purge_binlogs(&server).unwrap();
        }
    }
    lab
}

/// [`lab`] without a past, with other hosts or further settings.
pub fn lab_of(spec: LabSpec) -> Lab {
    let spec = spec.hardened_by(crate::program()).expect("harden a stock server");
    Lab::up_replicated(spec).expect("bring the lab up")
}

/// A lab with stock servers, which [`group`] adopts and hardens.
pub fn stock_lab() -> Lab {
    Lab::up_replicated(LabSpec::stock()).expect("bring the lab up")
}

/// A lab whose servers are set up by option files. Its accounts are for every host, and the managers have all privileges.
pub fn prepared_lab() -> Lab {
    Lab::up_replicated(LabSpec::default()).expect("bring the lab up")
}

/// The product's own defaults.
pub fn spec() -> GroupSpec {
    GroupSpec::new(crate::program())
}

/// The group in the defaults, but with further lines of policy.
pub fn group<'a>(lab: &'a Lab, policy: &[&str]) -> Group<'a> {
    group_in(lab, "quorum", policy)
}

/// The group in this mode, with further lines of policy.
pub fn group_in<'a>(lab: &'a Lab, mode: &str, policy: &[&str]) -> Group<'a> {
    let policy = policy.iter().map(|line| (*line).to_owned()).collect();
    let spec = GroupSpec { mode: mode.into(), policy, ..spec() };
    Group::start_all(lab, spec).expect("start the group")
}

/// Kills each manager and starts it again.
pub fn restart(group: &mut Group<'_>) {
    for name in group.names() {
        group.kill(&name).expect("kill a manager");
        group.start(&name).expect("start it again");
    }
}

/// A client that writes through the address, and has written.
pub fn writer(lab: &Lab) -> Writer {
    let mut writer = lab.write(&WriterSpec::default()).expect("start a client");
    writer.wait_ok_after(0, SOON).expect("the client writes");
    writer
}

/// A client that writes, and leaves replicas time to follow and to catch up, also on a slow machine.
pub fn slow_writer(lab: &Lab) -> Writer {
    let interval = Duration::from_millis(20);
    let mut writer = lab.write(&WriterSpec { interval, ..WriterSpec::default() }).unwrap();
    writer.wait_ok_after(0, SOON).unwrap();
    writer
}

/// Waits until the client's writes are acknowledged again.
pub fn writes_again(writer: &mut Writer, since: u64) {
    writer.wait_ok_after(since, SOON).expect("the client writes again");
}

/// Ends the client and expects every acknowledged row on that server.
pub fn nothing_lost(lab: &Lab, writer: Writer, server: &str) -> History {
    let history = writer.stop().expect("stop the client");
    let server = lab.host(server).expect("the server");
    let lost = lost_acked(&history, &server).expect("read the rows");
    let some = &lost[..lost.len().min(10)];
    assert!(lost.is_empty(), "{} acknowledged rows are lost: {some:?}", lost.len());
    history
}

/// Waits until the cluster has another primary and nothing is open; returns its name. If the last status before the fault promised a
/// failover without a loss for every fault, the report of an automatic failover must deny a loss.
pub fn new_primary(group: &Group<'_>, old: &str) -> String {
    let before = group.last_calm_status();
    let is_done = |cluster: &Value| {
        cluster["primary"].as_str().is_some_and(|name| name != old) && cluster["attempt"].is_null()
    };
    let cluster = group.wait_cluster("waiting for a new primary", SOON, is_done);
    let primary = cluster.expect("a new primary")["primary"].as_str().expect("a name").to_owned();
    let forecasts = before["forecasts"].as_array().filter(|_| before["primary"] == old);
    if forecasts.is_some_and(|all| all.iter().all(promises_no_loss)) {
        let answer =
            group.cli("client", &["report", "app1", "-o", "json"]).expect("ask for the report");
        let report: Value = serde_json::from_slice(&answer.stdout).unwrap_or_default();
        // A manager that was cut off or removed answers from an older state.
        let is_judged = report["by"] == "the group" && report["new_primary"] == *primary;
        assert!(
            !is_judged || denies_loss(&report),
            "status promised no loss, and the report says: {}",
            report["loss"]
        );
    }
    primary
}

fn promises_no_loss(forecast: &Value) -> bool {
    forecast["to"].is_string() && forecast["possible_loss"].is_null()
}

/// The report of a lost host finds no loss, and cannot examine the old primary.
fn denies_loss(report: &Value) -> bool {
    let loss = report["loss"].as_str().expect("a line on loss");
    ["no acknowledged write", "nothing"].iter().any(|it| loss.starts_with(it))
        || report["loss_form"] == "not_examined"
}

/// Codes of the problems that status shows.
pub fn problems(cluster: &Value) -> Vec<String> {
    let problems = cluster["problems"].as_array().into_iter().flatten();
    problems.filter_map(|problem| Some(problem["code"].as_str()?.to_owned())).collect()
}

/// Waits until status shows this problem.
pub fn wait_problem(group: &Group<'_>, code: &str) -> Value {
    let what = format!("waiting for {code}");
    let shows = |cluster: &Value| problems(cluster).iter().any(|found| found == code);
    group.wait_cluster(&what, SOON, shows).expect("the problem is shown")
}

/// Where a server stands in its own binary log: file and position.
pub fn log_status(host: &Host) -> [String; 2] {
    let asked = host.sql("SHOW BINARY LOG STATUS");
    // As it was called before MySQL 8.2.
    let rows = asked.or_else(|_| host.sql("SHOW MASTER STATUS")).expect("ask it");
    [rows[0][0].clone(), rows[0][1].clone()]
}

/// Makes a replica apply everything so late.
pub fn delay(replica: &Host, seconds: u64) {
    let sql = format!(
        "STOP REPLICA SQL_THREAD; CHANGE REPLICATION SOURCE TO SOURCE_DELAY = {seconds}; \
         START REPLICA SQL_THREAD"
    );
    replica.sql(&sql).expect("delay it");
}

/// The role that status gives a server.
pub fn role(cluster: &Value, server: &str) -> String {
    let servers = cluster["servers"].as_array().into_iter().flatten();
    let mut named = servers.filter(|found| found["name"] == server);
    named.next().and_then(|found| found["role"].as_str()).unwrap_or_default().to_owned()
}

/// What status says that a quarantined server has extra, once its logs were read and it was saved.
pub fn examined(group: &Group<'_>, server: &str) -> Value {
    let of = |cluster: &Value| {
        let servers = cluster["servers"].as_array().into_iter().flatten();
        let mut named = servers.filter(|found| found["name"] == server);
        named.next().map(|found| found["extra"].clone()).unwrap_or_default()
    };
    let is_known = |cluster: &Value| {
        let extra = of(cluster);
        extra["is_examined"] == true && extra["saved"].is_object()
    };
    let cluster = group.wait_cluster("waiting for an examination", SOON, is_known);
    of(&cluster.expect("its logs are read"))
}

/// The status of one manager in the group's document.
pub fn member(status: &Value, name: &str) -> Value {
    let managers = status["group"]["managers"].as_array().cloned().unwrap_or_default();
    managers.into_iter().find(|m| name == format!("m{}", m["id"])).unwrap_or_default()
}

/// Whether the leader hears the manager, and it has all of the log.
pub fn is_caught_up(status: &Value, name: &str) -> bool {
    let member = member(status, name);
    member["role"] == "follower"
        && member["last_log"].is_u64()
        && member["last_log"] == status["group"]["last_log"]
}

/// The servers that take writes, by their own word.
pub fn writable(lab: &Lab) -> Vec<String> {
    let is_writable =
        |server: &Host| server.sql_value("SELECT @@global.read_only").expect("ask it") == "0";
    lab.servers().iter().filter(|server| is_writable(server)).map(Host::name).collect()
}

/// As [`writable`], of those that run.
pub fn reached_writable(lab: &Lab) -> Vec<String> {
    let is_writable = |server: &&Host| {
        server.sql_value("SELECT @@global.read_only").is_ok_and(|read_only| read_only == "0")
    };
    lab.servers().iter().filter(is_writable).map(Host::name).collect()
}

/// Says something to the group, and again, as it is told to, while the leader of a loaded machine
/// finds that it stalled itself.
pub fn say(group: &Group<'_>, host: &str, args: &[&str]) -> Output {
    let until = Instant::now() + SOON;
    loop {
        let output = group.cli(host, args).expect("run the command line");
        let is_stalled = String::from_utf8_lossy(&output.stdout).contains("gate.leader_stalled");
        if output.status.success() || !is_stalled || Instant::now() > until {
            return output;
        }
    }
}

/// Waits until a server may become the primary by a switchover. It catches up with what was written while
/// it was away, and others write on meanwhile: on a busy disk that takes long.
pub fn wait_fit(group: &Group<'_>, server: &str) {
    wait_fit_with(group, server, &[]);
}

/// [`wait_fit`] for a switchover with these further options.
pub fn wait_fit_with(group: &Group<'_>, server: &str, options: &[&str]) {
    let ask = [&["switchover", "app1", "--to", server, "--dry-run"], options].concat();
    let is_fit = || group.cli("client", &ask).expect("ask").status.success();
    let what = format!("{server} to be fit");
    conclave_lab::wait(&what, SOON * 3, Duration::from_millis(100), is_fit);
}

/// Waits until `is_so`.
pub fn wait(what: &str, is_so: impl FnMut() -> bool) {
    conclave_lab::wait(what, SOON, Duration::from_millis(20), is_so);
}

/// Waits until `is_so`, which is over again in some milliseconds.
pub fn wait_quickly(what: &str, is_so: impl FnMut() -> bool) {
    conclave_lab::wait(what, SOON, Duration::from_millis(1), is_so);
}

/// The machine's monotonic clock.
pub fn now() -> u64 {
    now_us()
}

/// Nobody writes to that table there until this is dropped.
pub fn hold(host: &Host, table: &str) -> Session {
    let mut session = host.session().expect("log in");
    session.sql(SOON, &format!("LOCK TABLES {table} READ")).expect("lock it");
    session
}

/// Waits until an applier has come to the table that is held.
pub fn wait_held(host: &Host) {
    let sql = "SELECT COUNT(*) > 0 FROM information_schema.processlist \
               WHERE STATE LIKE 'Waiting for table%lock'";
    wait("an applier to come to the table", || host.sql_value(sql).is_ok_and(|it| it == "1"));
}

/// Waits until all of a server's `max_connections` are in use.
pub fn wait_full(host: &Host) {
    let sql = "SELECT variable_value + 0 >= @@max_connections FROM performance_schema.global_status \
               WHERE variable_name = 'Threads_connected'";
    wait("a server without a free connection", || match host.sql_value(sql) {
        Ok(is_full) => is_full == "1",
        Err(error) => error.to_string().contains("Too many connections"),
    });
}

/// Kills a server, and starts it with more settings.
pub fn restart_with(server: &Host, lines: &str) {
    server.kill_mysqld().unwrap();
    let file = server.srv().join("my.cnf");
    let before = std::fs::read_to_string(&file).unwrap();
    std::fs::write(&file, format!("{before}{lines}\n")).unwrap();
    server.start_mysqld().unwrap();
}

/// Waits until the replicated state has a field of this name.
pub fn wait_recorded(group: &Group<'_>, field: &str) {
    let file = group.dir().join("recorded.json");
    wait(&format!("{field} to be recorded"), || {
        group.expect("client", &["group", "export", file.to_str().unwrap()]).is_ok()
            && std::fs::read_to_string(&file).unwrap().contains(&format!("\"{field}\""))
    });
}

/// The report of the last attempt, as JSON.
pub fn report(group: &Group<'_>) -> Value {
    let text = group.expect("client", &["report", "app1", "-o", "json"]).expect("a report");
    serde_json::from_str(&text).expect("a JSON document")
}

/// The forecast for one fault, from just before that fault.
#[must_use]
pub struct Forecast(Value);

impl Forecast {
    /// `fault` is `process`, `process_and_leader` or `host`.
    pub fn before(group: &Group<'_>, fault: &str) -> Self {
        let cluster = group.cluster().expect("a status");
        Self(
            cluster["forecasts"]
                .as_array()
                .unwrap()
                .iter()
                .find(|it| it["code"] == fault)
                .unwrap()
                .clone(),
        )
    }

    /// Waits for the failover, and returns the new primary. Its report must deny a loss unless the forecast named one or a refusal.
    pub fn comes_true(self, group: &Group<'_>, old: &str) -> String {
        let (primary, report) = (new_primary(group, old), report(group));
        assert!(
            denies_loss(&report) || !promises_no_loss(&self.0),
            "the forecast was {}, and the report says: {}",
            self.0,
            report["loss"]
        );
        primary
    }
}
