//! Makes the cluster's definition and the list of managers from the findings and the flags.

use std::{collections::BTreeSet, str::FromStr};

use conclave_core::model::{ClusterDefinition, Mode, Policy, ServerDefinition, Vip};

use super::{
    address::{Address, Cidr},
    bundle::Manager,
    hosts::{self, Host},
    login::{Login, bare_server},
    topology::Topology,
};
use crate::cli::Failure;

/// The managers' port for Raft and for the command line.
const MANAGER_PORT: u16 = 7300;

/// One `--rack HOST=RACK`.
#[derive(Clone, Debug)]
pub(super) struct Rack {
    host: String,
    rack: String,
}

impl FromStr for Rack {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let is_name = |rack: &str| {
            !rack.is_empty() && rack.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
        };
        match text.split_once('=') {
            Some((host, rack)) if is_name(rack) => {
                Ok(Self { host: host.into(), rack: rack.into() })
            }
            _ => Err("write HOST=RACK, with letters, digits, '-', '_' and '.' in RACK".into()),
        }
    }
}

/// Reads the managers' hosts, separated by commas or spaces.
pub(super) fn manager_addresses(text: &str) -> Result<Vec<Address>, String> {
    let words = text.split([',', ' ']).filter(|word| !word.is_empty());
    let all: Vec<Address> =
        words.map(|word| Address::parse(word, MANAGER_PORT)).collect::<Result<_, _>>()?;
    if all.iter().collect::<BTreeSet<_>>().len() < all.len() {
        return Err("one manager is named twice".into());
    }
    if all.iter().any(Address::is_local) && !all.iter().all(Address::is_local) {
        return Err("the other managers cannot reach a loopback address; name that host".into());
    }
    match all.len() {
        1 | 3 | 5 | 7 => Ok(all),
        count => Err(format!("{count} managers are named; name 3 or 5, or 1 for a trial")),
    }
}

/// The definition in the weakest mode, without SSH and VIPs. Each host is a rack unless `racks` names one.
pub(super) fn definition(
    login: &Login,
    topology: &Topology,
    accounts: Vec<String>,
    racks: &[Rack],
) -> ClusterDefinition {
    let servers = topology.servers.iter().zip(accounts).map(|(server, replication_account)| {
        let address = &server.seen.address;
        let named = racks.iter().find(|it| it.host == server.name || it.host == address.host);
        let mut on_host = topology.servers.iter().filter(|it| it.seen.address.host == address.host);
        let first_on_host = on_host.next().unwrap_or(server);
        let rack = named.map_or(&first_on_host.name, |it| &it.rack).clone();
        ServerDefinition { rack, replication_account, ..bare_server(&server.name, address) }
    });
    let mut servers: Vec<ServerDefinition> = servers.collect();
    let links = topology.servers.iter().map(|it| it.seen.facts.replica.as_ref());
    let delays: Vec<bool> = links.map(|it| it.is_some_and(|it| it.delay_seconds > 0)).collect();
    choose_ackers(&mut servers, &delays);
    ClusterDefinition {
        name: login.cluster.clone(),
        mode: Mode::BestEffort,
        acks: 1,
        admin_account: login.user.clone(),
        servers,
        binlog_servers: Vec::new(),
        writer: None,
        readers: Vec::new(),
        hooks: Vec::new(),
        mail: None,
        policy: Policy::of_empty_file(),
    }
}

/// Keeps [`ClusterDefinition::ENOUGH_ACKERS`] ackers in as many racks as possible, and delayed replicas last. The first server is
/// the primary, which stays one.
fn choose_ackers(servers: &mut [ServerDefinition], is_delayed: &[bool]) {
    servers.iter_mut().for_each(|it| it.acker = false);
    for _ in 0..ClusterDefinition::ENOUGH_ACKERS {
        let neighbours =
            |rack: &str| servers.iter().filter(|it| it.acker && it.rack == rack).count();
        let others = (0..servers.len()).filter(|at| !servers[*at].acker);
        if let Some(at) = others.min_by_key(|at| (is_delayed[*at], neighbours(&servers[*at].rack)))
        {
            servers[at].acker = true;
        }
    }
}

/// A manager on a database host is in that server's rack.
pub(super) fn managers(
    addresses: Vec<Address>,
    definition: &ClusterDefinition,
    racks: &[Rack],
) -> Result<Vec<Manager>, Failure> {
    let server = |host: &str| {
        definition.servers.iter().find(|it| it.host == host || it.name.as_str() == host)
    };
    let is_known =
        |host: &str| server(host).is_some() || addresses.iter().any(|it| it.host == host);
    if let Some(Rack { host, .. }) = racks.iter().find(|it| !is_known(&it.host)) {
        return Err(Failure::usage(format!(
            "--rack names {host:?}, which is neither a server nor a manager"
        )));
    }
    let manager = |address: Address| {
        let named = racks.iter().find(|it| it.host == address.host).map(|it| &it.rack);
        let rack =
            named.or(server(&address.host).map(|it| &it.rack)).unwrap_or(&address.host).clone();
        Manager { address, rack }
    };
    Ok(addresses.into_iter().map(manager).collect())
}

pub(super) fn vip(cidr: Cidr, interface: Option<&str>, hosts: &[Host]) -> Result<Vip, Failure> {
    let found = interface.map(Into::into).or_else(|| hosts::interface_of(hosts, cidr.ip));
    let interface = found.ok_or_else(|| {
        Failure::usage(format!(
            "a database host has no interface in the network of {}. Correct the VIP, or \
             name its interface with --interface",
            cidr.ip
        ))
    })?;
    Ok(Vip { address: cidr.ip.to_string(), prefix: cidr.prefix, interface, agent: None })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ackers(racks: &str, delayed: Option<usize>) -> Vec<usize> {
        let server = |rack: char| ServerDefinition {
            rack: rack.into(),
            ..ServerDefinition::at("db".into(), "db", 3306)
        };
        let mut servers: Vec<_> = racks.chars().map(server).collect();
        let is_delayed: Vec<bool> = (0..servers.len()).map(|at| Some(at) == delayed).collect();
        choose_ackers(&mut servers, &is_delayed);
        (0..servers.len()).filter(|at| servers[*at].acker).collect()
    }

    #[test]
    fn large_cluster_gets_three_ackers_in_as_many_racks_as_possible() {
        assert_eq!(ackers("aaabbbccc", None), [0, 3, 6]);
        assert_eq!(ackers("aaabbbccc", Some(3)), [0, 4, 6]);
        assert_eq!(ackers("aaabb", None), [0, 1, 3]);
        assert_eq!(ackers("aaa", Some(1)), [0, 1, 2]);
        assert_eq!(ackers("ab", None), [0, 1]);
    }
}
