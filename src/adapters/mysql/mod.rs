//! MySQL servers over their own protocol: looks, locked sessions, acts and pings.
//!
//! ```text
//!   MysqlPort --lock--> MysqlSession (session, act) --+
//!      |------look----> a standing connection (read) -+--> wire (deadlines)
//!      `------pinger--> Pinger (ping) ----------------+      fault (what errors mean)
//! ```
//! SQL that differs between kinds of servers is made in `dialect` only.

mod act;
mod action;
mod adjust;
mod admission;
mod audit;
mod cache;
mod certificate;
mod channels;
mod claim;
mod clients;
mod close;
pub(crate) mod compare;
mod detect;
mod dial;
mod dialect;
mod errant;
mod events;
mod fault;
mod filters;
mod guarding;
mod hangup;
mod home;
mod inventory;
pub(crate) mod keys;
mod login;
mod moved;
mod neighbours;
mod newcomer;
mod outside;
mod password;
mod past;
mod ping;
pub mod privilege;
mod query;
mod read;
mod rehearsal;
mod release;
mod reply;
mod route;
mod routine;
pub(crate) mod saved;
mod sentry;
mod session;
mod targets;
mod tls;
mod trail;
mod trial;
mod user_variables;
mod wire;

pub(crate) use certificate::ChannelFiles;
pub(crate) use tls::ANY_NAME;

pub use admission::Entry;
pub use audit::Whereabouts;
pub use claim::Claim;
pub(crate) use dialect::quote;
pub use errant::LoggedTransaction;
pub use filters::Filters;
pub use home::Home;
pub use neighbours::{Neighbours, Registration};
pub use newcomer::CloneProgress;
pub use ping::{PingOutcome, Pinger};
pub(crate) use read::{Poll, Sight};
pub use rehearsal::{Denials, Rehearsed};
pub(crate) use routine::{Passwords, create_account, grant_all};
pub use sentry::{MhaLock, Sentry};
pub use session::MysqlSession;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    path::PathBuf,
    sync::{Arc, Mutex},
    time::Duration,
};

use conclave_core::{
    model::{
        ClusterName, Epoch, Family, ManagerId, Micros, Mono, Password, ServerFacts, ServerName,
        Source, Survey, Term, Token,
    },
    observe::schedule::Size,
    ports::{Clock, Mysql, Place, PortError, Trouble},
    state::ClusterState,
};
use secrecy::{ExposeSecret, SecretString};

use self::{
    channels::Sources,
    dialect::Dialect,
    fault::Fault,
    read::Eye,
    targets::Targets,
    tls::TlsTable,
    wire::{Target, Wire},
};
use super::secrets::Secrets;
use crate::{clock::SystemClock, contain::Unpoisoned};

/// The replication channel over which a server executes what was rescued from a dead one's disk.
pub(crate) const RESCUE_CHANNEL: &str = "conclave_rescue";

/// The source of that channel. No receiver ever connects to it.
const RESCUE_HOST: &str = "conclave-rescue.invalid";

/// How MySQL connections are secured.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum MysqlTls {
    /// Plain text; passwords still go through `caching_sha2_password`'s own exchange.
    Off,
    /// TLS where the server offers a kind that can be used. From then on it must show the same key.
    #[default]
    Preferred,
    /// TLS or no connection. The server must show the key of the first contact.
    Required,
    /// TLS, with a certificate of one of these authorities for the address we connect to.
    Verified {
        /// PEM file.
        ca_file: PathBuf,
    },
}

pub use self::tls::{ClusterTls, SslMode, TlsSettings};

/// Why a password from the secrets file is of no use to a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PasswordFault {
    /// The source has another one for the account.
    Wrong,
    /// MySQL's `SOURCE_PASSWORD` takes [`PasswordFault::LONGEST`] bytes.
    TooLong,
}

impl PasswordFault {
    /// **Source:** MySQL manual, "CHANGE REPLICATION SOURCE TO Statement".
    pub const LONGEST: usize = 32;
}

/// Settings of this manager's own for MySQL connections.
#[derive(Clone, Debug, Default)]
pub struct MysqlPortOptions {
    /// TLS.
    pub tls: MysqlTls,
}

/// [`Mysql`] for real servers.
#[derive(Clone)]
pub struct MysqlPort {
    shared: Arc<Shared>,
}

/// Cluster, account, host and port.
type Key = (ClusterName, String, String, u16);

/// Cluster, account, and a digest of both the account's hash on a server and this manager's password.
type Hash = (ClusterName, String, Vec<u8>);

struct Shared {
    secrets: Arc<Secrets>,
    tls: Mutex<TlsTable>,
    /// The settings that the table was made from.
    tls_settings: Mutex<TlsSettings>,
    targets: Targets,
    /// The servers of each cluster.
    sources: Mutex<BTreeMap<ClusterName, Sources>>,
    /// How this manager's password compares with each hash that an account was seen with.
    hashes: tokio::sync::Mutex<BTreeMap<Hash, Password>>,
    /// Replication accounts whose password on a server is not this manager's.
    wrong_passwords: Mutex<BTreeSet<Key>>,
    /// Outside channels of each server whose receivers have to be reconnected; see [`outside`].
    disturbed: Mutex<BTreeMap<Key, BTreeSet<String>>>,
    /// At most [`IDLE_MOST`] idle connections per server, between two looks or steps.
    idle: Mutex<HashMap<Key, Vec<Idle>>>,
    /// Connections that keep a server closed between two steps, with the cluster's lock on it: whoever
    /// comes from elsewhere ends them, and the server does after a minute.
    closing: Mutex<BTreeMap<Key, (Wire, Eye)>>,
    /// Connections that still hold the lock, as the next step comes soon.
    held: Mutex<BTreeMap<Key, Held>>,
}

/// What a step leaves to the next one on the same server.
struct Held {
    wire: Wire,
    eye: Eye,
    /// What the lock shows.
    shown: (Epoch, Term),
    known: Option<(Mono, ServerFacts)>,
    /// When the step ended.
    since: Mono,
}

struct Idle {
    wire: Wire,
    eye: Eye,
    since: Mono,
}

/// A step acts over one connection and looks over another, and the next one is about to begin.
const IDLE_MOST: usize = 3;
/// An idle connection older than this is not used again: firewalls forget.
const IDLE_LIMIT: Duration = Duration::from_secs(30);
/// So long a step's lock waits for the next step.
const HELD_LIMIT: Duration = Duration::from_millis(100);
/// It waits longer by this many round trips, and by a second at most. Between two steps of a failover lie Raft commits,
/// and the steps on other servers.
const HELD_ROUND_TRIPS: u64 = 20;
/// A look or a lock over a standing connection falls back to a new one after this.
const STANDING_LIMIT: Duration = Duration::from_millis(300);

impl MysqlPort {
    /// Reads the TLS files again, and makes new connections with them and with the present passwords.
    ///
    /// # Errors
    /// A file cannot be used. The previous files then stay in use.
    pub fn reload(&self, settings: &TlsSettings) -> Result<(), PortError> {
        self.shared.tls_settings.lock().unpoisoned().clone_from(settings);
        let loaded = TlsTable::load(settings, &self.shared.secrets)
            .map(|table| *self.shared.tls.lock().unpoisoned() = table);
        self.shared.targets.outdate();
        loaded
    }

    /// Makes new connections with the secrets that the managers have stored.
    pub(crate) fn refresh(&self) -> Result<(), PortError> {
        let settings = self.shared.tls_settings.lock().unpoisoned().clone();
        self.reload(&settings)
    }

    pub(crate) fn secrets(&self) -> &Secrets {
        &self.shared.secrets
    }

    /// Prepares for connections; opens none.
    ///
    /// # Errors
    /// `Local`: the file of the certificate authority cannot be read.
    pub fn new(secrets: Arc<Secrets>, options: &MysqlPortOptions) -> Result<Self, PortError> {
        Self::with_tls(
            secrets,
            &TlsSettings { usual: options.tls.clone(), clusters: BTreeMap::new() },
        )
    }

    /// [`MysqlPort::new`], with TLS settings for single clusters.
    ///
    /// # Errors
    /// `Local`: a TLS file cannot be used.
    pub fn with_tls(secrets: Arc<Secrets>, settings: &TlsSettings) -> Result<Self, PortError> {
        crate::tls::use_ring();
        let tls = Mutex::new(TlsTable::load(settings, &secrets)?);
        let shared = Shared {
            secrets,
            tls,
            tls_settings: Mutex::new(settings.clone()),
            targets: Targets::default(),
            sources: Mutex::default(),
            hashes: Default::default(),
            wrong_passwords: Mutex::default(),
            disturbed: Mutex::default(),
            idle: Mutex::default(),
            closing: Mutex::default(),
            held: Mutex::default(),
        };
        Ok(Self { shared: Arc::new(shared) })
    }

    /// Tells the port which servers a cluster has. Looks then choose each server's channel by its source.
    pub fn know(&self, cluster: &ClusterState) {
        let sources = cluster.definition.servers.iter().map(|server| Source {
            host: server.host.clone(),
            port: server.port,
            uuid: cluster.members.get(&server.name).and_then(|member| member.uuid.clone()),
        });
        self.shared.sources(&cluster.definition.name).replace(sources.collect());
        keys::know(cluster);
    }

    /// Makes a new login in the background, so that this manager notices a new TLS key that its open connections hide.
    pub(crate) fn check_key(&self, cluster: &ClusterName, server: &ServerName) {
        let Some(place) = keys::due_for_login(cluster, server) else { return };
        let Ok(target) = self.shared.target(&place) else { return };
        tokio::spawn(async move {
            let deadline = SystemClock.after(Duration::from_secs(5));
            if let Ok(wire) = Wire::open(&target, deadline).await {
                wire.close(deadline).await;
            }
        });
    }

    /// The time that `count` round trips to a server take; zero before the first connection.
    pub fn round_trips(&self, place: &Place, count: u64) -> Micros {
        self.shared.target(place).map_or(Micros(0), |target| target.round_trips(count))
    }

    /// The size of a server, by the last audits.
    pub(crate) fn size(&self, place: &Place) -> Size {
        self.shared.target(place).map(|it| *it.cache().size()).unwrap_or_default()
    }

    /// Opens connections that steps are about to need, and could not wait for.
    ///
    /// # Errors
    /// As for a look; nothing was done.
    pub async fn stand_by(&self, place: &Place, deadline: Mono) -> Result<(), PortError> {
        self.keep_idle(place, IDLE_MOST, deadline).await
    }

    /// Opens connections until `count` are idle.
    pub(crate) async fn keep_idle(
        &self,
        place: &Place,
        count: usize,
        deadline: Mono,
    ) -> Result<(), PortError> {
        let target = self.shared.target(place)?;
        while self.shared.count_idle(place) < count.min(IDLE_MOST) {
            let opened = async {
                let mut wire = Wire::open(&target, deadline).await?;
                let mut eye = Eye::default();
                eye.look(&mut wire, deadline).await?;
                Ok((wire, eye))
            };
            let wanted = || format!("connect to {}", target.label);
            let (wire, eye) = opened.await.map_err(|fault: Fault| fault.not_done(&wanted()))?;
            self.shared.put_idle(place, wire, eye);
        }
        Ok(())
    }

    /// [`Mysql::look`] or [`Mysql::glimpse`], for the poll loop.
    ///
    /// # Errors
    /// As for that.
    pub(crate) async fn poll(
        &self,
        place: &Place,
        poll: Poll,
        deadline: Mono,
    ) -> Result<ServerFacts, PortError> {
        let mut facts = self.shared.see(place, poll, deadline).await?;
        // Only some polls read the locked accounts, and only steps need them.
        facts.inbound.iter_mut().for_each(|it| it.locked.clear());
        Ok(facts)
    }

    /// The identity of the server at an address. It takes one statement over an open connection to MySQL 8, and a brief
    /// probe in all other cases.
    pub(crate) async fn identity(
        &self,
        place: &Place,
        deadline: Mono,
    ) -> Result<String, PortError> {
        if let Some(Idle { mut wire, eye, .. }) = self.shared.take_idle(place) {
            let first = standing_deadline(wire.target(), deadline);
            let sets = match Dialect::of(wire.version()).ok().and_then(Dialect::ask_identity) {
                Some(ask) => wire.run(ask, first).await.unwrap_or_default(),
                None => Vec::new(),
            };
            self.shared.put_idle(place, wire, eye);
            if let Some(uuid) = sets.iter().flatten().find_map(|row| reply::Named(row).first().ok())
            {
                return Ok(uuid);
            }
        }
        Ok(self.glimpse(place, deadline).await?.uuid)
    }

    /// Closes all idle connections to a server but the newest.
    pub fn trim(&self, place: &Place) {
        let mut all = self.shared.idle.lock().unpoisoned();
        if let Some(idle) = all.get_mut(&Shared::key(place)) {
            idle.drain(..idle.len().saturating_sub(1));
        }
    }

    /// A connection that holds no lock, for the guard on the server's own host: that only ever closes it.
    ///
    /// # Errors
    /// Nothing was done.
    pub async fn attend(&self, place: &Place, deadline: Mono) -> Result<MysqlSession, PortError> {
        MysqlSession::unlocked(self.shared.clone(), place, deadline).await
    }

    /// Whether this manager has a password for an account.
    pub fn has_password(&self, cluster: &ClusterName, account: &str) -> bool {
        self.shared.password(cluster, account).is_ok()
    }

    /// Why a replica could not use this manager's password for `account` to log in to a server, by the last audit.
    pub fn password_fault(
        &self,
        place: &Place,
        account: &str,
        family: Family,
    ) -> Option<PasswordFault> {
        let source = (place.server.host.as_str(), place.server.port);
        self.shared.password_fault(&place.cluster, source, account, family)
    }

    /// Logs in to a server with another account, and out again.
    ///
    /// # Errors
    /// `Local`: there is no password for the account. `Denied`: the server does not let it in.
    pub async fn try_account(
        &self,
        place: &Place,
        account: &str,
        deadline: Mono,
    ) -> Result<(), PortError> {
        let address = (place.server.host.as_str(), place.server.port);
        let password = self.shared.password(&place.cluster, account)?;
        if self.password_fault(place, account, Family::Mysql) == Some(PasswordFault::TooLong) {
            let why = format!(
                "the password of {account} is longer than the {} bytes that SOURCE_PASSWORD takes: choose a shorter one",
                PasswordFault::LONGEST
            );
            return Err(PortError::not_done(Trouble::Local, why));
        }
        self.shared.try_account(&place.cluster, address, account, &password, deadline).await
    }

    /// Looks out for other managers on a server, in the name of a group.
    ///
    /// # Errors
    /// `Local`: there is no password for the account.
    pub fn sentry(&self, place: &Place, lock: MhaLock, group: &str) -> Result<Sentry, PortError> {
        Ok(Sentry::new(self.shared.target(place)?, lock, group))
    }

    /// Pings for the probe loop of one server. The server's table of pings is keyed by `manager`.
    ///
    /// # Errors
    /// `Local`: there is no password for the account.
    pub fn pinger(&self, place: &Place, manager: ManagerId) -> Result<Pinger, PortError> {
        Ok(Pinger::new(self.shared.target(place)?, manager))
    }
}

impl Shared {
    fn key(place: &Place) -> Key {
        let server = &place.server;
        (place.cluster.clone(), place.admin_account.clone(), server.host.clone(), server.port)
    }

    fn target(&self, place: &Place) -> Result<Arc<Target>, PortError> {
        self.targets.current(Self::key(place), || {
            let (server, account) = (&place.server, &place.admin_account);
            let password = self.admin_password(place)?;
            let label = format!("{} ({}:{})", server.name, server.host, server.port);
            let (host, port, tls) = (&server.host, server.port, self.tls(&place.cluster));
            let made = Target::new(label, host, port, account, &password, &tls);
            Ok(made.among(self.sources(&place.cluster)))
        })
    }

    fn tls(&self, cluster: &ClusterName) -> tls::Tls {
        self.tls.lock().unpoisoned().of(cluster)
    }

    fn sources(&self, cluster: &ClusterName) -> Sources {
        let mut all = self.sources.lock().unpoisoned();
        all.entry(cluster.clone()).or_default().clone()
    }

    fn password(&self, cluster: &ClusterName, account: &str) -> Result<SecretString, PortError> {
        let found = self.secrets.mysql_password(cluster, account);
        found.ok_or_else(|| self.no_password(cluster, account))
    }

    fn password_fault(
        &self,
        cluster: &ClusterName,
        (host, port): (&str, u16),
        account: &str,
        family: Family,
    ) -> Option<PasswordFault> {
        let length = self.password(cluster, account).ok()?.expose_secret().len();
        if family == Family::Mysql && length > PasswordFault::LONGEST {
            return Some(PasswordFault::TooLong);
        }
        let key = (cluster.clone(), account.to_owned(), host.to_owned(), port);
        let wrong = self.wrong_passwords.lock().unpoisoned();
        wrong.contains(&key).then_some(PasswordFault::Wrong)
    }

    /// Password of the managers' own account on a server.
    fn admin_password(&self, place: &Place) -> Result<SecretString, PortError> {
        let found = self.secrets.admin_password(place);
        found.ok_or_else(|| self.no_password(&place.cluster, &place.admin_account))
    }

    fn no_password(&self, cluster: &ClusterName, account: &str) -> PortError {
        let trouble = self.secrets.trouble().map(|why| format!("; {why}"));
        let why = format!(
            "no password for MySQL account {account:?} of cluster {cluster}: add \
             [mysql.{account}] with a password to this manager's secrets file{}",
            trouble.unwrap_or_default()
        );
        PortError::not_done(Trouble::Local, why)
    }

    /// Logs in with an account and out again.
    async fn try_account(
        &self,
        cluster: &ClusterName,
        (host, port): (&str, u16),
        account: &str,
        password: &SecretString,
        deadline: Mono,
    ) -> Result<(), PortError> {
        let label = format!("{host}:{port}");
        let target = Target::new(label.clone(), host, port, account, password, &self.tls(cluster));
        let opened = Wire::open(&Arc::new(target), deadline).await;
        let what = || format!("log in to {label} as {account} with this manager's password");
        opened.map_err(|fault| fault.not_done(&what()))?.close(deadline).await;
        Ok(())
    }

    /// Looks at a server over a standing connection, or else over a new one.
    async fn see(
        &self,
        place: &Place,
        Poll { sight, grace, is_stretched, is_patient, is_awaited, is_periodic }: Poll,
        deadline: Mono,
    ) -> Result<ServerFacts, PortError> {
        let target = self.target(place)?;
        let wanted = || format!("probe {}", target.label);
        let mut eye = Eye::default();
        if let Some(mut idle) = self.take_idle(place) {
            (idle.eye.grace, idle.eye.is_stretched) = (grace, is_stretched);
            (idle.eye.is_awaited, idle.eye.is_periodic) = (is_awaited, is_periodic);
            let first = if is_patient { deadline } else { standing_deadline(&target, deadline) };
            let seen = idle.eye.watch(&mut idle.wire, (sight, is_periodic), first).await;
            (idle.eye.grace, idle.eye.is_stretched) = (Micros(0), false);
            (idle.eye.is_awaited, idle.eye.is_periodic) = (false, false);
            if seen.is_ok() || !idle.wire.is_broken() {
                self.put_idle(place, idle.wire, idle.eye);
                return seen.map_err(|fault| fault.not_done(&wanted()));
            }
            if let Err(late @ Fault::Late) = &seen
                && is_patient
            {
                return Err(late.not_done(&wanted()));
            }
            eye = idle.eye;
        }
        let opened = Wire::open(&target, deadline).await;
        let mut wire = opened
            .map_err(|fault: Fault| fault.not_done(&format!("connect to {}", target.label)))?;
        let seen = eye.watch(&mut wire, (sight, is_periodic), deadline).await;
        let facts = seen.map_err(|fault| fault.not_done(&wanted()))?;
        self.put_idle(place, wire, eye);
        Ok(facts)
    }

    fn take_idle(&self, place: &Place) -> Option<Idle> {
        let mut all = self.idle.lock().unpoisoned();
        let idle = all.get_mut(&Self::key(place))?;
        let now = SystemClock.now();
        idle.retain(|found| {
            Duration::from(now.since(found.since)) < IDLE_LIMIT && !found.wire.is_astray()
        });
        idle.pop()
    }

    fn take_closing(&self, place: &Place) -> Option<(Wire, Eye)> {
        self.closing.lock().unpoisoned().remove(&Self::key(place))
    }

    fn put_closing(&self, place: &Place, wire: Wire, eye: Eye) {
        let mut all = self.closing.lock().unpoisoned();
        all.insert(Self::key(place), (wire, eye));
    }

    fn take_held(&self, place: &Place) -> Option<Held> {
        self.held.lock().unpoisoned().remove(&Self::key(place))
    }

    /// Returns the one that has waited there.
    fn put_held(&self, place: &Place, held: Held) -> Option<Held> {
        self.held.lock().unpoisoned().insert(Self::key(place), held)
    }

    /// Takes the connection that a step left at `since`, unless a later step has used it.
    fn take_held_back(&self, place: &Place, since: Mono) -> Option<Held> {
        let mut all = self.held.lock().unpoisoned();
        let key = Self::key(place);
        all.get(&key).filter(|held| held.since == since)?;
        all.remove(&key)
    }

    fn count_idle(&self, place: &Place) -> usize {
        let all = self.idle.lock().unpoisoned();
        all.get(&Self::key(place)).map_or(0, Vec::len)
    }

    fn put_idle(&self, place: &Place, wire: Wire, eye: Eye) {
        if !wire.is_broken() {
            let idle = Idle { wire, eye, since: SystemClock.now() };
            let mut all = self.idle.lock().unpoisoned();
            let others = all.entry(Self::key(place)).or_default();
            others.push(idle);
            // The oldest goes.
            if others.len() > IDLE_MOST {
                others.remove(0);
            }
        }
    }
}

/// How long a step's lock waits for the next step, on a server at this distance.
fn held_limit(round_trip: Micros) -> Duration {
    HELD_LIMIT + Duration::from(Micros(round_trip.0 * HELD_ROUND_TRIPS)).min(Duration::from_secs(1))
}

/// The nearer of `deadline` and the patience with a standing connection.
fn standing_deadline(target: &Target, deadline: Mono) -> Mono {
    deadline.min(SystemClock.after(STANDING_LIMIT).plus(target.round_trips(4)))
}

impl Mysql for MysqlPort {
    type Session = MysqlSession;

    async fn lock(
        &self,
        place: &Place,
        token: Token,
        deadline: Mono,
    ) -> Result<MysqlSession, PortError> {
        MysqlSession::lock(self.shared.clone(), place, token, deadline).await
    }

    async fn look(&self, place: &Place, deadline: Mono) -> Result<ServerFacts, PortError> {
        self.shared.see(place, Poll::of(Sight::Whole), deadline).await
    }

    async fn glimpse(&self, place: &Place, deadline: Mono) -> Result<ServerFacts, PortError> {
        self.shared.see(place, Poll::of(Sight::Brief), deadline).await
    }

    fn read_back(&self, place: &Place) -> Option<(Mono, ServerFacts)> {
        let held = self.shared.held.lock().unpoisoned();
        held.get(&Shared::key(place))?.known.clone()
    }

    async fn is_applying(&self, place: &Place, deadline: Mono) -> bool {
        self.count_busy_appliers(place, deadline).await.is_ok_and(|count| count > 0)
    }

    async fn enabled_events(
        &self,
        place: &Place,
        deadline: Mono,
    ) -> Option<std::collections::BTreeSet<conclave_core::model::Event>> {
        events::enabled(
            Wire::open(&self.shared.target(place).ok()?, deadline).await.ok()?,
            deadline,
        )
        .await
    }

    async fn inventory(
        &self,
        place: &Place,
        deadline: Mono,
    ) -> Result<conclave_core::model::Inventory, PortError> {
        self.list_tables(place, deadline).await
    }

    async fn file_variables(
        &self,
        place: &Place,
        deadline: Mono,
    ) -> Result<std::collections::BTreeMap<String, String>, PortError> {
        self.list_file_variables(place, deadline).await
    }

    async fn survey(&self, place: &Place, deadline: Mono) -> Result<Survey, PortError> {
        let target = self.shared.target(place)?;
        let fail = |fault: Fault| fault.not_done(&format!("list the sessions of {}", target.label));
        let mut wire = Wire::open(&target, deadline).await.map_err(fail)?;
        let dialect = Dialect::of(wire.version())
            .map_err(|why| PortError::not_done(Trouble::Answered, why))?;
        let sets = wire.run(&dialect.survey(&place.admin_account), deadline).await.map_err(fail)?;
        let replication_filters =
            filters::unused(&mut wire, dialect, deadline).await.map_err(fail)?;
        wire.close(deadline).await;
        let survey = dialect.surveyed(&sets).map_err(|odd| fail(Fault::Odd(odd.0)))?;
        Ok(Survey { replication_filters, ..survey })
    }
}
