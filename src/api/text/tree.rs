//! The servers of a cluster as a table, each replica below its source.

use std::collections::BTreeSet;

use conclave_core::model::PromotionRule;

use super::{
    extra::verdict,
    layout::{Paint, columns, cut, wrap},
};
use crate::api::{
    build::position::first_part,
    document::{ClusterDocument, ServerDocument},
    kind::{Reason, Role, SemiSync},
};

const HEAD: [&str; 8] =
    ["SERVER", "ROLE", "STATE", "LAG", "SEMI-SYNC", "ADDRESS", "RACK", "TRANSACTIONS"];

/// A longer name of a rack or a zone is cut.
const RACK_WIDTH: usize = 24;

/// A longer state is cut.
const STATE_WIDTH: usize = 52;

/// The table. Details follow a server's row only if no problem of the cluster gives them.
pub(super) fn tree(cluster: &ClusterDocument, paint: Paint) -> String {
    let servers = &cluster.servers;
    let mut rows = vec![HEAD.map(str::to_owned).to_vec()];
    rows.extend(servers.iter().enumerate().map(|(at, server)| row(&branch(servers, at), server)));
    add_columns(servers, &mut rows);
    let mut lines = columns(2, &rows).into_iter();
    let mut out = paint.faint(&lines.next().unwrap_or_default()) + "\n";
    for (line, server) in lines.zip(servers) {
        out += &match server.is_reached {
            false => paint.bad(&line),
            true if server.is(Role::Quarantined) || server.is(Role::Alone) => paint.odd(&line),
            true => line,
        };
        out += "\n";
        let indent = 5 + server.depth * 3;
        for text in details(cluster, server) {
            out += &wrap(&" ".repeat(indent), indent + 2, &text);
        }
    }
    out
}

fn details(cluster: &ClusterDocument, server: &ServerDocument) -> Vec<String> {
    let is_told = |reason| {
        let mut reasons = cluster.problems.iter().map(|problem| &problem.reason);
        reasons.any(|it| it.is(reason) && it.server.as_ref() == Some(&server.name))
    };
    let mut out = Vec::new();
    let reason = if server.is_reached { Reason::ReplicaBroken } else { Reason::ServerUnreachable };
    if short_state(server) != server.state && !is_told(reason) {
        out.push(server.state.clone());
    }
    let drain = server.drain.iter().filter(|it| !it.reason.is_empty());
    out.extend(drain.map(|it| format!("drained by {}", it.words())));
    let errant = server.errant.as_ref().filter(|it| it.count > 0 && !is_told(Reason::Errant));
    out.extend(errant.map(|errant| format!("errant transactions: {}", errant.set)));
    out.extend(verdict(server.extra.as_ref()));
    out
}

fn short_state(server: &ServerDocument) -> String {
    cut(server.state_short.as_ref().unwrap_or(&server.state), STATE_WIDTH)
}

/// The tree's lines in front of a name.
fn branch(servers: &[ServerDocument], at: usize) -> String {
    let depth = servers[at].depth;
    if depth == 0 {
        return String::new();
    }
    let follows = |level: usize| {
        let after = servers[at + 1..].iter().find(|server| server.depth <= level);
        after.is_some_and(|server| server.depth == level)
    };
    let trunk: String = (1..depth).map(|l| if follows(l) { "│  " } else { "   " }).collect();
    trunk + if follows(depth) { "├─ " } else { "└─ " }
}

fn row(branch: &str, server: &ServerDocument) -> Vec<String> {
    let is_primary = server.is(Role::Primary);
    let acks = match (is_primary, server.is_acker, server.semi_sync_part()) {
        (true, _, Some(SemiSync::Source)) => "source".into(),
        (true, _, _) => String::new(),
        (false, true, Some(SemiSync::Replica)) => "acker".into(),
        (false, true, Some(_)) if server.is(Role::Replica) => "not acking".into(),
        (false, true, Some(_)) => String::new(),
        (false, true, None) => String::new(),
        (false, false, Some(SemiSync::Replica)) => "unwanted acker".into(),
        (false, false, _) => String::new(),
    };
    vec![
        format!("{branch}{}", server.name),
        server.role.clone(),
        short_state(server),
        server.lag_s.map_or_else(String::new, |lag| format!("{lag} s")),
        acks,
        server.address.clone(),
        cut(&server.rack, RACK_WIDTH),
        position(server),
    ]
}

/// A leader of an earlier version sends no position.
fn position(server: &ServerDocument) -> String {
    let older = || server.executed_short.as_deref().map(first_part);
    server.position.clone().or_else(older).unwrap_or_default()
}

/// Adds the columns that only some clusters need, in front of the address.
fn add_columns(servers: &[ServerDocument], rows: &mut [Vec<String>]) {
    let releases: BTreeSet<_> = servers.iter().filter_map(|it| it.release.as_ref()).collect();
    let mut add = |head: &str, cells: Vec<Option<&str>>| {
        if cells.iter().any(Option::is_some) {
            for (row, cell) in rows.iter_mut().zip([Some(head)].into_iter().chain(cells)) {
                row.insert(row.len() - 3, cut(cell.unwrap_or_default(), RACK_WIDTH));
            }
        }
    };
    let is_mixed = releases.len() > 1;
    let never =
        |it: &ServerDocument| (it.promotion == Some(PromotionRule::Never)).then_some("never");
    add("VERSION", servers.iter().map(|it| it.release.as_deref().filter(|_| is_mixed)).collect());
    add("PROMOTION", servers.iter().map(never).collect());
    add("ZONE", servers.iter().map(|it| it.zone.as_deref()).collect());
}
