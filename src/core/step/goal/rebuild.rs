//! The goal that replaces a server's data by a copy, and the proofs that the copy has the cluster's rows.

use std::collections::BTreeMap;

use super::next::{Next, Run};
use crate::{
    decide::{
        StepOrder,
        rules::{repair::rejoin, server::member},
    },
    model::{
        Applier, Copier, Family, GtidSet, Inventory, OldData, Receiver, ReplicaFacts, ServerFacts,
        ServerName,
    },
    ports::{Adjustment, Place, SqlAction},
};

/// Copies the donor. `read_only` stays on throughout. The server restarts after the copy, which ends that run. The next run
/// finds the copy, and removes the replication channel that came with it.
pub(super) fn rebuild(
    order: &StepOrder,
    (facts, run): (&ServerFacts, &Run),
    seen: &BTreeMap<ServerName, ServerFacts>,
    (donor, extra): (&ServerName, &GtidSet),
) -> Next {
    let Some(primary) = order.primary.as_ref().and_then(|name| seen.get(name)) else {
        return Next::Wait;
    };
    // A replica skips the events of its own server id, so only the clone can bring these.
    let own = primary.executed.of_server(&facts.uuid).union(&order.step_options.skipped);
    // A hook that has failed may have set the GTIDs and loaded half of the rows.
    let is_whole = match order.step_options.copier {
        Copier::Hook(_) => run.has_copied,
        Copier::Clone | Copier::Backup => {
            !facts.conditions.is_emptied && !order.step_options.needs_copy
        }
    } && !facts.has_nothing_of(primary)
        && !rejoin::has_drifted(facts)
        && !facts.conditions.is_past_expiry
        && primary.purged.is_subset(&facts.executed);
    if is_whole && facts.executed.common(extra).is_empty() && own.is_subset(&facts.executed) {
        // The managers' own copy has the donor's binlog state.
        if order.step_options.copier == Copier::Backup && facts.conditions.looks_restored {
            return Next::Impossible("it was restored from a backup meanwhile".into());
        }
        return tidy(facts, run);
    }
    let Some(place) = order.others.get(donor) else {
        return Next::Impossible(format!("server {donor} is not defined"));
    };
    if !facts.read_only {
        return Next::Impossible("it is writable".into());
    }
    let Some(theirs) = seen.get(donor) else { return Next::Wait };
    if let Some(unfit) = order.step_options.copier.rejects(facts, (&place.server, theirs)) {
        return Next::Impossible(unfit.to_string());
    }
    let errant = member::errant(primary, theirs);
    if !errant.is_empty() {
        return Next::Impossible(format!("its donor {donor} has errant transactions: {errant}"));
    }
    let lost = facts.executed.minus(extra).union(&own).minus(&theirs.executed);
    if !lost.is_empty() {
        return Next::Impossible(format!(
            "a clone would lose {lost}, which its donor {donor} has not executed"
        ));
    }
    if is_replicating(facts) {
        // The copy stops replication itself, once the host has accepted it.
        let may_be_refused = order.step_options.old_data == OldData::Kept && !run.has_copied;
        return if may_be_refused { Next::Copy } else { Next::Act(SqlAction::StopReplica) };
    }
    let overwrites = run.overwrites || order.step_options.old_data == OldData::Overwritten;
    match (&order.step_options.copier, run.has_copied) {
        (Copier::Clone, false) if overwrites => {}
        // A write that comes after the last probe would be only in the old data.
        (Copier::Clone, false) if !facts.super_read_only => {
            return Next::Act(SqlAction::SetReadOnly);
        }
        (_, false) => return Next::Copy,
        (Copier::Clone | Copier::Backup, true) => return Next::Swap,
        (Copier::Hook(name), true) => {
            return Next::Impossible(format!(
                "hook {name} has not replaced its data by a recent copy of {donor}"
            ));
        }
    }
    match (facts.offline, facts.super_read_only) {
        (false, _) => Next::Act(SqlAction::SetOffline { on: true }),
        (true, true) => Next::Act(SqlAction::AllowRebuild),
        (true, false) => Next::Act(clone(order, place, None)),
    }
}

pub(in crate::step) fn is_replicating(facts: &ServerFacts) -> bool {
    let link = facts.replica.as_ref();
    link.is_some_and(|it| it.receiver == Receiver::On || it.applier == Applier::On)
}

pub(in crate::step) fn clone(order: &StepOrder, donor: &Place, into: Option<String>) -> SqlAction {
    let (host, port) = (donor.server.host.clone(), donor.server.port);
    SqlAction::Clone { into, host, port, account: order.place.admin_account.clone() }
}

/// Why a copy of `donor` would lack the rows of a table.
pub(in crate::step) fn rows_at_stake(
    order: &StepOrder,
    (donor, tables): (&ServerName, &Inventory),
) -> Option<String> {
    let lost =
        tables.others.iter().find(|(engine, _)| order.step_options.copier.loses_rows_of(engine));
    if let Some((engine, table)) = lost {
        return Some(crate::model::not_cloned(donor.as_str(), table, engine));
    }
    (!tables.is_complete && !order.step_options.is_donor_transactional).then(|| {
        format!(
            "the managers cannot rule out tables other than InnoDB, whose rows a clone would lose; run \
             GRANT REFERENCES ON *.* TO the account {}",
            order.place.admin_account
        )
    })
}

/// Makes the copy a read-only server without a source.
fn tidy(facts: &ServerFacts, run: &Run) -> Next {
    let resume = SqlAction::from(Adjustment::ResumeAtBinlog);
    let has_position = facts.family() == Family::Mysql || run.last.as_ref() == Some(&resume);
    let is_closed = facts.super_read_only || facts.read_only && !facts.has_super_read_only();
    let is_stopped = |it: &ReplicaFacts| it.receiver == Receiver::Off && it.applier != Applier::On;
    match (is_closed, facts.offline, &facts.replica) {
        (false, _, _) => Next::Act(SqlAction::SetReadOnly),
        (true, true, _) => Next::Act(SqlAction::SetOffline { on: false }),
        (true, false, Some(replica)) if is_stopped(replica) => Next::Act(SqlAction::ForgetSource),
        (true, false, Some(_)) => Next::Act(SqlAction::StopReplica),
        (true, false, None) if has_position => Next::Met,
        (true, false, None) => Next::Act(resume),
    }
}

/// Whether the action prepares or starts a clone that overwrites. [`rows_at_stake`] is asked before each of these.
pub(in crate::step) fn leads_to_clone(action: &SqlAction) -> bool {
    matches!(
        action,
        SqlAction::SetOffline { on: true } | SqlAction::AllowRebuild | SqlAction::Clone { .. }
    )
}
