//! How do empty managers become a group, and how does it change? A person says so.
//!
//! ```text
//!   1. ask each peer whether it is empty and has the id we think    (nothing changes)
//!   2. mint a group id and keep it                                  (durable)
//!   3. give it to each peer                                         (durable there)
//!   4. write the membership as the first entry of the log
//! ```
//!
//! A change of a running group is checked ([`Change::outcome`]), asked of who is added or moved, and then
//! agreed as any other entry of the log: the old and the new majority decide together on the way.
//!
//! If it stops in between, saying it again on the same manager goes on with the same group id.
//! A manager without a group id takes no Raft message at all: an emptied one cannot vote again.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, OnceLock},
    time::Duration,
};

use futures::future::join_all;
use openraft::{
    ChangeMembers,
    errors::{InitializeError, RaftError},
};
use tokio::{sync::Mutex, time::timeout};

use super::{
    change::Change,
    group::GroupId,
    network::Peers,
    pb::AdoptRequest,
    status::{Status, metrics},
    store::Ledger,
    types::{MemberNode, Raft, TypeConfig},
};

/// How long a change may take, a new manager catching up included; the command line waits longer.
const CATCH_UP: Duration = Duration::from_secs(10);

/// How long one peer may take to answer.
const PATIENCE: Duration = Duration::from_secs(3);

/// Why no group was formed. The same command can be given again.
#[derive(Debug, thiserror::Error)]
pub enum FormError {
    /// The list of members does not make sense.
    #[error("{0}")]
    Members(String),
    /// It was done before.
    #[error(
        "manager {me} is already part of the running group {group}, and cannot form another one"
    )]
    AlreadyFormed { me: u64, group: GroupId },
    /// Another manager was told to form a group with this one.
    #[error(
        "manager {minter} began to form group {group} with manager {me}; repeat that `conclave \
         group init`, or empty the data directory of manager {me}"
    )]
    BegunElsewhere { me: u64, minter: u64, group: GroupId },
    /// Some peers cannot be reached or refuse.
    #[error("nothing was done: {}; fix this and run the command again", .0.join("; "))]
    Peers(Vec<String>),
    /// A change was begun; saying it again goes on with it.
    #[error("the membership change started but did not finish: {0}; run the command again")]
    Unfinished(String),
    /// Nothing was done: this manager is to be removed, and one of these, who stay and answer, is to do that. Nobody
    /// talks to a manager that was removed: it might never learn whether its last entry was agreed on.
    #[error("the leader must hand over leadership before it is removed; run the command again")]
    LeaderLeaves { heirs: Vec<u64> },
    /// This manager cannot write.
    #[error("no group was formed: {0}")]
    Storage(String),
}

/// What another manager is called for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Call {
    /// Would it take the group id? Nothing changes.
    Ask,
    /// It is to take it.
    Give,
    /// Is it a manager of this group already? Nothing changes.
    Recognise,
}

impl Call {
    fn request(self, group: GroupId, target: u64, from: u64) -> AdoptRequest {
        let (ask, recognise) = (self != Self::Give, self == Self::Recognise);
        AdoptRequest { group: group.to_bytes(), target, from, ask, recognise }
    }

    /// What a request is for.
    pub fn of(request: &AdoptRequest) -> Self {
        match (request.recognise, request.ask) {
            (true, _) => Self::Recognise,
            (false, true) => Self::Ask,
            (false, false) => Self::Give,
        }
    }
}

/// What a manager needs to form a group or to be adopted by one.
pub struct Forming {
    me: u64,
    log: Arc<dyn Ledger>,
    group: Arc<OnceLock<GroupId>>,
    /// Of this process; empty if the system gives no random bytes.
    instance: Vec<u8>,
    /// One at a time.
    turn: Mutex<()>,
}

impl Forming {
    #[must_use]
    pub fn new(me: u64, log: Arc<dyn Ledger>, group: Arc<OnceLock<GroupId>>) -> Self {
        let instance = GroupId::mint().map(GroupId::to_bytes).unwrap_or_default();
        Self { me, log, group, instance, turn: Mutex::default() }
    }

    /// What this process answers with, whoever asks.
    pub fn instance(&self) -> Vec<u8> {
        self.instance.clone()
    }

    /// Whether another process answers in this manager's name at the address that the group has for it.
    ///
    /// A copied directory is noticed when it is opened, as its files know their inodes. A copied disk, or
    /// a virtual machine that was cloned, has the same ones, and would vote twice under one id.
    pub async fn has_double(&self, peers: &Peers, addr: &str) -> bool {
        let Some((group, _)) = self.log.group() else { return false };
        let there = peers.stranger(self.me, addr);
        let Ok(mut client) = there.client() else { return false };
        let request = Call::Recognise.request(group, self.me, self.me);
        match timeout(PATIENCE, client.adopt(request)).await {
            Ok(Ok(answer)) => {
                let instance = answer.into_inner().instance;
                !instance.is_empty() && instance != self.instance
            }
            Ok(Err(_)) | Err(_) => false,
        }
    }

    /// Takes the group id that another manager gives us, or says whether it would.
    pub async fn adopt(
        &self,
        group: GroupId,
        target: u64,
        from: u64,
        call: Call,
    ) -> Result<(), FormError> {
        let _turn = self.turn.lock().await;
        let me = self.me;
        if target != me {
            let what = format!("its manager.toml has id {me}, not {target}");
            return Err(FormError::Members(what));
        }
        match self.log.group() {
            Some((held, minter)) if held != group && self.log.is_virgin() => {
                return Err(FormError::BegunElsewhere { me, minter, group: held });
            }
            Some((held, _)) if held != group => {
                return Err(FormError::AlreadyFormed { me, group: held });
            }
            // Said again.
            Some(_) => return Ok(()),
            None => {}
        }
        match call {
            Call::Recognise => Err(FormError::Members(format!(
                "its data directory is empty, but a moved manager must keep its data; add it with \
                 a new ID instead, and remove manager {me}"
            ))),
            Call::Ask => Ok(()),
            Call::Give => self.join(group, from).await,
        }
    }

    /// Forms a group of `members`, this manager among them.
    pub async fn form(
        &self,
        raft: &Raft,
        peers: &Peers,
        members: BTreeMap<u64, MemberNode>,
    ) -> Result<GroupId, FormError> {
        let _turn = self.turn.lock().await;
        let me = self.me;
        check_members(me, &members)?;
        let held = self.log.group();
        if !self.log.is_virgin() {
            let group = held.map(|(group, _)| group);
            let group = group.ok_or_else(|| FormError::Storage("a log without a group".into()))?;
            return Err(FormError::AlreadyFormed { me, group });
        }
        let group = match held {
            Some((group, minter)) if minter == me => group,
            Some((group, minter)) => return Err(FormError::BegunElsewhere { me, minter, group }),
            None => GroupId::mint().map_err(|e| FormError::Storage(e.to_string()))?,
        };
        self.give(peers, &members, group, Call::Ask).await?;
        self.join(group, me).await?;
        self.give(peers, &members, group, Call::Give).await?;
        raft.initialize(members).await.map_err(|e| self.not_initialized(group, e))?;
        tracing::info!(%group, "formed the group");
        Ok(group)
    }

    fn not_initialized(
        &self,
        group: GroupId,
        e: RaftError<TypeConfig, InitializeError<TypeConfig>>,
    ) -> FormError {
        match e {
            RaftError::APIError(InitializeError::NotAllowed(_)) => {
                FormError::AlreadyFormed { me: self.me, group }
            }
            RaftError::APIError(InitializeError::NotInMembers(e)) => {
                FormError::Members(e.to_string())
            }
            RaftError::APIError(InitializeError::InvalidMembership(e)) => {
                FormError::Members(e.to_string())
            }
            RaftError::Fatal(e) => FormError::Storage(e.to_string()),
        }
    }

    async fn join(&self, group: GroupId, minter: u64) -> Result<(), FormError> {
        let joined = self.log.join(group, minter).await;
        joined.map_err(|e| FormError::Storage(e.to_string()))?;
        // Filled already if it is said a second time.
        let _ = self.group.set(group);
        Ok(())
    }

    /// Changes who is a manager of the group, this one leading it. Returns the voters afterwards.
    pub async fn change(
        &self,
        raft: &Raft,
        peers: &Peers,
        mut change: Change,
    ) -> Result<BTreeMap<u64, MemberNode>, FormError> {
        let _turn = self.turn.lock().await;
        let me = self.me;
        let (group, _) = self
            .log
            .group()
            .ok_or_else(|| FormError::Members(format!("manager {me} is not part of a group")))?;
        let seen = metrics(raft);
        let status = Status::new(&seen, Some(group), &peers.pace);
        change.is_resumed |= seen.membership_config.membership().get_joint_config().len() > 1;
        let change = change.rest(&status.voters);
        let others = status.followers.iter();
        let answers = |age: Option<Duration>| age.is_some_and(|age| age < PATIENCE);
        let mut answering: BTreeSet<u64> =
            others.filter(|(_, seen)| answers(seen.last_ack)).map(|(id, _)| *id).collect();
        answering.insert(me);
        let after = change.outcome(&status.voters, &answering).map_err(FormError::Peers)?;
        self.give(peers, &change.moved, group, Call::Recognise).await?;
        self.give(peers, &change.added, group, Call::Ask).await?;
        let heirs: Vec<u64> = answering.into_iter().filter(|id| after.contains_key(id)).collect();
        if change.removed.contains(&me) && !heirs.is_empty() {
            return Err(FormError::LeaderLeaves { heirs });
        }
        self.give(peers, &change.added, group, Call::Give).await?;
        let voters = after.keys().copied().collect();
        let steps = async {
            if !change.moved.is_empty() {
                let moved = change.moved.clone();
                raft.change_membership(ChangeMembers::SetNodes(moved), true).await?;
                for (id, node) in change.moved {
                    peers.peer(id, &node.addr);
                }
            }
            for (id, node) in change.added {
                raft.add_learner(id, node, true).await?;
            }
            raft.change_membership(ChangeMembers::ReplaceAllVoters(voters), false).await
        };
        match timeout(CATCH_UP, steps).await {
            Ok(Ok(_)) => Ok(after),
            Ok(Err(e)) => Err(FormError::Unfinished(e.to_string())),
            Err(_) => {
                Err(FormError::Unfinished(format!("timed out after {} s", CATCH_UP.as_secs_f64())))
            }
        }
    }

    /// Calls one manager about the group.
    async fn give_one(
        &self,
        peers: &Peers,
        id: u64,
        node: &MemberNode,
        group: GroupId,
        call: Call,
    ) -> Result<(), String> {
        let peer = peers.stranger(id, &node.addr);
        let who = format!("manager {id} at {}", node.addr);
        let mut client = peer.client().map_err(|e| format!("{who}: {e}"))?;
        let request = call.request(group, id, self.me);
        match timeout(PATIENCE, client.adopt(request)).await {
            Err(_) => Err(format!("{who} did not answer within {} s", PATIENCE.as_secs_f64())),
            Ok(Err(status)) => Err(format!("{who}: {}", explain(&status))),
            Ok(Ok(_)) => Ok(()),
        }
    }

    /// Calls all of them but this one about the group.
    async fn give(
        &self,
        peers: &Peers,
        members: &BTreeMap<u64, MemberNode>,
        group: GroupId,
        call: Call,
    ) -> Result<(), FormError> {
        let others = members.iter().filter(|(id, _)| **id != self.me);
        let calls = others.map(|(id, node)| self.give_one(peers, *id, node, group, call));
        let failed: Vec<_> = join_all(calls).await.into_iter().filter_map(Result::err).collect();
        if failed.is_empty() { Ok(()) } else { Err(FormError::Peers(failed)) }
    }
}

/// The innermost cause of a failed call: tonic's own text says "transport error" only.
fn explain(status: &tonic::Status) -> String {
    let mut cause: &dyn std::error::Error = status;
    let mut inner = None;
    while let Some(next) = cause.source() {
        inner = Some(next.to_string());
        cause = next;
    }
    match inner {
        Some(inner) => format!("cannot be reached: {inner}"),
        None => status.message().to_owned(),
    }
}

fn check_members(me: u64, members: &BTreeMap<u64, MemberNode>) -> Result<(), FormError> {
    let wrong = |what: String| Err(FormError::Members(what));
    if ![1, 3, 5].contains(&members.len()) {
        let found = members.len();
        return wrong(format!(
            "a group needs 3 or 5 managers (or 1 for tests), but {found} were given"
        ));
    }
    if !members.contains_key(&me) {
        let ids: Vec<_> = members.keys().map(u64::to_string).collect();
        return wrong(format!(
            "this is manager {me}, which is not among the members {}",
            ids.join(", ")
        ));
    }
    let addresses: BTreeSet<_> = members.values().map(|node| &node.addr).collect();
    if addresses.len() != members.len() {
        return wrong("two managers have the same address".to_owned());
    }
    Ok(())
}
