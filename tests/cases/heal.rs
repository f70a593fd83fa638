//! The policy `heal`, with mysqld under a real systemd.

use conclave_lab::healing;

use super::stand;

#[test]
fn killed_primary_is_started_rebuilt_and_acknowledges_again_without_an_operator() {
    let played = healing::play(stand::spec(), 1).unwrap();
    assert!(played.rounds[0].was_rebuilt && played.lost == 0, "{played:?}");
}

#[test]
fn cluster_that_heals_survives_four_kills_in_a_row() {
    let played = healing::play(stand::spec(), 4).unwrap();
    assert!(played.acknowledged > 0 && played.lost == 0, "{played:?}");
}
