//! A stand-in for ProxySQL's admin interface, because neither Debian nor conda-forge has ProxySQL. Like ProxySQL, it
//! speaks MySQL's protocol, runs one statement at a time in a real SQLite, and copies tables on `LOAD` and `SAVE`. It
//! carries no client traffic.
//!
//! **Source:** ProxySQL 2.7, `lib/ProxySQL_Admin.cpp` for the tables and `src/proxy_tls.cpp` for the certificates.

use std::{
    io::{self, BufRead, BufReader, Read, Write},
    net::{Ipv4Addr, TcpStream},
    path::{Path, PathBuf},
    process::{Child, ChildStdout, Command, Stdio},
    sync::{Arc, Mutex},
};

use rustls::{
    ServerConfig, ServerConnection, StreamOwned,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
};
use sha1::{Digest, Sha1};

use super::{
    Publisher, SECRET, openssl,
    serve::{Gate, Port},
    site,
};
use crate::{Lab, Result, error::Context};

const COLUMNS: &str = "(hostgroup_id INT NOT NULL, hostname TEXT NOT NULL, port INT NOT NULL DEFAULT 3306, \
    gtid_port INT NOT NULL DEFAULT 0 CHECK (gtid_port <> port OR gtid_port = 0), \
    status TEXT NOT NULL DEFAULT 'ONLINE' CHECK (status IN ('ONLINE', 'SHUNNED', 'OFFLINE_SOFT', 'OFFLINE_HARD')), \
    weight INT NOT NULL DEFAULT 1, compression INT NOT NULL DEFAULT 0, max_connections INT NOT NULL DEFAULT 1000, \
    max_replication_lag INT NOT NULL DEFAULT 0, use_ssl INT NOT NULL DEFAULT 0, \
    max_latency_ms INT NOT NULL DEFAULT 0, comment TEXT NOT NULL DEFAULT '', \
    PRIMARY KEY (hostgroup_id, hostname, port))";

const SALT: &[u8; 20] = b"saltsaltsaltsaltsalt";
/// Protocol 4.1, with authentication plugins and TLS.
const CAPABILITIES: [u8; 4] = 0x0008_aa0d_u32.to_le_bytes();
/// The length of the packet with which a client asks for TLS.
const TLS_REQUEST: usize = 32;
const END_OF_ROWS: [u8; 5] = [0xfe, 0, 0, 2, 0];

/// One proxy. Hostgroup 10 is for the writer, and 20 for the readers.
pub struct Proxysql {
    /// `HOST:PORT` of its admin interface.
    pub address: String,
    /// The authority of its certificate; `None`: it has no TLS.
    pub ca_file: Option<PathBuf>,
    port: Port,
    sqlite: Arc<Mutex<Sqlite>>,
}

/// The rows of a statement, and the number of rows that it changed; or its error.
type Answer = std::result::Result<(Vec<Vec<String>>, u8), String>;

struct Sqlite {
    child: Child,
    output: BufReader<ChildStdout>,
    rebuilds: usize,
}

impl Sqlite {
    fn run(&mut self, sql: &str) -> io::Result<Answer> {
        self.rebuilds += usize::from(sql.contains("runtime_mysql_"));
        let copy = |table: &str, which: &str| {
            format!(
                "DELETE FROM {table}; INSERT INTO {table} SELECT * FROM main.mysql_servers {which}"
            )
        };
        let sql = match sql {
            "LOAD MYSQL SERVERS TO RUNTIME" => {
                copy("runtime_mysql_servers", "WHERE status <> 'OFFLINE_HARD'")
            }
            "SAVE MYSQL SERVERS TO DISK" => copy("disk.mysql_servers", ""),
            _ => sql.to_owned(),
        };
        let input = self.child.stdin.as_mut().ok_or(io::ErrorKind::BrokenPipe)?;
        input.write_all(format!("{sql};\nSELECT 'changed ' || changes();\n").as_bytes())?;
        let mut lines: Vec<String> = Vec::new();
        for line in self.output.by_ref().lines() {
            let line = line?;
            let Some(changed) = line.strip_prefix("changed ") else {
                lines.push(line);
                continue;
            };
            if let Some(error) = lines.iter().find(|line| line.contains("error near line")) {
                return Ok(Err(error.clone()));
            }
            let rows = lines.iter().map(|line| line.split('|').map(str::to_owned).collect());
            return Ok(Ok((rows.collect(), changed.parse().map_err(io::Error::other)?)));
        }
        Err(io::Error::other("sqlite3 has ended; is it installed?"))
    }
}

impl Drop for Sqlite {
    fn drop(&mut self) {
        // `wait` closes its input, which ends it.
        drop(self.child.wait());
    }
}

impl Proxysql {
    /// # Errors
    /// The port is in use, or there is no shell.
    pub fn start(lab: &Lab, port: u16) -> Result<Self> {
        Self::start_with(lab, port, None)
    }

    /// Demands TLS. Like ProxySQL, it makes an authority and a certificate that share one key, and name no host.
    ///
    /// # Errors
    /// The port is in use, or openssl is not installed.
    pub fn start_with_tls(lab: &Lab, port: u16, authority: &str) -> Result<Self> {
        let (_, dir) = site(lab, &format!("proxysql{port}"))?;
        openssl(
            &dir,
            &format!(
                "req -x509 -newkey rsa:2048 -nodes -keyout key.pem -out ca.pem -subj /CN={authority}"
            ),
        )?;
        openssl(
            &dir,
            "req -x509 -key key.pem -CA ca.pem -CAkey key.pem -out cert.pem -addext \
             basicConstraints=critical,CA:FALSE -subj /CN=ProxySQL_Auto_Generated_Server_Certificate",
        )?;
        Self::start_with(lab, port, Some(&dir))
    }

    fn start_with(lab: &Lab, port: u16, tls_dir: Option<&Path>) -> Result<Self> {
        let (tls, ca_file) = (tls_dir.map(tls), tls_dir.map(|dir| dir.join("ca.pem")));
        let mut command = Command::new("sh");
        command.args(["-c", "exec sqlite3 -init /dev/null -batch 2>&1"]);
        let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut child = child.context(|| "start sqlite3".into())?;
        let output = BufReader::new(child.stdout.take().expect("a pipe"));
        let (host, sqlite) =
            (lab.host("client")?, Arc::new(Mutex::new(Sqlite { child, output, rebuilds: 0 })));
        let (address, shared) = (format!("{}:{port}", host.ip()), sqlite.clone());
        let port = Port::serve(&host, port, move |stream, gate| {
            serve(stream, tls.clone(), gate, &shared)
        })?;
        let proxy = Self { address, ca_file, port, sqlite };
        proxy.sql("ATTACH ':memory:' AS disk");
        for table in ["mysql_servers", "runtime_mysql_servers", "disk.mysql_servers"] {
            proxy.sql(&format!("CREATE TABLE {table} {COLUMNS}"));
        }
        proxy.sql("CREATE TABLE runtime_mysql_replication_hostgroups (writer_hostgroup INT, reader_hostgroup INT)");
        proxy.sql("CREATE TABLE stats_mysql_connection_pool (hostgroup INT, ConnUsed INT)");
        Ok(proxy)
    }

    /// Runs a statement, and returns its rows with spaces between the columns.
    pub fn sql(&self, sql: &str) -> Vec<String> {
        let answer = self.sqlite.lock().expect("no panic while held").run(sql);
        answer.expect("talk to sqlite3").expect(sql).0.iter().map(|row| row.join(" ")).collect()
    }

    /// Counts the statements for which ProxySQL would have locked its connection pool and rebuilt its runtime tables.
    pub fn rebuilds(&self) -> usize {
        self.sqlite.lock().expect("no panic while held").rebuilds
    }

    fn online(&self, hostgroup: u32) -> Vec<String> {
        self.sql(&format!(
            "SELECT hostname FROM runtime_mysql_servers WHERE hostgroup_id = {hostgroup} AND status = 'ONLINE' ORDER BY 1"
        ))
    }
}

impl Publisher for Proxysql {
    fn name(&self) -> String {
        "proxysql".into()
    }

    fn keys(&self) -> String {
        format!(
            "kind = \"proxysql\"\naddresses = [\"{}\"]\nuser = \"conclave\"\nwriter_hostgroup = 10\nreader_hostgroup = 20\nallow_plain_text = {}",
            self.address,
            self.ca_file.is_none()
        )
    }

    fn secret_keys(&self) -> String {
        self.ca_file.iter().map(|path| format!("ca_file = \"{}\"", path.display())).collect()
    }

    fn writers(&self) -> Vec<String> {
        self.online(10)
    }

    fn readers(&self) -> Vec<String> {
        self.online(20)
    }

    fn overwrite(&self, primary: Ipv4Addr) {
        self.sql(&format!(
            "REPLACE INTO mysql_servers (hostgroup_id, hostname) VALUES (10, '{primary}')"
        ));
        self.sql("LOAD MYSQL SERVERS TO RUNTIME");
    }

    fn freeze(&self, is_frozen: bool) {
        self.port.freeze(is_frozen);
    }
}

fn tls(dir: &Path) -> Arc<ServerConfig> {
    let cert = CertificateDer::from_pem_file(dir.join("cert.pem")).expect("a certificate");
    let key = PrivateKeyDer::from_pem_file(dir.join("key.pem")).expect("a key");
    let config = crate::smtp::tls_server().with_single_cert(vec![cert], key);
    Arc::new(config.expect("the key belongs to the certificate"))
}

fn serve(
    mut stream: &TcpStream,
    tls: Option<Arc<ServerConfig>>,
    gate: &Gate,
    sqlite: &Mutex<Sqlite>,
) -> io::Result<()> {
    gate.pass();
    let (low, high) = CAPABILITIES.split_at(2);
    let greeting: [&[u8]; 10] = [
        b"\x0a5.5.30\0\x01\0\0\0",
        &SALT[..8],
        &[0],
        low,
        &[33, 2, 0],
        high,
        &[21],
        &[0; 10],
        &SALT[8..],
        b"\0mysql_native_password\0",
    ];
    send(&mut stream, 0, &[greeting.concat()])?;
    let Some(tls) = tls else { return converse(&mut stream, 2, gate, sqlite) };
    if receive(&mut stream)?.len() != TLS_REQUEST {
        return send(&mut stream, 2, &[error("ProxySQL Error: SSL is required")]);
    }
    let connection = ServerConnection::new(tls).map_err(io::Error::other)?;
    converse(&mut StreamOwned::new(connection, stream), 3, gate, sqlite)
}

/// The login, whose answer has the packet number `number`, and then the statements.
fn converse(
    stream: &mut (impl Read + Write),
    number: u8,
    gate: &Gate,
    sqlite: &Mutex<Sqlite>,
) -> io::Result<()> {
    let (login, proof) = (receive(stream)?, password_proof());
    if !login.windows(proof.len()).any(|part| part == proof) {
        return send(stream, number, &[error("ProxySQL Error: Access denied for user 'conclave'")]);
    }
    send(stream, number, &[ok(0)])?;
    while let [3, sql @ ..] = &receive(stream)?[..] {
        gate.pass();
        let sql = String::from_utf8_lossy(sql);
        let answer = sqlite.lock().expect("no panic while held").run(&sql)?;
        let packets = match answer {
            Err(message) => vec![error(&format!("ProxySQL Admin Error: {message}"))],
            Ok((rows, _)) if sql.starts_with("SELECT") || sql.starts_with("PRAGMA") => {
                result_set(&rows)
            }
            Ok((_, changed)) => vec![ok(changed)],
        };
        send(stream, 1, &packets)?;
    }
    Ok(())
}

/// The answer of `mysql_native_password` to [`SALT`].
fn password_proof() -> Vec<u8> {
    let once = Sha1::digest(SECRET);
    let salted = Sha1::digest([&SALT[..], &Sha1::digest(once)].concat());
    once.iter().zip(salted).map(|(a, b)| a ^ b).collect()
}

fn ok(changed: u8) -> Vec<u8> {
    vec![0, changed, 0, 2, 0, 0, 0]
}

/// Error 1045, which ProxySQL uses for logins and statements alike.
fn error(message: &str) -> Vec<u8> {
    [b"\xff\x15\x04#28000", message.as_bytes()].concat()
}

/// Every column is text, and no value has more than 250 bytes.
fn result_set(rows: &[Vec<String>]) -> Vec<Vec<u8>> {
    let columns = rows.first().map_or(1, Vec::len);
    let column = b"\x03def\0\0\0\x01c\x01c\x0c\x21\0\xff\0\0\0\xfd\0\0\0\0\0".to_vec();
    let row = |row: &Vec<String>| {
        row.iter().flat_map(|it| [it.len() as u8].into_iter().chain(it.bytes())).collect()
    };
    let mut packets = vec![vec![columns as u8]];
    packets.extend(vec![column; columns]);
    packets.push(END_OF_ROWS.into());
    packets.extend(rows.iter().map(row));
    packets.push(END_OF_ROWS.into());
    packets
}

fn send(stream: &mut impl Write, first: u8, packets: &[Vec<u8>]) -> io::Result<()> {
    let framed = packets.iter().zip(first..).flat_map(|(body, number)| {
        [&(body.len() as u32).to_le_bytes()[..3], &[number], body].concat()
    });
    stream.write_all(&Vec::from_iter(framed))
}

fn receive(stream: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut head = [0; 4];
    stream.read_exact(&mut head)?;
    let mut body = vec![0; u32::from_le_bytes([head[0], head[1], head[2], 0]) as usize];
    stream.read_exact(&mut body)?;
    Ok(body)
}
