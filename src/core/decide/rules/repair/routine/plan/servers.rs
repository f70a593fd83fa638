//! The plans that add a server, remove one, or remove Conclave from all.

use std::collections::{BTreeMap, BTreeSet};

use super::{Planner, checks, hardening};
use crate::{
    decide::rules::{
        repair::{
            newcomer::{self, Newcomer, Refusal},
            rejoin,
        },
        server::{ackers, identity, lease, member, traits},
    },
    model::{
        Assumption, Boot, Copier, GtidSet, Millis, ServerDefinition, ServerFacts, ServerName,
        Setting, StepKind, Syntax, Task, not_cloned,
        routine::{Ending, Guest, Item, Kind},
    },
    state::{Command, Reply},
};

/// The time that a new or returned replica gets to catch up, in seconds.
pub(super) const CATCH_UP_S: u64 = 1800;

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
        let Some((new, primary)) = self.found.newcomer.as_ref().zip(case.facts(self.primary))
        else {
            return self.refuse(self.refusals.is_empty(), "the primary does not answer");
        };
        let members: BTreeMap<ServerName, ServerFacts> = checks::facts(case.view, self.name)
            .map(|(name, it)| (name.clone(), it.clone()))
            .collect();
        let has_data = newcomer::has_the_data(&case.cluster.definition, primary, new);
        if let Some(why) = identity::against_newcomer(case, (name, &new.facts), primary, has_data) {
            return self.refuse(true, why);
        }
        let twin =
            member::namesake(case.cluster, name, &new.facts.uuid).cloned().map(Refusal::IsMember);
        let twin = twin.or_else(|| {
            members
                .iter()
                .find(|(_, it)| it.server_id == new.facts.server_id)
                .map(|(it, _)| Refusal::SameServerId(it.clone()))
        });
        if let Some(twin) = twin {
            return self.refuse(true, twin.to_string());
        }
        if makes_account {
            self.add(hardening::account(case, self.primary, &server.replication_account));
        }
        let is_linked = has_data && new.facts.replica_is_running();
        self.refuse(
            has_data && !is_linked && self.was_half_copied(server),
            format!("the rebuild hook of the last command has not finished, so {name} may have GTIDs without their rows; empty it, or complete its restore and start its replication"),
        );
        // A dump of one schema sets all GTIDs too.
        let is_whole =
            has_data && new.facts.replica.as_ref().is_none_or(|it| it.filters.is_empty());
        let lacks = |it: &&String| {
            *it != "conclave" && new.schemas.as_ref().is_some_and(|own| !own.contains(it))
        };
        if let Some(schema) = self.found.schemas.iter().find(lacks).filter(|_| is_whole) {
            self.refuse(true, format!("{name} lacks the schema {schema}; restore a whole backup, or let it replicate until it has the schema"));
        }
        if !has_data {
            self.refusals
                .extend(newcomer::refusals(primary, &members, new).iter().map(ToString::to_string));
            self.copy(server, (new, primary), donor);
        } else if !is_linked {
            self.refuse(
                new.facts.replica.as_ref().is_some_and(|it| it.delay_seconds > 0),
                format!("{name} would lose its SOURCE_DELAY; start its replication first"),
            );
            self.add([Item::task(name, Task::Unlink)]);
        }
        let data_dir = self.found.data_dir.clone().unwrap_or_else(|| server.data_dir.clone());
        let own = if has_data { GtidSet::empty() } else { new.facts.executed.clone() };
        self.routine.guest = Some(Guest {
            server: ServerDefinition { data_dir, ..server.clone() },
            uuid: new.facts.uuid.clone(),
            own,
        });
        let hardens = wanted.mode.counts_acks();
        if hardens && has_data && !Setting::Plugins.is_met(&new.facts) {
            self.add([self.harden(name, [Setting::Plugins].into())]);
        }
        self.add([
            Item::Define { is_linked },
            Item::InService { server: name.clone(), wait_s: CATCH_UP_S },
        ]);
        self.add(hardens.then(|| Item::Harden(Some(name.clone())).optional()));
        let service = server.service.as_ref().filter(|_| hardens && server.ssh.is_some());
        self.add(hardening::for_packages(self.case, name, service).map(Item::optional));
    }

    /// Whether the last routine has run the rebuild hook on this server, without success.
    fn was_half_copied(&self, server: &ServerDefinition) -> bool {
        let cluster = self.case.cluster;
        let last =
            cluster.routine.as_ref().filter(|_| cluster.definition.policy.rebuild_hook.is_some());
        last.is_some_and(|last| {
            let copy = last.done.iter().rfind(|(item, _)| matches!(item, Item::Copy { .. }));
            matches!(&last.kind, Kind::Add { server: it, .. } if (&it.host, it.port) == (&server.host, server.port))
                && copy.is_some_and(|(_, ending)| *ending != Ending::Done)
        })
    }

    fn harden(&self, server: &ServerName, settings: BTreeSet<Setting>) -> Item {
        Item::Step(server.clone(), StepKind::Harden { settings, by: self.routine.actor.clone() })
    }

    /// A copy restarts mysqld with the applications' accounts. A newly installed server would take their writes then.
    pub(super) fn boot_read_only(
        &self,
        server: &ServerName,
        facts: &ServerFacts,
        copier: &Copier,
    ) -> Option<Item> {
        // The record of an empty server may be that of its former host.
        let is_new = self.case.facts(self.primary).is_some_and(|it| facts.has_nothing_of(it));
        let is_known = facts.boot == Boot::ReadOnly
            || facts.boot == Boot::Unknown
                && !is_new
                && traits::of(self.case, server).boot == Boot::ReadOnly;
        let assignments = Syntax::of(facts).assignments(Setting::BootReadOnly);
        let item = match copier {
            _ if is_known || !self.case.cluster.definition.mode.counts_acks() => return None,
            Copier::Clone => self.harden(server, [Setting::BootReadOnly].into()),
            Copier::Backup => Item::task(server, Task::Options { assignments, is_of_boot: true }),
            Copier::Hook(_) => return None,
        };
        Some(item)
    }

    fn copy(
        &mut self,
        server: &ServerDefinition,
        (new, primary): (&Newcomer, &ServerFacts),
        wanted: Option<&ServerName>,
    ) {
        let (case, name, definition) = (self.case, &server.name, &self.case.cluster.definition);
        let copier = match Copier::of(definition, server, &new.facts) {
            Ok(copier) => copier,
            Err(why) => return self.refuse(true, why),
        };
        let Some(donor) =
            rejoin::donor_among(case, name, |it| wanted.is_none_or(|wanted| wanted == it))
        else {
            return self.refuse(true, "the donor must be the primary, or a healthy replica without filters, delay or errant transactions");
        };
        let unfit = definition
            .server(&donor)
            .zip(case.facts(&donor))
            .and_then(|it| copier.rejects(&new.facts, it));
        self.refusals.extend(unfit.map(|it| it.to_string()));
        let tables = traits::of(case, &donor).tables;
        self.refuse(tables.is_none() && copier == Copier::Clone && !definition.policy.assume.contains(&Assumption::TransactionalTables),
            "a clone copies the rows of InnoDB tables only, and other tables are not ruled out; see conclave status");
        let lost = tables.into_iter().flatten().find(|(engine, _)| copier.loses_rows_of(engine));
        self.refusals
            .extend(lost.map(|(engine, table)| not_cloned(donor.as_str(), &table, &engine)));
        let settings = match copier {
            // A clone brings the donor's channel and scheduled events. Neither may run after the restart.
            Copier::Clone => vec![Setting::BootReadOnly, Setting::SkipReplicaStart],
            // A hook that loads a dump does not restart mysqld, so the server would not load the donor's plugins.
            Copier::Hook(_) | Copier::Backup => {
                [Setting::Plugins].into_iter().filter(|it| it.is_met(primary)).collect()
            }
        };
        let settings: BTreeSet<Setting> =
            settings.into_iter().filter(|it| !it.is_met(&new.facts)).collect();
        self.add((!settings.is_empty()).then(|| self.harden(name, settings)));
        let of_backup =
            self.boot_read_only(name, &new.facts, &copier).filter(|_| copier == Copier::Backup);
        self.add(of_backup.map(Item::optional));
        // A complete copy is recognised by the primary's transactions.
        self.add(primary.executed.is_empty().then_some(Item::Mark));
        let stop = (!matches!(copier, Copier::Hook(_))).then(|| Item::task(name, Task::StopClone));
        self.add([
            Item::Step(name.clone(), StepKind::MakeReadOnly),
            Item::WayBack(stop.into_iter().collect()),
            Item::Copy { failures: 0 },
            Item::WayBack(Vec::new()),
        ]);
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
            let name = self.name;
            self.refusals.push(format!(
                "{server} is the only replica; add its successor first with `conclave server add`. If {server} gets a new host, \
                 run `conclave server accept {name} {server}` and `conclave rejoin {name} {server} --discard-all` instead"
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
