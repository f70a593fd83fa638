//! The input and the answer of every goal's rule.

use crate::{
    model::{GtidSet, Micros, Rescue},
    ports::SqlAction,
};

/// What to do after a look.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Next {
    /// The goal is met.
    Met,
    /// Act, then look again.
    Act(SqlAction),
    /// Bring what is to be rescued from the host of a dead server, or of a witness, have it applied, then
    /// look again.
    Carry(Box<Rescue>),
    /// The server is on its way; look again.
    Wait,
    /// It is as good as there; look again, but not for long: nothing that moves on it means that it
    /// is still on its way.
    Settle,
    /// The goal cannot be met by acting here.
    Impossible(String),
}

/// How far a run of a step has come.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Run {
    /// What was done so far.
    pub acts: usize,
    /// The last of these.
    pub last: Option<SqlAction>,
    /// Since then, or since it began.
    pub waited: Micros,
    /// What the closed primary has executed, and for how long that has been known, if
    /// [`StepOrder::last_writes`] are waited for.
    pub closed_with: Option<(GtidSet, Micros)>,
    /// What this run has brought last to be executed, by GTID.
    pub brought: Option<GtidSet>,
    /// [`is_applier_held`], by the first look of this run.
    pub is_applier_held: bool,
    /// This run has started the receiver. Until then, the receiver's last error may be about another source.
    pub has_started: bool,
}
