//! How a model server differs as MariaDB. The facts are those of docs/internals/mysql-facts.md, "MariaDB".
//!
//! * All servers number their transactions in one sequence, and report only the last number of each origin.
//! * A commit that waits for its acknowledgement is already shown as executed.
//! * The relay log is discarded once both replication threads have stopped.
//! * `read_only` is all that keeps clients out, and it does not stop privileged ones.

use conclave_core::{
    model::{Applier, Boot, Family, GtidSet, Origin, Receiver, ServerFacts},
    ports::SqlAction,
};

use crate::{
    gtids::Gtids,
    server::{Link, Server, Trx},
    witness,
};

/// A set as MariaDB reports it: everything up to the last number of each origin.
pub(crate) fn reported(exact: &GtidSet) -> GtidSet {
    let each = exact.newest();
    GtidSet::union_of(
        each.map(|(domain, server, last)| GtidSet::up_to(Origin::Domain { domain, server }, last)),
    )
}

/// Whether MariaDB has no statement for this action.
pub(crate) fn lacks(action: &SqlAction) -> bool {
    use SqlAction::*;
    matches!(
        action,
        SetOffline { .. }
            | AllowRebuild
            | Clone { .. }
            | SetLogSync { .. }
            | LockAccount { .. }
            | UnlockAccount { .. }
            | RepointReceiver { .. }
            | MakeAccount { .. }
            | Persist { .. }
            | SetSemiSyncSource { on: true, acks: 2.. }
    )
}

impl Link {
    pub(crate) fn are_both_stopped(&self) -> bool {
        self.receiver == Receiver::Off && self.applier != Applier::On
    }
}

impl Server {
    /// One of its sets, in the form in which the managers' records have it.
    pub(crate) fn as_reported(&self, exact: GtidSet) -> GtidSet {
        if self.config.is_mariadb { reported(&exact) } else { exact }
    }

    /// `Gtid_IO_Pos`: the newest transaction that it has received, or else applied.
    pub(crate) fn position(&self) -> Option<Trx> {
        self.link.as_ref().and_then(|link| link.retrieved.newest()).or(self.slave_pos)
    }

    /// Called before a replication thread starts.
    pub(crate) fn discard_stale_relay_log(&mut self) {
        let link =
            self.link.as_mut().filter(|link| self.config.is_mariadb && link.are_both_stopped());
        if let Some(link) = link {
            link.queue.clear();
            link.retrieved = Gtids::default();
        }
    }

    /// Whether strict mode refuses this transaction, because a local one has taken its number.
    pub(crate) fn is_out_of_order(&self, trx: Trx) -> bool {
        self.config.is_mariadb
            && !self.config.is_lax
            && self.executed.newest().is_some_and(|last| last.number >= trx.number)
    }

    /// Changes the facts of a MySQL server into those that MariaDB reports.
    pub(crate) fn tell_as_mariadb(&self, facts: &mut ServerFacts) {
        facts.version = "11.4.5-MariaDB".into();
        (facts.super_read_only, facts.gtid_mode) = (self.read_only, !self.config.is_lax);
        (facts.stop_timeout_s, facts.skips_replica_start) = (None, false);
        (facts.boot, facts.inbound, facts.purged) = (Boot::Unknown, None, GtidSet::empty());
        facts.executed = reported(&self.logged());
        if let Some((told, link)) = facts.replica.as_mut().zip(self.link.as_ref()) {
            let mut position = Gtids::default();
            position.extend(self.position().filter(|_| !link.are_both_stopped()));
            told.retrieved = reported(&position.set(&self.uuids));
            facts.conditions.applier_ids.extend(Some(link.applier_run).filter(|run| *run > 0));
        }
        if let Some(semi_sync) = facts.semi_sync.as_mut().filter(|it| it.clients > 0) {
            let known = self.dumps.keys().map(|ix| match ix.checked_sub(witness::FIRST) {
                Some(n) => witness::definition(n).identity(Family::MariaDb),
                None => self.uuids[*ix].clone(),
            });
            let unknown = self.semi.has_stranger.then(|| "server_id 99".to_owned());
            semi_sync.connected = Some(known.chain(unknown).collect());
        }
    }
}
