//! What should an operator know beside a plain yes or no?

use std::collections::{BTreeMap, BTreeSet};

use conclave_core::{
    decide::{View, rules::status::remedy},
    model::{ClusterDefinition, ClusterName, Mode, Refusal, Rejection},
};
use conclave_raft::MemberNode;

use super::handle::crowded_rack;

/// A rejection with its remedy.
pub fn rejection(rejection: &Rejection) -> String {
    match rejection {
        Rejection::Refused { refusal } => line(refusal, &refusal.remedy().to_string()),
        Rejection::NoSuchCluster { .. } => {
            format!("{rejection}; `conclave cluster list` shows the clusters")
        }
        Rejection::WrongEpoch { .. }
        | Rejection::WrongStage { .. }
        | Rejection::WrongStep { .. }
        | Rejection::StaleTerm { .. }
        | Rejection::BadDefinition { .. }
        | Rejection::NotNow { .. } => format!("nothing was changed: {rejection}"),
    }
}

/// As [`rejection`], with the cluster's name in the remedy.
pub fn rejection_in(cluster: &ClusterName, found: &Rejection) -> String {
    if let Rejection::Refused { refusal } = found {
        return refusal_in(cluster, refusal);
    }
    rejection(found)
}

/// A refusal with its remedy, which has the cluster's name.
pub fn refusal_in(cluster: &ClusterName, refusal: &Refusal) -> String {
    line(refusal, &refusal.remedy().on(refusal.server()).text(cluster))
}

/// [`refusal_in`], with the remedy for the cluster's present state.
pub(crate) fn refusal_now(view: &View, cluster: &ClusterName, refusal: &Refusal) -> String {
    line(refusal, &remedy::of_refusal(view, cluster, refusal).text(cluster))
}

fn line(refusal: &Refusal, remedy: &str) -> String {
    format!("{}: {}; remedy: {remedy}", refusal.code(), refusal.sentence())
}

/// What is no mistake in a definition, but worth a second look.
pub fn on_definition(definition: &ClusterDefinition) -> Vec<String> {
    let mut out = Vec::new();
    let without_ssh: Vec<&str> = definition
        .servers
        .iter()
        .filter(|server| server.ssh.is_none())
        .map(|server| server.name.as_str())
        .collect();
    let names = without_ssh.join(", ");
    match definition.mode {
        Mode::BestEffort => out.push(
            "best_effort mode fails over even if the old primary cannot be fenced, so two servers \
             may accept writes"
                .into(),
        ),
        Mode::Fenced if !without_ssh.is_empty() => out.push(format!(
            "fenced mode uses SSH to stop a failed primary, but these servers have no ssh \
             setting: {names}"
        )),
        Mode::Fenced | Mode::Quorum => {}
    }
    if !(without_ssh.is_empty() || definition.writer.is_none() && definition.readers.is_empty()) {
        out.push(format!(
            "VIPs are moved over SSH, but these servers have no ssh setting: {names}"
        ));
    }
    let racks = definition.servers.iter().map(|server| server.rack.as_str());
    let racks: BTreeSet<&str> = racks.collect();
    if racks.len() == 1 {
        out.push(
            "all servers are in one rack, so a failure of that rack stops the whole cluster".into(),
        );
    }
    out.extend(on_witnesses(definition));
    out.extend(on_fence_agents(definition));
    if !definition.policy.automatic {
        out.push(
            "automatic = false: the managers only monitor and report, and an operator must start \
             each failover"
                .into(),
        );
    }
    out
}

fn on_fence_agents(definition: &ClusterDefinition) -> Vec<String> {
    let agents = &definition.policy.fence_agents;
    if agents.is_empty() {
        return Vec::new();
    }
    if definition.mode == Mode::Quorum {
        return vec![
            "quorum mode needs no fence, so the managers neither check nor call the fence agents"
                .into(),
        ];
    }
    let note = |text: &str, applies: &dyn Fn(bool, bool) -> bool| {
        let servers = definition
            .servers
            .iter()
            .filter(|it| applies(agents.contains_key(&it.name), it.ssh.is_some()));
        let names: Vec<&str> = servers.map(|it| it.name.as_str()).collect();
        (!names.is_empty()).then(|| format!("{text}: {}", names.join(", ")))
    };
    let notes = [
        note("these servers have no fence agent", &|has_agent, _| !has_agent),
        note(
            "without ssh, even a crash of mysqld powers off the host of these servers",
            &|has_agent, has_ssh| has_agent && !has_ssh,
        ),
    ];
    notes.into_iter().flatten().collect()
}

fn on_witnesses(definition: &ClusterDefinition) -> Vec<String> {
    let witnesses = &definition.policy.witnesses;
    let hosts: BTreeSet<&str> = witnesses.iter().map(|it| it.host.as_str()).collect();
    let mut out = Vec::new();
    if hosts.len() < witnesses.len() {
        out.push(
            "two witnesses share a host, so the loss of that host can block a failover".into(),
        );
    }
    // A file does not tell the servers' family. On MariaDB, only the witnesses should acknowledge.
    if !witnesses.is_empty() && definition.acks == 1 && definition.servers.iter().any(|it| it.acker)
    {
        out.push(
            "with witnesses and acks = 1, one missing acker can block a failover; set acks = 2 on MySQL, \
             or acker = false for each server on MariaDB"
                .into(),
        );
    }
    out
}

/// What is no mistake in the choice of managers, but worth a second look.
pub fn on_managers(members: &BTreeMap<u64, MemberNode>) -> Vec<String> {
    let count = members.len();
    let bears = match count.saturating_sub(1) / 2 {
        0 => "no failure".to_owned(),
        some => format!("only {some} failure(s), the same as {} managers", count - 1),
    };
    let even = count.is_multiple_of(2) && count > 0;
    let even = even.then(|| format!("{count} managers tolerate {bears}; use an odd number"));
    even.into_iter().chain(crowded_rack(members.values().map(|node| node.rack.as_str()))).collect()
}
