//! The state of a receiver, from a row of `SHOW REPLICA STATUS` or `SHOW SLAVE STATUS`.

use conclave_core::model::Receiver;

use crate::adapters::mysql::reply::{Named, Odd};

/// The beginnings of the states between the start of a receiver and its first event, under their old and new names.
/// **Source:** MySQL manual, "Replication I/O (Receiver) Thread States".
const LOGIN: [&str; 4] = ["Connecting to ", "Checking ", "Registering ", "Requesting binlog dump"];

/// Whether the column `state` names a state before the receiver's first event.
pub(super) fn has_login_state(row: &Named<'_>, state: &str) -> bool {
    row.text(state).is_ok_and(|state| LOGIN.iter().any(|start| state.starts_with(start)))
}

/// MySQL shows `Yes` as soon as the connection stands. The receiver's checks come later and can still stop it, for
/// example if both servers have the same `server_id`. It counts as connecting until they have passed.
pub(super) fn read(row: &Named<'_>, running: &str, state: &str) -> Result<Receiver, Odd> {
    match row.text(running)?.as_str() {
        "Yes" if !has_login_state(row, state) => Ok(Receiver::On),
        "Yes" | "Connecting" | "Preparing" => Ok(Receiver::Connecting),
        "No" => Ok(Receiver::Off),
        other => Err(Odd(format!("{running} is {other:?}"))),
    }
}
