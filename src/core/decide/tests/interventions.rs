//! The ways out of a dead end: an operator's last word, and a former primary that serves in a failover.

use std::sync::Arc;

use super::{bereft_view, facts_of, parts, ranking, seen};
use crate::{
    decide::{
        Move, OperatorRequest, View,
        case::Case,
        rules::{
            failover::{abandon, gate, request},
            server::fault::Fault,
        },
        tick,
    },
    fixture::*,
    model::{Cause, GtidSet, Millis, Opening, Outcome, Refusal, ServerFacts, ServerKey},
    state::{Command, GroupState, Member, Reply, Standing},
};

fn request() -> OperatorRequest {
    OperatorRequest {
        wanted: None,
        asserted_dead: false,
        interval_waived: false,
        ..super::tick::request()
    }
}

fn newest(group: &Group) -> View {
    let mut view = bereft_view(group);
    Arc::make_mut(&mut view.group).format = GroupState::FORMAT;
    view
}

fn codes(view: &View, request: &OperatorRequest) -> Vec<&'static str> {
    let name = &parts(view).0.definition.name;
    request::refusals(view, name, Some(request)).iter().map(Refusal::code).collect()
}

fn opening_for(mut view: View, request: OperatorRequest) -> Option<Opening> {
    seen(&mut view).request = Some(request);
    tick(&view).into_iter().find_map(|next| {
        let Move::Propose { command } = next else { return None };
        let Command::OpenAttempt { opening, .. } = *command else { return None };
        Some(*opening)
    })
}

/// Applies the commands that abandon the open attempt, and returns their names.
fn abandon(group: &mut Group) -> Vec<&'static str> {
    let name = group.cluster().definition.name.clone();
    let mut codes = Vec::new();
    while let Some(command) = abandon::command(&newest(group), &name, "abandoned by ann".into()) {
        codes.push(command.code());
        let reply = group.apply(command);
        assert!(!matches!(reply, Reply::Rejected { .. }), "{reply}");
    }
    codes
}

#[test]
fn attempt_is_abandoned_in_every_stage() {
    assert_eq!(abandon(&mut super::freezing()), ["undo", "close_attempt"]);
    assert_eq!(abandon(&mut Group::elected()), ["undo", "close_attempt"]);
    assert_eq!(abandon(&mut Group::undoing()), ["close_attempt"]);
    assert_eq!(abandon(&mut Group::repointing()), ["close_attempt"]);
    assert_eq!(abandon(&mut Group::passed()), ["abandon"]);
}

#[test]
fn abandoned_promotion_keeps_its_candidate_on_record_and_starts_no_interval() {
    let mut group = Group::passed();
    abandon(&mut group);
    let cluster = group.cluster();
    assert_eq!((cluster.primary_terms.len(), cluster.primary()), (1, Some(&name(2))));
    assert_eq!(
        (cluster.formers().into_iter().collect::<Vec<_>>(), &cluster.last_failover),
        (vec![&name(1)], &None)
    );
    assert!(matches!(cluster.last_closed().unwrap().outcome, Some(Outcome::Aborted { .. })));
}

#[test]
fn operators_failover_supersedes_only_an_attempt_that_may_not_succeed_without_it() {
    let asserted = || OperatorRequest { asserted_dead: true, ..request() };
    let running = || {
        let mut view = newest(&super::freezing());
        seen(&mut view).progress_at = NOW;
        view
    };
    assert!(opening_for(running(), request()).is_none());
    assert!(codes(&running(), &request()).contains(&"gate.attempt_open"));
    assert!(
        opening_for(running(), asserted())
            .is_some_and(|it| it.cause == Cause::Manual && it.asserted_dead)
    );

    let mut still = running();
    seen(&mut still).progress_at = NOW.minus(Millis(5_000));
    assert!(opening_for(still, request()).is_some());
}

#[test]
fn accepted_loss_overrides_the_coverage_and_never_allows_a_second_primary() {
    let accepts = OperatorRequest { accepts_loss: true, ..request() };
    let mut view = newest(&Group::adopted());
    seen(&mut view).logins.clear();
    seen(&mut view).vouched.clear();
    seen(&mut view)
        .tally
        .iter_mut()
        .flat_map(|it| it.ballots.values_mut())
        .for_each(|it| it.ballot.vouched.clear());
    assert_eq!(codes(&view, &request()), ["gate.no_coverage"]);
    assert!(codes(&view, &accepts).is_empty());

    // db3 could still acknowledge the commits of db1.
    seen(&mut view).observations.insert(name(3), no_look(3));
    assert_eq!(codes(&view, &accepts), ["gate.no_fence"]);
    assert!(codes(&view, &OperatorRequest { asserted_dead: true, ..accepts }).is_empty());
}

/// db2 is the primary on record and is down. db3 is a member, and db1 has returned with `executed`.
fn after_return(executed: GtidSet) -> View {
    let mut group = Group::passed();
    abandon(&mut group);
    let base = group.cluster().primary_term().unwrap().base.clone();
    let former = ServerFacts { replica: None, ..replica_facts(1, 2, base.union(&executed)) };
    let mut view = view(&group, [look(1, former), no_look(2), look(3, replica_facts(3, 1, base))]);
    Arc::make_mut(&mut view.group).format = GroupState::FORMAT;
    view
}

fn feasible(view: &View) -> Vec<&'static str> {
    let (cluster, seen) = parts(view);
    gate::feasible(Case { view, cluster, seen }, Fault::Present, None)
        .iter()
        .map(Refusal::code)
        .collect()
}

#[test]
fn demoted_former_primary_serves_last_and_only_without_errant_transactions() {
    let mut view = after_return(GtidSet::empty());
    assert!(feasible(&view).is_empty());
    let ranked = ranking(&view, None);
    assert_eq!(
        (&ranked[0].server, &ranked[1].server, ranked[1].against.len()),
        (&name(3), &name(1), 0)
    );

    facts_of(&mut view, 1).semi_sync.as_mut().unwrap().source_enabled = true;
    assert_eq!(feasible(&view), ["gate.too_few_ackers"]);
    assert_eq!(feasible(&after_return(run(1, 999))), ["gate.too_few_ackers"]);
}

#[test]
fn new_identity_is_accepted_for_a_replica_only_and_never_twice_in_a_cluster() {
    let mut group = Group::adopted();
    let cluster = group.cluster().definition.name.clone();
    let mut accept = |server, identity| {
        group.apply(Command::AcceptIdentity {
            cluster: cluster.clone(),
            server: name(server),
            uuid: uuid(identity),
        })
    };
    assert!(accept(1, 9).to_string().contains("db1 is the primary"));
    assert!(accept(3, 2).to_string().contains("same identity as db2"));
    assert_eq!(accept(3, 9), Reply::Ok);
    let (member, primary_term) =
        (&group.cluster().members[&name(3)], group.cluster().primary_term().unwrap());
    assert!(member.uuid == Some(uuid(9)) && matches!(member.standing, Standing::Former { .. }));
    assert!(primary_term.ackers.contains(&name(3)));
}

#[test]
fn server_with_an_accepted_identity_must_still_show_its_recorded_tls_key() {
    let (mut group, key) = (Group::adopted(), Some(ServerKey::of([1; 32])));
    group.cluster_mut().members.get_mut(&name(3)).unwrap().tls_key.clone_from(&key);
    let accept = Command::AcceptIdentity { cluster: "app1".into(), server: name(3), uuid: uuid(9) };
    assert_eq!(group.apply(accept), Reply::Ok);
    assert_eq!(group.cluster().members[&name(3)].tls_key, key);
}

fn with_filters(executed: &str, unlogged: &str) -> ServerFacts {
    let mut facts = of_mariadb(replica_facts(2, 1, GtidSet::empty()));
    (facts.executed, facts.conditions.unlogged) =
        (executed.parse().unwrap(), unlogged.parse().unwrap());
    link(&mut facts).filters = "Replicate_Wild_Ignore_Table: scratch.%".into();
    facts
}

#[test]
fn mariadb_replica_skips_only_transactions_that_filters_have_dropped() {
    let skipped = |source: (&str, &str), replica: (&str, &str)| {
        with_filters(source.0, source.1)
            .filtered_ahead_of(&with_filters(replica.0, replica.1))
            .to_string()
    };
    assert_eq!(skipped(("0-1-9", "0-1:6-9"), ("0-1-7", "0-1:6-7")), "0-1:8-9");
    // The source has logged transaction 8.
    assert_eq!(skipped(("0-1-9", "0-1:9"), ("0-1-7", "0-1:6-7")), "");
    // Both were restored from backups, so their binary logs are empty.
    assert_eq!(skipped(("0-1-9", "0-1-9"), ("0-1-7", "0-1-7")), "");
}

#[test]
fn abandoned_promotion_keeps_the_drain_of_a_server_that_took_no_part() {
    for (format, keeps) in [(GroupState::FORMAT, true), (20, false)] {
        let mut group = Group::passed();
        group.state.format = format;
        let drained = Member { left_out: Some(ann()), ..Member::unseen() };
        let cluster = group.cluster_mut();
        cluster.definition.servers.push(definition(4).servers.remove(3));
        cluster.members.insert(name(4), drained);
        abandon(&mut group);
        assert_eq!(group.cluster().members[&name(4)].left_out.is_some(), keeps, "format {format}");
    }
}

#[test]
fn accepted_server_loses_every_mark_of_missing_rows_and_an_undrain_clears_two() {
    let left = |format: u32, command: Command| {
        let mut group = Group::adopted();
        group.state.format = format;
        let member = group.cluster_mut().members.get_mut(&name(2)).unwrap();
        (member.is_torn, member.is_unflushed, member.is_half_rebuilt) = (true, true, true);
        (member.traits.had_filters, member.traits.was_inexact) = (true, true);
        assert_eq!(group.apply(command), Reply::Ok);
        group.cluster().members[&name(2)].missing_rows().map(|it| it.code()).collect::<Vec<_>>()
    };
    let accept =
        || Command::AcceptIdentity { cluster: "app1".into(), server: name(2), uuid: uuid(2) };
    assert_eq!(left(GroupState::FORMAT, accept()), [""; 0]);
    assert_eq!(left(20, accept()), ["half_statement", "unflushed"]);
    let undrain = Command::LeaveOut { cluster: "app1".into(), server: name(2), by: None };
    assert_eq!(left(GroupState::FORMAT, undrain), ["half_rebuilt", "filtered", "inexact_applier"]);
}
