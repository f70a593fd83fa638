//! The decisions of routine jobs.

use super::{facts_of, seen};
use crate::{
    decide::rules::{repair::routine, status::problem},
    fixture::*,
    model::{Millis, Problem, routine::Kind},
    state::{Amendment, Command, Reply},
};

#[test]
fn old_cluster_file_keeps_the_changes_of_commands_and_a_newer_one_overrides_them() {
    let mut group = Group::adopted();
    let cluster = group.cluster_mut();
    let mut amend = |server, former: Option<&str>| {
        let amendment = Amendment { after: 1, former_account: former.map(Into::into) };
        cluster.members.get_mut(&name(server)).unwrap().amendment = Some(amendment);
    };
    amend(2, Some("shared"));
    amend(3, None);
    let mut file = definition(2);
    file.servers[1].replication_account = "shared".into();

    let merged = routine::merge(group.cluster(), file.clone(), 0).unwrap();
    assert_eq!(merged.definition.servers, group.cluster().definition.servers);
    assert_eq!((merged.kept.len(), merged.settled), (2, vec![]));
    let merged = routine::merge(group.cluster(), file.clone(), 2).unwrap();
    assert_eq!((merged.definition, merged.settled), (file, vec![name(2), name(3)]));
}

#[test]
fn drain_ends_protection_unless_a_candidate_and_its_acker_remain() {
    let warning = |group: &Group, looks: Vec<_>| {
        routine::drain_ends_protection(&view(group, looks), &"app1".into(), &name(3))
    };
    assert!(warning(&Group::adopted(), healthy()).is_some());
    let four = Group::with(definition(4));
    assert!(warning(&four, healthy()).is_some(), "db4 does not answer");
    assert_eq!(
        warning(&four, [healthy(), vec![look(4, replica_facts(4, 1, run(1, 9)))]].concat()),
        None
    );
}

#[test]
fn lost_replica_stays_while_another_replica_logs_in_with_its_account() {
    let group = Group::adopted();
    let plan = |user: u64| {
        let mut view = view(&group, healthy().into_iter().take(2).chain([no_look(3)]));
        let account = group.cluster().account_of(&name(user)).unwrap().clone();
        link(facts_of(&mut view, 2)).account = account;
        let kind = Kind::Remove { server: name(3), anyway: true };
        routine::plan(&view, &"app1".into(), (&kind, ann()), &Default::default()).map(drop)
    };
    assert_eq!(plan(2), Ok(()));
    assert!(plan(3).unwrap_err().concat().contains("is shared, so it cannot be locked"));
}

#[test]
fn lost_replica_can_be_removed_once_its_guard_is_silent() {
    let mut group = Group::adopted();
    group.cluster_mut().members.get_mut(&name(3)).unwrap().guard = Some(guard(false));
    let plan = |silence| {
        let mut view = view(&group, healthy().into_iter().take(2).chain([no_look(3)]));
        link(facts_of(&mut view, 2)).account =
            group.cluster().account_of(&name(2)).unwrap().clone();
        seen(&mut view).progress_at = NOW.minus(Millis(silence));
        let kind = Kind::Remove { server: name(3), anyway: true };
        routine::plan(&view, &"app1".into(), (&kind, ann()), &Default::default()).map(drop)
    };
    assert!(plan(5_000).unwrap_err().concat().contains("the guard of db3 is running"));
    assert_eq!(plan(30_000), Ok(()));
}

#[test]
fn server_that_would_boot_writable_gets_read_only_before_its_clone() {
    use crate::model::{Boot, Discard, GtidSet, StepKind, routine::Item};
    let hardens = |boot| {
        let mut view = view(&Group::adopted(), healthy());
        let facts = facts_of(&mut view, 3);
        (facts.boot, facts.executed, facts.replica) = (boot, GtidSet::empty(), None);
        let kind =
            Kind::Rebuild { server: name(3), discard: Discard::All, extra: GtidSet::empty() };
        let planned = routine::plan(&view, &"app1".into(), (&kind, ann()), &Default::default());
        let todo = planned.unwrap().todo;
        todo.iter().any(|it| matches!(it.item, Item::Step(_, StepKind::Harden { .. })))
    };
    assert_eq!([Boot::Open, Boot::Unknown, Boot::ReadOnly].map(hardens), [true, true, false]);
}

#[test]
fn refusal_to_remove_the_only_replica_names_the_commands_that_replace_it() {
    let group = Group::with(definition(2));
    let view = view(&group, healthy().into_iter().take(2));
    for anyway in [false, true] {
        let kind = Kind::Remove { server: name(2), anyway };
        let planned = routine::plan(&view, &"app1".into(), (&kind, ann()), &Default::default());
        let text = planned.unwrap_err().join("; ");
        assert!(
            text.contains("`conclave server add`")
                && text.contains("`conclave host replace 10.0.0.2`")
                && !text.contains("--anyway"),
            "{text}"
        );
    }
}

#[test]
fn pause_and_drain_end_at_their_own_times_and_a_new_pause_has_no_end() {
    let mut group = Group::adopted();
    let cluster = || "app1".into();
    let expire = |server, at_wall_ms| Command::Expire { cluster: cluster(), server, at_wall_ms };
    let pause = || Command::Pause { cluster: cluster(), actor: ann(), reason: String::new() };
    assert_ne!(group.apply(expire(None, 10)), Reply::Ok, "there is no pause");
    let drain = Command::LeaveOut { cluster: cluster(), server: name(3), by: Some(ann()) };
    for command in [pause(), drain, expire(None, 10), expire(Some(name(3)), 20)] {
        assert_eq!(group.apply(command), Reply::Ok);
    }
    let at = |group: &mut Group, wall_ms| {
        group.apply(Command::EndExpired { cluster: cluster(), wall_ms });
        (group.cluster().pause.is_some(), group.cluster().members[&name(3)].left_out.is_some())
    };
    assert_eq!(
        [9, 10, 20].map(|ms| at(&mut group, ms)),
        [(true, true), (false, true), (false, false)]
    );
    for command in [pause(), expire(None, 30), pause()] {
        group.apply(command);
    }
    assert_eq!(at(&mut group, 40), (true, false));
}

#[test]
fn gtids_stay_off_while_a_replica_is_delayed_or_missing() {
    let mut view = view(&Group::adopted(), healthy());
    let against = |view: &_| routine::against_gtids(view, &"app1".into());
    assert_eq!(against(&view), Vec::<String>::new());
    link(facts_of(&mut view, 2)).delay_seconds = 3600;
    seen(&mut view).observations.insert(name(3), no_look(3));
    assert_eq!(against(&view)[..2], ["db3 does not answer", "db2 is a delayed replica"]);
}

#[test]
fn probe_from_before_a_promotion_raises_no_alarm_and_a_later_one_does() {
    let mut view = view(&Group::repointing(), bereft());
    let is_alarm = |view: &_| {
        problem::list(view, &"app1".into())
            .iter()
            .any(|it| matches!(it, Problem::ReplicaBroken { .. } | Problem::PrimaryReadOnly { .. }))
    };
    view.group = {
        let mut group = Group::repointing();
        let outcome = crate::model::Outcome::Promoted { left_behind: Default::default() };
        group.apply(Command::CloseAttempt {
            cluster: "app1".into(),
            epoch: group.cluster().epoch,
            outcome,
            at_us: None,
        });
        group.state.into()
    };
    assert!(!is_alarm(&view));
    seen(&mut view).progress_at = NOW.minus(Millis(200));
    assert!(is_alarm(&view));
}
