//! The POST requests. Each has a dry run.

use axum::{
    Json,
    body::to_bytes,
    extract::{FromRequest, Request},
    http::{StatusCode, header},
    response::{IntoResponse, Response},
};
use futures::StreamExt;
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, de::DeserializeOwned};
use serde_json::Value;

use super::{
    Shared,
    auth::Caller,
    error::HttpError,
    limit,
    read::{self, Names},
};
use crate::api::{
    handle::ManagerHandle,
    pb::{
        ClusterRequest, DrainRequest, End, FailoverRequest, InterveneRequest, PauseRequest,
        RejoinRequest, SwitchoverRequest,
    },
    service::{Answer, ApiError, Call},
};

/// The most characters in the reason for a pause or a drain.
const REASON: usize = 300;

/// A JSON object as a request's body. A form on another site cannot send this content type.
pub(super) struct Body<T>(T);
use crate::api::{
    document::job::JobDocument,
    pb::{JobKind, JobRequest},
};

impl<T: DeserializeOwned, S: Send + Sync> FromRequest<S> for Body<T> {
    type Rejection = HttpError;

    async fn from_request(request: Request, _: &S) -> Result<Self, HttpError> {
        let kind = request
            .headers()
            .get(header::CONTENT_TYPE)
            .and_then(|it| it.to_str().ok()?.split(';').next());
        if !kind.is_some_and(|it| it.trim().eq_ignore_ascii_case("application/json")) {
            let message = "send a JSON object, with \"Content-Type: application/json\"; {} takes all defaults";
            return Err(HttpError::new(
                StatusCode::UNSUPPORTED_MEDIA_TYPE,
                "unsupported_media_type",
                message,
            ));
        }
        // A mistyped dry run must not become a real one.
        if request.uri().query().is_some() {
            return Err(HttpError::invalid(
                "a POST takes its arguments in the JSON body, not in the URL",
            ));
        }
        let bytes =
            tokio::time::timeout(limit::PATIENCE, to_bytes(request.into_body(), limit::BYTES))
                .await;
        let bytes = bytes.map_err(|_| {
            HttpError::new(
                StatusCode::REQUEST_TIMEOUT,
                "request_timeout",
                "the body did not arrive in time",
            )
        })?;
        let bytes = bytes.map_err(|_| {
            HttpError::new(
                StatusCode::PAYLOAD_TOO_LARGE,
                "body_too_large",
                format!("the body must be complete, and at most {} bytes", limit::BYTES),
            )
        })?;
        // serde would also fill a struct from an array.
        if !bytes.trim_ascii_start().starts_with(b"{") {
            return Err(HttpError::invalid(
                "the body must be a JSON object; {} takes all defaults",
            ));
        }
        serde_json::from_slice(&bytes)
            .map(Self)
            .map_err(|error| HttpError::invalid(format!("the body is not valid: {error}")))
    }
}

/// Reads a whole number. JSON Schema counts `5000.0` as one, and some clients send it so.
fn whole<'de, D: Deserializer<'de>, T: DeserializeOwned>(from: D) -> Result<T, D::Error> {
    let found = Value::deserialize(from)?;
    let is_whole = |it: &f64| found.is_f64() && it.fract() == 0.0 && (0.0..1e15).contains(it);
    let number = found.as_f64().filter(is_whole).map(|it| Value::from(it as u64));
    serde_json::from_value(number.unwrap_or(found)).map_err(serde::de::Error::custom)
}

/// The arguments of `conclave switchover`.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Switchover {
    /// Only check the request, and change nothing.
    dry_run: bool,
    /// The server to promote; null: the best candidate.
    to: Option<String>,
    /// The switchover is undone if it is not past the point of no return by then; null: 5000.
    #[schemars(range(min = 500, max = 600_000))]
    #[serde(deserialize_with = "whole")]
    deadline_ms: Option<std::num::NonZeroU64>,
    /// Leave the old primary read-only and out of replication.
    leave_old: bool,
    /// Kill long transactions and statements instead of refusing.
    cut: bool,
    /// A transaction or statement is long after this many seconds; null: 5.
    #[schemars(range(max = 4_294_967_295_u32))]
    #[serde(deserialize_with = "whole")]
    long_s: Option<u32>,
}

/// The arguments of `conclave failover`.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Failover {
    /// Only check the request, and change nothing.
    dry_run: bool,
    /// The server to promote; null: the best candidate.
    to: Option<String>,
    /// You have made sure that the old primary is dead.
    old_primary_is_dead: bool,
    /// Fail over even within the last-failover interval.
    ignore_last_failover: bool,
    /// Leave the new primary read-only, and pause the cluster.
    leave_read_only: bool,
    /// Fail over even if acknowledged writes may be lost. A dry run without it states that loss.
    accept_loss: bool,
}

/// The arguments of `conclave pause` and `conclave drain`.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Pause {
    /// Only check the request, and change nothing.
    dry_run: bool,
    /// Shown in the status.
    #[schemars(length(max = REASON))]
    reason: String,
}

impl Pause {
    fn reason(self) -> Result<String, HttpError> {
        match self.reason.chars().count() <= REASON {
            true => Ok(self.reason),
            false => {
                Err(HttpError::invalid(format!("the reason may have at most {REASON} characters")))
            }
        }
    }
}

/// A request without further arguments.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Plain {
    /// Only check the request, and change nothing.
    dry_run: bool,
}

/// The arguments of `conclave rejoin`.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Rejoin {
    /// Only check the request, and change nothing.
    dry_run: bool,
    /// Discard the server's errant transactions if none of them was ever acknowledged.
    discard_proved: bool,
    /// Discard them in any case.
    discard_all: bool,
    /// The GTID set to discard, as the dry run showed it.
    extra: String,
}

/// The answer to a request that changes the replicated state at once.
#[derive(Serialize, JsonSchema)]
pub(super) struct Changed {
    /// False after a dry run, and if everything already was as requested.
    changed: bool,
    /// The consequences that a dry run has found, such as the end of automatic failover.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

/// A failover or a switchover that has promoted a server.
#[derive(Serialize, JsonSchema)]
pub(super) struct Promoted {
    /// The id of the attempt, and of its report.
    attempt: String,
    /// The steps, for people.
    progress: Vec<String>,
}

pub(super) async fn switchover<D: ManagerHandle>(
    site: Shared<D>,
    caller: Caller,
    names: Names,
    Body(body): Body<Switchover>,
) -> Result<Response, HttpError> {
    let ask = SwitchoverRequest {
        caller: None,
        cluster: names.cluster,
        to: body.to.unwrap_or_default(),
        deadline_ms: body.deadline_ms.map_or(0, u64::from),
        leave_old: body.leave_old,
        cut: body.cut,
        long_s: body.long_s.map(u64::from),
    };
    match body.dry_run {
        true => read::document(&site, &caller, Call::SwitchoverPlan(ask)).await,
        false => promote(&site, &caller, Call::Switchover(ask)).await,
    }
}

pub(super) async fn failover<D: ManagerHandle>(
    site: Shared<D>,
    caller: Caller,
    names: Names,
    Body(body): Body<Failover>,
) -> Result<Response, HttpError> {
    let Failover {
        dry_run,
        to,
        old_primary_is_dead,
        ignore_last_failover,
        leave_read_only,
        accept_loss,
    } = body;
    let ask = FailoverRequest {
        caller: None,
        cluster: names.cluster,
        to: to.unwrap_or_default(),
        old_primary_is_dead,
        ignore_last_failover,
        leave_read_only,
        accept_loss,
    };
    match dry_run {
        true => read::document(&site, &caller, Call::FailoverPlan(ask)).await,
        false => promote(&site, &caller, Call::Failover(ask)).await,
    }
}

pub(super) async fn pause<D: ManagerHandle>(
    site: Shared<D>,
    caller: Caller,
    names: Names,
    Body(body): Body<Pause>,
) -> Result<Json<Changed>, HttpError> {
    let (dry_run, reason) = (body.dry_run, body.reason()?);
    let call = Call::Pause(PauseRequest { caller: None, cluster: names.cluster, reason });
    change(&site, &caller, call, dry_run).await
}

pub(super) async fn resume<D: ManagerHandle>(
    site: Shared<D>,
    caller: Caller,
    names: Names,
    Body(body): Body<Plain>,
) -> Result<Json<Changed>, HttpError> {
    change(
        &site,
        &caller,
        Call::Resume(ClusterRequest { caller: None, cluster: names.cluster }),
        body.dry_run,
    )
    .await
}

pub(super) async fn drain<D: ManagerHandle>(
    site: Shared<D>,
    caller: Caller,
    Names { cluster, server, .. }: Names,
    Body(body): Body<Pause>,
) -> Result<Json<Changed>, HttpError> {
    let (dry_run, reason) = (body.dry_run, body.reason()?);
    let ask = DrainRequest { cluster, server, reason, ..Default::default() };
    change(&site, &caller, Call::Drain(ask), dry_run).await
}

pub(super) async fn undrain<D: ManagerHandle>(
    site: Shared<D>,
    caller: Caller,
    Names { cluster, server, .. }: Names,
    Body(body): Body<Plain>,
) -> Result<Json<Changed>, HttpError> {
    change(
        &site,
        &caller,
        Call::Drain(DrainRequest { cluster, server, is_over: true, ..Default::default() }),
        body.dry_run,
    )
    .await
}

/// `WHAT` is the number of an [`crate::api::pb::Intervention`].
pub(super) async fn intervene<D: ManagerHandle, const WHAT: i32>(
    site: Shared<D>,
    caller: Caller,
    Names { cluster, server, .. }: Names,
    Body(body): Body<Plain>,
) -> Result<Json<Changed>, HttpError> {
    let ask = InterveneRequest { cluster, what: WHAT, server, ..Default::default() };
    change(&site, &caller, Call::Intervene(ask), body.dry_run).await
}

pub(super) async fn rejoin<D: ManagerHandle>(
    site: Shared<D>,
    caller: Caller,
    Names { cluster, server, .. }: Names,
    Body(body): Body<Rejoin>,
) -> Result<Response, HttpError> {
    let Rejoin { dry_run, discard_proved, discard_all, extra } = body;
    let call = Call::Rejoin(RejoinRequest {
        caller: None,
        cluster,
        server,
        discard_proved,
        discard_all,
        dry_run,
        extra,
    });
    let document = site.service.call(&caller.asker, call).await?.document()?;
    if document.exit_code != 0 && !dry_run {
        let found: crate::api::document::RejoinDocument =
            serde_json::from_slice(document.json.as_bytes())
                .map_err(|error| ApiError::internal(error.to_string()))?;
        return Err(ApiError::failed_precondition(found.refusals.join("\n")).into());
    }
    site.forget_status().await;
    Ok(read::json(document.json))
}

async fn change<D: ManagerHandle>(
    site: &Shared<D>,
    caller: &Caller,
    call: Call,
    dry_run: bool,
) -> Result<Json<Changed>, HttpError> {
    let (mut changed, mut warnings) = (false, Vec::new());
    if dry_run {
        site.service.catch_up().await?;
        site.service.dry_run(&caller.asker, &call)?;
        if let Call::Drain(DrainRequest { cluster, server, is_over: false, .. }) = call {
            let ask = JobRequest {
                cluster,
                kind: JobKind::Drain.into(),
                argument: server,
                dry_run,
                ..Default::default()
            };
            let plan =
                site.service.call(&caller.asker, Call::Job(ask)).await.and_then(|it| it.document());
            warnings = plan
                .ok()
                .and_then(|it| serde_json::from_str::<JobDocument>(&it.json).ok())
                .unwrap_or_default()
                .notes;
        }
    } else {
        let answer = site.service.call(&caller.asker, call).await?;
        changed = !matches!(answer, Answer::Done(done) if done.is_unchanged);
        site.forget_status().await;
    }
    Ok(Json(Changed { changed, warnings }))
}

/// Answers when the attempt has ended.
async fn promote<D: ManagerHandle>(
    site: &Shared<D>,
    caller: &Caller,
    call: Call,
) -> Result<Response, HttpError> {
    let Answer::Progress(mut updates) = site.service.call(&caller.asker, call).await? else {
        return Err(ApiError::mismatch().into());
    };
    let (mut progress, mut last) = (Vec::new(), Default::default());
    while let Some(update) = updates.next().await {
        let update = update?;
        last = (update.end(), update.failover);
        progress.push(update.sentence);
    }
    site.forget_status().await;
    match last {
        (End::Promoted, attempt) => Ok(Json(Promoted { attempt, progress }).into_response()),
        (End::Refused, _) => Err(ApiError::failed_precondition(progress.join("\n")).into()),
        (End::Aborted, _) => {
            Err(HttpError::new(StatusCode::CONFLICT, "undone", progress.pop().unwrap_or_default()))
        }
        (End::Unrouted, _) => Err(HttpError::new(
            StatusCode::CONFLICT,
            "unrouted",
            progress.pop().unwrap_or_default(),
        )),
        (End::Unspecified | End::Superseded, _) => Err(ApiError::unknown(
            "the outcome of the failover or switchover is unknown; check the cluster's status",
        )
        .into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn number_with_a_zero_fraction_is_whole_and_any_other_fraction_is_refused() {
        let long_s = |text: &str| {
            serde_json::from_str::<Switchover>(&format!("{{\"long_s\": {text}}}"))
                .map(|it| it.long_s)
                .ok()
        };
        assert_eq!(["7", "7.0", "null"].map(long_s), [Some(Some(7)), Some(Some(7)), Some(None)]);
        assert_eq!(["7.5", "-7.0", "1e12", "\"7\""].map(long_s), [None; 4]);
    }
}
