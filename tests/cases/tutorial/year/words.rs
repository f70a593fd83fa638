//! Judges each sample of status by what the hosts have said of themselves at that time.

use std::{collections::BTreeMap, ops::Range};

use serde_json::{Value, json};

use super::{
    bounds::FAILOVER,
    calendar::Kind,
    dba::is_protected,
    report::Week,
    watch::{Look, Record},
};

/// A word is false once the hosts have contradicted it for this long. That covers a probe that times out.
const AGE_US: u64 = 4_000_000;

/// A longer time between two looks at a host can hide a change.
const GAP_US: u64 = 2_500_000;

/// The words of one sample.
#[derive(Default)]
pub struct Said {
    pub is_protected: bool,
    is_ok: bool,
    primary: String,
    has_attempt: bool,
    /// The servers that the forecasts name as the next primary.
    successors: Vec<String>,
    /// Each server, whether it is called writable, and whether it has a lag.
    servers: Vec<(String, bool, bool)>,
    /// The code and the server of each problem.
    causes: Vec<(String, String)>,
    actions: Vec<Value>,
    /// What a reader needs to find the cause of a false word.
    evidence: String,
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().into()
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

impl Said {
    /// [`Self::of`] the one cluster in this status, with the evidence.
    pub fn sampled(status: &Value) -> Self {
        let cluster = &status["clusters"][0];
        let reason = |it: &Value| format!("{}: {} => {}", it["code"], it["sentence"], it["remedy"]);
        let mut lines = vec![format!(
            "manager {} answered, the leader is {}, notice {}; primary {}, {}",
            status["seen_by"],
            status["group"]["leader"],
            status["notice"],
            cluster["primary"],
            cluster["protection"]
        )];
        let top = &cluster["headline"];
        lines.push(format!("headline {} => {}", top["cause"], top["remedy"]));
        lines.extend(items(&cluster["problems"]).map(reason));
        for it in items(&cluster["forecasts"]) {
            let refusals = Vec::from_iter(items(&it["refusals"]).map(reason)).join("; ");
            lines.push(format!("forecast {} to {}: {refusals}", it["code"], it["to"]));
        }
        Self { evidence: lines.join("\n    "), ..Self::of(cluster) }
    }

    /// A first pass of `verify` is a chore of its own, so its standing note does not count.
    pub fn of(cluster: &Value) -> Self {
        let refusals = items(&cluster["forecasts"]).flat_map(|it| items(&it["refusals"]));
        let notes = items(&cluster["notes"]).filter(|it| it["code"] != "note.never_verified");
        let reasons = items(&cluster["problems"]).chain(notes).chain(refusals);
        let reasons = reasons.chain([&cluster["headline"]]);
        let server =
            |it: &Value| (text(&it["name"]), it["is_writable"] == true, it["lag_s"].is_number());
        Self {
            is_protected: is_protected(cluster),
            is_ok: cluster["health"] == "ok",
            primary: text(&cluster["primary"]),
            has_attempt: cluster["attempt"].is_object(),
            successors: Vec::from_iter(
                items(&cluster["forecasts"]).filter_map(|it| it["to"].as_str().map(Into::into)),
            ),
            servers: items(&cluster["servers"]).map(server).collect(),
            causes: Vec::from_iter(
                items(&cluster["problems"]).map(|it| (text(&it["code"]), text(&it["server"]))),
            ),
            actions: reasons.flat_map(|it| items(&it["actions"])).cloned().collect(),
            evidence: String::new(),
        }
    }
}

/// The hosts in the time before one sample.
struct World<'a> {
    record: &'a Record,
    span: Range<u64>,
}

impl World<'_> {
    /// Whether each look at the host shows that, from before the span until after it.
    fn always(&self, host: &str, is_so: impl Fn(&Look) -> bool) -> bool {
        let Some(looks) = self.record.hosts.get(host) else { return false };
        let first = looks.partition_point(|it| it.0.end <= self.span.start).checked_sub(1);
        let last = looks.partition_point(|it| it.0.start < self.span.end);
        first.and_then(|first| looks.get(first..=last)).is_some_and(|looks| {
            looks.iter().all(|it| is_so(&it.1))
                && looks.windows(2).all(|it| it[1].0.start - it[0].0.start <= GAP_US)
        })
    }

    fn count(&self, is_so: impl Fn(&Look) -> bool) -> usize {
        self.record.hosts.keys().filter(|it| self.always(it, &is_so)).count()
    }

    fn lacks_majority(&self) -> bool {
        self.count(|it| !(it.has_manager && it.is_linked)) * 2 > self.record.hosts.len()
    }

    fn is_network_whole(&self) -> bool {
        self.count(|it| it.is_linked && it.answers == it.has_mysqld) == self.record.hosts.len()
    }
}

fn serves(it: &Look) -> bool {
    it.answers && it.is_linked
}

fn replicates(it: &Look) -> bool {
    serves(it) && it.receives && it.applies
}

fn of_level(said: &Said, world: &World<'_>) -> Vec<String> {
    let mut found = Vec::new();
    for (server, is_called_writable, has_lag) in &said.servers {
        let is_unfit = match *server == said.primary {
            true => world.always(server, |it| !(serves(it) && it.is_writable)),
            false => world.always(server, |it| !replicates(it) || it.is_writable),
        };
        if (said.is_protected || said.is_ok) && (is_unfit || world.lacks_majority()) {
            found.push(format!("the level: protected or OK without {server} or a majority"));
        }
        if *is_called_writable && world.always(server, |it| !it.is_writable) {
            found.push(format!("the table: {server} is not writable"));
        }
        if *has_lag && world.always(server, |it| !it.applies) {
            found.push(format!("the table: {server} has no known lag"));
        }
    }
    found
}

fn of_forecasts(said: &Said, world: &World<'_>) -> Vec<String> {
    let earlier = world.span.start.saturating_sub(FAILOVER * 1_000_000);
    let longer = World { span: earlier..world.span.end, ..*world };
    let is_overdue = longer.always(&said.primary, |it| !it.has_mysqld);
    let is_false =
        |to: &&String| world.always(to, |it| !serves(it)) || world.lacks_majority() || is_overdue;
    let wrong = said.successors.iter().filter(|_| !said.has_attempt).filter(is_false);
    wrong.map(|to| format!("the forecast: no failover to {to} is possible")).collect()
}

fn of_causes(said: &Said, world: &World<'_>) -> Vec<String> {
    let is_false = |(code, server): &&(String, String)| match &code["problem.".len()..] {
        "primary_down" | "primary_unreachable" | "server_unreachable" | "start_failed" => {
            world.is_network_whole() && world.always(server, |it| serves(it) && it.has_account)
        }
        "replica_broken" => {
            world.always(&said.primary, serves)
                && world.always(server, |it| replicates(it) && it.source == said.primary)
        }
        "primary_read_only" | "primary_restarted" => world.always(server, |it| it.is_writable),
        "two_writable" => world.always(server, |it| !it.is_writable),
        _ => false,
    };
    let wrong = said.causes.iter().filter(is_false);
    wrong.map(|(code, server)| format!("the cause: {code} of {server}")).collect()
}

fn of_advice(said: &Said, world: &World<'_>, needs_no_person: bool) -> Vec<String> {
    let is_false = |action: &&Value| {
        let server = text(&action["server"]);
        let is_contradicted = match (&text(&action["kind"])[..], &text(&action["goal"])[..]) {
            ("start_mysqld", _) => world.always(&server, |it| it.answers),
            ("repair_network", _) => world.is_network_whole(),
            ("bring_host_back", _) => world.always(&server, serves),
            ("wait", "start" | "rejoin" | "copy" | "replicate") => {
                world.always(&server, |it| !it.is_on)
            }
            _ => false,
        };
        is_contradicted || needs_no_person && action["is_command"] == true
    };
    said.actions.iter().filter(is_false).map(|it| format!("the advice: {it}")).collect()
}

/// Each false word once for each week, with the time and the evidence of its first sample. A fault ends without a person.
pub fn false_words(record: &Record, weeks: &[Week]) -> Vec<String> {
    let mut found = BTreeMap::new();
    for (span, said) in &record.status {
        let world = World { record, span: span.start.saturating_sub(AGE_US)..span.end };
        let week = (1..).zip(weeks).find(|it| span.start < it.1.span.end);
        let Some((number, week)) = week else { break };
        let is_fault = week.entry.kind == Kind::Fault && week.span.start <= span.start;
        let all = [of_level, of_forecasts, of_causes].map(|judge| judge(said, &world));
        for word in all.into_iter().flatten().chain(of_advice(said, &world, is_fault)) {
            let at_ms = span.start.saturating_sub(week.span.start) / 1000;
            found
                .entry((number, word))
                .or_insert((&week.entry.name, at_ms, 0, &said.evidence))
                .2 += 1;
        }
    }
    let line = |((number, word), (name, at_ms, samples, evidence))| {
        format!("week {number}, {name}, {samples} samples from {at_ms} ms: {word}\n    {evidence}")
    };
    found.into_iter().map(line).collect()
}

/// Plants false words in the status of a protected cluster, and returns the kinds that the judge misses in this year.
/// A year must have lost a host or its network to refute the level and the forecast.
pub fn missed_plants(record: &Record, weeks: &[Week], protected: &Value) -> Vec<&'static str> {
    let servers = Vec::from_iter(items(&protected["servers"]).map(|it| &it["name"]));
    let each = |make: fn(&Value) -> Value| Value::from_iter(servers.iter().copied().map(make));
    let has = |is_it: fn(&Week) -> bool| weeks.iter().any(is_it);
    let has_lost_host = has(|it| it.entry.name.starts_with("power cut of a"));
    let start = each(|it| json!({ "kind": "start_mysqld", "server": it }));
    let command = json!([{ "kind": "end_interval", "is_command": true }]);
    let down = each(|it| json!({ "code": "problem.primary_down", "server": it }));
    let plants = [
        ("the level", has_lost_host, "health", json!("ok")),
        ("the forecast", has_lost_host, "forecasts", each(|it| json!({ "to": it }))),
        ("the cause", true, "problems", down),
        ("start_mysqld", true, "headline", json!({ "actions": start })),
        (
            "end_interval",
            has(|it| it.entry.kind == Kind::Fault),
            "headline",
            json!({ "actions": command }),
        ),
    ];
    let missed = plants.into_iter().filter(|(kind, is_refutable, field, value)| {
        let mut cluster = protected.clone();
        cluster[field] = value.clone();
        let found = false_words(&record.with_status(&cluster), weeks);
        *is_refutable && !found.iter().any(|it| it.contains(kind))
    });
    missed.map(|it| it.0).collect()
}
