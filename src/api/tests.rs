//! Tests of documents as people and programs read them, whole.

mod changes;
mod fields;
mod verdict;
pub(super) mod witness;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use conclave_core::{
    decide::{ClusterView, OperatorRequest, rules::server::harden},
    model::{
        Actor, Answer, Applier, Attempt, Boot, Cause, ClusterName, Epoch, GtidSet, Hearing, Micros,
        Mode,
    },
    state::Command,
};

use super::{
    build, catalogue,
    document::{Health, StatusDocument},
    follow,
    handle::{Findings, Snapshot, rehearse},
    report,
    scene::{Story, UUIDS, alice, app1, first_id, looks, primary, replica, tally},
};
use crate::{
    cli::print::{self, Paint},
    config, golden,
};

fn to(last: u64) -> GtidSet {
    GtidSet::run(UUIDS[0], 1, last)
}

/// db1 is primary, db2 and db3 replicate; db3 is two transactions behind.
fn healthy() -> ClusterView {
    let mut seen = looks(vec![
        ("db1", Ok(primary(UUIDS[0], to(5012)))),
        ("db2", Ok(replica(UUIDS[1], "198.51.100.11", to(5012)))),
        ("db3", Ok(replica(UUIDS[2], "198.51.100.11", to(5010)))),
    ]);
    seen.tally = Some(tally(Answer::Up));
    let hears = |name: &str| (name.into(), Hearing::Hears { age: Micros(90_000) });
    seen.hearing = ["db2", "db3"].map(hears).into_iter().collect();
    let at = |address: &str, uuid: &str| (address.to_owned(), Ok(uuid.to_owned()));
    seen.vips =
        [at("198.51.100.100", UUIDS[0]), at("198.51.100.101", UUIDS[1])].into_iter().collect();
    seen
}

fn status(snapshot: &Snapshot) -> StatusDocument {
    let findings = Findings::of(&snapshot.view, &app1());
    build::status(snapshot, &BTreeMap::from([(app1(), findings)]), "")
}

fn table(name: &str, status: &StatusDocument) {
    golden::check(name, &print::status(status, Paint::Plain));
    golden::check(&name.replace("status", "glance"), &print::glance(status, Paint::Plain));
}

fn closed(story: &Story) -> &Attempt {
    story.group.clusters[&app1()].last_closed().unwrap()
}

fn check_report(name: &str, story: &Story, attempt: &Attempt) {
    let document = report::document(&story.group.clusters[&app1()], attempt);
    golden::check(&format!("{name}.txt"), &print::report(&document, Paint::Plain));
    let json = serde_json::to_string_pretty(&document).unwrap();
    golden::check(&format!("{name}.json"), &(json + "\n"));
}

fn succeeded() -> Story {
    let mut story = Story::adopted();
    story.opened(Actor::Group, Cause::PrimaryDown);
    story.frozen();
    story.elected();
    story.promoted();
    story
}

#[test]
fn healthy_cluster_with_one_silent_manager() {
    let status = status(&Story::adopted().seen(healthy()));
    assert_eq!((status.health, status.clusters[0].health), (Health::Warning, Health::Ok));
    table("status_healthy.txt", &status);
    let json = serde_json::to_string_pretty(&status).unwrap();
    golden::check("status_healthy.json", &(json.clone() + "\n"));
    assert_eq!(serde_json::from_str::<StatusDocument>(&json).unwrap(), status);
}

fn first_line(status: &StatusDocument) -> String {
    print::status(status, Paint::Plain).lines().next().unwrap().to_owned()
}

#[test]
fn first_line_says_whether_a_failover_would_work() {
    let mut status = status(&Story::adopted().seen(healthy()));
    assert!(first_line(&status).starts_with("app1 is protected: "));
    assert!(first_line(&status).ends_with("WARNING (managers)"));
    status.is_complete = false;
    assert!(first_line(&status).starts_with("app1 is in an unknown state: "));
    // A manager without a leader still computes forecasts, but no failover can be decided.
    status.group.leader = None;
    assert!(first_line(&status).starts_with("app1 is NOT protected: "));
}

#[test]
fn several_clusters_get_one_line_each_and_the_worst_comes_first() {
    let mut all = status(&Story::adopted().seen(healthy()));
    let mut story = Story::adopted();
    story.tell(Command::Pause { cluster: app1(), actor: alice(), reason: String::new() });
    let mut dead = healthy();
    dead.observations.extend(looks(vec![("db1", Err("connection refused".into()))]).observations);
    dead.tally = Some(tally(Answer::Down));
    for (name, seen) in [("billing", healthy()), ("shop", dead)] {
        let mut other = status(&story.seen(seen));
        other.clusters[0].name = name.into();
        all.health = all.health.max(other.health);
        all.clusters.append(&mut other.clusters);
    }
    table("status_several.txt", &all);
}

#[test]
fn finding_that_is_both_a_problem_and_a_refusal_is_printed_once() {
    let mut seen = healthy();
    seen.rival = Some("mha@10.0.0.5:41022".into());
    let text = print::status(&status(&Story::adopted().seen(seen)), Paint::Plain);
    let (headline, text) = text.split_once("\n\n").unwrap();
    assert!(headline.contains("mha@10.0.0.5") && headline.contains("masterha_stop"), "{headline}");
    for part in ["mha@10.0.0.5", "gate.other_manager", "masterha_stop"] {
        assert_eq!(text.matches(part).count(), 1, "{part}: {text}");
    }
}

#[test]
fn control_characters_in_a_document_do_not_reach_the_terminal() {
    const ODD: &str = "x\x1b[2J\u{9b}\r\nMADE-UP";
    let mut story = succeeded();
    story.tell(Command::Pause { cluster: app1(), actor: alice(), reason: ODD.into() });
    let snapshot = story.seen(looks(vec![("db3", Err(ODD.into()))]));
    let mut seen = status(&snapshot);
    seen.clusters[0].servers[0].rack = ODD.into();
    seen.group.managers[0].rack = ODD.into();
    let explained = build::explain(&snapshot, &app1(), &Findings::of(&snapshot.view, &app1()), ODD);
    let mut told = report::document(&story.group.clusters[&app1()], closed(&story));
    told.steps[0].runs[0].evidence = ODD.into();
    for text in [
        print::status(&seen, Paint::Plain),
        print::explain(&explained.unwrap(), Paint::Plain),
        print::report(&told, Paint::Plain),
        print::progress(ODD, None, super::pb::End::Refused, Paint::Plain),
    ] {
        assert!(text.contains(r"x\u001b[2J\u009b\r\nMADE-UP"), "{text}");
        assert!(text.chars().all(|c| c == '\n' || !c.is_control()), "{text:?}");
        assert!(!text.contains("\nMADE-UP"), "{text}");
    }
}

#[test]
fn manager_of_an_older_version_is_named() {
    let mut snapshot = Story::adopted().seen(healthy());
    let warns = |snapshot: &Snapshot| {
        let warnings = status(snapshot).group.warnings;
        warnings.iter().any(|text| text.starts_with("manager 3 runs an older version"))
    };
    assert!(!warns(&snapshot));
    snapshot.raft.formats.insert(3, 1);
    assert!(warns(&snapshot));
}

#[test]
fn slow_disk_is_named_while_its_manager_answers() {
    let mut snapshot = Story::adopted().seen(healthy());
    // Manager 3 has not answered for 4.2 s.
    snapshot.raft.followers.get_mut(&3).unwrap().last_ack = Some(Duration::from_millis(4_200));
    let text = |snapshot: &Snapshot| print::status(&status(snapshot), Paint::Plain);
    assert!(!text(&snapshot).contains("slow disk"));
    snapshot.raft.slow_disks =
        [(1, 100), (2, 500), (3, 70)].map(|(id, ms)| (id, Duration::from_millis(ms))).into();
    let json = serde_json::to_value(status(&snapshot)).unwrap();
    let flush = |at: usize| json["group"]["managers"][at]["slow_flush_us"].as_u64();
    assert_eq!([0, 1, 2].map(flush), [Some(100_000), Some(500_000), None]);
    let text = text(&snapshot);
    for (id, took) in [(1, Micros(100_000)), (2, Micros(500_000))] {
        let line = format!("manager {id} has a slow disk: a flush of its Raft log takes {took}");
        assert!(text.contains(&line), "{text}");
    }
    assert!(!text.contains("manager 3 has a slow disk"), "{text}");
}

#[test]
fn manager_that_the_leader_did_not_call_is_not_silent() {
    for (uncalled_ms, role) in [(0, "silent"), (1_200, "follower")] {
        let mut snapshot = Story::adopted().seen(healthy());
        let follower = snapshot.raft.followers.get_mut(&2).unwrap();
        follower.last_ack = Some(Duration::from_millis(1_400));
        follower.uncalled = Duration::from_millis(uncalled_ms);
        assert_eq!(status(&snapshot).group.managers[1].role, role);
    }
}

#[test]
fn dead_primary_with_a_lost_acker_says_what_is_missing() {
    let mut seen = healthy();
    let dead = looks(vec![
        ("db1", Err("connection refused".into())),
        ("db3", Err("no answer within 1000 ms".into())),
    ]);
    seen.observations.extend(dead.observations);
    seen.tally = Some(tally(Answer::Down));
    seen.hearing = BTreeMap::from([("db2".into(), Hearing::Disconnected)]);
    let status = status(&Story::adopted().seen(seen));
    assert_eq!(status.exit_code, 2);
    table("status_dead_no_coverage.txt", &status);
}

#[test]
fn what_is_missing_is_shown_with_what_cures_it() {
    let mut lax = primary(UUIDS[0], to(5012));
    (lax.sync_binlog, lax.boot) = (100, Boot::Open);
    let semi_sync = lax.semi_sync.get_or_insert_default();
    (semi_sync.wait_no_replica, semi_sync.source_enabled) = (false, false);
    let mut slow = replica(UUIDS[1], "198.51.100.11", to(5012));
    slow.replica.as_mut().unwrap().options.heartbeat_ms = 30_000;
    let mut seen = healthy();
    let found = vec![("db1", Ok(lax)), ("db2", Ok(slow)), ("db3", Err("silent".into()))];
    seen.observations.extend(looks(found).observations);
    let snapshot = Story::adopted().seen(seen);
    let list = harden::list(&snapshot.view, &app1());
    let found = build::harden(&snapshot.view, &app1(), &list, &[]);
    assert_eq!((found.missing, found.applicable), (5, 5));
    golden::check("harden.txt", &print::harden(&found, false, Paint::Plain));
    let json = serde_json::to_string_pretty(&found).unwrap();
    golden::check("harden.json", &(json + "\n"));
}

#[test]
fn open_attempt_shows_its_steps() {
    let mut story = Story::adopted();
    story.opened(alice(), Cause::Manual);
    story.frozen();
    table("status_open.txt", &status(&story.seen(healthy())));
}

#[test]
fn after_a_failover_the_former_primary_and_the_interval_are_shown() {
    let story = succeeded();
    let errant = to(5012).union(&GtidSet::run(UUIDS[2], 1, 3));
    let mut third = replica(UUIDS[2], "198.51.100.12", errant);
    if let Some(link) = &mut third.replica {
        let text = "Duplicate entry '7' for key 'PRIMARY'".into();
        link.applier = Applier::Broken { code: 1062, text };
    }
    let mut former = primary(UUIDS[0], to(5012));
    former.read_only = true;
    former.super_read_only = true;
    let mut second = primary(UUIDS[1], to(5012).union(&GtidSet::run(UUIDS[1], 1, 40)));
    second.semi_sync.get_or_insert_default().clients = 1;
    let seen = looks(vec![("db1", Ok(former)), ("db2", Ok(second)), ("db3", Ok(third))]);
    table("status_after_failover.txt", &status(&story.seen(seen)));
}

#[test]
fn paused_cluster_is_a_warning_and_partial_views_say_so() {
    let mut story = Story::adopted();
    let reason = "kernel upgrade on db1".to_owned();
    story.tell(Command::Pause { cluster: app1(), actor: alice(), reason });
    let snapshot = story.seen(healthy());
    let findings = Findings::of(&snapshot.view, &app1());
    let notice = "no quorum; this is only the local view of manager 1";
    let status = build::status(&snapshot, &BTreeMap::from([(app1(), findings)]), notice);
    assert_eq!(status.clusters[0].health, Health::Warning);
    assert!(!status.is_complete);
    table("status_paused_partial.txt", &status);
}

#[test]
fn cluster_of_a_chain_is_drawn_as_a_tree() {
    let mut seen = healthy();
    let chain = looks(vec![("db3", Ok(replica(UUIDS[2], "198.51.100.12", to(5000))))]);
    seen.observations.extend(chain.observations);
    let status = status(&Story::adopted().seen(seen));
    let depths: Vec<_> = status.clusters[0].servers.iter().map(|s| (&*s.name, s.depth)).collect();
    assert_eq!(depths, [("db1", 0), ("db2", 1), ("db3", 2)]);
}

#[test]
fn successful_failover_is_reported_from_its_record() {
    let story = succeeded();
    check_report("report_promoted", &story, closed(&story));
}

#[test]
fn aborted_failover_of_two_leaders_is_reported_from_its_record() {
    let mut story = Story::adopted();
    story.opened(alice(), Cause::Manual);
    story.aborted();
    check_report("report_aborted", &story, closed(&story));
}

#[test]
fn switchover_is_reported_with_who_asked_how_long_writes_were_blocked_and_who_was_cut() {
    let mut story = Story::adopted();
    story.switched(false);
    check_report("report_switched", &story, closed(&story));
}

#[test]
fn write_block_of_a_lost_leader_is_told_as_the_most_that_it_can_have_been() {
    let mut story = Story::adopted();
    story.switched(true);
    let document = report::document(&story.group.clusters[&app1()], closed(&story));
    let block = document.write_block.clone().unwrap();
    // From the end of what went before.
    assert_eq!((block.us, block.is_over, block.is_bound), (Some(1_540_000), true, true));
    let text = print::report(&document, Paint::Plain);
    let told = text.split_whitespace().collect::<Vec<_>>().join(" ");
    let wanted = "writes blocked for 1540 ms at most; killed: 3 idle session(s) of app; the leader failed \
                  after it blocked writes, so the list of killed sessions may be incomplete";
    assert!(told.contains(wanted), "{told}");
}

#[test]
fn explanation_of_a_cluster() {
    let snapshot = Story::adopted().seen(healthy());
    let findings = Findings::of(&snapshot.view, &app1());
    let explained = build::explain(&snapshot, &app1(), &findings, "").unwrap();
    golden::check("explain_cluster.txt", &print::explain(&explained, Paint::Plain));
}

#[test]
fn dry_run_shows_refusals_and_steps() {
    let snapshot = Story::adopted().seen(healthy());
    let request = OperatorRequest {
        actor: alice(),
        wanted: Some("db3".into()),
        asserted_dead: false,
        interval_waived: false,
        leaves_read_only: false,
        switchover: None,
        accepts_loss: false,
    };
    let plan = build::plan(&app1(), &rehearse(&snapshot.view, &app1(), &request));
    golden::check("failover_dry_run.txt", &print::plan(&plan, Paint::Plain));
}

#[test]
fn every_code_is_explained() {
    let all = catalogue::all();
    let text: String = all.iter().map(|entry| print::code(entry, Paint::Plain) + "\n").collect();
    golden::check("explain_codes.txt", &text);
    let codes: BTreeSet<_> = all.iter().map(|entry| entry.code).collect();
    let sentences: BTreeSet<_> = all.iter().map(|entry| &entry.sentence).collect();
    assert_eq!((codes.len(), sentences.len()), (all.len(), all.len()), "not unique");
    assert_eq!(catalogue::find("paused").map(|entry| entry.code), Some("gate.paused"));
}

#[test]
fn progress_tells_each_thing_once() {
    let mut story = Story::adopted();
    let mut told: Option<Attempt> = None;
    let mut lines = String::new();
    let mut look = |story: &Story| {
        let cluster = &story.group.clusters[&app1()];
        let now = cluster.attempt_of(Epoch(1)).cloned();
        if let Some(now) = &now {
            for news in follow::news(told.as_ref(), now) {
                lines += &format!("{:>8?} {}\n", news.at_us, news.sentence);
            }
        }
        told = now;
    };
    look(&story);
    story.opened(alice(), Cause::Manual);
    look(&story);
    look(&story);
    story.frozen();
    look(&story);
    story.elected();
    story.promoted();
    look(&story);
    look(&story);
    golden::check("progress.txt", &lines);
}

#[test]
fn an_attempt_is_found_by_id_by_cluster_and_as_the_newest() {
    let story = succeeded();
    for what in ["", "app1", "app1-1"] {
        assert_eq!(report::find(&story.group, what).map(|found| &found.id), Ok(&first_id()));
    }
    let sentences = ["app1-9", "app9", "app9-1"].map(|what| report::find(&story.group, what).err());
    let wanted = [
        "there is no report app1-9; on record: app1-1",
        "there is no cluster app9; give a cluster name, or a report ID such as app1-7",
        "there is no cluster app9",
    ];
    assert_eq!(sentences, wanted.map(|text| Some(text.to_owned())));
    assert_eq!(
        report::find(&Story::adopted().group, "app1").err(),
        Some("no failover or switchover of app1 is on record".to_owned())
    );
}

#[test]
fn definition_written_as_a_file_reads_back_the_same() {
    let story = Story::adopted();
    let mut definition = story.group.clusters[&app1()].definition.clone();
    definition.mode = Mode::BestEffort;
    definition.servers[1].ssh = None;
    definition.servers[2].service = None;
    definition.policy.automatic = false;
    definition.admin_account = "odd \"name\"".into();
    let text = config::cluster::to_toml(&definition);
    assert_eq!(config::cluster::parse("shown", &text), Ok(definition));
}

#[test]
fn cluster_list() {
    let list = build::list(&succeeded().group);
    golden::check("cluster_list.txt", &print::list(&list, Paint::Plain));
    assert_eq!(list.clusters[0].name, ClusterName::from("app1").to_string());
}

#[test]
fn refusal_for_one_fault_does_not_hide_the_possible_loss_of_the_others() {
    use conclave_core::decide::rules::status::protection::{Outcome, Signs};
    let mut status = status(&Story::adopted().seen(healthy()));
    let forecasts = &mut status.clusters[0].forecasts;
    (forecasts[0].possible_loss, forecasts[1].to) = (Some("filtered-rows".into()), None);
    let outcomes = forecasts.iter().map(|it| Outcome {
        fails_over: it.to.is_some(),
        may_lose: it.possible_loss.is_some(),
        awaits_probes: false,
    });
    let signs = Signs { outcomes: outcomes.collect(), ..Signs::default() };
    status.clusters[0].protection = Some(build::protection::document(&status.clusters[0], &signs));
    let text = print::status(&status, Paint::Plain);
    assert!(text.contains("partly protected") && text.contains("filtered-rows"), "{text}");
}
