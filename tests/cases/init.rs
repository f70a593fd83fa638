//! `conclave init` on real servers. The tutorial's case goes on from there to a failover.

use std::{fs, process::Output};

use conclave_lab::{ADMIN_PASSWORD, Host, Lab, LabSpec, REPL_PASSWORD, mariadb};
use serde_json::{Value, json};

use super::stand::SOON;

/// Runs `conclave init` in the client's `/srv`, without a terminal.
fn init(client: &Host, flags: &str) -> Output {
    let mut args = vec!["-C", "/srv", crate::program(), "init", "-o", "json"];
    args.extend(flags.split_whitespace());
    client.run("env", &args, b"").unwrap()
}

fn findings(client: &Host, flags: &str) -> Value {
    let output = init(client, flags);
    assert!(output.status.success(), "{output:?}");
    serde_json::from_slice(&output.stdout).unwrap()
}

fn column(rows: &Value, key: &str) -> Value {
    rows.as_array().unwrap().iter().map(|row| row[key].clone()).collect()
}

/// Types each answer once the terminal shows one more question, and a password once the echo is off. Returns the screen.
pub(super) const DIALOGUE: &str = r#"
cd /srv; : >screen; conclave=$1; shift
is_asked() {
    # The screen is read once, because it may change between two reads. The dot keeps a final line end.
    shown=$(cat screen; echo .)
    [ "$shown" != "${answered:-}" ] || return 1
    case $(printf '%s' "$shown" | tail -n 1) in
    Password*': .') stty -a -F "$(cat terminal)" | grep -qw -e -echo ;;
    *': .') ;;
    *) return 1 ;;
    esac
}
for answer; do
    tries=0
    until is_asked; do
        [ $((tries += 1)) -lt 600 ] || exit 1
        sleep 0.05
    done
    answered=$shown
    printf '%s\r' "$answer"
done | script -qefc "tty >terminal; exec '$conclave' init" /dev/null >screen
status=$?; cat screen; exit $status
"#;

#[test]
fn init_finds_the_servers_refuses_wrong_input_and_asks_on_a_terminal() {
    let spec = LabSpec { managers: 0, unset: vec!["report_host".into()], ..LabSpec::default() };
    let lab = Lab::up_replicated(spec).unwrap();
    let (client, db1) = (lab.host("client").unwrap(), lab.host("db1").unwrap());
    let long = "x".repeat(33);
    let files =
        [("admin", ADMIN_PASSWORD), ("repl", REPL_PASSWORD), ("wrong", "hunter2"), ("long", &long)];
    for (name, password) in files {
        fs::write(client.srv().join(name), password).unwrap();
    }

    db1.sql("SET GLOBAL rpl_semi_sync_source_timeout = 10000").unwrap();
    let found = findings(&client, "db3 --check --password-file admin");
    assert_eq!(column(&found["servers"], "name"), json!(["db1", "db2", "db3"]));
    assert_eq!(column(&found["servers"], "role"), json!(["primary", "replica", "replica"]));
    let accounts = column(&found["servers"], "replication_account");
    assert_eq!(accounts, json!(["repl_db1", "repl_db2", "repl_db3"]));
    assert_eq!(
        column(&found["modes"], "verdict"),
        json!(["needs_changes", "not_possible", "ready"])
    );
    assert_eq!(column(&found["modes"][0]["needs"], "code"), json!(["timeout"]));
    assert_eq!(found["ssl_mode"], "required");

    let script = "db1 --managers db1,db2,db3 --password-file";
    let ssh = format!("--ssh-key {} --known-hosts", lab.ssh_key().display());
    let known = lab.known_hosts().display().to_string();
    let all = "admin --mode quorum --replication-password-file";
    for (flags, code) in [
        ("wrong --no-ssh".to_owned(), 1),
        ("admin --mode quorum".to_owned(), 2),
        ("admin --no-ssh --replication-password-file repl".to_owned(), 2),
        ("admin --no-ssh --replication-password-file repl --mode fenced".to_owned(), 1),
        ("admin --no-ssh --mode quorum".to_owned(), 2),
        (format!("{all} wrong --no-ssh"), 1),
        (format!("{all} long --no-ssh"), 1),
        (format!("{all} repl --no-ssh --primary-replication-user missing"), 1),
        (format!("{all} repl --no-ssh --rack db9=east"), 2),
        (format!("{all} repl {ssh} /dev/null"), 1),
        (format!("{all} repl {ssh} {known} --vip 192.0.2.100/24"), 2),
    ] {
        let output = init(&client, &format!("{script} {flags}"));
        assert_eq!(output.status.code(), Some(code), "{flags}: {output:?}");
        assert!(!format!("{output:?}").contains("hunter2"), "{output:?}");
        assert!(!client.srv().join("conclave-app1").exists(), "{flags}");
    }
    let complete =
        format!("{script} {all} repl {ssh} {known} --vip 10.77.200.100/24 --rack db2=east");
    let found = findings(&client, &complete);
    assert_eq!(found["bundles"].as_array().unwrap().len(), 3);
    assert_eq!(found["set_up_lacks"][0], "--heal");
    let definition =
        conclave::config::cluster::load(&client.srv().join("conclave-app1/app1.toml")).unwrap();
    assert_eq!(definition.writer.unwrap().interface, "eth1");
    assert_eq!(definition.servers[1].rack, "east");
    assert_eq!(init(&client, &complete).status.code(), Some(1), "the directory exists");

    // The wrong answers are asked for again: a name, two managers, a mode and a password.
    let answers = [
        "db2",
        "my shop",
        "shop",
        "no",
        "",
        ADMIN_PASSWORD,
        "db1 db2",
        "db1 db2 db3",
        "none",
        "fenced",
        "",
        "hunter2",
        REPL_PASSWORD,
    ];
    let args = [&["-c", DIALOGUE, "sh", crate::program()], &answers[..]].concat();
    let output = client.run_within(SOON, "sh", &args, b"").unwrap();
    let screen = String::from_utf8_lossy(&output.stdout);
    println!("{screen}");
    assert!(output.status.success(), "{output:?}");
    assert!([ADMIN_PASSWORD, REPL_PASSWORD, "hunter2"].iter().all(|it| !screen.contains(it)));
    let definition =
        conclave::config::cluster::load(&client.srv().join("conclave-shop/shop.toml")).unwrap();
    assert_eq!(definition.mode.as_str(), "quorum");
    assert!(!definition.policy.heal && !screen.contains("--heal"), "healing needs SSH");

    creates_its_account_without_ssh(&lab, &client);
    chooses_the_strongest_ssl_mode(&lab, &client);
    db1.sql("REVOKE RELOAD ON *.* FROM conclave").unwrap();
    let output = init(&client, "db1 --check --password-file admin");
    assert!(output.status.success() && format!("{output:?}").contains("RELOAD"), "{output:?}");
    assert!(!format!("{output:?}").contains("usable_server"), "{output:?}");
}

fn creates_its_account_without_ssh(lab: &Lab, client: &Host) {
    let (db1, db2) = (lab.host("db1").unwrap(), lab.host("db2").unwrap());
    db1.sql(
        "CREATE USER dba IDENTIFIED BY 'hunter2', weak IDENTIFIED BY 'hunter2'; GRANT ALL ON *.* TO dba WITH GRANT OPTION;
         GRANT CREATE USER, SELECT ON *.* TO weak",
    )
    .unwrap();
    let unlogged = "SET GLOBAL super_read_only = OFF; SET sql_log_bin = 0";
    db2.sql(&format!("{unlogged}; CREATE USER ''@localhost; SET GLOBAL super_read_only = ON"))
        .unwrap();
    let flags = "db1 --name boxes --managers db1,db2,db3 --mode quorum --no-ssh --user boxes --create-account \
                 --replication-password-file repl";
    for (more, code) in [
        ("--admin-user dba", 2),
        ("--admin-user dba --admin-password-file repl", 1),
        ("--admin-user weak --admin-password-file wrong", 1),
    ] {
        let output = init(client, &format!("{flags} {more}"));
        assert_eq!(output.status.code(), Some(code), "{more}: {output:?}");
        assert!(db1.sql("SHOW GRANTS FOR boxes").is_err(), "{more}");
    }

    let found = findings(client, &format!("{flags} --admin-user dba --admin-password-file wrong"));
    assert!(
        found["changes"].to_string().contains("Created the MySQL account 'boxes'@'%' on db1"),
        "{found}"
    );
    assert_eq!(column(&found["servers"], "address"), json!(["db1:3306", "db2:3306", "db3:3306"]));
    assert_eq!(column(&found["hiding_accounts"], "server"), json!(["db2"]));
    db2.sql(found["hiding_accounts"][0]["statements"].as_str().unwrap()).unwrap();
    let found = findings(client, "db1 --check --user boxes --password-file boxes.password");
    assert_eq!(found["hiding_accounts"], Value::Null);
}

fn chooses_the_strongest_ssl_mode(lab: &Lab, client: &Host) {
    let dir = lab.root().join("mysql-tls");
    let name = |host: &Host| (host.name(), vec![host.ip().to_string()]);
    conclave::tls::init(&dir, &lab.servers().iter().map(name).collect::<Vec<_>>()).unwrap();
    let dir = dir.display();
    let check = "10.77.1.11 --check --password-file admin";
    let verified = format!("{check} --ssl-ca {dir}/ca.pem");
    assert_eq!(init(client, &verified).status.code(), Some(1), "the servers have another CA");
    for host in lab.servers() {
        let name = host.name();
        let set = format!(
            "SET GLOBAL ssl_cert = '{dir}/{name}.pem', GLOBAL ssl_key = '{dir}/{name}.key'"
        );
        host.sql(&format!("{set}, GLOBAL ssl_ca = '{dir}/ca.pem'; ALTER INSTANCE RELOAD TLS"))
            .unwrap();
    }
    assert_eq!(findings(client, &verified)["ssl_mode"], "verify_identity");
    let without_tls =
        "SET GLOBAL ssl_cert = '/missing'; ALTER INSTANCE RELOAD TLS NO ROLLBACK ON ERROR";
    lab.host("db3").unwrap().sql(without_tls).unwrap();
    assert_eq!(findings(client, check)["ssl_mode"], "preferred");
}

#[test]
fn init_finds_mariadb_and_says_that_mode_quorum_needs_changes() {
    let lab = mariadb::up_replicated(LabSpec { managers: 0, ..LabSpec::default() }).unwrap();
    let client = lab.host("client").unwrap();
    fs::write(client.srv().join("admin"), ADMIN_PASSWORD).unwrap();
    fs::write(client.srv().join("repl"), REPL_PASSWORD).unwrap();
    let flags = format!(
        "db2 --managers db1,db2,db3 --mode fenced --password-file admin --replication-password-file repl \
         --ssh-key {} --known-hosts {}",
        lab.ssh_key().display(),
        lab.known_hosts().display()
    );
    let found = findings(&client, &flags);
    assert_eq!(column(&found["servers"], "name"), json!(["db1", "db2", "db3"]));
    assert_eq!(column(&found["modes"], "verdict"), json!(["needs_changes", "ready", "ready"]));
}
