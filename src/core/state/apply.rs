//! Applies each command to the replicated state. All checks come before the change, so a rejected command changes
//! nothing.

use super::{ClusterState, Command, GroupState, Pause, Reply, Retired, formats};
use crate::model::routine::{Item, Routine};
use crate::model::{Actor, Attempt, ClusterDefinition, ClusterName, Epoch, Rejection, Term};

pub(super) type Applied = Result<Reply, Rejection>;

impl GroupState {
    pub(super) fn try_apply(&mut self, index: u64, term: Term, command: Command) -> Applied {
        let (clock_ms, format) = (self.clock_ms, self.format);
        match command {
            Command::ApplyDefinition { definition, replaces, actor: _ } => {
                let former = self.get(&definition.name).map(|it| it.definition.clone());
                let reply = self.apply_definition(*definition, replaces)?;
                if let Some(former) = former {
                    self.cluster_mut(&former.name)?.note_changes(&former);
                }
                Ok(reply)
            }
            Command::ApplyFile { definition, replaces, actor: _, settled } => {
                let name = definition.name.clone();
                let reply = self.apply_definition(*definition, replaces)?;
                self.cluster_mut(&name)?.settle_changes(&settled);
                Ok(reply)
            }
            Command::Restore { definition, inheritance } => {
                let (name, is_new) =
                    (definition.name.clone(), self.get(&definition.name).is_none());
                let reply = self.apply_definition(*definition, None)?;
                if is_new {
                    let cluster = self.cluster_mut(&name)?;
                    cluster.inherit(*inheritance, clock_ms);
                    cluster.awaits_take_over = true;
                }
                Ok(reply)
            }
            Command::RemoveCluster { cluster } => self.remove_cluster(&cluster),
            Command::TakeOver { cluster, epoch } => {
                self.cluster_mut(&cluster)?.take_over(epoch, clock_ms)
            }
            Command::Pause { cluster, actor, reason } => {
                let cluster = self.cluster_mut(&cluster)?;
                (cluster.pause, cluster.pause_ends_ms) = (Some(Pause { actor, reason }), None);
                Ok(Reply::Ok)
            }
            Command::Resume { cluster } => {
                let cluster = self.cluster_mut(&cluster)?;
                (cluster.pause, cluster.pause_ends_ms) = (None, None);
                Ok(Reply::Ok)
            }
            Command::Adopt { cluster, primary, executed, uuids } => {
                self.cluster_mut(&cluster)?.adopt(primary, executed, uuids)
            }
            Command::Identify { cluster, uuids } => self.cluster_mut(&cluster)?.identify(uuids),
            Command::LearnFiles { cluster, server, files } => {
                self.cluster_mut(&cluster)?.learn_files(&server, files)
            }
            Command::RecordKey { cluster, server, before, key } => {
                self.cluster_mut(&cluster)?.record_key(&server, before, key)
            }
            Command::LearnTraits { cluster, server, traits } => {
                self.cluster_mut(&cluster)?.learn_traits(&server, *traits)
            }
            Command::LearnDuties { cluster, epoch, duties } => {
                self.cluster_mut(&cluster)?.learn_duties(epoch, duties)
            }
            Command::OpenAttempt { cluster, expected, opening, steps } => {
                self.cluster_mut(&cluster)?.open(expected, *opening, steps, clock_ms, term)
            }
            Command::BeginStep { cluster, step } => {
                self.cluster_mut(&cluster)?.begin_step(step, index, term, format)
            }
            Command::EndStep { cluster, step, begun_in, outcome, took_us, at_us } => self
                .cluster_mut(&cluster)?
                .end_step(step, begun_in, outcome, took_us, at_us, format),
            Command::Elect { cluster, epoch, election, steps, at_us } => {
                self.cluster_mut(&cluster)?.elect(epoch, *election, steps, at_us, term)
            }
            Command::PassPointOfNoReturn { cluster, epoch, executed, steps, at_us } => {
                let cluster = self.cluster_mut(&cluster)?;
                cluster.pass(epoch, executed, steps, clock_ms, (at_us, term))
            }
            Command::EnterRepoint { cluster, epoch, steps, at_us } => {
                self.cluster_mut(&cluster)?.enter_repoint(epoch, steps, at_us, term)
            }
            Command::Undo { cluster, epoch, why, steps, at_us } => {
                self.cluster_mut(&cluster)?.undo(epoch, why, steps, at_us, term)
            }
            Command::CloseAttempt { cluster, epoch, outcome, at_us } => {
                self.cluster_mut(&cluster)?.close(epoch, outcome, at_us, term)
            }
            Command::Guard { cluster, server, guard, stopped } => {
                self.cluster_mut(&cluster)?.guarded(&server, guard, stopped)
            }
            Command::Lapse { cluster, epoch, server, at_us } => {
                self.cluster_mut(&cluster)?.lapse(epoch, server, at_us, term)
            }
            Command::PlanRepair { cluster, epoch, planned } => {
                self.cluster_mut(&cluster)?.plan_repair(epoch, planned)
            }
            Command::DropRepair { cluster, step } => self.cluster_mut(&cluster)?.drop_repair(step),
            Command::Quarantine { cluster, epoch, server, errant } => {
                self.cluster_mut(&cluster)?.quarantine(epoch, &server, errant, format)
            }
            Command::Rejoin { cluster, epoch, server, rejoin } => {
                self.cluster_mut(&cluster)?.rejoin(epoch, &server, rejoin, format)
            }
            Command::LeaveOut { cluster, server, by } => {
                self.cluster_mut(&cluster)?.leave_out(&server, by, format)
            }
            Command::Drain { cluster, server, by, reason } => {
                let cluster = self.cluster_mut(&cluster)?;
                cluster.leave_out(&server, Some(by), format)?;
                cluster.member_mut(&server)?.drain_reason = reason;
                Ok(Reply::Ok)
            }
            Command::NoteAlert { cluster, receiver, before, alerted } => {
                self.cluster_mut(&cluster)?.note_alert(receiver, before, alerted)
            }
            Command::Abandon { cluster, epoch, why, at_us, calls } => {
                self.cluster_mut(&cluster)?.abandon(epoch, (why, calls), (at_us, term), format)
            }
            Command::EndInterval { cluster } => {
                self.cluster_mut(&cluster)?.last_failover = None;
                Ok(Reply::Ok)
            }
            Command::NoteInterval { cluster, epoch, passed_ms } => {
                self.cluster_mut(&cluster)?.note_interval(epoch, passed_ms, clock_ms)
            }
            Command::AcceptIdentity { cluster, server, uuid } => {
                self.cluster_mut(&cluster)?.accept_identity(&server, uuid, format)
            }
            Command::AcceptErrant { cluster, epoch, errant } => {
                self.cluster_mut(&cluster)?.accept_errant(epoch, &errant)
            }
            Command::Tolerate { cluster, epoch, server, errant } => {
                self.cluster_mut(&cluster)?.tolerate(epoch, &server, &errant)
            }
            Command::NoteFirstCommit { cluster, epoch, state, at_us } => {
                self.cluster_mut(&cluster)?.note_first_commit(epoch, (state, at_us), term)
            }
            Command::Expire { cluster, server, at_wall_ms } => {
                self.cluster_mut(&cluster)?.expire(server.as_ref(), at_wall_ms)
            }
            Command::EndExpired { cluster, wall_ms } => {
                self.cluster_mut(&cluster)?.end_expired(wall_ms)
            }
            Command::Amend { cluster, server, amendment } => {
                self.cluster_mut(&cluster)?.member_mut(&server)?.amendment = amendment;
                Ok(Reply::Ok)
            }
            Command::AdoptGtids { cluster, epoch, executed } => {
                self.cluster_mut(&cluster)?.adopt_gtids(epoch, executed)
            }
            Command::Cede { cluster, epoch, to } => self.cluster_mut(&cluster)?.cede(epoch, to),
            Command::Routine { cluster, change, wall_ms } => {
                self.cluster_mut(&cluster)?.change_routine(change, wall_ms)
            }
            Command::SetAside { cluster, epoch, server, seen } => {
                self.cluster_mut(&cluster)?.set_aside(epoch, &server, seen)
            }
            Command::Readopt { cluster, epoch, primary, executed } => {
                self.cluster_mut(&cluster)?.readopt(epoch, primary, executed)
            }
            Command::Verify { cluster, change, wall_ms } => {
                self.cluster_mut(&cluster)?.change_pass(change, wall_ms)
            }
            Command::RenewIdentity { cluster, server, uuid } => {
                self.cluster_mut(&cluster)?.renew_identity(&server, uuid, format)
            }
            Command::NoteFlushing { cluster, server, before, relaxed } => {
                self.cluster_mut(&cluster)?.note_flushing(&server, before, relaxed)
            }
            Command::DoubtRows { cluster, server, reason, error } => {
                self.cluster_mut(&cluster)?.raise_doubt(&server, reason, error)
            }
            Command::NoteHold { cluster, server, hold } => {
                self.cluster_mut(&cluster)?.member_mut(&server)?.hold = hold;
                Ok(Reply::Ok)
            }
            Command::NoteEntrant { cluster, epoch, server, started_at } => {
                self.cluster_mut(&cluster)?.note_entrant(epoch, &server, started_at)
            }
            Command::Access { change } => self.access.apply(change),
            Command::Upgrade { format } if format <= self.format => {
                let why = format!("the group already uses format {}", self.format);
                Err(Rejection::NotNow { why })
            }
            Command::Upgrade { format } => {
                self.convert_old_results(format);
                if (self.format + 1..=format).contains(&Self::OUTLASTS_QUIET) {
                    self.clusters.values_mut().for_each(|it| it.begin_archive());
                }
                self.format = format;
                Ok(Reply::Ok)
            }
            Command::AdvanceTime { from_ms, by_ms } => self.advance_time(from_ms, by_ms),
        }
    }

    fn cluster_mut(&mut self, name: &ClusterName) -> Result<&mut ClusterState, Rejection> {
        let found = self.clusters.get_mut(name).map(|cluster| &mut **cluster);
        found.ok_or_else(|| Rejection::NoSuchCluster { cluster: name.to_string() })
    }

    fn apply_definition(&mut self, new: ClusterDefinition, replaces: Option<u64>) -> Applied {
        let mistakes = new.mistakes();
        if !mistakes.is_empty() {
            return Err(Rejection::BadDefinition { mistakes });
        }
        if let Some(cluster) = self.clusters.get_mut(&new.name) {
            if formats::checks_witness_addresses(self.format) {
                cluster.check_witness_addresses(&new)?;
            }
            let has_ended = cluster.interval_left_ms(self.clock_ms) == 0;
            let reply = cluster.redefine(new, replaces)?;
            // A higher setting must not bring the interval back before the leader has ended it.
            if has_ended && self.format >= Self::OUTLASTS_QUIET {
                cluster.last_failover = None;
            }
            return Ok(reply);
        }
        if let Some(version) = replaces {
            let why = format!(
                "the request replaces configuration version {version}, but there is no such \
                 cluster"
            );
            return Err(Rejection::NotNow { why });
        }
        if self.clusters.len() >= Self::CLUSTERS {
            let why = format!(
                "the group already manages {} clusters, which is the limit",
                Self::CLUSTERS
            );
            return Err(Rejection::NotNow { why });
        }
        let before = self.retired.remove(&new.name);
        let mut cluster = ClusterState::new(new);
        cluster.archive = (self.format >= Self::OUTLASTS_QUIET).then(Vec::new);
        if let Some(Retired { epoch, next_seq, .. }) = before {
            // A command of the removed cluster's last attempt may still be in flight.
            (cluster.epoch, cluster.next_seq) = (epoch.next(), next_seq);
        }
        self.clusters.insert(cluster.definition.name.clone(), cluster.into());
        Ok(Reply::Version { version: 1 })
    }

    fn remove_cluster(&mut self, name: &ClusterName) -> Applied {
        let cluster = self.cluster_mut(name)?;
        cluster.no_attempt("removing the cluster")?;
        let purge = cluster.running_routine().filter(|it| it.item() == Some(&Item::Retire));
        if purge.is_none() {
            cluster.no_routine()?;
        }
        let purge = purge.map(|it| Box::new(Routine { todo: Default::default(), ..it.clone() }));
        let left = Retired { epoch: cluster.epoch, next_seq: cluster.next_seq, purge };
        self.clusters.remove(name);
        self.retired.insert(name.clone(), left);
        while self.retired.len() > Self::CLUSTERS {
            self.retired.pop_first();
        }
        Ok(Reply::Ok)
    }
}

impl ClusterState {
    pub(super) fn same_epoch(&self, wanted: Epoch) -> Result<(), Rejection> {
        match wanted == self.epoch {
            true => Ok(()),
            false => Err(Rejection::WrongEpoch { wanted, found: self.epoch }),
        }
    }

    pub(super) fn no_attempt(&self, what: &str) -> Result<(), Rejection> {
        match &self.attempt {
            None => Ok(()),
            Some(open) => Err(Rejection::NotNow {
                why: format!(
                    "{what} has to wait: failover or switchover {} is still running; if it cannot succeed, \
                     run `conclave abandon {}`",
                    open.id, open.id.cluster
                ),
            }),
        }
    }

    pub(super) fn open_attempt(&mut self, epoch: Epoch) -> Result<&mut Attempt, Rejection> {
        let found = self.epoch;
        match &mut self.attempt {
            Some(attempt) if attempt.epoch() == epoch => Ok(attempt),
            Some(_) => Err(Rejection::WrongEpoch { wanted: epoch, found }),
            None => {
                Err(Rejection::WrongStage { why: "no failover or switchover is running".into() })
            }
        }
    }
}

impl Pause {
    /// The name of the operator or the group that paused the cluster, with the reason.
    pub fn by(&self) -> String {
        let who = match &self.actor {
            Actor::Group => "the group",
            Actor::Operator { name } => name,
        };
        match self.reason.is_empty() {
            true => who.to_owned(),
            false => format!("{who} ({})", self.reason),
        }
    }
}

pub(super) fn wrong_stage(attempt: &Attempt, why: &str) -> Rejection {
    Rejection::WrongStage {
        why: format!("{} is in stage {}: {why}", attempt.id, attempt.stage.code()),
    }
}
