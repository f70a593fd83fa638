//! Keeps a person's hold on an applier on record, and says what a held replica can still do.

use crate::{
    decide::{case::Case, view::ClusterView},
    model::{Discard, Hold, Interference, ServerFacts, ServerName},
    state::{ClusterState, Command},
};

/// The hold that this manager has seen, or else the recorded one. A server whose data a person replaces has none.
pub fn of<'a>(
    cluster: &'a ClusterState,
    seen: &'a ClusterView,
    server: &ServerName,
) -> Option<&'a Hold> {
    let member = cluster.members.get(server)?;
    let hold = seen.holds.get(server).or(member.hold.as_ref())?;
    let is_given_up = member.way_back.is_copying
        || member.rejoin.as_ref().is_some_and(|it| it.discard == Discard::All)
        || member.aside == Some(Interference::HistoryReplaced) && hold.until.is_none();
    (!is_given_up && !cluster.is_primary(server)).then_some(hold)
}

/// Whether the hold binds a failover or a switchover too. The policy `start_appliers` overrides a plain stop there, as MHA does.
pub(crate) fn binds_attempts(
    cluster: &ClusterState,
    seen: &ClusterView,
    server: &ServerName,
) -> bool {
    of(cluster, seen, server)
        .is_some_and(|it| it.until.is_some() || !cluster.definition.policy.start_appliers)
}

/// The command that records the beginning or the end of a hold.
pub(crate) fn record(case: Case<'_>, server: &ServerName) -> Option<Command> {
    let Case { cluster, seen, .. } = case;
    let member = cluster.members.get(server)?;
    let facts = case.facts(server).filter(|it| member.uuid.as_ref() == Some(&it.uuid));
    let hold = of(cluster, seen, server).filter(|hold| !facts.is_some_and(|it| hold.has_ended(it)));
    (hold.map(|it| &it.until) != member.hold.as_ref().map(|it| &it.until)).then(|| {
        Command::NoteHold {
            cluster: cluster.definition.name.clone(),
            server: server.clone(),
            hold: hold.cloned(),
        }
    })
}

/// Whether a replica can get another source while its applier stays stopped. The change discards its relay log, so that
/// source must be able to send all transactions that the replica has not executed.
pub(crate) fn can_move(facts: &ServerFacts, source: &ServerFacts) -> bool {
    let replicated = || source.executed.minus(&source.executed.of_origins(&[&source.uuid]));
    facts.replica.as_ref().is_none_or(|link| link.auto_position)
        && !facts.has_one_channel()
        && source.purged.is_subset(&facts.executed)
        && (!source.logs_no_updates() || replicated().is_subset(&facts.executed))
}
