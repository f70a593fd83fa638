//! Carries the Raft log's state and this manager's leadership to the observer.

use std::sync::Arc;

use conclave_core::{
    model::{ManagerId, Mono, Term},
    observe::Frame,
    ports::Clock,
    state::GroupState,
};
use conclave_raft::Status;

use super::Live;
use crate::clock::{SystemClock, wall_ms};

/// The frame of a view at this moment.
pub(in crate::run) fn frame(raft: &Status, group: Arc<GroupState>) -> Frame {
    Frame {
        voters: raft.voters.keys().map(|id| ManagerId(*id)).collect(),
        format: raft.common_format(),
        group,
        now: SystemClock.now(),
        wall_ms: wall_ms(),
    }
}

impl Live {
    /// The term in which this manager leads.
    pub(in crate::run) fn term(&self) -> Option<Term> {
        self.held().observer.term()
    }

    /// Notes the term in which a majority has confirmed this manager, and returns the previous one.
    pub(in crate::run) fn lead(&self, term: Option<Term>, now: Mono) -> Option<Term> {
        let observer = &mut self.held().observer;
        let before = observer.term();
        observer.lead(term, now);
        before
    }

    /// This manager tries to transfer leadership.
    pub(in crate::run) fn hand_over(&self, now: Mono) {
        self.held().observer.hand_over(now);
    }
}
