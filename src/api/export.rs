//! What a group knows, as a file: for the day on which all of its managers are lost.
//!
//! Definitions, epochs and records are in it; passwords and keys are not, as they are no part of what is
//! agreed. An old copy does no harm: epochs go on above what servers and hosts have seen.

use std::collections::BTreeMap;

use conclave_core::state::GroupState;
use conclave_raft::MemberNode;
use serde::{Deserialize, Serialize};

/// The file.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Export {
    /// Version of this structure; [`Export::FORMAT`].
    pub format: u32,
    /// The group's id.
    pub group: String,
    /// The manager that wrote it.
    pub manager: u64,
    /// When, by its clock: milliseconds since 1970.
    pub wall_ms: u64,
    /// Its managers, by their ids.
    pub managers: BTreeMap<u64, MemberNode>,
    /// All that is agreed.
    pub state: GroupState,
}

impl Export {
    /// The only version there is.
    pub const FORMAT: u32 = 1;

    /// Reads the text of such a file.
    ///
    /// # Errors
    /// One sentence: no such file, or of another version.
    pub fn parse(text: &str) -> Result<Self, String> {
        #[derive(Deserialize)]
        struct Versions {
            format: u32,
            state: Version,
        }
        #[derive(Deserialize)]
        struct Version {
            format: u32,
        }
        let odd = |error: serde_json::Error| {
            format!("this is not a file from `conclave group export`: {error}")
        };
        let found: Versions = serde_json::from_str(text).map_err(odd)?;
        let (found, known) =
            ((found.format, found.state.format), (Self::FORMAT, GroupState::FORMAT));
        if found.0 != known.0 || found.1 > known.1 {
            return Err(format!(
                "the file has format {}.{}, but this program reads only up to {}.{}; use the \
                 version of conclave that wrote it",
                found.0, found.1, known.0, known.1
            ));
        }
        // The Raft crate reads the state from bytes too. Another reader would compile all its types a second time.
        serde_json::from_slice(text.as_bytes()).map_err(odd)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::scene;

    fn export() -> Export {
        Export {
            format: Export::FORMAT,
            group: "b7".into(),
            manager: 1,
            wall_ms: 5,
            managers: BTreeMap::new(),
            state: scene::Story::adopted().group,
        }
    }

    #[test]
    fn export_is_read_back_as_it_was_written() {
        let export = export();
        assert!(!export.state.clusters.is_empty());
        let text = serde_json::to_string(&export).unwrap();
        assert_eq!(Export::parse(&text), Ok(export));
    }

    #[test]
    fn other_files_and_other_versions_are_refused_by_name() {
        let no_export = Export::parse("{}").unwrap_err();
        assert!(
            no_export.starts_with("this is not a file from `conclave group export`: "),
            "{no_export}"
        );
        let text = serde_json::to_string(&Export { format: 9, ..export() }).unwrap();
        let newer = Export::parse(&text).unwrap_err();
        let (file, state) = (Export::FORMAT, GroupState::FORMAT);
        let of_state = GroupState::SUPPORTED;
        let why = format!(
            "the file has format 9.{of_state}, but this program reads only up to {file}.{state}"
        );
        assert!(newer.starts_with(&why), "{newer}");
    }
}
