//! Settings of servers and networks that must not matter.

use super::{fail_over, profile, sql};
use crate::cases::stand;

/// Replaces a server's certificate by one of X.509 version 1.
const OLD_CERTIFICATE: &str = "cd /srv/data
    openssl req -newkey rsa:2048 -nodes -subj /CN=db -keyout server-key.pem -out /srv/request.pem
    openssl x509 -req -in /srv/request.pem -days 30 -CA ca.pem -CAkey ca-key.pem -set_serial 7 -out server-cert.pem
    openssl x509 -in server-cert.pem -noout -text | grep -q 'Version: 1'";

#[test]
fn unusual_session_defaults_and_old_certificates_hinder_no_switchover_and_no_failover() {
    let lab = profile::lab();
    for server in lab.servers() {
        profile::shell(&server, OLD_CERTIFICATE);
        // The lab's client relies on autocommit. Privileged accounts skip init_connect.
        let defaults = "ALTER INSTANCE RELOAD TLS; SET GLOBAL autocommit = OFF, \
            GLOBAL init_connect = 'SET autocommit = 1', GLOBAL time_zone = '+08:00', \
            GLOBAL sql_mode = 'ANSI,NO_BACKSLASH_ESCAPES,TRADITIONAL', GLOBAL sql_select_limit = 1, \
            GLOBAL sql_safe_updates = ON, GLOBAL max_connect_errors = 3";
        server.sql(defaults).unwrap();
    }
    let group = profile::group(&lab, "quorum");
    for to in ["db3", "db1"] {
        stand::wait_fit(&group, to);
        let said = stand::say(&group, "client", &["switchover", "app1", "--to", to, "--yes"]);
        assert!(said.status.success(), "{said:?}");
    }
    profile::wait_ready(&group);
    // The check for lost rows reads with the server's defaults.
    sql(&lab, "db2", "SET GLOBAL sql_select_limit = DEFAULT");
    assert_eq!(fail_over(&lab, &group), "db2");
    let blocked = "SELECT JSON_ARRAYAGG(CONCAT_WS(', ', HOST, COUNT_HANDSHAKE_ERRORS, COUNT_SSL_ERRORS, \
                   COUNT_HOST_BLOCKED_ERRORS, FIRST_ERROR_SEEN, LAST_ERROR_SEEN)) \
                   FROM performance_schema.host_cache WHERE COUNT_HOST_BLOCKED_ERRORS > 0";
    assert_eq!(sql(&lab, "db3", blocked), "NULL", "db3 has blocked these hosts");
}

#[test]
fn managers_with_150_ms_of_round_trip_between_them_fail_over() {
    let lab = profile::lab();
    let group = profile::group(&lab, "quorum");
    // A round trip between two managers has four delays.
    for manager in group.names() {
        lab.delay(&manager, 38).unwrap();
    }
    profile::wait_ready(&group);
    assert_eq!(fail_over(&lab, &group), "db2");
}
