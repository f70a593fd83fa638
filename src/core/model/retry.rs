//! Undone attempts that another attempt follows at once.
//!
//! The record of an undone attempt has one text field for its cause. Three causes steer later decisions, so their
//! stored texts are codes: they are part of the stored format, and users are shown other words.

use super::ServerName;

/// Why an attempt was undone in order to try again with another server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retry {
    /// The candidate could not apply the missing transactions.
    OtherCandidate,
    /// The candidate went down while it applied them.
    CandidateDown,
    /// The donor has purged the relay logs that hold them.
    OtherDonor,
}

impl Retry {
    const ALL: [Self; 3] = [Self::OtherCandidate, Self::CandidateDown, Self::OtherDonor];

    /// The stored text. It must never change.
    pub const fn code(self) -> &'static str {
        match self {
            Self::OtherCandidate => "another replica may execute what this one could not",
            Self::CandidateDown => "it went down in the rescue, and is not promoted without that",
            Self::OtherDonor => "another replica may have the relay logs that this one has purged",
        }
    }

    /// The cause of an undo as it is stored.
    pub fn stored(self, server: &ServerName) -> String {
        format!("{server}: {}", self.code())
    }

    /// Reads a stored cause: the kind, and the name of the server. `None`: the attempt was undone for another cause.
    pub fn of(stored: &str) -> Option<(Self, &str)> {
        let (server, code) = stored.split_once(": ")?;
        Some((Self::ALL.into_iter().find(|retry| retry.code() == code)?, server))
    }

    /// Any stored cause of an undo, in words for users.
    pub fn describe(stored: &str) -> String {
        match Self::of(stored) {
            Some((Self::OtherCandidate, server)) => {
                format!(
                    "{server} could not apply the missing transactions, so another replica is tried"
                )
            }
            Some((Self::CandidateDown, server)) => {
                format!(
                    "{server} went down while it applied the missing transactions, so the failover starts again"
                )
            }
            Some((Self::OtherDonor, server)) => {
                format!(
                    "{server} has purged the relay logs with the missing transactions, so another replica is asked"
                )
            }
            None => stored.to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn causes_stored_by_format_8_are_recognised() {
        let stored = [
            "db2: another replica may execute what this one could not",
            "db2: it went down in the rescue, and is not promoted without that",
            "db2: another replica may have the relay logs that this one has purged",
        ];
        assert_eq!(stored.map(Retry::of), Retry::ALL.map(|retry| Some((retry, "db2"))));
        assert_eq!(Retry::ALL.map(|retry| retry.stored(&"db2".into())), stored);
    }

    #[test]
    fn hook_output_that_quotes_a_stored_cause_is_no_retry() {
        let quoted = format!("hook a on db1 failed: it printed: {}", Retry::OtherDonor.code());
        assert_eq!(Retry::of(&quoted), None);
    }
}
