//! The outside, as the core sees it: traits and closed enums of what may be asked of it. No code.
//!
//! ```text
//!   step::run ---- Mysql / Session ----> a database server, over one locked connection
//!        |-------- Remote -------------> its host, through the turnstile
//!        |-------- Logs ---------------> binary log files on hosts whose mysqld is dead
//!        |-------- Hooks --------------> the operators' scripts, on this manager's host
//!        |-------- Consensus ----------> the Raft log
//!        `-------- Clock
//! ```
//! Nobody sends a free string to a server: a dry run prints these enums, a fake matches on them.

use std::{fmt, future::Future};

use serde::{Deserialize, Serialize};
use thiserror::Error;

mod action;
mod copy;
mod destination;
mod publisher;
mod witness;

pub use self::copy::CopyCommand;
pub use self::witness::Witnesses;
pub use self::{
    action::Adjustment,
    destination::Destinations,
    publisher::{Publisher, VipPublisher},
};
use crate::model::rewind::{Miss, Tail};
use crate::{
    model::{
        Amount, ClusterName, DiskLog, Duties, Family, GtidSet, HookCall, Known, LinkOptions,
        LogPiece, LogPoint, LogSync, Micros, Mono, Obstacle, Rejection, Rescue, ServerDefinition,
        ServerFacts, Setting, StepId, Survey, Token, Trail, Vip,
    },
    state::{Command, Reply},
};

/// Whether a failed act may have had its effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Certainty {
    /// Nothing was done.
    NotDone,
    /// It was done, although something after it failed.
    Done,
    /// It may or may not have been done; a time-out after sending is this.
    Unknown,
}

/// What kind of trouble a port met.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Trouble {
    /// Refused or reset: the host lives, the process does not.
    Refused,
    /// No answer in time.
    Silent,
    /// Login or host key not accepted.
    Denied,
    /// The turnstile or the named lock is held by a newer actor.
    Superseded,
    /// The thing itself answered with an error.
    Answered,
    /// Our own side: no secret, no route, bad settings.
    Local,
}

/// An act or a look that did not work.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{why}")]
pub struct PortError {
    /// What kind.
    pub trouble: Trouble,
    /// Whether it may have had its effect.
    pub certainty: Certainty,
    /// One sentence: what was wanted and what was found, without secrets.
    pub why: String,
}

/// Where an act goes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Place {
    /// The cluster; names the lock and the secrets.
    pub cluster: ClusterName,
    /// Account for the MySQL session.
    pub admin_account: String,
    /// The server and its host.
    pub server: ServerDefinition,
}

/// All that is ever done to a MySQL server over SQL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SqlAction {
    /// Stop receiving.
    StopReceiver,
    /// Start receiving.
    StartReceiver,
    /// Start applying.
    StartApplier,
    /// Stop receiving and applying.
    StopReplica,
    /// `STOP REPLICA` where the receiver is off and every complete transaction is applied. An applier
    /// that would wait a minute for the rest of one, which will not come, is killed: what it has of
    /// that was acknowledged by nobody.
    StopApplier,
    /// Start receiving and applying.
    StartReplica,
    /// Forget the source and the relay log.
    ForgetSource,
    /// Go on with its own binary log in a file of a higher number. Its older files may be gone then: nobody
    /// replicates from it.
    Renumber {
        /// Number of the present file.
        from: u32,
        /// Number of the next one.
        to: u32,
    },
    /// Replicate from there. Throws received, unapplied events away.
    ChangeSource {
        /// Address of the source.
        host: String,
        /// Port of the source.
        port: u16,
        /// Account to log in with; its password is the manager's own secret.
        account: String,
        /// Options to set; `None`: keep those of the present link.
        options: Option<LinkOptions>,
        /// Where in its log to begin; `None`: by GTID.
        at: Option<LogPoint>,
    },
    /// Receive from there instead, by GTID as before. The receiver is stopped, and the applier goes on
    /// with what was received. MySQL 5.7 and newer.
    RepointReceiver {
        /// Address of the source.
        host: String,
        /// Port of the source.
        port: u16,
        /// Account to log in with; its password is the manager's own secret.
        account: String,
    },
    /// Go on at that place of the same source's log: all before it is executed. Both threads are
    /// stopped; what was received beyond is thrown away.
    SkipTo {
        /// The place.
        to: LogPoint,
    },
    /// Receive and apply up to that place of the source's log, and nothing that begins there. Both threads
    /// are stopped.
    ReadUntil {
        /// The place.
        to: LogPoint,
    },
    /// Log in to the same source with another account, or hear heartbeats more often. The receiver is
    /// stopped, and what it received is applied: the relay log may be thrown away.
    ChangeLink {
        /// Address of the source, where the account is tried before.
        host: String,
        /// Port of the source.
        port: u16,
        /// The account; its password is the manager's own secret. `None`: as it is.
        account: Option<String>,
        /// `SOURCE_HEARTBEAT_PERIOD`, in milliseconds.
        heartbeat_ms: u64,
    },
    /// Acknowledge to the source, or not.
    SetSemiSyncReplica {
        /// On or off.
        on: bool,
    },
    /// Wait for acknowledgements, before anybody sees the commit and however long it takes; or do
    /// not.
    SetSemiSyncSource {
        /// On or off.
        on: bool,
        /// How many; ignored when off.
        acks: u32,
    },
    /// Disable semi-sync on a former primary without any client hearing OK for a commit that waits. Either the action
    /// blocks new writes and disconnects every other session first, or it fails while a client waits.
    EndWaits,
    /// Let applications write (`read_only` off, which takes `super_read_only` with it).
    SetWritable,
    /// Let nobody write (`super_read_only` on, which takes `read_only` with it). A server that has no
    /// `offline_mode` cuts the clients that are connected, and one without `super_read_only` lets
    /// privileged ones write on.
    SetReadOnly,
    /// The same on a server that is well: whoever holds this up for longer than `drain` is cut
    /// (`KILL`), since everybody who writes waits behind it.
    CloseForWrites {
        /// How long statements under way may go on.
        drain: Micros,
    },
    /// Cut the connections of all accounts but the managers', and keep unprivileged ones out
    /// (`offline_mode`).
    CutClients,
    /// Cut unprivileged clients and keep them out, or let them in again (`offline_mode`).
    SetOffline {
        /// On or off.
        on: bool,
    },
    /// Switch `super_read_only` off, for example before a clone. `read_only` stays on.
    AllowRebuild,
    /// Copy another server's data (clone plugin).
    Clone {
        /// The folder for the copy. `None`: the copy overwrites the server's data. The server then stops at the end, and
        /// starts again if something supervises it.
        into: Option<String>,
        /// Address of the donor.
        host: String,
        /// Port of the donor.
        port: u16,
        /// Account to log in with there; its password is the manager's own secret.
        account: String,
    },
    /// Commit one small transaction of our own.
    WriteMarker {
        /// What it says: the step that wrote it.
        step: StepId,
    },
    /// Make an account that may replicate, and nothing else, unless it is there. A transaction like any
    /// other: all servers get it.
    MakeAccount {
        /// Its name; its password is the manager's own secret.
        account: String,
    },
    /// Lock an account, whatever host it may come from, and end its connections. Not written to
    /// the binary log: it waits for no acknowledgement, and it is a matter of this server alone.
    LockAccount {
        /// Its name.
        account: String,
    },
    /// Undo that, on a server that takes no writes as well.
    UnlockAccount {
        /// Its name.
        account: String,
    },
    /// Execute what lies beside the relay logs as those of the channel for rescued transactions,
    /// which is made by this; what is executed already is passed over by the server.
    ApplyRescued {
        /// `relay_log_basename`.
        relay_log: String,
    },
    /// Go on with what that channel was given, after a restart.
    StartRescued,
    /// Stop that channel: then how far it has come is exact.
    StopRescued,
    /// Stop that channel, and remove it with its files.
    DropRescued,
    /// Enable those of the events that replication has disabled, each under its own definer, and start the
    /// scheduler if it ran. These are transactions: all servers get them.
    EnableEvents {
        /// The events.
        duties: Duties,
    },
    /// Stop the event scheduler, until it is started again or the server restarts.
    StopScheduler,
    /// Change an outside channel that moves with the primary's role.
    ChangeChannel {
        /// The change.
        change: crate::model::ChannelChange,
    },
    /// Change how often the redo log and the binary log are flushed, until the next restart.
    SetLogSync {
        /// The change.
        change: LogSync,
    },
    /// Make a change that removes an obstacle to replication.
    Adjust {
        /// The change.
        change: Adjustment,
    },
    /// Set it for good.
    Persist {
        /// What.
        setting: Setting,
    },
}

/// What an act on a server has to tell.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Done {
    /// Who was cut by it, a sentence each.
    pub cut: Vec<String>,
    /// It has ended writes, read back right behind it: all that the server has executed.
    pub closed_with: Option<GtidSet>,
}

/// All that is ever run on a database host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RemoteCommand {
    /// A command of a copy.
    Copy {
        /// The server's identity, if it is known.
        uuid: Option<String>,
        /// The server's data directory.
        data_dir: String,
        /// The command.
        command: CopyCommand,
    },
    /// SIGKILL the mysqld of that data directory, drop the addresses, keep the unit (if named) from
    /// being started, at boot as well, and prove all of it. Never an orderly shutdown: that would
    /// answer OK to waiting clients.
    Fence {
        /// mysqld's data directory.
        data_dir: String,
        /// systemd unit.
        service: Option<String>,
        /// Addresses to drop.
        vips: Vec<Vip>,
    },
    /// As [`RemoteCommand::Fence`], for a server that has its identity in `auto.cnf`. It finds that mysqld
    /// wherever it runs, and proves nothing by a data directory of another identity.
    FenceServer {
        /// `@@server_uuid`.
        uuid: String,
        /// mysqld's data directory; empty if it is not known.
        data_dir: String,
        /// systemd unit.
        service: Option<String>,
        /// Addresses to drop.
        vips: Vec<Vip>,
    },
    /// Hold the address and announce it (gratuitous ARP); who else answers for it is told.
    TakeVip {
        /// The address.
        vip: Vip,
        /// Its former holder is about to let go of it: nobody is asked for, as that takes time.
        is_handed_over: bool,
    },
    /// Do not hold the address.
    DropVip {
        /// The address.
        vip: Vip,
    },
    /// Make MariaDB's next start read-only, without replication and events, and without an `init_file` that could commit.
    RestrictStart {
        /// mysqld's data directory.
        data_dir: String,
        /// Its unit; `None`: [`RemoteCommand::StartKilled`] follows.
        service: Option<String>,
    },
    /// Start a systemd unit, whatever fence holds it, and see it active or on its way.
    StartService {
        /// The unit.
        service: String,
    },
    /// Start the mysqld that a fence has killed, with its former command line and user. Nothing is done if a mysqld runs
    /// there, or if the host has restarted since.
    StartKilled {
        /// mysqld's data directory.
        data_dir: String,
    },
    /// End what a fence did to a systemd unit: it may be started again, and it is started if the fence stopped it.
    ReleaseService {
        /// The unit.
        service: String,
    },
    /// Copy transactions from binary log files into a directory beside the data, with checksums;
    /// prints [`crate::model::Saved::WORD`], the checksum and the path.
    Save {
        /// mysqld's data directory.
        data_dir: String,
        /// Name of the directory; the same for each run of one step.
        name: String,
        /// The files, by their full paths.
        files: Vec<String>,
        /// The transactions.
        extra: GtidSet,
    },
    /// Make an uploaded file the relay log of the channel for rescued transactions, if it is whole,
    /// and keep a copy of it under another name.
    PutRescued {
        /// The uploaded file, which was read back already.
        upload: String,
        /// Its length.
        bytes: u64,
        /// So many of its first bytes are put behind it once more, as a second relay log; zero: there is none.
        repeated: u64,
        /// `relay_log_basename` of the server that is to execute it.
        relay_log: String,
        /// Its `relay_log_index`.
        index: String,
        /// Where the copy is kept.
        kept: String,
        /// What kind of server that is: some look for it only as their own index would name it.
        family: Family,
        /// It becomes one of the relay logs of the only channel there is.
        has_one_channel: bool,
    },
    /// Remove that copy, and uploads that were never completed.
    DropKept {
        /// How their names begin.
        prefix: String,
    },
    /// Write the file [`crate::model::Ticket::AUTHORITY_FILE`]. mysqld reads an authority only from a file.
    TrustWitness {
        /// mysqld's data directory.
        data_dir: String,
        /// The certificate, in PEM form.
        authority: String,
    },
    /// A command of a rewind.
    Rewind {
        /// The server's identity.
        uuid: String,
        /// mysqld's data directory.
        data_dir: String,
        /// The unit.
        service: String,
        /// The command.
        command: RewindCommand,
    },
}

/// The commands of a rewind on the server's host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RewindCommand {
    /// Make the unit wait for the managers after a crash.
    DelayStart { log_bin: String },
    /// Keep the unit from starting, unless mysqld runs.
    Hold,
    /// As [`RemoteCommand::Save`], for the tail alone.
    Save { name: String, tail: Tail },
    /// Write the identity `next` and truncate the file, unless mysqld has started on it.
    Cut { tail: Tail, saved: crate::model::Saved, next: String },
    /// Write this `server_uuid` to `auto.cnf`, or this `server_id` to an option file.
    RenewIdentity { next: String },
}

/// What a rescue takes from where to where.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RescueOrder {
    /// The host with the dead server's disk, or a living replica's.
    pub from: Place,
    /// The server that is to execute it.
    pub to: Place,
    /// Shown to the turnstile of that one's host.
    pub token: Token,
    /// What.
    pub rescue: Rescue,
    /// What will be asked for next, and may be brought while this is executed.
    pub next: Vec<LogPiece>,
    /// Bytes that will follow altogether: there has to be room for them.
    pub to_come: u64,
    /// The `relay_log_basename` of a living replica whose receiver is stopped: it is in its relay logs, and
    /// has to be found there. `None`: it is where [`Rescue::pieces`] says, in a dead server's binary log.
    pub received_in: Option<String>,
    /// That server's `relay_log_basename`.
    pub relay_log: String,
    /// Its `relay_log_index`.
    pub relay_index: String,
    /// What it has executed: where it is of MariaDB, it does not pass over that by itself.
    pub executed: GtidSet,
    /// What kind of server it is.
    pub family: Family,
    /// See [`crate::model::ServerFacts::has_one_channel`].
    pub has_one_channel: bool,
}

/// What was brought to a host to be executed.
#[derive(Debug)]
pub struct Brought<A> {
    /// Where a copy of it is kept until it is discarded.
    pub kept: String,
    /// [`RescueOrder::next`], on its way.
    pub ahead: Option<A>,
}

/// Why nothing was brought.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NotBrought {
    /// At which end.
    pub obstacle: Obstacle,
    /// One sentence.
    pub why: String,
}

impl NotBrought {
    /// That went wrong where the files are.
    pub fn at_origin(error: PortError) -> Self {
        Self { obstacle: Obstacle::Origin, why: error.why }
    }

    /// That went wrong where they were to go.
    pub fn at_host(error: PortError) -> Self {
        Self { obstacle: Obstacle::Host, why: error.why }
    }
}

/// Binary log files on hosts over SSH.
pub trait Logs: Send + Sync {
    /// What is brought before it is asked for. Dropped, it is given up, and removed from where it came to.
    type Ahead: Send;

    /// Reads the binary log of a server whose mysqld does not run, from where others have all of it
    /// to its end. `told` is called with the bytes that have come so far.
    ///
    /// # Errors
    /// mysqld runs; no login; no files; files that cannot be read or make no sense. Nothing is ever
    /// changed by it. `patience`: nothing came for so long.
    fn read(
        &self,
        place: &Place,
        known: &Known,
        patience: Micros,
        told: &(dyn Fn(u64) + Send + Sync),
    ) -> impl Future<Output = Result<DiskLog, PortError>> + Send;

    /// Brings those parts of a dead server's log to another host, as the relay log of a channel that
    /// must not exist there. `ahead`: what the last of these calls had on its way. Returns `None` if, without
    /// GTIDs, no transaction is between the places that were asked for: nothing was done. `told` is called
    /// with the bytes that lie on its disk so far, when there are more.
    ///
    /// # Errors
    /// As for reading, and those of the other host: no room, no permission, `Superseded`. What was
    /// not completed lies under a name of its own, which nobody reads.
    fn carry(
        &self,
        order: &RescueOrder,
        ahead: Option<Self::Ahead>,
        patience: Micros,
        told: &(dyn Fn(u64) + Send + Sync),
    ) -> impl Future<Output = Result<Option<Brought<Self::Ahead>>, NotBrought>> + Send;

    /// Removes that copy.
    ///
    /// # Errors
    /// It is still there; that harms nobody.
    fn discard(
        &self,
        order: &RescueOrder,
        deadline: Mono,
    ) -> impl Future<Output = Result<(), PortError>> + Send;
}

/// What a script of the operators' own is told, and how long it has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HookOrder {
    /// The cluster.
    pub cluster: ClusterName,
    /// The call.
    pub call: HookCall,
    /// The same whenever this call is made again: after a failure, or after the leader was lost.
    pub step: StepId,
    /// How often it was begun before.
    pub repeats: usize,
    /// What a turnstile of the script's own may compare.
    pub token: Token,
    /// The server that is replaced; `None`: it is no longer defined. A script of MHA's is told the
    /// account that managers use there, and its password.
    pub old: Option<Place>,
    /// The server that replaces it.
    pub new: Option<Place>,
}

/// How a script ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HookEnd {
    /// 0; of a script of MHA's also 10.
    pub status: u8,
    /// The last lines it printed.
    pub text: String,
}

/// Scripts of the operators' own, on this manager's host.
pub trait Hooks: Send + Sync {
    /// Calls a script and hears it out.
    ///
    /// # Errors
    /// `Local` if it cannot be run here; `Answered` if it failed; `Silent`, with an unknown effect,
    /// if it was killed at the deadline.
    fn call(
        &self,
        order: &HookOrder,
        deadline: Mono,
    ) -> impl Future<Output = Result<HookEnd, PortError>> + Send;

    /// Calls the script that replaces the data of the second server by a copy of the first.
    ///
    /// # Errors
    /// As [`Hooks::call`].
    fn rebuild(
        &self,
        name: &str,
        _ends: (&Place, &Place),
        _token: Token,
        _deadline: Mono,
    ) -> impl Future<Output = Result<(), PortError>> + Send {
        std::future::ready(Err(PortError::not_done(
            Trouble::Local,
            format!("hook {name} cannot run here"),
        )))
    }
}

/// MySQL servers.
pub trait Mysql: Send + Sync {
    /// A dedicated connection that holds the cluster's named lock on one server.
    type Session: Session;

    /// Opens a connection, ends the session that holds the lock if it is another's, and takes the
    /// lock.
    ///
    /// # Errors
    /// `Superseded` if a newer actor holds it; nothing was done in any case.
    fn lock(
        &self,
        place: &Place,
        token: Token,
        deadline: Mono,
    ) -> impl Future<Output = Result<Self::Session, PortError>> + Send;

    /// Looks at a server over a connection of its own.
    ///
    /// # Errors
    /// Nothing was done.
    fn look(
        &self,
        place: &Place,
        deadline: Mono,
    ) -> impl Future<Output = Result<ServerFacts, PortError>> + Send;

    /// As [`Mysql::look`], but sooner, for where clients wait: without [`ServerFacts::inbound`], and how its
    /// link is set up may be as it was some seconds ago. Whom it receives from, and whether it does, is not.
    ///
    /// # Errors
    /// Nothing was done.
    fn glimpse(
        &self,
        place: &Place,
        deadline: Mono,
    ) -> impl Future<Output = Result<ServerFacts, PortError>> + Send;

    /// [`Session::known`] of a step that has just ended on the server, while its connection still holds the lock.
    fn read_back(&self, _place: &Place) -> Option<(Mono, ServerFacts)> {
        None
    }

    /// Whether a replication thread executes a transaction right now, and waits for no lock. `false` if the server
    /// does not tell.
    fn is_applying(&self, _place: &Place, _deadline: Mono) -> impl Future<Output = bool> + Send {
        async { false }
    }

    /// A server's enabled events; `None` if it does not tell.
    fn enabled_events(
        &self,
        _place: &Place,
        _deadline: Mono,
    ) -> impl Future<Output = Option<std::collections::BTreeSet<crate::model::Event>>> + Send {
        async { None }
    }

    /// Lists the engines of a server's tables.
    ///
    /// # Errors
    /// Nothing was done.
    fn inventory(
        &self,
        place: &Place,
        _deadline: Mono,
    ) -> impl Future<Output = Result<crate::model::Inventory, PortError>> + Send {
        let why = format!("the tables of {} cannot be listed", place.server.name);
        async { Err(PortError::not_done(Trouble::Local, why)) }
    }

    /// The variables that name a server's files and folders.
    ///
    /// # Errors
    /// Nothing was done.
    fn file_variables(
        &self,
        place: &Place,
        _deadline: Mono,
    ) -> impl Future<Output = Result<std::collections::BTreeMap<String, String>, PortError>> + Send
    {
        let why = format!("the files of {} cannot be listed", place.server.name);
        async { Err(PortError::not_done(Trouble::Local, why)) }
    }

    /// Asks a server who is busy on it, over a connection of its own.
    ///
    /// # Errors
    /// Nothing was done.
    fn survey(
        &self,
        place: &Place,
        deadline: Mono,
    ) -> impl Future<Output = Result<Survey, PortError>> + Send;
}

/// One locked connection. No pool, no reconnect: once broken, it stays broken.
pub trait Session: Send {
    /// Looks at the server over this connection.
    ///
    /// # Errors
    /// The session is unusable afterwards.
    fn look(
        &mut self,
        deadline: Mono,
    ) -> impl Future<Output = Result<ServerFacts, PortError>> + Send;

    /// A quicker [`Session::look`]. For a server with GTIDs it may leave out the sessions, the start-up settings and
    /// [`ServerFacts::settings`].
    ///
    /// # Errors
    /// The session is unusable afterwards.
    fn glimpse(
        &mut self,
        deadline: Mono,
    ) -> impl Future<Output = Result<ServerFacts, PortError>> + Send {
        self.look(deadline)
    }

    /// What the last look over this connection saw and when it began, if it has done nothing since. The
    /// lock was held all the time, over the end of the step that looked.
    fn known(&self) -> Option<(Mono, ServerFacts)>;

    /// Reads the server's own logs, as far back as `wanted` was written and a file further. It goes on until the mysqld
    /// process that wrote the first of them has begun, or has written one of `known`. Each file gets the time up to `deadline`.
    ///
    /// # Errors
    /// Nothing was done.
    fn trail(
        &mut self,
        wanted: &GtidSet,
        known: &GtidSet,
        deadline: Mono,
    ) -> impl Future<Output = Result<Trail, PortError>> + Send;

    /// Acts over this connection.
    ///
    /// # Errors
    /// Says how certain it is that nothing happened. After `Unknown` the session is unusable.
    fn act(
        &mut self,
        action: &SqlAction,
        deadline: Mono,
    ) -> impl Future<Output = Result<Done, PortError>> + Send;
}

/// Database hosts.
pub trait Remote: Send + Sync {
    /// Runs a command through the host's turnstile and returns the last lines it printed.
    ///
    /// # Errors
    /// `Superseded` if the turnstile has seen a higher token.
    fn run(
        &self,
        place: &Place,
        token: Token,
        command: &RemoteCommand,
        deadline: Mono,
    ) -> impl Future<Output = Result<String, PortError>> + Send;

    /// Copies the first server with `mariadb-backup`, and prepares the copy in `folder` on the host of the second.
    ///
    /// # Errors
    /// The data of both servers is unchanged.
    fn back_up(
        &self,
        _ends: (&Place, &Place),
        _folder: &str,
        _deadline: Mono,
    ) -> impl Future<Output = Result<(), PortError>> + Send {
        std::future::ready(Err(PortError::not_done(
            Trouble::Local,
            "mariadb-backup cannot run here",
        )))
    }
}

/// Why a command did not get into the state.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ProposeError {
    /// The state machine said no; nothing was changed.
    #[error(transparent)]
    Rejected(#[from] Rejection),
    /// This manager does not lead; nothing was changed.
    #[error("this manager is not the leader")]
    NotLeader,
    /// This manager leads but hears no majority; nothing was changed.
    #[error("no majority of the managers can be reached, so the group cannot make decisions")]
    NoQuorum,
    /// It may still be committed.
    #[error("no majority answered in time: {0}")]
    Unknown(String),
}

/// The Raft log.
pub trait Consensus: Send + Sync {
    /// Commits a command by a majority and applies it.
    ///
    /// # Errors
    /// See [`ProposeError`].
    fn propose(&self, command: Command)
    -> impl Future<Output = Result<Reply, ProposeError>> + Send;
}

/// One manager's monotonic clock.
pub trait Clock: Send + Sync {
    /// Now.
    fn now(&self) -> Mono;

    /// Waits.
    fn sleep(&self, span: Micros) -> impl Future<Output = ()> + Send;
}

/// Everything a step needs, in one bundle.
pub trait Ports: Send + Sync {
    /// MySQL servers.
    type Mysql: Mysql;
    /// Database hosts.
    type Remote: Remote;
    /// Files of dead servers.
    type Logs: Logs;
    /// Scripts.
    type Hooks: Hooks;
    /// The Raft log.
    type Consensus: Consensus;
    /// The clock.
    type Clock: Clock;

    /// MySQL servers.
    fn mysql(&self) -> &Self::Mysql;
    /// Database hosts.
    fn remote(&self) -> &Self::Remote;
    /// Files of dead servers.
    fn logs(&self) -> &Self::Logs;
    /// Scripts.
    fn hooks(&self) -> &Self::Hooks;
    /// The Raft log.
    fn consensus(&self) -> &Self::Consensus;
    /// The clock.
    fn clock(&self) -> &Self::Clock;

    /// The cluster's published addresses.
    fn publisher(&self) -> impl Publisher {
        VipPublisher(self.remote())
    }

    /// The systems behind the cluster's `[[publisher]]` tables.
    fn destinations(&self) -> impl Destinations {
        destination::Unsupported
    }

    /// The binlog witnesses.
    fn witnesses(&self) -> &impl Witnesses {
        &witness::Unsupported
    }
    /// The newest reports of the cluster's proxies, without those that have fallen silent.
    fn proxies(&self, _cluster: &ClusterName) -> Vec<crate::model::ProxyReport> {
        Vec::new()
    }

    /// The marks in the error log of a running server, and in its rotated files. `None`: its host shows none. They begin with
    /// [`crate::model::LogMark::Ready`] if the files reach back to `since_ms`.
    fn log_marks(
        &self,
        _place: &Place,
        _since_ms: Option<u64>,
        _deadline: Mono,
    ) -> impl Future<Output = Option<crate::model::Trail>> + Send {
        std::future::ready(None)
    }

    /// MariaDB's GTIDs up to the last statement that crash recovery has logged at the beginning of this binlog file. The set is
    /// empty if there is none, or if the host does not show the file.
    fn logged_by_recovery(
        &self,
        _place: &Place,
        _path: &str,
        _patience: Micros,
    ) -> impl Future<Output = GtidSet> + Send {
        std::future::ready(GtidSet::empty())
    }

    /// When a server's host has started, in seconds since 1970 by its own clock. `None`: the host does not answer.
    fn booted_at(
        &self,
        _place: &Place,
        _deadline: Mono,
    ) -> impl Future<Output = Option<u64>> + Send {
        std::future::ready(None)
    }

    /// The end of a dead server's binlog that is beyond `known`, with the marks in the remains of its error log.
    ///
    /// # Errors
    /// The files could not be read.
    #[allow(clippy::type_complexity)]
    fn read_tail(
        &self,
        _place: &Place,
        _known: &crate::model::Known,
        _patience: Micros,
    ) -> impl Future<Output = Result<Result<(Tail, crate::model::Trail), Miss>, PortError>> + Send
    {
        std::future::ready(Err(PortError::not_done(
            Trouble::Local,
            "binary logs cannot be read here",
        )))
    }

    /// Fetches transactions from the running server with this `server_uuid`, and stores them on this manager's disk. Returns the
    /// [line](crate::model::Saved::line_of) that names the verified copy.
    ///
    /// # Errors
    /// No copy was made.
    fn save_errant(
        &self,
        _from: (&Place, &str),
        _wanted: &GtidSet,
    ) -> impl Future<Output = Result<String, PortError>> + Send {
        std::future::ready(Err(PortError::not_done(Trouble::Local, "nothing can be saved here")))
    }

    /// The bytes that the running clone into a server has copied, and their total.
    fn cloned(
        &self,
        _place: &Place,
        _deadline: Mono,
    ) -> impl Future<Output = Option<(u64, u64)>> + Send {
        std::future::ready(None)
    }

    /// Makes a routine's own change, and returns the notes for the operator.
    ///
    /// # Errors
    /// A part of the change may have been made.
    fn perform(
        &self,
        _at: (&Place, Token),
        _task: &crate::model::Task,
        _session: Option<<Self::Mysql as Mysql>::Session>,
    ) -> impl Future<Output = Result<Vec<String>, PortError>> + Send {
        std::future::ready(Err(PortError::not_done(Trouble::Local, "routines cannot run here")))
    }

    /// A step of this cluster moves on, although its goal is not met yet: its attempt is not
    /// stuck.
    fn progressed(&self, cluster: &ClusterName);

    /// How far a step has come that takes its time; it moves on, too.
    fn moved(&self, cluster: &ClusterName, step: StepId, amount: Amount);

    /// A step of this manager has read back, over the session that made it so, that its server is
    /// closed for writes: what that has executed is final. Others wait for that.
    fn closed(&self, cluster: &ClusterName, step: StepId, executed: &GtidSet);

    /// What such a step has told.
    fn closed_with(&self, cluster: &ClusterName, step: StepId) -> Option<GtidSet>;

    /// Waits until it has.
    fn until_closed(&self, cluster: &ClusterName, step: StepId) -> impl Future<Output = ()> + Send;

    /// This manager's own loop stalled since then, longer than the policy's `stall_ms`: what was
    /// seen before is void.
    fn has_stalled_since(&self, since: Mono) -> bool;
}

impl PortError {
    /// An error after which nothing was done.
    pub fn not_done(trouble: Trouble, why: impl fmt::Display) -> Self {
        Self { trouble, certainty: Certainty::NotDone, why: why.to_string() }
    }

    /// An error after which nobody knows.
    pub fn unknown(trouble: Trouble, why: impl fmt::Display) -> Self {
        Self { trouble, certainty: Certainty::Unknown, why: why.to_string() }
    }
}
