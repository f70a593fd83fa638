//! The production profile: servers with MySQL's own defaults for name resolution, heartbeats and the performance
//! schema; an account with only the privileges of `conclave grants`; an SSH user with sudo; and a definition with
//! host names and without `data_dir`. The replicas follow the primary by its address.

use std::fs;

use conclave_lab::{ADMIN_USER, Group, GroupSpec, Host, Lab, LabSpec, production};
use serde_json::Value;

use super::sql;
use crate::cases::stand::{self, SOON};

/// The profile's three servers.
pub fn lab() -> Lab {
    lab_of(LabSpec::default())
}

/// The profile, on top of `spec`.
pub fn lab_of(spec: LabSpec) -> Lab {
    let lab = Lab::up_replicated(production::spec(spec)).unwrap();
    let before = sql(&lab, "db1", "SELECT CONNECTION_ID()");
    for server in lab.servers() {
        shell(&server, production::SET_UP);
        if server.name() != "db1" {
            relink(&lab, &server.name(), "SOURCE_HEARTBEAT_PERIOD = 30");
        }
    }
    // REVOKE blocks all logins while it waits for an acknowledgement, so the receivers must have logged in before.
    let dump_threads = format!(
        "SELECT COUNT(*) FROM information_schema.processlist \
         WHERE id > {before} AND state LIKE '%has sent all binlog%'"
    );
    let replicas = (lab.servers().len() - 1).to_string();
    stand::wait("the receivers to connect again", || sql(&lab, "db1", &dump_threads) == replicas);
    let revoke = format!("REVOKE ALL, GRANT OPTION FROM {ADMIN_USER}");
    sql(&lab, "db1", &format!("{revoke};\n{}", grants()));
    wait_applied(&lab);
    lab
}

/// The output of `conclave grants` for the lab's release of MySQL.
pub fn grants() -> String {
    let is_8_0 = std::env::var("CONCLAVE_LAB_MYSQL").is_ok_and(|release| release == "8.0");
    grants_for(if is_8_0 { "8.0" } else { "8.4" })
}

/// The same for a release.
pub fn grants_for(server: &str) -> String {
    let mut command = std::process::Command::new(crate::program());
    let output = command.args(["grants", "--server", server]).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Runs a script as root on a host, and expects it to succeed.
pub fn shell(host: &Host, script: &str) {
    let output = host.run("sh", &["-ec", script], &[]).unwrap();
    assert!(output.status.success(), "{output:?}");
}

/// Changes the connection options of a replica's default channel.
pub fn relink(lab: &Lab, replica: &str, options: &str) {
    let change = format!("CHANGE REPLICATION SOURCE TO {options}");
    sql(lab, replica, &format!("STOP REPLICA IO_THREAD; {change}; START REPLICA IO_THREAD"));
}

/// With the default heartbeat period, replicas notice a silent primary only after a minute.
pub fn quicken_heartbeats(lab: &Lab) {
    for replica in ["db2", "db3"] {
        relink(lab, replica, "SOURCE_HEARTBEAT_PERIOD = 0.5");
    }
}

/// Waits until all servers have executed the transactions of db1.
pub fn wait_applied(lab: &Lab) {
    let executed = sql(lab, "db1", "SELECT @@gtid_executed");
    for server in lab.servers() {
        let has = format!("SELECT GTID_SUBSET('{executed}', @@gtid_executed)");
        stand::wait("a replica to apply", || server.sql_value(&has).unwrap() == "1");
    }
}

/// A group that is ready to fail over. It prefers db2.
pub fn group<'a>(lab: &'a Lab, mode: &str) -> Group<'a> {
    let group = group_with(lab, mode, |definition| definition);
    wait_ready(&group);
    group
}

/// A group with the profile's definition as `edit` changes it. The definition ends in its `[policy]` table.
pub fn group_with<'a>(lab: &'a Lab, mode: &str, edit: impl FnOnce(String) -> String) -> Group<'a> {
    if mode != "quorum" {
        sql(lab, "db1", "SET GLOBAL rpl_semi_sync_source_enabled = OFF");
    }
    managers(lab, mode, edit)
}

/// The same, and the servers' semi-sync settings stay as they are.
pub fn managers<'a>(lab: &'a Lab, mode: &str, edit: impl FnOnce(String) -> String) -> Group<'a> {
    let group = Group::form(lab, GroupSpec { mode: mode.into(), ..stand::spec() }).unwrap();
    let mut text = format!(
        "name = \"app1\"\nmode = \"{mode}\"\nadmin_account = \"{ADMIN_USER}\"\n\
         [defaults]\nssh = {{ user = \"dba\" }}\n"
    );
    for number in 1..=lab.servers().len().min(3) {
        text += &format!(
            "[[server]]\nname = \"db{number}\"\nhost = \"db{number}\"\nrack = \"rack{number}\"\n\
             replication_account = \"repl_db{number}\"\n{}",
            if number == 2 { "promotion = \"prefer\"\n" } else { "" }
        );
    }
    let vip = conclave_lab::WRITER_VIP;
    text += &format!("[vip.writer]\naddress = \"{vip}/24\"\ninterface = \"eth1\"\n[policy]\n");
    let file = group.dir().join("app1.toml");
    fs::write(&file, edit(text)).unwrap();
    group.expect("m1", &["cluster", "apply", file.to_str().unwrap()]).unwrap();
    group
}

/// Waits until the forecast for a dead mysqld has no refusal, and the group has learnt every server's files.
pub fn wait_ready(group: &Group<'_>) {
    let is_ready = |cluster: &Value| {
        let refusals = cluster["forecasts"][0]["refusals"].as_array();
        cluster["primary"].is_string()
            && refusals.is_some_and(|all| all.iter().all(|it| it["code"] == "gate.not_automatic"))
    };
    group.wait_cluster("waiting for a forecast without refusals", SOON, is_ready).unwrap();
    stand::wait("the servers' files to be learnt", || {
        let state = state(group);
        let mut members = state["members"].as_object().unwrap().values();
        members.all(|member| member["files"]["data_dir"] == "/srv/data")
    });
}

/// The cluster's replicated state.
pub fn state(group: &Group<'_>) -> Value {
    let file = group.dir().join("export.json");
    group.expect("client", &["group", "export", file.to_str().unwrap()]).unwrap();
    let text = fs::read_to_string(file).unwrap();
    serde_json::from_str::<Value>(&text).unwrap()["state"]["clusters"]["app1"].take()
}
