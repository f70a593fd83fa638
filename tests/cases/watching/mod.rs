//! A real Prometheus and a real browser watch a failover.

mod alerts;
mod blind;
mod browser;
mod outage;
mod reports;
mod rules;
mod using;
mod verdict;

use std::fs;

use conclave_lab::{
    Group, GroupSpec, Host, Lab, LabSpec, Process, Witnessing,
    publishers::{Proxysql, SECRET, secrets, table},
};
use serde_json::{Value, json};

use self::browser::{Browser, curl};
use super::{
    hooks,
    stand::{self, SOON},
};

pub(super) const PORT: u16 = 7380;

pub(super) fn group_with_http(lab: &Lab) -> Group<'_> {
    with_http(stand::group(lab, &[]))
}

fn with_http(mut group: Group<'_>) -> Group<'_> {
    for name in group.names() {
        let file = group.dir().join(format!("{name}.toml"));
        fs::write(
            &file,
            fs::read_to_string(&file).unwrap() + &format!("[http]\nlisten = \"0.0.0.0:{PORT}\"\n"),
        )
        .unwrap();
    }
    stand::restart(&mut group);
    group.wait_healthy(SOON).unwrap();
    group
}

/// Prometheus with the shipped rules. They fire at once, instead of after minutes.
fn prometheus(lab: &Lab, group: &Group<'_>, client: &Host) -> Process {
    let shipped = include_str!("../../../deploy/monitoring/alerts.yml");
    let checked =
        client.run("promtool", &["check", "rules", "/dev/stdin"], shipped.as_bytes()).unwrap();
    assert!(checked.status.success(), "{checked:?}");
    let dir = group.dir().display().to_string();
    let rules: Vec<&str> =
        shipped.lines().filter(|line| !line.trim().starts_with("for:")).collect();
    fs::write(format!("{dir}/alerts.yml"), rules.join("\n")).unwrap();
    let targets: Vec<String> = group
        .names()
        .iter()
        .map(|name| format!("{}:{PORT}", lab.host(name).unwrap().ip()))
        .collect();
    let token = group.expect("m1", &["token", "create", "prometheus"]).unwrap();
    let job = json!({"job_name": "conclave", "scheme": "https", "tls_config": {"ca_file": "tls/ca.pem"}, "authorization": {"credentials": token.trim()}, "static_configs": [{"targets": targets}]});
    let config = json!({"global": {"scrape_interval": "1s", "evaluation_interval": "1s"}, "rule_files": ["alerts.yml"], "scrape_configs": [job]});
    fs::write(format!("{dir}/prometheus.yml"), config.to_string()).unwrap();
    let args = [
        format!("--config.file={dir}/prometheus.yml"),
        format!("--storage.tsdb.path={dir}/tsdb"),
        "--web.listen-address=127.0.0.1:9090".into(),
    ];
    client.spawn("prometheus", &args, &[], &group.dir().join("prometheus.log")).unwrap()
}

fn on(host: &Host) -> impl Fn(&str, &[&str], &[u8]) -> Vec<u8> {
    move |program, args, input| host.run_within(SOON, program, args, input).unwrap().stdout
}

/// Starts Chromium on the client's host, and logs in to the page as an operator.
fn log_in<'a>(lab: &Lab, group: &Group<'_>, run: browser::Run<'a>) -> (Process, Browser<'a>) {
    let client = lab.host("client").unwrap();
    let (home, log) = (client.dir().display().to_string(), group.dir().join("driver.log"));
    let driver = client.spawn("chromedriver", &["--port=9515"], &[("HOME", &home)], &log).unwrap();
    let browser = Browser::start(run, 9515);
    browser.emulate(1200, "light");
    browser
        .send("url", json!({"url": format!("https://{}:{PORT}/", lab.host("m2").unwrap().ip())}));
    let token = group.expect("m1", &["token", "create", "ann", "--role", "operator"]).unwrap();
    sign_in(&browser, token.trim());
    browser.wait_text("app1 is protected");
    (driver, browser)
}

fn sign_in(browser: &Browser<'_>, token: &str) {
    browser.wait_text("conclave token create");
    browser.type_keys(&format!("{token}\u{e007}"));
}

fn query(client: &Host, expression: &str) -> Value {
    let encoded: String = expression.bytes().map(|byte| format!("%{byte:02x}")).collect();
    curl(&on(client), &format!("http://127.0.0.1:9090/api/v1/query?query={encoded}"), None)
}

fn has_samples(client: &Host, expression: &str) -> bool {
    query(client, expression)["data"]["result"][0].is_object()
}

#[test]
fn page_and_prometheus_show_the_witnesses() {
    let lab = stand::lab_of(LabSpec { servers: 2, ..LabSpec::default() });
    let spec = GroupSpec { witnessing: Witnessing::Mysql, ..stand::spec() };
    let mut group = with_http(Group::start_all(&lab, spec).unwrap());
    let client = lab.host("client").unwrap();
    let _writer = stand::slow_writer(&lab);
    let _prometheus = prometheus(&lab, &group, &client);
    let run = on(&client);
    let (_driver, browser) = log_in(&lab, &group, &run);
    browser.press("app1");
    browser.wait_text("acknowledging");
    browser.screenshot("witnesses");
    stand::wait("the witnesses' metrics", || {
        has_samples(&client, "conclave_witness_disk_bytes > 0")
    });
    group.witness("w2").unwrap().kill().unwrap();
    browser.wait_text("witness w2 does not count");
    browser.emulate(390, "dark");
    browser.screenshot("witness-down");
}

#[test]
fn page_and_prometheus_show_a_switchover_and_a_failover() {
    let lab = stand::lab();
    let proxy = Proxysql::start(&lab, 6032).unwrap();
    let group = group_with_http(&lab);
    group.set_publisher_secrets(&secrets(&[&proxy], SECRET)).unwrap();
    let client = lab.host("client").unwrap();
    // The hook holds each failover open until the page has shown it.
    let seen = hooks::script(
        &group,
        "wait",
        "for i in $(seq 300); do [ -e $TOLD ] && break; sleep 0.1; done",
    );
    let hook = "[[hook]]\nname = \"wait\"\non = [\"published\"]\ndeadline_ms = 40000\n";
    hooks::hook(&group, &(table(&proxy) + hook));
    fs::write(&seen, "").unwrap();
    let _prometheus = prometheus(&lab, &group, &client);
    let run = on(&client);
    let (_driver, browser) = log_in(&lab, &group, &run);
    browser.screenshot("overview");

    browser.press("app1");
    browser.wait_text("if db1 fails");
    browser.press("Switch over…");
    browser.wait_text("The dry run passed");
    browser.screenshot("dry-run");
    assert_eq!(group.cluster().unwrap()["epoch"], 0);
    browser.press("Switch over");
    browser.wait_text("is the primary now");
    browser.type_keys("\u{e00c}");
    let second = stand::new_primary(&group, "db1");
    group.wait_healthy(SOON).unwrap();
    browser.wait_text(&format!("Protected: if {second} fails"));
    browser.wait_text("writer address");
    browser.screenshot("protected");
    let primary = lab.host(&second).unwrap();
    primary.sql("CREATE TABLE app.old (id INT) ENGINE = MyISAM").unwrap();
    browser.wait_text("could lose writes, but leaves one primary");
    browser.screenshot("at-risk");
    primary.sql("DROP TABLE app.old").unwrap();
    browser.wait_text(&format!("Protected: if {second} fails"));

    stand::wait("Prometheus to scrape all managers", || {
        has_samples(&client, r#"sum(conclave_failover_ready{fault="process"}) == 3"#)
    });
    let alert = |name: &str| {
        has_samples(
            &client,
            &format!(r#"ALERTS{{alertname="{name}",alertstate="firing",cluster="app1"}}"#),
        )
    };
    stand::wait("no alert", || !alert("ConclaveClusterNotProtected"));
    assert!(!alert("ConclaveFailedOver"));
    fs::remove_file(&seen).unwrap();
    lab.host(&second).unwrap().kill_mysqld().unwrap();
    browser.wait_text("app1-2 is running");
    browser.wait_text("Stage: repoint");
    browser.screenshot("running");
    fs::write(&seen, "").unwrap();
    let third = stand::new_primary(&group, &second);
    browser.wait_text(&format!("{second} → {third}"));
    browser.wait_text("NOT protected");
    browser.screenshot("failed-over");
    stand::wait("the alerts", || {
        alert("ConclaveFailedOver") && alert("ConclaveClusterNotProtected")
    });
    assert!(has_samples(
        &client,
        r#"conclave_attempt_stage_duration_seconds_count{kind="failover",stage="promote"} == 1"#
    ));
    let dashboard: Value =
        serde_json::from_str(include_str!("../../../deploy/monitoring/grafana.json")).unwrap();
    for panel in dashboard["panels"].as_array().unwrap() {
        let expression = panel["targets"][0]["expr"].as_str().unwrap().replace("$cluster", "app1");
        stand::wait(&format!("samples for {expression}"), || has_samples(&client, &expression));
    }

    browser.wait_text("proxysql");
    let markup = "<img src=x id=injected>";
    browser.press("Pause…");
    browser.wait_text("The dry run passed");
    browser.type_keys(&format!("{markup}\u{e007}"));
    browser.wait_text("Done.");
    browser.type_keys("\u{e00c}");
    browser.wait_text(markup);
    assert_eq!(browser.evaluate("document.querySelector('#injected')"), Value::Null);
    browser.emulate(390, "dark");
    stand::wait("the page to fit a phone", || {
        browser.evaluate("document.documentElement.scrollWidth <= innerWidth") == true
    });
    browser.screenshot("phone");
    let foreign = browser.evaluate("performance.getEntriesByType('resource').map(it => it.name).filter(it => !it.startsWith(location.origin))");
    assert_eq!(foreign, json!([]));
}
