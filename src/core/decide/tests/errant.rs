//! Errant transactions in a failover, and their resolution.

use super::{bereft_view, facts_of, parts, seen};
use crate::{
    decide::{
        Move, View,
        case::Case,
        rules::{
            failover::{order, progress, request, stage},
            server::errant::{self, NoInjection},
        },
    },
    fixture::*,
    model::{
        ClusterDefinition, Election, ErrantPolicy, GtidSet, Micros, Mode, PromotionRule,
        ServerFacts, Term,
    },
    state::{Command, GroupState, Standing},
};

fn group(mode: Mode, servers: u64) -> Group {
    let mut group = Group::with(ClusterDefinition { mode, ..definition(servers) });
    group.state.format = GroupState::FORMAT;
    group
}

fn has(server: u64, errant: &[u64]) -> GtidSet {
    if errant.contains(&server) { run(1, 9).union(&run(server, 1)) } else { run(1, 9) }
}

/// db1 is dead, and each of `errant` has one transaction of its own.
fn dead(group: &Group, errant: &[u64]) -> View {
    let mut view = bereft_view(group);
    for server in 2..=group.cluster().definition.servers.len() as u64 {
        seen(&mut view)
            .observations
            .insert(name(server), look(server, replica_facts(server, 1, has(server, errant))));
    }
    view
}

fn refusals(view: &View) -> Vec<&'static str> {
    request::refusals(view, &"app1".into(), None).iter().map(|it| it.code()).collect()
}

fn elect(group: &mut Group, errant: &[u64]) -> Election {
    assert_eq!(refusals(&dead(group, errant)), [""; 0]);
    group.open();
    group.meet("fence", &GtidSet::empty());
    for (step, server) in group.steps("stop_receiver").into_iter().zip(2..) {
        group.begin(step);
        group.end(step, met(&has(server, errant)));
    }
    group.meet("read_log", &GtidSet::empty());
    let view = dead(group, errant);
    let (cluster, seen) = parts(&view);
    let moves = progress::next(Case { view: &view, cluster, seen }, group.attempt(), Term(TERM));
    let [Move::Propose { command }] = &moves[..] else { panic!("{moves:?}") };
    let Command::Elect { election, .. } = &**command else { panic!("{command}") };
    group.apply((**command).clone());
    (**election).clone()
}

#[test]
fn errant_row_changes_spread_by_themselves_only_in_best_effort_mode() {
    for mode in [Mode::Quorum, Mode::Fenced, Mode::BestEffort] {
        let mut group = group(mode, 3);
        if mode != Mode::BestEffort {
            assert_eq!(refusals(&dead(&group, &[2, 3])), ["gate.no_candidate"]);
            group.cluster_mut().members.get_mut(&name(2)).unwrap().traits.harmless =
                Some(run(2, 1));
        }
        let election = elect(&mut group, &[2, 3]);
        assert_eq!(election.candidate, name(2));
        assert_eq!(election.errant, [(name(2), run(2, 1)), (name(3), run(3, 1))].into());
        assert_eq!(
            election.ranking[0].keys[0],
            format!("warning: errant transactions {}", run(2, 1))
        );
    }
}

#[test]
fn clean_replica_goes_before_a_preferred_errant_one_which_may_follow_it() {
    let mut group = group(Mode::Fenced, 3);
    group.cluster_mut().definition.servers[1].promotion = PromotionRule::Prefer;
    let election = elect(&mut group, &[2]);
    assert_eq!(election.candidate, name(3));
    let steps = stage::repoint(group.cluster(), &Default::default(), &election);
    let (cluster, epoch, executed) = ("app1".into(), group.cluster().epoch, run(1, 9));
    group.apply(Command::PassPointOfNoReturn { cluster, epoch, executed, steps, at_us: None });
    let view = dead(&group, &[2]);
    let (cluster, seen) = parts(&view);
    let follow = group.attempt().step(group.steps("follow")[0]).unwrap();
    let Some(Move::Run { order }) =
        order::due(Case { view: &view, cluster, seen }, follow, Term(TERM), Micros(0))
    else {
        panic!("no order")
    };
    assert_eq!(order.step_options.errant, run(2, 1));
}

#[test]
fn errant_replica_acknowledges_only_if_the_clean_ones_are_too_few() {
    let needed = elect(&mut group(Mode::Quorum, 3), &[2]);
    assert_eq!((needed.candidate, needed.ackers), (name(3), names(&[2])));
    let spare = elect(&mut group(Mode::Quorum, 4), &[2]);
    assert_eq!((spare.candidate, spare.ackers, spare.errant.len()), (name(3), names(&[4]), 0));
}

#[test]
fn next_failover_does_not_tolerate_the_unreplicated_writes_of_a_former_primary() {
    for mode in [Mode::Quorum, Mode::Fenced, Mode::BestEffort] {
        let mut group = group(mode, 4);
        group.cluster_mut().members.get_mut(&name(4)).unwrap().standing =
            Standing::Former { vips_dropped: true };
        let election = elect(&mut group, &[2, 4]);
        assert_eq!(election.errant, [(name(2), run(2, 1))].into(), "{mode:?}");
    }
}

#[test]
fn policy_refuses_to_promote_an_errant_replica() {
    let mut strict = group(Mode::BestEffort, 3);
    strict.cluster_mut().definition.policy.errant = ErrantPolicy::Refuse;
    assert_eq!(refusals(&dead(&strict, &[2, 3])), ["gate.no_candidate"]);
}

#[test]
fn purged_errant_transactions_rule_a_candidate_out_only_where_its_commits_need_ackers() {
    for (mode, expected) in [(Mode::Quorum, &["gate.no_candidate"][..]), (Mode::BestEffort, &[])] {
        let mut view = dead(&group(mode, 3), &[2, 3]);
        for server in [2, 3] {
            let facts = ServerFacts {
                purged: run(server, 1),
                ..replica_facts(server, 1, has(server, &[server]))
            };
            seen(&mut view).observations.insert(name(server), look(server, facts));
        }
        assert_eq!(refusals(&view), expected);
    }
}

#[test]
fn empty_transactions_are_refused_where_they_would_hide_lost_writes_or_cannot_be_committed() {
    let primary = primary_facts(1, run(1, 9));
    let why = |group: &Group, primary: &ServerFacts, server, set| {
        errant::no_injection(group.cluster(), primary, &name(server), &set)
    };
    assert_eq!(why(&Group::adopted(), &primary, 2, run(2, 3)), None);
    assert_eq!(why(&Group::elected(), &primary, 2, run(2, 3)), Some(NoInjection::AttemptOpen));
    assert_eq!(why(&Group::adopted(), &primary, 2, run(2, 100_001)), Some(NoInjection::TooMany));
    let closed = ServerFacts { read_only: true, ..primary.clone() };
    assert_eq!(why(&Group::adopted(), &closed, 2, run(2, 3)), Some(NoInjection::ReadOnly));
    let mut replaced = Group::repointing();
    let attempt = replaced.cluster_mut().attempt.take().unwrap();
    replaced.cluster_mut().remember(attempt);
    replaced.cluster_mut().members.get_mut(&name(1)).unwrap().standing =
        Standing::Former { vips_dropped: true };
    assert_eq!(why(&replaced, &primary, 1, run(1, 3)), Some(NoInjection::FormerPrimary));
}

#[test]
fn set_is_listed_as_single_gtids_with_their_tags() {
    let (a, b) = (uuid(2), uuid(3));
    let set: GtidSet = format!("{a}:1-2:5:ops:7,{b}:4").parse().unwrap();
    let expected = [
        format!("{a}:1"),
        format!("{a}:2"),
        format!("{a}:5"),
        format!("{a}:ops:7"),
        format!("{b}:4"),
    ];
    assert_eq!(errant::each(&set), expected);
}

/// The errant transactions when the primary is dead, and only db3 has a transaction with a foreign UUID. `probed` changes the
/// last probe of db3, which is older than that transaction.
fn with_foreign_uuid(probed: impl FnOnce(&mut View)) -> errant::Errant {
    let mut view = dead(&group(Mode::Quorum, 3), &[]);
    probed(&mut view);
    let received = [(name(2), run(1, 9)), (name(3), run(1, 9).union(&run(77, 1)))].into();
    let case = crate::decide::case::Case::of(&view, &"app1".into()).unwrap();
    let field = crate::decide::rules::failover::candidate::rank(case, &received, None);
    assert_eq!(run(77, 1).is_subset(&field.target), field.errant.is_empty());
    field.errant
}

#[test]
fn transaction_from_the_primary_is_not_errant_whatever_its_uuid() {
    let execute = |view: &mut View| facts_of(view, 3).executed = run(1, 9).union(&run(77, 1));
    let replicate = |view: &mut View| {
        execute(view);
        link(facts_of(view, 3)).retrieved = run(77, 1);
    };
    let errant = errant::Errant::from([(name(3), run(77, 1))]);
    assert_eq!(with_foreign_uuid(|_| {}), [].into(), "it arrived after the last probe");
    assert_eq!(with_foreign_uuid(replicate), [].into());
    assert_eq!(with_foreign_uuid(execute), errant, "a client of the replica committed it");
    let is_in_a_vote = |view: &mut View| {
        execute(view);
        let votes = &mut seen(view).tally.as_mut().unwrap().ballots;
        votes.values_mut().last().unwrap().ballot.committed = run(77, 1);
    };
    assert_eq!(with_foreign_uuid(is_in_a_vote), [].into());
    let is_of_an_earlier_source = |view: &mut View| {
        replicate(view);
        seen(view).surplus = errant.clone();
    };
    assert_eq!(with_foreign_uuid(is_of_an_earlier_source), errant);
}

#[test]
fn mariadb_transaction_with_a_foreign_server_id_is_errant_if_another_replica_has_passed_its_number()
{
    let is_errant = |of_db2: &str| {
        let mut view = dead(&group(Mode::Fenced, 3), &[]);
        let sets: [GtidSet; 2] = [of_db2, "0-1-9,0-77-10"].map(|it| it.parse().unwrap());
        for (server, set) in (2..).zip(&sets) {
            facts_of(&mut view, server).executed = set.clone();
            link(facts_of(&mut view, server)).retrieved = set.clone();
        }
        let case = crate::decide::case::Case::of(&view, &"app1".into()).unwrap();
        let received = (2..).map(name).zip(sets).collect();
        crate::decide::rules::failover::candidate::rank(case, &received, None)
            .errant
            .contains_key(&name(3))
    };
    assert_eq!(["0-1-9", "0-1-11"].map(is_errant), [false, true]);
}

#[test]
fn comment_before_a_harmless_statement_is_skipped_unless_the_server_executes_it() {
    use crate::decide::rules::server::errant::is_inert;
    assert!(is_inert("use `app`; /* ApplicationName=DBeaver */ ANALYZE TABLE t"));
    assert!(!is_inert("/* ANALYZE */ TRUNCATE t"));
    assert!(!is_inert("/*!50000 DELETE FROM t -- */ ANALYZE TABLE t"));
}

#[test]
fn empty_transactions_may_resolve_the_quarantine_of_a_former_primary_that_had_rejoined() {
    use crate::{
        decide::rules::server::errant::no_injection,
        state::{Command, Standing},
    };
    let is_refused = |standing| {
        let (mut group, mut closed) = (Group::adopted(), Group::repointing().attempt().clone());
        closed.old_primary = name(3);
        group.cluster_mut().history.push_back(closed.into());
        group.cluster_mut().members.get_mut(&name(3)).unwrap().standing = standing;
        let (cluster, epoch) = ("app1".into(), group.cluster().epoch);
        group.apply(Command::Quarantine { cluster, epoch, server: name(3), errant: run(3, 1) });
        no_injection(group.cluster(), &primary_facts(1, run(1, 9)), &name(3), &run(3, 1)).is_some()
    };
    assert!(!is_refused(Standing::Member));
    assert!(is_refused(Standing::Former { vips_dropped: true }));
}

#[test]
fn accepted_statement_of_another_mariadb_replica_overtakes_no_local_statement() {
    let set = |text: &str| text.parse::<crate::model::GtidSet>().unwrap();
    let mut group = Group::adopted();
    group.cluster_mut().accepted = set("0-3-759");
    let is_past = |executed: &str| {
        let mut facts = replica_facts(2, 1, set(executed));
        facts.uuid = crate::model::gtid::server_identity(2);
        crate::decide::rules::server::errant::has_replicated_past(
            group.cluster(),
            &facts,
            &set("0-2-758"),
        )
    };
    assert!(!is_past("0-1-757,0-2-758,0-3-759") && is_past("0-1-760,0-2-758,0-3-759"));
}
