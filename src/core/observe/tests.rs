mod accounts;
mod applier;
mod hearing;
mod hold;
mod interference;
mod surplus;
mod vips;

use super::*;
use crate::{
    fixture::{Group, failed, look, name, no_look, primary_facts, replica_facts, run},
    model::{
        Answer, Ballot, Evidence, Hearing, HookDefinition, MhaHook, MhaScript, Nonce, ServerFacts,
    },
};

/// A manager whose process runs without a pause, unless a test says otherwise.
struct Manager {
    observer: Observer,
    group: Group,
    now: Mono,
}

impl Manager {
    fn new() -> Self {
        let (group, now) = (Group::adopted(), Mono(10_000_000));
        let mut observer = Observer::new(ManagerId(1), now);
        observer.agreed(&group.state, now);
        Self { observer, group, now }
    }

    fn pass(&mut self, ms: u64) {
        for _ in 0..ms {
            self.now = self.now.plus(Micros(1_000));
            assert_eq!(self.observer.beat(self.now), None);
        }
    }

    fn stall(&mut self) {
        self.now = self.now.plus(Micros(1_000_000));
    }

    fn ping_until_down(&mut self) {
        for _ in 0..10 {
            self.pass(30);
            let definition = &self.group.cluster().definition;
            let ping = (Ping::Refused, &definition.policy);
            self.observer.pinged(&definition.name, &name(1), self.now, ping, self.now);
        }
    }

    fn vote(&mut self, about: u64, nonce: Nonce) -> Ballot {
        let cluster = self.group.cluster();
        self.observer.ballot(Some(cluster), &cluster.definition.name, &name(about), nonce, self.now)
    }

    fn answer(&mut self) -> (Answer, Evidence) {
        let ballot = self.vote(1, Nonce(1));
        (ballot.answer, ballot.evidence)
    }

    fn ask(&mut self, about: u64) -> Question {
        self.observer.question(self.group.cluster(), &name(about), &[ManagerId(1)].into(), self.now)
    }

    fn probe(&mut self, server: u64, facts: ServerFacts) {
        let seen = Observation { at: self.now, ..look(server, facts) };
        self.observer.looked(self.group.cluster(), seen, self.now);
    }

    fn cluster(&self) -> ClusterName {
        self.group.cluster().definition.name.clone()
    }
}

#[test]
fn pings_of_one_server_are_no_vote_on_another() {
    let mut manager = Manager::new();
    manager.ping_until_down();
    assert_eq!(manager.answer().0, Answer::Down);
    assert_eq!(manager.vote(2, Nonce(1)).answer, Answer::Unknown);
}

#[test]
fn manager_abstains_after_a_stall_until_it_has_pinged_again() {
    let mut manager = Manager::new();
    manager.ping_until_down();
    manager.stall();
    assert_eq!(manager.answer(), (Answer::Unknown, Evidence::Stalled));
    manager.pass(300);
    assert_eq!(manager.answer().0, Answer::Unknown);
    manager.ping_until_down();
    assert_eq!(manager.answer().0, Answer::Down);
}

#[test]
fn manager_that_is_late_with_the_poll_of_a_receiving_replica_does_not_vote_down() {
    let mut manager = Manager::new();
    manager.probe(2, replica_facts(2, 1, run(1, 9)));
    manager.ping_until_down();
    manager.pass(2_200);
    assert_eq!(manager.answer().0, Answer::Down);
    manager.pass(1);
    assert_eq!(manager.answer(), (Answer::Unknown, Evidence::Stalled));
    let failed = Observation { at: manager.now, ..crate::fixture::no_look(2) };
    manager.observer.looked(manager.group.cluster(), failed, manager.now);
    assert_eq!(manager.answer().0, Answer::Down);
}

#[test]
fn secondary_check_counts_only_if_it_began_during_the_outage() {
    let mut manager = Manager::new();
    let mha = MhaHook {
        script: MhaScript::SecondaryCheck,
        is_trusted: false,
        hides_passwords: false,
        needs_loader: false,
    };
    let hook = HookDefinition {
        name: "check".into(),
        on: Vec::new(),
        deadline_ms: Millis(1_000),
        required: false,
        mha: Some(mha),
    };
    manager.group.cluster_mut().definition.hooks.push(hook);
    manager.observer.checked(&manager.cluster(), manager.now, true);
    manager.ping_until_down();
    assert_eq!(manager.answer(), (Answer::Unknown, Evidence::NotConfirmed));
    manager.observer.checked(&manager.cluster(), manager.now, true);
    assert_eq!(manager.answer().0, Answer::Down);
}

#[test]
fn leader_ignores_votes_that_are_out_of_date() {
    let mut manager = Manager::new();
    let first = manager.ask(1);
    manager.pass(10);
    let second = manager.ask(1);
    let (early, late) = (manager.vote(1, first.nonce), manager.vote(1, second.nonce));
    assert!(!manager.observer.counted(&second, early.clone(), manager.now), "another nonce");
    assert!(manager.observer.counted(&second, late.clone(), manager.now));
    assert!(!manager.observer.counted(&first, early, manager.now), "overtaken");
    manager.ask(2);
    assert!(!manager.observer.counted(&second, late, manager.now), "another primary");
}

#[test]
fn stall_of_the_leader_discards_its_votes() {
    let mut manager = Manager::new();
    let question = manager.ask(1);
    let ballot = manager.vote(1, question.nonce);
    manager.observer.counted(&question, ballot.clone(), manager.now);
    assert!(manager.observer.have_all_voted(&manager.cluster(), question.sent));
    manager.stall();
    assert!(!manager.observer.counted(&question, ballot, manager.now));
    assert!(!manager.observer.have_all_voted(&manager.cluster(), question.sent));
}

#[test]
fn slow_probe_does_not_replace_a_newer_one() {
    let mut manager = Manager::new();
    let probe = |last, at| Observation { at, ..look(1, primary_facts(1, run(1, last))) };
    let now = manager.now;
    manager.observer.looked(manager.group.cluster(), probe(9, now), now);
    manager.observer.looked(manager.group.cluster(), probe(5, now.minus(Micros(1))), now);
    let seen = manager.observer.seen(&manager.cluster()).unwrap();
    assert_eq!(seen.answer_if_up(&name(1)).unwrap().executed, run(1, 9));
}

#[test]
fn new_attempt_is_reported_once() {
    let mut manager = Manager::new();
    manager.group.open();
    let id = manager.group.attempt().id.clone();
    assert_eq!(manager.observer.agreed(&manager.group.state, manager.now), [id]);
    assert_eq!(manager.observer.agreed(&manager.group.state, manager.now), []);
}

#[test]
fn report_of_a_primary_that_did_not_wait_ends_once_the_leader_has_seen_all_ackers_caught_up_later()
{
    // The dump thread of a replica that has reconnected counts as a client until it ends.
    let mut with_zombie = primary_facts(1, run(1, 9));
    with_zombie.semi_sync.as_mut().unwrap().clients = 3;
    let blocks = |leader_probes_at_ms: u64, ackers: &[u64]| {
        let (mut leader, mut follower) = (Manager::new(), Manager::new());
        follower.pass(100);
        follower.probe(1, with_zombie.clone());
        follower.pass(400);
        leader.pass(leader_probes_at_ms);
        leader.probe(1, primary_facts(1, run(1, 9)));
        leader.pass(500 - leader_probes_at_ms);
        ackers.iter().for_each(|it| leader.probe(*it, replica_facts(*it, 1, run(1, 9))));
        let question = leader.ask(1);
        let vote = follower.vote(1, question.nonce);
        assert!(vote.is_unarmed && leader.observer.counted(&question, vote, leader.now));
        let (counted, _) = &leader.observer.clusters[&question.cluster].counted[&ManagerId(1)];
        assert_eq!(counted.unarmed_age, None);
        counted.is_unarmed
    };
    assert!(!blocks(200, &[2, 3]));
    assert!(blocks(50, &[2, 3]), "the leader's probe is the older one");
    assert!(blocks(200, &[2]), "db3 was not seen caught up");
}

#[test]
fn vote_vouches_for_an_acker_only_on_a_fresh_probe() {
    let mut manager = Manager::new();
    manager.probe(1, primary_facts(1, run(1, 9)));
    manager.pass(200);
    manager.probe(2, replica_facts(2, 1, run(1, 9)));
    manager.pass(2_000);
    assert_eq!(manager.vote(1, Nonce(1)).vouched, [name(2)].into());
    manager.pass(1_000);
    assert_eq!(manager.vote(1, Nonce(2)).vouched, [].into(), "it may have restarted since");
}

#[test]
fn transactions_that_the_candidate_applied_while_it_was_unreachable_are_progress() {
    for (server, applied, is_progress) in
        [(2, 6, true), (2, 5, false), (2, 4, false), (3, 6, false)]
    {
        let mut manager = Manager { group: Group::elected(), ..Manager::new() };
        manager.probe(server, replica_facts(server, 1, run(1, 5)));
        let step = manager.group.steps("apply")[0];
        manager.group.begin(step);
        manager.group.end(step, failed());
        for _ in 0..2 {
            manager.pass(100);
            let silence = Observation { at: manager.now, ..no_look(server) };
            manager.observer.looked(manager.group.cluster(), silence, manager.now);
        }
        manager.pass(100);
        manager.probe(server, replica_facts(server, 1, run(1, applied)));
        let progress_at = manager.observer.seen(&manager.cluster()).unwrap().progress_at;
        assert_eq!(
            progress_at == manager.now,
            is_progress,
            "db{server} with {applied} transactions"
        );
    }
}

#[test]
fn vote_for_a_healthy_primary_calls_for_a_decision_while_a_replica_is_silent() {
    let mut manager = Manager::new();
    manager.probe(1, primary_facts(1, run(1, 9)));
    let mut vote = Ballot { answer: Answer::Up, ..manager.vote(1, Nonce(1)) };
    vote.hearing.insert(name(2), Hearing::Hears { age: Micros(1) });
    assert!(!manager.observer.is_notable(&manager.cluster(), &vote));
    vote.hearing.insert(name(2), Hearing::Silent { age: Micros(5_000_000) });
    assert!(manager.observer.is_notable(&manager.cluster(), &vote));
}

#[test]
fn kill_during_a_waiting_commit_says_nothing_about_the_next_primary() {
    let mut manager = Manager::new();
    let killed_at = |it: &Manager| it.observer.seen(&it.cluster()).unwrap().killed_at;
    let mut waiting = primary_facts(1, run(1, 9));
    waiting.semi_sync.as_mut().unwrap().waiting = 1;
    for kills in [0, 0, 1] {
        manager.pass(500);
        waiting.conditions.kills = Some(kills);
        manager.probe(1, waiting.clone());
    }
    assert_eq!(killed_at(&manager), Some(manager.now));
    manager.group = Group::repointing();
    manager.probe(2, primary_facts(2, run(1, 9)));
    assert_eq!(killed_at(&manager), None);
}

#[test]
fn vote_names_a_lasting_failure_of_a_probe_and_the_leader_keeps_it_out_of_the_tally() {
    let mut manager = Manager::new();
    let failed = Observation { at: manager.now, ..no_look(3) };
    manager.observer.looked(manager.group.cluster(), failed, manager.now);
    assert!(manager.vote(1, Nonce(1)).sight.unwrap().failures.is_empty());
    manager.pass(2_500);
    let question = manager.ask(1);
    let vote = manager.vote(1, question.nonce);
    assert!(manager.observer.counted(&question, vote, manager.now));
    let view = manager.observer.view(crate::fixture::frame(&manager.group, manager.now));
    let seen = &view.clusters[&manager.cluster()];
    assert_eq!(seen.sights[&ManagerId(1)].failures[&name(3)].1, "connection refused");
    assert_eq!(seen.tally.as_ref().unwrap().ballots[&ManagerId(1)].ballot.sight, None);
}
