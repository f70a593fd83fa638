//! An administrator who does foolish things by hand: another server behind an address, writes on a
//! replica, threads stopped without a word.

use std::collections::BTreeSet;

use conclave_core::{
    decide::rules::status::problem,
    model::{LinkOptions, Problem, Receiver, ServerName, WitnessDuty},
    state::{ClusterState, Command, Standing},
};

use crate::{clock::Micros, network::Ix, places::Track, server::Link, witness, world::World};

/// A server that was made anew is given so long to be taken in.
const REST: Micros = 5_000_000;

impl World {
    /// Nothing is under way, and this server is a replica like any other.
    fn is_plain_replica(&self, ix: Ix) -> bool {
        let is_plain = |cluster: &ClusterState, name: &ServerName| {
            let member = cluster.members.get(name);
            let is_member = member.is_some_and(|member| member.standing == Standing::Member);
            cluster.attempt.is_none() && !cluster.is_primary(name) && is_member
        };
        self.state().is_some_and(|cluster| is_plain(&cluster, &self.names[ix]))
            && self.servers[ix].is_running
            && self.servers[ix].link.is_some()
            && !self.away.contains_key(&ix)
    }

    /// Another server, empty and with an identity of its own, answers at a replica's address for a
    /// while: a wrong name, a wrong address, a restored machine.
    pub(crate) fn swap_server(&mut self, ix: Ix) {
        if self.is_plain_replica(ix) {
            self.put_away(ix);
            self.later(2_000, 20_000, move |world| world.swap_back(ix));
        }
    }

    /// Another server answers at this address until it is swapped back.
    pub fn put_away(&mut self, ix: Ix) {
        self.note(|world| format!("FAULT another server is behind {}", world.names[ix]));
        self.servers[ix].crash();
        let stranger = self.servers[ix].stranger(self.sim.now());
        let own = std::mem::replace(&mut self.servers[ix], stranger);
        self.away.insert(ix, own);
    }

    /// The right server answers at its address again, started anew.
    pub fn swap_back(&mut self, ix: Ix) {
        let Some(mut own) = self.away.remove(&ix) else { return };
        self.note(|world| format!("FAULT {} itself is back", world.names[ix]));
        self.servers[ix].crash();
        own.boot = self.servers[ix].boot + 1;
        self.servers[ix] = own;
        self.start_server(ix);
    }

    /// A transaction that is on one replica alone, written past `super_read_only`.
    pub fn errant_write(&mut self, ix: Ix) {
        if self.is_plain_replica(ix) && !self.servers[ix].semi.source {
            let trx = self.servers[ix].commit(None);
            self.note(|world| format!("FAULT {trx:?} written on {}", world.names[ix]));
            self.errant.push(trx);
        }
    }

    /// What was quarantined because of such a transaction is made anew from the primary.
    pub fn rebuild_quarantined(&mut self) {
        let (Some(state), primary) = (self.state(), self.primary()) else { return };
        let told = self.told_broken();
        for ix in (0..self.servers.len()).filter(|ix| *ix != primary) {
            let standing = state.members.get(&self.names[ix]).map(|member| &member.standing);
            let standing = standing.filter(|_| self.servers[ix].is_running);
            if self.servers[ix].goes_by_place {
                let source = self.servers[ix].link.as_ref().map(|link| &link.source);
                let is_behind = source == Some(&self.servers[primary].address);
                // It lacks what nobody's log has any more.
                let repair = state.repairs.get(&self.names[ix]);
                // Whatever else is in the way is a matter of the managers.
                let why = repair.and_then(|repair| repair.outcome()).and_then(|it| it.why());
                let is_stuck = why.is_some_and(|why| why.contains("1236"));
                let is_out = matches!(standing, Some(Standing::Quarantined { .. })) && !is_behind;
                let is_wanted = is_out || is_stuck || told.contains(&self.names[ix]);
                // Who follows it still would go on in its new log as if that were the old one.
                let address = &self.servers[ix].address;
                let is_followed = self.servers.iter().any(|other| {
                    other.link.as_ref().is_some_and(|link| {
                        link.source == *address && link.receiver != Receiver::Off
                    })
                });
                let is_young = self.sim.now() - self.servers[ix].started < REST;
                if is_wanted && !is_followed && !is_young {
                    self.copy_primary(ix);
                }
                continue;
            }
            let is_astray = self.errant.iter().any(|trx| {
                self.servers[ix].has_logged(*trx) && !self.servers[primary].has_logged(*trx)
            });
            // A server that is no acker stays a member, and the managers leave its stopped threads alone.
            let is_out = matches!(standing, Some(Standing::Quarantined { .. }))
                || standing.is_some() && told.contains(&self.names[ix]);
            if is_astray && is_out {
                self.note(|world| format!("FAULT {} is made anew", world.names[ix]));
                let (executed, binlog, _) = self.servers[primary].copy();
                self.servers[ix].replace_data(executed, binlog, None);
                self.start_server(ix);
            }
        }
    }

    /// Status tells the operator to undrain a server whose data or channel the operator has replaced.
    pub(crate) fn return_restored(&mut self) {
        for problem in self.problems() {
            if let Problem::SetAside { server, .. } = problem {
                self.operate(Command::LeaveOut { cluster: self.cluster.clone(), server, by: None });
            }
        }
    }

    /// A witness that was removed and is added again has a locked account. Status tells the operator to unlock it.
    pub(crate) fn unlock_witnesses(&mut self) {
        let Some(state) = self.state() else { return };
        for (client, witness) in (witness::FIRST..).zip(&self.witnesses) {
            let name = &witness.definition.name;
            let is_copying = witness.copy.as_ref().is_some_and(|it| it.duty == WitnessDuty::Copy);
            let is_dropped = state.locks.values().any(|locked| locked.contains(name));
            if state.definition.witness(name).is_some() && is_copying && !is_dropped {
                self.servers.iter_mut().for_each(|server| _ = server.locked.remove(&client));
            }
        }
    }

    /// What the leader says is wrong.
    pub fn problems(&self) -> Vec<Problem> {
        let leader = self.consensus.leader().and_then(|id| self.managers.get(&id));
        leader.map(|leader| problem::list(&leader.view, &self.cluster)).unwrap_or_default()
    }

    /// A state that [`World::unsettled`] leaves to an operator, although status does not name it.
    pub(crate) fn untold(&self) -> Option<String> {
        let (state, problems) = (self.state()?, self.problems());
        let is_out = |(name, server): (&ServerName, &crate::server::Server)| {
            !server.is_running
                || state.members.get(name).is_some_and(|it| it.standing != Standing::Member)
        };
        let servers = self.names.iter().zip(&self.servers).filter(|it| is_out(*it)).map(|it| it.0);
        let witnesses = self
            .witnesses
            .iter()
            .filter(|it| !it.is_acker_of(self.primary()))
            .map(|it| &it.definition.name);
        let mut out = servers.chain(witnesses.filter(|it| state.definition.witness(it).is_some()));
        let untold = out.find(|name| !problems.iter().any(|it| it.server() == Some(name)));
        let is_lowered = state.definition.mode == conclave_core::model::Mode::Quorum
            && state.primary_term()?.acks < state.definition.acks;
        match untold {
            Some(name) => Some(format!("{name} is out of service, and status does not say so")),
            None => (is_lowered && !problems.iter().any(|it| it.code() == "problem.acks_lowered"))
                .then(|| "commits wait for too few ackers, and status does not say so".into()),
        }
    }

    /// Replicas that the leader says cannot go on.
    fn told_broken(&self) -> BTreeSet<ServerName> {
        let broken = self.problems().into_iter().filter_map(|problem| match problem {
            Problem::ReplicaBroken { server, .. } => Some(server),
            _ => None,
        });
        broken.collect()
    }

    /// A server without GTIDs gets a copy of the primary's data, and follows it from where that was made. Its
    /// own log begins anew.
    fn copy_primary(&mut self, ix: Ix) {
        let primary = self.primary();
        if !self.servers[primary].is_serving() || !self.servers[primary].is_writable() {
            return;
        }
        self.note(|world| format!("FAULT {} is made anew by hand", world.names[ix]));
        let source = &self.servers[primary];
        let (at, address) = (source.log_end(), source.address.clone());
        let (executed, binlog, _) = source.copy();
        self.servers[ix].replace_data(executed, binlog, None);
        self.start_server(ix);
        let link = Link::new(address, LinkOptions::default());
        self.servers[ix].link = Some(Link { track: Some(Track::new(at)), ..link });
        self.start_receiver(ix);
        self.start_applier(ix);
    }

    /// STOP REPLICA, and START REPLICA after a while.
    pub(crate) fn stop_replica(&mut self, ix: Ix) {
        if self.is_plain_replica(ix) {
            self.note(|world| format!("FAULT threads of {} stopped by hand", world.names[ix]));
            self.stop_threads(ix);
            self.later(500, 10_000, move |world| world.start_by_hand(ix));
        }
    }

    /// STOP REPLICA.
    pub fn stop_threads(&mut self, ix: Ix) {
        if let Some(link) = self.servers[ix].link.as_mut() {
            link.stop_receiver();
            link.stop_applier();
        }
        self.servers[ix].changed();
    }

    /// Comes back later if a failover is under way; nothing to do if it replicates from elsewhere by
    /// then.
    fn start_by_hand(&mut self, ix: Ix) {
        let mut sources = vec![self.primary()];
        if let Some(state) = self.state() {
            let (name, primary) = (&self.names[ix], &self.names[self.primary()]);
            let relays = state.definition.policy.layout.relays(name, primary);
            sources.extend(relays.into_iter().filter_map(|relay| self.ix(relay)));
        }
        let is_stopped = self.servers[ix].link.as_ref().is_some_and(|link| {
            link.receiver == Receiver::Off
                && sources.iter().any(|source| self.servers[*source].address == link.source)
        });
        if !is_stopped {
            return;
        }
        if !self.is_plain_replica(ix) {
            return self.later(1_000, 1_000, move |world| world.start_by_hand(ix));
        }
        self.note(|world| format!("FAULT threads of {} started by hand", world.names[ix]));
        self.start_receiver(ix);
        self.start_applier(ix);
    }
}
