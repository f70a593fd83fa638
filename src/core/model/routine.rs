//! The record of a routine: an operator's request that takes several steps. A cluster runs one at a time.

use std::collections::{BTreeSet, VecDeque};

use serde::{Deserialize, Serialize};

use super::{
    Actor, Discard, Epoch, GtidSet, Millis, ServerDefinition, ServerName, StepKind, Switchover,
    Task, WitnessDefinition,
    replacement::{Replacement, Successor},
};

/// The operator's request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// Gives the servers the settings of the cluster's mode, after an optional switch to GTIDs.
    Harden {
        gtids: bool,
    },
    /// The part of that which writes files on the hosts.
    Prepare,
    Gtids,
    Account {
        account: String,
    },
    /// No name stands for all accounts.
    Passwords {
        accounts: Vec<String>,
    },
    Restart {
        switchover: Switchover,
        wait_s: u64,
    },
    Add {
        server: Box<ServerDefinition>,
        donor: Option<ServerName>,
        makes_account: bool,
    },
    /// `extra` are the transactions that the operator has agreed to discard.
    Rebuild {
        server: ServerName,
        discard: Discard,
        extra: GtidSet,
    },
    /// With `anyway`, the removal may end automatic failover.
    Remove {
        server: ServerName,
        anyway: bool,
    },
    /// With `anyway`, the lost host may hold the only copy of acknowledged writes.
    Replace {
        request: Box<Replacement>,
        anyway: bool,
    },
    Purge,
    Drill {
        crash: bool,
    },
}

impl Kind {
    /// The stable name, in status and in the audit log.
    pub fn code(&self) -> &'static str {
        match self {
            Self::Harden { .. } | Self::Prepare | Self::Gtids => "cluster_harden",
            Self::Account { .. } | Self::Add { .. } => "server_add",
            Self::Passwords { .. } => "rotate_passwords",
            Self::Restart { .. } => "cluster_restart",
            Self::Rebuild { .. } => "rejoin",
            Self::Remove { .. } => "server_remove",
            Self::Replace { .. } => "host_replace",
            Self::Purge => "cluster_purge",
            Self::Drill { .. } => "drill",
        }
    }
}

/// One goal of a routine. A rule compares it with the cluster, so a new leader needs nothing but this record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Item {
    /// A step has succeeded on this server.
    Step(ServerName, StepKind),
    /// From here on, a failure or a cancellation is followed by these items.
    WayBack(Vec<Item>),
    /// From here on, the routine cannot be cancelled, and the managers no longer probe the cluster.
    Leave,
    Wait(Millis),
    Pause,
    /// Ends the routine's own pause.
    Resume,
    /// The primary takes writes, and every replica replicates.
    Settled,
    /// Enough ackers are connected for a commit.
    Ackers,
    /// Becomes [`Item::Reach`] with the primary's present transactions.
    CatchUp,
    /// Every replica has executed these transactions.
    Reach(GtidSet),
    /// Plans the next missing settings of this server or of all, until none is left.
    Harden(Option<ServerName>),
    Arm(u32),
    Relink {
        server: ServerName,
        account: Option<String>,
        heartbeat_ms: Millis,
        renews_password: bool,
    },
    /// This witness has stored the managers' password.
    WitnessPassword(ServerName),
    Drain(ServerName),
    /// The operator has reported the end of the work on this drained server.
    Operator(ServerName),
    Undrain(ServerName),
    /// The server replicates, has caught up, and acknowledges if it should.
    InService {
        server: ServerName,
        wait_s: u64,
    },
    /// The primary is this server, or any other than at present.
    Switch(Option<ServerName>, Switchover),
    /// The primary has committed a marker transaction.
    Mark,
    /// The clients' routes lead to the primary.
    Verify,
    /// The primary is on record as proved.
    Prove,
    /// This killed primary is replaced.
    Replaced(ServerName),
    EndInterval,
    /// The replica is out of service, and the managers have the request to replace its data.
    AskForCopy(ServerName),
    /// The server is a member again. `extra`: the only transactions that may be discarded.
    Rejoin {
        server: ServerName,
        discard: Discard,
        extra: Option<GtidSet>,
    },
    /// The [`Guest`] holds a copy of a donor. So many runs have failed.
    Copy {
        failures: usize,
    },
    /// The [`Guest`] is in the configuration. `is_linked`: it replicates already.
    Define {
        is_linked: bool,
    },
    Undefine(ServerName),
    /// The other ackers are enough for a commit without these.
    Spare(BTreeSet<ServerName>),
    /// This server has a lost member's place in the configuration. The end of this item makes that change.
    Substitute(Box<Successor>),
    /// The witness of this name has this address and this account.
    MoveWitness(WitnessDefinition),
    /// The server answers with its recorded identity, and is read-only.
    Answers(ServerName),
    /// This witness acknowledges commits.
    Acknowledges(ServerName),
    /// The group no longer has the cluster.
    Retire,
}

impl Item {
    pub fn task(server: &ServerName, task: Task) -> Self {
        Self::Step(server.clone(), StepKind::Task { task })
    }

    /// An entry whose failure becomes a note.
    pub fn optional(self) -> Entry {
        Entry { item: self, skips: Some(0) }
    }
}

/// An item in a routine's plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    pub item: Item,
    /// After a failure the routine goes on, without so many further entries. `None`: it takes its way back.
    pub skips: Option<usize>,
}

impl From<Item> for Entry {
    fn from(item: Item) -> Self {
        Self { item, skips: None }
    }
}

/// How an item has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ending {
    Done,
    /// These entries take its place.
    Planned(Vec<Entry>),
    Failed(String),
    /// The whole routine ends, whether or not the entry is optional.
    Stopped(String),
    Skipped,
}

/// A server that a routine fills before it enters the configuration. No failover uses it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Guest {
    pub server: ServerDefinition,
    pub uuid: String,
    /// The transactions with which its accounts were made.
    pub own: GtidSet,
}

/// A running routine, or a cluster's last one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Routine {
    /// The time of the request, in milliseconds since 1970.
    pub id: u64,
    pub kind: Kind,
    pub actor: Actor,
    pub guest: Option<Guest>,
    /// The first entry is the present one.
    pub todo: VecDeque<Entry>,
    pub done: Vec<(Item, Ending)>,
    pub way_back: Vec<Item>,
    /// The facts that the operator must know.
    pub notes: Vec<String>,
    /// The reason for the way back.
    pub error: Option<String>,
    /// The epoch and the time at which the present entry began.
    pub epoch: Epoch,
    pub since_ms: u64,
    /// The present entry's step has succeeded.
    pub has_stepped: bool,
}

impl Routine {
    /// The present goal; `None`: the routine is over.
    pub fn item(&self) -> Option<&Item> {
        self.todo.front().map(|it| &it.item)
    }

    /// Whether the routine has worked on this item, with any result.
    pub fn has_tried(&self, item: &Item) -> bool {
        self.done.iter().any(|(it, _)| it == item)
    }

    /// Whether this step belongs to the present entry.
    pub fn owns(&self, target: &ServerName, goal: &StepKind) -> bool {
        match self.item() {
            Some(Item::Step(server, wanted)) => (server, wanted) == (target, goal),
            Some(Item::Copy { .. }) => {
                self.guest.as_ref().is_some_and(|it| it.server.name == *target)
            }
            Some(_) | None => false,
        }
    }
}
