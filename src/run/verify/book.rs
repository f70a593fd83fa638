//! A pass's link to the group: the permission to read, the rate limit, and the record of its progress.

use std::{sync::Arc, time::Duration};

use conclave_core::{
    decide::rules::repair::verify::{self, Load, Replica, Turn},
    model::{
        ClusterName, Epoch, ServerName,
        comparison::{Cursor, Finding, Pass, PassChange, PassStep, Progress, Run, Tally, Wait},
    },
    state::{Command, GroupState, Shared},
};
use tokio::time::{Instant, sleep, sleep_until};

use crate::{
    adapters::mysql::compare::Trouble, api::handle::ManagerHandle, clock::wall_ms,
    run::handle::Office,
};

/// The time for which a pass waits for a server that it cannot read.
pub(super) const PATIENCE: Duration = Duration::from_secs(60);

/// A record has about this many findings and runs at most, so that it fits into a command.
const ENTRIES: usize = 16;

/// The pause between two looks at the cluster, and between two records of the progress.
const LOOK: Duration = Duration::from_millis(50);
const CHECKPOINT: Duration = Duration::from_secs(2);

/// A wait is recorded once it has lasted this long.
const NOTABLE: Duration = Duration::from_secs(1);

/// The reason why a pass must go on from its recorded place.
#[derive(Debug)]
pub(super) enum Halt {
    /// The cluster or the record has changed.
    Interrupted,
    Behind(ServerName),
    Trouble(Trouble),
}

impl From<Trouble> for Halt {
    fn from(trouble: Trouble) -> Self {
        Self::Trouble(trouble)
    }
}

pub(super) struct Book {
    pub handle: Arc<Office>,
    pub cluster: ClusterName,
    id: u64,
    /// The record on which the present walk rests.
    turn: u64,
    epoch: Epoch,
    replicas: Vec<Replica>,
    /// The findings and the progress since the last record.
    findings: Vec<Finding>,
    runs: Vec<Run>,
    pub tally: Tally,
    /// The runs that were recorded since the walk last took them.
    pub recorded: Vec<Run>,
    pub load: Load,
    /// Each connection that has ended during a read, with the last place that had a ruling.
    pub losses: Vec<(ServerName, Cursor)>,
    looked_at: Instant,
    recorded_at: Option<Instant>,
    rested_at: Instant,
    /// The start of the work that `tally` lacks.
    works_since: Instant,
    /// The rate limit allows the next read at this time.
    due: Instant,
    /// The first time that only the tables of absent replicas were left.
    done_at: Option<Instant>,
}

impl Book {
    pub fn new(handle: Arc<Office>, cluster: ClusterName, id: u64) -> Self {
        let now = Instant::now();
        Self {
            handle,
            cluster,
            id,
            turn: 0,
            epoch: Epoch(0),
            replicas: Vec::new(),
            findings: Vec::new(),
            tally: Tally::default(),
            runs: Vec::new(),
            recorded: Vec::new(),
            load: Load::default(),
            losses: Vec::new(),
            looked_at: now,
            recorded_at: None,
            rested_at: now,
            works_since: now,
            due: now,
            done_at: None,
        }
    }

    pub fn pass(&self) -> Option<Shared<Pass>> {
        let group = self.handle.group();
        let cluster = group.get(&self.cluster)?;
        cluster
            .pass
            .iter()
            .chain(&cluster.check)
            .find(|it| it.id == self.id && it.ended_ms.is_none())
            .cloned()
    }

    /// The pass with all of this walk's records. The manager's state may show a record a moment after its commit.
    pub async fn last_record(&self) -> Result<Shared<Pass>, Halt> {
        loop {
            match self.pass().ok_or(Halt::Interrupted)? {
                pass if pass.turn >= self.turn => return Ok(pass),
                _ => sleep(LOOK / 10).await,
            }
        }
    }

    /// Starts from the record, and waits until the pass may read.
    pub async fn open(&mut self) -> Result<(Shared<Pass>, Vec<Replica>), Halt> {
        let epoch = self.handle.group().get(&self.cluster).map(|it| it.epoch);
        let (pass, epoch) = self.pass().zip(epoch).ok_or(Halt::Interrupted)?;
        (self.turn, self.epoch, self.tally, self.works_since) =
            (pass.turn, epoch, pass.tally, Instant::now());
        self.findings.clear();
        self.runs.clear();
        self.recorded.clear();
        self.replicas = self.permission().await?;
        self.rested_at = Instant::now();
        Ok((pass, self.replicas.clone()))
    }

    /// Pauses for the bytes that were read, and for as long as the cluster needs that. Zero bytes: the pass has only waited.
    pub async fn rest(&mut self, bytes: u64) -> Result<(), Halt> {
        let (rate, follows_load) =
            self.pass().map(|it| (it.rate, it.follows_load)).ok_or(Halt::Interrupted)?;
        let pause = self.load.pause_after(self.rested_at.elapsed(), bytes);
        if follows_load && !pause.is_zero() {
            sleep(pause).await;
        }
        if let Some(micros) = bytes.checked_div(rate.into()) {
            let earliest = Instant::now().checked_sub(LOOK * 2).unwrap_or(self.due);
            self.due = self.due.max(earliest) + Duration::from_micros(micros);
            sleep_until(self.due).await;
        }
        if self.looked_at.elapsed() >= LOOK && self.permission().await? != self.replicas {
            return Err(Halt::Interrupted);
        }
        self.rested_at = Instant::now();
        Ok(())
    }

    async fn permission(&mut self) -> Result<Vec<Replica>, Halt> {
        let began = Instant::now();
        let mut waiting: Option<(Wait, Instant)> = None;
        loop {
            let view = self.handle.snapshot_of(&self.cluster).view;
            let cluster = view.group.get(&self.cluster).filter(|it| it.epoch == self.epoch);
            let pass = cluster.and_then(|_| self.pass()).ok_or(Halt::Interrupted)?;
            let (recorded, turn) = (pass.wait.clone(), verify::next(&view, &self.cluster, self.id));
            drop(view);
            match turn.ok_or(Halt::Interrupted)? {
                Turn::Read(replicas) => {
                    if recorded.is_some() {
                        self.record(PassStep::Wait(None)).await?;
                    }
                    (self.looked_at, self.works_since) =
                        (Instant::now(), self.works_since + began.elapsed());
                    return Ok(replicas);
                }
                Turn::Record(step) => return self.record(step).await.and(Err(Halt::Interrupted)),
                Turn::Stop(why) => {
                    self.stop(why).await;
                    return Err(Halt::Interrupted);
                }
                Turn::Wait(wait) => {
                    // The repairs of a broken replica must not restart the time after which it leaves the pass.
                    waiting.take_if(|it| it.0 != wait && wait != Wait::OtherWork);
                    let lasted =
                        waiting.get_or_insert_with(|| (wait.clone(), Instant::now())).1.elapsed();
                    match verify::patience(&pass, &wait) {
                        Some((seconds, leave)) if lasted.as_secs() >= seconds => {
                            self.record(leave).await?
                        }
                        _ if lasted >= NOTABLE && recorded.as_ref() != Some(&wait) => {
                            self.record(PassStep::Wait(Some(wait))).await?
                        }
                        _ => {}
                    }
                    sleep(LOOK * 4).await;
                }
            }
        }
    }

    /// The servers whose connections have ended twice at one place of this object.
    pub fn lost_twice_at(&self, cursor: &Cursor) -> Vec<ServerName> {
        let is_repeated =
            |it: &&(ServerName, Cursor)| self.losses.iter().filter(|other| other == it).count() > 1;
        self.losses
            .iter()
            .filter(|it| it.1.object == cursor.object)
            .filter(is_repeated)
            .map(|it| it.0.clone())
            .collect()
    }

    /// A later finding replaces a like one.
    pub fn note(&mut self, new: Finding) {
        self.findings.retain(|it| {
            (&it.server, &it.object) != (&new.server, &new.object) || !it.found.is_like(&new.found)
        });
        self.findings.push(new);
    }

    pub fn note_run(&mut self, new: Run) {
        let is_before = |it: &&mut Run| {
            it.server == new.server
                && it.has_gap == new.has_gap
                && it.until.as_ref() == Some(&new.from)
        };
        match self.runs.iter_mut().find(is_before) {
            Some(run) => run.until = new.until,
            None => self.runs.push(new),
        }
    }

    pub fn is_checkpoint_due(&self) -> bool {
        self.recorded_at.is_none_or(|it| it.elapsed() >= CHECKPOINT)
            || self.findings.len() + self.runs.len() >= ENTRIES
    }

    /// Records the results so far, and the place in the present object.
    pub async fn advance(&mut self, cursor: Option<Cursor>) -> Result<(), Halt> {
        self.record_progress(cursor, false).await
    }

    /// Waits for a replica that has missed tables, and tells whether it had to. The replica's return interrupts the walk.
    pub async fn await_absent(&mut self) -> Result<bool, Halt> {
        let mut has_waited = false;
        loop {
            let pass = self.last_record().await?;
            let Some((seconds, wait)) = verify::awaited_at_end(&pass) else {
                return Ok(has_waited);
            };
            let lasted = self.done_at.get_or_insert_with(Instant::now).elapsed();
            if lasted.as_secs() >= seconds {
                return Ok(has_waited);
            }
            let view = self.handle.snapshot_of(&self.cluster).view;
            if matches!(
                verify::next(&view, &self.cluster, self.id),
                None | Some(Turn::Record(_) | Turn::Stop(_))
            ) {
                return Err(Halt::Interrupted);
            }
            drop(view);
            if lasted >= NOTABLE && pass.wait.is_none() {
                self.record(PassStep::Wait(Some(wait))).await?;
            }
            sleep(LOOK * 4).await;
            (self.works_since, has_waited) = (Instant::now(), true);
        }
    }

    pub async fn finish(&mut self) -> Result<(), Halt> {
        self.record_progress(None, true).await
    }

    async fn record_progress(&mut self, cursor: Option<Cursor>, is_last: bool) -> Result<(), Halt> {
        let worked = std::mem::replace(&mut self.works_since, Instant::now()).elapsed();
        self.tally.worked_ms += u64::try_from(worked.as_millis()).unwrap_or(0);
        let (mut findings, mut runs) =
            (std::mem::take(&mut self.findings), std::mem::take(&mut self.runs));
        if self.handle.group().format < GroupState::OUTLASTS_QUIET {
            findings.retain(|it| !it.found.needs_format_23());
            self.tally.listing = 0;
        }
        let progress =
            Progress { cursor, runs: runs.clone(), tally: self.tally, findings, is_last };
        self.record(PassStep::Progress(progress)).await?;
        self.recorded.append(&mut runs);
        self.recorded_at = Some(Instant::now());
        Ok(())
    }

    pub async fn record(&mut self, step: PassStep) -> Result<(), Halt> {
        let Self { id, turn, epoch, .. } = *self;
        self.propose(PassChange::Turn { id, turn, epoch, step: Box::new(step) }).await?;
        self.turn += 1;
        Ok(())
    }

    /// After a failure the pass is still running, and its task comes to the same end again.
    pub async fn stop(&self, why: String) {
        drop(self.propose(PassChange::Stop { id: self.id, why }).await);
    }

    async fn propose(&self, change: PassChange) -> Result<(), Halt> {
        let command = Command::Verify { cluster: self.cluster.clone(), change, wall_ms: wall_ms() };
        self.handle.propose(command).await.map(drop).map_err(|error| {
            tracing::debug!(cluster = %self.cluster, %error, "the progress of conclave verify was not recorded");
            Halt::Interrupted
        })
    }
}
