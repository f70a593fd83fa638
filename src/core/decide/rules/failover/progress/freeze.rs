//! The freeze stage of a failover: fence the old primary, stop the receivers, and choose the candidate.

use std::collections::BTreeMap;

use super::{
    Driver,
    confirm::{Confirmation, is_unconfirmed},
    hooks::hook_name,
};
use crate::{
    decide::{
        rules::{
            failover::{
                candidate,
                fence::{self, Fence},
                loss,
                order::{TRIES, failures, is_called_out},
                rescue, stage,
                tail::{self, Plan},
            },
            server::{durability, filter, lag, no_log_updates, stopped},
        },
        view::Move,
    },
    model::{
        Election, Family, GtidSet, HookEvent, Micros, Mono, PromotionRule, ServerFacts, ServerName,
        StepKind, StepRecord,
    },
    state::{Command, Planned},
};

/// How long to wait for a receiver to stop, once the attempt does not depend on that replica.
const STRAGGLER: Micros = Micros(1_000_000);

/// The same for a reachable replica, if the dead primary's binlog can supply all that the replica may have received.
const STRAGGLER_BESIDE_BINLOG: Micros = Micros(2_000_000);

/// The same for a reachable replica without GTIDs. Its missing transactions may be in relay logs that are deleted when
/// their server is promoted.
const STRAGGLER_WITHOUT_GTIDS: Micros = Micros(5_000_000);

/// The same for a replica that could not replicate from any stopped server.
const STRAGGLER_OF_OLDER_RELEASE: Micros = Micros(5_000_000);

/// How long to wait for the seal of a witness that the attempt can do without. Such a witness needs a new copy afterwards.
const SPARE_WITNESS: Micros = Micros(100_000);

/// The same in a paused cluster, whose witnesses get no new copies.
const SPARE_WITNESS_IN_PAUSE: Micros = Micros(1_000_000);

/// How long to wait for a probe that was delayed by the stop of a receiver.
const PROBE_WAIT: Micros = Micros(3_000_000);

/// How long to wait for a binlog server that makes no progress. Its host may have failed with the primary's.
const BINLOG_SERVER_WAIT: Micros = Micros(5_000_000);

/// How long to wait for the fence when an operator has asserted that the primary is dead.
const ASSERTED_FENCE_WAIT: Micros = Micros(3_000_000);

impl Driver<'_> {
    pub(super) fn freeze(&self) -> Vec<Move> {
        let confirmation = self.confirmation();
        if let Some(moves) = self.halt_unless_down(confirmation) {
            return moves;
        }
        let fence = self.fence();
        let is_settled = self.stops().all(|step| {
            self.is_settled(step, None)
                && !self.may_hold_more(step)
                && !self.is_favourite(step)
                && !self.would_be_stranded(step)
        }) && self.seals().all(|step| self.is_seal_settled(step));
        let tail = tail::plan(self.case(), self.attempt);
        // A fence would hide how mysqld has ended.
        let is_fence_due = tail != Plan::Await
            && (self.is_fence_due(confirmation, is_settled)
                || is_settled && self.fences_for(&tail));
        // In `quorum` mode the stopped receivers are the proof. The fence runs in parallel with the recovery. Unless it
        // is postponed, it must end before the candidate becomes writable. If the primary answers again, the fence must
        // also end before the candidate is chosen: it then decides whether the attempt continues or is undone.
        let is_fence_first = self.attempt.mode.fences_first();
        let may_elect = fence.is_enough
            || !is_fence_due
            || !is_fence_first && confirmation != Confirmation::Alive;
        // At least one stopped server is needed, to choose a candidate and to find the new transactions in a dead
        // server's binlog.
        let has_frozen = is_settled && !self.attempt.frozen().is_empty();
        let is_frozen = may_elect
            && has_frozen
            && tail != Plan::Await
            && self.missed_call(HookEvent::Opened).is_none();
        let unread = self.unread(is_frozen, &tail);
        let choice = (is_frozen && unread.is_empty()).then(|| self.choose()).flatten();
        if let Some(end) = choice.or_else(|| self.why_hopeless(&fence).map(|why| self.give_up(why)))
        {
            return vec![end];
        }
        let mut moves = self.stop_writes(&fence, is_fence_due);
        let is_readable =
            |step: &&StepRecord| rescue::is_readable(self.cluster, self.attempt, &step.target);
        moves.extend(unread.into_iter().filter(is_readable).filter_map(|step| self.run(step)));
        moves.extend(self.record_lapse());
        moves
    }

    fn stops(&self) -> impl Iterator<Item = &StepRecord> {
        self.steps(|goal| *goal == StepKind::StopReceiver)
    }

    fn seals(&self) -> impl Iterator<Item = &StepRecord> {
        self.steps(StepKind::seals)
    }

    pub(super) fn is_seal_settled(&self, seal: &StepRecord) -> bool {
        let waited = self.seen.running.get(&seal.id).map(|began| self.view.now.since(*began));
        let patience = if self.cluster.pause.is_some()
            && self.seen.witness(&seal.target, self.view.now).is_some()
        {
            SPARE_WITNESS_IN_PAUSE
        } else {
            SPARE_WITNESS
        };
        self.is_settled(seal, None)
            || waited.is_some_and(|it| it >= patience)
                && self
                    .attempt
                    .sealed()
                    .keys()
                    .filter(|it| {
                        !crate::decide::rules::server::witness::has_disk_fault(self.case(), it)
                    })
                    .filter(|it| {
                        self.seen
                            .witness(it, self.view.now)
                            .is_none_or(|it| it.unreachable.is_empty() && it.refusals.is_empty())
                    })
                    .count()
                    >= 2
                && self.is_covered_with(&BTreeMap::new())
    }

    /// The moves in place of the stage's steps, while the primary may be alive. `None`: the stage goes on.
    fn halt_unless_down(&self, confirmation: Confirmation) -> Option<Vec<Move>> {
        let is_unconfirmed = is_unconfirmed(self.attempt, self.term);
        match confirmation {
            Confirmation::Alive if is_unconfirmed || self.is_answering_unfenced() => {
                Some(vec![self.give_up("the primary answers again".into())])
            }
            Confirmation::Alive | Confirmation::Unclear if self.replica_receives_again() => {
                Some(vec![self.give_up("a replica is receiving from the primary again".into())])
            }
            Confirmation::Alive | Confirmation::Unclear if is_unconfirmed || self.has_stalled() => {
                let why = "the managers could not confirm that the primary is down";
                Some(self.is_stuck().then(|| self.give_up(why.into())).into_iter().collect())
            }
            Confirmation::Dead | Confirmation::Alive | Confirmation::Unclear => None,
        }
    }

    /// Whether the fence over SSH runs now. Only a fenced primary's binlog is read, so a need for it ends every delay.
    fn is_fence_due(&self, confirmation: Confirmation, is_settled: bool) -> bool {
        let needs_binlog = || is_settled && !self.is_covered_with(&BTreeMap::new());
        let is_withheld = self.is_fence_withheld();
        !is_withheld && (!self.is_fence_postponed() || confirmation == Confirmation::Alive)
            || needs_binlog()
    }

    /// Orders for the steps that fence the old primary and stop the receivers.
    fn stop_writes(&self, fence: &Fence, is_fence_due: bool) -> Vec<Move> {
        let fences = self.steps(|goal| is_fence_due && matches!(goal, StepKind::Fence { .. }));
        let mut moves: Vec<Move> = fences.filter_map(|step| self.run(step)).collect();
        if !fence.is_enough {
            let shuts = fence::shuts(self.view, self.seen, self.attempt);
            moves.extend(shuts.filter_map(|step| self.run(step)));
            // A required hook can still undo the attempt, and the undo powers no host on.
            let is_sure = self.confirmation() == Confirmation::Dead
                && self.missed_call(HookEvent::Opened).is_none();
            let switches = fence::power_offs(self.case(), self.attempt).filter(|_| is_sure);
            moves.extend(switches.filter_map(|step| self.run(step)));
        }
        moves.extend(self.call(HookEvent::Opened));
        let is_drained = || fence::is_drained(self.view, self.seen, self.attempt);
        if !self.attempt.mode.fences_first() || fence.is_enough && is_drained() {
            moves.extend(self.stops().chain(self.seals()).filter_map(|step| self.run(step)));
        } else {
            moves.extend(fence::standing_down(self.attempt).filter_map(|step| self.run(step)));
        }
        moves
    }

    /// Ends the stage with a candidate, or undoes the attempt if the policy forbids its loss.
    fn choose(&self) -> Option<Move> {
        if let Some(why) = rescue::refused(self.cluster, self.seen, self.attempt) {
            return Some(self.give_up(why));
        }
        let election = self.elected(!self.stops().any(|it| self.is_about_to_be_seen(it)))?;
        Some(Move::propose(self.elect(election)))
    }

    fn why_hopeless(&self, fence: &Fence) -> Option<String> {
        if fence.is_hopeless {
            return Some(fence::why_not(self.case(), self.attempt));
        }
        if let Some(step) = self.missed_call(HookEvent::Opened).filter(|step| is_called_out(step)) {
            return Some(format!("required {} failed", hook_name(step)));
        }
        (self.is_stuck() && !fence.is_awaited).then(|| self.why_not_elected())
    }

    /// Records that the old primary's lease has run out.
    fn record_lapse(&self) -> Option<Move> {
        Some(Move::propose(Command::Lapse {
            server: fence::lapsed(self.case(), self.attempt)?.clone(),
            cluster: self.attempt.cluster().clone(),
            epoch: self.attempt.epoch(),
            at_us: self.at(),
        }))
    }

    /// The steps of the recover stage.
    fn recovery(&self, election: &Election) -> Vec<Planned> {
        let executed = self.applied_by(&election.candidate);
        let own = stage::recover(election, &executed);
        let mut steps = durability::around(self.case(), (election, &executed), own);
        steps.extend(self.levels(election));
        steps
    }

    pub(super) fn elect(&self, election: Election) -> Command {
        let steps = self.recovery(&election);
        Command::Elect {
            cluster: self.attempt.cluster().clone(),
            epoch: self.attempt.epoch(),
            election: Box::new(election),
            steps,
            at_us: self.at(),
        }
    }

    /// Chooses the candidate. Clients are waiting, so with nothing to recover the point of no return is proposed
    /// directly after the choice. It is rejected if the choice is.
    pub(super) fn elect_and_pass(&self, election: Election) -> Move {
        let is_level = self.recovery(&election).is_empty();
        let pass = is_level.then(|| self.pass(&election));
        let elect = self.elect(election);
        match pass {
            Some(pass) => Move::ProposeInTurn { commands: vec![elect, pass] },
            None => Move::propose(elect),
        }
    }

    /// The choice of the candidate, if the freeze stage is complete and a server is eligible.
    pub(super) fn elected(&self, is_ready: bool) -> Option<Election> {
        let is_covered = is_ready && self.is_covered();
        if !(is_covered || is_ready && self.is_loss_accepted()) {
            return None;
        }
        let received = self.attempt.received();
        let field = candidate::rank_for(self.case(), &received, (&self.attempt.opening).into());
        let needs_logs = !self.is_covered_with(&BTreeMap::new());
        let mut election = stage::elect(self.cluster, self.attempt, &field, needs_logs)?;
        election.may_lack_rows = loss::may_lack_rows(self.case(), &election);
        if self.attempt.opening.cause.switchover().is_none() {
            self.account_for_tails(&mut election);
            let lacks_writes = self.attempt.mode.keeps_every_write()
                && !loss::missing(self.case(), &election).is_empty();
            if lacks_writes && !self.is_loss_accepted() {
                return None;
            }
            // The recovery of a binlog, and a drained replica's transactions, may be given up once a loss is accepted.
            let may_give_up = self.attempt.mode.keeps_every_write()
                && self.attempt.opening.accepts_loss
                && (needs_logs
                    || election.rescues.iter().any(|it| election.sealed.contains(&it.from))
                    || received.keys().any(|it| filter::is_given_up(self.cluster, self.seen, it)));
            election.loss = match is_covered && !lacks_writes && !may_give_up {
                true => loss::describe(self.case(), self.attempt, &election, needs_logs),
                false => loss::accepted(self.case(), self.attempt, &election),
            };
            loss::record_tails(self.case(), self.attempt, &mut election);
        } else {
            election.loss = loss::of_switchover(self.case(), &election);
        }
        // A replica that was not waited for may have these transactions, so they must not be given up.
        let is_under_way = |stop: &StepRecord| !stop.runs.is_empty() && stop.outcome().is_none();
        if self.stops().any(|stop| is_under_way(stop) && self.may_be_spared(stop)) {
            election.rescues.iter_mut().for_each(|rescue| rescue.is_needed = true);
        }
        // A receiver that an operator has stopped is started only if the other ackers are too few.
        let mut running = election.ackers.clone();
        running.retain(|name| !stopped::by_operator(self.cluster, self.seen, name));
        if running.intersection(&election.recruits).count() >= election.acks as usize {
            election.ackers = running;
        }
        Some(election)
    }

    /// The binlogs of dead primaries that must be read, or found unreadable, before the candidate is chosen. In
    /// `quorum` mode they are read only if the stopped servers may lack an acknowledged write.
    fn unread(&self, is_frozen: bool, tail: &Plan) -> Vec<&StepRecord> {
        if !is_frozen {
            return Vec::new();
        }
        if self.attempt.mode.counts_acks() && self.is_covered_with(&BTreeMap::new()) {
            return self.unread_tail(tail).into_iter().collect();
        }
        let is_open = |step: &&StepRecord| {
            let is_readable = rescue::is_readable(self.cluster, self.attempt, &step.target);
            step.met().is_none()
                && failures(step) < TRIES
                && (is_readable || self.may_be_read(step))
        };
        let reads = || self.steps(|goal| *goal == StepKind::ReadLog);
        let is_keeper = |step: &&StepRecord| self.cluster.definition.keeps_log(&step.target);
        let own: Vec<_> = reads().filter(|step| !is_keeper(step)).filter(is_open).collect();
        // A binlog server has no transaction that the primary's own binlog lacks.
        if !own.is_empty() || rescue::unknown(self.attempt).is_empty() {
            return own;
        }
        let is_awaited = |step: &&StepRecord| {
            let began = self.seen.running.get(&step.id);
            let moved = began.map(|began| (*began).max(self.seen.progress_at));
            let is_stuck =
                moved.is_some_and(|moved| self.view.now.since(moved) >= BINLOG_SERVER_WAIT);
            step.met().is_none() && failures(step) == 0 && !is_stuck
        };
        reads().filter(is_keeper).filter(is_awaited).collect()
    }

    /// Whether a binlog may become readable in a moment. A binlog is read only after a fence has confirmed that mysqld
    /// is dead. An operator's assertion replaces the fence, but the fence may still succeed.
    fn may_be_read(&self, read: &StepRecord) -> bool {
        let mut fences = self.steps(|goal| matches!(goal, StepKind::Fence { .. }));
        let waited = self.view.now.since(self.seen.opened_at.unwrap_or(self.seen.progress_at));
        (self.attempt.opening.asserted_dead || self.attempt.opening.accepts_loss)
            && waited < ASSERTED_FENCE_WAIT
            && fences.any(|fence| fence.target == read.target && failures(fence) == 0)
    }

    pub(super) fn why_not_elected(&self) -> String {
        let received = self.attempt.received();
        let names: Vec<&str> = received.keys().map(ServerName::as_str).collect();
        let stopped = match names.is_empty() {
            true if self.attempt.sealed().is_empty() => "no receiver was".to_owned(),
            _ if !self.attempt.sealed().is_empty() => {
                let all = received.keys().cloned().chain(self.attempt.sealed().into_keys());
                format!("only {} were", all.map(|it| it.0).collect::<Vec<_>>().join(", "))
            }
            _ => format!("only the receiver(s) of {} were", names.join(", ")),
        };
        if let Some(step) = self.missed_call(HookEvent::Opened) {
            return format!("required {} did not finish", hook_name(step));
        }
        match self.is_covered() || self.is_loss_accepted() {
            true => {
                "no stopped replica can be promoted, or too few semi-sync replicas would be left \
                 to acknowledge its writes"
                    .into()
            }
            false => format!(
                "{stopped} confirmed as stopped, which is too few to rule out the loss of \
                 committed writes{}",
                rescue::why_not_read(self.attempt)
            ),
        }
    }

    /// Whether the step is met, has failed at least once, or has run too long to wait for. The wait counts from the
    /// step's beginning, or from `from` if that is later.
    pub(super) fn is_settled(&self, step: &StepRecord, from: Option<Mono>) -> bool {
        let began = self.seen.running.get(&step.id).map(|began| from.unwrap_or(*began).max(*began));
        let waited = began.map(|began| self.view.now.since(began));
        let facts = self.case().facts(&step.target);
        // A run begins under the server's lock, so the server has answered. A receiver whose source is silent takes
        // seconds to stop, and probes are blocked meanwhile (verified on a real server).
        let answers = facts.is_some() || !step.runs.is_empty();
        let longest = if answers && self.may_be_spared(step) && self.is_binlog_at_hand() {
            STRAGGLER_BESIDE_BINLOG
        } else if answers && (self.is_uncounted() || self.attempt.opening.accepts_loss) {
            self.cluster.definition.policy.step_deadline_ms.into()
        } else if facts.is_some_and(ServerFacts::goes_by_place) {
            STRAGGLER_WITHOUT_GTIDS
        } else {
            STRAGGLER
        };
        step.met().is_some() || step.has_failed() || waited.is_some_and(|w| w >= longest)
    }

    /// Whether the step's receiver is slow to stop, and its replica can be repointed later. A replica that needs the old
    /// binlog for that must have a known position, because the binlog is read from the oldest one.
    fn may_be_spared(&self, stop: &StepRecord) -> bool {
        let needs_binlog = self.attempt.received().values().any(GtidSet::is_of_places)
            || no_log_updates::may_be_promoted(self.cluster, self.seen);
        self.is_uncounted()
            && self.attempt.opening.wanted.as_ref() != Some(&stop.target)
            && self
                .case()
                .facts(&stop.target)
                .map_or(!needs_binlog, |facts| !facts.is_receiver_off())
    }

    /// Whether the binlog of every primary that may have taken writes is, or can be, read from its disk. No replica has
    /// a transaction that these binlogs lack.
    fn is_binlog_at_hand(&self) -> bool {
        let logs = self.attempt.logs();
        let is_at_hand = |primary: &ServerName| match logs.get(primary) {
            Some(log) => log.purged.is_empty(),
            None => {
                let mut reads = self.steps(|goal| *goal == StepKind::ReadLog);
                rescue::is_readable(self.cluster, self.attempt, primary)
                    && reads.any(|read| read.target == *primary && failures(read) == 0)
            }
        };
        let primaries = self.attempt.revokes.iter().map(|primary_term| &primary_term.primary);
        primaries.filter(|primary| self.attempt.stood_down(primary).is_none()).all(is_at_hand)
    }

    /// Whether this is a failover that does not rest on counting ackers. Any single replica may then be the only one
    /// with the last writes.
    fn is_uncounted(&self) -> bool {
        !self.attempt.mode.counts_acks() && self.attempt.opening.cause.switchover().is_none()
    }

    /// Whether stopping the receiver has delayed the server's probe. Without a fresh probe the server is not eligible.
    fn is_about_to_be_seen(&self, stop: &StepRecord) -> bool {
        let ended = self.seen.ended.get(&stop.id);
        (self.is_uncounted() || self.attempt.opening.accepts_loss)
            && stop.met().is_some()
            && self.case().facts(&stop.target).is_none()
            && ended.is_some_and(|ended| self.view.now.since(*ended) < PROBE_WAIT)
    }

    /// Whether the replica uses file and position, and has read more of the old primary's binlog than every stopped
    /// replica. Its transactions are known only after it has applied them and its step has reported them. It may be the
    /// only server that has them, so the attempt waits for the step unless the step fails.
    fn may_hold_more(&self, stop: &StepRecord) -> bool {
        let link = |name: &ServerName| {
            let facts = self.seen.observations.get(name)?.seen.as_ref().ok()?;
            let link = facts.replica.clone()?;
            let by_position = facts.family() == Family::MariaDb || facts.goes_by_place();
            let is_untelling = by_position && !link.auto_position || facts.has_one_channel();
            Some((link, is_untelling))
        };
        let Some((mine, true)) = link(&stop.target) else { return false };
        let has_as_much = |name: &ServerName| {
            let other = link(name).filter(|(other, _)| other.source_uuid == mine.source_uuid);
            other.is_some_and(|(other, _)| !mine.read_to.is_beyond(&other.read_to))
        };
        let is_under_way = stop.met().is_none() && !stop.has_failed();
        is_under_way && !self.attempt.frozen().keys().any(has_as_much)
    }

    /// Whether the receiver is still stopping, and every stopped server has a newer release. The ranking compares only
    /// stopped servers, so it would choose a primary that this replica cannot follow.
    fn would_be_stranded(&self, stop: &StepRecord) -> bool {
        let release = |name: &ServerName| self.seen.last_answer(name).map(ServerFacts::release);
        let is_recent = |began: &Mono| self.view.now.since(*began) < STRAGGLER_OF_OLDER_RELEASE;
        let oldest = self.attempt.frozen().keys().filter_map(release).min();
        stop.met().is_none()
            && !stop.runs.is_empty()
            && !stop.has_failed()
            && self.seen.running.get(&stop.id).is_some_and(is_recent)
            && release(&stop.target).zip(oldest).is_some_and(|(own, oldest)| own < oldest)
    }

    /// The server still applies its relay log, and would be chosen before the stopped ones: an operator asked for it,
    /// or its rule is `prefer` and `candidate_lag_bytes` accepts its lag.
    fn is_favourite(&self, stop: &StepRecord) -> bool {
        let definition = &self.cluster.definition;
        let facts = self.case().facts(&stop.target).filter(|facts| facts.is_receiver_off());
        let Some(link) = facts.and_then(|facts| facts.replica.as_ref()) else { return false };
        let preferred = |name: &ServerName| {
            definition.server(name).filter(|it| it.promotion == PromotionRule::Prefer)
        };
        let is_close = preferred(&stop.target).is_some_and(|server| {
            definition.policy.candidate_lag_bytes > 0
                && (server.may_lag
                    || !lag::is_behind_at(self.case(), &server.name, &link.applied_to))
        });
        let is_first = match &self.attempt.opening.wanted {
            Some(wanted) => *wanted == stop.target,
            None => is_close && !self.attempt.frozen().keys().any(|name| preferred(name).is_some()),
        };
        self.is_uncounted() && is_first && stop.met().is_none() && failures(stop) == 0
    }
}
