//! Decides which replicas a pass of `conclave verify` compares, and when it may read. docs/internals/comparison.md has the method.

mod dispute;
mod filters;

pub use self::{
    dispute::{Dispute, Ruling},
    filters::Filters,
};
use super::{aside, chain, member};
use crate::{
    decide::{case::Case, view::View},
    model::{
        Actor, Applier, ClusterName, Family, Receiver, ServerFacts, ServerName,
        comparison::{Absence, Part, Pass, PassStep, Scope, Verdict, Wait},
    },
    state::{GroupState, Standing},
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

fn is_supported(facts: &ServerFacts) -> bool {
    facts.family() == Family::MariaDb || facts.release() >= (8, 0)
}

/// The replicas for `note.never_verified`.
pub(super) fn never_compared(case: Case<'_>) -> Vec<ServerName> {
    let Case { view, cluster, seen } = case;
    let primary = cluster.primary().and_then(|it| seen.last_answer(it));
    let is_due = primary.is_some_and(is_supported)
        && view.group.format >= GroupState::HEALS_IN_PLACE
        && cluster.running_pass().is_none();
    let replicas = cluster.members.iter().filter(|(name, it)| {
        is_due
            && !cluster.is_primary(name)
            && member::is_member(cluster, name)
            && it.compared.last.is_none()
            && !it.compared.differs()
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
    (!runs || is_lost || !aside::has_own_source(cluster, server, facts))
        .then_some(Absence::NotReplicating)
}

/// A new pass.
///
/// # Errors
/// The reason against it, as a clause.
pub fn plan(
    view: &View,
    name: &ClusterName,
    scope: Scope,
    rate: u32,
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
    let last = cluster.pass.as_ref().map_or(0, |it| it.id);
    let pass = Pass {
        id: view.wall_ms.max(last + 1),
        actor,
        scope,
        rate,
        primary: primary.clone(),
        replicas,
        turn: 0,
        cursor: None,
        tally: Default::default(),
        findings: Vec::new(),
        wait: None,
        ended_ms: None,
        error: None,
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

/// `None`: no pass is running.
pub fn next(view: &View, name: &ClusterName) -> Option<Turn> {
    let case = Case::of(view, name)?;
    let Case { cluster, seen, .. } = case;
    let (pass, primary) = cluster.running_pass().zip(cluster.primary())?;
    if cluster.attempt.is_some() || cluster.running_routine().is_some() || !seen.running.is_empty()
    {
        return Some(Turn::Wait(Wait::OtherWork));
    }
    if *primary != pass.primary {
        let was_equal = pass
            .replicas
            .get(primary)
            .is_some_and(|it| it.verdict() == Verdict::Equal && !it.has_filtered);
        return Some(match was_equal {
            true => Turn::Record(PassStep::Rebase),
            false => Turn::Stop(format!(
                "{primary} has become the primary, and was not known to be equal to {}",
                pass.primary
            )),
        });
    }
    if let Some(why) = no_replica(pass) {
        return Some(Turn::Stop(why));
    }
    let is_well = |it: &&ServerFacts| {
        member::is_itself(cluster, primary, it) && seen.doubt.is_none() && seen.stuck.is_none()
    };
    let Some(source) = case.facts(primary).filter(is_well) else {
        return Some(Turn::Wait(Wait::Primary));
    };
    let mut replicas = Vec::new();
    for server in pass.compared() {
        if cluster.members.get(server).is_some_and(|it| it.uuid != pass.replicas[server].uuid) {
            return Some(Turn::Record(PassStep::Leave(server.clone(), Absence::Replaced)));
        }
        match absence(case, server) {
            Some(Absence::NoMember) => {
                return Some(Turn::Record(PassStep::Leave(server.clone(), Absence::NoMember)));
            }
            Some(why) => return Some(Turn::Wait(Wait::Server(server.clone(), why))),
            None => {}
        }
        let facts = case.facts(server)?;
        let relays: Vec<&ServerFacts> = chain::relays_in_use(cluster, seen, server)
            .into_iter()
            .filter_map(|it| seen.last_answer(it))
            .collect();
        let links = || relays.iter().chain([&facts]).filter_map(|it| it.replica.as_ref());
        let delay: u64 = links().map(|it| it.delay_seconds).sum();
        if links().any(|it| it.lag_seconds.is_some_and(|lag| lag > delay + LAG_S)) {
            return Some(Turn::Wait(Wait::Lag(server.clone())));
        }
        let logs = relays.iter().chain([&source]).map(|it| it.settings.binlog_filters.as_str());
        replicas.push(Replica {
            name: server.clone(),
            filters: Filters::of(links().map(|it| it.filters.as_str()).chain(logs)),
            is_delayed: delay > LAG_S,
            has_other_release: facts.product() != source.product(),
        });
    }
    Some(Turn::Read(replicas))
}
