//! Status names the limits of the managers' knowledge.

use super::facts_of;
use crate::{
    decide::{View, rules::status::note},
    fixture::*,
    model::*,
};

fn codes(view: &View) -> Vec<&'static str> {
    note::list(view, &"app1".into()).iter().map(Note::code).collect()
}

#[test]
fn missing_route_of_the_applications_is_noted_until_an_operator_vouches_for_one() {
    let mut group = Group::adopted();
    assert_eq!(codes(&view(&group, healthy())), ["note.never_verified"]);
    group.cluster_mut().definition.writer = None;
    assert_eq!(codes(&view(&group, healthy())), ["note.no_client_route", "note.never_verified"]);
    group.cluster_mut().definition.policy.assume.insert(Assumption::ClientRoute);
    assert_eq!(codes(&view(&group, healthy())), ["note.never_verified"]);
}

#[test]
fn newer_release_and_server_without_ssh_are_noted() {
    let mut group = Group::adopted();
    group.cluster_mut().definition.servers[1].ssh = None;
    let mut view = view(&group, healthy());
    facts_of(&mut view, 3).version = "9.8.0".into();
    assert_eq!(codes(&view), ["note.route_unproved", "note.newer_release", "note.never_verified"]);
}
