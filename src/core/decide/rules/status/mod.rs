//! Decides what the managers say about a cluster. These rules change nothing. [`problem`] lists what is wrong, and
//! [`remedy`] says what helps. [`forecast`] says what a fault would lead to, and [`protection`] gives the verdict.

pub mod alert;
pub mod assess;
pub mod forecast;
pub mod headline;
pub mod note;
pub(crate) mod pending_probes;
pub mod preflight;
pub mod problem;
pub mod protection;
pub mod remedy;
pub mod sight;
pub mod witness;
