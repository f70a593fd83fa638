//! Each adapter against its server, with two leaders whose reads and writes are interleaved by hand.

use std::{fs, future::Future, sync::Arc, time::Duration};

use conclave::{
    adapters::{publisher::PublisherPort, secrets::Secrets},
    clock::SystemClock,
    config::cluster,
};
use conclave_core::{
    model::{
        Comparison, Epoch, Listed, Listing, PublishError, PublishOrder, PublisherFault,
        PublisherKind, Stamp, Term, Token,
    },
    ports::{Clock, Destinations},
    step::publish::repair,
};
use conclave_lab::{
    Lab, LabSpec,
    publishers::{Bind, Consul, Etcd, Proxysql, Publisher, SECRET, Webhook, secrets, table},
};
use futures::future::join_all;

/// No MySQL server runs, and no connection is made to the published addresses.
fn lab() -> Lab {
    Lab::up(LabSpec { servers: 1, managers: 0, start_mysqld: false, ..LabSpec::default() }).unwrap()
}

fn on_client(lab: &Lab, test: impl Future<Output = ()> + Send) {
    let runtime = || tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    lab.host("client").unwrap().within(|| runtime().block_on(test)).unwrap();
}

/// The adapters of one manager.
fn manager(publisher: &dyn Publisher, password: &str) -> PublisherPort {
    PublisherPort::new(Arc::new(Secrets::of_text(&secrets(&[publisher], password).into()).unwrap()))
}

/// The order of a leader of this epoch, with `primary` as its primary and 192.0.2.9 as its reader.
fn order(table: &str, epoch: u64, primary: &str) -> PublishOrder {
    let file = format!("{}\n{table}", include_str!("../../../deploy/samples/app1.toml"));
    let definition = cluster::parse("app1.toml", &file).unwrap();
    let listed = |host: &str| Listed { name: "db".into(), host: host.into(), port: 3306 };
    let destination = definition.destinations().next().unwrap();
    PublishOrder {
        cluster: definition.name,
        destination,
        listing: Listing {
            primary: listed(primary),
            readers: vec![listed("192.0.2.9")],
            is_draining: false,
        },
        token: Token { epoch: Epoch(epoch), term: Term(epoch), seq: 1 },
    }
}

async fn compare(port: &PublisherPort, order: &PublishOrder) -> Comparison {
    repair((port, &SystemClock), order, async { true }).await.unwrap()
}

async fn fault(port: &PublisherPort, order: &PublishOrder) -> Option<PublisherFault> {
    compare(port, order).await.error.inspect(|error| eprintln!("{error}")).map(|error| error.fault)
}

/// The orders of this many clusters for one server. `own` gives each cluster its own keys or hostgroups.
fn orders(table: &str, count: u32, own: fn(u32, &mut PublisherKind)) -> Vec<PublishOrder> {
    let first = order(&format!("{table}deadline_ms = 10000"), 1, "192.0.2.1");
    let nth = |number| {
        let mut order =
            PublishOrder { cluster: format!("c{number}").as_str().into(), ..first.clone() };
        own(number, &mut order.destination.publisher.kind);
        order
    };
    (0..count).map(nth).collect()
}

async fn all_work(port: &PublisherPort, orders: &[PublishOrder]) {
    let faults = join_all(orders.iter().map(|order| fault(port, order))).await;
    assert_eq!(Vec::from_iter(faults.into_iter().flatten()), []);
}

fn names_loopback(error: Option<PublishError>) -> bool {
    error.is_some_and(|it| it.why.contains("resolves localhost to the local address 127.0.0.1"))
}

/// The old leader reads and is stopped. The new one publishes. The old one then sends its write, and tries again.
async fn stale_write_is_refused(publisher: &dyn Publisher, epoch: u64, refusal: PublisherFault) {
    let (old, new) = (manager(publisher, SECRET), manager(publisher, SECRET));
    let stale = order(&table(publisher), epoch, "192.0.2.1");
    let soon = || SystemClock.after(Duration::from_secs(30));
    let reading = old.read(&stale, soon()).await.unwrap();
    assert_eq!(fault(&new, &order(&table(publisher), epoch + 1, "192.0.2.2")).await, None);
    let stamp = Stamp { cluster: stale.cluster.clone(), token: stale.token, write: 9 };
    assert_eq!(
        old.write(&stale, &reading, &stamp, soon()).await.map_err(|it| it.fault),
        Err(refusal)
    );
    assert_eq!(fault(&old, &stale).await, Some(PublisherFault::Superseded));
    assert_eq!([publisher.writers(), publisher.readers()], [["192.0.2.2"], ["192.0.2.9"]]);
}

/// The faults that every publisher must name. It ends in epoch 6, with 192.0.2.3 as the primary.
async fn faults_are_named(publisher: &dyn Publisher, refusal: PublisherFault) {
    eprintln!("{}", publisher.name());
    // First without an epoch record, then with one.
    stale_write_is_refused(publisher, 1, refusal).await;
    stale_write_is_refused(publisher, 3, refusal).await;
    let (port, table) = (manager(publisher, SECRET), table(publisher));
    let newest = order(&table, 5, "192.0.2.3");
    assert_eq!(fault(&manager(publisher, "d3Jvbmc="), &newest).await, Some(PublisherFault::Denied));
    let closed = order(&table.replace("10.77.0.50", "127.0.0.1"), 5, "192.0.2.3");
    assert_eq!(fault(&port, &closed).await, Some(PublisherFault::Unreachable));
    publisher.freeze(true);
    let hasty = order(&format!("{table}deadline_ms = 300"), 5, "192.0.2.3");
    let silent = fault(&port, &hasty).await;
    publisher.freeze(false);
    // A TLS handshake that does not end counts as a failed connection.
    assert!(
        matches!(silent, Some(PublisherFault::Slow | PublisherFault::Unreachable)),
        "{silent:?}"
    );
    assert_eq!(fault(&manager(publisher, SECRET), &order(&table, 6, "192.0.2.3")).await, None);
    assert_eq!(publisher.writers(), ["192.0.2.3"]);
}

async fn drift_is_repaired(publisher: &dyn Publisher) {
    let (port, order) = (manager(publisher, SECRET), order(&table(publisher), 6, "192.0.2.3"));
    let unconfirmed =
        repair((&port, &SystemClock), &order, async { panic!("nothing is to be written") });
    assert_eq!(unconfirmed.await, Some(Comparison { difference: None, error: None }));
    publisher.overwrite([192, 0, 2, 7].into());
    let Comparison { difference, error } = compare(&port, &order).await;
    assert!(
        error.is_none() && difference.as_ref().unwrap().contains("192.0.2.7"),
        "{difference:?} {error:?}"
    );
    assert_eq!(publisher.writers(), ["192.0.2.3"]);
    let foreign = PublishOrder { cluster: "app2".into(), ..order };
    assert_eq!(fault(&port, &foreign).await, Some(PublisherFault::Superseded));
}

async fn store_works(publisher: &dyn Publisher) {
    faults_are_named(publisher, PublishError::conflict().fault).await;
    drift_is_repaired(publisher).await;
}

/// The values of the keys that orchestrator writes.
fn keys(get: impl Fn(&str) -> Option<String>) -> [String; 5] {
    ["", "/hostname", "/port", "/ipv4", "/ipv6"].map(|suffix| get(suffix).unwrap())
}

#[test]
fn consul_refuses_a_stale_leader_and_holds_the_keys_of_orchestrator() {
    let lab = lab();
    let consul = Consul::start(&lab).unwrap();
    on_client(&lab, async {
        store_works(&consul).await;
        assert_eq!(
            keys(|it| consul.get(it)),
            ["192.0.2.3:3306", "192.0.2.3", "3306", "192.0.2.3", ""]
        );
        let token_with = |policy: &str| {
            let rules = format!("key_prefix \"mysql/master/app1\" {{ policy = \"{policy}\" }}");
            consul
                .ask(
                    "PUT /v1/acl/policy",
                    &serde_json::json!({ "Name": policy, "Rules": rules }).to_string(),
                )
                .unwrap();
            let token = consul
                .ask("PUT /v1/acl/token", &format!(r#"{{"Policies": [{{"Name": "{policy}"}}]}}"#));
            let token: serde_json::Value = serde_json::from_str(&token.unwrap()).unwrap();
            manager(&consul, token["SecretID"].as_str().unwrap())
        };
        let next = order(&table(&consul), 7, "192.0.2.4");
        assert_eq!(fault(&token_with("read"), &next).await, Some(PublisherFault::Denied));
        assert_eq!(fault(&token_with("write"), &next).await, None);
    });
}

#[test]
fn etcd_refuses_a_stale_leader_and_holds_the_keys_of_orchestrator() {
    let lab = lab();
    let etcd = Etcd::start(&lab).unwrap();
    on_client(&lab, async {
        store_works(&etcd).await;
        let port = manager(&etcd, SECRET);
        assert_eq!(fault(&port, &order(&table(&etcd), 7, "2001:db8::1")).await, None);
        assert_eq!(
            keys(|it| etcd.get(it)),
            ["[2001:db8::1]:3306", "2001:db8::1", "3306", "", "2001:db8::1"]
        );
        let local = order(&table(&etcd), 8, "localhost");
        assert_eq!(fault(&port, &local).await, None);
        assert_eq!(keys(|it| etcd.get(it)), ["localhost:3306", "localhost", "3306", "", ""]);
        assert!(names_loopback(port.omission(&local).await));
        let literal = order(&table(&etcd), 8, "127.0.0.1");
        assert_eq!((fault(&port, &literal).await, port.omission(&literal).await), (None, None));
        assert_eq!(etcd.get("/ipv4").unwrap(), "127.0.0.1");
        let anonymous = order(&table(&etcd).replace("user = \"root\"", ""), 9, "192.0.2.1");
        assert_eq!(fault(&port, &anonymous).await, Some(PublisherFault::Denied));
    });
}

#[test]
fn bind_refuses_a_stale_leader_and_an_alias_is_replaced() {
    let lab = lab();
    let bind = Bind::start(&lab).unwrap();
    on_client(&lab, async {
        store_works(&bind).await;
        let (port, table) = (manager(&bind, SECRET), table(&bind));
        bind.update(
            "update delete app1.db.example\nupdate add app1.db.example 5 CNAME ns.db.example\n\
             update add _conclave.app1.db.example 5 TXT one two",
        );
        assert_eq!(fault(&port, &order(&table, 7, "192.0.2.4")).await, None);
        assert_eq!(bind.writers(), ["192.0.2.4"]);
        assert_eq!(fault(&port, &order(&table, 8, "2001:db8::1")).await, None);
        assert_eq!(bind.writers(), [""; 0]);
        for (right, wrong, wanted) in [
            ("app1.", "app2.", PublisherFault::Denied),
            ("\"conclave\"", "\"other\"", PublisherFault::Denied),
            ("db.example", "other.example", PublisherFault::Failed),
        ] {
            assert_eq!(
                fault(&port, &order(&table.replace(right, wrong), 9, "192.0.2.5")).await,
                Some(wanted)
            );
        }
    });
}

#[test]
fn proxy_refuses_a_stale_leader_and_its_own_monitor_is_named() {
    let lab = lab();
    let proxy = Proxysql::start(&lab, 6032).unwrap();
    on_client(&lab, async {
        store_works(&proxy).await;
        let (port, order) = (manager(&proxy, SECRET), order(&table(&proxy), 6, "192.0.2.3"));
        proxy.sql("UPDATE runtime_mysql_servers SET status = 'SHUNNED'");
        assert_eq!(compare(&port, &order).await, Comparison { difference: None, error: None });
        // A leader was lost between its UPDATE and its LOAD.
        proxy.sql("DELETE FROM runtime_mysql_servers");
        assert_eq!(
            (fault(&port, &order).await, proxy.writers()),
            (None, vec!["192.0.2.3".to_owned()])
        );
        proxy.sql("INSERT INTO runtime_mysql_replication_hostgroups VALUES (10, 20)");
        assert_eq!(fault(&port, &order).await, Some(PublisherFault::Failed));
    });
}

#[test]
fn webhook_is_signed_and_keeps_its_number_until_the_listing_changes() {
    let lab = lab();
    let webhook = Webhook::start(&lab).unwrap();
    on_client(&lab, async {
        faults_are_named(&webhook, PublisherFault::Superseded).await;
        let (port, table) = (manager(&webhook, SECRET), table(&webhook) + "repeat_ms = 1000");
        let same = order(&table, 7, "192.0.2.4");
        let refused = webhook.wrong_signatures();
        assert_eq!(fault(&port, &same).await, None);
        let first = webhook.newest().clone();
        // The receiver keeps the message's number, because the request that timed out above may still arrive.
        webhook.newest()["primary"].take();
        for _ in 0..600 {
            assert_eq!(fault(&port, &same).await, None);
            if !webhook.newest()["primary"].is_null() {
                break;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        assert_eq!(*webhook.newest(), first, "the repetition is the same message");
        assert_eq!(fault(&port, &order(&table, 7, "192.0.2.5")).await, None);
        assert!(webhook.newest()["sequence"].as_u64() > first["sequence"].as_u64());
        assert_eq!(webhook.wrong_signatures(), refused);
    });
}

#[test]
fn webhook_reaches_a_library_that_decodes_the_bare_secret() {
    let lab = lab();
    let webhook = Webhook::start_as_library(&lab).unwrap();
    on_client(&lab, async {
        let (port, table) = (manager(&webhook, SECRET), table(&webhook));
        for (epoch, primary) in [(1, "192.0.2.1"), (2, "192.0.2.2")] {
            assert_eq!(fault(&port, &order(&table, epoch, primary)).await, None);
            assert_eq!(webhook.writers(), [primary]);
            assert_eq!(webhook.wrong_signatures(), 1, "the leader remembers the accepted form");
        }
        let (stale, next) = (order(&table, 1, "192.0.2.1"), order(&table, 3, "192.0.2.3"));
        let (fresh, wrong) = (manager(&webhook, SECRET), manager(&webhook, "d3Jvbmc="));
        assert_eq!(fault(&fresh, &stale).await, Some(PublisherFault::Superseded));
        assert_eq!(fault(&wrong, &next).await, Some(PublisherFault::Denied));
    });
}

#[test]
fn consul_serves_more_clusters_than_it_allows_connections() {
    let lab = lab();
    let consul = Consul::start(&lab).unwrap();
    on_client(&lab, async {
        let port = manager(&consul, SECRET);
        let orders = orders(&table(&consul), 300, |number, kind| {
            *kind = PublisherKind::Consul { key: format!("c{number}") };
        });
        all_work(&port, &orders).await;
        all_work(&port, &orders).await;
        // The limit is 200 for this host, so the lab's own request needs a free connection.
        assert_eq!(consul.ask("GET /v1/kv/c299?raw", "").unwrap(), "192.0.2.1:3306");
    });
}

#[test]
fn etcd_gets_a_new_login_after_a_change_of_users() {
    let lab = lab();
    let mut etcd = Etcd::start_with_jwt(&lab).unwrap();
    on_client(&lab, async {
        let (port, table) = (manager(&etcd, SECRET), table(&etcd));
        assert_eq!(fault(&port, &order(&table, 1, "192.0.2.1")).await, None);
        etcd.add_user("other");
        assert_eq!(fault(&port, &order(&table, 2, "192.0.2.2")).await, None);
        assert_eq!(etcd.writers(), ["192.0.2.2"]);
    });
}

#[test]
fn etcd_names_a_common_name_and_takes_the_replaced_certificate() {
    let lab = lab();
    let etcd = Etcd::start(&lab).unwrap();
    on_client(&lab, async {
        let named = secrets(&[&etcd], SECRET).replace("/etcd.", "/named.");
        let port = PublisherPort::new(Arc::new(Secrets::of_text(&named.into()).unwrap()));
        let order = order(&table(&etcd), 1, "192.0.2.1");
        let error = compare(&port, &order).await.error.unwrap();
        assert!(
            error.fault == PublisherFault::Denied && error.why.contains("has no CN"),
            "{error}"
        );
        for ending in ["pem", "key"] {
            let file = |name| etcd.dir().join(name).with_extension(ending);
            fs::copy(file("etcd"), file("named")).unwrap();
        }
        assert_eq!(fault(&port, &order).await, None);
    });
}

#[test]
fn bind_is_updated_beside_a_wildcard_and_never_gets_a_loopback_address() {
    let lab = lab();
    let bind = Bind::start(&lab).unwrap();
    on_client(&lab, async {
        let conflict = PublishError::conflict().fault;
        bind.update("update add *.db.example 5 TXT spf\nupdate add *.db.example 5 A 192.0.2.80");
        stale_write_is_refused(&bind, 1, conflict).await;
        // This record looks like the wildcard's answer, but is stored at the name.
        bind.update(
            "update delete _conclave.app1.db.example\nupdate add _conclave.app1.db.example 5 TXT spf",
        );
        stale_write_is_refused(&bind, 3, conflict).await;

        let (port, table) = (manager(&bind, SECRET), table(&bind));
        let mut local = order(&table, 5, "localhost");
        assert!(names_loopback(compare(&port, &local).await.error));
        assert_eq!(bind.writers(), ["192.0.2.2"]);
        local.listing.readers.push(local.listing.primary.clone());
        local.listing.primary.host = "192.0.2.3".into();
        assert_eq!(fault(&port, &local).await, None);
        assert_eq!([bind.writers(), bind.readers()], [["192.0.2.3"], ["192.0.2.9"]]);
        assert!(names_loopback(port.omission(&local).await));
    });
}

#[test]
fn proxy_gets_new_rows_with_every_column_of_its_table() {
    let lab = lab();
    let proxy = Proxysql::start(&lab, 6032).unwrap();
    for table in ["mysql_servers", "runtime_mysql_servers", "disk.mysql_servers"] {
        proxy.sql(&format!("ALTER TABLE {table} ADD COLUMN later TEXT NOT NULL DEFAULT 'usual'"));
    }
    proxy.sql(
        "INSERT INTO mysql_servers (hostgroup_id, hostname, gtid_port, weight, later) VALUES \
         (10, '192.0.2.1', 3307, 7, 'own'), (30, '192.0.2.2', 3308, 1, '')",
    );
    let online = || {
        proxy.sql(
            "SELECT hostname, gtid_port, weight, later FROM runtime_mysql_servers WHERE \
             hostgroup_id < 30 ORDER BY hostgroup_id",
        )
    };
    on_client(&lab, async {
        let (port, table) = (manager(&proxy, SECRET), table(&proxy));
        assert_eq!(fault(&port, &order(&table, 1, "192.0.2.3")).await, None);
        assert_eq!(online(), ["192.0.2.3 3307 7 own", "192.0.2.9 0 1 usual"]);
        assert_eq!(fault(&port, &order(&table, 2, "192.0.2.2")).await, None);
        assert_eq!(online()[0], "192.0.2.2 3308 7 own", "a server keeps its own gtid_port");
        let mut neighbour = order(&table, 3, "192.0.2.2");
        neighbour.listing.primary.port = 3308;
        assert_eq!(fault(&port, &neighbour).await, None);
        assert_eq!(online()[0], "192.0.2.2 0 7 own", "another server of that host has none");
    });
}

#[test]
fn write_to_a_proxy_changes_no_other_hostgroup_and_needs_tls_or_the_key() {
    let lab = lab();
    let proxy = Proxysql::start(&lab, 6032).unwrap();
    let add = |table: &str, rows: &str| {
        proxy.sql(&format!(
            "INSERT INTO {table} (hostgroup_id, hostname, status, weight) VALUES {rows}"
        ))
    };
    // The monitor has replaced the writer a by b, and has shunned a. A person has prepared changes to hostgroup 50.
    proxy.sql("INSERT INTO runtime_mysql_replication_hostgroups VALUES (30, 40)");
    add(
        "mysql_servers",
        "(30, 'a', 'ONLINE', 1), (40, 'b', 'ONLINE', 2), (50, 'c', 'OFFLINE_HARD', 9)",
    );
    add(
        "runtime_mysql_servers",
        "(30, 'b', 'ONLINE', 2), (40, 'a', 'SHUNNED', 1), (50, 'c', 'ONLINE', 3)",
    );
    let others = |table: &str| {
        proxy.sql(&format!(
            "SELECT hostgroup_id, hostname, status, weight FROM {table} WHERE hostgroup_id > 20 ORDER BY 1, 2"
        ))
    };
    let (configured, rebuilds) = (others("mysql_servers"), proxy.rebuilds());
    on_client(&lab, async {
        let (port, table) = (manager(&proxy, SECRET), table(&proxy));
        let strict = order(&table.replace("allow_plain_text = true", ""), 1, "192.0.2.1");
        assert!(compare(&port, &strict).await.error.unwrap().why.contains("without TLS"));
        assert_eq!(proxy.rebuilds(), rebuilds);

        assert_eq!(fault(&port, &order(&table, 1, "192.0.2.1")).await, None);
        assert_eq!(proxy.writers(), ["192.0.2.1"]);
        assert_eq!(
            others("runtime_mysql_servers"),
            ["30 b ONLINE 2", "40 a ONLINE 1", "50 c ONLINE 3"]
        );
        assert_eq!(others("mysql_servers"), configured);
        assert_eq!(others("disk.mysql_servers"), [""; 0]);

        // A new epoch record alone needs no load.
        proxy.sql("UPDATE runtime_mysql_servers SET status = 'SHUNNED' WHERE hostgroup_id = 40");
        assert_eq!(fault(&port, &order(&table, 2, "192.0.2.1")).await, None);
        assert_eq!(others("runtime_mysql_servers")[1], "40 a SHUNNED 1");
        let saved = proxy.sql("SELECT comment FROM disk.mysql_servers WHERE hostgroup_id = 10");
        assert!(saved[0].contains("epoch=2"), "{saved:?}");
    });
}

#[test]
fn proxy_rebuilds_its_runtime_tables_once_for_many_clusters() {
    let lab = lab();
    let proxy = Proxysql::start(&lab, 6032).unwrap();
    on_client(&lab, async {
        let port = manager(&proxy, SECRET);
        let orders = orders(&table(&proxy), 30, |number, kind| {
            let PublisherKind::Proxysql(groups) = kind else { unreachable!() };
            (groups.writer, groups.reader) = (2 * number, Some(2 * number + 1));
        });
        all_work(&port, &orders).await;
        let (before, began) = (proxy.rebuilds(), SystemClock.now());
        for order in &orders {
            assert_eq!(compare(&port, order).await, Comparison { difference: None, error: None });
        }
        // One read has two queries. It is repeated for each second, and for the cluster that used the proxy last.
        let seconds = Duration::from(SystemClock.now().since(began)).as_secs() as usize;
        let rebuilds = proxy.rebuilds() - before;
        assert!((2..=2 * (2 + seconds)).contains(&rebuilds), "{rebuilds} in {seconds} s");

        let soon = SystemClock.after(Duration::from_secs(30));
        assert!(!manager(&proxy, SECRET).is_denied(&orders[0], soon).await);
        assert!(manager(&proxy, "wrong").is_denied(&orders[0], soon).await);
        assert_eq!(proxy.rebuilds() - before, rebuilds, "a follower only logs in");
    });
}

#[test]
fn proxy_needs_no_host_name_only_in_the_certificate_that_it_made() {
    const OWN: &str = "ProxySQL_Auto_Generated_CA_Certificate";
    let lab = lab();
    let [first, second, company] = [(6032, OWN), (6033, OWN), (6034, "company")]
        .map(|(port, authority)| Proxysql::start_with_tls(&lab, port, authority).unwrap());
    on_client(&lab, async {
        let (port, refused) = (manager(&first, SECRET), Some(PublisherFault::Unreachable));
        let to = |proxy: &Proxysql| order(&table(proxy), 1, "192.0.2.1");
        assert_eq!(fault(&port, &to(&first)).await, None);
        assert_eq!(fault(&port, &to(&second)).await, refused);
        let trust = |proxy: &Proxysql| {
            let read = |it: &Proxysql| fs::read_to_string(it.ca_file.as_ref().unwrap()).unwrap();
            fs::write(first.ca_file.as_ref().unwrap(), read(&first) + &read(proxy)).unwrap();
        };
        trust(&second);
        assert_eq!(fault(&port, &to(&second)).await, None);
        trust(&company);
        assert_eq!(fault(&port, &to(&company)).await, refused);
    });
}
