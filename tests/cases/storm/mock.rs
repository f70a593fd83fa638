//! Servers that speak MySQL's protocol and hold no data: hundreds of them fit where one real one does.
//! They know who follows whom, who takes writes and which transactions each has, and answer the statements
//! that managers send; any other query finds nothing, and any other statement is an error.

use std::{
    collections::BTreeMap,
    net::Ipv4Addr,
    sync::{Arc, Mutex, MutexGuard},
    time::{Duration, Instant},
};

use tokio::{
    io::{AsyncWriteExt, BufReader},
    net::{TcpListener, TcpStream},
    runtime::Runtime,
    sync::watch,
};

use super::{
    packet::{self, Reply, Request, rows},
    statement::{clauses, is_on, names, number},
};

/// Variables that no statement of a manager changes.
const FIXED: [(&str, &str); 12] = [
    ("version", "9.7.4"),
    ("gtid_mode", "ON"),
    ("log_bin", "1"),
    ("log_replica_updates", "1"),
    ("sync_binlog", "1"),
    ("innodb_flush_log_at_trx_commit", "1"),
    ("sync_relay_log", "1"),
    ("skip_replica_start", "1"),
    ("rpl_stop_replica_timeout", "31536000"),
    ("relay_log_basename", "/data/relay"),
    ("global.gtid_purged", ""),
    ("rpl_semi_sync_source_timeout", "18446744073709551615"),
];

/// The audits for locks and events. They find nothing.
const EMPTY_AUDITS: [&str; 3] = ["SELECT m.OBJECT_TYPE", "SELECT t.trx_id", "SELECT EVENT_SCHEMA"];

/// The account that a server replicates with.
pub fn account(server: usize) -> String {
    format!("repl{}", server + 1)
}

/// Where a replica reads from.
#[derive(Clone)]
struct Link {
    /// The clauses of `CHANGE REPLICATION SOURCE TO`.
    clauses: BTreeMap<String, String>,
    receives: bool,
    applies: bool,
    since: Instant,
}

impl Link {
    fn clause(&self, name: &str) -> &str {
        self.clauses.get(name).map_or("", String::as_str)
    }

    fn port(&self) -> u16 {
        self.clause("SOURCE_PORT").parse().unwrap_or(0)
    }

    fn heartbeat(&self) -> f64 {
        self.clause("SOURCE_HEARTBEAT_PERIOD").parse().unwrap_or(30.0)
    }
}

struct Server {
    port: u16,
    uuid: String,
    /// Those that statements change.
    variables: BTreeMap<String, String>,
    link: Option<Link>,
    /// By origin, the last number of each.
    executed: BTreeMap<String, u64>,
    /// By name, the connection that holds it.
    locks: BTreeMap<String, u32>,
    connections: u32,
    /// `KILL`ed ones.
    killed: Vec<u32>,
    began: Instant,
    died: Option<Instant>,
    /// It has died without closing its connections.
    is_silent: bool,
    /// When each standing connection pinged last.
    pinged: BTreeMap<u32, Instant>,
    /// The longest pause between two pings of one of them.
    unpinged: Duration,
    /// When a statement last made it writable.
    opened: Option<Instant>,
}

/// The servers of one cluster, which know each other.
pub struct Cluster {
    servers: Vec<Server>,
    /// An application commits a transaction on the primary before each query of a manager.
    is_busy: bool,
}

/// Clusters of servers on the loopback interface. They end with it.
pub struct Mocks {
    runtime: Option<Runtime>,
    clusters: Vec<Arc<Mutex<Cluster>>>,
    /// By cluster and server; `true`: it is to end.
    ends: Vec<Vec<watch::Sender<bool>>>,
}

fn lock(cluster: &Mutex<Cluster>) -> MutexGuard<'_, Cluster> {
    cluster.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}

impl Mocks {
    /// Starts so many clusters of so many servers; the first of each is the primary, and the others follow
    /// it and acknowledge its commits.
    pub fn start(clusters: usize, servers: usize) -> Self {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .expect("a runtime");
        let mut mocks = Self { runtime: None, clusters: Vec::new(), ends: Vec::new() };
        for number in 0..clusters {
            let bind = || runtime.block_on(TcpListener::bind((Ipv4Addr::LOCALHOST, 0)));
            let listeners: Vec<_> = (0..servers).map(|_| bind().expect("a port")).collect();
            let port = |listener: &TcpListener| listener.local_addr().expect("an address").port();
            let ports: Vec<u16> = listeners.iter().map(port).collect();
            let cluster = Arc::new(Mutex::new(Cluster::of(number, &ports)));
            let mut ends = Vec::new();
            for (at, listener) in listeners.into_iter().enumerate() {
                let (end, ended) = watch::channel(false);
                runtime.spawn(serve(cluster.clone(), at, listener, ended));
                ends.push(end);
            }
            mocks.clusters.push(cluster);
            mocks.ends.push(ends);
        }
        mocks.runtime = Some(runtime);
        mocks
    }

    pub fn ports(&self, cluster: usize) -> Vec<u16> {
        lock(&self.clusters[cluster]).servers.iter().map(|server| server.port).collect()
    }

    /// The process of a server dies: its port refuses, its connections are reset.
    pub fn kill(&self, cluster: usize, server: usize) {
        lock(&self.clusters[cluster]).servers[server].died = Some(Instant::now());
        self.ends[cluster][server].send_replace(true);
    }

    /// A server stops answering. Its connections stay open, also those of its replicas.
    #[allow(dead_code, reason = "only the density benchmark calls it")]
    pub fn silence(&self, cluster: usize, server: usize) {
        let server = &mut lock(&self.clusters[cluster]).servers[server];
        (server.died, server.is_silent) = (Some(Instant::now()), true);
    }

    /// The connections that all servers have accepted so far.
    #[allow(dead_code, reason = "only the density benchmark calls it")]
    pub fn connections(&self) -> u64 {
        let count = |cluster: &Arc<Mutex<Cluster>>| -> u64 {
            lock(cluster).servers.iter().map(|server| u64::from(server.connections)).sum()
        };
        self.clusters.iter().map(count).sum()
    }

    /// The longest that a manager left the first server of a cluster without a ping since this was asked last.
    pub fn take_unpinged(&self, cluster: usize) -> Duration {
        std::mem::take(&mut lock(&self.clusters[cluster]).servers[0].unpinged)
    }

    /// From now on, applications write to every primary.
    pub fn start_writes(&self) {
        self.clusters.iter().for_each(|cluster| lock(cluster).is_busy = true);
    }

    /// The time from the death of the first server until another one was made writable.
    pub fn outage(&self, cluster: usize) -> Option<Duration> {
        let cluster = lock(&self.clusters[cluster]);
        let opened = cluster.servers[1..].iter().find_map(|server| server.opened)?;
        Some(opened.duration_since(cluster.servers[0].died?))
    }

    /// The servers that run and take writes.
    pub fn writable(&self, cluster: usize) -> Vec<usize> {
        let cluster = lock(&self.clusters[cluster]);
        let servers = cluster.servers.iter().enumerate();
        let open = servers.filter(|(_, server)| server.died.is_none() && !server.is("read_only"));
        open.map(|(at, _)| at).collect()
    }
}

impl Drop for Mocks {
    fn drop(&mut self) {
        self.runtime.take().into_iter().for_each(Runtime::shutdown_background);
    }
}

async fn serve(
    cluster: Arc<Mutex<Cluster>>,
    at: usize,
    listener: TcpListener,
    mut ended: watch::Receiver<bool>,
) {
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            _ = ended.wait_for(|ended| *ended) => return,
        };
        let Ok((stream, _)) = accepted else {
            // The process has no file descriptor left. A loop without a pause would hold up all other servers.
            tokio::time::sleep(Duration::from_millis(100)).await;
            continue;
        };
        let (cluster, mut ended) = (cluster.clone(), ended.clone());
        tokio::spawn(async move {
            let id = {
                let server = &mut lock(&cluster).servers[at];
                server.connections += 1;
                server.connections
            };
            tokio::select! {
                // Whoever hangs up has said all there is to say.
                _ = talk(&cluster, at, id, stream) => {}
                _ = ended.wait_for(|ended| *ended) => {}
            }
            lock(&cluster).servers[at].locks.retain(|_, holder| *holder != id);
        });
    }
}

async fn talk(
    cluster: &Mutex<Cluster>,
    at: usize,
    id: u32,
    stream: TcpStream,
) -> std::io::Result<()> {
    stream.set_nodelay(true)?;
    let mut stream = BufReader::with_capacity(512, stream);
    let is_silent = || lock(cluster).servers[at].is_silent;
    if !is_silent() {
        packet::greet(&mut stream, id, FIXED[0].1).await?;
    }
    while let Some(request) = packet::request(&mut stream).await? {
        if is_silent() {
            continue;
        }
        let replies = {
            let mut cluster = lock(cluster);
            cluster.flow();
            let replies = match request {
                Request::Query(sql) => cluster.answer_all(at, id, &sql),
                Request::Ping => {
                    cluster.servers[at].note_ping(id);
                    vec![Reply::Ok]
                }
            };
            if cluster.servers[at].killed.contains(&id) {
                return Ok(());
            }
            replies
        };
        stream.write_all(&packet::encode(&replies)).await?;
    }
    Ok(())
}

impl Server {
    fn new(cluster: usize, number: usize, port: u16) -> Self {
        let read_only = if number == 0 { "0" } else { "1" };
        let variables = [
            ("server_id", (number + 1).to_string()),
            ("read_only", read_only.into()),
            ("super_read_only", read_only.into()),
            ("offline_mode", "0".into()),
            ("rpl_semi_sync_source_enabled", u8::from(number == 0).to_string()),
            ("rpl_semi_sync_source_wait_for_replica_count", "1".into()),
            ("rpl_semi_sync_source_wait_point", "AFTER_SYNC".into()),
            ("rpl_semi_sync_source_wait_no_replica", "1".into()),
            ("rpl_semi_sync_replica_enabled", u8::from(number > 0).to_string()),
        ];
        Self {
            port,
            uuid: format!("{cluster:08x}-0000-0000-0000-{number:012x}"),
            variables: variables.into_iter().map(|(name, value)| (name.into(), value)).collect(),
            link: None,
            executed: BTreeMap::new(),
            locks: BTreeMap::new(),
            connections: 0,
            killed: Vec::new(),
            // Old enough to be no server that has just been restarted.
            began: Instant::now(),
            died: None,
            is_silent: false,
            pinged: BTreeMap::new(),
            unpinged: Duration::ZERO,
            opened: None,
        }
    }

    fn is(&self, variable: &str) -> bool {
        self.variables.get(variable).is_some_and(|value| is_on(value))
    }

    fn set(&mut self, name: &str, value: &str) {
        let value = if is_on(value) { "1" } else { value };
        let value = if value.eq_ignore_ascii_case("OFF") { "0" } else { value };
        self.variables.insert(name.to_owned(), value.trim_matches('\'').to_owned());
        if (name, value) == ("read_only", "0") {
            self.opened = Some(Instant::now());
        }
        // One takes the other along, as in the real ones.
        match (name, value) {
            ("super_read_only", "1") => self.variables.insert("read_only".into(), "1".into()),
            ("read_only", "0") => self.variables.insert("super_read_only".into(), "0".into()),
            (_, _) => None,
        };
    }

    fn gtids(&self) -> String {
        let sets = self.executed.iter().map(|(origin, last)| format!("{origin}:1-{last}"));
        sets.collect::<Vec<_>>().join(",")
    }

    fn variable(&self, name: &str) -> Option<String> {
        match name {
            "server_uuid" => Some(self.uuid.clone()),
            "global.gtid_executed" => Some(self.gtids()),
            _ => {
                let fixed = FIXED.iter().find(|(fixed, _)| *fixed == name);
                let fixed = fixed.map(|(_, value)| (*value).to_owned());
                self.variables.get(name).cloned().or(fixed)
            }
        }
    }

    fn note_ping(&mut self, id: u32) {
        let now = Instant::now();
        let before = self.pinged.insert(id, now).unwrap_or(now);
        self.unpinged = self.unpinged.max(now - before);
    }

    fn commit(&mut self) {
        *self.executed.entry(self.uuid.clone()).or_default() += 1;
    }
}

impl Cluster {
    fn of(number: usize, ports: &[u16]) -> Self {
        let numbered = ports.iter().enumerate();
        let mut servers: Vec<_> =
            numbered.map(|(at, port)| Server::new(number, at, *port)).collect();
        servers[0].commit();
        for (at, server) in servers.iter_mut().enumerate().skip(1) {
            let link = [
                ("SOURCE_HOST", "127.0.0.1"),
                ("SOURCE_PORT", &ports[0].to_string()),
                ("SOURCE_USER", &account(at)),
                ("SOURCE_HEARTBEAT_PERIOD", "0.5"),
                ("SOURCE_CONNECT_RETRY", "1"),
                ("GET_SOURCE_PUBLIC_KEY", "1"),
            ];
            let clauses = link.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
            let since = Instant::now();
            server.link = Some(Link { clauses, receives: true, applies: true, since });
        }
        Self { servers, is_busy: false }
    }

    /// The server that this one reads from, if it runs.
    fn source(&self, link: &Link) -> Option<&Server> {
        let mut found = self.servers.iter().filter(|server| server.port == link.port());
        found.next().filter(|server| server.died.is_none())
    }

    /// What a source has its replicas have, as soon as somebody looks.
    fn flow(&mut self) {
        let is_writable = |server: &&mut Server| server.died.is_none() && !server.is("read_only");
        if self.is_busy {
            self.servers.iter_mut().filter(is_writable).for_each(Server::commit);
        }
        let mut has_moved = true;
        while std::mem::take(&mut has_moved) {
            for at in 0..self.servers.len() {
                let link = self.servers[at].link.as_ref();
                let link = link.filter(|link| link.receives && link.applies);
                let Some(source) = link.and_then(|link| self.source(link)) else { continue };
                let has = &self.servers[at].executed;
                let is_new = |(origin, last): &(&String, &u64)| has.get(*origin) < Some(last);
                let new = source.executed.iter().filter(is_new);
                let new: Vec<_> = new.map(|(origin, last)| (origin.clone(), *last)).collect();
                has_moved |= !new.is_empty();
                self.servers[at].executed.extend(new);
            }
        }
    }

    fn replicas(&self, port: u16) -> impl Iterator<Item = &Server> {
        self.servers.iter().filter(move |server| {
            let link = server.link.as_ref().filter(|link| link.receives && link.port() == port);
            server.died.is_none() && link.is_some()
        })
    }

    /// Answers the statements of one query, up to the first error.
    fn answer_all(&mut self, at: usize, id: u32, sql: &str) -> Vec<Reply> {
        let mut replies = Vec::new();
        for statement in sql.split("; ") {
            replies.push(self.answer(at, id, statement.trim()));
            if matches!(replies.last(), Some(Reply::Error { .. })) {
                break;
            }
        }
        replies
    }

    /// One statement of a connection.
    fn answer(&mut self, at: usize, id: u32, sql: &str) -> Reply {
        let starts = |prefix: &str| sql.starts_with(prefix);
        if starts("SHOW REPLICA STATUS") {
            self.replica_status(at)
        } else if starts("SELECT c.CHANNEL_NAME") {
            self.link(at)
        } else if starts("SELECT UNIX_TIMESTAMP() AS Value")
            || starts("SHOW GLOBAL STATUS LIKE 'Uptime'")
        {
            rows(&["Value"], vec![vec![Some("1000".into())]])
        } else if starts("SHOW GLOBAL STATUS") {
            self.status(at)
        } else if starts("SELECT USER AS account, SUM(COMMAND") {
            let replicas = self.replicas(self.servers[at].port).filter_map(|it| it.link.as_ref());
            let dumps = replicas.map(|link| (link.clause("SOURCE_USER"), "1"));
            let all = dumps.chain([("conclave", "0")]);
            let row =
                |(account, dumps): (&str, &str)| vec![Some(account.into()), Some(dumps.into())];
            rows(&["account", "dumps"], all.map(row).collect())
        } else if starts("SELECT User AS account FROM mysql.user")
            || starts("SELECT DISTINCT p.USER")
        {
            rows(&["account"], Vec::new())
        } else if starts("SELECT i.VARIABLE_NAME") {
            let of =
                |name: &str| vec![Some(name.into()), Some("EXPLICIT".into()), Some("ON".into())];
            let all = ["read_only", "super_read_only", "skip_replica_start"].map(of);
            rows(&["name", "origin", "persisted"], all.into())
        } else if starts("SHOW GLOBAL VARIABLES WHERE Variable_name IN ('binlog_format'") {
            rows(
                &["Variable_name", "Value"],
                vec![vec![Some("binlog_format".into()), Some("ROW".into())]],
            )
        } else if starts("SELECT NETWORK_INTERFACE")
            || starts("SELECT STATE FROM performance_schema.clone_status")
            || starts("SELECT DISTINCT plugin")
            || starts("WITH RECURSIVE")
        {
            rows(&["none"], Vec::new())
        } else if starts("SHOW REPLICAS") {
            Reply::error(1227, "Access denied")
        } else if starts("SHOW GRANTS") {
            let grant = "GRANT ALL PRIVILEGES ON *.* TO `conclave`@`%` WITH GRANT OPTION";
            rows(&["Grants"], vec![vec![Some(grant.into())]])
        } else if starts("SELECT SUBSTRING(TABLE_NAME") {
            rows(&["generation", "holder"], Vec::new())
        } else if starts("SHOW BINARY LOG STATUS") {
            rows(&["Binlog_Do_DB", "Binlog_Ignore_DB"], vec![vec![None, None]])
        } else if starts("SELECT @@datadir") {
            let columns = ["datadir", "relay_log", "relay_index", "purges", "workers", "in_order"];
            let values = ["/data/", "relay", "/data/relay.index", "1", "4", "1"];
            rows(&columns, vec![values.map(|it| Some(it.into())).into()])
        } else if starts("SELECT IF(USER IN ('system user'") {
            let read_only = if self.servers[at].is("read_only") { "1" } else { "0" };
            let values = ["", "", "0", "1", "9", "1", read_only, "151"].map(|it| Some(it.into()));
            let columns =
                ["User", "State", "Time", "Id", "sessions", "is_instrumented", "read_only", "most"];
            rows(&columns, vec![values.into()])
        } else if EMPTY_AUDITS.into_iter().any(starts) {
            rows(&["none"], Vec::new())
        } else if starts("SELECT @@GLOBAL.event_scheduler") {
            rows(&["scheduler"], vec![vec![Some("ON".into())]])
        } else if starts("SELECT @@") {
            self.variables(at, sql)
        } else if sql.contains("conclave.no_such_table") {
            Reply::error(1049, "Unknown database")
        } else if starts("SELECT 1") {
            self.servers[at].note_ping(id);
            rows(&["1"], vec![vec![Some("1".into())]])
        } else {
            self.servers[at].act(id, sql)
        }
    }

    fn variables(&self, at: usize, sql: &str) -> Reply {
        let mut columns = Vec::new();
        let mut values = Vec::new();
        for part in sql.trim_start_matches("SELECT ").split(", ") {
            let (name, alias) = part.trim().split_once(" AS ").unwrap_or((part, part));
            let name = name.trim_start_matches("@@");
            let Some(value) = self.servers[at].variable(name) else {
                return Reply::error(1193, &format!("Unknown system variable '{name}'"));
            };
            columns.push(alias);
            values.push(Some(value));
        }
        rows(&columns, vec![values])
    }

    fn status(&self, at: usize) -> Reply {
        let server = &self.servers[at];
        let acknowledges = |server: &&Server| server.is("rpl_semi_sync_replica_enabled");
        let clients = self.replicas(server.port).filter(acknowledges).count();
        let link = server.link.as_ref().filter(|link| link.receives);
        let is_heard = link.is_some_and(|link| self.source(link).is_some());
        let is_active = is_heard && acknowledges(&server);
        let uptime = 90_000 + server.began.elapsed().as_secs();
        let all = [
            ("Uptime", uptime.to_string()),
            ("Rpl_semi_sync_source_clients", clients.to_string()),
            ("Rpl_semi_sync_source_wait_sessions", "0".into()),
            ("Rpl_semi_sync_replica_status", if is_active { "ON".into() } else { "OFF".into() }),
        ];
        let all = all.map(|(name, value)| vec![Some(name.to_owned()), Some(value)]);
        rows(&["Variable_name", "Value"], all.into())
    }

    fn link(&self, at: usize) -> Reply {
        let link = self.servers[at].link.as_ref();
        let row = |link: &Link| {
            let source = self.servers.iter().find(|server| server.port == link.port());
            let heard_until = source.and_then(|server| server.died).unwrap_or_else(Instant::now);
            let heard = heard_until.saturating_duration_since(link.since).as_secs_f64();
            let is_tls = if link.clause("SOURCE_SSL") == "1" { "YES" } else { "NO" };
            let flag = |name| if link.clause(name) == "1" { "YES" } else { "NO" };
            let number = |name, usual: &str| match link.clause(name) {
                "" => usual.to_owned(),
                found => found.to_owned(),
            };
            [
                ("channel", String::new()),
                ("host", link.clause("SOURCE_HOST").to_owned()),
                ("tls", is_tls.into()),
                ("tls_verify", flag("SOURCE_SSL_VERIFY_SERVER_CERT").into()),
                ("tls_ca", link.clause("SOURCE_SSL_CA").to_owned()),
                ("SSL_CAPATH", link.clause("SOURCE_SSL_CAPATH").to_owned()),
                ("SSL_CERT", link.clause("SOURCE_SSL_CERT").to_owned()),
                ("SSL_KEY", link.clause("SOURCE_SSL_KEY").to_owned()),
                ("SSL_CIPHER", link.clause("SOURCE_SSL_CIPHER").to_owned()),
                ("SSL_CRL", link.clause("SOURCE_SSL_CRL").to_owned()),
                ("SSL_CRLPATH", link.clause("SOURCE_SSL_CRLPATH").to_owned()),
                ("TLS_VERSION", link.clause("SOURCE_TLS_VERSION").to_owned()),
                ("PUBLIC_KEY_PATH", link.clause("SOURCE_PUBLIC_KEY_PATH").to_owned()),
                ("TLS_CIPHERSUITES", link.clause("SOURCE_TLS_CIPHERSUITES").to_owned()),
                ("get_public_key", flag("GET_SOURCE_PUBLIC_KEY").into()),
                ("connect_retry", number("SOURCE_CONNECT_RETRY", "60")),
                ("retry_count", number("SOURCE_RETRY_COUNT", "10")),
                ("heartbeat", format!("{:.3}", link.heartbeat())),
                ("heartbeats", format!("{}", (heard / link.heartbeat()) as u64)),
            ]
        };
        packet::table(link.map(row))
    }

    fn replica_status(&self, at: usize) -> Reply {
        let server = &self.servers[at];
        let row = |link: &Link| {
            let source = self.servers.iter().find(|server| server.port == link.port());
            let receives = match (link.receives, self.source(link)) {
                (true, Some(_)) => "Yes",
                (true, None) if source.is_some_and(|it| it.is_silent) => "Yes",
                (true, None) => "Connecting",
                (false, _) => "No",
            };
            let is_level = link.applies && receives == "Yes";
            let applies = if link.applies { "Yes" } else { "No" };
            [
                ("Channel_Name", Some(String::new())),
                ("Source_User", Some(link.clause("SOURCE_USER").into())),
                ("Source_Host", Some(link.clause("SOURCE_HOST").into())),
                ("Source_Port", Some(link.port().to_string())),
                ("Source_UUID", Some(source.map(|it| it.uuid.clone()).unwrap_or_default())),
                ("Replica_IO_Running", Some(receives.into())),
                ("Replica_SQL_Running", Some(applies.into())),
                ("Last_IO_Errno", Some("0".into())),
                ("Last_IO_Error", Some(String::new())),
                ("Last_SQL_Errno", Some("0".into())),
                ("Last_SQL_Error", Some(String::new())),
                ("Retrieved_Gtid_Set", Some(server.gtids())),
                ("Source_Log_File", Some("binlog.000001".into())),
                ("Read_Source_Log_Pos", Some("4".into())),
                ("Relay_Source_Log_File", Some("binlog.000001".into())),
                ("Exec_Source_Log_Pos", Some("4".into())),
                ("SQL_Delay", Some("0".into())),
                ("Seconds_Behind_Source", is_level.then(|| "0".into())),
                ("Auto_Position", Some("1".into())),
                ("Replicate_Do_DB", None),
                ("Replicate_Ignore_DB", None),
                ("Replicate_Do_Table", None),
                ("Replicate_Ignore_Table", None),
                ("Replicate_Wild_Do_Table", None),
                ("Replicate_Wild_Ignore_Table", None),
                ("Replicate_Ignore_Server_Ids", None),
                ("Replicate_Rewrite_DB", None),
            ]
        };
        packet::table_of(server.link.as_ref().map(row))
    }
}

impl Server {
    /// What changes a server, or its locks.
    fn act(&mut self, id: u32, sql: &str) -> Reply {
        let starts = |prefix: &str| sql.starts_with(prefix);
        let held = |text: String| rows(&["held"], vec![vec![Some(text)]]);
        if starts("SET SESSION") || starts("SET NAMES") || starts("CREATE ") || starts("DO ") {
        } else if sql.ends_with(" = 'rehearsal'") {
            return Reply::error(1231, "Variable can't be set to the value of 'rehearsal'");
        } else if sql.ends_with("FOR CHANNEL 'conclave_rehearsal'") {
            return Reply::error(3074, "Replica channel 'conclave_rehearsal' does not exist");
        } else if let Some(list) = sql.strip_prefix("SET GLOBAL ") {
            for part in list.split(", GLOBAL ") {
                let Some((name, value)) = part.split_once(" = ") else { return Reply::syntax(sql) };
                self.set(name.trim(), number(value.trim()));
            }
        } else if starts("SELECT IF(GET_LOCK(") {
            let wanted = names(sql, "GET_LOCK(");
            let is_free = |name: &String| self.locks.get(name).is_none_or(|holder| *holder == id);
            if !wanted.iter().all(is_free) {
                return held("0".into());
            }
            let ones = "1".repeat(wanted.len());
            self.locks.extend(wanted.into_iter().map(|name| (name, id)));
            return held(ones);
        } else if starts("SELECT IS_USED_LOCK(") {
            let asked = names(sql, "IS_USED_LOCK(");
            let aliases = sql.split(" AS ").skip(1);
            let aliases: Vec<&str> =
                aliases.map(|rest| rest.split([',', ' ']).next().unwrap_or_default()).collect();
            let holders = asked.iter().map(|name| self.locks.get(name).map(u32::to_string));
            return rows(&aliases, vec![holders.collect()]);
        } else if starts("SELECT CASE WHEN IS_USED_LOCK(") {
            return rows(&["holder"], vec![vec![Some(String::new())]]);
        } else if starts("SELECT RELEASE_ALL_LOCKS()") {
            self.locks.retain(|_, holder| *holder != id);
            return held("1".into());
        } else if let Some(other) = sql.strip_prefix("KILL ") {
            let Ok(other) = other.parse() else { return Reply::syntax(sql) };
            self.killed.push(other);
            self.locks.retain(|_, holder| *holder != other);
        } else if starts("REPLACE INTO conclave.marker") {
            if self.is("read_only") {
                return Reply::error(1290, "The server is running with the --read-only option");
            }
            self.commit();
        } else if starts("SELECT ") && sql.contains("FROM mysql.") {
            return Reply::error(1142, "SELECT command denied");
        } else if starts("SELECT ") {
            // The other audits find nothing.
            return rows(&["none"], Vec::new());
        } else {
            return self.replicate(sql);
        }
        Reply::Ok
    }

    fn replicate(&mut self, sql: &str) -> Reply {
        let sql = sql.strip_suffix(" FOR CHANNEL ''").unwrap_or(sql);
        if let Some(list) = sql.strip_prefix("CHANGE REPLICATION SOURCE TO ") {
            let applies = self.link.as_ref().is_some_and(|link| link.applies);
            let old = self.link.take().map(|link| link.clauses).unwrap_or_default();
            let kept = old.into_iter().filter(|(name, _)| name != "SOURCE_HEARTBEAT_PERIOD");
            let clauses = kept.chain(clauses(list)).collect();
            let since = Instant::now();
            self.link = Some(Link { clauses, receives: false, applies, since });
            return Reply::Ok;
        }
        if sql == "RESET REPLICA ALL" {
            self.link = None;
            return Reply::Ok;
        }
        let (is_start, rest) =
            match (sql.strip_prefix("START REPLICA"), sql.strip_prefix("STOP REPLICA")) {
                (Some(rest), _) => (true, rest),
                (_, Some(rest)) => (false, rest),
                (None, None) => return Reply::syntax(sql),
            };
        let Some(link) = &mut self.link else {
            return Reply::error(1200, "The server is not configured as replica");
        };
        match rest {
            "" => (link.receives, link.applies) = (is_start, is_start),
            " IO_THREAD" => link.receives = is_start,
            " SQL_THREAD" => link.applies = is_start,
            _ => return Reply::syntax(sql),
        }
        Reply::Ok
    }
}
