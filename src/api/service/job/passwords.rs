//! Replaces the passwords of the managers' account and of the replication accounts.
//!
//! Each account accepts both passwords until every manager, replica and witness has the new one. The password that the managers
//! use is therefore valid at every moment, wherever the job stops.

use std::collections::BTreeSet;

use conclave_core::{
    decide::{ClusterView, harden::Admission, routine, witness},
    model::{Family, Millis, Mono, Regime, ServerName, StepKind},
};
use secrecy::{ExposeSecret, SecretString};

use super::{Ended, Job, deadline, refuse};
use crate::{
    adapters::{mysql::Passwords, secrets},
    api::desk::Desk,
};

impl<D: Desk> Job<D> {
    pub(super) async fn rotate_passwords(&self, only: &str) -> Ended {
        refuse(routine::unsettled(&self.view(), self.name()))?;
        let accounts = self.accounts(only)?;
        let family = self.facts().values().next().map_or(Family::Mysql, |it| it.family());
        let has_foreign =
            only.is_empty() && !routine::foreign_replicas(&self.view(), self.name()).is_empty();
        let why = "a replica outside the cluster would get the new passwords too; name the accounts that no program uses there with --account";
        refuse(has_foreign.then(|| why.to_owned()).into_iter().collect())?;
        refuse(self.against_rotation(&accounts, family).await?)?;
        for account in &accounts {
            let (mysql, primary, user) =
                (self.mysql()?, &self.primary()?, (account.as_str(), family));
            let missing = || format!("the leader has no password of {account}");
            let old = &mysql.secrets().mysql_password(self.name(), account).ok_or_else(missing)?;
            if mysql.has_two_passwords(primary, user, deadline()).await? {
                let keep = async {
                    Ok(mysql.set_passwords(primary, user, Passwords::Keep(old), deadline()).await?)
                };
                self.step(format!("{account}: complete an earlier rotation"), keep).await?;
                self.switch_to(user, old).await?;
            }
            let new = &secrets::new_password()?;
            let add = async {
                Ok(mysql
                    .set_passwords(primary, user, Passwords::Add { old, new }, deadline())
                    .await?)
            };
            self.step(format!("{account}: add a new password beside the old one"), add).await?;
            self.switch_to(user, new).await?;
            if !self.is_dry {
                self.service.desk.note_rotation(self.name(), account);
            }
        }
        Ok(())
    }

    /// Creates a new server's replication account, unless the managers can log in with it already.
    pub(super) async fn make_account(&self, account: &str) -> Ended {
        let tried = self.service.try_everywhere(&self.asker, self.name(), account).await;
        if tried.values().any(|it| *it == Admission::LetIn) {
            return Ok(());
        }
        let create = async {
            if tried.values().all(|it| *it == Admission::NoPassword) {
                self.service.make_password(&self.asker, self.name(), account).await?;
            }
            let goal = |regime: &Regime| StepKind::MakeAccount {
                account: account.into(),
                acks: regime.acks,
                ackers: regime.ackers.clone(),
                by: self.asker.actor(),
            };
            self.chore(&self.primary()?.server.name, goal).await
        };
        self.step(format!("create the replication account {account}"), create).await
    }

    fn accounts(&self, only: &str) -> Ended<BTreeSet<String>> {
        let definition = &self.cluster.definition;
        let mut all: BTreeSet<String> =
            definition.replication_accounts().into_iter().map(Into::into).collect();
        all.insert(definition.admin_account.clone());
        let named: BTreeSet<String> =
            only.split(',').filter(|it| !it.is_empty()).map(Into::into).collect();
        refuse(
            named
                .difference(&all)
                .map(|it| format!("the cluster configuration names no account {it}"))
                .collect(),
        )?;
        Ok(if named.is_empty() { all } else { named })
    }

    async fn against_rotation(
        &self,
        accounts: &BTreeSet<String>,
        family: Family,
    ) -> Ended<Vec<String>> {
        let (secrets, admin) =
            (self.service.own_secrets()?, &self.cluster.definition.admin_account);
        let others = "rotate the other accounts with --account";
        let old =
            self.facts().into_iter().filter(|(_, it)| family == Family::Mysql && !it.has_persist());
        let mut out: Vec<String> = old
            .map(|(name, _)| {
                format!("{name} is older than MySQL 8.0.26; change its passwords by hand")
            })
            .collect();
        let foreign = routine::foreign_replicas(&self.view(), self.name());
        out.extend(
            foreign
                .intersection(accounts)
                .map(|it| format!("a replica outside the cluster uses {it}; {others}")),
        );
        let view = self.view();
        let silent = witness::list(&view, self.name()).into_iter().filter(|it| it.facts.is_none());
        let silent =
            silent.map(|it| it.definition).filter(|it| accounts.contains(&it.replication_account));
        out.extend(silent.map(|it| format!("witness {} does not answer; {others}", it.name)));
        if accounts.contains(admin) {
            let text = |it: Option<SecretString>| it.map(|it| it.expose_secret().to_owned());
            let usual = text(secrets.mysql_password(self.name(), admin));
            let differs = self
                .places()
                .iter()
                .any(|it| it.admin_account != *admin || text(secrets.admin_password(it)) != usual);
            out.extend(differs.then(|| {
                format!("the managers' account or its password differs between servers; {others}")
            }));
            let has_guard = self.cluster.members.values().any(|it| it.guard.is_some());
            out.extend(has_guard.then(|| {
                format!(
                    "guards read the password of {admin} from their own secrets files; {others}"
                )
            }));
        }
        for account in accounts {
            let plugins =
                self.mysql()?.authentication(&self.primary()?, account, deadline()).await?;
            let is_odd =
                family == Family::MariaDb && plugins.iter().any(|it| it != "mysql_native_password");
            out.extend(
                is_odd.then(|| format!("{account} does not use mysql_native_password; {others}")),
            );
            let tried = self.service.try_everywhere(&self.asker, self.name(), account).await;
            out.extend(tried.into_iter().filter_map(|(manager, found)| match found {
                Admission::LetIn => None,
                Admission::NoPassword => Some(format!("{manager} has no password of {account}")),
                Admission::Refused => {
                    Some(format!("the primary refuses {account} with the password of {manager}"))
                }
                Admission::Unknown { why } => {
                    Some(format!("{manager} cannot try {account}: {why}"))
                }
            }));
        }
        Ok(out)
    }

    /// Makes `password`, which the primary accepts, the only one in use.
    async fn switch_to(&self, user: (&str, Family), password: &SecretString) -> Ended {
        let (mysql, account) = (self.mysql()?, user.0);
        let spread = async {
            self.await_replicas().await?;
            for place in self.places().iter().filter(|it| it.admin_account == account) {
                mysql.try_password(place, (account, password), deadline()).await?;
            }
            let entry = mysql.secrets().next_password(self.name(), account, password);
            Ok(self.service.spread(&self.asker, [entry].into()).await.map(drop)?)
        };
        self.step(
            format!("{account}: give that password to every manager, once all servers accept it"),
            spread,
        )
        .await?;
        for (name, facts) in
            self.facts().into_iter().filter(|(name, _)| !self.cluster.is_primary(name))
        {
            let Some(link) = facts.replica.filter(|it| it.account == account) else { continue };
            let line = format!("{account}: store it on {name}, whose receiver reconnects");
            self.step(line, self.relink(name, account, Millis(link.options.heartbeat_ms))).await?;
        }
        let witnesses = self.cluster.definition.policy.witnesses.iter();
        for name in witnesses.filter(|it| it.replication_account == account).map(|it| &it.name) {
            let line = format!("{account}: wait until witness {name} has stored it");
            self.step(line, self.await_witness(name)).await?;
        }
        let discard = async {
            // A server that did not answer may still hold the old password.
            refuse(routine::unsettled(&self.view(), self.name()))?;
            Ok(mysql
                .set_passwords(&self.primary()?, user, Passwords::Only(password), deadline())
                .await?)
        };
        self.step(format!("{account}: remove the other password"), discard).await
    }

    /// A repair task gives the witness the leader's password.
    async fn await_witness(&self, name: &ServerName) -> Ended {
        let since = self.view().now;
        let has_it = || {
            let view = self.view();
            let seen = view.clusters.get(self.name());
            std::future::ready(Ok(seen.is_some_and(|it| has_our_password(it, name, since))))
        };
        self.until(&format!("the change of the password on witness {name}"), has_it).await
    }

    async fn relink(&self, target: ServerName, account: &str, heartbeat_ms: Millis) -> Ended {
        let goal = |regime: &Regime| StepKind::Relink {
            account: Some(account.into()),
            heartbeat_ms,
            acks: regime.acks,
            ackers: regime.ackers.clone(),
            by: self.asker.actor(),
            renews_password: true,
        };
        self.chore(&target, goal).await?;
        let is_settled =
            || std::future::ready(Ok(routine::unsettled(&self.view(), self.name()).is_empty()));
        self.until(&format!("a probe of the reconnected {target}"), is_settled).await
    }
}

/// A probe from before `since` has compared the witness's password with the old one. A witness without a copy has no password.
fn has_our_password(seen: &ClusterView, witness: &ServerName, since: Mono) -> bool {
    let probe = seen.witnesses.get(witness).filter(|it| it.at > since);
    let facts = probe.and_then(|it| it.seen.as_ref().ok());
    facts.is_some_and(|it| it.copy.as_ref().is_none_or(|copy| !copy.has_other_password))
}

#[cfg(test)]
mod tests {
    use conclave_core::{decide::view::WitnessProbe, model::GtidSet};

    use super::*;
    use crate::api::scene;

    #[test]
    fn only_an_answer_after_the_change_shows_that_a_witness_has_the_new_password() {
        let has_it = |at, has_other_password: Option<bool>| {
            let facts = has_other_password.map(|it| {
                let mut facts = scene::witness("w1", GtidSet::empty());
                facts.copy.as_mut().unwrap().has_other_password = it;
                facts
            });
            let probe =
                WitnessProbe { at: Mono(at), seen: facts.ok_or_else(|| "no answer".into()) };
            let seen =
                ClusterView { witnesses: [("w1".into(), probe)].into(), ..Default::default() };
            has_our_password(&seen, &"w1".into(), Mono(5))
        };
        let found = [
            has_it(6, Some(false)),
            has_it(4, Some(false)),
            has_it(6, Some(true)),
            has_it(6, None),
        ];
        assert_eq!(found, [true, false, false, false]);
    }
}
