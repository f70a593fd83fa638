//! A cluster decides the same after 2 attempts and after 200.

use std::collections::BTreeMap;

use super::*;
use crate::{
    decide::{
        case::Case,
        rules::{
            failover::{candidate, rescue},
            repair::{classify, rejoin},
            server::{errant, stopped},
        },
    },
    model::{Attempt, Cause, Discard, Election, Obstacle, Outcome, Stage, StepKind, Switchover},
    state::{GroupState, Standing},
};

fn cluster_of(servers: u64, format: u32) -> Group {
    let mut group = Group::with(definition(servers));
    group.apply(Command::Upgrade { format });
    group
}

fn close(group: &mut Group, mut attempt: Attempt) {
    let cluster = group.cluster_mut();
    cluster.epoch = cluster.epoch.next();
    attempt.id.epoch = cluster.epoch;
    if let Some(entry) = attempt.stage.point_of_no_return() {
        attempt.revokes = cluster.primary_terms.clone();
        let primary_term = cluster.primary_terms.last_mut().unwrap();
        (primary_term.primary, primary_term.epoch) =
            (entry.election.candidate.clone(), cluster.epoch);
    }
    cluster.remember(attempt);
}

fn promotion(old: u64, new: u64, change: impl FnOnce(&mut Election)) -> Attempt {
    let mut attempt = Group::repointing().attempt().clone();
    let Stage::Repoint { entry } = &mut attempt.stage else { unreachable!() };
    entry.election.candidate = name(new);
    change(&mut entry.election);
    attempt.old_primary = name(old);
    attempt.outcome = Some(Outcome::Promoted { left_behind: Default::default() });
    attempt
}

fn undone() -> Attempt {
    let mut attempt = Group::undoing().attempt().clone();
    attempt.outcome = Some(Outcome::Aborted { why: "a test".into(), unfinished: Vec::new() });
    attempt
}

/// Switchovers between db2 and db3, which end on db2.
fn switch(group: &mut Group, rounds: usize) {
    let plan = Switchover {
        deadline_ms: Switchover::DEADLINE,
        leaves_old: false,
        cuts: false,
        long_s: None,
    };
    let mut pair = [promotion(2, 3, |_| {}), promotion(3, 2, |_| {})];
    pair.iter_mut().for_each(|it| it.opening.cause = Cause::Switchover { plan: plan.clone() });
    pair.iter().cycle().take(2 * rounds).for_each(|it| close(group, it.clone()));
}

fn set_apart(group: &mut Group, server: u64) {
    let member = group.cluster_mut().members.get_mut(&name(server)).unwrap();
    member.standing = Standing::Former { vips_dropped: true };
}

fn replicas_of_db2(group: &Group, servers: &[u64]) -> View {
    let replicas = servers.iter().map(|it| look(*it, replica_facts(*it, 2, run(1, 9))));
    view(group, replicas.chain([look(2, primary_facts(2, run(1, 9)))]))
}

/// The reasons against db4, which has never been the primary, while db1 is unreachable.
fn against_db4(group: &Group) -> Vec<String> {
    let view = replicas_of_db2(group, &[3, 4]);
    let (cluster, seen) = parts(&view);
    let received = BTreeMap::from([(name(3), run(1, 9)), (name(4), run(1, 9))]);
    let field = candidate::rank(Case { view: &view, cluster, seen }, &received, None);
    field.ranking.into_iter().find(|it| it.server == name(4)).unwrap().against
}

#[test]
fn server_that_was_never_the_primary_stays_a_candidate() {
    for rounds in [1, 100] {
        let mut group = cluster_of(4, GroupState::FORMAT);
        close(&mut group, promotion(1, 2, |_| {}));
        set_apart(&mut group, 1);
        switch(&mut group, rounds);
        assert_eq!(against_db4(&group), [""; 0], "{rounds}");
        assert!(group.cluster().was_primary(&name(1)));
        assert!(errant::has_writes_of_a_primary(group.cluster(), &name(1)));
        assert!(group.cluster().closed().count() <= ClusterState::HISTORY + 1);
    }
}

#[test]
fn attempts_that_an_older_format_has_dropped_count_against_a_server_that_was_out_at_the_upgrade() {
    let against = |is_out_at_upgrade| {
        let mut group = cluster_of(4, GroupState::OUTLASTS_QUIET - 1);
        switch(&mut group, 15);
        if is_out_at_upgrade {
            set_apart(&mut group, 1);
        }
        group.apply(Command::Upgrade { format: GroupState::FORMAT });
        set_apart(&mut group, 1);
        against_db4(&group).len()
    };
    assert_eq!([against(true), against(false)], [1, 0]);
}

#[test]
fn guards_against_erasing_the_only_copy_do_not_lapse() {
    let doubts: [fn(&mut Election); 2] =
        [|it| it.may_lack_rows = true, |it| _ = it.errant.insert(name(2), run(2, 1))];
    for doubt in doubts {
        let refusals = |doubt: fn(&mut Election), rounds| {
            let mut group = cluster_of(4, GroupState::FORMAT);
            close(&mut group, promotion(1, 2, doubt));
            switch(&mut group, rounds);
            set_apart(&mut group, 4);
            let view = replicas_of_db2(&group, &[1, 3, 4]);
            let (cluster, seen) = parts(&view);
            let case = Case { view: &view, cluster, seen };
            (
                rejoin::only_copy(case, &name(4)),
                rejoin::may_hold_replaced_rows(case, &name(4)),
                rejoin::plan(&view, &"app1".into(), &name(4), Discard::Proved).refusals,
            )
        };
        assert_ne!(refusals(doubt, 1), refusals(|_| {}, 1));
        assert_eq!(refusals(doubt, 100), refusals(doubt, 1));
    }
}

#[test]
fn two_hundred_undone_attempts_hide_no_earlier_one() {
    let answers = |count| {
        let mut group = cluster_of(3, GroupState::FORMAT);
        close(&mut group, promotion(1, 2, |it| it.may_lack_rows = true));
        let mut first = undone();
        let step = &mut first.steps[0];
        step.goal = StepKind::CatchUp { donor: name(1), target: run(1, 9) };
        step.runs = Group::elected().attempt().steps[0].runs.clone();
        step.runs[0].outcome = Some(failed_at(Obstacle::Purged));
        first.outcome = Some(Outcome::Aborted {
            why: "a test".into(),
            unfinished: vec!["follow on db3".into()],
        });
        close(&mut group, first);
        let filler = undone();
        (0..count).for_each(|_| close(&mut group, filler.clone()));
        let cluster = group.cluster();
        assert_eq!(cluster.history.len(), (count + 2).min(ClusterState::HISTORY));
        (
            cluster.election().cloned(),
            classify::succession(cluster, &name(1)),
            rescue::sole_holder(cluster).map(|(_, holder)| holder.clone()),
            stopped::is_not_ours(cluster, &name(3)),
        )
    };
    let young = answers(2);
    assert!(young.0.is_some() && young.2.is_some() && !young.3, "{young:?}");
    assert_eq!(answers(200), young);
}

#[test]
fn attempts_that_supersede_each_other_stay_together() {
    let mut group = cluster_of(4, GroupState::FORMAT);
    let mut lost = promotion(1, 3, |_| {});
    lost.outcome = Some(Outcome::Superseded { by: Epoch(2) });
    close(&mut group, lost);
    close(&mut group, promotion(3, 2, |_| {}));
    close(&mut group, undone());
    close(&mut group, promotion(2, 3, |_| {}));
    close(&mut group, promotion(3, 2, |_| {}));
    switch(&mut group, 100);
    let archived = group.cluster().archive.iter().flatten().map(|it| it.epoch().0);
    assert_eq!(Vec::from_iter(archived), [1, 2, 5]);
}
