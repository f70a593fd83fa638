//! Statements on their way to a server and back.
//!
//! A request is carried by the network, not by its sender: once sent, it takes effect even if the
//! sender is stopped or dead by then. What protects a server from it is that its session is ended.

use conclave_core::{
    model::{
        Applier, GtidSet, LinkOptions, LogPoint, Mono, Receiver, ServerFacts, Setting, Token, Trail,
    },
    ports::{Adjustment, PortError, SqlAction, Trouble},
};

use crate::{
    clock::{Micros, Owner, Slot},
    disk::Channel,
    gtids::Gtids,
    invariant::Event,
    mariadb,
    network::{Ix, Node},
    places::Track,
    server::{Link, Session, Told, account},
    world::{Ctx, World},
};

/// How long the kernel goes on sending what nobody waits for any more.
const LINGER: Micros = 15_000_000;

/// `lock_wait_timeout` of a manager's session.
const LOCK_WAIT: Micros = 1_000_000;

/// Between two attempts of a statement to get such a lock.
pub const RETRY: Micros = 20_000;

/// What a statement comes to when it is executed.
pub enum Answer<T> {
    /// It is done, or it failed.
    Now(Result<T, PortError>),
    /// It waits for a lock inside the server; tried again.
    Blocked,
    /// It waits for acknowledgements.
    Later(Slot<Result<T, PortError>>),
}

/// A session as its manager holds it.
#[derive(Clone, Copy, Debug)]
pub struct Handle {
    /// The server.
    pub server: Ix,
    /// Its incarnation.
    pub boot: u64,
    /// The session's number there.
    pub id: u64,
    /// Who acts.
    pub token: Token,
}

/// What a step leaves to the next one on the same server: its session, and what that has seen last.
pub struct Held {
    /// The session.
    pub handle: Handle,
    /// When the look began, and what it saw.
    pub known: Option<(Mono, ServerFacts)>,
}

/// So long a step's lock waits for the next step.
const HELD: Micros = 100_000;

fn gone() -> PortError {
    PortError::unknown(Trouble::Refused, "the connection was closed by the server")
}

impl Ctx {
    /// Sends a request and waits for its answer until then.
    pub async fn request<T: Send + 'static>(
        &self,
        from: Node,
        to: Ix,
        until: Micros,
        mut work: impl FnMut(&mut World) -> Answer<T> + Send + 'static,
    ) -> Result<T, PortError> {
        let answer: Slot<Result<T, PortError>> = Slot::default();
        let (ctx, reply) = (self.clone(), answer.clone());
        self.sim.spawn(Owner::WORLD, async move {
            let there = Node::Host(to);
            if !ctx.travel(from, there, until.saturating_add(LINGER)).await {
                return;
            }
            let service = ctx.world().rng.range(200, 900);
            ctx.sim.sleep(service).await;
            while ctx.world().servers[to].is_hung {
                ctx.wakes(to).await;
            }
            let give_up = ctx.sim.now() + LOCK_WAIT;
            let result = loop {
                let is_running = ctx.world().servers[to].is_running;
                let result = match is_running {
                    true => work(&mut ctx.world()),
                    false => Answer::Now(Err(PortError::not_done(
                        Trouble::Refused,
                        "connection refused",
                    ))),
                };
                match result {
                    Answer::Now(result) => break result,
                    Answer::Later(slot) => break slot.take().await,
                    Answer::Blocked if ctx.sim.now() >= give_up => {
                        let why = "error 1205: lock wait timeout exceeded";
                        break Err(PortError::not_done(Trouble::Answered, why));
                    }
                    Answer::Blocked => ctx.sim.sleep(RETRY).await,
                }
            };
            if ctx.travel(there, from, until.saturating_add(LINGER)).await {
                reply.put(result);
            }
        });
        let silent = || PortError::unknown(Trouble::Silent, "no answer in time");
        self.sim.within(until, answer.take()).await.unwrap_or_else(|| Err(silent()))
    }

    /// A look over a connection of its own.
    pub async fn look(&self, from: Node, to: Ix, until: Micros) -> Result<ServerFacts, PortError> {
        let sim = self.sim.clone();
        let look = move |world: &mut World| Answer::Now(Ok(world.servers[to].facts(sim.now())));
        self.request(from, to, until, look).await
    }

    /// Opens a session, ends the session of an older actor, and takes the named lock.
    pub async fn lock(
        &self,
        manager: u64,
        to: Ix,
        token: Token,
        until: Micros,
    ) -> Result<Handle, PortError> {
        let take = move |world: &mut World| {
            let id = world.number();
            let server = &mut world.servers[to];
            if let Some((old, holder)) =
                server.holder.and_then(|old| Some((old, *server.sessions.get(&old)?)))
            {
                if holder.token > token {
                    let why = format!("the lock is held for {}", holder.token);
                    return Answer::Now(Err(PortError::not_done(Trouble::Superseded, why)));
                }
                server.end_session(old);
            }
            server.sessions.insert(id, Session { token, manager });
            server.holder = Some(id);
            let handle = Handle { server: to, boot: server.boot, id, token };
            world.emit(Event::Locked { server: to, token });
            Answer::Now(Ok(handle))
        };
        self.request(Node::Manager(manager), to, until, take).await
    }

    /// A look over a session.
    pub async fn look_over(
        &self,
        manager: u64,
        handle: Handle,
        until: Micros,
    ) -> Result<ServerFacts, PortError> {
        let sim = self.sim.clone();
        let look = move |world: &mut World| {
            Answer::Now(match world.is_open(handle) {
                true => Ok(world.servers[handle.server].facts(sim.now())),
                false => Err(gone()),
            })
        };
        self.request(Node::Manager(manager), handle.server, until, look).await
    }

    /// The server's own logs, over a session.
    pub async fn trail_over(
        &self,
        manager: u64,
        handle: Handle,
        until: Micros,
    ) -> Result<Trail, PortError> {
        let read = move |world: &mut World| {
            Answer::Now(match world.is_open(handle) {
                true => Ok(world.servers[handle.server].trail()),
                false => Err(gone()),
            })
        };
        self.request(Node::Manager(manager), handle.server, until, read).await
    }

    /// A statement over a session; with the one that ends writes comes what is executed then.
    pub async fn act(
        &self,
        manager: u64,
        handle: Handle,
        action: SqlAction,
        until: Micros,
    ) -> Result<Option<GtidSet>, PortError> {
        let sent = self.sim.now();
        let act = move |world: &mut World| {
            if !world.is_open(handle) {
                return Answer::Now(Err(gone()));
            }
            if let Some(statements) = &mut world.statements {
                statements.push((handle.server, action.clone()));
            }
            if let Some(obstacle) =
                world.obstacle.as_ref().filter(|it| it.stops(handle.server, &action))
            {
                return obstacle.answer();
            }
            if world.is_blocked(handle.server, &action) {
                world.servers[handle.server].closing = Some(world.sim.now());
                return Answer::Blocked;
            }
            let (server, token) = (handle.server, handle.token);
            world.emit(Event::Acting { server, token, action: action.clone(), sent });
            let answer = world.execute(server, &action);
            world.servers[server].changed();
            world.note(|world| {
                let end = match &answer {
                    Answer::Now(Ok(_)) => String::new(),
                    Answer::Now(Err(error)) => format!(": {error}"),
                    Answer::Blocked | Answer::Later(_) => ": waits".into(),
                };
                format!("m{manager} {token} {} {action:?}{end}", world.names[server])
            });
            world.emit(Event::Acted { server, token, action: action.clone() });
            answer
        };
        self.request(Node::Manager(manager), handle.server, until, act).await
    }

    /// The session goes on for a moment; then it is closed, unless the next step of that process has it. One
    /// that has been left there before is closed.
    pub fn leave(&self, manager: u64, owner: Owner, held: Held) {
        let ctx = self.clone();
        let (key, id) = ((owner, held.handle.server), held.handle.id);
        if let Some(before) = self.world().held.insert(key, held) {
            self.close(manager, before.handle);
        }
        self.sim.spawn(Owner::WORLD, async move {
            ctx.sim.sleep(HELD).await;
            let left = {
                let mut world = ctx.world();
                let is_it = world.held.get(&key).is_some_and(|held| held.handle.id == id);
                if is_it { world.held.remove(&key) } else { None }
            };
            if let Some(held) = left {
                ctx.close(manager, held.handle);
            }
        });
    }

    /// The session that the step before has left there, if it shows the same epoch and term.
    pub fn take_left(&self, manager: u64, owner: Owner, to: Ix, token: Token) -> Option<Held> {
        let mut held = self.world().held.remove(&(owner, to))?;
        if (held.handle.token.epoch, held.handle.token.term) != (token.epoch, token.term) {
            self.close(manager, held.handle);
            return None;
        }
        held.handle.token = token;
        self.world().emit(Event::Locked { server: to, token });
        Some(held)
    }

    /// The manager's side of a session is closed: so is the server's, if that is heard.
    pub fn close(&self, manager: u64, handle: Handle) {
        let ctx = self.clone();
        self.sim.spawn(Owner::WORLD, async move {
            let until = ctx.sim.now() + LINGER;
            if ctx.travel(Node::Manager(manager), Node::Host(handle.server), until).await {
                // A stopped server reads what was said before it reads that nobody listens.
                while ctx.world().servers[handle.server].is_hung {
                    ctx.wakes(handle.server).await;
                }
                let server = &mut ctx.world().servers[handle.server];
                if server.boot == handle.boot {
                    server.end_session(handle.id);
                }
            }
        });
    }
}

impl World {
    fn is_open(&self, handle: Handle) -> bool {
        let server = &self.servers[handle.server];
        server.boot == handle.boot && server.sessions.contains_key(&handle.id)
    }

    /// [`SET GLOBAL read_only` blocks behind commits that wait for acknowledgements. Those that have
    /// been cut while they wait are in its way as before.]
    fn is_blocked(&self, at: Ix, action: &SqlAction) -> bool {
        matches!(action, SqlAction::SetReadOnly | SqlAction::CloseForWrites { .. })
            && !self.servers[at].waits.is_empty()
    }

    pub(crate) fn execute(&mut self, at: Ix, action: &SqlAction) -> Answer<Option<GtidSet>> {
        // [`CREATE USER` waits for acknowledgements as a marker does.]
        if let SqlAction::WriteMarker { .. } | SqlAction::MakeAccount { .. } = action {
            return self.write_marker(at);
        }
        if self.servers[at].config.is_mariadb && mariadb::lacks(action) {
            return Answer::Now(Err(answered("MariaDB has no statement for this")));
        }
        let done = self.set(at, action);
        let ends_writes = matches!(action, SqlAction::CloseForWrites { .. });
        Answer::Now(
            done.map(|()| ends_writes.then(|| self.servers[at].facts(self.sim.now()).executed)),
        )
    }

    /// [A transaction like any other: it waits for acknowledgements, too.]
    fn write_marker(&mut self, at: Ix) -> Answer<Option<GtidSet>> {
        if self.servers[at].super_read_only && !self.servers[at].config.is_mariadb {
            return Answer::Now(Err(answered("error 1290: running with --super-read-only")));
        }
        let (told, slot): (Told, Slot<_>) = Default::default();
        let id = self.number();
        self.servers[at].commit(Some((id, told.clone())));
        let reply = slot.clone();
        self.sim.spawn(Owner::WORLD, async move {
            reply.put(told.take().await.map(|_| None).map_err(|_| gone()));
        });
        Answer::Later(slot)
    }

    fn set(&mut self, at: Ix, action: &SqlAction) -> Result<(), PortError> {
        match action {
            SqlAction::StopReceiver => self.with_link(at, Link::stop_receiver),
            SqlAction::StopReplica => self.with_link(at, |link| {
                link.stop_receiver();
                link.stop_applier();
            }),
            SqlAction::StopApplier => self.with_link(at, Link::stop_applier),
            SqlAction::StartReceiver => self.start(at, true, false),
            SqlAction::StartApplier => self.start(at, false, true),
            SqlAction::StartReplica => self.start(at, true, true),
            SqlAction::ForgetSource => self.forget(at),
            SqlAction::ApplyRescued { .. } => {
                // On MariaDB this action also enables `gtid_strict_mode`.
                self.servers[at].config.is_lax = false;
                self.apply_rescued(at)
            }
            SqlAction::DropRescued => {
                (self.servers[at].rescue, self.servers[at].rescued) = (None, None);
                Ok(())
            }
            SqlAction::ChangeSource { host, port, options, at: place, .. } => {
                self.change_source(at, (host.clone(), *port), options.as_ref(), place.as_ref())
            }
            SqlAction::RepointReceiver { host, port, .. } => {
                self.repoint_receiver(at, (host.clone(), *port))
            }
            SqlAction::Renumber { to, .. } => {
                self.servers[at].renumber(*to as usize);
                Ok(())
            }
            SqlAction::SkipTo { to } => self.skip_to(at, to),
            SqlAction::ReadUntil { to } => {
                self.start(at, true, true)?;
                let track = self.servers[at].link.as_mut().and_then(|link| link.track.as_mut());
                track.into_iter().for_each(|track| track.until = Some(to.clone()));
                Ok(())
            }
            SqlAction::StartRescued => self.start_rescued(at),
            SqlAction::StopRescued => {
                self.servers[at].rescue.iter_mut().for_each(Channel::stop);
                Ok(())
            }
            SqlAction::SetSemiSyncReplica { on } => {
                self.servers[at].semi.replica = *on;
                Ok(())
            }
            SqlAction::SetSemiSyncSource { on, acks } => {
                self.servers[at].set_semi_source(*on, *acks);
                Ok(())
            }
            SqlAction::SetWritable => {
                self.servers[at].read_only = false;
                self.servers[at].super_read_only = false;
                Ok(())
            }
            SqlAction::SetReadOnly | SqlAction::CloseForWrites { .. } => {
                self.servers[at].closing = None;
                if self.servers[at].config.is_mariadb && *action == SqlAction::SetReadOnly {
                    self.servers[at].cut_idle_clients();
                }
                self.servers[at].is_write_locked = *action != SqlAction::SetReadOnly;
                self.servers[at].read_only = true;
                self.servers[at].super_read_only = true;
                Ok(())
            }
            SqlAction::SetOffline { on } => {
                self.servers[at].set_offline(*on);
                Ok(())
            }
            SqlAction::CutClients if self.servers[at].config.is_mariadb => {
                self.servers[at].cut_idle_clients();
                Ok(())
            }
            SqlAction::CutClients => {
                self.servers[at].set_offline(true);
                self.servers[at].cut_clients();
                Ok(())
            }
            SqlAction::SetLogSync { change } => {
                self.servers[at].set_log_sync(*change);
                Ok(())
            }
            SqlAction::EndWaits => {
                self.servers[at].cut_clients();
                self.servers[at].set_semi_source(false, 0);
                Ok(())
            }
            SqlAction::AllowRebuild => {
                self.servers[at].super_read_only = false;
                Ok(())
            }
            SqlAction::Clone { into, host, .. } => self.clone_from(at, host, into.is_some()),
            // [Not in the binary log: it waits for nobody.]
            SqlAction::LockAccount { account } => {
                self.of_account(account)?.into_iter().for_each(|ix| self.servers[at].lock_out(ix));
                Ok(())
            }
            SqlAction::UnlockAccount { account } => {
                let ix = self.of_account(account)?;
                self.servers[at].locked.retain(|locked| Some(*locked) != ix);
                Ok(())
            }
            SqlAction::Persist { setting } => {
                self.servers[at].boots_read_only |= *setting == Setting::BootReadOnly;
                self.servers[at].config.has_new_options &= *setting != Setting::BootReadOnly;
                Ok(())
            }
            SqlAction::ChangeLink { heartbeat_ms, .. } => self.change_link(at, *heartbeat_ms),
            SqlAction::Adjust { change: Adjustment::RaiseConnections } => {
                (self.servers[at].is_crowded, self.servers[at].config.spare_connections) =
                    (false, None);
                Ok(())
            }
            SqlAction::Adjust { change: Adjustment::EnableSemiSync } => {
                self.servers[at].semi.source = true;
                Ok(())
            }
            SqlAction::Adjust { change: Adjustment::RotateLog } => {
                self.servers[at].config.has_large_binlog = false;
                Ok(())
            }
            SqlAction::Adjust { change: Adjustment::RenewPassword { .. } } => {
                self.servers[at].config.stored_password = self.passwords.1;
                Ok(())
            }
            SqlAction::Adjust { change: Adjustment::Fetch { host, ticket, .. } } => {
                self.fetch(at, host, ticket.clone())
            }
            // Each server has executed the statement before it becomes primary.
            SqlAction::Adjust { change: Adjustment::LockEverywhere { account } } => {
                let ix = self.of_account(account)?;
                self.servers
                    .iter_mut()
                    .for_each(|server| ix.into_iter().for_each(|ix| server.lock_out(ix)));
                Ok(())
            }
            // The model has neither MariaDB's filtered positions nor temporary tables.
            SqlAction::Adjust { .. } => Ok(()),
            // They are transactions.
            SqlAction::WriteMarker { .. }
            | SqlAction::MakeAccount { .. }
            | SqlAction::ChangeChannel { .. }
            | SqlAction::StopScheduler
            | SqlAction::EnableEvents { .. } => Ok(()),
        }
    }

    /// [Refused while `super_read_only` is on; at its end the server stops.]
    fn clone_from(&mut self, at: Ix, host: &str, is_beside: bool) -> Result<(), PortError> {
        if self.servers[at].super_read_only && !is_beside {
            return Err(answered("error 1290: running with --super-read-only"));
        }
        let from = self.servers.iter().position(|server| server.address.0 == host);
        let from = from.filter(|from| self.servers[*from].is_serving());
        let Some(from) = from else { return Err(answered("error 3862: clone donor error")) };
        if is_beside {
            return self.clone_beside(from, at);
        }
        self.copy_data(from, at);
        self.servers[at].without_row.extend(self.tables.myisam);
        Ok(())
    }

    /// The server or witness that logs in with that account.
    fn of_account(&self, wanted: &str) -> Result<Option<Ix>, PortError> {
        let ix = self.replication_clients().find(|ix| account(*ix) == wanted);
        ix.map(Some).ok_or_else(|| answered("error 1396: there is no such account"))
    }

    fn with_link(&mut self, at: Ix, act: impl FnOnce(&mut Link)) -> Result<(), PortError> {
        if let Some(link) = self.servers[at].link.as_mut() {
            act(link);
        }
        Ok(())
    }

    fn start(&mut self, at: Ix, receiver: bool, applier: bool) -> Result<(), PortError> {
        if self.servers[at].link.is_none() {
            return Err(answered("error 1200: the server is not configured as replica"));
        }
        if receiver {
            self.start_receiver(at);
        }
        if applier {
            let track = self.servers[at].link.as_mut().and_then(|link| link.track.as_mut());
            if let Some(track) = track {
                (track.until, track.shown) = (None, track.applied_to.clone());
            }
            self.start_applier(at);
        }
        Ok(())
    }

    fn forget(&mut self, at: Ix) -> Result<(), PortError> {
        match self.is_replicating(at) {
            true => Err(answered("error 3081: this operation cannot run with replica threads on")),
            false => {
                self.servers[at].link = None;
                Ok(())
            }
        }
    }

    /// [CHANGE throws received, unapplied events away.]
    fn change_source(
        &mut self,
        at: Ix,
        source: (String, u16),
        options: Option<&LinkOptions>,
        place: Option<&LogPoint>,
    ) -> Result<(), PortError> {
        if self.servers[at].goes_by_place != place.is_some() {
            return Err(answered(
                "error 1776: it is told where to begin as one with GTIDs is, or not",
            ));
        }
        if self.is_replicating(at) {
            return Err(answered("error 3081: this operation cannot run with replica threads on"));
        }
        let kept = self.servers[at].link.as_ref().map(|link| link.options.clone());
        let options = options.cloned().or(kept).unwrap_or_default();
        let track = place.cloned().map(Track::new);
        self.servers[at].link = Some(Link { track, ..Link::new(source, options) });
        self.servers[at].slave_pos = self.servers[at].executed.newest();
        self.store_password(at);
        Ok(())
    }

    /// [CHANGE with a place alone: the source stays, and the relay log is thrown away.]
    fn skip_to(&mut self, at: Ix, to: &LogPoint) -> Result<(), PortError> {
        if self.is_replicating(at) {
            return Err(answered("error 3081: this operation cannot run with replica threads on"));
        }
        if let Some(link) = self.servers[at].link.as_mut() {
            (link.track, link.retrieved) = (Some(Track::new(to.clone())), Gtids::default());
            link.applier = Applier::Off;
        }
        Ok(())
    }

    fn repoint_receiver(&mut self, at: Ix, source: (String, u16)) -> Result<(), PortError> {
        let link = self.change_receiver(at)?;
        (link.source, link.source_uuid) = (source, String::new());
        self.store_password(at);
        Ok(())
    }

    /// A change of source keeps the stored password if the source would refuse the managers' one.
    fn store_password(&mut self, at: Ix) {
        if self.passwords.0 == self.passwords.1 {
            self.servers[at].config.stored_password = self.passwords.1;
        }
    }

    fn change_link(&mut self, at: Ix, heartbeat_ms: u64) -> Result<(), PortError> {
        if self.servers[at].config.is_mariadb && self.is_replicating(at) {
            return Err(answered("error 1198: this operation cannot run with a running slave"));
        }
        self.change_receiver(at)?.options.heartbeat_ms = heartbeat_ms;
        Ok(())
    }

    /// [Where the applier runs on, the relay log is kept.]
    fn change_receiver(&mut self, at: Ix) -> Result<&mut Link, PortError> {
        let Some(link) = self.servers[at].link.as_mut() else {
            return Err(answered("error 1200: the server is not configured as replica"));
        };
        if link.receiver != Receiver::Off {
            return Err(answered("error 3021: this operation cannot run with a running receiver"));
        }
        if link.applier != Applier::On {
            link.queue.clear();
            link.retrieved = Gtids::default();
        }
        Ok(link)
    }

    /// Removes a server's replication channel, if it has one.
    pub(crate) fn unlink(&mut self, at: Ix) -> Result<(), PortError> {
        if self.servers[at].link.is_none() {
            return Ok(());
        }
        self.set(at, &SqlAction::StopReplica)?;
        self.forget(at)
    }

    fn is_replicating(&self, at: Ix) -> bool {
        self.servers[at]
            .link
            .as_ref()
            .is_some_and(|link| link.receiver != Receiver::Off || link.applier == Applier::On)
    }
}

fn answered(why: &str) -> PortError {
    PortError::not_done(Trouble::Answered, why)
}
