//! A witness's connection to the primary: receive, write, sync, and only then acknowledge.

use conclave_core::model::{WitnessDuty, WitnessFault, WitnessFaultKind as Kind};

use super::{BYTES, FIRST};
use crate::{
    clock::{Micros, Owner},
    invariant::Event,
    network::{Ix, Node},
    server::{Dump, Trx, Watch, Wire},
    world::{Ctx, World},
};

/// A primary that is silent for this long counts as lost.
const SILENCE: Micros = 4_000_000;

/// The pause after a failed connection.
const RETRY: Micros = 1_000_000;

/// Most transactions in one read.
const BATCH: usize = 64;

type Failure = (Kind, &'static str);

const NO_ANSWER: Failure = (Kind::Network, "the primary does not answer");
const FULL: Failure = (Kind::Disk, "write to its disk: No space left on device");

impl World {
    /// Starts the receiver, unless the witness is sealed or has no copy.
    pub(super) fn connect_witness(&mut self, n: usize) {
        if self.witnesses[n].copy.as_ref().is_some_and(|it| it.duty != WitnessDuty::Sealed) {
            let owner = self.sim.process();
            self.witnesses[n].receiver = Some(owner);
            self.sim.spawn(owner, self.ctx().receive_as_witness(n));
        }
    }

    /// Ends the receiver. An acknowledgement that it has sent may still arrive.
    pub(super) fn disconnect_witness(&mut self, n: usize) {
        if let Some(owner) = self.witnesses[n].receiver.take() {
            self.sim.kill(owner);
        }
        self.witnesses[n].fault = None;
        self.close_wire(n);
    }

    /// The primary drops the connection when it hears of the end, or when its heartbeats fail.
    fn close_wire(&mut self, n: usize) {
        let Some(wire) = self.witnesses[n].wire.take() else { return };
        let ctx = self.ctx();
        self.sim.spawn(Owner::WORLD, async move {
            ctx.travel(Node::Witness(n), Node::Host(wire.source), ctx.sim.now() + SILENCE).await;
            let dumps = &mut ctx.world().servers[wire.source].dumps;
            dumps.retain(|_, dump| dump.number != wire.dump);
        });
    }

    /// The login, and the request for the binlog by GTID set.
    fn request_binlog(&mut self, n: usize, source: Ix) -> Result<Wire, Failure> {
        let (server, witness) = (&self.servers[source], &self.witnesses[n]);
        let copy = witness.copy.as_ref().ok_or(NO_ANSWER)?;
        let mut logged = server.executed.clone();
        logged.extend(server.waits.iter().map(|wait| server.binlog[wait.index - 1]));
        let is_ahead = match server.config.is_mariadb {
            true => copy.received.newest().is_some_and(|last| !logged.has(last)),
            false => !copy.received.is_within(&logged, source),
        };
        let next = server.binlog.iter().take_while(|trx| copy.received.has(**trx)).count();
        let is_refused = server.locked.contains(&(FIRST + n)) || copy.password != self.passwords.0;
        let faults = [
            (witness.is_full, FULL),
            (
                witness.failing_copy.as_ref() == Some(&copy.id),
                (Kind::Source, crate::obstacle::Obstacle::ERROR),
            ),
            (!server.is_serving() || server.config.takes_no_connections, NO_ANSWER),
            (server.offline, (Kind::Source, "the primary takes no session")),
            (server.is_full(), (Kind::Crowded, "the primary has too many connections")),
            (is_refused, (Kind::Login, "the primary refuses the login")),
            (server.uuid != copy.source.identity, (Kind::Source, "another server answers")),
            (is_ahead, (Kind::Refused, "the primary lacks transactions of the copy")),
            (next < server.config.purged, (Kind::Refused, "the primary has purged its binlog")),
        ];
        if let Some((_, failure)) = faults.into_iter().find(|(is_so, _)| *is_so) {
            return Err(failure);
        }
        let (boot, is_semi) = (server.boot, copy.duty == WitnessDuty::Acknowledge);
        let wire = Wire { source, boot, is_semi, dump: self.number() };
        self.servers[source].dumps.insert(FIRST + n, Dump { number: wire.dump, is_semi });
        let witness = &mut self.witnesses[n];
        (witness.wire, witness.fault) = (Some(wire), None);
        self.sync_copy(n, wire, next);
        // Steps may rest on a connection that lasts for less than a tick.
        self.emit(Event::Tick);
        Ok(wire)
    }

    /// The copy is durable up to that place in the primary's binlog.
    fn sync_copy(&mut self, n: usize, wire: Wire, up_to: usize) {
        let (witness, source) = (&mut self.witnesses[n], &self.servers[wire.source]);
        let Some(copy) = &mut witness.copy else { return };
        copy.sync(self.sim.now());
        witness.read = up_to;
        // A real witness reads the binlog's end when it connects. The end of a later moment is no weaker.
        if !copy.is_complete && source.boot == wire.boot && up_to >= source.binlog.len() {
            copy.is_complete = true;
            self.emit(Event::Tick);
        }
        self.send_acknowledgement(n);
        if self.are_witnesses_paired() {
            self.answering_peers(n).for_each(|peer| self.send_acknowledgement(peer));
        }
    }

    fn send_acknowledgement(&self, n: usize) {
        let Some(wire) = self.witnesses[n].wire.filter(|wire| wire.is_semi) else { return };
        let of_peers = self.answering_peers(n).map(|peer| &self.witnesses[peer]).filter(|peer| {
            peer.wire.is_some_and(|it| (it.source, it.boot) == (wire.source, wire.boot))
        });
        let index = match self.are_witnesses_paired() {
            true => of_peers.map(|it| it.read).max().unwrap_or(0).min(self.witnesses[n].read),
            false => self.witnesses[n].read,
        };
        let ctx = self.ctx();
        self.sim.spawn(Owner::WORLD, async move {
            let until = ctx.sim.now() + SILENCE;
            if !ctx.travel(Node::Witness(n), Node::Host(wire.source), until).await {
                return;
            }
            while ctx.world().servers[wire.source].is_hung {
                ctx.wakes(wire.source).await;
            }
            let source = &mut ctx.world().servers[wire.source];
            if source.boot == wire.boot && !source.locked.contains(&(FIRST + n)) {
                source.acknowledged(FIRST + n, index);
            }
        });
    }

    fn write_to_copy(&mut self, n: usize, events: Vec<Trx>) -> Result<(), Failure> {
        let witness = &mut self.witnesses[n];
        let copy = witness.copy.as_mut().filter(|_| !witness.is_full).ok_or(FULL)?;
        witness.moved_bytes += events.len() as u64 * BYTES;
        copy.unsynced.extend(events.into_iter().filter(|trx| !copy.received.has(*trx)));
        Ok(())
    }
}

impl Ctx {
    async fn receive_as_witness(self, n: usize) {
        loop {
            let Err((kind, why)) = self.follow_primary(n).await;
            {
                let mut world = self.world();
                world.close_wire(n);
                world.witnesses[n].fault = Some(WitnessFault { kind, why: why.into() });
            }
            self.sim.sleep(RETRY).await;
        }
    }

    async fn follow_primary(&self, n: usize) -> Result<std::convert::Infallible, Failure> {
        let (source, period) = {
            let world = self.world();
            let source = &world.witnesses[n].copy.as_ref().ok_or(NO_ANSWER)?.source;
            (world.ix(&source.primary).ok_or(NO_ANSWER)?, source.heartbeat_ms.0 * 1000)
        };
        let (here, there, until) = (Node::Witness(n), Node::Host(source), self.sim.now() + SILENCE);
        if !self.travel(here, there, until).await || !self.travel(there, here, until).await {
            return Err(NO_ANSWER);
        }
        let wire = self.world().request_binlog(n, source)?;
        loop {
            let silence = self.sim.now() + SILENCE;
            let (events, up_to) = self.next_events(n, wire, period).await?;
            if !self.travel(there, here, silence).await {
                return Err(NO_ANSWER);
            }
            if !events.is_empty() {
                self.world().write_to_copy(n, events)?;
                let flush = self.world().rng.range(200, 3_000);
                self.sim.sleep(flush).await;
            }
            self.world().sync_copy(n, wire, up_to);
        }
    }

    /// The next transactions that the primary sends, and the place after them. A heartbeat has none.
    async fn next_events(
        &self,
        n: usize,
        wire: Wire,
        period: Micros,
    ) -> Result<(Vec<Trx>, usize), Failure> {
        let since = self.sim.now();
        loop {
            let until = {
                let (world, now) = (self.world(), self.sim.now());
                let (source, next) = (&world.servers[wire.source], world.witnesses[n].read);
                let dump = source.dumps.get(&(FIRST + n)).filter(|it| it.number == wire.dump);
                if dump.is_none() || now >= since + SILENCE {
                    break;
                }
                let up_to = source.binlog.len().min(next + BATCH);
                if !source.is_hung && (up_to > next || now >= since + period) {
                    return Ok((source.binlog[next..up_to].to_vec(), up_to));
                }
                since + if source.is_hung { SILENCE } else { period }
            };
            self.change([(wire.source, Watch::Log); 2], until).await;
        }
        // The primary's kernel closes the connection, if it can say so.
        self.travel(Node::Host(wire.source), Node::Witness(n), since + SILENCE).await;
        Err(NO_ANSWER)
    }
}
