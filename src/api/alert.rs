//! The words of an alert. They come from the status and the report.

use conclave_core::{decide::rules::status::alert::News, model::alert::Alert, state::ClusterState};

use super::{document::ClusterDocument, report};
use crate::clock::utc;

/// An alert about the cluster's present status. `serial` tells it apart from earlier alerts with the same code.
pub(crate) fn of_status(
    news: News,
    (cluster, status): (&ClusterState, &ClusterDocument),
    serial: u64,
    wall_ms: u64,
) -> Alert {
    let name = &status.name;
    let (words, why) = status.protection.as_ref().map_or(("", ""), |it| (&*it.words, &*it.why));
    let verdict = format!("{name} is {words}: {why}");
    let primary = status.primary.as_deref().unwrap_or("not known");
    let failover = match news {
        News::FailedOver(epoch) => {
            cluster.attempt_of(epoch).map(|it| report::document(cluster, it))
        }
        _ => None,
    };
    let (subject, mut lines) = match failover {
        Some(it) => {
            let new = it.new_primary.as_deref().unwrap_or_default();
            let subject = format!("{name} has failed over from {} to {new}", it.old_primary);
            let outcome = format!("Failover {}: {}", it.id, it.outcome_sentence);
            (subject.clone(), vec![subject, outcome, format!("Lost: {}", it.loss), verdict])
        }
        None if news == News::Refused => {
            let subject = format!("{name}: {primary} is down, and the failover is refused");
            let reasons = status.forecasts.first().into_iter().flat_map(|it| &it.refusals);
            let reasons = reasons.map(|it| format!("{}: {}", it.code, it.sentence));
            (subject.clone(), [subject, verdict].into_iter().chain(reasons).collect())
        }
        None => (format!("{name} is {words} (primary {primary})"), vec![verdict]),
    };
    lines.extend(status.headline.iter().map(|it| it.remedy.clone()));
    lines.extend(status.servers.iter().map(|it| {
        format!("{} ({}): {}", it.name, it.role, it.state_short.as_ref().unwrap_or(&it.state))
    }));
    finish(news, cluster, (subject, lines), serial, wall_ms)
}

/// An alert from a manager that reaches no majority. The others may have one without it.
pub(crate) fn of_isolation(cluster: &ClusterState, manager: u64, wall_ms: u64) -> Alert {
    let name = &cluster.definition.name;
    let subject = format!("{name} may be NOT protected: manager {manager} reaches no majority");
    let servers = cluster.definition.servers.iter().map(|it| match cluster.is_primary(&it.name) {
        true => format!("{} (the primary on its record)", it.name),
        false => it.name.to_string(),
    });
    let lines = vec![
        subject.clone(),
        format!(
            "No failover starts unless the other managers have a majority without manager {manager}."
        ),
        "Run `conclave status` on each manager's host.".to_owned(),
        format!("Servers: {}", Vec::from_iter(servers).join(", ")),
    ];
    finish(News::Isolated, cluster, (subject, lines), wall_ms, wall_ms)
}

fn finish(
    news: News,
    cluster: &ClusterState,
    (subject, mut lines): (String, Vec<String>),
    serial: u64,
    wall_ms: u64,
) -> Alert {
    let (cluster, code) = (cluster.definition.name.clone(), news.code());
    lines.push(format!("{}, {code}", utc(wall_ms)));
    // An environment variable cannot hold this character.
    let text = lines.join("\n").replace('\0', "\\u0000");
    // Standard Webhooks allows no full stop in an id.
    let id = format!("{cluster}-{code}-{serial}").replace('.', "-");
    Alert { id, cluster, code, wall_ms, subject, text }
}
