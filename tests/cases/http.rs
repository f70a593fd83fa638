//! The HTTP API, roles, tokens and certificates, on three managers with TLS and no MySQL server.

use std::{
    fs,
    io::{Read, Write},
    net::TcpStream,
    process::Command,
    time::Duration,
};

use conclave::api::{client, document::FORMAT, pb};
use serde_json::{Value, json};
use tonic::{Code, transport::Channel};

use super::local::{Local, Said, cluster_toml, conclave, free_port, wait};

struct Secured {
    local: Local,
    addresses: Vec<String>,
    http: Vec<u16>,
}

impl Secured {
    /// `more` goes into each manager's `[http]` section.
    fn start(more: &str) -> Self {
        let mut local = Local::new();
        let addresses = (1..=3).map(|id| local.address(id)).collect();
        let mut group = Self { local, addresses, http: (0..3).map(|_| free_port()).collect() };
        group.tls("init --manager m1=127.0.0.1 --manager m2=127.0.0.1 --manager m3=127.0.0.1 --operator old --guard app1/db1");
        group.tls("add --operator vera --role viewer");
        group.tls("add --operator otto --role operator");
        for id in 1..=3 {
            let plain = group
                .local
                .manager_toml(id, &group.local.data_dir(id))
                .replace("insecure = true\n", "");
            let [ca, cert, key] = group.files(&format!("m{id}"));
            let port = group.http[id as usize - 1];
            let text = format!(
                "{plain}[tls]\nca = {ca:?}\ncert = {cert:?}\nkey = {key:?}\n[http]\nlisten = \"127.0.0.1:{port}\"\n{more}"
            );
            group.local.file(&format!("m{id}.toml"), &text);
            group.start_manager(id);
        }
        assert_eq!(group.curl(0, "/livez", &[]).0, 200);
        assert_eq!(group.curl(0, "/readyz", &[]).0, 503);
        let members: Vec<_> =
            (1..=3).map(|id| format!("{id}={},r{id}", group.addresses[id - 1])).collect();
        group.done("admin", &format!("group init --members {}", members.join(" ")));
        wait("all managers to be ready", || {
            (0..3).all(|at| group.curl(at, "/readyz", &[]).0 == 200)
        });
        let file = group.local.file("app1.toml", &cluster_toml("app1", [free_port(), free_port()]));
        group.done("admin", &format!("cluster apply {file}"));
        group
    }

    fn start_manager(&mut self, id: u64) {
        let mut command = Command::new(crate::program());
        command.args(["manager", "--config"]).arg(self.local.path(&format!("m{id}.toml")));
        self.local.spawn(id, command);
    }

    fn file(&self, name: &str) -> String {
        self.local.path("tls").join(name).display().to_string()
    }

    fn files(&self, name: &str) -> [String; 3] {
        [self.file("ca.pem"), self.file(&format!("{name}.pem")), self.file(&format!("{name}.key"))]
    }

    fn tls(&self, words: &str) {
        let dir = self.file("");
        let said = conclave(
            &["tls"].into_iter().chain(words.split(' ')).chain(["--dir", &dir]).collect::<Vec<_>>(),
        );
        assert_eq!(said.code, Some(0), "{said:?}");
    }

    fn ask_at(&self, managers: &str, holder: &str, words: &str) -> Said {
        let [ca, cert, key] = self.files(holder);
        let reach = ["--managers", managers, "--ca", &ca, "--cert", &cert, "--key", &key];
        conclave(&reach.into_iter().chain(words.split(' ')).collect::<Vec<_>>())
    }

    fn ask(&self, holder: &str, words: &str) -> Said {
        self.ask_at(&self.addresses.join(","), holder, words)
    }

    fn done(&self, holder: &str, words: &str) -> String {
        let said = self.ask(holder, words);
        assert_eq!(said.code, Some(0), "{words}: {said:?}");
        said.stdout.trim().to_owned()
    }

    fn json(&self, words: &str) -> Value {
        serde_json::from_str(&self.ask("admin", &format!("{words} -o json")).stdout).unwrap()
    }

    /// The header for a new token, once every manager knows it.
    fn token(&self, words: &str) -> String {
        let header =
            format!("Authorization: Bearer {}", self.done("admin", &format!("token {words}")));
        self.wait_status(&["-H", &header], 200);
        header
    }

    fn wait_status(&self, args: &[&str], status: u16) {
        wait("every manager to agree on a credential", || {
            (0..3).all(|at| self.curl(at, "/v1/identity", args).0 == status)
        });
    }

    fn curl(&self, manager: usize, path: &str, args: &[&str]) -> (u16, String) {
        let url = format!("https://127.0.0.1:{}{path}", self.http[manager]);
        let mut curl = Command::new("curl");
        curl.args([
            "-s",
            "--noproxy",
            "*",
            "-m",
            "20",
            "-w",
            "%{http_code}",
            "--cacert",
            &self.file("ca.pem"),
        ]);
        let said =
            String::from_utf8(curl.args(args).arg(url).output().expect("run curl").stdout).unwrap();
        let (body, status) = said.split_at(said.len() - 3);
        (status.parse().unwrap(), body.to_owned())
    }

    /// The status, and the error's code or else the whole body.
    fn post(&self, manager: usize, path: &str, body: &str, args: &[&str]) -> (u16, Value) {
        let args =
            [&["-H", "Content-Type: application/json", "--data-binary", body], args].concat();
        let (status, body) = self.curl(manager, &format!("/v1/clusters/{path}"), &args);
        let body: Value =
            serde_json::from_str(&body).unwrap_or_else(|_| panic!("{status}: {body}"));
        (status, body.get("code").unwrap_or(&body).clone())
    }

    fn pause_reason(&self) -> Value {
        self.json("status")["clusters"][0]["pause_reason"].clone()
    }

    fn hang_up(&self, id: u64) {
        let before = self.local.log(id).matches("SIGHUP").count();
        assert!(
            Command::new("kill")
                .args(["-HUP", &self.local.pid(id).to_string()])
                .status()
                .unwrap()
                .success()
        );
        wait("a manager to read its files", || {
            self.local.log(id).matches("SIGHUP").count() > before
        });
    }

    /// Signs the certificate of `name` again, with the same key, subject and extensions, and an expiry in `seconds`.
    fn expire_in(&self, name: &str, seconds: u32) {
        let script = format!(
            r#": >index
            printf '%s\n' '[ca]' default_ca=own '[own]' database=index new_certs_dir=. rand_serial=yes default_md=sha256 \
                policy=any copy_extensions=copy '[any]' organizationalUnitName=optional commonName=supplied >ca.cnf
            openssl x509 -x509toreq -in {name}.pem -signkey {name}.key -copy_extensions copy -out request
            openssl ca -batch -notext -config ca.cnf -cert ca.pem -keyfile ca.key -in request -out {name}.pem \
                -startdate 200101000000Z -enddate "$(date -ud '{seconds} seconds' +%y%m%d%H%M%SZ)""#
        );
        let done =
            Command::new("sh").args(["-ec", &script]).current_dir(self.file("")).output().unwrap();
        assert!(done.status.success(), "{done:?}");
    }

    /// One gRPC connection, with a client's default limits.
    async fn connect(
        &self,
        manager: usize,
        holder: &str,
    ) -> pb::admin_client::AdminClient<Channel> {
        let files = conclave::tls::TlsFiles::of(&self.local.path("tls"), holder);
        let address = Channel::from_shared(format!("https://{}", self.addresses[manager]));
        let address = address.unwrap().tls_config(files.load().unwrap().client).unwrap();
        pb::admin_client::AdminClient::new(address.connect().await.unwrap())
    }

    fn leader(&self) -> usize {
        self.json("status")["group"]["leader"].as_u64().unwrap() as usize - 1
    }

    fn certificate_warnings(&self) -> Vec<String> {
        let warnings =
            serde_json::from_value::<Vec<String>>(self.json("status")["group"]["warnings"].clone());
        warnings.unwrap().into_iter().filter(|it| it.contains("certificate")).collect()
    }
}

#[test]
fn each_role_can_do_its_own_calls_on_every_manager_and_each_change_is_audited() {
    let group = Secured::start("");
    for address in &group.addresses {
        for (holder, words) in [
            ("vera", "pause app1"),
            ("otto", "cluster remove app1 --yes"),
            ("otto", "token create mine --role admin"),
            ("guard-app1-db1", "cluster list"),
        ] {
            let said = group.ask_at(address, holder, words);
            assert!(
                said.code == Some(1) && said.stderr.contains("needs the role"),
                "{holder}, {words}: {said:?}"
            );
        }
    }
    group.done("vera", "cluster list");
    group.done("otto", "resume app1");
    group.done("old", "token list");

    let (viewer, operator) =
        (group.token("create grafana"), group.token("create pager --role operator"));
    let (viewer, operator) = (["-H", &viewer], ["-H", &operator]);
    for manager in 0..3 {
        assert_eq!(group.curl(manager, "/v1/status", &[]).0, 401);
        assert_eq!(
            group.post(manager, "app1/pause", "{}", &viewer),
            (403, json!("permission_denied"))
        );
        assert_eq!(
            group.post(manager, "app1/pause", r#"{"dry_run":true}"#, &operator),
            (200, json!({"changed": false}))
        );
        let (_, clusters) = group.curl(manager, "/v1/clusters", &viewer);
        assert_eq!(serde_json::from_str::<Value>(&clusters).unwrap(), group.json("cluster list"));
        let (_, metrics) = group.curl(manager, "/metrics", &viewer);
        assert!(
            metrics.contains("conclave_api_denied_total{reason=\"forbidden\"} 5\n"),
            "{metrics}"
        );
    }
    assert_eq!(group.pause_reason(), Value::Null);
    assert_eq!(group.post(1, "app1/pause", r#"{"reason":"backup"}"#, &operator).0, 200);
    assert_eq!(group.pause_reason(), "backup");
    assert_eq!(group.post(2, "app2/resume", "{}", &operator), (404, json!("not_found")));
    assert_eq!(group.post(2, "app1/switchover", "{}", &operator), (409, json!("refused")));

    let audit = group.json("audit");
    let line = |it: &Value| {
        (
            format!("{} {}", it["by"].as_str().unwrap(), it["action"].as_str().unwrap()),
            it["error"].is_string(),
        )
    };
    let wanted = [
        ("admin cluster_apply", false),
        ("otto resume", false),
        ("admin token_create", false),
        ("admin token_create", false),
        ("token:pager pause", false),
        ("token:pager switchover", true),
    ];
    assert_eq!(
        audit["entries"].as_array().unwrap().iter().map(line).collect::<Vec<_>>(),
        wanted.map(|(text, failed)| (text.to_owned(), failed))
    );

    for changed in [true, false] {
        let answer = group.post(2, "app1/resume", "{}", &operator);
        assert_eq!(answer, (200, json!({"changed": changed})));
    }

    let renewed = group.token("renew pager");
    group.wait_status(&operator, 401);
    let export = group.local.path("export.json");
    group.done("admin", &format!("group export {}", export.display()));
    let secret = renewed.rsplit(' ').next().unwrap();
    assert!(!fs::read_to_string(export).unwrap().contains(secret));
    assert!((1..=3).all(|id| !group.local.log(id).contains(secret)));
    group.done("admin", "token revoke pager");
    group.wait_status(&["-H", &renewed], 401);
}

#[test]
fn request_with_the_tag_of_an_outdated_dry_run_is_refused_and_status_names_each_page() {
    let group = Secured::start("anonymous = \"operator\"\n");
    let dry_run = || {
        let args = ["-i", "-H", "Content-Type: application/json", "-d", r#"{"dry_run":true}"#];
        let (_, answer) = group.curl(1, "/v1/clusters/app1/pause", &args);
        format!("If-Match: {}", answer.lines().find_map(|it| it.strip_prefix("etag: ")).unwrap())
    };
    let pause = |tag: &str| group.post(2, "app1/pause", r#"{"reason":"mine"}"#, &["-H", tag]);
    let outdated = dry_run();
    group.done("otto", "pause app1 --reason backup");
    assert_eq!(pause(&outdated), (412, json!("cluster_changed")));
    assert_eq!(group.pause_reason(), "backup");
    wait("the tag of the new pause", || dry_run() != outdated);
    assert_eq!(pause(&dry_run()).0, 200);
    assert_eq!(group.pause_reason(), "mine");

    wait("the address of each page", || {
        let managers = &group.json("status")["group"]["managers"];
        (0..3)
            .all(|at| managers[at]["page_url"] == format!("https://127.0.0.1:{}/", group.http[at]))
    });
}

#[test]
fn certificates_are_renewed_and_revoked_without_a_restart_and_status_warns_of_an_expiry() {
    let mut group = Secured::start("");
    let extensions = group.local.file(
        "extensions",
        "extendedKeyUsage=clientAuth,serverAuth\nsubjectAltName=IP:127.0.0.1\n",
    );
    let script = format!(
        "openssl req -new -key m3.key -subj /CN=m3 | openssl x509 -req -CA ca.pem -CAkey ca.key -days 29 -extfile {extensions} -out m3.pem"
    );
    assert!(
        Command::new("sh")
            .args(["-c", &script])
            .current_dir(group.file(""))
            .output()
            .unwrap()
            .status
            .success()
    );
    assert_eq!(group.certificate_warnings(), [""; 0]);
    group.hang_up(3);
    wait("a warning about manager 3", || {
        group.certificate_warnings().iter().any(|it| it.contains("manager 3"))
    });
    let in_use = group.ask("admin", &format!("tls revoke {}", group.file("m3.pem")));
    assert!(in_use.code == Some(1) && in_use.stderr.contains("manager 3 uses"), "{in_use:?}");

    group.tls("renew m3");
    group.hang_up(3);
    wait("the warning to go", || group.certificate_warnings().is_empty());
    let revoke = format!("tls revoke {}", group.file("m3.pem.old"));
    wait("the leader to know every manager's certificate", || {
        group.ask("admin", &revoke).code == Some(0)
    });
    fs::write(group.file("m3.key"), "damaged").unwrap();
    group.hang_up(3);
    // Manager 3 is now needed for a majority, with the certificate that it read before.
    group.local.kill(1);
    wait("managers 2 and 3 to agree", || group.ask("otto", "pause app1").code == Some(0));
    group.start_manager(1);

    let [_, cert, key] = group.files("otto");
    group.wait_status(&["--cert", &cert, "--key", &key], 200);
    group.done("admin", &format!("tls revoke {cert}"));
    group.wait_status(&["--cert", &cert, "--key", &key], 401);
    assert!(group.ask("otto", "resume app1").stderr.contains("revoked"));
    group.tls("renew otto");
    group.done("otto", "resume app1");
    assert!(group.ask("otto", "token list").stderr.contains("needs the role admin"));

    let leader = group.json("status")["group"]["leader"].as_u64().unwrap();
    let follower = leader % 3 + 1;
    (1..=3).filter(|id| *id != follower).for_each(|id| group.local.kill(id));
    wait("the last manager to be not ready", || {
        group.curl(follower as usize - 1, "/readyz", &[]).0 == 503
    });
}

#[test]
fn status_warns_of_the_expiry_of_a_guards_certificate_until_the_guard_shows_a_new_one() {
    use tonic::transport::{Certificate, ClientTlsConfig, Endpoint, Identity};

    let group = Secured::start("");
    let extensions = group.local.file("extensions", "extendedKeyUsage=clientAuth\n");
    let shorten = format!(
        "openssl req -new -key guard-app1-db1.key -subj '/CN=guard-app1-db1/OU=conclave-guard:app1\\/db1' \
         | openssl x509 -req -CA ca.pem -CAkey ca.key -days 29 -extfile {extensions} -out guard-app1-db1.pem"
    );
    let done =
        Command::new("sh").args(["-c", &shorten]).current_dir(group.file("")).output().unwrap();
    assert!(done.status.success(), "{done:?}");
    let warnings_after_a_request = || {
        let [ca, cert, key] = group.files("guard-app1-db1").map(|file| fs::read(file).unwrap());
        let tls = ClientTlsConfig::new()
            .ca_certificate(Certificate::from_pem(ca))
            .identity(Identity::from_pem(cert, key));
        let leader = group.json("status")["group"]["leader"].as_u64().unwrap() as usize;
        let address =
            Endpoint::from_shared(format!("https://{}", group.addresses[leader - 1])).unwrap();
        let caller = Some(pb::Caller { format: FORMAT, ..Default::default() });
        let ask = pb::LeaseRequest {
            caller,
            cluster: "app1".into(),
            server: "db1".into(),
            ..Default::default()
        };
        tokio::runtime::Runtime::new().unwrap().block_on(async {
            let channel = address.tls_config(tls).unwrap().connect().await.unwrap();
            pb::admin_client::AdminClient::new(channel).lease(ask).await.unwrap();
        });
        group.certificate_warnings().concat()
    };
    assert!(warnings_after_a_request().contains("the guard of db1 in app1"));
    let [_, cert, key] = group.files("admin");
    let metric =
        r#"conclave_guard_certificate_expiry_timestamp_seconds{cluster="app1",server="db1"}"#;
    wait("the guard's metric", || {
        (0..3).any(|at| {
            group.curl(at, "/metrics", &["--cert", &cert, "--key", &key]).1.contains(metric)
        })
    });
    group.tls("renew guard-app1-db1");
    assert_eq!(warnings_after_a_request(), "");
}

#[test]
fn bad_requests_and_other_sites_get_typed_errors_and_change_nothing() {
    let group = Secured::start("anonymous = \"operator\"\n");
    let mut silent = TcpStream::connect(("127.0.0.1", group.http[0])).unwrap();
    silent.write_all(b"\x16").unwrap();
    let (long, huge) = (
        json!({"reason": "x".repeat(301)}).to_string(),
        json!({"reason": "x".repeat(20_000)}).to_string(),
    );
    for (path, body, status, code) in [
        ("app1/pause", "", 400, "invalid_argument"),
        ("app1/pause", "[]", 400, "invalid_argument"),
        ("app1/pause", r#"{"dryrun":true}"#, 400, "invalid_argument"),
        ("app1/pause?dry_run=true", "{}", 400, "invalid_argument"),
        ("app1/pause", &long, 400, "invalid_argument"),
        ("app1/pause", &huge, 413, "body_too_large"),
        ("%ff/pause", "{}", 400, "invalid_argument"),
        ("app1/nothing", "{}", 404, "not_found"),
        ("app1/explain", "{}", 405, "method_not_allowed"),
        ("app1/switchover", r#"{"deadline_ms":-1}"#, 400, "invalid_argument"),
        ("app1/switchover", "{}", 409, "refused"),
    ] {
        assert_eq!(group.post(0, path, body, &[]), (status, json!(code)), "{path} {body:.40}");
    }
    assert_eq!(group.curl(0, "/v1/clusters/app1/pause", &["-d", "{}"]).0, 415, "a form");
    let [_, cert, key] = group.files("admin");
    for args in [
        &["-H", "Origin: https://other.example"][..],
        &["-H", "Origin: null"],
        &["-H", "Origin: https://other.example", "-H", "Host: other.example"],
        &["-H", "Origin: https://other.example", "--cert", &cert, "--key", &key],
    ] {
        assert_eq!(group.post(0, "app1/pause", "{}", args), (403, json!("cross_site")), "{args:?}");
    }
    assert_eq!(group.pause_reason(), Value::Null);
    let own = format!("Origin: https://127.0.0.1:{}", group.http[0]);
    assert_eq!(group.post(0, "app1/pause", "{}", &["-H", &own]).0, 200);

    silent.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    silent.read_to_end(&mut Vec::new()).expect("the manager disconnects a client that stalls");
}

fn caller() -> Option<pb::Caller> {
    Some(pb::Caller { format: FORMAT, ..Default::default() })
}

#[test]
fn oversized_input_gets_one_short_refusal_and_fills_no_log() {
    let group = Secured::start("");
    let (long, follower) = ("x".repeat(20_000), (group.leader() + 1) % 3);
    for words in [
        "drain app1 LONG",
        "undrain app1 LONG",
        "resume LONG",
        "status LONG",
        "report LONG",
        "switchover app1 --to LONG --yes",
        "rejoin app1 LONG",
        "errant app1 --server LONG",
        "token revoke LONG",
    ] {
        let said = group.ask_at(&group.addresses[follower], "admin", &words.replace("LONG", &long));
        let is_clear = said.stderr.contains("the limit is") && said.stderr.len() < 400;
        // Status has the exit codes of a monitoring plugin.
        let code = if words.starts_with("status") { 3 } else { 2 };
        assert!(
            said.code == Some(code) && is_clear,
            "{words}: {:?} {:.500}",
            said.code,
            said.stderr
        );
    }
    assert_eq!(group.json("audit")["entries"].as_array().unwrap().len(), 1, "only cluster_apply");

    group.done("admin", &format!("pause app1 --reason {long}"));
    assert!(group.pause_reason().as_str().unwrap().contains("[18000 bytes left out]"));

    // The parser's error quotes the value, and each of its bytes takes three in a header.
    let definition = json!({"servers": "é".repeat(20_000)}).to_string();
    let ask = pb::ClusterApplyRequest { caller: caller(), definition, ..Default::default() };
    let refusal = tokio::runtime::Runtime::new().unwrap().block_on(async {
        group.connect(follower, "admin").await.cluster_apply(ask).await.unwrap_err()
    });
    assert_eq!((refusal.code(), client::is_lost(&refusal)), (Code::InvalidArgument, false));
    assert!(refusal.message().contains("bytes left out"));
    for id in 1..=3 {
        assert!(group.local.log(id).lines().all(|line| line.len() < 3000), "manager {id}");
    }
}

#[test]
fn expired_certificate_is_refused_on_open_connections_and_a_guard_is_still_answered() {
    let (group, runtime) = (Secured::start(""), tokio::runtime::Runtime::new().unwrap());
    let leader = group.leader();
    group.expire_in("guard-app1-db1", 8);
    group.expire_in("otto", 8);
    let mut guard = runtime.block_on(group.connect(leader, "guard-app1-db1"));
    let mut otto = runtime.block_on(group.connect(leader, "otto"));
    let watch = pb::WatchRequest { caller: caller(), ..Default::default() };
    let mut documents = runtime.block_on(otto.watch(watch)).unwrap().into_inner();
    assert!(runtime.block_on(documents.message()).unwrap().is_some());

    // curl sends the second request on the connection of the stream, once the manager has ended the stream.
    let [ca, cert, key] = group.files("otto");
    let identity = format!("https://127.0.0.1:{}/v1/identity", group.http[leader]);
    let events = identity.replace("identity", "events");
    let curl = Command::new("curl")
        .args(["-s", "--noproxy", "*", "-m", "40", "--cacert", &ca, "--cert", &cert, "--key", &key])
        .args(["-w", "%{http_code} %{num_connects} %{exitcode},", "-o", "/dev/null", &events])
        .args(["-o", "/dev/null", &identity])
        .output();
    assert_eq!(String::from_utf8(curl.unwrap().stdout).unwrap(), "200 1 0,401 0 0,");

    wait("the end of the watch", || runtime.block_on(documents.message()).is_err());
    let pause = pb::PauseRequest { caller: caller(), cluster: "app1".into(), reason: "x".into() };
    let refusal = runtime.block_on(otto.pause(pause)).unwrap_err();
    assert_eq!(refusal.code(), Code::Unauthenticated);
    assert!(refusal.message().ends_with("conclave tls renew otto"), "{refusal}");
    assert_eq!(group.pause_reason(), Value::Null);
    let (cluster, server) = ("app1".into(), "db1".into());
    let lease = pb::LeaseRequest { caller: caller(), cluster, server, ..Default::default() };
    runtime.block_on(guard.lease(lease)).unwrap();
}

#[test]
fn managers_with_expired_certificates_log_the_expiry_keep_their_quorum_and_recover_on_sighup() {
    let (group, runtime) = (Secured::start(""), tokio::runtime::Runtime::new().unwrap());
    (1..=3).for_each(|id| group.expire_in(&format!("m{id}"), 8));
    (1..=3).for_each(|id| group.hang_up(id));
    let mut admin = runtime.block_on(group.connect(group.leader(), "admin"));
    wait("every manager to log the expiry", || {
        (1..=3).all(|id| group.local.log(id).contains("or its authority, expired on"))
    });
    let pause = pb::PauseRequest { caller: caller(), cluster: "app1".into(), reason: "x".into() };
    runtime.block_on(admin.pause(pause)).expect("the managers still commit");

    let said = group.ask("admin", "status").stderr;
    assert!(said.contains("certificate expired on") && said.contains("tls renew"), "{said}");
    let file = group.local.path("m1.toml").display().to_string();
    let said = conclave(&["manager", "--config", &file]).stderr;
    assert!(said.contains("it expired on") && said.contains("tls renew m1"), "{said}");

    group.tls("renew m1 m2 m3");
    (1..=3).for_each(|id| group.hang_up(id));
    wait("the command line to work", || group.ask("admin", "resume app1").code == Some(0));
}
