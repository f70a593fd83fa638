//! Status says "protected" and forecasts a way back only for the things that the managers have tried.

use std::{collections::BTreeSet, fs, path::Path};

use super::seen;
use crate::{
    decide::{
        OperatorRequest, View,
        case::Case,
        rules::{
            self,
            failover::request,
            repair::rewind::{self, Hurdle, Way},
            server::{
                check::{self, Remedy, TABLE},
                harden,
            },
            status::{
                forecast,
                headline::Assessment,
                note,
                protection::{Level, Reason, Signs},
            },
        },
        view::Contact,
    },
    fixture::*,
    model::*,
    state::GroupState,
};

fn unit(lacks_control: bool, has_old_systemd: bool) -> Option<Supervision> {
    Some(Supervision::Unit {
        name: "mysql.service".into(),
        kill_signal: "9".into(),
        has_stop_command: false,
        restarts: true,
        lacks_control,
        has_old_systemd,
    })
}

fn group() -> Group {
    let mut group = Group::adopted();
    group.state.format = GroupState::FORMAT;
    let definition = &mut group.cluster_mut().definition;
    definition.policy.heal = true;
    definition.policy.assume = [
        Assumption::ReadOnlyBoot,
        Assumption::SkipReplicaStart,
        Assumption::TransactionalTables,
        Assumption::UnprivilegedApplications,
    ]
    .into();
    definition.servers.iter_mut().for_each(|it| it.service = Some("mysql".into()));
    group
}

/// Every audit and every route has worked.
fn audited(group: &Group) -> View {
    let mut view = view(group, healthy());
    seen(&mut view).tally = Some(tally(group.cluster().epoch, [Answer::Up; 3]));
    for server in (1..=3).map(name) {
        let host = HostReport {
            traits: Traits { supervision: unit(false, false), ..Traits::default() },
            routes: (1..=3).map(|it| (name(it), RouteTrial::Works)).collect(),
            data_bytes: Some(100),
            free_bytes: Some(200),
            ..HostReport::default()
        };
        let variables = [("version_compile_machine", "x86_64"), ("clone_buffer_size", "1")];
        let variables = variables.map(|(name, value)| (name.into(), value.into())).into();
        let audit = seen(&mut view).audits.entry(server.clone()).or_default();
        audit.record(NOW, []);
        audit.setup = Some((NOW, Setup { variables, ..Setup::default() }));
        (audit.host, audit.host_at, audit.rehearsed_at) = (Some(host), NOW, NOW);
        audit.data = Some((NOW, DataReport::default()));
        seen(&mut view).contacts.insert(server, Contact { since: NOW, took: Micros(0) });
    }
    view
}

fn audit(view: &mut View, server: u64) -> &mut Audit {
    seen(view).audits.get_mut(&name(server)).unwrap()
}

fn host(view: &mut View, server: u64) -> &mut HostReport {
    audit(view, server).host.as_mut().unwrap()
}

fn setup(view: &mut View, server: u64) -> &mut Setup {
    &mut audit(view, server).setup.as_mut().unwrap().1
}

fn level(view: &View) -> Level {
    let name = &"app1".into();
    let found = Assessment { problems: &[], forecasts: &forecast::list(view, name), refusals: &[] };
    Reason::of(&Signs::of(view, name, found, &check::findings(Case::of(view, name).unwrap())))
        .row()
        .0
}

fn way_back(view: &View) -> Way {
    rewind::forecast(view, &"app1".into()).unwrap()
}

#[test]
fn trial_that_has_not_run_or_was_skipped_lowers_the_level_until_an_operator_accepts_that() {
    let mut group = group();
    let mut view = audited(&group);
    assert_eq!(level(&view), Level::Full, "{:#?}", forecast::list(&view, &"app1".into()));
    audit(&mut view, 2).rehearsed_at = Mono::default();
    assert_eq!(level(&view), Level::Checking);

    let mut view = audited(&group);
    host(&mut view, 3).routes.remove(&name(2));
    assert_eq!(level(&view), Level::Checking);
    let skip = |view: &mut View| {
        host(view, 3).routes.insert(name(2), RouteTrial::Unproved(Unproved::Options));
    };
    skip(&mut view);
    assert_eq!(level(&view), Level::Partial);
    assert!(
        note::list(&view, &"app1".into())[0].remedy().to_string().contains("\"proved_routes\"")
    );

    group.cluster_mut().definition.policy.assume.insert(Assumption::ProvedRoutes);
    let mut view = audited(&group);
    skip(&mut view);
    assert_eq!(level(&view), Level::Full);
}

#[test]
fn candidate_that_cannot_get_the_writer_vip_is_passed_over_and_refuses_a_switchover() {
    let mut view = audited(&group());
    let lacks = |interface: &str| vec![HostFault::NoInterface { interface: interface.into() }];
    let is_refused = |view: &View| {
        let refusals = request::refusals(
            view,
            &"app1".into(),
            Some(&OperatorRequest::switchover(ann(), Some(name(2)))),
        );
        refusals.iter().any(|it| matches!(it, Refusal::NotReady { .. }))
    };
    host(&mut view, 2).faults = lacks("of-a-reader");
    assert!(!is_refused(&view));
    host(&mut view, 2).faults = lacks("eth0");
    assert!(is_refused(&view));
    assert_eq!(forecast::list(&view, &"app1".into())[0].to, Some(name(3)));
    host(&mut view, 3).faults = vec![HostFault::NoProgram { program: "arping".into() }];
    assert_eq!(level(&view), Level::Missing);
}

#[test]
fn unit_without_control_gets_no_drop_in_and_a_plain_unit_is_printed() {
    let mut view = audited(&group());
    assert_eq!(way_back(&view), Way::Rewind);
    host(&mut view, 1).traits.supervision = unit(true, false);
    let words = vec!["/opt/mysql/bin/mysqld".into(), "--datadir=/data".into()];
    host(&mut view, 1).launch = Some(Launch { user: "db".into(), words });
    assert_eq!(level(&view), Level::AtRisk);
    assert!(matches!(way_back(&view), Way::Copy(Hurdle::NoControl, _)));
    let needs = harden::list(&view, &"app1".into()).remove(0).needs;
    let [rules::server::check::Need { remedy: Remedy::Hand { text }, .. }] = &needs[..] else {
        panic!("{needs:?}")
    };
    assert!(text.contains("User=db\nExecStart=/opt/mysql/bin/mysqld --datadir=/data\n"), "{text}");
}

/// db3 has crashed as a MariaDB primary, and its tail is saved. db1 runs, and has the transactions that the failover has kept.
fn crashed_mariadb() -> (Group, StepKind) {
    use crate::model::rewind::{Rewind, RewindTask, Succession, Tail};
    let mut group = group();
    let tail = Tail { gtids: "0-3:8-9".parse().unwrap(), file: "/b.1".into(), at: 4, len: 90 };
    let saved = Saved::of(&format!("{} {} /extra", Saved::WORD, "00".repeat(32))).unwrap();
    let member = group.cluster_mut().members.get_mut(&name(3)).unwrap();
    member.uuid = Some(gtid::server_identity(3));
    member.standing = crate::state::Standing::Former { vips_dropped: true };
    (member.traits.supervision, member.traits.takes_server_id) = (unit(false, false), Some(true));
    member.way_back.delays_start = true;
    member.way_back.rewind = Some(Rewind::Prepared { tail: tail.clone(), saved: saved.clone() });
    member.way_back.succession = Some(Box::new(Succession {
        epoch: Epoch(0),
        wall_ms: 0,
        received: run(1, 1),
        acks: 1,
        level: BTreeSet::new(),
        up_to: None,
        tables: None,
    }));
    (group, StepKind::Rewind { task: RewindTask::Cut { tail, saved } })
}

#[test]
fn mariadb_is_truncated_only_with_a_new_server_id_and_while_a_running_server_has_the_kept_writes() {
    let next = |group: &Group, primary: Observation| {
        let view = view(group, [primary, no_look(2), no_look(3)]);
        rules::repair::rewind::next(Case::of(&view, &"app1".into()).unwrap(), &name(3))
    };
    let running = || healthy().remove(0);
    let (group, cut) = crashed_mariadb();
    assert_eq!(next(&group, running()), Some(cut));
    assert_eq!(next(&group, no_look(1)), None);
    let faults: [fn(&mut crate::state::Member); 2] =
        [|it| it.traits.takes_server_id = Some(false), |it| it.has_crashed_unflushed = true];
    for fault in faults {
        let (mut group, _) = crashed_mariadb();
        fault(group.cluster_mut().members.get_mut(&name(3)).unwrap());
        assert_eq!(next(&group, running()), None);
    }
}

#[test]
fn healing_starts_no_mariadb_with_its_tail_while_every_other_server_is_silent() {
    use rules::server::next::{Awaited, Next};
    let next = |actor: Actor| {
        let (mut group, _) = crashed_mariadb();
        let (discard, extra) = (Discard::Nothing, GtidSet::default());
        group.cluster_mut().members.get_mut(&name(3)).unwrap().rejoin =
            Some(Rejoin { actor, discard, extra, is_started: false });
        let view = view(&group, [no_look(1), no_look(2), no_look(3)]);
        rules::repair::tasks::of_server(Case::of(&view, &"app1".into()).unwrap(), &name(3))
    };
    assert_eq!(
        next(Actor::Group),
        Next::Wait(Awaited::OtherServer, crate::model::advice::Goal::Start)
    );
    assert_eq!(next(Actor::Operator { name: "ann".into() }), Next::Run(StepKind::StartServer));
}

#[test]
fn recovery_of_mariadb_is_awaited_after_an_attempt_has_cancelled_its_step() {
    let (mut group, goal) = crashed_mariadb();
    let planned = crate::state::Planned { target: name(3), goal: goal.clone() };
    let epoch = group.cluster().epoch;
    group.apply(crate::state::Command::PlanRepair { cluster: "app1".into(), epoch, planned });
    group.begin(group.cluster().repairs[&name(3)].id);
    group.cluster_mut().repairs.clear();
    let view = view(&group, [healthy().remove(0), no_look(2), no_look(3)]);
    assert_eq!(
        rules::repair::rewind::next(Case::of(&view, &"app1".into()).unwrap(), &name(3)),
        Some(goal)
    );
}

#[test]
fn rewind_that_fails_on_a_host_that_answers_is_a_problem_with_its_reason() {
    let (mut group, goal) = crashed_mariadb();
    let failure = StepRun {
        term: Term(1),
        begun: 1,
        outcome: Some(failed_at(Obstacle::Host)),
        took_us: Micros(1),
        ended_at_us: None,
    };
    let task = StepRecord {
        id: StepId { epoch: Epoch(1), seq: 1 },
        target: name(3),
        goal,
        runs: vec![failure; 3],
    };
    group.cluster_mut().repairs.insert(name(3), task);
    group.cluster_mut().members.get_mut(&name(3)).unwrap().rejoin = Some(Rejoin {
        actor: Actor::Group,
        discard: Discard::Nothing,
        extra: GtidSet::default(),
        is_started: false,
    });
    let mut view = view(&group, [healthy().remove(0), healthy().remove(1), no_look(3)]);
    let is_named = |view: &View| {
        let problems = rules::status::problem::list(view, &"app1".into());
        problems.iter().any(|it| matches!(it, Problem::Unhealed { why, .. } if why == "a test"))
    };
    seen(&mut view).logins.insert(name(3), Ok(()));
    assert!(is_named(&view));
    seen(&mut view).logins.insert(name(3), Err("no route".into()));
    assert!(!is_named(&view));
}

#[test]
fn rows_of_mariadb_stay_in_doubt_unless_its_truncating_recovery_succeeds() {
    use crate::model::rewind::{Miss, Rewind, RewindTask};
    let is_doubted_after = |result: fn(&StepKind) -> Option<Rewind>| {
        let (mut group, goal) = crashed_mariadb();
        let (epoch, rewind) = (group.cluster().epoch, result(&goal));
        let planned = crate::state::Planned { target: name(3), goal };
        group.apply(crate::state::Command::PlanRepair { cluster: "app1".into(), epoch, planned });
        let step = group.cluster().repairs[&name(3)].id;
        group.begin(step);
        if let Some(rewind) = rewind {
            group.end(step, StepOutcome::Done { evidence: StepEvidence::Rewind { rewind } });
        }
        group.cluster().members[&name(3)].has_crashed_unflushed
    };
    assert!(is_doubted_after(|_| None));
    assert!(is_doubted_after(|_| Some(Rewind::Missed { why: Miss::Failed("killed".into()) })));
    assert!(!is_doubted_after(|_| Some(Rewind::Missed { why: Miss::Started })));
    assert!(!is_doubted_after(|goal| match goal.clone() {
        StepKind::Rewind { task: RewindTask::Cut { tail, saved } } =>
            Some(Rewind::Cut { tail, saved }),
        other => panic!("{other:?}"),
    }));
}

#[test]
fn copy_is_forecast_only_if_one_donor_meets_the_conditions_of_the_clone() {
    type Spoil = fn(&mut View, u64);
    let faults: [(Spoil, &str); 6] = [
        (
            |view, it| {
                drop(
                    setup(view, it)
                        .variables
                        .insert("version_compile_machine".into(), "aarch64".into()),
                )
            },
            "aarch64",
        ),
        (
            |view, it| {
                drop(
                    setup(view, it).variables.insert("max_allowed_packet".into(), "1048576".into()),
                )
            },
            "2 MB",
        ),
        (|view, it| drop(setup(view, it).variables.remove("clone_buffer_size")), "clone plugin"),
        (
            |view, it| setup(view, it).lacking_for_copy = ["BACKUP_ADMIN".into()].into(),
            "BACKUP_ADMIN",
        ),
        (|view, it| host(view, it).data_bytes = Some(301), "has room for"),
        (|view, it| host(view, it).data_bytes = Some(101), "--discard-all"),
    ];
    for (spoil, words) in faults {
        let mut view = audited(&group());
        host(&mut view, 1).traits.supervision = unit(false, true);
        spoil(&mut view, 2);
        assert_eq!(way_back(&view), Way::Copy(Hurdle::OldSystemd, Some(100)), "{words}");
        spoil(&mut view, 3);
        assert!(matches!(way_back(&view), Way::Person(why) if why.contains(words)), "{words}");
    }
}

#[test]
fn donor_with_another_page_size_is_passed_over() {
    let mut view = audited(&group());
    let donor = |view: &View| {
        rules::repair::rejoin::donor(Case::of(view, &"app1".into()).unwrap(), &name(3))
    };
    assert_eq!(donor(&view), Some(name(2)));
    for (server, size) in [(1, "16384"), (2, "8192"), (3, "16384")] {
        setup(&mut view, server).variables.insert("innodb_page_size".into(), size.into());
    }
    assert_eq!(donor(&view), Some(name(1)));
}

#[test]
fn each_kind_of_step_has_a_row_in_the_table_of_needs_and_each_trial_there_is_a_check() {
    let read =
        |path: &str| fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(path)).unwrap();
    let (source, page) = (read("model/step.rs"), read("../../docs/internals/audits.md"));
    let rows = source.split_once("fn row(&self)").unwrap().1.split_once("Row { code,").unwrap().0;
    let steps: BTreeSet<&str> = rows.split('"').skip(1).step_by(2).collect();
    assert!(steps.contains("take_vip") && steps.contains("hook"), "{steps:?}");
    let table = page.split_once("## Needs and trials").unwrap().1.split("\n## ").next().unwrap();
    let column = |at: usize| -> BTreeSet<&str> {
        let cells = table.lines().filter_map(|it| it.split('|').nth(at));
        cells.flat_map(|it| it.split('`').skip(1).step_by(2)).collect()
    };
    assert_eq!(column(1), steps);
    for trial in column(4) {
        assert!(TABLE.iter().any(|it| it.code == trial), "{trial}");
    }
}
