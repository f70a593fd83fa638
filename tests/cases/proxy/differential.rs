//! Runs random programs directly, and through the proxy with a move at a random point. `CONCLAVE_SEED` chooses the programs.
//!
//! Each program sets variables from the server's own list, and runs statements of the kinds that the server counts.

use conclave_lab::{Application, Lab, LabSpec, mariadb};
use proptest::{
    prelude::Rng,
    test_runner::{RngAlgorithm, TestRng},
};

use super::{connect, session};
use crate::cases::stand::{self, SOON};

const PROGRAMS: usize = 100;

const SCHEMA: &str = "CREATE TABLE app.d (n SERIAL, owner INT, v VARBINARY(999), KEY (owner)); CREATE TABLE app.three (a INT PRIMARY KEY); \
    INSERT INTO app.three VALUES (1), (2), (3); CREATE DATABASE other; GRANT ALL ON other.* TO app; \
    CREATE PROCEDURE app.keeps() SELECT 7 INTO @kept; CREATE PROCEDURE app.shows() SELECT @kept, @set; \
    CREATE PROCEDURE other.sets() SET sql_notes = 0, sql_warnings = 1, max_sort_length = 999; \
    CREATE PROCEDURE app.makes() CREATE TEMPORARY TABLE app.hidden (a INT); \
    CREATE FUNCTION app.sets() RETURNS INT NO SQL BEGIN SET @set = 3; RETURN 1; END";

/// By the server's counter of their kind: statements, and one that shows their effect later. `#` is the program's number.
const KINDS: &[(&str, &str, &str)] = &[
    (
        "set_option",
        "SET @a = CAST(5 AS UNSIGNED), @b = 1.50, @c = 1e3",
        "SELECT @b / 3, @c / 3, -@a, COLLATION(@a)",
    ),
    (
        "set_option",
        "SET @d = _latin1 x'e9', @e = CAST(5 AS DECIMAL), @u = ~0 >> 62",
        "SELECT HEX(@d), COLLATION(@d), @e / 3; SELECT @u - 9",
    ),
    (
        "set_option",
        "SET NAMES latin1 COLLATE latin1_bin",
        "SELECT COLLATION('a'), @@character_set_results",
    ),
    ("set_option", "SET CHARACTER SET cp932", "SELECT COLLATION('a'), @@character_set_client"),
    ("set_option", "SET SESSION TRANSACTION READ ONLY", "INSERT INTO app.d (owner) VALUES (#)"),
    (
        "set_option",
        "SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED",
        "SHOW VARIABLES LIKE 't%isolation'",
    ),
    (
        "set_option",
        "SET autocommit = 0",
        "INSERT INTO app.d (owner, v) VALUES (#, 'undone'); ROLLBACK",
    ),
    (
        "set_option",
        "SET time_zone = '+05:00', sql_mode = 'PIPES_AS_CONCAT'",
        "INSERT INTO app.d (owner, v) VALUES (#, FROM_UNIXTIME(9) || 1)",
    ),
    ("set_option", "SET STATEMENT max_sort_length = 77 FOR SELECT 1", "SELECT @@max_sort_length"),
    ("select", "SELECT /*+ SET_VAR(max_sort_length = 77) */ 1", "SELECT @@max_sort_length"),
    ("select", "SELECT 4 INTO @f", "INSERT INTO app.d (owner, v) VALUES (#, @f)"),
    (
        "select",
        "SELECT SQL_CALC_FOUND_ROWS a FROM app.three ORDER BY a LIMIT 1",
        "SELECT FOUND_ROWS()",
    ),
    (
        "insert",
        "INSERT INTO app.d (owner, v) VALUES (#, 'new')",
        "SELECT v FROM app.d WHERE n = LAST_INSERT_ID()",
    ),
    ("change_db", "USE other", "SELECT DATABASE()"),
    ("do", "DO app.sets()", "CALL app.shows()"),
    ("do", "DO GET_LOCK('#', 0)", "SELECT RELEASE_LOCK('#')"),
    ("call_procedure", "CALL app.keeps()", "CALL app.shows()"),
    (
        "call_procedure",
        "CALL other.sets()",
        "SELECT @@sql_notes, @@sql_warnings, @@max_sort_length",
    ),
    ("call_procedure", "CALL app.makes()", "SELECT * FROM app.hidden"),
    ("begin", "BEGIN; INSERT INTO app.d (owner, v) VALUES (#, 'open')", "COMMIT"),
    ("savepoint", "SAVEPOINT a", "ROLLBACK TO a"),
    ("prepare_sql", "PREPARE s FROM 'SELECT 1'", "EXECUTE s"),
    ("ha_open", "HANDLER app.three OPEN AS h", "HANDLER h CLOSE"),
    ("signal", "SIGNAL SQLSTATE '45000'", "SELECT @@error_count"),
    (
        "compound_sql",
        "BEGIN NOT ATOMIC SET sql_quote_show_create = 0; END",
        "SELECT @@sql_quote_show_create",
    ),
];

/// These variables change by themselves, or belong to the proxy, as its manual says.
const LEFT_OUT: [&str; 8] = [
    "session_track_",
    "timestamp",
    "insert_id",
    "identity",
    "pseudo_",
    "rand_seed",
    "idle_",
    "max_statement_time",
];

type Change = (String, String);

/// An assignment for each variable that an application can set, and the query for it.
fn variables(direct: impl Fn() -> Application) -> Vec<Change> {
    let mut link = direct();
    let all = link.sql(SOON, "SHOW SESSION VARIABLES").unwrap();
    let change = |row: Vec<String>| {
        let name = &row[0];
        let values = match (&*row[1], row[1].parse::<u64>()) {
            ("ON", _) => vec!["OFF".to_owned()],
            ("OFF", _) => vec!["ON".into()],
            (_, Ok(number)) => {
                vec![number.checked_add(4096 + number / 2).unwrap_or(1 << 30).to_string()]
            }
            (_, Err(_)) => ["'latin1'", "'latin1_bin'", "'de_DE'", "'index_merge=off'", "1"]
                .map(Into::into)
                .into(),
        };
        let sql = values
            .iter()
            .map(|it| format!("SET SESSION {name} = {it}"))
            .find(|sql| link.sql(SOON, sql).is_ok())?;
        let (read, mut changed) =
            (format!("SELECT @@session.{name}"), std::mem::replace(&mut link, direct()));
        changed
            .sql(SOON, &format!("{read}; COMMIT"))
            .and_then(|_| changed.sql(SOON, "DO 1"))
            .ok()
            .map(|_| (sql, read))
    };
    all.into_iter()
        .filter(|row| !LEFT_OUT.iter().any(|it| row[0].contains(it)))
        .filter_map(change)
        .collect()
}

/// The rows or the server's error of each statement, until the proxy ends the session.
fn run(link: &mut Application, owner: usize, statements: &[String]) -> Vec<String> {
    let one = |sql: &String| match link.sql(SOON, &sql.replace('#', &owner.to_string())) {
        Ok(rows) => Some(format!("{sql}: {rows:?}")),
        Err(error) => {
            let text = error.to_string();
            let code = text
                .split_once("ERROR ")
                .filter(|_| !text.contains("conclave proxy:"))
                .map(|(_, it)| it.split(':').next().unwrap());
            if code.is_none() {
                println!("program {owner} ends: {text}");
            }
            code.map(|it| format!("{sql}: {it}"))
        }
    };
    statements.iter().map_while(one).collect()
}

/// Each program has an account of its own, because a lost lock closes the other sessions of its account.
fn own_session(lab: &Lab, primary: &str, owner: usize) -> Application {
    let name = format!("program{owner}");
    let create = format!(
        "CREATE USER {name} IDENTIFIED BY 'pw'; GRANT ALL ON app.* TO {name}; GRANT ALL ON other.* TO {name}"
    );
    lab.host(primary).unwrap().sql(&create).unwrap();
    let account =
        mysql_async::ChangeUserOpts::default().with_user(Some(name)).with_pass(Some("pw".into()));
    let mut link = session(lab, &[]);
    link.with(SOON, async |it| it.change_user(account.with_db_name(Some("app".into()))).await)
        .unwrap();
    link
}

fn play(lab: &Lab) {
    let group = stand::group(lab, &["proxy_hold_ms = 8000"]);
    let _proxy = group.proxy(&["--wait", "60"]).unwrap();
    let db1 = lab.host("db1").unwrap();
    db1.sql(SCHEMA).unwrap();
    let direct = |server: &str| {
        let mut link = connect(lab, lab.host(server).unwrap().ip()).unwrap();
        link.sql(SOON, "USE app").unwrap();
        link
    };
    let counters = db1.sql("SHOW STATUS LIKE 'Com%'").unwrap().concat();
    let kinds = KINDS
        .iter()
        .filter(|it| counters.contains(&format!("Com_{}", it.0)))
        .map(|it| (it.1.into(), it.2.into()));
    let (kinds, variables): (Vec<Change>, _) = (kinds.collect(), variables(|| direct("db1")));
    assert!(variables.len() > 50 && kinds.len() > 20);
    let seed = std::env::var("CONCLAVE_SEED").map_or(1, |it| it.parse().unwrap());
    let mut random = TestRng::from_seed(RngAlgorithm::ChaCha, &[seed; 32]);

    for (round, primary) in ["db1", "db2"].into_iter().enumerate() {
        let mut begin = |owner: usize| {
            let mut changes = [&variables, &variables, &variables, &kinds, &kinds]
                .map(|it| (random.next_u32(), it[random.next_u32() as usize % it.len()].clone()));
            changes.sort();
            let (sets, reads): (Vec<String>, Vec<String>) =
                changes.into_iter().map(|it| it.1).unzip();
            let mut program = [sets, reads, vec!["COMMIT".into()]].concat();
            let wanted = run(&mut direct(primary), owner + 1000, &program);
            assert_eq!(wanted.len(), program.len(), "{wanted:#?}");
            let (rest, mut link) = (
                program.split_off(1 + random.next_u32() as usize % (program.len() - 2)),
                own_session(lab, primary, owner),
            );
            let seen = run(&mut link, owner, &program);
            assert_eq!(seen, wanted[..program.len()]);
            (owner, link, rest, seen, wanted)
        };
        let begun: Vec<_> = (0..PROGRAMS).map(|it| begin(round * PROGRAMS + it)).collect();
        if round == 0 {
            stand::wait_fit_with(&group, "db2", &["--cut"]);
            group
                .expect(
                    "client",
                    &["switchover", "app1", "--to", "db2", "--yes", "--cut", "--deadline", "60s"],
                )
                .unwrap();
            group.wait_healthy(SOON).unwrap();
        } else {
            lab.host(primary).unwrap().kill_mysqld().unwrap();
        }
        let next = lab
            .host(&if round == 0 { "db2".into() } else { stand::new_primary(&group, primary) })
            .unwrap();
        let rows = |owner: usize| {
            next.sql(&format!("SELECT HEX(v) FROM app.d WHERE owner = {owner} ORDER BY n")).unwrap()
        };
        let mut moved = 0;
        for (owner, mut link, rest, mut seen, wanted) in begun {
            seen.extend(run(&mut link, owner, &rest));
            assert_eq!(seen, wanted[..seen.len()], "the move came before {rest:?}");
            let is_whole = seen.len() == wanted.len();
            assert!(
                if is_whole {
                    rows(owner + 1000) == rows(owner)
                } else {
                    rows(owner + 1000).starts_with(&rows(owner))
                },
                "{wanted:#?}"
            );
            moved += usize::from(is_whole);
        }
        println!(
            "{}: {moved} of {PROGRAMS} programs have moved, with {} variables",
            ["switchover", "crash"][round],
            variables.len()
        );
        assert!(moved > PROGRAMS / [2, 10][round]);
    }
}

#[test]
fn moved_program_gives_the_results_of_a_direct_one_or_an_error() {
    play(&Lab::up_replicated(LabSpec { performance_schema: true, ..LabSpec::default() }).unwrap());
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn moved_program_gives_the_results_of_a_direct_one_or_an_error_on_mariadb() {
    play(&mariadb::up_semi_sync(LabSpec::default()).unwrap());
}
