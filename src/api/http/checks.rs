//! The checks for load balancers. They need no credentials, and read only one cluster's state and one server's probe.

use std::time::{Duration, Instant};

use axum::{
    extract::{Query, rejection::QueryRejection},
    http::StatusCode,
};
use conclave_core::{
    balancer::{Failure, Knowledge},
    model::{ClusterName, ServerName},
    ports::Clock,
};
use serde::Deserialize;

use super::{Shared, error::HttpError, read::Names};
use crate::{
    api::{handle::ManagerHandle, service::ApiError},
    clock::SystemClock,
};

pub(super) const PRIMARY: &str = "/v1/clusters/{cluster}/servers/{server}/primary";
pub(super) const REPLICA: &str = "/v1/clusters/{cluster}/servers/{server}/replica";

/// The longest time for which a check waits for a majority, and the pause between two looks.
const PATIENCE: Duration = Duration::from_secs(1);
const PAUSE: Duration = Duration::from_millis(10);

/// Whether a request's path is that of a check.
pub(super) fn is_check(path: &str) -> bool {
    let parts: Vec<&str> = path.splitn(8, '/').collect();
    matches!(parts[..], ["", "v1", "clusters", _, "servers", _, "primary" | "replica"])
}

/// A misspelt parameter is an error, because it would otherwise switch the limit off.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Lag {
    max_lag: Option<u32>,
}

pub(super) async fn primary<D: ManagerHandle>(
    site: Shared<D>,
    names: Names,
) -> Result<&'static str, HttpError> {
    check(&site, names, |known, server| known.primary(server)).await
}

pub(super) async fn replica<D: ManagerHandle>(
    site: Shared<D>,
    names: Names,
    lag: Result<Query<Lag>, QueryRejection>,
) -> Result<&'static str, HttpError> {
    let Query(Lag { max_lag }) = lag.map_err(|_| {
        HttpError::invalid("the only parameter is max_lag, in whole seconds, as in ?max_lag=30")
    })?;
    check(&site, names, |known, server| known.replica(server, max_lag.map(u64::from))).await
}

async fn check<D: ManagerHandle>(
    site: &Shared<D>,
    names: Names,
    rule: impl Fn(&Knowledge<'_>, &ServerName) -> Result<(), Failure>,
) -> Result<&'static str, HttpError> {
    let (name, server) = (ClusterName(names.cluster), ServerName(names.server));
    let (handle, end) = (site.service.handle(), Instant::now() + PATIENCE);
    loop {
        // The state is read after the confirmation, so it is at least that new.
        let confirmed_at = site.service.confirmed_at().await;
        let group = handle.group();
        let Some(cluster) = group.get(&name).filter(|it| it.members.contains_key(&server)) else {
            return Err(match confirmed_at {
                Some(_) => ApiError::not_found("there is no such cluster or server").into(),
                None => failed(Failure::NoMajority),
            });
        };
        let (cut_off, is_taken_over) = (site.cut_off, handle.is_taken_over(&name));
        let (answer, is_premature) = handle.with_probes(&name, |seen| {
            let now = SystemClock.now();
            let known = Knowledge { cluster, seen, confirmed_at, cut_off, is_taken_over, now };
            let answer = rule(&known, &server);
            (answer, answer.is_err_and(|failure| known.is_premature(failure)))
        });
        if !is_premature || Instant::now() >= end {
            return answer.map(|()| "ok\n").map_err(failed);
        }
        tokio::time::sleep(PAUSE).await;
    }
}

fn failed(failure: Failure) -> HttpError {
    HttpError::new(StatusCode::SERVICE_UNAVAILABLE, failure.code(), failure.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_two_checks_get_the_higher_rate() {
        assert!(is_check(PRIMARY) && is_check(REPLICA));
        for other in [
            "/v1/clusters/primary",
            "/v1/clusters/a/reports/primary",
            "/v1/clusters/a/servers/b/drain",
            "/v1/clusters/a/servers/b/primary/x",
        ] {
            assert!(!is_check(other), "{other}");
        }
    }
}
