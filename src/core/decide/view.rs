//! What a decision may look at: agreed state, fresh observations, ballots, running steps, and the
//! time. Built by `run` (or the simulator) for every tick; never kept.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use crate::{
    model::{
        Actor, Audit, BinlogServer, ClusterName, GtidSet, Hearing, Known, Logs, ManagerId, Micros,
        Mono, Observation, Progress, Route, ServerFacts, ServerName, StepId, StepRecord, Survey,
        Switchover, Tally, Term, Token,
    },
    ports::Place,
    state::{ClusterState, Command, GroupState},
};

/// An operator's wish to fail over or switch over now, waiting for what it needs to be decided.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wish {
    /// Who.
    pub actor: Actor,
    /// The server asked for.
    pub wanted: Option<ServerName>,
    /// The operator vouches that the old primary is dead.
    pub asserted_dead: bool,
    /// The last-failover interval is waived.
    pub interval_waived: bool,
    /// The new primary is to be left read-only.
    pub leaves_read_only: bool,
    /// It is one for a planned switchover; `None`: the primary is dead.
    pub switchover: Option<Switchover>,
}

/// What this manager sees of one cluster.
#[derive(Clone, Debug, Default)]
pub struct ClusterView {
    /// Newest look at each server.
    pub observations: BTreeMap<ServerName, Observation>,
    /// Newest audit of each server; missing: none yet.
    pub audits: BTreeMap<ServerName, Audit>,
    /// Whether each server hears the primary, as this manager judges.
    pub hearing: BTreeMap<ServerName, Hearing>,
    /// Ackers that have not restarted since this manager saw them acknowledge and lack nothing.
    pub vouched: BTreeSet<ServerName>,
    /// Why commits on the primary did not wait as agreed when this manager saw it last: then nobody
    /// is vouched for.
    pub unarmed: Option<String>,
    /// Since when each server was not seen to acknowledge the primary's commits.
    pub absent: BTreeMap<ServerName, Mono>,
    /// Since when sessions wait on the primary while nothing is committed.
    pub stuck: Option<Mono>,
    /// The leader's newest tally; ages are as of [`View::now`].
    pub tally: Option<Tally>,
    /// Somebody, this manager or another, reported trouble with the primary, and this long ago the
    /// trouble began; `None`: all is well as far as this manager knows.
    pub doubt: Option<Micros>,
    /// When the leader first asked for ballots in the present doubt.
    pub asked_at: Option<Mono>,
    /// When the leader last asked for ballots.
    pub last_ask: Option<Mono>,
    /// Steps that this leader runs right now, and since when.
    pub running: BTreeMap<StepId, Mono>,
    /// How far those have come that take their time, and since when that is counted.
    pub amounts: BTreeMap<StepId, Progress>,
    /// When this manager saw the last run of a step end.
    pub ended: BTreeMap<StepId, Mono>,
    /// When this manager saw the open attempt's record change last, or a step report progress, or when
    /// it began to lead.
    pub progress_at: Mono,
    /// When this manager saw the open attempt being opened; `None`: it was open before.
    pub opened_at: Option<Mono>,
    /// When this manager saw an attempt being undone last.
    pub aborted_at: Option<Mono>,
    /// An operator's wish.
    pub wish: Option<Wish>,
    /// Somebody wants to know who is busy on the primary.
    pub is_survey_wanted: bool,
    /// The newest answer to that, and when it was asked for.
    pub survey: Option<(Mono, Result<Survey, String>)>,
    /// When it was asked for last.
    pub last_survey: Option<Mono>,
    /// Servers that would take writes if they were started anew, by what they said last.
    pub start_open: BTreeSet<ServerName>,
    /// The primary was seen writable by this manager, last at this moment.
    pub seen_writable: Option<Mono>,
    /// Managers that are none of ours hold MHA's lock on the primary, or fail over by that on another
    /// server: who. As of the last time that it could be asked.
    pub rival: Option<String>,
    /// Which server (by uuid) answers at each address, or why nobody does; missing: not looked.
    pub vips: BTreeMap<String, Result<String, String>>,
    /// Whether what a rescue needs is on each server's host, or what is missing, and when that was
    /// looked at; missing: not yet.
    pub disks: BTreeMap<ServerName, (Mono, Result<(), String>)>,
    /// Whether this manager is logged in to each server's host, or why not; missing: not tried yet.
    pub logins: BTreeMap<ServerName, Result<(), String>>,
    /// When this manager last may have granted a lease to each server's guard.
    pub granted: BTreeMap<ServerName, Mono>,
    /// What this manager lacks to look after the cluster: passwords, scripts.
    pub lacks: BTreeSet<String>,
    /// Since when each way was tried by this manager in vain.
    pub lost: BTreeMap<Route, Mono>,
    /// The servers that answered this manager's newest look.
    pub contacts: BTreeMap<ServerName, Contact>,
}

/// How a server answers this manager's looks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Contact {
    /// Every look since this time has been answered.
    pub since: Mono,
    /// The duration of the newest look.
    pub took: Micros,
}

/// What one tick looks at.
#[derive(Clone, Debug)]
pub struct View {
    /// This manager.
    pub me: ManagerId,
    /// The term in which this manager leads; `None`: it does not.
    pub term: Option<Term>,
    /// All Raft voters.
    pub voters: BTreeSet<ManagerId>,
    /// The newest format of the log that all managers are known to read.
    pub format: u32,
    /// The agreed state.
    pub group: Arc<GroupState>,
    /// Now, on this manager's clock.
    pub now: Mono,
    /// When this manager's own loop last stalled, and for how long.
    pub stalled: Option<(Mono, Micros)>,
    /// When this manager began to lead or last saw group time advance, whichever is later.
    pub advanced_at: Mono,
    /// When this manager began to lead, or later.
    pub leads_since: Mono,
    /// When this manager last handed leadership over, or tried to.
    pub handed_at: Option<Mono>,
    /// Milliseconds since 1970, for people only.
    pub wall_ms: u64,
    /// What is seen of each cluster.
    pub clusters: BTreeMap<ClusterName, ClusterView>,
}

/// The last transactions of a primary that is being closed for writes: a receiver that is stopped for
/// its switchover takes them in first. Which these are, only the step that closes it can tell: others
/// see `super_read_only` on while commits are still under way [ran].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LastWrites {
    /// The step that closes the primary.
    pub closing: StepId,
    /// They must have been executed, too.
    pub executed: bool,
}

/// A step to be run now, with all it needs to know.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StepOrder {
    /// What is shown to the turnstile and the lock.
    pub token: Token,
    /// The step as recorded.
    pub record: StepRecord,
    /// The server it acts on.
    pub place: Place,
    /// Its identity; `None`: it was never seen.
    pub uuid: Option<String>,
    /// The other servers of the cluster.
    pub others: BTreeMap<ServerName, Place>,
    /// The primary in force.
    pub primary: Option<ServerName>,
    /// Servers that are revoked: nobody may read from them any more.
    pub revoked: BTreeSet<ServerName>,
    /// What is waited for before a receiver is stopped; `None`: nothing.
    pub last_writes: Option<LastWrites>,
    /// What the servers that were stopped have of a dead server's log, if that is to be read.
    pub known: Known,
    /// What is known of the binary logs of servers without GTIDs.
    pub logs: Logs,
    /// Former primaries whose logs are as they were, by identity: whoever stands in one may read on there.
    pub readable: BTreeSet<String>,
    /// It was kept out, and is taken in now: without GTIDs only one that was made anew is.
    pub is_new: bool,
    /// Longest time without progress.
    pub deadline: Micros,
    /// When this leader saw the attempt open.
    pub opened_at: Option<Mono>,
    /// It belongs to no attempt: nothing waits for it, and nothing was fenced before it.
    pub is_chore: bool,
    /// The old primary was closed in this attempt, and lives.
    pub is_handover: bool,
    /// A script was told that the server becomes primary, and may have opened it or more.
    pub is_scripted: bool,
    /// What the donor keeps out of its binary log, unlike other replicas; `None`: nothing, or there is no donor.
    pub donor_filters: Option<String>,
    /// The server's SSH login was found to lead to a host that does not run it.
    pub is_on_other_host: bool,
    /// The server is a candidate that was replaced, and may have been opened.
    pub was_replaced: bool,
    /// What policy and the record allow this step.
    pub leeway: Leeway,
}

/// Where a step may differ from its usual course.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Leeway {
    /// Errant transactions with which the server may follow its source.
    pub errant: GtidSet,
    /// A new primary keeps its replication settings.
    pub keeps_source: bool,
    /// An applier is started even if a person has stopped it.
    pub starts_applier: bool,
    /// The attempt that is being undone has pointed the server at this replica.
    pub donor: Option<ServerName>,
    /// The step number that the host's turnstile is shown for relay logs; `None`: the step's own.
    pub host_seq: Option<u64>,
}

/// What is to be done; performed by `run`, in one `match`.
#[derive(Clone, Debug, PartialEq)]
pub enum Move {
    /// Send a fresh nonce to all managers and collect their ballots.
    Ask {
        /// The cluster.
        cluster: ClusterName,
        /// The primary asked about.
        primary: ServerName,
    },
    /// Ask the primary who is busy on it.
    Survey {
        /// Where it is.
        place: Box<Place>,
    },
    /// Commit a command.
    Propose {
        /// The command.
        command: Box<Command>,
    },
    /// Commit commands, each sent right behind the one before: it is refused if that one is.
    ProposeInTurn {
        /// The commands.
        commands: Vec<Command>,
    },
    /// Run a step.
    Run {
        /// The step.
        order: Box<StepOrder>,
    },
    /// Tell the log, the status and whoever waits for an operator's wish.
    Say {
        /// The cluster.
        cluster: ClusterName,
        /// One sentence.
        sentence: String,
        /// The wish is answered by this.
        answers_wish: bool,
    },
    /// Let another manager lead.
    HandOver {
        /// Which one.
        to: ManagerId,
        /// One sentence.
        why: String,
    },
}

impl Move {
    pub(super) fn propose(command: Command) -> Self {
        Self::Propose { command: Box::new(command) }
    }
}

/// How old a look may be and still count as fresh.
pub const FRESH: Micros = Micros(2_500_000);

impl ClusterView {
    /// What is known of a server from a look that began at most `age` ago.
    pub fn facts(&self, server: &ServerName, now: Mono, age: Micros) -> Option<&ServerFacts> {
        let look = self.observations.get(server)?;
        (now.since(look.at) <= age).then_some(look.seen.as_ref().ok()?)
    }

    /// What is seen, told by the logs of all who were primary.
    pub fn join(&mut self, logs: &Logs) {
        let looks = self.observations.values_mut();
        looks.filter_map(|look| look.seen.as_mut().ok()).for_each(|facts| facts.join(logs));
    }

    /// What the newest look at a server found, however old it is.
    pub fn last_facts(&self, server: &ServerName) -> Option<&ServerFacts> {
        self.observations.get(server)?.seen.as_ref().ok()
    }

    /// The servers that answered a look that began at most `age` ago.
    pub fn reached(&self, now: Mono, age: Micros) -> BTreeSet<ServerName> {
        let names = self.observations.keys();
        names.filter(|name| self.facts(name, now, age).is_some()).cloned().collect()
    }

    /// What this manager reaches, for its ballots.
    pub fn routes(&self, now: Mono) -> BTreeSet<Route> {
        let hosts = self.logins.iter().filter(|(_, login)| login.is_ok());
        let hosts = hosts.map(|(name, _)| Route::Host(name.clone()));
        self.reached(now, FRESH).into_iter().map(Route::Server).chain(hosts).collect()
    }

    /// Takes a look that has ended just now.
    pub fn observe(&mut self, look: Observation, now: Mono) {
        let server = look.server.clone();
        self.tried(Route::Server(server.clone()), look.seen.is_ok(), now);
        let since = self.contacts.remove(&server).map_or(now, |contact| contact.since);
        if look.seen.is_ok() {
            self.contacts.insert(server.clone(), Contact { since, took: now.since(look.at) });
        }
        self.observations.insert(server, look);
    }

    /// Takes note of how an attempt to use a way ended just now. Others need as long to notice.
    pub fn tried(&mut self, route: Route, is_there: bool, now: Mono) {
        if is_there {
            self.lost.remove(&route);
        } else {
            self.lost.entry(route).or_insert(now);
        }
    }
}

impl View {
    /// One cluster's agreed state and what is seen of it.
    pub fn cluster(&self, name: &ClusterName) -> Option<(&ClusterState, &ClusterView)> {
        Some((self.group.clusters.get(name)?, self.clusters.get(name)?))
    }
}

/// Where a server is, or a copy of its log, for the ports.
pub fn place(cluster: &ClusterState, name: &ServerName) -> Option<Place> {
    let definition = &cluster.definition;
    let copy = || definition.binlog_server(name).map(BinlogServer::as_server);
    let server = cluster.located(name).or_else(copy)?;
    let admin_account = definition.admin_account_on(&server).clone();
    Some(Place { cluster: definition.name.clone(), admin_account, server })
}
