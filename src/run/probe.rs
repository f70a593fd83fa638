//! The probe loops of one manager: pings of every primary over a standing connection and fresh
//! ones, looks at every server, and nudges to the leader. They carry what they see to [`Live`].
//!
//! ```text
//!   supervisor --- follows the agreed state ---> per cluster: pings of the primary
//!                                                per server:  looks
//! ```

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use conclave_core::{
    decide::{suspect::Ping, view::place},
    model::{
        ClusterName, ManagerId, MhaHook, MhaScript, Micros, Millis, Mono, Observation, PingType,
        Policy, ServerName,
    },
    ports::{Clock, Mysql, Place, Trouble},
    state::{ClusterState, GroupState},
};
use futures::future::join_all;
use tokio::{sync::watch, task::AbortHandle};

use super::{ballot::Booths, live::Live, pace::Pace};
use crate::{
    adapters::{
        clock::SystemClock,
        hook::HookPort,
        mysql::{Claim, MhaLock, MysqlPort, PingOutcome, Pinger, Sentry},
        ssh::SshPort,
    },
    raft::Node,
};

/// Fresh connections are made this many times less often than pings while all is well.
const FRESH_EVERY: u64 = 10;

/// Looks are this many times more frequent while in doubt, and while the doubt is young: then a
/// failover waits for them.
const DOUBT_LOOKS: u64 = 5;
const YOUNG_DOUBT_LOOKS: u64 = 20;
const TROUBLE_YOUNG: Micros = Micros(500_000);

/// Pause between two reports of trouble to the leader.
const NUDGE: Millis = Millis(50);

/// How long a new primary is left alone.
const WAY: Duration = Duration::from_millis(400);

/// Pause between two looks at who answers at an address.
const VIP: Duration = Duration::from_secs(2);

/// Pause between two looks whether another group has taken a cluster over.
const CLAIMS: Duration = Duration::from_secs(5);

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
}

/// A server that has just become primary is about to be opened, and clients wait for it: connections of all
/// managers at once would hold that up. Its death is noticed a little later.
async fn leave_way(state: &watch::Receiver<Arc<GroupState>>, cluster: &ClusterName) {
    let is_new = state.borrow().clusters.get(cluster).is_some_and(|it| it.attempt.is_some());
    if is_new {
        tokio::time::sleep(WAY).await;
    }
}

/// What a task is about; it is replaced when this changes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Job {
    Pings(ClusterName, ServerName, u64),
    Looks(ClusterName, ServerName, u64),
    Audits(ClusterName, ServerName, u64),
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
        let mut running: BTreeMap<Job, AbortHandle> = BTreeMap::new();
        let mut before = Arc::<GroupState>::default();
        let mut has_ended = false;
        loop {
            let group = state.borrow_and_update().clone();
            let changed = changed(&before, &group, std::mem::take(&mut has_ended));
            changed.iter().filter_map(|name| group.get(name)).for_each(|it| me.mysql.know(it));
            let of = |name: &ClusterName| group.get(name).map(|cluster| jobs(name, cluster));
            let wanted: BTreeSet<Job> = changed.iter().filter_map(of).flatten().collect();
            running.retain(|job, handle| {
                let keep = !changed.contains(job.cluster()) || wanted.contains(job);
                if !keep {
                    handle.abort();
                }
                keep
            });
            before = group;
            for job in wanted {
                let task = |job: Job| me.clone().task(job, state.clone());
                running.entry(job).or_insert_with_key(|job| tasks.spawn(task(job.clone())));
            }
            tokio::select! {
                changed = state.changed() => if changed.is_err() { break },
                _ = stop.changed() => break,
                Some(ended) = tasks.join_next() => {
                    if let Err(error) = ended && error.is_panic() {
                        tracing::error!(%error, "a probe panicked");
                    }
                    running.retain(|_, handle| !handle.is_finished());
                    // It may have to be started again.
                    has_ended = true;
                }
            }
        }
        tasks.shutdown().await;
    }

    async fn task(self: Arc<Self>, job: Job, state: watch::Receiver<Arc<GroupState>>) {
        if let Job::Pings(cluster, ..) | Job::Rivals(cluster, ..) = &job {
            leave_way(&state, cluster).await;
        }
        match job {
            Job::Pings(cluster, primary, _) => self.pings(&state, &cluster, &primary).await,
            Job::Looks(cluster, server, _) => self.looks(&state, &cluster, &server).await,
            Job::Audits(cluster, server, _) => self.audits(&state, &cluster, &server).await,
            Job::Vips(cluster, _) => self.vips(&state, &cluster).await,
            Job::Rivals(cluster, primary, _) => self.rivals(&state, &cluster, &primary).await,
            Job::Claims(cluster, _) => self.claims(&state, &cluster).await,
            Job::Failovers(cluster, _) => self.failovers(&state, &cluster).await,
        }
    }

    /// Pings a primary in two ways at once, and reports trouble.
    async fn pings(
        &self,
        state: &watch::Receiver<Arc<GroupState>>,
        cluster: &ClusterName,
        primary: &ServerName,
    ) {
        let Some((place, policy)) = target(state, cluster, primary) else { return };
        tokio::join!(
            self.standing(&place, &policy),
            self.fresh(&place, &policy),
            self.tell(&place),
            self.second(state, &place, &policy),
        );
    }

    /// As long as this manager is in doubt, asks its secondary check, if the cluster has one.
    async fn second(
        &self,
        state: &watch::Receiver<Arc<GroupState>>,
        place: &Place,
        policy: &Policy,
    ) {
        let cluster = &place.cluster;
        let hook = state.borrow().clusters.get(cluster).and_then(|agreed| {
            let is_it = |mha: MhaHook| mha.script == MhaScript::SecondaryCheck;
            let mut hooks = agreed.definition.hooks.iter();
            hooks.find(|hook| hook.mha.is_some_and(is_it)).cloned()
        });
        let Some(hook) = hook else { return };
        let mut alarm = self.live.alarm(cluster, SystemClock.now());
        loop {
            let began = SystemClock.now();
            let trouble = self.live.own_trouble(cluster, began);
            let Some(_) = trouble.filter(|span| !self.live.has_confirmed(cluster, *span, began))
            else {
                self.pace.rest_unless(&mut alarm, NUDGE).await;
                continue;
            };
            let deadline = began.plus(hook.deadline_ms);
            let end = self.hooks.secondary_check(&hook, place, policy.ping, deadline).await;
            if let Err(error) = &end {
                tracing::error!(%cluster, "secondary check: {error}");
            }
            let is_confirmed = matches!(end, Ok(0));
            self.live.checked(cluster, began, is_confirmed);
            // It logs in to other hosts: not too often.
            self.pace.rest(if is_confirmed { NUDGE } else { Millis(1000) }).await;
        }
    }

    async fn standing(&self, place: &Place, policy: &Policy) {
        if policy.ping == PingType::Connect {
            return;
        }
        let mut alarm = self.live.alarm(&place.cluster, SystemClock.now());
        let mut pinger = self.pinger(place).await;
        loop {
            let began = SystemClock.now();
            let deadline = self.deadline(place, policy, began);
            let outcome = pinger.ping_standing(policy.ping, deadline).await;
            match self.note(place, policy, (began, &outcome)) {
                Some(soon) => self.pace.rest(soon).await,
                None => self.pace.rest_unless(&mut alarm, policy.ping_interval_ms).await,
            }
        }
    }

    async fn fresh(&self, place: &Place, policy: &Policy) {
        let mut alarm = self.live.alarm(&place.cluster, SystemClock.now());
        let pinger = self.pinger(place).await;
        loop {
            let began = SystemClock.now();
            let deadline = self.deadline(place, policy, began);
            let outcome = pinger.ping_fresh(deadline).await;
            let calm = Millis(policy.ping_interval_ms.0 * FRESH_EVERY);
            match self.note(place, policy, (began, &outcome)) {
                Some(soon) => self.pace.rest(soon).await,
                None => self.pace.rest_unless(&mut alarm, calm).await,
            }
        }
    }

    /// A connection and a look take about ten round trips, which count for a distant server.
    fn deadline(&self, place: &Place, policy: &Policy, began: Mono) -> Mono {
        began.plus(policy.connect_deadline_ms).plus(self.mysql.round_trips(place, 10))
    }

    /// Waits until this manager has a password for the account.
    async fn pinger(&self, place: &Place) -> Pinger {
        let mut said = String::new();
        loop {
            match self.mysql.pinger(place, self.me) {
                Ok(pinger) => return pinger,
                Err(error) => {
                    let why = error.to_string();
                    if why != said {
                        tracing::error!(cluster = %place.cluster, "cannot ping: {why}");
                        said = why;
                    }
                }
            }
            tokio::time::sleep(VIP).await;
        }
    }

    /// Takes a ping into account; returns how soon to ping again, if sooner than in calm.
    fn note(
        &self,
        place: &Place,
        policy: &Policy,
        (began, outcome): (Mono, &PingOutcome),
    ) -> Option<Millis> {
        let ping = match outcome {
            PingOutcome::Answered | PingOutcome::AliveError { .. } => Ping::Answered,
            PingOutcome::Refused { .. } => Ping::Refused,
            PingOutcome::Silent { .. } => Ping::Silent,
            PingOutcome::Broken { .. } => Ping::Void,
        };
        let (cluster, server) = (&place.cluster, &place.server.name);
        if ping != Ping::Answered {
            tracing::debug!(%cluster, %server, ?outcome, "ping");
        }
        self.live.pinged(cluster, server, began, (ping, policy), SystemClock.now())
    }

    async fn tell(&self, place: &Place) {
        let mut alarm = self.live.alarm(&place.cluster, SystemClock.now());
        loop {
            let now = SystemClock.now();
            if let Some(span) = self.live.own_trouble(&place.cluster, now) {
                self.booths.nudge(&place.cluster, &place.server.name, span).await;
            }
            self.pace.rest_unless(&mut alarm, NUDGE).await;
        }
    }

    async fn looks(
        &self,
        state: &watch::Receiver<Arc<GroupState>>,
        cluster: &ClusterName,
        server: &ServerName,
    ) {
        let mut alarm = self.live.alarm(cluster, SystemClock.now());
        loop {
            let Some((place, policy)) = target(state, cluster, server) else { return };
            let at = SystemClock.now();
            let deadline = self.deadline(&place, &policy, at);
            let seen = self.mysql.look(&place, deadline).await.map_err(|error| error.to_string());
            let group = state.borrow().clone();
            let Some(agreed) = group.clusters.get(cluster) else { return };
            let look = Observation { server: server.clone(), at, seen };
            self.live.looked(agreed, look, SystemClock.now());
            let calm = policy.watch_interval_ms;
            let rest = match self.live.trouble(cluster, SystemClock.now()) {
                Some(trouble) if trouble < TROUBLE_YOUNG => Millis(calm.0 / YOUNG_DOUBT_LOOKS),
                Some(_) => Millis(calm.0 / DOUBT_LOOKS),
                None if is_failover(agreed) => Millis(calm.0 / DOUBT_LOOKS),
                None if self.live.awaits_vouching(agreed, SystemClock.now()) => {
                    Millis(calm.0 / DOUBT_LOOKS)
                }
                None => calm,
            };
            self.pace.rest_unless(&mut alarm, rest).await;
        }
    }

    /// Does anybody else watch this primary? MHA's managers know of each other by a lock on it, which
    /// one of ours holds for all of them.
    async fn rivals(
        &self,
        state: &watch::Receiver<Arc<GroupState>>,
        cluster: &ClusterName,
        primary: &ServerName,
    ) {
        let Some((place, policy)) = target(state, cluster, primary) else { return };
        let mut sentry = None;
        let mut seen_before = false;
        loop {
            if self.live.is_taken_over(cluster) {
                // The lock is for those who look after it now.
                sentry = None;
                tokio::time::sleep(VIP).await;
                continue;
            }
            if let Some(sentry) = self.sentry(&mut sentry, &place, MhaLock::Monitor) {
                let deadline = SystemClock.now().plus(policy.connect_deadline_ms);
                match sentry.look_out(true, deadline).await {
                    // One of ours may have been in the middle of taking it.
                    Ok(Some(_)) if !seen_before => seen_before = true,
                    Ok(rival) => {
                        seen_before = rival.is_some();
                        self.live.saw_rival(cluster, MhaLock::Monitor, rival);
                    }
                    Err(error) => tracing::debug!(%cluster, %error, "no look at MHA's lock"),
                }
            }
            tokio::time::sleep(VIP).await;
        }
    }

    /// Has another group taken the cluster over? Each of its servers may know; the newest word counts.
    async fn claims(&self, state: &watch::Receiver<Arc<GroupState>>, cluster: &ClusterName) {
        let mut known: Option<Claim> = None;
        loop {
            let group = state.borrow().clone();
            let Some(agreed) = group.clusters.get(cluster) else { return };
            let deadline = SystemClock.now().plus(agreed.definition.policy.connect_deadline_ms);
            let servers = agreed.definition.servers.iter();
            let places: Vec<Place> = servers.filter_map(|it| place(agreed, &it.name)).collect();
            let asked = places.iter().map(|at| self.mysql.claimed(at, deadline));
            let found = join_all(asked).await.into_iter().filter_map(Result::ok).flatten();
            known = known.into_iter().chain(found).max_by_key(|claim| claim.generation);
            // What was agreed meanwhile counts: it may be our own.
            let group = state.borrow().clone();
            let Some(agreed) = group.clusters.get(cluster) else { return };
            let ours = agreed.epoch.generation();
            let other = known.as_ref().filter(|claim| claim.generation > ours);
            self.live.saw_claim(cluster, other.map(Claim::to_string), SystemClock.now());
            tokio::time::sleep(CLAIMS).await;
        }
    }

    /// Does anybody else fail over? MHA's managers say so by a lock on every server but the primary; ours
    /// hold it, too, as long as an attempt is open.
    async fn failovers(&self, state: &watch::Receiver<Arc<GroupState>>, cluster: &ClusterName) {
        let mut state = state.clone();
        let mut sentries: BTreeMap<ServerName, Option<Sentry>> = BTreeMap::new();
        let mut before = BTreeSet::new();
        loop {
            let group = state.borrow_and_update().clone();
            let Some(agreed) = group.clusters.get(cluster) else { return };
            let is_acting = agreed.attempt.is_some();
            let deadline = SystemClock.now().plus(agreed.definition.policy.connect_deadline_ms);
            let others = agreed.definition.servers.iter().map(|server| &server.name);
            let others = others.filter(|name| agreed.primary() != Some(*name));
            let others: Vec<Place> = others.filter_map(|name| place(agreed, name)).collect();
            sentries.retain(|name, _| others.iter().any(|other| other.server.name == *name));
            for other in &others {
                let sentry = sentries.entry(other.server.name.clone()).or_default();
                self.sentry(sentry, other, MhaLock::Failover);
            }
            let looks =
                sentries.iter_mut().filter_map(|(name, sentry)| {
                    let sentry = sentry.as_mut()?;
                    // A server that is not reached says nothing of anybody.
                    Some(async move {
                        (name, sentry.look_out(is_acting, deadline).await.ok().flatten())
                    })
                });
            let found = join_all(looks).await;
            let found = found.into_iter().filter_map(|(name, who)| Some((name.clone(), who?)));
            let found: BTreeMap<ServerName, String> = found.collect();
            // One of ours may have been in the middle of taking it.
            let rival = found.iter().find(|(name, _)| before.contains(*name));
            let rival = rival.map(|(name, who)| format!("{who}, fails over by a lock on {name}"));
            self.live.saw_rival(cluster, MhaLock::Failover, rival);
            before = found.into_keys().collect();
            let is_other = |group: &Arc<GroupState>| {
                let agreed = group.clusters.get(cluster);
                agreed.is_none_or(|agreed| agreed.attempt.is_some() != is_acting)
            };
            // The attempt that opens or ends is what this is about.
            if let Ok(Err(_)) = tokio::time::timeout(VIP, state.wait_for(is_other)).await {
                return;
            }
        }
    }

    /// A look-out that is made once there is a group to do it for.
    fn sentry<'s>(
        &self,
        sentry: &'s mut Option<Sentry>,
        place: &Place,
        lock: MhaLock,
    ) -> Option<&'s mut Sentry> {
        if sentry.is_none()
            && let Some(group) = self.node.status().group
        {
            *sentry = self.mysql.sentry(place, lock, &group.to_string()).ok();
        }
        sentry.as_mut()
    }

    /// Who answers at the cluster's addresses?
    async fn vips(&self, state: &watch::Receiver<Arc<GroupState>>, cluster: &ClusterName) {
        loop {
            tokio::time::sleep(VIP).await;
            let group = state.borrow().clone();
            let Some(agreed) = group.clusters.get(cluster) else { return };
            let Some(primary) = agreed.primary() else { continue };
            for vip in agreed.vips() {
                let Some(home) = place(agreed, primary) else { continue };
                let (began, policy) = (SystemClock.now(), &agreed.definition.policy);
                if let Some(who) = self.who_answers(&home, &vip.address, policy).await {
                    self.live.saw_vip(cluster, &vip.address, began, who);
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
            self.mysql.look(place, self.deadline(primary, policy, SystemClock.now())).await
        };
        let mut seen = look(&at).await;
        if seen.as_ref().is_err_and(|error| error.trouble == Trouble::Silent) {
            look(primary).await.ok()?;
            seen = look(&at).await;
        }
        match seen {
            Err(error) if matches!(error.trouble, Trouble::Answered | Trouble::Denied) => None,
            seen => Some(seen.map(|facts| facts.uuid).map_err(|error| error.to_string())),
        }
    }
}

/// An attempt is open that is no switchover: in that the servers are well, and its steps look
/// themselves, while clients wait.
fn is_failover(cluster: &ClusterState) -> bool {
    let cause = cluster.attempt.as_ref().map(|attempt| &attempt.opening.cause);
    cause.is_some_and(|cause| cause.switchover().is_none())
}

impl Job {
    fn cluster(&self) -> &ClusterName {
        match self {
            Job::Pings(cluster, ..)
            | Job::Looks(cluster, ..)
            | Job::Audits(cluster, ..)
            | Job::Vips(cluster, _)
            | Job::Rivals(cluster, ..)
            | Job::Claims(cluster, _)
            | Job::Failovers(cluster, _) => cluster,
        }
    }
}

/// The clusters that are not as they were; or all there are and were.
fn changed(before: &GroupState, now: &GroupState, is_all: bool) -> BTreeSet<ClusterName> {
    let is_same = |name: &ClusterName| {
        let both = before.clusters.get(name).zip(now.clusters.get(name));
        both.is_some_and(|(before, now)| before.is_same(now)) && !is_all
    };
    let names = before.clusters.keys().chain(now.clusters.keys());
    names.filter(|name| !is_same(name)).cloned().collect()
}

/// The tasks that a cluster asks for.
fn jobs(name: &ClusterName, cluster: &ClusterState) -> BTreeSet<Job> {
    let version = cluster.version;
    let mut out = BTreeSet::from([
        Job::Vips(name.clone(), version),
        Job::Claims(name.clone(), version),
        Job::Failovers(name.clone(), version),
    ]);
    out.extend(pinged(cluster).map(|server| Job::Pings(name.clone(), server, version)));
    out.extend(pinged(cluster).map(|server| Job::Rivals(name.clone(), server, version)));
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

fn target(
    state: &watch::Receiver<Arc<GroupState>>,
    cluster: &ClusterName,
    server: &ServerName,
) -> Option<(Place, Policy)> {
    let group = state.borrow().clone();
    let agreed = group.clusters.get(cluster)?;
    Some((place(agreed, server)?, agreed.definition.policy.clone()))
}
