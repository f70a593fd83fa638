//! Does an acker still hold what it acknowledged? (docs/internals/quorum-requirements.md and invariant 7.)
//!
//! A server that restarts may lose what it had received and not applied: with relay log recovery
//! it throws its relay log away and, read-only and without threads, does not fetch it again. So it
//! is evidence only if somebody saw it acknowledge, and level with the primary, *since it booted*,
//! and has all that it had then.
//!
//! And acknowledgements tell something only if the primary's commits wait for them: for as many as
//! agreed, of agreed servers alone, however long it takes. A primary that was seen to take writes
//! otherwise leaves nobody to vouch for, until ackers are seen level with it after it was put right.

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
};

use super::check::{self, Acker};
use crate::{
    decide::view::{FRESH, StepOrder},
    model::{
        Applier, Family, GtidSet, Micros, Mono, Observation, PrimaryTerm, Receiver, ServerFacts,
        ServerName, StepEvidence, StepKind, StepOutcome, Syntax, WitnessDefinition,
    },
    state::ClusterState,
};

/// How far two computations of one boot moment may differ: uptime is in whole seconds, and a look
/// takes a while.
const SLACK: i64 = 2_500_000;

/// How much older than the look at an acker the look at the primary must be: what was committed by
/// then has had time to arrive.
const HEAD_START: Micros = Micros(100_000);

/// For this long after an acker has stopped acknowledging, the primary may still count its old connection: three heartbeats.
const LEAVING: Micros = Micros(1_500_000);

/// A server that has not been up for so many seconds is young.
const YOUNG: u64 = 10;

/// What one manager saw of one primary's ackers.
#[derive(Clone, Debug, Default)]
pub struct Vouches {
    primary: Option<ServerName>,
    /// The newest looks at the primary, oldest first.
    executed: Vec<(Mono, GtidSet)>,
    /// Its identity, once seen.
    uuid: Option<String>,
    /// Why its commits do not wait as agreed, by the last look that could tell.
    unarmed: Option<String>,
    /// When the last probe ended that showed this.
    unarmed_at: Option<Mono>,
    /// For each recorded acker, when the newest probe of the primary began whose transactions it was seen to have.
    level_at: BTreeMap<ServerName, Option<Mono>>,
    /// The recorded ackers at the last probe, witnesses included.
    ackers: BTreeSet<ServerName>,
    /// When each acker was seen to leave the record, or to connect again without semi-sync.
    left_at: BTreeMap<ServerName, Mono>,
    /// Servers seen to acknowledge its commits without being on record for it.
    strangers: BTreeSet<ServerName>,
    /// The identities of the replicas at the primary's newest probe, if all of them acknowledged.
    connected: Option<(Mono, BTreeSet<String>)>,
    /// Ackers whose receivers are stopped while another server acknowledges under their identity.
    impersonated: BTreeSet<ServerName>,
    /// When each acker booted that was seen to acknowledge and to lack nothing, and what it had.
    boots: Boots,
    /// The same of those that were put behind the candidate of a switchover, which was not primary
    /// yet.
    ahead: BTreeMap<ServerName, Boots>,
    /// MariaDB: the applier threads of each acker, and since when they have been seen.
    appliers: BTreeMap<ServerName, (Vec<u64>, Mono)>,
    /// MariaDB: the ackers that a switchover moves behind its candidate.
    moving: BTreeSet<ServerName>,
    /// MariaDB: the ackers whose relay logs had nothing of this primary when a step repointed them. No probe has found
    /// them connected to it since.
    repointed: BTreeSet<ServerName>,
    /// The newest probe of each acker.
    runs: BTreeMap<ServerName, Run>,
    /// The primary's identity on record. The transactions of another server at its address do not count.
    recorded_uuid: Option<String>,
    /// The transactions that were seen committed on the primary.
    committed: GtidSet,
    /// The cluster's witnesses. Their copies are durable, so they need no vouching.
    witnesses: BTreeMap<ServerName, WitnessDefinition>,
    /// The witnesses of earlier records. A probe may show the connection of one whose record is gone.
    earlier_witnesses: BTreeMap<ServerName, WitnessDefinition>,
}

/// An acker since it last restarted or lost a transaction.
#[derive(Clone, Debug)]
struct Run {
    /// A probe of the primary that began after this time shows every transaction that the acker has lost.
    since: Mono,
    /// Since when its receiver has been seen stopped.
    stopped: Option<Mono>,
    booted: i64,
    received: GtidSet,
    acker: Acker,
}

/// When a server booted, on the observer's clock, and what it had received.
type Boots = BTreeMap<ServerName, (i64, GtidSet)>;

impl Vouches {
    /// Looks are about that primary from now on.
    fn turn_to(&mut self, primary: &ServerName) {
        if self.primary.as_ref() != Some(primary) {
            let boots = self.ahead.remove(primary).unwrap_or_default();
            let witnesses = std::mem::take(&mut self.witnesses);
            let (primary, repointed) = (Some(primary.clone()), boots.keys().cloned().collect());
            *self = Self { primary, boots, repointed, witnesses, ..Self::default() };
        }
    }

    /// Takes the primary and its identity from the record.
    pub(crate) fn know_primary(&mut self, primary: &ServerName, uuid: Option<&str>) {
        self.turn_to(primary);
        if self.recorded_uuid.as_deref() != uuid {
            (self.recorded_uuid, self.committed) = (uuid.map(str::to_owned), GtidSet::empty());
        }
    }

    /// Takes the moves of a switchover from the record. They also count in the failover that has taken it over.
    pub(crate) fn know_moves(&mut self, cluster: &ClusterState) {
        self.moving.clear();
        let open = cluster.attempt.as_ref().filter(|it| cluster.is_primary(&it.old_primary));
        let Some(open) = open else { return };
        for attempt in cluster.with_taken_over(open) {
            let moves = attempt.steps.iter().filter(|step| {
                attempt.moves_ahead(&step.goal)
                    && !step.has_failed()
                    && (attempt.id == open.id || step.may_have_acted())
            });
            self.moving.extend(moves.map(|step| step.target.clone()));
        }
    }

    fn is_on_record(&self, uuid: &str) -> bool {
        self.recorded_uuid.as_ref().is_none_or(|it| it == uuid)
    }

    /// Takes the witnesses that are on record now.
    pub(crate) fn know_witnesses<'a>(
        &mut self,
        all: impl Iterator<Item = &'a WitnessDefinition> + Clone,
    ) {
        if !self.witnesses.values().eq(all.clone()) {
            self.earlier_witnesses.append(&mut self.witnesses);
            self.witnesses = all.map(|it| (it.name.clone(), it.clone())).collect();
        }
    }

    /// Takes a look into account. `primary_term` is the one in force.
    pub fn record(&mut self, primary_term: &PrimaryTerm, look: &Observation) {
        self.record_ended(primary_term, look, look.at);
    }

    /// [`Vouches::record`], for a probe that has ended at `now`.
    pub fn record_ended(&mut self, primary_term: &PrimaryTerm, look: &Observation, now: Mono) {
        let primary = &primary_term.primary;
        self.turn_to(primary);
        if self.ackers != primary_term.ackers {
            let before = std::mem::replace(&mut self.ackers, primary_term.ackers.clone());
            before.difference(&primary_term.ackers).for_each(|it| self.note_leaving(it, now));
        }
        let replicas =
            primary_term.ackers.iter().filter(|name| !self.witnesses.contains_key(*name));
        if !self.level_at.keys().eq(replicas.clone()) {
            self.level_at = replicas.map(|name| (name.clone(), None)).collect();
        }
        let Ok(facts) = &look.seen else { return };
        if look.server == *primary {
            self.record_primary(primary_term, look.at, facts);
            if facts.is_writable() {
                self.unarmed_at = self.unarmed.as_ref().map(|_| now);
            }
            return;
        }
        let acknowledges = self.acknowledges(facts);
        if !primary_term.ackers.contains(&look.server) {
            match acknowledges {
                true => self.strangers.insert(look.server.clone()),
                false => self.strangers.remove(&look.server),
            };
            return;
        }
        self.strangers.remove(&look.server);
        let received = facts.received();
        let intact_since = self.note_run(look, facts, (&received, now));
        // MariaDB shows a transaction as executed while its commit still waits. One acknowledgement commits it.
        if let Some(uuid) = self
            .uuid
            .as_ref()
            .filter(|it| acknowledges && facts.family() == Family::MariaDb && self.is_on_record(it))
        {
            self.committed = self.committed.union(&received.of_origins(&[uuid]));
        }
        let Some(since) = self.kept_since(look, facts) else { return };
        let since = since.max(intact_since);
        let before = |(at, _): &&(Mono, GtidSet)| at.plus(HEAD_START) <= look.at && *at >= since;
        let theirs = self.executed.iter().rev().find(before);
        if let Some((at, _)) = theirs.filter(|(_, it)| acknowledges && it.is_subset(&received)) {
            self.level_at.insert(look.server.clone(), Some(*at));
            let booted = boot(look.at, facts.uptime_seconds);
            self.boots.insert(look.server.clone(), (booted, received));
        }
    }

    /// Notes a probe of an acker, and returns [`Run::since`]. An older probe of the primary cannot excuse a later
    /// restart or a later loss of the relay log.
    fn note_run(
        &mut self,
        look: &Observation,
        facts: &ServerFacts,
        (received, now): (&GtidSet, Mono),
    ) -> Mono {
        let booted = boot(look.at, facts.uptime_seconds);
        let since = match self.runs.get(&look.server) {
            Some(run)
                if (booted - run.booted).abs() <= SLACK && run.received.is_subset(received) =>
            {
                run.since
            }
            Some(_) => now,
            None => now.min(Mono(u64::try_from(booted + SLACK).unwrap_or(0))),
        };
        let link = facts.replica.as_ref().filter(|link| link.receiver == Receiver::Off);
        let stopped =
            link.map(|_| self.runs.get(&look.server).and_then(|it| it.stopped).unwrap_or(now));
        // The primary keeps the connection of a stopped replica until heartbeats to it fail.
        let period = link.map(|link| link.options.heartbeat_ms).filter(|ms| *ms > 0);
        let gone = stopped.zip(period).map(|(at, ms)| at.plus(Micros(ms * 3_000).plus(FRESH)));
        let is_listed = self
            .connected
            .as_ref()
            .zip(gone)
            .is_some_and(|((at, all), gone)| *at >= gone && all.contains(&facts.uuid));
        match is_listed {
            true => self.impersonated.insert(look.server.clone()),
            false => self.impersonated.remove(&look.server),
        };
        let run =
            Run { since, stopped, booted, received: received.clone(), acker: Acker::of(facts) };
        if run.acker.is_silent && self.runs.get(&look.server).is_some_and(|it| !it.acker.is_silent)
        {
            self.note_leaving(&look.server, now);
        }
        self.runs.insert(look.server.clone(), run);
        since
    }

    /// The place of the acker's old connection must not excuse an unknown client that is connected already.
    fn note_leaving(&mut self, acker: &ServerName, now: Mono) {
        if self.unarmed.is_none() {
            self.left_at.entry(acker.clone()).or_insert(now);
        }
    }

    /// The transactions that were seen committed on `primary`.
    pub fn committed(&self, primary: &ServerName) -> GtidSet {
        if self.primary.as_ref() == Some(primary) {
            self.committed.clone()
        } else {
            GtidSet::empty()
        }
    }

    /// When the last probe ended that showed a primary whose commits do not wait as agreed. `None` also while a server
    /// acknowledges that is not on record.
    pub fn unarmed_at(&self) -> Option<Mono> {
        self.unarmed_at.filter(|_| self.strangers.is_empty() && self.impersonated.is_empty())
    }

    /// Whether the primary was seen to wait as agreed after `since`, and every recorded acker was seen to have all its
    /// transactions of that moment.
    pub fn are_all_level_since(&self, since: Mono) -> bool {
        let is_later = |at: &Option<Mono>| at.is_some_and(|at| at > since);
        self.unarmed().is_none()
            && !self.level_at.is_empty()
            && self.level_at.values().all(is_later)
    }

    /// A time after which the acker has not discarded its relay log without a restart; `None`: it may do so now.
    /// MariaDB discards the relay log once both threads have stopped, so it counts only while the same applier runs.
    /// A step that repoints an acker restarts the applier too, but only after the relay log is applied.
    fn kept_since(&mut self, look: &Observation, facts: &ServerFacts) -> Option<Mono> {
        if facts.family() == Family::Mysql {
            return Some(Mono::default());
        }
        let (server, link) = (&look.server, facts.replica.as_ref());
        let primary = self.recorded_uuid.as_ref().or(self.uuid.as_ref());
        let is_away = link.is_none_or(|it| Some(&it.source_uuid) != primary);
        let is_moving = self.moving.contains(server);
        if is_away && (is_moving || self.repointed.contains(server)) {
            self.repointed.insert(server.clone());
            return None;
        }
        let ids = &facts.conditions.applier_ids;
        // An applier with `UNTIL` stops at any moment.
        let applies = link.is_some_and(|it| it.applier == Applier::On && it.until.is_none())
            && !ids.is_empty();
        let is_first = self.repointed.remove(server) && applies;
        match self.appliers.get(server).filter(|(known, _)| applies && known == ids) {
            Some((_, since)) => Some(since.plus(HEAD_START)),
            None if is_moving && link.is_some_and(|it| it.receiver != Receiver::On) => None,
            None => {
                self.boots.retain(|name, _| is_first || name != server);
                self.appliers.insert(server.clone(), (ids.clone(), look.at));
                None
            }
        }
    }

    /// Takes the end of a step of this leader's into account. An acker whose first link to a new
    /// primary was read back has acknowledged nothing for it before: as long as it does not restart,
    /// it holds all that it ever will, level or not. So a candidate that is lost while it is opened
    /// can be superseded. Nor has the old primary of a switchover acknowledged anything for its
    /// successor when its clients are cut: only then is it put behind it.
    ///
    /// It was read back at some time between `began` and `at`. Of a server as young as that a restart
    /// in between could not be told.
    pub fn followed(&mut self, order: &StepOrder, outcome: &StepOutcome, began: Mono, at: Mono) {
        let Some(primary) = &order.primary else { return };
        let goal = &order.record.goal;
        let source = if let StepKind::Follow { source, acker: true, .. } = goal {
            source
        } else if *goal == StepKind::CutClients {
            primary
        } else {
            return;
        };
        let Some(StepEvidence::Server { received, uptime_seconds: Some(uptime), .. }) =
            outcome.evidence()
        else {
            return;
        };
        let is_first = order
            .record
            .runs
            .iter()
            .all(|run| run.outcome.as_ref().is_none_or(|outcome| outcome.evidence().is_none()));
        let is_telling = *uptime >= YOUNG + at.since(began).0.div_ceil(1_000_000);
        // Put back behind the primary that it came from it may have acknowledged for it before.
        let is_new = !order.revoked.contains(source);
        if order.is_repair || !is_new || !is_first || !is_telling {
            return;
        }
        let boots = match source == primary {
            true => {
                self.turn_to(primary);
                self.repointed.insert(order.record.target.clone());
                &mut self.boots
            }
            false => self.ahead.entry(source.clone()).or_default(),
        };
        boots.insert(order.record.target.clone(), (boot(at, *uptime), received.clone()));
    }

    /// One that takes no writes commits nothing, whatever its settings are.
    fn record_primary(&mut self, primary_term: &PrimaryTerm, at: Mono, facts: &ServerFacts) {
        self.uuid = Some(facts.uuid.clone());
        if facts.is_writable() {
            self.left_at.retain(|_, left| at < left.plus(LEAVING));
            let mut counted = Cow::Borrowed(primary_term);
            self.left_at.keys().for_each(|it| _ = counted.to_mut().ackers.insert(it.clone()));
            let acker = |name: &ServerName| {
                let of_witness = |it: &WitnessDefinition| Acker::of_witness(it, facts.family());
                let found = self
                    .witnesses
                    .get(name)
                    .map(of_witness)
                    .or_else(|| self.runs.get(name).map(|it| it.acker.clone()))
                    .or_else(|| self.earlier_witnesses.get(name).map(of_witness))
                    .unwrap_or_default();
                Acker { is_silent: found.is_silent && !self.left_at.contains_key(name), ..found }
            };
            let was_unarmed =
                std::mem::replace(&mut self.unarmed, unarmed(&counted, facts, acker)).is_some();
            // A witness counts again at once, so the last guard must know the commits that did not wait for it.
            if was_unarmed && !self.witnesses.is_empty() && self.is_on_record(&facts.uuid) {
                self.committed = self.committed.union(&facts.executed.of_origins(&[&facts.uuid]));
            }
            self.connected = facts.semi_sync.as_ref().and_then(|it| {
                let all = it.connected.clone()?;
                let others = all.len().saturating_sub(it.clients as usize);
                (others == 0).then_some((at, all))
            });
            if facts.family() == Family::Mysql
                && !facts.goes_by_place()
                && self.is_on_record(&facts.uuid)
            {
                // A client can commit under any UUID. An operator can add GTIDs without transactions to `gtid_purged`.
                let logged = facts.executed.minus(&primary_term.base).minus(&facts.purged);
                self.committed = facts.executed.of_origins(&[&facts.uuid]).union(&logged);
            }
        }
        if self.unarmed.is_some() {
            self.executed.clear();
            self.boots.clear();
            self.level_at.clear();
            return;
        }
        self.executed.push((at, facts.executed.clone()));
        if self.executed.len() > 4 {
            self.executed.remove(0);
        }
    }

    /// Why the primary's commits do not wait for acknowledgements of its ackers.
    pub fn unarmed(&self) -> Option<String> {
        let stranger = self.strangers.first();
        let stranger = stranger.map(|name| {
            format!("{name} acknowledges its commits but is not one of its recorded ackers")
        });
        let twin = self.impersonated.first().map(|name| {
            format!("the receiver of {name} is stopped, but another server acknowledges under its identity")
        });
        self.unarmed.clone().or(stranger).or(twin)
    }

    /// The ackers that have not restarted since they were seen to lack nothing.
    pub fn standing<'a>(
        &self,
        looks: impl Iterator<Item = &'a Observation>,
    ) -> BTreeSet<ServerName> {
        if self.unarmed().is_some() {
            return BTreeSet::new();
        }
        let is_same = |look: &&Observation| {
            let seen = self.boots.get(&look.server).zip(look.seen.as_ref().ok());
            seen.is_some_and(|((known, had), facts)| {
                (boot(look.at, facts.uptime_seconds) - known).abs() <= SLACK
                    && (had.is_subset(&facts.executed) || had.is_subset(&facts.received()))
            })
        };
        looks.filter(is_same).map(|look| look.server.clone()).collect()
    }

    /// Whether an acker of this primary term acknowledges by its last look and is not vouched for yet: then
    /// it is worth looking again soon.
    pub fn is_awaited<'a>(
        &self,
        primary_term: &PrimaryTerm,
        looks: impl Iterator<Item = &'a Observation> + Clone,
    ) -> bool {
        let standing = self.standing(looks.clone());
        let mut ackers = looks.filter(|look| primary_term.ackers.contains(&look.server));
        let acknowledges =
            |look: &Observation| look.seen.as_ref().is_ok_and(|facts| self.acknowledges(facts));
        self.unarmed().is_none()
            && ackers.any(|look| acknowledges(look) && !standing.contains(&look.server))
    }

    /// It is connected to this very primary and acknowledges.
    fn acknowledges(&self, facts: &ServerFacts) -> bool {
        let is_on = facts.replica.as_ref().is_some_and(|replica| {
            replica.receiver == Receiver::On && Some(&replica.source_uuid) == self.uuid.as_ref()
        });
        is_on && facts.semi_sync.as_ref().is_some_and(|semi_sync| semi_sync.replica_active)
    }
}

/// What is wrong with a primary that takes writes.
fn unarmed(
    primary_term: &PrimaryTerm,
    facts: &ServerFacts,
    acker: impl Fn(&ServerName) -> Acker,
) -> Option<String> {
    if primary_term.acks == 0 {
        return None;
    }
    let absent = Default::default();
    let slack =
        facts.semi_sync.as_ref().unwrap_or(&absent).slack_in(Syntax::of(facts), primary_term.acks);
    if !slack.is_empty() {
        let (acks, why) = (primary_term.acks, slack.join(", "));
        return Some(format!("its commits did not wait for {acks} acknowledgement(s): {why}"));
    }
    let (clients, known) = check::unknown_ackers(primary_term, facts, acker)?;
    Some(format!("{clients} servers acknowledge its commits, but {known} are recorded as ackers"))
}

/// Whether a server was up before any ballot that counted when an attempt was opened `since` ago: it
/// did not restart after another manager vouched for it. On MariaDB the uptime does not prove that the relay log is
/// intact.
pub fn is_older(facts: &ServerFacts, since: Micros) -> bool {
    facts.family() == Family::Mysql
        && facts.uptime_seconds.saturating_mul(1_000_000) > since.plus(FRESH).plus(FRESH).0
}

/// When a server booted, on the observer's clock.
fn boot(at: Mono, uptime_seconds: u64) -> i64 {
    let micros = |n: u64| i64::try_from(n).unwrap_or(i64::MAX / 4);
    micros(at.0) - micros(uptime_seconds.saturating_mul(1_000_000))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{fixture::*, model::Millis};

    const S: u64 = 1_000_000;

    fn primary_term() -> PrimaryTerm {
        Group::adopted().cluster().primary_terms[0].clone()
    }

    fn at(second: u64, server: u64, mut facts: ServerFacts) -> Observation {
        facts.uptime_seconds = second;
        Observation { server: name(server), at: Mono(second * S), seen: Ok(facts) }
    }

    fn primary(last: u64) -> ServerFacts {
        primary_facts(1, run(1, last))
    }

    fn acker(server: u64, last: u64) -> ServerFacts {
        replica_facts(server, 1, run(1, last))
    }

    /// Whom these looks, one after the other, leave to be vouched for; the newest of each counts.
    fn vouched(looks: &[Observation]) -> BTreeSet<ServerName> {
        let mut vouches = Vouches::default();
        looks.iter().for_each(|look| vouches.record(&primary_term(), look));
        let newest = (1..=4).filter_map(|n| looks.iter().rfind(|look| look.server == name(n)));
        vouches.standing(newest)
    }

    #[test]
    fn acker_seen_level_since_it_booted_is_vouched_for() {
        let level = [at(10, 1, primary(9)), at(11, 2, acker(2, 9))];
        assert_eq!(vouched(&level), names(&[2]));
        assert_eq!(vouched(&[level[0].clone(), at(11, 2, acker(2, 8))]), names(&[]));
        let mut early = level.clone();
        early[1].at = early[0].at.plus(Millis(99));
        assert_eq!(vouched(&early), names(&[]));
    }

    #[test]
    fn acker_that_restarted_or_has_less_than_it_had_is_not() {
        let level = [at(10, 1, primary(9)), at(11, 2, acker(2, 9))];
        let mut without_threads = acker(2, 9);
        link(&mut without_threads).receiver = Receiver::Off;
        let mut booted = at(14, 2, without_threads);
        booted.seen.as_mut().unwrap().uptime_seconds = 2;
        assert_eq!(vouched(&[level[0].clone(), level[1].clone(), booted]), names(&[]));
        // Put back to an older copy, memory and all: its uptime fits.
        let less = at(14, 2, acker(2, 7));
        assert_eq!(vouched(&[level[0].clone(), level[1].clone(), less]), names(&[]));
        let more = at(14, 2, acker(2, 11));
        assert_eq!(vouched(&[level[0].clone(), level[1].clone(), more]), names(&[2]));
    }

    #[test]
    fn acker_that_acknowledges_and_was_not_yet_seen_level_is_awaited() {
        let awaited = |looks: &[Observation]| {
            let mut vouches = Vouches::default();
            looks.iter().for_each(|look| vouches.record(&primary_term(), look));
            vouches.is_awaited(&primary_term(), looks.iter())
        };
        assert!(awaited(&[at(10, 1, primary(9)), at(11, 2, acker(2, 8))]));
        assert!(!awaited(&[at(10, 1, primary(9)), at(11, 2, acker(2, 9))]));
        assert!(!awaited(&[at(10, 1, primary(9)), at(11, 2, replica_facts(2, 3, run(1, 8)))]));
        let mut loose = primary(9);
        loose.semi_sync.as_mut().unwrap().source_enabled = false;
        assert!(!awaited(&[at(10, 1, loose), at(11, 2, acker(2, 8))]));
    }

    #[test]
    fn probe_of_the_primary_from_before_a_restart_or_a_lost_relay_log_vouches_for_no_acker() {
        let before = [at(10, 1, primary(9)), at(11, 2, acker(2, 9)), at(20, 2, acker(2, 30))];
        let mut restarted = at(25, 2, acker(2, 12));
        restarted.seen.as_mut().unwrap().uptime_seconds = 2;
        assert_eq!(vouched(&[&before[..], &[restarted.clone()]].concat()), names(&[]));
        assert_eq!(vouched(&[before[0].clone(), restarted.clone()]), names(&[]));
        let mut level = at(27, 2, acker(2, 30));
        level.seen.as_mut().unwrap().uptime_seconds = 4;
        let later = [restarted, at(26, 1, primary(30)), level];
        assert_eq!(vouched(&[&before[..], &later].concat()), names(&[2]));
    }

    #[test]
    fn unknown_replica_in_the_place_of_a_stopped_acker_leaves_no_acker_intact() {
        let with = |connected: [u64; 2]| {
            let mut facts = primary(9);
            let semi_sync = facts.semi_sync.as_mut().unwrap();
            (semi_sync.clients, semi_sync.connected) =
                (2, Some(connected.map(|n| acker(n, 9).uuid).into()));
            let ackers = [at(9, 2, acker(2, 9)), at(9, 3, acker(3, 9))];
            vouched(&[&ackers[..], &[at(10, 1, facts), at(11, 2, acker(2, 9))]].concat())
        };
        assert_eq!(with([2, 3]), names(&[2]));
        assert_eq!(with([2, 4]), names(&[]));
    }

    #[test]
    fn old_probe_of_an_undrained_acker_makes_no_unknown_client_of_its_own_connection() {
        let unarmed = |dumps: &[&str]| {
            let (mut drained, mut facts, mut vouches) =
                (acker(2, 9), primary(9), Vouches::default());
            drained.semi_sync.as_mut().unwrap().replica_active = false;
            let semi_sync = facts.semi_sync.as_mut().unwrap();
            (semi_sync.clients, semi_sync.connected) =
                (2, Some([2, 3].map(|n| acker(n, 9).uuid).into()));
            facts.inbound.get_or_insert_default().dumps =
                dumps.iter().map(|it| (*it).to_owned()).collect();
            [at(9, 2, drained), at(9, 3, acker(3, 9)), at(10, 1, facts)]
                .iter()
                .for_each(|it| vouches.record(&primary_term(), it));
            vouches.unarmed()
        };
        assert_eq!(unarmed(&["repl_db2", "repl_db3"]), None);
        assert!(unarmed(&["repl_db2", "repl_db3", "other"]).is_some());
    }

    #[test]
    fn old_connection_of_a_drained_acker_is_no_unknown_client_for_a_moment() {
        let (mut vouches, mut after, mut facts) = (Vouches::default(), primary_term(), primary(9));
        facts.semi_sync.as_mut().unwrap().clients = 2;
        vouches.record(&primary_term(), &at(9, 1, facts.clone()));
        // The drain's step has connected the replica again, and is not recorded yet.
        let mut replica = replica_facts(2, 1, run(1, 9));
        vouches.record(&primary_term(), &at(9, 2, replica.clone()));
        replica.semi_sync.as_mut().unwrap().replica_active = false;
        vouches.record(&primary_term(), &at(9, 2, replica));
        facts.inbound = None;
        facts.semi_sync.as_mut().unwrap().connected = Some([uuid(2), uuid(3)].into());
        vouches.record(&primary_term(), &at(9, 1, facts.clone()));
        assert_eq!(vouches.unarmed(), None);
        after.ackers.remove(&name(2));
        vouches.record(&after, &at(10, 1, facts.clone()));
        assert_eq!(vouches.unarmed(), None);
        vouches.record(&after, &at(12, 1, facts));
        assert!(vouches.unarmed().is_some());
    }

    #[test]
    fn old_connection_of_a_removed_witness_is_no_unknown_client_for_a_moment() {
        let (witnesses, own) = ([witness(1)], witness(1).identity(Family::Mysql));
        let with_client = |third: &str| {
            let mut facts = primary(9);
            let semi_sync = facts.semi_sync.as_mut().unwrap();
            (semi_sync.clients, semi_sync.connected) =
                (3, Some([uuid(2), uuid(3), third.to_owned()].into()));
            facts
        };
        // The witness's record outlasts its seal until its files are deleted.
        for on_record in [&witnesses[..], &witnesses[..0]] {
            let is_unarmed = |third: &str| {
                let (mut vouches, mut before) = (Vouches::default(), primary_term());
                before.ackers.insert(witness(1).name);
                vouches.know_witnesses(witnesses.iter());
                vouches.record(&before, &at(9, 1, with_client(&own)));
                vouches.know_witnesses(on_record.iter());
                [10, 12].map(|second| {
                    vouches.record(&primary_term(), &at(second, 1, with_client(third)));
                    vouches.unarmed().is_some()
                })
            };
            assert_eq!(is_unarmed(&own), [false, true]);
            assert_eq!(is_unarmed(&uuid(4)), [true, true]);
        }
    }

    #[test]
    fn drain_excuses_no_unknown_client_that_was_connected_before_it() {
        let (mut vouches, mut after, mut facts) = (Vouches::default(), primary_term(), primary(9));
        facts.semi_sync.as_mut().unwrap().clients = 3;
        vouches.record(&primary_term(), &at(9, 1, facts.clone()));
        after.ackers.remove(&name(2));
        facts.semi_sync.as_mut().unwrap().clients = 2;
        vouches.record(&after, &at(10, 1, facts));
        assert!(vouches.unarmed().is_some());
    }

    #[test]
    fn acker_of_another_source_is_not() {
        let elsewhere = replica_facts(2, 3, run(1, 9));
        assert_eq!(vouched(&[at(10, 1, primary(9)), at(11, 2, elsewhere)]), names(&[]));
    }

    #[test]
    fn nobody_is_vouched_for_once_the_primary_was_seen_not_to_wait_as_agreed() {
        let lacking: [fn(&mut crate::model::SemiSync); 6] = [
            |s| s.source_enabled = false,
            |s| s.acks = 0,
            |s| s.after_sync = false,
            |s| s.wait_no_replica = false,
            |s| s.timeout_ms = 10_000,
            |s| s.clients = 3,
        ];
        for lack in lacking {
            let mut loose = primary(12);
            lack(loose.semi_sync.as_mut().unwrap());
            let mut looks = vec![
                at(10, 1, primary(9)),
                at(11, 2, acker(2, 9)),
                at(12, 1, loose.clone()),
                at(13, 2, acker(2, 12)),
            ];
            assert_eq!(vouched(&looks), names(&[]));
            // Put right, everybody has to be seen level with what it has by then.
            looks.push(at(14, 1, primary(15)));
            assert_eq!(vouched(&looks), names(&[]));
            looks.push(at(15, 2, acker(2, 15)));
            assert_eq!(vouched(&looks), names(&[2]));
            // Read-only since a restart it commits nothing, whatever its settings are.
            (loose.read_only, loose.super_read_only) = (true, true);
            looks.push(at(16, 1, loose));
            assert_eq!(vouched(&looks), names(&[2]));
        }
    }

    /// The order by which db3 follows db2 past the point of no return, and its end with this uptime.
    fn following(group: &Group, uptime: u64) -> (StepOrder, StepOutcome) {
        let view = view(group, bereft());
        let (cluster, seen) = view.cluster(&"app1".into()).unwrap();
        let moves = crate::decide::rules::failover::progress::next(
            crate::decide::case::Case { view: &view, cluster, seen },
            cluster.attempt.as_ref().unwrap(),
            crate::model::Term(TERM),
        );
        let order = moves.into_iter().find_map(|each| match each {
            crate::decide::Move::Run { order } if order.record.goal.code() == "follow" => {
                Some(*order)
            }
            _ => None,
        });
        let mut outcome = met(&run(1, 9));
        if let StepOutcome::Done { evidence: StepEvidence::Server { uptime_seconds, .. } } =
            &mut outcome
        {
            *uptime_seconds = Some(uptime);
        }
        (order.unwrap(), outcome)
    }

    /// Whether db3 is vouched for once it followed, by a later look at it.
    fn is_vouched(order: &StepOrder, outcome: &StepOutcome, look: u64, uptime: u64) -> bool {
        let mut vouches = Vouches::default();
        vouches.followed(order, outcome, Mono(98 * S), Mono(100 * S));
        let mut later = at(uptime, 3, replica_facts(3, 2, run(1, 9)));
        later.at = Mono(look * S);
        vouches.standing([later].iter()) == names(&[3])
    }

    #[test]
    fn acker_that_followed_a_new_primary_is_vouched_for_until_it_restarts() {
        let (order, outcome) = following(&Group::passed(), 50);
        assert!(is_vouched(&order, &outcome, 103, 53));
        assert!(!is_vouched(&order, &outcome, 110, 5));
        // It took two seconds to learn of it.
        for (uptime, is_telling) in [(11, false), (12, true)] {
            let (order, young) = following(&Group::passed(), uptime);
            assert_eq!(is_vouched(&order, &young, 103, uptime + 3), is_telling);
        }
    }

    #[test]
    fn acker_that_was_put_behind_the_candidate_of_a_switchover_is_vouched_for_once_that_is_primary()
    {
        let (order, outcome) = following(&Group::passed(), 50);
        let ahead = StepOrder { primary: Some(name(1)), ..order.clone() };
        let later = at(53, 3, replica_facts(3, 2, run(1, 9)));
        let later = Observation { at: Mono(103 * S), ..later };
        let mut vouches = Vouches::default();
        vouches.record(&primary_term(), &at(90, 1, primary(9)));
        vouches.followed(&ahead, &outcome, Mono(98 * S), Mono(100 * S));
        assert_eq!(vouches.standing([later.clone()].iter()), names(&[]), "db1 is primary still");
        let of_db2 = Group::passed().cluster().primary_terms.last().unwrap().clone();
        vouches.record(&of_db2, &later);
        assert_eq!(vouches.standing([later.clone()].iter()), names(&[3]));
        // Undone, it is put back behind a primary for which it may have acknowledged before.
        let mut vouches = Vouches::default();
        let back = StepOrder { revoked: names(&[2]), ..order };
        vouches.followed(&back, &outcome, Mono(98 * S), Mono(100 * S));
        assert_eq!(vouches.standing([later].iter()), names(&[]));
    }

    #[test]
    fn acker_that_followed_before_or_outside_an_attempt_has_to_be_seen_level() {
        let mut group = Group::passed();
        let (order, outcome) = following(&group, 50);
        let repair = StepOrder { is_repair: true, ..order.clone() };
        assert!(!is_vouched(&repair, &outcome, 103, 53));
        let elsewhere = StepOrder { primary: Some(name(1)), ..order };
        assert!(!is_vouched(&elsewhere, &outcome, 103, 53));
        let follow = group.steps("follow")[0];
        group.begin(follow);
        group.end(follow, failed());
        let (again, _) = following(&group, 50);
        assert!(is_vouched(&again, &outcome, 103, 53), "it never followed");
        let mut again = again;
        again.record.runs[0].outcome = Some(outcome.clone());
        assert!(!is_vouched(&again, &outcome, 103, 53));
    }

    #[test]
    fn stranger_that_acknowledges_leaves_nobody_to_vouch_for() {
        let mut primary_term = primary_term();
        primary_term.ackers.remove(&name(3));
        let mut vouches = Vouches::default();
        let level = [at(10, 1, primary(9)), at(11, 2, acker(2, 9))];
        level.iter().for_each(|look| vouches.record(&primary_term, look));
        vouches.record(&primary_term, &at(12, 3, acker(3, 9)));
        assert_eq!(vouches.standing(level.iter()), names(&[]));
        let why = "db3 acknowledges its commits but is not one of its recorded ackers";
        assert_eq!(vouches.unarmed().as_deref(), Some(why));
        let mut plain = acker(3, 9);
        plain.semi_sync = None;
        vouches.record(&primary_term, &at(13, 3, plain));
        assert_eq!(vouches.standing(level.iter()), names(&[2]));
    }
}
