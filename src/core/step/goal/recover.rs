//! Goals that give a server the transactions it lacks: from a replica, or from a binary log.

use super::{
    channel::{applying, on_its_channel},
    next::{Next, Run},
    replication::{aim, set_position, skip_filtered, start_at_filtered, unrescue},
};
use crate::{
    decide::StepOrder,
    model::{
        Applier, Family, GtidSet, Receiver, ReplicaFacts, Rescue, ServerFacts, ServerName,
        StepOutcome,
    },
    ports::SqlAction,
};

/// Seconds that a donor may need before its relay logs are read instead.
const SOON: u64 = 2;

/// Gets `target` from the donor. Replication passes on the transactions that the donor has executed. Transactions that
/// the donor executes only later, or filters out, are read from its relay logs, as MHA does. If that has failed once,
/// the step waits for a lagging donor instead.
/// **Source:** MHA `apply_diff_relay_logs`.
pub(super) fn catch_up(
    order: &StepOrder,
    facts: &ServerFacts,
    (donor, theirs): (&ServerName, Option<&ServerFacts>),
    target: &GtidSet,
    run: &Run,
) -> Next {
    // MySQL 5.6 lists a transaction as retrieved before it is whole, so there only executed ones count.
    let lacks = match facts.has_one_channel() {
        true => target.beyond(&facts.executed),
        false => target.beyond(&facts.received()),
    };
    let has_failed = order.record.runs.iter().any(|run| {
        matches!(run.outcome, Some(StepOutcome::Failed { .. } | StepOutcome::Unknown { .. }))
    });
    let has_ssh = order.others.get(donor).is_some_and(|place| place.server.ssh.is_some());
    let filters = |facts: &ServerFacts| facts.replica.as_ref().map(|it| it.filters.clone());
    let omitted = theirs.and_then(filters).filter(|its| !its.is_empty());
    let omitted = omitted.filter(|its| filters(facts).as_ref() != Some(its));
    let unlogged = || theirs.and_then(ServerFacts::not_logging).map(str::to_owned);
    let omitted = omitted.or_else(unlogged).or_else(|| order.donor_filters.clone());
    if let Some(skip) = theirs
        .filter(|_| !lacks.is_empty() && omitted.is_none())
        .and_then(|it| skip_filtered(it, facts))
    {
        return Next::Act(skip);
    }
    // A delayed or stopped donor first sends the transactions that it has executed. Its relay logs then hold all the others.
    let is_delayed = |it: &ServerFacts| {
        it.replica.as_ref().is_some_and(|link| {
            link.delay_seconds > order.deadline.0 / 1_000_000 || link.applier == Applier::Off
        }) && lacks.common(&it.executed).is_empty()
    };
    let is_sooner = has_channels(facts)
        && (!has_failed || theirs.is_some_and(is_delayed))
        && theirs.is_some_and(|it| holds_back(it, &lacks));
    let is_refused = run.has_started && has_channels(facts) && is_refused_by(order, facts, donor);
    let is_errant = order.step_options.is_donor_errant;
    let is_only_way = theirs.is_some()
        && (omitted.is_some() || is_refused || is_errant)
        && !facts.has_one_channel();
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
    // Until the donor answers, its filters are unknown.
    if theirs.is_none() && order.others.contains_key(donor) {
        return Next::Wait;
    }
    if is_errant {
        return Next::Impossible(format!(
            "only {donor} has {lacks}, but it would also send its errant transactions, and its relay \
             logs were not read"
        ));
    }
    if let Some(filters) = omitted {
        return Next::Impossible(format!(
            "only {donor} has {lacks}, but it has filters ({filters}), and its relay logs were \
             not read"
        ));
    }
    if let Some(next) = set_position(facts, run) {
        return next;
    }
    let broken = facts.replica.as_ref().filter(|link| link.applier.has_failed());
    // With a failed applier, MariaDB discards its relay log at each stop of the receiver.
    let is_discarded = facts.family() == Family::MariaDb && run.has_started;
    if let Some(link) = broken.filter(|_| facts.has_one_channel() || is_discarded) {
        return applying(link);
    }
    match aim(order, facts, donor, None, run) {
        Some(next) => next,
        None => match facts.replica.as_ref().map(|replica| &replica.receiver) {
            Some(Receiver::On | Receiver::Connecting) => Next::Wait,
            Some(Receiver::Off) | None => Next::Act(
                theirs
                    .and_then(|it| start_at_filtered(it, facts, run))
                    .unwrap_or(SqlAction::StartReplica),
            ),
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

/// Whether a replica has received the wanted transactions, but may need a long time to execute them.
fn holds_back(theirs: &ServerFacts, wanted: &GtidSet) -> bool {
    let is_late = |link: &ReplicaFacts| {
        link.delay_seconds > 0 || link.lag_seconds.is_none_or(|seconds| seconds >= SOON)
    };
    !wanted.is_subset(&theirs.executed)
        && wanted.is_subset(&theirs.received())
        && theirs.replica.as_ref().is_some_and(is_late)
}

/// Whether the server can execute recovered transactions on a second channel, apart from its own relay log.
fn has_channels(facts: &ServerFacts) -> bool {
    facts.family() == Family::Mysql && facts.release() >= (5, 7)
}

pub(super) fn apply(facts: &ServerFacts, target: &GtidSet) -> Next {
    if target.is_subset(&facts.executed) {
        return Next::Met;
    }
    match &facts.replica {
        Some(replica) => applying(replica),
        None => Next::Impossible(format!("it has no relay log that contains {target}")),
    }
}

/// Executes recovered transactions on a separate channel. The server skips those that it has already executed, so a
/// repetition is harmless. A long binlog comes in parts, each on a new channel. A part that is being applied when the
/// leader is lost continues. Any other leftover channel is dropped, and its work is repeated.
pub(super) fn rescue(facts: &ServerFacts, wanted: &Rescue, run: &Run) -> Next {
    let is_there = wanted.gtids.is_subset(&facts.executed);
    if let Some(next) = on_its_channel(facts, run).filter(|_| !is_there) {
        return next;
    }
    if may_have_doubled(facts) {
        return Next::Impossible(
            "the server restarted while it applied recovered transactions, and gtid_strict_mode \
             is off: the last transaction before the restart may have been executed twice"
                .into(),
        );
    }
    // A restart has started the receiver again. While it runs, the step cannot tell whether the applier has finished.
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
            // Stop the applier first. With a partial transaction it would own that GTID, and the complete recovered
            // transaction would wait for it forever.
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

/// Whether a transaction may have been executed twice. MariaDB commits its log position after the transaction, so a
/// server that is killed in between executes the transaction again. With `gtid_strict_mode` that ends in an error.
/// Conclave enables the setting before a binlog recovery, but a restart resets it.
fn may_have_doubled(facts: &ServerFacts) -> bool {
    let has_run = matches!(facts.rescue, Some(Applier::On | Applier::Broken { .. }));
    facts.family() == Family::MariaDb && !facts.gtid_mode && has_run
}
