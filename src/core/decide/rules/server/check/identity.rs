//! The checks that no GTID gets a second meaning (docs/internals/rewind.md).

use super::{Need, Remedy, Subject};
use crate::decide::rules::server::{identity, member};

/// A server that awaits its restart, or is out of service, has a problem of its own.
pub(super) fn unused_gtids(subject: Subject<'_>) -> Option<Need> {
    let (case, name) = (subject.case?, &subject.server.name);
    let record = subject.cluster.members.get(name)?;
    let is_due = member::is_member(subject.cluster, name)
        && record.renewal.is_none()
        && subject.cluster.would_repeat_gtids(name, subject.facts);
    is_due.then(|| {
        Need::by_hand(
            "a new identity (it has lost transactions, and as the primary it would use their GTIDs again)",
            format!("-- {}", identity::by_hand(case, name)),
        )
    })
}

pub(super) fn kept_server_id(subject: Subject<'_>) -> Option<Need> {
    let name = &subject.server.name;
    subject.cluster.members.get(name).filter(|it| it.renewal.is_none())?;
    let former = identity::relapse(subject.case?, name)?;
    let line = format!("server_id = {}", subject.facts.server_id);
    let what = format!("{line} at boot (its option files have the retired server_id {former})");
    Some(match subject.traits().takes_server_id {
        Some(true) => {
            Need::new(what, Remedy::Options { assignments: vec![line], is_of_boot: true })
        }
        Some(false) | None => Need::by_hand(what, format!("-- set {line} in its last option file")),
    })
}
