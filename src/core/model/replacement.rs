//! The replacement of a lost host: which entries of a cluster's configuration change, and how.

use std::{collections::BTreeSet, net::IpAddr};

use serde::{Deserialize, Serialize};

use super::{
    ClusterDefinition, Micros, ServerDefinition, ServerName, SshTarget,
    advice::{Action, Advice, chosen},
};

/// The operator's request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replacement {
    /// The lost host, as the operator has named it.
    pub lost: String,
    /// Its names and addresses in the configurations.
    pub addresses: BTreeSet<String>,
    /// The new host. `None`: it has the addresses of the lost one.
    pub host: Option<String>,
    /// The new server's name, if the operator has chosen one.
    pub name: Option<ServerName>,
    /// The new host's rack, if the operator has chosen one.
    pub rack: Option<String>,
}

/// The server that takes the place of a lost member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Successor {
    pub lost: ServerName,
    pub server: ServerDefinition,
    pub uuid: String,
    /// It needs a copy.
    pub is_empty: bool,
    /// The lost server can acknowledge no further commit, and the other ackers have its transactions.
    pub is_shut_out: bool,
}

/// `db3` of `db3.example.com`. An IP address has none.
fn short_name(host: &str) -> Option<&str> {
    host.split('.').next().filter(|_| host.parse::<IpAddr>().is_err())
}

impl Replacement {
    /// The advice for a host that has been silent for so long. It is empty while a reboot could explain that.
    pub fn advice(host: &str, silence: Micros) -> Advice {
        const REBOOT: Micros = Micros(600_000_000);
        if silence < REBOOT {
            return Advice::default();
        }
        chosen(
            Action::ReplaceHost(host.into()),
            "If that host is permanently lost, install a new one, and run {}. Add --with HOST if it has another name.",
        )
    }

    /// Whether a server is on the lost host.
    pub fn concerns(&self, server: &ServerDefinition) -> bool {
        let mut hosts = server.ssh.iter().map(|it| &it.host).chain([&server.host]);
        hosts.any(|it| self.addresses.contains(it))
    }

    /// Whether both requests name the same two hosts.
    pub fn has_hosts_of(&self, other: &Self) -> bool {
        (&self.lost, &self.host) == (&other.lost, &other.host)
    }

    /// The address that follows one of the lost host.
    pub fn host_after<'a>(&'a self, address: &'a str) -> &'a str {
        self.host.as_deref().unwrap_or(address)
    }

    /// A rack that is named after the lost host is named after the new one.
    pub fn rack_after(&self, rack: &str) -> String {
        let kept = if self.addresses.contains(rack) { self.host_after(rack) } else { rack };
        self.rack.as_deref().unwrap_or(kept).into()
    }

    /// A server that is named after the lost host is named after the new one.
    pub fn name_after(&self, name: &ServerName) -> ServerName {
        let is_of_host = self.addresses.iter().any(|it| short_name(it) == Some(name.as_str()));
        let of_host = self.host.as_deref().filter(|_| is_of_host).and_then(short_name);
        self.name.clone().or(of_host.map(Into::into)).unwrap_or_else(|| name.clone())
    }

    /// A server's entry on the new host, with its present name and account.
    pub fn moved(&self, server: &ServerDefinition) -> ServerDefinition {
        let login = |it: SshTarget| SshTarget { host: self.host_after(&it.host).into(), ..it };
        ServerDefinition {
            host: self.host_after(&server.host).into(),
            ssh: server.ssh.clone().map(login),
            rack: self.rack_after(&server.rack),
            script_host: server.script_host.clone().filter(|_| self.host.is_none()),
            ..server.clone()
        }
    }
}

impl ClusterDefinition {
    /// The configuration with `server` in the place of `lost`. The fence agent of another host would power the wrong machine off.
    pub fn with_successor(&self, lost: &ServerName, server: &ServerDefinition) -> Self {
        let mut new = self.clone();
        let is_same_host = self.server(lost).is_some_and(|it| it.host == server.host);
        new.servers.iter_mut().filter(|it| it.name == *lost).for_each(|it| it.clone_from(server));
        let (name, policy) = (&server.name, &mut new.policy);
        let agent = policy.fence_agents.remove(lost).filter(|_| is_same_host);
        policy.fence_agents.extend(agent.map(|it| (name.clone(), it)));
        let layout = &mut policy.layout;
        let (zone, source) = (layout.zones.remove(lost), layout.sources.remove(lost));
        layout.zones.extend(zone.map(|it| (name.clone(), it)));
        layout.sources.extend(source.map(|it| (name.clone(), it)));
        layout.sources.values_mut().filter(|it| **it == *lost).for_each(|it| it.clone_from(name));
        new
    }
}
