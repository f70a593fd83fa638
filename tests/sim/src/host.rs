//! A database host: its power, the service manager's mask, its addresses, and the turnstile, the
//! small command that lets only the newest actor through (safety invariant 6).

use std::collections::BTreeSet;

use conclave_core::{
    model::{Saved, Token},
    ports::{PortError, RemoteCommand, Trouble},
};

use crate::{
    clock::{Micros, Owner, Slot},
    gtids::Gtids,
    invariant::Event,
    network::{Ix, Node},
    server::Trx,
    world::{Ctx, World},
};

/// One host.
#[derive(Debug)]
pub struct Host {
    /// It has power.
    pub is_up: bool,
    /// When it last got power.
    pub booted: Micros,
    /// It never has power again.
    pub is_destroyed: bool,
    /// Managers may log in over SSH.
    pub has_ssh: bool,
    /// The data directory is there.
    pub has_disk: bool,
    /// The unit of mysqld is held by a fence, over restarts of the host: nobody starts it but a person
    /// who removes that, or a manager that is told to.
    pub is_masked: bool,
    /// After a crash, the unit waits for the managers before it starts mysqld.
    pub delays_start: bool,
    /// The copies and the old data beside the data directory.
    pub shelf: crate::copy::Shelf,
    /// Floating addresses it holds.
    pub vips: BTreeSet<String>,
    /// The highest token the turnstile has let through; survives a restart of the host.
    pub highest: Option<Token>,
    /// Somebody is in the turnstile.
    is_busy: bool,
}

impl Default for Host {
    fn default() -> Self {
        Self {
            is_up: true,
            booted: 0,
            is_destroyed: false,
            has_ssh: true,
            has_disk: true,
            is_masked: false,
            delays_start: false,
            shelf: Default::default(),
            vips: BTreeSet::new(),
            highest: None,
            is_busy: false,
        }
    }
}

/// How long a login over SSH is waited for.
const LOGIN: Micros = 3_000_000;

/// What a sender's and a host's clock may differ by.
const CLOCK_MARGIN: Micros = 500_000;

/// How long what nobody waits for any more may still arrive.
const LINGER: Micros = 15_000_000;

impl Ctx {
    /// Runs a command through the turnstile of a host. Like a statement, it is carried by the
    /// network: it runs even if its sender is gone by then.
    pub async fn remote(
        &self,
        manager: u64,
        to: Ix,
        token: Token,
        command: RemoteCommand,
        (start_by, until): (Micros, Micros),
    ) -> Result<String, PortError> {
        let (from, there) = (Node::Manager(manager), Node::Host(to));
        let login = until.min(self.sim.now() + LOGIN);
        if !self.world().hosts[to].has_ssh
            || !self.travel(from, there, login).await
            || !self.travel(there, from, login).await
        {
            return Err(PortError::not_done(Trouble::Silent, "no login over SSH in time"));
        }
        let answer: Slot<Result<String, PortError>> = Slot::default();
        let (ctx, reply) = (self.clone(), answer.clone());
        self.sim.spawn(Owner::WORLD, async move {
            if !ctx.travel(from, there, until.saturating_add(LINGER)).await {
                return;
            }
            let result = ctx.turnstile(to, token, &command, start_by).await;
            ctx.world().note(|world| {
                let name = &world.names[to];
                format!("m{manager} {token} host of {name}: {command:?} -> {result:?}")
            });
            if ctx.travel(there, from, until.saturating_add(LINGER)).await {
                reply.put(result);
            }
        });
        let silent = || PortError::unknown(Trouble::Silent, "no answer over SSH in time");
        self.sim.within(until, answer.take()).await.unwrap_or_else(|| Err(silent()))
    }

    async fn turnstile(
        &self,
        at: Ix,
        token: Token,
        command: &RemoteCommand,
        start_by: Micros,
    ) -> Result<String, PortError> {
        while self.world().hosts[at].is_busy {
            self.sim.sleep(2_000).await;
        }
        let work = {
            let mut world = self.world();
            // By the host's own clock, which its sender has read.
            if self.sim.now() > start_by + CLOCK_MARGIN {
                return Err(PortError::not_done(Trouble::Answered, "it came too late"));
            }
            let host = &mut world.hosts[at];
            if let Some(highest) = host.highest.filter(|highest| *highest > token) {
                let why = format!("the turnstile has seen {highest}, this is {token}");
                return Err(PortError::not_done(Trouble::Superseded, why));
            }
            host.highest = Some(token);
            host.is_busy = true;
            world.rng.range(5_000, 40_000)
        };
        self.sim.sleep(work).await;
        let mut world = self.world();
        world.hosts[at].is_busy = false;
        if !world.hosts[at].is_up {
            return Err(PortError::unknown(Trouble::Silent, "the host lost its power"));
        }
        world.emit(Event::RemoteActing { host: at, token, command: command.clone() });
        let result = world.run_command(at, command);
        world.emit(Event::RemoteActed);
        result
    }
}

impl World {
    /// Copies these transactions out of the server's binlog.
    pub(crate) fn save_errant(&mut self, at: Ix, extra: &conclave_core::model::GtidSet) {
        let server = &self.servers[at];
        let is_extra = |trx: &&Trx| {
            let mut one = Gtids::default();
            one.add(**trx);
            one.set(&server.uuids).is_subset(extra)
        };
        self.tables.saved.extend(server.binlog.iter().filter(is_extra));
    }

    fn run_command(&mut self, at: Ix, command: &RemoteCommand) -> Result<String, PortError> {
        Ok(match command {
            RemoteCommand::Fence { vips, .. } | RemoteCommand::FenceServer { vips, .. } => {
                self.hosts[at].is_masked = true;
                self.servers[at].crash();
                vips.iter().for_each(|vip| self.drop_vip(at, &vip.address));
                "masked, killed, addresses dropped".into()
            }
            RemoteCommand::TakeVip { vip, .. } => {
                self.hosts[at].vips.insert(vip.address.clone());
                self.network.announced = Some(at);
                format!("holds and announced {}", vip.address)
            }
            // The model has neither an `init_file` nor events that run at a start.
            RemoteCommand::RestrictStart { .. } => String::new(),
            RemoteCommand::StartService { service } => {
                self.unmask(at);
                format!("{service} is active")
            }
            RemoteCommand::StartKilled { .. } => {
                self.unmask(at);
                "started".into()
            }
            RemoteCommand::ReleaseService { service } => {
                self.hosts[at].is_masked = false;
                if std::mem::take(&mut self.hosts[at].delays_start)
                    && self.servers[at].config.is_supervised
                {
                    self.start_server(at);
                }
                format!("{service} may be started")
            }
            RemoteCommand::Save { name, extra, .. } => {
                self.save_errant(at, extra);
                format!("{} {} /data.extra/{name}", Saved::WORD, "00".repeat(32))
            }
            RemoteCommand::DropVip { vip } => {
                self.drop_vip(at, &vip.address);
                format!("does not hold {}", vip.address)
            }
            RemoteCommand::PutRescued { upload, .. } => {
                self.put_rescued(at, upload)?;
                "put".into()
            }
            RemoteCommand::DropKept { .. } => "dropped".into(),
            // The model has no TLS.
            RemoteCommand::TrustWitness { .. } => String::new(),
            RemoteCommand::Rewind { command, .. } => self.rewind(at, command),
            RemoteCommand::Copy { command, .. } => self.copy_command(at, command)?,
        })
    }

    /// An address nobody announced since is found by asking again: whoever holds it answers.
    pub(crate) fn drop_vip(&mut self, at: Ix, address: &str) {
        self.hosts[at].vips.remove(address);
        if self.network.announced == Some(at) {
            self.network.announced =
                self.hosts.iter().position(|host| host.is_up && host.vips.contains(address));
        }
    }
}
