//! Runs the steps on witnesses, and the parts of other steps that need a witness.

use std::collections::BTreeSet;

use super::{
    join::together,
    journal::{End, begin, end, failed_at, is_void, stalled},
};
use crate::{
    decide::StepOrder,
    model::{
        Micros, Mono, Obstacle, ServerName, StepEvidence, StepKind, StepOutcome, WitnessCommand,
        WitnessDuty, WitnessFacts, WitnessTask,
    },
    ports::{
        Adjustment, Certainty, Clock, Place, PortError, Ports, Remote, RemoteCommand, SqlAction,
        Witnesses,
    },
};

/// The limit for one call. An order is written to the witness's disk before the answer.
const CALL: Micros = Micros(3_000_000);

/// The limit for a probe that a step on a server waits for.
const GLANCE: Micros = Micros(500_000);

/// The limit for writing a witness's authority to the candidate's host.
const INSTALL: Micros = Micros(1_000_000);

/// The pause between two probes of a witness that fetches a new copy.
const COPYING: Micros = Micros(50_000);

/// The beginning is committed first. The witness refuses the order if it has stored a newer fencing token.
pub(super) async fn run<P: Ports>(
    ports: &P,
    order: &StepOrder,
    task: &WitnessTask,
    began: Mono,
) -> End {
    if let Err(error) = begin(ports, order).await {
        return End::NotBegun(error);
    }
    let outcome = match order.step_options.command.as_deref() {
        _ if is_void(ports, order, began) => stalled(),
        Some(command) => {
            perform(ports, order, task, command).await.unwrap_or_else(|error| failure(task, &error))
        }
        None => StepOutcome::failed("the step has no order for the witness".into()),
    };
    end(ports, order, began, outcome).await
}

async fn perform<P: Ports>(
    ports: &P,
    order: &StepOrder,
    task: &WitnessTask,
    command: &WitnessCommand,
) -> Result<StepOutcome, PortError> {
    let deadline = ports.clock().now().plus(CALL);
    let facts = ports.witnesses().command(&order.place, (order.token, command), deadline).await?;
    Ok(match task {
        WitnessTask::Seal { copy } => {
            match facts.copy.filter(|it| it.id == *copy && it.duty == WitnessDuty::Sealed) {
                Some(copy) => {
                    StepOutcome::Done { evidence: StepEvidence::Sealed { holding: copy.holding } }
                }
                None => StepOutcome::failed(
                    "it does not hold the copy that the managers have on record".into(),
                ),
            }
        }
        WitnessTask::Copy { directory } => {
            return complete(
                ports,
                order,
                &WitnessTask::copy_id(directory, order.token.seq),
                facts,
            )
            .await;
        }
        WitnessTask::Acknowledge { .. } => done("it has stored the order"),
        WitnessTask::Forget => done("it has deleted its files"),
    })
}

/// Waits until a new copy has reached the end of the primary's binlog.
async fn complete<P: Ports>(
    ports: &P,
    order: &StepOrder,
    id: &str,
    mut facts: WitnessFacts,
) -> Result<StepOutcome, PortError> {
    let (mut moved, mut deadline) = (0, ports.clock().now().plus(order.deadline));
    loop {
        let Some(copy) = facts.copy.filter(|it| it.id == id) else {
            return Ok(StepOutcome::failed("it has lost the new copy".into()));
        };
        if copy.is_complete {
            return Ok(done("its copy has reached the end of the primary's binlog"));
        }
        if let Some(fault) = copy.fault {
            return Ok(StepOutcome::failed(fault.why));
        }
        let now = ports.clock().now();
        if std::mem::replace(&mut moved, copy.moved_bytes) != copy.moved_bytes {
            deadline = now.plus(order.deadline);
        } else if now >= deadline {
            return Ok(StepOutcome::failed(format!(
                "its copy has not grown for {}",
                order.deadline
            )));
        }
        ports.clock().sleep(COPYING).await;
        facts = ports.witnesses().probe(&order.place, ports.clock().now().plus(CALL)).await?;
    }
}

fn done(text: &str) -> StepOutcome {
    StepOutcome::Done { evidence: StepEvidence::Host { text: text.into() } }
}

/// A removed witness no longer acknowledges, so its record is dropped even if its files stay.
fn failure(task: &WitnessTask, error: &PortError) -> StepOutcome {
    match (task, error.certainty) {
        (WitnessTask::Forget, _) => done(&format!("its files may still exist: {error}")),
        (_, Certainty::Unknown) => StepOutcome::Unknown { why: error.to_string() },
        (_, Certainty::NotDone | Certainty::Done) => StepOutcome::failed(error.to_string()),
    }
}

fn place(order: &StepOrder, name: &ServerName) -> Option<Place> {
    Some(Place {
        server: order.step_options.witnesses.get(name)?.as_server(),
        ..order.place.clone()
    })
}

async fn glance<P: Ports>(ports: &P, order: &StepOrder, name: &ServerName) -> Option<WitnessFacts> {
    ports.witnesses().probe(&place(order, name)?, ports.clock().now().plus(GLANCE)).await.ok()
}

/// The witnesses among the goal's ackers that acknowledge the primary's commits now. For [`StepKind::Arm`] a complete copy is
/// enough, because a witness on the primary's host is admitted only after that step has set the number.
pub(super) async fn acknowledging<P: Ports>(ports: &P, order: &StepOrder) -> BTreeSet<ServerName> {
    let (StepKind::OpenForWrites { ackers, .. }
    | StepKind::MakeReady { ackers, .. }
    | StepKind::Arm { ackers, .. }
    | StepKind::MakeAccount { ackers, .. }
    | StepKind::Relink { ackers, .. }) = &order.record.goal
    else {
        return BTreeSet::new();
    };
    let primary =
        order.primary.as_ref().and_then(|it| order.others.get(it)).unwrap_or(&order.place);
    let acknowledges = async |name: &ServerName| {
        let copy = glance(ports, order, name).await?.copy?;
        let is_ready = matches!(order.record.goal, StepKind::Arm { acks: 2.., .. })
            && copy.duty == WitnessDuty::Copy
            && copy.is_complete
            && copy.is_connected;
        (is_ready || copy.acknowledges_to((&primary.server.host, primary.server.port)))
            .then(|| name.clone())
    };
    let witnesses = ackers.iter().filter(|name| order.step_options.witnesses.contains_key(*name));
    together(witnesses.map(acknowledges).collect()).await.into_iter().flatten().collect()
}

/// The statement with which the step's server fetches transactions from a sealed witness.
pub(super) async fn fetch<P: Ports>(
    ports: &P,
    order: &StepOrder,
    name: &ServerName,
) -> Result<SqlAction, StepOutcome> {
    let failed = |why| failed_at(order, Obstacle::Origin, why);
    let found = place(order, name).zip(order.step_options.witnesses.get(name));
    let (place, witness) = found.ok_or_else(|| failed(format!("witness {name} is not defined")))?;
    let ticket = ports.witnesses().ticket(&place, ports.clock().now().plus(CALL)).await;
    let mut ticket = ticket.map_err(|error| failed(error.to_string()))?;
    ticket.authority = install(ports, order, ticket.authority.take()).await;
    Ok(Adjustment::Fetch { host: witness.host.clone(), port: witness.mysql_port(), ticket }.into())
}

/// Writes a witness's authority to the candidate's host, and returns it if that has worked. A failover with witnesses must
/// not depend on SSH, so a candidate without the file fetches without verifying the witness.
async fn install<P: Ports>(
    ports: &P,
    order: &StepOrder,
    authority: Option<String>,
) -> Option<String> {
    let server = &order.place.server;
    let authority = authority.filter(|_| server.ssh.is_some() && !server.data_dir.is_empty())?;
    let data_dir = server.data_dir.clone();
    let command = RemoteCommand::TrustWitness { data_dir, authority: authority.clone() };
    let deadline = ports.clock().now().plus(INSTALL);
    ports.remote().run(&order.place, order.token, &command, deadline).await.ok().map(|_| authority)
}

/// A count that grows while the witness of a recovery sends its copy.
pub(super) async fn sent<P: Ports>(ports: &P, order: &StepOrder) -> Option<u64> {
    Some(glance(ports, order, order.step_options.holder.as_ref()?).await?.copy?.moved_bytes)
}
