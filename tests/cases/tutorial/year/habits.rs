//! The acts of a DBA who has forgotten Conclave. No server is drained.

use conclave_lab::now_us;

use super::{
    super::site::Product,
    bounds::{FAILOVER, NONE},
    calendar::Event,
    hosts::{Hosts, on, wait},
};

pub const ALL: &[Event] = &[
    ("FLUSH on a replica", NONE, |hosts| {
        drop(hosts.sql(&hosts.replica(), "FLUSH PRIVILEGES; FLUSH SLOW LOGS"))
    }),
    ("stopped replica", NONE, |hosts| {
        drop(hosts.sql(&hosts.replica(), "STOP REPLICA; DO SLEEP(5); START REPLICA"))
    }),
    ("removed channel", NONE, removed_channel),
    ("restarted primary", FAILOVER, |hosts| {
        drop(on(&hosts.primary(), &format!("systemctl restart {} || true", hosts.unit())))
    }),
    ("stopped primary", FAILOVER, |hosts| {
        drop(on(&hosts.primary(), &format!("systemctl stop {}", hosts.unit())))
    }),
    ("reload from a dump", NONE, reload),
    ("skipped transaction", NONE, skipped_transaction),
    ("move by hand", FAILOVER, move_by_hand),
];

/// A probe between the two statements makes the stop a hold, which only the DBA can end.
fn removed_channel(hosts: &Hosts) {
    let replica = hosts.replica();
    let name = replica.name();
    hosts.sql(&replica, "STOP REPLICA; RESET REPLICA ALL; DO SLEEP(3)");
    let cluster = hosts.cluster();
    let mut servers = cluster["servers"].as_array().into_iter().flatten();
    if servers.any(|it| it["name"] == name && it["hold"].is_object()) {
        hosts.sql(&replica, &hosts.follow(&hosts.primary()));
    }
}

fn reload(hosts: &Hosts) {
    let (primary, replica) = (hosts.primary().name(), hosts.replica());
    if hosts.product == Product::MariaDb {
        on(&replica, &format!(
            "mysql -e 'STOP REPLICA'; ssh {primary} mysqldump --single-transaction --master-data --gtid --databases app books >dump.sql
            mysql --init-command='SET sql_log_bin = 0' <dump.sql; mysql -e 'START REPLICA'"
        ));
        return;
    }
    let reset = hosts.reset_gtids(&replica);
    on(&replica, &format!(
        "mysql -e 'STOP REPLICA'; ssh {primary} mysqldump --single-transaction --databases app books >dump.sql
        mysql -e '{reset}; SET GLOBAL super_read_only = OFF'; mysql <dump.sql
        mysql -e 'SET GLOBAL super_read_only = ON; START REPLICA'"
    ));
}

/// The replica has the row already, so the rows stay equal.
fn skipped_transaction(hosts: &Hosts) {
    let (replica, row) = (hosts.replica(), format!("INSERT INTO app.notes VALUES ({})", now_us()));
    if hosts.product == Product::MariaDb {
        hosts.sql(&replica, &format!("SET sql_log_bin = 0; {row}"));
        hosts.sql(&hosts.primary(), &row);
        let ask = r"mysql -e 'SHOW REPLICA STATUS\G'";
        wait("the applier to fail", || on(&replica, ask).contains("Last_SQL_Errno: 1062"));
        hosts.sql(&replica, "STOP REPLICA; SET GLOBAL sql_slave_skip_counter = 1; START REPLICA");
        return;
    }
    hosts.sql(&replica, &format!("SET GLOBAL super_read_only = OFF; SET sql_log_bin = 0; {row}; SET GLOBAL super_read_only = ON"));
    hosts.sql(&hosts.primary(), &row);
    let ask = "SELECT APPLYING_TRANSACTION FROM performance_schema.replication_applier_status_by_worker WHERE LAST_ERROR_NUMBER = 1062";
    wait("the applier to fail", || !hosts.sql(&replica, ask).is_empty());
    let gtid = hosts.sql(&replica, ask);
    hosts.sql(&replica, &format!("STOP REPLICA; SET gtid_next = '{gtid}'; BEGIN; COMMIT; SET gtid_next = AUTOMATIC; START REPLICA"));
}

fn move_by_hand(hosts: &Hosts) {
    let (old, new) = (hosts.primary(), hosts.replica());
    hosts.sql(&old, hosts.dialect("SET GLOBAL super_read_only = ON", "SET GLOBAL read_only = ON"));
    hosts.level(&old);
    hosts.sql(&new, "STOP REPLICA; RESET REPLICA ALL; SET GLOBAL read_only = OFF");
    // The old primary comes first, because the managers begin their own repairs after the last replica.
    let others = hosts.servers.iter().filter(|it| ![old.name(), new.name()].contains(&it.name()));
    for server in [&old].into_iter().chain(others) {
        hosts.sql(server, &format!("STOP REPLICA; {}", hosts.follow(&new)));
    }
}
