//! Servers and managers without SSH, as in containers. mysqld has no supervisor of its own, so it ends after a clone.

use std::sync::atomic::{AtomicBool, Ordering};

use conclave_lab::{ADMIN_PASSWORD, ADMIN_USER, LabSpec, mariadb};

use super::*;

fn say(group: &Group<'_>, host: &str, line: &str) -> (bool, String) {
    let output = stand::say(group, host, &line.split_whitespace().collect::<Vec<_>>());
    let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    println!("$ {line}\n{said}");
    (output.status.success(), said.split_whitespace().collect::<Vec<_>>().join(" "))
}

fn must(group: &Group<'_>, host: &str, line: &str) -> String {
    let (is_done, said) = say(group, host, line);
    assert!(is_done, "{line}: {said}");
    said
}

fn group<'a>(lab: &'a Lab, mode: &str) -> Group<'a> {
    let group = Group::form(lab, GroupSpec { mode: mode.into(), ..stand::spec() }).unwrap();
    crate::cases::fence::redefine(&group, |text| {
        text[..text.find("[vip.writer]").unwrap()].replace("ssh = { user = \"root\" }\n", "")
            + "[policy]\nassume = [\"kill_signal\", \"read_only_boot\", \"skip_replica_start\", \"proved_routes\", \"client_route\"]\n"
    });
    serves(&group);
    lab.host("db1").unwrap().sql(&insert(1)).unwrap();
    group
}

/// Waits until every server is the primary or a replica, and no repair task is left.
fn serves(group: &Group<'_>) {
    let is_whole = |it: &Value| {
        let mut servers = it["servers"].as_array().into_iter().flatten();
        it["primary"].is_string()
            && it["chores"] == Value::Array(Vec::new())
            && servers.all(|it| it["role"] == "primary" || it["role"] == "replica")
            && stand::problems(it)
                .iter()
                .all(|it| it.contains("interval") || it.contains("requirement"))
    };
    group.wait_cluster("every server to serve", SOON, is_whole).unwrap();
}

/// A new data directory has a new TLS key. Without SSH, an operator accepts it with the command that status prints.
fn accept_new_key(group: &Group<'_>) {
    let command = |cluster: &Value| {
        cluster["problems"].as_array()?.iter().find_map(|it| {
            let (_, words) = it["sentence"].as_str()?.split_once("run: conclave ")?;
            Some(Vec::from_iter(words.split([' ', ';']).take(6)).join(" "))
        })
    };
    let cluster = group.wait_cluster("the new TLS key", SOON, |it| command(it).is_some()).unwrap();
    must(group, "client", &format!("{} --yes", command(&cluster).unwrap()));
}

/// Runs a command that clones into `server`, and starts that mysqld again as a container engine would.
fn with_engine(group: &Group<'_>, server: &Host, line: &str) -> String {
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let engine = scope.spawn(|| {
            stand::wait("the end of mysqld", || {
                is_over.load(Ordering::Relaxed) || server.mysqld_pid().unwrap().is_none()
            });
            if !is_over.load(Ordering::Relaxed) {
                server.start_mysqld().unwrap();
            }
        });
        let (is_done, said) = say(group, "client", line);
        is_over.store(true, Ordering::Relaxed);
        engine.join().unwrap();
        assert!(is_done, "{line}: {said}");
        stand::wait("the record of the clone", || was_cloned(server));
        said
    })
}

fn kill_and_wait(server: &Host) {
    server.kill_mysqld().unwrap();
    stand::wait("the end of mysqld", || server.mysqld_pid().unwrap().is_none());
}

fn start_empty(lab: &Lab, server: &Host) {
    kill_and_wait(server);
    let mysqld = lab.install().prefix().join("bin/mysqld");
    let options = "--no-defaults --initialize-insecure --user=root --datadir=/srv/data";
    shell(server, &format!("rm -r /srv/data; {} {options} 2>&1", mysqld.display()));
    server.start_mysqld().unwrap();
    server
        .sql(&format!(
            "SET GLOBAL super_read_only = OFF; SET sql_log_bin = 0; CREATE USER {ADMIN_USER} IDENTIFIED BY '{ADMIN_PASSWORD}';
            GRANT ALL ON *.* TO {ADMIN_USER} WITH GRANT OPTION; SET GLOBAL super_read_only = ON"
        ))
        .unwrap();
}

#[test]
fn leader_saves_the_tail_of_a_former_primary_and_the_printed_command_takes_it_back() {
    let lab = stand::lab();
    let (mut group, db1) = (group(&lab, "quorum"), lab.host("db1").unwrap());
    let bin = lab.install().prefix().join("bin");
    // The tail has an event above the largest packet, and is not at the beginning of its binlog.
    let tail = "INSERT INTO app.big VALUES (2, CONCAT(\"only-copy\", REPEAT(\"x\", 17000000)))";
    db1.sql("CREATE TABLE app.big (id INT PRIMARY KEY, body LONGTEXT)").unwrap();
    ["db2", "db3"].iter().for_each(|it| lab.cut("db1", it).unwrap());
    let client = format!("{}/mysql --no-defaults --socket=/run/mysqld/mysqld.sock", bin.display());
    shell(&db1, &format!("setsid -f {client} --execute '{tail}' </dev/null >/dev/null 2>&1"));
    let waiting = "SHOW GLOBAL STATUS LIKE 'Rpl_semi_sync_source_wait_sessions'";
    stand::wait("the commit to wait", || db1.sql(waiting).unwrap()[0][1] != "0");
    kill_and_wait(&db1);
    let primary = replaced(&lab, &group, "db1");
    db1.start_mysqld().unwrap();

    let first = stand::examined(&group, "db1")["saved"]["manager"].clone();
    let said = say(&group, "client", "status app1").1;
    assert!(said.contains("conclave rejoin app1 db1 --discard-all"), "{said}");
    assert!(!said.contains("--discard-proved") && !said.contains("--inject-empty"), "{said}");
    // The only copy must not be on a manager that is lost.
    group.kill(&format!("m{first}")).unwrap();
    stand::wait("a copy on the next leader", || {
        stand::examined(&group, "db1")["saved"]["manager"] != first
    });
    group.start(&format!("m{first}")).unwrap();
    assert!(say(&group, "client", "errant app1").1.contains("saved on manager"));
    assert!(!say(&group, "client", "rejoin app1 db1 --discard-proved --yes").0);
    let extra = stand::examined(&group, "db1");
    let (folder, gtids) =
        (extra["saved"]["path"].as_str().unwrap(), extra["gtids"]["set"].as_str().unwrap());
    assert!(with_engine(&group, &db1, "rejoin app1 db1 --discard-all --yes").contains(folder));
    serves(&group);
    assert!(has_row(&db1, 1) && db1.sql("SELECT id FROM app.big").unwrap().is_empty());

    let manager = format!("m{}", extra["saved"]["manager"]);
    let said = must(&group, &manager, &format!("errant --saved {folder}"));
    assert!(said.contains(gtids) && said.contains("Write_rows on app.big"), "{said}");
    let read = format!(
        "cd {folder} && sha256sum --quiet -c SHA256SUMS && {}/mysqlbinlog --no-defaults --verify-binlog-checksum --skip-gtids binlog.*",
        bin.display()
    );
    let sql = shell(&lab.host(&manager).unwrap(), &read);
    let replay = format!("{client} --max-allowed-packet=1G");
    assert!(primary.run("sh", &["-c", &replay], sql.as_bytes()).unwrap().status.success());
    let rows = primary.sql("SELECT LEFT(body, 9), LENGTH(body) FROM app.big").unwrap();
    assert_eq!(rows, [["only-copy", "17000009"]]);
    shell(&lab.host(&manager).unwrap(), &format!("truncate -s -5 {folder}/binlog.000001"));
    let (is_read, said) = say(&group, &manager, &format!("errant --saved {folder}"));
    assert!(!is_read && said.contains("damaged"), "{said}");

    // A former primary without errant transactions needs no command.
    stand::wait("the replay on db1", || !db1.sql("SELECT id FROM app.big").unwrap().is_empty());
    must(&group, "client", "cluster end-interval app1");
    serves(&group);
    kill_and_wait(&primary);
    replaced(&lab, &group, &primary.name());
    primary.start_mysqld().unwrap();
    serves(&group);
}

#[test]
fn replica_is_rebuilt_refilled_and_added_and_the_other_routines_work_or_name_their_way() {
    // Only the performance schema shows a clone.
    let spec = LabSpec { performance_schema: true, ..LabSpec::default() };
    let lab = Lab::up_replicated(spec).unwrap();
    let (group, db3) = (group(&lab, "quorum"), lab.host("db3").unwrap());
    let write = |id| {
        let sql = insert(id);
        db3.sql(&format!(
            "SET GLOBAL super_read_only = OFF; {sql}; SET GLOBAL super_read_only = ON"
        ))
    };
    let rejoin = "rejoin app1 db3 --discard-all --yes";
    write(7).unwrap();
    stand::wait_problem(&group, "problem.errant");
    assert!(with_engine(&group, &db3, rejoin).contains("saved on manager"));
    serves(&group);
    assert!(has_row(&db3, 1) && !has_row(&db3, 7));

    write(8).unwrap();
    healing::purge_binlogs(&db3).unwrap();
    stand::wait("the steps by hand", || {
        say(&group, "client", &format!("{rejoin} --dry-run")).1.contains("conclave server accept")
    });
    assert!(!say(&group, "client", rejoin).0 && has_row(&db3, 8));
    start_empty(&lab, &db3);
    accept_new_key(&group);
    stand::wait("the new identity", || say(&group, "client", "server accept app1 db3 --yes").0);
    with_engine(&group, &db3, rejoin);
    serves(&group);

    must(&group, "client", "server remove app1 db3 --yes --anyway");
    start_empty(&lab, &db3);
    let host = db3.ip();
    let add =
        format!("server add app1 db3 --host {host} --rack r --replication-account repl_db3 --yes");
    with_engine(&group, &db3, &add);
    serves(&group);
    assert!(has_row(&db3, 1));

    must(&group, "client", "verify app1");
    must(&group, "client", "cluster rotate-passwords app1 --yes");
    must(&group, "client", "cluster restart app1 --command true --dry-run");
    let said = say(&group, "client", "uninstall --yes --ssh-user nobody").1;
    assert!(said.contains("conclave cluster remove NAME --purge"), "{said}");
    must(&group, "client", "cluster remove app1 --purge --yes");
}

#[test]
fn mariadb_with_a_tail_returns_by_the_printed_steps() {
    let lab = mariadb::up_replicated(LabSpec::default()).unwrap();
    let (group, db1) = (group(&lab, "best_effort"), lab.host("db1").unwrap());
    ["db2", "db3"].iter().for_each(|it| lab.cut("db1", it).unwrap());
    db1.sql(&insert(2)).unwrap();
    kill_and_wait(&db1);
    let primary = replaced(&lab, &group, "db1");
    db1.start_mysqld().unwrap();
    // MariaDB makes a new TLS key at each start, and no host confirms it.
    let status_until = |what: &str| {
        let mut said = String::new();
        stand::wait(what, || {
            said = say(&group, "client", "status app1").1;
            if let Some((_, rest)) = said.split_once("--tls-key ") {
                let key = rest.split([' ', '`']).next().unwrap();
                say(&group, "client", &format!("server accept app1 db1 --tls-key {key} --yes"));
            }
            said.contains(what)
        });
        said
    };
    let said = status_until("gtid_slave_pos");
    assert!(!say(&group, "client", "rejoin app1 db1 --discard-all --yes").0);

    let id = said.split_once("set server_id = ").unwrap().1.split(' ').next().unwrap();
    stand::restart_with(&db1, &format!("server_id = {id}"));
    let (tool, copy) = (mariadb::bin().unwrap().join("mariadb-backup"), group.dir().join("copy"));
    let (tool, copy) = (tool.display(), copy.display());
    let backup = format!("{tool} --no-defaults --target-dir={copy}");
    let login = "--socket=/run/mysqld/mysqld.sock --user=root --datadir=/srv/data";
    shell(&primary, &format!("{backup} --backup {login} 2>&1 && {backup} --prepare 2>&1"));
    kill_and_wait(&db1);
    shell(&db1, &format!("mv /srv/data /srv/old && cp -a {copy} /srv/data"));
    db1.start_mysqld().unwrap();
    let at = shell(&db1, "cut -f 3 /srv/data/*_binlog_info");
    let change = mariadb::change_source("db1", &primary);
    db1.sql(&format!("SET GLOBAL gtid_slave_pos = '{}'; {change}; START SLAVE", at.trim()))
        .unwrap();
    primary.sql(&insert(3)).unwrap();
    status_until("db1 replica replicates");
    serves(&group);
    stand::wait("replication", || has_row(&db1, 3));
    assert!(!has_row(&db1, 2));
}

#[test]
fn backup_on_one_manager_restores_the_whole_group_and_a_single_manager() {
    const CONFIG: &str = "/srv/etc/manager.toml";
    let lab = stand::lab();
    let mut group = group(&lab, "quorum");
    // The managers' files then lack the valid passwords.
    must(&group, "client", "cluster rotate-passwords app1 --yes");
    let (dir, m1) = (group.dir().display().to_string(), lab.host("m1").unwrap());
    shell(
        &m1,
        &format!(
            "mkdir /srv/etc; cd {dir}; cp -p tls/ca.pem tls/m1.* secrets.toml /srv/etc
            sed 's|{dir}/tls|/srv/etc|; s|{dir}|/srv/etc|' m1.toml >{CONFIG}"
        ),
    );
    let (file, login) = (format!("{dir}/backup"), "--ssh-user nobody");
    let back_up = format!("group backup {file} --manager-config {CONFIG} {login}");
    assert!(say(&group, "client", &back_up).1.contains("on a manager's host"));
    must(&group, "m1", &format!("{back_up} --dir {dir}/tls"));
    assert!(say(&group, "m1", &back_up).1.contains("was not replaced"));

    group.names().iter().for_each(|it| group.wipe(it).unwrap());
    let restore = format!("group restore {file} --dir /srv/restored {login}");
    assert!(say(&group, "m1", &restore).1.contains("--here"));
    assert!(say(&group, "m1", &format!("{restore} --here 2")).1.contains("belongs to manager 1"));
    let start = |name: &str| {
        let (args, log) = (["manager", "--config", CONFIG], group.log(name));
        lab.host(name).unwrap().spawn(crate::program(), &args, &[], &log).unwrap()
    };
    must(&group, "m2", &format!("{restore} --here 2"));
    let _m2 = start("m2");
    let mut m3 = {
        let (config, log) = (format!("{dir}/m3.toml"), group.log("m3"));
        let args = ["manager", "--config", &config];
        lab.host("m3").unwrap().spawn(crate::program(), &args, &[], &log).unwrap()
    };
    let _m1 = start("m1");
    stand::wait("the empty managers", || say(&group, "m1", &format!("{restore} --dry-run")).0);
    must(&group, "m1", &restore);
    serves(&group);

    m3.kill().unwrap();
    shell(&lab.host("m3").unwrap(), "rm -r /srv/conclave");
    must(&group, "m3", &format!("{restore} --only 3 --here"));
    let _m4 = start("m3");
    let only = format!("{restore} --only 3");
    stand::wait("the empty manager", || say(&group, "m1", &format!("{only} --dry-run")).0);
    assert!(must(&group, "m1", &only).contains(" 4 "));
    serves(&group);
    kill_and_wait(&lab.host("db1").unwrap());
    assert!(has_row(&replaced(&lab, &group, "db1"), 1));
}
