//! `conclave proxy`: a MySQL proxy that follows the managers, and moves sessions to a new primary.
//!
//! Each client has one server connection. `session` relays its commands one at a time, and notes the state that they
//! leave. `follow` asks the managers, and `route` turns their answers into one route for all sessions.
//!
//! `link` lends the same logins to `conclave witness`. `beacon` shows the same route to a load balancer.

mod accept;
mod ackers;
mod backend;
pub mod beacon;
mod compression;
mod drivers;
mod exercise;
mod fault;
mod follow;
mod handover;
mod http;
mod inquiry;
pub mod link;
mod listen;
mod login;
mod memory;
mod passwords;
mod protocol;
mod registry;
mod relay;
mod released;
mod route;
pub mod server_key;
mod servers;
mod session;
mod shared;
mod sql;
mod stored;
mod tls;
mod trial;
mod wire;

pub use ipnet::IpNet;

pub use self::{
    exercise::exercise,
    follow::Managers,
    handover::close_kept_ports,
    listen::{Proxy, StartError},
    shared::Settings,
};
