//! Servers with IPv6 addresses, and servers with encrypted binary logs.

use conclave_lab::{Lab, LabSpec};

use super::{fail_over, profile, sql};
use crate::cases::{
    ipv6, stand,
    switchover::{equal, switched},
};

#[test]
fn servers_with_ipv6_addresses_are_switched_and_failed_over() {
    let lab =
        profile::lab_of(LabSpec { my_cnf: vec!["bind_address=*".into()], ..LabSpec::default() });
    lab.hosts().iter().for_each(ipv6::enable_ipv6);
    for replica in ["db2", "db3"] {
        sql(
            &lab,
            replica,
            "STOP REPLICA; CHANGE REPLICATION SOURCE TO SOURCE_HOST = 'fd77::11'; START REPLICA",
        );
    }
    let group = profile::group_with(&lab, "quorum", |text| {
        (1..=3).fold(text, |text, n| {
            text.replace(
                &format!("host = \"db{n}\""),
                &format!("host = \"fd77::1{n}\"\nssh = {{ host = \"db{n}\" }}"),
            )
        })
    });
    profile::wait_ready(&group);
    for server in ["db3", "db1"] {
        switched(&group, &["--to", server]);
        profile::wait_ready(&group);
    }
    assert_eq!(fail_over(&lab, &group), "db2");
    let source = "SELECT host FROM performance_schema.replication_connection_configuration";
    assert_eq!(sql(&lab, "db3", source), "fd77::12");
}

/// Restarts each server with a keyring. MySQL reads the keyring's settings from the folders of its program and its
/// plugins, so each host gets overlays of its own on them.
pub(in crate::cases) fn encrypt_logs(lab: &Lab) {
    for server in lab.servers() {
        let plugins = server.sql_value("SELECT @@plugin_dir").unwrap();
        let script = format!(
            r#"programs=$(dirname "$(head -z -n 1 /proc/$(cat /run/mysqld/mysqld.pid)/cmdline | tr -d '\0')")
            mkdir /run/keyring
            echo '{{"components": "file://component_keyring_file"}}' >/run/keyring/mysqld.my
            echo '{{"path": "/srv/keys", "read_only": false}}' >/run/keyring/component_keyring_file.cnf
            for folder in "$programs" {plugins}; do mount -t overlay keyring -o "lowerdir=/run/keyring:$folder" "$folder"; done"#
        );
        profile::shell(&server, &script);
        stand::restart_with(&server, "binlog_encryption=ON");
    }
    lab.replicate("db1").unwrap();
    assert_eq!(lab.host("db1").unwrap().sql("SHOW BINARY LOGS").unwrap().last().unwrap()[2], "Yes");
}

#[test]
fn servers_with_encrypted_binlogs_are_failed_over_and_the_former_primary_rejoins() {
    let lab = profile::lab();
    encrypt_logs(&lab);
    let group = profile::group(&lab, "quorum");
    let history = stand::slow_writer(&lab).stop().unwrap();
    profile::wait_applied(&lab);
    let db1 = lab.host("db1").unwrap();
    db1.kill_mysqld().unwrap();
    assert_eq!(stand::new_primary(&group, "db1"), "db2");
    assert_eq!(conclave_lab::lost_acked(&history, &lab.host("db2").unwrap()).unwrap(), [0; 0]);
    db1.start_mysqld().unwrap();
    equal(&lab, "db2");
}

#[test]
fn failover_says_that_it_could_not_read_the_encrypted_binlog_of_the_dead_primary() {
    let lab = profile::lab();
    encrypt_logs(&lab);
    let group = profile::group(&lab, "fenced");
    for replica in ["db2", "db3"] {
        sql(&lab, replica, "STOP REPLICA IO_THREAD");
    }
    sql(&lab, "db1", "INSERT INTO app.t (id) VALUES (1)");
    lab.host("db1").unwrap().kill_mysqld().unwrap();
    let primary = stand::new_primary(&group, "db1");
    assert_eq!(stand::reached_writable(&lab), [primary]);
    let report = group.expect("client", &["report", "app1"]).unwrap();
    assert!(report.contains("encrypted"), "{report}");
}
