//! Mode `quorum` on MariaDB.

use super::{facts_of, repairs, short};
use crate::{
    decide::rules::{
        server::{mariadb, vouch::Vouches},
        status::problem,
    },
    fixture::*,
    model::{Applier, Mono, Observation, Problem, Receiver, ServerFacts},
    state::Standing,
};

fn all_mariadb() -> Vec<Observation> {
    let convert = |look: Observation| Observation { seen: look.seen.map(of_mariadb), ..look };
    healthy().into_iter().map(convert).collect()
}

#[test]
fn quorum_needs_a_recent_release_one_acknowledgement_and_log_slave_updates() {
    let is_refused = |version: &str, acks, log_replica_updates| {
        let version = format!("{version}-MariaDB");
        let facts = ServerFacts { version, log_replica_updates, ..primary_facts(1, run(1, 9)) };
        let definition = crate::model::ClusterDefinition { acks, ..definition(5) };
        mariadb::no_quorum(&definition, &facts).is_some()
    };
    let releases = ["10.6.19", "10.11.8", "10.11.9", "11.4.2", "11.4.3", "11.8.1"];
    assert_eq!(releases.map(|it| is_refused(it, 1, true)), [true, true, false, true, false, false]);
    assert!(is_refused("11.8.1", 2, true) && is_refused("11.8.1", 1, false));
}

#[test]
fn requirements_have_the_names_of_mariadb() {
    let mut view = view(&Group::adopted(), all_mariadb());
    assert_eq!(problem::list(&view, &"app1".into()), []);
    facts_of(&mut view, 1).semi_sync.as_mut().unwrap().wait_no_replica = false;
    facts_of(&mut view, 2).conditions.truncates_binlog = true;
    let found: Vec<String> =
        problem::list(&view, &"app1".into()).iter().map(Problem::sentence).collect();
    assert!(found[0].ends_with("rpl_semi_sync_master_wait_no_slave = ON"), "{found:?}");
    assert!(found[1].contains("init_rpl_role = MASTER"), "{found:?}");
}

#[test]
fn relay_log_counts_only_while_the_same_applier_runs() {
    let primary_term = Group::adopted().cluster().primary_terms[0].clone();
    let mut vouches = Vouches::default();
    // Probes the primary and then db2, one second later each.
    let mut is_intact = |second: u64, applier_id: u64, applier: Applier| {
        let at = |second: u64, server, facts: ServerFacts| Observation {
            at: Mono(second * 1_000_000),
            ..look(server, ServerFacts { uptime_seconds: second, ..of_mariadb(facts) })
        };
        let mut acker = replica_facts(2, 1, run(1, 9));
        (acker.conditions.applier_ids, link(&mut acker).applier) = (vec![applier_id], applier);
        let looks = [at(second, 1, primary_facts(1, run(1, 9))), at(second + 1, 2, acker)];
        looks.iter().for_each(|look| vouches.record(&primary_term, look));
        vouches.standing(looks.iter()).contains(&name(2))
    };
    assert!(!is_intact(10, 7, Applier::On), "the primary's probe is older than the applier's");
    assert!(is_intact(12, 7, Applier::On));
    assert!(!is_intact(14, 8, Applier::On), "replication was stopped and started");
    assert!(is_intact(16, 8, Applier::On));
    assert!(!is_intact(18, 8, Applier::Off), "that id is another channel's");
}

#[test]
fn former_primary_whose_commits_wait_is_fenced_and_never_demoted_by_kill() {
    let next = |has_ssh: bool| {
        let mut group = Group::adopted();
        let cluster = group.cluster_mut();
        cluster.members.get_mut(&name(3)).unwrap().standing =
            Standing::Former { vips_dropped: true };
        cluster.definition.servers[2].ssh.take_if(|_| !has_ssh);
        let mut view = view(&group, all_mariadb());
        *facts_of(&mut view, 3) = of_mariadb(primary_facts(3, run(1, 9)));
        short(&repairs(&view))
    };
    assert_eq!(next(true), ["plan fence db3"]);
    assert_eq!(next(false), [""; 0]);
}

#[test]
fn former_primary_that_replicates_read_only_is_not_fenced_for_its_waiting_applier() {
    let is_fenced = |read_only: bool, receiver: Receiver| {
        let mut group = Group::adopted();
        let cluster = group.cluster_mut();
        cluster.members.get_mut(&name(3)).unwrap().standing =
            Standing::Former { vips_dropped: true };
        let mut facts = of_mariadb(replica_facts(3, 1, run(1, 9)));
        (facts.read_only, link(&mut facts).receiver) = (read_only, receiver);
        let semi_sync = facts.semi_sync.get_or_insert_default();
        (semi_sync.source_enabled, semi_sync.waiting) = (true, 1);
        mariadb::must_be_fenced(cluster, &name(3), &facts)
    };
    assert!(!is_fenced(true, Receiver::On));
    assert!(is_fenced(false, Receiver::On));
    assert!(is_fenced(true, Receiver::Off));
}

#[test]
fn restored_replica_has_the_transactions_of_earlier_primaries_once_it_has_replicated_a_later_one() {
    let set = |text: &str| text.parse::<crate::model::GtidSet>().unwrap();
    let completed = |state: &str| set(state).with_restored_past(&set("0-9-10,0-1-12"), 2);
    assert_eq!(completed("0-1-11"), set("0-9-10,0-1-11"));
    for unchanged in ["0-1-7", "0-9-4,0-1-11", "0-2-15", "1-1-15"] {
        assert_eq!(completed(unchanged), set(unchanged));
    }
}
