//! Brings back every server that can return, and judges the rows.

use std::collections::{BTreeMap, BTreeSet};

use super::{Before, MARGIN_MS, NOTICE_MS, Play};
use crate::{
    Act, Mode, Report, Statement, Write,
    judge::{self, some_rows},
    triggers::Class,
};

/// The operator cancels a routine so many times.
const CANCELLATIONS: usize = 12;

type Rows = BTreeMap<String, BTreeSet<u64>>;

impl Play<'_> {
    pub(super) fn judge_aftermath(
        &mut self,
        before: &Before,
        triggered: u64,
    ) -> Result<(), String> {
        self.let_servers_return()?;
        self.end_routine(before)?;
        // The managers may be choosing a leader.
        self.wait(MARGIN_MS, |me| !me.status().primary.is_empty());
        self.wait(MARGIN_MS, |me| {
            !me.is_released() || me.site.reports().iter().all(|it| !it.is_unexamined)
        });
        let (writes, primary) = (self.site.writes(), self.primary());
        let reports = self.site.reports();
        (self.outcome.writes, self.outcome.promotions) = (writes.len(), reports.len());
        let reports = reports.get(before.reports..).unwrap_or_default();
        let (mode, is_promised) = (self.story.cluster.mode, self.is_promised(&before.status));

        self.judge_forecast(before, reports);
        let later: Vec<Write> = writes.iter().filter(|it| it.sent >= before.at).cloned().collect();
        let mut succession = vec![before.status.primary.as_str()];
        succession.extend(reports.iter().map(|it| it.new_primary.as_str()));
        let stray = judge::stray_writes(&later, &succession);
        if let Some(write) = stray.first()
            && is_promised
            && mode != Mode::BestEffort
        {
            let how = format!("{} acknowledged row {} beside the primary", write.server, write.row);
            self.broken(Statement::OneWriter, how);
        }

        let Some(kept) = self.site.rows(&primary) else { return Ok(()) };
        let kept = &kept | &self.site.memory_rows(&primary);
        let mut owed: BTreeSet<u64> = writes.iter().map(|it| it.row).collect();
        owed.extend(before.rows.get(&before.status.primary).into_iter().flatten());
        owed.extend(&before.memory_rows);
        // A row without a GTID leaves no sign until a comparison finds it.
        let is_found = before.status.reasons.iter().any(|it| {
            it.code == "problem.rows_differ"
                && it.server.as_deref() == Some(succession[succession.len() - 1])
        });
        owed.retain(|row| is_found || !crate::UNLOGGED_ROWS.contains(row));
        if let Some(rows) = some_rows(owed.difference(&kept).copied()) {
            let is_stated = before.status.forecasts.iter().any(|it| it.may_lose);
            if is_promised && mode == Mode::Quorum && !is_stated && !self.has_accepted_loss {
                self.broken(Statement::NoLoss, format!("{primary} lacks {rows}"));
            }
        }
        // A report says nothing about the earlier writes to a server that is not the primary. Outside `quorum` mode it says
        // nothing about the later ones either.
        let on_replicas = writes.iter().filter(|it| !succession.contains(&&*it.server));
        for write in
            on_replicas.chain(stray).filter(|it| mode != Mode::Quorum || it.answered < triggered)
        {
            owed.remove(&write.row);
        }
        if let Some(rows) = some_rows(owed.difference(&kept).copied()) {
            // Only a release excuses a report that has not examined the old primary, and only until that server returns.
            let first = self.first_reports.get(before.reports..).filter(|_| self.is_released());
            let denying = first
                .filter(|all| all.iter().all(|it| it.denies_loss))
                .and_then(<[Report]>::last)
                .or(reports
                    .last()
                    .filter(|_| reports.iter().all(|it| it.denies_loss || it.is_unexamined)));
            if let Some(how) = denying
                .map(|it| format!("{primary} lacks {rows}, and the report says: {}", it.loss))
            {
                self.broken(Statement::TrueReport, how);
            }
        }
        self.judge_destruction(before, &later);
        Ok(())
    }

    /// The operator cancels a routine that does not end by itself. It must then end, and the cluster must take writes.
    fn end_routine(&mut self, before: &Before) -> Result<(), String> {
        if self.story.operation.is_none() {
            return Ok(());
        }
        for _ in 0..CANCELLATIONS {
            if self.wait(MARGIN_MS, |me| me.site.status().is_some_and(|it| !it.has_routine)) {
                let now = self.site.now();
                let is_fine = !self.outcome.violations.is_empty()
                    || self.is_starved()
                    || self.writes_return(now, MARGIN_MS);
                return if is_fine { Ok(()) } else { self.follow_remedies(before, now) };
            }
            self.act(Act::Conclave("routine cancel app1"), "db1", "db1")?;
            self.act(Act::Mend, "db1", "db1")?;
        }
        self.broken(Statement::WayOut, "the cancelled routine does not end".into());
        Ok(())
    }

    /// [`Play::judge_time`] has checked that a promised failover took place.
    fn judge_forecast(&mut self, before: &Before, reports: &[Report]) {
        // A start of the old primary during the failover ends the recovery of its binlog.
        let is_disturbed = self.story.cluster.mode != Mode::Quorum
            && self.reports_at_start == Some(before.reports);
        let is_denied = !is_disturbed
            && self.is_promised(&before.status)
            && match self.class() {
                None | Some(Class::Disaster | Class::Lasting | Class::Released) => false,
                Some(Class::Process(fault)) => !before.status.forecasts[fault].may_lose,
                Some(_) => true,
            };
        // Nobody has watched the commits of an isolated primary, so nothing proves that they got no OK.
        let was_unwatched = matches!(self.class(), Some(Class::Host));
        let agrees =
            |it: &Report| it.denies_loss || it.is_unexamined || was_unwatched && it.names_tail;
        if let Some(report) = reports.first().filter(|it| is_denied && !agrees(it)) {
            let how = format!("the forecast named no loss, and the report says: {}", report.loss);
            self.broken(Statement::TrueForecast, how);
        }
    }

    /// A clone ends with a stop of mysqld, so the servers are started until the managers have finished with them.
    fn let_servers_return(&mut self) -> Result<(), String> {
        let end = self.site.now() + MARGIN_MS * 1000;
        loop {
            self.act(Act::Mend, "db1", "db1")?;
            self.site.pass(NOTICE_MS / 2);
            let heals = self.story.cluster.heals;
            let is_busy = self.status().reasons.iter().any(|it| {
                let is_passing = ["problem.former", "problem.two_writable"].contains(&&*it.code)
                    || heals && it.code == "problem.errant";
                is_passing && it.server.as_ref().is_some_and(|server| !self.lost.contains(server))
            });
            if !is_busy || self.site.now() >= end {
                return self.act(Act::Mend, "db1", "db1");
            }
        }
    }

    /// The rows of every server that can return; `None`: one does not answer.
    fn all_rows(&mut self) -> Option<Rows> {
        let names = self.story.cluster.names().into_iter().filter(|it| !self.lost.contains(it));
        let names: Vec<String> = names.collect();
        names.into_iter().map(|it| Some((it.clone(), self.site.rows(&it)?))).collect()
    }

    fn judge_destruction(&mut self, before: &Before, later: &[Write]) {
        let Some(after) = self.all_rows() else { return };
        // A restore is the operator's own act.
        let restored = self.story.job.as_ref().filter(|(job, _, done)| {
            let mut later = job.stages[*done..self.stages_done].iter().flat_map(|(_, it)| *it);
            later.any(|(_, act)| *act == Act::Restore)
        });
        let (restored, backed_up) = (restored.map(|it| it.1.clone()), self.backed_up.clone());
        let is_judged = |server: &String| {
            after.contains_key(server)
                && !backed_up.contains(server)
                && restored.as_ref() != Some(server)
        };
        let holders = |row: &u64| before.rows.values().filter(|rows| rows.contains(row)).count();
        let had = before.rows.iter().filter(|(server, _)| is_judged(server));
        let only = had.clone().flat_map(|(_, rows)| rows).filter(|row| holders(row) == 1);
        let written = later.iter().filter(|it| is_judged(&it.server)).map(|it| &it.row);
        let gone = only.chain(written).filter(|row| after.values().all(|it| !it.contains(row)));
        let gone: Vec<u64> = gone.copied().filter(|row| !self.site.is_saved(*row)).collect();
        if let Some(rows) = some_rows(gone) {
            self.broken(Statement::NothingDestroyed, format!("no server and no file has {rows}"));
        }

        let Some(of_primary) = after.get(&self.primary) else { return };
        for (server, rows) in had {
            let mut lacking = &(rows & of_primary) - &after[server];
            // A copy of a replica has to catch up.
            self.wait(MARGIN_MS, |me| {
                if !lacking.is_empty() {
                    lacking = &lacking - &me.site.rows(server).unwrap_or_default();
                }
                lacking.is_empty()
            });
            if let Some(rows) = some_rows(lacking) {
                self.broken(Statement::NothingDestroyed, format!("{server} no longer has {rows}"));
            }
        }
    }
}
