//! Who becomes primary.

use std::collections::{BTreeMap, BTreeSet};

use super::seen;
use crate::{
    decide::{
        View,
        case::Case,
        rules::failover::candidate::{Field, rank},
    },
    fixture::*,
    model::{
        Applier, ClusterDefinition, GtidSet, Mode, PromotionRule, Ranked, ServerFacts, ServerName,
    },
    state::Standing,
};

/// What the servers received: all the same, but for these.
fn received(but: &[(u64, GtidSet)]) -> BTreeMap<ServerName, GtidSet> {
    let mut out: BTreeMap<_, _> = [2, 3].map(|server| (name(server), run(1, 9))).into();
    out.extend(but.iter().map(|(server, set)| (name(*server), set.clone())));
    out
}

fn ranked(group: &Group, received: &BTreeMap<ServerName, GtidSet>, wanted: Option<u64>) -> Field {
    ranked_in(&view(group, bereft()), received, wanted)
}

fn ranked_in(view: &View, received: &BTreeMap<ServerName, GtidSet>, wanted: Option<u64>) -> Field {
    let (cluster, seen) = super::parts(view);
    rank(Case { view, cluster, seen }, received, wanted.map(name).as_ref())
}

/// The order of the servers, each with its reasons against.
fn order(field: &Field) -> Vec<(String, Vec<String>)> {
    let short = |ranked: &Ranked| (ranked.server.to_string(), ranked.against.clone());
    field.ranking.iter().map(short).collect()
}

fn clean(servers: &[&str]) -> Vec<(String, Vec<String>)> {
    servers.iter().map(|server| ((*server).to_owned(), Vec::new())).collect()
}

#[test]
fn whole_field_of_two_equal_servers_is_ranked_in_the_operators_order() {
    let row = |server: u64, keys: [&str; 4]| Ranked {
        server: name(server),
        against: Vec::new(),
        keys: keys.map(Into::into).into(),
    };
    let field = ranked(&Group::adopted(), &received(&[]), None);
    let mut first =
        row(2, ["promotion = allow", "lacks no transaction", "rack r2", "version 9.7.4"]);
    first.keys.push("ahead of db3 because it comes first in the cluster file (tie-break)".into());
    let expected = Field {
        stand_ins: Default::default(),
        beside: Default::default(),
        diverged: Default::default(),
        held: Default::default(),
        immovable: Default::default(),
        recallable: Default::default(),
        harmless: Default::default(),
        unfollowable: Default::default(),
        ranking: vec![
            first,
            row(3, ["promotion = allow", "lacks no transaction", "rack r3", "version 9.7.4"]),
        ],
        best: Some(name(2)),
        target: run(1, 9),
        errant: BTreeMap::new(),
        partial: BTreeSet::new(),
        levels_all: false,
        tolerated: Default::default(),
        purging: Default::default(),
        link: replica_facts(2, 1, run(1, 9)).replica.map(|it| it.options),
        formers: Default::default(),
    };
    assert_eq!(field, expected);
}

#[test]
fn keys_are_compared_in_their_order() {
    let mut group = Group::adopted();
    // What was received counts before the rack, the rack before the version.
    let lagging = received(&[(2, run(1, 8))]);
    assert_eq!(order(&ranked(&group, &lagging, None)), clean(&["db3", "db2"]));
    // The rule counts before what was received.
    group.cluster_mut().definition.servers[1].promotion = PromotionRule::Prefer;
    assert_eq!(order(&ranked(&group, &lagging, None)), clean(&["db2", "db3"]));
    // The operator's word counts before the rule.
    assert_eq!(order(&ranked(&group, &lagging, Some(3))), clean(&["db3", "db2"]));
    group.cluster_mut().definition.servers[1].promotion = PromotionRule::Avoid;
    assert_eq!(order(&ranked(&group, &received(&[]), None)), clean(&["db3", "db2"]));
}

#[test]
fn server_that_would_refuse_the_managers_steps_is_the_last_resort() {
    let mut group = Group::adopted();
    group.cluster_mut().definition.servers[1].promotion = PromotionRule::Prefer;
    let mut view = view(&group, bereft());
    let look = seen(&mut view).observations.get_mut(&name(2)).expect("it was looked at");
    let facts = look.seen.as_mut().expect("it was reached");
    facts.inbound.get_or_insert_default().lacking = ["CONNECTION_ADMIN".to_owned()].into();
    assert_eq!(order(&ranked_in(&view, &received(&[]), None)), clean(&["db3", "db2"]));
}

#[test]
fn server_whose_settings_nobody_has_seen_is_not_promoted_on_what_it_received_alone() {
    let group = Group::adopted();
    let mut view = view(&group, bereft());
    seen(&mut view).observations.insert(name(2), no_look(2));
    let expected = [
        ("db3".to_owned(), Vec::new()),
        ("db2".to_owned(), vec!["its settings could not be read in time".to_owned()]),
    ];
    assert_eq!(order(&ranked_in(&view, &received(&[]), None)), expected);
}

/// The field after db2's link, and db3's, were changed like this.
fn field_with(
    group: &Group,
    wanted: Option<u64>,
    change: impl Fn(u64, &mut ServerFacts),
) -> (Vec<(String, Vec<String>)>, Field) {
    let mut view = view(group, bereft());
    for server in [2, 3] {
        let mut facts = replica_facts(server, 1, run(1, 9));
        change(server, &mut facts);
        seen(&mut view).observations.insert(name(server), look(server, facts));
    }
    let field = ranked_in(&view, &received(&[]), wanted);
    (order(&field), field)
}

#[test]
fn replica_that_applies_what_is_old_is_promoted_last_whatever_its_rule_is() {
    let mut group = Group::adopted();
    group.cluster_mut().definition.servers[1].promotion = PromotionRule::Prefer;
    let lags = |seconds: Option<u64>, executed: u64| {
        move |server: u64, facts: &mut ServerFacts| {
            if server == 2 {
                link(facts).lag_seconds = seconds;
                link(facts).retrieved = run(1, 20_000);
                facts.executed = run(1, executed);
            }
        }
    };
    let first = |group: &Group, wanted, lag: (Option<u64>, u64)| {
        field_with(group, wanted, lags(lag.0, lag.1)).1.best
    };
    let (late, stopped) = ((Some(31), 9), (None, 9));
    assert_eq!(first(&group, None, (Some(30), 9)), Some(name(2)));
    assert_eq!(first(&group, None, late), Some(name(3)));
    // Its applier was stopped for a backup hours ago: nothing tells the time.
    assert_eq!(first(&group, None, stopped), Some(name(3)));
    assert_eq!(first(&group, None, (None, 19_999)), Some(name(2)));
    assert_eq!(first(&group, Some(2), late), Some(name(2)), "the operator's word counts more");
    let keys = &field_with(&group, None, lags(Some(7200), 9)).1.ranking[1].keys;
    assert!(keys.contains(&"lags by 7200 s".to_owned()), "{keys:?}");
    group.cluster_mut().definition.servers[1].may_lag = true;
    assert_eq!(first(&group, None, late), Some(name(2)), "it does not count for this one");
    group.cluster_mut().definition.servers[1].may_lag = false;
    group.cluster_mut().definition.policy.candidate_lag_seconds = 0;
    assert_eq!(first(&group, None, late), Some(name(2)), "it does not count");
}

#[test]
fn replica_that_is_told_to_lag_is_not_promoted() {
    let delayed = |server: u64, facts: &mut ServerFacts| {
        link(facts).delay_seconds = if server == 2 { 3600 } else { 0 };
    };
    let why = "it is a delayed replica (SOURCE_DELAY = 3600)";
    let expected = [("db3".to_owned(), vec![]), ("db2".to_owned(), vec![why.to_owned()])];
    assert_eq!(field_with(&Group::adopted(), None, delayed).0, expected);
}

#[test]
fn replica_that_leaves_out_what_another_may_have_is_not_promoted() {
    let group = Group::adopted();
    let filters = |theirs: [&'static str; 2]| {
        move |server: u64, facts: &mut ServerFacts| {
            link(facts).filters = theirs[usize::from(server == 3)].to_owned();
        }
    };
    let ignores = "Replicate_Ignore_DB: audit";
    let (order, field) = field_with(&group, None, filters([ignores, ""]));
    let why = "its replication filters skip transactions that other servers may have \
         (Replicate_Ignore_DB: audit)";
    let expected = [("db3".to_owned(), vec![]), ("db2".to_owned(), vec![why.to_owned()])];
    assert_eq!((order.as_slice(), field.partial), (&expected[..], [name(2)].into()));
    let (order, field) = field_with(&group, None, filters([ignores, ignores]));
    assert_eq!((order, field.partial), (clean(&["db2", "db3"]), BTreeSet::new()), "meant so");
    let (_, field) = field_with(&group, None, filters([ignores, "Replicate_Ignore_DB: old"]));
    assert_eq!((field.best, field.partial), (None, [name(2), name(3)].into()));
    // db3 does not answer: nobody knows what it has.
    let mut view = view(&group, bereft());
    let mut facts = replica_facts(2, 1, run(1, 9));
    link(&mut facts).filters = ignores.into();
    seen(&mut view).observations = [(name(2), look(2, facts))].into();
    assert_eq!(ranked_in(&view, &received(&[]), None).partial, [name(2)].into());
}

#[test]
fn server_in_the_rack_of_the_old_primary_stays_there_and_older_versions_go_first() {
    let mut group = Group::adopted();
    group.cluster_mut().definition.servers[2].rack = "r1".into();
    assert_eq!(order(&ranked(&group, &received(&[]), None)), clean(&["db3", "db2"]));
    let group = Group::adopted();
    let mut view = view(&group, bereft());
    let mut newer = replica_facts(2, 1, run(1, 9));
    newer.version = "9.8.0".into();
    seen(&mut view).observations.insert(name(2), look(2, newer));
    // db3 could not follow a newer one, which is therefore none that may be promoted.
    let mut expected = clean(&["db3", "db2"]);
    let why =
        "db3 could not be its replica: MySQL 9.7.4 does not replicate from the newer MySQL 9.8.0";
    expected[1].1.push(why.into());
    assert_eq!(order(&ranked_in(&view, &received(&[]), None)), expected);
}

#[test]
fn newer_server_is_promoted_where_all_that_would_follow_it_are_as_new() {
    let mut group = Group::adopted();
    let with = |group: &Group, reached: &[u64], versions: [&str; 2]| {
        let mut view = view(group, bereft());
        for (server, version) in [2, 3].into_iter().zip(versions) {
            let mut facts = replica_facts(server, 1, run(1, 9));
            facts.version = version.into();
            seen(&mut view).observations.insert(name(server), look(server, facts));
        }
        let received = reached.iter().map(|server| (name(*server), run(1, 9))).collect();
        ranked_in(&view, &received, None).best
    };
    // A patch is no release; the old primary's own version does not count.
    assert_eq!(with(&group, &[2, 3], ["9.8.1", "9.8.0"]), Some(name(2)));
    assert_eq!(with(&group, &[2, 3], ["9.8.0", "9.7.4"]), Some(name(3)));
    assert_eq!(with(&group, &[2], ["9.8.0", "9.7.4"]), Some(name(2)), "nobody else is there");
    group.cluster_mut().members.get_mut(&name(3)).expect("db3 is a member").left_out = Some(ann());
    assert_eq!(with(&group, &[2, 3], ["9.8.0", "9.7.4"]), Some(name(2)), "db3 is left out");
}

#[test]
fn servers_of_two_families_do_not_follow_each_other() {
    let mode = Mode::Fenced;
    let group = Group::with(ClusterDefinition { mode, ..definition(3) });
    let mut view = view(&group, bereft());
    let other = of_mariadb(replica_facts(3, 1, run(1, 9)));
    seen(&mut view).observations.insert(name(3), look(3, other));
    let expected = [
        (
            name(2),
            vec![
                "db3 could not be its replica: MariaDB 11.8.6 does not replicate from MySQL 9.7.4",
            ],
        ),
        (
            name(3),
            vec![
                "db2 could not be its replica: MySQL 9.7.4 does not replicate from MariaDB 11.8.6",
            ],
        ),
    ];
    let found = ranked_in(&view, &received(&[]), None).ranking;
    let found: Vec<_> = found.into_iter().map(|it| (it.server, it.against)).collect();
    assert_eq!(
        found,
        expected.map(|(server, why)| (server, why.into_iter().map(Into::into).collect()))
    );
}

#[test]
fn every_reason_against_a_server_is_given() {
    let mut group = Group::adopted();
    group.cluster_mut().definition.servers[1].promotion = PromotionRule::Never;
    let standing = Standing::Former { vips_dropped: false };
    group.cluster_mut().members.get_mut(&name(2)).expect("db2 is a member").standing = standing;
    let mut view = view(&group, bereft());
    let mut unfit = replica_facts(2, 1, run(1, 9));
    unfit.log_bin = false;
    unfit.gtid_mode = false;
    link(&mut unfit).applier = Applier::Broken { code: 1062, text: "duplicate".into() };
    seen(&mut view).observations.insert(name(2), look(2, unfit));
    let field = ranked_in(&view, &received(&[(2, run(1, 9).union(&run(2, 1)))]), None);
    let against = [
        "a former primary, not rejoined yet",
        "it has promotion = \"never\"",
        &format!("errant transactions {}:1", uuid(2)),
        "log_bin or log_replica_updates is off, so no server could replicate from it",
        "its applier stopped with error 1062: duplicate",
        "gtid_mode is off",
    ];
    let expected = ("db2".to_owned(), against.map(Into::into).into());
    assert_eq!(order(&field), [("db3".to_owned(), vec![]), expected]);
}

#[test]
fn server_that_was_not_reached_is_listed_last() {
    let mut one = received(&[]);
    one.remove(&name(2));
    let field = ranked(&Group::adopted(), &one, None);
    let expected = [("db3".to_owned(), vec![]), ("db2".to_owned(), vec!["not reached".into()])];
    assert_eq!(order(&field), expected);
}

#[test]
fn target_is_the_union_without_what_is_errant() {
    let errant = run(1, 8).union(&run(3, 2));
    let field = ranked(&Group::adopted(), &received(&[(3, errant)]), None);
    assert_eq!(field.target, run(1, 9));
    assert_eq!(field.errant, BTreeMap::from([(name(3), run(3, 2))]));
    assert_eq!(field.best, Some(name(2)));
}

#[test]
fn tail_of_the_primary_on_one_server_alone_is_not_errant() {
    let field = ranked(&Group::adopted(), &received(&[(3, run(1, 12))]), None);
    assert_eq!((field.target, field.errant), (run(1, 12), BTreeMap::new()));
    assert_eq!(field.best, Some(name(3)));
}

#[test]
fn tail_of_an_earlier_primary_is_not_errant_even_if_its_successor_was_never_seen() {
    let mut group = Group::adopted();
    // db1 took over with transactions of db9, which one server alone has received so far.
    group.cluster_mut().primary_terms[0].base = run(9, 4).union(&run(1, 5));
    let ahead = run(9, 4).union(&run(1, 9));
    let behind = run(9, 2).union(&run(1, 9));
    let sets = received(&[(2, behind), (3, ahead.clone())]);
    let field = ranked(&group, &sets, None);
    assert_eq!((field.target, field.errant), (ahead, BTreeMap::new()));
}

#[test]
fn former_primary_is_no_candidate_while_somebody_may_still_read_from_it() {
    let apart = |old_primary: u64, standing| {
        let mut group = Group::adopted();
        let mut closed = Group::passed().attempt().clone();
        closed.old_primary = name(old_primary);
        let cluster = group.cluster_mut();
        cluster.history.push_back(closed.into());
        cluster.members.get_mut(&name(3)).expect("db3 is a member").standing = standing;
        group
    };
    let former = || Standing::Former { vips_dropped: true };
    let against = |group: Group, reached: &[u64]| {
        let received = reached.iter().map(|server| (name(*server), run(1, 9))).collect();
        let ranking = ranked(&group, &received, None).ranking;
        let of_db2 = ranking.into_iter().find(|ranked| ranked.server == name(2));
        of_db2.map(|ranked| ranked.against).unwrap_or_default()
    };
    let why = "it is a former primary, and db3, which may still replicate from it, is unreachable";
    assert_eq!(against(apart(2, former()), &[2]), [why]);
    assert_eq!(against(apart(2, former()), &[2, 3]), [""; 0], "its receiver was stopped");
    assert_eq!(against(apart(1, former()), &[2]), [""; 0], "nobody ever read from it");
    assert_eq!(against(apart(2, Standing::Member), &[2]), [""; 0], "it reads from db1");
}

#[test]
fn order_of_the_definition_beats_having_most_if_policy_says_so() {
    let (mut group, behind) = (Group::adopted(), received(&[(2, run(1, 5))]));
    assert_eq!(ranked(&group, &behind, None).best, Some(name(3)));
    group.cluster_mut().definition.policy.candidates_in_order = true;
    assert_eq!(ranked(&group, &behind, None).best, Some(name(2)));
}

#[test]
fn replica_that_keeps_out_of_its_log_what_another_logs_is_not_promoted() {
    let field = |those: &'static [u64]| {
        let filter = |server: u64, facts: &mut ServerFacts| {
            if those.contains(&server) {
                facts.settings.binlog_filters = "binlog_ignore_db = app".into();
            }
        };
        let (_, field) = field_with(&Group::adopted(), None, filter);
        (field.best, field.partial)
    };
    assert_eq!(field(&[2]), (Some(name(3)), [name(2)].into()));
    assert_eq!(field(&[2, 3]), (Some(name(2)), BTreeSet::new()), "meant so");
}

#[test]
fn replica_whose_filters_may_differ_is_promoted_after_the_others_of_its_rule() {
    let mut group = Group::adopted();
    group.cluster_mut().definition.policy.filters_may_differ = true;
    let filter = |server: u64, facts: &mut ServerFacts| {
        if server == 2 {
            link(facts).filters = "Replicate_Ignore_DB: toys".into();
        }
    };
    assert_ne!(field_with(&group, None, filter).0[1].1, [""; 0], "in mode quorum");
    group.cluster_mut().definition.mode = Mode::Fenced;
    assert_eq!(field_with(&group, None, filter).0, clean(&["db3", "db2"]));
    group.cluster_mut().definition.servers[1].promotion = PromotionRule::Prefer;
    assert_eq!(field_with(&group, None, filter).0, clean(&["db2", "db3"]));
}
