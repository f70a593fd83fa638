//! A primary with a new TLS key, as the managers, the witnesses and a proxy meet it.

use std::fs;

use conclave_lab::{ADMIN_USER, Group, Host, proxy};
use serde_json::Value;

use super::{Release, SOON, settled, stand, two};

/// Gives the server a new key, and ends the connections of these sessions.
fn renew(server: &Host, sessions: &str) {
    let made = rcgen::generate_simple_self_signed(["db".to_owned()]).unwrap();
    fs::write(server.srv().join("cert.pem"), made.cert.pem()).unwrap();
    fs::write(server.srv().join("key.pem"), made.signing_key.serialize_pem()).unwrap();
    let files = "SET GLOBAL ssl_ca = '/srv/cert.pem', GLOBAL ssl_cert = '/srv/cert.pem', GLOBAL ssl_key = '/srv/key.pem'";
    server.sql(&format!("{files}; SET sql_log_bin = 0; ALTER INSTANCE RELOAD TLS")).unwrap();
    let open =
        server.sql(&format!("SELECT id FROM information_schema.processlist WHERE {sessions}"));
    // A session may have ended by itself.
    open.unwrap().iter().for_each(|row| drop(server.sql(&format!("KILL {}", row[0]))));
}

/// The arguments of the command that status prints for an unknown key.
fn printed_command(cluster: &Value) -> Option<Vec<String>> {
    cluster["problems"].as_array()?.iter().find_map(|problem| {
        let (_, command) = problem["sentence"].as_str()?.split_once("run: conclave ")?;
        let words = command.split([' ', ';']).take(6).map(str::to_owned);
        command.contains("--tls-key").then(|| words.collect())
    })
}

fn assert_no_failover(group: &Group<'_>) {
    let cluster = group.wait_cluster("status", SOON, |_| true).unwrap();
    assert!(cluster["primary"] == "db1" && cluster["epoch"] == 0, "{cluster}");
}

#[test]
fn new_key_of_the_primary_is_accepted_over_ssh_or_by_the_printed_command_and_causes_no_failover() {
    let lab = Release::Mysql.lab(two());
    let group = Release::Mysql.group(&lab, &[]);
    let _proxy = group.proxy(&[]).unwrap();
    let [db1, client] = ["db1", "client"].map(|name| lab.host(name).unwrap());
    let log_in = || client.application(proxy::WRITER, SOON);
    let write = |id: u32| format!("INSERT INTO app.renewals VALUES ({id})");
    db1.sql("CREATE TABLE app.renewals (id INT PRIMARY KEY)").unwrap();
    stand::wait_recorded(&group, "tls_key");

    renew(&db1, "command LIKE 'Binlog Dump%'");
    let mut open = log_in().unwrap();
    open.sql(SOON, &write(1)).unwrap();
    settled(&group);
    assert_no_failover(&group);

    let no_ssh = "kill \"$(cat /run/sshd.pid)\"; ss -K state established sport = :22";
    db1.run("sh", &["-c", no_ssh], b"").unwrap();
    renew(&db1, &format!("user = '{ADMIN_USER}'"));
    let cluster = group.wait_cluster("the command", SOON, |it| printed_command(it).is_some());
    let command = printed_command(&cluster.unwrap()).unwrap();
    // This login waits for longer than the managers need to find a dead primary.
    let refused = log_in().err().unwrap().to_string();
    assert!(refused.contains("recorded TLS key"), "{refused}");
    open.sql(SOON, &write(2)).unwrap();
    assert_no_failover(&group);

    group.expect("client", &Vec::from_iter(command.iter().map(String::as_str))).unwrap();
    log_in().unwrap().sql(SOON, &write(3)).unwrap();
    group.wait_cluster("the key", SOON, |it| printed_command(it).is_none()).unwrap();
    assert_no_failover(&group);
}
