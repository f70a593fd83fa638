//! The plan that replaces the servers and the witnesses of a lost host.
//!
//! The lost host may return, and could then acknowledge commits that no failover would look for. So in `quorum` mode each successor
//! gets a new replication account, and the old one is locked through the binlog.

use std::collections::BTreeSet;

use super::{Planner, hardening};
use crate::{
    decide::rules::{
        repair::{
            rejoin,
            routine::subjects::{earlier_successors, lost_servers},
        },
        server::{ackers, member, traits, witness},
    },
    model::{
        Boot, Discard, GtidSet, ServerDefinition, ServerName, Setting, StepKind, WitnessDefinition,
        identity,
        replacement::{Replacement, Successor},
        routine::{Entry, Item},
    },
    state::{GroupState, Standing},
};

/// The items for one server or witness.
#[derive(Default)]
struct Part {
    /// They end the lost host's acknowledgements, and change the configuration.
    change: Vec<Entry>,
    /// They bring the successor into service.
    fill: Vec<Entry>,
    /// They need commits, which wait for this very successor.
    later: Vec<Entry>,
}

fn entries(items: impl IntoIterator<Item = Item>) -> impl Iterator<Item = Entry> {
    items.into_iter().map(Entry::from)
}

impl Planner<'_> {
    pub(super) fn replace_host(&mut self, request: &Replacement, anyway: bool) {
        let (case, cluster) = (self.case, self.case.cluster);
        let (servers, all) = (lost_servers(cluster, request), &cluster.definition.policy.witnesses);
        let mut witnesses =
            Vec::from_iter(all.iter().filter(|it| request.addresses.contains(&it.host)));
        if let Some(primary) = servers.iter().find(|it| it.name == *self.primary) {
            let name = &primary.name;
            return self.refuse(true, format!("{name} is the primary; if its host is lost, `conclave status {}` shows why it has not failed over", self.name));
        }
        // Under the same address, a process that answers may be the successor.
        for WitnessDefinition { name, .. } in witnesses.iter().filter(|_| request.host.is_some()) {
            let answers = case.seen.witness(name, case.view.now).is_some();
            self.refuse(answers, format!("witness {name} answers, so its host is not lost"));
        }
        let parts = servers.iter().map(|it| &it.name).chain(witnesses.iter().map(|it| &it.name));
        let lost: BTreeSet<ServerName> = parts.cloned().collect();
        let is_spare = ackers::are_enough_without(case, &lost);
        let mut parts: Vec<Part> = Vec::new();
        for server in servers {
            parts.extend(self.replace_server(request, server, (&lost, is_spare), anyway));
        }
        if parts.is_empty() && request.host.is_none() {
            witnesses.retain(|it| witness::admitted(case, &it.name).is_none());
        }
        if parts.is_empty() && witnesses.is_empty() {
            return;
        }
        self.needs_repairs();
        self.refuse(
            case.view.group.format < GroupState::OUTLASTS_QUIET,
            "a manager runs an older version of conclave; upgrade the managers that answer, and replace a lost one with conclave group restore --only",
        );
        let mut moves = Vec::new();
        for old in &witnesses {
            moves.extend(self.replace_witness(request, old, &lost));
        }
        let names = witnesses.iter().map(|it| it.name.clone());
        let spare = (!moves.is_empty()).then(|| Item::Spare(names.clone().collect()));
        let moves = spare.into_iter().chain(moves);
        let (first, last): (Vec<Item>, Vec<Item>) = moves.partition(|_| is_spare);
        self.add(first);
        parts.iter().for_each(|it| self.add(it.change.clone()));
        parts.iter().for_each(|it| self.add(it.fill.clone()));
        parts.iter().for_each(|it| self.add(it.later.clone()));
        self.add(last);
        self.add(names.map(Item::Acknowledges));
    }

    /// No earlier server or witness has had this account, because each replacement raises the configuration's version.
    fn new_account(&self, name: &ServerName) -> String {
        const LONGEST: usize = 32;
        let end = format!("_{}", self.case.cluster.version + 1);
        let start = format!("repl_{name}");
        start.chars().take(LONGEST - end.len()).chain(end.chars()).collect()
    }

    /// A new server gets the account with its data.
    fn make_account(&self, account: &str, all_lost: &BTreeSet<ServerName>) -> Vec<Item> {
        let mut items = hardening::account(self.case, self.primary, account);
        items.retain(|it| !matches!(it, Item::Step(at, _) if all_lost.contains(at)));
        items
    }

    /// Moves a successor that has begun with the lost server's account to an account of its own.
    fn change_account(
        &mut self,
        server: &ServerDefinition,
        all_lost: &BTreeSet<ServerName>,
    ) -> Vec<Entry> {
        let account = self.new_account(&server.name);
        let mut items = self.make_account(&account, all_lost);
        let relink = Item::Relink {
            server: server.name.clone(),
            account: Some(account),
            heartbeat_ms: self.case.cluster.definition.policy.heartbeat_ms,
            renews_password: false,
        };
        let lock = self.lock(&server.name, &server.replication_account);
        items.extend([Item::CatchUp, relink, Item::Ackers, lock]);
        entries(items).collect()
    }

    fn lock(&mut self, name: &ServerName, account: &str) -> Item {
        self.note(format!("the account {account} stays locked, so the lost host of {name} cannot replicate if it returns"));
        let lock = StepKind::LockWitness { witness: name.clone(), account: account.into() };
        Item::Step(self.primary.clone(), lock)
    }

    fn replace_witness(
        &mut self,
        request: &Replacement,
        old: &WitnessDefinition,
        all_lost: &BTreeSet<ServerName>,
    ) -> Vec<Item> {
        let new = WitnessDefinition {
            host: request.host_after(&old.host).into(),
            replication_account: self.new_account(&old.name),
            ..old.clone()
        };
        let mut wanted = self.case.cluster.definition.clone();
        wanted.policy.witnesses.iter_mut().filter(|it| *it == old).for_each(|it| *it = new.clone());
        self.refusals.extend(wanted.mistakes());
        let mut items = self.make_account(&new.replication_account, all_lost);
        items.extend([self.lock(&old.name, &old.replication_account), Item::MoveWitness(new)]);
        items
    }

    /// `None`: the server needs nothing, or the request is refused.
    fn replace_server(
        &mut self,
        request: &Replacement,
        old: &ServerDefinition,
        (all_lost, is_spare): (&BTreeSet<ServerName>, bool),
        anyway: bool,
    ) -> Option<Part> {
        let (case, cluster, lost) = (self.case, self.case.cluster, &old.name);
        let known = member::known_uuid(cluster, lost);
        let earlier = earlier_successors(cluster, request)
            .find(|it| it.server.name == *lost && known == Some(&it.uuid));
        let is_placed = earlier.is_some();
        if request.host.is_some() && !is_placed {
            let is_up = case.facts(lost).is_some() || case.seen.logins.get(lost) == Some(&Ok(()));
            if is_up {
                self.refuse(true, format!("the host of {lost} answers, so it is not lost; use conclave server add and conclave server remove to move a running server"));
                return None;
            }
        }
        let found = self.found.successors.get(lost);
        let (new, primary) = self.newcomer(lost, found.map(|it| &it.0))?;
        let is_itself = known.is_some_and(|it| identity::are_related(it, &new.facts.uuid));
        let hardens = cluster.definition.mode.counts_acks();
        // A replacement that has failed may have stopped before or after the change of the account.
        let is_renewed = is_itself
            && earlier.is_some_and(|it| {
                it.is_shut_out || it.server.replication_account != old.replication_account
            });
        let locks = hardens && !is_renewed && !ackers::shares_account(case, lost);
        let is_resumed = is_placed && cluster.routine.as_ref().is_some_and(|it| it.error.is_some());
        if is_itself && is_placed && !new.facts.has_nothing_of(primary) {
            if !is_resumed {
                return None;
            }
            if member::is_member(cluster, lost) {
                let later = if locks { self.change_account(old, all_lost) } else { Vec::new() };
                return Some(Part { change: Vec::new(), fill: self.catch_up(old), later });
            }
        }
        if is_itself && !is_resumed {
            self.refusals.push(match new.facts.has_nothing_of(primary) {
                true => format!(
                    "the new server has the {} of the lost {lost}; give it one that no server of the cluster has had. If you have accepted this server already, run `conclave rejoin {} {lost} --discard-all`",
                    identity::as_variable(&new.facts.uuid),
                    self.name
                ),
                false => format!("{lost} answers with its own data, so its host is not lost"),
            });
            return None;
        }
        if !anyway && !is_itself {
            let doubt = self.reason_to_keep(lost);
            self.refusals.extend(doubt.map(|why| {
                format!(
                    "{why}. If its disk is permanently lost, power the old host off, and pass --anyway"
                )
            }));
        }
        let is_acker =
            cluster.primary_term().is_some_and(|it| it.acks > 0 && it.ackers.contains(lost));
        let locks_first = locks && is_spare;
        let is_shut_out = locks_first || !is_acker && !locks;
        let mut server = request.moved(old);
        server.data_dir = found.and_then(|it| it.1.clone()).unwrap_or(server.data_dir);
        if is_shut_out && !is_itself {
            server.name = request.name_after(lost);
        } else if !is_itself && request.name_after(lost) != *lost {
            self.note(format!("the new server keeps the name {lost}, because that name cannot leave the semi-sync replicas now"));
        }
        let (name, account) = (server.name.clone(), self.new_account(&server.name));
        if locks_first {
            server.replication_account.clone_from(&account);
        }
        self.refusals.extend(cluster.definition.with_successor(lost, &server).mistakes());
        let has_data = self.examine(&server, (&new, primary), Some(lost))?;
        if cluster.definition.policy.fence_agents.contains_key(lost) {
            self.note(match server.host == old.host {
                true => format!("check that the fence agent of {name} powers the new machine off"),
                false => format!(
                    "{name} has no fence agent; add one for the new host to the cluster file"
                ),
            });
        }
        let mut part = Part::default();
        if locks_first {
            let mut items = vec![Item::Spare(all_lost.clone())];
            items.extend(self.make_account(&account, all_lost));
            items.push(self.lock(lost, &old.replication_account));
            part.change.extend(entries(items));
        } else if locks {
            part.later = self.change_account(&server, all_lost);
        } else if !is_renewed {
            self.note(format!(
                "the lost host of {lost} knows the account {}; do not let its mysqld start again",
                old.replication_account
            ));
        }
        let uuid = new.facts.uuid.clone();
        let successor = Successor {
            lost: lost.clone(),
            server: server.clone(),
            uuid,
            is_empty: !has_data,
            is_shut_out,
        };
        part.change.push(Item::Substitute(Box::new(successor)).into());
        part.fill.push(Item::Answers(name.clone()).into());
        if has_data {
            let lacks_plugins = hardens && !Setting::Plugins.is_met(&new.facts);
            let plugins = lacks_plugins.then(|| self.harden(&name, [Setting::Plugins].into()));
            part.fill.extend(entries(plugins.into_iter().chain([Item::Undrain(name)])));
        } else {
            let (preparation, stop) = self.prepare_copy(&server, (&new, primary), None)?;
            let extra: GtidSet = new.facts.executed.clone();
            let copy = Item::Rejoin { server: name, discard: Discard::All, extra: Some(extra) };
            part.fill.extend(preparation);
            part.fill.extend(entries([stop, copy, Item::WayBack(Vec::new())]));
        }
        part.fill.extend(self.catch_up(&server));
        Some(part)
    }

    /// Why the lost server's disk may still be needed, or why the managers must go on watching its address.
    fn reason_to_keep(&self, lost: &ServerName) -> Option<String> {
        let (case, cluster) = (self.case, self.case.cluster);
        let member = cluster.members.get(lost)?;
        let failover = cluster.replacement_of(lost).filter(|_| cluster.may_have_tail(lost));
        let is_by_hand = cluster.may_have_tail(lost) && member.way_back.was_replaced_by_hand;
        let only_copy = match &member.standing {
            Standing::Quarantined { findings, .. }
                if findings.as_ref().is_none_or(|it| !it.is_all_proved()) =>
            {
                Some("it has errant transactions that may have been acknowledged".to_owned())
            }
            _ if is_by_hand => Some("a person has replaced it as the primary".into()),
            _ if failover.is_some_and(|it| it.may_have_lost()) => {
                failover.map(|it| format!("`conclave report {}` does not rule a loss out", it.id))
            }
            Standing::Former { .. } if rejoin::may_hold_replaced_rows(case, lost) => {
                Some("the primary was promoted with errant transactions".into())
            }
            _ => rejoin::only_copy(case, lost),
        };
        // Under the same address, the probes describe the new server.
        let boots_open = match case.facts(lost) {
            Some(_) => member.traits.boot == Boot::Open,
            None => traits::may_boot_writable(case, lost),
        };
        let is_closed = cluster.definition.mode.counts_acks() && !boots_open;
        let may_write = failover.is_some_and(|it| !it.is_fenced(lost)) && !is_closed;
        only_copy
            .map(|why| format!("{lost} may hold the only copy of acknowledged writes: {why}"))
            .or(may_write.then(|| {
                format!("the former primary {lost} may take writes if it returns, and the managers would no longer demote it")
            }))
    }
}
