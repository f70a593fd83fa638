//! Calls a VIP's OCF agent on a database host.

use std::{collections::BTreeMap, sync::Mutex};

use conclave_core::{
    model::{ClusterName, Epoch, ServerName, Term, Token, Vip},
    ports::Place,
};

use super::script::{Script, script};
use super::shell::quote;
use crate::contain::Unpoisoned;

/// The last successful `start` of each address by this manager. The `monitor` of some agents looks only at the local interface, so it
/// cannot tell that the cloud's route has moved to another host since.
#[derive(Default)]
pub(super) struct Starts(Mutex<BTreeMap<(ClusterName, String), Start>>);

type Start = (ServerName, Epoch, Term);

impl Starts {
    /// Whether no other host can have started the address since this one did. The answer is given once for each success.
    pub(super) fn take(&self, vip: &Vip, place: &Place, token: Token) -> bool {
        let last = self.0.lock().unpoisoned().remove(&(place.cluster.clone(), vip.address.clone()));
        last == Some((place.server.name.clone(), token.epoch, token.term))
    }

    pub(super) fn note(&self, vip: &Vip, place: &Place, token: Token) {
        let start = (place.server.name.clone(), token.epoch, token.term);
        self.0.lock().unpoisoned().insert((place.cluster.clone(), vip.address.clone()), start);
    }
}

/// Runs one action of the agent, and leaves its last lines in `said`. The agent's background processes must keep neither
/// the turnstile's locks (8 and 9) nor the output open.
const CALL: Script = script!("agent_call.sh");

/// Ends the agent that a command before this one still runs for an address.
pub(super) const END: Script = script!("agent_end.sh");

/// A cloud takes many seconds, and a fence must not wait for it. `without_locks` therefore runs its command outside the turnstile's
/// locks. It fails the script if a later command has called `end_agent` meanwhile.
const WITHOUT_LOCKS: Script = script!("agent_without_locks.sh");

/// The agent's word counts only if its `monitor` then finds the address on this host. Some agents interrupt a working address when
/// they start it again, so that is skipped with `is_started`.
pub(super) const START: Script = script!("agent_start.sh");

/// Follows the removal of the address from its interface. A failure stops nothing, because an agent's `start` takes the
/// address from any host.
pub(super) const STOP: Script = script!("agent_stop.sh");

/// The agent's harmless checks. Status 3 means "not implemented", and 7 "not running".
pub(super) const CHECK: Script = script!("agent_check.sh");

/// The longest time that [`CHECK`] takes.
pub(super) const CHECK_LIMIT_US: u64 = 30_000_000;

/// Defines `agent`, `address` and the function `ocf` for this VIP. `None`: the VIP has no agent.
pub(super) fn definitions(vip: &Vip) -> Option<String> {
    let agent = vip.agent.as_ref()?;
    let (provider, name) = agent.ocf_name();
    let (prefix, with_prefix) = (vip.prefix.to_string(), format!("{}/{}", vip.address, vip.prefix));
    // Google's agents would give all routes one name, and delete the route of another VIP.
    let route = format!("conclave-{}", vip.address.replace(['.', ':'], "-"));
    // Agents differ in their names for the address and the interface, and ignore the names that they do not know.
    let mut options = BTreeMap::from([
        ("ip", &vip.address),
        ("address", &vip.address),
        ("route_name", &route),
        ("secondary_private_ip", &vip.address),
        ("elastic_ip", &vip.address),
        ("alias_ip", &with_prefix),
        ("cidr_netmask", &prefix),
        ("nic", &vip.interface),
        ("interface", &vip.interface),
    ]);
    options.extend(agent.options.iter().map(|(key, value)| (key.as_str(), value)));
    let options =
        options.iter().map(|(key, value)| format!("OCF_RESKEY_{}={value}", key.replace('-', "_")));
    let own = [
        "OCF_ROOT=/usr/lib/ocf".to_owned(),
        "OCF_RA_VERSION_MAJOR=1".to_owned(),
        "OCF_RA_VERSION_MINOR=0".to_owned(),
        // This interval makes `monitor` a probe, in which the cloud agents also ask their cloud.
        "OCF_RESKEY_CRM_meta_interval=0".to_owned(),
        format!("OCF_RESOURCE_PROVIDER={provider}"),
        format!("OCF_RESOURCE_TYPE={name}"),
        format!("OCF_RESOURCE_INSTANCE=conclave-{}", vip.address),
    ];
    let exported: Vec<String> = own.into_iter().chain(options).map(|it| quote(&it)).collect();
    Some(format!(
        "address={}\nagent={}\nocf_environment() {{ export {}; }}\n{CALL}{END}{WITHOUT_LOCKS}",
        quote(&vip.address),
        quote(&format!("/usr/lib/ocf/resource.d/{provider}/{name}")),
        exported.join(" ")
    ))
}
