//! The part of a cluster that a user can touch and see.

use std::collections::BTreeSet;

use crate::act::Act;

/// A running cluster `app1` with the servers `db1`, `db2` and so on. It begins healthy, with db1 as its primary. One client
/// writes through the writer VIP, and one tries to write to each server.
pub trait Site {
    /// Performs an act `at` a server. `named` is the server for the placeholders in its text.
    ///
    /// # Errors
    /// The site has failed. An act on a server that is down does nothing, and is no error.
    fn perform(&mut self, act: Act, at: &str, named: &str) -> Result<(), String>;

    /// Runs `conclave` with these arguments and confirms its question. The error is the printed refusal.
    ///
    /// # Errors
    /// The command was refused.
    fn conclave(&mut self, arguments: &[&str]) -> Result<(), String>;

    /// Lets so many milliseconds pass.
    fn pass(&mut self, millis: u64);

    /// The clock of [`Write`], in microseconds.
    fn now(&self) -> u64;

    /// `conclave status`; `None`: no leader answers.
    fn status(&mut self) -> Option<Status>;

    /// `conclave report` for each failover and switchover that has chosen a new primary, oldest first.
    fn reports(&mut self) -> Vec<Report>;

    /// The writes that clients saw acknowledged.
    fn writes(&mut self) -> Vec<Write>;

    /// Whether a write through the writer VIP was sent after `since` and acknowledged.
    fn has_written_since(&mut self, since: u64) -> bool;

    /// The ids of a server's rows, apart from those in MEMORY tables; `None`: it does not answer.
    fn rows(&mut self, server: &str) -> Option<BTreeSet<u64>>;

    /// The ids of its rows in MEMORY tables.
    fn memory_rows(&mut self, server: &str) -> BTreeSet<u64>;

    /// Whether a server's mysqld exists, as its administrator can check on the host.
    fn is_running(&mut self, server: &str) -> bool;

    /// Whether the managers have saved this row to a file.
    fn is_saved(&mut self, row: u64) -> bool;
}

/// The output of `conclave status`.
#[derive(Clone, Debug, Default)]
pub struct Status {
    /// The primary.
    pub primary: String,
    /// The level of protection is `full`.
    pub is_protected: bool,
    /// The level is `full`, `checking` or `partial`, so each forecast holds as it stands.
    pub is_sound: bool,
    /// For a dead mysqld, for a dead mysqld and leader, and for a lost host.
    pub forecasts: Vec<Forecast>,
    /// The problems, and the refusals of a failover.
    pub reasons: Vec<Reason>,
    /// The actions of the first printed remedy.
    pub remedy: Vec<Action>,
    /// Each command in the headline, the problems, the notes and the forecasts, with the code of its reason.
    pub commands: Vec<(String, Action)>,
    /// It shows no problem and no attempt.
    pub is_at_rest: bool,
    /// The servers with a recorded hold on their applier.
    pub held: BTreeSet<String>,
    /// A routine has not ended.
    pub has_routine: bool,
}

/// The forecast for one fault.
#[derive(Clone, Copy, Debug)]
pub struct Forecast {
    /// It names a new primary.
    pub fails_over: bool,
    /// It states a possible loss.
    pub may_lose: bool,
    /// The backlog that it states, in milliseconds.
    pub backlog_ms: u64,
}

/// A problem or a refusal.
#[derive(Clone, Debug)]
pub struct Reason {
    /// Its code.
    pub code: String,
    /// The server that it is about.
    pub server: Option<String>,
    /// Its sentence.
    pub sentence: String,
    /// The actions of its remedy.
    pub remedy: Vec<Action>,
}

/// One action of a remedy, as in the JSON of status.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Action {
    /// Its kind, such as `wait`, `start_mysqld`, `sql` or `rejoin`.
    pub kind: String,
    /// `now`, `chosen` or `lost`.
    pub when: String,
    /// The server that it is about.
    pub server: Option<String>,
    /// Its command or its statements; empty if it has none.
    pub command: String,
    /// The arguments of `conclave`; empty for any other action.
    pub args: Vec<String>,
}

/// The report of one failover or switchover.
#[derive(Clone, Debug)]
pub struct Report {
    /// The server that it has chosen.
    pub new_primary: String,
    /// Its line on loss.
    pub loss: String,
    /// It rules a loss out.
    pub denies_loss: bool,
    /// It has found no loss, and has not examined the old primary yet.
    pub is_unexamined: bool,
    /// It names transactions that only the returned old primary has.
    pub names_tail: bool,
}

/// An acknowledged write.
#[derive(Clone, Debug)]
pub struct Write {
    /// The row's id.
    pub row: u64,
    /// The server that acknowledged it.
    pub server: String,
    /// When the client sent it, in microseconds.
    pub sent: u64,
    /// When the client got the answer.
    pub answered: u64,
}
