//! Turns a series of status documents into one line for each change. `conclave events` and `/v1/changes` print them.

use std::collections::BTreeMap;

use conclave_core::decide::rules::status::{alert::News, protection::Level};

use super::{
    document::{ChangeDocument, ClusterDocument, GroupDocument, ServerDocument, StatusDocument},
    kind::{ManagerRole, Reason, StepState},
};

/// A usual failover has begun within this many seconds.
const REFUSED_AFTER_S: u64 = 3;

/// One statement of a status document.
#[derive(Clone, Debug)]
struct Fact {
    /// The subject within its cluster and server.
    topic: String,
    /// Another value is a change. Another sentence is none, because it may hold an age or an amount.
    value: String,
    line: ChangeDocument,
    /// The code and the sentence for the moment at which the status no longer has this topic.
    end: Option<(&'static str, String)>,
    /// The first lines of a stream have this fact, with this code.
    opening: Option<&'static str>,
}

impl Fact {
    fn new(topic: impl Into<String>, code: &str, sentence: String) -> Self {
        let line =
            ChangeDocument { wall_ms: 0, cluster: None, server: None, code: code.into(), sentence };
        Self { topic: topic.into(), value: line.sentence.clone(), line, end: None, opening: None }
    }

    fn valued(self, value: impl Into<String>) -> Self {
        Self { value: value.into(), ..self }
    }

    fn on(mut self, server: Option<&String>) -> Self {
        self.line.server = server.cloned();
        self
    }

    fn ending(self, code: &'static str, sentence: String) -> Self {
        Self { end: Some((code, sentence)), ..self }
    }

    fn key(&self) -> (&Option<String>, &Option<String>, &str) {
        (&self.line.cluster, &self.line.server, &self.topic)
    }
}

/// The memory of one stream.
#[derive(Debug, Default)]
pub struct Changes {
    /// The facts of the leader's last answer.
    known: Option<Vec<Fact>>,
    is_blind: bool,
}

impl Changes {
    /// The changes since the leader's last answer. Its first answer gives the protection of each cluster.
    pub fn see(&mut self, status: &StatusDocument, only: Option<&str>) -> Vec<ChangeDocument> {
        let wall_ms = status.wall_ms;
        if !status.is_complete {
            return self.miss(wall_ms, &status.notice);
        }
        let clusters = status.clusters.iter().filter(|it| only.is_none_or(|name| name == it.name));
        let mut facts = of_group(&status.group);
        facts.extend(clusters.flat_map(of_cluster));
        let mut lines = Vec::new();
        if std::mem::take(&mut self.is_blind) {
            let sentence = "the leader answers again; any changes in between follow now".into();
            lines.push(Fact::new("", "status.known", sentence).line);
        }
        match &self.known {
            Some(known) => lines.extend(difference(known, &facts)),
            None => lines.extend(facts.iter().filter_map(|it| {
                Some(ChangeDocument { code: it.opening?.into(), ..it.line.clone() })
            })),
        }
        self.known = Some(facts);
        lines.into_iter().map(|it| ChangeDocument { wall_ms, ..it }).collect()
    }

    /// Says once that the leader's answer is missing.
    pub fn miss(&mut self, wall_ms: u64, why: &str) -> Vec<ChangeDocument> {
        if std::mem::replace(&mut self.is_blind, true) {
            return Vec::new();
        }
        let sentence = format!("changes are not known from now on: {why}");
        vec![ChangeDocument { wall_ms, ..Fact::new("", "status.unknown", sentence).line }]
    }
}

fn difference(old: &[Fact], new: &[Fact]) -> Vec<ChangeDocument> {
    let mut before: BTreeMap<_, _> = old.iter().map(|it| (it.key(), &it.value)).collect();
    let changed = new.iter().filter(|it| before.remove(&it.key()) != Some(&it.value));
    let changed: Vec<_> = changed.map(|it| it.line.clone()).collect();
    // The end of a cluster's management repairs none of its problems.
    let is_managed = |fact: &Fact| new.iter().any(|it| it.line.cluster == fact.line.cluster);
    let gone = old.iter().filter(|it| before.contains_key(&it.key()));
    let ended = gone.filter(|it| it.topic == "cluster" || is_managed(it)).filter_map(|it| {
        let (code, sentence) = it.end.clone()?;
        Some(ChangeDocument { code: code.into(), sentence, ..it.line.clone() })
    });
    ended.chain(changed).collect()
}

fn of_group(group: &GroupDocument) -> Vec<Fact> {
    let leader = group.leader.map(|id| {
        let fact = Fact::new("leader", "manager.leads", format!("manager {id} is the leader"));
        Fact { opening: Some("manager.leads"), ..fact }
    });
    let managers = group.managers.iter().map(|it| {
        let (code, state) = match it.is(ManagerRole::Silent) {
            true => ("manager.silent", "does not answer the leader"),
            false => ("manager.answers", "answers"),
        };
        let name = format!("manager {}", it.id);
        Fact::new(name.clone(), code, format!("{name} at {} {state}", it.address))
            .ending("manager.removed", format!("{name} has left the group"))
    });
    leader.into_iter().chain(managers).collect()
}

/// The facts in the order of cause and effect, because one look at the status may find several changes.
fn of_cluster(cluster: &ClusterDocument) -> Vec<Fact> {
    let name = &cluster.name;
    let version = format!("the configuration of {name} has version {}", cluster.version);
    let mut facts = vec![
        Fact::new("cluster", "cluster.configured", version)
            .ending("cluster.removed", format!("the managers no longer manage {name}")),
    ];
    facts.extend(cluster.paused.iter().map(|by| {
        Fact::new("pause", "cluster.paused", format!("{name} is paused by {by}"))
            .ending("cluster.resumed", format!("{name} is no longer paused"))
    }));
    facts.extend(cluster.routine.iter().map(|it| {
        let what = format!("{} by {}", it.kind, it.by);
        let (code, sentence) = match (it.is_over, &it.error) {
            (false, _) => ("routine.step", format!("{what}: {}", it.step.as_deref().unwrap_or(""))),
            (true, None) => ("routine.finished", format!("{what} has finished")),
            (true, Some(error)) => ("routine.failed", format!("{what} has failed: {error}")),
        };
        Fact::new(format!("routine {}", it.began_wall_ms), code, sentence)
    }));
    facts.extend(cluster.servers.iter().flat_map(of_server));
    facts.extend(cluster.witnesses.iter().map(|it| {
        Fact::new("witness", "witness.changed", format!("witness {} is {}", it.name, it.state))
            .on(Some(&it.name))
            .ending("witness.removed", format!("witness {} has left the cluster", it.name))
    }));
    facts.extend(of_problems(cluster));
    facts.extend(of_attempts(cluster));
    facts.extend(cluster.vips.iter().filter_map(|vip| {
        let (what, at) = (format!("{} VIP {}", vip.role, vip.address), vip.at.as_ref()?);
        let fact = Fact::new(what.clone(), "vip.answers", format!("the {what} answers on {at}"));
        Some(fact.on(Some(at)).ending("vip.gone", format!("the {what} is no longer seen on {at}")))
    }));
    facts.extend(cluster.repairs.iter().map(|step| {
        let error = step.runs.iter().rev().find_map(|it| it.error.as_ref());
        let is_done = matches!(step.step_state(), Some(StepState::Done | StepState::FoundDone));
        let (code, sentence) = match error.filter(|_| !is_done) {
            Some(error) => ("repair.failed", format!("{}: {error}", step.sentence)),
            None => ("repair.began", format!("repair: {}", step.sentence)),
        };
        Fact::new(format!("repair {}", step.goal), code, sentence)
            .on(Some(&step.target))
            .valued(code)
    }));
    facts.extend(cluster.protection.iter().map(|it| {
        let sentence = format!("{name} is {}: {}", it.words, it.why);
        let code = match Level::of(&it.level) {
            Level::Full => News::Regained.code(),
            Level::Missing => News::Lost.code(),
            Level::Unknown => News::Isolated.code(),
            _ => News::Improved.code(),
        };
        let fact = Fact::new("protection", code, sentence);
        let fact = fact.valued(format!("{} {}", it.level, it.reason));
        Fact { opening: Some("protection.present"), ..fact }
    }));
    facts.iter_mut().for_each(|it| it.line.cluster = Some(name.clone()));
    facts
}

fn of_server(server: &ServerDocument) -> Vec<Fact> {
    let ServerDocument { name, role, .. } = server;
    let state = match server.is_reached {
        true => {
            let source = server.source.iter().map(|it| format!(", source {it}"));
            let state = server.state_short.as_ref().unwrap_or(&server.state);
            let release = server.release.iter().map(|it| format!(", release {it}"));
            let more: String = source.chain(release).collect();
            Fact::new("server", "server.changed", format!("{name} ({role}): {state}{more}"))
        }
        false => Fact::new("server", "server.unreachable", format!("{name}: {}", server.state))
            .valued(""),
    };
    let drain = server.drain.iter().map(|it| {
        Fact::new("drain", "server.drained", format!("{name} is drained by {}", it.words()))
            .ending("server.undrained", format!("{name} is no longer drained"))
    });
    let state = state.ending("server.removed", format!("{name} has left the cluster"));
    drain.chain([state]).map(|it| it.on(Some(name))).collect()
}

/// A problem keeps its own code. Several problems with one code and server count as one.
fn of_problems(cluster: &ClusterDocument) -> Vec<Fact> {
    let mut facts: Vec<Fact> = Vec::new();
    for it in cluster.problems.iter().map(|it| &it.reason) {
        let fact = Fact::new(it.code.clone(), &it.code, it.sentence.clone())
            .on(it.server.as_ref())
            .valued("")
            .ending("problem.ended", format!("status no longer has {}: {}", it.code, it.sentence));
        if facts.iter().all(|other| other.key() != fact.key()) {
            facts.push(fact);
        }
    }
    facts
}

fn of_attempts(cluster: &ClusterDocument) -> Vec<Fact> {
    let kind = |is_failover| if is_failover { "failover" } else { "switchover" };
    let primary = cluster.primary.as_ref();
    let is_down = cluster.problems.iter().any(|it| it.reason.is(Reason::PrimaryDown));
    let reasons = cluster.forecasts.first().filter(|it| !it.awaits_probes).map(|it| &it.refusals);
    let is_late = cluster.primary_down_s >= Some(REFUSED_AFTER_S) && cluster.attempt.is_none();
    let refused = reasons.filter(|it| is_down && is_late && !it.is_empty()).map(|reasons| {
        let codes = Vec::from_iter(reasons.iter().map(|it| it.code.as_str())).join(" ");
        let why = Vec::from_iter(reasons.iter().map(|it| it.sentence.as_str())).join("; ");
        let sentence = format!("the primary is down, and no failover starts: {why}");
        Fact::new("refusal", News::Refused.code(), sentence).on(primary).valued(codes)
    });
    let last = cluster.last_attempt.as_ref().map(|it| {
        let kind = kind(it.is_failover);
        let sentence = format!("{kind} {} has ended: {}", it.id, it.outcome);
        Fact::new("last attempt", &format!("{kind}.ended"), sentence).valued(it.id.clone())
    });
    let open = cluster.attempt.as_ref().map(|it| {
        let kind = kind(!it.is_switchover());
        let sentence = format!("{kind} {} by {} is in stage {}", it.id, it.by, it.stage);
        Fact::new("attempt", &format!("{kind}.running"), sentence).on(it.candidate.as_ref())
    });
    let promoted = primary.map(|name| {
        Fact::new("primary", "primary.changed", format!("{name} is the primary on record"))
            .on(primary)
    });
    [refused, open, promoted, last].into_iter().flatten().collect()
}
