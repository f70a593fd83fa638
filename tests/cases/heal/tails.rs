//! The kinds of tail that a rewind cuts, and their saved files.

use super::*;
use crate::cases::addresses::reader_home;

#[test]
fn compressed_transaction_and_ddl_are_rewound_and_a_compressed_xa_transaction_is_not() {
    with_cluster(&[], |lab, group, _| {
        let mut primary = lab.host("db1").unwrap();
        primary.sql("CREATE TABLE app.wide (id INT PRIMARY KEY, body LONGBLOB)").unwrap();
        let compress = "SET binlog_transaction_compression = ON";
        let noise = "(SELECT GROUP_CONCAT(RANDOM_BYTES(1000)) FROM information_schema.columns)";
        let tails = [
            (format!("{compress}; {}", insert(2)), "rewind"),
            (
                format!(
                    "{compress}, group_concat_max_len = 3000000; INSERT IGNORE INTO app.wide VALUES (1, {noise})"
                ),
                "rewind",
            ),
            ("USE app; ALTER TABLE wide ADD COLUMN more INT, ALGORITHM = COPY".into(), "rewind"),
            ("ANALYZE TABLE app.t".into(), "rewind"),
            (
                format!(
                    "{compress}; XA START 0x61; {}; XA END 0x61; XA COMMIT 0x61 ONE PHASE",
                    insert(3)
                ),
                "copy",
            ),
        ];
        for (id, (statement, way)) in (10..).zip(tails) {
            // The proof for a copy knows the primary's process by an acknowledged commit.
            primary.sql(&insert(id)).unwrap();
            with_waiting(lab, &primary, &statement, || kill(&primary));
            let next = replaced(lab, group, &primary.name());
            healed_by(lab, group, way);
            assert_eq!(was_cloned(&primary), way == "copy", "{statement}");
            primary = next;
        }
        // The replicas can execute the statements that were cut.
        primary.sql("ALTER TABLE app.wide ADD COLUMN more INT").unwrap();
    });
}

#[test]
fn rewind_waits_for_room_and_for_no_decoding_and_status_names_old_saved_files() {
    with_cluster(&[], |lab, group, _| {
        let db1 = lab.host("db1").unwrap();
        db1.sql("CREATE TABLE app.wide (id INT PRIMARY KEY, body LONGBLOB)").unwrap();
        shell(&db1, "mkdir /srv/data.extra && mount -t tmpfs -o size=4m none /srv/data.extra");
        with_waiting(lab, &db1, "INSERT INTO app.wide VALUES (1, REPEAT(0x61, 5000000))", || {
            kill(&db1)
        });
        replaced(lab, group, "db1");
        // The tries of the rewind must not keep the reader VIP from moving. That move reaches db1, and may fail one try.
        let is_on_replica =
            |it: &Value| reader_home(it).is_some_and(|home| stand::role(it, &home) == "replica");
        group.wait_cluster("the reader VIP on the replica", SOON, is_on_replica).unwrap();
        let lacks_room = |it: &Value| {
            let problems = it["problems"].to_string();
            ["problem.unhealed", "no room", "/srv/data.extra needs"]
                .iter()
                .all(|text| problems.contains(text))
        };
        group.wait_cluster("the lack of room", SOON, lacks_room).unwrap();
        let said = stand::say(group, "client", &["rejoin", "app1", "db1"]);
        assert!(String::from_utf8_lossy(&said.stderr).contains("no room"), "{said:?}");
        assert!(db1.sql("DO 1").is_err(), "a start would spoil the rewind");

        shell(&db1, "mount -o remount,size=40m /srv/data.extra");
        healed_by(lab, group, "rewind");
        let saved: u64 = shell(&db1, "du -sb /srv/data.extra | cut -f1").trim().parse().unwrap();
        assert!((5_000_000..5_100_000).contains(&saved), "{saved}");

        shell(&db1, "touch -d '8 days ago' /srv/data.extra/*");
        stand::restart(group);
        let is_named =
            |it: &Value| it["notes"].to_string().contains("older than a week, with 6 MB");
        group.wait_cluster("the note", SOON, is_named).unwrap();
    });
}

#[test]
fn earlier_semi_sync_timeout_prevents_neither_the_rewind_nor_the_proof_for_a_copy() {
    with_cluster(&[], |lab, group, _| {
        let mut primary = lab.host("db1").unwrap();
        for (statement, way) in [(insert(2), "rewind"), ("CREATE DATABASE unseen".into(), "copy")] {
            let waits_since = |group: &Group<'_>| {
                recorded(group, &primary.name())["traits"]["waits_since"].as_u64()
            };
            group.expect("m1", &["pause", "app1", "--reason", "test"]).unwrap();
            primary.sql("SET GLOBAL rpl_semi_sync_source_timeout = 100, rpl_semi_sync_source_wait_for_replica_count = 5").unwrap();
            primary.sql("UPDATE app.t SET v = UUID()").unwrap();
            shell(
                &primary,
                &format!("grep -q MY-011153 {}", primary.sql_value("SELECT @@log_error").unwrap()),
            );
            stand::wait("the record of the timeout", || waits_since(group) == Some(0));
            let now = || primary.sql_value("SELECT UNIX_TIMESTAMP()").unwrap();
            let then = now();
            stand::wait("the next second", || now() != then);
            primary.sql("SET GLOBAL rpl_semi_sync_source_timeout = 4294967295, rpl_semi_sync_source_wait_for_replica_count = 1; UPDATE app.t SET v = UUID()").unwrap();
            group.expect("m1", &["resume", "app1"]).unwrap();
            healing::wait_protected(group).unwrap();
            stand::wait("the record of the waits", || waits_since(group) > Some(0));

            with_waiting(lab, &primary, &statement, || kill(&primary));
            let next = replaced(lab, group, &primary.name());
            healed_by(lab, group, way);
            primary = next;
        }
    });
}
