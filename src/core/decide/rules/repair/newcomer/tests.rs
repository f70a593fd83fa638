use super::*;
use crate::{
    fixture::{definition, link, name, of_mariadb, primary_facts, replica_facts, run},
    model::{Applier, Receiver},
};

fn planned(purged: GtidSet, change: impl FnOnce(&mut Newcomer)) -> Result<Plan, Vec<Refusal>> {
    let primary = ServerFacts { purged, ..primary_facts(1, run(1, 9)) };
    let members = [(name(1), primary.clone()), (name(2), replica_facts(2, 1, run(1, 9)))].into();
    let facts = ServerFacts { inbound: None, ..primary_facts(4, run(4, 2)) };
    let mut newcomer = Newcomer { facts, schemas: Some(Vec::new()), last_clone: LastClone::None };
    change(&mut newcomer);
    plan(&definition(2), &primary, &members, &newcomer)
}

fn refusals(change: impl FnOnce(&mut Newcomer)) -> Vec<Refusal> {
    planned(GtidSet::empty(), change).unwrap_err()
}

#[test]
fn server_with_nothing_but_its_own_accounts_is_cloned_also_after_a_failed_clone() {
    assert_eq!(planned(GtidSet::empty(), |_| {}), Ok(Plan::Clone));
    assert_eq!(
        planned(GtidSet::empty(), |it| it.last_clone = LastClone::Failed("disk full".into())),
        Ok(Plan::Clone)
    );
}

#[test]
fn server_that_is_not_known_to_be_empty_is_refused() {
    assert_eq!(
        refusals(|it| it.schemas = Some(vec!["shop".into()])),
        [Refusal::HasSchemas(vec!["shop".into()])]
    );
    assert_eq!(refusals(|it| it.schemas = None), [Refusal::SchemasHidden]);
    assert_eq!(refusals(|it| it.facts.executed = run(7, 3)), [Refusal::HasTransactions(run(7, 3))]);
    assert_eq!(
        refusals(|it| it.facts = replica_facts(4, 7, GtidSet::empty())),
        [Refusal::Replicates]
    );
    assert_eq!(refusals(|it| it.last_clone = LastClone::Running), [Refusal::CloneRunning]);
}

#[test]
fn server_that_could_not_replicate_afterwards_is_refused() {
    assert_eq!(
        refusals(|it| it.facts = replica_facts(2, 1, run(1, 9))),
        [Refusal::IsMember(name(2))]
    );
    assert_eq!(refusals(|it| it.facts.server_id = 2), [Refusal::SameServerId(name(2))]);
    assert_eq!(refusals(|it| it.facts.gtid_mode = false), [Refusal::NoGtids]);
    assert!(matches!(
        refusals(|it| it.facts.version = "8.0.42".into())[..],
        [Refusal::OtherRelease(..)]
    ));
    assert_eq!(
        refusals(|it| it.facts = of_mariadb(it.facts.clone())),
        [Refusal::NoClone("MariaDB".into())]
    );
}

#[test]
fn clone_of_an_interrupted_command_is_used_only_if_it_is_untouched_and_can_catch_up() {
    let cloned = |source: &str, executed: GtidSet, purged| {
        planned(purged, |it| {
            it.facts = replica_facts(4, 1, executed);
            let link = link(&mut it.facts);
            (link.receiver, link.applier) = (Receiver::Off, Applier::Off);
            it.schemas = Some(vec!["shop".into()]);
            it.last_clone = LastClone::Completed { source: source.into() };
        })
        .ok()
    };
    assert_eq!(cloned("10.0.0.2:3306", run(1, 5), run(1, 5)), Some(Plan::UseClone));
    assert_eq!(cloned("10.0.0.2:3306", run(1, 5), run(1, 6)), None);
    assert_eq!(cloned("10.0.0.7:3306", run(1, 5), GtidSet::empty()), None);
    assert_eq!(cloned("10.0.0.2:3306", run(1, 5).union(&run(4, 1)), GtidSet::empty()), None);
}
