//! Values: the words of the product. No behaviour beyond arithmetic and formatting.

mod account_change;
pub mod advice;
mod agent;
pub mod alert;
mod apply_rate;
pub mod audit;
mod audit_kind;
pub mod ballot;
pub mod blocker;
pub mod channel;
pub mod comparison;
mod copier;
pub mod crash;
pub mod definition;
mod durability;
pub mod endpoint;
pub mod escape;
pub mod extra;
pub mod facts;
pub mod gtid;
mod hold;
pub mod hook;
pub mod id;
pub mod identity;
mod interference;
mod layout;
pub mod lease;
pub mod loss;
pub mod mail;
mod missing_rows;
mod opening;
mod optional_check;
mod orderly;
mod premise;
pub mod process;
mod proxy;
pub mod published;
pub mod publisher;
pub mod reason;
mod receive_rate;
pub mod record;
pub mod replacement;
pub mod rescue;
pub mod retry;
pub mod rewind;
mod route_trial;
pub mod routine;
mod server_key;
mod task;
pub use task::{GtidMode, Rotation, Task};
pub mod setting;
pub(crate) mod sql;
mod step;
mod stopwatch;
pub mod switchover;
mod syntax;
#[cfg(test)]
mod tests;
pub mod time;
mod vip;
mod vip_history;
mod witness;

pub(crate) use account_change::AccountChange;
pub use account_change::AccountChanges;
pub use agent::Agent;
pub use agent::{AgentTrust, Power, PowerAudit};
pub use apply_rate::ApplyRate;
pub use audit::{
    Account, Audit, Blockage, DataReport, Duties, Event, Files, HostFault, HostReport, Lock,
    LockKind, Password, Rehearsal, Setup,
};
pub use audit_kind::AuditKind;
pub use ballot::majority;
pub use ballot::{Answer, Ballot, CountedBallot, Evidence, Hearing, Route, Sight, Tally};
pub use blocker::{Blocker, LoginFault};
pub use channel::{Channel, ChannelChange, ChannelSettings, Source};
pub(crate) use definition::Tree;
pub use definition::{
    BinlogServer, ClusterDefinition, DeadAckerPolicy, ErrantPolicy, LastAckerPolicy, Mode,
    PingType, Policy, PromotedPolicy, PromotionRule, RestartPolicy, ServerDefinition, SshTarget,
    StallPolicy, Vip,
};
pub use definition::{KeyChange, KeyKind, PolicyKey};
pub use durability::{Durability, LogSync};
pub use endpoint::{Endpoint, Publication};
pub use extra::{
    Discard, Doubt, FileEnd, Findings, LogFile, LogMark, Rejoin, Saved, Suspicion, Trail,
};
pub use facts::{
    Applier, Boot, Conditions, Family, Inbound, LinkOptions, LogPoint, Observation, Receiver,
    ReplicaFacts, ReplicaSettings, SemiSync, ServerFacts,
};
pub use gtid::{GtidSet, Interval, Logs, Origin, PositionMapping};
pub use hold::Hold;
pub use hook::{HookCall, HookDefinition, HookEvent, HookPassword, MhaHook, MhaScript};
pub use id::{ClusterName, Epoch, FailoverId, ManagerId, Nonce, ServerName, StepId, Term, Token};
pub use interference::Interference;
pub use layout::Layout;
pub use lease::{Backing, Charge, Guard, Lease};
pub use mail::{MailDefinition, MailTls};
pub use missing_rows::{ApplierError, MissingRows, RowsDoubt};
pub use optional_check::OptionalCheck;
pub use premise::{
    Assumption, Guarantee, Inventory, Launch, NontransactionalTables, Supervision, Traits,
    not_cloned,
};
pub use proxy::{
    AckerPorts, ClientLocks, LoginTrial, Proxies, ProxyAnswer, ProxyReport, Routing,
    RoutingVersion, ServerTls, UserVariables, Writes,
};
pub use published::{
    Comparison, Entries, Listed, Listing, PublishError, PublishOrder, PublisherFault,
    PublisherStatus, Reading, Stamp,
};
pub use publisher::{
    Destination, DnsRecords, Hostgroups, PublisherDefinition, PublisherKind, TsigAlgorithm,
};
pub use reason::{Note, Problem, Refusal, Rejection};
pub use receive_rate::ReceiveRate;
pub use record::{
    Actor, Attempt, Cause, Election, FirstCommit, Mark, Opening, Outcome, PointOfNoReturn,
    PrimaryTerm, Ranked, Stage, StepEvidence, StepKind, StepOutcome, StepRecord, StepRun,
};
pub use rescue::{Amount, Applied, DiskLog, Known, LogPiece, Obstacle, Progress, Rescue, Unit};
pub use retry::Retry;
pub use route_trial::{ChannelTls, RouteLogin, RouteTrial, Unproved};
pub use server_key::{ServerKey, ServerKeys};
pub use setting::Setting;
pub use stopwatch::Stopwatches;
pub use switchover::{Busy, Closing, Survey, Switchover, Work};
pub use syntax::Syntax;
pub use time::{Micros, Millis, Mono};
pub use vip_history::VipHistory;
pub use witness::{
    Holding, Ticket, WitnessChange, WitnessCommand, WitnessCopy, WitnessDefinition, WitnessDuty,
    WitnessFacts, WitnessFault, WitnessFaultKind, WitnessRefusal, WitnessSource, WitnessTask,
};
pub use {
    copier::{Copier, KeptData, OldData, UnfitDonor},
    orderly::OrderlyStop,
};

/// What is false is left out of what is stored.
fn is_no(value: &bool) -> bool {
    !*value
}

/// A number of bytes for people: `27 MB`, or `1.4 GB`.
pub fn size(bytes: u64) -> String {
    match bytes {
        1_000_000_000.. => format!("{}.{} GB", bytes / 1_000_000_000, bytes / 100_000_000 % 10),
        _ => format!("{} MB", bytes.div_ceil(1_000_000)),
    }
}
