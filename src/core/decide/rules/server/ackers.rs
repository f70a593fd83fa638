//! Who acknowledges the primary's commits, since when somebody does not, and what follows from it:
//! the number that commits wait for, a dead acker locked out and let in again, sessions woken that
//! wait in vain (docs/internals/quorum-requirements.md).
//!
//! The order keeps the agreed set never smaller, and the agreed number never larger, than the real
//! one, whoever dies in between:
//!
//! ```text
//!   add an acker        log (the step begins) -> enable, or unlock its account
//!   remove an acker     disable, read back    -> log (the step ends)
//!   remove a dead one   lock its account, end its connections, commit a marker -> log
//!   more acks           set, commit a marker  -> log
//!   fewer acks          log                   -> set
//! ```

use std::collections::{BTreeMap, BTreeSet};

use super::{
    fitness::{self, Purpose},
    member, witness,
};
use crate::{
    decide::{
        case::Case,
        rules::detection::verdict,
        view::{ClusterView, View},
    },
    model::{
        Actor, DeadAckerPolicy, GtidSet, Hearing, LastAckerPolicy, Micros, Mono, Observation,
        PrimaryTerm, Receiver, ReplicaFacts, SemiSync, ServerFacts, ServerName, StepKind,
        StepOutcome, WitnessFaultKind,
    },
};

/// Sessions that wait for so long while nothing is committed wait in vain.
const STUCK: Micros = Micros(3_000_000);

/// An acker that receives and was not seen to acknowledge for so long will not do so by itself: one
/// that has just connected is about to.
const IDLE: Micros = Micros(3_000_000);

/// Errors of a receiver whose source does not answer.
/// **Source:** MySQL manual, "Client Error Message Reference".
pub(crate) const NETWORK: [u32; 5] = [2002, 2003, 2005, 2006, 2013];

/// The error of a receiver whose source has no free connection.
const TOO_MANY_CONNECTIONS: u32 = 1040;

/// What one manager saw of the ackers of one primary.
#[derive(Clone, Debug, Default)]
pub struct Attendance {
    primary: Option<ServerName>,
    /// Since when each acker was not seen to acknowledge.
    absent: BTreeMap<ServerName, Mono>,
    /// Since when sessions wait on the primary and this is all that it has executed.
    stuck: Option<(Mono, GtidSet)>,
    /// The last read position and the received transactions of each acker.
    positions: BTreeMap<ServerName, (crate::model::LogPoint, GtidSet)>,
    /// When an acker was last seen to advance within one transaction.
    receiving_at: Option<Mono>,
}

impl Attendance {
    /// Takes a look into account. `primary_term` is the one in force; `here` the address of its primary.
    pub fn record(&mut self, primary_term: &PrimaryTerm, here: (&str, u16), look: &Observation) {
        self.turn_to(primary_term);
        let facts = look.seen.as_ref().ok();
        if look.server == primary_term.primary {
            let waits = |facts: &&ServerFacts| {
                facts.is_writable() && facts.semi_sync.as_ref().is_some_and(|s| s.waiting > 0)
            };
            self.stuck = facts.filter(waits).map(|facts| match self.stuck.take() {
                Some((since, executed)) if executed == facts.executed => (since, executed),
                Some(_) | None => (look.at, facts.executed.clone()),
            });
            return;
        }
        let acker = facts.filter(|facts| facts.acknowledges_to(here));
        if let Some(link) = acker.and_then(|it| it.replica.as_ref()) {
            self.note_position(&look.server, (&link.read_to, &link.retrieved), look.at);
        }
        self.note(primary_term, &look.server, acker.is_some(), look.at);
    }

    /// Notes how far a replica or a witness has read, while sessions wait. Within a large transaction only its position moves.
    pub(crate) fn note_position(
        &mut self,
        name: &ServerName,
        (position, received): (&crate::model::LogPoint, &GtidSet),
        at: Mono,
    ) {
        if self.stuck.is_none() {
            self.positions.clear();
            return;
        }
        let before = self.positions.insert(name.clone(), (position.clone(), received.clone()));
        if before.is_some_and(|(earlier, had)| earlier != *position && had == *received) {
            self.receiving_at = Some(at);
        }
    }

    /// Notes whether a replica or a witness acknowledged at that time.
    pub(crate) fn note(
        &mut self,
        primary_term: &PrimaryTerm,
        name: &ServerName,
        acknowledges: bool,
        at: Mono,
    ) {
        self.turn_to(primary_term);
        match acknowledges {
            true => _ = self.absent.remove(name),
            false => _ = self.absent.entry(name.clone()).or_insert(at),
        }
    }

    fn turn_to(&mut self, primary_term: &PrimaryTerm) {
        if self.primary.as_ref() != Some(&primary_term.primary) {
            *self = Self { primary: Some(primary_term.primary.clone()), ..Self::default() };
        }
    }

    /// Since when each server was not seen to acknowledge; missing: it does, or nobody looked.
    pub fn absent(&self) -> BTreeMap<ServerName, Mono> {
        self.absent.clone()
    }

    /// Since when sessions wait on the primary while nothing is committed, and no acker advances within a transaction.
    pub fn stuck(&self) -> Option<Mono> {
        self.stuck.as_ref().map(|(since, _)| self.receiving_at.map_or(*since, |at| at.max(*since)))
    }
}

/// Whether that server or witness acknowledges the primary's commits, by a fresh look.
pub fn acknowledges(case: Case<'_>, server: &ServerName) -> bool {
    let Case { cluster, .. } = case;
    let here = cluster.primary().and_then(|primary| cluster.definition.server(primary));
    here.map(|here| (&*here.host, here.port)).is_some_and(|here| {
        case.facts(server).is_some_and(|facts| facts.acknowledges_to(here))
            || witness::copy(case, server).is_some_and(|copy| copy.acknowledges_to(here))
    })
}

/// How many agreed ackers acknowledge now.
pub fn present(case: Case<'_>) -> usize {
    let ackers = case.cluster.primary_term().map(|primary_term| &primary_term.ackers);
    ackers.into_iter().flatten().filter(|name| acknowledges(case, name)).count()
}

/// Whether enough other ackers acknowledge for a commit. A paired witness is of no use alone.
pub(crate) fn are_enough_without(case: Case<'_>, lost: &BTreeSet<ServerName>) -> bool {
    let Some(primary_term) = case.cluster.primary_term() else { return false };
    let others = || primary_term.ackers.difference(lost).filter(|it| acknowledges(case, it));
    let paired = others().filter(|it| witness::is_paired(case.cluster, it)).count();
    others().count() - usize::from(paired == 1) >= needed(case, primary_term) as usize
}

/// How many of the present ackers are configured as ackers and not drained.
pub(crate) fn staying(case: Case<'_>) -> usize {
    staying_ones(case).count()
}

/// Their names.
pub(crate) fn staying_ones(case: Case<'_>) -> impl Iterator<Item = &ServerName> {
    let Case { cluster, .. } = case;
    let stays = move |name: &&ServerName| {
        let is_wanted = cluster.definition.server(name).is_some_and(|server| server.acker)
            && fitness::of(case, name).once_rejoined().allows(Purpose::Acker);
        (is_wanted || cluster.definition.witness(name).is_some()) && acknowledges(case, name)
    };
    cluster.primary_term().into_iter().flat_map(|primary_term| &primary_term.ackers).filter(stays)
}

/// How many acknowledgements a commit waits for, now or after the primary's unfinished repair task.
pub(crate) fn needed(case: Case<'_>, primary_term: &PrimaryTerm) -> u32 {
    let task = case.cluster.repairs.get(&primary_term.primary);
    let task = task.filter(|step| !matches!(step.outcome(), Some(StepOutcome::Failed { .. })));
    match task.map(|step| &step.goal) {
        Some(StepKind::Arm { acks, .. }) => primary_term.acks.max(*acks),
        Some(_) | None => primary_term.acks,
    }
}

/// Whether fewer servers acknowledge than a commit waits for. An acker that this manager does not reach may be
/// merely busy: it counts as long as the primary has enough semi-sync clients and its commits go on.
pub fn are_too_few(case: Case<'_>) -> bool {
    let Some(primary_term) = case.cluster.primary_term() else { return false };
    let facts = |name: &ServerName| case.facts(name);
    let semi_sync = facts(&primary_term.primary).and_then(|facts| facts.semi_sync.as_ref());
    let commits = semi_sync.is_some_and(|it| it.clients >= primary_term.acks) && !is_stuck(case);
    let is_unknown = |name: &&ServerName| {
        facts(name).is_none() && case.seen.witness(name, case.view.now).is_none()
    };
    let unknown = primary_term.ackers.iter().filter(|_| commits).filter(is_unknown).count();
    present(case) + unknown < primary_term.acks as usize
}

/// Whether the ackers' own answers show that too few of them are left for a commit.
pub(crate) fn are_seen_missing(case: Case<'_>) -> bool {
    let Case { view, cluster, seen } = case;
    let is_missing = |name: &ServerName| {
        let has_answered = case.facts(name).is_some() || seen.witness(name, view.now).is_some();
        has_answered && seen.absent.get(name).is_some_and(|since| view.now.since(*since) >= IDLE)
    };
    cluster.primary_term().is_some_and(|it| it.acks > 0 && it.ack_quorum().needs_one_of(is_missing))
}

/// Whether commits have hung for so long that the managers' own transaction has not released them either.
pub(crate) fn resist_waking(case: Case<'_>) -> bool {
    const PATIENCE: Micros = Micros(30_000_000);
    let Case { view, cluster, seen } = case;
    let task = cluster.primary().and_then(|it| cluster.repairs.get(it));
    let is_heard =
        |name: &ServerName| !matches!(seen.hearing.get(name), Some(Hearing::Silent { .. }));
    seen.stuck.is_some_and(|since| view.now.since(since) >= PATIENCE)
        && task.is_some_and(|it| it.goal == StepKind::Wake && !it.runs.is_empty())
        && cluster.primary_term().is_some_and(|it| it.ackers.iter().all(is_heard))
}

/// Whether so many ackers have asked the primary in vain for so long that fewer are left than a commit
/// waits for. One that was stopped by hand, or that is turned away, does not count: it would not follow
/// another primary either.
pub fn are_cut_off(case: Case<'_>, span: Micros) -> bool {
    let cut_off = cut_off(case, span);
    let primary_term = case.cluster.primary_term().filter(|primary_term| primary_term.acks > 0);
    primary_term.is_some_and(|it| it.ack_quorum().needs_one_of(|name| cut_off.contains(name)))
}

/// The ackers that have asked the primary in vain for so long.
pub(crate) fn cut_off(case: Case<'_>, span: Micros) -> Vec<ServerName> {
    let Case { seen, .. } = case;
    let absent = |name: &ServerName| {
        let since = seen.absent.get(name);
        since.map_or(Micros(0), |since| case.view.now.since(*since))
    };
    let in_vain = |name: &ServerName| match seen.hearing.get(name)? {
        Hearing::Silent { age } => Some(*age),
        Hearing::Disconnected => Some(absent(name)),
        Hearing::NotListening | Hearing::Hears { .. } | Hearing::Unknown => None,
    };
    let is_cut_off = |name: &&ServerName| {
        let replica = case.facts(name).and_then(|facts| facts.replica.as_ref());
        let error = replica.and_then(|replica| replica.receiver_error.as_ref());
        let is_turned_away =
            error.is_some_and(|(code, _)| !NETWORK.contains(code) && *code != TOO_MANY_CONNECTIONS);
        let has_lost_primary =
            witness::copy(case, name).is_some_and(|it| it.has_fault(WitnessFaultKind::Network));
        !is_turned_away && in_vain(name).is_some_and(|waited| waited >= span)
            || has_lost_primary && absent(name) >= span
    };
    let ackers = case.cluster.primary_term().into_iter().flat_map(|it| &it.ackers);
    ackers.filter(is_cut_off).cloned().collect()
}

/// Whether the other ackers are too few for a commit. A quarantine ends only for ackers that stay away.
pub(crate) fn is_indispensable(case: Case<'_>, server: &ServerName) -> bool {
    let Case { view, cluster, seen } = case;
    let is_member = member::is_member(cluster, server);
    let is_there = |name: &&ServerName| match is_member {
        true => acknowledges(case, name),
        false => seen.absent.get(*name).is_none_or(|since| view.now.since(*since) < IDLE),
    };
    cluster.primary_term().is_some_and(|primary_term| {
        let others = primary_term.ackers.iter().filter(|name| *name != server);
        cluster.definition.ackers_of(&primary_term.primary).contains(server)
            && others.filter(is_there).count() < primary_term.acks as usize
    })
}

/// Whether an acker's receiver pauses for seconds before its next try to connect, as by default, although the primary takes
/// writes or needs it. More failed logins could lock the account, so a denied acker counts only while commits wait for it.
pub(crate) fn oversleeps(case: Case<'_>, server: &ServerName, link: &ReplicaFacts) -> bool {
    let Some(primary_term) = case.cluster.primary_term().filter(|it| it.ackers.contains(server))
    else {
        return false;
    };
    let is_needed = || link.receiver_error.is_some() && are_too_few(case);
    let is_missed = || {
        case.seen.absent.get(server).is_some_and(|since| case.view.now.since(*since) >= IDLE)
            && case.facts(&primary_term.primary).is_some_and(ServerFacts::is_writable)
            && !link.is_refused_with(ReplicaFacts::ACCESS_DENIED)
    };
    link.receiver == Receiver::Connecting
        && link.options.connect_retry_s > 1
        && (is_needed() || is_missed())
}

/// Whether commits wait for ackers that the primary refuses for lack of connections.
fn are_crowded_out(case: Case<'_>) -> bool {
    let is_refused = |name: &ServerName| {
        let link = case.facts(name).and_then(|it| it.replica.as_ref());
        link.is_some_and(|it| it.is_refused_with(TOO_MANY_CONNECTIONS))
            || witness::copy(case, name).is_some_and(|it| it.has_fault(WitnessFaultKind::Crowded))
    };
    case.cluster
        .primary_term()
        .is_some_and(|primary_term| primary_term.ackers.iter().any(is_refused))
        && case.seen.stuck.is_some()
        && (are_too_few(case) || has_lost_acks(case))
}

/// Whether commits have waited for longer than an acknowledgement usually takes.
pub(crate) fn is_stuck(case: Case<'_>) -> bool {
    case.seen.stuck.is_some_and(|since| case.view.now.since(since) >= STUCK)
}

/// Whether sessions wait for acknowledgements that will not come, although enough servers give
/// some: a receiver was restarted between receiving and acknowledging.
pub fn has_lost_acks(case: Case<'_>) -> bool {
    let acks = case.cluster.primary_term().map_or(0, |primary_term| primary_term.acks);
    is_stuck(case) && acks > 0 && present(case) >= acks as usize
}

/// Whether commits wait for ackers whose links are silent. Their receivers count as connected until `replica_net_timeout` ends.
pub(crate) fn are_silent(case: Case<'_>) -> bool {
    has_lost_acks(case) && are_cut_off(case, Micros(0))
}

/// What the primary, which takes writes, needs for its ackers' sake.
pub fn goal(case: Case<'_>, facts: &ServerFacts) -> Option<StepKind> {
    let Case { cluster, .. } = case;
    // While both repairs are due they take turns, so that neither can starve the other.
    let was_tried = cluster
        .primary()
        .and_then(|it| cluster.repairs.get(it))
        .is_some_and(|it| it.goal == StepKind::MakeRoom && it.has_failed());
    if are_crowded_out(case) && (!was_tried || !has_lost_acks(case)) {
        return Some(StepKind::MakeRoom);
    }
    if has_lost_acks(case) {
        return Some(StepKind::Wake);
    }
    if cluster.pause.is_some() || verdict::is_in_doubt(case) {
        return None;
    }
    let primary_term = cluster.primary_term()?;
    let back = let_in(case, &primary_term.primary, facts);
    back.or_else(|| arm(case, facts)).or_else(|| lock_out(case, facts))
}

/// The number of acknowledgements that is to be agreed on and set.
fn arm(case: Case<'_>, facts: &ServerFacts) -> Option<StepKind> {
    let Case { cluster, .. } = case;
    // Commits must stop waiting for witnesses before these leave a cluster that has another mode now.
    let is_quorum = cluster.definition.mode.counts_acks();
    let primary_term =
        cluster.primary_term().filter(|_| is_quorum || !cluster.witnesses.is_empty())?;
    let acks = if is_quorum { wanted(case) } else { 0 };
    let lowers = cluster.definition.policy.last_acker == LastAckerPolicy::Lower || !is_quorum;
    // No number is on record until the witnesses of an adopted cluster are admitted.
    let patience = Micros::from(cluster.definition.policy.last_acker_ms);
    let may_be_switched_off = primary_term.acks > 0
        || !witness::are_awaited(cluster)
        || case.seen.stuck.is_some_and(|since| case.view.now.since(since) >= patience);
    let is_more = |it: &SemiSync| match acks {
        0 => it.source_enabled && lowers && may_be_switched_off,
        1.. => it.acks > acks,
    };
    // Set and not agreed on: a lowering that was lost with its leader, a restart, or somebody's hand.
    let is_unfinished = acks == primary_term.acks
        && facts.semi_sync.as_ref().is_some_and(is_more)
        && !(acks == 1 && witness::beside::is_counted(case));
    let blocks_logins = acks > 0
        && facts.semi_sync.as_ref().is_some_and(|it| !it.source_enabled)
        && super::variables::writing_login(case, &primary_term.primary).is_some();
    let ready = if acks > 1 { witness::beside::ready(case) } else { Default::default() };
    let is_possible = present(case) + ready.len() >= acks as usize && !blocks_logins;
    ((acks != primary_term.acks || is_unfinished) && is_possible).then(|| StepKind::Arm {
        acks,
        ackers: &primary_term.ackers | &ready,
        by: Actor::Group,
    })
}

/// As defined; where the policy says so, no more than have acknowledged lately.
pub fn wanted(case: Case<'_>) -> u32 {
    let Case { cluster, .. } = case;
    let defined = cluster.definition.acks;
    let Some(primary_term) = cluster.primary_term() else { return defined };
    let ready = witness::beside::ready(case).len();
    let is_early = witness::are_awaited_with(cluster, ready);
    let defined = if is_early { defined.min(primary_term.acks) } else { defined };
    let policy = &cluster.definition.policy;
    // An acker that is about to leave keeps the present number possible, but no higher one.
    let here = present(case).min(staying(case).max(primary_term.acks as usize)) + ready;
    let here = u32::try_from(here).unwrap_or(u32::MAX);
    match policy.last_acker {
        // A number that cannot be had now would only make writes hang.
        LastAckerPolicy::Wait | LastAckerPolicy::Failover if here < defined => {
            defined.min(primary_term.acks)
        }
        LastAckerPolicy::Wait | LastAckerPolicy::Failover => defined,
        LastAckerPolicy::Lower if here >= primary_term.acks => defined.min(here),
        LastAckerPolicy::Lower => {
            let patience = Micros::from(policy.last_acker_ms);
            let is_gone = |name: &&ServerName| {
                case.seen
                    .absent
                    .get(*name)
                    .is_some_and(|since| case.view.now.since(*since) >= patience)
            };
            let gone = primary_term.ackers.iter().filter(is_gone).count();
            let left = u32::try_from(primary_term.ackers.len() - gone).unwrap_or(u32::MAX);
            if left < primary_term.acks {
                here.max(left).min(defined)
            } else {
                primary_term.acks.min(defined)
            }
        }
    }
}

/// Whether a lock on this acker's account would also hit the managers or another replica. A replica may log in with
/// another account than its configured one.
pub(crate) fn shares_account(case: Case<'_>, acker: &ServerName) -> bool {
    let definition = &case.cluster.definition;
    let Some(account) = case.cluster.account_of(acker) else { return false };
    let others = definition.servers.iter().filter(|it| it.name != *acker);
    let mut links = others.filter_map(|it| case.facts(&it.name)?.replica.as_ref());
    definition.is_for_managers(account)
        || !definition.sharing_account(acker).is_empty()
        || links.any(|it| it.account == *account)
}

/// An acker that was dead for long: as long as others are enough, it is taken out of the set.
fn lock_out(case: Case<'_>, facts: &ServerFacts) -> Option<StepKind> {
    let Case { cluster, seen, .. } = case;
    let primary_term = cluster.primary_term()?;
    let policy = &cluster.definition.policy;
    let inbound = facts.inbound.as_ref()?;
    if policy.dead_acker == DeadAckerPolicy::Wait || primary_term.acks == 0 {
        return None;
    }
    let others = present(case);
    let is_dead = |name: &&ServerName| {
        let patience = Micros::from(policy.dead_acker_ms);
        let account = cluster.account_of(name);
        // Not reached by us, it may be well: then the primary sends it the binary log.
        let is_served = account.is_some_and(|account| inbound.dumps.contains(account));
        let is_reached = case.facts(name).is_some();
        // It is being put behind the primary right now.
        let repair = cluster.repairs.get(*name).map(|step| &step.id);
        let is_attended = repair.is_some_and(|step| seen.running.contains_key(step));
        !is_attended
            && seen.absent.get(*name).is_some_and(|since| case.view.now.since(*since) >= patience)
            && (is_reached || !is_served)
            && !asks(case, &primary_term.primary, name)
            // A witness that answers would be let in again at once.
            && seen.witness(name, case.view.now).is_none()
            && !shares_account(case, name)
    };
    let server = primary_term.ackers.iter().find(is_dead)?;
    let is_enough = others >= primary_term.acks as usize
        && primary_term.ackers.len() > primary_term.acks as usize;
    let account = cluster.account_of(server)?.clone();
    is_enough.then(|| StepKind::LockOut { server: server.clone(), account })
}

/// Whether a server replicates from that one, or tries to: it is not dead, although it may not
/// acknowledge yet.
fn asks(case: Case<'_>, at: &ServerName, name: &ServerName) -> bool {
    let replica = case.facts(name).and_then(|facts| facts.replica.as_ref());
    let source = replica.filter(|replica| replica.receiver != Receiver::Off);
    let source = source.map(|replica| (replica.source_host.as_str(), replica.source_port));
    let here = case.cluster.definition.server(at).map(|here| (here.host.as_str(), here.port));
    source.is_some() && source == here
}

/// A server that was locked out on this one, by us: on the primary it is let in when it asks for
/// it and has nothing that the primary lacks, elsewhere at once, so that it may follow if that
/// server is promoted.
pub fn let_in(case: Case<'_>, at: &ServerName, facts: &ServerFacts) -> Option<StepKind> {
    let Case { cluster, .. } = case;
    let is_primary = cluster.primary() == Some(at);
    let may = |name: &&ServerName| {
        let theirs = case.facts(name);
        let is_clean = theirs.is_some_and(|theirs| {
            let is_itself = member::known_uuid(cluster, name) == Some(&theirs.uuid);
            // One that is to acknowledge no more is told so first: it would, unrecorded.
            let acknowledges = theirs.semi_sync.as_ref().is_some_and(|it| it.replica_enabled);
            let is_acker = cluster.definition.ackers_of(at).contains(*name);
            is_itself && (is_acker || !acknowledges) && member::errant(facts, theirs).is_empty()
        });
        is_clean && asks(case, at, name) || witness::is_back(case, name)
    };
    let server = cluster.locks.get(at)?.iter().find(|name| !is_primary || may(name))?;
    let account = cluster.account_of(server)?.clone();
    Some(StepKind::LetIn { server: server.clone(), account })
}

/// Flagged otherwise while its receiver ran, it goes on acknowledging, or goes on without: the flag
/// counts from the next connection on.
pub fn is_flagged_in_vain(
    view: &View,
    seen: &ClusterView,
    (server, facts): (&ServerName, &ServerFacts),
    is_acker: bool,
) -> bool {
    let receives = facts.replica.as_ref().is_some_and(|replica| replica.receiver == Receiver::On);
    let Some(semi_sync) = facts.semi_sync.as_ref().filter(|_| receives) else { return false };
    match (is_acker, semi_sync.replica_active) {
        (true, true) | (false, false) => false,
        (false, true) => true,
        (true, false) => {
            let since = seen.absent.get(server);
            since.is_some_and(|since| view.now.since(*since) >= IDLE)
        }
    }
}

/// Locked out by us, it asks the primary in vain: it is not let in with what the primary lacks.
pub fn is_shut_out(
    case: Case<'_>,
    primary: &ServerName,
    (server, facts): (&ServerName, &ServerFacts),
) -> bool {
    let is_locked = case.cluster.locks.get(primary).is_some_and(|locked| locked.contains(server));
    let theirs = case.facts(primary);
    is_locked && theirs.is_some_and(|theirs| !member::errant(theirs, facts).is_empty())
}

/// Outside `quorum` mode: whether the user's own semi-sync would make commits hang without this replica.
pub(crate) fn is_needed_by_own_semi_sync(case: Case<'_>, server: &ServerName) -> bool {
    let semi_sync = case.cluster.primary().and_then(|it| case.facts(it)?.semi_sync.as_ref());
    !case.cluster.definition.mode.counts_acks()
        && acknowledges(case, server)
        && semi_sync.is_some_and(|it| {
            it.source_enabled
                && it.wait_no_replica
                && it.timeout_ms >= SemiSync::LONG_MS
                && it.clients <= it.acks
        })
}

/// The number of acknowledgements that commits wait for, by the record or by the primary's own settings.
pub(crate) fn waited_for(case: Case<'_>, primary: &ServerFacts) -> usize {
    let real = primary.semi_sync.as_ref().filter(|it| it.source_enabled).map_or(0, |it| it.acks);
    case.cluster.primary_term().map_or(0, |primary_term| needed(case, primary_term)).max(real)
        as usize
}

/// Whether this witness would acknowledge alone if it were admitted now.
pub(crate) fn would_acknowledge_alone(case: Case<'_>, name: &ServerName) -> bool {
    let is_raised = witness::beside::set_acks(case) > 1
        && case.cluster.primary_term().is_some_and(|it| needed(case, it) > 1);
    !is_raised && witness::beside::postponed(case).any(|it| it == *name)
}
