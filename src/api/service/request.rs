//! Requests for a failover or a switchover, and their dry runs.

use conclave_core::{
    decide::{OperatorRequest, case::Case, rules::repair::tasks, view::place},
    model::{ClusterName, Millis, Refusal, ServerName, Switchover},
    state::Command,
};

use super::{Service, call::Asker, document, error::ApiError};
use crate::api::{
    advice, build,
    document::PlanDocument,
    handle::{ManagerHandle, rehearse},
    pb::{Document, FailoverRequest, SwitchoverRequest},
};
use std::sync::Arc;

fn no_primary(cluster: &ClusterName, why: String) -> ApiError {
    ApiError::failed_precondition(advice::refusal_in(cluster, &Refusal::NoPrimary { why }))
}

impl<D: ManagerHandle> Service<D> {
    pub(super) fn failover_plan(
        &self,
        asker: &Asker,
        ask: FailoverRequest,
    ) -> Result<Document, ApiError> {
        let (name, request) = self.submit(asker, &ask)?;
        // A dry run asks for no votes, so its result is as old as the view.
        let mut view = self.handle.snapshot_of(&name).view;
        let adoption = self.lost_primary(&name)?;
        let has_no_votes = adoption.is_some();
        if let Some(adoption) = adoption {
            Arc::make_mut(&mut view.group).apply(0, 0, adoption);
        }
        let mut run = rehearse(&view, &name, &request);
        run.refusals
            .retain(|refusal| !(has_no_votes && matches!(refusal, Refusal::NotDown { .. })));
        let exit_code = u8::from(!run.refusals.is_empty());
        document(&build::plan_now(&view, &name, &run), exit_code)
    }

    pub(super) async fn switchover_plan(
        &self,
        asker: &Asker,
        ask: SwitchoverRequest,
    ) -> Result<Document, ApiError> {
        let (name, request) = self.switch(asker, &ask)?;
        self.handle.audit_vip_hosts(&name).await;
        self.handle.survey(&name).await;
        let view = self.handle.snapshot_of(&name).view;
        let run = rehearse(&view, &name, &request);
        let best = run.ranking.iter().find(|it| it.against.is_empty()).map(|it| &it.server);
        // A witness or a binlog server must not get the applications' passwords.
        let candidate = request.wanted.as_ref().or(best);
        let cluster = view.group.get(&name).filter(|it| {
            it.attempt.is_none()
                && candidate.is_some_and(|name| it.definition.server(name).is_some())
        });
        if let Some(place) = cluster.zip(candidate).and_then(|(it, server)| place(it, server)) {
            self.handle.try_proxy_logins(&name, (&place.server).into()).await;
        }
        let plan = PlanDocument {
            proxies: build::proxy::documents(&self.handle.snapshot_of(&name).view, &name),
            ..build::plan_now(&view, &name, &run)
        };
        document(&plan, u8::from(!run.refusals.is_empty()))
    }

    pub(super) fn submit(
        &self,
        asker: &Asker,
        ask: &FailoverRequest,
    ) -> Result<(ClusterName, OperatorRequest), ApiError> {
        let (name, wanted) = match ask.old_primary_is_dead {
            true => self.named(&ask.cluster, &ask.to)?,
            false => self.wanted(&ask.cluster, &ask.to)?,
        };
        let request = OperatorRequest {
            actor: asker.actor(),
            wanted,
            asserted_dead: ask.old_primary_is_dead,
            interval_waived: ask.ignore_last_failover,
            leaves_read_only: ask.leave_read_only,
            accepts_loss: ask.accept_loss,
            switchover: None,
        };
        Ok((name, request))
    }

    pub(super) fn switch(
        &self,
        asker: &Asker,
        ask: &SwitchoverRequest,
    ) -> Result<(ClusterName, OperatorRequest), ApiError> {
        let (name, wanted) = self.wanted(&ask.cluster, &ask.to)?;
        let deadline_ms = match ask.deadline_ms {
            0 => Switchover::DEADLINE,
            some @ 500..=600_000 => Millis(some),
            other => {
                let text =
                    format!("the deadline must be between 500 ms and 600 s, found {other} ms");
                return Err(ApiError::invalid_argument(text));
            }
        };
        let plan = Switchover {
            deadline_ms,
            leaves_old: ask.leave_old,
            cuts: ask.cut,
            long_s: ask.long_s,
        };
        let request = OperatorRequest {
            actor: asker.actor(),
            wanted,
            asserted_dead: false,
            interval_waived: false,
            leaves_read_only: false,
            accepts_loss: false,
            switchover: Some(plan),
        };
        Ok((name, request))
    }

    /// The command that records the lost primary of a cluster that has none on record.
    pub(super) fn lost_primary(&self, name: &ClusterName) -> Result<Option<Command>, ApiError> {
        if self.handle.group().get(name).is_none_or(|cluster| cluster.primary().is_some()) {
            return Ok(None);
        }
        let snapshot = self.handle.snapshot_of(name);
        let case =
            Case::of(&snapshot.view, name).ok_or_else(|| format!("there is no cluster {name}"));
        let adoption = case.and_then(tasks::adoption_of_lost);
        adoption.map(Some).map_err(|why| no_primary(name, why))
    }

    /// [`Service::named`], for a cluster that has a primary.
    pub(super) fn wanted(
        &self,
        cluster: &str,
        to: &str,
    ) -> Result<(ClusterName, Option<ServerName>), ApiError> {
        let name = ClusterName::from(cluster);
        if self.handle.group().get(&name).is_some_and(|cluster| cluster.primary().is_none()) {
            let why = "the managers have not identified a primary yet".into();
            let view = self.handle.snapshot_of(&name).view;
            let text = advice::refusal_now(&view, &name, &Refusal::NoPrimary { why });
            return Err(ApiError::failed_precondition(text));
        }
        self.named(cluster, to)
    }

    /// Checks that the cluster has a server named `to`. An empty `to` requests no server.
    fn named(
        &self,
        cluster: &str,
        to: &str,
    ) -> Result<(ClusterName, Option<ServerName>), ApiError> {
        let name = ClusterName::from(cluster);
        self.known(&name)?;
        let wanted = (!to.is_empty()).then(|| ServerName::from(to));
        let group = self.handle.group();
        let definition = group.get(&name).map(|cluster| &cluster.definition);
        if let (Some(wanted), Some(definition)) = (&wanted, definition)
            && definition.server(wanted).is_none()
        {
            let names: Vec<&str> = definition.servers.iter().map(|s| s.name.as_str()).collect();
            let known = names.join(", ");
            let text = format!("cluster {name} has no server {wanted}; its servers: {known}");
            return Err(ApiError::not_found(text));
        }
        Ok((name, wanted))
    }
}
