//! The checks that the managers can read a server at all. Each finding is "not known".

use super::{
    Need, Subject,
    validity::{Validity, validity},
};
use crate::model::AuditKind;

fn unread(subject: Subject<'_>, kind: AuditKind, what: &str) -> Option<Need> {
    match validity(subject.member()?.case?, subject.server, kind) {
        Validity::Expired(why) => Some(not_known(what, why)),
        // The report of a failover must not rest on variables that no audit has read.
        Validity::Awaited(Some(why)) if kind == AuditKind::Setup => Some(not_known(what, why)),
        Validity::Valid | Validity::Awaited(_) => None,
    }
}

fn not_known(what: &str, why: &str) -> Need {
    Need::by_hand(what, "-- correct the cause of that error").unchecked(why)
}

pub(super) fn known_settings(subject: Subject<'_>) -> Option<Need> {
    unread(subject, AuditKind::Setup, "safe system variables")
}

pub(super) fn known_activity(subject: Subject<'_>) -> Option<Need> {
    unread(subject, AuditKind::Activity, "no lock or hanging commit that would stop a failover")
}

pub(super) fn known_logins(subject: Subject<'_>) -> Option<Need> {
    unread(subject, AuditKind::Logins, "working logins and privileges for a failover")
}

pub(super) fn known_host(subject: Subject<'_>) -> Option<Need> {
    unread(subject, AuditKind::Host, "a host on which a fence and a VIP move would work")
}

pub(super) fn known_clone(subject: Subject<'_>) -> Option<Need> {
    Some(not_known("no unfinished clone", subject.member()?.facts.conditions.clone_error.as_ref()?))
}
