//! Decides which replicas a pass of `conclave verify` compares, and when it may read. docs/internals/comparison.md has the method.

mod dispute;
mod filters;
mod load;

pub use self::{
    dispute::{Dispute, Ruling},
    filters::Filters,
    load::Load,
};
use crate::{
    decide::{
        case::Case,
        rules::server::{ackers, chain, member},
        view::View,
    },
    model::{
        Actor, Applier, ClusterName, Family, Receiver, ServerFacts, ServerName,
        comparison::{Absence, Part, Pass, PassStep, Scope, Verdict, Wait},
    },
    state::Standing,
};

/// A pass waits while a replica lags by more seconds than this, beyond its delay. It does not wait for a longer delay.
const LAG_S: u64 = 5;

/// A replica that a pass reads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Replica {
    pub name: ServerName,
    pub filters: Filters,
    pub is_delayed: bool,
    pub has_other_release: bool,
}

/// The next action of the leader that runs a pass.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Turn {
    Read(Vec<Replica>),
    Wait(Wait),
    Record(PassStep),
    Stop(String),
}

/// The seconds for which a pass waits for a replica before it goes on without that replica, and the reason that it then records.
pub fn patience(pass: &Pass, wait: &Wait) -> Option<(u64, PassStep)> {
    let (server, why, seconds) = match wait {
        Wait::Server(server, why) => (server, why.clone(), 10),
        Wait::Lag(server) => (server, Absence::Behind, 60),
        Wait::OtherWork | Wait::Primary => return None,
    };
    let is_alone = pass.compared().all(|it| it == server);
    Some((if is_alone { 3600 } else { seconds }, PassStep::Leave(server.clone(), why)))
}

/// The absent replica that a pass awaits at its end, and the seconds of that wait. A short pass waits only for the next probes.
pub fn awaited_at_end(pass: &Pass) -> Option<(u64, Wait)> {
    let wait = pass.replicas.iter().find_map(|(name, it)| {
        Some(Wait::Server(name.clone(), it.absence.clone().filter(Absence::is_passing)?))
    })?;
    Some(((pass.tally.worked_ms / 1000).clamp(3, 3600), wait))
}

fn is_supported(facts: &ServerFacts) -> bool {
    facts.family() == Family::MariaDb || facts.release() >= (8, 0)
}

/// The replicas for `note.never_verified`.
pub(crate) fn never_compared(case: Case<'_>) -> Vec<ServerName> {
    let Case { cluster, seen, .. } = case;
    let primary = cluster.primary().and_then(|it| seen.last_answer(it));
    let is_due = primary.is_some_and(is_supported) && cluster.running_pass().is_none();
    let replicas = cluster.members.iter().filter(|(name, it)| {
        is_due
            && !cluster.is_primary(name)
            && member::is_member(cluster, name)
            && it.compared.last.is_none()
            && !it.compared.differs_in_rows()
    });
    replicas.map(|(name, _)| name.clone()).collect()
}

/// The reason why a replica cannot be compared now.
fn absence(case: Case<'_>, server: &ServerName) -> Option<Absence> {
    let Case { cluster, .. } = case;
    if cluster.members.get(server).is_none_or(|it| it.standing != Standing::Member) {
        return Some(Absence::NoMember);
    }
    let Some(facts) = case.facts(server).filter(|it| member::is_itself(cluster, server, it)) else {
        return Some(Absence::Unreachable);
    };
    let runs = facts
        .replica
        .as_ref()
        .is_some_and(|it| it.receiver == Receiver::On && it.applier == Applier::On);
    // A binlog position of the primary means nothing behind a relay.
    let is_lost =
        facts.has_no_gtids() && !chain::relays_in_use(cluster, case.seen, server).is_empty();
    (!runs || is_lost || !cluster.has_own_source(server, facts)).then_some(Absence::NotReplicating)
}

/// Whether a pass could read the replica now.
pub(crate) fn is_readable(case: Case<'_>, server: &ServerName) -> bool {
    let source = case.cluster.primary().and_then(|it| case.facts(it));
    source.is_some_and(|it| readable(case, it, server).is_ok())
}

/// A new pass. Without a rate, it follows the servers' load.
///
/// # Errors
/// The reason against it, as a clause.
pub fn plan(
    view: &View,
    name: &ClusterName,
    scope: Scope,
    rate: Option<u32>,
    actor: Actor,
) -> Result<Pass, String> {
    let case =
        Case::of(view, name).ok_or_else(|| format!("the managers have not probed {name} yet"))?;
    let Case { cluster, .. } = case;
    let primary = cluster.primary().ok_or("the managers have not identified a primary yet")?;
    let facts =
        case.facts(primary).ok_or_else(|| format!("the primary {primary} does not answer"))?;
    if !is_supported(facts) {
        return Err(format!(
            "conclave verify needs MySQL 8.0 or newer, or MariaDB; {primary} runs {}",
            facts.product()
        ));
    }
    if scope.server.as_ref() == Some(primary) {
        return Err(format!("{primary} is the primary; name a replica"));
    }
    let replicas = cluster
        .members
        .iter()
        .filter(|(it, _)| *it != primary && scope.server.as_ref().is_none_or(|only| only == *it));
    let replicas = replicas
        .map(|(name, it)| (name.clone(), Part { absence: absence(case, name), ..it.part() }))
        .collect();
    let last = cluster.passes().map(|it| it.id).max().unwrap_or(0);
    // An operator who names an excluded schema or table wants it compared.
    let mut excluded = cluster.definition.policy.verify_exclude.clone();
    excluded.retain(|it| scope.is_whole() || scope.table.is_none() && it.contains('.'));
    let pass = Pass {
        id: view.wall_ms.max(last + 1),
        actor,
        scope,
        rate: rate.unwrap_or(0),
        primary: primary.clone(),
        replicas,
        turn: 0,
        cursor: None,
        tally: Default::default(),
        findings: Vec::new(),
        wait: None,
        ended_ms: None,
        error: None,
        is_by_table: true,
        follows_load: rate.is_none(),
        excluded,
    };
    no_replica(&pass).map_or(Ok(pass), Err)
}

fn no_replica(pass: &Pass) -> Option<String> {
    let absent = pass
        .replicas
        .iter()
        .filter_map(|(name, it)| Some(format!("; {name} {}", it.absence.as_ref()?.words())));
    pass.compared()
        .next()
        .is_none()
        .then(|| format!("no replica can be compared{}", absent.collect::<String>()))
}

/// `None`: that pass is not running.
pub fn next(view: &View, name: &ClusterName, id: u64) -> Option<Turn> {
    let case = Case::of(view, name)?;
    let Case { cluster, seen, .. } = case;
    let (pass, primary) = cluster.running_passes().find(|it| it.id == id).zip(cluster.primary())?;
    if !pass.is_by_table {
        return Some(Turn::Stop(
            "the managers are being upgraded; the next pass begins at this table".into(),
        ));
    }
    if cluster.attempt.is_some() || cluster.running_routine().is_some() || !seen.running.is_empty()
    {
        return Some(Turn::Wait(Wait::OtherWork));
    }
    if *primary != pass.primary {
        let was_equal = pass
            .replicas
            .get(primary)
            .is_some_and(|it| it.verdict() == Verdict::Equal && !it.has_filtered)
            && !pass.has_extra_table(primary);
        return Some(match was_equal {
            true => Turn::Record(PassStep::Rebase),
            false => Turn::Stop(format!(
                "{primary} has become the primary, and was not known to be equal to {}",
                pass.primary
            )),
        });
    }
    let is_well = |it: &&ServerFacts| {
        member::is_itself(cluster, primary, it) && seen.doubt.is_none() && !ackers::is_stuck(case)
    };
    let Some(source) = case.facts(primary).filter(is_well) else {
        return Some(Turn::Wait(Wait::Primary));
    };
    let mut replicas = Vec::new();
    let mut first_wait = None;
    for (server, part) in &pass.replicas {
        let leave = |why| Some(Turn::Record(PassStep::Leave(server.clone(), why)));
        match (&part.absence, readable(case, source, server)) {
            (Some(why), _) if !why.is_passing() => {}
            _ if cluster.members.get(server).is_some_and(|it| it.uuid != part.uuid) => {
                return leave(Absence::Replaced);
            }
            (_, Err(Wait::Server(_, Absence::NoMember))) => return leave(Absence::NoMember),
            (Some(_), Ok(_)) => return Some(Turn::Record(PassStep::Return(server.clone()))),
            (Some(_), Err(_)) => {}
            (None, Ok(replica)) => replicas.push(replica),
            (None, Err(wait)) => first_wait = first_wait.or(Some(wait)),
        }
    }
    Some(
        no_replica(pass)
            .map(Turn::Stop)
            .or(first_wait.map(Turn::Wait))
            .unwrap_or(Turn::Read(replicas)),
    )
}

/// The replica, or the reason why a pass cannot read it now.
fn readable(case: Case<'_>, source: &ServerFacts, server: &ServerName) -> Result<Replica, Wait> {
    let Case { cluster, seen, .. } = case;
    let facts = match absence(case, server) {
        Some(why) => Err(why),
        None => case.facts(server).ok_or(Absence::Unreachable),
    };
    let facts = facts.map_err(|why| Wait::Server(server.clone(), why))?;
    let relays: Vec<&ServerFacts> = chain::relays_in_use(cluster, seen, server)
        .into_iter()
        .filter_map(|it| seen.last_answer(it))
        .collect();
    let links = || relays.iter().chain([&facts]).filter_map(|it| it.replica.as_ref());
    let delay: u64 = links().map(|it| it.delay_seconds).sum();
    if links().any(|it| it.lag_seconds.is_some_and(|lag| lag > delay + LAG_S)) {
        return Err(Wait::Lag(server.clone()));
    }
    let logs = relays.iter().chain([&source]).map(|it| it.settings.binlog_filters.as_str());
    Ok(Replica {
        name: server.clone(),
        filters: Filters::of(links().map(|it| it.filters.as_str()).chain(logs)),
        is_delayed: delay > LAG_S,
        has_other_release: facts.product() != source.product(),
    })
}
