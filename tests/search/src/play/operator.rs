//! The operator who follows the printed remedies until writes are back.

use std::collections::BTreeSet;

use super::{Before, PATIENCE_MS, Play};
use crate::{
    Act, Fate, Statement, Status,
    act::At,
    remedy::{self, Resolve, Task},
};

/// The operator's rounds. A repair may need time to work, and one refusal may hide the next.
const ROUNDS: [Resolve; 12] = {
    use Resolve::{Commands as C, LastResort as L, Repairs as R};
    [C, R, R, R, L, R, L, R, L, R, L, R]
};

/// In so many rounds the operator abandons only an attempt that status calls stuck.
const PATIENT_ROUNDS: usize = 8;
/// After those rounds the operator gives a running attempt this much more time, beyond the forecast's.
const ATTEMPT_MS: u64 = 60_000;

impl Play<'_> {
    pub(super) fn follow_remedies(&mut self, before: &Before, since: u64) -> Result<(), String> {
        let mut refusal = String::new();
        for (round, resolve) in ROUNDS.into_iter().enumerate() {
            if round == PATIENT_ROUNDS {
                let is_running = |me: &mut Self| {
                    me.status().reasons.iter().any(|it| it.code == "gate.attempt_open")
                };
                self.wait(ATTEMPT_MS + before.catch_up_ms(), |me| !is_running(me));
                if self.writes_return(since, PATIENCE_MS) {
                    return Ok(());
                }
                // The managers may have refused a change of the cluster file.
                self.repaired.retain(|(condition, ..)| *condition != "never_promoted");
            }
            let tasks = self.tasks(&refusal, resolve, round >= PATIENT_ROUNDS);
            if tasks.is_empty() && resolve == Resolve::Commands {
                continue;
            }
            for task in tasks {
                self.outcome.remedies.push(format!("{task:?}"));
                refusal += &self.work(task)?;
            }
            if self.writes_return(since, PATIENCE_MS) {
                return Ok(());
            }
        }
        let codes: BTreeSet<String> = self.status().reasons.into_iter().map(|it| it.code).collect();
        self.broken(
            Statement::WayOut,
            format!("no writes after the remedies; status shows {codes:?}"),
        );
        Ok(())
    }

    /// The tasks that status and the refusals so far name.
    pub(super) fn tasks(
        &mut self,
        refusal: &str,
        resolve: Resolve,
        is_impatient: bool,
    ) -> Vec<Task> {
        let status = self.status();
        let is_down = !self.site.is_running(&self.primary);
        let mut tasks = remedy::read_output(refusal, resolve);
        tasks.extend(status.reasons.iter().flat_map(|it| remedy::read(it, is_down, resolve)));
        if status.primary.is_empty() && status.reasons.is_empty() {
            // The command line tells the operator to start the managers.
            tasks.extend([Task::Start, Task::Repair(None)]);
        }
        // Slow ackers are no fault that status names, and the operator knows of them.
        let is_named = status.reasons.iter().any(|it| it.code == "problem.last_acker_lost");
        if !is_down && !is_named && resolve >= Resolve::Repairs && self.is_starved() {
            tasks.insert(Task::Repair(None));
        }
        let is_stuck = status.reasons.iter().any(|it| it.code == "problem.attempt_stuck");
        // A loss of the guarantee comes last, and only after the repair of every replica has been tried.
        tasks.retain(|it| {
            is_impatient && self.has_unrepairable_replicas(&status) || *it != Task::LowerAcks
        });
        tasks.retain(|it| {
            is_stuck || is_impatient || !matches!(it, Task::Command(words) if words[0] == "abandon")
        });
        remedy::in_order(tasks)
    }

    /// Whether every replica has errant transactions that only a rebuild by hand removes: on MariaDB, or with a table that no clone copies.
    fn has_unrepairable_replicas(&self, status: &Status) -> bool {
        let errant = status.reasons.iter().filter(|it| it.code == "problem.errant").count();
        let has_other_engine = self
            .story
            .conditions
            .iter()
            .any(|(it, _)| matches!(it.name, "myisam_table" | "memory_table"));
        (self.story.cluster.is_mariadb || has_other_engine)
            && errant + self.lost.len() + 1 >= self.story.cluster.servers
    }

    /// Returns the refusal of a command.
    pub(super) fn work(&mut self, task: Task) -> Result<String, String> {
        self.attend();
        match task {
            Task::RepairNetwork => self.act(Act::RepairNetwork, "db1", "db1")?,
            Task::LowerAcks => {
                self.has_accepted_loss = true;
                self.act(Act::LowerAcks, "db1", "db1")?;
            }
            Task::Start => {
                self.reports_at_start.get_or_insert_with(|| self.site.reports().len());
                self.act(Act::Mend, "db1", "db1")?;
            }
            Task::GiveSource => {
                if self.lost.contains(&self.primary) {
                    self.perform(&[(At::All, Act::Sql(remedy::CLOSE))], "db1")?;
                }
                self.perform(&[(At::All, Act::GiveSource)], &self.primary.clone())?
            }
            Task::RepairWitnesses => self.act(Act::Witnesses(Fate::Repair), "db1", "db1")?,
            // The remedy asks for it only if the variable is on, and MariaDB has no such variable.
            Task::Sql(_, remedy::GO_ONLINE) if self.story.cluster.is_mariadb => {}
            Task::Sql(server, statement) => self.act(Act::Sql(statement), &server, &server)?,
            Task::Restart(server) => {
                self.act(Act::Stop, &server, &server)?;
                self.act(Act::Start, &server, &server)?;
            }
            Task::Repair(server) => self.repair(server.as_deref())?,
            Task::Command(words) => {
                let words: Vec<&str> = words.iter().map(String::as_str).collect();
                self.has_accepted_loss |=
                    words.iter().any(|it| ["--accept-loss", "--to"].contains(it));
                if let ["rejoin", _, server, "--discard-all"] = words[..] {
                    self.backed_up.insert(server.into());
                }
                return Ok(self
                    .site
                    .conclave(&words)
                    .err()
                    .map_or_else(String::new, |it| it + ". "));
            }
        }
        Ok(String::new())
    }

    /// Finishes the job, ends the conditions that an administrator can end, and starts replication. A replica with a
    /// stopped receiver during a failover stays as it is.
    fn repair(&mut self, only: Option<&str>) -> Result<(), String> {
        let is_meant = |server: &&String| only.is_none_or(|only| only == *server);
        self.do_job(usize::MAX)?;
        for (condition, servers) in &self.story.conditions {
            for server in servers.iter().filter(is_meant) {
                if self.repaired.insert((condition.name, server.clone(), self.primary.clone())) {
                    self.perform(condition.repair, server)?;
                }
            }
        }
        let reasons = self.status().reasons;
        let broken = reasons.iter().filter(|it| it.code == "problem.replica_broken");
        for server in broken.filter_map(|it| it.server.as_ref()).filter(is_meant) {
            // docs/operating/mariadb.md has this remedy for a local statement.
            if self.story.cluster.is_mariadb
                && self.story.triggers.iter().any(|it| it.name == "storm_errant_write")
            {
                self.act(Act::Sql("SET GLOBAL gtid_strict_mode = OFF"), server, server)?;
            }
            self.act(Act::Sql("START REPLICA"), server, server)?;
        }
        Ok(())
    }
}
