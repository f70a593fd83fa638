//! What would keep a failover from working.

use super::seen;
use crate::{
    decide::{
        View,
        case::Case,
        rules::{server::check::Effect, status::preflight},
    },
    fixture::*,
    model::{GtidSet, Observation, ServerFacts},
};

/// What is found once a server is changed: its name, whether it is serious, and the first words.
fn found(server: u64, change: impl FnOnce(&mut ServerFacts)) -> Vec<(String, bool, String)> {
    let mut view = view(&Group::adopted(), healthy());
    if let Some(Observation { seen: Ok(facts), .. }) =
        seen(&mut view).observations.get_mut(&name(server))
    {
        change(facts);
    }
    list(&view)
}

fn list(view: &View) -> Vec<(String, bool, String)> {
    let case = Case::of(view, &"app1".into()).unwrap();
    let advised = preflight::advice(case)
        .into_iter()
        .map(|it| (it.server, matches!(it.check.effect, Effect::FailsCheck(_)), it.need.what));
    let lags = preflight::lags(case, 30).into_iter().map(|(server, what)| (server, true, what));
    let short = |what: &str| what.split([':', '(', ',']).next().unwrap_or_default().trim().into();
    advised
        .chain(lags)
        .map(|(server, is_serious, what)| (server.0, is_serious, short(&what)))
        .collect()
}

fn one(server: &str, is_serious: bool, what: &str) -> Vec<(String, bool, String)> {
    vec![(server.into(), is_serious, what.into())]
}

#[test]
fn healthy_servers_are_ready() {
    assert_eq!(found(2, |_| {}), []);
}

#[test]
fn each_lack_is_named_with_its_server() {
    let log = found(2, |facts| facts.log_bin = false);
    assert_eq!(log, one("db2", false, "writes no binary log"));
    let updates = found(2, |facts| facts.log_replica_updates = false);
    assert_eq!(updates, one("db2", false, "does not log replicated transactions"));
    let order = found(1, |facts| {
        facts.version = "11.8.6-MariaDB".into();
        facts.gtid_mode = false;
    });
    assert_eq!(
        order,
        one("db1", false, "would not report writes made directly on it as a replica")
    );
    let id = found(3, |facts| facts.server_id = 1);
    assert_eq!(id, one("db3", true, "has the same server_id as db1"));
}

#[test]
fn replication_is_looked_at_on_replicas_only() {
    let lag = |server| {
        found(server, |facts| {
            if let Some(replica) = &mut facts.replica {
                replica.lag_seconds = Some(31);
                replica.auto_position = false;
                replica.filters = "Replicate_Do_DB: app".into();
            }
        })
    };
    assert_eq!(lag(1), []);
    let whats: Vec<String> = lag(2).into_iter().map(|(_, _, what)| what).collect();
    let wanted = ["replicates by binlog file and position", "has filters", "lags 31 s behind"];
    assert_eq!(whats, wanted);
}

#[test]
fn filters_that_all_replicas_have_are_meant_so() {
    let mut view = view(&Group::adopted(), healthy());
    let looks = seen(&mut view).observations.values_mut();
    for link in looks.filter_map(|look| look.seen.as_mut().ok()?.replica.as_mut()) {
        link.filters = "Replicate_Ignore_DB: audit".into();
    }
    assert_eq!(list(&view), []);
}

#[test]
fn without_gtids_relay_logs_and_the_order_of_commits_matter_and_logging_updates_does_not() {
    let found = found(2, |facts| {
        (facts.gtid_mode, facts.executed) = (false, GtidSet::empty());
        facts.log_replica_updates = false;
        (facts.settings.purges_relay_logs, facts.settings.commits_out_of_order) = (true, true);
    });
    let wanted = ["purges its relay logs", "commits in a different order than its source"];
    assert_eq!(found, wanted.map(|what| one("db2", false, what)).concat());
}
