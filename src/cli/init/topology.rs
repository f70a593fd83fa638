//! Finds the primary and its replicas, beginning at any one server.
//!
//! The search climbs from a replica to its source, and then asks the primary for its replicas.

use std::{
    collections::BTreeSet,
    net::{IpAddr, Ipv4Addr},
};

use conclave_core::ports::PortError;

use super::{
    address::Address,
    login::{SslMode, Visit},
    witnesses::is_witness,
};

/// The most addresses that one search logs in to.
const MOST_VISITS: usize = 256;

/// Why the servers do not make a cluster.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Fault {
    #[error(
        "{0}\nEvery server must be up, and the account must be able to log in from this host. \
         conclave grants prints the privileges that it needs."
    )]
    Unreached(PortError),
    #[error(
        "no primary was found: {0} is read-only and replicates from no writable server. If it is the \
         primary, run SET GLOBAL read_only = OFF there"
    )]
    NoPrimary(Address),
    #[error(
        "no replica of {0} was found. Start replication, or name the replicas: conclave init PRIMARY \
         REPLICA..."
    )]
    NoReplica(Address),
    #[error("replica {0} is writable. Run SET GLOBAL read_only = ON there")]
    WritableReplica(Address),
    #[error("{0} does not replicate from the primary {1}. Repoint it, or leave it out")]
    OtherSource(Address, Address),
    #[error(
        "{0} is a loopback address or the VIP, and the server's host name does not lead to it. Add \
         the server's own address to the command"
    )]
    NoOwnAddress(Address),
}

/// A primary and its direct replicas.
#[derive(Debug)]
pub(super) struct Topology {
    /// The primary is the first.
    pub servers: Vec<Server>,
    /// Replicas that the cluster leaves out.
    pub left_out: Vec<LeftOut>,
}

#[derive(Debug)]
pub(super) struct Server {
    /// Unique in the cluster.
    pub name: String,
    pub seen: Visit,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum LeftOut {
    #[error(
        "The primary has a replica with server_id {0} that init could not log in to. It is left out, \
         and no failover will repoint it. To include it, add its address to the command."
    )]
    Unreached(u32),
    #[error("Replica {0} has replicas of its own. They are left out, and keep their source.")]
    SecondTier(Address),
}

impl Topology {
    /// The strongest mode that every server allows.
    pub fn ssl_mode(&self) -> SslMode {
        self.servers.iter().map(|it| it.seen.ssl_mode).min().unwrap_or(SslMode::Preferred)
    }
}

/// Replaces each address that the search has found by the server's host name, if that name leads to the same server. A container gets
/// a new address at each start. Returns a note for each address that stays.
pub(super) async fn prefer_names(
    topology: &mut Topology,
    named: &[Address],
    visit: impl AsyncFn(&Address) -> Result<Visit, PortError>,
) -> Vec<String> {
    let mut notes = Vec::new();
    for Server { name, seen } in &mut topology.servers {
        let address = seen.address.clone();
        if named.contains(&address) || address.is_local() || address.host.parse::<IpAddr>().is_err()
        {
            continue;
        }
        let hostname = &seen.neighbours.hostname;
        // A container without a host name gets its id, which changes too.
        let is_id = hostname.len() == 12 && hostname.chars().all(|it| it.is_ascii_hexdigit());
        let by_name = Address::new(hostname, address.port);
        if let Some(by_name) = by_name.filter(|_| !is_id && !seen.own_ips.is_empty())
            && let Ok(again) = visit(&by_name).await
            && again.facts.uuid == seen.facts.uuid
            && again.ssl_mode >= seen.ssl_mode
        {
            *seen = Visit { neighbours: seen.neighbours.clone(), ..again };
            continue;
        }
        notes.push(format!(
            "No lasting name leads to {name}, so the cluster file has its address {}. If that address can change, as a container's \
             does, name every server in the command: conclave init PRIMARY REPLICA...",
            address.host
        ));
    }
    notes
}

/// Addresses that the managers must not use for a server.
#[derive(Clone, Debug, Default)]
pub(super) struct Avoid {
    pub vips: Vec<Ipv4Addr>,
    /// The managers run on other hosts than this one.
    pub loopback: bool,
    /// A writable replica is a finding, and no reason to refuse.
    pub allows_writable: bool,
}

impl Avoid {
    fn allows(&self, Visit { address, ips, .. }: &Visit) -> bool {
        let mut all = ips.iter().copied().chain(address.host.parse().ok());
        let is_vip = all.any(|ip| self.vips.iter().any(|it| ip == *it));
        !(is_vip || self.loopback && address.is_local())
    }
}

struct Search<V> {
    visit: V,
    avoid: Avoid,
    tried: BTreeSet<Address>,
    /// One entry per server, with the first address that the managers may use.
    found: Vec<Visit>,
}

/// `named` has at least one address. `visit` logs in to a server.
pub(super) async fn discover(
    named: &[Address],
    avoid: Avoid,
    visit: impl AsyncFn(&Address) -> Result<Visit, PortError>,
) -> Result<Topology, Fault> {
    let mut search = Search { visit, avoid, tried: BTreeSet::new(), found: Vec::new() };
    let mut wanted = Vec::new();
    for address in named {
        wanted.push(search.add(address).await.map_err(Fault::Unreached)?);
    }
    let primary = search.climb(wanted[0]).await?;
    if !named.contains(&search.found[primary].address) {
        search.prefer_host_name(primary).await;
    }
    let mut left_out = search.descend(primary).await;
    search.find_own_addresses(primary).await;

    let (head, found) = (&search.found[primary], &search.found);
    let follows = |at: &usize| *at != primary && follows(&found[*at], head);
    if let Some(at) = wanted[1..].iter().find(|at| **at != primary && !follows(at)) {
        return Err(Fault::OtherSource(found[*at].address.clone(), head.address.clone()));
    }
    let mut replicas: Vec<&Visit> = (0..found.len()).filter(follows).map(|at| &found[at]).collect();
    replicas.sort_by_key(|it| (&it.neighbours.hostname, &it.address));
    if replicas.is_empty() {
        return Err(Fault::NoReplica(head.address.clone()));
    }
    for replica in &replicas {
        if !replica.facts.read_only && !search.avoid.allows_writable {
            return Err(Fault::WritableReplica(replica.address.clone()));
        }
        if replica.neighbours.replicas.iter().any(|it| it.server_id != head.facts.server_id) {
            left_out.push(LeftOut::SecondTier(replica.address.clone()));
        }
    }
    let members: Vec<&Visit> = [head].into_iter().chain(replicas).collect();
    if let Some(member) = members.iter().find(|it| !search.avoid.allows(it)) {
        return Err(Fault::NoOwnAddress(member.address.clone()));
    }
    let server = |(name, seen): (String, &&Visit)| Server { name, seen: (*seen).clone() };
    Ok(Topology {
        servers: names(&members).into_iter().zip(&members).map(server).collect(),
        left_out,
    })
}

impl<V: AsyncFn(&Address) -> Result<Visit, PortError>> Search<V> {
    /// Logs in, and returns the server's index in `found`.
    async fn add(&mut self, address: &Address) -> Result<usize, PortError> {
        self.tried.insert(address.clone());
        let mut seen = (self.visit)(address).await?;
        // A witness is listed as a replica, and is no server.
        let listed = std::mem::take(&mut seen.neighbours.replicas).into_iter();
        seen.neighbours.replicas = listed.filter(|it| !is_witness(&seen, it.server_id)).collect();
        let Some(at) = self.found.iter().position(|it| it.facts.uuid == seen.facts.uuid) else {
            self.found.push(seen);
            return Ok(self.found.len() - 1);
        };
        if !self.avoid.allows(&self.found[at]) {
            self.found[at] = seen;
        }
        Ok(at)
    }

    /// Tries an address at which a server may be. The caller notices a server that stays missing.
    async fn guess(&mut self, host: &str, port: u16) {
        let address = Address::new(host, port).filter(|it| !self.tried.contains(it));
        if let Some(address) = address.filter(|_| self.tried.len() < MOST_VISITS) {
            self.add(&address).await.ok();
        }
    }

    /// The primary is writable and has replicas, or has no source. It may have a source outside the cluster.
    async fn climb(&mut self, mut at: usize) -> Result<usize, Fault> {
        let mut passed = BTreeSet::new();
        loop {
            let Visit { facts, neighbours, address, .. } = &self.found[at];
            let is_end = facts.replica.is_none() || !neighbours.replicas.is_empty();
            if !facts.read_only && is_end {
                return Ok(at);
            }
            let Some(source) = source_of(&self.found[at]).filter(|_| passed.insert(at)) else {
                return Err(Fault::NoPrimary(address.clone()));
            };
            at = self.add(&source).await.map_err(Fault::Unreached)?;
        }
    }

    /// A replica without `report_host` is looked for on the hosts that receive the binary log.
    async fn descend(&mut self, primary: usize) -> Vec<LeftOut> {
        let neighbours = self.found[primary].neighbours.clone();
        let mut left_out = Vec::new();
        // An account without REPLICATION SLAVE gets no list of the replicas.
        for host in neighbours.dump_hosts.iter().filter(|_| neighbours.replicas.is_empty()) {
            self.guess(host, self.found[primary].address.port).await;
        }
        for replica in &neighbours.replicas {
            let is_it = |it: &Visit| it.facts.server_id == replica.server_id;
            for host in [&replica.host].into_iter().chain(&neighbours.dump_hosts) {
                if !self.found.iter().any(|it| is_it(it) && self.avoid.allows(it)) {
                    self.guess(host, replica.port).await;
                }
            }
            if !self.found.iter().any(is_it) {
                left_out.push(LeftOut::Unreached(replica.server_id));
            }
        }
        left_out
    }

    /// The address that a replica has for its source may be a VIP. The host name of the primary stays with its host.
    async fn prefer_host_name(&mut self, primary: usize) {
        let found = &self.found[primary];
        let by_name = Address::new(&found.neighbours.hostname, found.address.port);
        if let Some(address) = by_name.filter(|_| found.is_under_alias())
            && let Ok(seen) = (self.visit)(&address).await
            && seen.facts.uuid == found.facts.uuid
        {
            self.found[primary] = Visit { neighbours: found.neighbours.clone(), ..seen };
        }
    }

    /// For servers that were reached only over loopback or a VIP.
    async fn find_own_addresses(&mut self, primary: usize) {
        let replicas = self.found.iter().filter(|it| follows(it, &self.found[primary]));
        let sources: Vec<Address> = replicas.filter_map(source_of).collect();
        for at in 0..self.found.len() {
            let Visit { neighbours, address, .. } = &self.found[at];
            let by_name = Address::new(&neighbours.hostname, address.port);
            for other in sources.iter().filter(|_| at == primary).chain(&by_name) {
                if !self.avoid.allows(&self.found[at]) {
                    self.guess(&other.host, other.port).await;
                }
            }
        }
    }
}

fn source_of(server: &Visit) -> Option<Address> {
    let link = server.facts.replica.as_ref()?;
    Address::new(&link.source_host, link.source_port)
}

fn follows(replica: &Visit, source: &Visit) -> bool {
    replica.facts.replica.as_ref().is_some_and(|link| link.source_uuid == source.facts.uuid)
        || source_of(replica).as_ref() == Some(&source.address)
}

/// The short host names. Servers with the same host name get their position as a suffix.
fn names(servers: &[&Visit]) -> Vec<String> {
    let short = |server: &&Visit| {
        let label = server.neighbours.hostname.split('.').next().unwrap_or_default().chars();
        let name: String =
            label.filter(|c| c.is_ascii_alphanumeric() || "-_".contains(*c)).take(40).collect();
        if name.is_empty() { "db".to_owned() } else { name }
    };
    let all: Vec<String> = servers.iter().map(short).collect();
    let unique = |(at, name): (usize, &String)| match all.iter().filter(|it| *it == name).count() {
        1 => name.clone(),
        _ => format!("{name}-{}", at + 1),
    };
    all.iter().enumerate().map(unique).collect()
}
