//! What do the servers of one cluster lack, and what is to be said to them?

use conclave_core::{
    decide::{
        View,
        rules::server::{
            check::{Need, Remedy},
            harden::{self, Hardening},
        },
        view::FRESH,
    },
    model::{ClusterName, ServerDefinition, ServerFacts, Setting, Syntax},
    state::{ClusterState, Planned},
};

use crate::api::{
    document::{FORMAT, HardenDocument, HardenServer, NeedDocument},
    sentence,
};

/// The document. `planned` are the steps that were just planned.
pub fn harden(
    view: &View,
    name: &ClusterName,
    list: &[Hardening],
    planned: &[Planned],
) -> HardenDocument {
    let cluster = view.group.get(name);
    let servers: Vec<HardenServer> = list.iter().map(|each| server(view, name, each)).collect();
    let needs = || servers.iter().flat_map(|server| &server.missing);
    HardenDocument {
        format: FORMAT,
        cluster: name.to_string(),
        mode: cluster.map_or("", |cluster| cluster.definition.mode.as_str()).into(),
        missing: needs().count(),
        applicable: needs().filter(|need| need.is_applicable).count(),
        planned: planned.iter().map(sentence::planned).collect(),
        my_cnf: common(cluster, usual_syntax(view, name)),
        unit: Remedy::UNIT.map(str::to_owned).into(),
        servers,
    }
}

fn server(view: &View, name: &ClusterName, each: &Hardening) -> HardenServer {
    let cluster = view.group.get(name);
    let last = each.step.as_ref();
    let is_over = last.is_some_and(|step| step.runs.len() >= harden::RUNS && step.has_failed());
    let seen = view.clusters.get(name);
    let facts = seen.and_then(|seen| seen.facts(&each.server, view.now, FRESH));
    let defined = cluster.and_then(|cluster| cluster.definition.server(&each.server));
    let syntax = seen.and_then(|seen| seen.last_answer(&each.server)).map(Syntax::of);
    let syntax = syntax.unwrap_or_else(|| usual_syntax(view, name));
    HardenServer {
        name: each.server.to_string(),
        is_primary: cluster.and_then(ClusterState::primary) == Some(&each.server),
        is_reached: each.is_reached,
        missing: each.needs.iter().map(|it| need(it, syntax)).collect(),
        step: last.map(sentence::step),
        is_under_way: last.is_some() && !is_over,
        my_cnf: [own(defined, facts), common(cluster, syntax)].concat(),
        unit: Remedy::UNIT.map(str::to_owned).into(),
    }
}

/// The syntax of the primary, or else of any server that has answered.
fn usual_syntax(view: &View, name: &ClusterName) -> Syntax {
    let facts = view.cluster(name).and_then(|(cluster, seen)| {
        cluster
            .primary()
            .into_iter()
            .chain(cluster.members.keys())
            .find_map(|it| seen.last_answer(it))
    });
    facts.map(Syntax::of).unwrap_or_default()
}

fn need(need: &Need, syntax: Syntax) -> NeedDocument {
    let mut lines = need.remedy.lines_in(syntax);
    // Their variables are found missing only after the installation.
    if need.remedy == Remedy::Set(Setting::Plugins) {
        lines.push(
            "-- then, so that a commit waits for its acknowledgement without a practical timeout:"
                .into(),
        );
        lines.extend(Remedy::Set(Setting::Timeout).lines_in(syntax));
    }
    NeedDocument {
        what: need.what.clone(),
        is_certain: need.is_certain,
        lines,
        is_applicable: !matches!(need.remedy, Remedy::Hand { .. }),
        is_on_host: matches!(
            need.remedy,
            Remedy::Options { .. } | Remedy::KillSignal { .. } | Remedy::UseGtid
        ),
    }
}

/// What each server has of its own. Where its binary log is stays as it is: under another name it would
/// begin anew.
fn own(defined: Option<&ServerDefinition>, facts: Option<&ServerFacts>) -> Vec<String> {
    let id = facts.map(|facts| format!("server_id = {}", facts.server_id));
    let log = match (defined.and_then(|server| server.log_bin.as_ref()), facts) {
        (Some(base), _) => format!("log_bin = {base}"),
        (None, Some(facts)) if !facts.log_bin => "log_bin = binlog".into(),
        (None, Some(_) | None) => {
            "# log_bin: keep the current value; a new name would start a new binary log".into()
        }
    };
    let id = id
        .unwrap_or_else(|| "# server_id: keep the current value; the server is unreachable".into());
    vec!["[mysqld]".into(), id, log]
}

/// What all have in common.
fn common(cluster: Option<&ClusterState>, syntax: Syntax) -> Vec<String> {
    let mut lines = syntax.option_file(cluster.map(|cluster| cluster.definition.acks));
    if cluster.is_some_and(|it| it.definition.policy.needs_sync_relay_log) {
        lines.extend(syntax.assignments(conclave_core::model::Setting::SyncRelayLog));
    }
    lines
}
