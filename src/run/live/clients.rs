//! Remembers the clients of each VIP's holder, so that the next holder can wake their connections.

use std::collections::BTreeMap;

use conclave_core::model::{ClusterName, Micros, Mono};

use super::Live;

/// A host that connects only briefly is missing from most lists, so it is remembered for this long.
const REMEMBERED: Micros = Micros(3_600_000_000);

/// The most hosts of one VIP.
const HOSTS: usize = 1024;

/// Each host with the time of its last sighting, and with its ports of that time, the newest first.
#[derive(Default)]
pub(super) struct Clients(BTreeMap<String, (Mono, Vec<u16>)>);

impl Clients {
    fn note(&mut self, found: Vec<(String, u16)>, now: Mono) {
        for (host, port) in found {
            let (at, ports) = self.0.entry(host).or_default();
            if std::mem::replace(at, now) != now {
                ports.clear();
            }
            ports.push(port);
        }
        self.0.retain(|_, (at, _)| now.since(*at) < REMEMBERED);
        while self.0.len() > HOSTS {
            let oldest = self.0.iter().min_by_key(|(_, (at, _))| *at).map(|(host, _)| host.clone());
            self.0.remove(&oldest.unwrap_or_default());
        }
    }

    /// One line for each host. Addresses come before names, which a dead name server would delay.
    fn lines(&self) -> String {
        let mut hosts: Vec<_> = self.0.iter().collect();
        hosts.sort_by_key(|(host, _)| host.parse::<std::net::IpAddr>().is_err());
        let ports = |ports: &[u16]| ports.iter().map(|port| format!(" {port}")).collect::<String>();
        hosts.into_iter().map(|(host, (_, all))| format!("{host}{}\n", ports(all))).collect()
    }
}

impl Live {
    pub(in crate::run) fn saw_clients(
        &self,
        cluster: &ClusterName,
        vip: &str,
        found: Vec<(String, u16)>,
        now: Mono,
    ) {
        self.held().signals(cluster).clients.entry(vip.to_owned()).or_default().note(found, now);
    }

    /// The input for [`crate::adapters::ssh::SshPort::wake_clients`].
    pub(in crate::run) fn clients(&self, cluster: &ClusterName, vip: &str) -> String {
        self.held().signals(cluster).clients.get(vip).map(Clients::lines).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_outlasts_its_connections_for_an_hour() {
        let mut clients = Clients::default();
        clients.note(vec![("app".into(), 2), ("app".into(), 1), ("192.0.2.1".into(), 5)], Mono(1));
        clients.note(vec![("app".into(), 3)], Mono(2));
        assert_eq!(clients.lines(), "192.0.2.1 5\napp 3\n");
        clients.note(Vec::new(), Mono(1).plus(REMEMBERED));
        assert_eq!(clients.lines(), "app 3\n");
    }
}
