//! A mail server for tests: real sockets, TLS, a password, and what goes wrong with such servers.

use std::{
    io::{self, Read, Write},
    net::{SocketAddr, TcpListener, TcpStream},
    path::Path,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicU32, Ordering},
    },
    thread::{self, JoinHandle},
    time::Duration,
};

use rustls::{
    ServerConfig, ServerConnection, StreamOwned,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
};

/// How long a client may be silent.
const PATIENCE: Duration = Duration::from_secs(20);

/// How the server behaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Manner {
    /// It offers STARTTLS and takes what comes.
    Takes,
    /// TLS from the first byte on.
    Wrapped,
    /// It wants nobody's mail.
    Refuses,
    /// It takes mail from the second connection on.
    Busy,
    /// It accepts connections and says nothing.
    Silent,
}

/// A mail that was taken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mail {
    /// It came through TLS.
    pub is_secure: bool,
    /// What was said behind `AUTH PLAIN`; empty: nothing.
    pub login: String,
    /// Who gets it.
    pub to: Vec<String>,
    /// Head and body, as they came.
    pub text: String,
}

/// The server. It ends when this is dropped.
#[derive(Debug)]
pub struct Smtp {
    address: SocketAddr,
    taken: Arc<Mutex<Vec<Mail>>>,
    is_over: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

struct Desk {
    manner: Manner,
    tls: Arc<ServerConfig>,
    taken: Arc<Mutex<Vec<Mail>>>,
    callers: AtomicU32,
}

impl Smtp {
    /// Serves whoever connects, with a certificate and its key in PEM files.
    ///
    /// # Panics
    /// The files hold no such things.
    pub fn serve(listener: TcpListener, (cert, key): (&Path, &Path), manner: Manner) -> Smtp {
        let cert = CertificateDer::from_pem_file(cert).expect("a certificate");
        let key = PrivateKeyDer::from_pem_file(key).expect("a key");
        let tls = tls_server();
        let tls = Arc::new(tls.with_single_cert(vec![cert], key).expect("they belong together"));
        let address = listener.local_addr().expect("an address");
        listener.set_nonblocking(true).expect("a socket of our own");
        let taken = Arc::<Mutex<Vec<Mail>>>::default();
        let is_over = Arc::<AtomicBool>::default();
        let desk = Desk { manner, tls, taken: taken.clone(), callers: AtomicU32::new(0) };
        let ended = is_over.clone();
        let thread = thread::spawn(move || {
            let mut ignored = Vec::new();
            while !ended.load(Ordering::Relaxed) {
                match listener.accept() {
                    Ok((stream, _)) if desk.manner == Manner::Silent => ignored.push(stream),
                    // What a client makes of it is the test's affair.
                    Ok((stream, _)) => drop(desk.receive(stream)),
                    Err(_) => thread::sleep(Duration::from_millis(5)),
                }
            }
        });
        Smtp { address, taken, is_over, thread: Some(thread) }
    }

    /// Where it listens.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// What it has taken.
    pub fn taken(&self) -> Vec<Mail> {
        self.taken.lock().expect("no panic while held").clone()
    }
}

impl Drop for Smtp {
    fn drop(&mut self) {
        self.is_over.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            // A panic in there was printed.
            let _ = thread.join();
        }
    }
}

trait Wire: Read + Write {}
impl<T: Read + Write> Wire for T {}

impl Desk {
    fn receive(&self, stream: TcpStream) -> io::Result<()> {
        stream.set_nonblocking(false)?;
        stream.set_read_timeout(Some(PATIENCE))?;
        let is_first = self.callers.fetch_add(1, Ordering::Relaxed) == 0;
        let secure = |stream: TcpStream| {
            let connection = ServerConnection::new(self.tls.clone()).map_err(io::Error::other)?;
            Ok::<_, io::Error>(Box::new(StreamOwned::new(connection, stream)) as Box<dyn Wire>)
        };
        let mut is_secure = self.manner == Manner::Wrapped;
        let plain = stream.try_clone()?;
        let mut wire: Box<dyn Wire> = if is_secure { secure(stream)? } else { Box::new(stream) };
        let (mut login, mut to) = (String::new(), Vec::new());
        say(&mut wire, "220 mail.example ready")?;
        loop {
            let line = hear(&mut wire)?;
            let (word, rest) = line.split_once(' ').unwrap_or((&line, ""));
            let answer = match word.to_ascii_uppercase().as_str() {
                "EHLO" if is_secure => "250-mail.example\r\n250 AUTH PLAIN",
                "EHLO" => "250-mail.example\r\n250-STARTTLS\r\n250 AUTH PLAIN",
                "STARTTLS" => {
                    say(&mut wire, "220 go on")?;
                    wire = secure(plain.try_clone()?)?;
                    is_secure = true;
                    continue;
                }
                "AUTH" => {
                    login = rest.strip_prefix("PLAIN ").unwrap_or(rest).to_owned();
                    "235 welcome"
                }
                "MAIL" if self.manner == Manner::Busy && is_first => "451 come again later",
                "MAIL" | "NOOP" | "RSET" => "250 well",
                "RCPT" if self.manner == Manner::Refuses => "550 nobody of that name here",
                "RCPT" => {
                    to.push(rest.trim_start_matches("TO:<").trim_end_matches('>').to_owned());
                    "250 well"
                }
                "DATA" => {
                    say(&mut wire, "354 end with a dot")?;
                    let mut text = String::new();
                    loop {
                        match hear(&mut wire)?.as_str() {
                            "." => break,
                            line => {
                                text += line.strip_prefix('.').unwrap_or(line);
                                text.push('\n');
                            }
                        }
                    }
                    let (login, to) = (login.clone(), std::mem::take(&mut to));
                    let mail = Mail { is_secure, login, to, text };
                    self.taken.lock().expect("no panic while held").push(mail);
                    "250 queued as 17"
                }
                "QUIT" => return say(&mut wire, "221 bye"),
                _ => "500 what",
            };
            say(&mut wire, answer)?;
        }
    }
}

fn say(wire: &mut Box<dyn Wire>, line: &str) -> io::Result<()> {
    wire.write_all(format!("{line}\r\n").as_bytes())?;
    wire.flush()
}

/// One line, byte by byte: what follows `STARTTLS` belongs to TLS.
fn hear(wire: &mut Box<dyn Wire>) -> io::Result<String> {
    let mut line = Vec::new();
    let mut byte = [0];
    while !line.ends_with(b"\r\n") {
        wire.read_exact(&mut byte)?;
        line.push(byte[0]);
    }
    Ok(String::from_utf8_lossy(&line[..line.len() - 2]).into_owned())
}

/// The beginning of a mock server's TLS settings. The mock's clients in this process get the same cryptography.
#[expect(
    deprecated,
    reason = "rustls prefers a provider with post-quantum algorithms, which would need CMake"
)]
pub(crate) fn tls_server() -> rustls::ConfigBuilder<ServerConfig, rustls::server::WantsServerCert> {
    rustls::crypto::ring::default_provider().install_default().ok();
    ServerConfig::builder().with_no_client_auth()
}
