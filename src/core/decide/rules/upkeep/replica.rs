//! Repairs of a replica that does not replicate as the cluster's definition says.

use crate::{
    decide::{
        case::Case,
        rules::{ackers, errant, forgetful, harden, member, order, publish, stage},
    },
    model::{
        Applier, GtidSet, Mode, Outcome, Receiver, ReplicaFacts, ServerFacts, ServerName, StepKind,
    },
    state::{ClusterState, Member, Standing},
};

pub(super) enum Wanted {
    Step(StepKind),
    Quarantine(GtidSet),
}

/// A member that does not replicate as it should: after its restart, which leaves it without
/// threads, after an undone attempt, or because the definition changed. Pausing the cluster keeps
/// it as it is.
pub(super) fn repair(
    case: Case<'_>,
    primary: &ServerName,
    (server, facts): (&ServerName, &ServerFacts),
) -> Option<Wanted> {
    let Case { cluster, seen, .. } = case;
    let source = cluster.definition.source_for(server, primary)?;
    let is_misconfigured = match &facts.replica {
        // A person has pointed it elsewhere.
        None if !facts.conditions.outside_channels.is_empty() => is_half_linked(cluster, server),
        None => true,
        Some(replica) => {
            let is_behind_it = replica.follows(source);
            let is_lost = facts.has_lost_its_place();
            let is_broken = matches!(replica.applier, Applier::Broken { .. }) && !is_lost
                || replica
                    .receiver_error
                    .as_ref()
                    .is_some_and(|(code, _)| ReplicaFacts::is_fatal(*code));
            if is_behind_it && is_broken {
                return None; // a person must look
            }
            let is_stopped = replica.receiver == Receiver::Off || replica.applier != Applier::On;
            if is_stopped && is_behind_it && !is_lost && !may_be_ours(cluster, server, facts) {
                return None; // somebody stopped it on purpose
            }
            let is_running = !is_stopped;
            let flag = facts.semi_sync.as_ref().map(|semi_sync| semi_sync.replica_enabled);
            let is_acker = is_acker(case, primary, server);
            let is_logged = cluster.regime().is_some_and(|r| r.ackers.contains(server));
            let is_flagged = cluster.definition.mode != Mode::Quorum
                || flag.is_none_or(|on| on == is_acker)
                    && is_logged == is_acker
                    && !ackers::is_flagged_in_vain(case.view, seen, (server, facts), is_acker);
            let is_shut_out = ackers::is_shut_out(case, primary, (server, facts));
            // Whatever became of the step that was changing it, the change is finished. A person's own
            // step stays on record with why it failed.
            let chore = cluster.chores.get(server);
            let is_asked = chore.is_some_and(|chore| harden::is_asked_for(&chore.goal));
            let is_half = is_half_linked(cluster, server) && !is_asked;
            !(is_behind_it && is_running && is_flagged) || is_shut_out || is_half
        }
    };
    let may = cluster.definition.policy.rejoin && cluster.pause.is_none() && seen.doubt.is_none();
    match is_misconfigured && may {
        true => follow_or_quarantine(case, primary, (server, facts)),
        false => None,
    }
}

/// A server that its operator works on: it acknowledges no more, as long as the others are enough,
/// and readers are sent elsewhere. Whatever else it lacks waits until it is wanted back.
pub(super) fn drain(
    case: Case<'_>,
    primary: &ServerName,
    (server, facts): (&ServerName, &ServerFacts),
) -> Option<StepKind> {
    let Case { cluster, seen, .. } = case;
    let source = cluster.definition.source_for(server, primary)?;
    let is_behind_it = facts
        .replica
        .as_ref()
        .is_some_and(|replica| replica.receiver == Receiver::On && replica.follows(source));
    let acknowledges = facts.semi_sync.as_ref().is_some_and(|it| it.replica_enabled);
    let is_logged = cluster.regime().is_some_and(|regime| regime.ackers.contains(server));
    let is_acker = is_acker(case, primary, server);
    if is_behind_it && !is_acker && (acknowledges || is_logged) {
        return Some(stage::follow(cluster, seen, (server, primary), false));
    }
    publish::reader_goal(case, server)
}

/// Whether threads that are off may be off because of a restart, because of an attempt of ours that
/// could not put everything back, or because of a step whose leader was lost in the middle; otherwise a
/// person stopped them.
fn may_be_ours(cluster: &ClusterState, server: &ServerName, facts: &ServerFacts) -> bool {
    let last = cluster.last_closed().and_then(|attempt| attempt.outcome.as_ref());
    let is_unfinished =
        matches!(last, Some(Outcome::Aborted { unfinished, .. }) if !unfinished.is_empty());
    // After RESET REPLICA a link by position begins at the source's oldest binary log, and repeats it.
    let is_reset = |link: &ReplicaFacts| !link.auto_position && link.read_to.file.is_empty();
    let is_left_off_by_restart = facts.uptime_seconds < member::YOUNG_SECONDS
        && !facts.conditions.were_threads_switched
        && !facts.replica.as_ref().is_some_and(is_reset);
    is_left_off_by_restart || is_unfinished || is_half_linked(cluster, server)
}

fn is_half_linked(cluster: &ClusterState, server: &ServerName) -> bool {
    cluster.members.get(server).is_some_and(|member| member.is_half_linked)
}

/// Whether this server is to acknowledge the primary's commits: by the definition, or because it
/// does now and without it the others that do would be too few.
fn is_acker(case: Case<'_>, primary: &ServerName, server: &ServerName) -> bool {
    let Case { cluster, .. } = case;
    let wanted = cluster.definition.ackers_of(primary);
    let acknowledges = |name: &&ServerName| ackers::acknowledges(case, name);
    let is_needed = || {
        cluster.regime().is_some_and(|regime| {
            let others = wanted.intersection(&regime.ackers).filter(acknowledges);
            regime.ackers.contains(server) && others.count() < regime.acks as usize
        })
    };
    let is_in = cluster.members.get(server).is_some_and(|member| member.left_out.is_none());
    cluster.definition.mode == Mode::Quorum && (is_in && wanted.contains(server) || is_needed())
}

/// Behind the primary, unless it has transactions that the primary lacks.
pub(super) fn follow_or_quarantine(
    case: Case<'_>,
    primary: &ServerName,
    (server, facts): (&ServerName, &ServerFacts),
) -> Option<Wanted> {
    let Case { seen, .. } = case;
    let theirs = case.facts(primary)?;
    if theirs.has_no_gtids() != facts.has_no_gtids() {
        return None; // they cannot be compared: a person must look
    }
    // Put back to an older copy, it would never get what it has numbered itself: a server skips
    // what it finds to be its own. A person must make it anew.
    let own = theirs.executed.of_origins(&[&facts.uuid]);
    if !own.is_subset(&facts.received()) {
        return None;
    }
    if has_no_place(case, facts).is_some() {
        return None; // it could not be told where to go on: a person must look
    }
    let is_behind_it = facts.replica.as_ref().is_some_and(|link| link.source_uuid == theirs.uuid);
    if !case.cluster.definition.policy.repoint && facts.goes_by_place() && !is_behind_it {
        return None; // its operators point it at the primary
    }
    let errant = member::errant(theirs, facts).minus(&errant::allowed(case.cluster, server));
    Some(match errant.is_empty() {
        false => Wanted::Quarantine(errant),
        true => {
            let is_acker = is_acker(case, primary, server);
            Wanted::Step(stage::follow(case.cluster, seen, (server, primary), is_acker))
        }
    })
}

/// Why a server that is not behind the primary cannot be put there: it lacks something of a
/// former primary's log, or nobody knows how that goes on in the primary's. `None`: it can.
pub fn has_no_place(case: Case<'_>, facts: &ServerFacts) -> Option<String> {
    let Case { cluster, .. } = case;
    if !facts.goes_by_place() {
        return forgetful::is_stranded(case, facts);
    }
    let primary = cluster.primary().filter(|_| cluster.attempt.is_none())?;
    let theirs = case.facts(primary).filter(|theirs| theirs.goes_by_place())?;
    if is_chained(case, facts, theirs) {
        return Some(format!(
            "it follows a replica of {primary}, and nobody can tell where in the log of {primary} it stands: it \
             is left there. To put it behind {primary}, let both come level while nothing is written"
        ));
    }
    let is_behind = facts.replica.as_ref().is_some_and(|link| link.source_uuid == theirs.uuid);
    let is_told = is_behind
        || facts.executed.place_in(&theirs.uuid).is_some()
        || can_read_on(case, facts, theirs);
    (!is_told && member::errant(theirs, facts).is_empty()).then(|| {
        format!(
            "it has the log of a former primary up to {}, and nobody can bring it what {primary} had by \
             then: make it anew from a copy of {primary}, and put it behind {primary} there",
            facts.executed
        )
    })
}

/// Its source was the primary before, runs still with the same log, and had more when the present one took
/// over.
fn can_read_on(case: Case<'_>, facts: &ServerFacts, theirs: &ServerFacts) -> bool {
    let Case { seen, .. } = case;
    facts.replica.as_ref().is_some_and(|link| {
        let is_reached =
            |name| case.facts(name).is_some_and(|source| source.uuid == link.source_uuid);
        let joint = theirs.executed.place_in(&link.source_uuid);
        joint.is_some_and(|joint| joint.is_beyond(&link.applied_to))
            && seen.observations.keys().any(is_reached)
            && order::readable(case.cluster, seen).contains(&link.source_uuid)
    })
}

/// Without GTIDs: it follows a former primary that is a clean replica by now, on past where the new one took
/// over. What it has from that log since is the new primary's, and no transaction of its own.
fn is_chained(case: Case<'_>, facts: &ServerFacts, theirs: &ServerFacts) -> bool {
    facts.replica.as_ref().filter(|_| facts.goes_by_place()).is_some_and(|link| {
        let joint = theirs.executed.place_in(&link.source_uuid);
        let is_past = joint.is_some_and(|joint| link.applied_to.is_beyond(&joint));
        let is_clean = |(name, member): (&ServerName, &Member)| {
            let source = case.facts(name).filter(|it| it.uuid == link.source_uuid);
            let source = source.filter(|it| it.read_only && member.standing == Standing::Member);
            let above = source.and_then(|it| it.replica.as_ref());
            above.is_some_and(|above| above.source_uuid == theirs.uuid)
        };
        is_past && case.cluster.members.iter().any(is_clean)
    })
}
