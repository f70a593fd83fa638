//! The calls that start, show and cancel a routine. They change only the replicated state, and the leader's engine does the rest.

mod findings;
mod preview;
mod verify;

use std::time::Duration;

use conclave_core::{
    decide::{rules::repair::routine, view::place},
    model::{
        ClusterName,
        routine::{Ending, Item, Kind, Routine},
    },
    ports::Trouble,
    state::{Command, RoutineChange},
};
use tokio::time::{Instant, timeout};

use super::{ApiError, Asker, Service, document, route::PATIENCE};
use crate::{
    api::{
        build,
        document::job::JobDocument,
        handle::ManagerHandle,
        pb::{Document, JobKind, JobRequest},
    },
    clock::{SystemClock, wall_ms},
};

/// The time for all questions to the servers before a routine. A command waits 15 s for its answer.
const INQUIRY: Duration = Duration::from_secs(13);

/// The routine that a request asks for. `None`: it asks for none, or its argument is malformed.
pub(super) fn kind_of(ask: &JobRequest) -> Option<Kind> {
    let argument = &ask.argument;
    match ask.kind() {
        JobKind::Routine => serde_json::from_slice(argument.as_bytes()).ok(),
        JobKind::Gtids => Some(Kind::Gtids),
        JobKind::Prepare => Some(Kind::Prepare),
        JobKind::Purge => Some(Kind::Purge),
        JobKind::Account => Some(Kind::Account { account: argument.clone() }),
        JobKind::Passwords => Some(Kind::Passwords {
            accounts: argument.split(',').filter(|it| !it.is_empty()).map(Into::into).collect(),
        }),
        JobKind::Seed => serde_json::from_slice(argument.as_bytes())
            .ok()
            .map(|(donor, server)| Kind::Add { server, donor, makes_account: false }),
        JobKind::Unspecified
        | JobKind::Apply
        | JobKind::Drain
        | JobKind::Try
        | JobKind::Show
        | JobKind::Cancel
        | JobKind::WorkDone
        | JobKind::WorkFailed
        | JobKind::Verify
        | JobKind::VerifyShow
        | JobKind::VerifyCancel => None,
    }
}

fn refused(reasons: &[String], is_passing: bool) -> JobDocument {
    JobDocument {
        is_over: true,
        is_passing,
        error: Some(format!("nothing was changed: {}", reasons.join("; "))),
        ..Default::default()
    }
}

impl<D: ManagerHandle> Service<D> {
    pub(super) async fn job(&self, asker: &Asker, ask: JobRequest) -> Result<Document, ApiError> {
        let name = &ClusterName::from(ask.cluster.as_str());
        let answer = match ask.kind() {
            JobKind::Verify | JobKind::VerifyShow | JobKind::VerifyCancel => {
                return self.verify(asker, name, &ask).await;
            }
            JobKind::Apply | JobKind::Drain | JobKind::Try => self.preview(asker, name, &ask)?,
            JobKind::Cancel | JobKind::WorkDone | JobKind::WorkFailed if !ask.dry_run => {
                self.steer(asker, name, &ask).await?;
                self.progress(name, ask.id).await?
            }
            JobKind::Show | JobKind::Cancel | JobKind::WorkDone | JobKind::WorkFailed => {
                self.progress(name, ask.id).await?
            }
            _ if ask.id != 0 => self.progress(name, ask.id).await?,
            _ => {
                let unknown = || {
                    ApiError::invalid_argument("this manager's version does not know the routine")
                };
                Box::pin(self.begin_routine(
                    asker,
                    name,
                    kind_of(&ask).ok_or_else(unknown)?,
                    ask.dry_run,
                ))
                .await?
            }
        };
        document(&answer, 0)
    }

    /// A repeated request follows the running routine. A restart is refused, because both callers would run their commands.
    pub(super) async fn begin_routine(
        &self,
        asker: &Asker,
        name: &ClusterName,
        kind: Kind,
        is_dry: bool,
    ) -> Result<JobDocument, ApiError> {
        self.known(name)?;
        let is_same = |it: &Routine| {
            it.item().is_some() && it.kind == kind && !matches!(kind, Kind::Restart { .. })
        };
        if let Some(running) = self.routine(name, 0).ok().filter(is_same) {
            return if is_dry {
                Ok(build::routine::plan(&running))
            } else {
                self.progress(name, running.id).await
            };
        }
        let began = Instant::now();
        let found = match timeout(INQUIRY, self.findings(asker, name, &kind, is_dry)).await {
            Ok(Ok(found)) => found,
            Ok(Err(error)) => {
                let is_late =
                    error.trouble == Trouble::Silent && began.elapsed() >= findings::ANSWER;
                return Ok(refused(&[error.why], is_late));
            }
            Err(_) => return Ok(refused(&["the servers answer too slowly".into()], true)),
        };
        let view = self.handle.snapshot_of(name).view;
        match routine::plan(&view, name, (&kind, asker.actor()), &found) {
            Err(reasons) => Ok(refused(&reasons, routine::awaits_answer(&view, name))),
            Ok(routine) if is_dry || routine.item().is_none() => {
                Ok(JobDocument { unseen: found.unseen, ..build::routine::plan(&routine) })
            }
            Ok(routine) => {
                let id = routine.id;
                self.change_routine(name, RoutineChange::Begin(Box::new(routine))).await?;
                self.progress(name, id).await
            }
        }
    }

    async fn steer(
        &self,
        asker: &Asker,
        name: &ClusterName,
        ask: &JobRequest,
    ) -> Result<(), ApiError> {
        let routine = self.routine(name, ask.id)?;
        let (id, turn, server) = (routine.id, routine.done.len(), ask.argument.as_str());
        let stays = || {
            format!(
                "stopped at {server}, which stays drained; `conclave undrain {name} {server}` returns it to service"
            )
        };
        let change = match (ask.kind(), routine.item()) {
            (JobKind::Cancel, Some(_)) => {
                RoutineChange::Cancel { id, why: format!("cancelled by {}", asker.name) }
            }
            (kind, Some(Item::Operator(it))) if it.as_str() == server => RoutineChange::Advance {
                id,
                turn,
                ending: if kind == JobKind::WorkDone {
                    Ending::Done
                } else {
                    Ending::Failed(stays())
                },
            },
            // The caller has lost the first answer.
            (_, _) => return Ok(()),
        };
        self.change_routine(name, change).await
    }

    async fn change_routine(
        &self,
        name: &ClusterName,
        change: RoutineChange,
    ) -> Result<(), ApiError> {
        self.propose(Command::Routine { cluster: name.clone(), change, wall_ms: wall_ms() })
            .await
            .map(drop)
    }

    /// Zero stands for any id.
    fn routine(&self, name: &ClusterName, id: u64) -> Result<Routine, ApiError> {
        let group = self.handle.group();
        let purge = || group.retired.get(name)?.purge.as_deref();
        match group.get(name).and_then(|it| it.routine.as_deref()).or_else(purge) {
            Some(it) if id == 0 || id == it.id => Ok(it.clone()),
            Some(_) => Err(ApiError::not_found(
                "the routine has ended, and another one has begun; see conclave status",
            )),
            None => {
                self.known(name).and(Err(ApiError::not_found(format!("{name} has had no routine"))))
            }
        }
    }

    async fn progress(&self, name: &ClusterName, id: u64) -> Result<JobDocument, ApiError> {
        // A new leader may not have applied the routine's beginning yet.
        if self.routine(name, id).is_err() {
            self.handle.catch_up(PATIENCE).await;
        }
        let (routine, view) = (self.routine(name, id)?, self.handle.snapshot_of(name).view);
        let mut progress = build::routine::progress(&view, name, &routine);
        let guest =
            routine.guest.as_ref().filter(|_| matches!(routine.item(), Some(Item::Copy { .. })));
        let rebuilt = match routine.item() {
            Some(Item::Rejoin { server, extra: Some(_), .. }) => {
                view.group.get(name).and_then(|it| it.repairs.get(server))
            }
            _ => None,
        };
        // The progress of an earlier clone stays in the server's tables.
        let rebuilt = rebuilt.filter(|step| {
            view.clusters.get(name).is_some_and(|it| it.amounts.contains_key(&step.id))
        });
        let target = guest.map(|it| &it.server.name).or(rebuilt.map(|it| &it.target));
        if let Some((mysql, at)) =
            self.handle.mysql().zip(target.and_then(|it| place(view.group.get(name)?, it)))
        {
            progress.copied = mysql
                .clone_progress(&at, SystemClock.after(PATIENCE / 3))
                .await
                .ok()
                .map(|it| (it.done, it.total));
        }
        Ok(progress)
    }
}
