//! What is missing, and what is planned when a person asks for it.

use std::collections::BTreeMap;

use super::{seen, short};
use crate::{
    decide::{
        View,
        case::Case,
        rules::{
            repair::tasks,
            server::{
                check::{self, Remedy},
                harden::{self, Admission, Hardening},
            },
        },
    },
    fixture::*,
    model::{Actor, Millis, Setting, StepKind, Term},
    state::{Command, Planned, Reply},
};

fn moves(view: &View) -> Vec<String> {
    let (cluster, seen) = super::parts(view);
    short(&tasks::next(Case { view, cluster, seen }, Term(TERM)))
}

/// A healthy cluster whose primary flushes lazily and does not wait.
fn lax(group: &Group) -> View {
    let mut view = view(group, healthy());
    let mut facts = primary_facts(1, run(1, 9));
    facts.sync_binlog = 0;
    facts.semi_sync.get_or_insert_default().source_enabled = false;
    seen(&mut view).observations.insert(name(1), look(1, facts));
    view
}

fn plans(view: &View) -> Vec<Planned> {
    let (cluster, _) = super::parts(view);
    harden::plans(&harden::list(view, &"app1".into()), cluster, &ann())
}

#[test]
fn settings_are_planned_first_and_waiting_for_acknowledgements_then() {
    let group = Group::adopted();
    let settings = StepKind::Harden { settings: [Setting::SyncBinlog].into(), by: ann() };
    assert_eq!(plans(&lax(&group)), [Planned { target: name(1), goal: settings }]);
    let mut view = lax(&group);
    let look = seen(&mut view).observations.get_mut(&name(1)).expect("it was looked at");
    look.seen.as_mut().expect("it was reached").sync_binlog = 1;
    let arm = StepKind::Arm { acks: 1, ackers: names(&[2, 3]), by: ann() };
    assert_eq!(plans(&view), [Planned { target: name(1), goal: arm }]);
    assert_eq!(plans(&crate::fixture::view(&group, healthy())), []);
}

#[test]
fn what_a_person_asked_for_is_run_and_what_the_group_planned_and_wants_no_more_is_dropped() {
    let mut group = Group::adopted();
    let (cluster, epoch) = ("app1".into(), group.cluster().epoch);
    let planned = plans(&lax(&group)).remove(0);
    assert_eq!(group.apply(Command::PlanRepair { cluster, epoch, planned }), Reply::Ok);
    assert_eq!(moves(&lax(&group)), ["run harden db1"]);
    assert_eq!(plans(&lax(&group)), [], "it is under way");
    let step = group.cluster().repairs[&name(1)].id;
    for _ in 0..harden::RUNS {
        assert_eq!(group.begin(step), Reply::Ok);
        assert_eq!(group.end(step, failed()), Reply::Ok);
    }
    assert_eq!(moves(&lax(&group)), [""; 0], "it is not tried for ever");
    assert_eq!(plans(&lax(&group)).len(), 1, "it may be asked for again");
    let goal = StepKind::Arm { acks: 0, ackers: names(&[2, 3]), by: Actor::Group };
    let planned = Planned { target: name(1), goal };
    let cluster = "app1".into();
    assert_eq!(group.apply(Command::PlanRepair { cluster, epoch, planned }), Reply::Ok);
    assert_eq!(moves(&view(&group, healthy())), ["propose drop_chore"]);
    assert_eq!(plans(&lax(&group)), [], "the group's own comes first");
    let (cluster, step) = ("app1".into(), group.cluster().repairs[&name(1)].id);
    assert_eq!(group.apply(Command::DropRepair { cluster, step }), Reply::Ok);
    assert_eq!(plans(&lax(&group)).len(), 1);
}

fn relink(account: Option<&str>) -> StepKind {
    let account = account.map(str::to_owned);
    let (heartbeat_ms, ackers) = (Millis(500), names(&[2, 3]));
    StepKind::Relink { account, heartbeat_ms, acks: 1, ackers, by: ann(), renews_password: false }
}

fn plan(group: &mut Group, planned: Planned) {
    let (cluster, epoch) = ("app1".into(), group.cluster().epoch);
    assert_eq!(group.apply(Command::PlanRepair { cluster, epoch, planned }), Reply::Ok);
}

/// Two replicas whose heartbeats come every 30 s.
fn slow(group: &Group) -> View {
    let mut view = view(group, healthy());
    for server in [2, 3] {
        let look = seen(&mut view).observations.get_mut(&name(server)).expect("it was looked at");
        link(look.seen.as_mut().expect("it was reached")).options.heartbeat_ms = 30_000;
    }
    view
}

#[test]
fn plugins_are_installed_before_anything_of_theirs_is_set() {
    let mut view = lax(&Group::adopted());
    let look = seen(&mut view).observations.get_mut(&name(1)).expect("it was looked at");
    look.seen.as_mut().expect("it was reached").semi_sync = None;
    let install = StepKind::Harden { settings: [Setting::Plugins].into(), by: ann() };
    assert_eq!(plans(&view), [Planned { target: name(1), goal: install }]);
}

#[test]
fn links_are_changed_one_after_the_other() {
    let mut group = Group::adopted();
    let wanted = [2, 3].map(|server| Planned { target: name(server), goal: relink(None) });
    assert_eq!(plans(&slow(&group)), wanted);
    wanted.into_iter().for_each(|planned| self::plan(&mut group, planned));
    assert_eq!(moves(&slow(&group)), ["run relink db2"]);
    let step = group.cluster().repairs[&name(2)].id;
    let mut view = slow(&group);
    seen(&mut view).running.insert(step, NOW);
    assert_eq!(moves(&view), [""; 0], "db3 waits for the end of it");
    for _ in 0..harden::RUNS {
        assert_eq!(group.begin(step), Reply::Ok);
        assert_eq!(group.end(step, failed()), Reply::Ok);
    }
    assert_eq!(moves(&slow(&group)), ["run relink db3"], "db2 was given up");
}

/// db2 and db3 replicate with one account.
fn sharing() -> Group {
    let mut definition = definition(3);
    definition.servers[2].replication_account = "repl2".into();
    Group::with(definition)
}

fn tried(found: [Admission; 3]) -> Vec<Hardening> {
    let group = sharing();
    let mut list = harden::list(&view(&group, healthy()), &"app1".into());
    let found: BTreeMap<String, Admission> =
        (1..).zip(found).map(|(id, found)| (format!("manager {id}"), found)).collect();
    list.iter_mut().for_each(|each| each.try_out(&"app1".into(), &found));
    list
}

fn remedy(list: &[Hardening], server: usize) -> String {
    list[server - 1]
        .needs
        .iter()
        .flat_map(|need| need.remedy.lines())
        .collect::<Vec<_>>()
        .join("; ")
}

#[test]
fn account_is_made_once_every_manager_has_its_password_and_used_once_all_are_let_in() {
    use Admission::{LetIn, NoPassword, Refused};
    let group = sharing();
    let plans = |found| harden::plans(&tried(found), group.cluster(), &ann());
    let (account, ackers) = ("repl_db2".into(), names(&[2, 3]));
    let make = StepKind::MakeAccount { account, acks: 1, ackers, by: ann() };
    assert_eq!(
        plans([Refused, Refused, Refused]),
        [Planned { target: name(1), goal: make }],
        "one at a time"
    );
    let own = |server| {
        let account = format!("repl_db{server}");
        Planned { target: name(server), goal: relink(Some(&account)) }
    };
    assert_eq!(plans([LetIn, LetIn, LetIn]), [own(2), own(3)]);
    for found in [
        [Refused, NoPassword, NoPassword],
        [LetIn, LetIn, Refused],
        [LetIn, Admission::Unknown { why: "no answer".into() }, LetIn],
    ] {
        assert_eq!(plans(found), []);
    }
}

#[test]
fn manager_without_the_password_of_a_new_account_is_told_what_to_put_where() {
    use Admission::{LetIn, NoPassword, Refused};
    let said = remedy(&tried([Refused, NoPassword, NoPassword]), 2);
    let wanted = "secrets file of manager 2, manager 3, with the same password in each";
    assert!(said.contains(wanted) && said.contains("[cluster.app1.mysql.repl_db2]"), "{said}");
    let said = remedy(&tried([LetIn, LetIn, Refused]), 2);
    assert!(said.contains("in the secrets of manager 3 differs from the one"), "{said}");
    let said = remedy(&tried([LetIn, LetIn, Admission::Unknown { why: "no answer".into() }]), 2);
    assert_eq!(said, "-- manager 3 could not test the login: no answer");
}

#[test]
fn definition_names_the_new_account_once_the_link_uses_it() {
    let mut group = sharing();
    let planned = Planned { target: name(3), goal: relink(Some("repl_db3")) };
    plan(&mut group, planned);
    let step = group.cluster().repairs[&name(3)].id;
    let version = group.cluster().version;
    assert_eq!(group.begin(step), Reply::Ok);
    assert_eq!(group.cluster().definition.sharing_account(&name(3)), [&name(2)], "until then");
    assert_eq!(group.end(step, met(&run(1, 9))), Reply::Ok);
    assert_eq!(group.cluster().definition.servers[2].replication_account, "repl_db3");
    assert_eq!(group.cluster().version, version + 1, "an older file replaces it in no silence");
}

#[test]
fn unit_that_ends_mysqld_in_order_is_named_and_one_that_nobody_asked_is_no_certainty() {
    let of = |found: Result<&str, &str>| {
        let found = found.map(str::to_owned).map_err(str::to_owned);
        check::kill_signal_in("mysql", &found).map(|need| (need.what, need.is_certain))
    };
    assert_eq!(of(Ok("9")), None);
    let what = "KillSignal=SIGKILL in its unit mysql (it is 15)";
    assert_eq!(of(Ok("15")), Some((what.into(), true)));
    let what = "KillSignal=SIGKILL in its unit mysql (no answer)";
    assert_eq!(of(Err("no answer")), Some((what.into(), false)));
}

#[test]
fn primary_keeps_the_account_that_it_shares_once_the_others_have_theirs() {
    let mut definition = definition(3);
    definition.servers.iter_mut().for_each(|server| server.replication_account = "repl".into());
    let group = Group::with(definition);
    let list = harden::list(&view(&group, healthy()), &"app1".into());
    let accounts = list.iter().map(Hardening::account).collect::<Vec<_>>();
    assert_eq!(accounts, [None, Some("repl_db2"), Some("repl_db3")]);
    let primary = list[0].needs.iter().map(|need| &need.remedy).collect::<Vec<_>>();
    assert!(matches!(primary[..], [Remedy::Hand { .. }]), "{primary:?}");
}
