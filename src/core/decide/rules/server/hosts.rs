//! Tells which servers and witnesses share a machine, whatever names the cluster file gives them.

use crate::{
    decide::case::Case,
    model::{Micros, Mono, Obstacle, ServerName, StepKind},
};

/// Whether the loss of the host of `server` takes `other` along. `other` is another server, or a witness.
pub(crate) fn is_lost_with(case: Case<'_>, server: &ServerName, other: &ServerName) -> bool {
    let Case { cluster, seen, .. } = case;
    let Some(own) = cluster.definition.server(server).filter(|_| server != other) else {
        return false;
    };
    let has_its_address = || {
        let own = seen.addresses_of(server);
        seen.resolved.get(other).is_some_and(|theirs| !own.is_disjoint(theirs))
    };
    if let Some(witness) = cluster.witnesses.get(other) {
        let mut names = own.ssh.iter().map(|ssh| &ssh.host).chain([&own.host]);
        return names.any(|it| *it == witness.definition.host) || has_its_address();
    }
    // One address can forward its ports to several machines, so two servers must also have the same SSH port.
    let logins =
        own.ssh.as_ref().zip(cluster.definition.server(other).and_then(|it| it.ssh.as_ref()));
    logins.is_some_and(|(own, theirs)| {
        own.port == theirs.port && (own.host == theirs.host || has_its_address())
    })
}

/// Whether neither the server nor its host answers. An SSH session outlasts its host by some seconds, so a keepalive or a
/// short command that hangs counts too.
pub(crate) fn is_silent(case: Case<'_>, server: &ServerName) -> bool {
    const SHORT: Micros = Micros(1_500_000);
    let Case { view, cluster, seen } = case;
    let is_late = |since: &Mono| view.now.since(*since) >= SHORT;
    let hangs = cluster.repairs.get(server).is_some_and(|task| {
        let is_short = matches!(task.goal, StepKind::DropVips { .. } | StepKind::Unfence);
        // A rewind also meets that obstacle on a host that answers, for example with a full disk.
        let is_rewind = matches!(task.goal, StepKind::Rewind { .. });
        let last = task.runs.iter().rfind(|it| it.outcome.is_some());
        is_short && seen.running.get(&task.id).is_some_and(is_late)
            || !is_rewind && last.is_some_and(|it| it.obstacle() == Some(Obstacle::Host))
    });
    let hangs = hangs || seen.silent_hosts.get(server).is_some_and(is_late);
    case.facts(server).is_none()
        && !super::reach::answers_with_error(case, server)
        && (hangs || matches!(seen.logins.get(server), Some(Err(_))))
}
