//! Finds the names under which the group knows the lost host.

use std::{
    collections::BTreeSet,
    net::{IpAddr, ToSocketAddrs},
};

use conclave_core::model::{ServerDefinition, replacement::Replacement, routine::Kind};

use super::Args;
use crate::{
    api::{export::Export, text::safe},
    cli::{Failure, fleet::host_of},
};

/// The operator's own host may give its name a loopback address.
fn resolved(host: &str) -> BTreeSet<IpAddr> {
    let all = (host, 0).to_socket_addrs().into_iter().flatten();
    all.map(|it| it.ip()).filter(|it| !it.is_loopback()).collect()
}

fn hosts_of(server: &ServerDefinition) -> impl Iterator<Item = &str> {
    server.ssh.iter().map(|it| it.host.as_str()).chain([server.host.as_str()])
}

fn addresses(lost: &str, export: &Export) -> Result<BTreeSet<String>, Failure> {
    let definitions = || export.state.clusters.values().map(|it| &it.definition);
    let servers = || definitions().flat_map(|it| &it.servers);
    let mut own: Vec<&ServerDefinition> =
        servers().filter(|it| hosts_of(it).any(|host| host == lost)).collect();
    if own.is_empty() {
        own = servers().filter(|it| it.name.as_str() == lost).collect();
        let hosts = BTreeSet::from_iter(own.iter().map(|it| it.host.as_str()));
        if hosts.len() > 1 {
            let hosts = Vec::from_iter(hosts).join(", ");
            return Err(Failure::usage(format!(
                "servers named {} are on several hosts; name one of these: {hosts}",
                safe(lost)
            )));
        }
    }
    let mut names: BTreeSet<&str> = own.into_iter().flat_map(hosts_of).chain([lost]).collect();
    let ips: BTreeSet<IpAddr> = names.iter().flat_map(|it| resolved(it)).collect();
    let witnesses = definitions().flat_map(|it| &it.policy.witnesses).map(|it| it.host.as_str());
    let managers = export.managers.values().map(|it| host_of(&it.addr));
    let others: BTreeSet<&str> =
        servers().flat_map(hosts_of).chain(witnesses).chain(managers).collect();
    names.extend(others.into_iter().filter(|it| !resolved(it).is_disjoint(&ips)));
    Ok(names.into_iter().map(Into::into).collect())
}

pub(super) fn of(args: &Args, export: &Export) -> Result<Replacement, Failure> {
    // After a part of the work, the lost server's name may lead to the new host.
    let routines = export.state.clusters.values().filter_map(|it| it.routine.as_deref());
    let mut earlier = routines.filter_map(|it| match &it.kind {
        Kind::Replace { request, .. } => Some(request),
        _ => None,
    });
    let earlier =
        earlier.find(|it| it.lost == args.lost && it.host.is_some() && it.host == args.with);
    let addresses = match earlier {
        Some(earlier) => earlier.addresses.clone(),
        None => addresses(&args.lost, export)?,
    };
    Ok(Replacement {
        lost: args.lost.clone(),
        host: args.with.clone().filter(|it| !addresses.contains(it)),
        addresses,
        name: args.name.as_deref().map(Into::into),
        rack: args.rack.clone(),
    })
}
