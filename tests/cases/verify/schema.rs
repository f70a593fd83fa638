//! Tables with each type of column and of key, and the smallest changes of them.

use conclave_lab::Host;

use super::{is_mariadb, numbers, sql};

/// The rows of a table whose key is walked. The first chunk has 1,000.
pub const ROWS: u32 = 1500;

/// A type, a value, and the value that is hardest to tell from it.
const VALUES: [(&str, &str, &str); 31] = [
    ("TINYINT", "0", "NULL"),
    ("BIGINT UNSIGNED", "18446744073709551615", "18446744073709551614"),
    ("DECIMAL(65, 30)", "1", "1.000000000000000000000000000001"),
    ("FLOAT", "1.0000001", "1.0000002"),
    ("DOUBLE", "0.1", "0.10000000000000002"),
    ("BIT(64)", "b'1'", "18446744073709551615"),
    ("YEAR", "0", "2000"),
    ("DATE", "'0000-00-00'", "NULL"),
    ("DATETIME(6)", "'2027-01-01 00:00:00.000001'", "'2027-01-01 00:00:00.000002'"),
    ("TIMESTAMP(6) NULL", "'2026-10-25 00:30:00'", "'2026-10-25 01:30:00'"),
    ("TIME(6)", "'-00:00:00.000001'", "'00:00:00.000001'"),
    ("CHAR(9)", "'a'", "'A'"),
    ("VARCHAR(9)", "''", "NULL"),
    ("VARCHAR(9) COLLATE utf8mb4_general_ci", "'a'", "'a '"),
    ("VARCHAR(9) COLLATE utf8mb4_general_ci", "'😀'", "'😁'"),
    ("VARCHAR(9) CHARACTER SET latin1", "'é'", "'e'"),
    ("VARCHAR(9) CHARACTER SET utf16", "'ß'", "'s'"),
    // These two have one CRC32.
    ("VARCHAR(9)", "'plumless'", "'buckeroo'"),
    ("BINARY(3)", "X'00FF00'", "X'00FE00'"),
    ("VARBINARY(9)", "X'FF'", "X'FF00'"),
    ("TINYTEXT", "'NULL'", "NULL"),
    ("MEDIUMTEXT", "REPEAT('a', 100000)", "CONCAT(REPEAT('a', 99999), 'A')"),
    ("LONGBLOB", "REPEAT('a', 1500000)", "CONCAT(REPEAT('a', 1499999), 'b')"),
    ("ENUM('z', 'a')", "'z'", "'a'"),
    ("SET('z', 'a')", "''", "NULL"),
    ("JSON", r#"'{"a": [1, "b"]}'"#, r#"'{"a": [1, "B"]}'"#),
    ("JSON", "'null'", "NULL"),
    ("GEOMETRY", "POINT(1, 2)", "POINT(1, 2.0000000001)"),
    ("INT INVISIBLE", "1", "2"),
    ("VECTOR(2)", "X'0000803F0000803F'", "X'0000803F0100803F'"),
    ("INET6", "'::1'", "'::2'"),
];

/// The type of a key's first column, its value in row `n`, and the rest of the table's definition.
const KEYS: [(&str, &str, &str); 21] = [
    ("BIGINT UNSIGNED", "18446744073709551615 - n", "PRIMARY KEY (k))"),
    ("INT", "n - 1200", "UNIQUE KEY (k))"),
    ("INT", "n % 7", "PRIMARY KEY (k, n))"),
    ("INT", "n % 7", "PRIMARY KEY (k DESC, n))"),
    ("INT", "n % 7", "PRIMARY KEY (n, k)) PARTITION BY HASH (k) PARTITIONS 3"),
    ("INT", "n", "PRIMARY KEY (k)) ENGINE = MyISAM"),
    ("DECIMAL(40, 30)", "n * 0.000000000000000000000000000001", "PRIMARY KEY (k))"),
    ("FLOAT", "n % 9 / 7", "PRIMARY KEY (k, n))"),
    ("DOUBLE", "n * 1e-300", "PRIMARY KEY (k))"),
    ("BIT(12)", "n", "PRIMARY KEY (k))"),
    ("YEAR", "IF(n % 4, 0, 2027)", "PRIMARY KEY (k, n))"),
    ("ENUM('z', 'm', 'a')", "n % 3 + 1", "PRIMARY KEY (k, n))"),
    ("SET('z', 'a')", "n % 4", "PRIMARY KEY (k, n))"),
    ("TIMESTAMP(6)", "'2026-10-25' + INTERVAL n * 10.5 SECOND", "PRIMARY KEY (k))"),
    ("DATE", "IF(n % 4, '0000-00-00', '2027-01-01')", "PRIMARY KEY (k, n))"),
    (
        "VARCHAR(20) COLLATE utf8mb4_general_ci",
        r"ELT(n % 6 + 1, 'a', 'A', 'é\'', 'Z\\', '', '😀')",
        "PRIMARY KEY (k, n))",
    ),
    ("CHAR(20) CHARACTER SET latin1", "CONCAT(IF(n % 2, 'ä', 'Z'), n)", "PRIMARY KEY (k))"),
    ("BINARY(16)", "UNHEX(LEFT(SHA2(n, 256), 32))", "PRIMARY KEY (k))"),
    ("INT", "n % 7", "KEY (k))"),
    (
        "VARCHAR(20) COLLATE utf8mb4_general_ci",
        "ELT(n % 4 + 1, 'a', 'A', 'b ', '')",
        "KEY (k DESC))",
    ),
    ("VARCHAR(20)", "CONCAT(n % 7, '-', n)", "PRIMARY KEY (k(6)))"),
];

/// A change of a replica, its undo, and the object and the code of its finding.
pub struct Plant {
    pub change: String,
    pub undo: String,
    pub found: String,
    /// A text in the finding's keys.
    pub key: String,
}

fn plant(
    found: impl Into<String>,
    key: &str,
    change: impl Into<String>,
    undo: impl Into<String>,
) -> Plant {
    Plant { change: change.into(), undo: undo.into(), found: found.into(), key: key.into() }
}

/// The tables of [`VALUES`] that this server can have.
fn values(server: &Host) -> Vec<(String, (&'static str, &'static str, &'static str))> {
    let version = server.sql_value("SELECT @@version").unwrap();
    let has = |kind: &str| match kind {
        "VECTOR(2)" => version.starts_with('9'),
        "INET6" => is_mariadb(server),
        _ => true,
    };
    VALUES
        .into_iter()
        .enumerate()
        .filter(|it| has(it.1.0))
        .map(|(at, it)| (format!("zoo.value_{at}"), it))
        .collect()
}

/// Creates the schema `zoo`. Returns the number of rows in its tables with a key.
pub fn create(primary: &Host) -> u64 {
    let mut all = vec!["SET sql_mode = '', time_zone = '+00:00'; CREATE DATABASE zoo CHARACTER SET utf8mb4; USE zoo".to_owned()];
    let values = values(primary);
    for (table, (kind, value, _)) in &values {
        all.push(format!("CREATE TABLE {table} (id INT PRIMARY KEY, v {kind}); INSERT INTO {table} (id, v) VALUES (1, NULL), (2, {value})"));
    }
    for (at, (kind, value, rest)) in KEYS.iter().enumerate() {
        all.push(format!(
            "CREATE TABLE key_{at} (k {kind} NOT NULL, n INT NOT NULL, v INT, {rest}"
        ));
        all.push(format!("INSERT INTO key_{at} SELECT {value}, n, n FROM {}", numbers(ROWS)));
    }
    all.push(
        "CREATE TABLE pairs (id INT PRIMARY KEY, a VARCHAR(9), b VARCHAR(9)); INSERT INTO pairs VALUES (1, 'a,1,b', 'c'), (2, 'x', NULL);
         CREATE TABLE `odd ``name` (`a``b` VARCHAR(9) COLLATE utf8mb4_general_ci PRIMARY KEY); INSERT INTO `odd ``name` VALUES ('a');
         CREATE TABLE twins (v INT); INSERT INTO twins VALUES (1), (1), (2);
         CREATE TABLE vacant (id INT PRIMARY KEY);
         CREATE TABLE parent (id INT PRIMARY KEY, v INT, twice INT AS (v * 2), CONSTRAINT positive CHECK (v > 0));
         CREATE TABLE child (id INT PRIMARY KEY, CONSTRAINT up FOREIGN KEY (id) REFERENCES parent (id));
         CREATE TRIGGER audit BEFORE INSERT ON child FOR EACH ROW SET @n = 1;
         CREATE VIEW sight AS SELECT id FROM parent;
         CREATE PROCEDURE chore (n INT) SET @n = 1;
         CREATE EVENT nightly ON SCHEDULE EVERY 1 DAY DO SET @n = 1;
         CREATE USER clerk IDENTIFIED BY 'clerk-pw'; GRANT SELECT ON zoo.* TO clerk".into(),
    );
    sql(primary, &all.join("; "));
    2 * values.len() as u64 + u64::from(ROWS) * KEYS.len() as u64 + 3
}

/// One change for each object. `pick(n)` draws a number below `n`.
pub fn plants(primary: &Host, mut pick: impl FnMut(u32) -> u32) -> Vec<Plant> {
    let mut all = Vec::new();
    for (table, (_, value, other)) in values(primary) {
        let set =
            |it| format!("SET time_zone = '+00:00'; UPDATE {table} SET v = {it} WHERE id = 2");
        all.push(plant(format!("{table} rows"), "id = 2", set(other), set(value)));
    }
    for (at, (_, value, _)) in KEYS.iter().enumerate() {
        let (table, n) =
            (format!("zoo.key_{at}"), [1, 1000, 1001, ROWS, 1 + pick(ROWS)][pick(5) as usize]);
        let insert = |n| {
            format!(
                "SET time_zone = '+00:00'; INSERT INTO {table} SELECT {value}, n, n FROM (SELECT {n} n) one"
            )
        };
        let delete = |n| format!("DELETE FROM {table} WHERE n = {n}");
        let negate = || format!("UPDATE {table} SET v = -v WHERE n = {n}");
        let (change, undo) =
            [(negate(), negate()), (delete(n), insert(n)), (insert(ROWS + n), delete(ROWS + n))]
                [pick(3) as usize]
                .clone();
        all.push(plant(format!("{table} rows"), "", change, undo));
    }
    let mut one_of =
        |mut plants: Vec<Plant>| all.push(plants.swap_remove(pick(plants.len() as u32) as usize));
    let pairs = |id, a, b| format!("UPDATE zoo.pairs SET a = {a}, b = {b} WHERE id = {id}");
    one_of(vec![
        plant("zoo.pairs rows", "id = 1", pairs(1, "'a'", "'b,1,c'"), pairs(1, "'a,1,b'", "'c'")),
        plant("zoo.pairs rows", "id = 2", pairs(2, "NULL", "'x'"), pairs(2, "'x'", "NULL")),
        plant(
            "zoo.pairs columns",
            "column c",
            "ALTER TABLE zoo.pairs ADD c INT",
            "ALTER TABLE zoo.pairs DROP c",
        ),
        plant(
            "zoo.pairs definition",
            "index b",
            "ALTER TABLE zoo.pairs ADD KEY b (b)",
            "ALTER TABLE zoo.pairs DROP KEY b",
        ),
    ]);
    let odd = |it| format!("UPDATE zoo.`odd ``name` SET `a``b` = '{it}'");
    one_of(vec![plant("zoo.odd `name rows", "a`b = 'A'", odd('A'), odd('a'))]);
    let twins = |from, to| format!("UPDATE zoo.twins SET v = {to} WHERE v = {from}");
    one_of(vec![plant("zoo.twins rows", "", twins(1, 3), twins(3, 1))]);
    let flood = format!("INSERT INTO zoo.vacant SELECT n FROM {}", numbers(9000));
    one_of(vec![
        plant("zoo.vacant rows", "id = ", flood, "DELETE FROM zoo.vacant"),
        plant(
            "zoo.vacant missing",
            "",
            "DROP TABLE zoo.vacant",
            "CREATE TABLE zoo.vacant (id INT PRIMARY KEY)",
        ),
    ]);
    one_of(vec![plant(
        "zoo.surplus extra",
        "",
        "CREATE TABLE zoo.surplus (id INT)",
        "DROP TABLE zoo.surplus",
    )]);
    let trigger = |n| {
        format!(
            "DROP TRIGGER zoo.audit; CREATE TRIGGER zoo.audit BEFORE INSERT ON zoo.child FOR EACH ROW SET @n = {n}"
        )
    };
    let link =
        "ALTER TABLE zoo.child ADD CONSTRAINT up FOREIGN KEY (id) REFERENCES zoo.parent (id)";
    one_of(vec![
        plant("zoo.child definition", "trigger audit", trigger(2), trigger(1)),
        plant(
            "zoo.child definition",
            "foreign key up",
            "ALTER TABLE zoo.child DROP FOREIGN KEY up",
            link,
        ),
    ]);
    let check = "ALTER TABLE zoo.parent ADD CONSTRAINT positive CHECK (v > 0)";
    one_of(vec![plant(
        "zoo.parent definition",
        "check positive",
        "ALTER TABLE zoo.parent DROP CONSTRAINT positive",
        check,
    )]);
    let view = |it| format!("USE zoo; ALTER VIEW sight AS SELECT {it} FROM parent");
    one_of(vec![plant("view zoo.sight definition", "", view("v"), view("id"))]);
    let routine = |kind, n| {
        format!("DROP PROCEDURE zoo.chore; CREATE PROCEDURE zoo.chore (n {kind}) SET @n = {n}")
    };
    one_of(vec![
        plant("routine zoo.chore definition", "", routine("INT", 2), routine("INT", 1)),
        plant(
            "routine zoo.chore definition",
            "parameters",
            routine("BIGINT", 1),
            routine("INT", 1),
        ),
    ]);
    let event = |n| format!("ALTER EVENT zoo.nightly DO SET @n = {n}");
    one_of(vec![plant("event zoo.nightly definition", "", event(2), event(1))]);
    one_of(vec![
        plant(
            "the accounts definition",
            "clerk@%",
            "REVOKE SELECT ON zoo.* FROM clerk",
            "GRANT SELECT ON zoo.* TO clerk",
        ),
        plant(
            "the accounts definition",
            "clerk@%",
            "ALTER USER clerk ACCOUNT LOCK",
            "ALTER USER clerk ACCOUNT UNLOCK",
        ),
        plant("the accounts definition", "guest@%", "CREATE USER guest", "DROP USER guest"),
    ]);
    all
}
