//! Every decision of the product, pure: values in, values out. Start at [`tick`].
//!
//! `tick` looks at what *is*, agreed state and fresh observations, never at what just happened. So
//! a new leader needs no resume code: it runs the same function on the same state.

mod case;
mod public;
pub(crate) mod rules;
#[cfg(test)]
mod tests;
mod tick;
pub mod view;

pub use public::{
    ackers, candidate, check, classify, coverage, fence, forecast, forgetful, gate, handover,
    harden, hear, learn, lease, mail, order, places, preflight, problem, progress, readiness,
    rejoin, replace, requirement, rescue, stage, stuck, suspect, switchover, upkeep, verdict,
    vouch,
};
#[doc(hidden)]
pub use rules::publish::may_leave_clients_hanging;
pub use rules::{abandon, errant, listing, mariadb, request::awaits_probes};
#[doc(hidden)]
pub use rules::{
    assess, doubt, headline, identity, note, protection, remedy, rewind, routine, successor,
    verify, witness::report as witness,
};
pub use rules::{interval, newcomer, tail::DEADLINE as HOST_DEADLINE};
pub use tick::{CALM_ASK, refusals_of_wish, tick, tick_clusters, tick_group, tick_one};
pub use view::{ClusterView, LastWrites, Leeway, Move, StepOrder, View, Wish};
