//! The limits on a server's data that enters the replicated state. One command has at most 256 KiB (docs/reference/input.md).

use std::collections::BTreeSet;

use crate::{
    decide::case::Case,
    model::{Duties, Event, Micros, Problem},
};

/// The bytes of `gtid_executed`. The command that opens a failover holds the set once for each manager.
const GTIDS: usize = 32_000;

/// The bytes of the enabled events. The command that promotes a server holds them beside a GTID set.
const EVENTS: usize = 128_000;

/// The bytes of JSON around the two names of an event.
const PER_EVENT: usize = 24;

/// The most privileged accounts that are recorded for a server. One account is enough for the finding.
pub(crate) const ACCOUNTS: usize = 100;

/// Status shows a command that was too large for this long. The leader repeats it sooner.
const SHOWN: Micros = Micros(60_000_000);

/// The events that fit into the record.
fn recordable(events: &BTreeSet<Event>) -> impl Iterator<Item = &Event> {
    events.iter().scan(0, |bytes, event| {
        *bytes += event.schema.len() + event.name.len() + PER_EVENT;
        (*bytes <= EVENTS).then_some(event)
    })
}

/// Cuts the events down to those that fit. A new primary has exactly the `known` events, and the count of the omitted ones then
/// stays, so that status names them. An operator's change of any event ends that.
pub(crate) fn fit(duties: &mut Duties, known: &Duties) {
    let all = duties.events.len();
    duties.events = recordable(&duties.events).cloned().collect();
    duties.omitted_events = match all - duties.events.len() {
        0 => known.omitted_events.filter(|_| duties.events == known.events),
        omitted => Some(u32::try_from(omitted).unwrap_or(u32::MAX)),
    };
}

/// Each limit that the cluster exceeds. Replicas get their GTIDs and events from the primary, so only the primary is named.
pub(crate) fn problems(case: Case<'_>) -> Vec<Problem> {
    let Case { view, cluster, seen } = case;
    let primary = cluster.primary();
    let gtids = primary.and_then(|it| seen.last_answer(it)).and_then(|facts| {
        let bytes = facts.executed.to_string().len();
        (bytes > GTIDS).then(|| {
            let (found, most) = (bytes.div_ceil(1000), GTIDS / 1000);
            format!(
                "gtid_executed has {found} kB, and a failover is sure to work only up to {most} kB"
            )
        })
    });
    let duties = primary.and_then(|it| seen.audits.get(it)?.setup.as_ref()?.1.duties.as_ref());
    let events = duties.and_then(|it| {
        let (all, fitting) = (it.events.len(), recordable(&it.events).count());
        if fitting < all {
            return Some(format!("{all} scheduled events are enabled, and a failover would move only {fitting}"));
        }
        let omitted = cluster.duties.as_ref()?.duties.omitted_events?;
        Some(format!("{omitted} scheduled events did not fit into the managers' record, and are no longer enabled"))
    });
    let of_primary = gtids.into_iter().chain(events);
    let command = seen.oversized.iter().filter(|(at, _)| view.now.since(*at) < SHOWN);
    of_primary
        .map(|what| Problem::TooLarge { server: primary.cloned(), what })
        .chain(command.map(|(_, what)| Problem::TooLarge { server: None, what: what.clone() }))
        .collect()
}
