//! Says whether the evidence of an audit still counts. Only valid evidence makes a check true.

use crate::{
    decide::{case::Case, rules::server::member},
    model::{AuditKind, Micros, OptionalCheck, ServerDefinition},
};

/// Status says "being checked" for at most this time.
pub(super) const CHECKING: Micros = Micros(300_000_000);

/// The state of one audit's evidence about one server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Validity<'a> {
    Valid,
    /// The manager has no result yet. The first tries may have failed with this error.
    Awaited(Option<&'a str>),
    /// The audits have failed for too long, with this error.
    Expired(&'a str),
}

/// An audit that this manager does not make, and an audit of a server that is out of service, change no check.
pub(super) fn validity<'a>(
    case: Case<'a>,
    server: &ServerDefinition,
    kind: AuditKind,
) -> Validity<'a> {
    let Case { view, cluster, seen } = case;
    let policy = &cluster.definition.policy;
    let is_made = match kind {
        AuditKind::Host => server.ssh.is_some() && !policy.watch_only,
        AuditKind::Logins => {
            !policy.watch_only && !policy.skip_checks.contains(&OptionalCheck::Rehearsal)
        }
        AuditKind::Activity | AuditKind::Setup | AuditKind::Data => true,
    };
    let audit = seen
        .audits
        .get(&server.name)
        .filter(|_| is_made && member::is_member(cluster, &server.name));
    let Some(audit) = audit else { return Validity::Valid };
    let failure = audit.failure(kind);
    if let Some((why, true)) = failure {
        return Validity::Expired(why);
    }
    let is_current = |since| view.now.since(since) <= kind.lifetime();
    let is_overdue = |since| view.now.since(since) > kind.lifetime().min(CHECKING);
    // Only the leader makes every audit, and only of a server that answers.
    let contact = seen.contacts.get(&server.name).filter(|_| view.term.is_some());
    match (audit.read_at(kind), contact) {
        (Some(at), _) if is_current(at) => Validity::Valid,
        (_, Some(it)) if is_overdue(it.since.max(view.leads_since).max(audit.begun_at)) => {
            Validity::Expired("no readiness check has ended in time")
        }
        (None, None) if failure.is_some() => Validity::Awaited(failure.map(|it| it.0)),
        (_, Some(_)) => Validity::Awaited(failure.map(|it| it.0)),
        (_, None) => Validity::Valid,
    }
}

/// Whether the first result of an audit of this server is still to come.
pub(super) fn awaits_audit(case: Case<'_>, server: &ServerDefinition) -> bool {
    let kinds = [
        AuditKind::Activity,
        AuditKind::Setup,
        AuditKind::Data,
        AuditKind::Host,
        AuditKind::Logins,
    ];
    kinds.into_iter().any(|kind| matches!(validity(case, server, kind), Validity::Awaited(_)))
}

/// Whether a check that rests on this audit is not known only because that audit has not ended. A check without an audit of
/// its own gets its missing evidence from the host.
pub(super) fn is_awaited(
    case: Case<'_>,
    server: &ServerDefinition,
    kind: Option<AuditKind>,
) -> bool {
    let awaits = |kind| matches!(validity(case, server, kind), Validity::Awaited(_));
    awaits(kind.unwrap_or(AuditKind::Host))
        || kind == Some(AuditKind::Data) && awaits(AuditKind::Host)
}
