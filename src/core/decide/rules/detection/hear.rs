//! Does a replica hear the primary? (safety invariant 3b: the second key.)
//!
//! "Receiver running" proves nothing: over a cut line it says so for minutes. What counts is
//! movement, of heartbeats or of what is received, as this manager sees it.
//!
//! A slow receiver also moves after the primary's death, while it works through its socket's buffer. [`End`] tells
//! that movement from a sign of life.

use crate::{
    decide::rules::server::peak::Peak,
    model::{
        GtidSet, Hearing, LogPoint, Micros, Millis, Mono, Observation, Policy, Receiver,
        ReplicaFacts, ServerDefinition,
    },
};

/// Heartbeats, the received set, and the position up to which events were received.
type Movement = (u64, GtidSet, LogPoint);

/// The least margin for a heartbeat. It covers one retransmission of TCP.
const MARGIN: Micros = Micros(250_000);

/// Where the primary's binlog has ended for a replica or a witness that receives no more of it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct End<'a> {
    /// The identity of the server whose binlog it is.
    pub(crate) source: &'a str,
    pub(crate) position: &'a LogPoint,
    /// The primary had sent everything before `position` by this time.
    pub(crate) sent_by: Mono,
    /// A primary that answers a ping after this time has outlived the connection.
    pub(crate) lost_by: Mono,
}

/// Movement on one replica's link, as one manager saw it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tracker {
    /// What moves while the source is heard, and its identity, at the last look.
    last: Option<(Movement, String)>,
    /// When a look last showed movement.
    moved: Option<Mono>,
    /// When that look ended.
    moved_by: Mono,
    /// For how long the later looks prove that nothing has moved; `None`: there is no later look.
    still: Option<Micros>,
    /// The recent times without movement that were followed by movement.
    gaps: Peak,
    /// The last movement included a heartbeat.
    has_beaten: bool,
    /// When a look last showed the receiver without a connection.
    unconnected: Option<Mono>,
}

impl Tracker {
    /// Takes a look into account.
    pub fn record(&mut self, look: &Observation) {
        self.record_ended(look, look.at);
    }

    /// Takes a look into account that ended at `now`.
    pub fn record_ended(&mut self, look: &Observation, now: Mono) {
        let Ok(facts) = &look.seen else { return };
        let Some(replica) = &facts.replica else {
            *self = Self::default();
            return;
        };
        if replica.receiver != Receiver::On {
            self.unconnected = Some(look.at);
        }
        let source = format!("{}:{}", replica.source_host, replica.source_port);
        // Within a large transaction nothing moves but the position [ran].
        let movement = (replica.heartbeats, replica.retrieved.clone(), replica.read_to.clone());
        let seen = (movement, source);
        if self.last.as_ref() == Some(&seen) {
            self.still = Some(look.at.since(self.moved_by));
            return;
        }
        // The silence of a failed source says nothing about the link to its successor.
        if self.last.as_ref().is_some_and(|(_, before)| *before != seen.1) {
            *self = Self::default();
        }
        // A first look counts as movement, until the next ones tell.
        self.gaps.record(self.still.take().unwrap_or_default(), now);
        (self.moved, self.moved_by) = (Some(look.at), now);
        self.has_beaten =
            self.last.as_ref().is_none_or(|(before, _)| before.0 != replica.heartbeats);
        self.last = Some(seen);
    }

    /// The end of this link, which the caller knows to receive nothing. `None`: it has no heartbeats, so the time of its
    /// loss is unknown.
    pub(crate) fn end<'a>(&self, replica: &'a ReplicaFacts, policy: &Policy) -> Option<End<'a>> {
        Some(End {
            source: &replica.source_uuid,
            position: &replica.read_to,
            sent_by: self.moved_by,
            lost_by: self.moved_by.plus(patience(heartbeat(replica, policy)?, policy)),
        })
    }

    /// Whether this link, at a look that began at `at`, only moves towards an end that came with the present outage. The
    /// primary last answered a ping at `answered`. A heartbeat and a new connection remain signs of life. So does a
    /// position at the end itself, because the replicas of an idle primary stand there.
    pub(crate) fn only_catches_up(
        &self,
        (replica, at): (&ReplicaFacts, Mono),
        end: &End<'_>,
        answered: Mono,
    ) -> bool {
        let is_old_stream = !self.has_beaten && self.unconnected.is_none_or(|it| it < answered);
        let is_behind = replica.source_uuid == end.source
            && end.sent_by <= at
            && end.position.is_beyond(&replica.read_to);
        is_old_stream && is_behind && answered <= end.lost_by
    }

    /// Whether the replica hears `primary`, by a fresh look.
    pub fn judge(
        &self,
        look: Option<&Observation>,
        primary: &ServerDefinition,
        policy: &Policy,
        now: Mono,
    ) -> Hearing {
        let Some(look) = look.filter(|look| now.since(look.at) <= crate::decide::view::FRESH)
        else {
            return Hearing::Unknown;
        };
        let Ok(facts) = &look.seen else { return Hearing::Unknown };
        match &facts.replica {
            None => Hearing::NotListening,
            Some(replica) => self.judge_link(replica, primary, policy, now),
        }
    }

    /// The time without movement after which a heartbeat is overdue: one period, or the longest recent gap of this
    /// link, and half a period more.
    fn overdue(&self, period: Millis) -> Micros {
        let period = Micros::from(period);
        period.max(self.gaps.longest()).plus(Micros(period.0 / 2).max(MARGIN))
    }

    fn judge_link(
        &self,
        replica: &ReplicaFacts,
        primary: &ServerDefinition,
        policy: &Policy,
        now: Mono,
    ) -> Hearing {
        if (replica.source_host.as_str(), replica.source_port) != (&*primary.host, primary.port) {
            return Hearing::NotListening;
        }
        match replica.receiver {
            Receiver::Off => Hearing::NotListening,
            Receiver::Connecting => Hearing::Disconnected,
            Receiver::On => {
                let age = now.since(self.moved.unwrap_or(now));
                // A link without heartbeats says nothing by its silence.
                let Some(period) = heartbeat(replica, policy) else {
                    return Hearing::Hears { age };
                };
                let patience = match self.still {
                    // The age of a look that showed movement is no evidence of silence.
                    None => u64::MAX,
                    // Neither are two looks between two heartbeats.
                    Some(still) if still < period.into() => u64::MAX,
                    Some(still) if policy.adaptive_silence && still >= self.overdue(period) => 0,
                    Some(_) => patience(period, policy).0,
                };
                match age.0 < patience {
                    true => Hearing::Hears { age },
                    false => Hearing::Silent { age },
                }
            }
        }
    }
}

/// The time without movement that is silence: two periods, plus the pause between our own looks.
fn patience(period: Millis, policy: &Policy) -> Micros {
    Micros(Micros::from(period).0 * 2 + Micros::from(policy.watch_interval_ms).0)
}

/// Every so often something moves on this link: as defined, or more seldom if the link's own period
/// is longer. `None`: it has no heartbeats.
fn heartbeat(replica: &ReplicaFacts, policy: &Policy) -> Option<Millis> {
    let period = replica.options.heartbeat_ms;
    (period > 0).then(|| policy.heartbeat_ms.max(Millis(period)))
}
