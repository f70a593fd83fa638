//! The property: under writes, a pass finds exactly the planted differences. `SEED` chooses other ones.

use std::{
    collections::BTreeSet,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use conclave_lab::{Host, Lab, LabSpec, mariadb};

use super::{SOON, clean, drift, level, listed, numbers, schema, sql, stand, verify};

const BUSY_ROWS: u32 = 20_000;

/// A counter, a row that comes and goes, a queue, a table without a key, and updates all over a larger table.
const WRITES: [&str; 2] = [
    "UPDATE counter SET v = v + 1; INSERT INTO latch VALUES (1); UPDATE counter SET v = v + 1; DELETE FROM latch",
    "BEGIN; SET @n = 2 * CEIL(RAND() * 10000); UPDATE spread SET v = v + 1 WHERE id = @n; INSERT INTO queue () VALUES (); COMMIT;
     DELETE FROM queue WHERE id = LAST_INSERT_ID(); UPDATE flag SET v = 1 - v",
];

fn write(primary: &Host, statements: &str, is_over: &AtomicBool) {
    let mut session = primary.session().unwrap();
    session.sql(SOON, "USE busy; SET binlog_format = ROW").unwrap();
    while !is_over.load(Ordering::Relaxed) {
        session.sql(SOON, statements).unwrap();
        std::thread::sleep(Duration::from_millis(20));
    }
}

struct Ends<'a>(&'a AtomicBool);

impl Drop for Ends<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

fn play(lab: &Lab, (rounds, clean_passes): (u32, u32)) {
    let seed: u64 = std::env::var("SEED").map_or(1, |it| it.parse().unwrap());
    println!("SEED={seed}");
    let mut state = seed;
    let mut pick = move |below: u32| {
        state =
            state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) as u32 % below
    };
    let (group, servers) = (stand::group(lab, &[]), lab.servers());
    let rows = schema::create(&servers[0]);
    level(lab);
    // Neither the time zone nor a row above the packet size may matter.
    sql(&servers[1], "SET GLOBAL time_zone = '+05:00', GLOBAL max_allowed_packet = 1048576");
    let logs = || servers.iter().map(stand::log_status).collect::<Vec<_>>();
    let before = logs();
    let (code, report) = verify(&group, &["--rate", "0", "--schema", "zoo"]);
    assert_eq!(
        (code, &report["progress"]["rows"], logs()),
        (0, &rows.into(), before),
        "{report:#}"
    );

    sql(&servers[0], &format!(
        "CREATE DATABASE busy; USE busy; CREATE TABLE counter (id INT PRIMARY KEY, v INT); INSERT INTO counter VALUES (1, 0);
         CREATE TABLE latch (id INT PRIMARY KEY); CREATE TABLE queue (id SERIAL); CREATE TABLE flag (v INT); INSERT INTO flag VALUES (0);
         CREATE TABLE spread (id INT PRIMARY KEY, v INT); INSERT INTO spread SELECT n, n FROM {}",
        numbers(BUSY_ROWS)
    ));
    level(lab);
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let _ends = Ends(&is_over);
        for statements in WRITES {
            scope.spawn(|| write(&servers[0], statements, &is_over));
        }
        for _ in 0..rounds {
            let mut plants = schema::plants(&servers[0], &mut pick);
            let id = 2 * pick(BUSY_ROWS / 2) + 1;
            let negate = format!("UPDATE busy.spread SET v = -v WHERE id = {id}");
            plants.push(schema::Plant {
                change: negate.clone(),
                undo: negate,
                found: "busy.spread rows".into(),
                key: format!("id = {id}"),
            });
            let is_large = |it: &schema::Plant| it.change.contains("1499999");
            let plants: Vec<_> = plants
                .into_iter()
                .map(|it| (&servers[if is_large(&it) { 2 } else { 1 + pick(2) as usize }], it))
                .collect();
            plants.iter().for_each(|(replica, it)| drift(replica, &it.change));
            let (code, report) = verify(&group, &["--rate", "0"]);
            let planted: BTreeSet<String> = plants
                .iter()
                .map(|(replica, it)| format!("{} {}", replica.name(), it.found))
                .collect();
            let found = listed(&report, "differences");
            assert_eq!(
                planted.symmetric_difference(&found).collect::<Vec<_>>(),
                [""; 0],
                "{report:#}"
            );
            assert_eq!((code, listed(&report, "not_compared")), (4, BTreeSet::new()));
            let findings = report["servers"]
                .as_array()
                .unwrap()
                .iter()
                .flat_map(|it| it["differences"].as_array().unwrap());
            for finding in findings {
                let (_, plant) = plants
                    .iter()
                    .find(|it| {
                        it.1.found.starts_with(&format!("{} ", finding["object"].as_str().unwrap()))
                    })
                    .unwrap();
                assert!(
                    finding["keys"].to_string().contains(&plant.key),
                    "{finding} lacks {}",
                    plant.key
                );
            }
            assert!(!report.to_string().contains("buckeroo"));
            plants.iter().for_each(|(replica, it)| drift(replica, &it.undo));
            clean(&group);
        }
        (rounds..clean_passes).for_each(|_| drop(clean(&group)));
    });
    let cluster = group.cluster().unwrap();
    assert!(!cluster.to_string().contains("problem.rows_differ"), "{cluster:#}");
}

#[test]
fn each_planted_difference_is_found_under_writes_and_nothing_else() {
    play(&stand::lab(), (1, 2));
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn each_planted_difference_on_mariadb_is_found_under_writes_and_nothing_else() {
    play(&mariadb::up_semi_sync(LabSpec::default()).unwrap(), (1, 2));
}

#[test]
fn hundred_clean_passes_under_writes_raise_no_alarm() {
    play(&stand::lab(), (5, 100));
}
