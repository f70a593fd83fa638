//! Applies orchestrator's settings to the definition of a discovered cluster.

use std::{collections::BTreeMap, net::IpAddr};

use conclave_core::model::{
    ClusterDefinition, PromotionRule, PublisherDefinition, PublisherKind, ServerDefinition,
};
use regex::Regex;

use super::{
    Question, Settings,
    script::{self, LISTS, Names},
};
use crate::input::character::quoted;

/// The name of the imported publisher, in the cluster file and in the secrets file.
pub(crate) const PUBLISHER: &str = "consul";

/// The zone of the servers for which orchestrator finds none. It counts them as one data center.
const NO_ZONE: &str = "unknown";

/// One server, and the results of the queries on it.
pub(crate) struct Answers {
    pub host: String,
    pub port: u16,
    pub values: BTreeMap<Question, String>,
}

/// The results of the import besides the definition.
#[derive(Default)]
pub(crate) struct Translation {
    /// The text of each hook's script, by its name.
    pub scripts: BTreeMap<String, String>,
    pub notes: Vec<String>,
}

impl Answers {
    fn value(&self, question: Question) -> Option<&str> {
        self.values.get(&question).map(String::as_str).filter(|value| !value.is_empty())
    }

    /// The name by which orchestrator knows the server.
    fn known_host(&self) -> &str {
        self.value(Question::Host).unwrap_or(&self.host)
    }

    /// Orchestrator's key of the server. The primary's key is also its name of the cluster.
    fn key(&self) -> String {
        format!("{}:{}", self.known_host(), self.port)
    }
}

/// Orchestrator's alias of the cluster with this primary.
pub(crate) fn alias<'a>(settings: &'a Settings, primary: &'a Answers) -> Option<&'a str> {
    let mapped = settings.aliases.iter().find(|(pattern, _)| pattern.is_match(&primary.key()));
    let mapped = mapped.map(|(_, alias)| alias.as_str()).filter(|alias| !alias.is_empty());
    primary.value(Question::ClusterAlias).or(mapped)
}

/// `answers` has the order of the definition's servers, and the primary is the first.
pub(crate) fn translate(
    settings: &Settings,
    answers: &[Answers],
    definition: &mut ClusterDefinition,
) -> Translation {
    let (primary, mut notes) = (&answers[0], Vec::new());
    let alias = alias(settings, primary);
    let mut names = Names {
        alias: alias.unwrap_or_default().into(),
        domain: primary.value(Question::ClusterDomain).unwrap_or_default().into(),
        servers: BTreeMap::new(),
    };
    for (server, answers) in definition.servers.iter_mut().zip(answers) {
        server.script_host = Some(answers.known_host().to_owned()).filter(|it| *it != server.host);
        server.promotion = promotion(settings, server, answers, &mut notes);
        let alias = answers.value(Question::InstanceAlias);
        names.servers.extend(alias.map(|alias| (server.name.clone(), alias.to_owned())));
    }
    set_zones(settings, answers, definition, &mut notes);

    let policy = &mut definition.policy;
    policy.last_failover_minutes = settings.block_seconds.div_ceil(60);
    policy.automatic = is_recovered(settings, &primary.key(), alias);
    if !policy.automatic {
        notes.push(
            "RecoverMasterClusterFilters does not match this cluster, so automatic failover is off. To \
             switch it on, set automatic = true in the cluster file, and apply that file."
                .into(),
        );
    }
    if let Some((url, prefix)) = &settings.consul {
        let key = format!("{}/{}", prefix.trim_matches('/'), alias.unwrap_or(&definition.name.0));
        let publisher = PublisherDefinition {
            name: PUBLISHER.into(),
            addresses: vec![url.clone()],
            deadline_ms: PublisherDefinition::DEADLINE,
            kind: PublisherKind::Consul { key: key.trim_start_matches('/').into() },
            needs_tls: false,
        };
        if settings.consul_token.is_some() && publisher.plain_address().is_some() {
            notes.push(
                "The managers refuse to send ConsulAclToken over http://. Set ConsulScheme to https and \
                 import again, or set allow_plain_text = true in the cluster file's [[publisher]]."
                    .into(),
            );
        }
        policy.publishers.push(publisher.allowing_plain_text(false));
    }
    let mut scripts = BTreeMap::new();
    for (hook, text) in script::hooks(settings, &definition.name, &names) {
        scripts.insert(hook.name.clone(), text);
        definition.hooks.push(hook);
    }
    if !scripts.is_empty() {
        notes.extend(notes_on_hooks(settings, &names));
    }
    let unread = settings.never_promoted.iter().filter(|it| compile(it).is_none()).count();
    notes.extend((unread > 0).then(|| format!("Conclave cannot read {unread} pattern(s) of PromotionIgnoreHostnameFilters. Give those servers promotion = \"never\" yourself.")));
    Translation { scripts, notes }
}

/// Go's syntax also has `\Q...\E`, and takes a hyphen after a class such as `\w` literally.
fn compile(pattern: &str) -> Option<Regex> {
    let mut parts = pattern.split(r"\Q");
    let first = parts.next().unwrap_or_default().to_owned();
    let quoted = parts.map(|it| it.split_once(r"\E").unwrap_or((it, "")));
    let plain = quoted.fold(first, |all, (literal, rest)| all + &regex::escape(literal) + rest);
    let escaped = "wdsWDS"
        .chars()
        .fold(plain, |all, it| all.replace(&format!(r"\{it}-"), &format!(r"\{it}\-")));
    Regex::new(pattern).or_else(|_| Regex::new(&escaped)).ok()
}

fn matches(pattern: &str, text: &str) -> bool {
    compile(pattern).is_some_and(|pattern| pattern.is_match(text))
}

/// Source: `FiltersMatchInstanceKey` and `ParseCandidatePromotionRule` in orchestrator's `go/inst`.
fn promotion(
    settings: &Settings,
    server: &ServerDefinition,
    answers: &Answers,
    notes: &mut Vec<String>,
) -> PromotionRule {
    let is_filtered = |filter: &String| match filter.parse::<IpAddr>() {
        Ok(_) => filter == answers.known_host(),
        // Up to release 3.2.4, orchestrator matches the host's name without the port.
        Err(_) => matches(filter, &answers.key()) || matches(filter, answers.known_host()),
    };
    let name = &server.name;
    if settings.never_promoted.iter().any(is_filtered) {
        notes.push(format!("A host name filter matches {name}, so it is never promoted."));
        return PromotionRule::Never;
    }
    match answers.value(Question::Promotion) {
        Some("prefer") => PromotionRule::Prefer,
        Some("prefer_not") => PromotionRule::Avoid,
        Some("must_not") => PromotionRule::Never,
        Some("neutral") | None => PromotionRule::Allow,
        Some(other) => {
            let other = quoted(other);
            notes.push(format!(
                "{name} has the unknown promotion rule {other}, which counts as neutral."
            ));
            PromotionRule::Allow
        }
    }
}

fn set_zones(
    settings: &Settings,
    answers: &[Answers],
    definition: &mut ClusterDefinition,
    notes: &mut Vec<String>,
) {
    let zone = |answers: &Answers| {
        let of_name = || {
            let found = settings.zone_pattern.as_ref()?.captures(answers.known_host())?.get(1)?;
            Some(found.as_str()).filter(|zone| !zone.is_empty())
        };
        answers.value(Question::Zone).or_else(of_name).map(str::to_owned)
    };
    let zones: Vec<Option<String>> = answers.iter().map(zone).collect();
    if zones.iter().all(Option::is_none) {
        if settings.stays_in_zone {
            notes.push("No server has a data center or region, so stay_in_zone is off.".into());
        }
        return;
    }
    for (server, zone) in definition.servers.iter().zip(zones) {
        let zone = zone.unwrap_or_else(|| NO_ZONE.into());
        definition.policy.layout.zones.insert(server.name.clone(), zone);
    }
    definition.policy.stay_in_zone = settings.stays_in_zone;
}

/// Source: `filtersMatchCluster` in orchestrator's `go/inst/cluster.go`.
fn is_recovered(settings: &Settings, name: &str, alias: Option<&str>) -> bool {
    let alias = alias.unwrap_or(name);
    settings.recovered_clusters.iter().any(|filter| {
        ["*", name, alias].contains(&filter.as_str())
            || match (filter.strip_prefix("alias="), filter.strip_prefix("alias~=")) {
                (Some(exact), _) => exact == alias,
                (None, Some(pattern)) => matches(pattern, alias),
                (None, None) => !filter.is_empty() && matches(filter, name),
            }
    })
}

/// The notes name entries by their number, because an entry may hold a password.
fn notes_on_hooks(settings: &Settings, names: &Names) -> Vec<String> {
    let mut notes = vec![
        "Install the programs that the hook lists call on every manager. The packaged unit runs them as \
         the user conclave, without sudo and /home, and lets them write only to /var/lib/conclave and a \
         private /tmp. Try a switchover: a failure in PreFailoverProcesses blocks every failover."
            .to_owned(),
    ];
    let doubts: [(&[&str], &str); 2] = [
        (
            &["orchestrator-client", "orchestrator -c", ":3000/api/"],
            "seems to call orchestrator, whose commands and API Conclave does not serve",
        ),
        (
            &["{successorBinlogCoordinates}", "ORC_SUCCESSOR_BINLOG_COORDINATES"],
            "uses the successor's binlog coordinates, which only a cluster without GTIDs provides",
        ),
    ];
    for ((list, _), entries) in LISTS.iter().zip(&settings.lists) {
        for (entry, number) in entries.iter().zip(1..) {
            let found =
                doubts.iter().filter(|(signs, _)| signs.iter().any(|it| entry.contains(it)));
            notes.extend(found.map(|(_, doubt)| format!("Entry {number} of {list} {doubt}.")));
        }
    }
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "._:,/@-".contains(c);
    let values = [&names.alias, &names.domain].into_iter().chain(names.servers.values());
    notes.extend(values.filter(|value| !value.chars().all(is_plain)).map(|value| {
        format!(
            "A placeholder gives {} with _ in place of spaces and special characters. The ORC_ variable \
             has the exact value.",
            quoted(value)
        )
    }));
    notes
}

#[cfg(test)]
mod tests {
    #[test]
    fn patterns_in_the_syntax_of_go_match() {
        for pattern in [r"^db3[\w-.]*$", r"\Qdb3.a-b\E$", r"^\Qdb3."] {
            assert!(
                super::matches(pattern, "db3.a-b") && !super::matches(pattern, "db2.a-b"),
                "{pattern}"
            );
        }
    }
}
