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

impl SetUp {
    pub(super) fn of(
        definition: &ClusterDefinition,
        servers: &[&ServerFacts],
        has_proxy: bool,
    ) -> Self {
        let ClusterDefinition { mode, policy, writer, .. } = definition;
        let has_filters = |it: &&ServerFacts| it.replica.iter().any(|it| !it.filters.is_empty());
        let has_options = policy.heal
            && servers.len() == if policy.witnesses.is_empty() { 3 } else { 2 }
            && definition.servers.iter().all(|it| it.service.is_some())
            && (has_proxy || writer.is_some())
            && !servers.iter().any(has_filters);
        let is_mariadb = servers.iter().any(|it| it.family() == Family::MariaDb);
        match () {
            () if servers.iter().any(|it| it.numbers() < OLDEST) => Self::OlderReleases,
            () if *mode != Mode::Quorum => Self::OtherModes,
            () if has_options && !is_mariadb => Self::Standard,
            () if has_options && policy.witnesses.is_empty() => Self::Mariadb,
            () => Self::OtherOptions,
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

    pub(super) fn text(self) -> String {
        let sentence = format!(
            "To see how far this cluster is tested, read the row \"{}\" in docs/reference/proved.md.",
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
