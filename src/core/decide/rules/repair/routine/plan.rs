//! Checks a request, and lists its items. A refused request has changed nothing.

mod host;
mod newcomers;
mod servers;

use std::collections::{BTreeMap, BTreeSet};

use super::{checks, drill, hardening};
use crate::{
    decide::{
        case::Case,
        rules::{
            failover::{prospect, switchover},
            repair::{newcomer::Newcomer, rejoin},
            server::{errant, harden, witness::plaintext},
        },
        view::View,
    },
    model::{
        Actor, ClusterName, Discard, Family, GtidMode, Millis, Rotation, ServerFacts, ServerName,
        StepKind, Switchover, Task,
        routine::{Entry, Item, Kind, Routine},
    },
};

/// The primary warns of statements that GTIDs forbid for this long, before it refuses them.
const WATCH: Millis = Millis(10_000);

/// The switch to GTIDs pauses the failover until every replica has caught up, so it begins only below this lag in seconds.
const MOST_LAG: u64 = 5;

/// The time that a new or returned replica gets to catch up, in seconds.
const CATCH_UP_S: u64 = 1800;

/// The answers of the servers that no probe has.
#[derive(Clone, Debug, Default)]
pub struct Findings {
    /// `gtid_mode`, and whether `enforce_gtid_consistency` is on.
    pub gtid_modes: BTreeMap<ServerName, (GtidMode, bool)>,
    pub lacks_clone: BTreeSet<ServerName>,
    pub rotated: Vec<Rotated>,
    pub newcomer: Option<Newcomer>,
    /// The primary's schemas, for a comparison with the newcomer's.
    pub schemas: Vec<String>,
    /// The newcomer's data directory, as found on its host.
    pub data_dir: Option<String>,
    /// The same two for each server of a new host, by the name of the server that it replaces.
    pub successors: BTreeMap<ServerName, (Newcomer, Option<String>)>,
    /// The plan is only shown.
    pub is_preview: bool,
    /// In a preview: why the managers cannot log in to a new server, on which the command is yet to create their account.
    pub unseen: Option<String>,
    pub refusals: Vec<String>,
}

/// The entries of one user name that have the managers' password.
#[derive(Clone, Debug)]
pub struct Rotated {
    pub account: String,
    pub hosts: Vec<String>,
    /// An earlier rotation has left two passwords.
    pub is_unfinished: bool,
}

struct Planner<'a> {
    case: Case<'a>,
    name: &'a ClusterName,
    primary: &'a ServerName,
    found: &'a Findings,
    routine: Routine,
    refusals: Vec<String>,
}

/// The routine for a request.
///
/// # Errors
/// Every reason against it.
pub fn plan(
    view: &View,
    name: &ClusterName,
    (kind, actor): (&Kind, Actor),
    found: &Findings,
) -> Result<Routine, Vec<String>> {
    let known = Case::of(view, name).and_then(|case| Some((case, case.cluster.primary()?)));
    let (case, primary) =
        known.ok_or_else(|| vec![format!("{name} has no known primary; see conclave status")])?;
    case.cluster.no_routine().and(case.cluster.is_own()).map_err(|it| vec![it.to_string()])?;
    let routine = Routine {
        id: view.wall_ms.max(case.cluster.routine.as_ref().map_or(1, |it| it.id + 1)),
        kind: kind.clone(),
        actor,
        guest: None,
        todo: Default::default(),
        done: Vec::new(),
        way_back: Vec::new(),
        notes: Vec::new(),
        error: None,
        epoch: case.cluster.epoch,
        since_ms: view.wall_ms,
        has_stepped: false,
    };
    let mut planner =
        Planner { case, name, primary, found, routine, refusals: found.refusals.clone() };
    match kind {
        Kind::Harden { gtids } => {
            let is_stopped = !case.cluster.definition.policy.witnesses.is_empty()
                && plaintext::encrypting(case).is_some();
            planner.refusals.extend(plaintext::obstacle(case).filter(|_| is_stopped));
            match gtids {
                true => planner.gtids(),
                false => planner.auto_position(),
            }
            planner.prepare();
            planner.add([Item::Harden(None)]);
        }
        Kind::Prepare => planner.prepare(),
        Kind::Gtids => planner.gtids(),
        Kind::Account { account } => planner.add(hardening::account(case, primary, account)),
        Kind::Passwords { accounts } => planner.passwords(accounts),
        Kind::Restart { switchover, wait_s } => planner.restart(switchover, *wait_s),
        Kind::Add { server, donor, makes_account } => {
            planner.add_server(server, donor.as_ref(), *makes_account)
        }
        Kind::Rebuild { server, discard, extra } => {
            planner.refusals.extend(rejoin::plan(view, name, server, *discard).refusals);
            let copier = crate::decide::rules::server::traits::copier(planner.case, server).ok();
            let closing = planner.case.facts(server).zip(copier.as_ref());
            let closing = closing.and_then(|(facts, it)| planner.boot_read_only(server, facts, it));
            planner.add(closing.map(Item::optional));
            planner.add([Item::WayBack(vec![Item::task(server, Task::StopClone)])]);
            let is_asked = rejoin::is_copied_on_request(planner.case, server, *discard);
            planner.add(is_asked.then(|| Item::AskForCopy(server.clone())));
            planner.add([Item::Rejoin {
                server: server.clone(),
                discard: *discard,
                extra: Some(extra.clone()),
            }]);
        }
        Kind::Remove { server, anyway } => planner.remove_server(server, *anyway),
        Kind::Replace { request, anyway } => planner.replace_host(request, *anyway),
        Kind::Purge => planner.purge(),
        Kind::Drill { crash } => planner.drill(*crash),
    }
    match kind {
        Kind::Restart { .. } | Kind::Drill { crash: false } => {
            planner.routine.notes.extend(super::routes::of_switchover(case))
        }
        Kind::Drill { crash: true } => {
            planner.note("the crash ends every session on the primary, on each route")
        }
        Kind::Remove { server, .. } => {
            planner.routine.notes.extend(super::routes::of_readers(view, name, server))
        }
        Kind::Purge => planner.refusals.extend(super::routes::against_removal(case)),
        _ => {}
    }
    if planner.refusals.is_empty() { Ok(planner.routine) } else { Err(planner.refusals) }
}

impl<'a> Planner<'a> {
    fn add(&mut self, entries: impl IntoIterator<Item = impl Into<Entry>>) {
        self.routine.todo.extend(entries.into_iter().map(Into::into));
    }

    fn refuse(&mut self, is_so: bool, why: impl Into<String>) {
        self.refusals.extend(is_so.then(|| why.into()));
    }

    fn note(&mut self, note: impl Into<String>) {
        self.routine.notes.push(note.into());
    }

    fn needs_every_server(&mut self) {
        self.refusals.extend(checks::unsettled(self.case.view, self.name));
    }

    fn needs_repairs(&mut self) {
        let policy = &self.case.cluster.definition.policy;
        self.refuse(!policy.rejoin || !policy.repair, "the managers start no replication while the policy has rejoin = false or repair = false");
        self.refuse(
            self.case.cluster.pause.is_some(),
            "the cluster is paused, so the managers start no replication; run conclave resume",
        );
    }

    /// In a chain, a replica comes after its source.
    fn replicas(&self) -> Vec<&'a ServerName> {
        let definition = &self.case.cluster.definition;
        let mut all: Vec<&ServerName> =
            definition.servers.iter().map(|it| &it.name).filter(|it| *it != self.primary).collect();
        all.sort_by_key(|it| definition.relays_of(it, self.primary).len());
        all
    }

    /// The replicas, and then the primary.
    fn servers(&self) -> Vec<&'a ServerName> {
        [self.replicas(), vec![self.primary]].concat()
    }

    fn prepare(&mut self) {
        let list = harden::list(self.case.view, self.name);
        let chains = list.iter().flat_map(hardening::on_host);
        self.add(chains.flat_map(hardening::optional));
        for server in self.servers() {
            let clone = self
                .found
                .lacks_clone
                .contains(server)
                .then(|| Item::task(server, Task::InstallClone));
            self.add(
                clone
                    .into_iter()
                    .chain(hardening::newer_drop_in(self.case, server))
                    .chain(hardening::for_packages(self.case, server, None))
                    .map(Item::optional),
            );
        }
    }

    /// Lets each MySQL 8 replica with GTIDs follow its source by them.
    fn auto_position(&mut self) {
        let is_by_position = |server: &&ServerName| {
            self.case.facts(server).is_some_and(|it| {
                it.has_persist()
                    && it.gtid_mode
                    && it
                        .replica
                        .as_ref()
                        .is_some_and(|it| !it.auto_position && it.delay_seconds == 0)
                    && it.replica_is_running()
            })
        };
        let replicas: Vec<_> = self.replicas().into_iter().filter(is_by_position).collect();
        self.add(replicas.into_iter().map(|it| Item::task(it, Task::UseGtid).optional()));
    }

    /// Every server reaches a mode before any server gets the next one. In `OFF_PERMISSIVE` a server accepts both kinds of
    /// transactions, and a failover by position works, so that is the way back.
    /// **Source:** MySQL manual, "Enabling GTID Transactions Online".
    fn gtids(&mut self) {
        let (case, modes, servers) = (self.case, &self.found.gtid_modes, self.servers());
        let is_by_position = |it: &ServerFacts| {
            it.has_persist() && it.replica.as_ref().is_some_and(|it| !it.auto_position)
        };
        // The managers cannot probe a server in this mode.
        let is_interrupted = modes.values().any(|(it, _)| *it == GtidMode::OnPermissive);
        if !is_interrupted {
            if !servers
                .iter()
                .filter_map(|it| case.facts(it))
                .any(|it| it.has_no_gtids() || is_by_position(it))
            {
                return;
            }
            self.refusals.extend(checks::against_gtids(case.view, self.name));
            for server in self.replicas() {
                let lag =
                    case.facts(server).and_then(|it| it.replica.as_ref()?.lag_seconds).unwrap_or(0);
                self.refuse(
                    lag > MOST_LAG,
                    format!("{server} lags by {lag} s; wait until it has caught up"),
                );
            }
            self.add([Item::CatchUp]);
        }
        let on_all =
            |task: Task| servers.iter().map(|it| Item::task(it, task.clone())).collect::<Vec<_>>();
        let raise = |to: GtidMode| {
            servers
                .iter()
                .filter(move |it| modes.get(**it).is_none_or(|(mode, _)| *mode < to))
                .map(move |it| Item::task(it, Task::GtidMode(to)))
        };
        if modes.get(self.primary).is_none_or(|(_, is_enforced)| !is_enforced) {
            self.add([
                Item::task(self.primary, Task::WarnOfUnsafe),
                Item::Wait(WATCH),
                Item::task(self.primary, Task::CheckUnsafe),
            ]);
        }
        if raise(GtidMode::On).next().is_some() {
            self.add(on_all(Task::RefuseUnsafe));
            self.add(
                raise(GtidMode::OffPermissive).chain((!is_interrupted).then_some(Item::CatchUp)),
            );
            self.add([
                Item::WayBack(
                    [on_all(Task::GtidMode(GtidMode::OffPermissive)), vec![Item::Resume]].concat(),
                ),
                Item::Pause,
            ]);
            self.add(raise(GtidMode::OnPermissive));
            self.add(self.replicas().into_iter().map(|it| Item::task(it, Task::AwaitAnonymous)));
            self.add(raise(GtidMode::On));
        }
        let links = self.replicas().into_iter().map(|it| Item::task(it, Task::UseGtid));
        let rest: Vec<Item> = links.chain([Item::Resume]).collect();
        self.add(
            [
                vec![Item::WayBack(rest.clone())],
                rest,
                vec![Item::WayBack(Vec::new()), Item::Settled],
            ]
            .concat(),
        );
    }

    /// Each account accepts both passwords until every manager, replica and witness has the new one.
    fn passwords(&mut self, named: &[String]) {
        let (case, others) = (self.case, "rotate the other accounts with --account");
        let (definition, foreign) =
            (&case.cluster.definition, checks::foreign_replicas(case.view, self.name));
        self.needs_every_server();
        self.refuse(named.is_empty() && !foreign.is_empty(), "a replica outside the cluster would get the new passwords too; name the accounts that no program uses there with --account");
        for (server, facts) in checks::facts(case.view, self.name) {
            self.refuse(
                facts.family() == Family::Mysql && !facts.has_persist(),
                format!("{server} is older than MySQL 8.0.26; change its passwords by hand"),
            );
            let is_relinked = facts
                .replica
                .as_ref()
                .is_some_and(|link| self.found.rotated.iter().any(|it| it.account == link.account));
            self.refuse(
                is_relinked && !facts.can_relink_soon(),
                format!(
                    "the receiver of {server} would stay stopped for its whole delay; {others}"
                ),
            );
            if is_relinked && facts.family() == Family::MariaDb && definition.mode.counts_acks() {
                self.note(format!("a failover may be refused while {server} reconnects"));
            }
            let drops_accounts =
                facts.replica.as_ref().is_some_and(|it| it.filters.contains("mysql"));
            self.refuse(drops_accounts, format!("the replication filters of {server} name the schema mysql; change the passwords by hand"));
        }
        for Rotated { account, hosts, is_unfinished } in &self.found.rotated {
            self.refuse(
                foreign.contains(account),
                format!("a replica outside the cluster uses {account}; {others}"),
            );
            let has_guard = *account == definition.admin_account
                && case.cluster.members.values().any(|it| it.guard.is_some());
            self.refuse(
                has_guard,
                format!(
                    "guards read the password of {account} from their own secrets files; {others}"
                ),
            );
            let primary = self.primary;
            let phase = |phase: Rotation| {
                Item::task(
                    primary,
                    Task::Password { account: account.clone(), hosts: hosts.clone(), phase },
                )
            };
            let mut rest = vec![Item::CatchUp, phase(Rotation::Use)];
            for server in self.replicas() {
                let link = case
                    .facts(server)
                    .and_then(|it| it.replica.as_ref())
                    .filter(|it| it.account == *account);
                rest.extend(link.into_iter().flat_map(|it| {
                    [
                        Item::Relink {
                            server: server.clone(),
                            account: Some(account.clone()),
                            heartbeat_ms: Millis(it.options.heartbeat_ms),
                            renews_password: true,
                        },
                        Item::Settled,
                    ]
                }));
            }
            for name in definition
                .policy
                .witnesses
                .iter()
                .filter(|it| it.replication_account == *account)
                .map(|it| &it.name)
            {
                self.refuse(
                    case.seen.witness(name, case.view.now).is_none(),
                    format!("witness {name} does not answer; {others}"),
                );
                rest.push(Item::WitnessPassword(name.clone()));
            }
            rest.extend([Item::Settled, phase(Rotation::Drop)]);
            if *is_unfinished {
                self.add([vec![phase(Rotation::Keep)], rest.clone()].concat());
            }
            self.add([vec![phase(Rotation::Make), phase(Rotation::Add)], rest].concat());
        }
        self.add([Item::CatchUp]);
    }

    fn restart(&mut self, switchover: &Switchover, wait_s: u64) {
        self.needs_every_server();
        if self.case.cluster.definition.mode.counts_acks() {
            self.needs_repairs();
        }
        for server in self.servers() {
            let is_drained =
                self.case.cluster.members.get(server).is_some_and(|it| it.left_out.is_some());
            self.refuse(is_drained, format!("{server} is drained, and the restart would return it to service; undrain or remove it first"));
            let case = self.case;
            let is_errant =
                case.facts(self.primary).zip(case.facts(server)).is_some_and(|(theirs, facts)| {
                    let own = errant::lasting(case, theirs, (server, facts))
                        .minus(&errant::allowed_behind(case, server, self.primary));
                    server != self.primary
                        && !own.is_empty()
                        && !errant::is_harmless(case, (server, facts), &own)
                });
            self.refuse(is_errant, format!("{server} has errant transactions, and a restart would quarantine it; see conclave status"));
            self.add([Item::Settled, Item::WayBack(vec![Item::Undrain(server.clone())])]);
            if server == self.primary {
                self.add([Item::Switch(None, switchover.clone())]);
                // Its unit shuts it down in order only without the semi-sync source.
                let demotion = Item::Step(server.clone(), StepKind::MakeReadOnly).optional();
                self.add(case.cluster.definition.mode.counts_acks().then_some(demotion));
            } else if let Some(why) = self.check_drain(server) {
                self.note(format!(
                    "{} has no automatic failover while {server} is drained: {why}",
                    self.name
                ));
            }
            self.add([Item::Drain, Item::Operator, Item::Undrain].map(|item| item(server.clone())));
            self.add([Item::InService { server: server.clone(), wait_s }]);
        }
    }

    fn drill(&mut self, crash: bool) {
        let (case, primary) = (self.case, self.primary);
        self.needs_every_server();
        self.needs_repairs();
        self.refusals.extend(drill::route_faults(case));
        let plan = Switchover {
            deadline_ms: Switchover::DEADLINE,
            leaves_old: false,
            cuts: false,
            long_s: None,
        };
        let to = |server: &ServerName| Item::Switch(Some(server.clone()), plan.clone());
        let verify = [Item::Verify, Item::Settled, Item::Mark, Item::CatchUp, Item::Prove];
        self.add([Item::WayBack(vec![to(primary)])]);
        if crash {
            self.refusals.extend(drill::unprotected(case));
            self.refuse(
                case.cluster.definition.server(primary).is_none_or(|it| it.ssh.is_none())
                    || case.seen.logins.get(primary).is_some_and(Result::is_err),
                format!("the managers need an ssh login on {primary} to kill its mysqld"),
            );
            let failover = vec![Item::Replaced(primary.clone()), Item::EndInterval];
            let healing = vec![
                Item::Rejoin { server: primary.clone(), discard: Discard::Proved, extra: None },
                Item::InService { server: primary.clone(), wait_s: CATCH_UP_S },
            ];
            let way_back = [failover.clone(), healing.clone(), vec![to(primary)]].concat();
            self.add([Item::WayBack(way_back), Item::task(primary, Task::Crash)]);
            self.add([failover, vec![Item::Verify], healing].concat());
            self.add(verify.clone());
        }
        // A named candidate passes rules that only an operator may waive, so each must also be eligible without its name.
        let ranking = prospect::field(case, Default::default()).ranking;
        self.refuse(
            ranking.iter().all(|it| !it.against.is_empty()),
            "no replica can be promoted; see conclave status",
        );
        for it in ranking.iter().filter(|_| !crash) {
            if let Some(why) = it.against.first() {
                self.note(format!("{} is not tried: {why}", it.server));
                continue;
            }
            if switchover::is_surveyed(case.view, case.seen) {
                let refusals = switchover::refusals(
                    case,
                    &drill::request(&self.routine.actor, Some(&it.server), &plan),
                    &plan,
                );
                self.refusals
                    .extend(refusals.iter().filter(|it| !it.is_passing()).map(|it| it.sentence()));
            }
            self.add([to(&it.server)].into_iter().chain(verify.clone()));
        }
        self.refusals.dedup();
        self.add([to(primary)].into_iter().chain(verify));
    }
}
