//! `/metrics`. Labels hold only codes and the names of clusters, servers, witnesses, publishers and managers.
//!
//! The metrics of a cluster are the leader's view, whichever manager is scraped. The metrics of probes, of Raft
//! and of HTTP are the scraped manager's own.

use std::{
    collections::BTreeMap,
    sync::{
        Mutex,
        atomic::{AtomicU64, Ordering},
    },
};

use axum::{http::header, response::IntoResponse};
use conclave_core::{
    model::{Attempt, ClusterName, Epoch, MissingRows},
    state::GroupState,
};
use prometheus_client::{
    encoding::text::encode,
    metrics::{
        counter::Counter,
        family::Family,
        gauge::Gauge,
        histogram::{Histogram, exponential_buckets},
    },
    registry::Registry,
};

use super::{Shared, Site, auth::Caller, error::HttpError, status::FAULTS};
use crate::{
    api::{
        document::{ClusterDocument, StatusDocument},
        handle::ManagerHandle,
        kind::{Role, WitnessState},
        sentence,
        service::ApiError,
    },
    clock::wall_ms,
    contain::Unpoisoned,
};

type Labels = Vec<(&'static str, String)>;

const CONTENT_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

fn labels(pairs: &[(&'static str, &str)]) -> Labels {
    pairs.iter().map(|(name, value)| (*name, (*value).to_owned())).collect()
}

/// The attempts that have ended since this manager started, counted from the replicated history.
///
/// Prometheus takes a lower value of a counter for a restart at zero. Earlier attempts would therefore count as new ones.
/// The time tells them apart, because a manager that starts may still have to replay or receive their log entries.
pub(super) struct Attempts {
    /// In milliseconds since 1970.
    started_ms: u64,
    counted: Mutex<BTreeMap<ClusterName, Epoch>>,
    total: Family<Labels, Counter>,
    stages: Family<Labels, Histogram>,
}

impl Default for Attempts {
    fn default() -> Self {
        let stages = Family::new_with_constructor(
            (|| Histogram::new(exponential_buckets(0.01, 2.0, 16))) as fn() -> Histogram,
        );
        let started_ms = wall_ms();
        Self { started_ms, counted: Mutex::default(), total: Family::default(), stages }
    }
}

impl Attempts {
    fn count_new(&self, group: &GroupState) {
        let mut counted = self.counted.lock().unpoisoned();
        for (name, cluster) in group.iter() {
            // A counter that starts at zero lets increase() see the first attempt.
            for kind in ["failover", "switchover"] {
                for outcome in ["promoted", "aborted"] {
                    drop(self.total.get_or_create(&labels(&[
                        ("cluster", name.as_str()),
                        ("kind", kind),
                        ("outcome", outcome),
                    ])));
                }
            }
            let last = counted.entry(name.clone()).or_default();
            for attempt in cluster.closed() {
                if attempt.epoch() > *last {
                    *last = attempt.epoch();
                    if attempt.ended_ms() >= self.started_ms {
                        self.count(attempt);
                    }
                }
            }
        }
    }

    fn count(&self, attempt: &Attempt) {
        let is_switchover = attempt.opening.cause.switchover().is_some();
        let kind = ("kind", if is_switchover { "switchover" } else { "failover" });
        let outcome = ("outcome", sentence::outcome(attempt).0);
        self.total
            .get_or_create(&labels(&[("cluster", attempt.cluster().as_str()), kind, outcome]))
            .inc();
        let observe = |stage, us: u64| {
            self.stages.get_or_create(&labels(&[kind, ("stage", stage)])).observe(us as f64 / 1e6)
        };
        if !is_switchover {
            observe("detect", attempt.opening.detected_us.0);
        }
        // The first mark is the opening, with which the freeze begins.
        let stages = attempt
            .marks
            .iter()
            .enumerate()
            .map(|(at, mark)| (if at == 0 { "freeze" } else { &mark.what }, mark.at_us));
        let stages: Vec<_> = stages.filter(|(stage, _)| STAGES.contains(stage)).collect();
        let ends =
            stages.iter().skip(1).map(|(_, at)| *at).chain(attempt.marks.last().map(|it| it.at_us));
        for ((stage, began), ended) in stages.iter().zip(ends) {
            if let Some((began, ended)) = began.zip(ended) {
                observe(stage, ended.0.saturating_sub(began.0));
            }
        }
    }
}

const STAGES: [&str; 5] = ["freeze", "recover", "promote", "repoint", "undo"];

/// The samples of one scrape.
struct Sheet {
    registry: Registry,
    gauges: BTreeMap<&'static str, Family<Labels, Gauge<f64, AtomicU64>>>,
}

impl Sheet {
    fn set(
        &mut self,
        name: &'static str,
        help: &str,
        pairs: &[(&'static str, &str)],
        value: impl Into<f64>,
    ) {
        let family = self.gauges.entry(name).or_insert_with(|| {
            let family = Family::default();
            self.registry.register(name, help, family.clone());
            family
        });
        family.get_or_create(&labels(pairs)).set(value.into());
    }

    fn forecasts(&mut self, cluster: &ClusterDocument) {
        if let Some(it) = &cluster.protection {
            let at = [("cluster", &*cluster.name), ("level", &it.level), ("reason", &it.reason)];
            self.set(
                "cluster_protection",
                "1 for the cluster's level of protection and its reason",
                &at,
                1,
            );
        }
        for fault in FAULTS {
            let forecast = cluster.forecasts.iter().find(|it| it.code == fault);
            let at = [("cluster", &*cluster.name), ("fault", fault)];
            let is_ready = forecast.is_some_and(|it| it.to.is_some());
            self.set(
                "failover_ready",
                "1 if the cluster would be failed over after this fault",
                &at,
                is_ready,
            );
            for refusal in forecast.iter().flat_map(|it| &it.refusals) {
                self.set(
                    "failover_refusal",
                    "1 for each reason against a failover",
                    &[at[0], at[1], ("code", &refusal.code)],
                    1,
                );
            }
        }
    }

    fn cluster(&mut self, cluster: &ClusterDocument) {
        let name = ("cluster", &*cluster.name);
        self.set(
            "cluster_health",
            "0 OK, 1 WARNING, 2 CRITICAL, 3 UNKNOWN",
            &[name],
            cluster.health.exit_code(),
        );
        let is_drained = |it: &crate::api::document::ServerDocument| {
            let is_set_aside = cluster.problems.iter().any(|problem| {
                problem.reason.is(crate::api::kind::Reason::SetAside)
                    && problem.reason.server.as_ref() == Some(&it.name)
            });
            (it.is(crate::api::kind::Role::Drained) || it.is(crate::api::kind::Role::Draining))
                && !is_set_aside
        };
        self.set(
            "cluster_drained_servers",
            "The number of servers that an operator or a routine has drained",
            &[name],
            cluster.servers.iter().filter(|it| is_drained(it)).count() as f64,
        );
        self.set(
            "cluster_paused",
            "1 while automatic failover is paused",
            &[name],
            cluster.paused.is_some(),
        );
        self.set(
            "attempt_open",
            "1 while a failover or switchover runs",
            &[name],
            cluster.attempt.is_some(),
        );
        if cluster.primary.is_some() {
            self.set(
                "semi_sync_required_acks",
                "Acknowledgements that a commit waits for",
                &[name],
                cluster.acks,
            );
        }
        for problem in &cluster.problems {
            let severity = ("severity", if problem.is_critical { "critical" } else { "warning" });
            self.set(
                "problem",
                "1 for each problem",
                &[name, ("code", &problem.reason.code), severity],
                1,
            );
        }
        for vote in &cluster.ballots {
            let at = [name, ("manager", &vote.manager.to_string()), ("answer", &vote.answer)];
            self.set("primary_vote", "1 for each manager's present vote on the primary", &at, 1);
        }
        for server in &cluster.servers {
            let at = [name, ("server", &server.name)];
            if server.look_age_us.is_some() {
                self.set("server_up", "1 if the server answers the leader", &at, server.is_reached);
            }
            self.set("server_primary", "1 for the primary", &at, server.is(Role::Primary));
            if let Some(ms) = server.proved_wall_ms {
                self.set(
                    "server_proved_timestamp_seconds",
                    "When a drill last verified the server as the primary",
                    &at,
                    (ms / 1000) as f64,
                );
            }
            let differs = server.missing_rows.iter().any(|it| it == MissingRows::OtherRows.code());
            self.set(
                "server_differs",
                "1 if conclave verify has found other rows on the server",
                &at,
                differs,
            );
            if let Some(pass) = &server.last_pass {
                self.set(
                    "server_verified_timestamp_seconds",
                    "When the server's last pass of conclave verify ended",
                    &[at[0], at[1], ("result", &pass.result)],
                    (pass.ended_wall_ms / 1000) as f64,
                );
            }
            if let Some(lag) = server.lag_s {
                self.set("replica_lag_seconds", "Seconds_Behind_Source", &at, lag as f64);
            }
            if let Some(state) = &server.semi_sync {
                self.set(
                    "server_semi_sync",
                    "1 for the server's semi-sync state",
                    &[at[0], at[1], ("state", state)],
                    1,
                );
            }
            if let Some(waiting) = server.waiting_sessions.filter(|_| server.is(Role::Primary)) {
                self.set(
                    "semi_sync_waiting_sessions",
                    "Sessions that wait for an acknowledgement",
                    &[name],
                    waiting,
                );
            }
        }
    }

    fn witnesses(&mut self, cluster: &ClusterDocument) {
        for witness in &cluster.witnesses {
            let at = [("cluster", &*cluster.name), ("witness", &*witness.name)];
            self.set(
                "witness_up",
                "1 if the witness answers the leader",
                &at,
                witness.version.is_some(),
            );
            self.set(
                "witness_acknowledging",
                "1 if the witness acknowledges commits and counts in a failover",
                &at,
                witness.is(WitnessState::Acknowledging),
            );
            self.set(
                "witness_state",
                "1 for the witness's state",
                &[at[0], at[1], ("state", &witness.state)],
                1,
            );
            let position = witness.position.as_deref().and_then(|it| it.rsplit_once(':'));
            let file = position.and_then(|(file, _)| file.rsplit_once('.')?.1.parse().ok());
            let offset = position.and_then(|(_, offset)| offset.parse().ok());
            for (name, help, value) in [
                (
                    "witness_binlog_file",
                    "The number of the primary's binlog file in which the copy ends",
                    file,
                ),
                ("witness_binlog_position", "The end of the copy in that file", offset),
                (
                    "witness_lag_transactions",
                    "The primary's transactions that the witness lacks",
                    witness.lag_transactions,
                ),
                (
                    "witness_disk_bytes",
                    "The size of the witness's files of the cluster",
                    witness.disk_bytes,
                ),
                ("witness_free_bytes", "The free space on the witness's disk", witness.free_bytes),
            ] {
                if let Some(value) = value {
                    self.set(name, help, &at, value as f64);
                }
            }
        }
    }

    fn publishers(&mut self, status: &StatusDocument) {
        let drifts = Family::<Labels, Counter>::default();
        for cluster in &status.clusters {
            for publisher in &cluster.publishers {
                let at = [("cluster", &*cluster.name), ("publisher", &*publisher.name)];
                let Some(is_working) = publisher.is_working else { continue };
                self.set(
                    "publisher_up",
                    "1 if the leader's last comparison or repair of the publisher succeeded",
                    &at,
                    is_working,
                );
                drifts.get_or_create(&labels(&at)).inc_by(publisher.drifts);
            }
        }
        self.registry.register(
            "publisher_drifts",
            "Changes by other clients that the present leader has repaired",
            drifts,
        );
    }

    fn manager(&mut self, handle: &impl ManagerHandle, has_leader: bool) {
        let (group, raft) = (handle.group(), handle.raft());
        let me = raft.id.to_string();
        for cluster in group.clusters.keys() {
            for (server, contact) in handle.with_probes(cluster, |seen| seen.contacts.clone()) {
                let at =
                    [("cluster", cluster.as_str()), ("server", server.as_str()), ("manager", &me)];
                self.set(
                    "probe_duration_seconds",
                    "Duration of this manager's last probe",
                    &at,
                    contact.took.0 as f64 / 1e6,
                );
            }
        }
        self.set(
            "raft_has_leader",
            "1 if this manager knows a leader with a majority",
            &[],
            has_leader,
        );
        self.set(
            "raft_is_leader",
            "1 on the leader",
            &[],
            raft.role == conclave_raft::Role::Leader,
        );
        self.set("raft_term", "The Raft term", &[], raft.term as f64);
        self.set("raft_voters", "Managers with a vote", &[], raft.voters.len() as f64);
        if let Some(index) = raft.committed {
            self.set("raft_committed_index", "The last committed log entry", &[], index as f64);
        }
        if let Some(index) = raft.applied {
            self.set("raft_applied_index", "The last applied log entry", &[], index as f64);
        }
        self.set("build_info", "1, with the version", &[("version", env!("CARGO_PKG_VERSION"))], 1);
        for (name, token) in &group.access.tokens {
            self.set(
                "token_expiry_timestamp_seconds",
                "When an API token expires",
                &[("token", name)],
                token.expires_s as f64,
            );
            self.set(
                "token_issue_timestamp_seconds",
                "When an API token was made",
                &[("token", name)],
                token.issued_s as f64,
            );
        }
    }

    fn guards<D: ManagerHandle>(&mut self, site: &Site<D>) {
        for ((cluster, server), expires_s) in site.service.guard_expiries() {
            self.set(
                "guard_certificate_expiry_timestamp_seconds",
                "When the certificate of a guard that calls this manager expires",
                &[("cluster", &cluster), ("server", &server)],
                expires_s as f64,
            );
        }
    }

    fn group(&mut self, status: &StatusDocument) {
        self.set(
            "group_health",
            "0 OK, 1 WARNING, 2 CRITICAL, 3 UNKNOWN",
            &[],
            status.group.health.exit_code(),
        );
        for (id, expires_s) in
            status.group.managers.iter().filter_map(|it| Some((it.id, it.certificate_expires_s?)))
        {
            self.set(
                "certificate_expiry_timestamp_seconds",
                "When a manager's certificate or its authority expires",
                &[("manager", &id.to_string())],
                expires_s as f64,
            );
        }
    }

    fn counters<D: ManagerHandle>(&mut self, site: &Site<D>) {
        let (attempts, denials) = (&site.attempts, site.service.denials());
        self.registry.register(
            "attempts",
            "Failovers and switchovers that have ended since this manager started",
            attempts.total.clone(),
        );
        self.registry.register(
            "attempt_stage_duration_seconds",
            "Duration of each stage",
            attempts.stages.clone(),
        );
        let denied = Family::<Labels, Counter>::default();
        for (reason, count) in [
            ("unauthenticated", &denials.unauthenticated),
            ("forbidden", &denials.forbidden),
            ("limit", &site.limits.exceeded),
        ] {
            denied
                .get_or_create(&labels(&[("reason", reason)]))
                .inc_by(count.load(Ordering::Relaxed));
        }
        self.registry.register("api_denied", "Calls that this manager has turned away", denied);
    }
}

pub(super) async fn metrics<D: ManagerHandle>(
    site: Shared<D>,
    caller: Caller,
) -> Result<impl IntoResponse, HttpError> {
    let recent = site.scraped_status(&caller.asker).await?;
    let (status, handle) = (&recent.document, site.service.handle());
    site.attempts.count_new(&handle.group());
    let mut sheet = Sheet { registry: Registry::with_prefix("conclave"), gauges: BTreeMap::new() };
    for cluster in &status.clusters {
        sheet.forecasts(cluster);
        sheet.cluster(cluster);
        sheet.witnesses(cluster);
    }
    sheet.publishers(status);
    sheet.group(status);
    sheet.manager(handle, site.service.has_leader());
    sheet.guards(&site);
    sheet.counters(&site);
    let mut text = String::new();
    encode(&mut text, &sheet.registry).map_err(|error| ApiError::internal(error.to_string()))?;
    Ok(([(header::CONTENT_TYPE, CONTENT_TYPE)], text))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::tests::witness::cluster_with_a_lost_witness;

    #[test]
    fn witness_that_does_not_answer_has_no_figures() {
        let mut sheet =
            Sheet { registry: Registry::with_prefix("conclave"), gauges: BTreeMap::new() };
        sheet.witnesses(&cluster_with_a_lost_witness());
        let mut text = String::new();
        encode(&mut text, &sheet.registry).unwrap();
        let samples = |witness: &str| -> Vec<String> {
            let labels = format!("cluster=\"app1\",witness=\"{witness}\"");
            let lines = text.lines().filter(|line| line.contains(&labels));
            lines.map(|line| line.replace(&labels, "").replace("conclave_witness_", "")).collect()
        };
        let wanted = [
            "up{} 1.0",
            "acknowledging{} 1.0",
            "state{,state=\"acknowledging\"} 1.0",
            "binlog_file{} 3.0",
            "binlog_position{} 4711.0",
            "lag_transactions{} 2.0",
            "disk_bytes{} 3145728.0",
            "free_bytes{} 21474836480.0",
        ];
        assert_eq!(samples("w2"), wanted);
        assert_eq!(
            samples("w3"),
            ["up{} 0.0", "acknowledging{} 0.0", "state{,state=\"unreachable\"} 1.0"]
        );
    }
}
