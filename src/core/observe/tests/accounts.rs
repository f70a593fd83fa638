//! Audits that are older than a change of a replication account.

use super::Manager;
use crate::{
    decide::{
        case::Case,
        rules::server::{check, readiness},
    },
    fixture::*,
    model::{Account, Blocker, LoginFault, Password, Setup, StepKind, StepOutcome},
    state::{Command, Planned, Reply},
};

fn user() -> String {
    definition(3).servers[2].replication_account.clone()
}

fn creation(account: &str) -> StepKind {
    StepKind::MakeAccount { account: account.into(), acks: 1, ackers: names(&[2, 3]), by: ann() }
}

impl Manager {
    /// An audit of db2 finds these accounts.
    fn audit(&mut self, accounts: &[Account]) {
        self.pass(1);
        let setup = Setup { accounts: Some(accounts.to_vec()), ..Setup::default() };
        let seen = self.observer.notes(&self.cluster(), self.now);
        seen.audits.entry(name(2)).or_default().setup = Some((self.now, setup));
    }

    fn repair(&mut self, server: u64, goal: StepKind, outcome: StepOutcome) {
        let (cluster, epoch) = (self.cluster(), self.group.cluster().epoch);
        let planned = Planned { target: name(server), goal };
        self.group.apply(Command::PlanRepair { cluster, epoch, planned });
        let step = self.group.cluster().repairs[&name(server)].id;
        self.group.begin(step);
        self.observer.agreed(&self.group.state, self.now);
        self.pass(1);
        assert_eq!(self.group.end(step, outcome), Reply::Ok);
        self.observer.agreed(&self.group.state, self.now);
    }

    /// Why db3 could not log in to db2, and whether an audit of db2 is due.
    fn finding(&self) -> (Option<LoginFault>, bool) {
        let view = view(&self.group, healthy());
        let mut seen = self.observer.seen(&self.cluster()).unwrap().clone();
        seen.observations = view.clusters[&self.cluster()].observations.clone();
        let blockers = check::blockers(
            Case { view: &view, cluster: self.group.cluster(), seen: &seen },
            &name(2),
        );
        let fault = blockers.into_iter().find_map(|it| match it {
            Blocker::Login { replica, fault, .. } if replica == name(3) => Some(fault),
            _ => None,
        });
        (fault, seen.is_setup_outdated(&name(2)))
    }
}

const MISSING: (Option<LoginFault>, bool) = (Some(LoginFault::NoAccount), false);

#[test]
fn created_account_is_missing_only_by_an_audit_after_the_replica_has_applied_the_statement() {
    let mut manager = Manager::new();
    manager.audit(&[]);
    assert_eq!(manager.finding(), MISSING);
    manager.repair(1, creation(&user()), met(&run(1, 10)));
    assert_eq!(manager.finding(), (None, false));
    manager.probe(1, primary_facts(1, run(1, 10)));
    manager.probe(2, replica_facts(2, 1, run(1, 9)));
    manager.audit(&[]);
    assert_eq!(manager.finding(), (None, false));
    manager.pass(1);
    manager.probe(2, replica_facts(2, 1, run(1, 10)));
    assert_eq!(manager.finding(), (None, true));
    manager.audit(&[]);
    assert_eq!(manager.finding(), MISSING);
}

#[test]
fn finding_stays_after_a_failed_step_and_after_the_creation_of_another_account() {
    for (account, outcome) in [(user(), failed()), ("other".into(), met(&run(1, 10)))] {
        let mut manager = Manager::new();
        manager.audit(&[]);
        manager.repair(1, creation(&account), outcome);
        assert_eq!(manager.finding(), MISSING);
    }
}

#[test]
fn finding_returns_if_the_replica_does_not_apply_the_statement() {
    let mut manager = Manager::new();
    manager.audit(&[]);
    manager.repair(1, creation(&user()), met(&run(1, 10)));
    manager.probe(1, primary_facts(1, run(1, 10)));
    manager.pass(30_000);
    manager.probe(2, replica_facts(2, 1, run(1, 9)));
    assert_eq!(manager.finding(), MISSING);
}

#[test]
fn unlocking_outdates_the_lock_and_no_other_fault() {
    for (is_expired, fault) in [(false, None), (true, Some(LoginFault::Expired))] {
        let mut manager = Manager::new();
        manager.audit(&[Account {
            user: user(),
            host: "%".into(),
            may_replicate: true,
            is_locked: true,
            is_expired,
            needs_tls: false,
            password: Password::Right,
        }]);
        manager.repair(2, StepKind::LetIn { server: name(3), account: user() }, met(&run(1, 9)));
        assert_eq!(manager.finding(), (fault, true));
    }
}

#[test]
fn audit_says_nothing_about_an_account_that_was_configured_later() {
    let mut manager = Manager::new();
    manager.audit(&[]);
    manager.pass(1);
    manager.group.cluster_mut().definition.servers[2].replication_account = "new".into();
    manager.observer.agreed(&manager.group.state, manager.now);
    assert_eq!(manager.finding(), (None, true));
    manager.audit(&[]);
    assert_eq!(manager.finding(), MISSING);
}

#[test]
fn rotation_ends_the_warning_about_the_expiry_of_that_password_alone() {
    let mut manager = Manager::new();
    let seen = manager.observer.notes(&manager.cluster(), manager.now);
    seen.audits.entry(name(2)).or_default().rehearsal.expiring =
        [(user(), 2), ("other".into(), 5)].into();
    seen.account_changes.rotated(&user(), manager.now);
    let warning = Blocker::PasswordsExpire { accounts: ["other".to_owned()].into(), days: 5 };
    assert_eq!(readiness::of_any_role(manager.group.cluster(), seen, &name(2)), [warning]);
}
