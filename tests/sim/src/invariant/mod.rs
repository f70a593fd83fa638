//! What must hold at every moment, one file per invariant of docs/internals/invariants.md. Each watches everything
//! that happens and knows the whole world, so it judges by what *is*, not by what anybody believes.

mod account;
mod ackers;
mod agreed;
mod applied;
mod candidate;
mod consent;
mod coverage;
mod discard;
mod establish;
mod goals;
mod identity;
mod intent;
mod needless;
mod no_return;
mod one_attempt;
mod one_primary;
mod places;
mod proved;
mod publication;
mod published;
mod readmission;
mod recruited;
mod stale;
mod time;
mod two_keys;
mod witnesses;

use std::sync::Arc;

use conclave_core::{
    model::{Cause, ClusterName, Mode, Opening, StepId, StepKind, Token},
    ports::{RemoteCommand, SqlAction},
    state::{Command, GroupState, Reply},
};

pub(crate) use coverage::lost;

use crate::{client::Write, clock::Micros, network::Ix, world::World};

/// Something that happened, or is about to.
#[derive(Clone, Debug)]
pub enum Event {
    /// The group agreed on a command.
    Committed {
        /// Its place in the log.
        index: u64,
        /// Its term.
        term: u64,
        /// When the leader proposed it, on the world's clock.
        proposed: Micros,
        /// The command.
        command: Command,
        /// What `apply` answered.
        reply: Reply,
        /// The state before.
        before: Arc<GroupState>,
        /// The state after.
        state: Arc<GroupState>,
    },
    /// A session got a server's named lock.
    Locked {
        /// The server.
        server: Ix,
        /// The actor.
        token: Token,
    },
    /// A statement is about to take effect.
    Acting {
        /// The server.
        server: Ix,
        /// The actor.
        token: Token,
        /// The statement.
        action: SqlAction,
        /// When it was sent: what it rests on was seen before.
        sent: Micros,
    },
    /// A statement has taken effect.
    Acted {
        /// The server.
        server: Ix,
        /// The actor.
        token: Token,
        /// The statement.
        action: SqlAction,
    },
    /// A command has passed a turnstile and is about to take effect.
    RemoteActing {
        /// The host.
        host: Ix,
        /// The actor.
        token: Token,
        /// The command.
        command: RemoteCommand,
    },
    /// A command behind a turnstile has taken effect.
    RemoteActed,
    /// A witness has accepted a command.
    WitnessActed {
        /// The identity of its directory.
        directory: String,
        /// The actor.
        token: Token,
    },
    /// A script has opened a new primary by itself.
    Opened {
        /// The server.
        server: Ix,
        /// Acknowledgements that its commits are to wait for.
        acks: u32,
    },
    /// A client was told OK.
    Acknowledged {
        /// The write.
        write: Write,
    },
    /// Time has passed.
    Tick,
}

/// One invariant.
trait Invariant: Send {
    /// Its name; that of its file.
    fn name(&self) -> &'static str;

    /// Looks at what happened; the error says how it is broken.
    fn see(&mut self, event: &Event, world: &World) -> Result<(), String>;
}

/// Most violations that are kept of one run.
const KEPT: usize = 20;

/// All invariants, and how they were broken.
#[derive(Default)]
pub struct Checker {
    all: Vec<Box<dyn Invariant>>,
    /// How they were broken, in order.
    pub violations: Vec<String>,
    /// The first violation of each invariant.
    first: std::collections::BTreeMap<&'static str, String>,
}

impl Checker {
    /// The invariants that a mode promises.
    pub fn new(mode: Mode) -> Self {
        let mut all: Vec<Box<dyn Invariant>> = vec![
            Box::new(one_attempt::OneAttempt::default()),
            Box::new(intent::Intent::default()),
            Box::new(two_keys::TwoKeys::default()),
            Box::new(consent::Consent::default()),
            Box::new(recruited::Recruited),
            Box::new(candidate::Candidate),
            Box::new(identity::Identity),
            Box::new(stale::Stale::default()),
            Box::new(applied::Applied),
            Box::new(establish::Establish::default()),
            Box::new(no_return::NoReturn),
            Box::new(readmission::Readmission::default()),
            Box::new(proved::Proved::default()),
            Box::new(discard::Discarded),
            Box::new(time::Time::default()),
            Box::new(goals::Goals::default()),
            Box::new(publication::Publication::default()),
            Box::new(published::Published::default()),
            Box::new(places::Places),
            Box::new(needless::Needless::default()),
            Box::new(witnesses::Witnesses::default()),
        ];
        match mode {
            Mode::Quorum => {
                all.push(Box::new(one_primary::OnePrimary));
                all.push(Box::new(coverage::Coverage::default()));
                all.push(Box::new(ackers::Ackers::default()));
                all.push(Box::new(agreed::Agreed));
            }
            Mode::Fenced => {
                all.push(Box::new(one_primary::OnePrimary));
                all.push(Box::new(account::Account));
            }
            Mode::BestEffort => all.push(Box::new(account::Account)),
        }
        Self { all, ..Self::default() }
    }

    /// Records a violation.
    pub(crate) fn report(&mut self, name: &'static str, at: Micros, how: &str) {
        let line = || format!("{name} at {}: {how}", crate::world::stamp(at).trim());
        self.first.entry(name).or_insert_with(line);
        self.violations.extend((self.violations.len() < KEPT).then(line));
    }

    pub(crate) fn first_of_each(&self) -> Vec<(&'static str, String)> {
        self.first.clone().into_iter().collect()
    }

    /// Shows an event to all.
    pub fn see(&mut self, event: &Event, world: &World) {
        for at in 0..self.all.len() {
            if let Err(how) = self.all[at].see(event, world) {
                self.report(self.all[at].name(), world.sim.now(), &how);
            }
        }
    }
}

/// The goal of the step that a token was made for.
fn goal(world: &World, token: Token) -> Option<&StepKind> {
    world.goals.get(&StepId { epoch: token.epoch, seq: token.seq })
}

/// The cluster in a state.
fn of<'a>(
    state: &'a GroupState,
    name: &ClusterName,
) -> Option<&'a conclave_core::state::ClusterState> {
    state.get(name)
}

/// Whether an operator begins a failover again that has not ended. The first beginning had the votes and kept the interval.
fn restarts_failover(
    opening: &Opening,
    before: Option<&conclave_core::state::ClusterState>,
) -> bool {
    let open = before.and_then(|cluster| cluster.attempt.as_ref());
    opening.cause == Cause::Manual && open.is_some_and(|it| it.opening.cause.switchover().is_none())
}

/// The local statements of MariaDB replicas that are older than this server's position. No source sends those.
fn overtaken(world: &World, server: &crate::server::Server) -> conclave_core::model::GtidSet {
    let position = server.position().filter(|_| server.config.is_mariadb);
    let all = world.servers.iter().flat_map(|it| &it.past_read_only);
    let mut local = crate::gtids::Gtids::default();
    local.extend(all.filter(|trx| position.is_some_and(|it| it.number > trx.number)).copied());
    local.set(&server.uuids)
}
