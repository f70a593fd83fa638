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
    ackers, candidate, check, classify, coverage, fence, forecast, gate, handover, harden, hear,
    learn, lease, mail, no_log_updates, order, places, preflight, problem, progress, readiness,
    rejoin, replace, requirement, rescue, stage, stuck, suspect, switchover, tasks, verdict, vouch,
};
#[doc(hidden)]
pub use rules::routing::vip_placement::may_leave_clients_hanging;
#[doc(hidden)]
pub use rules::{
    detection::successor,
    repair::{rewind, routine, verify},
    server::{doubt, identity, witness::report as witness},
    status::{assess, headline, note, protection, remedy},
};
pub use rules::{
    failover::{abandon, request::awaits_probes},
    routing::listing,
    server::{errant, mariadb},
};
pub use rules::{
    failover::{interval, tail::DEADLINE as HOST_DEADLINE},
    repair::newcomer,
};
pub use tick::{CALM_ASK, refusals_of_request, tick, tick_clusters, tick_group, tick_one};
pub use view::{ClusterView, LastWrites, Move, OperatorRequest, StepOptions, StepOrder, View};
