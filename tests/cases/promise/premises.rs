//! A premise that is false or cannot be seen takes the word "protected" away.

use conclave_lab::{Group, GroupSpec, LabSpec};

use super::{super::fence::redefine, SOON, count, edit_my_cnf, say, stand, starve, wait_risk};

#[test]
fn writable_boot_stays_a_risk_after_the_managers_have_made_the_server_read_only() {
    let lab = stand::prepared_lab();
    let mut group = stand::group(&lab, &[]);
    let db2 = lab.host("db2").unwrap();
    edit_my_cnf(&db2, |text| text.replace("read_only=ON", "read_only=OFF"));
    db2.kill_mysqld().unwrap();
    db2.start_mysqld().unwrap();
    stand::wait("db2 to be read-only", || {
        db2.sql_value("SELECT @@super_read_only").is_ok_and(|it| it == "1")
    });
    stand::restart(&mut group);
    let said = wait_risk(&group, "read_only_boot");
    assert!(
        said.contains("could lose writes or leave two primaries") && said.contains("at boot"),
        "{said}"
    );
    say(&group, &["cluster", "harden", "app1", "--apply"]);
    group.wait_healthy(SOON).unwrap();
}

#[test]
fn persisted_read_only_off_is_a_risk_until_harden_corrects_it() {
    let lab = stand::lab();
    let group = stand::group(&lab, &[]);
    lab.host("db1").unwrap().sql("SET PERSIST read_only = OFF").unwrap();
    wait_risk(&group, "read_only_boot");
    assert_eq!(say(&group, &["cluster", "harden", "app1", "--apply"]).0, Some(0));
    group.wait_healthy(SOON).unwrap();
}

#[test]
fn premises_that_neither_sql_nor_ssh_shows_need_an_operators_word() {
    let lab = stand::prepared_lab();
    let group = Group::form(&lab, GroupSpec { ..stand::spec() }).unwrap();
    let without_ssh = |text: &str| {
        text.lines()
            .filter(|it| !it.starts_with("ssh"))
            .map(|it| format!("{it}\n"))
            .collect::<String>()
    };
    let without_vips = |text: &str| {
        let text = without_ssh(text);
        format!("{}[policy]\n", &text[..text.find("[vip").or(text.find("[policy]")).unwrap()])
    };
    redefine(&group, without_vips);
    let said = wait_risk(&group, "kill_signal");
    assert!(said.contains("add \"kill_signal\" to assume"), "{said}");
    redefine(&group, |text| {
        without_vips(text)
            + "assume = [\"kill_signal\", \"read_only_boot\", \"transactional_tables\"]\n"
    });
    group.wait_healthy(SOON).unwrap();
    let said = say(&group, &["status", "app1"]).1;
    assert!(!said.contains("app1 is protected") && said.contains("\"proved_routes\""), "{said}");
    redefine(&group, |text| {
        without_vips(text)
            + "assume = [\"kill_signal\", \"read_only_boot\", \"transactional_tables\", \"proved_routes\"]\n"
    });
    stand::wait("protection", || say(&group, &["status", "app1"]).1.contains("app1 is protected"));
    // The word does not count against a fact.
    lab.host("db1").unwrap().sql("CREATE TABLE app.old (id INT) ENGINE = MyISAM").unwrap();
    assert!(wait_risk(&group, "transactional_tables").contains("app.old uses MyISAM"));
}

#[test]
fn replica_with_half_of_a_myisam_statement_is_not_promoted_and_is_named() {
    let lab = stand::lab();
    let [db1, db2, db3] = &lab.servers()[..] else { panic!("three servers") };
    let group = stand::group(&lab, &[]);
    redefine(&group, |text| {
        text.replace("name = \"db2\"\n", "name = \"db2\"\npromotion = \"prefer\"\n")
    });
    db1.sql("CREATE TABLE app.old (id INT PRIMARY KEY, v VARCHAR(1000)) ENGINE = MyISAM").unwrap();
    assert!(say(&group, &["cluster", "harden", "app1"]).1.contains("app1"));
    wait_risk(&group, "transactional_tables");
    starve(db2, db1, 1000);
    db1.sql(
        "SET cte_max_recursion_depth = 5000; INSERT INTO app.old WITH RECURSIVE r (n) AS \
         (SELECT 1 UNION ALL SELECT n + 1 FROM r WHERE n < 5000) SELECT n, REPEAT('x', 1000) FROM r",
    )
    .unwrap();
    stand::wait("db3 to have the rows", || count(db3, "app.old") == "5000");
    db1.kill_mysqld().unwrap();
    let primary = lab.host(&stand::new_primary(&group, "db1")).unwrap();
    assert_eq!(count(&primary, "app.old"), "5000");
    let loss = stand::report(&group)["loss"].to_string();
    assert!(loss.contains("not ruled out") && loss.contains("MyISAM"), "{loss}");
    // Status names an unmet requirement only after the replica's first probe since the failover.
    stand::wait("status to name db2's half of a statement", || {
        say(&group, &["status", "app1"]).1.contains("half of a statement")
    });
}

#[test]
fn errant_delete_is_not_replayed_without_an_operator_and_an_errant_analyze_is() {
    let lab = stand::lab();
    let [db1, db2, db3] = &lab.servers()[..] else { panic!("three servers") };
    let group = stand::group(&lab, &[]);
    redefine(&group, |text| {
        text.replace("name = \"db3\"\n", "name = \"db3\"\npromotion = \"never\"\n")
    });
    db1.sql("INSERT INTO app.t VALUES (1, 'a', NOW())").unwrap();
    stand::wait("the row to arrive", || count(db2, "app.t") == "1");
    let by_hand = |sql: &str| {
        db2.sql(&format!(
            "SET GLOBAL super_read_only = OFF; {sql}; SET GLOBAL super_read_only = ON"
        ))
        .unwrap()
    };
    let wait_forecast = |to: Option<&str>| {
        let is_so = |it: &serde_json::Value| {
            stand::problems(it).contains(&"problem.errant".into())
                && it["forecasts"][0]["to"].as_str() == to
        };
        group.wait_cluster(&format!("waiting for the forecast {to:?}"), SOON, is_so).unwrap();
    };
    by_hand("ANALYZE TABLE app.t");
    wait_forecast(Some("db2"));
    by_hand("DELETE FROM app.t");
    wait_forecast(None);
    db1.kill_mysqld().unwrap();
    super::wait_refused(&group, &["--to overrides this"]);
    assert_eq!(count(db3, "app.t"), "1");
    let (code, said) = say(&group, &["failover", "app1", "--to", "db2", "--yes"]);
    assert_eq!(code, Some(0), "{said}");
    assert!(stand::report(&group)["loss"].to_string().contains("may change rows"));
}

#[test]
fn binlog_filter_of_the_primary_is_named_by_status_and_by_the_report() {
    let spec = LabSpec { my_cnf: vec!["binlog_ignore_db=billing".into()], ..LabSpec::default() };
    let lab = stand::lab_of(spec);
    let group = stand::group(&lab, &[]);
    let said = say(&group, &["status", "app1"]).1;
    assert!(said.contains("app1 is partly protected") && said.contains("binlog filters"), "{said}");
    lab.host("db1").unwrap().kill_mysqld().unwrap();
    stand::new_primary(&group, "db1");
    let loss = stand::report(&group)["loss"].to_string();
    assert!(
        loss.contains("not ruled out") && loss.contains("binlog_ignore_db = billing"),
        "{loss}"
    );
}

#[test]
fn each_harmful_variable_is_a_risk_while_it_is_set() {
    let lab = stand::prepared_lab();
    let group = stand::group(&lab, &[]);
    let db2 = lab.host("db2").unwrap();
    for (check, name, value) in [
        ("exact_applier", "replica_exec_mode", "IDEMPOTENT"),
        ("exact_applier", "replica_type_conversions", "ALL_LOSSY"),
        ("binlog_errors", "binlog_error_action", "IGNORE_ERROR"),
        ("exact_applier", "default_storage_engine", "BLACKHOLE"),
        ("logged_rows", "init_connect", "'SET SQL_LOG_BIN = 0'"),
    ] {
        db2.sql(&format!("SET GLOBAL {name} = {value}")).unwrap();
        assert!(wait_risk(&group, check).contains(name));
        db2.sql(&format!("SET GLOBAL {name} = DEFAULT")).unwrap();
        group.wait_healthy(SOON).unwrap();
    }
    stand::restart_with(&db2, "replica_skip_errors=1062\npersisted_globals_load=OFF");
    assert!(
        wait_risk(&group, "persisted_settings").contains("replica_skip_errors = OFF (it is 1062)")
    );
}

#[test]
fn status_names_an_init_file_a_channel_option_and_the_settings_of_a_useless_candidate() {
    let lab = stand::lab();
    let group = stand::group(&lab, &[]);
    let [_, db2, db3] = &lab.servers()[..] else { panic!("three servers") };
    let wait_for = |list: &str, words: &str| {
        group.wait_cluster(words, SOON, |it| it[list].to_string().contains(words)).unwrap()
    };
    db3.sql("STOP REPLICA; CHANGE REPLICATION SOURCE TO SOURCE_CONNECTION_AUTO_FAILOVER = 1; START REPLICA; SET GLOBAL max_user_connections = 90").unwrap();
    assert!(wait_risk(&group, "sole_control").contains("SOURCE_CONNECTION_AUTO_FAILOVER = 0"));
    wait_for("notes", "on db3, max_user_connections is 90");

    std::fs::write(db2.srv().join("init.sql"), "DO 1;\n").unwrap();
    stand::restart_with(db2, &format!("init_file=/srv/init.sql\nbind_address={}", db2.ip()));
    wait_for("problems", "would refuse connections to VIP");
    std::fs::write(db2.srv().join("init.sql"), "SET GLOBAL read_only = OFF;\n").unwrap();
    assert!(wait_risk(&group, "harmless_init_file").contains("a failover to db3"));
    db3.sql("SET GLOBAL transaction_read_only = ON").unwrap();
    assert!(wait_for("problems", "transaction_read_only is ON")["forecasts"][0]["to"].is_null());
}

#[test]
fn application_with_a_privileged_role_is_a_risk_and_unreadable_roles_are_noted() {
    let lab = stand::lab();
    let group = stand::group(&lab, &[]);
    let (db1, _writer) = (lab.host("db1").unwrap(), stand::slow_writer(&lab));
    db1.sql("CREATE ROLE a, b; GRANT CONNECTION_ADMIN ON *.* TO a; GRANT a TO b; GRANT b TO app")
        .unwrap();
    assert!(wait_risk(&group, "unprivileged_applications").contains("privileges: app)"));
    for object in ["*.*", "mysql.role_edges"] {
        db1.sql(&format!("REVOKE SELECT ON {object} FROM conclave@'10.77.%'")).unwrap();
    }
    group
        .wait_cluster("waiting for the note", SOON, |it| {
            it["notes"].as_array().into_iter().flatten().any(|it| it["code"] == "note.roles_unseen")
        })
        .unwrap();
}
