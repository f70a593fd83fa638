//! A model of `conclave witness`: a process with a copy of the primary's binlog, its orders and a fencing token.
//!
//! It accepts commands by production's rule, [`WitnessFacts::judge`]. An order is on the disk before its answer. The small
//! file for the orders is written in place, so a full disk does not stop a seal.

mod faults;
mod port;
mod receiver;

use std::collections::VecDeque;

use conclave_core::model::{
    GtidSet, Holding, LogPoint, ServerName, Token, WitnessChange, WitnessCommand, WitnessCopy,
    WitnessDefinition, WitnessDuty, WitnessFacts, WitnessFault, WitnessRefusal, WitnessSource,
    WitnessTask,
};

use crate::{
    clock::{Micros, Owner},
    gtids::Gtids,
    invariant::Event,
    mariadb,
    network::{Ix, Node},
    server::{Trx, Wire},
    world::World,
};

/// A server knows the witness with the index `n` as the client `FIRST + n`.
pub const FIRST: Ix = 100;

/// The size of one transaction in a copy.
const BYTES: u64 = 10_000;

/// A transaction that every replica has executed is deleted at this age. A real witness waits longer than most runs last.
const KEPT_FOR: Micros = 10_000_000;

/// The definition of the witness with that index: `w1`, `w2` and so on.
pub fn definition(n: usize) -> WitnessDefinition {
    WitnessDefinition {
        name: format!("w{}", n + 1).as_str().into(),
        host: format!("10.0.1.{}", n + 1),
        port: WitnessDefinition::PORT,
        replication_account: crate::server::account(FIRST + n),
    }
}

/// One witness and its host.
#[derive(Debug)]
pub struct Witness {
    /// Its name and address.
    pub definition: WitnessDefinition,
    /// The process exists.
    pub is_running: bool,
    /// It is stopped (SIGSTOP).
    pub is_paused: bool,
    /// Its disk takes no more transactions.
    pub is_full: bool,
    /// The primary answers the copy of this name with an unknown error.
    pub failing_copy: Option<String>,
    /// Its host does not return until it is replaced.
    pub is_lost: bool,
    /// Its copy of the binlog.
    pub copy: Option<BinlogCopy>,
    /// Its connection to a primary.
    pub wire: Option<Wire>,
    /// The commands that managers have sent to it, for a late delivery.
    pub sent: Vec<(Token, WitnessCommand)>,
    /// The identity of its directory.
    pub directory: String,
    token: Option<Token>,
    fault: Option<WitnessFault>,
    /// The task that receives the binlog.
    receiver: Option<Owner>,
    /// So many transactions of the connected primary's binlog are durable here.
    read: usize,
    moved_bytes: u64,
}

/// The files of one copy.
#[derive(Debug)]
pub struct BinlogCopy {
    /// Its identity.
    pub id: String,
    /// The primary that it follows.
    pub source: WitnessSource,
    /// The last order.
    pub duty: WitnessDuty,
    /// It has once reached the end of the primary's binlog.
    pub is_complete: bool,
    /// Every transaction up to its durable end.
    pub received: Gtids,
    /// The part of `received` that is in no file.
    pub purged: Gtids,
    /// The durable transactions, in order, each with the time of its arrival.
    kept: VecDeque<(Micros, Trx)>,
    /// The transactions that are written, and that a power cut would take.
    unsynced: Vec<Trx>,
    /// The version of the stored password.
    password: u32,
}

impl BinlogCopy {
    /// fdatasync, and then the size limit.
    fn sync(&mut self, now: Micros) {
        for trx in self.unsynced.drain(..) {
            self.received.add(trx);
            self.kept.push_back((now, trx));
        }
        let excess = self.kept.len().saturating_sub((self.source.limit_bytes / BYTES) as usize);
        self.purged.extend(self.kept.drain(..excess).map(|(_, trx)| trx));
    }
}

impl Witness {
    /// A running witness with an empty directory.
    pub fn new(n: usize) -> Self {
        Self {
            definition: definition(n),
            is_running: true,
            is_paused: false,
            is_full: false,
            failing_copy: None,
            is_lost: false,
            copy: None,
            wire: None,
            sent: Vec::new(),
            directory: format!("first{n}"),
            token: None,
            fault: None,
            receiver: None,
            read: 0,
            moved_bytes: 0,
        }
    }

    /// It answers calls.
    pub fn is_serving(&self) -> bool {
        self.is_running && !self.is_paused
    }

    /// The primary that its stored order tells it to acknowledge, whether or not the process runs.
    pub fn acknowledged_source(&self) -> Option<&WitnessSource> {
        self.copy.as_ref().filter(|it| it.duty == WitnessDuty::Acknowledge).map(|it| &it.source)
    }

    /// It has a semi-sync connection to that server.
    pub fn is_acker_of(&self, source: Ix) -> bool {
        self.wire.is_some_and(|wire| wire.is_semi && wire.source == source)
    }
}

impl World {
    /// The index of the witness with that name.
    pub fn witness_ix(&self, name: &ServerName) -> Option<usize> {
        self.witnesses.iter().position(|it| it.definition.name == *name)
    }

    /// The name of a server's client, which is a replica or a witness.
    pub fn client_name(&self, ix: Ix) -> &ServerName {
        ix.checked_sub(FIRST)
            .map_or_else(|| &self.names[ix], |n| &self.witnesses[n].definition.name)
    }

    /// The hosts of all witnesses.
    pub fn witness_nodes(&self) -> impl Iterator<Item = Node> + use<> {
        (0..self.witnesses.len()).map(Node::Witness)
    }

    /// The servers are MariaDB, so each witness acknowledges only the transactions that a second one holds.
    pub(crate) fn are_witnesses_paired(&self) -> bool {
        self.servers[0].config.is_mariadb
    }

    /// The other witnesses that are told to acknowledge the primary of the same epoch.
    pub(crate) fn witness_peers(&self, n: usize) -> impl Iterator<Item = usize> {
        let epoch = |n: usize| self.witnesses[n].acknowledged_source().map(|it| it.epoch);
        let own = epoch(n);
        (0..self.witnesses.len()).filter(move |it| *it != n && own.is_some() && epoch(*it) == own)
    }

    fn answering_peers(&self, n: usize) -> impl Iterator<Item = usize> {
        self.witness_peers(n).filter(move |peer| {
            self.witnesses[*peer].is_serving()
                && self.network.talk(Node::Witness(n), Node::Witness(*peer))
        })
    }

    fn witness_facts(&self, n: usize) -> WitnessFacts {
        let (witness, is_paired) = (&self.witnesses[n], self.are_witnesses_paired());
        let told = |gtids: &Gtids| match gtids.set(&self.servers[self.primary()].uuids) {
            set if is_paired => mariadb::reported(&set),
            set => set,
        };
        let copy = witness.copy.as_ref().map(|copy| WitnessCopy {
            id: copy.id.clone(),
            source: copy.source.clone(),
            duty: copy.duty,
            is_complete: copy.is_complete,
            is_connected: witness.wire.is_some(),
            is_paired,
            has_peer: is_paired && self.answering_peers(n).next().is_some(),
            fault: witness.fault.clone(),
            holding: Holding { received: told(&copy.received), purged: told(&copy.purged) },
            position: LogPoint {
                file: "binlog.000001".into(),
                position: witness.read as u64 * BYTES,
            },
            bytes: copy.kept.len() as u64 * BYTES,
            moved_bytes: witness.moved_bytes,
            has_other_password: copy.password != self.passwords.1,
        });
        WitnessFacts {
            damage: None,
            version: env!("CARGO_PKG_VERSION").into(),
            directory: witness.directory.clone(),
            token: witness.token,
            copy,
            unreachable: Vec::new(),
            refusals: Vec::new(),
            silent_peers: Vec::new(),
            free_bytes: if witness.is_full { 0 } else { 1 << 40 },
        }
    }

    /// Stores an order and follows it.
    ///
    /// # Errors
    /// The witness has changed nothing.
    pub fn command_witness(
        &mut self,
        n: usize,
        token: Token,
        command: &WitnessCommand,
    ) -> Result<WitnessFacts, WitnessRefusal> {
        let judged = self.witness_facts(n).judge(token, command);
        self.note(|_| format!("{token} w{}: {judged:?}", n + 1));
        let change = judged?;
        let directory = self.witnesses[n].directory.clone();
        self.witnesses[n].token = Some(token);
        if change != WitnessChange::None {
            self.disconnect_witness(n);
            self.store_order(n, token, command);
            self.connect_witness(n);
        }
        self.emit(Event::WitnessActed { directory, token });
        Ok(self.witness_facts(n))
    }

    fn store_order(&mut self, n: usize, token: Token, command: &WitnessCommand) {
        let (now, password) = (self.sim.now(), self.passwords.1);
        self.witnesses[n].copy.iter_mut().for_each(|copy| copy.sync(now));
        match (command, &mut self.witnesses[n].copy) {
            (WitnessCommand::Copy { directory, from, source, .. }, copy) => {
                let from = Gtids::of(from, &self.servers[0].uuids);
                *copy = Some(BinlogCopy {
                    id: WitnessTask::copy_id(directory, token.seq),
                    source: source.clone(),
                    duty: WitnessDuty::Copy,
                    is_complete: false,
                    received: from.clone(),
                    purged: from,
                    kept: VecDeque::new(),
                    unsynced: Vec::new(),
                    password,
                });
            }
            (WitnessCommand::Acknowledge { source, .. }, Some(copy)) => {
                (copy.source, copy.duty) = (source.clone(), WitnessDuty::Acknowledge);
                copy.password = password;
            }
            (WitnessCommand::Seal, Some(copy)) => copy.duty = WitnessDuty::Sealed,
            (WitnessCommand::Acknowledge { .. } | WitnessCommand::Seal, None) => {}
            (WitnessCommand::Forget, _) => self.empty_directory(n),
        }
    }

    fn empty_directory(&mut self, n: usize) {
        let directory = format!("d{}", self.number());
        let witness = &mut self.witnesses[n];
        (witness.directory, witness.token, witness.copy) = (directory, None, None);
    }

    /// Deletes the old transactions that every replica has executed.
    fn retire(&mut self, n: usize, executed: &GtidSet) {
        let (now, uuids) = (self.sim.now(), &self.servers[0].uuids);
        let copy = self.witnesses[n].copy.as_mut().filter(|it| it.duty != WitnessDuty::Sealed);
        let Some(copy) = copy else { return };
        let is_spare = |(at, trx): &&(Micros, Trx)| {
            now - at >= KEPT_FOR
                && executed.contains(&crate::gtids::origin(&uuids[trx.origin]), trx.number)
        };
        let spare = copy.kept.iter().take_while(is_spare).count();
        copy.purged.extend(copy.kept.drain(..spare).map(|(_, trx)| trx));
    }

    /// The first witness that is not yet as the configuration wants it.
    pub(crate) fn unsettled_witness(
        &self,
        state: &conclave_core::state::ClusterState,
    ) -> Option<String> {
        state.witnesses.iter().find_map(|(name, record)| {
            let witness = &self.witnesses[self.witness_ix(name)?];
            let is_in_place = record.admitted() == witness.copy.as_ref().map(|it| &it.id)
                && witness.is_acker_of(self.primary())
                && state.primary_term()?.ackers.contains(name);
            match state.definition.witness(name) {
                None => Some(format!("witness {name} is not removed")),
                Some(_) if is_in_place || !witness.is_serving() || witness.is_full => None,
                Some(_) => Some(format!("witness {name} is not admitted: {:?}", witness.fault)),
            }
        })
    }
}
