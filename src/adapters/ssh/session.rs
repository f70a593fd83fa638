//! One SSH session: connect, check the host's key, log in, run a script and read what it says.

use std::{
    net::SocketAddr,
    ops::{Deref, DerefMut},
    path::PathBuf,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use conclave_core::{
    model::{Micros, Mono, SshTarget},
    ports::{Clock, PortError, Trouble},
};
use russh::{
    ChannelMsg, Preferred, cipher,
    client::{self, Handle},
    kex,
    keys::{HashAlg, PublicKeyOrCertificate, known_hosts::learn_known_hosts_path},
};

use super::{
    identity::{Identities, KeyCache, Keys, NotIn},
    known_hosts::{self, Known, Verdict},
    shell::quote,
    turnstile::{self, Wait},
    user_config::{self, Destination, LocalUser},
};
use crate::{
    adapters::{names, secrets::Secrets, trouble_of_io},
    clock::SystemClock,
    contain::Unpoisoned,
    input::quoted,
};

/// The first takes least of both ends' time, which counts when gigabytes of a log travel.
const CIPHERS: &[cipher::Name] = &[
    cipher::AES_256_GCM,
    cipher::CHACHA20_POLY1305,
    cipher::AES_256_CTR,
    cipher::AES_192_CTR,
    cipher::AES_128_CTR,
];
/// russh's own list lacks the NIST curves and the large groups, and a strict FIPS policy allows only those. The slow ones come last.
const KEY_EXCHANGES: &[kex::Name] = &[
    kex::MLKEM768X25519_SHA256,
    kex::CURVE25519,
    kex::CURVE25519_PRE_RFC_8731,
    kex::ECDH_SHA2_NISTP256,
    kex::ECDH_SHA2_NISTP384,
    kex::ECDH_SHA2_NISTP521,
    kex::SNTRUP761X25519_SHA512,
    kex::SNTRUP761X25519_SHA512_OPENSSH,
    kex::DH_GEX_SHA256,
    kex::DH_G14_SHA256,
    kex::DH_G16_SHA512,
    kex::DH_G18_SHA512,
    kex::EXTENSION_SUPPORT_AS_CLIENT,
    kex::EXTENSION_SUPPORT_AS_SERVER,
    kex::EXTENSION_OPENSSH_STRICT_KEX_AS_CLIENT,
    kex::EXTENSION_OPENSSH_STRICT_KEX_AS_SERVER,
];
/// What has come for one channel and is not read yet, in messages of up to 32 kB: more than is ever asked for at
/// once, as a channel that is full holds up all others.
const MESSAGES: usize = 4096;
/// Two of these without an answer end a session.
const KEEPALIVE: Duration = Duration::from_secs(2);
/// How much of what a script prints is kept: the end of it.
const OUTPUT_BYTES: usize = 4096;

/// A channel on which one script can be run.
pub(super) type Channel = russh::Channel<client::Msg>;

/// One that is closed when it is dropped: otherwise what runs on it goes on, and sshd counts it (`MaxSessions`).
pub(super) struct Held(Option<Channel>);

impl From<Channel> for Held {
    fn from(channel: Channel) -> Self {
        Self(Some(channel))
    }
}

impl Deref for Held {
    type Target = Channel;

    fn deref(&self) -> &Channel {
        self.0.as_ref().expect("it is held until it is dropped")
    }
}

impl DerefMut for Held {
    fn deref_mut(&mut self) -> &mut Channel {
        self.0.as_mut().expect("it is held until it is dropped")
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        if let (Some(channel), Ok(runtime)) = (self.0.take(), tokio::runtime::Handle::try_current())
        {
            runtime.spawn(async move {
                // Later output is dropped.
                let (_, channel) = channel.split();
                // An error means that the session is closed already.
                drop(channel.close().await);
            });
        }
    }
}

/// How a script ended.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Exit {
    /// `None`: the session broke, or a signal ended it.
    pub(super) status: Option<u32>,
    /// The end of what it printed, errors included.
    pub(super) text: String,
}

/// An open, authenticated session.
pub(super) struct Login {
    handle: Handle<HostKeys>,
    /// The user, host and port after `~/.ssh/config` was applied.
    pub(super) label: String,
    user: String,
    /// The key that the host accepted.
    pub(super) key_file: PathBuf,
    /// Kind and fingerprint of the key that the host has shown.
    pub(super) host_key: String,
    clock: Mutex<HostClock>,
    /// A shell that waits for the next script, and since when.
    standby: Mutex<Option<(Mono, Channel)>>,
    /// It has failed or been slow since its last answered keepalive.
    is_doubted: AtomicBool,
}

/// A shell that has waited for longer is not used: nothing would tell that its host is gone.
const STANDBY_AGE: Micros = Micros(5_000_000);

/// What we log in with.
pub(super) struct KeyRing {
    pub(super) secrets: Arc<Secrets>,
    accept_any_host_key: bool,
    cache: KeyCache,
}

/// `root@10.0.0.1:22`, for sentences. A definition may leave the user to `~/.ssh/config`.
pub(super) fn label(target: &SshTarget) -> String {
    let at = if target.user.is_empty() { "" } else { "@" };
    format!("{}{at}{}:{}", target.user, target.host, target.port)
}

/// What a host's own clock said, and when: its uptime in hundredths of a second.
#[derive(Clone, Copy, Debug)]
struct HostClock {
    read_at: Mono,
    uptime_cs: u64,
}

/// A reading older than this is taken again: clocks drift apart.
const CLOCK_AGE: Micros = Micros(60_000_000);

/// What a host's clock may differ from ours by, in hundredths of a second.
const CLOCK_MARGIN_CS: u64 = 50;

impl Login {
    /// The host's uptime at that moment, in hundredths of a second.
    pub(super) fn uptime_at(&self, moment: Mono) -> u64 {
        let clock = *self.clock.lock().unpoisoned();
        clock.uptime_cs + moment.since(clock.read_at).0 / 10_000 + CLOCK_MARGIN_CS
    }

    /// Reads the host's clock again if that was done a while ago.
    pub(super) async fn keep_time(&self) -> Result<(), PortError> {
        let read_at = self.clock.lock().unpoisoned().read_at;
        if SystemClock.now().since(read_at) > CLOCK_AGE {
            let clock = read_clock(&self.handle, &self.label).await?;
            *self.clock.lock().unpoisoned() = clock;
        }
        Ok(())
    }

    pub(super) fn is_open(&self) -> bool {
        !self.handle.is_closed()
    }

    pub(super) fn doubt(&self) {
        self.is_doubted.store(true, Ordering::Relaxed);
    }

    pub(super) fn is_doubted(&self) -> bool {
        self.is_doubted.load(Ordering::Relaxed)
    }

    /// Returns `true` when the host has answered a keepalive, and `false` when the session has ended.
    pub(super) async fn keepalive(&self) -> bool {
        let has_answered = self.handle.send_ping().await.is_ok() && self.is_open();
        self.is_doubted.store(!has_answered, Ordering::Relaxed);
        has_answered
    }

    /// Begins a command as root. `user` is the definition's, and may be empty.
    pub(super) async fn begin(&self, user: &str, shell: String) -> Result<Channel, PortError> {
        let channel = self.channel().await?;
        self.execute(&channel, user, shell).await.map(|()| channel)
    }

    /// A channel that runs nothing yet.
    pub(super) async fn channel(&self) -> Result<Channel, PortError> {
        self.handle.channel_open_session().await.map_err(|error| self.no_shell(&error))
    }

    /// The second half of [`Self::begin`].
    pub(super) async fn execute(
        &self,
        channel: &Channel,
        user: &str,
        shell: String,
    ) -> Result<(), PortError> {
        let user = if user.is_empty() { &self.user } else { user };
        let command = if user == "root" { shell } else { format!("sudo -n {shell}") };
        channel.exec(false, command).await.map_err(|error| self.no_shell(&error))
    }

    fn no_shell(&self, error: &russh::Error) -> PortError {
        failed(&format!("open a shell on {}", self.label), error)
    }

    /// The shell that stands by, if it has not done so for long.
    pub(super) fn take_standby(&self) -> Option<Channel> {
        let (since, shell) = self.standby.lock().unpoisoned().take()?;
        (SystemClock.now().since(since) < STANDBY_AGE).then_some(shell)
    }

    /// Opens a shell for the next script, unless one waits.
    pub(super) async fn stand_by(&self, user: &str, wait: Wait) -> Result<(), PortError> {
        let shell = match self.take_standby() {
            Some(shell) => shell,
            None => self.begin(user, turnstile::waiting_shell(wait)).await?,
        };
        *self.standby.lock().unpoisoned() = Some((SystemClock.now(), shell));
        Ok(())
    }

    /// Closes a waiting shell that was not used.
    pub(super) async fn stand_down(&self) {
        let is_old =
            |(since, _): &mut (Mono, Channel)| SystemClock.now().since(*since) >= STANDBY_AGE;
        let old = self.standby.lock().unpoisoned().take_if(is_old);
        if let Some((_, shell)) = old {
            // It ends with the session otherwise.
            let _ = shell.close().await;
        }
    }
}

impl KeyRing {
    /// The key that the secrets name.
    pub(super) fn key_file(&self) -> Option<PathBuf> {
        self.secrets.current_ssh().key_file.clone()
    }

    pub(super) fn new(secrets: Arc<Secrets>, accept_any_host_key: bool) -> Arc<Self> {
        Arc::new(Self { secrets, accept_any_host_key, cache: KeyCache::default() })
    }

    /// Connects and logs in. Has no deadline of its own.
    pub(super) async fn log_in(
        self: &Arc<Self>,
        defined: &SshTarget,
        keys: Keys,
    ) -> Result<Login, PortError> {
        let (ring, defined) = (self.clone(), defined.clone());
        let prepared = tokio::task::spawn_blocking(move || ring.prepare(&defined, keys)).await;
        let prepared = prepared.unwrap_or_else(|error| Err(format!("read the SSH key: {error}")));
        let (destination, identities, host_keys) =
            prepared.map_err(|why| PortError::not_done(Trouble::Local, why))?;
        let Destination { target, wants_proxy, .. } = destination;
        let label = label(&target);
        let default =
            Preferred { cipher: CIPHERS.into(), kex: KEY_EXCHANGES.into(), ..Preferred::default() };
        let preferred = match &host_keys.known {
            Some(known) => Preferred { key: known.preferred(&default.key).into(), ..default },
            None => default,
        };
        let mut config = client::Config::default();
        config.nodelay = true;
        config.channel_buffer_size = MESSAGES;
        config.keepalive_interval = Some(KEEPALIVE);
        config.keepalive_max = 2;
        config.preferred = preferred;
        let shown = host_keys.shown.clone();
        let connected = match names::resolve(&target.host).await {
            Ok(found) => {
                let addresses: Vec<SocketAddr> =
                    found.into_iter().map(|it| SocketAddr::new(it, target.port)).collect();
                client::connect(Arc::new(config), addresses.as_slice(), host_keys).await
            }
            Err(why) => Err(russh::Error::from(std::io::Error::other(why)).into()),
        };
        let mut handle = connected.map_err(|error| match error {
            HandshakeError::Ssh(error) if wants_proxy => {
                let what =
                    format!("connect to {label} without its unsupported ProxyJump or ProxyCommand");
                failed(&what, &error)
            }
            HandshakeError::Ssh(error) => failed(&format!("connect to {label}"), &error),
            HandshakeError::Key(why) => PortError::not_done(Trouble::Denied, why),
        })?;
        let offered = identities.offer(&mut handle, &target.user).await;
        let key_file = offered.map_err(|error| match error {
            NotIn::Broken(error) => failed(&format!("log in to {label}"), &error),
            NotIn::Refused(why) => {
                PortError::not_done(Trouble::Denied, format!("log in to {label}: {why}"))
            }
        })?;
        let clock = Mutex::new(read_clock(&handle, &label).await?);
        let host_key = shown.lock().unpoisoned().clone();
        let (user, standby, is_doubted) = (target.user, Mutex::default(), AtomicBool::new(false));
        Ok(Login { handle, label, user, key_file, host_key, clock, standby, is_doubted })
    }

    /// Reads every file that a login needs. It blocks.
    fn prepare(
        &self,
        defined: &SshTarget,
        keys: Keys,
    ) -> Result<(Destination, Identities, HostKeys), String> {
        let (settings, local) = (self.secrets.current_ssh(), LocalUser::of_process());
        let destination = user_config::resolve(defined, &local)?;
        let identities = Identities::gather(
            &settings,
            &destination.identity_files,
            &local,
            (&self.cache, keys),
        )?;
        let (host, port) = (destination.target.host.clone(), destination.target.port);
        let (file, known) = match self.accept_any_host_key || settings.accept_any_host_key {
            true => (String::new(), None),
            false => {
                let (file, text) = known_hosts::load(&settings, &local)?;
                (
                    file,
                    Some(Known::read(&(text + &self.secrets.stored().known_hosts()), &host, port)),
                )
            }
        };
        let (records, shown) = (settings.record_host_keys, Arc::default());
        Ok((destination, identities, HostKeys { host, port, file, known, records, shown }))
    }
}

/// The reading counts from when its answer is here: never later than it is.
async fn read_clock(handle: &Handle<HostKeys>, label: &str) -> Result<HostClock, PortError> {
    let what = format!("read the clock of {label}");
    let opened = handle.channel_open_session().await;
    let mut channel = opened.map_err(|error| failed(&what, &error))?;
    channel.exec(false, "cat /proc/uptime").await.map_err(|error| failed(&what, &error))?;
    let mut said = Vec::new();
    while let Some(message) = channel.wait().await {
        if let ChannelMsg::Data { data } | ChannelMsg::ExtendedData { data, .. } = message {
            said.extend_from_slice(&data);
        }
        if said.contains(&b'\n') {
            break;
        }
    }
    let read_at = SystemClock.now();
    let said = String::from_utf8_lossy(&said);
    let Some(uptime_cs) = hundredths(&said) else {
        let why = format!(
            "{what}: cat /proc/uptime printed {}. The SSH user needs a shell whose start-up files print \
             nothing",
            quoted(said.trim())
        );
        return Err(PortError::not_done(Trouble::Answered, why));
    };
    Ok(HostClock { read_at, uptime_cs })
}

/// The first number of /proc/uptime, seconds with two digits after the point.
fn hundredths(line: &str) -> Option<u64> {
    let (seconds, rest) = line.split_whitespace().next()?.split_once('.')?;
    let digits = rest.parse::<u64>().ok().filter(|_| rest.len() == 2)?;
    seconds.parse::<u64>().ok()?.checked_mul(100)?.checked_add(digits)
}

/// Judges the key that a host shows.
pub(super) struct HostKeys {
    host: String,
    port: u16,
    file: String,
    /// `None`: any key will do.
    known: Option<Known>,
    /// The key of an unknown host is added to the file.
    records: bool,
    /// What was shown: the session outlives its handshake, this value does not.
    shown: Arc<Mutex<String>>,
}

#[derive(Debug)]
pub(super) enum HandshakeError {
    Ssh(russh::Error),
    Key(String),
}

impl From<russh::Error> for HandshakeError {
    fn from(error: russh::Error) -> Self {
        HandshakeError::Ssh(error)
    }
}

impl client::Handler for HostKeys {
    type Error = HandshakeError;

    async fn check_server_key(
        &mut self,
        shown: &PublicKeyOrCertificate,
    ) -> Result<bool, HandshakeError> {
        if let PublicKeyOrCertificate::PublicKey { key, .. } = shown {
            let print = key.fingerprint(HashAlg::Sha256);
            let seen = format!("{} {print}", key.algorithm());
            *self.shown.lock().unpoisoned() = seen;
        }
        let Some(known) = &self.known else { return Ok(true) };
        let (host, port, file) = (&self.host, self.port, &self.file);
        let PublicKeyOrCertificate::PublicKey { key, .. } = shown else {
            let why = format!(
                "host {host} presents a host certificate; only plain host keys are supported"
            );
            return Err(HandshakeError::Key(why));
        };
        let print = key.fingerprint(HashAlg::Sha256);
        let shown = format!("host {host} port {port} presents the {} key {print}", key.algorithm());
        let remedy = format!(
            "Verify the fingerprint on that host with ssh-keygen -lf, then run: ssh-keyscan -p {port} {host} >> {file}"
        );
        match known.judge(key) {
            Verdict::Accepted => Ok(true),
            Verdict::Absent if self.records => {
                learn_known_hosts_path(host, port, key, file).map_err(|error| {
                    HandshakeError::Key(format!(
                        "{shown}, which cannot be added to {file}: {error}"
                    ))
                })?;
                tracing::info!("{shown}, which is now recorded in {file}");
                Ok(true)
            }
            Verdict::Other if self.records => {
                let name = known_hosts::name(host, port);
                let line = quote(&format!("{name} {}", key.to_openssh().unwrap_or_default()));
                let (name, path) = (quote(&name), quote(file));
                Err(HandshakeError::Key(format!(
                    "{shown}, but a different key is recorded for that host. Either the host was reinstalled, \
                     or the connection is intercepted. Verify the fingerprint on that host with ssh-keygen -lf, \
                     then run: ssh-keygen -f {path} -R {name}; echo {line} >> {path}"
                )))
            }
            Verdict::Absent => Err(HandshakeError::Key(format!(
                "{shown}, but {file} has no key for that host. {remedy}"
            ))),
            Verdict::Other => Err(HandshakeError::Key(format!(
                "{shown}, but {file} has a different key for that host. Either the host was reinstalled, or \
                 the connection is intercepted. If it was reinstalled, delete its old key from that file. \
                 {remedy}"
            ))),
            Verdict::Revoked => {
                Err(HandshakeError::Key(format!("{shown}, which {file} marks as revoked")))
            }
        }
    }
}

/// Gives a script to a waiting shell and reads until it has ended and closed its output.
pub(super) async fn execute(mut channel: Channel, script: &str) -> Result<Exit, PortError> {
    let sent = |error: russh::Error| {
        PortError::unknown(trouble(&error), format!("send a command: {error}"))
    };
    channel.data_bytes(script.as_bytes().to_vec()).await.map_err(sent)?;
    channel.eof().await.map_err(sent)?;
    Ok(read_to_end(&mut channel, OUTPUT_BYTES).await)
}

/// Reads until what was run has ended and closed its output; the last `keep` bytes of that.
pub(super) async fn read_to_end(channel: &mut Channel, keep: usize) -> Exit {
    let (mut status, mut output, mut is_over) = (None, Vec::new(), false);
    while !(is_over && status.is_some()) {
        // Either of the end of output and the exit status may come first.
        match channel.wait().await {
            Some(ChannelMsg::Data { data } | ChannelMsg::ExtendedData { data, .. }) => {
                output.extend_from_slice(&data);
                output.drain(..output.len().saturating_sub(keep));
            }
            Some(ChannelMsg::ExitStatus { exit_status }) => status = Some(exit_status),
            Some(ChannelMsg::Eof) => is_over = true,
            Some(ChannelMsg::ExitSignal { .. } | ChannelMsg::Close) | None => break,
            Some(_) => {}
        }
    }
    Exit { status, text: String::from_utf8_lossy(&output).into_owned() }
}

fn trouble(error: &russh::Error) -> Trouble {
    match error {
        russh::Error::IO(error) => trouble_of_io(error.kind()),
        russh::Error::HUP
        | russh::Error::Disconnect
        | russh::Error::SendError
        | russh::Error::Inconsistent => Trouble::Refused,
        russh::Error::ConnectionTimeout
        | russh::Error::KeepaliveTimeout
        | russh::Error::InactivityTimeout => Trouble::Silent,
        russh::Error::NoCommonAlgo { .. }
        | russh::Error::UnknownKey
        | russh::Error::WrongServerSig
        | russh::Error::NoAuthMethod => Trouble::Denied,
        _ => Trouble::Answered,
    }
}

fn failed(wanted: &str, error: &russh::Error) -> PortError {
    PortError::not_done(trouble(error), format!("{wanted}: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn uptime_is_read_to_the_hundredth() {
        assert_eq!(hundredths("12345.67 234.00\n"), Some(1_234_567));
        assert_eq!(hundredths("0.05 0.00\n"), Some(5));
        for odd in ["", "12345", "12.3 1.00", "x.10 1.00", "This account is closed."] {
            assert_eq!(hundredths(odd), None, "{odd:?}");
        }
    }
}
