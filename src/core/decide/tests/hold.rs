//! A replica whose applier a person holds.

use super::{bereft_view, facts_of, parts, ranking, repairs, seen, short};
use crate::{
    decide::{
        View,
        case::Case,
        rules::{
            failover::request,
            server::hold,
            status::{forecast, problem, remedy},
        },
    },
    fixture::*,
    model::{Applier, Blocker, Hold, Receiver, Refusal},
    state::Command,
};

fn holding(servers: &[u64], until: Option<&str>) -> Group {
    let mut group = Group::adopted();
    for server in servers {
        let hold = Some(Hold { until: until.map(Into::into) });
        group.apply(Command::NoteHold { cluster: "app1".into(), server: name(*server), hold });
    }
    group
}

fn stop_applier(view: &mut View, server: u64) {
    link(facts_of(view, server)).applier = Applier::Off;
}

#[test]
fn leader_records_a_hold_and_its_end() {
    let recorded = |view: &View| {
        let (cluster, seen) = parts(view);
        match hold::record(Case { view, cluster, seen }, &name(3))? {
            Command::NoteHold { hold, .. } => Some(hold.is_some()),
            other => panic!("{other}"),
        }
    };
    let mut found = view(&Group::adopted(), healthy());
    stop_applier(&mut found, 3);
    seen(&mut found).holds.insert(name(3), Hold::default());
    assert_eq!(recorded(&found), Some(true));
    let mut known = view(&holding(&[3], None), healthy());
    assert_eq!(recorded(&known), Some(false));
    stop_applier(&mut known, 3);
    assert_eq!(recorded(&known), None);
}

#[test]
fn restarted_replica_gets_its_receiver_back_and_status_names_the_condition() {
    let (mut view, cluster) =
        (view(&holding(&[3], Some("SQL_BEFORE_GTIDS")), healthy()), "app1".into());
    stop_applier(&mut view, 3);
    assert_eq!(short(&repairs(&view)), [""; 0]);
    let [problem] = &problem::list(&view, &cluster)[..] else { panic!("one problem") };
    assert_eq!(
        problem.sentence(),
        "replica db3: a person holds its applier with UNTIL SQL_BEFORE_GTIDS"
    );
    assert!(!remedy::of_problem(&view, &cluster, problem).has_command());
    link(facts_of(&mut view, 3)).receiver = Receiver::Off;
    assert_eq!(short(&repairs(&view)), ["plan follow db3"]);
}

#[test]
fn held_replica_is_promoted_only_by_policy_and_never_past_its_limit() {
    let is_eligible = |until, start_appliers| {
        let mut group = holding(&[2], until);
        group.cluster_mut().definition.policy.start_appliers = start_appliers;
        let ranking = ranking(&bereft_view(&group), Some(2));
        ranking.iter().any(|it| it.server == name(2) && it.against.is_empty())
    };
    assert!(!is_eligible(None, false) && !is_eligible(Some("SQL_BEFORE_GTIDS"), true));
    assert!(is_eligible(None, true));
}

#[test]
fn failover_that_needs_a_held_applier_is_refused_with_the_way_out() {
    let cluster = "app1".into();
    let refused = |view: &View| {
        let [refusal] = &request::refusals(view, &cluster, None)[..] else { panic!("one refusal") };
        let way_out = remedy::of_refusal(view, &cluster, refusal).text(&cluster);
        assert!(way_out.contains("start it without UNTIL"), "{way_out}");
        refusal.code()
    };
    assert_eq!(refused(&bereft_view(&holding(&[2, 3], None))), "gate.no_candidate");

    let behind = || {
        let mut view = bereft_view(&holding(&[3], None));
        stop_applier(&mut view, 3);
        facts_of(&mut view, 3).executed = run(1, 5);
        link(facts_of(&mut view, 3)).retrieved = run(1, 9);
        view
    };
    assert_eq!(request::refusals(&behind(), &cluster, None), []);
    let mut purged = behind();
    facts_of(&mut purged, 2).purged = run(1, 7);
    assert_eq!(refused(&purged), "gate.too_few_ackers");
    let mut alone = behind();
    link(facts_of(&mut alone, 3)).retrieved = run(1, 12);
    seen(&mut alone).logins.remove(&name(3));
    assert_eq!(refused(&alone), "gate.not_ready");
}

#[test]
fn forecast_counts_a_held_acker_only_if_its_relay_logs_can_be_read() {
    let mut view = view(&holding(&[3], None), healthy());
    seen(&mut view).logins.insert(name(3), Ok(()));
    assert_eq!(forecast::list(&view, &"app1".into())[0].to, Some(name(2)));
    seen(&mut view).logins.remove(&name(3));
    let blocker = Blocker::DonorHeld { donor: name(3) };
    let refusals = forecast::list(&view, &"app1".into()).remove(0).refusals;
    assert_eq!(refusals, [Refusal::NotReady { server: name(2), blocker }]);
}

#[test]
fn advice_on_gtids_starts_no_held_applier() {
    use crate::{decide::rules::server::check, model::Problem};
    let (mut view, cluster) = (view(&holding(&[3], None), healthy()), "app1".into());
    stop_applier(&mut view, 3);
    let problem = Problem::NoGtids { server: name(3) };
    let advice = remedy::of_problem(&view, &cluster, &problem).text(&cluster);
    assert!(advice.contains("ends the hold") && !advice.contains("START"), "{advice}");

    facts_of(&mut view, 3).version = "11.8.9-MariaDB".into();
    link(facts_of(&mut view, 3)).auto_position = false;
    let case = Case::of(&view, &cluster).unwrap();
    let server = case.cluster.definition.server(&name(3)).unwrap();
    let found = check::warnings(check::Subject::of(case, server, case.facts(&name(3)).unwrap()));
    let finding = found.iter().find(|it| it.check.code == "gtid_link").unwrap();
    assert!(!finding.need.remedy.lines().concat().contains("START"));
}
