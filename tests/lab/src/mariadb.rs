//! A lab whose servers are MariaDB, for facts about it: fetched on demand, and by nobody else.
//!
//! The hosts, their power, cables and sessions are the lab's own. Only what is in `/srv` and the
//! program differ; the program is called `mysqld` here, too. `CONCLAVE_LAB_MARIADB=10.11` chooses that release.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::error::{Context, Error, Result};
use crate::host::Host;
use crate::install::{Install, Product, run};
use crate::lab::{Lab, in_parallel};
use crate::mysql::SOCKET;
use crate::spec::{LabSpec, MYSQL_PORT, WRITER_VIP};
use crate::template::{REPL_PASSWORD, accounts, repl_user};

/// Names the release; unset or empty: the newest.
const VARIABLE: &str = "CONCLAVE_LAB_MARIADB";

/// What Debian unstable has; the server tells its version (`@@version`).
const NEWEST: Product = Product {
    folder: "mariadb118",
    title: "MariaDB",
    suite: "sid",
    packages: &["mariadb-server-core", "mariadb-client-core", "mariadb-client"],
    extras: &["mariadb-server", "mariadb-backup"],
    programs: &["maria", "mbstream", "my_print_defaults", "resolveip"],
};

/// What Debian 12 has.
const TEN_ELEVEN: Product =
    Product { folder: "mariadb1011", title: "MariaDB 10.11", suite: "bookworm", ..NEWEST };

/// The release of this name, or else the one in [`VARIABLE`].
fn product(name: Option<String>) -> Result<Product> {
    let found = name.or_else(|| std::env::var(VARIABLE).ok()).unwrap_or_default();
    match found.as_str() {
        "" | "11.8" => Ok(NEWEST),
        "10.11" => Ok(TEN_ELEVEN),
        _ => Err(Error::Malformed {
            what: format!("read {VARIABLE}"),
            wanted: "11.8, 10.11, or nothing for the newest".into(),
            found,
        }),
    }
}

/// The folder of its programs.
///
/// # Errors
/// It cannot be fetched.
pub fn bin() -> Result<PathBuf> {
    Ok(ensure(&Install::ensure()?, None)?.join("bin"))
}

/// A lab of MariaDB servers with accounts and tables of the lab, which replicate nothing.
/// `db1` takes writes, all others are read-only.
///
/// # Errors
/// As [`Lab::up`].
pub fn up(spec: LabSpec) -> Result<Lab> {
    let (lab, _) = up_stopped(spec)?;
    in_parallel(&lab.servers(), begin)?;
    lab.host("db1")?.sql("SET GLOBAL read_only = OFF")?;
    Ok(lab)
}

/// One host with data and settings of MariaDB in `/srv`, and no server that runs; and its server's and its
/// client's program.
///
/// # Errors
/// As [`Lab::up`].
pub fn up_idle() -> Result<(Lab, [PathBuf; 2])> {
    let (lab, prefix) = up_stopped(LabSpec { servers: 1, managers: 1, ..LabSpec::default() })?;
    Ok((lab, [prefix.join("usr/sbin/mysqld"), prefix.join(CLIENT)]))
}

/// Hosts with MariaDB's data and settings in `/srv`, whose servers do not run. Also returns MariaDB's prefix.
///
/// # Errors
/// As [`Lab::up`].
pub fn up_stopped(mut spec: LabSpec) -> Result<(Lab, PathBuf)> {
    let prefix = ensure(&Install::ensure()?, spec.release.take())?;
    let mysqld = Some(prefix.join("usr/sbin/mysqld"));
    let lab = Lab::up(LabSpec { mysqld, start_mysqld: false, ..spec })?;
    in_parallel(&lab.servers(), |server| {
        server.furnish_with(&prefix.join("template"), &my_cnf(server, &prefix))
    })?;
    Ok((lab, prefix))
}

/// The command line client alone.
pub(crate) fn client(install: &Install) -> Result<PathBuf> {
    Ok(ensure(install, None)?.join(CLIENT))
}

const CLIENT: &str = "bin/mariadb";

/// As [`up`], and then replication with `db1` as the primary, asynchronous, and the writer's address
/// on it.
///
/// # Errors
/// As [`Lab::up`], or a replica does not connect.
pub fn up_replicated(spec: LabSpec) -> Result<Lab> {
    let lab = up(spec)?;
    replicate(&lab, change_source)?;
    Ok(lab)
}

/// As [`up_replicated`], with semi-synchronous replication as mode `quorum` needs it.
///
/// # Errors
/// As [`up_replicated`].
pub fn up_semi_sync(mut spec: LabSpec) -> Result<Lab> {
    spec.my_cnf.insert(0, "rpl_semi_sync_slave_kill_conn_timeout=1".into());
    spec.my_cnf.insert(0, "gtid_strict_mode=ON".into());
    let lab = up(spec)?;
    lab.host("db1")?.sql("SET GLOBAL rpl_semi_sync_master_enabled = ON")?;
    for replica in &lab.servers()[1..] {
        replica.sql("SET GLOBAL rpl_semi_sync_slave_enabled = ON")?;
    }
    replicate(&lab, change_source)?;
    Ok(lab)
}

/// All others follow `db1`, which gets the writer's address. `change` tells the statement for a replica.
pub(crate) fn replicate(lab: &Lab, change: fn(&str, &Host) -> String) -> Result<()> {
    let source = lab.host("db1")?;
    let servers = lab.servers();
    in_parallel(&servers[1..], |replica| {
        let change = change(&replica.name(), &source);
        replica.sql(&format!("{change}; START SLAVE")).map(|_| ())
    })?;
    lab.move_vip(WRITER_VIP, "db1")
}

/// The statement by which a server follows another from where it is, with its own account.
pub fn change_source(replica: &str, source: &Host) -> String {
    format!(
        "CHANGE MASTER TO MASTER_HOST='{}', MASTER_PORT={MYSQL_PORT}, MASTER_USER='{}', \
         MASTER_PASSWORD='{REPL_PASSWORD}', MASTER_USE_GTID=slave_pos, MASTER_CONNECT_RETRY=1, \
         MASTER_HEARTBEAT_PERIOD=0.5, MASTER_SSL_VERIFY_SERVER_CERT=0",
        source.ip(),
        repl_user(replica)
    )
}

/// Fetches the server and initialises a data directory, unless both are there.
fn ensure(install: &Install, release: Option<String>) -> Result<PathBuf> {
    let _lock = install.lock()?;
    let product = product(release)?;
    install.fetch(&product)?;
    let prefix = install.cache().join(product.folder);
    let (template, usr) = (prefix.join("template"), prefix.join("usr"));
    if !template.exists() {
        let part = prefix.join("template.part");
        let _ = fs::remove_dir_all(&part);
        let mut initialise = Command::new("bash");
        initialise.arg(prefix.join("bin/mariadb-install-db"));
        initialise.args(["--no-defaults", "--auth-root-authentication-method=normal"]);
        initialise.args(["--user=root", "--skip-test-db", "--skip-name-resolve"]);
        initialise.arg(format!("--basedir={}", usr.display()));
        initialise.arg(format!("--datadir={}", part.display()));
        run("initialise MariaDB's data directory", &mut initialise)?;
        fs::rename(&part, &template).context(|| "finish MariaDB's data directory".into())?;
    }
    Ok(prefix)
}

/// Starts a server for the first time, and gives it the lab's accounts and tables.
pub(crate) fn begin(server: &Host) -> Result<()> {
    server.start_mysqld()?;
    // Outside of any binary log: all servers begin without a transaction.
    server.sql(&format!("SET SESSION sql_log_bin = 0; {}", accounts())).map(|_| ())
}

/// As the lab's MySQL has it, where MariaDB has the same.
fn my_cnf(server: &Host, prefix: &Path) -> String {
    let (place, spec) = (server.place(), &server.shared().spec);
    let on = |flag: bool| if flag { "ON" } else { "OFF" };
    let usual = format!(
        "[mysqld]\nuser=root\nbasedir={usr}\nplugin_dir={usr}/lib/mysql/plugin\n\
         datadir=/srv/data\nsocket={SOCKET}\npid_file=/run/mysqld/mysqld.pid\n\
         log_error=/srv/error.log\ntmpdir=/srv\nbind_address=0.0.0.0\nport={MYSQL_PORT}\n\
         server_id={id}\nreport_host={ip}\nskip_name_resolve=ON\nmax_connections=500\n\
         log_bin=binlog\nlog_slave_updates=ON\n\
         relay_log_recovery={recovery}\nsync_relay_log=1\n\
         sync_binlog=1\ninnodb_flush_log_at_trx_commit=1\nslave_net_timeout=4\n\
         read_only=ON\nskip_slave_start=ON\n\
         rpl_semi_sync_master_timeout=4294967295\n\
         rpl_semi_sync_master_wait_point=AFTER_SYNC\n\
         performance_schema={schema}\ninnodb_buffer_pool_size=16M\n",
        usr = prefix.join("usr").display(),
        id = place.server_id(),
        ip = place.ip(),
        recovery = on(spec.relay_log_recovery),
        schema = on(spec.performance_schema),
    );
    spec.settings(&usual)
}
