//! The TLS key that this process expects at each server's address, where no authority verifies the servers.
//!
//! A manager or a guard takes the keys from the replicated state. Any process also remembers the key of its first login. After
//! a server has shown another key, no login begins until a check has ended the doubt. That check sends no password. It
//! accepts a new key only if mysqld's own host shows that key.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
    time::Duration,
};

use conclave_core::{
    decide::view::place,
    model::{ClusterName, Micros, Mono, ServerKey, ServerKeys, ServerName},
    ports::{Clock, Place},
    state::{ClusterState, Command},
};
use conclave_proxy::server_key::shown_key;
use futures::future::BoxFuture;
use tokio::{
    net::TcpStream,
    sync::{Notify, watch},
    time::timeout,
};

use crate::{adapters::names, clock::SystemClock, contain::Unpoisoned};

/// The pause between two checks of one address.
const PAUSE: Micros = Micros(1_000_000);
/// The pause for a server without usable TLS, which may count each check towards `max_connect_errors`.
const LONG_PAUSE: Micros = Micros(10_000_000);
/// The limits for a check at the server's address, and for one on its host.
const AT_ADDRESS: Duration = Duration::from_secs(2);
const ON_HOST: Duration = Duration::from_secs(5);

/// The key that mysqld shows on its own host; `None`: it offers no usable TLS there.
pub(crate) type Shown = Result<Option<ServerKey>, String>;
type HostCheck = Arc<dyn Fn(Place) -> BoxFuture<'static, Shown> + Send + Sync>;
type Address = (String, u16);

/// All ports of a process share the keys, so a command makes one first contact with each server.
static CLUSTERS: Mutex<BTreeMap<ClusterName, Cluster>> = Mutex::new(BTreeMap::new());
static HOST_CHECK: Mutex<Option<HostCheck>> = Mutex::new(None);
/// Wakes the manager when it has a key to record, or a refusal to report.
pub(crate) static NEWS: Notify = Notify::const_new();

#[derive(Default)]
struct Cluster {
    /// The replicated state lists the addresses. A login to another address is an operator's first contact each time.
    is_listed: bool,
    entries: BTreeMap<Address, Entry>,
}

#[derive(Default)]
struct Entry {
    place: Option<Place>,
    /// Any server of the cluster may answer here.
    is_vip: bool,
    recorded: Option<ServerKey>,
    /// The key of the first login, or one that the host has confirmed, until it is recorded.
    seen: Option<ServerKey>,
    /// The last login had no TLS.
    is_plain: bool,
    doubt: Option<Doubt>,
    /// The earliest time for another [`due_for_login`].
    next_login: Mono,
}

struct Doubt {
    shown: Option<ServerKey>,
    /// Why the key was not accepted. `None`: the first check has not ended.
    why: Option<String>,
    /// Open while a check runs.
    check: Option<watch::Receiver<()>>,
    next_check: Mono,
}

/// The error of a login that was not sent.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct UnknownKey(String);

impl From<UnknownKey> for mysql_async::Error {
    fn from(error: UnknownKey) -> Self {
        Self::Other(Box::new(error))
    }
}

impl Entry {
    fn keys(&self) -> impl Iterator<Item = ServerKey> {
        self.recorded.clone().into_iter().chain(self.seen.clone())
    }

    fn name(&self) -> Option<&ServerName> {
        self.place.as_ref().map(|it| &it.server.name)
    }

    fn record(&mut self, place: Place, key: Option<ServerKey>) {
        if self.recorded != key {
            (self.recorded, self.seen, self.doubt) = (key, None, None);
        }
        self.place = Some(place);
    }

    fn refusal(&self) -> Option<String> {
        let Doubt { shown, why, .. } = self.doubt.as_ref()?;
        let (found, key) = match shown {
            Some(key) => (format!("it shows the unknown TLS key {key}"), key.to_string()),
            None => ("it has had TLS, and offers no usable TLS now".into(), "none".into()),
        };
        let remedy = match (&self.place, why) {
            (Some(Place { cluster, server, .. }), Some(why)) => format!(
                "; {why}. If you have made that change, run: conclave server accept {cluster} {} --tls-key {key}",
                server.name
            ),
            _ => String::new(),
        };
        Some(format!("{found}, so it gets no password{remedy}"))
    }
}

fn with<T>(cluster: &ClusterName, change: impl FnOnce(&mut Cluster) -> T) -> T {
    change(CLUSTERS.lock().unpoisoned().entry(cluster.clone()).or_default())
}

/// Sets the way in which this process asks a server's host for mysqld's key.
pub(crate) fn check_hosts_with(
    check: impl Fn(Place) -> BoxFuture<'static, Shown> + Send + Sync + 'static,
) {
    *HOST_CHECK.lock().unpoisoned() = Some(Arc::new(check));
}

/// Takes a cluster's addresses and recorded keys.
pub(super) fn know(state: &ClusterState) {
    let guest = state.running_routine().and_then(|it| it.guest.as_ref()).map(|it| &it.server);
    let vips = state.vips();
    with(&state.definition.name, |cluster| {
        let mut old = std::mem::take(&mut cluster.entries);
        cluster.is_listed = true;
        for server in state.definition.servers.iter().chain(guest) {
            let Some(place) = place(state, &server.name) else { continue };
            let mut keep = |address: Address| {
                let entry = old.remove(&address).unwrap_or_default();
                cluster.entries.entry(address).or_insert(entry);
            };
            let own = (server.host.clone(), server.port);
            let shared = Vec::from_iter(vips.iter().map(|it| (it.address.clone(), server.port)));
            shared.iter().cloned().chain([own.clone()]).for_each(&mut keep);
            for address in shared {
                cluster.entries.entry(address).or_default().is_vip = true;
            }
            let key = state.members.get(&server.name).and_then(|it| it.tls_key.clone());
            cluster.entries.entry(own).or_default().record(place, key);
        }
    });
}

/// Takes the recorded key of the server that answers at the address of `place`.
pub(crate) fn know_one(place: &Place, key: Option<ServerKey>) {
    let address = (place.server.host.clone(), place.server.port);
    with(&place.cluster, |it| it.entries.entry(address).or_default().record(place.clone(), key));
}

/// Forgets a cluster that was removed.
pub(crate) fn forget(cluster: &ClusterName) {
    CLUSTERS.lock().unpoisoned().remove(cluster);
}

/// The keys for proxies and witnesses. They check only the servers that have a recorded key.
pub(crate) fn accepted(cluster: &ClusterName) -> ServerKeys {
    with(cluster, |cluster| {
        let recorded = cluster.entries.values().filter(|it| it.recorded.is_some());
        recorded.filter_map(|it| Some((it.name()?.clone(), it.keys().collect()))).collect()
    })
}

/// The commands that record the keys which only this process knows.
pub(crate) fn unrecorded(state: &ClusterState) -> Vec<Command> {
    let cluster = &state.definition.name;
    let command = |entry: &Entry| {
        let server = entry.name().filter(|it| state.members.contains_key(*it))?.clone();
        let (before, key) = (entry.recorded.clone(), Some(entry.seen.clone()?));
        Some(Command::RecordKey { cluster: cluster.clone(), server, before, key })
    };
    with(cluster, |it| it.entries.values().filter_map(command).collect())
}

/// The servers whose key a check has refused, each with the reason and the remedy.
pub(crate) fn refusals(cluster: &ClusterName) -> BTreeMap<ServerName, String> {
    let is_checked = |entry: &&Entry| entry.doubt.as_ref().is_some_and(|it| it.why.is_some());
    with(cluster, |cluster| {
        let checked = cluster.entries.values().filter(is_checked);
        checked.filter_map(|it| Some((it.name()?.clone(), it.refusal()?))).collect()
    })
}

/// The server, if it has a key and no login has checked that key on request lately.
pub(super) fn due_for_login(cluster: &ClusterName, server: &ServerName) -> Option<Place> {
    let now = SystemClock.now();
    with(cluster, |cluster| {
        let entry = cluster.entries.values_mut().find(|it| it.name() == Some(server))?;
        entry.keys().next().filter(|_| entry.next_login <= now)?;
        entry.next_login = now.plus(PAUSE);
        entry.place.clone()
    })
}

/// One address of one cluster.
#[derive(Clone)]
pub(super) struct Pin {
    cluster: ClusterName,
    address: Address,
}

impl Pin {
    pub(super) fn new(cluster: &ClusterName, host: &str, port: u16) -> Self {
        Self { cluster: cluster.clone(), address: (host.to_owned(), port) }
    }

    fn with<T>(&self, change: impl FnOnce(&mut Entry) -> T) -> Option<T> {
        with(&self.cluster, |cluster| {
            if !cluster.is_listed {
                cluster.entries.entry(self.address.clone()).or_default();
            }
            cluster.entries.get_mut(&self.address).map(change)
        })
    }

    /// The server must show one of these keys. Empty: any server may answer, also without TLS.
    pub(super) fn keys(&self) -> BTreeSet<ServerKey> {
        with(&self.cluster, |Cluster { entries, .. }| match entries.get(&self.address) {
            Some(entry) if !entry.is_vip => entry.keys().collect(),
            Some(_) if !entries.values().any(|it| it.is_plain) => {
                entries.values().flat_map(Entry::keys).collect()
            }
            _ => BTreeSet::new(),
        })
    }

    /// Notes a login that has worked. A resumed session shows no key.
    pub(super) fn note_login(&self, has_tls: bool, shown: Option<ServerKey>) {
        self.with(|entry| {
            if entry.is_vip {
                return;
            }
            entry.is_plain = !has_tls;
            let Some(key) = shown.filter(|_| has_tls) else { return };
            if entry.recorded.as_ref() == Some(&key) {
                entry.seen = None;
            } else if entry.recorded.is_none() && entry.seen.is_none() {
                entry.seen = Some(key);
                NEWS.notify_one();
            }
        });
    }

    /// Notes a handshake with another key, or without usable TLS.
    pub(super) fn doubt(&self, shown: Option<ServerKey>) -> UnknownKey {
        let doubt = Doubt { shown, why: None, check: None, next_check: Mono::default() };
        let refusal = self.with(|entry| {
            entry.doubt.get_or_insert(doubt);
            entry.refusal()
        });
        UnknownKey(refusal.flatten().unwrap_or_default())
    }

    /// Returns when a login may begin. It waits for a check, but leaves half of the time to the login.
    pub(super) async fn settle(&self, deadline: Mono) -> Result<(), UnknownKey> {
        let running = self.with(|entry| {
            let doubt = entry.doubt.as_mut()?;
            doubt.check.take_if(|it| it.has_changed().is_err());
            if doubt.check.is_none() && doubt.next_check <= SystemClock.now() {
                let (running, ended) = watch::channel(());
                doubt.check = Some(ended);
                tokio::spawn(self.clone().check(running));
            }
            doubt.check.clone()
        });
        if let Some(mut ended) = running.flatten() {
            let _ = timeout(SystemClock.left(deadline) / 2, ended.changed()).await;
        }
        self.with(|entry| entry.refusal()).flatten().map_or(Ok(()), |why| Err(UnknownKey(why)))
    }

    async fn check(self, _running: watch::Sender<()>) {
        let refused = self.refused().await;
        self.with(|entry| {
            // A newly recorded key has ended the doubt meanwhile.
            let Some(before) = entry.doubt.take() else { return };
            let Some((shown, why)) = refused else { return };
            let is_new = before.why.is_none() || before.shown != shown;
            let next_check = SystemClock.now().plus(if shown.is_some() { PAUSE } else { LONG_PAUSE });
            entry.doubt = Some(Doubt { shown, why: Some(why), check: None, next_check });
            if let Some(refusal) = entry.refusal().filter(|_| is_new) {
                tracing::warn!(cluster = %self.cluster, "{}:{}: {refusal}", self.address.0, self.address.1);
            }
        });
        NEWS.notify_one();
    }

    /// The key that the address shows, and why it is not accepted. `None`: a login may begin. That is also so for a server that
    /// does not answer, because the login then reports the real fault.
    async fn refused(&self) -> Option<(Option<ServerKey>, String)> {
        let ask = async {
            let ip = *names::resolve(&self.address.0).await.ok()?.first()?;
            shown_key(TcpStream::connect((ip, self.address.1)).await.ok()?).await.ok()
        };
        let Some(key) = timeout(AT_ADDRESS, ask).await.ok().flatten()? else {
            return Some((None, "the managers never accept that by themselves".into()));
        };
        if self.keys().contains(&key) {
            return None;
        }
        let place = self.with(|entry| entry.place.clone()).flatten();
        let check = HOST_CHECK.lock().unpoisoned().clone();
        let Some((place, check)) = place.zip(check) else {
            return Some((Some(key), "its host cannot be asked".into()));
        };
        let server = place.server.name.clone();
        let why = match timeout(ON_HOST, check(place)).await {
            Ok(Ok(Some(own))) if own == key => {
                tracing::info!(cluster = %self.cluster, %server, "its host confirms the new TLS key {key}");
                self.with(|entry| {
                    entry.seen = Some(key).filter(|it| entry.recorded.as_ref() != Some(it))
                });
                return None;
            }
            Ok(Ok(_)) => "the mysqld on its host does not have that key".to_owned(),
            Ok(Err(why)) => format!("its host has not confirmed that key: {why}"),
            Err(_) => "its host has not answered in time".to_owned(),
        };
        Some((Some(key), why))
    }
}

#[cfg(test)]
#[path = "keys_tests.rs"]
mod tests;
