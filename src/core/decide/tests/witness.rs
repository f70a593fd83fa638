//! Binlog witnesses: the commands that a witness accepts, their record, and their part in a failover.

use std::collections::BTreeSet;

use super::{bereft_view, seen};
use crate::{
    decide::{
        View,
        rules::{self, failover::request},
        view::WitnessProbe,
    },
    fixture::*,
    model::*,
    state::{Command, Planned, Reply},
};

fn w(number: u64) -> ServerName {
    witness(number).name
}

fn set(names: &[&str]) -> BTreeSet<ServerName> {
    names.iter().map(|name| ServerName::from(*name)).collect()
}

fn token(epoch: u64, seq: u64) -> Token {
    Token { epoch: Epoch(epoch), term: Term(TERM), seq }
}

fn source(epoch: u64) -> WitnessSource {
    WitnessSource {
        witness: w(1),
        primary: name(1),
        host: "10.0.0.1".into(),
        port: 3306,
        identity: uuid(1),
        epoch: Epoch(epoch),
        account: "repl_w1".into(),
        heartbeat_ms: Millis(500),
        limit_bytes: 1 << 30,
        peers: Vec::new(),
    }
}

/// The transactions of db1 after `purged`, up to `received`.
fn holding(purged: u64, received: u64) -> Holding {
    Holding { received: run(1, received), purged: run(1, purged) }
}

/// A witness in the directory `a` that has stored the token of step 4 in epoch 1.
fn facts(id: &str, duty: WitnessDuty, holding: Holding) -> WitnessFacts {
    let copy = WitnessCopy {
        id: id.into(),
        source: source(0),
        duty,
        is_complete: true,
        is_connected: false,
        is_paired: false,
        has_peer: false,
        fault: None,
        holding,
        position: LogPoint::default(),
        bytes: 0,
        moved_bytes: 0,
        has_other_password: false,
    };
    let (directory, token) = ("a".into(), Some(token(1, 4)));
    WitnessFacts { directory, token, copy: Some(copy), ..WitnessFacts::default() }
}

fn copy_into(directory: &str) -> WitnessCommand {
    WitnessCommand::Copy {
        directory: directory.into(),
        from: run(1, 2),
        saves_beyond: None,
        source: source(0),
    }
}

fn acknowledge(copy: &str, epoch: u64, base: u64) -> WitnessCommand {
    WitnessCommand::Acknowledge { copy: copy.into(), source: source(epoch), base: run(1, base) }
}

#[test]
fn witness_refuses_every_command_with_an_older_fencing_token() {
    let facts = facts("a-1", WitnessDuty::Acknowledge, holding(2, 9));
    let all =
        [copy_into("a"), acknowledge("a-1", 0, 5), WitnessCommand::Seal, WitnessCommand::Forget];
    for command in all {
        let refused = Err(WitnessRefusal::Superseded(token(1, 4)));
        assert_eq!(facts.judge(token(0, 7), &command), refused, "{command:?}");
        assert!(facts.judge(token(1, 4), &command).is_ok(), "{command:?}");
    }
}

#[test]
fn only_a_newer_fencing_token_undoes_a_seal() {
    let facts = facts("a-1", WitnessDuty::Sealed, holding(2, 9));
    let unseal = acknowledge("a-1", 0, 5);
    assert_eq!(facts.judge(token(1, 4), &WitnessCommand::Seal), Ok(WitnessChange::Seal));
    assert_eq!(facts.judge(token(1, 4), &unseal), Err(WitnessRefusal::Superseded(token(1, 4))));
    assert_eq!(facts.judge(token(1, 5), &unseal), Ok(WitnessChange::Acknowledge));
}

#[test]
fn wiped_witness_refuses_the_commands_for_its_former_directory() {
    let wiped = WitnessFacts { directory: "b".into(), ..WitnessFacts::default() };
    assert_eq!(wiped.judge(token(0, 1), &copy_into("a")), Err(WitnessRefusal::OtherDirectory));
    assert_eq!(wiped.judge(token(0, 2), &acknowledge("a-1", 0, 5)), Err(WitnessRefusal::OtherCopy));
    assert_eq!(wiped.judge(token(0, 3), &copy_into("b")), Ok(WitnessChange::Begin));
}

#[test]
fn incomplete_copy_does_not_acknowledge_and_begins_again_only_after_a_fault() {
    let mut facts = facts("a-4", WitnessDuty::Copy, holding(2, 9));
    facts.copy.as_mut().unwrap().is_complete = false;
    assert_eq!(facts.judge(token(1, 5), &acknowledge("a-4", 0, 5)), Err(WitnessRefusal::OtherCopy));
    assert_eq!(facts.judge(token(1, 4), &copy_into("a")), Ok(WitnessChange::None));
    assert_eq!(facts.judge(token(1, 5), &copy_into("a")), Ok(WitnessChange::Begin));
    let fault = WitnessFault { kind: WitnessFaultKind::Refused, why: "purged".into() };
    facts.copy.as_mut().unwrap().fault = Some(fault);
    assert_eq!(facts.judge(token(1, 4), &copy_into("a")), Ok(WitnessChange::Begin));
}

#[test]
fn copy_does_not_go_on_under_a_new_primary_that_lacks_one_of_its_transactions() {
    let facts = facts("a-1", WitnessDuty::Sealed, holding(2, 9));
    let ahead = WitnessRefusal::Ahead(GtidSet::run(&uuid(1), 9, 9));
    assert_eq!(facts.judge(token(1, 5), &acknowledge("a-1", 1, 8)), Err(ahead));
    assert_eq!(facts.judge(token(1, 5), &acknowledge("a-1", 1, 9)), Ok(WitnessChange::Acknowledge));
}

#[test]
fn identity_of_a_witness_stays_the_same_in_every_release() {
    let identity = (WitnessDefinition::server_id(&w(1)), WitnessDefinition::uuid(&w(1)));
    assert_eq!(identity, (3_293_693_469, "c0c1a7e0-0000-4000-8000-88a38c3b4757".into()));
}

#[test]
fn each_mistake_in_the_witnesses_of_a_cluster_file_is_named() {
    assert_eq!(witnessed().mistakes(), [""; 0]);
    type Change = fn(&mut ClusterDefinition);
    let cases: [(Change, &str); 8] = [
        (|it| it.mode = Mode::Fenced, "witness w1: witnesses need mode = \"quorum\""),
        (|it| it.acks = 3, "mode quorum with witnesses needs acks = 2 on MySQL"),
        (|it| it.policy.witnesses.truncate(2), "witness w1: a cluster has three witnesses or none"),
        (|it| it.policy.witnesses[1].name = name(2), "witness db2: needs a unique name"),
        (|it| it.policy.witnesses[1].name = w(1), "witness w1: needs a unique name"),
        (|it| it.policy.witnesses[1].port = u16::MAX, "witness w2: needs a host, and a port"),
        (|it| it.policy.witnesses[1].host = "10.0.0.1".into(), "witness w2: 10.0.0.1:7310 is the"),
        (
            |it| it.policy.witnesses[1].replication_account = "repl1".into(),
            "witness w2: needs a repl",
        ),
    ];
    for (change, start) in cases {
        let mut definition = witnessed();
        change(&mut definition);
        let found = definition.mistakes();
        assert!(matches!(&found[..], [only] if only.starts_with(start)), "{start}: {found:?}");
    }
}

fn begin_repair(group: &mut Group, target: ServerName, goal: StepKind) -> StepId {
    let planned = Planned { target: target.clone(), goal };
    let plan = Command::PlanRepair { cluster: "app1".into(), epoch: Epoch(0), planned };
    assert_eq!(group.apply(plan), Reply::Ok);
    let step = group.cluster().repairs[&target].id;
    assert_eq!(group.begin(step), Reply::Ok);
    step
}

fn finish_task(group: &mut Group, number: u64, task: WitnessTask, evidence: StepEvidence) {
    let step = begin_repair(group, w(number), StepKind::Witness { task });
    assert_eq!(group.end(step, StepOutcome::Done { evidence }), Reply::Ok);
}

fn stored() -> StepEvidence {
    StepEvidence::Host { text: "stored".into() }
}

fn copy_of(group: &Group, number: u64) -> String {
    group.cluster().witnesses[&w(number)].copy.clone().expect("a copy is on record")
}

/// Three witnesses are admitted, and commits wait for two acknowledgements.
fn admitted() -> Group {
    let mut group = Group::with(witnessed());
    for number in 1..=3 {
        finish_task(&mut group, number, WitnessTask::Copy { directory: "a".into() }, stored());
        let task = WitnessTask::Acknowledge { copy: copy_of(&group, number), is_paired: false };
        finish_task(&mut group, number, task, stored());
    }
    let ackers = group.cluster().primary_terms[0].ackers.clone();
    let arm =
        begin_repair(&mut group, name(1), StepKind::Arm { acks: 2, ackers, by: Actor::Group });
    assert_eq!(group.end(arm, met(&run(1, 5))), Reply::Ok);
    group
}

fn redefine(group: &mut Group, change: impl FnOnce(&mut ClusterDefinition)) -> Reply {
    let mut definition = Box::new(group.cluster().definition.clone());
    change(&mut definition);
    group.apply(Command::ApplyDefinition { definition, replaces: None, actor: ann() })
}

#[test]
fn adopted_cluster_counts_its_witnesses_as_ackers_and_promises_no_acknowledgement_yet() {
    let primary_term = Group::with(witnessed()).cluster().primary_terms[0].clone();
    assert_eq!((primary_term.ackers, primary_term.acks), (set(&["db2", "w1", "w2", "w3"]), 0));
    assert_eq!(admitted().cluster().primary_terms[0].acks, 2);
}

#[test]
fn witness_stops_counting_when_its_new_copy_begins_and_stays_an_acker() {
    let mut group = admitted();
    let task = WitnessTask::Copy { directory: "b".into() };
    let step = begin_repair(&mut group, w(2), StepKind::Witness { task });
    assert_eq!(copy_of(&group, 2), format!("b-{}", step.seq));
    assert_eq!(group.cluster().witnesses[&w(2)].admitted(), None);
    assert!(group.cluster().primary_terms[0].ackers.contains(&w(2)));
}

#[test]
fn acknowledging_witness_keeps_its_address_and_its_account_until_it_is_removed() {
    let mut group = admitted();
    let is_refused = |reply: Reply, words: &str| match reply {
        Reply::Rejected { rejection: Rejection::NotNow { why } } => why.starts_with(words),
        _ => false,
    };
    let moved = redefine(&mut group, |it| it.policy.witnesses[2].host = "10.0.0.9".into());
    assert!(is_refused(moved, "witness w3 acknowledges commits"));
    let heir = WitnessDefinition { replication_account: "repl_w3".into(), ..witness(4) };
    let reused = redefine(&mut group, |it| it.policy.witnesses[2] = heir);
    assert!(is_refused(reused, "witness w3 is not removed yet"));
    let replaced = redefine(&mut group, |it| it.policy.witnesses[2] = witness(4));
    assert_eq!(replaced, Reply::Version { version: 2 });
    assert_eq!(group.cluster().primary_terms[0].ackers, set(&["db2", "w1", "w2", "w3"]));
}

#[test]
fn removed_witness_leaves_its_transactions_as_a_debt_of_the_other_ackers() {
    let mut group = admitted();
    redefine(&mut group, |it| it.policy.witnesses[2] = witness(4));
    let seal = WitnessTask::Seal { copy: copy_of(&group, 3) };
    finish_task(&mut group, 3, seal, StepEvidence::Sealed { holding: holding(2, 12) });
    let primary_term = group.cluster().primary_terms[0].clone();
    assert_eq!((primary_term.ackers, primary_term.base), (set(&["db2", "w1", "w2"]), run(1, 12)));
    finish_task(&mut group, 3, WitnessTask::Forget, stored());
    assert!(group.cluster().witnesses.keys().eq(&set(&["w1", "w2", "w4"])));
}

/// The receiver of db2 is stopped, and the first witnesses are sealed.
fn sealed(count: usize) -> Group {
    let mut group = admitted();
    group.open();
    group.meet("stop_receiver", &run(1, 9));
    for step in group.steps("seal").into_iter().take(count) {
        let evidence = StepEvidence::Sealed { holding: holding(2, 9) };
        assert_eq!(
            (group.begin(step), group.end(step, StepOutcome::Done { evidence })),
            (Reply::Ok, Reply::Ok)
        );
    }
    group
}

fn elect(group: &mut Group, sealed: &[&str], ackers: &[&str]) -> Reply {
    let (recruits, sealed, ackers) = (names(&[2]), set(sealed), set(ackers));
    let election = Box::new(Election { recruits, sealed, ackers, ..election() });
    let (cluster, epoch) = ("app1".into(), Epoch(1));
    group.apply(Command::Elect { cluster, epoch, election, steps: Vec::new(), at_us: None })
}

#[test]
fn election_may_count_only_witnesses_that_were_read_back_as_sealed() {
    let why = "witness w3 was not confirmed as sealed".into();
    let reply = elect(&mut sealed(2), &["w1", "w2", "w3"], &["w1", "w2"]);
    assert_eq!(reply, Reply::Rejected { rejection: Rejection::WrongStage { why } });
}

#[test]
fn point_of_no_return_keeps_only_the_copies_of_the_elections_ackers() {
    let mut group = sealed(2);
    // w3 may follow any server.
    group.cluster_mut().witnesses.get_mut(&w(3)).unwrap().sources = None;
    group.meet("fence", &GtidSet::empty());
    assert!(matches!(elect(&mut group, &["w1", "w2"], &["w1"]), Reply::Opened { .. }));
    let (cluster, epoch, executed) = ("app1".into(), Epoch(1), run(1, 9));
    let pass =
        Command::PassPointOfNoReturn { cluster, epoch, executed, steps: Vec::new(), at_us: None };
    assert!(matches!(group.apply(pass), Reply::Opened { .. }));
    let cluster = group.cluster();
    let records = cluster.witnesses.values().map(|it| (it.is_admitted, it.may_acknowledge));
    assert_eq!(records.collect::<Vec<_>>(), [(true, true), (false, false), (false, true)]);
    assert_eq!(cluster.primary_terms[0].recruited, set(&["db2", "w1", "w2"]));
    assert_eq!(cluster.primary_terms[1].ackers, set(&["w1", "w3"]), "w3 was not sealed");
}

/// The primary is dead, db2 has its transactions up to 9, and these witnesses answer.
fn with_witnesses(group: &Group, answers: &[(u64, Holding)]) -> View {
    let mut view = bereft_view(group);
    let seen = seen(&mut view);
    seen.observations.remove(&name(3));
    seen.vouched = names(&[2]);
    seen.logins.insert(name(1), Err("no answer over SSH".into()));
    for (number, holding) in answers {
        let found = facts(&copy_of(group, *number), WitnessDuty::Acknowledge, holding.clone());
        seen.witnesses.insert(w(*number), WitnessProbe { at: NOW, seen: Ok(found) });
    }
    view
}

fn refusals(view: &View) -> Vec<&'static str> {
    request::refusals(view, &"app1".into(), None).iter().map(Refusal::code).collect()
}

#[test]
fn slow_witness_has_its_lag_also_between_its_probes() {
    let mut view = with_witnesses(&admitted(), &[(1, holding(2, 5))]);
    seen(&mut view).observe(look(1, primary_facts(1, run(1, 9))), NOW);
    let probe = seen(&mut view).witnesses.get_mut(&w(1)).unwrap();
    probe.at = NOW.minus(Millis(500));
    probe.seen.as_mut().unwrap().copy.as_mut().unwrap().is_connected = true;
    let lag = |view: &View| rules::status::witness::list(view, &"app1".into())[0].lag;
    assert_eq!(lag(&view), Some(0), "the primary's probe is the newer one");
    let at = |position| LogPoint { file: "binlog.000001".into(), position };
    let rate = seen(&mut view).receive_rates.entry(w(1)).or_default();
    for ms in [2_500, 500] {
        rate.record(NOW.minus(Millis(ms)), &at(100), &at(900));
    }
    assert_eq!(lag(&view), Some(4));
}

#[test]
fn forecast_of_a_fetch_follows_the_missing_bytes_and_not_the_time() {
    let forecast = |file: &str, bytes: u64| {
        let mut view = with_witnesses(&admitted(), &[(2, holding(2, 16)), (3, holding(2, 16))]);
        for probe in seen(&mut view).witnesses.values_mut() {
            let copy = probe.seen.as_mut().unwrap().copy.as_mut().unwrap();
            (copy.position, copy.bytes) =
                (LogPoint { file: file.into(), position: 200_000_157 }, bytes);
        }
        let at = |position| LogPoint { file: "binlog.000003".into(), position };
        let rate = seen(&mut view).receive_rates.entry(name(2)).or_default();
        for ms in [72_000, 0] {
            rate.record(NOW.minus(Millis(ms)), &at(157), &at(900));
        }
        rules::status::forecast::list(&view, &"app1".into()).remove(0).catch_up_ms
    };
    assert_eq!(forecast("binlog.000003", 2_000_000_000), Millis(10_000));
    // db2 lacks 7 of the copy's 14 transactions.
    assert_eq!(forecast("binlog.000005", 2_000_000_000), Millis(50_000));
    assert_eq!(forecast("binlog.000005", 4_000_000_000), Millis(100_000));
}

#[test]
fn failover_of_two_servers_needs_two_witnesses_with_the_copies_on_record() {
    let (group, both) = (admitted(), [(2, holding(2, 12)), (3, holding(2, 11))]);
    let mut view = with_witnesses(&group, &both);
    assert_eq!(refusals(&view), [""; 0]);
    let alone = refusals(&with_witnesses(&group, &both[..1]));
    assert_eq!(alone.first(), Some(&"gate.no_coverage"));
    let probe = seen(&mut view).witnesses.get_mut(&w(3)).unwrap();
    probe.seen = Ok(facts("b-9", WitnessDuty::Acknowledge, holding(2, 11)));
    assert_eq!(refusals(&view), alone);
}

#[test]
fn witness_with_a_full_disk_covers_the_old_primary_and_is_no_acker_of_the_new_one() {
    let mut view = with_witnesses(&admitted(), &[(2, holding(2, 12)), (3, holding(2, 11))]);
    let probe = seen(&mut view).witnesses.get_mut(&w(3)).unwrap();
    let copy = probe.seen.as_mut().unwrap().copy.as_mut().unwrap();
    copy.fault = Some(WitnessFault { kind: WitnessFaultKind::Disk, why: "full".into() });
    let too_few = Refusal::TooFewAckers { candidate: name(2), left: 1, acks: 2 };
    assert_eq!(request::refusals(&view, &"app1".into(), None), [too_few]);
}

#[test]
fn copy_that_begins_after_the_replicas_transactions_counts_only_if_another_copy_fills_the_gap() {
    let found = |other| {
        let view = with_witnesses(&admitted(), &[(2, holding(11, 14)), (3, other)]);
        request::refusals(&view, &"app1".into(), None)
    };
    assert_eq!(found(holding(9, 11)), []);
    let gtids = GtidSet::run(&uuid(1), 11, 11).to_string();
    assert_eq!(found(holding(9, 10)), [Refusal::WitnessGap { witness: w(2), gtids }]);
}

#[test]
fn copy_with_a_transaction_that_the_primary_lacked_does_not_count() {
    let longer = Holding { received: run(1, 12).union(&run(77, 1)), ..holding(2, 12) };
    let mut view = with_witnesses(&admitted(), &[(2, holding(2, 12)), (3, longer)]);
    assert_eq!(refusals(&view), [""; 0], "the transaction may be the primary's last one");
    seen(&mut view).surplus.insert(w(3), run(77, 1));
    assert_eq!(refusals(&view), ["gate.witness_diverged", "gate.too_few_ackers"]);
}

#[test]
fn diverged_witness_is_named_if_it_only_leaves_the_candidate_too_few_ackers() {
    use crate::decide::{case::Case, rules::server::fault::Fault};
    let longer = Holding { received: run(1, 12).union(&run(77, 1)), ..holding(2, 12) };
    let mut view = with_witnesses(&admitted(), &[(2, holding(2, 12)), (3, longer)]);
    seen(&mut view).surplus.insert(w(3), run(77, 1));
    // The primary's binlog covers its writes.
    seen(&mut view).logins.insert(name(1), Ok(()));
    let case = Case::of(&view, &"app1".into()).unwrap();
    assert_eq!(
        rules::failover::gate::feasible(case, Fault::Present, None),
        [
            Refusal::WitnessDiverged { witness: w(3), gtids: run(77, 1).to_string() },
            Refusal::TooFewAckers { candidate: name(2), left: 1, acks: 2 },
        ]
    );
}

#[test]
fn replica_that_is_down_is_no_gap_in_the_copies() {
    let mut view = with_witnesses(&admitted(), &[(2, holding(2, 9)), (3, holding(2, 9))]);
    seen(&mut view).observe(no_look(2), NOW);
    assert_eq!(refusals(&view), ["gate.no_candidate"]);
}

/// Commits wait for w3 alone. w1 is on the primary's host, and has a complete copy.
fn with_one_acknowledgement() -> Group {
    let mut group = admitted();
    for number in [1, 2] {
        finish_task(&mut group, number, WitnessTask::Copy { directory: "a".into() }, stored());
    }
    let primary_term = group.cluster_mut().primary_terms.last_mut().unwrap();
    (primary_term.acks, primary_term.ackers) = (1, set(&["w3"]));
    group
}

/// The next task of w1, and the number that the primary's next task sets. The primary waits for `acks` now.
fn next_tasks(group: &Group, acks: u32, is_w3_up: bool) -> (Option<StepKind>, Option<u32>) {
    let mut view = view(group, healthy());
    seen(&mut view).observations.retain(|it, _| *it == name(1));
    super::facts_of(&mut view, 1).semi_sync.as_mut().unwrap().acks = acks;
    for (number, duty, is_connected) in
        [(1, WitnessDuty::Copy, true), (3, WitnessDuty::Acknowledge, is_w3_up)]
    {
        let mut found = facts(&copy_of(group, number), duty, holding(2, 5));
        found.copy.as_mut().unwrap().is_connected = is_connected;
        seen(&mut view).witnesses.insert(w(number), WitnessProbe { at: NOW, seen: Ok(found) });
    }
    let case = crate::decide::case::Case::of(&view, &"app1".into()).unwrap();
    let of_primary = match rules::server::ackers::goal(case, case.facts(&name(1)).unwrap()) {
        Some(StepKind::Arm { acks, .. }) => Some(acks),
        _ => None,
    };
    (rules::repair::tasks::witness::goal(case, &w(1)), of_primary)
}

#[test]
fn witness_on_the_primarys_host_is_admitted_only_after_commits_wait_for_two_ackers() {
    let mut group = with_one_acknowledgement();
    assert_eq!(next_tasks(&group, 1, false), (None, None));
    assert_eq!(next_tasks(&group, 1, true), (None, Some(2)));

    let arm = StepKind::Arm { acks: 2, ackers: set(&["w1", "w3"]), by: Actor::Group };
    begin_repair(&mut group, name(1), arm);
    assert_eq!(next_tasks(&group, 1, true).0, None);
    let task = WitnessTask::Acknowledge { copy: copy_of(&group, 1), is_paired: false };
    assert_eq!(next_tasks(&group, 2, true).0, Some(StepKind::Witness { task: task.clone() }));

    // The record still has one acknowledgement, and the primary must not go back to it.
    finish_task(&mut group, 1, task, stored());
    assert_eq!(next_tasks(&group, 2, true).1, None);
}

#[test]
fn only_witness_with_a_copy_is_no_acker_of_a_candidate_on_its_own_host() {
    for (host, refused) in [("10.0.0.3", &[][..]), ("10.0.0.2", &["gate.too_few_ackers"])] {
        let mut group = with_one_acknowledgement();
        group.cluster_mut().witnesses.get_mut(&w(3)).unwrap().definition.host = host.into();
        assert_eq!(refusals(&with_witnesses(&group, &[(3, holding(2, 9))])), refused);
    }
}

#[test]
fn witness_under_another_name_of_the_primarys_host_is_lost_with_that_host() {
    let mut group = admitted();
    group.cluster_mut().witnesses.get_mut(&w(1)).unwrap().definition.host = "m1".into();
    let mut view = with_witnesses(&group, &[(1, holding(2, 9)), (2, holding(2, 9))]);
    let after_host_loss = |view: &View| {
        crate::decide::rules::status::forecast::list(view, &"app1".into()).remove(2).to
    };
    let addresses = BTreeSet::from([[10, 0, 9, 1].into()]);
    seen(&mut view).resolved.insert(w(1), addresses.clone());
    assert_eq!(after_host_loss(&view), Some(name(2)));
    seen(&mut view).audits.entry(name(1)).or_default().host =
        Some(HostReport { addresses, ..HostReport::default() });
    assert_eq!(after_host_loss(&view), None);
}

/// The next task of an empty w1, and the codes of the witnesses' problems. The primary has this `binlog_encryption`.
fn with_encryption(group: &Group, value: Option<&str>) -> (Option<StepKind>, Vec<&'static str>) {
    let mut view = view(group, healthy());
    let empty = WitnessFacts { directory: "b".into(), ..WitnessFacts::default() };
    seen(&mut view).witnesses.insert(w(1), WitnessProbe { at: NOW, seen: Ok(empty) });
    seen(&mut view).audits.entry(name(1)).or_default().setup = value.map(|value| {
        let variables = [("binlog_encryption".into(), value.into())].into();
        (NOW, Setup { variables, ..Setup::default() })
    });
    let case = crate::decide::case::Case::of(&view, &"app1".into()).unwrap();
    let problems = rules::status::witness::problems(case);
    (rules::repair::tasks::witness::goal(case, &w(1)), problems.iter().map(Problem::code).collect())
}

#[test]
fn first_witness_of_an_encrypted_binlog_needs_the_key_and_witnesses_in_use_are_reported() {
    let is_reported =
        |group: &Group| with_encryption(group, Some("ON")).1.contains(&"problem.witness_plaintext");
    let mut group = admitted();
    group.state.format = crate::state::GroupState::FORMAT;
    group.cluster_mut().primary_terms.last_mut().unwrap().ackers.remove(&w(1));
    let copy = Some(StepKind::Witness { task: WitnessTask::Copy { directory: "b".into() } });
    assert_eq!(with_encryption(&group, Some("ON")).0, copy);
    assert!(is_reported(&group));

    for witness in group.cluster_mut().witnesses.values_mut() {
        (witness.copy, witness.is_admitted, witness.may_acknowledge) = (None, false, false);
    }
    assert_eq!(with_encryption(&group, Some("OFF")).0, copy);
    assert_eq!(with_encryption(&group, Some("ON")).0, None);
    assert_eq!(with_encryption(&group, None).0, None);
    assert!(!is_reported(&group));
    group.cluster_mut().definition.policy.witness_plaintext = true;
    assert_eq!(with_encryption(&group, Some("ON")).0, copy);
}
