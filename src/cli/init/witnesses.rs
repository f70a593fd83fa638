//! Puts binlog witnesses on the managers' hosts, and recognises those that a primary has already.

use conclave_core::{
    decide::{View, case::Case, rules::server::witness::plaintext},
    model::{ClusterDefinition, Family, Mode, ServerFacts, ServerName, WitnessDefinition},
};

use super::{
    address::{Address, Manager},
    login::Visit,
};

/// The name of the packaged unit.
pub(in crate::cli) const UNIT: &str = "conclave-witness";

/// The witness's configuration file, beside the manager's.
pub(in crate::cli) const CONFIG: &str = "witness.toml";

/// The witness beside the manager at that position. A witness uses two ports, and managers may share a host.
pub(super) fn address(managers: &[Manager], at: usize) -> Address {
    let host = &managers[at].address.host;
    let earlier = managers[..at].iter().filter(|it| it.address.host == *host);
    let port = earlier.fold(WitnessDefinition::PORT, |port, _| port.saturating_add(2));
    Address { host: host.clone(), port }
}

/// Whether the cluster has the witness beside the manager at that position.
pub(super) fn is_used(definition: &ClusterDefinition, managers: &[Manager], at: usize) -> bool {
    let Address { host, port } = address(managers, at);
    definition.policy.witnesses.iter().any(|it| it.host == host && it.port == port)
}

/// Why these servers cannot have witnesses. `managers` is `None` if the managers are not known.
pub(super) fn obstacle(facts: &[&ServerFacts], managers: Option<usize>) -> Option<&'static str> {
    if facts.iter().any(|it| it.has_no_gtids()) {
        return Some(
            "witnesses need GTIDs. Set the cluster up without witnesses, run conclave cluster harden \
             CLUSTER --gtids --apply, and then add them to the cluster file",
        );
    }
    managers
        .is_some_and(|count| count < WitnessDefinition::COUNT)
        .then_some("witnesses need the hosts of three managers")
}

/// Why servers that encrypt their binlogs get no witnesses.
pub(super) fn encryption(view: &View, definition: &ClusterDefinition) -> Option<&'static str> {
    Case::of(view, &definition.name).and_then(plaintext::encrypting).map(|_| {
        "a server encrypts its binlog, and witnesses would store its rows unencrypted. Set the cluster up \
         without witnesses. To allow them, add them to the cluster file with witness_plaintext = true in [policy]"
    })
}

/// Adds three witnesses, in as many racks as possible, and the settings that go with them.
pub(super) fn add(definition: &mut ClusterDefinition, managers: &[Manager], family: Family) {
    let mut chosen: Vec<usize> = (0..managers.len()).collect();
    chosen.sort_by_key(|at| {
        managers[..*at].iter().filter(|it| it.rack == managers[*at].rack).count()
    });
    chosen.truncate(WitnessDefinition::COUNT);
    chosen.sort_unstable();
    let is_taken = |name: &ServerName| {
        definition.server(name).is_some()
            || definition.replication_accounts().contains(&*account(name))
    };
    let names = usual_names().filter(|name| !is_taken(name));
    let witness = |(at, name): (usize, ServerName)| {
        let Address { host, port } = address(managers, at);
        WitnessDefinition { replication_account: account(&name), name, host, port }
    };
    definition.policy.witnesses = chosen.into_iter().zip(names).map(witness).collect();
    definition.mode = Mode::Quorum;
    match family {
        Family::Mysql => definition.acks = 2,
        // MariaDB waits for one acknowledgement, so a failover would have to stop every replica that gives one.
        Family::MariaDb => {
            definition.acks = 1;
            definition.servers.iter_mut().for_each(|server| server.acker = false);
        }
    }
}

fn usual_names() -> impl Iterator<Item = ServerName> {
    (1..=99).map(|number| format!("w{number}").as_str().into())
}

fn account(name: &ServerName) -> String {
    format!("repl_{name}")
}

/// Whether the replica that `primary` lists with this `server_id` is a witness.
///
/// A witness derives its `server_id` and its `server_uuid` from its name. MariaDB lists no `server_uuid`, so the usual
/// names and those in the replication accounts are tried too.
pub(super) fn is_witness(primary: &Visit, server_id: u32) -> bool {
    let facts = &primary.facts;
    let accounts = facts.inbound.iter().flat_map(|it| &it.dumps);
    let named = accounts.filter_map(|it| it.strip_prefix("repl_")).map(ServerName::from);
    let mut uuids = facts.semi_sync.iter().flat_map(|it| it.connected.iter().flatten());
    uuids.any(|uuid| server_id_of(uuid) == Some(server_id))
        || usual_names().chain(named).any(|name| WitnessDefinition::server_id(&name) == server_id)
}

/// The `server_id` of the witness with this `server_uuid`; `None` if it is not a witness's.
fn server_id_of(uuid: &str) -> Option<u32> {
    let hash = u64::from_str_radix(uuid.strip_prefix("c0c1a7e0-0000-4000-8000-")?, 16).ok()?;
    Some(0x8000_0000 | u32::try_from(hash >> 17).ok()?)
}
