//! The addresses of [`crate::Group::proxy`] on the client's host. Both use MySQL's port.

use std::net::Ipv4Addr;

/// The address for writers.
pub const WRITER: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);
/// The address for readers.
pub const READER: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 3);
/// The address for the health check and the metrics.
pub const HTTP: &str = "127.0.0.1:7390";
