//! The acts of a story, in the simulated world.

use conclave_core::{
    model::{
        ClusterDefinition, LastAckerPolicy, LinkOptions, Millis, PromotionRule, WitnessDefinition,
    },
    state::{Command, GroupState, Reply},
};
use conclave_search::{Act, Client, Fate, Peer};

use super::{Simulated, TRY_EVERY, commands::operator};
use crate::{
    age::{HOUR, WEEK},
    client::Door,
    fault::Fault,
    network::{Ix, Node},
    server::Link,
    world::World,
};

/// The longest pause between two periodic checks of a small group is 15 s.
const WEEKS_MS: u64 = 8_000;
/// A pause that no run outlasts.
const FOR_EVER: u64 = 3_600_000_000;
/// The time that a start of mysqld takes.
const START_MS: u64 = 500;

impl Simulated {
    pub(super) fn act(&mut self, act: Act, ix: Ix, named: Ix) -> Result<(), String> {
        match act {
            Act::Weeks => {
                self.run.world(|world| world.weeks += 1);
                if self.has_past {
                    self.run.age(3 * WEEK);
                }
                self.run.pass(WEEKS_MS);
            }
            Act::Quiet { hours } => _ = self.run.age(hours * HOUR),
            Act::Start => {
                self.run.pass(START_MS);
                self.run.world(|world| world.start_server(ix));
            }
            Act::LoseSite => {
                let definition = Box::new(self.run.state().definition);
                let removal = Command::RemoveCluster { cluster: definition.name.clone() };
                let is_removed = self.run.operate(removal).is_ok_and(|it| it == Reply::Ok);
                self.run.world(|world| world.destroy(ix));
                let again =
                    Command::ApplyDefinition { definition, replaces: None, actor: operator() };
                while is_removed && self.run.world(|world| world.state().is_none()) {
                    drop(self.run.operate(again.clone()));
                    self.run.pass(START_MS);
                }
            }
            Act::Begin(operation) => {
                let answer = self.begin(operation, &format!("db{}", ix + 1));
                self.run.world(|world| world.note(|_| format!("STORY {answer:?}")));
            }
            Act::CloseTerminal => self.has_terminal = false,
            Act::Mend => self.run.world(|world| world.mend_all(self.retired)),
            Act::WipeManager => {
                self.retired = self.run.world(|world| world.managers_among(Peer::Follower).pop());
                self.retired.iter().for_each(|id| self.run.world(|world| world.kill_manager(*id)));
            }
            Act::RenewManager => {
                self.retired
                    .take()
                    .into_iter()
                    .for_each(|id| self.run.world(|it| it.start_manager(id)));
            }
            Act::Define(_) | Act::LowerAcks => {
                let mut definition: ClusterDefinition = self.run.state().definition;
                let policy = &mut definition.policy;
                match act {
                    Act::Define("") => definition.servers[ix].promotion = PromotionRule::Allow,
                    Act::Define(_) => definition.servers[ix].promotion = PromotionRule::Never,
                    _ => {
                        (policy.last_acker, policy.last_acker_ms) =
                            (LastAckerPolicy::Lower, Millis(1000))
                    }
                }
                let (definition, actor) = (Box::new(definition), operator());
                // The group refuses a definition without a candidate, and any definition during a failover.
                drop(self.run.operate(Command::ApplyDefinition {
                    definition,
                    replaces: None,
                    actor,
                }));
            }
            Act::Client(Client::Local) => self.run.ctx.run_client(Door::Local(ix), TRY_EVERY),
            Act::Client(Client::Privileged) => {
                self.run.world(|it| {
                    it.servers.iter_mut().for_each(|it| it.config.has_privileged_account = true)
                });
                self.run.ctx.run_client(Door::Privileged(ix), TRY_EVERY);
            }
            act => return self.run.world(|world| world.act(act, ix, named)),
        }
        Ok(())
    }
}

impl World {
    fn act(&mut self, act: Act, ix: Ix, named: Ix) -> Result<(), String> {
        let config = &mut self.servers[ix].config;
        match act {
            Act::Sql(text) | Act::Local(text) | Act::Hold(text) => {
                self.statement(text, ix, named)?
            }
            Act::Skip => self.skip_transaction(ix),
            Act::OptionFile(lines) => self.option(lines, ix)?,
            Act::Release => config.is_read_locked = false,
            Act::Kill => self.kill_server(ix),
            Act::Stop => {
                config.is_stopped = true;
                if config.has_shipped_unit {
                    self.shut_down_server(ix)
                } else {
                    self.kill_server(ix)
                }
            }
            Act::Freeze => self.hang_server(ix),
            Act::Thaw => self.resume_server(ix),
            Act::PowerOff => self.power_off(ix),
            Act::Destroy => self.destroy(ix),
            Act::HostDown => {
                self.power_off(ix);
                self.kill_manager(ix as u64 + 1);
                self.witness_on(ix).into_iter().for_each(|n| self.power_off_witness(n));
            }
            Act::HostUp if self.hosts[ix].is_up || self.hosts[ix].is_destroyed => {}
            Act::HostUp => {
                self.power_on(ix);
                self.start_manager(ix as u64 + 1);
                self.witness_on(ix).into_iter().for_each(|n| self.start_witness(n));
            }
            Act::LoseHost => {
                self.destroy(ix);
                self.kill_manager(ix as u64 + 1);
                self.witness_on(ix).into_iter().for_each(|n| self.lose_witness(n));
            }
            Act::FinishUpgrade => self.upgrade(GroupState::FORMAT),
            Act::Restore => self.restore(ix),
            Act::GiveSource => {
                let link = Link::new(self.servers[named].address.clone(), LinkOptions::default());
                let server = &mut self.servers[ix];
                if ix != named && server.is_serving() {
                    server.link.get_or_insert(link);
                }
            }
            Act::Witness(fate) => self.befall(ix % WitnessDefinition::COUNT, fate, ix),
            Act::Witnesses(fate) => {
                (0..WitnessDefinition::COUNT).for_each(|n| self.befall(n, fate, ix))
            }
            Act::Cut(peer) => {
                let are_cut = peer == Peer::Replicas && ix == self.primary();
                self.peers(ix, peer)
                    .into_iter()
                    .chain(self.witness_nodes().filter(|_| are_cut))
                    .for_each(|it| self.network.part(Node::Host(ix), it));
            }
            Act::Unroute(peer) => {
                let routes = self.peers(ix, peer).into_iter();
                self.network
                    .missing
                    .extend(routes.flat_map(|it| [(it, Node::Host(ix)), (Node::Host(ix), it)]));
            }
            Act::RepairNetwork => {
                self.network.missing.clear();
                self.network.heal();
            }
            Act::Delay => self.network.slow(Node::Host(ix), 200_000),
            Act::Ssh(works) => self.hosts[ix].has_ssh = works,
            Act::NewConnections(work) => config.takes_no_connections = !work,
            Act::SlowReceiver(is_slow) => config.receive_delay = if is_slow { 30_000 } else { 0 },
            Act::Burst => (0..1_000).for_each(|_| _ = self.servers[ix].commit(None)),
            Act::LargeCommit(millis) => config.sends_large_until = self.sim.now() + millis * 1000,
            Act::SlowStart(millis) => config.next_start_ms = millis,
            Act::LargeBinlog => config.has_large_binlog = true,
            Act::UnknownAcker(is_there) => self.servers[ix].semi.has_stranger = is_there,
            Act::Supervisor | Act::Systemd => {
                config.has_shipped_unit |= act == Act::Systemd;
                if !std::mem::replace(&mut config.is_supervised, true) {
                    self.supervise(ix);
                }
            }
            Act::RotateSecrets => self.passwords.1 = self.passwords.0,
            Act::KillManagers(peer) => {
                self.managers_among(peer).into_iter().for_each(|id| self.kill_manager(id))
            }
            Act::FreezeManagers(peer) => {
                for id in self.managers_among(peer) {
                    self.stall_manager(id, self.managers[&id].owner, FOR_EVER);
                }
            }
            Act::ThawManagers => self.managers.values().for_each(|it| self.sim.resume(it.owner)),
            Act::Fault(code) => {
                // A story's own operator resumes a paused cluster.
                self.later(10_000, 10_000, World::resume);
                let fault = Fault::ALL.into_iter().find(|it| it.code() == code);
                self.inject(fault.ok_or_else(|| format!("the simulator has no fault {code}"))?);
            }
            act => return Err(format!("the simulator has no model of {act:?}")),
        }
        self.servers[ix].changed();
        Ok(())
    }

    /// The witness on a server's host.
    fn witness_on(&self, ix: Ix) -> Option<usize> {
        (ix < self.witnesses.len()).then_some(ix)
    }

    fn befall(&mut self, n: usize, fate: Fate, ix: Ix) {
        match fate {
            Fate::Kill => self.kill_witness(n),
            Fate::Pause => self.pause_witness(n),
            Fate::PowerOff => self.power_off_witness(n),
            Fate::Lose => self.lose_witness(n),
            Fate::Wipe => self.wipe_witness(n),
            Fate::Fill => self.witnesses[n].is_full = true,
            Fate::Unroute => {
                let (server, witness) = (Node::Host(ix), Node::Witness(n));
                self.network.missing.extend([(server, witness), (witness, server)]);
            }
            Fate::Repair if self.witnesses[n].is_lost => self.wipe_witness(n),
            Fate::Repair => {
                self.witnesses[n].is_full = false;
                self.start_witness(n);
            }
        }
    }

    fn managers_among(&self, peer: Peer) -> Vec<u64> {
        let leader = self.consensus.leader().unwrap_or(1);
        let all = self.managers.keys().copied();
        match peer {
            Peer::Leader => vec![leader],
            Peer::Follower => all.filter(|id| *id != leader).take(1).collect(),
            Peer::Managers => all.collect(),
            Peer::Primary | Peer::Replicas => Vec::new(),
        }
    }

    fn peers(&self, ix: Ix, peer: Peer) -> Vec<Node> {
        let is_meant = |other: &Ix| match peer {
            Peer::Primary => *other == self.primary(),
            Peer::Replicas => *other != self.primary(),
            Peer::Leader | Peer::Follower | Peer::Managers => false,
        };
        let hosts =
            (0..self.servers.len()).filter(|other| *other != ix).filter(is_meant).map(Node::Host);
        hosts.chain(self.managers_among(peer).into_iter().map(Node::Manager)).collect()
    }

    fn destroy(&mut self, ix: Ix) {
        self.swap_back(ix);
        self.power_off(ix);
        self.hosts[ix].is_destroyed = true;
    }

    fn supervise(&mut self, ix: Ix) {
        self.later(500, 500, move |world| {
            if !world.servers[ix].config.is_stopped {
                world.start_server(ix);
            }
            world.supervise(ix);
        });
    }

    fn restore(&mut self, ix: Ix) {
        let primary = self.primary();
        if primary == ix || !self.servers[primary].is_serving() || !self.hosts[ix].is_up {
            return;
        }
        self.copy_data(primary, ix);
        self.servers[ix].link = None;
        if !self.servers[ix].config.is_mariadb {
            let uuid = format!("11111111-0000-0000-0000-{:012}", ix + 1);
            self.servers[ix].next_uuid = Some(uuid).filter(|it| *it != self.servers[ix].uuid);
        }
        self.start_server(ix);
    }

    /// Ends every fault that can end. The conditions stay.
    fn mend_all(&mut self, retired: Option<u64>) {
        self.ambush = None;
        self.network.heal();
        for ix in 0..self.servers.len() {
            self.swap_back(ix);
            (self.servers[ix].is_hung, self.servers[ix].apply_us) = (false, 300);
            self.servers[ix].changed();
            if !self.hosts[ix].is_up {
                self.power_on(ix);
            }
            // An administrator does not remove the fence of a server that would boot writable.
            if self.servers[ix].boots_read_only || !self.hosts[ix].is_masked {
                self.unmask(ix);
            }
        }
        (0..self.witnesses.len()).for_each(|n| self.start_witness(n));
        for id in self.managers_among(Peer::Managers).into_iter().filter(|id| Some(*id) != retired)
        {
            self.sim.resume(self.managers[&id].owner);
            self.start_manager(id);
        }
    }
}
