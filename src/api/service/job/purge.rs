//! Removes a cluster, and undoes Conclave's changes on its servers and hosts. Replication and the applications keep running.

use conclave_core::{
    decide::routine,
    model::{Family, ServerFacts},
    ports::Place,
    state::Command,
};

use super::{Ended, Job, deadline, refuse};
use crate::{adapters::secrets::stored::Entries, api::desk::Desk, clock::wall_ms};

/// Any other name may be an account that people use too.
const OWN_ACCOUNT: &str = "conclave";

impl<D: Desk> Job<D> {
    pub(super) async fn purge(&self) -> Ended {
        let mut reasons = routine::unsettled(&self.view(), self.name());
        let guarded = self.cluster.members.iter().filter(|(_, it)| it.guard.is_some());
        reasons.extend(guarded.map(|(name, _)| {
            format!(
                "the guard of {name} is running; stop and disable the unit conclave-guard there"
            )
        }));
        // Only the managers of a cluster can tell its witnesses to delete their copies.
        reasons.extend((!self.cluster.witnesses.is_empty()).then(|| {
            format!(
                "the witnesses {} hold rows of the cluster; remove the [[witness]] sections from its file, apply that \
                 file, and wait until status lists no witness",
                crate::api::sentence::names(self.cluster.witnesses.keys())
            )
        }));
        refuse(reasons)?;
        let (facts, primary) = (self.facts(), self.primary()?);
        let has_foreign = !routine::foreign_replicas(&self.view(), self.name()).is_empty();
        let keys = match self.service.can_store_secrets() {
            true => self.service.spread(&self.asker, Entries::new()).await?.public_keys.concat(),
            false => crate::adapters::ssh::public_keys(self.mysql()?.secrets()),
        };
        let remove = async {
            self.propose(Command::RemoveCluster { cluster: self.name().clone() }).await?;
            // The managers' last probes would create the schema again.
            tokio::time::sleep(super::super::route::PATIENCE).await;
            Ok(())
        };
        self.step(
            format!("stop managing {}: no failover happens from now on", self.name()),
            remove,
        )
        .await?;
        // The primary comes first, so that its commits never wait for a replica that no longer acknowledges.
        let mut places = self.places();
        places.sort_by_key(|it| it.server.name != primary.server.name);
        for place in &places {
            if let Some(facts) = facts.get(&place.server.name) {
                self.release(place, facts).await?;
            }
        }
        match has_foreign {
            true => self.note("stays: the schema conclave and the managers' account, because a replica outside the cluster would drop them too".into()),
            false => self.drop_from(&primary).await,
        }
        for place in places.iter().filter(|it| it.server.ssh.is_some()) {
            self.log_out(place, &keys).await;
        }
        self.step("delete the cluster's secrets that the managers have stored", self.forget())
            .await?;
        let definition = &self.cluster.definition;
        for vip in definition.writer.iter().chain(&definition.readers) {
            self.note(format!("stays: the VIP {}, until its host reboots; applications use it, so add it to that host's network configuration", vip.address));
        }
        self.note("stays: the replication accounts, GTIDs, the settings that flush each commit, and read_only on the replicas".into());
        Ok(())
    }

    /// Drops the managers' schema and account. The replicas repeat those statements.
    async fn drop_from(&self, primary: &Place) {
        let schema = async { Ok(self.mysql()?.drop_schema(primary, deadline()).await?) };
        self.try_step("drop the schema conclave", "the schema conclave", schema).await;
        let account = format!("the MySQL account {}", primary.admin_account);
        if primary.admin_account != OWN_ACCOUNT {
            return self.note(format!("stays: {account}, which people may use too"));
        }
        let drop = async { Ok(self.mysql()?.drop_own_account(primary, deadline()).await?) };
        self.try_step(&format!("drop {account}"), &account, drop).await;
    }

    /// A step whose failure leaves something harmless behind.
    async fn try_step(&self, line: &str, left: &str, work: impl Future<Output = Ended>) {
        if let Err(stop) = self.step(line, work).await {
            self.note(format!("stays: {left} ({})", stop.0));
        }
    }

    /// A plugin that an option file names stays, because mysqld would not start without it.
    async fn release(&self, place: &Place, facts: &ServerFacts) -> Ended {
        let name = &place.server.name;
        let work = async {
            let options = match place.server.ssh {
                Some(_) => {
                    self.remote()?
                        .remove_files(
                            place,
                            facts.replica.is_some() && !facts.is_writable(),
                            deadline(),
                        )
                        .await?
                }
                None => None,
            };
            let is_named =
                |word: &str| options.as_ref().is_some_and(|it| it.plugins.contains(word));
            let mut session = self.session(place).await?;
            session.end_semi_sync(facts, is_named("semi"), deadline()).await?;
            if is_named("semi") {
                self.note(format!("stays: semi-sync on {name}, which its option files name; its timeout is 10 s until mysqld reads them again"));
            }
            if facts.has_persist() {
                session.reset_persisted(facts, deadline()).await?;
            } else if facts.is_writable() && options.as_ref().is_none_or(|it| it.boots_read_only) {
                self.note(format!("remove read_only from the option files of {name}, or the primary may be read-only after its next start"));
            }
            let mut plugins = self.mysql()?.plugins(place, deadline()).await?;
            plugins.retain(|it| {
                facts.family() == Family::Mysql
                    && options.is_some()
                    && !is_named(if it == "clone" { it } else { "semi" })
            });
            if !plugins.is_empty()
                && let Err(error) = session.uninstall(&plugins, deadline()).await
            {
                self.note(format!("stays: the plugins of {name} ({error})"));
            }
            Ok(())
        };
        self.step(format!("{name}: switch semi-sync off; remove Conclave's persisted settings, option file, drop-ins and plugins"), work).await
    }

    /// The key stays on a host that has a server of another cluster.
    async fn log_out(&self, place: &Place, keys: &[String]) {
        let group = self.service.desk.group();
        let others = group
            .iter()
            .filter(|(name, _)| *name != self.name())
            .flat_map(|(_, it)| &it.definition.servers);
        let is_last = others.into_iter().all(|it| it.ssh != place.server.ssh);
        let name = &place.server.name;
        let work = async {
            let was_removed =
                self.remote()?.remove_login(place, (is_last, keys), deadline()).await?;
            if is_last
                && !was_removed
                && self.places().iter().filter(|it| it.server.ssh == place.server.ssh).count() == 1
            {
                self.note(format!(
                    "stays: the managers' SSH key on {name}, which conclave init has not made"
                ));
            }
            Ok(())
        };
        let line = format!(
            "{name}: delete the fencing token{}",
            if is_last { ", and the managers' key in authorized_keys" } else { "" }
        );
        self.try_step(&line, &format!("the managers' SSH key on {name}"), work).await;
    }

    async fn forget(&self) -> Ended {
        let Ok(secrets) = self.service.own_secrets() else { return Ok(()) };
        let keys = secrets
            .stored()
            .entries()
            .into_keys()
            .filter(|key| key.starts_with(&format!("{}/", self.name())));
        let deleted =
            keys.map(|key| (key.clone(), secrets.stored().next(&key, None, wall_ms()))).collect();
        Ok(self.service.spread(&self.asker, deleted).await.map(drop)?)
    }
}
