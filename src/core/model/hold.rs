//! A person's hold on a replica's applier. The replica may have the only copy of the rows from before a bad statement.

use serde::{Deserialize, Serialize};

use super::{Applier, ServerFacts};

/// A removal of the channel within so many seconds was the purpose of the stop.
const PREPARATION_S: u64 = 5;

/// A person has stopped the applier, or has limited it with `UNTIL`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hold {
    /// The last [`super::ReplicaFacts::until`] that the server has shown. A restart and a change of the source forget it there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<String>,
    /// When a probe first showed the hold, in seconds by the server's own clock.
    pub since_s: u64,
}

impl Hold {
    /// Why a step cannot reach its goal. The record of a failed run begins with these words.
    pub(crate) const REFUSAL: &str = "a person holds its applier";

    /// A hold that this probe is the first to show.
    pub(crate) fn shown_by(facts: &ServerFacts) -> Self {
        Self { until: facts.until().cloned(), since_s: facts.clock_s() }
    }

    /// Whether the applier was started without `UNTIL`, or was stopped only for the removal of its channel.
    pub(crate) fn has_ended(&self, facts: &ServerFacts) -> bool {
        let is_started = facts.replica.as_ref().is_some_and(|link| {
            link.applier == Applier::On
                || link.applier.invites_skip() && facts.conditions.were_threads_switched
        });
        let was_preparation = self.until.is_none()
            && facts.replica.is_none()
            && facts.clock_s().abs_diff(self.since_s) <= PREPARATION_S;
        facts.until().is_none() && (is_started || was_preparation)
    }

    /// One clause about the server.
    pub fn sentence(&self) -> String {
        match &self.until {
            Some(until) => format!("a person holds its applier with UNTIL {until}"),
            None => "its applier is stopped, and a person holds it".into(),
        }
    }
}

impl ServerFacts {
    /// The condition with which a statement has started the applier. Crash recovery sets one of its own.
    pub fn until(&self) -> Option<&String> {
        self.replica.as_ref()?.until.as_ref().filter(|_| self.conditions.were_threads_switched)
    }

    fn clock_s(&self) -> u64 {
        self.conditions.started_at.unwrap_or_default().saturating_add(self.uptime_seconds)
    }
}
