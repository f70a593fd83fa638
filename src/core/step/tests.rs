//! The next act towards each goal: met already, act, wait, impossible.

use std::collections::{BTreeMap, BTreeSet};

use super::goal::{Next, Run, has_ended_writes, next, then, witnesses};
use crate::{
    decide::{LastWrites, StepOrder, view::place},
    fixture::*,
    model::{
        Applier, Boot, Epoch, GtidSet, Known, LinkOptions, LogPiece, Logs, Micros, Millis, OldData,
        Receiver, ReplicaFacts, Rescue, SemiSync, ServerFacts, ServerName, Setting, StepId,
        StepKind, StepOutcome, StepRecord, StepRun, Term, Token,
    },
    ports::SqlAction,
};

/// An order for a step on that server; db1 is revoked and in force.
fn order(target: u64, goal: StepKind) -> StepOrder {
    let group = Group::adopted();
    let at = |server| place(group.cluster(), &name(server)).expect("it is defined");
    let id = StepId { epoch: Epoch(1), seq: 4 };
    StepOrder {
        token: Token { epoch: Epoch(1), term: Term(TERM), seq: 4 },
        record: StepRecord { id, target: name(target), goal, runs: Vec::new() },
        place: at(target),
        uuid: Some(uuid(target)),
        others: (1..=3).filter(|n| *n != target).map(|n| (name(n), at(n))).collect(),
        primary: Some(name(1)),
        revoked: names(&[1]),
        last_writes: None,
        logs: Logs::default(),
        readable: BTreeSet::new(),
        is_new: false,
        known: Known::default(),
        deadline: Micros(10_000_000),
        opened_at: None,
        is_repair: false,
        is_handover: false,
        is_scripted: false,
        is_on_other_host: false,
        was_replaced: false,
        step_options: Default::default(),
        publish: None,
        donor_filters: None,
    }
}

/// After so many acts, the last of them a moment ago.
fn after(acts: usize) -> Run {
    Run { acts, ..Run::default() }
}

/// db1 and db3, which have executed what everybody has, answer as witnesses.
fn act(target: u64, goal: StepKind, facts: &ServerFacts) -> Next {
    let witness = |server| (name(server), primary_facts(server, run(1, 9)));
    let seen = BTreeMap::from([witness(1), witness(3)]);
    next(&order(target, goal), facts, &seen, &after(0))
}

fn impossible(why: &str) -> Next {
    Next::Impossible(why.into())
}

/// db2 as a replica of db1, changed.
fn replica(change: impl FnOnce(&mut ReplicaFacts)) -> ServerFacts {
    replica_of(1, change)
}

fn replica_of(source: u64, change: impl FnOnce(&mut ReplicaFacts)) -> ServerFacts {
    let mut facts = replica_facts(2, source, run(1, 9));
    change(link(&mut facts));
    facts
}

/// db2 without a source.
fn alone() -> ServerFacts {
    ServerFacts {
        replica: None,
        semi_sync: Some(SemiSync::default()),
        ..replica_facts(2, 1, run(1, 9))
    }
}

/// The source is db3 from now on.
fn change_to_db3(options: Option<LinkOptions>) -> Next {
    let (host, account) = ("10.0.0.3".into(), "repl2".into());
    Next::Act(SqlAction::ChangeSource { host, port: 3306, account, options, at: None })
}

fn off(link: &mut ReplicaFacts) {
    (link.receiver, link.applier) = (Receiver::Off, Applier::Off);
}

#[test]
fn stop_receiver() {
    let goal = || StepKind::StopReceiver;
    assert_eq!(act(2, goal(), &replica(off)), Next::Met);
    assert_eq!(act(2, goal(), &alone()), Next::Met);
    for state in [Receiver::On, Receiver::Connecting] {
        let facts = replica(|link| link.receiver = state);
        assert_eq!(act(2, goal(), &facts), Next::Act(SqlAction::StopReceiver));
    }
}

#[test]
fn stop_receiver_of_mariadb_lets_it_apply_first_and_is_always_made() {
    let of = |acts: usize, facts: ServerFacts| {
        next(&order(2, StepKind::StopReceiver), &of_mariadb(facts), &BTreeMap::new(), &after(acts))
    };
    let resting = || replica(|link| link.applier = Applier::Off);
    assert_eq!(of(0, resting()), Next::Act(SqlAction::StartApplier));
    assert_eq!(of(1, resting()), Next::Act(SqlAction::StopReceiver), "somebody stopped it again");
    assert_eq!(of(1, replica(|_| {})), Next::Act(SqlAction::StopReceiver));
    let stopped = || replica(|link| link.receiver = Receiver::Off);
    assert_eq!(of(0, stopped()), Next::Act(SqlAction::StopReceiver), "a start may be under way");
    assert_eq!(of(1, stopped()), Next::Met);
    assert_eq!(of(0, alone()), Next::Met);
}

#[test]
fn replica_of_mariadb_by_position_has_stopped_receiving_once_all_of_it_is_applied() {
    let of = |change: fn(&mut ReplicaFacts)| {
        let mut facts = replica(|link| {
            (link.receiver, link.auto_position, link.is_untold) = (Receiver::Off, false, true);
        });
        change(link(&mut facts));
        next(&order(2, StepKind::StopReceiver), &of_mariadb(facts), &BTreeMap::new(), &after(1))
    };
    assert_eq!(of(|_| {}), Next::Wait);
    assert_eq!(of(|link| link.applier = Applier::Off), Next::Act(SqlAction::StartApplier));
    let why = "its applier stopped with error 1062: duplicate";
    assert_eq!(of(|link| link.applier = broken()), impossible(why));
    assert_eq!(of(|link| link.is_untold = false), Next::Met);
    // Nor is it thrown away by whatever comes after that.
    let untold = |applier: Applier| {
        let untold = |link: &mut ReplicaFacts| {
            (link.receiver, link.is_untold, link.applier) = (Receiver::Off, true, applier);
        };
        of_mariadb(replica(untold))
    };
    let follow = StepKind::Follow { source: name(3), acker: true, options: LinkOptions::default() };
    for goal in [StepKind::Detach, follow] {
        assert_eq!(act(2, goal.clone(), &untold(Applier::On)), Next::Wait, "{goal:?}");
        let start = Next::Act(SqlAction::StartApplier);
        assert_eq!(act(2, goal, &untold(Applier::Off)), start);
    }
}

#[test]
fn resume_receiver_from_the_primary_in_force_only() {
    let goal = || StepKind::ResumeReceiver;
    assert_eq!(act(2, goal(), &replica(|_| {})), Next::Met);
    let receiver_off = |link: &mut ReplicaFacts| link.receiver = Receiver::Off;
    assert_eq!(act(2, goal(), &replica(receiver_off)), Next::Act(SqlAction::StartReceiver));
    assert_eq!(act(2, goal(), &replica(off)), Next::Act(SqlAction::StartReplica), "a rescue's");
    assert_eq!(act(2, goal(), &replica_of(3, off)), Next::Met);
    assert_eq!(act(2, goal(), &alone()), Next::Met);
}

/// With one channel it has executed there what the receiver never brought, and would be sent again.
#[test]
fn receiver_of_the_only_channel_goes_on_behind_what_was_rescued() {
    let rescued = |gtid_mode: bool, applier: Applier| {
        let mut facts = replica(|link| {
            off(link);
            (link.auto_position, link.applier) = (false, applier);
            link.applied_to.position = link.read_to.position + 500;
        });
        (facts.version, facts.gtid_mode) = ("5.6.24".into(), gtid_mode);
        facts
    };
    let facts = rescued(false, Applier::Off);
    let to = facts.replica.as_ref().unwrap().applied_to.clone();
    assert_eq!(act(2, StepKind::ResumeReceiver, &facts), Next::Act(SqlAction::SkipTo { to }));
    let stop = Next::Act(SqlAction::StopApplier);
    assert_eq!(act(2, StepKind::ResumeReceiver, &rescued(false, Applier::On)), stop);
    let next = act(2, StepKind::ResumeReceiver, &rescued(true, Applier::Off));
    let Next::Act(SqlAction::ChangeSource { host, at: None, .. }) = next else {
        panic!("{next:?}")
    };
    assert_eq!(host, "10.0.0.1", "by GTID again");
}

/// As MySQL 5.6 tells it once its applier has been stopped.
#[test]
fn half_a_transaction_in_the_relay_log_holds_nobody_up_once_the_applier_was_through() {
    let mut half = replica(|link| {
        off(link);
        link.retrieved = run(1, 10);
    });
    half.version = "5.6.24".into();
    let next_of = |half: &ServerFacts, goal: StepKind, last: Option<SqlAction>| {
        let seen = BTreeMap::from([(name(3), primary_facts(3, run(1, 10)))]);
        next(&order(2, goal), half, &seen, &Run { acts: 1, last, ..Run::default() })
    };
    let next = |goal: StepKind, last: Option<SqlAction>| next_of(&half, goal, last);
    let follow =
        || StepKind::Follow { source: name(3), acker: true, options: LinkOptions::default() };
    let stopped = || Some(SqlAction::StopApplier);
    for goal in [follow(), StepKind::Detach] {
        assert_eq!(next(goal, None), Next::Act(SqlAction::StartApplier));
    }
    assert!(matches!(next(follow(), stopped()), Next::Act(SqlAction::ChangeSource { .. })));
    assert_eq!(next(StepKind::Detach, stopped()), Next::Act(SqlAction::ForgetSource));
    // Others count whole ones only: what they have received is executed first.
    let whole = ServerFacts { version: "9.7.1".into(), ..half.clone() };
    let start = Next::Act(SqlAction::StartApplier);
    assert_eq!(next_of(&whole, StepKind::Detach, stopped()), start);
}

#[test]
fn writable_mysql_5_6_gives_up_half_a_transaction_before_it_is_made_read_only() {
    let mut facts = replica(|link| link.receiver = Receiver::Off);
    (facts.version, facts.read_only) = ("5.6.24".into(), false);
    let order = StepOrder { primary: Some(name(3)), ..order(2, follow(true)) };
    let seen = BTreeMap::from([(name(3), primary_facts(3, run(1, 10)))]);
    assert_eq!(next(&order, &facts, &seen, &Run::default()), Next::Act(SqlAction::StopApplier));
    facts.read_only = true;
    let link = facts.replica.as_mut().unwrap();
    link.retrieved = run(1, 10);
    link.applier = Applier::Broken { code: 1756, text: "stopped".into() };
    let closed = Run { acts: 2, last: Some(SqlAction::SetReadOnly), ..Run::default() };
    assert!(matches!(
        next(&order, &facts, &seen, &closed),
        Next::Act(SqlAction::ChangeSource { .. })
    ));
}

#[test]
fn catch_up() {
    let goal = || StepKind::CatchUp { donor: name(3), target: run(1, 12) };
    let got = |link: &mut ReplicaFacts| link.retrieved = run(1, 12);
    assert_eq!(act(2, goal(), &replica_of(3, got)), Next::Act(SqlAction::StopReceiver));
    let stopped = |link: &mut ReplicaFacts| {
        got(link);
        off(link);
    };
    assert_eq!(act(2, goal(), &replica_of(3, stopped)), Next::Met);
    // Its old source is left first, after everything received was applied.
    assert_eq!(act(2, goal(), &replica(|_| {})), Next::Act(SqlAction::StopReceiver));
    let behind = |link: &mut ReplicaFacts| {
        link.receiver = Receiver::Off;
        link.retrieved = run(1, 11);
    };
    assert_eq!(act(2, goal(), &replica(behind)), Next::Wait);
    let resting = |link: &mut ReplicaFacts| {
        behind(link);
        link.applier = Applier::Off;
    };
    assert_eq!(act(2, goal(), &replica(resting)), Next::Act(SqlAction::StartApplier));
    let broken = |link: &mut ReplicaFacts| {
        behind(link);
        link.applier = Applier::Broken { code: 1062, text: "duplicate".into() };
    };
    let why = impossible("its applier stopped with error 1062: duplicate");
    assert_eq!(act(2, goal(), &replica(broken)), why);
    let level = |link: &mut ReplicaFacts| link.receiver = Receiver::Off;
    assert_eq!(act(2, goal(), &replica(level)), Next::Act(SqlAction::StopApplier));
    assert_eq!(act(2, goal(), &replica(off)), change_to_db3(None));
    assert_eq!(act(2, goal(), &replica_of(3, off)), Next::Act(SqlAction::StartReplica));
    assert_eq!(act(2, goal(), &replica_of(3, |_| {})), Next::Wait);
    let unknown = StepKind::CatchUp { donor: name(9), target: run(1, 12) };
    assert_eq!(act(2, unknown, &replica(off)), impossible("server db9 is not defined"));
}

#[test]
fn rewound_mariadb_gets_its_position_before_a_channel_starts() {
    let resume = Next::Act(crate::ports::Adjustment::ResumeAtBinlog.into());
    let stale = |facts: ServerFacts| {
        let mut facts = of_mariadb(facts);
        facts.conditions.has_stale_position = true;
        facts
    };
    let catch_up = || StepKind::CatchUp { donor: name(3), target: run(1, 12) };
    let without_link = stale(ServerFacts { replica: None, ..replica(off) });
    assert_eq!(act(2, catch_up(), &without_link), resume);
    assert_eq!(act(2, catch_up(), &stale(replica_of(3, off))), resume);

    let failed = |receiver| {
        let applier = Applier::Broken { code: Applier::OUT_OF_ORDER, text: "0-1-1".into() };
        replica_of(3, |link| (link.receiver, link.applier) = (receiver, applier))
    };
    assert_eq!(
        act(2, follow(true), &stale(failed(Receiver::On))),
        Next::Act(SqlAction::StopReceiver)
    );
    assert_eq!(act(2, follow(true), &stale(failed(Receiver::Off))), resume);
    let seen = [1, 3].map(|n| (name(n), of_mariadb(primary_facts(n, run(1, 9))))).into();
    let corrected = Run { has_set_position: true, ..after(2) };
    assert_eq!(
        next(&order(2, follow(true)), &of_mariadb(failed(Receiver::Off)), &seen, &corrected),
        Next::Act(SqlAction::StartReplica)
    );
}

#[test]
fn switchover_moves_no_mariadb_acker_whose_applier_was_just_restarted() {
    let is_refused = |applier_id| {
        let (mut order, mut facts) = (order(2, follow(true)), of_mariadb(replica(|_| {})));
        (order.step_options.applier_ids, facts.conditions.applier_ids) =
            (vec![7], vec![applier_id]);
        matches!(next(&order, &facts, &BTreeMap::new(), &after(0)), Next::Impossible(_))
    };
    assert_eq!([7, 8].map(is_refused), [false, true]);
}

#[test]
fn link_without_auto_position_is_made_anew() {
    let goal = StepKind::CatchUp { donor: name(3), target: run(1, 12) };
    let by_position = |link: &mut ReplicaFacts| {
        off(link);
        link.auto_position = false;
    };
    assert_eq!(act(2, goal, &replica_of(3, by_position)), change_to_db3(None));
}

#[test]
fn apply() {
    let goal = |last| StepKind::Apply { target: run(1, last) };
    assert_eq!(act(2, goal(9), &replica(|_| {})), Next::Met);
    assert_eq!(act(2, goal(10), &replica(|_| {})), Next::Wait);
    assert_eq!(act(2, goal(10), &replica(off)), Next::Act(SqlAction::StartApplier));
    let why = format!("it has no relay log that contains {}:1-10", uuid(1));
    assert_eq!(act(2, goal(10), &alone()), impossible(&why));
}

#[test]
fn candidate_is_probed_briefly_while_it_applies_its_relay_log() {
    let mut order = order(2, StepKind::Apply { target: run(1, 10) });
    assert!(super::look::is_brief(&order));
    order.is_repair = true;
    assert!(!super::look::is_brief(&order));
}

#[test]
fn detach() {
    let goal = || StepKind::Detach;
    assert_eq!(act(2, goal(), &replica(|_| {})), Next::Act(SqlAction::StopReplica));
    let applying = |link: &mut ReplicaFacts| link.receiver = Receiver::Off;
    assert_eq!(act(2, goal(), &replica(applying)), Next::Act(SqlAction::StopApplier));
    assert_eq!(act(2, goal(), &replica(off)), Next::Act(SqlAction::ForgetSource));
    // A donor may have sent more than was asked for: it is applied, never thrown away.
    let more = |applier: Applier| {
        replica(|link| {
            (link.receiver, link.applier, link.retrieved) = (Receiver::Off, applier, run(1, 12));
        })
    };
    assert_eq!(act(2, goal(), &more(Applier::On)), Next::Wait);
    assert_eq!(act(2, goal(), &more(Applier::Off)), Next::Act(SqlAction::StartApplier));
    let broken = Applier::Broken { code: 1062, text: "duplicate".into() };
    assert_eq!(act(2, goal(), &more(broken)), Next::Act(SqlAction::ForgetSource));
    let mut flagged = alone();
    flagged.semi_sync = Some(SemiSync { replica_enabled: true, ..SemiSync::default() });
    let unflag = SqlAction::SetSemiSyncReplica { on: false };
    assert_eq!(act(2, goal(), &flagged), Next::Act(unflag));
    assert_eq!(act(2, goal(), &alone()), Next::Met);
}

fn follow(acker: bool) -> StepKind {
    StepKind::Follow { source: name(3), acker, options: LinkOptions::default() }
}

#[test]
fn follow_brings_a_replica_over_step_by_step() {
    let flag = |on| Next::Act(SqlAction::SetSemiSyncReplica { on });
    assert_eq!(act(2, follow(true), &replica(|_| {})), Next::Act(SqlAction::StopReceiver));
    assert_eq!(act(2, follow(true), &replica(off)), change_to_db3(None));
    assert_eq!(act(2, follow(true), &replica_of(3, off)), Next::Act(SqlAction::StartReplica));
    let connecting = |link: &mut ReplicaFacts| link.receiver = Receiver::Connecting;
    assert_eq!(act(2, follow(true), &replica_of(3, connecting)), Next::Wait);
    assert_eq!(act(2, follow(true), &replica_of(3, |_| {})), Next::Met);
    // The flag is set while the receiver is off: it counts from the next connection on.
    assert_eq!(act(2, follow(false), &replica_of(3, off)), flag(false));
    let stop = Next::Act(SqlAction::StopReceiver);
    assert_eq!(act(2, follow(false), &replica_of(3, |_| {})), stop);
    let mut idle = replica_of(3, |_| {});
    idle.semi_sync = Some(SemiSync { replica_enabled: true, ..SemiSync::default() });
    // Flagged while it ran: by somebody else, or its receiver was started by hand meanwhile.
    assert_eq!(act(2, follow(true), &idle), stop);
    let seen = BTreeMap::from([(name(3), primary_facts(3, run(1, 10)))]);
    let started = next(&order(2, follow(true)), &idle, &seen, &after(1));
    assert_eq!(started, Next::Settle, "it has just been started");
    // The other way round it goes on acknowledging.
    let mut active = replica_of(3, |_| {});
    active.semi_sync = Some(SemiSync { replica_active: true, ..SemiSync::default() });
    assert_eq!(act(2, follow(false), &active), stop);
    assert_eq!(next(&order(2, follow(false)), &active, &seen, &after(2)), stop);
    assert_eq!(act(2, follow(false), &alone()), change_to_db3(Some(LinkOptions::default())));
}

#[test]
fn repair_of_an_acker_ends_once_it_replicates_if_a_plugin_is_missing() {
    let source_only = SemiSync { has_source: true, ..SemiSync::default() };
    let both = SemiSync { has_replica: true, ..source_only.clone() };
    for (ours, theirs) in
        [(None, Some(both.clone())), (Some(source_only), Some(both.clone())), (Some(both), None)]
    {
        let source = ServerFacts { semi_sync: theirs, ..primary_facts(3, run(1, 9)) };
        let seen = BTreeMap::from([(name(3), source)]);
        let of = |is_repair, facts: ServerFacts| {
            let order = StepOrder { primary: Some(name(3)), is_repair, ..order(2, follow(true)) };
            next(&order, &ServerFacts { semi_sync: ours.clone(), ..facts }, &seen, &after(1))
        };
        assert_eq!(of(true, replica_of(3, off)), Next::Act(SqlAction::StartReplica));
        assert_eq!(of(true, replica_of(3, |_| {})), Next::Met);
        assert_ne!(of(false, replica_of(3, |_| {})), Next::Met, "a failover needs its acker");
    }
}

#[test]
fn what_a_donor_would_execute_only_later_is_taken_from_its_relay_logs() {
    let goal = || StepKind::CatchUp { donor: name(3), target: run(1, 12) };
    let donor = |lag: u64, executed: u64| {
        let mut facts = replica_facts(3, 1, run(1, executed));
        (link(&mut facts).retrieved, link(&mut facts).lag_seconds) = (run(1, 12), Some(lag));
        BTreeMap::from([(name(3), facts)])
    };
    let ask = |order: &StepOrder, facts: &ServerFacts, seen: &BTreeMap<_, _>| {
        next(order, facts, seen, &after(0))
    };
    let idle = replica(|link| (link.receiver, link.applier) = (Receiver::Off, Applier::Off));
    let lacks = run(1, 12).minus(&run(1, 9));
    let carry = Next::Carry(Box::new(Rescue {
        from: name(3),
        gtids: lacks,
        pieces: vec![],
        is_needed: true,
    }));
    let mut order = order(2, goal());
    assert_eq!(ask(&order, &idle, &donor(2, 10)), carry);
    assert_eq!(ask(&order, &idle, &donor(1, 10)), change_to_db3(None), "it is done in a moment");
    assert_eq!(ask(&order, &idle, &donor(2, 12)), change_to_db3(None), "it has it");
    assert_eq!(ask(&order, &replica(|_| {}), &donor(2, 10)), Next::Act(SqlAction::StopReceiver));
    let mut brought = idle.clone();
    brought.rescue = Some(Applier::On);
    assert_eq!(ask(&order, &brought, &donor(2, 10)), Next::Wait);
    brought.executed = run(1, 12);
    assert_eq!(ask(&order, &brought, &donor(2, 10)), Next::Act(SqlAction::DropRescued));
    // One that leaves something out hands on empty transactions.
    let mut filtered = donor(0, 12);
    link(filtered.get_mut(&name(3)).expect("db3 is seen")).filters = "Replicate_Do_DB: a".into();
    assert_eq!(ask(&order, &idle, &filtered), carry);
    // It could not be read: so it is waited for.
    let outcome = Some(StepOutcome::failed("no login".into()));
    let (term, took_us) = (Term(TERM), Micros(1));
    order.record.runs.push(StepRun { term, begun: 1, outcome, took_us, ended_at_us: None });
    assert_eq!(ask(&order, &idle, &donor(2, 10)), change_to_db3(None));
    assert_eq!(ask(&order, &idle, &filtered), carry, "there is no other way");
    assert_eq!(ask(&order, &idle, &BTreeMap::new()), Next::Wait);
}

#[test]
fn replica_that_is_far_behind_follows_at_once_where_its_applier_may_run_on() {
    let late = |applier: Applier| {
        replica(|link| {
            (link.receiver, link.applier, link.retrieved) = (Receiver::Off, applier, run(1, 12));
        })
    };
    let next = |goal: StepKind, facts: &ServerFacts| {
        let seen = BTreeMap::from([(name(3), primary_facts(3, run(1, 12)))]);
        next(&order(2, goal), facts, &seen, &after(0))
    };
    let (host, account) = ("10.0.0.3".into(), "repl2".into());
    let repoint = Next::Act(SqlAction::RepointReceiver { host, port: 3306, account });
    assert_eq!(next(follow(true), &late(Applier::On)), repoint);
    assert_eq!(next(follow(true), &late(Applier::Off)), Next::Act(SqlAction::StartApplier));
    // A candidate applies what it has before it asks a donor, who may lack it.
    let catch_up = StepKind::CatchUp { donor: name(3), target: run(1, 20) };
    assert_eq!(next(catch_up, &late(Applier::On)), Next::Wait);
    let mut old = late(Applier::On);
    old.version = "5.6.51".into();
    assert_eq!(next(follow(true), &old), Next::Wait);
}

#[test]
fn repair_gives_a_channel_the_defined_host_only_if_its_own_address_leads_nowhere() {
    let next = |receiver, has_error: bool, was_connecting| {
        let mut facts = replica_of(3, |link| {
            link.receiver = receiver;
            link.receiver_error = has_error.then(|| (2003, "no route to host".into()));
        });
        facts.conditions.has_source_alias = true;
        let order = StepOrder { primary: Some(name(3)), is_repair: true, ..order(2, follow(true)) };
        let seen = BTreeMap::from([(name(3), primary_facts(3, run(1, 9)))]);
        next(&order, &facts, &seen, &Run { was_connecting, ..after(1) })
    };
    let (host, account) = ("10.0.0.3".into(), "repl2".into());
    let repoint = Next::Act(SqlAction::RepointReceiver { host, port: 3306, account });
    assert_eq!(next(Receiver::Connecting, false, true), Next::Act(SqlAction::StopReceiver));
    assert_eq!(next(Receiver::Off, false, true), repoint);
    assert_eq!(next(Receiver::Off, true, false), repoint);
    assert_eq!(next(Receiver::Off, false, false), Next::Act(SqlAction::StartReplica));
    assert_eq!(next(Receiver::On, false, false), Next::Met);
}

/// The candidate of a switchover has yet to apply what a former primary wrote: the one in force has it.
#[test]
fn follow_waits_for_a_candidate_that_lacks_what_the_primary_has_of_another_server() {
    let all = run(1, 9).union(&GtidSet::run(&uuid(5), 1, 4));
    let mut facts = replica(|_| {});
    facts.executed = all.clone();
    let follows = |primary: &GtidSet| {
        let seen = BTreeMap::from([
            (name(1), primary_facts(1, primary.clone())),
            (name(3), replica_facts(3, 1, run(1, 9))),
        ]);
        next(&order(2, follow(true)), &facts, &seen, &after(0))
    };
    assert_eq!(follows(&all), Next::Act(SqlAction::StopReceiver));
    let why = format!("it has transactions that db3 lacks: {}:1-4", uuid(5));
    assert_eq!(follows(&run(1, 9)), impossible(&why));
}

#[test]
fn replica_that_does_not_know_how_far_it_had_applied_begins_anew_behind_the_primary_alone() {
    let lost = |code| {
        replica(|link| {
            off(link);
            link.applier = Applier::Broken { code, text: "no metadata".into() };
        })
    };
    let behind = |source| StepKind::Follow {
        source: name(source),
        acker: true,
        options: LinkOptions::default(),
    };
    for code in [1872, 13124] {
        assert_eq!(act(2, behind(1), &lost(code)), Next::Act(SqlAction::ForgetSource));
    }
    // The candidate of a switchover may lack what this one acknowledged.
    let why = impossible("it lost its position in its relay log, which may still be needed");
    assert_eq!(act(2, behind(3), &lost(13124)), why);
    let mut reads = lost(13124);
    reads.replica.as_mut().expect("it has a source").receiver = Receiver::On;
    assert_ne!(act(2, behind(1), &reads), Next::Act(SqlAction::ForgetSource));
}

#[test]
fn repair_discards_a_relay_log_that_a_power_cut_has_torn() {
    let next = |is_repair, uptime_seconds, receiver| {
        let applier = Applier::Broken { code: 13121, text: "relay log read failure".into() };
        let facts = replica(|link| (link.receiver, link.applier) = (receiver, applier));
        let options = LinkOptions::default();
        let follow = order(2, StepKind::Follow { source: name(1), acker: true, options });
        let seen = [(name(1), primary_facts(1, run(1, 9)))].into();
        let facts = ServerFacts { uptime_seconds, ..facts };
        super::goal::next(&StepOrder { is_repair, ..follow }, &facts, &seen, &after(0))
    };
    let forget = Next::Act(SqlAction::ForgetSource);
    assert_eq!(next(true, 5, Receiver::On), Next::Act(SqlAction::StopReceiver));
    assert_eq!(next(true, 5, Receiver::Off), forget);
    assert_ne!(next(true, 3600, Receiver::Off), forget);
    assert_ne!(next(false, 5, Receiver::Off), forget);
}

#[test]
fn follow_that_cannot_be() {
    let refused = |link: &mut ReplicaFacts| {
        off(link);
        link.receiver_error = Some((1236, "more GTIDs".into()));
    };
    let why = impossible("its receiver stopped with error 1236: more GTIDs");
    assert_eq!(act(2, follow(true), &replica_of(3, refused)), why);
    let broken = |link: &mut ReplicaFacts| {
        link.applier = Applier::Broken { code: 1062, text: "duplicate".into() };
    };
    let why = impossible("its applier stopped with error 1062: duplicate");
    let is_stopped_too = |link: &mut ReplicaFacts| {
        off(link);
        broken(link);
    };
    assert_eq!(act(2, follow(true), &replica_of(3, is_stopped_too)), why);
    assert_eq!(act(2, follow(true), &replica_of(3, broken)), Next::Met);
}

#[test]
fn follow_is_refused_to_a_server_with_transactions_that_its_source_lacks() {
    let mut errant = replica_of(3, off);
    errant.executed = run(1, 9).union(&run(2, 1));
    let why = impossible(&format!("it has transactions that db3 lacks: {}:1", uuid(2)));
    for acker in [true, false] {
        assert_eq!(act(2, follow(acker), &errant), why);
    }
    // Those that it got from its source just now are not errant, although the look is older.
    errant.executed = run(1, 9).union(&run(3, 4));
    assert_eq!(act(2, follow(true), &errant), Next::Act(SqlAction::StartReplica));
    // A source that does not answer says nothing.
    let order = order(2, follow(true));
    assert_eq!(next(&order, &replica_of(3, off), &BTreeMap::new(), &after(0)), Next::Wait);
}

#[test]
fn server_that_takes_writes_is_made_harmless_in_the_order_that_answers_nobody_ok() {
    let mut facts = primary_facts(2, run(1, 9));
    let mut acts = Vec::new();
    while let Next::Act(action) = act(2, StepKind::MakeReadOnly, &facts) {
        match &action {
            SqlAction::SetOffline { on } => facts.offline = *on,
            SqlAction::EndWaits => facts.semi_sync.get_or_insert_default().source_enabled = false,
            SqlAction::SetReadOnly => (facts.read_only, facts.super_read_only) = (true, true),
            other => panic!("{other:?} is no way to be harmless"),
        }
        acts.push(action);
    }
    let expected = [
        SqlAction::SetOffline { on: true },
        SqlAction::EndWaits,
        SqlAction::SetReadOnly,
        SqlAction::SetOffline { on: false },
    ];
    assert_eq!(acts, expected);
    assert_eq!(act(2, StepKind::MakeReadOnly, &facts), Next::Met);
    let mut half = facts.clone();
    half.super_read_only = false;
    assert_eq!(act(2, StepKind::MakeReadOnly, &half), Next::Act(SqlAction::SetReadOnly));
    // Without offline_mode clients are cut as it is made read-only.
    let mut other = of_mariadb(primary_facts(2, run(1, 9)));
    assert_eq!(act(2, StepKind::MakeReadOnly, &other), Next::Act(SqlAction::SetReadOnly));
    (other.read_only, other.super_read_only) = (true, true);
    assert_eq!(act(2, StepKind::MakeReadOnly, &other), Next::Act(SqlAction::EndWaits));
    other.semi_sync = None;
    assert_eq!(act(2, StepKind::MakeReadOnly, &other), Next::Met);
    // Whoever is to follow is made harmless first.
    let primary = primary_facts(2, run(1, 9));
    let offline = Next::Act(SqlAction::SetOffline { on: true });
    assert_eq!(act(2, follow(true), &primary), offline);
}

/// db2 is to be opened with one acknowledgement of db3.
fn open(facts: &ServerFacts, db3: Option<ServerFacts>) -> Next {
    let goal = StepKind::OpenForWrites { acks: 1, ackers: names(&[3]), recruits: names(&[2, 3]) };
    let seen: BTreeMap<ServerName, ServerFacts> =
        db3.into_iter().map(|facts| (name(3), facts)).collect();
    next(&order(2, goal), facts, &seen, &after(0))
}

fn acker(change: impl FnOnce(&mut ServerFacts)) -> Option<ServerFacts> {
    let mut facts = replica_facts(3, 2, run(1, 9));
    change(&mut facts);
    Some(facts)
}

#[test]
fn open_for_writes_waits_for_acknowledgers_seen_on_themselves() {
    assert_eq!(open(&alone(), None), Next::Wait);
    assert_eq!(open(&alone(), acker(|f| link(f).receiver = Receiver::Connecting)), Next::Wait);
    assert_eq!(open(&alone(), acker(|f| f.semi_sync = Some(SemiSync::default()))), Next::Wait);
    let elsewhere = acker(|f| link(f).source_host = "10.0.0.9".into());
    assert_eq!(open(&alone(), elsewhere), Next::Wait);
}

#[test]
fn open_for_writes_turns_semi_sync_on_before_it_lets_anybody_write() {
    let on = SqlAction::SetSemiSyncSource { on: true, acks: 1 };
    assert_eq!(open(&alone(), acker(|_| {})), Next::Act(on.clone()));
    let mut armed = alone();
    let whole = primary_facts(2, run(1, 9)).semi_sync;
    let but = |change: fn(&mut SemiSync)| {
        let mut semi_sync = whole.clone().unwrap_or_default();
        change(&mut semi_sync);
        Some(semi_sync)
    };
    // A commit that waits for a while only, or for nobody where nobody is, is no promise.
    let lacking: [fn(&mut SemiSync); 5] = [
        |s| s.acks = 2,
        |s| s.source_enabled = false,
        |s| s.after_sync = false,
        |s| s.wait_no_replica = false,
        |s| s.timeout_ms = 10_000,
    ];
    for lack in lacking {
        armed.semi_sync = but(lack);
        assert_eq!(open(&armed, acker(|_| {})), Next::Act(on.clone()));
    }
    armed.semi_sync = whole.clone();
    assert_eq!(open(&armed, acker(|_| {})), Next::Act(SqlAction::SetWritable));
    armed.read_only = false;
    assert_eq!(open(&armed, acker(|_| {})), Next::Act(SqlAction::SetWritable));
    armed.super_read_only = false;
    assert_eq!(open(&armed, acker(|_| {})), Next::Met);
    armed.offline = true;
    let online = SqlAction::SetOffline { on: false };
    assert_eq!(open(&armed, acker(|_| {})), Next::Act(online));
}

#[test]
fn server_that_was_told_to_wait_for_acknowledgements_is_opened_at_once() {
    let on = SqlAction::SetSemiSyncSource { on: true, acks: 1 };
    let goal = || StepKind::OpenForWrites { acks: 1, ackers: names(&[3]), recruits: names(&[3]) };
    let order = |goal| order(2, goal);
    assert_eq!(then(&order(goal()), &alone(), &on), Some(SqlAction::SetWritable));
    let reopen = StepKind::Reopen { acks: 1 };
    assert_eq!(then(&order(reopen), &alone(), &on), Some(SqlAction::SetWritable));
    assert_eq!(then(&order(goal()), &alone(), &SqlAction::SetWritable), None);
    let arm = StepKind::Arm { acks: 1, ackers: names(&[3]), by: ann() };
    assert_eq!(then(&order(arm), &alone(), &on), None, "its writes go on");
}

#[test]
fn only_an_acker_of_a_promotion_is_started_directly_after_it_was_repointed() {
    let (host, account) = ("10.0.0.3".into(), "repl2".into());
    let repoint = SqlAction::RepointReceiver { host, port: 3306, account };
    let after = |acker, is_repair| {
        let goal = StepKind::Follow { source: name(3), acker, options: LinkOptions::default() };
        then(
            &StepOrder { primary: Some(name(3)), is_repair, ..order(2, goal) },
            &replica(off),
            &repoint,
        )
    };
    assert_eq!(after(true, false), Some(SqlAction::StartReplica));
    assert_eq!(after(false, false), None, "an operator may have stopped its receiver");
    assert_eq!(after(true, true), None);
}

#[test]
fn candidate_stops_acknowledging_directly_after_its_channel_was_removed() {
    let after = |facts, done| then(&order(2, StepKind::Detach), &facts, &done);
    let disable = SqlAction::SetSemiSyncReplica { on: false };
    assert_eq!(after(replica(off), SqlAction::ForgetSource), Some(disable));
    assert_eq!(
        after(ServerFacts { semi_sync: None, ..replica(off) }, SqlAction::ForgetSource),
        None
    );
    assert_eq!(
        after(replica(off), SqlAction::StopApplier),
        None,
        "a probe must show an applied relay log"
    );
}

#[test]
fn open_for_writes_that_would_not_be_safe() {
    let back = acker(|facts| link(facts).source_host = "10.0.0.1".into());
    let why = impossible("db3 replicates from a replaced primary again");
    assert_eq!(open(&alone(), back), why);
    let why = impossible("it still receives from another server");
    assert_eq!(open(&replica(|_| {}), acker(|_| {})), why);
    let mut bare = alone();
    bare.semi_sync = None;
    let why = impossible("the semi-sync plugins are not installed");
    assert_eq!(open(&bare, acker(|_| {})), why);
}

#[test]
fn open_for_writes_without_acknowledgements_waits_for_nobody() {
    let goal = || StepKind::OpenForWrites { acks: 0, ackers: names(&[]), recruits: names(&[2, 3]) };
    let mut facts = alone();
    assert_eq!(act(2, goal(), &facts), Next::Act(SqlAction::SetWritable));
    (facts.read_only, facts.super_read_only) = (false, false);
    assert_eq!(act(2, goal(), &facts), Next::Met);
}

#[test]
fn openings_and_followers_have_witnesses() {
    let goal = StepKind::OpenForWrites { acks: 1, ackers: names(&[3]), recruits: names(&[2, 3]) };
    assert_eq!(witnesses(&order(1, goal)), [name(2), name(3)]);
    assert_eq!(witnesses(&order(2, follow(true))), [name(1), name(3)]);
    // The old primary of a switchover, which was not stopped, only if its acknowledgements are needed.
    let open =
        |acks| StepKind::OpenForWrites { acks, ackers: names(&[1, 3]), recruits: names(&[2, 3]) };
    assert_eq!(witnesses(&order(2, open(1))), [name(2), name(3)]);
    assert_eq!(witnesses(&order(2, open(2))), [name(1), name(2), name(3)]);
    assert_eq!(witnesses(&order(2, StepKind::Detach)), []);
}

#[test]
fn wake_writes_once_and_its_commit_is_the_proof() {
    let mut facts = primary_facts(1, run(1, 9));
    let wake = |facts: &ServerFacts, acts| {
        next(&order(1, StepKind::Wake), facts, &BTreeMap::new(), &after(acts))
    };
    let id = StepId { epoch: Epoch(1), seq: 4 };
    assert_eq!(wake(&facts, 0), Next::Act(SqlAction::WriteMarker { step: id }));
    assert_eq!(wake(&facts, 1), Next::Met);
    facts.semi_sync.get_or_insert_default().waiting = 3;
    assert_eq!(wake(&facts, 1), Next::Met, "who waits now has come since");
    facts.read_only = true;
    assert_eq!(wake(&facts, 0), Next::Met);
}

#[test]
fn arm_sets_the_number_when_enough_are_connected_and_commits_a_marker_under_it() {
    let goal = |acks| StepKind::Arm { acks, ackers: names(&[2, 3]), by: ann() };
    let mut facts = primary_facts(1, run(1, 9));
    let acker = |server| (name(server), replica_facts(server, 1, run(1, 9)));
    let (one, two) = ([acker(2)].into(), [acker(2), acker(3)].into());
    let arm = |acks, facts: &ServerFacts, seen: &BTreeMap<_, _>, acts| {
        next(&order(1, goal(acks)), facts, seen, &after(acts))
    };
    let set = |on, acks| Next::Act(SqlAction::SetSemiSyncSource { on, acks });
    assert_eq!(witnesses(&order(1, goal(2))), [name(2), name(3)]);
    // Not for as long as writes go on.
    assert_eq!(arm(2, &facts, &one, 0), Next::Settle);
    assert_eq!(arm(2, &facts, &two, 0), set(true, 2));
    facts.semi_sync.get_or_insert_default().acks = 2;
    let id = StepId { epoch: Epoch(1), seq: 4 };
    assert_eq!(arm(2, &facts, &two, 1), Next::Act(SqlAction::WriteMarker { step: id }));
    assert_eq!(arm(2, &facts, &two, 2), Next::Met);
    let why = "another client keeps changing its semi-sync settings";
    assert_eq!(arm(1, &facts, &two, 1), impossible(why));
    // A run lost before its marker: it is written again.
    assert_eq!(arm(2, &facts, &two, 0), set(true, 2));
    assert_eq!(arm(0, &facts, &one, 0), set(false, 0));
    facts.semi_sync.get_or_insert_default().source_enabled = false;
    assert_eq!(arm(0, &facts, &one, 1), Next::Met);
    facts.read_only = true;
    assert_eq!(arm(1, &facts, &two, 0), impossible("it is not writable, so no commit is waiting"));
}

#[test]
fn lock_out_locks_ends_the_connections_and_commits_a_marker_without_the_one_locked_out() {
    let goal = || StepKind::LockOut { server: name(3), account: "repl3".into() };
    let mut facts = primary_facts(1, run(1, 9));
    let lock =
        |facts: &ServerFacts, acts| next(&order(1, goal()), facts, &BTreeMap::new(), &after(acts));
    let account = || "repl3".to_owned();
    assert_eq!(lock(&facts, 0), Next::Act(SqlAction::LockAccount { account: account() }));
    assert_eq!(lock(&facts, 1), impossible("account repl3 is still in use"));
    let inbound = facts.inbound.get_or_insert_default();
    inbound.locked.insert(account());
    assert_eq!(lock(&facts, 1), impossible("account repl3 is still in use"));
    facts.inbound.get_or_insert_default().connected.remove("repl3");
    let id = StepId { epoch: Epoch(1), seq: 4 };
    assert_eq!(lock(&facts, 1), Next::Act(SqlAction::WriteMarker { step: id }));
    assert_eq!(lock(&facts, 2), Next::Met);
    // It acknowledged, perhaps, what no other has: the marker is written in every run.
    assert_eq!(lock(&facts, 0), Next::Act(SqlAction::LockAccount { account: account() }));
    facts.inbound = None;
    assert!(matches!(lock(&facts, 2), Next::Impossible(_)), "unknown is not shut");
}

#[test]
fn mariadb_locks_and_unlocks_an_account_although_its_probe_reads_no_accounts() {
    let facts = ServerFacts { inbound: None, ..of_mariadb(primary_facts(1, run(1, 9))) };
    let turn = |goal, acts| next(&order(1, goal), &facts, &BTreeMap::new(), &after(acts));
    let account = || "repl3".to_owned();
    let lock = |acts| turn(StepKind::LockOut { server: name(3), account: account() }, acts);
    assert_eq!(lock(0), Next::Act(SqlAction::LockAccount { account: account() }));
    assert!(matches!(lock(1), Next::Act(SqlAction::WriteMarker { .. })));
    assert_eq!(lock(2), Next::Met);
    let unlock = |acts| turn(StepKind::LetIn { server: name(3), account: account() }, acts);
    assert_eq!(unlock(0), Next::Act(SqlAction::UnlockAccount { account: account() }));
    assert_eq!(unlock(1), Next::Met);
}

#[test]
fn let_in_unlocks_and_leaves_a_replica_read_only() {
    let goal = StepKind::LetIn { server: name(3), account: "repl3".into() };
    let mut facts = replica(|_| {});
    facts.inbound.get_or_insert_default().locked.insert("repl3".into());
    let unlock = SqlAction::UnlockAccount { account: "repl3".into() };
    assert_eq!(act(2, goal.clone(), &facts), Next::Act(unlock));
    facts.inbound.get_or_insert_default().locked.clear();
    assert_eq!(act(2, goal.clone(), &facts), Next::Met);
    facts.super_read_only = false;
    assert_eq!(act(2, goal, &facts), Next::Act(SqlAction::SetReadOnly));
}

#[test]
fn harden_sets_what_is_missing_one_after_the_other() {
    let settings = [Setting::SyncBinlog, Setting::BootReadOnly].into();
    let goal = StepKind::Harden { settings, by: ann() };
    let mut facts = replica(|_| {});
    (facts.sync_binlog, facts.boot) = (0, Boot::Unknown);
    let persist = |setting| Next::Act(SqlAction::Persist { setting });
    assert_eq!(act(2, goal.clone(), &facts), persist(Setting::SyncBinlog));
    facts.sync_binlog = 1;
    assert_eq!(act(2, goal.clone(), &facts), persist(Setting::BootReadOnly));
    (facts.boot, facts.conditions.is_boot_persisted) = (Boot::ReadOnly, true);
    assert_eq!(act(2, goal, &facts), Next::Met);
}

#[test]
fn link_is_changed_while_others_acknowledge_and_its_applier_runs() {
    let goal = |account: Option<&str>| StepKind::Relink {
        renews_password: false,
        account: account.map(str::to_owned),
        heartbeat_ms: Millis(500),
        acks: 1,
        ackers: names(&[2, 3]),
        by: ann(),
    };
    let third = replica_facts(3, 1, run(1, 9));
    let relink = |facts: &ServerFacts, third: &ServerFacts| {
        let seen = BTreeMap::from([(name(3), third.clone())]);
        next(&order(2, goal(Some("own"))), facts, &seen, &after(0))
    };
    assert_eq!(witnesses(&order(2, goal(None))), [name(3)]);
    let facts = replica(|_| {});
    assert_eq!(relink(&facts, &third), Next::Act(SqlAction::StopReceiver));
    let mut idle = third.clone();
    idle.semi_sync.get_or_insert_default().replica_active = false;
    assert!(matches!(relink(&facts, &idle), Next::Impossible(_)), "commits would wait");
    let halted = replica(|link| link.applier = Applier::Off);
    assert!(matches!(relink(&halted, &third), Next::Impossible(_)), "the relay log would be lost");
    let stopped =
        |last| replica(|link| (link.receiver, link.retrieved) = (Receiver::Off, run(1, last)));
    assert_eq!(relink(&of_mariadb(stopped(10)), &idle), Next::Wait);
    let change = SqlAction::ChangeLink {
        host: "10.0.0.1".into(),
        port: 3306,
        account: Some("own".into()),
        heartbeat_ms: 500,
    };
    assert_eq!(relink(&stopped(10), &idle), Next::Act(change));
    let changed =
        |receiver| replica(|link| (link.receiver, link.account) = (receiver, "own".into()));
    assert_eq!(relink(&changed(Receiver::Off), &idle), Next::Act(SqlAction::StartReceiver));
    assert_eq!(relink(&changed(Receiver::Connecting), &idle), Next::Wait);
    let mut back = changed(Receiver::On);
    assert_eq!(relink(&back, &idle), Next::Met);
    back.semi_sync.get_or_insert_default().replica_active = false;
    assert_eq!(relink(&back, &idle), Next::Settle);
}

#[test]
fn account_is_made_on_a_primary_whose_commits_wait_for_nobody_who_is_missing() {
    let goal = || StepKind::MakeAccount {
        account: "own".into(),
        acks: 1,
        ackers: names(&[2, 3]),
        by: ann(),
    };
    let facts = primary_facts(1, run(1, 9));
    let acker = BTreeMap::from([(name(3), replica_facts(3, 1, run(1, 9)))]);
    let make = |seen: &BTreeMap<ServerName, ServerFacts>, acts| {
        next(&order(1, goal()), &facts, seen, &after(acts))
    };
    assert_eq!(make(&acker, 0), Next::Act(SqlAction::MakeAccount { account: "own".into() }));
    assert_eq!(make(&acker, 1), Next::Met);
    assert!(matches!(make(&BTreeMap::new(), 0), Next::Impossible(_)), "logins would wait, too");
    assert_eq!(act(2, goal(), &replica(|_| {})), impossible("it is not writable"));
}

#[test]
fn what_is_done_on_the_host_cannot_be_done_on_the_server() {
    let goals = [
        StepKind::Fence { vips: Vec::new() },
        StepKind::TakeVip { vip: vip() },
        StepKind::DropVips { vips: Vec::new() },
    ];
    for goal in goals {
        assert!(goal.is_remote());
        let why = impossible("this step acts on the host, not on the server");
        assert_eq!(act(2, goal, &alone()), why);
    }
}

#[test]
fn received_set_is_what_was_executed_and_what_is_in_the_relay_log() {
    let facts = replica(|link| link.retrieved = run(1, 12));
    assert_eq!(facts.received(), run(1, 12));
    assert_eq!(GtidSet::empty().union(&alone().received()), run(1, 9));
}

#[test]
fn clone_goes_beside_the_data_of_a_server_that_no_account_can_write_to() {
    let seen = [1, 3].map(|it| (name(it), primary_facts(it, run(1, 9)))).into();
    for old_data in [OldData::Kept, OldData::KeptIfPossible] {
        let mut order = order(2, StepKind::Rebuild { donor: name(3), extra: run(2, 2) });
        order.step_options.old_data = old_data;
        let mut facts = ServerFacts { executed: run(1, 9).union(&run(2, 2)), ..alone() };
        let copied = Run { has_copied: true, ..Run::default() };
        assert_eq!(next(&order, &facts, &seen, &Run::default()), Next::Copy);
        assert_eq!(next(&order, &facts, &seen, &copied), Next::Swap);
        let running = ServerFacts { executed: facts.executed.clone(), ..replica(|_| ()) };
        let asks_host_first = next(&order, &running, &seen, &Run::default()) == Next::Copy;
        assert_eq!(asks_host_first, old_data == OldData::Kept);
        facts.super_read_only = false;
        assert_eq!(next(&order, &facts, &seen, &Run::default()), Next::Act(SqlAction::SetReadOnly));
        facts.executed = run(1, 9).union(&run(2, 3));
        let after_write = next(&order, &facts, &seen, &copied);
        assert!(matches!(after_write, Next::Impossible(_)), "{after_write:?}");
    }
}

#[test]
fn rebuild_that_overwrites_cuts_clients_then_copies_then_forgets_what_the_copy_follows() {
    let goal = || StepKind::Rebuild { donor: name(3), extra: run(2, 2) };
    let with = |change: fn(&mut ServerFacts)| {
        let mut facts = alone();
        facts.executed = run(1, 9).union(&run(2, 2));
        change(&mut facts);
        let seen = [1, 3].map(|it| (name(it), primary_facts(it, run(1, 9)))).into();
        next(&order(2, goal()), &facts, &seen, &Run { overwrites: true, ..Run::default() })
    };
    assert_eq!(with(|f| f.read_only = false), impossible("it is writable"));
    let offline = |on| Next::Act(SqlAction::SetOffline { on });
    assert_eq!(with(|_| {}), offline(true));
    assert_eq!(with(|f| f.offline = true), Next::Act(SqlAction::AllowRebuild));
    let (host, account) = ("10.0.0.3".into(), "conclave".into());
    let copy = SqlAction::Clone { into: None, host, port: 3306, account };
    assert_eq!(with(|f| (f.offline, f.super_read_only) = (true, false)), Next::Act(copy));
    // Stopped half-way by a new leader after the copy, or just booted with it.
    let rebuilt = |change: fn(&mut ServerFacts)| {
        let mut facts = replica(off);
        change(&mut facts);
        act(2, goal(), &facts)
    };
    assert_eq!(rebuilt(|f| f.super_read_only = false), Next::Act(SqlAction::SetReadOnly));
    assert_eq!(rebuilt(|f| f.offline = true), offline(false));
    assert_eq!(rebuilt(|_| {}), Next::Act(SqlAction::ForgetSource));
    assert_eq!(act(2, goal(), &alone()), Next::Met);
}

#[test]
fn backup_and_hook_copy_under_the_proofs_of_a_clone_and_a_hook_that_changes_nothing_fails() {
    use crate::model::Copier;
    let with = |copier: &Copier, has_copied, primarys| {
        let mut order = order(2, StepKind::Rebuild { donor: name(3), extra: run(2, 2) });
        order.step_options.copier = copier.clone();
        let facts = ServerFacts { executed: run(1, primarys).union(&run(2, 2)), ..alone() };
        let seen = [1, 3].map(|it| (name(it), primary_facts(it, run(1, 9)))).into();
        next(&order, &facts, &seen, &Run { has_copied, ..Run::default() })
    };
    let (backup, hook) = (&Copier::Backup, &Copier::Hook("restore".into()));
    assert_eq!(
        [with(backup, false, 9), with(hook, false, 9), with(backup, true, 9)],
        [Next::Copy, Next::Copy, Next::Swap]
    );
    for refused in [
        with(backup, false, 10),
        with(backup, true, 10),
        with(hook, false, 10),
        with(hook, true, 9),
    ] {
        assert!(matches!(refused, Next::Impossible(_)), "{refused:?}");
    }
    let mut order = order(2, StepKind::Rebuild { donor: name(3), extra: run(2, 2) });
    order.step_options.copier = hook.clone();
    let seen = [1, 3].map(|it| (name(it), primary_facts(it, run(1, 9)))).into();
    let of_clean =
        |has_copied| next(&order, &alone(), &seen, &Run { has_copied, ..Run::default() });
    assert_eq!(
        [of_clean(false), of_clean(true)],
        [Next::Copy, Next::Met],
        "only the hook's success ends the rebuild"
    );
}

#[test]
fn rebuild_changes_nothing_on_a_server_that_cannot_clone_the_donors_release() {
    let executed = run(1, 9).union(&run(2, 2));
    let facts = ServerFacts { version: "8.4.8".into(), executed, ..alone() };
    let (version, recipient) = ("9.7.4".into(), "8.4.8".into());
    let unfit = crate::model::UnfitDonor::OtherRelease { name: name(3), version, recipient };
    let next = act(2, StepKind::Rebuild { donor: name(3), extra: run(2, 2) }, &facts);
    assert_eq!(next, impossible(&unfit.to_string()));
}

#[test]
fn rebuild_is_impossible_while_the_donor_lacks_a_transaction_that_was_not_saved() {
    let facts = ServerFacts { executed: run(1, 10).union(&run(2, 2)), ..alone() };
    let next = act(2, StepKind::Rebuild { donor: name(3), extra: run(2, 2) }, &facts);
    let lost = run(1, 10).minus(&run(1, 9));
    assert_eq!(
        next,
        impossible(&format!("a clone would lose {lost}, which its donor db3 has not executed"))
    );
}

#[test]
fn donor_is_cloned_only_if_all_its_tables_are_known_to_be_innodb() {
    use crate::model::Inventory;
    let order = order(2, StepKind::Rebuild { donor: name(3), extra: run(2, 2) });
    let is_at_stake = |others: &[(&str, &str)], is_complete| {
        let others = others.iter().map(|it| (it.0.into(), it.1.into())).collect();
        let tables = Inventory { others, is_complete };
        super::goal::rebuild::rows_at_stake(&order, (&name(3), &tables)).is_some()
    };
    assert!(!is_at_stake(&[], true));
    assert!(is_at_stake(&[], false) && is_at_stake(&[("MyISAM", "app.m")], true));
}

#[test]
fn receiver_is_stopped_once_the_last_writes_of_the_closed_primary_are_in() {
    let closing = StepId { epoch: Epoch(1), seq: 3 };
    let mut facts = replica(|link| link.retrieved = run(1, 12));
    facts.executed = run(1, 9);
    let next = |executed, closed_with: Option<(u64, u64)>, facts: &ServerFacts| {
        let last_writes = Some(LastWrites { closing, executed });
        let order = StepOrder { last_writes, ..order(2, StepKind::StopReceiver) };
        let closed_with = closed_with.map(|(last, ms)| (run(1, last), Micros(ms * 1000)));
        next(&order, facts, &BTreeMap::new(), &Run { closed_with, ..Run::default() })
    };
    let stop = Next::Act(SqlAction::StopReceiver);
    assert_eq!(next(false, None, &facts), Next::Wait, "more may come");
    assert_eq!(next(false, Some((13, 9)), &facts), Next::Wait);
    assert_eq!(next(false, Some((12, 9)), &facts), stop);
    assert_eq!(next(false, Some((13, 2000)), &facts), stop, "it lags, and must not read on");
    assert_eq!(next(true, Some((13, 2000)), &facts), Next::Wait);
    assert_eq!(next(true, Some((12, 9)), &facts), Next::Wait, "the candidate executes them, too");
    facts.executed = run(1, 12);
    assert_eq!(next(true, Some((12, 9)), &facts), stop);
    assert_eq!(act(2, StepKind::StopReceiver, &facts), stop, "a failover waits for nothing");
    link(&mut facts).receiver = Receiver::Off;
    assert_eq!(next(false, None, &facts), Next::Met);
}

#[test]
fn clients_are_cut_only_where_nobody_can_write() {
    let mut facts = alone();
    facts.super_read_only = false;
    assert_eq!(act(2, StepKind::CutClients, &facts), impossible("it is writable"));
    facts.super_read_only = true;
    assert_eq!(act(2, StepKind::CutClients, &facts), Next::Act(SqlAction::CutClients));
    facts.offline = true;
    assert_eq!(act(2, StepKind::CutClients, &facts), Next::Met);
}

#[test]
fn writes_end_once_the_candidate_is_near_and_less_near_if_that_takes_long() {
    let (candidate, ackers) = (name(2), names(&[3]));
    let goal = StepKind::CloseForWrites { candidate, ackers, acks: 1 };
    let next = |behind: u64, waited: Micros| {
        let primary = primary_facts(1, run(1, 9000));
        let there = |server, upto| (name(server), replica_facts(server, 1, run(1, upto)));
        let seen = BTreeMap::from([there(2, 9000 - behind), there(3, 9000)]);
        next(&order(1, goal.clone()), &primary, &seen, &Run { waited, ..Run::default() })
    };
    let moment = Micros(1_000);
    assert!(matches!(next(8, moment), Next::Act(SqlAction::CloseForWrites { .. })));
    assert_eq!(next(9, moment), Next::Wait);
    // Under heavy load it may never come so near.
    for (ms, near) in [(700, 100), (1_199, 100), (1_200, 200), (2_700, 1_600), (60_000, 3_200)] {
        let waited = Micros(ms * 1_000);
        let closes = matches!(next(near, waited), Next::Act(SqlAction::CloseForWrites { .. }));
        assert!(closes, "{near} after {ms} ms");
        assert_eq!(next(near + 1, waited), Next::Wait, "{near} after {ms} ms");
    }
}

#[test]
fn super_read_only_of_another_session_does_not_prove_that_writes_have_ended() {
    let goal = StepKind::CloseForWrites { candidate: name(2), ackers: names(&[1, 3]), acks: 1 };
    let mut primary = primary_facts(1, run(1, 9));
    (primary.read_only, primary.super_read_only) = (true, true);
    let seen = BTreeMap::from([(name(2), replica_facts(2, 1, run(1, 9)))]);
    let after =
        |acts| next(&order(1, goal.clone()), &primary, &seen, &Run { acts, ..Run::default() });
    assert!(matches!(after(0), Next::Act(SqlAction::CloseForWrites { .. })));
    assert_eq!(after(1), Next::Met);
}

/// The lock that keeps privileged sessions from writing went with whoever had closed it.
#[test]
fn server_without_super_read_only_is_closed_anew_by_each_run_and_its_clients_are_cut_once() {
    let (candidate, ackers) = (name(2), names(&[]));
    let goal = StepKind::CloseForWrites { candidate, ackers, acks: 0 };
    let mut primary = primary_facts(1, run(1, 9));
    (primary.version, primary.read_only, primary.super_read_only) =
        ("11.8.9-MariaDB".into(), true, true);
    let seen = BTreeMap::from([(name(2), replica_facts(2, 1, run(1, 9)))]);
    let next = |goal: &StepKind, acts| {
        next(&order(1, goal.clone()), &primary, &seen, &Run { acts, ..Run::default() })
    };
    assert!(matches!(next(&goal, 0), Next::Act(SqlAction::CloseForWrites { .. })));
    assert!(!has_ended_writes(&primary, 0), "no receiver may be told yet that nothing follows");
    assert_eq!(next(&goal, 1), Next::Met);
    assert!(has_ended_writes(&primary, 1));
    assert_eq!(next(&StepKind::CutClients, 0), Next::Act(SqlAction::CutClients));
    assert_eq!(next(&StepKind::CutClients, 1), Next::Met);
}

fn rescue() -> Rescue {
    let gtids = GtidSet::run(&uuid(1), 10, 12);
    Rescue { from: name(1), gtids, pieces: Vec::new(), is_needed: false }
}

/// A stopped replica that has executed so much, with the channel for rescued transactions as given.
fn rescuing(executed: u64, channel: Option<Applier>) -> ServerFacts {
    let mut facts = replica(|link| {
        (link.receiver, link.applier) = (Receiver::Off, Applier::Off);
    });
    (facts.executed, facts.rescue) = (run(1, executed), channel);
    facts
}

fn broken() -> Applier {
    Applier::Broken { code: 1062, text: "duplicate".into() }
}

#[test]
fn rescue_is_carried_waited_for_and_leaves_no_channel_behind() {
    let goal = || StepKind::Rescue { rescue: rescue() };
    let removed = || Next::Act(SqlAction::DropRescued);
    let cases = [
        (9, None, Next::Carry(Box::new(rescue()))),
        // A leader was lost while it is applied: it goes on by itself.
        (11, Some(Applier::On), Next::Wait),
        // Left by one that was lost, or by a restart: begun anew.
        (11, Some(Applier::Off), removed()),
        (11, Some(broken()), removed()),
        (12, Some(Applier::On), removed()),
        (12, None, Next::Met),
    ];
    for (executed, channel, expected) in cases {
        assert_eq!(act(2, goal(), &rescuing(executed, channel)), expected, "{executed}");
    }
    // Half a transaction of the old link may be in its applier's hands.
    let mut facts = rescuing(9, None);
    link(&mut facts).applier = Applier::On;
    assert_eq!(act(2, goal(), &facts), Next::Act(SqlAction::StopApplier));
    link(&mut facts).retrieved = run(1, 10);
    assert_eq!(act(2, goal(), &facts), Next::Wait);
    // What this very run has had applied does not fit.
    let order = order(2, goal());
    let facts = rescuing(11, Some(broken()));
    let why = "its applier stopped with error 1062: duplicate".into();
    assert_eq!(next(&order, &facts, &BTreeMap::new(), &after(1)), Next::Impossible(why));
}

/// Each on a channel of its own. What a leader that was lost had brought is executed to its end.
#[test]
fn long_log_is_executed_part_by_part() {
    let piece = |first: u64| LogPiece {
        path: "/data/binlog.000003".into(),
        from: 4,
        to: 4 + Rescue::PART,
        gtids: run(1, first).minus(&run(1, first - 1)),
    };
    let rescue = Rescue { pieces: vec![piece(10), piece(11), piece(12)], ..rescue() };
    let left = |from: usize| {
        Next::Carry(Box::new(Rescue { pieces: rescue.pieces[from..].to_vec(), ..rescue.clone() }))
    };
    let removed = || Next::Act(SqlAction::DropRescued);
    let brought = |last: u64| Some(run(1, last).minus(&run(1, 9)));
    let order = order(2, StepKind::Rescue { rescue: rescue.clone() });
    for (executed, channel, brought, expected) in [
        (9, None, None, left(0)),
        (9, Some(Applier::On), brought(10), Next::Wait),
        (10, Some(Applier::On), brought(10), removed()),
        // At the transaction that is repeated behind the part.
        (10, Some(Applier::Broken { code: 1755, text: String::new() }), brought(10), removed()),
        (10, None, brought(10), left(1)),
        // It has said so before it said what it has executed.
        (10, Some(Applier::Off), brought(11), Next::Wait),
        (10, Some(Applier::On), None, Next::Wait),
        (11, Some(Applier::Off), None, removed()),
        (11, None, None, left(2)),
        (12, Some(Applier::On), brought(12), removed()),
        (12, None, brought(12), Next::Met),
    ] {
        let run = Run { acts: 1, brought, ..Run::default() };
        let facts = rescuing(executed, channel.clone());
        let found = next(&order, &facts, &BTreeMap::new(), &run);
        assert_eq!(found, expected, "{executed} {channel:?} {run:?}");
    }
}

/// It is not in strict mode any more, so its server was started again.
#[test]
fn rescue_that_a_mariadb_went_on_with_after_a_restart_is_given_up() {
    let with = |strict: bool, channel: Option<Applier>| {
        let mut facts = of_mariadb(rescuing(11, channel));
        facts.gtid_mode = strict;
        act(2, StepKind::Rescue { rescue: rescue() }, &facts)
    };
    assert_eq!(with(true, Some(Applier::On)), Next::Wait);
    assert_eq!(with(false, None), Next::Carry(Box::new(rescue())));
    assert_eq!(with(false, Some(Applier::Off)), Next::Act(SqlAction::DropRescued));
    for channel in [Applier::On, broken()] {
        let next = with(false, Some(channel));
        assert!(matches!(&next, Next::Impossible(why) if why.contains("twice")), "{next:?}");
    }
}

#[test]
fn channel_of_a_failed_rescue_is_removed_before_anything_else_is_made_of_its_server() {
    let facts = rescuing(9, Some(broken()));
    let follow =
        StepKind::Follow { source: name(3), acker: false, options: LinkOptions::default() };
    for goal in [StepKind::Detach, StepKind::ResumeReceiver, follow] {
        assert_eq!(act(2, goal, &facts), Next::Act(SqlAction::DropRescued));
    }
}

#[test]
fn mysql_5_6_receives_from_its_donor_until_it_has_executed_the_target() {
    let goal = StepKind::CatchUp { donor: name(3), target: run(1, 10) };
    let mut facts = replica_of(3, |link| link.retrieved = run(1, 10));
    assert_eq!(act(2, goal.clone(), &facts), Next::Act(SqlAction::StopReceiver));
    facts.version = "5.6.24".into();
    assert_eq!(act(2, goal, &facts), Next::Wait, "the last transaction may be incomplete");
    link(&mut facts).receiver = Receiver::Off;
    assert_eq!(act(2, StepKind::StopReceiver, &facts), Next::Wait);
}

#[test]
fn new_primary_keeps_its_stopped_channel_if_it_is_told_to() {
    let mut order = order(2, StepKind::Detach);
    order.step_options.keeps_source = true;
    let detach = |facts: &ServerFacts| next(&order, facts, &BTreeMap::new(), &after(0));
    assert_eq!(detach(&replica(|_| {})), Next::Act(SqlAction::StopReplica));
    assert_eq!(
        detach(&replica(|link| (link.receiver, link.applier) = (Receiver::Off, Applier::Off))),
        Next::Met
    );
}

#[test]
fn receiver_that_sleeps_between_its_tries_is_restarted() {
    let goal = StepKind::Follow { source: name(3), acker: true, options: LinkOptions::default() };
    let sleeping = |seconds| {
        replica_of(3, |link| {
            (link.receiver, link.options.connect_retry_s) = (Receiver::Connecting, seconds)
        })
    };
    assert_eq!(act(2, goal.clone(), &sleeping(60)), Next::Act(SqlAction::StopReceiver));
    assert_eq!(act(2, goal, &sleeping(1)), Next::Wait);
}

#[test]
fn only_a_recent_read_back_of_the_candidates_own_acker_replaces_a_probe() {
    use super::look::is_new_acker;
    let open =
        order(2, StepKind::OpenForWrites { acks: 1, ackers: names(&[3]), recruits: names(&[3]) });
    let (acker, recent) = (replica_facts(3, 2, run(1, 9)), Micros(5_000));
    assert!(is_new_acker(&open, &acker, recent));
    assert!(!is_new_acker(&open, &acker, Micros(25_000)));
    assert!(!is_new_acker(&open, &replica_facts(3, 1, run(1, 9)), recent));
    assert!(!is_new_acker(&StepOrder { is_repair: true, ..open.clone() }, &acker, recent));
    assert!(!is_new_acker(&StepOrder { is_scripted: true, ..open }, &acker, recent));
    assert!(!is_new_acker(&order(2, StepKind::Detach), &acker, recent));
}

#[test]
fn server_with_all_gtids_is_cloned_if_its_rows_are_in_doubt() {
    let mut order = order(2, StepKind::Rebuild { donor: name(3), extra: GtidSet::empty() });
    let seen = [1, 3].map(|it| (name(it), primary_facts(it, run(1, 9)))).into();
    assert_eq!(next(&order, &alone(), &seen, &Run::default()), Next::Met);
    order.step_options.needs_copy = true;
    assert_eq!(next(&order, &alone(), &seen, &Run::default()), Next::Copy);
}

#[test]
fn harden_persists_a_boot_setting_that_only_the_running_server_has() {
    let setting = crate::model::Setting::SkipReplicaStart;
    let goal = StepKind::Harden { settings: [setting].into(), by: ann() };
    let mut facts = ServerFacts { skips_replica_start: true, ..replica(|_| ()) };
    assert_eq!(act(2, goal.clone(), &facts), Next::Act(SqlAction::Persist { setting }));
    facts.conditions.is_skip_persisted = true;
    assert_eq!(act(2, goal, &facts), Next::Met);
}

#[test]
fn held_replica_is_repointed_and_no_goal_starts_its_applier() {
    let held = |goal, facts: &ServerFacts| {
        let order = StepOrder { primary: Some(name(3)), ..order(2, goal) };
        let seen = BTreeMap::from([(name(3), primary_facts(3, run(1, 12)))]);
        next(&order, facts, &seen, &Run { is_held: true, ..Run::default() })
    };
    let stopped = |link: &mut ReplicaFacts| {
        (link.receiver, link.applier, link.retrieved) = (Receiver::Off, Applier::Off, run(1, 12));
    };
    let repoint =
        || StepKind::Follow { source: name(3), acker: true, options: LinkOptions::default() };
    assert!(matches!(
        held(repoint(), &replica(stopped)),
        Next::Act(SqlAction::ChangeSource { .. })
    ));
    assert_eq!(held(repoint(), &replica_of(3, stopped)), Next::Act(SqlAction::StartReceiver));
    let limited = replica(|link| link.receiver = Receiver::Off);
    assert_eq!(held(repoint(), &limited), Next::Act(SqlAction::StopApplier));
    assert_eq!(held(StepKind::Apply { target: run(1, 12) }, &replica(stopped)), Next::Held);
    assert_eq!(held(StepKind::Detach, &replica(stopped)), Next::Held);

    let mut mariadb = replica(|link| link.applier = Applier::Off);
    mariadb.version = "11.8.9-MariaDB".into();
    assert_eq!(held(StepKind::StopReceiver, &mariadb), Next::Act(SqlAction::StopReceiver));
}

#[test]
fn stop_that_a_run_sees_is_a_hold_although_an_earlier_step_may_have_stopped_the_applier() {
    use super::goal::hold::is_shown;
    let mut order = order(2, StepKind::Apply { target: run(1, 12) });
    (order.is_repair, order.step_options.starts_applier) = (false, true);
    let stopped = replica(|link| link.applier = Applier::Off);
    assert!(is_shown(&order, &stopped, true) && !is_shown(&order, &stopped, false));
    order.step_options.overrides_stop = true;
    assert!(!is_shown(&order, &stopped, true));
}
