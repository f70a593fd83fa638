//! Decides when an alert is due. A change counts once it has lasted. Each loss doubles the time that the next
//! improvement must last, so a cluster that flaps stays reported as unprotected.

use std::collections::BTreeMap;

use super::protection::Level;
use crate::{
    model::{
        Attempt, Epoch, Micros, Mono, Outcome,
        alert::{Alerted, Condition},
    },
    state::ClusterState,
};

/// A worse condition must last this long. An election and a usual switchover are shorter.
const SETTLING: Micros = Micros(10_000_000);

/// A new leader applies its predecessor's last records within this time.
const CATCHING_UP: Micros = Micros(2_000_000);

/// Earlier losses no longer count after this time without an alert.
const QUIET_MS: u64 = 3_600_000;

/// How long an improvement must last: from 10 s up to about 10 minutes.
fn patience(losses: u32) -> Micros {
    Micros(SETTLING.0 << losses.saturating_sub(1).min(6))
}

/// The subject of an alert.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum News {
    /// The failover of this epoch has promoted a server.
    FailedOver(Epoch),
    /// See [`Condition::Refused`].
    Refused,
    /// The protection has become worse.
    Lost,
    /// The protection has become better, and is not full.
    Improved,
    /// The protection is full again.
    Regained,
    /// This manager reaches no majority, so it cannot know the protection.
    Isolated,
}

impl News {
    /// The stable code.
    pub fn code(self) -> &'static str {
        match self {
            Self::FailedOver(_) => "failover.finished",
            Self::Refused => "failover.refused",
            Self::Lost => "protection.lost",
            Self::Improved => "protection.changed",
            Self::Regained => "protection.regained",
            Self::Isolated => "protection.unknown",
        }
    }
}

/// The leader's recent verdicts on one cluster.
#[derive(Clone, Debug)]
pub struct Watch {
    began: Mono,
    last_seen: BTreeMap<Condition, Mono>,
    /// `None`: the verdict awaits probes.
    present: Option<Condition>,
    /// The last verdict outside an attempt was [`Condition::Refused`].
    was_refused: bool,
}

impl Watch {
    /// A watch that has seen nothing.
    pub fn new(began: Mono) -> Self {
        Self { began, last_seen: BTreeMap::new(), present: None, was_refused: false }
    }

    /// Takes the newest verdict.
    pub fn see(&mut self, now: Mono, level: Level, is_primary_down: bool) {
        let condition = match level {
            _ if is_primary_down => Condition::Refused,
            Level::Missing | Level::Unknown | Level::Changing => Condition::Missing,
            Level::AtRisk => Condition::AtRisk,
            Level::Partial => Condition::Partial,
            Level::Checking | Level::Full => Condition::Full,
        };
        self.present = (level != Level::Checking).then_some(condition);
        // A failover that is undone again and again does not end the refusal.
        if level != Level::Changing || !self.was_refused {
            self.last_seen.insert(condition, now);
            self.was_refused = condition == Condition::Refused;
        }
    }

    /// The next record of a receiver, and the alert that it must get first.
    pub fn due(
        &self,
        cluster: &ClusterState,
        told: Option<Alerted>,
        (now, wall_ms): (Mono, u64),
    ) -> Option<(Option<News>, Alerted)> {
        if now.since(self.began) < CATCHING_UP {
            return None;
        }
        let mut failovers = cluster.closed().filter(|it| is_failover(it)).map(Attempt::epoch);
        let Some(told) = told else {
            // A new receiver expects the protection that the mode promises, and hears of no earlier failover.
            let is_quorum = cluster.definition.mode.counts_acks();
            let usual = if is_quorum { Condition::Full } else { Condition::Partial };
            let (condition, failover) = (self.present?.max(usual), failovers.next_back());
            let failover = failover.unwrap_or(Epoch(0));
            return Some((None, Alerted { condition, failover, losses: 0, wall_ms }));
        };
        let losses = if wall_ms.saturating_sub(told.wall_ms) < QUIET_MS { told.losses } else { 0 };
        let next = Alerted { losses, wall_ms, ..told };
        if let Some(failover) = failovers.find(|it| *it > told.failover) {
            let condition = told.condition.max(Condition::Missing);
            let record = Alerted { condition, failover, ..next };
            return Some((Some(News::FailedOver(failover)), record));
        }
        let condition = self.present.filter(|it| *it != told.condition)?;
        let is_worse = condition < told.condition;
        let wait = if is_worse { SETTLING } else { patience(losses) };
        let against = self.last_seen.iter().filter(|(it, _)| match is_worse {
            true => **it > condition,
            false => **it < condition,
        });
        let since = against.map(|(_, at)| *at).fold(self.began, Mono::max);
        let news = match condition {
            Condition::Refused => News::Refused,
            Condition::Full => News::Regained,
            _ if is_worse => News::Lost,
            _ => News::Improved,
        };
        let record = Alerted { condition, losses: losses + u32::from(is_worse), ..next };
        (now.since(since) >= wait).then_some((Some(news), record))
    }
}

fn is_failover(attempt: &Attempt) -> bool {
    matches!(attempt.outcome, Some(Outcome::Promoted { .. }))
        && attempt.opening.cause.switchover().is_none()
}

/// One manager's contact with a majority. Without a majority nothing can be recorded, so a manager that reports the loss
/// also reports its end.
#[derive(Clone, Copy, Debug, Default)]
pub struct Contact {
    /// Whether the manager reaches a majority, and since when.
    state: Option<(bool, Mono)>,
    is_loss_told: bool,
    losses: u32,
}

impl Contact {
    /// Takes the present state. Returns whether an alert about it is due.
    pub fn see(&mut self, now: Mono, has_majority: bool) -> bool {
        self.state.take_if(|(had, _)| *had != has_majority);
        let lasted = now.since(self.state.get_or_insert((has_majority, now)).1);
        if lasted.0 / 1000 >= QUIET_MS {
            self.losses = 0;
        }
        let wait = if has_majority { patience(self.losses) } else { SETTLING };
        self.is_loss_told == has_majority && lasted >= wait
    }

    /// Notes that the due alert is on its way.
    pub fn told(&mut self) {
        self.is_loss_told = !self.is_loss_told;
        self.losses += u32::from(self.is_loss_told);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{Group, definition};

    /// A primary that is down, in place of a level.
    const DOWN: Level = Level::Unknown;

    /// One receiver, whose leader takes a verdict each second.
    struct Play {
        cluster: ClusterState,
        watch: Watch,
        told: Option<Alerted>,
        second: u64,
    }

    impl Play {
        fn protected() -> Self {
            let cluster = ClusterState::new(definition(3));
            let mut play = Self { cluster, watch: Watch::new(Mono(0)), told: None, second: 0 };
            assert_eq!(play.lasts(&[(Level::Full, 30)]), []);
            play
        }

        fn lasts(&mut self, spans: &[(Level, usize)]) -> Vec<News> {
            let mut heard = Vec::new();
            for level in spans.iter().flat_map(|(level, seconds)| vec![*level; *seconds]) {
                self.second += 1;
                let at = (Mono(self.second * 1_000_000), self.second * 1000);
                self.watch.see(at.0, level, level == DOWN);
                if let Some((news, record)) = self.watch.due(&self.cluster, self.told, at) {
                    heard.extend(news);
                    self.told = Some(record);
                }
            }
            heard
        }

        fn change_leader(&mut self) {
            self.watch = Watch::new(Mono(self.second * 1_000_000));
        }
    }

    #[test]
    fn each_lasting_change_is_told_once_also_across_leaders_and_a_brief_one_is_not() {
        let mut play = Play::protected();
        let brief = [(Level::Changing, 4), (Level::Checking, 20), (Level::Partial, 3)];
        assert_eq!(play.lasts(&brief), []);
        assert_eq!(play.lasts(&[(Level::Full, 1), (Level::Missing, 60)]), [News::Lost]);
        play.change_leader();
        assert_eq!(play.lasts(&[(Level::Checking, 30), (Level::Missing, 60)]), []);
        assert_eq!(play.lasts(&[(Level::Partial, 12)]), [News::Improved]);
        play.change_leader();
        assert_eq!(play.lasts(&[(Level::Full, 600)]), [News::Regained]);
    }

    #[test]
    fn flapping_cluster_stays_reported_as_unprotected_until_it_is_calm() {
        let mut play = Play::protected();
        let flaps = [(Level::Missing, 15), (Level::Full, 15)].repeat(100);
        assert_eq!(play.lasts(&flaps), [News::Lost, News::Regained, News::Lost]);
        assert_eq!(play.lasts(&[(Level::Full, 20)]), [News::Regained]);
    }

    #[test]
    fn refusal_is_told_although_failovers_begin_and_are_undone() {
        let mut play = Play::protected();
        assert_eq!(play.lasts(&[(Level::Missing, 20)]), [News::Lost]);
        assert_eq!(play.lasts(&[(DOWN, 2), (Level::Changing, 3)].repeat(50)), [News::Refused]);
    }

    #[test]
    fn each_failover_is_told_but_not_to_a_later_receiver() {
        let mut play = Play::protected();
        let mut attempt = Group::repointing().cluster().attempt.clone().unwrap();
        attempt.outcome = Some(Outcome::Promoted { left_behind: Default::default() });
        for epoch in [Epoch(1), Epoch(2)] {
            attempt.id.epoch = epoch;
            play.cluster.history.push_back(attempt.clone().into());
            assert_eq!(play.lasts(&[(Level::Full, 120)]), [News::FailedOver(epoch)]);
        }
        play.told = None;
        assert_eq!(play.lasts(&[(Level::Missing, 20)]), [News::Lost]);
    }

    #[test]
    fn lost_majority_and_its_return_are_told_once_and_an_election_is_not() {
        let (mut contact, mut told) = (Contact::default(), Vec::new());
        for second in 0..300 {
            let has_majority = !matches!(second, 20..25 | 100..200);
            if contact.see(Mono(second * 1_000_000), has_majority) {
                contact.told();
                told.push((second, has_majority));
            }
        }
        assert_eq!(told, [(110, false), (210, true)]);
    }
}
