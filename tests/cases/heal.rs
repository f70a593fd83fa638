//! The policy `heal`, with mysqld under a real systemd.

use conclave_lab::healing;

use super::stand;

#[test]
fn killed_primary_is_started_rebuilt_and_acknowledges_again_without_an_operator() {
    let played = healing::play(stand::spec(), 1).unwrap();
    assert!(played.rounds[0].was_rebuilt && played.lost == 0, "{played:?}");
}

/// At the fifth kill, db1's error log is so long that the server would read it through an index.
#[test]
fn cluster_that_heals_survives_five_kills_in_a_row() {
    let played = healing::play(stand::spec(), 5).unwrap();
    assert!(played.acknowledged > 0 && played.lost == 0, "{played:?}");
}
