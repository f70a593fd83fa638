//! The replacement of a candidate whose promotion is stuck.

use super::{bereft_view, parts, seen, tick::wish};
use crate::{
    decide::{View, Wish, replace, stuck, view::Contact},
    fixture::*,
    model::{Micros, Millis},
};

/// db2 is the candidate, and its step has run for this long without progress.
fn standing_still(ms: u64) -> View {
    let mut group = Group::passed();
    let step = group.steps("detach")[0];
    group.begin(step);
    let mut view = bereft_view(&group);
    std::sync::Arc::make_mut(&mut view.group).format = crate::state::GroupState::FORMAT;
    let began = NOW.minus(Millis(ms));
    seen(&mut view).running.insert(step, began);
    seen(&mut view).progress_at = began;
    view
}

/// Whether status reports a stuck step, and whether an operator's request counts as one for another candidate.
fn stuck_and_heard(view: &View) -> (bool, bool) {
    let (cluster, seen) = parts(view);
    let wish = Wish { wanted: Some(name(3)), ..wish() };
    (
        stuck::find(view, seen, cluster.attempt.as_ref().unwrap()).is_some(),
        replace::decide(view, cluster, seen, Some(&wish)).is_some(),
    )
}

#[test]
fn slow_probe_or_pause_of_the_leader_does_not_refuse_the_request_that_status_advised() {
    assert_eq!(stuck_and_heard(&standing_still(1_900)), (false, false));
    assert_eq!(stuck_and_heard(&standing_still(2_100)), (true, true));

    let mut slow = standing_still(2_100);
    let contact = Contact { since: NOW.minus(Millis(5_000)), took: Micros(50_000) };
    seen(&mut slow).contacts.insert(name(3), contact);
    assert_eq!(stuck_and_heard(&slow), (false, true));

    let mut paused = standing_still(2_100);
    paused.stalled = Some((NOW.minus(Millis(100)), Micros(600_000)));
    assert_eq!(stuck_and_heard(&paused), (false, true));
}
