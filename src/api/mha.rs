//! A failover in MHA's words, for mail and logs that people and their tools know. From the record
//! alone.

use conclave_core::model::{
    Attempt, HookEvent, MhaScript, Outcome, ServerName, Stage, StepEvidence, StepKind, StepRecord,
};

/// Subject and text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notice {
    /// One line.
    pub subject: String,
    /// Several.
    pub body: String,
    /// Replicas that follow the new primary.
    pub new_replicas: Vec<ServerName>,
}

/// What MHA would say of an attempt, once all is done that can be. `called` is how it names a server,
/// `logs` where to read more.
pub fn notice(attempt: &Attempt, called: &dyn Fn(&ServerName) -> String, logs: &str) -> Notice {
    let old = called(&attempt.old_primary);
    let new = opened(attempt);
    let lines = Lines { attempt, called };
    let mut body = vec![
        format!("Master {old} is down!"),
        String::new(),
        format!("Check MHA Manager logs at {logs} for details."),
        String::new(),
        match attempt.opening.actor {
            conclave_core::model::Actor::Group => {
                "Started automated(non-interactive) failover.".into()
            }
            conclave_core::model::Actor::Operator { .. } => {
                "Started manual(interactive) failover.".into()
            }
        },
    ];
    body.extend(lines.out_of_service());
    let mut subject = format!("{}: MySQL Master failover {old}", attempt.cluster());
    let Some(new) = new else {
        body.push("Got Error so couldn't continue failover from here.".into());
        let body = body.join("\n");
        return Notice { subject, body, new_replicas: Vec::new() };
    };
    subject += &format!(" to {}", called(new));
    body.extend(lines.new_primary(new));
    body.extend(lines.remarks(new));
    let (new_replicas, lost) = lines.replicas(new, &mut body);
    let new = called(new);
    if lines.failed(MhaScript::MasterIpFailover, HookEvent::Promoting) {
        body.push(format!("Master failover to {new} done, but its IP address was not activated."));
    } else if lost == 0 && lines.has_failed_recovery() {
        body.push(format!("Master failover to {new} done, but applying logs failed."));
    } else if lost == 0 {
        subject += " succeeded";
        body.push(format!("Master failover to {new} completed successfully."));
    } else {
        body.push(format!(
            "Master failover to {new} done, but recovery on slave partially failed."
        ));
    }
    Notice { subject, body: body.join("\n"), new_replicas }
}

/// The candidate, if it takes writes, or need not.
fn opened(attempt: &Attempt) -> Option<&ServerName> {
    let candidate = &attempt.stage.point_of_no_return()?.election.candidate;
    let is_opening = |step: &&StepRecord| matches!(step.goal, StepKind::OpenForWrites { .. });
    let is_left =
        attempt.opening.leaves_read_only && matches!(attempt.stage, Stage::Repoint { .. });
    let is_open =
        is_left || attempt.steps.iter().filter(is_opening).any(|step| step.met().is_some());
    let is_aborted = matches!(attempt.outcome, Some(Outcome::Aborted { .. }))
        || matches!(attempt.stage, Stage::Undo { .. });
    (is_open && !is_aborted).then_some(candidate)
}

struct Lines<'a> {
    attempt: &'a Attempt,
    called: &'a dyn Fn(&ServerName) -> String,
}

impl Lines<'_> {
    /// The calls of scripts of that kind at that moment.
    fn calls(&self, script: MhaScript, event: HookEvent) -> impl Iterator<Item = &StepRecord> {
        self.attempt.steps.iter().filter(move |step| {
            let call = step.goal.hook().filter(|call| call.event == event);
            call.and_then(|call| call.mha).is_some_and(|mha| mha.script == script)
        })
    }

    fn worked(&self, script: MhaScript, event: HookEvent) -> bool {
        let is_well =
            |step: &StepRecord| matches!(step.met(), Some(StepEvidence::Hook { status: 0, .. }));
        self.calls(script, event).any(is_well)
    }

    fn failed(&self, script: MhaScript, event: HookEvent) -> bool {
        self.calls(script, event).any(StepRecord::has_failed)
    }

    /// Whether the candidate could not execute transactions that only a failed server's disk had.
    fn has_failed_recovery(&self) -> bool {
        let mut rescues = self.attempt.election().into_iter().flat_map(|it| &it.rescues);
        rescues.any(|it| self.attempt.rescue_of(it).is_some_and(StepRecord::has_failed))
    }

    fn out_of_service(&self) -> Vec<String> {
        let old = (self.called)(&self.attempt.old_primary);
        let is_cut = self.worked(MhaScript::MasterIpFailover, HookEvent::Opened);
        let is_off = self.worked(MhaScript::Shutdown, HookEvent::Opened);
        let is_fenced = self.attempt.is_fenced(&self.attempt.old_primary);
        let lines = [
            is_cut.then(|| format!("Invalidated master IP address on {old}")),
            is_off.then(|| format!("Power off {old}.")),
            (is_fenced && !is_off)
                .then(|| format!("Confirmed over SSH that mysqld is down on {old}.")),
        ];
        lines.into_iter().flatten().collect()
    }

    /// Warnings about errant transactions, and the position for replicas that were not repointed.
    fn remarks(&self, new: &ServerName) -> Vec<String> {
        let errant =
            self.attempt.stage.point_of_no_return().into_iter().flat_map(|it| &it.election.errant);
        let warning = |(name, set)| {
            let fate =
                if name == new { "Its slaves execute them." } else { "They stay on this slave." };
            format!("{}: WARNING: It has errant transactions: {set}. {fate}", (self.called)(name))
        };
        let steps = || self.attempt.steps.iter();
        let is_repointed = steps().any(|step| matches!(step.goal, StepKind::Follow { .. }));
        let detach = steps().find(|step| step.goal == StepKind::Detach && !is_repointed);
        let start = match detach.and_then(StepRecord::met) {
            Some(StepEvidence::Server { executed, .. }) => executed.ends().map(|(_, end)| end),
            _ => None,
        };
        let start = start.map(|at| {
            format!(
                "Slaves start replicating from {} at MASTER_LOG_FILE='{}', MASTER_LOG_POS={}.",
                (self.called)(new),
                at.file,
                at.position
            )
        });
        errant.map(warning).chain(start).collect()
    }

    fn new_primary(&self, new: &ServerName) -> Vec<String> {
        let called = (self.called)(new);
        let mut out = vec![
            format!("Selected {called} as a new master."),
            match self.has_failed_recovery() {
                true => {
                    format!("{called}: ERROR: Applying logs failed. Lost: {}", self.attempt.loss())
                }
                false => format!("{called}: OK: Applying all logs succeeded."),
            },
        ];
        let mut vips = self.attempt.steps.iter();
        let is_moved =
            vips.any(|step| matches!(step.goal, StepKind::TakeVip { .. }) && step.met().is_some());
        if is_moved || self.worked(MhaScript::MasterIpFailover, HookEvent::Promoting) {
            out.push(format!("{called}: OK: Activated master IP address."));
        }
        if self.failed(MhaScript::MasterIpFailover, HookEvent::Promoting) {
            out.push(format!("{called}: ERROR: Failed to activate master IP address."));
        }
        out
    }

    /// Who follows the new primary, and how many do not.
    fn replicas(&self, new: &ServerName, body: &mut Vec<String>) -> (Vec<ServerName>, usize) {
        let mut well = Vec::new();
        let mut lost = 0;
        let is_of_new =
            |goal: &StepKind| matches!(goal, StepKind::Follow { source, .. } if source == new);
        let primary = (self.called)(new);
        for step in self.attempt.steps.iter().filter(|step| is_of_new(&step.goal)) {
            let replica = (self.called)(&step.target);
            if step.met().is_some() {
                body.push(format!("{replica}: OK: Slave started, replicating from {primary}"));
                well.push(step.target.clone());
            } else {
                body.push(format!("{replica}: ERROR: Starting slave failed."));
                lost += 1;
            }
        }
        let stops = self.attempt.steps.iter().filter(|step| step.goal == StepKind::StopReceiver);
        for step in stops.filter(|step| step.met().is_none() && !well.contains(&step.target)) {
            let replica = (self.called)(&step.target);
            body.push(format!("{replica}: ERROR: Could not be reachable so couldn't recover."));
            lost += 1;
        }
        let is_detached = |step: &StepRecord| step.goal == StepKind::Detach && step.met().is_some();
        if self.attempt.steps.iter().any(is_detached) {
            body.push(format!("{primary}: Resetting slave info succeeded."));
        }
        (well, lost)
    }
}
