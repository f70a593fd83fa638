//! `conclave server add` with `mariadb-backup` or with the user's hook.

use conclave_core::{
    model::{Copier, GtidSet, ServerDefinition, ServerFacts, ServerName, Setting, not_cloned},
    newcomer,
    ports::{Adjustment, Clock, Hooks, Mysql, Place, Remote, RemoteCommand, Session, SqlAction},
    step::copy,
};

use super::{Ended, Job, deadline, refuse};
use crate::{
    adapters::clock::SystemClock,
    api::{desk::Desk, pb::ClusterApplyRequest},
};

impl<D: Desk> Job<D> {
    /// The argument is JSON: the donor's name and the new server's entry.
    pub(super) async fn seed(&self, argument: &str) -> Ended {
        let (donor, server): (ServerName, ServerDefinition) =
            serde_json::from_slice(argument.as_bytes()).map_err(|it| it.to_string())?;
        let (mysql, donor) = (self.mysql()?, &self.place(&donor)?);
        let mut new = Place { server: server.clone(), ..self.primary()? };
        let (copier, wanted) = self.check_empty(&new, donor).await?;
        if copier == Copier::Backup {
            let found = mysql.whereabouts(&new, deadline()).await?;
            let report = self
                .remote()?
                .check_host(&new, &found, &[], deadline().since(SystemClock.now()))
                .await?;
            let unknown = || {
                format!(
                    "nothing was changed: the SSH login of {} does not lead to the host of its mysqld",
                    server.name
                )
            };
            new.server.data_dir = report.files.ok_or_else(unknown)?.data_dir;
        }
        let (new, long) = (&new, SystemClock.now().plus(copy::LONGEST));
        let work = async {
            if let Copier::Hook(name) = &copier {
                let hooks = self
                    .service
                    .desk
                    .hosts()
                    .ok_or_else(|| "this manager runs no hooks".to_owned())?
                    .1;
                self.install_plugins(new, donor).await?;
                return Ok(hooks.rebuild(name, (donor, new), self.token(), long).await?);
            }
            self.remote()?.back_up((donor, new), self.token(), long).await?;
            self.check_turn()?;
            self.check_empty(new, donor).await?;
            self.swap(new).await
        };
        let tool = if let Copier::Hook(name) = &copier {
            format!("hook {name}")
        } else {
            "mariadb-backup".into()
        };
        self.step(
            format!("copy {} to the empty server {} with {tool}", donor.server.name, server.name),
            work,
        )
        .await?;
        // A failover during the copy is no reason to discard it.
        self.say(format!("add {} to the cluster", server.name));
        if self.is_dry { Ok(()) } else { self.add(new, server, &wanted).await }
    }

    /// Returns the tool, and the transactions that the copy must have.
    async fn check_empty(&self, new: &Place, donor: &Place) -> Ended<(Copier, GtidSet)> {
        let (mysql, definition, members) = (self.mysql()?, &self.cluster.definition, self.facts());
        let (primary, theirs) =
            (mysql.look(&self.primary()?, deadline()).await?, mysql.look(donor, deadline()).await?);
        let found = mysql.newcomer(new, deadline()).await.map_err(|error| {
            format!("{error}; start its mysqld, and create the account {} there with the privileges of conclave grants --all", new.admin_account)
        })?;
        let copier = Copier::of(definition, &new.server, &found.facts)?;
        let mut reasons: Vec<String> = newcomer::refusals(&primary, &members, &found)
            .iter()
            .map(ToString::to_string)
            .collect();
        let tables = mysql.inventory(donor, &GtidSet::empty(), deadline()).await?.others;
        let lost = tables.iter().find(|(_, engine)| copier.loses_rows_of(engine));
        reasons.extend(
            lost.map(|(table, engine)| not_cloned(donor.server.name.as_str(), table, engine)),
        );
        let is_filtered = theirs
            .replica
            .as_ref()
            .is_some_and(|it| !it.filters.is_empty() || it.delay_seconds > 0);
        let is_errant =
            !theirs.executed.is_subset(&mysql.look(&self.primary()?, deadline()).await?.executed);
        reasons.extend((is_filtered || is_errant).then(|| {
            format!(
                "{} has filters, a delay or errant transactions; name another --donor",
                donor.server.name
            )
        }));
        let is_unlogged =
            copier == Copier::Backup && theirs.replica.is_some() && theirs.not_logging().is_some();
        reasons.extend(is_unlogged.then(|| {
            format!("{} lacks log_slave_updates; name the primary with --donor", donor.server.name)
        }));
        refuse(reasons).map(|()| (copier, theirs.executed))
    }

    /// A hook that loads a dump does not restart mysqld, so the server would not load the donor's semi-sync plugins.
    async fn install_plugins(&self, new: &Place, donor: &Place) -> Ended {
        let (mysql, setting) = (self.mysql()?, Setting::Plugins);
        let mut session = mysql.attend(new, deadline()).await?;
        if setting.is_met(&mysql.look(donor, deadline()).await?)
            && !setting.is_met(&session.look(deadline()).await?)
        {
            session.act(&SqlAction::Persist { setting }, deadline()).await?;
        }
        Ok(())
    }

    async fn swap(&self, new: &Place) -> Ended {
        let (data_dir, service) = (new.server.data_dir.clone(), new.server.service.clone());
        let start = match service.clone() {
            Some(service) => RemoteCommand::StartService { service },
            None => RemoteCommand::StartKilled { data_dir: data_dir.clone() },
        };
        for command in [
            RemoteCommand::Fence { data_dir, service, vips: Vec::new() },
            copy::swap_command(new, true),
            start,
        ] {
            self.remote()?.run(new, self.token(), &command, deadline()).await?;
        }
        Ok(())
    }

    async fn add(&self, new: &Place, server: ServerDefinition, wanted: &GtidSet) -> Ended {
        let mysql = self.mysql()?;
        self.until("the start of the new mysqld", || async move {
            Ok(mysql.look(new, deadline()).await.is_ok())
        })
        .await?;
        let mut session = mysql.attend(new, deadline()).await?;
        let facts: ServerFacts = session.look(deadline()).await?;
        let mut actions = vec![SqlAction::SetReadOnly];
        actions.extend(
            facts.replica.iter().flat_map(|_| [SqlAction::StopReplica, SqlAction::ForgetSource]),
        );
        actions.extend(
            (facts.family() == conclave_core::model::Family::MariaDb)
                .then(|| Adjustment::ResumeAtBinlog.into()),
        );
        for action in &actions {
            session.act(action, deadline()).await?;
        }
        let lacks = wanted.minus(&session.look(deadline()).await?.executed);
        if !lacks.is_empty() {
            return Err(format!("{} was not added: its copy lacks {lacks}", server.name).into());
        }
        let cluster =
            self.service.desk.group().cluster(self.name()).map_err(|it| it.to_string())?.clone();
        let (adds, mut definition) = (server.name.to_string(), cluster.definition);
        definition.servers.push(server);
        let definition = serde_json::to_string(&definition).map_err(|it| it.to_string())?;
        let ask = ClusterApplyRequest {
            definition,
            replaces: Some(cluster.version),
            adds,
            ..Default::default()
        };
        Ok(self.service.cluster_apply(&self.asker, ask).await.map(drop)?)
    }
}
