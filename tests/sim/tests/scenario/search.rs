//! Stories of the search for outages. `conclave-sim --search` prints a failing story as a line for this file.

use conclave_search::{Outcome, Reach, Story, TRIGGERS};
use conclave_sim::search;

fn played(story: &Story) -> Outcome {
    let (outcome, _) = search::play(story, false).unwrap();
    assert_eq!(outcome.violations, [], "{story}");
    outcome
}

fn holds(story: &str) -> Outcome {
    played(&story.parse().unwrap())
}

#[test]
fn each_condition_alone_with_a_lost_host_breaks_no_statement() {
    let lost_host = TRIGGERS.iter().find(|it| it.name == "lost_host").unwrap();
    for cluster in ["quorum", "quorum+mariadb"] {
        let stories = Story::singles(cluster.parse().unwrap(), Reach::Simulator, lost_host);
        let protected = stories.iter().filter(|it| played(it).was_protected).count();
        assert!(
            protected >= 10,
            "status promised a failover in only {protected} stories of {cluster}"
        );
    }
}

#[test]
fn seeds_of_random_faults_in_untidy_clusters_break_no_statement() {
    let promotions: usize = (0..60).map(|seed| played(&search::story(seed)).promotions).sum();
    assert!(promotions >= 20, "only {promotions} promotions");
}

#[test]
fn seeds_of_random_faults_in_clusters_with_witnesses_break_no_statement() {
    let seeds = (search::FIRST_WITH_WITNESSES..).take(40);
    let promotions: usize = seeds.map(|seed| played(&search::story(seed)).promotions).sum();
    assert!(promotions >= 12, "only {promotions} promotions");
}

#[test]
fn seeds_of_random_faults_in_clusters_with_a_past_break_no_statement() {
    let seeds = (search::FIRST_AGED..).take(40);
    let promotions: usize = seeds.map(|seed| played(&search::story(seed)).promotions).sum();
    assert!(promotions >= 12, "only {promotions} promotions");
}

#[test]
fn cluster_with_any_past_is_protected_once_its_interval_has_ended() {
    for past in [
        "full_history; after undone_failover; after quiet_year",
        "quiet_weeks; after short_interval; after failover; after quiet_hours; after default_interval",
    ] {
        let outcome = holds(&format!("quorum; after {past}; then lost_host"));
        assert_eq!((outcome.was_protected, outcome.promotions), (true, 1), "{past}");
    }
    assert!(!holds("quorum; after quiet_year; after failover; after quiet_hours").was_protected);
    let twice = holds("quorum; then kill; then quiet_weeks; then kill");
    assert_eq!((twice.promotions, twice.remedies.len()), (2, 0));
}

#[test]
fn two_servers_stay_protected_without_one_witness_and_not_without_two() {
    for condition in ["stopped_witness", "paused_witness", "full_witness", "lost_witness"] {
        let with =
            |on| holds(&format!("quorum+witnesses+two; given {condition} on {on}; then lost_host"));
        let one = with("db1");
        assert_eq!(
            (one.was_protected, one.promotions, one.remedies.len()),
            (true, 1, 0),
            "{condition}"
        );
        assert!(!with("db1 db2").was_protected, "{condition}");
    }
}

#[test]
fn rebuilt_group_fails_over_to_the_only_survivor_once_it_has_a_source() {
    for cluster in ["fenced+two", "quorum+witnesses+two"] {
        let outcome = holds(&format!("{cluster}; during restore on db2 after 2; then lost_site"));
        assert!(outcome.remedies.contains(&"GiveSource".into()), "{:?}", outcome.remedies);
    }
}

#[test]
fn status_promises_no_failover_without_a_route_between_the_replicas() {
    assert!(!holds("quorum; given no_route_to_replicas on db2; then kill").was_protected);
}

#[test]
fn status_promises_no_failover_in_the_middle_of_a_password_rotation() {
    assert!(!holds("quorum; during password_rotation on db2 after 1; then kill").was_protected);
}

#[test]
fn status_and_report_name_the_loss_by_filters_that_all_replicas_share() {
    let outcome = holds("quorum; given filter on db2 db3; then kill");
    assert_eq!((outcome.was_protected, outcome.promotions), (false, 1));
}

#[test]
fn status_does_not_say_protected_in_best_effort_mode() {
    assert!(!holds("best_effort; then lost_host").was_protected);
}

#[test]
fn errant_replica_is_promoted_on_request_if_its_logs_cannot_pass_its_transactions_on() {
    let outcome =
        holds("quorum; given boots_writable on db3; given lagging_applier on db2; then power_cut");
    assert!(outcome.remedies.iter().any(|it| it.contains("--to")), "{:?}", outcome.remedies);
}

#[test]
fn candidate_without_ssh_is_ranked_last_because_the_writer_vip_could_not_move_there() {
    assert!(holds("quorum; given no_ssh on db2; then kill").was_protected);
}

#[test]
fn status_promises_no_failover_to_replicas_that_take_no_new_connections() {
    assert!(!holds("quorum; given no_new_connections on db2 db3; then pause").was_protected);
}

#[test]
fn paused_primary_is_not_killed_for_a_candidate_whose_receiver_is_far_behind() {
    holds("best_effort; given lagging_receiver on db2; during backup on db3 after 1; then pause");
}

#[test]
fn status_promises_no_failover_that_needs_a_delayed_mariadb_acker() {
    assert!(!holds("quorum+mariadb; given delayed_replica on db3; then lost_host").was_protected);
}

#[test]
fn status_promises_no_failover_that_would_wait_for_a_backup() {
    for story in [
        "quorum+mariadb; during backup on db3 after 1; then kill",
        "quorum; given stopped_receiver on db3; during backup on db2 after 1; then kill",
    ] {
        assert!(!holds(story).was_protected, "{story}");
    }
}

/// MySQL logs the emptying of a MEMORY table like a person's `TRUNCATE`.
#[test]
fn rolling_restart_with_a_memory_table_leaves_a_candidate_where_errant_row_changes_may_spread() {
    let story = "given memory_table on db1; during rolling_restart on db3 after 4; then kill";
    assert_eq!(holds(&format!("best_effort; {story}")).remedies, [""; 0]);
    assert_eq!(holds(&format!("fenced; {story}")).promotions, 0);
}

#[test]
fn operator_can_promote_a_server_that_has_not_rejoined_if_no_member_is_left() {
    for story in [
        "fenced seed 196; then lost_candidate",
        "fenced; given memory_table on db1; during rolling_restart on db2 after 2; then lost_primary_and_replica",
    ] {
        holds(story);
    }
}

#[test]
fn operator_can_give_up_the_transactions_that_only_a_filtered_replica_has() {
    let outcome =
        holds("quorum; given filter on db2; during rolling_restart on db3 after 1; then lost_host");
    assert!(outcome.remedies.iter().any(|it| it.contains("drain")), "{:?}", outcome.remedies);
}

#[test]
fn candidate_leaves_offline_mode_before_its_acker_connects() {
    assert!(
        holds("quorum; given offline_replica on db2; given never_promoted on db3; then kill")
            .was_protected
    );
}

#[test]
fn operator_can_promote_a_mariadb_replica_if_each_one_has_a_local_transaction() {
    holds(
        "quorum+mariadb; given memory_table on db1; during rolling_restart on db3 after 1; then lost_candidate",
    );
}

#[test]
fn route_from_a_host_without_ssh_is_judged_by_the_opposite_direction() {
    let story = "quorum; given no_route_to_replicas on db2; given no_ssh on db2; then isolation";
    assert!(!holds(story).was_protected);
}

#[test]
fn acker_gets_a_connection_while_the_only_connected_acker_lags() {
    let story = "quorum+mariadb seed 2358; given delayed_replica on db2; given lagging_receiver on db3; given few_connections on db1";
    let (outcome, _) = conclave_sim::search::play(&story.parse().unwrap(), false).unwrap();
    assert!(outcome.writes > 70, "{outcome:?}");
}

#[test]
fn status_promises_no_failover_if_a_stopped_acker_has_missed_a_password_rotation() {
    let story = "quorum; given stopped_receiver on db3; during password_rotation on db3 after 1; then isolation";
    assert!(!holds(story).was_protected);
}

#[test]
fn former_primary_does_not_replay_an_errant_delete_of_its_only_copy_of_a_row() {
    holds("best_effort+two; given errant_delete on db2; then hang");
    holds("best_effort+two+heal; given errant_delete on db2; then isolation");
}

#[test]
fn operator_can_promote_the_only_survivor_although_it_has_filters() {
    for mode in ["quorum", "fenced"] {
        let outcome = holds(&format!("{mode}; given filter on db3; then lost_primary_and_replica"));
        assert!(outcome.remedies.iter().any(|it| it.contains("--to")), "{:?}", outcome.remedies);
    }
}

#[test]
fn candidate_that_can_take_writes_ranks_before_one_whose_acker_cannot_log_in() {
    holds("quorum+mariadb seed 3211; given expired_password on db3; then lost_rack");
}

#[test]
fn forecast_names_no_server_with_a_wrong_identity() {
    holds(
        "fenced seed 3337; given lagging_applier on db2; during restore on db3 after 2; then kill",
    );
}

#[test]
fn replica_with_filters_does_not_replace_a_lost_candidate_while_the_former_primary_can() {
    holds("quorum seed 4288; given filter on db3; then lost_candidate");
}

#[test]
fn status_promises_no_failover_whose_candidate_cannot_catch_up() {
    for story in [
        "quorum+mariadb; given stopped_receiver on db3; given filter on db2; then power_off",
        "quorum+mariadb; given stopped_receiver on db2; given expired_password on db2; then lost_host",
        "quorum+mariadb; given broken_applier on db3; during seed_replica on db2 after 1; then kill",
    ] {
        assert!(!holds(story).was_protected, "{story}");
    }
}

#[test]
fn operator_can_promote_the_only_server_that_has_the_data() {
    for story in [
        "quorum; given errant_insert on db3; given purged_binlogs on db3; then lost_primary_and_replica",
        "quorum; during restore on db3 after 2; then lost_primary_and_replica",
        "quorum; given errant_insert on db2; given purged_binlogs on db2; given never_promoted on db3; then lost_host",
        "quorum; given errant_delete on db2 db3; given purged_binlogs on db2 db3; then lost_host",
        "quorum seed 6064; given no_route_to_primary on db3; given memory_table on db1; then lost_candidate",
    ] {
        holds(story);
    }
}

#[test]
fn report_of_a_switchover_rules_no_loss_out_while_a_premise_is_false() {
    holds("quorum+mariadb+four seed 12217; given privileged_client on db1; then switchover");
    holds("best_effort; given errant_delete on db2 db3; then switchover");
}

#[test]
fn mariadb_acker_with_a_failed_applier_acknowledges_for_the_new_primary() {
    let outcome = holds("quorum+mariadb seed 9013; given broken_applier on db3; then kill");
    assert_eq!((outcome.promotions, outcome.remedies.len()), (1, 0));
}

#[test]
fn repair_task_moves_the_writer_vip_although_two_hosts_are_lost() {
    holds("fenced seed 12107; given no_ssh on db3; then lost_primary_and_replica");
}

#[test]
fn candidate_catches_up_from_the_binlog_and_the_relay_logs_of_a_delayed_donor() {
    holds(
        "quorum seed 10843; given stopped_receiver on db2; given delayed_replica on db3; during restore on db3 after 3; then lost_host",
    );
}

#[test]
fn rebuilt_group_fails_over_although_a_survivor_has_no_source_or_is_writable() {
    holds("quorum seed 617; during restore on db2 after 2; then lost_site");
    holds(
        "quorum+mariadb seed 13061; given boots_writable on db3; during restore on db3 after 1; then lost_site",
    );
}

#[test]
fn status_promises_no_failover_to_a_candidate_that_its_donor_would_refuse() {
    holds(
        "quorum seed 10843; given expired_password on db2; given stopped_receiver on db2; during restore on db3 after 3; then lost_host",
    );
}

#[test]
fn candidate_is_promoted_after_a_binlog_recovery_from_a_lost_host_is_abandoned() {
    let outcome = holds(
        "best_effort+four seed 16499; given lagging_receiver on db2 db3 db4; then lost_candidate",
    );
    assert_eq!(outcome.promotions, 1);
}

#[test]
fn rejoin_refuses_to_replay_an_errant_delete_over_the_only_copy_of_a_row() {
    holds(
        "fenced+two seed 11757; given no_new_connections on db2; given errant_delete on db2; then restart",
    );
}

#[test]
fn status_names_a_witness_whose_password_is_wrong_on_every_server() {
    holds("quorum+witnesses seed 1000413; during password_rotation on db2 after 1; then power_off");
}

#[test]
fn status_names_the_error_of_a_receiver_that_cannot_rejoin() {
    holds(
        "quorum seed 1289; given stopped_receiver on db2 db3; given no_route_to_replicas on db3; then storm_ambush",
    );
}

#[test]
fn former_primary_can_be_promoted_if_the_only_replica_has_filters() {
    holds(
        "quorum seed 12405; given filter on db2; given stopped_receiver on db2 db3; then lost_candidate",
    );
    holds(
        "quorum+mariadb seed 12007; given privileged_client on db1; given filter on db3; then lost_candidate",
    );
}

#[test]
fn lost_primary_is_adopted_after_the_repair_of_a_replica() {
    holds("quorum+mariadb seed 12130; given logs_no_updates on db3; then lost_site");
}

#[test]
fn mariadb_candidate_with_a_failed_applier_is_given_up() {
    holds(
        "quorum+mariadb seed 13310; given overtaken_flush on db3; during rolling_restart on db2 after 1; then lost_host",
    );
}

#[test]
fn replica_gets_no_local_statement_from_before_its_position() {
    holds(
        "fenced+mariadb+two seed 15401; given overtaken_flush on db2; while drill on db2 for 1830; then lost_host",
    );
}

#[test]
fn removed_server_gets_no_more_transactions() {
    holds("quorum+heal+four seed 5116; while server_remove on db2 for 3044; then isolated_reboot");
}

#[test]
fn operator_can_begin_a_stuck_failover_again() {
    holds(
        "quorum+mariadb seed 3724; given no_route_to_replicas on db3; given no_route_to_primary on db2; then kill",
    );
}

#[test]
fn last_acker_keeps_a_write_that_it_took_after_a_writable_boot() {
    holds("quorum seed 4741; given boots_writable on db2; then power_cut");
}

#[test]
fn candidate_may_discard_the_errant_transaction_of_its_donor() {
    holds(
        "quorum+mariadb seed 5782; given overtaken_flush on db2; then storm_swap_server; then storm_ambush",
    );
}

#[test]
fn report_does_not_cover_a_write_on_a_restarted_replica() {
    holds(
        "quorum+four seed 6692; given boots_writable on db3; while restart on db3 for 7359; then kill",
    );
}

#[test]
fn managers_make_room_for_witnesses_on_a_full_primary() {
    holds(
        "quorum+mariadb+witnesses+two seed 1001521; given few_connections on db1; then replicas_cut_off",
    );
}

#[test]
fn healing_keeps_the_rows_that_the_new_primary_has_filtered_out() {
    holds(
        "quorum+heal+witnesses+two seed 1002872; given filter on db2; then storm_reboot_isolated",
    );
}

#[test]
fn quarantined_server_that_boots_writable_is_a_risk() {
    let story = "quorum+mariadb+witnesses seed 1005436; given boots_writable on db3; during restore on db3 after 2";
    assert!(!holds(story).was_protected);
}

#[test]
fn new_primary_gets_writable_although_no_replica_can_be_cloned() {
    holds(
        "quorum seed 4497; given filter on db2; given memory_table on db1; then storm_ambush; then hang",
    );
}

#[test]
fn forecast_counts_no_acker_that_is_set_aside_and_cannot_reach_the_candidate() {
    let outcome = holds(
        "quorum+mariadb seed 7364; given no_route_to_replicas on db3; during restore on db2 after 2; then restart",
    );
    assert!(outcome.warnings.iter().any(|it| it.contains("db2 could not replicate from it")));
}

#[test]
fn replicated_delete_without_rows_needs_no_decision_of_a_leader_at_rest() {
    holds(
        "quorum seed 257; given lagging_receiver on db2 db3; given memory_table on db1; then storm_slow_apply",
    );
}

#[test]
fn clone_does_not_erase_the_writes_of_a_privileged_application() {
    holds(
        "quorum+heal+witnesses seed 1000219; given offline_replica on db2 db3; given privileged_client on db1; \
         given wiped_witness on db1 db2 db3; during replace_manager on db3 after 2; then witness_wakes_late",
    );
}

#[test]
fn seeds_of_random_faults_that_stay_need_at_most_one_command() {
    let outcomes = (search::FIRST_LASTING..).take(120).map(|seed| played(&search::story(seed)));
    let commands = outcomes.filter(|it| !it.remedies.is_empty()).count();
    assert!(commands >= 20, "only {commands} stories needed a command");
}

#[test]
fn first_host_restores_writes_after_the_second_one_is_lost_for_good() {
    for shape in ["", "+witnesses+two"] {
        let outcome = holds(&format!("quorum+heal+units{shape}; then second_host_lost"));
        assert_eq!((outcome.promotions, outcome.remedies.len()), (2, 1), "{shape}");
    }
}

#[test]
fn returning_server_that_has_not_caught_up_does_not_prevent_the_next_failover() {
    for story in
        ["seed 2000012; then successor_lost_in_healing", "seed 2000081; then second_host_lost"]
    {
        assert_eq!(holds(&format!("quorum+heal+units {story}")).promotions, 2, "{story}");
    }
}

#[test]
fn old_primary_that_crashed_with_relaxed_flushing_is_copied_and_loses_no_transaction() {
    holds(
        "quorum+heal+witnesses+two seed 1001220; given unflushed_commits on db1; while restart on db2 for 2474; then storm_power_off",
    );
}

#[test]
fn released_commits_are_recovered_from_a_host_that_answers_and_are_never_denied() {
    for cluster in
        ["quorum", "quorum+heal+units", "quorum+mariadb+heal", "quorum+witnesses+two+heal+units"]
    {
        for trigger in conclave_search::RELEASING {
            let outcome = holds(&format!("{cluster}; after quiet_hours; then {}", trigger.name));
            assert!(
                outcome.was_protected && outcome.promotions == 1,
                "{cluster}, {}: {outcome:?}",
                trigger.name
            );
        }
    }
}
