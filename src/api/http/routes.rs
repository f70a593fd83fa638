//! Every route, in one table. The router and the OpenAPI document are both made from it.

use std::sync::Arc;

use axum::{
    Router,
    handler::Handler,
    http::StatusCode,
    middleware::from_fn_with_state,
    routing::{get, post},
};
use schemars::JsonSchema;
use serde_json::{Value, json};

use super::{
    Site, act, basis, changes, checks,
    error::HttpError,
    events, metrics,
    openapi::{Operation, Spec},
    page, read,
};
use crate::api::{
    document::{
        AuditDocument, ClusterListDocument, ClusterShowDocument, ExplainDocument, PlanDocument,
        RejoinDocument, ReportDocument, StatusDocument,
    },
    handle::ManagerHandle,
    pb::Intervention,
    service::ApiError,
};

struct Table<D> {
    router: Router<Arc<Site<D>>>,
    spec: Spec,
    site: Arc<Site<D>>,
}

impl<D: ManagerHandle> Table<D> {
    fn get<T: 'static>(
        &mut self,
        path: &'static str,
        summary: &'static str,
        answer: Value,
        handler: impl Handler<T, Arc<Site<D>>>,
    ) {
        self.router = std::mem::take(&mut self.router).route(path, get(handler));
        self.spec.add(Operation { path, summary, body: None, answer });
    }

    fn post<T: 'static>(
        &mut self,
        path: &'static str,
        summary: &'static str,
        (body, answer): (Value, Value),
        handler: impl Handler<T, Arc<Site<D>>>,
    ) {
        let basis = from_fn_with_state(self.site.clone(), basis::check::<D>);
        let route = post(handler).route_layer(basis);
        self.router = std::mem::take(&mut self.router).route(path, route);
        self.spec.add(Operation { path, summary, body: Some(body), answer });
    }

    fn json<T: JsonSchema>(&self) -> Value {
        json!({"application/json": {"schema": self.spec.schema::<T>()}})
    }
}

pub(super) fn router<D: ManagerHandle>(site: Arc<Site<D>>) -> Router {
    let mut api = Table { router: page::router(), spec: Spec::new(), site: site.clone() };
    let text = |kind: &str| json!({kind: {"schema": {"type": "string"}}});
    api.get("/livez", "Answers while the process runs", text("text/plain"), read::live);
    api.get(
        "/readyz",
        "Answers 200 while the manager knows a leader with a majority",
        text("text/plain"),
        read::ready,
    );
    api.get(
        checks::PRIMARY,
        "For load balancers: answers 200 while the server is the writable primary",
        text("text/plain"),
        checks::primary,
    );
    api.get(
        checks::REPLICA,
        "For load balancers: answers 200 while the server is a replica that can serve reads",
        text("text/plain"),
        checks::replica,
    );
    api.get(
        "/metrics",
        "Metrics for Prometheus",
        text("application/openmetrics-text"),
        metrics::metrics,
    );
    api.get(
        "/v1/events",
        "The status, every second, as server-sent events",
        json!({"text/event-stream": {}}),
        events::events,
    );
    api.get(
        changes::PATH,
        "conclave events, as server-sent events",
        json!({"text/event-stream": {}}),
        changes::changes,
    );
    api.get(
        "/v1/identity",
        "The caller's name and role",
        api.json::<read::Identity>(),
        read::identity,
    );
    api.get("/v1/status", "conclave status", api.json::<StatusDocument>(), read::status);
    api.get("/v1/audit", "conclave audit", api.json::<AuditDocument>(), read::audit);
    api.get(
        "/v1/clusters",
        "conclave cluster list",
        api.json::<ClusterListDocument>(),
        read::clusters,
    );
    api.get(
        "/v1/clusters/{cluster}",
        "conclave status CLUSTER",
        api.json::<StatusDocument>(),
        read::cluster,
    );
    api.get(
        "/v1/clusters/{cluster}/definition",
        "conclave cluster show",
        api.json::<ClusterShowDocument>(),
        read::definition,
    );
    api.get(
        "/v1/clusters/{cluster}/explain",
        "conclave explain",
        api.json::<ExplainDocument>(),
        read::explain,
    );
    api.get(
        "/v1/clusters/{cluster}/reports",
        "The reports of the last 20 attempts",
        api.json::<read::ReportList>(),
        read::reports,
    );
    api.get(
        "/v1/clusters/{cluster}/reports/{report}",
        "conclave report",
        api.json::<ReportDocument>(),
        read::report,
    );

    let either = [api.spec.schema::<act::Promoted>(), api.spec.schema::<PlanDocument>()];
    let promoted = json!({"application/json": {"schema": {"anyOf": either}}});
    let plain = (api.json::<act::Plain>(), api.json::<act::Changed>());
    api.post(
        "/v1/clusters/{cluster}/switchover",
        "conclave switchover; answers when it has ended",
        (api.json::<act::Switchover>(), promoted.clone()),
        act::switchover,
    );
    api.post(
        "/v1/clusters/{cluster}/failover",
        "conclave failover; answers when it has ended",
        (api.json::<act::Failover>(), promoted),
        act::failover,
    );
    api.post(
        "/v1/clusters/{cluster}/pause",
        "conclave pause",
        (api.json::<act::Pause>(), api.json::<act::Changed>()),
        act::pause,
    );
    api.post("/v1/clusters/{cluster}/resume", "conclave resume", plain.clone(), act::resume);
    api.post(
        "/v1/clusters/{cluster}/abandon",
        "conclave abandon",
        plain.clone(),
        act::intervene::<D, { Intervention::Abandon as i32 }>,
    );
    api.post(
        "/v1/clusters/{cluster}/end-interval",
        "conclave cluster end-interval",
        plain.clone(),
        act::intervene::<D, { Intervention::EndInterval as i32 }>,
    );
    api.post(
        "/v1/clusters/{cluster}/adopt",
        "conclave cluster adopt",
        plain.clone(),
        act::intervene::<D, { Intervention::AdoptPrimary as i32 }>,
    );
    api.post(
        "/v1/clusters/{cluster}/servers/{server}/accept",
        "conclave server accept",
        plain.clone(),
        act::intervene::<D, { Intervention::AcceptIdentity as i32 }>,
    );
    api.post(
        "/v1/clusters/{cluster}/servers/{server}/drain",
        "conclave drain",
        (api.json::<act::Pause>(), api.json::<act::Changed>()),
        act::drain,
    );
    api.post(
        "/v1/clusters/{cluster}/servers/{server}/undrain",
        "conclave undrain",
        plain,
        act::undrain,
    );
    api.post(
        "/v1/clusters/{cluster}/servers/{server}/rejoin",
        "conclave rejoin",
        (api.json::<act::Rejoin>(), api.json::<RejoinDocument>()),
        act::rejoin,
    );

    let spec = axum::body::Bytes::from(api.spec.finish().to_string());
    api.router
        .route("/v1/openapi.json", get(async move || read::json(spec)))
        .fallback(async || {
            HttpError::from(ApiError::not_found(
                "there is no such path; /v1/openapi.json lists the paths",
            ))
        })
        .method_not_allowed_fallback(async || {
            HttpError::new(
                StatusCode::METHOD_NOT_ALLOWED,
                "method_not_allowed",
                "the header Allow names the methods of this path",
            )
        })
        .with_state(site)
}
