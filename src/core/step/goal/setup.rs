//! Goals that change how a running server is set up: its accounts, its settings and its link.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    channel::{applying, is_level},
    next::{Next, Run},
    outside,
};
use crate::{
    decide::StepOrder,
    model::{Applier, Duties, Family, Receiver, ServerFacts, ServerName, Setting},
    ports::{Adjustment, SqlAction},
};

/// As in [`super::arm`], the marker shows that the others hold all that was acknowledged with the help of
/// the one locked out: it is acknowledged without it.
pub(super) fn lock_out(order: &StepOrder, facts: &ServerFacts, account: &str, acts: usize) -> Next {
    let is_shut = match &facts.inbound {
        Some(inbound) => inbound.locked.contains(account) && !inbound.connected.contains(account),
        // A probe of MariaDB reads no accounts. The action succeeds only once the account has no connection.
        None if facts.family() == Family::MariaDb => true,
        None => return blind(),
    };
    if !facts.is_writable() {
        return Next::Impossible("it is not writable".into());
    }
    match (acts, is_shut) {
        (0, _) => Next::Act(SqlAction::LockAccount { account: account.into() }),
        (1, true) => Next::Act(SqlAction::WriteMarker { step: order.record.id }),
        (_, true) => Next::Met,
        (_, false) => Next::Impossible(format!("account {account} is still in use")),
    }
}

/// The marker has the same purpose as in [`lock_out`].
pub(super) fn lock_witness(
    order: &StepOrder,
    facts: &ServerFacts,
    account: &str,
    acts: usize,
) -> Next {
    let is_connected = facts.inbound.as_ref().is_some_and(|it| it.connected.contains(account));
    match acts {
        _ if !facts.is_writable() => Next::Impossible("it is not writable".into()),
        0 => Next::Act(Adjustment::LockEverywhere { account: account.into() }.into()),
        _ if is_connected => Next::Impossible(format!("account {account} is still in use")),
        1 => Next::Act(SqlAction::WriteMarker { step: order.record.id }),
        _ => Next::Met,
    }
}

pub(super) fn let_in(facts: &ServerFacts, account: &str, acts: usize) -> Next {
    let is_locked = match &facts.inbound {
        Some(inbound) => inbound.locked.contains(account),
        None if facts.family() == Family::MariaDb => acts == 0,
        None => return blind(),
    };
    if is_locked {
        return Next::Act(SqlAction::UnlockAccount { account: account.into() });
    }
    match facts.read_only && !facts.super_read_only {
        true => Next::Act(SqlAction::SetReadOnly),
        false => Next::Met,
    }
}

fn blind() -> Next {
    let why = "the managers' account cannot read accounts and connections (it needs PROCESS, and \
         SELECT on mysql.user)";
    Next::Impossible(why.into())
}

/// The running value of a boot setting may come from an option file that has changed since, or from a persisted value that was
/// reset. So each of the two is persisted once, whatever its running value is.
pub(super) fn harden(facts: &ServerFacts, settings: &BTreeSet<Setting>, run: &Run) -> Next {
    let is_unproved = |setting: &&Setting| {
        let is_persisted = match setting {
            Setting::BootReadOnly => facts.conditions.is_boot_persisted,
            Setting::SkipReplicaStart => facts.conditions.is_skip_persisted,
            _ => true,
        };
        !is_persisted
            && facts.has_persist()
            && run.acts < 2
            && run.last != Some(SqlAction::Persist { setting: **setting })
    };
    let missing =
        settings.iter().find(|it| !it.is_met(facts)).or_else(|| settings.iter().find(is_unproved));
    missing.map_or(Next::Met, |setting| Next::Act(SqlAction::Persist { setting: *setting }))
}

/// Changes the channel's account or heartbeat. The receiver stops only briefly, while enough other ackers are connected.
/// A change with both threads stopped discards the relay log, so that is applied first.
pub(super) fn relink(
    order: &StepOrder,
    (facts, run): (&ServerFacts, &Run),
    seen: &BTreeMap<ServerName, ServerFacts>,
    (account, heartbeat_ms, needs_password): (Option<&str>, u64, bool),
    (acks, ackers): (u32, &BTreeSet<ServerName>),
) -> Next {
    let Some(replica) = &facts.replica else {
        // The record takes the account, which the primary needs only as a later replica.
        if account.is_some() && order.primary.as_ref() == Some(&order.place.server.name) {
            return Next::Met;
        }
        return Next::Impossible("it has no replication source".into());
    };
    let source = (replica.source_host.as_str(), replica.source_port);
    // A stopped receiver has forgotten the credentials of `START REPLICA USER`.
    let account = account
        .or(replica.account.is_empty().then_some(order.place.server.replication_account.as_str()));
    let is_set = account.is_none_or(|account| account == replica.account)
        && replica.options.heartbeat_ms == heartbeat_ms
        && !needs_password;
    // MariaDB changes a channel only while both threads are stopped.
    let stops_applier = !facts.changes_links();
    match (is_set, &replica.receiver) {
        (true, Receiver::On) => {
            let semi_sync = facts.semi_sync.as_ref();
            match semi_sync.is_some_and(|it| it.replica_enabled && !it.replica_active) {
                true => Next::Settle,
                false => Next::Met,
            }
        }
        (true, Receiver::Connecting) => Next::Wait,
        (true, Receiver::Off) if stops_applier => Next::Act(SqlAction::StartReplica),
        (true, Receiver::Off) => Next::Act(SqlAction::StartReceiver),
        (false, Receiver::On | Receiver::Connecting) => {
            let here = &order.place.server.name;
            let others = ackers.iter().filter(|name| *name != here);
            let others = others.filter_map(|name| seen.get(name));
            let others = others.filter(|facts| facts.acknowledges_to(source)).count();
            if ackers.contains(here) && others < acks as usize {
                return Next::Impossible(format!(
                    "its receiver must stop briefly, but only {others} other replica(s) \
                     acknowledge, and commits wait for {acks}"
                ));
            }
            match replica.applier {
                Applier::On if !facts.can_relink_soon() => Next::Impossible(
                    "it is a delayed replica, and the change would discard its relay log; \
                     change its channel yourself"
                        .into(),
                ),
                Applier::On
                    if stops_applier
                        && replica.lag_seconds.is_some_and(|it| it > replica.delay_seconds + 1) =>
                {
                    Next::Wait
                }
                Applier::On => Next::Act(SqlAction::StopReceiver),
                Applier::Off | Applier::Broken { .. } => Next::Impossible(
                    "its applier is not running, so its unapplied relay log would be discarded"
                        .into(),
                ),
            }
        }
        // The running applier keeps the relay log, so a delayed replica need not apply it first.
        (false, Receiver::Off)
            if !stops_applier && needs_password && replica.applier == Applier::On =>
        {
            Next::Act(Adjustment::RenewPassword { account: replica.account.clone() }.into())
        }
        (false, Receiver::Off) if stops_applier && !is_level(replica, facts, run) => {
            applying(replica)
        }
        (false, Receiver::Off) if stops_applier && replica.applier == Applier::On => {
            Next::Act(SqlAction::StopApplier)
        }
        (false, Receiver::Off)
            if !stops_applier
                && replica.applier != Applier::On
                && !replica.retrieved.is_subset(&facts.executed) =>
        {
            applying(replica)
        }
        (false, Receiver::Off) => Next::Act(SqlAction::ChangeLink {
            host: replica.source_host.clone(),
            port: replica.source_port,
            account: account.map(str::to_owned),
            heartbeat_ms,
        }),
    }
}

/// That it can be used is tried as it is made. A statement about accounts that waits for acknowledgements
/// keeps everybody from logging in [ran].
pub(super) fn make_account(
    facts: &ServerFacts,
    account: &str,
    is_enough: bool,
    acts: usize,
) -> Next {
    match (facts.is_writable(), acts) {
        (false, _) => Next::Impossible("it is not writable".into()),
        (true, 0) if !is_enough => Next::Impossible(
            "too few replicas acknowledge, and logins would block while the server waits for them"
                .into(),
        ),
        (true, 0) => Next::Act(SqlAction::MakeAccount { account: account.into() }),
        (true, _) => Next::Met,
    }
}

/// The time that a semi-sync replica gets to connect to a new primary.
const FIRST_REPLICA: crate::model::Micros = crate::model::Micros(2_000_000);

/// Semi-sync and the channels come first. The action for the events skips those that are enabled already, so it is done once in each
/// run.
pub(super) fn take_duties(facts: &ServerFacts, duties: &Duties, run: &Run) -> Next {
    let lacks_semi_sync = |it: &&crate::model::SemiSync| {
        duties.has_own_semi_sync && it.has_source && !it.source_enabled && it.has_own_timeout()
    };
    match facts
        .semi_sync
        .as_ref()
        .filter(|_| run.acts == 0 && facts.is_writable())
        .filter(lacks_semi_sync)
    {
        Some(it) if it.clients >= it.acks => {
            return Next::Act(crate::ports::Adjustment::EnableSemiSync.into());
        }
        Some(_) if run.waited < FIRST_REPLICA => return Next::Settle,
        // Without its replicas, semi-sync would stop the commits.
        Some(_) | None => {}
    }
    let enable = SqlAction::EnableEvents { duties: duties.clone() };
    let is_due = (!duties.events.is_empty() || duties.runs_scheduler)
        && !matches!(run.last, Some(SqlAction::EnableEvents { .. }));
    match outside::take(facts, &duties.moved).or(is_due.then_some(enable)) {
        None => Next::Met,
        Some(_) if !facts.is_writable() => Next::Impossible("it is read-only".into()),
        Some(action) => Next::Act(action),
    }
}

/// `read_only` does not stop an event with a privileged definer. So a primary without `super_read_only` stops its
/// scheduler before a switchover blocks its writes.
pub(super) fn stop_events(facts: &ServerFacts, duties: &Duties, run: &Run) -> Option<SqlAction> {
    let is_due = duties.runs_scheduler && !facts.has_super_read_only() && facts.is_writable();
    (is_due && run.acts == 0).then_some(SqlAction::StopScheduler)
}

/// Starts the scheduler again after [`stop_events`] or a restart. It enables no event.
pub(super) fn resume_events(duties: &Duties, run: &Run) -> Option<SqlAction> {
    let start =
        SqlAction::EnableEvents { duties: Duties { runs_scheduler: true, ..Duties::default() } };
    (duties.runs_scheduler && run.last.as_ref() != Some(&start)).then_some(start)
}
