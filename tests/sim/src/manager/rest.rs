//! A real leader makes no decision on a cluster at rest. The simulated one does, and must find no work there.

use conclave_core::{
    decide::{self, Move},
    observe::rest,
};

use crate::world::World;

impl World {
    /// Checks the moves of the decision that a manager has just made.
    pub(super) fn check_rest(&mut self, id: u64, moves: &[Move]) {
        let Some(manager) = self.managers.get_mut(&id) else { return };
        let view = &manager.view;
        let Some((cluster, seen)) = view.cluster(&self.cluster).filter(|_| view.term.is_some())
        else {
            return;
        };
        let (leads_since, now) = (view.leads_since, view.now);
        let is_skipped = manager.is_at_rest && manager.observer.is_at_rest(cluster, now);
        // A real leader applies the rules for the whole group at rest too.
        let of_group = decide::tick_group(view);
        let work = moves.iter().find(|each| is_work(each) && !of_group.contains(each));
        manager.is_at_rest =
            work.is_none() && rest::is_at_rest(cluster, (seen, &seen.hearing), leads_since, now);
        if let Some(work) = work.filter(|_| is_skipped) {
            let how = format!("a real leader would not have decided {work:?}");
            self.checker.report("rest", self.sim.now(), &how);
        }
    }
}

/// Votes are asked for at rest too.
fn is_work(each: &Move) -> bool {
    !matches!(each, Move::Ask { .. } | Move::HandOver { .. })
}
