//! Repairs of a replica that does not replicate as the cluster's definition says.

use crate::{
    decide::{
        case::Case,
        rules::{
            detection::verdict,
            failover::{order, stage},
            repair::rejoin,
            routing::vip_placement,
            server::{
                ackers, chain, errant,
                fitness::{self, Purpose, Unfit},
                harden, hold, member,
                next::{Awaited, Cause, Next},
                no_log_updates, readiness,
            },
        },
    },
    model::{
        Applier, Family, Hearing, Outcome, Receiver, ReplicaFacts, ServerFacts, ServerName,
        StepKind, advice::Goal,
    },
    state::{ClusterState, Member, Standing},
};

/// The longest wait of a quarantine for the audit that may find the errant transactions harmless.
const READING: crate::model::Micros = crate::model::Micros(3_000_000);

/// The repair for a member that does not replicate as configured. The cause may be a restart, which leaves its threads
/// stopped, an undone attempt, or a changed configuration. A paused cluster is not repaired.
pub(super) fn repair(
    case: Case<'_>,
    primary: &ServerName,
    (server, facts): (&ServerName, &ServerFacts),
) -> Next {
    let Case { cluster, seen, .. } = case;
    let Some(source) = chain::source(case, primary, (server, facts)) else {
        return Next::Wait(Awaited::Primary, Goal::Replicate);
    };
    let is_misconfigured = match &facts.replica {
        // An operator has pointed it at a source outside the cluster.
        None if !facts.conditions.outside_channels.is_empty() => is_half_linked(cluster, server),
        None => true,
        Some(replica) => {
            let is_behind_it = replica.follows(source);
            // A move within a chain does not start a thread that an error or an operator has stopped.
            let is_in_chain = is_behind_it
                || chain::relay_in_use(cluster, primary, (server, facts)).is_some()
                || cluster.definition.server(primary).is_some_and(|it| replica.follows(it));
            let is_torn = source.name == *primary
                && case.facts(primary).is_some_and(|it| facts.has_torn_relay_log(it));
            let is_lost = facts.has_lost_its_place() || is_torn;
            let is_broken = matches!(replica.applier, Applier::Broken { .. }) && !is_lost
                || replica
                    .receiver_error
                    .as_ref()
                    .is_some_and(|(code, _)| ReplicaFacts::is_fatal(*code));
            if is_behind_it && is_broken || is_in_chain && replica.applier.has_failed() && !is_lost
            {
                return Next::NeedsOperator(thread_error(case, primary, facts, replica));
            }
            let is_held = hold::of(cluster, seen, server).is_some();
            let is_off = replica.receiver == Receiver::Off;
            let is_stopped = is_off || replica.applier != Applier::On && !is_held;
            // More failed logins could lock the account.
            let has_given_up = (replica.has_given_up()
                || is_held && is_off && replica.receiver_error.is_some())
                && !replica.is_refused_with(ReplicaFacts::ACCESS_DENIED);
            let is_denied = readiness::has_stale_password(case, server);
            if is_stopped
                && !is_denied
                && is_in_chain
                && !has_given_up
                && !is_lost
                && !may_be_ours(cluster, server, facts)
            {
                return Next::NeedsOperator(Cause::ThreadsStopped);
            }
            let is_running = !is_stopped;
            // Without the plugin, a repair would stop the receiver and then fail.
            let flag = facts
                .semi_sync
                .as_ref()
                .filter(|it| it.has_replica)
                .map(|semi_sync| semi_sync.replica_enabled);
            let is_acker = is_acker(case, primary, server);
            let is_logged = cluster.primary_term().is_some_and(|r| r.ackers.contains(server));
            // No task makes it acknowledge before `cluster harden` has installed the plugins.
            let lacks_plugin = is_acker
                && case.facts(&source.name).is_some_and(|it| !facts.has_plugins_to_acknowledge(it));
            let has_right_flag = flag.is_none_or(|on| on == is_acker)
                && !ackers::is_flagged_in_vain(case.view, seen, (server, facts), is_acker);
            let is_flagged = !cluster.definition.mode.counts_acks()
                || is_logged == is_acker && (has_right_flag || lacks_plugin);
            let is_shut_out = ackers::is_shut_out(case, primary, (server, facts));
            // An interrupted change of the channel is finished, whatever became of its step. A step that an operator
            // requested stays on record with the reason for its failure.
            let repair = cluster.repairs.get(server);
            let is_asked = repair.is_some_and(|repair| harden::is_asked_for(&repair.goal));
            let is_half = is_half_linked(cluster, server) && !is_asked;
            !(is_behind_it && is_running && is_flagged)
                || is_shut_out
                || is_half
                || is_denied
                || facts.fails_at_alias()
                || !lacks_plugin && ackers::oversleeps(case, server, replica)
        }
    };
    if !is_misconfigured {
        connection(case, primary, (server, facts))
    } else if !cluster.definition.policy.rejoin {
        Next::NeedsOperator(Cause::ByHand)
    } else if cluster.pause.is_some() {
        Next::NeedsOperator(Cause::Paused)
    } else if verdict::is_in_doubt(case) {
        Next::Wait(Awaited::Primary, Goal::Replicate)
    } else {
        follow_or_quarantine(case, primary, (server, facts))
    }
}

fn thread_error(
    case: Case<'_>,
    primary: &ServerName,
    facts: &ServerFacts,
    link: &ReplicaFacts,
) -> Cause {
    let can_fetch_again = facts.family() == Family::Mysql
        && link.auto_position
        && case.facts(primary).is_some_and(|it| it.purged.is_subset(&facts.executed));
    if link.applier.is_cut_short() && can_fetch_again {
        Cause::RelayLog
    } else if link.applier.has_failed() {
        Cause::ApplierError
    } else if rejoin::has_missed_binlogs(case, facts) {
        Cause::NoRequest
    } else {
        Cause::ByHand
    }
}

/// A replica that is configured right may still not reach its source. Its receiver connects again by itself.
fn connection(
    case: Case<'_>,
    primary: &ServerName,
    (server, facts): (&ServerName, &ServerFacts),
) -> Next {
    let is_cut_off = facts.replica.as_ref().is_some_and(|it| {
        it.receiver == Receiver::Connecting
            && it.receiver_error.as_ref().is_none_or(|it| ackers::NETWORK.contains(&it.0))
    }) || matches!(case.seen.hearing.get(server), Some(Hearing::Silent { .. }));
    match (is_cut_off, case.facts(primary)) {
        (false, _) => Next::InService,
        (true, None) => Next::Wait(Awaited::Primary, Goal::Check),
        (true, Some(_)) => Next::NeedsOperator(Cause::CutOff),
    }
}

/// The next step for a drained server. It stops acknowledging if enough other ackers remain, and its reader addresses
/// move away. Other repairs wait until the drain ends.
pub(super) fn drain(
    case: Case<'_>,
    primary: &ServerName,
    (server, facts): (&ServerName, &ServerFacts),
) -> Option<StepKind> {
    let Case { cluster, seen, .. } = case;
    let source = cluster.definition.server(primary)?;
    let is_behind_it = facts.replica.as_ref().is_some_and(|replica| {
        // A restart may have taken acknowledged transactions from the relay log.
        let is_stopped = facts.has_receiver_stopped_on_request()
            && replica.applier != Applier::On
            && seen.vouched.contains(server);
        (replica.receiver == Receiver::On || is_stopped || is_half_linked(cluster, server))
            && replica.follows(source)
    });
    let acknowledges = cluster.definition.mode.counts_acks()
        && facts.semi_sync.as_ref().is_some_and(|it| it.replica_enabled);
    let is_logged =
        cluster.primary_term().is_some_and(|primary_term| primary_term.ackers.contains(server));
    let is_acker = is_acker(case, primary, server);
    let is_untouched = cluster.members.get(server).is_some_and(|it| it.aside.is_none());
    if is_untouched && is_behind_it && !is_acker && (acknowledges || is_logged) {
        return Some(stage::follow(cluster, seen, (server, primary), false));
    }
    vip_placement::reader_goal(case, server)
}

/// Whether the replication threads may be stopped because of a restart, an incomplete undo, or a step whose leader was
/// lost. Otherwise an operator stopped them.
fn may_be_ours(cluster: &ClusterState, server: &ServerName, facts: &ServerFacts) -> bool {
    let last = cluster.last_closed().and_then(|attempt| attempt.outcome.as_ref());
    let is_unfinished =
        matches!(last, Some(Outcome::Aborted { unfinished, .. }) if !unfinished.is_empty());
    // After RESET REPLICA a link by position begins at the source's oldest binary log, and repeats it.
    let is_reset = |link: &ReplicaFacts| !link.auto_position && link.read_to.file.is_empty();
    let is_left_off_by_restart =
        !facts.conditions.were_threads_switched && !facts.replica.as_ref().is_some_and(is_reset);
    is_left_off_by_restart || is_unfinished || is_half_linked(cluster, server)
}

fn is_half_linked(cluster: &ClusterState, server: &ServerName) -> bool {
    cluster.members.get(server).is_some_and(|member| member.is_half_linked)
}

/// Whether this server should acknowledge the primary's commits: the configuration says so, or it is an acker now and
/// too few would remain without it.
fn is_acker(case: Case<'_>, primary: &ServerName, server: &ServerName) -> bool {
    let Case { cluster, .. } = case;
    let wanted = cluster.definition.ackers_of(primary);
    let is_needed = || {
        cluster.primary_term().is_some_and(|primary_term| {
            primary_term.ackers.contains(server)
                && ackers::staying(case) < ackers::needed(case, primary_term) as usize
        })
    };
    let is_in = fitness::of(case, server).once_rejoined().allows(Purpose::Acker);
    cluster.definition.mode.counts_acks() && (is_in && wanted.contains(server) || is_needed())
}

/// Repoints the server to its source, or quarantines it if it has errant transactions.
pub(super) fn follow_or_quarantine(
    case: Case<'_>,
    primary: &ServerName,
    (server, facts): (&ServerName, &ServerFacts),
) -> Next {
    let Case { seen, .. } = case;
    let Some(theirs) = case.facts(primary) else {
        return Next::Wait(Awaited::Primary, Goal::Replicate);
    };
    if theirs.has_no_gtids() != facts.has_no_gtids() {
        return Next::NeedsOperator(Cause::ByHand);
    }
    // A server that was restored from an older backup never gets its own later transactions back, because it skips
    // events with its own server id. An operator must rebuild it.
    let own = member::originated_on(case, facts, &theirs.executed);
    let may_acknowledge =
        !case.cluster.definition.mode.counts_acks() || is_acker(case, primary, server);
    if !(own.is_subset(&facts.received()) || facts.can_fetch_its_own() && may_acknowledge) {
        return Next::NeedsOperator(Cause::NoRequest);
    }
    let marks = fitness::of(case, server);
    if marks.has(Unfit::Emptied) {
        return Next::NeedsOperator(Cause::NoRequest);
    }
    if has_no_place(case, facts).is_some() {
        return Next::NeedsOperator(Cause::ByHand);
    }
    let is_behind_it = facts.replica.as_ref().is_some_and(|link| link.source_uuid == theirs.uuid);
    if !case.cluster.definition.policy.repoint && facts.goes_by_place() && !is_behind_it {
        return Next::NeedsOperator(Cause::ByHand);
    }
    let Some(source) = chain::source(case, primary, (server, facts)) else {
        return Next::Wait(Awaited::Primary, Goal::Replicate);
    };
    let allowed = errant::allowed_behind(case, server, &source.name);
    let errant = errant::lasting(case, theirs, (server, facts)).minus(&allowed);
    match errant.is_empty() {
        false
            if errant::is_harmless(case, (server, facts), &errant)
                || errant::is_of_needed_replica(case, (server, facts), &errant) =>
        {
            Next::Tolerate(errant)
        }
        false if awaits_reading(case, server) => Next::Wait(Awaited::Probe, Goal::Examine),
        false => Next::Quarantine(errant),
        true if marks.is_half_copied() => Next::NeedsOperator(Cause::NoRequest),
        true if rejoin::is_blank(case, server, facts) && !is_half_linked(case.cluster, server) => {
            Next::NeedsOperator(Cause::NoRequest)
        }
        true => {
            let is_acker = is_acker(case, primary, server);
            Next::Run(stage::follow(case.cluster, seen, (server, &source.name), is_acker))
        }
    }
}

/// Whether a member has just returned, and the audit that reads its errant transactions has not ended yet.
fn awaits_reading(case: Case<'_>, server: &ServerName) -> bool {
    let Case { view, cluster, seen } = case;
    let read = seen.audits.get(server).and_then(|it| it.data.as_ref());
    member::is_member(cluster, server)
        && seen.contacts.get(server).zip(read).is_some_and(|(contact, (at, _))| {
            *at < contact.since && view.now.since(contact.since) < READING
        })
}

/// Why a server cannot be repointed to the primary; `None`: it can. Either it lacks part of a former primary's binlog,
/// or the matching position in the current primary's binlog is unknown.
pub fn has_no_place(case: Case<'_>, facts: &ServerFacts) -> Option<String> {
    let Case { cluster, .. } = case;
    if !facts.goes_by_place() {
        return no_log_updates::is_stranded(case, facts).or_else(|| of_backup(cluster, facts));
    }
    let primary = cluster.primary().filter(|_| cluster.attempt.is_none())?;
    let theirs = case.facts(primary).filter(|theirs| theirs.goes_by_place())?;
    if is_chained(case, facts, theirs) {
        return Some(format!(
            "it replicates from a replica of {primary}, and its position in the binary log of \
             {primary} is unknown, so it is not repointed. To repoint it to {primary}, pause \
             writes until both replicas have caught up"
        ));
    }
    let is_behind = facts.replica.as_ref().is_some_and(|link| link.source_uuid == theirs.uuid);
    let is_told = is_behind
        || facts.executed.place_in(&theirs.uuid).is_some()
        || can_read_on(case, facts, theirs);
    (!is_told && member::errant(theirs, facts).is_empty()).then(|| {
        format!(
            "it has the binary log of a former primary up to {}, and no server can supply the \
             transactions that it lacks from {primary}; rebuild it from a backup of {primary}, \
             and make it a replica of {primary} at the backup's binlog position",
            facts.executed
        )
    })
}

/// The managers cannot tell whether a person has set `gtid_slave_pos` after a restore, so they leave the first start to that person.
fn of_backup(cluster: &ClusterState, facts: &ServerFacts) -> Option<String> {
    let is_restored = |it: &Member| it.has_new_history && it.uuid.as_ref() == Some(&facts.uuid);
    let is_due = facts.conditions.looks_restored
        && facts.replica.is_none()
        && cluster.members.values().any(is_restored);
    is_due.then(|| {
        "it has started from a backup, whose gtid_slave_pos is stale; set that variable to the position in the backup's \
         file *_binlog_info, and start replication from the primary"
            .into()
    })
}

/// Whether the replica can continue to read from its source. That source is a former primary which still runs with the
/// same binlog, and the replica has not reached the position at which the current primary took over.
fn can_read_on(case: Case<'_>, facts: &ServerFacts, theirs: &ServerFacts) -> bool {
    let Case { seen, .. } = case;
    facts.replica.as_ref().is_some_and(|link| {
        let is_reached =
            |name| case.facts(name).is_some_and(|source| source.uuid == link.source_uuid);
        let mapping = theirs.executed.place_in(&link.source_uuid);
        mapping.is_some_and(|mapping| mapping.is_beyond(&link.applied_to))
            && seen.observations.keys().any(is_reached)
            && order::readable(case.cluster, seen).contains(&link.source_uuid)
    })
}

/// Without GTIDs: whether the server replicates from a former primary that is now a clean replica, and has read past
/// the position at which the new primary took over. The later transactions in that binlog are the new primary's, so
/// they are not errant.
fn is_chained(case: Case<'_>, facts: &ServerFacts, theirs: &ServerFacts) -> bool {
    facts.replica.as_ref().filter(|_| facts.goes_by_place()).is_some_and(|link| {
        let mapping = theirs.executed.place_in(&link.source_uuid);
        let is_past = mapping.is_some_and(|mapping| link.applied_to.is_beyond(&mapping));
        let is_clean = |(name, member): (&ServerName, &Member)| {
            let source = case.facts(name).filter(|it| it.uuid == link.source_uuid);
            let source = source.filter(|it| it.read_only && member.standing == Standing::Member);
            let above = source.and_then(|it| it.replica.as_ref());
            above.is_some_and(|above| above.source_uuid == theirs.uuid)
        };
        is_past && case.cluster.members.iter().any(is_clean)
    })
}
