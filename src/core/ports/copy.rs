//! The commands of a copy on the recipient's host (docs/internals/copy.md).

use std::collections::BTreeMap;

use crate::model::Copier;

/// `run` names one run of a step. A command does nothing with the copy of another run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CopyCommand {
    /// Checks the room, makes a folder beside the server's files, and prints it after [`Self::INTO`].
    Prepare {
        run: String,
        copier: Copier,
        /// See [`super::Mysql::file_variables`].
        variables: BTreeMap<String, String>,
        /// The size of the donor's tables. `None`: the recipient's size is the estimate.
        bytes: Option<u64>,
        /// An earlier run of the hook may have changed the server.
        repeats: bool,
    },
    /// Copies the server's own files into that folder, before a hook replaces them.
    Keep { run: String },
    /// Puts each file of a complete copy on the disk where it belongs, and flushes it.
    Seal { run: String },
    /// Deletes a copy that has not been in place.
    Discard,
    /// Lets the server's files and the copy change places. mysqld is down afterwards.
    Swap { run: String },
    /// Completes an interrupted swap.
    Resume,
    /// Prints the process of mysqld after [`Self::PROCESS`], and [`Self::UNCONFIRMED`] if a swap can still be undone.
    Look,
    /// Undoes the swap, and prints why mysqld did not start.
    SwapBack,
    /// mysqld answers, so the swap is never undone.
    Confirm,
}

impl CopyCommand {
    /// The beginnings of the lines with which the host answers.
    pub const INTO: &str = "copy: into ";
    pub const CANNOT_KEEP: &str = "copy: impossible: ";
    pub const IS_KEPT: &str = "copy: the old data is kept already";
    pub const PROCESS: &str = "copy: process ";
    pub const UNCONFIRMED: &str = "copy: unconfirmed";
    /// The words of a host that knows no command which starts mysqld.
    pub const BY_HAND: &str = "start mysqld by hand";

    /// Whether the command moves the server's files, or decides about that. The others may take hours, or are repeated often,
    /// and would hold a fence up in the turnstile.
    pub fn needs_turnstile(&self) -> bool {
        !matches!(self, Self::Keep { .. } | Self::Seal { .. } | Self::Look)
    }
}
