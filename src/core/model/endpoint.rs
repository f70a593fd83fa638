//! The places where clients find a server.

use super::Vip;

/// One place where clients find a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Endpoint<'a> {
    /// A floating IP address on the server's host.
    Vip(&'a Vip),
}

/// A change of endpoints for one server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Publication<'a> {
    /// The endpoint leads to the server.
    Publish(Endpoint<'a>),
    /// These endpoints no longer lead to the server.
    Withdraw(Vec<Endpoint<'a>>),
}
