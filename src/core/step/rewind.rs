//! Runs the steps of a rewind (docs/internals/rewind.md).

use crate::{
    decide::StepOrder,
    model::{
        Known, LogMark, Mono, Saved, StepEvidence,
        rewind::{Miss, NO_START, Rewind, RewindTask, Tail},
    },
    ports::{Clock, PortError, Ports, Remote, RemoteCommand, RewindCommand, Trouble},
};

/// Does the task, and returns its evidence.
pub(super) async fn perform<P: Ports>(
    ports: &P,
    order: &StepOrder,
    task: &RewindTask,
    deadline: Mono,
) -> Result<StepEvidence, PortError> {
    let server = &order.place.server;
    let run = async |command, deadline| {
        let command = RemoteCommand::Rewind {
            uuid: order.uuid.clone().unwrap_or_default(),
            data_dir: server.data_dir.clone(),
            service: server.service.clone().unwrap_or_default(),
            command,
        };
        ports.remote().run(&order.place, order.token, &command, deadline).await
    };
    let missed = |why| Ok(StepEvidence::Rewind { rewind: Rewind::Missed { why } });
    match task {
        RewindTask::DelayStart { log_bin } => {
            let text =
                run(RewindCommand::DelayStart { log_bin: log_bin.clone() }, deadline).await?;
            Ok(StepEvidence::Host { text })
        }
        RewindTask::NoteSuccession { succession, .. } => {
            Ok(StepEvidence::Succession { succession: succession.clone() })
        }
        RewindTask::Prepare { received, up_to } => {
            if run(RewindCommand::Hold, deadline).await?.contains(Tail::STARTED) {
                return missed(Miss::Started);
            }
            let known = Known { gtids: received.clone(), up_to: up_to.clone(), ..Known::default() };
            let (tail, trail) = match ports.read_tail(&order.place, &known, order.deadline).await? {
                Ok(found) => found,
                Err(why) => return missed(why),
            };
            let marks = trail.since(order.step_options.waits_since).marks.unwrap_or_default();
            if let Some(why) = objection(order, &tail, &marks) {
                return missed(why);
            }
            let save =
                RewindCommand::Save { name: order.record.id.to_string(), tail: tail.clone() };
            let said = run(save, ports.clock().now().plus(tail.patience())).await?;
            // The server stays down until there is room. A start would commit the tail, and a rebuild needs the same room.
            if let Some(line) = said.lines().find(|it| it.starts_with(Tail::NO_ROOM)) {
                return Err(PortError::not_done(Trouble::Local, line));
            }
            match Saved::of(&said) {
                Some(saved) => {
                    Ok(StepEvidence::Rewind { rewind: Rewind::Prepared { tail, saved } })
                }
                None => missed(Miss::Failed("its last transactions could not be saved".into())),
            }
        }
        RewindTask::Cut { tail, saved } => {
            let next = order.step_options.next_identity.clone().unwrap_or_default();
            let cut = RewindCommand::Cut { tail: tail.clone(), saved: saved.clone(), next };
            // MariaDB's recovery may take hours. Each command waits for a few seconds, so other commands get their turn on the host.
            let end = ports.clock().now().plus(super::copy::LONGEST);
            let said = loop {
                let said = run(cut.clone(), ports.clock().now().plus(tail.patience())).await?;
                if !said.contains(Tail::RECOVERING) {
                    break said;
                }
                if ports.clock().now() > end {
                    return Err(PortError::not_done(Trouble::Local, "the recovery does not end"));
                }
            };
            // The recovery has not begun. This is no failed try, because a start without the rewind would commit the tail.
            if let Some(line) = said.lines().find(|it| it.starts_with(NO_START)) {
                return Err(PortError::not_done(Trouble::Local, line));
            }
            if let Some(line) = said.lines().find(|it| it.starts_with(Tail::UNRECOVERED)) {
                return missed(Miss::Failed(line.into()));
            }
            match said.contains(Tail::CUT) {
                true => Ok(StepEvidence::Rewind {
                    rewind: Rewind::Cut { tail: tail.clone(), saved: saved.clone() },
                }),
                false => missed(Miss::Started),
            }
        }
        RewindTask::RenewIdentity { uuid } => {
            let text = run(RewindCommand::RenewIdentity { next: uuid.clone() }, deadline).await?;
            Ok(StepEvidence::Host { text })
        }
    }
}

/// The result of a preparation that the host has refused for the third time. The server then starts without a cut.
pub(super) fn give_up(
    order: &StepOrder,
    task: &RewindTask,
    error: &PortError,
) -> Option<StepEvidence> {
    let is_last = matches!(task, RewindTask::Prepare { .. })
        && error.trouble == Trouble::Answered
        && order.record.runs.len() >= 2;
    is_last.then(|| StepEvidence::Rewind {
        rewind: Rewind::Missed { why: Miss::Failed(error.to_string()) },
    })
}

/// Why a client may have got OK for a transaction of the tail. The error log can only object; the proof does not need it.
fn objection(order: &StepOrder, tail: &Tail, marks: &[LogMark]) -> Option<Miss> {
    let own = tail.gtids.of_origins(&[order.uuid.as_deref().unwrap_or_default()]);
    let last_run = marks.rsplit(|it| *it == LogMark::Ready).next().unwrap_or_default();
    let objections = [
        (own != tail.gtids, Miss::NotPlain),
        (last_run.contains(&LogMark::Starting), Miss::Started),
        (last_run.contains(&LogMark::ShutdownAsked), Miss::ShutDown),
        (last_run.contains(&LogMark::TimedOut), Miss::TimedOut),
    ];
    objections.into_iter().find_map(|(is_so, why)| is_so.then_some(why))
}
