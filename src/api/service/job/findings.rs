//! Asks the servers and the other managers for the facts that a routine's plan needs. It changes nothing.

use std::{collections::BTreeSet, time::Duration};

use conclave_core::{
    decide::{
        rules::{
            repair::{
                newcomer::Newcomer,
                routine::{self, Findings, Rotated},
            },
            server::harden::Admission,
        },
        view::place,
    },
    model::{
        ClusterName, Copier, Family, Mono, Password, ServerDefinition, replacement::Replacement,
        routine::Kind,
    },
    ports::{Clock, Place, PortError, Trouble},
    state::ClusterState,
};
use secrecy::{ExposeSecret, SecretString};

use crate::{
    adapters::mysql::MysqlPort,
    api::{
        handle::ManagerHandle,
        service::{Asker, Service, Whom},
    },
    clock::SystemClock,
};

/// The longest wait for one answer.
pub(super) const ANSWER: Duration = Duration::from_secs(5);

fn deadline() -> Mono {
    SystemClock.after(ANSWER)
}

struct Inquiry<'a, D> {
    service: &'a Service<D>,
    asker: &'a Asker,
    mysql: &'a MysqlPort,
    cluster: &'a ClusterState,
    primary: Place,
    found: Findings,
}

impl<D: ManagerHandle> Service<D> {
    pub(super) async fn findings(
        &self,
        asker: &Asker,
        name: &ClusterName,
        kind: &Kind,
        is_preview: bool,
    ) -> Result<Findings, PortError> {
        let group = self.handle.group();
        let known = group
            .get(name)
            .filter(|it| it.no_routine().is_ok())
            .and_then(|it| Some((it, place(it, it.primary()?)?, self.handle.mysql()?)));
        let Some((cluster, primary, mysql)) = known else { return Ok(Findings::default()) };
        let found = Findings { is_preview, ..Findings::default() };
        let mut inquiry = Inquiry { service: self, asker, mysql, cluster, primary, found };
        // `conclave cluster harden` has had the servers audited just before its preview.
        if matches!(kind, Kind::Prepare | Kind::Add { .. })
            || matches!(kind, Kind::Harden { .. }) && !is_preview
        {
            self.handle.audit_now(name).await;
        }
        match kind {
            Kind::Harden { gtids } => inquiry.settings(*gtids).await,
            Kind::Prepare | Kind::Gtids => inquiry.settings(false).await,
            Kind::Passwords { accounts } => inquiry.accounts(accounts).await?,
            Kind::Add { server, makes_account, .. } => {
                inquiry.added(server, *makes_account).await?
            }
            Kind::Replace { request, .. } => inquiry.successors(request).await?,
            Kind::Drill { .. } => self.handle.survey(name).await,
            Kind::Account { .. }
            | Kind::Restart { .. }
            | Kind::Rebuild { .. }
            | Kind::Remove { .. }
            | Kind::Purge => {}
        }
        Ok(inquiry.found)
    }
}

impl<D: ManagerHandle> Inquiry<'_, D> {
    fn places(&self) -> Vec<Place> {
        self.cluster.members.keys().filter_map(|it| place(self.cluster, it)).collect()
    }

    fn refuse(&mut self, is_so: bool, why: String) {
        self.found.refusals.extend(is_so.then_some(why));
    }

    async fn settings(&mut self, gets_gtids: bool) {
        let view = self.service.handle.snapshot_of(&self.primary.cluster).view;
        let (mysql, mut asked) = (self.mysql, Vec::new());
        for at in self.places() {
            let facts = routine::facts(&view, &at.cluster)
                .find(|(name, _)| **name == at.server.name)
                .map(|(_, it)| it);
            let has_mode = facts.is_none_or(|it| it.has_persist());
            let may_clone =
                facts.is_some_and(|it| it.has_persist() && (it.gtid_mode || gets_gtids));
            asked.push(async move {
                let mode = match has_mode {
                    true => mysql.gtid_mode(&at, SystemClock.after(ANSWER / 3)).await.ok(),
                    false => None,
                };
                let lacks_clone = may_clone
                    && mysql
                        .plugins(&at, deadline())
                        .await
                        .is_ok_and(|all| all.iter().all(|it| it != "clone"));
                (at.server.name, mode, lacks_clone)
            });
        }
        for (server, mode, lacks_clone) in futures::future::join_all(asked).await {
            if let Some(mode) = mode {
                self.found.gtid_modes.insert(server.clone(), mode);
            }
            if lacks_clone {
                self.found.lacks_clone.insert(server);
            }
        }
    }

    /// An entry with the same user name and another password belongs to a person or another program.
    async fn accounts(&mut self, named: &[String]) -> Result<(), PortError> {
        let (definition, others) =
            (&self.cluster.definition, "rotate the other accounts with --account");
        let (name, admin) = (&definition.name, definition.admin_account.as_str());
        let secrets =
            self.service.own_secrets().map_err(|why| PortError::not_done(Trouble::Local, why))?;
        let mut all: BTreeSet<&str> =
            definition.replication_accounts().into_iter().chain([admin]).collect();
        named.iter().for_each(|it| {
            self.refuse(
                !all.contains(&**it),
                format!("the cluster configuration names no account {it}"),
            )
        });
        all.retain(|it| named.is_empty() || named.iter().any(|name| name == it));
        let text = |it: Option<SecretString>| it.map(|it| it.expose_secret().to_owned());
        let differs = self.places().iter().any(|it| {
            it.admin_account != admin
                || text(secrets.admin_password(it)) != text(secrets.mysql_password(name, admin))
        });
        self.refuse(
            differs && all.contains(admin),
            format!("the managers' account or its password differs between servers; {others}"),
        );
        let facts =
            conclave_core::ports::Mysql::look(self.mysql, &self.primary, deadline()).await?;
        let entries =
            self.mysql.setup(&self.primary, &all, deadline()).await?.accounts.unwrap_or_default();
        for account in
            all.into_iter().filter(|_| facts.has_persist() || facts.family() == Family::MariaDb)
        {
            let doubled = self
                .mysql
                .hosts_with_two_passwords(&self.primary, (account, facts.family()), deadline())
                .await?;
            let own =
                entries.iter().filter(|it| it.user == account && it.password == Password::Right);
            let hosts = Some(own.map(|it| it.host.clone()).collect::<Vec<_>>())
                .filter(|it| !it.is_empty())
                .unwrap_or(doubled.clone());
            self.refuse(hosts.is_empty(), format!("{account} has another password than the leader, or an unsupported authentication plugin; {others}"));
            // A manager's login would fail for an account that is tied to a replica's host.
            if account == admin || hosts.iter().any(|it| it == "%") {
                self.try_logins(account, Whom::All).await;
            }
            self.found.rotated.push(Rotated {
                account: account.into(),
                is_unfinished: hosts.iter().any(|it| doubled.contains(it)),
                hosts,
            });
        }
        Ok(())
    }

    /// Any manager may have to start a server's replication. One that is down gets the password of a new server when it returns.
    async fn try_logins(&mut self, account: &str, whom: Whom) {
        let cluster = &self.primary.cluster;
        for (manager, found) in self.service.try_on(whom, self.asker, cluster, account).await {
            let is_needed = whom == Whom::All || !matches!(found, Admission::Unknown { .. });
            self.found.refusals.extend(found.fault(&manager, account).filter(|_| is_needed));
        }
    }

    /// A new server, and its data directory if the copy needs that. `gets_account`: the command creates the managers' account there.
    async fn newcomer(
        &mut self,
        server: &ServerDefinition,
        gets_account: bool,
    ) -> Result<Option<(Newcomer, Option<String>)>, PortError> {
        let definition = &self.cluster.definition;
        let new = Place {
            server: server.clone(),
            admin_account: definition.admin_account_on(server).clone(),
            cluster: definition.name.clone(),
        };
        let may_be_unseen = gets_account && self.found.is_preview;
        let found = match self.mysql.newcomer(&new, deadline()).await {
            Ok(found) => found,
            Err(error)
                if may_be_unseen
                    && matches!(error.trouble, Trouble::Denied | Trouble::Answered) =>
            {
                self.found.unseen = Some(error.why);
                return Ok(None);
            }
            Err(error) => {
                let why = format!(
                    "{error}; start its mysqld, and create the account {} there with the privileges of conclave grants --all",
                    new.admin_account
                );
                return Err(PortError { why, ..error });
            }
        };
        let hosts = self.service.handle.hosts();
        let Some((remote, _)) =
            hosts.filter(|_| Copier::of(definition, server, &found.facts) == Ok(Copier::Backup))
        else {
            return Ok(Some((found, None)));
        };
        let whereabouts = self.mysql.whereabouts(&new, deadline()).await?;
        let limit = deadline().since(SystemClock.now());
        let report = match remote.check_host(&new, &whereabouts, &[], limit).await {
            Err(error) if may_be_unseen => {
                self.found.unseen = Some(error.why);
                return Ok(Some((found, None)));
            }
            report => report?,
        };
        let data_dir = report.files.map(|it| it.data_dir);
        self.refuse(
            data_dir.is_none(),
            format!("the SSH login of {} does not lead to the host of its mysqld", server.name),
        );
        Ok(Some((found, data_dir)))
    }

    async fn schemas(&mut self) -> Result<(), PortError> {
        let primary = self.mysql.newcomer(&self.primary, deadline()).await?;
        self.found.schemas = primary.schemas.unwrap_or_default();
        Ok(())
    }

    async fn added(
        &mut self,
        server: &ServerDefinition,
        makes_account: bool,
    ) -> Result<(), PortError> {
        if let Some((found, data_dir)) = self.newcomer(server, makes_account).await? {
            (self.found.newcomer, self.found.data_dir) = (Some(found), data_dir);
        }
        self.schemas().await?;
        if makes_account {
            return Ok(());
        }
        let account = server.replication_account.as_str();
        let setup = self.mysql.setup(&self.primary, &[account].into(), deadline()).await?;
        let entries = setup.accounts.unwrap_or_default();
        if !entries.iter().any(|it| it.host != "%" && it.password == Password::Right) {
            self.try_logins(account, Whom::Majority).await;
        }
        Ok(())
    }

    async fn successors(&mut self, request: &Replacement) -> Result<(), PortError> {
        let cluster = self.cluster;
        for lost in routine::lost_servers(cluster, request) {
            // The plan refuses that, whatever the new host has.
            if cluster.is_primary(&lost.name) {
                return Ok(());
            }
            if let Some(found) = self.newcomer(&request.moved(lost), true).await? {
                self.found.successors.insert(lost.name.clone(), found);
            }
        }
        self.schemas().await
    }
}
