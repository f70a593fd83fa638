//! The calls with which an operator ends a dead end.

use std::time::Duration;

use conclave_core::{
    decide::rules::{detection::successor, failover::abandon, server::identity},
    model::{ClusterName, ServerKey, ServerName},
    state::Command,
};
use tokio::time::{Instant, sleep};

use super::{ApiError, Asker, Service, route};
use crate::api::{
    handle::ManagerHandle,
    pb::{Done, InterveneRequest, Intervention},
};

/// How long an abandoned attempt may spend on its undo. Repair tasks finish the rest.
const UNDO: Duration = Duration::from_secs(5);

impl<D: ManagerHandle> Service<D> {
    pub(super) async fn intervene(
        &self,
        asker: &Asker,
        ask: InterveneRequest,
    ) -> Result<Done, ApiError> {
        let command = self.intervention(asker, &ask)?;
        let done = self.change(command).await?;
        if ask.what() == Intervention::Abandon {
            self.abandon(asker, &ask.cluster.as_str().into()).await?;
            return Ok(Done::default());
        }
        Ok(done)
    }

    /// The first command of an intervention. An abandoned attempt must not start again, so that command is a pause.
    pub(super) fn intervention(
        &self,
        asker: &Asker,
        ask: &InterveneRequest,
    ) -> Result<Command, ApiError> {
        let cluster = ClusterName::from(ask.cluster.as_str());
        self.known(&cluster)?;
        match ask.what() {
            Intervention::Unspecified => {
                Err(ApiError::invalid_argument("the request names no intervention"))
            }
            Intervention::EndInterval => Ok(Command::EndInterval { cluster }),
            Intervention::AdoptPrimary => {
                let command =
                    successor::requested(&self.handle.snapshot_of(&cluster).view, &cluster);
                command.map_err(|why| {
                    ApiError::failed_precondition(format!("nothing was done: {why}"))
                })
            }
            Intervention::Expire => {
                let server = self.wanted(&ask.cluster, &ask.server)?.1;
                let at_wall_ms =
                    crate::clock::wall_ms().saturating_add(ask.seconds.saturating_mul(1000));
                Ok(Command::Expire { cluster, server, at_wall_ms })
            }
            Intervention::Abandon => {
                let open = self
                    .handle
                    .group()
                    .get(&cluster)
                    .and_then(|it| Some(it.attempt.as_ref()?.id.clone()));
                let open = open.ok_or_else(|| {
                    ApiError::failed_precondition(format!(
                        "nothing was done: no failover or switchover of {cluster} is running; `conclave pause \
                         {cluster}` keeps a new one from starting"
                    ))
                })?;
                Ok(Command::Pause {
                    cluster,
                    actor: asker.actor(),
                    reason: format!("{open} was abandoned"),
                })
            }
            Intervention::AcceptKey => {
                self.wanted(&ask.cluster, &ask.server)?;
                let (server, group) = (ServerName::from(ask.server.as_str()), self.handle.group());
                let key = (ask.tls_key != "none").then(|| ask.tls_key.parse::<ServerKey>());
                let key = key.transpose().map_err(ApiError::invalid_argument)?;
                let before =
                    group.get(&cluster).and_then(|it| it.members.get(&server)?.tls_key.clone());
                let command = Command::RecordKey { cluster, server, before, key };
                match command.since() <= group.format {
                    true => Ok(command),
                    false => Err(ApiError::failed_precondition(
                        "nothing was done: the group's format records no TLS keys yet; upgrade all managers, or restart each manager that refuses the key",
                    )),
                }
            }
            Intervention::AcceptIdentity => {
                self.wanted(&ask.cluster, &ask.server)?;
                let server = ServerName::from(ask.server.as_str());
                let uuid = self
                    .handle
                    .with_probes(&cluster, |seen| Some(seen.answer_if_up(&server)?.uuid.clone()));
                let uuid = uuid.ok_or_else(|| {
                    let refusal = crate::adapters::mysql::keys::refusals(&cluster).remove(&server);
                    ApiError::failed_precondition(match refusal {
                        Some(why) => format!("nothing was done: {server}: {why}"),
                        None => format!(
                            "nothing was done: {server} does not answer; start its mysqld first"
                        ),
                    })
                })?;
                let group = self.handle.group();
                let state = group.get(&cluster);
                if let Some(why) = state.and_then(|it| identity::refusal(it, &server, &uuid)) {
                    return Err(ApiError::failed_precondition(format!("nothing was done: {why}")));
                }
                Ok(Command::AcceptIdentity { cluster, server, uuid })
            }
        }
    }

    /// The attempt goes on meanwhile, so a rejected command is made again for its new stage.
    async fn abandon(&self, asker: &Asker, cluster: &ClusterName) -> Result<(), ApiError> {
        let began = Instant::now();
        loop {
            let why = format!("abandoned by {}", asker.name);
            let view = self.handle.snapshot_of(cluster).view;
            let Some(command) = abandon::command(&view, cluster, why) else { return Ok(()) };
            let ends_by_itself =
                matches!(command, Command::CloseAttempt { .. }) && began.elapsed() < UNDO;
            if !ends_by_itself
                && let Err(error) = self.propose(command).await
                && began.elapsed() >= UNDO * 2
            {
                return Err(error);
            }
            sleep(route::PAUSE).await;
        }
    }
}
