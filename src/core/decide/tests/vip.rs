//! The writer VIP after a failover, and as the other managers see it.

use super::{repairs, seen, short};
use crate::{decide::rules::status::problem, fixture::*, model::*};

#[test]
fn writer_vip_is_taken_from_a_replica_only_if_that_has_been_the_primary() {
    let repaired = |old_primary, has_vip: bool| {
        let (mut group, mut closed) = (Group::adopted(), Group::repointing().attempt().clone());
        closed.old_primary = name(old_primary);
        group.cluster_mut().history.push_back(closed.into());
        let mut view = view(&group, healthy());
        let addresses = has_vip.then(|| vip().address.parse().unwrap()).into_iter().collect();
        seen(&mut view).logins.insert(name(3), Ok(()));
        seen(&mut view).audits.entry(name(3)).or_default().host =
            Some(HostReport { addresses, ..HostReport::default() });
        short(&repairs(&view))
    };
    assert_eq!(repaired(3, true), ["plan drop_vips db3"]);
    assert_eq!(repaired(3, false), [""; 0]);
    assert_eq!(repaired(2, true), [""; 0]);
}

#[test]
fn writer_vip_that_only_the_leader_reaches_is_critical() {
    let found = |missing: usize| {
        let group = Group::adopted();
        let mut view = view(&group, healthy());
        let mut votes = tally(group.cluster().epoch, [Answer::Up; 3]);
        votes.ballots.values_mut().rev().take(missing).for_each(|it| it.ballot.misses_vip = true);
        seen(&mut view).tally = Some(votes);
        seen(&mut view).vips.insert(vip().address, Ok(uuid(1)));
        let problems = problem::list(&view, &"app1".into());
        problems.iter().map(|it| (it.code(), it.is_critical())).collect::<Vec<_>>()
    };
    assert_eq!(found(1), []);
    assert_eq!(found(2), [("problem.vip_misplaced", true)]);
}
