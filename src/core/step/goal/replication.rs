//! Goals that stop a receiver, repoint a replica, or detach it from its source.

use std::collections::BTreeMap;

use super::{
    channel::{applying, has_last_writes, is_level},
    next::{Next, Run},
    writes::harmless,
};
use crate::{
    decide::{StepOrder, rules::member},
    model::{
        Applier, Family, LinkOptions, Receiver, ReplicaFacts, ServerFacts, ServerName, StepKind,
    },
    ports::{Place, SqlAction},
    step::place,
};

/// Of a closed primary what it has is all there will be, and that comes in first.
///
/// MariaDB throws a relay log away when replication is started after both threads had stopped: its
/// applier runs before its receiver is stopped. And there a killed start of a receiver may take effect
/// late, but not after another stop (SAFETY section 7): one is always made.
pub(super) fn stop_receiver(order: &StepOrder, facts: &ServerFacts, run: &Run) -> Next {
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

/// Of a server that follows by file and position nobody knows what it has received until that is applied:
/// then it is what it has executed, and the candidates can be compared.
fn told(facts: &ServerFacts) -> Next {
    // MySQL 5.6 lists a transaction as retrieved from its first event on, so it may have only half of the last one.
    let is_vague = |link: &ReplicaFacts| {
        facts.has_one_channel()
            && link.delay_seconds == 0
            && !link.applier.has_failed()
            && !link.is_applied(&facts.executed)
    };
    match facts.replica.as_ref().filter(|replica| replica.is_untold || is_vague(replica)) {
        Some(replica) => applying(replica),
        None => Next::Met,
    }
}

/// Judged by looks of this very step, the source's after the server's own: what was planned on rests
/// on older ones, and a server made harmless meanwhile has committed what waited in it (SAFETY
/// invariant 11).
pub(super) fn follow(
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
    let mut errant = member::errant(theirs, facts).minus(&order.leeway.errant);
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
        (Receiver::Off, Some((code, text)), _)
            if ReplicaFacts::is_fatal(*code) && is_error_current =>
        {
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
        // It may sleep for a minute before its next try, as by default.
        (Receiver::Connecting, _, _)
            if !run.has_started && !order.is_chore && replica.options.connect_retry_s > 1 =>
        {
            Next::Act(SqlAction::StopReceiver)
        }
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

/// Whether a person has stopped the applier of a replica that an attempt is about to repoint, for
/// instance for a dump. The applier then stays stopped, and the receiver fetches its relay log again.
pub fn is_applier_held(order: &StepOrder, facts: &ServerFacts) -> bool {
    let StepKind::Follow { source, .. } = &order.record.goal else { return false };
    let source = order.others.get(source).map(|place| (&*place.server.host, place.server.port));
    let is_held = |link: &ReplicaFacts| {
        let is_repointed = source == Some((&*link.source_host, link.source_port));
        link.applier == Applier::Off && link.auto_position && !is_repointed
    };
    !order.leeway.starts_applier
        && !order.is_chore
        && !order.revoked.contains(&order.place.server.name)
        && facts.changes_links()
        && facts.conditions.were_threads_switched
        && facts.replica.as_ref().is_some_and(is_held)
}

/// Towards having `source` as source; `None`: it has. What was received is applied before the source is
/// changed, because that throws unapplied events away. Not while the applier runs, on servers that let it
/// run: a replica that is hours behind follows its new source (`options`) at once, as that has all it would
/// lose if its applier broke just then. A donor may have less.
/// **Source:** MySQL manual, "CHANGE REPLICATION SOURCE TO Statement".
pub(super) fn aim(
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

pub(super) fn detach(facts: &ServerFacts, run: &Run) -> Next {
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

/// Points a server back at the primary if the undone attempt has pointed it at a donor. A broken applier keeps its
/// relay log, for a person to look at.
fn leave_donor(order: &StepOrder, facts: &ServerFacts, run: &Run) -> Option<Next> {
    let donor = order.others.get(order.leeway.donor.as_ref()?)?;
    let link = facts
        .replica
        .as_ref()
        .filter(|link| link.follows(&donor.server) && !link.applier.has_failed())?;
    aim(order, facts, order.primary.as_ref()?, Some(&link.options), run)
}

/// Only from the primary in force: one that reads from a server which is revoked for good is left as it is until it
/// is repointed.
pub(super) fn resume(order: &StepOrder, facts: &ServerFacts, run: &Run) -> Next {
    if let Some(next) = unrescue(facts, run).or_else(|| leave_donor(order, facts, run)) {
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

/// What a rescue that failed or was given up may have left.
pub(super) fn unrescue(facts: &ServerFacts, run: &Run) -> Option<Next> {
    if facts.goes_by_place() {
        return place::fold(facts, run);
    }
    facts.rescue.as_ref().map(|_| Next::Act(SqlAction::DropRescued))
}
