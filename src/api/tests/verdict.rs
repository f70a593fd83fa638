//! No verdict outlives its evidence.

use super::*;

/// Manager 1 has lost its majority, and still has its last probes and votes.
fn alone() -> (Snapshot, &'static str) {
    let mut snapshot = Story::adopted().seen(healthy());
    (snapshot.raft.leader, snapshot.raft.role) = (None, conclave_raft::Role::Follower);
    (snapshot, "no quorum: no leader was found; this is only the local view of manager 1")
}

fn status_with(snapshot: &Snapshot, notice: &str) -> StatusDocument {
    let findings = Findings::of(&snapshot.view, &app1());
    build::status(snapshot, &BTreeMap::from([(app1(), findings)]), notice)
}

#[test]
fn status_without_a_majority_promises_nothing_and_tells_the_cause_once() {
    let (snapshot, notice) = alone();
    let status = status_with(&snapshot, notice);
    let cluster = &status.clusters[0];
    assert_eq!((cluster.health, status.exit_code, cluster.ballots.len()), (Health::Critical, 2, 0));
    assert_eq!(Vec::from_iter(cluster.forecasts.iter().map(|it| &it.to)), [&None; 3]);
    let headline = cluster.headline.as_ref().unwrap();
    assert!(headline.actions.iter().all(|it| it.command.is_none()), "{}", headline.remedy);
    for text in [print::status(&status, Paint::Plain), print::glance(&status, Paint::Plain)] {
        assert!(!text.contains("OK") && !text.contains("fails over"), "{text}");
        for once in ["no quorum", "conclave group restore", "disaster-recovery.md"] {
            assert_eq!(text.matches(once).count(), 1, "{once}: {text}");
        }
    }
    let explained =
        build::explain(&snapshot, &app1(), &Findings::of(&snapshot.view, &app1()), notice);
    let text = print::explain(&explained.unwrap(), Paint::Plain);
    assert!(text.contains("gate.no_quorum") && !text.contains("fails over"), "{text}");
}

#[test]
fn status_without_the_leaders_answer_is_not_ok_and_advises_no_restore() {
    let mut snapshot = Story::adopted().seen(healthy());
    snapshot.raft.followers.get_mut(&3).unwrap().last_ack = Some(Duration::ZERO);
    assert_eq!(status_with(&snapshot, "").exit_code, 0);
    let status = status_with(&snapshot, "the leader does not answer");
    let text = print::status(&status, Paint::Plain);
    assert_eq!((status.exit_code, text.matches("not known").count()), (1, 3), "{text}");
    for word in ["OK", "fails over", "group restore"] {
        assert!(!text.contains(word), "{word}: {text}");
    }
}

#[test]
fn refusal_of_a_further_fault_is_shown_with_that_fault() {
    let mut seen = healthy();
    let votes = &mut seen.tally.as_mut().unwrap().ballots;
    votes.values_mut().next_back().unwrap().age = Micros(60_000_000);
    seen.sights.insert(conclave_core::model::ManagerId(2), Default::default());
    let status = status(&Story::adopted().seen(seen));
    assert_eq!(status.clusters[0].ballots[2].answer, "silent");
    let text = print::glance(&status, Paint::Plain);
    assert!(
        text.contains("Reasons that apply only if mysqld on db1 and the leader die:"),
        "{text}"
    );
    assert!(!text.contains("Reasons that block"), "{text}");
}

#[test]
fn primary_that_has_stopped_answering_is_neither_writable_nor_protected() {
    let mut seen = healthy();
    let look = seen.observations.get_mut(&"db1".into()).unwrap();
    (look.at, seen.doubt) = (look.at.minus(Micros(1_000_000)), Some(Micros(900_000)));
    let cluster = status(&Story::adopted().seen(seen)).clusters.remove(0);
    assert_eq!((cluster.servers[0].is_writable, cluster.health), (None, Health::Warning));
    assert_eq!(cluster.protection.unwrap().reason, "primary_silent");
}

#[test]
fn lag_behind_a_relay_includes_the_relays_and_is_unknown_if_that_has_stopped() {
    let lag_behind = |applier, lag| {
        let mut relay = replica(UUIDS[1], "198.51.100.11", to(5000));
        let link = relay.replica.as_mut().unwrap();
        (link.applier, link.lag_seconds) = (applier, lag);
        let leaf = replica(UUIDS[2], "198.51.100.12", to(5000));
        let mut seen = healthy();
        seen.observations.extend(looks(vec![("db2", Ok(relay)), ("db3", Ok(leaf))]).observations);
        status(&Story::adopted().seen(seen)).clusters[0].servers[2].lag_s
    };
    assert_eq!(lag_behind(Applier::On, Some(0)), Some(0));
    assert_eq!(lag_behind(Applier::On, Some(40)), Some(40));
    assert_eq!(lag_behind(Applier::Off, None), None);
}
