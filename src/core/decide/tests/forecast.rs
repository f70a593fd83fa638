//! The rules give the same answers before and after the primary's death.

use super::{facts_of, ranking, seen};
use crate::{
    decide::{
        View,
        case::Case,
        rules::{server::check, status::forecast},
    },
    fixture::*,
    model::*,
};

fn certain_risks(view: &View) -> Vec<&'static str> {
    let risks = check::risks(Case::of(view, &"app1".into()).unwrap());
    risks.iter().filter(|it| it.need.is_certain).map(|it| it.check.code).collect()
}

#[test]
fn persisted_boot_settings_of_a_dead_primary_override_its_option_files() {
    let mut view = view(&Group::adopted(), healthy());
    let traits = Traits { boot: Boot::Open, skips_replica_start: Some(false), ..Traits::default() };
    let audit = seen(&mut view).audits.entry(name(1)).or_default();
    (audit.host, audit.host_at) = (Some(HostReport { traits, ..HostReport::default() }), NOW);
    assert_eq!(certain_risks(&view), ["read_only_boot", "skip_replica_start"]);
    let conditions = &mut facts_of(&mut view, 1).conditions;
    (conditions.is_boot_persisted, conditions.is_skip_persisted) = (true, true);
    seen(&mut view).observe(no_look(1), NOW);
    assert_eq!(certain_risks(&view), [""; 0]);
}

#[test]
fn transaction_that_the_dead_primary_had_executed_is_not_errant() {
    let mut view = view(&Group::adopted(), healthy());
    for server in [1, 3] {
        facts_of(&mut view, server).executed = run(1, 9).union(&run(77, 1));
    }
    seen(&mut view).observe(no_look(1), NOW);
    assert!(ranking(&view, None).iter().all(|it| it.against.is_empty()));
}

#[test]
fn forecast_for_the_loss_of_a_host_names_no_candidate_on_that_host() {
    let mut group = Group::with(ClusterDefinition { mode: Mode::BestEffort, ..definition(3) });
    let servers = &mut group.cluster_mut().definition.servers;
    (servers[1].ssh, servers[1].promotion) = (servers[0].ssh.clone(), PromotionRule::Prefer);
    let found = forecast::list(&view(&group, healthy()), &"app1".into());
    assert_eq!([&found[0].to, &found[2].to], [&Some(name(2)), &Some(name(3))]);
}

#[test]
fn manager_that_starts_after_the_primarys_death_knows_its_harmful_settings_from_the_record() {
    let mut group = Group::adopted();
    let mut before = view(&group, healthy());
    let variables = [("init_connect".into(), "SET @key = 'secret', sql_log_bin = 0".into())].into();
    let setup =
        Setup { variables, binlog_filters: "binlog_do_db = app".into(), ..Setup::default() };
    seen(&mut before).audits.entry(name(1)).or_default().setup = Some((NOW, setup));
    let learnt =
        crate::decide::rules::detection::learn::next(Case::of(&before, &"app1".into()).unwrap());
    let Some(crate::decide::Move::Propose { command }) = learnt else { panic!("{learnt:?}") };
    assert!(!format!("{command:?}").contains("secret"));
    group.apply(*command);

    let after = view(&group, bereft());
    assert_eq!(certain_risks(&after), ["logged_rows"]);
    let loss = forecast::list(&after, &"app1".into())[0].possible_loss;
    assert_eq!(loss, Some(crate::decide::rules::status::forecast::PossibleLoss::UnloggedRows));
}

#[test]
fn candidate_that_dies_while_read_only_has_broken_no_premise_of_semi_sync() {
    let mut view = view(&Group::passed(), bereft());
    seen(&mut view).observe(no_look(2), NOW);
    assert_eq!(certain_risks(&view), [""; 0]);
}
