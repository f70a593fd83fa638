//! Makes the changes of a routine's own steps. The core decides their order, and records them.

mod accounts;
mod gtids;
mod removal;

use std::time::Duration;

use conclave_core::{
    decide::{rules::server::check::Remedy, view::place},
    model::{HostFault, Mono, ServerName, Task, Token},
    ports::{Clock, CopyCommand, Place, PortError, Remote, RemoteCommand, Session, Trouble},
    state::ClusterState,
};

use super::handle::Office;
use crate::{
    adapters::{
        mysql::{MysqlPort, MysqlSession},
        ssh::SshPort,
    },
    api::{handle::ManagerHandle, service::Service},
    clock::SystemClock,
};

/// The longest run of a task. No repair of its server begins meanwhile.
const PATIENCE: Duration = Duration::from_secs(15);

type Ended<T = ()> = Result<T, PortError>;

fn failure(why: impl std::fmt::Display) -> PortError {
    PortError::not_done(Trouble::Answered, why)
}

/// One run of a task.
struct Worker<'a> {
    service: &'a Service<Office>,
    mysql: &'a MysqlPort,
    remote: &'a SshPort,
    cluster: &'a ClusterState,
    place: &'a Place,
    token: Token,
    deadline: Mono,
    session: Option<MysqlSession>,
    notes: Vec<String>,
}

pub(super) fn performer(service: Service<Office>) -> super::ports::Performer {
    std::sync::Arc::new(move |(place, token), task, session| {
        let service = service.clone();
        Box::pin(async move { perform(&service, (&place, token), &task, session).await })
    })
}

/// Returns the notes for the operator.
async fn perform(
    service: &Service<Office>,
    (place, token): (&Place, Token),
    task: &Task,
    session: Option<MysqlSession>,
) -> Ended<Vec<String>> {
    let (handle, group) = (service.handle(), service.handle().group());
    let (mysql, (remote, _)) = handle
        .mysql()
        .zip(handle.hosts())
        .ok_or_else(|| failure("this manager has no connections"))?;
    let cluster = group.cluster(&place.cluster).map_err(failure)?;
    let mut worker = Worker {
        service,
        mysql,
        remote,
        cluster,
        place,
        token,
        deadline: SystemClock.after(PATIENCE),
        session,
        notes: Vec::new(),
    };
    worker.run(task).await.map(|()| worker.notes)
}

impl Worker<'_> {
    /// Ends a running clone, and deletes a copy that is not in place.
    async fn stop_copy(&self) -> Ended {
        let Self { mysql, remote, place, token, deadline, .. } = *self;
        // `KILL QUERY` can hang mysqld while the clone waits for the donor (seen on 8.0, 8.4 and 9.7).
        let stopped = mysql.stop_clone(place, SystemClock.after(PATIENCE / 5)).await.map_err(|error| {
            failure(format!("{error}; if SHOW PROCESSLIST hangs there, end mysqld with kill -9 and start it again"))
        });
        if place.server.ssh.is_none() {
            return stopped;
        }
        let data_dir = place.server.data_dir.clone();
        let discard = RemoteCommand::Copy { uuid: None, data_dir, command: CopyCommand::Discard };
        stopped.and(remote.run(place, token, &discard, deadline).await.map(drop))
    }

    async fn run(&mut self, task: &Task) -> Ended {
        let Self { mysql, remote, place, token, deadline, .. } = *self;
        match task {
            Task::WarnOfUnsafe => self.sql("SET GLOBAL enforce_gtid_consistency = WARN").await,
            Task::CheckUnsafe => self.check_unsafe().await,
            Task::RefuseUnsafe => self.sql("SET PERSIST enforce_gtid_consistency = ON").await,
            Task::GtidMode(mode) => self.set_gtid_mode(*mode).await,
            Task::AwaitAnonymous => self.await_anonymous().await,
            Task::UseGtid => self.use_gtid().await,
            Task::Options { assignments, is_of_boot } => {
                remote.write_options(place, token, assignments, deadline).await?;
                for assignment in assignments.iter().filter(|_| !is_of_boot) {
                    self.sql(&Remedy::set_global(assignment)).await?;
                }
                Ok(())
            }
            Task::DropIn { unit, only_updates } => {
                remote.write_drop_in(place, token, (unit, *only_updates), deadline).await.map(drop)
            }
            Task::PreparePackages { unit } => {
                remote.prepare_for_packages(place, token, unit, deadline).await
            }
            Task::InstallClone => self.session()?.install_clone(deadline).await,
            Task::Account(account) => self.make_account(account).await,
            Task::CopyAccount(account) => self.copy_account(account).await,
            Task::TryAccount(account) => {
                let found = self.service.handle().try_account(&place.cluster, account).await;
                found.fault("the leader", account).map_or(Ok(()), |why| Err(failure(why)))
            }
            Task::Password { account, hosts, phase } => self.rotate((account, hosts), *phase).await,
            Task::StopClone => self.stop_copy().await,
            Task::Crash => self.crash().await,
            Task::Unlink => self.unlink().await,
            Task::Release { keeps_semi_sync } => self.release(*keeps_semi_sync).await,
            Task::Uninstall { keeps_semi_sync } => self.uninstall(*keeps_semi_sync).await,
            Task::DropSchema => mysql.drop_schema(place, deadline).await,
            Task::DropAccount => {
                match mysql.drop_account(place, &place.admin_account, deadline).await {
                    // An earlier run has dropped it.
                    Err(error)
                        if error.trouble == Trouble::Denied
                            && mysql.attend(place, deadline).await.is_err() =>
                    {
                        Ok(())
                    }
                    other => other,
                }
            }
            Task::LogOut { is_last } => self.log_out(*is_last).await,
            Task::Forget => self.forget().await,
            Task::DropMadeAccounts => self.drop_made_accounts().await,
            Task::CommitEmpty(gtids) => self.commit_empty(gtids).await,
            Task::SkipUnlogged(gtids) => self.skip_unlogged(gtids).await,
        }
    }

    fn session(&mut self) -> Ended<&mut MysqlSession> {
        self.session.as_mut().ok_or_else(|| failure("this step has no connection to the server"))
    }

    async fn sql(&mut self, statement: &str) -> Ended {
        let deadline = self.deadline;
        self.session()?.run(statement, deadline).await
    }

    /// A probe over the connection that holds the lock. It fails for another server than the recorded one.
    async fn facts(&mut self) -> Ended<conclave_core::model::ServerFacts> {
        let (name, deadline) = (&self.place.server.name, self.deadline);
        let facts = self.session()?.look(deadline).await?;
        match self
            .cluster
            .members
            .get(name)
            .and_then(|it| it.uuid.as_ref())
            .is_none_or(|it| *it == facts.uuid)
        {
            true => Ok(facts),
            false => Err(failure(format!("another server answers at the address of {name}"))),
        }
    }

    fn place_of(&self, server: Option<&ServerName>) -> Ended<Place> {
        server
            .and_then(|it| place(self.cluster, it))
            .ok_or_else(|| failure("its source is not in the cluster"))
    }

    /// Kills mysqld as the fence does, but leaves its unit and its addresses to the failover.
    async fn crash(&mut self) -> Ended {
        let (place, uuid) = (self.place, self.facts().await?.uuid);
        if self.service.handle().with_probes(&place.cluster, |seen| {
            seen.audits.get(&place.server.name).is_some_and(|it| it.has(&HostFault::OtherHost))
        }) {
            return Err(failure(HostFault::OtherHost.sentence()));
        }
        let kill = conclave_core::step::copy::kill_command(
            (Some(uuid), &place.server.data_dir),
            None,
            Vec::new(),
        );
        self.remote.run(place, self.token, &kill, self.deadline).await.map(drop)
    }
}

/// Pauses a wait, and returns whether the wait may go on.
async fn pause_before(end: Mono) -> bool {
    tokio::time::sleep(Duration::from_millis(50)).await;
    SystemClock.now() < end
}
