//! The checks that an operator may turn off.

use serde::{Deserialize, Serialize};

/// A check that leaves traces on a server or a host, or that can be costly there.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum OptionalCheck {
    /// The logins from each database host to the other servers.
    Routes,
    /// The leader's own new logins, and its statements that fail on purpose.
    Rehearsal,
    /// The calls of the VIPs' agents in the audit of a host.
    AddressAgents,
    /// The search for tables that are not transactional.
    Tables,
}

impl OptionalCheck {
    /// Each check with its name in the cluster file.
    pub const NAMED: &[(&str, OptionalCheck)] = &[
        ("routes", Self::Routes),
        ("rehearsal", Self::Rehearsal),
        ("address_agents", Self::AddressAgents),
        ("tables", Self::Tables),
    ];
}
