//! `conclave witness`: a semi-sync replica that stores only the binlog (docs/internals/witnesses.md).
//!
//! Each cluster has a `keeper` on a thread of its own, so a disk that stalls delays no other cluster. The keeper reads the
//! primary's `stream`, appends it to the `store`, syncs, and only then acknowledges. `serve` sends a sealed copy to a candidate.

// The witness measures silence and the age of files. No decision about safety depends on a clock.
#![allow(clippy::disallowed_methods)]

mod directory;
mod envelope;
pub mod errant;
mod events;
mod keeper;
mod message;
mod peers;
mod revoked;
mod routes;
mod saving;
mod serve;
mod session;
mod store;
mod stream;
mod tail;
#[cfg(test)]
mod tests;

use std::{
    collections::BTreeMap,
    fs::{self, File},
    os::unix::fs::{DirBuilderExt, PermissionsExt},
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use conclave_core::{
    model::{Ticket, WitnessCommand, WitnessDuty, WitnessSource},
    state::GroupState,
};
use tokio::time::timeout;

use self::{keeper::Keeper, revoked::Revoked, serve::Tickets};
pub use self::{
    message::{Answer, Asking, Error, Held, Login, Order, Probe},
    peers::Peers,
};

/// Calls a function, and returns the message of its panic as an error.
pub type Contain = fn(&mut dyn FnMut()) -> Result<(), String>;

/// All copies in one data directory.
pub struct Witness {
    dir: PathBuf,
    keepers: Mutex<BTreeMap<String, Arc<Keeper>>>,
    tickets: Tickets,
    revoked: Revoked,
    peers: Arc<dyn Peers>,
    contain: Contain,
    /// Keeps a second process out of the directory.
    _lock: File,
}

impl Witness {
    /// Opens every copy, and lets it go on with its stored order. It must be called within a runtime.
    pub fn open(dir: &Path, peers: Arc<dyn Peers>, contain: Contain) -> Result<Arc<Self>, String> {
        let failed =
            |error: std::io::Error| format!("use the data directory {}: {error}", dir.display());
        fs::DirBuilder::new().recursive(true).mode(0o700).create(dir).map_err(failed)?;
        if fs::metadata(dir).map_err(failed)?.permissions().mode() & 0o077 != 0 {
            fs::set_permissions(dir, fs::Permissions::from_mode(0o700)).map_err(failed)?;
        }
        let lock = File::open(dir).map_err(failed)?;
        lock.try_lock().map_err(|error| {
            format!("lock {}: {error}; another witness may be using it", dir.display())
        })?;
        let witness = Self {
            dir: dir.to_owned(),
            keepers: Mutex::default(),
            tickets: Tickets::new()?,
            revoked: Revoked::open(dir).map_err(failed)?,
            peers,
            contain,
            _lock: lock,
        };
        for entry in fs::read_dir(dir).map_err(failed)? {
            let path = entry.map_err(failed)?.path();
            if let Some(name) = path
                .file_name()
                .and_then(|it| it.to_str())
                .filter(|it| is_name(it) && directory::exists(&path))
            {
                witness.keeper(name).map_err(|error| error.to_string())?;
            }
        }
        Ok(Arc::new(witness))
    }

    fn keeper(&self, cluster: &str) -> Result<Arc<Keeper>, Error> {
        let mut keepers = lock(&self.keepers);
        if let Some(keeper) = keepers.get(cluster) {
            return Ok(keeper.clone());
        }
        if !is_name(cluster) || keepers.len() >= GroupState::CLUSTERS {
            return Err(Error::Failed(
                "the cluster's name is invalid, or the witness has too many clusters".into(),
            ));
        }
        let keeper = Arc::new(Keeper::start(
            cluster,
            self.dir.join(cluster),
            self.peers.clone(),
            self.contain,
        )?);
        keepers.insert(cluster.to_owned(), keeper.clone());
        Ok(keeper)
    }

    /// The state of one cluster's copy.
    pub async fn probe(&self, cluster: &str, mut probe: Probe) -> Result<Answer, Error> {
        self.revoked.add(std::mem::take(&mut probe.revoked));
        self.keeper(cluster)?.probe(probe).await
    }

    /// Whether a manager has named the certificate with this SHA-256 as revoked.
    pub fn is_revoked(&self, fingerprint: &str) -> bool {
        self.revoked.contains(fingerprint)
    }

    /// Carries out an order, and answers once it is durable.
    pub async fn command(&self, cluster: &str, order: Order) -> Result<Answer, Error> {
        if let WitnessCommand::Copy { source, .. } = &order.command {
            self.refuse_second_copy(cluster, source).await?;
        }
        self.keeper(cluster)?.command(order).await
    }

    /// The primary counts two such copies as one acker, and a failover would seal only one of them.
    async fn refuse_second_copy(&self, cluster: &str, new: &WitnessSource) -> Result<(), Error> {
        let keepers = lock(&self.keepers).clone();
        for (other, keeper) in keepers.iter().filter(|(name, _)| *name != cluster) {
            if keeper
                .followed()
                .await
                .is_some_and(|old| old.witness == new.witness && old.is_of_same_server(new))
            {
                return Err(Error::Failed(format!(
                    "it already follows {} for the cluster {other}; give the cluster that name, or stop one witness at a time and delete its folder {other}",
                    new.primary
                )));
            }
        }
        Ok(())
    }

    /// A login to a sealed copy. The candidate will connect to one of these names or addresses.
    pub fn ticket(&self, cluster: &str, names: Option<Vec<String>>) -> Result<Ticket, Error> {
        self.tickets.issue(&*self.keeper(cluster)?, names)
    }

    /// The state of a copy that acknowledges in that epoch, as soon as it differs from the known one. Two addresses may lead
    /// to one process, so the copy must belong to another witness than the one that asks.
    pub async fn held(
        &self,
        cluster: &str,
        Asking { witness, epoch, known }: Asking,
    ) -> Result<Held, Error> {
        let refusal = || Error::Failed("it does not acknowledge that primary".into());
        let mut state = lock(&self.keepers).get(cluster).ok_or_else(refusal)?.state.clone();
        let held = |state: &keeper::State| {
            let copy = state.answer.facts.copy.as_ref().filter(|it| it.source.witness != witness);
            let copy =
                copy.filter(|it| it.source.epoch == epoch && it.duty == WitnessDuty::Acknowledge);
            copy.map(|it| Held {
                transactions: it.holding.received.clone(),
                is_connected: it.is_connected,
            })
        };
        drop(
            timeout(
                peers::WAIT,
                state.wait_for(|it| held(it).is_some_and(|held| Some(&held) != known.as_ref())),
            )
            .await,
        );
        held(&state.borrow()).ok_or_else(refusal)
    }

    /// Ends once every copy that is to acknowledge has caught up with its primary, or has failed to connect.
    pub async fn settled(&self, limit: Duration) {
        let states: Vec<_> = lock(&self.keepers).values().map(|it| it.state.clone()).collect();
        let all = async {
            for mut state in states {
                drop(state.wait_for(|it| it.is_settled).await);
            }
        };
        drop(timeout(limit, all).await);
    }
}

/// A cluster's name is the name of its directory.
fn is_name(text: &str) -> bool {
    (1..=48).contains(&text.len())
        && text.chars().all(|it| it.is_ascii_alphanumeric() || matches!(it, '_' | '-'))
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Sixteen random bytes in hexadecimal digits.
fn random() -> String {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).expect("the kernel has random bytes");
    format!("{:032x}", u128::from_le_bytes(bytes))
}
