//! The servers of a cluster as a table, each replica below its source.

use conclave_core::model::GtidSet;

use super::{
    extra::verdict,
    layout::{Paint, columns, cut, wrap},
};
use crate::api::{
    document::{ClusterDocument, ServerDocument},
    kind::{Reason, Role, SemiSync},
};

const HEAD: [&str; 8] =
    ["SERVER", "ROLE", "STATE", "LAG", "SEMI-SYNC", "ADDRESS", "RACK", "TRANSACTIONS"];

/// A longer rack name is cut.
const RACK_WIDTH: usize = 24;

/// A longer state is cut.
const STATE_WIDTH: usize = 52;

/// The table. Details follow a server's row only if no problem of the cluster gives them.
pub(super) fn tree(cluster: &ClusterDocument, paint: Paint) -> String {
    let servers = &cluster.servers;
    let mut rows = vec![HEAD.map(str::to_owned).to_vec()];
    rows.extend(servers.iter().enumerate().map(|(at, server)| row(&branch(servers, at), server)));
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
        gtids(server),
    ]
}

fn gtids(server: &ServerDocument) -> String {
    let errant = server.errant.as_ref().filter(|errant| errant.count > 0);
    match (&server.missing, errant) {
        (_, Some(errant)) => format!("{} ERRANT", errant.counted()),
        (Some(missing), None) if missing.count == 0 => "all received".into(),
        (Some(missing), None) => format!("{} not received", missing.counted()),
        (None, None) => match &server.executed_short {
            Some(_) if place(server).is_some() => place(server).unwrap_or_default(),
            Some(executed) => first_part(&own_part_first(executed, server)),
            None => String::new(),
        },
    }
}

/// Where a server without GTIDs stands in its own log, or else in those of others.
fn place(server: &ServerDocument) -> Option<String> {
    let executed: GtidSet = server.executed.as_ref()?.parse().ok()?;
    match executed.place_in(server.uuid.as_ref()?) {
        Some(place) => Some(format!("at {}:{}", place.file, place.position)),
        None => server
            .executed_short
            .as_deref()
            .filter(|_| executed.is_of_places())
            .map(|it| format!("has {}", first_part(it))),
    }
}

/// The first of a set's parts, whole, and how many more there are: half a part misleads.
fn first_part(set: &str) -> String {
    let mut parts = set.split(' ');
    let first = parts.next().unwrap_or_default();
    // "no transaction" is no list of parts.
    match parts.filter(|part| part.contains([':', '-'])).count() {
        0 => set.to_owned(),
        more => format!("{first} +{more} more source(s)"),
    }
}

/// The part that grows with the server's writes comes first: its own UUID, or the highest number on MariaDB.
fn own_part_first(set: &str, server: &ServerDocument) -> String {
    let own = server.uuid.as_deref().and_then(|it| it.get(..8));
    let number = |part: &str| {
        part.rsplit('-')
            .next()
            .filter(|_| !part.contains(':'))
            .and_then(|it| it.parse::<u64>().ok())
    };
    let mut parts: Vec<&str> = set.split(' ').collect();
    parts.sort_by_key(|it| {
        std::cmp::Reverse((own.is_some_and(|own| it.starts_with(own)), number(it)))
    });
    parts.join(" ")
}
