//! The GET requests. Each returns the document of a command's `-o json`.

use axum::{
    Json,
    body::Bytes,
    extract::{FromRequestParts, Path},
    http::{StatusCode, header, request::Parts},
    response::{IntoResponse, Response},
};
use conclave_core::state::Role;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Shared, auth::Caller, error::HttpError};
use crate::{
    api::{
        document::{FORMAT, ReportDocument},
        handle::ManagerHandle,
        pb::{AuditRequest, ClusterListRequest, ClusterRequest, ReportRequest, StatusRequest},
        report,
        service::{ApiError, Call},
    },
    tls::Rights,
};

/// The names in a request's path. A name that the path does not have is empty.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Names {
    pub(super) cluster: String,
    pub(super) server: String,
    pub(super) report: String,
}

impl<S: Send + Sync> FromRequestParts<S> for Names {
    type Rejection = HttpError;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, HttpError> {
        let Path(names) = Path::<Self>::from_request_parts(parts, state)
            .await
            .map_err(|error| HttpError::invalid(error.body_text()))?;
        match names.cluster.is_empty() {
            true => Err(ApiError::not_found("the path names no cluster").into()),
            false => Ok(names),
        }
    }
}

/// The reports of a cluster's last 20 attempts.
#[derive(Serialize, JsonSchema)]
pub(super) struct ReportList {
    /// The version of the documents.
    format: u32,
    /// Newest first.
    reports: Vec<ReportDocument>,
}

/// The caller, as this manager knows them.
#[derive(Serialize, JsonSchema)]
pub(super) struct Identity {
    /// The name that the audit log records.
    name: String,
    /// `viewer`, `operator` or `admin`.
    role: &'static str,
    /// The id of the manager that answers.
    manager: u64,
}

pub(super) fn json(body: impl Into<Bytes>) -> Response {
    ([(header::CONTENT_TYPE, "application/json")], body.into()).into_response()
}

pub(super) async fn document<D: ManagerHandle>(
    site: &Shared<D>,
    caller: &Caller,
    call: Call,
) -> Result<Response, HttpError> {
    let _turn = site.turns.acquire().await;
    Ok(json(site.service.call(&caller.asker, call).await?.document()?.json))
}

pub(super) async fn status<D: ManagerHandle>(
    site: Shared<D>,
    caller: Caller,
) -> Result<Response, HttpError> {
    Ok(json(site.status(&caller.asker).await?.json.clone()))
}

pub(super) async fn clusters<D: ManagerHandle>(
    site: Shared<D>,
    caller: Caller,
) -> Result<Response, HttpError> {
    document(&site, &caller, Call::ClusterList(ClusterListRequest::default())).await
}

pub(super) async fn cluster<D: ManagerHandle>(
    site: Shared<D>,
    caller: Caller,
    Names { cluster, .. }: Names,
) -> Result<Response, HttpError> {
    document(&site, &caller, Call::Status(StatusRequest { caller: None, cluster })).await
}

pub(super) async fn definition<D: ManagerHandle>(
    site: Shared<D>,
    caller: Caller,
    Names { cluster, .. }: Names,
) -> Result<Response, HttpError> {
    document(&site, &caller, Call::ClusterShow(ClusterRequest { caller: None, cluster })).await
}

pub(super) async fn explain<D: ManagerHandle>(
    site: Shared<D>,
    caller: Caller,
    Names { cluster, .. }: Names,
) -> Result<Response, HttpError> {
    document(&site, &caller, Call::Explain(ClusterRequest { caller: None, cluster })).await
}

pub(super) async fn audit<D: ManagerHandle>(
    site: Shared<D>,
    caller: Caller,
) -> Result<Response, HttpError> {
    document(&site, &caller, Call::Audit(AuditRequest::default())).await
}

pub(super) async fn report<D: ManagerHandle>(
    site: Shared<D>,
    caller: Caller,
    Names { cluster, report, .. }: Names,
) -> Result<Response, HttpError> {
    let epoch = report.strip_prefix(&format!("{cluster}-")).unwrap_or(&report);
    let what = match epoch.parse::<u64>() {
        Ok(epoch) => format!("{cluster}-{epoch}"),
        Err(_) if report == "latest" => cluster,
        Err(_) => {
            return Err(ApiError::not_found(format!(
                "a report is named like {cluster}-7, or latest"
            ))
            .into());
        }
    };
    document(&site, &caller, Call::Report(ReportRequest { caller: None, what, all: false })).await
}

/// From this manager's copy of the replicated state.
pub(super) async fn reports<D: ManagerHandle>(
    site: Shared<D>,
    caller: Caller,
    names: Names,
) -> Result<Json<ReportList>, HttpError> {
    site.service.authorize(&caller.asker, &Call::Report(ReportRequest::default()))?;
    let group = site.service.handle().group();
    let cluster = group
        .cluster(&names.cluster.as_str().into())
        .map_err(|error| ApiError::not_found(error.to_string()))?;
    let attempts = cluster.attempt.iter().chain(cluster.history.iter().rev().map(|it| &**it));
    Ok(Json(ReportList {
        format: FORMAT,
        reports: attempts.map(|it| report::document(cluster, it)).collect(),
    }))
}

pub(super) async fn identity<D: ManagerHandle>(
    site: Shared<D>,
    caller: Caller,
) -> Result<Json<Identity>, HttpError> {
    site.service.authorize(&caller.asker, &Call::Status(StatusRequest::default()))?;
    let role = if let Rights::Role(role) = caller.asker.rights { role } else { Role::Admin };
    let manager = site.service.handle().me();
    Ok(Json(Identity { name: caller.asker.name, role: role.as_str(), manager }))
}

pub(super) async fn live() -> &'static str {
    "ok\n"
}

/// Ready: the manager is in a group, and knows a leader that a majority follows.
pub(super) async fn ready<D: ManagerHandle>(site: Shared<D>) -> Result<&'static str, HttpError> {
    match site.service.has_leader() {
        true => Ok("ok\n"),
        false => Err(HttpError::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "no_quorum",
            "this manager knows no leader with a majority",
        )),
    }
}
