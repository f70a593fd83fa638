//! The steps that read a returned server's own logs, and change nothing.

use super::journal::{broken, wrong_identity};
use crate::{
    decide::{StepOrder, rules::repair::classify},
    model::{
        FileEnd, GtidSet, LogMark, StepEvidence, StepOutcome, Suspicion, Trail,
        crash::{Ending, Relaxed},
    },
    ports::{Clock, Ports, Session, Trouble},
};

/// Finds out how a relaxed process has ended. A server that cannot prove a milder end counts as one that has lost power.
pub(super) async fn crash<P: Ports, S: Session>(
    ports: &P,
    order: &StepOrder,
    mut session: S,
    relaxed: Relaxed,
) -> StepOutcome {
    let deadline = || ports.clock().now().plus(order.deadline);
    let facts = match session.look(deadline()).await {
        Ok(facts) => facts,
        Err(error) => return broken(0, &error),
    };
    if let Some(why) = wrong_identity(order, &facts) {
        return StepOutcome::failed(why);
    }
    let is_last_try = order.record.runs.len() >= 2;
    let mut trail = match session.trail(&facts.executed, &GtidSet::empty(), deadline()).await {
        Err(error) if error.trouble != Trouble::Answered && !is_last_try => {
            return broken(0, &error);
        }
        trail => trail.ok(),
    };
    // The binlog of a cloned server does not name the GTIDs of the clone.
    for file in trail.iter_mut().flat_map(|it| &mut it.files) {
        file.previous = file.previous.union(&facts.purged);
    }
    let mut ending = relaxed.ending(trail.as_ref(), None);
    if ending != Ending::Shutdown && order.place.server.ssh.is_some() {
        ending = relaxed.ending(trail.as_ref(), ports.booted_at(&order.place, deadline()).await);
    }
    StepOutcome::Done { evidence: StepEvidence::Ended { ending } }
}

/// Judges a server's errant transactions.
pub(super) async fn run<P: Ports, S: Session>(
    ports: &P,
    order: &StepOrder,
    mut session: S,
    (extra, suspicion): (&GtidSet, &Suspicion),
) -> StepOutcome {
    let deadline = || ports.clock().now().plus(order.deadline);
    let facts = match session.look(deadline()).await {
        Ok(facts) => facts,
        Err(error) => return broken(0, &error),
    };
    if let Some(why) = wrong_identity(order, &facts) {
        return StepOutcome::failed(why);
    }
    let unapplied = extra.minus(&facts.executed);
    if !unapplied.is_empty() {
        let why = format!("{unapplied} is not in its binary logs: received and not applied");
        return StepOutcome::failed(why);
    }
    match session.trail(extra, &suspicion.known, deadline()).await {
        Ok(trail) => {
            let suspicion = &with_recovered(ports, order, suspicion, &trail).await;
            let mut trail = trail.since(order.step_options.waits_since);
            let mut findings = classify::judge(extra, suspicion, &facts.executed, &trail);
            // SQL shows no error log on MariaDB, and no rotated file on MySQL.
            if !findings.is_all_proved() && !suspicion.unreceived.is_empty() {
                let since_ms = order.step_options.succession.as_ref().map(|it| it.wall_ms);
                let of_host = ports.log_marks(&order.place, since_ms, deadline()).await;
                let of_host = of_host.and_then(|it| it.since(order.step_options.waits_since).marks);
                if let Some(marks) = of_host.filter(|it| tells_more(it, trail.marks.as_deref())) {
                    trail.marks = Some(marks);
                    findings = classify::judge(extra, suspicion, &facts.executed, &trail);
                }
            }
            StepOutcome::Done { evidence: StepEvidence::Examined { findings } }
        }
        Err(error) => broken(0, &error),
    }
}

/// MariaDB's crash recovery completes an interrupted statement such as `ALTER TABLE`, and logs it. No client has got OK for that one.
async fn with_recovered<P: Ports>(
    ports: &P,
    order: &StepOrder,
    suspicion: &Suspicion,
    trail: &Trail,
) -> Suspicion {
    let mut out = suspicion.clone();
    let after_crashes = trail.files.windows(2).filter(|it| it[0].end == FileEnd::Torn);
    for file in after_crashes.map(|it| &it[1]).filter(|_| !suspicion.unreceived.is_exact()) {
        let logged = ports.logged_by_recovery(&order.place, &file.path, order.deadline).await;
        let recovered = logged.minus(&file.previous).common(&out.unreceived);
        (out.unreceived, out.proved) =
            (out.unreceived.minus(&recovered), out.proved.union(&recovered));
    }
    out
}

/// Whether the host's files have every mark that SQL has shown, and earlier ones.
fn tells_more(of_host: &[LogMark], of_sql: Option<&[LogMark]>) -> bool {
    of_sql.is_none_or(|it| of_host.len() > it.len() && of_host.ends_with(it))
}
