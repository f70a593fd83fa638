//! A cluster that heals itself, for the cases and a benchmark. mysqld runs under systemd, and the hosts have a past.

use std::time::Duration;

use serde::Serialize;
use serde_json::Value;

use crate::error::{Context, Error, Result};
use crate::group::{Group, GroupSpec, witness::Witnessing};
use crate::history::{Outcome, lost_acked, now_us};
use crate::host::{Host, Process};
use crate::lab::{Lab, in_parallel};
use crate::sizes::counter;
use crate::spec::LabSpec;
use crate::sysbench::Sysbench;
use crate::writer::WriterSpec;

/// Longest wait for a failover, or for the cluster to heal.
const LIMIT: Duration = Duration::from_secs(180);

/// The rows in one megabyte of the table `ballast.archive`. Two rows share a page.
const ROWS_PER_MB: u32 = 128;

/// How a primary is replaced.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, clap::ValueEnum)]
#[serde(rename_all = "snake_case")]
pub enum Event {
    /// SIGKILL to mysqld.
    Kill,
    /// `conclave switchover`.
    Switchover,
    /// `systemctl stop`, and `conclave rejoin` after the failover.
    Stop,
}

/// The size of the servers. The default is the lab's.
#[derive(Debug, Clone, Copy, Default)]
pub struct Size {
    /// A further table, in megabytes.
    pub table_mb: u32,
    /// Each buffer pool, in megabytes. Before each event, up to three quarters of the primary's become dirty.
    pub pool_mb: Option<u32>,
}

/// One replacement of the primary.
#[derive(Debug, Serialize)]
pub struct Round {
    /// What was done to the primary.
    pub event: Event,
    /// The primary's dirty pages before the event.
    pub dirty_mb: u64,
    /// From the event, or the old primary's last acknowledged write after it, to the new primary's first one.
    pub outage_ms: u64,
    /// From the event until the cluster could fail over again.
    pub healed_ms: u64,
    /// The old primary was rebuilt from a copy.
    pub was_rebuilt: bool,
    /// The old primary had a commit that no acker received, and was rewound.
    pub was_rewound: bool,
}

/// The result of [`play`].
#[derive(Debug, Serialize)]
pub struct Healing {
    /// Each event.
    pub rounds: Vec<Round>,
    /// The writes that the recording client saw acknowledged.
    pub acknowledged: usize,
    /// The greatest number of them that a server lacks at the end.
    pub lost: usize,
}

/// The lab's servers under systemd. They replicate from db1. Dropping the processes ends systemd.
///
/// # Errors
/// A host does not boot.
pub fn lab(spec: &GroupSpec) -> Result<(Lab, Vec<Process>)> {
    lab_with(spec, Vec::new())
}

fn lab_with(spec: &GroupSpec, my_cnf: Vec<String>) -> Result<(Lab, Vec<Process>)> {
    let servers = if spec.witnessing == Witnessing::Off { 3 } else { 2 };
    let lab =
        Lab::up(LabSpec { servers, my_cnf, ..LabSpec::default() }.hardened_by(&spec.program)?)?;
    let systemds = lab.servers().iter().map(Host::move_to_systemd).collect::<Result<Vec<_>>>()?;
    lab.servers().iter().try_for_each(Host::stop_unit_with_sigkill)?;
    lab.replicate("db1")?;
    Ok((lab, systemds))
}

/// A group with `heal = true`, unless `policy` has that key. The primary is db1. db2 has been a primary, each error log has been
/// rotated, and the older binlogs are purged.
///
/// # Errors
/// The cluster does not become protected.
pub fn group<'a>(lab: &'a Lab, spec: GroupSpec, policy: &[&str]) -> Result<Group<'a>> {
    let group = Group::form(lab, spec)?;
    // systemd may restart mysqld before the replicas have noticed its death.
    let mut lines = vec!["end_interval_when_healed = true", "primary_restarted = \"failover\""];
    lines.extend(
        policy
            .iter()
            .copied()
            .chain((!policy.concat().contains("heal =")).then_some("heal = true")),
    );
    let file = group.write_cluster("", &lines)?;
    let text = std::fs::read_to_string(&file).context(|| "read the definition".into())?;
    let text = text.replace("[defaults]\n", "[defaults]\nservice = \"mysql\"\n");
    std::fs::write(&file, text).context(|| "write the definition".into())?;
    group.expect("m1", &["cluster", "apply", &file.display().to_string()])?;
    for primary in ["db2", "db1"] {
        wait_protected(&group)?;
        group.expect("m1", &["switchover", "app1", "--yes", "--to", primary])?;
        lab.host(primary)?
            .sql(&format!("CREATE TABLE app.past_of_{primary} (id INT PRIMARY KEY)"))?;
    }
    lab.await_replicas("db1", LIMIT)?;
    for server in lab.servers() {
        rotate_error_log(&server)?;
        purge_binlogs(&server)?;
    }
    wait_protected(&group)?;
    Ok(group)
}

/// Does the nightly work of logrotate.
///
/// # Errors
/// The server does not run.
pub fn rotate_error_log(server: &Host) -> Result<()> {
    let log = server.sql_value("SELECT @@log_error")?;
    server.run("sh", &["-c", r#"mv "$0" "$0.1" && gzip -f "$0.1""#, &log], b"")?;
    server.sql("FLUSH LOCAL ERROR LOGS").map(drop)
}

/// Lets all binlogs but a new one expire.
///
/// # Errors
/// The server does not run.
pub fn purge_binlogs(server: &Host) -> Result<()> {
    server.sql("FLUSH LOCAL BINARY LOGS")?;
    // A replica may still read an older file.
    crate::late::wait("the binlogs to be purged", LIMIT, Duration::from_millis(50), || {
        let files = server.sql("SHOW BINARY LOGS").unwrap_or_default();
        let purge =
            |it: &Vec<String>| server.sql(&format!("PURGE BINARY LOGS TO '{}'", it[0])).is_ok();
        files.last().is_some_and(purge) && files.len() == 1
    });
    Ok(())
}

/// Waits until the cluster is protected, and no repair task is left.
///
/// # Errors
/// It is not in time.
pub fn wait_protected(group: &Group<'_>) -> Result<Value> {
    let is_settled = |it: &Value| {
        it["health"] == "ok"
            && it["protection"]["level"] == "full"
            && it["chores"] == Value::Array(Vec::new())
    };
    group.wait_cluster("waiting for protection", LIMIT, is_settled)
}

/// The end of a case with healing: the cluster is protected again, and all servers have the same rows. No client may write.
///
/// # Errors
/// One of the two is not so.
pub fn wait_healed(lab: &Lab, group: &Group<'_>) -> Result<Value> {
    let cluster = wait_protected(group)?;
    let primary = lab.host(cluster["primary"].as_str().unwrap_or_default())?;
    lab.await_replicas(&primary.name(), LIMIT)?;
    let sums = |server: &Host| {
        let list = "SELECT GROUP_CONCAT('app.', table_name ORDER BY table_name) FROM information_schema.tables WHERE table_schema = 'app'";
        server.sql_within(LIMIT, &format!("CHECKSUM TABLE {}", server.sql_value(list)?))
    };
    let wanted = sums(&primary)?;
    for server in lab.servers() {
        let found = sums(&server)?;
        if found != wanted {
            let what = format!("compare the rows of {}", server.name());
            return Err(Error::Malformed {
                what,
                wanted: format!("{wanted:?}"),
                found: format!("{found:?}"),
            });
        }
    }
    Ok(cluster)
}

/// Gives each server the same table of this size. The rows bypass the binlog, so the replicas need not apply them.
/// The table is not in the schema `app`, whose checksums [`wait_healed`] compares.
fn fill(server: &Host, megabytes: u32) -> Result<()> {
    const PART: u32 = 5 * ROWS_PER_MB;
    let was_read_only = server.sql_value("SELECT @@super_read_only")?;
    let mut session = server.session()?;
    session.sql(
        LIMIT,
        "SET GLOBAL super_read_only = OFF; SET sql_log_bin = 0; CREATE DATABASE ballast; USE ballast; \
         CREATE TABLE archive (id INT PRIMARY KEY, changes INT, body VARBINARY(7500)); \
         SET GLOBAL innodb_extend_and_initialize = OFF; ALTER INSTANCE DISABLE INNODB REDO_LOG",
    )?;
    for part in 0..(megabytes * ROWS_PER_MB).div_ceil(PART) {
        session.sql(LIMIT, &format!(
            "INSERT INTO archive WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {PART}) \
             SELECT {part} * {PART} + i, 0, REPEAT(CAST(LPAD(i, 250, 0) AS BINARY), 30) FROM n"
        ))?;
    }
    session.sql(
        LIMIT,
        &format!(
            "ALTER INSTANCE ENABLE INNODB REDO_LOG; SET GLOBAL innodb_extend_and_initialize = ON; \
         SET GLOBAL super_read_only = {was_read_only}"
        ),
    )?;
    Ok(())
}

/// Changes a row in each of the table's last pages, and rolls that back. The replicas get nothing.
fn make_dirty(primary: &Host, size: Size) -> Result<()> {
    let Some(pool_mb) = size.pool_mb.filter(|_| size.table_mb > 0) else { return Ok(()) };
    let first = size.table_mb.saturating_sub(pool_mb / 4 * 3) * ROWS_PER_MB;
    // With the default of MySQL 8.0, InnoDB flushes slowly enough for the pages to stay dirty.
    let change = format!(
        "SET GLOBAL innodb_io_capacity = 200; SET binlog_row_image = MINIMAL; BEGIN; \
         UPDATE ballast.archive SET changes = changes + 1 WHERE id > {first} AND id % 2 = 0; ROLLBACK"
    );
    primary.sql_within(LIMIT, &change).map(drop)
}

/// [`play_with`] so many kills, and a database of a few megabytes.
///
/// # Errors
/// As [`play_with`].
pub fn play(spec: GroupSpec, kills: usize) -> Result<Healing> {
    play_with(spec, &vec![Event::Kill; kills], Size::default())
}

/// Replaces the primary once for each event, under sysbench. mysqld runs under systemd. After a kill, no command is given to Conclave.
/// Before a kill in an odd round, counted from 1, the replicas are cut off, so that the primary dies with commits that are not acknowledged.
/// A cluster with witnesses has two servers. In half of those rounds its witnesses stay connected, so that the replica
/// lacks acknowledged transactions.
///
/// # Errors
/// The cluster does not fail over or heal in time.
pub fn play_with(spec: GroupSpec, events: &[Event], size: Size) -> Result<Healing> {
    let has_witnesses = spec.witnessing != Witnessing::Off;
    let my_cnf = size.pool_mb.into_iter().flat_map(|mb| {
        [format!("innodb_buffer_pool_size={mb}M"), format!("innodb_redo_log_capacity={}M", mb / 4)]
    });
    let (lab, _systemds) = lab_with(&spec, my_cnf.collect())?;
    let servers = lab.servers();
    if size.table_mb > 0 {
        in_parallel(&servers, |server| fill(server, size.table_mb))?;
    }
    let group = group(&lab, spec, &[])?;
    let sysbench = Sysbench::prepare(&lab, 2, 1_000)?;
    let load = sysbench.keep_running(4, 50)?;
    let interval = Duration::from_millis(10);
    let mut writer = lab.write(&WriterSpec { interval, ..WriterSpec::default() })?;

    let mut rounds = Vec::new();
    for (number, &event) in events.iter().enumerate() {
        let old = wait_protected(&group)?["primary"].as_str().unwrap_or_default().to_owned();
        let host = lab.host(&old)?;
        if size.pool_mb.is_some() {
            make_dirty(&host, size)?;
            wait_protected(&group)?;
        }
        let dirty_mb = counter(&host, "Innodb_buffer_pool_bytes_dirty")? >> 20;
        writer.wait_ok_after(now_us(), LIMIT)?;
        let is_cut_off = event == Event::Kill && number % 2 == 0;
        if is_cut_off {
            for other in servers.iter().filter(|it| it.name() != old) {
                lab.cut(&old, &other.name())?;
            }
        }
        if is_cut_off && has_witnesses && number % 4 == 2 {
            writer.wait_ok_after(now_us() + 50_000, LIMIT)?;
        } else if is_cut_off {
            for manager in group.names().iter().filter(|_| has_witnesses) {
                lab.cut(&old, manager)?;
            }
            let ask = "SHOW GLOBAL STATUS LIKE 'Rpl_semi_sync_source_wait_sessions'";
            let waits = || host.sql(ask).is_ok_and(|rows| rows[0][1] != "0");
            crate::late::wait("a commit to wait", LIMIT, Duration::from_millis(5), waits);
        }
        let clones = "SELECT COALESCE(MAX(BEGIN_TIME), '') FROM performance_schema.clone_status";
        let (last_clone, at) = (host.sql_value(clones)?, now_us());
        match event {
            Event::Kill => host.systemctl(&["kill", "--signal=KILL", "mysql"])?,
            Event::Switchover => group.expect("m1", &["switchover", "app1", "--yes"])?,
            Event::Stop => host.systemctl(&["stop", "mysql"])?,
        };
        let first = writer.wait_ok_elsewhere(&host, at, LIMIT)?.completed_us;
        let ops = writer.ops()?;
        let last = ops.iter().rfind(|op| op.outcome == Outcome::Ok && op.completed_us < first);
        let outage_ms = (first - last.map_or(at, |op| op.completed_us.max(at))) / 1_000;
        // Until the replicas are repointed, the dead process's kernel would still deliver the last commits.
        lab.heal()?;
        group.wait_cluster("waiting for a new primary", LIMIT, |it| it["primary"] != *old)?;
        if event == Event::Stop {
            group.wait_cluster("waiting for the failover's end", LIMIT, |it| {
                it["attempt"].is_null()
            })?;
            group.expect("m1", &["rejoin", "app1", &old, "--yes"])?;
        }
        wait_protected(&group)?;
        let healed_ms = (now_us() - at) / 1_000;
        let report = group.expect("m1", &["report", "app1", "-o", "json"])?;
        rounds.push(Round {
            event,
            dirty_mb,
            outage_ms,
            healed_ms,
            was_rebuilt: host.sql_value(clones)? != last_clone,
            was_rewound: serde_json::from_str::<Value>(&report)
                .is_ok_and(|it| it["way_back"]["way"] == "rewind"),
        });
        eprintln!("{:>3}  {old}  {:?}", number + 1, rounds[number]);
    }

    let history = writer.stop()?;
    drop(load);
    wait_healed(&lab, &group)?;
    let mut lost = 0;
    for server in &servers {
        lost = lost.max(lost_acked(&history, server)?.len());
    }
    Ok(Healing { rounds, acknowledged: history.acked().count(), lost })
}
