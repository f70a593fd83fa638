//! Every order of events, within small bounds: what the simulator plays by chance is exhausted here.
//!
//! * [`order`]: one step on one server by two leaders, with lock, commit and act in either order.
//! * [`failover`]: the production `decide::tick`, `state::apply` and `step::goal` on three servers,
//!   with two leaders, of which the older one goes on with what it has in hand.
//! * [`witness`]: a failover of two servers with three binlog witnesses, by production's rules for commands and coverage.

pub mod failover;
pub mod order;
pub mod witness;
