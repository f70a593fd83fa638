//! How soon the managers suspect a primary, and which pauses they tolerate.

use std::{sync::Arc, thread::sleep, time::Duration};

use conclave::{
    adapters::{
        mysql::{MysqlPort, MysqlPortOptions, PingOutcome},
        secrets::Secrets,
    },
    clock::SystemClock,
    config,
};
use conclave_core::{
    model::{ManagerId, PingType},
    ports::Place,
};
use conclave_lab::MYSQL_PORT;
use serde_json::Value;
use tokio::time::timeout;

use super::{
    local::{Local, cluster_toml},
    stand::{self, SOON},
    storm::mock::Mocks,
};

#[tokio::test(flavor = "multi_thread")]
async fn closed_standing_connection_is_noticed_without_a_ping() {
    let mocks = tokio::task::spawn_blocking(|| Mocks::start(1, 2)).await.unwrap();
    let text = cluster_toml("app1", mocks.ports(0).try_into().unwrap());
    let server = config::cluster::parse("app1.toml", &text).unwrap().servers.remove(0);
    let place = Place { cluster: "app1".into(), admin_account: "conclave".into(), server };
    let secrets = Secrets::of_text(&"[mysql.conclave]\npassword = \"x\"\n".into()).unwrap();
    let port = MysqlPort::new(Arc::new(secrets), &MysqlPortOptions::default()).unwrap();
    let mut pinger = port.pinger(&place, ManagerId(1)).unwrap();
    for _ in 0..2 {
        let outcome = pinger.ping_standing(PingType::Select, SystemClock.after(SOON)).await;
        assert_eq!(outcome, PingOutcome::Answered);
        let waited = timeout(Duration::from_millis(20), pinger.closed()).await;
        assert!(waited.is_err(), "a reply was taken for the end of the connection");
    }
    mocks.kill(0, 0);
    timeout(SOON, pinger.closed()).await.expect("the end of the connection is noticed");
    let outcome = pinger.ping_standing(PingType::Select, SystemClock.after(SOON)).await;
    assert!(matches!(outcome, PingOutcome::Refused { .. }), "{outcome:?}");
}

#[test]
fn deadline_is_fixed_unless_the_file_sets_adaptive_silence() {
    let mut local = Local::group(1);
    let policies = [
        ("", false),
        ("[policy]\nrefusals = 4\n", false),
        ("[policy]\nsilence_ms = 2000\n", false),
        ("[policy]\nsilence_ms = 5000\nadaptive_silence = true\n", true),
        ("[policy]\nadaptive_silence = false\n", false),
    ];
    let mocks = Mocks::start(1, 2);
    let servers = cluster_toml("app1", mocks.ports(0).try_into().unwrap());
    for (policy, is_adaptive) in policies {
        let file = local.file("app1.toml", &format!("{servers}{policy}"));
        let said = local.ask(&[1], &["cluster", "apply", &file]);
        assert_eq!(said.code, Some(0), "{said:?}");
        let shown = local.ask(&[1], &["cluster", "show", "app1", "-o", "json"]).stdout;
        let shown: Value = serde_json::from_str(&shown).unwrap();
        assert_eq!(
            shown["definition"]["policy"]["adaptive_silence"] == true,
            is_adaptive,
            "{policy}"
        );
    }
}

#[test]
fn primary_that_pauses_for_half_a_second_is_left_alone_and_one_that_hangs_is_replaced() {
    let lab = stand::lab();
    // Only the adaptive deadline can replace the primary within this test.
    let group = stand::group(&lab, &["silence_ms = 600000", "adaptive_silence = true"]);
    let mut writer = stand::slow_writer(&lab);
    let db1 = lab.host("db1").unwrap();
    for _ in 0..2 {
        // The managers time their pings meanwhile.
        sleep(Duration::from_millis(1200));
        db1.stop_mysqld().unwrap();
        sleep(Duration::from_millis(500));
        db1.cont_mysqld().expect("the primary was not fenced");
        stand::writes_again(&mut writer, stand::now());
    }
    let healthy = group.wait_healthy(SOON).unwrap();
    assert_eq!((healthy["primary"].as_str(), healthy["epoch"].as_u64()), (Some("db1"), Some(0)));
    db1.stop_mysqld().unwrap();
    let primary = stand::new_primary(&group, "db1");
    stand::nothing_lost(&lab, writer, &primary);
}

#[test]
fn sockets_of_a_killed_primary_close_before_its_memory_is_free_and_those_of_a_stopped_one_stay() {
    let lab = stand::lab();
    let group = stand::group(&lab, &["silence_ms = 600000"]);
    let writer = stand::slow_writer(&lab);
    let db1 = lab.host("db1").unwrap();
    let bash = |script: &str| db1.run("bash", &["-c", script], b"").unwrap();
    let is_watched = || bash("grep -qs '^await-exit' /proc/[0-9]*/comm").status.success();
    stand::wait("a watcher on db1", is_watched);
    let mut large = db1.session().unwrap();
    for number in 0..40 {
        large.sql(SOON, &format!("SET @v{number} = REPEAT('x', 50000000)")).unwrap();
    }

    let mut connected = lab.host("db2").unwrap().session_to(&db1).unwrap();
    db1.stop_mysqld().unwrap();
    sleep(Duration::from_millis(500));
    db1.cont_mysqld().unwrap();
    connected.sql(SOON, "SELECT 1").expect("a stopped mysqld keeps its connections");
    assert_eq!(group.wait_healthy(SOON).unwrap()["epoch"], 0);

    // The kernel itself would close this connection without a reset.
    let (ip, pid) = (db1.ip(), db1.mysqld_pid().unwrap().unwrap());
    let ended = bash(&format!(
        "exec 3<>/dev/tcp/{ip}/{MYSQL_PORT}; head -c 1 <&3; kill -KILL {pid}; LC_ALL=C cat <&3"
    ));
    assert!(String::from_utf8_lossy(&ended.stderr).contains("reset by peer"), "{ended:?}");
    let primary = stand::new_primary(&group, "db1");
    stand::nothing_lost(&lab, writer, &primary);
}
