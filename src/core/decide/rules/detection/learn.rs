//! Puts into the agreed state what the leader has learnt from running servers: their files, their traits, and the
//! primary's duties. A failover needs these after the server has died.

use crate::{
    decide::{
        case::Case,
        view::{ClusterView, Move},
    },
    model::{Channel, Duties, Family, Mono, ServerName},
    state::{ClusterState, Command, GroupState},
};

/// One command for something that has changed, outside attempts.
pub fn next(case: Case<'_>) -> Option<Move> {
    let Case { seen, .. } = case;
    if super::verdict::is_in_doubt(case) {
        return None;
    }
    let command = files(case.cluster, seen).or_else(|| traits(case)).or_else(|| duties(case))?;
    Some(Move::Propose { command: Box::new(command) })
}

fn files(cluster: &ClusterState, seen: &ClusterView) -> Option<Command> {
    cluster.members.iter().find_map(|(server, member)| {
        let files = seen.audits.get(server)?.host.as_ref()?.files.as_ref()?;
        let is_itself = member.uuid.as_ref() == Some(&seen.answer_if_up(server)?.uuid);
        (is_itself && member.files.as_ref() != Some(files)).then(|| Command::LearnFiles {
            cluster: cluster.definition.name.clone(),
            server: server.clone(),
            files: files.clone(),
        })
    })
}

/// Only a manager that audits the server records its traits.
fn traits(case: Case<'_>) -> Option<Command> {
    let Case { view, cluster, seen } = case;
    cluster.members.iter().filter(|(server, _)| seen.audits.contains_key(*server)).find_map(
        |(server, member)| {
            let is_itself = member.uuid.as_ref() == Some(&seen.answer_if_up(server)?.uuid);
            let traits = crate::decide::rules::server::traits::to_record(case, server)
                .storable(view.group.format);
            (is_itself && traits != member.traits).then(|| Command::LearnTraits {
                cluster: cluster.definition.name.clone(),
                server: server.clone(),
                traits: Box::new(traits),
            })
        },
    )
}

/// Whether the primary's last audit or probe is older than a step or a change of leader. It may then show the events
/// and channels as they were before they were moved.
pub fn awaits_audit(seen: &ClusterView, primary: &ServerName, leads_since: Mono) -> bool {
    let audited = seen.audits.get(primary).and_then(|audit| audit.setup.as_ref());
    audited.zip(seen.observations.get(primary)).is_some_and(|((asked, _), look)| {
        let mut changes = seen.ended.values().chain([&seen.progress_at, &leads_since]);
        changes.any(|at| at > asked.min(&look.at))
    })
}

fn duties(case: Case<'_>) -> Option<Command> {
    let Case { cluster, seen, .. } = case;
    let primary = cluster.primary().filter(|primary| cluster.duties_due(primary).is_none())?;
    let facts = case.facts(primary).filter(|facts| facts.is_writable())?;
    let (_, setup) = seen.audits.get(primary)?.setup.as_ref()?;
    if !seen.running.is_empty() || awaits_audit(seen, primary, case.view.leads_since) {
        return None;
    }
    let known = cluster.duties.as_ref().map(|held| held.duties.clone()).unwrap_or_default();
    let all = facts.conditions.outside_channels.iter();
    let policy = &cluster.definition.policy;
    let moved = all.clone().filter_map(|channel| channel.moved(policy)).cloned().collect();
    let channels = all.filter(|it| it.moved(policy).is_none()).map(Channel::label).collect();
    let has_own_semi_sync = !cluster.definition.mode.counts_acks()
        && facts.semi_sync.as_ref().is_some_and(|it| it.source_enabled && it.has_own_timeout());
    let mut duties = Duties {
        channels,
        moved,
        has_own_semi_sync,
        ..setup.duties.clone().unwrap_or_else(|| known.clone())
    };
    // The managers start a MariaDB without its scheduler, so it needs the duty for events that are created later.
    duties.runs_scheduler &= !duties.events.is_empty()
        || facts.family() == Family::MariaDb
            && case.view.group.format >= GroupState::OUTLASTS_QUIET;
    crate::decide::rules::server::size::fit(&mut duties, &known);
    let (cluster, epoch) = (cluster.definition.name.clone(), cluster.epoch);
    (duties != known).then_some(Command::LearnDuties { cluster, epoch, duties })
}
