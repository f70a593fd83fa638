//! The tasks that undo Conclave's changes on a server and its host.

use conclave_core::{
    model::{Family, ServerFacts},
    ports::{Session, SqlAction},
};

use super::{Ended, Worker};
use crate::{
    adapters::{
        secrets::stored::{Entries, Name},
        ssh::{self, OwnOptions},
    },
    api::service::Whom,
    clock::wall_ms,
};

impl Worker<'_> {
    pub(super) async fn unlink(&mut self) -> Ended {
        let (facts, deadline) = (self.facts().await?, self.deadline);
        for action in [SqlAction::StopReplica, SqlAction::ForgetSource]
            .iter()
            .filter(|_| facts.replica.is_some())
        {
            self.session()?.act(action, deadline).await?;
        }
        Ok(())
    }

    /// Deletes Conclave's files, and returns the options that remain.
    async fn remove_files(&mut self, facts: &ServerFacts) -> Ended<Option<OwnOptions>> {
        match self.place.server.ssh {
            Some(_) => {
                self.remote.remove_files(self.place, !facts.is_writable(), self.deadline).await
            }
            None => Ok(None),
        }
    }

    pub(super) async fn release(&mut self, keeps_semi_sync: bool) -> Ended {
        let (facts, name, deadline) =
            (&self.facts().await?, &self.place.server.name, self.deadline);
        let options = self.remove_files(facts).await?;
        let is_named = options.as_ref().is_some_and(|it| it.plugins.contains("semi"));
        if !keeps_semi_sync {
            self.session()?.end_semi_sync(facts, is_named, deadline).await?;
            self.notes.extend(is_named.then(|| format!("stays: semi-sync on {name}, which its option files name; its timeout is 10 s until mysqld reads them again")));
        }
        if facts.has_persist() {
            let boots_read_only = options.is_none_or(|it| it.boots_read_only);
            self.session()?
                .reset_persisted(facts, (keeps_semi_sync, boots_read_only), deadline)
                .await?;
        } else if facts.is_writable() && options.is_none_or(|it| it.boots_read_only) {
            self.notes.push(format!("remove read_only from the option files of {name}, or the primary may be read-only after its next start"));
        }
        Ok(())
    }

    /// A plugin that an option file names stays, because mysqld would not start without it.
    pub(super) async fn uninstall(&mut self, keeps_semi_sync: bool) -> Ended {
        let (facts, deadline) = (self.facts().await?, self.deadline);
        let Some(options) =
            self.remove_files(&facts).await?.filter(|_| facts.family() == Family::Mysql)
        else {
            return Ok(());
        };
        let mut plugins = self.mysql.plugins(self.place, deadline).await?;
        plugins.retain(|it| {
            if it == "clone" {
                !options.plugins.contains(it)
            } else {
                !keeps_semi_sync && !options.plugins.contains("semi")
            }
        });
        if plugins.is_empty() {
            Ok(())
        } else {
            self.session()?.uninstall(&plugins, deadline).await
        }
    }

    /// The managers name such an account `repl_SERVER`, and store its password.
    pub(super) async fn drop_made_accounts(&mut self) -> Ended {
        let (definition, prefix) =
            (&self.cluster.definition, Name::Password("").key(&self.place.cluster));
        let stored = self.mysql.secrets().stored().entries();
        let made = stored
            .iter()
            .filter(|(_, it)| it.value.is_some())
            .filter_map(|(key, _)| key.strip_prefix(&prefix));
        let used = definition.replication_accounts();
        for account in made.filter(|it| {
            it.strip_prefix("repl_").is_some_and(|it| definition.server(&it.into()).is_some())
                && !used.contains(it)
                && !definition.is_for_managers(&(*it).into())
        }) {
            self.mysql.drop_account(self.place, account, self.deadline).await?;
        }
        Ok(())
    }

    pub(super) async fn log_out(&mut self, is_last: bool) -> Ended {
        let keys = match self.service.can_store_secrets() {
            true => self.spread(Whom::Majority, Entries::new()).await?,
            false => ssh::public_keys(self.mysql.secrets()),
        };
        if !self.remote.remove_login(self.place, (is_last, &keys), self.deadline).await? && is_last
        {
            self.notes.push(format!(
                "stays: the managers' SSH key on {}, which conclave init has not made",
                self.place.server.name
            ));
        }
        Ok(())
    }

    pub(super) async fn forget(&mut self) -> Ended {
        let (stored, prefix) = (self.mysql.secrets().stored(), format!("{}/", self.place.cluster));
        let keys = stored.entries().into_keys().filter(|key| key.starts_with(&prefix));
        let deleted: Entries =
            keys.map(|key| (key.clone(), stored.next(&key, None, wall_ms()))).collect();
        if deleted.is_empty() { Ok(()) } else { self.spread(Whom::All, deleted).await.map(drop) }
    }
}
