//! What only a dead server's disk holds: reading its log, and bringing that to the candidate.
//!
//! ```text
//!   dead host --ranges--> this manager --upload--> candidate's host --turnstile--> relay log of a
//!                                                                     channel of its own --SQL-->
//! ```
//! The server's own applier executes it: every kind of event, in parallel, under `super_read_only`,
//! and what it has executed already is passed over. Of a long log the next part travels meanwhile.

use super::{
    goal::Run,
    journal::{begin, broken_act, failed_at},
};
use crate::{
    decide::StepOrder,
    model::{
        Amount, Applier, Family, GtidSet, LogPiece, Micros, Obstacle, Rescue, ServerFacts,
        StepEvidence, StepKind, StepOutcome, Token, Unit,
    },
    ports::{
        Adjustment, Brought, Clock, Logs, Mysql, NotBrought, Ports, ProposeError, RescueOrder,
        Session, SqlAction,
    },
};

/// Longest time for removing what is not needed any more.
const TIDY: Micros = Micros(2_000_000);

/// Acts that a part may take: it is brought and executed, its channel stopped, the other one sent on behind it,
/// and the first removed.
const ACTS: usize = 5;

/// So many of a step's deadlines may one transaction take: five minutes by default.
const LONGEST: u64 = 30;

/// The server is at one transaction of what was brought, for `still` now, and is waited for: nothing is seen to move
/// while it changes millions of rows. After a run that failed, less patience is left for one that it finds there.
pub(super) fn is_busy(order: &StepOrder, facts: &ServerFacts, run: &Run, still: Micros) -> bool {
    let is_brought = matches!(run.last, Some(SqlAction::ApplyRescued { .. }));
    let applier = match facts.has_one_channel() {
        true => facts.replica.as_ref().filter(|_| is_brought).map(|link| &link.applier),
        false => facts.rescue.as_ref(),
    };
    matches!(order.record.goal, StepKind::Rescue { .. } | StepKind::CatchUp { .. })
        && order.step_options.holder.is_none()
        && applier == Some(&Applier::On)
        && (is_brought || !order.record.has_failed())
        && still.0 < order.deadline.0 * LONGEST
}

/// One run of reading a log: changes nothing, so that it can be repeated by whoever leads.
pub(super) async fn read<P: Ports>(
    ports: &P,
    order: &StepOrder,
) -> Result<StepOutcome, ProposeError> {
    begin(ports, order).await?;
    let (cluster, step) = (&order.place.cluster, order.record.id);
    let told = |done| ports.moved(cluster, step, Amount { unit: Unit::BytesRead, done, of: None });
    let read = ports.logs().read(&order.place, &order.known, order.deadline, &told).await;
    Ok(match read {
        Ok(log) => StepOutcome::Done { evidence: StepEvidence::Log { log } },
        Err(error) => StepOutcome::failed(error.to_string()),
    })
}

/// What was carried in this run.
pub(super) struct Carried<P: Ports> {
    order: RescueOrder,
    brought: Brought<<P::Logs as Logs>::Ahead>,
    /// What follows it in the log, and was not brought.
    rest: Vec<LogPiece>,
    /// Bytes that were missing then, this part included, and how many parts have made them fewer.
    missing: u64,
    parts: usize,
}

impl<P: Ports> Carried<P> {
    /// The transactions; `None`: they have no GTIDs.
    pub(super) fn gtids(&self) -> Option<GtidSet> {
        let gtids = &self.order.rescue.gtids;
        (!gtids.is_of_places()).then(|| gtids.clone())
    }

    /// So many more acts than usual are no sign that something is wrong.
    pub(super) fn acts(&self) -> usize {
        ACTS * self.parts
    }

    /// Where it can be looked at, for the sentence that says why it was not applied.
    pub(super) fn hint(&self) -> String {
        let host = &self.order.to.server.name;
        let tool = match self.order.family {
            Family::Mysql => "mysqlbinlog",
            Family::MariaDb => "mariadb-binlog",
        };
        let kept = format!("; kept on the host of {host}: {tool} -vv {}", self.brought.kept);
        let Some(LogPiece { path, from, .. }) = self.rest.first() else { return kept };
        let host = &self.order.from.server.name;
        format!(
            "{kept}; the rest is on the host of {host}: {tool} -vv --start-position={from} {path}"
        )
    }

    /// It is applied: the copy is not needed any more.
    pub(super) async fn discard(&self, ports: &P) {
        let deadline = ports.clock().now().plus(TIDY);
        // A copy too many harms nobody.
        drop(ports.logs().discard(&self.order, deadline).await);
    }
}

/// Brings the next part of what is missing, and has it applied over the session that holds the lock. `giver`: whom
/// it is taken from, if that is a living replica. `before`: what this run has carried so far, which stays if there
/// was no transaction, and its place is only moved on.
pub(super) async fn carry<P: Ports>(
    ports: &P,
    order: &StepOrder,
    session: &mut <P::Mysql as Mysql>::Session,
    facts: &ServerFacts,
    (missing, giver): (Rescue, Option<&ServerFacts>),
    mut before: Option<Carried<P>>,
) -> Result<Option<Carried<P>>, StepOutcome> {
    let Some(from) = order.others.get(&missing.from).cloned() else {
        let why = format!("server {} is not defined", missing.from);
        return Err(StepOutcome::failed(why));
    };
    let lacks = missing.bytes();
    let all = match &order.record.goal {
        StepKind::Rescue { rescue } => rescue.bytes(),
        _ => lacks,
    };
    let executed = all.saturating_sub(lacks);
    // The recovered transactions may have failed for lack of a temporary table.
    let needs_temporary_tables = facts.conditions.has_temporary_tables
        && order.record.runs.iter().any(|run| run.obstacle() == Some(Obstacle::Applier));
    let has_one_channel = facts.has_one_channel() || needs_temporary_tables;
    // Its only channel would have to be sent on behind each part.
    let (rescue, rest) = match has_one_channel {
        true => (missing, Vec::new()),
        false => missing.part(executed),
    };
    let next = Rescue::next_of(&rest, executed + rescue.bytes());
    let (cluster, step) = (&order.place.cluster, order.record.id);
    let of = giver.is_none().then_some(all);
    // Once it executes, that tells how long the rest takes.
    let is_first = before.is_none();
    let told = |bytes| {
        let amount = Amount { unit: Unit::BytesBrought, done: executed + bytes, of };
        if is_first { ports.moved(cluster, step, amount) } else { ports.progressed(cluster) }
    };
    let patience = order.deadline;
    let failed = |NotBrought { obstacle, why }| failed_at(order, obstacle, why);
    let order = RescueOrder {
        from,
        to: order.place.clone(),
        token: Token { seq: order.step_options.host_seq.unwrap_or(order.token.seq), ..order.token },
        next: rest[..next].to_vec(),
        to_come: rest.iter().map(LogPiece::bytes).sum(),
        rescue,
        received_in: giver.map(|giver| giver.relay_log.clone()),
        relay_log: facts.relay_log.clone(),
        relay_index: facts.settings.relay_index.clone(),
        executed: facts.executed.clone(),
        family: facts.family(),
        has_one_channel,
    };
    let ahead = before.as_mut().and_then(|before| before.brought.ahead.take());
    let brought = ports.logs().carry(&order, ahead, patience, &told).await.map_err(failed)?;
    let deadline = ports.clock().now().plus(patience);
    let end = order.rescue.gtids.ends().map(|(_, end)| end);
    let action = match (&brought, end) {
        (None, Some(to)) => SqlAction::SkipTo { to },
        (_, _) if needs_temporary_tables => {
            Adjustment::RescueWithTemporaryTables { relay_log: order.relay_log.clone() }.into()
        }
        (_, _) => SqlAction::ApplyRescued { relay_log: order.relay_log.clone() },
    };
    session.act(&action, deadline).await.map_err(|error| broken_act(&action, &error))?;
    let Some(brought) = brought else { return Ok(before) };
    let parts = before.map_or(0, |it| it.parts + usize::from(lacks < it.missing));
    Ok(Some(Carried { order, brought, rest, missing: lacks, parts }))
}
