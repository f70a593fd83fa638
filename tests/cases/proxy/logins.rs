//! Logins without TLS across a restart of the proxy, and logins behind a load balancer.

use conclave_lab::{Signal, proxy};

use super::{get, limits::mysql};
use crate::cases::stand::{self, SOON};

#[test]
fn restart_keeps_sessions_movable_and_status_names_a_login_that_rests_on_a_cache() {
    let lab = stand::lab();
    let group = stand::group(&lab, &[]);
    let dir = group.dir().display().to_string();
    let mut first = group.proxy(&["--state-dir", &dir]).unwrap();
    lab.host("db1")
        .unwrap()
        .sql("CREATE USER fetching IDENTIFIED BY 'pw', plain IDENTIFIED BY 'pw'")
        .unwrap();
    let fetching = ["-ufetching", "-ppw", "--ssl-mode=DISABLED", "--get-server-public-key"];
    assert_eq!(mysql(&lab, &fetching, "SELECT 1"), "1");
    assert_eq!(mysql(&lab, &["-uplain", "-ppw"], "SELECT 1"), "1");
    stand::wait("the stored driver", || {
        std::fs::read_to_string(format!("{dir}/app1-{}:3306.route", proxy::WRITER))
            .is_ok_and(|it| it.contains("fetching"))
    });
    first.signal(Signal::SIGTERM).unwrap();
    first.wait(SOON).unwrap();

    let _second = group.proxy(&["--state-dir", &dir]).unwrap();
    std::thread::scope(|scope| {
        scope.spawn(|| mysql(&lab, &fetching, "DO 1; DO SLEEP(60)"));
        super::await_sleepers(&lab, "db1", 1);
        let listed: serde_json::Value = serde_json::from_str(&get(&lab, "sessions")).unwrap();
        lab.host("db1").unwrap().sql(&format!("KILL {}", listed[0]["connection_id"])).unwrap();
        assert!(listed[0]["cannot_move"].is_null(), "{listed}");
    });
    assert_eq!(mysql(&lab, &["-uplain", "-ppw", "--ssl-mode=DISABLED"], "SELECT 1"), "1");
    stand::wait("the warning", || {
        let said = group.cli("client", &["switchover", "app1", "--dry-run"]).unwrap().stdout;
        String::from_utf8_lossy(&said).contains("warning: plain with libmysql may be unable")
    });
}

#[test]
fn load_balancer_may_send_its_header_after_the_greeting_and_with_a_health_check() {
    let lab = stand::lab();
    let group = stand::group(&lab, &[]);
    let header = r"PROXY TCP4 192.0.2.7 192.0.2.1 9 1\r\n";
    let shell = |script: String| {
        let said = lab.host("client").unwrap().run("bash", &["-c", &script], b"").unwrap();
        String::from_utf8_lossy(&said.stdout).into_owned()
    };
    // The login of an account without a password.
    let login = format!(
        r"\x3d\0\0\1\0\x82\x08\0\0\0\0\1\x08{}blank\0\0caching_sha2_password\0",
        r"\0".repeat(23)
    );
    lab.host("db1").unwrap().sql("CREATE USER blank").unwrap();
    for mode in ["--wait=10", "--relay"] {
        let mut proxy = group.proxy(&["--proxy-protocol", "127.0.0.0/8", mode]).unwrap();
        let (writer, read) = (proxy::WRITER, "dd bs=999 count=1 <&3");
        let reply = shell(format!(
            "exec 3<>/dev/tcp/{writer}/3306; {read} >/dev/null; printf '{header}{login}' >&3; {read} | od -An -tx1 -j4 -N1"
        ));
        assert!(["00", "fe"].contains(&reply.trim()), "{mode}: {reply}");
        let http = proxy::HTTP.replace(':', "/");
        let health = shell(format!(
            r"exec 3<>/dev/tcp/{http}; printf '{header}GET /health HTTP/1.0\r\n\r\n' >&3; cat <&3"
        ));
        assert!(health.contains("200 OK") && get(&lab, "health") == "ok\n", "{health}");
        proxy.signal(Signal::SIGTERM).unwrap();
        proxy.wait(SOON).unwrap();
    }
}
