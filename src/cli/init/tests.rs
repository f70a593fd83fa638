//! Tests without servers. `tests/cases/init.rs` and `tests/cases/tutorial.rs` use real ones.

use std::{cell::RefCell, fs, os::unix::fs::PermissionsExt, path::Path};

use conclave_core::{
    model::{Boot, Family, GtidSet, Setting, SshTarget, WitnessDefinition},
    ports::{PortError, Trouble},
};
use secrecy::ExposeSecret;

use super::{
    accounts::Passwords,
    bundle::{Bundle, Manager},
    login::{SslMode, Visit},
    topology::{Fault, LeftOut},
    *,
};
use crate::adapters::secrets::Secrets;
use crate::{
    adapters::mysql::{Neighbours, Registration},
    api::scene,
    cli::tests::exit,
    config::{self, ManagerConfig, modes::Need},
};

fn at(host: &str) -> Address {
    server(host).unwrap()
}

/// Server `number` at 192.0.2.`number`, without `report_host`.
fn db(number: u32, source: Option<u32>, replicas: &[u32]) -> Visit {
    let (uuid, ip) = (|it| format!("uuid-{it}"), |it: &u32| format!("192.0.2.{it}"));
    let mut facts = match &source {
        Some(source) => scene::replica(&uuid(number), &ip(source), GtidSet::empty()),
        None => scene::primary(&uuid(number), GtidSet::empty()),
    };
    facts.server_id = number;
    facts.semi_sync.as_mut().unwrap().clients = replicas.len() as u32;
    if let Some((link, source)) = facts.replica.as_mut().zip(source) {
        link.source_uuid = uuid(source);
    }
    let registration = |id: &u32| Registration { server_id: *id, host: String::new(), port: 3306 };
    let neighbours = Neighbours {
        hostname: format!("db{number}.example.com"),
        replicas: replicas.iter().map(registration).collect(),
        dump_hosts: replicas.iter().map(ip).collect(),
    };
    Visit {
        address: at(&ip(&number)),
        ssl_mode: SslMode::Required,
        facts,
        neighbours,
        ips: vec![ip(&number).parse().unwrap()],
        own_ips: Vec::new(),
    }
}

fn three() -> Vec<Visit> {
    vec![db(1, None, &[3, 2]), db(2, Some(1), &[]), db(3, Some(1), &[])]
}

/// The result of a search, and the hosts that it logged in to.
fn search(servers: &[Visit], named: &[&str]) -> (Result<Topology, Fault>, Vec<String>) {
    let visited = RefCell::new(Vec::new());
    let visit = async |address: &Address| {
        visited.borrow_mut().push(address.host.clone());
        let found = servers.iter().find(|it| it.address == *address).cloned();
        found.ok_or_else(|| PortError::not_done(Trouble::Refused, "connection refused"))
    };
    let named: Vec<Address> = named.iter().map(|host| at(host)).collect();
    let avoid = Avoid { vips: vec![[192, 0, 2, 100].into()], loopback: true, ..Avoid::default() };
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    (runtime.block_on(topology::discover(&named, avoid, visit)), visited.take())
}

fn members(topology: &Topology) -> Vec<String> {
    topology.servers.iter().map(|it| format!("{} {}", it.name, it.seen.address.host)).collect()
}

const THREE: [&str; 3] = ["db1 192.0.2.1", "db2 192.0.2.2", "db3 192.0.2.3"];

#[test]
fn any_server_leads_to_the_same_cluster() {
    for seed in ["192.0.2.1", "192.0.2.2", "192.0.2.3"] {
        assert_eq!(members(&search(&three(), &[seed]).0.unwrap()), THREE, "from {seed}");
    }
}

#[test]
fn loopback_address_and_vip_give_way_to_the_servers_own_address() {
    for (alias, server) in [("localhost", 0), ("127.0.0.1", 2), ("192.0.2.100", 0)] {
        let mut servers = three();
        servers.push(Visit { address: at(alias), ..servers[server].clone() });
        assert_eq!(members(&search(&servers, &[alias]).0.unwrap()), THREE, "from {alias}");
    }
    let mut servers = three();
    servers[0].address = at("192.0.2.100");
    assert_eq!(
        search(&servers, &["192.0.2.100"]).0.unwrap_err(),
        Fault::NoOwnAddress(at("192.0.2.100"))
    );
}

#[test]
fn vip_that_a_replica_has_as_its_source_is_not_the_primarys_address_even_without_the_flag() {
    let mut servers = three();
    servers[0].own_ips = servers[0].ips.clone();
    let at_vip = Visit {
        address: at("192.0.2.99"),
        ips: vec![[192, 0, 2, 99].into()],
        ..servers[0].clone()
    };
    servers.extend([at_vip, Visit { address: at("db1.example.com"), ..servers[0].clone() }]);
    servers[2].facts.replica.as_mut().unwrap().source_host = "192.0.2.99".into();
    assert_eq!(members(&search(&servers, &["192.0.2.3"]).0.unwrap())[0], "db1 db1.example.com");
    assert_eq!(members(&search(&servers, &["192.0.2.2"]).0.unwrap()), THREE);
}

#[test]
fn password_goes_to_no_source_outside_the_cluster_and_to_no_other_reader_of_the_binary_log() {
    let mut servers = three();
    servers[0] = db(1, Some(9), &[2, 3]);
    servers[0].facts.read_only = false;
    servers[0].neighbours.dump_hosts.push("192.0.2.50".into());
    let (found, visited) = search(&servers, &["192.0.2.2"]);
    assert_eq!(members(&found.unwrap()), THREE);
    assert_eq!(visited, ["192.0.2.2", "192.0.2.1", "192.0.2.3"]);
}

#[test]
fn unreached_replica_and_second_tier_are_left_out_and_a_named_replica_is_added() {
    let servers =
        [db(1, None, &[2, 7]), db(2, Some(1), &[4]), db(3, Some(1), &[]), db(4, Some(2), &[])];
    let found = search(&servers, &["192.0.2.4", "192.0.2.3"]).0.unwrap();
    assert_eq!(members(&found), THREE);
    assert_eq!(found.left_out, [LeftOut::Unreached(7), LeftOut::SecondTier(at("192.0.2.2"))]);
    let refused = search(&servers, &["192.0.2.1", "192.0.2.4"]).0.unwrap_err();
    assert_eq!(refused, Fault::OtherSource(at("192.0.2.4"), at("192.0.2.1")));
}

#[test]
fn servers_without_exactly_one_writable_primary_are_refused() {
    let fault = |servers: &[Visit]| search(servers, &["192.0.2.2"]).0.unwrap_err();
    let mut servers = three();
    servers[1].facts.read_only = false;
    assert_eq!(fault(&servers), Fault::WritableReplica(at("192.0.2.2")));
    let ring = [db(1, Some(2), &[2]), db(2, Some(1), &[1])];
    assert_eq!(fault(&ring), Fault::NoPrimary(at("192.0.2.2")));
    assert_eq!(fault(&[db(2, None, &[])]), Fault::NoReplica(at("192.0.2.2")));
    assert!(matches!(fault(&three()[1..]), Fault::Unreached(_)));
}

#[test]
fn servers_with_one_host_name_get_distinct_names() {
    let mut servers = three();
    servers.iter_mut().for_each(|it| it.neighbours.hostname = "box\x1b.example.com".into());
    let found = search(&servers, &["192.0.2.1"]).0.unwrap();
    assert_eq!(members(&found), ["box-1 192.0.2.1", "box-2 192.0.2.2", "box-3 192.0.2.3"]);
}

#[test]
fn found_address_gives_way_to_a_host_name_that_leads_to_the_same_server() {
    let mut servers = three();
    servers[2].neighbours.hostname = "0123456789ab".into();
    servers.iter_mut().for_each(|it| it.own_ips = it.ips.clone());
    let mut found = search(&servers, &["192.0.2.1"]).0.unwrap();
    let visit = async |address: &Address| {
        let seen = servers.iter().find(|it| it.neighbours.hostname == address.host).unwrap();
        Ok(Visit { address: address.clone(), ..seen.clone() })
    };
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    let notes = runtime.block_on(topology::prefer_names(&mut found, &[at("192.0.2.1")], visit));
    assert_eq!(members(&found), ["db1 192.0.2.1", "0123456789ab 192.0.2.3", "db2 db2.example.com"]);
    assert!(matches!(&notes[..], [note] if note.contains("192.0.2.3")), "{notes:?}");
}

#[test]
fn channel_with_the_primarys_address_is_no_obstacle_under_the_primarys_name() {
    let mut servers = three();
    servers[0].address = at("db1");
    let topology = search(&servers, &["db1"]).0.unwrap();
    let definition = definition_of(&topology);
    let view = look::view(&topology, &definition);
    let found = conclave_core::decide::rules::status::assess::obstacles(&view, &definition.name);
    assert_eq!(found, [""; 0]);
}

fn definition_of(topology: &Topology) -> ClusterDefinition {
    let (cluster, user, password) = ("app1".into(), "conclave".into(), "secret".into());
    let login = Login { cluster, user, password, ssl: Ssl::default() };
    let accounts = topology.servers.iter().map(|it| format!("repl_{}", it.name)).collect();
    let mut definition = draft::definition(&login, topology, accounts, &[]);
    for server in &mut definition.servers {
        server.ssh = Some(SshTarget { host: server.host.clone(), port: 22, user: "root".into() });
    }
    definition
}

/// The verdict and the needs of quorum, fenced and best_effort.
fn assessed(servers: &[Visit], edit: fn(&mut ClusterDefinition)) -> Vec<(Verdict, Vec<Need>)> {
    let topology = search(servers, &["192.0.2.1"]).0.unwrap();
    let mut definition = definition_of(&topology);
    edit(&mut definition);
    let modes = modes::assess(&look::view(&topology, &definition), &definition.name).into_iter();
    modes.map(|it| (it.verdict, it.needs.iter().map(|need| need.code).collect())).collect()
}

#[test]
fn each_mode_names_its_own_needs() {
    use Verdict::{NeedsChanges, NotPossible};
    let ready = || (Verdict::Ready, Vec::new());
    assert_eq!(assessed(&three(), |_| {}), [ready(), ready(), ready()]);
    let without_ssh = assessed(&three(), |it| it.servers[1].ssh = None);
    assert_eq!(without_ssh, [ready(), (NotPossible, vec![Need::Ssh]), ready()]);
    let shared = assessed(&three(), |it| it.servers[0].replication_account = "repl_db2".into());
    assert_eq!(shared[0], (NeedsChanges, vec![Need::OwnAccount]));
    assert_eq!(
        assessed(&[db(1, None, &[2]), db(2, Some(1), &[])], |_| {})[0],
        (NotPossible, vec![Need::ThreeServers])
    );

    let mut servers = three();
    servers[0].facts.semi_sync.as_mut().unwrap().timeout_ms = 10_000;
    servers[2].facts.boot = Boot::Open;
    let settings = [Setting::Timeout, Setting::BootReadOnly].map(Need::Setting).into();
    let wanted = [(NeedsChanges, settings), (NeedsChanges, vec![Need::StaysDown]), ready()];
    assert_eq!(assessed(&servers, |_| {}), wanted);

    let mut servers = three();
    servers.iter_mut().for_each(|it| it.facts.gtid_mode = false);
    assert_eq!(
        assessed(&servers, |_| {}),
        [(NeedsChanges, vec![Need::OnlineGtids]), ready(), ready()]
    );
    servers.iter_mut().for_each(|it| it.facts.version = "11.8.9-MariaDB".into());
    assert_eq!(
        assessed(&servers, |_| {}),
        [(NeedsChanges, vec![Need::StrictGtids]), ready(), ready()]
    );
    servers.iter_mut().for_each(|it| it.facts.version = "10.11.8-MariaDB".into());
    assert_eq!(assessed(&servers, |_| {}), [(NotPossible, vec![Need::Mysql57]), ready(), ready()]);
}

#[test]
fn addresses_are_read_with_their_ports_and_never_as_options_of_ssh() {
    let read = |text| server(text).map(|it| it.to_string()).ok();
    assert_eq!(read("db1").unwrap(), "db1:3306");
    assert_eq!(read("2001:db8::1").unwrap(), "[2001:db8::1]:3306");
    assert_eq!(read("[2001:db8::1]:3307").unwrap(), "[2001:db8::1]:3307");
    for wrong in ["", "-oProxyCommand=x", "db1:0", "db1:x", "db 1", "root@db1"] {
        assert_eq!(read(wrong), None, "{wrong}");
    }
}

const PASSWORD: &str = "a \"b\" \\ 'c' # \u{e4}\n";

/// Writes the directory for three managers, and reads their bundles back.
fn write(dir: &Path, ssl: &Ssl, ssl_mode: SslMode) -> Result<Vec<Bundle>, Failure> {
    let definition = definition_of(&search(&three(), &["192.0.2.1"]).0.unwrap());
    let addresses = draft::manager_addresses("db1, 192.0.2.22:7400 2001:db8::3").unwrap();
    let racks = ["192.0.2.22=east".parse().unwrap()];
    let managers: Vec<Manager> = draft::managers(addresses, &definition, &racks).unwrap();
    let plan = Plan {
        proxy: None,
        definition: &definition,
        managers: &managers,
        guards: &definition.servers[1..2],
        passwords: &Passwords::from([("re.pl".to_owned(), PASSWORD.into())]),
        ssh: &Ssh::default(),
        hosts: &[],
        ssl,
        ssl_mode,
        http_port: Some(7380),
        imported: &Default::default(),
    };
    let read = |path| Bundle::read(fs::File::open(path).unwrap()).unwrap();
    Ok(plan.write(dir)?.into_iter().map(read).collect())
}

fn install(bundle: &Bundle, dir: &Path) -> Result<(), Failure> {
    let [data, witness] = ["/var/lib/conclave/data", "/var/lib/conclave-witness"].map(Path::new);
    join::install(&bundle.files("app1", dir, data, witness), dir, None).map(drop)
}

#[test]
fn each_bundle_installs_files_that_a_manager_accepts() {
    let root = tempfile::tempdir().unwrap();
    let bundles = write(&root.path().join("out"), &Ssl::default(), SslMode::Required).unwrap();
    let mut found = Vec::new();
    for bundle in &bundles {
        let dir = root.path().join(format!("it's \"m{}\"", bundle.id));
        install(bundle, &dir).unwrap();
        let manager = ManagerConfig::load(&dir.join("manager.toml")).unwrap();
        let config::Security::Tls(files) = &manager.security else { panic!("no TLS") };
        files.load().unwrap();
        let secrets = Secrets::load(Some(&manager.secrets)).unwrap();
        assert_eq!(
            secrets.mysql_password(&"app1".into(), "re.pl").unwrap().expose_secret(),
            PASSWORD
        );
        config::cluster::load(&dir.join("clusters/app1.toml")).unwrap();
        assert!(!dir.join("tls/ca.key").exists());
        found.push(format!(
            "{} {} {} {}",
            manager.id, manager.rack, manager.listen, manager.advertise
        ));
    }
    let wanted = [
        "1 db1 0.0.0.0:7300 db1:7300",
        "2 east 0.0.0.0:7400 192.0.2.22:7400",
        "3 2001:db8::3 [::]:7300 [2001:db8::3]:7300",
    ];
    assert_eq!(found, wanted);
    let mode = fs::metadata(root.path().join("out/m1.bundle")).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
}

#[test]
fn manager_gets_the_http_port_the_ssl_mode_and_copies_of_the_tls_files() {
    let root = tempfile::tempdir().unwrap();
    let file = |name: &str| {
        fs::write(root.path().join(name), name).unwrap();
        Some(root.path().join(name))
    };
    let (ssl_ca, ssl_cert, ssl_key) = (file("ssl_ca"), file("ssl_cert"), file("ssl_key"));
    let ssl = Ssl { ssl_mode: None, ssl_ca, ssl_cert, ssl_key };
    let dir = root.path().join("etc");
    install(&write(&root.path().join("out"), &ssl, SslMode::VerifyCa).unwrap()[0], &dir).unwrap();
    let manager: toml::Table =
        fs::read_to_string(dir.join("manager.toml")).unwrap().parse().unwrap();
    assert_eq!(manager["http"]["listen"].as_str(), Some("0.0.0.0:7380"));
    let cluster = &manager["mysql"]["clusters"]["app1"];
    assert_eq!(cluster["ssl_mode"].as_str(), Some("verify_ca"));
    for key in ["ssl_ca", "ssl_cert", "ssl_key"] {
        let copy = Path::new(cluster[key].as_str().unwrap());
        assert!(copy.starts_with(&dir), "{key}");
        assert_eq!(fs::read_to_string(copy).unwrap(), key);
    }
}

#[test]
fn guard_on_a_host_without_a_manager_gets_its_own_certificate() {
    let root = tempfile::tempdir().unwrap();
    let (out, dir) = (root.path().join("out"), root.path().join("etc"));
    write(&out, &Ssl::default(), SslMode::Required).unwrap();
    let text = fs::read(out.join("guard-db2.bundle")).unwrap();
    join::install(&super::guard::GuardBundle::parse(&text).unwrap().files(&dir), &dir, None)
        .unwrap();
    let env = fs::read_to_string(dir.join("guard.env")).unwrap();
    assert_eq!(env, "CLUSTER=app1\nSERVER=db2\nOPTIONS=\"--ssl-mode required\"\n");
    crate::tls::TlsFiles::of(&dir.join("tls"), "guard").load().unwrap();
    assert!(!dir.join("tls/admin.key").exists());
}

#[test]
fn repeated_join_keeps_edits_and_another_bundle_changes_nothing() {
    let root = tempfile::tempdir().unwrap();
    let bundles = write(&root.path().join("out"), &Ssl::default(), SslMode::Required).unwrap();
    let dir = root.path().join("etc");
    install(&bundles[0], &dir).unwrap();
    fs::write(dir.join("manager.toml"), "edited").unwrap();
    fs::remove_file(dir.join("client.toml")).unwrap();
    assert_eq!(install(&bundles[1], &dir).unwrap_err().exit_code, 1);
    assert!(!dir.join("client.toml").exists() && !dir.join("tls/m2.pem").exists());
    install(&bundles[0], &dir).unwrap();
    assert!(dir.join("client.toml").exists());
    assert_eq!(fs::read_to_string(dir.join("manager.toml")).unwrap(), "edited");
}

#[test]
fn failure_while_writing_leaves_no_directory() {
    let root = tempfile::tempdir().unwrap();
    let ssl = Ssl { ssl_ca: Some(root.path().join("missing.pem")), ..Ssl::default() };
    assert!(write(&root.path().join("out"), &ssl, SslMode::VerifyCa).is_err());
    assert!(!root.path().join("out").exists());
}

#[test]
fn damaged_bundle_is_refused_and_not_quoted() {
    let root = tempfile::tempdir().unwrap();
    let (file, dir) = (root.path().join("m1.bundle"), root.path().join("etc"));
    fs::write(&file, r#"{"conclave_bundle": "hunter2""#).unwrap();
    for bundle in [file.to_str().unwrap(), "/dev/zero"] {
        let (code, text) = exit(&format!("conclave join {bundle} --dir {}", dir.display()));
        assert!(code == 1 && !text.contains("hunter2") && !dir.exists(), "{text}");
    }
}

#[test]
fn wrong_managers_and_password_files_are_refused() {
    for wrong in ["a,b", "a,a,b", "localhost,a,b", "a,b,-c", ""] {
        assert!(draft::manager_addresses(wrong).is_err(), "{wrong}");
    }
    let root = tempfile::tempdir().unwrap();
    let read = |text: &str| {
        fs::write(root.path().join("password"), text).unwrap();
        ask::password_file(&root.path().join("password"))
            .ok()
            .map(|it| it.expose_secret().to_owned())
    };
    assert_eq!(read("\u{feff} pass word \r\n").unwrap(), " pass word ");
    assert_eq!([read(""), read("two\nlines"), read(&"x".repeat(1025))], [None, None, None]);
}

fn two() -> Vec<Visit> {
    vec![db(1, None, &[2]), db(2, Some(1), &[])]
}

#[test]
fn witnesses_of_a_primary_are_not_taken_for_servers() {
    let ids = ["w1", "east", "west"].map(|name| WitnessDefinition::server_id(&name.into()));
    // Sites that derive server_id from an IPv4 address have such numbers too.
    let other = 0xc000_0207;
    let mut servers = vec![db(1, None, &[2, ids[0], ids[1], ids[2], other]), db(2, Some(1), &[])];
    let facts = &mut servers[0].facts;
    facts.inbound.as_mut().unwrap().dumps.push("repl_east".into());
    facts.semi_sync.as_mut().unwrap().connected =
        Some([WitnessDefinition::uuid(&"west".into())].into());
    let found = search(&servers, &["192.0.2.1"]).0.unwrap();
    assert_eq!(members(&found), THREE[..2]);
    assert_eq!(found.left_out, [LeftOut::Unreached(other)]);
}

#[test]
fn witnesses_make_quorum_mode_possible_for_two_servers_with_gtids() {
    let mut servers = two();
    let topology = search(&servers, &["192.0.2.1"]).0.unwrap();
    let facts: Vec<_> = topology.servers.iter().map(|it| &it.seen.facts).collect();
    let quorum = modes::with_witnesses(
        &modes::assess(&look::view(&topology, &definition_of(&topology)), &"app1".into())[0],
    );
    let needs: Vec<Need> = quorum.needs.iter().map(|it| it.code).collect();
    assert_eq!((quorum.verdict, needs), (Verdict::NeedsChanges, vec![Need::WitnessAccounts]));
    let are_possible = [None, Some(1), Some(3)].map(|it| witnesses::obstacle(&facts, it).is_none());
    assert_eq!(are_possible, [true, false, true]);
    servers[1].facts.gtid_mode = false;
    assert!(witnesses::obstacle(&[&servers[0].facts, &servers[1].facts], Some(3)).is_some());
}

/// The definition of two servers with witnesses beside these managers.
fn witnessed(hosts: &str, racks: &[&str], family: Family) -> ClusterDefinition {
    let mut definition = definition_of(&search(&two(), &["192.0.2.1"]).0.unwrap());
    definition.servers[1].name = "w2".into();
    let racks: Vec<Rack> = racks.iter().map(|it| it.parse().unwrap()).collect();
    let addresses = draft::manager_addresses(hosts).unwrap();
    let managers = draft::managers(addresses, &definition, &racks).unwrap();
    witnesses::add(&mut definition, &managers, family);
    assert_eq!(definition.mistakes(), [""; 0]);
    let used = (0..managers.len()).filter(|at| witnesses::is_used(&definition, &managers, *at));
    assert_eq!(used.count(), 3);
    definition
}

#[test]
fn witnesses_get_free_names_different_racks_and_ports_of_their_own() {
    let placed = |hosts, racks: &[&str]| -> Vec<String> {
        let all = witnessed(hosts, racks, Family::Mysql).policy.witnesses;
        all.iter().map(|it| format!("{} {}:{}", it.name, it.host, it.port)).collect()
    };
    assert_eq!(placed("a,b,c,d,e", &["a=r1", "b=r1"]), ["w1 a:7310", "w3 c:7310", "w4 d:7310"]);
    assert_eq!(placed("a:7300,a:7301,a:7302", &[]), ["w1 a:7310", "w3 a:7312", "w4 a:7314"]);
}

#[test]
fn on_mariadb_only_the_witnesses_acknowledge() {
    let terms = |family| {
        let definition = witnessed("a,b,c", &[], family);
        (definition.mode, definition.acks, definition.servers.iter().filter(|it| it.acker).count())
    };
    assert_eq!(
        [Family::Mysql, Family::MariaDb].map(terms),
        [(Mode::Quorum, 2, 2), (Mode::Quorum, 1, 0)]
    );
}

#[test]
fn witness_gets_the_certificate_of_the_manager_beside_it() {
    let root = tempfile::tempdir().unwrap();
    let bundles = write(&root.path().join("out"), &Ssl::default(), SslMode::Required).unwrap();
    let dir = root.path().join("etc");
    install(&bundles[2], &dir).unwrap();
    let read = |name| fs::read_to_string(dir.join(name)).unwrap().parse::<toml::Table>().unwrap();
    let mut wanted = toml::toml! {
        listen = "[::]:7310"
        data_dir = "/var/lib/conclave-witness"
    };
    wanted.insert("tls".into(), read("manager.toml")["tls"].clone());
    assert_eq!(read("witness.toml"), wanted);
    config::load_with_notes(&dir.join("witness.toml"), config::witness::WitnessConfig::parse)
        .unwrap();
}

#[test]
fn witnesses_with_another_mode_than_quorum_are_refused_before_any_login() {
    let (code, text) = exit("conclave init --witnesses --mode fenced --new-group");
    assert_eq!((code, &*text), (2, "--witnesses needs quorum mode; leave --mode out"));
}
