//! Starts and stops the probe loops of one manager, and has the loop for VIPs.
//! All loops carry their observations to [`Live`].
//!
//! ```text
//!   supervisor --- follows the agreed state ---> per cluster: pings of the primary
//!                                                per server:  polls, audits
//! ```

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use conclave_core::{
    decide::view::place,
    model::{ClusterName, ManagerId, Micros, Mono, Policy, ServerName},
    observe::{
        schedule::{
            Rank,
            durations::{NEW_PRIMARY, STRETCHED_VIP_CHECK, VIP_CHECK, YIELDING_POLL},
        },
        yielding,
    },
    ports::{Clock, Place, Trouble},
    state::{ClusterState, GroupState},
};
use conclave_raft::Node;
use futures::{FutureExt, future::BoxFuture};
use tokio::{
    sync::{OwnedMutexGuard, watch},
    task::AbortHandle,
};

use super::{
    ballot::Booths,
    changes::changed,
    live::{Bell, Live},
    pace::Pace,
};
use crate::{
    adapters::{hook::HookPort, mysql::MysqlPort, ssh::SshPort},
    clock::SystemClock,
    contain,
    grace::timeout,
};

pub(super) type State = watch::Receiver<Arc<GroupState>>;

/// How long a routine probe waits for another one of the same server.
const TURN: Duration = Duration::from_millis(400);

/// Pause before a probe loop that has panicked is started again.
const AFTER_PANIC: Duration = Duration::from_secs(1);

/// Starts and stops probe tasks as the agreed state changes.
pub struct Supervisor {
    /// This manager's index of what it sees.
    pub live: Live,
    /// MySQL.
    pub mysql: Arc<MysqlPort>,
    /// SSH, for the checks of hosts.
    pub remote: Arc<SshPort>,
    /// Calls to other managers.
    pub booths: Booths,
    /// Who this manager is: names its own row for insert pings.
    pub me: ManagerId,
    /// Says which group it is of.
    pub node: Node,
    /// Scripts, of which one may know better whether a primary can be reached.
    pub hooks: HookPort,
    /// How often it probes.
    pub pace: Pace,
    /// The binlog witnesses.
    pub witnesses: crate::adapters::witness::WitnessPort,
}

/// A server that has just become primary is about to be opened, and clients wait for it: connections of all
/// managers at once would hold that up. Its death is noticed a little later.
async fn leave_way(state: &watch::Receiver<Arc<GroupState>>, cluster: &ClusterName) {
    let is_new = state.borrow().clusters.get(cluster).is_some_and(|it| it.attempt.is_some());
    if is_new {
        tokio::time::sleep(Micros::from(NEW_PRIMARY).into()).await;
    }
}

/// What a task is about; it is replaced when this changes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Job {
    Pings(ClusterName, ServerName, u64),
    Looks(ClusterName, ServerName, u64),
    Audits(ClusterName, ServerName, u64),
    Witness(ClusterName, ServerName, u64),
    Vips(ClusterName, u64),
    Rivals(ClusterName, ServerName, u64),
    Claims(ClusterName, u64),
    Failovers(ClusterName, u64),
}

impl Supervisor {
    /// Follows the agreed state until `stop` changes.
    pub async fn run(
        self,
        mut state: watch::Receiver<Arc<GroupState>>,
        mut stop: watch::Receiver<bool>,
    ) {
        let me = Arc::new(self);
        let mut tasks = tokio::task::JoinSet::new();
        let mut running: BTreeMap<ClusterName, BTreeMap<Job, AbortHandle>> = BTreeMap::new();
        let mut before = Arc::<GroupState>::default();
        let mut servers = 0;
        // Clusters with a task that may have to be started again.
        let mut again = Vec::new();
        let governor = tokio::spawn(me.clone().govern());
        loop {
            let group = state.borrow_and_update().clone();
            let changed = changed(&before, &group);
            for name in &changed {
                let count =
                    |of: &GroupState| of.get(name).map_or(0, |it| it.definition.servers.len());
                servers = servers + count(&group) - count(&before);
            }
            me.pace.load.set_servers(servers);
            for name in changed.into_iter().chain(again.drain(..)) {
                let cluster = group.get(&name).inspect(|cluster| me.mysql.know(cluster));
                if cluster.is_none() {
                    crate::adapters::mysql::keys::forget(&name);
                }
                if cluster.is_some_and(|it| it.primary().is_none() || !running.contains_key(&name))
                {
                    me.live.saw_monitor(&name, None, false);
                    me.live.note_lock_check(&name, true, SystemClock.now());
                }
                let mut old = running.remove(&name).unwrap_or_default();
                for job in cluster.map(|cluster| jobs(&name, cluster)).unwrap_or_default() {
                    let kept = old.remove(&job).filter(|handle| !handle.is_finished());
                    let start = || tasks.spawn(me.clone().task(job.clone(), state.clone()));
                    let handle = kept.unwrap_or_else(start);
                    running.entry(name.clone()).or_default().insert(job, handle);
                }
                old.values().for_each(AbortHandle::abort);
            }
            before = group;
            tokio::select! {
                changed = state.changed() => if changed.is_err() { break },
                _ = stop.changed() => break,
                Some(ended) = tasks.join_next() => match ended {
                    Ok(cluster) => again.push(cluster),
                    Err(_cancelled) => {}
                }
            }
        }
        governor.abort();
        tasks.shutdown().await;
    }

    /// Admits the routine probes of a large group, and publishes their pace.
    async fn govern(self: Arc<Self>) {
        loop {
            for _ in 0..10 {
                self.pace.load.admit().await;
            }
            self.live.paced(self.me.0, self.pace.load.pacing(), SystemClock.now());
        }
    }

    async fn task(self: Arc<Self>, job: Job, state: State) -> ClusterName {
        if let Job::Pings(cluster, ..) | Job::Rivals(cluster, ..) = &job {
            leave_way(&state, cluster).await;
        }
        self.pace.first().await;
        if let Err(panic) =
            contain::future(self.pace.load.grace.scope(self.work(&job, &state))).await
        {
            self.live.panicked(job.cluster(), job.server(), &panic);
            tokio::time::sleep(AFTER_PANIC).await;
        }
        job.cluster().clone()
    }

    /// Boxed, so that each task takes only the memory of its own loop.
    fn work<'a>(&'a self, job: &'a Job, state: &'a State) -> BoxFuture<'a, ()> {
        match job {
            Job::Pings(cluster, primary, _) => self.pings(state, cluster, primary).boxed(),
            Job::Looks(cluster, server, _) => self.polls(state, cluster, server).boxed(),
            Job::Audits(cluster, server, _) => self.audits(state, cluster, server).boxed(),
            Job::Witness(cluster, name, _) => self.witness_polls(state, cluster, name).boxed(),
            Job::Vips(cluster, _) => self.vips(state, cluster).boxed(),
            Job::Rivals(cluster, primary, _) => self.rivals(state, cluster, primary).boxed(),
            Job::Claims(cluster, _) => self.claims(state, cluster).boxed(),
            Job::Failovers(cluster, _) => self.failovers(state, cluster).boxed(),
        }
    }

    pub(super) fn is_leader(&self) -> bool {
        self.node.leadership().borrow().is_me
    }

    /// In a large group, the routine probes of a server take turns, so that they share one connection.
    pub(super) async fn turn(&self, place: &Place) -> Option<OwnedMutexGuard<()>> {
        let turns = self.pace.load.is_large().then(|| self.live.turns(place))?;
        timeout(TURN, turns.lock_owned()).await.ok()
    }

    /// Lets a probe of a suspected cluster wait for a batch, while this manager is congested. Overload causes
    /// silence but no refused connection, so a refusal ends the wait.
    pub(super) async fn give_way(&self, cluster: &ClusterName) {
        if !self.pace.load.is_congested() {
            return;
        }
        let mut vote = self.live.bell(cluster, Bell::Vote, SystemClock.now());
        let is_refused = async {
            while !self.live.is_refused(cluster) {
                self.pace.until(&mut vote).await;
            }
        };
        Box::pin(async {
            tokio::select! {
                biased;
                () = is_refused => {}
                () = self.pace.load.enter(Rank::Suspected) => {}
            }
        })
        .await;
    }

    /// Lets an audit wait for a quick promotion.
    pub(super) async fn yield_audit(&self, state: &State, cluster: &ClusterName) {
        let yields = |agreed: &ClusterState| {
            let now = SystemClock.now();
            self.live.with_probes(cluster, |seen| yielding::audits_yield(agreed, seen, now))
        };
        self.rest_while(state, cluster, yields).await;
    }

    /// Lets a check of a host or of a VIP wait for a quick failover.
    pub(super) async fn yield_check(&self, state: &State, cluster: &ClusterName) {
        let yields = |agreed: &ClusterState| {
            let (now, is_refused) = (SystemClock.now(), self.live.is_refused(cluster));
            let age = if is_refused { self.live.trouble(cluster, now) } else { None };
            self.live.with_probes(cluster, |seen| yielding::checks_yield(agreed, seen, age, now))
        };
        self.rest_while(state, cluster, yields).await;
    }

    async fn rest_while(
        &self,
        state: &State,
        cluster: &ClusterName,
        yields: impl Fn(&ClusterState) -> bool,
    ) {
        loop {
            let agreed = state.borrow().clusters.get(cluster).cloned();
            if !agreed.as_deref().is_some_and(&yields) {
                return;
            }
            self.pace.rest(YIELDING_POLL).await;
        }
    }

    /// A connection and a look take about ten round trips, which count for a distant server.
    pub(super) fn deadline(&self, place: &Place, policy: &Policy, began: Mono) -> Mono {
        began.plus(policy.connect_deadline_ms).plus(self.mysql.round_trips(place, 10))
    }

    /// Notes which server answers at each VIP, and the clients of that server.
    async fn vips(&self, state: &watch::Receiver<Arc<GroupState>>, cluster: &ClusterName) {
        let mut listed_at = std::collections::BTreeMap::<ServerName, Mono>::new();
        let is_new = |group: &Arc<GroupState>| {
            group.clusters.get(cluster).is_some_and(|it| it.primary().is_none())
        };
        let mut changes = state.clone();
        loop {
            // `conclave join` waits for the first check, so that follows the adoption directly.
            let awaits_adoption = is_new(&state.borrow());
            if !awaits_adoption {
                self.pace.routine(self.pace.now().stretched(VIP_CHECK, STRETCHED_VIP_CHECK)).await;
            } else if changes.wait_for(|group| !is_new(group)).await.is_ok() {
                self.pace.first().await;
            } else {
                return;
            }
            self.yield_check(state, cluster).await;
            let Some(agreed) = state.borrow().clusters.get(cluster).cloned() else { return };
            let agreed = &*agreed;
            let Some(primary) = agreed.primary() else { continue };
            for vip in agreed.vips() {
                let Some(home) = place(agreed, primary) else { continue };
                let (began, policy) = (SystemClock.now(), &agreed.definition.policy);
                if let Some(who) = Box::pin(self.who_answers(&home, &vip.address, policy)).await {
                    let holder = agreed
                        .members
                        .iter()
                        .find(|(_, it)| it.uuid.is_some() && it.uuid.as_ref() == who.as_ref().ok());
                    self.live.saw_vip(cluster, &vip.address, began, who);
                    if let Some(at) = holder
                        .filter(|_| policy.wake_clients)
                        .and_then(|(name, _)| place(agreed, name))
                        && listed_at.get(&at.server.name).is_none_or(|last| {
                            began.since(*last) >= self.mysql.size(&at).between_client_lists()
                        })
                        && let Ok(found) = Box::pin(
                            self.mysql.clients(&at, self.deadline(&at, policy, SystemClock.now())),
                        )
                        .await
                    {
                        listed_at.insert(at.server.name, began);
                        self.live.saw_clients(cluster, &vip.address, found, SystemClock.now());
                    }
                }
            }
        }
    }

    /// The identity of the server at a VIP, or why no server is there; `None` if that is unknown. An error of
    /// MySQL comes from some server. Silence counts only if it is repeated after the primary has answered at its
    /// own address: a busy server is silent at both.
    async fn who_answers(
        &self,
        primary: &Place,
        vip: &str,
        policy: &Policy,
    ) -> Option<Result<String, String>> {
        let mut at = primary.clone();
        vip.clone_into(&mut at.server.host);
        let look = async |place| {
            self.mysql.identity(place, self.deadline(primary, policy, SystemClock.now())).await
        };
        let mut seen = look(&at).await;
        if seen.as_ref().is_err_and(|error| error.trouble == Trouble::Silent) {
            look(primary).await.ok()?;
            seen = look(&at).await;
        }
        match seen {
            Err(error) if matches!(error.trouble, Trouble::Answered | Trouble::Denied) => {
                self.live.with(&primary.cluster, |seen| {
                    seen.vip_histories.entry(vip.into()).or_default().note_unknown_holder()
                });
                None
            }
            seen => Some(seen.map_err(|error| error.to_string())),
        }
    }
}

impl Job {
    fn server(&self) -> Option<&ServerName> {
        match self {
            Job::Pings(_, server, _)
            | Job::Looks(_, server, _)
            | Job::Audits(_, server, _)
            | Job::Witness(_, server, _)
            | Job::Rivals(_, server, _) => Some(server),
            Job::Vips(..) | Job::Claims(..) | Job::Failovers(..) => None,
        }
    }
    fn cluster(&self) -> &ClusterName {
        match self {
            Job::Pings(cluster, ..)
            | Job::Looks(cluster, ..)
            | Job::Audits(cluster, ..)
            | Job::Witness(cluster, ..)
            | Job::Vips(cluster, _)
            | Job::Rivals(cluster, ..)
            | Job::Claims(cluster, _)
            | Job::Failovers(cluster, _) => cluster,
        }
    }
}

/// The tasks that a cluster asks for.
fn jobs(name: &ClusterName, cluster: &ClusterState) -> BTreeSet<Job> {
    if cluster.is_leaving() {
        return BTreeSet::new();
    }
    let version = cluster.version;
    let mut out =
        BTreeSet::from([Job::Claims(name.clone(), version), Job::Failovers(name.clone(), version)]);
    if !cluster.vips().is_empty() {
        out.insert(Job::Vips(name.clone(), version));
    }
    out.extend(pinged(cluster).map(|server| Job::Pings(name.clone(), server, version)));
    out.extend(pinged(cluster).map(|server| Job::Rivals(name.clone(), server, version)));
    out.extend(cluster.witnesses.keys().map(|it| Job::Witness(name.clone(), it.clone(), version)));
    let servers = cluster.definition.servers.iter();
    for server in servers.map(|server| &server.name) {
        out.insert(Job::Looks(name.clone(), server.clone(), version));
        out.insert(Job::Audits(name.clone(), server.clone(), version));
    }
    out
}

fn pinged(cluster: &ClusterState) -> impl Iterator<Item = ServerName> {
    cluster.primary().cloned().into_iter()
}

pub(super) fn target(
    state: &watch::Receiver<Arc<GroupState>>,
    cluster: &ClusterName,
    server: &ServerName,
) -> Option<(Place, Policy)> {
    let group = state.borrow().clone();
    let agreed = group.clusters.get(cluster)?;
    Some((place(agreed, server)?, agreed.definition.policy.clone()))
}
