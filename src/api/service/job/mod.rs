//! An operator's routine jobs. A job runs on the leader, and goes on if the command line is stopped. It keeps no record:
//! after a change of leader the operator starts it again, and it skips the work that is done.

mod chore;
mod gtids;
mod passwords;
mod prepare;
mod preview;
mod purge;
mod seed;

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use conclave_core::{
    decide::{View, routine, view::place},
    model::{ClusterName, Mono, ServerFacts, ServerName, Term, Token},
    ports::{Mysql, Place, PortError},
    state::{ClusterState, Command, GroupState},
};
use tokio::time::{Instant, sleep};

use super::{ApiError, Asker, Service, document};
use crate::{
    adapters::{
        clock::SystemClock,
        mysql::{MysqlPort, MysqlSession},
        ssh::SshPort,
    },
    api::{
        desk::Desk,
        document::job::JobDocument,
        pb::{Document, JobKind, JobRequest},
    },
    contain::{self, Unpoisoned},
};

/// The longest wait for one statement, one script, or for the replicas to catch up.
const PATIENCE: Duration = Duration::from_secs(60);

/// The last job of each cluster on this manager.
#[derive(Default)]
pub(super) struct Jobs(Mutex<BTreeMap<ClusterName, Arc<Mutex<JobDocument>>>>);

/// Why a job has stopped.
struct Stop(String);

impl From<String> for Stop {
    fn from(why: String) -> Self {
        Self(why)
    }
}

impl From<PortError> for Stop {
    fn from(error: PortError) -> Self {
        Self(error.to_string())
    }
}

impl From<ApiError> for Stop {
    fn from(error: ApiError) -> Self {
        Self(error.message)
    }
}

type Ended<T = ()> = Result<T, Stop>;

struct Job<D> {
    service: Service<D>,
    asker: Asker,
    /// The cluster at the job's start.
    cluster: ClusterState,
    term: Term,
    is_dry: bool,
    progress: Arc<Mutex<JobDocument>>,
}

fn deadline() -> Mono {
    SystemClock.after(PATIENCE)
}

/// Stops the job before its first change if there is a reason.
fn refuse(reasons: Vec<String>) -> Ended {
    match reasons.is_empty() {
        true => Ok(()),
        false => Err(format!("nothing was changed: {}", reasons.join("; ")).into()),
    }
}

impl<D: Desk> Service<D> {
    pub(super) async fn job(&self, asker: &Asker, ask: JobRequest) -> Result<Document, ApiError> {
        let name = ClusterName::from(ask.cluster.as_str());
        let last =
            self.jobs.0.lock().unpoisoned().get(&name).map(|it| it.lock().unpoisoned().clone());
        if ask.id != 0 {
            let lost = || {
                ApiError::unknown(
                    "the leader has changed during the job; run the command again to complete it",
                )
            };
            return document(&last.filter(|it| it.id == ask.id).ok_or_else(lost)?, 0);
        }
        self.known(&name)?;
        let is_dry = ask.dry_run || matches!(ask.kind(), JobKind::Apply | JobKind::Drain);
        if !is_dry && !self.has_format(GroupState::HAS_ROUTINES).await {
            return Err(ApiError::failed_precondition(
                "nothing was done: a manager runs an older version; upgrade it first",
            ));
        }
        let cluster = self
            .desk
            .group()
            .cluster(&name)
            .map_err(|it| ApiError::not_found(it.to_string()))?
            .clone();
        if !is_dry {
            cluster.is_own().map_err(|it| ApiError::failed_precondition(it.to_string()))?;
        }
        let progress =
            Arc::new(Mutex::new(JobDocument { id: crate::clock::wall_ms(), ..Default::default() }));
        let job = Job {
            service: self.clone(),
            asker: asker.clone(),
            cluster,
            term: Term(self.desk.raft().term),
            is_dry,
            progress: progress.clone(),
        };
        if is_dry {
            job.run(ask).await;
        } else {
            let mut jobs = self.jobs.0.lock().unpoisoned();
            if jobs.get(&name).is_some_and(|it| !it.lock().unpoisoned().is_over) {
                return Err(ApiError::failed_precondition(format!(
                    "nothing was done: another job on {name} is still running"
                )));
            }
            jobs.insert(name, progress.clone());
            tokio::spawn(job.run(ask));
        }
        let now = progress.lock().unpoisoned().clone();
        document(&now, 0)
    }
}

impl<D: Desk> Job<D> {
    async fn run(self, ask: JobRequest) {
        let work = async {
            match ask.kind() {
                JobKind::Unspecified => {
                    Err("this manager's version does not know the job".to_owned().into())
                }
                JobKind::Gtids => self.switch_to_gtids().await,
                JobKind::Prepare => self.prepare().await,
                JobKind::Passwords => self.rotate_passwords(&ask.argument).await,
                JobKind::Purge => self.purge().await,
                JobKind::Seed => self.seed(&ask.argument).await,
                JobKind::Account => self.make_account(&ask.argument).await,
                JobKind::Apply => self.preview_apply(&ask.argument),
                JobKind::Drain => self.preview_drain(&ask.argument),
            }
        };
        let work: futures::future::BoxFuture<'_, Ended> = Box::pin(work);
        let ended =
            contain::future(work).await.unwrap_or_else(|panic| Err(panic.to_string().into()));
        // The operator's next command must not see the audits from before the job's changes.
        if !self.is_dry && ask.kind() != JobKind::Purge {
            Box::pin(self.service.desk.audit_now(self.name())).await;
        }
        let mut progress = self.progress.lock().unpoisoned();
        (progress.is_over, progress.error) = (true, ended.err().map(|it| it.0));
    }

    fn name(&self) -> &ClusterName {
        &self.cluster.definition.name
    }

    fn view(&self) -> View {
        self.service.desk.snapshot_of(self.name()).view
    }

    /// The servers that answer, with their last probes.
    fn facts(&self) -> BTreeMap<ServerName, ServerFacts> {
        routine::facts(&self.view(), self.name())
            .map(|(name, facts)| (name.clone(), facts.clone()))
            .collect()
    }

    fn mysql(&self) -> Ended<&MysqlPort> {
        Ok(self
            .service
            .desk
            .mysql()
            .ok_or_else(|| "this manager has no connections to MySQL".to_owned())?)
    }

    fn remote(&self) -> Ended<&SshPort> {
        Ok(self
            .service
            .desk
            .hosts()
            .ok_or_else(|| "this manager has no connections to hosts".to_owned())?
            .0)
    }

    fn place(&self, server: &ServerName) -> Ended<Place> {
        Ok(place(&self.cluster, server)
            .ok_or_else(|| format!("the cluster has no server {server}"))?)
    }

    fn places(&self) -> Vec<Place> {
        self.cluster
            .definition
            .servers
            .iter()
            .filter_map(|it| place(&self.cluster, &it.name))
            .collect()
    }

    fn primary(&self) -> Ended<Place> {
        self.place(self.cluster.primary().ok_or_else(|| "no primary is known".to_owned())?)
    }

    /// The token of the newest step. A host accepts it again, and every later step has a higher one.
    fn token(&self) -> Token {
        let next = self
            .service
            .desk
            .group()
            .get(self.name())
            .map_or(self.cluster.next_seq, |it| it.next_seq);
        Token { epoch: self.cluster.epoch, term: self.term, seq: next.saturating_sub(1) }
    }

    /// A connection with the cluster's lock. A failover takes the lock away.
    async fn session(&self, place: &Place) -> Ended<MysqlSession> {
        Ok(self.mysql()?.lock(place, self.token(), deadline()).await?)
    }

    async fn propose(&self, command: Command) -> Ended {
        Ok(self.service.propose(command).await.map(drop)?)
    }

    fn say(&self, line: String) {
        self.progress.lock().unpoisoned().lines.push(line);
    }

    fn note(&self, note: String) {
        self.progress.lock().unpoisoned().notes.push(note);
    }

    /// Stops the job if a failover has begun, or if another manager leads.
    fn check_turn(&self) -> Ended {
        let (desk, again) = (&self.service.desk, "run the command again to complete the job");
        if desk.group().get(self.name()).is_some_and(|it| it.epoch != self.cluster.epoch) {
            return Err(
                format!("a failover or switchover has begun; after its end, {again}").into()
            );
        }
        match desk.raft().term == self.term.0 {
            true => Ok(()),
            false => Err(format!("the leader has changed; {again}").into()),
        }
    }

    /// Makes one change, unless this is a dry run.
    async fn step(&self, line: impl Into<String>, work: impl Future<Output = Ended>) -> Ended {
        let line = line.into();
        self.say(line.clone());
        if self.is_dry {
            return Ok(());
        }
        self.check_turn()?;
        tracing::info!(cluster = %self.name(), who = self.asker.name, "{line}");
        work.await
    }

    async fn until<F: Future<Output = Ended<bool>>>(
        &self,
        what: &str,
        is_so: impl Fn() -> F,
    ) -> Ended {
        let until = Instant::now() + PATIENCE;
        while !is_so().await? {
            self.check_turn()?;
            if Instant::now() > until {
                return Err(format!("{what} did not happen within {} s; remove the cause, and run the command again", PATIENCE.as_secs()).into());
            }
            sleep(super::route::PAUSE * 4).await;
        }
        Ok(())
    }

    /// Waits until every replica has executed the transactions that its source has now. Each round covers one level of a chain.
    async fn await_replicas(&self) -> Ended {
        let (mysql, definition) = (self.mysql()?, &self.cluster.definition);
        for _ in 0..=definition.policy.layout.sources.len() {
            for replica in &self.places() {
                let Some((host, port, _)) = mysql
                    .applied(replica, deadline())
                    .await?
                    .filter(|_| !self.cluster.is_primary(&replica.server.name))
                else {
                    continue;
                };
                let source = definition
                    .server_at(&host, port)
                    .map_or_else(|| self.primary(), |it| self.place(&it.name))?;
                let end = &mysql.binlog_end(&source, deadline()).await?;
                let is_there = || async move {
                    Ok(mysql
                        .applied(replica, deadline())
                        .await?
                        .is_some_and(|(_, _, it)| !end.is_beyond(&it)))
                };
                self.until(&format!("the catch-up of {}", replica.server.name), is_there).await?;
            }
        }
        Ok(())
    }
}
