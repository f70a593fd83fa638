//! The checks and the items that every new server needs, whether it is added or replaces a lost one.

use std::collections::{BTreeMap, BTreeSet};

use super::{CATCH_UP_S, Planner, checks, hardening};
use crate::{
    decide::rules::{
        repair::{
            newcomer::{self, LastClone, Newcomer, Refusal},
            rejoin,
        },
        server::{identity, member, traits},
    },
    model::{
        Assumption, Boot, Copier, GtidSet, ServerDefinition, ServerFacts, ServerName, Setting,
        StepKind, Syntax, Task, not_cloned,
        routine::{Ending, Entry, Item, Kind},
    },
};

/// A newly installed server of the primary's release. It has no identity.
fn as_installed(primary: &ServerFacts) -> Newcomer {
    let facts = ServerFacts {
        uuid: String::new(),
        boot: Boot::Open,
        skips_replica_start: false,
        inbound: None,
        executed: GtidSet::empty(),
        purged: GtidSet::empty(),
        replica: None,
        semi_sync: None,
        ..primary.clone()
    };
    Newcomer { facts, schemas: Some(Vec::new()), last_clone: LastClone::None }
}

impl<'a> Planner<'a> {
    /// The new server and the primary. `None`: the request is refused.
    pub(super) fn newcomer(
        &mut self,
        name: &ServerName,
        found: Option<&Newcomer>,
    ) -> Option<(Newcomer, &'a ServerFacts)> {
        let Some(primary) = self.case.facts(self.primary) else {
            self.refuse(self.refusals.is_empty(), "the primary does not answer");
            return None;
        };
        match (found, self.found.unseen.as_ref().filter(|_| self.found.is_preview)) {
            (Some(new), _) => Some((new.clone(), primary)),
            (None, Some(why)) => {
                self.note(format!("this plan is for an empty server of the primary's release; the managers check the new server once they can log in ({why})"));
                Some((as_installed(primary), primary))
            }
            (None, None) => {
                self.refuse(self.refusals.is_empty(), format!("{name} does not answer"));
                None
            }
        }
    }

    /// Whether the server has the cluster's data. Any other server must be empty. `None`: its identity is refused.
    pub(super) fn examine(
        &mut self,
        server: &ServerDefinition,
        (new, primary): (&Newcomer, &ServerFacts),
        lost: Option<&ServerName>,
    ) -> Option<bool> {
        let (case, name) = (self.case, &server.name);
        if new.facts.uuid.is_empty() {
            return Some(false);
        }
        let members: BTreeMap<ServerName, ServerFacts> = checks::facts(case.view, self.name)
            .filter(|(name, _)| Some(*name) != lost)
            .map(|(name, it)| (name.clone(), it.clone()))
            .collect();
        let has_data = newcomer::has_the_data(&case.cluster.definition, primary, new);
        let twin = member::namesake(case.cluster, name, &new.facts.uuid).cloned();
        let twin = twin.map(Refusal::IsMember).or_else(|| {
            let namesake = members.iter().find(|(_, it)| it.server_id == new.facts.server_id);
            namesake.map(|(it, _)| Refusal::SameServerId(it.clone()))
        });
        let why = identity::against_newcomer(case, (name, &new.facts), primary, has_data);
        if let Some(why) = why.or(twin.map(|it| it.to_string())) {
            self.refuse(true, why);
            return None;
        }
        if !has_data {
            let refusals = newcomer::refusals(primary, &members, new);
            self.refusals.extend(refusals.iter().map(ToString::to_string));
            return Some(false);
        }
        let is_linked = new.facts.replica_is_running();
        self.refuse(
            !is_linked && self.was_half_copied(server),
            format!("the rebuild hook of the last command has not finished, so {name} may have GTIDs without their rows; empty it, or complete its restore and start its replication"),
        );
        // A dump of one schema sets all GTIDs too.
        let is_whole = new.facts.replica.as_ref().is_none_or(|it| it.filters.is_empty());
        let lacks = |it: &&String| {
            *it != "conclave" && new.schemas.as_ref().is_some_and(|own| !own.contains(it))
        };
        if let Some(schema) = self.found.schemas.iter().find(lacks).filter(|_| is_whole) {
            self.refuse(true, format!("{name} lacks the schema {schema}; restore a whole backup, or let it replicate until it has the schema"));
        }
        self.refuse(
            !is_linked && new.facts.replica.as_ref().is_some_and(|it| it.delay_seconds > 0),
            format!("{name} would lose its SOURCE_DELAY; start its replication first"),
        );
        if self.found.is_preview {
            self.note(format!("{name} has the cluster's data, so it gets no copy"));
        }
        Some(true)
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

    pub(super) fn harden(&self, server: &ServerName, settings: BTreeSet<Setting>) -> Item {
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

    /// The items before a copy, and the way back that stops it. `None`: no copy is possible.
    pub(super) fn prepare_copy(
        &mut self,
        server: &ServerDefinition,
        (new, primary): (&Newcomer, &ServerFacts),
        wanted: Option<&ServerName>,
    ) -> Option<(Vec<Entry>, Item)> {
        let (case, name, definition) = (self.case, &server.name, &self.case.cluster.definition);
        let copier = Copier::of(definition, server, &new.facts);
        let copier = copier.map_err(|why| self.refusals.push(why)).ok()?;
        let Some(donor) =
            rejoin::donor_among(case, name, |it| wanted.is_none_or(|wanted| wanted == it))
        else {
            self.refuse(true, "the donor must be the primary, or a healthy replica without filters, delay or errant transactions");
            return None;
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
        if self.found.is_preview {
            let tool = match &copier {
                Copier::Clone => "a clone".into(),
                Copier::Backup => "a copy by mariadb-backup".into(),
                Copier::Hook(hook) => format!("a copy by the hook {hook}"),
            };
            self.note(format!("{name} gets {tool}, and the donor is {donor}"));
        }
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
        let mut items: Vec<Entry> = Vec::new();
        items.extend((!settings.is_empty()).then(|| Entry::from(self.harden(name, settings))));
        let of_backup =
            self.boot_read_only(name, &new.facts, &copier).filter(|_| copier == Copier::Backup);
        items.extend(of_backup.map(Item::optional));
        // A complete copy is recognised by the primary's transactions.
        items.extend(primary.executed.is_empty().then(|| Entry::from(Item::Mark)));
        let stop = (!matches!(copier, Copier::Hook(_))).then(|| Item::task(name, Task::StopClone));
        Some((items, Item::WayBack(stop.into_iter().collect())))
    }

    /// The last items for a server that is in the configuration.
    pub(super) fn catch_up(&self, server: &ServerDefinition) -> Vec<Entry> {
        let (name, hardens) = (&server.name, self.case.cluster.definition.mode.counts_acks());
        let service = server.service.as_ref().filter(|_| hardens && server.ssh.is_some());
        let harden = hardens.then(|| Item::Harden(Some(name.clone())));
        let optional = harden.into_iter().chain(hardening::for_packages(self.case, name, service));
        let wait = Item::InService { server: name.clone(), wait_s: CATCH_UP_S };
        [Entry::from(wait)].into_iter().chain(optional.map(Item::optional)).collect()
    }
}
