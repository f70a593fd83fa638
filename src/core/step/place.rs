//! The next act on a server that gives its transactions no GTIDs.
//!
//! Such a server passes over nothing, so it has to be known at every moment where in its source's log it
//! stands. It says so itself: each of its channels commits its place together with the transactions that
//! it executes. What the dead primary alone held is executed on a channel of its own; only then is
//! the replication channel sent on to there, and the other one removed:
//!
//! ```text
//!   replication   ...executed |X  half a transaction, perhaps, which is thrown away
//!   rescue                    |X ...executed |Z
//!   replication   ...executed ...............|Z
//! ```
//! So whoever leads next finds the place wherever the last one was lost, and nothing is executed twice.
//! With several workers a place is exact once its channel has been stopped after it was through [ran].

use std::collections::BTreeSet;

use super::goal::{
    channel::{has_last_writes, on_its_channel},
    next::{Next, Run},
};
use crate::{
    decide::StepOrder,
    model::{
        Applier, GtidSet, LinkOptions, LogPoint, Micros, Receiver, ReplicaFacts, Rescue,
        ServerFacts, ServerName,
    },
    ports::SqlAction,
};

/// An applier that has been woken by the last events may not have said so yet.
const WOKEN: Micros = Micros(100_000);

/// Stopped, with everything whole that it received executed: what it has is known then.
pub(super) fn stop_receiver(order: &StepOrder, facts: &ServerFacts, run: &Run) -> Next {
    let Some(replica) = &facts.replica else { return Next::Met };
    // Stopped on its way behind a new primary: what it has received beyond that place is that one's.
    let source = &replica.source_uuid;
    let mapping =
        order.logs.mappings.last().filter(|mapping| mapping.after.place_in(source).is_none());
    let mapping = mapping.and_then(|mapping| mapping.before.place_in(source));
    if mapping.as_ref() == Some(&replica.applied_to) && replica.applier != Applier::On {
        return match replica.receiver {
            Receiver::Off => Next::Met,
            Receiver::On | Receiver::Connecting => Next::Act(SqlAction::StopReceiver),
        };
    }
    match (&replica.receiver, &replica.applier) {
        (Receiver::Off, _) => through(replica, run).unwrap_or(Next::Met),
        (Receiver::On | Receiver::Connecting, Applier::Off) if run.acts == 0 && !run.is_held => {
            Next::Act(SqlAction::StartApplier)
        }
        (Receiver::On | Receiver::Connecting, _) => match has_last_writes(order, facts, run) {
            true => Next::Act(SqlAction::StopReceiver),
            false => Next::Wait,
        },
    }
}

/// Towards having executed all that is whole in the relay log, with an exact place; `None`: it has.
fn through(replica: &ReplicaFacts, run: &Run) -> Option<Next> {
    if replica.applied_to == replica.read_to {
        return None;
    }
    match &replica.applier {
        Applier::On if replica.is_untold || run.waited < WOKEN => Some(Next::Wait),
        Applier::On => Some(Next::Act(SqlAction::StopApplier)),
        Applier::Off | Applier::Broken { .. } if run.last == Some(SqlAction::StopApplier) => None,
        Applier::Broken { code, text } if !replica.applier.is_cut_short() => {
            Some(Next::Impossible(format!("{} {code}: {text}", Applier::STOPPED)))
        }
        Applier::Off | Applier::Broken { .. } => Some(Next::Act(SqlAction::StartApplier)),
    }
}

/// The same with both threads stopped.
fn rest(replica: &ReplicaFacts, run: &Run) -> Option<Next> {
    if replica.receiver != Receiver::Off {
        return Some(Next::Act(SqlAction::StopReceiver));
    }
    let stop = || (replica.applier == Applier::On).then_some(Next::Act(SqlAction::StopApplier));
    through(replica, run).or_else(stop)
}

/// Towards having no channel for rescued transactions, and the replication channel where that one has
/// come to; `None`: so it is. What was begun is executed to its end, or to its first error.
pub(super) fn fold(facts: &ServerFacts, run: &Run) -> Option<Next> {
    let applier = facts.rescue.as_ref()?;
    let Some(replica) = &facts.replica else { return Some(Next::Act(SqlAction::DropRescued)) };
    if replica.receiver != Receiver::Off {
        return Some(Next::Act(SqlAction::StopReceiver));
    }
    if replica.applier == Applier::On {
        return Some(Next::Act(SqlAction::StopApplier));
    }
    let is_exact = matches!(run.last, Some(SqlAction::StopRescued | SqlAction::SkipTo { .. }));
    Some(match (applier, &run.last) {
        (Applier::On, _) => Next::Wait,
        (Applier::Off, _) if is_exact => Next::Act(skip(facts, replica)),
        (Applier::Off, Some(SqlAction::ApplyRescued { .. } | SqlAction::StartRescued)) => {
            Next::Act(SqlAction::StopRescued)
        }
        // After a restart its place may lag behind what it has executed, until it has been started.
        (Applier::Off, _) => Next::Act(SqlAction::StartRescued),
        (Applier::Broken { .. }, _) => Next::Act(skip(facts, replica)),
    })
}

/// First the replication channel is sent on, then the other one is removed.
fn skip(facts: &ServerFacts, replica: &ReplicaFacts) -> SqlAction {
    match beyond(facts, replica) {
        Some(to) => SqlAction::SkipTo { to },
        None => SqlAction::DropRescued,
    }
}

/// How far it has executed its source's log, if that is further than its replication channel says.
fn beyond(facts: &ServerFacts, replica: &ReplicaFacts) -> Option<LogPoint> {
    let stands = facts.executed.place_in(&replica.source_uuid)?;
    stands.is_beyond(&replica.applied_to).then_some(stands)
}

/// What it lacks of the dead primary's log is brought from where it stands.
pub(super) fn rescue(facts: &ServerFacts, wanted: &Rescue, run: &Run) -> Next {
    let (stands, end) = match lacking(facts, wanted, run) {
        Ok(places) => places,
        Err(next) => return *next,
    };
    let missing = wanted.clone().between(&stands, &end);
    match missing.pieces.is_empty() {
        // No transaction is in between.
        true => Next::Act(SqlAction::SkipTo { to: end }),
        false => Next::Carry(Box::new(missing)),
    }
}

/// The same from the relay logs of a living replica that has more of the dead primary's log: where in them
/// that is is found there.
/// **Source:** MHA `apply_diff_relay_logs`.
pub(super) fn catch_up(
    facts: &ServerFacts,
    donor: &ServerName,
    target: &GtidSet,
    run: &Run,
) -> Next {
    let (from, pieces) = (donor.clone(), Vec::new());
    let wanted = Rescue { from, gtids: target.clone(), pieces, is_needed: false };
    match lacking(facts, &wanted, run) {
        Ok(_) => {
            // What a later primary wrote is in another log, in which this one stands nowhere.
            let source = facts.replica.as_ref().map(|replica| replica.source_uuid.as_str());
            let gtids = target.of_origins(source.as_slice()).minus(&facts.executed);
            match gtids.is_empty() {
                true => Next::Impossible(format!(
                    "it replicates from a different binary log than that of {target}"
                )),
                false => Next::Carry(Box::new(Rescue { gtids, ..wanted })),
            }
        }
        Err(next) => *next,
    }
}

/// Where it stands in the dead primary's log, both threads stopped, and where it is to come to; or what comes
/// before that.
fn lacking(
    facts: &ServerFacts,
    wanted: &Rescue,
    run: &Run,
) -> Result<(LogPoint, LogPoint), Box<Next>> {
    let strange = || {
        Box::new(Next::Impossible(format!(
            "it does not replicate from the source of {}",
            wanted.gtids
        )))
    };
    let replica = facts.replica.as_ref().ok_or_else(strange)?;
    if let Some(Applier::Broken { code, text }) = &facts.rescue
        && run.acts > 0
        && beyond(facts, replica).is_none()
    {
        return Err(Box::new(Next::Impossible(format!("{} {code}: {text}", Applier::STOPPED))));
    }
    if let Some(next) = fold(facts, run) {
        return Err(Box::new(next));
    }
    if wanted.gtids.is_subset(&facts.executed) {
        return Err(Box::new(Next::Met));
    }
    if let Some(next) = on_its_channel(facts, run).or_else(|| rest(replica, run)) {
        return Err(Box::new(next));
    }
    let stands = facts.executed.place_in(&replica.source_uuid).ok_or_else(strange)?;
    let ends = wanted.gtids.ends_in(&replica.source_uuid);
    let (begin, end) = ends.ok_or_else(strange)?;
    if begin.is_beyond(&stands) {
        return Err(Box::new(Next::Impossible(format!(
            "it is at {}:{} in the binary log of {}, which was read only from {}:{} onwards",
            stands.file, stands.position, wanted.from, begin.file, begin.position
        ))));
    }
    Ok((stands, end))
}

/// Towards having no source; `None`: it has none.
pub(super) fn detach(facts: &ServerFacts, run: &Run) -> Option<Next> {
    if let Some(next) = fold(facts, run) {
        return Some(next);
    }
    let replica = facts.replica.as_ref()?;
    Some(match rest(replica, run) {
        None | Some(Next::Impossible(_)) => Next::Act(SqlAction::ForgetSource),
        Some(next) => next,
    })
}

/// Towards having executed the log of a former primary up to where the new one took over, with both threads
/// stopped; `None`: it has. What comes behind that in the same log is what the new primary wrote: it is to
/// be had from there.
fn read_on(
    readable: &BTreeSet<String>,
    replica: &ReplicaFacts,
    mapping: LogPoint,
    run: &Run,
) -> Option<Next> {
    let lacks = mapping.is_beyond(&replica.applied_to);
    let is_told = matches!(run.last, Some(SqlAction::ReadUntil { .. }));
    Some(match (&replica.applier, &replica.receiver, &replica.receiver_error) {
        (Applier::Broken { code, text }, _, _) if lacks && is_told => {
            Next::Impossible(format!("{} {code}: {text}", Applier::STOPPED))
        }
        (_, Receiver::Off, Some((code, text))) if lacks && is_told => {
            Next::Impossible(format!("its receiver stopped with error {code}: {text}"))
        }
        (Applier::On, _, _) if lacks && is_told => Next::Wait,
        (Applier::Off, _, _) if lacks && is_told => {
            Next::Impossible("its applier stopped before it reached the target position".into())
        }
        (Applier::On, _, _) => Next::Act(SqlAction::StopApplier),
        (_, Receiver::On | Receiver::Connecting, _) => Next::Act(SqlAction::StopReceiver),
        _ if lacks && !readable.contains(&replica.source_uuid) => Next::Impossible(format!(
            "it lacks transactions before {}:{} in the binary log of {}, and that part of the log \
             is no longer available",
            mapping.file, mapping.position, replica.source_host
        )),
        _ if lacks => Next::Act(SqlAction::ReadUntil { to: mapping }),
        _ => return None,
    })
}

/// Towards a log of its own that goes on behind all that was ever known of it; `None`: it does. A server that
/// was made anew from a copy begins with its first file again, and others may still stand in the old one.
fn number_on(order: &StepOrder, facts: &ServerFacts, run: &Run) -> Option<Next> {
    let (stands, went) = (facts.log_end.as_ref()?, order.logs.ends.get(&facts.uuid)?);
    let (from, last) = (stands.file_number()?, went.file_number()?);
    if from > last || from == last && !order.is_new {
        return None;
    }
    let others = match &facts.inbound {
        Some(inbound) if inbound.dumps.is_empty() => None,
        Some(_) => Some("other servers replicate from it"),
        None => Some("the managers cannot see which servers replicate from it"),
    };
    if let Some(others) = others {
        return Some(Next::Impossible(format!(
            "its binary log restarted at {}, although it had reached {}, and {others}",
            stands.file, went.file
        )));
    }
    let rests = facts.replica.as_ref().and_then(|replica| rest(replica, run));
    Some(rests.unwrap_or(Next::Act(SqlAction::Renumber { from, to: last + 1 })))
}

/// Towards having `source` as source, from the place in its log that this server has come to; `None`: it
/// has.
pub(super) fn aim(
    order: &StepOrder,
    facts: &ServerFacts,
    (source, theirs): (&ServerName, &ServerFacts),
    options: &LinkOptions,
    run: &Run,
) -> Option<Next> {
    let Some(place) = order.others.get(source) else {
        return Some(Next::Impossible(format!("server {source} is not defined")));
    };
    if let Some(next) = number_on(order, facts, run) {
        return Some(next);
    }
    let (host, port) = (place.server.host.clone(), place.server.port);
    if let Some(replica) = &facts.replica {
        let is_its_source = (&replica.source_host, replica.source_port) == (&host, port);
        if is_its_source && !run.leaves_alias(order.is_repair, facts) {
            return None;
        }
        // Nothing more can be read from an address that has gone.
        let mapping = theirs.executed.place_in(&replica.source_uuid).filter(|_| !is_its_source);
        let next = match mapping.filter(|mapping| order.is_repair || replica.applied_to == *mapping)
        {
            Some(mapping) => read_on(&order.readable, replica, mapping, run),
            None => rest(replica, run),
        };
        if next.is_some() {
            return next;
        }
    }
    // It may have more than was there at that place, and lack what comes later: then it would execute some twice.
    let is_all = |at: &LogPoint| {
        let there = GtidSet::before(&theirs.uuid, at).unwrap_or_default();
        facts.executed.is_subset(&there.joined(&order.logs.mappings))
    };
    let Some(at) = facts.executed.place_in(&theirs.uuid).filter(is_all) else {
        let lacks = theirs.executed.minus(&facts.executed);
        return Some(Next::Impossible(format!(
            "its start position in the binary log of {source} is unknown: it lacks {lacks}"
        )));
    };
    let options = facts.replica.is_none().then(|| options.clone());
    let account = order.place.server.replication_account.clone();
    Some(Next::Act(SqlAction::ChangeSource { host, port, account, options, at: Some(at) }))
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;
    use crate::{
        decide::view::place,
        fixture::*,
        model::{
            Epoch, Known, LogPiece, Logs, PositionMapping, StepId, StepKind, StepRecord, Term,
            Token,
        },
    };

    fn point(position: u64) -> LogPoint {
        LogPoint { file: "binlog.000003".into(), position }
    }

    fn log(server: u64, position: u64) -> GtidSet {
        GtidSet::before(&uuid(server), &point(position)).expect("it is a place")
    }

    /// db2 behind db1 without GTIDs, both threads stopped, at 500 of its log.
    fn resting(change: impl FnOnce(&mut ServerFacts)) -> ServerFacts {
        let mut facts = ServerFacts { gtid_mode: false, ..replica_facts(2, 1, log(1, 500)) };
        let link = link(&mut facts);
        (link.receiver, link.applier) = (Receiver::Off, Applier::Off);
        (link.read_to, link.applied_to, link.auto_position) = (point(500), point(500), false);
        link.retrieved = GtidSet::empty();
        change(&mut facts);
        facts
    }

    fn after(acts: usize, last: SqlAction) -> Run {
        Run { acts, last: Some(last), waited: Micros(200_000), ..Run::default() }
    }

    fn first() -> Run {
        Run { waited: Micros(200_000), ..Run::default() }
    }

    fn wanted() -> Rescue {
        let gtids = log(1, 900).minus(&log(1, 300));
        let path = "/data/binlog.000003".into();
        let pieces = vec![LogPiece { path, from: 300, to: 880, gtids: GtidSet::empty() }];
        Rescue { from: name(1), gtids, pieces, is_needed: false }
    }

    fn skip_to(position: u64) -> SqlAction {
        SqlAction::SkipTo { to: point(position) }
    }

    #[test]
    fn receiver_counts_as_stopped_once_all_that_is_whole_is_executed() {
        let stop = |run: Run, change: fn(&mut ReplicaFacts)| {
            let order = order(StepKind::StopReceiver);
            stop_receiver(&order, &resting(|facts| change(link(facts))), &run)
        };
        assert_eq!(stop(first(), |link| link.applier = Applier::On), Next::Met);
        let on = |link: &mut ReplicaFacts| link.receiver = Receiver::On;
        assert_eq!(stop(first(), on), Next::Act(SqlAction::StartApplier), "or it would not tell");
        let stopped = after(1, SqlAction::StartApplier);
        assert_eq!(stop(stopped.clone(), on), Next::Act(SqlAction::StopReceiver));
        // Its relay log goes on to 700.
        let busy = |link: &mut ReplicaFacts| {
            (link.applier, link.read_to, link.is_untold) = (Applier::On, point(700), true);
        };
        assert_eq!(stop(first(), busy), Next::Wait);
        let half = |link: &mut ReplicaFacts| {
            (link.applier, link.read_to) = (Applier::On, point(700));
        };
        assert_eq!(stop(Run::default(), half), Next::Wait, "it may have been woken a moment ago");
        assert_eq!(stop(first(), half), Next::Act(SqlAction::StopApplier));
        let cut = |link: &mut ReplicaFacts| {
            let text = "relay log read failure".into();
            (link.applier, link.read_to) = (Applier::Broken { code: 13121, text }, point(700));
        };
        assert_eq!(stop(after(2, SqlAction::StopApplier), cut), Next::Met);
        assert_eq!(stop(first(), cut), Next::Act(SqlAction::StartApplier));
        let broken = |link: &mut ReplicaFacts| {
            let text = "duplicate".into();
            (link.applier, link.read_to) = (Applier::Broken { code: 1062, text }, point(700));
        };
        let why = "its applier stopped with error 1062: duplicate";
        assert_eq!(stop(first(), broken), Next::Impossible(why.into()));
    }

    #[test]
    fn what_is_missing_is_brought_from_where_it_stands_and_its_place_moved_on_before_the_channel_goes()
     {
        let act = |facts: &ServerFacts, run: Run| rescue(facts, &wanted(), &run);
        let missing = Rescue {
            pieces: vec![LogPiece { from: 500, ..wanted().pieces[0].clone() }],
            ..wanted()
        };
        assert_eq!(act(&resting(|_| {}), first()), Next::Carry(Box::new(missing)));
        let on_channel = |applier: Applier, stands: u64| {
            resting(|facts| (facts.rescue, facts.executed) = (Some(applier), log(1, stands)))
        };
        let carried = || after(1, SqlAction::ApplyRescued { relay_log: String::new() });
        assert_eq!(act(&on_channel(Applier::On, 600), carried()), Next::Wait);
        let through = on_channel(Applier::Off, 870);
        assert_eq!(act(&through, carried()), Next::Act(SqlAction::StopRescued));
        // Only now is its place exact.
        let stopped = after(2, SqlAction::StopRescued);
        assert_eq!(act(&on_channel(Applier::Off, 880), stopped), Next::Act(skip_to(880)));
        let moved = |position: u64, rescue: Option<Applier>| {
            resting(|facts| {
                (facts.executed, facts.rescue) = (log(1, position), rescue);
                (link(facts).read_to, link(facts).applied_to) = (point(position), point(position));
            })
        };
        let skipped = || after(3, skip_to(880));
        let drop = Next::Act(SqlAction::DropRescued);
        assert_eq!(act(&moved(880, Some(Applier::Off)), skipped()), drop);
        // Behind it is no transaction.
        assert_eq!(
            act(&moved(880, None), after(4, SqlAction::DropRescued)),
            Next::Act(skip_to(900))
        );
        assert_eq!(act(&moved(900, None), after(5, skip_to(900))), Next::Met);
    }

    #[test]
    fn without_the_dead_primarys_disk_what_is_missing_comes_from_relay_logs_of_another_replica() {
        let group = GtidSet::before(&uuid(1), &point(900)).expect("it is a place");
        let act = |facts: &ServerFacts, run: Run| catch_up(facts, &name(3), &group, &run);
        let gtids = log(1, 900).minus(&log(1, 500));
        let missing = Rescue { from: name(3), gtids, pieces: Vec::new(), is_needed: false };
        assert_eq!(act(&resting(|_| {}), first()), Next::Carry(Box::new(missing)));
        let level = resting(|facts| {
            facts.executed = log(1, 900);
            (link(facts).read_to, link(facts).applied_to) = (point(900), point(900));
        });
        assert_eq!(act(&level, after(1, skip_to(900))), Next::Met);
    }

    #[test]
    fn rescue_whose_leader_or_server_was_lost_goes_on_where_the_server_says_it_is() {
        let found = |applier: Applier| {
            let facts =
                resting(|facts| (facts.rescue, facts.executed) = (Some(applier), log(1, 600)));
            rescue(&facts, &wanted(), &first())
        };
        assert_eq!(found(Applier::On), Next::Wait);
        assert_eq!(
            found(Applier::Off),
            Next::Act(SqlAction::StartRescued),
            "its place may lag behind"
        );
        let broken = || Applier::Broken { code: 1062, text: "duplicate".into() };
        assert_eq!(found(broken()), Next::Act(skip_to(600)));
        let facts = resting(|facts| facts.rescue = Some(broken()));
        assert_eq!(rescue(&facts, &wanted(), &first()), Next::Act(SqlAction::DropRescued));
        let why = "its applier stopped with error 1062: duplicate";
        let carried = after(1, SqlAction::ApplyRescued { relay_log: String::new() });
        assert_eq!(rescue(&facts, &wanted(), &carried), Next::Impossible(why.into()));
    }

    #[test]
    fn rescue_that_would_leave_a_gap_is_refused() {
        let facts = resting(|facts| {
            facts.executed = log(1, 200);
            (link(facts).read_to, link(facts).applied_to) = (point(200), point(200));
        });
        let why = "it is at binlog.000003:200 in the binary log of db1, which was read only from \
             binlog.000003:300 onwards";
        assert_eq!(rescue(&facts, &wanted(), &first()), Next::Impossible(why.into()));
    }

    fn order(goal: StepKind) -> StepOrder {
        let group = Group::adopted();
        let at = |server| place(group.cluster(), &name(server)).expect("it is defined");
        let id = StepId { epoch: Epoch(1), seq: 4 };
        StepOrder {
            token: Token { epoch: Epoch(1), term: Term(TERM), seq: 4 },
            record: StepRecord { id, target: name(2), goal, runs: Vec::new() },
            place: at(2),
            uuid: Some(uuid(2)),
            others: [1, 3].into_iter().map(|n| (name(n), at(n))).collect(),
            primary: Some(name(3)),
            revoked: names(&[1]),
            last_writes: None,
            logs: Logs::default(),
            known: Known::default(),
            deadline: Micros(10_000_000),
            opened_at: None,
            is_repair: false,
            is_handover: false,
            is_scripted: false,
            is_on_other_host: false,
            was_replaced: false,
            step_options: Default::default(),
            publish: None,
            donor_filters: None,
            readable: BTreeSet::new(),
            is_new: false,
        }
    }

    #[test]
    fn new_source_is_followed_from_where_the_two_logs_meet_and_not_from_anywhere_else() {
        let options = LinkOptions::default();
        let goal = StepKind::Follow { source: name(3), acker: false, options: options.clone() };
        let mappings =
            vec![PositionMapping { before: log(1, 500), after: log(3, 70), is_exact: true }];
        let logs = Logs { mappings, ..Logs::default() };
        let act = |stands: u64| {
            let mut facts = resting(|facts| {
                facts.semi_sync = None;
                facts.executed = log(1, stands);
                (link(facts).read_to, link(facts).applied_to) = (point(stands), point(stands));
            });
            facts.join(&logs);
            let theirs = ServerFacts { gtid_mode: false, ..primary_facts(3, log(3, 400)) };
            let mut seen = BTreeMap::from([(name(3), theirs)]);
            seen.values_mut().for_each(|facts| facts.join(&logs));
            let order = StepOrder { logs: logs.clone(), ..order(goal.clone()) };
            super::super::goal::next(&order, &facts, &seen, &first())
        };
        let (host, account) = ("10.0.0.3".into(), "repl2".into());
        let at = Some(point(70));
        let change = SqlAction::ChangeSource { host, port: 3306, account, options: None, at };
        assert_eq!(act(500), Next::Act(change));
        let why = |next: Next| match next {
            Next::Impossible(why) => why,
            other => panic!("wanted a refusal, found {other:?}"),
        };
        assert!(
            why(act(450)).starts_with("its start position in the binary log of db3 is unknown")
        );
        let more = format!("{}@binlog.000003:500..binlog.000003:550", uuid(1));
        assert_eq!(why(act(550)), format!("it has transactions that db3 lacks: {more}"));
    }

    /// The new primary died while db2 was on its way to it.
    #[test]
    fn straggler_that_is_frozen_executes_nothing_beyond_where_the_new_primary_took_over() {
        let mapping = PositionMapping { before: log(1, 500), after: log(3, 70), is_exact: true };
        let order = StepOrder {
            logs: Logs { mappings: vec![mapping], ..Logs::default() },
            ..order(StepKind::StopReceiver)
        };
        let act = |stands: u64, receiver: Receiver| {
            let facts = resting(|facts| {
                let link = link(facts);
                (link.read_to, link.applied_to) = (point(620), point(stands));
                link.receiver = receiver;
            });
            stop_receiver(&order, &facts, &first())
        };
        assert_eq!(act(500, Receiver::On), Next::Act(SqlAction::StopReceiver));
        assert_eq!(act(500, Receiver::Off), Next::Met);
        assert_eq!(act(450, Receiver::Off), Next::Act(SqlAction::StartApplier));
    }

    #[test]
    fn log_of_a_server_that_was_made_anew_goes_on_behind_its_old_one() {
        let at = |file: u32| Some(LogPoint { file: format!("binlog.{file:06}"), position: 158 });
        let act = |file: u32, is_new: bool, dumps: &[&str]| {
            let mut facts = resting(|facts| facts.log_end = at(file));
            let inbound = facts.inbound.get_or_insert_default();
            inbound.dumps = dumps.iter().map(|account| (*account).to_owned()).collect();
            let ends = BTreeMap::from([(uuid(2), at(7).expect("a place"))]);
            let logs = Logs { ends, ..Logs::default() };
            let order = StepOrder { logs, is_new, ..order(StepKind::StopReceiver) };
            number_on(&order, &facts, &first())
        };
        let renumber = |from| Some(Next::Act(SqlAction::Renumber { from, to: 8 }));
        assert_eq!((act(7, false, &[]), act(8, true, &[])), (None, None));
        assert_eq!((act(2, false, &[]), act(7, true, &[])), (renumber(2), renumber(7)));
        let why = "its binary log restarted at binlog.000002, although it had reached \
             binlog.000007, and other servers replicate from it";
        assert_eq!(act(2, false, &["repl9"]), Some(Next::Impossible(why.into())));
        let ends = BTreeMap::from([(uuid(2), at(7).expect("a place"))]);
        let logs = Logs { ends, ..Logs::default() };
        let order = StepOrder { logs, ..order(StepKind::StopReceiver) };
        let unseen = resting(|facts| (facts.log_end, facts.inbound) = (at(2), None));
        assert!(matches!(number_on(&order, &unseen, &first()), Some(Next::Impossible(_))));
    }

    /// db1 was handed over to another one at 500 of its log, and goes on logging what that one writes.
    #[test]
    fn straggler_reads_the_former_primarys_log_up_to_where_the_new_one_took_over_and_no_further() {
        let act = |stands: u64, run: Run, change: fn(&mut ReplicaFacts)| {
            let mut facts = resting(|_| {});
            let link = link(&mut facts);
            (link.read_to, link.applied_to) = (point(620), point(stands));
            change(link);
            read_on(&BTreeSet::from([uuid(1)]), link, point(500), &run)
        };
        let until = SqlAction::ReadUntil { to: point(500) };
        let told = || after(1, until.clone());
        let runs = |link: &mut ReplicaFacts| {
            (link.receiver, link.applier) = (Receiver::On, Applier::On);
        };
        let half = |link: &mut ReplicaFacts| {
            link.applier = Applier::Broken { code: 13121, text: "cut short".into() };
        };
        assert_eq!(act(450, first(), runs), Some(Next::Act(SqlAction::StopApplier)));
        assert_eq!(act(450, first(), half), Some(Next::Act(until.clone())));
        assert_eq!(act(450, told(), runs), Some(Next::Wait));
        let there = |link: &mut ReplicaFacts| link.receiver = Receiver::On;
        let short =
            Next::Impossible("its applier stopped before it reached the target position".into());
        assert_eq!(act(450, told(), there), Some(short));
        assert_eq!(act(500, told(), there), Some(Next::Act(SqlAction::StopReceiver)));
        assert_eq!(
            act(500, after(2, SqlAction::StopReceiver), |_| {}),
            None,
            "nor is more applied"
        );
        let purged = |link: &mut ReplicaFacts| {
            link.receiver_error = Some((13114, "purged".into()));
        };
        let why = "its receiver stopped with error 13114: purged";
        assert_eq!(act(450, told(), purged), Some(Next::Impossible(why.into())));
        let facts = resting(|facts| link(facts).applied_to = point(450));
        let replica = facts.replica.as_ref().expect("a replica");
        let why = "it lacks transactions before binlog.000003:500 in the binary log of 10.0.0.1, \
             and that part of the log is no longer available";
        let next = read_on(&BTreeSet::new(), replica, point(500), &first());
        assert_eq!(next, Some(Next::Impossible(why.into())));
    }
}
