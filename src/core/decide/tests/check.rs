//! The table of checks: its rows in the manual, and the same predicates at the gate.

use std::{collections::BTreeSet, fs, path::Path};

use super::{bereft_view, facts_of, parts, seen};
use crate::{
    decide::{
        View,
        case::Case,
        rules::{
            failover::{loss, request},
            repair::rejoin,
            server::{
                check::{self, Effect, TABLE},
                errant::changes_no_row,
                traits,
                vouch::Vouches,
            },
        },
    },
    fixture::*,
    model::{
        Assumption, Audit, Boot, Guarantee, ManagerId, Mode, Refusal, SemiSync, Supervision, Traits,
    },
    state::{Command, Reply, Standing},
};

fn page(path: &str) -> String {
    fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs").join(path)).unwrap()
}

fn codes(wanted: fn(&check::Check) -> bool) -> BTreeSet<&'static str> {
    TABLE.iter().filter(|it| wanted(it)).map(|it| it.code).collect()
}

fn risks(view: &View) -> Vec<check::Finding> {
    check::risks(Case::of(view, &"app1".into()).unwrap())
}

fn named(view: &View) -> Vec<String> {
    risks(view).iter().map(|it| format!("{} {}", it.server, it.check.code)).collect()
}

#[test]
fn each_premise_of_the_safety_argument_is_a_row_and_each_row_with_a_stake_is_a_premise() {
    let text = page("internals/safety-argument.md");
    let (_, argument) = text.split_once("## Revoke, then establish").unwrap();
    let notes = argument.split("(premise `").skip(1).map(|it| it.split('`').next().unwrap());
    assert_eq!(notes.collect::<BTreeSet<_>>(), codes(|it| !it.stake.is_empty()));
}

#[test]
fn manual_lists_every_row_once_and_every_assumption() {
    let row = |check: &check::Check| {
        let modes = Vec::from_iter(check.modes.iter().map(|it| format!("`{}`", it.as_str())));
        let modes = if modes.len() == 3 { "all".to_owned() } else { modes.join(", ") };
        let miss = check.effect.words();
        let premise = if check.stake.is_empty() { "no" } else { "yes" };
        format!("| `{}` | {} | {modes} | {premise} | {miss} |", check.code, check.requirement)
    };
    check_table("internals/quorum-requirements.md", "check/table.rs", TABLE.iter().map(row));
    assert_eq!(codes(|_| true).len(), TABLE.len());
    // The other words end a note, whose remedy names them.
    let ends_a_note =
        |it: Assumption| matches!(it, Assumption::ClientRoute | Assumption::AddressAgents);
    for (name, _) in Assumption::NAMED.iter().filter(|(_, it)| !ends_a_note(*it)) {
        assert!(codes(|it| it.assumption().is_some()).contains(name), "{name}");
        assert!(page("concepts/guarantees.md").contains(&format!("| `{name}`")), "{name}");
    }
}

#[test]
fn each_row_that_refuses_a_failover_warns_and_stops_the_count_of_acknowledgements() {
    type Fault = fn(&mut SemiSync);
    let faults: [(&str, Fault); 7] = [
        ("wait_point", |it| it.after_sync = false),
        ("wait_no_replica", |it| it.wait_no_replica = false),
        ("wait_timeout", |it| it.timeout_ms = 10_000),
        ("semi_sync_enabled", |it| it.source_enabled = false),
        ("semi_sync_active", |it| it.has_fallen_back = true),
        ("wait_count", |it| it.acks = 0),
        ("known_ackers", |it| {
            // One of the two clients has taken the place of db3.
            (it.clients, it.connected) = (2, Some([uuid(2), uuid(9)].into()));
        }),
    ];
    // `acknowledgements_of_an_old_mariadb_are_not_counted_on` plays the remaining row.
    let played = faults.iter().map(|it| it.0).chain(["quorum_support"]);
    assert_eq!(played.collect::<BTreeSet<_>>(), codes(|it| it.effect == Effect::RefusesFailover));
    for (code, fault) in faults {
        let mut view = view(&Group::adopted(), healthy());
        fault(facts_of(&mut view, 1).semi_sync.as_mut().unwrap());
        assert_eq!(named(&view), [format!("db1 {code}")]);
        let (cluster, seen) = parts(&view);
        let mut vouches = Vouches::default();
        for look in seen.observations.values().rev() {
            vouches.record(cluster.primary_term().unwrap(), look);
        }
        assert!(vouches.unarmed().is_some(), "{code}");
    }
}

#[test]
fn more_than_two_acknowledgements_leave_one_guarantee() {
    let mut view = view(&Group::adopted(), healthy());
    facts_of(&mut view, 1).semi_sync.as_mut().unwrap().acks = 3;
    assert_eq!(named(&view), ["db1 at_most_two_acks"]);
    assert_eq!(check::guarantees(Mode::Quorum, &risks(&view)), [Guarantee::OnePrimary]);
}

#[test]
fn operators_word_covers_an_unseen_premise_and_never_a_false_one() {
    let with = |assume: &[Assumption], boot| {
        let mut group = Group::adopted();
        group.cluster_mut().definition.policy.assume = assume.iter().copied().collect();
        group.cluster_mut().members.get_mut(&name(1)).unwrap().traits = Traits {
            boot,
            tables: Some(Default::default()),
            supervision: Some(Supervision::None),
            ..Traits::default()
        };
        let mut view = view(&group, healthy());
        facts_of(&mut view, 1).boot = Boot::Unknown;
        seen(&mut view).audits.insert(name(1), Audit::default());
        named(&view)
    };
    assert_eq!(with(&[], Boot::Unknown), ["db1 read_only_boot"]);
    assert!(with(&[], Boot::ReadOnly).is_empty(), "the recorded value outlasts an unknown one");
    assert!(with(&[Assumption::ReadOnlyBoot], Boot::Unknown).is_empty());
    assert_eq!(with(&[Assumption::ReadOnlyBoot], Boot::Open), ["db1 read_only_boot"]);
}

#[test]
fn transaction_that_one_manager_saw_committed_and_no_replica_has_refuses_the_failover() {
    let refusals = |last| {
        let mut view = bereft_view(&Group::adopted());
        let ballots = &mut seen(&mut view).tally.as_mut().unwrap().ballots;
        ballots.get_mut(&ManagerId(3)).unwrap().ballot.committed = run(1, last);
        request::refusals(&view, &"app1".into(), None).iter().map(Refusal::code).collect::<Vec<_>>()
    };
    assert!(refusals(9).is_empty());
    assert_eq!(refusals(10), ["gate.writes_missing"]);
}

#[test]
fn recorded_risk_of_a_primary_that_this_manager_never_reached_stays_a_risk() {
    let mut group = Group::adopted();
    for member in group.cluster_mut().members.values_mut() {
        member.traits.tables = Some([("MyISAM".into(), "app.m".into())].into());
    }
    assert_eq!(named(&bereft_view(&group)), ["db1 transactional_tables"]);
}

#[test]
fn server_that_acknowledges_under_the_identity_of_a_stopped_acker_stops_the_count() {
    let group = Group::adopted();
    let mut primary = primary_facts(1, run(1, 9));
    let semi_sync = primary.semi_sync.as_mut().unwrap();
    (semi_sync.clients, semi_sync.connected) = (2, Some([uuid(2), uuid(3)].into()));
    let mut stopped = replica_facts(3, 1, run(1, 9));
    link(&mut stopped).receiver = crate::model::Receiver::Off;
    let mut vouches = Vouches::default();
    let mut is_unarmed_at = |millis| {
        for (server, facts) in [(1, &primary), (3, &stopped)] {
            let at = NOW.plus(crate::model::Millis(millis));
            let look = crate::model::Observation { at, ..look(server, facts.clone()) };
            vouches.record(group.cluster().primary_term().unwrap(), &look);
        }
        vouches.unarmed().is_some()
    };
    assert!(!is_unarmed_at(0) && !is_unarmed_at(1_000), "its own connection may linger");
    assert!(is_unarmed_at(10_000));
}

#[test]
fn only_statements_that_cannot_change_a_row_are_harmless() {
    for harmless in ["use `app`; ANALYZE TABLE t", "grant select on *.* to a", "FLUSH PRIVILEGES"] {
        assert!(changes_no_row(harmless), "{harmless}");
    }
    for other in ["DELETE FROM t", "use `GRANT `; DROP TABLE t", "CREATE OR REPLACE TABLE t", ""] {
        assert!(!changes_no_row(other), "{other}");
    }
}

#[test]
fn service_excuses_a_writable_boot_only_if_no_fence_cuts_the_power() {
    use crate::model::{Agent, ClusterDefinition};
    let mut group = Group::with(ClusterDefinition { mode: Mode::Fenced, ..definition(3) });
    let found = |group: &Group| {
        let mut view = view(group, healthy());
        facts_of(&mut view, 1).boot = Boot::Open;
        named(&view)
    };
    group.cluster_mut().definition.servers[0].service = Some("mysql".into());
    assert_eq!(found(&group), [""; 0]);
    let (options, secrets) = Default::default();
    let agent =
        Agent { name: "fence_ipmilan".into(), options, secrets, deadline_ms: Agent::DEADLINE };
    group.cluster_mut().definition.policy.fence_agents.insert(name(1), agent);
    assert_eq!(found(&group), ["db1 read_only_boot"]);
}

#[test]
fn acker_that_shares_its_server_id_is_no_unknown_client() {
    let mut view = view(&Group::adopted(), healthy());
    let semi_sync = facts_of(&mut view, 1).semi_sync.as_mut().unwrap();
    (semi_sync.clients, semi_sync.connected) = (2, Some([uuid(2)].into()));
    assert_eq!(named(&view), ["db1 known_ackers"]);
    facts_of(&mut view, 3).server_id = 2;
    assert_eq!(named(&view), [""; 0]);
}

#[test]
fn acker_whose_receiver_a_failover_is_stopping_is_no_unknown_client() {
    let is_named = |group: &Group| {
        let mut view = view(group, healthy());
        let primary = facts_of(&mut view, 1);
        primary.inbound = None;
        let semi_sync = primary.semi_sync.as_mut().unwrap();
        (semi_sync.clients, semi_sync.connected) = (2, Some([uuid(2), uuid(3)].into()));
        facts_of(&mut view, 2).semi_sync.as_mut().unwrap().replica_active = false;
        named(&view).contains(&"db1 known_ackers".to_owned())
    };
    let mut group = Group::adopted();
    assert!(is_named(&group));
    group.open();
    assert!(!is_named(&group));
}

#[test]
fn removed_filter_is_a_risk_until_an_operator_vouches_for_the_rows() {
    let mut group = Group::adopted();
    let (cluster, server) = (group.cluster().definition.name.clone(), name(2));
    for filters in ["Replicate_Ignore_DB: app", ""] {
        let mut view = view(&group, healthy());
        link(facts_of(&mut view, 2)).filters = filters.into();
        let traits = Box::new(traits::to_record(Case::of(&view, &cluster).unwrap(), &server));
        group.apply(Command::LearnTraits { cluster: cluster.clone(), server: name(2), traits });
    }
    let mut definition = Box::new(group.cluster().definition.clone());
    definition.servers[1].data_dir = "/moved".into();
    let moved = Command::ApplyDefinition { definition, replaces: Some(1), actor: ann() };
    assert_eq!(group.apply(moved), Reply::Version { version: 2 });
    let found = |group: &Group| {
        let view = view(group, healthy());
        let case = Case::of(&view, &"app1".into()).unwrap();
        (
            named(&view).concat(),
            loss::may_lack_rows(case, &election()),
            rejoin::donor(case, &name(3)),
        )
    };
    assert_eq!(found(&group), ("db2 unfiltered_rows".into(), true, Some(name(1))));
    group.apply(Command::AcceptIdentity { cluster, server, uuid: uuid(2) });
    assert_eq!(found(&group), (String::new(), false, Some(name(2))));
}

#[test]
fn new_leader_records_an_inexact_applier_only_from_a_new_audit() {
    let is_recorded = |audited| {
        let mut view = view(&Group::adopted(), healthy());
        let variables = [("replica_exec_mode".into(), "IDEMPOTENT".into())].into();
        let setup = crate::model::Setup { variables, ..Default::default() };
        seen(&mut view).audits.entry(name(2)).or_default().setup = Some((audited, setup));
        traits::to_record(Case::of(&view, &"app1".into()).unwrap(), &name(2)).was_inexact
    };
    assert!(is_recorded(NOW));
    assert!(!is_recorded(NOW.minus(crate::model::Micros(1))));
}

#[test]
fn running_former_primary_that_boots_writable_is_a_risk() {
    let mut group = Group::adopted();
    let member = group.cluster_mut().members.get_mut(&name(3)).unwrap();
    member.standing = Standing::Former { vips_dropped: true };
    let mut view = view(&group, healthy());
    let facts = facts_of(&mut view, 3);
    (facts.boot, facts.conditions.is_boot_persisted) = (Boot::Open, true);
    assert_eq!(named(&view), ["db3 read_only_boot"]);
}

#[test]
fn candidate_may_lack_the_rows_that_a_removed_filter_has_kept_from_its_donor() {
    let mut group = Group::adopted();
    group.cluster_mut().members.get_mut(&name(3)).unwrap().traits.had_filters = true;
    let view = view(&group, healthy());
    let case = Case::of(&view, &"app1".into()).unwrap();
    let may_lack =
        |donor| loss::may_lack_rows(case, &crate::model::Election { donor, ..election() });
    assert_eq!([None, Some(name(3))].map(may_lack), [false, true]);
}

/// The checks on db2 that are not known, with whether each is only awaited.
fn unknown(view: &View) -> Vec<(&'static str, bool)> {
    let found = check::findings(Case::of(view, &"app1".into()).unwrap()).into_iter();
    found
        .filter(|it| it.server == name(2) && it.check.code.starts_with("known_"))
        .map(|it| (it.check.code, it.is_awaited))
        .collect()
}

#[test]
fn audit_is_not_known_after_failures_of_twenty_seconds_in_every_mode() {
    use crate::model::{AuditKind, Millis};
    for (mode, code) in [(Mode::Quorum, "known_settings"), (Mode::BestEffort, "known_variables")] {
        let mut group = Group::adopted();
        group.state.clusters.values_mut().for_each(|it| it.definition.mode = mode);
        let mut view = view(&group, healthy());
        let mut fail = |ago| {
            let audit = seen(&mut view).audits.entry(name(2)).or_default();
            audit.setup.get_or_insert_with(|| (NOW.minus(Millis(30_000)), Default::default()));
            audit.fail(AuditKind::Setup, NOW.minus(Millis(ago)), "error 1037".into());
            unknown(&view)
        };
        assert_eq!([25_000, 10_000, 0].map(&mut fail), [vec![], vec![], vec![(code, false)]]);
    }
}

#[test]
fn new_configuration_on_an_old_leader_awaits_its_audit_of_the_host() {
    use crate::{
        decide::view::Contact,
        model::{Micros, Millis},
    };
    let mut view = view(&Group::adopted(), healthy());
    view.now = NOW.plus(Millis(3_600_000));
    let now = view.now;
    seen(&mut view).observations.values_mut().for_each(|it| it.at = now);
    seen(&mut view).contacts.insert(name(2), Contact { since: NOW, took: Micros(0) });
    seen(&mut view).audits.entry(name(2)).or_default();
    assert!(unknown(&view).contains(&("known_host", false)));
    seen(&mut view).audits.entry(name(2)).or_default().begun_at = now;
    assert_eq!(unknown(&view), []);
}
