//! Finds the master among the servers of an MHA file, by MHA's rules.
//!
//! The master is the server that the slaves name as their source. If they name several, it is the only one of those
//! that is writable or dead. A slave of another server is an error, unless it has `multi_tier_slave=1`.

use std::collections::BTreeMap;

use conclave_core::model::{Receiver, ReplicaFacts};

use super::{Application, Found, Server};

/// The roles of a file's servers, by block name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topology {
    /// The master, dead or alive.
    pub master: String,
    /// Slaves of other servers, which are left alone.
    pub unmanaged: Vec<String>,
}

/// Judges what the servers say. `found` is by block. `Ok(None)`: no slave was reached, so nothing can be told.
///
/// # Errors
/// Why MHA would not start with these servers, with the remedy.
pub fn topology(
    application: &Application,
    found: &BTreeMap<String, Found>,
) -> Result<Option<Topology>, String> {
    let facts = |server: &Server| found.get(&server.block)?.facts.as_ref();
    // After RESET SLAVE a server names a source, and has lost its position there.
    let is_reset =
        |link: &&ReplicaFacts| link.read_to.file.is_empty() && link.receiver == Receiver::Off;
    let link = |server: &Server| facts(server)?.replica.as_ref().filter(|link| !is_reset(link));
    let servers = || application.servers.iter();
    let mut slaves = Vec::new();
    for (slave, link) in servers().filter_map(|server| Some((server, link(server)?))) {
        let (host, port) = (&link.source_host, link.source_port);
        let source = application.server(host, port).ok_or_else(|| {
            format!("{slave} replicates from {host}:{port}, which is not in the file. Add that server to the file")
        })?;
        slaves.push((slave, source));
    }
    if slaves.is_empty() {
        let reached: Vec<&Server> = servers().filter(|it| facts(it).is_some()).collect();
        return match reached.len() {
            0 | 1 => Ok(None),
            _ => Err(format!(
                "none of {} is a slave: each has no source, or RESET SLAVE has erased its position. Point the slaves at the master with CHANGE MASTER",
                list(&reached)
            )),
        };
    }
    let named: Vec<&Server> =
        servers().filter(|it| slaves.iter().any(|(_, source)| source.block == it.block)).collect();
    let open = named
        .iter()
        .copied()
        .filter(|it| named.len() == 1 || facts(it).is_none_or(|facts| !facts.read_only));
    let master = match &open.collect::<Vec<_>>()[..] {
        [master] => *master,
        [] => {
            return Err(format!(
                "all servers that have slaves are read-only: {}. Set read_only=0 on the master",
                list(&named)
            ));
        }
        many => {
            return Err(format!(
                "several servers that have slaves are writable or dead: {}. Set read_only=1 on all but the master",
                list(many)
            ));
        }
    };
    let strays: Vec<&Server> = servers()
        .filter(|it| it.block != master.block && facts(it).is_some() && link(it).is_none())
        .collect();
    if !strays.is_empty() {
        return Err(format!(
            "{} is neither the master nor a slave: it has no source, or RESET SLAVE has erased its position. Point it at {master} with CHANGE MASTER, or remove it from the file",
            list(&strays)
        ));
    }
    slaves.retain(|(slave, source)| slave.block != master.block && source.block != master.block);
    if let Some((slave, source)) = slaves.iter().find(|(slave, _)| !slave.multi_tier_slave) {
        return Err(format!(
            "{slave} replicates from {source}, but the master is {master}. Set multi_tier_slave=1 to leave it alone"
        ));
    }
    let unmanaged = slaves.iter().map(|(slave, _)| slave.block.clone()).collect();
    Ok(Some(Topology { master: master.block.clone(), unmanaged }))
}

fn list(servers: &[&Server]) -> String {
    servers.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}
