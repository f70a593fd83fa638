//! Decides when a server gets a new identity, so that no GTID gets a second meaning (docs/internals/rewind.md).

use super::{member, traits};
use crate::{
    decide::case::Case,
    model::{
        GtidSet, ServerName, StepKind,
        identity::{self, Renewal},
        rewind::{Rewind, RewindTask},
    },
    state::{Command, GroupState},
};

/// The step that writes the server's next identity. `None`: the managers cannot change it.
pub(super) fn renewal(case: Case<'_>, server: &ServerName) -> Option<StepKind> {
    let Case { view, cluster, .. } = case;
    let has_ssh = cluster.definition.server(server).is_some_and(|it| it.ssh.is_some());
    let uuid = identity::successor(member::known_uuid(cluster, server)?)?;
    let is_settable = identity::server_id(&uuid).is_none()
        || traits::of(case, server).takes_server_id == Some(true);
    (has_ssh && is_settable && view.group.format >= GroupState::RENEWS_IDENTITIES)
        .then_some(StepKind::Rewind { task: RewindTask::RenewIdentity { uuid } })
}

/// The same, if a copy is about to discard `extra`, and the server could then number other transactions with GTIDs that it has
/// used before. The restart after the copy makes the new UUID effective.
pub(super) fn before_copy(
    case: Case<'_>,
    server: &ServerName,
    extra: &GtidSet,
) -> Option<StepKind> {
    let (member, facts) = case.cluster.members.get(server).zip(case.facts(server))?;
    let has_lost = || {
        let primary = case.cluster.primary().and_then(|it| case.facts(it));
        let own = primary.map(|it| it.executed.of_origins(&[&facts.uuid]));
        own.is_some_and(|it| !it.is_subset(&facts.executed))
            && !member.way_back.is_copying
            && case.seen.logins.get(server) == Some(&Ok(()))
    };
    let is_due = member.renewal != Some(Renewal::Written)
        && (!extra.of_origins(&[&facts.uuid]).is_empty() || has_lost());
    renewal(case, server).filter(|_| is_due)
}

/// The same, if it is unknown which identity the server's files have.
pub(super) fn unfinished(case: Case<'_>, server: &ServerName) -> Option<StepKind> {
    let is_due = case.cluster.members.get(server)?.renewal == Some(Renewal::Begun);
    renewal(case, server).filter(|_| is_due)
}

/// Whether the server answers with the UUID that the managers have given to it, and the record still has the former one.
fn has_started_with_next(case: Case<'_>, server: &ServerName) -> bool {
    let both = member::known_uuid(case.cluster, server).zip(case.facts(server));
    both.is_some_and(|(known, facts)| identity::is_successor(&facts.uuid, known))
        && !case.cluster.is_primary(server)
}

/// The command that records such a UUID.
pub(super) fn record(case: Case<'_>, server: &ServerName) -> Option<Command> {
    let Case { view, cluster, .. } = case;
    let (member, facts) = cluster.members.get(server).zip(case.facts(server))?;
    if !has_started_with_next(case, server) {
        return None;
    }
    let (cluster, server, uuid) =
        (cluster.definition.name.clone(), server.clone(), facts.uuid.clone());
    if view.group.format >= GroupState::RENEWS_IDENTITIES {
        return Some(Command::RenewIdentity { cluster, server, uuid });
    }
    // During an upgrade only this command changes an identity. It forgets the rest of the server's record.
    let is_rolled_back = matches!(&member.way_back.rewind, Some(Rewind::Cut { tail, .. })
        if facts.executed.common(&tail.gtids).is_empty());
    (is_rolled_back && member.missing_rows().next().is_none() && case.cluster.attempt.is_none())
        .then_some(Command::AcceptIdentity { cluster, server, uuid })
}

/// Why an operator may not accept `uuid` as the identity of a restored server.
pub fn refusal(
    cluster: &crate::state::ClusterState,
    server: &ServerName,
    uuid: &str,
) -> Option<String> {
    let (owner, _) = cluster.members.iter().find(|(name, it)| {
        it.uuid.as_ref().is_some_and(|known| {
            known != uuid
                && (identity::leads_to(uuid, known)
                    || *name != server && identity::leads_to(known, uuid))
        })
    })?;
    let remedy = match identity::server_id(uuid) {
        Some(_) => format!("give {server} a server_id that no server has had"),
        None => format!("remove auto.cnf on {server}"),
    };
    Some(format!(
        "{server} has the {}, which belongs to the history of {owner}, so its GTIDs could repeat; {remedy}, and restart its \
         mysqld",
        identity::as_variable(uuid)
    ))
}
