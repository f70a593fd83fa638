//! What is this manager? `manager.toml`: identity, rack, addresses, paths. Nothing in here can
//! change a decision; what can is agreed, and in the cluster's definition.

use std::{
    collections::BTreeMap,
    net::{SocketAddr, ToSocketAddrs},
    path::{Path, PathBuf},
    time::Duration,
};

use conclave_core::{
    balancer::CutOff,
    model::{ClusterName, ManagerId, Millis},
    state::Role,
};
use conclave_raft::store::engine::Kind;

use super::{
    ConfigError, Security, is_host_port, read,
    reader::{self, Section},
};
use crate::adapters::mysql::{ClusterTls, MysqlTls, SslMode, TlsSettings};

/// How the log is written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LogFormat {
    /// For people.
    #[default]
    Text,
    /// One JSON object per line.
    Json,
}

/// The pace of the Raft group. All managers of a group should have the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RaftTimings {
    /// How often a leader says that it is there.
    pub heartbeat: Duration,
    /// A follower that hears nothing stands for election after a time between these two.
    pub election_min: Duration,
    /// See `election_min`.
    pub election_max: Duration,
}

/// The section `[http]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpConfig {
    /// Address to listen on.
    pub listen: SocketAddr,
    /// Plain HTTP instead of TLS.
    pub is_insecure: bool,
    /// The role of a request without a token or a certificate; `None`: it is refused.
    pub anonymous: Option<Role>,
    /// How load balancer checks are answered without a majority.
    pub cut_off: CutOff,
    /// The file has `cut_off` or `cut_off_ms`.
    pub is_cut_off_set: bool,
}

/// What a command gives to the manager inside it, in place of files.
#[derive(Clone, PartialEq, Eq)]
pub struct Part {
    /// The text of a secrets file.
    pub secrets: String,
    /// The shell text of each hook.
    pub hooks: BTreeMap<String, String>,
}

impl std::fmt::Debug for Part {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Part(***)")
    }
}

/// A checked `manager.toml`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ManagerConfig {
    /// Never 0, never that of another manager, for ever.
    pub id: ManagerId,
    /// Where this manager stands.
    pub rack: String,
    /// Address to listen on.
    pub listen: SocketAddr,
    /// `host:port` that the others connect to.
    pub advertise: String,
    /// Directory of the log, vote and snapshots.
    pub data_dir: PathBuf,
    /// Which library keeps the log there; `None`: as the directory has it, and sled in a new one.
    pub data_engine: Option<Kind>,
    /// File with this manager's secrets.
    pub secrets: PathBuf,
    /// It runs inside another command, which hears signals and has the scripts' environment. `secrets` and `hooks_dir` are
    /// then not read.
    pub part: Option<Part>,
    /// Where the scripts are that definitions name as hooks.
    pub hooks_dir: PathBuf,
    /// Mutual TLS, or plain text by choice.
    pub security: Security,
    /// How connections to MySQL servers are secured.
    pub mysql_tls: MysqlTls,
    /// TLS to the MySQL servers of single clusters.
    pub mysql_clusters: BTreeMap<ClusterName, ClusterTls>,
    /// The HTTP API; `None`: it is off.
    pub http: Option<HttpConfig>,
    /// The pace of the Raft group.
    pub raft: RaftTimings,
    /// How the log is written.
    pub log_format: LogFormat,
    /// What is logged: a level, or directives such as `info,conclave::run=debug`.
    pub log_level: String,
}

impl ManagerConfig {
    /// Reads and checks a file.
    ///
    /// # Errors
    /// All mistakes at once.
    pub fn load(file: &Path) -> Result<Self, ConfigError> {
        Self::parse(&file.display().to_string(), &read(file)?)
    }

    /// The TLS settings for connections to MySQL servers.
    pub fn mysql(&self) -> TlsSettings {
        TlsSettings { usual: self.mysql_tls.clone(), clusters: self.mysql_clusters.clone() }
    }

    /// Checks a text; `file` is its name in errors.
    ///
    /// # Errors
    /// All mistakes at once.
    pub fn parse(file: &str, text: &str) -> Result<Self, ConfigError> {
        reader::parse(file, text, manager)
    }
}

/// Where the scripts are if nothing else is said.
const HOOKS_DIR: &str = "/etc/conclave/hooks";

fn manager(top: &Section<'_, '_>) -> ManagerConfig {
    let listen = top.need("listen", top.text("listen"));
    let address = listen.parse::<SocketAddr>().ok().filter(|address| address.port() != 0);
    if !listen.is_empty() && address.is_none() {
        let text =
            format!("listen: expected an address and port such as 0.0.0.0:7300, found {listen:?}");
        top.blame("listen", text);
    }
    let advertise = top.text("advertise").unwrap_or_else(|| listen.clone());
    if !advertise.is_empty() && !is_host_port(&advertise) {
        let text = format!("advertise: expected host:port, found {advertise:?}");
        top.blame("advertise", text);
    }
    if let Some(ip) = advertise.parse::<SocketAddr>().ok().filter(|at| at.ip().is_unspecified()) {
        let text = format!(
            "advertise: other managers cannot connect to {ip}; use this host's own address"
        );
        top.blame("advertise", text);
    }
    let (log_format, log_level) = log(top);
    let (mysql_tls, mysql_clusters) = mysql(top);
    let security = top.security();
    ManagerConfig {
        id: ManagerId(top.need("id", top.number("id", 1, u64::MAX))),
        rack: top.need("rack", top.text("rack")),
        listen: address.unwrap_or_else(|| SocketAddr::from(([127, 0, 0, 1], 7300))),
        advertise,
        data_dir: top.need("data_dir", directory(top)),
        data_engine: top.choice("data_engine", &Kind::ALL.map(|kind| (kind.name(), kind))),
        secrets: top.need("secrets", top.text("secrets")).into(),
        part: None,
        hooks_dir: top.local_path("hooks_dir").unwrap_or_else(|| HOOKS_DIR.into()),
        http: http(top, &security, address),
        security,
        mysql_tls,
        mysql_clusters,
        raft: raft(top),
        log_format,
        log_level,
    }
}

pub(super) fn directory(top: &Section<'_, '_>) -> Option<PathBuf> {
    let path = PathBuf::from(top.text("data_dir")?);
    if path.is_relative() {
        let text = format!("data_dir: expected an absolute path, found {:?}", path.display());
        top.blame("data_dir", text);
    }
    Some(path)
}

fn http(
    top: &Section<'_, '_>,
    security: &Security,
    grpc: Option<SocketAddr>,
) -> Option<HttpConfig> {
    let http = top.section("http")?;
    let text = http.need("listen", http.text("listen"));
    let listen =
        text.to_socket_addrs().ok().and_then(|mut found| found.next()).filter(|it| it.port() != 0);
    if !text.is_empty() && listen.is_none() {
        http.blame("listen", format!("listen must be an address of this host and a port, such as 0.0.0.0:7380; found {text:?}"));
    }
    if listen.is_some() && listen == grpc {
        http.blame(
            "listen",
            "the manager already listens there for gRPC; give [http] another port",
        );
    }
    let has_certificate = *security != Security::Insecure;
    let is_insecure = http.flag("insecure").unwrap_or(!has_certificate);
    if !is_insecure && !has_certificate {
        http.blame(
            "insecure",
            "HTTPS needs the manager's certificate; add a [tls] section, or remove this line",
        );
    }
    let roles =
        [("none", None), ("viewer", Some(Role::Viewer)), ("operator", Some(Role::Operator))];
    // Without [tls], gRPC already lets every client do everything.
    let anonymous =
        http.choice("anonymous", &roles).unwrap_or((!has_certificate).then_some(Role::Operator));
    let limit = http.number("cut_off_ms", 1000, 3_600_000);
    let stop = limit.map_or(CUT_OFF, |ms| CutOff::StopAfter(Millis(ms).into()));
    let chosen = http.choice("cut_off", &[("stop", stop), ("keep", CutOff::Keep)]);
    let (cut_off, is_cut_off_set) = (chosen.unwrap_or(stop), chosen.is_some() || limit.is_some());
    if cut_off == CutOff::Keep && limit.is_some() {
        http.blame(
            "cut_off_ms",
            "cut_off_ms has no effect with cut_off = \"keep\"; remove one of the two keys",
        );
    }
    http.finish();
    Some(HttpConfig { listen: listen?, is_insecure, anonymous, cut_off, is_cut_off_set })
}

/// A section that names neither a mode nor an authority takes both from `[mysql]`.
fn cluster_tls(section: &Section<'_, '_>, usual: &MysqlTls) -> ClusterTls {
    let modes = [
        ("disabled", SslMode::Disabled),
        ("preferred", SslMode::Preferred),
        ("required", SslMode::Required),
        ("verify_ca", SslMode::VerifyCa),
        ("verify_identity", SslMode::VerifyIdentity),
    ];
    let ca = section.local_path("ssl_ca");
    let (mode, ca) = match (section.choice("ssl_mode", &modes), ca) {
        (Some(mode), ca) => (mode, ca),
        // As with the mysql client, a CA file implies verify_ca.
        (None, Some(ca)) => (ClusterTls::from(usual).mode.max(SslMode::VerifyCa), Some(ca)),
        (None, None) => {
            let ClusterTls { mode, ca, .. } = usual.into();
            (mode, ca)
        }
    };
    match (mode >= SslMode::VerifyCa, &ca) {
        (true, None) => section.blame("ssl_mode", "this ssl_mode verifies the server's certificate; add ssl_ca with the file of its authority"),
        (false, Some(_)) => section.blame("ssl_ca", "ssl_ca has no effect with this ssl_mode; use verify_ca or verify_identity, or remove ssl_ca"),
        (true, Some(_)) | (false, None) => {}
    }
    let (cert, key) = (section.local_path("ssl_cert"), section.local_path("ssl_key"));
    if cert.is_some() != key.is_some() {
        section.blame(
            if cert.is_some() { "ssl_cert" } else { "ssl_key" },
            "a client certificate needs both ssl_cert and ssl_key",
        );
    }
    section.finish();
    ClusterTls { mode, ca, identity: cert.zip(key) }
}

fn mysql(top: &Section<'_, '_>) -> (MysqlTls, BTreeMap<ClusterName, ClusterTls>) {
    let Some(mysql) = top.section("mysql") else { return Default::default() };
    let ca = mysql.local_path("ca");
    let words = ["preferred", "required", "verified", "off"].map(|word| (word, word));
    let word = mysql.choice("tls", &words);
    if ca.is_some() && word != Some("verified") {
        mysql.blame("ca", "ca has an effect only with tls = \"verified\": add that, or remove ca");
    }
    let tls = match word {
        Some("required") => MysqlTls::Required,
        Some("verified") => MysqlTls::Verified { ca_file: mysql.need("ca", ca) },
        Some("off") => MysqlTls::Off,
        Some(_) | None => MysqlTls::Preferred,
    };
    let clusters = mysql.named_sections("clusters").into_iter();
    let clusters =
        clusters.map(|(name, section)| (ClusterName(name), cluster_tls(&section, &tls))).collect();
    mysql.finish();
    (tls, clusters)
}

/// A heartbeat must be answered before the next one is due, so the default allows for 150 ms of round trip.
fn raft(top: &Section<'_, '_>) -> RaftTimings {
    let (mut heartbeat, mut election) = (200, (250, 400));
    if let Some(raft) = top.section("raft") {
        election = raft.pair("election_ms").unwrap_or(election);
        let (least, most) = election;
        let longest = least.saturating_mul(4) / 5;
        heartbeat = raft.number("heartbeat_ms", 10, 10_000).unwrap_or(longest.clamp(10, heartbeat));
        if heartbeat > longest || most <= least || most > 60_000 {
            raft.blame(
                "election_ms",
                format!(
                    "election_ms: expected [min, max] with 1.25 x heartbeat_ms <= min < max <= \
                     60000, found heartbeat_ms = {heartbeat}, election_ms = [{least}, {most}]"
                ),
            );
        }
        raft.finish();
    }
    RaftTimings {
        heartbeat: Duration::from_millis(heartbeat),
        election_min: Duration::from_millis(election.0),
        election_max: Duration::from_millis(election.1),
    }
}

pub(super) fn log(top: &Section<'_, '_>) -> (LogFormat, String) {
    let Some(log) = top.section("log") else { return (LogFormat::Text, "info".into()) };
    let format = log.choice("format", &[("text", LogFormat::Text), ("json", LogFormat::Json)]);
    let level = log.text("level").unwrap_or_else(|| "info".into());
    if let Err(error) = tracing_subscriber::EnvFilter::try_new(&level) {
        let text = format!(
            "level: expected error, warn, info, debug or trace, or filter directives, found \
             {level:?}: {error}"
        );
        log.blame("level", text);
    }
    log.finish();
    (format.unwrap_or_default(), level)
}

/// The default of `cut_off` and `cut_off_ms`.
pub(crate) const CUT_OFF: CutOff = CutOff::StopAfter(conclave_core::model::Micros(3_000_000));

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checks_stop_after_three_seconds_without_a_majority_unless_the_file_says_otherwise() {
        let cut_off = |keys: &str| {
            let text = "id = 1\nrack = 'r'\nlisten = '127.0.0.1:7300'\ndata_dir = '/d'\nsecrets = '/s'\ninsecure = true\n\
                [http]\nlisten = '127.0.0.1:7380'\n";
            let config = ManagerConfig::parse("manager.toml", &format!("{text}{keys}"));
            config.map(|it| it.http.unwrap().cut_off).map_err(|error| error.to_string())
        };
        assert_eq!(cut_off(""), Ok(CutOff::StopAfter(Millis(3000).into())));
        assert_eq!(cut_off("cut_off_ms = 1500"), Ok(CutOff::StopAfter(Millis(1500).into())));
        assert_eq!(cut_off("cut_off = 'keep'"), Ok(CutOff::Keep));
        assert!(
            cut_off("cut_off = 'keep'\ncut_off_ms = 1500").unwrap_err().contains("has no effect")
        );
    }

    #[test]
    fn client_certificate_for_one_cluster_does_not_switch_verification_off() {
        let text = "id = 1\nrack = 'r'\nlisten = '127.0.0.1:7300'\ndata_dir = '/d'\nsecrets = '/s'\ninsecure = true\n\
                    [mysql]\ntls = 'verified'\nca = '/ca'\n[mysql.clusters.app1]\nssl_cert = '/c'\nssl_key = '/k'\n";
        let config = ManagerConfig::parse("manager.toml", text).unwrap();
        let tls = &config.mysql_clusters[&"app1".into()];
        assert_eq!(
            (tls.mode, tls.ca.as_deref()),
            (SslMode::VerifyIdentity, Some(Path::new("/ca")))
        );
    }
}
