//! Tells whether a server may have the GTID of an `XA COMMIT` without its rows.
//!
//! MariaDB does not finish an `XA COMMIT` that a crash has interrupted. It counts the GTID as executed, and the transaction stays
//! prepared (verified on 10.11).

use crate::{
    decide::case::Case,
    model::{Micros, ServerName},
};

/// Whether the server has restarted since the last audit of its setup.
pub(crate) fn is_unread(case: Case<'_>, server: &ServerName) -> bool {
    let setup = case.seen.audits.get(server).and_then(|it| it.setup.as_ref());
    setup.zip(case.facts(server)).is_some_and(|((_, it), facts)| it.is_of_earlier_start(facts))
}

/// The reason against the promotion of a server, as a clause.
pub(crate) fn unfinished(case: Case<'_>, server: &ServerName) -> Option<String> {
    let audit = |server: &ServerName| case.seen.audits.get(server)?.setup.as_ref();
    let primary = case.cluster.primary().filter(|it| *it != server)?;
    let (facts, (_, own)) = case.facts(server).zip(audit(server))?;
    if is_unread(case, server) {
        return Some("it has restarted, and the managers have not read its XA RECOVER yet".into());
    }
    // The primary cannot have sent the commit of a transaction that it still had prepared after this server's start.
    let uptime = Micros(facts.uptime_seconds.saturating_sub(1).saturating_mul(1_000_000));
    let theirs = audit(primary).filter(|(at, _)| case.view.now.since(*at) <= uptime);
    let is_open = |id: &Vec<u8>| theirs.is_some_and(|(_, it)| it.prepared.contains(id));
    (!own.survivors.iter().all(is_open)).then(|| {
        "XA RECOVER lists a transaction that the primary may have committed; if it stays once \
         this replica has caught up, end it there as the primary has, with sql_log_bin = 0"
            .into()
    })
}
