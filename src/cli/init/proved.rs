//! The row of the manual's table of proved set-ups that a new cluster belongs to.

use conclave_core::model::{ClusterDefinition, Family, Mode, ServerFacts};
use serde::Serialize;

use crate::api::text::layout::wrap;

/// The oldest release of the standard set-up.
const OLDEST: (u32, u32, u32) = (8, 0, 26);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum SetUp {
    Standard,
    Mariadb,
    OlderReleases,
    OtherModes,
    OtherOptions,
}

/// The differences between a cluster and the standard set-up. Each names the flag that removes it, if there is one.
pub(super) fn lacks(
    definition: &ClusterDefinition,
    servers: &[&ServerFacts],
    has_proxy: bool,
) -> Vec<&'static str> {
    let ClusterDefinition { mode, policy, writer, .. } = definition;
    let has_witnesses = !policy.witnesses.is_empty();
    let has_filters = |it: &&ServerFacts| it.replica.iter().any(|it| !it.filters.is_empty());
    let all = [
        (is_older(servers), "MySQL 8.0.26 or newer"),
        (*mode != Mode::Quorum, "--mode quorum"),
        (!policy.heal && definition.servers.iter().any(|it| it.ssh.is_some()), "--heal"),
        (!has_proxy && writer.is_none(), "--vip or --proxy"),
        (
            definition.servers.iter().any(|it| it.service.is_none()),
            "SSH, and a systemd unit for each mysqld",
        ),
        (
            servers.len() != if has_witnesses { 2 } else { 3 },
            "three servers, or two servers with --witnesses",
        ),
        (has_witnesses && is_mariadb(servers), "three MariaDB servers without witnesses"),
        (servers.iter().any(has_filters), "replicas without filters"),
    ];
    all.into_iter().filter_map(|(is_so, words)| is_so.then_some(words)).collect()
}

fn is_older(servers: &[&ServerFacts]) -> bool {
    servers.iter().any(|it| it.numbers() < OLDEST)
}

fn is_mariadb(servers: &[&ServerFacts]) -> bool {
    servers.iter().any(|it| it.family() == Family::MariaDb)
}

impl SetUp {
    pub(super) fn of(
        definition: &ClusterDefinition,
        servers: &[&ServerFacts],
        has_proxy: bool,
    ) -> Self {
        match () {
            () if is_older(servers) => Self::OlderReleases,
            () if definition.mode != Mode::Quorum => Self::OtherModes,
            () if !lacks(definition, servers, has_proxy).is_empty() => Self::OtherOptions,
            () if is_mariadb(servers) => Self::Mariadb,
            () => Self::Standard,
        }
    }

    fn row(self) -> &'static str {
        match self {
            Self::Standard => "the standard set-up",
            Self::Mariadb => "the standard set-up on MariaDB",
            Self::OlderReleases => "older releases",
            Self::OtherModes => "other modes",
            Self::OtherOptions => "other options",
        }
    }

    pub(super) fn text(self, lacks: &[&str]) -> String {
        let verdict = match lacks {
            [] => "This cluster has the standard set-up.".into(),
            _ => format!("For the standard set-up, this cluster lacks: {}.", lacks.join("; ")),
        };
        let sentence = format!(
            "{verdict} To see how far it is tested, read the row \"{}\" in docs/reference/proved.md.",
            self.row()
        );
        wrap("", 0, &sentence) + "\n"
    }
}

#[cfg(test)]
mod tests {
    use conclave_core::model::GtidSet;

    use super::{SetUp::*, *};
    use crate::api::scene;

    fn row(version: &str, change: fn(&mut ClusterDefinition)) -> SetUp {
        let facts =
            ServerFacts { version: version.into(), ..scene::primary("a", GtidSet::empty()) };
        let mut found = None;
        scene::Story::adopted_with(|it| found = Some(it.clone()));
        let mut definition = found.unwrap();
        (definition.mode, definition.policy.heal) = (Mode::Quorum, true);
        definition.servers.iter_mut().for_each(|it| it.service = Some("mysql".into()));
        let ssh =
            conclave_core::model::SshTarget { host: "db".into(), port: 22, user: "root".into() };
        definition.servers.iter_mut().for_each(|it| it.ssh = Some(ssh.clone()));
        change(&mut definition);
        SetUp::of(&definition, &[&facts; 3], true)
    }

    #[test]
    fn each_cluster_gets_a_row_that_the_manual_has() {
        let page = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/reference/proved.md");
        let page = std::fs::read_to_string(page).unwrap();
        for (found, expected) in [
            (row("8.0.26-log", |_| {}), Standard),
            (row("8.0.25", |_| {}), OlderReleases),
            (row("10.11.18-MariaDB", |_| {}), Mariadb),
            (row("10.11.18-MariaDB", |it| it.policy.heal = false), OtherOptions),
            (row("8.4.2", |it| it.mode = Mode::Fenced), OtherModes),
            (row("9.7.0", |it| it.policy.heal = false), OtherOptions),
        ] {
            assert_eq!(found, expected);
            assert!(page.contains(&format!("| **{}**", found.row())), "{found:?}");
        }
    }
}
