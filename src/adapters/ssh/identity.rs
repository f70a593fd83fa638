//! The keys that a manager offers to a host: first those in files, then those of ssh-agent.
//!
//! The agent is asked only after the host has refused every file, so a stuck agent delays no login that a file
//! allows.

use std::{
    collections::BTreeMap,
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
    time::Duration,
};

use russh::{
    client::{Handle, Handler},
    keys::{
        HashAlg, PrivateKey, PrivateKeyWithHashAlg, PublicKey,
        agent::{AgentIdentity, client::AgentClient},
        decode_secret_key,
    },
};
use secrecy::ExposeSecret;
use tokio::time::timeout;

use super::user_config::LocalUser;
use crate::{
    adapters::secrets::{SshSecrets, stored::digest},
    contain::Unpoisoned,
    input::{self, Limit},
};

/// The files in `~/.ssh` that are tried if no key is named.
const USUAL: [&str; 3] = ["id_ed25519", "id_ecdsa", "id_rsa"];

/// How long ssh-agent may take to list its keys.
const AGENT_LIMIT: Duration = Duration::from_secs(1);

/// Stands in place of a file name for a key of the agent.
const AGENT: &str = "ssh-agent";

/// The keys that a login offers.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Keys {
    /// Those that the files have now, as after a restart of the manager.
    Present,
    /// Also the last key of a file that has been replaced or removed since the secrets were read.
    AlsoFormer,
}

/// Decoded keys by file, and the settings that they were read with. A passphrase costs a good part of a second.
#[derive(Default)]
pub(super) struct KeyCache(Mutex<Cached>);

#[derive(Default)]
struct Cached {
    settings: Arc<SshSecrets>,
    files: BTreeMap<PathBuf, KeyFile>,
}

#[derive(Default)]
struct KeyFile {
    /// The digest of the file's text at the last reading, and its key. `None`: that reading has failed.
    present: Option<(String, Arc<PrivateKey>)>,
    former: Option<Arc<PrivateKey>>,
}

impl KeyCache {
    /// Reads a file, and decodes it if it has changed. Returns its key, and the one that it had before.
    fn read(
        &self,
        path: &Path,
        settings: &Arc<SshSecrets>,
    ) -> (Result<Arc<PrivateKey>, String>, Option<Arc<PrivateKey>>) {
        let cached = || {
            let mut cached = self.0.lock().unpoisoned();
            // Each reload of the secrets makes new settings.
            if !Arc::ptr_eq(&cached.settings, settings) {
                *cached = Cached { settings: settings.clone(), files: BTreeMap::new() };
            }
            cached
        };
        let found = read_key(path).and_then(|text| {
            let known = cached().files.get(path).and_then(|it| it.present.clone());
            match known.filter(|it| it.0 == digest(&text)) {
                Some(known) => Ok(known),
                None => Ok((digest(&text), Arc::new(decode_key(path, &text, settings)?))),
            }
        });
        let mut cached = cached();
        let file = cached.files.entry(path.to_owned()).or_default();
        let last = std::mem::replace(&mut file.present, found.clone().ok());
        if let Some((_, key)) = last.filter(|last| file.present.as_ref() != Some(last)) {
            file.former = Some(key);
        }
        (found.map(|it| it.1), file.former.clone())
    }
}

/// The keys for one login.
pub(super) struct Identities {
    files: Vec<(PathBuf, Arc<PrivateKey>)>,
    /// The public halves of the files that could not be used. The agent's copies of these are offered first.
    preferred: Vec<PublicKey>,
    /// Why each of those files could not be used, and why the agent could not.
    troubles: Vec<String>,
    agent: Option<PathBuf>,
}

/// Why a login failed.
pub(super) enum NotIn {
    /// The connection broke before the host had judged a key.
    Broken(russh::Error),
    /// The host accepted no key.
    Refused(String),
}

impl Identities {
    /// Reads the key files. It blocks.
    ///
    /// # Errors
    /// There is no usable file and no agent.
    pub(super) fn gather(
        settings: &Arc<SshSecrets>,
        identity_files: &[PathBuf],
        local: &LocalUser,
        (cache, keys): (&KeyCache, Keys),
    ) -> Result<Self, String> {
        let named = settings.key_file.iter().chain(&settings.more_key_files).chain(identity_files);
        let mut paths: Vec<PathBuf> = named.cloned().collect();
        if paths.is_empty() {
            paths.extend(USUAL.iter().map(|name| local.ssh_file(name)).filter(|it| it.exists()));
        }
        let agent = std::env::var_os("SSH_AUTH_SOCK").filter(|it| !it.is_empty()).map(Into::into);
        let mut all =
            Self { files: Vec::new(), preferred: Vec::new(), troubles: Vec::new(), agent };
        let mut formers = Vec::new();
        for path in paths {
            let (present, former) = cache.read(&path, settings);
            formers
                .extend(former.filter(|_| keys == Keys::AlsoFormer).map(|it| (path.clone(), it)));
            match present {
                Ok(key) => all.add(path, key),
                Err(why) => {
                    all.preferred.extend(public_half(&path));
                    all.troubles.push(why);
                }
            }
        }
        formers.into_iter().for_each(|(path, key)| all.add(path, key));
        match (all.files.is_empty() && all.agent.is_none(), all.troubles.is_empty()) {
            (false, _) => Ok(all),
            (true, false) => Err(all.troubles.join("; ")),
            (true, true) => Err(format!(
                "no SSH key was found. Set key_file under [ssh] in this manager's secrets file, create \
                 {}, or set SSH_AUTH_SOCK to an ssh-agent",
                local.ssh_file(USUAL[0]).display()
            )),
        }
    }

    /// sshd counts each offer against `MaxAuthTries`.
    fn add(&mut self, path: PathBuf, key: Arc<PrivateKey>) {
        if self.files.iter().all(|(_, other)| *other != key) {
            self.files.push((path, key));
        }
    }

    /// Offers the keys until the host accepts one. Returns the file of that key.
    pub(super) async fn offer<H: Handler>(
        mut self,
        handle: &mut Handle<H>,
        user: &str,
    ) -> Result<PathBuf, NotIn> {
        let mut refused = Vec::new();
        for (path, key) in std::mem::take(&mut self.files) {
            let hash = if key.algorithm().is_rsa() { rsa_hash(handle).await } else { None };
            match handle.authenticate_publickey(user, PrivateKeyWithHashAlg::new(key, hash)).await {
                Ok(answer) if answer.success() => return Ok(path),
                Ok(_) => refused.push(path.display().to_string()),
                Err(error) if refused.is_empty() => return Err(NotIn::Broken(error)),
                // sshd hangs up after MaxAuthTries keys.
                Err(_) => break,
            }
        }
        if let Some(socket) = self.agent.take() {
            match self.offer_agent(&socket, handle, user).await {
                Ok(true) => return Ok(AGENT.into()),
                Ok(false) => refused.push(format!("the keys of {AGENT}")),
                Err(why) => self.troubles.push(format!("{AGENT} at {}: {why}", socket.display())),
            }
        }
        refused.dedup();
        let refused = (!refused.is_empty()).then(|| {
            format!(
                "the host refused {}. Add the public key to ~{user}/.ssh/authorized_keys on that host",
                refused.join(" and ")
            )
        });
        Err(NotIn::Refused(refused.into_iter().chain(self.troubles).collect::<Vec<_>>().join("; ")))
    }

    /// Whether the host accepted a key of the agent.
    async fn offer_agent<H: Handler>(
        &self,
        socket: &Path,
        handle: &mut Handle<H>,
        user: &str,
    ) -> Result<bool, String> {
        let listing = async {
            let mut agent = AgentClient::connect_uds(socket).await?;
            agent.request_identities().await.map(|identities| (agent, identities))
        };
        let listed = timeout(AGENT_LIMIT, listing).await.map_err(|_| "no answer in time")?;
        let (mut agent, mut identities) = listed.map_err(|error| error.to_string())?;
        if identities.is_empty() {
            return Err("it holds no key; add one with ssh-add".to_owned());
        }
        identities.sort_by_key(|identity| {
            !self.preferred.iter().any(|key| key.key_data() == identity.public_key().key_data())
        });
        for identity in identities {
            let is_rsa = identity.public_key().algorithm().is_rsa();
            let hash = if is_rsa { rsa_hash(handle).await } else { None };
            let answer = match identity {
                AgentIdentity::PublicKey { key, .. } => {
                    handle.authenticate_publickey_with(user, key, hash, &mut agent).await
                }
                AgentIdentity::Certificate { certificate, .. } => {
                    handle.authenticate_certificate_with(user, certificate, hash, &mut agent).await
                }
            };
            match answer {
                Ok(answer) if answer.success() => return Ok(true),
                Ok(_) => {}
                Err(_) if handle.is_closed() => break,
                Err(error) => return Err(error.to_string()),
            }
        }
        Ok(false)
    }
}

/// Reads and decodes a private key. It blocks.
pub(super) fn load_key(path: &Path, settings: &SshSecrets) -> Result<PrivateKey, String> {
    decode_key(path, &read_key(path)?, settings)
}

fn read_key(path: &Path) -> Result<String, String> {
    let shown = path.display();
    let unread = |error| format!("cannot read SSH key {shown}: {}", input::reason(&error));
    let text = input::read_plain(path, Limit::Config).map_err(unread)?;
    if PublicKey::from_openssh(&text).is_ok() {
        return Err(format!("{shown} is a public key; name the private key"));
    }
    let mode = fs::metadata(path).map_err(unread)?.permissions().mode() & 0o7777;
    if mode & 0o077 != 0 {
        return Err(format!(
            "other users have access to SSH key {shown} (mode {mode:04o}); run chmod 600 {shown}"
        ));
    }
    Ok(text)
}

fn decode_key(path: &Path, text: &str, settings: &SshSecrets) -> Result<PrivateKey, String> {
    let shown = path.display();
    let passphrase = settings.passphrase.as_ref().map(|secret| secret.expose_secret());
    decode_secret_key(text, passphrase).map_err(|error| {
        let remedy = match passphrase {
            None => "If it has a passphrase, set passphrase under [ssh] in the secrets file",
            Some(_) => "Check passphrase under [ssh] in the secrets file",
        };
        format!("cannot decode SSH key {shown}: {error}. {remedy}")
    })
}

/// The public key in `FILE.pub`, or in the file itself.
fn public_half(path: &Path) -> Option<PublicKey> {
    let mut beside = path.as_os_str().to_owned();
    beside.push(".pub");
    let read =
        |path: &Path| PublicKey::from_openssh(&input::read_plain(path, Limit::Config).ok()?).ok();
    read(Path::new(&beside)).or_else(|| read(path))
}

/// The best signature for an RSA key that the host takes.
async fn rsa_hash<H: Handler>(handle: &mut Handle<H>) -> Option<HashAlg> {
    match handle.best_supported_rsa_hash().await {
        Ok(Some(hash)) => hash,
        // It does not say. All that are not very old take this one.
        Ok(None) | Err(_) => Some(HashAlg::Sha512),
    }
}
