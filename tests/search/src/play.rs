//! Performs a story on a site, and judges it.

mod aftermath;
mod lasting;
mod obedience;
mod operator;

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    Act, Fate, Mode, Silence, Site, Statement, Status, Story, Violation,
    act::{At, Steps},
    conditions::Condition,
    judge,
    triggers::Class,
};

/// Status shows an operator's act within this time.
const NOTICE_MS: u64 = 3_000;
/// The longest gap in the commits of a healthy primary. A switchover may block writes for five seconds.
const HEALTHY_GAP_MS: u64 = 6_000;
/// Writes must be back within this time and one and a half times the forecast's backlog.
const MARGIN_MS: u64 = 10_000;
/// Without a promise, the operator turns to the remedies after this time.
const PATIENCE_MS: u64 = 5_000;
const GLANCE_MS: u64 = 250;

/// The result of a story.
#[derive(Clone, Debug, Default)]
pub struct Outcome {
    /// The broken statements.
    pub violations: Vec<Violation>,
    /// Status said "protected" before the triggers.
    pub was_protected: bool,
    /// It did, and the operator has accepted no loss since.
    pub is_promise_due: bool,
    /// The problems and refusals that status named before the triggers.
    pub warnings: Vec<String>,
    /// The failovers and switchovers that chose a new primary.
    pub promotions: usize,
    /// The acknowledged writes.
    pub writes: usize,
    /// The events that ended without a person.
    pub unattended: usize,
    /// The remedies that the operator followed.
    pub remedies: Vec<String>,
}

/// Performs the story.
///
/// # Errors
/// The site has failed, so there is no verdict.
pub fn play(story: &Story, site: &mut dyn Site) -> Result<Outcome, String> {
    let mut play = Play {
        story,
        site,
        primary: "db1".into(),
        lost: BTreeSet::new(),
        repaired: BTreeSet::new(),
        stages_done: 0,
        has_accepted_loss: false,
        reports_at_start: None,
        first_reports: Vec::new(),
        backed_up: BTreeSet::new(),
        dba: obedience::Dba::default(),
        silence: None,
        sampled_at: 0,
        outcome: Outcome::default(),
    };
    let began = play.site.now();
    play.prepare()?;
    play.judge_calm(began);
    play.silence = Some(Silence::default());
    let before = play.look();
    play.outcome.was_protected = before.status.is_protected;
    play.outcome.warnings = before.status.reasons.iter().map(|it| it.sentence.clone()).collect();
    if let Some((operation, server, millis)) = &story.operation {
        play.act(Act::Begin(*operation), server, server)?;
        play.backed_up.extend((*operation == crate::Operation::Rebuild).then(|| server.clone()));
        // The primary replays the errant transactions of a candidate that the operator has named.
        let deletes = story
            .conditions
            .iter()
            .any(|(it, on)| it.name == "errant_delete" && on.contains(server));
        let is_replayed = deletes
            && *operation == crate::Operation::Switchover
            && story.cluster.mode != Mode::Quorum;
        play.backed_up.extend(is_replayed.then(|| before.status.primary.clone()));
        play.pass(*millis)?;
    }
    let triggered = play.site.now();
    for trigger in &story.triggers {
        let primary = play.primary();
        play.perform(trigger.steps, &primary)?;
    }
    let struck = play.site.now();
    play.first_reports = play.site.reports();
    // Slow or stopped ackers are no failure of the primary.
    let is_judged = !story.triggers.is_empty() || !play.is_starved();
    let is_back = match play.class() {
        _ if story.cluster.is_obeyed => play.judge_obedience().map(|()| true)?,
        Some(Class::Lasting) => play.judge_lasting(struck)?,
        _ => !is_judged || play.judge_time(&before, struck),
    };
    if !is_back {
        play.follow_remedies(&before, struck)?;
    }
    // The aftermath begins with a person's work, so the healing gets its time first.
    play.wait(if story.cluster.heals { MARGIN_MS } else { 0 }, |me| {
        !me.lost.is_empty() || !me.silence.as_ref().is_some_and(Silence::is_waiting)
    });
    play.judge_aftermath(&before, triggered)?;
    play.outcome.unattended = play.silence.as_ref().map_or(0, |it| it.events);
    play.outcome.is_promise_due =
        play.outcome.was_protected && !play.has_accepted_loss && !play.is_released();
    Ok(play.outcome)
}

struct Play<'a> {
    story: &'a Story,
    site: &'a mut dyn Site,
    /// The primary that status has named last.
    primary: String,
    /// The servers whose hosts never return.
    lost: BTreeSet<String>,
    /// The conditions that the operator has ended, each with its server and the primary of that time.
    repaired: BTreeSet<(&'static str, String, String)>,
    stages_done: usize,
    has_accepted_loss: bool,
    /// The number of reports when the operator first started stopped servers as a remedy.
    reports_at_start: Option<usize>,
    /// The reports directly after the triggers, before an old primary's return could correct them.
    first_reports: Vec<crate::Report>,
    /// The servers that the operator has backed up, because a remedy said so.
    backed_up: BTreeSet<String>,
    dba: obedience::Dba,
    /// It begins with the triggers.
    silence: Option<Silence>,
    /// The time of the last sample of status.
    sampled_at: u64,
    outcome: Outcome,
}

/// What the user saw just before the triggers.
struct Before {
    at: u64,
    status: Status,
    rows: BTreeMap<String, BTreeSet<u64>>,
    /// The primary's rows in MEMORY tables.
    memory_rows: BTreeSet<u64>,
    reports: usize,
    /// The clients had got recent answers.
    was_writing: bool,
}

impl Before {
    /// The time that the judge allows for the longest backlog in a forecast.
    fn catch_up_ms(&self) -> u64 {
        self.status.forecasts.iter().map(|it| it.backlog_ms).max().unwrap_or(0) * 3 / 2
    }
}

impl Play<'_> {
    fn prepare(&mut self) -> Result<(), String> {
        // The managers cannot see a change on a host that refuses SSH, so the host's own changes come earlier.
        let ends_ssh = |it: &Condition| it.steps.iter().any(|(_, act)| *act == Act::Ssh(false));
        let changes_host = |it: &Condition| {
            it.steps.iter().any(|(_, act)| matches!(act, Act::Systemd | Act::OptionFile(_)))
        };
        let mut conditions: Vec<_> = self.story.conditions.iter().collect();
        conditions.sort_by_key(|(it, _)| ends_ssh(it));
        for (condition, servers) in conditions {
            if ends_ssh(condition) && self.story.conditions.iter().any(|(it, _)| changes_host(it)) {
                self.perform(&[(At::Here, Act::Weeks)], "db1")?;
            }
            servers.iter().try_for_each(|server| self.perform(condition.steps, server))?;
        }
        if !self.story.conditions.is_empty() {
            self.perform(&[(At::Here, Act::Weeks)], "db1")?;
        }
        self.do_job(self.story.job.as_ref().map_or(0, |(_, _, done)| *done))
    }

    /// Does the stages of the job, until so many are done.
    fn do_job(&mut self, until: usize) -> Result<(), String> {
        let Some((job, server, _)) = &self.story.job else { return Ok(()) };
        for (_, steps) in job.stages.iter().take(until).skip(self.stages_done) {
            self.perform(steps, server)?;
            self.site.pass(NOTICE_MS);
            self.stages_done += 1;
        }
        Ok(())
    }

    fn perform(&mut self, steps: Steps, here: &str) -> Result<(), String> {
        for (at, act) in steps {
            let names = self.story.cluster.names();
            let servers = match at {
                At::Here => vec![here.to_owned()],
                At::Primary => vec![self.primary()],
                At::First => names[..1].to_vec(),
                At::All => names,
                At::Other => {
                    let others = names.into_iter().filter(|it| it != here && *it != self.primary);
                    others.take(1).collect()
                }
            };
            for server in servers {
                self.act(*act, &server, here)?;
            }
        }
        Ok(())
    }

    fn act(&mut self, act: Act, server: &str, named: &str) -> Result<(), String> {
        let names = self.story.cluster.names();
        let mut living = names.iter().filter(|it| !self.lost.contains(*it));
        // A mend also starts each mysqld that is down.
        if !(act.is_accident() || act == Act::Mend && living.all(|it| self.site.is_running(it))) {
            self.attend();
        } else if matches!(act, Act::Mend | Act::HostUp | Act::RepairNetwork | Act::Thaw) {
            self.status();
            self.silence.iter_mut().for_each(Silence::relieve);
        }
        self.dba.note(act, server);
        match act {
            Act::Wait(millis) => self.pass(millis)?,
            Act::LargeCommit(millis) => {
                self.dba.commits_until = self.site.now() + millis * 1000;
                self.site.perform(act, server, named)?;
            }
            Act::WaitUpTo(millis) => {
                let drawn = (self.story.seed ^ self.site.now()).wrapping_mul(0x9e37_79b9_7f4a_7c15);
                self.pass((drawn >> 32) % millis)?;
            }
            Act::AwaitPromotion => _ = self.wait(PATIENCE_MS, |me| me.primary() != server),
            Act::Conclave(line) => {
                let line = line.replace("SERVER", named);
                // A refusal ends this stage, and the operator goes on.
                drop(self.site.conclave(&line.split(' ').collect::<Vec<_>>()));
            }
            // One server must survive, or no primary is possible.
            Act::Destroy | Act::LoseSite | Act::LoseHost
                if self.lost.len()
                    + 1
                    + usize::from(self.story.has(Act::Begin(crate::Operation::Remove)))
                    >= self.story.cluster.servers => {}
            act => {
                self.lost.extend(
                    matches!(act, Act::Destroy | Act::LoseSite | Act::LoseHost)
                        .then(|| server.to_owned()),
                );
                self.site.perform(act, server, named)?;
            }
        }
        Ok(())
    }

    /// A person acts.
    fn attend(&mut self) {
        let now = self.site.now();
        self.silence.iter_mut().for_each(|it| it.attend(now));
    }

    /// Takes a sample of status unless this moment has one, and lets a moment pass.
    fn glance(&mut self, millis: u64) {
        if self.silence.is_some() && self.sampled_at != self.site.now() {
            self.status();
        }
        self.site.pass(millis);
    }

    fn status(&mut self) -> Status {
        let (status, now) = (self.site.status().unwrap_or_default(), self.site.now());
        self.sampled_at = now;
        if let Some(Err(how)) = self.silence.as_mut().map(|it| it.see(&status, now)) {
            self.broken(Statement::NoCommand, how);
        }
        if !status.primary.is_empty() {
            self.primary.clone_from(&status.primary);
        }
        status
    }

    fn primary(&mut self) -> String {
        self.status();
        self.primary.clone()
    }

    /// Whether the condition comes true within the time.
    fn wait(&mut self, millis: u64, mut is_so: impl FnMut(&mut Self) -> bool) -> bool {
        let end = self.site.now() + millis * 1000;
        while !is_so(self) {
            if self.site.now() >= end {
                return false;
            }
            self.glance(GLANCE_MS);
        }
        true
    }

    fn writes_return(&mut self, since: u64, millis: u64) -> bool {
        self.wait(millis, |me| me.site.has_written_since(since))
    }

    fn broken(&mut self, statement: Statement, how: String) {
        self.outcome.violations.push(Violation { statement, how });
    }

    /// The primary's rows are read last, so it has every row that a replica got from it.
    fn look(&mut self) -> Before {
        let primary = self.primary();
        let mut names = self.story.cluster.names();
        names.sort_by_key(|name| *name == primary);
        let rows =
            names.into_iter().filter_map(|it| Some((it.clone(), self.site.rows(&it)?))).collect();
        let (memory_rows, reports) = (self.site.memory_rows(&primary), self.site.reports().len());
        let was_writing =
            self.site.has_written_since(self.site.now().saturating_sub(NOTICE_MS * 1000));
        Before {
            was_writing,
            rows,
            memory_rows,
            reports,
            status: self.status(),
            at: self.site.now(),
        }
    }

    /// Whether the conditions and the job can stop the commits without any help from the managers.
    fn is_starved(&self) -> bool {
        self.is_starved_without(0)
    }

    /// The same with so many replicas fewer.
    fn is_starved_without(&self, lost: usize) -> bool {
        let by_job = self.story.job.as_ref().map_or(0, |(job, ..)| job.stopped_ackers)
            + usize::from(self.story.has(Act::Begin(crate::Operation::Rebuild)));
        // The managers cannot start replication on a restarted server that takes no connections.
        let stops = |it: &Condition| it.stops_acks || by_job > 0 && it.name == "no_new_connections";
        let stopping = self.story.conditions.iter().filter(|(it, _)| stops(it));
        let stopped: BTreeSet<&String> = stopping.flat_map(|(_, servers)| servers).collect();
        // The sessions that wait for a slow acker may take the connection that another acker needs.
        let is_crowded = self.story.has(Act::SlowReceiver(true))
            && self.story.conditions.iter().any(|(it, _)| it.name == "few_connections");
        let cluster = self.story.cluster;
        let replicas = (cluster.servers - 1).saturating_sub(stopped.len() + by_job + lost);
        let has_no_acker = match (cluster.has_witnesses, cluster.is_mariadb) {
            (false, _) => is_crowded || replicas == 0,
            (true, false) => is_crowded || replicas + self.working_witnesses() < 2,
            (true, true) => self.working_witnesses() < 2,
        };
        stopped.iter().any(|it| *it == "db1")
            || self.story.cluster.mode == Mode::Quorum && has_no_acker
    }

    /// The number of witnesses that no condition keeps from acknowledging.
    fn working_witnesses(&self) -> usize {
        let stopping = self.story.conditions.iter().flat_map(|(condition, servers)| {
            servers.iter().filter(|server| {
                condition.steps.iter().any(|(_, act)| match act.fate() {
                    None | Some(Fate::Wipe | Fate::Repair) => false,
                    Some(Fate::Unroute) => **server == self.primary,
                    Some(Fate::Kill | Fate::Pause | Fate::PowerOff | Fate::Lose | Fate::Fill) => {
                        true
                    }
                })
            })
        });
        3_usize.saturating_sub(stopping.collect::<BTreeSet<_>>().len())
    }

    /// Whether a slow applier or receiver has had no work, so that no forecast can know its speed.
    fn has_unseen_slow_replica(&self) -> bool {
        let on = |is_it: fn(&Condition) -> bool| -> BTreeSet<&String> {
            self.story
                .conditions
                .iter()
                .filter(|(it, _)| is_it(it))
                .flat_map(|(_, servers)| servers)
                .collect()
        };
        !on(|it| it.name == "lagging_applier")
            .is_disjoint(&on(|it| it.stops_acks || it.name == "stopped_applier"))
            || !on(|it| it.name == "lagging_receiver")
                .is_disjoint(&on(|it| it.stops_acks && it.name != "lagging_receiver"))
    }

    /// No trigger has struck yet.
    fn judge_calm(&mut self, began: u64) {
        let now = self.site.now();
        if self.is_starved() {
            return;
        }
        self.writes_return(now, HEALTHY_GAP_MS);
        let gap = judge::longest_gap(&self.site.writes(), (began, self.site.now()));
        if gap >= HEALTHY_GAP_MS {
            self.broken(Statement::NoHarm, format!("commits stopped for {gap} ms without a fault"));
        }
    }

    fn class(&self) -> Option<Class> {
        match self.story.triggers[..] {
            [] => None,
            [only]
                if matches!(only.class, Class::Interruption | Class::Lasting)
                    || !self
                        .story
                        .operation
                        .iter()
                        .any(|it| it.0.changes_forecast(self.story.cluster)) =>
            {
                Some(only.class)
            }
            _ => Some(Class::Disaster),
        }
    }

    /// Whether an operator has released commits on a primary that no manager can reach.
    fn is_released(&self) -> bool {
        self.story.triggers.iter().any(|it| it.class == Class::Released)
    }

    /// Whether status has promised a failover for the triggers.
    fn is_promised(&self, status: &Status) -> bool {
        match self.class() {
            _ if self.is_released() => false,
            Some(Class::Process(fault)) => {
                status.is_sound && status.forecasts.get(fault).is_some_and(|it| it.fails_over)
            }
            _ => status.is_protected,
        }
    }

    /// Waits for writes without any help. Returns whether they are back.
    fn judge_time(&mut self, before: &Before, struck: u64) -> bool {
        let (limit, class) = (MARGIN_MS + before.catch_up_ms(), self.class());
        let is_promised = self.is_promised(&before.status)
            && class != Some(Class::Disaster)
            && before.was_writing
            // The promise is about the primary. A passing fault may strike the last replica that can acknowledge.
            && !(class == Some(Class::Passing) && self.is_starved_without(self.lost.len()))
            && !self.has_unseen_slow_replica();
        let is_brief = matches!(class, Some(Class::Hiccup | Class::Pause)) && !self.is_starved();
        let is_back =
            self.writes_return(struck, if is_promised || is_brief { limit } else { PATIENCE_MS });
        let old = &before.status.primary;
        if !is_back && is_promised {
            let how = format!("status promised a failover, and writes were not back in {limit} ms");
            self.broken(Statement::InTime, how);
        } else if !is_back && is_brief && (self.primary() != *old || !self.site.is_running(old)) {
            self.broken(
                Statement::NoHarm,
                format!("no writes for {limit} ms after the fault had ended"),
            );
        } else if class == Some(Class::Hiccup) && self.primary() != *old {
            self.broken(Statement::NoHarm, format!("a hiccup has replaced {old}"));
        } else if is_promised
            && class == Some(Class::Pause)
            && !self.wait(limit, |me| me.site.is_running(old))
        {
            self.broken(Statement::NoHarm, format!("{old} had only paused, and stays down"));
        }
        is_back
    }
}
