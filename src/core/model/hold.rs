//! A person's hold on a replica's applier. The replica may have the only copy of the rows from before a bad statement.

use serde::{Deserialize, Serialize};

use super::{Applier, ServerFacts};

/// A person has stopped the applier, or has limited it with `UNTIL`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hold {
    /// The last [`super::ReplicaFacts::until`] that the server has shown. A restart and a change of the source forget it there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<String>,
}

impl Hold {
    /// A hold that this probe is the first to show.
    pub(crate) fn shown_by(facts: &ServerFacts) -> Self {
        Self { until: facts.until().cloned() }
    }

    /// Whether the applier was started without `UNTIL`. A removal of the channel ends no hold.
    pub(crate) fn has_ended(&self, facts: &ServerFacts) -> bool {
        let is_started = facts.replica.as_ref().is_some_and(|link| {
            link.applier == Applier::On
                || link.applier.invites_skip() && facts.conditions.were_threads_switched
        });
        facts.until().is_none() && is_started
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
}
