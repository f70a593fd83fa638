//! A receiver of webhooks that does what the manual asks: it checks the signature, and refuses an older message.

use std::{
    collections::BTreeMap,
    io::{self, BufRead, BufReader, Read, Write},
    net::{Ipv4Addr, TcpStream},
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};

use base64::{Engine, prelude::BASE64_STANDARD};
use hmac::{Hmac, KeyInit, Mac};
use serde_json::Value;
use sha2::Sha256;

use super::{
    Publisher, SECRET,
    serve::{Gate, Port},
};
use crate::{Lab, Result};

const PORT: u16 = 8080;

/// The receiver.
pub struct Webhook {
    ip: Ipv4Addr,
    port: Port,
    state: Arc<State>,
}

#[derive(Default)]
struct State {
    is_library: bool,
    newest: Mutex<Value>,
    alerts: Mutex<Vec<Value>>,
    wrong_signatures: AtomicUsize,
}

impl Webhook {
    /// Takes the secret as the key, and compares the whole header with its own signature.
    ///
    /// # Errors
    /// Its port is in use.
    pub fn start(lab: &Lab) -> Result<Self> {
        Self::start_with(lab, State::default())
    }

    /// Decodes the secret from Base64 and accepts any signature of the header, as the standard's libraries do.
    ///
    /// # Errors
    /// Its port is in use.
    pub fn start_as_library(lab: &Lab) -> Result<Self> {
        Self::start_with(lab, State { is_library: true, ..State::default() })
    }

    fn start_with(lab: &Lab, state: State) -> Result<Self> {
        let (host, state) = (lab.host("client")?, Arc::new(state));
        let shared = state.clone();
        let port = Port::serve(&host, PORT, move |stream, gate| receive(stream, gate, &shared))?;
        Ok(Self { ip: host.ip(), port, state })
    }

    /// Counts the messages that it has refused for their signature.
    pub fn wrong_signatures(&self) -> usize {
        self.state.wrong_signatures.load(Relaxed)
    }

    /// The alerts of all messages with a right signature, also of stale ones.
    pub fn alerts(&self) -> Vec<Value> {
        self.state.alerts.lock().expect("no panic while held").clone()
    }

    /// The newest message that it has accepted.
    pub fn newest(&self) -> MutexGuard<'_, Value> {
        self.state.newest.lock().expect("no panic while held")
    }
}

fn receive(mut stream: &TcpStream, gate: &Gate, state: &State) -> io::Result<()> {
    let mut reader = BufReader::new(stream);
    let mut headers = BTreeMap::new();
    for line in reader.by_ref().lines().skip(1) {
        let line = line?;
        let Some((name, value)) = line.split_once(": ") else { break };
        headers.insert(name.to_lowercase(), value.to_owned());
    }
    let header = |name: &str| headers.get(name).map_or("", String::as_str);
    let mut body = vec![0; header("content-length").parse().map_err(io::Error::other)?];
    reader.read_exact(&mut body)?;
    gate.pass();
    let (key, offered) = match state.is_library {
        true => (
            BASE64_STANDARD.decode(SECRET).map_err(io::Error::other)?,
            header("webhook-signature").split(' ').collect(),
        ),
        false => (SECRET.into(), vec![header("webhook-signature")]),
    };
    let mut mac = Hmac::<Sha256>::new_from_slice(&key).map_err(io::Error::other)?;
    mac.update(format!("{}.{}.", header("webhook-id"), header("webhook-timestamp")).as_bytes());
    mac.update(&body);
    let signature = format!("v1,{}", BASE64_STANDARD.encode(mac.finalize().into_bytes()));
    let message: Value = serde_json::from_slice(&body)?;
    let rank = |message: &Value| ["epoch", "term", "sequence"].map(|key| message[key].as_u64());
    let mut newest = state.newest.lock().expect("no panic while held");
    let alert = message.get("alert").filter(|_| offered.contains(&&*signature));
    state.alerts.lock().expect("no panic while held").extend(alert.cloned());
    let status = if !offered.contains(&&*signature) {
        state.wrong_signatures.fetch_add(1, Relaxed);
        "401 Unauthorized"
    } else if rank(&message) < rank(&newest) {
        "409 Conflict"
    } else {
        *newest = message;
        "200 OK"
    };
    stream.write_all(
        format!("HTTP/1.1 {status}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n").as_bytes(),
    )
}

fn host(server: &Value) -> Option<String> {
    server["host"].as_str().map(str::to_owned)
}

impl Publisher for Webhook {
    fn name(&self) -> String {
        "webhook".into()
    }

    fn keys(&self) -> String {
        format!("kind = \"webhook\"\naddresses = [\"http://{}:{PORT}/mysql\"]", self.ip)
    }

    fn writers(&self) -> Vec<String> {
        Vec::from_iter(host(&self.newest()["primary"]))
    }

    fn readers(&self) -> Vec<String> {
        self.newest()["readers"].as_array().into_iter().flatten().filter_map(host).collect()
    }

    fn overwrite(&self, primary: Ipv4Addr) {
        self.newest()["primary"]["host"] = primary.to_string().into();
    }

    fn freeze(&self, is_frozen: bool) {
        self.port.freeze(is_frozen);
    }
}
