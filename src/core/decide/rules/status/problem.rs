//! What is wrong with a cluster, each by name. What may be done about a problem is decided by
//! [`crate::decide::rules::tick`] and [`crate::decide::rules::repair::tasks`]; this list is for people.

use std::collections::BTreeSet;

use crate::{
    decide::{
        case::Case,
        rules::{
            detection::{
                successor,
                verdict::{self, Outcome},
            },
            failover::{gate, prospect, rescue, stuck},
            repair::{rejoin, tasks},
            routing::publisher,
            server::{
                ackers, aside, chain,
                check::{self, Subject},
                errant,
                fault::Fault,
                filter,
                fitness::{self, Unfit},
                history, hold, hosts, identity, lease, member,
                next::{Cause, Next},
                owner, places, reach, readiness, start,
            },
        },
        view::{ClusterView, View},
    },
    model::{
        Applier, Blockage, Blocker, ClusterName, Discard, Hearing, Hold, ManagerId, Micros, Millis,
        MissingRows, Policy, PrimaryTerm, Problem, Receiver, ServerDefinition, ServerFacts,
        ServerName, rewind::WayOut,
    },
    state::{ClusterState, Standing},
};

/// Every problem of a cluster, as this manager sees it; worst first.
pub fn list(view: &View, name: &ClusterName) -> Vec<Problem> {
    let Some(case) = Case::of(view, name) else { return Vec::new() };
    let Case { cluster, seen, .. } = case;
    if let Some(problem) = owner::replaced(case) {
        return vec![problem];
    }
    let rival = cluster
        .primary()
        .zip(owner::rival(case))
        .map(|(primary, who)| Problem::OtherManager { primary: primary.clone(), who: who.clone() });
    if let Some(problem) = successor::find(case).and_then(|it| it.problem(case)) {
        return rival.into_iter().chain([problem]).collect();
    }
    let is_current = |it: &Problem| !rests_on_old_probe(case, it);
    let mut out = history::problems(case);
    match cluster.primary_term() {
        None => {
            let why = tasks::discover(case).err();
            let why = why.unwrap_or_else(|| {
                "the managers have found the primary and are recording it".into()
            });
            out.push(Problem::NoPrimary { why });
        }
        Some(primary_term) => {
            out.extend(rival);
            let verdict = of_ballots(case, &primary_term.primary);
            let is_down = matches!(verdict, Some(Problem::PrimaryDown { .. }));
            let holder = rescue::sole_holder(cluster).filter(|_| is_down);
            out.extend(verdict);
            out.extend(holder.map(|(candidate, server)| Problem::SoleHolder {
                server: server.clone(),
                candidate: candidate.clone(),
                is_filtered: filter::is_partial(cluster, seen, server),
            }));
            if !is_down || case.facts(&primary_term.primary).is_some() {
                out.extend(of_primary(case, primary_term).into_iter().filter(is_current));
            }
            out.extend(of_attempt(case));
            // Hanging commits keep their connections.
            let do_commits_hang = out
                .iter()
                .any(|it| matches!(it, Problem::LastAckerLost { .. } | Problem::AcksLost { .. }));
            out.extend(of_role(case, &primary_term.primary).into_iter().filter(|it| {
                !(do_commits_hang
                    && matches!(it, Problem::CannotCommit { blockage: Blockage::Connections, .. }))
            }));
            out.extend(of_delays(case));
        }
    }
    for server in &cluster.definition.servers {
        out.extend(of_server(case, server).into_iter().filter(is_current));
        out.extend(of_readiness(case, server));
    }
    out.extend(of_copies(cluster, seen));
    out.extend(super::witness::problems(case));
    out.extend(crate::decide::rules::routing::vip::problems(case));
    out.extend(publisher::problems(case));
    out.extend(of_managers(view, seen));
    for cut_off in super::sight::problems(case) {
        // Another manager monitors that server.
        out.retain(|it| {
            !matches!(it, Problem::ServerUnreachable { .. }) || it.server() != cut_off.server()
        });
        out.push(cut_off);
    }
    out.extend(crate::decide::rules::server::size::problems(case));
    out.extend(of_panics(view, seen));
    out.sort_by_key(|problem| !problem.is_critical());
    out
}

/// Whether the probes that show this problem [predate a change](View::predates_change).
fn rests_on_old_probe(case: Case<'_>, problem: &Problem) -> bool {
    let Case { view, cluster, seen } = case;
    let is_old = |server: &ServerName| view.predates_change((cluster, seen), server);
    match problem {
        Problem::LastAckerLost { .. } | Problem::AcksLost { .. } => {
            cluster.members.keys().any(|it| is_old(it) && case.facts(it).is_some())
                || view.now.since(seen.progress_at) < crate::decide::view::FRESH
                    && seen.witnesses.values().any(|it| it.at < seen.progress_at && it.seen.is_ok())
        }
        Problem::SourceUnreached { replica, .. } => {
            is_old(replica) || cluster.primary().is_some_and(is_old)
        }
        Problem::PrimaryRestarted { .. }
        | Problem::PrimaryReadOnly { .. }
        | Problem::TwoWritable { .. }
        | Problem::ReplicaBroken { .. }
        | Problem::RelayBypassed { .. }
        | Problem::Requirement { .. } => problem.server().is_some_and(is_old),
        _ => false,
    }
}

/// Status warns if the first commit after a failover would wait longer than this.
const SLOW_FAILOVER: Millis = Millis(10_000);

/// Names the server that would delay the first commit most.
fn of_delays(case: Case<'_>) -> Option<Problem> {
    let field =
        case.cluster.attempt.is_none().then(|| prospect::field(case, Default::default()))?;
    let delays = prospect::delays(case, &field, Fault::Host);
    let total: u64 = delays.iter().map(|delay| delay.ms.0).sum();
    let worst =
        delays.into_iter().max_by_key(|delay| delay.ms).filter(|_| total > SLOW_FAILOVER.0)?;
    let seconds = worst.ms.0.div_ceil(1_000);
    Some(Problem::SlowFailover { server: worst.server, seconds, is_applier: worst.is_applier })
}

/// Whether status has [`Problem::PrimaryDown`].
pub(super) fn is_voted_down(case: Case<'_>) -> bool {
    let verdict = case.cluster.primary().and_then(|it| of_ballots(case, it));
    matches!(verdict, Some(Problem::PrimaryDown { .. }))
}

fn of_ballots(case: Case<'_>, primary: &ServerName) -> Option<Problem> {
    let Case { cluster, seen, .. } = case;
    // A new epoch or an operator's request discards the votes. The votes that started the failover stand in for them.
    let opening = cluster.attempt.as_ref().map(|attempt| &attempt.opening.tally);
    let own =
        seen.tally.iter().filter(|it| opening.is_none() || it.majority_says(Micros::MAX, |_| true));
    let tally = own.chain(opening).find(|tally| tally.primary == *primary)?;
    // Status may look between two calm rounds of asking, which are further apart than a ballot
    // stays young for a verdict.
    let policy = Policy { ballot_age_ms: Millis(5000), ..cluster.definition.policy.clone() };
    let verdict =
        verdict::count(tally, if opening.is_some() { tally.epoch } else { cluster.epoch }, &policy);
    let primary = primary.clone();
    match verdict.outcome {
        Outcome::Down | Outcome::Unconfirmed => Some(Problem::PrimaryDown { primary }),
        Outcome::Unreachable if reach::refuses_managers(case, &primary) => {
            Some(Problem::PrimaryRefuses { primary, by: verdict.heard_by })
        }
        Outcome::Unreachable => Some(Problem::PrimaryUnreachable { primary, by: verdict.heard_by }),
        Outcome::NotDown if verdict.down > 0 => {
            Some(Problem::PrimaryDoubtful { primary, down: verdict.down, voters: verdict.voters })
        }
        Outcome::NotDown => None,
    }
}

fn of_primary(case: Case<'_>, primary_term: &PrimaryTerm) -> Vec<Problem> {
    let Case { cluster, .. } = case;
    let mut out = Vec::new();
    let primary = primary_term.primary.clone();
    let hang = |waiting| {
        let cut_off = ackers::cut_off(case, Micros(0));
        Problem::LastAckerLost { primary: primary.clone(), waiting, cut_off }
    };
    let Some(facts) = case.facts(&primary) else {
        // Sessions that wait for an acknowledgement can take every connection.
        let do_commits_hang = cluster.attempt.is_none()
            && (ackers::are_seen_missing(case) || gate::seems_deserted(case, SILENT));
        return Vec::from_iter(do_commits_hang.then(|| hang(0)));
    };
    let is_closed = !facts.is_writable() && cluster.attempt.is_none();
    if let Some(problem) = is_closed.then(|| successor::unreached_source(case, &primary)).flatten()
    {
        out.push(problem);
    } else if let Some(why) =
        unfinished_promotion(cluster, primary_term).filter(|_| !facts.is_writable())
    {
        out.push(Problem::PromotionUnfinished { primary: primary.clone(), why: why.clone() });
    } else if member::is_closed_by_restart((cluster, case.seen), facts, case.view.now) {
        out.push(Problem::PrimaryRestarted { primary: primary.clone() });
    } else if is_closed {
        let primary = primary.clone();
        out.push(match lease::is_missed(case, &primary) {
            true => Problem::GuardCutOff { primary },
            false => Problem::PrimaryReadOnly { primary },
        });
    }
    let waiting = facts.semi_sync.as_ref().map_or(0, |semi_sync| semi_sync.waiting);
    // Commits do not wait on a primary that has not been hardened yet.
    let waits = facts.semi_sync.as_ref().is_some_and(|it| it.source_enabled && !it.has_fallen_back);
    let are_silent = ackers::are_silent(case);
    if are_silent || ackers::are_too_few(case) && (waits || !facts.is_writable()) {
        out.push(hang(waiting));
    }
    if ackers::has_lost_acks(case) && !are_silent {
        out.push(Problem::AcksLost { primary: primary.clone(), waiting });
    }
    let (acks, wanted) = (primary_term.acks, cluster.definition.acks);
    // A cluster with witnesses is adopted with no acknowledgement, and nothing has lowered that number.
    let is_new = acks == 0
        && !cluster.witnesses.is_empty()
        && cluster.last_closed().is_none()
        && cluster.definition.policy.last_acker != crate::model::LastAckerPolicy::Lower;
    if cluster.definition.mode.counts_acks() && acks < wanted && !is_new {
        out.push(Problem::AcksLowered { primary: primary.clone(), acks, wanted });
    }
    let locked = cluster.locks.get(&primary).into_iter().flatten();
    for server in locked.filter(|it| !primary_term.ackers.contains(*it)) {
        out.push(Problem::AckerDropped { server: server.clone(), primary: primary.clone() });
    }
    out
}

/// Why the managers have ended the promotion of a primary that has not been writable yet.
fn unfinished_promotion<'a>(
    cluster: &'a ClusterState,
    primary_term: &PrimaryTerm,
) -> Option<&'a String> {
    // A failover that was to replace this server may have been undone.
    let last = cluster.attempt_of(primary_term.epoch).and(cluster.last_closed())?;
    let crate::model::Outcome::Aborted { why, .. } = last.outcome.as_ref()? else {
        return None;
    };
    (!primary_term.is_open && cluster.attempt.is_none() && cluster.pause.is_none()).then_some(why)
}

fn of_attempt(case: Case<'_>) -> Option<Problem> {
    let stuck::Stuck { step, why } =
        stuck::find(case.view, case.seen, case.cluster.attempt.as_ref()?)?;
    Some(Problem::AttemptStuck { server: step.target.clone(), step: step.goal.code().into(), why })
}

/// Whether the primary commits, and what would stay behind if it were replaced.
fn of_role(case: Case<'_>, name: &ServerName) -> Vec<Problem> {
    let Case { cluster, .. } = case;
    if cluster.attempt.is_some() {
        return Vec::new();
    }
    let primary = || name.clone();
    let blockage = readiness::reported_stall(cluster, case.seen, name, case.view.now).cloned();
    let stall = blockage.map(|blockage| Problem::CannotCommit { primary: primary(), blockage });
    let mut out = Vec::from_iter(stall);
    let facts = case.facts(name);
    let channels = facts.into_iter().flat_map(|facts| &facts.conditions.outside_channels);
    out.extend(channels.filter_map(|it| {
        let (primary, channel) = (primary(), it.label());
        match it.moved(&cluster.definition.policy) {
            None => Some(Problem::OutsideChannel { primary, channel }),
            Some(_) => Some(Problem::ChannelBroken { primary, channel, why: it.error.clone()? }),
        }
    }));
    let failed = cluster.repairs.get(name).and_then(|repair| repair.outcome()?.why());
    for due in cluster.duties_due(name).into_iter().flat_map(|duties| &duties.moved) {
        let why =
            failed.unwrap_or("the managers set it up once the primary is writable").to_owned();
        out.push(Problem::ChannelBroken { primary: primary(), channel: due.label(), why });
    }
    if cluster.duties_due(name).is_some_and(|duties| !duties.events.is_empty()) {
        let why = failed.unwrap_or("the managers enable them once it is writable").to_owned();
        out.push(Problem::EventsNotMoved { primary: primary(), why });
    }
    out
}

/// A failed SSH login is a problem of its own.
fn of_readiness(case: Case<'_>, server: &ServerDefinition) -> impl Iterator<Item = Problem> {
    let blockers =
        check::shown_blockers(case, server).into_iter().filter(|it| *it != Blocker::NoLogin);
    blockers.map(|blocker| Problem::NotReady { server: server.name.clone(), blocker })
}

/// What managers say of themselves: this one now, the others when they were asked last.
fn of_managers(view: &View, seen: &ClusterView) -> Vec<Problem> {
    let ballots = seen.tally.iter().flat_map(|tally| &tally.ballots);
    let others = ballots.filter(|(manager, _)| **manager != view.me);
    let others = others.map(|(manager, counted)| (manager, &counted.ballot.lacks));
    let all = [(&view.me, &seen.lacks)].into_iter().chain(others);
    let lacks = |(manager, lacks): (&ManagerId, &BTreeSet<String>)| {
        let what = lacks.iter().cloned().collect::<Vec<_>>().join("; ");
        (!what.is_empty()).then_some(Problem::ManagerLacks { manager: manager.0, what })
    };
    all.filter_map(lacks).collect()
}

/// Status shows a panic for this long. Work that panics is repeated sooner.
const PANIC_SHOWN: Micros = Micros(60_000_000);

fn of_panics<'a>(view: &'a View, seen: &'a ClusterView) -> impl Iterator<Item = Problem> + 'a {
    let recent = seen.panics.iter().filter(|(_, (at, _))| view.now.since(*at) < PANIC_SHOWN);
    recent.map(|(server, (_, why))| Problem::InternalError {
        server: server.clone(),
        why: why.clone(),
    })
}

/// Copies of the binary log that would not help.
fn of_copies(cluster: &ClusterState, seen: &ClusterView) -> Vec<Problem> {
    let names = cluster.definition.log_keepers();
    let trouble = |name: &ServerName| match (seen.logins.get(name), seen.disks.get(name)) {
        (Some(Err(why)), _) | (_, Some((_, Err(why)))) => Some(why.clone()),
        (_, _) => None,
    };
    names
        .filter_map(|name| Some(Problem::NoRescue { server: name.clone(), why: trouble(name)? }))
        .collect()
}

fn of_server(case: Case<'_>, server: &ServerDefinition) -> Vec<Problem> {
    let Case { cluster, seen, .. } = case;
    let name = &server.name;
    let is_primary = cluster.primary() == Some(name);
    let mut out = Vec::new();
    let broken = |why: String| Problem::ReplicaBroken { server: name.clone(), why };
    let member = cluster.members.get(name);
    let next = tasks::of_server(case, name);
    let failed = start::failure(case, name);
    let failed = failed.map(|why| Problem::StartFailed { server: name.clone(), why: why.into() });
    out.extend(failed.or_else(|| unhealed(case, name, &next)));
    let change = member.and_then(|it| it.set_aside_for());
    out.extend(change.map(|seen| Problem::SetAside { server: name.clone(), seen }));
    match member.map(|member| &member.standing) {
        _ if change.is_some() => {}
        Some(Standing::Former { .. }) if next == Next::NeedsOperator(Cause::Stopped) => {
            out.push(Problem::Stopped { server: name.clone() })
        }
        Some(Standing::Former { .. })
            if case.facts(name).is_none()
                && next == Next::NeedsOperator(Cause::NoRequest)
                && crate::decide::rules::repair::rewind::applies(case, name).is_some() =>
        {
            out.push(Problem::Rewindable { server: name.clone() })
        }
        Some(Standing::Former { .. }) if next == Next::NeedsOperator(Cause::Held) => {
            let why = hold::of(cluster, seen, name).map(Hold::sentence).unwrap_or_default();
            out.push(broken(format!("{why}, so it cannot follow the new primary")));
            out.push(Problem::Former { server: name.clone() })
        }
        Some(Standing::Former { .. }) => out.push(Problem::Former { server: name.clone() }),
        Some(Standing::Quarantined { errant, findings: Some(found), saved })
            if errant::has_writes_of_a_primary(cluster, name)
                && (saved.is_some() || server.ssh.is_none()) =>
        {
            out.push(Problem::Unreplicated {
                server: name.clone(),
                gtids: errant.to_string(),
                is_proved: found.is_all_proved(),
            });
        }
        Some(Standing::Quarantined { errant, .. }) => {
            out.push(Problem::Errant { server: name.clone(), gtids: errant.to_string() });
        }
        Some(Standing::Member) | None => {}
    }
    let differs = member.filter(|it| it.compared.differs_in_rows() && it.rejoin.is_none());
    out.extend(differs.map(|it| Problem::RowsDiffer {
        server: name.clone(),
        objects: it.compared.summary(true),
        is_agreed: it.compared.agreed().next().is_some(),
        doubted: cluster.doubted_primary().or(is_primary.then_some(name)).cloned(),
    }));
    let is_asked_back = member.is_some_and(|it| it.rejoin.is_some());
    let is_drained = member.is_some_and(|it| it.left_out.is_some());
    let Some(facts) = case.facts(name) else {
        // An operator works on a drained server, and may stop it.
        if is_drained {
            return out;
        }
        let look = seen.observations.get(name).map(|look| look.seen.as_ref().err());
        let why = look.flatten().cloned().unwrap_or_else(|| super::sight::LATE.into());
        out.push(Problem::ServerUnreachable { server: name.clone(), why });
        if let Some(Err(why)) = seen.logins.get(name).filter(|_| is_asked_back) {
            out.push(Problem::HostUnreachable { server: name.clone(), why: why.clone() });
        }
        return out;
    };
    if let Some(Err(why)) = seen.logins.get(name) {
        out.push(Problem::HostUnreachable { server: name.clone(), why: why.clone() });
    } else if let Some((_, Err(why))) = seen.disks.get(name)
        // The site has chosen encryption, and a note states the effect.
        && crate::decide::rules::server::variables::UNREADABLE_BINLOG.on(case, name).is_none()
    {
        out.push(Problem::NoRescue { server: name.clone(), why: why.clone() });
    }
    let marks = fitness::of(case, name);
    // During an attempt the last probe may be older than the step that relaxed the flushing.
    if cluster.attempt.is_none() && marks.has(Unfit::RestartedUnflushed)
        || marks.has(Unfit::Rows(MissingRows::Crashed))
    {
        out.push(Problem::RowsMayBeLost { server: name.clone() });
    }
    if places::is_odd(case, facts) {
        out.push(Problem::NoGtids { server: name.clone() });
    }
    let is_renewed = identity::record(case, name).is_some();
    if marks.has(Unfit::AwaitsRestart) && !is_renewed && member::is_member(cluster, name) {
        out.push(Problem::AwaitsRestart { server: name.clone() });
    }
    if let Some(wanted) =
        member::known_uuid(cluster, name).filter(|uuid| *uuid != facts.uuid && !is_renewed)
    {
        out.push(Problem::WrongIdentity {
            server: name.clone(),
            wanted: wanted.into(),
            found: facts.uuid.clone(),
        });
    }
    if let Some(other) = member::namesake(cluster, name, &facts.uuid) {
        let (server, other, uuid) = (name.clone(), other.clone(), facts.uuid.clone());
        out.push(Problem::SameServer { server, other, uuid });
    }
    let unmet = check::warnings(Subject::of(case, server, facts)).into_iter();
    let unmet =
        unmet.filter(|it| ![check::EQUAL_ROWS, check::FLUSHED_ROWS].contains(&it.check.code));
    out.extend(unmet.map(|it| Problem::Requirement { server: it.server, what: it.need.what }));
    if marks.has(Unfit::Emptied) {
        let way = if is_asked_back {
            "the managers complete the rebuild"
        } else {
            "repeat that clone, or restore the server from a backup"
        };
        out.push(broken(format!("{}; {way}", Unfit::Emptied.sentence())));
    } else if marks.has(Unfit::Rows(MissingRows::HalfRebuilt)) && !is_asked_back {
        let why = format!(
            "{0}; run `conclave rejoin {1} {name} --discard-all`. If its rows may be whole, run `conclave verify {1}`, \
             or vouch for them with `conclave server accept {1} {name}`",
            MissingRows::HalfRebuilt.sentence(),
            cluster.definition.name
        );
        out.push(broken(why));
    } else if !is_primary
        && !has_rejoined(cluster, name)
        && member::has_lost_its_own(case, facts)
        && !facts.can_fetch_its_own()
    {
        let why = "it lacks transactions that originated on it, and a replica skips events with \
                   its own server_id; rebuild it from a copy of the primary's data";
        out.push(broken(why.into()));
    }
    let why = tasks::has_no_place(case, facts).filter(|_| !is_primary);
    let has_place = why.is_none();
    out.extend(why.map(broken));
    if let Some(primary) = cluster.primary().filter(|_| !is_primary) {
        if facts.is_writable() && !aside::may_stay_writable(case, name, facts) {
            let (primary, other) = (primary.clone(), name.clone());
            out.push(Problem::TwoWritable { primary, other });
        }
        out.extend(of_replica(case, primary, name, facts).into_iter().filter(|_| !is_drained));
        let is_copied = is_asked_back && !rejoin::awaits_consent(case, name);
        let is_in_use = is_drained || hold::of(cluster, seen, name).is_some();
        out.extend(cannot_follow(case, name, facts).filter(|_| !is_in_use && !is_copied));
        let theirs = case.facts(primary).filter(|_| has_rejoined(cluster, name));
        let theirs = theirs.filter(|theirs| theirs.has_no_gtids() == facts.has_no_gtids());
        let theirs = theirs.filter(|_| has_place);
        let errant =
            theirs.map(|theirs| errant::lasting(case, theirs, (name, facts))).unwrap_or_default();
        if !errant.is_empty() {
            out.push(Problem::Errant { server: name.clone(), gtids: errant.to_string() });
        }
    }
    out
}

/// Why the managers do not get on with a server that they are taking back.
fn unhealed(case: Case<'_>, server: &ServerName, next: &Next) -> Option<Problem> {
    let Case { cluster, .. } = case;
    let member = cluster.members.get(server).filter(|it| it.standing != Standing::Member)?;
    let problem = |why: String, way| Some(Problem::Unhealed { server: server.clone(), why, way });
    match next {
        // A host that does not answer is a problem of its own.
        Next::Retry(_) if hosts::is_silent(case, server) => None,
        Next::Retry(_) if member.rejoin.is_some() && !rejoin::awaits_consent(case, server) => {
            let mut runs = cluster.repairs.get(server)?.runs.iter().rev();
            // A host's script ends its output with the place of its failure, which the log has.
            let lines = runs.find_map(|run| run.outcome.as_ref()?.why())?.lines();
            let lines = lines.filter(|it| !it.starts_with("failed at "));
            problem(Vec::from_iter(lines).join("; "), WayOut::Cause)
        }
        Next::NeedsOperator(Cause::CopyRefused) => match rejoin_refusal(case, server, Discard::All)
        {
            Some(why) => problem(why, WayOut::Cause),
            None => problem(rejoin_refusal(case, server, Discard::Proved)?, WayOut::DiscardAll),
        },
        _ => None,
    }
}

pub(super) fn rejoin_refusal(case: Case<'_>, name: &ServerName, loss: Discard) -> Option<String> {
    rejoin::plan(case.view, &case.cluster.definition.name, name, loss).refusals.into_iter().next()
}

/// Names the rebuild of a server that replication cannot bring level with the primary.
fn cannot_follow(case: Case<'_>, server: &ServerName, facts: &ServerFacts) -> Option<Problem> {
    let has_missed = rejoin::has_missed_binlogs(case, facts)
        && !(has_rejoined(case.cluster, server) && history::lacks_rows(case, server));
    let has_gap = fitness::of(case, server).has(Unfit::Gap);
    let why = match (has_missed, rejoin::has_drifted(facts)) {
        (true, _) => "the primary has purged binary logs that it needs",
        (_, true) => "its applier has failed",
        (_, _) if fitness::has_forgotten_gtids(case.cluster, case.seen, server) => {
            "a reset has removed the GTIDs of transactions that it has applied, so its next connection would fail or repeat them"
        }
        (_, _) if has_gap => {
            "it has skipped transactions of an earlier primary, as a replica does with events that have its own server_id"
        }
        (_, _) if rejoin::awaits_consent(case, server) && member::has_lost_its_own(case, facts) => {
            "it has lost GTIDs of its own, and may have rows that no other server has; back it up first"
        }
        (_, _) => return None,
    };
    let is_possible = case.cluster.attempt.is_none()
        && (has_gap || crate::decide::rules::server::traits::copier(case, server).is_ok());
    is_possible.then(|| Problem::CannotFollow { server: server.clone(), why: why.into() })
}

/// A drained server counts.
fn has_rejoined(cluster: &ClusterState, name: &ServerName) -> bool {
    cluster.members.get(name).is_some_and(|member| member.standing == Standing::Member)
}

/// A receiver that has got no event and no heartbeat for so long receives nothing.
const SILENT: Micros = Micros(3_000_000);

fn of_replica(
    case: Case<'_>,
    primary: &ServerName,
    name: &ServerName,
    facts: &ServerFacts,
) -> Vec<Problem> {
    let Case { cluster, seen, .. } = case;
    let link = facts.replica.as_ref();
    let direct =
        cluster.definition.server(primary).filter(|it| link.is_some_and(|link| link.follows(it)));
    // A server rejoins only once its receiver has connected.
    let fails_to_rejoin = direct.is_some()
        && link
            .is_some_and(|it| it.receiver == Receiver::Connecting && it.receiver_error.is_some());
    if cluster.attempt.is_some() || !has_rejoined(cluster, name) && !fails_to_rejoin {
        return Vec::new();
    }
    let broken = |why: String| Problem::ReplicaBroken { server: name.clone(), why };
    let Some(replica) = &facts.replica else {
        return vec![broken(match facts.conditions.outside_channels.first() {
            Some(channel) => {
                format!("it replicates over {} and not from {primary}", channel.label())
            }
            None => "it has no replication source".into(),
        })];
    };
    let (mut out, mut faults) = (Vec::new(), Vec::new());
    let declared = cluster.definition.source_for(name, primary).map_or(primary, |it| &it.name);
    match chain::relay_in_use(cluster, primary, (name, facts)).or(direct) {
        Some(source) if source.name == *declared => {}
        Some(source) => out.push(Problem::RelayBypassed {
            server: name.clone(),
            relay: declared.clone(),
            source: source.name.clone(),
        }),
        None => {
            let found = format!("{}:{}", replica.source_host, replica.source_port);
            let wanted = cluster
                .definition
                .server(declared)
                .filter(|_| replica.source_host == declared.as_str());
            faults.push(match wanted {
                Some(it) => format!(
                    "its source is {found}, and the cluster file has {}:{}",
                    it.host, it.port
                ),
                None => format!("it replicates from {found} instead of {declared}"),
            });
        }
    }
    let error = replica
        .receiver_error
        .as_ref()
        .map(|(code, text)| format!(" (error {code}: {text})"))
        .unwrap_or_default();
    match (&replica.receiver, seen.hearing.get(name)) {
        (Receiver::On, Some(Hearing::Silent { age }))
            if *age >= SILENT && case.facts(primary).is_some() =>
        {
            faults.push(format!("its receiver is connected, and receives nothing from {primary}"));
        }
        (Receiver::On, _) => {}
        (Receiver::Connecting, _) => {
            faults.push(format!("its receiver cannot connect to the source{error}"))
        }
        (Receiver::Off, _) => faults.push(format!("its receiver is stopped{error}")),
    }
    let hold = hold::of(cluster, seen, name);
    faults.extend(hold.map(Hold::sentence));
    match &replica.applier {
        Applier::On => {}
        Applier::Off if hold.is_some() => {}
        Applier::Off => faults.push("its applier is stopped".into()),
        Applier::Broken { code, text } => {
            faults.push(format!("{} {code}: {text}", Applier::STOPPED))
        }
    }
    if !faults.is_empty() {
        out.push(broken(faults.join("; ")));
    }
    out
}
