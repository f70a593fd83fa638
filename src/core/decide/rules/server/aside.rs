//! Sets a replica aside that a person is working on, and returns it. The managers then treat it as a drained server.

use super::{ackers, errant, member};
use crate::{
    decide::case::Case,
    model::{Applier, GtidSet, Interference, Receiver, ServerFacts, ServerName},
    state::{ClusterState, Command, Standing},
};

/// A server with more unread errant transactions than this counts as a second writer at once.
const UNREAD: u64 = 10;

fn command(cluster: &ClusterState, server: &ServerName, seen: Option<Interference>) -> Command {
    let (name, server) = (cluster.definition.name.clone(), server.clone());
    Command::SetAside { cluster: name, epoch: cluster.epoch, server, seen }
}

/// A change that this manager has seen, and that the record lacks. No repair of the server begins meanwhile.
pub(crate) fn unrecorded(case: Case<'_>, server: &ServerName) -> Option<Interference> {
    let (change, _) = case.seen.interferences.get(server)?;
    let member = case.cluster.members.get(server).filter(|_| !case.cluster.is_primary(server))?;
    Some(*change).filter(|it| !member.allows_for(*it))
}

/// Whether a person may just have promoted this server. The primary's next probe shows whether it still takes writes.
pub(crate) fn may_be_promoted(case: Case<'_>, server: &ServerName) -> bool {
    let Case { cluster, seen, .. } = case;
    let primary =
        cluster.primary().filter(|it| case.facts(it).is_some_and(ServerFacts::is_writable));
    let look = primary.and_then(|it| seen.observations.get(it));
    let is_older =
        look.zip(seen.interferences.get(server)).is_some_and(|(look, (change, since))| {
            *change == Interference::ChannelRemoved && look.at < *since
        });
    is_older && case.facts(server).is_some_and(ServerFacts::is_writable)
}

/// Records the next such change. This comes before a failover, which must not use the server.
pub(crate) fn record(case: Case<'_>) -> Option<Command> {
    let Case { cluster, seen, .. } = case;
    let is_possible = cluster.attempt.is_none();
    let mut servers =
        seen.interferences.keys().filter(|it| is_possible && !may_be_promoted(case, it));
    servers.find_map(|it| Some(command(cluster, it, Some(unrecorded(case, it)?))))
}

/// Returns a server that the person has made a replica again, or whose acknowledgements the primary's commits wait for.
pub(crate) fn recall(case: Case<'_>) -> Option<Command> {
    let Case { cluster, seen, .. } = case;
    let is_due = |server: &ServerName| {
        let Some(facts) = case.facts(server) else { return false };
        let runs = facts
            .replica
            .as_ref()
            .is_some_and(|it| it.receiver != Receiver::Off && it.applier == Applier::On);
        let is_awaited = seen.stuck.is_some()
            && ackers::are_too_few(case)
            && cluster.definition.server(server).is_some_and(|it| it.acker)
            && is_recallable(case, server);
        runs && facts.read_only && cluster.has_own_source(server, facts) || is_awaited
    };
    let mut aside = cluster.members.iter().filter(|(name, it)| {
        it.set_aside_for().is_some() && !seen.interferences.contains_key(*name)
    });
    aside.find(|(name, _)| is_due(name)).map(|(name, _)| command(cluster, name, None))
}

/// Whether a server that is set aside may acknowledge commits if no other server can. No load can be running on it, and
/// the other servers' binlogs have all transactions that it lacks.
pub(crate) fn is_recallable(case: Case<'_>, server: &ServerName) -> bool {
    let Case { cluster, seen, .. } = case;
    let is_aside = cluster
        .members
        .get(server)
        .is_some_and(|it| it.set_aside_for().is_some() && it.standing == Standing::Member);
    let primary = cluster.primary().and_then(|it| seen.last_answer(it));
    let Some((facts, primary)) = case.facts(server).zip(primary).filter(|_| is_aside) else {
        return false;
    };
    let mut sources = cluster.members.keys().filter(|it| member::is_member(cluster, it));
    facts.super_read_only
        && !facts.offline
        && !(facts.conditions.looks_restored
            && cluster.members.get(server).is_some_and(|it| it.has_new_history))
        && facts.conditions.outside_channels.is_empty()
        && (facts.replica.is_none() || cluster.has_own_source(server, facts))
        && cluster.attempt.as_ref().is_none_or(|it| it.opening.cause.switchover().is_none())
        && member::is_itself(cluster, server, facts)
        && !facts.has_nothing_of(primary)
        && !member::has_lost_its_own(case, facts)
        && !errant::may_change_rows(case, server, &own_errant(case, server, facts))
        && sources.all(|it| case.facts(it).is_none_or(|it| it.purged.is_subset(&facts.received())))
}

/// The errant transactions that the server has logged itself, and that the managers do not tolerate.
fn own_errant(case: Case<'_>, server: &ServerName, facts: &ServerFacts) -> GtidSet {
    let primary = case.cluster.primary().and_then(|it| case.seen.last_answer(it));
    let own = primary.map(|it| member::errant(it, facts).of_origins(&[&facts.uuid]));
    own.unwrap_or_default().minus(&errant::allowed(case.cluster, server))
}

/// Whether the server has logged row changes. A few new transactions may be a log rotation's `FLUSH`, so they count only once
/// the audit has tried to read them.
fn writes_rows(case: Case<'_>, server: &ServerName, facts: &ServerFacts) -> bool {
    let own = own_errant(case, server, facts);
    let report = case.seen.audits.get(server).and_then(|it| it.data.as_ref());
    let unread = report.map(|(_, it)| own.minus(&it.examined)).filter(|it| it.about() <= UNREAD);
    errant::may_change_rows(case, server, &own.minus(&unread.unwrap_or_default()))
}

/// Whether a writable replica stays writable, because a person changes its schema or loads a dump. It is a second writer
/// once it logs row changes, or has the writer VIP.
pub(crate) fn may_stay_writable(case: Case<'_>, server: &ServerName, facts: &ServerFacts) -> bool {
    let Case { cluster, seen, .. } = case;
    let is_loaded = Some(Interference::HistoryReplaced);
    let is_worked_on = cluster.members.get(server).is_some_and(|it| {
        let is_drained = it.left_out.is_some() && it.set_aside_for().is_none();
        is_drained && it.standing == Standing::Member
            || it.aside == is_loaded
            || unrecorded(case, server) == is_loaded
    });
    let has_vip = cluster.definition.writer.as_ref().is_some_and(
        |vip| matches!(seen.vips.get(&vip.address), Some(Ok(uuid)) if *uuid == facts.uuid),
    );
    let is_source = facts.semi_sync.as_ref().is_some_and(|it| it.source_enabled);
    is_worked_on
        && facts.is_writable()
        && !facts.has_no_gtids()
        && !has_vip
        && !is_source
        && !writes_rows(case, server, facts)
}
