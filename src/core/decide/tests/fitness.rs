//! The purposes that a server with a mark may serve, as each rule decides them.

use super::{facts_of, parts, ranking};
use crate::{
    balancer::{CutOff, Knowledge},
    decide::{
        View,
        case::Case,
        rules::{failover::gate, repair::rejoin, routing::vip_placement, status::forecast},
    },
    fixture::*,
    model::{Durability, GtidSet},
    state::{Member, Standing},
};

fn marked(mark: fn(&mut Member)) -> View {
    let mut group = Group::adopted();
    mark(group.cluster_mut().members.get_mut(&name(2)).unwrap());
    view(&group, healthy())
}

/// The purposes of db2, which is the first choice for each of them without a mark.
fn purposes(view: &View) -> String {
    let (cluster, seen) = parts(view);
    let ranked = ranking(view, None);
    let field = forecast::rank(view, &"app1".into(), None).unwrap();
    let balancer = Knowledge {
        cluster,
        seen,
        confirmed_at: Some(NOW),
        cut_off: CutOff::Keep,
        is_taken_over: false,
        now: NOW,
    };
    let is_reader = vip_placement::reader_homes(Case { view, cluster, seen }).contains(&&name(2));
    assert_eq!(
        balancer.replica(&name(2), None).is_ok(),
        is_reader,
        "a load balancer and a VIP disagree"
    );
    let all = [
        ("first", ranked[0].server == name(2)),
        ("candidate", ranked.iter().any(|it| it.server == name(2) && it.against.is_empty())),
        ("acker", gate::ackers_for(cluster, &name(3), &names(&[2, 3]), &field).contains(&name(2))),
        ("donor", rejoin::donor(Case { view, cluster, seen }, &name(3)) == Some(name(2))),
        ("reader", is_reader),
    ];
    all.into_iter().filter(|it| it.1).map(|it| it.0).collect::<Vec<_>>().join(" ")
}

#[test]
fn each_recorded_mark_leaves_its_purposes() {
    type Mark = fn(&mut Member);
    let table: [(Mark, &str); 8] = [
        (|_| {}, "first candidate acker donor reader"),
        (|it| it.left_out = Some(ann()), ""),
        (|it| it.standing = Standing::Former { vips_dropped: true }, ""),
        (
            |it| {
                it.standing =
                    Standing::Quarantined { errant: GtidSet::empty(), findings: None, saved: None }
            },
            "",
        ),
        (|it| it.is_half_rebuilt = true, ""),
        (|it| it.is_torn = true, "acker reader"),
        (|it| it.traits.had_filters = true, "candidate acker reader"),
        (|it| it.traits.was_inexact = true, "candidate acker reader"),
    ];
    for (at, (mark, wanted)) in table.into_iter().enumerate() {
        assert_eq!(purposes(&marked(mark)), wanted, "row {at}");
    }
}

#[test]
fn unflushed_server_is_a_last_candidate_until_it_restarts() {
    let mut view = marked(|it| it.is_unflushed = true);
    assert_eq!(purposes(&view), "acker");
    facts_of(&mut view, 2).sync_binlog = Durability::MARK;
    assert_eq!(purposes(&view), "candidate acker");
}

#[test]
fn emptied_server_is_no_candidate_no_donor_and_no_reader() {
    let mut view = marked(|_| {});
    facts_of(&mut view, 2).conditions.is_emptied = true;
    assert!(["", "acker"].contains(&&*purposes(&view)), "{}", purposes(&view));
}
