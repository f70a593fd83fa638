use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    net::IpAddr,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};

use conclave_core::{
    model::{GtidSet, MhaScript, Mode, ServerDefinition, ServerFacts},
    ports::Place,
};
use secrecy::ExposeSecret;

use super::{
    Application, Choice, Found, PARAMETERS, Parameter, Scope, Server, Topology, World, application,
    edit, escape, outlooks, parameter::Kind, topology, translate,
};
use crate::{
    adapters::secrets::Secrets,
    api::scene,
    cli::print,
    config::{ConfigError, cluster},
    golden,
};

fn resolve(host: &str) -> Option<IpAddr> {
    let number = host.trim_start_matches(|c: char| !c.is_ascii_digit());
    format!("10.0.0.{number}").parse().ok()
}

fn read(text: &str, global: &str) -> Result<Application, ConfigError> {
    let run = |line: &str| match line {
        "nothing" => (String::new(), None),
        "failing" => ("port=4000".to_owned(), Some("ended with exit status: 3".to_owned())),
        said => (said.replace('/', "\n"), None),
    };
    let world = World { resolve: &resolve, run: &run, user: "mha".into() };
    let global = (!global.is_empty()).then_some(("default.cnf", global));
    application::parse(Path::new("/etc/masterha/app1.cnf"), text, global, &world)
}

/// Everything a server has, passwords included.
fn shown(server: &Server) -> String {
    let password = server.password.expose_secret();
    let other = server.repl_password.as_ref().map(ExposeSecret::expose_secret);
    format!("{server:#?}\n{password} {other:?}")
}

fn first(text: &str, global: &str) -> String {
    shown(read(text, global).unwrap().wide())
}

/// Two values that differ from each other and from the default.
fn samples(parameter: &Parameter) -> [&'static str; 2] {
    match (parameter.name, parameter.kind) {
        ("hostname" | "ssh_host", _) => ["host7", "host8"],
        (_, Kind::Flag) if read_flag(parameter.name) => ["0", "00"],
        (_, Kind::Flag) => ["1", "2"],
        (_, Kind::Port | Kind::Seconds | Kind::SecondsOrDefault) => ["71", "72"],
        (_, Kind::LogLevel) => ["debug", "error"],
        (_, Kind::PingType) => ["connect", "Insert"],
        (_, Kind::ScriptPassword) => ["argument", "environment"],
        (_, Kind::Text | Kind::Secret | Kind::MailServer | Kind::MailTls) => ["a b", "c"],
    }
}

/// Flags that are on unless somebody says no.
fn read_flag(name: &str) -> bool {
    let usual = first("[server1]\nhostname=host1", "");
    usual.contains(&format!("{name}: true"))
}

#[test]
fn every_parameter_counts_where_it_may_stand_and_the_nearest_one_wins() {
    let elsewhere = ["init_conf_load_script", "managers"];
    let is_of_server =
        |it: &&Parameter| !elsewhere.contains(&it.name) && !it.name.starts_with("mail_");
    for parameter in PARAMETERS.iter().filter(is_of_server) {
        let name = parameter.name;
        let [near, far] = samples(parameter);
        let usual = first("[server1]\nhostname=host1", "");
        let own = first(&format!("[server1]\nhostname=host1\n{name}={near}"), "");
        assert_ne!(usual, own, "{name} in the server's block");
        let defaults = |value: &str| format!("[server default]\n{name}={value}\n");
        let server = "[server1]\nhostname=host1\n";
        let application = first(&format!("{}{server}", defaults(near)), "");
        let global = first(server, &defaults(near));
        match parameter.scope {
            Scope::Any => assert_eq!([&application, &global], [&own, &own], "{name}"),
            Scope::Server => assert_eq!([&application, &global], [&usual, &usual], "{name}"),
        }
        let all = first(&format!("{}{server}{name}={near}", defaults(far)), &defaults(far));
        assert_eq!(all, own, "{name}: the server's own block goes first");
        if parameter.scope == Scope::Any {
            let both = first(&format!("{}{server}", defaults(near)), &defaults(far));
            assert_eq!(both, own, "{name}: the application's file goes before the global one");
        }
    }
}

#[test]
fn mail_is_for_the_whole_application_and_its_password_for_each_manager_alone() {
    let mail =
        "[server default]\nmail_to=dba@example.com, ops@example.com\nmail_server=mx.example.com\n";
    let server = "[server1]\nhostname=host1\n[server2]\nhostname=host2\n";
    let error = read(&format!("{mail}{server}"), "").unwrap_err().to_string();
    assert!(error.ends_with("mail_to is set, but mail_from is missing"), "{error}");
    let rest = "mail_from=mha@example.com\nmail_user=mha@example.com\nmail_password='p$ \"w'\n";
    let found = read(&format!("{mail}{rest}{server}"), "").unwrap();
    let choice = Choice { mode: Mode::BestEffort, trusts_shutdown: false, hides_passwords: false };
    let made = translate(&found, &BTreeMap::new(), choice);
    let defined = made.definition.mail.clone().unwrap();
    assert_eq!((defined.to.len(), &*defined.host, defined.port), (2, "mx.example.com", 587));
    assert!(!cluster::to_toml(&made.definition).contains("p$"));
    let secrets = Secrets::of_text(&made.secrets).unwrap();
    let password = secrets.smtp_password(&"app1".into(), "mha@example.com").unwrap();
    assert_eq!(password.expose_secret(), "p$ \"w");
}

#[test]
fn application_with_everything_in_it_reads_as_mha_reads_it() {
    let text = include_str!("../../../tests/mha/app1.cnf");
    let global = include_str!("../../../tests/mha/masterha_default.cnf");
    let application = read(text, global).unwrap();
    let servers: Vec<String> = application.servers.iter().map(shown).collect();
    let remarks: Vec<String> = application.remarks.iter().map(ToString::to_string).collect();
    golden::check(
        "mha/application.txt",
        &format!("{}\n\n{}\n", servers.join("\n\n"), remarks.join("\n")),
    );
}

#[test]
fn quotes_and_comments_are_taken_off_as_mha_does() {
    let cases = [
        ("plain", "plain"),
        ("'a b'", "a b"),
        ("\"a\"", "a"),
        ("'a", "'a"),
        ("a'", "a"),
        ("''a''", "'a'"),
        ("a;b", "a;b"),
        ("a ;b", "a ;b"),
        ("a; b", "a; b"),
        ("a ; b", "a"),
        ("'a ; b'", "'a"),
        ("a = b", "a = b"),
        ("a#b", "a#b"),
        ("", ""),
    ];
    for (written, wanted) in cases {
        let text = format!("[server1]\r\nhostname = host1\r\n  password  =  {written}  \r\n");
        let found = read(&text, "").unwrap();
        assert_eq!(found.wide().password.expose_secret(), wanted, "{written:?}");
    }
}

#[test]
fn every_mistake_is_told_at_once_in_words_that_users_look_for() {
    let text = "\
port=3306
[server default]
pasword=x
ping_interval=0
ping_type=COMBINATION
[server1]
hostname=host1
port=3306 # the usual one
[server2]
candidate_master=yes
what is this
[server3]
hostname=host.example
[server4]
hostname=host1
[slave1]
hostname=host5
[server 6]
log_level=all
ssh_connection_timeout=-1
";
    let error = read(text, "").unwrap_err().to_string();
    golden::check("mha/mistakes.txt", &format!("{error}\n"));
    let nothing = read("[server default]\nuser=root\n", "").unwrap_err().to_string();
    assert!(nothing.contains("no server is defined"), "{nothing}");
    let global = read("[server1]\nhostname=host1", "[server default]\nfoo=1").unwrap_err();
    assert_eq!(global.to_string(), "default.cnf line 2: Parameter name foo is invalid!");
}

#[test]
fn same_address_twice_is_a_mistake_and_another_port_is_none() {
    let servers =
        |port| format!("[server1]\nhostname=host1\n[server2]\nhostname=host1\nport={port}");
    read(&servers(3307), "").unwrap();
    let error = read(&servers(3306), "").unwrap_err().to_string();
    assert!(error.ends_with("server2: 10.0.0.1:3306 is the address of another server, too"));
}

#[test]
fn servers_are_ordered_by_number_if_all_have_one() {
    let order = |names: [&str; 3]| -> Vec<String> {
        let text: Vec<String> =
            (1..).zip(names).map(|(n, name)| format!("[{name}]\nhostname=host{n}\n")).collect();
        read(&text.concat(), "").unwrap().servers.into_iter().map(|server| server.block).collect()
    };
    assert_eq!(order(["server10", "server9", "server_b2"]), ["server_b2", "server9", "server10"]);
    assert_eq!(order(["server10", "server9", "server_b"]), ["server10", "server9", "server_b"]);
}

#[test]
fn load_script_overrides_the_defaults_and_its_values_may_hold_equal_signs() {
    let text = |script: &str| {
        format!(
            "[server default]\nport=1\npassword=x\ninit_conf_load_script={script}\n[server1]\nhostname=host1\n"
        )
    };
    let found = read(&text("port=4000/password=a=b=c"), "").unwrap();
    assert_eq!((found.wide().port, found.wide().password.expose_secret()), (4000, "a=b=c"));
    let failed = read(&text("failing"), "").unwrap();
    assert_eq!(failed.wide().port, 4000);
    assert!(failed.remarks[0].text.contains("exit status: 3"), "{:?}", failed.remarks);
    let error = read(&text("prot=4000"), "").unwrap_err().to_string();
    assert!(error.contains("Parameter name prot is invalid!"), "{error}");
}

#[test]
fn real_load_script_is_run_by_a_shell() {
    let (said, trouble) = application::run("echo user=a; echo password='x y'; exit 3");
    assert_eq!(said, "user=a\npassword=x y\n");
    assert_eq!(trouble.as_deref(), Some("ended with exit status: 3"));
}

/// Passwords that break what is not careful.
const NASTY: [&str; 8] = [
    "a$b",
    "it's",
    "\"q\" `id` $(id)",
    "back\\slash\\",
    "~!#&;|*?<>^()[]{},",
    "-n %s",
    "'; rm -rf x; '",
    "",
];

#[test]
fn passwords_of_shell_metacharacters_survive_a_real_shell() {
    for password in NASTY {
        let said = |word: &str| application::run(&format!("printf '%s|' {word}")).0;
        let escaped = escape::for_script(password);
        assert_eq!(said(&escape::for_shell(password)), format!("{escaped}|"));
        assert_eq!(escape::from_script(&escaped), password);
    }
    assert_eq!(escape::for_script("a$b"), r"a\$b");
    assert_eq!(escape::for_shell("it's $5"), r"'it'\''s\ \$5'");
}

const FILE: &str = "\
# the shop
[server default]
user=root ; not mine

[server1]
hostname=host1
# port=3307
port=3306

# in the cellar
[server2]
hostname=host2

[server10]
hostname=host10
";

fn file(text: &str) -> (tempfile::TempDir, PathBuf) {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("app1.cnf");
    fs::write(&path, text).unwrap();
    fs::set_permissions(&path, fs::Permissions::from_mode(0o640)).unwrap();
    (dir, path)
}

#[test]
fn deleted_block_leaves_comments_order_and_mode_as_they_were() {
    let (dir, path) = file(FILE);
    assert!(edit::delete_block(&path, "server1").unwrap());
    let block = "[server1]\nhostname=host1\n# port=3307\nport=3306\n\n";
    assert_eq!(fs::read_to_string(&path).unwrap(), FILE.replace(block, ""));
    assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o640);
    assert!(!edit::delete_block(&path, "server1").unwrap());
    assert!(edit::delete_block(&path, "server10").unwrap());
    let wanted = FILE.replace(block, "").replace("\n[server10]\nhostname=host10\n", "");
    assert_eq!(fs::read_to_string(&path).unwrap(), wanted);
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1, "nothing else is left there");
}

#[test]
fn added_block_is_read_back_and_the_rest_is_untouched_whatever_its_encoding() {
    let (_dir, path) = file("");
    let old = b"# \xd6\xd0\xce\xc4\n[server1]\nhostname=host1";
    fs::write(&path, old).unwrap();
    let name = edit::block_name(None, "host2");
    let mut params = edit::parse_params("hostname=host2; candidate_master=1;").unwrap();
    params.push(("password".into(), " it's' ".into()));
    edit::write(&path, &edit::with_block(&path, &name, &params).unwrap()).unwrap();
    let new = b"\n\n[server_host2]\nhostname=host2\ncandidate_master=1\npassword=' it's' '\n";
    assert_eq!(fs::read(&path).unwrap(), [&old[..], new].concat());
    let found = read(&String::from_utf8_lossy(&fs::read(&path).unwrap()), "").unwrap();
    assert_eq!(found.servers[1].password.expose_secret(), " it's' ");
    let again = edit::with_block(&path, &name, &params).unwrap_err().to_string();
    assert!(again.contains("line 5: [server_host2] is there already"), "{again}");
}

#[test]
fn what_cannot_be_written_is_refused_and_changes_nothing() {
    let (_dir, path) = file(FILE);
    for (key, value) in [("user", "a ; b"), ("user", "a\nport=1"), ("port", "x"), ("nobody", "1")] {
        edit::with_block(&path, "server3", &[(key.into(), value.into())]).unwrap_err();
    }
    edit::with_block(&path, "server 3", &[]).unwrap_err();
    assert_eq!(fs::read_to_string(&path).unwrap(), FILE);
    assert_eq!(edit::parse_params("hots=1").unwrap_err(), "Parameter name hots is invalid!");
    assert_eq!(edit::block_name(Some("9"), "x"), "server9");
}

const PLAIN: Choice =
    Choice { mode: Mode::BestEffort, trusts_shutdown: false, hides_passwords: false };

fn sample() -> Application {
    let text = include_str!("../../../tests/mha/app1.cnf");
    read(text, include_str!("../../../tests/mha/masterha_default.cnf")).unwrap()
}

/// What the sample's servers say: host1 is the primary, and the others know it by that name.
fn found(change: impl Fn(&str, &mut ServerFacts)) -> Vec<(String, Found)> {
    let executed = || GtidSet::run("3e11fa47-71ca-11e1-9e33-c80aa9429561", 1, 9);
    let of = |block: &str| {
        let mut facts = match block {
            "server1" => scene::primary(block, executed()),
            _ => scene::replica(block, "host1", executed()),
        };
        change(block, &mut facts);
        let found = Found {
            facts: Some(facts),
            data_dir: Some("/data/mysql".into()),
            log_bin: Some("/logs/binlog".into()),
            replication_account: (block != "server1").then(|| "old_repl".into()),
            ..Found::default()
        };
        (block.to_owned(), found)
    };
    ["server1", "server2", "server3"].map(of).into()
}

#[test]
fn application_becomes_a_definition_that_reads_back_the_same_and_says_what_became_of_it() {
    let application = sample();
    let found = found(|_, _| {}).into_iter().collect();
    let made = translate(&application, &found, PLAIN);
    assert_eq!(made.definition.mistakes(), Vec::<String>::new());
    let written = cluster::to_toml(&made.definition);
    assert_eq!(cluster::parse("app1.toml", &written).unwrap(), made.definition);
    golden::check("mha/app1.toml", &written);
    golden::check("mha/import.txt", &print::import(&application, &made));
    golden::check("mha/for_managers.txt", &print::for_managers(Path::new("app1.managers"), &made));
    for part in [&written, &print::import(&application, &made)] {
        assert!(!part.contains("p$w") && !part.contains("r'pw"), "a password is in it");
    }
}

#[test]
fn passwords_come_out_of_the_secrets_file_as_they_were() {
    let made = translate(&sample(), &BTreeMap::new(), PLAIN);
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("secrets.toml");
    fs::write(&file, made.secrets.expose_secret()).unwrap();
    fs::set_permissions(&file, fs::Permissions::from_mode(0o600)).unwrap();
    let secrets = Secrets::load(Some(&file)).unwrap();
    let password = |account: &str| {
        let found = secrets.mysql_password(&"app1".into(), account);
        found.map(|secret| secret.expose_secret().to_owned())
    };
    assert_eq!(password("mha").as_deref(), Some("p$w \"d"));
    assert_eq!(password("repl").as_deref(), Some("r'pw"));
    assert_eq!(made.missing_passwords, BTreeSet::new());
    let bare = read("[server1]\nhostname=host1\n[server2]\nhostname=host2\n", "").unwrap();
    let missing = translate(&bare, &BTreeMap::new(), PLAIN).missing_passwords;
    assert_eq!(missing, BTreeSet::from(["repl".to_owned()]));
}

#[test]
fn host_is_what_the_replicas_call_it() {
    let by_ip = found(|_, facts| {
        facts.replica.iter_mut().for_each(|link| link.source_host = "10.0.0.1".into());
    });
    let made = translate(&sample(), &by_ip.into_iter().collect(), PLAIN);
    let hosts: Vec<&str> = made.definition.servers.iter().map(|it| it.host.as_str()).collect();
    // Who follows an address may not know the others' names either.
    assert_eq!(hosts, ["10.0.0.1", "10.0.0.2", "192.0.2.3"]);
    let told = |it: &ServerDefinition| it.script_host.clone().unwrap();
    let told: Vec<String> = made.definition.servers.iter().map(told).collect();
    assert_eq!(told, ["host1", "host2", "host3"], "scripts know them by the file's names");
}

#[test]
fn replica_of_a_replica_is_left_out_where_mha_would_leave_it_alone() {
    let servers =
        "[server1]\nhostname=host1\n[server2]\nhostname=host2\n[server3]\nhostname=host3\n";
    let made = |defaults: &str, dead: &str| {
        let found = found(|block, facts| {
            if let Some(link) = facts.replica.as_mut().filter(|_| block == "server3") {
                link.source_host = "host2".into();
            }
        });
        let application = read(&(defaults.to_owned() + servers), "").unwrap();
        let alive = found.into_iter().filter(|(block, _)| block != dead);
        translate(&application, &alive.collect(), PLAIN)
    };
    assert_eq!(made("", "").definition.servers.len(), 3);
    let tiers = "[server default]\nmulti_tier_slave=1\n";
    assert_eq!(made(tiers, "server1").definition.servers.len(), 2);
    let made = made(tiers, "");
    let names: Vec<&str> = made.definition.servers.iter().map(|it| it.name.as_str()).collect();
    assert_eq!(names, ["host1", "host2"]);
    let told =
        "host3 replicates from host2:3306 instead of the primary, so the managers leave it alone";
    assert!(made.warnings.iter().any(|it| it == told), "{:?}", made.warnings);
}

#[test]
fn hosts_are_logged_in_to_at_the_address_that_the_file_gives() {
    let text = "[server1]\nhostname=host1\n[server2]\nhostname=host2\nip=192.0.2.2\n[server3]\n\
                hostname=host3\nssh_host=gate3\nssh_ip=192.0.2.33\n[server4]\nhostname=host4\n\
                ip=192.0.2.4\nssh_host=gate4\n";
    let made = translate(&read(text, "").unwrap(), &BTreeMap::new(), PLAIN);
    let ssh = made.definition.servers.iter().map(|it| it.ssh.as_ref().unwrap().host.as_str());
    assert_eq!(ssh.collect::<Vec<_>>(), ["host1", "192.0.2.2", "192.0.2.33", "gate4"]);
}

#[test]
fn servers_keep_accounts_and_passwords_of_their_own() {
    let text = "[server1]\nhostname=host1\nuser=ann\npassword=a\n[server2]\nhostname=host2\nuser=bob\n\
                password=b\n[server3]\nhostname=host3\nuser=ann\npassword=c\n";
    let made = translate(&read(text, "").unwrap(), &BTreeMap::new(), PLAIN);
    let secrets = Secrets::of_text(&made.secrets).unwrap();
    let login = |server: &ServerDefinition| {
        let admin_account = made.definition.admin_account_on(server).clone();
        let place = Place { cluster: "app1".into(), admin_account, server: server.clone() };
        let password = secrets.admin_password(&place).unwrap();
        format!("{} {}", place.admin_account, password.expose_secret())
    };
    let found: Vec<String> = made.definition.servers.iter().map(login).collect();
    assert_eq!(found, ["ann a", "bob b", "ann c"]);
}

#[test]
fn servers_keep_scripts_and_ssh_options_of_their_own() {
    let text = "[server1]\nhostname=host1\nmaster_ip_failover_script=echo one\nshutdown_script=echo off\n\
                ssh_options=-4 -v\n[server2]\nhostname=host2\nmaster_ip_failover_script=echo two\n\
                [server3]\nhostname=host3\n";
    let made = translate(&read(text, "").unwrap(), &BTreeMap::new(), PLAIN);
    let call = |script: usize, called_for: &str, old: &str| {
        let mut shell = std::process::Command::new("sh");
        shell.args(["-c", &made.scripts[script].text(), "script", "--port=1 2"]);
        let output = shell.env("CONCLAVE_SERVER", called_for).env("CONCLAVE_OLD_PRIMARY", old);
        let output = output.output().unwrap();
        assert!(output.stderr.is_empty(), "{output:?}");
        (output.status.code().unwrap(), String::from_utf8(output.stdout).unwrap())
    };
    let contracts = made.scripts.iter().map(|script| script.contract).collect::<Vec<_>>();
    assert_eq!(contracts, [MhaScript::MasterIpFailover, MhaScript::Shutdown]);
    assert_eq!(call(0, "host1", "host1"), (0, "one --port=1 2 --ssh_options=-4 -v\n".into()));
    assert_eq!(call(0, "host2", "host1"), (0, "two --port=1 2 --ssh_options=-4 -v\n".into()));
    assert_eq!(call(0, "host2", "host2"), (0, "two --port=1 2\n".into()));
    assert_eq!(call(0, "host3", "host2"), (0, String::new()));
    // What nobody was told to switch off has power.
    assert_eq!(call(1, "host2", "host2"), (10, String::new()));
    assert_eq!(made.scripts[0].lines().len(), 2);
}

#[test]
fn script_of_one_server_alone_is_waited_for_and_asked_and_may_end_with_a_comment() {
    let text =
        "[server1]\nhostname=host1\n[server2]\nhostname=host2\nshutdown_script=echo off # note\n";
    let made = translate(&read(text, "").unwrap(), &BTreeMap::new(), PLAIN);
    assert_eq!(made.definition.mistakes(), [""; 0]);
    let call = |server: &str, argument: &str| {
        let mut shell = std::process::Command::new("sh");
        shell.args(["-c", &made.scripts[0].text(), "script", "--ssh_user=root", argument]);
        let output = shell.env("CONCLAVE_SERVER", server).output().unwrap();
        assert!(output.stderr.is_empty(), "{output:?}");
        output.status.code()
    };
    assert_eq!(call("host1", "--command=status"), Some(0));
    assert_eq!(call("host1", "--command=stopssh"), Some(10));
    assert_eq!(call("host2", "--command=stopssh"), Some(0));
}

#[test]
fn silent_server_with_neighbours_is_left_alone_and_another_ones_log_is_looked_for() {
    let text = "[server default]\nmaster_binlog_dir=/a,/b\n[server1]\nhostname=host1\nport=1\n[server2]\n\
                hostname=host1\nport=2\ndata_dir=/own\n[server3]\nhostname=host3\n";
    let made = translate(&read(text, "").unwrap(), &BTreeMap::new(), PLAIN);
    let servers = &made.definition.servers;
    assert_eq!((servers[0].ssh.is_some(), &*servers[0].data_dir), (false, ""));
    assert_eq!((servers[1].ssh.is_some(), &*servers[1].data_dir), (true, "/own"));
    assert_eq!(servers[2].log_bin.as_deref(), Some("/a/,/b/"));
    assert!(made.warnings.iter().any(|it| it.contains("Set data_dir in [server1]")));
}

#[test]
fn accounts_with_any_quotes_come_out_of_the_secrets_file_as_they_were() {
    let user = "o'\"\\b";
    let text = format!("[server default]\nuser={user}\npassword=x\n[server1]\nhostname=host1\n");
    let made = translate(&read(&text, "").unwrap(), &BTreeMap::new(), PLAIN);
    let secrets = Secrets::of_text(&made.secrets).unwrap();
    assert!(secrets.mysql_password(&"app1".into(), user).is_some());
}

#[test]
fn replication_password_that_differs_between_servers_is_warned_of() {
    let text = "[server1]\nhostname=host1\nrepl_user=r\nrepl_password=a\n[server2]\nhostname=host2\n\
                repl_user=r\nrepl_password=b\n";
    let told = translate(&read(text, "").unwrap(), &BTreeMap::new(), PLAIN).warnings.join("\n");
    assert!(told.contains("repl_password of host2 differs from an earlier one"), "{told}");
}

#[test]
fn every_parameter_has_a_word_on_what_became_of_it() {
    for parameter in &PARAMETERS {
        let text = format!("[server default]\n{}=1\n[server1]\nhostname=host1\n", parameter.name);
        let text = text.replace("log_level=1", "log_level=info").replace("type=1", "type=SELECT");
        let text =
            text.replace("load_script=1", "load_script=nothing").replace("tls=1", "tls=none");
        let text = text.replace("script_password=1", "script_password=argument");
        let rest = "mail_to=a@b.example\nmail_from=a@b.example\nmail_server=mx";
        let text = text.replace("mail_to=1", rest);
        let made = translate(&read(&text, "").unwrap(), &BTreeMap::new(), PLAIN);
        assert_ne!(made.parameters[0].1, "no effect", "{}", parameter.name);
    }
}

#[test]
fn what_each_mode_would_mean_is_told_for_these_very_servers() {
    let told = |choice: Choice, change: &dyn Fn(&str, &mut ServerFacts)| {
        let found = found(change);
        let made = translate(&sample(), &found.iter().cloned().collect(), choice);
        print::outlooks(&outlooks(&made.definition, &found), Some(choice.mode))
    };
    let asynchronous = |_: &str, facts: &mut ServerFacts| facts.semi_sync = None;
    let trusted = Choice { mode: Mode::Fenced, trusts_shutdown: true, ..PLAIN };
    let old = |block: &str, facts: &mut ServerFacts| facts.gtid_mode = block == "server1";
    let all = [
        ("asynchronous", told(PLAIN, &asynchronous)),
        ("with a trusted power switch", told(trusted, &|_, _| {})),
        ("without GTIDs", told(PLAIN, &old)),
    ];
    let all: Vec<String> = all.iter().map(|(what, text)| format!("== {what}\n{text}")).collect();
    golden::check("mha/outlooks.txt", &all.join("\n"));
}

#[test]
fn rules_for_candidates_stay_with_their_servers() {
    let text = "[server default]\nlatest_priority=0\ncheck_repl_filter=0\n[server1]\nhostname=host1\n[server2]\nhostname=host2\n\
                check_repl_delay=0\n[server3]\nhostname=host3\nignore_fail=1\n";
    let made = translate(&read(text, "").unwrap(), &BTreeMap::new(), PLAIN).definition;
    let rules: Vec<_> = made.servers.iter().map(|it| (it.may_lag, it.may_be_left_behind)).collect();
    assert_eq!(rules, [(false, false), (true, false), (false, true)]);
    let policy = made.policy;
    assert!(policy.candidates_in_order && policy.filters_may_differ && policy.needs_all_replicas);
}

/// The topology of host1, host2 and so on. Each is dead, or has a source (0: none) and is read-only or not.
fn topology_of(defaults: &str, servers: &[Option<(u8, bool)>]) -> Result<Option<Topology>, String> {
    let blocks: String =
        (1..=servers.len()).map(|n| format!("[server{n}]\nhostname=host{n}\n")).collect();
    let application = read(&format!("[server default]\n{defaults}\n{blocks}"), "").unwrap();
    let found = (1..).zip(servers).map(|(n, server): (u8, _)| {
        let facts = server.map(|(source, read_only)| {
            let mut facts = ServerFacts { read_only, ..scene::replica("a", "b", GtidSet::empty()) };
            facts.replica = facts.replica.filter(|_| source > 0);
            if let Some(link) = &mut facts.replica {
                (link.source_host, link.source_port) = (format!("host{}", source % RESET), 3306);
                link.read_to.file =
                    if source > RESET { String::new() } else { "bin.000001".into() };
                link.receiver = conclave_core::model::Receiver::Off;
            }
            facts
        });
        (format!("server{n}"), Found { facts, ..Found::default() })
    });
    topology(&application, &found.collect())
}

/// Added to the number of a source: the server has lost its position there by `RESET SLAVE`.
const RESET: u8 = 100;

#[test]
fn master_is_the_only_source_that_is_writable_or_dead_and_lower_tiers_are_left_alone() {
    let expected =
        Ok(Some(Topology { master: "server1".into(), unmanaged: vec!["server3".into()] }));
    for master in [Some((0, false)), Some((2, false)), None] {
        let servers = [master, Some((1, true)), Some((2, false)), Some((1, false))];
        assert_eq!(topology_of("multi_tier_slave=1", &servers), expected);
        assert!(topology_of("", &servers).unwrap_err().contains("Set multi_tier_slave=1"));
    }
}

#[test]
fn ambiguous_or_reset_servers_are_refused_with_a_remedy() {
    for (servers, remedy) in [
        ([Some((2, false)), Some((1, false)), Some((1, true))], "Set read_only=1"),
        ([Some((2, false)), None, Some((1, true))], "Set read_only=1"),
        ([Some((2, true)), Some((1, true)), Some((1, true))], "Set read_only=0"),
        ([Some((0, false)), Some((RESET + 1, true)), Some((1, true))], "RESET SLAVE"),
        ([Some((0, false)), Some((9, true)), Some((1, true))], "Add that server"),
        ([Some((0, false)), Some((RESET + 1, true)), None], "RESET SLAVE"),
    ] {
        let why = topology_of("multi_tier_slave=1", &servers).unwrap_err();
        assert!(why.contains(remedy), "{why}");
    }
}

#[test]
fn dead_server_with_neighbours_is_read_from_the_directory_that_only_it_names() {
    let text = "[server1]\nhostname=host1\nport=1\nmaster_binlog_dir=/shared,/one/\n\
                [server2]\nhostname=host1\nport=2\nmaster_binlog_dir=/shared/\n";
    let made = translate(&read(text, "").unwrap(), &BTreeMap::new(), PLAIN);
    let servers = &made.definition.servers;
    assert_eq!((servers[0].ssh.is_some(), &*servers[0].data_dir), (true, "/one"));
    assert_eq!(servers[1].ssh, None);
}

#[test]
fn options_of_the_file_stand_among_the_arguments_where_mha_puts_them() {
    let text = "[server default]\nssh_options=-4 -v\nreport_script=printf %s,\n\
                master_ip_online_change_script=printf %s,\n[server1]\nhostname=host1\n";
    let made = translate(&read(text, "").unwrap(), &BTreeMap::new(), PLAIN);
    let told = |contract, args: &[&str]| {
        let script = made.scripts.iter().find(|it| it.contract == contract).unwrap().text();
        let output =
            std::process::Command::new("sh").args(["-c", &script, "name"]).args(args).output();
        String::from_utf8(output.unwrap().stdout).unwrap()
    };
    assert_eq!(
        told(MhaScript::Report, &["--orig_master_host=a", "--subject=b c"]),
        "--orig_master_host=a,--conf=/etc/masterha/app1.cnf,--subject=b c,"
    );
    let change = MhaScript::MasterIpOnlineChange;
    assert_eq!(
        told(change, &["--command=stop", "--orig_master_password=p"]),
        "--command=stop,--ssh_options=-4 -v,--orig_master_password=p,"
    );
    assert_eq!(told(change, &["--command=stop"]), "--command=stop,--ssh_options=-4 -v,");
}
