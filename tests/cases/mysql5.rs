//! Servers of MySQL 5.6 and 5.7 under our managers. By hand only, as the servers are fetched first:
//! `cargo test -p conclave --test main mysql5 -- --ignored --test-threads=1`.

use conclave_lab::{Host, Lab, LabSpec, mysql5};

use super::{
    mariadb::{handed_over_and_back, link},
    modes, stand,
};

fn six() -> Lab {
    mysql5::up_replicated(mysql5::Five::Six, LabSpec::default()).expect("bring the lab up")
}

fn seven() -> Lab {
    seven_with(&[])
}

fn seven_with(my_cnf: &[&str]) -> Lab {
    let my_cnf = my_cnf.iter().map(ToString::to_string).collect();
    let spec = LabSpec { my_cnf, ..LabSpec::default() };
    mysql5::up_replicated(mysql5::Five::Seven, spec).expect("bring the lab up")
}

#[test]
#[ignore = "needs MySQL 5.6: run it by hand"]
fn fenced_server_of_five_six_that_was_killed_is_replaced_and_rejoins() {
    modes::killed_primary_is_replaced_and_rejoins(&six(), "fenced", link);
}

#[test]
#[ignore = "needs MySQL 5.6: run it by hand"]
fn fenced_server_of_five_six_killed_under_writes_is_judged_when_it_is_back() {
    modes::primary_killed_under_writes_comes_back_as_a_replica_or_quarantined(&six(), "fenced");
}

#[test]
#[ignore = "needs MySQL 5.6: run it by hand"]
fn best_effort_server_of_five_six_whose_host_lost_its_power_is_replaced_after_the_tries() {
    modes::powered_off_host_is_replaced_after_the_tries(&six());
}

#[test]
#[ignore = "needs MySQL 5.6: run it by hand"]
fn server_of_five_six_is_handed_over_and_back_under_writes_of_a_privileged_account() {
    handed_over_and_back(&six());
}

/// What a replica's link is like, but for its source. Its period of heartbeats is in a table only.
pub fn link_of_seven(replica: &Host) -> Vec<String> {
    let sql = "SELECT SSL_ALLOWED, SSL_CA_FILE, SSL_VERIFY_SERVER_CERTIFICATE, \
               CONNECTION_RETRY_INTERVAL, HEARTBEAT_INTERVAL \
               FROM performance_schema.replication_connection_configuration";
    replica.sql(sql).expect("ask it").remove(0)
}

#[test]
#[ignore = "needs MySQL 5.7: run it by hand"]
fn fenced_server_of_five_seven_that_was_killed_is_replaced_and_rejoins() {
    modes::killed_primary_is_replaced_and_rejoins(&seven(), "fenced", link_of_seven);
}

#[test]
#[ignore = "needs MySQL 5.7: run it by hand"]
fn fenced_server_of_five_seven_killed_under_writes_is_judged_when_it_is_back() {
    modes::primary_killed_under_writes_comes_back_as_a_replica_or_quarantined(&seven(), "fenced");
}

#[test]
#[ignore = "needs MySQL 5.7: run it by hand"]
fn server_of_five_seven_is_handed_over_and_back_under_writes_of_a_privileged_account() {
    // Its only applier cannot follow a client that never pauses if it syncs each transaction by itself.
    handed_over_and_back(&seven_with(&["sync_binlog=0", "sync_relay_log=0"]));
}

/// Semi-synchronous replication by the plugins' old names.
#[test]
#[ignore = "needs MySQL 5.7: run it by hand"]
fn acknowledged_writes_of_a_killed_server_of_five_seven_are_on_its_successor() {
    let lab = seven();
    let [db1, replicas @ ..] = &lab.servers()[..] else { panic!("no servers") };
    for replica in replicas {
        let restart = "SET GLOBAL rpl_semi_sync_slave_enabled = ON; STOP SLAVE; START SLAVE";
        replica.sql(restart).unwrap();
    }
    let wait = "SET GLOBAL rpl_semi_sync_master_wait_point = 'AFTER_SYNC', \
                GLOBAL rpl_semi_sync_master_enabled = ON";
    db1.sql(wait).unwrap();
    let group = stand::group(&lab, &[]);
    let mut writer = stand::writer(&lab);
    let at = stand::now();
    lab.host("db1").unwrap().kill_mysqld().unwrap();
    stand::writes_again(&mut writer, at);
    let primary = stand::new_primary(&group, "db1");
    stand::nothing_lost(&lab, writer, &primary);
}
