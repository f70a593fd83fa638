//! The repair tasks that admit, reconnect and remove witnesses.
//!
//! ```text
//!   admit     record the copy's identity -> fetch up to the binlog's end -> record the acker -> acknowledge
//!   remove    seal, read back -> record -> delete the files
//!   remove a witness that cannot be sealed: lock its account on all servers -> record
//! ```

use crate::{
    decide::{
        case::Case,
        rules::{
            detection::verdict,
            server::{
                ackers::{self, waited_for},
                member, readiness,
                witness::{self, admitted, copy, plaintext},
            },
        },
    },
    model::{
        GtidSet, Micros, ServerFacts, ServerName, StepKind, WitnessCopy, WitnessFacts,
        WitnessFaultKind, WitnessTask,
    },
};

/// A witness that was removed from the configuration is locked out after it has not answered for this long.
const GONE: Micros = Micros(5_000_000);

/// The task that a witness needs now.
pub(crate) fn goal(case: Case<'_>, name: &ServerName) -> Option<StepKind> {
    let Case { cluster, seen, .. } = case;
    let probe = seen.witnesses.get(name)?;
    let is_current =
        probe.at >= seen.progress_at && seen.ended.values().all(|ended| probe.at >= *ended);
    if !is_current || cluster.pause.is_some() || verdict::is_in_doubt(case) {
        return None;
    }
    let primary = case.facts(cluster.primary()?)?;
    let task = match cluster.definition.witness(name) {
        Some(_) => admit(case, name, seen.witness(name, case.view.now)?, primary),
        None => remove(case, name, primary),
    };
    task.map(|task| StepKind::Witness { task })
}

fn admit(
    case: Case<'_>,
    name: &ServerName,
    facts: &WitnessFacts,
    primary: &ServerFacts,
) -> Option<WitnessTask> {
    let Case { cluster, .. } = case;
    let record = cluster.witnesses.get(name)?;
    if is_locked(case, name) || twin(case, name).is_some() {
        return None;
    }
    // A primary that refuses a copy which is ahead of it has lost transactions. That copy may be the only one.
    let can_go_on = |it: &&WitnessCopy| {
        let is_behind = it.holding.received.beyond(&primary.executed).is_empty();
        let can_follow = cluster.primary_term().is_some_and(|primary_term| {
            it.source.epoch == primary_term.epoch
                || it.holding.received.beyond(&primary_term.base).is_empty()
        });
        it.is_complete
            && can_follow
            && !must_start_over(case, name)
            && !((it.has_fault(WitnessFaultKind::Refused) || fails_alone(case, name, it))
                && is_behind)
    };
    match facts.copy.as_ref().filter(|it| record.copy.as_ref() == Some(&it.id)).filter(can_go_on) {
        Some(copy) => {
            let is_in_place = witness::is_in_place(cluster, case.seen, name, case.view.now);
            let task =
                WitnessTask::Acknowledge { copy: copy.id.clone(), is_paired: copy.is_paired };
            let must_wait = !copy.is_paired && ackers::would_acknowledge_alone(case, name);
            (!is_in_place && !must_wait).then_some(task)
        }
        None => {
            let may_discard = (primary.is_writable() || !member::has_lost(case, primary))
                && (!ackers::acknowledges(case, name)
                    || ackers::present(case) > waited_for(case, primary)
                        && is_its_turn(case, name));
            let can_begin = !primary.has_no_gtids()
                && !readiness::lacks_witness_account(case, name)
                && plaintext::obstacle(case).is_none();
            (may_discard && can_begin)
                .then(|| WitnessTask::Copy { directory: facts.directory.clone() })
        }
    }
}

/// Whether an unknown error has kept this copy from acknowledging for long, while another witness with all of its transactions does.
fn fails_alone(case: Case<'_>, name: &ServerName, copy: &WitnessCopy) -> bool {
    let Case { view, cluster, seen } = case;
    let patience = Micros::from(cluster.definition.policy.step_deadline_ms);
    let stands_in = |other: &ServerName| {
        ackers::acknowledges(case, other)
            && admitted(case, other)
                .is_some_and(|it| copy.holding.received.beyond(&it.holding.received).is_empty())
    };
    copy.has_fault(WitnessFaultKind::Source)
        && seen.absent.get(name).is_some_and(|since| view.now.since(*since) >= patience)
        && cluster.witnesses.keys().any(stands_in)
}

/// Whether a new copy would end a witness's [divergence](witness::diverged), or its lack of imported GTIDs. A copy is admitted only with all the transactions that the
/// primary had at its promotion.
fn must_start_over(case: Case<'_>, name: &ServerName) -> bool {
    let found = case.seen.surplus.get(name).zip(case.cluster.primary_term());
    found.is_some_and(|(surplus, primary_term)| surplus.common(&primary_term.base).is_empty())
        || witness::lacks_import(case.cluster, case.seen, name, case.view.now)
}

/// Witnesses that acknowledge with a copy that does not count get their new copies one at a time.
fn is_its_turn(case: Case<'_>, name: &ServerName) -> bool {
    let mut earlier =
        case.cluster.definition.policy.witnesses.iter().map(|it| &it.name).filter(|it| *it < name);
    !earlier.any(|it| {
        ackers::acknowledges(case, it)
            && (admitted(case, it).is_none() || must_start_over(case, it))
    })
}

fn remove(case: Case<'_>, name: &ServerName, primary: &ServerFacts) -> Option<WitnessTask> {
    let primary_term = case.cluster.primary_term()?;
    if !may_acknowledge(case, name) {
        let is_needed = copy(case, name).is_some()
            && (member::has_lost(case, primary) || !is_held(case, primary, &primary_term.base));
        return (!is_needed).then_some(WitnessTask::Forget);
    }
    // Commits would wait for the other ackers to catch up.
    let copy = admitted(case, name).filter(|it| {
        can_be_spared(case, primary) && is_held(case, primary, &it.holding.received)
    })?;
    Some(WitnessTask::Seal { copy: copy.id.clone() })
}

fn may_acknowledge(case: Case<'_>, name: &ServerName) -> bool {
    case.cluster.witnesses.get(name).is_some_and(|it| it.may_acknowledge)
        || case.cluster.primary_term().is_some_and(|it| it.ackers.contains(name))
}

/// Whether the ackers of the configuration that have received these transactions are enough for a commit.
fn is_held(case: Case<'_>, primary: &ServerFacts, transactions: &GtidSet) -> bool {
    let received = |name: &ServerName| {
        case.facts(name)
            .map(ServerFacts::received)
            .or_else(|| Some(admitted(case, name)?.holding.received.clone()))
    };
    let holds =
        |name: &&ServerName| received(name).is_some_and(|it| transactions.beyond(&it).is_empty());
    ackers::staying_ones(case).filter(holds).count() >= waited_for(case, primary)
}

/// Whether the ackers of the configuration are enough without the removed witnesses. A paired witness is of no use alone.
fn can_be_spared(case: Case<'_>, primary: &ServerFacts) -> bool {
    let paired = ackers::staying_ones(case).filter(|it| witness::is_paired(case.cluster, it));
    ackers::staying(case) - usize::from(paired.count() == 1) >= waited_for(case, primary)
}

/// A removed witness that cannot be sealed, because it does not answer or was wiped.
pub(crate) fn lock_out(case: Case<'_>, primary: &ServerFacts) -> Option<StepKind> {
    let Case { cluster, seen, view } = case;
    if cluster.pause.is_some() || verdict::is_in_doubt(case) {
        return None;
    }
    let is_beyond_reach =
        |name: &ServerName| match seen.witnesses.get(name).map(|it| it.seen.is_ok()) {
            Some(true) => admitted(case, name).is_none() && seen.witness(name, view.now).is_some(),
            Some(false) => {
                seen.absent.get(name).is_some_and(|since| view.now.since(*since) >= GONE)
            }
            None => false,
        };
    let mut removed =
        cluster.witnesses.keys().filter(|it| cluster.definition.witness(it).is_none());
    let witness = removed.find(|it| may_acknowledge(case, it) && is_beyond_reach(it))?.clone();
    let account = cluster.account_of(&witness)?.clone();
    can_be_spared(case, primary).then_some(StepKind::LockWitness { witness, account })
}

pub(crate) fn is_locked(case: Case<'_>, name: &ServerName) -> bool {
    case.cluster
        .primary()
        .and_then(|it| case.cluster.locks.get(it))
        .is_some_and(|it| it.contains(name))
}

/// An earlier witness of the configuration that is the same process.
pub(crate) fn twin<'a>(case: Case<'a>, name: &ServerName) -> Option<&'a ServerName> {
    let directory = |name| case.seen.witness(name, case.view.now).map(|it| &it.directory);
    let own = directory(name)?;
    let earlier = case.cluster.definition.policy.witnesses.iter().map(|it| &it.name);
    earlier.take_while(|it| *it != name).find(|it| directory(it) == Some(own))
}
