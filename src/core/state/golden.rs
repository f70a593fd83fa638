//! The stored format: what was written must be read for ever, and only on purpose changes.

use std::path::Path;

use serde::de::DeserializeOwned;

use super::*;
use crate::{fixture::*, model::*};

/// A cluster in each stage of an attempt, and one with everything that is kept afterwards.
fn groups() -> [(&'static str, Group); 6] {
    [
        ("freeze", {
            let mut group = Group::adopted();
            group.open();
            let steps = group.steps("stop_receiver");
            group.begin(steps[0]);
            group.end(steps[0], met(&run(1, 9)));
            group.begin(steps[1]);
            group.end(steps[1], StepOutcome::Unknown { why: "no answer".into() });
            group.begin(steps[1]);
            group
        }),
        ("recover", Group::elected()),
        ("promote", Group::passed()),
        ("repoint", Group::repointing()),
        ("undo", Group::undoing()),
        ("calm", calm()),
    ]
}

fn all_stages() -> GroupState {
    let mut out = GroupState { clock_ms: 1234, ..GroupState::default() };
    for (name, group) in groups() {
        let state = group.state.clusters.into_values().next().expect("one cluster");
        out.clusters.insert(name.into(), state);
    }
    out
}

/// Closed attempts, standings, repair tasks, a pause.
fn calm() -> Group {
    let mut group = Group::repointing();
    let (cluster, epoch) = (ClusterName::from("app1"), Epoch(1));
    let outcome = Outcome::Promoted { left_behind: names(&[3]) };
    group.apply(Command::CloseAttempt { cluster, epoch, outcome, at_us: Some(Micros(40)) });
    let (cluster, errant) = (ClusterName::from("app1"), run(1, 1));
    group.apply(Command::Quarantine { cluster, epoch, server: name(1), errant });
    let cluster = ClusterName::from("app1");
    let goal = StepKind::Follow { source: name(2), acker: true, options: LinkOptions::default() };
    let planned = Planned { target: name(3), goal };
    group.apply(Command::PlanRepair { cluster, epoch, planned });
    let (cluster, reason) = (ClusterName::from("app1"), "disks".into());
    group.apply(Command::Pause { cluster, actor: ann(), reason });
    group
}

/// One of each kind that the first format has.
fn commands() -> BTreeMap<&'static str, Command> {
    let (cluster, epoch, server) = (ClusterName::from("app1"), Epoch(1), name(3));
    let guard = guard(true);
    let rejoin =
        Rejoin { actor: ann(), discard: Discard::All, extra: run(3, 1), is_started: false };
    let others = [
        Command::RemoveCluster { cluster: cluster.clone() },
        Command::TakeOver { cluster: cluster.clone(), epoch },
        Command::Resume { cluster: cluster.clone() },
        Command::Identify { cluster: cluster.clone(), uuids: BTreeMap::from([(name(3), uuid(3))]) },
        Command::Guard {
            cluster: cluster.clone(),
            server: server.clone(),
            guard: Some(guard),
            stopped: Some("a run".into()),
        },
        Command::Lapse { cluster: cluster.clone(), epoch, server: server.clone(), at_us: None },
        Command::Rejoin { cluster: cluster.clone(), epoch, server: server.clone(), rejoin },
        Command::LeaveOut { cluster, server, by: Some(ann()) },
        Command::AdvanceTime { from_ms: 1, by_ms: 2 },
    ];
    let played = groups().into_iter().flat_map(|(_, group)| group.log);
    let mut out = BTreeMap::new();
    for command in played.chain(others) {
        out.entry(command.code()).or_insert(command);
    }
    out
}

/// Entries of a log that an older version has written, or writes beside this one.
#[test]
fn commands_are_written_as_they_were_and_read_back() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("golden/commands_v1.json");
    let commands = commands();
    assert_eq!(commands.len(), 22, "every command of the first format");
    let commands: Vec<Command> = commands.into_values().collect();
    let read: Vec<Command> = compared(&path, &commands);
    assert_eq!(read, commands);
}

/// The same of what came later: each command, and each older one with a value that is new.
#[test]
fn commands_of_later_formats_are_written_as_they_were_and_read_back() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("golden/commands_later.json");
    let (cluster, epoch) = (ClusterName::from("app1"), Epoch(1));
    let step = StepId { epoch, seq: 4 };
    let opening = Box::new(Opening { leaves_read_only: true, ..opening(Epoch(0)) });
    let open = Command::OpenAttempt {
        cluster: cluster.clone(),
        expected: Epoch(0),
        opening,
        steps: Vec::new(),
    };
    let mut named = definition(3);
    named.servers[0].pid_file = Some("/run/mysqld/mysqld.pid".into());
    let mut told_apart = definition(3);
    told_apart.servers[1].admin_account = Some("ann".into());
    let mut copied = definition(3);
    copied.binlog_servers = vec![binlog_server()];
    let mut finer = definition(3);
    (finer.servers[1].may_lag, finer.servers[2].may_be_left_behind) = (true, true);
    finer.policy.candidates_in_order = true;
    let mut as_mha = definition(3);
    (as_mha.policy.filters_may_differ, as_mha.policy.needs_all_replicas) = (true, true);
    let mut election = Box::new(election());
    (election.levels_all, election.link) = (true, Some(LinkOptions::default()));
    let elect = Command::Elect {
        cluster: cluster.clone(),
        epoch,
        election,
        steps: Vec::new(),
        at_us: None,
    };
    let (acks, ackers, recruits) = (1, names(&[3]), names(&[2, 3]));
    let ready = Planned { target: name(2), goal: StepKind::MakeReady { acks, ackers, recruits } };
    let commands = vec![
        Command::DropRepair { cluster: cluster.clone(), step },
        open,
        Command::ApplyDefinition { definition: Box::new(named), actor: ann(), replaces: None },
        Command::PassPointOfNoReturn {
            cluster,
            epoch,
            executed: run(1, 9),
            steps: vec![ready],
            at_us: None,
        },
        Command::ApplyDefinition { definition: Box::new(told_apart), actor: ann(), replaces: None },
        Command::ApplyDefinition { definition: Box::new(copied), actor: ann(), replaces: None },
        Command::ApplyDefinition { definition: Box::new(finer), actor: ann(), replaces: None },
        Command::ApplyDefinition { definition: Box::new(as_mha), actor: ann(), replaces: None },
        elect,
    ];
    let read: Vec<Command> = compared(&path, &commands);
    assert_eq!(read, commands);
}

#[test]
fn commands_of_format_10_are_written_as_they_were_and_read_back() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("golden/commands_format_10.json");
    let mut as_mha = definition(2);
    let policy = &mut as_mha.policy;
    (policy.errant, policy.candidate_lag_bytes) = (crate::model::ErrantPolicy::Refuse, 100_000_000);
    (policy.repair, policy.repoint, policy.keep_source) = (false, false, true);
    (policy.start_appliers, policy.needs_binlog_server, policy.stop_on_conflict) =
        (true, true, true);
    let mut election = Box::new(election());
    election.errant.insert(name(2), run(2, 1));
    let commands = vec![
        Command::ApplyDefinition { definition: Box::new(as_mha), actor: ann(), replaces: None },
        Command::Elect {
            cluster: "app1".into(),
            epoch: Epoch(1),
            election,
            steps: Vec::new(),
            at_us: None,
        },
    ];
    let read: Vec<Command> = compared(&path, &commands);
    assert_eq!(read, commands);
}

#[test]
fn commands_of_formats_12_and_13_are_written_as_they_were_and_read_back() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("golden/commands_formats_12_13.json");
    let define = |change: fn(&mut crate::model::Policy)| {
        let mut definition = Box::new(definition(2));
        change(&mut definition.policy);
        Command::ApplyDefinition { definition, actor: ann(), replaces: None }
    };
    let goal = crate::model::StepKind::Durability { level: crate::model::Durability::Flushed };
    let planned = super::Planned { target: name(2), goal };
    let commands = vec![
        define(|policy| {
            (policy.heal, policy.stay_in_zone) = (true, true);
            policy.layout.sources.insert(name(2), name(1));
            policy.layout.zones.insert(name(1), "east".into());
        }),
        define(|policy| (policy.fast_catch_up, policy.needs_sync_relay_log) = (false, false)),
        Command::PlanRepair { cluster: "app1".into(), epoch: Epoch(1), planned },
    ];
    assert_eq!(compared(&path, &commands), commands);
}

#[test]
fn commands_of_format_19_are_written_as_they_were_and_read_back() {
    use crate::model::{Agent, Vip};
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("golden/commands_format_19.json");
    let agent = |name: &str, secrets| Agent {
        name: name.into(),
        options: [("ip".into(), "192.0.2.1".into())].into(),
        secrets,
        deadline_ms: Agent::DEADLINE,
    };
    let mut definitions = [definition(2), definition(2)];
    definitions[0]
        .policy
        .fence_agents
        .insert(name(1), agent("fence_ipmilan", [("password".into(), "ipmi".into())].into()));
    definitions[1].writer =
        Some(Vip { agent: Some(Box::new(agent("IPaddr2", [].into()))), ..crate::fixture::vip() });
    let define =
        |it| Command::ApplyDefinition { definition: Box::new(it), actor: ann(), replaces: None };
    let commands = definitions.map(define).to_vec();
    assert_eq!(compared(&path, &commands), commands);
}

#[test]
fn commands_of_format_14_are_written_as_they_were_and_read_back() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("golden/commands_format_14.json");
    let mut definition = Box::new(definition(2));
    definition.policy.assume = Assumption::NAMED
        .iter()
        .map(|(_, it)| *it)
        .filter(|it| *it <= Assumption::NoKilledCommits)
        .collect();
    definition.policy.administrators.insert("dba".into());
    let traits = Box::new(Traits {
        boot: Boot::Open,
        skips_replica_start: Some(true),
        tables: Some([("MyISAM".into(), "app.m".into())].into()),
        supervision: Some(Supervision::Unit {
            name: "mysql.service".into(),
            kill_signal: "9".into(),
            has_stop_command: false,
            restarts: true,
            lacks_control: false,
            has_old_systemd: false,
        }),
        privileged: Some(["app".into()].into()),
        harmless: Some(run(2, 1)),
        ..Traits::default()
    });
    let commands = vec![
        Command::ApplyDefinition { definition, actor: ann(), replaces: None },
        Command::LearnTraits { cluster: "app1".into(), server: name(2), traits },
    ];
    assert_eq!(compared(&path, &commands), commands);
}

#[test]
fn commands_of_formats_15_to_17_are_written_as_they_were_and_read_back() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("golden/commands_formats_15_to_17.json");
    let (cluster, epoch) = (|| ClusterName::from("app1"), Epoch(1));
    let define = |change: fn(&mut Policy)| {
        let mut definition = Box::new(definition(2));
        change(&mut definition.policy);
        Command::ApplyDefinition { definition, actor: ann(), replaces: None }
    };
    let plan = |goal| Command::PlanRepair {
        cluster: cluster(),
        epoch,
        planned: Planned { target: name(2), goal },
    };
    let amendment = Some(Amendment { after: 3, former_account: Some("repl".into()) });
    let (heartbeat_ms, ackers) = (Millis(500), names(&[3]));
    let commands = vec![
        Command::Abandon {
            calls: Vec::new(),
            cluster: cluster(),
            epoch,
            why: "by ann".into(),
            at_us: Some(Micros(5)),
        },
        Command::EndInterval { cluster: cluster() },
        Command::AcceptIdentity { cluster: cluster(), server: name(2), uuid: uuid(4) },
        Command::AcceptErrant { cluster: cluster(), epoch, errant: run(2, 1) },
        Command::Tolerate { cluster: cluster(), epoch, server: name(2), errant: run(2, 1) },
        Command::NoteFirstCommit {
            cluster: cluster(),
            epoch,
            state: record::FirstCommit::Waits,
            at_us: Micros(5),
        },
        plan(StepKind::MakeRoom),
        Command::Expire { cluster: cluster(), server: Some(name(2)), at_wall_ms: 7 },
        Command::EndExpired { cluster: cluster(), wall_ms: 7 },
        Command::Amend { cluster: cluster(), server: name(2), amendment },
        Command::AdoptGtids { cluster: cluster(), epoch, executed: run(1, 9) },
        plan(StepKind::Relink {
            account: None,
            heartbeat_ms,
            acks: 1,
            ackers,
            by: ann(),
            renews_password: true,
        }),
        define(|policy| policy.rebuild_hook = Some("restore".into())),
        define(|policy| (policy.wake_clients, policy.proxy_hold_ms) = (false, Millis(250))),
        plan(StepKind::Hold { limit_ms: Millis(1000) }),
    ];
    assert_eq!(compared(&path, &commands), commands);
}

#[test]
fn commands_and_witnesses_of_format_18_are_written_as_they_were_and_read_back() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("golden/format_18.json");
    let (cluster, epoch, w1) = (|| ClusterName::from("app1"), Epoch(1), witness(1).name);
    let plan = |task| Command::PlanRepair {
        cluster: cluster(),
        epoch,
        planned: Planned { target: w1.clone(), goal: StepKind::Witness { task } },
    };
    let mut definition = Box::new(witnessed());
    definition.policy.witness_limit_mb = 64;
    let mut commands = vec![
        Command::ApplyDefinition { definition, actor: ann(), replaces: None },
        plan(WitnessTask::Copy { directory: "a".into() }),
        plan(WitnessTask::Acknowledge { copy: "a-1".into(), is_paired: true }),
        plan(WitnessTask::Seal { copy: "a-1".into() }),
        plan(WitnessTask::Forget),
        Command::PlanRepair {
            cluster: cluster(),
            epoch,
            planned: Planned {
                target: name(1),
                goal: StepKind::LockWitness { witness: w1.clone(), account: "repl_w1".into() },
            },
        },
    ];
    let holding = Holding { received: run(1, 9), purged: run(1, 2) };
    let outcome = StepOutcome::Done { evidence: StepEvidence::Sealed { holding } };
    let election = Box::new(Election { sealed: [w1.clone()].into(), ..election() });
    commands.extend([
        end_step(StepId { epoch, seq: 4 }, TERM, outcome),
        Command::Elect { cluster: cluster(), epoch, election, steps: Vec::new(), at_us: None },
    ]);
    let mut state = Group::with(witnessed()).cluster().clone();
    let record = state.witnesses.get_mut(&w1).expect("it is defined");
    (record.copy, record.is_admitted) = (Some("a-1".into()), true);
    state.primary_terms[0].paired.insert(w1.clone());
    let stored = (commands, state.witnesses, state.primary_terms);
    assert_eq!(compared(&path, &stored), stored);
}

#[test]
fn commands_of_format_9_are_written_as_they_were_and_read_back() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("golden/commands_format_9.json");
    let cluster = ClusterName::from("app1");
    let open = |cause| Command::OpenAttempt {
        cluster: cluster.clone(),
        expected: Epoch(0),
        opening: Box::new(Opening { cause, ..opening(Epoch(0)) }),
        steps: Vec::new(),
    };
    let files =
        Files { data_dir: "/data".into(), log_bin: Some("/logs/bin".into()), pid_file: None };
    let events = [Event { schema: "app".into(), name: "ticker".into() }].into();
    let duties = Duties {
        events,
        runs_scheduler: true,
        has_own_semi_sync: false,
        omitted_events: None,
        channels: ["feed".to_owned()].into(),
        moved: Vec::new(),
    };
    let superseded = Group::elected().attempt().id.clone();
    let mut stalling = definition(3);
    stalling.policy.stalled_primary = StallPolicy::Failover;
    let commands = vec![
        Command::LearnFiles { cluster: cluster.clone(), server: name(1), files },
        Command::LearnDuties { cluster: cluster.clone(), epoch: Epoch(0), duties },
        open(Cause::CandidateReplaced { superseded, server: name(2), why: "a lock".into() }),
        open(Cause::PrimaryStalled),
        Command::ApplyDefinition { definition: Box::new(stalling), actor: ann(), replaces: None },
    ];
    assert_eq!(compared(&path, &commands), commands);
}

/// What the golden file holds, which is what is written now.
fn compared<T: Serialize + DeserializeOwned>(path: &Path, value: &T) -> T {
    let mut written = serde_json::to_string_pretty(value).expect("it is plain data");
    written.push('\n');
    if std::env::var_os("REWRITE").is_some() {
        std::fs::write(path, &written).expect("the golden file can be written");
    }
    let golden = std::fs::read_to_string(path).expect("the golden file is there");
    assert!(golden == written, "the format has changed: REWRITE=1 writes it anew; review the diff");
    serde_json::from_str(&golden).expect("what was written is read")
}

#[test]
fn group_state_in_every_stage_is_written_as_it_was_and_read_back() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("golden/group_state_v1.json");
    let state = all_stages();
    assert_eq!(compared(&path, &state), state);
}

#[test]
fn commands_of_format_20_are_written_as_they_were_and_read_back() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("golden/commands_format_20.json");
    // The plan of a routine differs between releases, so the commands come from the file.
    let commands: Vec<Command> =
        serde_json::from_str(&std::fs::read_to_string(&path).unwrap()).unwrap();
    assert_eq!(commands.iter().filter(|it| matches!(it, Command::Routine { .. })).count(), 4);
    assert_eq!(compared(&path, &commands), commands);
}

#[test]
fn commands_for_changes_by_hand_are_written_as_they_were_and_read_back() {
    use crate::model::{Interference, Task};
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("golden/commands_by_hand.json");
    let (cluster, epoch) = (|| ClusterName::from("app1"), Epoch(1));
    let changes =
        [Interference::ChannelRemoved, Interference::Redirected, Interference::HistoryReplaced];
    let aside = |seen| Command::SetAside { cluster: cluster(), epoch, server: name(2), seen };
    let tasks = [
        Task::CommitEmpty(run(2, 1)),
        Task::SkipUnlogged(run(7, 5)),
        Task::DropMadeAccounts,
        Task::PreparePackages { unit: "mysql.service".into() },
    ];
    let plan = |task| Command::PlanRepair {
        cluster: cluster(),
        epoch,
        planned: Planned { target: name(1), goal: StepKind::Task { task } },
    };
    let mut commands = vec![
        aside(None),
        Command::Readopt { cluster: cluster(), epoch, primary: name(2), executed: run(1, 9) },
    ];
    commands.extend(changes.map(Some).map(aside).into_iter().chain(tasks.map(plan)));
    assert_eq!(compared(&path, &commands), commands);
}

#[test]
fn commands_of_a_comparison_are_written_as_they_were_and_read_back() {
    use crate::{
        decide::rules::repair::verify,
        model::comparison::{self as it, Absence, Found, PassChange, PassStep},
    };
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("golden/commands_verify.json");
    let view = view(&Group::adopted(), healthy());
    let pass = verify::plan(&view, &"app1".into(), Default::default(), Some(5), ann()).unwrap();
    let pass = it::Pass { is_by_table: false, ..pass };
    let object =
        it::Object { schema: "shop".into(), name: "orders".into(), kind: it::ObjectKind::Table };
    let found =
        [Found::Rows(vec!["id = 1".into()]), Found::Missing, Found::Omitted(it::Omission::NoKey)];
    let findings =
        found.map(|found| it::Finding { server: name(2), object: object.clone(), found }).into();
    let cursor = Some(it::Cursor {
        object,
        after: vec!["7".into()],
        rows: 7,
        shape: 9,
        servers: Default::default(),
    });
    let steps = [
        PassStep::Advance { cursor, tally: Default::default(), findings },
        PassStep::Wait(Some(it::Wait::Lag(name(2)))),
        PassStep::Leave(name(2), Absence::Behind),
        PassStep::Rebase,
    ];
    let turns = steps.map(|step| PassChange::Turn {
        id: 1,
        turn: 2,
        epoch: Epoch(1),
        step: Box::new(step),
    });
    let others = [
        PassChange::Begin(Box::new(pass)),
        PassChange::Rate { id: 1, rate: 0 },
        PassChange::Stop { id: 1, why: "a test".into() },
    ];
    let command = |change| Command::Verify { cluster: "app1".into(), change, wall_ms: 7 };
    let commands: Vec<Command> = others.into_iter().chain(turns).map(command).collect();
    assert_eq!(compared(&path, &commands), commands);
}

#[test]
fn commands_of_format_22_are_written_as_they_were_and_read_back() {
    use crate::model::{crash::*, rewind::RewindTask, routine::Item};
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("golden/commands_format_22.json");
    let (cluster, server) = (|| "app1".into(), || name(1));
    let relaxed = Relaxed {
        started_at: 1_700_000_000,
        transactions: 9,
        redo: Redo::Written,
        is_binlog_unsynced: true,
        strict_since: Some(7),
    };
    let plan = |goal| Command::PlanRepair {
        cluster: cluster(),
        epoch: Epoch(1),
        planned: Planned { target: server(), goal },
    };
    let mut commands = vec![
        Command::RenewIdentity { cluster: cluster(), server: server(), uuid: uuid(2) },
        Command::NoteFlushing {
            cluster: cluster(),
            server: server(),
            before: None,
            relaxed: Some(relaxed),
        },
        Command::NoteEntrant {
            cluster: cluster(),
            epoch: Epoch(1),
            server: server(),
            started_at: Some(1_700_000_000),
        },
        plan(StepKind::Rewind { task: RewindTask::RenewIdentity { uuid: uuid(2) } }),
        plan(StepKind::ExamineCrash { relaxed }),
    ];
    assert!(commands.iter().all(|command| command.since() == 22));
    let evidence = StepEvidence::Ended { ending: Ending::PowerLoss };
    commands.push(end_step(StepId { epoch: Epoch(1), seq: 1 }, 1, StepOutcome::Done { evidence }));
    assert_eq!(compared(&path, &commands), commands);
    assert_eq!(
        serde_json::to_string(&Item::AskForCopy(server())).unwrap(),
        r#"{"ask_for_copy":"db1"}"#
    );
}

#[test]
fn commands_of_a_comparison_by_table_are_written_as_they_were_and_read_back() {
    use crate::{
        decide::rules::repair::verify,
        model::comparison::{self as it, Found, PassChange, PassStep},
    };
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("golden/commands_verify_by_table.json");
    let view = view(&Group::adopted(), healthy());
    let pass = verify::plan(&view, &"app1".into(), Default::default(), None, ann()).unwrap();
    let object =
        it::Object { schema: "shop".into(), name: "orders".into(), kind: it::ObjectKind::Table };
    let mut rows = it::Differences::default();
    rows.add(
        it::Instance {
            key: "id = 1".into(),
            holder: it::Holder::Both,
            columns: vec!["item".into()],
        },
        1,
        9,
    );
    let found = [
        Found::OtherRows(rows),
        Found::OtherParts { parts: Default::default(), has_columns: true, lacks_columns: false },
        Found::Omitted(it::Omission::Rounded(vec!["price".into()])),
    ];
    let findings =
        found.map(|found| it::Finding { server: name(2), object: object.clone(), found }).into();
    let runs = vec![it::Run {
        server: name(2),
        from: it::Object::FIRST,
        until: Some(object.clone()),
        has_gap: false,
    }];
    let cursor = Some(it::Cursor {
        object,
        after: vec!["7".into()],
        rows: 7,
        shape: 9,
        servers: [name(2)].into(),
    });
    let steps = [
        PassStep::Progress(it::Progress { cursor, runs, findings, ..Default::default() }),
        PassStep::Return(name(2)),
    ];
    let turns = steps.map(|step| PassChange::Turn {
        id: 1,
        turn: 2,
        epoch: Epoch(1),
        step: Box::new(step),
    });
    let command = |change| Command::Verify { cluster: "app1".into(), change, wall_ms: 7 };
    let commands: Vec<Command> =
        [PassChange::BeginCheck(Box::new(pass))].into_iter().chain(turns).map(command).collect();
    assert!(commands.iter().all(|command| command.since() == 22));
    assert_eq!(compared(&path, &commands), commands);
}

#[test]
fn commands_and_state_of_format_23_are_written_as_they_were_and_read_back() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("golden/format_23.json");
    let mut lost = calm();
    lost.cluster_mut().definition.policy.last_failover_minutes = 10;
    let commands = vec![
        Command::Restore {
            definition: Box::new(lost.cluster().definition.clone()),
            inheritance: Box::new(Inheritance::of(lost.cluster(), 0, 7)),
        },
        Command::NoteInterval { cluster: "app1".into(), epoch: Epoch(1), passed_ms: 45_000 },
    ];
    assert!(commands.iter().all(|command| command.since() == 23));
    let mut group = Group::empty();
    for command in [Command::Upgrade { format: 23 }].into_iter().chain(commands.clone()) {
        assert!(!matches!(group.apply(command), Reply::Rejected { .. }));
    }
    let stored = (commands, group.state);
    assert_eq!(compared(&path, &stored), stored);
}
