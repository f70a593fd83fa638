//! The tasks that create accounts and replace passwords.

use conclave_core::{
    decide::rules::server::harden::Admission,
    model::Rotation,
    ports::{Session, SqlAction},
};
use secrecy::{ExposeSecret, SecretString};

use super::{Ended, PATIENCE, Worker, failure, pause_before};
use crate::{
    adapters::{
        mysql::Passwords,
        secrets::{
            self,
            stored::{Entries, Name},
        },
    },
    api::{
        handle::ManagerHandle,
        service::{Asker, Whom, asker},
    },
    clock::{SystemClock, wall_ms},
    tls::Rights,
};

fn manager() -> Asker {
    asker("manager", false, Rights::Manager)
}

impl Worker<'_> {
    /// Stores the entries on these managers, and returns their public SSH keys.
    pub(super) async fn spread(&mut self, whom: Whom, entries: Entries) -> Ended<Vec<String>> {
        let stored = self.service.spread(whom, &manager(), entries).await;
        Ok(stored.map_err(failure)?.public_keys.concat())
    }

    pub(super) async fn make_account(&mut self, account: &str) -> Ended {
        let (service, name, deadline) = (self.service, &self.place.cluster, self.deadline);
        let (asker, whom) = (&manager(), Whom::Majority);
        let mut tried = service.try_on(whom, asker, name, account).await;
        let key = Name::Password(account).key(name);
        let stored = self.mysql.secrets().stored().entry(&key).filter(|it| it.value.is_some());
        let lacking = tried.values().filter(|it| **it == Admission::NoPassword).count();
        if lacking == tried.len() && service.can_store_secrets() {
            service.make_password(whom, asker, name, account).await.map_err(failure)?;
            tried = service.try_on(whom, asker, name, account).await;
        } else if let Some(entry) = stored.filter(|_| lacking > 0) {
            // A manager has returned or joined since an earlier run.
            self.spread(whom, [(key, entry)].into()).await?;
            tried = service.try_on(whom, asker, name, account).await;
        }
        if tried.values().all(|it| *it == Admission::Refused) && self.facts().await?.is_writable() {
            self.session()?
                .act(&SqlAction::MakeAccount { account: account.into() }, deadline)
                .await?;
            tried = service.try_on(whom, asker, name, account).await;
        }
        // The primary refuses every manager for as long as the account is missing, so another fault comes first.
        let faults = tried.iter().filter_map(|(manager, it)| {
            Some((*it == Admission::Refused, it.fault(manager, account)?))
        });
        faults.min().map_or(Ok(()), |(_, why)| Err(failure(why)))
    }

    /// A replica without filters gets the account by replication, however late.
    pub(super) async fn copy_account(&mut self, account: &str) -> Ended {
        let (deadline, end) = (self.deadline, SystemClock.after(PATIENCE / 10));
        while self.mysql.accounts(self.place, account, deadline).await?.is_empty() {
            if !pause_before(end).await {
                let has_filters =
                    self.facts().await?.replica.is_some_and(|it| !it.filters.is_empty());
                return if has_filters {
                    self.session()?.make_local_account(account, deadline).await
                } else {
                    Ok(())
                };
            }
        }
        Ok(())
    }

    pub(super) async fn rotate(
        &mut self,
        (account, hosts): (&str, &[String]),
        phase: Rotation,
    ) -> Ended {
        let Self { mysql, place, deadline, .. } = *self;
        let (name, store, family) = (&place.cluster, mysql.secrets(), self.facts().await?.family());
        let key = Name::NextPassword(account).key(name);
        let as_next = |it: &SecretString| {
            Entries::from([(
                key.clone(),
                store.stored().next(&key, Some(it.expose_secret().into()), wall_ms()),
            )])
        };
        let missing = || failure(format!("the leader has no password of {account}"));
        let used = &store.mysql_password(name, account).ok_or_else(missing)?;
        let next = store.stored().value(&key).map(SecretString::from).ok_or_else(missing);
        let user = (account, hosts, family);
        match phase {
            Rotation::Keep => {
                self.spread(Whom::All, as_next(used)).await?;
                mysql.set_passwords(place, user, Passwords::Keep(used), deadline).await
            }
            Rotation::Make => self
                .spread(Whom::All, as_next(&secrets::new_password().map_err(failure)?))
                .await
                .map(drop),
            // A second RETAIN would drop the password that is in use.
            Rotation::Add
                if mysql
                    .hosts_with_two_passwords(place, (account, family), deadline)
                    .await?
                    .iter()
                    .any(|it| hosts.contains(it)) =>
            {
                Ok(())
            }
            Rotation::Add => {
                mysql
                    .set_passwords(place, user, Passwords::Add { old: used, new: &next? }, deadline)
                    .await
            }
            Rotation::Use => {
                let next = &next?;
                for server in self.cluster.members.keys() {
                    let at = self.place_of(Some(server))?;
                    if mysql
                        .hosts_with_two_passwords(&at, (account, family), deadline)
                        .await?
                        .is_empty()
                        && !mysql.accounts(&at, account, deadline).await?.is_empty()
                    {
                        return Err(failure(format!(
                            "{server} has not got the new password; the old one stays in use"
                        )));
                    }
                    if at.admin_account == account {
                        mysql.try_password(&at, (account, next), deadline).await?;
                    }
                }
                self.spread(Whom::All, [store.next_password(name, account, next)].into())
                    .await
                    .map(drop)
            }
            Rotation::Drop => {
                mysql.set_passwords(place, user, Passwords::Only(used), deadline).await?;
                self.service.handle().note_rotation(name, account);
                Ok(())
            }
        }
    }
}
