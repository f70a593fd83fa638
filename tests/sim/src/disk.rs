//! The binary log on the disk of a server that does not run, read over SSH; and what is brought from
//! there to another server, whose own applier executes it on a channel of its own.

use std::collections::VecDeque;

use conclave_core::{
    model::{Applier, DiskLog, GtidSet, Known, LogPiece, LogPoint, Obstacle, Rescue, Ticket},
    ports::{Brought, NotBrought, PortError, RemoteCommand, RescueOrder, Trouble},
};

use crate::{
    clock::{Micros, Owner},
    gtids::Gtids,
    network::{Ix, Node},
    places::LogEvent,
    server::{Server, Trx},
    world::{Ctx, World},
};

/// Transactions of one piece of a log, and the bytes of each: a piece is a part, as [`Rescue::PART`] has it.
const PIECE: usize = 2;
const LENGTH: u64 = Rescue::PART / PIECE as u64;

/// The time between two tries to connect to a witness.
const FETCH_RETRY: Micros = 2_000_000;

/// The channel for rescued transactions.
#[derive(Debug)]
pub struct Channel {
    /// What is to be applied.
    queue: VecDeque<LogEvent>,
    /// How far it has come with the dead server's log, and what is told of that.
    place: LogPoint,
    /// See [`crate::places::Track::shown`].
    pub shown: LogPoint,
    /// Its applier.
    pub applier: Applier,
    /// Which applier thread this is; zero: none.
    run: u64,
}

fn refused(why: &str) -> PortError {
    PortError::not_done(Trouble::Answered, why)
}

impl Server {
    /// What its log holds that is not in `known`. Its transactions are so long that it comes in parts.
    fn disk_log(&self, known: &GtidSet, uuids: &[String]) -> DiskLog {
        let one = |trx: &Trx| {
            let mut set = Gtids::default();
            set.add(*trx);
            set.set(uuids)
        };
        let is_new = |trx: &Trx| !one(trx).is_subset(known);
        let Some(from) = self.binlog.iter().position(is_new) else { return DiskLog::default() };
        let mut only_here = Gtids::default();
        self.binlog[from..].iter().filter(|trx| is_new(trx)).for_each(|trx| only_here.add(*trx));
        let piece = |(number, part): (usize, &[Trx])| {
            let mut gtids = Gtids::default();
            part.iter().for_each(|trx| gtids.add(*trx));
            let from = (from + number * PIECE) as u64 * LENGTH;
            let to = from + part.len() as u64 * LENGTH;
            LogPiece { path: "/data/binlog".into(), from, to, gtids: gtids.set(uuids) }
        };
        let pieces = self.binlog[from..].chunks(PIECE).enumerate().map(piece).collect();
        DiskLog { only_here: only_here.set(uuids), pieces, ..DiskLog::default() }
    }

    /// The same by place: all that is in its log from there on.
    fn log_from(&self, known: &Known, uuid: &str) -> Result<DiskLog, PortError> {
        let from = known.up_to.as_ref().ok_or_else(|| refused("nobody knows where to begin"))?;
        let end = self.last_end().unwrap_or_else(|| from.clone());
        let events = self.events(from, &end).ok_or_else(|| refused("no event begins there"))?;
        let piece = |event: &LogEvent| LogPiece {
            path: format!("/data/{}", event.to.file),
            from: event.from.position,
            to: event.to.position,
            gtids: GtidSet::empty(),
        };
        let all = GtidSet::before(uuid, &end).filter(|_| !events.is_empty());
        Ok(DiskLog {
            only_here: all.unwrap_or_default().minus(&known.gtids),
            pieces: events.iter().map(piece).collect(),
            read_from: Some(from.clone()),
            ..DiskLog::default()
        })
    }
}

impl World {
    /// What is wrong with the disk of a dead server, if it cannot be read.
    fn unreadable(&self, at: Ix) -> Option<PortError> {
        if !self.hosts[at].is_up || !self.hosts[at].has_ssh {
            return Some(PortError::not_done(Trouble::Silent, "no login over SSH in time"));
        }
        if !self.hosts[at].has_disk {
            return Some(refused("there is no binary log"));
        }
        self.servers[at].is_running.then(|| refused("mysqld runs"))
    }

    /// Pieces of a dead server's binary log.
    fn recorded(&self, from: Ix, pieces: &[LogPiece]) -> Result<Vec<LogEvent>, PortError> {
        if let Some(error) = self.unreadable(from) {
            return Err(error);
        }
        if self.servers[from].goes_by_place {
            let part = |piece: &LogPiece| {
                let file = piece.path.rsplit('/').next().unwrap_or_default();
                let at = |position| LogPoint { file: file.into(), position };
                self.servers[from].events(&at(piece.from), &at(piece.to))
            };
            let parts: Option<Vec<Vec<LogEvent>>> = pieces.iter().map(part).collect();
            return parts.map(|it| it.concat()).ok_or_else(|| refused("no event begins there"));
        }
        let log = &self.servers[from].binlog;
        let at = |offset: u64| (offset / LENGTH) as usize;
        let part = |piece: &LogPiece| log.get(at(piece.from)..at(piece.to));
        let parts: Option<Vec<&[Trx]>> = pieces.iter().map(part).collect();
        let parts = parts.map(|parts| parts.concat().into_iter().map(LogEvent::from).collect());
        parts.ok_or_else(|| refused("the log is shorter than it was"))
    }

    /// Transactions in a living replica's relay log. Applied ones are gone, unless [`World::keeps_applied`].
    fn received(&self, from: Ix, wanted: &GtidSet) -> Result<Vec<LogEvent>, NotBrought> {
        let purged = || NotBrought {
            obstacle: Obstacle::Purged,
            why: "its relay logs do not hold all of it".into(),
        };
        if !self.hosts[from].is_up || !self.hosts[from].has_ssh {
            return Err(NotBrought {
                obstacle: Obstacle::Origin,
                why: "no login over SSH in time".into(),
            });
        }
        let track = self.servers[from].link.as_ref().and_then(|link| link.track.as_ref());
        if let Some((from, to)) = wanted.ends() {
            let found = track.and_then(|track| track.between(&from, &to));
            return found.ok_or_else(purged);
        }
        let uuids = self.servers[0].uuids.clone();
        let queue = self.servers[from].link.iter().flat_map(|link| &link.queue).copied();
        let is_wanted = |trx: &Trx| {
            let mut one = Gtids::default();
            one.add(*trx);
            one.set(&uuids).is_subset(wanted)
        };
        let link =
            self.servers[from].link.as_ref().filter(|_| self.keeps_applied && wanted.is_exact());
        let applied =
            self.servers[from].binlog.iter().copied().filter(|trx| {
                link.is_some_and(|it| it.retrieved.has(*trx) && !it.queue.contains(trx))
            });
        let found: Vec<Trx> = applied.chain(queue).filter(is_wanted).collect();
        let is_whole = match wanted.is_exact() {
            true => found.len() as u64 == wanted.count(),
            // A set of MariaDB's also has numbers that other servers gave.
            false => !found.is_empty() && wanted.common(&self.servers[from].executed()).is_empty(),
        };
        match is_whole {
            true => Ok(found.into_iter().map(LogEvent::from).collect()),
            false => Err(purged()),
        }
    }

    /// What was brought to a host becomes the relay log of the channel.
    pub(crate) fn put_rescued(&mut self, at: Ix, upload: &str) -> Result<(), PortError> {
        let events = self.uploads.remove(upload);
        let events = events.ok_or_else(|| refused("the upload is not there"))?;
        self.servers[at].rescued = Some(events);
        Ok(())
    }

    /// CHANGE REPLICATION SOURCE and START REPLICA SQL_THREAD for the channel.
    pub(crate) fn apply_rescued(&mut self, at: Ix) -> Result<(), PortError> {
        if self.servers[at].rescue.is_some() {
            return Err(refused("error 3081: the channel is there"));
        }
        let events = self.servers[at].rescued.take();
        let events = events.ok_or_else(|| refused("error 13117: there is no relay log"))?;
        let place = events.first().map(|event| event.from.clone()).unwrap_or_default();
        let channel = Channel {
            queue: events.into(),
            shown: place.clone(),
            place,
            applier: Applier::Off,
            run: 0,
        };
        self.servers[at].rescue = Some(channel);
        self.start_rescued(at)
    }

    /// The channel replicates from the witness on that host. Its receiver tries again until the channel is dropped.
    pub(crate) fn fetch(&mut self, at: Ix, host: &str, ticket: Ticket) -> Result<(), PortError> {
        if self.servers[at].rescue.is_some() {
            return Err(refused("error 3081: the channel is there"));
        }
        let n = self.witnesses.iter().position(|it| it.definition.host == host);
        let n = n.ok_or_else(|| refused("error 2005: unknown host"))?;
        let (ctx, run, (queue, place, shown)) = (self.ctx(), self.number(), Default::default());
        self.servers[at].rescue = Some(Channel { queue, place, shown, applier: Applier::On, run });
        self.sim.spawn(Owner::WORLD, async move {
            loop {
                let until = ctx.sim.now() + FETCH_RETRY;
                let sent = ctx.fetch_from_witness((at, n), ticket.clone(), until).await;
                {
                    let mut world = ctx.world();
                    let channel = world.servers[at].rescue.as_mut().filter(|it| it.run == run);
                    let Some(channel) = channel else { return };
                    if let Ok(sent) = sent {
                        channel.queue.extend(sent.into_iter().map(LogEvent::from));
                        break;
                    }
                }
                ctx.sim.sleep_until(until).await;
            }
            ctx.apply_channel(at, run).await;
        });
        Ok(())
    }

    /// START REPLICA SQL_THREAD for the channel. [Its place is exact again.]
    pub(crate) fn start_rescued(&mut self, at: Ix) -> Result<(), PortError> {
        let run = self.number();
        let Some(channel) = self.servers[at].rescue.as_mut() else {
            return Err(refused("error 3074: there is no such channel"));
        };
        if channel.applier == Applier::On {
            return Ok(());
        }
        (channel.applier, channel.run) = (Applier::On, run);
        channel.shown = channel.place.clone();
        let ctx = self.ctx();
        self.sim.spawn(Owner::WORLD, async move { ctx.apply_channel(at, run).await });
        Ok(())
    }
}

impl Ctx {
    /// Reads a dead server's log.
    pub async fn read_log(
        &self,
        manager: u64,
        at: Ix,
        known: Known,
        until: Micros,
    ) -> Result<DiskLog, PortError> {
        self.reach(manager, at, until).await?;
        let log = {
            let world = self.world();
            let uuids = world.servers[at].uuids.clone();
            let read = || match &known.by_place {
                Some(uuid) => world.servers[at].log_from(&known, uuid),
                None => Ok(world.servers[at].disk_log(&known.gtids, &uuids)),
            };
            world.unreadable(at).map_or_else(read, Err)
        }?;
        let bytes: u64 = log.pieces.iter().map(LogPiece::bytes).sum();
        self.sim.sleep(20_000 + bytes / LENGTH * 10).await;
        // It was read to its end while nobody wrote.
        self.reach(manager, at, until).await?;
        let unreadable = self.world().unreadable(at);
        unreadable.map_or(Ok(log), Err)
    }

    /// There and back.
    async fn reach(&self, manager: u64, at: Ix, until: Micros) -> Result<(), PortError> {
        let (from, there) = (Node::Manager(manager), Node::Host(at));
        match self.travel(from, there, until).await && self.travel(there, from, until).await {
            true => Ok(()),
            false => Err(PortError::not_done(Trouble::Silent, "no answer over SSH in time")),
        }
    }

    /// Brings parts of a log from one host to another.
    pub async fn carry(
        &self,
        manager: u64,
        (from, to): (Ix, Ix),
        order: &RescueOrder,
        until: Micros,
    ) -> Result<Option<Brought<()>>, NotBrought> {
        self.reach(manager, from, until).await.map_err(NotBrought::at_origin)?;
        let events: Vec<LogEvent> = {
            let world = self.world();
            match order.received_in {
                Some(_) => world.received(from, &order.rescue.gtids)?,
                None => {
                    world.recorded(from, &order.rescue.pieces).map_err(NotBrought::at_origin)?
                }
            }
        };
        if events.is_empty() && order.rescue.gtids.is_of_places() {
            return Ok(None);
        }
        self.sim.sleep(20_000 + events.len() as u64 * 20).await;
        let upload = format!("upload {}", self.world().number());
        self.world().uploads.insert(upload.clone(), events);
        let kept = "/data/kept".to_owned();
        let command = RemoteCommand::PutRescued {
            repeated: 0,
            upload,
            bytes: 0,
            relay_log: order.relay_log.clone(),
            index: order.relay_index.clone(),
            kept: kept.clone(),
            family: order.family,
            has_one_channel: order.has_one_channel,
        };
        let start_by = until.min(self.sim.now() + crate::ports::START);
        self.remote(manager, to, order.token, command, (start_by, until))
            .await
            .map_err(NotBrought::at_host)?;
        Ok(Some(Brought { kept, ahead: None }))
    }

    /// The applier of the channel: passes over what is executed already.
    async fn apply_channel(&self, at: Ix, run: u64) {
        loop {
            let pause = {
                let world = self.world();
                let channel = world.servers[at].rescue.as_ref();
                let is_mine = channel.is_some_and(|it| it.run == run && it.applier == Applier::On);
                if !is_mine {
                    return;
                }
                world.servers[at].apply_time()
            };
            self.sim.sleep(pause).await;
            let mut world = self.world();
            let server = &mut world.servers[at];
            if server.is_hung || server.config.is_read_locked {
                continue;
            }
            let Some(channel) = server.rescue.as_mut().filter(|it| it.run == run) else { return };
            // Without more it waits for what will not come.
            let Some(event) = channel.queue.pop_front() else { return };
            channel.place = event.to;
            if channel.queue.is_empty() {
                channel.shown = channel.place.clone();
            }
            match event.trx {
                Some(trx) if server.goes_by_place => server.execute_anew(trx),
                Some(trx) if !server.executed.has(trx) => {
                    server.apply(trx);
                }
                Some(_) | None => {}
            }
        }
    }
}

impl Channel {
    /// STOP REPLICA for the channel: its place is exact.
    pub(crate) fn stop(&mut self) {
        self.kill();
        self.shown = self.place.clone();
    }

    /// Its applier stops with an error at the next transaction.
    pub fn fail(&mut self, code: u32, text: &str) {
        self.stop();
        self.applier = Applier::Broken { code, text: text.into() };
    }

    /// mysqld is gone: it does not go on by itself, and a restart may have thrown its events away.
    pub(crate) fn kill(&mut self) {
        (self.applier, self.run) = (Applier::Off, 0);
    }

    /// It has nothing left to execute.
    pub(crate) fn is_through(&self) -> bool {
        self.queue.is_empty()
    }

    /// Its applier, as looks show it.
    pub(crate) fn told(&self) -> Applier {
        match self.is_through() && self.applier == Applier::On {
            true => Applier::Off,
            false => self.applier.clone(),
        }
    }
}
