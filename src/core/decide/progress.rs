//! What to do next about an open attempt, from its record alone. A new leader finds the same
//! record and comes to the same answer: there is no other resume code.
//!
//! A step not begun is run; begun and lost with its leader, it is run again, and finds its goal
//! met if it was; failed, it is tried again. Before entry 9 an attempt that gets nowhere is undone;
//! past it there is only forward, or the next epoch.

use std::collections::{BTreeMap, BTreeSet};

mod recover;
mod switch;

use super::{
    candidate, coverage,
    fence::{self, Fence},
    lease,
    order::{self, failures, step_order},
    rescue, stage, verdict,
    view::{ClusterView, FRESH, Move, View},
    vouch,
};
use crate::{
    model::{
        Attempt, Cause, DiskLog, Election, Family, GtidSet, Hearing, HookCall, HookEvent,
        MhaScript, Micros, Mode, Mono, Receiver, ServerFacts, ServerName, Stage, StepEvidence,
        StepKind, StepRecord, StepRun, Term,
    },
    state::{ClusterState, Command, GroupState},
};

/// How long clients take to come back to a new primary.
const RUSH: Micros = Micros(100_000);

/// How long the new primary stays closed for a script that is not required and does not end.
const HUSH: Micros = Micros(3_000_000);

/// Pause before a failed step is tried again.
const RETRY: Micros = Micros(200_000);

/// How long a stop of a receiver is waited for once nothing depends on it.
const STRAGGLER: Micros = Micros(1_000_000);

/// The same for one without GTIDs that answers: what it lacks may be in relay logs that are gone once their server
/// is primary.
const PLACELESS: Micros = Micros(5_000_000);

/// How long a look is waited for that a stop has held up.
const UNSEEN: Micros = Micros(3_000_000);

/// How long a copy of the binary log is waited for that gives nothing: its host may be lost with the primary's.
const COPY: Micros = Micros(5_000_000);

/// How long a fence is waited for that an operator's word stands in for.
const ASSERTED: Micros = Micros(3_000_000);

/// Failed runs in a row after which a step before entry 9 counts as impossible.
pub(super) const TRIES: usize = 3;

/// Everything the rules below look at.
struct Case<'a> {
    view: &'a View,
    cluster: &'a ClusterState,
    seen: &'a ClusterView,
    attempt: &'a Attempt,
    term: Term,
}

/// The next moves for the open attempt of a cluster.
pub fn next(
    view: &View,
    cluster: &ClusterState,
    seen: &ClusterView,
    attempt: &Attempt,
    term: Term,
) -> Vec<Move> {
    let case = Case { view, cluster, seen, attempt, term };
    match &attempt.stage {
        Stage::Freeze => match attempt.opening.cause.switchover() {
            Some(plan) => case.switch(plan),
            None => case.freeze(),
        },
        Stage::Recover { election } => case.recover(election),
        Stage::Promote { entry } => case.promote(&entry.election),
        Stage::Repoint { entry } => case.repoint(&entry.election.candidate),
        Stage::Undo { .. } => case.undo(),
    }
}

impl Case<'_> {
    fn freeze(&self) -> Vec<Move> {
        let is_unconfirmed = is_unconfirmed(self.attempt, self.term);
        let confirmation = self.confirmation();
        match confirmation {
            Confirmation::Alive if is_unconfirmed || self.is_answering_unfenced() => {
                return vec![self.give_up("the primary answers again".into())];
            }
            Confirmation::Alive | Confirmation::Unclear if self.is_heard_and_untouched() => {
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
        let is_settled =
            stops().all(|step| self.is_settled(step, None) && !self.may_hold_more(step));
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
                return vec![self.propose(self.elect(election))];
            }
        }
        let readable = unread.into_iter();
        let readable =
            readable.filter(|step| rescue::is_readable(self.cluster, self.attempt, &step.target));
        moves.extend(readable.filter_map(|step| self.run(step)));
        if let Some(server) = fence::lapsed(self.view, self.cluster, self.seen, self.attempt) {
            moves.push(self.propose(Command::Lapse {
                cluster: self.attempt.cluster().clone(),
                epoch: self.attempt.epoch(),
                server: server.clone(),
                at_us: self.at(),
            }));
        }
        if fence.is_hopeless {
            return vec![self.give_up(fence::why_not(
                self.view,
                self.cluster,
                self.seen,
                self.attempt,
            ))];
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
    fn elect_and_pass(&self, election: Election) -> Move {
        let executed = self.applied_by(&election.candidate);
        let is_level = stage::recover(&election, &executed).is_empty()
            && self.levels(&election).next().is_none();
        let pass = is_level.then(|| self.pass(&election));
        let elect = self.elect(election);
        match pass {
            Some(pass) => Move::ProposeInTurn { commands: vec![elect, pass] },
            None => self.propose(elect),
        }
    }

    /// Orders to call the scripts of that moment that have not ended for good.
    /// MHA's are called one after the other.
    fn call(&self, event: HookEvent) -> impl Iterator<Item = Move> {
        let calls = self.calls(event).filter(|step| !is_called_out(step));
        let mut is_first = true;
        let calls = calls.filter(move |step| {
            let is_mha = step.goal.hook().is_some_and(|call| call.mha.is_some());
            !is_mha || std::mem::take(&mut is_first)
        });
        calls.filter_map(|step| self.run(step))
    }

    /// A required script of that moment that has to end well before anything goes on, and has not.
    fn missed_call(&self, event: HookEvent) -> Option<&StepRecord> {
        let is_required = |step: &&StepRecord| step.goal.hook().is_some_and(|call| call.required);
        self.calls(event).filter(is_required).find(|step| step.met().is_none())
    }

    fn calls(&self, event: HookEvent) -> impl Iterator<Item = &StepRecord> {
        let is_due = move |call: &HookCall| call.event == event && call.mail.is_none();
        self.steps(move |goal| goal.hook().is_some_and(is_due))
    }

    /// Every script of these moments ended, well or for good.
    fn is_told(&self, events: &[HookEvent]) -> bool {
        events.iter().flat_map(|event| self.calls(*event)).all(is_called_out)
    }

    /// Clients wait for this script: it ended once, well or not, or has had its time. What is tried again is
    /// tried while they write.
    fn is_heard(&self, step: &StepRecord) -> bool {
        let is_required = step.goal.hook().is_some_and(|call| call.required);
        let began = self.seen.running.get(&step.id);
        let is_slow = began.is_some_and(|began| self.view.now.since(*began) >= HUSH);
        step.met().is_some() || failures(step) > 0 || !is_required && is_slow
    }

    /// The election, if the freeze is complete and somebody is eligible.
    fn elected(&self, is_ready: bool) -> Option<Election> {
        if !is_ready || !self.is_covered() {
            return None;
        }
        let received = stage::received(self.attempt);
        let wanted = self.attempt.opening.wanted.as_ref();
        let field = candidate::rank(self.view, self.cluster, self.seen, &received, wanted);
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
            let is_stuck = moved.is_some_and(|moved| self.view.now.since(moved) >= COPY);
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
            && waited < ASSERTED
            && fences.any(|fence| fence.target == read.target && failures(fence) == 0)
    }

    fn is_covered(&self) -> bool {
        self.is_covered_with(&self.attempt.logs())
    }

    fn is_covered_with(&self, logs: &BTreeMap<&ServerName, &DiskLog>) -> bool {
        if self.attempt.opening.cause.switchover().is_some() {
            return self.is_closed_and_revoked();
        }
        match self.attempt.mode {
            Mode::Fenced | Mode::BestEffort => !stage::received(self.attempt).is_empty(),
            Mode::Quorum => {
                let received = stage::received(self.attempt);
                let recruits: BTreeSet<ServerName> = received.keys().cloned().collect();
                let intact = recruits.iter().filter(|name| self.is_intact(name)).cloned().collect();
                let union = received.values().fold(GtidSet::empty(), |sum, set| sum.union(set));
                let held = rescue::held(&union, logs);
                self.attempt.revokes.iter().all(|regime| {
                    rescue::is_covered_by_log(self.attempt, regime, logs, &held)
                        || regime.closed_with.is_none()
                            && self.attempt.stood_down(&regime.primary).is_some()
                        || coverage::is_revoked(regime, &recruits)
                            && coverage::is_covered(regime, &intact, &held)
                })
            }
        }
    }

    /// The old primary was read back as closed, what it had executed is there, and enough of its
    /// ackers read from it no more: whoever opens it again by hand gets no acknowledgement.
    fn is_closed_and_revoked(&self) -> bool {
        let received = stage::received(self.attempt);
        let recruits: BTreeSet<ServerName> = received.keys().cloned().collect();
        let union = received.values().fold(GtidSet::empty(), |sum, set| sum.union(set));
        let is_revoked = match self.attempt.mode {
            Mode::Fenced | Mode::BestEffort => true,
            Mode::Quorum => {
                let mut regimes = self.attempt.revokes.iter();
                regimes.all(|regime| coverage::is_revoked(regime, &recruits))
            }
        };
        is_revoked && self.attempt.closed().is_some_and(|closed| closed.is_subset(&union))
    }

    /// It holds what it acknowledged: this manager vouches for it, or another did when the attempt
    /// was opened and it has not restarted since.
    fn is_intact(&self, server: &ServerName) -> bool {
        if self.attempt.opening.tally.is_unarmed() || self.seen.unarmed.is_some() {
            return false;
        }
        if self.seen.vouched.contains(server) {
            return !self.may_have_restarted(server);
        }
        let facts = self.seen.facts(server, self.view.now, FRESH);
        let since = self.seen.opened_at.map(|opened| self.view.now.since(opened));
        let is_older = facts.zip(since).is_some_and(|(facts, since)| vouch::is_older(facts, since));
        let limit = Micros::from(self.cluster.definition.policy.ballot_age_ms);
        is_older && self.attempt.opening.tally.vouched(limit).any(|name| name == server)
    }

    /// Between the look that it is vouched for by and the look that found its receiver stopped: it
    /// would not be the server that was seen level any more.
    fn may_have_restarted(&self, server: &ServerName) -> bool {
        let stops =
            |step: &&StepRecord| step.goal == StepKind::StopReceiver && step.target == *server;
        let stop = self.attempt.steps.iter().find(stops);
        let Some((stop, Some(StepEvidence::Server { uptime_seconds: Some(uptime), .. }))) =
            stop.map(|stop| (stop, stop.met()))
        else {
            return false;
        };
        let Some(look) = self.seen.observations.get(server) else { return true };
        let stopped = self.seen.ended.get(&stop.id).copied().unwrap_or(self.seen.progress_at);
        let was_up = look.seen.as_ref().map_or(0, |facts| facts.uptime_seconds);
        look.at < stopped && *uptime < was_up
    }

    fn why_not_elected(&self) -> String {
        let received = stage::received(self.attempt);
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

    /// Whether fresh ballots still say what the attempt was opened on.
    fn confirmation(&self) -> Confirmation {
        let Some(verdict) = self.verdict() else { return Confirmation::Unclear };
        match verdict.outcome {
            verdict::Outcome::Down => Confirmation::Dead,
            verdict::Outcome::Unreachable if self.is_lapsed() => Confirmation::Dead,
            verdict::Outcome::Unreachable => Confirmation::Alive,
            verdict::Outcome::NotDown if verdict.up >= verdict.needed => Confirmation::Alive,
            verdict::Outcome::NotDown | verdict::Outcome::Unconfirmed => Confirmation::Unclear,
        }
    }

    /// The old primary's lease is over: it takes no writes, even if a replica hears it.
    fn is_lapsed(&self) -> bool {
        let old = &self.attempt.old_primary;
        self.attempt.lapsed.contains(old) || lease::is_over(self.view, self.cluster, self.seen, old)
    }

    /// This leader's own loop stalled since it saw the attempt open, and nothing but ballots says
    /// that the primary is dead: those that it had are void, however far the freeze has come.
    fn has_stalled(&self) -> bool {
        let opened = self.seen.opened_at.unwrap_or_default();
        wants_ballots(self.attempt) && self.view.stalled.is_some_and(|(at, _)| at >= opened)
    }

    /// The count of fresh ballots. Those of the epoch before are about the same primary, asked for
    /// until the attempt was seen open.
    fn verdict(&self) -> Option<verdict::Verdict> {
        let primary = self.cluster.primary()?;
        let tally = self.seen.tally.as_ref().filter(|tally| tally.primary == *primary)?;
        let epoch = match tally.epoch == self.attempt.opening.tally.epoch {
            true => tally.epoch,
            false => self.cluster.epoch,
        };
        Some(verdict::count(tally, epoch, &self.cluster.definition.policy))
    }

    /// Begun long ago perhaps, and meanwhile a majority reaches the primary that was declared dead
    /// by ballots; no fence has struck or is about to. Replicas that were stopped say nothing.
    fn is_answering_unfenced(&self) -> bool {
        is_of_ballots(self.attempt)
            && !self.attempt.steps.iter().any(|step| self.strikes(step))
            && self.verdict().is_some_and(|verdict| verdict.up >= verdict.needed)
    }

    /// It has killed the old primary, or is about to.
    fn strikes(&self, step: &StepRecord) -> bool {
        let script = step.goal.hook().and_then(|call| call.mha).map(|mha| mha.script);
        let kills =
            matches!(step.goal, StepKind::Fence { .. }) || script == Some(MhaScript::Shutdown);
        kills && (step.met().is_some() || self.seen.running.contains_key(&step.id))
    }

    /// A replica came to hear the primary again, while a fence was tried in vain or before anything was
    /// begun: as none was stopped, what they say counts as it did when the attempt was opened.
    fn is_heard_and_untouched(&self) -> bool {
        let stops =
            |step: &StepRecord| step.goal == StepKind::StopReceiver && step.may_have_acted();
        let is_heard = match self.attempt.opening.cause {
            Cause::PrimaryDown | Cause::CandidateLost { .. } | Cause::Manual => {
                let outcome = self.verdict().map(|verdict| verdict.outcome);
                let is_heard = outcome == Some(verdict::Outcome::Unreachable);
                is_heard && is_of_ballots(self.attempt) && !self.is_lapsed()
            }
            Cause::AckersLost => {
                let hears = |hearing: &Hearing| matches!(hearing, Hearing::Hears { .. });
                self.seen.hearing.values().any(hears)
            }
            Cause::PrimaryRestarted
            | Cause::PrimaryStalled
            | Cause::CandidateReplaced { .. }
            | Cause::Switchover { .. } => false,
        };
        is_heard && !self.attempt.steps.iter().any(|step| self.strikes(step) || stops(step))
    }

    /// What a server is known to have applied: after its last step of the recovery, or when it was
    /// frozen.
    fn applied_by(&self, server: &ServerName) -> GtidSet {
        let applies =
            self.steps(|goal| matches!(goal, StepKind::Apply { .. } | StepKind::Rescue { .. }));
        let mut met = applies.filter(|step| step.target == *server).filter_map(StepRecord::met);
        let applied = met.next_back();
        match applied.or_else(|| self.attempt.frozen().remove(server)) {
            Some(StepEvidence::Server { executed, .. }) => executed.clone(),
            Some(
                StepEvidence::Host { .. }
                | StepEvidence::Log { .. }
                | StepEvidence::Examined { .. }
                | StepEvidence::Hook { .. },
            )
            | None => GtidSet::empty(),
        }
    }

    fn pass(&self, election: &Election) -> Command {
        let steps = stage::promote(self.cluster, self.seen, election);
        let is_known = self.view.group.format >= GroupState::MAKES_READY;
        Command::PassPointOfNoReturn {
            cluster: self.attempt.cluster().clone(),
            epoch: self.attempt.epoch(),
            executed: self.applied_by(&election.candidate),
            steps: if is_known { steps } else { stage::without_making_ready(steps) },
            at_us: self.at(),
        }
    }

    fn promote(&self, election: &Election) -> Vec<Move> {
        let followers = || self.steps(|goal| matches!(goal, StepKind::Follow { .. }));
        let detach = || self.steps(|goal| *goal == StepKind::Detach);
        let opens = || self.steps(|goal| matches!(goal, StepKind::OpenForWrites { .. }));
        let vips = || self.steps(|goal| matches!(goal, StepKind::TakeVip { .. }));
        let is_opened = opens().any(|step| step.met().is_some());
        // A failing address does not keep the others waiting: upkeep goes on trying.
        let is_published = vips().all(|step| step.met().is_some() || failures(step) >= TRIES);
        // A closed primary answers nobody: its successor need not have forgotten it before it is opened,
        // and the address may lead there before that.
        let is_closed = self.attempt.closed().is_some();
        let is_left_attached = |step: &StepRecord| self.is_left_attached(step, election);
        let is_detached = detach().all(|step| step.met().is_some() || is_left_attached(step));
        // Without GTIDs the others are told by that where its log begins.
        let may_wait = is_closed && !election.target.is_of_places();
        let is_lost = |step: &&StepRecord| !is_opened && self.is_lost(step, &election.candidate);
        let is_there = |step: &&StepRecord| {
            step.met().is_some() && !is_lost(step) && election.ackers.contains(&step.target)
        };
        let connected = followers().filter(is_there).count();
        let fences: Vec<_> = self.steps(|goal| matches!(goal, StepKind::Fence { .. })).collect();
        let may_make_ready = (is_detached || may_wait)
            && connected >= election.acks as usize
            && self.fence().is_enough;
        let readies = || self.steps(|goal| matches!(goal, StepKind::MakeReady { .. }));
        // Its opening makes it ready, too. It is the later step: once this leader has begun it, no earlier
        // one acts on the server any more.
        let is_mine = |run: &StepRun| run.term == self.term;
        let is_opening = opens().any(|step| step.runs.last().is_some_and(is_mine));
        let has_to_be_again = !is_opening && self.is_still_ready() == Some(false);
        let may_call = may_make_ready
            && readies().all(|step| step.met().is_some())
            && (!has_to_be_again || self.is_told(&[HookEvent::Promoting]));
        let is_heard = is_opening || self.calls(HookEvent::Promoting).all(|it| self.is_heard(it));
        let may_open = may_call && is_heard;
        // Left read-only it is as good as open: its operators open it.
        let is_open = is_opened || may_open && self.attempt.opening.leaves_read_only;
        if is_open && is_published && (is_detached || !is_closed) {
            return vec![self.propose(Command::EnterRepoint {
                cluster: self.attempt.cluster().clone(),
                epoch: self.attempt.epoch(),
                steps: stage::repoint(self.cluster, self.seen, election),
                at_us: self.at(),
            })];
        }
        // Clients come back all at once: what none of them waits for leaves them alone for a moment.
        let ended_at = opens().filter_map(|step| step.runs.last()?.ended_at_us).next();
        let opened_for =
            self.at().zip(ended_at).map(|(now, at)| Micros(now.0.saturating_sub(at.0)));
        let is_calm = is_open && opened_for.is_none_or(|age| age >= RUSH);
        // The old primary of a switchover is slow to become a replica: it waits, unless its
        // acknowledgements are needed.
        let others = self.attempt.steps.iter().filter(|step| {
            matches!(step.goal, StepKind::Follow { .. })
                && step.target != self.attempt.old_primary
                && election.ackers.contains(&step.target)
        });
        let is_enough = others.count() >= election.acks as usize;
        let may_follow = |step: &&StepRecord| {
            let is_wanted = is_calm || !is_enough || step.target != self.attempt.old_primary;
            is_wanted && self.may_follow(step, !is_enough)
        };
        let may_detach = |step: &&StepRecord| (is_calm || !may_wait) && !is_left_attached(step);
        let mut wanted: Vec<&StepRecord> =
            detach().filter(may_detach).chain(followers().filter(may_follow)).collect();
        wanted.extend(fences);
        // Whoever is sent away too early comes back in vain, and is one of many who do so all at once while the
        // new primary is opened. Once the address leads there, that is a matter of milliseconds.
        let is_led = vips().any(|step| step.met().is_some());
        wanted.extend(self.cuts().filter(|_| is_open || is_led || !is_enough));
        wanted.extend(readies().filter(|_| may_make_ready));
        wanted.extend(opens().filter(|_| may_open));
        wanted.extend(vips().filter(|_| is_open || is_closed));
        // Who is cut is on record; connections that go with the address are not. That is worth a moment, and
        // no more: clients may hang on the old primary until one or the other.
        let is_cut = self.cuts().all(|step| {
            let began = self.seen.running.get(&step.id);
            let is_slow = began.is_some_and(|began| self.view.now.since(*began) >= RUSH);
            step.met().is_some() || step.has_failed() || is_slow
        });
        wanted.extend(self.drops().filter(|_| is_published && is_cut));
        let unready = readies().filter(|step| may_make_ready && !may_call && step.met().is_some());
        let again = followers().filter(is_lost).chain(unready);
        let again = again.filter_map(|step| self.run_again(step));
        let calls = self.call_promoting().filter(|_| may_call);
        again.chain(wanted.into_iter().filter_map(|step| self.run(step))).chain(calls).collect()
    }

    /// The candidate refuses to forget its source, and its receiver is stopped. With GTIDs it can be opened as it
    /// is, and upkeep removes the link later.
    fn is_left_attached(&self, detach: &StepRecord, election: &Election) -> bool {
        let facts = self.seen.facts(&detach.target, self.view.now, FRESH);
        let is_opened = |step: &StepRecord| {
            step.id > detach.id && step.target == detach.target && !step.runs.is_empty()
        };
        failures(detach) >= TRIES
            && !self.seen.running.contains_key(&detach.id)
            && !election.target.is_of_places()
            && (facts.is_some_and(ServerFacts::is_receiver_off)
                || self.attempt.steps.iter().any(is_opened))
    }

    /// An acker that followed the candidate, as was read back, and does so no more.
    fn is_lost(&self, step: &StepRecord, candidate: &ServerName) -> bool {
        let look = self.seen.observations.get(&step.target);
        let since = self.seen.ended.get(&step.id).copied().unwrap_or_default();
        let source = self.cluster.definition.server(candidate);
        let Some((look, source)) = look.filter(|look| look.at >= since).zip(source) else {
            return false;
        };
        let Some(facts) = self.seen.facts(&step.target, self.view.now, FRESH) else { return false };
        let follows = facts.replica.as_ref().is_some_and(|replica| {
            let is_of =
                (&*replica.source_host, replica.source_port) == (&*source.host, source.port);
            is_of && replica.receiver != Receiver::Off
        });
        step.met().is_some() && look.seen.is_ok() && !follows
    }

    /// Scripts may open the new primary by themselves, so they are called only while its commits wait.
    fn call_promoting(&self) -> impl Iterator<Item = Move> {
        self.call(HookEvent::Promoting).filter(|_| self.is_still_ready() == Some(true))
    }

    /// Whether the new primary's commits wait as they were made to: they do not once it was restarted.
    /// `None`: this leader does not know, and is to look.
    fn is_still_ready(&self) -> Option<bool> {
        let is_armed = |step: &StepRecord| {
            let StepKind::MakeReady { acks, .. } = step.goal else { return Some(true) };
            let ended = self.seen.ended.get(&step.id).copied();
            let look = self.seen.observations.get(&step.target);
            match look.filter(|look| look.at >= ended.unwrap_or_default()) {
                None => ended.map(|_| true),
                Some(look) => look.seen.as_ref().ok().map(|facts| {
                    facts.semi_sync.as_ref().is_some_and(|semi_sync| semi_sync.is_armed(acks))
                }),
            }
        };
        let mut steps = self.steps(|goal| matches!(goal, StepKind::MakeReady { .. }));
        steps.next().map_or(Some(true), is_armed)
    }

    fn repoint(&self, candidate: &ServerName) -> Vec<Move> {
        let followers = || self.steps(|goal| matches!(goal, StepKind::Follow { .. }));
        // What replicas without GTIDs lack of the old primary's log comes before they follow.
        let rescues = || {
            let of_replicas = self.steps(|goal| matches!(goal, StepKind::Rescue { .. }));
            of_replicas.filter(move |step| {
                step.target != *candidate && step.met().is_none() && !recover::is_tried_out(step)
            })
        };
        let duties = || self.steps(|goal| matches!(goal, StepKind::TakeDuties { .. }));
        let is_settled = followers().chain(duties()).all(|step| step.met().is_some() || step.has_failed())
            && rescues().next().is_none()
            && self.drops().chain(self.cuts()).all(|step| step.met().is_some())
            && self.is_told(&[HookEvent::Opened, HookEvent::Published])
            // One that was restarted is opened by upkeep, and no script may do that.
            && (self.is_told(&[HookEvent::Promoting]) || self.is_still_ready() == Some(false));
        if is_settled && self.is_told(&[HookEvent::Finished]) {
            return self.close();
        }
        let fences = self.steps(|goal| matches!(goal, StepKind::Fence { .. }));
        let ready = followers().filter(|step| {
            self.may_follow(step, false) && !rescues().any(|rescue| rescue.target == step.target)
        });
        let wanted = ready
            .chain(rescues())
            .chain(duties())
            .chain(fences)
            .chain(self.drops())
            .chain(self.cuts());
        let mut moves: Vec<Move> = wanted.filter_map(|step| self.run(step)).collect();
        let events = [HookEvent::Opened, HookEvent::Published];
        moves.extend(events.into_iter().flat_map(|event| self.call(event)));
        moves.extend(self.call_promoting());
        moves.extend(self.call(HookEvent::Finished).filter(|_| is_settled));
        moves
    }

    fn undo(&self) -> Vec<Move> {
        let resumes = || {
            self.steps(|goal| match goal {
                StepKind::Follow { source, .. } => *source == self.attempt.old_primary,
                goal => matches!(
                    goal,
                    StepKind::ResumeReceiver | StepKind::Reopen { .. } | StepKind::Unfence
                ),
            })
        };
        let wakes = || self.steps(|goal| *goal == StepKind::Wake);
        let is_over = |step: &StepRecord| step.met().is_some() || failures(step) >= TRIES;
        if resumes().any(|step| !is_over(step)) {
            return resumes().filter(|s| !is_over(s)).filter_map(|s| self.run(s)).collect();
        }
        if let Some(step) = wakes().find(|step| !is_over(step)) {
            return self.run(step).into_iter().collect();
        }
        // A script that was called when it was opened is heard out, so that its end is on record.
        let is_running = |step: &StepRecord| self.seen.running.contains_key(&step.id);
        let early = [HookEvent::Opened, HookEvent::Closing];
        let is_busy = early.into_iter().flat_map(|event| self.calls(event)).any(is_running);
        if !self.is_told(&[HookEvent::Undone]) || is_busy {
            // What takes a primary out of service ends before the primary is put back into it.
            let puts_back = |step: &StepRecord| step.goal.hook().is_some_and(|it| it.mha.is_some());
            let may_call = !is_busy || !self.calls(HookEvent::Undone).any(puts_back);
            return self.call(HookEvent::Undone).filter(|_| may_call).collect();
        }
        self.close()
    }

    fn steps(
        &self,
        is_wanted: impl Fn(&StepKind) -> bool,
    ) -> impl DoubleEndedIterator<Item = &StepRecord> {
        self.attempt.steps.iter().filter(move |step| is_wanted(&step.goal))
    }

    /// An order to run this step now, unless it is met, running, or failed a moment ago.
    fn run(&self, step: &StepRecord) -> Option<Move> {
        order::due(self.view, self.cluster, self.seen, step, self.term, RETRY)
    }

    /// An order to run a step again whose goal was met and is so no more.
    fn run_again(&self, step: &StepRecord) -> Option<Move> {
        let is_running = self.seen.running.contains_key(&step.id);
        let order = || step_order(self.cluster, self.seen, step, self.term);
        (!is_running).then(order).flatten()
    }

    fn fence(&self) -> Fence {
        fence::judge(self.view, self.cluster, self.seen, self.attempt)
    }

    /// Met, failed at least once, or not worth waiting for any longer: since it began, or since
    /// `from` if that was later.
    fn is_settled(&self, step: &StepRecord, from: Option<Mono>) -> bool {
        let began = self.seen.running.get(&step.id).map(|began| from.unwrap_or(*began).max(*began));
        let waited = began.map(|began| self.view.now.since(began));
        let facts = self.seen.facts(&step.target, self.view.now, FRESH);
        // A run begins under the server's lock. A receiver whose source is silent takes seconds to stop, and no look
        // gets through meanwhile [ran].
        let answers = facts.is_some() || !step.runs.is_empty();
        let longest = if answers && self.is_uncounted() {
            self.cluster.definition.policy.step_deadline_ms.into()
        } else if facts.is_some_and(ServerFacts::goes_by_place) {
            PLACELESS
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
            && self.seen.facts(&stop.target, self.view.now, FRESH).is_none()
            && ended.is_some_and(|ended| self.view.now.since(*ended) < UNSEEN)
    }

    /// It follows by file and position, and read more of the old primary's log than anybody else whose
    /// receiver was stopped. What it has is known only once it has applied that and its step has said
    /// so, and may be what nobody else has: that is waited for, unless the step fails.
    fn may_hold_more(&self, stop: &StepRecord) -> bool {
        let link = |name: &ServerName| {
            let facts = self.seen.observations.get(name)?.seen.as_ref().ok()?;
            let is_untelling = facts.family() == Family::MariaDb || facts.goes_by_place();
            Some((facts.replica.clone()?, is_untelling))
        };
        let Some((mine, true)) = link(&stop.target) else { return false };
        let has_as_much = |name: &ServerName| {
            let other = link(name).filter(|(other, _)| other.source_uuid == mine.source_uuid);
            other.is_some_and(|(other, _)| !mine.read_to.is_beyond(&other.read_to))
        };
        let is_under_way = stop.met().is_none() && !stop.has_failed();
        !mine.auto_position && is_under_way && !self.attempt.frozen().keys().any(has_as_much)
    }

    fn is_stuck(&self) -> bool {
        let budget = Micros::from(self.cluster.definition.policy.progress_budget_ms);
        self.view.now.since(self.seen.progress_at) >= budget
    }

    fn give_up(&self, why: String) -> Move {
        self.propose(Command::Undo {
            cluster: self.attempt.cluster().clone(),
            epoch: self.attempt.epoch(),
            steps: stage::undo(self.cluster, self.attempt, &why),
            why,
            at_us: self.at(),
        })
    }

    fn close(&self) -> Vec<Move> {
        let close = |outcome| {
            self.propose(Command::CloseAttempt {
                cluster: self.attempt.cluster().clone(),
                epoch: self.attempt.epoch(),
                outcome,
                at_us: self.at(),
            })
        };
        stage::outcome(self.cluster, self.attempt).map(close).into_iter().collect()
    }

    fn propose(&self, command: Command) -> Move {
        Move::Propose { command: Box::new(command) }
    }

    fn at(&self) -> Option<Micros> {
        self.seen.opened_at.map(|opened| self.view.now.since(opened))
    }
}

/// What fresh ballots say of an attempt that is open already.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Confirmation {
    Dead,
    Alive,
    Unclear,
}

/// Opened on ballots and not begun by this leader. The entry that opened it, or those of its first
/// steps, may have waited in a log for long, so the ballots it was opened on may be no evidence any
/// more (SAFETY invariant 3). As a rule those that the leader holds are still young when it sees
/// the attempt open. A primary that was fenced is dead whatever ballots say.
fn is_unconfirmed(attempt: &Attempt, term: Term) -> bool {
    let is_mine = |step: &StepRecord| step.runs.iter().any(|run| run.term == term);
    wants_ballots(attempt) && !attempt.steps.iter().any(is_mine)
}

/// Whether ballots still matter to an open attempt: until the old primary is fenced or revoked, it
/// may answer again.
pub fn wants_ballots(attempt: &Attempt) -> bool {
    let is_fenced =
        |step: &StepRecord| matches!(step.goal, StepKind::Fence { .. }) && step.met().is_some();
    is_of_ballots(attempt) && attempt.stage == Stage::Freeze && !attempt.steps.iter().any(is_fenced)
}

/// Nobody vouches for the death of the old primary but the ballots.
fn is_of_ballots(attempt: &Attempt) -> bool {
    match attempt.opening.cause {
        Cause::PrimaryDown | Cause::CandidateLost { .. } => true,
        Cause::Manual => !attempt.opening.asserted_dead,
        Cause::PrimaryRestarted
        | Cause::PrimaryStalled
        | Cause::CandidateReplaced { .. }
        | Cause::AckersLost
        | Cause::Switchover { .. } => false,
    }
}

/// A script's call ended well, or as often as it is tried.
pub(super) fn is_called_out(step: &StepRecord) -> bool {
    let tries = match step.goal.hook().is_some_and(|call| call.required) {
        true => TRIES,
        false => 1,
    };
    step.met().is_some() || failures(step) >= tries
}

fn hook_name(step: &StepRecord) -> String {
    let call = step.goal.hook();
    call.map_or_else(String::new, |call| format!("hook {} on {}", call.name, call.event.as_str()))
}
