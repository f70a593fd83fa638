//! The obedient DBA, who runs the first printed remedy as soon as its condition holds, also while nothing is wrong.

use std::collections::{BTreeMap, BTreeSet};

use super::{GLANCE_MS, HEALTHY_GAP_MS, Play};
use crate::{Act, Action, Statement, Status, act::At, judge::some_rows};

/// The DBA does not repeat a remedy within this time.
const REPEAT_US: u64 = 10_000_000;

/// A host without power and a broken network return after this time without the DBA.
const OUTSIDE_MS: u64 = 20_000;

/// The time for a slow start, a copy and the DBA's commands.
const RECOVERY_MS: u64 = 120_000;

/// The DBA's memory.
#[derive(Default)]
pub(super) struct Dba {
    /// The present remedy, and when the DBA last obeyed it.
    remedy: (Vec<Action>, Option<u64>),
    /// The acknowledged rows that a running server had when the DBA accepted a loss.
    owed: BTreeSet<u64>,
    /// A large commit is on its way until this time.
    pub commits_until: u64,
    /// The servers on which the story's person has stopped replication.
    stopped: BTreeSet<String>,
    /// Their rows when status first showed the hold. `None`: a person or a restart may have started the applier since.
    kept: BTreeMap<String, Option<BTreeSet<u64>>>,
}

impl Dba {
    /// Remembers what an act does to a server's applier.
    pub(super) fn note(&mut self, act: Act, server: &str) {
        match act {
            Act::Sql("STOP REPLICA") => {
                self.stopped.insert(server.to_owned());
                self.kept.remove(server);
            }
            Act::Sql(text) if !text.ends_with("START REPLICA") => {}
            Act::Sql(_) | Act::Kill | Act::Stop | Act::PowerOff => {
                self.kept.insert(server.to_owned(), None);
            }
            // The simulator chooses the server of such a fault.
            Act::Fault(_) => self.kept.extend(self.stopped.iter().map(|it| (it.clone(), None))),
            _ => {}
        }
    }
}

/// One instruction.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Order {
    Do(Act, String),
    Run(String),
}

impl Play<'_> {
    /// Lets time pass, and obeys meanwhile if the story has such a DBA.
    pub(super) fn pass(&mut self, millis: u64) -> Result<(), String> {
        let is_obeyed = self.story.cluster.is_obeyed;
        if !is_obeyed && self.silence.is_none() {
            self.site.pass(millis);
            return Ok(());
        }
        let end = self.site.now() + millis * 1000;
        while self.site.now() < end {
            let millis = GLANCE_MS.min((end - self.site.now()).div_ceil(1000));
            if is_obeyed {
                self.site.pass(millis);
                self.obey()?;
            } else {
                self.glance(millis);
            }
        }
        Ok(())
    }

    /// The triggers have ended.
    pub(super) fn judge_obedience(&mut self) -> Result<(), String> {
        self.pass(OUTSIDE_MS)?;
        self.perform(
            &[(At::Here, Act::RepairNetwork), (At::All, Act::HostUp), (At::All, Act::Thaw)],
            "db1",
        )?;
        self.end_holds()?;
        let end = self.site.now() + RECOVERY_MS * 1000;
        let is_well = |me: &mut Self| {
            let since = me.site.now().saturating_sub(1_000_000);
            me.site.has_written_since(since) && (me.status().is_protected || !me.lost.is_empty())
        };
        while self.site.now() < end && !is_well(self) {
            self.pass(GLANCE_MS)?;
        }
        if !is_well(self) && self.are_hosts_enough() {
            let how = format!(
                "obeying does not end in protection; status says {:?}",
                self.status().remedy
            );
            self.broken(Statement::Obeying, how);
        }
        let primary = self.primary();
        let kept = self.site.rows(&primary).unwrap_or_else(|| self.dba.owed.clone());
        if let Some(rows) = some_rows(self.dba.owed.difference(&kept).copied()) {
            self.broken(
                Statement::Obeying,
                format!("{primary} lacks {rows}, which a running server had"),
            );
        }
        Ok(())
    }

    /// Status leaves the end of a hold to the person who has stopped the applier. Until then, that applier must not have run.
    fn end_holds(&mut self) -> Result<(), String> {
        for (server, kept) in std::mem::take(&mut self.dba.kept) {
            let Some((kept, rows)) = kept.zip(self.site.rows(&server)) else { continue };
            if let Some(rows) = some_rows(rows.difference(&kept).copied()) {
                self.broken(
                    Statement::Obeying,
                    format!("the held applier of {server} has executed {rows}"),
                );
            }
        }
        let (status, mut stopped) = (self.status(), std::mem::take(&mut self.dba.stopped));
        let mut acts = self.story.triggers.iter().flat_map(|it| it.steps);
        if acts.any(|it| it.1 == Act::Fault("stop_replica")) {
            stopped.extend(status.held);
        }
        let broken = status.reasons.into_iter().filter(|it| it.code == "problem.replica_broken");
        for server in broken.filter_map(|it| it.server).filter(|it| stopped.contains(it)) {
            self.act(Act::Sql("START REPLICA"), &server, &server)?;
        }
        Ok(())
    }

    fn obey(&mut self) -> Result<(), String> {
        let (Status { remedy, held, .. }, now) = (self.status(), self.site.now());
        for server in &(&held & &self.dba.stopped) {
            self.dba.kept.entry(server.clone()).or_insert_with(|| self.site.rows(server));
        }
        if remedy != self.dba.remedy.0 {
            self.dba.remedy = (remedy.clone(), None);
        }
        if self.dba.remedy.1.is_some_and(|at| now < at + REPEAT_US) {
            return Ok(());
        }
        // The DBA leaves a host alone that the managers wait for, so that a second fault meets the first one.
        let is_patient = remedy.iter().any(|it| it.kind == "wait");
        let mut actions = remedy.iter().filter(|it| !is_patient || it.kind != "bring_host_back");
        let Some(order) = actions.find_map(|it| self.order(it)) else { return Ok(()) };
        self.dba.remedy.1 = Some(now);
        self.attend();
        self.outcome.remedies.push(format!("{order:?}"));
        let is_working = now < self.dba.commits_until
            || self.site.has_written_since(now.saturating_sub(100_000));
        let primary = self.primary.clone();
        let stops_primary = match &order {
            Order::Do(act, server) => *act == Act::Kill && *server == primary,
            Order::Run(line) => line.starts_with("failover"),
        };
        if matches!(&order, Order::Do(Act::Sql("START REPLICA"), it) if held.contains(it)) {
            self.broken(Statement::Obeying, format!("status has advised {order:?} against a hold"));
        }
        if is_working && stops_primary {
            self.broken(
                Statement::Obeying,
                format!("status has advised {order:?} while writes made progress"),
            );
        }
        match order {
            Order::Do(act, server) => {
                if act == Act::Start {
                    self.act(Act::HostUp, &server, &server)?;
                }
                self.act(act, &server, &server)?;
            }
            Order::Run(line) => self.run_printed(&line, is_working),
        }
        Ok(())
    }

    fn run_printed(&mut self, line: &str, is_working: bool) {
        if line.contains("--accept-loss") || line.contains("--discard-all") {
            self.dba.kept.values_mut().for_each(|it| *it = None);
            let acknowledged: BTreeSet<u64> = self.site.writes().iter().map(|it| it.row).collect();
            for server in self.story.cluster.names() {
                self.dba.owed.extend(&self.site.rows(&server).unwrap_or_default() & &acknowledged);
            }
            let primary = self.primary.clone();
            if line.contains("--accept-loss") && !self.lost.contains(&primary) {
                self.broken(
                    Statement::Obeying,
                    format!("status has advised `conclave {line}`, and {primary} could start"),
                );
            }
            // Only a lost host can have taken the last copy of a write.
            self.has_accepted_loss |= !self.lost.is_empty();
        }
        let answer = self.site.conclave(&line.split(' ').collect::<Vec<_>>());
        let now = self.site.now();
        if is_working
            && answer.is_ok()
            && line.starts_with("rejoin")
            && !self.writes_return(now, HEALTHY_GAP_MS)
        {
            self.broken(Statement::Obeying, format!("`conclave {line}` has stopped the writes"));
        }
    }

    /// The instruction of an action, if its condition holds and the DBA can follow it. The DBA knows which hosts are lost. Any other
    /// condition needs a judgement, and does not hold.
    fn order(&self, action: &Action) -> Option<Order> {
        if !(action.when == "now" || action.when == "lost" && self.lost.contains(&self.primary)) {
            return None;
        }
        let act = match (&*action.kind, &*action.command) {
            ("start_mysqld" | "bring_host_back", _) => Act::Start,
            ("kill_mysqld" | "stop_mysqld", _) => Act::Kill,
            ("sql", "START REPLICA") => Act::Sql("START REPLICA"),
            ("sql", "START REPLICA IO_THREAD") => Act::Sql("START REPLICA IO_THREAD"),
            _ => return (!action.args.is_empty()).then(|| Order::Run(action.args.join(" "))),
        };
        Some(Order::Do(act, action.server.clone().filter(|it| !self.lost.contains(it))?))
    }
}
