//! A server whose GTIDs the managers discard gets a new `server_uuid`.

use conclave_core::{model::identity, state::GroupState};

use super::*;

/// Executes the saved tail of `server` on the primary.
fn replay(lab: &Lab, server: &Host, primary: &Host) {
    let bin = lab.install().prefix().join("bin");
    let sql = shell(
        server,
        &format!("{}/mysqlbinlog --no-defaults /srv/data.extra/*/*.0*", bin.display()),
    );
    let login = ["--no-defaults", "--socket=/run/mysqld/mysqld.sock"];
    let output = primary.run(bin.join("mysql").to_str().unwrap(), &login, sql.as_bytes()).unwrap();
    assert!(output.status.success(), "{output:?}");
}

fn cut_gtids_stay_unused(spec: GroupSpec) {
    with_shape(spec, &[], |lab, group, _| {
        let db1 = lab.host("db1").unwrap();
        let before = uuid(&db1);
        let own = format!("SELECT GTID_SUBTRACT('{before}:1-9999', @@gtid_executed)");
        let unused = db1.sql_value(&own).unwrap();
        with_waiting(lab, &db1, &insert(2), || kill(&db1));
        replaced(lab, group, "db1");
        healed_by(lab, group, "rewind");
        assert_ne!(uuid(&db1), before);

        group.expect("m1", &["switchover", "app1", "--yes", "--to", "db1"]).unwrap();
        db1.sql(&insert(3)).unwrap();
        assert_eq!(db1.sql_value(&own).unwrap(), unused);
        replay(lab, &db1, &db1);
        healing::wait_healed(lab, group).unwrap();
        assert!(lab.servers().iter().all(|it| has_row(it, 2) && has_row(it, 3)));
    });
}

#[test]
fn cut_gtids_stay_unused_and_the_saved_commits_can_be_executed_after_a_switchback() {
    cut_gtids_stay_unused(stand::spec());
}

#[test]
fn cut_gtids_stay_unused_with_witnesses() {
    cut_gtids_stay_unused(witnessed());
}

#[test]
fn restore_with_the_former_uuid_is_not_taken_for_the_managers_own_change() {
    with_cluster(&[], |lab, group, _| {
        let db1 = lab.host("db1").unwrap();
        let restart_with = |text: &str| {
            db1.systemctl(&["stop", "mysql"]).unwrap();
            std::fs::write(db1.srv().join("data/auto.cnf"), text).unwrap();
            db1.systemctl(&["start", "mysql"]).unwrap();
        };
        let former = shell(&db1, "cat /srv/data/auto.cnf");
        with_waiting(lab, &db1, &insert(2), || kill(&db1));
        replaced(lab, group, "db1");
        healed_by(lab, group, "rewind");
        let present = shell(&db1, "cat /srv/data/auto.cnf");

        restart_with(&former);
        stand::wait_problem(group, "problem.wrong_identity");
        let said = stand::say(group, "client", &["server", "accept", "app1", "db1", "--yes"]);
        assert!(String::from_utf8_lossy(&said.stderr).contains("GTIDs could repeat"), "{said:?}");
        restart_with(&present);
    });
}

#[test]
fn server_from_a_backup_that_lacks_transactions_of_its_former_uuid_is_copied() {
    with_cluster(&[], |lab, group, _| {
        let db1 = lab.host("db1").unwrap();
        shell(&db1, "install -d -o $(stat -c %U /srv/data/auto.cnf) /srv/backup");
        db1.sql("CLONE LOCAL DATA DIRECTORY = '/srv/backup/data'").unwrap();
        shell(&db1, "cp -a /srv/data/mysqld-auto.cnf /srv/data/*.pem /srv/backup/data || true");
        db1.sql(&insert(2)).unwrap();
        group.expect("m1", &["switchover", "app1", "--yes", "--to", "db2"]).unwrap();
        healing::wait_healed(lab, group).unwrap();

        db1.systemctl(&["stop", "mysql"]).unwrap();
        shell(&db1, "find /srv/data/ -mindepth 1 -delete; cp -a /srv/backup/data/. /srv/data");
        db1.systemctl(&["start", "mysql"]).unwrap();
        stand::wait_problem(group, "problem.wrong_identity");
        group.expect("client", &["server", "accept", "app1", "db1", "--yes"]).unwrap();
        healing::wait_healed(lab, group).unwrap();
        assert!(has_row(&db1, 2));
    });
}

#[test]
fn primary_spends_the_gtids_that_a_server_without_ssh_has_lost() {
    let lab = stand::lab();
    let group = stand::group(&lab, &[]);
    crate::cases::fence::redefine(&group, |text| {
        let text = text.replace("ssh = { user = \"root\" }\n", "");
        [&text[..text.find("[vip.writer]").unwrap()], &text[text.find("[policy]").unwrap()..]]
            .concat()
    });
    let (db1, db3) = (lab.host("db1").unwrap(), lab.host("db3").unwrap());
    let errant = format!("{}:1", uuid(&db3));
    db3.sql(&format!("SET GLOBAL super_read_only = OFF; {}", insert(7))).unwrap();
    stand::restart_with(&db3, "");
    stand::wait("the quarantine", || {
        recorded(&group, "db3")["standing"]["standing"] == "quarantined"
    });

    // A DBA removes the row and its GTID.
    let kept = format!("SELECT REPLACE(GTID_SUBTRACT(@@gtid_executed, '{errant}'), CHAR(10), '')");
    let kept = db3.sql_value(&kept).unwrap();
    db3.sql(&format!(
        "SET GLOBAL super_read_only = OFF; SET sql_log_bin = 0; DELETE FROM app.t WHERE id = 7;
        RESET BINARY LOGS AND GTIDS; SET GLOBAL gtid_purged = '{kept}'; SET GLOBAL super_read_only = ON;
        START REPLICA"
    ))
    .unwrap();
    let has_it = format!("SELECT GTID_SUBSET('{errant}', @@gtid_executed)");
    stand::wait("the empty transaction", || db3.sql_value(&has_it).unwrap() == "1");
    assert!(db1.sql_value(&has_it).unwrap() == "1" && !has_row(&db1, 7));
}

#[test]
fn server_that_starts_between_its_new_uuid_and_the_cut_is_rebuilt_without_an_operator() {
    with_cluster(&[], |lab, group, _| {
        let db1 = lab.host("db1").unwrap();
        let before = uuid(&db1);
        // Only the cut fails. The managers' check of the tool passes.
        install(&db1, "truncate", r#"[ "$4" = file ] && exec /usr/bin/truncate "$@""#);
        with_waiting(lab, &db1, &insert(2), || kill(&db1));
        replaced(lab, group, "db1");
        healed_by(lab, group, "copy");
        assert_eq!(Some(uuid(&db1)), identity::successor(&before, GroupState::FORMAT));
        assert!(!has_row(&db1, 2));
    });
}
