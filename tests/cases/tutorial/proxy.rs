//! The proxy's systemd unit, set up as docs/operating/proxy.md says.

use super::{
    on,
    site::{Product, Site},
    stand,
};

const SET_UP: &str = r#"install -d /etc/conclave/proxy
cd conclave-app1/tls
install -o conclave -m 600 ca.pem proxy-app1.pem proxy-app1.key /etc/conclave/proxy/
cat >/etc/conclave/proxy/app1.toml <<END
managers = ["db1:7300", "db2:7300", "db3:7300"]

[tls]
ca = "/etc/conclave/proxy/ca.pem"
cert = "/etc/conclave/proxy/proxy-app1.pem"
key = "/etc/conclave/proxy/proxy-app1.key"
END
echo 'OPTIONS="--writer 127.0.0.1:4306 --reader 127.0.0.1:4307"' >/etc/conclave/proxy/app1.env
systemctl enable --now conclave-proxy@app1"#;

/// One session of the `mysql` client spans a switchover.
const SESSION: &str = "{ echo 'SET @kept = 7; SELECT @@server_id;'
    for _ in $(seq 300); do [ -s answers ] && break; sleep 0.1; done
    conclave switchover app1 --to db2 --yes >&2
    echo 'SELECT @@server_id, @kept;'
} | mysql -ushop -pshop -h 127.0.0.1 -P 4306 --skip-reconnect --skip-column-names --unbuffered | tee answers";

#[test]
fn proxy_runs_under_systemd_and_keeps_a_session_of_the_mysql_client() {
    let site = Site::up(Product::Mysql, 3);
    let db1 = site.host("db1");
    site.replicate("db1", &["db2", "db3"]);
    site.start_writer();
    site.start_group();
    site.manual("conclave cluster harden app1 --apply");
    site.await_protection();
    site.manual("conclave tls add --proxy app1");
    on(db1, SET_UP);
    stand::wait("status to list the proxy", || site.status().contains("proxy db1:4306"));
    assert_eq!(on(db1, SESSION), "1\n2\t7\n");

    // A port without a proxy behind it would pass a load balancer's check.
    for options in ["--no-such-option", "--tls-cert /missing --tls-key /missing"] {
        let restart = |more: &str| {
            let env = format!(
                "echo 'OPTIONS=\"--writer 127.0.0.1:4306 {more}\"' >/etc/conclave/proxy/app1.env"
            );
            super::try_on(db1, &format!("{env}; systemctl restart conclave-proxy@app1"));
        };
        let listens = || !on(db1, "ss -Hltn 'sport = 4306'").is_empty();
        restart("");
        stand::wait("the port to open", listens);
        restart(options);
        stand::wait("the port to close", || !listens());
    }
}
