//! Puts the answer of [`conclave_core::decide::rules::status::headline`] into the status document.

use conclave_core::{decide::rules::status::headline as rule, model::ClusterName};

use crate::{
    api::document::{ActionDocument, Headline, Situation},
    clock::utc,
};

pub(super) fn document(cluster: &ClusterName, found: rule::Headline) -> Headline {
    let until = found.until_ms.map(|ms| format!(" until {}", utc(ms))).unwrap_or_default();
    let actions = ActionDocument::list(&found.remedy, cluster);
    Headline {
        situation: match found.situation {
            rule::Situation::Outage => Situation::Outage,
            rule::Situation::Maintenance => Situation::Maintenance,
            rule::Situation::Healing => Situation::Healing,
            rule::Situation::Rejoin => Situation::Rejoin,
            rule::Situation::Setup => Situation::Setup,
            rule::Situation::Interval => Situation::Interval,
        },
        cause: found.cause + &until,
        remedy: found.remedy.text(cluster),
        command: actions.last().and_then(|it| it.command.clone()).filter(|_| found.has_command),
        actions,
    }
}
