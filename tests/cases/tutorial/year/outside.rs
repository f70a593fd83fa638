//! A replica and a binlog backup that follow the writer VIP from the operator's host. Neither may skip an acknowledged write.
//!
//! Both can receive commits that a failover then discards. On MySQL they go on with those rows. On MariaDB they stop with an error,
//! and their owner begins them anew, as the manual says.

use conclave_lab::{WRITER_VIP, now_us};

use super::{
    super::site::Product,
    application::{Application, ROWS, contradicted},
    hosts::{Hosts, on, wait},
};

pub fn install(hosts: &Hosts) {
    hosts.sql(
        &hosts.primary(),
        "CREATE USER outside IDENTIFIED BY 'outside-secret'; GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO outside",
    );
    on(&hosts.desk, &format!(
        "printf '%s\\n' '[mysqld]' replicate_wild_do_table={{app,books}}.% {}_net_timeout=4 >/etc/mysql/conf.d/outside.cnf
        systemctl restart {}
        install /dev/stdin /usr/bin/outside <<'END'\n{}END",
        hosts.dialect("replica", "slave"), hosts.unit(), include_str!("outside.sh")
    ));
    load_replica(hosts);
    new_backup(hosts);
}

fn load_replica(hosts: &Hosts) {
    let (primary, options) = (hosts.primary().name(), hosts.dialect("", "--master-data --gtid"));
    hosts.sql(&hosts.desk, &format!("STOP REPLICA; {}", hosts.reset_gtids(&hosts.desk)));
    on(
        &hosts.desk,
        &format!(
            "ssh {primary} mysqldump --single-transaction {options} --databases app books | mysql --init-command='SET sql_log_bin = 0'"
        ),
    );
    let change = hosts.dialect(
        "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '@', SOURCE_USER = 'outside', SOURCE_PASSWORD = 'outside-secret', \
         SOURCE_SSL = 1, SOURCE_AUTO_POSITION = 1, SOURCE_CONNECT_RETRY = 1, SOURCE_RETRY_COUNT = 86400",
        "CHANGE MASTER TO MASTER_HOST = '@', MASTER_USER = 'outside', MASTER_PASSWORD = 'outside-secret', \
         MASTER_USE_GTID = slave_pos, MASTER_CONNECT_RETRY = 1",
    );
    hosts.sql(&hosts.desk, &(change.replace('@', &WRITER_VIP.to_string()) + "; START REPLICA"));
}

fn new_backup(hosts: &Hosts) {
    on(&hosts.desk, &format!("outside new-backup {}", hosts.primary().name()));
}

/// Whether MariaDB's primary lacks the transaction at this position.
fn is_discarded(hosts: &Hosts, position: &str) -> bool {
    let parts = |gtid: &str| {
        let (origin, number) = gtid.trim().rsplit_once('-').unwrap();
        (origin.to_owned(), number.parse::<u64>().unwrap())
    };
    let (origin, number) = parts(position);
    let state = hosts.sql(&hosts.primary(), "SELECT @@gtid_binlog_state");
    !state.split(',').map(parts).any(|it| it.0 == origin && it.1 >= number)
}

/// Waits until both have caught up, and compares their rows with the application's writes.
/// A reader that has stopped must have the writes from before the week, and no gap after them.
pub fn check(hosts: &Hosts, application: &mut Application, week_began: u64) {
    let (desk, is_mariadb) = (&hosts.desk, hosts.product == Product::MariaDb);
    let now = now_us();
    let newest = application.await_writes().to_string();

    let mut has_stopped = false;
    wait("the outside replica", || {
        has_stopped = is_mariadb
            && on(desk, r"mysql -e 'SHOW REPLICA STATUS\G'").contains("Last_IO_Errno: 1236")
            && is_discarded(hosts, &hosts.sql(desk, "SELECT @@gtid_slave_pos"));
        has_stopped || hosts.sql(desk, &format!("{ROWS} WHERE id = {newest}")) == newest
    });
    let due = if has_stopped { week_began } else { now };
    let rows = hosts.sql(desk, ROWS);
    assert_eq!(contradicted(&application.ops(), &rows, due), None, "the outside replica");
    if has_stopped {
        println!("    the outside replica has discarded commits, and is loaded again");
        load_replica(hosts);
    }

    let mut rows = String::new();
    wait("the binlog backup", || {
        has_stopped = is_mariadb && is_discarded(hosts, &on(desk, "outside position"));
        rows = on(desk, "outside rows");
        has_stopped || rows.contains(&newest)
    });
    let due = if has_stopped { week_began } else { now };
    assert_eq!(contradicted(&application.ops(), &rows, due), None, "the binlog backup");
    if has_stopped {
        println!("    the binlog backup has discarded commits, and begins anew");
        new_backup(hosts);
    }
}

/// The outside replica's checksums, without the rows that a failover has discarded. It must have caught up for good.
pub fn checksums(hosts: &Hosts, tables: &str) -> String {
    let primary = hosts.primary();
    let discarded = on(
        &hosts.desk,
        &format!(
            "comm -23 <(mysql -NBe '{ROWS}' | sort) <(ssh {} mysql -NB <<<'{ROWS}' | sort) | paste -sd,",
            primary.name()
        ),
    );
    let discarded = discarded.trim();
    if !discarded.is_empty() {
        println!("the outside replica has {} discarded rows", discarded.split(',').count());
        hosts.sql(&hosts.desk, &format!("DELETE FROM app.t WHERE id IN ({discarded})"));
    }
    hosts.sql(&hosts.desk, &format!("CHECKSUM TABLE {tables}"))
}
