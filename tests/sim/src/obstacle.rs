//! A fault that lasts: one server never completes one kind of statement.

use std::mem::discriminant;

use conclave_core::ports::{PortError, SqlAction, Trouble};

use crate::{clock::Slot, network::Ix, sql::Answer};

/// How the server treats the statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Way {
    /// It answers with [`Obstacle::ERROR`].
    Fails,
    /// It never answers.
    Blocks,
}

/// One kind of statement that has no effect on one server.
#[derive(Clone, Debug)]
pub struct Obstacle {
    /// The server.
    pub server: Ix,
    /// A statement of that kind.
    pub statement: SqlAction,
    /// How the server treats it.
    pub way: Way,
}

impl Obstacle {
    /// The server's error for a statement that fails.
    pub const ERROR: &str = "error 1105: Unknown error";

    /// Whether it is in the way of this statement on this server.
    pub fn stops(&self, server: Ix, statement: &SqlAction) -> bool {
        self.server == server && discriminant(&self.statement) == discriminant(statement)
    }

    /// What the statement comes to.
    pub fn answer<T>(&self) -> Answer<T> {
        match self.way {
            Way::Fails => Answer::Now(Err(PortError::not_done(Trouble::Answered, Self::ERROR))),
            Way::Blocks => Answer::Later(Slot::default()),
        }
    }
}
