//! The plans that add a server, remove one, or remove Conclave from all.

use super::{Planner, checks, hardening};
use crate::{
    decide::rules::server::{ackers, lease, member},
    model::{
        GtidSet, Millis, ServerDefinition, ServerName, Setting, StepKind, Task,
        routine::{Guest, Item},
    },
    state::{Command, Reply},
};

/// Any other name may be an account that people use too.
const OWN_ACCOUNT: &str = "conclave";

/// The time in which the managers' last probes end. They would create the schema and the hosts' files again.
const LAST_PROBES: Millis = Millis(3_000);

/// Half of the default `replica_net_timeout`.
const DEFAULT_HEARTBEAT: Millis = Millis(30_000);

impl Planner<'_> {
    pub(super) fn add_server(
        &mut self,
        server: &ServerDefinition,
        donor: Option<&ServerName>,
        makes_account: bool,
    ) {
        let (case, name) = (self.case, &server.name);
        let mut wanted = case.cluster.definition.clone();
        wanted.servers.push(server.clone());
        self.refusals.extend(wanted.mistakes());
        self.refuse(server.rack.is_empty(), "--rack is empty");
        self.refuse(wanted.mode.counts_acks() && !wanted.sharing_account(name).is_empty(), "quorum mode needs a separate replication account for each server; pass --create-account, or create one on the primary and pass --replication-account");
        self.needs_repairs();
        let Some((new, primary)) = self.newcomer(name, self.found.newcomer.as_ref()) else {
            return;
        };
        let Some(has_data) = self.examine(server, (&new, primary), None) else { return };
        if makes_account {
            self.add(hardening::account(case, self.primary, &server.replication_account));
        }
        let is_linked = has_data && new.facts.replica_is_running();
        if !has_data {
            let Some((preparation, stop)) = self.prepare_copy(server, (&new, primary), donor)
            else {
                return;
            };
            self.add(preparation);
            self.add([
                Item::Step(name.clone(), StepKind::MakeReadOnly),
                stop,
                Item::Copy { failures: 0 },
                Item::WayBack(Vec::new()),
            ]);
        } else if !is_linked {
            self.add([Item::task(name, Task::Unlink)]);
        }
        let data_dir = self.found.data_dir.clone().unwrap_or_else(|| server.data_dir.clone());
        let own = if has_data { GtidSet::empty() } else { new.facts.executed.clone() };
        self.routine.guest = Some(Guest {
            server: ServerDefinition { data_dir, ..server.clone() },
            uuid: new.facts.uuid.clone(),
            own,
        });
        if wanted.mode.counts_acks() && has_data && !Setting::Plugins.is_met(&new.facts) {
            self.add([self.harden(name, [Setting::Plugins].into())]);
        }
        self.add([Item::Define { is_linked }]);
        self.add(self.catch_up(server));
    }

    /// Refuses a drain that the state would reject. Returns why the cluster would have no failover meanwhile.
    pub(super) fn check_drain(&mut self, server: &ServerName) -> Option<String> {
        let drain = Command::LeaveOut {
            cluster: self.name.clone(),
            server: server.clone(),
            by: Some(self.routine.actor.clone()),
        };
        if let Reply::Rejected { rejection } = (*self.case.view.group).clone().apply(0, 0, drain) {
            self.refuse(true, rejection.to_string());
        }
        let is_needed = ackers::is_needed_by_own_semi_sync(self.case, server);
        self.refuse(is_needed, format!("commits on {} would wait for {server} without a limit; lower its semi-sync timeout first", self.primary));
        checks::drain_ends_protection(self.case.view, self.name, server)
    }

    pub(super) fn remove_server(&mut self, server: &ServerName, anyway: bool) {
        let (case, cluster) = (self.case, self.case.cluster);
        let unprotected = self.check_drain(server).filter(|_| !anyway);
        let Some((defined, member)) =
            cluster.definition.server(server).zip(cluster.members.get(server))
        else {
            return;
        };
        if cluster.definition.servers.len() == 2 && server != self.primary {
            self.refusals.push(format!(
                "{server} is the only replica; add its successor first with `conclave server add`. If its host is lost, \
                 run `conclave host replace {}` instead",
                defined.host
            ));
            return;
        }
        self.refusals.extend(unprotected.map(|why| format!("{} would have no automatic failover without {server}: {why}; add a server first, or pass --anyway", self.name)));
        self.refusals.extend(cluster.definition.without(server).mistakes());
        let facts = case.facts(server).filter(|it| member::is_itself(cluster, server, it));
        // The guard of a lost host stays on the record.
        self.refuse(
            member.guard.is_some() && (facts.is_some() || !lease::is_missed(case, server)),
            format!(
                "the guard of {server} is running; stop and disable the unit conclave-guard there"
            ),
        );
        self.refuse(
            facts.is_some_and(|it| !it.read_only),
            format!("{server} is writable; wait until the managers have made it read-only"),
        );
        let is_by_hand = member.way_back.was_replaced_by_hand;
        let is_fenced =
            !is_by_hand && cluster.replacement_of(server).is_none_or(|it| it.is_fenced(server));
        self.refuse(facts.is_none() && cluster.formers().contains(server) && !is_fenced && !anyway,
 format!("the former primary {server} may still run, and the managers would no longer demote it; power its host off, and pass --anyway"));
        self.add(
            member.left_out.is_none().then(|| Item::WayBack(vec![Item::Undrain(server.clone())])),
        );
        if cluster.primary_term().is_some_and(|it| it.ackers.contains(server)) {
            self.refuse(
                ackers::is_indispensable(case, server),
                "too few other replicas acknowledge; repair them first",
            );
            if !ackers::acknowledges(case, server) {
                let account = defined.replication_account.clone();
                self.refuse(ackers::shares_account(case, server), format!("{server} may still acknowledge commits, and its account {account} is shared, so it cannot be locked"));
                self.note(format!("the account {account} stays locked; before you add {server} again, run ALTER USER ... ACCOUNT UNLOCK on the primary"));
                self.add([Item::Step(
                    self.primary.clone(),
                    StepKind::LockOut { server: server.clone(), account },
                )]);
            }
        }
        let mut rest = Vec::new();
        match facts {
            Some(_) => {
                let keeps_semi_sync = !cluster.definition.mode.counts_acks();
                rest.extend((defined.ssh.is_some() && !cluster.vips().is_empty() && self.is_alone(defined)).then(|| Item::Step(server.clone(), StepKind::DropVips { vips: cluster.vips() })));
                rest.extend([Task::Release { keeps_semi_sync }, Task::Uninstall { keeps_semi_sync }].map(|it| Item::task(server, it)));
                rest.extend(self.log_out(defined).filter(|_| self.is_alone(defined)));
                self.note(format!("stays: the data of {server}, read-only and with the cluster's accounts; its replication account on the other servers"));
            }
            None => self.note(format!("stays: Conclave's key, drop-in and settings on {server}, which does not answer; do not let it take writes again")),
        }
        self.add(
            [Item::Drain(server.clone())]
                .into_iter()
                .chain(facts.map(|_| Item::task(server, Task::Unlink))),
        );
        // A server without Conclave's settings must not return to service.
        self.add([Item::WayBack([rest.clone(), vec![Item::Undefine(server.clone())]].concat())]);
        self.add(rest.into_iter().map(Item::optional));
        self.add([Item::Undefine(server.clone())]);
    }

    /// Whether no other server of the cluster has this host.
    fn is_alone(&self, server: &ServerDefinition) -> bool {
        self.case
            .cluster
            .definition
            .servers
            .iter()
            .all(|it| it.name == server.name || it.ssh != server.ssh)
    }

    /// The key stays on a host that has a server of another cluster.
    fn log_out(&self, server: &ServerDefinition) -> Option<Item> {
        let others = self.case.view.group.iter().filter(|(name, _)| *name != self.name);
        let is_last =
            others.flat_map(|(_, it)| &it.definition.servers).all(|it| it.ssh != server.ssh);
        server.ssh.as_ref().map(|_| Item::task(&server.name, Task::LogOut { is_last }))
    }

    /// Gives a server the replication account that it had before `harden`, and MySQL's default heartbeat period. Only the managers
    /// know the password of an account that they have made.
    fn former_link(&self, server: &ServerName) -> Vec<Item> {
        let cluster = self.case.cluster;
        let former = cluster
            .members
            .get(server)
            .and_then(|it| it.amendment.as_ref()?.former_account.clone());
        let account = former.filter(|it| Some(it) != cluster.account_of(server));
        let link =
            self.case.facts(server).filter(|it| it.replica_is_running() && it.changes_links());
        let has_own_heartbeat = link
            .and_then(|it| it.replica.as_ref())
            .is_some_and(|it| it.options.heartbeat_ms == cluster.definition.policy.heartbeat_ms.0);
        if account.is_none() && !has_own_heartbeat {
            return Vec::new();
        }
        let login = account.iter().map(|it| Item::task(self.primary, Task::TryAccount(it.clone())));
        let relink = Item::Relink {
            server: server.clone(),
            account: account.clone(),
            heartbeat_ms: DEFAULT_HEARTBEAT,
            renews_password: false,
        };
        login.chain([Item::Ackers, relink]).collect()
    }

    pub(super) fn purge(&mut self) {
        let (cluster, definition, primary) =
            (self.case.cluster, &self.case.cluster.definition, self.primary);
        self.needs_every_server();
        for (name, member) in &cluster.members {
            self.refuse(
                member.guard.is_some(),
                format!(
                    "the guard of {name} is running; stop and disable the unit conclave-guard there"
                ),
            );
        }
        // Only the managers of a cluster can tell its witnesses to delete their copies.
        let witnesses: Vec<&str> = cluster.witnesses.keys().map(ServerName::as_str).collect();
        self.refuse(!witnesses.is_empty(), format!("the witnesses {} hold rows of the cluster; remove the [[witness]] sections from its file, apply that file, and wait until status lists no witness", witnesses.join(", ")));
        let keeps_semi_sync =
            !definition.mode.counts_acks() && cluster.primary_term().is_some_and(|it| it.acks == 0);
        let harden = (!keeps_semi_sync).then_some(Item::Harden(None));
        self.add([Item::WayBack([Item::Resume].into_iter().chain(harden).collect()), Item::Pause]);
        for server in self.servers() {
            self.add(hardening::optional(self.former_link(server)));
        }
        // The primary comes first, so that its commits never wait for a replica that no longer acknowledges.
        self.add(
            self.servers()
                .into_iter()
                .rev()
                .map(|it| Item::task(it, Task::Release { keeps_semi_sync })),
        );
        self.add([Item::Settled, Item::Leave, Item::Wait(LAST_PROBES)]);
        let mut rest: Vec<Item> = self
            .servers()
            .into_iter()
            .map(|it| Item::task(it, Task::Uninstall { keeps_semi_sync }))
            .collect();
        let account = definition
            .server(primary)
            .map_or(&definition.admin_account, |it| definition.admin_account_on(it));
        let has_foreign = !checks::foreign_replicas(self.case.view, self.name).is_empty();
        rest.extend((!has_foreign).then(|| Item::task(primary, Task::DropMadeAccounts)));
        if has_foreign {
            self.note("stays: the schema conclave and the managers' account, because a replica outside the cluster would drop them too");
        } else if account == OWN_ACCOUNT {
            rest.extend([Task::DropSchema, Task::DropAccount].map(|it| Item::task(primary, it)));
        } else {
            rest.push(Item::task(primary, Task::DropSchema));
            self.note(format!("stays: the MySQL account {account}, which people may use too"));
        }
        let is_first_on_host = |it: &&ServerDefinition| {
            definition.servers.iter().find(|other| other.ssh == it.ssh) == Some(it)
        };
        rest.extend(
            definition.servers.iter().filter(is_first_on_host).filter_map(|it| self.log_out(it)),
        );
        self.add(rest.into_iter().chain([Item::task(primary, Task::Forget)]).map(Item::optional));
        self.add([Item::Retire]);
        for vip in cluster.vips() {
            self.note(format!("stays: the VIP {}, until its host reboots; applications use it, so add it to that host's network configuration", vip.address));
        }
        let accounts = if has_foreign { "accounts" } else { "accounts in use" };
        self.note(format!("stays: the replication {accounts}, GTIDs, the settings that flush each commit, and read_only on the replicas"));
    }
}
