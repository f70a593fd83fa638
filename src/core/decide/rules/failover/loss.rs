//! The report's line on loss. It says what the managers checked, and which premises they could not rely on.

use super::{coverage, rescue};
use crate::{
    decide::{
        case::Case,
        rules::server::{check, doubt, filter, fitness, variables},
    },
    model::{Attempt, Election, Family, GtidSet, Mode, loss::TailFate},
    state::GroupState,
};

/// The transactions that a manager saw committed on the old primary, and that the candidate will not get.
pub fn missing(case: Case<'_>, election: &Election) -> GtidSet {
    let rescued = election.rescues.iter().map(|rescue| &rescue.gtids);
    coverage::committed(case).beyond(&GtidSet::union_of(rescued.chain([&election.target])))
}

/// The line for a failover. In `quorum` mode [`missing`] is empty. `needs_logs`: the stopped servers alone do not hold
/// every acknowledged write.
pub fn describe(
    case: Case<'_>,
    attempt: &Attempt,
    election: &Election,
    needs_logs: bool,
) -> String {
    let old = &attempt.old_primary;
    let risks = risks(case, election, |_| true);
    let checked = match (attempt.mode, missing(case, election)) {
        (Mode::Quorum, _) => {
            let fate = election.tails.get(old);
            let holders = match needs_logs || attempt.logs().contains_key(old) {
                true => format!("the surviving replicas and the binary log of {old} have"),
                false if election.sealed.is_empty() => "the surviving replicas have".to_owned(),
                false => "the surviving replicas and witnesses have".to_owned(),
            };
            let candidate = case.seen.last_answer(&election.candidate);
            let is_mariadb = candidate.is_some_and(|it| it.family() == Family::MariaDb);
            let unless = match is_mariadb && fate != Some(&TailFate::Read) {
                true => ", unless KILL QUERY has released a waiting commit",
                false => "",
            };
            let seen = format!("every transaction that a manager saw committed on {old}");
            let ending = match fate {
                Some(TailFate::Crashed) => {
                    "; its mysqld crashed while commits waited for their ackers"
                }
                Some(TailFate::Waiting) => "; commits waited for their ackers until its fence",
                _ => "",
            };
            let is_open = election.tails.values().any(|it| *it == TailFate::Unexamined);
            match risks.is_empty() {
                true if is_open => format!(
                    "{}: {holders} every commit that waited for its ackers, and {seen}{}",
                    Election::UNEXAMINED,
                    rescue::why_not_read(attempt)
                ),
                true => format!(
                    "{}{unless}: {holders} all of them, and {seen}{ending}",
                    Election::NO_LOSS
                ),
                false => format!("not ruled out: {holders} {seen}"),
            }
        }
        (_, missing) if !missing.is_empty() && !election.loss.is_empty() => format!(
            "{}; a manager saw these transactions committed on {old}, and the new primary lacks them: {missing}",
            election.loss
        ),
        (_, _) if election.loss.is_empty() && !risks.is_empty() => {
            format!(
                "not ruled out: the new primary gets every transaction that the managers found on {old}"
            )
        }
        (_, _) => election.loss.clone(),
    };
    with_risks(checked, &risks)
}

fn with_risks(line: String, risks: &[String]) -> String {
    match risks.is_empty() {
        true => line,
        false => format!("{line}{}{}", Election::UNMET, risks.join("; ")),
    }
}

/// The line for a failover in `quorum` mode whose operator has accepted a loss that the managers cannot rule out.
pub fn accepted(case: Case<'_>, attempt: &Attempt, election: &Election) -> String {
    let old = &attempt.old_primary;
    let rescued = election.rescues.iter().map(|rescue| &rescue.gtids);
    let held = GtidSet::union_of(rescued.chain([&election.target]));
    let line = format!(
        "possible, and accepted by the operator: any write that {old} acknowledged beyond {held}"
    );
    let line = match missing(case, election) {
        missing if missing.is_empty() => line,
        missing => format!(
            "{line}; a manager saw these transactions committed on {old}, and they are lost: {missing}"
        ),
    };
    with_risks(line, &risks(case, election, |_| true))
}

/// Keeps the tails on record for the old primaries' return, once the line is written.
pub(crate) fn record_tails(case: Case<'_>, attempt: &Attempt, election: &mut Election) {
    if !missing(case, election).is_empty() {
        election.tails.insert(attempt.old_primary.clone(), TailFate::Missing);
    }
    if case.view.group.format < GroupState::OUTLASTS_QUIET {
        election.tails.clear();
    }
}

/// The line for a switchover during which a premise is known to be false. Otherwise it is empty.
pub(crate) fn of_switchover(case: Case<'_>, election: &Election) -> String {
    match risks(case, election, |it| it.is_certain).join("; ") {
        risks if risks.is_empty() => risks,
        risks => format!(
            "not ruled out: the new primary has every transaction, but these requirements were not met: {risks}"
        ),
    }
}

/// See [`Election::may_lack_rows`].
pub(crate) fn may_lack_rows(case: Case<'_>, election: &Election) -> bool {
    use crate::model::MissingRows::{Filtered, InexactApplier, OtherRows, Unlogged};
    let Case { cluster, seen, .. } = case;
    let mut appliers = election.donor.iter().chain([&election.candidate]);
    let primaries = cluster.primary_terms.iter().map(|it| &it.primary);
    // A crash or a skip on another server costs the candidate no row, unless that server passes the skip on.
    let is_shared = |it| matches!(it, Filtered | InexactApplier | Unlogged | OtherRows);
    let mut others = primaries.chain(&election.donor);
    filter::own(seen, &election.candidate).is_some()
        || fitness::of(case, &election.candidate).doubt().next().is_some()
        || election
            .donor
            .iter()
            .any(|it| doubt::of_catch_up(case, &election.candidate, it).is_some())
        || others.any(|it| fitness::recorded(cluster, it).doubt().any(is_shared))
        || filter::of_primary(cluster, seen).is_some()
        || appliers.any(|it| variables::INEXACT_APPLIER.on(case, it).is_some())
        || cluster
            .primary_terms
            .iter()
            .any(|it| variables::UNLOGGED_ROWS.on(case, &it.primary).is_some())
}

/// The unmet premises that a report names. Errant transactions and a crash matter only on the candidate, which the election names.
pub(crate) fn premises(case: Case<'_>) -> impl Iterator<Item = check::Finding> {
    check::risks(case)
        .into_iter()
        .filter(|it| ![check::NO_ERRANT_ROWS, check::FLUSHED_ROWS].contains(&it.check.code))
}

fn risks(case: Case<'_>, election: &Election, counts: fn(&check::Need) -> bool) -> Vec<String> {
    let premises = premises(case).filter(|it| counts(&it.need));
    let filters = filter::of_primary(case.cluster, case.seen);
    premises
        .map(|it| format!("{}: {}", it.server, it.need.what))
        .chain(filters.map(|(primary, it)| format!("{primary}: no binlog filters (it has {it})")))
        .chain(of_candidate(case, election))
        .collect()
}

fn of_candidate(case: Case<'_>, election: &Election) -> Vec<String> {
    let mut out = Vec::new();
    let candidate = &election.candidate;
    out.extend(
        filter::own(case.seen, candidate)
            .map(|it| format!("{candidate}: no replication filters (it has {it})")),
    );
    let differing = case.cluster.members.get(candidate).and_then(|it| {
        let compared = &it.compared;
        let table = compared.agreed().next().or(compared.lacks_columns()).map(ToString::to_string);
        compared.differs_in_rows().then(|| compared.summary(true)).or(table)
    });
    out.extend(differing.map(|it| {
        format!(
            "{candidate}: no difference from the primary (conclave verify has found one in {it})"
        )
    }));
    let reasons = Some(doubt::of(case, candidate)).filter(|it| !it.is_empty());
    out.extend(
        reasons.map(|it| format!("{candidate}: no doubt about its rows ({})", doubt::words(&it))),
    );
    out.extend(election.donor.iter().filter_map(|donor| {
        let why = doubt::of_catch_up(case, candidate, donor)?.sentence();
        Some(format!(
            "{donor}: no doubt about the rows that it has passed on to {candidate} ({why})"
        ))
    }));
    // A server shows its filters only with a replication channel.
    let has_no_channel = case.seen.last_answer(candidate).is_some_and(|it| it.replica.is_none());
    out.extend((has_no_channel && election.donor.is_some()).then(|| {
        format!("{candidate}: no replication filters (not checked: it had no replication channel)")
    }));
    let errant = election.errant.get(candidate);
    out.extend(errant.filter(|it| crate::decide::rules::server::errant::may_change_rows(case, candidate, it)).map(|it| {
        format!(
            "{candidate}: no errant transactions (its replicas replay {it}, which may change rows)"
        )
    }));
    out
}
