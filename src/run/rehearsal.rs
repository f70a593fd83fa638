//! The leader's loop that tries a failover's logins and privileges on one server.

use conclave_core::{
    decide::view::place,
    model::{AuditKind, ClusterName, OptionalCheck, Rehearsal, ServerName},
    observe::schedule::{audits, durations::AUDIT_DEADLINE},
    ports::{Clock, Trouble},
};

use super::probe::{State, Supervisor};
use crate::{
    adapters::mysql::{Denials, Rehearsed},
    clock::SystemClock,
};

/// So many new connections in a row must fail while the server answers over open ones.
const FAILURES: u32 = 2;

impl Supervisor {
    pub(super) async fn rehearsals(
        &self,
        state: &State,
        cluster: &ClusterName,
        server: &ServerName,
    ) {
        let (mut denials, mut failures) = (Denials::default(), 0);
        let mut due = SystemClock.now().plus(audits::first_rehearsal(self.pace.now()));
        let (mut last, mut uptime) = (SystemClock.now(), None);
        loop {
            self.pace.routine(audits::rehearsal_check(self.pace.now())).await;
            let began = SystemClock.now();
            let is_outdated = || {
                self.live
                    .with_probes(cluster, |seen| seen.account_changes.call_for_audit(server, last))
            };
            if !self.is_leader() || self.pace.load.is_congested() || began < due && !is_outdated() {
                continue;
            }
            let Some(agreed) = state.borrow().clusters.get(cluster).cloned() else { return };
            let Some(at) = place(&agreed, server) else { return };
            if agreed.definition.policy.skip_checks.contains(&OptionalCheck::Rehearsal)
                || agreed.definition.policy.watch_only
            {
                return self.live.audited(cluster, server, |audit| {
                    audit.rehearsal = Rehearsal::default();
                    audit.succeed(AuditKind::Logins);
                });
            }
            let answers = || self.live.uptime(cluster, server).is_some();
            if agreed.attempt.is_some() || !answers() {
                failures = 0;
                continue;
            }
            last = began;
            if std::mem::replace(&mut uptime, self.live.uptime(cluster, server)) > uptime {
                denials.note_restart();
            }
            let accounts = agreed.definition.replication_accounts();
            let found = Box::pin(self.mysql.rehearse(
                &at,
                (&accounts, &mut denials),
                began.plus(AUDIT_DEADLINE),
            ))
            .await;
            // A denied login is certain, and quick repeats could lock the account.
            let is_denied = found.as_ref().is_err_and(|error| error.trouble == Trouble::Denied);
            failures = match found.is_err() && answers() {
                true => failures + if is_denied { FAILURES } else { 1 },
                false => 0,
            };
            let may_wait = is_denied || found.as_ref().is_ok_and(has_no_fault);
            self.live.audited(cluster, server, |audit| match found {
                Ok(Rehearsed::Done(found)) => {
                    (audit.rehearsal, audit.rehearsed_at) = (found, began);
                    audit.succeed(AuditKind::Logins);
                }
                Ok(Rehearsed::Unread(why)) => {
                    audit.rehearsal.refusal = None;
                    audit.fail(AuditKind::Logins, began, why);
                }
                Ok(Rehearsed::Crowded) => {}
                Err(error) => {
                    audit.rehearsal.refusal = (failures >= FAILURES).then(|| error.to_string())
                }
            });
            due = SystemClock.now().plus(audits::rehearsal(may_wait, self.pace.now()));
        }
    }
}

/// A password that has days left is no fault yet.
fn has_no_fault(found: &Rehearsed) -> bool {
    let Rehearsed::Done(found) = found else { return *found == Rehearsed::Crowded };
    found.privileges.values().all(|is_granted| *is_granted)
        && found.logins.values().all(Result::is_ok)
}
