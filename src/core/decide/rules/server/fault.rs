//! The faults that a forecast is made for.

/// What would have befallen the primary: decides which fence could be proved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// Nothing beside what has: what is seen now counts.
    Present,
    /// Its mysqld is gone; its host answers.
    Process,
    /// Its host is gone.
    Host,
    /// Its mysqld is gone, and so is the leading manager: what that one alone knows is lost.
    ProcessAndLeader,
}
