//! Procedures of MySQL's manual and of common runbooks, by a DBA who has forgotten Conclave. No server is drained.
//!
//! After each procedure the DBA runs the commands that status prints. The cluster is then protected, and each server has
//! every row. A client writes throughout, and loses nothing.

use std::cell::RefCell;

use conclave_lab::{Group, Host, Lab, Writer, change_source, healing};
use serde_json::Value;

use super::stand::{self, SOON};

struct Dba<'a> {
    lab: &'a Lab,
    group: &'a Group<'a>,
    writer: RefCell<Option<Writer>>,
}

fn play(procedures: impl FnOnce(&Dba<'_>)) {
    let (lab, _systemds) = healing::lab(&stand::spec()).unwrap();
    let group = healing::group(&lab, stand::spec(), &[]).unwrap();
    let dba = Dba { lab: &lab, group: &group, writer: Some(stand::slow_writer(&lab)).into() };
    dba.primary()
        .sql("CREATE TABLE app.z (id INT PRIMARY KEY); INSERT INTO app.z VALUES (1), (2), (3)")
        .unwrap();
    procedures(&dba);
    let primary = dba.primary().name();
    stand::nothing_lost(&lab, dba.writer.into_inner().unwrap(), &primary);
    healing::wait_healed(&lab, &group).unwrap();
}

fn sql(server: &Host, statements: &str) {
    server.sql_within(SOON, statements).unwrap();
}

fn reset(server: &Host) -> &'static str {
    match server.sql_value("SELECT @@version").unwrap().starts_with("8.0") {
        true => "RESET MASTER",
        false => "RESET BINARY LOGS AND GTIDS",
    }
}

fn rows(server: &Host) -> Option<String> {
    server.sql_value("SELECT COUNT(*) FROM app.z").ok()
}

impl Dba<'_> {
    fn primary(&self) -> Host {
        self.lab
            .host(healing::wait_protected(self.group).unwrap()["primary"].as_str().unwrap())
            .unwrap()
    }

    /// The primary, and its two replicas.
    fn servers(&self) -> [Host; 3] {
        let (primary, mut all) = (self.primary().name(), self.lab.servers());
        all.sort_by_key(|it| it.name() != primary);
        all.try_into().ok().unwrap()
    }

    fn writes(&self) {
        stand::writes_again(self.writer.borrow_mut().as_mut().unwrap(), stand::now());
    }

    /// Waits for this code in status, and returns the first wanted action of its remedy.
    fn action(&self, code: &str, is_wanted: fn(&Value) -> bool) -> Value {
        let find = |cluster: &Value| {
            let all =
                ["problems", "notes"].into_iter().filter_map(|it| cluster[it].as_array()).flatten();
            let mut actions = all
                .filter(|it| it["code"] == code)
                .filter_map(|it| it["actions"].as_array())
                .flatten();
            actions.find(|it| is_wanted(it)).cloned()
        };
        find(&self.group.wait_cluster(code, SOON, |it| find(it).is_some()).unwrap()).unwrap()
    }

    /// The arguments of the command in the remedy for this code.
    fn remedy(&self, code: &str) -> Vec<String> {
        serde_json::from_value(self.action(code, |it| it["args"].is_array())["args"].clone())
            .unwrap()
    }

    fn follow(&self, code: &str) {
        let words = self.remedy(code);
        self.group
            .expect("m1", &words.iter().map(String::as_str).chain(["--yes"]).collect::<Vec<_>>())
            .unwrap();
    }

    /// The server's last pass; null while its rows are in doubt.
    fn last_pass(&self, server: &Host, cluster: &Value) -> Value {
        let mut all = cluster["servers"].as_array().into_iter().flatten();
        let found = all.find(|it| it["name"] == server.name() && it["missing_rows"].is_null());
        found.map(|it| it["last_pass"].clone()).unwrap_or_default()
    }

    /// Waits until a pass of the leader after `before` has ended the doubt about the server.
    fn awaits_pass(&self, server: &Host, before: &Value) {
        let is_new = |it: Value| it["result"] == "equal" && it != *before;
        self.group.wait_cluster("a pass", SOON, |it| is_new(self.last_pass(server, it))).unwrap();
    }

    fn ends_protected(&self, procedure: &str) {
        println!("== {procedure}");
        self.writes();
        let [primary, one, other] = self.servers();
        stand::wait("each server to have every row", || {
            [&one, &other].iter().all(|it| rows(it) == rows(&primary))
        });
    }

    /// Replaces a replica's data by a dump of the primary, which passes through `filter`.
    fn reload(&self, primary: &Host, replica: &Host, filter: &str) {
        let tools = self.lab.install().prefix().join("bin");
        let client = |name| {
            format!("{}/{name} --no-defaults --socket=/run/mysqld/mysqld.sock", tools.display())
        };
        sql(replica, "STOP REPLICA");
        let dump =
            format!("{} --single-transaction --databases app | {filter}", client("mysqldump"));
        let dump = primary.run_within(SOON, "sh", &["-c", &dump], b"").unwrap().stdout;
        sql(
            replica,
            &format!("RESET REPLICA ALL; {}; SET GLOBAL super_read_only = OFF", reset(replica)),
        );
        let load = replica.run_within(SOON, "sh", &["-c", &client("mysql")], &dump).unwrap();
        assert!(load.status.success(), "{load:?}");
        assert_eq!(self.remedy("problem.set_aside")[0], "undrain");
        assert_ne!(self.group.cluster().unwrap()["protection"]["level"], "full");
        assert!(replica.sql("SHOW REPLICA STATUS").unwrap().is_empty());
        let link = change_source(&replica.name(), primary.ip());
        sql(replica, &format!("SET GLOBAL super_read_only = ON; {link}; START REPLICA"));
    }

    fn moves_data_directory(&self, server: &Host, meanwhile: impl FnOnce()) {
        server.systemctl(&["stop", "mysql"]).unwrap();
        let moved =
            |script| assert!(server.run("sh", &["-ec", script], b"").unwrap().status.success());
        moved("mv /srv/data /srv/moved");
        meanwhile();
        assert!(server.sql("SELECT 1").is_err());
        moved("mv /srv/moved /srv/data");
    }
}

#[test]
fn procedures_on_a_replica_lose_no_write_and_need_at_most_the_printed_command() {
    play(|dba| {
        let [primary, replica, other] = dba.servers();
        dba.reload(&primary, &replica, "sed '/^DROP TABLE IF EXISTS .z.;/i DO SLEEP(4);'");
        dba.awaits_pass(&replica, &Value::Null);
        dba.ends_protected("a reload from a dump");

        dba.reload(&primary, &replica, "sed '/^INSERT INTO .z. /,$d'");
        dba.action("note.rows_in_doubt", |_| true);
        let forecast = healing::wait_protected(dba.group).unwrap()["forecasts"][0]["to"].clone();
        assert_eq!((rows(&replica).unwrap(), forecast), ("0".into(), other.name().into()));
        assert_eq!(dba.group.cli("m1", &["verify", "app1"]).unwrap().status.code(), Some(4));
        dba.group
            .expect("m1", &["rejoin", "app1", &replica.name(), "--discard-all", "--yes"])
            .unwrap();
        dba.ends_protected("an interrupted reload");

        let row = "INSERT INTO app.z VALUES (4)";
        sql(
            &replica,
            &format!(
                "SET GLOBAL super_read_only = OFF; SET sql_log_bin = 0; {row}; SET GLOBAL super_read_only = ON"
            ),
        );
        sql(&primary, row);
        let failed = "SELECT APPLYING_TRANSACTION FROM performance_schema.replication_applier_status_by_worker WHERE LAST_ERROR_NUMBER > 0";
        stand::wait_problem(dba.group, "problem.replica_broken");
        let gtid = replica.sql_value(failed).unwrap();
        sql(
            &replica,
            &format!(
                "STOP REPLICA; SET gtid_next = '{gtid}'; BEGIN; COMMIT; SET gtid_next = AUTOMATIC; START REPLICA"
            ),
        );
        dba.ends_protected("a skipped transaction");
        dba.awaits_pass(&replica, &Value::Null);

        sql(
            &replica,
            "STOP REPLICA SQL_THREAD; FLUSH TABLES; FLUSH PRIVILEGES; START REPLICA SQL_THREAD",
        );
        let own = format!(
            "SELECT GTID_SUBSET('{}:1-2', @@gtid_executed)",
            replica.sql_value("SELECT @@server_uuid").unwrap()
        );
        replica.systemctl(&["restart", "mysql"]).unwrap();
        stand::wait("the empty transactions", || primary.sql_value(&own).unwrap() == "1");
        dba.ends_protected("a backup's FLUSH, and a restart");

        dba.moves_data_directory(&replica, || {
            drop(stand::wait_problem(dba.group, "problem.server_unreachable"))
        });
        replica.systemctl(&["start", "mysql"]).unwrap();
        dba.ends_protected("a replica's data directory");

        let link = change_source(&replica.name(), other.ip());
        sql(&replica, &format!("STOP REPLICA; {link}; START REPLICA"));
        dba.remedy("problem.set_aside");
        dba.writes();
        let source = "SELECT HOST FROM performance_schema.replication_connection_configuration";
        assert_eq!(replica.sql_value(source).unwrap(), other.ip().to_string());
        dba.follow("problem.set_aside");
        dba.ends_protected("a replica behind a replica");

        let before = dba.last_pass(&replica, &dba.group.cluster().unwrap());
        sql(&replica, "STOP REPLICA");
        let executed = replica.sql_value("SELECT REPLACE(@@gtid_executed, '\\n', '')").unwrap();
        sql(
            &replica,
            &format!("{}; SET GLOBAL gtid_purged = '{executed}'; START REPLICA", reset(&replica)),
        );
        dba.awaits_pass(&replica, &before);
        dba.ends_protected("a rewritten gtid_purged");
    });
}

#[test]
fn procedures_on_the_primary_lose_no_write_and_need_at_most_the_printed_command() {
    play(|dba| {
        let [old, new, other] = dba.servers();
        sql(&old, "SET GLOBAL super_read_only = ON; SET GLOBAL rpl_semi_sync_source_enabled = OFF");
        let executed = old.sql_value("SELECT REPLACE(@@gtid_executed, '\\n', '')").unwrap();
        sql(
            &new,
            &format!(
                "SELECT WAIT_FOR_EXECUTED_GTID_SET('{executed}'); STOP REPLICA; RESET REPLICA ALL; SET GLOBAL read_only = OFF"
            ),
        );
        assert_eq!(dba.remedy("problem.moved_by_hand"), ["cluster", "adopt", "app1"]);
        for server in [&other, &old] {
            sql(
                server,
                &format!(
                    "STOP REPLICA; {}; START REPLICA",
                    change_source(&server.name(), new.ip())
                ),
            );
        }
        dba.group.wait_cluster("the adoption", SOON, |it| it["primary"] == new.name()).unwrap();
        dba.ends_protected("a switch of the source by hand");

        let [primary, ..] = dba.servers();
        dba.moves_data_directory(&primary, || {
            dba.group
                .wait_cluster("the failover", SOON, |it| {
                    it["primary"] != primary.name() && it["attempt"].is_null()
                })
                .unwrap();
            dba.remedy("problem.former");
            dba.writes();
        });
        dba.follow("problem.former");
        dba.ends_protected("the primary's data directory");

        let [primary, ..] = dba.servers();
        sql(
            &primary,
            "SET sql_log_bin = 0; SET GLOBAL gtid_purged = '+11111111-2222-3333-4444-555555555555:1-500'; INSERT INTO app.z VALUES (5)",
        );
        dba.remedy("problem.unlogged_import");
        assert_eq!(dba.group.cluster().unwrap()["protection"]["level"], "at_risk");
        for id in primary
            .sql("SELECT id FROM information_schema.processlist WHERE command LIKE 'Binlog Dump%'")
            .unwrap()
        {
            sql(&primary, &format!("KILL {}", id[0]));
        }
        dba.writes();
        // Healing copies the data to a replica that commits do not need.
        stand::wait("the copies", || {
            let cluster = dba.group.cluster().unwrap();
            let is_idle = cluster["chores"] == Value::Array(Vec::new());
            if is_idle
                && stand::problems(&cluster).iter().all(|it| it == "problem.unlogged_import")
                && cluster["problems"][0]["actions"][0]["kind"] == "rejoin"
            {
                dba.follow("problem.unlogged_import");
            }
            cluster["health"] == "ok"
        });
        dba.ends_protected("a default dump in the primary");

        // A reset under writes can lose a commit, as the manual says. So the client pauses for the reset itself.
        let [primary, ..] = dba.servers();
        stand::nothing_lost(dba.lab, dba.writer.take().unwrap(), &primary.name());
        sql(&primary, reset(&primary));
        stand::wait_problem(dba.group, "problem.history_reset");
        primary.systemctl(&["stop", "mysql"]).unwrap();
        dba.group
            .wait_cluster("the failover", SOON, |it| {
                it["primary"] != primary.name() && it["attempt"].is_null()
            })
            .unwrap();
        let start = dba.remedy("problem.former");
        let said =
            dba.group.cli("m1", &start.iter().map(String::as_str).collect::<Vec<_>>()).unwrap();
        assert!(String::from_utf8_lossy(&said.stderr).contains("--discard-all"), "{said:?}");
        dba.writer.replace(Some(stand::slow_writer(dba.lab)));
        dba.follow("problem.cannot_follow");
        dba.ends_protected("a reset of the primary's binlogs");
    });
}
