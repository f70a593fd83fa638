//! Whether an operator may have a server back, what that discards, and the steps to it.

use super::{parts, seen, short};
use crate::{
    decide::{
        View,
        case::Case,
        rules::{
            self,
            repair::{
                rejoin::{NOT_SAVED_YET, Plan, plan},
                tasks,
            },
            server::next::{Cause, Next},
        },
    },
    fixture::*,
    model::{
        Discard, Doubt, Findings, Rejection, Rejoin, Saved, ServerFacts, StepKind, StepOutcome,
        Term,
    },
    state::{Command, GroupState, Planned, Reply, Standing},
};

/// db3 is quarantined for two transactions of a foreign UUID, examined and saved; all are proved but `doubtful` ones.
fn quarantined(doubtful: u64) -> Group {
    let mut group = Group::adopted();
    let doubts = match doubtful {
        0 => Vec::new(),
        last => vec![Doubt { set: run(7, last), why: "a reason".into() }],
    };
    let findings = Some(Findings { doubts, ..Findings::default() });
    let saved = Some(Saved { path: "/srv".into(), sha256: "ab".repeat(32) });
    let standing = Standing::Quarantined { errant: run(7, 2), findings, saved };
    group.cluster_mut().members.get_mut(&name(3)).expect("db3 is a member").standing = standing;
    group
}

/// db3 read-only, without a source.
fn returned() -> ServerFacts {
    let mut facts = replica_facts(3, 1, run(1, 9).union(&run(7, 2)));
    (facts.replica, facts.semi_sync) = (None, Some(Default::default()));
    facts
}

fn view_of(group: &Group, db3: ServerFacts) -> View {
    let mut view = view(group, healthy());
    seen(&mut view).observations.insert(name(3), look(3, db3));
    view
}

fn asked(view: &View, discard: Discard) -> Plan {
    plan(view, &"app1".into(), &name(3), discard)
}

fn agree(group: &mut Group, discard: Discard) -> Reply {
    let rejoin = Rejoin { actor: ann(), discard, extra: run(7, 2), is_started: false };
    let (cluster, epoch) = ("app1".into(), group.cluster().epoch);
    group.apply(Command::Rejoin { cluster, epoch, server: name(3), rejoin })
}

fn moves(view: &View) -> Vec<String> {
    let (cluster, seen) = parts(view);
    short(&tasks::next(Case { view, cluster, seen }, Term(TERM)))
}

#[test]
fn what_is_proved_is_discarded_on_a_word_and_copied_from_a_replica() {
    let view = view_of(&quarantined(0), returned());
    let found = asked(&view, Discard::Proved);
    assert_eq!((found.refusals, found.extra), (vec![], run(7, 2)));
    let codes: Vec<_> = found.steps.iter().map(|step| step.goal.code()).collect();
    assert_eq!(codes, ["rebuild", "follow"]);
    let rebuild = StepKind::Rebuild { donor: name(2), extra: run(7, 2) };
    assert_eq!(found.steps[0], Planned { target: name(3), goal: rebuild });
}

#[test]
fn mariadb_is_rebuilt_with_its_backup_tool_and_five_seven_only_with_a_hook() {
    let refusals = |group: &Group, facts| asked(&view_of(group, facts), Discard::Proved).refusals;
    let old = || crate::model::ServerFacts { version: "5.7.44".into(), ..returned() };
    let mut group = quarantined(0);
    assert_eq!(refusals(&group, of_mariadb(returned())), [""; 0]);
    assert!(refusals(&group, old()).concat().contains("set rebuild_hook"));
    group.cluster_mut().definition.policy.rebuild_hook = Some("restore".into());
    assert_eq!(refusals(&group, old()), [""; 0]);
}

#[test]
fn donor_is_a_server_whose_release_can_be_cloned_and_without_one_the_plan_is_refused() {
    let mut view = view_of(&quarantined(0), returned());
    super::facts_of(&mut view, 2).version = "8.4.8".into();
    let rebuild = StepKind::Rebuild { donor: name(1), extra: run(7, 2) };
    assert_eq!(asked(&view, Discard::Proved).steps[0].goal, rebuild);
    super::facts_of(&mut view, 1).version = "8.4.8".into();
    let (version, recipient) = ("8.4.8".into(), "9.7.4".into());
    let unfit = crate::model::UnfitDonor::OtherRelease { name: name(1), version, recipient };
    assert_eq!(asked(&view, Discard::Proved).refusals, [unfit.to_string()]);
}

#[test]
fn only_discard_all_overwrites_a_server_without_room_or_without_ssh() {
    let full = |group: &Group| {
        let mut view = view_of(group, returned());
        for server in (1..=3).map(name) {
            let (data_bytes, free_bytes) = (Some(100), Some(199));
            let host = crate::model::HostReport { data_bytes, free_bytes, ..Default::default() };
            seen(&mut view).audits.entry(server).or_default().host = Some(host);
        }
        view
    };
    let mut without_ssh = quarantined(0);
    without_ssh.cluster_mut().definition.servers[2].ssh = None;
    for view in [full(&quarantined(0)), view_of(&without_ssh, returned())] {
        let (proved, all) = (asked(&view, Discard::Proved), asked(&view, Discard::All));
        assert!(proved.refusals.concat().contains("would overwrite the data of db3"), "{proved:?}");
        assert!(all.refusals.is_empty() && all.overwrites.is_some(), "{all:?}");
    }
    assert_eq!(asked(&view_of(&quarantined(0), returned()), Discard::All).overwrites, None);
    let may_overwrite = |it| asked(&view_of(&quarantined(0), returned()), it).may_overwrite;
    assert_eq!([Discard::Proved, Discard::All].map(may_overwrite), [false, true]);
}

/// The leader is lost between the fence and the start. The server has no service.
#[test]
fn new_leader_starts_a_server_that_is_down_in_the_middle_of_its_rebuild() {
    let mut group = quarantined(0);
    assert_eq!(agree(&mut group, Discard::Proved), Reply::Ok);
    let goal = StepKind::Rebuild { donor: name(2), extra: run(7, 2) };
    let (planned, epoch) = (Planned { target: name(3), goal }, group.cluster().epoch);
    group.apply(Command::PlanRepair { cluster: "app1".into(), epoch, planned });
    assert_eq!(group.begin(group.cluster().repairs[&name(3)].id), Reply::Ok);
    let mut view = view_of(&group, returned());
    seen(&mut view).observations.insert(name(3), no_look(3));
    assert_eq!(moves(&view), ["plan start_server db3"]);
}

#[test]
fn nothing_is_discarded_without_the_word_for_it() {
    let why =
        |doubtful, discard| asked(&view_of(&quarantined(doubtful), returned()), discard).refusals;
    assert!(why(0, Discard::Nothing)[0].ends_with("--discard-proved discards them"));
    assert!(why(1, Discard::Nothing)[0].ends_with("only --discard-all discards them"));
    let doubt = format!("1 may have been acknowledged (a reason): {}:1", uuid(7));
    assert_eq!(why(1, Discard::Proved), [doubt]);
    assert_eq!(why(1, Discard::All), [""; 0]);
}

#[test]
fn nothing_is_discarded_that_was_not_examined_or_saved() {
    let mut group = quarantined(0);
    let member = group.cluster_mut().members.get_mut(&name(3)).expect("db3 is a member");
    member.standing = Standing::Quarantined { errant: run(7, 2), findings: None, saved: None };
    let refusals = asked(&view_of(&group, returned()), Discard::All).refusals;
    assert_eq!(
        refusals,
        [
            "the errant transactions on db3 have not been examined yet; conclave status shows why",
            "its errant transactions are not saved yet; conclave status shows why",
        ]
    );
}

#[test]
fn nothing_is_discarded_while_another_server_may_have_some_of_it() {
    let (mut group, mut db3) = (quarantined(0), returned());
    group.state.format = GroupState::FORMAT;
    // Without SSH, db3 keeps its identity, and its own GTIDs stay in use.
    group.cluster_mut().definition.servers[2].ssh = None;
    let standing = &mut group.cluster_mut().members.get_mut(&name(3)).unwrap().standing;
    let Standing::Quarantined { errant, .. } = standing else { panic!("{standing:?}") };
    (*errant, db3.executed) = (run(3, 2), run(1, 9).union(&run(3, 2)));
    let mut view = view_of(&group, db3);
    let has = replica_facts(2, 1, run(1, 9).union(&run(3, 1)));
    seen(&mut view).observations.insert(name(2), look(2, has));
    let why = format!("db2 has some of the transactions to be discarded: {}:1", uuid(3));
    assert_eq!(asked(&view, Discard::All).refusals, [why]);
    seen(&mut view).observations.insert(name(2), no_look(2));
    let why = "db2 does not answer, and may have some of the transactions to be discarded";
    assert_eq!(asked(&view, Discard::All).refusals, [why]);
}

/// db3 of [`quarantined`] without an ssh login, with this copy on record and this `binlog_encryption`.
fn without_ssh(copy: Option<Saved>, encryption: &str, db3: ServerFacts) -> View {
    let mut group = quarantined(0);
    group.cluster_mut().definition.servers[2].ssh = None;
    let standing = &mut group.cluster_mut().members.get_mut(&name(3)).unwrap().standing;
    let Standing::Quarantined { saved, .. } = standing else { panic!("{standing:?}") };
    *saved = copy;
    let mut view = view_of(&group, db3);
    let variables = [("binlog_encryption".into(), encryption.into())].into();
    seen(&mut view).audits.entry(name(3)).or_default().setup =
        Some((NOW, crate::model::Setup { variables, ..Default::default() }));
    view
}

fn next_of(view: &View) -> Next {
    tasks::of_server(Case::of(view, &"app1".into()).unwrap(), &name(3))
}

fn is_saved_next(view: &View) -> bool {
    matches!(next_of(view), Next::Run(StepKind::SaveExtra { .. }))
}

fn is_cloned_next(view: &View) -> bool {
    matches!(next_of(view), Next::Run(StepKind::Rebuild { .. }))
}

/// A saved copy on this manager. Manager 1 leads.
fn copy(manager: u64) -> Option<Saved> {
    let saved = Saved { path: "/errant".into(), sha256: "ab".repeat(32) };
    Saved::of(&saved.line_of(crate::model::ManagerId(manager)))
}

/// The view after `rejoin --discard-all`. `was_planned`: a former leader has recorded the rebuild.
fn requested(mut view: View, was_planned: bool) -> View {
    let mut group = quarantined(0);
    *group.cluster_mut() = (**view.group.clusters.values().next().unwrap()).clone();
    assert_eq!(agree(&mut group, Discard::All), Reply::Ok);
    group.cluster_mut().members.get_mut(&name(3)).unwrap().way_back.is_copying = was_planned;
    view.group = group.state.into();
    view
}

#[test]
fn server_without_ssh_is_overwritten_only_once_the_present_leader_has_its_transactions() {
    let leader = without_ssh(None, "OFF", returned()).me.0;
    for copy in [None, copy(leader + 1)] {
        let view = without_ssh(copy, "OFF", returned());
        assert!(is_saved_next(&view));
        assert_eq!(asked(&view, Discard::All).refusals, [NOT_SAVED_YET]);
    }
    let view = without_ssh(copy(leader), "OFF", returned());
    let plan = asked(&view, Discard::All);
    assert!(!is_saved_next(&view) && plan.refusals.is_empty() && plan.rebuilds(), "{plan:?}");
    assert!(asked(&view, Discard::Proved).refusals[0].contains("would overwrite"));

    // The leader has changed between the request and the rebuild.
    assert!(is_saved_next(&requested(without_ssh(copy(leader + 1), "OFF", returned()), false)));
}

#[test]
fn copy_of_a_former_leader_serves_only_while_that_manager_answers() {
    let purged = ServerFacts { purged: run(7, 1), ..returned() };
    let mut view = without_ssh(copy(2), "OFF", purged);
    let mut votes = tally(crate::model::Epoch(0), [crate::model::Answer::Up; 3]);
    seen(&mut view).tally = Some(votes.clone());
    assert_eq!(asked(&view, Discard::All).refusals, [""; 0]);
    assert!(is_cloned_next(&requested(view.clone(), false)));

    votes.ballots.get_mut(&crate::model::ManagerId(2)).unwrap().age =
        crate::model::Micros(60_000_000);
    seen(&mut view).tally = Some(votes);
    let refusals = asked(&view, Discard::All).refusals;
    assert!(refusals.len() == 1 && refusals[0].starts_with("manager 2 has"), "{refusals:?}");
    assert!(refusals[0].contains("conclave server accept app1 db3"));
    assert!(matches!(next_of(&requested(view, false)), Next::NeedsOperator(Cause::CopyRefused)));
}

#[test]
fn new_leader_awaits_its_audit_before_it_saves_and_clones() {
    let mut view = without_ssh(copy(2), "OFF", returned());
    seen(&mut view).audits.entry(name(3)).or_default().setup = None;
    assert!(asked(&view, Discard::All).refusals.contains(&NOT_SAVED_YET.to_owned()));
    assert!(matches!(next_of(&requested(view, false)), Next::Wait(..)));
}

#[test]
fn new_leader_saves_before_a_planned_clone_and_repeats_an_interrupted_one() {
    let after = |db3| requested(without_ssh(copy(2), "OFF", db3), true);
    assert!(is_saved_next(&after(returned())));
    let mut emptied = returned();
    emptied.conditions.is_emptied = true;
    assert!(is_cloned_next(&after(emptied)));
}

#[test]
fn transactions_that_the_leader_cannot_save_get_the_steps_by_hand() {
    let purged = ServerFacts { purged: run(7, 1), ..returned() };
    for (view, why) in [
        (without_ssh(None, "OFF", purged), "no longer have"),
        (without_ssh(None, "ON", returned()), "encrypts its binlog"),
    ] {
        let refusals = asked(&view, Discard::All).refusals;
        assert!(!is_saved_next(&view) && refusals.len() == 1, "{refusals:?}");
        assert!(
            refusals[0].contains(why) && refusals[0].contains("conclave server accept app1 db3")
        );
    }
}

#[test]
fn what_another_server_numbered_is_discarded_whoever_has_it() {
    let mut group = quarantined(0);
    let member = group.cluster_mut().members.get_mut(&name(3)).expect("db3 is a member");
    let Standing::Quarantined { errant, .. } = &mut member.standing else { unreachable!() };
    *errant = run(4, 2);
    let mut view = view_of(&group, returned());
    seen(&mut view).observations.insert(name(2), no_look(2));
    assert_eq!(asked(&view, Discard::Proved).refusals, [""; 0]);
}

#[test]
fn running_replica_with_errant_transactions_is_rebuilt_with_discard_all_unless_commits_need_it() {
    let mut view = view(&Group::adopted(), healthy());
    super::facts_of(&mut view, 3).executed = run(1, 9).union(&run(7, 1));
    let of = |view: &View, discard| plan(view, &"app1".into(), &name(3), discard);
    let found = of(&view, Discard::All);
    assert_eq!((found.refusals, found.extra), (vec![], run(7, 1)));
    assert_eq!(of(&view, Discard::Proved).refusals.len(), 1);
    link(super::facts_of(&mut view, 2)).receiver = crate::model::Receiver::Off;
    assert!(of(&view, Discard::All).refusals[0].contains("commits need"));
}

#[test]
fn primary_member_stranger_and_silent_server_are_not_had_back() {
    let view = view(&Group::adopted(), healthy());
    let why = |server| plan(&view, &"app1".into(), &name(server), Discard::Nothing).refusals;
    assert_eq!(why(1), ["db1 is the primary, or the cluster has no primary"]);
    assert_eq!(why(2), ["db2 is already part of the cluster"]);
    assert_eq!(why(9), ["cluster app1 has no server db9"]);
    let mut view = view_of(&quarantined(0), returned());
    seen(&mut view).observations.insert(name(3), no_look(3));
    let silent = "db3 does not answer: start its mysqld first";
    assert_eq!(asked(&view, Discard::Proved).refusals, [silent]);
}

#[test]
fn agreement_must_be_about_what_is_there_and_allowed() {
    let not_now = |group: &mut Group, discard| match agree(group, discard) {
        Reply::Rejected { rejection: Rejection::NotNow { .. } } => true,
        Reply::Rejected { .. } | Reply::Ok | Reply::Version { .. } | Reply::Opened { .. } => false,
    };
    assert!(not_now(&mut quarantined(0), Discard::Nothing));
    assert!(not_now(&mut quarantined(1), Discard::Proved));
    assert!(not_now(&mut Group::adopted(), Discard::All));
    assert!(!not_now(&mut quarantined(1), Discard::All));
    let mut more = quarantined(0);
    let (cluster, epoch) = ("app1".into(), more.cluster().epoch);
    more.apply(Command::Quarantine { cluster, epoch, server: name(3), errant: run(7, 3) });
    assert!(not_now(&mut more, Discard::All));
}

#[test]
fn server_is_rebuilt_then_follows_and_who_wanted_it_is_remembered() {
    let mut group = quarantined(0);
    assert_eq!(moves(&view_of(&group, returned())), [""; 0]);
    assert_eq!(agree(&mut group, Discard::Proved), Reply::Ok);
    assert_eq!(moves(&view_of(&group, returned())), ["plan rebuild db3"]);
    let repair = |goal: StepKind, outcome: StepOutcome, group: &mut Group| {
        let planned = Planned { target: name(3), goal };
        let (cluster, epoch) = ("app1".into(), group.cluster().epoch);
        group.apply(Command::PlanRepair { cluster, epoch, planned });
        let step = group.cluster().repairs[&name(3)].id;
        assert_eq!(group.begin(step), Reply::Ok);
        assert_eq!(group.end(step, outcome), Reply::Ok);
    };
    let rebuild = || StepKind::Rebuild { donor: name(2), extra: run(7, 2) };
    repair(rebuild(), StepOutcome::Unknown { why: "it stopped".into() }, &mut group);
    let mut down = view_of(&group, returned());
    seen(&mut down).observations.insert(name(3), no_look(3));
    assert_eq!(moves(&down), ["plan start_server db3"]);
    // Started, it brings its donor's source along, which is forgotten first.
    group.cluster_mut().repairs.clear();
    let mut copy = replica_facts(3, 1, run(1, 9));
    copy.semi_sync = Some(Default::default());
    link(&mut copy).receiver = crate::model::Receiver::Off;
    link(&mut copy).applier = crate::model::Applier::Off;
    assert_eq!(moves(&view_of(&group, copy.clone())), ["plan rebuild db3"]);
    repair(rebuild(), met(&run(1, 9)), &mut group);
    copy.replica = None;
    assert_eq!(moves(&view_of(&group, copy)), ["plan follow db3"]);
    let view = view_of(&group, returned());
    let (cluster, seen) = parts(&view);
    let follow =
        crate::decide::rules::failover::stage::follow(cluster, seen, (&name(3), &name(1)), true);
    repair(follow, met(&run(1, 9)), &mut group);
    let member = &group.cluster().members[&name(3)];
    let (discard, extra) = (Discard::Proved, run(7, 2));
    let request = Rejoin { actor: ann(), discard, extra, is_started: false };
    let found = (&member.standing, &member.rejoin, &member.rejoined);
    assert_eq!(found, (&Standing::Member, &None, &Some(request)));
}

/// Nobody else is left, and without an acker it is not opened again.
#[test]
fn server_is_rebuilt_from_a_restarted_primary_that_may_wait_for_it() {
    let mut group = quarantined(0);
    assert_eq!(agree(&mut group, Discard::Proved), Reply::Ok);
    let restarted = |last: u64| {
        let mut facts = primary_facts(1, run(1, last));
        (facts.read_only, facts.super_read_only, facts.uptime_seconds) = (true, true, 2);
        let mut view = view_of(&group, returned());
        let mut behind = replica_facts(2, 1, run(1, 9));
        behind.semi_sync = Some(Default::default());
        behind.conditions.were_threads_switched = true;
        (link(&mut behind).receiver, link(&mut behind).applier) =
            (crate::model::Receiver::Off, crate::model::Applier::Off);
        for look in [look(1, facts), look(2, behind)] {
            seen(&mut view).observations.insert(look.server.clone(), look);
        }
        moves(&view)
    };
    let expected = ["plan open_for_writes db1", "plan rebuild db3"];
    assert_eq!(restarted(9), expected);
    // It has lost what db2 has from it: nothing is made a copy of that.
    assert!(!restarted(8).contains(&expected[1].to_owned()));
}

#[test]
fn clean_server_is_had_back_where_the_policy_leaves_that_to_people() {
    let mut group = Group::adopted();
    group.cluster_mut().definition.policy.rejoin = false;
    let member = group.cluster_mut().members.get_mut(&name(3)).expect("db3 is a member");
    member.standing = Standing::Former { vips_dropped: true };
    let mut clean = returned();
    clean.executed = run(1, 9);
    assert_eq!(moves(&view_of(&group, clean.clone())), [""; 0]);
    let found = asked(&view_of(&group, clean.clone()), Discard::Nothing);
    assert_eq!((found.refusals, found.steps.len()), (vec![], 1));
    assert_eq!(want_back(&mut group), Reply::Ok);
    assert_eq!(moves(&view_of(&group, clean)), ["plan follow db3"]);
}

/// An operator wants db3 back, which is not known to have anything extra.
fn want_back(group: &mut Group) -> Reply {
    let (discard, extra) = (Discard::Nothing, crate::model::GtidSet::empty());
    let rejoin = Rejoin { actor: ann(), discard, extra, is_started: false };
    let (cluster, epoch) = ("app1".into(), group.cluster().epoch);
    group.apply(Command::Rejoin { cluster, epoch, server: name(3), rejoin })
}

/// A fence holds its service, and nobody else starts it.
#[test]
fn fenced_former_primary_is_started_once_when_an_operator_wants_it_back() {
    let mut group = Group::adopted();
    let member = group.cluster_mut().members.get_mut(&name(3)).expect("db3 is a member");
    member.standing = Standing::Former { vips_dropped: true };
    let down = |group: &Group| {
        let mut view = view_of(group, returned());
        seen(&mut view).observations.insert(name(3), no_look(3));
        view
    };
    let unstartable = asked(&down(&group), Discard::Nothing).refusals;
    assert_eq!(unstartable, ["db3 does not answer: start its mysqld first"]);
    group.cluster_mut().definition.servers[2].service = Some("mysql".into());
    let plan = asked(&down(&group), Discard::Nothing);
    let codes: Vec<_> = plan.steps.iter().map(|step| step.goal.code()).collect();
    assert_eq!((plan.refusals, codes), (vec![], vec!["start_server", "follow"]));
    assert_eq!(moves(&down(&group)), [""; 0]);
    assert_eq!(want_back(&mut group), Reply::Ok);
    assert_eq!(moves(&down(&group)), ["plan start_server db3"]);
    let planned = Planned { target: name(3), goal: StepKind::StartServer };
    let (cluster, epoch) = ("app1".into(), group.cluster().epoch);
    group.apply(Command::PlanRepair { cluster, epoch, planned });
    let step = group.cluster().repairs[&name(3)].id;
    group.begin(step);
    group.end(step, met(&run(1, 9)));
    // It goes through its logs, or fails to: starting it again would help neither.
    assert_eq!(moves(&down(&group)), [""; 0]);
}

#[test]
fn writable_primary_is_a_donor_although_a_newer_probe_of_a_replica_is_ahead_of_it() {
    let mut view = view_of(&quarantined(0), returned());
    let replica = super::facts_of(&mut view, 2);
    (replica.version, replica.executed) = ("8.4.8".into(), run(1, 900));
    let rebuild = StepKind::Rebuild { donor: name(1), extra: run(7, 2) };
    assert_eq!(asked(&view, Discard::Proved).steps[0].goal, rebuild);
    super::facts_of(&mut view, 1).read_only = true;
    assert_eq!(
        asked(&view, Discard::Proved).refusals,
        ["no healthy server is available to clone from"]
    );
}

/// The hook logs a statement and is interrupted. The restore that it has started then sets the primary's GTIDs.
#[test]
fn server_of_an_interrupted_hook_stays_out_until_it_is_rebuilt_or_vouched_for() {
    let mut group = quarantined(0);
    group.cluster_mut().definition.policy.rebuild_hook = Some("restore".into());
    assert_eq!(agree(&mut group, Discard::All), Reply::Ok);
    let goal = StepKind::Rebuild { donor: name(2), extra: run(7, 2) };
    let (cluster, epoch) = (|| "app1".into(), group.cluster().epoch);
    let planned = Planned { target: name(3), goal };
    group.apply(Command::PlanRepair { cluster: cluster(), epoch, planned });
    assert_eq!(group.begin(group.cluster().repairs[&name(3)].id), Reply::Ok);
    group.apply(Command::Quarantine {
        cluster: cluster(),
        epoch,
        server: name(3),
        errant: run(7, 3),
    });

    let restored =
        |group: &Group| view_of(group, ServerFacts { executed: run(1, 9), ..returned() });
    assert_eq!(moves(&restored(&group)), [""; 0]);
    let again = asked(&restored(&group), Discard::All);
    assert!(again.rebuilds() && again.refusals.is_empty(), "{again:?}");

    group.apply(Command::LeaveOut { cluster: cluster(), server: name(3), by: None });
    assert_eq!(moves(&restored(&group)), [""; 0], "an undrain vouches for no rows");
    group.apply(Command::AcceptIdentity { cluster: cluster(), server: name(3), uuid: uuid(3) });
    assert_eq!(moves(&restored(&group)), ["plan follow db3"]);
}

#[test]
fn primary_that_awaits_its_first_acker_is_a_donor() {
    let mut group = quarantined(0);
    group.cluster_mut().primary_terms[0].is_open = false;
    let donor = |group: &Group| {
        let mut view = view_of(group, returned());
        super::facts_of(&mut view, 1).read_only = true;
        super::facts_of(&mut view, 2).replica = None;
        rules::repair::rejoin::donor(Case::of(&view, &"app1".into()).unwrap(), &name(3))
    };
    assert_eq!(donor(&group), None);
    let goal = StepKind::OpenForWrites { acks: 1, ackers: [name(3)].into(), recruits: [].into() };
    let (planned, epoch) = (Planned { target: name(1), goal }, group.cluster().epoch);
    group.apply(Command::PlanRepair { cluster: "app1".into(), epoch, planned });
    assert_eq!(donor(&group), Some(name(1)));
}

/// A VIP that moves during the copy is dropped on every other host, under a higher step number.
#[test]
fn failed_rebuild_gets_a_number_that_its_host_accepts_and_keeps_its_runs() {
    let mut group = quarantined(0);
    group.state.format = GroupState::FORMAT;
    group.cluster_mut().members.get_mut(&name(3)).unwrap().renewal =
        Some(crate::model::identity::Renewal::Written);
    assert_eq!(agree(&mut group, Discard::All), Reply::Ok);
    let plan_repair = |group: &mut Group, server, goal| {
        let (cluster, epoch) = ("app1".into(), group.cluster().epoch);
        let planned = Planned { target: name(server), goal };
        assert_eq!(group.apply(Command::PlanRepair { cluster, epoch, planned }), Reply::Ok);
        group.cluster().repairs[&name(server)].id
    };
    let rebuild = || StepKind::Rebuild { donor: name(2), extra: run(7, 2) };
    let step = plan_repair(&mut group, 3, rebuild());
    plan_repair(&mut group, 2, StepKind::TakeVip { vip: vip() });
    group.cluster_mut().repairs.remove(&name(2));
    group.begin(step);
    group.end(step, failed());
    assert_eq!(moves(&view_of(&group, returned())), ["plan rebuild db3"]);
    assert_eq!(moves(&view_of(&group, of_mariadb(returned()))), ["plan rebuild db3"]);
    plan_repair(&mut group, 3, rebuild());
    assert_eq!(group.cluster().repairs[&name(3)].runs.len(), 1);
    assert_eq!(moves(&view_of(&group, of_mariadb(returned()))), ["run rebuild db3"]);
}
