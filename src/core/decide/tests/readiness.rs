//! Blockers from audits, and their effect on the ranking, the forecast and the ballot.

use super::{parts, seen};
use crate::{
    decide::{
        View,
        case::Case,
        rules::{
            server::{check, readiness},
            status::{forecast, problem},
        },
    },
    fixture::*,
    model::{
        Account, Blockage, Blocker, HostReport, Lock, LockKind, LoginFault, Mono, Password,
        Refusal, Setup, StallPolicy,
    },
};

fn lock(kind: LockKind) -> Blockage {
    Blockage::Locked { lock: Lock { kind, holder: None } }
}

/// One audit a second has found the blockage on that server for so many seconds.
fn block(view: &mut View, server: u64, seconds: u64, blockage: &Blockage) {
    let audit = seen(view).audits.entry(name(server)).or_default();
    for ago in (0..=seconds).rev() {
        audit.record(Mono(NOW.0 - ago * 1_000_000), [blockage.clone()]);
    }
}

fn outlook(view: &View) -> forecast::Forecast {
    forecast::list(view, &"app1".into()).remove(0)
}

fn codes(view: &View) -> Vec<&'static str> {
    problem::list(view, &"app1".into()).iter().map(|problem| problem.code()).collect()
}

#[test]
fn replica_with_a_backup_ranks_after_a_free_one_and_before_one_that_cannot_commit() {
    let mut group = Group::adopted();
    let assumed = crate::model::Assumption::NAMED.iter().map(|(_, it)| *it);
    group.cluster_mut().definition.policy.assume = assumed.collect();
    let mut view = view(&group, healthy());
    assert_eq!(outlook(&view).to, Some(name(2)));
    block(&mut view, 2, 0, &lock(LockKind::Backup));
    assert_eq!((outlook(&view).to, codes(&view)), (Some(name(3)), vec!["problem.not_ready"]));
    block(&mut view, 3, 0, &lock(LockKind::GlobalRead));
    assert_eq!(outlook(&view).to, Some(name(2)));
    block(&mut view, 2, 0, &lock(LockKind::GlobalRead));
    let refusals: Vec<_> = outlook(&view).refusals.iter().map(|it| it.code()).collect();
    assert_eq!(refusals, ["gate.not_ready"]);
}

#[test]
fn password_differs_only_if_the_managers_password_is_right_on_the_primary() {
    let fault = |on_primary, on_candidate| {
        let mut view = view(&Group::adopted(), healthy());
        let user = definition(3).servers[2].replication_account.clone();
        for (server, password) in [(1, on_primary), (2, on_candidate)] {
            let account = Account {
                user: user.clone(),
                host: "10.0.%".into(),
                may_replicate: true,
                is_locked: false,
                is_expired: false,
                needs_tls: false,
                password,
            };
            let setup = Setup { accounts: Some(vec![account]), ..Setup::default() };
            seen(&mut view).audits.entry(name(server)).or_default().setup = Some((NOW, setup));
        }
        let (cluster, seen) = parts(&view);
        let blockers = check::blockers(Case { view: &view, cluster, seen }, &name(2));
        blockers.into_iter().find_map(|it| match it {
            Blocker::Login { replica, fault, .. } if replica == name(3) => Some(fault),
            _ => None,
        })
    };
    assert_eq!(fault(Password::Right, Password::Right), None);
    assert_eq!(fault(Password::Right, Password::Wrong), Some(LoginFault::OtherPassword));
    assert_eq!(fault(Password::Wrong, Password::Wrong), None);
}

#[test]
fn ballot_asks_to_replace_a_stalled_primary_only_by_policy_and_never_for_a_lock() {
    let hung = Blockage::Commit { connection: 7, state: "waiting for handler commit".into() };
    let votes = |policy, seconds, blockage: &Blockage| {
        let mut definition = definition(3);
        definition.policy.stalled_primary = policy;
        let mut group = Group::adopted();
        group.cluster_mut().definition = definition;
        let mut view = view(&group, healthy());
        block(&mut view, 1, seconds, blockage);
        // A large commit takes some seconds.
        assert_eq!(
            codes(&view).contains(&"problem.cannot_commit"),
            seconds > 6 || policy == StallPolicy::Failover
        );
        let (cluster, seen) = parts(&view);
        readiness::votes_to_replace(cluster, seen, &name(1), NOW)
    };
    assert!(votes(StallPolicy::Failover, 90, &hung));
    assert!(!votes(StallPolicy::Failover, 2, &hung));
    assert!(!votes(StallPolicy::default(), 90, &hung));
    assert!(!votes(StallPolicy::default(), 2, &hung));
    assert!(!votes(StallPolicy::Failover, 90, &lock(LockKind::GlobalRead)));
}

#[test]
fn status_names_a_stall_until_an_audit_finds_its_end() {
    let hung = [Blockage::Commit { connection: 7, state: "waiting for handler commit".into() }];
    let full = [Blockage::Connections];
    // Each audit has its age in seconds, and its findings.
    let is_named = |audits: &[(u64, &[Blockage])]| {
        let mut view = view(&Group::adopted(), healthy());
        let audit = seen(&mut view).audits.entry(name(1)).or_default();
        for (age, found) in audits {
            audit.record(Mono(NOW.0 - age * 1_000_000), found.to_vec());
        }
        codes(&view).contains(&"problem.cannot_commit")
    };
    let stall = |age| [(age + 6, &hung[..]), (age + 3, &hung[..]), (age, &hung[..])];
    let after = |age, later: &[(u64, &[Blockage])]| is_named(&[&stall(age), later].concat());
    assert!(after(1, &[(0, &full)]), "the hanging commits have taken the last connection");
    assert!(after(2, &[(1, &full), (0, &hung)]));
    assert!(after(5, &[]), "the audits get no answer in time");
    assert!(after(5, &[(0, &hung)]));
    assert!(!after(1, &[(0, &[])]));
    assert!(!after(2, &[(1, &[]), (0, &hung)]), "a later commit has not hung for long");
    assert!(!after(20, &[]), "the evidence is too old");
    assert!(!after(20, &[(0, &hung)]));
    assert!(!is_named(&[(1, &hung), (0, &full)]));
}

#[test]
fn missing_route_and_rotated_password_end_the_forecast_of_a_failover() {
    let faults = |view: &View| -> Vec<LoginFault> {
        let login = |it: &Refusal| match it {
            Refusal::NotReady { blocker: Blocker::Login { fault, .. }, .. } => Some(*fault),
            _ => None,
        };
        outlook(view).refusals.iter().filter_map(login).collect()
    };
    let mut unrouted = view(&Group::adopted(), healthy());
    for (from, to) in [(2, 3), (3, 2)] {
        let host = HostReport { unreachable: [name(to)].into(), ..HostReport::default() };
        seen(&mut unrouted).audits.entry(name(from)).or_default().host = Some(host);
    }
    assert_eq!(faults(&unrouted), [LoginFault::NoRoute]);

    let mut outdated = view(&Group::adopted(), healthy());
    let rotated = definition(3).servers.into_iter().map(|it| it.replication_account).collect();
    let setup = Setup { rotated, ..Setup::default() };
    seen(&mut outdated).audits.entry(name(1)).or_default().setup = Some((NOW, setup));
    assert_eq!(faults(&outdated), [LoginFault::Rotated]);
}
