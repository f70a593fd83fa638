//! The requests that the policy `heal` makes.

use std::collections::BTreeSet;

use super::{facts_of, repairs, seen};
use crate::{
    decide::{
        Move, View,
        case::Case,
        rules::{
            repair::{rejoin, rewind, tasks},
            server::next::{Awaited, Next},
            status::remedy,
        },
        view::Contact,
    },
    fixture::*,
    model::{
        Assumption, Discard, Doubt, Epoch, Findings, Micros, OrderlyStop, Outcome, Saved, Stage,
        StepEvidence, StepKind, StepOutcome, Supervision, advice::Goal,
    },
    state::{Command, Standing},
};

/// db2 has replaced db1, which is down.
fn replaced() -> Group {
    let mut group = Group::repointing();
    let outcome = Outcome::Promoted { left_behind: BTreeSet::new() };
    group.apply(Command::CloseAttempt {
        cluster: "app1".into(),
        epoch: Epoch(1),
        outcome,
        at_us: None,
    });
    let definition = &mut group.cluster_mut().definition;
    definition.policy.heal = true;
    definition.servers.iter_mut().for_each(|server| server.service = Some("mysql".into()));
    group
}

fn view_of(group: &Group) -> View {
    let db3 = replica_facts(3, 2, run(1, 9));
    view(group, [no_look(1), look(2, primary_facts(2, run(1, 9))), look(3, db3)])
}

fn request(view: &View) -> Option<Discard> {
    repairs(view).into_iter().find_map(|each| {
        let Move::Propose { command } = each else { return None };
        let Command::Rejoin { rejoin, .. } = *command else { return None };
        Some(rejoin.discard)
    })
}

#[test]
fn inherited_record_starts_no_server_and_copies_none() {
    let restored = |mut group: Group| {
        group.apply(Command::Upgrade { format: crate::state::GroupState::FORMAT });
        let (cluster, epoch) = (|| "app1".into(), Epoch::first_of(1));
        group.apply(Command::Cede {
            cluster: cluster(),
            epoch: Epoch(1),
            to: "connection 7".into(),
        });
        group.apply(Command::TakeOver { cluster: cluster(), epoch });
        let uuids = (1..=3).map(|it| (name(it), uuid(it))).collect();
        group.apply(Command::Adopt {
            cluster: cluster(),
            primary: name(2),
            executed: run(1, 9),
            uuids,
        });
        group
    };
    assert_eq!(request(&view_of(&restored(replaced()))), None);

    let mut group = replaced();
    group.cluster_mut().members.get_mut(&name(3)).unwrap().has_crashed_unflushed = true;
    let mut group = restored(group);
    group.cluster_mut().members.get_mut(&name(1)).unwrap().standing = Standing::Member;
    let wants_copy = |group: &Group| {
        let mut view = view_of(group);
        seen(&mut view).observations.insert(name(1), look(1, replica_facts(1, 2, run(1, 9))));
        let case = Case::of(&view, &"app1".into()).unwrap();
        crate::decide::rules::repair::heal::is_in_doubt(
            case,
            &name(3),
            &case.cluster.members[&name(3)],
        )
    };
    assert!(!wants_copy(&group));
    assert!(crate::decide::rules::server::doubt::awaits_pass(group.cluster()));
    group.cluster_mut().members.get_mut(&name(3)).unwrap().way_back.has_inherited_doubt = false;
    assert!(wants_copy(&group));
}

#[test]
fn replaced_primary_is_started_unless_that_is_unsafe_or_unwanted() {
    assert_eq!(request(&view_of(&replaced())), Some(Discard::Nothing));
    let in_state: [fn(&mut Group); 4] = [
        |group| group.cluster_mut().definition.policy.heal = false,
        |group| group.cluster_mut().definition.servers[0].service = None,
        |group| group.cluster_mut().members.get_mut(&name(1)).unwrap().left_out = Some(ann()),
        |group| group.cluster_mut().history.clear(),
    ];
    for (number, change) in in_state.into_iter().enumerate() {
        let mut group = replaced();
        change(&mut group);
        assert_eq!(request(&view_of(&group)), None, "change {number} of the state");
    }
    let in_view: [fn(&mut View); 2] = [
        |view| seen(view).start_open = names(&[1]),
        |view| drop(seen(view).logins.insert(name(1), Err("no route".into()))),
    ];
    for (number, change) in in_view.into_iter().enumerate() {
        let mut view = view_of(&replaced());
        change(&mut view);
        assert_eq!(request(&view), None, "change {number} of the view");
    }
    let mut view = view_of(&replaced());
    seen(&mut view).doubt = Some(Micros(1));
    assert_eq!(request(&view), Some(Discard::Nothing), "the next failover may need that server");
}

#[test]
fn operators_stop_of_the_unit_ends_the_interval_and_only_a_restart_starts_the_server() {
    let after_with = |line: &str, heals, skipped: &[u64]| {
        let mut group = replaced();
        group.cluster_mut().members.get_mut(&name(1)).unwrap().traits.boot =
            crate::model::Boot::ReadOnly;
        group.cluster_mut().definition.policy.heal = heals;
        for attempt in &mut group.cluster_mut().history {
            attempt.opening.cause = crate::model::Cause::Manual;
            let fence = attempt.steps.iter_mut().find(|it| it.goal.code() == "fence").unwrap();
            fence.runs[0].outcome = None;
            fence.runs.push(fence.runs[0].clone());
            fence.runs[1].outcome =
                Some(StepOutcome::Done { evidence: StepEvidence::Host { text: line.into() } });
        }
        let mut view = view_of(&group);
        seen(&mut view).skipped_starts = names(skipped);
        (
            super::short(&repairs(&view)).iter().any(|it| it.contains("end_interval")),
            request(&view).is_some(),
        )
    };
    let is_started = |heals, skipped| after_with(OrderlyStop::Stop.token(), heals, skipped).1;
    assert_eq!(
        [is_started(true, &[]), is_started(true, &[1]), is_started(false, &[1])],
        [false, true, false]
    );
    let after = |line| after_with(line, false, &[]);
    assert_eq!(after("no process"), (false, false));
    assert_eq!(after(OrderlyStop::Stop.token()), (true, false));
    assert_eq!(after(OrderlyStop::Restart.token()), (true, true));
}

#[test]
fn quarantined_server_is_rebuilt_only_if_all_is_saved_and_proved_never_acknowledged() {
    let errant = run(1, 10).minus(&run(1, 9));
    let asked = |doubts: Vec<Doubt>, is_saved: bool| {
        let mut group = replaced();
        group.cluster_mut().members.get_mut(&name(1)).unwrap().standing = Standing::Quarantined {
            errant: errant.clone(),
            findings: Some(Findings { doubts, ..Findings::default() }),
            saved: is_saved.then(|| Saved { path: "/srv".into(), sha256: "ab".repeat(32) }),
        };
        let mut view = view_of(&group);
        seen(&mut view).observations.insert(name(1), look(1, replica_facts(1, 2, run(1, 10))));
        facts_of(&mut view, 1).replica = None;
        request(&view)
    };
    let doubt = Doubt { set: errant.clone(), why: "a shutdown".into() };
    let found = [asked(vec![], true), asked(vec![], false), asked(vec![doubt], true)];
    assert_eq!(found, [Some(Discard::Proved), None, None]);
}

#[test]
fn policy_ends_the_interval_once_the_old_primary_replicates_again() {
    let ends = |is_set, is_back| {
        let mut group = replaced();
        group.cluster_mut().definition.policy.end_interval_when_healed = is_set;
        group.cluster_mut().members.get_mut(&name(1)).unwrap().standing = Standing::Member;
        let mut view = view_of(&group);
        if is_back {
            seen(&mut view).observe(look(1, replica_facts(1, 2, run(1, 9))), NOW);
        }
        super::short(&repairs(&view)).iter().any(|it| it.contains("end_interval"))
    };
    assert_eq!([ends(true, true), ends(true, false), ends(false, true)], [true, false, false]);
}

#[test]
fn former_primary_behind_purged_binlogs_keeps_the_rows_that_its_successor_may_lack() {
    let refusals = |may_lack_rows, discard| {
        let mut group = replaced();
        let attempt = group.cluster_mut().history.iter_mut().next().unwrap();
        let Stage::Repoint { entry } = &mut attempt.stage else { panic!("{:?}", attempt.stage) };
        entry.election.may_lack_rows = may_lack_rows;
        let mut view = view_of(&group);
        let while_down = rejoin::plan(&view, &"app1".into(), &name(1), discard);
        seen(&mut view).observations.insert(name(1), look(1, replica_facts(1, 2, run(1, 9))));
        facts_of(&mut view, 1).replica = None;
        let primary = facts_of(&mut view, 2);
        (primary.executed, primary.purged) = (run(1, 9).union(&run(2, 5)), run(2, 3));
        let plan = rejoin::plan(&view, &"app1".into(), &name(1), discard);
        assert!(plan.rebuilds(), "{plan:?}");
        assert_eq!(plan.refusals, while_down.refusals);
        plan.refusals.concat()
    };
    assert!(refusals(true, Discard::Proved).contains("may hold their only copy"));
    assert_eq!([refusals(true, Discard::All), refusals(false, Discard::Proved)], [""; 2]);
}

#[test]
fn status_names_the_start_as_the_present_work_only_after_an_answer_of_the_host() {
    use crate::model::{
        Problem,
        advice::{Action, Goal},
    };
    let actions = |view: &View| {
        let advice = remedy::of_problem(view, &"app1".into(), &Problem::Former { server: name(1) });
        Vec::from_iter(advice.actions().cloned())
    };
    let mut view = view_of(&replaced());
    assert_eq!(actions(&view), [Action::Wait(Goal::Start)]);
    seen(&mut view).lives.clear();
    assert_eq!(actions(&view), [Action::Wait(Goal::Check)]);
    seen(&mut view).silent_hosts.insert(name(1), NOW.minus(Micros(2_000_000)));
    assert_eq!(actions(&view), [Action::BringHostBack, Action::Wait(Goal::Check)]);
}

#[test]
fn start_waits_after_a_failed_removal_of_the_vip() {
    use crate::{
        model::{Actor, GtidSet, Rejoin, StepKind},
        state::Planned,
    };
    let mut group = replaced();
    let (actor, discard, extra) = (Actor::Group, Discard::Nothing, GtidSet::empty());
    group.cluster_mut().members.get_mut(&name(1)).unwrap().rejoin =
        Some(Rejoin { actor, discard, extra, is_started: false });
    let planned = Planned { target: name(1), goal: StepKind::DropVips { vips: vec![vip()] } };
    group.apply(Command::PlanRepair { cluster: "app1".into(), epoch: Epoch(1), planned });
    let step = group.cluster().repairs[&name(1)].id;
    group.begin(step);
    group.end(step, failed());
    let is_planned = |ago: u64| {
        let mut view = view_of(&group);
        seen(&mut view).ended.insert(step, NOW.minus(Micros(ago)));
        super::short(&repairs(&view))
            .contains(&format!("plan {} db1", StepKind::StartServer.code()))
    };
    assert_eq!([100_000, 3_000_000].map(is_planned), [false, true]);
}

#[test]
fn failed_probe_of_a_new_primary_is_no_reason_to_advise_a_failover() {
    use crate::model::{
        Hearing, Refusal,
        advice::{Action, Goal},
    };
    let (mut group, cluster) = (replaced(), "app1".into());
    group.cluster_mut().definition.policy.end_interval_when_healed = true;
    let mut view = view_of(&group);
    seen(&mut view).observe(no_look(2), NOW);
    let interval = Refusal::LastFailoverInterval { left_s: 60, minutes: 480 };
    let advice = remedy::of_forecast(&view, &cluster, &interval);
    assert_eq!(Vec::from_iter(advice.actions().cloned()), [Action::Wait(Goal::EndInterval)]);

    seen(&mut view).hearing.insert(name(3), Hearing::Hears { age: Micros(1) });
    let too_few = Refusal::TooFewAckers { candidate: name(3), left: 0, acks: 1 };
    assert!(!remedy::of_refusal(&view, &cluster, &too_few).has_command());
}

/// db1 has answered again for a moment, and one of its commits waits. Its last SSH login failed during the partition.
fn back_from_partition(heals: bool) -> View {
    let mut group = replaced();
    let policy = &mut group.cluster_mut().definition.policy;
    (policy.heal, policy.assume) = (heals, [Assumption::TransactionalTables].into());
    let member = group.cluster_mut().members.get_mut(&name(1)).unwrap();
    member.way_back.delays_start = true;
    member.traits.supervision = Some(Supervision::Unit {
        name: "mysql.service".into(),
        kill_signal: "9".into(),
        has_stop_command: false,
        restarts: true,
        lacks_control: false,
        has_old_systemd: false,
    });
    let mut facts = primary_facts(1, run(1, 9));
    let semi_sync = facts.semi_sync.as_mut().unwrap();
    (semi_sync.source_enabled, semi_sync.waiting) = (true, 1);
    let mut view = view_of(&group);
    let contact = Contact { since: NOW.minus(Micros(500_000)), took: Micros(0) };
    seen(&mut view).observations.insert(name(1), look(1, facts));
    seen(&mut view).contacts.insert(name(1), contact);
    seen(&mut view).logins.insert(name(1), Err("no answer in time".into()));
    view
}

fn next_of_db1(view: &View) -> Next {
    tasks::of_server(Case::of(view, &"app1".into()).unwrap(), &name(1))
}

#[test]
fn login_that_failed_during_a_partition_does_not_cost_the_rewind() {
    let waits = Next::Wait(Awaited::Probe, Goal::Close);
    let mut view = back_from_partition(true);
    assert_eq!(next_of_db1(&view), waits);
    seen(&mut view).relogins.insert(name(1), NOW.minus(Micros(600_000)));
    assert_eq!(next_of_db1(&view), waits, "that login began before the server's return");
    seen(&mut view).logins.insert(name(1), Ok(()));
    assert!(matches!(next_of_db1(&view), Next::Run(StepKind::Fence { .. })));

    let mut closed = back_from_partition(true);
    facts_of(&mut closed, 1).offline = true;
    assert!(matches!(next_of_db1(&closed), Next::Run(StepKind::Fence { .. })));
}

#[test]
fn demotion_waits_for_a_login_only_briefly_and_only_while_commits_wait() {
    let demotion = Next::Run(StepKind::MakeReadOnly);
    let changes: [fn(&mut View); 4] = [
        |view| _ = seen(view).relogins.insert(name(1), NOW.minus(Micros(400_000))),
        |view| seen(view).contacts.get_mut(&name(1)).unwrap().since = NOW.minus(rewind::LOGIN_WAIT),
        |view| facts_of(view, 1).semi_sync.as_mut().unwrap().waiting = 0,
        |view| facts_of(view, 1).semi_sync.as_mut().unwrap().source_enabled = false,
    ];
    for (number, change) in changes.into_iter().enumerate() {
        let mut view = back_from_partition(true);
        change(&mut view);
        assert_eq!(next_of_db1(&view), demotion, "change {number}");
    }
    assert_eq!(next_of_db1(&back_from_partition(false)), demotion);
}
