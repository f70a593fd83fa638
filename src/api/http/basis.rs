//! The precondition of a POST. A dry run's `ETag` names the facts on which an operator decides. A request with that
//! tag in `If-Match` is refused if a failover or another operator has changed them.

use axum::{
    extract::Request,
    http::{HeaderValue, StatusCode, header},
    middleware::Next,
    response::Response,
};
use conclave_core::state::ClusterState;
use serde_json::json;

use super::{Shared, auth::Caller, error::HttpError, read::Names};
use crate::{api::handle::ManagerHandle, tls::sha256};

fn tag(cluster: &ClusterState) -> String {
    let drained = cluster.members.iter().filter(|(_, it)| it.left_out.is_some());
    let drains = Vec::from_iter(
        drained.map(|(name, it)| (name, &it.left_out, &it.drain_reason, it.drain_ends_ms)),
    );
    let facts = json!([
        cluster.version,
        cluster.epoch,
        cluster.primary(),
        cluster.pause,
        cluster.pause_ends_ms,
        drains
    ]);
    format!("\"{}\"", sha256(facts.to_string().as_bytes()))
}

/// A proxy that compresses an answer marks its tag as weak.
fn names_tag(wanted: &HeaderValue, tag: &str) -> bool {
    let mut tags = wanted.to_str().unwrap_or_default().split(',').map(str::trim);
    tags.any(|it| it == "*" || it.trim_start_matches("W/") == tag)
}

/// The tag is read before the request runs, so it is never newer than the facts in the answer.
pub(super) async fn check<D: ManagerHandle>(
    site: Shared<D>,
    _: Caller,
    names: Names,
    request: Request,
    next: Next,
) -> Result<Response, HttpError> {
    let wanted = request.headers().get(header::IF_MATCH).cloned();
    if wanted.is_some() {
        site.service.catch_up().await?;
    }
    let found = site.service.handle().group().get(&names.cluster.as_str().into()).map(tag);
    if wanted.zip(found.as_ref()).is_some_and(|(wanted, found)| !names_tag(&wanted, found)) {
        let message = format!(
            "{} has changed since the dry run; nothing was done; make a new dry run",
            names.cluster
        );
        return Err(HttpError::new(StatusCode::PRECONDITION_FAILED, "cluster_changed", message));
    }
    let mut response = next.run(request).await;
    let found = found.and_then(|it| HeaderValue::from_str(&it).ok());
    response.headers_mut().extend(found.map(|it| (header::ETAG, it)));
    Ok(response)
}
