//! The two threads of a replica: the receiver, together with the dump thread at its source, and
//! the applier.
//!
//! ```text
//!   source.binlog --dump--> wire --receiver--> relay log (retrieved, queue) --applier--> executed
//!         ^--------------- acknowledgement ----------'
//! ```

use std::{future::poll_fn, task::Poll};

use conclave_core::model::{Applier, Receiver};

use crate::{
    clock::{Micros, Owner},
    invariant::Event,
    network::{Ix, Node},
    places::LogEvent,
    server::{Dump, Link, Server, Trx, Watch, Wire},
    world::{Ctx, World},
};

/// `replica_net_timeout`.
const NET_TIMEOUT: Micros = 4_000_000;

/// How long a source searches a large binary log file for a replica's first transaction.
const SEARCH: Micros = 12_000_000;

/// How long an acknowledgement takes that is not sent at once.
const SLOW_ACK: Micros = 300;

/// Most transactions carried at once.
const BATCH: usize = 64;

/// How an attempt to connect ended.
enum Dial {
    Connected(Wire, usize),
    /// 2003: tried again.
    Failed,
    /// The source has refused the login with this error: tried again.
    Refused(u32, &'static str),
    /// The source refused for good; the receiver stops.
    Fatal(u32, &'static str),
    /// The receiver is another one by now.
    Over,
}

/// One thread of one replica.
struct Thread {
    ctx: Ctx,
    me: Ix,
    run: u64,
}

impl World {
    /// START REPLICA IO_THREAD.
    pub fn start_receiver(&mut self, me: Ix) {
        self.servers[me].discard_stale_relay_log();
        let (ctx, run) = (self.ctx(), self.number());
        let Some(link) = self.servers[me].link.as_mut() else { return };
        if link.receiver != Receiver::Off {
            return;
        }
        link.receiver_run = run;
        link.receiver = Receiver::Connecting;
        link.error = None;
        link.heartbeats = 0;
        let thread = Thread { ctx, me, run };
        self.sim.spawn(Owner::WORLD, thread.receive());
    }

    /// START REPLICA SQL_THREAD.
    pub fn start_applier(&mut self, me: Ix) {
        self.servers[me].discard_stale_relay_log();
        let (ctx, run) = (self.ctx(), self.number());
        let Some(link) = self.servers[me].link.as_mut() else { return };
        if link.applier == Applier::On {
            return;
        }
        link.applier_run = run;
        link.applier = Applier::On;
        let thread = Thread { ctx, me, run };
        self.sim.spawn(Owner::WORLD, thread.apply());
    }
}

impl Ctx {
    /// Waits until one of these servers changes, at most until then.
    pub async fn change(&self, of: [(Ix, Watch); 2], until: Micros) {
        let mut is_set = false;
        let change = poll_fn(|context| {
            if std::mem::replace(&mut is_set, true) {
                return Poll::Ready(());
            }
            let mut world = self.world();
            for (ix, what) in of {
                world.servers[ix].watch(what, context.waker());
            }
            Poll::Pending
        });
        self.sim.within(until, change).await;
    }
}

impl Ctx {
    /// Waits until a stopped server changes its state.
    pub async fn wakes(&self, ix: Ix) {
        self.change([(ix, Watch::State); 2], Micros::MAX).await;
    }
}

impl Thread {
    /// The link, if this is still its receiver.
    fn link<'a>(&self, world: &'a mut World) -> Option<&'a mut Link> {
        let link = world.servers[self.me].link.as_mut();
        link.filter(|link| link.receiver_run == self.run && link.receiver != Receiver::Off)
    }

    fn is_over(&self) -> bool {
        self.link(&mut self.ctx.world()).is_none()
    }

    async fn receive(self) {
        loop {
            let mut error = (2003, "cannot connect to the source");
            let dialled = self.dial().await;
            let was_connected = matches!(dialled, Dial::Connected(..));
            match dialled {
                Dial::Connected(wire, next) => {
                    self.stream(wire, next).await;
                    self.hang_up(wire);
                }
                Dial::Failed => {}
                Dial::Refused(code, text) => error = (code, text),
                Dial::Fatal(code, text) => {
                    let mut world = self.ctx.world();
                    if let Some(link) = self.link(&mut world) {
                        link.stop_receiver();
                        link.error = Some((code, text.into()));
                    }
                    return;
                }
                Dial::Over => return,
            }
            let retry_s = {
                let mut world = self.ctx.world();
                let Some(link) = self.link(&mut world) else { return };
                link.receiver = Receiver::Connecting;
                link.wire = None;
                link.error = Some((error.0, error.1.into()));
                // The first try after a lost connection comes without the configured pause.
                if was_connected { 1 } else { link.options.connect_retry_s }
            };
            self.ctx.sim.sleep(Micros::from(retry_s) * 1_000_000).await;
        }
    }

    async fn dial(&self) -> Dial {
        let ctx = &self.ctx;
        let until = ctx.sim.now() + NET_TIMEOUT;
        let source = {
            let mut world = ctx.world();
            let Some(address) = self.link(&mut world).map(|link| link.source.clone()) else {
                return Dial::Over;
            };
            world.servers.iter().position(|server| server.address == address)
        };
        let Some(source) = source else { return Dial::Failed };
        let (here, there) = (Node::Host(self.me), Node::Host(source));
        if !ctx.travel(here, there, until).await {
            return Dial::Failed;
        }
        // A stopped source takes the connection and never greets.
        while ctx.world().servers[source].is_hung {
            let of = [(source, Watch::State), (self.me, Watch::State)];
            ctx.change(of, until).await;
            if ctx.sim.now() >= until || self.is_over() {
                return Dial::Failed;
            }
        }
        if !ctx.travel(there, here, until).await {
            return Dial::Failed;
        }
        self.shake_hands(source)
    }

    /// The source compares what the replica has with what it has itself.
    ///
    /// **Source:** MySQL manual, "GTID Auto-Positioning": the source refuses a replica that has
    /// transactions numbered *by this source* which the source does not have.
    fn shake_hands(&self, source: Ix) -> Dial {
        let mut world = self.ctx.world();
        let is_semi = world.servers[self.me].semi.replica;
        let (me, server) = (&world.servers[self.me], &world.servers[source]);
        let is_locked = server.locked.contains(&self.me);
        let is_closed = server.offline || is_locked || server.config.takes_no_connections;
        if !me.is_serving() || !server.is_running || is_closed {
            return Dial::Failed;
        }
        if server.is_full() {
            return Dial::Refused(1040, "Too many connections");
        }
        if me.config.stored_password != world.passwords.0 {
            return Dial::Refused(1045, "Access denied");
        }
        if me.config.has_expired_password {
            return Dial::Refused(1862, "Your password has expired");
        }
        let (boot, uuid) = (server.boot, server.uuid.clone());
        let track = me.link.as_ref().and_then(|link| link.track.as_ref());
        if let Some(Err(why)) = track.map(|track| server.event_at(&track.read_to)) {
            return Dial::Fatal(1236, why);
        }
        let mut theirs = server.executed.clone();
        server.waits.iter().for_each(|wait| theirs.add(server.binlog[wait.index - 1]));
        let is_theirs = |link: &Link| link.retrieved.is_within(&theirs, server.origin);
        let has_more = !me.executed.is_within(&theirs, server.origin)
            || !me.link.as_ref().is_some_and(is_theirs);
        if me.config.is_mariadb && me.position().is_some_and(|position| !theirs.has(position)) {
            return Dial::Fatal(1236, "the source's binary log lacks the replica's position");
        }
        if has_more && track.is_none() && !me.config.is_mariadb {
            return Dial::Fatal(1236, "the replica has more GTIDs than the source has");
        }
        // MariaDB sends the events after the replica's position, and no earlier one that the replica lacks.
        let position = me.position().filter(|_| me.config.is_mariadb);
        let start = position.and_then(|it| server.binlog.iter().position(|trx| *trx == it));
        let first = (start.unwrap_or(0)..server.binlog.len())
            .find(|at| !me.has_received(server.binlog[*at]));
        let next = first.unwrap_or(server.binlog.len());
        if next < server.config.purged {
            return Dial::Fatal(1236, "the source has purged transactions that the replica needs");
        }
        let dump = world.number();
        let wire = Wire { source, boot, is_semi, dump };
        let Some(link) = self.link(&mut world) else { return Dial::Over };
        link.receiver = Receiver::On;
        link.error = None;
        link.wire = Some(wire);
        link.source_uuid = uuid;
        link.read = next;
        world.servers[self.me].changed();
        world.servers[source].dumps.insert(self.me, Dump { number: dump, is_semi });
        // Steps may rest on a connection that lasts for less than a tick.
        world.emit(Event::Tick);
        Dial::Connected(wire, next)
    }

    /// Carries events and heartbeats until the connection breaks.
    async fn stream(&self, wire: Wire, mut next: usize) {
        let ctx = &self.ctx;
        let (here, there) = (Node::Host(self.me), Node::Host(wire.source));
        if ctx.world().servers[wire.source].config.has_large_binlog {
            ctx.sim.sleep(SEARCH).await;
        }
        let mut heard = ctx.sim.now();
        loop {
            let period = {
                let mut world = ctx.world();
                let Some(link) = self.link(&mut world) else { return };
                link.options.heartbeat_ms.max(1) * 1000
            };
            let (is_alive, is_quiet, is_hung) = {
                let world = ctx.world();
                let source = &world.servers[wire.source];
                let is_alive = Self::is_served(&world, self.me, wire);
                let is_hung = source.is_hung || world.servers[self.me].is_hung;
                (is_alive, self.has_all(&world, wire, next), is_hung)
            };
            let now = ctx.sim.now();
            let silence = heard + NET_TIMEOUT;
            if now >= silence {
                return;
            }
            let is_buffered =
                !is_quiet && ctx.world().servers[self.me].config.has_large_socket_buffer;
            if !is_alive && !is_buffered {
                // The kernel of the source closes the connection, if it can say so.
                ctx.travel(there, here, silence).await;
                return;
            }
            if is_hung || (is_quiet && now < heard + period) {
                let until = if is_hung { silence } else { heard + period };
                let of = [(wire.source, Watch::Log), (self.me, Watch::State)];
                ctx.change(of, until).await;
                continue;
            }
            if !is_quiet && now < ctx.world().servers[wire.source].config.sends_large_until {
                ctx.sim.sleep(50_000).await;
                if !ctx.travel(there, here, silence).await {
                    return;
                }
                ctx.world().servers[self.me].config.partial_bytes += 1;
                heard = ctx.sim.now();
                continue;
            }
            let batch = self.pick(wire, next);
            let delay = ctx.world().servers[self.me].config.receive_delay;
            if delay > 0 && batch.is_some() {
                ctx.sim.sleep(delay).await;
            }
            if !ctx.travel(there, here, silence).await {
                return;
            }
            match batch {
                Some((events, up_to)) => {
                    self.receive_half().await;
                    if !self.deliver(wire, &events, up_to) {
                        return;
                    }
                    next = up_to;
                    if wire.is_semi && !events.is_empty() {
                        self.acknowledge(wire, up_to);
                    }
                }
                None => {
                    let mut world = ctx.world();
                    let Some(link) = self.link(&mut world) else { return };
                    link.heartbeats += 1;
                }
            }
            heard = ctx.sim.now();
        }
    }

    /// The source notices that the receiver is gone, if it hears of it.
    fn hang_up(&self, wire: Wire) {
        let (ctx, me) = (self.ctx.clone(), self.me);
        self.ctx.sim.spawn(Owner::WORLD, async move {
            let until = ctx.sim.now() + NET_TIMEOUT;
            // A source that lists its replicas drops this one once its heartbeats fail.
            let is_listed = ctx.world().servers[me].config.is_mariadb;
            if ctx.travel(Node::Host(me), Node::Host(wire.source), until).await || is_listed {
                let dumps = &mut ctx.world().servers[wire.source].dumps;
                dumps.retain(|ix, dump| *ix != me || dump.number != wire.dump);
            }
        });
    }

    /// Whether the dump thread of this connection was not ended.
    fn is_served(world: &World, me: Ix, wire: Wire) -> bool {
        let source = &world.servers[wire.source];
        let is_same = |dump: &Dump| dump.number == wire.dump;
        source.boot == wire.boot && source.is_running && source.dumps.get(&me).is_some_and(is_same)
    }

    /// Nothing in the source's log is to come.
    fn has_all(&self, world: &World, wire: Wire, next: usize) -> bool {
        let source = &world.servers[wire.source];
        let track = world.servers[self.me].link.as_ref().and_then(|link| link.track.as_ref());
        match track {
            Some(track) => source.event_at(&track.read_to) == Ok(None),
            None => source.binlog.len() <= next,
        }
    }

    /// Without GTIDs a receiver may be stopped in the middle of a transaction.
    async fn receive_half(&self) {
        let pause = {
            let mut world = self.ctx.world();
            if !world.servers[self.me].goes_by_place || !world.rng.chance(10) {
                return;
            }
            if let Some(track) = self.link(&mut world).and_then(|link| link.track.as_mut()) {
                track.has_half = true;
            }
            world.rng.range(1_000, 20_000)
        };
        self.ctx.sim.sleep(pause).await;
    }

    /// The next events that the replica lacks; `None`: there is nothing, a heartbeat is due.
    fn pick(&self, wire: Wire, next: usize) -> Option<(Vec<LogEvent>, usize)> {
        let world = self.ctx.world();
        let source = &world.servers[wire.source];
        let track = world.servers[self.me].link.as_ref().and_then(|link| link.track.as_ref());
        if let Some(track) = track {
            return Some((vec![source.event_at(&track.read_to).ok()??], next));
        }
        let most = if world.servers[self.me].config.receive_delay > 0 { 1 } else { BATCH };
        let up_to = source.binlog.len().min(next + most);
        if up_to <= next {
            return None;
        }
        let me = &world.servers[self.me];
        let lacking = |trx: &&Trx| !me.has_received(**trx);
        let events = source.binlog[next..up_to].iter().filter(lacking);
        let events = events.copied().map(LogEvent::from).collect();
        Some((events, up_to))
    }

    /// Into the relay log; false: nobody takes it any more.
    fn deliver(&self, wire: Wire, events: &[LogEvent], up_to: usize) -> bool {
        let mut world = self.ctx.world();
        if world.servers[self.me].is_hung {
            // It stays in the socket; the source sends again after the replica reconnects.
            return false;
        }
        let Some(link) = self.link(&mut world) else { return false };
        link.read = up_to;
        // A source logs a filtered or skipped transaction as an empty one.
        let (source, skipped) = (&world.servers[wire.source], &world.tables.skipped);
        let transactions = || events.iter().filter_map(|event| event.trx);
        let is_empty = |it: &Trx| {
            (it.is_filtered() || skipped.contains(it)) && source.without_row.contains(it)
        };
        let empty: Vec<Trx> = transactions().filter(is_empty).collect();
        let again: Vec<Trx> = transactions().filter(|it| skipped.contains(it)).collect();
        again.iter().for_each(|it| _ = world.servers[self.me].without_row.remove(it));
        world.servers[self.me].without_row.extend(empty);
        world.servers[self.me].receive(events);
        true
    }

    /// The acknowledgement travels by itself: as a rule it arrives even if the receiver is stopped
    /// now [seen on real servers]; but it may not have been sent yet, and then it is lost [as well].
    fn acknowledge(&self, wire: Wire, index: usize) {
        let (ctx, me) = (self.ctx.clone(), self.me);
        let (run, is_slow) = (self.run, self.ctx.world().rng.chance(20));
        self.ctx.sim.spawn(Owner::WORLD, async move {
            if is_slow {
                ctx.sim.sleep(SLOW_ACK).await;
                let of = Thread { ctx: ctx.clone(), me, run };
                if of.is_over() {
                    return;
                }
            }
            let until = ctx.sim.now() + NET_TIMEOUT;
            if !ctx.travel(Node::Host(me), Node::Host(wire.source), until).await {
                return;
            }
            while ctx.world().servers[wire.source].is_hung {
                ctx.wakes(wire.source).await;
            }
            let source = &mut ctx.world().servers[wire.source];
            if source.boot == wire.boot && !source.locked.contains(&me) {
                source.acknowledged(me, index);
            }
        });
    }

    async fn apply(self) {
        let is_mine = |server: &Server| {
            let link = server.link.as_ref();
            link.is_some_and(|link| link.applier_run == self.run && link.applier == Applier::On)
        };
        loop {
            let (pause, is_waiting) = {
                let world = self.ctx.world();
                let me = &world.servers[self.me];
                if !is_mine(me) {
                    return;
                }
                let is_empty = !me.link.as_ref().is_some_and(Link::has_work);
                // [semi-sync source on, on a replica: its own applier waits.]
                let is_stuck = me.waits.iter().any(|wait| wait.is_applier);
                let is_held = me.is_hung || me.config.is_delayed || me.config.is_read_locked;
                (me.apply_time() / u64::from(me.flush_log), is_empty || is_stuck || is_held)
            };
            if is_waiting {
                let of = [(self.me, Watch::Queue), (self.me, Watch::State)];
                self.ctx.change(of, Micros::MAX).await;
                continue;
            }
            self.ctx.sim.sleep(pause).await;
            let mut world = self.ctx.world();
            let me = &mut world.servers[self.me];
            if !is_mine(me) || me.is_hung {
                continue;
            }
            if me.goes_by_place {
                me.follow_track();
                continue;
            }
            let next = me.link.as_ref().and_then(|link| link.queue.front().copied());
            let error = match next.filter(|trx| !me.executed.has(*trx)) {
                Some(_) if me.config.has_conflict => Some((1062, "Duplicate entry")),
                Some(trx) if me.is_out_of_order(trx) => {
                    Some((1950, "out-of-order sequence number"))
                }
                Some(_) | None => None,
            };
            if let Some(((code, text), link)) = error.zip(me.link.as_mut()) {
                (link.applier, link.applier_run) = (Applier::Broken { code, text: text.into() }, 0);
                if link.applier.invites_skip() {
                    me.applier_failed_at = Some(self.ctx.sim.now());
                }
                return;
            }
            let trx = me.link.as_mut().and_then(|link| link.queue.pop_front());
            if let Some(trx) = trx.filter(|trx| !me.executed.has(*trx)) {
                me.apply(trx);
            }
        }
    }
}
