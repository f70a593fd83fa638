//! Every decision of the product, pure: values in, values out. Start at [`tick`].
//!
//! `tick` looks at what *is*, agreed state and fresh observations, never at what just happened. So
//! a new leader needs no resume code: it runs the same function on the same state.

pub mod case;
pub mod rules;
#[cfg(test)]
mod tests;
mod tick;
pub mod view;

pub use tick::{CALM_ASK, refusals_of_request, tick, tick_clusters, tick_group, tick_one};
pub use view::{ClusterView, LastWrites, Move, OperatorRequest, StepOptions, StepOrder, View};
