//! conda-forge's Consul with ACLs, and Debian's etcd with a user, TLS and client certificates.

use std::{
    io::{Read, Write},
    net::Ipv4Addr,
    path::{Path, PathBuf},
};

use base64::{Engine, prelude::BASE64_STANDARD};
use serde_json::{Value, json};

use super::{Publisher, SECRET, connect, openssl, serve::Daemon, site, wait};
use crate::{Host, Lab, Result, release::conda};

/// orchestrator's key for cluster `app1`.
const KEY: &str = "mysql/master/app1";

/// The body of an answer with status 200.
fn http(host: &Host, port: u16, head: &str, header: &str, body: &str) -> Option<String> {
    let mut stream = connect(host, port)?;
    let (ip, length) = (host.ip(), body.len());
    let request =
        format!("{head} HTTP/1.0\r\nHost: {ip}\r\n{header}Content-Length: {length}\r\n\r\n{body}");
    stream.write_all(request.as_bytes()).ok()?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).ok()?;
    let (head, body) = answer.split_once("\r\n\r\n")?;
    head.starts_with("HTTP/1.0 200").then(|| body.to_owned())
}

/// The hosts in a list of `HOST:PORT`.
fn hosts(value: Option<String>) -> Vec<String> {
    let entries = value.iter().flat_map(|value| value.split(','));
    entries.filter_map(|entry| entry.strip_suffix(":3306")).map(str::to_owned).collect()
}

/// A Consul server that denies everything to a client without the token.
pub struct Consul {
    host: Host,
    daemon: Daemon,
}

impl Consul {
    /// Installs Consul if it is missing, which needs `micromamba`.
    ///
    /// # Errors
    /// It cannot be installed or started.
    pub fn start(lab: &Lab) -> Result<Self> {
        let cache = lab.install().cache();
        lab.install().lock().and_then(|_lock| conda(cache, "consul", &["consul=1.7.3".into()]))?;
        let (host, dir) = site(lab, "consul")?;
        let settings = format!(
            "disable_update_check = true\nprimary_datacenter = \"dc1\"\nlog_level = \"warn\"\n\
             acl {{ enabled = true, default_policy = \"deny\", tokens {{ master = \"{SECRET}\" }} }}"
        );
        let args = ["agent", "-dev", "-client", &host.ip().to_string(), "-hcl", &settings];
        let daemon =
            Daemon::start(&host, &cache.join("consul/bin/consul"), &args.map(str::to_owned), &dir)?;
        let consul = Self { host, daemon };
        wait("Consul to take writes", || consul.ask("PUT /v1/kv/ready", "1").is_some());
        Ok(consul)
    }

    /// A request with the management token.
    pub fn ask(&self, head: &str, body: &str) -> Option<String> {
        http(&self.host, 8500, head, &format!("X-Consul-Token: {SECRET}\r\n"), body)
    }

    /// The value of the cluster's key with this suffix.
    pub fn get(&self, suffix: &str) -> Option<String> {
        self.ask(&format!("GET /v1/kv/{KEY}{suffix}?raw"), "")
    }
}

impl Publisher for Consul {
    fn name(&self) -> String {
        "consul".into()
    }

    fn keys(&self) -> String {
        format!(
            "kind = \"consul\"\naddresses = [\"http://{}:8500\"]\nallow_plain_text = true",
            self.host.ip()
        )
    }

    fn writers(&self) -> Vec<String> {
        hosts(self.get(""))
    }

    fn readers(&self) -> Vec<String> {
        hosts(self.get("/readers"))
    }

    fn overwrite(&self, primary: Ipv4Addr) {
        self.ask(&format!("PUT /v1/kv/{KEY}"), &format!("{primary}:3306")).expect("set the key");
    }

    fn freeze(&self, is_frozen: bool) {
        self.daemon.freeze(is_frozen);
    }
}

/// An etcd server. The managers use TLS on port 2379, and the lab uses plain text on port 2381.
pub struct Etcd {
    host: Host,
    dir: PathBuf,
    daemon: Daemon,
    /// The header line with the lab's own token.
    login: String,
}

impl Etcd {
    /// # Errors
    /// etcd or openssl is not installed.
    pub fn start(lab: &Lab) -> Result<Self> {
        Self::start_with(lab, Path::new("etcd"), |_| "simple".into())
    }

    /// conda-forge's etcd 3.4.16 with JWT tokens. It answers a void token with status 500.
    ///
    /// # Errors
    /// It cannot be installed, which needs `micromamba`.
    pub fn start_with_jwt(lab: &Lab) -> Result<Self> {
        let cache = lab.install().cache();
        lab.install().lock().and_then(|_lock| conda(cache, "etcd", &["etcd=3.4.16".into()]))?;
        let tokens =
            |dir: &Path| format!("jwt,sign-method=HS256,priv-key={}/ca.key", dir.display());
        Self::start_with(lab, &cache.join("etcd/bin/etcd"), tokens)
    }

    fn start_with(lab: &Lab, program: &Path, tokens: fn(&Path) -> String) -> Result<Self> {
        let (host, dir) = site(lab, "etcd")?;
        let (ip, at) = (host.ip(), dir.display());
        let new = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes";
        let leaf = format!(
            "-CA ca.pem -CAkey ca.key -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:{ip}"
        );
        for args in [
            format!("{new} -subj /O=authority -keyout ca.key -out ca.pem"),
            format!("{new} -subj /O=lab -keyout etcd.key -out etcd.pem {leaf}"),
            format!("{new} -subj /CN=root -keyout named.key -out named.pem {leaf}"),
        ] {
            openssl(&dir, &args)?;
        }
        let tokens = tokens(&dir);
        let args = format!(
            "--data-dir {at}/data --bcrypt-cost 4 --auth-token {tokens} --listen-peer-urls http://127.0.0.1:2380 \
             --listen-client-urls https://{ip}:2379,http://{ip}:2381 --advertise-client-urls https://{ip}:2379 \
             --cert-file {at}/etcd.pem --key-file {at}/etcd.key --trusted-ca-file {at}/ca.pem --client-cert-auth"
        );
        let args: Vec<String> = args.split(' ').map(str::to_owned).collect();
        let daemon = Daemon::start(&host, program, &args, &dir)?;
        let mut etcd = Self { host, dir, daemon, login: String::new() };
        let root = json!({ "name": "root", "password": SECRET });
        wait("etcd to take writes", || etcd.ask("auth/user/add", &root).is_some());
        etcd.ask("auth/user/grant", &json!({ "user": "root", "role": "root" }))
            .expect("grant the role");
        etcd.ask("auth/enable", &json!({})).expect("enable authentication");
        etcd.log_in();
        Ok(etcd)
    }

    /// Adds a user, which voids every JWT token.
    pub fn add_user(&mut self, name: &str) {
        self.ask("auth/user/add", &json!({ "name": name, "password": SECRET }))
            .expect("add a user");
        self.log_in();
    }

    /// Its folder. The client certificate `named.pem` there has a common name, and its key is `named.key`.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    fn log_in(&mut self) {
        self.login.clear();
        let root = json!({ "name": "root", "password": SECRET });
        let login = self.ask("auth/authenticate", &root).expect("log in");
        self.login = format!("Authorization: {}\r\n", login["token"].as_str().expect("a token"));
    }

    fn ask(&self, path: &str, body: &Value) -> Option<Value> {
        let answer =
            http(&self.host, 2381, &format!("POST /v3/{path}"), &self.login, &body.to_string());
        serde_json::from_str(&answer?).ok()
    }

    /// The value of the cluster's key with this suffix.
    pub fn get(&self, suffix: &str) -> Option<String> {
        let answer = self
            .ask("kv/range", &json!({ "key": BASE64_STANDARD.encode(format!("{KEY}{suffix}")) }))?;
        let value = answer["kvs"].get(0)?["value"].as_str().unwrap_or_default();
        String::from_utf8(BASE64_STANDARD.decode(value).ok()?).ok()
    }
}

impl Publisher for Etcd {
    fn name(&self) -> String {
        "etcd".into()
    }

    /// Nothing listens at the first address.
    fn keys(&self) -> String {
        let ip = self.host.ip();
        format!(
            "kind = \"etcd\"\naddresses = [\"https://{ip}:2378\", \"https://{ip}:2379\"]\nuser = \"root\""
        )
    }

    fn secret_keys(&self) -> String {
        let at = self.dir.display();
        format!(
            "ca_file = \"{at}/ca.pem\"\ncert_file = \"{at}/etcd.pem\"\nkey_file = \"{at}/etcd.key\""
        )
    }

    fn writers(&self) -> Vec<String> {
        hosts(self.get(""))
    }

    fn readers(&self) -> Vec<String> {
        hosts(self.get("/readers"))
    }

    fn overwrite(&self, primary: Ipv4Addr) {
        let [key, value] =
            [KEY.to_owned(), format!("{primary}:3306")].map(|it| BASE64_STANDARD.encode(it));
        self.ask("kv/put", &json!({ "key": key, "value": value })).expect("put the key");
    }

    fn freeze(&self, is_frozen: bool) {
        self.daemon.freeze(is_frozen);
    }
}
