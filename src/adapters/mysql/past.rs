//! A server's own evidence of past events.

use conclave_core::{
    model::{Applier, AuditKind, Mono, ServerFacts},
    ports::Clock,
};

use super::{
    fault::{DENIED, Fault},
    reply::Named,
    wire::{Wire, if_granted, optional},
};
use crate::clock::SystemClock;

const ASK_START: &str = "SELECT UNIX_TIMESTAMP() AS Value; SHOW GLOBAL STATUS LIKE 'Uptime'; SELECT UNIX_TIMESTAMP() AS Value";

/// When mysqld started. `Uptime` is the server's clock minus that time, so a step of the clock does not change the result.
/// `None`: a new second began between the statements.
pub(super) async fn started_at(wire: &mut Wire, deadline: Mono) -> Result<Option<u64>, Fault> {
    let sets = optional(wire, ASK_START, DENIED, deadline).await?.unwrap_or_default();
    let values =
        sets.iter().flatten().filter_map(|row| Named(row).text("Value").ok()?.parse().ok());
    Ok(match values.collect::<Vec<u64>>()[..] {
        [before, uptime, after] if before == after => before.checked_sub(uptime),
        _ => None,
    })
}

/// The table also has the end of the file from before the start of mysqld. `CONCAT` keeps the optimizer from using an index.
/// **Source:** MySQL manual, "The error_log Table".
const ASK_APPLIER_ERRORS: &str = "SELECT CAST(UNIX_TIMESTAMP(LOGGED) * 1000000 AS UNSIGNED) AS logged, \
    LEFT(DATA, 120) AS head, RIGHT(DATA, 30) AS tail FROM performance_schema.error_log \
    WHERE CONCAT(ERROR_CODE) = 'MY-010584' AND CONCAT(PRIO) = 'Error' AND DATA LIKE '% SQL for channel %' \
    ORDER BY 1 DESC LIMIT 100";

/// See [`conclave_core::model::Conditions::applier_failed_at`].
pub(super) async fn applier_failed_at(
    wire: &mut Wire,
    channel: &str,
    deadline: Mono,
) -> Result<Option<u64>, Fault> {
    let rows = match if_granted(wire, ASK_APPLIER_ERRORS, deadline).await {
        // A server that cannot sort the entries, as on a full disk, still answers the probe.
        Err(fault) if fault.code().is_some() => Vec::new(),
        other => other?,
    };
    Ok(rows.iter().map(Named).find_map(|row| {
        let (head, tail) = (row.text("head").ok()?, row.text("tail").ok()?);
        row.value("logged").ok().filter(|_| invites_skip((&head, &tail), channel))
    }))
}

/// Reads the two ends of an entry of the error log. A worker with error 3030 has only stopped for another one.
fn invites_skip((head, tail): (&str, &str), channel: &str) -> bool {
    let code = tail.rsplit_once("Error_code: MY-").and_then(|it| it.1.trim().parse().ok());
    // The server cuts a long entry off before its code.
    let applier = Applier::Broken { code: code.unwrap_or(0), text: String::new() };
    head.contains(&format!(" SQL for channel '{channel}'"))
        && code != Some(3030)
        && applier.invites_skip()
}

/// A repeated clone that fails early resets the stages, so a server without GTIDs counts at any stage.
const ASK_CLONE: &str = "SELECT STATE FROM performance_schema.clone_status WHERE DESTINATION = 'LOCAL INSTANCE' \
    AND STATE <> 'Completed' AND (@@global.gtid_executed = '' OR EXISTS (SELECT 1 FROM performance_schema.clone_progress p \
    WHERE p.STAGE = 'DROP DATA' AND p.STATE <> 'Not Started' \
    AND (p.STATE <> 'Completed' OR @@global.gtid_purged = '')))";

/// Notes whether a clone has deleted the server's data, and has not completed. Its status outlasts a restart and a restore from a dump.
/// Such a restore sets `gtid_purged`. A clone that ends while it deletes leaves `gtid_purged` as it was. A cached answer from `earliest` on serves for a server with GTIDs.
pub(super) async fn note_clone(
    wire: &mut Wire,
    facts: &mut ServerFacts,
    earliest: Mono,
    deadline: Mono,
) -> Result<(), Fault> {
    if !facts.has_clone() || facts.is_writable() || facts.has_no_gtids() {
        return Ok(());
    }
    let (target, now, has_gtids) =
        (wire.target().clone(), SystemClock.now(), !facts.executed.is_empty());
    let cached = |earliest| target.cache().is_emptied.since(earliest).filter(|_| has_gtids);
    let found = match cached(earliest) {
        Some(known) => Some(known),
        None => match if_granted(wire, ASK_CLONE, deadline).await {
            // A failed probe would keep the managers from repairing the server, for example on a full disk.
            Err(fault) if fault.code().is_some() && has_gtids => {
                let known = cached(earliest.minus(AuditKind::Setup.patience()));
                facts.conditions.clone_error = known.is_none().then(|| fault.found());
                known
            }
            rows => {
                let is_emptied = !rows?.is_empty();
                target.cache().is_emptied.keep(now, is_emptied);
                Some(is_emptied)
            }
        },
    };
    facts.conditions.is_emptied = found == Some(true);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_failed_transaction_of_the_clusters_channel_invites_a_skip() {
        let head = "Replica SQL for channel '': Worker 1 failed executing transaction";
        let of = |tail, channel| invites_skip((head, tail), channel);
        assert!(of("pos 812, Error_code: MY-001062", "") && of("a long statement", ""));
        assert!(!of("pos 812, Error_code: MY-001062", "shop"));
        assert!(!of("Error_code: MY-013121", "") && !of("Error_code: MY-003030", ""));
    }
}
