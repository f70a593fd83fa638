//! How is each server, and who replicates from whom?

use std::{collections::BTreeSet, fmt::Display};

use conclave_core::{
    decide::{
        ClusterView, View,
        case::Case,
        rules::{
            server::{chain, hold, start},
            status::sight,
        },
    },
    model::{
        Applier, GtidSet, Hearing, Hold, PromotionRule, Receiver, ReplicaFacts, ServerDefinition,
        ServerFacts, ServerName,
    },
    state::{ClusterState, Standing},
};

use super::position;
use crate::api::{
    document::{DrainDocument, HoldDocument, ServerDocument},
    kind::{Role, SemiSync},
    sentence,
};

/// The servers in the order of the tree. What hangs nowhere hangs below the primary.
pub(super) fn tree(view: &View, cluster: &ClusterState, seen: &ClusterView) -> Vec<ServerDocument> {
    let found = Found { view, cluster, seen };
    let mut left: BTreeSet<&ServerName> =
        cluster.definition.servers.iter().map(|server| &server.name).collect();
    let mut out = Vec::new();
    let first = cluster.primary().into_iter();
    let others = cluster.definition.servers.iter().map(|server| &server.name);
    for root in first.chain(others.clone().filter(|name| found.parent(name).is_none())) {
        found.below(root, 0, &mut left, &mut out);
    }
    // What is left replicates in a circle.
    for root in others {
        found.below(root, 0, &mut left, &mut out);
    }
    out
}

struct Found<'a> {
    view: &'a View,
    cluster: &'a ClusterState,
    seen: &'a ClusterView,
}

impl<'a> Found<'a> {
    fn case(&self) -> Case<'a> {
        Case { view: self.view, cluster: self.cluster, seen: self.seen }
    }

    fn facts(&self, name: &ServerName) -> Option<&'a ServerFacts> {
        sight::current_facts(self.case(), name)
    }

    fn source(&self, name: &ServerName) -> Option<&'a ServerDefinition> {
        let replica = self.facts(name)?.replica.as_ref()?;
        self.cluster.definition.server_at(&replica.source_host, replica.source_port)
    }

    /// The server it is shown below.
    fn parent(&self, name: &ServerName) -> Option<&'a ServerName> {
        let primary = self.cluster.primary().filter(|primary| *primary != name)?;
        Some(self.source(name).map_or(primary, |source| &source.name))
    }

    fn below(
        &self,
        name: &'a ServerName,
        depth: usize,
        left: &mut BTreeSet<&'a ServerName>,
        out: &mut Vec<ServerDocument>,
    ) {
        let Some(definition) = self.cluster.definition.server(name) else { return };
        if !left.remove(name) {
            return;
        }
        out.push(self.document(definition, depth));
        for child in &self.cluster.definition.servers {
            if self.parent(&child.name) == Some(name) {
                self.below(&child.name, depth + 1, left, out);
            }
        }
    }

    fn document(&self, server: &ServerDefinition, depth: usize) -> ServerDocument {
        let name = &server.name;
        let facts = self.facts(name);
        let replica = facts.and_then(|facts| facts.replica.as_ref());
        let (missing, errant) = self.compared(name, facts);
        let state = self.state(name, facts, Errors::Quoted);
        let short = self.state(name, facts, Errors::LeftOut);
        ServerDocument {
            name: name.to_string(),
            address: format!("{}:{}", server.host, server.port),
            rack: server.rack.clone(),
            depth,
            source: replica.map(|replica| match self.source(name) {
                Some(source) => source.name.to_string(),
                None => format!("{}:{}", replica.source_host, replica.source_port),
            }),
            role: self.role(name, facts).code().into(),
            is_reached: facts.is_some(),
            look_age_us: self.seen.observations.get(name).map(|o| self.view.now.since(o.at).0),
            state_short: (short != state).then_some(short),
            state,
            uuid: facts
                .map(|facts| facts.uuid.clone())
                .or_else(|| self.cluster.members.get(name)?.uuid.clone()),
            server_version: facts.map(|facts| facts.version.clone()),
            release: facts.map(|facts| release(&facts.version)),
            zone: self.cluster.definition.policy.layout.zones.get(name).cloned(),
            promotion: Some(server.promotion).filter(|it| *it != PromotionRule::Allow),
            drain: self.cluster.members.get(name).and_then(|it| {
                let (reason, ends_wall_ms) = (it.drain_reason.clone(), it.drain_ends_ms);
                Some(DrainDocument { by: sentence::actor(it.drained_by()?), reason, ends_wall_ms })
            }),
            position: match (errant.as_ref().filter(|it| !it.is_empty()), &missing) {
                (Some(errant), _) => Some(format!("{} ERRANT", errant.counted())),
                (None, Some(missing)) => Some(position::against_primary(missing)),
                (None, None) => facts.map(|facts| self.position(facts)),
            },
            is_writable: facts.map(ServerFacts::is_writable),
            read_only: facts.map(|facts| facts.read_only),
            super_read_only: facts.map(|facts| facts.super_read_only),
            proved_wall_ms: self.cluster.members.get(name).and_then(|it| it.proved_ms),
            lag_s: chain::lag(self.case(), name),
            delay_s: replica.map(|replica| replica.delay_seconds).filter(|it| *it > 0),
            hold: hold::of(self.cluster, self.seen, name)
                .map(|it| HoldDocument { until: it.until.clone() }),
            is_acker: server.acker && self.cluster.primary() != Some(name),
            semi_sync: facts.map(|facts| semi_sync(facts).code().into()),
            waiting_sessions: facts.and_then(|f| f.semi_sync.as_ref()).map(|semi| semi.waiting),
            executed: facts.map(|facts| facts.executed.to_string()),
            executed_short: facts.map(|facts| sentence::short(&facts.executed)),
            missing: missing.as_ref().map(sentence::gtids),
            errant: errant.as_ref().map(sentence::gtids),
            extra: super::extra::of_server(self.cluster, name),
            missing_rows: self
                .cluster
                .members
                .get(name)
                .into_iter()
                .flat_map(|it| it.missing_rows())
                .map(|it| it.code().into())
                .collect(),
            last_pass: self
                .cluster
                .members
                .get(name)
                .and_then(|it| super::verify::last_pass(&it.compared)),
            hearing: self.seen.hearing.get(name).map(sentence::hearing),
        }
    }

    /// Whether its link is silent, or a relay above it passes nothing on.
    fn receives_nothing(&self, name: &ServerName) -> bool {
        let is_silent =
            |it: &ServerName| matches!(self.seen.hearing.get(it), Some(Hearing::Silent { .. }));
        let passes_on =
            |it: &ReplicaFacts| it.receiver == Receiver::On && it.applier == Applier::On;
        let above = std::iter::successors(self.source(name), |it| self.source(&it.name));
        let mut relays = above
            .take(self.cluster.members.len())
            .take_while(|it| !self.cluster.is_primary(&it.name));
        is_silent(name)
            || !self.cluster.is_primary(name)
                && relays.any(|it| {
                    is_silent(&it.name)
                        || self
                            .facts(&it.name)
                            .is_some_and(|it| !it.replica.as_ref().is_some_and(passes_on))
                })
    }

    /// The position of the primary, or of a server whose primary does not answer.
    fn position(&self, facts: &ServerFacts) -> String {
        let members = &self.cluster.members;
        let primary = self.cluster.primary();
        let uuid = primary.and_then(|it| members.get(it)?.uuid.as_deref());
        // The probe of a running primary may be older than those of its replicas.
        let all = match primary.and_then(|it| self.facts(it)) {
            Some(_) => GtidSet::empty(),
            None => GtidSet::union_of(
                members
                    .iter()
                    .filter(|(_, it)| !matches!(it.standing, Standing::Quarantined { .. }))
                    .filter_map(|(name, _)| Some(self.facts(name)?.received())),
            ),
        };
        position::among(&all, uuid.or(Some(&facts.uuid)), (&facts.received(), &facts.executed))
    }

    fn role(&self, name: &ServerName, facts: Option<&ServerFacts>) -> Role {
        if self.cluster.primary() == Some(name) {
            return Role::Primary;
        }
        let member = self.cluster.members.get(name);
        if member.is_some_and(|member| member.left_out.is_some()) {
            let acknowledges = self.cluster.primary_term().is_some_and(|it| {
                // The primary still counts the old connection for a moment.
                let semi_sync =
                    self.seen.answer_if_up(&it.primary).and_then(|it| it.semi_sync.as_ref());
                let is_counted = semi_sync.is_some_and(|of| of.clients as usize > it.ackers.len());
                it.ackers.contains(name) || is_counted && self.seen.unarmed.is_some()
            });
            return if acknowledges { Role::Draining } else { Role::Drained };
        }
        let standing = member.map(|member| &member.standing);
        match (standing, facts) {
            (Some(Standing::Former { .. }), _) => Role::Former,
            (Some(Standing::Quarantined { .. }), _) => Role::Quarantined,
            (Some(Standing::Member) | None, None) => Role::Unknown,
            (Some(Standing::Member) | None, Some(facts)) => match facts.replica {
                Some(_) => Role::Replica,
                // A step may have made it a replica since this probe.
                None if self.cluster.attempt.is_none()
                    && self.view.predates_change((self.cluster, self.seen), name) =>
                {
                    Role::Replica
                }
                None => Role::Alone,
            },
        }
    }

    fn state(&self, name: &ServerName, facts: Option<&ServerFacts>, errors: Errors) -> String {
        let Some(facts) = facts else {
            let case = Case { view: self.view, cluster: self.cluster, seen: self.seen };
            if start::failure(case, name).is_some() {
                return "does not start".into();
            }
            return match self.seen.observations.get(name) {
                None => "not looked at yet".into(),
                Some(look) => match &look.seen {
                    Err(why) if errors == Errors::Quoted => format!("unreachable: {why}"),
                    Err(_) => "unreachable".into(),
                    Ok(_) => format!("no answer for {}", self.view.now.since(look.at)),
                },
            };
        };
        let access = match (facts.offline, facts.read_only) {
            (true, _) => "offline",
            (false, true) => "read-only",
            (false, false) => "writable",
        };
        let is_primary = self.cluster.primary() == Some(name);
        let hold = hold::of(self.cluster, self.seen, name);
        match (&facts.replica, is_primary) {
            (None, _) => access.into(),
            (Some(_), false)
                if facts.read_only && facts.replica_is_running() && self.receives_nothing(name) =>
            {
                let held = hold.map(|it| format!(", {}", held(it))).unwrap_or_default();
                format!("receives nothing{held}")
            }
            (Some(replica), false) if facts.read_only => link(replica, hold, errors),
            (Some(replica), _) => format!("{access}, {}", link(replica, hold, errors)),
        }
    }

    /// What it has not received of the primary's transactions, and what the primary lacks. What
    /// the primary numbered itself is never errant: its own look may be the older one.
    fn compared(
        &self,
        name: &ServerName,
        facts: Option<&ServerFacts>,
    ) -> (Option<GtidSet>, Option<GtidSet>) {
        let members = &self.cluster.members;
        if let Some(Standing::Quarantined { errant, .. }) = members.get(name).map(|m| &m.standing) {
            return (None, Some(errant.clone()));
        }
        let primary = self.cluster.primary().filter(|primary| *primary != name);
        let pair = primary.and_then(|primary| self.facts(primary)).zip(facts);
        let Some((primary, facts)) = pair else { return (None, None) };
        let extra = facts.executed.minus(&primary.executed);
        let own = extra.of_origins(&[&primary.uuid]);
        (Some(primary.executed.minus(&facts.received())), Some(extra.minus(&own)))
    }
}

/// `@@version` without the suffixes of a build, which differ between hosts with the same release.
fn release(version: &str) -> String {
    let number = version.split(|it: char| !it.is_ascii_digit() && it != '.').next().unwrap_or("");
    format!("{number}{}", if version.contains("MariaDB") { "-MariaDB" } else { "" })
}

fn semi_sync(facts: &ServerFacts) -> SemiSync {
    match &facts.semi_sync {
        None => SemiSync::Absent,
        Some(semi) if semi.source_enabled => SemiSync::Source,
        Some(semi) if semi.replica_active => SemiSync::Replica,
        Some(_) => SemiSync::Off,
    }
}

/// Whether a state includes the errors that a server or a connection reported.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Errors {
    Quoted,
    LeftOut,
}

fn held(hold: &Hold) -> String {
    let until = hold.until.as_ref().map(|it| format!(" (UNTIL {it})"));
    format!("applier held{}", until.unwrap_or_default())
}

fn link(replica: &ReplicaFacts, hold: Option<&Hold>, errors: Errors) -> String {
    let with = |state: &str, code: &dyn Display, text: &str| match errors {
        Errors::Quoted => format!("{state} ({code}: {text})"),
        Errors::LeftOut => state.to_owned(),
    };
    let receiver = match (&replica.receiver, &replica.receiver_error) {
        (Receiver::On, _) => String::new(),
        (Receiver::Connecting, Some((code, text))) => with("receiver cannot connect", code, text),
        (Receiver::Connecting, None) => "receiver is connecting".into(),
        (Receiver::Off, Some((code, text))) => with("receiver stopped", code, text),
        (Receiver::Off, None) => "receiver stopped".into(),
    };
    let applier = match (&replica.applier, hold) {
        (Applier::Broken { code, text }, _) => with("applier broken", code, text),
        (Applier::On | Applier::Off, Some(hold)) => held(hold),
        (Applier::Off, None) => "applier stopped".into(),
        (Applier::On, None) if replica.delay_seconds > 0 => {
            format!("delayed by {} s", replica.delay_seconds)
        }
        (Applier::On, None) => String::new(),
    };
    match (receiver.is_empty(), applier.is_empty()) {
        (true, true) => "replicates".into(),
        (true, false) => applier,
        (false, true) => receiver,
        (false, false) => format!("{receiver}, {applier}"),
    }
}
