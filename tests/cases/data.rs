//! What primaries are given to write before they die, and whether another server has all of it.

use conclave_lab::{Host, Lab};

use super::stand::SOON;

/// One transaction for each row.
pub fn insert(host: &Host, ids: std::ops::Range<u32>) {
    let row = |id: u32| format!("INSERT INTO app.t (id, v) VALUES ({id}, 'x'); ");
    host.sql_within(SOON, &ids.map(row).collect::<String>()).unwrap();
}

/// [`varied`] rows that only db1 has.
pub fn tail(lab: &Lab) -> Host {
    for replica in ["db2", "db3"] {
        lab.split("db1", replica).unwrap();
    }
    let db1 = lab.host("db1").unwrap();
    varied(&db1);
    db1
}

/// Rows across a rotation of the log: many small transactions, compressed and not, with and without checksums, one with
/// a megabyte of bytes that are no text, a change of the schema, and a word that tools stumble over.
pub fn varied(db1: &Host) {
    let rows = |from: u32, many: u32| {
        let row = |n: u32| format!("INSERT INTO app.w (id, v) VALUES ({n}, 'tail'); ");
        (from..from + many).map(row).collect::<String>()
    };
    let compressed = "SET SESSION binlog_transaction_compression = ON; ";
    let can = !db1.sql("SHOW VARIABLES LIKE 'binlog_transaction_compression'").unwrap().is_empty();
    db1.sql_within(SOON, &(if can { compressed } else { "" }.to_owned() + &rows(1, 100))).unwrap();
    db1.sql_within(SOON, &rows(101, 200)).unwrap();
    let odd = "INSERT INTO app.w (id, v) VALUES (9001, 'ROLLBACK'); FLUSH BINARY LOGS; \
               CREATE TABLE app.late (id INT PRIMARY KEY, b LONGBLOB); \
               INSERT INTO app.late VALUES (1, REPEAT(UNHEX('00FF0A27'), 262144))";
    db1.sql_within(SOON, odd).unwrap();
    let other = "SET GLOBAL binlog_checksum = NONE; SET SESSION binlog_format = STATEMENT; ";
    db1.sql_within(SOON, &(other.to_owned() + &rows(1001, 300))).unwrap();
}

/// A million rows, in a hundred transactions and some.
pub fn million(host: &Host) {
    let many = "SET SESSION binlog_format = ROW; \
                CREATE TABLE app.many (id INT PRIMARY KEY, v CHAR(4)); \
                INSERT INTO app.many VALUES (0, 'x'); ";
    let more = |size: u32, times: u32| {
        let copy = |n: u32| {
            let first = n * size;
            format!("INSERT INTO app.many SELECT id + {first}, v FROM app.many WHERE id < {size}; ")
        };
        (1..times).map(copy).collect::<String>()
    };
    let sizes = [(1, 10), (10, 10), (100, 10), (1000, 10), (10_000, 100)];
    let all: String = sizes.iter().map(|(size, times)| more(*size, *times)).collect();
    host.sql_within(SOON * 3, &(many.to_owned() + &all)).unwrap();
}

/// One transaction of so many megabytes.
pub fn large(host: &Host, megabytes: u32) {
    let blob = |n: u32| format!("INSERT INTO app.large VALUES ({n}, REPEAT(CHAR({n}), 2000000)); ");
    let blobs: String = (0..megabytes / 2).map(blob).collect();
    let table = "CREATE TABLE app.large (id INT PRIMARY KEY, b LONGBLOB)";
    let all = format!("SET SESSION binlog_format = ROW; {table}; BEGIN; {blobs}COMMIT");
    host.sql_within(SOON, &all).unwrap();
}

/// What [`tail`] has, a million rows, and one transaction of 80 MB.
pub fn heavy(lab: &Lab) -> Host {
    let db1 = tail(lab);
    million(&db1);
    large(&db1, 80);
    db1
}

/// How many rows a table of the application has.
pub fn rows(host: &Host, table: &str) -> u64 {
    let found = host.sql_within(SOON, &format!("SELECT COUNT(*) FROM app.{table}"));
    found.expect("count them")[0][0].parse().expect("a number")
}

/// Each table of the application with its rows and its checksum: the same on servers that agree.
pub fn state(host: &Host) -> Vec<(String, u64, String)> {
    let of = |table: String| {
        let sum = host.sql_within(SOON, &format!("CHECKSUM TABLE app.{table}")).expect("sum it");
        let rows = rows(host, &table);
        (table, rows, sum[0][1].clone())
    };
    let tables = host.sql("SHOW TABLES FROM app").expect("list them");
    tables.into_iter().flatten().map(of).collect()
}
