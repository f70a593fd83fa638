//! The status as server-sent events.

use std::{convert::Infallible, time::Duration};

use axum::{
    extract::{Query, rejection::QueryRejection},
    response::sse::{Event, Sse},
};
use futures::{Stream, StreamExt, stream};
use serde::Deserialize;
use serde_json::json;

use super::{Shared, auth::Caller, error::HttpError, status::Recent};
use crate::api::{
    document::{ClusterDocument, StatusDocument},
    handle::ManagerHandle,
    service::ApiError,
};

/// The pause between two events, and the same while an attempt is open.
const CALM: Duration = Duration::from_secs(1);
const BUSY: Duration = Duration::from_millis(250);

#[derive(Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Selection {
    cluster: Option<String>,
    summary: bool,
}

/// The stream ends when the caller's token or certificate is no longer valid.
pub(super) async fn events<D: ManagerHandle>(
    site: Shared<D>,
    caller: Caller,
    selection: Result<Query<Selection>, QueryRejection>,
) -> Result<Sse<impl Stream<Item = Result<Event, Infallible>>>, HttpError> {
    let Query(selection) = selection.map_err(|error| HttpError::invalid(error.body_text()))?;
    let (first, pause) = event(&*site.status(&caller.asker).await?, &selection)?;
    let later = stream::unfold(pause, move |pause| {
        let (site, credential, selection) =
            (site.clone(), caller.credential.clone(), selection.clone());
        async move {
            tokio::time::sleep(pause).await;
            let recent = site.status(&site.identify(&credential).ok()?).await.ok()?;
            event(&recent, &selection).ok()
        }
    });
    Ok(Sse::new(stream::iter([first]).chain(later).map(Ok)))
}

fn event(recent: &Recent, selection: &Selection) -> Result<(Event, Duration), ApiError> {
    let all = &recent.document;
    let is_selected =
        |it: &&ClusterDocument| selection.cluster.as_ref().is_none_or(|name| *name == it.name);
    let clusters = || all.clusters.iter().filter(is_selected);
    let data = match (&selection.cluster, selection.summary) {
        (Some(name), _) if clusters().next().is_none() => return Err(ApiError::not_found(format!("there is no cluster {name}"))),
        (_, true) => json!({"health": all.health, "notice": all.notice, "group": all.group, "clusters": clusters().map(summary).collect::<Vec<_>>()}).to_string(),
        (Some(_), false) => {
            let (notice, group, clusters) = (all.notice.clone(), all.group.clone(), clusters().cloned().collect::<Vec<_>>());
            let health = clusters.iter().map(|it| it.health).fold(group.health, Ord::max);
            json!(StatusDocument { notice, group, clusters, health, exit_code: health.exit_code(), ..*all }).to_string()
        }
        (None, false) => String::from_utf8_lossy(&recent.json).into_owned(),
    };
    let pause = if clusters().any(|it| it.attempt.is_some()) { BUSY } else { CALM };
    Ok((Event::default().event("status").data(data), pause))
}

/// One line of the page's overview.
fn summary(cluster: &ClusterDocument) -> serde_json::Value {
    let problems = cluster.problems.iter().max_by_key(|it| it.is_critical).map(|it| &it.reason);
    let refusal = cluster.forecasts.iter().find_map(|it| it.refusals.first());
    json!({
        "name": cluster.name,
        "health": cluster.health,
        "mode": cluster.mode,
        "primary": cluster.primary,
        "problems": cluster.problems.iter().map(|it| json!({"code": it.reason.code})).collect::<Vec<_>>(),
        "risks": cluster.risks,
        "stage": cluster.attempt.as_ref().map(|it| &it.stage),
        "forecasts": cluster.forecasts.iter().map(|it| json!({"code": it.code, "to": it.to, "possible_loss": it.possible_loss, "awaits_probes": it.awaits_probes})).collect::<Vec<_>>(),
        "servers": cluster.servers.iter().map(|it| format!("{} {}", it.name, it.address)).collect::<Vec<_>>(),
        "states": cluster.servers.iter().map(|it| format!("{} {}", it.role, it.state_short.as_ref().unwrap_or(&it.state))).collect::<Vec<_>>(),
        "paused": cluster.paused,
        "headline": cluster.headline,
        "protection": cluster.protection,
        "reason": problems.or(refusal).map(|it| &it.sentence),
    })
}
