//! The checks that a GTID stands for the same rows on every server, and that these rows are on disk.

use super::{Need, Remedy, Subject};
use crate::{
    decide::{
        case::Case,
        rules::server::{
            errant, filter,
            fitness::{self, Effect, Purpose, Unfit},
            traits, variables,
        },
    },
    model::{Family, MissingRows, PromotionRule, ServerDefinition, ServerName, Setting},
};

/// The requirement of a setting whose value is `found`.
pub(super) fn setting(subject: Subject<'_>, setting: Setting, found: u32) -> Option<Need> {
    (!setting.is_met(subject.facts)).then(|| {
        let wanted = subject.syntax().assignments(setting).join(", ");
        Need::new(format!("{wanted} (it is {found})"), Remedy::Set(setting))
    })
}

/// A candidate flushes less often while an attempt lets it catch up.
fn of_commits(subject: Subject<'_>, wanted: Setting, found: u32) -> Option<Need> {
    let is_relaxed =
        subject.cluster.attempt.is_some() && subject.cluster.is_unflushed(&subject.server.name);
    let need =
        setting(subject.member().filter(|it| it.may_be_primary() && !is_relaxed)?, wanted, found)?;
    let when = if subject.is_primary() { "" } else { ", needed once it is promoted" };
    Some(Need { what: need.what + when, ..need })
}

pub(super) fn sync_binlog(subject: Subject<'_>) -> Option<Need> {
    of_commits(subject, Setting::SyncBinlog, subject.facts.sync_binlog)
}

pub(super) fn flush_log(subject: Subject<'_>) -> Option<Need> {
    of_commits(subject, Setting::FlushLog, subject.facts.flush_log)
}

pub(super) fn sync_relay_log(subject: Subject<'_>) -> Option<Need> {
    let acker = subject
        .settled()
        .filter(|it| it.is_acker() && it.definition.policy.needs_sync_relay_log)?;
    setting(acker, Setting::SyncRelayLog, subject.facts.sync_relay_log)
}

fn is_lax(subject: Subject<'_>) -> bool {
    subject.facts.family() == Family::MariaDb && !subject.facts.gtid_mode
}

pub(super) fn strict_gtids(subject: Subject<'_>) -> Option<Need> {
    is_lax(subject.member()?).then(|| {
        Need::new(
            "gtid_strict_mode = ON (without it a GTID can repeat, and the replica with the newest \
             writes can seem to be behind)",
            Remedy::Options {
                assignments: vec!["gtid_strict_mode = ON".into()],
                is_of_boot: false,
            },
        )
    })
}

/// A replica with `binlog_format = STATEMENT` could not apply row events.
pub(super) fn row_format(subject: Subject<'_>) -> Option<Need> {
    let case = subject.member().filter(|it| it.may_be_primary())?.case?;
    let mut setups = case.seen.audits.values().filter_map(|it| it.setup.as_ref());
    let is_due = variables::mixes_formats(case, &subject.server.name)
        && subject.traits().takes_server_id == Some(true)
        && setups.all(|(_, it)| it.logs_statements == Some(false));
    is_due.then(|| {
        Need::new(
            "needs binlog_format = ROW (it is MIXED), to return from a crash without a copy; in that format each table should have a primary key",
            Remedy::Options { assignments: vec!["binlog_format = ROW".into()], is_of_boot: false },
        )
    })
}

pub(super) fn reports_writes(subject: Subject<'_>) -> Option<Need> {
    let what = "would not report writes made directly on it as a replica (gtid_strict_mode is OFF)";
    is_lax(subject).then(|| Need::reason(what))
}

/// A replica is not named for the tables that it shares with the primary.
pub(super) fn transactional_tables(subject: Subject<'_>) -> Option<Need> {
    let found = subject.member()?.traits().tables;
    let of_primary =
        subject.case.zip(subject.cluster.primary()).map(|(case, it)| traits::of(case, it).tables);
    if !subject.is_primary() && of_primary.is_some_and(|tables| tables == found) {
        return None;
    }
    let Some(found) = found else {
        let account = subject.definition.admin_account_on(subject.server);
        let need = Need::by_hand(
            "only transactional tables",
            format!("GRANT REFERENCES ON *.* TO {}", crate::model::sql::account(account, "%")),
        );
        return Some(
            need.unchecked("the managers have not seen every table, over SQL or over SSH"),
        );
    };
    let named: Vec<String> =
        found.iter().map(|(engine, table)| format!("{table} uses {engine}")).collect();
    let what = format!(
        "only transactional tables ({}): a replica can keep half of a statement on such a table, and a \
         clone copies none of its rows",
        named.join(", ")
    );
    let mut lines: Vec<String> = found
        .values()
        .map(|it| format!("ALTER TABLE {} ENGINE = InnoDB", crate::model::sql::table(it)))
        .collect();
    lines.push("-- and the same for every other table of such an engine".into());
    (!found.is_empty()).then(|| Need::by_hand(what, lines.join("\n")))
}

pub(super) fn no_errant_rows(subject: Subject<'_>) -> Option<Need> {
    let (case, name) = (subject.member()?.case?, &subject.server.name);
    let primary = subject.cluster.primary().filter(|it| *it != name && subject.may_be_primary())?;
    let own = errant::of(case.seen.last_answer(primary)?, subject.facts);
    (errant::may_change_rows(case, name, &own) && errant::is_tolerable(case, &own)).then(|| {
        Need::by_hand(
            "no errant transaction that changes rows: if it is promoted, its replicas replay its \
             errant transactions",
            format!("-- run: conclave errant {}", subject.definition.name),
        )
    })
}

/// The candidate may need transactions that only this acker has received. A replica of it would also get its errant
/// transactions, so the leader must read its relay logs.
pub(super) fn readable_donor(subject: Subject<'_>) -> Option<Need> {
    let (case, name) = (subject.member()?.case?, &subject.server.name);
    let primary = subject.cluster.primary().filter(|_| subject.is_acker())?;
    let own = errant::of(case.seen.last_answer(primary)?, subject.facts);
    (subject.server.ssh.is_none() && errant::may_change_rows(case, name, &own)).then(|| {
        Need::by_hand(
            "an ssh login, or no errant transaction that changes rows: a failover fails if only this \
             server has the last transactions",
            format!("-- run: conclave errant {}", subject.definition.name),
        )
    })
}

pub(super) fn unfiltered_rows(subject: Subject<'_>) -> Option<Need> {
    let case = subject.member().filter(|it| it.may_be_primary())?.case?;
    let (cluster, name) = (&subject.definition.name, &subject.server.name);
    // A server shows its filters only with a replication channel.
    let is_removed = subject.facts.replica.as_ref().is_some_and(|it| it.filters.is_empty());
    let had_one = fitness::of(case, name).has(Unfit::Rows(MissingRows::Filtered));
    (had_one && is_removed && !subject.cluster.is_primary(name)).then(|| {
        Need::by_hand(
            "the rows that its former replication filters have skipped",
            format!("-- run: conclave verify {cluster} --server {name}\n-- or, if you have checked its rows: conclave server accept {cluster} {name}"),
        )
    })
}

/// Whether the server is the primary, or may become it because a failover has no better candidate.
fn is_at_stake(case: Case<'_>, name: &ServerName) -> bool {
    let Case { cluster, .. } = case;
    let primary = cluster.primary().and_then(|it| case.seen.last_answer(it));
    let is_better = |other: &ServerDefinition| {
        let (marks, facts) = (fitness::of(case, &other.name), case.seen.answer_if_up(&other.name));
        other.promotion != PromotionRule::Never
            && !cluster.is_primary(&other.name)
            && marks.allows(Purpose::Candidate)
            && marks.with(Effect::RanksLast, Purpose::Candidate).next().is_none()
            && facts.is_some_and(|it| {
                let link = it.replica.as_ref();
                let own = primary.map(|primary| errant::of(primary, it)).unwrap_or_default();
                it.can_be_followed()
                    && !errant::may_change_rows(case, &other.name, &own)
                    && !filter::is_partial(cluster, case.seen, &other.name)
                    && link.is_some_and(|it| it.delay_seconds == 0 && !it.applier.has_failed())
            })
    };
    cluster.is_primary(name)
        || fitness::of(case, name).allows(Purpose::Candidate)
            && !cluster.definition.servers.iter().any(is_better)
}

pub(super) fn equal_rows(subject: Subject<'_>) -> Option<Need> {
    let (case, name) =
        (subject.member().filter(|it| it.may_be_primary())?.case?, &subject.server.name);
    let Case { cluster, .. } = case;
    (fitness::of(case, name).has_other_rows() && is_at_stake(case, name)).then(|| {
        let why = if cluster.is_primary(name) {
            "another server has other rows, and may be right"
        } else {
            "a failover has no candidate without a difference"
        };
        Need::by_hand(
            format!("the same data as the other servers ({why})"),
            "-- see problem.rows_differ in conclave status",
        )
    })
}

pub(super) fn flushed_rows(subject: Subject<'_>) -> Option<Need> {
    let (case, name) =
        (subject.member().filter(|it| it.may_be_primary())?.case?, &subject.server.name);
    (fitness::of(case, name).may_have_lost_rows() && is_at_stake(case, name)).then(|| {
        Need::by_hand(
            "all rows of its transactions (it has crashed with relaxed flushing)",
            "-- see problem.rows_may_be_lost in conclave status",
        )
    })
}

pub(super) fn whole_transactions(subject: Subject<'_>) -> Option<Need> {
    let (cluster, name) = (&subject.definition.name, &subject.server.name);
    fitness::recorded(subject.cluster, name).has(Unfit::Rows(MissingRows::HalfStatement)).then(|| {
        Need::by_hand(
            "all rows of its transactions (it has kept half of a statement on a table that cannot roll \
             back, such as MyISAM), so it is not promoted",
            format!("-- restore it from a copy of the primary, then run: conclave verify {cluster} --server {name}\n\
                 -- or, if you have checked its rows: conclave server accept {cluster} {name}"),
        )
    })
}

pub(super) fn promotable_binlog(subject: Subject<'_>) -> Option<Need> {
    (!subject.facts.can_be_followed()).then(|| {
        let updates = subject.syntax().name("log_replica_updates");
        Need::reason(format!("log_bin or {updates} is off, so no server could replicate from it"))
    })
}

fn is_candidate(subject: Subject<'_>) -> bool {
    subject.server.promotion != PromotionRule::Never
}

pub(super) fn binary_log(subject: Subject<'_>) -> Option<Need> {
    (is_candidate(subject) && !subject.facts.log_bin)
        .then(|| Need::reason("writes no binary log, so it cannot be promoted"))
}

pub(super) fn logs_updates(subject: Subject<'_>) -> Option<Need> {
    (is_candidate(subject) && subject.facts.log_bin && !subject.facts.can_be_followed()).then(
        || {
            Need::reason(
                "does not log replicated transactions, so no server could replicate from it",
            )
        },
    )
}
