//! The node tools on real servers, as an operator without managers would use them after a disaster.

use std::{fs, path::Path};

use conclave_lab::{Host, Lab, LabSpec, mariadb, mysql5};

use super::kind::{Kind, Product, level, with};
use crate::cases::data::state;

const SOCKET: &str = "/run/mysqld/mysqld.sock";

/// Runs a tool on a host; its exit status and what it printed.
fn node(host: &Host, args: &[&str]) -> (Option<i32>, String) {
    let args = [&["node"], args].concat();
    let output = host.run(crate::program(), &args, b"").unwrap();
    let text = [output.stdout, output.stderr].concat();
    (output.status.code(), String::from_utf8_lossy(&text).into_owned())
}

fn must(host: &Host, args: &[&str]) -> String {
    let (code, text) = node(host, args);
    assert_eq!(code, Some(0), "{args:?}: {text}");
    text
}

/// Rows with what has gone wrong elsewhere: the word ROLLBACK, and bytes that are no text.
fn insert(host: &Host, from: u64, to: u64) {
    for id in from..to {
        let value = if id % 2 == 0 { "'\\nROLLBACK/*!*/;\\n'" } else { "x'00ff27'" };
        let insert =
            format!("INSERT INTO app.b VALUES ({id}, CONCAT({value}, '{}'))", "x".repeat(400));
        host.sql(&insert).unwrap();
    }
}

/// The source's file and position up to which a replica has applied, and its own relay log.
fn applied(kind: Kind, host: &Host) -> [String; 3] {
    let status = kind.say(host, "SHOW REPLICA STATUS").remove(0);
    [9, 21, 7].map(|column| status[column].clone())
}

/// The base name of the relay logs. The lab's MariaDB has no `relay_log`, like Debian's package.
fn relay_name(kind: Kind) -> &'static str {
    if kind.0 == Product::MariaDb { "mysqld-relay-bin" } else { "relay" }
}

/// As its family writes it.
fn executed(kind: Kind, host: &Host) -> String {
    let name = if kind.0 == Product::MariaDb { "gtid_current_pos" } else { "gtid_executed" };
    host.sql_value(&format!("SELECT @@GLOBAL.{name}")).unwrap().replace('\n', "")
}

/// Where the programs are that apply a log. The lab's 5.6 has none: those of 5.7 do.
fn bindir(kind: Kind, lab: &Lab) -> String {
    let dir = match kind.0 {
        Product::Mysql => lab.install().prefix().join("bin"),
        Product::Older(_) => mysql5::bin().unwrap(),
        Product::MariaDb => mariadb::bin().unwrap(),
    };
    dir.display().to_string()
}

pub fn replicas_are_brought_level_by_hand_from_relay_logs_and_the_dead_primary(kind: Kind) {
    let lab = kind.lab(LabSpec { managers: 1, ..with(super::TINY_FILES) });
    let [db1, db2, db3] = ["db1", "db2", "db3"].map(|name| lab.host(name).unwrap());
    let bindir = bindir(kind, &lab);
    db1.sql("CREATE TABLE app.b (id INT PRIMARY KEY, v BLOB)").unwrap();
    insert(&db1, 0, 20);
    level(&db2, &db1);
    level(&db3, &db1);
    // db3 falls behind, then db2, across rotations of all logs; then the primary dies.
    kind.say(&db3, "STOP REPLICA IO_THREAD");
    insert(&db1, 20, 70);
    level(&db2, &db1);
    kind.say(&db2, "STOP REPLICA IO_THREAD");
    insert(&db1, 70, 120);
    let (wanted_set, wanted) = (executed(kind, &db1), state(&db1));
    db1.kill_mysqld().unwrap();
    kind.say(&db3, "STOP REPLICA");
    kind.say(&db2, "STOP REPLICA");

    // What db2 has and db3 lacks, out of db2's relay logs.
    let [file, position, _] = applied(kind, &db3);
    let [latest_file, latest_position, relay_log] = applied(kind, &db2);
    let behind = ["--target_mlf", &file, "--target_rmlp", &position];
    let relay = ["--relay-dir", "/srv/data", "--current-relay-log", &relay_log];
    let find = [&["apply-diff-relay-logs", "--command", "find"][..], &relay, &behind].concat();
    let said = must(&db2, &find);
    assert!(said.starts_with(&format!("the difference begins in {}.", relay_name(kind))), "{said}");
    let test = |socket| {
        let test = ["apply_diff_relay_logs", "--command=test", "--client_bindir", &bindir];
        node(&db2, &[&test[..], &relay, &["--socket", socket]].concat()).0
    };
    assert_eq!([SOCKET, "/srv/none"].map(test), [Some(0), Some(1)]);
    let ssh = format!(
        "--ssh_options=-i {} -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null",
        lab.ssh_key().display()
    );
    let made = ["--diff-file-readtolatest", "/srv/diff", "--scp_host", &db3.ip().to_string(), &ssh];
    let generate =
        [&["apply_diff_relay_logs", "--command=generate_and_send"][..], &relay, &behind, &made]
            .concat();
    assert!(must(&db2, &generate).starts_with("50 transactions"), "it is whole");
    let text = b"DELIMITER ;\n# End of log file\nROLLBACK /* added by mysqlbinlog */;\n";
    let filtered = db3.run(crate::program(), &["node", "filter_mysqlbinlog"], text).unwrap();
    assert!(String::from_utf8_lossy(&filtered.stdout).contains("\n# ROLLBACK"), "{filtered:?}");

    // What nobody has, out of the dead primary's binary logs; by GTIDs and by position the same.
    let save = |from: &[&str], to: &str| {
        let save = ["save-binary-logs", "--command", "save", "--binlog-dir", "/srv/data"];
        node(&db1, &[&save[..], from, &["--output-file", to]].concat())
    };
    let (_, said) =
        save(&["--start_file", &latest_file, "--start_pos", &latest_position], "/srv/tail");
    assert!(said.starts_with("saved 50 transactions"), "{said}");
    let tail = fs::read(db1.srv().join("tail")).unwrap();
    if kind.has_gtids() {
        let beyond =
            |set: &str, to| save(&["--binlog-prefix", "binlog", "--exclude-gtids", set], to);
        let (_, said) = beyond(&executed(kind, &db2), "/srv/same");
        assert!(fs::read(db1.srv().join("same")).is_ok_and(|same| same == tail), "{said}");
        assert_eq!(beyond(&wanted_set, "/srv/none").0, Some(10));
        assert!(!db1.srv().join("none").exists());
    }
    for host in [&db2, &db3] {
        fs::copy(db1.srv().join("tail"), host.srv().join("tail")).unwrap();
    }

    let apply = |host: &Host, files: &str| {
        let args = ["apply-diff-relay-logs", "--command", "apply", "--apply-files", files];
        let login = ["--socket", SOCKET, "--workdir", "/srv", "--client-bindir", &bindir];
        node(host, &[&args[..], &login].concat())
    };
    for (host, files) in [(&db2, "/srv/tail"), (&db3, "/srv/diff,/srv/tail")] {
        let settings = || {
            ["super_read_only", "max_allowed_packet"]
                .map(|name| host.sql_value(&format!("SELECT @@GLOBAL.{name}")).ok())
        };
        // It fails at its first row, and leaves the server as it was.
        let rename = |names| kind.do_aside(host, &format!("RENAME TABLE {names}"));
        rename("app.b TO app.away");
        let before = settings();
        let (code, said) = apply(host, files);
        assert_eq!((code, said.contains("1146"), &settings()), (Some(22), true, &before), "{said}");
        rename("app.away TO app.b");
        host.run("sh", &["-c", "rm -f /srv/conclave-applied.*"], &[]).unwrap();
        // The second time changes nothing: the server passes over it, or it is refused.
        let passes_over = kind.has_gtids() && kind.0 != Product::MariaDb;
        for (expected, files) in [(0, files), (i32::from(!passes_over), "/srv/tail")] {
            let (code, said) = apply(host, files);
            assert_eq!(code, Some(expected), "{said}");
            assert_eq!(state(host), wanted);
        }
        if kind.0 != Product::MariaDb {
            assert_eq!(executed(kind, host), wanted_set);
        }
        assert_eq!(settings(), before);
    }
    // A file cut short is refused before anything of it is applied.
    fs::write(db2.srv().join("cut"), &tail[..tail.len() - 9]).unwrap();
    let (code, said) = apply(&db2, "/srv/cut");
    assert_eq!((code, said.contains("its end is missing")), (Some(1), true), "{said}");
}

pub fn relay_logs_that_are_applied_are_purged_and_replication_goes_on(kind: Kind) {
    let lab = kind.lab(LabSpec { managers: 1, ..with(super::TINY_FILES) });
    let [db1, db2] = ["db1", "db2"].map(|name| lab.host(name).unwrap());
    db1.sql("CREATE TABLE app.b (id INT PRIMARY KEY, v BLOB)").unwrap();
    insert(&db1, 0, 60);
    level(&db2, &db1);
    let relay_logs = || {
        let names = fs::read_dir(db2.srv().join("data")).unwrap();
        let names = names.map(|entry| entry.unwrap().file_name().into_string().unwrap());
        names.filter(|name| name.starts_with(&format!("{}.0", relay_name(kind)))).count()
    };
    assert!(relay_logs() > 4, "{} relay logs", relay_logs());
    let purge = ["purge_relay_logs", "--socket", SOCKET, "--workdir", "/srv"];
    let said = must(&db2, &purge);
    assert!(said.contains("; 0 applied ones are left\n"), "{said}");
    assert!(!said.contains("without second names"), "{said}");
    // The one in use, the one that the applier has just left, and perhaps one that came since.
    assert!(relay_logs() <= 3, "{} relay logs: {said}", relay_logs());
    assert!(!Path::new(&db2.srv()).join("conclave-relay-links").exists());
    assert_eq!(db2.sql_value("SELECT @@GLOBAL.relay_log_purge").unwrap(), "0");
    insert(&db1, 60, 65);
    level(&db2, &db1);
    // One that purges them itself is left alone, unless it is to stop that.
    db2.sql("SET GLOBAL relay_log_purge = ON").unwrap();
    assert!(must(&db2, &purge).starts_with("relay_log_purge is ON"), "it is said");
    must(&db2, &[&purge[..], &["--disable_relay_log_purge"]].concat());
    assert_eq!(db2.sql_value("SELECT @@GLOBAL.relay_log_purge").unwrap(), "0");
    // Without an applier nothing would be purged.
    kind.say(&db2, "STOP REPLICA SQL_THREAD");
    let (code, said) = node(&db2, &purge);
    assert_eq!((code, said.contains("the applier is not running")), (Some(1), true), "{said}");
    assert_eq!(kind.say(&db2, "SHOW REPLICA STATUS")[0][10], "Yes");
}
