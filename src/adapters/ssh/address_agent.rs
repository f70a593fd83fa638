//! Calls a VIP's OCF agent on a database host.

use std::{collections::BTreeMap, sync::Mutex};

use conclave_core::{
    model::{ClusterName, Epoch, ServerName, Term, Token, Vip},
    ports::Place,
};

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
const CALL: &str = r#"
ocf() {
  [ -x "$agent" ] || { said="$agent is not installed"; return 5; }
  mkdir -p /run/resource-agents 2>/dev/null
  heard=$(mktemp) || heard=$(mktemp -p /run) || heard=/dev/null
  (ocf_environment; exec $2 "$agent" "$1") </dev/null >"$heard" 2>&1 8>&- 9>&-
  ended=$?
  said="$1 exited with status $ended: $(tail -n 3 "$heard" | tr '\n' ' ')"
  [ "$heard" = /dev/null ] || rm -f "$heard"
  return "$ended"
}
"#;

/// Ends the agent that a command before this one still runs for an address.
pub(super) const END: &str = r#"
end_agent() {
  [ -e "/run/conclave/agent.$1" ] || return 0
  rm -f "/run/conclave/agent.$1"
  for path in $(timeout 1 grep -lszxF "OCF_RESOURCE_INSTANCE=conclave-$1" /proc/[0-9]*/environ); do
    path=${path#/proc/}
    kill -9 "${path%/*}" 2>/dev/null
  done
}
"#;

/// A cloud takes many seconds, and a fence must not wait for it. `without_locks` therefore runs its command outside the turnstile's
/// locks. It fails the script if a later command has called `end_agent` meanwhile.
const WITHOUT_LOCKS: &str = r#"
without_locks() {
  end_agent "$address"
  mark=/run/conclave/agent.$address
  echo $$ >"$mark" || { "$@"; return; }
  { flock -u 8; flock -u 9; } 2>/dev/null
  "$@"
  result=$?
  { flock 9; flock 8; } 2>/dev/null
  { read -r by <"$mark"; } 2>/dev/null && [ "$by" = $$ ] || {
    echo "vip $address: a later command has ended ${agent##*/}"
    exit 1
  }
  rm -f "$mark"
  return "$result"
}
"#;

/// The agent's word counts only if its `monitor` then finds the address on this host. Some agents interrupt a working address when
/// they start it again, so that is skipped with `is_started`.
pub(super) const START: &str = r#"
bring() {
  [ -n "${is_started:-}" ] && [ -n "$(ip -o addr show to "$address" 2>/dev/null)" ] && ocf monitor && return 0
  ocf start && ocf monitor
}
if without_locks bring; then
  echo "vip $address started by ${agent##*/}"
else
  echo "vip $address: ${agent##*/}: $said"
  exit 1
fi
"#;

/// Follows the removal of the address from its interface. A failure stops nothing, because an agent's `start` takes the
/// address from any host.
pub(super) const STOP: &str = r#"
if without_locks ocf stop; then echo "vip $address stopped by ${agent##*/}"; else echo "vip $address: ${agent##*/}: $said"; fi
"#;

/// The agent's harmless checks. Status 3 means "not implemented", and 7 "not running".
pub(super) const CHECK: &str = r#"
ocf validate-all 'timeout 15'
case $? in 0|3) ocf monitor 'timeout 15' ;; *) false ;; esac
case $? in 0|7) ;; *) echo "address_agent $address fails: $said" ;; esac
"#;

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
