//! What is wrong with a dead primary's binary log is said, nobody is promoted for less than it holds, and once it is
//! right the failover goes on with all of it.

use std::fs;

use conclave_lab::{Group, Host, LabSpec};
use serde_json::Value;

use super::kind::{By, Kind, Product, ends_with, group, hosts, report};
use crate::cases::{
    data,
    stand::{self, SOON},
};

/// Nothing may be lost: without its log nobody knows what would be.
const POLICY: (&str, &str) = ("policy", "max_loss_transactions = 0");

/// The managers log in as root: from now on they read only what the modes of files allow.
const UNPRIVILEGED: &str = r#"cp /usr/bin/dd /srv/dd
printf '#!/bin/sh\nexec setpriv --bounding-set -dac_override,-dac_read_search /srv/dd "$@"\n' >/srv/weak
chmod +x /srv/weak; mount --bind /srv/weak /usr/bin/dd"#;

/// Between two attempts, while none may begin.
fn paused(group: &Group<'_>, change: impl FnOnce()) {
    group.expect("m1", &["pause", "app1"]).unwrap();
    let rests = |cluster: &Value| cluster["attempt"].is_null();
    group.wait_cluster("waiting for the attempt to end", SOON, rests).unwrap();
    change();
    group.expect("m1", &["resume", "app1"]).unwrap();
}

/// Until the newest attempt's report says that.
fn wait_said(group: &Group<'_>, wanted: &str) {
    stand::wait(&format!("a report that says: {wanted}"), || {
        report(group, "app1").contains(wanted)
    });
}

fn shell(host: &Host, script: &str) {
    let done = host.run("sh", &["-ec", &format!("cd /srv/data; {script}")], &[]).unwrap();
    assert!(done.status.success(), "{script}: {done:?}");
}

/// Two files with what nobody else has: the older one, and the newest.
fn newest_two(host: &Host) -> [String; 2] {
    let index = fs::read_to_string(host.srv().join("data/binlog.index")).unwrap();
    let mut names = index.lines().rev().map(|line| line.trim_start_matches("./").to_owned());
    let newest = names.next().unwrap();
    [names.next().unwrap(), newest]
}

pub fn log_that_cannot_be_read_is_told_with_the_reason_and_all_of_it_is_rescued_once_it_can(
    kind: Kind,
) {
    let lab = kind.lab(LabSpec::default());
    let (group, [db1, db2, db3]) = (group(&lab, "fenced", &[POLICY]), hosts(&lab));
    data::tail(&lab);
    let before = data::state(&db1);
    // No attempt begins before the first damage is done.
    group.expect("m1", &["pause", "app1"]).unwrap();
    db1.kill_mysqld().unwrap();
    let [older, newest] = newest_two(&db1);
    let first_byte =
        |octal: &str| format!("printf '\\{octal}' | dd of={newest} bs=1 conv=notrunc status=none");
    let missing = match kind {
        Kind(Product::Mysql | Product::Older(_), By::Gtid) => "does not hold",
        Kind(_, _) => "the next file is missing",
    };
    let damages = [
        (format!("mv {older} away"), format!("mv away {older}"), missing),
        (
            "cp -p binlog.index away; echo ./binlog.000099 >>binlog.index".to_owned(),
            "mv away binlog.index".to_owned(),
            &format!("{newest}: the log is incomplete"),
        ),
        ("mv binlog.index away".to_owned(), "mv away binlog.index".to_owned(), "no index file"),
        (
            format!("chmod 0 {newest}; {UNPRIVILEGED}"),
            format!("chmod 640 {newest}"),
            "Permission denied",
        ),
        // As binlog_encryption makes it.
        (first_byte("375"), first_byte("376"), "only the server with its keyring can read it"),
        (first_byte("000"), first_byte("376"), "not a binary log: it should begin with fe62696e"),
    ];
    let replicas = || {
        let of =
            |host: &Host| (data::state(host), kind.say(host, "SHOW REPLICA STATUS")[0][1].clone());
        lab.servers()[1..].iter().map(of).collect::<Vec<_>>()
    };
    let untouched = replicas();
    let mut undo = "true".to_owned();
    for (damage, mend, said) in damages {
        paused(&group, || shell(&db1, &format!("{undo}; {damage}")));
        wait_said(&group, said);
        assert_eq!(stand::reached_writable(&lab), [""; 0]);
        assert_eq!(replicas(), untouched);
        undo = mend;
    }
    let file = group.write_cluster("", &[POLICY.1]).unwrap();
    let text = fs::read_to_string(&file).unwrap();
    let elsewhere = "[[server]]\nlog_bin = \"/srv/data/other\"\nname = \"db1\"";
    let apply = |text: &str| {
        fs::write(&file, text).unwrap();
        group.expect("m1", &["cluster", "apply", &file.display().to_string()]).unwrap();
    };
    paused(&group, || {
        shell(&db1, &undo);
        apply(&text.replace("[[server]]\nname = \"db1\"", elsewhere));
    });
    wait_said(&group, "found no index file in");
    paused(&group, || apply(&text));
    // A receiver that is reconnecting can take 2 s to stop, and the election does not wait that long for the second one.
    let is_db2 = stand::new_primary(&group, "db1") == "db2";
    ends_with(&group, &before, &if is_db2 { [&db2, &db3] } else { [&db3, &db2] });
}
