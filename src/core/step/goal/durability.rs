//! Goals that relax the flushing of a candidate's logs, and restore it.

use super::next::Next;
use crate::{
    decide::StepOrder,
    model::{Durability, LogSync, ServerFacts},
    ports::SqlAction,
};

pub(super) fn durability(
    order: &StepOrder,
    facts: &ServerFacts,
    level: Durability,
    acts: usize,
) -> Next {
    let act = |change| Next::Act(SqlAction::SetLogSync { change });
    let is_marked = facts.sync_binlog == Durability::MARK;
    match (level, is_marked, order.step_options.is_unflushed) {
        (_, false, true) => Next::Impossible(
            "mysqld restarted while its commits were not flushed, so it may have lost rows".into(),
        ),
        (Durability::Relaxed, false, false) if facts.is_flushed_at_commit() => {
            act(LogSync::DeferBinlog)
        }
        (Durability::Relaxed, false, false) => {
            Next::Impossible("sync_binlog or innodb_flush_log_at_trx_commit is not 1".into())
        }
        (Durability::Flushed, true, _) if acts == 0 || facts.flush_log != 1 => act(LogSync::Flush),
        (Durability::Full, true, true) => Next::Impossible("its logs were not flushed".into()),
        (Durability::Full, true, false) => act(LogSync::Restore),
        (Durability::Relaxed | Durability::Flushed, true, _)
        | (Durability::Flushed | Durability::Full, false, false) => Next::Met,
    }
}

/// A replica's applier may wait this long for an acknowledgement. It is MySQL's default timeout.
const ACK_PATIENCE_MS: u64 = 10_000;

/// Acts instead of waiting for an applier. It ends the applier's wait for acknowledgements, which a replica with
/// `rpl_semi_sync_source_enabled` and no replicas never gets. It relaxes the redo log once a restart of the server
/// would be noticed.
pub(super) fn hurried(order: &StepOrder, facts: &ServerFacts, next: Next) -> Next {
    let waits_in_vain = facts.semi_sync.as_ref().is_some_and(|it| {
        it.source_enabled && it.waiting > 0 && it.clients == 0 && it.timeout_ms > ACK_PATIENCE_MS
    });
    if next == Next::Wait && waits_in_vain && facts.super_read_only && facts.replica.is_some() {
        return Next::Act(SqlAction::SetSemiSyncSource { on: false, acks: 0 });
    }
    let may_defer = order.step_options.is_unflushed && facts.sync_binlog == Durability::MARK;
    match next == Next::Wait && may_defer && facts.flush_log == 1 {
        true => Next::Act(SqlAction::SetLogSync { change: LogSync::DeferRedoLog }),
        false => next,
    }
}
