//! Servers of MariaDB that do not log what they replicate. db3 was the primary up to number 10, and db1 is since.

use super::{bereft_view, parts, seen};
use crate::{
    decide::{
        Move, View,
        case::Case,
        rules::failover::{candidate, progress, rescue},
    },
    fixture::*,
    model::{
        Attempt, ClusterDefinition, DiskLog, Election, GtidSet, LogPiece, Mode, Outcome,
        PromotionRule, ServerFacts, StepEvidence, StepOutcome, Term, gtid::server_identity,
    },
    state::{ClusterState, Command, GroupState, Reply},
};

fn gtids(text: &str) -> GtidSet {
    text.parse().expect("a set")
}

fn server(number: u32, has: &str) -> ServerFacts {
    let facts = of_mariadb(replica_facts(number.into(), 1, gtids(has)));
    ServerFacts { uuid: server_identity(number), log_replica_updates: false, ..facts }
}

fn sight(group: &Group, have: [&str; 2]) -> View {
    let mut view = bereft_view(group);
    for (number, has) in [2, 3].into_iter().zip(have) {
        seen(&mut view)
            .observations
            .insert(name(number.into()), look(number.into(), server(number, has)));
    }
    view
}

fn next(group: &Group, have: [&str; 2]) -> Move {
    let view = sight(group, have);
    let (cluster, seen) = parts(&view);
    progress::next(Case { view: &view, cluster, seen }, group.attempt(), Term(TERM)).remove(0)
}

/// db1 is fenced, and db2 and db3 are stopped with that.
fn frozen(have: [&str; 2]) -> Group {
    let mut group = Group::with(ClusterDefinition { mode: Mode::Fenced, ..definition(3) });
    group.state.format = GroupState::FORMAT;
    let cluster = group.cluster_mut();
    cluster.primary_terms[0].base = gtids("0-3-10");
    for (member, number) in cluster.members.values_mut().zip(1..) {
        member.uuid = Some(server_identity(number));
    }
    group.open();
    group.meet("fence", &GtidSet::empty());
    for (step, has) in group.steps("stop_receiver").into_iter().zip(have) {
        assert_eq!([group.begin(step), group.end(step, met(&gtids(has)))], [Reply::Ok, Reply::Ok]);
    }
    group
}

/// The log of db1 holds that; `None`: it cannot be read.
fn read(group: &mut Group, holds: Option<&str>) {
    let found = |holds| {
        let piece = LogPiece {
            path: "/data/binlog.000003".into(),
            from: 400,
            to: 900,
            gtids: gtids(holds),
        };
        let log = DiskLog { only_here: gtids(holds), pieces: vec![piece], ..DiskLog::default() };
        vec![StepOutcome::Done { evidence: StepEvidence::Log { log } }]
    };
    let step = group.steps("read_log")[0];
    for outcome in holds.map_or_else(|| vec![StepOutcome::failed("no answer".to_owned()); 3], found)
    {
        assert_eq!([group.begin(step), group.end(step, outcome)], [Reply::Ok, Reply::Ok]);
    }
}

fn proposal(group: &Group, have: [&str; 2]) -> Command {
    match next(group, have) {
        Move::Propose { command } => *command,
        other => panic!("wanted a proposal, found {other:?}"),
    }
}

/// The election, and what is done before the promotion.
fn elected(group: &Group, have: [&str; 2]) -> (Election, Vec<String>) {
    let command = proposal(group, have);
    let Command::Elect { election, steps, .. } = command else { panic!("found {command:?}") };
    (*election, steps.iter().map(|it| format!("{} {}", it.goal.code(), it.target)).collect())
}

/// db2 has nothing of db1's.
const UNEVEN: [&str; 2] = ["0-3-10", "0-1-20,0-3-10"];

#[test]
fn disk_is_read_for_the_replica_that_has_least_and_gives_the_candidate_what_that_lacks() {
    let mut group = frozen(UNEVEN);
    let Move::Run { order } = next(&group, UNEVEN) else { panic!("wanted the log to be read") };
    assert_eq!(order.known.gtids, gtids("0-3-10"));
    read(&mut group, Some("0-1:11-30"));
    let plan = |group: &Group| {
        let (election, steps) = elected(group, UNEVEN);
        let rescue = &election.rescues[0];
        (steps.join(", "), rescue.gtids.to_string(), rescue.is_needed, election.levels_all)
    };
    assert_eq!(plan(&group), ("rescue db3".into(), "0-1:21-30".into(), false, true));
    group.cluster_mut().definition.servers[1].promotion = PromotionRule::Prefer;
    assert_eq!(plan(&group), ("rescue db2".into(), "0-1:11-30".into(), true, true));
}

#[test]
fn replica_gets_from_a_disk_neither_a_gap_nor_more_than_the_new_primary_has() {
    let mut group = frozen(UNEVEN);
    read(&mut group, Some("0-1:15-30"));
    let counted = |lacks| {
        Some(
            crate::decide::rules::server::no_log_updates::on_a_disk(group.attempt(), gtids(lacks))?
                .pieces
                .remove(0)
                .gtids,
        )
    };
    assert_eq!(counted("0-1:11-30"), None);
    assert_eq!(counted("0-1:15-30"), Some(gtids("0-1:15-30")));
    assert_eq!(counted("0-1:15-25"), Some(GtidSet::empty()), "to be gone through");
}

#[test]
fn without_the_disk_a_replica_is_brought_level_before_the_promotion_unless_somebody_wrote_to_it() {
    let steps = |have| {
        let mut group = frozen(have);
        read(&mut group, None);
        elected(&group, have).1
    };
    assert_eq!(steps(UNEVEN), ["catch_up db2"]);
    assert_eq!(steps(["0-2-11,0-3-10", UNEVEN[1]]), [""; 0]);
}

#[test]
fn what_it_has_forgotten_is_known_from_the_record_and_nothing_that_it_lacks() {
    let logs = frozen(UNEVEN).cluster().logs();
    let joined = |has| {
        let mut facts = server(2, has);
        facts.join(&logs);
        facts.executed.to_string()
    };
    assert_eq!(["0-1-20", "0-3-7", "1-1-20"].map(joined), ["0-1-20,0-3-10", "0-3-7", "1-1-20"]);
}

#[test]
fn it_is_followed_from_where_it_took_over_and_from_nowhere_before() {
    let primary = server(1, "0-1-20,0-3-10");
    let withheld = |has| primary.withheld_from(&server(2, has)).to_string();
    assert_eq!(["0-3-7", "0-3-10", "0-1-12"].map(withheld), ["0-3:8-10", "", ""]);
}

const LEVEL: [&str; 2] = ["0-1-20,0-3-10"; 2];

/// db2 has taken over at number 20.
fn promoted() -> Group {
    let mut group = frozen(LEVEL);
    read(&mut group, None);
    for _entry in ["election", "point of no return"] {
        assert!(matches!(group.apply(proposal(&group, LEVEL)), Reply::Opened { .. }));
    }
    let outcome = Outcome::Promoted { left_behind: Default::default() };
    let cluster = group.cluster_mut();
    let promotion =
        Attempt { outcome: Some(outcome), ..cluster.attempt.take().expect("it is open") };
    cluster.history.extend([promotion.into()]);
    cluster.primary_terms.remove(0);
    group
}

const GAP: &str = "an earlier failover left it behind, and no reachable server has 0-1:16-20";

#[test]
fn replica_that_was_left_behind_is_not_promoted_over_the_gap_however_many_attempts_follow() {
    let mut group = promoted();
    let cluster = group.cluster_mut();
    let mut later = cluster.last_closed().expect("the promotion").clone();
    for _ in 0..ClusterState::HISTORY * 2 {
        later.id.epoch.0 += 1;
        cluster.remember(later.clone());
    }
    assert_eq!(cluster.history.len(), ClusterState::HISTORY);
    let gap = |has, all| {
        crate::decide::rules::server::no_log_updates::gap(cluster, &gtids(has), &gtids(all))
    };
    assert_eq!(gap("0-1-15", "0-1-15").as_deref(), Some(GAP));
    assert_eq!([gap("0-1-15", "0-1-20"), gap("0-2-21", "0-2-21")], [None, None]);
}

/// What stands against db3, which has number 15, while db1 is a replica that has 20.
fn against_db3(group: &Group) -> Vec<String> {
    let mut view = sight(group, ["0-1-20", "0-1-15"]);
    seen(&mut view).observations.insert(name(1), look(1, server(1, "0-1-20")));
    let (cluster, seen) = parts(&view);
    let received = [(name(1), gtids("0-1-20")), (name(3), gtids("0-1-15"))].into();
    let ranking = candidate::rank(Case { view: &view, cluster, seen }, &received, None).ranking;
    ranking.into_iter().find(|it| it.server == name(3)).expect("it is ranked").against
}

fn drain(group: &mut Group, server: u64) {
    group.cluster_mut().members.get_mut(&name(server)).expect("a member").left_out = Some(ann());
}

#[test]
fn replica_that_is_drained_fills_no_gap() {
    let mut group = promoted();
    assert_eq!(against_db3(&group), [""; 0]);
    drain(&mut group, 1);
    assert_eq!(against_db3(&group), [GAP]);
}

#[test]
fn link_is_put_on_record() {
    let mut group = frozen(LEVEL);
    read(&mut group, None);
    assert!(elected(&group, LEVEL).0.link.is_some());
}

#[test]
fn what_a_closed_primary_shares_with_a_drained_replica_alone_counts_against_the_limit_of_the_loss()
{
    let mut group = frozen(UNEVEN);
    group.meet("make_read_only", &gtids(UNEVEN[1]));
    group.meet("harden", &gtids(UNEVEN[1]));
    group.cluster_mut().definition.policy.max_loss_transactions = Some(0);
    let refused = |group: &Group| {
        let view = sight(group, UNEVEN);
        let (cluster, seen) = parts(&view);
        rescue::refused(cluster, seen, group.attempt())
    };
    assert_eq!(refused(&group), None);
    drain(&mut group, 3);
    assert!(refused(&group).is_some_and(|why| why.contains("[policy] sets max_loss_transactions")));
}

#[test]
fn what_only_a_drained_replica_has_is_named_as_lost() {
    let mut group = frozen(UNEVEN);
    read(&mut group, None);
    drain(&mut group, 3);
    let loss = elected(&group, UNEVEN).0.loss;
    assert!(loss.contains("this affects only transactions beyond 0-3-10; "), "{loss}");
    assert!(loss.ends_with("stay on db3, which is drained: 0-1:11-20"), "{loss}");
}
