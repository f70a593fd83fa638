//! Answers `conclave proxy` and `conclave beacon`. Every manager takes their reports, and gives them the routing.

use std::time::Duration;

use conclave_core::{
    balancer::{CutOff, Knowledge},
    decide::{rules::status::forecast, view::place},
    model::{
        ClusterName, Millis, Proxies, ProxyAnswer, ProxyReport, Routing, ServerName, ServerTls,
    },
    ports::Clock,
};
use tokio::time::{Instant, timeout_at};

use super::{Service, document, error::ApiError};
use crate::{
    adapters::mysql::keys,
    api::{
        handle::ManagerHandle,
        pb::{Document, ProxyRequest},
    },
    clock::SystemClock,
};

/// A call with an unchanged routing is answered after this time.
const HEARTBEAT: Duration = Duration::from_millis(400);

/// The longest report, in bytes.
const REPORT: usize = 4096;

impl<D: ManagerHandle> Service<D> {
    /// An application's account cannot list its own user variables. The answer has no value.
    async fn user_variables(
        &self,
        name: &ClusterName,
        server: &ServerName,
    ) -> Result<Document, ApiError> {
        let known =
            self.handle.group().get(name).and_then(|it| place(it, server)).zip(self.handle.mysql());
        let (place, mysql) =
            known.ok_or_else(|| ApiError::not_found(format!("{name} has no server {server}")))?;
        let found = mysql.user_variables(&place, SystemClock.after(Duration::from_secs(1))).await;
        document(&found.map_err(|error| ApiError::unavailable(error.why))?, 0)
    }

    pub(super) async fn proxy(&self, ask: ProxyRequest) -> Result<Document, ApiError> {
        let (name, arrived, end) =
            (ClusterName(ask.cluster), SystemClock.now(), Instant::now() + HEARTBEAT);
        self.known(&name)?;
        if !ask.variables_on.is_empty() {
            return self.user_variables(&name, &ask.variables_on.as_str().into()).await;
        }
        let report = Some(&ask.report)
            .filter(|it| it.len() <= REPORT)
            .and_then(|it| serde_json::from_str::<ProxyReport>(it).ok());
        let report = report.filter(|it| !it.name.is_empty() && !it.name.contains(char::is_control));
        let report = report.ok_or_else(|| {
            ApiError::invalid_argument("this manager cannot read the proxy's report; check --name")
        })?;
        if let Some(mysql) = self.handle.mysql() {
            report.unknown_keys.iter().for_each(|server| mysql.check_key(&name, server));
        }
        let proxy = report.name.clone();
        let Some(mut port) = self.handle.proxy_port(&name, report) else {
            return Err(ApiError::failed_precondition(format!(
                "a cluster can have {} proxies at most",
                Proxies::MOST
            )));
        };
        self.want_confirmation();
        let known: Option<Routing> = serde_json::from_str(&ask.known).ok();
        loop {
            // The state is read after the confirmation, so it is at least that new.
            let confirmed_at = self.contact.borrow().confirmed_at;
            let group = port.state.borrow_and_update().clone();
            let cluster =
                group.get(&name).ok_or_else(|| ApiError::not_found("the cluster was removed"))?;
            let (cut_off, is_taken_over) = (port.cut_off, self.handle.is_taken_over(&name));
            let (routing, servers, ackers) = self.handle.with_probes(&name, |seen| {
                let now = SystemClock.now();
                let known = Knowledge { cluster, seen, confirmed_at, cut_off, is_taken_over, now };
                (known.routing(), known.servers(), known.ackers())
            });
            if known.as_ref() == Some(&routing) && Instant::now() < end {
                if let Ok(Err(_)) = timeout_at(end, port.state.changed()).await {
                    return Err(ApiError::unavailable("the manager is stopping"));
                }
                continue;
            }
            let (trial, foreign_locks) = self.handle.with_probes(&name, |seen| {
                let (replicas, now) = (servers.len().saturating_sub(1) as u64, SystemClock.now());
                let proxies = &seen.proxies;
                (proxies.trial_for(&proxy, replicas, now), proxies.locks_beside(&proxy, now))
            });
            let cut_off_ms = if let CutOff::StopAfter(limit) = cut_off {
                Some(Millis(limit.0 / 1000))
            } else {
                None
            };
            let confirmed_us = confirmed_at.map(|at| at.0.wrapping_sub(arrived.0).cast_signed());
            let (ssl_mode, ssl_ca) = self
                .handle
                .mysql()
                .map_or((ServerTls::Preferred, String::new()), |it| it.tls_terms(&name));
            let keeps_route = !port.is_cut_off_set
                && forecast::is_fenced_by_acks(&self.handle.snapshot_of(&name).view, &name);
            return document(
                &ProxyAnswer {
                    routing,
                    confirmed_us,
                    cut_off_ms,
                    keeps_route,
                    ackers,
                    ssl_mode,
                    ssl_ca,
                    tls_keys: keys::accepted(&name),
                    servers,
                    trial,
                    foreign_locks,
                },
                0,
            );
        }
    }
}
