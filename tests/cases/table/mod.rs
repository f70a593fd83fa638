//! Every case of a rescue on every kind of cluster, as `table::KIND::CASE`.
//!
//! Kinds whose servers have to be fetched are played if they are asked for:
//! `cargo nextest run --run-ignored all -E 'test(table::mariadb)'`.

mod damage;
mod disk;
mod host;
mod kind;
mod node;
mod rules;
mod stuck;

use conclave_lab::mysql5::Five;
use kind::{By, Kind, Product};

/// Servers that begin new files all the time, and keep them.
const TINY_FILES: &[&str] =
    &["max_relay_log_size=8192", "max_binlog_size=16384", "relay_log_purge=OFF"];

/// A test of each case for one kind: no function can make tests. As a condition `all()` is true, `any()` false.
macro_rules! column {
    ($name:ident, $kind:expr, $is_fetched:meta) => {
        column!($name, $kind, $is_fetched, [
            disk::replicas_that_are_level_follow_the_first_of_them,
            disk::rows_that_only_the_dead_primary_had_are_on_all_servers,
            disk::candidate_that_is_behind_gets_it_all_with_the_servers_default_settings,
            disk::candidate_that_is_behind_gets_it_all_with_workers_mixed_format_and_other_names,
            disk::what_only_a_replica_has_that_does_not_log_it_comes_from_the_disk,
            disk::replicas_that_are_behind_by_different_amounts_are_brought_level_side_by_side,
            disk::torn_end_of_the_log_is_left_out_and_told,
            disk::rescue_that_runs_into_a_row_of_one_replica_is_executed_by_another_one,
            disk::rescue_that_runs_into_a_row_of_all_replicas_keeps_the_file_and_names_the_loss,
            disk::candidate_without_room_for_the_tail_is_passed_over_and_left_as_it_was,
            disk::replica_whose_applier_was_stopped_is_promoted_and_one_whose_applier_failed_is_not,
            disk::large_tail_whose_rescue_loses_its_leader_and_then_ssh_is_on_all_servers,
            disk::transaction_that_takes_long_is_waited_for,
            damage::log_that_cannot_be_read_is_told_with_the_reason_and_all_of_it_is_rescued_once_it_can,
            host::without_the_disk_the_candidate_gets_what_it_lacks_from_relay_logs,
            host::without_the_disk_a_replica_that_lacks_a_million_rows_comes_along,
            host::purged_relay_logs_leave_nobody_behind_unless_an_operator_says_so,
            rules::pair_of_primaries_is_failed_over_with_its_tail,
            rules::replica_that_is_down_stops_the_failover_if_policy_says_so_until_it_is_drained,
            rules::primary_that_dies_right_after_two_switchovers_leaves_nothing_behind,
            rules::two_servers_are_handed_over_and_back_under_writes_and_keep_the_options_of_their_link,
            stuck::candidate_that_is_stuck_in_its_promotion_is_replaced_by_a_replica_that_lags,
            stuck::candidate_that_is_stuck_in_a_binlog_recovery_is_replaced,
            stuck::receiver_that_an_operator_stopped_stays_stopped_where_gtids_allow,
            node::replicas_are_brought_level_by_hand_from_relay_logs_and_the_dead_primary,
            node::relay_logs_that_are_applied_are_purged_and_replication_goes_on,
        ]);
    };
    ($name:ident, $kind:expr, $is_fetched:meta, [$($file:ident::$case:ident,)*]) => {
        mod $name {
            use super::*;
            $(
                #[test]
                #[cfg_attr($is_fetched, ignore = "its servers are fetched first: ask for it")]
                fn $case() {
                    $file::$case($kind);
                }
            )*
        }
    };
}

column!(mysql_by_gtid, Kind(Product::Mysql, By::Gtid), any());
column!(mysql_by_place, Kind(Product::Mysql, By::Place), any());
column!(mariadb_by_gtid, Kind(Product::MariaDb, By::Gtid), all());
column!(mariadb_by_place, Kind(Product::MariaDb, By::Place), all());
column!(five_seven_by_gtid, Kind(Product::Older(Five::Seven), By::Gtid), all());
column!(five_seven_by_place, Kind(Product::Older(Five::Seven), By::Place), all());
column!(five_six_by_gtid, Kind(Product::Older(Five::Six), By::Gtid), all());
column!(five_six_by_place, Kind(Product::Older(Five::Six), By::Place), all());
