//! Runs the steps that act outside a MySQL server: on its host, on a published address, or in a hook.

use super::{
    join::together,
    journal::{End, begin, bounded, end, is_void, stalled},
};
use crate::{
    decide::StepOrder,
    model::{
        HookCall, HookEvent, HostFault, Micros, Mono, Obstacle, Publication, ServerName,
        StepEvidence, StepKind, StepOutcome, Vip, rewind::NO_START,
    },
    ports::{
        Certainty, Clock, HookOrder, Hooks, Place, PortError, Ports, Publisher, Remote,
        RemoteCommand, Trouble,
    },
};

/// Longest time for committing the beginning of a step on a host. A host has no lock that would show whether a newer
/// leader has acted meanwhile.
const COMMIT: Micros = Micros(2_000_000);

/// Longest wait for a host to drop a VIP.
const RELEASE: Micros = Micros(1_000_000);

/// The same once the new host has the VIP.
const LATE_RELEASE: Micros = Micros(10_000_000);

/// Longest time for copying a server's errant transactions, or for moving its data. These files may hold gigabytes.
pub(super) const SAVE: Micros = Micros(600_000_000);

pub(super) async fn run_remote<P: Ports>(ports: &P, order: &StepOrder, began: Mono) -> End {
    if let Err(error) = begin(ports, order).await {
        return End::NotBegun(error);
    }
    if is_void(ports, order, began) {
        return end(ports, order, began, stalled()).await;
    }
    // On the wrong host the fence would kill another server, or find none and report success.
    if order.is_on_other_host && matches!(order.record.goal, StepKind::Fence { .. }) {
        return end(ports, order, began, StepOutcome::failed(HostFault::OtherHost.sentence()))
            .await;
    }
    let others =
        order.others.values().filter(|place| order.is_repair && place.server.ssh.is_some());
    let (mut text, holding) = release(ports, order, others, RELEASE).await;
    let limit = match matches!(order.record.goal, StepKind::SaveExtra { .. }) {
        true => SAVE,
        false => order.deadline,
    };
    let deadline = ports.clock().now().plus(limit);
    let mut outcome = None;
    let took = ports.clock().now().since(began);
    if took > COMMIT {
        let why = format!(
            "the managers took {took} to record the start of the step, which is too long to run \
             it safely"
        );
        outcome = Some(StepOutcome::failed(why));
    }
    if let (None, StepKind::Rewind { task }) = (&outcome, &order.record.goal) {
        let done = super::rewind::perform(ports, order, task, deadline).await;
        let done = done.or_else(|error| super::rewind::give_up(order, task, &error).ok_or(error));
        outcome = Some(
            done.map_or_else(|error| of_rewind(&error), |evidence| StepOutcome::Done { evidence }),
        );
    }
    if let (None, StepKind::SaveExtra { extra, .. }, None) =
        (&outcome, &order.record.goal, &order.place.server.ssh)
    {
        let from = (&order.place, order.uuid.as_deref().unwrap_or_default());
        outcome = Some(match ports.save_errant(from, extra).await {
            Ok(text) => StepOutcome::Done { evidence: StepEvidence::Host { text } },
            Err(error) => outcome_of(&error),
        });
    }
    if outcome.is_none() {
        let failed = perform(ports, order, deadline, &mut text).await.err();
        let no_start = text.lines().find(|line| line.starts_with(NO_START));
        outcome = failed.map(|error| on_host(&error));
        outcome = outcome.or(no_start.map(|line| StepOutcome::failed(line.into())));
    }
    if outcome.is_none() && !holding.is_empty() {
        // No client waits for the VIP any more, so the remaining hosts get more time.
        let (more, _) =
            release(ports, order, holding.into_iter(), order.deadline.min(LATE_RELEASE)).await;
        text.push_str(&more);
    }
    let done = || StepOutcome::Done { evidence: StepEvidence::Host { text: bounded(&text) } };
    end(ports, order, began, outcome.unwrap_or_else(done)).await
}

/// Calls a hook. No lock stops a script, so the script must recognize a repeated call by its key.
pub(super) async fn run_hook<P: Ports>(
    ports: &P,
    order: &StepOrder,
    call: &HookCall,
    began: Mono,
) -> End {
    if let Err(error) = begin(ports, order).await {
        return End::NotBegun(error);
    }
    let place = |name: &ServerName| match *name == order.place.server.name {
        true => Some(order.place.clone()),
        false => order.others.get(name).cloned(),
    };
    let told = HookOrder {
        cluster: order.place.cluster.clone(),
        call: call.clone(),
        step: order.record.id,
        repeats: order.record.runs.len(),
        token: order.token,
        old: place(&call.old),
        new: call.new.as_ref().and_then(place),
    };
    // Like a fence, a script that takes a primary out of service needs fresh evidence.
    let strikes =
        call.fence_agent.is_some() || call.mha.is_some() && call.event == HookEvent::Opened;
    let is_late = call.fence_agent.is_some() && ports.clock().now().since(began) > COMMIT;
    if is_late || strikes && ports.has_stalled_since(began) {
        return end(ports, order, began, stalled()).await;
    }
    let deadline = ports.clock().now().plus(order.deadline);
    let outcome = match ports.hooks().call(&told, deadline).await {
        Ok(said) => {
            let evidence = StepEvidence::Hook { text: bounded(&said.text), status: said.status };
            StepOutcome::Done { evidence }
        }
        Err(error) => outcome_of(&error),
    };
    end(ports, order, began, outcome).await
}

/// Drops the VIP on every other host before a repair task takes it: a host whose mysqld is dead still answers for the
/// VIP. Returns the output, and the hosts that did not confirm the drop.
async fn release<'o, P: Ports>(
    ports: &P,
    order: &StepOrder,
    others: impl Iterator<Item = &'o Place>,
    patience: Micros,
) -> (String, Vec<&'o Place>) {
    let (mut text, mut holding) = (String::new(), Vec::new());
    let Some(Publication::Publish(endpoint)) = order.record.goal.publication() else {
        return (text, holding);
    };
    // The hosts are asked in parallel, so that several lost ones do not use up the time for the step's start.
    let soon = ports.clock().now().plus(patience);
    let withdraw = |place: &'o Place| async move {
        (place, ports.publisher().withdraw(endpoint, place, order.token, soon).await)
    };
    for (place, answer) in together(others.map(withdraw).collect()).await {
        let said = match answer {
            Ok(said) => said,
            Err(error) => {
                holding.push(place);
                error.to_string()
            }
        };
        text.push_str(&format!("{}: {}\n", place.server.name, said.trim()));
    }
    (text, holding)
}

pub(super) fn fence(order: &StepOrder, vips: Vec<Vip>) -> RemoteCommand {
    let server = &order.place.server;
    super::copy::kill_command((order.uuid.clone(), &server.data_dir), server.service.clone(), vips)
}

/// MariaDB has no `super_read_only`, so its option files could make it commit before a manager reaches it.
pub(super) fn restriction(order: &StepOrder) -> Option<RemoteCommand> {
    let server = &order.place.server;
    order.uuid.as_deref().and_then(crate::model::identity::server_id).map(|_| {
        let (data_dir, service) = (server.data_dir.clone(), server.service.clone());
        RemoteCommand::RestrictStart { data_dir, service }
    })
}

pub(super) fn start(order: &StepOrder) -> RemoteCommand {
    match order.place.server.service.clone() {
        Some(service) => RemoteCommand::StartService { service },
        None => RemoteCommand::StartKilled { data_dir: order.place.server.data_dir.clone() },
    }
}

fn remote_commands(order: &StepOrder) -> Vec<RemoteCommand> {
    let service = order.place.server.service.iter().cloned();
    match &order.record.goal {
        StepKind::Fence { vips } => vec![fence(order, vips.clone())],
        StepKind::StartServer => restriction(order).into_iter().chain([start(order)]).collect(),
        StepKind::Unfence => {
            service.map(|service| RemoteCommand::ReleaseService { service }).collect()
        }
        StepKind::SaveExtra { extra, files } => vec![RemoteCommand::Save {
            data_dir: order.place.server.data_dir.clone(),
            name: order.record.id.to_string(),
            files: files.clone(),
            extra: extra.clone(),
        }],
        _ => Vec::new(),
    }
}

/// Makes the step's changes one after the other, and adds their output to `text`.
async fn perform<P: Ports>(
    ports: &P,
    order: &StepOrder,
    deadline: Mono,
    text: &mut String,
) -> Result<(), PortError> {
    let (publisher, place, token) = (ports.publisher(), &order.place, order.token);
    match order.record.goal.publication() {
        Some(Publication::Publish(endpoint)) => {
            let is_released = order.is_handover || order.step_options.are_vips_released;
            *text += &publisher.publish(endpoint, place, token, is_released, deadline).await?;
        }
        Some(Publication::Withdraw(endpoints)) => {
            for endpoint in endpoints {
                *text += &publisher.withdraw(endpoint, place, token, deadline).await?;
            }
        }
        None if order.record.goal == StepKind::StartServer && order.step_options.may_be_swapped => {
            super::copy::resume(ports, order).await?;
        }
        None => {
            for command in remote_commands(order) {
                if !text.is_empty() {
                    text.push('\n');
                }
                *text += &ports.remote().run(place, token, &command, deadline).await?;
            }
        }
    }
    Ok(())
}

/// A host that could not be logged in to is the obstacle.
fn on_host(error: &PortError) -> StepOutcome {
    let is_shut = error.certainty == Certainty::NotDone
        && !matches!(error.trouble, Trouble::Answered | Trouble::Superseded);
    match is_shut {
        true => StepOutcome::failed_at(Obstacle::Host, error.to_string()),
        false => outcome_of(error),
    }
}

/// A move of a VIP can raise the host's fencing token in the middle of a rewind. The obstacle keeps that run from counting
/// as a failed try, because the server starts without a cut after a few of those.
fn of_rewind(error: &PortError) -> StepOutcome {
    match error.trouble {
        Trouble::Superseded => StepOutcome::failed_at(Obstacle::Host, error.to_string()),
        _ => on_host(error),
    }
}

fn outcome_of(error: &PortError) -> StepOutcome {
    match error.certainty {
        Certainty::NotDone | Certainty::Done => StepOutcome::failed(error.to_string()),
        Certainty::Unknown => StepOutcome::Unknown { why: error.to_string() },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refused_fencing_token_is_no_failed_try_of_a_rewind() {
        let obstacle = |trouble| match of_rewind(&PortError::not_done(trouble, "refused")) {
            StepOutcome::Failed { obstacle, .. } => obstacle,
            other => panic!("{other:?}"),
        };
        assert_eq!(obstacle(Trouble::Superseded), Some(Obstacle::Host));
        assert_eq!(obstacle(Trouble::Answered), None);
    }
}
