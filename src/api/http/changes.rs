//! The lines of `conclave events` as server-sent events.

use std::{convert::Infallible, time::Duration};

use axum::{
    extract::{Query, rejection::QueryRejection},
    response::sse::{Event, KeepAlive, Sse},
};
use futures::{Stream, StreamExt, stream};
use serde::Deserialize;

use super::{Shared, auth::Caller, error::HttpError};
use crate::{
    api::{changes::Changes, document::ChangeDocument, handle::ManagerHandle, service::Call},
    clock::wall_ms,
};

pub(super) const PATH: &str = "/v1/changes";

/// The pause between two looks at the status.
const PAUSE: Duration = Duration::from_millis(250);

/// A client that gets no comment line for longer can take this manager for lost.
const HEARTBEAT: Duration = Duration::from_secs(2);

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Selection {
    cluster: Option<String>,
}

/// The stream ends when the caller's token or certificate is no longer valid.
pub(super) async fn changes<D: ManagerHandle>(
    site: Shared<D>,
    caller: Caller,
    selection: Result<Query<Selection>, QueryRejection>,
) -> Result<Sse<impl Stream<Item = Result<Event, Infallible>>>, HttpError> {
    let Query(Selection { cluster }) =
        selection.map_err(|error| HttpError::invalid(error.body_text()))?;
    let recent = site.status(&caller.asker).await?;
    if let Some(name) = &cluster {
        site.service.known(&name.as_str().into())?;
    }
    let mut changes = Changes::default();
    let first = changes.see(&recent.document, cluster.as_deref());
    let later = stream::unfold(changes, move |mut changes| {
        let (site, credential, cluster) =
            (site.clone(), caller.credential.clone(), cluster.clone());
        async move {
            tokio::time::sleep(PAUSE).await;
            let asker = site.identify(&credential).ok()?;
            site.service.authorize(&asker, &Call::Status(Default::default())).ok()?;
            let lines = match site.status(&asker).await {
                Ok(recent) => changes.see(&recent.document, cluster.as_deref()),
                Err(error) => changes.miss(wall_ms(), &error.message),
            };
            Some((stream::iter(lines), changes))
        }
    });
    let event = |line: ChangeDocument| {
        Ok(Event::default().event("change").data(serde_json::json!(line).to_string()))
    };
    let events = stream::iter(first).chain(later.flatten()).map(event);
    Ok(Sse::new(events).keep_alive(KeepAlive::new().interval(HEARTBEAT)))
}
