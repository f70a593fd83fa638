//! Mode `quorum` without `sync_relay_log = 1`, on disks that lose their page cache with the power.

use std::{path::Path, time::Duration};

use conclave_lab::{Host, Lab, LabSpec, WriterSpec, lossy::Disk, lost_acked};
use serde_json::Value;

use super::stand::{self, SOON};

const RELAY_LOGS: &str = "/run/relay";

/// The size of the relay logs without the pages that were lost, which read as zeros.
fn relay_bytes(acker: &Host) -> u64 {
    let script = format!("cat {RELAY_LOGS}/relay.0* | tr -d '\\0' | wc -c");
    String::from_utf8_lossy(&acker.run("sh", &["-c", &script], b"").unwrap().stdout)
        .trim()
        .parse()
        .unwrap()
}

#[test]
fn failover_is_refused_while_every_copy_may_be_lost_and_no_write_is_lost_when_the_primary_returns()
{
    let lab =
        Lab::up(LabSpec { unset: vec!["sync_relay_log".into()], ..LabSpec::default() }).unwrap();
    let [db1, ackers @ ..] = &lab.servers()[..] else { panic!("no servers") };
    let mount = |acker: &Host| {
        let disk = Disk::of_host(acker, Path::new(RELAY_LOGS)).unwrap();
        stand::restart_with(acker, &format!("relay_log={RELAY_LOGS}/relay"));
        disk
    };
    let disks: Vec<Disk> = ackers.iter().map(mount).collect();
    lab.replicate("db1").unwrap();
    let group = stand::group(&lab, &["needs_sync_relay_log = false", "start_appliers = true"]);

    // The acknowledged writes are on the primary, and in the page cache of the ackers.
    for acker in ackers {
        acker.sql("STOP REPLICA SQL_THREAD").unwrap();
        // The lab's disk keeps a file's name only after a sync of its directory.
        acker.run("sync", &[RELAY_LOGS], b"").unwrap();
    }
    let spec = WriterSpec { connections: 8, interval: Duration::ZERO, ..WriterSpec::default() };
    let mut writer = lab.write(&spec).unwrap();
    stand::wait("the client to write", || writer.acked().unwrap().len() >= 300);
    let history = writer.stop().unwrap();
    let before: Vec<u64> = ackers.iter().map(relay_bytes).collect();
    lab.servers().iter().rev().for_each(|server| server.power_off().unwrap());
    for ((acker, disk), before) in ackers.iter().zip(&disks).zip(before) {
        acker.power_on(false).unwrap();
        disk.boot(acker, 1).unwrap();
        assert!(relay_bytes(acker) < before, "{} has lost no page", acker.name());
        acker.start_mysqld().unwrap();
    }

    let is_refused = |cluster: &Value| {
        let refusals = cluster["forecasts"][0]["refusals"].to_string();
        refusals.contains("db2 and db3 have not been seen caught up since a restart")
            && stand::problems(cluster).contains(&"problem.primary_down".into())
    };
    group.wait_cluster("waiting for the refusal", SOON, is_refused).unwrap();
    let forced = stand::say(&group, "m1", &["failover", "app1", "--old-primary-is-dead", "--yes"]);
    assert!(!forced.status.success(), "{forced:?}");
    assert_eq!(stand::reached_writable(&lab), [""; 0]);

    // The managers read the missing writes from the old primary's disk.
    db1.power_on(false).unwrap();
    stand::wait("a writable server", || !stand::reached_writable(&lab).is_empty());
    let primary = lab.host(&stand::reached_writable(&lab)[0]).unwrap();
    assert_eq!(lost_acked(&history, &primary).unwrap(), [0; 0]);
}
