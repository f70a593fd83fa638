//! The state of a receiver on MySQL 8, from `SHOW REPLICA STATUS` alone. These results only choose how and when a server
//! is probed, so an unknown reply counts as "no".

use mysql_async::Row;

use super::receiver::has_login_state;
use crate::adapters::mysql::reply::Named;

pub(in crate::adapters::mysql) const ASK: &str = "SHOW REPLICA STATUS";

/// Whether the receiver of this channel is logging in to its source, and has had no error.
pub(in crate::adapters::mysql) fn is_logging_in(rows: &[Row], channel: &str) -> bool {
    rows.iter().map(Named).any(|row| {
        row.is("Channel_Name", channel) == Ok(true)
            && row.is("Last_IO_Errno", "0") == Ok(true)
            && (is_connecting(&row) || has_login_state(&row, "Replica_IO_State"))
    })
}

/// Whether the server has channels, and each of their receivers is trying to connect.
pub(in crate::adapters::mysql) fn are_disconnected(rows: &[Row]) -> bool {
    !rows.is_empty() && rows.iter().all(|row| is_connecting(&Named(row)))
}

fn is_connecting(row: &Named<'_>) -> bool {
    row.is("Replica_IO_Running", "Connecting") == Ok(true)
}

#[cfg(test)]
mod tests {
    use super::{super::other_tests::rows, *};

    fn channel(name: &str, running: &str, state: &str, error: u32) -> Vec<Row> {
        rows(&format!(
            "***\nChannel_Name: {name}\nReplica_IO_Running: {running}\nReplica_IO_State: {state}\nLast_IO_Errno: {error}"
        ))
    }

    #[test]
    fn login_ends_with_the_wait_for_events_an_error_or_a_stop() {
        for (running, state, error, expected) in [
            ("Connecting", "Waiting for source update", 0, true),
            ("Yes", "Checking source version", 0, true),
            ("Yes", "Registering slave on master", 0, true),
            ("Yes", "Waiting for source to send event", 0, false),
            ("Connecting", "Connecting to source", 1045, false),
            ("No", "", 0, false),
        ] {
            let rows = channel("east", running, state, error);
            assert_eq!(is_logging_in(&rows, "east"), expected, "{state}");
            assert!(!is_logging_in(&rows, "west"), "{state}");
        }
    }

    #[test]
    fn primary_and_replica_with_one_connected_channel_are_not_disconnected() {
        let lost = channel("east", "Connecting", "", 2003);
        assert!(are_disconnected(&lost));
        assert!(!are_disconnected(&[lost, channel("west", "Yes", "", 0)].concat()));
        assert!(!are_disconnected(&[]));
    }
}
