//! The candidates as they stand before any receiver is stopped.

use std::collections::BTreeMap;

use super::{
    candidate::{self, Choice},
    gate, postponement,
};
use crate::{
    decide::{
        case::Case,
        rules::server::{backlog, errant, fault::Fault, member, readiness, traits, witness},
    },
    model::{
        Applier, Blocker, Family, GtidSet, Micros, Millis, Receiver, Refusal, ReplicaFacts,
        ServerName,
    },
};

/// A candidate with a shorter backlog counts as ready.
const SHORT_BACKLOG: Millis = Millis(2_000);

/// The error of a receiver whose password has expired.
const EXPIRED: u32 = 1862;

pub(crate) fn field(case: Case<'_>, choice: Choice<'_>) -> candidate::Field {
    candidate::rank_for(case, &received(case), choice)
}

/// The transactions of each server that [`field`] ranks.
pub(crate) fn received(case: Case<'_>) -> BTreeMap<ServerName, GtidSet> {
    let Case { cluster, .. } = case;
    let mut reached = case.reached();
    reached.retain(|server| !cluster.is_primary(server) || cluster.was_replaced(server));
    reached.retain(|name| case.facts(name).is_some_and(|it| member::is_itself(cluster, name, it)));
    reached.into_iter().filter_map(|s| Some((s.clone(), case.facts(&s)?.received()))).collect()
}

/// The refusal if the best candidate could not take writes after its promotion.
pub(crate) fn not_ready(case: Case<'_>, field: &candidate::Field) -> Option<Refusal> {
    not_ready_after(case, field, Fault::Present)
}

/// [`not_ready`], without the witnesses that this fault takes.
pub(crate) fn not_ready_after(
    case: Case<'_>,
    field: &candidate::Field,
    fault: Fault,
) -> Option<Refusal> {
    let Case { cluster, .. } = case;
    let server = field.best.clone()?;
    let mut able = case.reached();
    able.retain(|name| !cluster.is_set_apart(name));
    able.extend(
        witness::holdings(case, fault).into_keys().filter(|it| !witness::has_disk_fault(case, it)),
    );
    let ackers = gate::ackers_for(cluster, &server, &able, field);
    let mut blockers = crate::decide::rules::server::check::blockers(case, &server);
    // A server that is set aside follows the candidate only as its acker.
    blockers.retain(|it| {
        it.replica().is_none_or(|it| {
            ackers.contains(it) || !crate::decide::rules::server::aside::is_recallable(case, it)
        })
    });
    // MariaDB keeps a source's temporary tables for one replication connection, and a fetch uses another one.
    let may_fetch = fault != Fault::Present && !cluster.witnesses.is_empty();
    if may_fetch && case.facts(&server).is_some_and(|it| it.conditions.has_temporary_tables) {
        let what = "it replicates a temporary table, which transactions from a witness could not use; every server needs binlog_format = ROW".into();
        blockers.push(Blocker::Setting { what, is_fatal: true });
    }
    blockers.extend(without_pair(case, &ackers).filter(|_| may_fetch));
    let of_vip = readiness::keeps_writer_away(&cluster.definition, &blockers);
    readiness::fatal(blockers, &ackers, needed(case, &ackers))
        .or(of_vip)
        .map(|blocker| Refusal::NotReady { server, blocker })
        .or_else(|| without_donor(case, field))
}

/// A candidate whose receiver is stopped needs the transactions of a donor. The donor may be unable to execute them, or may
/// refuse the candidate's login. MySQL may get them from the donor's relay logs, unless a lock is held there. A donor with
/// filters or errant rows can give them only from its relay logs.
fn without_donor(case: Case<'_>, field: &candidate::Field) -> Option<Refusal> {
    let best = field.best.as_ref()?;
    let is_cut_off =
        |link: &ReplicaFacts| link.receiver == Receiver::Off || link.is_refused_with(EXPIRED);
    let candidate = case.facts(best).filter(|it| {
        it.replica.as_ref().is_none_or(is_cut_off) && case.cluster.attempt.is_none()
    })?;
    let lacks = field.target.beyond(&candidate.received());
    let holds = |name: &ServerName| {
        !lacks.is_empty()
            && !case.cluster.is_primary(name)
            && case.facts(name).is_some_and(|it| lacks.is_subset(&it.received()))
    };
    let blocked = |server: ServerName| {
        let facts = case.facts(&server)?;
        let needs_replication = facts.family() == Family::MariaDb;
        let is_needed = case.cluster.definition.mode.keeps_every_write();
        let is_refusal = |it: &Blocker| match it {
            Blocker::Login { replica, .. } | Blocker::LoginError { replica, .. } => {
                (is_needed || needs_replication) && replica == best
            }
            Blocker::Purged { replica, .. } => is_needed && replica == best,
            _ => false,
        };
        if let Some(blocker) = crate::decide::rules::server::check::blockers(case, &server)
            .into_iter()
            .find(is_refusal)
        {
            return Some(Refusal::NotReady { server, blocker });
        }
        let held = Refusal::NotReady {
            server: best.clone(),
            blocker: Blocker::DonorHeld { donor: server.clone() },
        };
        let is_errant =
            field.errant.get(&server).is_some_and(|it| errant::may_change_rows(case, &server, it));
        if is_needed
            && facts.settings.purges_relay_logs
            && (is_errant || field.partial.contains(&server))
        {
            return Some(held);
        }
        let link = facts.replica.as_ref().filter(|_| !lacks.is_subset(&facts.executed))?;
        if needs_replication && (link.applier.has_failed() || link.delay_seconds > 0) {
            return Some(held);
        }
        let by = readiness::blockages(case.seen, &server, case.view.now)
            .find(|it| it.stops_commits())?
            .clone();
        Some(Refusal::NotReady { server, blocker: Blocker::Blocked { by } })
    };
    case.reached().into_iter().filter(holds).map(blocked).collect::<Option<Vec<_>>>()?.pop()
}

/// The blocker if the next ackers are witnesses of which no two can pair.
fn without_pair(
    case: Case<'_>,
    ackers: &std::collections::BTreeSet<ServerName>,
) -> Option<Blocker> {
    let misses = |one: &ServerName, other: &ServerName| {
        case.seen
            .witness(one, case.view.now)
            .zip(case.cluster.definition.witness(other))
            .is_some_and(|(one, other)| {
                one.silent_peers.contains(&(other.host.clone(), other.port))
            })
    };
    let are_apart = ackers.len() > 1
        && ackers.iter().all(|one| ackers.iter().all(|other| one == other || misses(one, other)));
    are_apart.then(|| {
        let names: Vec<&str> = ackers.iter().map(ServerName::as_str).collect();
        Blocker::Setting {
            what: format!(
                "the witnesses {} do not reach each other, so they would \
                 acknowledge none of its commits",
                names.join(" and ")
            ),
            is_fatal: true,
        }
    })
}

/// How many of these ackers a commit needs. A paired witness acknowledges only together with another one.
fn needed(case: Case<'_>, ackers: &std::collections::BTreeSet<ServerName>) -> u32 {
    let are_paired = !ackers.is_empty()
        && case.cluster.primary_term().is_some_and(|it| ackers.is_subset(&it.paired));
    gate::wanted_acks(case.cluster) + u32::from(are_paired)
}

/// A wait of the first commit after a failover.
pub(crate) struct Delay {
    pub(crate) server: ServerName,
    pub(crate) ms: Millis,
    /// The commit waits for an applier. Otherwise it waits for a receiver.
    pub(crate) is_applier: bool,
}

/// The waits of the first commit, which follow one another.
pub(crate) fn delays(case: Case<'_>, field: &candidate::Field, fault: Fault) -> Vec<Delay> {
    let Some(server) = field.best.clone() else { return Vec::new() };
    let mut able = case.reached();
    able.retain(|name| !case.cluster.is_set_apart(name));
    let holdings = witness::holdings(case, fault);
    let all = witness::reach(&holdings, &field.diverged, &field.target).held;
    able.extend(holdings.into_keys());
    let ackers = gate::ackers_for(case.cluster, &server, &able, field);
    let acker = backlog::of_ackers(case, ackers.clone(), needed(case, &ackers));
    let applier = Delay {
        ms: backlog::of_applier(case, &server, &all),
        server: server.clone(),
        is_applier: true,
    };
    let ms = match all.beyond(&field.target).is_empty() {
        true => backlog::of_receiver(case, &server, &all),
        false => backlog::of_fetch(case, &server, &all),
    };
    let receiver = Delay { ms, server, is_applier: false };
    // The candidate applies while it receives.
    let own = if receiver.ms > applier.ms { receiver } else { applier };
    [own]
        .into_iter()
        .chain(acker.map(|(ms, server, is_applier)| Delay { server, ms, is_applier }))
        .collect()
}

/// The refusal of an automatic failover while the primary may be alive, or about to restart, and its successor is not
/// ready. The failover would only add an outage.
pub(crate) fn too_early(case: Case<'_>) -> Option<Refusal> {
    let Case { cluster, seen, .. } = case;
    let primary = cluster.primary().filter(|_| cluster.attempt.is_none())?;
    let is_silent = !seen.tally.as_ref().is_some_and(postponement::is_refusing_a_majority);
    if !is_silent && !traits::of(case, primary).is_restarted_by_systemd() {
        return None;
    }
    let field = field(case, Choice::default());
    // Only a blockage of the candidate is sure. Any other blocker holds the failover up for a limited time.
    let budget = Micros::from(cluster.definition.policy.progress_budget_ms);
    let is_fresh = seen.doubt.is_some_and(|doubt| doubt < budget);
    let is_sure = |it: &Refusal| matches!(it, Refusal::NotReady { blocker: Blocker::Blocked { .. }, server } if field.best.as_ref() == Some(server));
    let refusal = not_ready(case, &field).filter(|it| is_sure(it) || is_silent && is_fresh);
    // A receiver gets nothing from a silent primary, so its backlog counts for a limited time too.
    let target = is_fresh.then_some(&field.target);
    refusal.or_else(|| backlog(case, primary, field.best.clone()?, target).filter(|_| is_silent))
}

/// Where the fence comes first, the candidate applies a long backlog before the failover begins.
fn backlog(
    case: Case<'_>,
    primary: &ServerName,
    server: ServerName,
    target: Option<&GtidSet>,
) -> Option<Refusal> {
    let Case { cluster, seen, .. } = case;
    let has_host =
        seen.logins.get(primary) == Some(&Ok(())) && !seen.silent_hosts.contains_key(primary);
    let kills_first = cluster.definition.has_power_switch()
        || cluster.definition.fence_agent(primary).is_some()
        || has_host
            && (!postponement::can_withhold(&cluster.definition, primary)
                || gate::needs_binlog(case));
    let facts = case.facts(&server).filter(|_| kills_first)?;
    facts.replica.as_ref().filter(|link| link.applier == Applier::On)?;
    let to_receive = target.map(|it| backlog::of_receiver(case, &server, it)).unwrap_or_default();
    let ms = backlog::estimate(case, &server, &facts.received()).max(to_receive);
    (ms > SHORT_BACKLOG).then_some(Refusal::NotReady { server, blocker: Blocker::Backlog { ms } })
}
