//! The certificates that the managers use. The leader asks the others for theirs, and each logs the expiry of its own.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use conclave_raft::Node;
use futures::future::join_all;

use super::ballot::Booths;
use crate::{
    api::handle::ManagerCertificate,
    clock::wall_s,
    contain::Unpoisoned,
    tls::{Holder, Keyring, RENEW_MANAGER, WARNING_S, expiry_phrase},
};

/// The pause between two rounds of asking.
const PAUSE: Duration = Duration::from_secs(2);

#[derive(Clone, Default)]
pub(super) struct Certificates {
    own: Option<Keyring>,
    others: Arc<Mutex<BTreeMap<u64, ManagerCertificate>>>,
}

impl Certificates {
    pub(super) fn new(own: Option<Keyring>) -> Self {
        Self { own, others: Arc::default() }
    }

    pub(super) fn all(&self, me: u64) -> BTreeMap<u64, ManagerCertificate> {
        let own = self.own.as_ref().map(Keyring::holder);
        let mut all = self.others().clone();
        all.extend(
            own.map(|it| (me, ManagerCertificate { expires_s: it.expires_s, sha256: it.sha256 })),
        );
        all
    }

    /// Runs until it is dropped. A manager that does not answer keeps its last answer.
    pub(super) async fn collect(self, node: Node, booths: Booths) {
        loop {
            let mut members = node.status().voters;
            let is_asked = self.own.is_some() && node.leadership().borrow().is_me;
            members.retain(|id, _| is_asked && *id != node.id());
            let answers = join_all(members.values().map(|it| booths.certificate(&it.addr))).await;
            self.others().retain(|id, _| members.contains_key(id));
            for (id, answer) in members.keys().zip(answers) {
                let found = answer.map(|it| {
                    (*id, ManagerCertificate { expires_s: it.expires_s, sha256: it.sha256 })
                });
                self.others().extend(found);
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    fn others(&self) -> MutexGuard<'_, BTreeMap<u64, ManagerCertificate>> {
        self.others.lock().unpoisoned()
    }
}

/// The state of a certificate. It is logged whenever it changes, so the numbers make a line repeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Validity {
    Lasting,
    Expiring { days_left: u64 },
    Expired { hours_ago: u64 },
}

impl Validity {
    fn of(certificate: &Holder, now_s: u64) -> Self {
        match certificate.expires_s.checked_sub(now_s) {
            None => Self::Expired { hours_ago: (now_s - certificate.expires_s) / 3600 },
            Some(left @ ..=WARNING_S) => Self::Expiring { days_left: left / 86_400 },
            Some(_) => Self::Lasting,
        }
    }
}

/// Logs the expiry of this process's certificate: daily before it, and hourly after it. The command line cannot connect
/// after the expiry, so status no longer shows it. Runs until it is dropped.
pub(super) async fn log_expiry(keyring: Option<Keyring>) {
    let Some(keyring) = keyring else { return };
    let mut logged = Validity::Lasting;
    loop {
        let (own, now_s) = (keyring.holder(), wall_s());
        let validity = Validity::of(&own, now_s);
        if std::mem::replace(&mut logged, validity) != validity {
            let (name, expires) = (&own.name, expiry_phrase(own.expires_s, now_s));
            let fact = format!("the certificate {name}, or its authority, {expires}");
            match validity {
                Validity::Lasting => tracing::info!("{fact}"),
                Validity::Expiring { .. } => tracing::warn!("{fact}; {RENEW_MANAGER}"),
                Validity::Expired { .. } => tracing::error!(
                    "{fact}; open connections stay, but other managers, guards, proxies, load \
                     balancers and the command line may refuse new ones; do not restart this \
                     process; {RENEW_MANAGER}"
                ),
            }
        }
        tokio::time::sleep(PAUSE).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tls::Rights;

    #[test]
    fn validity_changes_daily_for_30_days_before_the_expiry_and_hourly_after_it() {
        let certificate = Holder {
            name: "m1".into(),
            rights: Rights::Manager,
            addresses: Vec::new(),
            expires_s: 100 * 86_400,
            sha256: String::new(),
        };
        let at = |(day, second): (u64, u64)| Validity::of(&certificate, day * 86_400 + second);
        assert_eq!(
            [(69, 86_399), (70, 1), (71, 0), (100, 0), (100, 1), (100, 3600)].map(at),
            [
                Validity::Lasting,
                Validity::Expiring { days_left: 29 },
                Validity::Expiring { days_left: 29 },
                Validity::Expiring { days_left: 0 },
                Validity::Expired { hours_ago: 0 },
                Validity::Expired { hours_ago: 1 },
            ]
        );
    }
}
