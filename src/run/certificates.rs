//! The certificates that the managers use. The leader asks the others for theirs.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use futures::future::join_all;

use super::ballot::Booths;
use crate::{api::desk::ManagerCertificate, contain::Unpoisoned, raft::Node, tls::Keyring};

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
