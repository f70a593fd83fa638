//! Gives the [stored secrets](crate::adapters::secrets::stored) to all managers, and keeps their copies equal.

use std::time::Duration;

use conclave_raft::{MemberNode, Status};
use futures::future::join_all;
use secrecy::ExposeSecret;
use tokio::time::{sleep, timeout};

use super::{Answer, ApiError, Asker, Call, PeerError, Service, asker, document};
use crate::{
    adapters::{
        secrets::{Secrets, stored::Entries},
        ssh,
    },
    api::{
        document::job::SecretsDocument,
        handle::ManagerHandle,
        pb::{Document, SecretsRequest},
    },
    tls::Rights,
};

/// The pause between two comparisons with the other managers, and the longest wait for one of them.
const ROUND: Duration = Duration::from_secs(5);

/// The managers that must have a secret before the work goes on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Whom {
    /// For a secret that replaces one in use.
    All,
    /// For a new secret. Every later majority has a manager with it, and the others fetch it when they answer again.
    Majority,
}

impl Whom {
    /// The managers to ask. Only the leader knows which ones are down.
    pub(super) fn among(self, raft: &Status) -> impl Iterator<Item = (&u64, &MemberNode)> {
        let is_down = move |id: &u64| {
            raft.followers.get(id).is_some_and(|it| it.last_ack.is_none_or(|age| age > DOWN))
        };
        let all = raft.voters.iter().chain(&raft.learners);
        all.filter(move |(id, _)| self == Self::All || !is_down(id))
    }
}

/// A manager that has not answered the leader for so long is not asked for a majority.
const DOWN: Duration = Duration::from_secs(2);

/// The entries that an operator gives to all managers. The leader takes such a call, because it writes the audit log.
pub(super) fn changed_by(ask: &SecretsRequest) -> Entries {
    let given = ask.spread.then(|| serde_json::from_str::<Entries>(&ask.entries).ok());
    given.flatten().unwrap_or_default()
}

impl<D: ManagerHandle> Service<D> {
    /// Without TLS any client could read the secrets.
    pub(crate) fn can_store_secrets(&self) -> bool {
        self.own_secrets().is_ok()
    }

    pub(super) fn own_secrets(&self) -> Result<&Secrets, String> {
        let mysql = self.handle.mysql().filter(|_| !self.handle.certificates().is_empty());
        Ok(mysql
            .ok_or(
                "managers without TLS store no secrets; put them into each manager's secrets file",
            )?
            .secrets())
    }

    pub(super) async fn secrets(
        &self,
        asker: &Asker,
        ask: SecretsRequest,
    ) -> Result<Document, ApiError> {
        let stored = self.own_secrets().map_err(ApiError::failed_precondition)?.stored();
        let given = Some(ask.entries.as_str())
            .filter(|it| !it.is_empty())
            .map(serde_json::from_str::<Entries>)
            .transpose();
        let mut given = given
            .map_err(|_| {
                ApiError::invalid_argument("this manager cannot read the secrets in the request")
            })?
            .unwrap_or_default();
        let answer = match ask.spread {
            true => {
                for (key, entry) in &mut given {
                    *entry = match key.split_once("/mysql/").zip(entry.value.clone()) {
                        Some(((cluster, account), new)) => {
                            self.own_secrets()
                                .map_err(ApiError::failed_precondition)?
                                .next_password(&cluster.into(), account, &new.into())
                                .1
                        }
                        None => stored.next(key, entry.value.take(), crate::clock::wall_ms()),
                    };
                }
                let whom = if ask.to_majority { Whom::Majority } else { Whom::All };
                self.spread(whom, asker, given).await
            }
            false => self.store(given),
        };
        let mut answer = answer.map_err(ApiError::failed_precondition)?;
        let is_behind = asker.rights == Rights::Manager
            && !ask.summary.is_empty()
            && ask.summary != stored.summary();
        answer.entries = stored.entries();
        answer.entries.retain(|key, _| {
            is_behind
                || !ask.cluster.is_empty() && key.starts_with(&format!("{}/mysql/", ask.cluster))
        });
        document(&answer, 0)
    }

    /// A password that this manager's own secrets override is an error, because the manager would not use it.
    fn store(&self, entries: Entries) -> Result<SecretsDocument, String> {
        let secrets = self.merge(entries.clone())?;
        for (key, entry) in entries {
            if let Some(((cluster, account), new)) = key.split_once("/mysql/").zip(entry.value)
                && secrets
                    .mysql_password(&cluster.into(), account)
                    .is_none_or(|it| it.expose_secret() != new)
            {
                return Err(format!(
                    "its secrets file has another password of {account}; remove that entry, and reload the manager"
                ));
            }
        }
        Ok(SecretsDocument {
            entries: Entries::new(),
            public_keys: vec![ssh::public_keys(secrets)],
        })
    }

    fn merge(&self, entries: Entries) -> Result<&Secrets, String> {
        let secrets = self.own_secrets()?;
        if secrets.stored().merge(entries)? {
            self.handle
                .mysql()
                .map(|it| it.refresh())
                .transpose()
                .map_err(|error| error.to_string())?;
        }
        Ok(secrets)
    }

    /// Stores the entries on these managers. The managers that lack them get them once they answer, also after an error.
    pub(crate) async fn spread(
        &self,
        whom: Whom,
        asker: &Asker,
        entries: Entries,
    ) -> Result<SecretsDocument, String> {
        let json = serde_json::to_string(&entries).map_err(|_| "cannot encode the secrets")?;
        let mut all =
            self.store(entries).map_err(|why| format!("manager {}: {why}", self.handle.me()))?;
        let ask = SecretsRequest { entries: json, ..Default::default() };
        let voters = self.handle.raft().voters;
        let mut holders = 1;
        for (id, answer) in self.ask_others(whom, asker, ask).await {
            let answer = match answer {
                None if whom == Whom::Majority => continue,
                answer => answer.unwrap_or_else(|| Err("it does not answer".into())),
            };
            all.public_keys
                .extend(answer.map_err(|why| format!("manager {id}: {why}"))?.public_keys);
            holders += usize::from(voters.contains_key(&id));
        }
        match holders * 2 > voters.len() {
            true => Ok(all),
            false => Err(format!("only {holders} of {} managers answer", voters.len())),
        }
    }

    /// `None`: that manager does not answer.
    async fn ask_others(
        &self,
        whom: Whom,
        asker: &Asker,
        ask: SecretsRequest,
    ) -> Vec<(u64, Option<Result<SecretsDocument, String>>)> {
        let (raft, ask) =
            (self.handle.raft(), &SecretsRequest { caller: Some(asker.passed_on()), ..ask });
        let me = self.handle.me();
        let others: Vec<(u64, String)> = whom
            .among(&raft)
            .filter(|(id, _)| **id != me)
            .map(|(id, it)| (*id, it.addr.clone()))
            .collect();
        let asked = others.into_iter().map(|(id, address)| async move {
            let answer = timeout(ROUND, self.peers.pass(&address, Call::Secrets(ask.clone())));
            let answer = match answer.await {
                Ok(Ok(Answer::Document(it))) => Some(
                    serde_json::from_str(&it.json)
                        .map_err(|_| "its answer is malformed".to_owned()),
                ),
                Ok(Err(PeerError::Answered(error))) => Some(Err(error.message)),
                Ok(_) | Err(_) => None,
            };
            (id, answer)
        });
        join_all(asked).await
    }

    /// Fetches the entries that this manager has missed. It runs until it is dropped.
    pub(crate) async fn follow_secrets(self) {
        let Ok(secrets) = self.own_secrets() else { return };
        loop {
            let ask = SecretsRequest { summary: secrets.stored().summary(), ..Default::default() };
            let answers =
                self.ask_others(Whom::All, &asker("manager", false, Rights::Manager), ask).await;
            // A manager that has just joined a group needs the passwords at once.
            let pause = if answers.is_empty() { ROUND / 10 } else { ROUND };
            for answer in answers.into_iter().filter_map(|(_, it)| it?.ok()) {
                if let Err(error) = self.merge(answer.entries) {
                    tracing::error!(%error, "cannot store the secrets of another manager");
                }
            }
            sleep(pause).await;
        }
    }
}
