use conclave_core::model::{ClusterDefinition, PublisherKind};

use crate::config::{ConfigError, cluster, reference_tests::uncommented};

/// The table's header is line 6.
fn parse(table: &str) -> Result<ClusterDefinition, ConfigError> {
    let head = "name = 'app1'\nmode = 'fenced'\nadmin_account = 'a'\n\
        defaults = { rack = 'r', replication_account = 'r' }\n\
        server = [{ name = 'a', host = 'a' }, { name = 'b', host = 'b' }]";
    cluster::parse("f", &format!("{head}\n[[publisher]]\n{}", table.replace("; ", "\n")))
}

#[test]
fn every_kind_is_read_back_from_its_own_output() {
    let sample = uncommented(include_str!("../../deploy/samples/app1.toml"));
    let definition = cluster::parse("f", &sample).unwrap();
    let kinds: Vec<&str> = definition.policy.publishers.iter().map(|it| it.kind.as_str()).collect();
    assert_eq!(kinds, ["proxysql", "consul", "etcd", "dns", "webhook", "kubernetes"]);
    assert_eq!(cluster::parse("f", &cluster::to_toml(&definition)).unwrap(), definition);
}

#[test]
fn key_defaults_to_that_of_orchestrator() {
    let definition =
        parse("kind = 'consul'; addresses = ['https://a:8500', 'http://[::1]:8500/']").unwrap();
    assert_eq!(
        definition.policy.publishers[0].kind,
        PublisherKind::Consul { key: "mysql/master/app1".into() }
    );
    assert_eq!(definition.destinations().map(|it| it.name).collect::<Vec<_>>(), ["consul"]);
}

#[test]
fn kubernetes_needs_a_cluster_name_that_fits_a_label() {
    let definition =
        parse("kind = 'kubernetes'; addresses = ['https://a']; namespace = 'db'").unwrap();
    let servers: Vec<_> = definition.destinations().flat_map(|it| it.servers).collect();
    assert_eq!(servers, ["a".into(), "b".into()]);
    let unfit = cluster::parse("f", &cluster::to_toml(&definition).replace("app1", "app1_"));
    assert!(unfit.unwrap_err().to_string().contains("cannot be the value of a label"));
}

#[test]
fn password_needs_tls_beyond_loopback_unless_the_key_allows_plain_text() {
    let proxy = "kind = 'proxysql'; user = 'u'; writer_hostgroup = 0";
    for (table, needs_tls) in [
        ("kind = 'consul'; addresses = ['https://a', 'http://b']", true),
        ("kind = 'consul'; addresses = ['http://127.0.0.1.example.com']", true),
        ("kind = 'consul'; addresses = ['http://b']; allow_plain_text = true", false),
        ("kind = 'consul'; addresses = ['http://localhost/a', 'http://[::1]:8500']", false),
        ("kind = 'etcd'; addresses = ['http://b']; user = 'u'", true),
        ("kind = 'etcd'; addresses = ['http://b']", false),
        ("kind = 'webhook'; addresses = ['http://b']", false),
        (&format!("{proxy}; addresses = ['127.0.0.1', 'b']"), true),
        (&format!("{proxy}; addresses = ['127.0.0.1:6032']"), false),
    ] {
        let definition = parse(table).unwrap();
        assert_eq!(definition.policy.publishers[0].needs_tls, needs_tls, "{table}");
        assert_eq!(cluster::parse("f", &cluster::to_toml(&definition)).unwrap(), definition);
    }
}

#[test]
fn each_proxy_is_a_destination_of_its_own() {
    let table = "kind = 'proxysql'; addresses = ['a', 'b:6033']; user = 'u'; writer_hostgroup = 0";
    let names: Vec<String> = parse(table).unwrap().destinations().map(|it| it.name).collect();
    assert_eq!(names, ["proxysql@a", "proxysql@b:6033"]);
}

#[test]
fn dns_names_may_have_capitals_and_a_final_dot() {
    let table = |zone: &str, name: &str| {
        parse(&format!(
            "kind = 'dns'; addresses = ['ns']; tsig_key = 'k'; zone = '{zone}'; writer_name = '{name}'"
        ))
    };
    assert_eq!(
        table("DB.Example.", "W.db.example.").unwrap(),
        table("db.example", "w.db.example").unwrap()
    );
}

#[test]
fn each_mistake_is_named_once_with_its_line() {
    let dns = "kind = 'dns'; addresses = ['ns']; zone = 'db.example'; tsig_key = 'k'";
    let proxy = "kind = 'proxysql'; user = 'u'; writer_hostgroup = 1";
    let hook = "kind = 'webhook'; addresses = ['https://a/b?c']";
    let pods = "kind = 'kubernetes'; addresses = ['https://a']";
    let cases = [
        ("addresses = ['a']", 6, "kind is missing in [[publisher]]; the kinds are consul"),
        ("kind = 'zookeeper'", 7, "kind must be one of \"consul\""),
        ("kind = 'etcd'", 6, "addresses is missing"),
        ("kind = 'etcd'; addresses = 'http://a'", 8, "must be a list of strings"),
        ("kind = 'etcd'; addresses = []", 6, "addresses is empty"),
        (
            "kind = 'consul'; addresses = ['a:8500']",
            6,
            "expected the form \"http://127.0.0.1:8500\"",
        ),
        ("kind = 'consul'; addresses = ['http://a:85000']", 6, "expected the form"),
        ("kind = 'consul'; addresses = ['http://a', 'http://a']", 6, "lists http://a twice"),
        ("kind = 'consul'; addresses = ['http://a']; key = '/a'", 6, "key: expected a path"),
        ("kind = 'consul'; addresses = ['http://a']; key = 'a/../b'", 6, "key: expected a path"),
        ("kind = 'consul'; addresses = ['http://a']; zone = 'z'", 9, "unknown key zone"),
        (&format!("{dns}; writer_name = 'app1'"), 6, "write the full name, ending in .db.example"),
        (&format!("{dns}; writer_name = 'xdb.example'"), 6, "is not in zone"),
        (&format!("{dns}; writer_name = 'a b.db.example'"), 6, "expected a DNS name"),
        (
            &format!("{dns}; writer_name = 'db.example'; reader_name = 'db.example'"),
            6,
            "use two names",
        ),
        (&format!("{proxy}; addresses = ['http://a']"), 6, "expected the form \"proxy1"),
        (&format!("{proxy}; addresses = ['::1']"), 6, "expected the form"),
        (&format!("{proxy}; addresses = ['a']; reader_hostgroup = 1"), 6, "use two hostgroups"),
        (&format!("{hook}; repeat_ms = 5"), 6, "expected 1000 to 3600000, or 0"),
        (&format!("{hook}; name = 'a b'"), 6, "use 1 to 48 letters"),
        (pods, 6, "namespace is missing"),
        (&format!("{pods}; namespace = 'a/../b'"), 6, "expected the name of a Kubernetes"),
        (&format!("{pods}; namespace = 'MySQL'"), 6, "expected the name of a Kubernetes"),
        (&format!("{}; namespace = 'a'", pods.replace("https", "http")), 6, "the form \"https:"),
        (&format!("{hook}; [[publisher]]; {hook}"), 9, "is defined twice"),
    ];
    for (table, line, words) in cases {
        let mistakes = parse(table).unwrap_err().mistakes;
        let is_right =
            matches!(&mistakes[..], [one] if one.line == Some(line) && one.text.contains(words));
        assert!(is_right, "{table}: {mistakes:?}");
    }
}

#[test]
fn secret_in_the_cluster_file_is_refused_and_not_repeated() {
    for table in [
        "kind = 'consul'; addresses = ['http://a']; token = 'hunter2'",
        "kind = 'webhook'; addresses = ['https://u:hunter2@a/']",
    ] {
        let message = parse(table).unwrap_err().to_string();
        assert!(message.contains("secrets file") && !message.contains("hunter2"), "{message}");
    }
}

#[test]
fn wrong_cluster_name_is_not_also_reported_as_a_wrong_default_key() {
    let right = parse("kind = 'consul'; addresses = ['http://a']").unwrap();
    let text = cluster::to_toml(&right)
        .replace("key = \"mysql/master/app1\"", "")
        .replace("app1", "app 1");
    let mistakes = cluster::parse("f", &text).unwrap_err().mistakes;
    assert!(matches!(&mistakes[..], [one] if one.text.starts_with("cluster name")), "{mistakes:?}");
}
