//! Finds and sets the settings and accounts that `quorum` mode needs.

use std::{collections::BTreeMap, time::Duration};

use conclave_core::{
    decide::rules::server::harden::{self, Admission, Hardening},
    model::{ClusterName, StepKind},
    state::{Amendment, Command, Planned},
};

use super::{
    Service,
    call::{Answer, Asker, Call},
    document,
    error::ApiError,
    route::PeerError,
    secrets::Whom,
};
use crate::adapters::secrets;
use crate::api::{
    build,
    handle::ManagerHandle,
    pb::{Document, HardenRequest, TryAccountReply, TryAccountRequest, try_account_reply::Found},
};

impl<D: ManagerHandle> Service<D> {
    pub(super) async fn cluster_harden(
        &self,
        asker: &Asker,
        ask: HardenRequest,
    ) -> Result<Document, ApiError> {
        let name = ClusterName::from(ask.cluster.as_str());
        self.known(&name)?;
        let mut list = self.lacking(asker, &name, ask.apply).await;
        let planned = match ask.apply {
            true => self.plan_hardening(asker, &name, &list).await?,
            false => Vec::new(),
        };
        let view = self.handle.snapshot_of(&name).view;
        list.iter_mut().for_each(|each| each.see_step(&view, &name));
        let found = build::harden(&view, &name, &list, &planned);
        document(&found, u8::from(found.missing > 0))
    }

    pub(super) async fn try_account(
        &self,
        ask: TryAccountRequest,
    ) -> Result<TryAccountReply, ApiError> {
        let name = ClusterName::from(ask.cluster.as_str());
        self.known(&name)?;
        let (found, why) = match self.handle.try_account(&name, &ask.account).await {
            Admission::LetIn => (Found::LetIn, String::new()),
            Admission::NoPassword => (Found::NoPassword, String::new()),
            Admission::Refused => (Found::Refused, String::new()),
            Admission::Unknown { why } => (Found::Unknown, why),
        };
        Ok(TryAccountReply { found: found.into(), why })
    }

    /// The unmet requirements of every server, including those that only its host or another manager can check.
    /// With `applies`, an account for which no manager has a password gets a new one.
    async fn lacking(&self, asker: &Asker, name: &ClusterName, applies: bool) -> Vec<Hardening> {
        self.handle.audit_now(name).await;
        let mut list = harden::list(&self.handle.snapshot_of(name).view, name);
        if applies {
            // The new passwords are stored one at a time.
            for each in &mut list {
                self.try_logins(asker, name, each, true).await;
            }
        } else {
            let mut tries = Vec::new();
            for each in &mut list {
                tries.push(self.try_logins(asker, name, each, false));
            }
            futures::future::join_all(tries).await;
        }
        list
    }

    async fn try_logins(
        &self,
        asker: &Asker,
        name: &ClusterName,
        each: &mut Hardening,
        applies: bool,
    ) {
        if let Some(account) = each.account() {
            let mut tried = self.try_on(Whom::All, asker, name, account).await;
            if tried.values().all(|it| *it == Admission::NoPassword) && self.can_store_secrets() {
                if !applies {
                    return;
                }
                tried = match self.make_password(Whom::All, asker, name, account).await {
                    Ok(()) => self.try_on(Whom::All, asker, name, account).await,
                    Err(why) => [("the leader".to_owned(), Admission::Unknown { why })].into(),
                };
            }
            each.try_out(name, &tried);
        } else if applies && let Some(account) = each.channel_account() {
            each.note_login(&self.handle.try_account(name, &account).await);
        }
    }

    pub(crate) async fn make_password(
        &self,
        whom: Whom,
        asker: &Asker,
        cluster: &ClusterName,
        account: &str,
    ) -> Result<(), String> {
        let entry = self.own_secrets()?.next_password(cluster, account, &secrets::new_password()?);
        self.spread(whom, asker, [entry].into()).await.map(drop)
    }

    /// Has these managers log in to the primary with an account, each with its own password.
    pub(crate) async fn try_on(
        &self,
        whom: Whom,
        asker: &Asker,
        name: &ClusterName,
        account: &str,
    ) -> BTreeMap<String, Admission> {
        let raft = self.handle.raft();
        let managers = Vec::from_iter(whom.among(&raft));
        let asked = managers.into_iter().map(|(id, manager)| async move {
            let found = match *id == self.handle.me() {
                true => self.handle.try_account(name, account).await,
                false => self.try_at(asker, &manager.addr, name, account).await,
            };
            (format!("manager {id}"), found)
        });
        futures::future::join_all(asked).await.into_iter().collect()
    }

    async fn try_at(
        &self,
        asker: &Asker,
        address: &str,
        cluster: &ClusterName,
        account: &str,
    ) -> Admission {
        let unknown = |why: String| Admission::Unknown { why };
        let caller = Some(asker.passed_on());
        let ask = TryAccountRequest { caller, cluster: cluster.0.clone(), account: account.into() };
        let Ok(answer) =
            tokio::time::timeout(TRIED, self.peers.pass(address, Call::TryAccount(ask))).await
        else {
            return unknown(format!("no answer within {} s", TRIED.as_secs()));
        };
        match answer {
            Ok(Answer::Tried(answer)) => match answer.found() {
                Found::LetIn => Admission::LetIn,
                Found::NoPassword => Admission::NoPassword,
                Found::Refused => Admission::Refused,
                Found::Unknown => unknown(answer.why),
            },
            Ok(_) => unknown(ApiError::mismatch().message),
            Err(PeerError::Unreachable(why)) => unknown(format!("manager at {address}: {why}")),
            Err(PeerError::Lost) => {
                unknown(format!("the connection to the manager at {address} was lost"))
            }
            Err(PeerError::Answered(error)) => unknown(error.message),
        }
    }

    /// Plans the steps that meet the missing requirements, one step per server at a time.
    async fn plan_hardening(
        &self,
        asker: &Asker,
        name: &ClusterName,
        list: &[Hardening],
    ) -> Result<Vec<Planned>, ApiError> {
        let view = self.handle.snapshot_of(name).view;
        let Some((cluster, _)) = view.cluster(name) else { return Ok(Vec::new()) };
        cluster.no_routine().map_err(|it| ApiError::failed_precondition(it.to_string()))?;
        let all = harden::plans(list, cluster, &asker.actor());
        for planned in all.clone() {
            let defined =
                cluster.definition.server(&planned.target).map(|it| &it.replication_account);
            let is_amended =
                cluster.members.get(&planned.target).is_some_and(|it| it.amendment.is_some());
            if matches!(&planned.goal, StepKind::Relink { account: Some(it), .. } if Some(it) != defined)
                && !is_amended
            {
                let amendment =
                    Amendment { after: cluster.version, former_account: defined.cloned() };
                self.amend(name, planned.target.clone(), Some(amendment)).await?;
            }
            let (cluster, epoch) = (name.clone(), cluster.epoch);
            self.propose(Command::PlanRepair { cluster, epoch, planned }).await?;
        }
        Ok(all)
    }
}

/// Longest time for another manager to log in to a server.
const TRIED: Duration = Duration::from_secs(10);
