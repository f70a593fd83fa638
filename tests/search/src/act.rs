//! The acts of which conditions, jobs and triggers consist. Each site performs them in its own way.

/// One act on one server, or on its host. In a text, `SERVER` and `SERVER_ID` stand for the name and the `server_id` of the
/// server that the story names for the entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Act {
    /// Root runs these statements, in MySQL's syntax.
    Sql(&'static str),
    /// Root runs them on a read-only server, which is read-only again afterwards.
    Local(&'static str),
    /// A session runs them and stays open.
    Hold(&'static str),
    /// The sessions of [`Act::Hold`] end.
    Release,
    /// If the applier has failed, root skips that transaction as the server's manual shows, and starts the applier.
    Skip,
    /// These lines are added to the option file.
    OptionFile(&'static str),
    /// mysqld is killed.
    Kill,
    /// The service is stopped, with the kill signal of its unit.
    Stop,
    /// mysqld starts.
    Start,
    /// mysqld stands still.
    Freeze,
    /// mysqld goes on, if it still exists.
    Thaw,
    /// The host loses power.
    PowerOff,
    /// The host loses power and never returns.
    Destroy,
    /// The host loses power, with the manager and the witness that it carries.
    HostDown,
    /// That host has power again.
    HostUp,
    /// The host is lost for good, with its manager and its witness.
    LoseHost,
    /// The last manager gets the present release, so the group can use the newest format.
    FinishUpgrade,
    /// The server gets a fresh copy of the primary's data, and a new identity.
    Restore,
    /// A server without a source gets the server that the story names as its source.
    GiveSource,
    /// The host and these peers do not reach each other until [`Act::Mend`].
    Cut(Peer),
    /// The same, until the network is repaired.
    Unroute(Peer),
    /// Every cut and every missing route is repaired.
    RepairNetwork,
    /// Packets to and from the host are late.
    Delay,
    /// The host refuses SSH, or takes it again.
    Ssh(bool),
    /// The server takes no new connections, or takes them again.
    NewConnections(bool),
    /// The server receives slowly from any source, or at full speed again.
    SlowReceiver(bool),
    /// The primary commits a burst of large transactions.
    Burst,
    /// The next transaction takes so many milliseconds to reach the replicas, whose read positions move meanwhile.
    LargeCommit(u64),
    /// The next start of mysqld takes so many milliseconds.
    SlowStart(u64),
    /// The current binary log file grows large.
    LargeBinlog,
    /// A server that is not in the cluster file replicates from this one with semi-sync, or stops that.
    UnknownAcker(bool),
    /// A further client writes to the server.
    Client(Client),
    /// A service manager that Conclave does not know restarts mysqld whenever it ends.
    Supervisor,
    /// mysqld runs under a systemd unit that restarts it, and stops it with SIGTERM.
    Systemd,
    /// The managers get the rotated replication password.
    RotateSecrets,
    /// The server gets this line in the cluster file; an empty one removes it.
    Define(&'static str),
    /// [`Act::Destroy`], while the managers do not know the cluster. They then get its definition again.
    LoseSite,
    /// The policy gets `last_acker = "lower"` and `last_acker_ms = 1000`.
    LowerAcks,
    /// The operator runs `conclave` with these arguments. A refusal is no error.
    Conclave(&'static str),
    /// The operator starts this command, and the story goes on meanwhile. A refusal is no error.
    Begin(crate::Operation),
    /// The terminal of that command closes.
    CloseTerminal,
    /// These managers are killed.
    KillManagers(Peer),
    /// These managers stand still.
    FreezeManagers(Peer),
    /// The managers that stand still go on.
    ThawManagers,
    /// A follower is killed and loses its data.
    WipeManager,
    /// A new manager takes its place.
    RenewManager,
    /// This befalls the witness in the server's rack: w1 for db1, w2 for db2, and so on.
    Witness(Fate),
    /// This befalls all three witnesses.
    Witnesses(Fate),
    /// The simulator injects the fault of this name.
    Fault(&'static str),
    /// Every fault that can end ends: cuts, delays, pauses, power cuts, and stopped processes.
    Mend,
    /// Enough time passes for every periodic check of the managers.
    Weeks,
    /// Nothing happens for a long time. Only the simulator performs that.
    Quiet {
        /// For how long.
        hours: u64,
    },
    /// So many milliseconds pass.
    Wait(u64),
    /// At most so many milliseconds pass. The story's seed chooses the time.
    WaitUpTo(u64),
    /// Time passes until status names another primary, for a few seconds at most.
    AwaitPromotion,
}

impl Act {
    /// Whether it befalls the cluster without a person. Power and networks also return that way.
    pub(crate) fn is_accident(self) -> bool {
        use Act::*;
        matches!(
            self,
            Kill | Freeze
                | Thaw
                | PowerOff
                | Destroy
                | HostDown
                | HostUp
                | LoseHost
                | Cut(_)
                | RepairNetwork
                | Delay
                | LargeCommit(_)
                | SlowStart(_)
                | KillManagers(_)
                | FreezeManagers(_)
                | ThawManagers
                | Wait(_)
                | WaitUpTo(_)
                | AwaitPromotion
                | Witness(Fate::Kill | Fate::Pause | Fate::PowerOff | Fate::Lose)
                | Witnesses(Fate::Kill | Fate::PowerOff)
                | Fault(
                    "kill_primary"
                        | "kill_server"
                        | "hang_server"
                        | "power_off"
                        | "part"
                        | "isolate"
                        | "slow"
                        | "kill_manager"
                        | "kill_leader"
                        | "stall_manager"
                        | "stall_leader"
                        | "kill_both"
                        | "stall_all"
                )
        )
    }

    /// Its effect on a witness, if it has one.
    pub(crate) fn fate(self) -> Option<Fate> {
        let (Self::Witness(fate) | Self::Witnesses(fate)) = self else { return None };
        Some(fate)
    }
}

/// An act on a binlog witness.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// It is killed.
    Kill,
    /// It stands still.
    Pause,
    /// Its host loses power.
    PowerOff,
    /// Its host and its disk are lost.
    Lose,
    /// It starts with an empty directory.
    Wipe,
    /// Its disk is full.
    Fill,
    /// It and the server do not reach each other until the network is repaired.
    Unroute,
    /// An administrator frees its disk and starts it. A lost host is replaced by an empty one.
    Repair,
}

/// The other end of a route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Peer {
    /// The manager that leads.
    Leader,
    /// One of the other managers.
    Follower,
    /// All managers.
    Managers,
    /// The primary.
    Primary,
    /// All other servers except the primary. A cut of the primary from its replicas includes the witnesses.
    Replicas,
}

/// A client that `read_only` and `offline_mode` do not stop. It waits for each answer without a deadline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Client {
    /// An application with all privileges, which connects again after an error.
    Privileged,
    /// A script of root's on the host itself, which ends at its first error.
    Local,
}

/// The sites that can perform an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// The simulator and real servers.
    Both,
    /// Only the simulator.
    Simulator,
    /// Only real servers.
    Servers,
}

impl Reach {
    /// Whether the site of the kind `site` can perform it.
    pub fn includes(self, site: Reach) -> bool {
        self == Reach::Both || self == site
    }
}

/// The servers on which an act takes place.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum At {
    /// The server that the story names for the entry. For a trigger that is the primary when it strikes.
    Here,
    /// The primary, as status names it now.
    Primary,
    /// db1, the first primary.
    First,
    /// The first replica that is not [`At::Here`], if there is one.
    Other,
    /// Every server.
    All,
}

pub(crate) type Steps = &'static [(At, Act)];
