//! The pauses between the statements that read all connections or all accounts of a server. They grow with the number of rows,
//! so that the cost for the server does not.

use super::durations::{STANDBY_AUDIT, STRETCHED_SETTINGS};
use crate::model::{Micros, Millis};

/// The size of a server, by its last audits. The default is a small server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Size {
    /// The rows of the process list.
    pub connections: u64,
    /// The users in `mysql.user`.
    pub accounts: u64,
}

/// A list with fewer rows costs no more than any other statement.
const FEW: u64 = 500;

impl Size {
    /// The shortest pause between two readings of the process list that no event has called for.
    pub fn between_session_lists(self) -> Millis {
        Millis(self.connections.saturating_sub(FEW)).min(STANDBY_AUDIT)
    }

    /// The shortest pause between two readings of each client's address, which send the whole process list.
    pub fn between_client_lists(self) -> Micros {
        Micros(self.between_session_lists().0 * 5000)
    }

    /// The time that is added to the pause between two readings of all accounts. Those statements also read the process list.
    pub fn between_account_lists(self) -> Micros {
        let rows = self.accounts.saturating_sub(FEW) + 4 * self.connections.saturating_sub(FEW);
        Micros(rows.saturating_mul(3000)).min(STRETCHED_SETTINGS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_large_server_is_read_less_often_and_each_pause_is_bounded() {
        let pauses = |connections, accounts| {
            let size = Size { connections, accounts };
            (size.between_session_lists().0, size.between_account_lists().0 / 1000)
        };
        assert_eq!(pauses(500, 500), (0, 0));
        assert_eq!(pauses(20, 2000), (0, 4500));
        assert_eq!(pauses(100_000, 1_000_000), (3000, 55_000));
    }
}
