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
            candidate, fence, lag,
            order::{TRIES, failures, is_called_out},
            rescue, stage,
        },
        view::Move,
    },
    model::{
        Election, Family, HookEvent, Micros, Mode, Mono, PromotionRule, ServerFacts, ServerName,
        StepKind, StepRecord,
    },
    state::Command,
};

/// How long a stop of a receiver is waited for once nothing depends on it.
const STRAGGLER: Micros = Micros(1_000_000);

/// The same for one without GTIDs that answers: what it lacks may be in relay logs that are gone once their server
/// is primary.
const STRAGGLER_WITHOUT_GTIDS: Micros = Micros(5_000_000);

/// How long a look is waited for that a stop has held up.
const PROBE_WAIT: Micros = Micros(3_000_000);

/// How long a copy of the binary log is waited for that gives nothing: its host may be lost with the primary's.
const BINLOG_SERVER_WAIT: Micros = Micros(5_000_000);

/// How long a fence is waited for that an operator's word stands in for.
const ASSERTED_FENCE_WAIT: Micros = Micros(3_000_000);

impl Driver<'_> {
    pub(super) fn freeze(&self) -> Vec<Move> {
        let is_unconfirmed = is_unconfirmed(self.attempt, self.term);
        let confirmation = self.confirmation();
        match confirmation {
            Confirmation::Alive if is_unconfirmed || self.is_answering_unfenced() => {
                return vec![self.give_up("the primary answers again".into())];
            }
            Confirmation::Alive | Confirmation::Unclear if self.replica_receives_again() => {
                return vec![self.give_up("a replica hears the primary again".into())];
            }
            Confirmation::Alive | Confirmation::Unclear if is_unconfirmed || self.has_stalled() => {
                let why = "the primary's death was not confirmed";
                return self.is_stuck().then(|| self.give_up(why.into())).into_iter().collect();
            }
            Confirmation::Dead | Confirmation::Alive | Confirmation::Unclear => {}
        }
        let fences = || self.steps(|goal| matches!(goal, StepKind::Fence { .. }));
        let stops = || self.steps(|goal| *goal == StepKind::StopReceiver);
        let is_fence_first = match self.attempt.mode {
            Mode::Quorum => false,
            Mode::Fenced | Mode::BestEffort => true,
        };
        let fence = self.fence();
        let mut moves: Vec<Move> = fences().filter_map(|step| self.run(step)).collect();
        if !fence.is_enough {
            let shuts = fence::shuts(self.view, self.seen, self.attempt);
            moves.extend(shuts.filter_map(|step| self.run(step)));
        }
        moves.extend(self.call(HookEvent::Opened));
        let is_drained = || fence::is_drained(self.view, self.seen, self.attempt);
        if !is_fence_first || fence.is_enough && is_drained() {
            moves.extend(stops().filter_map(|step| self.run(step)));
        } else {
            moves.extend(fence::standing_down(self.attempt).filter_map(|step| self.run(step)));
        }
        let is_settled = stops().all(|step| {
            self.is_settled(step, None) && !self.may_hold_more(step) && !self.is_favourite(step)
        });
        // In `quorum` mode stopped receivers are the proof; the fence goes on beside the recovery
        // and is waited for before the candidate is opened; before the election, too, if the
        // primary answers again: then the fence decides whether to go on or to give up.
        let may_elect = fence.is_enough || !is_fence_first && confirmation != Confirmation::Alive;
        // Without anybody who was stopped nobody can be elected, nor told what is new in a dead one's log.
        let has_frozen = is_settled && !self.attempt.frozen().is_empty();
        let is_frozen = may_elect && has_frozen && self.missed_call(HookEvent::Opened).is_none();
        let unread = self.unread(is_frozen);
        if is_frozen && unread.is_empty() {
            if let Some(why) = rescue::refused(self.cluster, self.seen, self.attempt) {
                return vec![self.give_up(why)];
            }
            if let Some(election) = self.elected(!stops().any(|it| self.is_about_to_be_seen(it))) {
                return vec![Move::propose(self.elect(election))];
            }
        }
        let readable = unread.into_iter();
        let readable =
            readable.filter(|step| rescue::is_readable(self.cluster, self.attempt, &step.target));
        moves.extend(readable.filter_map(|step| self.run(step)));
        if let Some(server) = fence::lapsed(self.case(), self.attempt) {
            moves.push(Move::propose(Command::Lapse {
                cluster: self.attempt.cluster().clone(),
                epoch: self.attempt.epoch(),
                server: server.clone(),
                at_us: self.at(),
            }));
        }
        if fence.is_hopeless {
            return vec![self.give_up(fence::why_not(self.case(), self.attempt))];
        }
        let missed = self.missed_call(HookEvent::Opened);
        if let Some(step) = missed.filter(|step| is_called_out(step)) {
            return vec![self.give_up(format!("{} failed, and is required", hook_name(step)))];
        }
        if self.is_stuck() && !fence.is_awaited {
            return vec![self.give_up(self.why_not_elected())];
        }
        moves
    }

    fn elect(&self, election: Election) -> Command {
        let mut steps = stage::recover(&election, &self.applied_by(&election.candidate));
        steps.extend(self.levels(&election));
        Command::Elect {
            cluster: self.attempt.cluster().clone(),
            epoch: self.attempt.epoch(),
            election: Box::new(election),
            steps,
            at_us: self.at(),
        }
    }

    /// Clients wait: with nothing to recover entry 9 follows right behind, and is refused if the election
    /// is.
    pub(super) fn elect_and_pass(&self, election: Election) -> Move {
        let executed = self.applied_by(&election.candidate);
        let is_level = stage::recover(&election, &executed).is_empty()
            && self.levels(&election).next().is_none();
        let pass = is_level.then(|| self.pass(&election));
        let elect = self.elect(election);
        match pass {
            Some(pass) => Move::ProposeInTurn { commands: vec![elect, pass] },
            None => Move::propose(elect),
        }
    }

    /// The election, if the freeze is complete and somebody is eligible.
    pub(super) fn elected(&self, is_ready: bool) -> Option<Election> {
        if !is_ready || !self.is_covered() {
            return None;
        }
        let received = self.attempt.received();
        let wanted = self.attempt.opening.wanted.as_ref();
        let field = candidate::rank(self.case(), &received, wanted);
        let needs_logs = !self.is_covered_with(&BTreeMap::new());
        stage::elect(self.cluster, self.attempt, &field, needs_logs)
    }

    /// The logs of dead primaries that have to be read, or found not to be readable, before anybody
    /// is elected: in `quorum` mode only if the stopped servers do not hold everything by themselves.
    fn unread(&self, is_frozen: bool) -> Vec<&StepRecord> {
        let is_wanted = is_frozen
            && match self.attempt.mode {
                Mode::Quorum => !self.is_covered_with(&BTreeMap::new()),
                Mode::Fenced | Mode::BestEffort => true,
            };
        let is_open = |step: &&StepRecord| {
            let is_readable = rescue::is_readable(self.cluster, self.attempt, &step.target);
            step.met().is_none()
                && failures(step) < TRIES
                && (is_readable || self.may_be_read(step))
        };
        let reads = || self.steps(|goal| *goal == StepKind::ReadLog).filter(|_| is_wanted);
        let is_copy =
            |step: &&StepRecord| self.cluster.definition.binlog_server(&step.target).is_some();
        let own: Vec<_> = reads().filter(|step| !is_copy(step)).filter(is_open).collect();
        // A copy has nothing that is not in the log itself.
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
        reads().filter(is_copy).filter(is_awaited).collect()
    }

    /// An operator's word stands in for the fence, which may be met all the same in a moment: what
    /// is not seen dead is not read.
    fn may_be_read(&self, read: &StepRecord) -> bool {
        let mut fences = self.steps(|goal| matches!(goal, StepKind::Fence { .. }));
        let waited = self.view.now.since(self.seen.opened_at.unwrap_or(self.seen.progress_at));
        self.attempt.opening.asserted_dead
            && waited < ASSERTED_FENCE_WAIT
            && fences.any(|fence| fence.target == read.target && failures(fence) == 0)
    }

    pub(super) fn why_not_elected(&self) -> String {
        let received = self.attempt.received();
        let names: Vec<&str> = received.keys().map(ServerName::as_str).collect();
        let stopped = match names.is_empty() {
            true => "no receiver was".to_owned(),
            false => format!("only the receiver(s) of {} were", names.join(", ")),
        };
        if let Some(step) = self.missed_call(HookEvent::Opened) {
            return format!("{} did not end, and is required", hook_name(step));
        }
        match self.is_covered() {
            true => "no frozen server is eligible, or too few could acknowledge its writes".into(),
            false => format!(
                "{stopped} read back as stopped: that is no coverage{}",
                rescue::why_not_read(self.attempt)
            ),
        }
    }

    /// Met, failed at least once, or not worth waiting for any longer: since it began, or since
    /// `from` if that was later.
    pub(super) fn is_settled(&self, step: &StepRecord, from: Option<Mono>) -> bool {
        let began = self.seen.running.get(&step.id).map(|began| from.unwrap_or(*began).max(*began));
        let waited = began.map(|began| self.view.now.since(began));
        let facts = self.case().facts(&step.target);
        // A run begins under the server's lock. A receiver whose source is silent takes seconds to stop, and no look
        // gets through meanwhile [ran].
        let answers = facts.is_some() || !step.runs.is_empty();
        let longest = if answers && self.is_uncounted() {
            self.cluster.definition.policy.step_deadline_ms.into()
        } else if facts.is_some_and(ServerFacts::goes_by_place) {
            STRAGGLER_WITHOUT_GTIDS
        } else {
            STRAGGLER
        };
        step.met().is_some() || step.has_failed() || waited.is_some_and(|w| w >= longest)
    }

    /// A failover that does not rest on counting ackers: any one replica may alone have the last writes.
    fn is_uncounted(&self) -> bool {
        self.attempt.mode != Mode::Quorum && self.attempt.opening.cause.switchover().is_none()
    }

    /// Its stop has held up the look at it, without which it is not eligible.
    fn is_about_to_be_seen(&self, stop: &StepRecord) -> bool {
        let ended = self.seen.ended.get(&stop.id);
        self.is_uncounted()
            && stop.met().is_some()
            && self.case().facts(&stop.target).is_none()
            && ended.is_some_and(|ended| self.view.now.since(*ended) < PROBE_WAIT)
    }

    /// It follows by file and position, and read more of the old primary's log than anybody else whose
    /// receiver was stopped. What it has is known only once it has applied that and its step has said
    /// so, and may be what nobody else has: that is waited for, unless the step fails.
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
