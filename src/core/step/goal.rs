//! The next act towards a step's goal, from what the server says now. Pure.
//!
//! Steps are goals (SAFETY invariant 10): the same look that ends a step tells whether it had to
//! be begun. A step repeated by a new leader finds where the old one stopped by looking.

mod setup;

use std::collections::{BTreeMap, BTreeSet};

use setup::{harden, let_in, lock_out, make_account, relink, take_duties};

use super::place;
use crate::{
    decide::{LastWrites, StepOrder, upkeep},
    model::{
        Applier, Family, GtidSet, LinkOptions, Micros, Receiver, ReplicaFacts, Rescue, ServerFacts,
        ServerName, StepKind, StepOutcome,
    },
    ports::{Place, SqlAction},
};

/// What to do after a look.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Next {
    /// The goal is met.
    Met,
    /// Act, then look again.
    Act(SqlAction),
    /// Bring what is to be rescued from the host of a dead server, or of a witness, have it applied, then
    /// look again.
    Carry(Box<Rescue>),
    /// The server is on its way; look again.
    Wait,
    /// It is as good as there; look again, but not for long: nothing that moves on it means that it
    /// is still on its way.
    Settle,
    /// The goal cannot be met by acting here.
    Impossible(String),
}

/// Servers that must be looked at, too, before this goal can be judged.
pub fn witnesses(order: &StepOrder) -> Vec<ServerName> {
    match &order.record.goal {
        StepKind::Level { source } => vec![source.clone()],
        StepKind::CatchUp { donor, .. } => vec![donor.clone()],
        StepKind::CloseForWrites { candidate, ackers, .. } => {
            let here = &order.place.server.name;
            let others = ackers.iter().filter(|name| *name != candidate && *name != here);
            others.chain([candidate]).cloned().collect()
        }
        StepKind::OpenForWrites { ackers, recruits, acks }
        | StepKind::MakeReady { ackers, recruits, acks } => {
            // The old primary of a switchover is busy turning clients away. It has not been stopped, so
            // only its acknowledgements matter, if they are needed.
            let others: BTreeSet<_> = ackers.difference(&order.revoked).cloned().collect();
            let is_enough = others.len() >= *acks as usize;
            let ackers = if is_enough { &others } else { ackers };
            ackers.union(recruits).cloned().collect()
        }
        StepKind::Follow { source, .. } => {
            let primary = order.primary.iter().filter(|primary| *primary != source);
            primary.chain([source]).cloned().collect()
        }
        StepKind::Arm { ackers, .. } | StepKind::MakeAccount { ackers, .. } => {
            ackers.iter().cloned().collect()
        }
        StepKind::Relink { ackers, .. } => {
            ackers.iter().filter(|name| **name != order.place.server.name).cloned().collect()
        }
        StepKind::CutClients
        | StepKind::Reopen { .. }
        | StepKind::StopReceiver
        | StepKind::Fence { .. }
        | StepKind::Apply { .. }
        | StepKind::ReadLog
        | StepKind::Rescue { .. }
        | StepKind::Detach
        | StepKind::TakeVip { .. }
        | StepKind::DropVips { .. }
        | StepKind::ResumeReceiver
        | StepKind::Wake
        | StepKind::TakeDuties { .. }
        | StepKind::MakeReadOnly
        | StepKind::Examine { .. }
        | StepKind::SaveExtra { .. }
        | StepKind::Rebuild { .. }
        | StepKind::StartServer
        | StepKind::Unfence
        | StepKind::LockOut { .. }
        | StepKind::LetIn { .. }
        | StepKind::Harden { .. }
        | StepKind::Hook { .. } => Vec::new(),
    }
}

/// Whether the witnesses must be looked at after the server itself: what it has and its source lacks
/// in a later look is errant; and who acknowledges to it must do so now, however long it took to
/// answer. Nobody waits for these.
pub fn are_witnesses_later(goal: &StepKind) -> bool {
    matches!(
        goal,
        StepKind::Follow { .. }
            | StepKind::Arm { .. }
            | StepKind::Relink { .. }
            | StepKind::MakeAccount { .. }
    )
}

/// Whether the first look may be taken before the step's beginning is agreed on. Right after a former
/// holder of the lock has been ended a primary may seem to be closed that is not.
pub fn may_be_seen_early(goal: &StepKind) -> bool {
    !matches!(goal, StepKind::CloseForWrites { .. } | StepKind::Examine { .. })
}

/// Whether clients wait for this step after the point of no return. Each of its acts counts as progress, so
/// that a distant server is not taken for a stuck one.
pub fn is_of_promotion(order: &StepOrder) -> bool {
    let is_promoted = matches!(
        order.record.goal,
        StepKind::Detach | StepKind::MakeReady { .. } | StepKind::OpenForWrites { .. }
    );
    let follows = matches!(&order.record.goal, StepKind::Follow { source, .. } if !order.revoked.contains(source) && order.primary.as_ref() == Some(source));
    !order.is_chore && order.record.runs.is_empty() && (is_promoted || follows)
}

/// How far a run of a step has come.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Run {
    /// What was done so far.
    pub acts: usize,
    /// The last of these.
    pub last: Option<SqlAction>,
    /// Since then, or since it began.
    pub waited: Micros,
    /// What the closed primary has executed, and for how long that has been known, if
    /// [`StepOrder::last_writes`] are waited for.
    pub closed_with: Option<(GtidSet, Micros)>,
    /// What this run has brought last to be executed, by GTID.
    pub brought: Option<GtidSet>,
    /// [`is_applier_held`], by the first look of this run.
    pub is_applier_held: bool,
    /// This run has started the receiver. Until then, the receiver's last error may be about another source.
    pub has_started: bool,
}

/// Whether a person has stopped the applier of a replica that an attempt is about to repoint, for
/// instance for a dump. The applier then stays stopped, and the receiver fetches its relay log again.
pub fn is_applier_held(order: &StepOrder, facts: &ServerFacts) -> bool {
    let StepKind::Follow { source, .. } = &order.record.goal else { return false };
    let source = order.others.get(source).map(|place| (&*place.server.host, place.server.port));
    let is_held = |link: &ReplicaFacts| {
        let is_repointed = source == Some((&*link.source_host, link.source_port));
        link.applier == Applier::Off && link.auto_position && !is_repointed
    };
    !order.is_chore
        && !order.revoked.contains(&order.place.server.name)
        && facts.changes_links()
        && facts.conditions.were_threads_switched
        && facts.replica.as_ref().is_some_and(is_held)
}

/// The next act. `seen` holds the witnesses that answered.
pub fn next(
    order: &StepOrder,
    facts: &ServerFacts,
    seen: &BTreeMap<ServerName, ServerFacts>,
    run: &Run,
) -> Next {
    let acts = run.acts;
    let by_place = facts.goes_by_place();
    match &order.record.goal {
        StepKind::StopReceiver if order.was_replaced && harmless(facts).is_some() => {
            harmless(facts).map_or(Next::Wait, Next::Act)
        }
        StepKind::StopReceiver if by_place => place::stop_receiver(order, facts, run),
        StepKind::Rescue { rescue } if by_place => place::rescue(facts, rescue, run),
        StepKind::CatchUp { donor, target } if by_place => {
            match place::catch_up(facts, donor, target, run) {
                // Only the donor tells where its relay logs are.
                Next::Carry(_) if !seen.contains_key(donor) => Next::Wait,
                next => next,
            }
        }
        StepKind::Level { source } => level(facts, seen.get(source)),
        StepKind::CloseForWrites { candidate, ackers, acks } => {
            close_for_writes(order, facts, seen, (candidate, ackers, *acks), run)
        }
        StepKind::CutClients => cut_clients(facts, acts),
        StepKind::Reopen { acks } => reopen(facts, *acks),
        StepKind::StopReceiver => stop_receiver(order, facts, run),
        StepKind::CatchUp { donor, target } => {
            catch_up(order, facts, (donor, seen.get(donor)), target, run)
        }
        StepKind::Apply { target } => apply(facts, target),
        StepKind::Rescue { rescue: wanted } => rescue(facts, wanted, run),
        StepKind::Detach => detach(facts, run),
        StepKind::Follow { source, acker, options } => {
            follow(order, facts, seen, (source, *acker, options), run)
        }
        StepKind::MakeReady { acks, ackers, recruits } => {
            make_ready(order, facts, seen, (*acks, ackers, recruits))
        }
        StepKind::OpenForWrites { acks, ackers, recruits } => {
            match make_ready(order, facts, seen, (*acks, ackers, recruits)) {
                Next::Met => open_for_writes(order, facts),
                next => next,
            }
        }
        StepKind::ResumeReceiver => resume(order, facts, run),
        StepKind::Wake => wake(order, facts, acts),
        StepKind::TakeDuties { duties } => take_duties(facts, duties, acts),
        StepKind::MakeReadOnly => harmless(facts).map_or(Next::Met, Next::Act),
        StepKind::Arm { acks, ackers, by: _ } => arm(order, facts, seen, (*acks, ackers), acts),
        StepKind::LockOut { account, .. } => lock_out(order, facts, account, acts),
        StepKind::LetIn { account, .. } => let_in(facts, account),
        StepKind::Harden { settings, .. } => harden(facts, settings),
        StepKind::Relink { account, heartbeat_ms, acks, ackers, by: _ } => {
            relink(order, facts, seen, (account.as_deref(), heartbeat_ms.0), (*acks, ackers))
        }
        StepKind::MakeAccount { account, acks, ackers, by: _ } => {
            let is_enough = connected(order, seen, ackers) >= *acks as usize;
            make_account(facts, account, is_enough, acts)
        }
        StepKind::Fence { .. }
        | StepKind::TakeVip { .. }
        | StepKind::DropVips { .. }
        | StepKind::SaveExtra { .. }
        | StepKind::StartServer
        | StepKind::Unfence => Next::Impossible("it acts on the host, not on the server".into()),
        StepKind::Examine { .. } | StepKind::ReadLog => Next::Impossible("it only looks".into()),
        StepKind::Rebuild { donor, extra } => rebuild(order, facts, donor, extra),
        StepKind::Hook { .. } => Next::Impossible("it is a script's, not the server's".into()),
    }
}

/// What comes right after an act that was carried out, without another look, as clients wait for it.
pub fn then(order: &StepOrder, facts: &ServerFacts, done: &SqlAction) -> Option<SqlAction> {
    let opens =
        matches!(order.record.goal, StepKind::OpenForWrites { .. } | StepKind::Reopen { .. });
    let is_armed = matches!(done, SqlAction::SetSemiSyncSource { on: true, .. });
    let is_shut = facts.read_only || facts.super_read_only;
    (opens && is_armed && is_shut).then_some(SqlAction::SetWritable)
}

/// The primary goes on writing, and its look is the later one: a difference that is applied within
/// milliseconds is as level as it gets.
const LEVEL: u64 = 200;

/// What is applied or received in the time that ending writes takes in any case; and what is put up
/// with where that does not come about for `PICKY`. From then on it is twice as much every `LAXER`, up
/// to 32 times: clients wait for as long as that takes to be applied, a second at worst, where the
/// deadline would find a candidate under heavy load that never came near.
const NEAR: u64 = 8;
const NEAR_ENOUGH: u64 = 100;
const PICKY: Micros = Micros(700_000);
const LAXER: Micros = Micros(500_000);

/// How long statements under way may hold up the end of writes: whoever wants to write waits behind
/// them.
const DRAIN: Micros = Micros(100_000);

fn level(facts: &ServerFacts, theirs: Option<&ServerFacts>) -> Next {
    match &facts.replica {
        Some(replica) if replica.receiver != Receiver::Off && replica.applier == Applier::On => {}
        Some(_) | None => return Next::Impossible("it does not replicate".into()),
    }
    let lacks = theirs.map(|theirs| theirs.executed.minus(&facts.executed).about());
    match lacks.is_some_and(|lacks| lacks <= LEVEL) {
        true => Next::Met,
        false => Next::Wait,
    }
}

/// Whether a primary that is being closed takes no more writes after so many acts of this run, so that what
/// it has executed is final. With `super_read_only` on it is. Servers without that are locked, and the lock
/// ends with its session: whoever comes next takes it anew.
pub fn has_ended_writes(facts: &ServerFacts, acts: usize) -> bool {
    facts.super_read_only && (facts.has_super_read_only() || acts > 0)
}

fn close_for_writes(
    order: &StepOrder,
    facts: &ServerFacts,
    seen: &BTreeMap<ServerName, ServerFacts>,
    (candidate, ackers, acks): (&ServerName, &BTreeSet<ServerName>, u32),
    run: &Run,
) -> Next {
    let here = &order.place.server.name;
    let lacks = |of: &GtidSet| facts.executed.minus(of).about();
    if !has_ended_writes(facts, run.acts) {
        // Whoever acknowledges next has to catch up before it can: that is done while writes go on.
        let near = match run.waited.0.checked_sub(PICKY.0) {
            None => NEAR,
            Some(more) => NEAR_ENOUGH << (more / LAXER.0).min(5),
        };
        let is_near = |it: &ServerFacts| lacks(&it.received()) <= near;
        let others = ackers.iter().filter(|name| *name != here && *name != candidate);
        let ready = others.clone().filter(|name| seen.get(*name).is_some_and(is_near)).count();
        let is_level = seen.get(candidate).is_some_and(|it| lacks(&it.executed) <= near);
        return match is_level && ready >= (acks as usize).min(others.count()) {
            true => Next::Act(SqlAction::CloseForWrites { drain: DRAIN }),
            false => Next::Wait,
        };
    }
    let is_level = seen.get(candidate).is_some_and(|it| facts.executed.is_subset(&it.executed));
    let holds = |name: &&ServerName| {
        let has = |it: &ServerFacts| facts.executed.is_subset(&it.received());
        *name == here || seen.get(*name).is_some_and(has)
    };
    match is_level && ackers.iter().filter(holds).count() >= acks as usize {
        true => Next::Met,
        false => Next::Wait,
    }
}

/// How long a receiver may go on waiting for the last writes of a primary that is closed: one that lags
/// far behind is not needed for them, but must not read on. The candidate's waits as long as it takes.
const LAST_WRITES: Micros = Micros(2_000_000);

/// That ends the replicas' connections, too [ran]: they are of no use any more by then.
fn cut_clients(facts: &ServerFacts, acts: usize) -> Next {
    // Where nothing keeps them out, they are cut once.
    let is_done = if facts.has_offline_mode() { facts.offline } else { acts > 0 };
    match (facts.super_read_only, is_done) {
        (false, _) => Next::Impossible("it takes writes".into()),
        (true, true) => Next::Met,
        (true, false) => Next::Act(SqlAction::CutClients),
    }
}

/// Nobody is waited for: an acker that is missing is a matter of the policies for that.
fn reopen(facts: &ServerFacts, acks: u32) -> Next {
    let semi_sync = facts.semi_sync.as_ref();
    if acks > 0 && !semi_sync.is_some_and(|it| it.is_armed(acks)) {
        return match semi_sync {
            Some(_) => Next::Act(SqlAction::SetSemiSyncSource { on: true, acks }),
            None => Next::Impossible("the semi-sync plugins are not there".into()),
        };
    }
    match (facts.read_only || facts.super_read_only, facts.offline) {
        (true, _) => Next::Act(SqlAction::SetWritable),
        (false, true) => Next::Act(SqlAction::SetOffline { on: false }),
        (false, false) => Next::Met,
    }
}

/// Of a closed primary what it has is all there will be, and that comes in first.
///
/// MariaDB throws a relay log away when replication is started after both threads had stopped: its
/// applier runs before its receiver is stopped. And there a killed start of a receiver may take effect
/// late, but not after another stop (SAFETY section 7): one is always made.
fn stop_receiver(order: &StepOrder, facts: &ServerFacts, run: &Run) -> Next {
    let applier = facts.replica.as_ref().map(|replica| &replica.applier);
    match (facts.family(), facts.is_receiver_off(), applier) {
        (Family::MariaDb, false, Some(Applier::Off)) if run.acts == 0 => {
            return Next::Act(SqlAction::StartApplier);
        }
        (Family::MariaDb, true, Some(_)) if run.acts == 0 => {
            return Next::Act(SqlAction::StopReceiver);
        }
        (Family::Mysql | Family::MariaDb, true, _) => return told(facts),
        (Family::Mysql | Family::MariaDb, false, _) => {}
    }
    match has_last_writes(order, facts, run) {
        true => Next::Act(SqlAction::StopReceiver),
        false => Next::Wait,
    }
}

/// Whether it has the last writes of a primary that is being closed, or nobody waits for them.
pub(super) fn has_last_writes(order: &StepOrder, facts: &ServerFacts, run: &Run) -> bool {
    let is_in = |last: &LastWrites| {
        let mine = if last.executed { facts.executed.clone() } else { facts.received() };
        let is_vain = |since: Micros| !last.executed && since >= LAST_WRITES;
        let closed_with = run.closed_with.as_ref();
        closed_with.is_some_and(|(all, since)| all.is_subset(&mine) || is_vain(*since))
    };
    order.last_writes.as_ref().is_none_or(is_in)
}

/// Of a server that follows by file and position nobody knows what it has received until that is applied:
/// then it is what it has executed, and the candidates can be compared.
fn told(facts: &ServerFacts) -> Next {
    match facts.replica.as_ref().filter(|replica| replica.is_untold) {
        Some(replica) => applying(replica),
        None => Next::Met,
    }
}

/// A donor that replicates hands on what it has executed. What it will have executed only later, or leaves
/// out, is taken from its relay logs, as MHA does; if that failed once, a late one is waited for.
/// **Source:** MHA `apply_diff_relay_logs`.
fn catch_up(
    order: &StepOrder,
    facts: &ServerFacts,
    (donor, theirs): (&ServerName, Option<&ServerFacts>),
    target: &GtidSet,
    run: &Run,
) -> Next {
    let lacks = target.beyond(&facts.received());
    let has_failed = order.record.runs.iter().any(|run| {
        matches!(run.outcome, Some(StepOutcome::Failed { .. } | StepOutcome::Unknown { .. }))
    });
    let has_ssh = order.others.get(donor).is_some_and(|place| place.server.ssh.is_some());
    let filters = |facts: &ServerFacts| facts.replica.as_ref().map(|it| it.filters.clone());
    let omitted = theirs.and_then(filters).filter(|its| !its.is_empty());
    let omitted = omitted.filter(|its| filters(facts).as_ref() != Some(its));
    let unlogged = || theirs.and_then(ServerFacts::not_logging).map(str::to_owned);
    let omitted = omitted.or_else(unlogged).or_else(|| order.donor_filters.clone());
    let is_sooner =
        has_channels(facts) && !has_failed && theirs.is_some_and(|it| holds_back(it, &lacks));
    let is_refused = run.has_started && has_channels(facts) && is_refused_by(order, facts, donor);
    let is_only_way =
        theirs.is_some() && (omitted.is_some() || is_refused) && !facts.has_one_channel();
    let is_carried = facts.rescue.is_some() || has_ssh && (is_only_way || is_sooner);
    if !facts.is_receiver_off() && (lacks.is_empty() || is_carried) {
        return Next::Act(SqlAction::StopReceiver);
    }
    if !lacks.is_empty() && is_carried {
        let (from, pieces) = (donor.clone(), Vec::new());
        let wanted = Rescue { from, gtids: lacks, pieces, is_needed: true };
        return rescue(facts, &wanted, run);
    }
    if let Some(next) = unrescue(facts, run) {
        return next;
    }
    if lacks.is_empty() {
        return Next::Met;
    }
    // Nobody knows yet whether it leaves something out.
    if theirs.is_none() && order.others.contains_key(donor) {
        return Next::Wait;
    }
    if let Some(filters) = omitted {
        return Next::Impossible(format!(
            "{donor} alone has {lacks}, hands it on without what it leaves out ({filters}), and its relay \
             logs were not read"
        ));
    }
    match aim(order, facts, donor, None, run) {
        Some(next) => next,
        None => match facts.replica.as_ref().map(|replica| &replica.receiver) {
            Some(Receiver::On | Receiver::Connecting) => Next::Wait,
            Some(Receiver::Off) | None => Next::Act(SqlAction::StartReplica),
        },
    }
}

/// The server has tried to replicate from `donor`, and could not log in or was not sent the binary log.
fn is_refused_by(order: &StepOrder, facts: &ServerFacts, donor: &ServerName) -> bool {
    let donor = order.others.get(donor).map(|place| (&*place.server.host, place.server.port));
    facts.replica.as_ref().is_some_and(|link| {
        donor == Some((&*link.source_host, link.source_port))
            && link.receiver != Receiver::On
            && link.receiver_error.is_some()
    })
}

/// An applier that has said for so long that it has nothing to do has not just been started.
const IDLE: Micros = Micros(500_000);

/// Seconds that a donor may need before its relay logs are read instead.
const SOON: u64 = 2;

/// Whether a replica has received what is wanted, and it may take long until it has executed it.
fn holds_back(theirs: &ServerFacts, wanted: &GtidSet) -> bool {
    let is_late = |link: &ReplicaFacts| {
        link.delay_seconds > 0 || link.lag_seconds.is_none_or(|seconds| seconds >= SOON)
    };
    !wanted.is_subset(&theirs.executed)
        && wanted.is_subset(&theirs.received())
        && theirs.replica.as_ref().is_some_and(is_late)
}

/// Whether what is brought to a server can be executed beside its own relay log.
fn has_channels(facts: &ServerFacts) -> bool {
    facts.family() == Family::Mysql && facts.release() >= (5, 7)
}

/// Towards having `source` as source; `None`: it has. What was received is applied before the source is
/// changed, because that throws unapplied events away. Not while the applier runs, on servers that let it
/// run: a replica that is hours behind follows its new source (`options`) at once, as that has all it would
/// lose if its applier broke just then. A donor may have less.
/// **Source:** MySQL manual, "CHANGE REPLICATION SOURCE TO Statement".
fn aim(
    order: &StepOrder,
    facts: &ServerFacts,
    source: &ServerName,
    options: Option<&LinkOptions>,
    run: &Run,
) -> Option<Next> {
    let Some(place) = order.others.get(source) else {
        return Some(Next::Impossible(format!("server {source} is not defined")));
    };
    let address = (place.server.host.as_str(), place.server.port);
    let change = |options: Option<&LinkOptions>| {
        Next::Act(SqlAction::ChangeSource {
            host: place.server.host.clone(),
            port: place.server.port,
            account: order.place.server.replication_account.clone(),
            options: options.cloned(),
            at: None,
        })
    };
    let Some(replica) = &facts.replica else { return Some(change(options)) };
    if (replica.source_host.as_str(), replica.source_port) == address && replica.auto_position {
        return None;
    }
    if replica.receiver != Receiver::Off {
        return Some(Next::Act(SqlAction::StopReceiver));
    }
    // A backup lock forbids stopping the applier, so the applier is left running where that is possible.
    let may_run = options.is_some() && facts.changes_links() && replica.auto_position;
    if may_run && replica.applier == Applier::On {
        return Some(Next::Act(SqlAction::RepointReceiver {
            host: place.server.host.clone(),
            port: place.server.port,
            account: order.place.server.replication_account.clone(),
        }));
    }
    if !is_level(replica, facts, run) && !run.is_applier_held {
        return Some(applying(replica));
    }
    Some(match replica.applier {
        Applier::On => Next::Act(SqlAction::StopApplier),
        Applier::Off | Applier::Broken { .. } => change(None),
    })
}

/// Clients are cut and `read_only` stays on all the time. The server's own stop ends the run that
/// cloned; the next run finds the copy, which brings its donor's source along.
fn rebuild(order: &StepOrder, facts: &ServerFacts, donor: &ServerName, extra: &GtidSet) -> Next {
    if facts.executed.common(extra).is_empty() {
        return match (facts.super_read_only, facts.offline, &facts.replica) {
            (false, _, _) => Next::Act(SqlAction::SetReadOnly),
            (true, true, _) => Next::Act(SqlAction::SetOffline { on: false }),
            (true, false, Some(replica)) if is_stopped(replica) => {
                Next::Act(SqlAction::ForgetSource)
            }
            (true, false, Some(_)) => Next::Act(SqlAction::StopReplica),
            (true, false, None) => Next::Met,
        };
    }
    let Some(place) = order.others.get(donor) else {
        return Next::Impossible(format!("server {donor} is not defined"));
    };
    if !facts.read_only {
        return Next::Impossible("it takes writes".into());
    }
    if facts.replica_is_running() {
        return Next::Act(SqlAction::StopReplica);
    }
    match (facts.offline, facts.super_read_only) {
        (false, _) => Next::Act(SqlAction::SetOffline { on: true }),
        (true, true) => Next::Act(SqlAction::AllowRebuild),
        (true, false) => Next::Act(SqlAction::Clone {
            host: place.server.host.clone(),
            port: place.server.port,
            account: order.place.admin_account.clone(),
        }),
    }
}

fn is_stopped(replica: &ReplicaFacts) -> bool {
    replica.receiver == Receiver::Off && replica.applier != Applier::On
}

/// Waiting for the applier, or starting it.
fn applying(replica: &ReplicaFacts) -> Next {
    match &replica.applier {
        Applier::On => Next::Wait,
        Applier::Off => Next::Act(SqlAction::StartApplier),
        Applier::Broken { code, text } => {
            Next::Impossible(format!("{} {code}: {text}", Applier::STOPPED))
        }
    }
}

/// Only from the primary in force: one that reads from a server which is revoked for good, or from
/// a donor, is left as it is until it is repointed.
fn resume(order: &StepOrder, facts: &ServerFacts, run: &Run) -> Next {
    if let Some(next) = unrescue(facts, run) {
        return next;
    }
    let primary = order.primary.as_ref().and_then(|name| order.others.get(name));
    let is_of = |replica: &ReplicaFacts, place: &Place| {
        (&*place.server.host, place.server.port) == (&*replica.source_host, replica.source_port)
    };
    match (&facts.replica, primary) {
        (Some(replica), Some(place))
            if replica.receiver == Receiver::Off && is_of(replica, place) =>
        {
            if let Some(next) = go_on(order, facts, replica) {
                return next;
            }
            // A rescue stops the applier, too.
            Next::Act(match replica.applier {
                Applier::On => SqlAction::StartReceiver,
                Applier::Off | Applier::Broken { .. } => SqlAction::StartReplica,
            })
        }
        (Some(_) | None, Some(_) | None) => Next::Met,
    }
}

/// A server with one channel has executed there what its receiver never brought: that goes on behind it, or it
/// would be executed again; by GTID, if there are some.
fn go_on(order: &StepOrder, facts: &ServerFacts, replica: &ReplicaFacts) -> Option<Next> {
    let is_ahead = replica.applied_to.is_beyond(&replica.read_to);
    let is_by_place = facts.gtid_mode && !replica.auto_position;
    if !facts.has_one_channel() || !(is_ahead || is_by_place) {
        return None;
    }
    Some(Next::Act(match (&replica.applier, facts.gtid_mode) {
        (Applier::On, _) => SqlAction::StopApplier,
        (_, false) => SqlAction::SkipTo { to: replica.applied_to.clone() },
        (_, true) => SqlAction::ChangeSource {
            host: replica.source_host.clone(),
            port: replica.source_port,
            account: order.place.server.replication_account.clone(),
            options: None,
            at: None,
        },
    }))
}

fn apply(facts: &ServerFacts, target: &GtidSet) -> Next {
    if target.is_subset(&facts.executed) {
        return Next::Met;
    }
    match &facts.replica {
        Some(replica) => applying(replica),
        None => Next::Impossible(format!("it has no relay log to get {target} from")),
    }
}

/// On a channel of its own the server passes over what it has executed already, so that doing it
/// twice is harmless. A long log comes in parts, each on a new channel. Where a leader was lost while one is
/// applied, it goes on by itself; what was left of anything else is thrown away and done anew.
fn rescue(facts: &ServerFacts, wanted: &Rescue, run: &Run) -> Next {
    let is_there = wanted.gtids.is_subset(&facts.executed);
    if let Some(next) = on_its_channel(facts, run).filter(|_| !is_there) {
        return next;
    }
    if may_have_doubled(facts) {
        return Next::Impossible("its server was restarted while it executed what was rescued, and gtid_strict_mode is off: \
             the last transaction before that may have been executed twice".into());
    }
    // A restart has started it again, and nobody could tell whether the applier is through.
    if !is_there && !facts.is_receiver_off() {
        return Next::Act(SqlAction::StopReceiver);
    }
    let is_through = run.brought.as_ref().map(|part| part.is_subset(&facts.executed));
    match (&facts.rescue, is_there) {
        (None, true) => Next::Met,
        (Some(_), true) => Next::Act(SqlAction::DropRescued),
        (Some(_), false) if is_through == Some(true) => Next::Act(SqlAction::DropRescued),
        (Some(Applier::On), false) => Next::Wait,
        (Some(Applier::Off), false) if is_through == Some(false) => Next::Wait,
        (Some(Applier::Broken { code, text }), false) if run.acts > 0 => {
            Next::Impossible(format!("{} {code}: {text}", Applier::STOPPED))
        }
        (Some(Applier::Off | Applier::Broken { .. }), false) => Next::Act(SqlAction::DropRescued),
        (None, false) => match &facts.replica {
            // With half a transaction it would hold that one's number, and the whole one that is
            // brought would wait for it for ever.
            Some(replica) if replica.applier == Applier::On => {
                match replica.is_applied(&facts.executed) {
                    true => Next::Act(SqlAction::StopApplier),
                    false => Next::Wait,
                }
            }
            Some(_) | None => Next::Carry(Box::new(wanted.clone().beyond(&facts.executed))),
        },
    }
}

/// MariaDB commits its place in a log behind the transaction, and a server that was killed in between executes
/// that again. In strict mode it ends with an error then. We switch that on before a rescue, but a restart
/// forgets it.
fn may_have_doubled(facts: &ServerFacts) -> bool {
    let has_run = matches!(facts.rescue, Some(Applier::On | Applier::Broken { .. }));
    facts.family() == Family::MariaDb && !facts.gtid_mode && has_run
}

/// What was brought to a server with one channel is executed there; `None`: nothing was in this run, or all of
/// it is.
pub(super) fn on_its_channel(facts: &ServerFacts, run: &Run) -> Option<Next> {
    let is_brought = matches!(run.last, Some(SqlAction::ApplyRescued { .. }));
    let replica = facts.replica.as_ref().filter(|_| is_brought && facts.has_one_channel())?;
    match &replica.applier {
        // What comes behind the last transaction it does not execute.
        Applier::On if facts.goes_by_place() && !replica.is_untold && run.waited >= IDLE => None,
        Applier::On => Some(Next::Wait),
        Applier::Broken { code, text } => {
            Some(Next::Impossible(format!("{} {code}: {text}", Applier::STOPPED)))
        }
        Applier::Off => None,
    }
}

/// What a rescue that failed or was given up may have left.
fn unrescue(facts: &ServerFacts, run: &Run) -> Option<Next> {
    if facts.goes_by_place() {
        return place::fold(facts, run);
    }
    facts.rescue.as_ref().map(|_| Next::Act(SqlAction::DropRescued))
}

/// Every whole transaction in its relay log is executed. MySQL 5.6 counts half a one, too, and tells only
/// while its applier runs that nothing is left for that, as MariaDB does by file and position: it is stopped when
/// it is through.
fn is_level(replica: &ReplicaFacts, facts: &ServerFacts, run: &Run) -> bool {
    let is_vague = match facts.family() {
        Family::Mysql => facts.release() < (5, 7),
        Family::MariaDb => !replica.auto_position,
    };
    replica.is_applied(&facts.executed) || is_vague && run.last == Some(SqlAction::StopApplier)
}

fn detach(facts: &ServerFacts, run: &Run) -> Next {
    if let Some(next) = place::detach(facts, run).filter(|_| facts.goes_by_place()) {
        return next;
    }
    if let Some(next) = unrescue(facts, run) {
        return next;
    }
    let Some(replica) = &facts.replica else {
        let acknowledges = facts.semi_sync.as_ref().is_some_and(|s| s.replica_enabled);
        return match acknowledges {
            true => Next::Act(SqlAction::SetSemiSyncReplica { on: false }),
            false => Next::Met,
        };
    };
    // What a donor sent beyond the target is applied, too: forgetting the source throws it away.
    match (&replica.receiver, &replica.applier) {
        (Receiver::Off, Applier::On | Applier::Off) if !is_level(replica, facts, run) => {
            applying(replica)
        }
        (Receiver::Off, Applier::Off | Applier::Broken { .. }) => {
            Next::Act(SqlAction::ForgetSource)
        }
        (Receiver::Off, Applier::On) => Next::Act(SqlAction::StopApplier),
        (Receiver::On | Receiver::Connecting, _) => Next::Act(SqlAction::StopReplica),
    }
}

/// Judged by looks of this very step, the source's after the server's own: what was planned on rests
/// on older ones, and a server made harmless meanwhile has committed what waited in it (SAFETY
/// invariant 11).
fn follow(
    order: &StepOrder,
    facts: &ServerFacts,
    seen: &BTreeMap<ServerName, ServerFacts>,
    (source, acker, options): (&ServerName, bool, &LinkOptions),
    run: &Run,
) -> Next {
    if let Some(action) = harmless(facts) {
        return Next::Act(action);
    }
    if let Some(next) = unrescue(facts, run) {
        return next;
    }
    // Until its source answers nobody can tell whether it may follow.
    let Some(theirs) = seen.get(source) else { return Next::Wait };
    let mut errant = upkeep::errant(theirs, facts);
    // Behind the candidate of a switchover it may be ahead of it by what the primary writes.
    if let Some(primary) = order.primary.as_ref().filter(|primary| *primary != source)
        && !errant.is_empty()
    {
        let Some(primary) = seen.get(primary) else { return Next::Wait };
        // It may have written more since it was looked at; what others wrote before it has executed itself.
        errant = errant.minus(&errant.of_origins(&[&primary.uuid])).minus(&primary.executed);
        if errant.is_empty() {
            return match facts.is_receiver_off() {
                true => Next::Wait,
                false => Next::Act(SqlAction::StopReceiver),
            };
        }
    }
    if !errant.is_empty() {
        return Next::Impossible(format!("it has transactions that {source} lacks: {errant}"));
    }
    let withheld = theirs.withheld_from(facts);
    if !withheld.is_empty() {
        let refusal =
            || Next::Impossible(format!("it lacks {withheld}, which {source} has not logged"));
        return read_on(order, facts, run).unwrap_or_else(refusal);
    }
    // With a held applier the relay log is thrown away, so the primary in force must be able to send it again.
    let can_resend =
        order.primary.as_ref() == Some(source) && theirs.purged.is_subset(&facts.executed);
    let run = &Run { is_applier_held: run.is_applier_held && can_resend, ..run.clone() };
    let is_flagged = |facts: &ServerFacts| {
        facts.semi_sync.as_ref().is_none_or(|semi_sync| semi_sync.replica_enabled == acker)
    };
    let is_off = facts.is_receiver_off();
    // Whatever its relay log holds, the primary in force has. Nobody else need have it.
    if facts.has_lost_its_place() {
        return match order.primary.as_ref() == Some(source) {
            true => Next::Act(SqlAction::ForgetSource),
            false => Next::Impossible("it lost track of its relay log, which may be needed".into()),
        };
    }
    if !is_flagged(facts) && is_off {
        return Next::Act(SqlAction::SetSemiSyncReplica { on: acker });
    }
    let aimed = match facts.goes_by_place() {
        true => place::aim(order, facts, (source, theirs), options, run),
        false => aim(order, facts, source, Some(options), run),
    };
    if let Some(next) = aimed {
        return next;
    }
    if !is_flagged(facts) {
        return Next::Act(SqlAction::StopReceiver);
    }
    let Some(replica) = &facts.replica else { return Next::Wait };
    // A change of source leaves the receiver's last error in place.
    let is_untouched = run.acts == 0 && (order.is_chore || order.record.runs.is_empty());
    let is_error_current = run.has_started || is_untouched;
    match (&replica.receiver, &replica.receiver_error, &replica.applier) {
        (Receiver::Off, Some((code, text)), _) if is_fatal(*code) && is_error_current => {
            Next::Impossible(format!("its receiver stopped with error {code}: {text}"))
        }
        // Stopped by this very step, perhaps: it waited for the rest of a transaction, which comes now.
        (_, _, applier) if applier.is_cut_short() && run.last != Some(SqlAction::StartReplica) => {
            Next::Act(SqlAction::StartReplica)
        }
        (_, _, Applier::Broken { code, text }) => {
            Next::Impossible(format!("{} {code}: {text}", Applier::STOPPED))
        }
        (Receiver::Off, _, _) if run.is_applier_held => Next::Act(SqlAction::StartReceiver),
        (Receiver::Off, _, _) => Next::Act(SqlAction::StartReplica),
        (_, _, Applier::Off) if !run.is_applier_held => Next::Act(SqlAction::StartReplica),
        (Receiver::Connecting, _, Applier::On | Applier::Off) => Next::Wait,
        (Receiver::On, _, Applier::On | Applier::Off) => {
            let is_active = facts.semi_sync.as_ref().is_some_and(|s| s.replica_active);
            match (acker, is_active, run.acts) {
                (true, true, _) | (false, false, _) => Next::Met,
                // The flag was set while it ran: it counts from its next connection on.
                (false, true, _) | (true, false, 0) => Next::Act(SqlAction::StopReceiver),
                (true, false, _) => Next::Settle,
            }
        }
    }
}

/// Towards having more of its present source's log; `None`: no more will come. Only upkeep knows that this source is
/// fit to be read from.
fn read_on(order: &StepOrder, facts: &ServerFacts, run: &Run) -> Option<Next> {
    let replica = facts.replica.as_ref()?;
    let may_start = order.is_chore && run.last != Some(SqlAction::StartReplica);
    match (&replica.receiver, &replica.applier) {
        (_, Applier::On) if replica.is_untold => Some(Next::Wait),
        (Receiver::On | Receiver::Connecting, Applier::On) => order.is_chore.then_some(Next::Wait),
        (_, _) => may_start.then_some(Next::Act(SqlAction::StartReplica)),
    }
}

/// The source refused for good: it has purged what is needed, or this server has more than it.
/// **Source:** MySQL error reference, 1236 and 13114.
pub fn is_fatal(code: u32) -> bool {
    matches!(code, 1236 | 13114)
}

/// All that has to be so before it takes its first write.
fn make_ready(
    order: &StepOrder,
    facts: &ServerFacts,
    seen: &BTreeMap<ServerName, ServerFacts>,
    (acks, ackers, recruits): (u32, &BTreeSet<ServerName>, &BTreeSet<ServerName>),
) -> Next {
    if let Some(name) = recruits.iter().find(|name| reads_from_revoked(order, name, seen)) {
        return Next::Impossible(format!("{name} reads from a revoked server again"));
    }
    if facts.replica_is_running() {
        return Next::Impossible("it still receives from another server".into());
    }
    // A candidate that could not forget its source is opened once its relay log is applied.
    let is_applying =
        |link: &ReplicaFacts| link.applier == Applier::On && !link.is_applied(&facts.executed);
    if !order.is_handover && !order.is_chore && facts.replica.as_ref().is_some_and(is_applying) {
        return Next::Wait;
    }
    if connected(order, seen, ackers) < acks as usize {
        return match facts.offline && facts.super_read_only && !order.is_chore {
            // Its ackers cannot log in.
            true => Next::Act(SqlAction::SetOffline { on: false }),
            false => Next::Wait,
        };
    }
    match &facts.semi_sync {
        _ if acks == 0 => Next::Met,
        Some(semi_sync) if semi_sync.is_armed(acks) && semi_sync.acks == acks => Next::Met,
        Some(_) => Next::Act(SqlAction::SetSemiSyncSource { on: true, acks }),
        None => Next::Impossible("the semi-sync plugins are not there".into()),
    }
}

/// A promotion is done only when a transaction could commit.
fn open_for_writes(order: &StepOrder, facts: &ServerFacts) -> Next {
    match (facts.read_only || facts.super_read_only, facts.offline) {
        (true, _) => Next::Act(SqlAction::SetWritable),
        (false, true) => Next::Act(SqlAction::SetOffline { on: false }),
        (false, false) if facts.conditions.is_read_locked && !order.is_chore => Next::Impossible(
            "read_only is off, but a session holds the global read lock (FLUSH TABLES WITH READ LOCK) and \
             blocks every commit; end that session with KILL"
                .into(),
        ),
        (false, false) => Next::Met,
    }
}

/// How many of these servers acknowledge to this one, by their own word.
fn connected(
    order: &StepOrder,
    seen: &BTreeMap<ServerName, ServerFacts>,
    ackers: &BTreeSet<ServerName>,
) -> usize {
    let here = (order.place.server.host.as_str(), order.place.server.port);
    let facts = ackers.iter().filter_map(|name| seen.get(name));
    facts.filter(|facts| facts.acknowledges_to(here)).count()
}

fn reads_from_revoked(
    order: &StepOrder,
    name: &ServerName,
    seen: &BTreeMap<ServerName, ServerFacts>,
) -> bool {
    let Some(facts) = seen.get(name).filter(|facts| !facts.is_receiver_off()) else {
        return false;
    };
    let Some(replica) = &facts.replica else { return false };
    let revoked = order.revoked.iter().filter_map(|name| order.others.get(name));
    revoked.into_iter().any(|place| {
        (place.server.host.as_str(), place.server.port)
            == (replica.source_host.as_str(), replica.source_port)
    })
}

/// The marker's own commit is the proof: acknowledgements are of places in the binary log, so that
/// its own releases whoever waited before it. Who waits in a later look has come since.
fn wake(order: &StepOrder, facts: &ServerFacts, acts: usize) -> Next {
    match (facts.is_writable(), acts) {
        (true, 0) => Next::Act(SqlAction::WriteMarker { step: order.record.id }),
        (true, _) | (false, _) => Next::Met,
    }
}

/// The number is set, then a marker is committed under it: as acknowledgements are of places in the
/// binary log, so many servers then hold all that was acknowledged by fewer before (SAFETY section
/// 3). Only then is a higher number agreed on.
fn arm(
    order: &StepOrder,
    facts: &ServerFacts,
    seen: &BTreeMap<ServerName, ServerFacts>,
    (acks, ackers): (u32, &BTreeSet<ServerName>),
    acts: usize,
) -> Next {
    if !facts.is_writable() {
        return Next::Impossible("it takes no writes, so nothing of it waits".into());
    }
    let Some(semi_sync) = facts.semi_sync.as_ref().filter(|semi_sync| semi_sync.has_source) else {
        return Next::Impossible("the semi-sync source plugin is not there".into());
    };
    if acks == 0 {
        return match semi_sync.source_enabled {
            true => Next::Act(SqlAction::SetSemiSyncSource { on: false, acks }),
            false => Next::Met,
        };
    }
    let is_set = semi_sync.is_armed(acks) && semi_sync.acks == acks;
    match (acts, is_set) {
        // Writes go on meanwhile, and are no sign that anybody else is about to connect.
        (0, _) if connected(order, seen, ackers) < acks as usize => Next::Settle,
        (0, _) => Next::Act(SqlAction::SetSemiSyncSource { on: true, acks }),
        (1, true) => Next::Act(SqlAction::WriteMarker { step: order.record.id }),
        (_, true) => Next::Met,
        (_, false) => Next::Impossible("somebody else changes its semi-sync settings".into()),
    }
}

/// The next act that takes the power to acknowledge from a server that may have clients: they are
/// cut first, because whoever waits when semi-sync is switched off is answered OK (SAFETY section
/// 3, measured).
pub fn harmless(facts: &ServerFacts) -> Option<SqlAction> {
    let is_source = facts.semi_sync.as_ref().is_some_and(|semi_sync| semi_sync.source_enabled);
    if (is_source || !facts.read_only) && !facts.offline && facts.has_offline_mode() {
        return Some(SqlAction::SetOffline { on: true });
    }
    // Without that, those who are connected are cut as it is made read-only.
    if !facts.read_only && !facts.has_offline_mode() {
        return Some(SqlAction::SetReadOnly);
    }
    if is_source {
        return Some(SqlAction::SetSemiSyncSource { on: false, acks: 0 });
    }
    if !facts.super_read_only {
        return Some(SqlAction::SetReadOnly);
    }
    facts.offline.then_some(SqlAction::SetOffline { on: false })
}
