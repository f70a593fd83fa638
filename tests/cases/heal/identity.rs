//! A server whose GTIDs the managers discard gets a new `server_uuid`.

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
fn server_that_starts_between_its_new_uuid_and_the_cut_is_rebuilt_without_an_operator() {
    with_cluster(&[], |lab, group, _| {
        let db1 = lab.host("db1").unwrap();
        let before = uuid(&db1);
        // Only the cut fails. The managers' check of the tool passes.
        install(&db1, "truncate", r#"[ "$4" = file ] && exec /usr/bin/truncate "$@""#);
        with_waiting(lab, &db1, &insert(2), || kill(&db1));
        replaced(lab, group, "db1");
        healed_by(lab, group, "copy");
        assert_eq!(Some(uuid(&db1)), conclave_core::model::identity::successor(&before));
        assert!(!has_row(&db1, 2));
    });
}
