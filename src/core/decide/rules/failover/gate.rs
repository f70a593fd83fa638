//! Every reason not to open an attempt, all at once.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    candidate::{self, Ranker},
    coverage, fence, rescue,
};
use crate::{
    decide::{
        case::Case,
        rules::{
            detection::verdict::{self, Verdict},
            server::{
                ackers, crash,
                fault::Fault,
                fitness::{self, Purpose},
                hold, hosts, lease, mariadb, member, places, vouch, witness,
            },
        },
        view::{ClusterView, OperatorRequest, View},
    },
    model::{
        Applier, Blocker, Family, GtidSet, Micros, Millis, Mode, Policy, PrimaryTerm, Refusal,
        ServerName, Tally, majority,
    },
    state::ClusterState,
};

/// So long after its start a primary is given the benefit of the doubt.
const RETURNING_SECONDS: u64 = 10;

/// Ballots are younger than this while all is well and their managers answer.
const CALM_BALLOT: Micros = Micros(5_000_000);

/// How long the ballots of all managers are waited for before an operator's word stands in.
pub const PATIENCE: Micros = Micros(1_500_000);

/// Replicas may have lost the primary for so long before an operator's failover takes that for the
/// reason: after a restart they are back sooner.
pub const DESERTED: Micros = Micros(5_000_000);

/// Reasons not to supersede an attempt past the point of no return whose candidate was lost. The last-failover
/// interval does not count, and neither do pauses: it is finished, not begun.
pub fn superseding(case: Case<'_>) -> Vec<Refusal> {
    let mut out = own_doubts(case.view);
    out.extend(dead(case, None));
    out.extend(feasible(case, Fault::Present, None));
    out
}

/// Reasons not to let an operator's failover supersede the open one. The last-failover interval does not count, because
/// that failover has begun.
pub(crate) fn overriding(case: Case<'_>, request: &OperatorRequest) -> Vec<Refusal> {
    let mut out = own_doubts(case.view);
    out.extend(dead(case, Some(request)));
    let is_of_attempt = |it: &Refusal| {
        matches!(it, Refusal::AttemptOpen { .. } | Refusal::LastFailoverInterval { .. })
    };
    out.extend(agreed(case, Some(request)).into_iter().filter(|it| !is_of_attempt(it)));
    out.extend(feasible(case, Fault::Present, Some(request)));
    out
}

/// Reasons not to fail over in the middle of a switchover, which an operator began and whose primary
/// was found dead.
pub fn taking_over(case: Case<'_>) -> Vec<Refusal> {
    let mut out = superseding(case);
    let is_of_switchover = |refusal: &Refusal| {
        matches!(refusal, Refusal::AttemptOpen { .. } | Refusal::RetryPause { .. })
    };
    out.extend(agreed(case, None).into_iter().filter(|it| !is_of_switchover(it)));
    out
}

/// Reasons not to replace a primary that runs, but is read-only since a restart or has no ackers left.
pub fn without_keys(case: Case<'_>) -> Vec<Refusal> {
    let mut out = own_doubts(case.view);
    out.extend(agreed(case, None));
    out.extend(feasible(case, Fault::Present, None));
    out
}

/// Reasons that stand before anything has happened, for forecasts.
pub fn standing(case: Case<'_>) -> Vec<Refusal> {
    agreed(case, None)
}

/// The leader's own state.
pub(crate) fn own_doubts(view: &View) -> Vec<Refusal> {
    let recent = Micros(1_000_000);
    let stalled = view.stalled.filter(|(at, _)| view.now.since(*at) < recent);
    stalled.map(|(_, span)| Refusal::LeaderStalled { span }).into_iter().collect()
}

/// The two keys.
pub(crate) fn dead(case: Case<'_>, request: Option<&OperatorRequest>) -> Vec<Refusal> {
    let Case { view, cluster, seen } = case;
    let Some(primary) = cluster.primary() else {
        return vec![Refusal::NoPrimary {
            why: "the managers have not identified a primary yet".into(),
        }];
    };
    let Some(tally) = seen.tally.as_ref().filter(|tally| tally.primary == *primary) else {
        let voters = view.voters.len();
        return vec![Refusal::NotDown { down: 0, needed: majority(voters), voters }];
    };
    let verdict = verdict::count(tally, cluster.epoch, &cluster.definition.policy);
    let asserted = request.is_some_and(|request| request.asserted_dead);
    // Whoever vouches for a death is wrong if a single manager has an answer.
    if request.is_some() && verdict.up >= if asserted { 1 } else { verdict.needed } {
        return match !asserted && (is_deserted(case, DESERTED) || crash::is_to_be_replaced(case)) {
            true => Vec::new(),
            false => vec![Refusal::PrimaryAlive { server: primary.clone() }],
        };
    }
    let asked_for = seen.asked_at.map_or(Micros(0), |at| view.now.since(at));
    let asserted = asserted && (tally.is_complete() || asked_for >= PATIENCE);
    let Verdict { outcome, down, needed, voters, heard_by, .. } = verdict;
    match outcome {
        verdict::Outcome::Down => Vec::new(),
        // Nothing is spared by leaving it in its place.
        verdict::Outcome::Unreachable if lease::is_over(case, primary) => Vec::new(),
        verdict::Outcome::Unreachable => vec![Refusal::StillHeard { by: heard_by }],
        verdict::Outcome::Unconfirmed | verdict::Outcome::NotDown if asserted => {
            match heard_by.is_empty() {
                true => Vec::new(),
                false => vec![Refusal::StillHeard { by: heard_by }],
            }
        }
        verdict::Outcome::Unconfirmed => vec![Refusal::NoReplicaReached],
        verdict::Outcome::NotDown => vec![Refusal::NotDown { down, needed, voters }],
    }
}

/// Whether the votes on a primary may be older than its start.
pub(crate) fn has_just_started(facts: &crate::model::ServerFacts) -> bool {
    facts.uptime_seconds < RETURNING_SECONDS
}

/// The primary has just been started, and has answered this manager since the suspicion began. The other managers
/// vote it down because they need another moment to notice.
pub(crate) fn returned(case: Case<'_>) -> Option<Refusal> {
    let server = case.cluster.primary()?;
    let facts = case.facts(server)?;
    let age = case.view.now.since(case.seen.observations.get(server)?.at);
    let is_outdated = case.seen.doubt.is_some_and(|doubt| doubt < age);
    let is_new = has_just_started(facts) && !is_outdated;
    is_new.then(|| Refusal::PrimaryAlive { server: server.clone() })
}

/// The primary is well for a majority, no replica hears it, and for so long too few have reached it to
/// acknowledge anything: whatever is written there waits.
pub fn is_deserted(case: Case<'_>, span: Micros) -> bool {
    is_deserted_under(case, span, &case.cluster.definition.policy)
}

/// [`is_deserted`] for status. A primary without a free connection is alive and not suspected, so its votes come in calm rounds.
/// A failover asks for fresh ones.
pub(crate) fn seems_deserted(case: Case<'_>, span: Micros) -> bool {
    let look = case.cluster.primary().and_then(|it| case.seen.observations.get(it));
    let is_full =
        look.is_some_and(|it| it.seen.as_ref().is_err_and(|why| why.contains("error 1040")));
    let mut policy = case.cluster.definition.policy.clone();
    if is_full {
        policy.ballot_age_ms = Millis(CALM_BALLOT.0 / 1000);
    }
    is_deserted_under(case, span, &policy)
}

fn is_deserted_under(case: Case<'_>, span: Micros, policy: &Policy) -> bool {
    let Case { cluster, .. } = case;
    let tally = case.seen.tally.as_ref().filter(|tally| cluster.primary() == Some(&tally.primary));
    let verdict = tally.map(|tally| verdict::count(tally, cluster.epoch, policy));
    verdict.is_some_and(|verdict| verdict.up >= verdict.needed && verdict.heard_by.is_empty())
        && ackers::are_cut_off(case, span)
}

/// Rules that rest on the agreed state.
pub(crate) fn agreed(case: Case<'_>, request: Option<&OperatorRequest>) -> Vec<Refusal> {
    let Case { view, cluster, seen } = case;
    let mut out = Vec::new();
    if let Some(open) = &cluster.attempt {
        out.push(Refusal::AttemptOpen { epoch: open.epoch() });
    }
    out.extend(cluster.definition.policy.watch_only.then_some(Refusal::WatchOnly));
    // A dead primary cannot tell that they are gone: then somebody's word has to do.
    let is_waived = request.is_some_and(|request| request.asserted_dead);
    let rival = crate::decide::rules::server::owner::rival(case)
        .filter(|_| !is_waived || cluster.ceded_to.is_some());
    out.extend(rival.map(|who| Refusal::OtherManager { who: who.clone() }));
    let left_ms = super::interval::left_ms(view, cluster);
    if left_ms > 0 && !request.is_some_and(|request| request.interval_waived) {
        let minutes = cluster.definition.policy.last_failover_minutes;
        out.push(Refusal::LastFailoverInterval { left_s: left_ms.div_ceil(1000), minutes });
    }
    if request.is_none() {
        out.extend(cluster.pause.as_ref().map(|pause| Refusal::Paused { by: pause.by() }));
        if !cluster.definition.policy.automatic {
            out.push(Refusal::NotAutomatic);
        }
        let pause = Micros::from(cluster.definition.policy.retry_pause_ms).0;
        let passed = seen.aborted_at.map_or(u64::MAX, |at| view.now.since(at).0);
        if passed < pause {
            out.push(Refusal::RetryPause { left_ms: (pause - passed).div_ceil(1000) });
        }
    }
    out
}

/// Whether an attempt could succeed with what is reached now.
pub fn feasible(case: Case<'_>, fault: Fault, request: Option<&OperatorRequest>) -> Vec<Refusal> {
    feasible_by(&mut Ranker::new(case, request.map(Into::into).unwrap_or_default()), fault, request)
}

/// [`feasible`], with a ranker for that request.
pub(crate) fn feasible_by(
    ranker: &mut Ranker<'_>,
    fault: Fault,
    request: Option<&OperatorRequest>,
) -> Vec<Refusal> {
    let case = ranker.case;
    let Case { cluster, seen, .. } = case;
    if cluster.primary_term().is_none() {
        return vec![Refusal::NoPrimary {
            why: "the managers have not identified a primary yet".into(),
        }];
    }
    let mut out = Vec::new();
    let mut reached = case.reached();
    let is_itself = |name: &ServerName| {
        let facts = case.facts(name);
        facts.is_some_and(|facts| member::is_itself(cluster, name, facts))
    };
    reached.retain(|name| !cluster.is_set_apart(name) && is_itself(name));
    if fault == Fault::Host {
        reached.retain(|name| {
            !cluster.primary().is_some_and(|it| hosts::is_lost_with(case, it, name))
        });
    }
    let received: BTreeMap<ServerName, GtidSet> = reached
        .iter()
        .filter_map(|name| Some((name.clone(), case.facts(name)?.received())))
        .collect();
    let holdings = witness::holdings(case, fault);
    reached.extend(holdings.keys().cloned());
    let accepts_loss = request.is_some_and(|request| request.accepts_loss);
    match cluster.definition.mode {
        Mode::Quorum => match no_quorum(case) {
            Some(refusal) => out.push(refusal),
            None if accepts_loss => {
                let is_asserted = request.is_some_and(|request| request.asserted_dead);
                out.extend(unrevoked(case, &reached).filter(|_| !is_asserted));
            }
            // Without a replica, each witness's copy would seem to begin too late. The missing candidate is the refusal.
            None if received.is_empty() && !holdings.is_empty() => {}
            None => {
                let vouched = vouched(case, fault);
                let disks = readable(cluster, seen, fault);
                let reach = witness::reach(
                    &holdings,
                    &witness::diverged(cluster, seen),
                    &GtidSet::union_of(received.values()),
                );
                let intact = vouched.iter().chain(&reach.usable).cloned().collect();
                let uncovered =
                    coverage_refusals(cluster, seen, &reached, &reach.held, (&intact, &disks));
                out.extend(uncovered.into_iter().map(|it| gap(seen, &holdings, &reach, it)));
                if out.is_empty() {
                    let missing = missing_writes(case, fault, &reach.held, &disks);
                    out.extend(missing.map(|it| gap(seen, &holdings, &reach, it)));
                }
            }
        },
        Mode::Fenced if request.is_some_and(|request| request.asserted_dead) => {}
        Mode::Fenced => out.extend(fence::refusal(case, fault)),
        Mode::BestEffort => {}
    }
    let wanted = request.and_then(|request| request.wanted.as_ref());
    let field = ranker.rank(&received);
    let ackers = |left| if accepts_loss { usize::MAX } else { left };
    reached.retain(|name| !witness::has_disk_fault(case, name));
    let unchosen = choice(cluster, &reached, &field, wanted, ackers);
    // A diverged witness is no acker, even if the primary's binlog makes up for its copy.
    if unchosen.iter().any(|it| matches!(it, Refusal::TooFewAckers { .. }))
        && !out.iter().any(|it| matches!(it, Refusal::WitnessDiverged { .. }))
    {
        out.extend(holdings.keys().find_map(|it| divergence(seen, it)));
    }
    out.extend(unchosen);
    out.extend(held_donor(case, fault, (&received, &holdings), &field));
    out.extend(missing_replicas(case));
    out
}

/// A MySQL replica whose applier is held can pass its transactions on only over SSH, from its relay logs. This is the refusal if
/// the candidate needs them, or may need them after this fault. MariaDB's relay log does not count, because a stop discards it.
fn held_donor(
    case: Case<'_>,
    fault: Fault,
    (received, holdings): (&BTreeMap<ServerName, GtidSet>, &witness::Holdings),
    field: &candidate::Field,
) -> Option<Refusal> {
    let Case { cluster, seen, .. } = case;
    let is_mute = |name: &ServerName| {
        hold::binds_attempts(cluster, seen, name) && seen.logins.get(name) != Some(&Ok(()))
    };
    let is_needed = |name: &ServerName| {
        let Some(facts) = case.facts(name).filter(|it| it.family() == Family::Mysql) else {
            return false;
        };
        let others = received.iter().filter(|(it, _)| !is_mute(it)).map(|(_, set)| set);
        let others = GtidSet::union_of(others.chain([&facts.executed]));
        let at_hand = witness::reach(holdings, &field.diverged, &others).held;
        match fault {
            Fault::Present => !facts.received().common(&field.target).beyond(&at_hand).is_empty(),
            Fault::Process | Fault::ProcessAndLeader | Fault::Host => {
                cluster.primary_term().is_some_and(|it| it.acks == 1 && it.ackers.contains(name))
            }
        }
    };
    let donor = received.keys().find(|it| is_mute(it) && is_needed(it))?.clone();
    Some(Refusal::NotReady { server: field.best.clone()?, blocker: Blocker::DonorHeld { donor } })
}

/// The cause behind a refusal, if a witness does not count because of the transactions in its copy.
fn gap(
    seen: &ClusterView,
    holdings: &witness::Holdings,
    reach: &witness::Reach,
    refusal: Refusal,
) -> Refusal {
    let mut unusable = holdings.iter().filter(|(name, _)| !reach.usable.contains(name));
    match unusable.next().filter(|_| !matches!(refusal, Refusal::Requirement { .. })) {
        Some((witness, it)) => divergence(seen, witness).unwrap_or_else(|| Refusal::WitnessGap {
            witness: witness.clone(),
            gtids: it.purged.beyond(&reach.held).to_string(),
        }),
        None => refusal,
    }
}

fn divergence(seen: &ClusterView, witness: &ServerName) -> Option<Refusal> {
    let gtids = seen.surplus.get(witness)?.to_string();
    Some(Refusal::WitnessDiverged { witness: witness.clone(), gtids })
}

/// An accepted loss does not allow two primaries. This is the refusal if a primary could still have its commits
/// acknowledged, and cannot be fenced.
fn unrevoked(case: Case<'_>, reached: &BTreeSet<ServerName>) -> Option<Refusal> {
    let Case { cluster, seen, .. } = case;
    let is_armed = seen.unarmed.is_none() && !seen.tally.as_ref().is_some_and(Tally::is_unarmed);
    let fenced = readable(cluster, seen, Fault::Present);
    let is_stopped = |primary_term: &PrimaryTerm| {
        is_armed && coverage::is_revoked(primary_term, reached)
            || fenced.contains(&primary_term.primary)
            || cluster.was_replaced(&primary_term.primary)
                && reached.contains(&primary_term.primary)
    };
    let server =
        cluster.to_revoke().into_iter().find(|primary_term| !is_stopped(primary_term))?.primary;
    let why = "its commits need none of the replicas that answer, and the managers cannot log in to its host";
    Some(Refusal::NoFence { server, why: why.into() })
}

/// Replicas that policy wants to come along, and that cannot. What was begun is finished without them.
/// **Source:** MHA, parameter `ignore_fail`.
fn missing_replicas(case: Case<'_>) -> Vec<Refusal> {
    let Case { cluster, .. } = case;
    let is_begun =
        cluster.attempt.is_some() || rescue::is_to_be_repeated(cluster, case.view.wall_ms);
    if !cluster.definition.policy.needs_all_replicas || is_begun {
        return Vec::new();
    }
    let is_needed = |name| !cluster.is_set_apart(name) && places::must_come_along(cluster, name);
    let looks = case.seen.observations.values().filter(|look| is_needed(&look.server));
    let missing = looks.filter_map(|look| {
        let why = match &look.seen {
            Err(why) => why.clone(),
            Ok(facts) => match &facts.replica.as_ref()?.applier {
                applier @ Applier::Broken { code, text } if applier.has_failed() => {
                    format!("{} {code}: {text}", Applier::STOPPED)
                }
                Applier::On | Applier::Off | Applier::Broken { .. } => return None,
            },
        };
        Some(Refusal::ReplicaNeeded { server: look.server.clone(), why })
    });
    missing.collect()
}

/// What stands against promoting anybody, or the server asked for. `left` are the ackers it would
/// have, given how many were found among the reached.
pub(crate) fn choice(
    cluster: &ClusterState,
    reached: &BTreeSet<ServerName>,
    field: &candidate::Field,
    wanted: Option<&ServerName>,
    left: impl Fn(usize) -> usize,
) -> Vec<Refusal> {
    let mut out = Vec::new();
    let asked = field.ranking.iter().find(|ranked| Some(&ranked.server) == wanted);
    match (wanted, asked, &field.best) {
        (Some(server), None, _) => {
            let why = "it is not a replica of this cluster".into();
            out.push(Refusal::CandidateRefused { server: server.clone(), why });
        }
        (Some(server), Some(ranked), _) if !ranked.against.is_empty() => {
            let why = ranked.against.join(", ");
            out.push(Refusal::CandidateRefused { server: server.clone(), why });
        }
        (_, _, None) => {
            let against = field.ranking.iter();
            let against = against.map(|r| format!("{}: {}", r.server, r.against.join(", ")));
            out.push(Refusal::NoCandidate { against: against.collect() });
        }
        (_, _, Some(candidate)) => {
            let ackers = ackers_for(cluster, candidate, reached, field);
            let (left, acks) = (left(ackers.len()), first_acks(cluster, &ackers, field));
            if left < acks as usize {
                out.push(Refusal::TooFewAckers { candidate: candidate.clone(), left, acks });
            }
        }
    }
    out
}

/// The ackers that somebody vouches for, as [`super::progress`] will ask once they are stopped: this
/// leader; and other managers by their ballots, for those that have been up long enough to tell that
/// they did not restart since. After the loss of the leader whoever leads next counts as it did.
fn vouched(case: Case<'_>, fault: Fault) -> BTreeSet<ServerName> {
    let Case { view, seen, .. } = case;
    let limit = match fault {
        Fault::Present | Fault::Process | Fault::Host => {
            case.cluster.definition.policy.ballot_age_ms.into()
        }
        Fault::ProcessAndLeader => CALM_BALLOT,
    };
    let tally = seen.tally.clone().map(|mut tally| {
        tally.ballots.retain(|manager, _| *manager != view.me);
        tally
    });
    let by_others: Vec<&ServerName> = tally.iter().flat_map(|tally| tally.vouched(limit)).collect();
    let others = view.voters.iter().filter(|manager| **manager != view.me).count();
    let is_own = |server: &ServerName| match fault {
        Fault::Present | Fault::Process | Fault::Host => seen.vouched.contains(server),
        Fault::ProcessAndLeader => by_others.iter().filter(|by| **by == server).count() >= others,
    };
    let is_old = |server: &ServerName| {
        let facts = case.facts(server);
        facts.is_some_and(|facts| vouch::is_older(facts, Micros(0)))
    };
    let known = by_others.iter().copied().chain(&seen.vouched);
    let known = known.filter(|name| is_own(name) || by_others.contains(name) && is_old(name));
    let entrants = case
        .cluster
        .members
        .keys()
        .filter(|it| crate::decide::rules::server::new_acker::is_intact(case, it));
    known.chain(entrants).cloned().collect()
}

/// The acknowledged writes cannot be identified without GTIDs, and cannot be collected from every MariaDB server.
fn no_quorum(case: Case<'_>) -> Option<Refusal> {
    let definition = &case.cluster.definition;
    let by_place = places::are_all(case).then_some(places::NO_QUORUM);
    definition.servers.iter().find_map(|server| {
        let facts = match case.cluster.is_primary(&server.name) {
            true => case.seen.last_answer(&server.name)?,
            false => case.facts(&server.name)?,
        };
        let why = by_place.or_else(|| mariadb::no_quorum(definition, facts))?;
        Some(Refusal::Unsupported { server: server.name.clone(), what: why.into() })
    })
}

/// Primaries whose own logs may give what their ackers do not (docs/internals/safety-argument.md): this leader is
/// logged in to their hosts. A host that dies with its mysqld is noticed within seconds, and then the
/// attempt is undone. Whether the next leader is logged in, this one does not know.
fn readable(cluster: &ClusterState, seen: &ClusterView, fault: Fault) -> BTreeSet<ServerName> {
    let primaries = cluster.primary_terms.iter().map(|primary_term| &primary_term.primary);
    let is_there = |name: &&ServerName| {
        let server = cluster.definition.server(name);
        server.is_some_and(|server| server.ssh.is_some()) && seen.logins.get(*name) == Some(&Ok(()))
    };
    match fault {
        Fault::Present | Fault::Process => primaries.filter(is_there).cloned().collect(),
        Fault::Host | Fault::ProcessAndLeader => BTreeSet::new(),
    }
}

fn coverage_refusals(
    cluster: &ClusterState,
    seen: &ClusterView,
    reached: &BTreeSet<ServerName>,
    union: &GtidSet,
    (vouched, disks): (&BTreeSet<ServerName>, &BTreeSet<ServerName>),
) -> Vec<Refusal> {
    let told = seen.tally.as_ref().is_some_and(Tally::is_unarmed);
    let told = told.then(|| {
        "when a manager last saw it, its commits did not wait for the configured semi-sync \
             acknowledgements"
            .to_owned()
    });
    if let Some((what, primary_term)) = seen.unarmed.clone().or(told).zip(cluster.primary_term()) {
        return vec![Refusal::Requirement { server: primary_term.primary.clone(), what }];
    }
    let intact: BTreeSet<ServerName> = reached.intersection(vouched).cloned().collect();
    let primary_terms = cluster.to_revoke();
    // A candidate that is replaced hands on all that it has by itself.
    let stands_down = |name: &ServerName| cluster.was_replaced(name) && reached.contains(name);
    let mut uncovered =
        primary_terms.iter().filter(|it| !disks.contains(&it.primary) && !stands_down(&it.primary));
    let uncovered = uncovered.find(|primary_term| {
        !coverage::is_revoked(primary_term, reached)
            || !coverage::is_covered(primary_term, &intact, union)
    });
    let refusal = uncovered.map(|primary_term| Refusal::NoCoverage {
        reached: primary_term.ackers.intersection(&intact).cloned().collect(),
        restarted: primary_term.ackers.intersection(&(reached - &intact)).cloned().collect(),
        ackers: primary_term.ackers.len(),
        acks: primary_term.acks,
    });
    refusal.into_iter().collect()
}

/// Whether the reached ackers alone do not prove the acknowledged writes. The primary is then killed first, so that its
/// binlog can be read.
pub(crate) fn needs_binlog(case: Case<'_>) -> bool {
    let mut reached = case.reached();
    reached.retain(|name| !case.cluster.is_set_apart(name));
    let received =
        GtidSet::union_of(reached.iter().filter_map(|it| Some(case.facts(it)?.received())));
    let holdings = witness::holdings(case, Fault::Present);
    let reach = witness::reach(&holdings, &witness::diverged(case.cluster, case.seen), &received);
    let intact = vouched(case, Fault::Present).into_iter().chain(reach.usable).collect();
    reached.extend(holdings.into_keys());
    !coverage_refusals(case.cluster, case.seen, &reached, &reach.held, (&intact, &BTreeSet::new()))
        .is_empty()
}

/// The refusal of [`coverage::committed`]. While the primary commits, each of its probes is ahead of the replicas'.
fn missing_writes(
    case: Case<'_>,
    fault: Fault,
    held: &GtidSet,
    disks: &BTreeSet<ServerName>,
) -> Option<Refusal> {
    let server = case.cluster.primary().filter(|it| !disks.contains(*it))?;
    let primary =
        if fault == Fault::Present { case.facts(server) } else { case.seen.last_answer(server) };
    let is_over = case.seen.doubt.is_some() && dead(case, None).is_empty()
        || primary.is_some_and(|facts| !facts.is_writable());
    let missing = is_over.then(|| coverage::committed(case).beyond(held))?;
    (!missing.is_empty())
        .then(|| Refusal::WritesMissing { server: server.clone(), gtids: missing.to_string() })
}

/// Acknowledgements that a new primary's commits will wait for.
pub fn wanted_acks(cluster: &ClusterState) -> u32 {
    let wanted = cluster.definition.wanted_acks();
    let agreed = cluster.primary_term().filter(|_| witness::are_awaited(cluster));
    agreed.map_or(wanted, |primary_term| wanted.min(primary_term.acks.max(1)))
}

/// The acknowledgements that the first commits of a new primary with these ackers wait for. A repair task raises the number
/// once another witness has its new copy.
pub(crate) fn first_acks(
    cluster: &ClusterState,
    ackers: &BTreeSet<ServerName>,
    field: &candidate::Field,
) -> u32 {
    match (wanted_acks(cluster), ackers.len()) {
        (2, 1) if ackers.is_subset(&field.stand_ins) => 1,
        (1, _) if !ackers.is_disjoint(&field.beside) => 2,
        (wanted, _) => wanted,
    }
}

/// The servers and witnesses that would acknowledge `candidate`'s commits: frozen, and defined as ackers. Those that are set
/// aside, have not rejoined, or have errant transactions count only if the others are too few.
pub fn ackers_for(
    cluster: &ClusterState,
    candidate: &ServerName,
    recruits: &BTreeSet<ServerName>,
    field: &candidate::Field,
) -> BTreeSet<ServerName> {
    if wanted_acks(cluster) == 0 || field.unfollowable.contains(candidate) {
        return BTreeSet::new();
    }
    let is_clean = |name: &ServerName| {
        let found = fitness::recorded(cluster, name);
        let found = if field.formers.contains(name) { found.once_rejoined() } else { found };
        let found = if field.recallable.contains(name) { found.once_recalled() } else { found };
        found.allows(Purpose::Acker)
            && !field.immovable.contains(name)
            && (!field.errant.contains_key(name) || field.tolerated.contains_key(name))
    };
    let mut ackers = cluster.definition.ackers_of(candidate);
    let is_locked = |name: &ServerName| {
        cluster.locks.get(candidate).is_some_and(|locked| locked.contains(name))
    };
    ackers.retain(|name| recruits.contains(name) && is_clean(name) && !is_locked(name));
    ackers.extend(witness::ackers_for(cluster, candidate, &(recruits - &field.diverged)));
    let is_errant = |name: &ServerName| field.errant.contains_key(name);
    let is_former = |name: &ServerName| field.formers.contains(name);
    let is_aside = |name: &ServerName| field.recallable.contains(name);
    for is_spare in [&is_aside as &dyn Fn(&ServerName) -> bool, &is_former, &is_errant] {
        if ackers.iter().filter(|name| !is_spare(name)).count() >= wanted_acks(cluster) as usize {
            ackers.retain(|name| !is_spare(name));
        }
    }
    ackers
}
