//! A copy destroys nothing (docs/internals/copy.md).

use conclave_lab::{Group, Host, Lab, LabSpec, mariadb};

use super::{SOON, has_row, insert, shell, stand};

const REJOIN: [&str; 5] = ["rejoin", "app1", "db3", "--discard-all", "--yes"];

/// The files of InnoDB and the logs are in folders of their own. One is on another mount, and so is the data directory.
const LAYOUT: &str = r#"cd /srv; mkdir system redo logs data/undo data/tls
    mount --bind data data; mount --bind redo redo
    mv data/ibdata1 system; mv data/undo*[0-9] data/undo 2>/dev/null || :
    mv data/ib_logfile0 'data/#innodb_redo' redo 2>/dev/null || :
    echo site >data/tls/key; echo site >data/ring
    printf '%s\n' innodb_data_home_dir=/srv/system innodb_log_group_home_dir=/srv/redo innodb_undo_directory=./undo \
        relay_log=/srv/logs/in relay_log_index=/srv/logs/in-list.index >>my.cnf"#;

/// Writes a row that only this server has, and that no binary log shows.
fn write_unlogged(server: &Host, before: &str, after: &str) {
    let write = "SET sql_log_bin = 0; INSERT INTO app.t (id, v) VALUES (2, 'only-copy')";
    server.sql(&format!("{before}{write}{after}")).unwrap();
}

/// The command with which status advises to delete the files of that note.
fn removal(group: &Group<'_>, code: &str) -> String {
    let mut found = None;
    stand::wait("status to name the folder", || {
        // This command audits the hosts at once.
        stand::say(group, "client", &["cluster", "harden", "app1"]);
        let cluster = group.cluster().unwrap_or_default();
        let note = cluster["notes"].as_array().into_iter().flatten().find(|it| it["code"] == code);
        found = note.and_then(|it| Some(it["sentence"].as_str()?.split('`').nth(1)?.to_owned()));
        found.is_some()
    });
    found.unwrap()
}

fn copies_and_keeps(lab: &Lab, (replica, change): (&str, &str), (before, after): (&str, &str)) {
    let (db1, db3) = (lab.host("db1").unwrap(), lab.host("db3").unwrap());
    db3.sql(&format!("STOP {replica}; RESET {replica} ALL")).unwrap();
    shell(&db3, "pid=$(cat /run/mysqld/mysqld.pid); kill $pid; tail --pid=$pid -f /dev/null");
    shell(&db3, &format!("set -e; {LAYOUT}"));
    stand::wait("the end of mysqld", || db3.mysqld_pid().unwrap().is_none());
    db3.start_mysqld().unwrap();
    db3.sql(&format!("{change}; START {replica}")).unwrap();
    let group = stand::group_in(lab, "fenced", &[]);
    db1.sql(&insert(1)).unwrap();
    stand::wait("the row", || has_row(&db3, 1));
    write_unlogged(&db3, before, after);
    db3.restart_after(Some(std::time::Duration::ZERO)).unwrap();

    group.expect("m1", &REJOIN).unwrap();
    assert!(has_row(&db3, 1) && !has_row(&db3, 2));
    let removal = removal(&group, "note.old_data");
    shell(&db3, &removal.replace("rm -r", "grep -rqa only-copy"));
    assert!(removal.contains("/srv/data/.conclave/") && removal.contains("/srv/redo/.conclave/"));
    shell(&db3, &removal);
    assert_eq!(shell(&db3, "cat /srv/data/tls/key /srv/data/ring"), "site\nsite\n");
    db1.sql(&insert(3)).unwrap();
    stand::wait("replication", || has_row(&db3, 3));
}

#[test]
fn clone_keeps_the_old_data_of_a_mount_point_with_files_in_other_folders() {
    let unlock = ("SET GLOBAL super_read_only = OFF; ", "; SET GLOBAL super_read_only = ON");
    let lab = stand::prepared_lab();
    let change = conclave_lab::change_source("db3", lab.host("db1").unwrap().ip());
    copies_and_keeps(&lab, ("REPLICA", &change), unlock);
}

#[test]
fn mariadb_backup_keeps_the_old_data_of_a_mount_point_with_files_in_other_folders() {
    let lab = mariadb::up_replicated(LabSpec::default()).unwrap();
    let bin = mariadb::bin().unwrap();
    for server in lab.servers() {
        let tools =
            "mount -t tmpfs tmpfs /usr/local/bin; for it in mariadb mariadb-backup mbstream";
        shell(&server, &format!("{tools}; do ln -s {}/$it /usr/local/bin; done", bin.display()));
    }
    let change = mariadb::change_source("db3", &lab.host("db1").unwrap());
    copies_and_keeps(&lab, ("SLAVE", &change), ("", ""));
}

#[test]
fn old_data_returns_if_mysqld_does_not_start_on_the_copy() {
    super::with_cluster(&[], |lab, group, _| {
        let db3 = lab.host("db3").unwrap();
        stand::wait("the row", || has_row(&db3, 1));
        let unlock = "SET GLOBAL super_read_only = OFF; ";
        write_unlogged(&db3, unlock, "; SET GLOBAL super_read_only = ON");
        // Only a copy has this folder before its first start.
        let check = "[Service]\nExecStartPre=/usr/bin/test ! -e /srv/data/#clone/#view_status\n";
        let drop_in = db3.srv().join("units/mysql.service.d/check.conf");
        std::fs::write(&drop_in, check).unwrap();
        db3.systemctl(&["daemon-reload"]).unwrap();

        let _command = group.start_cli("m1", &REJOIN).unwrap();
        let removal = removal(group, "note.failed_copy");
        assert!(has_row(&db3, 2));
        std::fs::remove_file(drop_in).unwrap();
        db3.systemctl(&["daemon-reload"]).unwrap();
        shell(&db3, &removal);
        group
            .wait_cluster("the next copy", SOON * 2, |it| it["routine"]["is_over"] == true)
            .unwrap();
        shell(&db3, "grep -rqa only-copy /srv/data.extra");
    });
}
