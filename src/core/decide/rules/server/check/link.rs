//! The checks on a replica's channel.

use super::{Need, Remedy, Subject, data, need::seconds};
use crate::{
    decide::{
        case::Case,
        rules::server::{filter, hold},
    },
    model::{Applier, Family, Millis, ReplicaFacts, ServerFacts, Setting},
};

/// The channel's heartbeat period if it is short enough, or else the policy's.
pub(super) fn period(subject: Subject<'_>, replica: &ReplicaFacts) -> Millis {
    let (wanted, found) = (subject.definition.policy.heartbeat_ms, replica.options.heartbeat_ms);
    if (1..=wanted.0).contains(&found) { Millis(found) } else { wanted }
}

/// The managers change no channel of MySQL 5.6 and older.
pub(super) fn relink(
    subject: Subject<'_>,
    what: String,
    account: Option<String>,
    heartbeat_ms: Millis,
) -> Need {
    let remedy = Remedy::Relink { account, heartbeat_ms };
    match subject.facts.can_relink() {
        true => Need::new(what, remedy),
        false => Need::by_hand(what, remedy.lines_in(subject.syntax()).join("\n")),
    }
}

pub(super) fn heartbeat(subject: Subject<'_>) -> Option<Need> {
    let replica = subject.settled()?.link()?;
    let (wanted, found) = (period(subject, replica), replica.options.heartbeat_ms);
    (wanted.0 != found).then(|| {
        let what = format!(
            "{}_HEARTBEAT_PERIOD of at most {wanted} (it is {} s): a silent primary is noticed only \
             after two heartbeat periods",
            subject.syntax().source(),
            seconds(found)
        );
        relink(subject, what, None, wanted)
    })
}

pub(super) fn undelayed_acker(subject: Subject<'_>) -> Option<Need> {
    let (delay, syntax) = (subject.settled()?.link()?.delay_seconds, subject.syntax());
    (subject.is_acker() && delay > 0).then(|| {
        let what = format!(
            "no {}_DELAY on an acker (it is {delay} s): if its relay logs cannot be read over SSH, a \
             failover waits that long for transactions that only this replica received",
            syntax.source()
        );
        let mut lines = syntax.with_stopped("SQL_THREAD", Some(syntax.change_source(&[("DELAY", "0".into())])));
        lines.push("-- or let other replicas acknowledge: set acker = false in the cluster configuration".into());
        Need::by_hand(what, lines.join("\n"))
    })
}

pub(super) fn stop_timeout(subject: Subject<'_>) -> Option<Need> {
    data::setting(subject.settled()?, Setting::StopTimeout, subject.facts.stop_timeout_s?)
}

/// Why a server cannot serve as a relay, as the setting that it needs.
pub fn unfit_relay(facts: &ServerFacts) -> Option<&'static str> {
    let link = facts.replica.as_ref();
    let faults = [
        (facts.goes_by_place(), "gtid_mode = ON"),
        (facts.not_logging().is_some(), "log_bin and log_replica_updates"),
        (link.is_some_and(|it| !it.filters.is_empty()), "no replication filters"),
        (!facts.settings.binlog_filters.is_empty(), "no binlog filters"),
        (link.is_some_and(|it| it.delay_seconds > 0), "no SOURCE_DELAY"),
    ];
    faults.into_iter().find_map(|(is_so, need)| is_so.then_some(need))
}

pub(super) fn fit_relay(subject: Subject<'_>) -> Option<Need> {
    subject.settled()?.link()?;
    subject.definition.policy.layout.sources.values().find(|it| **it == subject.server.name)?;
    let what =
        format!("{}, because other servers name it as their source", unfit_relay(subject.facts)?);
    Some(Need::by_hand(what, "-- correct this, or give those servers another source"))
}

pub(super) fn gtid_link(subject: Subject<'_>) -> Option<Need> {
    let need = subject.settled()?.link().and_then(|_| gtid_link_of(subject.facts))?;
    let name = &subject.server.name;
    if subject.case.is_some_and(|it| hold::of(it.cluster, it.seen, name).is_some()) {
        return Some(Need::by_hand(
            need.what,
            "-- change this after you have ended the hold on its applier",
        ));
    }
    // The change discards the relay log, which may hold the only copy of an acknowledged transaction.
    let acknowledges = subject.facts.semi_sync.as_ref().is_some_and(|it| it.replica_enabled);
    Some(if acknowledges { need } else { Need { remedy: Remedy::UseGtid, ..need } })
}

/// MariaDB does not report the received transactions of a replica that uses file and position.
pub fn gtid_link_of(facts: &ServerFacts) -> Option<Need> {
    (facts.family() == Family::MariaDb && !facts.replica.as_ref()?.auto_position).then(|| {
        Need::by_hand(
            "MASTER_USE_GTID = slave_pos (it replicates by file and position, so a failover must wait \
             until it has applied its whole relay log)",
            Remedy::UseGtid.lines().join("\n"),
        )
    })
}

pub(super) fn stored_position(subject: Subject<'_>) -> Option<Need> {
    subject.settled()?.link()?;
    (subject.facts.conditions.repeats_under_super_read_only && subject.facts.super_read_only).then(|| {
        Need::by_hand(
            "super_read_only = OFF (with master_info_repository = TABLE and without GTIDs, MySQL 5.7 \
             executes transactions again after a restart)",
            "SET GLOBAL super_read_only = OFF\n-- and keep only read_only = ON in my.cnf",
        )
    })
}

pub(super) fn promotable_delay(subject: Subject<'_>) -> Option<Need> {
    let (delay, source) =
        (subject.facts.replica.as_ref()?.delay_seconds, subject.syntax().source());
    (delay > 0).then(|| Need::reason(format!("it is a delayed replica ({source}_DELAY = {delay})")))
}

pub(super) fn promotable_applier(subject: Subject<'_>) -> Option<Need> {
    let applier = &subject.facts.replica.as_ref()?.applier;
    let Applier::Broken { code, text } = applier else { return None };
    let is_harmless = subject.facts.goes_by_place() && applier.is_cut_short();
    (!is_harmless).then(|| Need::reason(format!("{} {code}: {text}", Applier::STOPPED)))
}

pub(super) fn auto_position(subject: Subject<'_>) -> Option<Need> {
    (!subject.link()?.auto_position && !subject.facts.goes_by_place())
        .then(|| Need::reason("replicates by binlog file and position"))
}

pub(super) fn kept_relay_logs(subject: Subject<'_>) -> Option<Need> {
    let facts = subject.link().map(|_| subject.facts)?;
    ((facts.goes_by_place() || facts.logs_no_updates()) && facts.settings.purges_relay_logs).then(
        || {
            Need::reason(
                "purges its relay logs: if the primary's host is lost, it may no longer have the \
             transactions that another replica lacks, and the failover is refused",
            )
        },
    )
}

pub(super) fn commit_order(subject: Subject<'_>) -> Option<Need> {
    let facts = subject.link().map(|_| subject.facts)?;
    (facts.goes_by_place() && facts.settings.commits_out_of_order).then(|| {
        Need::reason(
            "commits in a different order than its source: after an error or a kill it may have \
             executed more than it reports",
        )
    })
}

/// Filters that all replicas share count as intended.
fn filters(subject: Subject<'_>) -> Option<Need> {
    let (Case { cluster, seen, .. }, name) =
        (subject.link().and(subject.case)?, &subject.server.name);
    let filters =
        filter::omitted(cluster, seen, name).or_else(|| filter::unlogged(cluster, seen, name))?;
    (!subject.definition.lets_filters_differ()).then(|| {
        Need::reason(format!(
            "has filters ({filters}) that other servers do not have; it is not promoted, and \
         recovering transactions that only it received needs SSH"
        ))
    })
}

pub(super) fn candidates_filters(subject: Subject<'_>) -> Option<Need> {
    filters(subject).filter(|_| subject.may_be_primary())
}

pub(super) fn other_filters(subject: Subject<'_>) -> Option<Need> {
    filters(subject).filter(|_| !subject.may_be_primary())
}

/// The later one of two servers has the finding.
pub(super) fn unique_server_id(subject: Subject<'_>) -> Option<Need> {
    let (case, id) = (subject.case?, subject.facts.server_id);
    let mut earlier = subject
        .definition
        .servers
        .iter()
        .map(|it| &it.name)
        .take_while(|it| **it != subject.server.name);
    let other = earlier.find(|it| case.facts(it).is_some_and(|it| it.server_id == id))?;
    Some(Need::reason(format!(
        "has the same server_id as {other} ({id}), so neither can replicate from the other"
    )))
}
